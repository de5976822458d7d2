//! A message broker with durable, partitioned logs and consumer groups.
//!
//! ```text
//!   producer                        broker                         consumer
//!      ├── Publish(partition, event) ──▶│                              │
//!      │                                ● force Appended, grouped      │
//!      │◀──────────────── Published ────┤                              │
//!      │                                │◀──── Poll(positions, …) ─────┤  on boot, then periodically
//!      │                                ├── Assigned(partitions) ─────▶│  on a rebalance
//!      │                                ├── Batch(events) ────────────▶│  as soon as there are any
//!      │                                │                              ● host logs effect and
//!      │                                │◀───────────── Ack(done) ─────┤  position in one record
//!      │                                ● write Committed              │
//!      │                                │◀──────────── Failed(at) ─────┤  or the session times out:
//!      │                                ● force DeadLettered           │  a failed attempt
//! ```
//!
//! Consumers long-poll: they send their position, and the broker replies as soon as it has later
//! events. Latency is the same as with push, slow consumers get backpressure, and redelivery needs
//! no per-event timer. Every `Poll` carries the consumer's full state, so the next poll repairs
//! lost membership or a stale assignment. Assignment is a pure function of membership; sticky
//! assignment would add state that could become inconsistent.
//!
//! Appends use group commit: memory runs ahead of the disk, and outgoing messages wait for the
//! sync. Offset commits are not forced, so a crash can cause redelivery. A delivery attempt counts
//! as failed when the consumer reports a failure or dies with only that event in flight; a lost
//! batch does not count. If a consumer dies with several events in flight, they are redelivered one
//! at a time to find the poison event. Retention is applied at checkpoints, which bound the log.
//!
//! If a consumer polls twice from the same position, its batch is considered lost and is resent.
//!
//! Limits: the broker is a single node. A reassigned partition is redelivered from the last commit,
//! so exactly-once effects require a shared store or deduplication by event id. An event is
//! dead-lettered even if its consumer dies `k` times for unrelated reasons, and a late duplicate of
//! `Joins` is mistaken for a restart. A consumer reads nothing else while suspect events are
//! retried. Dead letters never expire.
//!
//! Based on Kafka (Kreps, Narkhede & Rao, 2011), KIP-98 (idempotent producers) and KIP-932
//! (delivery counts).

mod captions;
mod consumer;
mod durable_state;
mod groups;
mod notation;
mod producer;
mod settings;
mod shared_log;

mod reorder_buffer;

pub(crate) use captions::{change_caption, list_caption};
pub use consumer::{Consumer, Delivery};
pub use durable_state::DurableState;
pub(crate) use notation::Notation;
pub use producer::{Producer, ProducerConfig, PublishAck};
pub use settings::{Checkpoints, DeadLetters, Producers, Retention, Settings, UnreadPolicy};

use crate::{
    base::{debug_text::debug_text, ids::Topic},
    engine::api::protocol::Logged,
    protocols::blocks::prelude::*,
};
use groups::Group;
use notation::{sequence_text, topic_text};
use reorder_buffer::ReorderBuffer;
use serde::{Deserialize, Serialize};

/// What a run's tally has reached once retention has deleted suspected poison events. Releases before
/// version 3 then stalled the consumer, and no version repeats that.
pub(crate) const EXPIRED_SUSPECTS: (&str, &str) = ("broker", "ExpiredSuspects");

/// Identifies a partitioned event stream. Unrelated to the engine's [`Topic`], which groups related
/// messages.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TopicId(pub u16);

debug_text!(TopicId {
    Self(u16::MAX) => "topic dead-letters";
    Self(number) => "topic {}", topic_text(*number);
});

impl TopicId {
    /// The dead-letter topic. It uses only partition 0, can be subscribed to like any other topic,
    /// and is exempt from retention.
    pub const DEAD_LETTERS: Self = Self(u16::MAX);
}

/// One ordered log of a topic.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The topic that the partition belongs to.
    pub topic: TopicId,
    /// The zero-based index within the topic.
    pub number: u16,
}

debug_text!(Partition {
    Self { topic, number } => "{topic:?} partition {number:?}";
});

