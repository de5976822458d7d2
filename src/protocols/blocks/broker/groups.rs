//! Consumer groups on the broker: membership, partition assignment and failed deliveries.
//!
//! ```text
//!   Poll ──▶ subscribe · join · commit ──▶ serve: Batch, or wait for an append
//!                                    └──▶ Assigned, if the consumer's assignment is stale
//!   Failed, or died with one event in flight ──▶ count the attempt ──▶ dead letter ──▶ next event
//!   died with several events in flight ──▶ suspects ──▶ serve them one at a time
//! ```
//!
//! A consumer is presumed to have died when it rejoins on a new connection or its session times out.
//! Any event in flight may have crashed it, so each is retried alone. Blaming the first event of each
//! partition would dead-letter the neighbours of a poison event.
//!
//! Group state is volatile. Partitions are assigned round-robin, so no assignment is stored.
//! Commits need no fencing token: they are monotonic, and a consumer that has lost a partition has
//! still processed the events that it commits.

use super::{
    Batch, Broker, BrokerConfig, DeadLetters, EXPIRED_SUSPECTS, GroupId, Host, MembershipStatus,
    Message, Offset, Partition, Position, Record, Timer, TopicId, is_step_enabled,
};
use crate::{
    base::{model_version::Correction, table::Set},
    engine::api::context::environment::PeerConnection,
    protocols::blocks::prelude::*,
};
use serde::Serialize;

/// The volatile state of a consumer group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Group {
    members: Set<NodeId>,
    /// Pending long polls: the consumer and its requested offset.
    long_polls: Table<Partition, (NodeId, Offset)>,
    /// The last batch sent from each partition.
    delivered: Table<Partition, DeliveredBatch>,
    /// The end offset of the suspected poison events. Uncommitted events before it are delivered
    /// one at a time.
    suspects: Table<Partition, Offset>,
    /// For each consumer, the connection after its latest crash that has failed a delivery.
    #[serde(skip_serializing)]
    counted_crashes: Table<NodeId, PeerConnection>,
}

/// The last batch sent from a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
struct DeliveredBatch {
    /// The consumer processing the batch. `None` if the consumer died or the batch was lost.
    consumer: Option<NodeId>,
    /// The exclusive end offset of the batch.
    end: Offset,
    /// The highest end offset of any batch sent.
    end_max: Offset,
    /// Whether the consumer has since polled without having processed the batch.
    polled: bool,
    /// The consumer's connection at the time of sending, if it is known.
    #[serde(skip_serializing)]
    connection: Option<PeerConnection>,
}

/// A consumer: its group and its node.
type GroupMember = (GroupId, NodeId);

/// An iterator over the partitions assigned round-robin to one member.
#[derive(Clone)]
struct AssignedPartitions<'a> {
    topics: &'a [TopicId],
    /// The next partition's index, counted from partition 0 of the first topic.
    next: usize,
    members: usize,
    partitions: usize,
}

impl Iterator for AssignedPartitions<'_> {
    type Item = Partition;

    #[inline]
    fn next(&mut self) -> Option<Partition> {
        while self.next >= self.partitions {
            (self.topics, self.next) = (self.topics.get(1..)?, self.next - self.partitions);
        }
        let partition = Partition { topic: *self.topics.first()?, number: self.next as u16 };
        self.next += self.members;
        Some(partition)
    }
}

/// Consumer group membership and partition assignment.
impl<E: Clone> Broker<E> {
    pub(super) fn on_poll<P: Host<E>>(
        &mut self,
        (group, from): GroupMember,
        topics: &[TopicId],
        membership: MembershipStatus,
        done: &[Position],
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        if self.durable_state.topics(group) != Some(topics) {
            let subscribed = Record::Subscribed { group, topics: topics.to_vec() };
            self.apply(ctx.force_grouped(config.steps.append, subscribed));
        }
        // Write records first, so that they join the log at once even during a force. A record
        // queued behind another effect would wait, and delay all later records.
        for &done in done {
            self.commit(group, done, ctx);
        }
        ctx.set_timer(config.settings.session_timeout, Timer::Session(group, from));
        self.groups.entry_or_default(group).members.insert(from);
        if membership == MembershipStatus::Joins && !self.is_late_join((group, from), ctx) {
            self.on_consumer_died((group, from), config, ctx);
        }
        let is_assignment_current = done
            .iter()
            .map(|done| done.partition)
            .eq(self.assigned_partitions((group, from), config));
        if membership == MembershipStatus::Stays && is_assignment_current {
            for &done in done {
                if !self.is_waiting_at_log_end((group, from), done)
                    && !self.is_batch_in_flight((group, from), done)
                {
                    self.serve((group, from), done, config, ctx);
                }
            }
        } else {
            let partitions = self.assigned_partitions((group, from), config).collect();
            ctx.send(from, Message::Assigned { group, partitions });
        }
    }

