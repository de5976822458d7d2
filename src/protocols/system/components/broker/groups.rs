//! Consumer groups: sessions, the owners of partitions, and committed offsets.
//!
//! ```text
//!   Poll(claims) ──▶ renew the session ──▶ store offsets, free released partitions
//!                ──▶ grant the free partitions of its share ──▶ Batches of the partitions it keeps
//! ```
//!
//! Partitions are assigned round-robin to the members. One moves only after its owner has released it
//! or lost its session, as in Kafka's incremental rebalancing. A member that lost its session while
//! it was paused still holds fetched events, and handles them when it resumes.
//!
//! Without `static_membership`, a restarted instance is a new member. It joins when the session of
//! its previous boot has ended.
//!
//! A view belongs to no group: it gets every partition from the offsets that it asks for.

use super::Broker;
use crate::protocols::system::{
    components::{Ctx, client::is_same_boot, counting::reach, model},
    model::{
        Subscription,
        messages::{
            ReplyTo, Response, Timer,
            broker::{Batch, Claim, Entry, GroupState, Holding, Poll},
        },
        values::qualified,
    },
    prelude::*,
    settings::ConsumerSettings,
};
use serde::Serialize;

/// The maximum number of events per partition in one response.
const BATCH_MAX: usize = 64;

#[derive(Clone, Debug, Serialize)]
pub(super) struct ParkedPoll {
    to: ReplyTo,
    claims: List<Claim>,
    /// Whether the node's previous boot is still a member.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_joining: bool,
}

fn subscription<'a>(index: u16, ctx: &Ctx<'a>) -> &'a Subscription {
    &model(ctx).subscriptions[usize::from(index)]
}

/// Emits an event about a consumer's partition.
fn report(index: u16, verb: &str, node: NodeId, batch: &Batch, ctx: &mut Ctx<'_>) {
    let Subscription { consumer, topic, .. } = *subscription(index, ctx);
    let member = &model(ctx).nodes[usize::from(node.0)].0.name;
    let fields = [
        ("topic", Scalar::Text(topic)),
        ("partition", Scalar::Int(batch.partition.into())),
        ("offset", Scalar::Int(batch.first.into())),
        ("member", Scalar::Text(member.as_str().into())),
    ];
    let fields = fields.into_iter().map(|(name, value)| (name.into(), value)).collect();
    ctx.emit_facts(None, |facts| facts.emit_fields(qualified(consumer, verb), &fields));
}

impl Broker {
    /// Returns the state of a group that has been logged.
    fn stored_group(&mut self, index: u16, ctx: &Ctx<'_>) -> Option<&GroupState> {
        self.topics.state(ctx).groups.get(&index)
    }

    fn group(&mut self, index: u16, ctx: &Ctx<'_>) -> GroupState {
        self.stored_group(index, ctx).cloned().unwrap_or_else(|| {
            let topic = model(ctx).topic(subscription(index, ctx).topic);
            GroupState(List::filled((None, None), topic.settings.partitions.into()))
        })
    }

    fn owner(&mut self, index: u16, partition: u16, ctx: &Ctx<'_>) -> Option<NodeId> {
        self.stored_group(index, ctx)?.0[usize::from(partition)].0
    }

    /// Logs a group's state if it has changed. Returns whether it has.
    fn store_group(&mut self, index: u16, state: GroupState, ctx: &mut Ctx<'_>) -> bool {
        debug_assert!(
            state.0.iter().filter_map(|(owner, _)| *owner).all(|owner| {
                self.members.get(&index).is_some_and(|members| members.contains(owner))
            }),
            "only a member with a live session owns a partition"
        );
        let stored = self.stored_group(index, ctx);
        let is_complete = stored.is_none_or(|stored| stored.0.len() == state.0.len());
        assert!(is_complete, "a group has an owner and an offset for each partition");
        let has_changed = stored.map_or(!state.is_expired(), |stored| *stored != state);
        if has_changed {
            self.append(Entry::Group(index, state), ctx);
        }
        has_changed
    }

    /// Gives the owners in the log a full session with this new leader.
    pub(super) fn resume_groups(&mut self, ctx: &mut Ctx<'_>) {
        self.parked.clear();
        self.members.clear();
        for (index, state) in &self.topics.state(ctx).groups.clone() {
            let owners: NodeSet = state.0.iter().filter_map(|(owner, _)| *owner).collect();
            owners.iter().for_each(|owner| _ = self.renew_session(*index, owner, ctx));
            if owners.is_empty() {
                self.schedule_offset_expiry(*index, ctx);
            }
        }
    }

