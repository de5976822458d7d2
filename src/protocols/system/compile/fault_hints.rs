//! Derives the hints for aimed chaos from a compiled system.
//!
//! ```text
//!   Acquire ─▶ Read ─▶ Update ─▶ Release ─▶ end      each action after the first is a window
//!              └── holds the lease: its ttl ─┘       with the expiry of all that it holds
//!   routes · failover · sessions · retention ──▶ the timeouts of each component's nodes
//! ```
//!
//! Limits: a handler's list is read in order, so a lease that one branch acquires counts as held in
//! the later ones. A `Program` may hold any lease and read the clock.

use crate::{
    base::text::source::Span,
    engine::api::fault_hints::{FaultHints, Timeout, Window},
    protocols::{
        blocks::rpc::Retry,
        system::{
            model::{
                Component, Handler, Instruction, InstructionKind, Model, ServiceModel,
                StatementRole, control::Control, route::Route,
            },
            prelude::*,
            settings::{Failover, Trigger, place::Place},
        },
    },
    sql::intervals,
};

/// The last variants of `Message` and `Record` in each release that added some.
const TYPE_GROUPS: &[[&str; 2]] = &[
    ["Monitor", "Cleared"],
    ["Settle", "WebhookEnded"],
    ["Notified", "Scheduled"],
    ["RedisReply", "Scheduled"],
    ["EndDelay", "Scheduled"],
];

/// `durations` are those that the handlers mention.
pub(super) fn derive(
    model: &Model,
    mut durations: Vec<(Duration, Span)>,
    root: Place<'_>,
) -> FaultHints {
    let mut builder = Builder { model, hints: FaultHints::default() };
    builder.hints.proxies = builder.nodes_of(Component::Gateway);
    builder.hints.type_groups = TYPE_GROUPS;
    builder.add_stores();
    for (index, service) in model.services.iter().enumerate() {
        let nodes = builder.nodes_of(Component::Service(index));
        builder.hints.handlers = builder.hints.handlers.union(nodes);
        service.handlers.iter().for_each(|handler| builder.add_handler(service, handler, nodes));
    }
    builder.add_sagas();
    builder.add_webhooks();
    if model.version.has(Correction::ChaosOutlastsIntervals) {
        for database in &model.databases {
            let span = root.field("databases").key(database.name);
            let lengths = database.settings.schema.iter().flat_map(|schema| intervals(schema));
            durations.extend(lengths.map(|length| (length, span)));
        }
        for queue in &model.queues {
            let span = root.field("queues").entry(queue.name).field("delay").span();
            durations.push((queue.settings.delay, span));
        }
        builder.hints.durations = durations;
    }
    builder.hints
}

struct Builder<'a> {
    model: &'a Model,
    hints: FaultHints,
}

