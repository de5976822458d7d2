//! Declares the named events that a system can emit, with the fields that can reach them.
//!
//! ```text
//!   shop.checkout.started │ succeeded │ refused │ failed …     orders.inserted │ updated │ deleted
//!   psp.charge │ psp.charge.refused       orders.OrderPlaced      order_status.updated │ ignored …
//! ```
//!
//! An event is declared even if the present settings never emit it, such as a refusal with
//! probability zero, so that one set of rules fits a system and its variants.

use super::flow::Sink;
use crate::{
    base::{symbol::Symbol, table::Set},
    engine::events::named::EventSchema,
    protocols::system::{
        model::{FeedMode, InstructionKind, Model, values::qualified},
        settings::{Trigger, place::Place},
    },
    vocabulary::blueprint::{
        architecture::{REDIS, REDIS_KEY},
        tables::{DeclaredTables, KeyedTable},
    },
};
use std::collections::BTreeMap;

/// The fields that a value may have.
#[derive(Clone, Default)]
pub(super) struct FieldSet {
    /// In the order in which they were added.
    known: Vec<Symbol>,
    /// Whether it may have others, because its trigger is unknown.
    pub(super) is_open: bool,
}

impl FieldSet {
    pub(super) fn of(fields: impl IntoIterator<Item = Symbol>) -> Self {
        let mut set = Self::default();
        fields.into_iter().for_each(|field| set.add(field));
        set
    }

    pub(super) fn open() -> Self {
        Self { known: Vec::new(), is_open: true }
    }

    pub(super) fn may_have(&self, field: Symbol) -> bool {
        self.is_open || self.known.contains(&field)
    }

    pub(super) fn symbols(&self) -> Vec<Symbol> {
        self.known.clone()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.known.iter().map(|field| field.as_str())
    }

    pub(super) fn add(&mut self, field: Symbol) {
        if !self.known.contains(&field) {
            self.known.push(field);
        }
    }

    /// Adds another set. Returns whether this one has changed.
    pub(super) fn absorb(&mut self, other: &Self) -> bool {
        let before = (self.known.len(), self.is_open);
        other.known.iter().for_each(|&field| self.add(field));
        self.is_open |= other.is_open;
        before != (self.known.len(), self.is_open)
    }
}

/// Returns the names of the events on a topic.
pub(super) fn names_on(
    sinks: &BTreeMap<Sink, FieldSet>,
    topic: Symbol,
) -> impl Iterator<Item = Symbol> {
    sinks.keys().filter_map(move |sink| match *sink {
        Sink::Event(on, name) if on == topic => Some(name),
        _ => None,
    })
}

/// Returns the fields of all events on a topic.
pub(super) fn topic_fields(sinks: &BTreeMap<Sink, FieldSet>, topic: Symbol) -> FieldSet {
    let mut fields = FieldSet::default();
    names_on(sinks, topic).for_each(|name| _ = fields.absorb(&sinks[&Sink::Event(topic, name)]));
    fields
}

/// The events so far, by name.
#[derive(Default)]
struct Events(BTreeMap<&'static str, (&'static str, FieldSet)>);

impl Events {
    fn add(&mut self, name: Symbol, doc: &'static str, fields: &FieldSet) {
        self.0.entry(name.as_str()).or_insert((doc, FieldSet::default())).1.absorb(fields);
    }

