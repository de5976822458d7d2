//! Runs sagas: makes the calls that the plan asks for, and stores their outcomes in the database.
//!
//! ```text
//!   calls, in parallel ──outcomes──▶ progress ● ──▶ the next calls … ──▶ `done` or `undone` ●
//!   ClaimSagas, periodically ──▶ renews this instance's sagas, and resumes abandoned ones
//! ```
//!
//! Progress commits only in the saga's current epoch, so an instance that was replaced stops after
//! the calls that it has in flight. Those may still arrive, which is why steps need idempotency keys
//! and undos that block a late action.

use super::{
    Service, Waiter,
    actions::{Task, forget_outcomes},
    notes,
};
use crate::{
    engine::{
        api::context::Delay,
        observe::work::{Input, Work},
    },
    protocols::{
        blocks::rpc::{self, Backoff},
        system::{
            components::{Ctx, counting::reach, model},
            mechanisms::saga_plan::{CallStatus, Next, SagaCall},
            model::{
                SagaModel,
                messages::{
                    Request, Response, Timer,
                    database::{Committed, SagaClaim, SagaUpdate, Transaction, TransactionKind},
                    database_log::SagaRow,
                },
                values::{NOTHING_TO_UNDO, Reason, topic_of},
            },
            prelude::*,
            settings::CallPolicy,
        },
    },
};
use serde::Serialize;

/// The pause before a call that must be answered is made again, unless its policy sets a backoff.
const REPEAT_AFTER: Duration = Duration::from_millis(200);
/// The shortest pause. An open circuit breaker fails a call at once, and time must advance.
const REPEAT_AFTER_MIN: Duration = Duration::from_millis(1);

/// Returns the pause after a call's attempts have failed this often.
fn pause(policy: &rpc::Settings, failures: u16) -> Delay {
    match policy.retry.after(failures) {
        _ if policy.retry == CallPolicy::default().retry => REPEAT_AFTER.into(),
        Backoff::GiveUp => REPEAT_AFTER.into(),
        Backoff::Now => REPEAT_AFTER_MIN.into(),
        Backoff::Later(Delay::Exactly(delay)) => delay.max(REPEAT_AFTER_MIN).into(),
        Backoff::Later(Delay::Between(min, max)) => {
            Delay::Between(min.max(REPEAT_AFTER_MIN), max.max(REPEAT_AFTER_MIN))
        }
    }
}

/// A saga that this instance runs.
#[derive(Clone, Debug, Serialize)]
pub(super) struct RunningSaga {
    pub(super) row: SagaRow,
    /// The calls whose outcome is outstanding. Empty while the progress is being stored.
    calls: List<SagaCall>,
    /// The number of failed attempts of each of these calls that is being repeated, by its index.
    failures: Table<usize, u16>,
}

fn definition<'a>(row: &SagaRow, ctx: &Ctx<'a>) -> &'a SagaModel {
    &model(ctx).sagas[row.definition]
}

impl Service {
    /// Runs the sagas of a handler's commit, each once.
    pub(super) fn start_sagas(
        &mut self,
        task: &mut Task,
        committed: &Committed,
        ctx: &mut Ctx<'_>,
    ) {
        for saga in &committed.sagas {
            if !task.sagas.contains(&saga.id) {
                task.sagas.push(saga.id);
                self.run_saga(saga.clone(), ctx);
            }
        }
    }

    /// Starts or resumes a saga from its stored progress.
    pub(super) fn run_saga(&mut self, row: SagaRow, ctx: &mut Ctx<'_>) {
        let id = row.id;
        if self.sagas.get(&id).is_none_or(|running| running.row.epoch < row.epoch) {
            let name = definition(&row, ctx).name;
            let fields = &row.context.fields;
            ctx.note(|| Work::Started {
                task: id,
                name,
                input: Input::Saga,
                fields: fields.clone(),
            });
            self.sagas.insert(id, RunningSaga { row, calls: List::new(), failures: Table::new() });
            self.make_calls(id, ctx);
        }
    }

    fn make_calls(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let Some(saga) = self.sagas.get_mut(&id) else { return };
        let Next::Calls(calls) = definition(&saga.row, ctx).plan.next(&saga.row.progress) else {
            self.sagas.remove(&id);
            return ctx.note(|| Work::Ended { task: id, failure: None });
        };
        saga.calls = calls.clone();
        saga.failures.clear();
        calls.iter().for_each(|call| self.send_saga_call(id, call.index, ctx));
    }

    pub(super) fn send_saga_call(&mut self, id: u64, index: usize, ctx: &mut Ctx<'_>) {
        let Some(RunningSaga { row, calls, .. }) = self.sagas.get(&id) else { return };
        let Some(call) = calls.iter().find(|call| call.index == index) else { return };
        let planned = &definition(row, ctx).calls[index];
        let (callee, step) = planned.undo.filter(|_| call.is_undo).unwrap_or(planned.forward);
        ctx.step_at(step);
        let mut invocation = callee.invocation(&row.context);
        let key = planned.forward.0.key.and_then(|field| row.context.fields.get(field));
        invocation.pair = key.or(Some(Scalar::Int((id ^ index as u64) as i64)));
        let epoch = row.epoch;
        let topic = topic_of(&row.context.fields);
        let waiter = Waiter::SagaCall(id, epoch, *call);
        let system = model(ctx);
        ctx.note(|| {
            let action = notes::saga_call(callee, call.is_undo, &invocation, system);
            Work::Began { task: id, slot: index, call: self.client.peek_id(), action }
        });
        if let Err(reason) =
            self.client.call(waiter, callee.route, Request::Call(invocation), topic, ctx)
        {
            self.wake(waiter, Response::Failed(reason), ctx);
        }
    }

