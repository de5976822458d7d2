//! The second phase: compiles each handler's actions into instructions.
//!
//! ```text
//!   do: [CacheGet(on_miss: [Read, CacheFill]), Reply] ──▶ [CacheGet(skip 2), Transaction, CacheFill, Reply]
//!   steps: shop.get.CacheGet · shop.get.Read · shop.get.CacheFill · shop.get.Reply · shop.get.end
//! ```
//!
//! Lists are compiled in `lists.rs`, database actions in `transactions.rs`, and sagas in `sagas.rs`.

use super::{Compiler, STORAGE_ATTEMPTS, versions::counterpart};
use crate::{
    base::fields::NameMap,
    protocols::{
        blocks::rpc,
        system::{
            model::{
                Callee, ExternalModel, Handler, Instruction, InstructionKind, OperationKind,
                control::Control,
                op::Op,
                remote::{Fill, Invalidate, Release},
                route::{Pick, Route},
                values::{NO_HANDLER, Reason, qualified},
            },
            prelude::*,
            settings::{
                Action, CallPolicy, HandlerSettings, QueueSettings, ServiceSettings, Trigger,
                place::Place,
            },
        },
    },
};

/// The handler that is being compiled.
pub(super) struct Scope<'a> {
    pub(super) service: usize,
    pub(super) settings: &'a ServiceSettings,
    /// The database of the service.
    pub(super) database: Option<usize>,
    /// The feed of its outbox.
    pub(super) feed: Option<u16>,
    pub(super) calls: rpc::Settings,
    /// The qualified name of the handler.
    pub(super) handler: Symbol,
    /// The `once_per` field and the handler that is undone, until a transaction takes them.
    pub(super) once: Option<(Symbol, Option<Symbol>)>,
    /// Whether a failure runs the whole handler again: it consumes events without `once_per`.
    pub(super) is_redelivered: bool,
    /// The table or stream whose `version` the handler's fields have.
    pub(super) last_row: Option<Symbol>,
    /// Whether the `once_per` key has committed on some paths only.
    pub(super) is_once_partial: bool,
    /// The product of the attempts of the enclosing `Try` actions.
    pub(super) attempts: u32,
    pub(super) transaction: Option<OpenTransaction>,
    /// The node that runs its statements.
    pub(super) reads_from: Pick,
}

/// The enclosing transaction, on a database with sessions.
pub(super) struct OpenTransaction {
    pub(super) database: usize,
    /// The operations so far, on all paths.
    pub(super) ops: Vec<Op>,
    /// The number of open transactions within it.
    pub(super) savepoints: usize,
}

impl<'a> Compiler<'a> {
    pub(super) fn add_handlers(&mut self) {
        self.check_pools();
        let databases: Vec<Symbol> = self.settings.databases.names().collect();
        for (service, (name, settings)) in self.settings.services.iter().enumerate() {
            let place = self.root.field("services").entry(name);
            let errors = self.errors.len();
            let database = settings
                .database
                .and_then(|it| self.find("database", it, place.field("database"), &databases));
            let feed = settings
                .outbox
                .and_then(|relay| self.outbox_feed(name, relay, place.field("outbox")));
            let calls = self.call_policy(settings.calls, place.field("calls"));
            if self.errors.len() > errors {
                continue;
            }
            let mut scope = Scope {
                service,
                settings,
                database,
                feed,
                calls,
                handler: name,
                once: None,
                is_redelivered: false,
                last_row: None,
                is_once_partial: false,
                attempts: 1,
                transaction: None,
                reads_from: Pick::Leader,
            };
            for (index, handler) in settings.handlers.iter().enumerate() {
                (scope.handler, scope.last_row) = (qualified(name, handler.on.name()), None);
                let compiled =
                    self.handler(handler, &mut scope, place, place.field("handlers").item(index));
                self.model.services[service].handlers.push(compiled);
            }
            for (index, handler) in settings.handlers.iter().enumerate() {
                let Some(missing) = counterpart(handler, settings) else { continue };
                scope.handler = qualified(name, handler.on.name());
                let own = place.field("handlers").item(index);
                let mut compiled = self.handler(&missing, &mut scope, place, own);
                let step = self.step(
                    &format!("{}.Fail", scope.handler),
                    "This version lacks the handler.",
                    own.span(),
                );
                let kind =
                    InstructionKind::Control(Control::Abort(Reason::Exception(NO_HANDLER.into())));
                compiled.actions.push(Instruction { step, span: own.extent(), kind });
                self.model.services[service].handlers.push(compiled);
            }
        }
    }

