//! The time-series store: each key's count and total in tumbling windows of event time.
//!
//! ```text
//!   │ window 0 │ window 1 │ window 2 │
//!              └─ allowed_lateness ─▶ ▲ watermark: the latest event time; window 0 is closed
//! ```
//!
//! The watermark spans all partitions, so the events of a lagging partition can be late. Adding is
//! not idempotent: with `on_duplicate: Count`, a redelivery counts twice.
//!
//! Limits: the store is append-only and ignores deletes.

use super::{Aggregate, Store, ViewEvent, ViewSettings, integer, one_field, settings::OnDuplicate};
use crate::{base::order::CollectTree as _, protocols::system::prelude::*};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct TimeSeriesStore {
    /// By key, window and partition. Partitions are kept apart so that one can be cleared.
    buckets: BTreeMap<(Scalar, i64, u16), Aggregate>,
    /// The partition of each counted event, by id. Empty if duplicates are counted.
    counted: BTreeMap<u64, u16>,
    /// The latest event time of each partition.
    latest: BTreeMap<u16, Time>,
}

fn window_of(settings: &ViewSettings, at: Time) -> i64 {
    (at.as_nanos() / settings.window_nanos()) as i64
}

impl TimeSeriesStore {
    fn is_late(&self, settings: &ViewSettings, event: &ViewEvent) -> bool {
        let Some(lateness) = settings.allowed_lateness else { return false };
        let watermark = self.latest.values().copied().max().unwrap_or_default();
        window_of(settings, event.at) < window_of(settings, watermark.saturating_sub(lateness))
    }
}

impl Store for TimeSeriesStore {
    fn accepts(&self, settings: &ViewSettings, event: &ViewEvent) -> bool {
        !event.is_delete
            && event.fields.get(settings.key).is_some()
            && !self.counted.contains_key(&event.id)
            && !self.is_late(settings, event)
    }

    fn apply(&mut self, settings: &ViewSettings, event: &ViewEvent) {
        let Some(key) = event.fields.get(settings.key) else { return };
        let window = window_of(settings, event.at);
        let bucket = self.buckets.entry((key, window, event.partition)).or_default();
        *bucket = bucket.plus(Aggregate::of(settings, &event.fields));
        if settings.on_duplicate == OnDuplicate::Ignore {
            self.counted.insert(event.id, event.partition);
        }
        let latest = self.latest.entry(event.partition).or_default();
        *latest = event.at.max(*latest);
    }

    fn clear_partition(&mut self, _: &ViewSettings, _: Symbol, partition: u16) {
        self.buckets.retain(|&(.., source), _| source != partition);
        self.counted.retain(|_, source| *source != partition);
        self.latest.remove(&partition);
    }

    fn query(&self, settings: &ViewSettings, request: &Fields) -> Option<Fields> {
        let key = request.get(settings.key)?;
        let buckets = |first, last| self.buckets.range((key, first, 0)..=(key, last, u16::MAX));
        let newest = || buckets(0, i64::MAX).next_back().map(|(&(_, window, _), _)| window);
        let window = integer(request, "window").or_else(newest)?;
        let sum = buckets(window, window).map(|(_, bucket)| *bucket).reduce(Aggregate::plus)?;
        Some(sum.added_to(settings, one_field("window".into(), Scalar::Int(window))))
    }

    fn covering_queries(&self, settings: &ViewSettings) -> Vec<Fields> {
        let windows: BTreeSet<_> =
            self.buckets.keys().map(|&(key, at, _)| (key, at)).collect_tree();
        let query =
            |(key, window)| one_field(settings.key, key).with("window".into(), Scalar::Int(window));
        windows.into_iter().map(query).collect()
    }
}
