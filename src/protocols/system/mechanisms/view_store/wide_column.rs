//! The wide-column store: one row per event, sorted by a clustering column within its key.
//!
//! ```text
//!   account 1 │ version 1 │ version 2 │ version 3 │ …
//!                         └ range_start … range_end ┘──▶ the last row, count, total
//! ```
//!
//! Writes are upserts, so a redelivery is harmless. With `on_collision: Overwrite`, two events with
//! the same clustering value silently become one row.
//!
//! Limits: the store is append-only and ignores deletes.

use super::{Aggregate, Store, ViewEvent, ViewSettings, integer, one_field, settings::OnCollision};
use crate::{base::order::CollectTree as _, protocols::system::prelude::*};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The view's key, the clustering value and the tiebreaker.
type PrimaryKey = (Scalar, i64, u64);

#[derive(Clone, Debug, Serialize)]
struct Row {
    event_id: u64,
    partition: u16,
    fields: Fields,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct WideColumnStore {
    rows: BTreeMap<PrimaryKey, Row>,
    /// The sum of each key's rows, so that a query without a range needs no scan.
    #[serde(skip_serializing)]
    sums: BTreeMap<Scalar, Aggregate>,
}

fn primary_key(settings: &ViewSettings, event: &ViewEvent) -> Option<PrimaryKey> {
    let tiebreaker = if settings.on_collision == OnCollision::KeepBoth { event.id } else { 0 };
    let position = integer(&event.fields, settings.clustering_field())?;
    Some((event.fields.get(settings.key)?, position, tiebreaker))
}

impl Store for WideColumnStore {
    fn accepts(&self, settings: &ViewSettings, event: &ViewEvent) -> bool {
        let is_new = |key| self.rows.get(&key).is_none_or(|row| row.event_id != event.id);
        !event.is_delete && primary_key(settings, event).is_some_and(is_new)
    }

    fn apply(&mut self, settings: &ViewSettings, event: &ViewEvent) {
        let Some(key) = primary_key(settings, event) else { return };
        let row =
            Row { event_id: event.id, partition: event.partition, fields: event.fields.clone() };
        let replaced = self.rows.insert(key, row).map(|row| Aggregate::of(settings, &row.fields));
        let sum = self.sums.entry(key.0).or_default();
        *sum = sum.plus(Aggregate::of(settings, &event.fields)).minus(replaced.unwrap_or_default());
    }

    fn loss(&self, settings: &ViewSettings, event: &ViewEvent) -> Option<String> {
        let key @ (value, position, _) = primary_key(settings, event)?;
        let name = settings.key;
        let clustering = settings.clustering_field();
        (self.rows.contains_key(&key) && self.accepts(settings, event)).then(|| {
            format!("overwrote another row with {name} {value} and {clustering} {position}")
        })
    }

    fn clear_partition(&mut self, settings: &ViewSettings, _: Symbol, partition: u16) {
        self.rows.retain(|&(key, ..), row| {
            if row.partition == partition {
                let sum = self.sums.entry(key).or_default();
                *sum = sum.minus(Aggregate::of(settings, &row.fields));
            }
            row.partition != partition
        });
    }

    fn query(&self, settings: &ViewSettings, request: &Fields) -> Option<Fields> {
        let key = request.get(settings.key)?;
        let start = integer(request, "range_start").unwrap_or(i64::MIN);
        let end = integer(request, "range_end").unwrap_or(i64::MAX);
        if start > end {
            return None;
        }
        let rows = self.rows.range((key, start, 0)..=(key, end, u64::MAX)).map(|(_, row)| row);
        let last = rows.clone().next_back()?;
        let sum = match (start, end) {
            (i64::MIN, i64::MAX) => self.sums[&key],
            _ => rows.map(|row| Aggregate::of(settings, &row.fields)).reduce(Aggregate::plus)?,
        };
        Some(sum.added_to(settings, last.fields.clone()))
    }

    /// Scans each whole partition, and each clustering value by itself.
    fn covering_queries(&self, settings: &ViewSettings) -> Vec<Fields> {
        let ranges = self.rows.keys().flat_map(|&(key, at, _)| [(key, None), (key, Some(at))]);
        let query = |(key, position): (Scalar, Option<i64>)| {
            let whole = one_field(settings.key, key);
            let Some(position) = position.map(Scalar::Int) else { return whole };
            whole.with("range_start".into(), position).with("range_end".into(), position)
        };
        ranges.collect_tree::<BTreeSet<_>>().into_iter().map(query).collect()
    }
}
