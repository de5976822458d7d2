//! The versions of a system's items, their writers, and the versions that a read saw or missed.
//!
//! ```text
//!   accounts, id 1:   v1 ───────── v2 ──────────── v3
//!   a read                  ▲ saw v1, missed v2 ──────▶ the write that it feeds
//! ```
//!
//! A read saw the versions from before its store answered, unless its values are those of an older
//! one, as on a standby or in a snapshot. That needs only the events and the answers, so it also works
//! for a database whose statements are opaque.

use super::{
    activity::{Activity, Event, Field, kind_of, value_of},
    executions::{Performed, REQUEST},
};
use crate::{
    base::{fields::Fields, symbol::Symbol},
    engine::{
        events::named::EventValue,
        observe::work::{ActionEffect, Selection},
    },
    report::causality::prelude::*,
    vocabulary::{
        blueprint::{
            architecture::ComponentKind,
            events::{EventKind, is_data},
            tables::TableShape,
        },
        system::{CommitId, RowChanged, RowCommitted},
    },
};
use std::{cell::OnceCell, cmp::Reverse, collections::BTreeMap};

/// The state of an item after a write.
#[derive(Clone)]
pub(crate) struct Version {
    pub(crate) store: Symbol,
    /// The event of the item's previous version.
    pub(crate) previous: Option<usize>,
    /// Empty if the item did not exist.
    pub(crate) before: Vec<Field>,
    /// For a deletion, the item that it removed.
    pub(crate) after: Vec<Field>,
    /// Only rows have these.
    pub(crate) key: Vec<Symbol>,
    pub(crate) commit: Option<CommitId>,
    /// Whether it is a row, and its field `request` is not a column that a schema declares.
    pub(crate) names_request: bool,
    /// The hidden id of a SQL row, or the item's key. A provider's effects have none.
    pub(super) item: Option<EventValue>,
    writer: OnceCell<Option<Place>>,
}

/// The evidence that an action wrote a version. The fields are compared in order, and the greatest wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "independent criteria of a sort key")]
struct WriterRank {
    has_position: bool,
    is_own: bool,
    is_open: bool,
    is_named: bool,
    is_answered: bool,
    delay_nanos: Reverse<u64>,
}

fn fields_of(fields: &Fields) -> Vec<Field> {
    fields.iter().map(|(name, value)| (name, value.into())).collect()
}

pub(super) fn is_selected(row: &[Field], selection: &Selection) -> bool {
    // A statement can give a number as a text.
    let is_equal = |own: &EventValue, fixed: EventValue| match (own, &fixed) {
        (EventValue::Int(own), EventValue::Int(fixed)) => own == fixed,
        _ => own.to_string() == fixed.to_string(),
    };
    selection
        .fixed
        .iter()
        .all(|(name, value)| value_of(row, name).is_some_and(|own| is_equal(own, value.into())))
}

impl Version {
    fn new(store: Symbol, item: Option<EventValue>, after: Vec<Field>) -> Self {
        Self {
            store,
            previous: None,
            before: Vec::new(),
            after,
            key: Vec::new(),
            commit: None,
            names_request: false,
            item,
            writer: OnceCell::new(),
        }
    }

    /// Returns the columns that differ from the previous version, including those that became NULL.
    pub(crate) fn changed(&self) -> impl Iterator<Item = Symbol> {
        let removed = self.before.iter().filter(|(name, _)| value_of(&self.after, *name).is_none());
        let differs = |field: &&Field| !self.before.contains(field);
        self.after
            .iter()
            .filter(differs)
            .chain(removed)
            .map(|(name, _)| *name)
            .filter(|name| is_data(*name))
    }

    pub(crate) fn is_in(&self, selection: &Selection) -> bool {
        self.store == selection.store && is_selected(&self.after, selection)
            || self.was_in(selection)
    }

    /// Returns whether the item's previous version was in a selection.
    pub(crate) fn was_in(&self, selection: &Selection) -> bool {
        self.store == selection.store
            && !self.before.is_empty()
            && is_selected(&self.before, selection)
    }

