//! All that a system did in one run: its executions, its named events, and the links between them.
//!
//! ```text
//!   sender's action ──starts──▶ Execution ──actions──▶ Event ──▶ a version of an item (`versions`)
//! ```

use super::{
    deliveries::Deliveries,
    executions::{self, Execution, Origin, Performed, REQUEST},
    versions::{self, Version},
};
use crate::{
    base::{fields::Fields, ids::OpId, symbol::Symbol},
    checkers::support::surviving_logs::SurvivingLogs,
    engine::{
        events::{
            custom::{DecodedValue, FactDecoder},
            named::{EventValue, NamedEvent},
        },
        observe::work::Input,
    },
    report::causality::{prelude::*, spans::RunSpans},
    vocabulary::{
        blueprint::{
            architecture::ComponentKind,
            events::{EventKind, is_data},
        },
        system::SurvivingEntries,
    },
};
use std::{cell::OnceCell, collections::BTreeMap};

pub(crate) type Field = (Symbol, EventValue);

pub(crate) fn value_of(fields: &[Field], name: Symbol) -> Option<&EventValue> {
    fields.iter().find(|(known, _)| *known == name).map(|(_, value)| value)
}

pub(crate) fn role_of(run: &Run, node: NodeId) -> &'static str {
    run.catalog.roles[usize::from(run.catalog.role_of[usize::from(node.0)])]
}

/// Returns the kind of the component that a node runs.
pub(crate) fn kind_of(run: &Run, node: NodeId) -> Option<ComponentKind> {
    let role = role_of(run, node);
    let mut components = run.catalog.architecture()?.components.iter();
    components.find(|component| component.role == role).map(|component| component.kind)
}

/// A named event of a system.
#[derive(Clone)]
pub(crate) struct Event {
    pub(crate) at: Time,
    pub(crate) id: EventId,
    pub(crate) node: NodeId,
    pub(crate) name: Symbol,
    /// The handler, table or component that the name begins with.
    pub(crate) owner: &'static str,
    pub(crate) kind: EventKind,
    pub(crate) fields: Vec<Field>,
    /// What it wrote, if it changed a row, a cache entry, a lease or a provider's object.
    pub(crate) version: Option<Version>,
}

impl Event {
    pub(crate) fn of(run: &Run, value: &DecodedValue) -> Option<Self> {
        let NamedEvent { name, fields } = NamedEvent::decode(&value.said)?;
        let (owner, kind) = run.catalog.event_kind(name);
        let at = value.signal.at;
        let id = value.signal.event;
        let node = value.node;
        Some(Self { at, id, node, name, owner, kind, fields, version: None })
    }

    pub(crate) fn get(&self, name: Symbol) -> Option<&EventValue> {
        value_of(&self.fields, name)
    }

    pub(crate) fn request(&self) -> Option<OpId> {
        let EventValue::Int(number) = self.get(REQUEST.into())? else { return None };
        Some(OpId((*number).try_into().ok()?))
    }

    /// Returns whether the first field of its data that `fields` also has is equal there. That field
    /// is usually its key, and a write changes later ones.
    pub(crate) fn agrees(&self, fields: &Fields) -> bool {
        let mut data = self.fields.iter().filter(|(name, _)| is_data(*name));
        data.find_map(|(name, value)| Some(*value == fields.get(*name)?.into())).unwrap_or(true)
    }

    /// Returns whether it reports that a message was turned away, repeated or dropped.
    pub(super) const fn is_setback(&self) -> bool {
        use EventKind::*;
        matches!(
            self.kind,
            Rejected | Duplicate | DeadLettered | Expired | Duplicated | Deduplicated | Ignored
        )
    }

    /// Returns whether it concerns the request of an execution, or else its key.
    pub(crate) fn concerns(&self, execution: &Execution<'_>) -> bool {
        self.request() == execution.request()
            && (execution.request().is_some() || self.agrees(execution.fields))
    }
}

