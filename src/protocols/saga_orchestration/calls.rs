//! The orchestrator's calls to services, and the handling of abandoned calls.
//!
//! ```text
//!   Do       abandoned ──▶ apply the recovery policy; the pivot and later steps are retried
//!   Undo     abandoned ──▶ park the saga for an operator
//!   Release  abandoned ──▶ retry
//! ```
//!
//! A call id is derived from the saga, the step and the kind of call, so it is stable across
//! crashes and duplicate responses.

use super::{
    Ctx, Message, Orchestrator, Step, StepId, StepRequest, Timer,
    journal::{Direction, StepState},
    plan::Plan,
    settings::{Config, Recovery},
    store::{Effect, Input, Reply},
};
use crate::protocols::blocks::rpc::{self, CallId, CallOutcome, CompletedCall};
use serde::{Deserialize, Serialize};

/// Whether a call executes a step, compensates it or releases its locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Way")]
pub(super) enum CallKind {
    Do,
    Undo,
    Release,
}

/// Whether a request may already have been sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum SendStatus {
    NeverSent,
    MaybeSent,
}

/// The payload of an RPC to a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Call {
    pub(super) kind: CallKind,
    pub(super) step_request: StepRequest,
}

/// Calls to services. The RPC block handles timeouts, retries and circuit breaking.
impl Orchestrator {
    #[inline]
    pub(super) fn call(
        &mut self,
        kind: CallKind,
        step_id: StepId,
        sent: SendStatus,
        ctx: &mut Ctx<'_>,
    ) {
        self.perform(Effect::Call(kind, step_id, sent), ctx);
    }

    pub(super) fn send_call(
        &mut self,
        kind: CallKind,
        step_id: StepId,
        sent: SendStatus,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(saga) = self.saga(step_id.saga) else { return };
        if kind == CallKind::Do
            && saga.course == Direction::Backward
            && !self.is_awaited(&saga, step_id.step, ctx)
        {
            return; // The saga has aborted since the step became ready.
        }
        let id = call_id(kind, step_id);
        let plan = self.plan.clone();
        let step_request = StepRequest {
            at: step_id,
            order: saga.order,
            refusal: self.rejection_kind(step_id.step, ctx),
        };
        let request = (plan.step(step_id.step).service.node(), Call { kind, step_request });
        let settings = call_settings(&plan, kind, step_id, ctx.config());
        let completed = match sent {
            SendStatus::NeverSent => self.caller.call::<(), _>(id, request, settings, ctx),
            SendStatus::MaybeSent => self.caller.resume::<(), _>(id, request, settings, ctx),
        };
        self.on_call_completed(completed, ctx);
    }

    pub(super) fn retry_call(&mut self, id: CallId, ctx: &mut Ctx<'_>) {
        let (kind, step_id) = decode_call_id(id);
        let Some(saga) = self.saga(step_id.saga) else { return };
        let is_needed = match kind {
            CallKind::Do => {
                saga.step_state(step_id.step) == StepState::Called
                    && !self.is_finished(step_id.saga)
            }
            CallKind::Undo => saga.is_undoing(step_id.step) && !self.is_finished(step_id.saga),
            CallKind::Release => saga.held >> step_id.step & 1 == 1,
        };
        if is_needed {
            self.call(kind, step_id, SendStatus::MaybeSent, ctx);
        }
    }

    pub(super) fn on_reply(&mut self, reply: Reply, step_id: StepId, ctx: &mut Ctx<'_>) {
        let kind = match reply {
            Reply::Did | Reply::Refused => CallKind::Do,
            Reply::Undid | Reply::UndoRefused => CallKind::Undo,
            Reply::Released => CallKind::Release,
        };
        let plan = self.plan.clone();
        let settings = call_settings(&plan, kind, step_id, ctx.config());
        let service = plan.step(step_id.step).service.node();
        _ = self.caller.on_response(service, (call_id(kind, step_id), ()), settings, ctx);
        self.submit(Input::Reply(reply, step_id), ctx);
    }

