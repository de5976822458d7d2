//! A broker producer: queues events and retransmits them until they are acknowledged.
//!
//! ```text
//!   host's record ──apply──▶ enqueue ──flush──▶ Publish … Published ──▶ PublishAck
//!                            forget ◀──── host's record, not forced ◀───────┘
//! ```
//!
//! The queue is rebuilt from the host's records. A host that logs a state change and its event in
//! one record, and enqueues in `apply`, has a transactional outbox. Acknowledgements need no force:
//! if they are lost, the events are republished and an idempotent broker drops them. Up to
//! `in_flight_max` events per partition are pipelined, which avoids a round trip per event; the
//! broker restores their order.

use super::{
    Message, Partition, Peer, ProducerId, ProducerSequence, Producers, Settings, Timer,
    is_step_enabled, notation::sequence_text,
};
use crate::{
    base::debug_text::{debug_state, debug_text},
    protocols::blocks::prelude::*,
};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// A producer's destination, identity and settings.
#[derive(Clone, Copy, Debug)]
pub struct ProducerConfig<'a> {
    /// The broker.
    pub broker: NodeId,
    /// The producer's id.
    pub producer: ProducerId,
    /// The settings shared with the broker.
    pub settings: &'a Settings,
}

/// A cumulative acknowledgement of published events.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Acked")]
pub struct PublishAck {
    /// The partition of the events.
    pub partition: Partition,
    /// The highest acknowledged sequence number.
    pub sequence: u64,
}

debug_text!(PublishAck {
    Self { partition, sequence } => "({partition:?}, sequence {})", sequence_text(*sequence);
});

/// The state of a producer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Producer<E> {
    queues: Table<Partition, SendQueue<E>>,
    // Volatile: the producer id of this session, if sessions end on a crash.
    #[serde(default)]
    session: Option<ProducerId>,
}

/// The send queue of one partition.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Queue")]
struct SendQueue<E> {
    // Replayed from the host's log.
    last: u64,
    open: VecDeque<UnackedEvent<E>>,
    // Lost in a crash.
    /// The number of events at the front of the queue that have been sent.
    in_flight: u16,
}

debug_state!(SendQueue<E> { last => sequence_text(*last), open, in_flight, });

/// An event that is not acknowledged.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Open")]
struct UnackedEvent<E> {
    after: u64,
    sequence: u64,
    event: E,
}

debug_state!(UnackedEvent<E> {
    after => sequence_text(*after),
    sequence => sequence_text(*sequence),
    event,
});

impl<E> Default for Producer<E> {
    fn default() -> Self {
        Self { queues: Table::new(), session: None }
    }
}

/// Methods for the embedding protocol's `apply`.
impl<E> Producer<E> {
    /// Enqueues an event for a partition and returns its sequence number.
    pub fn enqueue(&mut self, partition: Partition, event: E) -> u64 {
        let sequence = self.last(partition) + 1;
        self.enqueue_as(partition, sequence, event);
        sequence
    }

    /// Enqueues an event with a sequence number chosen by the host, such as a row id.
    ///
    /// # Panics
    /// If `sequence` is not greater than all earlier ones for this partition.
    pub fn enqueue_as(&mut self, partition: Partition, sequence: u64, event: E) {
        let queue = self.queue(partition);
        assert!(sequence > queue.last, "sequence {sequence} must exceed {}", queue.last);
        queue.open.push_back(UnackedEvent { after: queue.last, sequence, event });
        queue.last = sequence;
    }

    /// Removes the events covered by a logged acknowledgement.
    pub fn forget(&mut self, acked: PublishAck) {
        let queue = self.queue(acked.partition);
        queue.last = queue.last.max(acked.sequence);
        queue.ack_through(acked.sequence);
    }

    /// Returns the last sequence number enqueued for a partition.
    pub fn last(&self, partition: Partition) -> u64 {
        self.queues.get(&partition).map_or(0, |queue| queue.last)
    }

    /// Returns the number of unacknowledged events.
    #[doc(alias = "unacked")]
    pub fn open(&self) -> usize {
        self.queues.values().map(|queue| queue.open.len()).sum()
    }

    fn queue(&mut self, partition: Partition) -> &mut SendQueue<E> {
        let empty = || SendQueue { last: 0, open: VecDeque::new(), in_flight: 0 };
        self.queues.or_insert_with(partition, empty)
    }
}

