//! Measures each restore from backup: lost transfers, recovery point and recovery time.
//!
//! ```text
//!   ── o4 ── backup ── o5 ── o6 ──╳ disaster ────────────── RestoreEnds        lost: o5, o6
//!                       │◀─point─▶│◀──────── time ────────▶│
//! ```
//!
//! The disaster is a crash that destroys a disk, or an operator's restore command. Overlapping
//! restores count as one, starting at the earliest disaster. The recovery point is measured from
//! the oldest lost transfer rather than from the backup, so it does not rely on a protocol's claims
//! about its backups. A service that is never restored has lost all its transfers.

use super::transactions::FaultStatus;
use crate::{
    base::{ids::OpId, table::PagedMap},
    checkers::trackers::prelude::*,
    engine::events::custom::CustomType as _,
    vocabulary::patterns::{Debited, LostDisk, RestoreBegins, RestoreEnds, RollsBack},
};

/// A completed restore from backup.
#[derive(Clone, Copy, Debug)]
pub struct Restore {
    /// The crash or operator command that triggered the restore.
    pub disaster: Signal,
    /// The checker event reporting that all services have resumed.
    pub end: Signal,
    /// The number of committed transfers that were rolled back.
    pub lost: u64,
    /// The debit of the oldest lost transfer.
    pub oldest: Option<Signal>,
}

impl Restore {
    /// Returns the achieved recovery point (RPO): how long before the disaster the oldest lost
    /// transfer was committed.
    pub fn point(&self) -> Duration {
        self.oldest.map_or(Duration::ZERO, |oldest| self.disaster.at.saturating_since(oldest.at))
    }

    /// Returns the recovery time, from the disaster until all services resumed.
    pub fn time(&self) -> Duration {
        self.end.at.saturating_since(self.disaster.at)
    }
}

/// Tracks the restores of a run.
#[derive(Clone, Debug, Default)]
pub struct RestoreTracker {
    /// The completed restores.
    pub ended: Vec<Restore>,
    /// The trigger of the restore in progress.
    disaster: Option<Signal>,
    crashes: Table<NodeId, Signal>,
    debits: PagedMap<(NodeId, OpId), Debit>,
    /// The crash of each node that is down.
    down: Table<NodeId, Signal>,
    /// The crash of each node that has lost its disk and has not been restored since.
    wiped: Table<NodeId, Signal>,
    faults: FaultStatus,
}

#[derive(Clone, Copy, Debug)]
struct Debit {
    committed: Signal,
    survives: bool,
}

impl RestoreTracker {
    /// Clears all state for a new run.
    pub fn reset(&mut self) {
        self.ended.clear();
        self.disaster = None;
        self.crashes.clear();
        self.debits.clear();
        self.down.clear();
        self.wiped.clear();
        self.faults = FaultStatus::default();
    }

    /// Updates the tracker with the run's next event.
    pub fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        let node = match signal.what {
            SignalKind::Crashed(node) => {
                self.crashes.insert(node, *signal);
                self.down.insert(node, *signal);
                return;
            }
            SignalKind::Booted(node) => {
                self.down.remove(&node);
                return;
            }
            SignalKind::Stated(node, _) | SignalKind::Replayed(node, _) => node,
            _ => return,
        };
        if let Some(op) = Debited::INFO.decode_single(signal).map(OpId) {
            if let Some(debit) = self.debits.get_mut(&(node, op)) {
                debit.survives = true;
            } else if matches!(signal.what, SignalKind::Stated(..)) {
                self.debits.insert((node, op), Debit { committed: *signal, survives: true });
            }
        } else if RollsBack::INFO.matches(signal) {
            self.debits.iter_mut().for_each(|((at, _), debit)| debit.survives &= *at != node);
            self.wiped.remove(&node);
        } else if LostDisk::INFO.matches(signal) {
            let crash = *self.crashes.get(&node).unwrap_or(signal);
            self.wiped.or_insert_with(node, || crash);
            self.begin(crash);
        } else if RestoreBegins::INFO.matches(signal) {
            self.begin(*signal);
        } else if RestoreEnds::INFO.matches(signal) {
            let rolled_back = self.debits.values().filter(|debit| !debit.survives);
            let lost = rolled_back.clone().count() as u64;
            let oldest = rolled_back.map(|debit| debit.committed).min_by_key(|debit| debit.at);
            let restore = |disaster| Restore { disaster, end: *signal, lost, oldest };
            self.ended.extend(self.disaster.take().map(restore));
            self.debits.retain(|_, debit| debit.survives);
        }
    }

    /// Returns the transfers lost at services that are still down or without their disk after
    /// faults have ended, if any. The loss is reported as a restore that lasts until `end`.
    pub(crate) fn unrestored(&self, end: Time) -> Option<Restore> {
        let end =
            Signal { at: end, ..self.faults.healed().filter(|_| self.faults.are_crashes_final())? };
        let lost = self.debits.iter().filter(|(_, debit)| debit.survives);
        let lost = lost.filter_map(|((node, _), debit)| {
            Some((*self.wiped.get(node).or(self.down.get(node))?, debit.committed))
        });
        let lost: Vec<(Signal, Signal)> = lost.collect();
        let age = |(disaster, debit): &&(Signal, Signal)| disaster.at.saturating_since(debit.at);
        let &(disaster, oldest) = lost.iter().max_by_key(age)?;
        Some(Restore { disaster, end, lost: lost.len() as u64, oldest: Some(oldest) })
    }

    fn begin(&mut self, disaster: Signal) {
        if self.disaster.is_none_or(|known| disaster.at < known.at) {
            self.disaster = Some(disaster);
        }
    }
}
