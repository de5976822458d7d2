//! Finds the steps of a schedule whose outcome no serial order has.
//!
//! ```text
//!   the executions of `together` ──▶ their accesses to the tables that differ, or that they share
//! ```
//!
//! A schedule has a few executions, all of which take part, so no slice is needed. An application's
//! request has dozens of statements, and then only its key accesses are told.

use super::{
    CITED, Candidate, Exposure, STEPS_MAX, Subject,
    activity::{Activity, Place},
    executions::Execution,
    inputs::is_contended,
};
use crate::{
    base::symbol::Symbol,
    engine::observe::work::{ActionEffect, Input, Work, WorkNote},
    report::prelude::*,
};
use std::collections::BTreeSet;

/// The distances of the steps: a key access, one to what differs, one that touches what another
/// execution does, and any other.
const KEY: u32 = 1;
const DECIDING: u32 = 2;
const SHARED: u32 = 3;
const OTHER: u32 = 5;
/// The number of key accesses that tell a long story by themselves.
const KEY_ACCESSES_MIN: usize = 3;

pub(super) fn subject(run: &Run, property: &str) -> Subject {
    let activity = Activity::of(run);
    let differing = &run.finding(property).names;
    let indexes = 0..activity.executions.len();
    let racers: Vec<usize> = indexes
        .clone()
        .filter(|it| points(run, &activity.executions[*it]).next().is_some())
        .collect();
    // Those of `after` may show the damage, as a read of a stale cache does.
    let is_involved = |index: &usize| racers.first().is_some_and(|first| first <= index);

    let keys = key_accesses(&activity, &racers, differing);
    let is_long = run.catalog.blueprint().is_some_and(|system| system.code.has_program())
        && STEPS_MAX < racers.iter().flat_map(|index| activity.places(*index)).count();
    let mut subject = Subject { is_complete: true, ..Subject::default() };
    for index in indexes.filter(is_involved) {
        let execution = &activity.executions[index];
        let offset = if racers.contains(&index) { 0 } else { OTHER };
        let mut add = |step: Step, distance: u32| {
            if offset == 0 || distance <= DECIDING {
                subject.candidates.push(Candidate {
                    execution: Some(index),
                    ..step.at_distance(distance + offset)
                });
            }
        };

        if !matches!(execution.input, Input::Request | Input::Tick | Input::Saga) {
            add(activity.start_step(index), OTHER - 1);
        }
        for place in activity.places(index) {
            let distance = match keys.contains(&place) {
                true => Some(KEY),
                false if is_long && activity.action(place).action.kind == ActionEffect::Read => {
                    None
                }
                false => distance(&activity, place, &racers, differing),
            };
            let steps = activity.action_steps(place).into_iter();
            for step in
                steps.filter(|step| distance.is_some() && !activity.is_short_wait(place, step))
            {
                add(step, distance.unwrap_or(OTHER));
            }
        }
        for note in holds(run, execution) {
            let text = format!("{} is held", activity.actor(execution));
            let step = Step::new(StepKind::Action, note.at, Some(execution.node), &text);
            add(Step { event: Some(note.event), operation: execution.request(), ..step }, KEY);
        }
        if let Some(step) = activity.end_step(index) {
            let has_succeeded = matches!(execution.end, Some((_, None)));
            add(step, if has_succeeded { OTHER + 1 } else { CITED });
        }

        if racers.contains(&index) {
            subject.exposures.push(Exposure::new(
                execution.node,
                execution.start.at,
                activity.end_of(execution),
            ));
            subject.executions.push(index);
            subject.handlers.push(execution.name);
        }
    }
    if is_long && KEY_ACCESSES_MIN <= keys.len() {
        subject.candidates.retain(|candidate| candidate.distance <= KEY);
    }
    subject
}

