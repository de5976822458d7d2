//! The edges from a schedule whose outcome no serial order has.
//!
//! ```text
//!   the executions of `together` ──▶ their accesses to the tables that differ, or that they share
//! ```
//!
//! The witness is the whole schedule, so each step has its edge from there. An application's request
//! has dozens of statements, and then only its key accesses get one.

use super::{SystemGraph, activity::Activity, executions::Execution, inputs::is_contended};
use crate::{
    base::symbol::Symbol,
    blueprint::events::EventKind,
    causality::prelude::*,
    engine::observe::work::{ActionEffect, HoldPoint, Work},
};
use std::collections::BTreeSet;

/// A program's schedule with more actions than these is long.
const ACTIONS_MAX: usize = 9;
/// The number of key accesses that explain a long schedule by themselves.
const KEY_ACCESSES_MIN: usize = 3;

impl SystemGraph<'_> {
    pub(super) fn schedule_roots(&self) -> Vec<Edge> {
        let activity = self.activity;
        let run = activity.run;
        let is_racer = |index: &usize| points(run, &activity.executions[*index]).next().is_some();
        let racers: Vec<usize> = (0..activity.executions.len()).filter(is_racer).collect();
        let keys = key_accesses(activity, &racers, &self.names);

        let mut edges: Vec<Edge> =
            keys.iter().map(|key| EdgeKind::MissedWrite.to(Vertex::Action(*key))).collect();
        for &index in &racers {
            let holds = holds(run, &activity.executions[index]).map(Vertex::Note);
            let end = Some(Vertex::End(index)).filter(|end| self.has_gone_wrong(*end));
            edges.extend(holds.chain(end).map(|step| EdgeKind::InterruptedBy.to(step)));
            edges.extend(self.execution_faults(index));
        }

        let is_long = run.catalog.blueprint().is_some_and(|system| system.code.has_program())
            && ACTIONS_MAX < racers.iter().flat_map(|index| activity.places(*index)).count();
        if !is_long || keys.len() < KEY_ACCESSES_MIN {
            let is_read = |edge: &Edge| match edge.to {
                Vertex::Action(place) => activity.action(place).action.kind == ActionEffect::Read,
                _ => false,
            };
            edges.extend(
                self.other_steps(&racers).into_iter().filter(|it| !is_long || !is_read(it)),
            );
        }
        edges
    }

    fn other_steps(&self, racers: &[usize]) -> Vec<Edge> {
        let activity = self.activity;
        let count = activity.executions.len();
        let mut edges = Vec::new();
        for index in racers.first().map_or(count, |first| *first)..count {
            let accesses = activity.places(index).filter_map(|place| {
                Some(edge_kind(activity, place, racers, &self.names)?.to(Vertex::Action(place)))
            });
            if racers.contains(&index) {
                edges.extend(accesses);
                edges.extend(
                    [Vertex::Start(index), Vertex::End(index)].map(|it| EdgeKind::Follows.to(it)),
                );
            } else {
                // The executions of `after` may show the damage, as a read of a stale cache does.
                let shown = accesses.filter(|edge| edge.kind == EdgeKind::SameSubject);
                let end = Some(Vertex::End(index)).filter(|end| self.has_gone_wrong(*end));
                edges.extend(
                    shown.map(|edge| edge.to).chain(end).map(|it| EdgeKind::Follows.to(it)),
                );
            }
        }
        edges
    }
}

