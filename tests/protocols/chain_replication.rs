//! Chain replication (van Renesse and Schneider, 2004). The head generates the updates.
//!
//! ```text
//!   s1 ──Update──▶ s2 ──Update──▶ s3        master ──Reconfigure──▶ servers
//!      ◀───Ack────    ◀───Ack────
//! ```
//!
//! Links lose nothing, but may reorder. Servers are fail-stop: one that restarts reports its failure
//! to the master, and does nothing else.

use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;
use std::collections::BTreeMap;

const SERVERS: u16 = 3;
const MASTER: NodeId = NodeId(SERVERS);
const UPDATES: usize = 12;
const INTERVAL: Duration = Duration::from_millis(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(crate) enum Bug {
    /// A server appends updates in the order of their arrival.
    IgnoresOrder,
    /// A middle server acknowledges an update that the tail does not have yet.
    EarlyAck,
    /// A server does not send its unacknowledged updates to a new successor.
    NoResend,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    bug: Option<Bug>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    Update { index: usize, value: u32 },
    Ack { count: usize },
    Failed,
    Reconfigure { chain: NodeSet },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Started;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NextUpdate;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct ChainReplication {
    has_started: bool,
    is_serving: bool,
    /// The servers, from head to tail in the order of their ids.
    chain: NodeSet,
    history: Vec<u32>,
    /// The updates that arrived before an earlier one, by index.
    early: BTreeMap<usize, u32>,
    acknowledged: usize,
}

impl ChainReplication {
    fn successor(&self, me: NodeId) -> Option<NodeId> {
        self.chain.iter().find(|server| *server > me)
    }

    fn predecessor(&self, me: NodeId) -> Option<NodeId> {
        self.chain.iter().filter(|server| *server < me).last()
    }

    fn append(&mut self, value: u32, ctx: &mut Ctx<'_, Self>) {
        let index = self.history.len();
        self.history.push(value);
        let Some(successor) = self.successor(ctx.me()) else {
            return self.acknowledge(index + 1, ctx);
        };
        ctx.send(successor, Message::Update { index, value });
        if ctx.config().bug == Some(Bug::EarlyAck) && self.predecessor(ctx.me()).is_some() {
            self.acknowledge(index + 1, ctx);
        }
    }

    fn acknowledge(&mut self, count: usize, ctx: &mut Ctx<'_, Self>) {
        self.acknowledged = self.acknowledged.max(count);
        if let Some(predecessor) = self.predecessor(ctx.me()) {
            ctx.send(predecessor, Message::Ack { count: self.acknowledged });
        }
    }

    fn receive(&mut self, index: usize, value: u32, ctx: &mut Ctx<'_, Self>) {
        if index < self.history.len() {
            return;
        }
        if ctx.config().bug == Some(Bug::IgnoresOrder) {
            return self.append(value, ctx);
        }
        self.early.insert(index, value);
        while let Some(value) = self.early.remove(&self.history.len()) {
            self.append(value, ctx);
        }
    }

    fn reconfigure(&mut self, chain: NodeSet, ctx: &mut Ctx<'_, Self>) {
        self.chain = chain;
        let Some(successor) = self.successor(ctx.me()) else {
            return self.acknowledge(self.history.len(), ctx);
        };
        self.acknowledge(self.acknowledged, ctx);
        if ctx.config().bug != Some(Bug::NoResend) {
            for (index, &value) in self.history.iter().enumerate().skip(self.acknowledged) {
                ctx.send(successor, Message::Update { index, value });
            }
        }
    }
}

impl Protocol for ChainReplication {
    const NAME: &'static str = "ChainReplication";
    type Config = Config;
    type Message = Message;
    type Record = Started;
    type Timer = NextUpdate;
    type Step = NoSteps;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        let mut nodes = NodeSpec::numbered("s", SERVERS, "server");
        nodes.push(NodeSpec::new("master", "master"));
        nodes
    }

    fn new(_: &Config, _: NodeId) -> Self {
        Self { chain: (0..SERVERS).map(NodeId).collect(), ..Self::default() }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        if ctx.me() == MASTER {
            return;
        }
        if self.has_started {
            return ctx.send(MASTER, Message::Failed);
        }
        self.apply(ctx.write_synced(Started));
        self.is_serving = true;
        ctx.set_timer(INTERVAL, NextUpdate);
    }

    fn on_timer(&mut self, _: NextUpdate, ctx: &mut Ctx<'_, Self>) {
        if self.history.len() >= UPDATES {
            return;
        }
        if self.predecessor(ctx.me()).is_none() {
            self.append(100 * u32::from(ctx.me().0 + 1) + self.history.len() as u32, ctx);
        }
        ctx.set_timer(INTERVAL, NextUpdate);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        match message {
            Message::Failed => {
                self.chain.remove(from);
                ctx.broadcast(self.chain, &Message::Reconfigure { chain: self.chain });
            }
            _ if !self.is_serving => {}
            Message::Update { index, value } => self.receive(index, value, ctx),
            Message::Ack { count } => self.acknowledge(count, ctx),
            // The chain only shrinks, so a longer one is stale.
            Message::Reconfigure { chain } if chain.len() >= self.chain.len() => {}
            Message::Reconfigure { chain } => self.reconfigure(chain, ctx),
        }
    }

    fn apply(&mut self, _: Logged<Started>) {
        self.has_started = true;
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![
            Invariant::always("update_propagation", update_propagation),
            Invariant::always("acknowledged_everywhere", acknowledged_everywhere),
            Invariant::eventually("replicated", |cluster| {
                let servers = cluster.nodes().filter(|node| node.is_serving);
                ensure_equal("has a length of", servers.map(|node| (node, node.history.len())))
            }),
        ]
    }
}

/// The history of a server is a prefix of its predecessor's.
fn update_propagation(cluster: &Cluster<'_, ChainReplication>) -> Result<(), String> {
    let servers = cluster.nodes().filter(|node| node.is_serving);
    for (earlier, later) in servers.clone().zip(servers.skip(1)) {
        if !earlier.history.starts_with(&later.history) {
            return Err(format!("the history of {later} is no prefix of that of {earlier}"));
        }
    }
    Ok(())
}

/// Every server has the updates that the head counts as acknowledged.
fn acknowledged_everywhere(cluster: &Cluster<'_, ChainReplication>) -> Result<(), String> {
    let mut servers = cluster.nodes().filter(|node| node.is_serving);
    let Some(head) = servers.next() else { return Ok(()) };
    match servers.find(|server| server.history.len() < head.acknowledged) {
        Some(server) => Err(format!("{server} lacks an update that {head} has acknowledged")),
        None => Ok(()),
    }
}