impl Builder<'_> {
    fn nodes_of(&self, component: Component) -> NodeSet {
        let nodes = (0..).zip(&self.model.nodes).filter(|(_, (_, it))| *it == component);
        nodes.map(|(node, _)| NodeId(node)).collect()
    }

    fn add_timeout(&mut self, nodes: NodeSet, length: Duration) {
        let timeout = Timeout { nodes, length };
        if !self.hints.timeouts.contains(&timeout) {
            self.hints.timeouts.push(timeout);
        }
    }

    /// Adds a timeout that the work of a failed node waits for.
    fn add_takeover(&mut self, nodes: NodeSet, length: Duration) {
        self.add_timeout(nodes, length);
        self.hints.recoveries.push(length);
    }

    /// Adds the times after which a caller retries, and after which it gives up.
    fn add_route(&mut self, route: Route) {
        let policy = &self.model.policies[usize::from(route.policy)];
        let all_attempts = policy.timeout.checked_mul(policy.attempts_max.into());
        for length in [Some(policy.timeout), all_attempts].into_iter().flatten() {
            self.add_timeout(route.nodes, length);
        }
    }

    fn add_replicas(&mut self, nodes: NodeSet, failover: Failover, lag_max: Option<Duration>) {
        if nodes.len() > 1 {
            self.hints.replica_sets.push(nodes);
            if let Failover::After(length) = failover {
                self.add_takeover(nodes, length);
            }
            if let Some(length) = lag_max {
                self.add_timeout(nodes, length);
            }
        }
    }

    fn add_stores(&mut self) {
        let model = self.model;
        for (index, database) in model.databases.iter().enumerate() {
            let nodes = self.nodes_of(Component::Database(index));
            let settings = &database.settings;
            self.add_replicas(nodes, settings.failover, settings.degrade_after);
        }
        for (index, broker) in model.brokers.iter().enumerate() {
            let nodes = self.nodes_of(Component::Broker(index));
            let settings = &broker.settings;
            self.add_replicas(nodes, settings.failover, Some(settings.lag_max));
        }
    }

    fn add_sagas(&mut self) {
        let model = self.model;
        for saga in &model.sagas {
            let nodes = self.nodes_of(Component::Service(saga.service));
            let resumed_after = model.services[saga.service].settings.resume_sagas_after;
            self.add_takeover(nodes, resumed_after);
            let calls = saga.calls.iter().flat_map(|call| [Some(call.forward), call.undo]);
            for (callee, step) in calls.flatten() {
                self.add_route(callee.route);
                self.hints.windows.push(Window { step, nodes, expiries: vec![resumed_after] });
            }
        }
    }

    fn add_webhooks(&mut self) {
        let model = self.model;
        for webhook in model.external_operations().filter_map(|(_, it)| it.webhook.as_ref()) {
            let policy = &model.policies[usize::from(webhook.callee.route.policy)];
            self.add_route(webhook.callee.route);
            self.hints.recoveries.extend(policy.timeout.checked_add(second_backoff(policy.retry)));
        }
    }

    /// Adds the timeouts of the event or job that a handler holds, and returns its expiries.
    fn add_input(
        &mut self,
        service: &ServiceModel,
        trigger: &Trigger,
        nodes: NodeSet,
    ) -> Vec<Duration> {
        let model = self.model;
        let Some((source, _)) = trigger.source() else { return Vec::new() };
        let topic = model.topic(source);
        if let Some(queue) = topic.queue {
            let settings = &model.queues[queue].settings;
            let visibility = settings.visibility_timeout;
            let expiry = settings.connection_timeout.map_or(visibility, |it| it.min(visibility));
            if !settings.acknowledges_on_delivery() {
                self.add_takeover(nodes, expiry);
            }
            let restored = settings.restore_every.and_then(|period| period.checked_add(expiry));
            self.hints.recoveries.extend(restored);
            self.hints.recoveries.extend(settings.retry.map(second_backoff));
            return vec![expiry];
        }
        let session = service.settings.consumer.session_timeout;
        self.add_takeover(nodes, session);
        for (index, broker) in model.brokers.iter().enumerate() {
            if self.nodes_of(Component::Broker(index)) == topic.nodes {
                let offsets =
                    broker.settings.offset_retention.and_then(|it| it.checked_add(session));
                for length in [offsets, broker.settings.retention].into_iter().flatten() {
                    self.add_timeout(nodes, length);
                }
            }
        }
        vec![session]
    }

    fn add_handler(&mut self, service: &ServiceModel, handler: &Handler, nodes: NodeSet) {
        let input = self.add_input(service, &handler.trigger, nodes);
        let mut held = Held { input, leases: Vec::new(), transaction: None };
        let mut has_begun = handler.trigger.source().is_some();
        for instruction in handler.actions.iter().chain(&handler.on_failure) {
            if has_begun && is_visible(&instruction.kind) {
                self.add_window(instruction.step, nodes, &held);
            }
            has_begun |= is_visible(&instruction.kind);
            self.add_instruction(instruction, nodes, &mut held);
            if let (InstructionKind::Statement(statement), Some(pool)) =
                (&instruction.kind, service.settings.pool)
            {
                self.add_timeout(
                    self.nodes_of(Component::Database(statement.database)),
                    pool.timeout,
                );
            }
        }
        self.add_window(handler.end_step, nodes, &held);
        if self.model.has_application && self.model.version.has(Correction::ClaimsFocus) {
            self.add_claims(handler);
        }
    }

    /// Most statements of a `Boot` handler are polls that find nothing. Only a write claims a job.
    fn add_claims(&mut self, handler: &Handler) {
        let is_within_job = |step: &str| match handler.trigger {
            Trigger::Job(..) => true,
            Trigger::Boot(_) => matches!(step, "AfterCommit" | "AfterRedis"),
            _ => false,
        };
        let programs = self.model.programs.iter().filter(|it| it.handler == handler.name);
        let steps = programs.flat_map(|program| &program.steps.0);
        let claims = steps.filter(|(name, _)| is_within_job(name.as_str()));
        self.hints.claims.extend(claims.map(|(_, step)| *step));
    }

    fn add_window(&mut self, step: u16, nodes: NodeSet, held: &Held) {
        let leases = held.leases.iter().map(|lease| self.model.leases[*lease].settings.ttl);
        let expiries = leases.chain(held.transaction).chain(held.input.iter().copied()).collect();
        self.hints.windows.push(Window { step, nodes, expiries });
    }

    /// Adds the timeouts of an action, and updates what the handler holds after it.
    fn add_instruction(&mut self, instruction: &Instruction, nodes: NodeSet, held: &mut Held) {
        use InstructionKind as Kind;
        let model = self.model;
        match instruction.kind {
            Kind::Transaction { route, .. }
            | Kind::Publish { route, .. }
            | Kind::CacheGet { route, .. }
            | Kind::Query(_, route) => self.add_route(route),
            Kind::Call(callee) => self.add_route(callee.route),
            Kind::Remote(store, route, _) => {
                self.add_route(route);
                held.leases.retain(|lease| model.leases[*lease].name != store);
            }
            Kind::Acquire(lease, route) => {
                self.add_route(route);
                self.add_takeover(nodes, model.leases[lease].settings.ttl);
                held.leases.push(lease);
            }
            Kind::Statement(ref statement) => {
                held.transaction = matches!(statement.role, StatementRole::InTransaction)
                    .then(|| self.add_session(statement.database, nodes));
            }
            Kind::Control(_) if reads_clock(&instruction.kind) => {
                self.hints.clock_readers = self.hints.clock_readers.union(nodes);
            }
            Kind::Program(index) => self.add_program(index, nodes),
            Kind::Control(_) | Kind::Local(_) | Kind::Compute(_) | Kind::Emit(_) | Kind::Reply => {}
        }
    }

    /// Adds the time after which a database ends a silent client's transaction, and returns it.
    fn add_session(&mut self, database: usize, nodes: NodeSet) -> Duration {
        let settings = &self.model.databases[database].settings;
        let idle = settings.idle_in_transaction_session_timeout;
        let expiry = idle.map_or(settings.keepalive, |idle| idle.min(settings.keepalive));
        self.add_takeover(nodes, expiry);
        expiry
    }

    fn add_program(&mut self, index: usize, nodes: NodeSet) {
        let model = self.model;
        let program = &self.model.programs[index];
        self.hints.clock_readers = self.hints.clock_readers.union(nodes);
        program.calls.iter().for_each(|callee| self.add_route(callee.route));
        model.leases.iter().for_each(|lease| self.add_takeover(nodes, lease.settings.ttl));
        let transaction = program.database.map(|(database, route)| {
            self.add_route(route);
            self.add_session(database, nodes)
        });
        let held =
            Held { input: Vec::new(), leases: (0..model.leases.len()).collect(), transaction };
        program.steps.0.iter().for_each(|(_, step)| self.add_window(*step, nodes, &held));
    }
}

