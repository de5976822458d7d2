//! Turns the signals of a run into named events.
//!
//! ```text
//!   Signal ──is its name selected?──▶ Record { kind, numbers } ──field(name)──▶ Value
//! ```
//!
//! An event is stored as the numbers that carried it, and a field is decoded only when a rule reads
//! it. A signal whose name no rule mentions costs one lookup. Facts that are replayed at boot are
//! not events.

use super::{
    event_types::{EventTypes, General, NODE, OUTCOMES},
    model::{EventIndex, Events, Field},
    requests::numbers_of,
    value::Value,
};
use crate::{
    base::{
        ids::{ClientId, EventId},
        order::Order as _,
        symbol::Symbol,
        table::Set,
    },
    checkers::{Citation, CitedEvent, prelude::*},
    engine::events::{
        custom::{CustomValue, DecodedValue, NumberCursor, ValueRole, is_continuation},
        derived::{Decoding, DerivedField, FactKind, Origin},
        named::{EVENT, find_in_map, take_map},
        request_kinds::RequestKind,
    },
    vocabulary::{blueprint::events::EventKind, sentences::describe_event, servers::CALL_RESULT},
};
use std::sync::Arc;

/// A recorded event, and the position of its name among the selected ones.
type Selected = (EventIndex, usize);

#[derive(Clone, Copy, Debug)]
enum RecordKind {
    /// An emitted event. Its numbers are its name and a map.
    Named(NodeId),
    /// An index into [`EventTypes::derived`].
    Derived(NodeId, u16),
    /// An index into [`EventTypes::requests`], and the outcome if this is the response.
    Client(ClientId, u16, Option<OpOutcome>),
    General(Option<NodeId>, General),
}

#[derive(Clone, Copy, Debug)]
struct Record {
    at: Time,
    event: EventId,
    kind: RecordKind,
    op: OpId,
    /// The range of [`Recorder::numbers`].
    numbers: (u32, u32),
}

/// For each origin of events, the position of its name among the selected ones.
#[derive(Debug)]
struct Selection {
    general: [Option<usize>; General::ALL.len()],
    /// With the index into [`EventTypes::derived`].
    facts: [Option<(u16, usize)>; FactKind::COUNT],
    custom: Vec<(Origin, u16, usize)>,
    /// `None` selects every emitted event.
    named: Option<Vec<Symbol>>,
    /// The name of the results of real programs' calls, if responses are selected.
    result: Option<Symbol>,
}

/// The selected events of one run.
#[derive(Clone, Debug)]
pub(crate) struct Recorder {
    types: Arc<EventTypes>,
    selection: Arc<Selection>,
    records: Vec<Record>,
    numbers: Vec<i64>,
    decoder: FactDecoder,
    /// The request of each operation that has not ended.
    pending: Table<OpId, EventIndex>,
    /// The numbers of the next response, if it has fields besides those of its request.
    answered: Option<(u32, u32)>,
    /// Whether the last record is a custom request, whose fields follow in the next signals.
    awaits_fields: bool,
    faults_ended_at: Option<Time>,
    is_idle: bool,
    /// The emitted names, if the protocol declares none.
    emitted: Set<Symbol>,
}

impl Recorder {
    /// Records all events of a run.
    pub(crate) fn of(types: Arc<EventTypes>, signals: &[Signal]) -> Self {
        let mut recorder = Self::new(types, None);
        signals.iter().for_each(|signal| _ = recorder.feed(signal));
        recorder
    }

    /// Creates a recorder for the events with these names.
    pub(crate) fn selecting(types: Arc<EventTypes>, names: &[&str]) -> Self {
        Self::new(types, Some(names))
    }

