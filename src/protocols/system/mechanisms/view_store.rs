//! The stores of materialized views: each projects events into its own structure and has one query.
//!
//! ```text
//!   ViewEvent ──accepts?──▶ apply ──▶ key-value · document · search    the latest event of each key
//!                                     wide-column · time series        every event
//!                                     graph                            the latest event of each edge
//! ```
//!
//! With default settings, a store's contents depend only on the set of events, not on their order
//! or repetition. The stores are plain data structures: their host consumes the topics, logs the
//! accepted events and owns the timers.
//!
//! Limits: tombstones, event ids and old windows are never purged.

mod document;
mod graph;
mod key_value;
mod latest;
mod search;
mod settings;
#[cfg(test)]
pub(crate) mod tests;
mod time_series;
mod wide_column;

pub(crate) use settings::{OnSnapshot, StoreKind, ViewSettings};

use crate::protocols::system::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An event as a view consumes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ViewEvent {
    /// Unique among events, and the same in each redelivery.
    pub(crate) id: u64,
    pub(crate) topic: Symbol,
    pub(crate) partition: u16,
    pub(crate) name: Symbol,
    pub(crate) fields: Fields,
    pub(crate) is_delete: bool,
    /// The event time.
    pub(crate) at: Time,
}

/// The operations of each kind of store.
trait Store {
    fn accepts(&self, settings: &ViewSettings, event: &ViewEvent) -> bool;

    fn apply(&mut self, settings: &ViewSettings, event: &ViewEvent);

    fn loss(&self, _settings: &ViewSettings, _event: &ViewEvent) -> Option<String> {
        None
    }

    fn clear_partition(&mut self, settings: &ViewSettings, topic: Symbol, partition: u16);

    fn query(&self, settings: &ViewSettings, request: &Fields) -> Option<Fields>;

    /// Returns distinct queries whose results together reveal the store's contents.
    fn covering_queries(&self, settings: &ViewSettings) -> Vec<Fields>;
}

/// The contents of a view.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct ViewStore(AnyStore);

#[derive(Clone, Debug, Serialize)]
enum AnyStore {
    KeyValue(key_value::KeyValueStore),
    Document(document::DocumentStore),
    WideColumn(wide_column::WideColumnStore),
    Search(search::SearchIndex),
    TimeSeries(time_series::TimeSeriesStore),
    Graph(graph::GraphStore),
}

impl ViewStore {
    pub(crate) fn new(settings: &ViewSettings) -> Self {
        Self(match settings.store {
            StoreKind::KeyValue => AnyStore::KeyValue(key_value::KeyValueStore::default()),
            StoreKind::Document => AnyStore::Document(document::DocumentStore::default()),
            StoreKind::WideColumn => AnyStore::WideColumn(wide_column::WideColumnStore::default()),
            StoreKind::Search => AnyStore::Search(search::SearchIndex::default()),
            StoreKind::TimeSeries => AnyStore::TimeSeries(time_series::TimeSeriesStore::default()),
            StoreKind::Graph => AnyStore::Graph(graph::GraphStore::default()),
        })
    }

    /// Returns false for an event that is stale, a duplicate or late, or that lacks a needed field.
    pub(crate) fn accepts(&self, settings: &ViewSettings, event: &ViewEvent) -> bool {
        self.store().accepts(settings, event)
    }

    /// Applies an event that the store [accepts](Self::accepts).
    pub(crate) fn apply(&mut self, settings: &ViewSettings, event: &ViewEvent) {
        self.store_mut().apply(settings, event);
    }

    /// Describes the data that the store loses by applying an event, for the story of a failure.
    pub(crate) fn loss(&self, settings: &ViewSettings, event: &ViewEvent) -> Option<String> {
        self.store().loss(settings, event)
    }

    /// Drops the data, event ids and versions that came from a partition. Takes linear time.
    pub(crate) fn clear_partition(
        &mut self,
        settings: &ViewSettings,
        topic: Symbol,
        partition: u16,
    ) {
        if settings.topics().contains(&topic) {
            self.store_mut().clear_partition(settings, topic, partition);
        }
    }

    /// Makes the applied events visible to searches. The other stores show them at once.
    pub(crate) fn refresh(&mut self) {
        if let AnyStore::Search(index) = &mut self.0 {
            index.refresh();
        }
    }

    /// Answers the store's query, or returns `None` if nothing matches.
    pub(crate) fn query(&self, settings: &ViewSettings, request: &Fields) -> Option<Fields> {
        self.store().query(settings, request)
    }

    /// Returns the contents as pairs of a query and its result, as they are after a refresh.
    pub(crate) fn rows(&self, settings: &ViewSettings) -> Vec<(Fields, Fields)> {
        let mut refreshed = self.clone();
        refreshed.refresh();
        let queries = refreshed.store().covering_queries(settings).into_iter();
        let answer = |query| refreshed.query(settings, &query).map(|result| (query, result));
        queries.filter_map(answer).collect()
    }

    fn store(&self) -> &dyn Store {
        match &self.0 {
            AnyStore::KeyValue(store) => store,
            AnyStore::Document(store) => store,
            AnyStore::WideColumn(store) => store,
            AnyStore::Search(store) => store,
            AnyStore::TimeSeries(store) => store,
            AnyStore::Graph(store) => store,
        }
    }

    fn store_mut(&mut self) -> &mut dyn Store {
        match &mut self.0 {
            AnyStore::KeyValue(store) => store,
            AnyStore::Document(store) => store,
            AnyStore::WideColumn(store) => store,
            AnyStore::Search(store) => store,
            AnyStore::TimeSeries(store) => store,
            AnyStore::Graph(store) => store,
        }
    }
}

/// The smallest scalar, where range scans start.
const SCALAR_MIN: Scalar = Scalar::Int(i64::MIN);

fn one_field(name: Symbol, value: Scalar) -> Fields {
    Fields::default().with(name, value)
}

fn integer(fields: &Fields, name: impl Into<Symbol>) -> Option<i64> {
    fields.get(name.into())?.as_int()
}

fn count(number: usize) -> Scalar {
    Scalar::Int(number as i64)
}

/// Lowers a positive count, and removes it at zero.
fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    let count = counts.get_mut(key).expect("only what was counted is removed");
    *count -= 1;
    if *count == 0 {
        counts.remove(key);
    }
}

/// The number of events and the sum of their `sum` field.
#[derive(Clone, Copy, Debug, Default, Serialize)]
struct Aggregate {
    count: i64,
    total: i64,
}

impl Aggregate {
    fn of(settings: &ViewSettings, fields: &Fields) -> Self {
        Self { count: 1, total: settings.sum.and_then(|sum| integer(fields, sum)).unwrap_or(0) }
    }

    /// Wraps on overflow, so that the total does not depend on the order of events.
    fn plus(self, other: Self) -> Self {
        Self { count: self.count + other.count, total: self.total.wrapping_add(other.total) }
    }

    fn minus(self, other: Self) -> Self {
        Self { count: self.count - other.count, total: self.total.wrapping_sub(other.total) }
    }

    fn added_to(self, settings: &ViewSettings, mut result: Fields) -> Fields {
        result.set("count".into(), Scalar::Int(self.count));
        if settings.sum.is_some() {
            result.set("total".into(), Scalar::Int(self.total));
        }
        result
    }
}
