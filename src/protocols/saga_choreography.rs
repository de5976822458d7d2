//! Choreographed sagas: services react to each other's events, without a coordinator.
//!
//! ```text
//!  client   order        broker        inventory   payment   shipping   notification
//!    ├─────▶│              │               │          │          │           │
//!    │      ● force        │               │          │          │           │
//!    │      ├─ did order ─▶●──────────────▶│─────────▶│          │           │
//!    │      │              │               ● force    ● force    │           │
//!    │      │              ●◀ did inventory┤          │          │           │
//!    │      │              ●◀──────────── did payment ┤          │           │
//!    │      │              ├──────── both ──────────────────────▶│           │
//!    │      │              │               │          │          ● force     │  the pivot
//!    │      │              ●◀────────────────────── did shipping ┤           │
//!    │      │              ├────────────────────────────────────────────────▶│
//!    │      │◀─────────────●◀─────────────────────────────── did notification ┤
//!    │◀─────┤ ● force the end
//!
//!   did k                 a successor of k runs once all its predecessors have completed
//!   failed k, undid k     k is aborted: its successors will never run, so they abort too
//!                         a completed step is compensated once all its successors have aborted
//! ```
//!
//! Services never call each other, so any of them may be down. In exchange, no node knows a saga's
//! overall state, and termination depends on complete subscriptions: an event without a subscriber
//! stalls the saga forever.
//!
//! Each service subscribes only to its neighbours in the plan. Compensations run in reverse order
//! because each waits for its successors to abort. A step that is aborted before it runs leaves a
//! *tombstone*. Broadcasting failures would save a hop, but would compensate steps whose successors
//! can still run.
//!
//! The pivot resolves races. A client's cancellation, a saga timeout or a dead letter sends a
//! cancel request to the pivot, which aborts only if it has not run. A timeout alone never aborts a
//! saga.
//!
//! A service logs its effect, the consumed offset and the outgoing event in one record: a
//! transactional inbox and outbox.
//!
//! Based on Garcia-Molina & Salem (1987) for sagas and Richardson (2018, *Microservices Patterns*,
//! sections 3.3 and 4.2) for choreography and transactional messaging. Limits: recovery is backward
//! before the pivot and forward after it; saga state is never deleted; a crash restarts the saga
//! timeout.

use crate::{
    base::{debug_text::debug_text, settings::Described as _, table::DenseMap},
    embed,
    engine::{
        api::{
            card::{Card, CardContext},
            context,
            protocol::Protocol,
        },
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            facts::{SagaOutcome, StepKind},
        },
    },
    protocols::{
        blocks::broker::{
            self, Batch, Broker, Consumer, Delivery, Notation, Partition, Position, Producer,
            PublishAck, TopicId,
        },
        prelude::*,
    },
    vocabulary::{
        events,
        orders::{CANCEL_ORDER_REQUEST, OrderRequest, PLACE_ORDER_REQUEST},
        patterns::UndoRefused,
    },
};
use local_txn::{
    AccountKind, ReceivedEvents, Saga, StepEffect, StepOutcome, Transfer, opening_balance,
};
use serde::{Deserialize, Serialize};
use settings::{Action, PlannedStep, ROOT, StepConfig, bit};

pub use local_txn::LocalTxn;
pub use settings::Config;

pub mod settings;

mod captions;
mod card;
mod failed_undo;
mod guarantees;
mod messaging;

mod local_txn;

/// The protocol's messages, all of which are to or from the broker.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A message of the embedded broker.
    Broker(broker::Message<Event>),
}

debug_text!(Message {
    Self::Broker(inner) => "{}", NOTATION.format(inner);
});

/// An event that a service publishes about a saga.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    saga: u64,
    order: Order,
    what: StepEvent,
}

debug_text!(Event {
    Self { saga, order, what } => "(saga {saga:?}, {what:?}, {order:?})";
});

