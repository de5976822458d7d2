//! The steps of a story about files: unsynced writes, what a crash did to them, and the recovery.
//!
//! ```text
//!   db wrote data.db[0..320]
//!   db extended data.db from 1056768 to 2109440 bytes
//!   db crashed during a sync and was down for 50ms
//!   db's disk kept data.db[0..320], and lost the growth of data.db to 2109440 bytes
//!   db restarted, read data.db[0..320], and panicked
//! ```
//!
//! Which bytes a recovery depends on is unknown, so these are the last crashes before the violation, and
//! the last changes of each file that it read. `shrink` leaves only the crashes that it needs.

use super::{
    disk_faults,
    events::{Wording, note_step},
    file_names::{describe_crash, describe_series, is_same_series, name_of},
    selection::Candidate,
    traced,
};
use crate::{
    checkers::Witness,
    engine::{
        faults::FaultClass,
        network::Endpoint,
        storage::outcome::{Fate, FileChange, FileCrash, UnsyncedChange, WriteName},
    },
    report::{
        causality::{
            faults::{Fault, FaultKind},
            files::{changes_before, changes_read_after},
            graph::Vertex,
        },
        event_format::describe_lost_records,
        prelude::*,
        text::plural,
    },
    scenario::run::RuleReport,
};

/// The number of crashes of a user's storage code that a story tells. A bug often needs a crash that
/// tears a write, one in the recovery, and one that reveals the damage.
const CRASHES_MAX: usize = 3;
/// The number of lines for the unsynced changes of one crash.
const CHANGE_LINES_MAX: usize = 4;
const FAILED_SYNCS_MAX: usize = 2;

/// Returns whether a node has written to a file, and a crash or a failed sync has followed.
pub(super) fn has_disturbed_files(run: &Run) -> bool {
    let mut later = run.entries.iter().skip_while(|entry| entry.kind != TraceKind::FileWrite);
    later.any(|entry| matches!(entry.kind, TraceKind::Crash | TraceKind::SyncFailed))
}

/// Adds the steps about files to the `offered` ones. Returns the crash that lost the latest changes.
pub(super) fn add_steps(
    wording: &Wording<'_>,
    witness: &Witness,
    offered: &mut Vec<Candidate>,
) -> Option<EventId> {
    let run = wording.run;
    if !has_disturbed_files(run) {
        return None;
    }
    let last_cited = witness.citations.iter().map(|citation| citation.event).max();
    let horizon = last_cited.unwrap_or(EventId(u32::MAX));
    let crashes = crashes_to_tell(wording, offered, horizon);
    let outcome = |crash: &Fault<'_>| run.details.file_crash(crash.entry.event);
    let with_loss = crashes.iter().filter_map(|(_, crash)| outcome(crash));
    let main = with_loss.rev().find(|it| it.has_loss()).map(|it| it.crash);

    let mut told = Vec::new();
    for &(index, crash) in &crashes {
        told.push(Candidate::new(Some(Vertex::Fault(index)), wording.fault_step(crash)));
        let Some(outcome) = outcome(crash) else { continue };
        let opened = traced::as_opened(run, outcome, horizon);
        let shown = opened.as_ref().unwrap_or(outcome);
        if main.is_none_or(|main| main == outcome.crash) {
            told.extend(change_steps(run, shown, crash.entry.at));
        }
        let predicate = match &opened {
            Some(opened) => traced::describe_opened(opened, outcome),
            None => describe_crash(outcome),
        };
        told.push(disk_step(run, crash.entry, &predicate));
    }
    if let Some((_, crash)) = crashes.last() {
        told.extend(last_discard(run, crash.entry));
        told.extend(last_checkpoint(run, crash.entry, offered, &told));
        told.extend(decision(run, crash.entry));
    }
    if is_users(run) {
        told.extend(recovered_changes(run, &crashes, horizon, &told));
        told.extend(last_disk_faults(wording, horizon));
    }
    // The order of these steps is what a crash depends on, so none joins an earlier one.
    offered.extend(told.into_iter().map(|step| step.required().alone_if(true)));
    main
}

fn is_users(run: &Run) -> bool {
    run.catalog.is_users || run.catalog.runs_program
}

