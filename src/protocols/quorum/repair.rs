//! Background repair: hinted handoff and anti-entropy.
//!
//! ```text
//!   fallback ── Hint ──▶ home ── Taken ──▶ fallback
//!   replica ── Tags ──▶ peer ◀── Rows ──▶ replica
//! ```

use super::{
    Ctx, Message, Quorum, Record, Step, Timer,
    settings::{Handoff, Interval, Purge},
    sibling_policy,
    versions::{Tag, Versions},
};
use crate::{
    engine::{
        api::{context::Delay, protocol::Protocol as _},
        observe::work::ReplicaChange,
    },
    protocols::prelude::*,
};

/// Hinted handoff: a fallback replica stores the writes that one of a key's home replicas missed
/// and delivers them later.
impl Quorum {
    pub(super) fn store_hint(
        &mut self,
        home: NodeId,
        key: u32,
        versions: Versions,
        ctx: &mut Ctx<'_>,
    ) {
        let mut hint = self.hints.get(&(home, key)).cloned().unwrap_or_default();
        hint.merge(&versions, sibling_policy(ctx));
        if self.hints.is_empty() {
            schedule_handoff(ctx);
        }
        if self.hints.get(&(home, key)) != Some(&hint) {
            self.apply(ctx.force(Step::ForceHint, Record::Hinted(home, key, hint)));
        }
    }

    pub(super) fn hand_off_hints(&mut self, ctx: &mut Ctx<'_>) {
        if self.hints.is_empty() || !ctx.step(Step::HandOver) {
            return;
        }
        for (&(home, key), hint) in &self.hints.clone() {
            ctx.send(home, Message::Hint(key, hint.clone()));
            if !ctx.step(Step::AwaitTaken) {
                self.apply(ctx.write(Record::HandedOver(home, key)));
            }
        }
        schedule_handoff(ctx);
    }

    pub(super) fn on_hint(
        &mut self,
        from: NodeId,
        key: u32,
        versions: Versions,
        ctx: &mut Ctx<'_>,
    ) {
        // After a purge, a late hint is what brings an old version back.
        let is_told = ctx.is_noting() && ctx.config().purge == Purge::AfterRepair;
        let before = is_told.then(|| self.data.get(&key).cloned());
        self.merge_and_persist(key, &versions, ctx);
        if before.is_some_and(|before| before.as_ref() != self.data.get(&key)) {
            let what = if versions.is_tombstone() { "a tombstone" } else { "a value" };
            let from = ctx.config().name(from);
            let text = format!("took {what} of key {key} that {from} had kept as a hint");
            ctx.note(|| Work::remark(text));
        }
        ctx.send(from, Message::Taken(key, versions));
    }

    /// Drops an acknowledged hint, unless a newer one has replaced it.
    pub(super) fn on_hint_ack(
        &mut self,
        home: NodeId,
        key: u32,
        versions: &Versions,
        ctx: &mut Ctx<'_>,
    ) {
        if self.hints.get(&(home, key)) == Some(versions) {
            self.apply(ctx.write(Record::HandedOver(home, key)));
        }
    }
}

pub(super) fn schedule_handoff(ctx: &mut Ctx<'_>) {
    if let Handoff::Every(interval) = ctx.config().handoff {
        ctx.set_timer(interval, Timer::HandOver);
    }
}

/// Anti-entropy: two replicas compare their shared keys and exchange the differences.
impl Quorum {
    pub(super) fn start_anti_entropy(&mut self, ctx: &mut Ctx<'_>) {
        schedule_anti_entropy(ctx);
        if !ctx.step(Step::Compare) {
            return;
        }
        self.purge_tombstones(ctx);
        let me = ctx.me().0;
        let replicas = ctx.config().replicas();
        let others = u64::from(replicas - 1).min(16);
        if others > 0 {
            let ring_offset = 1 + ctx.choose("peer", Topic::NONE, others) as u16;
            let peer = NodeId((me + ring_offset) % replicas);
            let shared = self
                .data
                .iter()
                .filter(|(key, _)| self.ring.holders(ctx.config(), **key).contains(peer));
            let tags = shared.map(|(key, versions)| (*key, versions.tags())).collect();
            ctx.send(peer, Message::Tags(tags));
        }
    }

    /// Purges expired tombstones. A replica that missed the delete can then resurrect the value.
    fn purge_tombstones(&mut self, ctx: &mut Ctx<'_>) {
        let Some(ttl) = ctx.config().tombstone_life else { return };
        let now = ctx.now();
        let expired = self.data.iter().filter(|(_, versions)| versions.is_deleted(ttl, now));
        for key in expired.map(|(key, _)| *key).collect::<Vec<_>>() {
            ctx.note(|| Work::Replica(ReplicaChange::Purged { key }));
            ctx.note(|| {
                Work::expiry(Expired::Key(key), format!("dropped the tombstone of key {key}"))
            });
            self.apply(ctx.write(Record::Kept(key, Versions::default())));
        }
    }

    pub(super) fn on_tags(&mut self, from: NodeId, theirs: &[(u32, Vec<Tag>)], ctx: &mut Ctx<'_>) {
        let both = NodeSet::of(from).with(ctx.me());
        let shared = |key: u32| self.ring.holders(ctx.config(), key).contains_all(both);
        let mine = self.data.keys().copied();
        let mut keys: Vec<u32> = mine.chain(theirs.iter().map(|(key, _)| *key)).collect();
        keys.retain(|key| shared(*key));
        keys.sort_unstable();
        keys.dedup();
        let differing = keys.into_iter().filter_map(|key| {
            let versions = self.data.get(&key).cloned().unwrap_or_default();
            let theirs = theirs.iter().find(|(other_key, _)| *other_key == key);
            let same = theirs.is_some_and(|(_, tags)| *tags == versions.tags());
            (!same).then_some((key, versions))
        });
        let rows: Vec<_> = differing.collect();
        if !rows.is_empty() {
            ctx.send(from, Message::Rows(rows));
        }
    }

    pub(super) fn on_rows(&mut self, from: NodeId, rows: Vec<(u32, Versions)>, ctx: &mut Ctx<'_>) {
        let mut response = Vec::new();
        for (key, theirs) in rows {
            if !theirs.is_empty() {
                self.merge_and_persist(key, &theirs, ctx);
            }
            let mine = self.data.get(&key).cloned().unwrap_or_default();
            if mine != theirs {
                response.push((key, mine));
            }
        }
        if !response.is_empty() {
            ctx.send(from, Message::Rows(response));
        }
    }
}

pub(super) fn schedule_anti_entropy(ctx: &mut Ctx<'_>) {
    if let Interval::Every(interval) = ctx.config().anti_entropy {
        ctx.set_timer(Delay::Between(interval / 2, interval), Timer::Compare);
    }
}
