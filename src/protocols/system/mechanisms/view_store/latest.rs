//! A map that keeps the latest event's value for each key: a last-writer-wins register per key.
//!
//! ```text
//!   version 2 ──▶ stored     version 1 ──▶ stale     delete, version 3 ──▶ tombstone
//! ```
//!
//! Ranks are a total order, so the winner does not depend on the order of arrival, and a
//! redelivered event never outranks itself.

use super::{ViewEvent, integer, settings::Ordering};
use crate::base::{symbol::LOG_POSITION, time::Time};
use serde::Serialize;
use std::{collections::BTreeMap, ops::RangeBounds};

/// The position of an event among those of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Rank {
    version: i64,
    at: Time,
    id: u64,
}

impl Rank {
    /// An event without a version has version 0. The position of its commit takes precedence.
    pub(super) fn by_version(event: &ViewEvent) -> Self {
        let version =
            integer(&event.fields, *LOG_POSITION).or_else(|| integer(&event.fields, "version"));
        Self { version: version.unwrap_or(0), ..Self::by_time(event) }
    }

    pub(super) fn by_time(event: &ViewEvent) -> Self {
        Self { version: 0, at: event.at, id: event.id }
    }
}

#[derive(Clone, Debug, Serialize)]
struct Entry<V> {
    rank: Rank,
    partition: u16,
    /// `None` in a tombstone.
    value: Option<V>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct LatestMap<K, V>(BTreeMap<K, Entry<V>>);

impl<K, V> Default for LatestMap<K, V> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Copy + Ord, V> LatestMap<K, V> {
    pub(super) fn accepts(&self, ordering: Ordering, key: K, rank: Rank) -> bool {
        ordering == Ordering::Arrival || self.0.get(&key).is_none_or(|entry| entry.rank < rank)
    }

    /// Stores the value, or deletes the key if the event is a delete.
    pub(super) fn write(
        &mut self,
        ordering: Ordering,
        key: K,
        rank: Rank,
        event: &ViewEvent,
        value: V,
    ) {
        if event.is_delete && ordering != Ordering::Version {
            self.0.remove(&key);
        } else {
            let value = (!event.is_delete).then_some(value);
            self.0.insert(key, Entry { rank, partition: event.partition, value });
        }
    }

    pub(super) fn get(&self, key: K) -> Option<&V> {
        self.0.get(&key)?.value.as_ref()
    }

    /// Iterates over the keys in a range that are not deleted.
    pub(super) fn keys(&self, range: impl RangeBounds<K>) -> impl Iterator<Item = K> {
        self.0.range(range).filter(|(_, entry)| entry.value.is_some()).map(|(key, _)| *key)
    }

    pub(super) fn clear_partition(&mut self, partition: u16) {
        self.0.retain(|_, entry| entry.partition != partition);
    }
}
