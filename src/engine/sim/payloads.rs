//! Storage for a protocol's messages, records and timers, which `Core` refers to by slot.
//!
//! ```text
//!   Ctx<P> ──put(message)──▶ PayloadStore<P> ◀──take── World<P> ──▶ handler
//!      └── MessageSlot ──▶ Core: queue, inboxes, logs, deferred effects ──┘      compiled once
//! ```
//!
//! `Core` obtains a payload's text, fields, digest and facts through [`Payloads`]. If it were generic,
//! faults, disks and clients would be compiled for each protocol, and queues would move whole
//! messages.
//!
//! Each slot has one owner, which takes or discards it: an event, a deferred effect or a log. A
//! node's timer set borrows the slots of the timer events.

use crate::{
    base::{
        debug_text::PositionNames,
        digest::{Digest, StableHasher, digest_after},
        payload_fields::PayloadFields,
    },
    engine::{
        events::facts::Facts,
        invariants::monitor::{Monitor, Notice},
        network::tcp::Segment,
        observe::watch::{Progress, Surroundings},
        prelude::*,
    },
};
use serde::Serialize;
use std::{any::Any, fmt::Debug};

/// A handle to a stored message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct MessageSlot(pub(crate) u32);

/// A handle to a stored record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RecordSlot(pub(crate) u32);

/// A handle to a stored timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct TimerSlot(pub(crate) u32);

/// A handle to a payload of any kind.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Payload {
    Message(MessageSlot),
    Record(RecordSlot),
    Timer(TimerSlot),
}

/// An active timer and the queue slot of its event; `None` once it has expired and is in the inbox.
pub(crate) type TimerEntry = (TimerSlot, Option<u32>);

/// The numbers of message, record and timer slots.
pub(crate) type SlotCounts = [usize; 3];

/// Type-erased access to a protocol's payloads.
pub(crate) trait Payloads {
    fn as_debug(&self, payload: Payload) -> &dyn Debug;
    fn as_any(&self, payload: Payload) -> &dyn Any;
    fn fields(&self, payload: Payload, positions: &[PositionNames]) -> PayloadFields;
    fn digest_after(&self, before: StableHasher, payload: Payload) -> Digest;
    fn discard(&mut self, payload: Payload);
    fn copy_message(&mut self, message: MessageSlot) -> MessageSlot;
    fn topic(&self, message: MessageSlot) -> Topic;
    fn segment(&self, from: NodeId, message: MessageSlot) -> Option<Segment>;
    fn facts(&self, record: RecordSlot, facts: &mut Facts);
    /// Returns the index of an equal timer in `timers`.
    fn find_timer(&self, timer: TimerSlot, timers: &[TimerEntry]) -> Option<usize>;
    /// Tells the protocol's invariants, if it has any.
    fn watch(&mut self, progress: Progress, run: &Surroundings<'_>);
    fn has_broken_assumption(&self) -> bool;
    fn slot_counts(&self) -> SlotCounts;
    /// Drops all slots beyond the given counts.
    fn truncate(&mut self, extent: SlotCounts);
}

impl dyn Payloads {
    #[inline]
    pub(crate) fn digest(&self, payload: Payload) -> Digest {
        self.digest_after(StableHasher::NEW, payload)
    }
}

/// The treatment of a slot whose value is taken or discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SlotPolicy {
    /// The slot is freed for reuse.
    Reused,
    /// The slot keeps its value, because the model checker's states share slots.
    Retained,
}

/// Storage for a protocol's messages, log records and timers.
#[derive(Clone, Debug)]
pub(crate) struct PayloadStore<P: Protocol> {
    pub(crate) messages: Slab<P::Message>,
    pub(crate) records: Slab<P::Record>,
    pub(crate) timers: Slab<P::Timer>,
    /// The protocol's invariants. They are here because they read its records.
    pub(crate) monitor: Option<Box<Monitor<P>>>,
}

impl<P: Protocol> PayloadStore<P> {
    /// Drops the protocol's values, so that the watchdog sees a destructor that blocks.
    pub(super) fn drop_watched(&mut self, section: &super::progress::Section) {
        crate::base::playground_module::not_in_playground();
        section.drop_each(self.messages.values.drain(..));
        section.drop_each(self.records.values.drain(..));
        section.drop_each(self.timers.values.drain(..));
        section.drop_each(self.monitor.take());
    }
}

/// A slab of values indexed by slot.
#[derive(Clone, Debug)]
pub(crate) struct Slab<T> {
    values: Vec<Option<T>>,
    free: Vec<u32>,
    policy: SlotPolicy,
}

const SLOT_INVARIANT: &str = "a slot holds its value until its owner takes it";

impl<T: Clone> Slab<T> {
    fn new(policy: SlotPolicy) -> Self {
        Self { values: Vec::new(), free: Vec::new(), policy }
    }

