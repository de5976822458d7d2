//! Chooses the image that a power failure leaves of a node's files.
//!
//! ```text
//!   the model checker's choice │ the fault's `sectors` │ its `crash_images` │ nothing, if `Calm` │ a draw
//! ```
//!
//! A draw is a mask of sectors wherever that can express every image, so such seeds keep their runs.

use super::{
    disk::{Stamp, Survivors},
    images::{self, KeptWrite},
    outcome::FileCrash,
};
use crate::{
    base::draws::DrawKey,
    engine::{
        faults::{pending::PendingCrash, script::ScriptFallback},
        prelude::*,
        untimed::SurvivingFiles,
    },
};

/// The number of images of one crash up to which the model checker tries all. Each becomes a state with
/// a copy of the disk, so together they may also have at most this many bytes.
const EXPLORED_IMAGES_MAX: u64 = 4096;
const EXPLORED_BYTES_MAX: u64 = 64 << 20;

/// The decisions of a crash that a fault's own fields can hold.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KeptFiles {
    pub(crate) sectors: Option<u64>,
    pub(crate) names: Option<u32>,
}

impl Core {
    /// Returns the circumstances of a change to a disk, whose event has just been traced.
    pub(crate) fn stamp(&self) -> Stamp {
        let model = &self.setup.crash_model;
        Stamp {
            event: self.observer.trace().latest(),
            atomic_bytes: model.atomic_bytes,
            keeps_versions: model.has_all_images,
            rules: model.rules,
        }
    }

    /// Applies a power failure to the files. The crash must be the next event that is traced.
    pub(crate) fn crash_files(
        &mut self,
        node: NodeId,
        crash: &PendingCrash,
        key: DrawKey,
    ) -> KeptFiles {
        if !self.storage(node).disk().is_at_risk() {
            self.storage(node).disk_mut().crash(&Survivors::NONE, 0);
            self.storage(node).device_mut().set_faked_by(None);
            return KeptFiles::default();
        }
        let (survivors, names) = match self.untimed_capture().is_some() {
            true => self.explore_image(node),
            false => self.choose_image(node, crash, key),
        };
        if self.observer.is_recording() && crash.mode != CrashMode::Wipe {
            self.record_file_crash(node, crash, &survivors, names);
        }

        let after_crash = self.storage(node).disk_mut().crash(&survivors, names);
        let counts = &mut self.observer.counters_mut().disk;
        counts.sectors_lost += u64::from(after_crash.lost);
        counts.sectors_kept += u64::from(after_crash.kept);
        counts.names_lost += u64::from(after_crash.changes_lost);
        if after_crash.lost_acknowledged > 0 {
            self.count_fake_sync_loss(node);
        }
        self.storage(node).device_mut().set_faked_by(None);
        let sectors = match survivors {
            Survivors::Sectors { mask, .. } => Some(mask),
            Survivors::Writes(_) => None,
        };
        KeptFiles { sectors, names: Some(names) }
    }

    /// Returns the surviving content, and the number of directory changes that survive.
    fn choose_image(&self, node: NodeId, crash: &PendingCrash, key: DrawKey) -> (Survivors, u32) {
        let script = &self.setup.script;
        let disk = self.runtimes[usize::from(node.0)].storage.disk();
        let sectors = disk.unsynced().0;
        let changes = disk.ordered_name_count();
        let is_calm = script.otherwise == ScriptFallback::Calm;
        let model = &self.setup.crash_model;
        let repeats = !model.has_all_images;
        let scripted = model.scripted.get(&self.faults.id_hash(crash.rule));

        let mut survivors = match (crash.surviving.sectors, scripted) {
            (Some(mask), _) => Survivors::Sectors { mask, repeats },
            (None, Some(image)) => Survivors::Writes(image.clone()),
            _ if is_calm => Survivors::NONE,
            _ if disk.has_only_sector_images() && (repeats || sectors <= u64::BITS) => {
                Survivors::Sectors { mask: images::draw_mask(key, sectors), repeats }
            }
            _ => Survivors::Writes(images::draw(&disk.unsynced_writes(), key)),
        };
        if let Survivors::Writes(image) = &mut survivors {
            model.kept_lines.apply(image);
        }
        let drawn_names = if is_calm { 0 } else { images::draw_names(key, changes) };
        (survivors, crash.surviving.names.unwrap_or(drawn_names))
    }

    /// Like `choose_image`, with the model checker's branches.
    fn explore_image(&mut self, node: NodeId) -> (Survivors, u32) {
        let disk = self.storage(node).disk();
        let sectors = disk.unsynced().0;
        let names_all = disk.ordered_name_count();
        let images_max = EXPLORED_IMAGES_MAX.min(EXPLORED_BYTES_MAX / disk.total_bytes().max(1));
        let is_mask = disk.has_only_sector_images() && sectors <= images_max.max(1).ilog2();
        let writes = if is_mask { Vec::new() } else { disk.unsynced_writes() };

        let capture = self.untimed_capture().expect("the model checker runs");
        let first_branch = capture.branches;
        let mut files = SurvivingFiles { sectors: 0, sectors_all: 0, names: 0, names_all };
        let mut kept: Vec<KeptWrite> = Vec::new();
        if is_mask {
            files.sectors_all = sectors;
            (0..sectors).for_each(|index| files.sectors |= capture.choose(2) << index);
        } else if let Some(choices) = images::all_choices(&writes, images_max) {
            kept.extend(choices.into_iter().filter(|_| capture.choose(2) == 1));
        } else {
            let mut typical = images::typical(&writes);
            kept = typical.swap_remove(capture.choose(typical.len() as u64) as usize);
            capture.has_omitted_images = true;
        }
        files.names = capture.choose(u64::from(names_all) + 1) as u32;

        let survivors = match is_mask {
            true => Survivors::Sectors { mask: files.sectors, repeats: false },
            false => Survivors::Writes(kept.clone()),
        };
        capture.surviving_files = Some(files);
        capture.crash.kept_writes = kept;
        capture.crash.file_branches = capture.branches - first_branch;
        (survivors, files.names)
    }

    #[cold]
    fn record_file_crash(
        &mut self,
        node: NodeId,
        crash: &PendingCrash,
        survivors: &Survivors,
        names: u32,
    ) {
        let disk = self.runtimes[usize::from(node.0)].storage.disk();
        let record = FileCrash {
            crash: EventId(self.observer.trace().latest().0 + 1),
            node,
            injection: (crash.rule, crash.injection_key),
            writes: disk.unsynced_writes(),
            image: survivors.writes().to_vec(),
            changes: disk.describe_crash(survivors, names, self.catalog.name_write),
            ordered_names: disk.ordered_name_count(),
            hazards: disk.hazards_of(survivors.writes(), names),
        };
        if !record.changes.is_empty() {
            self.observer.trace_mut().details_mut().file_crashes.push(record);
        }
    }
}
