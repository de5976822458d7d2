//! An exclusive lease (Gray and Cheriton, 1989), which a server grants to one holder at a time.
//!
//! ```text
//!   holder   Acquire ├──────── term ────────┤
//!   server       Grant ├──────── term ────────┤ free
//! ```
//!
//! A holder counts the term from its request, so its lease ends before the server's. The server logs
//! nothing. Instead it grants no lease for one term after each boot.

use serde::{Deserialize, Serialize};
use splitbrain::prelude::*;

const SERVER: NodeId = NodeId(0);
const TERM: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(crate) enum Bug {
    /// A holder counts the term from the arrival of the grant.
    TermFromGrant,
    /// The server grants leases as soon as it has restarted.
    NoWaitAfterBoot,
    /// A holder accepts the grant of an earlier attempt.
    StaleGrant,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    bug: Option<Bug>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    Acquire { attempt: u32 },
    Grant { attempt: u32 },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Timer {
    Ask,
    Expiry,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) enum Lease {
    Server { is_free: bool },
    Holder { attempt: u32, is_waiting: bool, holds: bool },
}

impl Lease {
    fn holds(&self) -> bool {
        matches!(self, Self::Holder { holds: true, .. })
    }

    fn pause(ctx: &mut Ctx<'_, Self>) {
        let delay = Delay::Between(Duration::from_millis(1), Duration::from_millis(30));
        ctx.set_timer(delay, Timer::Ask);
    }
}

impl Protocol for Lease {
    const NAME: &'static str = "Lease";
    type Config = Config;
    type Message = Message;
    type Record = NoRecords;
    type Timer = Timer;
    type Step = NoSteps;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        let mut nodes = vec![NodeSpec::new("server", "server")];
        nodes.extend(NodeSpec::numbered("h", 3, "holder"));
        nodes
    }

    fn new(config: &Config, me: NodeId) -> Self {
        match me {
            SERVER => Self::Server { is_free: config.bug == Some(Bug::NoWaitAfterBoot) },
            _ => Self::Holder { attempt: 0, is_waiting: false, holds: false },
        }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        match self {
            Self::Server { .. } => ctx.set_timer(TERM, Timer::Expiry),
            Self::Holder { .. } => Self::pause(ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_, Self>) {
        match (self, timer) {
            (Self::Server { is_free }, _) => *is_free = true,
            (Self::Holder { attempt, is_waiting, .. }, Timer::Ask) => {
                *attempt += 1;
                *is_waiting = true;
                ctx.send(SERVER, Message::Acquire { attempt: *attempt });
                ctx.set_timer(TERM, Timer::Expiry);
            }
            (Self::Holder { is_waiting, holds, .. }, Timer::Expiry) => {
                *is_waiting = false;
                *holds = false;
                Self::pause(ctx);
            }
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx<'_, Self>) {
        let bug = ctx.config().bug;
        match (self, message) {
            (Self::Server { is_free }, Message::Acquire { attempt }) if *is_free => {
                *is_free = false;
                ctx.set_timer(TERM, Timer::Expiry);
                ctx.send(from, Message::Grant { attempt });
            }
            (Self::Holder { attempt, is_waiting, holds }, Message::Grant { attempt: granted })
                if *is_waiting && (granted == *attempt || bug == Some(Bug::StaleGrant)) =>
            {
                *is_waiting = false;
                *holds = true;
                if bug == Some(Bug::TermFromGrant) {
                    ctx.set_timer(TERM, Timer::Expiry);
                }
            }
            _ => {}
        }
    }

    fn invariants() -> Vec<Invariant<Self>> {
        vec![
            Invariant::always("one_holder", |cluster: &Cluster<'_, Self>| {
                let holders = cluster.nodes().filter(|node| node.holds());
                ensure_distinct("hold lease", holders.map(|node| (node, 1)))
            }),
            Invariant::sometimes("granted", |cluster: &Cluster<'_, Self>| {
                cluster.nodes().any(|node| node.holds())
            }),
        ]
    }
}
