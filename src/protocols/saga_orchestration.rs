//! Orchestrated sagas: a sequence of local transactions, each with a compensation.
//!
//! ```text
//!  client   orchestrator           order   inventory   payment   shipping
//!    ├─ order ─▶│                    │         │          │          │
//!    │          ● force "called"     │         │          │          │
//!    │          ├── Do ─────────────▶●         │          │          │   one local transaction
//!    │          │◀────────────── Did ┤         │          │          │   per step
//!    │          ● force "called"     │         │          │          │
//!    │          ├── Do ─────────────────────▶ ● │         │          │   parallel branches,
//!    │          ├── Do ──────────────────────────────────▶●          │   then a barrier
//!    │          │◀──────────────────────── Did ┤          │          │
//!    │          │◀───────────────────────────────── Refused          │
//!    │          ● force "backward"   │         │          │          │   decision to compensate
//!    │          ├── Undo ───────────────────▶● │          │          │   in reverse,
//!    │          │◀────────────────────── Undid ┤          │          │   branches in parallel
//!    │          ├── Undo ───────────▶●         │          │          │
//!    │          │◀──────────── Undid ┤         │          │          │
//!    │          ● force the end      │         │          │          │
//!    │◀─ answer ┤                    │         │          │          │
//! ```
//!
//! Sagas lack isolation: intermediate states are visible, and compensation is only semantic (a
//! refund does not erase the charge). After its *pivot*, a saga can only go forward, so once the
//! orchestrator has called the pivot it must wait for the response.
//!
//! A step that times out may have run or may still run. An aborting saga therefore compensates
//! every step that it has called. A service that is asked to compensate an unknown step leaves a
//! *tombstone*, which rejects the step if it arrives later.
//!
//! Responses are logged without a force: if a crash loses them, the idempotent calls are repeated.
//! Parallel branches are compensated in parallel, reversing the plan's partial order. Compensation
//! does not wait for steps in flight, or the slowest service would delay it.
//!
//! Based on Garcia-Molina & Salem (1987) for backward, forward and mixed recovery, and Richardson
//! (2018, *Microservices Patterns*, chapter 4) for pivots, retriable steps and countermeasures.
//! Refused compensations, alternative steps and the saga store have a file each. Limits: a crash
//! restarts the saga timeout; partial recovery waits for a response from every step that it may keep.

use crate::{
    base::{debug_text::debug_text, settings::Described as _},
    embed,
    engine::{
        api::{
            card::{Card, CardContext},
            context,
            protocol::{CircuitState, Protocol},
        },
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            facts::{SagaOutcome, StepKind},
        },
    },
    protocols::{
        blocks::{
            database::{self, Database, Retention},
            rpc::{self, Caller},
        },
        prelude::*,
    },
    vocabulary::{
        events,
        orders::{CANCEL_ORDER_REQUEST, DECIDE_ORDER_REQUEST, OrderRequest, PLACE_ORDER_REQUEST},
        patterns::{MessageDropped, MessageParked, PlannedAlternative, UndoRefused},
    },
};
use calls::{Call, CallKind, SendStatus, call_id};
use journal::{Direction, Row, Saga, Sagas, StepState};
use plan::Plan;
use serde::{Deserialize, Serialize};
use services::ServiceState;
use settings::{AfterCrash, Recovery};
use std::sync::Arc;
use store::{Effect, Input, Reply, Workers};

pub use settings::Config;

pub mod settings;

mod alternatives;
mod captions;
mod card;
mod failed_undo;
mod guarantees;
mod outline;
mod plan;
mod store;

pub mod journal;

pub mod calls;

mod completion;

pub mod services;

mod formatting;

/// The messages between the orchestrator and the services.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Asks a service to execute a step, idempotently.
    Do(StepRequest),
    /// Reports that a step took effect.
    Did(StepId),
    /// Reports that a step was rejected. The request specifies whether that is permanent.
    Refused(StepId),
    /// Asks a service to compensate a step, or to tombstone it if it has not run.
    Undo(StepRequest),
    /// Reports that a step has no effect and can no longer run.
    Undid(StepId),
    /// Asks a service to release the semantic locks of a finished saga.
    Release(StepRequest),
    /// Acknowledges a `Release`.
    Released(StepId),
    /// Reports that a compensation was rejected, so that its step is still in effect.
    UndoRefused(StepId),
}