fn is_told(told: &[Candidate], fault: EventId) -> bool {
    told.iter().any(|it| it.step.event == Some(fault) && it.step.kind == StepKind::Fault)
}

/// Returns the crashes in order, with their indexes among the faults. The facts of a built-in protocol
/// already say which of its crashes matter.
fn crashes_to_tell<'a>(
    wording: &Wording<'a>,
    told: &[Candidate],
    horizon: EventId,
) -> Vec<(usize, &'a Fault<'a>)> {
    let run = wording.run;
    let writes = run.entries.iter().filter(|entry| entry.kind == TraceKind::FileWrite);
    let writers: Set<Endpoint> = writes.map(|entry| entry.who).collect();
    let faults = wording.faults.all.iter().enumerate().rev();
    let crashes = faults.filter(|(_, fault)| {
        fault.is_crash() && fault.entry.event <= horizon && writers.contains(&fault.entry.who)
    });
    let mut chosen: Vec<_> = match is_users(run) {
        true => crashes.take(CRASHES_MAX).collect(),
        false => crashes.filter(|(_, crash)| is_told(told, crash.entry.event)).take(1).collect(),
    };
    chosen.reverse();
    chosen
}

fn step_at(run: &Run, entry: &TraceEntry, predicate: &str) -> Step {
    Step::of_node(run, NodeId(entry.who.0), entry.at, predicate).in_event(entry.event)
}

/// Tells what a crash has kept and lost of the node's files, or the records that its disk had falsely
/// acknowledged. The restart of a user's protocol names those itself.
pub(super) fn crash_outcome(run: &Run, crash: &TraceEntry) -> Option<Candidate> {
    let lost = run.details.lost_in(crash.event);
    let predicate = match run.details.file_crash(crash.event) {
        Some(outcome) => describe_crash(outcome),
        None if !lost.first()?.was_acknowledged || is_users(run) => return None,
        None if run.catalog.is_system() => {
            format!("lost {}", plural(lost.len() as u64, "falsely synced record"))
        }
        None => format!("lost {}", describe_lost_records(lost)?),
    };
    Some(disk_step(run, crash, &predicate).required())
}

fn disk_step(run: &Run, crash: &TraceEntry, predicate: &str) -> Candidate {
    let step = disk_faults::of_disk(run, NodeId(crash.who.0), crash.at, predicate);
    Candidate::new(Some(Vertex::FileChange(crash.event)), step.in_event(crash.event))
}

/// Tells the unsynced changes, with one line for a series of writes to a file or of removals. If
/// those are too many, plain writes give way, since the crash's own line names them.
fn change_steps(run: &Run, crash: &FileCrash, crashed_at: Time) -> Vec<Candidate> {
    let mut series: Vec<&[UnsyncedChange]> = crash.changes.chunk_by(is_same_series).collect();
    // The crash's own line names each record and page.
    series.retain(|it| !matches!(name_of(&it[0].change), Some(WriteName::Numbered { .. })));
    if series.len() > CHANGE_LINES_MAX {
        series.retain(|it| {
            !matches!(it[0].change, FileChange::Write { .. })
                || matches!(it[0].fate, Fate::Torn { .. })
        });
    }
    let step = |series: &&[UnsyncedChange]| {
        let event = series[0].event;
        let at = run.entry(event).map_or(crashed_at, |entry| entry.at);
        let predicate = describe_series(series.iter().map(|it| &it.change).collect());
        let step = Step::of_node(run, crash.node, at, &predicate).in_event(event);
        let mut candidate = Candidate::new(None, step);
        candidate.vertices.extend(series.iter().map(|it| Vertex::FileChange(it.event)));
        candidate
    };
    series[series.len().saturating_sub(CHANGE_LINES_MAX)..].iter().map(step).collect()
}

