//! Disambiguates versions when a delete or write restores a register's initial value.
//!
//! ```text
//!   write 1 ├──┤   delete ├──┤             read→null ├──┤     the initial version or the delete's
//!                            ▲
//!                            └ either version is installed by now, so later writes are newer
//! ```
//!
//! The session and staleness checkers need to know which write a read observed, and a read of the
//! initial value is ambiguous here. Each such write therefore gets a unique value. Each such read
//! gets its own version, from a synthetic write that ends when the last candidate write ends. That
//! version can be ordered next to whichever one the read really observed, so there are no false
//! positives. Skipping these registers would leave every deleted row unchecked.
//!
//! Limits: a stale read of the initial version after a delete is assumed to have observed the
//! delete.

use super::{
    HistoryVerdict, PropertyResult,
    calls::{Action, Call, EventPosition, History, Observed, Value},
};
use crate::base::order::order_by_number;
use crate::base::table::Table;
use std::borrow::Cow;

/// The process id of synthetic writes.
pub(super) const SYNTHETIC_PROCESS: u32 = u32::MAX;

/// A history rewritten so that every version has a unique value.
pub(super) struct UniqueVersions<'h> {
    original: &'h History,
    /// The rewritten calls in their original order, followed by the synthetic writes.
    pub(super) history: Cow<'h, History>,
    /// For each synthetic write of the initial value, the index of the last to end of the real
    /// writes that it represents.
    synthetic_sources: Vec<usize>,
}

/// A register's writes of the initial value, in invocation order. Each entry holds the invocation
/// rank and the index of the latest-ending such write so far.
type InitialValueWrites = Vec<(u32, usize)>;

impl<'h> UniqueVersions<'h> {
    /// Rewrites a history whose registers start with `initial`.
    pub(super) fn new(original: &'h History, initial: Value) -> Self {
        let writes_initial =
            |(_, call): &(usize, &Call)| written_value(call.action) == Some(initial);
        let writes = original.calls.iter().enumerate().filter(writes_initial);
        let mut writes: Vec<_> =
            writes.map(|(index, call)| (call.key, call.invoked.rank, index)).collect();
        writes.sort_unstable();
        let mut initial_writes: Table<Value, InitialValueWrites> = Table::new();
        let end_rank = |index: usize| original.calls[index].end_rank();
        for (key, rank, index) in writes {
            let key_writes = initial_writes.entry_or_default(key);
            let last = key_writes
                .last()
                .map(|(_, last)| *last)
                .filter(|&last| end_rank(last) > end_rank(index));
            key_writes.push((rank, last.unwrap_or(index)));
        }
        let mut history = Cow::Borrowed(original);
        let mut synthetic_sources = Vec::new();
        if !initial_writes.is_empty() {
            let history = history.to_mut();
            for (index, call) in original.calls.iter().enumerate() {
                let Some(key_writes) = initial_writes.get(&call.key) else { continue };
                let invoked_before_end =
                    key_writes.partition_point(|(rank, _)| *rank < call.end_rank());
                let last = key_writes[..invoked_before_end]
                    .last()
                    .filter(|_| observed_value(call.action) == Some(initial));
                let observed = last.map(|(_, last)| (*last, history.names.fresh_alias(initial)));
                let written = Some(initial).filter(|_| written_value(call.action) == Some(initial));
                let written = written.map(|value| history.names.fresh_alias(value));
                let action = with_values(call.action, observed.map(|(_, value)| value), written);
                history.calls[index].action = action;
                if let Some((last, value)) = observed {
                    let invoked = EventPosition::default();
                    let ended = original.calls[last].ended;
                    let process = SYNTHETIC_PROCESS;
                    let action = Action::Write(value);
                    history.add(Call { process, action, invoked, ended, ..*call });
                    synthetic_sources.push(last);
                }
            }
        }
        Self { original, history, synthetic_sources }
    }

    /// Maps the calls in a proof back to the original history.
    pub(super) fn map_to_original(&self, mut finding: PropertyResult) -> PropertyResult {
        if let HistoryVerdict::Violated(proof) = &mut finding.ruling
            && let Cow::Owned(history) = &self.history
        {
            for call in proof.calls.iter_mut().chain(&mut proof.context) {
                let index = history.calls.iter().position(|candidate| candidate == call);
                let index = index.expect("a proof cites only calls of the history");
                let synthetic_index = index.checked_sub(self.original.calls.len());
                *call = self.original.calls
                    [synthetic_index.map_or(index, |nth| self.synthetic_sources[nth])];
            }
            order_by_number(&mut proof.calls, |call| call.invoked.rank);
            proof.calls.dedup();
        }
        finding
    }
}

fn written_value(action: Action) -> Option<Value> {
    match action {
        Action::Write(value) | Action::Cas { new: value, .. } => Some(value),
        _ => None,
    }
}

fn observed_value(action: Action) -> Option<Value> {
    match action {
        Action::Read(Observed::One(value)) | Action::Cas { expected: value, .. } => Some(value),
        _ => None,
    }
}

fn with_values(action: Action, observed: Option<Value>, written: Option<Value>) -> Action {
    match action {
        Action::Read(_) => observed.map_or(action, |value| Action::Read(Observed::One(value))),
        Action::Write(_) => written.map_or(action, Action::Write),
        Action::Cas { expected, new } => {
            Action::Cas { expected: observed.unwrap_or(expected), new: written.unwrap_or(new) }
        }
        other => other,
    }
}
