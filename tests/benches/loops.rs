//! Three small protocols, each implemented twice: on the baseline loop (`floor`) and on splitbrain.
//!
//! ```text
//!   PingPong     a ⇄ b                              one message in flight, pure latency
//!   QuorumLoop   leader ──▶ 5 replicas ──▶ leader   three replies end a round; a timer resends
//!   Tokens       n0 ─▶ n7 ─▶ … among N nodes        K·N messages in flight at any time
//! ```
//!
//! Both implementations send the same messages, so only the engine differs. The splitbrain version
//! is loaded from a scenario, through the registry and the object-safe runner, like every real run.
//! Constructing a `World` directly would understate the cost.

use super::floor::{self, Message as Plain, Net};
use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        ids::{NodeId, OpId},
        text::source::EditedText,
        time::Duration,
    },
    engine::{
        api::{
            context,
            protocol::{Logged, NodeSpec, Protocol},
        },
        events::{facts::Facts, operations::Operation},
    },
    scenario::{load::load, plan::Plan, registry::Registry},
};

/// Messages take between one and nine milliseconds.
pub(crate) const DELAY_NANOS: (u64, u64) = (1_000_000, 9_000_000);
const RETRY_AFTER_MILLIS: u64 = 50;
const REPLICAS: u16 = 5;
const MAJORITY: u32 = 3;

splitbrain::steps! {
    /// These protocols guarantee nothing, so they have no real steps.
    pub(crate) enum Step {
        /// Never executed.
        Nothing => "nothing",
    }
}

/// The size of the workload.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Size {
    /// The number of nodes, if it is configurable.
    nodes: u16,
    /// How many tokens each node begins with.
    each: u32,
    /// The number of messages, of rounds, or of hops per token.
    upto: u32,
}

impl Default for Size {
    fn default() -> Self {
        Self { nodes: 2, each: 1, upto: 100 }
    }
}

/// The messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    /// To the other player, or to the next node.
    Ball(u32),
    /// To a replica.
    Ask(u32),
    /// To the leader.
    Answer(u32),
    /// Never sent; a rule of every scenario waits for it.
    Never,
}

/// The durable records, which are unused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    /// Never written.
    Nothing,
}

/// The leader's timers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Timer {
    /// The round has timed out.
    Again(u32),
}