    /// Returns whether a request to join comes from the same process that has the batches in flight.
    /// A starting consumer repeats its request, and a copy can arrive after its first batch.
    fn is_late_join<P: Host<E>>(&self, (group, node): GroupMember, ctx: &mut Ctx<'_, P>) -> bool {
        let batches = self.groups.get(&group).into_iter().flat_map(|it| it.delivered.values());
        let mut own = batches.filter(|batch| batch.consumer == Some(node));
        let connection = ctx.connection_to(node);
        connection.is_some() && own.all(|batch| batch.connection == connection)
    }

    /// Returns whether the consumer is already waiting at the end of the log, the common case.
    fn is_waiting_at_log_end(&self, (group, node): GroupMember, done: Position) -> bool {
        let waiting = self
            .groups
            .get(&group)
            .and_then(|group_state| group_state.long_polls.get(&done.partition));
        waiting == Some(&(node, done.offset))
            && self.durable_state.end(done.partition) <= done.offset
    }

    /// Returns whether the consumer may still be processing its batch. A second poll from the same
    /// position means that the batch was lost.
    fn is_batch_in_flight(&mut self, (group, node): GroupMember, done: Position) -> bool {
        let group_state = self.groups.get_mut(&group);
        let delivered =
            group_state.and_then(|group_state| group_state.delivered.get_mut(&done.partition));
        let Some(delivered) = delivered else { return false };
        if delivered.consumer != Some(node) || delivered.end <= done.offset {
            return false;
        }
        if std::mem::replace(&mut delivered.polled, true) {
            delivered.consumer = None;
        }
        delivered.consumer.is_some()
    }

    fn assigned_partitions<S>(
        &self,
        (group, node): GroupMember,
        config: BrokerConfig<'_, S>,
    ) -> AssignedPartitions<'_> {
        let members = self.groups.get(&group).map(|group| &group.members);
        let index = members.and_then(|members| members.iter().position(|member| *member == node));
        AssignedPartitions {
            topics: index.and(self.durable_state.topics(group)).unwrap_or_default(),
            next: index.unwrap_or_default(),
            members: members.map_or(1, Set::len),
            partitions: config.settings.partitions.into(),
        }
    }

    pub(super) fn leave<P: Host<E>>(
        &mut self,
        group: GroupId,
        node: NodeId,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        if let Some(group) = self.groups.get_mut(&group) {
            // For a lone consumer that is down, the session's end changes nothing that its crash has not.
            if ctx.is_noting() && (1 < group.members.len() || !ctx.is_down(node)) {
                ctx.note(|| Work::remark("ended the expired session of a consumer"));
            }
            group.members.remove(&node);
            group.long_polls.retain(|_, (waiter, _)| *waiter != node);
        }
        self.on_consumer_died((group, node), config, ctx);
    }
}

/// Delivery of batches to consumers.
impl<E: Clone> Broker<E> {
    pub(super) fn on_ack<P: Host<E>>(
        &mut self,
        member: GroupMember,
        done: Position,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        self.commit(member.0, done, ctx);
        if self.assigned_partitions(member, config).any(|assigned| assigned == done.partition) {
            self.serve(member, done, config, ctx);
        }
    }

