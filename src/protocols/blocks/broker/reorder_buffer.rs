//! A reorder buffer that holds events until their predecessors have been appended.
//!
//! ```text
//!   2, 3, 1 arrive ──▶ 2 and 3 are buffered ──▶ 1, 2, 3 are appended
//! ```
//!
//! It models the in-order delivery of a real producer's connection. Dropping out-of-order events
//! instead would cost a retry interval for every reordering.

use super::{Partition, ProducerSequence};
use serde::Serialize;

/// Events that arrived out of order. They are lost in a crash and then retransmitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct ReorderBuffer<E> {
    buffered: Vec<(Partition, ProducerSequence, E)>,
}

impl<E> Default for ReorderBuffer<E> {
    fn default() -> Self {
        Self { buffered: Vec::new() }
    }
}

impl<E> ReorderBuffer<E> {
    /// Buffers an event. Returns false if it is already buffered.
    pub(super) fn insert(
        &mut self,
        partition: Partition,
        stamp: ProducerSequence,
        event: E,
    ) -> bool {
        let mut buffered = self.buffered.iter();
        let is_new = !buffered.any(|(own, known, _)| (*own, *known) == (partition, stamp));
        if is_new {
            self.buffered.push((partition, stamp, event));
        }
        is_new
    }

    /// Takes the successor of an appended event, and discards duplicates of earlier events.
    pub(super) fn take_successor(
        &mut self,
        partition: Partition,
        appended: ProducerSequence,
    ) -> Option<(ProducerSequence, E)> {
        let is_same_stream = |event_partition: &Partition, stamp: &ProducerSequence| {
            *event_partition == partition && stamp.producer == appended.producer
        };
        self.buffered.retain(|(event_partition, stamp, _)| {
            !is_same_stream(event_partition, stamp) || stamp.sequence > appended.sequence
        });
        let follows = |(event_partition, stamp, _): &(_, ProducerSequence, E)| {
            is_same_stream(event_partition, stamp) && stamp.after <= appended.sequence
        };
        let index = self.buffered.iter().position(follows)?;
        let (_, stamp, event) = self.buffered.swap_remove(index);
        Some((stamp, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocols::blocks::broker::ProducerId;

    const PARTITION: Partition =
        Partition { topic: crate::protocols::blocks::broker::TopicId(0), number: 0 };

    /// Returns the sequence number of the producer's event that directly follows `after`.
    fn stamp(producer: u32, after: u64) -> ProducerSequence {
        ProducerSequence { producer: ProducerId(producer), after, sequence: after + 1 }
    }

    #[test]
    fn buffered_events_are_released_once_and_in_order() {
        let mut buffer = ReorderBuffer::default();
        for (producer, after) in [(1, 2), (1, 1), (2, 1), (1, 2)] {
            buffer.insert(PARTITION, stamp(producer, after), (producer, after));
        }
        let mut released = Vec::new();
        let mut appended = stamp(1, 0);
        while let Some((stamp, event)) = buffer.take_successor(PARTITION, appended) {
            released.push(event);
            appended = stamp;
        }
        assert_eq!(released, [(1, 1), (1, 2)], "the other producer's event stays buffered");
    }
}
