//! Orders a log that is too long for one search, in sliding windows of a few hundred transactions.
//!
//! ```text
//!   fixed ────────────────────┬ waiting, in completion order ───────────────────────
//!                 ├ context ──┼─── fixed by this window ───┬ margin ┤    · ·   ·
//!                 their versions keep their order                        their last readers
//! ```
//!
//! The resulting order is a guess, which the checker verifies against the full log. A window that
//! has no valid order on its own proves a violation. Repairing the full log's cycles one by one
//! does not work: with ten clients, each repair creates new cycles.
//!
//! Limits: fixed positions are final, so a read that is stale by more than a window can spoil the
//! guess.

use super::{
    Isolation,
    log::{Access, NONE, Transaction, TransactionLog, Version},
    polygraph::CommitOrderPrefix,
    search::{Budget, OrderOutcome, RealTimeMode, find_order, find_order_after},
};

/// The result of one sliding-window pass over the transaction history.
pub(super) enum PassOutcome {
    /// All transactions, in the guessed order of their commits.
    Order(Vec<u32>),
    /// A set of transactions that has no valid order.
    Violated(Vec<u32>),
}

/// The maximum number of a version's readers that are added to its writer's window.
const READERS_MAX: usize = 2;
/// The search steps allowed per transaction in one sliding window of the history.
const WORK_PER_TRANSACTION: u64 = 40_000;
/// Once the search has failed on this many windows of the history, the remaining transactions stay
/// in completion order.
const FAILURES_MAX: usize = 16;

pub(super) struct WindowedSearch<'l> {
    log: &'l TransactionLog,
    /// The committed transactions in completion order.
    by_end: Vec<u32>,
    /// For each version of a register, the readers that ended last.
    readers: Vec<[u32; READERS_MAX]>,
}

impl<'l> WindowedSearch<'l> {
    pub(super) fn new(log: &'l TransactionLog, included: &[bool]) -> Self {
        let mut ends: Vec<u32> =
            log.transactions.iter().map(|one| one.ended.unwrap_or(one.invoked).rank).collect();
        let mut by_end: Vec<u32> =
            (0..included.len() as u32).filter(|n| included[*n as usize]).collect();
        by_end.sort_unstable_by_key(|txn| (ends[*txn as usize], *txn));
        let mut readers = vec![[NONE; READERS_MAX]; log.versions.len()];
        let mut last_used = vec![0; log.objects.len()];
        for &txn in &by_end {
            let Transaction { invoked, ended: Some(ended), .. } = log.transactions[txn as usize]
            else {
                continue;
            };
            for version in versions_read(log, txn) {
                // A writer without a response committed after the uses that precede its first reader.
                let Version { object, writer, .. } = log.versions[version];
                let used = last_used[object as usize];
                let is_indeterminate =
                    writer != NONE && log.transactions[writer as usize].ended.is_none();
                if is_indeterminate && readers[version][0] == NONE && used < invoked.rank {
                    ends[writer as usize] = ends[writer as usize].max(used);
                }
                readers[version].rotate_right(1);
                readers[version][0] = txn;
            }
            for access in log.accesses_of(txn) {
                let object = match *access {
                    Access::Write(version) => log.versions[version as usize].object,
                    Access::List { object, .. } | Access::Read { object, .. } => object,
                };
                last_used[object as usize] = ended.rank;
            }
        }
        by_end.sort_unstable_by_key(|txn| (ends[*txn as usize], *txn));
        Self { log, by_end, readers }
    }

    /// Computes a commit order with sliding windows of `size` not yet ordered transactions. Each
    /// search takes at most `steps_max` steps.
    pub(super) fn pass(
        &self,
        (level, real_time): (Isolation, RealTimeMode),
        size: usize,
        steps_max: u64,
    ) -> PassOutcome {
        let mut positions = vec![NONE; self.log.transactions.len()];
        let mut done = Vec::new();
        let mut waiting = Vec::new();
        let mut failures = 0;
        let mut later = self.by_end.iter().copied();
        let budget =
            || Budget { remaining: steps_max, guessing: WORK_PER_TRANSACTION * size as u64 };
        loop {
            let fixed = CommitOrderPrefix(&positions);
            let is_waiting = |txn: &u32| fixed.position(*txn).is_none();
            waiting.retain(is_waiting);
            waiting.extend(later.by_ref().filter(is_waiting).take(size - waiting.len()));
            if waiting.is_empty() || failures == FAILURES_MAX {
                done.extend(waiting.into_iter().chain(later.filter(is_waiting)));
                return PassOutcome::Order(done);
            }
            let context = &done[done.len().saturating_sub(size / 4)..];
            let set = self.with_neighbours(&[context, &waiting].concat(), fixed);
            let found = real_time_modes(real_time, size).find_map(|real_time| {
                find_order_after(self.log, &set, fixed, (level, real_time), &mut budget())
                    .into_order()
            });
            if found.is_none() {
                let alone = self.with_neighbours(&set, CommitOrderPrefix::EMPTY);
                if matches!(
                    find_order(self.log, &alone, (level, real_time), &mut budget()),
                    OrderOutcome::NoOrder
                ) {
                    return PassOutcome::Violated(alone);
                }
                failures += 1;
            }
            let mut found = found.unwrap_or_else(|| waiting.clone());
            found.retain(is_waiting);
            for txn in found.into_iter().take(size * 3 / 4) {
                positions[txn as usize] = done.len() as u32;
                done.push(txn);
            }
        }
    }

    /// Adds the writers of the versions that a set reads, then the last readers of the versions
    /// that it writes. Transactions with a fixed position are not added.
    pub(super) fn with_neighbours(&self, set: &[u32], fixed: CommitOrderPrefix<'_>) -> Vec<u32> {
        let log = self.log;
        let with = |set: &[u32], mut more: Vec<u32>| {
            more.retain(|txn| *txn != NONE && fixed.position(*txn).is_none());
            more.extend(set);
            more.sort_unstable();
            more.dedup();
            more
        };
        let read = set.iter().flat_map(|txn| versions_read(log, *txn));
        let set = with(set, read.map(|version| log.versions[version].writer).collect());
        let steps = set.iter().flat_map(|txn| log.accesses_of(*txn));
        let readers = steps.filter_map(|access| match *access {
            Access::Write(version) => Some(self.readers[version as usize]),
            _ => None,
        });
        with(&set, readers.flatten().collect())
    }
}

/// Returns the real-time modes to try, strictest first. The closer an order is to real time, the
/// better it fits the transactions outside the window.
fn real_time_modes(loosest: RealTimeMode, size: usize) -> impl Iterator<Item = RealTimeMode> {
    let size = size as u32;
    let looser =
        [RealTimeMode::Within(size / 8), RealTimeMode::Within(size / 2), RealTimeMode::Ignored];
    let allowed = looser.into_iter().filter(move |_| loosest == RealTimeMode::Ignored);
    std::iter::once(RealTimeMode::Enforced).chain(allowed)
}

/// Returns the register versions that a transaction read.
fn versions_read(log: &TransactionLog, txn: u32) -> impl Iterator<Item = usize> {
    log.accesses_of(txn).iter().filter_map(|access| match *access {
        Access::Read { version, .. } if version != NONE => Some(version as usize),
        _ => None,
    })
}