    /// Returns whether the node is a new member.
    fn renew_session(&mut self, index: u16, node: NodeId, ctx: &mut Ctx<'_>) -> bool {
        let Some(group) = &subscription(index, ctx).group else { return false };
        ctx.set_timer(group.session_timeout, Timer::SessionTimeout(index, node));
        let members = self.members.entry_or_default(index);
        let is_new = !members.contains(node);
        members.insert(node);
        is_new
    }

    fn schedule_offset_expiry(&self, index: u16, ctx: &mut Ctx<'_>) {
        if let Some(retention) = self.model(ctx).settings.offset_retention {
            ctx.set_timer(retention, Timer::ExpireOffsets(index));
        }
    }

    pub(super) fn expire_offsets(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        if self.members.entry_or_default(index).is_empty() {
            let partitions = self.group(index, ctx).0.len();
            self.store_group(index, GroupState(List::filled((None, None), partitions)), ctx);
        }
    }

    /// Ends a member's session and frees its partitions.
    pub(super) fn expel(&mut self, index: u16, node: NodeId, ctx: &mut Ctx<'_>) {
        self.note_rebalance(index, ctx);
        if self.parked.get(&(index, node)).is_some_and(|poll| poll.is_joining) {
            self.answer_poll(index, node, true, ctx); // Its next poll joins.
        }
        self.parked.remove(&(index, node));
        let members = self.members.entry_or_default(index);
        members.remove(node);
        if members.is_empty() {
            self.schedule_offset_expiry(index, ctx);
        }
        let mut state = self.group(index, ctx);
        state
            .0
            .iter_mut()
            .filter(|(owner, _)| *owner == Some(node))
            .for_each(|(owner, _)| *owner = None);
        self.store_group(index, state, ctx);
        self.rebalance(index, ctx);
    }

    fn note_rebalance(&self, index: u16, ctx: &mut Ctx<'_>) {
        reach(self.model(ctx).name, Situation::Rebalanced, ctx);
        reach(subscription(index, ctx).consumer, Situation::Rebalanced, ctx);
    }

    fn rebalance(&mut self, index: u16, ctx: &mut Ctx<'_>) {
        let members = *self.members.entry_or_default(index);
        members.iter().for_each(|member| self.answer_poll(index, member, false, ctx));
    }

    pub(super) fn on_poll(&mut self, to: ReplyTo, poll: Poll, ctx: &mut Ctx<'_>) {
        let Poll { subscription: index, seen, claims, is_leaving } = poll;
        let latest = self.latest_polls.or_insert_with((index, to.node), || to.id);
        if to.id < *latest {
            return;
        }
        let is_dynamic = |group: &ConsumerSettings| !group.static_membership;
        if subscription(index, ctx).group.as_ref().is_some_and(is_dynamic)
            && !is_same_boot(to.id, *latest)
            && claims.is_empty()
            && self.members.get(&index).is_some_and(|members| members.contains(to.node))
        {
            self.parked.insert((index, to.node), ParkedPoll { to, claims, is_joining: true });
            return ctx.set_timer(subscription(index, ctx).wait, Timer::AnswerPoll(index, to.node));
        }
        *latest = to.id;
        if !self.topics.replica.log().contains(seen) {
            return self.topics.hold(to, Response::Truncated);
        }
        let mut needs_rebalance = self.renew_session(index, to.node, ctx);
        if subscription(index, ctx).group.is_some() {
            let mut state = self.group(index, ctx);
            let owned =
                state.0.iter_mut().zip(0..).filter(|((owner, _), _)| *owner == Some(to.node));
            for ((owner, offset), partition) in owned {
                let claim = claims.iter().find(|claim| claim.partition == partition);
                *offset = claim.and_then(|claim| claim.commit).or(*offset);
                if claim.is_none_or(|claim| claim.holding == Holding::Released) {
                    (*owner, needs_rebalance) = (None, true);
                    // The members' first joins move partitions that have had no events.
                    if offset.is_some_and(|offset| offset > 0) {
                        self.note_rebalance(index, ctx);
                    }
                }
            }
            self.store_group(index, state, ctx);
        }
        if is_leaving {
            ctx.cancel_timer(Timer::SessionTimeout(index, to.node));
            self.expel(index, to.node, ctx);
            return self.topics.hold(to, Response::Ok);
        }
        self.parked.insert((index, to.node), ParkedPoll { to, claims, is_joining: false });
        if needs_rebalance {
            self.rebalance(index, ctx);
        } else {
            self.answer_poll(index, to.node, false, ctx);
        }
        if self.parked.contains_key(&(index, to.node)) {
            ctx.set_timer(subscription(index, ctx).wait, Timer::AnswerPoll(index, to.node));
        }
    }