impl Partition {
    /// Packs the topic and the partition number into a sort key.
    #[inline]
    fn sort_key(self) -> u64 {
        u64::from(self.topic.0) << 16 | u64::from(self.number)
    }
}

impl Ord for Partition {
    #[inline]
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.sort_key().cmp(&other.sort_key())
    }
}

impl PartialOrd for Partition {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

/// The zero-based index of an event in its partition. It never changes.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Offset(pub u64);

debug_text!(Offset {
    Self(offset) => "offset {offset:?}";
});

/// A partition and an offset: the address of an event, or an exclusive upper bound.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The partition.
    pub partition: Partition,
    /// The offset within the partition.
    pub offset: Offset,
}

debug_text!(Position {
    Self { partition, offset } => "{partition:?} {offset:?}";
});

impl Position {
    /// Returns the position of the next event.
    #[must_use]
    pub fn next(self) -> Self {
        Self { offset: Offset(self.offset.0 + 1), ..self }
    }

    fn topic(self) -> Topic {
        Topic(self.partition.sort_key() << 32 | (self.offset.0 + 1))
    }
}

/// Identifies a consumer group. Each event is delivered to one member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupId(pub u16);

debug_text!(GroupId {
    Self(number) => "group {number:?}";
});

/// Identifies a producer. It is stable across crashes unless sessions end on a crash. Sequence
/// numbers are per producer and partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProducerId(pub u32);

debug_text!(ProducerId {
    Self(number) => "producer {number:?}";
});

/// The producer id and sequence number that an idempotent broker deduplicates by.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Stamp")]
pub struct ProducerSequence {
    /// The producer of the event.
    pub producer: ProducerId,
    /// The sequence number of the producer's previous event in this partition, or 0. Sending it
    /// lets the broker detect missing events even if the producer skips sequence numbers.
    pub after: u64,
    /// The sequence number: positive, and increasing per producer and partition.
    pub sequence: u64,
}

debug_text!(ProducerSequence {
    Self { producer, after, sequence } =>
        "{producer:?} sequence {} after {}", sequence_text(*sequence), sequence_text(*after);
});

/// Whether a consumer has joined its group since it booted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Standing")]
pub enum MembershipStatus {
    /// The consumer has just booted and has lost any events in flight.
    Joins,
    /// The consumer has already received an assignment.
    Stays,
}

/// The messages between the broker, producers and consumers.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message<E> {
    /// Asks the broker to append an event.
    Publish {
        /// The destination partition.
        partition: Partition,
        /// The deduplication key.
        stamp: ProducerSequence,
        /// The event.
        event: E,
    },
    /// Acknowledges that an event is stored.
    Published {
        /// The event's partition.
        partition: Partition,
        /// The acknowledged sequence number.
        sequence: u64,
    },
    /// A consumer's heartbeat, offset commit and fetch request.
    Poll {
        /// The sender's group.
        group: GroupId,
        /// The topics that the group subscribes to.
        topics: Vec<TopicId>,
        /// Whether the consumer is joining or already a member.
        standing: MembershipStatus,
        /// The next position to process in each assigned partition or, when joining, in every
        /// partition that the consumer has ever read.
        done: Vec<Position>,
    },
    /// Replaces a consumer's partition assignment.
    Assigned {
        /// The consumer group.
        group: GroupId,
        /// The assigned partitions, in order.
        partitions: Vec<Partition>,
    },
    /// Commits a consumer's position and requests the next batch.
    Ack {
        /// The sender's group.
        group: GroupId,
        /// The position after the last processed event.
        done: Position,
    },
    /// Delivers events to a consumer.
    Batch(Batch<E>),
    /// Reports that processing an event failed, and commits all earlier events.
    Failed {
        /// The sender's group.
        group: GroupId,
        /// The position of the failed event.
        at: Position,
        /// The attempt number, used to ignore duplicate reports.
        attempt: u16,
    },
}

