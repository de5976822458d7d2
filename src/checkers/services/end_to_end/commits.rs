//! The safety properties: nothing that a client or another system has seen rests on a lost commit.
//!
//! ```text
//!   a lost commit ──▶ its acknowledgement                      violates `writes_kept`
//!                 └─▶ a published event or an external effect  violates `no_orphans`
//!   no commit ──────▶ the event that announced it              violates `no_orphans`
//! ```

use super::{
    Outcome, Violation,
    observed::{Observed, Reported, Survivors},
    timing::Timing,
};
use crate::{
    base::fields::Fields,
    checkers::support::wording::witness,
    vocabulary::system::{CommitId, Exposed, RowCommitted, WriteAnnounced},
};
use std::collections::BTreeSet;

pub(super) fn writes_kept(observed: &Observed, survivors: &Survivors<'_>) -> Outcome {
    let rows = observed
        .writes
        .iter()
        .map(|(signal, it)| (signal, &it.commit, "a row of ", it.table, &it.row));
    let sagas = observed.saga_starts.iter();
    let sagas =
        sagas.map(|(signal, it)| (signal, &it.commit, "the start of ", it.name, &it.fields));
    let stored = observed.events.iter().filter(|(_, it)| !observed.intents.contains_key(&it.id));
    let events = stored.filter_map(|(signal, it)| {
        Some((signal, it.commit.as_ref()?, "the outbox event ", it.name, &it.fields))
    });
    let others = sagas.chain(events);
    // Sagas and events mostly commit with a row, and are then not counted again.
    let checked = if observed.writes.is_empty() { others.clone().count() } else { rows.len() };
    let lost = rows.chain(others).find(|(_, commit, ..)| !survivors.contains(commit));
    let violation = lost.map(|(signal, commit, kind, name, fields)| {
        let (database, at) = (commit.database, signal.at);
        let message = format!(
            "{database} acknowledged {kind}{name} ({fields}) at {at}, but the surviving log lacks it"
        );
        Violation::new("lost write", witness(message, &[*signal]), &[fields])
    });
    Outcome { violation, checked: checked as u64, in_progress: 0, doubt: None }
}

/// Returns the row that a lost commit wrote. For a commit without one, such as a saga's progress,
/// returns the last lost row that the same request wrote before it.
fn lost_write<'o>(
    observed: &'o Observed,
    survivors: &Survivors<'_>,
    lost: &CommitId,
    effect: &Fields,
) -> Option<&'o Reported<RowCommitted>> {
    let request = |fields: &Fields| fields.get("request".into());
    let is_earlier = |RowCommitted { commit, row, .. }: &RowCommitted| {
        (commit.database, commit.term) == (lost.database, lost.term)
            && commit.index < lost.index
            && !survivors.contains(commit)
            && request(row).is_some_and(|id| Some(id) == request(effect))
    };
    let own = observed.writes.iter().find(|(_, write)| write.commit == *lost);
    own.or_else(|| observed.writes.iter().rfind(|(_, write)| is_earlier(write)))
}

/// `timing` is `None` if the run was cut off, so that no announced write is due.
pub(super) fn no_orphans(
    observed: &Observed,
    survivors: &Survivors<'_>,
    timing: Option<&Timing>,
) -> Outcome {
    let writes = observed.announced_writes.iter().filter(|it| survivors.contains(&it.commit));
    let mut settled = observed.abandoned_intents.clone();
    settled.extend(writes.map(|write| write.intent));
    let open = observed.announcements.iter().filter(|(_, it)| !settled.contains(&it.intent));
    let (overdue, recent): (Vec<_>, Vec<_>) =
        open.partition(|(signal, _)| timing.is_some_and(|timing| timing.is_due(signal.at)));
    let unwritten = overdue.first().map(|(signal, WriteAnnounced { name, fields, .. })| {
        let message = format!(
            "{name} ({fields}) was published at {} before its handler's write, but no surviving \
             commit has that write",
            signal.at
        );
        Violation::new("event without its write", witness(message, &[*signal]), &[fields])
            .unfinished()
    });
    let caused = observed.exposed.iter().filter(|(_, exposed)| !exposed.basis.is_empty());
    Outcome {
        violation: effect_of_lost_commit(observed, survivors).or(unwritten),
        checked: (caused.count() + observed.announcements.len() - recent.len()) as u64,
        in_progress: recent.len() as u64,
        doubt: None,
    }
}

fn effect_of_lost_commit(observed: &Observed, survivors: &Survivors<'_>) -> Option<Violation> {
    let is_orphan = |(_, exposed): &&(_, Exposed)| {
        exposed.basis.iter().any(|commit| !survivors.contains(commit))
    };
    let mut orphans = observed.exposed.iter().filter(is_orphan).peekable();
    // An external effect cannot be taken back, so it is the better witness.
    let shown = orphans.peek().copied().map(|first| {
        let published: BTreeSet<_> = observed
            .events
            .iter()
            .map(|(_, event)| (event.topic.as_str(), event.name.as_str()))
            .collect();
        orphans
            .find(|(_, exposed)| {
                exposed.name.as_str().split_once('.').is_none_or(|name| !published.contains(&name))
            })
            .unwrap_or(first)
    });
    shown.and_then(|(signal, Exposed { name, fields, basis })| {
        let lost = basis.iter().find(|commit| !survivors.contains(commit))?;
        let write = lost_write(observed, survivors, lost, fields);
        let cause = match write {
            Some((_, RowCommitted { table, row, .. })) => {
                format!("the write of {table} ({row})")
            }
            None => {
                format!("a transaction without rows (term {}, index {})", lost.term, lost.index)
            }
        };
        let (database, at) = (lost.database, signal.at);
        let message = format!(
            "{name} ({fields}) took place at {at} because of {cause}, but the surviving log of \
             {database} lacks that commit"
        );
        let cited: Vec<_> = write.map(|(signal, _)| *signal).into_iter().chain([*signal]).collect();
        let about: Vec<_> = [fields].into_iter().chain(write.map(|(_, it)| &it.row)).collect();
        Some(Violation::new("orphaned effect", witness(message, &cited), &about))
    })
}