/// A customer's order for an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    customer: u32,
    item: u32,
    quantity: i64,
}

/// The kind of an event, and the step that it concerns.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "What")]
pub enum StepEvent {
    /// The step took effect.
    Did(u16),
    /// The step was permanently rejected.
    Failed(u16),
    /// The step was compensated, or aborted before it ran.
    Undid(u16),
    /// A request to abort the step unless it has already run.
    Cancel(u16),
    /// The step is aborted, but its compensation or a later step's has failed.
    UndoFailed(u16),
}

debug_text!(StepEvent {
    Self::Did(step) => "Did(step {step:?})";
    Self::Failed(step) => "Failed(step {step:?})";
    Self::Undid(step) => "Undid(step {step:?})";
    Self::Cancel(step) => "Cancel(step {step:?})";
    Self::UndoFailed(step) => "UndoFailed(step {step:?})";
});

crate::settings! {
    /// The kind of a saga event.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename = "Kind")]
    pub enum EventKind {
        /// A step took effect.
        Did,
        /// A step was rejected.
        Failed,
        /// A step was compensated, or aborted before it ran.
        Undid,
        /// A request to abort a step unless it has already run.
        Cancel,
    }
}

/// The log records of the broker and the services.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A record of the embedded broker.
    Broker(broker::Record<Event>),
    /// A service's local transaction.
    Turn(LocalTxn),
    /// The broker acknowledged a service's events. This log record is written without an fsync.
    Acked(PublishAck),
    /// A consumer offset, logged separately if the scenario disables `MoveWithEffect`.
    Moved(Position),
    /// An outgoing event, logged separately if the scenario disables `PublishWithEffect`.
    Published(Event),
}

debug_text!(Record {
    Self::Broker(inner) => "{}", NOTATION.format(inner);
    Self::Turn(txn) => "Turn({})", NOTATION.format(txn);
    Self::Acked(ack) => "Acked({})", NOTATION.format(ack);
    Self::Moved(position) => "Moved({})", NOTATION.format(position);
    Self::Published(event) => "Published({event:?})";
});

embed!(broker::Message<Event> as Message::Broker);
embed!(broker::Record<Event> as Record::Broker);

/// The timers of the broker and the services.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// A timer of a producer, a consumer or the broker.
    Broker(broker::Timer),
    /// The order service's timeout for a saga.
    SagaTimeout(u64),
}

debug_text!(Timer {
    Self::Broker(inner) => "{}", NOTATION.format(inner);
    Self::SagaTimeout(saga) => "SagaTimeout(saga {saga:?})";
});

embed!(broker::Timer as Timer::Broker);

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// A service syncs its local transaction before publishing or acknowledging.
        ForceTurn => "saga.termination",
        /// A service logs an effect and its event in one record (transactional outbox). Otherwise a
        /// crash between the two loses the event.
        PublishWithEffect => "saga.termination",
        /// A service logs its consumer offset and the effect in one record. Otherwise a crash
        /// between the two skips the event.
        MoveWithEffect => "saga.termination",
        /// A service executes a step once, even if the triggering event is duplicated. The default
        /// broker removes duplicates, so this needs `broker: (producers: Plain)`, or a crash.
        IdempotentStep => "saga.at_most_once",
        /// A service compensates a step once, even if the triggering event is duplicated.
        IdempotentCompensation => "saga.at_most_once",
        /// A step runs only after all its predecessors have completed.
        AwaitEveryPredecessor => "saga.termination",
        /// A service persists a rejection, so that a duplicate event cannot make the step succeed
        /// later.
        RememberRefusal => "saga.reverse_order",
        /// A service executes a compensation before announcing it.
        Compensate => "saga.no_skipped_compensation",
        /// A step is compensated only after all its successors have aborted.
        UndoInReverse => "saga.reverse_order",
        /// A service does not compensate a step that never ran.
        UndoOnlyWhatIsDone => "saga.no_orphan_compensation",
        /// A step that is aborted before it runs leaves a tombstone, which prevents it from running
        /// later.
        LeaveTombstone => "saga.termination",
        /// A cancellation is decided by the service of the pivot step (the saga's point of no
        /// return), because that step may already have run.
        AskThePivot => "saga.forward_after_pivot",
        /// The order service consumes dead letters and cancels their sagas or suspends them for an
        /// operator.
        HearDeadLetters => "saga.termination",
        /// A service republishes events until the broker acknowledges them.
        RetryPublish => "saga.termination",
        /// A consumer polls periodically, to recover from lost responses.
        PollAgain => "saga.termination",
        /// The broker syncs an event before acknowledging it.
        ForceAppend => "saga.termination",
        /// The broker dead-letters a poison event, which would otherwise block its partition.
        DeadLetter => "saga.termination",
        /// The broker syncs a dead letter before consumers move past it.
        ForceDeadLetter => "saga.termination",
        /// A service that gives up a compensation says so, instead of announcing it as done.
        EscalateFailedUndo => "saga.no_skipped_compensation",
    }
}