    fn new(types: Arc<EventTypes>, names: Option<&[&str]>) -> Self {
        let position = |name| names.map_or(Some(0), |all| all.iter().position(|it| *it == name));
        let mut selection = Selection {
            general: General::ALL
                .map(|it| position(it.name()).filter(|_| types.general.contains(&it))),
            facts: [None; FactKind::COUNT],
            custom: Vec::new(),
            named: names.map(|names| names.iter().map(|name| Symbol::new(name)).collect()),
            result: position(General::Response.name())
                .filter(|_| types.catalog.has_hosts())
                .map(|_| Symbol::new(CALL_RESULT)),
        };
        for (index, event) in (0..).zip(&types.derived) {
            match (event.origin, position(event.name)) {
                (_, None) => {}
                (Origin::Fact(kind), Some(name)) => {
                    selection.facts[kind as usize] = Some((index, name));
                }
                (origin, Some(name)) => selection.custom.push((origin, index, name)),
            }
        }
        Self {
            types,
            selection: Arc::new(selection),
            records: Vec::new(),
            numbers: Vec::new(),
            decoder: FactDecoder::default(),
            pending: Table::new(),
            answered: None,
            awaits_fields: false,
            faults_ended_at: None,
            is_idle: true,
            emitted: Set::new(),
        }
    }

    pub(crate) fn clear(&mut self) {
        self.records.clear();
        self.numbers.clear();
        self.pending.clear();
        self.emitted.clear();
        self.answered = None;
        self.decoder = FactDecoder::default();
        (self.awaits_fields, self.faults_ended_at, self.is_idle) = (false, None, true);
    }

    pub(crate) fn types(&self) -> &EventTypes {
        &self.types
    }

    pub(crate) fn indices(&self) -> std::ops::Range<EventIndex> {
        0..self.records.len() as EventIndex
    }

