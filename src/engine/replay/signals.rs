//! Builds what a checker would have seen in an experiment.
//!
//! ```text
//!   recorded: invocations · ends of faults ──┬──▶ signals, in the order of the run
//!   replayed: facts · crashes · responses ───┘
//! ```
//!
//! Every request is still invoked, because checkers rely on consecutive ids. One that no node has received
//! fails, and one without its response ends with an unknown outcome.

use super::{Experiment, Outcome, Replay, effects::Output, inputs::Input};
use crate::{
    base::table::{Set, Table},
    engine::{
        api::client_history::{ClientOperation, ClientStep},
        events::{
            operations::{HistoryEntry, OpOutcome},
            signal::Signal,
        },
        prelude::*,
        sim::world::SignalSink,
    },
};

/// A checker reads this many signals for one unit of work.
const SIGNALS_PER_WORK: u64 = 8;

pub(super) struct Collector(pub(super) Vec<Signal>);

impl SignalSink for Collector {
    fn on_signal(&mut self, signal: &Signal) {
        self.0.push(*signal);
    }
}

/// A signal that no turn causes directly.
pub(super) struct OuterSignal {
    pub(super) signal: Signal,
    /// The number of turns before it.
    pub(super) position: usize,
    /// For the end of a request, the turns that have received it, and the one that has answered it.
    pub(super) receipts: Vec<usize>,
    pub(super) answer: Option<usize>,
}

impl Replay {
    /// Selects the signals of clients and of faults.
    pub(super) fn outer_signals(&self, signals: &[Signal]) -> Vec<OuterSignal> {
        let mut receipts = Table::<OpId, Vec<usize>>::new();
        let mut answers = Table::<OpId, Vec<(usize, OpOutcome)>>::new();
        for (index, (turn, output)) in self.turns.iter().zip(&self.outputs).enumerate() {
            if let Input::Request(op) = turn.input {
                receipts.entry_or_default(op).push(index);
            }
            for (op, outcome) in &output.replies {
                answers.entry_or_default(*op).push((index, *outcome));
            }
        }
        let is_of_client =
            |it: &&Signal| matches!(it.what, SignalKind::Invoked(..) | SignalKind::Ended(..));
        let of_clients: Set<EventId> =
            signals.iter().filter(is_of_client).map(|signal| signal.event).collect();

        let mut outer: Vec<OuterSignal> = Vec::new();
        for &signal in signals {
            let is_of_faults = matches!(signal.what, SignalKind::Disturbed | SignalKind::Healed);
            if !is_of_faults && !of_clients.contains(&signal.event) {
                continue;
            }
            let own = (signal.at, signal.event);
            let position = (self.turns.partition_point(|turn| (turn.at, turn.event) < own))
                .max(outer.last().map_or(0, |previous| previous.position));
            let mut next = OuterSignal { signal, position, receipts: Vec::new(), answer: None };
            if let SignalKind::Ended(op, outcome) = signal.what {
                next.receipts = receipts.get(&op).cloned().unwrap_or_default();
                let mut given = answers.get(&op).into_iter().flatten();
                let answer = given.rfind(|(turn, given)| *turn < position && *given == outcome);
                next.answer = answer.map(|(turn, _)| *turn);
            }
            outer.push(next);
        }
        outer
    }

    /// Returns the turn whose response has ended a request with this event.
    pub(crate) fn answer_at(&self, end: EventId) -> Option<usize> {
        self.outer_signals.iter().filter(|it| it.signal.event == end).find_map(|it| it.answer)
    }

    /// Returns whether each kept turn has answered the requests that it answered in the run.
    pub(crate) fn has_same_responses(&self, outcome: &Outcome) -> bool {
        outcome.outputs.iter().all(|(turn, output)| {
            let mut recorded = self.outputs[*turn].replies.iter();
            recorded.all(|(op, _)| output.replies.iter().any(|(own, _)| own == op))
        })
    }

    /// Returns the output of a turn, unless the experiment has left it out.
    fn output_in<'a>(
        &'a self,
        start: usize,
        outcome: &'a Outcome,
        turn: usize,
    ) -> Option<&'a Output> {
        if turn < start { Some(&self.outputs[turn]) } else { outcome.outputs.get(&turn) }
    }

    pub(crate) fn signals(
        &mut self,
        experiment: &Experiment<'_>,
        outcome: &Outcome,
    ) -> Vec<Signal> {
        let start = experiment.start;
        let mut signals = Vec::new();
        let mut keys = Set::new();
        let mut outer = self.outer_signals.iter().peekable();
        for index in (0..start).chain(outcome.outputs.keys().copied()) {
            while let Some(earlier) = outer.next_if(|it| it.position <= index) {
                signals.push(self.signal_in(start, outcome, earlier));
            }
            let at = self.turns[index].at;
            let event = self.turns[index].event;
            let output = self.output_in(start, outcome, index).expect("the turn was taken");
            for (key, batch) in &output.signals {
                if key.is_none_or(|key| keys.insert(key)) {
                    signals.extend(batch.iter().map(|&what| Signal { at, event, what }));
                }
            }
        }
        signals.extend(outer.map(|later| self.signal_in(start, outcome, later)));
        self.work += (signals.len() + start) as u64 / SIGNALS_PER_WORK;
        signals
    }

    fn signal_in(&self, start: usize, outcome: &Outcome, outer: &OuterSignal) -> Signal {
        let SignalKind::Ended(op, recorded) = outer.signal.what else { return outer.signal };
        let mut receipts = outer.receipts.iter();
        let is_received = receipts.any(|turn| self.output_in(start, outcome, *turn).is_some());
        let ending = match outer.answer {
            _ if !is_received && !outer.receipts.is_empty() => OpOutcome::NotDone,
            None => recorded,
            Some(turn) => {
                let added = outcome.added.iter().map(|(_, output)| output);
                let outputs = added.chain(self.output_in(start, outcome, turn));
                let reply = outputs.flat_map(|it| &it.replies).find(|(own, _)| *own == op);
                reply.map_or(OpOutcome::Unknown, |(_, ending)| *ending)
            }
        };
        Signal { what: SignalKind::Ended(op, ending), ..outer.signal }
    }

    /// Returns the clients' history that these signals tell.
    pub(crate) fn history(&mut self, signals: &[Signal]) -> Vec<HistoryEntry> {
        let clients = &self.handlers.core().clients;
        let mut history: Vec<HistoryEntry> = Vec::new();
        for signal in signals {
            match signal.what {
                SignalKind::Invoked(op, ..) => {
                    history.push(HistoryEntry { ending: None, ..*clients.entry(op) });
                }
                SignalKind::Ended(op, outcome) => {
                    let entry = history.iter_mut().rfind(|entry| entry.op == op);
                    entry.expect("an ended request was invoked").ending =
                        Some((signal.at, outcome));
                }
                _ => {}
            }
        }
        history
    }
}

/// Returns the same history as an invariant sees it.
pub(super) fn client_operations(signals: &[Signal]) -> Vec<ClientOperation> {
    let mut history = Vec::new();
    for signal in signals {
        match signal.what {
            SignalKind::Invoked(op, client, request) => {
                ClientStep::Invoked(op, client, request).apply(&mut history);
            }
            SignalKind::Ended(op, ending) => ClientStep::Completed(op, ending).apply(&mut history),
            _ => {}
        }
    }
    history
}
