//! RpcHost: a minimal host for RPC. Callers accept orders, and servers add them up.
//!
//! ```text
//!   client ──Append──▶ caller ── Request ──▶ server { effect, answer } in one record
//!                        ● Accepted            answer: the sum so far, so all responses differ
//!          ◀── Value ────┤ answered
//!          ◀── NotDone ──┤ never sent          unknown: a dead letter, redriven periodically
//! ```

use super::rpc_server::{CachedResponse, Server};
use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        ids::{NodeId, OpId, Topic},
        time::{Duration, Time},
    },
    engine::{
        api::{
            context,
            protocol::{Logged, NodeSpec, Protocol},
        },
        events::{
            facts::Facts,
            operations::{Answer, Operation},
        },
    },
    protocols::blocks::{
        dedup_cache::DedupWindow,
        rpc::{
            self, AbandonReason, CallId, CallOutcome, Caller, CompletedCall, Settings, Steps,
            caller::{AbandonedCall, Targets},
        },
    },
};
use std::collections::BTreeMap;

splitbrain::steps! {
    /// The steps of the host and of the block.
    pub(crate) enum Step {
        /// A call is on the caller's disk before its request is sent.
        ForceAccept => "no_stranger",
        /// A call without a response is retried.
        Retry => "answered",
        /// Dead letters are redriven.
        Redrive => "answered",
        /// After a crash, pending calls are resumed.
        Resume => "answered",
        /// A refusal is on disk before it is reported to the client.
        ForceRefusal => "never_sent",
        /// An effect is on the server's disk before the response is sent.
        ForceEffect => "durable",
        /// A server deduplicates requests.
        KnowRepeats => "at_most_once",
        /// The effect and the response are logged in one record.
        OneRecord => "at_most_once",
    }
}

/// The number of nodes, and their policies.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    pub(crate) callers: u16,
    pub(crate) servers: u16,
    pub(crate) calls: Settings,
    pub(crate) window: DedupWindow,
    /// The target of a hedged request.
    pub(crate) hedge: HedgeTo,
    /// The interval at which dead letters are redriven; zero disables it.
    pub(crate) redrive: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(crate) enum HedgeTo {
    Same,
    Next,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            callers: 1,
            servers: 1,
            calls: Settings::default(),
            window: DedupWindow::Forever,
            hedge: HedgeTo::Same,
            redrive: Duration::ZERO,
        }
    }
}

impl Config {
    /// The server for a request, and the server for its hedged copy.
    fn targets(&self, request: RequestBody) -> Targets {
        let server = |key: u32| NodeId(self.callers + (key % u32::from(self.servers)) as u16);
        let hedge = match self.hedge {
            HedgeTo::Same => server(request.key),
            HedgeTo::Next => server(request.key + 1),
        };
        Targets { first: server(request.key), hedge }
    }
}

/// The payload of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestBody {
    pub(crate) key: u32,
    pub(crate) value: i64,
}

