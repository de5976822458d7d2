//! A deduplication cache: a map that evicts its oldest entries by count or age.
//!
//! ```text
//!   insert(id, response) ──▶ [ (3, …) (4, …) (5, …) ]──▶ outside the window: evicted
//!   get(id) ──▶ Some(response): a duplicate        None: new, or already evicted
//! ```
//!
//! An idempotent receiver stores processed event ids or responses here. The guarantee holds only
//! within the window: a later duplicate is treated as new. The embedding protocol fills the cache
//! in `apply`, and ages come from timestamps in the records, so that replay evicts the same
//! entries.

use crate::{base::table::PagedMap, protocols::blocks::prelude::*};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

crate::settings! {
    /// The deduplication window.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Window")]
    pub enum DedupWindow {
        /// Keeps all entries.
        Forever,
        /// Keeps this many of the newest entries.
        Last(u32),
        /// Keeps entries for this duration, measured on the node's clock.
        For(Duration),
    }
}

impl DedupWindow {
    /// Returns the timestamp to log with an entry, or `None` unless the window is time-based.
    pub fn stamp<P: Protocol>(self, ctx: &mut Ctx<'_, P>) -> Option<Time> {
        matches!(self, Self::For(_)).then(|| ctx.now())
    }
}

/// A map that evicts entries outside its deduplication window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(deserialize = "K: Ord + Deserialize<'de>, V: Deserialize<'de>"))]
#[serde(rename = "Remembered")]
pub struct DedupCache<K, V> {
    window: DedupWindow,
    values: PagedMap<K, (V, Option<Time>)>,
    /// The keys in insertion order, oldest first.
    order: VecDeque<K>,
}

impl<K: Ord + Clone, V> DedupCache<K, V> {
    /// Creates an empty cache.
    pub fn new(window: DedupWindow) -> Self {
        Self { window, values: PagedMap::new(), order: VecDeque::new() }
    }

    /// Inserts a value and evicts entries outside the window. A live entry with the same key keeps
    /// its value and age.
    pub fn insert(&mut self, key: K, value: V, at: Option<Time>) {
        self.evict(at); // An expired entry for this key must not block the insert.
        if !self.values.contains_key(&key) {
            self.values.insert(key.clone(), (value, at));
            self.order.push_back(key);
        }
        self.evict(at);
    }

    /// Returns a key's value unless it has expired. `now` comes from [`DedupWindow::stamp`].
    pub fn get(&self, key: &K, now: Option<Time>) -> Option<&V> {
        let (value, at) = self.values.get(key)?;
        (!self.is_expired(*at, now)).then_some(value)
    }

    /// Returns the number of entries.
    pub(crate) fn len(&self) -> usize {
        self.values.len()
    }

    /// Returns the keys that inserting `key` would evict, the oldest first.
    fn evicted_by<'a>(&'a self, key: &'a K, now: Option<Time>) -> impl Iterator<Item = &'a K> {
        let new = (!self.values.contains_key(key)).then_some(key);
        let surplus = match self.window {
            DedupWindow::Last(max) => (self.len() + new.iter().len()).saturating_sub(max as usize),
            DedupWindow::Forever | DedupWindow::For(_) => 0,
        };
        let oldest_first = self.order.iter().chain(new).enumerate();
        let evicted = oldest_first.take_while(move |(index, key)| {
            *index < surplus || self.is_expired(self.values.get(key).and_then(|(_, at)| *at), now)
        });
        evicted.map(|(_, key)| key)
    }

    /// Tells stories which entries inserting `key` will evict. The insert itself happens in `apply`,
    /// which has no context.
    pub(crate) fn note_evictions<P: Protocol>(
        &self,
        key: &K,
        now: Option<Time>,
        describe: fn(K) -> Work,
        ctx: &mut Ctx<'_, P>,
    ) {
        if ctx.is_noting() {
            self.evicted_by(key, now).for_each(|evicted| ctx.note(|| describe(evicted.clone())));
        }
    }

    fn evict(&mut self, now: Option<Time>) {
        while let Some(key) = self.order.front() {
            let exceeds_count =
                matches!(self.window, DedupWindow::Last(max) if self.order.len() > max as usize);
            let at = self.values.get(key).and_then(|(_, at)| *at);
            if !exceeds_count && !self.is_expired(at, now) {
                break;
            }
            self.values.remove(key);
            self.order.pop_front();
        }
    }

    fn is_expired(&self, at: Option<Time>, now: Option<Time>) -> bool {
        let DedupWindow::For(span) = self.window else { return false };
        at.zip(now).is_some_and(|(at, now)| now.saturating_since(at) > span)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_window_evicts_in_insertion_order() {
        let mut cache = DedupCache::new(DedupWindow::Last(2));
        for key in [1, 2, 1, 3] {
            cache.insert(key, key * 10, None);
        }
        assert_eq!([1, 2, 3].map(|key| cache.get(&key, None).copied()), [None, Some(20), Some(30)]);
        assert_eq!(cache.len(), 2);
    }

    #[test]
    fn a_duplicate_is_detected_only_within_the_window() {
        let at = |millis| Some(Time::from_millis(millis));
        let mut cache = DedupCache::new(DedupWindow::For(Duration::from_millis(100)));
        cache.insert(1, "answer", at(5));
        assert_eq!(cache.get(&1, at(105)), Some(&"answer"));
        assert_eq!(cache.get(&1, at(106)), None);
        cache.insert(1, "anew", at(106));
        assert_eq!(cache.get(&1, at(107)), Some(&"anew"));
        cache.insert(2, "other", at(207));
        assert_eq!(cache.len(), 1);
    }
}
