//! Settings of CQRS: the read models, their placement, their update mode and read consistency.
//!
//! ```text
//!   Cqrs(views: [KeyValue, Graph], update: Batch("50ms")) ──▶ store; cache, graph
//!   Cqrs(place: SameDatabase)                             ──▶ store, with all read models in it
//!   Cqrs(views: [])                                       ──▶ store: a plain table
//! ```

use super::projections::ViewKind;
use crate::protocols::prelude::*;
use serde::Deserialize;

/// The maximum number of read models.
const VIEWS_MAX: usize = 30;

crate::settings! {
    /// Settings of the protocol.
    #[derive(Clone, Debug, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Config {
        /// The read models (materialized views), by the kind of store that each imitates. With
        /// none, reads go to the write model.
        pub views: Vec<ViewKind>,
        /// Where the read models are stored.
        pub place: ViewPlacement,
        /// When events are applied to the read models.
        pub update: Update,
        /// How a view serves a client that may have seen newer data than the view has applied.
        pub reads: ReadConsistency,
        /// How often a view polls the store for missing events, unless `update` sets an interval.
        pub ask: Duration => Bounds::LONGER_THAN_NOTHING,
        /// The capacity of a key-value cache in rows. Excess rows are evicted.
        pub cache_max: u32 => Bounds::from(1),
        /// How often a search index makes newly indexed changes visible.
        pub refresh: Duration => Bounds::LONGER_THAN_NOTHING,
        /// How often the store measures each view's lag. `None` disables monitoring.
        pub monitor: Option<Duration> => Bounds::LONGER_THAN_NOTHING,
        /// The delay between a view's boot and its rebuild from the whole log. By default there is
        /// no rebuild.
        pub rebuild: Option<Duration> => Bounds::LONGER_THAN_NOTHING,
        /// Makes every nth event a poison event that views cannot process. By default there are
        /// none.
        pub poison: Option<u64> => Bounds::from(1),
        /// The time needed to fix a view so that it can reprocess a poison event.
        pub repair: Duration => Bounds::LONGER_THAN_NOTHING,
        /// Whether the store caches a command's result for the client that issued it.
        pub results: ResultCaching,
    }

    /// Whether the store caches a command's result for the client that issued it.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Results")]
    pub enum ResultCaching {
        /// Results are not cached. A client with a consistency token waits for the view.
        Dropped,
        /// Results are cached in memory. A key-value view that lags behind the client's token
        /// returns the cached balance.
        Cached,
    }

    /// Where the read models are stored.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Place")]
    pub enum ViewPlacement {
        /// Each read model has its own node, which consumes the events.
        Apart,
        /// Read models live in the write model's database and are updated in each command's
        /// transaction.
        SameDatabase,
    }

    /// When events are applied to a view.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Update {
        /// As soon as they are committed.
        RealTime,
        /// In batches, at this interval.
        Batch(Duration => Bounds::LONGER_THAN_NOTHING),
        /// When a client queries the view.
        OnDemand,
        /// In batches at this interval, and immediately when a query's consistency token is ahead
        /// of the view.
        Mixed(Duration => Bounds::LONGER_THAN_NOTHING),
    }

    /// How a view serves a client that may have seen newer data than the view has applied.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Reads")]
    pub enum ReadConsistency {
        /// Respond immediately with possibly stale data.
        AsItIs,
        /// Wait for this fixed delay before each response.
        Delay(Duration),
        /// The client sends the highest log position that it has seen, and the view waits until it
        /// reaches that position.
        Token,
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            views: ViewKind::ALL.to_vec(),
            place: ViewPlacement::Apart,
            update: Update::RealTime,
            reads: ReadConsistency::Token,
            ask: Duration::from_millis(50),
            cache_max: 1000,
            refresh: Duration::from_millis(20),
            monitor: Some(Duration::from_millis(100)),
            rebuild: None,
            poison: None,
            repair: Duration::from_millis(200),
            results: ResultCaching::Dropped,
        }
    }
}

impl Config {
    /// The read models that have nodes of their own.
    pub(super) fn remote_views(&self) -> &[ViewKind] {
        if self.place == ViewPlacement::Apart { &self.views } else { &[] }
    }

    /// Returns the interval at which a view polls for events.
    pub(super) fn poll_interval(&self) -> Duration {
        match self.update {
            Update::Batch(every) | Update::Mixed(every) => every,
            Update::RealTime | Update::OnDemand => self.ask,
        }
    }

    pub(super) fn topology(&self) -> Vec<NodeSpec> {
        let mut nodes = vec![NodeSpec::new("store", "store").serving_clients()];
        for (index, kind) in self.remote_views().iter().enumerate() {
            let earlier = self.views[..index].iter().filter(|other| *other == kind).count();
            let nth = if earlier == 0 { String::new() } else { (earlier + 1).to_string() };
            nodes.push(NodeSpec::new(kind.node_name().to_owned() + &nth, "view").serving_clients());
        }
        nodes
    }

    pub(super) fn unused_settings(&self) -> Vec<UnusedSetting> {
        let has_no_node = |kind| !self.remote_views().contains(&kind);
        let is_colocated = self.remote_views().is_empty();
        let no_view_nodes = "no view has a node of its own";
        let uses_cached_results = !has_no_node(ViewKind::KeyValue)
            && self.reads == ReadConsistency::Token
            && self.update != Update::OnDemand;
        UnusedSetting::among(&[
            (is_colocated, "update", no_view_nodes),
            (is_colocated, "rebuild", no_view_nodes),
            (is_colocated, "poison", no_view_nodes),
            (
                has_no_node(ViewKind::KeyValue),
                "cache_max",
                "no `KeyValue` view has a node of its own",
            ),
            (has_no_node(ViewKind::Search), "refresh", "no `Search` view has a node of its own"),
            (self.poison.is_none(), "repair", "there are no poison events: set `poison`"),
            (!uses_cached_results, "results", "no `KeyValue` view waits for a consistency token"),
        ])
    }

    pub(super) fn check_view_count(&self) -> Option<BadSetting> {
        (VIEWS_MAX < self.views.len()).then(|| BadSetting {
            field: "views",
            reason: format!("at most {VIEWS_MAX} read models are supported"),
        })
    }
}
