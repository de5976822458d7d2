//! The agenda: pending events in their slots, and which of them comes next.
//!
//! ```text
//!   put ──▶ slot ──▶ key ──▶ Tournament          up to 2,048 slots
//!                        └─▶ Queue, as a wheel   beyond, until the run ends
//! ```
//!
//! Most events schedule another one. So the slot of an event that was taken stays *vacant* in the
//! tournament, and the next `put` replays its matches once for both.

use super::{
    Class, MANY, Queue, Tag,
    tournament::{EMPTY, Tournament},
};
use crate::base::time::Time;

/// Pending events of type `T`, by time, class and a number that orders the rest.
#[derive(Clone, Debug)]
pub(crate) struct Agenda<T> {
    slots: Vec<Slot<T>>,
    free: Vec<u32>,
    /// A free slot whose key is still in the tournament.
    vacant: Option<u32>,
    few: Tournament,
    many: Queue,
    /// How many keys in `many` are cancelled.
    dead: usize,
}

#[derive(Clone, Copy, Debug)]
struct Slot<T> {
    at: Time,
    /// `Tag::NONE` while it is free.
    tag: Tag,
    event: T,
}

impl<T: Default> Agenda<T> {
    pub(crate) fn new() -> Self {
        let (few, many) = Default::default();
        Self { slots: Vec::new(), free: Vec::new(), vacant: None, few, many, dead: 0 }
    }

    /// Forgets all events and keeps the memory.
    pub(crate) fn clear(&mut self) {
        self.slots.clear();
        self.free.clear();
        self.few.clear();
        self.many.clear();
        (self.vacant, self.dead) = (None, 0);
    }

    #[inline]
    fn has_many(&self) -> bool {
        self.slots.len() > MANY
    }

    /// Schedules an event and answers its slot.
    #[inline(always)]
    pub(crate) fn put(&mut self, at: Time, (class, order): (Class, u64), event: T) -> u32 {
        let slot = self.vacant.take().or_else(|| self.free.pop()).unwrap_or_else(|| self.grow());
        let tag = Tag::new(class, order, slot);
        self.slots[slot as usize] = Slot { at, tag, event };
        if self.has_many() {
            self.put_among_many(at, tag);
        } else {
            self.few.set(slot, u128::from(at.as_nanos()) << 64 | u128::from(tag.0));
        }
        slot
    }

    #[inline(never)]
    fn put_among_many(&mut self, at: Time, tag: Tag) {
        self.many.push(at, tag);
    }

    /// One more slot, when all are in use.
    #[inline(never)]
    fn grow(&mut self) -> u32 {
        let slot = self.slots.len();
        if slot == MANY {
            self.slots.iter().for_each(|slot| self.many.push(slot.at, slot.tag));
        } else if slot == self.few.slots() {
            self.few.grow();
        }
        self.slots.push(Slot { at: Time::ZERO, tag: Tag::NONE, event: T::default() });
        slot as u32
    }

    /// Takes the first event unless it is due after `end`. Among thousands, `fetch` sees events shortly
    /// before their turn, many in a row, so that their misses of the cache overlap.
    #[inline(always)]
    pub(crate) fn take(&mut self, end: Time, fetch: impl Fn(&T)) -> Option<(Time, &T)> {
        let slot =
            if self.has_many() { self.first_of_many(end, fetch) } else { self.first_of_few(end) };
        let slot = &mut self.slots[slot? as usize];
        slot.tag = Tag::NONE;
        Some((slot.at, &slot.event))
    }

    #[inline(always)]
    fn first_of_few(&mut self, end: Time) -> Option<u32> {
        if let Some(slot) = self.vacant {
            self.few.set(slot, EMPTY);
            self.free.push(slot);
        }
        let key = self.few.least();
        let tag = Tag(key as u64);
        let is_due = tag != Tag::NONE && (key >> 64) as u64 <= end.as_nanos();
        self.vacant = is_due.then_some(tag.slot());
        self.vacant
    }

    #[inline(never)]
    fn first_of_many(&mut self, end: Time, fetch: impl Fn(&T)) -> Option<u32> {
        loop {
            let (_, tag) = self.many.pop_until(end)?;
            if self.many.has_turned() {
                self.many.batch().for_each(|tag| fetch(&self.slots[tag.slot() as usize].event));
            }
            if self.slots[tag.slot() as usize].tag == tag {
                self.free.push(tag.slot());
                return Some(tag.slot());
            }
            self.dead -= 1; // Cancelled, and perhaps used again since.
        }
    }

    /// Cancels a pending event.
    #[inline]
    pub(crate) fn cancel(&mut self, slot: u32) {
        let tag = std::mem::replace(&mut self.slots[slot as usize].tag, Tag::NONE);
        assert!(tag != Tag::NONE, "only a pending event can be cancelled");
        if self.has_many() {
            self.cancel_among_many(slot);
        } else if let Some(other) = self.vacant.replace(slot) {
            self.few.set(other, EMPTY);
            self.free.push(other);
        }
    }

    #[inline(never)]
    fn cancel_among_many(&mut self, slot: u32) {
        self.free.push(slot);
        self.dead += 1;
        if self.dead > 64 && self.dead * 2 > self.many.len() {
            self.many.retain(|tag| self.slots[tag.slot() as usize].tag == tag);
            self.dead = 0;
        }
    }

    /// When the event in a slot is due.
    pub(crate) fn due(&self, slot: u32) -> Option<Time> {
        let Slot { at, tag, .. } = self.slots[slot as usize];
        (tag != Tag::NONE).then_some(at)
    }

    /// The pending events with their times and tags, in no order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Time, Tag, &T)> {
        let pending = self.slots.iter().filter(|slot| slot.tag != Tag::NONE);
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
    fn events_come_as_from_a_sorted_map_among_few_and_among_thousands() {
        let mut agenda = Agenda::new();
        for most in [1, 5, 300, 3 * MANY, 40] {
            let key = Draws::new(Seed(most as u64)).key(Purpose::Tie, [0; 4]);
            let (mut model, mut now) = (BTreeMap::new(), 0);
            agenda.clear();
            for step in 0..60_000 {
                let draw = |word, bound| below(key.word(step, word), bound);
                let at = Time::from_nanos(now + draw(1, 5_000));
                let class = [Class::Disk, Class::Timer][draw(2, 2) as usize];
                let fills = step < 40_000 && model.len() < most;
                if draw(0, 10) < if fills { 7 } else { 2 } {
                    model.insert((at, class, step), agenda.put(at, (class, step.into()), step));
                } else if draw(3, 2) == 0 {
                    let first = model.first_entry().filter(|first| first.key().0 <= at);
                    let expected = first.map(|first| first.remove_entry().0);
                    let taken = agenda.take(at, |_| {}).map(|(at, event)| (at, *event));
                    assert_eq!(taken, expected.map(|(at, _, event)| (at, event)));
                    now = taken.map_or(now, |(at, _)| at.as_nanos());
                } else if let Some((&gone, &slot)) = model.range((at, class, 0)..).next() {
                    assert_eq!(agenda.due(slot), Some(gone.0));
                    agenda.cancel(slot);
                    model.remove(&gone);
                }
            }
            assert_eq!(agenda.iter().count(), model.len());
            assert_eq!(agenda.has_many(), most > MANY);
        }
    }
}