    fn is_written_by(&self, write: &Performed<'_>) -> bool {
        write.writes().iter().any(|selection| self.is_in(selection))
    }

    /// Triggers and cascades write tables that a statement does not name.
    fn may_follow_from(&self, write: &Performed<'_>) -> bool {
        self.commit.is_some() && write.is_opaque() && !write.writes().is_empty()
    }

    pub(crate) fn is_of_item(&self, other: &Self) -> bool {
        self.store == other.store && self.item.is_some() && self.item == other.item
    }

    /// Completes a row's version. The first update of a row follows its seed.
    fn place_in(&mut self, shape: &TableShape, kind: EventKind) {
        self.key.clone_from(&shape.key);
        self.names_request = shape.is_keyed || !shape.columns.contains(&REQUEST.into());
        if self.previous.is_some() || kind == EventKind::Inserted {
            return;
        }
        let is_same = |(id, row): &&(u64, Fields)| match &shape.key[..] {
            _ if shape.is_keyed => true,
            [] => self.item == Some(EventValue::Int(*id as i64)),
            key => key.iter().all(|name| {
                row.get(*name).map(Into::into).as_ref() == value_of(&self.after, *name)
            }),
        };
        let Some((_, seed)) = shape.seed.iter().find(is_same) else { return };
        // A keyed row also stores the fields of its first writer, which are no change.
        let inherited =
            self.after.iter().filter(|(name, _)| shape.is_keyed && seed.get(*name).is_none());
        self.before = inherited.cloned().chain(fields_of(seed)).collect();
    }
}

/// Returns the named events of a run with their versions, and the events that wrote each store.
pub(crate) fn events(activity: &Activity<'_>) -> (Vec<Event>, Table<Symbol, Vec<usize>>) {
    let mut events = Vec::<Event>::new();
    let mut shapes = Table::<Symbol, TableShape>::new();
    let system = activity.run.catalog.blueprint().expect("the run is of a system");
    for value in &activity.values {
        if let Some(event) = Event::of(activity.run, value) {
            events.push(Event { version: effect_version(activity, &event), ..event });
        }
        // A row's event directly precedes its facts.
        let Some(event) = events.last_mut().filter(|event| event.kind.is_row_change()) else {
            continue;
        };
        let (table, commit, item, row) = if let Some(keyed) = value.said.decode::<RowCommitted>() {
            (keyed.table, keyed.commit, None, fields_of(&keyed.row))
        } else if let Some(changed) = value.said.decode::<RowChanged>() {
            (
                changed.table,
                changed.commit,
                Some(EventValue::Int(changed.id as i64)),
                event.fields.clone(),
            )
        } else {
            continue;
        };
        let shape = shapes.or_insert_with(table, || system.table_shape(table).unwrap_or_default());
        let item = item.or_else(|| value_of(&row, *shape.key.first()?).cloned());
        if event.owner == table.as_str() {
            event.version =
                Some(Version { commit: Some(commit), ..Version::new(table, item, row) });
        }
    }
    let mut stores = Table::<Symbol, Vec<usize>>::new();
    let mut latest = BTreeMap::new();
    for index in 0..events.len() {
        let Some(mut version) = events[index].version.take() else { continue };
        version.previous =
            version.item.clone().and_then(|item| latest.insert((version.store, item), index));
        let previous = version.previous.map(|previous| &events[previous]);
        let kept = previous.filter(|previous| previous.kind != EventKind::Deleted);
        version.before = kept
            .and_then(|kept| kept.version.as_ref())
            .map_or(Vec::new(), |kept| kept.after.clone());
        if let Some(shape) = shapes.get(&version.store) {
            version.place_in(shape, events[index].kind);
        }
        stores.entry_or_default(version.store).push(index);
        events[index].version = Some(version);
    }
    (events, stores)
}

