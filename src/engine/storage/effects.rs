//! Records when the faults of a disk take effect, and which of a protocol's writes the disk holds.
//!
//! ```text
//!   FailForce armed ··· the sync of record 2 fails ──▶ DiskEffect
//!   record 2 written ──────── not on the disk ────────▶ the crash        Exposure
//! ```
//!
//! A node believes that a sync has worked if it returns. Reports must not, so an exposure ends only
//! when the stable content has the bytes. Only a full recording has any of this, and no hash does.

use super::{
    disk::{FileName, SECTOR_BYTES},
    outcome::{FileChange, WriteName},
};
use crate::engine::{faults::FaultClass, prelude::*};
use std::ops::Range;

/// A sync that has failed or was faked, a write without space or in the wrong place, or bit rot.
#[derive(Clone, Debug)]
pub(crate) struct DiskEffect {
    pub(crate) node: NodeId,
    pub(crate) at: Time,
    /// The first event after it.
    pub(crate) event: EventId,
    pub(crate) class: FaultClass,
    /// The writes to files that it has kept from the disk.
    pub(crate) withheld: Vec<FileChange>,
    /// The same for the engine's log, as the entries that appended the records.
    pub(crate) records: Vec<EventId>,
    /// The stored data that it has destroyed.
    pub(crate) damaged: Vec<FileChange>,
}

/// A period in which a node can read one of its named writes, but its disk does not hold it.
#[derive(Clone, Debug)]
pub(crate) struct Exposure {
    pub(crate) node: NodeId,
    pub(crate) name: WriteName,
    file: FileName,
    range: Range<u32>,
    pub(crate) period: Range<Time>,
    /// The events before which the disk lacks the write.
    pub(crate) events: Range<EventId>,
    /// Whether the disk had held it before.
    pub(crate) is_damage: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct DiskHistory {
    /// In the order of time.
    pub(crate) effects: Vec<DiskEffect>,
    open: Vec<Exposure>,
    ended: Vec<Exposure>,
}

impl DiskHistory {
    /// Iterates over the exposures of the records of write-ahead logs, with their numbers.
    pub(crate) fn exposed_records(&self) -> impl Iterator<Item = (u64, &Exposure)> {
        self.ended.iter().chain(&self.open).filter_map(|it| Some((it.name.record()?.into(), it)))
    }

    /// Iterates over the records that a node's disk lacks just before an event.
    pub(crate) fn missing_records(
        &self,
        node: NodeId,
        event: EventId,
    ) -> impl Iterator<Item = (u64, &Exposure)> {
        self.exposed_records().filter(move |(_, it)| it.node == node && it.events.contains(&event))
    }
}

const fn bytes_of(sector: u32) -> Range<u32> {
    sector * SECTOR_BYTES as u32..(sector + 1) * SECTOR_BYTES as u32
}

const fn overlap(one: &Range<u32>, other: &Range<u32>) -> bool {
    one.start < other.end && other.start < one.end
}

impl Core {
    /// The hosts of a cluster describe the faults of their disks themselves.
    #[inline]
    pub(crate) fn records_disks(&self) -> bool {
        self.observer.trace().is_recording_all() && self.hosts.is_none()
    }

    fn disk_history(&mut self) -> &mut DiskHistory {
        &mut self.observer.trace_mut().details_mut().disks
    }

    fn next_event(&self) -> EventId {
        EventId(self.observer.trace().latest().0 + 1)
    }

    fn disk_effect(&self, node: NodeId, class: FaultClass) -> DiskEffect {
        DiskEffect {
            node,
            at: self.now(),
            event: self.next_event(),
            class,
            withheld: Vec::new(),
            records: Vec::new(),
            damaged: Vec::new(),
        }
    }

    /// Describes an effect on all that a sync in flight covers.
    fn sync_effect(&self, node: NodeId, job: AsyncJob, class: FaultClass) -> DiskEffect {
        let storage = &self.runtimes[usize::from(node.0)].storage;
        let mut effect = self.disk_effect(node, class);
        match job {
            AsyncJob::File(file, _) => {
                effect.withheld = storage.disk().writes_in_flight(file, self.catalog.name_write);
            }
            AsyncJob::Log(end) => {
                let log = storage.log();
                let covered = log.entries().filter(|(lsn, _)| log.durable() < *lsn && *lsn <= end);
                effect.records = covered.map(|(_, entry)| entry.event).collect();
            }
            _ => {}
        }
        effect
    }

    /// The sync must still be in flight.
    pub(crate) fn record_failed_sync(&mut self, node: NodeId, job: AsyncJob) {
        if self.records_disks() {
            let effect = self.sync_effect(node, job, FaultClass::FailForce);
            self.disk_history().effects.push(effect);
        }
    }

    /// Records that a node has found its disk full.
    #[cold]
    pub(super) fn record_full_disk(&mut self, node: NodeId) {
        if self.records_disks() {
            let effect = self.disk_effect(node, FaultClass::FullDisk);
            self.disk_history().effects.push(effect);
        }
    }

