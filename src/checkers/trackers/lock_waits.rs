//! Tracks which transaction waits for which, on all nodes, and finds the deadlocks that lasted.
//!
//! ```text
//!   p1   t2 ──waits for──▶ t1     ├───────────────────┤
//!   p2   t1 ──waits for──▶ t2          ├──────────────────┤
//!                                      └── deadlock ──┘
//! ```
//!
//! A wait ends when its node reports other blockers, or crashes.

use crate::{
    base::{cycle::cycle_through, ids::TxnId, order::Order as _},
    checkers::trackers::prelude::*,
    engine::events::custom::FactDecoder,
    vocabulary::patterns::WaitsFor,
};

/// An edge of the wait-for graph, for as long as it existed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LockWait {
    pub(crate) node: NodeId,
    pub(crate) waiter: TxnId,
    pub(crate) blocker: TxnId,
    pub(crate) key: u32,
    pub(crate) began: Signal,
    pub(crate) until: Time,
}

#[derive(Default)]
pub(crate) struct LockWaitTracker {
    decoder: FactDecoder,
    open: Vec<LockWait>,
}

impl LockWaitTracker {
    /// Updates the tracker with the run's next event, and reports the waits that it ends.
    pub(crate) fn on_signal(&mut self, signal: &Signal, mut on_end: impl FnMut(LockWait)) {
        let mut end = |wait: LockWait, until: Time| on_end(LockWait { until, ..wait });
        if let SignalKind::Crashed(node) = signal.what {
            self.open.extract_if(.., |wait| wait.node == node).for_each(|it| end(it, signal.at));
        }
        let Some(decoded) = self.decoder.feed(signal) else { return };
        let Some(WaitsFor { txn: waiter, key, blockers }) = decoded.said.decode() else { return };
        let is_own = |wait: &LockWait| (wait.node, wait.waiter) == (decoded.node, waiter);
        let is_over = |wait: &mut LockWait| is_own(wait) && !blockers.contains(&wait.blocker);
        self.open.extract_if(.., is_over).for_each(|wait| end(wait, decoded.signal.at));

        let Some(key) = key else { return };
        for &blocker in &blockers {
            if !self.open.iter().any(|wait| is_own(wait) && wait.blocker == blocker) {
                let began = decoded.signal;
                let node = decoded.node;
                self.open.push(LockWait { node, waiter, blocker, key, began, until: Time::MAX });
            }
        }
    }

    /// Reports the waits that last until the end of the run, and forgets them.
    pub(crate) fn finish(&mut self, end: Time, on_end: impl FnMut(LockWait)) {
        self.open.drain(..).map(|wait| LockWait { until: end, ..wait }).for_each(on_end);
    }
}

/// Returns all waits of a run that has ended at `end`.
pub(crate) fn lock_waits(signals: &[Signal], end: Time) -> Vec<LockWait> {
    let mut tracker = LockWaitTracker::default();
    let mut waits = Vec::new();
    for signal in signals {
        tracker.on_signal(signal, |wait| waits.push(wait));
    }
    tracker.finish(end, |wait| waits.push(wait));
    waits
}

/// Returns the first cycle whose waits all existed together for longer than `limit`. It begins with
/// the wait that closed it.
pub(crate) fn first_deadlock(waits: &mut [LockWait], limit: Duration) -> Option<Vec<LockWait>> {
    waits.order_by_key(|wait| (wait.began.at, wait.began.event, wait.waiter));
    let mut lasting: Vec<LockWait> = Vec::new();
    for last in waits.iter() {
        lasting.insert(0, *last);
        lasting.retain(|wait| wait.until.saturating_since(last.began.at) > limit);
        let waits_of = |txn: TxnId| lasting.iter().filter(move |wait| wait.waiter == txn);
        let blockers = |txn: TxnId| waits_of(txn).map(|wait| wait.blocker);
        if let Some(cycle) = cycle_through(last.waiter, &blockers) {
            let pairs = cycle.iter().zip(cycle.iter().cycle().skip(1));
            let edge =
                |(txn, next): (&TxnId, &TxnId)| waits_of(*txn).find(|it| it.blocker == *next);
            return pairs.map(|pair| edge(pair).copied()).collect();
        }
    }
    None
}
