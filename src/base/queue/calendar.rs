//! A calendar queue that stores the engine's pending events and yields them in order.
//!
//! ```text
//!   schedule ──▶ slot ─┬─▶ ring of time buckets with a two-level bitmap, usually 0 or 1 event each
//!                      └─▶ overflow queue: distant events, full buckets, or thousands pending
//! ```
//!
//! In the ring, insertion, removal and cancellation take constant time. Events are processed in the
//! same order whether they are in the ring or the overflow queue. A tournament tree is slower than
//! even a sorted vector.

use super::{EventClass, EventQueue, EventTag, HEAP_MAX, key};
use crate::base::time::Time;

const BUCKETS: usize = 64 * 64;
/// How many buckets ahead the ring covers, chosen so that no bitmap word spans two revolutions.
const HORIZON: u64 = BUCKETS as u64 - 64;
/// Buckets are initially 2^18 ns wide, so the ring covers about one second.
const WIDTH_BITS: u32 = 18;
/// An event with this many predecessors in its bucket goes to the overflow queue.
const BUCKET_LEN_MAX: usize = 6;
/// Buckets are narrowed after this many overflows caused by events with distinct times.
const OVERFLOWS_MAX: u32 = 64;
/// Terminates a bucket's linked list.
const END: u16 = u16::MAX;
/// The value of `Slot::next` for an event in the overflow queue.
const IN_OVERFLOW: u16 = END - 1;

/// Pending events of type `T`, ordered by time, class and a tie-breaking number.
#[derive(Clone, Debug)]
pub(crate) struct CalendarQueue<T> {
    slots: Vec<Slot<T>>,
    free: Vec<u32>,
    ring: Box<Ring>,
    width_bits: u32,
    overflows: u32,
    /// The absolute bucket number of the last event removed.
    current_bucket: u64,
    overflow: EventQueue,
    /// The smallest key in the overflow queue, or `u128::MAX` if it is empty.
    overflow_first: u128,
    /// The number of cancelled keys in the overflow queue.
    cancelled: usize,
}

/// Aligned to a cache line, so that prefetching an event also fetches its time and tag.
#[derive(Clone, Debug)]
#[repr(align(64))]
struct Slot<T> {
    at: Time,
    /// `EventTag::NONE` if the slot is free.
    tag: EventTag,
    next: u16,
    event: T,
}

/// The list head of each bucket, with a two-level bitmap of non-empty buckets.
#[derive(Clone, Debug)]
struct Ring {
    heads: [u16; BUCKETS],
    words: [u64; 64],
    summary: u64,
}

impl Ring {
    /// Returns the first non-empty bucket, or an arbitrary one if all are empty.
    #[inline]
    fn first(&self, bucket_number: u64) -> usize {
        let from = (bucket_number / 64 % 64) as u32;
        let word = (from + self.summary.rotate_right(from).trailing_zeros()) as usize % 64;
        64 * word + self.words[word].trailing_zeros() as usize % 64
    }

    #[inline]
    fn start_bucket(&mut self, bucket: usize, slot: u16) {
        self.heads[bucket] = slot;
        self.words[bucket / 64] |= 1 << (bucket % 64);
        self.summary |= 1 << (bucket / 64);
    }

    /// Unlinks the head of a bucket, making `next` the new head.
    #[inline]
    fn pop_head(&mut self, bucket: usize, next: u16) {
        self.heads[bucket] = next;
        self.words[bucket / 64] ^= u64::from(next == END) << (bucket % 64);
        self.summary ^= u64::from(self.words[bucket / 64] == 0) << (bucket / 64);
    }

    fn clear(&mut self) {
        while self.summary != 0 {
            self.pop_head(self.first(0), END);
        }
    }
}

