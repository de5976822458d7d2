//! The last phase: finds the fields that can reach each action, and reports those that cannot.
//!
//! ```text
//!   workload ──▶ handler ──▶ rows ──▶ events ──▶ handler ──▶ calls ──▶ …      until nothing changes
//!   Update("orders", …) needs `order` ──no trigger supplies it──▶ an error at the action
//! ```
//!
//! A field counts as supplied if any path supplies it; on the other paths the action is refused at run
//! time. A handler that nothing calls may get any field. The same sets declare the events' fields.

mod control;
mod operations;
mod program;

use super::{
    events::{self, FieldSet},
    unknown,
};
use crate::{
    base::{
        symbol::Symbol,
        table::Set,
        text::{
            diagnostic::{Code, Diagnostic},
            source::Span,
        },
    },
    engine::{api::declarations::CallSignature, events::named::EventSchema},
    protocols::system::{
        mechanisms::view_store::StoreKind,
        model::{
            Callee, Handler, Instruction, InstructionKind, Model, Named, OperationKind,
            control::Control,
            op::Op,
            values::{EVENT_ID, REASON, REQUEST, TOKEN, qualified},
        },
        settings::{Trigger, place::Place},
    },
    vocabulary::blueprint::tables::DeclaredTables,
};
use control::Item;
use std::collections::BTreeMap;

/// The results of the analysis.
#[derive(Default)]
pub(super) struct Analysis {
    pub(super) events: Vec<EventSchema>,
    pub(super) tables: Vec<DeclaredTables>,
    /// The events of `Emit`, topics and queues.
    pub(super) user_events: Set<Symbol>,
    pub(super) errors: Vec<Diagnostic>,
    pub(super) warnings: Vec<Diagnostic>,
    /// Whether an action or a view needs `reason` outside an `on_failure`.
    pub(super) reads_reason: bool,
}

/// A place that fields flow into.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sink {
    /// The input of an operation.
    Call(Symbol),
    /// The fields of a handler at any point.
    Handler(Symbol),
    Row(Symbol),
    /// An event, by topic and name.
    Event(Symbol, Symbol),
    /// The requests to a cache or a lease service.
    Store(Symbol),
    /// A named event with its description.
    Emitted(Symbol, &'static str),
}

struct Flow<'a> {
    model: &'a Model,
    root: Place<'a>,
    sinks: BTreeMap<Sink, FieldSet>,
    has_changed: bool,
    /// The action that is being analyzed.
    span: Span,
    /// The table whose row gives an event its version.
    version_of: Option<Symbol>,
    is_on_failure: bool,
    /// The database of the operations that are being analyzed.
    database: usize,
    /// The fields at the handler's `Refuse` and `Fail` actions so far.
    unwound: FieldSet,
    /// The findings of the latest pass.
    analysis: Analysis,
}

pub(super) fn analyze(model: &Model, calls: &[CallSignature], root: Place<'_>) -> Analysis {
    let sinks = BTreeMap::new();
    let analysis = Analysis::default();
    let mut flow = Flow {
        model,
        root,
        sinks,
        has_changed: false,
        span: root.extent(),
        version_of: None,
        is_on_failure: false,
        database: 0,
        unwound: FieldSet::default(),
        analysis,
    };
    for call in calls {
        flow.feed(
            Sink::Call(call.to),
            &FieldSet::of(call.fields.iter().copied().chain([*REQUEST])),
        );
    }
    flow.settle();
    // Whatever no trigger reaches may get any field. Later handlers may be reached through it.
    for (name, _) in
        model.operations.iter().filter(|(_, it)| matches!(it.kind, OperationKind::Handler(..)))
    {
        if !flow.sinks.contains_key(&Sink::Call(*name)) && !flow.is_called(*name) {
            flow.feed(Sink::Call(*name), &FieldSet::open());
        }
    }
    flow.settle();
    for handler in model.services.iter().flat_map(|service| &service.handlers) {
        if flow.input(handler).is_none() {
            flow.run_handler(handler, FieldSet::open());
        }
    }
    flow.settle();
    flow.check_subscribers();
    let tables = events::declare_tables(model, &|table| flow.row(table), root);
    let user_events = events::user_events(model, &flow.sinks);
    Analysis { events: events::declare(model, &flow.sinks), tables, user_events, ..flow.analysis }
}

