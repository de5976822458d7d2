//! Moving a replica's keys to another replica, while clients read and write them.
//!
//! ```text
//!   r1 → r4      writes wait for           reads ask     r4
//!   pending      W of r1 r2 r3, and r4     r1 r2 r3      copies
//!   copied       W of r1 r2 r3, and r4     r4 r2 r3
//!   done         W of r4 r2 r3             r4 r2 r3
//! ```
//!
//! The target announces each stage, and goes on once every coordinator has synced it. So two
//! coordinators are at most one stage apart, and the reads of each stage overlap the writes of its
//! neighbours. A coordinator applies a new stage to its open operations too. The copy therefore
//! starts after the last write that could complete without the target, and needs no clock.
//!
//! Limits: a move waits for a coordinator that is down. A node that loses its disk forgets the
//! moves. The former home keeps its stale copies, which no request uses.

use super::{
    Ctx, Message, Quorum, RETRY_INTERVAL, Record, Step, Timer, refill::Cause, settings::Config,
};
use crate::{engine::api::protocol::Protocol as _, protocols::prelude::*};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A version of the assignment of keys to replicas: the number of stages that moves have reached.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ring(u16);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Pending,
    Copied,
    Done,
}

const STAGES: u16 = 3;

impl Ring {
    /// Returns the ring after this many moves.
    const fn after(moves: u16) -> Self {
        Self(moves * STAGES)
    }

    /// Returns whether a move has taken a replica out of those that an operation has contacted.
    #[inline]
    pub(super) fn has_removed(self, node: NodeId, contacted: NodeSet) -> bool {
        self.0 > 0 && !contacted.contains(node)
    }

    /// Returns the index of the latest move that has begun, and its stage.
    fn latest(self) -> Option<(usize, Stage)> {
        let reached = self.0.checked_sub(1)?;
        let stage = [Stage::Pending, Stage::Copied, Stage::Done][usize::from(reached % STAGES)];
        Some((usize::from(reached / STAGES), stage))
    }

    /// Returns the replicas that a read asks.
    #[inline]
    pub(super) fn read_homes(self, config: &Config, key: u32) -> NodeSet {
        config.homes_after(key, (self.0 + 1) / STAGES)
    }

    /// Returns the replicas of which a write needs W.
    #[inline]
    pub(super) fn write_homes(self, config: &Config, key: u32) -> NodeSet {
        config.homes_after(key, self.0 / STAGES)
    }

    /// Returns the target of an unfinished move of this key, if there is one.
    #[inline]
    pub(super) fn pending(self, config: &Config, key: u32) -> NodeSet {
        if self.0.is_multiple_of(STAGES) {
            return NodeSet::EMPTY;
        }
        config.homes_after(key, self.0 / STAGES + 1).minus(self.write_homes(config, key))
    }

    /// Returns the replicas that should store a key.
    #[inline]
    pub(super) fn holders(self, config: &Config, key: u32) -> NodeSet {
        self.write_homes(config, key).union(self.pending(config, key))
    }

    /// Returns a key's fallback replicas, in ring order.
    pub(super) fn fallbacks(
        self,
        config: &Config,
        key: u32,
    ) -> impl Iterator<Item = NodeId> + use<> {
        let holders = self.holders(config, key);
        config.preference_list(key).filter(move |node| !holders.contains(*node))
    }
}

impl fmt::Debug for Ring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((index, stage)) = self.latest() else { return write!(f, "no move") };
        let stage = match stage {
            Stage::Pending => "pending",
            Stage::Copied => "copied",
            Stage::Done => "done",
        };
        write!(f, "move {} {stage}", index + 1)
    }
}

/// The target, which drives its move.
impl Quorum {
    pub(super) fn schedule_moves(&self, ctx: &mut Ctx<'_>) {
        for (index, planned) in (0..).zip(&ctx.config().moves) {
            if planned.nodes().1 == ctx.me() {
                let has_begun = Ring::after(index) < self.ring;
                let delay = if has_begun { RETRY_INTERVAL } else { planned.at };
                ctx.set_timer(delay, Timer::Move(index));
            }
        }
    }

    /// Begins a move once the previous one is done, and repeats its announcements.
    pub(super) fn drive_move(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        let done = Ring::after(index + 1);
        let uninformed = ctx.peers().minus(self.informed);
        if done < self.ring || (done == self.ring && uninformed.is_empty()) {
            return;
        }
        ctx.set_timer(RETRY_INTERVAL, Timer::Move(index));
        if Ring::after(index) < self.ring {
            ctx.broadcast(uninformed, &Message::Announce(self.ring));
            self.continue_move(ctx);
        } else if Ring::after(index) == self.ring && self.refill.is_none() {
            self.enter_next_stage(ctx);
        }
    }

