//! One member of a consumer group: its partitions, its buffered events and its offsets.
//!
//! ```text
//!   Batches ──▶ buffer ──next──▶ handler ──acknowledge──▶ offset ──commit_interval──▶ next Poll
//!                  ▲                └──failure──▶ the same event again
//!   revoked ──▶ the buffer is dropped ──▶ the running handler ends ──▶ Released
//! ```
//!
//! This is only the bookkeeping; the service sends the polls and runs the handlers.

use crate::{
    base::time::{Duration, Time},
    protocols::{
        blocks::rpc::CallId,
        system::{
            mechanisms::replicated_log::Position,
            model::{
                messages::broker::{Batch, Claim, Holding, Poll},
                values::{Event, Shared},
            },
            settings::{ConsumerSettings, OnRevocation},
        },
    },
};
use serde::Serialize;
use std::collections::VecDeque;

/// The number of buffered events of a partition at which fetching pauses.
const BUFFER_MAX: usize = 64;
/// Kafka's `max.poll.records`.
const POLL_RECORDS_MAX: u64 = 500;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
enum Ownership {
    #[default]
    Absent,
    Owned,
    /// Lost, but not yet released.
    Revoked,
}

#[derive(Clone, Default, Serialize)]
struct Partition {
    ownership: Ownership,
    /// The fetched events that are not yet acknowledged, with their offsets.
    buffer: VecDeque<(u32, Shared<Event>)>,
    /// The offset to fetch next.
    fetched: u32,
    /// The offset to commit: that after the last acknowledged event, or the start of the grant.
    handled: Option<u32>,
    /// The value of `handled` when a commit was last due.
    committable: Option<u32>,
    /// Whether a handler is running or a redelivery is pending.
    is_busy: bool,
    /// The number of failed deliveries of the first buffered event.
    failures: u16,
    /// Whether the last poll asked for no events.
    is_paused: bool,
    /// The start of the latest delivery, for `left out`.
    #[serde(skip_serializing)]
    started_at: Option<Time>,
}

impl std::fmt::Debug for Partition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}, fetched {}, {} buffered", self.ownership, self.fetched, self.buffer.len())
    }
}

/// An event that is being handled.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Delivery {
    pub(super) partition: u16,
    offset: u32,
    pub(super) failures: u16,
}

/// The state of one subscription on one instance.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Consumer {
    pub(super) subscription: u16,
    partitions: Vec<Partition>,
    seen: Position,
    /// The poll in flight.
    pub(super) poll: Option<CallId>,
    pub(super) is_commit_scheduled: bool,
    /// Whether it has left the group, and waits for its running handlers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_left: bool,
}

impl Consumer {
    pub(super) fn new(subscription: u16, partitions: u16) -> Self {
        let partitions = vec![Partition::default(); partitions.into()];
        Self {
            subscription,
            partitions,
            seen: Position::default(),
            poll: None,
            is_commit_scheduled: false,
            has_left: false,
        }
    }

    pub(super) fn partitions(&self) -> std::ops::Range<u16> {
        0..self.partitions.len() as u16
    }

    pub(super) fn buffered(&self) -> usize {
        self.partitions.iter().map(|partition| partition.buffer.len()).sum()
    }

    pub(super) fn note_start(&mut self, partition: u16, now: Time) {
        self.partitions[usize::from(partition)].started_at = Some(now);
    }

    /// Returns whether events wait, and a full batch of deliveries like this one would exceed `limit`.
    pub(super) fn has_slow_backlog(&self, partition: u16, now: Time, limit: Duration) -> bool {
        let started_at = self.partitions[usize::from(partition)].started_at.unwrap_or(now);
        let elapsed = now.saturating_since(started_at);
        elapsed.as_nanos() > limit.as_nanos() / POLL_RECORDS_MAX && self.buffered() > 1
    }

    /// Gives up all partitions, and returns the poll that says so. Running handlers continue.
    pub(super) fn leave(&mut self) -> Poll {
        let poll = Poll { is_leaving: true, ..self.next_poll() };
        self.on_truncated();
        self.has_left = true;
        poll
    }

    /// Returns whether it may poll. After leaving, it rejoins once its handlers have ended.
    pub(super) fn may_poll(&mut self) -> bool {
        self.has_left &= self.partitions.iter().any(|state| state.is_busy);
        !self.has_left
    }

