//! The broker's durable state: partition logs, committed offsets and producer sequence numbers.
//!
//! ```text
//!   logs[p]       first ─▶ [ e4 e5 e6 e7 ]      e0‥e3 dropped by retention
//!   committed[g, p] ────────────▲               the group's next event
//!   sequences[producer, p]  attempts[g, p]      last sequence number · failures of the next event
//! ```
//!
//! The state changes only by applying records, so replay reproduces it. For the same reason,
//! retention drops events only when a checkpoint is built.
//!
//! Limits: the sequence number of each producer and partition is kept forever. A checkpoint
//! enters the trace hash with every retained event, so its cost grows unless retention is limited.

use super::{
    GroupId, Offset, Partition, Position, ProducerId, Record, Retention, TopicId, UnreadPolicy,
    notation::sequence_text, shared_log::SharedLog,
};
use crate::{base::debug_text::debug_state, protocols::blocks::prelude::*};
use serde::{Deserialize, Serialize};

/// One event in its partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry<E> {
    /// The event.
    pub event: E,
    /// The append time. Set only with age-based retention.
    pub at: Option<Time>,
    /// The source of the event, if it is a dead letter.
    pub origin: Option<DeadLetterOrigin>,
}

/// The source of a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Origin")]
pub struct DeadLetterOrigin {
    /// The group that failed to process the event.
    pub group: GroupId,
    /// The event's original position.
    pub at: Position,
}

/// The retained events of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Log")]
struct PartitionLog<E> {
    first: Offset,
    entries: SharedLog<Entry<E>>,
}

/// The broker state that is rebuilt from the log.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Kept")]
pub struct DurableState<E> {
    logs: Table<Partition, PartitionLog<E>>,
    sequences: Table<(ProducerId, Partition), u64>,
    subscribed: Table<GroupId, List<TopicId>>,
    committed: Table<(GroupId, Partition), Offset>,
    attempts: Table<(GroupId, Partition), (Offset, u16)>,
    /// The number of records since the last checkpoint.
    records: u32,
}

debug_state!(DurableState<E> {
    logs,
    sequences => mapped(sequences.iter(), |(key, last)| {
        format!("{key:?}: {}", sequence_text(*last))
    }),
    subscribed,
    committed,
    attempts,
    records,
});

impl<E> Default for DurableState<E> {
    fn default() -> Self {
        Self {
            logs: Table::new(),
            sequences: Table::new(),
            subscribed: Table::new(),
            committed: Table::new(),
            attempts: Table::new(),
            records: 0,
        }
    }
}

impl<E> PartitionLog<E> {
    fn end(&self) -> Offset {
        Offset(self.first.0 + self.entries.len() as u64)
    }

    fn get(&self, offset: Offset) -> Option<&Entry<E>> {
        self.entries.get(usize::try_from(offset.0.checked_sub(self.first.0)?).ok()?)
    }
}

impl<E> DurableState<E> {
    /// Returns the retained events of all partitions.
    pub(crate) fn all_events(&self) -> impl Iterator<Item = &E> {
        let entries = self.logs.keys().flat_map(|partition| self.events(*partition));
        entries.map(|(_, entry)| &entry.event)
    }

    /// Returns the retained events of a partition, with their offsets.
    pub fn events(&self, partition: Partition) -> impl Iterator<Item = (Offset, &Entry<E>)> {
        let log = self.logs.get(&partition);
        let first = log.map_or(0, |log| log.first.0);
        let entries = log.into_iter().flat_map(|log| log.entries.iter_from(0));
        entries.enumerate().map(move |(nth, entry)| (Offset(first + nth as u64), entry))
    }

    /// The offset of the first event of a partition that retention has not dropped.
    pub fn first(&self, partition: Partition) -> Offset {
        self.logs.get(&partition).map_or(Offset(0), |log| log.first)
    }

    /// The offset that the next event of a partition will have.
    pub fn end(&self, partition: Partition) -> Offset {
        self.logs.get(&partition).map_or(Offset(0), PartitionLog::end)
    }

    /// Returns a group's committed offset in a partition.
    pub fn committed(&self, group: GroupId, partition: Partition) -> Offset {
        let sort_key =
            |(group, of): &(GroupId, Partition)| u64::from(group.0) << 32 | of.sort_key();
        self.committed.get_by(&(group, partition), sort_key).copied().unwrap_or_default()
    }

    /// Returns the number of times that a group has failed to process an event.
    pub fn attempts(&self, group: GroupId, at: Position) -> u16 {
        match self.attempts.get(&(group, at.partition)) {
            Some(&(offset, attempts)) if offset == at.offset => attempts,
            _ => 0,
        }
    }