    /// Answers a parked poll if it is due, has events, or its consumer's partitions have changed.
    pub(super) fn answer_poll(
        &mut self,
        index: u16,
        node: NodeId,
        is_due: bool,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(ParkedPoll { to, claims, is_joining }) = self.parked.get(&(index, node)).cloned()
        else {
            return;
        };
        let mut batches: List<Batch> = List::new();
        let mut has_news = false;
        for claim in &claims {
            let (Holding::Fetching(offset) | Holding::Full(offset)) = claim.holding else {
                continue;
            };
            if !self.may_keep(index, claim.partition, node, ctx) {
                has_news = true;
                continue;
            }
            let limit = if claim.holding == Holding::Fetching(offset) { BATCH_MAX } else { 0 };
            let batch = self.fetch(index, claim.partition, Some(offset), limit, ctx);
            has_news |= !batch.events.is_empty() || batch.first != offset;
            if batch.first != offset {
                report(index, "offset_reset", node, &batch, ctx);
            }
            batches.push(batch);
        }
        has_news |= !is_joining && self.grant(index, node, &claims, &mut batches, ctx);
        if has_news || is_due {
            debug_assert!(
                subscription(index, ctx).group.is_none()
                    || batches
                        .iter()
                        .all(|batch| self.owner(index, batch.partition, ctx) == Some(node)),
                "only the owner of a partition gets its events"
            );
            self.parked.remove(&(index, node));
            self.topics.hold(to, Response::Batches(batches, self.topics.last()));
        }
    }

    /// Returns whether a partition is part of a member's share.
    fn is_assigned_to(&self, index: u16, partition: u16, node: NodeId) -> bool {
        let members = self.members.get(&index).copied().unwrap_or_default();
        !members.is_empty()
            && members.iter().nth(usize::from(partition) % members.len() as usize) == Some(node)
    }

    /// Returns whether a consumer owns a partition and may keep it. A view reads all partitions.
    fn may_keep(&mut self, index: u16, partition: u16, node: NodeId, ctx: &Ctx<'_>) -> bool {
        subscription(index, ctx).group.is_none()
            || self.owner(index, partition, ctx) == Some(node)
                && self.is_assigned_to(index, partition, node)
    }

    /// Grants a member the free partitions of its share. Returns whether there were any.
    fn grant(
        &mut self,
        index: u16,
        node: NodeId,
        claims: &[Claim],
        batches: &mut List<Batch>,
        ctx: &mut Ctx<'_>,
    ) -> bool {
        let is_taken = |state: &GroupState| state.0.iter().all(|(owner, _)| owner.is_some());
        if subscription(index, ctx).group.is_none()
            || self.stored_group(index, ctx).is_some_and(is_taken)
        {
            return false;
        }
        let has_expired = self.topics.state(ctx).expired_groups.contains(&index);
        let starts_at_latest = subscription(index, ctx).resets_to_latest();
        let mut state = self.group(index, ctx);
        for ((owner, offset), partition) in state.0.iter_mut().zip(0..) {
            let is_busy = claims
                .iter()
                .any(|claim| claim.partition == partition && claim.holding == Holding::Revoking);
            if owner.is_none() && !is_busy && self.is_assigned_to(index, partition, node) {
                let batch =
                    Batch { is_new: true, ..self.fetch(index, partition, *offset, BATCH_MAX, ctx) };
                report(index, "assigned", node, &batch, ctx);
                if offset.map_or(has_expired || batch.first > 0, |offset| offset != batch.first) {
                    report(index, "offset_reset", node, &batch, ctx);
                }
                *owner = Some(node);
                // Only a commit stores the end of a partition. Until then, each owner resets again.
                if !starts_at_latest {
                    *offset = Some(batch.first);
                }
                batches.push(batch);
            }
        }
        self.store_group(index, state, ctx)
    }

    /// Reads a partition from an offset, or from the reset position if the offset is not retained.
    fn fetch(
        &mut self,
        index: u16,
        partition: u16,
        offset: Option<u32>,
        limit: usize,
        ctx: &mut Ctx<'_>,
    ) -> Batch {
        let subscription = subscription(index, ctx);
        let expired_before =
            self.model(ctx).settings.retention.map(|age| ctx.now().saturating_sub(age));
        let events = self
            .topics
            .state(ctx)
            .partitions
            .get(&(subscription.topic, partition))
            .map_or(&[][..], Vec::as_slice);
        let start =
            expired_before.map_or(0, |before| events.partition_point(|(at, _)| *at < before));
        let retained = offset
            .map(|offset| offset as usize)
            .filter(|offset| (start..=events.len()).contains(offset));
        let is_latest = subscription.resets_to_latest();
        let first = retained.unwrap_or(if is_latest { events.len() } else { start });
        assert!((start..=events.len()).contains(&first), "a fetch starts within the retained log");
        let events = events[first..].iter().take(limit).map(|(_, event)| event.clone()).collect();
        Batch { partition, is_new: false, first: first as u32, events }
    }
}