impl<E: Clone> Producer<E> {
    /// Sends queued events up to the in-flight limit. Call it after enqueuing and on boot.
    pub fn flush<P: Peer<E>>(&mut self, config: ProducerConfig<'_>, ctx: &mut Ctx<'_, P>) {
        let config = self.with_session_id(config, ctx);
        for (&partition, queue) in &mut self.queues {
            queue.fill_window(partition, config, ctx);
        }
    }

    /// Retransmits the events in flight after a timeout, unless the scenario disables the `retry`
    /// step.
    pub fn on_timer<P: Peer<E>>(
        &mut self,
        partition: Partition,
        retry: Option<P::Step>,
        config: ProducerConfig<'_>,
        ctx: &mut Ctx<'_, P>,
    ) {
        if self.queues.get(&partition).is_some_and(|queue| !queue.open.is_empty())
            && is_step_enabled(retry, ctx)
        {
            let config = self.with_session_id(config, ctx);
            let queue = self.queue(partition);
            queue.in_flight = 0;
            queue.fill_window(partition, config, ctx);
        }
    }

    /// Handles an acknowledgement. Returns the cumulative acknowledgement, for the embedding
    /// protocol to log, if it has advanced.
    pub fn on_published<P: Peer<E>>(
        &mut self,
        acked: PublishAck,
        config: ProducerConfig<'_>,
        ctx: &mut Ctx<'_, P>,
    ) -> Option<PublishAck> {
        let PublishAck { partition, sequence } = acked;
        let config = self.with_session_id(config, ctx);
        let queue = self.queue(partition);
        let before = queue.acked_sequence();
        let unacked_before = queue.open.len();
        match config.settings.producers {
            Producers::Idempotent => queue.ack_through(sequence),
            Producers::Plain => queue.ack_one(sequence),
        }
        if queue.open.is_empty() {
            ctx.cancel_timer(Timer::Retry(partition));
        } else if queue.open.len() < unacked_before {
            queue.fill_window(partition, config, ctx);
        }
        let sequence = queue.acked_sequence();
        (before < sequence).then_some(PublishAck { partition, sequence })
    }

    /// If a crash ends the producer's session, returns `config` with a per-session producer id,
    /// derived from the session's start time. Otherwise returns it unchanged.
    fn with_session_id<'a, P: Peer<E>>(
        &mut self,
        config: ProducerConfig<'a>,
        ctx: &mut Ctx<'_, P>,
    ) -> ProducerConfig<'a> {
        if !config.settings.ends_session_on_crash() {
            return config;
        }
        let new_id = || ProducerId(ctx.now().as_nanos() as u32 ^ config.producer.0);
        let producer = *self.session.get_or_insert_with(new_id);
        ProducerConfig { producer, ..config }
    }
}

impl<E> SendQueue<E> {
    /// Returns the sequence number up to which all events are acknowledged.
    fn acked_sequence(&self) -> u64 {
        self.open.front().map_or(self.last, |open| open.after)
    }

    /// Applies a cumulative acknowledgement from a broker that appends in order.
    fn ack_through(&mut self, sequence: u64) {
        while self.open.front().is_some_and(|open| open.sequence <= sequence) {
            self.open.pop_front();
            self.in_flight = self.in_flight.saturating_sub(1);
        }
    }

    fn ack_one(&mut self, sequence: u64) {
        let sent = usize::from(self.in_flight);
        let index = self.open.iter().take(sent).position(|open| open.sequence == sequence);
        if let Some(index) = index {
            self.open.remove(index);
            self.in_flight -= 1;
        }
    }
}

impl<E: Clone> SendQueue<E> {
    /// Sends events until the in-flight window is full.
    fn fill_window<P: Peer<E>>(
        &mut self,
        partition: Partition,
        config: ProducerConfig<'_>,
        ctx: &mut Ctx<'_, P>,
    ) {
        let ProducerConfig { broker, producer, settings } = config;
        let window_end = self.open.len().min(usize::from(settings.in_flight_max));
        for index in usize::from(self.in_flight).min(window_end)..window_end {
            let unacked = &self.open[index];
            // The first event's predecessors are stored, but possibly under an earlier session's
            // id.
            let has_no_predecessor = index == 0 && settings.ends_session_on_crash();
            let after = if has_no_predecessor { 0 } else { unacked.after };
            let stamp = ProducerSequence { producer, after, sequence: unacked.sequence };
            ctx.send(broker, Message::Publish { partition, stamp, event: unacked.event.clone() });
        }
        if usize::from(self.in_flight) < window_end {
            self.in_flight = window_end as u16;
            ctx.set_timer(settings.retry_interval, Timer::Retry(partition));
        }
    }
}