/// Tells the last changes of the files that the recovery after the last crash has read.
fn recovered_changes(
    run: &Run,
    crashes: &[(usize, &Fault<'_>)],
    horizon: EventId,
    told: &[Candidate],
) -> Vec<Candidate> {
    let node = crashes.last().map(|(_, crash)| crash.entry.who);
    let own: Vec<_> =
        crashes.iter().map(|(_, crash)| crash.entry).filter(|it| Some(it.who) == node).collect();
    let mut changes = changes_read_after(run, &own, horizon);
    changes.retain(|(entry, _)| !tells_change(told, entry.event));
    let steps = changes.iter().map(|(entry, change)| step_at(run, entry, &change.predicate()));
    steps.map(|step| Candidate::new(None, step)).collect()
}

fn tells_change(told: &[Candidate], change: EventId) -> bool {
    told.iter().any(|it| it.vertices.contains(&Vertex::FileChange(change)))
}

/// Tells a built-in protocol's last checkpoint before a crash, if it lies between a write or a fault of
/// the story and that crash. It has moved the start of the recovery.
fn last_checkpoint(
    run: &Run,
    crash: &TraceEntry,
    offered: &[Candidate],
    told: &[Candidate],
) -> Option<Candidate> {
    let (entry, _) = changes_before(run, crash)
        .find(|(_, change)| matches!(change, FileChange::Rename(..)))
        .filter(|(entry, _)| !is_users(run) && !tells_change(told, entry.event))?;
    let mut earlier = offered.iter().map(|it| &it.step).filter(|step| step.at <= entry.at);
    let is_between = earlier.any(|step| matches!(step.kind, StepKind::Evidence | StepKind::Fault));
    is_between.then(|| Candidate::new(None, step_at(run, entry, "installed a checkpoint")))
}

/// Tells the node's last rename, truncation or removals before a crash that has not undone them. They
/// may have discarded data that the recovery then needed.
fn last_discard(run: &Run, crash: &TraceEntry) -> Option<Candidate> {
    let unsynced = run.details.file_crash(crash.event).map_or(&[][..], |it| &it.changes);
    if unsynced.iter().any(|it| it.change.discards()) || unsynced.is_empty() && !is_users(run) {
        return None;
    }
    let boot = run.entries.iter().rfind(|entry| {
        (entry.kind, entry.who) == (TraceKind::Boot, crash.who) && entry.event < crash.event
    })?;
    let since_boot = changes_before(run, crash).take_while(|(entry, _)| boot.event < entry.event);
    let mut discards = since_boot.filter(|(_, change)| {
        // A built-in protocol renames only a file that replaces an older version of itself.
        change.discards() && (is_users(run) || !matches!(change, FileChange::Rename(..)))
    });
    let (entry, last) = discards.next()?;
    let is_removal = |change: &FileChange| matches!(change, FileChange::Remove(_));
    let together = discards
        .take_while(|(it, change)| it.at == entry.at && is_removal(change) && is_removal(last));
    let mut changes: Vec<&FileChange> = together.map(|(_, change)| change).collect();
    changes.reverse();
    changes.push(last);
    let step = step_at(run, entry, &describe_series(changes));
    Some(Candidate::new(Some(Vertex::FileChange(entry.event)), step))
}

/// Tells what the recovery after a crash has replayed and truncated, or why it refuses to serve.
fn decision(run: &Run, crash: &TraceEntry) -> Option<Candidate> {
    let mut later = run.entries.iter().skip_while(|entry| entry.event <= crash.event);
    let boot = later.find(|entry| (entry.kind, entry.who) == (TraceKind::Boot, crash.who))?;
    let (index, note) =
        run.record.work.iter().enumerate().find(|(_, it)| it.event == boot.event)?;
    Some(Candidate::new(Some(Vertex::Note(index)), note_step(run, note)?))
}

/// Tells the last failed syncs, and the last other fault of a disk.
fn last_disk_faults(wording: &Wording<'_>, horizon: EventId) -> Vec<Candidate> {
    let run = wording.run;
    let mut failures = Vec::new();
    let mut others = Vec::new();
    for (vertex, fault) in wording.faults.lasting().rev() {
        if fault.kind != FaultKind::Disk || horizon < fault.entry.event {
            continue;
        }
        let class = run.fault_rule(fault.entry).and_then(RuleReport::fault_class);
        if class != Some(FaultClass::FailForce) {
            others.push((vertex, fault));
        } else if disk_faults::effects(run, fault.entry).iter().any(|it| it.event <= horizon) {
            failures.push((vertex, fault));
        }
    }
    let told = failures.iter().take(FAILED_SYNCS_MAX).chain(others.first());
    told.map(|(vertex, fault)| Candidate::new(Some(*vertex), wording.fault_step(fault))).collect()
}
