//! The event queue: a priority queue of 128-bit keys in processing order.
//!
//! ```text
//!  u128 key = time 64 │ class 3 │ sequence 37 │ slot 24       payloads stay in the caller's slab
//!  few events: descending vector, O(1) pop       more: 4-ary heap
//!  thousands: timing wheel
//! ```
//!
//! Simultaneous events are ordered by class (fault, disk, delivery, timer, operation end,
//! invocation) and then by insertion. Completions precede invocations, so a client receives its
//! response before sending its next request, regardless of when that request was scheduled.
//!
//! Cancellation is lazy. The caller compares the popped tag with the one stored in its slot, and
//! calls [`EventQueue::retain`] once cancelled entries outnumber live ones. A binary heap of complete
//! events would move payloads, and is 50 % slower for short queues.
//!
//! The engine keeps near-term events in the ring of `calendar.rs` and only the rest here.
//!
//! Limits: 16 million pending events, 2^37 insertions in a run; both are asserted.

mod calendar;
mod wheel;

pub(crate) use calendar::CalendarQueue;

use super::time::Time;
use wheel::{TimingWheel, WidthFit};

const SORTED_MAX: usize = 256;
/// Number of earliest keys that an insert scans linearly. Beyond them it uses binary search.
const LINEAR_SCAN_MAX: usize = 12;
const HEAP_MAX: usize = 2048;
const WHEEL_EXISTS: &str = "the wheel backend has a wheel";
const SLOT_BITS: u32 = 24;
const SEQUENCE_BITS: u32 = 37;

/// The kind of an event, which orders simultaneous events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventClass {
    /// A scheduled fault, a restart or the end of a partition.
    Fault,
    /// A forced log write completes.
    Disk,
    /// A message arrives.
    Delivery,
    /// A timer fires.
    Timer,
    /// A client operation completes with a response or a timeout.
    End,
    /// A client invokes an operation.
    Invoke,
}

/// The low half of a queue key: class, sequence number and payload slot. Unique within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventTag(u64);

impl EventTag {
    /// A sentinel tag that matches no queued event.
    pub const NONE: Self = Self(u64::MAX);

    /// Packs a class, sequence number and slot into a tag.
    ///
    /// # Panics
    /// Panics if the slot or sequence number overflows its bit field.
    #[inline]
    pub fn new(class: EventClass, sequence: u64, slot: u32) -> Self {
        assert!(slot < 1 << SLOT_BITS, "more than 16 million events are pending");
        assert!(sequence < 1 << SEQUENCE_BITS, "a run has more than 2^37 events");
        Self((class as u64) << 61 | sequence << SLOT_BITS | u64::from(slot))
    }

    /// Returns the payload's slot index.
    #[inline]
    pub fn slot(self) -> u32 {
        (self.0 & ((1 << SLOT_BITS) - 1)) as u32
    }
}

#[inline]
fn key(at: Time, tag: EventTag) -> u128 {
    u128::from(at.as_nanos()) << 64 | u128::from(tag.0)
}

/// A priority queue of pending events, ordered by time, class and insertion.
#[derive(Clone, Debug, Default)]
pub struct EventQueue {
    /// The keys, unless the timing wheel is in use.
    keys: Vec<u128>,
    backend: Backend,
    /// Allocated on first use.
    wheel: Option<Box<TimingWheel>>,
    /// Disables the wheel for this run because too many events fell into one bucket.
    wheel_disabled: bool,
    /// Whether the timing wheel has advanced to a new bucket since the last call to `has_turned`.
    has_turned: bool,
}

/// The data structure that currently holds the keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Backend {
    /// A vector in descending order.
    #[default]
    Sorted,
    /// A 4-ary min-heap.
    Heap,
    /// A timing wheel.
    Wheel,
}

impl EventQueue {
    /// Removes all entries, keeping the allocated memory.
    pub fn clear(&mut self) {
        self.keys.clear();
        (self.backend, self.wheel_disabled, self.has_turned) = (Backend::Sorted, false, false);
        if let Some(wheel) = &mut self.wheel
            && wheel.len() > 0
        {
            wheel.clear();
        }
    }

    /// Returns the number of entries, including cancelled ones.
    pub(crate) fn len(&self) -> usize {
        self.keys.len() + self.wheel.as_ref().map_or(0, |wheel| wheel.len())
    }

    /// Adds an entry.
    #[inline]
    pub fn push(&mut self, at: Time, tag: EventTag) {
        let key = key(at, tag);
        if self.backend != Backend::Sorted {
            return self.push_to_heap_or_wheel(key);
        }
        let mut index = self.keys.len();
        if index >= LINEAR_SCAN_MAX
            && (index >= SORTED_MAX || self.keys[index - LINEAR_SCAN_MAX] < key)
        {
            return self.push_by_search(key);
        }
        self.keys.push(key);
        while index > 0 && self.keys[index - 1] < key {
            self.keys[index] = self.keys[index - 1];
            index -= 1;
        }
        self.keys[index] = key;
    }