/// Returns the version that an event of a cache, a lease service or a provider has written.
fn effect_version(activity: &Activity<'_>, event: &Event) -> Option<Version> {
    let is_lookup = matches!(event.name.as_str().strip_prefix(event.owner), Some(".hit" | ".miss"));
    match kind_of(activity.run, event.node)? {
        ComponentKind::External if event.kind == EventKind::Other => {
            Some(Version::new(event.name, None, event.fields.clone()))
        }
        ComponentKind::Cache if is_lookup => None,
        ComponentKind::Cache | ComponentKind::Lease if event.kind == EventKind::Other => {
            let version = Version::new(event.owner.into(), None, event.fields.clone());
            // A write that has timed out can still take effect.
            let write = (activity.writes_of(&version, event).map(|place| activity.action(place)))
                .find(|write| event.at <= write.end() || write.has_failed())?;
            let written = write.action.writes.iter().find(|it| version.is_in(it))?;
            let item = written.fixed.iter().next().map(|(_, key)| key.into());
            Some(Version { item, ..version })
        }
        _ => None,
    }
}

impl Activity<'_> {
    pub(crate) fn version(&self, event: usize) -> &Version {
        self.events[event].version.as_ref().expect("the event has written an item")
    }

    /// Returns an event, and those of the earlier versions of its item.
    pub(crate) fn history(&self, event: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(event), |event| self.version(*event).previous)
    }

    /// Returns the actions of an event's request that began before it and may have written its version.
    fn writes_of(&self, version: &Version, event: &Event) -> impl Iterator<Item = Place> {
        let known =
            version.commit.as_ref().and_then(|it| self.committers.get(&(it.term, it.index)));
        let is_own = |all: &&Vec<usize>| {
            all.iter().any(|it| self.executions[*it].request() == event.request())
        };
        let executions =
            known.filter(is_own).map_or(self.of_request(event.request()), Vec::as_slice).iter();
        let executions =
            executions.take_while(|index| self.executions[**index].start.at <= event.at);
        executions.flat_map(|index| self.places(*index)).filter(|place| {
            let write = self.action(*place);
            write.start.at <= event.at
                && write.rows() != Some(0)
                && !write.is_undone
                && (version.is_written_by(write) || version.may_follow_from(write))
        })
    }

    /// Returns the last action of a statement's transaction, which commits it.
    pub(crate) fn commit_of(&self, place: Place) -> Place {
        Place { action: self.action(place).commit, ..place }
    }

    /// Returns the action that wrote a version.
    pub(crate) fn writer(&self, index: usize) -> Option<Place> {
        *self.version(index).writer.get_or_init(|| self.find_writer(index))
    }

    /// Returns whether a version has a new value in a wanted column, or the same value written again.
    pub(crate) fn has_written(&self, index: usize, is_wanted: &dyn Fn(Symbol) -> bool) -> bool {
        let version = self.version(index);
        if self.events[index].kind != EventKind::Updated || version.changed().any(is_wanted) {
            return true;
        }
        let writes = self.writer(index).map_or(&[][..], |place| &self.action(place).action.writes);
        match writes.iter().find(|selection| selection.store == version.store) {
            Some(selection) => selection.columns.iter().flatten().copied().any(is_wanted),
            None => version.changed().next().is_none(),
        }
    }

    fn find_writer(&self, index: usize) -> Option<Place> {
        let writes = self.writes_of(self.version(index), &self.events[index]);
        let ranked = writes.filter_map(|place| Some((self.writer_rank(place, index)?, place)));
        ranked.max().map(|(_, place)| place).or_else(|| self.committer(index))
    }

    /// Returns `None` if the action cannot have written the version.
    fn writer_rank(&self, place: Place, index: usize) -> Option<WriterRank> {
        let event = &self.events[index];
        let write = self.action(place);
        let commit = self.action(self.commit_of(place));
        let is_open = (commit.start.at..=commit.end()).contains(&event.at);
        // A call that has timed out can still take effect.
        let is_possible = match (commit.position, &self.version(index).commit) {
            (Some(position), Some(own)) => position == (own.term, own.index),
            _ => is_open || commit.has_failed(),
        };
        if !is_possible {
            return None;
        }

        let served_at = self.served_at(self.commit_of(place));
        Some(WriterRank {
            has_position: commit.position.is_some(),
            is_own: event.kind.is_row_change() || event.agrees(&write.action.fields),
            is_open,
            is_named: self.version(index).is_written_by(write),
            is_answered: commit.answer.is_some(),
            delay_nanos: Reverse(served_at.as_nanos().abs_diff(event.at.as_nanos())),
        })
    }

    /// Returns the statement that committed a version. A query can write through a function.
    fn committer(&self, index: usize) -> Option<Place> {
        let commit = self.version(index).commit.as_ref()?;
        let position = (commit.term, commit.index);
        let places = self.committers.get(&position)?.iter().flat_map(|it| self.places(*it));
        let own = places.filter(|place| {
            let last = self.action(self.commit_of(*place));
            last.position == Some(position)
                && (last.start.at..=last.end()).contains(&self.events[index].at)
        });
        own.max_by_key(|place| self.action(*place).action.kind != ActionEffect::Commit)
    }

    /// Returns the versions that can change the result of a read: those before its snapshot, and
    /// those after it.
    pub(crate) fn split_at_read(&self, place: Place, selection: &Selection) -> [Vec<usize>; 2] {
        let affects = |index: &usize| {
            self.version(*index).is_in(selection)
                && self.has_written(*index, &|name| selection.has_column(name))
        };
        let mut seen: Vec<usize> = self
            .stores
            .get(&selection.store)
            .into_iter()
            .flatten()
            .copied()
            .filter(affects)
            .collect();
        let read = self.action(place);
        let served_at = self.served_at(place);
        let latest = seen.partition_point(|index| self.events[*index].at <= served_at);
        // A statement that has waited for a lock runs at the time of its holder's commit.
        let by_time = match read.blocked {
            Some(_) => latest,
            None => seen.partition_point(|index| self.events[*index].at < served_at),
        };
        let is_one_item =
            seen.windows(2).all(|pair| self.version(pair[0]).item == self.version(pair[1]).item);
        let state = |count: &usize| match count.checked_sub(1) {
            Some(last) => &self.version(seen[last]).after[..],
            None => seen.first().map_or(&[][..], |first| &self.version(*first).before),
        };
        let mut counts = (0..=latest).rev().filter(|_| is_one_item && !read.is_write());
        let count =
            counts.find(|count| has_returned(read, selection, state(count))).unwrap_or(by_time);
        let missed = seen.split_off(count);
        [seen, missed]
    }

    /// Returns the versions that an action wrote.
    pub(super) fn versions_of(&self, place: Place) -> impl Iterator<Item = usize> {
        let write = self.action(place);
        let request = self.executions[place.execution].request();
        let commit = self.action(self.commit_of(place));
        let until = if commit.has_failed() { Time::MAX } else { commit.end() };
        let first = self.events.partition_point(|event| event.at < write.start.at);
        let is_write = !write.writes().is_empty();
        (first..self.events.len())
            .take_while(move |index| is_write && self.events[*index].at <= until)
            .filter(move |it| {
                self.events[*it].version.is_some() && self.events[*it].request() == request
            })
            .filter(move |index| self.writer(*index) == Some(place))
    }

    /// Returns the time at which a store sent the answer to an action.
    pub(crate) fn served_at(&self, place: Place) -> Time {
        let performed = self.action(place);
        let Some((note, _)) = performed.answer else { return performed.start.at };
        let delivery = self.run.entry(note.event).filter(|entry| entry.kind == TraceKind::Deliver);
        delivery.and_then(|entry| self.run.entry(entry.cause)).map_or(note.at, |send| send.at)
    }
}

/// Returns whether a read has returned the values of this row.
fn has_returned(read: &Performed<'_>, selection: &Selection, row: &[Field]) -> bool {
    let is_read = |name: Symbol| {
        is_data(name) && selection.has_column(name) && selection.fixed.get(name).is_none()
    };
    let columns = row.iter().filter(|(name, _)| is_read(*name));
    let equal =
        columns.filter_map(|(name, value)| Some(*value == read.returned?.0.get(*name)?.into()));
    equal.reduce(|one, other| one && other).unwrap_or(false)
}
