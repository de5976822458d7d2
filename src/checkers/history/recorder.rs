//! Builds a register history from the signals of a simulated run.
//!
//! ```text
//!   Invoked(o7, k2, Write { key: 3, value: 5 })   ──▶ call 7 of client 2, pending
//!   Ended(o7, Ok(None))       took effect before this point
//!   Ended(o7, NotDone)        had no effect: omitted
//!   Ended(o7, Unknown)        may take effect at any time after its invocation, or never
//! ```
//!
//! Reads, writes, deletes and compare-and-sets become register calls; transfers, audits and custom
//! requests are ignored. A read that returns no value observed the initial value, and a delete
//! writes it. The input is the signal stream instead of the run's operation history, because proofs
//! are rechecked from signals alone.
//!
//! Limits: a response carries one value, so lists, sets, queues and locks can be checked only from
//! files.

use super::{
    HistoryVerdict, PropertyResult,
    calls::{Action, Call, CallerNaming, EventPosition, History, Observed, Value},
};
use crate::{
    base::table::{DenseMap, Set},
    checkers::{
        Verdict,
        prelude::*,
        support::wording::{round_times, witness},
    },
    engine::events::operations::HistoryEntry,
};

/// Collects register calls from checker events.
#[derive(Clone, Debug, Default)]
pub struct HistoryRecorder {
    calls: Vec<RecordedCall>,
    /// The index of each operation in `calls`.
    indexes: DenseMap<OpId, usize>,
}

#[derive(Clone, Copy, Debug)]
struct RecordedCall {
    invoked: Signal,
    process: u32,
    operation: Operation,
    ended: Option<(Signal, OpOutcome)>,
    /// The index of the first call invoked after this one ended.
    next_invocation: usize,
}

/// An invocation or completion of a client operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientEvent {
    /// The client sent a request.
    Invoked(OpId, Operation),
    /// The client received a response or timed out.
    Ended(OpId, OpOutcome),
}

impl HistoryRecorder {
    /// Discards all recorded calls.
    pub fn clear(&mut self) {
        self.calls.clear();
        self.indexes.clear();
    }

    /// Records a checker event if it invokes or ends a register operation.
    pub fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Invoked(op, client, operation)
                if register_key(delete_as_write(operation, 0)).is_some()
                    && !self.indexes.contains_key(&op) =>
            {
                self.indexes.insert(op, self.calls.len());
                let process = u32::from(client.0);
                let invoked = *signal;
                let ended = None;
                let next_invocation = usize::MAX;
                self.calls.push(RecordedCall {
                    invoked,
                    process,
                    operation,
                    ended,
                    next_invocation,
                });
            }
            SignalKind::Ended(op, ending) => {
                let next_invocation = self.calls.len();
                if let Some(&index) = self.indexes.get(&op) {
                    let call = &mut self.calls[index];
                    if call.ended.is_none() {
                        (call.ended, call.next_invocation) =
                            (Some((*signal, ending)), next_invocation);
                    }
                }
            }
            _ => {}
        }
    }

    /// Converts a result to the checkers' common format. The witness cites each call's invocation,
    /// and its response if the proof depends on it.
    pub(crate) fn to_check_result(&self, finding: PropertyResult) -> CheckResult {
        let PropertyResult { property, ruling, exercised, note } = finding;
        let verdict = match ruling {
            HistoryVerdict::Holds => Verdict::Holds,
            HistoryVerdict::Unknown(reason) => Verdict::Unknown(reason),
            HistoryVerdict::NotExercised => Verdict::NotExercised,
            HistoryVerdict::Violated(proof) => {
                let calls = proof.calls.iter().chain(&proof.context);
                let cited: Vec<Signal> = calls.flat_map(|call| self.signals(call)).collect();
                Verdict::Violated(witness(proof.sentence, &cited))
            }
        };
        CheckResult::new(property, verdict, exercised, round_times(note))
    }

    /// Returns the client events in order, without times. The order of responses between two
    /// consecutive invocations is not preserved, since no checker depends on it.
    pub(crate) fn client_events(&self, initial: i64) -> impl Iterator<Item = ClientEvent> {
        let op_of: Table<usize, OpId> =
            self.indexes.iter().map(|(&op, &index)| (index, op)).collect();
        let mut events = Vec::with_capacity(2 * self.calls.len());
        for (index, call) in self.calls.iter().enumerate() {
            let op = op_of[&index];
            events.push((
                (index, 1),
                ClientEvent::Invoked(op, delete_as_write(call.operation, initial)),
            ));
            let ended = call.ended.map(|(_, ending)| ClientEvent::Ended(op, ending));
            events.extend(ended.map(|event| ((call.next_invocation, 0), event)));
        }
        events.sort_by_key(|(order, _)| *order);
        events.into_iter().map(|(_, event)| event)
    }

    /// Returns the checker events of a call's invocation and, if it completed, its response.
    fn signals(&self, call: &Call) -> impl Iterator<Item = Signal> {
        let matching = self.calls.iter().find(|recorded| {
            u64::from(recorded.invoked.event.0) == call.invoked.event
                && recorded.process == call.process
        });
        let ended = matching.and_then(|recorded| recorded.ended).map(|(signal, _)| signal);
        let ended = ended.filter(|_| call.ended.is_some());
        matching.map(|recorded| recorded.invoked).into_iter().chain(ended)
    }

    /// Returns the history and the interned initial value. Reads that returned no value are treated
    /// as reads of the initial value.
    pub fn history(&self, initial: i64) -> (History, Value) {
        let mut builder = RegisterHistoryBuilder::new(initial);
        builder.history.calls.reserve(self.calls.len());
        for recorded in &self.calls {
            let RecordedCall { invoked, process, operation, ended, .. } = *recorded;
            let moment = |signal: Signal| EventPosition {
                rank: 0,
                event: signal.event.0.into(),
                at: signal.at,
            };
            let ended = ended.map(|(signal, ending)| (moment(signal), ending));
            builder.add(process, delete_as_write(operation, initial), moment(invoked), ended);
        }
        builder.finish()
    }
}