type Ctx<'a> = context::Ctx<'a, SagaChoreography>;

/// The state of a node, by role.
#[derive(Clone, Serialize)]
pub enum SagaChoreography {
    /// The broker that stores the events.
    Broker(Broker<Event>),
    /// A service that executes one step of every saga. The first service also accepts orders.
    Service(Service),
}

debug_text!(SagaChoreography {
    Self::Broker(broker) => "Broker({})", NOTATION.format(broker);
    Self::Service(service) => "Service({})", NOTATION.format(service);
});

/// The state of a service.
#[derive(Clone, Debug, Serialize)]
pub struct Service {
    // Configuration.
    step_config: StepConfig,
    // Replayed from the log, except for the volatile parts of the consumer and producer.
    sagas: DenseMap<u64, Saga>,
    balances: Table<u32, i64>,
    consumer: Consumer<Event>,
    producer: Producer<Event>,
    // Volatile: the unanswered cancellation requests of each saga.
    pending_cancels: Table<u64, Vec<OpId>>,
}

impl Protocol for SagaChoreography {
    const NAME: &'static str = "SagaChoreography";
    const SUMMARY: &'static str = "services run a saga by reacting to each other's events";
    const UNDERSTANDS: &'static [RequestKind] =
        &[PLACE_ORDER_REQUEST, RequestKind::Transfer, CANCEL_ORDER_REQUEST];
    const WORDS: &'static [&'static CustomTypeInfo] = &[UndoRefused::INFO];
    const EXAMPLE_WORKLOAD: &'static str = r#"Orders(clients: 1, rate: "20/s", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Saga, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let Self::Service(service) = self else { return ctx.reply(op, Answer::NotDone) };
        match OrderRequest::of(operation) {
            Some(OrderRequest::Place { customer, item, quantity }) => {
                service.begin(op, Order { customer, item, quantity: quantity.into() }, ctx);
            }
            Some(OrderRequest::Cancel { order }) => service.cancel(op, order, ctx),
            Some(OrderRequest::Decide { .. }) | None => ctx.reply(op, Answer::NotDone),
        }
    }

    fn on_message(&mut self, from: NodeId, Message::Broker(message): Message, ctx: &mut Ctx<'_>) {
        use crate::protocols::blocks::broker::Message::{
            Ack, Assigned, Batch, Failed, Poll, Publish, Published,
        };
        match (self, message) {
            (Self::Broker(broker), message) => {
                broker.on_message(from, message, broker_config(ctx), ctx);
            }
            (Self::Service(service), Published { partition, sequence }) => {
                service.on_published(PublishAck { partition, sequence }, ctx);
            }
            (Self::Service(service), Assigned { partitions, .. }) => {
                service.consumer.on_assigned(partitions, ctx);
            }
            (Self::Service(service), Batch(batch)) => service.on_batch(batch, ctx),
            (Self::Service(_), Publish { .. } | Poll { .. } | Ack { .. } | Failed { .. }) => {
                unreachable!("{from} sent a message to the wrong role")
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (self, timer) {
            (Self::Broker(broker), Timer::Broker(timer)) => {
                broker.on_timer(&timer, broker_config(ctx), ctx);
            }
            (Self::Service(service), Timer::Broker(timer)) => service.on_broker_timer(&timer, ctx),
            (Self::Service(service), Timer::SagaTimeout(saga)) => service.on_timeout(saga, ctx),
            (Self::Broker(_), Timer::SagaTimeout(_)) => {
                unreachable!("the timer belongs to another role")
            }
        }
    }

    /// Applies a record, both in normal operation and during recovery.
    fn apply(&mut self, record: Logged<Record>) {
        match self {
            Self::Broker(broker) => {
                if let Some(record) = record.narrow() {
                    broker.apply(record);
                }
            }
            Self::Service(service) => service.apply(record),
        }
    }

    /// Resumes publishing and polling, and restarts the saga timeouts.
    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let Self::Service(service) = self else { return };
        service.flush(ctx);
        service.consumer.poll(&ctx.config().broker, ctx);
        if service.step_config.step == ROOT {
            let open = service.sagas.iter().filter(|(_, saga)| saga.end.is_none());
            open.for_each(|(&saga_id, _)| set_saga_timeout(saga_id, ctx));
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        if me == config.broker() {
            // Each node before the broker is a service with a group of its own.
            return Self::Broker(Broker::expecting_groups(me.0));
        }
        let plan = config.plan();
        let step = me.0;
        let topics = config.topics(&plan, step);
        Self::Service(Service {
            step_config: config.step_config(&plan, step),
            sagas: DenseMap::new(),
            balances: Table::new(),
            consumer: Consumer::new(config.broker(), Config::group(me), topics),
            producer: Producer::default(),
            pending_cancels: Table::new(),
        })
    }

    fn declarations(config: &Config) -> Declarations {
        let steps = config.steps.iter().map(|step| step.name.clone()).collect();
        Declarations {
            saga_steps: steps,
            caption: Some(captions::caption),
            ..crate::vocabulary::declare_in(crate::vocabulary::sentences::ORDERS, events::SAGAS)
        }
    }

    fn topology(config: &Config) -> Vec<NodeSpec> {
        config.topology()
    }

    fn settings() -> Option<SettingsSchema> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn idle_settings(config: &Config) -> Vec<UnusedSetting> {
        config.ineffective_settings()
    }

    fn unreachable_properties(
        config: &Config,
        inputs: &ScenarioInputs<'_>,
    ) -> Vec<UnreachableProperty> {
        config.outline(inputs).unreachable_properties()
    }

    fn facts(record: &Record, facts: &mut Facts) {
        if let Record::Turn(txn) = record {
            txn.emit_facts(facts);
        }
    }

    fn topic(Message::Broker(message): &Message) -> Topic {
        message.topic()
    }

    fn card(&self, context: &CardContext<'_, Self>) -> Option<Card> {
        Some(card::of(self, context.config()))
    }

    fn waiting(&self) -> Option<String> {
        let Self::Service(service) = self else { return None };
        let open = || service.sagas.iter().find(|(_, saga)| saga.end.is_none());
        let open = if service.step_config.step == ROOT { open() } else { None };
        let unpublished = service.producer.open();
        match open {
            Some((saga_id, _)) => Some(format!("saga {saga_id} to finish")),
            None if unpublished > 0 => {
                Some(format!("the broker to acknowledge {unpublished} of its events"))
            }
            None => None,
        }
    }
}

fn broker_config<'a>(ctx: &Ctx<'a>) -> broker::BrokerConfig<'a, Step> {
    let steps = broker::Steps {
        append: Step::ForceAppend,
        deduplicate: None,
        dead_letter: Some(Step::DeadLetter),
        force_dead_letter: Step::ForceDeadLetter,
        single_out: None,
        keep_unread: None,
    };
    broker::BrokerConfig { settings: &ctx.config().broker, steps }
}

