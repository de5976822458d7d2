//! Scenario settings of a view, and the fields that its events, queries and results have.
//!
//! ```text
//!   "order_status": (store: Document, from: "orders", key: "order",
//!                    join: (topic: "customers", on: "customer"))
//! ```
//!
//! The settings of all stores share one struct, so that `store` stays a plain name. A setting of
//! another store is an error.

use super::graph::TRAVERSALS_LISTED_MAX;
use crate::{
    base::settings::{Bounds, Described as _},
    protocols::system::prelude::*,
};
use serde::Deserialize;

crate::settings! {
    /// A materialized view: a store that consumes a topic and answers queries.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(crate) struct ViewSettings {
        /// The kind of store.
        pub(crate) store: StoreKind,
        /// The topic that the view consumes.
        pub(crate) from: Symbol,
        /// The field that identifies a row, document, partition, series or vertex.
        pub(crate) key: Symbol,
        /// What happens to a partition's data when its connector starts a new snapshot.
        #[serde(default)]
        pub(crate) on_snapshot: OnSnapshot,
        /// The time at which the view drops all data and reads its topics again.
        #[serde(default)]
        pub(crate) rebuild_at: Option<Duration>,
        /// `KeyValue`, `Document`, `Search` and `Graph`: which of two events for one key wins.
        #[serde(default)]
        pub(super) ordering: Ordering,
        /// `Document`: a second topic whose rows are nested in the documents.
        #[serde(default)]
        pub(super) join: Option<Join>,
        /// `WideColumn`: the integer field that orders a partition's rows. Defaults to `"version"`.
        #[serde(default)]
        pub(super) cluster_by: Option<Symbol>,
        /// `WideColumn`: what happens to two events with the same key and clustering value.
        #[serde(default)]
        pub(super) on_collision: OnCollision,
        /// `WideColumn` and `TimeSeries`: the integer field that queries add up as `total`.
        #[serde(default)]
        pub(super) sum: Option<Symbol>,
        /// `Search`: the field whose words are indexed. Required.
        #[serde(default)]
        pub(super) index: Option<Symbol>,
        /// `Search`: the interval at which changes become searchable. Defaults to one second.
        #[serde(default)]
        pub(super) refresh: Option<Duration> => Bounds::LONGER_THAN_NOTHING,
        /// `TimeSeries`: the length of the tumbling windows. Defaults to one second.
        #[serde(default)]
        pub(super) window: Option<Duration> => Bounds::LONGER_THAN_NOTHING,
        /// `TimeSeries`: a window closes once an event this long after its end has been applied,
        /// and later events for it are dropped. By default, windows never close.
        #[serde(default)]
        pub(super) allowed_lateness: Option<Duration>,
        /// `TimeSeries`: what happens to a redelivered event.
        #[serde(default)]
        pub(super) on_duplicate: OnDuplicate,
        /// `Graph`: the field that names the vertex at which an edge from `key` ends. Required.
        #[serde(default)]
        pub(super) edge_to: Option<Symbol>,
        /// `Graph`: what happens to an edge that ends at a vertex without an event of its own yet.
        #[serde(default)]
        pub(super) on_missing_vertex: OnMissingVertex,
    }

    /// The data model of a view.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    pub(crate) enum StoreKind {
        /// Keeps the latest event of each key, and looks it up.
        KeyValue,
        /// Keeps the latest event of each key, with a nested row of a second topic.
        Document,
        /// Keeps every event as a row in its key's partition, and scans a range of rows.
        WideColumn,
        /// Keeps an inverted index of one field, and counts the keys that match all given words.
        Search,
        /// Counts and sums each key's events in windows of event time.
        TimeSeries,
        /// Keeps directed edges, and traverses up to two of them.
        Graph,
    }

    /// What happens to a partition's data when its connector starts a new snapshot.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(crate) enum OnSnapshot {
        /// Keeps the data and applies the snapshot on top of it.
        #[default]
        Merge,
        /// Drops the data first.
        Rebuild,
    }

    /// Which of two events for one key wins.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(super) enum Ordering {
        /// The higher `version`, then the later commit. A delete leaves a tombstone. The edges of a
        /// graph are ordered by commit alone.
        #[default]
        Version,
        /// Like `Version`, but a delete leaves no tombstone, so an older event restores the key.
        VersionWithoutTombstones,
        /// The event that arrives last.
        Arrival,
    }

    /// A join of each document with the latest row of a second topic.
    #[derive(Clone, Copy, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) struct Join {
        /// The second topic. Its fields appear in results as `TOPIC.FIELD`.
        pub(super) topic: Symbol,
        /// The field that has the same value in the document and in the joined row.
        pub(super) on: Symbol,
        /// When the joined row is looked up.
        #[serde(default)]
        pub(super) resolve: Resolve,
    }

    /// When a document's joined row is looked up.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(super) enum Resolve {
        /// In each query.
        #[default]
        OnRead,
        /// When the document is written. The copy misses later changes of the joined row.
        OnWrite,
    }

    /// What happens to two events with the same key and clustering value.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(super) enum OnCollision {
        /// Both are kept, because the event id is part of the primary key.
        #[default]
        KeepBoth,
        /// The second overwrites the first.
        Overwrite,
    }

    /// What happens to a redelivered event.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(super) enum OnDuplicate {
        /// It is recognized by its id and ignored.
        #[default]
        Ignore,
        /// It is counted again.
        Count,
    }

    /// What happens to an edge that ends at an unknown vertex.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(super) enum OnMissingVertex {
        /// The edge creates the vertex.
        #[default]
        Create,
        /// The edge is dropped.
        DropEdge,
    }
}