    pub(super) fn on_saga_response(
        &mut self,
        id: u64,
        epoch: u32,
        call: SagaCall,
        response: &Response,
        ctx: &mut Ctx<'_>,
    ) {
        let is_awaited =
            |saga: &&mut RunningSaga| saga.row.epoch == epoch && saga.calls.contains(&call);
        let Some(saga) = self.sagas.get_mut(&id).filter(is_awaited) else { return };
        notes::respond(id, call.index, response, &saga.row.context.fields, ctx);
        let outcome = match response {
            Response::Done(result) => {
                let mut result = result.clone();
                forget_outcomes(&mut result, ctx);
                saga.row.context.absorb(&result);
                CallStatus::Done
            }
            Response::Refused(Reason::Refusal(text))
                if call.is_undo
                    && model(ctx).version.has(Correction::NothingToUndoIsDone)
                    && NOTHING_TO_UNDO.contains(&text.as_str()) =>
            {
                CallStatus::Done
            }
            Response::Refused(_) => CallStatus::Refused,
            _ => CallStatus::Unknown,
        };
        let model = definition(&saga.row, ctx);
        if !model.plan.record(&mut saga.row.progress, call, outcome) {
            // A call and its undo have the same policy.
            let policy = model.calls[call.index].forward.0.route.policy(ctx);
            let attempts = if outcome == CallStatus::Refused { 1 } else { policy.attempts_max };
            let failures = saga.failures.entry_or_default(call.index);
            *failures = failures.saturating_add(attempts);
            let timer = Timer::RepeatSagaCall(id, call.index as u16);
            return ctx.set_timer(pause(policy, *failures), timer);
        }
        saga.calls.retain(|open| *open != call);
        if saga.calls.is_empty() {
            saga.row.sequence += 1;
            self.store_progress(id, ctx);
        }
    }

    fn store_progress(&mut self, id: u64, ctx: &mut Ctx<'_>) {
        let (Some(saga), Some(route)) = (self.sagas.get(&id), self.model(ctx).saga_route) else {
            return;
        };
        let row = &saga.row;
        let model = definition(&saga.row, ctx);
        let (ops, is_completed) = match model.plan.next(&row.progress) {
            Next::Calls(_) => (&model.no_ops, None),
            Next::Completed => (&model.done, Some(true)),
            Next::Compensated => (&model.undone, Some(false)),
        };
        if let Some(is_completed) = is_completed {
            reach(
                model.name,
                if is_completed { Situation::Completed } else { Situation::Compensated },
                ctx,
            );
        }
        let kind = TransactionKind::Saga(Box::new(SagaUpdate { saga: row.clone(), is_completed }));
        let request = Request::Transaction(Transaction {
            ops: ops.clone(),
            context: row.context.clone(),
            kind,
            pairing: None,
        });
        _ = self.client.call(
            Waiter::SagaProgress(id, row.epoch),
            route,
            request,
            topic_of(&row.context.fields),
            ctx,
        );
    }

    pub(super) fn on_progress_stored(
        &mut self,
        id: u64,
        epoch: u32,
        response: &Response,
        ctx: &mut Ctx<'_>,
    ) {
        match response {
            _ if self.sagas.get(&id).is_none_or(|saga| saga.row.epoch != epoch) => {}
            Response::Failed(_) => self.store_progress(id, ctx),
            // Another instance has the saga, it has ended, or its last transaction was refused.
            Response::Refused(_) => _ = self.sagas.remove(&id),
            _ => self.make_calls(id, ctx),
        }
    }

    pub(super) fn schedule_claim(&self, ctx: &mut Ctx<'_>) {
        let service = self.model(ctx);
        if service.saga_route.is_some() {
            ctx.set_timer(service.settings.resume_sagas_after / 3, Timer::ClaimSagas);
        }
    }

    pub(super) fn claim_sagas(&mut self, ctx: &mut Ctx<'_>) {
        let Some(route) = self.model(ctx).saga_route else { return };
        let running = self.sagas.values().map(|saga| (saga.row.id, saga.row.epoch)).collect();
        let request = Request::ClaimSagas(SagaClaim { service: self.index, running });
        _ = self.client.call(Waiter::SagaClaim, route, request, Topic::NONE, ctx);
    }

    pub(super) fn on_claimed(&mut self, response: Response, ctx: &mut Ctx<'_>) {
        if let Response::Sagas(sagas) = response {
            sagas.into_iter().for_each(|saga| self.run_saga(saga, ctx));
        }
        self.schedule_claim(ctx);
    }
}
