//! The frontend: retries a client's request at each server in turn until it gets a result.
//!
//! ```text
//!   Charge ──▶ ● force Asked ──▶ call server 1 ──no answer──▶ call server 2 ──no answer──▶ …
//!                                  │    └─"in progress"─▶ pause ─▶ call server 2
//!                                  └─ answer ─▶ client, write Closed        retry_for: give up
//! ```
//!
//! The client chooses the key, so it stays the same across retries, frontend crashes and a second
//! submission at another frontend. A fresh key per attempt would deduplicate nothing. A frontend
//! that gives up sends no response, because the outcome is unknown.

use super::{Charge, Ctx, Outcome, Record, Reply, Step, Timer};
use crate::{
    base::table::DenseMap,
    protocols::{
        blocks::rpc::{self, AbandonReason, Caller, CompletedCall, Steps},
        prelude::*,
    },
};
use serde::Serialize;

/// The state of a frontend.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Frontend {
    // Replayed from the log.
    pending: DenseMap<OpId, Charge>,
    // Lost in a crash.
    caller: Caller<Charge>,
    /// The number of servers tried so far for each request.
    servers_tried: DenseMap<OpId, u32>,
}

impl Frontend {
    pub(super) fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let Operation::Charge { key, amount } = operation else {
            return ctx.reply(op, Answer::NotDone);
        };
        let charge = Charge { key: key.into(), amount };
        self.apply(ctx.force(Step::ForceRequest, Record::Asked(op, charge)));
        self.begin(op, ctx);
    }

    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let pending: Vec<OpId> = self.pending.keys().copied().collect();
        for op in pending {
            self.begin(op, ctx);
        }
    }

    fn begin(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        if let Some(window) = ctx.config().retry_for {
            ctx.set_timer(window, Timer::GiveUp(op));
        }
        self.call_next_server(op, ctx);
    }

    /// Sends the request to the next server.
    pub(super) fn call_next_server(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some(&charge) = self.pending.get(&op) else { return };
        let config = ctx.config();
        let tried = self.servers_tried.entry_or_default(op);
        let server = config.server(op.0.wrapping_add(*tried));
        *tried += 1;
        let completed = self.caller.resume(call_id(op), (server, charge), &config.call, ctx);
        self.on_call_completed(completed, ctx);
    }

    pub(super) fn on_reply(&mut self, from: NodeId, reply: (CallId, Reply), ctx: &mut Ctx<'_>) {
        let completed = self.caller.on_response(from, reply, &ctx.config().call, ctx);
        self.on_call_completed(completed, ctx);
    }

    pub(super) fn on_call_timer(&mut self, timer: rpc::Timer, ctx: &mut Ctx<'_>) {
        let policy = (&ctx.config().call, Steps { retry: Some(Step::RetryRequest) });
        let completed = self.caller.on_timer(timer, policy, ctx);
        self.on_call_completed(completed, ctx);
    }

    fn on_call_completed(
        &mut self,
        completed: Option<CompletedCall<Charge, Reply>>,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(CompletedCall { id, outcome }) = completed else { return };
        let op = OpId(id.0 as u32);
        match outcome {
            rpc::CallOutcome::Answered(Reply::Ended(Outcome::Charged(receipt))) => {
                self.reply_and_close(op, Answer::Value(receipt as i64), ctx);
            }
            rpc::CallOutcome::Answered(Reply::Ended(Outcome::Declined) | Reply::AnotherBody) => {
                self.reply_and_close(op, Answer::NotDone, ctx);
            }
            rpc::CallOutcome::Answered(Reply::InProgress) => schedule_retry(op, ctx),
            rpc::CallOutcome::Unknown(call) | rpc::CallOutcome::NeverSent(call) => {
                if !ctx.step(Step::RetryRequest) {
                    return;
                }
                match call.why {
                    AbandonReason::Attempts => self.call_next_server(op, ctx), // No pause: the call has already timed out.
                    AbandonReason::Budget | AbandonReason::Breaker => schedule_retry(op, ctx),
                }
            }
        }
    }

    fn reply_and_close(&mut self, op: OpId, answer: Answer, ctx: &mut Ctx<'_>) {
        ctx.reply(op, answer);
        self.close(op, ctx);
    }

    /// Abandons a request at the end of its retry window.
    pub(super) fn give_up(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        self.caller.abandon(call_id(op), ctx);
        self.close(op, ctx);
    }

    fn close(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        ctx.cancel_timer(Timer::GiveUp(op));
        ctx.cancel_timer(Timer::AskAgain(op));
        self.apply(ctx.write(Record::Closed(op)));
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Asked(op, charge) => self.pending.insert(op, charge),
            Record::Closed(op) => {
                self.pending.remove(&op);
                self.servers_tried.remove(&op);
            }
            Record::Database(_) | Record::Booked(_) => unreachable!("a record of another role"),
        }
    }

    /// Returns the number of unanswered requests.
    pub(super) fn pending_count(&self) -> usize {
        self.pending.len()
    }
}

/// Derives the call id from the operation id, so that it survives a crash.
fn call_id(op: OpId) -> CallId {
    CallId(op.0.into())
}

/// Schedules a retry, giving a concurrent attempt time to finish.
fn schedule_retry(op: OpId, ctx: &mut Ctx<'_>) {
    ctx.set_timer(ctx.config().pause, Timer::AskAgain(op));
}
