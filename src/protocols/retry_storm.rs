//! Retry storms: a server was away for a moment, and whoever asked it asks again, until it can answer nobody.
//!
//! ```text
//!  clients        front × N             gateway              server
//!    ├─ request ──▶│                      │                    │
//!    │             ├─ Request ───────────▶├─ Request ─────────▶│ waits in line, then takes `work`
//!    │             │                      │                    │
//!    │          timeout ─▶ again, if the budget lasts and the breaker is closed
//!    │             ├─ Request ───────────▶├─ Request ─────────▶│ one more in the line
//!    │             │                      │                    │
//!    │             │                      │     Done:          │ who waits no more is left out
//!    │◀── answer ──┤◀────────── Response ─┤◀────────── Response┤
//! ```
//!
//! A request that times out is sent again and still stands in the line. So a line that is longer than the
//! patience of those who wait in it makes itself longer: the server works all the time, and every answer comes
//! too late. The outage that began it may be over for hours. What ends it is less work (fewer retries, or a
//! breaker that stops asking) or work of another kind (for those only who still wait).
//!
//! Each of the three may ask again: clients (`clients` of the scenario), fronts and the gateway (`front` and
//! `gateway`, see `blocks/rpc.rs`). Three attempts in each of three layers are 27 requests for one.
//!
//! The server has a line of its own. The one that the engine keeps for busy nodes was rejected: it has one order
//! and cannot leave anybody out.
//!
//! After Bronson, Aghayev, Charapko & Zhu (2021), Metastable Failures in Distributed Systems; Brooker (2019),
//! Timeouts, retries, and backoff with jitter.
//!
//! Limits: every request is a read, which can be repeated. An answer to an earlier attempt counts as long as its
//! call goes on. A deadline is an instant, so the server needs a clock that is right.

use crate::{
    base::{
        ids::{NodeId, OpId, Topic},
        settings::{Described as _, Form},
        table::Table,
        time::Time,
    },
    blocks::rpc::{self, Budget, CallId, Caller, Ended, Outcome, Steps},
    embed,
    engine::{
        ctx,
        facts::Facts,
        operations::{Answer, Operation},
        promises::Promises,
        protocol::{Alternative, BadSetting, Circuit, IdleSetting, Logged, Placement, Protocol},
        requests::RequestKind,
        words::{Word as _, WordInfo, patterns::Arrived},
    },
    steps,
};
use serde::{Deserialize, Serialize};
use server::Server;

pub use settings::Config;

// Who calls whom, how often, and how fast the server is.
pub mod settings;

// What holds under them.
mod promises;

// The line, and the work.
mod server;

/// What is asked for on behalf of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    op: OpId,
    /// From then on nobody waits for the answer.
    until: Time,
}

/// What comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The answer.
    Served,
    /// A breaker is open: nobody was asked.
    Refused,
}

/// The arrows of the diagram, between fronts and gateway and between gateway and server.
pub type Message = rpc::Message<Ask, Reply>;

/// What wakes a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// At a front or the gateway: of its calls.
    Call(rpc::Timer),
    /// At the server: the work on a request is done.
    Done,
}

embed!(rpc::Timer as Timer::Call);

steps! {
    /// The steps that carry the guarantees. A scenario may leave one out to show what it buys.
    pub enum Step {
        /// The server leaves out whoever waits no more: work for them makes all others wait, until they
        /// wait no more either.
        DropExpired => "goodput.recovers",
        /// Retries are paid for from a budget: when nothing is answered, there are few of them.
        SpendBudget => "goodput.recovers",
        /// A breaker that is open lets a call through after a while. Without that it never learns that
        /// the server is back.
        HalfOpen => "goodput.recovers",
    }
}

type Ctx<'a> = ctx::Ctx<'a, RetryStorm>;

/// One node, by its role. All that it knows is lost in a crash.
#[derive(Clone, Debug, Serialize)]
pub enum RetryStorm {
    /// A front or the gateway.
    Middle(Middle),
    /// The server.
    Server(Server),
}

/// A front or the gateway: it calls the next node for whoever asks it.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Middle {
    caller: Caller<Ask>,
    /// For whom each call is.
    askers: Table<CallId, (OpId, Asker)>,
}

/// Who waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum Asker {
    Client,
    Call(NodeId, CallId),
}