    pub(super) fn record_bit_rot(&mut self, node: NodeId, file: FileName, offset: u32) {
        if self.records_disks() {
            let damaged = self.expose_damage(node, file, offset..offset + 1);
            let effect = DiskEffect { damaged, ..self.disk_effect(node, FaultClass::Rot) };
            self.disk_history().effects.push(effect);
        }
    }

    /// Applies a completed job, and records what has become of its data. Returns the fault rule that
    /// misdirected a write, if any.
    #[cold]
    pub(super) fn complete_recorded_job(&mut self, node: NodeId, job: AsyncJob) -> Option<u16> {
        let now = self.now();
        let mut effect = self.sync_effect(node, job, FaultClass::Lie);
        let storage = self.storage(node);
        let is_faked = storage.device().fake_sync_rule(now).is_some();
        let detour = match job {
            AsyncJob::File(file, _) => {
                storage.disk().name_of(file).zip(storage.disk().misdirection(file))
            }
            _ => None,
        };

        let misdirected_by = storage.complete_job(job, now);
        if let Some((file, (intended, actual))) = detour.filter(|_| misdirected_by.is_some()) {
            effect.class = FaultClass::Misdirect;
            effect.withheld.retain(|write| {
                matches!(write, FileChange::Write { range, .. } if overlap(range, &bytes_of(intended)))
            });
            effect.damaged = self.expose_damage(node, file, bytes_of(actual));
            self.disk_history().effects.push(effect);
        } else if is_faked && !(effect.withheld.is_empty() && effect.records.is_empty()) {
            self.disk_history().effects.push(effect);
        }
        // A faked sync makes nothing stable, and the exposures of a lying disk only accumulate.
        if !is_faked {
            self.end_exposures(node, TraceKind::Synced);
        }
        misdirected_by
    }

    /// Begins the exposure of a write whose event has just been traced, if the protocol names it.
    pub(super) fn expose_write(&mut self, node: NodeId, file: FileName, offset: u32, bytes: &[u8]) {
        let namer = self.catalog.name_write.filter(|_| self.records_disks());
        let Some(name) = namer.and_then(|namer| namer(file, offset, bytes)) else { return };
        let exposure = Exposure {
            node,
            name,
            file,
            range: offset..offset + bytes.len() as u32,
            period: self.now()..Time::MAX,
            events: self.next_event()..EventId(u32::MAX),
            is_damage: false,
        };
        self.disk_history().open.push(exposure);
    }

    /// Returns whether a read would find a named write, and whether the stable content has it.
    fn locate(&self, write: &Exposure) -> (bool, bool) {
        let disk = self.runtimes[usize::from(write.node.0)].storage.disk();
        let [cached, stable] = disk.cached_and_stable(write.file, &write.range);
        let is_intact = |bytes: &[u8]| {
            let name =
                self.catalog.name_write.and_then(|it| it(write.file, write.range.start, bytes));
            bytes.len() == write.range.len() && name == Some(write.name)
        };
        (is_intact(&cached), cached == stable && is_intact(&stable))
    }

    /// Exposes the named writes that a change of these stable bytes has destroyed, and returns them.
    /// Without any, it returns the bytes themselves.
    fn expose_damage(
        &mut self,
        node: NodeId,
        file: FileName,
        bytes: Range<u32>,
    ) -> Vec<FileChange> {
        let mut damaged = Vec::<Exposure>::new();
        for write in self.observer.trace().details().disks.ended.iter().rev() {
            let is_hit = (write.node, write.file) == (node, file) && overlap(&write.range, &bytes);
            let is_new = damaged.iter().all(|it| it.name != write.name);
            if is_hit && is_new && self.locate(write) == (true, false) {
                damaged.push(Exposure {
                    period: self.now()..Time::MAX,
                    events: self.next_event()..EventId(u32::MAX),
                    is_damage: true,
                    ..write.clone()
                });
            }
        }

        let mut changes = Vec::new();
        for Exposure { range, name, .. } in &damaged {
            changes.push(FileChange::Write { file, range: range.clone(), name: Some(*name) });
        }
        if changes.is_empty() {
            changes.push(FileChange::Write { file, range: bytes, name: None });
        }
        self.disk_history().open.extend(damaged);
        changes
    }

    /// Ends the exposures of the writes that have reached the disk, or whose file is gone. After a
    /// crash, it also ends those of the writes that are lost.
    pub(crate) fn end_exposures(&mut self, node: NodeId, after: TraceKind) {
        for mut write in std::mem::take(&mut self.disk_history().open) {
            let has_ended = write.node == node && {
                let (is_cached, is_stable) = self.locate(&write);
                let is_removed = self.storage(node).disk().find(write.file).is_none();
                is_stable || is_removed || after == TraceKind::Crash && !is_cached
            };
            if has_ended {
                (write.period.end, write.events.end) = (self.now(), self.next_event());
                self.disk_history().ended.push(write);
            } else {
                self.disk_history().open.push(write);
            }
        }
    }
}
