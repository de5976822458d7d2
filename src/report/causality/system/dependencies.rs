//! The edges along which data and messages reach a step of a system.
//!
//! ```text
//!   version ──▶ its write ──▶ the reads that feed it ──▶ the versions that they saw and missed
//!                   └──▶ its execution's start ──▶ its sender · an earlier delivery · what went wrong
//! ```

use super::{
    SystemGraph,
    activity::{Event, kind_of, role_of, value_of},
    executions::Performed,
    inputs::{Target, inputs},
    versions::is_selected,
};
use crate::{
    base::{order::Order as _, symbol::Symbol},
    engine::observe::work::{ActionEffect, Selection},
    report::causality::{graph::Path, prelude::*},
    vocabulary::blueprint::{architecture::ComponentKind, events::EventKind},
};
use std::collections::BTreeSet;

/// The number of failed or slow actions of a worker's loop that a step of it depends on.
const LOOP_TROUBLES_MAX: usize = 2;

/// Returns whether the only action of an execution failed at once.
fn is_turned_away(actions: &[Performed<'_>]) -> bool {
    matches!(actions, [only] if only.has_failed() && only.end() < only.start.at + LONG)
}

impl SystemGraph<'_> {
    pub(super) fn dependencies(&self, path: &Path) -> Vec<Edge> {
        let activity = self.activity;
        let until = path.edge.until;
        match path.edge.to {
            Vertex::Citation(index) => {
                self.citations[index].anchor.iter().flat_map(|it| self.citation_edges(it)).collect()
            }
            Vertex::Start(index) => self.start_edges(index, until),
            Vertex::Action(place) => self.action_edges(place, until),
            Vertex::End(index) => match activity.executions[index].end {
                Some((note, _)) => self.input_edges(index, Target::End, note.at),
                None => vec![EdgeKind::ProgramOrder.to(Vertex::Start(index)).until(until)],
            },
            Vertex::Event(index) if activity.events[index].version.is_some() => {
                let write = self.writer_edge(index, EdgeKind::Effect);
                Vec::from_iter(write.map(|edge| edge.until(edge.until.max(until))))
            }
            _ => Vec::new(),
        }
    }

    /// Returns the dependency of a version on its write.
    pub(super) fn writer_edge(&self, version: usize, kind: EdgeKind) -> Option<Edge> {
        let place = self.activity.writer(version)?;
        let event = &self.activity.events[version];
        // An effect outside the database is usually recorded there afterwards.
        let end = self.activity.end_of(&self.activity.executions[place.execution]);
        let until = if event.kind.is_row_change() { event.at } else { end.max(event.at) };
        Some(kind.to(Vertex::Action(place)).until(until))
    }

    /// Returns the dependencies of a step on the earlier actions of its execution, and on its input.
    pub(super) fn input_edges(&self, index: usize, target: Target, until: Time) -> Vec<Edge> {
        let actions = inputs(self.activity, index, target, &self.names).into_iter();
        let steps = actions.map(Vertex::Action).chain([Vertex::Start(index)]);
        steps.map(|step| EdgeKind::ProgramOrder.to(step).until(until)).collect()
    }

    fn start_edges(&self, index: usize, until: Time) -> Vec<Edge> {
        let activity = self.activity;
        let execution = &activity.executions[index];
        let troubles = self.troubles(index, until).into_iter();
        let mut edges: Vec<Edge> =
            troubles.map(|step| self.interruption_or(EdgeKind::ProgramOrder, step)).collect();
        edges.extend(activity.sender(index).map(|it| EdgeKind::Message.to(Vertex::Action(it))));
        edges.extend(activity.delivery_edges(index));

        // An attempt that was turned away at once has no part in a race.
        if let Some(previous) = activity.previous_delivery(index)
            && (self.cause.race.is_none()
                || !is_turned_away(&activity.executions[previous].actions))
        {
            edges.push(EdgeKind::Message.to(Vertex::Start(previous)));
            if self.has_gone_wrong(Vertex::End(previous)) {
                edges.push(EdgeKind::InterruptedBy.to(Vertex::End(previous)));
            }

            let period = activity.executions[previous].start.at..=execution.start.at;
            let is_between = |event: &Event| {
                period.contains(&event.at) && event.concerns(execution) && self.is_transport(event)
            };
            edges.extend(
                self.events(&is_between)
                    .map(|event| self.interruption_or(EdgeKind::Message, event)),
            );
        }
        edges.into_iter().map(|edge| edge.until(until)).collect()
    }

    fn interruption_or(&self, otherwise: EdgeKind, step: Vertex) -> Edge {
        if self.has_gone_wrong(step) {
            EdgeKind::InterruptedBy.to(step)
        } else {
            otherwise.to(step)
        }
    }

    /// Returns whether a queue, a broker or a view reports the progress of a message.
    pub(super) fn is_transport(&self, event: &Event) -> bool {
        use ComponentKind::{Broker, Queue, Topic, View};
        matches!(kind_of(self.activity.run, event.node), Some(Broker | Queue | Topic | View))
    }

    pub(super) fn events<'s>(
        &'s self,
        is_wanted: &'s dyn Fn(&Event) -> bool,
    ) -> impl Iterator<Item = Vertex> {
        let all = self.activity.events.iter().enumerate();
        all.filter(move |(_, event)| event.at <= self.horizon && is_wanted(event))
            .map(|(index, _)| Vertex::Event(index))
    }

    /// Returns what went wrong in an execution, and its long computations. Of a worker's loop, it
    /// returns only those that are nearest to a time.
    pub(super) fn troubles(&self, index: usize, near: Time) -> Vec<Vertex> {
        let activity = self.activity;
        let execution = &activity.executions[index];
        let began_at = |place: &Place| activity.action(*place).start.at;
        let is_trouble = |place: &Place| match activity.action(*place).action.kind {
            _ if self.horizon < began_at(place) => false,
            ActionEffect::Compute => LONG <= activity.time_since(began_at(place), *place),
            _ => self.has_gone_wrong(Vertex::Action(*place)),
        };
        let mut places: Vec<Place> = activity.places(index).filter(is_trouble).collect();
        if execution.is_loop() {
            places.order_by_key(|place| began_at(place).as_nanos().abs_diff(near.as_nanos()));
            places.truncate(LOOP_TROUBLES_MAX);
        }

        let is_over = activity.end_of(execution) <= self.horizon;
        let end = Some(Vertex::End(index)).filter(|end| is_over && self.has_gone_wrong(*end));
        places.into_iter().map(Vertex::Action).chain(end).collect()
    }

    pub(crate) fn has_gone_wrong(&self, step: Vertex) -> bool {
        let activity = self.activity;
        match step {
            Vertex::Start(index) => {
                activity.previous_delivery(index).is_some()
                    || activity.executions[index].is_acknowledged
                        && self.has_gone_wrong(Vertex::End(index))
            }
            Vertex::Action(place) => {
                let performed = activity.action(place);
                let is_lost =
                    performed.answer.is_none() && performed.action.kind != ActionEffect::Compute;
                is_lost
                    || performed.has_failed()
                    || activity.waited_long(place)
                    || activity.stall(place).is_some()
            }
            Vertex::End(index) => {
                let execution = &activity.executions[index];
                match execution.end {
                    Some((_, failure)) => {
                        failure.is_some() || self.is_waiting && execution.is_loop()
                    }
                    None => activity.crash_of(execution).is_some(),
                }
            }
            Vertex::Event(index) => activity.events[index].is_setback(),
            _ => false,
        }
    }

    /// Returns the step that took the lock for which an action waited long or in vain.
    fn lock_holder(&self, place: Place) -> Option<Vertex> {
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
        Some(
            activity
                .places(holder)
                .rfind(shares_table)
                .map_or(Vertex::Start(holder), Vertex::Action),
        )
    }

    fn action_edges(&self, place: Place, until: Time) -> Vec<Edge> {
        let activity = self.activity;
        let execution = &activity.executions[place.execution];
        let performed = activity.action(place);
        if performed.action.kind == ActionEffect::Compute {
            return Vec::new();
        }

        let mut edges = self.input_edges(place.execution, Target::Action(place.action), until);
        let reads = performed.reads();
        let versions = reads.iter().flat_map(|it| self.versions_behind(place, it, until));
        let replaced = self.replaced(place).map(|version| (EdgeKind::MissedWrite, version));
        for (kind, version) in versions.chain(replaced) {
            // A read's effect is that of all the work of its request, and not that of a later request.
            let writer = activity.writer(version).map(|it| &activity.executions[it.execution]);
            let is_same_work = writer.is_some_and(|writer| writer.origin() == execution.origin());
            let edge = kind.to(Vertex::Event(version));
            edges.push(if is_same_work { edge.until(until) } else { edge });
        }

        edges.extend(self.lock_holder(place).map(|it| EdgeKind::WaitsFor.to(it).until(until)));
        let answers = self.answering_steps(place).into_iter();
        edges.extend(answers.map(|step| EdgeKind::Message.to(step).until(until)));
        edges
    }

    /// Returns the versions that an action saw and missed in one of its selections.
    fn versions_behind(
        &self,
        place: Place,
        selection: &Selection,
        until: Time,
    ) -> Vec<(EdgeKind, usize)> {
        let activity = self.activity;
        let performed = activity.action(place);
        let [seen, later] = activity.split_at_read(place, selection);

        if !performed.is_write() || performed.rows() == Some(0) || performed.has_failed() {
            let source = self.source_of(place, selection, &seen).map(|version| {
                match activity.events[version].kind {
                    EventKind::Deleted => (EdgeKind::RemovedBy, version),
                    _ => (EdgeKind::ReadFrom, version),
                }
            });
            let missed = self.missed((place, selection), &later, until);
            return source
                .into_iter()
                .chain(missed.map(|it| (EdgeKind::MissedWrite, it)))
                .collect();
        }

        // A write holds its row's lock, so it misses nothing. It only passes a value on.
        let is_changed = |column: &Symbol| selection.fixed.get(*column).is_none();
        let uses_value = selection.columns.as_ref().is_none_or(|it| it.iter().any(is_changed));
        let earlier = seen.iter().rfind(|it| uses_value && activity.writer(**it) != Some(place));
        Vec::from_iter(earlier.map(|version| (EdgeKind::Follows, *version)))
    }

    /// Returns the version that explains a read's result, among those that it has `seen`: the latest
    /// one, unless that has only moved its row out of the selection while another row is still in it.
    fn source_of(&self, read: Place, selection: &Selection, seen: &[usize]) -> Option<usize> {
        let activity = self.activity;
        let mut candidates =
            seen.iter().copied().rev().filter(|it| self.may_have_returned(read, *it));
        let latest = candidates.clone().next()?;
        if activity.events[latest].kind == EventKind::Deleted
            || activity.action(read).rows() == Some(0)
        {
            return Some(latest);
        }

        let mut replaced = BTreeSet::new();
        let present = candidates.find(|&index| {
            let version = activity.version(index);
            let is_current = replaced.insert(&version.item);
            is_current
                && activity.events[index].kind != EventKind::Deleted
                && is_selected(&version.after, selection)
        });
        Some(present.unwrap_or(latest))
    }

    /// Returns `false` if a read has returned one row, whose key is not that of a version.
    fn may_have_returned(&self, read: Place, version: usize) -> bool {
        let Some((row, Some(1))) = self.activity.action(read).returned else { return true };
        let version = self.activity.version(version);
        version.key.iter().all(|column| {
            let both = row.get(*column).zip(value_of(&version.after, *column));
            both.is_none_or(|(returned, own)| returned.to_string() == own.to_string())
        })
    }

    /// Returns the ends of a call's handlers, or the events that a queried view applied for its request.
    fn answering_steps(&self, place: Place) -> Vec<Vertex> {
        let activity = self.activity;
        let performed = activity.action(place);
        match (performed.action.kind, performed.action.target) {
            (ActionEffect::Call, _) => (activity.receivers(place))
                .filter(|callee| activity.executions[*callee].start.at <= performed.end())
                .map(Vertex::End)
                .collect(),
            (ActionEffect::Read, Some(target)) => {
                let is_applied = |event: &Event| {
                    role_of(activity.run, event.node) == role_of(activity.run, target)
                        && self.is_transport(event)
                        && event.concerns(&activity.executions[place.execution])
                };
                self.events(&is_applied).collect()
            }
            _ => Vec::new(),
        }
    }
}
