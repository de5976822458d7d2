//! The edges from a recovery to the changes of the files that it read.
//!
//! ```text
//!   write snapshot.tmp ◀── rename it to snapshot ◀── the recovery reads snapshot
//!   truncate log ◀── crash ◀── write log ◀── crash ◀── the recovery reads log
//! ```
//!
//! Which bytes of a file a recovery depends on is unknown. It depends on the last write, on the last
//! change that discarded data, and on the last change before each earlier crash, which that crash or the
//! recovery after it may have left damaged.

use crate::{
    base::order::Order as _,
    engine::{
        observe::trace::details::EntryDetails,
        storage::{disk::FileName, outcome::FileChange},
    },
    report::causality::prelude::*,
};

/// The number of files whose changes are followed. Those that changed last are kept.
const FILES_MAX: usize = 4;

/// A change to a file, with its entry.
pub(crate) type Changed<'a> = (&'a TraceEntry, &'a FileChange);

/// Iterates over the changes to a node's files before one of its events, the latest first.
pub(crate) fn changes_before<'a>(
    run: &'a Run,
    end: &'a TraceEntry,
) -> impl Iterator<Item = Changed<'a>> {
    let earlier = &run.entries[..run.entries.partition_point(|entry| entry.event < end.event)];
    let own = earlier.iter().rev().filter(|entry| entry.who == end.who);
    own.filter_map(|entry| match run.details.entry(entry.event)? {
        EntryDetails::File(change) => Some((entry, &**change)),
        _ => None,
    })
}

/// Returns the changes that a node depends on from the last of its `crashes` to `horizon`, in order.
pub(crate) fn changes_read_after<'a>(
    run: &'a Run,
    crashes: &[&'a TraceEntry],
    horizon: EventId,
) -> Vec<Changed<'a>> {
    let Some((crash, earlier_crashes)) = crashes.split_last() else { return Vec::new() };
    let mut files = run.details.files_read(NodeId(crash.who.0), crash.event..=horizon);
    // A recovery reads no byte of a file that it finds empty, as it may after a truncation or a rename.
    // For a traced program, the opening of a file counts as a read.
    let mut changed = Vec::new();
    for (_, change) in changes_before(run, crash) {
        let (FileChange::Write { file, .. }
        | FileChange::Length { file, .. }
        | FileChange::Rename(_, file)
        | FileChange::Link(_, file)) = *change
        else {
            continue;
        };
        if is_without_effect(change) || changed.contains(&file) {
            continue;
        }
        changed.push(file);
        if is_reset(change) && !files.contains(&file) && run.catalog.traced_program.is_empty() {
            files.push(file);
        }
    }
    let mut histories: Vec<_> = files.into_iter().map(|file| history(run, crash, file)).collect();
    histories.order_by_key(|history| history.first().map(|(entry, _)| entry.event));

    let mut found = Vec::new();
    for history in histories.iter().rev().take(FILES_MAX) {
        found.extend(history.iter().find(|(_, change)| matches!(change, FileChange::Write { .. })));
        let discard = history.iter().find(|(_, change)| change.discards());
        found.extend(discard);
        found.extend(history.iter().find(|(_, change)| matches!(change, FileChange::Link(..))));
        // The file no longer has what it had before it was emptied or replaced.
        let reset = history.iter().find(|(_, change)| is_reset(change));
        let since = reset.map_or(EventId(0), |(entry, _)| entry.event);
        for crash in earlier_crashes.iter().filter(|crash| since < crash.event) {
            found.extend(history.iter().find(|(entry, _)| entry.event < crash.event));
        }
    }
    found.order_by_key(|(entry, _): &Changed<'_>| entry.event);
    found.dedup_by_key(|(entry, _)| entry.event);
    found
}

const fn is_without_effect(change: &FileChange) -> bool {
    matches!(change, FileChange::Length { from, to, .. } if *from == *to)
}

const fn is_reset(change: &FileChange) -> bool {
    matches!(
        change,
        FileChange::Rename(..) | FileChange::Link(..) | FileChange::Length { to: 0, .. }
    )
}

/// Returns the changes of a file before a crash, the latest first, also under its earlier name.
fn history<'a>(run: &'a Run, crash: &'a TraceEntry, mut name: FileName) -> Vec<Changed<'a>> {
    let mut history = Vec::new();
    for (entry, change) in changes_before(run, crash) {
        match *change {
            FileChange::Rename(from, to) | FileChange::Link(from, to) if to == name => name = from,
            _ if is_without_effect(change) => continue,
            FileChange::Write { file, .. } | FileChange::Length { file, .. } if file == name => {}
            _ => continue,
        }
        history.push((entry, change));
    }
    history
}