    pub(super) fn on_call_timer(&mut self, timer: rpc::Timer, ctx: &mut Ctx<'_>) {
        let (rpc::Timer::Timeout(id) | rpc::Timer::Retry(id) | rpc::Timer::Hedge(id)) = timer
        else {
            let settings = &ctx.config().call;
            let none = rpc::Steps { retry: None };
            _ = self.caller.on_timer::<(), _>(timer, (settings, none), ctx);
            return;
        };
        let (kind, step_id) = decode_call_id(id);
        let plan = self.plan.clone();
        let settings = call_settings(&plan, kind, step_id, ctx.config());
        let steps = rpc::Steps { retry: Some(Step::Retry) };
        let completed = self.caller.on_timer::<(), _>(timer, (settings, steps), ctx);
        self.on_call_completed(completed, ctx);
    }

    fn on_call_completed(&mut self, completed: Option<CompletedCall<Call, ()>>, ctx: &mut Ctx<'_>) {
        let Some(CompletedCall { id, outcome }) = completed else { return };
        let sent = match outcome {
            CallOutcome::NeverSent(_) => SendStatus::NeverSent,
            CallOutcome::Unknown(_) => SendStatus::MaybeSent,
            CallOutcome::Answered(()) => return,
        };
        self.submit(Input::Abandoned(id, sent), ctx);
    }

    pub(super) fn on_call_abandoned(&mut self, id: CallId, sent: SendStatus, ctx: &mut Ctx<'_>) {
        let (kind, step_id @ StepId { step, .. }) = decode_call_id(id);
        let Some(mut saga) = self.saga(step_id.saga) else { return };
        // Late responses may have ended the saga, and another worker may have handled one.
        let is_open = !self.is_finished(step_id.saga);
        match kind {
            CallKind::Do if is_open && saga.step_state(step) == StepState::Called => {
                if sent == SendStatus::NeverSent && ctx.config().recovery == Recovery::Backward {
                    saga.set_step_state(step, StepState::Refused); // The breaker blocked the request.
                }
                self.recover_from_failure(saga, step, ctx);
            }
            CallKind::Undo if is_open && saga.is_undoing(step) => self.park(saga, ctx),
            CallKind::Release if ctx.step(Step::Retry) => {
                self.perform(Effect::SetTimer(ctx.config().pause, Timer::Again(id)), ctx);
            }
            CallKind::Do | CallKind::Undo | CallKind::Release => {}
        }
    }
}

pub(super) fn call_settings<'a>(
    plan: &'a Plan,
    kind: CallKind,
    step_id: StepId,
    config: &'a Config,
) -> &'a rpc::Settings {
    match kind {
        CallKind::Do => &plan.step(step_id.step).call,
        CallKind::Undo | CallKind::Release => &config.compensation,
    }
}

/// Packs the saga, the step and the kind of call into an id.
pub(super) fn call_id(kind: CallKind, step_id: StepId) -> CallId {
    CallId(step_id.saga << 8 | u64::from(step_id.step) << 2 | kind as u64)
}

pub(super) fn decode_call_id(CallId(id): CallId) -> (CallKind, StepId) {
    let kind = match id & 3 {
        0 => CallKind::Do,
        1 => CallKind::Undo,
        _ => CallKind::Release,
    };
    (kind, StepId { saga: id >> 8, step: (id >> 2 & 63) as u16 })
}

/// Converts RPC requests to protocol messages. Services respond without the RPC block.
impl From<rpc::Message<Call, ()>> for Message {
    fn from(message: rpc::Message<Call, ()>) -> Self {
        match message {
            rpc::Message::Request { body: Call { kind: CallKind::Do, step_request }, .. } => {
                Self::Do(step_request)
            }
            rpc::Message::Request { body: Call { kind: CallKind::Undo, step_request }, .. } => {
                Self::Undo(step_request)
            }
            rpc::Message::Request { body: Call { step_request, .. }, .. } => {
                Self::Release(step_request)
            }
            rpc::Message::Response { .. } => unreachable!("services do not send RPC responses"),
        }
    }
}
