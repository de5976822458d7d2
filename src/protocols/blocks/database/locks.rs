//! Row locks with a FIFO queue per row.
//!
//! ```text
//!   row 7   holders [t3 shared, t5 shared]   waiting [t3 exclusive] [t8 exclusive] [t9 shared]
//!                                                     upgrades first ──▶ then in arrival order
//!   t3 waits for t5 · t8 waits for t3 and t5 · t9 waits for t8, which prevents starvation
//! ```
//!
//! A lock is granted when it conflicts with no holder and no earlier request; only upgrades jump
//! the queue. The embedding protocol parks a waiting transaction until [`Locks::release`] returns
//! it. A cycle can form only when a transaction starts waiting, so that is when the host calls
//! [`Locks::deadlock`]. It can also implement lock timeouts with a timer, or *wait-die* with
//! [`Locks::blockers`].
//!
//! A higher transaction id means a younger transaction. One that retries with its original id
//! eventually becomes the oldest and is no longer chosen as a victim. Locks belong to transactions,
//! not connections, and are lost in a crash. Granting compatible requests out of order would let
//! readers starve writers.
//!
//! Based on Gray & Reuter (1993), *Transaction Processing*, chapter 8. Limits: there are no range
//! or intention locks, and a transaction waits for one lock at a time.

use crate::base::list::List;
use crate::base::{cycle::cycle_through, ids::TxnId, table::Table};
use serde::{Deserialize, Serialize};

/// The mode of a row lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Mode {
    /// Compatible with other shared locks.
    Shared,
    /// Conflicts with all other locks.
    Exclusive,
}

/// The outcome of a lock request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a waiting transaction must not proceed"]
pub enum LockOutcome {
    /// The transaction holds the lock.
    Granted,
    /// The request is queued until a call to [`Locks::release`] grants it.
    Waits,
}

/// The locks of one node.
#[derive(Clone, Debug, Serialize)]
pub struct Locks<R> {
    queues: Table<R, LockQueue>,
    /// The row that each blocked transaction is waiting for.
    waiting_for: Table<TxnId, R>,
}

#[derive(Clone, Debug, Default, Serialize)]
struct LockQueue {
    holders: List<LockRequest>,
    /// Upgrades first, then other requests in arrival order.
    waiting: List<LockRequest>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
struct LockRequest {
    txn: TxnId,
    mode: Mode,
}

impl<R> Default for Locks<R> {
    fn default() -> Self {
        Self { queues: Table::new(), waiting_for: Table::new() }
    }
}

impl<R: Copy + Ord> Locks<R> {
    /// Requests a lock. Succeeds at once if the transaction already holds it in this or a stronger
    /// mode.
    ///
    /// # Panics
    /// If the transaction is already waiting for a lock.
    pub fn acquire(&mut self, txn: TxnId, row: R, mode: Mode) -> LockOutcome {
        assert!(!self.waits(txn), "{txn} waits for a lock and asks for another");
        let queue = self.queues.entry_or_default(row);
        if queue.held_by(txn).is_some_and(|held| held >= mode) {
            return LockOutcome::Granted;
        }
        let index = queue.enqueue(LockRequest { txn, mode });
        if queue.blockers(index).next().is_some() {
            self.waiting_for.insert(txn, row);
            return LockOutcome::Waits;
        }
        queue.grant(index);
        LockOutcome::Granted
    }

    /// Releases a transaction's locks and cancels its pending request. Returns the unblocked
    /// transactions, which the embedding protocol must resume in this order.
    #[must_use = "the host must resume the returned transactions"]
    pub fn release(&mut self, txn: TxnId) -> Vec<TxnId> {
        self.waiting_for.remove(&txn);
        let mut granted = Vec::new();
        for queue in self.queues.values_mut() {
            if queue.remove_txn(txn) {
                queue.grant_waiting(&mut granted);
            }
        }
        self.queues.retain(|_, queue| !queue.holders.is_empty());
        for txn in &granted {
            self.waiting_for.remove(txn);
        }
        granted
    }

    /// Returns the mode in which a transaction holds a row's lock, if any.
    pub fn held(&self, txn: TxnId, row: R) -> Option<Mode> {
        self.queues.get(&row)?.held_by(txn)
    }