/// The order service's handlers, which start, cancel and end sagas.
impl Service {
    fn begin(&mut self, op: OpId, order: Order, ctx: &mut Ctx<'_>) {
        let saga = u64::from(op.0);
        if self.sagas.contains_key(&saga) {
            return; // A duplicate request.
        }
        let steps = ctx.config().plan().steps.into_iter();
        let plan = steps.map(|planned| (planned.predecessors, planned.kind)).collect();
        let effect = Some(StepEffect { fate: StepOutcome::Done, moved: None });
        let publishes = Some(StepEvent::Did(ROOT));
        self.commit(LocalTxn { plan, deed: effect, publishes, ..self.new_txn(saga, order) }, ctx);
        set_saga_timeout(saga, ctx);
        self.flush(ctx);
    }

    /// Handles a client's cancellation. The response is sent when the saga ends.
    fn cancel(&mut self, op: OpId, order: OpId, ctx: &mut Ctx<'_>) {
        let saga_id = u64::from(order.0);
        if self.sagas.get(&saga_id).is_none_or(|saga| saga.end.is_some()) {
            return ctx.reply(op, Answer::NotDone);
        }
        self.pending_cancels.entry_or_default(saga_id).push(op);
        self.on_timeout(saga_id, ctx);
    }

    /// Requests the cancellation of a saga that has not ended.
    fn on_timeout(&mut self, saga_id: u64, ctx: &mut Ctx<'_>) {
        let Some(&saga) = self.sagas.get(&saga_id) else { return };
        if saga.end.is_none()
            && let Some(txn) = self.cancel_txn(saga_id, saga, ctx)
        {
            self.commit(txn, ctx);
            self.flush(ctx);
        }
    }