    /// Returns whether no client has invoked an operation and no node has reported any work.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_idle
    }

    /// Returns the emitted names in alphabetical order, if the protocol declares none.
    pub(super) fn names_seen(&self) -> Vec<String> {
        let mut names: Vec<_> = self.emitted.iter().map(ToString::to_string).collect();
        names.order();
        names
    }

    /// Consumes a signal. Returns the selected event that it completes, if any.
    #[inline]
    pub(crate) fn feed(&mut self, signal: &Signal) -> Option<Selected> {
        self.feed_parts(signal, &[])
    }

    /// Like [`Self::feed`], for a signal and its continuations.
    #[inline]
    pub(super) fn feed_parts(&mut self, signal: &Signal, rest: &[Signal]) -> Option<Selected> {
        match signal.what {
            SignalKind::Stated(node, fact) => {
                self.is_idle = self.is_idle && !self.is_work(fact);
                let Some((kind, numbers)) = FactKind::split(fact) else {
                    return self.feed_custom(signal, fact, rest);
                };
                let (index, name) = self.selection.facts[kind as usize]?;
                Some((self.push(signal, RecordKind::Derived(node, index), OpId(0), &numbers), name))
            }
            SignalKind::Invoked(op, client, operation) => {
                self.request(signal, op, client, operation)
            }
            SignalKind::Ended(op, outcome) => self.response(signal, op, outcome),
            SignalKind::Crashed(node) => self.general(signal, Some(node), General::Crashed),
            SignalKind::Booted(node) => self.general(signal, Some(node), General::Booted),
            SignalKind::Healed if !signal.leaves_node_down(self.faults_ended_at) => {
                self.faults_ended_at = Some(signal.at);
                self.general(signal, None, General::FaultsEnded)
            }
            SignalKind::Replayed(..) | SignalKind::Disturbed | SignalKind::Healed => None,
        }
    }

    /// Returns whether a fact ends idleness. A system reports elections and its final state even if
    /// it has no work, so only the start of a handler counts there.
    fn is_work(&self, fact: Fact) -> bool {
        let starts_handler = |name: i64| {
            self.types.catalog.event_kind(Symbol::from_bits(name as u64)).1 == EventKind::Started
        };
        !self.types.catalog.is_system()
            || matches!(fact, Fact::Own { kind, value, .. } if kind == EVENT.kind && starts_handler(value))
    }

    fn store(&mut self, numbers: &[i64]) -> (u32, u32) {
        let start = self.numbers.len() as u32;
        self.numbers.extend_from_slice(numbers);
        (start, self.numbers.len() as u32)
    }

    fn push(&mut self, signal: &Signal, kind: RecordKind, op: OpId, numbers: &[i64]) -> EventIndex {
        let numbers = self.store(numbers);
        self.records.push(Record { at: signal.at, event: signal.event, kind, op, numbers });
        self.records.len() as EventIndex - 1
    }

    fn general(
        &mut self,
        signal: &Signal,
        node: Option<NodeId>,
        event: General,
    ) -> Option<Selected> {
        let name = self.selection.general[event as usize]?;
        Some((self.push(signal, RecordKind::General(node, event), OpId(0), &[]), name))
    }

    fn request(
        &mut self,
        signal: &Signal,
        op: OpId,
        client: ClientId,
        operation: Operation,
    ) -> Option<Selected> {
        self.is_idle = false;
        let [request, response, ..] = self.selection.general;
        request.or(response)?;
        let kind = RequestKind::of(operation);
        let known = &self.types.requests;
        let index = known.iter().position(|it| it.kind.is(kind)).unwrap_or(known.len() - 1);
        let record = RecordKind::Client(client, index as u16, None);
        let event = self.push(signal, record, op, &numbers_of(operation));
        if response.is_some() {
            self.pending.insert(op, event);
        }
        self.awaits_fields = kind.is_word();
        request.filter(|_| !self.awaits_fields).map(|name| (event, name))
    }

    fn response(&mut self, signal: &Signal, op: OpId, outcome: OpOutcome) -> Option<Selected> {
        let name = self.selection.general[General::Response as usize]?;
        let request = self.records[self.pending.remove(&op)? as usize];
        let RecordKind::Client(client, index, _) = request.kind else { return None };
        let kind = RecordKind::Client(client, index, Some(outcome));
        let numbers = self.answered.take().unwrap_or(request.numbers);
        self.records.push(Record { at: signal.at, event: signal.event, kind, numbers, op });
        Some((self.records.len() as EventIndex - 1, name))
    }

    fn named_position(&self, name: i64) -> Option<usize> {
        let name = Symbol::from_bits(name as u64);
        let selected = self.selection.named.as_ref();
        selected.map_or(Some(0), |names| names.iter().position(|known| *known == name))
    }

    fn feed_custom(&mut self, signal: &Signal, fact: Fact, rest: &[Signal]) -> Option<Selected> {
        let Fact::Own { kind, value, .. } = fact else { return None };
        // The decoder ignores the continuations of a value whose first part it did not get.
        if kind == EVENT.kind {
            if self.types.is_open {
                self.emitted.insert(Symbol::from_bits(value as u64));
            }
            if self.selection.result.is_none_or(|result| result.bits() != value as u64) {
                self.named_position(value)?;
            }
        } else if !is_continuation(kind) && !self.awaits_fields {
            self.selection.custom.iter().find(|(origin, ..)| origin.tag() == Some(kind))?;
        }
        let DecodedValue { signal, node, role, said: CustomValue { kind, numbers }, .. } =
            self.decoder.feed_parts(signal, rest)?.clone();
        let op = match role {
            ValueRole::Asks(_) => return self.complete_request(&numbers),
            ValueRole::Answers(op) if kind == EVENT.kind => {
                self.answered = self.join_result(op, &numbers);
                return None;
            }
            ValueRole::Answers(op) => Some(op),
            ValueRole::States => None,
        };
        let (record, name) = if kind == EVENT.kind {
            (RecordKind::Named(node), self.named_position(*numbers.first()?)?)
        } else {
            let own = if op.is_some() { Origin::Response(kind) } else { Origin::Custom(kind) };
            let fits = |origin: Origin| origin == own || origin == Origin::CustomOrResponse(kind);
            let &(_, index, name) = self.selection.custom.iter().find(|it| fits(it.0))?;
            (RecordKind::Derived(node, index), name)
        };
        Some((self.push(&signal, record, op.unwrap_or_default(), &numbers), name))
    }

    /// Stores the fields of a call together with those of its result. Both are a name and a map.
    fn join_result(&mut self, op: OpId, result: &[i64]) -> Option<(u32, u32)> {
        let mut joined = self.record(*self.pending.get(&op)?).1.to_vec();
        let [_, count, fields @ ..] = result else { return None };
        *joined.get_mut(1)? += count;
        joined.extend(fields);
        Some(self.store(&joined))
    }

    fn complete_request(&mut self, numbers: &[i64]) -> Option<Selected> {
        std::mem::take(&mut self.awaits_fields).then_some(())?;
        let numbers = self.store(numbers);
        self.records.last_mut()?.numbers = numbers;
        let name = self.selection.general[General::Request as usize]?;
        Some((self.records.len() as EventIndex - 1, name))
    }

    fn record(&self, event: EventIndex) -> (&Record, &[i64]) {
        let record = &self.records[event as usize];
        (record, &self.numbers[record.numbers.0 as usize..record.numbers.1 as usize])
    }

    /// Returns the emitted events of this name.
    pub(super) fn emitted_as(&self, name: Symbol) -> impl Iterator<Item = EventIndex> {
        self.indices().filter(move |event| {
            let (record, numbers) = self.record(*event);
            matches!(record.kind, RecordKind::Named(_)) && numbers[0] as u64 == name.bits()
        })
    }

    /// Returns the simulation event that produced an event.
    pub(crate) fn event_id(&self, event: EventIndex) -> EventId {
        self.record(event).0.event
    }

    /// Returns the node that emitted an event. Requests and responses have none.
    pub(crate) fn node(&self, event: EventIndex) -> Option<NodeId> {
        match self.record(event).0.kind {
            RecordKind::Named(node) | RecordKind::Derived(node, _) => Some(node),
            RecordKind::General(node, _) => node,
            RecordKind::Client(..) => None,
        }
    }

    /// Returns all fields of an event, with `node` last.
    pub(crate) fn fields(&self, event: EventIndex) -> Vec<(&'static str, Value<'_>)> {
        let (record, numbers) = self.record(event);
        let listed = |fields: &[DerivedField]| fields.iter().map(|field| field.0).collect();
        let mapped = || {
            let map = take_map(&mut NumberCursor(numbers.get(1..).unwrap_or_default()));
            map.into_iter().flatten().map(|(name, _)| name.as_str()).collect()
        };
        let names: Vec<&'static str> = match record.kind {
            RecordKind::Named(_) => mapped(),
            RecordKind::Derived(_, index) => listed(self.types.derived[usize::from(index)].fields),
            RecordKind::Client(_, index, _) => {
                let request = &self.types.requests[usize::from(index)];
                let own = if request.is_call() { mapped() } else { listed(request.fields) };
                [vec!["op", "operation"], own, vec!["outcome", "result", "client"]].concat()
            }
            RecordKind::General(..) => Vec::new(),
        };
        let mut fields: Vec<(&'static str, Value<'_>)> = Vec::new();
        for name in names.into_iter().chain([NODE]) {
            if fields.iter().all(|(known, _)| *known != name) {
                let value = self.field(event, &Field::named(name));
                fields.extend(value.map(|value| (name, value)));
            }
        }
        fields
    }

    /// Returns the name and fields of an event.
    pub(crate) fn cited_event(&self, event: EventIndex) -> CitedEvent {
        let fields = self.fields(event).into_iter().map(|(name, value)| (name, (&value).into()));
        CitedEvent { signal: None, name: self.name(event).to_owned(), fields: fields.collect() }
    }

    /// Returns the event for which `cite` gives this citation.
    pub(crate) fn find_cited(
        &self,
        citation: &Citation,
        cite: impl Fn(EventIndex) -> Citation,
    ) -> Option<EventIndex> {
        self.indices().find(|&it| self.event_id(it) == citation.event && cite(it) == *citation)
    }

    fn decode(&self, event: EventIndex, fields: &[DerivedField], name: &str) -> Option<Value<'_>> {
        let &(_, index, decoding) = fields.iter().find(|field| field.0 == name)?;
        let (record, numbers) = self.record(event);
        let catalog = &self.types.catalog;
        let number = *numbers.get(index)?;
        Some(match decoding {
            Decoding::Unsigned if number < 0 => Value::Text((number as u64).to_string().into()),
            Decoding::Signed | Decoding::Unsigned => Value::Int(number),
            Decoding::NodeName => Value::from_text(catalog.nodes.get(number as usize)?),
            Decoding::ClientName => Value::Text(ClientId(number as u16).to_string().into()),
            Decoding::StepName => Value::from_text(catalog.saga_steps.get(number as usize)?),
            Decoding::Interned => Value::from_text(Symbol::from_bits(number as u64).as_str()),
            Decoding::Choice(names) => Value::Text(names[number as usize % names.len()].into()),
            Decoding::Quotient(divisor) => Value::Int(number / divisor),
            Decoding::Remainder(divisor) => Value::Int(number % divisor),
            Decoding::Flag(mask) => Value::Bool(number & mask != 0),
            Decoding::OperationId => Value::Int(record.op.0.into()),
        })
    }

    /// Reads a field of a request or response. Only `operation` and `outcome` hide the request's
    /// own fields.
    fn client_field(&self, event: EventIndex, field: &Field) -> Option<Value<'_>> {
        let (record, numbers) = self.record(event);
        let RecordKind::Client(client, index, outcome) = record.kind else { return None };
        let request = &self.types.requests[usize::from(index)];
        let own = match (field.name, outcome) {
            ("operation", _) if request.is_call() => {
                Some(Value::from_text(Symbol::from_bits(*numbers.first()? as u64).as_str()))
            }
            ("operation", _) => Some(Value::Text(request.name.into())),
            ("outcome", Some(OpOutcome::Ok(_))) => Some(Value::Text(OUTCOMES[0].into())),
            ("outcome", Some(OpOutcome::NotDone)) => Some(Value::Text(OUTCOMES[1].into())),
            ("outcome", Some(OpOutcome::Unknown)) => Some(Value::Text(OUTCOMES[2].into())),
            _ if request.is_call() => find_in_map(numbers.get(1..)?, field.symbol).map(Value::from),
            (name, _) => self.decode(event, request.fields, name),
        };
        own.or_else(|| match (field.name, outcome) {
            ("op", _) => Some(Value::Int(record.op.0.into())),
            ("client" | NODE, _) => Some(Value::Text(client.to_string().into())),
            ("result", Some(OpOutcome::Ok(result))) => result.map(Value::Int),
            _ => None,
        })
    }

    /// Formats an event without its node, such as `step.completed (order 7, step payment)`.
    fn describe(&self, event: EventIndex) -> String {
        let fields = self.fields(event).into_iter().filter(|(name, _)| *name != NODE);
        describe_event(self.name(event), fields)
    }
}

