//! Virtual time and the queue of pending events.
//!
//! ```text
//!   schedule(at, class, event) ──▶ ordered by (time, class, tie-breaker) ──▶ pop advances the time
//! ```
//!
//! Invariant: no pending event is earlier than the current time.

use super::setup::TieBreak;
use crate::{
    base::{order::Order as _, queue::CalendarQueue},
    engine::prelude::*,
};
use std::{cmp::Reverse, fmt::Debug};

const _: () = assert!(size_of::<QueuedEvent>() <= 40, "a queue slot fits in one cache line");

/// The current time and the pending events.
#[derive(Clone, Debug)]
pub(crate) struct Scheduler {
    now: Time,
    /// The number of events scheduled so far.
    sequence: u64,
    queue: CalendarQueue<QueuedEvent>,
    ties: TieBreak,
}

impl Scheduler {
    pub(crate) fn new(ties: TieBreak) -> Self {
        Self { now: Time::ZERO, sequence: 0, queue: CalendarQueue::new(), ties }
    }

    pub(crate) fn reset(&mut self) {
        (self.now, self.sequence) = (Time::ZERO, 0);
        self.queue.clear();
    }

    #[inline]
    pub(crate) fn now(&self) -> Time {
        self.now
    }

    /// Sets the time without handling events, for the test bench.
    pub(crate) fn set_time(&mut self, now: Time) {
        debug_assert!(self.pending().next().is_none(), "setting the time would skip events");
        self.now = now;
    }

    /// Schedules an event and returns its slot in the queue.
    #[inline(always)]
    pub(crate) fn schedule(
        &mut self,
        at: Time,
        class: EventClass,
        queued: QueuedEvent,
        draws: &Draws,
    ) -> u32 {
        assert!(at >= self.now, "an event cannot be scheduled in the past");
        self.sequence += 1;
        let order = match self.ties {
            TieBreak::Insertion => self.sequence,
            TieBreak::Shuffled => self.shuffled_order(draws),
        };
        self.queue.schedule(at, class, order, queued)
    }

    /// Returns a seed-dependent tie-breaker: 13 random bits above the low 24 bits of the sequence
    /// number.
    #[cold]
    fn shuffled_order(&self, draws: &Draws) -> u64 {
        let random = draws.key(Purpose::Tie, [self.sequence, 0, 0, 0]).word(0, 0);
        (random >> 51) << 24 | self.sequence & 0xFF_FFFF
    }

    #[inline]
    pub(crate) fn cancel(&mut self, slot: u32) {
        self.queue.cancel(slot);
    }

    /// Cancels the events that match, and returns them in the order of their times.
    pub(crate) fn cancel_matching(&mut self, matches: impl Fn(&Event) -> bool) -> Vec<QueuedEvent> {
        let found = self.queue.iter().filter(|(.., queued)| matches(&queued.event));
        let mut found: Vec<_> = found.map(|(at, tag, queued)| (at, tag.slot(), *queued)).collect();
        found.order_by_key(|&(at, slot, _)| (at, slot));
        found.iter().for_each(|&(_, slot, _)| self.cancel(slot));
        found.into_iter().map(|(.., queued)| queued).collect()
    }

    /// Pops the next event and advances time to it. Returns its slot, or `None` if no event is due by
    /// `end`. `prefetch` sees events shortly before they are due.
    #[inline(always)]
    pub(crate) fn pop(&mut self, end: Time, prefetch: impl Fn(&QueuedEvent)) -> Option<u32> {
        let (at, slot) = self.queue.pop(end, prefetch)?;
        assert!(at >= self.now, "virtual time is monotonic");
        self.now = at;
        Some(slot)
    }

    /// Returns the event that was just popped from a slot.
    #[inline(always)]
    pub(crate) fn popped(&self, slot: u32) -> &QueuedEvent {
        self.queue.event(slot)
    }

    /// Returns the time of the event in a slot.
    pub(crate) fn due(&self, slot: u32) -> Option<Time> {
        self.queue.due(slot)
    }

    /// Iterates over the pending events in no particular order.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &Event> {
        self.queue.iter().map(|(.., queued)| &queued.event)
    }

    /// Returns the pending events with their times and causes, latest first.
    pub(crate) fn pending_by_time(&self) -> Vec<(Time, EventId, &Event)> {
        let mut pending: Vec<_> = self.queue.iter().collect();
        pending.order_by_key(|&(at, tag, _)| Reverse((at, tag)));
        pending.into_iter().map(|(at, _, queued)| (at, queued.cause, &queued.event)).collect()
    }

    pub(crate) fn assert_invariants(&self) {
        assert!(self.queue.iter().all(|(at, ..)| at >= self.now), "no pending event is overdue");
    }
}