    fn add_all(&mut self, component: Symbol, verbs: &[(&str, &'static str)], fields: &FieldSet) {
        verbs.iter().for_each(|&(verb, doc)| self.add(qualified(component, verb), doc, fields));
    }
}

pub(super) fn declare(model: &Model, sinks: &BTreeMap<Sink, FieldSet>) -> Vec<EventSchema> {
    let mut events = Events::default();
    for (sink, fields) in sinks {
        match *sink {
            Sink::Emitted(name, doc) => events.add(name, doc, fields),
            Sink::Event(topic, name) => {
                let doc = match model.topic(topic).queue {
                    Some(_) => "The queue stores the job.",
                    None => "The broker commits the event.",
                };
                events.add(qualified(topic, name), doc, fields);
            }
            _ => {}
        }
    }
    declare_operations(model, sinks, &mut events);
    declare_components(model, sinks, &mut events);
    declare_workers(model, sinks, &mut events);
    let schema = |(name, (doc, fields)): (&str, (&str, FieldSet))| {
        let mut schema = EventSchema::new(name, doc, &fields.names().collect::<Vec<_>>());
        schema.has_other_fields = fields.is_open;
        schema
    };
    events.0.into_iter().map(schema).collect()
}

/// Returns the events whose whole name the user chose.
pub(super) fn user_events(model: &Model, sinks: &BTreeMap<Sink, FieldSet>) -> Set<Symbol> {
    let handlers = model.services.iter().flat_map(|service| &service.handlers);
    let actions = handlers.flat_map(|handler| handler.actions.iter().chain(&handler.on_failure));
    let emitted = actions.filter_map(|action| match action.kind {
        InstructionKind::Emit(name) => Some(name),
        _ => None,
    });
    let published = sinks.keys().filter_map(|sink| match *sink {
        Sink::Event(topic, name) => Some(qualified(topic, name)),
        _ => None,
    });
    let of_programs = model.programs.iter().flat_map(|program| program.emits.iter().copied());
    emitted.chain(published).chain(of_programs).collect()
}

/// Declares each database's tables for query rules. `row` returns the columns of a keyed table.
pub(super) fn declare_tables(
    model: &Model,
    row: &dyn Fn(Symbol) -> FieldSet,
    root: Place<'_>,
) -> Vec<DeclaredTables> {
    let tables = |index: usize| {
        let own = model.tables.iter().filter(|(_, table)| table.database == index);
        let keyed = own.map(|(&name, table)| {
            let row = row(name);
            let columns = row.symbols();
            let initial = table.initial.clone();
            KeyedTable { name, key: table.key, columns, is_open: row.is_open, initial }
        });
        let database = model.databases[index].name;
        let schema = model.schemas[index].clone();
        let place = root.field("databases").entry(database);
        let schema_literal =
            model.databases[index].settings.schema.as_ref().map(|_| place.field("schema").extent());
        DeclaredTables { database, schema, schema_literal, keyed: keyed.collect() }
    };
    (0..model.databases.len()).map(tables).collect()
}

fn fields_at(sinks: &BTreeMap<Sink, FieldSet>, sink: Sink) -> FieldSet {
    sinks.get(&sink).cloned().unwrap_or_else(FieldSet::open)
}

fn with_reason(mut fields: FieldSet) -> FieldSet {
    fields.add("reason".into());
    fields
}

fn declare_operations(model: &Model, sinks: &BTreeMap<Sink, FieldSet>, events: &mut Events) {
    for handler in model.services.iter().flat_map(|service| &service.handlers) {
        let fields = fields_at(sinks, Sink::Handler(handler.name));
        let last = match handler.trigger {
            Trigger::Event(..) => ("dead_lettered", "The service gives up on the event."),
            _ => ("rejected", "The instance's queue is full."),
        };
        events.add_all(
            handler.name,
            &[("succeeded", "The handler replies or ends."), last],
            &fields,
        );
        let failures = [
            ("refused", "The handler ends with a refusal."),
            ("failed", "The handler ends with a failure that may be retried."),
        ];
        events.add_all(handler.name, &failures, &with_reason(fields));
    }
    for (name, _) in model.external_operations().filter(|(_, it)| it.reads.is_none()) {
        let fields = fields_at(sinks, Sink::Call(name));
        events.add(name, "The external call takes effect.", &fields);
        events.add_all(
            name,
            &[("refused", "The external API refuses the call.")],
            &with_reason(fields),
        );
    }
}

fn declare_workers(model: &Model, sinks: &BTreeMap<Sink, FieldSet>, events: &mut Events) {
    for queue in &model.queues {
        let verbs = [
            ("expired", "A job returns, because of its visibility timeout or a lost connection."),
            ("duplicated", "A job returns although it was acknowledged."),
            ("deduplicated", "The queue drops a job that was already sent."),
            ("dead_lettered", "The queue gives up on a job."),
        ];
        events.add_all(queue.name, &verbs, &topic_fields(sinks, queue.name));
    }
    for service in model.services.iter().filter(|service| service.settings.deploy.is_some()) {
        let verbs = [
            ("stopping", "A deploy tells an instance to stop."),
            ("booted", "An instance starts, in this version."),
        ];
        events.add_all(
            service.name,
            &verbs,
            &FieldSet::of(["instance", "version"].map(Symbol::new)),
        );
    }
    for group in model.subscriptions.iter().filter(|subscription| subscription.group.is_some()) {
        let verbs =
            [("poll_timeout", "A member exceeds `max_poll_interval`, and leaves its group.")];
        events.add_all(group.consumer, &verbs, &FieldSet::default());
    }
}

fn declare_components(model: &Model, sinks: &BTreeMap<Sink, FieldSet>, events: &mut Events) {
    let none = FieldSet::default();
    for database in &model.databases {
        events.add_all(
            database.name,
            &[("restored", "A backup replaces the database's contents.")],
            &none,
        );
    }
    let term = FieldSet::of(["term".into()]);
    let replicated = model.brokers.iter().map(|broker| broker.name);
    for name in replicated.chain(model.databases.iter().map(|database| database.name)) {
        events.add_all(name, &[("elected", "A replica begins a new term as the leader.")], &term);
    }
    let partition = FieldSet::of(["topic", "partition", "offset", "member"].map(Symbol::new));
    for subscription in &model.subscriptions {
        let verbs = [
            ("offset_reset", "The consumer's offset is missing or no longer retained."),
            ("assigned", "The broker grants a partition to a member of the group."),
        ];
        events.add_all(
            subscription.consumer,
            &verbs[..=usize::from(subscription.group.is_some())],
            &partition,
        );
    }
    for connector in
        model.feeds.iter().filter(|feed| matches!(feed.mode, FeedMode::Connector { .. }))
    {
        events.add_all(
            connector.name,
            &[("gap", "The change stream does not continue at the connector's position.")],
            &none,
        );
    }
    for cache in &model.caches {
        let verbs = [
            ("hit", "The cache returns an entry."),
            ("miss", "The cache has no entry."),
            ("filled", "The cache stores an entry."),
            ("invalidated", "The cache acknowledges an invalidation."),
        ];
        events.add_all(cache.name, &verbs, &fields_at(sinks, Sink::Store(cache.name)));
    }
    if model.redis.is_some() {
        let verbs = [
            ("written", "A command changes the value or the lifetime of a key."),
            ("removed", "A command removes a key."),
            ("expired", "The lifetime of a key ends."),
        ];
        let fields = FieldSet::of([REDIS_KEY, "value", "request"].map(Symbol::new));
        events.add_all(REDIS.into(), &verbs, &fields);
        let restart = ("restored", "Redis restarts without the writes that it has not saved.");
        events.add_all(REDIS.into(), &[restart], &none);
    }
    for lease in &model.leases {
        let verbs = [
            ("acquired", "A lease is granted."),
            ("renewed", "A lease is extended."),
            ("released", "A lease is returned."),
        ];
        events.add_all(lease.name, &verbs, &fields_at(sinks, Sink::Store(lease.name)));
    }
    for view in &model.views {
        let mut fields = FieldSet::default();
        view.settings
            .topics()
            .into_iter()
            .for_each(|topic| _ = fields.absorb(&topic_fields(sinks, topic)));
        let verbs = [
            ("updated", "The view applies an event."),
            ("deleted", "The view applies a deletion."),
            ("ignored", "The view drops a stale, duplicate or late event."),
        ];
        events.add_all(view.name, &verbs, &fields);
    }
}
