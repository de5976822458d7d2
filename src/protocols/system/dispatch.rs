//! The `Protocol` of a system: it hands each event to the component that the node runs.
//!
//! Requests are routed by the model, so an event for the wrong component is a bug.

mod guarantees;

use crate::{
    base::settings::Described as _,
    engine::{
        api::{
            card::{Card, CardContext},
            declarations::LoadContext,
            protocol::{CircuitState, FaultTolerance, Protocol},
        },
        events::custom::{CustomType as _, CustomTypeInfo},
        network::tcp::{Connection, Segment},
    },
    protocols::{
        blocks::program::begin_run,
        system::{
            Config, Step, compile,
            components::{
                Ctx, broker, cache,
                card::Context,
                counting, database,
                director::{self, Backlog},
                external, gateway, lease, model, queue, redis, relay, service, view,
            },
            mechanisms::replicated_log::{self, Monitor},
            model::{
                Component, Model,
                messages::{
                    Message, Record, ReplyTo, Request, Response, Timer, attempt::Attempt,
                    broker::Entry as BrokerEntry, database_log,
                },
                values::Shared,
            },
            prelude::*,
            settings::Settings,
        },
    },
    vocabulary::{self, calls::Call},
};
use serde::Serialize;
use std::{fmt, sync::Arc};

/// The state of one node.
#[derive(Clone, Serialize)]
pub(crate) enum System {
    Gateway,
    Monitor(Monitor),
    Database(Box<database::Database>),
    Broker(Box<broker::Broker>),
    Relay(Box<relay::Relay>),
    Service(Box<service::Service>),
    External(Box<external::External>),
    Cache(cache::Cache),
    Lease(lease::LeaseService),
    View(Box<view::View>),
    Queue(Box<queue::Queue>),
    Redis(Box<redis::Redis>),
}

/// Shows the component's own fields.
impl fmt::Debug for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gateway => f.write_str("Gateway"),
            Self::Monitor(state) => state.fmt(f),
            Self::Database(state) => state.fmt(f),
            Self::Broker(state) => state.fmt(f),
            Self::Relay(state) => state.fmt(f),
            Self::Service(state) => state.fmt(f),
            Self::External(state) => state.fmt(f),
            Self::Cache(state) => state.fmt(f),
            Self::Lease(state) => state.fmt(f),
            Self::View(state) => state.fmt(f),
            Self::Queue(state) => state.fmt(f),
            Self::Redis(state) => state.fmt(f),
        }
    }
}

