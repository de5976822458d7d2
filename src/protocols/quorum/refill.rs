//! Refilling: a replica copies its keys from their other homes, after a wipe or for a move.
//!
//! ```text
//!   r1   ✖ wipe ▲──── deadline ────┬─ Fetch ─▶ r2, r3
//!               ░░░░░ silent ░░░░░░┴◀─ Copied ─┘ ● force Kept … ● force Refilled ── serves again
//! ```
//!
//! A completed write is on W homes, so on at least W − 1 of the N − 1 others, and any N − W + 1 of
//! those include one. A write in progress may hold an acknowledgement from the lost disk, and reach
//! the sources only after the copy. The replica therefore first waits until every such write has
//! passed its deadline.
//!
//! Limits: a replica notices only the loss of its whole disk. A copy is one message.

use super::{
    Ctx, Message, Quorum, RETRY_INTERVAL, Record, Step, Timer,
    moves::Ring,
    settings::{Config, Refill, Sources},
    versions::Versions,
};
use crate::{
    base::{debug_text::debug_text, text::plural::join_with_and},
    engine::{api::protocol::Protocol as _, observe::work::ReplicaChange},
    protocols::prelude::*,
};
use serde::{Deserialize, Serialize};

/// Identifies a refill, so that a late copy for an earlier one is ignored.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefillId {
    disk: u16,
    ring: Ring,
}

debug_text!(RefillId {
    Self { disk, ring } => "disk {disk}, {ring:?}";
});

/// The reason for a refill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Cause {
    Wipe,
    Move,
}

/// A refill in progress.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Refilling {
    id: RefillId,
    cause: Cause,
    /// The possible sources of each range of keys that the replica needs.
    ranges: Vec<NodeSet>,
    /// The replicas whose copies have arrived.
    pub(super) sources: NodeSet,
}

impl Refilling {
    /// Returns the replicas that could still add to a range that has too few sources.
    fn awaited(&self, config: &Config) -> NodeSet {
        let mut awaited = NodeSet::EMPTY;
        for &candidates in &self.ranges {
            let needed = match config.refill {
                Refill::From(Sources::One) => 1,
                Refill::From(Sources::Enough) => u32::from(config.n) - config.w() + 1,
                Refill::From(Sources::All) => candidates.len(),
                Refill::Never => unreachable!("no refill starts with `refill: Never`"),
            };
            let missing = candidates.minus(self.sources);
            if candidates.len() - missing.len() < needed {
                awaited = awaited.union(missing);
            }
        }
        awaited
    }
}

impl Quorum {
    /// Starts a refill if this replica has booted with a disk that has never been filled.
    pub(super) fn refill_new_disk(&mut self, ctx: &mut Ctx<'_>) {
        if ctx.config().refill == Refill::Never || self.is_refilled || ctx.disk_number() == 0 {
            return;
        }
        self.start_refill(Cause::Wipe, ctx);
        if ctx.step(Step::OutwaitAcks) {
            ctx.set_timer(ctx.config().deadline, Timer::Fetch);
        } else {
            self.fetch(ctx);
        }
    }

    pub(super) fn start_refill(&mut self, cause: Cause, ctx: &mut Ctx<'_>) {
        assert!(self.refill.is_none(), "a replica runs one refill at a time");
        let config = ctx.config();
        let me = ctx.me();
        let ring = self.ring;
        // Keys that are equal modulo the number of replicas have the same homes.
        let keys = (0..u32::from(config.replicas())).filter(|key| match cause {
            Cause::Wipe => ring.holders(config, *key).contains(me),
            Cause::Move => ring.pending(config, *key).contains(me),
        });
        let ranges = keys.map(|key| ring.write_homes(config, key).minus(NodeSet::of(me))).collect();
        let id = RefillId { disk: ctx.disk_number(), ring };
        self.refill = Some(Refilling { id, cause, ranges, sources: NodeSet::EMPTY });
        ctx.note(|| Work::Replica(ReplicaChange::RefillBegan));
    }

    /// Returns whether the replica ignores a message, because its answer could hide a lost write.
    pub(super) fn ignores(&self, message: &Message, ctx: &mut Ctx<'_>) -> bool {
        use Message::{Fetch, Hint, Probe, Query, Store, Tags};
        self.refill.as_ref().is_some_and(|refill| refill.cause == Cause::Wipe)
            && matches!(message, Query(..) | Store(_) | Hint(..) | Tags(_) | Fetch(_) | Probe(..))
            && ctx.step(Step::RefillBeforeServing)
    }

    /// Asks for the missing copies, or ends the refill if there are none.
    pub(super) fn fetch(&mut self, ctx: &mut Ctx<'_>) {
        let Some(refill) = &self.refill else { return };
        let awaited = refill.awaited(ctx.config());
        if awaited.is_empty() {
            return self.finish_refill(ctx);
        }
        ctx.broadcast(awaited, &Message::Fetch(refill.id));
        ctx.set_timer(RETRY_INTERVAL, Timer::Fetch);
    }

    pub(super) fn on_fetch(&self, from: NodeId, id: RefillId, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let rows =
            self.data.iter().filter(|(key, _)| id.ring.holders(config, **key).contains(from));
        let rows = rows.map(|(key, versions)| (*key, versions.clone())).collect();
        ctx.send(from, Message::Copied(id, rows));
    }

    pub(super) fn on_copied(
        &mut self,
        from: NodeId,
        id: RefillId,
        rows: &[(u32, Versions)],
        ctx: &mut Ctx<'_>,
    ) {
        let Some(refill) = self.refill.as_mut().filter(|refill| refill.id == id) else { return };
        refill.sources.insert(from);
        let is_complete = refill.awaited(ctx.config()).is_empty();
        for (key, versions) in rows {
            self.merge_and_persist(*key, versions, ctx);
        }
        if is_complete {
            self.finish_refill(ctx);
        }
    }

    fn finish_refill(&mut self, ctx: &mut Ctx<'_>) {
        let Refilling { id, cause, sources, .. } = self.refill.take().expect("a refill is running");
        let config = ctx.config();
        ctx.cancel_timer(Timer::Fetch);
        ctx.note(|| Work::Replica(ReplicaChange::Refilled { sources }));
        ctx.note(|| {
            let names: Vec<String> = sources.iter().map(|node| config.name(node)).collect();
            Work::remark(match names.len() {
                0 => "ended its refill without a source".to_owned(),
                1 => format!("refilled from {} alone", names[0]),
                _ => format!("refilled from {}", join_with_and(&names)),
            })
        });
        match cause {
            Cause::Wipe => self.apply(ctx.write_synced(Record::Refilled)),
            Cause::Move if self.ring == id.ring => self.enter_next_stage(ctx),
            Cause::Move => {} // It has not waited for its copy.
        }
    }
}