    /// Builds the transaction that requests cancellation, unless it has already been requested.
    fn cancel_txn(&self, saga_id: u64, saga: Saga, ctx: &mut Ctx<'_>) -> Option<LocalTxn> {
        let cancel = StepEvent::Cancel(self.step_config.pivot);
        if saga.received.contains(cancel) {
            return None;
        }
        let asks_pivot = ctx.step(Step::AskThePivot);
        let publishes =
            Some(if asks_pivot { cancel } else { StepEvent::Undid(self.step_config.pivot) });
        Some(LocalTxn { heard: Some(cancel), publishes, ..self.new_txn(saga_id, saga.order) })
    }

    /// Handles a dead letter. Cancels the saga if the event reports a completed compensable step,
    /// and otherwise suspends it for an operator.
    fn on_dead_letter(&mut self, at: Position, event: Event, ctx: &mut Ctx<'_>) {
        let Event { saga: saga_id, order, what: step_event } = event;
        let at = Some(at);
        let skip_txn = LocalTxn { at, ..self.new_txn(saga_id, order) };
        let open = self.sagas.get(&saga_id).copied().filter(|saga| saga.end.is_none());
        let Some(saga) = open else { return self.commit(skip_txn, ctx) };
        if !ctx.step(Step::HearDeadLetters) {
            return self.commit(skip_txn, ctx);
        }
        let txn = match step_event {
            StepEvent::Did(step) if ctx.config().plan().step(step).is_compensable() => {
                self.cancel_txn(saga_id, saga, ctx).map_or(skip_txn, |txn| LocalTxn { at, ..txn })
            }
            StepEvent::Did(_)
            | StepEvent::Failed(_)
            | StepEvent::Undid(_)
            | StepEvent::UndoFailed(_)
            | StepEvent::Cancel(_) => {
                ctx.cancel_timer(Timer::SagaTimeout(saga_id));
                LocalTxn { end: Some(SagaOutcome::Parked), ..skip_txn }
            }
        };
        self.commit(txn, ctx);
    }

