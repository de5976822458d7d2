//! The steps of a violation that experiments have [sliced](crate::scenario::slicing).
//!
//! ```text
//!   kept turn ──▶ the handler │ its request, message or timer, and its facts, records and remarks
//!   absence ────▶ the loss, and the fault behind it │ the message that was still on its way
//! ```
//!
//! These steps are required. A replay has no pauses and no partitions, so the edges of the graph add the
//! faults that explain why a turn came late, or a timer came first.

use super::{ProtocolGraph, interruptions::is_notable};
use crate::{
    causality::{
        faults::{FaultKind, node_at},
        prelude::*,
        trace::{arrival_of, index_of},
    },
    engine::faults::script::RandomDecision,
    scenario::slicing::{Absence, Sliced},
};

impl ProtocolGraph<'_> {
    /// Returns the steps that the violation needs, and the edges to the faults that may explain them.
    pub(super) fn sliced_steps(&self, sliced: &Sliced) -> (Vec<Vertex>, Vec<Edge>) {
        let inputs = sliced.turns.iter().filter_map(|event| self.run.entry(*event));
        let (mut required, mut context) = self.steps_of_turns(inputs.collect());
        for absence in &sliced.absences {
            required.extend(self.steps_of_absence(*absence));
        }
        for input in sliced.timed.iter().filter_map(|event| self.run.entry(*event)) {
            context.extend(self.clock_faults(input).map(|fault| EdgeKind::InterruptedBy.to(fault)));
        }

        // A loss says less than the partition or the crash behind it.
        for vertex in required.clone() {
            if let Vertex::Fault(index) = vertex {
                required.extend(self.faults.edges(&self.faults.all[index]).iter().map(|it| it.to));
            }
        }
        (required, context)
    }

    pub(super) fn steps_of_turns(&self, inputs: Vec<&TraceEntry>) -> (Vec<Vertex>, Vec<Edge>) {
        let mut required = Vec::new();
        let mut context = Vec::new();
        for input in inputs {
            required.extend(self.steps_of_turn(input));
            required.extend(self.faults_of_receipt(input));
            if input.kind == TraceKind::Timer {
                context.extend(self.faults_behind_timer(input));
            }
        }
        (required, context)
    }

    /// Returns the steps that tell a turn or a crash.
    fn steps_of_turn(&self, input: &TraceEntry) -> Vec<Vertex> {
        let crash = self.faults.crash_before(NodeId(input.who.0), input.event);
        let mut steps = Vec::new();
        match input.kind {
            TraceKind::Crash => return Vec::from_iter(crash.map(|(crash, _)| crash)),
            TraceKind::Boot => steps.extend(crash.map(|(crash, _)| crash)),
            _ => {}
        }
        if self.follows_states() {
            steps.push(Vertex::Turn(input.event));
            return steps;
        }

        match input.kind {
            TraceKind::Timer => steps.push(Vertex::Timer(input.event)),
            TraceKind::Deliver if node_at(self.run, input.peer).is_none() => {
                let op = self.run.operation(input);
                let call = self.run.history.iter().position(|call| Some(call.op) == op);
                steps.extend(call.map(Vertex::Call));
                steps.extend(self.is_repeated(input).then_some(Vertex::Message(input.event)));
            }
            TraceKind::Deliver => steps.push(Vertex::Message(input.event)),
            _ if crash.is_none() => return steps,
            _ => {}
        }
        // A fact says more than the record that reports it.
        let own = self.turns.steps(input.event);
        let has_facts = own.iter().any(|step| matches!(step, Vertex::Fact(_)));
        steps.extend(own.iter().filter(|step| !(has_facts && matches!(step, Vertex::Record(_)))));
        steps
    }

    /// Returns the faults that have delayed or duplicated a message.
    fn faults_of_receipt(&self, receipt: &TraceEntry) -> Vec<Vertex> {
        let Some(send) = self.turns.send(receipt) else { return Vec::new() };
        let mut faults: Vec<Vertex> = self.delays(receipt).iter().map(|edge| edge.to).collect();
        for (vertex, fault) in self.faults.of_messages(send.at..=receipt.at) {
            match fault.kind {
                FaultKind::Delay(_) if fault.entry.event == send.event => faults.push(vertex),
                FaultKind::Duplicate if fault.entry.event == receipt.event => faults.push(vertex),
                _ => {}
            }
        }
        faults
    }

    fn steps_of_absence(&self, absence: Absence) -> Vec<Vertex> {
        let run = self.run;
        let told = |event| run.entry(event).map(|it| self.steps_of_turn(it)).unwrap_or_default();
        match absence {
            Absence::Unsent { crash } => told(crash),
            Absence::Forgotten { receipt, crash } => {
                let restart = run.entry(crash).and_then(|crash| self.restart_after(crash));
                [told(receipt), told(restart.map_or(crash, |boot| boot.event))].concat()
            }
            Absence::Undelivered { send, missed_by } => {
                let arrival = index_of(run, send).and_then(|send| arrival_of(run, send));
                let Some(arrival) = arrival.map(|index| &run.entries[index]) else {
                    return Vec::new();
                };
                if arrival.kind != TraceKind::Deliver {
                    let mut losses = self.faults.of_messages(arrival.at..=arrival.at);
                    let loss = losses.find(|(_, loss)| loss.entry.event == arrival.event);
                    return Vec::from_iter(loss.map(|(loss, _)| loss));
                }
                let mut steps = self.faults_of_receipt(arrival);
                // An ordinary message that is still on its way is part of every race, and no news.
                let act =
                    missed_by.filter(|_| self.turns.is_late(arrival) || self.follows_states());
                steps.extend(act.map(|act| Vertex::InFlight(arrival.event, act)));
                steps
            }
        }
    }

    /// Returns the faults that have moved the clock of a turn's node, or the node's own sense of time.
    fn clock_faults(&self, input: &TraceEntry) -> impl Iterator<Item = Vertex> {
        let node = NodeId(input.who.0);
        let drift = self.run.decisions.iter().find_map(|decision| match *decision {
            RandomDecision::Clock(own, _, drift) if own == input.who && is_notable(drift) => {
                Some(Vertex::Drift(node, drift))
            }
            _ => None,
        });
        let mut faults = self.faults.at(node, Time::ZERO..=input.at);
        let last = faults.rfind(|(_, it)| matches!(it.kind, FaultKind::Clock | FaultKind::Pause));
        drift.into_iter().chain(last.map(|(fault, _)| fault))
    }
}
