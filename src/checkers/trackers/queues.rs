//! Tracks how long items wait to take effect or to be published.
//!
//! ```text
//!   Backlog      accepted  ├──────────┤ took effect
//!   Unpublished  committed ├──────────┤ published
//!   Unheard      committed ├──────────┤ took effect at a consumer
//! ```
//!
//! Only the first fact of each kind counts: accepting an item again does not restart its wait, and
//! a second effect is ignored. An event published before its commit has a wait of zero.

use crate::{base::table::Set, checkers::trackers::prelude::*};

/// The kind of queue, defined by the facts that start and end an item's wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueKind {
    /// Accepted items that have not yet taken effect.
    Backlog,
    /// Committed changes that have not yet been published.
    Unpublished,
    /// Committed changes that have not yet taken effect at a consumer.
    #[doc(alias = "Unconsumed")]
    Unheard,
}

impl QueueKind {
    fn enqueued_item(self, fact: Fact) -> Option<u64> {
        match (self, fact) {
            (Self::Backlog, Fact::Accepted(item)) => Some(item),
            (Self::Unpublished | Self::Unheard, Fact::Commits { event, .. }) => Some(event),
            _ => None,
        }
    }

    fn dequeued_item(self, fact: Fact) -> Option<u64> {
        match (self, fact) {
            (Self::Backlog | Self::Unheard, Fact::TookEffect(item)) => Some(item),
            (Self::Unpublished, Fact::Publishes { event, .. }) => Some(event),
            _ => None,
        }
    }
}

/// The interval that an item spends in a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueWait {
    /// The time at which the item entered the queue.
    pub since: Time,
    /// The time at which the item left the queue; `None` if it never did.
    pub until: Option<Time>,
}

impl QueueWait {
    /// Returns the waiting time. An unfinished wait is measured up to `end`.
    pub fn lasted(&self, end: Time) -> Duration {
        self.until.unwrap_or(end).saturating_since(self.since)
    }
}

/// Tracks the wait of every item in one queue.
#[derive(Clone, Debug)]
pub struct QueueTracker {
    kind: QueueKind,
    items: Table<u64, QueueWait>,
    /// Events that were published before their commit.
    published_early: Set<u64>,
}

impl QueueTracker {
    /// Creates an empty tracker for the given kind of queue.
    pub fn of(queue: QueueKind) -> Self {
        Self { kind: queue, items: Table::new(), published_early: Set::new() }
    }

    /// Clears all state for a new run.
    pub fn reset(&mut self) {
        self.items.clear();
        self.published_early.clear();
    }

    /// Updates the tracker with the run's next event.
    pub fn on_signal(&mut self, signal: &Signal) {
        let SignalKind::Stated(_, fact) = signal.what else { return };
        if let Some(item) = self.kind.enqueued_item(fact) {
            let until = self.published_early.contains(&item).then_some(signal.at);
            self.items.or_insert_with(item, || QueueWait { since: signal.at, until });
        }
        let Some(item) = self.kind.dequeued_item(fact) else { return };
        if let Some(wait) = self.items.get_mut(&item) {
            wait.until.get_or_insert(signal.at);
        } else if self.kind == QueueKind::Unpublished {
            self.published_early.insert(item);
        }
    }

    /// Iterates over every item that has entered the queue, in id order.
    pub fn items(&self) -> impl ExactSizeIterator<Item = (u64, QueueWait)> {
        self.items.iter().map(|(item, wait)| (*item, *wait))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::{EventId, NodeId};

    #[test]
    fn only_the_first_fact_of_each_kind_counts() {
        let commit = |event| Fact::Commits { number: event, key: 0, event };
        let publishes = |event| Fact::Publishes { key: 0, event };
        let trace = [
            (1, publishes(1)),
            (3, commit(1)),
            (4, commit(2)),
            (9, publishes(2)),
            (10, publishes(1)),
            (11, publishes(1)),
            (12, commit(3)),
            (13, Fact::TookEffect(3)),
        ];
        let mut tracker = QueueTracker::of(QueueKind::Unpublished);
        for (at, fact) in trace {
            let at = Time::from_nanos(at);
            let what = SignalKind::Stated(NodeId(1), fact);
            tracker.on_signal(&Signal { at, event: EventId(1), what });
        }
        let lasted = tracker.items().map(|(item, wait)| (item, wait.lasted(Time::from_nanos(20))));
        let lasted: Vec<(u64, u64)> = lasted.map(|(item, span)| (item, span.as_nanos())).collect();
        assert_eq!(lasted, [(1, 0), (2, 5), (3, 8)]);
    }
}
