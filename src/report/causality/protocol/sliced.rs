//! The steps of a violation that experiments have [sliced](crate::scenario::slicing).
//!
//! ```text
//!   kept turn ──▶ the handler │ `summary`: its request, facts and remarks
//!   absence ────▶ the loss, and the fault behind it │ the message that was still on its way
//! ```
//!
//! A replay has no pauses and no partitions, so the edges of the graph add the faults that explain why a
//! message came late, or a timer came first.

use super::{ProtocolGraph, interruptions::is_notable, summary::Summary};
use crate::{
    engine::faults::script::RandomDecision,
    report::causality::{
        faults::FaultKind,
        prelude::*,
        trace::{arrival_of, index_of},
    },
    scenario::slicing::{Absence, Sliced},
};

/// The steps that a story must have, and the edges to those that may help to understand them.
#[derive(Default)]
pub(super) struct Steps {
    pub(super) required: Vec<Vertex>,
    pub(super) context: Vec<Edge>,
}

impl ProtocolGraph<'_> {
    pub(super) fn sliced_steps(&self, sliced: &Sliced) -> Steps {
        let inputs: Vec<_> = sliced.turns.iter().filter_map(|it| self.run.entry(*it)).collect();
        let summary = (!self.follows_states()).then(|| Summary::of(self, &inputs));
        let mut steps = Steps::default();
        let omitted = self.middles_of_series();
        for input in inputs.into_iter().filter(|input| !omitted.contains(&input.event)) {
            self.add_turn(input, summary.as_ref(), &mut steps);
        }
        for absence in &sliced.absences {
            self.add_absence(*absence, summary.as_ref(), &mut steps);
        }
        for input in sliced.timed.iter().filter_map(|event| self.run.entry(*event)) {
            steps.required.extend(self.clock_faults(input));
        }
        steps
    }

    /// Adds a turn or a crash, with the faults that have hit its input.
    pub(super) fn add_turn(
        &self,
        input: &TraceEntry,
        summary: Option<&Summary<'_>>,
        steps: &mut Steps,
    ) {
        match input.kind {
            TraceKind::Crash | TraceKind::Boot => {
                let node = NodeId(input.who.0);
                if let Some((vertex, crash)) = self.faults.crash_before(node, input.event) {
                    steps.required.extend(self.with_causes(vertex));
                    steps.required.extend(self.restart_with_loss(crash.entry).map(|edge| edge.to));
                }
            }
            // The graph has the losses of the witness's subjects already.
            TraceKind::Timer
                if summary.is_some() && !self.turns.subjects(input.event).is_empty() => {}
            TraceKind::Timer => steps.context.extend(self.faults_behind_timer(input)),
            _ => steps.required.extend(self.faults_of_receipt(input)),
        }
        match summary {
            _ if input.kind == TraceKind::Crash => {}
            Some(summary) => summary.add_turn(input, steps),
            None => steps.required.push(Vertex::Turn(input.event)),
        }
    }

    /// Returns a fault, and the faults that explain its effect.
    fn with_causes(&self, fault: Vertex) -> Vec<Vertex> {
        let Vertex::Fault(index) = fault else { unreachable!("{fault:?} is no fault") };
        let causes = self.faults.edges(&self.faults.all[index]).into_iter();
        [fault].into_iter().chain(causes.flat_map(|cause| self.with_causes(cause.to))).collect()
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

    fn add_absence(&self, absence: Absence, summary: Option<&Summary<'_>>, steps: &mut Steps) {
        let run = self.run;
        let turns = match absence {
            Absence::Unsent { crash } => vec![run.entry(crash)],
            Absence::Postponed { setter } => vec![run.entry(setter)],
            Absence::Forgotten { receipt, crash } => {
                let crash = run.entry(crash);
                vec![run.entry(receipt), crash, crash.and_then(|crash| self.restart_after(crash))]
            }
            Absence::Undelivered { send, missed_by } => {
                let arrival = index_of(run, send).and_then(|send| arrival_of(run, send));
                match arrival.map(|index| &run.entries[index]) {
                    Some(receipt) if receipt.kind == TraceKind::Deliver => {
                        self.add_overtaken(receipt, missed_by, steps);
                    }
                    Some(loss) if loss.at <= self.horizon => self.add_loss(loss, steps),
                    _ => {}
                }
                Vec::new()
            }
        };
        for input in turns.into_iter().flatten() {
            self.add_turn(input, summary, steps);
        }
    }

    fn add_loss(&self, lost: &TraceEntry, steps: &mut Steps) {
        let mut faults = self.faults.of_messages(lost.at..=lost.at);
        let Some((vertex, loss)) = faults.find(|(_, it)| it.entry.event == lost.event) else {
            return;
        };
        // The partition or the crash behind a loss says more than the loss.
        match &self.with_causes(vertex)[..] {
            [_, causes @ ..] if loss.is_consequence() && !causes.is_empty() => {
                steps.required.extend(causes);
                steps.context.push(EdgeKind::MissedWrite.to(vertex));
            }
            all => steps.required.extend(all),
        }
    }

    /// Adds a message that was still on its way. Unless it was late, that is part of every race.
    fn add_overtaken(&self, receipt: &TraceEntry, missed_by: Option<EventId>, steps: &mut Steps) {
        steps.required.extend(self.faults_of_receipt(receipt));
        let Some(in_flight) = missed_by.map(|act| Vertex::InFlight(receipt.event, act)) else {
            return;
        };
        if self.turns.is_late(receipt) {
            steps.required.push(in_flight);
        } else if self.follows_states() {
            steps.context.push(EdgeKind::Follows.to(in_flight));
        }
    }

    /// Returns the drift of a turn's clock, and its node's last jump of the clock or pause.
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
