//! Purging a tombstone once nothing is left that it must outrank.
//!
//! ```text
//!   home ── Probe ──▶ homes          each stores the tombstone
//!        ── Probe ──▶ coordinators   none has an open operation with an older version
//!        ── Probe ──▶ fallbacks      none has a hint with an older version
//!        ── Purge ──▶ homes
//! ```
//!
//! A node that cannot confirm a probe stays silent, and is asked again. The order matters: an old
//! version travels from a home through a read repair into a hint. Any home may run these rounds.
//!
//! A sloppy read also queries fallbacks, so an old version can travel from a hint back to a home. With
//! a sloppy quorum, the fallbacks therefore count as homes too: they store the tombstone and purge it.
//!
//! A write can replace a tombstone, or become its sibling, before every home has seen either. The
//! first round then sends the new versions, so that no home keeps the deleted value. Nothing is purged.
//!
//! With version vectors, a purge also erases the counters of the key. A replica that started again
//! at 1 would repeat tags that old tombstones and clients' contexts cover, so it becomes a new writer.
//!
//! Limits: a message that stays in the network for longer than a round can still revive the value.
//! A tombstone with a live sibling is kept.

use super::{
    Ctx, Message, Quorum, RETRY_INTERVAL, Record, Step, Timer, is_omitted,
    settings::{Handoff, Purge, QuorumKind},
    versions::{SiblingPolicy, Tag, Versions},
};
use crate::{
    engine::{api::protocol::Protocol as _, observe::work::ReplicaChange},
    protocols::{blocks::version_vector, prelude::*},
};
use serde::{Deserialize, Serialize};

/// The nodes that a probe asks, in the order of the rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Round {
    /// The homes, which store the tombstone, or the versions that have replaced it.
    Homes,
    /// The coordinators, which may resend an older version.
    Coordinators,
    /// The fallbacks, which may hand off an older version.
    Fallbacks,
}

/// The progress towards the purge of one tombstone.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Purging {
    tags: Vec<Tag>,
    pub(super) round: Round,
    /// The nodes that have not confirmed this round.
    awaited: NodeSet,
}

pub(super) fn schedule_purge(ctx: &mut Ctx<'_>) {
    if ctx.config().purge == Purge::AfterRepair {
        ctx.set_timer(RETRY_INTERVAL, Timer::Probe);
    }
}

impl Quorum {
    /// Repeats or advances the round of each deleted key.
    pub(super) fn probe_deleted_keys(&mut self, ctx: &mut Ctx<'_>) {
        schedule_purge(ctx);
        let data = &self.data;
        self.purges.retain(|key, it| data.get(key).is_some_and(|now| now.tags() == it.tags));
        for key in self.deleted_keys.clone() {
            let versions = self.data.get(&key).expect("only a purge removes a deleted key");
            self.probe(key, versions.clone(), ctx);
        }
    }

    fn probe(&mut self, key: u32, versions: Versions, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let mut homes = config.home_replicas(key);
        if config.quorum == QuorumKind::Sloppy && versions.is_tombstone() {
            homes = homes.union(self.ring.fallbacks(config, key).collect());
        }
        let purging = self.purges.or_insert_with(key, || Purging {
            tags: versions.tags(),
            round: Round::Homes,
            awaited: homes.minus(NodeSet::of(ctx.me())),
        });
        if purging.awaited.is_empty() {
            (purging.round, purging.awaited) = match purging.round {
                Round::Homes if !versions.is_tombstone() => {
                    self.purges.remove(&key);
                    self.deleted_keys.remove(&key);
                    return;
                }
                Round::Homes => (Round::Coordinators, config.coordinating_nodes()),
                Round::Coordinators
                    if config.handoff != Handoff::Off && ctx.step(Step::DrainHints) =>
                {
                    (Round::Fallbacks, self.ring.fallbacks(config, key).collect())
                }
                Round::Coordinators | Round::Fallbacks => {
                    self.purges.remove(&key);
                    return ctx.broadcast(homes, &Message::Purge(key, versions.tags()));
                }
            };
        }
        ctx.broadcast(purging.awaited, &Message::Probe(key, purging.round, versions));
    }

    pub(super) fn on_probe(
        &mut self,
        from: NodeId,
        key: u32,
        round: Round,
        tombstone: &Versions,
        ctx: &mut Ctx<'_>,
    ) {
        let policy = ctx.config().order().sibling_policy();
        let is_blocked = match round {
            Round::Homes => {
                self.merge_and_persist(key, tombstone, ctx);
                false
            }
            Round::Coordinators => self.has_open_operation(key, tombstone, policy),
            Round::Fallbacks => (self.hints.iter())
                .any(|((_, own), hint)| *own == key && tombstone.covers_any(hint, policy)),
        };
        if !is_blocked {
            ctx.send(from, Message::Confirmed(key, round, tombstone.tags()));
        }
    }

    /// Returns whether an operation may still send the tombstone, or a version that it outranks.
    fn has_open_operation(&self, key: u32, tombstone: &Versions, policy: SiblingPolicy) -> bool {
        let queries = self.queries.values().filter(|query| query.key == key);
        let read = queries.flat_map(|query| query.responses.iter().map(|(_, versions)| versions));
        let stores = self.stores.values().filter(|store| store.key == key);
        let mut open = read.chain(stores.map(|store| &store.versions));
        open.any(|versions| tombstone.covers_any(versions, policy))
    }

    pub(super) fn on_confirmed(&mut self, from: NodeId, key: u32, round: Round, tags: &[Tag]) {
        if let Some(purging) = self.purges.get_mut(&key)
            && purging.round == round
            && purging.tags == tags
        {
            purging.awaited.remove(from);
        }
    }

    /// Purges a tombstone, unless the key has been written since.
    pub(super) fn on_purge(&mut self, key: u32, tags: &[Tag], ctx: &mut Ctx<'_>) {
        if self.data.get(&key).is_some_and(|versions| versions.tags() == tags) {
            ctx.note(|| Work::Replica(ReplicaChange::Purged { key }));
            ctx.note(|| {
                Work::expiry(Expired::Key(key), format!("purged the tombstone of key {key}"))
            });
            self.purges.remove(&key);
            self.apply(ctx.write(Record::Purged(key)));
        }
    }

    /// Returns the writer id for this replica's counters. It changes whenever one of them is lost.
    pub(super) fn writer(&self, key: u32, ctx: &mut Ctx<'_>) -> u32 {
        let first = u32::from(ctx.me().0);
        let (writer, is_new) = if self.epoch > 0 {
            (version_vector::writer_in_epoch(self.epoch, ctx), ctx.step(Step::NewWriter))
        } else {
            let writer = version_vector::writer(ctx);
            (writer, writer == first || !is_omitted(Step::NewWriter, ctx))
        };
        if is_new {
            return writer;
        }
        if !self.data.contains_key(&key) {
            let loss = if self.epoch > 0 { "purged a tombstone" } else { "lost its disk" };
            ctx.note(|| {
                let text = format!(
                    "had {loss}, and counted the writes of key {key} from 1 under its old id"
                );
                Work::remark_on(key, text)
            });
        }
        first
    }
}
