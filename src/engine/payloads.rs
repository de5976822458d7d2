//! Payloads: the messages, records and timers of a world, which the core knows only by number.
//!
//! ```text
//!   Ctx<P> ──put(message)──▶ Store<P> ◀──take── World<P> ──▶ handler
//!      └── MessageSlot ──▶ Core: queue, inboxes, logs, held effects ──┘      compiled once
//! ```
//!
//! The core asks about a payload through [`Payloads`]: for its text, its digest, its facts. A core that is
//! generic over the protocol was rejected: each protocol would compile faults, disks and clients again, and
//! every queue would move whole messages.
//!
//! A slot has one owner, which takes or discards it: an event, a held effect, or a log. The list of a node's
//! timers borrows the slots of their events.

use super::{facts::Facts, protocol::Protocol};
use crate::base::{
    digest::{Digest, Fold, digest_after},
    ids::Topic,
};
use serde::Serialize;
use std::fmt::Debug;

/// Where a message is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct MessageSlot(pub(super) u32);

/// Where a record is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct RecordSlot(pub(super) u32);

/// Where a timer is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct TimerSlot(pub(super) u32);

/// Any of the three.
#[derive(Clone, Copy, Debug)]
pub(super) enum Payload {
    Message(MessageSlot),
    Record(RecordSlot),
    Timer(TimerSlot),
}

/// A timer that is set, and the slot of its event; `None` once it is due and waits in the inbox.
pub(super) type SetTimer = (TimerSlot, Option<u32>);

/// How many slots there are of messages, records and timers.
pub(super) type Extent = [usize; 3];

/// What the core may ask about payloads.
pub(super) trait Payloads {
    fn shown(&self, payload: Payload) -> &dyn Debug;
    fn digest_after(&self, before: Fold, payload: Payload) -> Digest;
    fn discard(&mut self, payload: Payload);
    fn copy(&mut self, message: MessageSlot) -> MessageSlot;
    fn topic(&self, message: MessageSlot) -> Topic;
    /// Brings a message into the cache, if its slot is in use.
    fn fetch(&self, message: MessageSlot);
    fn facts(&self, record: RecordSlot, facts: &mut Facts);
    /// The place of an equal timer among those that are set.
    fn find(&self, timer: TimerSlot, among: &[SetTimer]) -> Option<usize>;
    fn extent(&self) -> Extent;
    /// Drops all slots beyond an extent.
    fn truncate(&mut self, extent: Extent);
}

impl dyn Payloads {
    #[inline]
    pub(super) fn digest(&self, payload: Payload) -> Digest {
        self.digest_after(Fold::NEW, payload)
    }
}

/// What becomes of a slot that is taken or discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slots {
    /// It is used again.
    Reused,
    /// It keeps its value, for an explorer whose situations share slots.
    Kept,
}

/// The payloads of a protocol.
#[derive(Clone, Debug)]
pub(super) struct Store<P: Protocol> {
    pub(super) messages: Pool<P::Message>,
    pub(super) records: Pool<P::Record>,
    pub(super) timers: Pool<P::Timer>,
}

/// Values by slot.
#[derive(Clone, Debug)]
pub(super) struct Pool<T> {
    values: Vec<Option<T>>,
    free: Vec<u32>,
    slots: Slots,
}

const OWNED: &str = "a slot holds its value until its owner takes it";

impl<T: Clone> Pool<T> {
    fn new(slots: Slots) -> Self {
        Self { values: Vec::new(), free: Vec::new(), slots }
    }

    #[inline]
    pub(super) fn put(&mut self, value: T) -> u32 {
        let slot = self.free.pop().unwrap_or_else(|| self.grow());
        // A free slot is empty: there is nothing to look at, or to drop.
        std::mem::forget(self.values[slot as usize].replace(value));
        slot
    }

    #[inline(never)]
    fn grow(&mut self) -> u32 {
        self.values.push(None);
        self.values.len() as u32 - 1
    }

    #[inline]
    pub(super) fn get(&self, slot: u32) -> &T {
        self.values[slot as usize].as_ref().expect(OWNED)
    }

    #[inline]
    pub(super) fn take(&mut self, slot: u32) -> T {
        if self.slots == Slots::Kept {
            return self.cloned(slot);
        }
        self.free.push(slot);
        self.values[slot as usize].take().expect(OWNED)
    }

    #[inline(never)]
    pub(super) fn cloned(&self, slot: u32) -> T {
        self.get(slot).clone()
    }

    fn discard(&mut self, slot: u32) {
        if self.slots == Slots::Reused {
            let value = &mut self.values[slot as usize];
            assert!(value.is_some(), "{OWNED}");
            *value = None;
            self.free.push(slot);
        }
    }

    fn truncate(&mut self, len: usize) {
        self.values.truncate(len);
        self.free.clear();
    }
}

impl<P: Protocol> Store<P> {
    pub(super) fn new(slots: Slots) -> Self {
        Self { messages: Pool::new(slots), records: Pool::new(slots), timers: Pool::new(slots) }
    }

    /// The place of an equal timer among those that are set.
    #[inline]
    pub(super) fn position(&self, timer: &P::Timer, among: &[SetTimer]) -> Option<usize> {
        among.iter().rposition(|(set, _)| self.timers.get(set.0) == timer)
    }
}

impl<P: Protocol> Payloads for Store<P> {
    fn shown(&self, payload: Payload) -> &dyn Debug {
        match payload {
            Payload::Message(slot) => self.messages.get(slot.0),
            Payload::Record(slot) => self.records.get(slot.0),
            Payload::Timer(slot) => self.timers.get(slot.0),
        }
    }

    fn digest_after(&self, before: Fold, payload: Payload) -> Digest {
        match payload {
            Payload::Message(slot) => digest_after(before, self.messages.get(slot.0)),
            Payload::Record(slot) => digest_after(before, self.records.get(slot.0)),
            Payload::Timer(slot) => digest_after(before, self.timers.get(slot.0)),
        }
    }

    fn discard(&mut self, payload: Payload) {
        match payload {
            Payload::Message(slot) => self.messages.discard(slot.0),
            Payload::Record(slot) => self.records.discard(slot.0),
            Payload::Timer(slot) => self.timers.discard(slot.0),
        }
    }

    fn copy(&mut self, message: MessageSlot) -> MessageSlot {
        MessageSlot(self.messages.put(self.messages.cloned(message.0)))
    }

    fn topic(&self, message: MessageSlot) -> Topic {
        P::topic(self.messages.get(message.0))
    }

    fn fetch(&self, message: MessageSlot) {
        std::hint::black_box(self.messages.values[message.0 as usize].is_some());
    }

    fn facts(&self, record: RecordSlot, facts: &mut Facts) {
        P::facts(self.records.get(record.0), facts);
    }

    fn find(&self, timer: TimerSlot, among: &[SetTimer]) -> Option<usize> {
        self.position(self.timers.get(timer.0), among)
    }

    fn extent(&self) -> Extent {
        [self.messages.values.len(), self.records.values.len(), self.timers.values.len()]
    }

    fn truncate(&mut self, [messages, records, timers]: Extent) {
        self.messages.truncate(messages);
        self.records.truncate(records);
        self.timers.truncate(timers);
    }
}
