//! The slice of a system's run: the steps that the witness depends on, with their distances.
//!
//! ```text
//!   cited version ──▶ its write ──▶ the reads that feed it ──▶ the version that they missed ──▶ …
//!                         └──▶ its execution's input ──▶ its sender · an earlier delivery · what went wrong
//! ```
//!
//! A wrong value can pass through any number of correct executions. The slice therefore follows all
//! dependencies until it finds a race, or else a disturbed execution, and measures distances from
//! that as well as from the witness.

use super::{
    activity::{Activity, Event, LONG, Place, kind_of, role_of},
    inputs::{Target, inputs},
};
use crate::{
    base::symbol::Symbol,
    blueprint::{architecture::ComponentKind, events::EventKind},
    engine::observe::work::ActionEffect,
    report::prelude::*,
};
use std::collections::BTreeMap;

/// Steps beyond this distance are searched for the cause, but not told.
pub(super) const DISTANCE_MAX: u32 = 4;
/// The number of steps whose dependencies are followed.
const EXPANDED_MAX: usize = 2_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    /// The start of the execution with this index.
    Start(usize),
    Action(Place),
    End(usize),
    Event(usize),
}

/// A dependency on an item.
#[derive(Clone, Copy)]
pub(super) struct Edge {
    pub(super) to: Item,
    pub(super) length: u32,
    /// The time at which the dependent step took effect. A read missed the writes up to then.
    pub(super) until: Time,
    is_race: bool,
}

impl Edge {
    pub(super) const fn new(to: Item, length: u32, until: Time) -> Self {
        Self { to, length, until, is_race: false }
    }
}

#[derive(Default)]
pub(super) struct Slice {
    /// The distance of each item, and the item that depends on it.
    pub(super) items: BTreeMap<Item, (u32, Option<Item>)>,
    /// The steps of the cause. They are told even if they look ordinary.
    pub(super) cause: Vec<Item>,
    /// The nearest race: the action, and the event of the version that it missed or replaced.
    pub(super) race: Option<(Place, usize)>,
    /// The long wait for a lock that kept the version of the race uncommitted.
    pub(super) delay: Option<Place>,
    /// The nearest step that went wrong.
    disturbance: Option<Item>,
}

pub(super) struct Slicer<'a> {
    pub(super) activity: &'a Activity<'a>,
    /// The events, tables and fields that the violated rule reads.
    pub(super) names: &'a [Symbol],
    /// The versions that the witness cites.
    pub(super) cited: Vec<usize>,
    /// Nothing after this time is a cause.
    pub(super) horizon: Time,
}

