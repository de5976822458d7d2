//! The RPC client: timeouts, backoff, hedging and circuit breaking.
//!
//! ```text
//!   call ──attempt──▶ waiting ──Timeout──▶ backoff ──Retry──▶ waiting …
//!                        └──Response──▶ Answered       └──no attempt left──▶ Unknown
//! ```
//!
//! A response to any attempt completes the call, even during backoff. If a breaker rejects an
//! attempt, the call fails fast instead of waiting, and the embedding protocol decides how to
//! proceed.

use super::{
    Backoff, Breaker, BreakerPolicy, Budget, CallId, Hedge, Message, Peer, Settings, Timer,
    breaker::{BreakerAdmission, FailureEffect, State},
};
use crate::{engine::api::protocol::CircuitState, protocols::blocks::prelude::*};
use serde::{Deserialize, Serialize};

/// The destinations of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Targets {
    /// The destination of every regular attempt.
    pub first: NodeId,
    /// The destination of the hedged request. It may equal `first`.
    pub hedge: NodeId,
}

impl From<NodeId> for Targets {
    fn from(node: NodeId) -> Self {
        Self { first: node, hedge: node }
    }
}

/// The outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallOutcome<Q, A> {
    /// The server executed the request and returned this response.
    Answered(A),
    /// No response arrived. The request may have been executed, or may be executed later.
    Unknown(AbandonedCall<Q>),
    /// No request was sent, so the call had no effect.
    NeverSent(AbandonedCall<Q>),
}

/// The reason for abandoning a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Why")]
pub enum AbandonReason {
    /// All attempts timed out.
    Attempts,
    /// The retry budget is exhausted.
    Budget,
    /// The circuit breaker is open.
    Breaker,
}

/// A call that ended without a response. The embedding protocol may keep it as a dead letter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "GivenUp")]
pub struct AbandonedCall<Q> {
    /// The call's idempotency key.
    pub id: CallId,
    /// The call's destinations.
    pub to: Targets,
    /// The request payload.
    pub body: Q,
    /// The number of attempts made.
    pub attempts: u16,
    /// The reason for abandoning the call.
    pub why: AbandonReason,
}

/// A completed call and its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompletedCall<Q, A> {
    /// The call's id.
    pub id: CallId,
    /// The call's outcome.
    pub outcome: CallOutcome<Q, A>,
}

/// The caller's mechanisms that a scenario can disable, each mapped to a `Step` of the embedding
/// protocol. A mechanism set to `None` is always enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Steps<S> {
    /// Retries a request that timed out.
    pub retry: Option<S>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct PendingCall<Q> {
    to: Targets,
    body: Q,
    attempts: u16,
    /// Whether a request may have been sent, including before a crash.
    sent: bool,
    /// How the circuit breaker admitted the latest attempt. `None` once the breaker has counted
    /// that attempt's success or failure.
    admission: Option<BreakerAdmission>,
}

/// The state of a caller; all of it is lost in a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Caller<Q> {
    open: Table<CallId, PendingCall<Q>>,
    breakers: Table<NodeId, Breaker>,
    /// The balance of each retry budget, in hundredths of a retry. Equal budgets share a balance.
    tokens: Vec<(Budget, u32)>,
}

impl<Q> Default for Caller<Q> {
    fn default() -> Self {
        Self { open: Table::new(), breakers: Table::new(), tokens: Vec::new() }
    }
}

