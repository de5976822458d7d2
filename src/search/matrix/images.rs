//! The cells for files: a crash during each sync, and each typical image of a crash.
//!
//! ```text
//!   crash point ──a recorded run──▶ its unsynced writes ──▶ a cell per image
//!                                                              └─`--recovery`─▶ the same again, in the boot
//! ```
//!
//! A crash between two writes gets no images of its own. Whatever it can leave, a crash at the next
//! sync, message or end of the handler can leave too, so the number of cells stays linear.

use super::{
    Cell, MatrixBuilder, MatrixError, MatrixFault, Row, baseline,
    faults::{RestartMode, dashed, nth_suffix},
};
use crate::{
    engine::{
        events::custom::FactDecoder,
        storage::{images, outcome::FileCrash},
    },
    scenario::{crash_images::KeptLine, model::Event},
    search::prelude::*,
    vocabulary::patterns::Serves,
};

/// The ids of the crash of a cell, and of the one that interrupts its recovery.
const FIRST: &str = "crash";
const SECOND: &str = "crash_in_recovery";

const IMAGE_ROW: &str = "crash image";
const RECOVERY_ROW: &str = "crash recovery";

impl Cell {
    /// Returns whether it is one of the many variants of a crash.
    pub(crate) fn is_image(&self) -> bool {
        [IMAGE_ROW, RECOVERY_ROW].contains(&self.row.kind)
    }
}

/// A moment in the middle of a sync of a file or the directory.
#[derive(Clone, Copy)]
struct SyncPoint {
    event: EventId,
    node: NodeId,
    at: Time,
}

/// Returns the midpoints of the syncs among these entries.
fn sync_points(entries: &[TraceEntry]) -> Vec<SyncPoint> {
    let mut points: Vec<SyncPoint> = Vec::new();
    for (index, sync) in entries.iter().enumerate().filter(|(_, it)| it.kind == TraceKind::Sync) {
        let ends_it = |it: &&TraceEntry| it.kind == TraceKind::Synced && it.who == sync.who;
        let Some(end) = entries[index..].iter().find(ends_it) else { continue };
        let at = sync.at + end.at.saturating_since(sync.at) / 2;
        let node = NodeId(sync.who.0);
        if sync.at < at && !points.iter().any(|known| (known.node, known.at) == (node, at)) {
            points.push(SyncPoint { event: sync.event, node, at });
        }
    }
    points
}

/// Returns the entries of the boot that follows a run's only crash, up to the node's next input.
/// If the node undoes transactions on timers, those turns are part of it.
fn recovery(run: &Run) -> &[TraceEntry] {
    let entries = &run.entries[..];
    let Some(crash) = entries.iter().position(|it| it.kind == TraceKind::Crash) else { return &[] };
    let node = entries[crash].who;
    let is_boot = |it: &TraceEntry| (it.kind, it.who) == (TraceKind::Boot, node);
    let Some(boot) = entries[crash..].iter().position(is_boot) else { return &[] };
    let later = &entries[crash + boot..];
    let undo_end = end_of_undo(run, later[0].event);
    let is_input = |it: &TraceEntry| {
        it.who == node
            && undo_end.is_none_or(|end| end < it.event)
            && matches!(it.kind, TraceKind::Deliver | TraceKind::Timer)
    };
    &later[..later.iter().position(is_input).unwrap_or(later.len())]
}

fn end_of_undo(run: &Run, boot: EventId) -> Option<EventId> {
    let mut facts = FactDecoder::all(&run.signals).filter(|fact| boot <= fact.signal.event);
    facts.find(|fact| fact.said.decode::<Serves>().is_some()).map(|fact| fact.signal.event)
}

/// Returns the typical images of a crash, each with a number of directory changes that survive.
fn images_of(crash: &FileCrash) -> Vec<(Vec<images::KeptWrite>, u32)> {
    let names = crash.ordered_names;
    let mut all = Vec::new();
    for (index, image) in images::typical(&crash.writes).into_iter().enumerate() {
        // The first two keep no write and every write. Only they meet each prefix of the names.
        let is_wanted = |count: &u32| index < 2 || [0, names].contains(count);
        all.extend((0..=names).filter(is_wanted).map(|count| (image.clone(), count)));
    }
    // The crash that keeps nothing has its cell already.
    all.remove(0);
    all
}

