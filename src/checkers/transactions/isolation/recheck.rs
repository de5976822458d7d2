//! Rechecks isolation witnesses by comparing the cited writes with those applied before them.
//!
//! ```text
//!   a write read a value other than the previous version      snapshot isolation and above
//!     … an aborted, intermediate or later value               read committed and above
//!     … a value that was never written                        every level
//!   the cited transactions form a cycle in version order      every level
//!     … or in version order plus real-time order              strict serializable
//! ```
//!
//! These cases are exhaustive because every write also reads its key. With `Saw`, a transaction
//! also precedes those that overwrite what it read. The recheck scans the signals without building
//! a graph, and shares no code with the checker.
//!
//! Limits: each cited write costs a scan of all staged writes.

use crate::{
    base::{ids::TxnId, order::Order as _, table::PagedMap},
    checkers::{history::isolation::Level, prelude::*},
    engine::events::facts::Decision,
    vocabulary::patterns::Saw,
};

/// A staged write, with its position in commit order if it is applied.
#[derive(Clone, Copy)]
struct OrderedWrite {
    index: usize,
    at: Time,
    txn: TxnId,
    location: (NodeId, u32),
    before: i64,
    after: i64,
    commit_order: Option<(usize, usize)>,
}

/// Returns whether the cited writes violate `level`.
pub(super) fn violates_level(cited: &[usize], signals: &[Signal], level: Level) -> bool {
    let all = ordered_writes(signals);
    let is_cited =
        |write: &&OrderedWrite| cited.contains(&write.index) && write.commit_order.is_some();
    let cited: Vec<OrderedWrite> = all.iter().filter(is_cited).copied().collect();
    cited.iter().any(|write| read_forbidden_value(write, &all, level))
        || has_write_cycle(&cited, &all, signals, level)
}

/// Returns whether the cited reads and writes form a dependency cycle that `level` forbids.
pub(super) fn has_read_cycle(cited: &[usize], signals: &[Signal], level: Level) -> bool {
    let is_cited = |signal: &Signal| cited.iter().any(|position| signals[*position] == *signal);
    let decoded = FactDecoder::all(signals).filter(|value| is_cited(&value.signal));
    let mut reads: Vec<(NodeId, Saw)> =
        decoded.filter_map(|value| Some((value.node, value.said.decode()?))).collect();
    let mut changes = ordered_writes(signals);
    for (node, saw) in &mut reads {
        let stores = changes.iter().map(|change| change.location).filter(|it| it.1 == saw.key);
        *node = stores.min_by_key(|(store, _)| (store != node, *store)).map_or(*node, |it| it.0);
    }
    changes.retain(|change| change.commit_order.is_some());
    let position = |location: (NodeId, u32), txn: TxnId| {
        let own = changes.iter().filter(|change| (change.location, change.txn) == (location, txn));
        own.map(|change| change.commit_order).max()
    };
    let has_committed = |txn: TxnId| {
        let commit = Fact::Decided(txn, Decision::Commit);
        let is_commit =
            |it: &Signal| matches!(it.what, SignalKind::Stated(_, fact) if fact == commit);
        signals.iter().any(is_commit) || acked_at(txn, signals).is_some()
    };
    reads.retain(|(node, saw)| {
        let is_applied = |by| position((*node, saw.key), by).is_some();
        has_committed(saw.txn) && saw.by.is_none_or(is_applied)
    });
    let depends = |one: TxnId, other: TxnId| {
        let read = reads.iter().any(|(_, saw)| saw.txn == other && saw.by == Some(one));
        let overwritten = changes.iter().filter(|change| change.txn == one).any(|change| {
            position(change.location, other).is_some_and(|later| later > change.commit_order)
        });
        one != other && (read || overwritten)
    };
    let missed = |one: TxnId, other: TxnId| {
        let mut own = reads.iter().filter(|(_, saw)| saw.txn == one && one != other);
        own.any(|(node, saw)| {
            let location = (*node, saw.key);
            position(location, other) > saw.by.and_then(|by| position(location, by))
        })
    };
    let changed = changes.iter().filter(|change| cited.contains(&change.index));
    let txns = changed.map(|change| change.txn).chain(reads.iter().map(|(_, saw)| saw.txn));
    let txns: Vec<TxnId> = txns.collect();
    let precedes = |one: TxnId, other: TxnId| match level {
        Level::ReadUncommitted => false,
        Level::ReadCommitted => depends(one, other),
        Level::SnapshotIsolation => {
            depends(one, other) || txns.iter().any(|&via| depends(one, via) && missed(via, other))
        }
        _ => depends(one, other) || missed(one, other),
    };
    has_cycle(txns.clone(), precedes)
}