pub(crate) struct Activity<'a> {
    pub(crate) run: &'a Run,
    pub(crate) executions: Vec<Execution<'a>>,
    pub(crate) deliveries: Deliveries<'a>,
    pub(crate) values: Vec<DecodedValue>,
    pub(crate) events: Vec<Event>,
    /// The events that wrote each store, in order.
    pub(crate) stores: Table<Symbol, Vec<usize>>,
    /// The executions that committed a log entry with each term and index, in any database.
    pub(crate) committers: BTreeMap<(u32, u32), Vec<usize>>,
    by_request: BTreeMap<Option<OpId>, Vec<usize>>,
    by_origin: BTreeMap<Origin, Vec<usize>>,
    senders: Vec<OnceCell<Option<Place>>>,
    spans: RunSpans,
    pub(super) logs: SurvivingLogs,
}

impl<'a> Activity<'a> {
    pub(crate) fn of(run: &'a Run) -> Self {
        let values: Vec<_> =
            FactDecoder::all(&run.signals).filter(|value| !value.replayed).collect();
        let executions = executions::of(run);
        let segments: Vec<_> = values
            .iter()
            .filter_map(|it| Some((it.node, it.said.decode::<SurvivingEntries>()?)))
            .collect();
        let mut activity = Self {
            logs: SurvivingLogs::of(&segments),
            run,
            senders: vec![OnceCell::new(); executions.len()],
            executions,
            deliveries: Deliveries::of(run),
            values,
            events: Vec::new(),
            stores: Table::new(),
            committers: BTreeMap::new(),
            by_request: BTreeMap::new(),
            by_origin: BTreeMap::new(),
            spans: RunSpans::of(run),
        };
        for (index, execution) in activity.executions.iter().enumerate() {
            activity.by_request.entry(execution.request()).or_default().push(index);
            activity.by_origin.entry(execution.origin()).or_default().push(index);
            for position in execution.actions.iter().filter_map(|action| action.position) {
                activity.committers.entry(position).or_default().push(index);
            }
        }
        (activity.events, activity.stores) = versions::events(&activity);
        activity
    }

