//! Probe: one node sends requests, and its peers reply. The requests do not depend on the replies,
//! so the effect of each fault is visible exactly where it is injected.
//!
//! ```text
//!   a ── Ask(n) ──▶ p1, p2, …            periodically, with or without a reply
//!   a ◀─ Answer(n, clock) ── p1          after forcing Heard(n), if enabled
//!        p1 ── Gossip(n) ──▶ p2 ──▶ …    if enabled
//!   a ── Beat ──▶ p1, p2, …              a heartbeat, if enabled
//!   a ◀─ Back(records) ── p1             after a boot that found records
//! ```

#![allow(dead_code, unreachable_pub, reason = "each test binary uses only some helpers")]

use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        ids::{NodeId, OpId, Topic},
        text::source::EditedText,
        time::Duration,
    },
    engine::{
        api::{
            context,
            protocol::{LivenessQuorum, Logged, NodeSpec, Protocol},
        },
        events::{
            facts::Facts,
            operations::{Answer, Operation},
        },
        network::Endpoint,
        observe::trace::{TraceEntry, TraceKind},
    },
    scenario::{
        load::{LoadError, load},
        plan::Plan,
        registry::Registry,
        run::Run,
    },
};

splitbrain::steps! {
    /// The protocol's only step.
    pub enum Step {
        /// A peer persists a request before it replies.
        ForceHeard => "nothing",
    }
}

/// The settings of the protocol.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    /// How many peers.
    pub peers: u16,
    /// How many requests.
    pub asks: u32,
    /// The pause before each request.
    pub every: Duration,
    /// The pause between heartbeats; none when zero.
    pub beat: Duration,
    /// Whether peers force a write before they reply.
    pub force: bool,
    /// Whether each peer forwards the request to the next.
    pub gossip: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            peers: 2,
            asks: 3,
            every: Duration::from_millis(10),
            beat: Duration::ZERO,
            force: false,
            gossip: false,
        }
    }
}

/// The messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    /// A request and its number.
    Ask(u32),
    /// The reply, with the peer's clock in milliseconds.
    Answer(u32, u64),
    /// A forwarded request.
    Gossip(u32),
    /// A heartbeat.
    Beat,
    /// The peer has restarted and recovered this many records.
    Back(u32),
}

/// The durable records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    /// The peer received this request.
    Heard(u32),
}

/// The timers of the requesting node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Timer {
    /// The next request.
    Ask(u32),
    /// The next heartbeat.
    Beat,
}

/// One node.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Probe {
    heard: u32,
}

type Ctx<'a> = context::Ctx<'a, Probe>;

const REQUESTER: NodeId = NodeId(0);

fn peers(ctx: &Ctx<'_>) -> impl Iterator<Item = NodeId> + use<> {
    (1..=ctx.config().peers).map(NodeId)
}

impl Protocol for Probe {
    const NAME: &'static str = "Probe";
    const SUMMARY: &'static str = "one node asks, its peers answer";
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn topology(config: &Config) -> Vec<NodeSpec> {
        let peers = (1..=config.peers).map(|nth| NodeSpec::new(format!("p{nth}"), "peer"));
        std::iter::once(NodeSpec::new("a", "asker").serving_clients()).chain(peers).collect()
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.me() == REQUESTER {
            let (every, beat) = (ctx.config().every, ctx.config().beat);
            ctx.set_timer(every, Timer::Ask(1));
            if !beat.is_zero() {
                ctx.set_timer(beat, Timer::Beat);
            }
        } else if self.heard > 0 {
            ctx.send(REQUESTER, Message::Back(self.heard));
        }
    }

    fn on_request(&mut self, op: OpId, _: Operation, ctx: &mut Ctx<'_>) {
        ctx.reply(op, Answer::Done);
    }

