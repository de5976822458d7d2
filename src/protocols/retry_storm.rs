//! Retry storms: a metastable failure in which retries keep a server overloaded after a brief
//! outage.
//!
//! ```text
//!  clients        front × N             gateway              server
//!    ├─ request ──▶│                      │                    │
//!    │             ├─ Request ───────────▶├─ Request ─────────▶│ queued, then takes `work`
//!    │             │                      │                    │
//!    │          timeout ─▶ retry, if the budget allows and the breaker is closed
//!    │             ├─ Request ───────────▶├─ Request ─────────▶│ queued again
//!    │             │                      │                    │
//!    │             │                      │     Done:          │ expired requests are dropped
//!    │◀── answer ──┤◀────────── Response ─┤◀────────── Response┤
//! ```
//!
//! A request that times out is retried while the original is still queued. Once the queueing delay
//! exceeds the timeout, the queue keeps growing: the server is fully busy, but every response is
//! too late. This can outlast the outage by hours. Recovery requires less load (fewer retries or a
//! circuit breaker) or serving only requests that have not expired.
//!
//! Three layers can retry: clients (the scenario's `clients`), front ends (`front`) and the gateway
//! (`gateway`); see `blocks/rpc.rs`. Three attempts per layer turn one request into 27.
//!
//! The server has its own queue, because the engine's inbox has a fixed order and cannot drop
//! expired requests.
//!
//! Based on Bronson, Aghayev, Charapko & Zhu (2021), *Metastable Failures in Distributed Systems*,
//! and Brooker (2019), *Timeouts, retries, and backoff with jitter*.
//!
//! Limits: all requests are idempotent reads. A response to an earlier attempt is accepted while
//! the call is pending. Deadlines are absolute, so the server needs an accurate clock.

use crate::{
    base::{debug_text::debug_text, settings::Described as _, text::plural::plural},
    embed,
    engine::{
        api::{
            card::{Card, CardContext},
            context,
            protocol::{CircuitState, Protocol},
        },
        events::custom::{CustomType as _, CustomTypeInfo},
    },
    protocols::{
        blocks::rpc::{self, Budget, CallOutcome, Caller, CompletedCall, Steps},
        prelude::*,
    },
    steps,
    vocabulary::{events, patterns::Arrived},
};
use serde::{Deserialize, Serialize};
use server::Server;

pub use settings::Config;

pub mod settings;

mod card;
mod guarantees;

mod server;

/// A client's read, forwarded with its deadline.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Ask")]
pub struct ForwardedRead {
    op: OpId,
    /// The deadline, after which the response is useless.
    until: Time,
}

debug_text!(ForwardedRead {
    Self { op, until } => "{op:?}, deadline {until:?}";
});

/// The response to a forwarded read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The server processed the request.
    Served,
    /// An open circuit breaker rejected the request without forwarding it.
    Refused,
}

/// The RPC messages between the front ends, the gateway and the server.
pub type Message = rpc::Message<ForwardedRead, Reply>;

/// The timers of the proxies and the server.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// An RPC timer of a front end or the gateway.
    Call(rpc::Timer),
    /// The server has finished processing a request.
    Done,
}

debug_text!(Timer {
    Self::Call(inner) => "{inner:?}";
    Self::Done => "Done";
});

embed!(rpc::Timer as Timer::Call);

steps! {
    /// The mechanisms that the guarantees depend on. A scenario can disable each one.
    pub enum Step {
        /// Load shedding: the server drops requests whose deadline has passed. Serving them would
        /// delay other requests until those expire too.
        DropExpired => "goodput.recovers",
        /// Each retry spends from a retry budget (a token bucket), which limits retry amplification
        /// during an outage.
        SpendBudget => "goodput.recovers",
        /// An open circuit breaker eventually admits a probe. Otherwise it never detects that the
        /// server has recovered.
        HalfOpen => "goodput.recovers",
    }
}

type Ctx<'a> = context::Ctx<'a, RetryStorm>;

/// The state of a node, by role. All of it is volatile.
#[derive(Clone, Debug, Serialize)]
pub enum RetryStorm {
    /// A proxy: a front end or the gateway.
    Middle(Proxy),
    /// The server.
    Server(Server),
}

/// A front end or the gateway, which forwards requests to the next tier.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Proxy {
    caller: Caller<ForwardedRead>,
    /// The source of each pending call.
    requesters: Table<CallId, (OpId, Requester)>,
}

/// The client or upstream call that awaits a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum Requester {
    Client,
    Call(NodeId, CallId),
}