/// Implements the parts of `Protocol` that these protocols share.
macro_rules! protocol {
    ($name:ident, $nodes:expr) => {
        impl Protocol for $name {
            const NAME: &'static str = stringify!($name);
            const SUMMARY: &'static str = "for measuring";
            type Config = Size;
            type Message = Message;
            type Record = Record;
            type Timer = Timer;
            type Step = Step;

            fn topology(size: &Size) -> Vec<NodeSpec> {
                let nodes: fn(&Size) -> u16 = $nodes;
                let name = |node| NodeSpec::new(format!("n{node}"), "node");
                let first = name(0).serving_clients();
                std::iter::once(first).chain((1..nodes(size)).map(name)).collect()
            }

            fn new(_: &Size, _: NodeId) -> Self {
                Self::default()
            }

            fn on_boot(&mut self, ctx: &mut context::Ctx<'_, Self>) {
                self.begin(ctx);
            }

            fn on_request(&mut self, _: OpId, _: Operation, _: &mut context::Ctx<'_, Self>) {}

            fn on_message(
                &mut self,
                from: NodeId,
                message: Message,
                ctx: &mut context::Ctx<'_, Self>,
            ) {
                self.receive(from, message, ctx);
            }

            fn on_timer(&mut self, Timer::Again(round): Timer, ctx: &mut context::Ctx<'_, Self>) {
                self.on_timeout(round, ctx);
            }

            fn apply(&mut self, _: Logged<Record>) {}

            fn facts(_: &Record, _: &mut Facts) {}
        }
    };
}

/// Two nodes that send one message back and forth.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct PingPong;

protocol!(PingPong, |_| 2);

#[expect(clippy::unused_self, reason = "matches the signatures of the stateful nodes")]
impl PingPong {
    fn begin(&mut self, ctx: &mut context::Ctx<'_, Self>) {
        if ctx.me() == NodeId(0) {
            ctx.send(NodeId(1), Message::Ball(1));
        }
    }

    fn receive(&mut self, from: NodeId, message: Message, ctx: &mut context::Ctx<'_, Self>) {
        let Message::Ball(number) = message else { return };
        if number < ctx.config().upto {
            ctx.send(from, Message::Ball(number + 1));
        }
    }

    fn on_timeout(&mut self, _: u32, _: &mut context::Ctx<'_, Self>) {}
}

/// A leader and its replicas.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct QuorumLoop {
    round: u32,
    answers: u32,
}

protocol!(QuorumLoop, |_| REPLICAS + 1);

impl QuorumLoop {
    fn begin(&mut self, ctx: &mut context::Ctx<'_, Self>) {
        if ctx.me() == NodeId(0) {
            self.start_next_round(ctx);
        }
    }

    fn start_next_round(&mut self, ctx: &mut context::Ctx<'_, Self>) {
        ctx.cancel_timer(Timer::Again(self.round));
        self.round += 1;
        if self.round <= ctx.config().upto {
            self.broadcast(ctx);
        }
    }

    fn broadcast(&mut self, ctx: &mut context::Ctx<'_, Self>) {
        self.answers = 0;
        for replica in 1..=REPLICAS {
            ctx.send(NodeId(replica), Message::Ask(self.round));
        }
        ctx.set_timer(Duration::from_millis(RETRY_AFTER_MILLIS), Timer::Again(self.round));
    }

    fn receive(&mut self, from: NodeId, message: Message, ctx: &mut context::Ctx<'_, Self>) {
        match message {
            Message::Ask(round) => ctx.send(from, Message::Answer(round)),
            Message::Answer(round) if round == self.round => {
                self.answers += 1;
                if self.answers == MAJORITY {
                    self.start_next_round(ctx);
                }
            }
            Message::Answer(_) | Message::Ball(_) | Message::Never => {}
        }
    }

    fn on_timeout(&mut self, round: u32, ctx: &mut context::Ctx<'_, Self>) {
        if round == self.round {
            self.broadcast(ctx);
        }
    }
}

/// One of many nodes that forward tokens.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Tokens;

protocol!(Tokens, |size| size.nodes);

/// Returns a token's next node, which is never the current one. Both implementations use it.
fn next_hop(me: u16, number: u32, nodes: u16) -> u16 {
    let (me, nodes) = (u32::from(me), u32::from(nodes));
    let ahead = (me * 5 + number.wrapping_mul(7)) % (nodes - 1) + 1;
    ((me + ahead) % nodes) as u16
}

#[expect(clippy::unused_self, reason = "matches the signatures of the stateful nodes")]
impl Tokens {
    fn begin(&mut self, ctx: &mut context::Ctx<'_, Self>) {
        for token in 0..ctx.config().each {
            let to = next_hop(ctx.me().0, token, ctx.config().nodes);
            ctx.send(NodeId(to), Message::Ball(ctx.config().upto));
        }
    }

    fn receive(&mut self, _: NodeId, message: Message, ctx: &mut context::Ctx<'_, Self>) {
        let Message::Ball(left) = message else { return };
        if left > 1 {
            let to = next_hop(ctx.me().0, left, ctx.config().nodes);
            ctx.send(NodeId(to), Message::Ball(left - 1));
        }
    }

    fn on_timeout(&mut self, _: u32, _: &mut context::Ctx<'_, Self>) {}
}

/// Loads a scenario that draws loss and duplication for each message, arms a trigger and hashes the
/// trace. `loss` is a probability in scenario syntax.
///
/// # Panics
/// If the scenario is invalid.
pub(crate) fn plan(protocol: &str, loss: &str) -> Plan {
    let text = format!(
        r#"Scenario(
    title: "measured",
    protocol: {protocol},
    network: (latency: Uniform("1ms", "9ms"), loss: "{loss}", duplication: "0.0000001%"),
    workload: Appends(rate: "1/s", until: "1ns"),
    faults: [(id: "armed", when: Before(event: Deliver("Never")), do: Crash(node: Actor, down: "1s"))],
    checks: [],
    run: (for: "100000s"),
)"#
    );
    let registry = Registry::built_in()
        .with_protocol::<PingPong>()
        .with_protocol::<QuorumLoop>()
        .with_protocol::<Tokens>();
    load(&registry, "measured", &EditedText::new(text))
        .unwrap_or_else(|error| panic!("{:?}", error.mistakes))
}

// The baseline implementations.

const BALL: u16 = 0;
const ASK: u16 = 1;
const ANSWER: u16 = 2;
const AGAIN: u16 = 3;

/// The baseline implementation of a ping-pong node.
pub(crate) struct BaselinePlayer {
    pub(crate) upto: u32,
}

impl floor::Node for BaselinePlayer {
    fn begin(&mut self, me: u16, net: &mut Net) {
        if me == 0 {
            net.send(0, 1, Plain { label: BALL, number: 1 });
        }
    }

    fn on_message(&mut self, me: u16, from: u16, message: Plain, net: &mut Net) {
        if message.number < self.upto {
            net.send(me, from, Plain { label: BALL, number: message.number + 1 });
        }
    }
}

/// The baseline implementation of the leader.
#[derive(Default)]
pub(crate) struct BaselineLeader {
    pub(crate) upto: u32,
    round: u32,
    answers: u32,
}

impl BaselineLeader {
    /// Creates a leader that runs `upto` rounds.
    pub(crate) fn of(upto: u32) -> Self {
        Self { upto, ..Self::default() }
    }

    fn start_next_round(&mut self, net: &mut Net) {
        self.round += 1;
        if self.round <= self.upto {
            self.broadcast(net);
        }
    }

    fn broadcast(&mut self, net: &mut Net) {
        self.answers = 0;
        for replica in 1..=REPLICAS {
            net.send(0, replica, Plain { label: ASK, number: self.round });
        }
        net.set_timer(
            0,
            RETRY_AFTER_MILLIS * 1_000_000,
            Plain { label: AGAIN, number: self.round },
        );
    }
}

impl floor::Node for BaselineLeader {
    fn begin(&mut self, _: u16, net: &mut Net) {
        self.start_next_round(net);
    }

    fn on_message(&mut self, _: u16, _: u16, message: Plain, net: &mut Net) {
        if message.number != self.round {
            return;
        }
        if message.label == AGAIN {
            return self.broadcast(net);
        }
        self.answers += 1;
        if self.answers == MAJORITY {
            self.start_next_round(net);
        }
    }
}

/// The baseline implementation of a replica.
pub(crate) struct BaselineReplica;

impl floor::Node for BaselineReplica {
    fn begin(&mut self, _: u16, _: &mut Net) {}

    fn on_message(&mut self, me: u16, from: u16, message: Plain, net: &mut Net) {
        net.send(me, from, Plain { label: ANSWER, number: message.number });
    }
}

/// The baseline implementation of a node that forwards tokens.
pub(crate) struct BaselineForwarder {
    pub(crate) nodes: u16,
    pub(crate) each: u32,
    pub(crate) upto: u32,
}

impl floor::Node for BaselineForwarder {
    fn begin(&mut self, me: u16, net: &mut Net) {
        for token in 0..self.each {
            net.send(me, next_hop(me, token, self.nodes), Plain { label: BALL, number: self.upto });
        }
    }

    fn on_message(&mut self, me: u16, _: u16, message: Plain, net: &mut Net) {
        let left = message.number;
        if left > 1 {
            net.send(me, next_hop(me, left, self.nodes), Plain { label: BALL, number: left - 1 });
        }
    }
}

/// Creates the leader and replicas of the quorum benchmark for the baseline simulator.
pub(crate) fn baseline_quorum(rounds: u32) -> Vec<Box<dyn floor::Node>> {
    let leader: Box<dyn floor::Node> = Box::new(BaselineLeader::of(rounds));
    let replicas = (0..REPLICAS).map(|_| Box::new(BaselineReplica) as Box<dyn floor::Node>);
    std::iter::once(leader).chain(replicas).collect()
}

/// Creates the two nodes of the ping-pong benchmark for the baseline simulator.
pub(crate) fn baseline_players(upto: u32) -> Vec<Box<dyn floor::Node>> {
    (0..2).map(|_| Box::new(BaselinePlayer { upto }) as Box<dyn floor::Node>).collect()
}

/// Creates `nodes` nodes for the baseline simulator. Every node sends `each` tokens, and a token
/// travels `upto` hops.
pub(crate) fn baseline_forwarders(nodes: u16, each: u32, upto: u32) -> Vec<Box<dyn floor::Node>> {
    let holder = |_| Box::new(BaselineForwarder { nodes, each, upto }) as Box<dyn floor::Node>;
    (0..nodes).map(holder).collect()
}