    /// Returns whether [`Self::acquire`] would grant a lock at once.
    #[inline]
    pub(crate) fn is_available(&self, txn: TxnId, row: R, mode: Mode) -> bool {
        let Some(queue) = self.queues.get(&row) else { return true };
        let mut earlier = queue.holders.iter().chain(&queue.waiting);
        queue.held_by(txn).is_some_and(|held| held >= mode)
            || !earlier.any(|request| request.conflicts_with(LockRequest { txn, mode }))
    }

    /// Iterates over the granted locks, by row.
    pub(crate) fn holders(&self) -> impl Iterator<Item = (R, TxnId, Mode)> {
        let of_row = |(&row, queue): (&R, &'_ LockQueue)| {
            queue.holders.clone().into_iter().map(move |held| (row, held.txn, held.mode))
        };
        self.queues.iter().flat_map(of_row)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Returns whether a transaction is waiting for a lock.
    pub fn waits(&self, txn: TxnId) -> bool {
        self.waiting_for.contains_key(&txn)
    }

    /// Returns the waiting transactions, ordered by id.
    #[cfg(test)]
    pub fn waiting(&self) -> impl Iterator<Item = TxnId> + '_ {
        self.waiting_for.keys().copied()
    }

    /// Returns the transactions that block `txn`: conflicting holders, then conflicting earlier
    /// requests.
    pub fn blockers(&self, txn: TxnId) -> impl Iterator<Item = TxnId> + '_ {
        let queue = self.waiting_for.get(&txn).and_then(|row| self.queues.get(row));
        queue.into_iter().flat_map(move |queue| {
            let index = queue.waiting.iter().position(|request| request.txn == txn);
            queue.blockers(index.expect("a waiting transaction is in the queue"))
        })
    }

    /// Finds a wait-for cycle through `txn` and returns its youngest member, which the embedding
    /// protocol must abort. There may be several cycles, so repeat until it returns `None`.
    pub fn deadlock(&self, txn: TxnId) -> Option<TxnId> {
        self.cycle(txn)?.into_iter().max()
    }

    /// Returns a wait-for cycle that begins with `txn`.
    pub(crate) fn cycle(&self, txn: TxnId) -> Option<Vec<TxnId>> {
        cycle_through(txn, &|waiter| self.blockers(waiter))
    }
}

impl LockQueue {
    fn held_by(&self, txn: TxnId) -> Option<Mode> {
        self.holders.iter().find(|request| request.txn == txn).map(|request| request.mode)
    }

    /// Queues a request, with upgrades ahead of the others, and returns its index.
    fn enqueue(&mut self, request: LockRequest) -> usize {
        let is_upgrade = |request: &LockRequest| self.held_by(request.txn).is_some();
        let upgrades = self.waiting.iter().take_while(|request| is_upgrade(request)).count();
        let index = if is_upgrade(&request) { upgrades } else { self.waiting.len() };
        self.waiting.insert(index, request);
        index
    }

    /// Returns the transactions that block the request at an index.
    fn blockers(&self, index: usize) -> impl Iterator<Item = TxnId> + '_ {
        let requested = self.waiting[index];
        let before = self.holders.iter().chain(&self.waiting[..index]);
        before.filter(move |request| request.conflicts_with(requested)).map(|request| request.txn)
    }

    fn grant(&mut self, index: usize) -> TxnId {
        let request = self.waiting.remove(index);
        match self.holders.iter_mut().find(|held| held.txn == request.txn) {
            Some(held) => held.mode = request.mode,
            None => self.holders.push(request),
        }
        request.txn
    }

    /// Removes a transaction's lock and request. Returns whether it had either.
    fn remove_txn(&mut self, txn: TxnId) -> bool {
        let before = self.holders.len() + self.waiting.len();
        self.holders.retain(|request| request.txn != txn);
        self.waiting.retain(|request| request.txn != txn);
        self.holders.len() + self.waiting.len() < before
    }

    /// Grants requests from the front of the queue until one conflicts.
    fn grant_waiting(&mut self, granted: &mut Vec<TxnId>) {
        while !self.waiting.is_empty() && self.blockers(0).next().is_none() {
            granted.push(self.grant(0));
        }
    }
}

impl LockRequest {
    fn conflicts_with(self, other: Self) -> bool {
        let shared = (self.mode, other.mode) == (Mode::Shared, Mode::Shared);
        self.txn != other.txn && !shared
    }
}

#[cfg(test)]
mod tests {
    use super::{LockOutcome::*, Mode::*, *};
    use proptest::prelude::*;
    use std::collections::{BTreeMap, BTreeSet};

