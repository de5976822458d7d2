//! Leader election as in Raft: a node leads a term once a majority has voted for it.
//!
//! It has a planted bug, which `cargo test` finds. `splitbrain explain extending.md` is the tutorial.

use serde::{Deserialize, Serialize};
use splitbrain::{cli, prelude::*};
use std::process::ExitCode;

const NODES: u16 = 3;
const HEARTBEAT: Duration = Duration::from_millis(20);
const TIMEOUT_MIN: Duration = Duration::from_millis(100);
const TIMEOUT_MAX: Duration = Duration::from_millis(150);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Message {
    RequestVote { term: u32 },
    Vote { term: u32 },
    Heartbeat { term: u32 },
}

/// The log record. A node votes once in each term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Voted {
    term: u32,
    candidate: NodeId,
}

/// A leader's next heartbeat, or another node's election timeout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Timeout;

/// One node's memory. A crash erases it, and `apply` restores what the log has kept.
#[derive(Clone, Debug, Default, Serialize)]
struct Node {
    term: u32,
    votes: NodeSet,
    is_leader: bool,
}

impl Node {
    fn wait_for_leader(ctx: &mut Ctx<'_, Self>) {
        ctx.set_timer(Delay::Between(TIMEOUT_MIN, TIMEOUT_MAX), Timeout);
    }

    fn send_heartbeats(&self, ctx: &mut Ctx<'_, Self>) {
        ctx.broadcast(ctx.peers(), &Message::Heartbeat { term: self.term });
        ctx.set_timer(HEARTBEAT, Timeout);
    }
}

impl Protocol for Node {
    const NAME: &'static str = "Election";
    type Config = NoSettings;
    type Message = Message;
    type Record = Voted;
    type Timer = Timeout;
    type Step = NoSteps;

    fn topology(_: &NoSettings) -> Vec<NodeSpec> {
        NodeSpec::numbered("n", NODES, "peer")
    }

    fn new(_: &NoSettings, _: NodeId) -> Self {
        Self::default()
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        Self::wait_for_leader(ctx);
    }

    fn on_timer(&mut self, _: Timeout, ctx: &mut Ctx<'_, Self>) {
        if self.is_leader {
            return self.send_heartbeats(ctx);
        }
        let term = self.term + 1;
        self.apply(ctx.write_synced(Voted { term, candidate: ctx.me() }));
        self.votes = NodeSet::of(ctx.me());
        ctx.broadcast(ctx.peers(), &Message::RequestVote { term });
        Self::wait_for_leader(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        match message {
            Message::RequestVote { term } if term > self.term => {
                self.apply(ctx.write(Voted { term, candidate: from }));
                ctx.send(from, Message::Vote { term });
                Self::wait_for_leader(ctx);
            }
            Message::Vote { term } if term == self.term && self.votes.contains(ctx.me()) => {
                self.votes.insert(from);
                if self.votes.len() > u32::from(NODES / 2) && !self.is_leader {
                    self.is_leader = true;
                    self.send_heartbeats(ctx);
                }
            }
            Message::Heartbeat { term } if term >= self.term && !self.is_leader => {
                Self::wait_for_leader(ctx);
            }
            _ => {}
        }
    }

    fn apply(&mut self, record: Logged<Voted>) {
        *self = Self { term: record.into_inner().term, ..Self::default() };
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![
            Invariant::always("one_leader_per_term", |cluster| {
                let leaders = cluster.nodes().filter(|node| node.is_leader);
                ensure_distinct("lead term", leaders.map(|node| (node, node.term)))
            }),
            Invariant::eventually("a_leader", |cluster| cluster.nodes().any(|node| node.is_leader)),
            Invariant::sometimes("second_term", |cluster| {
                cluster.nodes().any(|node| node.term > 1)
            }),
        ]
    }
}

fn registry() -> Registry {
    Registry::built_in().with_protocol::<Node>()
}

fn main() -> ExitCode {
    cli::main_with(&registry())
}

#[test]
fn the_invariants_hold_under_faults() {
    splitbrain::testing::Sweep::file(&registry(), "scenarios/election/under_faults.ron").assert();
}
