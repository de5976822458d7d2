//! The safety properties: nothing that a client or another system has seen rests on a lost commit.
//!
//! ```text
//!   a lost commit ──▶ its acknowledgement                      violates `writes_kept`
//!                 └─▶ a published event or an external effect  violates `no_orphans`
//!   no commit ──────▶ the success that its handler reported    violates `writes_kept`
//!                 └─▶ the event that announced it              violates `no_orphans`
//! ```

use super::{
    Outcome, Violation,
    observed::{Effect, Observed, Reported, Survivors, Write},
    timing::Timing,
};
use crate::{
    base::fields::Fields,
    checkers::support::wording::witness,
    vocabulary::system::{
        CommitId, IntentShared, WriteAcknowledged, WriteAnnounced, WriteFollowed,
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// The reports that stand for a write which no surviving commit has.
struct Unwritten<'o, T> {
    /// Those whose write has had time to commit.
    overdue: Vec<&'o Reported<T>>,
    recent: u64,
}

impl<'o, T> Unwritten<'o, T> {
    /// `timing` is `None` if the run was cut off, so that no write is due.
    fn among(
        reports: &'o [Reported<T>],
        intent: impl Fn(&T) -> u64,
        (observed, survivors): (&Observed, &Survivors<'_>),
        timing: Option<&Timing>,
    ) -> Self {
        let mut open: BTreeSet<u64> = BTreeSet::new();
        open.extend(reports.iter().map(|(_, report)| intent(report)));
        for (_, write) in &observed.announced_writes {
            if open.contains(&write.intent) && survivors.contains(&write.commit) {
                open.remove(&write.intent);
            }
        }
        if !open.is_empty() {
            for intent in written_by_others(observed, survivors) {
                open.remove(&intent);
            }
        }
        open.retain(|intent| !observed.abandoned_intents.contains(intent));
        let open = reports.iter().filter(|(_, report)| open.contains(&intent(report)));
        let (overdue, recent): (Vec<_>, Vec<_>) =
            open.partition(|(signal, _)| timing.is_some_and(|timing| timing.is_due(signal.at)));
        Self { overdue, recent: recent.len() as u64 }
    }
}

/// Returns the intents whose idempotent write some execution has committed since their own began.
fn written_by_others(observed: &Observed, survivors: &Survivors<'_>) -> Vec<u64> {
    let mut first_reports = BTreeMap::new();
    for (signal, WriteFollowed { intent, commit }) in &observed.announced_writes {
        // A new primary reports the commits of its log again.
        if survivors.contains(commit) {
            first_reports.entry((*intent, commit.index)).or_insert(signal.at.as_nanos());
        }
    }
    let is_written = |shared: &&IntentShared| {
        let latest = first_reports.range((shared.write, 0)..=(shared.write, u32::MAX)).next_back();
        latest.is_some_and(|(_, at)| shared.since <= *at)
    };
    observed.shared_intents.iter().filter(is_written).map(|shared| shared.intent).collect()
}

pub(super) fn writes_kept(
    observed: &Observed,
    survivors: &Survivors<'_>,
    timing: Option<&Timing>,
) -> Outcome {
    let mut outcome = commits_kept(observed, survivors);
    let successes = &observed.early_successes;
    let Unwritten { overdue, recent } =
        Unwritten::among(successes, |success| success.intent, (observed, survivors), timing);
    outcome.checked += overdue.len() as u64;
    outcome.in_progress = recent;
    for (signal, WriteAcknowledged { intent, handler, fields, occasion, optional, .. }) in overdue {
        let message = format!(
            "{handler} reported success ({fields}) at {} {occasion}, but no surviving commit has \
             that write",
            signal.at
        );
        let reason = if observed.is_undecided(*intent) {
            "the handler was still running at the end, or had not decided on the write"
        } else if *optional == 1 {
            "the handler may be meant to succeed without it"
        } else {
            let witness = witness(message, &[*signal]);
            let violation = Violation::new("success without its write", witness, &[fields]);
            outcome.violation.get_or_insert(violation.unfinished());
            break;
        };
        outcome.doubt.get_or_insert_with(|| {
            format!("{message}; {reason}, so state the obligation as a rule")
        });
    }
    outcome
}

fn commits_kept(observed: &Observed, survivors: &Survivors<'_>) -> Outcome {
    let rows = &observed.writes;
    let sagas = observed.saga_starts.iter();
    let sagas =
        sagas.map(|(signal, it)| (signal, &it.commit, "the start of ", it.name, &it.fields));
    let stored = observed.events.iter().filter(|(_, it)| !observed.intents.contains_key(&it.id));
    let events = stored.filter_map(|(signal, it)| {
        Some((signal, it.commit.as_ref()?, "the outbox event ", it.name, &it.fields))
    });
    let mut others = sagas.chain(events);
    // Sagas and events mostly commit with a row, and are then not counted again.
    let checked = if rows.is_empty() { others.clone().count() } else { rows.len() };
    let lost = match rows.iter().find(|(_, write)| !survivors.contains(&write.commit)) {
        Some((signal, Write { commit, table, row })) => {
            Some((signal, commit, "a row of ", *table, observed.fields(*row)))
        }
        None => others.find(|(_, commit, ..)| !survivors.contains(commit)).map(
            |(signal, commit, kind, name, fields)| (signal, commit, kind, name, fields.clone()),
        ),
    };
    let violation = lost.map(|(signal, commit, kind, name, fields)| {
        let database = commit.database;
        let at = signal.at;
        let message = format!(
            "{database} acknowledged {kind}{name} ({fields}) at {at}, but the surviving log lacks it"
        );
        Violation::new("lost write", witness(message, &[*signal]), &[&fields])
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
) -> Option<&'o Reported<Write>> {
    let request = |fields: &Fields| fields.get("request".into());
    let is_earlier = |Write { commit, row, .. }: &Write| {
        (commit.database, commit.term) == (lost.database, lost.term)
            && commit.index < lost.index
            && !survivors.contains(commit)
            && request(&observed.fields(*row)).is_some_and(|id| Some(id) == request(effect))
    };
    let own = observed.writes.iter().find(|(_, write)| write.commit == *lost);
    own.or_else(|| observed.writes.iter().rfind(|(_, write)| is_earlier(write)))
}

pub(super) fn no_orphans(
    observed: &Observed,
    survivors: &Survivors<'_>,
    timing: Option<&Timing>,
) -> Outcome {
    let announcements = &observed.announcements;
    let Unwritten { overdue, recent } =
        Unwritten::among(announcements, |event| event.intent, (observed, survivors), timing);
    let (undecided, certain): (Vec<_>, Vec<_>) =
        overdue.into_iter().partition(|(_, event)| observed.is_undecided(event.intent));
    let describe = |(signal, WriteAnnounced { name, fields, .. }): &Reported<WriteAnnounced>| {
        format!(
            "{name} ({fields}) was published at {} for a write of its handler, but no surviving \
             commit has that write",
            signal.at
        )
    };
    let unwritten = certain.first().map(|&reported @ (signal, event)| {
        let witness = witness(describe(reported), &[*signal]);
        Violation::new("event without its write", witness, &[&event.fields]).unfinished()
    });
    let doubt = undecided.first().map(|&reported| {
        format!(
            "{}; the handler was still running at the end, or had not decided on the write in a \
             branch or loop, so use `Outbox`, or state the obligation as a rule",
            describe(reported)
        )
    });
    let caused = observed.exposed.iter().filter(|(_, exposed)| !observed.basis(exposed).is_empty());
    Outcome {
        violation: effect_of_lost_commit(observed, survivors).or(unwritten),
        checked: (caused.count() + announcements.len()) as u64 - recent,
        in_progress: recent,
        doubt,
    }
}

fn effect_of_lost_commit(observed: &Observed, survivors: &Survivors<'_>) -> Option<Violation> {
    let is_orphan = |(_, exposed): &&(_, Effect)| {
        observed.basis(exposed).iter().any(|commit| !survivors.contains(commit))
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
    shown.and_then(|(signal, effect)| {
        let name = effect.name;
        let fields = &observed.fields(effect.fields);
        let lost = observed.basis(effect).iter().find(|commit| !survivors.contains(commit))?;
        let write = lost_write(observed, survivors, lost, fields);
        let write = write.map(|(signal, write)| (*signal, write.table, observed.fields(write.row)));
        let cause = match &write {
            Some((_, table, row)) => format!("the write of {table} ({row})"),
            None => {
                format!("a transaction without rows (term {}, index {})", lost.term, lost.index)
            }
        };
        let database = lost.database;
        let at = signal.at;
        let message = format!(
            "{name} ({fields}) took place at {at} because of {cause}, but the surviving log of \
             {database} lacks that commit"
        );
        let cited: Vec<_> = write.iter().map(|(signal, ..)| *signal).chain([*signal]).collect();
        let about: Vec<_> = [fields].into_iter().chain(write.iter().map(|(.., row)| row)).collect();
        Some(Violation::new("orphaned effect", witness(message, &cited), &about))
    })
}