    /// Returns a group's topics, or `None` if it has never subscribed.
    pub(super) fn topics(&self, group: GroupId) -> Option<&[TopicId]> {
        self.subscribed.get(&group).map(|topics| &topics[..])
    }

    /// Returns the number of groups that have ever subscribed.
    pub(super) fn subscribed_groups(&self) -> usize {
        self.subscribed.len()
    }

    pub(super) fn sequence(&self, producer: ProducerId, partition: Partition) -> u64 {
        self.sequences.get(&(producer, partition)).copied().unwrap_or_default()
    }

    /// Returns the number of records logged since the last checkpoint.
    pub fn records(&self) -> u32 {
        self.records
    }

    /// Drops the oldest events that exceed the retention limits. `unread` determines whether events
    /// that a consumer group has not read are dropped too.
    pub(super) fn apply_retention(
        &mut self,
        retention: Retention,
        unread: UnreadPolicy,
        now: Option<Time>,
    ) {
        self.records = 0;
        let oldest = now.zip(retention.age_max()).map(|(now, age)| now.saturating_sub(age));
        let Self { logs, subscribed, committed, .. } = self;
        for (partition, log) in logs {
            if partition.topic == TopicId::DEAD_LETTERS {
                continue;
            }
            let readers = subscribed.iter().filter(|(_, topics)| topics.contains(&partition.topic));
            let done = readers.map(|(group, _)| {
                committed.get(&(*group, *partition)).copied().unwrap_or_default()
            });
            let floor = match unread {
                UnreadPolicy::Keep => Some(done.min().unwrap_or_default()), // No subscriber: keep all.
                UnreadPolicy::Drop => None,
            };
            while let Some(entry) = log.entries.get(0) {
                let exceeds_count =
                    retention.events_max().is_some_and(|max| max < log.entries.len() as u64);
                let exceeds_age = entry.at.zip(oldest).is_some_and(|(at, oldest)| at < oldest);
                if !(exceeds_count || exceeds_age) || floor.is_some_and(|floor| floor <= log.first)
                {
                    break;
                }
                log.entries.drop_first();
                log.first.0 += 1;
            }
        }
    }
}

impl<E: Clone> DurableState<E> {
    /// Returns up to `count_max` events starting at `from`.
    pub(super) fn read(&self, from: Position, count_max: u16) -> Vec<E> {
        let Some(log) = self.logs.get(&from.partition) else { return Vec::new() };
        let skipped = from.offset.0.saturating_sub(log.first.0);
        let skipped = usize::try_from(skipped).unwrap_or(usize::MAX);
        let entries = log.entries.iter_from(skipped).take(usize::from(count_max));
        entries.map(|entry| entry.event.clone()).collect()
    }

    /// Applies a log record.
    pub(super) fn redo(&mut self, record: Record<E>) {
        self.records += 1;
        match record {
            Record::Appended { partition, stamp, at, event } => {
                let last_sequence = self.sequences.entry_or_default((stamp.producer, partition));
                *last_sequence = stamp.sequence.max(*last_sequence);
                self.append(partition, Entry { event, at, origin: None });
            }
            Record::Subscribed { group, topics } => {
                _ = self.subscribed.insert(group, topics.into());
            }
            Record::Committed { group, done } => self.commit(group, done),
            Record::Attempted { group, at, attempts } => {
                self.attempts.insert((group, at.partition), (at.offset, attempts));
            }
            Record::DeadLettered { group, at } => self.dead_letter(group, at),
            Record::Checkpoint(snapshot) => *self = snapshot,
        }
    }

    fn append(&mut self, partition: Partition, entry: Entry<E>) {
        let empty = || PartitionLog { first: Offset(0), entries: SharedLog::new() };
        self.logs.or_insert_with(partition, empty).entries.push(entry);
    }

    fn commit(&mut self, group: GroupId, done: Position) {
        let key = (group, done.partition);
        let committed = self.committed.entry_or_default(key);
        *committed = done.offset.max(*committed);
        if self.attempts.get(&key).is_some_and(|(offset, _)| *offset < done.offset) {
            self.attempts.remove(&key);
        }
    }

    fn dead_letter(&mut self, group: GroupId, at: Position) {
        let entry = self.logs.get(&at.partition).and_then(|log| log.get(at.offset)).cloned();
        if let Some(entry) = entry {
            let dead_letters = Partition { topic: TopicId::DEAD_LETTERS, number: 0 };
            self.append(
                dead_letters,
                Entry { origin: Some(DeadLetterOrigin { group, at }), ..entry },
            );
        }
        self.commit(group, at.next());
    }
}