    #[inline(never)]
    fn push_by_search(&mut self, key: u128) {
        if self.keys.len() >= SORTED_MAX {
            self.keys.reverse();
            self.backend = Backend::Heap;
            return self.sift_up(key);
        }
        let index = self.keys.partition_point(|other| *other > key);
        self.keys.insert(index, key);
    }

    #[inline]
    fn push_to_heap_or_wheel(&mut self, key: u128) {
        if self.backend == Backend::Wheel {
            let fit = self.wheel.as_mut().expect(WHEEL_EXISTS).push(key);
            return self.rebuild_if_needed(fit);
        }
        self.sift_up(key);
        if self.keys.len() > HEAP_MAX && !self.wheel_disabled {
            self.wheel.get_or_insert_default().fill(&mut self.keys);
            self.backend = Backend::Wheel;
        }
    }

    #[inline]
    fn pop_from_wheel(&mut self) -> Option<u128> {
        let (key, has_turned, fit) = self.wheel.as_mut().expect(WHEEL_EXISTS).pop()?;
        self.has_turned = has_turned;
        self.rebuild_if_needed(fit);
        Some(key)
    }

    /// Resizes the wheel or falls back to the heap if the wheel no longer suits the keys.
    #[inline]
    fn rebuild_if_needed(&mut self, fit: WidthFit) {
        if fit != WidthFit::Good {
            self.rebuild(fit);
        }
    }

    #[cold]
    fn rebuild(&mut self, fit: WidthFit) {
        let wheel = self.wheel.as_mut().expect(WHEEL_EXISTS);
        wheel.drain_into(&mut self.keys);
        self.wheel_disabled |= fit == WidthFit::Crowded;
        if self.keys.len() > HEAP_MAX && !self.wheel_disabled {
            return wheel.fill(&mut self.keys);
        }
        self.keys.sort_unstable(); // A sorted vector is a heap.
        self.backend = Backend::Heap;
    }

    /// Removes and returns the earliest entry.
    #[inline]
    pub fn pop(&mut self) -> Option<(Time, EventTag)> {
        let key = match self.backend {
            Backend::Sorted => self.keys.pop(),
            Backend::Heap => self.sift_down(),
            Backend::Wheel => self.pop_from_wheel(),
        }?;
        Some((Time::from_nanos((key >> 64) as u64), EventTag(key as u64)))
    }

    #[inline]
    fn first(&self) -> Option<u128> {
        match self.backend {
            Backend::Sorted => self.keys.last().copied(),
            Backend::Heap => self.keys.first().copied(),
            Backend::Wheel => self.wheel.as_ref().and_then(|wheel| wheel.first()),
        }
    }

    /// Returns whether the timing wheel has advanced to a new bucket since the last call. The wheel
    /// is used only with thousands of entries.
    #[inline]
    pub fn has_turned(&mut self) -> bool {
        std::mem::take(&mut self.has_turned)
    }

    /// Iterates over the wheel's current bucket in arbitrary order, so that callers can prefetch
    /// payloads.
    pub fn batch(&self) -> impl Iterator<Item = EventTag> {
        let wheel = self.wheel.iter().filter(|_| self.backend == Backend::Wheel);
        wheel.flat_map(|wheel| wheel.due()).map(|&key| EventTag(key as u64))
    }

    /// Keeps only the entries that satisfy the predicate.
    pub fn retain(&mut self, mut keep: impl FnMut(EventTag) -> bool) {
        if self.backend == Backend::Wheel {
            let wheel = self.wheel.as_mut().expect(WHEEL_EXISTS);
            wheel.drain_into(&mut self.keys);
            self.backend = Backend::Heap;
        }
        self.keys.retain(|&key| keep(EventTag(key as u64)));
        if self.backend == Backend::Heap {
            self.keys.sort_unstable(); // A sorted vector is a heap.
        }
    }

    #[inline(never)]
    fn sift_up(&mut self, key: u128) {
        let mut index = self.keys.len();
        self.keys.push(key);
        while index > 0 {
            let parent = (index - 1) >> 2;
            if self.keys[parent] <= key {
                break;
            }
            self.keys[index] = self.keys[parent];
            index = parent;
        }
        self.keys[index] = key;
    }

    #[inline(never)]
    fn sift_down(&mut self) -> Option<u128> {
        let last = self.keys.pop()?;
        if self.keys.is_empty() {
            self.backend = Backend::Sorted;
            return Some(last);
        }
        let first = self.keys[0];
        let mut index = 0;
        while let Some((child, key)) = self.min_child(index)
            && key < last
        {
            self.keys[index] = key;
            index = child;
        }
        self.keys[index] = last;
        if self.keys.len() <= SORTED_MAX / 2 {
            self.keys.sort_unstable_by(|a, b| b.cmp(a));
            self.backend = Backend::Sorted;
        }
        Some(first)
    }

