//! A node's active timers, looked up by value.
//!
//! ```text
//!   few:  linear scan          many:  digest ──hash index──▶ position, then compare
//! ```
//!
//! A coordinator has a timer per pending request, so scanning alone would be quadratic in the load.
//! For a handful of timers, however, a scan is cheaper than a digest.

use super::payloads::{Payloads, TimerEntry};
use crate::{base::table::HashIndex, engine::prelude::*};
use std::ops::Deref;

/// The unordered set of a node's active timers.
#[derive(Clone, Debug, Default)]
pub(crate) struct TimerSet {
    set: Vec<TimerEntry>,
    /// Maps digests to positions. Built once the set exceeds the scan limit.
    index: HashIndex,
}

impl Deref for TimerSet {
    type Target = [TimerEntry];

    #[inline]
    fn deref(&self) -> &[TimerEntry] {
        &self.set
    }
}

type DynPayloads = dyn Payloads;

fn timer_digest(timer: TimerSlot, payloads: &DynPayloads) -> u64 {
    payloads.digest(Payload::Timer(timer)).fold.short()
}

impl TimerSet {
    #[inline]
    pub(crate) fn is_indexed(&self) -> bool {
        self.index.is_in_use()
    }

    pub(crate) fn clear(&mut self) {
        self.set.clear();
        self.index.clear();
    }

    /// Adds a timer; the caller passes its digest if it has one.
    #[inline(always)]
    pub(crate) fn push(&mut self, timer: TimerEntry, digest: Option<u64>, payloads: &DynPayloads) {
        self.set.push(timer);
        if self.is_indexed() {
            self.index.push(digest.unwrap_or_else(|| timer_digest(timer.0, payloads)));
        }
    }

    /// Builds the index if there are more than `scanned_max` timers.
    #[inline]
    pub(super) fn build_index_above(&mut self, scanned_max: usize, payloads: &DynPayloads) {
        if !self.is_indexed() && self.set.len() > scanned_max {
            self.build_index(payloads);
        }
    }

    #[cold]
    fn build_index(&mut self, payloads: &DynPayloads) {
        self.set.iter().for_each(|(timer, _)| self.index.push(timer_digest(*timer, payloads)));
    }

    #[inline]
    pub(crate) fn remove(&mut self, position: usize) -> TimerEntry {
        if self.is_indexed() {
            self.index.swap_remove(position);
        }
        self.set.swap_remove(position)
    }

    /// Returns the position of a timer with this digest that satisfies the predicate.
    #[inline]
    pub(crate) fn find_by(
        &self,
        digest: u64,
        predicate: impl Fn(TimerSlot) -> bool,
    ) -> Option<usize> {
        if self.is_indexed() {
            self.index.find(digest, |position| predicate(self.set[position].0))
        } else {
            self.set.iter().position(|(timer, _)| predicate(*timer))
        }
    }

    /// Returns the position of this timer or an equal one.
    pub(crate) fn find(&self, timer: TimerSlot, payloads: &DynPayloads) -> Option<usize> {
        if !self.is_indexed() {
            let itself = self.set.iter().position(|(candidate, _)| *candidate == timer);
            return itself.or_else(|| payloads.find_timer(timer, &self.set));
        }
        self.find_by(timer_digest(timer, payloads), |set| {
            set == timer || payloads.find_timer(timer, &[(set, None)]).is_some()
        })
    }

    /// Records that a timer's event has left the queue.
    pub(crate) fn expire(&mut self, timer: TimerSlot, payloads: &DynPayloads) {
        let position = self.find(timer, payloads).expect("a timer that fires was set");
        self.set[position].1 = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::ids::OpId,
        engine::sim::payloads::{PayloadStore, SlotPolicy},
        protocols::services::{Services, Timer},
    };

    #[test]
    fn the_index_agrees_with_a_linear_scan() {
        let mut store = PayloadStore::<Services>::new(SlotPolicy::Retained);
        let mut timers = TimerSet::default();
        let mut indexed = Vec::new();
        // Each round sets all 211 timers or cancels them, in another order.
        for number in (1..=4).flat_map(|round| (0..211).map(move |nth| nth * round * 31 % 211)) {
            let timer = TimerSlot(store.timers.put(Timer::Resume(OpId(number))));
            let found = timers.find(timer, &store);
            assert_eq!(found, store.find_timer(timer, &timers));
            match found {
                Some(position) => _ = timers.remove(position),
                None => timers.push((timer, None), None, &store),
            }
            timers.build_index_above(20, &store);
            indexed.push(timers.is_indexed());
        }
        indexed.dedup();
        assert_eq!(indexed, [false, true]);
    }
}