debug_text!(Message<E> {
    Self::Publish { partition, stamp, event } => "Publish({event:?}, {partition:?}, {stamp:?})";
    Self::Published { partition, sequence } =>
        "Published({partition:?}, sequence {})", sequence_text(*sequence);
    Self::Poll { group, topics, standing, done } =>
        "Poll({group:?}, {standing:?}, {topics:?}, processed {done:?})";
    Self::Assigned { group, partitions } => "Assigned({group:?}, {partitions:?})";
    Self::Ack { group, done } => "Ack({group:?}, {done:?})";
    Self::Batch(batch) => "Batch({batch:?})";
    Self::Failed { group, at, attempt } => "Failed({group:?}, {at:?}, attempt {attempt:?})";
});

/// Events of one partition in order.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch<E> {
    /// The consumer group.
    pub group: GroupId,
    /// The position that the consumer requested.
    pub asked: Position,
    /// The log start offset. Retention has dropped all earlier events, read or not.
    pub expired: Offset,
    /// The offset of the first event. It is later than `asked` if the events in between were
    /// committed, dead-lettered or expired.
    pub first: Offset,
    /// The delivery attempt number of the first event, starting at 1.
    pub attempt: u16,
    /// The events.
    pub events: Vec<E>,
}

debug_text!(Batch<E> {
    Self { group, asked, expired, first, attempt, events } =>
        "({group:?}, {first:?}, events {events:?}, attempt {attempt:?}, requested {asked:?}, \
         log start {expired:?})";
});

/// The broker's log records.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record<E> {
    /// An event was appended to a partition.
    Appended {
        /// The event's partition.
        partition: Partition,
        /// The producer and its sequence number.
        stamp: ProducerSequence,
        /// The append time on the broker's clock. Set only with age-based retention.
        at: Option<Time>,
        /// The event.
        event: E,
    },
    /// A group subscribed to topics, so retention can protect the events that it has not read.
    Subscribed {
        /// The group.
        group: GroupId,
        /// The subscribed topics.
        topics: Vec<TopicId>,
    },
    /// A group committed its offset.
    Committed {
        /// The group.
        group: GroupId,
        /// The position after the last processed event.
        done: Position,
    },
    /// A delivery attempt failed.
    Attempted {
        /// The consumer group.
        group: GroupId,
        /// The position of the failed event.
        at: Position,
        /// The number of failed attempts so far.
        attempts: u16,
    },
    /// An event ran out of attempts. It is copied to the dead-letter topic, and the group skips it.
    DeadLettered {
        /// The consumer group.
        group: GroupId,
        /// The position of the failed event.
        at: Position,
    },
    /// A snapshot of the durable state, with retention applied.
    Checkpoint(DurableState<E>),
}

debug_text!(Record<E> {
    Self::Appended { partition, stamp, at, event } =>
        "Appended({event:?}, {partition:?}, {stamp:?}, at {at:?})";
    Self::Subscribed { group, topics } => "Subscribed({group:?}, {topics:?})";
    Self::Committed { group, done } => "Committed({group:?}, {done:?})";
    Self::Attempted { group, at, attempts } =>
        "Attempted({group:?}, {at:?}, attempts {attempts:?})";
    Self::DeadLettered { group, at } => "DeadLettered({group:?}, {at:?})";
    Self::Checkpoint(state) => "Checkpoint({state:?})";
});

/// The timers of the broker, producers and consumers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timer {
    /// A producer's retransmission timeout for a partition.
    Retry(Partition),
    /// A consumer's poll interval.
    Poll(GroupId),
    /// The broker's session timeout for a consumer.
    Session(GroupId, NodeId),
}

/// The conversions that a protocol needs to embed a broker.
pub trait Host<E>:
    Protocol<Message: From<Message<E>>, Record: From<Record<E>>, Timer: From<Timer>>
{
}

impl<E, P> Host<E> for P where
    P: Protocol<Message: From<Message<E>>, Record: From<Record<E>>, Timer: From<Timer>>
{
}

/// The conversions that a protocol needs to embed a producer or consumer. The embedding protocol
/// persists their state in its own records.
pub trait Peer<E>: Protocol<Message: From<Message<E>>, Timer: From<Timer>> {}

impl<E, P> Peer<E> for P where P: Protocol<Message: From<Message<E>>, Timer: From<Timer>> {}