const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);

impl Join {
    /// Returns the name that a field of the joined row has in a document.
    pub(super) fn nested_name(&self, field: Symbol) -> Symbol {
        Symbol::new(&format!("{}.{field}", self.topic))
    }
}

impl ViewSettings {
    /// Returns the topics that the view consumes.
    pub(crate) fn topics(&self) -> Vec<Symbol> {
        std::iter::once(self.from).chain(self.join.map(|join| join.topic)).collect()
    }

    /// Returns each invalid setting with a message.
    pub(crate) fn problems(&self) -> Vec<(&'static str, String)> {
        let out_of_bounds = self.refused().into_iter().map(|bad| (bad.field, bad.reason));
        let mut problems: Vec<_> = out_of_bounds.chain(self.settings_of_other_stores()).collect();
        let rules = [
            (
                self.store == StoreKind::Search && self.index.is_none(),
                "store",
                "a `Search` view needs the field to index; add `index: \"FIELD\"`",
            ),
            (
                self.store == StoreKind::Graph && self.edge_to.is_none(),
                "store",
                "a `Graph` view needs the field at which edges end; add `edge_to: \"FIELD\"`",
            ),
            (
                self.index == Some(self.key),
                "index",
                "`index` is the view's `key`; index another field, or use a `KeyValue` store",
            ),
            (
                self.edge_to == Some(self.key),
                "edge_to",
                "`edge_to` is the view's `key`, so every edge is a loop; name another field",
            ),
            (
                self.join.is_some_and(|join| join.topic == self.from),
                "join",
                "`join` names the topic in `from`; join a second topic",
            ),
        ];
        let broken = rules.into_iter().filter(|(is_broken, ..)| *is_broken);
        problems.extend(broken.map(|(_, setting, message)| (setting, message.to_owned())));
        let key = self.key;
        if self.own_fields().contains(&key.as_str()) {
            let store = self.store;
            let message =
                format!("a `{store:?}` query uses the name `{key}`; rename the key field");
            problems.push(("key", message));
        }
        problems
    }

    fn settings_of_other_stores(&self) -> Vec<(&'static str, String)> {
        use StoreKind::{Document, Graph, KeyValue, Search, TimeSeries, WideColumn};
        let settings: [(_, bool, &[StoreKind]); 12] = [
            ("ordering", self.ordering != Ordering::Version, &[KeyValue, Document, Search, Graph]),
            ("join", self.join.is_some(), &[Document]),
            ("cluster_by", self.cluster_by.is_some(), &[WideColumn]),
            ("on_collision", self.on_collision != OnCollision::KeepBoth, &[WideColumn]),
            ("sum", self.sum.is_some(), &[WideColumn, TimeSeries]),
            ("index", self.index.is_some(), &[Search]),
            ("refresh", self.refresh.is_some(), &[Search]),
            ("window", self.window.is_some(), &[TimeSeries]),
            ("allowed_lateness", self.allowed_lateness.is_some(), &[TimeSeries]),
            ("on_duplicate", self.on_duplicate != OnDuplicate::Ignore, &[TimeSeries]),
            ("edge_to", self.edge_to.is_some(), &[Graph]),
            ("on_missing_vertex", self.on_missing_vertex != OnMissingVertex::Create, &[Graph]),
        ];
        let store = self.store;
        let misplaced =
            settings.into_iter().filter(|(_, is_set, stores)| *is_set && !stores.contains(&store));
        let describe = |(name, _, stores): (&'static str, bool, &[StoreKind])| {
            let stores: Vec<_> = stores.iter().map(|store| format!("`{store:?}`")).collect();
            let stores = stores.join(" or ");
            (name, format!("a `{store:?}` store has no `{name}`; remove it, or use {stores}"))
        };
        misplaced.map(describe).collect()
    }