    #[inline]
    fn min_child(&self, parent: usize) -> Option<(usize, u128)> {
        let first = 4 * parent + 1;
        if let Some(children) = self.keys.get(first..first + 4) {
            // Select without branching, since these comparisons are unpredictable.
            let left = usize::from(children[1] < children[0]);
            let right = 2 + usize::from(children[3] < children[2]);
            let min =
                std::hint::select_unpredictable(children[right] < children[left], right, left);
            return Some((first + min, children[min]));
        }
        let end = (first + 4).min(self.keys.len());
        (first..end).map(|child| (child, self.keys[child])).min_by_key(|&(_, key)| key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    #[test]
    fn equal_times_pop_by_class_and_then_by_insertion_order() {
        let mut queue = EventQueue::default();
        let order = [
            EventClass::Invoke,
            EventClass::End,
            EventClass::Timer,
            EventClass::Delivery,
            EventClass::Delivery,
            EventClass::Disk,
            EventClass::Fault,
        ];
        for (sequence, class) in order.into_iter().enumerate() {
            queue.push(Time::from_nanos(5), EventTag::new(class, sequence as u64, sequence as u32));
        }
        let popped: Vec<u32> =
            std::iter::from_fn(|| queue.pop()).map(|(_, tag)| tag.slot()).collect();
        assert_eq!(popped, [6, 5, 3, 4, 2, 1, 0]);
    }

    /// Applies random pushes and pops to the queue and to a sorted set, and asserts that they
    /// agree. As in a simulation, most events are due soon and a few much later.
    fn compare_with_model(seed: u64, spread: u64, instants: u64) {
        let mut queue = EventQueue::default();
        let mut model = BTreeSet::new();
        let mut now = 0;
        let mut random = seed;
        for sequence in 0..30_000_u64 {
            random = random.wrapping_mul(0x5851_F42D_4C95_7F2D).wrapping_add(1);
            let grows = sequence < 12_000 || (random >> 40) % 5 < 2;
            if grows {
                let far = if (random >> 33).is_multiple_of(97) { 1_000 } else { 1 };
                let at = now + (random >> 20) % instants * spread * far;
                queue.push(
                    Time::from_nanos(at),
                    EventTag::new(EventClass::Timer, sequence, sequence as u32),
                );
                model.insert((at, sequence as u32));
            } else {
                let expected = model.pop_first();
                now = expected.map_or(now, |(at, _)| at);
                assert_eq!(queue.pop().map(|(at, tag)| (at.as_nanos(), tag.slot())), expected);
            }
            if sequence.is_multiple_of(9_973) {
                queue.retain(|tag| !tag.slot().is_multiple_of(3));
                model.retain(|&(_, slot)| !slot.is_multiple_of(3));
            }
            assert_eq!(queue.len(), model.len());
        }
        let rest: Vec<_> = std::iter::from_fn(|| queue.pop()).collect();
        assert!(rest.iter().map(|(at, tag)| (at.as_nanos(), tag.slot())).eq(model));
    }

    #[test]
    fn large_queues_pop_in_order_for_any_time_spread() {
        for (seed, spread, instants) in
            [(1, 1_000, 9_000), (2, 1, 3), (3, 1, 1), (4, 1 << 40, 1_000), (5, 7, 1 << 20)]
        {
            compare_with_model(seed, spread, instants);
        }
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn the_queue_agrees_with_a_sorted_set(steps in prop::collection::vec((any::<bool>(), 0u64..40), 0..400)) {
            let mut queue = EventQueue::default();
            let mut model = BTreeSet::new();
            for (sequence, (pop, at)) in steps.into_iter().enumerate() {
                if pop {
                    let expected = model.pop_first();
                    prop_assert_eq!(queue.pop().map(|(at, tag)| (at.as_nanos(), tag.slot())), expected);
                } else {
                    queue.push(Time::from_nanos(at), EventTag::new(EventClass::Timer, sequence as u64, sequence as u32));
                    model.insert((at, sequence as u32));
                }
                prop_assert_eq!(queue.len(), model.len());
            }
        }

        #[test]
        fn retain_keeps_the_order(times in prop::collection::vec(0u64..40, 0..100)) {
            let mut queue = EventQueue::default();
            for (slot, at) in times.iter().enumerate() {
                queue.push(Time::from_nanos(*at), EventTag::new(EventClass::Timer, slot as u64, slot as u32));
            }
            queue.retain(|tag| tag.slot() % 2 == 0);
            let mut expected: Vec<(u64, u32)> =
                times.iter().enumerate().filter(|(slot, _)| slot % 2 == 0).map(|(slot, at)| (*at, slot as u32)).collect();
            expected.sort_unstable();
            let popped: Vec<(u64, u32)> =
                std::iter::from_fn(|| queue.pop()).map(|(at, tag)| (at.as_nanos(), tag.slot())).collect();
            prop_assert_eq!(popped, expected);
        }
    }
}
