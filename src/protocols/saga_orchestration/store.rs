//! A saga store: workers handle the orchestrator's inputs concurrently, each in a transaction.
//!
//! ```text
//!   input ──▶ queue ──▶ worker: load the row ─ handle ─ `latency` ─▶ row unchanged? ─▶ commit ─▶ send
//!               ▲                  │ no row                               │ no
//!               ├── redeliver ◀── `unmatched`                             │
//!               └─────────────────────────────────────────────────────────┘
//! ```
//!
//! This is how saga frameworks on a message bus run. The handlers are those of the plain
//! orchestrator: in a worker, they change a copy of the row, and their effects wait for its commit.
//! Without a store, an input is handled at once.
//!
//! A reply ends its call when it arrives, as a consumed message does, so no retry hides a reply that
//! a worker has dropped or overwritten. Limits: a crash loses the queue, and recovery calls again.

use super::{
    Ctx, Orchestrator, Order, Step, StepId, Timer,
    calls::{CallKind, SendStatus},
    journal::{Ends, Plans, Row, Saga, Sagas},
    settings::UnmatchedPolicy,
};
use crate::{
    engine::events::facts::SagaOutcome,
    protocols::{blocks::database::TransactionState, prelude::*},
    vocabulary::{
        orders::OperatorDecision,
        patterns::{MessageDropped, MessageParked},
    },
};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Something that can change a saga.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) enum Input {
    Order(OpId, Order),
    Cancel {
        op: OpId,
        order: OpId,
    },
    Operator {
        op: OpId,
        order: OpId,
        is_undo: bool,
    },
    Reply(Reply, StepId),
    /// A call has run out of attempts, or its breaker is open.
    Abandoned(CallId, SendStatus),
    Timeout(u64),
    Recover(u64),
}

/// A service's reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The step took effect.
    Did,
    /// The step was rejected.
    Refused,
    /// The step has no effect.
    Undid,
    /// The compensation was rejected.
    UndoRefused,
    /// The step's locks are released.
    Released,
}

/// What a handler does besides changing its saga.
#[derive(Clone, Debug, Serialize)]
pub(super) enum Effect {
    Call(CallKind, StepId, SendStatus),
    AbandonCall(CallId),
    Answer(OpId, Answer),
    SetTimer(Duration, Timer),
    CancelTimer(Timer),
}

/// The workers and their queue. A crash loses them.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Workers {
    /// Each input with the number of its redeliveries.
    pub(super) queue: VecDeque<(Input, u16)>,
    /// The transactions that wait for their commit, by worker.
    pub(super) committing: Table<u16, UnitOfWork>,
    /// The transaction whose handler is running.
    pub(super) current: Option<Box<UnitOfWork>>,
}

/// A worker's transaction on one saga.
#[derive(Clone, Debug, Serialize)]
pub(super) struct UnitOfWork {
    pub(super) input: Input,
    reads: TransactionState<Row>,
    pub(super) saga: Option<Saga>,
    pub(super) end: Option<SagaOutcome>,
    pub(super) has_changed_saga: bool,
    pub(super) has_changed_end: bool,
    /// The step that syncs the commit, if a handler has asked for that.
    #[serde(skip_serializing)]
    pub(super) force: Option<Step>,
    effects: Vec<Effect>,
}

impl Input {
    pub(super) fn operator(op: OpId, order: OpId, decision: OperatorDecision) -> Self {
        Self::Operator { op, order, is_undo: decision == OperatorDecision::Undo }
    }

    pub(super) fn saga(self) -> u64 {
        match self {
            Self::Order(order, _) | Self::Cancel { order, .. } | Self::Operator { order, .. } => {
                order.0.into()
            }
            Self::Reply(_, step_id) => step_id.saga,
            Self::Abandoned(id, _) => super::calls::decode_call_id(id).1.saga,
            Self::Timeout(saga) | Self::Recover(saga) => saga,
        }
    }
}

impl UnitOfWork {
    pub(super) fn put(&mut self, saga: Saga) {
        self.has_changed_saga |= self.saga.as_ref() != Some(&saga);
        self.saga = Some(saga);
    }
}