/// The safety mechanisms of the broker that a scenario can disable, each mapped to a `Step` of the
/// embedding protocol. A mechanism set to `None` is always enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Steps<S> {
    /// Syncs an event or subscription before acknowledging or delivering it. Without this step,
    /// acknowledged events can be lost.
    pub append: S,
    /// Drops duplicates by sequence number. Without this step, an event can be appended twice.
    pub deduplicate: Option<S>,
    /// Dead-letters an event that keeps failing. Without this step, it blocks its partition
    /// forever.
    pub dead_letter: Option<S>,
    /// Syncs the dead-letter record before the group moves on. Without this step, a crash can leave
    /// the event neither processed nor dead-lettered.
    pub force_dead_letter: S,
    /// Redelivers a crashed consumer's events one at a time. Without this step, a poison event gets
    /// healthy events dead-lettered.
    pub single_out: Option<S>,
    /// Exempts unread events from retention. Without this step, a lagging consumer misses events.
    pub keep_unread: Option<S>,
}

impl<S> Steps<S> {
    /// Uses the step `force` for every disk sync, and leaves the other mechanisms always enabled.
    pub fn forced_by(force: S) -> Self
    where
        S: Copy,
    {
        Self {
            append: force,
            deduplicate: None,
            dead_letter: None,
            force_dead_letter: force,
            single_out: None,
            keep_unread: None,
        }
    }
}

/// The settings and steps that the embedding protocol passes to the broker's handlers.
#[derive(Clone, Copy, Debug)]
pub struct BrokerConfig<'a, S> {
    /// The settings.
    pub settings: &'a Settings,
    /// The embedding protocol's steps: safety mechanisms that a scenario can disable.
    pub steps: Steps<S>,
}

/// Returns whether the scenario leaves this safety mechanism enabled, and records that the run
/// reached it. `None` is always enabled.
fn is_step_enabled<P: Protocol>(step: Option<P::Step>, ctx: &mut Ctx<'_, P>) -> bool {
    step.is_none_or(|step| ctx.step(step))
}

/// The state of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Broker<E> {
    // Replayed from the log.
    durable_state: DurableState<E>,
    // Volatile. Membership is rebuilt from polls.
    groups: Table<GroupId, Group>,
    /// Events that arrived ahead of their predecessors.
    reorder_buffer: ReorderBuffer<E>,
    redelivered: u64,
    /// `UnreadPolicy::Keep` drops no event until this many groups have subscribed.
    #[serde(skip_serializing)]
    groups_expected: u16,
}

impl<E> Default for Broker<E> {
    fn default() -> Self {
        Self {
            durable_state: DurableState::default(),
            groups: Table::new(),
            reorder_buffer: ReorderBuffer::default(),
            redelivered: 0,
            groups_expected: 0,
        }
    }
}

impl<E: Clone> Broker<E> {
    /// Creates a broker that keeps unread events for `groups` consumer groups, including those that
    /// have not subscribed yet.
    pub(crate) fn expecting_groups(groups: u16) -> Self {
        Self { groups_expected: groups, ..Self::default() }
    }

    /// Handles a message to the broker.
    ///
    /// # Panics
    /// If the message is meant for a producer or consumer.
    pub fn on_message<P: Host<E>>(
        &mut self,
        from: NodeId,
        message: Message<E>,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        match message {
            Message::Publish { partition, stamp, event } => {
                self.on_publish(from, partition, stamp, event, config, ctx);
            }
            Message::Poll { group, topics, standing: membership, done } => {
                // Recycles the buffers.
                let topics = List::from(topics);
                let done = List::from(done);
                self.on_poll((group, from), &topics, membership, &done, config, ctx);
            }
            Message::Ack { group, done } => self.on_ack((group, from), done, config, ctx),
            Message::Failed { group, at, attempt } => {
                self.on_failed((group, from), at, attempt, config, ctx);
            }
            Message::Published { .. } | Message::Assigned { .. } | Message::Batch(_) => {
                unreachable!("only a broker sends this message")
            }
        }
        self.checkpoint_if_due(config, ctx);
    }

    /// Handles a consumer's session timeout.
    ///
    /// # Panics
    /// If the timer belongs to a producer or consumer.
    pub fn on_timer<P: Host<E>>(
        &mut self,
        timer: &Timer,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        let Timer::Session(group, node) = *timer else { unreachable!("not a broker timer") };
        self.leave(group, node, config, ctx);
        self.checkpoint_if_due(config, ctx);
    }