/// Identifies a step of a particular saga.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "At")]
pub struct StepId {
    saga: u64,
    step: u16,
}

/// The data that a service needs to execute or compensate a step.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Job")]
pub struct StepRequest {
    at: StepId,
    order: Order,
    refusal: RejectionKind,
}

/// Whether a service's rejection of a step is permanent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Refusal")]
enum RejectionKind {
    /// The rejection aborts the saga.
    Final,
    /// The step will be tried again.
    ForNow,
}

/// A customer's order for an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    customer: u32,
    item: u32,
    quantity: i64,
}

/// The log records of the nodes' local databases.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A record of the orchestrator's database.
    Saga(database::Record<Row>),
    /// A record of a service's database.
    Service(database::Record<services::Row>),
}

embed!(database::Record<Row> as Record::Saga);
embed!(database::Record<services::Row> as Record::Service);

/// The orchestrator's timers.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// An RPC timer.
    Call(rpc::Timer),
    /// The time limit of a saga has expired.
    SagaTimeout(u64),
    /// Restarts a call that must eventually succeed.
    Again(CallId),
    /// A worker's transaction has reached the saga store.
    Commit {
        /// The saga that the worker has loaded.
        saga: u64,
        /// The worker, from 1.
        worker: u16,
    },
    /// Delivers a reply again that has found no saga.
    Redeliver {
        /// The step that the reply concerns.
        at: StepId,
        /// The reply.
        reply: Reply,
        /// The number of this redelivery, from 1.
        nth: u16,
    },
    /// Deletes a finished saga.
    Purge(u64),
}

debug_text!(Timer {
    Self::Call(rpc::Timer::Timeout(id)) => "Timeout({})", formatting::call_text(*id);
    Self::Call(rpc::Timer::Retry(id)) => "Retry({})", formatting::call_text(*id);
    Self::Call(inner) => "{inner:?}";
    Self::SagaTimeout(saga) => "SagaTimeout(saga {saga:?})";
    Self::Again(id) => "Again({})", formatting::call_text(*id);
    Self::Commit { saga, worker } => "Commit(saga {saga:?}, worker {worker:?})";
    Self::Redeliver { at, reply, nth } => "Redeliver({reply:?} {at:?}, redelivery {nth:?})";
    Self::Purge(saga) => "Purge(saga {saga:?})";
});

embed!(rpc::Timer as Timer::Call);

crate::steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// The orchestrator durably logs a call and its arguments before sending it.
        LogBeforeCall => "saga.termination",
        /// A step runs only after all its predecessors have completed.
        WaitAtBarrier => "saga.termination",
        /// A service executes a step once, even if the request is duplicated.
        IdempotentStep => "saga.at_most_once",
        /// A service compensates a step once, even if the request is duplicated.
        IdempotentCompensation => "saga.at_most_once",
        /// A service syncs a step or compensation before acknowledging it.
        ForceEffect => "saga.termination",
        /// A service persists a rejection, so that a duplicate request cannot succeed later.
        RememberRefusal => "saga.termination",
        /// A service does not compensate a step that never ran.
        UndoOnlyWhatIsDone => "saga.no_orphan_compensation",
        /// A compensation that arrives before its step leaves a tombstone, which rejects the step.
        LeaveTombstone => "saga.termination",
        /// The orchestrator syncs the decision to abort before sending any compensation.
        ForceTurn => "saga.termination",
        /// The orchestrator compensates unanswered calls, because they may have taken effect.
        UndoUnanswered => "saga.no_skipped_compensation",
        /// In partial recovery, an unanswered step of kind `Kept` (exempt from compensation) is
        /// retried instead of compensated.
        KeepUnanswered => "saga.termination",
        /// The orchestrator compensates all completed steps, not only the last.
        UndoEverything => "saga.no_skipped_compensation",
        /// A step is compensated only after its successors have been.
        UndoInReverse => "saga.reverse_order",
        /// A saga is never compensated after its pivot has completed.
        StopAtPivot => "saga.forward_after_pivot",
        /// The orchestrator does not abort a saga while the pivot's outcome is unknown.
        AwaitPivot => "saga.forward_after_pivot",
        /// The orchestrator syncs a saga's outcome before replying to the client.
        ForceEnd => "saga.termination",
        /// The orchestrator retries unanswered calls.
        Retry => "saga.termination",
        /// A service locks changes against other sagas while they may still be compensated.
        HoldSemanticLock => "saga.dirty_read",
        /// The orchestrator releases a saga's semantic locks when it ends.
        ReleaseLock => "saga.termination",
        /// The orchestrator parks a saga whose compensation it gives up, instead of reporting it as
        /// compensated.
        EscalateFailedUndo => "saga.no_skipped_compensation",
        /// A worker of the saga store sends its calls only after its commit, so that no reply
        /// arrives before the state that expects it.
        SendAfterCommit => "saga.termination",
        /// A worker commits only if no other one has changed the saga since it was loaded.
        CheckVersion => "saga.termination",
        /// The orchestrator compensates an unanswered step before it starts the step's alternative.
        UndoBeforeAlternative => "saga.termination",
    }
}