impl<T: Default> CalendarQueue<T> {
    pub(crate) fn new() -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            ring: Box::new(Ring { heads: [END; BUCKETS], words: [0; 64], summary: 0 }),
            width_bits: WIDTH_BITS,
            overflows: 0,
            current_bucket: 0,
            overflow: EventQueue::default(),
            overflow_first: u128::MAX,
            cancelled: 0,
        }
    }

    /// Removes all events, keeping the allocated memory.
    pub(crate) fn clear(&mut self) {
        self.slots.clear();
        self.free.clear();
        self.ring.clear();
        self.overflow.clear();
        (self.width_bits, self.overflows, self.current_bucket) = (WIDTH_BITS, 0, 0);
        (self.overflow_first, self.cancelled) = (u128::MAX, 0);
    }

    #[inline]
    fn bucket_number_of(&self, at: Time) -> u64 {
        at.as_nanos().wrapping_shr(self.width_bits)
    }

    /// Schedules an event and returns its slot.
    #[inline(always)]
    pub(crate) fn schedule(&mut self, at: Time, class: EventClass, order: u64, event: T) -> u32 {
        let slot = self.free.pop().unwrap_or_else(|| self.grow());
        self.slots[slot as usize] =
            Slot { at, tag: EventTag::new(class, order, slot), next: END, event };
        let bucket_number = self.bucket_number_of(at);
        let bucket = bucket_number as usize % BUCKETS;
        if bucket_number.wrapping_sub(self.current_bucket) >= HORIZON || self.slots.len() > HEAP_MAX
        {
            self.push_overflow(slot as usize);
        } else if self.ring.heads[bucket] == END {
            self.ring.start_bucket(bucket, slot as u16);
        } else {
            self.insert_into_bucket(bucket, slot as usize);
        }
        slot
    }

    #[inline(never)]
    fn grow(&mut self) -> u32 {
        self.slots.push(Slot {
            at: Time::ZERO,
            tag: EventTag::NONE,
            next: END,
            event: T::default(),
        });
        self.slots.len() as u32 - 1
    }

    /// Inserts a slot into a non-empty bucket in key order.
    #[inline(never)]
    fn insert_into_bucket(&mut self, bucket: usize, slot: usize) {
        let Slot { at, tag, .. } = self.slots[slot];
        let mut before = END;
        let mut next = self.ring.heads[bucket];
        for _ in 0..BUCKET_LEN_MAX {
            let other = self.slots.get(usize::from(next));
            let Some(earlier) = other.filter(|other| key(other.at, other.tag) < key(at, tag))
            else {
                self.slots[slot].next = next;
                let before = self.slots.get_mut(usize::from(before));
                *before.map_or(&mut self.ring.heads[bucket], |before| &mut before.next) =
                    slot as u16;
                return;
            };
            (before, next) = (next, earlier.next);
        }
        self.push_overflow(slot);
        self.overflows += u32::from(self.slots[usize::from(before)].at != at);
        if self.overflows == OVERFLOWS_MAX {
            self.narrow_buckets();
        }
    }

    /// Moves the ring's events to the overflow queue and divides the bucket width by four.
    #[cold]
    fn narrow_buckets(&mut self) {
        for slot in 0..self.slots.len() {
            if self.slots[slot].tag != EventTag::NONE && self.slots[slot].next != IN_OVERFLOW {
                self.push_overflow(slot);
            }
        }
        self.ring.clear();
        (self.width_bits, self.current_bucket, self.overflows) =
            (self.width_bits - 2, self.current_bucket << 2, 0);
    }

    #[inline(never)]
    fn push_overflow(&mut self, slot: usize) {
        let Slot { at, tag, ref mut next, .. } = self.slots[slot];
        *next = IN_OVERFLOW;
        self.overflow.push(at, tag);
        self.overflow_first = self.overflow_first.min(key(at, tag));
    }

    /// Removes the earliest event unless it is due after `end`, and returns its time and its slot. With
    /// thousands of pending events, `prefetch` is called on batches of upcoming ones so that their
    /// cache misses overlap.
    #[inline(always)]
    pub(crate) fn pop(&mut self, end: Time, prefetch: impl Fn(&T)) -> Option<(Time, u32)> {
        let bucket = self.ring.first(self.current_bucket);
        let head = self.ring.heads[bucket];
        let slot = loop {
            let first = (head != END).then(|| &self.slots[usize::from(head)]);
            if let Some(first) =
                first.filter(|first| key(first.at, first.tag) < self.overflow_first)
            {
                if first.at > end {
                    return None;
                }
                self.ring.pop_head(bucket, first.next);
                break u32::from(head);
            }
            if self.overflow_first >= key(end, EventTag::NONE) {
                return None;
            }
            if let Some(slot) = self.pop_overflow(&prefetch) {
                break slot;
            }
        };
        let Slot { at, ref mut tag, .. } = self.slots[slot as usize];
        *tag = EventTag::NONE;
        self.current_bucket = self.current_bucket.max(self.bucket_number_of(at));
        self.free.push(slot);
        Some((at, slot))
    }

    /// Returns the event in a slot. That of a popped event stays valid until the next is scheduled.
    #[inline(always)]
    pub(crate) fn event(&self, slot: u32) -> &T {
        &self.slots[slot as usize].event
    }

    /// Pops the overflow queue and returns the slot, unless the event was cancelled.
    #[inline(never)]
    fn pop_overflow(&mut self, prefetch: impl Fn(&T)) -> Option<u32> {
        let (_, tag) = self.overflow.pop().expect("the queue has a first key");
        self.overflow_first = self.overflow.first().unwrap_or(u128::MAX);
        if self.overflow.has_turned() {
            // The slots are fetched first, since `prefetch` needs them to find further memory.
            let batch = || self.overflow.batch().map(|tag| &self.slots[tag.slot() as usize]);
            batch().for_each(|slot| _ = std::hint::black_box(slot.next));
            batch().for_each(|slot| prefetch(&slot.event));
        }
        let is_pending = self.slots[tag.slot() as usize].tag == tag;
        self.cancelled -= usize::from(!is_pending);
        is_pending.then_some(tag.slot())
    }

    /// Cancels a pending event.
    pub(crate) fn cancel(&mut self, slot: u32) {
        let Slot { at, ref mut tag, next, .. } = self.slots[slot as usize];
        assert!(*tag != EventTag::NONE, "only a pending event can be cancelled");
        *tag = EventTag::NONE;
        self.free.push(slot);
        if next == IN_OVERFLOW {
            return self.count_cancelled();
        }
        let bucket = self.bucket_number_of(at) as usize % BUCKETS;
        let mut before = self.ring.heads[bucket];
        if before == slot as u16 {
            return self.ring.pop_head(bucket, next);
        }
        while self.slots[usize::from(before)].next != slot as u16 {
            before = self.slots[usize::from(before)].next;
        }
        self.slots[usize::from(before)].next = next;
    }

    #[inline(never)]
    fn count_cancelled(&mut self) {
        self.cancelled += 1;
        if self.cancelled > 64 && self.cancelled * 2 > self.overflow.len() {
            self.overflow.retain(|tag| self.slots[tag.slot() as usize].tag == tag);
            (self.overflow_first, self.cancelled) = (self.overflow.first().unwrap_or(u128::MAX), 0);
        }
    }

    /// Returns the due time of the event in `slot`, if it is pending.
    pub(crate) fn due(&self, slot: u32) -> Option<Time> {
        let Slot { at, tag, .. } = self.slots[slot as usize];
        (tag != EventTag::NONE).then_some(at)
    }

    /// Iterates over the pending events in arbitrary order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Time, EventTag, &T)> {
        let pending = self.slots.iter().filter(|slot| slot.tag != EventTag::NONE);
        pending.map(|slot| (slot.at, slot.tag, &slot.event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{
        draws::{Draws, Purpose, below},
        ids::Seed,
    };
    use std::collections::BTreeMap;

    #[test]
    fn calendar_matches_a_sorted_map_at_every_size() {
        let mut calendar = CalendarQueue::new();
        let spans =
            |max_pending| [3, 5_000, 20_000_000, 3_000_000_000].map(|span| (max_pending, span));
        for (max_pending, span) in [1, 300, 3 * HEAP_MAX, 40].into_iter().flat_map(spans) {
            let key = Draws::new(Seed(max_pending as u64)).key(Purpose::Tie, [0; 4]);
            let mut model = BTreeMap::new();
            let mut now = 0;
            calendar.clear();
            for step in 0..60_000 {
                let draw = |word, bound| below(key.word(step, word), bound);
                let at = Time::from_nanos(now + draw(1, span));
                let class = [EventClass::Disk, EventClass::Timer][draw(2, 2) as usize];
                let fills = step < 40_000 && model.len() < max_pending;
                if draw(0, 10) < if fills { 7 } else { 2 } {
                    model
                        .insert((at, class, step), calendar.schedule(at, class, step.into(), step));
                } else if draw(3, 2) == 0 {
                    let first = model.first_entry().filter(|first| first.key().0 <= at);
                    let expected = first.map(|first| first.remove_entry().0);
                    let taken =
                        calendar.pop(at, |_| {}).map(|(at, slot)| (at, *calendar.event(slot)));
                    assert_eq!(taken, expected.map(|(at, _, event)| (at, event)));
                    now = taken.map_or(now, |(at, _)| at.as_nanos());
                } else if let Some((&removed, &slot)) = model.range((at, class, 0)..).next() {
                    assert_eq!(calendar.due(slot), Some(removed.0));
                    calendar.cancel(slot);
                    model.remove(&removed);
                }
            }
            assert_eq!(calendar.iter().count(), model.len());
            assert_eq!(calendar.slots.len() > HEAP_MAX, max_pending > HEAP_MAX);
            assert!(
                (max_pending, span) != (300, 5_000) || calendar.width_bits < WIDTH_BITS,
                "the bucket width must shrink after buckets overflow"
            );
        }
    }
}