    const T1: TxnId = TxnId(1);
    const T2: TxnId = TxnId(2);
    const T3: TxnId = TxnId(3);
    const T4: TxnId = TxnId(4);

    #[test]
    fn an_exclusive_lock_is_granted_in_request_order() {
        let mut locks = Locks::default();
        assert_eq!(locks.acquire(T4, 7, Exclusive), Granted);
        for txn in [T2, T3, T1] {
            assert_eq!(locks.acquire(txn, 7, Exclusive), Waits);
        }
        assert_eq!(locks.release(T4), [T2]);
        assert_eq!(locks.release(T2), [T3]);
        assert_eq!(locks.release(T3), [T1]);
        assert_eq!((locks.held(T1, 7), locks.held(T3, 7)), (Some(Exclusive), None));
        assert_eq!(locks.release(T1), []);
        assert!(locks.queues.is_empty());
    }

    #[test]
    fn readers_share_a_lock_and_do_not_overtake_a_waiting_writer() {
        let mut locks = Locks::default();
        assert_eq!(locks.acquire(T1, 7, Shared), Granted);
        assert_eq!(locks.acquire(T2, 7, Shared), Granted);
        assert_eq!(locks.acquire(T3, 7, Exclusive), Waits);
        assert_eq!(locks.acquire(T4, 7, Shared), Waits);
        assert_eq!(locks.blockers(T4).collect::<Vec<_>>(), [T3]);
        assert_eq!(locks.release(T1), []);
        assert_eq!(locks.release(T2), [T3]);
        assert_eq!(locks.release(T3), [T4]);
    }

    #[test]
    fn a_cancelled_request_unblocks_later_requests() {
        let mut locks = Locks::default();
        assert_eq!(locks.acquire(T1, 7, Shared), Granted);
        assert_eq!(locks.acquire(T2, 7, Exclusive), Waits);
        assert_eq!(locks.acquire(T3, 7, Shared), Waits);
        assert_eq!(locks.acquire(T4, 7, Shared), Waits);
        assert_eq!(locks.release(T2), [T3, T4]);
    }

    #[test]
    fn locks_are_reentrant_and_upgrades_have_priority() {
        let mut locks = Locks::default();
        assert_eq!(locks.acquire(T1, 7, Shared), Granted);
        assert_eq!(locks.acquire(T2, 7, Shared), Granted);
        assert_eq!(locks.acquire(T3, 7, Exclusive), Waits);
        assert_eq!(locks.acquire(T1, 7, Shared), Granted);
        assert_eq!(locks.acquire(T1, 7, Exclusive), Waits);
        assert_eq!(locks.release(T2), [T1]);
        assert_eq!(locks.acquire(T1, 7, Shared), Granted);
        assert_eq!(locks.held(T1, 7), Some(Exclusive));
        assert_eq!(locks.release(T1), [T3]);
        assert_eq!(locks.acquire(T3, 8, Shared), Granted);
        assert_eq!(locks.acquire(T3, 8, Exclusive), Granted);
    }

    #[test]
    fn the_youngest_member_of_a_cycle_is_the_victim() {
        for (first, second, third) in [(T1, T2, T3), (T3, T1, T2), (T2, T3, T1)] {
            let mut locks = Locks::default();
            for (txn, row) in [(first, 1), (second, 2), (third, 3)] {
                assert_eq!(locks.acquire(txn, row, Exclusive), Granted);
            }
            assert_eq!(locks.acquire(first, 2, Exclusive), Waits);
            assert_eq!(locks.acquire(second, 3, Exclusive), Waits);
            assert_eq!((locks.deadlock(first), locks.deadlock(second)), (None, None));
            assert_eq!(locks.acquire(third, 1, Exclusive), Waits);
            assert_eq!(locks.deadlock(third), Some(T3));
            assert_eq!(locks.release(T3).len(), 1);
            assert_eq!((locks.deadlock(T1), locks.deadlock(T2)), (None, None));
        }
    }

    #[test]
    fn two_readers_that_both_upgrade_deadlock() {
        let mut locks = Locks::default();
        for txn in [T1, T2] {
            assert_eq!(locks.acquire(txn, 7, Shared), Granted);
        }
        assert_eq!(locks.acquire(T2, 7, Exclusive), Waits);
        assert_eq!(locks.acquire(T1, 7, Exclusive), Waits);
        assert_eq!(locks.deadlock(T1), Some(T2));
        assert_eq!(locks.release(T2), [T1]);
        assert_eq!(locks.held(T1, 7), Some(Exclusive));
    }