impl Slicer<'_> {
    /// `written` has the versions whose readers may explain a missing effect.
    pub(super) fn slice(&self, mut roots: Vec<Edge>, written: &[usize]) -> Slice {
        let found = self.walk(&roots, u32::MAX);
        let activity = self.activity;
        // The writes through which the witness depends on an item, the nearest first.
        let dependents = |item: Item| {
            let path = std::iter::successors(Some(item), |item| found.items[item].1);
            path.filter_map(|item| match item {
                Item::Action(place) if !activity.action(place).writes().is_empty() => Some(place),
                _ => None,
            })
        };
        let is_near = |item: &Item| found.items[item].0 <= DISTANCE_MAX;
        let mut race = found.race;
        let mut cause = Vec::new();
        match (race, found.disturbance) {
            (Some((place, version)), _) => {
                let row = activity.version(version);
                let is_rival = |write: &Place| {
                    row.commit.is_some()
                        && activity.action(*write).writes().iter().any(|own| row.is_in(own))
                };
                let is_effect = |write: &Place| write.0 == place.0 || is_rival(write);
                let write = self.fed_writes(place).find(is_rival);
                let write = write.or_else(|| dependents(Item::Action(place)).find(is_effect));
                cause.extend(write.into_iter().chain(self.rival_read(version)).map(Item::Action));
                // The order in which two inputs arrived explains a write that replaced a newer one.
                if activity.action(place).is_write() {
                    let writers = [place].into_iter().chain(activity.writer(version));
                    cause.extend(writers.map(|(index, _)| Item::Start(index)));
                }
            }
            (None, Some(item)) if !is_near(&item) => {
                cause.extend([item].into_iter().chain(dependents(item).next().map(Item::Action)));
            }
            (None, Some(_)) => {}
            (None, None) => {
                if let Some((read, version, effect)) = self.uninformed_reader(written) {
                    race = Some((read, version));
                    cause.extend(effect.map(Item::Action));
                }
            }
        }
        if let Some((place, version)) = race {
            cause.extend([Item::Action(place), Item::Event(version)]);
            cause.extend(activity.writer(version).map(Item::Action));
        }
        let until = |item: &Item| match *item {
            Item::Action(place) => activity.action(activity.commit_of(place)).end(),
            _ => Time::ZERO,
        };
        roots.extend(cause.iter().map(|item| Edge::new(*item, 1, until(item))));
        let delay = race.and_then(|(place, version)| self.delayed_commit(place, version));
        let mut slice = Slice { cause, race, delay, ..self.walk(&roots, DISTANCE_MAX) };
        for item in self.expired_lock(&slice).into_iter().flatten().chain(self.lost_keys()) {
            slice.items.insert(item, (0, None));
        }
        slice
    }

    /// Visits the items up to a distance, the nearest first.
    fn walk(&self, roots: &[Edge], distance_max: u32) -> Slice {
        let mut queue: BTreeMap<_, _> = BTreeMap::new();
        queue.extend(
            roots.iter().enumerate().map(|(order, root)| ((root.length, order), (*root, None))),
        );
        let mut slice = Slice::default();
        let mut order = roots.len();
        while let Some(((distance, _), (edge, parent))) = queue.pop_first() {
            if let (true, Some(Item::Action(place)), Item::Event(version)) =
                (edge.is_race, parent, edge.to)
            {
                slice.race.get_or_insert((place, version));
            }
            let is_found = distance_max == u32::MAX && slice.race.is_some();
            if distance_max < distance || is_found {
                break;
            }
            if slice.items.contains_key(&edge.to) {
                continue;
            }
            slice.items.insert(edge.to, (distance, parent));
            if slice.disturbance.is_none() && self.has_gone_wrong(edge.to) {
                slice.disturbance = Some(edge.to);
            }
            if slice.items.len() <= EXPANDED_MAX {
                for next in self.edges(edge.to, edge.until) {
                    order += 1;
                    queue.insert((distance + next.length, order), (next, Some(edge.to)));
                }
            }
        }
        slice
    }

    fn edges(&self, item: Item, until: Time) -> Vec<Edge> {
        match item {
            Item::Start(index) => self.start_edges(index, until),
            Item::Action(place) => self.action_edges(place, until),
            Item::End(index) if self.activity.executions[index].end.is_none() => {
                vec![Edge::new(Item::Start(index), 1, until)]
            }
            Item::End(index) => self.input_edges(
                index,
                Target::End,
                self.activity.end_of(&self.activity.executions[index]),
            ),
            Item::Event(index) if self.activity.events[index].version.is_some() => Vec::from_iter(
                self.writer_edge(index, 0)
                    .map(|edge| Edge { until: edge.until.max(until), ..edge }),
            ),
            Item::Event(_) => Vec::new(),
        }
    }

    /// Returns the dependency of a version on its write.
    pub(super) fn writer_edge(&self, version: usize, length: u32) -> Option<Edge> {
        let place = self.activity.writer(version)?;
        let event = &self.activity.events[version];
        // An effect outside the database is usually recorded there afterwards.
        let end = self.activity.end_of(&self.activity.executions[place.0]);
        Some(Edge::new(
            Item::Action(place),
            length,
            if event.kind.is_row_change() { event.at } else { end },
        ))
    }

    /// Returns the dependencies of a step on the earlier actions of its execution, and on its input.
    pub(super) fn input_edges(&self, index: usize, target: Target, until: Time) -> Vec<Edge> {
        let actions =
            inputs(self.activity, index, target, self.names).into_iter().map(Item::Action);
        actions.chain([Item::Start(index)]).map(|item| Edge::new(item, 1, until)).collect()
    }

    fn start_edges(&self, index: usize, until: Time) -> Vec<Edge> {
        let activity = self.activity;
        let execution = &self.activity.executions[index];
        let mut edges: Vec<Edge> = self
            .troubles(index)
            .into_iter()
            .map(|(item, length)| Edge::new(item, length, until))
            .collect();
        edges
            .extend(activity.sender(index).map(|sender| Edge::new(Item::Action(sender), 1, until)));
        if let Some(previous) = activity.previous_delivery(index) {
            edges.push(Edge::new(Item::Start(previous), 1, until));
            edges.extend(self.has_gone_wrong(Item::End(previous)).then_some(Edge::new(
                Item::End(previous),
                0,
                until,
            )));
            let period = activity.executions[previous].start.at..=execution.start.at;
            let is_between = |event: &Event| {
                period.contains(&event.at) && event.concerns(execution) && self.is_transport(event)
            };
            edges.extend(
                self.events(&is_between)
                    .map(|event| Edge::new(event, u32::from(!self.has_gone_wrong(event)), until)),
            );
        }
        edges
    }

    /// Returns whether a queue, a broker or a view reports the progress of a message.
    pub(super) fn is_transport(&self, event: &Event) -> bool {
        use ComponentKind::{Broker, Queue, Topic, View};
        matches!(kind_of(self.activity.run, event.node), Some(Broker | Queue | Topic | View))
    }

    pub(super) fn events<'s>(
        &'s self,
        is_wanted: &'s dyn Fn(&Event) -> bool,
    ) -> impl Iterator<Item = Item> {
        let all = self.activity.events.iter().enumerate();
        all.filter(move |(_, event)| event.at <= self.horizon && is_wanted(event))
            .map(|(index, _)| Item::Event(index))
    }

    /// Returns what went wrong in an execution, and at a greater distance its long computations.
    pub(super) fn troubles(&self, index: usize) -> Vec<(Item, u32)> {
        let activity = self.activity;
        let execution = &self.activity.executions[index];
        let mut found = Vec::new();
        for place in
            activity.places(index).filter(|place| activity.action(*place).start.at <= self.horizon)
        {
            let performed = activity.action(place);
            if performed.action.kind == ActionEffect::Compute {
                found.extend(
                    (LONG <= activity.time_since(performed.start.at, place))
                        .then_some((Item::Action(place), 1)),
                );
            } else if self.has_gone_wrong(Item::Action(place)) {
                found.push((Item::Action(place), 0));
            }
        }
        let is_over = activity.end_of(execution) <= self.horizon;
        found.extend(
            (is_over && self.has_gone_wrong(Item::End(index))).then_some((Item::End(index), 0)),
        );
        found
    }

    pub(super) fn has_gone_wrong(&self, item: Item) -> bool {
        use EventKind::*;
        let activity = self.activity;
        match item {
            Item::Start(index) => {
                activity.previous_delivery(index).is_some()
                    || activity.executions[index].is_acknowledged
                        && self.has_gone_wrong(Item::End(index))
            }
            Item::Action(place) => {
                let performed = activity.action(place);
                let is_lost =
                    performed.answer.is_none() && performed.action.kind != ActionEffect::Compute;
                is_lost
                    || performed.has_failed()
                    || activity.waited_long(place)
                    || activity.stall(place).is_some()
            }
            Item::End(index) => match activity.executions[index].end {
                Some((_, failure)) => failure.is_some(),
                None => activity.crash_of(&activity.executions[index]).is_some(),
            },
            Item::Event(index) => matches!(
                activity.events[index].kind,
                Rejected | Duplicate | DeadLettered | Expired | Duplicated | Deduplicated | Ignored
            ),
        }
    }

    /// Returns the step that took the lock for which an action waited long or in vain.
    fn lock_holder(&self, place: Place) -> Option<Item> {
        let activity = self.activity;
        let waiting = self.activity.action(place);
        let (note, holder) =
            waiting.blocked.filter(|_| activity.waited_long(place) || waiting.has_failed())?;
        // A deadlock is with the last of several holders.
        let holder = waiting.last_holder.filter(|_| waiting.has_failed()).unwrap_or(holder);
        let shares_table = |other: &Place| {
            let other = activity.action(*other);
            other.start.at <= note.at
                && other.blocked.is_none()
                && other.action.tables.iter().any(|table| waiting.action.tables.contains(table))
        };
        Some(activity.places(holder).rfind(shares_table).map_or(Item::Start(holder), Item::Action))
    }

    fn action_edges(&self, place: Place, until: Time) -> Vec<Edge> {
        let activity = self.activity;
        let execution = &self.activity.executions[place.0];
        let performed = activity.action(place);
        let edge = |item, length| Edge::new(item, length, until);
        if performed.action.kind == ActionEffect::Compute {
            return Vec::new();
        }
        // The effect of a read is that of all the work of its request, and not that of a later request.
        let version_edge = |version: usize, length, is_race| {
            let writer = activity.writer(version).map(|(index, _)| &activity.executions[index]);
            let is_same_work = writer.is_some_and(|writer| writer.origin() == execution.origin());
            Edge {
                to: Item::Event(version),
                length,
                until: if is_same_work { until } else { Time::ZERO },
                is_race,
            }
        };
        let mut edges = self.input_edges(place.0, Target::Action(place.1), until);
        for selection in performed.reads().iter() {
            let [seen, missed] = activity.split_at_read(place, selection);
            let is_read =
                !performed.is_write() || performed.rows() == Some(0) || performed.has_failed();
            if activity.is_of_redis(place) {
                let events = activity.expiry_before(place, selection).into_iter().flatten();
                edges.extend(events.map(|event| edge(Item::Event(event), 0)));
            }
            let is_changed = |column: &Symbol| selection.fixed.get(*column).is_none();
            if is_read {
                edges.extend(seen.last().map(|version| version_edge(*version, 2, false)));
                let missed = self.missed((place, selection), &missed, until);
                edges.extend(missed.map(|version| version_edge(version, 1, true)));
            } else if selection
                .columns
                .as_ref()
                .is_none_or(|columns| columns.iter().any(is_changed))
            {
                // A write holds its row's lock, so it misses nothing. It only passes a value on.
                let earlier =
                    seen.iter().rfind(|version| activity.writer(**version) != Some(place));
                edges.extend(earlier.map(|version| version_edge(*version, DISTANCE_MAX, false)));
            }
        }
        edges.extend(self.replaced(place).map(|version| version_edge(version, 1, true)));
        edges.extend(self.lock_holder(place).map(|holder| edge(holder, 1)));
        if performed.action.kind == ActionEffect::Call {
            let callees = activity
                .receivers(place)
                .filter(|callee| activity.executions[*callee].start.at <= performed.end());
            edges.extend(callees.map(|callee| edge(Item::End(callee), 1)));
        }
        if let Some(target) =
            performed.action.target.filter(|_| performed.action.kind == ActionEffect::Read)
        {
            let is_applied = |event: &Event| {
                role_of(activity.run, event.node) == role_of(activity.run, target)
                    && self.is_transport(event)
                    && event.concerns(execution)
            };
            edges.extend(self.events(&is_applied).map(|event| edge(event, 1)));
        }
        edges
    }
}