    /// Applies a log record.
    pub fn apply(&mut self, record: Logged<Record<E>>) {
        self.durable_state.redo(record.into_inner());
    }

    /// Returns the durable state.
    pub fn durable_state(&self) -> &DurableState<E> {
        &self.durable_state
    }

    /// Returns the number of redelivered events since this node booted.
    #[allow(dead_code, reason = "for the integration tests")]
    pub fn redelivered(&self) -> u64 {
        self.redelivered
    }

    fn on_publish<P: Host<E>>(
        &mut self,
        from: NodeId,
        partition: Partition,
        stamp: ProducerSequence,
        event: E,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        let published = Message::Published { partition, sequence: stamp.sequence };
        if config.settings.producers == Producers::Idempotent {
            let last_sequence = self.durable_state.sequence(stamp.producer, partition);
            if stamp.sequence <= last_sequence && is_step_enabled(config.steps.deduplicate, ctx) {
                return ctx.send(from, published);
            }
            if stamp.after > last_sequence {
                if !self.reorder_buffer.insert(partition, stamp, event) {
                    ctx.note(|| {
                        Work::remark(
                            "held an event back, for lack of an earlier one from its producer",
                        )
                    });
                }
                return;
            }
        }
        let mut next_event = Some((stamp, event));
        let mut acked_sequence = stamp.sequence;
        while let Some((stamp, event)) = next_event {
            acked_sequence = stamp.sequence;
            next_event = self.reorder_buffer.take_successor(partition, stamp);
            let at = config.settings.retention.is_by_age().then(|| ctx.now());
            let appended = Record::Appended { partition, stamp, at, event };
            self.apply(match next_event {
                None => ctx.force_grouped(config.steps.append, appended),
                Some(_) => ctx.write(appended), // Synced by the last event's force.
            });
        }
        ctx.send(from, Message::Published { partition, sequence: acked_sequence });
        self.serve_long_polls(partition, config, ctx);
    }

    /// Applies retention and writes a checkpoint if one is due.
    fn checkpoint_if_due<P: Host<E>>(
        &mut self,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) {
        if let Checkpoints::Every(records) = config.settings.checkpoints
            && self.durable_state.records() >= records
        {
            let checkpoint = self.checkpoint(config, ctx);
            self.apply(ctx.checkpoint(checkpoint));
        }
    }

    /// Builds a checkpoint record with retention applied. For hosts that share the log with the
    /// broker and write their own checkpoints ([`Checkpoints::ByHost`]).
    pub fn checkpoint<P: Host<E>>(
        &self,
        config: BrokerConfig<'_, P::Step>,
        ctx: &mut Ctx<'_, P>,
    ) -> Record<E> {
        let unread = match config.settings.unread {
            UnreadPolicy::Keep if is_step_enabled(config.steps.keep_unread, ctx) => {
                UnreadPolicy::Keep
            }
            _ => UnreadPolicy::Drop,
        };
        let now = config.settings.retention.is_by_age().then(|| ctx.now());
        let mut snapshot = self.durable_state.clone();
        let awaits_group = unread == UnreadPolicy::Keep
            && snapshot.subscribed_groups() < usize::from(self.groups_expected);
        let retention = if awaits_group { Retention::Forever } else { config.settings.retention };
        snapshot.apply_retention(retention, unread, now);
        Record::Checkpoint(snapshot)
    }
}

impl<E> Message<E> {
    /// Returns the message's [`Topic`] (the engine's correlation key), derived from its event,
    /// position or group.
    pub fn topic(&self) -> Topic {
        match self {
            Self::Publish { partition, stamp: ProducerSequence { sequence, .. }, .. }
            | Self::Published { partition, sequence } => {
                Position { partition: *partition, offset: Offset(*sequence) }.topic()
            }
            Self::Poll { group, .. } | Self::Assigned { group, .. } => {
                Topic(u64::from(group.0) + 1)
            }
            Self::Ack { done: position, .. }
            | Self::Batch(Batch { asked: position, .. })
            | Self::Failed { at: position, .. } => position.topic(),
        }
    }
}