    /// Returns the names that the store gives to optional query fields and to computed results.
    fn own_fields(&self) -> &'static [&'static str] {
        match self.store {
            StoreKind::KeyValue | StoreKind::Document => &[],
            StoreKind::WideColumn => &["range_start", "range_end", "count", "total"],
            StoreKind::Search => &["hits"],
            StoreKind::TimeSeries => &["window", "count", "total"],
            StoreKind::Graph => &["target", "neighbors", "reachable", "hops"],
        }
    }

    /// Returns each topic with a field that the view reads from its events.
    pub(crate) fn event_fields(&self) -> Vec<(Symbol, Symbol)> {
        let clustering = (self.store == StoreKind::WideColumn).then(|| self.clustering_field());
        let join_field = self.join.map(|join| join.on);
        let own = [Some(self.key), join_field, clustering, self.sum, self.index, self.edge_to];
        let own = own.into_iter().flatten().map(|field| (self.from, field));
        own.chain(self.join.map(|join| (join.topic, join.on))).collect()
    }

    /// Returns the fields that every query needs.
    pub(crate) fn query_fields(&self) -> Vec<Symbol> {
        vec![self.index.unwrap_or(self.key)]
    }

    /// Returns the fields that a result may have, given those of each topic's events.
    pub(crate) fn result_fields(
        &self,
        topic_fields: &dyn Fn(Symbol) -> Vec<Symbol>,
    ) -> Vec<Symbol> {
        let (mut fields, computed): (_, &[&str]) = match self.store {
            StoreKind::KeyValue | StoreKind::Document => (topic_fields(self.from), &[]),
            StoreKind::WideColumn => (topic_fields(self.from), &["count"]),
            StoreKind::Search => (Vec::new(), &["hits"]),
            StoreKind::TimeSeries => (Vec::new(), &["window", "count"]),
            StoreKind::Graph => (Vec::new(), &["neighbors", "reachable", "hops"]),
        };
        let computed = computed.iter().copied().chain(self.sum.map(|_| "total"));
        fields.extend(computed.map(Symbol::new));
        if let Some(join) = self.join {
            fields.extend(topic_fields(join.topic).into_iter().map(|name| join.nested_name(name)));
        }
        fields
    }

    /// Returns each setting that can make a result wrong or late, with its consequence.
    pub(crate) fn caveats(&self) -> Vec<String> {
        let clustering = self.clustering_field();
        let refresh = self.refresh_interval();
        let ordering = match self.ordering {
            Ordering::Version => None,
            Ordering::VersionWithoutTombstones => {
                Some("`ordering: VersionWithoutTombstones`: an older event restores a deleted key")
            }
            Ordering::Arrival => Some("`ordering: Arrival`: the event that arrives last wins"),
        };
        let fixed = [
            ordering,
            self.join.is_some_and(|join| join.resolve == Resolve::OnWrite).then_some(
                "`resolve: OnWrite`: a document copies the joined row, and misses its later changes",
            ),
            (self.on_duplicate == OnDuplicate::Count)
                .then_some("`on_duplicate: Count`: a redelivered event is counted again"),
            (self.on_missing_vertex == OnMissingVertex::DropEdge)
                .then_some("`on_missing_vertex: DropEdge`: an edge to an unknown vertex is lost"),
        ];
        let with_values = [
            (self.on_collision == OnCollision::Overwrite).then(|| {
                format!(
                    "`on_collision: Overwrite`: events with the same {clustering} share one row"
                )
            }),
            self.allowed_lateness
                .map(|it| format!("`allowed_lateness: {it}`: a later event is dropped")),
            refresh
                .map(|it| format!("`refresh: {it}`: a change is searchable only after a refresh")),
        ];
        let fixed = fixed.into_iter().flatten().map(str::to_owned);
        fixed.chain(with_values.into_iter().flatten()).collect()
    }

    /// Returns whether the order in which events arrive can change the view's contents.
    pub(crate) fn depends_on_arrival(&self) -> bool {
        self.ordering != Ordering::Version
    }

    /// Returns how often the host must refresh the store, if at all.
    pub(crate) fn refresh_interval(&self) -> Option<Duration> {
        (self.store == StoreKind::Search).then(|| self.refresh.unwrap_or(DEFAULT_INTERVAL))
    }

    /// Returns the settings that determine the view's correct contents, for the fact `ViewDefined`.
    pub(crate) fn definition(&self) -> Fields {
        let names = [
            ("store", Some(Symbol::new(&format!("{:?}", self.store)))),
            ("from", Some(self.from)),
            ("key", Some(self.key)),
            ("join", self.join.map(|join| join.topic)),
            ("join_on", self.join.map(|join| join.on)),
            ("cluster_by", (self.store == StoreKind::WideColumn).then(|| self.clustering_field())),
            ("sum", self.sum),
            ("index", self.index),
            ("edge_to", self.edge_to),
        ];
        let numbers = [
            ("window_nanos", (self.store == StoreKind::TimeSeries).then(|| self.window_nanos())),
            ("traversals", self.edge_to.map(|_| TRAVERSALS_LISTED_MAX as u64)),
            ("rebuild_at_nanos", self.rebuild_at.map(Duration::as_nanos)),
        ];
        let names = names.map(|(name, text)| (name, text.map(Scalar::Text)));
        let numbers = numbers.map(|(name, number)| (name, number.map(|it| Scalar::Int(it as i64))));
        let all = names.into_iter().chain(numbers);
        all.filter_map(|(name, value)| Some((Symbol::new(name), value?))).collect()
    }

    pub(super) fn clustering_field(&self) -> Symbol {
        self.cluster_by.unwrap_or_else(|| Symbol::new("version"))
    }

    pub(super) fn window_nanos(&self) -> u64 {
        self.window.unwrap_or(DEFAULT_INTERVAL).as_nanos()
    }
}