/// The outcome of a call, as it is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LoggedOutcome {
    Answered(i64),
    NeverSent,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    Call(rpc::Message<RequestBody, i64>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    Accepted(CallId, RequestBody),
    Ended(CallId, LoggedOutcome),
    Letter(AbandonedCall<RequestBody>),
    Took(CallId, i64, Option<CachedResponse<i64>>),
    Remembered(CachedResponse<i64>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Timer {
    Call(rpc::Timer),
    Redrive,
}

splitbrain::embed!(rpc::Message<RequestBody, i64> as Message::Call);
splitbrain::embed!(rpc::Timer as Timer::Call);

type Ctx<'a> = context::Ctx<'a, RpcHost>;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct CallerState {
    // Replayed from the log.
    pub(crate) accepted: BTreeMap<CallId, RequestBody>,
    pub(crate) ended: BTreeMap<CallId, LoggedOutcome>,
    pub(crate) letters: BTreeMap<CallId, AbandonedCall<RequestBody>>,
    // Lost in a crash.
    pub(crate) caller: Caller<RequestBody>,
    pub(crate) given_up: Vec<(CallId, AbandonReason, u16)>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct ServerState {
    // Replayed from the log.
    pub(crate) effects: Vec<(CallId, i64)>,
    pub(crate) sum: i64,
    pub(crate) server: Server<i64>,
    // Lost in a crash.
    pub(crate) arrivals: Vec<(Time, CallId)>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) enum RpcHost {
    Caller(CallerState),
    Server(ServerState),
}

impl Protocol for RpcHost {
    const NAME: &'static str = "RpcHost";
    const SUMMARY: &'static str = "a host of calls";

    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn topology(config: &Config) -> Vec<NodeSpec> {
        let callers = (1..=config.callers)
            .map(|nth| NodeSpec::new(format!("caller{nth}"), "caller").serving_clients());
        let servers =
            (1..=config.servers).map(|nth| NodeSpec::new(format!("server{nth}"), "server"));
        callers.chain(servers).collect()
    }

    fn new(config: &Config, me: NodeId) -> Self {
        if me.0 < config.callers {
            return Self::Caller(CallerState {
                accepted: BTreeMap::new(),
                ended: BTreeMap::new(),
                letters: BTreeMap::new(),
                caller: Caller::default(),
                given_up: Vec::new(),
            });
        }
        let server = Server::new(config.window);
        Self::Server(ServerState { effects: Vec::new(), sum: 0, server, arrivals: Vec::new() })
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let Self::Caller(calling) = self else { return };
        if !ctx.config().redrive.is_zero() {
            ctx.set_timer(ctx.config().redrive, Timer::Redrive);
        }
        let is_open =
            |id: &CallId| !calling.ended.contains_key(id) && !calling.letters.contains_key(id);
        let open = calling.accepted.iter().filter(|(id, _)| is_open(id));
        let open: Vec<_> = open.map(|(id, body)| (*id, *body)).collect();
        if !open.is_empty() && ctx.step(Step::Resume) {
            for (id, body) in open {
                self.resume(id, body, ctx);
            }
        }
    }

    fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let Operation::Append { key, value } = operation else {
            panic!("the workload only appends")
        };
        let (id, body) = (CallId(op.0.into()), RequestBody { key, value });
        self.apply(ctx.force(Step::ForceAccept, Record::Accepted(id, body)));
        let Self::Caller(calling) = self else { return };
        let config = ctx.config();
        let ended = calling.caller.call(id, (config.targets(body), body), &config.calls, ctx);
        self.on_call_completed(ended, ctx);
    }

    fn on_message(&mut self, from: NodeId, Message::Call(message): Message, ctx: &mut Ctx<'_>) {
        match (&mut *self, message) {
            (Self::Caller(calling), rpc::Message::Response { id, answer }) => {
                let settings = &ctx.config().calls;
                let ended = calling.caller.on_response(from, (id, answer), settings, ctx);
                self.on_call_completed(ended, ctx);
            }
            (Self::Server(serving), rpc::Message::Request { id, body }) => {
                serving.arrivals.push((ctx.now(), id));
                if serving.server.is_new(from, id, Some(Step::KnowRepeats), ctx) {
                    self.execute_request(from, id, body, ctx);
                }
            }
            (_, message) => panic!("{message:?} went to the wrong role"),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let Self::Caller(calling) = self else { panic!("a server has no timers") };
        match timer {
            Timer::Call(timer) => {
                let steps = Steps { retry: Some(Step::Retry) };
                let settings = &ctx.config().calls;
                let ended = calling.caller.on_timer(timer, (settings, steps), ctx);
                self.on_call_completed(ended, ctx);
            }
            Timer::Redrive => {
                ctx.set_timer(ctx.config().redrive, Timer::Redrive);
                let letters: Vec<_> = calling.letters.values().map(|l| (l.id, l.body)).collect();
                if !letters.is_empty() && ctx.step(Step::Redrive) {
                    for (id, body) in letters {
                        self.resume(id, body, ctx);
                    }
                }
            }
        }
    }

    fn apply(&mut self, record: Logged<Record>) {
        match (self, record.into_inner()) {
            (Self::Caller(calling), Record::Accepted(id, body)) => {
                calling.accepted.insert(id, body);
            }
            (Self::Caller(calling), Record::Ended(id, call_outcome)) => {
                calling.ended.insert(id, call_outcome);
                calling.letters.remove(&id);
            }
            (Self::Caller(calling), Record::Letter(letter)) => {
                calling.letters.insert(letter.id, letter);
            }
            (Self::Server(serving), Record::Took(id, value, answered)) => {
                serving.sum += value;
                serving.effects.push((id, serving.sum));
                if let Some(answered) = answered {
                    serving.server.remember(answered);
                }
            }
            (Self::Server(serving), Record::Remembered(answered)) => {
                serving.server.remember(answered);
            }
            (_, record) => unreachable!("{record:?} belongs to the other role"),
        }
    }

    fn facts(_: &Record, _: &mut Facts) {}

    fn topic(Message::Call(message): &Message) -> Topic {
        message.topic()
    }
}

impl RpcHost {
    fn resume(&mut self, id: CallId, request: RequestBody, ctx: &mut Ctx<'_>) {
        let Self::Caller(calling) = self else { return };
        let config = ctx.config();
        let ended =
            calling.caller.resume(id, (config.targets(request), request), &config.calls, ctx);
        self.on_call_completed(ended, ctx);
    }

    /// Handles a completed call. A response is written without an fsync: if a crash loses it, the
    /// call is repeated.
    fn on_call_completed(
        &mut self,
        completed: Option<CompletedCall<RequestBody, i64>>,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(CompletedCall { id, outcome }) = completed else { return };
        let op = OpId(id.0 as u32);
        match outcome {
            CallOutcome::Answered(answer) => {
                self.apply(ctx.write(Record::Ended(id, LoggedOutcome::Answered(answer))));
                ctx.reply(op, Answer::Value(answer));
            }
            CallOutcome::Unknown(letter) => {
                let Self::Caller(calling) = self else { return };
                calling.given_up.push((id, letter.why, letter.attempts));
                self.apply(ctx.write(Record::Letter(letter)));
            }
            CallOutcome::NeverSent(_) => {
                let record = Record::Ended(id, LoggedOutcome::NeverSent);
                self.apply(ctx.force(Step::ForceRefusal, record));
                ctx.reply(op, Answer::NotDone);
            }
        }
    }

    fn execute_request(
        &mut self,
        from: NodeId,
        id: CallId,
        request: RequestBody,
        ctx: &mut Ctx<'_>,
    ) {
        let Self::Server(serving) = self else { return };
        let answer = serving.sum + request.value;
        let answered = serving.server.answered(id, answer, ctx);
        if ctx.step(Step::OneRecord) {
            let record = Record::Took(id, request.value, Some(answered));
            self.apply(ctx.force(Step::ForceEffect, record));
        } else {
            self.apply(ctx.force(Step::ForceEffect, Record::Took(id, request.value, None)));
            self.apply(ctx.force(Step::ForceEffect, Record::Remembered(answered)));
        }
        ctx.send(from, rpc::Message::<RequestBody, i64>::Response { id, answer });
    }
}