impl Protocol for RetryStorm {
    const NAME: &'static str = "RetryStorm";
    const SUMMARY: &'static str = "a metastable failure: retries keep a server overloaded";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Read];
    const WORDS: &'static [&'static CustomTypeInfo] = &[Arrived::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Registers(clients: 2, rate: "20/s", reads: "100%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Goodput, Progress";
    const PROMISES: Guarantees<Config> = guarantees::GUARANTEES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    const TIMERS_SCANNED_MAX: usize = 4;
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        if !matches!(operation, Operation::Read { .. }) {
            return ctx.reply(op, Answer::NotDone);
        }
        let deadline = ctx.now() + ctx.config().deadline;
        match self {
            Self::Middle(front) => {
                front.forward(ForwardedRead { op, until: deadline }, Requester::Client, ctx);
            }
            Self::Server(_) => unreachable!("clients contact only front ends"),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        use crate::protocols::blocks::rpc::Message::{Request, Response};
        match (self, message) {
            (Self::Middle(gateway), Request { id, body }) => {
                gateway.forward(body, Requester::Call(from, id), ctx);
            }
            (Self::Server(server), Request { id, body }) => server.on_request(from, id, body, ctx),
            (Self::Middle(caller), Response { id, answer }) => {
                caller.on_response(from, id, answer, ctx);
            }
            (Self::Server(_), Response { .. }) => unreachable!("the server makes no calls"),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match (self, timer) {
            (Self::Middle(caller), Timer::Call(timer)) => caller.on_timer(timer, ctx),
            (Self::Server(server), Timer::Done) => server.on_done(ctx),
            (Self::Middle(_), Timer::Done) | (Self::Server(_), Timer::Call(_)) => {
                unreachable!("a node sets its own timers")
            }
        }
    }

    /// The protocol has no durable state.
    fn apply(&mut self, _: Logged<()>) {}

    fn facts((): &(), _: &mut Facts) {}

    fn on_boot(&mut self, _: &mut Ctx<'_>) {}

    fn new(config: &Config, me: NodeId) -> Self {
        if me == config.server() {
            Self::Server(Server::default())
        } else {
            Self::Middle(Proxy::default())
        }
    }

    fn declarations(_: &Config) -> Declarations {
        crate::vocabulary::declare(events::RETRY_STORM)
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

    fn topic(message: &Message) -> Topic {
        message.topic()
    }

    fn card(&self, context: &CardContext<'_, Self>) -> Option<Card> {
        Some(card::of(self, context))
    }

    fn waiting(&self) -> Option<String> {
        let (waiting, noun, what) = match self {
            Self::Middle(caller) => (caller.caller.open(), "open call", "to return"),
            Self::Server(server) => (server.pending_count(), "queued request", "to be served"),
        };
        (waiting > 0).then(|| format!("{} {what}", plural(waiting, noun)))
    }

    fn queued_requests(&self) -> usize {
        match self {
            Self::Middle(_) => 0,
            Self::Server(server) => server.pending_count(),
        }
    }

    fn breakers(&self) -> Vec<(NodeId, CircuitState)> {
        match self {
            Self::Middle(caller) => caller.caller.circuits(),
            Self::Server(_) => Vec::new(),
        }
    }
}

impl Proxy {
    fn forward(&mut self, request: ForwardedRead, requester: Requester, ctx: &mut Ctx<'_>) {
        let mut id = CallId(request.op.0.into());
        while self.requesters.contains_key(&id) {
            id.0 += 1 << 32; // A retried request becomes a separate call.
        }
        self.requesters.insert(id, (request.op, requester));
        let (downstream, rpc_settings) = ctx.config().downstream(ctx.me());
        let completed = self.caller.call(id, (downstream, request), &rpc_settings, ctx);
        self.complete_call(completed, ctx);
    }

    fn on_response(&mut self, from: NodeId, id: CallId, reply: Reply, ctx: &mut Ctx<'_>) {
        let (_, rpc_settings) = ctx.config().downstream(ctx.me());
        let completed = self.caller.on_response(from, (id, reply), &rpc_settings, ctx);
        self.complete_call(completed, ctx);
    }

    fn on_timer(&mut self, timer: rpc::Timer, ctx: &mut Ctx<'_>) {
        let (_, mut rpc_settings) = ctx.config().downstream(ctx.me());
        let is_limited = rpc_settings.budget != Budget::Unlimited;
        match timer {
            rpc::Timer::HalfOpen(_) if !ctx.step(Step::HalfOpen) => return,
            rpc::Timer::Timeout(_) if is_limited && !ctx.step(Step::SpendBudget) => {
                rpc_settings.budget = Budget::Unlimited;
            }
            _ => {}
        }
        let completed = self.caller.on_timer(timer, (&rpc_settings, Steps { retry: None }), ctx);
        if matches!(timer, rpc::Timer::Timeout(_)) && completed.is_none() {
            ctx.note(|| Work::remark("timed out on a call, and retried it"));
        }
        self.complete_call(completed, ctx);
    }

    /// Relays a call's outcome upstream. If the outcome is unknown, the requester is left to time
    /// out.
    fn complete_call(
        &mut self,
        completed: Option<CompletedCall<ForwardedRead, Reply>>,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(CompletedCall { id, outcome }) = completed else { return };
        let Some((op, requester)) = self.requesters.remove(&id) else { return };
        let reply = match outcome {
            CallOutcome::Answered(reply) => reply,
            CallOutcome::NeverSent(_) => Reply::Refused,
            CallOutcome::Unknown(_) => return,
        };
        match (requester, reply) {
            (Requester::Client, Reply::Served) => ctx.reply(op, Answer::Value(0)),
            (Requester::Client, Reply::Refused) => ctx.reply(op, Answer::NotDone),
            (Requester::Call(node, id), answer) => ctx.send(node, Message::Response { id, answer }),
        }
    }
}
