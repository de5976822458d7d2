//! A broker consumer: tracks its assignment and offsets, and filters out redelivered events.
//!
//! ```text
//!   Batch ──fresh──▶ Delivery { at, event } ──▶ host: force one record { effect, at }
//!                                                 apply ──▶ mark_processed(at)
//!                                                 then ack(partition), or fail(at)
//! ```
//!
//! The host (the protocol that embeds this block) should log the position in the same record as the
//! effect. The two are then atomic, and a redelivered event is recognized by its offset. With
//! separate records, a crash between them loses or repeats the effect; a host can still log them
//! separately to demonstrate that.
//!
//! Limits: an event that a non-idempotent producer appended twice has two offsets. To detect that,
//! deduplicate by id with [`DedupCache`](crate::protocols::blocks::dedup_cache::DedupCache).

use super::{
    Batch, GroupId, MembershipStatus, Message, Offset, Partition, Peer, Position, Settings, Timer,
    TopicId, is_step_enabled,
};
use crate::protocols::blocks::prelude::*;
use serde::Serialize;
use std::marker::PhantomData;

/// An event delivered to the embedding protocol for processing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery<E> {
    /// The event's position, to be logged with its effect.
    pub at: Position,
    /// The broker's delivery attempt number, starting at 1.
    pub attempt: u16,
    /// The event.
    pub event: E,
}

/// The state of a consumer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Consumer<E> {
    broker: NodeId,
    group: GroupId,
    topics: Vec<TopicId>,
    // Replayed from the host's log.
    next_offsets: Table<Partition, Offset>,
    // Lost in a crash.
    assigned: Vec<Partition>,
    membership: MembershipStatus,
    repeated: u64,
    missed: u64,
    event_type: PhantomData<E>,
}

impl<E> Consumer<E> {
    /// Creates a member of `group`. All members must subscribe to the same topics.
    pub fn new(broker: NodeId, group: GroupId, topics: Vec<TopicId>) -> Self {
        let done = Table::new();
        let assigned = Vec::new();
        let membership = MembershipStatus::Joins;
        Self {
            broker,
            group,
            topics,
            next_offsets: done,
            assigned,
            membership,
            repeated: 0,
            missed: 0,
            event_type: PhantomData,
        }
    }

    /// Marks the event at `at` as processed. Call it from the embedding protocol's `apply`.
    pub fn mark_processed(&mut self, at: Position) {
        let next_offset = self.next_offsets.entry_or_default(at.partition);
        *next_offset = at.next().offset.max(*next_offset);
    }

    /// Returns the next position to process in each partition, for the embedding protocol's
    /// checkpoint.
    pub fn positions(&self) -> impl Iterator<Item = Position> {
        self.next_offsets.iter().map(|(&partition, &offset)| Position { partition, offset })
    }

    /// Returns the currently assigned partitions.
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn assigned(&self) -> &[Partition] {
        &self.assigned
    }

    /// Returns the number of already processed events received since this node booted.
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn repeated(&self) -> u64 {
        self.repeated
    }

    /// Returns the number of events lost to retention since this node booted.
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn missed(&self) -> u64 {
        self.missed
    }

    /// Polls the broker and schedules the next poll. Call it on boot and on [`Timer::Poll`].
    pub fn poll<P: Peer<E>>(&self, settings: &Settings, ctx: &mut Ctx<'_, P>) {
        self.send_poll(ctx);
        ctx.set_timer(settings.poll_interval, Timer::Poll(self.group));
    }

    /// Handles a partition assignment from the broker.
    pub fn on_assigned<P: Peer<E>>(&mut self, partitions: Vec<Partition>, ctx: &mut Ctx<'_, P>) {
        if self.membership == MembershipStatus::Joins || self.assigned != partitions {
            (self.membership, self.assigned) = (MembershipStatus::Stays, partitions);
            self.send_poll(ctx);
        }
    }

    /// Returns the events of a batch that need processing, in order. Already processed events are
    /// skipped unless the scenario disables the `deduplicate` step.
    pub fn fresh<P: Peer<E>>(
        &mut self,
        batch: Batch<E>,
        deduplicate: Option<P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) -> impl Iterator<Item = Delivery<E>> + use<E, P> {
        let Batch { group, asked: requested, expired, first, attempt, events } = batch;
        let partition = requested.partition;
        let next_offset = self.position(partition).offset;
        // Ignore a reassigned partition, or two consumers would process the batch.
        let is_assigned = group == self.group && self.assigned.contains(&partition);
        let events =
            if is_assigned && requested.offset <= next_offset { events } else { Vec::new() };
        self.missed += if events.is_empty() { 0 } else { expired.0.saturating_sub(next_offset.0) };
        let repeated = next_offset.0.saturating_sub(first.0).min(events.len() as u64);
        self.repeated += repeated;
        let skipped = if repeated > 0 && is_step_enabled(deduplicate, ctx) { repeated } else { 0 };
        let positions =
            (first.0..).map(move |offset| Position { partition, offset: Offset(offset) });
        let deliveries = positions.zip(events).map(move |(at, event)| {
            let attempt = if at.offset == first { attempt } else { 1 };
            Delivery { at, attempt, event }
        });
        deliveries.skip(skipped as usize)
    }

    /// Commits the position in a partition and requests the next batch. Call it after syncing the
    /// results of processing to disk.
    pub fn ack<P: Peer<E>>(&self, partition: Partition, ctx: &mut Ctx<'_, P>) {
        let done = self.position(partition);
        ctx.send(self.broker, Message::Ack { group: self.group, done });
    }

    /// Reports a failed event and commits all earlier ones. The event is redelivered on a later
    /// poll unless it is dead-lettered.
    pub fn fail<P: Peer<E>>(&self, at: Position, attempt: u16, ctx: &mut Ctx<'_, P>) {
        ctx.note(|| Work::remark("failed to handle the next event of its partition"));
        ctx.send(self.broker, Message::Failed { group: self.group, at, attempt });
    }

    fn position(&self, partition: Partition) -> Position {
        let offset = self.next_offsets.get(&partition).copied().unwrap_or_default();
        Position { partition, offset }
    }

    fn send_poll<P: Peer<E>>(&self, ctx: &mut Ctx<'_, P>) {
        let topics = List::from(&self.topics[..]).into();
        let mut done = List::new();
        match self.membership {
            MembershipStatus::Joins => done.extend(self.positions()),
            MembershipStatus::Stays => {
                done.extend(self.assigned.iter().map(|&partition| self.position(partition)));
            }
        }
        let group = self.group;
        let membership = self.membership;
        ctx.send(
            self.broker,
            Message::Poll { group, topics, standing: membership, done: done.into() },
        );
    }
}