    /// Sends the next batch, or holds the long poll until an event arrives.
    fn serve<P: Host<E>>(
        &mut self,
        (group, to): GroupMember,
        requested: Position,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        let partition = requested.partition;
        if self.has_expired_suspects(group)
            && let Some(tally) = ctx.tally()
        {
            tally.reach(EXPIRED_SUSPECTS.0, EXPIRED_SUSPECTS.1);
        }
        if self.is_paused((group, to), partition, config) {
            return; // The consumer will poll again.
        }
        let expired = self.durable_state.first(partition);
        let unread = requested.offset.max(self.durable_state.committed(group, partition));
        if unread < expired {
            ctx.note(|| {
                Work::expiry(
                    Expired::Shared,
                    "skipped unread events, which its retention had deleted",
                )
            });
        }
        let first = unread.max(expired);
        let at = Position { partition, offset: first };
        let is_isolated = self.is_suspect(group, partition);
        let events_max = if is_isolated { 1 } else { config.settings.batch_max };
        let events = self.durable_state.read(at, events_max);
        let attempt = self.durable_state.attempts(group, at) + 1;
        let group_state = self.groups.entry_or_default(group);
        if events.is_empty() {
            group_state.long_polls.insert(partition, (to, requested.offset));
            return;
        }
        group_state.long_polls.remove(&partition);
        let end = Offset(first.0 + events.len() as u64);
        let previous_end_max =
            group_state.delivered.get(&partition).map_or(first, |delivered| delivered.end_max);
        self.redelivered += end.min(previous_end_max).0.saturating_sub(first.0);
        let end_max = end.max(previous_end_max);
        let delivered = DeliveredBatch {
            consumer: Some(to),
            end,
            end_max,
            polled: false,
            connection: ctx.connection_to(to),
        };
        group_state.delivered.insert(partition, delivered);
        ctx.send(
            to,
            Message::Batch(Batch { group, asked: requested, expired, first, attempt, events }),
        );
    }

    /// Serves the pending long polls of a partition after an append.
    pub(super) fn serve_long_polls<P: Host<E>>(
        &mut self,
        partition: Partition,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        let mut from = GroupId(0);
        loop {
            let mut groups = self.groups.range(from..);
            let next = groups.find_map(|(group, group_state)| {
                group_state.long_polls.get(&partition).map(|&(node, offset)| (*group, node, offset))
            });
            let Some((group, node, offset)) = next else { return };
            if self.assigned_partitions((group, node), config).any(|assigned| assigned == partition)
            {
                self.serve((group, node), Position { partition, offset }, config, ctx);
            }
            let Some(after) = group.0.checked_add(1) else { return };
            from = GroupId(after);
        }
    }

    fn commit<P: Host<E>>(&mut self, group: GroupId, done: Position, ctx: &mut Ctx<'_, P>) {
        if done.offset == Offset(0) {
            return;
        }
        let committed = self.durable_state.committed(group, done.partition);
        if done.offset <= committed {
            return;
        }
        // The consumer can be ahead of a broker that has lost its disk.
        let offset = done.offset.min(self.durable_state.end(done.partition));
        if committed < offset {
            let done = Position { offset, ..done };
            self.apply(ctx.write(Record::Committed { group, done }));
        }
    }
}

/// Failed deliveries and dead letters.
impl<E: Clone> Broker<E> {
    pub(super) fn on_failed<P: Host<E>>(
        &mut self,
        (group, from): GroupMember,
        at: Position,
        attempt: u16,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        self.commit(group, at, ctx);
        if self.durable_state.attempts(group, at) + 1 == attempt
            && self.record_failed_attempt(group, at, config, ctx)
        {
            self.on_ack((group, from), at, config, ctx); // Serve the events after the dead letter.
        }
    }

    /// Returns whether the partition's next event is a suspected poison event.
    fn is_suspect(&self, group: GroupId, partition: Partition) -> bool {
        let group_state = self.groups.get(&group);
        let suspects_end = group_state.and_then(|group_state| group_state.suspects.get(&partition));
        suspects_end.is_some_and(|suspects_end| self.next_offset(group, partition) < *suspects_end)
    }

    fn has_expired_suspects(&self, group: GroupId) -> bool {
        let mut suspects =
            self.groups.get(&group).into_iter().flat_map(|state| state.suspects.iter());
        suspects.any(|(&partition, &end)| {
            self.durable_state.committed(group, partition) < end
                && end <= self.durable_state.first(partition)
        })
    }

    /// Returns the group's first event that is neither committed nor deleted by retention.
    fn next_offset(&self, group: GroupId, partition: Partition) -> Offset {
        self.durable_state.committed(group, partition).max(self.durable_state.first(partition))
    }