    /// Returns the saga's outcome if this event ends it. Only the order service ends sagas.
    fn saga_outcome(
        &self,
        saga: Saga,
        received: ReceivedEvents,
        reaction: StepReaction,
    ) -> Option<SagaOutcome> {
        let is_finished = !matches!(saga.end, None | Some(SagaOutcome::Parked));
        let final_steps = self.step_config.final_steps;
        match reaction {
            _ if self.step_config.step != ROOT => None,
            StepReaction::Compensate => Some(SagaOutcome::Compensated),
            _ if !is_finished && received.completed & final_steps == final_steps => {
                Some(SagaOutcome::Done)
            }
            StepReaction::Execute | StepReaction::Tombstone | StepReaction::None => None,
        }
    }

    fn reply_to_clients(&mut self, saga_id: u64, end: SagaOutcome, ctx: &mut Ctx<'_>) {
        let (placed, cancelled) = match end {
            SagaOutcome::Done => (Answer::Done, Answer::NotDone),
            SagaOutcome::Compensated => (Answer::NotDone, Answer::Done),
            SagaOutcome::Parked | SagaOutcome::Partial => return, // The outcome is still unknown.
        };
        ctx.cancel_timer(Timer::SagaTimeout(saga_id));
        ctx.reply(OpId(saga_id as u32), placed);
        for op in self.pending_cancels.remove(&saga_id).unwrap_or_default() {
            ctx.reply(op, cancelled);
        }
    }
}

fn set_saga_timeout(saga: u64, ctx: &mut Ctx<'_>) {
    if let Some(limit) = ctx.config().saga_timeout {
        ctx.set_timer(limit, Timer::SagaTimeout(saga));
    }
}

/// A service's response to an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StepReaction {
    /// Executes or rejects the step.
    Execute,
    /// Compensates the step.
    Compensate,
    /// Aborts the step before it runs.
    Tombstone,
    None,
}

/// Event handling, common to all services.
impl Service {
    /// Returns whether the event is consumed. Otherwise it must be delivered again.
    fn on_event(&mut self, at: Position, event: Event, ctx: &mut Ctx<'_>) -> bool {
        let Event { saga: saga_id, order, what: step_event } = event;
        let saga = self.sagas.get(&saga_id).copied().unwrap_or_else(|| Saga::new(order));
        let received = saga.received.with(step_event);
        let reaction = self.react(saga, received, step_event, ctx);
        let end = self.saga_outcome(saga, received, reaction);
        let txn =
            LocalTxn { at: Some(at), heard: Some(step_event), end, ..self.new_txn(saga_id, order) };
        let txn = match reaction {
            StepReaction::Execute => self.execute(txn, ctx),
            StepReaction::Compensate => match self.try_to_compensate(txn, saga, received, ctx) {
                Some(txn) => txn,
                None => return false,
            },
            StepReaction::Tombstone if ctx.step(Step::LeaveTombstone) => {
                let effect = Some(StepEffect { fate: StepOutcome::Tombstone, moved: None });
                LocalTxn {
                    deed: effect,
                    publishes: Some(StepEvent::Undid(self.step_config.step)),
                    ..txn
                }
            }
            StepReaction::Tombstone => LocalTxn {
                heard: None,
                publishes: Some(StepEvent::Undid(self.step_config.step)),
                ..txn
            },
            StepReaction::None => txn,
        };
        let end = txn.end;
        self.commit(txn, ctx);
        if let Some(end) = end {
            self.reply_to_clients(saga_id, end, ctx);
        }
        true
    }

