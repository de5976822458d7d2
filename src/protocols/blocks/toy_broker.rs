//! A minimal broker: one event log with many publishers and readers.
//!
//! ```text
//!   publisher                    broker                      reader
//!      ├── Publish(id, event) ─────▶│                           │
//!      │                            ● force Appended, grouped   │
//!      │◀────────── Published(id) ──┤                           │
//!      │                            │◀───────── Fetch(offset) ──┤
//!      │                            ├── Batch(offset, events) ─▶│
//! ```
//!
//! Publishers retry until acknowledged and readers track their own offsets, so the broker keeps no
//! per-client state. A duplicate id is acknowledged without being appended, and offsets are stable.
//! Appends use group commit; responses wait for the sync, so readers never see an event that a
//! crash could lose.
//!
//! The `Relay` protocol uses this block as the smallest example of embedding. For consumer groups,
//! retention or dead letters, use `blocks/broker.rs`.
//!
//! Limits: one node, one topic, no retention; every id ever seen is kept.
//! After Kreps, Narkhede & Rao (2011), Kafka, whose readers also pull and keep their own offset.

use crate::{
    base::{debug_text::debug_text, ids::Topic, table::Set},
    engine::api::protocol::Logged,
    protocols::blocks::prelude::*,
};
use serde::{Deserialize, Serialize};

/// The maximum number of events in a batch.
const BATCH_MAX: usize = 16;

/// The messages between the broker and its clients.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message<E> {
    /// Asks the broker to append an event.
    Publish {
        /// The deduplication key.
        id: u64,
        /// The event.
        event: E,
    },
    /// Acknowledges that the event with this id is stored.
    Published(u64),
    /// Requests the events starting at an offset.
    Fetch {
        /// The zero-based offset of the first requested event.
        offset: u64,
    },
    /// The response to `Fetch`.
    Batch {
        /// The requested offset.
        offset: u64,
        /// Events in the order of the log; none when there is nothing new.
        events: Vec<E>,
    },
}

debug_text!(Message<E> {
    Self::Publish { id, event } => "Publish(id {id:?}, {event:?})";
    Self::Published(id) => "Published(id {id:?})";
    Self::Fetch { offset } => "Fetch(offset {offset:?})";
    Self::Batch { offset, events } => "Batch(offset {offset:?}, {events:?})";
});

/// The broker's log records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record<E> {
    /// The next event of the log.
    Appended {
        /// The deduplication key.
        id: u64,
        /// The event.
        event: E,
    },
}

/// The conversions that a protocol needs to embed the broker.
pub trait Host<E>: Protocol<Message: From<Message<E>>, Record: From<Record<E>>> {}

impl<E, P> Host<E> for P where P: Protocol<Message: From<Message<E>>, Record: From<Record<E>>> {}

/// The state of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Broker<E> {
    // Replayed from the log.
    events: Vec<E>,
    appended_ids: Set<u64>,
}

impl<E> Default for Broker<E> {
    fn default() -> Self {
        Self { events: Vec::new(), appended_ids: Set::new() }
    }
}

impl<E: Clone> Broker<E> {
    /// Handles a message to the broker. `durable` is the embedding protocol's step for syncing an
    /// append.
    ///
    /// # Panics
    /// If the message is a response.
    pub fn on_message<P: Host<E>>(
        &mut self,
        from: NodeId,
        message: Message<E>,
        force_step: P::Step,
        ctx: &mut Ctx<'_, P>,
    ) {
        match message {
            Message::Publish { id, event } => self.on_publish(from, id, event, force_step, ctx),
            Message::Fetch { offset } => self.on_fetch(from, offset, ctx),
            Message::Published(_) | Message::Batch { .. } => unreachable!("not a request"),
        }
    }

    /// Applies a log record.
    pub fn apply(&mut self, record: Logged<Record<E>>) {
        let Record::Appended { id, event } = record.into_inner();
        self.appended_ids.insert(id);
        self.events.push(event);
    }

    fn on_publish<P: Host<E>>(
        &mut self,
        from: NodeId,
        id: u64,
        event: E,
        force_step: P::Step,
        ctx: &mut Ctx<'_, P>,
    ) {
        if !self.appended_ids.contains(&id) {
            self.apply(ctx.force_grouped(force_step, Record::Appended { id, event }));
        }
        ctx.send(from, Message::Published(id));
    }

    fn on_fetch<P: Host<E>>(&self, from: NodeId, offset: u64, ctx: &mut Ctx<'_, P>) {
        let skipped = usize::try_from(offset).unwrap_or(usize::MAX);
        let events = self.events.iter().skip(skipped).take(BATCH_MAX).cloned().collect();
        ctx.send(from, Message::Batch { offset, events });
    }
}

impl<E> Message<E> {
    /// Returns the message's correlation key, derived from its event id or offset.
    pub fn topic(&self) -> Topic {
        match self {
            Self::Publish { id, .. } | Self::Published(id) => Topic(id + 1),
            Self::Fetch { offset } | Self::Batch { offset, .. } => Topic(offset + 1),
        }
    }
}