/// Returns `(entry index, versions behind)` for each completed read of a run. Skips registers with
/// duplicate written values, and those that are deleted, renamed or appended to.
pub fn read_lags(entries: &[HistoryEntry]) -> Vec<(usize, u64)> {
    let unwritten = unwritten_values(entries);
    let initial = unwritten.first().filter(|_| !unwritten.contains(&0));
    let mut builder = RegisterHistoryBuilder::new(initial.copied().unwrap_or(0));
    let skipped_keys: Set<u32> =
        entries.iter().flat_map(|entry| restructured_keys(entry.operation)).flatten().collect();
    for (index, entry) in (0..).zip(entries) {
        if register_key(entry.operation).is_some_and(|key| skipped_keys.contains(&key)) {
            continue;
        }
        // Entries are in invocation order, so their indexes order simultaneous events.
        let invoked = EventPosition { rank: 0, event: 2 * index, at: entry.invoked_at };
        let ended = entry
            .ending
            .map(|(at, ending)| (EventPosition { rank: 0, event: 2 * index + 1, at }, ending));
        builder.add(entry.client.0.into(), entry.operation, invoked, ended);
    }
    let (history, initial) = builder.finish();
    let reads = super::versions_behind(&history, initial).into_iter();
    reads.map(|(read, versions)| ((read.invoked.event / 2) as usize, versions)).collect()
}

fn register_key(operation: Operation) -> Option<u32> {
    match operation {
        Operation::Read { key } | Operation::Write { key, .. } | Operation::Cas { key, .. } => {
            Some(key)
        }
        _ => None,
    }
}

/// Returns the keys that an operation appends to, deletes or renames.
fn restructured_keys(operation: Operation) -> [Option<u32>; 2] {
    match operation {
        Operation::Append { key, .. } | Operation::Delete { key } => [Some(key), None],
        Operation::Rename { from, to } => [Some(from), Some(to)],
        _ => [None; 2],
    }
}

/// Returns the values that were read from a register but never written to it. In a correct run
/// these are initial values.
pub fn unwritten_values(entries: &[HistoryEntry]) -> Set<i64> {
    let written = entries.iter().filter_map(|entry| match entry.operation {
        Operation::Write { key, value } | Operation::Cas { key, value, .. } => Some((key, value)),
        _ => None,
    });
    let written: Set<(u32, i64)> = written.collect();
    let read = entries.iter().filter_map(|entry| match (entry.operation, entry.ending) {
        (Operation::Read { key }, Some((_, OpOutcome::Ok(Some(seen))))) => Some((key, seen)),
        _ => None,
    });
    read.filter(|read| !written.contains(read)).map(|(_, seen)| seen).collect()
}

/// Builds a register history.
struct RegisterHistoryBuilder {
    history: History,
    initial: Value,
}

impl RegisterHistoryBuilder {
    fn new(initial: i64) -> Self {
        let mut history = History { whose: CallerNaming::Clients, ..History::default() };
        let initial = history.names.number(initial);
        Self { history, initial }
    }

    /// Adds a call, skipping failed and non-register operations.
    fn add(
        &mut self,
        process: u32,
        operation: Operation,
        invoked: EventPosition,
        ended: Option<(EventPosition, OpOutcome)>,
    ) {
        let (response, ended) = match ended {
            Some((_, OpOutcome::NotDone)) => return,
            Some((moment, OpOutcome::Ok(response))) => (response, Some(moment)),
            Some((_, OpOutcome::Unknown)) | None => (None, None),
        };
        let mut number = |value: i64| self.history.names.number(value);
        let (key, action) = match operation {
            Operation::Read { key } => {
                let seen = response.map_or(self.initial, &mut number);
                let seen = if ended.is_some() { Observed::One(seen) } else { Observed::Anything };
                (key, Action::Read(seen))
            }
            Operation::Write { key, value } => (key, Action::Write(number(value))),
            Operation::Cas { key, expected, value } => {
                (key, Action::Cas { expected: number(expected), new: number(value) })
            }
            _ => return,
        };
        let key = number(key.into());
        self.history.add(Call { process, key, action, invoked, ended });
    }

    fn finish(mut self) -> (History, Value) {
        self.history.rank();
        (self.history, self.initial)
    }
}

/// Rewrites a delete as a write of the initial value.
fn delete_as_write(operation: Operation, initial: i64) -> Operation {
    match operation {
        Operation::Delete { key } => Operation::Write { key, value: initial },
        other => other,
    }
}
