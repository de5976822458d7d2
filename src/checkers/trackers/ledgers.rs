//! Tracks the debits and credits in every service's ledger, both currently and after each restore.
//!
//! ```text
//!   s1   RollsBack 1 · Debited o7 · Resumes ── Debited o9 ─▶
//!   s2          RollsBack 1 · Credited o7 · Resumes ──▶ restore 1: o7 has a debit and a credit
//! ```
//!
//! Services resume at different instants, so each ledger is copied when its service resumes.

use crate::{
    base::{
        digest::StableHasher,
        ids::{NodeSet, OpId},
        list::List,
        table::PagedMap,
    },
    checkers::trackers::prelude::*,
    engine::events::custom::CustomType as _,
    vocabulary::patterns::{Credited, Debited, LostDisk, Resumes, RollsBack},
};

/// The debit and credit counts of each transfer, with one of its ledger rows.
pub type TransferCounts = Table<OpId, ([u64; 2], Signal)>;

/// The ledgers of all services.
#[derive(Clone, Debug, Default)]
pub struct LedgerTracker {
    /// The restore epoch and the ledger rows of each service.
    ledgers: Table<NodeId, (u32, List<Signal>)>,
    /// The services that have resumed in each restore epoch, and their ledger rows.
    restores: Table<u32, (NodeSet, List<Signal>)>,
    /// Services that have lost their database.
    lost_disk: NodeSet,
    /// The latest restore epoch that all services have reached.
    completed_timeline: u32,
    down: NodeSet,
}

impl LedgerTracker {
    /// Processes a checker event. Returns the restored transfers if it completes a restore.
    pub fn on_signal(&mut self, signal: &Signal) -> Option<TransferCounts> {
        match signal.what {
            SignalKind::Crashed(node) => self.down.insert(node),
            SignalKind::Booted(node) => {
                self.down.remove(node);
                self.clear(node, 0);
            }
            SignalKind::Stated(node, _) | SignalKind::Replayed(node, _) => {
                if Debited::INFO.matches(signal) || Credited::INFO.matches(signal) {
                    self.ledgers.entry_or_default(node).1.push(*signal);
                } else if let Some(timeline) = RollsBack::INFO.decode_single(signal) {
                    self.clear(node, timeline);
                } else if LostDisk::INFO.matches(signal) {
                    self.lost_disk.insert(node);
                } else if let Some(services) = Resumes::INFO.decode_single(signal) {
                    return self.resume(node, services);
                }
            }
            _ => {}
        }
        None
    }

    /// Returns the transfers in all ledgers; `None` while a node is down or a restore is pending.
    pub fn at_rest(&self) -> Option<TransferCounts> {
        let is_complete = self.restores.keys().all(|timeline| *timeline <= self.completed_timeline);
        let rows = self.ledgers.values().flat_map(|(_, rows)| rows);
        (is_complete && self.lost_disk.is_empty() && self.down.is_empty()).then(|| tally(rows))
    }

    /// Hashes all state that affects the result of later restores.
    pub fn fold(&self, fold: &mut StableHasher) {
        fold.word(self.ledgers.len() as u64);
        let ledgers = self
            .ledgers
            .iter()
            .map(|(node, (current_timeline, rows))| (current_timeline, NodeSet::of(*node), rows));
        let restores = self
            .restores
            .iter()
            .map(|(current_timeline, (nodes, rows))| (current_timeline, *nodes, rows));
        for (timeline, nodes, rows) in ledgers.chain(restores) {
            let counts_by_op = tally(rows.iter());
            fold.words([
                u64::from(*timeline),
                nodes.iter().map(|node| 1 << node.0).sum(),
                counts_by_op.len() as u64,
            ]);
            counts_by_op
                .iter()
                .for_each(|(op, (counts, _))| fold.words([op.0.into(), counts[0], counts[1]]));
        }
    }

    fn clear(&mut self, node: NodeId, timeline: u32) {
        let (current_timeline, rows) = self.ledgers.entry_or_default(node);
        *current_timeline = timeline;
        rows.clear();
    }

    fn resume(&mut self, node: NodeId, services: u32) -> Option<TransferCounts> {
        self.lost_disk.remove(node);
        let (timeline, rows) = self.ledgers.entry_or_default(node);
        let (resumed, restored) = self.restores.entry_or_default(*timeline);
        if resumed.contains(node) {
            return None;
        }
        resumed.insert(node);
        restored.extend_from_slice(rows);
        if resumed.len() != services {
            return None;
        }
        self.completed_timeline = self.completed_timeline.max(*timeline);
        Some(tally(restored.iter()))
    }
}

fn tally<'a>(rows: impl Iterator<Item = &'a Signal>) -> TransferCounts {
    let mut counts_by_op = PagedMap::new();
    for row in rows {
        for (side, fact_type) in [Debited::INFO, Credited::INFO].into_iter().enumerate() {
            if let Some(op) = fact_type.decode_single(row) {
                counts_by_op.or_insert_with(OpId(op), || ([0, 0], *row)).0[side] += 1;
            }
        }
    }
    counts_by_op.iter().map(|(op, counts)| (*op, *counts)).collect()
}
