//! The calling side of a component: routing and retries on top of `blocks::rpc`.
//!
//! ```text
//!   call ──▶ the presumed leader, a standby or a random instance
//!     timeout · Rejected · Failed · NotLeader ──▶ the next node, after the policy's backoff
//! ```
//!
//! A request that is unsafe to repeat, such as a transaction without an idempotency key, is sent
//! again only after `NotLeader`. Its timeout ends the call with an unknown outcome.
//!
//! Each attempt is a TCP connection (`engine::network::tcp`), which its timeout closes.

use super::{
    Ctx,
    counting::{add_work, reach_at},
    deploy, model,
};
use crate::{
    engine::{api::protocol::CircuitState, network::tcp::Connection, observe::work::Work},
    protocols::{
        blocks::rpc::{self, AbandonReason, CallOutcome, Caller, CompletedCall},
        system::{
            Step, System,
            model::{
                Component,
                messages::{Record, Request, Response, attempt::NumberedRequest},
                route::{Pick, Route},
                values::Reason,
            },
            prelude::*,
        },
    },
};
use serde::Serialize;

/// The call ids of one boot, and between two losses of the boot count.
const IDS_PER_BOOT: u64 = 1_000_000_000;
const IDS_PER_DISK: u64 = 100_000 * IDS_PER_BOOT;

/// The longest waits for the network under a timeout that the scenario has not written: for a peer
/// that is unreachable, and for one that is not.
const PARTITION_WAIT_MAX: Duration = Duration::from_secs(1);
const LOSS_WAIT_MAX: Duration = Duration::from_secs(5);

/// Returns whether one boot of a node has made both calls.
pub(super) fn is_same_boot(one: CallId, other: CallId) -> bool {
    one.0 / IDS_PER_BOOT == other.0 / IDS_PER_BOOT
}

/// Picks one of at most 16 nodes at random.
pub(super) fn any_of(nodes: NodeSet, topic: Topic, ctx: &mut Ctx<'_>) -> NodeId {
    let index = if nodes.len() > 1 { ctx.choose("instance", topic, nodes.len().into()) } else { 0 };
    nodes.iter().nth(index as usize).expect("a component has a node")
}

impl Route {
    #[inline]
    fn first(self) -> NodeId {
        self.nodes.iter().next().expect("a component has a node")
    }

    fn after(self, node: NodeId) -> NodeId {
        self.nodes.iter().find(|&next| next > node).unwrap_or(self.first())
    }

    pub(super) fn policy<'a>(self, ctx: &Ctx<'a>) -> &'a rpc::Settings {
        &model(ctx).policies[usize::from(self.policy)]
    }
}

#[derive(Clone, Debug, Serialize)]
struct OpenCall<W> {
    waiter: W,
    route: Route,
    /// The destination of the latest attempt, or of the next one during a backoff.
    node: NodeId,
    /// The reason to report if no attempt is left.
    reason: Reason,
}

/// A node's open calls. `W` identifies the work that waits for each.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Client<W> {
    caller: Caller<NumberedRequest>,
    open: Table<CallId, OpenCall<W>>,
    /// The presumed leader of each replicated component, by its first node.
    leaders: Table<NodeId, NodeId>,
    /// Durable.
    boots: u32,
    last_id: u64,
}

impl<W> Default for Client<W> {
    fn default() -> Self {
        Self {
            caller: Caller::default(),
            open: Table::new(),
            leaders: Table::new(),
            boots: 0,
            last_id: 0,
        }
    }
}

impl<W: Copy> Client<W> {
    pub(super) fn apply_boot(&mut self, boots: u32) {
        self.boots = boots;
    }