    fn handler(
        &mut self,
        settings: &HandlerSettings,
        scope: &mut Scope<'a>,
        service: Place<'_>,
        place: Place<'_>,
    ) -> Handler {
        let name = scope.handler;
        let errors = self.errors.len();
        scope.once =
            settings.once_per.map(|field| (field, self.undone_handler(settings, scope, place)));
        if let (Some(_), None) = (settings.undoes, settings.once_per) {
            let help = "add `once_per` with the field that the action and its undo share";
            self.error(place.field("undoes").span(), "`undoes` needs `once_per`", help);
        }
        scope.is_redelivered = settings.once_per.is_none()
            && match settings.on {
                Trigger::Event(..) => scope.settings.consumer.redelivers(),
                Trigger::Job(queue, _) => {
                    self.settings.queues.get(queue).is_some_and(QueueSettings::redelivers)
                }
                _ => false,
            };
        let actions = self.actions(&settings.r#do, scope, place.field("do"), true);
        let is_once_used = std::mem::take(&mut scope.is_once_partial);
        if scope.once.take().is_some() && !is_once_used && self.errors.len() == errors {
            let help = "add a write, a `Saga`, or `Transaction([])` where the key should commit";
            self.error(
                place.field("once_per").span(),
                "`once_per` has no transaction to commit with",
                help,
            );
        }
        scope.last_row = None;
        let on_failure =
            self.actions(&settings.on_failure, scope, place.field("on_failure"), false);
        if let Trigger::Boot(_) = settings.on {
            self.check_boot_handler(settings, place);
        }
        let dead_letter = self.connect_trigger(&settings.on, scope, service, place);
        let end_step =
            self.step(&format!("{name}.end"), "The handler has run its last action.", place.span());
        let trigger = settings.on.clone();
        let version = settings.version;
        Handler { name, trigger, version, actions, on_failure, dead_letter, end_step }
    }

    /// Subscribes to a handler's input. Returns the actions for an event that is given up.
    fn connect_trigger(
        &mut self,
        trigger: &Trigger,
        scope: &Scope<'a>,
        service: Place<'_>,
        place: Place<'_>,
    ) -> Vec<Instruction> {
        let name = scope.handler;
        let mut dead_letter = Vec::new();
        match *trigger {
            Trigger::Job(queue, _) => self.add_worker(scope.service, queue, place.field("on")),
            Trigger::Event(topic, event) => {
                let consumer = &scope.settings.consumer;
                self.subscribe(
                    self.model.services[scope.service].name,
                    topic,
                    Some(consumer),
                    place.field("on"),
                );
                self.check_consumer_preset(self.model.services[scope.service].name, topic);
                if let Some(topic) = consumer.dead_letters.and_then(|policy| policy.topic) {
                    let place = service.field("consumer").field("dead_letters");
                    let step = self.step(
                        &format!("{name}.dead_letter"),
                        "An event is given up.",
                        place.span(),
                    );
                    let kind = self.publish(topic, event, None, scope, place);
                    dead_letter.extend(kind.map(|kind| Instruction {
                        step,
                        span: place.extent(),
                        kind,
                    }));
                }
            }
            Trigger::Timer { every, .. } if every < Duration::from_millis(1) => {
                self.error(
                    place.field("on").field("every").span(),
                    "`every` is below 1ms",
                    "use a longer period",
                );
            }
            Trigger::Boot(_) | Trigger::Request(_) | Trigger::Timer { .. } => {}
        }
        dead_letter
    }

    /// Returns the qualified name of the handler that this one undoes.
    fn undone_handler(
        &mut self,
        settings: &HandlerSettings,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) -> Option<Symbol> {
        let others: Vec<_> = scope
            .settings
            .handlers
            .iter()
            .filter(|it| it.on.name() != settings.on.name())
            .collect();
        let names: Vec<Symbol> = others.iter().map(|handler| handler.on.name()).collect();
        let undone =
            others[self.find("other handler", settings.undoes?, place.field("undoes"), &names)?];
        if undone.once_per != settings.once_per {
            let message =
                format!("`{}` and its undo must have the same `once_per`", undone.on.name());
            self.error(
                place.field("undoes").span(),
                message,
                "the key tells the undo whether the action took effect",
            );
        }
        Some(qualified(self.model.services[scope.service].name, undone.on.name()))
    }

    /// Compiles an action that has no nested ones and needs no database.
    pub(super) fn action(
        &mut self,
        action: &Action,
        scope: &mut Scope<'a>,
        place: Place<'_>,
    ) -> Option<InstructionKind> {
        use InstructionKind as Kind;
        let settings = self.settings;
        let attempts = STORAGE_ATTEMPTS;
        Some(match *action {
            Action::Publish(topic, name) => {
                self.check_name(name, place.item(1).span());
                self.check_is_topic(topic, place).then_some(())?;
                self.publish(topic, name, None, scope, place)?
            }
            Action::Enqueue { queue, job, after } => {
                self.check_name(job, place.field("job").span());
                self.find_queue(queue, place)?;
                self.publish(queue, job, after, scope, place)?
            }
            Action::Call { to, idempotency_key, calls } => {
                let callee = self.callee(to, idempotency_key, calls, scope, place)?;
                self.check_call(callee, place);
                Kind::Call(callee)
            }
            Action::CacheFill(name) => {
                let (_, route) =
                    self.component("cache", name, &settings.caches, scope, 1, place)?;
                Kind::Remote(name, route, Box::new(Fill))
            }
            Action::CacheInvalidate(name) => {
                let (_, route) =
                    self.component("cache", name, &settings.caches, scope, attempts, place)?;
                Kind::Remote(name, route, Box::new(Invalidate))
            }
            Action::Acquire(name) | Action::Release(name) => {
                let (service, route) = self.component(
                    "lease service",
                    name,
                    &settings.leases,
                    scope,
                    attempts,
                    place,
                )?;
                if matches!(action, Action::Acquire(_)) {
                    Kind::Acquire(service, route)
                } else {
                    Kind::Remote(name, route, Box::new(Release(service)))
                }
            }
            Action::Query(name) => {
                scope.last_row = None;
                let (view, route) =
                    self.component("view", name, &settings.views, scope, attempts, place)?;
                Kind::Query(view, route)
            }
            Action::Compute(ref time) => Kind::Compute(self.sampler(time, place.item(0))?),
            Action::Emit(name) => {
                name.as_str()
                    .split('.')
                    .for_each(|part| self.check_name(part.into(), place.item(0).span()));
                Kind::Emit(name)
            }
            Action::Reply => Kind::Reply,
            Action::Program { .. } => self.program(action, scope, place)?,
            _ => Kind::Local(Self::local_op(action)?),
        })
    }

    fn publish(
        &mut self,
        topic: Symbol,
        name: Symbol,
        delay: Option<Duration>,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) -> Option<InstructionKind> {
        let broker = self.broker_of(topic, place)?;
        let route = self.storage_route(broker, scope.settings.storage_timeout, STORAGE_ATTEMPTS);
        Some(InstructionKind::Publish {
            topic,
            name,
            follows_commit: false,
            dual_write: None,
            delay,
            route,
        })
    }

    /// Returns the index of a single-node component and the route to it.
    pub(super) fn component<T>(
        &mut self,
        kind: &str,
        name: Symbol,
        known: &NameMap<T>,
        scope: &Scope<'_>,
        attempts: u16,
        place: Place<'_>,
    ) -> Option<(usize, Route)> {
        let index = self.find(kind, name, place, &known.names().collect::<Vec<_>>())?;
        let nodes: NodeSet = self.nodes_of(name);
        Some((index, self.storage_route(nodes, scope.settings.storage_timeout, attempts)))
    }

    pub(super) fn callee(
        &mut self,
        operation: Symbol,
        key: Option<Symbol>,
        calls: Option<CallPolicy>,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) -> Option<Callee> {
        self.find(
            "operation",
            operation,
            place,
            &self.model.operations.keys().copied().collect::<Vec<_>>(),
        )?;
        let policy = calls.map_or_else(
            || scope.calls.clone(),
            |calls| self.call_policy(calls, place.field("calls")),
        );
        let route = self.route(self.model.operation(operation).nodes, Pick::Any, policy);
        Some(Callee { operation, key, route })
    }

    pub(super) fn check_call(&mut self, callee: Callee, place: Place<'_>) {
        if let (Some(ExternalModel { undoes: Some(undone), paired_by: None, .. }), None) =
            (self.model.operation(callee.operation).external(), callee.key)
        {
            let message =
                format!("`{}` cannot tell which call of `{undone}` to undo", callee.operation);
            self.error(
                place.literal(callee.operation),
                message,
                "give both calls the same `idempotency_key`, or the undo's operation a `per`",
            );
        }
        self.check_key_is_used(callee, place);
    }

    /// Rejects an idempotency key that a service would ignore.
    fn check_key_is_used(&mut self, callee: Callee, place: Place<'_>) {
        if let (OperationKind::Handler(..), Some(key)) =
            (&self.model.operation(callee.operation).kind, callee.key)
        {
            let message =
                format!("`{}` is a service, and takes no idempotency key", callee.operation);
            let help = format!("remove it, and write `once_per: \"{key}\"` on that handler");
            self.error(place.field("idempotency_key").span(), message, help);
        }
    }
}