    /// Chooses the reaction from the step's state and the set of received events.
    fn react(
        &self,
        saga: Saga,
        received: ReceivedEvents,
        step_event: StepEvent,
        ctx: &mut Ctx<'_>,
    ) -> StepReaction {
        let PlannedStep { predecessors, fallible_successors, .. } = self.step_config.planned;
        let is_compensable = self.step_config.planned.is_compensable();
        let is_successor_abort = matches!(step_event, StepEvent::Failed(s) | StepEvent::Undid(s) if fallible_successors & bit(s) != 0);
        let is_predecessor_done =
            matches!(step_event, StepEvent::Did(s) if predecessors & bit(s) != 0);
        let all_aborted =
            is_compensable && received.aborted & fallible_successors == fallible_successors;
        let any_aborted = is_compensable && received.aborted & fallible_successors != 0;
        match saga.effect.map(|effect| effect.fate) {
            None if all_aborted && !ctx.step(Step::UndoOnlyWhatIsDone) => StepReaction::Compensate,
            None if all_aborted
                || received.aborted & predecessors != 0
                || received.contains(StepEvent::Cancel(self.step_config.step)) =>
            {
                StepReaction::Tombstone
            }
            None if self.is_ready(received, ctx) => StepReaction::Execute,
            Some(StepOutcome::Done) if all_aborted => StepReaction::Compensate,
            Some(StepOutcome::Done) if any_aborted && !ctx.step(Step::UndoInReverse) => {
                StepReaction::Compensate
            }
            Some(StepOutcome::Done) if is_predecessor_done && !ctx.step(Step::IdempotentStep) => {
                StepReaction::Execute
            }
            Some(StepOutcome::Undone)
                if is_successor_abort && !ctx.step(Step::IdempotentCompensation) =>
            {
                StepReaction::Compensate
            }
            None | Some(_) => StepReaction::None,
        }
    }

    fn is_ready(&self, received: ReceivedEvents, ctx: &mut Ctx<'_>) -> bool {
        let predecessors = self.step_config.planned.predecessors;
        let done = received.completed & predecessors;
        done == predecessors || (done != 0 && !ctx.step(Step::AwaitEveryPredecessor))
    }

    fn execute(&self, txn: LocalTxn, ctx: &mut Ctx<'_>) -> LocalTxn {
        let transfer = self.transfer_for(txn.order, ctx);
        let (outcome, publishes) = if self.should_reject(txn.saga, transfer, ctx) {
            (StepOutcome::Refused, Some(StepEvent::Failed(self.step_config.step)))
        } else {
            (StepOutcome::Done, Some(StepEvent::Did(self.step_config.step)))
        };
        let transfer = transfer.filter(|_| outcome == StepOutcome::Done);
        let is_persisted = outcome == StepOutcome::Done || ctx.step(Step::RememberRefusal);
        let effect = is_persisted.then_some(StepEffect { fate: outcome, moved: transfer });
        LocalTxn { deed: effect, publishes, ..txn }
    }

    fn compensate(&self, txn: LocalTxn, saga: Saga, ctx: &mut Ctx<'_>) -> LocalTxn {
        let publishes = self.to_predecessors(StepEvent::Undid);
        if !ctx.step(Step::Compensate) {
            return LocalTxn { publishes, ..txn };
        }
        let transfer = match saga.effect {
            Some(StepEffect { fate: StepOutcome::Undone, moved: transfer }) => transfer, // Already reversed.
            Some(StepEffect { moved: transfer, .. }) => transfer.map(Transfer::reversed),
            None => self.transfer_for(txn.order, ctx).map(Transfer::reversed),
        };
        LocalTxn {
            deed: Some(StepEffect { fate: StepOutcome::Undone, moved: transfer }),
            publishes,
            ..txn
        }
    }

    /// Returns an event about this step, unless it is the first and so has no predecessor.
    fn to_predecessors(&self, event: fn(u16) -> StepEvent) -> Option<StepEvent> {
        let step = self.step_config.step;
        (step != ROOT).then(|| event(step))
    }