    /// Starts a new range of ids, so that a response to an earlier boot matches no call.
    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        self.last_id =
            u64::from(ctx.log_losses()) * IDS_PER_DISK + u64::from(self.boots) * IDS_PER_BOOT;
        self.boots += 1;
        _ = ctx.force_grouped(Step::Force, Record::Booted(self.boots));
    }

    /// Returns a number that increases over all boots of this node.
    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Returns the id that the next call gets.
    pub(super) fn peek_id(&self) -> u64 {
        self.last_id + 1
    }

    /// Starts a call. Fails at once if the callee's circuit breaker is open.
    pub(super) fn call(
        &mut self,
        waiter: W,
        route: Route,
        request: Request,
        topic: Topic,
        ctx: &mut Ctx<'_>,
    ) -> Result<CallId, Reason> {
        let leader = self.leaders.get(&route.first()).copied().unwrap_or(route.first());
        let node = match route.pick {
            Pick::Standby if route.nodes.len() > 1 => {
                any_of(route.nodes.minus(NodeSet::of(leader)), topic, ctx)
            }
            Pick::Leader | Pick::Standby => leader,
            Pick::Any => any_of(deploy::routable(route.nodes, ctx), topic, ctx),
        };
        if matches!(request, Request::Call(_) | Request::Produce(_)) {
            add_work(route.nodes.with(ctx.me()), ctx);
        }
        let id = CallId(self.next_id());
        let request = NumberedRequest { request, attempt: 0 };
        if self
            .caller
            .call::<Response, System>(id, (node, request), route.policy(ctx), ctx)
            .is_some()
        {
            return Err(Reason::CircuitOpen);
        }
        self.open.insert(id, OpenCall { waiter, route, node, reason: Reason::Timeout });
        Ok(id)
    }

    /// Drops a call. Its request may still be executed.
    pub(super) fn abandon(&mut self, id: CallId, ctx: &mut Ctx<'_>) {
        self.open.remove(&id);
        self.caller.abandon(id, ctx);
    }

    /// Returns the waiter and the response if the call has ended.
    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        id: CallId,
        response: Response,
        ctx: &mut Ctx<'_>,
    ) -> Option<(W, Response)> {
        let OpenCall { route, node, .. } = *self.open.get(&id)?;
        let attempt = self.caller.request(id).map_or(0, |latest| latest.attempt);
        if ctx.stall(Connection { call: id.0, attempt }).is_some() {
            reach_at(from, Situation::Stalled, ctx);
        }
        let (reason, hint) = match response {
            Response::NotLeader(hint) => (Reason::Unavailable, hint),
            Response::Rejected(reason) | Response::Failed(reason) => (reason, None),
            response => {
                let completed =
                    self.caller.on_response(from, (id, response), route.policy(ctx), ctx);
                return self.complete(completed?);
            }
        };
        if from != node {
            return None; // The failure of an earlier attempt.
        }
        ctx.cancel_timer(rpc::Timer::Timeout(id));
        self.fail_attempt(id, reason, hint, ctx)
    }

    /// Returns the waiter and `Failed` if the timer has ended a call.
    pub(super) fn on_timer(
        &mut self,
        timer: rpc::Timer,
        ctx: &mut Ctx<'_>,
    ) -> Option<(W, Response)> {
        let policy = match timer {
            rpc::Timer::Timeout(id) => {
                let Some(extension) = self.extension(id, ctx) else {
                    return self.fail_attempt(id, Reason::Timeout, None, ctx);
                };
                ctx.set_timer(extension, timer);
                return None;
            }
            rpc::Timer::Retry(id) => self.open.get(&id)?.route.policy(ctx),
            _ => &rpc::Settings::default(), // A breaker's timers use no policy.
        };
        let completed = self.caller.on_timer(timer, (policy, rpc::Steps { retry: None }), ctx);
        self.complete(completed?)
    }

    /// Returns whether an attempt has neither a response nor a timeout.
    pub(super) fn is_connected(&self, Connection { call, attempt }: Connection) -> bool {
        self.caller.request(CallId(call)).is_some_and(|latest| latest.attempt == attempt)
    }

    /// Returns the further wait of an attempt that the network has delayed. The built-in timeouts of
    /// stores are far shorter than those of real clients, so they start at the last retransmission.
    fn extension(&self, id: CallId, ctx: &mut Ctx<'_>) -> Option<Duration> {
        let NumberedRequest { request, attempt } = self.caller.request(id)?;
        let stall = ctx.stall(Connection { call: id.0, attempt: *attempt })?;
        let OpenCall { route, node, .. } = self.open.get(&id)?;
        let model = model(ctx);
        let is_written = match model.nodes[usize::from(ctx.me().0)].1 {
            _ if route.pick == Pick::Any => true,
            Component::Service(service) => model.services[service].statement_timeout.is_some(),
            _ => false,
        };
        let now = ctx.true_time();
        let timeout = route.policy(ctx).timeout;
        let limit = if ctx.probe(*node).is_some() { LOSS_WAIT_MAX } else { PARTITION_WAIT_MAX };
        if is_written || request.is_poll() || now.saturating_since(stall.since) >= limit {
            return None;
        }
        let left = (stall.until + timeout).saturating_since(now);
        (!left.is_zero()).then_some(left.min(timeout))
    }

    fn fail_attempt(
        &mut self,
        id: CallId,
        reason: Reason,
        hint: Option<NodeId>,
        ctx: &mut Ctx<'_>,
    ) -> Option<(W, Response)> {
        let call = self.open.get_mut(&id)?;
        let route = call.route;
        let failed = call.node;
        reach_at(failed, Situation::AttemptFailed, ctx);
        if reason == Reason::Timeout {
            reach_at(failed, Situation::TimedOut, ctx);
        }
        let routable = Route { nodes: deploy::routable(route.nodes, ctx), ..route };
        (call.node, call.reason) = (hint.unwrap_or(routable.after(failed)), reason);
        if route.pick == Pick::Leader {
            let leader = self.leaders.or_insert_with(route.first(), || route.first());
            // Another call may already have found the new leader.
            if *leader == failed || hint.is_some() {
                *leader = call.node;
            }
            call.node = *leader;
        }
        let waiter = call.waiter;
        let next = call.node;
        if reason == Reason::Timeout && !route.is_repeatable {
            self.abandon(id, ctx);
            return Some((waiter, Response::Failed(reason)));
        }
        let request = self.caller.request_mut(id).expect("an open call has its request");
        request.attempt = request.attempt.wrapping_add(1);
        let completed = self.caller.fail_over(id, next, route.policy(ctx), ctx);
        if completed.is_none() && hint.is_none() {
            ctx.note(|| Work::Retried { call: id.0, reason: reason.as_str() });
        }
        self.complete(completed?)
    }

    fn complete(
        &mut self,
        completed: CompletedCall<NumberedRequest, Response>,
    ) -> Option<(W, Response)> {
        let OpenCall { waiter, reason, .. } = self.open.remove(&completed.id)?;
        let response = match completed.outcome {
            CallOutcome::Answered(response) => response,
            CallOutcome::Unknown(call) if call.why == AbandonReason::Breaker => {
                Response::Failed(Reason::Timeout)
            }
            CallOutcome::Unknown(_) | CallOutcome::NeverSent(_) => Response::Failed(reason),
        };
        Some((waiter, response))
    }

    pub(super) fn waiters(&self) -> impl Iterator<Item = &W> {
        self.open.values().map(|call| &call.waiter)
    }

    pub(super) fn breakers(&self) -> Vec<(NodeId, CircuitState)> {
        self.caller.circuits()
    }
}