    #[inline]
    pub(crate) fn put(&mut self, value: T) -> u32 {
        let slot = self.free.pop().unwrap_or_else(|| self.grow());
        // A free slot holds `None`, so skip the drop check.
        std::mem::forget(self.values[slot as usize].replace(value));
        slot
    }

    #[inline(never)]
    fn grow(&mut self) -> u32 {
        self.values.push(None);
        self.values.len() as u32 - 1
    }

    #[inline]
    pub(crate) fn get(&self, slot: u32) -> &T {
        self.values[slot as usize].as_ref().expect(SLOT_INVARIANT)
    }

    /// Fetches a value into the CPU cache.
    #[inline]
    pub(crate) fn prefetch(&self, slot: u32) {
        std::hint::black_box(self.values[slot as usize].is_some());
    }

    #[inline]
    pub(crate) fn take(&mut self, slot: u32) -> T {
        if self.policy == SlotPolicy::Retained {
            return self.cloned(slot);
        }
        self.free.push(slot);
        self.values[slot as usize].take().expect(SLOT_INVARIANT)
    }

    #[inline(never)]
    pub(crate) fn cloned(&self, slot: u32) -> T {
        self.get(slot).clone()
    }

    fn discard(&mut self, slot: u32) {
        if self.policy == SlotPolicy::Reused {
            let value = &mut self.values[slot as usize];
            assert!(value.is_some(), "{SLOT_INVARIANT}");
            *value = None;
            self.free.push(slot);
        }
    }

    fn truncate(&mut self, len: usize) {
        self.values.truncate(len);
        self.free.clear();
    }
}

impl<P: Protocol> PayloadStore<P> {
    pub(crate) fn new(policy: SlotPolicy) -> Self {
        Self {
            messages: Slab::new(policy),
            records: Slab::new(policy),
            timers: Slab::new(policy),
            monitor: None,
        }
    }

    pub(crate) fn notify(&mut self, notice: Notice<'_, P>, run: &Surroundings<'_>) {
        if let Some(monitor) = &mut self.monitor {
            (monitor.hooks.notify)(monitor, notice, &self.records, run);
        }
    }

    /// Returns the index of an equal timer in `timers`.
    #[inline]
    pub(crate) fn position(&self, timer: &P::Timer, timers: &[TimerEntry]) -> Option<usize> {
        timers.iter().rposition(|(set, _)| self.timers.get(set.0) == timer)
    }
}

impl<P: Protocol> Payloads for PayloadStore<P> {
    fn as_any(&self, payload: Payload) -> &dyn Any {
        match payload {
            Payload::Message(slot) => self.messages.get(slot.0),
            Payload::Record(slot) => self.records.get(slot.0),
            Payload::Timer(slot) => self.timers.get(slot.0),
        }
    }

    fn as_debug(&self, payload: Payload) -> &dyn Debug {
        match payload {
            Payload::Message(slot) => self.messages.get(slot.0),
            Payload::Record(slot) => self.records.get(slot.0),
            Payload::Timer(slot) => self.timers.get(slot.0),
        }
    }

    fn fields(&self, payload: Payload, positions: &[PositionNames]) -> PayloadFields {
        match payload {
            Payload::Message(slot) => PayloadFields::of(self.messages.get(slot.0), positions),
            Payload::Record(slot) => PayloadFields::of(self.records.get(slot.0), positions),
            Payload::Timer(slot) => PayloadFields::of(self.timers.get(slot.0), positions),
        }
    }

    fn digest_after(&self, before: StableHasher, payload: Payload) -> Digest {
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

    fn copy_message(&mut self, message: MessageSlot) -> MessageSlot {
        MessageSlot(self.messages.put(self.messages.cloned(message.0)))
    }

    fn topic(&self, message: MessageSlot) -> Topic {
        P::topic(self.messages.get(message.0))
    }

    fn segment(&self, from: NodeId, message: MessageSlot) -> Option<Segment> {
        P::segment(from, self.messages.get(message.0))
    }

    fn facts(&self, record: RecordSlot, facts: &mut Facts) {
        P::facts(self.records.get(record.0), facts);
    }

    fn find_timer(&self, timer: TimerSlot, timers: &[TimerEntry]) -> Option<usize> {
        self.position(self.timers.get(timer.0), timers)
    }

    fn watch(&mut self, progress: Progress, run: &Surroundings<'_>) {
        self.notify(Notice::Progress(progress), run);
    }

    fn has_broken_assumption(&self) -> bool {
        self.monitor.as_ref().is_some_and(|monitor| monitor.checks.is_discarded)
    }

    fn slot_counts(&self) -> SlotCounts {
        [self.messages.values.len(), self.records.values.len(), self.timers.values.len()]
    }

    fn truncate(&mut self, [messages, records, timers]: SlotCounts) {
        self.messages.truncate(messages);
        self.records.truncate(records);
        self.timers.truncate(timers);
    }
}