impl Protocol for RetryStorm {
    const NAME: &'static str = "RetryStorm";
    const SUMMARY: &'static str = "an outage ends, and retries keep the server busy for nobody";
    const UNDERSTANDS: &'static [RequestKind] = &[RequestKind::Read];
    const WORDS: &'static [&'static WordInfo] = &[Arrived::INFO];
    const EXAMPLE_WORKLOAD: &'static str =
        r#"Registers(clients: 2, rate: "20/s", reads: "100%", until: "2s")"#;
    const EXAMPLE_CHECKS: &'static str = "Goodput, Progress";
    const PROMISES: Promises<Config> = promises::PROMISES;
    const ALTERNATIVES: &'static [Alternative] = settings::ALTERNATIVES;
    const TIMERS_SCANNED_MAX: usize = 4;
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Timer = Timer;
    type Step = Step;

    fn on_request(&mut self, op: OpId, asked: Operation, ctx: &mut Ctx<'_>) {
        if !matches!(asked, Operation::Read { .. }) {
            return ctx.reply(op, Answer::NotDone);
        }
        let until = ctx.now() + ctx.config().deadline;
        match self {
            Self::Middle(front) => front.ask(Ask { op, until }, Asker::Client, ctx),
            Self::Server(_) => unreachable!("clients ask fronts"),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        use rpc::Message::{Request, Response};
        match (self, message) {
            (Self::Middle(gateway), Request { id, body }) => {
                gateway.ask(body, Asker::Call(from, id), ctx);
            }
            (Self::Server(server), Request { id, body }) => server.on_request(from, id, body, ctx),
            (Self::Middle(caller), Response { id, answer }) => {
                caller.on_response(from, id, answer, ctx);
            }
            (Self::Server(_), Response { .. }) => unreachable!("the server calls nobody"),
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

    /// Nothing is written down: what a crash takes is asked for again.
    fn apply(&mut self, _: Logged<()>) {}

    fn facts((): &(), _: &mut Facts) {}

    fn on_boot(&mut self, _: &mut Ctx<'_>) {}

    fn new(config: &Config, me: NodeId) -> Self {
        if me == config.server() {
            Self::Server(Server::default())
        } else {
            Self::Middle(Middle::default())
        }
    }

    fn topology(config: &Config) -> Vec<Placement> {
        config.topology()
    }

    fn settings() -> Option<Form> {
        Some(Config::form())
    }

    fn validate(config: &Config) -> Vec<BadSetting> {
        config.validate()
    }

    fn idle_settings(config: &Config) -> Vec<IdleSetting> {
        config.idle()
    }

    fn topic(message: &Message) -> Topic {
        message.topic()
    }

    fn waiting(&self) -> Option<String> {
        let (waiting, what) = match self {
            Self::Middle(caller) => (caller.caller.open(), "answers"),
            Self::Server(server) => (server.waiting(), "turns of requests"),
        };
        (waiting > 0).then(|| format!("{waiting} {what}"))
    }

    fn breakers(&self) -> Vec<(NodeId, Circuit)> {
        match self {
            Self::Middle(caller) => caller.caller.circuits(),
            Self::Server(_) => Vec::new(),
        }
    }
}

/// Calls, for whoever asks.
impl Middle {
    fn ask(&mut self, ask: Ask, asker: Asker, ctx: &mut Ctx<'_>) {
        let mut id = CallId(ask.op.0.into());
        while self.askers.contains_key(&id) {
            id.0 += 1 << 32; // A request that comes again is another call.
        }
        self.askers.insert(id, (ask.op, asker));
        let (next, calls) = ctx.config().next(ctx.me());
        let ended = self.caller.call(id, (next, ask), &calls, ctx);
        self.end(ended, ctx);
    }

    fn on_response(&mut self, from: NodeId, id: CallId, reply: Reply, ctx: &mut Ctx<'_>) {
        let (_, calls) = ctx.config().next(ctx.me());
        let ended = self.caller.on_response(from, (id, reply), &calls, ctx);
        self.end(ended, ctx);
    }

    fn on_timer(&mut self, timer: rpc::Timer, ctx: &mut Ctx<'_>) {
        let (_, mut calls) = ctx.config().next(ctx.me());
        let is_limited = calls.budget != Budget::Unlimited;
        match timer {
            rpc::Timer::HalfOpen(_) if !ctx.step(Step::HalfOpen) => return,
            rpc::Timer::Timeout(_) if is_limited && !ctx.step(Step::SpendBudget) => {
                calls.budget = Budget::Unlimited;
            }
            _ => {}
        }
        let ended = self.caller.on_timer(timer, (&calls, Steps { retry: None }), ctx);
        self.end(ended, ctx);
    }

    /// A call has ended. Who has given up says nothing: whoever waits for it finds out alone.
    fn end(&mut self, ended: Option<Ended<Ask, Reply>>, ctx: &mut Ctx<'_>) {
        let Some(Ended { id, outcome }) = ended else { return };
        let Some((op, asker)) = self.askers.remove(&id) else { return };
        let reply = match outcome {
            Outcome::Answered(reply) => reply,
            Outcome::NeverSent(_) => Reply::Refused,
            Outcome::Unknown(_) => return,
        };
        match (asker, reply) {
            (Asker::Client, Reply::Served) => ctx.reply(op, Answer::Value(0)),
            (Asker::Client, Reply::Refused) => ctx.reply(op, Answer::NotDone),
            (Asker::Call(node, id), answer) => ctx.send(node, Message::Response { id, answer }),
        }
    }
}
