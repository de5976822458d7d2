//! The graph store: directed edges from the key to another field, and traversals of two hops.
//!
//! ```text
//!   1 ──▶ 2 ──▶ 3 ──▶ 4     account 1 ──▶ neighbors 1 reachable 2     account 1 target 3 ──▶ hops 2
//! ```
//!
//! Edges are ordered by commit time, because several rows with unrelated versions can add and
//! delete the same edge. With `on_missing_vertex: DropEdge`, an edge is lost if it overtakes the
//! first event of the vertex at which it ends, which may be in another partition.

use super::{
    SCALAR_MIN, Store, ViewEvent, ViewSettings, count,
    latest::{LatestMap, Rank},
    one_field,
    settings::OnMissingVertex,
};
use crate::base::order::CollectTree as _;
use crate::base::{
    fields::{Fields, Scalar},
    symbol::Symbol,
};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The number of vertices whose traversal is listed with the contents. Listing all of them would
/// take quadratic time in a graph with a hub.
pub(super) const TRAVERSALS_LISTED_MAX: usize = 32;

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct GraphStore {
    /// The vertices that have had an event of their own, each with its partition.
    vertices: BTreeMap<Scalar, u16>,
    edges: LatestMap<(Scalar, Scalar), ()>,
}

impl GraphStore {
    /// Returns the edge that an event adds or deletes, unless it is stale or dropped.
    fn accepted_edge(
        &self,
        settings: &ViewSettings,
        event: &ViewEvent,
    ) -> Option<(Scalar, Scalar)> {
        let (from, to) = (event.fields.get(settings.key)?, event.fields.get(settings.edge_to?)?);
        let is_dropped = settings.on_missing_vertex == OnMissingVertex::DropEdge
            && !event.is_delete
            && from != to
            && !self.vertices.contains_key(&to);
        let is_newer = self.edges.accepts(settings.ordering, (from, to), Rank::by_time(event));
        (is_newer && !is_dropped).then_some((from, to))
    }

    fn neighbors(&self, vertex: Scalar) -> impl Iterator<Item = Scalar> {
        let edges = self.edges.keys((vertex, SCALAR_MIN)..);
        edges.take_while(move |(from, _)| *from == vertex).map(|(_, to)| to)
    }

    fn hops(&self, start: Scalar, target: Scalar) -> Option<usize> {
        let reaches_target = |from| self.edges.get((from, target)).is_some();
        if reaches_target(start) {
            Some(1)
        } else {
            self.neighbors(start).any(reaches_target).then_some(2)
        }
    }
}

impl Store for GraphStore {
    fn accepts(&self, settings: &ViewSettings, event: &ViewEvent) -> bool {
        let vertex = event.fields.get(settings.key);
        vertex.is_some_and(|vertex| !self.vertices.contains_key(&vertex))
            || self.accepted_edge(settings, event).is_some()
    }

    fn apply(&mut self, settings: &ViewSettings, event: &ViewEvent) {
        if let Some(edge) = self.accepted_edge(settings, event) {
            self.edges.write(settings.ordering, edge, Rank::by_time(event), event, ());
        }
        self.vertices.extend(event.fields.get(settings.key).map(|key| (key, event.partition)));
    }

    fn clear_partition(&mut self, _: &ViewSettings, _: Symbol, partition: u16) {
        self.vertices.retain(|_, source| *source != partition);
        self.edges.clear_partition(partition);
    }

    fn query(&self, settings: &ViewSettings, request: &Fields) -> Option<Fields> {
        let start = request.get(settings.key)?;
        if let Some(target) = request.get("target".into()) {
            return Some(one_field("hops".into(), count(self.hops(start, target)?)));
        }
        let neighbors: Vec<_> = self.neighbors(start).collect();
        let second_hop = neighbors.iter().flat_map(|neighbor| self.neighbors(*neighbor));
        let mut reachable: BTreeSet<_> = second_hop.chain(neighbors.iter().copied()).collect_tree();
        reachable.remove(&start);
        let result = one_field("neighbors".into(), count(neighbors.len()));
        (!neighbors.is_empty()).then(|| result.with("reachable".into(), count(reachable.len())))
    }

    /// Looks up each edge, and traverses from the first vertices that have one.
    fn covering_queries(&self, settings: &ViewSettings) -> Vec<Fields> {
        let start = |vertex| one_field(settings.key, vertex);
        let sources: BTreeSet<_> = self.edges.keys(..).map(|(from, _)| from).collect_tree();
        let edges = self.edges.keys(..).map(|(from, to)| start(from).with("target".into(), to));
        edges.chain(sources.into_iter().take(TRAVERSALS_LISTED_MAX).map(start)).collect()
    }
}