    /// Returns whether delivery from a partition is paused to isolate a suspected poison event. The
    /// broker then serves only the consumer's first partition that has such an event, and only
    /// while that consumer has no batch in flight from another partition.
    fn is_paused<S>(
        &self,
        (group, node): GroupMember,
        partition: Partition,
        config: BrokerConfig<'_, S>,
    ) -> bool {
        let is_cleared = |(suspect_partition, suspects_end): (&Partition, &Offset)| {
            *suspects_end <= self.next_offset(group, *suspect_partition)
        };
        if self
            .groups
            .get(&group)
            .is_none_or(|group_state| group_state.suspects.iter().all(is_cleared))
        {
            return false;
        }
        let assigned = self.assigned_partitions((group, node), config);
        let first_suspect = assigned.clone().find(|partition| self.is_suspect(group, *partition));
        let has_in_flight = |other: &Partition| {
            let delivered =
                self.groups.get(&group).and_then(|group_state| group_state.delivered.get(other));
            delivered.is_some_and(|delivered| {
                let is_uncommitted = self.durable_state.committed(group, *other) < delivered.end;
                delivered.consumer == Some(node) && is_uncommitted
            })
        };
        let busy = || assigned.clone().any(|other| other != partition && has_in_flight(&other));
        first_suspect.is_some_and(|first_suspect| first_suspect != partition || busy())
    }

    /// Counts a failed attempt if a dead consumer had one event in flight. If it had several, marks
    /// them as suspected poison events.
    fn on_consumer_died<P: Host<E>>(
        &mut self,
        (group, node): GroupMember,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        let Some(group_state) = self.groups.get_mut(&group) else { return };
        let counted_crash = group_state.counted_crashes.get(&node).copied();
        let mut lost = Vec::new();
        for (&partition, delivered) in &mut group_state.delivered {
            let at = Position { partition, offset: self.durable_state.committed(group, partition) };
            if delivered.consumer == Some(node) {
                delivered.consumer = None;
                // A late poll of a dead consumer draws a batch that nothing can receive.
                let is_counted = counted_crash.is_some() && delivered.connection == counted_crash;
                if at.offset < delivered.end && !is_counted {
                    lost.push((at, delivered.end));
                    if let Some(connection) = delivered.connection
                        && ctx.has(Correction::CrashFailsOneDelivery)
                    {
                        group_state.counted_crashes.insert(node, connection.closed());
                    }
                }
            }
        }
        let is_single_event = matches!(lost[..], [(at, end)] if at.next().offset == end);
        if lost.is_empty() || is_single_event || !is_step_enabled(config.steps.single_out, ctx) {
            for (at, _) in lost {
                _ = self.record_failed_attempt(group, at, config, ctx);
            }
        } else if let Some(group_state) = self.groups.get_mut(&group) {
            for (at, end) in lost {
                let suspects = group_state.suspects.entry_or_default(at.partition);
                *suspects = end.max(*suspects);
            }
        }
    }

    /// Counts a failed attempt at the group's next event. Returns whether it was dead-lettered.
    fn record_failed_attempt<P: Host<E>>(
        &mut self,
        group: GroupId,
        at: Position,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) -> bool {
        let is_next_event = self.durable_state.first(at.partition) <= at.offset
            && at.offset < self.durable_state.end(at.partition)
            && self.durable_state.committed(group, at.partition) == at.offset;
        if !is_next_event {
            return false;
        }
        let attempts = self.durable_state.attempts(group, at).saturating_add(1);
        self.apply(ctx.write(Record::Attempted { group, at, attempts }));
        let DeadLetters::After(attempts_max) = config.settings.dead_letters else { return false };
        let should_dead_letter = attempts >= attempts_max
            && at.partition.topic != TopicId::DEAD_LETTERS
            && is_step_enabled(config.steps.dead_letter, ctx);
        if should_dead_letter {
            // Sync before the group moves on, or a crash could leave the event neither processed
            // nor dead-lettered.
            let record = Record::DeadLettered { group, at };
            ctx.note(|| {
                Work::remark(format!("dead-lettered an event after {attempts} failed deliveries"))
            });
            self.apply(ctx.force_grouped(config.steps.force_dead_letter, record));
            let dead_letters = Partition { topic: TopicId::DEAD_LETTERS, number: 0 };
            self.serve_long_polls(dead_letters, config, ctx);
        }
        should_dead_letter
    }
}