/// What a handler holds between two actions.
struct Held {
    /// The expiry of its event's partition or of its job.
    input: Vec<Duration>,
    /// Indexes into the model's lease services.
    leases: Vec<usize>,
    /// The expiry of its open transaction.
    transaction: Option<Duration>,
}

/// Returns whether other nodes or the checks can observe an action. A fault before any other action
/// equals a fault before the next one.
fn is_visible(kind: &InstructionKind) -> bool {
    use InstructionKind::{Compute, Control, Local};
    kind.is_written() && !matches!(kind, Control(_) | Local(_) | Compute(_))
}

/// Returns the longest backoff after the second failure of an attempt.
fn second_backoff(retry: Retry) -> Duration {
    match retry {
        Retry::Never | Retry::Immediate => Duration::ZERO,
        Retry::Fixed(backoff) => backoff,
        Retry::Exponential { base, cap, .. } => base.checked_mul(2).map_or(cap, |it| it.min(cap)),
    }
}

/// Returns whether an action reads its instance's clock. SQL statements read the database's.
pub(super) fn reads_clock(kind: &InstructionKind) -> bool {
    let InstructionKind::Control(control) = kind else { return false };
    match control {
        Control::Let(values) => values.iter().any(|(_, value)| value.reads_clock()),
        Control::If(condition, _) => condition.reads_clock(),
        _ => false,
    }
}