fn ordered_writes(signals: &[Signal]) -> Vec<OrderedWrite> {
    let mut decisions = PagedMap::new();
    let mut committed = PagedMap::new();
    for (index, signal) in signals.iter().enumerate() {
        if let SignalKind::Stated(node, Fact::Decided(txn, decision)) = signal.what {
            decisions.or_insert_with((txn, node), || (index, decision));
            if decision == Decision::Commit {
                committed.insert(txn, ());
            }
        }
    }
    let mut first_writes = PagedMap::new();
    let mut all: Vec<OrderedWrite> = Vec::new();
    for (index, signal) in signals.iter().enumerate() {
        let SignalKind::Stated(node, Fact::Stages { txn, key, before, after }) = signal.what else {
            continue;
        };
        let begun = *first_writes.or_insert_with((txn, node), || index);
        let commit_order = match decisions.get(&(txn, node)) {
            Some(&(at, decision)) => (decision == Decision::Commit).then_some((at, begun)),
            None => committed.contains_key(&txn).then_some((signals.len(), begun)),
        };
        let location = (node, key);
        all.push(OrderedWrite { index, at: signal.at, txn, location, before, after, commit_order });
    }
    all
}

/// Returns whether a write read a value that `level` forbids.
fn read_forbidden_value(write: &OrderedWrite, all: &[OrderedWrite], level: Level) -> bool {
    let on_key = || all.iter().filter(|other| other.location == write.location);
    let mut applied: Vec<&OrderedWrite> =
        on_key().filter(|other| other.commit_order.is_some()).collect();
    applied.order_by_key(|other| (other.commit_order, other.index));
    let own = applied.iter().position(|other| other.index == write.index).unwrap_or(0);
    let (earlier, later) = applied.split_at(own);
    let initial = on_key().next().map_or(0, |first| first.before);
    if earlier.last().map_or(initial, |last| last.after) == write.before {
        return false;
    }
    if level >= Level::SnapshotIsolation {
        return true;
    }
    let is_weakest = level == Level::ReadUncommitted;
    let wrote_value = |other: &&&OrderedWrite| other.after == write.before;
    if let Some(from) = earlier.iter().rev().find(wrote_value) {
        let overwrites_own =
            |other: &&OrderedWrite| other.txn == from.txn && other.index > from.index;
        return !is_weakest && from.txn != write.txn && applied.iter().any(overwrites_own);
    }
    if initial == write.before {
        return false;
    }
    match later[1..].iter().find(wrote_value) {
        Some(from) => !is_weakest && from.txn != write.txn,
        None => {
            let wrote_value =
                |other: &OrderedWrite| other.index != write.index && other.after == write.before;
            !is_weakest || !on_key().any(wrote_value)
        }
    }
}

/// Returns whether the cited writes order their transactions in a cycle.
fn has_write_cycle(
    cited: &[OrderedWrite],
    all: &[OrderedWrite],
    signals: &[Signal],
    level: Level,
) -> bool {
    let txns: Vec<TxnId> = cited.iter().map(|write| write.txn).collect();
    let precedes = |one: TxnId, other: TxnId| {
        let applied = cited.iter().filter(|write| write.txn == one).any(|write| {
            let is_later = |next: &OrderedWrite| {
                next.txn == other
                    && next.location == write.location
                    && (next.commit_order, next.index) > (write.commit_order, write.index)
            };
            cited.iter().any(is_later)
        });
        let ended = acked_at(one, signals);
        let in_time = ended.is_some_and(|ended| ended < started_at(other, all, signals));
        one != other && (applied || level == Level::StrictSerializable && in_time)
    };
    has_cycle(txns, precedes)
}

/// Returns whether `came_before` has a cycle among `txns`.
fn has_cycle(mut txns: Vec<TxnId>, precedes: impl Fn(TxnId, TxnId) -> bool) -> bool {
    txns.order();
    txns.dedup();
    // A transaction without a predecessor is in no cycle.
    while let Some(free) =
        txns.iter().position(|txn| !txns.iter().any(|other| precedes(*other, *txn)))
    {
        txns.remove(free);
    }
    !txns.is_empty()
}

fn acked_at(txn: TxnId, signals: &[Signal]) -> Option<Time> {
    let is_end = |signal: &&Signal| matches!(signal.what, SignalKind::Ended(op, OpOutcome::Ok(_)) if TxnId::from(op) == txn);
    signals.iter().find(is_end).map(|signal| signal.at)
}

/// Returns the earliest time at which the transaction is known to have started.
fn started_at(txn: TxnId, all: &[OrderedWrite], signals: &[Signal]) -> Time {
    let is_invocation = |signal: &&Signal| matches!(signal.what, SignalKind::Invoked(op, ..) if TxnId::from(op) == txn);
    let invoked = signals.iter().find(is_invocation).map(|signal| signal.at);
    let applied = all.iter().filter(|write| write.txn == txn && write.commit_order.is_some());
    let known = applied.map(|write| write.at).chain(invoked).chain(acked_at(txn, signals));
    known.min().unwrap_or(Time::MAX)
}
