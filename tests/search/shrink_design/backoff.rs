//! Two stations share a channel, and retry after a random backoff when they collide.
//!
//! ```text
//!   backoff ──▶ Claim ──▶ the other's Claim arrives within the slot? ──yes──▶ backoff again
//! ```
//!
//! A station panics at its third collision. Some seeds have three; without jitter, all do.

use serde::{Deserialize, Serialize};
use splitbrain::{
    base::{
        ids::{NodeId, OpId},
        time::Duration,
    },
    engine::{
        api::{
            context::{Ctx, Delay},
            protocol::{Logged, NodeSpec, Protocol},
        },
        events::{facts::Facts, operations::Operation},
    },
};

use crate::faulty::{Config, Record, Step};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Message {
    Claim,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Timer {
    Backoff,
    SlotOver,
}

/// A node that backs off after a collision.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct BackoffNode {
    other: u16,
    is_claiming: bool,
    collisions: u32,
}

fn back_off(ctx: &mut Ctx<'_, BackoffNode>) {
    let delay = Delay::Between(Duration::from_millis(10), Duration::from_millis(20));
    ctx.set_timer(delay, Timer::Backoff);
}

impl Protocol for BackoffNode {
    const NAME: &'static str = "Stations";
    const SUMMARY: &'static str = "random backoff on a shared channel";
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Step = Step;

    fn topology(_: &Config) -> Vec<NodeSpec> {
        ["a", "b"].map(|name| NodeSpec::new(name, "station").serving_clients()).into()
    }

    fn new(_: &Config, me: NodeId) -> Self {
        Self { other: 1 - me.0, ..Self::default() }
    }

    fn on_boot(&mut self, ctx: &mut Ctx<'_, Self>) {
        back_off(ctx);
    }

    fn on_request(&mut self, _: OpId, _: Operation, _: &mut Ctx<'_, Self>) {}

    fn on_message(&mut self, _: NodeId, _: Message, ctx: &mut Ctx<'_, Self>) {
        if std::mem::take(&mut self.is_claiming) {
            self.collisions += 1;
            assert!(self.collisions < 3, "too many collisions");
            back_off(ctx);
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_, Self>) {
        self.is_claiming = timer == Timer::Backoff;
        if self.is_claiming {
            ctx.send(NodeId(self.other), Message::Claim);
            ctx.set_timer(Duration::from_millis(2), Timer::SlotOver);
        }
    }

    fn apply(&mut self, _: Logged<Record>) {}

    fn facts(_: &Record, _: &mut Facts) {}
}
