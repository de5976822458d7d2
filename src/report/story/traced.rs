//! What a story tells only of a traced program.
//!
//! ```text
//!   db got the request `admin pack`
//!   db's disk lost state[0..90], beside 5 changes of unopened files
//!   db restarted, and read state
//!   db printed "state is damaged"
//! ```

use super::{and_list, selection::Candidate};
use crate::{
    base::{order::Order as _, text::plural::plural},
    checkers::Witness,
    engine::storage::{
        disk::FileName,
        outcome::{Fate, FileChange, FileCrash, UnsyncedChange},
    },
    report::{causality::files::changes_before, prelude::*, text::sanitize},
};

const ADMIN_REQUESTS_MAX: usize = 2;
const NAMED_FILES_MAX: usize = 4;
const ERROR_LINES_MAX: usize = 3;
const ERROR_LINE_CHARS_MAX: usize = 160;

pub(super) fn steps(run: &Run, witness: &Witness, told: &[Candidate]) -> Vec<Candidate> {
    let last_cited = witness.citations.iter().map(|citation| citation.event).max();
    let horizon = last_cited.unwrap_or(EventId(u32::MAX));
    let steps = admin_steps(run, horizon, told).into_iter().chain(error_output(run, horizon));
    steps.map(|step| Candidate::new(None, step).required()).collect()
}

fn step_at(run: &Run, event: EventId, predicate: &str) -> Option<Step> {
    let entry = run.entry(event)?;
    Some(Step::of_node(run, NodeId(entry.who.0), entry.at, predicate).in_event(event))
}

/// Returns whether a node has got a message or has booted after one event, and up to another.
fn has_input_between(run: &Run, node: NodeId, after: EventId, until: EventId) -> bool {
    run.entries.iter().any(|entry| {
        NodeId(entry.who.0) == node
            && matches!(entry.kind, TraceKind::Boot | TraceKind::Deliver)
            && after < entry.event
            && entry.event <= until
    })
}

/// Tells the requests for maintenance that have made a told change of a file, or else the last one.
fn admin_steps(run: &Run, horizon: EventId, told: &[Candidate]) -> Vec<Step> {
    let requests = &run.details.admin_requests;
    let last_until = |until: EventId| requests.iter().rfind(|(event, _)| *event <= until).copied();
    let mut chosen = Set::new();
    for change in told.iter().filter_map(|it| run.entry(it.step.event?)) {
        if change.kind == TraceKind::FileWrite
            && let Some((event, name)) = last_until(change.event)
            && !has_input_between(run, NodeId(change.who.0), event, change.event)
        {
            chosen.insert((event, name));
        }
    }
    if chosen.is_empty() {
        chosen.extend(last_until(horizon));
    }

    let latest = chosen.iter().skip(chosen.len().saturating_sub(ADMIN_REQUESTS_MAX));
    latest
        .filter_map(|(event, name)| {
            step_at(run, *event, &format!("got the request `admin {name}`"))
        })
        .collect()
}

/// Tells the last lines that the program has printed in the handler that has met the violation.
fn error_output(run: &Run, horizon: EventId) -> Option<Step> {
    let outputs = &run.details.error_output;
    let (input, node, _) = outputs.iter().rfind(|(input, ..)| *input <= horizon)?;
    if has_input_between(run, *node, *input, horizon) {
        return None;
    }

    let own = outputs.iter().filter(|(event, ..)| event == input);
    let text: String = own.map(|(.., text)| text.as_str()).collect();
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let last_lines = &lines[lines.len().saturating_sub(ERROR_LINES_MAX)..];
    if last_lines.is_empty() {
        return None;
    }
    let quoted: Vec<String> = last_lines.iter().map(|line| shorten(line)).collect();
    let step = step_at(run, *input, &format!("printed \"{}\"", sanitize(&quoted.join(" ⏎ "))))?;
    Some(step.of_kind(StepKind::Evidence))
}

fn shorten(line: &str) -> String {
    match line.char_indices().nth(ERROR_LINE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}

/// Lists the files that a handler has read. Of many, it names those that have changed last.
pub(super) fn list_files_read(run: &Run, input: &TraceEntry) -> Option<String> {
    let mut files = run.details.files_read(NodeId(input.who.0), input.event..=input.event);
    let mut others = 0;
    if NAMED_FILES_MAX + 1 < files.len() && !run.catalog.traced_program.is_empty() {
        let changes = changes_before(run, input);
        let changed: Vec<FileName> = changes.map(|(_, change)| change.file()).collect();
        files.order_by_key(|file| changed.iter().position(|it| it == file).unwrap_or(usize::MAX));
        others = files.split_off(NAMED_FILES_MAX).len();
    }
    let mut names: Vec<String> = files.iter().map(ToString::to_string).collect();
    if others > 0 {
        names.push(format!("{others} more files"));
    }
    (!names.is_empty()).then(|| and_list(&names))
}

/// Returns a crash without the changes that its recovery cannot have met, unless it has only such.
pub(super) fn as_opened(run: &Run, crash: &FileCrash, horizon: EventId) -> Option<FileCrash> {
    if run.catalog.traced_program.is_empty() {
        return None;
    }
    let mut opened = run.details.files_read(crash.node, crash.crash..=horizon);
    // A change has the name that its file had then, and a lost rename gives a file its earlier one.
    let mut changes: Vec<_> = changes_before(run, run.entry(crash.crash)?).collect();
    for _ in ["backwards", "forwards"] {
        for (_, change) in &changes {
            if let FileChange::Rename(from, to) | FileChange::Link(from, to) = **change
                && opened.contains(&from) != opened.contains(&to)
            {
                opened.extend([from, to]);
            }
        }
        changes.reverse();
    }

    // A recovery also depends on the names that it finds, and on those that it misses.
    let is_met = |unsynced: &UnsyncedChange| match unsynced.change {
        FileChange::Rename(..) | FileChange::Link(..) | FileChange::Remove(_) => true,
        FileChange::Create(_) if unsynced.fate == Fate::Lost => true,
        _ => opened.contains(&unsynced.change.file()),
    };
    let mut met = crash.clone();
    met.changes.retain(is_met);
    Some(met).filter(|met| !met.changes.is_empty())
}

/// Returns the predicate of a disk for the changes that `as_opened` has left of a crash.
pub(super) fn describe_opened(opened: &FileCrash, whole: &FileCrash) -> String {
    let predicate = opened.describe_loss_first();
    match whole.changes.len() - opened.changes.len() {
        0 => predicate,
        others => {
            format!("{predicate}, beside {} of unopened files", plural(others as u64, "change"))
        }
    }
}
