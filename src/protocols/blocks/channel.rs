//! The two ends of a reliable channel: numbered items, kept until a cumulative acknowledgement.
//!
//! ```text
//!   Outgoing   acked │ 3 4 5 │ ──▶ a network that loses and reorders ──▶ Incoming   0 1 2 │ next
//! ```
//!
//! Both ends are plain data that the embedding protocol updates in `apply`, so an item and its
//! effect form one transaction. The channel is FIFO if the host delivers only the item at
//! [`Incoming::next`].

use crate::base::table::Set;
use serde::Serialize;
use std::collections::VecDeque;

/// The sender's end.
#[derive(Clone, Debug, Serialize)]
pub struct Outgoing<T> {
    acked: u32,
    items: VecDeque<T>,
}

impl<T> Default for Outgoing<T> {
    fn default() -> Self {
        Self { acked: 0, items: VecDeque::new() }
    }
}

impl<T> Outgoing<T> {
    /// Adds an item at the next offset.
    pub fn push(&mut self, item: T) {
        self.items.push_back(item);
    }

    /// Drops all items before an offset.
    pub fn acknowledge(&mut self, end: u32) {
        while self.acked < end && self.items.pop_front().is_some() {
            self.acked += 1;
        }
    }

    /// Unacknowledged items with their offsets, oldest first.
    pub fn unacked(&self) -> impl DoubleEndedIterator<Item = (u32, &T)> + ExactSizeIterator {
        self.items.iter().enumerate().map(|(nth, item)| (self.acked + nth as u32, item))
    }
}

/// The receiver's end.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Incoming {
    next: u32,
    out_of_order: Set<u32>,
}

impl Incoming {
    /// Returns the first undelivered offset, which is the cumulative acknowledgement.
    pub fn next(&self) -> u32 {
        self.next
    }

    /// Whether an item at this offset is a duplicate.
    pub fn has(&self, offset: u32) -> bool {
        offset < self.next || self.out_of_order.contains(&offset)
    }

    /// Marks a new offset as delivered.
    pub fn deliver(&mut self, offset: u32) {
        if offset == self.next {
            self.next += 1;
        } else {
            self.out_of_order.insert(offset);
        }
        while self.out_of_order.remove(&self.next) {
            self.next += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_after_a_gap_is_acknowledged_until_the_gap_is_filled() {
        let mut sender = Outgoing::default();
        let mut receiver = Incoming::default();
        "abc".chars().for_each(|item| sender.push(item));
        receiver.deliver(0);
        receiver.deliver(2);
        assert_eq!([0, 1, 2].map(|offset| receiver.has(offset)), [true, false, true]);
        sender.acknowledge(receiver.next());
        assert!(sender.unacked().eq([(1, &'b'), (2, &'c')]));
        receiver.deliver(1);
        sender.acknowledge(receiver.next());
        assert_eq!(sender.unacked().len(), 0);
    }
}