impl Flow<'_> {
    fn settle(&mut self) {
        loop {
            (self.has_changed, self.analysis) = (false, Analysis::default());
            for handler in self.model.services.iter().flat_map(|service| &service.handlers) {
                if let Some(input) = self.input(handler) {
                    self.run_handler(handler, input);
                }
            }
            if !self.has_changed {
                return;
            }
        }
    }

    fn is_called(&self, operation: Symbol) -> bool {
        let handlers = self.model.services.iter().flat_map(|service| &service.handlers);
        let mut actions =
            handlers.flat_map(|handler| handler.actions.iter().chain(&handler.on_failure));
        let mut saga_calls = self
            .model
            .sagas
            .iter()
            .flat_map(|saga| &saga.calls)
            .flat_map(|call| [Some(call.forward), call.undo]);
        let mut webhooks =
            self.model.external_operations().filter_map(|(_, it)| it.webhook.as_ref());
        webhooks.any(|webhook| webhook.callee.operation == operation) || actions.any(|action| matches!(action.kind, InstructionKind::Call(callee) if callee.operation == operation))
            || saga_calls.any(|call| call.is_some_and(|(callee, _)| callee.operation == operation))
    }

    fn input(&self, handler: &Handler) -> Option<FieldSet> {
        match &handler.trigger {
            Trigger::Request(_) => self.sinks.get(&Sink::Call(handler.name)).cloned(),
            Trigger::Event(topic, name) | Trigger::Job(topic, name) => {
                self.sinks.get(&Sink::Event(*topic, *name)).cloned()
            }
            Trigger::Boot(_) => Some(FieldSet::default()),
            Trigger::Timer { fields, .. } => {
                Some(FieldSet::of(fields.names().chain(["tick".into()])))
            }
        }
    }

    fn feed(&mut self, sink: Sink, fields: &FieldSet) {
        self.has_changed |= !self.sinks.contains_key(&sink);
        self.has_changed |= self.sinks.entry(sink).or_default().absorb(fields);
    }

    fn get(&self, sink: Sink) -> FieldSet {
        self.sinks.get(&sink).cloned().unwrap_or_default()
    }

    fn emit(&mut self, component: Symbol, verb: &str, doc: &'static str, fields: &FieldSet) {
        self.feed(Sink::Emitted(qualified(component, verb), doc), fields);
    }

    fn need(&mut self, field: Symbol, purpose: &str, fields: &FieldSet) {
        self.analysis.reads_reason |= field == *REASON && !self.is_on_failure;
        if !fields.may_have(field) {
            let message = format!("no trigger supplies the field `{field}`, {purpose}");
            let error =
                Diagnostic::error(Code::UnknownField, self.root.mention(field, self.span), message);
            let error =
                error.label("needed here").suggest(field.as_str(), "fields here", fields.names());
            self.analysis.errors.push(error);
        }
    }

    /// Requires the key of a cache or a lease service.
    fn need_key(&mut self, store: Symbol, fields: &FieldSet) {
        let caches = self.model.caches.iter().map(|it| (it.name, it.settings.key));
        let mut keys = caches.chain(self.model.leases.iter().map(|it| (it.name, it.settings.key)));
        let (_, key) = keys.find(|(name, _)| *name == store).expect("names are resolved");
        self.need(key, &format!("the key of `{store}`"), fields);
    }

    fn run_handler(&mut self, handler: &Handler, input: FieldSet) {
        let mut fields = input.clone();
        self.unwound = FieldSet::default();
        self.run_list(&handler.actions, &mut fields);
        fields.absorb(&self.unwound);
        if !handler.on_failure.is_empty() {
            fields.add(*REASON);
        }
        self.is_on_failure = true;
        self.run_list(&handler.on_failure, &mut fields);
        fields.absorb(&self.unwound);
        self.is_on_failure = false;
        handler.dead_letter.iter().for_each(|action| self.run_action(action, &mut input.clone()));
        self.feed(Sink::Handler(handler.name), &fields);
        self.emit(handler.name, "started", "A worker starts the handler.", &input);
    }

    fn run_action(&mut self, action: &Instruction, fields: &mut FieldSet) {
        let model = self.model;
        self.span = action.span;
        match action.kind {
            InstructionKind::Transaction { ref ops, .. } => {
                self.version_of = None;
                self.run_list(ops, fields);
            }
            InstructionKind::Statement(ref statement) => {
                self.database = statement.database;
                self.run_list(&statement.ops, fields);
            }
            InstructionKind::Control(ref control) => self.run_control(control, fields),
            InstructionKind::Local(ref op) => self.run_op(op, fields),
            InstructionKind::Publish { topic, name, follows_commit, .. } => {
                self.version_of = self.version_of.filter(|_| follows_commit);
                self.publish(topic, name, fields, true);
            }
            InstructionKind::Call(callee) => self.call(callee, fields),
            InstructionKind::CacheGet { cache, .. } => {
                let name = model.caches[cache].name;
                self.need_key(name, fields);
                fields.absorb(&self.get(Sink::Store(name)));
                self.feed(Sink::Store(name), fields);
            }
            InstructionKind::Acquire(lease, _) => {
                self.need_key(model.leases[lease].name, fields);
                fields.add(*TOKEN);
                self.feed(Sink::Store(model.leases[lease].name), fields);
            }
            InstructionKind::Remote(store, _, ref action) => {
                self.need_key(store, fields);
                action
                    .needs()
                    .into_iter()
                    .for_each(|(field, purpose)| self.need(field, purpose, fields));
                self.feed(Sink::Store(store), fields);
            }
            InstructionKind::Query(view, _) => {
                let view = &model.views[view];
                for field in view.settings.query_fields() {
                    self.need(field, &format!("which a query of `{}` needs", view.name), fields);
                }
                let of_topic = |topic| events::topic_fields(&self.sinks, topic);
                fields.absorb(&FieldSet::of(
                    view.settings.result_fields(&|topic| of_topic(topic).symbols()),
                ));
                fields.is_open |=
                    view.settings.topics().into_iter().any(|topic| of_topic(topic).is_open);
            }
            InstructionKind::Emit(name) => {
                self.feed(Sink::Emitted(name, "A handler emits it."), fields);
            }
            InstructionKind::Program(index) => self.run_program(index, fields),
            InstructionKind::Compute(_) | InstructionKind::Reply => {}
        }
    }

    fn call(&mut self, callee: Callee, fields: &mut FieldSet) {
        if let Some(key) = callee.key {
            self.need(key, "the idempotency key", fields);
        }
        self.feed(Sink::Call(callee.operation), fields);
        fields.absorb(&self.get(Sink::Handler(callee.operation)));
        let Some(external) = self.model.operation(callee.operation).external() else { return };
        let per = external.reads.map(|(_, per)| per).or(external.paired_by);
        for field in per.into_iter().chain(external.parameters.iter().copied()) {
            self.need(field, &format!("which `{}` needs", callee.operation), fields);
        }
        if let Some((read, _)) = external.reads {
            fields.absorb(&self.get(Sink::Call(read)));
            fields.add("undone".into());
        }
        if let Some(webhook) = &external.webhook {
            let mut sent = fields.clone();
            sent.add(*EVENT_ID);
            self.feed(Sink::Call(webhook.callee.operation), &sent);
            self.emit(
                callee.operation,
                "webhook",
                "The API begins a delivery of its webhook.",
                &sent,
            );
            self.emit(
                callee.operation,
                "webhook_dropped",
                "The API gives up on a delivery.",
                &sent,
            );
        }
    }

    fn publish(&mut self, topic: Symbol, name: Symbol, fields: &FieldSet, needs_subscriber: bool) {
        let queue = self.model.topic(topic).queue.map(|index| &self.model.queues[index].settings);
        let kind = if queue.is_some() { "queue" } else { "topic" };
        let key = self.model.topic(topic).settings.key;
        for key in key.into_iter().chain(queue.and_then(|queue| queue.deduplicate_by)) {
            self.need(key, &format!("the key of the {kind} `{topic}`"), fields);
        }
        self.feed(Sink::Event(topic, name), fields);
        self.check_version(topic, name);
        let mut handlers = self.model.services.iter().flat_map(|service| &service.handlers);
        let has_handler = handlers.any(|it| it.trigger.source() == Some((topic, name)));
        let has_view = self.model.views.iter().any(|view| view.settings.topics().contains(&topic));
        let is_dead_letter = self.model.services.iter().any(|it| {
            it.settings.consumer.dead_letters.is_some_and(|policy| policy.topic == Some(topic))
        });
        if needs_subscriber && !has_handler && !has_view && !is_dead_letter {
            let message = format!("nothing subscribes to `{name}` on `{topic}`");
            let help = match queue {
                Some(_) => format!("add a handler with `on: Job(\"{topic}\", \"{name}\")`"),
                None => format!(
                    "add a handler with `on: Event(\"{topic}\", \"{name}\")` or a view from `{topic}`"
                ),
            };
            let warning =
                Diagnostic::warning(Code::BadSetting, self.root.mention(name, self.span), message);
            self.analysis.warnings.push(warning.label("never consumed").help(help));
        }
    }

    /// Warns if a view would compare the versions of unrelated rows.
    fn check_version(&mut self, topic: Symbol, name: Symbol) {
        let Some(table) = self.version_of else { return };
        for Named { name: view, settings } in &self.model.views {
            let keeps_latest = matches!(
                settings.store,
                StoreKind::KeyValue | StoreKind::Document | StoreKind::Search
            );
            let key = settings.key;
            if keeps_latest && settings.from == topic && key != self.model.table(table).key {
                let message = format!(
                    "`{view}` keeps the highest version per `{key}`, but `{name}` has the version of a row of `{table}`"
                );
                let help =
                    format!("make the row that `{key}` identifies the last write before the event");
                let warning = Diagnostic::warning(
                    Code::BadSetting,
                    self.root.mention(name, self.span),
                    message,
                );
                self.analysis.warnings.push(warning.label("unrelated versions").help(help));
            }
        }
    }

    fn run_saga(&mut self, index: usize, mut fields: FieldSet) {
        let saga = &self.model.sagas[index];
        let outer = self.span;
        self.span = saga.span;
        self.emit(saga.name, "started", "The saga's start commits.", &fields);
        saga.calls.iter().for_each(|call| self.call(call.forward.0, &mut fields));
        saga.calls
            .iter()
            .filter_map(|call| call.undo)
            .for_each(|(undo, _)| self.call(undo, &mut fields));
        self.emit(saga.name, "done", "The saga's completion commits.", &fields);
        self.emit(saga.name, "undone", "The end of the saga's compensation commits.", &fields);
        for ops in [&saga.done, &saga.undone] {
            let mut fields = fields.clone();
            self.version_of = None;
            self.run_list(ops, &mut fields);
        }
        self.span = outer;
    }

    /// Checks that each subscriber's events exist and have the fields that it needs.
    fn check_subscribers(&mut self) {
        for service in &self.model.services {
            let handlers = self.root.field("services").entry(service.name).field("handlers");
            for (index, handler) in service.settings.handlers.iter().enumerate() {
                let Some((topic, name)) = handler.on.source() else { continue };
                let is_job = matches!(handler.on, Trigger::Job(..));
                if !self.sinks.contains_key(&Sink::Event(topic, name)) {
                    let span = handlers.item(index).field("on").item(1).span();
                    self.analysis.errors.push(unknown(
                        if is_job { "enqueued job" } else { "published event" },
                        name,
                        span,
                        events::names_on(&self.sinks, topic),
                    ));
                }
            }
        }
        for view in &self.model.views {
            self.span = self.root.field("views").entry(view.name).extent();
            for (topic, field) in view.settings.event_fields() {
                if events::names_on(&self.sinks, topic).next().is_some() {
                    let purpose = format!("which `{}` needs in the events of `{topic}`", view.name);
                    self.need(field, &purpose, &events::topic_fields(&self.sinks, topic));
                }
            }
        }
    }
}

impl Item for Instruction {
    fn control(&self) -> Option<&Control> {
        if let InstructionKind::Control(control) = &self.kind { Some(control) } else { None }
    }

    fn run(&self, flow: &mut Flow<'_>, fields: &mut FieldSet) {
        flow.run_action(self, fields);
    }
}

impl Item for Op {
    fn control(&self) -> Option<&Control> {
        if let Self::Control(control) = self { Some(control) } else { None }
    }

    fn run(&self, flow: &mut Flow<'_>, fields: &mut FieldSet) {
        flow.run_op(self, fields);
    }
}