/// Returns the accesses that show how the executions met: around each hold, at each lock or error,
/// and on the first store that differs.
fn key_accesses(
    activity: &Activity<'_>,
    racers: &[usize],
    differing: &[Symbol],
) -> BTreeSet<Place> {
    let uses = |place: &Place, wanted: &[Symbol]| {
        activity.stores_of(*place).iter().any(|store| wanted.contains(store))
    };
    let changes = |place: &Place| activity.action(*place).action.kind != ActionEffect::Read;
    let all = || racers.iter().flat_map(|index| activity.places(*index));
    let first = differing.chunks(1).find(|store| all().any(|place| uses(&place, store)));
    let first = first.unwrap_or_default();

    let mut keys = BTreeSet::new();
    for &index in racers {
        let execution = &activity.executions[index];
        let own = || activity.places(index);
        let others = || all().filter(|place| place.execution != index);

        // The latest access before the hold that another execution then overwrites or sees.
        for hold in holds(activity.run, execution) {
            let hold = &activity.run.counters.work[hold];
            let mut earlier = own().rev().filter(|it| activity.action(*it).end() <= hold.at);
            let conflict = earlier.find_map(|held| {
                let shared = activity.stores_of(held);
                let rival =
                    others().find(|it| uses(it, &shared) && (changes(it) || changes(&held)));
                Some([held, rival?])
            });
            keys.extend(conflict.into_iter().flatten());
        }

        keys.extend(crossing_reads(activity, index, racers));

        let write = own().rfind(|it| changes(it) && uses(it, first));
        let mut reads = own().filter(|it| !changes(it) && uses(it, first));
        keys.extend(reads.rfind(|read| write.is_none_or(|write| *read < write)));
        keys.extend(write);
        keys.extend(own().rfind(|it| Some(*it) < write && is_contended(activity, *it)));

        for place in own() {
            let performed = activity.action(place);
            keys.extend((performed.has_failed() || performed.blocked.is_some()).then_some(place));
            if performed.has_failed() {
                let stores = activity.stores_of(place);
                let mut writes = others().filter(|it| changes(it) && uses(it, &stores));
                keys.extend(writes.find(|it| activity.action(*it).start.at <= performed.end()));
            }
            if let Some((wait, holder)) = performed.blocked {
                let locked = activity.stores_of(place);
                let is_earlier = |it: &Place| activity.action(*it).start.at <= wait.at;
                keys.extend(
                    activity.places(holder).rfind(|it| is_earlier(it) && uses(it, &locked)),
                );
            }
        }
        if matches!(execution.end, Some((_, Some(_)))) {
            keys.extend(own().rfind(|place| !activity.stores_of(*place).is_empty()));
        }
    }
    keys
}

/// Returns the last read of an execution that missed a row which another racer inserted, and the first
/// that saw one. The last read of a table often concerns other rows.
fn crossing_reads(activity: &Activity<'_>, index: usize, racers: &[usize]) -> Vec<Place> {
    let is_rivals = |version: &usize| {
        activity.events[*version].kind == EventKind::Inserted
            && activity
                .writer(*version)
                .is_some_and(|it| it.execution != index && racers.contains(&it.execution))
    };
    let mut first_seen = None;
    let mut last_missed = None;
    for place in activity.places(index) {
        let read = activity.action(place);
        for selection in read.reads().iter().filter(|_| read.action.kind == ActionEffect::Read) {
            let [seen, missed] = activity.split_at_read(place, selection);
            if read.rows() == Some(0) && missed.iter().any(is_rivals) {
                last_missed = Some(place);
            } else if read.rows() != Some(0) && seen.iter().any(is_rivals) {
                first_seen.get_or_insert(place);
            }
        }
    }
    // A row that it only saw is no sign of a race.
    last_missed.map(|missed| [missed].into_iter().chain(first_seen).collect()).unwrap_or_default()
}

/// Returns the indexes of the notes at which an execution was held.
fn holds(run: &Run, execution: &Execution<'_>) -> impl Iterator<Item = usize> {
    points(run, execution).filter(|(_, point)| point.is_held).map(|(index, _)| index)
}

/// Returns the places at which an execution could be held, with the indexes of their notes.
fn points(run: &Run, execution: &Execution<'_>) -> impl Iterator<Item = (usize, HoldPoint)> {
    let own = (execution.node, execution.task());
    run.counters.work.iter().enumerate().filter_map(move |(index, note)| match note.work {
        Work::Passed(point) if (note.node, point.task) == own => Some((index, point)),
        _ => None,
    })
}

/// Returns `None` for an action that tells nothing.
fn edge_kind(
    activity: &Activity<'_>,
    place: Place,
    racers: &[usize],
    differing: &[Symbol],
) -> Option<EdgeKind> {
    let performed = activity.action(place);
    let own = activity.stores_of(place);
    let others =
        racers.iter().filter(|it| **it != place.execution).flat_map(|it| activity.places(*it));
    let mut rivals = others.filter(|other| {
        performed.action.kind != ActionEffect::Read
            || activity.action(*other).action.kind != ActionEffect::Read
    });

    match performed.action.kind {
        ActionEffect::Read if !racers.contains(&place.execution) && performed.rows() == Some(0) => {
            None
        }
        _ if differing.contains(&activity.executions[place.execution].name) => {
            Some(EdgeKind::SameSubject)
        }
        _ if performed.has_failed() => Some(EdgeKind::SameSubject),
        _ if own.iter().any(|store| differing.contains(store)) => Some(EdgeKind::SameSubject),
        _ if rivals.any(|other| activity.stores_of(other).iter().any(|it| own.contains(it))) => {
            Some(EdgeKind::SharedState)
        }
        _ if !performed.action.starts.is_empty() => Some(EdgeKind::SharedState),
        ActionEffect::Compute => None,
        _ => Some(EdgeKind::Follows),
    }
}