type Ctx<'a> = context::Ctx<'a, SagaOrchestration>;

/// The state of a node, by role.
#[derive(Clone, Debug, Serialize)]
pub enum SagaOrchestration {
    /// Runs the sagas.
    Orchestrator(Orchestrator),
    /// Executes and compensates steps.
    Service(ServiceState),
}

/// The state of the orchestrator.
#[derive(Clone, Debug, Serialize)]
pub struct Orchestrator {
    // Replayed from the log.
    database: Database<Row>,
    // Configuration.
    #[serde(skip_serializing)]
    plan: Arc<Plan>,
    // Lost in a crash.
    caller: Caller<Call>,
    #[serde(skip_serializing_if = "Workers::is_idle")]
    workers: Workers,
}

impl Protocol for SagaOrchestration {
    const NAME: &'static str = "SagaOrchestration";
    const SUMMARY: &'static str = "an orchestrator runs local transactions and their compensations";
    const UNDERSTANDS: &'static [RequestKind] =
        &[PLACE_ORDER_REQUEST, RequestKind::Transfer, CANCEL_ORDER_REQUEST, DECIDE_ORDER_REQUEST];
    const WORDS: &'static [&'static CustomTypeInfo] =
        &[UndoRefused::INFO, PlannedAlternative::INFO, MessageDropped::INFO, MessageParked::INFO];
    const EXAMPLE_WORKLOAD: &'static str = r#"Orders(clients: 1, rate: "20/s", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Saga, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    const TIMERS_SCANNED_MAX: usize = 4;
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let Self::Orchestrator(orchestrator) = self else { return ctx.reply(op, Answer::NotDone) };
        let input = match OrderRequest::of(operation) {
            Some(OrderRequest::Place { customer, item, quantity }) => {
                Input::Order(op, Order { customer, item, quantity: quantity.into() })
            }
            Some(OrderRequest::Cancel { order }) => Input::Cancel { op, order },
            Some(OrderRequest::Decide { order, way }) => Input::operator(op, order, way),
            None => return ctx.reply(op, Answer::NotDone),
        };
        orchestrator.submit(input, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        match (self, message) {
            (Self::Service(service), Message::Do(request)) => service.on_do(from, request, ctx),
            (Self::Service(service), Message::Undo(request)) => service.on_undo(from, request, ctx),
            (Self::Service(service), Message::Release(request)) => {
                service.on_release(from, request, ctx);
            }
            (Self::Orchestrator(node), Message::Did(at)) => node.on_reply(Reply::Did, at, ctx),
            (Self::Orchestrator(node), Message::Refused(at)) => {
                node.on_reply(Reply::Refused, at, ctx);
            }
            (Self::Orchestrator(node), Message::Undid(at)) => node.on_reply(Reply::Undid, at, ctx),
            (Self::Orchestrator(node), Message::UndoRefused(at)) => {
                node.on_reply(Reply::UndoRefused, at, ctx);
            }
            (Self::Orchestrator(node), Message::Released(at)) => {
                node.on_reply(Reply::Released, at, ctx);
            }
            (Self::Orchestrator(_), Message::Do(_) | Message::Undo(_) | Message::Release(_))
            | (
                Self::Service(_),
                Message::Did(_)
                | Message::Refused(_)
                | Message::Undid(_)
                | Message::UndoRefused(_)
                | Message::Released(_),
            ) => unreachable!("{from} sent a message to the wrong role"),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let Self::Orchestrator(orchestrator) = self else { return };
        match timer {
            Timer::Call(timer) => orchestrator.on_call_timer(timer, ctx),
            Timer::SagaTimeout(saga) => orchestrator.submit(Input::Timeout(saga), ctx),
            Timer::Again(id) => orchestrator.retry_call(id, ctx),
            Timer::Commit { worker, .. } => orchestrator.on_commit_due(worker, ctx),
            Timer::Redeliver { at, reply, nth } => {
                orchestrator.enqueue(Input::Reply(reply, at), nth, ctx);
            }
            Timer::Purge(saga) => orchestrator.purge(saga, ctx),
        }
    }

    /// Applies a record, both in normal operation and during recovery.
    fn apply(&mut self, record: Logged<Record>) {
        match self {
            Self::Orchestrator(orchestrator) => {
                if let Some(record) = record.narrow() {
                    orchestrator.database.apply(record);
                }
            }
            Self::Service(service) => {
                if let Some(record) = record.narrow() {
                    service.apply(record);
                }
            }
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if let Self::Orchestrator(orchestrator) = self {
            orchestrator.recover(ctx);
        }
    }

    fn new(config: &Config, me: NodeId) -> Self {
        let plan = Arc::new(config.plan());
        if me == ORCHESTRATOR {
            let database = Database::new(Retention::Nothing);
            let caller = Caller::default();
            Self::Orchestrator(Orchestrator { database, plan, caller, workers: Workers::default() })
        } else {
            Self::Service(ServiceState::new(plan))
        }
    }

    fn declarations(config: &Config) -> Declarations {
        let steps = config.plan().steps.iter().map(|step| step.name.clone()).collect();
        Declarations {
            saga_steps: steps,
            caption: Some(captions::caption),
            ..crate::vocabulary::declare_in(crate::vocabulary::sentences::ORDERS, events::SAGAS)
        }
    }

    fn topology(_: &Config) -> Vec<NodeSpec> {
        Config::topology()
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

    /// Emits checker events for a log record: saga plans and outcomes at the orchestrator, and step
    /// effects at a service.
    fn facts(record: &Record, facts: &mut Facts) {
        let commit = match record {
            Record::Saga(database::Record::Committed(commit)) => commit,
            Record::Saga(_) => return,
            Record::Service(record) => return services::facts(record, facts),
        };
        journal::facts(commit, facts);
    }

    fn topic(message: &Message) -> Topic {
        match message {
            Message::Do(request) | Message::Undo(request) | Message::Release(request) => {
                Topic(request.at.saga)
            }
            Message::Did(step_id)
            | Message::Refused(step_id)
            | Message::Undid(step_id)
            | Message::UndoRefused(step_id)
            | Message::Released(step_id) => Topic(step_id.saga),
        }
    }

    fn card(&self, context: &CardContext<'_, Self>) -> Option<Card> {
        Some(card::of(self, context.name(context.me())))
    }

    fn waiting(&self) -> Option<String> {
        let Self::Orchestrator(orchestrator) = self else { return None };
        let mut sagas = orchestrator.database.scan(Sagas).map(|(_, saga)| saga);
        let open =
            sagas.find(|saga| orchestrator.saga_outcome(saga.number).is_none() || saga.held != 0);
        open.map(|saga| match orchestrator.blocked_compensation(saga) {
            Some(blocked) => format!("saga {} to finish: {blocked}", saga.number),
            None => format!("saga {} to finish", saga.number),
        })
    }

    fn breakers(&self) -> Vec<(NodeId, CircuitState)> {
        match self {
            Self::Orchestrator(orchestrator) => orchestrator.caller.circuits(),
            Self::Service(_) => Vec::new(),
        }
    }
}

const ORCHESTRATOR: NodeId = NodeId(0);

/// The orchestrator's forward execution of saga steps.
impl Orchestrator {
    #[inline]
    fn handle(&mut self, input: Input, ctx: &mut Ctx<'_>) {
        match input {
            Input::Order(op, order) => self.begin(op, order, ctx),
            Input::Reply(Reply::Did, step_id) => self.on_did(step_id, ctx),
            Input::Reply(Reply::Refused, step_id) => self.on_refused(step_id, ctx),
            Input::Reply(Reply::Undid, step_id) => self.on_undid(step_id, ctx),
            Input::Reply(Reply::UndoRefused, step_id) => self.on_undo_refused(step_id, ctx),
            Input::Reply(Reply::Released, step_id) => self.on_released(step_id, ctx),
            Input::Abandoned(id, sent) => self.on_call_abandoned(id, sent, ctx),
            Input::Timeout(saga) => self.on_saga_timeout(saga, ctx),
            Input::Cancel { op, order } => self.cancel(op, order, ctx),
            Input::Operator { op, order, is_undo } => {
                self.on_operator_decision(op, order, is_undo, ctx);
            }
            Input::Recover(saga) => self.recover_saga(saga, ctx),
        }
    }

    fn begin(&mut self, op: OpId, order: Order, ctx: &mut Ctx<'_>) {
        let saga_id = u64::from(op.0);
        if self.saga(saga_id).is_some() {
            return; // A duplicate request.
        }
        if let Some(limit) = ctx.config().saga_timeout {
            self.perform(Effect::SetTimer(limit, Timer::SagaTimeout(saga_id)), ctx);
        }
        let steps = self.plan.step_ids().map(|_| StepState::Waits).collect();
        let course = Direction::Forward;
        let alternatives = self.plan.alternatives;
        self.run_forward(
            Saga { number: saga_id, order, course, steps, held: 0, alternatives },
            ctx,
        );
    }

    /// Calls the steps that are ready, or completes the saga if all are done.
    fn run_forward(&mut self, mut saga: Saga, ctx: &mut Ctx<'_>) {
        let plan = self.plan.clone();
        let achieved = saga.achieved();
        let ready: List<u16> =
            plan.step_ids().filter(|&step| saga.is_ready(step, achieved, &plan, ctx)).collect();
        if ready.is_empty() {
            let is_done = achieved.count_ones() as usize == saga.steps.len();
            return if is_done {
                self.finish(saga, SagaOutcome::Done, ctx);
            } else {
                self.log_progress(saga, ctx);
            };
        }
        for &step in &ready {
            saga.set_step_state(step, StepState::Called);
        }
        let saga_id = saga.number;
        self.force_progress(Step::LogBeforeCall, saga, None, ctx);
        for step in ready {
            self.call(CallKind::Do, StepId { saga: saga_id, step }, SendStatus::NeverSent, ctx);
        }
    }

    fn on_did(&mut self, step_id: StepId, ctx: &mut Ctx<'_>) {
        let Some(mut saga) = self.saga(step_id.saga) else { return };
        if saga.step_state(step_id.step) != StepState::Called {
            return; // A duplicate or stale response.
        }
        if saga.course == Direction::Backward && !self.may_keep(step_id.step, ctx) {
            return; // The step is already being compensated.
        }
        saga.set_step_state(step_id.step, StepState::Done);
        self.advance(saga, ctx);
    }

    fn on_refused(&mut self, step_id: StepId, ctx: &mut Ctx<'_>) {
        let Some(mut saga) = self.saga(step_id.saga) else { return };
        if saga.step_state(step_id.step) != StepState::Called {
            return;
        }
        if self.rejection_kind(step_id.step, ctx) == RejectionKind::Final {
            saga.set_step_state(step_id.step, StepState::Refused);
        }
        if saga.course == Direction::Backward {
            return self.advance(saga, ctx);
        }
        self.recover_from_failure(saga, step_id.step, ctx);
    }

    /// Handles a step that was rejected or ran out of attempts.
    fn recover_from_failure(&mut self, saga: Saga, step: u16, ctx: &mut Ctx<'_>) {
        if self.is_finished(saga.number) {
            return self.log_progress(saga, ctx);
        }
        if saga.course == Direction::Forward && saga.alternatives.replaces(step) {
            return self.replace_step(saga, step, ctx);
        }
        let must_succeed = self.plan.step(step).kind == StepKind::Retriable
            || (self.plan.step(step).kind == StepKind::Pivot
                && saga.step_state(step) == StepState::Called)
            || saga.course == Direction::Backward; // The response decides what is kept.
        match ctx.config().recovery {
            Recovery::Manual if !must_succeed => self.park(saga, ctx),
            Recovery::Backward | Recovery::Partial if !must_succeed => {
                self.try_abort(saga, ctx);
            }
            _ if ctx.step(Step::Retry) => {
                let step_id = StepId { saga: saga.number, step };
                let again = Timer::Again(call_id(CallKind::Do, step_id));
                self.perform(Effect::SetTimer(ctx.config().pause, again), ctx);
            }
            _ => {}
        }
    }

    /// Returns whether a rejection of this step is permanent.
    fn rejection_kind(&self, step: u16, ctx: &Ctx<'_>) -> RejectionKind {
        match ctx.config().recovery {
            Recovery::Backward | Recovery::Partial => RejectionKind::Final,
            _ if self.plan.alternatives.replaces(step) => RejectionKind::Final,
            Recovery::Manual if self.plan.step(step).kind == StepKind::Pivot => {
                RejectionKind::Final
            }
            Recovery::Forward | Recovery::Manual => RejectionKind::ForNow,
        }
    }

    fn advance(&mut self, saga: Saga, ctx: &mut Ctx<'_>) {
        match saga.course {
            _ if self.is_finished(saga.number) => self.log_progress(saga, ctx),
            Direction::Forward => self.run_forward(saga, ctx),
            Direction::Backward => self.run_backward(saga, ctx),
        }
    }
}

/// The orchestrator's compensation of saga steps, in reverse order.
impl Orchestrator {
    /// Starts compensating a saga unless its pivot may have run. Returns whether it did.
    fn try_abort(&mut self, mut saga: Saga, ctx: &mut Ctx<'_>) -> bool {
        let plan = self.plan.clone();
        let pivot = plan.step_ids().find(|&step| plan.step(step).kind == StepKind::Pivot);
        let is_past_pivot = match pivot.map(|step| saga.step_state(step)) {
            Some(StepState::Done) => ctx.step(Step::StopAtPivot),
            Some(StepState::Called) => ctx.step(Step::AwaitPivot),
            Some(_) | None => false,
        };
        if is_past_pivot {
            self.log_progress(saga, ctx);
            return false;
        }
        saga.course = Direction::Backward;
        self.force_progress(Step::ForceTurn, saga.clone(), None, ctx);
        self.perform(Effect::CancelTimer(Timer::SagaTimeout(saga.number)), ctx);
        for step in plan.step_ids() {
            if self.is_awaited(&saga, step, ctx) {
                continue;
            }
            let id = call_id(CallKind::Do, StepId { saga: saga.number, step });
            self.perform(Effect::AbandonCall(id), ctx);
            self.perform(Effect::CancelTimer(Timer::Again(id)), ctx);
        }
        self.run_backward(saga, ctx);
        true
    }

    fn run_backward(&mut self, saga: Saga, ctx: &mut Ctx<'_>) {
        let plan = self.plan.clone();
        let to_compensate: List<u16> =
            plan.step_ids().filter(|&step| self.needs_compensation(&saga, step, ctx)).collect();
        let awaited: List<u16> =
            plan.step_ids().filter(|&step| self.is_awaited(&saga, step, ctx)).collect();
        let has_compensated = saga.steps.contains(&StepState::Undone);
        let is_finished = to_compensate.is_empty() && awaited.is_empty();
        if is_finished && saga.steps.contains(&StepState::UndoRefused) {
            return self.park(saga, ctx);
        }
        if is_finished || (has_compensated && !ctx.step(Step::UndoEverything)) {
            let keeps_any = plan.step_ids().any(|step| self.is_kept(&saga, step, ctx));
            let end = if keeps_any { SagaOutcome::Partial } else { SagaOutcome::Compensated };
            return self.finish(saga, end, ctx);
        }
        let saga_id = saga.number;
        self.log_progress(saga, ctx);
        for step in awaited {
            self.call(CallKind::Do, StepId { saga: saga_id, step }, SendStatus::MaybeSent, ctx);
        }
        for &step in &to_compensate {
            let is_last = !plan.successors(step).any(|later| to_compensate.contains(&later));
            if is_last || !ctx.step(Step::UndoInReverse) {
                self.call(
                    CallKind::Undo,
                    StepId { saga: saga_id, step },
                    SendStatus::MaybeSent,
                    ctx,
                );
            }
        }
    }

    fn needs_compensation(&self, saga: &Saga, step: u16, ctx: &mut Ctx<'_>) -> bool {
        match saga.step_state(step) {
            StepState::Waits | StepState::Refused | StepState::Undone | StepState::UndoRefused => {
                false
            }
            StepState::Replacing => true,
            StepState::Called => !self.may_keep(step, ctx) && ctx.step(Step::UndoUnanswered),
            StepState::Done => !self.is_kept(saga, step, ctx),
        }
    }

    /// Returns whether this completed step is exempt from compensation under partial recovery.
    fn is_kept(&self, saga: &Saga, step: u16, ctx: &Ctx<'_>) -> bool {
        ctx.config().recovery == Recovery::Partial
            && self.plan.step(step).kind == StepKind::Kept
            && saga.step_state(step) == StepState::Done
    }

    /// Returns whether an aborting saga must wait for this step's response, because partial
    /// recovery leaves the step uncompensated if it succeeded.
    fn is_awaited(&self, saga: &Saga, step: u16, ctx: &mut Ctx<'_>) -> bool {
        saga.step_state(step) == StepState::Called && self.may_keep(step, ctx)
    }

    fn may_keep(&self, step: u16, ctx: &mut Ctx<'_>) -> bool {
        ctx.config().recovery == Recovery::Partial
            && self.plan.step(step).kind == StepKind::Kept
            && ctx.step(Step::KeepUnanswered)
    }

    fn on_undid(&mut self, step_id: StepId, ctx: &mut Ctx<'_>) {
        let Some(mut saga) = self.saga(step_id.saga) else { return };
        let is_expected = match saga.step_state(step_id.step) {
            StepState::Undone => false,
            StepState::Replacing => true,
            _ => saga.course == Direction::Backward,
        };
        if is_expected {
            saga.set_step_state(step_id.step, StepState::Undone);
            self.advance(saga, ctx);
        }
    }

    fn on_saga_timeout(&mut self, saga_id: u64, ctx: &mut Ctx<'_>) {
        if let Some(saga) = self.active_saga(saga_id)
            && saga.course == Direction::Forward
        {
            self.try_abort(saga, ctx);
        }
    }

    /// Handles a client's cancellation.
    fn cancel(&mut self, op: OpId, order: OpId, ctx: &mut Ctx<'_>) {
        let aborted = match self.active_saga(order.0.into()) {
            Some(saga) if saga.course == Direction::Forward => self.try_abort(saga, ctx),
            Some(_) | None => false,
        };
        let answer = if aborted { Answer::Done } else { Answer::NotDone };
        self.perform(Effect::Answer(op, answer), ctx);
    }
}

/// Crash recovery: logged calls without a response are reissued.
impl Orchestrator {
    fn recover(&mut self, ctx: &mut Ctx<'_>) {
        let sagas: Vec<Saga> = self.database.scan(Sagas).map(|(_, saga)| saga.clone()).collect();
        for saga in sagas {
            if self.is_finished(saga.number) {
                self.release_locks(&saga, ctx);
                self.schedule_purge(saga.number, ctx);
            } else {
                self.submit(Input::Recover(saga.number), ctx);
            }
        }
    }

    fn recover_saga(&mut self, saga_id: u64, ctx: &mut Ctx<'_>) {
        let Some(saga) = self.active_saga(saga_id) else { return };
        if saga.course == Direction::Backward
            || ctx.config().after_crash == AfterCrash::Resume
            || !self.try_abort(saga.clone(), ctx)
        {
            self.resume(saga, ctx);
        }
    }

    fn resume(&mut self, mut saga: Saga, ctx: &mut Ctx<'_>) {
        let saga_id = saga.number;
        if saga.course == Direction::Forward {
            if let Some(limit) = ctx.config().saga_timeout {
                self.perform(Effect::SetTimer(limit, Timer::SagaTimeout(saga_id)), ctx);
            }
            for step in self.plan.step_ids() {
                let kind = match saga.step_state(step) {
                    StepState::Refused if !saga.alternatives.replaces(step) => {
                        saga.set_step_state(step, StepState::Called); // An operator's retry.
                        CallKind::Do
                    }
                    StepState::Called => CallKind::Do,
                    StepState::Replacing => CallKind::Undo,
                    _ => continue,
                };
                self.log_progress(saga.clone(), ctx);
                self.call(kind, StepId { saga: saga_id, step }, SendStatus::MaybeSent, ctx);
            }
        }
        if let Some(saga) = self.active_saga(saga_id) {
            self.advance(saga, ctx);
        }
    }
}

#[cfg(test)]
mod tests;
