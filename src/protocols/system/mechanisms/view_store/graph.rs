//! The graph store: directed edges from the key to another field, and traversals of two hops.
//!
//! ```text
//!   1 ──▶ 2 ──▶ 3 ──▶ 4     account 1 ──▶ neighbors 1 reachable 2     account 1 target 3 ──▶ hops 2
//! ```
//!
//! Edges are ordered by commit time, because several rows with unrelated versions can add and
//! delete the same edge. With `on_missing_vertex: DropEdge`, an edge is lost if it overtakes the
//! first event of the vertex at which it ends, which may be in another partition.
//!
//! A hub's traversal is updated with each edge, so that a query of a hot key takes constant time.

use super::{
    SCALAR_MIN, Store, ViewEvent, ViewSettings, count, decrement,
    latest::{LatestMap, Rank},
    one_field,
    settings::OnMissingVertex,
};
use crate::{base::order::CollectTree as _, protocols::system::prelude::*};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The number of vertices whose traversal is listed with the contents. Listing all of them would
/// take quadratic time in a graph with a hub.
pub(super) const TRAVERSALS_LISTED_MAX: usize = 32;

/// The number of outgoing edges at which a vertex becomes a hub.
pub(super) const HUB_DEGREE_MIN: usize = 32;

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct GraphStore {
    /// The vertices that have had an event of their own, each with its partition.
    vertices: BTreeMap<Scalar, u16>,
    edges: LatestMap<(Scalar, Scalar), ()>,
    /// The number of edges that leave each vertex.
    #[serde(skip_serializing)]
    degrees: BTreeMap<Scalar, usize>,
    /// The traversal from each vertex that has been a hub.
    #[serde(skip_serializing)]
    hubs: BTreeMap<Scalar, PathCounts>,
}

/// The number of paths of one or two hops to each vertex that has one.
type PathCounts = BTreeMap<Scalar, usize>;

impl GraphStore {
    /// Returns the edge that an event adds or deletes, unless it is stale or dropped.
    fn accepted_edge(
        &self,
        settings: &ViewSettings,
        event: &ViewEvent,
    ) -> Option<(Scalar, Scalar)> {
        let from = event.fields.get(settings.key)?;
        let to = event.fields.get(settings.edge_to?)?;
        let is_newer = self.edges.accepts(settings.ordering, (from, to), Rank::by_time(event));
        (is_newer && !self.drops(settings, event, (from, to))).then_some((from, to))
    }

    fn drops(&self, settings: &ViewSettings, event: &ViewEvent, edge: (Scalar, Scalar)) -> bool {
        settings.on_missing_vertex == OnMissingVertex::DropEdge
            && !event.is_delete
            && edge.0 != edge.1
            && !self.vertices.contains_key(&edge.1)
    }

    fn neighbors(&self, vertex: Scalar) -> impl Iterator<Item = Scalar> {
        let edges = self.edges.keys((vertex, SCALAR_MIN)..);
        edges.take_while(move |(from, _)| *from == vertex).map(|(_, to)| to)
    }

    fn traverse(&self, start: Scalar) -> PathCounts {
        let mut paths = PathCounts::new();
        for neighbor in self.neighbors(start) {
            for end in self.neighbors(neighbor).chain([neighbor]) {
                *paths.entry(end).or_default() += 1;
            }
        }
        paths
    }

    /// Returns the hub and the end of each path that uses a stored edge.
    fn paths_through(&self, (from, to): (Scalar, Scalar)) -> Vec<(Scalar, Scalar)> {
        let leads_to_edge =
            |hub: &&Scalar| (**hub, from) != (from, to) && self.edges.get((**hub, from)).is_some();
        let mut paths: Vec<_> =
            self.hubs.keys().filter(leads_to_edge).map(|it| (*it, to)).collect();
        if self.hubs.contains_key(&from) {
            paths.extend(self.neighbors(to).chain([to]).map(|end| (from, end)));
        }
        paths
    }

    fn add_to_indexes(&mut self, edge @ (from, _): (Scalar, Scalar)) {
        for (hub, end) in self.paths_through(edge) {
            *self.hubs.entry(hub).or_default().entry(end).or_default() += 1;
        }
        let degree = self.degrees.entry(from).or_default();
        *degree += 1;
        if *degree >= HUB_DEGREE_MIN && !self.hubs.contains_key(&from) {
            self.hubs.insert(from, self.traverse(from));
        }
    }

    fn remove_from_indexes(&mut self, edge @ (from, _): (Scalar, Scalar)) {
        for (hub, end) in self.paths_through(edge) {
            decrement(self.hubs.entry(hub).or_default(), &end);
        }
        decrement(&mut self.degrees, &from);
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
            let was_stored = self.edges.get(edge).is_some();
            if was_stored && event.is_delete {
                self.remove_from_indexes(edge);
            }
            self.edges.write(settings.ordering, edge, Rank::by_time(event), event, ());
            if !was_stored && !event.is_delete {
                self.add_to_indexes(edge);
            }
        }
        self.vertices.extend(event.fields.get(settings.key).map(|key| (key, event.partition)));
    }

    fn loss(&self, settings: &ViewSettings, event: &ViewEvent) -> Option<String> {
        let key = settings.key;
        let from = event.fields.get(key)?;
        let to = event.fields.get(settings.edge_to?)?;
        self.drops(settings, event, (from, to)).then(|| {
            format!("dropped the edge from {key} {from} to {to}, whose event had not arrived yet")
        })
    }

    fn clear_partition(&mut self, _: &ViewSettings, _: Symbol, partition: u16) {
        self.vertices.retain(|_, source| *source != partition);
        self.edges.clear_partition(partition);
        // A hub gets its traversal back with its next edge.
        (self.degrees, self.hubs) = (BTreeMap::new(), BTreeMap::new());
        for (from, _) in self.edges.keys(..) {
            *self.degrees.entry(from).or_default() += 1;
        }
    }

    fn query(&self, settings: &ViewSettings, request: &Fields) -> Option<Fields> {
        let start = request.get(settings.key)?;
        if let Some(target) = request.get("target".into()) {
            return Some(one_field("hops".into(), count(self.hops(start, target)?)));
        }
        let result = one_field("neighbors".into(), count(*self.degrees.get(&start)?));
        let others = |paths: &PathCounts| paths.len() - usize::from(paths.contains_key(&start));
        let reachable = self.hubs.get(&start).map_or_else(|| others(&self.traverse(start)), others);
        Some(result.with("reachable".into(), count(reachable)))
    }

    /// Looks up each edge, and traverses from the first vertices that have one.
    fn covering_queries(&self, settings: &ViewSettings) -> Vec<Fields> {
        let start = |vertex| one_field(settings.key, vertex);
        let sources: BTreeSet<_> = self.edges.keys(..).map(|(from, _)| from).collect_tree();
        let edges = self.edges.keys(..).map(|(from, to)| start(from).with("target".into(), to));
        edges.chain(sources.into_iter().take(TRAVERSALS_LISTED_MAX).map(start)).collect()
    }
}