impl Workers {
    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.committing.is_empty()
    }
}

/// The two points at which a store intercepts the orchestrator.
impl Orchestrator {
    #[inline]
    pub(super) fn submit(&mut self, input: Input, ctx: &mut Ctx<'_>) {
        if ctx.config().store.is_none() {
            return self.handle(input, ctx);
        }
        self.enqueue(input, 0, ctx);
    }

    #[inline]
    pub(super) fn perform(&mut self, effect: Effect, ctx: &mut Ctx<'_>) {
        if let Some(unit) = &mut self.workers.current
            && (!matches!(effect, Effect::Call(..)) || ctx.step(Step::SendAfterCommit))
        {
            return unit.effects.push(effect);
        }
        match effect {
            Effect::Call(kind, step_id, sent) => self.send_call(kind, step_id, sent, ctx),
            Effect::AbandonCall(id) => self.caller.abandon(id, ctx),
            Effect::Answer(op, answer) => ctx.reply(op, answer),
            Effect::SetTimer(delay, timer) => ctx.set_timer(delay, timer),
            Effect::CancelTimer(timer) => ctx.cancel_timer(timer),
        }
    }
}

/// The workers.
impl Orchestrator {
    pub(super) fn enqueue(&mut self, input: Input, redeliveries: u16, ctx: &mut Ctx<'_>) {
        self.workers.queue.push_back((input, redeliveries));
        if self.workers.current.is_none() {
            self.dispatch(ctx);
        }
    }

    /// Gives queued inputs to the free workers.
    fn dispatch(&mut self, ctx: &mut Ctx<'_>) {
        let store = ctx.config().store.expect("only a store has workers");
        while let Some(worker) =
            (1..=store.workers).find(|it| !self.workers.committing.contains_key(it))
            && let Some((input, redeliveries)) = self.workers.queue.pop_front()
        {
            let unit = self.load(input);
            if let (Input::Reply(reply, step_id), None) = (input, &unit.saga) {
                self.on_unmatched(worker, (reply, step_id), redeliveries, ctx);
                continue;
            }
            self.note_race(worker, input, ctx);
            self.workers.current = Some(Box::new(unit));
            self.handle(input, ctx);
            let unit = self.workers.current.take().expect("a handler keeps its transaction");
            self.workers.committing.insert(worker, *unit);
            ctx.set_timer(store.latency, Timer::Commit { saga: input.saga(), worker });
        }
    }

    /// Notes for the story that a worker loads a saga that another one is about to change.
    fn note_race(&self, worker: u16, input: Input, ctx: &mut Ctx<'_>) {
        let saga_id = input.saga();
        let is_rival = |unit: &UnitOfWork| unit.has_changed_saga && unit.input.saga() == saga_id;
        if ctx.is_noting()
            && let Some((other, _)) =
                self.workers.committing.iter().find(|(_, unit)| is_rival(unit))
        {
            let text = format_args!(
                "let worker {worker} load saga {saga_id} before worker {other} had committed it"
            );
            remark(worker, saga_id, text, ctx);
        }
    }

    /// Notes for the story that a worker commits a saga that another one has loaded.
    fn note_overtaking(&self, worker: u16, unit: &UnitOfWork, ctx: &mut Ctx<'_>) {
        let saga_id = unit.input.saga();
        if ctx.is_noting()
            && unit.has_changed_saga
            && let Some((other, _)) =
                self.workers.committing.iter().find(|(_, it)| it.input.saga() == saga_id)
        {
            let text = format_args!(
                "let worker {worker} commit saga {saga_id}, which worker {other} had already loaded"
            );
            remark(worker, saga_id, text, ctx);
        }
    }

    fn load(&mut self, input: Input) -> UnitOfWork {
        let mut txn = self.database.begin();
        let saga = txn.get(Sagas, input.saga()).cloned();
        let end = txn.get(Ends, input.saga()).map(|row| row.end);
        UnitOfWork {
            input,
            reads: txn.set_aside(),
            saga,
            end,
            has_changed_saga: false,
            has_changed_end: false,
            force: None,
            effects: Vec::new(),
        }
    }

