//! The edges to whatever removed or withheld a value.
//!
//! ```text
//!   an insert or a claim ──▶ the delete or the update that made room for it
//!   an access of a cache ──▶ the expiry or the restart that removed its key
//!   the witness ──▶ the executions on its subjects that were cut off or rolled back
//!               ──▶ their writes that matched no row
//! ```
//!
//! These steps leave no version that a later step reads, so no dependency on data leads to them.

use super::{
    SystemGraph,
    activity::{Activity, Event, value_of},
    versions::is_selected,
};
use crate::{
    base::symbol::Symbol,
    engine::observe::work::{ActionEffect, Selection},
    report::causality::prelude::*,
    vocabulary::blueprint::events::EventKind,
};

/// The number of interrupted executions that the witness has an edge to.
const WITHHELD_MAX: usize = 2;
/// The number of writes without a matching row that it has an edge to. Earlier ones are usually
/// retries or polls that found the same.
const EMPTY_WRITES_MAX: usize = 2;

impl SystemGraph<'_> {
    pub(super) fn removals(&self, step: Vertex) -> Vec<Edge> {
        let activity = self.activity;
        let removed_by = |event| EdgeKind::RemovedBy.to(Vertex::Event(event));
        match step {
            Vertex::Action(place)
                if activity.is_of_cache(place) && !activity.action(place).has_failed() =>
            {
                self.evictions_before(place).into_iter().map(removed_by).collect()
            }
            // Its handler has seen a failure, so the commit is news.
            Vertex::Action(place) if activity.action(place).has_failed() => {
                let late = activity.versions_of(place).take(1);
                late.map(|version| EdgeKind::Effect.to(Vertex::Event(version))).collect()
            }
            Vertex::Action(place) => {
                let written = activity.versions_of(place).next();
                Vec::from_iter(
                    written.and_then(|it| self.release_before(place, it)).map(removed_by),
                )
            }
            Vertex::Start(index) => {
                let lost = activity.places(index).find_map(|place| self.lost_lock(place));
                lost.into_iter().flatten().map(|step| EdgeKind::InterruptedBy.to(step)).collect()
            }
            Vertex::End(index) => {
                let undone = self.undone_writes(index).map(Vertex::Action);
                undone.map(|write| EdgeKind::Effect.to(write)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the change without which a write would have found its row taken: the delete of an equal
    /// row, or the update that made the row meet the write's condition again.
    fn release_before(&self, write: Place, written: usize) -> Option<usize> {
        let activity = self.activity;
        let own = activity.version(written);
        if activity.events[written].kind == EventKind::Updated {
            let previous =
                own.previous.filter(|it| activity.events[*it].kind == EventKind::Updated)?;
            let release = activity.version(previous);
            let is_released = |condition: &Selection| {
                let mut earlier = activity.history(previous).map(|it| activity.version(it));
                release.is_in(condition)
                    && !release.was_in(condition)
                    && earlier.any(|it| it.was_in(condition))
            };
            return activity.action(write).reads().iter().any(is_released).then_some(previous);
        }

        let subject = Vec::from_iter(self.key.as_ref().map(|(column, _)| *column));
        let is_equal_in = |other: usize, columns: &[Symbol]| {
            let is_equal = |column: &Symbol| {
                let value = value_of(&activity.version(other).after, *column);
                value.is_some() && value == value_of(&own.after, *column)
            };
            !columns.is_empty() && columns.iter().all(is_equal)
        };
        let mut earlier = activity.stores[&own.store].iter().copied().filter(|it| *it < written);
        let last = earlier.rfind(|it| is_equal_in(*it, &own.key) || is_equal_in(*it, &subject))?;
        (activity.events[last].kind == EventKind::Deleted).then_some(last)
    }

    /// Returns the expiry or restart after which an access found its key missing, and the lost write.
    fn evictions_before(&self, access: Place) -> Vec<usize> {
        let events = &self.activity.events;
        let served_at = self.activity.served_at(access);
        let eviction = |selection: &Selection| {
            let earlier = (0..events.partition_point(|event| event.at < served_at)).rev();
            let mut changes = earlier.filter(|index| affects(&events[*index], selection));
            let removal = changes.next().filter(|index| is_eviction(&events[*index]))?;
            let write = changes.find(|index| events[*index].version.is_some());
            Some([removal].into_iter().chain(write))
        };
        self.activity.action(access).reads().iter().filter_map(eviction).flatten().collect()
    }

    /// If a cache lost a key and another execution took it while its writer was still running, returns
    /// the first write, the loss and the second write.
    fn lost_lock(&self, lock: Place) -> Option<[Vertex; 3]> {
        let activity = self.activity;
        let events = &activity.events;
        let selection =
            activity.action(lock).action.writes.first().filter(|_| activity.is_of_cache(lock))?;
        let written = activity.versions_of(lock).next()?;
        let held_until = activity.end_of(&activity.executions[lock.execution]).min(self.horizon);

        let held = (written + 1..events.len()).take_while(|index| events[*index].at < held_until);
        let mut changes = held.filter(|index| affects(&events[*index], selection));
        let loss = changes.next().filter(|index| is_eviction(&events[*index]))?;
        let next = activity.writer(changes.find(|index| events[*index].version.is_some())?)?;
        (next.execution != lock.execution).then_some([
            Vertex::Action(lock),
            Vertex::Event(loss),
            Vertex::Action(next),
        ])
    }

    /// Returns the changes that a writer made to a cache which the execution of a racing read fills.
    pub(super) fn invalidations(&self, write: Place, read: Place) -> Vec<Vertex> {
        let activity = self.activity;
        let changes = |index| {
            let accesses = activity.places(index).filter(|place| activity.is_of_cache(*place));
            accesses.filter(|place| !activity.action(*place).action.writes.is_empty())
        };
        let fills = changes(read.execution).filter(|fill| read < *fill);
        let filled: Vec<Symbol> = fills.flat_map(|fill| activity.stores_of(fill)).collect();
        let shared = changes(write.execution)
            .filter(|place| activity.stores_of(*place).iter().any(|it| filled.contains(it)));
        shared.take(1).map(Vertex::Action).collect()
    }

    /// Returns the writes to the rule's tables that the end of an execution rolled back.
    fn undone_writes(&self, index: usize) -> impl Iterator<Item = Place> {
        self.activity.places(index).filter(|place| {
            self.activity.action(*place).action.tables.iter().any(|it| self.names_table(*it))
                && self.activity.is_rolled_back(*place)
        })
    }

    fn names_table(&self, table: Symbol) -> bool {
        let owner = |name: Symbol| self.activity.run.catalog.event_kind(name).0;
        self.names.iter().any(|name| *name == table || owner(*name) == table.as_str())
    }

    /// Returns the executions for a cited request or on the witness's key that began up to the
    /// horizon, the latest first.
    fn executions_on_subject(&self) -> impl Iterator<Item = usize> {
        let executions = &self.activity.executions;
        (0..executions.partition_point(|it| it.start.at <= self.horizon)).rev().filter(|index| {
            let execution = &executions[*index];
            execution.request().is_some_and(|it| self.requests.contains(&it))
                || self.key.as_ref().is_some_and(|key| execution.has(key))
        })
    }

    /// Returns the ends of the last executions on the witness's subjects whose effect never came. A
    /// race explains the violation without them.
    pub(super) fn withheld_effects(&self) -> Vec<Edge> {
        if self.cause.race.is_some() {
            return Vec::new();
        }
        let cited_at = self.citations.last().map_or(self.horizon, |last| last.citation.at);
        let withheld = self.executions_on_subject().filter(|index| {
            let execution = &self.activity.executions[*index];
            let has_no_effect = self.activity.crash_of(execution).is_some()
                || self.undone_writes(*index).next().is_some();
            execution.start.at <= cited_at
                && self.activity.end_of(execution) <= self.horizon
                && has_no_effect
        });
        withheld.take(WITHHELD_MAX).map(|it| EdgeKind::RemovedBy.to(Vertex::End(it))).collect()
    }

    /// Returns the last writes on the witness's subjects that matched no row, and whose handlers went
    /// on as if they had written.
    pub(super) fn empty_writes(&self) -> Vec<Edge> {
        let activity = self.activity;
        let succeeded = (self.executions_on_subject())
            .filter(|index| matches!(activity.executions[*index].end, Some((_, None))));
        let places = succeeded.flat_map(|index| activity.places(index).rev());
        let empty = places.filter(|place| {
            let write = activity.action(*place);
            write.action.kind == ActionEffect::Write
                && !write.writes().is_empty()
                && write.rows() == Some(0)
                && write.start.at <= self.horizon
                && !activity.is_written_again(*place)
        });
        empty
            .take(EMPTY_WRITES_MAX)
            .map(|it| EdgeKind::SameSubject.to(Vertex::Action(it)))
            .collect()
    }
}

const fn is_eviction(event: &Event) -> bool {
    matches!(event.kind, EventKind::Expired | EventKind::Restored)
}

fn affects(event: &Event, selection: &Selection) -> bool {
    event.owner == selection.store.as_str()
        && (event.kind == EventKind::Restored || is_selected(&event.fields, selection))
}

impl Activity<'_> {
    /// Returns whether a statement changed rows in a transaction that certainly never committed.
    pub(crate) fn is_rolled_back(&self, place: Place) -> bool {
        let write = self.action(place);
        let execution = &self.executions[place.execution];
        let last = self.action(self.commit_of(place));
        let has_changed_rows = write.action.kind == ActionEffect::Write
            && write.rows().is_some_and(|rows| 0 < rows)
            && !write.has_failed();
        let is_abandoned =
            matches!(execution.end, Some((_, Some(_)))) || self.crash_of(execution).is_some();
        let has_effect = || {
            let period = write.start.at..=last.end();
            self.events.iter().any(|event| {
                event.kind.is_row_change()
                    && period.contains(&event.at)
                    && event.request() == execution.request()
            })
        };
        has_changed_rows && is_abandoned && last.position.is_none() && !has_effect()
    }

    /// Returns whether an execution writes the tables of an action later too, as a loop of retries does.
    fn is_written_again(&self, place: Place) -> bool {
        let actions = &self.executions[place.execution].actions;
        let tables = &actions[place.action].action.tables;
        let mut later = actions[place.action + 1..].iter();
        later.any(|it| it.action.kind == ActionEffect::Write && it.action.tables == *tables)
    }
}
