//! An event store: versioned streams within one globally ordered log.
//!
//! ```text
//!   stream 7   v1 ── v2 ──────── v3            appends carry an expected version
//!   stream 9         v1 ── v2                  commands are deduplicated by id
//!   position    1    2  3   4     5            subscribers resume from their last position
//!                        └ reserved: `settled` stays below it until its transaction ends
//! ```
//!
//! The embedding protocol validates appends, embeds [`StoredEvent`] in its records and forces them.
//! Like a database sequence, a position is reserved when a transaction begins, so positions can
//! commit out of order. A subscriber that tracks only the highest position then skips events.
//! Assigning positions at commit time would require a single writer, which few databases have.
//!
//! Limits: events are never removed. An uncommitted position may be reused after a crash.

use crate::{
    base::{
        debug_text::{debug_state, debug_text},
        table::PagedMap,
    },
    protocols::blocks::prelude::*,
};
use serde::{Deserialize, Serialize};
use std::ops::Bound;

/// An event with its stream version and global position.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Stored")]
pub struct StoredEvent<E> {
    /// The position in the global log, starting at 1. Positions may have gaps.
    pub position: u64,
    /// The stream that the event belongs to.
    pub stream: u32,
    /// The version within the stream, starting at 1.
    pub version: u64,
    /// The id of the command that produced the event.
    pub command: u64,
    /// The event payload.
    pub event: E,
}

debug_text!(StoredEvent<E> {
    Self { position, stream, version, command, event } =>
        "(stream {stream:?}, version {version:?}, {event:?}, position {position:?}, command {})",
        unpacked(*command, 40);
});

/// The event store of one node.
#[derive(Clone, Serialize)]
pub struct EventLog<E> {
    // Replayed from the node's log.
    events: PagedMap<u64, StoredEvent<E>>,
    /// The positions of each stream, in the order of its versions.
    streams: Table<u32, List<u64>>,
    /// The position of the event that each command produced.
    commands: PagedMap<u64, u64>,
    /// The greatest position that has an event.
    last: u64,
    // Lost in a crash.
    /// The positions reserved by open transactions.
    reserved: Table<u64, ()>,
}

debug_state!(EventLog<E> {
    events, streams,
    commands =>
        mapped(commands.iter(), |(id, at)| format!("{}: {at}", unpacked(*id, 40))),
    last, reserved,
});

impl<E> Default for EventLog<E> {
    fn default() -> Self {
        Self {
            events: PagedMap::default(),
            streams: Table::new(),
            commands: PagedMap::default(),
            last: 0,
            reserved: Table::new(),
        }
    }
}

/// Reserving positions and appending events.
impl<E: Clone> EventLog<E> {
    /// Reserves the next position for a new transaction.
    pub fn begin(&mut self) -> u64 {
        let position = self.reserved() + 1;
        self.reserved.insert(position, ());
        position
    }

    /// Releases a reserved position when its transaction commits or aborts.
    pub fn end(&mut self, position: u64) {
        self.reserved.remove(&position);
    }

    /// Inserts a logged event. Call it from the embedding protocol's `apply`.
    pub fn insert(&mut self, stored: StoredEvent<E>) {
        if self.events.get(&stored.position).is_none() {
            self.streams.entry_or_default(stored.stream).push(stored.position);
            self.commands.insert(stored.command, stored.position);
        }
        self.last = self.last.max(stored.position);
        self.events.insert(stored.position, stored);
    }
}

/// Reading streams and the global log.
impl<E: Clone> EventLog<E> {
    /// Returns a stream's current version, which is its number of events.
    pub fn version(&self, stream: u32) -> u64 {
        let last = self.streams.get(&stream).and_then(|positions| positions.last());
        last.and_then(|position| self.events.get(position)).map_or(0, |stored| stored.version)
    }

    /// All streams that have an event.
    pub fn streams(&self) -> impl Iterator<Item = u32> {
        self.streams.keys().copied()
    }

    /// Returns the event that a command produced, if it was committed.
    pub fn of_command(&self, command: u64) -> Option<&StoredEvent<E>> {
        self.events.get(self.commands.get(&command)?)
    }

    /// The events of a stream, in the order of their versions.
    pub fn stream(&self, stream: u32) -> impl DoubleEndedIterator<Item = &StoredEvent<E>> {
        self.positions(stream).iter().filter_map(|position| self.events.get(position))
    }

    /// Like [`Self::stream`], but without the first `skipped` events, which cost nothing.
    pub(crate) fn stream_from(
        &self,
        stream: u32,
        skipped: usize,
    ) -> impl Iterator<Item = &StoredEvent<E>> {
        self.events.get_each(self.positions(stream).get(skipped..).unwrap_or_default())
    }

    fn positions(&self, stream: u32) -> &[u64] {
        self.streams.get(&stream).map_or(&[], |list| list)
    }

    /// Returns the events after a position, in order.
    pub fn after(&self, position: u64) -> impl Iterator<Item = &StoredEvent<E>> {
        self.events.range_from(Bound::Excluded(&position)).map(|(_, stored)| stored)
    }

    /// The greatest position that has an event.
    pub fn last(&self) -> u64 {
        self.last
    }

    /// The greatest position that has an event or an open transaction.
    pub fn reserved(&self) -> u64 {
        self.reserved.last().map_or(self.last, |(open, ())| self.last.max(*open))
    }

    /// Returns the position up to which the log is final and safe for subscribers to read.
    pub fn settled(&self) -> u64 {
        self.reserved.first().map_or(self.last, |(open, ())| self.last.min(open - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stores `event` at `position` in the log, as the next version of `stream`.
    fn append(log: &mut EventLog<char>, position: u64, stream: u32, command: u64, event: char) {
        let version = log.version(stream) + 1;
        log.end(position);
        log.insert(StoredEvent { position, stream, version, command, event });
    }

    #[test]
    fn streams_have_versions_and_commands_are_found_by_id() {
        let mut log = EventLog::default();
        for (command, stream, event) in [(10, 7, 'a'), (11, 9, 'b'), (12, 7, 'c')] {
            let position = log.begin();
            append(&mut log, position, stream, command, event);
        }
        let events: String = log.stream(7).map(|stored| stored.event).collect();
        assert_eq!((events.as_str(), log.version(7), log.version(8)), ("ac", 2, 0));
        let version = |command| log.of_command(command).map(|stored| stored.version);
        assert_eq!([version(12), version(13)], [Some(2), None]);
    }

    #[test]
    fn a_reserved_position_blocks_subscribers_until_it_is_filled() {
        let mut log = EventLog::default();
        let early = log.begin();
        let late = log.begin();
        append(&mut log, late, 7, 1, 'b');
        assert_eq!((log.last(), log.settled()), (2, 0));
        append(&mut log, early, 9, 2, 'a');
        assert_eq!((log.last(), log.settled()), (2, 2));
        let events: String = log.after(0).map(|stored| stored.event).collect();
        assert_eq!(events, "ab");
        assert_eq!(log.after(1).count(), 1);
    }
}