    fn on_message(&mut self, _: NodeId, message: Message, ctx: &mut Ctx<'_>) {
        let Message::Ask(number) = message else { return };
        let &Config { peers, force, gossip, .. } = ctx.config();
        if force {
            self.apply(ctx.force(Step::ForceHeard, Record::Heard(number)));
        }
        let clock = ctx.now().as_nanos() / 1_000_000;
        ctx.send(REQUESTER, Message::Answer(number, clock));
        if gossip {
            ctx.send(NodeId(ctx.me().0 % peers + 1), Message::Gossip(number));
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        let &Config { asks, every, beat, .. } = ctx.config();
        match timer {
            Timer::Ask(number) => {
                peers(ctx).for_each(|peer| ctx.send(peer, Message::Ask(number)));
                if number < asks {
                    ctx.set_timer(every, Timer::Ask(number + 1));
                }
            }
            Timer::Beat => {
                peers(ctx).for_each(|peer| ctx.send(peer, Message::Beat));
                ctx.set_timer(beat, Timer::Beat);
            }
        }
    }

    fn apply(&mut self, record: Logged<Record>) {
        let Record::Heard(_) = record.into_inner();
        self.heard += 1;
    }

    fn facts(_: &Record, _: &mut Facts) {}

    fn topic(message: &Message) -> Topic {
        match *message {
            Message::Ask(number) | Message::Answer(number, _) | Message::Gossip(number) => {
                Topic(u64::from(number))
            }
            Message::Beat | Message::Back(_) => Topic::NONE,
        }
    }

    fn sufficient_core(_: &Config) -> LivenessQuorum {
        LivenessQuorum { always: vec![0], others_min: 1 }
    }
}

/// Returns the text of a scenario for the `Probe` test protocol. Messages and fsyncs take 1 ms
/// unless `fields`, which holds extra scenario fields, overrides that.
pub(crate) fn text(settings: &str, faults: &str, fields: &str) -> String {
    let network = "network: (latency: Fixed(\"1ms\")),";
    let network = if fields.contains("network:") { "" } else { network };
    let run = if fields.contains("run:") { "" } else { "run: (for: \"100ms\")," };
    format!(
        r#"Scenario(
            title: "probe",
            protocol: Probe({settings}),
            {network}
            workload: Requests([(at: "0ms", ask: Audit)]),
            faults: [{faults}],
            checks: [],
            {fields}
            {run}
        )"#
    )
}

/// Loads a scenario that may have errors.
pub(crate) fn try_plan(settings: &str, faults: &str, fields: &str) -> Result<Plan, LoadError> {
    let registry = Registry::built_in().with_protocol::<Probe>();
    load(&registry, "probe", &EditedText::new(text(settings, faults, fields)))
}

/// Loads a valid scenario.
pub(crate) fn plan(settings: &str, faults: &str, fields: &str) -> Plan {
    try_plan(settings, faults, fields).unwrap_or_else(|error| panic!("{:#?}", error.mistakes))
}

/// Returns the global simulated time of a trace entry in milliseconds, unaffected by clock skew.
pub(crate) fn millis(entry: &TraceEntry) -> f64 {
    entry.at.as_nanos() as f64 / 1e6
}

/// Returns the name of an endpoint.
pub(crate) fn name(run: &Run, endpoint: Endpoint) -> String {
    run.catalog.endpoint(endpoint)
}

/// Formats a run's trace as one line per entry, such as `11 a>p1 got Ask(1)` for a delivery from
/// `a` to `p1` at 11 ms. Skips the kinds of entry that `format_entry` does not format.
pub(crate) fn trace_lines(run: &Run) -> Vec<String> {
    run.entries.iter().filter_map(|entry| format_entry(run, entry)).collect()
}

/// Returns the trace lines of one node.
pub(crate) fn trace_lines_of(run: &Run, node: &str) -> Vec<String> {
    let lines = trace_lines(run).into_iter();
    lines
        .filter(|line| {
            line.split(' ').nth(1).is_some_and(|ends| ends.split('>').any(|end| end == node))
        })
        .collect()
}

fn format_entry(run: &Run, entry: &TraceEntry) -> Option<String> {
    let (who, peer) = (name(run, entry.who), name(run, entry.peer));
    let text = &entry.text;
    let description = match entry.kind {
        TraceKind::Send => format!("{who}>{peer} {text}"),
        TraceKind::Deliver => format!("{peer}>{who} got {text}"),
        TraceKind::Lose(why) => format!("{who}>{peer} {why:?} {text}"),
        TraceKind::Force => format!("{who} force {text}"),
        TraceKind::Durable | TraceKind::Synced => format!("{who} durable"),
        TraceKind::FileWrite => format!("{who} {text}"),
        TraceKind::Sync => format!("{who} sync {text}"),
        TraceKind::SyncFailed => format!("{who} failed {text}"),
        TraceKind::Read => format!("{who} read {text}"),
        TraceKind::Timer => format!("{who} timer {text}"),
        TraceKind::Crash => format!("{who} crash"),
        TraceKind::Boot => format!("{who} boot"),
        TraceKind::Pause => format!("{who} pause"),
        TraceKind::Resume => format!("{who} resume"),
        TraceKind::Invoke => format!("{who}>{peer} asks"),
        TraceKind::Reply => format!("{who}>{peer} replies"),
        TraceKind::End => format!("{who} ends {text}"),
        TraceKind::Write
        | TraceKind::Step
        | TraceKind::Cut
        | TraceKind::Mend
        | TraceKind::Disturb
        | TraceKind::Refuse => {
            return None;
        }
        TraceKind::Heal => "all heal".to_owned(),
    };
    Some(format!("{} {description}", millis(entry)))
}