impl<Q: Clone> Caller<Q> {
    /// Starts a new call, unless one with this id is pending. Returns the outcome immediately if
    /// the breaker rejects the call.
    pub fn call<A, P: Peer<Q, A>>(
        &mut self,
        id: CallId,
        (to, body): (impl Into<Targets>, Q),
        settings: &Settings,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<CompletedCall<Q, A>> {
        self.begin(
            id,
            PendingCall { to: to.into(), body, attempts: 0, sent: false, admission: None },
            settings,
            ctx,
        )
    }

    /// Restarts a call that may have been sent before a crash or before it was abandoned. Its
    /// outcome cannot be `NeverSent`.
    pub fn resume<A, P: Peer<Q, A>>(
        &mut self,
        id: CallId,
        (to, body): (impl Into<Targets>, Q),
        settings: &Settings,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<CompletedCall<Q, A>> {
        self.begin(
            id,
            PendingCall { to: to.into(), body, attempts: 0, sent: true, admission: None },
            settings,
            ctx,
        )
    }

    /// Handles a response. Returns `None` if the call is no longer pending.
    pub fn on_response<A, P: Peer<Q, A>>(
        &mut self,
        from: NodeId,
        (id, answer): (CallId, A),
        settings: &Settings,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<CompletedCall<Q, A>> {
        let pending = self.open.remove(&id)?;
        cancel_timers(id, ctx);
        if let (BreakerPolicy::On { probes, .. }, Some(admission)) =
            (settings.breaker, pending.admission)
        {
            let breaker = self.breakers.entry_or_default(pending.to.first);
            if from == pending.to.first {
                breaker.on_success(admission, probes);
            } else {
                breaker.on_abandoned(admission); // The hedge was faster.
            }
        }
        Some(CompletedCall { id, outcome: CallOutcome::Answered(answer) })
    }

    /// Drops a pending call. Requests already sent may still be executed.
    pub fn abandon<P: Protocol<Timer: From<Timer>>>(&mut self, id: CallId, ctx: &mut Ctx<'_, P>) {
        let Some(pending) = self.open.remove(&id) else { return };
        cancel_timers(id, ctx);
        if let Some(admission) = pending.admission
            && let Some(breaker) = self.breakers.get_mut(&pending.to.first)
        {
            breaker.on_abandoned(admission);
        }
    }

    /// Handles a timer and returns the call that it completed, if any.
    pub fn on_timer<A, P: Peer<Q, A>>(
        &mut self,
        timer: Timer,
        (settings, steps): (&Settings, Steps<P::Step>),
        ctx: &mut Ctx<'_, P>,
    ) -> Option<CompletedCall<Q, A>> {
        match timer {
            Timer::Timeout(id) => self.on_failure(id, None, settings, steps, ctx),
            Timer::Retry(id) => self.attempt(id, settings, ctx),
            Timer::Hedge(id) => {
                if let Some(PendingCall { to, body, .. }) = self.open.get(&id) {
                    ctx.send(to.hedge, Message::Request { id, body: body.clone() });
                }
                None
            }
            Timer::Window(node) => {
                self.breakers.entry_or_default(node).reset_failures();
                None
            }
            Timer::HalfOpen(node) => {
                self.breakers.entry_or_default(node).half_open();
                None
            }
        }
    }

    /// Counts the latest attempt as failed, and sends any further ones to `next`.
    pub(crate) fn fail_over<A, P: Peer<Q, A>>(
        &mut self,
        id: CallId,
        next: NodeId,
        settings: &Settings,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<CompletedCall<Q, A>> {
        self.on_failure(id, Some(next), settings, Steps { retry: None }, ctx)
    }

    /// Returns the request of a pending call, which its further attempts send.
    pub(crate) fn request(&self, id: CallId) -> Option<&Q> {
        self.open.get(&id).map(|pending| &pending.body)
    }

    pub(crate) fn request_mut(&mut self, id: CallId) -> Option<&mut Q> {
        self.open.get_mut(&id).map(|pending| &mut pending.body)
    }

    /// Returns a callee's circuit breaker.
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn breaker(&self, node: NodeId) -> Breaker {
        self.breakers.get(&node).copied().unwrap_or_default()
    }

    /// Returns each callee's breaker state, for [`Protocol::breakers`].
    pub fn circuits(&self) -> Vec<(NodeId, CircuitState)> {
        let circuit = |(node, breaker): (&NodeId, &Breaker)| {
            let circuit = match breaker.state {
                State::Closed => CircuitState::Closed,
                State::HalfOpen => CircuitState::HalfOpen,
                State::Open => CircuitState::Open,
            };
            (*node, circuit)
        };
        self.breakers.iter().map(circuit).collect()
    }

    /// Returns the number of pending calls.
    pub fn open(&self) -> usize {
        self.open.len()
    }

    /// Returns the number of pending calls that are past their first attempt.
    pub(crate) fn retried(&self) -> usize {
        self.open.values().filter(|call| call.attempts > 1).count()
    }

    fn begin<A, P: Peer<Q, A>>(
        &mut self,
        id: CallId,
        pending: PendingCall<Q>,
        settings: &Settings,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<CompletedCall<Q, A>> {
        if self.open.contains_key(&id) {
            return None;
        }
        self.open.insert(id, pending);
        if let Budget::Limited { per_hundred_calls, reserve } = settings.budget {
            let full = 100 * u32::from(reserve);
            match self.tokens(settings.budget) {
                Some(tokens) => *tokens = full.min(*tokens + u32::from(per_hundred_calls)),
                None => self.tokens.push((settings.budget, full)),
            }
        }
        self.attempt(id, settings, ctx)
    }

    /// Returns a budget's balance, or `None` if it is unlimited.
    fn tokens(&mut self, budget: Budget) -> Option<&mut u32> {
        self.tokens.iter_mut().find(|(of, _)| *of == budget).map(|(_, tokens)| tokens)
    }

    fn attempt<A, P: Peer<Q, A>>(
        &mut self,
        id: CallId,
        settings: &Settings,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<CompletedCall<Q, A>> {
        let pending = self.open.get_mut(&id)?;
        let admission = match settings.breaker {
            BreakerPolicy::Off => BreakerAdmission::Normal,
            BreakerPolicy::On { probes, .. } => {
                self.breakers.entry_or_default(pending.to.first).admit(probes)
            }
        };
        if admission == BreakerAdmission::Refused {
            return self.give_up(id, AbandonReason::Breaker, ctx);
        }
        pending.attempts += 1;
        if 1 < pending.attempts {
            ctx.note(|| Work::Resent { call: id.0 });
        }
        (pending.sent, pending.admission) = (true, Some(admission));
        ctx.send(pending.to.first, Message::Request { id, body: pending.body.clone() });
        ctx.set_timer(settings.timeout, Timer::Timeout(id));
        if let (Hedge::After(delay), 1) = (settings.hedge, pending.attempts) {
            ctx.set_timer(delay, Timer::Hedge(id));
        }
        None
    }

    fn on_failure<A, P: Peer<Q, A>>(
        &mut self,
        id: CallId,
        next: Option<NodeId>,
        settings: &Settings,
        steps: Steps<P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<CompletedCall<Q, A>> {
        let pending = self.open.get_mut(&id)?;
        let attempts = pending.attempts;
        let callee = pending.to.first;
        pending.to.first = next.unwrap_or(callee);
        if let (BreakerPolicy::On { failures, window, open_for, .. }, Some(admission)) =
            (settings.breaker, pending.admission.take())
        {
            match self.breakers.entry_or_default(callee).on_failure(admission, failures) {
                FailureEffect::None => {}
                FailureEffect::Window => ctx.set_timer(window, Timer::Window(callee)),
                FailureEffect::Opened => {
                    ctx.note(|| Work::remark("opened its circuit breaker after a failed call"));
                    ctx.cancel_timer(Timer::Window(callee));
                    ctx.set_timer(open_for, Timer::HalfOpen(callee));
                }
            }
        }
        let backoff = settings.retry.after(attempts);
        if attempts >= settings.attempts_max
            || backoff == Backoff::GiveUp
            || steps.retry.is_some_and(|step| !ctx.step(step))
        {
            return self.give_up(id, AbandonReason::Attempts, ctx);
        }
        if let Some(tokens) = self.tokens(settings.budget) {
            match tokens.checked_sub(100) {
                Some(left) => *tokens = left,
                None => return self.give_up(id, AbandonReason::Budget, ctx),
            }
        }
        match backoff {
            Backoff::Later(delay) => {
                ctx.set_timer(delay, Timer::Retry(id));
                None
            }
            Backoff::Now | Backoff::GiveUp => self.attempt(id, settings, ctx),
        }
    }

    fn give_up<A, P: Peer<Q, A>>(
        &mut self,
        id: CallId,
        reason: AbandonReason,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<CompletedCall<Q, A>> {
        let PendingCall { to, body, attempts, sent, .. } = self.open.remove(&id)?;
        cancel_timers(id, ctx);
        let abandoned = AbandonedCall { id, to, body, attempts, why: reason };
        let outcome =
            if sent { CallOutcome::Unknown(abandoned) } else { CallOutcome::NeverSent(abandoned) };
        Some(CompletedCall { id, outcome })
    }
}

fn cancel_timers<P: Protocol<Timer: From<Timer>>>(id: CallId, ctx: &mut Ctx<'_, P>) {
    for timer in [Timer::Timeout(id), Timer::Retry(id), Timer::Hedge(id)] {
        ctx.cancel_timer(timer);
    }
}
