//! Finds the steps that led a program's handler to raise an exception.
//!
//! ```text
//!   the handler's last actions ──their tables──▶ other executions' writes ──▶ the reads before those
//! ```
//!
//! No rule names the rows that matter, so the tables of the last actions stand in for them.

use super::{
    CITED, Candidate, Exposure, Subject,
    activity::{Activity, Place},
};
use crate::{
    base::order::Order as _,
    blueprint::architecture::REDIS,
    engine::observe::work::{ActionEffect, Work, WorkNote},
    report::prelude::*,
};

/// The number of the handler's own actions that are told, and that of other executions' writes.
const OWN_ACTIONS_MAX: usize = 4;
const WRITES_MAX: usize = 3;

/// Returns the note of the exception that ended a run of a system, if any.
pub(super) fn raised(run: &Run) -> Option<&WorkNote> {
    let last = run.counters.work.last().filter(|_| run.catalog.is_system())?;
    matches!(last.work, Work::Raised { .. }).then_some(last)
}

pub(super) fn subject(run: &Run, note: &WorkNote) -> Subject {
    let Work::Raised { task, message, place } = &note.work else {
        unreachable!("the note is that of an exception")
    };
    let activity = Activity::of(run);
    let raiser = raiser(&activity, note.node, *task);
    let actor = match raiser {
        Some(index) => activity.actor(&activity.executions[index]),
        None => run.catalog.name(note.node),
    };
    let place = place.as_ref().map(|place| format!(" [{place}]")).unwrap_or_default();
    let text = format!("{actor} raised {message}{place}");
    let step = Step::new(StepKind::Evidence, note.at, Some(note.node), &text);

    let mut subject = Subject { is_complete: true, ..Subject::default() };
    for (place, distance) in raiser.map(|index| causes(&activity, index)).unwrap_or_default() {
        let execution = &activity.executions[place.0];
        let steps = activity.action_steps(place).into_iter();
        let steps = steps.filter(|step| !activity.is_short_wait(place, step));
        let candidate =
            |step: Step| Candidate { execution: Some(place.0), ..step.at_distance(distance) };
        subject.candidates.extend(steps.map(candidate));
        if !subject.executions.contains(&place.0) {
            let end = activity.end_of(execution).min(note.at);
            subject.exposures.push(Exposure::new(execution.node, execution.start.at, end));
            subject.executions.push(place.0);
            subject.handlers.push(execution.name);
        }
    }
    subject.candidates.push(Step { event: Some(note.event), ..step }.at_distance(CITED));
    subject
}

/// Returns the execution of the task, or else the node's unfinished one that ran last.
fn raiser(activity: &Activity<'_>, node: NodeId, task: Option<u64>) -> Option<usize> {
    let indexes = 0..activity.executions.len();
    let mut own = indexes.filter(|index| activity.executions[*index].node == node);
    match task {
        Some(task) => own.rfind(|index| {
            matches!(activity.executions[*index].start.work, Work::Started { task: own, .. } if own == task)
        }),
        None => own
            .filter(|index| activity.end_of(&activity.executions[*index]) == Time::MAX)
            .max_by_key(|index| activity.executions[*index].last_note()),
    }
}

/// Returns the actions to tell, with their distances.
fn causes(activity: &Activity<'_>, raiser: usize) -> Vec<(Place, u32)> {
    let redis = [REDIS.into()];
    let tables = |place: Place| match activity.is_of_redis(place) {
        true => &redis[..],
        false => &activity.action(place).action.tables[..],
    };
    let shares_table =
        |one: Place, other: Place| tables(one).iter().any(|it| tables(other).contains(it));
    // A rollback that the exception itself has caused explains nothing.
    let is_telling = |place: &Place| {
        let performed = activity.action(*place);
        !tables(*place).is_empty()
            || performed.has_failed()
            || performed.action.kind == ActionEffect::Call
    };
    let own: Vec<Place> = activity.places(raiser).filter(is_telling).collect();
    let last_failed = own.iter().rfind(|place| activity.action(**place).has_failed());
    let Some(&last) = last_failed.or(own.last()) else { return Vec::new() };

    // Of its own actions, those on the tables of the last one come first.
    let (related, others): (Vec<Place>, Vec<Place>) =
        own.iter().rev().partition(|place| **place == last || shares_table(**place, last));
    let related = related.into_iter().map(|place| (place, 1));
    let mut found: Vec<(Place, u32)> =
        related.chain(others.into_iter().map(|place| (place, 3))).take(OWN_ACTIONS_MAX).collect();

    let started_at = activity.executions[raiser].start.at;
    let mut writes: Vec<(u32, Place)> = Vec::new();
    for place in
        (0..activity.executions.len()).filter(|it| *it != raiser).flat_map(|it| activity.places(it))
    {
        let write = activity.action(place);
        let is_concurrent = started_at <= activity.action(activity.commit_of(place)).end();
        if !write.is_write() || write.has_failed() {
            continue;
        }
        if shares_table(place, last) {
            writes.push((if is_concurrent { 1 } else { 3 }, place));
        } else if is_concurrent && own.iter().any(|own| shares_table(place, *own)) {
            writes.push((2, place));
        }
    }
    // The earliest concurrent write has won the race, and the latest earlier one has left the rows.
    writes.order_by_key(|&(distance, place)| {
        (distance, activity.action(place).start.at.as_nanos().abs_diff(started_at.as_nanos()))
    });

    for &(distance, write) in writes.iter().take(WRITES_MAX) {
        let is_its_read = |read: &Place| {
            read.1 < write.1 && !activity.action(*read).is_write() && shares_table(*read, write)
        };
        let read = activity.places(write.0).rfind(is_its_read);
        let commit = Some(activity.commit_of(write)).filter(|commit| *commit != write);
        let beside = read.into_iter().chain(commit).map(|place| (place, distance + 1));
        for (place, distance) in std::iter::once((write, distance)).chain(beside) {
            if found.iter().all(|(known, _)| *known != place) {
                found.push((place, distance));
            }
        }
    }
    found
}