    fn transfer_for(&self, order: Order, ctx: &Ctx<'_>) -> Option<Transfer> {
        let Order { customer, item, quantity } = order;
        let (from, to, owner, amount) = match self.step_config.planned.action {
            Action::Note => return None,
            Action::Reserve => (AccountKind::Free, AccountKind::Reserved, item, quantity),
            Action::Charge => {
                (AccountKind::Credit, AccountKind::Earned, customer, quantity * ctx.config().price)
            }
        };
        Some(Transfer { from: from.account_id(owner), to: to.account_id(owner), amount })
    }

    fn should_reject(&self, saga: u64, transfer: Option<Transfer>, ctx: &mut Ctx<'_>) -> bool {
        if self.step_config.planned.kind == StepKind::Retriable {
            return false;
        }
        let config = ctx.config();
        let name = config.step_name(self.step_config.step);
        let balance = |account| self.balances.get(&account).copied().unwrap_or_default();
        let available = |account| opening_balance(account, config) + balance(account);
        transfer.is_some_and(|transfer| available(transfer.from) < transfer.amount)
            || config.refuse.refuses(name, ("refuse", Topic(saga + 1)), ctx)
    }
}

/// Log replay.
impl Service {
    fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Turn(txn) => self.redo(&txn),
            Record::Acked(acked) => self.producer.forget(acked),
            Record::Moved(at) => self.consumer.mark_processed(at),
            Record::Published(event) => self.enqueue(event),
            Record::Broker(_) => unreachable!("a record of another role"),
        }
    }

    fn redo(&mut self, txn: &LocalTxn) {
        let &LocalTxn {
            saga: saga_id,
            order,
            at,
            heard: received,
            deed: effect,
            publishes,
            end,
            ..
        } = txn;
        if let Some(at) = at {
            self.consumer.mark_processed(at);
        }
        let saga = self.sagas.or_insert_with(saga_id, || Saga::new(order));
        saga.received = received.map_or(saga.received, |step_event| saga.received.with(step_event));
        saga.effect = effect.or(saga.effect);
        saga.end = end.or(saga.end);
        for (account, delta) in effect.into_iter().flat_map(StepEffect::balance_changes) {
            *self.balances.entry_or_default(account) += delta;
        }
        if let Some(step_event) = publishes {
            self.enqueue(Event { saga: saga_id, order, what: step_event });
        }
    }

    fn enqueue(&mut self, event: Event) {
        let partition_number = (event.saga % u64::from(self.step_config.partitions)) as u16;
        self.producer
            .enqueue(Partition { topic: event.what.topic(), number: partition_number }, event);
    }
}

impl StepEvent {
    fn kind(self) -> EventKind {
        match self {
            Self::Did(_) => EventKind::Did,
            Self::Failed(_) => EventKind::Failed,
            Self::Undid(_) | Self::UndoFailed(_) => EventKind::Undid,
            Self::Cancel(_) => EventKind::Cancel,
        }
    }

    /// Returns one event of a step for each of its topics.
    fn all(step: u16) -> [Self; 4] {
        [Self::Did(step), Self::Failed(step), Self::Undid(step), Self::Cancel(step)]
    }

    /// Returns the broker topic. There is one per step and event kind, partitioned by saga.
    fn topic(self) -> TopicId {
        let (Self::Did(step)
        | Self::Failed(step)
        | Self::Undid(step)
        | Self::UndoFailed(step)
        | Self::Cancel(step)) = self;
        TopicId((self.kind() as u16) << STEP_BITS | step)
    }
}

const STEP_BITS: u32 = 5;

/// Names a topic after the event that it carries.
const NOTATION: Notation = Notation {
    topic: |id| {
        let events = StepEvent::all(id % (1 << STEP_BITS));
        let event = events.into_iter().find(|event| event.topic() == TopicId(id));
        event.map_or_else(|| id.to_string(), |event| format!("{event:?}"))
    },
    ..Notation::DECIMAL
};

#[cfg(test)]
mod tests;
