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
    engine::observe::work::{ActionEffect, HoldPoint, Work},
    report::causality::prelude::*,
    vocabulary::blueprint::events::EventKind,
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
            for edge in self.other_steps(&racers) {
                let is_read = matches!(edge.to, Vertex::Action(it) if activity.only_reads(it));
                if !is_long || !is_read {
                    edges.push(edge);
                }
            }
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
    let all: Vec<Place> = racers.iter().flat_map(|index| activity.places(*index)).collect();
    let first = differing.chunks(1).find(|store| all.iter().any(|it| activity.uses(*it, store)));
    let first = first.unwrap_or_default();

    let mut keys = BTreeSet::new();
    for &index in racers {
        let others: Vec<Place> = all.iter().copied().filter(|it| it.execution != index).collect();
        for hold in holds(activity.run, &activity.executions[index]) {
            let held_at = activity.run.record.work[hold].at;
            keys.extend(conflict_before(activity, index, held_at, &others).into_iter().flatten());
        }
        keys.extend(crossing_reads(activity, index, racers));
        keys.extend(last_update(activity, index, first));
        keys.extend(obstacles(activity, index, &others));
    }
    keys
}

impl Activity<'_> {
    fn uses(&self, place: Place, stores: &[Symbol]) -> bool {
        self.stores_of(place).iter().any(|store| stores.contains(store))
    }

    fn only_reads(&self, place: Place) -> bool {
        self.action(place).action.kind == ActionEffect::Read
    }
}

/// Returns the latest access before a hold that one of `others` overwrites or sees, and that one.
fn conflict_before(
    activity: &Activity<'_>,
    index: usize,
    held_at: Time,
    others: &[Place],
) -> Option<[Place; 2]> {
    for held in activity.places(index).rev().filter(|it| activity.action(*it).end() <= held_at) {
        let stores = activity.stores_of(held);
        for &rival in others {
            let both_read = activity.only_reads(held) && activity.only_reads(rival);
            if !both_read && activity.uses(rival, &stores) {
                return Some([held, rival]);
            }
        }
    }
    None
}

/// Returns an execution's last write of a store, and its last read and contended access before that.
fn last_update(activity: &Activity<'_>, index: usize, store: &[Symbol]) -> Vec<Place> {
    let write =
        activity.places(index).rfind(|it| !activity.only_reads(*it) && activity.uses(*it, store));
    let mut reads =
        activity.places(index).filter(|it| activity.only_reads(*it) && activity.uses(*it, store));
    let read = reads.rfind(|read| write.is_none_or(|write| *read < write));
    let contended =
        activity.places(index).rfind(|it| Some(*it) < write && is_contended(activity, *it));
    [read, write, contended].into_iter().flatten().collect()
}

/// Returns an execution's failed and blocked actions, each with the access that stood in its way,
/// and its last access if it ends with an error.
fn obstacles(activity: &Activity<'_>, index: usize, others: &[Place]) -> Vec<Place> {
    let mut found = Vec::new();
    for place in activity.places(index) {
        let performed = activity.action(place);
        let stores = activity.stores_of(place);
        if performed.has_failed() {
            found.push(place);
            let mut writes = others
                .iter()
                .copied()
                .filter(|it| !activity.only_reads(*it) && activity.uses(*it, &stores));
            found.extend(writes.find(|it| activity.action(*it).start.at <= performed.end()));
        }
        if let Some((wait, holder)) = performed.blocked {
            found.push(place);
            let mut earlier =
                activity.places(holder).filter(|it| activity.action(*it).start.at <= wait.at);
            found.extend(earlier.rfind(|it| activity.uses(*it, &stores)));
        }
    }
    if matches!(activity.executions[index].end, Some((_, Some(_)))) {
        found.extend(activity.places(index).rfind(|it| !activity.stores_of(*it).is_empty()));
    }
    found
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
    run.record.work.iter().enumerate().filter_map(move |(index, note)| match note.work {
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
    let mut rivals =
        others.filter(|other| !activity.only_reads(place) || !activity.only_reads(*other));

    match performed.action.kind {
        ActionEffect::Read if !racers.contains(&place.execution) && performed.rows() == Some(0) => {
            None
        }
        _ if differing.contains(&activity.executions[place.execution].name) => {
            Some(EdgeKind::SameSubject)
        }
        _ if performed.has_failed() => Some(EdgeKind::SameSubject),
        _ if own.iter().any(|store| differing.contains(store)) => Some(EdgeKind::SameSubject),
        _ if rivals.any(|other| activity.uses(other, &own)) => Some(EdgeKind::SharedState),
        _ if !performed.action.starts.is_empty() => Some(EdgeKind::SharedState),
        ActionEffect::Compute => None,
        _ => Some(EdgeKind::Follows),
    }
}