    /// Builds the next poll, which releases the revoked partitions that are idle.
    pub(super) fn next_poll(&mut self) -> Poll {
        let claim = |(state, partition): (&mut Partition, u16)| {
            state.is_paused = state.buffer.len() >= BUFFER_MAX;
            let (holding, commit) = match state.ownership {
                Ownership::Absent => return None,
                Ownership::Owned if state.is_paused => {
                    (Holding::Full(state.fetched), state.committable)
                }
                Ownership::Owned => (Holding::Fetching(state.fetched), state.committable),
                Ownership::Revoked if state.is_busy => (Holding::Revoking, state.handled),
                Ownership::Revoked => (Holding::Released, std::mem::take(state).handled),
            };
            Some(Claim { partition, holding, commit })
        };
        let claims = self.partitions.iter_mut().zip(0..).filter_map(claim).collect();
        Poll { subscription: self.subscription, seen: self.seen, claims, is_leaving: false }
    }

    /// Takes a response. A partition without a batch is revoked.
    pub(super) fn on_batches(
        &mut self,
        batches: &[Batch],
        seen: Position,
        settings: &ConsumerSettings,
    ) {
        if settings.detects_truncation {
            self.seen = seen;
        }
        for (state, partition) in self.partitions.iter_mut().zip(0..) {
            let Some(batch) = batches.iter().find(|batch| batch.partition == partition) else {
                if settings.on_revocation == OnRevocation::Abandon {
                    *state = Partition { is_busy: state.is_busy, ..Partition::default() };
                } else if state.ownership == Ownership::Owned {
                    state.ownership = Ownership::Revoked;
                    state.buffer.clear();
                }
                continue;
            };
            if batch.is_new {
                *state = Partition {
                    ownership: Ownership::Owned,
                    is_busy: state.is_busy,
                    ..Partition::default()
                };
            }
            state.buffer.extend((batch.first..).zip(batch.events.iter().cloned()));
            state.fetched = batch.first + batch.events.len() as u32;
        }
    }

    /// Makes the start of each new partition the offset to commit. Returns whether there was any.
    pub(super) fn mark_starts(&mut self, batches: &[Batch]) -> bool {
        let granted = batches.iter().filter(|batch| batch.is_new);
        for batch in granted.clone() {
            self.partitions[usize::from(batch.partition)].handled = Some(batch.first);
        }
        granted.count() > 0
    }

    /// Drops all positions, because the broker has lost events before them.
    pub(super) fn on_truncated(&mut self) {
        self.seen = Position::default();
        for state in &mut self.partitions {
            *state = Partition { is_busy: state.is_busy, ..Partition::default() };
        }
    }

    /// Makes the offsets of all acknowledged events part of the next poll.
    pub(super) fn prepare_commit(&mut self) {
        self.is_commit_scheduled = false;
        self.partitions.iter_mut().for_each(|state| state.committable = state.handled);
    }

    /// Starts the delivery of a partition's next event, unless it is busy.
    pub(super) fn next_delivery(&mut self, partition: u16) -> Option<(Delivery, Shared<Event>)> {
        let state = &mut self.partitions[usize::from(partition)];
        let (offset, event) = state.buffer.front().filter(|_| !state.is_busy)?.clone();
        debug_assert_eq!(state.ownership, Ownership::Owned, "only an owned partition has events");
        state.is_busy = true;
        Some((Delivery { partition, offset, failures: state.failures }, event))
    }

    /// Makes a running handler's event part of the next commit.
    pub(super) fn store_offset(&mut self, Delivery { partition, offset, .. }: Delivery) {
        self.partitions[usize::from(partition)].handled = Some(offset + 1);
    }

    pub(super) fn acknowledge(&mut self, Delivery { partition, offset, .. }: Delivery, id: u64) {
        let state = &mut self.partitions[usize::from(partition)];
        assert!(state.is_busy, "a delivery is acknowledged once");
        let is_current =
            state.buffer.front().is_some_and(|(first, event)| (*first, event.id) == (offset, id));
        if is_current {
            state.buffer.pop_front();
        }
        if is_current || state.ownership == Ownership::Revoked {
            state.handled = Some(offset + 1);
        }
        (state.is_busy, state.failures) = (false, 0);
    }

    /// Returns whether it has not left the group.
    pub(super) fn is_member(&self) -> bool {
        !self.has_left
    }

    /// Ends the pause after a failed delivery.
    pub(super) fn redeliver(&mut self, partition: u16) {
        let state = &mut self.partitions[usize::from(partition)];
        assert!(state.is_busy, "a partition delivers nothing between a failure and its redelivery");
        (state.is_busy, state.failures) = (false, state.failures.saturating_add(1));
    }

    /// Returns whether the poll in flight is outdated: a partition can be released or fetched again.
    pub(super) fn needs_new_poll(&self) -> bool {
        self.has_left
            || self.partitions.iter().any(|state| match state.ownership {
                Ownership::Absent => false,
                Ownership::Owned => state.is_paused && state.buffer.len() <= BUFFER_MAX / 2,
                Ownership::Revoked => !state.is_busy,
            })
    }
}