impl Events for Recorder {
    fn time(&self, event: EventIndex) -> Time {
        self.records[event as usize].at
    }

    fn name(&self, event: EventIndex) -> &str {
        let (record, numbers) = self.record(event);
        match record.kind {
            RecordKind::Named(_) => Symbol::from_bits(numbers[0] as u64).as_str(),
            RecordKind::Derived(_, index) => self.types.derived[usize::from(index)].name,
            RecordKind::Client(_, _, None) => General::Request.name(),
            RecordKind::Client(_, _, Some(_)) => General::Response.name(),
            RecordKind::General(_, event) => event.name(),
        }
    }

    fn field(&self, event: EventIndex, field: &Field) -> Option<Value<'_>> {
        let (record, numbers) = self.record(event);
        let own = match record.kind {
            RecordKind::Named(_) => find_in_map(&numbers[1..], field.symbol).map(Value::from),
            RecordKind::Derived(_, index) => {
                self.decode(event, self.types.derived[usize::from(index)].fields, field.name)
            }
            RecordKind::Client(..) => self.client_field(event, field),
            RecordKind::General(..) => None,
        };
        own.or_else(|| {
            let node = self.node(event).filter(|_| field.name == NODE)?;
            Some(Value::from_text(self.types.catalog.node(node)))
        })
    }

    fn details(&self, event: EventIndex) -> Vec<(String, String)> {
        let fields = self.fields(event).into_iter();
        fields.map(|(name, value)| (name.to_owned(), value.to_string())).collect()
    }

    fn cite(&self, event: EventIndex) -> Citation {
        let record = &self.records[event as usize];
        let says = match record.kind {
            RecordKind::Client(_, _, None) => format!("a client sent a {}", self.describe(event)),
            RecordKind::Client(..) => format!("a client recorded a {}", self.describe(event)),
            _ => self.describe(event),
        };
        Citation { event: record.event, at: record.at, node: self.node(event), says }
    }
}