impl Protocol for System {
    const NAME: &'static str = "System";
    const SUMMARY: &'static str = "your own services, databases, brokers, views and external APIs";
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Calls([(to: "shop.checkout", rate: "20/s", until: "2s", fields: {"order": Unique})])"#;
    const EXAMPLE_CHECKS: &'static str = "EndToEnd";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Word(Call::INFO)];
    const WORDS: &'static [&'static CustomTypeInfo] = vocabulary::system::FACTS;
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const TIMERS_SCANNED_MAX: usize = 16;
    const HAS_FINAL_FACTS: bool = true;

    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn settings() -> Option<SettingsSchema> {
        Some(Settings::form())
    }

    fn bind(config: &Config, context: &mut LoadContext<'_>) -> Option<Config> {
        let mut settings = config.settings.clone();
        let model = Arc::new(compile::compile(&mut settings, context)?);
        Some(Config { settings, model })
    }

    fn declarations(config: &Config) -> Declarations {
        config.model.declarations.clone()
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.model.nodes.iter().map(|(spec, _)| spec.clone()).collect()
    }

    fn tolerance(_: &Config) -> FaultTolerance {
        FaultTolerance { unavailable_max: u16::MAX, amnesia_max: 0 }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        let model = &config.model;
        match model.nodes[usize::from(me.0)].1 {
            Component::Gateway => Self::Gateway,
            Component::Monitor => Self::Monitor(Monitor::new(&model.monitored)),
            Component::Database(index) => Self::Database(Box::new(database::Database::new(index))),
            Component::Broker(index) => Self::Broker(Box::new(broker::Broker::new(index))),
            Component::Relay(index) => Self::Relay(Box::new(relay::Relay::new(index))),
            Component::Service(index) => {
                Self::Service(Box::new(service::Service::new(index, model)))
            }
            Component::External(index) => {
                Self::External(Box::new(external::External::new(index, model)))
            }
            Component::Queue(index) => Self::Queue(Box::new(queue::Queue::new(index))),
            Component::Redis => Self::Redis(Box::default()),
            Component::Cache(index) => Self::Cache(cache::Cache::new(index)),
            Component::Lease(index) => Self::Lease(lease::LeaseService::new(index)),
            Component::View(index) => Self::View(Box::new(view::View::new(index, model))),
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.boot_nonce() > 0 {
            counting::reach_at(ctx.me(), Situation::Restarted, ctx);
        }
        match self {
            Self::Monitor(monitor) => monitor.on_boot(&model(ctx).monitored, Step::Force, ctx),
            Self::Database(database) => database.on_boot(ctx),
            Self::Broker(broker) => broker.on_boot(ctx),
            Self::Relay(relay) => relay.on_boot(ctx),
            Self::Service(service) => service.on_boot(ctx),
            Self::View(view) => view.on_boot(ctx),
            Self::Queue(queue) => queue.on_boot(ctx),
            Self::External(api) => api.on_boot(ctx),
            Self::Gateway => director::on_boot(ctx),
            Self::Redis(_) => redis::Redis::on_boot(ctx),
            Self::Cache(_) | Self::Lease(_) => {}
        }
        self.report_backlog(ctx);
    }

    fn on_request(&mut self, op: OpId, _: Operation, ctx: &mut Ctx<'_>) {
        match ctx.is_scheduled() {
            true => director::on_request(op, ctx),
            false => gateway::forward_to(op, None, ctx),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match (&mut *self, message) {
            (Self::Monitor(monitor), Message::Monitor(message)) => {
                monitor.on_message(from, message, &model(ctx).monitored, Step::Force, ctx);
            }
            (Self::Database(database), Message::Monitor(message)) => {
                database.on_monitor_message(from, message, ctx);
            }
            (Self::Database(database), Message::Database(message)) => {
                database.on_log_message(from, message, ctx);
            }
            (Self::Broker(broker), Message::Monitor(message)) => {
                broker.on_monitor_message(from, message, ctx);
            }
            (Self::Broker(broker), Message::Broker(message)) => {
                broker.on_log_message(from, message, ctx);
            }
            (Self::Database(database), Message::Connect) => database.on_connect(from, ctx),
            (Self::Database(database), Message::Statement(statement)) => {
                database.on_statement(from, statement, ctx);
            }
            (Self::Service(service), message) if message.is_of_session() => {
                service.on_session_message(from, message, ctx);
            }
            (Self::Service(service), Message::Cue(cue)) => service.on_cue(cue, ctx),
            (Self::Queue(queue), Message::EndDelay(job)) => queue.end_delay(job, ctx),
            (Self::Redis(redis), Message::Redis(packet)) => redis.on_packet(from, &packet, ctx),
            (Self::Service(service), Message::RedisReply(packet)) => {
                service.on_redis_reply(&packet, ctx);
            }
            (state, Message::Response(attempt, _, response)) => {
                if !state.is_late(attempt, ctx) {
                    state.on_response(from, attempt.call, response, ctx);
                }
            }
            (state, message) => {
                let (to, request) =
                    message.into_request(from).expect("other messages are requests");
                state.serve(to, request, ctx);
            }
        }
        self.report_backlog(ctx);
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (&mut *self, timer) {
            (Self::Gateway, Timer::Direct) => director::on_timer(ctx),
            (Self::Monitor(monitor), Timer::Monitor(timer)) => {
                monitor.on_timer(timer, &model(ctx).monitored, Step::Force, ctx);
            }
            (Self::Database(database), timer) => database.on_timer(timer, ctx),
            (Self::Broker(broker), timer) => broker.on_timer(timer, ctx),
            (Self::Relay(relay), timer) => relay.on_timer(timer, ctx),
            (Self::Service(service), timer) => service.on_timer(timer, ctx),
            (Self::View(view), timer) => view.on_timer(timer, ctx),
            (Self::External(api), timer) => api.on_timer(timer, ctx),
            (Self::Queue(queue), timer) => queue.on_timer(timer, ctx),
            (Self::Redis(redis), Timer::Sleep(id)) => redis.on_timer(id, ctx),
            _ => unreachable!("a component gets only its own timers"),
        }
        self.report_backlog(ctx);
    }

    fn apply(&mut self, record: Logged<Record>) {
        match (self, record.into_inner()) {
            (Self::Monitor(monitor), Record::Monitor(record)) => monitor.apply(record),
            (Self::Database(database), Record::Database(record)) => database.apply(record),
            (Self::Broker(broker), Record::Broker(record)) => broker.apply(record),
            (Self::Relay(relay), record) => relay.apply(&record),
            (Self::Service(service), Record::Booted(count)) => service.apply_boot(count),
            (Self::External(api), record) => api.apply(&record),
            (Self::Queue(queue), Record::Queue(record)) => queue.apply(record),
            (Self::Queue(queue), Record::Scheduled(job, due)) => queue.apply_scheduled(job, due),
            (Self::Lease(leases), Record::Lease(record)) => leases.apply(*record),
            (Self::View(view), record) => view.apply(&record),
            _ => unreachable!("a component logs only its own records"),
        }
    }

    fn reuse_caches(&mut self, crashed: Self) {
        match (self, crashed) {
            (Self::Database(database), Self::Database(crashed)) => database.reuse_state(*crashed),
            (Self::Broker(broker), Self::Broker(crashed)) => broker.reuse_state(*crashed),
            (Self::Service(service), Self::Service(crashed)) => service.reuse_state(*crashed),
            _ => {}
        }
    }

    fn on_reset(&mut self) {
        match self {
            Self::Gateway => begin_run(),
            Self::Database(database) => database.leave_server(),
            _ => {}
        }
    }

    fn on_end(&mut self, config: &Config, end: Time, facts: &mut Facts) {
        if let Self::Database(database) = self {
            database.end_on_server(&config.model, end, facts);
        }
    }

    fn facts(record: &Record, facts: &mut Facts) {
        match record {
            Record::External(record) => record.facts(facts),
            Record::View(record) => record.facts(facts),
            Record::Queue(record) => record.facts(facts),
            _ => {}
        }
    }

    fn final_facts(&self, config: &Config, facts: &mut Facts) {
        match self {
            Self::Gateway => gateway::report_subscriptions(&config.model, facts),
            Self::Database(database) => database.final_facts(&config.model, facts),
            Self::View(view) => view.final_facts(facts),
            Self::Queue(queue) => queue.final_facts(facts),
            Self::Service(service) => service.final_facts(facts),
            Self::External(api) => api.final_facts(facts),
            _ => {}
        }
    }

    fn stored_data(&self, config: &Config) -> serde_json::Value {
        match self {
            Self::Database(database) => database.stored_data(&config.model),
            Self::View(view) => view.stored_data(),
            _ => serde_json::Value::Null,
        }
    }

    fn topic(message: &Message) -> Topic {
        message.topic()
    }

    fn segment(from: NodeId, message: &Message) -> Option<Segment> {
        message.segment(from)
    }

    fn is_connected(&self, connection: Connection, ctx: &mut Ctx<'_>) -> bool {
        match self {
            Self::Gateway => gateway::is_connected(connection, ctx),
            Self::Relay(relay) => relay.is_connected(connection),
            Self::Service(service) => service.is_connected(connection),
            Self::View(view) => view.is_connected(connection),
            Self::External(api) => api.is_connected(connection),
            _ => unreachable!("only callers open connections"),
        }
    }

    fn connection_reset(request: Message) -> Option<Message> {
        request.reset()
    }

    fn card(&self, context: &CardContext<'_, Self>) -> Option<Card> {
        Some(card_of(self, context))
    }

    fn waiting(&self) -> Option<String> {
        match self {
            Self::Relay(relay) => relay.waiting(),
            Self::Service(service) => service.waiting(),
            _ => None,
        }
    }

    fn breakers(&self) -> Vec<(NodeId, CircuitState)> {
        if let Self::Service(service) = self { service.breakers() } else { Vec::new() }
    }
}

impl System {
    /// Tells the director of a schedule what this node still has to do.
    #[inline]
    fn report_backlog(&self, ctx: &mut Ctx<'_>) {
        if ctx.is_scheduled() {
            director::report(self.backlog(), ctx);
        }
    }

    /// A broker has none, because it answers a consumer's poll as soon as it has an event.
    #[cold]
    fn backlog(&self) -> Backlog {
        let undelivered_if = |has_work| if has_work { Backlog::Undelivered } else { Backlog::None };
        match self {
            Self::Service(service) => service.backlog(),
            Self::Queue(queue) => queue.backlog(),
            Self::External(api) => api.backlog(),
            Self::Database(database) => undelivered_if(database.has_changes_to_send()),
            Self::Relay(relay) => undelivered_if(relay.waiting().is_some()),
            Self::View(view) => undelivered_if(view.awaits_refresh()),
            _ => Backlog::None,
        }
    }

    fn serve(&mut self, to: ReplyTo, request: Request, ctx: &mut Ctx<'_>) {
        match (self, request) {
            (Self::Database(database), request) => database.on_request(to, request, ctx),
            (Self::Broker(broker), request) => broker.on_request(to, request, ctx),
            (Self::Queue(queue), request) => queue.on_request(to, request, ctx),
            (Self::Service(service), Request::Call(call)) => service.on_call(to, call, ctx),
            (Self::External(api), Request::Call(call)) => api.on_call(to, call, ctx),
            (Self::Cache(cache), Request::Cache(request)) => cache.on_request(to, request, ctx),
            (Self::Lease(leases), Request::Lease(request)) => leases.on_request(to, request, ctx),
            (Self::View(view), Request::Query(fields)) => view.on_query(to, &fields, ctx),
            _ => unreachable!("requests are routed by the model"),
        }
    }

    /// Returns whether the attempt of a response has timed out. The gateway passes a response on to a
    /// client that has given up, which ignores it.
    fn is_late(&self, attempt: Attempt, ctx: &mut Ctx<'_>) -> bool {
        model(ctx).version.has(Correction::LateResponseIgnored)
            && !self.is_connected(attempt.into(), ctx)
            && !(matches!(self, Self::Gateway) && gateway::has_ended(attempt.call, ctx))
    }

    fn on_response(&mut self, from: NodeId, id: CallId, response: Response, ctx: &mut Ctx<'_>) {
        match self {
            Self::Gateway => gateway::respond(id, &response, ctx),
            Self::Relay(relay) => relay.on_response(from, id, response, ctx),
            Self::Service(service) => service.on_response(from, id, response, ctx),
            Self::View(view) => view.on_response(from, id, response, ctx),
            Self::External(api) => api.on_response(from, id, response, ctx),
            _ => unreachable!("only callers get responses"),
        }
    }
}

impl replicated_log::Host<Shared<database_log::Entry>> for System {
    const FORCE: Step = Step::Force;
}

impl replicated_log::Host<Shared<BrokerEntry>> for System {
    const FORCE: Step = Step::Force;
}

fn card_of(node: &System, context: &Context<'_>) -> Card {
    let model: &Model = &context.config().model;
    match node {
        System::Gateway | System::Monitor(_) | System::Redis(_) => Card::new(),
        System::Database(database) => database.card(model, context),
        System::Broker(broker) => broker.card(model),
        System::Relay(relay) => relay.card(),
        System::Service(service) => service.card(model),
        System::External(api) => api.card(context),
        System::Cache(cache) => cache.card(model),
        System::Lease(leases) => leases.card(model, context),
        System::View(view) => view.card(),
        System::Queue(queue) => queue.card(context),
    }
}