impl MatrixBuilder<'_> {
    pub(super) fn uses_files(&self) -> bool {
        self.baseline.run.entries.iter().any(|entry| entry.kind == TraceKind::FileWrite)
    }

    /// Estimates the number of cells that this file adds, without those of `--recovery`.
    pub(super) fn estimated_image_runs(&self) -> usize {
        const IMAGES_PER_WRITE: usize = 8;
        let entries = self.baseline.run.entries.iter();
        let writes = entries.filter(|entry| entry.kind == TraceKind::FileWrite).count();
        sync_points(&self.baseline.run.entries).len() + IMAGES_PER_WRITE * writes
    }

    /// Crashes each node during each of its syncs of a file or the directory.
    pub(super) fn add_sync_crashes(&mut self) -> Result<(), MatrixError> {
        let mut counts = Table::<NodeId, u32>::new();
        for SyncPoint { event, node, at } in sync_points(&self.baseline.run.entries) {
            let nth = counts.entry_or_default(node);
            *nth += 1;
            let name = self.baseline.run.catalog.node(node).to_owned();
            let kind = "crash forcing";
            let fault = MatrixFault {
                id: format!("{}.{name}.files{}", dashed(kind), nth_suffix(*nth)),
                row: Row { kind, of: name.clone() },
                column: event,
                faults: vec![self.crash(FIRST, TriggerSpec::At(at), TargetNode::Node(name))],
                ..MatrixFault::none()
            };
            self.add(fault.clone())?;
            self.add_images(&fault)?;
        }
        Ok(())
    }

    fn crash(&self, id: &str, when: TriggerSpec, node: TargetNode) -> Fault {
        let r#do = self.faults.crash_action(node, 0, RestartMode::Later);
        Fault { id: id.to_owned(), when, r#do }
    }

    /// Adds a cell for each image of a crash whose cell keeps nothing.
    pub(super) fn add_images(&mut self, plain: &MatrixFault) -> Result<(), MatrixError> {
        let run = self.record(plain)?;
        let Some(crash) = run.details.file_crashes.first() else {
            return self.add_recovery_crashes(plain, &run);
        };
        if !self.is_new_crash_point(&run, crash) {
            return Ok(());
        }
        self.add_recovery_crashes(plain, &run)?;
        for fault in with_images(plain, crash, IMAGE_ROW) {
            self.add(fault.clone())?;
            if self.crashes_recovery {
                self.add_recovery_crashes(&fault, &self.record(&fault)?)?;
            }
        }
        Ok(())
    }

    /// Returns whether no other crash point includes the images of this one.
    fn is_new_crash_point(&mut self, run: &Run, crash: &FileCrash) -> bool {
        let earlier = || run.entries.iter().rev().skip_while(|entry| crash.crash <= entry.event);
        let last = earlier().find(|entry| entry.kind != TraceKind::Step);
        let is_between_writes = run.counters.nodes.cut_handlers > 0
            && last.is_some_and(|entry| entry.kind == TraceKind::FileWrite);
        let is_visible = |entry: &&TraceEntry| {
            use TraceKind::*;
            NodeId(entry.who.0) == crash.node
                && matches!(entry.kind, FileWrite | Sync | Synced | Send | Reply)
        };
        let latest = earlier().find(is_visible).map(|entry| entry.event);
        !is_between_writes && self.crash_points.insert(latest)
    }

    /// Crashes the recovery after a cell's crash, during each of its syncs and after each of its turns.
    fn add_recovery_crashes(&mut self, first: &MatrixFault, run: &Run) -> Result<(), MatrixError> {
        let entries = if self.crashes_recovery { recovery(run) } else { &[] };
        let Some(boot) = entries.first() else { return Ok(()) };
        if !entries.iter().any(|it| (it.kind, it.who) == (TraceKind::FileWrite, boot.who)) {
            return Ok(());
        }
        let name = run.catalog.endpoint(boot.who);
        let own = sync_points(entries).into_iter().filter(|point| point.node.0 == boot.who.0);
        let mut crashes: Vec<Fault> = own
            .map(|point| {
                self.crash(SECOND, TriggerSpec::At(point.at), TargetNode::Node(name.clone()))
            })
            .collect();
        let at_end = TriggerSpec::Inside {
            event: Event::Boot,
            effects: u32::MAX,
            nth: Occurrences::Exactly(2),
            node: Some(NodeGroup::Node(name.clone())),
            peer: None,
            topic: None,
        };
        crashes.push(self.crash(SECOND, at_end, TargetNode::Actor));
        for timer in entries.iter().filter(|it| (it.kind, it.who) == (TraceKind::Timer, boot.who)) {
            let after = TriggerSpec::At(timer.at + Duration::from_nanos(1));
            crashes.push(self.crash(SECOND, after, TargetNode::Node(name.clone())));
        }

        for (nth, crash) in (1..).zip(crashes) {
            let mut both = first.clone();
            both.id = format!("{}.recovery{nth}", first.id);
            both.row = Row { kind: RECOVERY_ROW, of: name.clone() };
            both.faults.push(crash);
            self.add(both.clone())?;
            let run = self.record(&both)?;
            let second = run.details.file_crashes.iter().find(|it| boot.event < it.crash);
            for fault in second.map_or_else(Vec::new, |it| with_images(&both, it, RECOVERY_ROW)) {
                self.add(fault)?;
            }
        }
        Ok(())
    }

    /// Records the run of a cell, up to its panic if it has one.
    fn record(&self, fault: &MatrixFault) -> Result<Run, MatrixError> {
        let draft = fault.draft(&self.baseline.draft);
        let plan = baseline::plan(self.params.registry, &draft)?;
        let seed = self.params.seed;
        let mut runner = plan.runner();
        let mut run = None;
        _ = (self.params.catch)(&mut || run = Some(runner.run(seed, Recording::Full)));
        Ok(run.unwrap_or_else(|| runner.so_far(seed)))
    }
}

/// Returns a copy of a cell's faults for each image of the last of them.
fn with_images(plain: &MatrixFault, crash: &FileCrash, kind: &'static str) -> Vec<MatrixFault> {
    let mut all = Vec::new();
    for (nth, (image, name_count)) in (1..).zip(images_of(crash)) {
        let mut copy = plain.clone();
        copy.id = format!("{}.image{nth}", plain.id);
        copy.row.kind = kind;
        let last = copy.faults.last_mut().expect("the cell has a crash");
        if let FaultSpec::Crash { names, .. } = &mut last.r#do {
            *names = (name_count > 0).then_some(name_count);
        }
        copy.kept.extend(KeptLine::of_image(&last.id, &image));
        all.push(copy);
    }
    all
}