    pub(super) fn on_commit_due(&mut self, worker: u16, ctx: &mut Ctx<'_>) {
        let mut unit = self.workers.committing.remove(&worker).expect("the worker is committing");
        let saga_id = unit.input.saga();
        let is_stale =
            self.database.resume(std::mem::take(&mut unit.reads)).validate_reads().is_err();
        if is_stale && ctx.step(Step::CheckVersion) {
            remark(
                worker,
                saga_id,
                format_args!("made worker {worker} start again: saga {saga_id} had changed"),
                ctx,
            );
            self.workers.queue.push_front((unit.input, 0));
            return self.dispatch(ctx);
        }
        if is_stale && unit.has_changed_saga {
            remark(
                worker,
                saga_id,
                format_args!("let worker {worker} overwrite a newer version of saga {saga_id}"),
                ctx,
            );
        }
        self.note_overtaking(worker, &unit, ctx);
        self.write_back(&unit, ctx);
        for effect in unit.effects {
            self.perform(effect, ctx);
        }
        self.schedule_purge(saga_id, ctx);
        self.dispatch(ctx);
    }

    fn on_unmatched(
        &self,
        worker: u16,
        (reply, step_id): (Reply, StepId),
        redeliveries: u16,
        ctx: &mut Ctx<'_>,
    ) {
        let StepId { saga, step } = step_id;
        let name = &self.plan.step(step).name;
        remark(
            worker,
            saga,
            format_args!("found no saga {saga} for `{reply:?} {name}` in worker {worker}"),
            ctx,
        );
        match ctx.config().unmatched {
            UnmatchedPolicy::Drop => {
                ctx.emit_facts(None, |facts| facts.emit_custom(&MessageDropped { saga, step }));
            }
            UnmatchedPolicy::Redeliver(times) if redeliveries < times => {
                let timer = Timer::Redeliver { at: step_id, reply, nth: redeliveries + 1 };
                ctx.set_timer(ctx.config().pause, timer);
            }
            UnmatchedPolicy::Redeliver(_) => {
                ctx.emit_facts(None, |facts| facts.emit_custom(&MessageParked { saga, step }));
            }
        }
    }
}

/// Deleting finished sagas.
impl Orchestrator {
    /// Starts the time for which a saga's row is kept, once nothing more is to be done for it.
    pub(super) fn schedule_purge(&self, saga_id: u64, ctx: &mut Ctx<'_>) {
        let keep = ctx.config().store.and_then(|store| store.keep_finished);
        if let Some(keep) = keep.filter(|_| self.is_settled(saga_id)) {
            ctx.set_timer(keep, Timer::Purge(saga_id));
        }
    }

    fn is_settled(&self, saga_id: u64) -> bool {
        let has_ended = self.saga_outcome(saga_id).is_some_and(|end| end != SagaOutcome::Parked);
        has_ended && self.database.get(Sagas, saga_id).is_some_and(|saga| saga.held == 0)
    }

    pub(super) fn purge(&mut self, saga_id: u64, ctx: &mut Ctx<'_>) {
        if !self.is_settled(saga_id) {
            return;
        }
        let request = Expired::Request(OpId(saga_id as u32));
        ctx.note(|| Work::expiry(request, format!("deleted the finished saga {saga_id}")));
        let mut txn = self.database.begin();
        let deleted =
            [txn.delete(Plans, saga_id), txn.delete(Sagas, saga_id), txn.delete(Ends, saga_id)];
        assert!(deleted.iter().all(Result::is_ok), "a finished saga has a row in each table");
        let record = txn.commit();
        self.database.apply(ctx.write(record));
    }
}

fn remark(worker: u16, saga: u64, text: std::fmt::Arguments<'_>, ctx: &mut Ctx<'_>) {
    ctx.note(|| Work::remark_of_worker(worker, saga as u32, text.to_string()));
}