/// Returns the accesses that show how the executions met: around each hold, at each lock or error,
/// and on the first store that differs.
fn key_accesses(
    activity: &Activity<'_>,
    racers: &[usize],
    differing: &[Symbol],
) -> BTreeSet<Place> {
    let uses = |place: &Place, wanted: &[Symbol]| {
        stores(activity, *place).iter().any(|store| wanted.contains(store))
    };
    let changes = |place: &Place| activity.action(*place).action.kind != ActionEffect::Read;
    let all = || racers.iter().flat_map(|index| activity.places(*index));
    let first = differing.chunks(1).find(|store| all().any(|place| uses(&place, store)));
    let first = first.unwrap_or_default();

    let mut keys = BTreeSet::new();
    for &index in racers {
        let execution = &activity.executions[index];
        let own = || activity.places(index);
        let others = || all().filter(|place| place.0 != index);

        // The latest access before the hold that another execution then overwrites or sees.
        for hold in holds(activity.run, execution) {
            let mut earlier = own().rev().filter(|it| activity.action(*it).end() <= hold.at);
            let conflict = earlier.find_map(|held| {
                let shared = stores(activity, held);
                let rival =
                    others().find(|it| uses(it, &shared) && (changes(it) || changes(&held)));
                Some([held, rival?])
            });
            keys.extend(conflict.into_iter().flatten());
        }

        let write = own().rfind(|it| changes(it) && uses(it, first));
        let mut reads = own().filter(|it| !changes(it) && uses(it, first));
        keys.extend(reads.rfind(|read| write.is_none_or(|write| *read < write)));
        keys.extend(write);
        keys.extend(own().rfind(|it| Some(*it) < write && is_contended(activity, *it)));

        for place in own() {
            let performed = activity.action(place);
            keys.extend((performed.has_failed() || performed.blocked.is_some()).then_some(place));
            if let Some((wait, holder)) = performed.blocked {
                let locked = stores(activity, place);
                let is_earlier = |it: &Place| activity.action(*it).start.at <= wait.at;
                keys.extend(
                    activity.places(holder).rfind(|it| is_earlier(it) && uses(it, &locked)),
                );
            }
        }
        if matches!(execution.end, Some((_, Some(_)))) {
            keys.extend(own().rfind(|place| !stores(activity, *place).is_empty()));
        }
    }
    keys
}

fn stores(activity: &Activity<'_>, place: Place) -> Vec<Symbol> {
    let action = activity.action(place).action;
    let selections = action.reads.iter().chain(&action.writes);
    action.tables.iter().copied().chain(selections.map(|it| it.store)).collect()
}

fn holds<'r>(
    run: &'r Run,
    execution: &Execution<'_>,
) -> impl Iterator<Item = &'r WorkNote> + use<'r> {
    points(run, execution).filter(|note| matches!(note.work, Work::Passed(it) if it.is_held))
}

/// Returns the notes of the places at which an execution could be held.
fn points<'r>(
    run: &'r Run,
    execution: &Execution<'_>,
) -> impl Iterator<Item = &'r WorkNote> + use<'r> {
    let node = execution.node;
    let task =
        if let Work::Started { task, .. } = execution.start.work { Some(task) } else { None };
    run.counters.work.iter().filter(move |note| {
        note.node == node && matches!(note.work, Work::Passed(point) if Some(point.task) == task)
    })
}

/// Returns `None` for an action that tells nothing.
fn distance(
    activity: &Activity<'_>,
    place: Place,
    racers: &[usize],
    differing: &[Symbol],
) -> Option<u32> {
    let performed = activity.action(place);
    let own = stores(activity, place);
    let others = racers.iter().filter(|it| **it != place.0).flat_map(|it| activity.places(*it));
    let mut rivals = others.filter(|other| {
        performed.action.kind != ActionEffect::Read
            || activity.action(*other).action.kind != ActionEffect::Read
    });

    match performed.action.kind {
        ActionEffect::Read if !racers.contains(&place.0) && performed.rows() == Some(0) => None,
        _ if differing.contains(&activity.executions[place.0].name) => Some(DECIDING),
        _ if performed.has_failed() => Some(DECIDING),
        _ if own.iter().any(|store| differing.contains(store)) => Some(DECIDING),
        _ if rivals.any(|other| stores(activity, other).iter().any(|it| own.contains(it))) => {
            Some(SHARED)
        }
        _ if !performed.action.starts.is_empty() => Some(SHARED),
        ActionEffect::Commit => Some(OTHER - 1),
        ActionEffect::Compute => None,
        _ => Some(OTHER),
    }
}