    pub(crate) fn action(&self, Place { execution, action }: Place) -> &Performed<'a> {
        &self.executions[execution].actions[action]
    }

    pub(super) fn is_of_cache(&self, place: Place) -> bool {
        let target = self.action(place).action.target;
        target.and_then(|node| kind_of(self.run, node)) == Some(ComponentKind::Cache)
    }

    /// Returns the tables and other stores that an action uses.
    pub(super) fn stores_of(&self, place: Place) -> Vec<Symbol> {
        let action = self.action(place).action;
        let selections = action.reads.iter().chain(&action.writes);
        action.tables.iter().copied().chain(selections.map(|it| it.store)).collect()
    }

    /// Returns whether an execution was running at the time of an event that concerns it.
    pub(crate) fn is_running_for(&self, index: usize, event: &Event) -> bool {
        let execution = &self.executions[index];
        (execution.start.at..=self.end_of(execution)).contains(&event.at)
            && event.concerns(execution)
    }

    /// Returns the action for which each execution on a node was waiting at a time.
    pub(crate) fn open_actions(&self, node: NodeId, at: Time) -> impl Iterator<Item = Place> {
        let all = self.executions.iter().enumerate();
        let running = all.filter(move |(_, it)| it.node == node && at < self.end_of(it));
        running.filter_map(move |(index, _)| {
            self.places(index)
                .find(|it| (self.action(*it).start.at..self.action(*it).end()).contains(&at))
        })
    }

    /// Returns the first earlier event of the same node, name and fields.
    pub(crate) fn first_copy(&self, index: usize) -> Option<usize> {
        let own = &self.events[index];
        let mut earlier = self.events[..index].iter();
        earlier.position(|it| (it.node, it.name, &it.fields) == (own.node, own.name, &own.fields))
    }

    /// Returns the executions that a request caused, or with `None` those that timers caused.
    pub(crate) fn of_request(&self, request: Option<OpId>) -> &[usize] {
        self.by_request.get(&request).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn places(
        &self,
        execution: usize,
    ) -> impl DoubleEndedIterator<Item = Place> + use<> {
        (0..self.executions[execution].actions.len()).map(move |action| Place { execution, action })
    }

    /// Returns the action that sent an execution its input.
    pub(crate) fn sender(&self, index: usize) -> Option<Place> {
        *self.senders[index].get_or_init(|| self.find_sender(index))
    }

    /// Returns the executions that have the origin of this one.
    fn related(&self, index: usize) -> &[usize] {
        &self.by_origin[&self.executions[index].origin()]
    }

    fn find_sender(&self, index: usize) -> Option<Place> {
        let execution = &self.executions[index];
        let earlier = self.related(index).iter().filter(|other| **other < index);
        let sends = |place: &Place| {
            let Performed { action, start, .. } = self.action(*place);
            start.at <= execution.start.at && action.starts.contains(&execution.name)
        };
        let likeness = |place: &Place| {
            let sent = self.action(*place);
            let is_sent = |(name, value): &(_, _)| sent.action.fields.get(*name) == Some(*value);
            (execution.fields.iter().filter(is_sent).count(), sent.start.at)
        };
        earlier.flat_map(|other| self.places(*other)).filter(sends).max_by_key(likeness)
    }

    /// Returns the executions that an action started.
    pub(crate) fn receivers(&self, place: Place) -> impl Iterator<Item = usize> {
        let starts = &self.action(place).action.starts;
        self.related(place.execution).iter().copied().filter(move |&other| {
            starts.contains(&self.executions[other].name) && self.sender(other) == Some(place)
        })
    }

    /// Returns the latest earlier execution of the same handler that had the same input.
    pub(crate) fn previous_delivery(&self, index: usize) -> Option<usize> {
        let own = Some(&self.executions[index]).filter(|own| own.input != Input::Tick)?;
        self.related(index).iter().copied().rfind(|&other| {
            let earlier = &self.executions[other];
            other < index && earlier.name == own.name && earlier.fields == own.fields
        })
    }

    /// Returns the time of the crash that cut an execution off.
    pub(crate) fn crash_of(&self, execution: &Execution<'_>) -> Option<Time> {
        let (last, _) = execution.last_note();
        let crashes = self.spans.down.iter().filter(|down| down.subject.node == execution.node);
        crashes.map(|down| down.since).find(|since| last <= *since && execution.end.is_none())
    }

    /// Returns the time up to which an execution was running.
    pub(crate) fn end_of(&self, execution: &Execution<'_>) -> Time {
        execution
            .end
            .map(|(note, _)| note.at)
            .or_else(|| self.crash_of(execution))
            .unwrap_or(Time::MAX)
    }

    /// Returns the time from a moment of an action to its end.
    pub(crate) fn time_since(&self, since: Time, place: Place) -> Duration {
        let end = self.action(place).end().min(self.end_of(&self.executions[place.execution]));
        end.min(self.run.end.end).saturating_since(since)
    }

    /// Returns the length of a slow access to a store that no retry, lock or pause explains. A session
    /// repeats a lost message without a retry of its action.
    pub(crate) fn stall(&self, place: Place) -> Option<Duration> {
        let performed = self.action(place);
        let time = performed.answer?.0.at.saturating_since(performed.start.at);
        let is_explained = || {
            performed.has_failed()
                || performed.blocked.is_some()
                || self.pause_within(place).is_some()
        };
        (performed.is_access() && LONG <= time && !is_explained()).then_some(time)
    }

    /// Returns the start of a pause that began while an action was open.
    fn pause_within(&self, place: Place) -> Option<Time> {
        let node = self.executions[place.execution].node;
        let performed = self.action(place);
        let pauses = self.spans.paused.iter().filter(|pause| pause.subject == node);
        pauses
            .map(|pause| pause.since)
            .find(|since| (performed.start.at..performed.end()).contains(since))
    }

    pub(crate) fn waited_long(&self, place: Place) -> bool {
        self.action(place).blocked.is_some_and(|(note, _)| LONG <= self.time_since(note.at, place))
    }
}
