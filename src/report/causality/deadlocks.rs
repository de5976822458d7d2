//! Finds the deadlocks that a protocol's store has noted and left unbroken.
//!
//! ```text
//!   t5 ──waits for──▶ t8 ──▶ t6 ──▶ t5      noted by the request that closes the cycle
//! ```

use crate::{
    engine::{
        events::operations::OpOutcome,
        observe::work::{LockWait, Work, WorkNote},
    },
    report::causality::prelude::*,
};

/// Transactions that each wait for a lock of the next.
#[derive(Clone, Copy)]
pub(crate) struct Cycle<'a> {
    /// The note of the request that has closed the cycle.
    pub(crate) note: &'a WorkNote,
    pub(crate) waits: &'a [LockWait],
}

/// Iterates over the deadlocks none of whose transactions has succeeded.
pub(crate) fn unbroken(run: &Run) -> impl Iterator<Item = Cycle<'_>> {
    let is_stuck = |wait: &LockWait| {
        let call = run.history.iter().find(|call| call.op == wait.op);
        call.is_some_and(|call| !matches!(call.ending, Some((_, OpOutcome::Ok(_)))))
    };
    run.record.work.iter().filter_map(move |note| match &note.work {
        Work::Deadlocked(waits) if waits.iter().all(is_stuck) => Some(Cycle { note, waits }),
        _ => None,
    })
}

/// Returns the first deadlock that lasts until the end of the run. A crash of the store releases all locks.
pub(crate) fn lasting(run: &Run) -> Option<Cycle<'_>> {
    unbroken(run).find(|Cycle { note, .. }| {
        let later = run.entries.iter().rev().take_while(|entry| note.event < entry.event);
        !later.filter(|it| it.who == note.node.into()).any(|it| it.kind == TraceKind::Crash)
    })
}