    #[test]
    fn one_wait_can_close_two_cycles() {
        let mut locks = Locks::default();
        for txn in [T2, T3] {
            assert_eq!(locks.acquire(txn, 7, Shared), Granted);
        }
        assert_eq!(locks.acquire(T1, 8, Exclusive), Granted);
        assert_eq!(locks.acquire(T2, 8, Shared), Waits);
        assert_eq!(locks.acquire(T3, 8, Shared), Waits);
        assert_eq!(locks.acquire(T1, 7, Exclusive), Waits);
        let mut victims = Vec::new();
        while let Some(victim) = locks.deadlock(T1) {
            victims.push(victim);
            _ = locks.release(victim);
        }
        victims.sort_unstable();
        assert_eq!(victims, [T2, T3]);
        assert_eq!(locks.held(T1, 7), Some(Exclusive));
    }

    /// A reference model: the held locks, and the requests in arrival order.
    #[derive(Default)]
    struct ReferenceModel {
        held: BTreeMap<(u8, TxnId), Mode>,
        requests: Vec<(TxnId, u8, Mode)>,
    }

    impl ReferenceModel {
        fn is_grantable(&self, txn: TxnId, row: u8, mode: Mode) -> bool {
            let others = self.held.iter().filter(|&(&(r, t), _)| r == row && t != txn);
            others.into_iter().all(|(_, &held)| (held, mode) == (Shared, Shared))
        }

        /// Grants all possible requests: per row, upgrades first and then the oldest.
        fn grant(&mut self) -> Vec<TxnId> {
            let mut granted = Vec::new();
            for row in 0..4 {
                loop {
                    let of_row = self.requests.iter().filter(|request| request.1 == row);
                    let upgrade =
                        of_row.clone().find(|request| self.held.contains_key(&(row, request.0)));
                    let Some(&(txn, _, mode)) = upgrade.or(of_row.clone().next()) else { break };
                    if !self.is_grantable(txn, row, mode) {
                        break;
                    }
                    self.held.insert((row, txn), mode);
                    self.requests.retain(|request| request.0 != txn);
                    granted.push(txn);
                }
            }
            granted
        }
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn locks_match_the_reference_model_and_every_waiter_has_a_blocker(
            script in prop::collection::vec((1_u32..7, 0_u8..4, any::<bool>(), 0_u8..5), 1..120),
        ) {
            let mut locks = Locks::default();
            let mut model = ReferenceModel::default();
            for (txn, row, exclusive, action) in script {
                let txn = TxnId(txn);
                let mode = if exclusive { Exclusive } else { Shared };
                if action == 0 {
                    model.held.retain(|&(_, holder), _| holder != txn);
                    model.requests.retain(|request| request.0 != txn);
                    prop_assert_eq!(locks.release(txn), model.grant());
                } else if !locks.waits(txn) {
                    let is_already_held = model.held.get(&(row, txn)).is_some_and(|&held| held >= mode);
                    let outcome = locks.acquire(txn, row, mode);
                    if !is_already_held {
                        model.requests.push((txn, row, mode));
                        let granted = model.grant();
                        prop_assert_eq!(outcome == Granted, granted == [txn]);
                    }
                    while let Some(victim) = locks.deadlock(txn) {
                        model.held.retain(|&(_, holder), _| holder != victim);
                        model.requests.retain(|request| request.0 != victim);
                        prop_assert_eq!(locks.release(victim), model.grant());
                    }
                }
                for (&(row, txn), &mode) in &model.held {
                    prop_assert_eq!(locks.held(txn, row), Some(mode));
                    prop_assert!(model.is_grantable(txn, row, mode), "{txn} holds a conflicting lock");
                }
                let waiting: BTreeSet<_> = locks.waiting().collect();
                prop_assert_eq!(&waiting, &model.requests.iter().map(|request| request.0).collect());
                for &txn in &waiting {
                    prop_assert!(locks.blockers(txn).next().is_some(), "{txn} has no blocker");
                    prop_assert_eq!(locks.deadlock(txn), None);
                }
            }
            for txn in 1..7 { // Releasing every transaction must empty the lock table.
                _ = locks.release(TxnId(txn));
            }
            prop_assert!(locks.queues.is_empty() && locks.waiting_for.is_empty());
        }
    }
}