    pub(super) fn enter_next_stage(&mut self, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let ring = Ring(self.ring.0 + 1);
        let (index, stage) = ring.latest().expect("a move has begun");
        let planned = &config.moves[index];
        let (from, to) = planned.nodes();
        assert_eq!(to, ctx.me(), "only its target advances a move");
        ctx.note(|| {
            Work::remark(match stage {
                Stage::Pending => format!("began to take over the keys of {}", planned.from),
                Stage::Copied => format!("began to serve reads in place of {}", planned.from),
                Stage::Done => format!("finished taking over the keys of {}", planned.from),
            })
        });
        let record = match stage {
            Stage::Pending | Stage::Copied => Record::Adopted(ring),
            Stage::Done => Record::Moved(ring, from, to),
        };
        self.adopt(record, ctx);
        ctx.broadcast(ctx.peers(), &Message::Announce(ring));
    }

    pub(super) fn on_adopted(&mut self, from: NodeId, ring: Ring, ctx: &mut Ctx<'_>) {
        if self.ring < ring {
            self.adopt(Record::Adopted(ring), ctx);
        }
        if self.ring == ring {
            self.informed.insert(from);
            self.continue_move(ctx);
        }
    }

    /// Does the work of this node's current stage, if every coordinator has adopted it.
    fn continue_move(&mut self, ctx: &mut Ctx<'_>) {
        let Some(stage) = self.own_stage(ctx) else { return };
        if !self.informed.with(ctx.me()).contains_all(ctx.config().coordinating_nodes()) {
            return;
        }
        match stage {
            Stage::Pending if self.refill.is_none() => {
                self.start_refill(Cause::Move, ctx);
                if !ctx.step(Step::RefillBeforeServing) {
                    self.enter_next_stage(ctx);
                }
                self.fetch(ctx);
            }
            Stage::Copied => self.enter_next_stage(ctx),
            Stage::Pending | Stage::Done => {}
        }
    }

    /// Returns the stage of the latest move, if this node is its target.
    fn own_stage(&self, ctx: &Ctx<'_>) -> Option<Stage> {
        let (index, stage) = self.ring.latest()?;
        (ctx.config().moves[index].nodes().1 == ctx.me()).then_some(stage)
    }
}

/// Every node, which follows the announcements.
impl Quorum {
    pub(super) fn on_announce(&mut self, from: NodeId, ring: Ring, ctx: &mut Ctx<'_>) {
        if self.ring < ring {
            self.adopt(Record::Adopted(ring), ctx);
        }
        ctx.send(from, Message::Adopted(self.ring));
    }

    pub(super) fn is_moving(&self) -> bool {
        self.ring.latest().is_some_and(|(_, stage)| stage != Stage::Done)
    }

    /// Syncs a newer ring, and redirects the open operations to its replicas.
    fn adopt(&mut self, record: Record, ctx: &mut Ctx<'_>) {
        let previous = self.ring;
        self.apply(ctx.write_synced(record));
        assert!(previous < self.ring, "a node's ring only advances");
        self.informed = NodeSet::EMPTY;
        let queries: Vec<OpId> = self.queries.iter().map(|(op, _)| *op).collect();
        for op in queries {
            self.redirect_query(op, previous, ctx);
        }
        let stores: Vec<OpId> = self.stores.iter().map(|(op, _)| *op).collect();
        for op in stores {
            self.redirect_store(op, ctx);
        }
    }

    fn redirect_query(&mut self, op: OpId, previous: Ring, ctx: &mut Ctx<'_>) {
        let query = self.queries.get_mut(&op).expect("the query is open");
        let homes = self.ring.read_homes(ctx.config(), query.key);
        if homes != previous.read_homes(ctx.config(), query.key) {
            query.responses.retain(|(node, _)| homes.contains(*node));
            query.contacted = homes;
            ctx.broadcast(homes.minus(query.responders()), &Message::Query(op, query.key));
        }
    }

    fn redirect_store(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let store = self.stores.get_mut(&op).expect("the store phase is open");
        store.pending = awaited_target(self.ring, store.key, ctx);
        let replicas = self.ring.write_homes(ctx.config(), store.key).union(store.pending);
        let added = replicas.minus(store.contacted);
        store.contacted = replicas;
        store.acked = store.acked.iter().filter(|node| replicas.contains(*node)).collect();
        ctx.broadcast(added, &Message::Store(store.request(op, None)));
        self.check_write_quorum(op, ctx);
    }
}

/// Returns the target of a move that a write of this key must reach, beside its quorum.
#[inline]
pub(super) fn awaited_target(ring: Ring, key: u32, ctx: &mut Ctx<'_>) -> NodeSet {
    let pending = ring.pending(ctx.config(), key);
    if pending.is_empty() || ctx.step(Step::WriteToPending) { pending } else { NodeSet::EMPTY }
}
