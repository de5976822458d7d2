//! Finds, classifies and describes the shortest dependency cycle.
//!
//! ```text
//!   T1  process 0  append x 1 · r y []
//!   T2  process 1  append y 1 · r x []
//!   T1 ─rw▶ T2  T1 read y without 1, which T2 wrote      only ww: G0        with wr: G1c
//!   T2 ─rw▶ T1  T2 read x without 1, which T1 wrote      one rw: G-single   adjacent rw: G2-item
//! ```

use super::{
    dependency_graph::{DependencyGraph, Edge, EdgeKind},
    log::TransactionLog,
    read_anomalies::ReadAnomaly,
};
use crate::base::order::Order as _;
use std::collections::VecDeque;

/// An isolation anomaly and the transactions that exhibit it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The standard name, such as `G-single`.
    pub name: &'static str,
    /// A one-sentence description.
    #[doc(alias = "message")]
    pub sentence: String,
    /// The transactions involved.
    pub members: Vec<TransactionSummary>,
    /// The edges of the cycle. Empty for an anomaly without a cycle.
    pub dependencies: Vec<Dependency>,
}

/// A transaction that takes part in a reported anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionSummary {
    /// The client process.
    pub process: u32,
    /// The index or line of the invocation and, if the commit was acknowledged, of the response.
    pub events: (u64, Option<u64>),
    /// The formatted operations, such as `append x 1 · r y [2]`.
    pub words: String,
}

/// A dependency between two transactions of an anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    /// The source and target, as indexes into `Anomaly::members`.
    pub between: (usize, usize),
    /// `ww`, `wr`, `rw`, `so` or `rt`.
    pub kind: &'static str,
    /// A description of the dependency.
    pub words: String,
}

/// Summarizes all transactions of a log, for visualization.
pub fn summarize_all(log: &TransactionLog) -> Vec<TransactionSummary> {
    (0..log.transactions.len() as u32).map(|txn| summarize(log, txn)).collect()
}

pub(super) fn summarize(log: &TransactionLog, txn: u32) -> TransactionSummary {
    let transaction = &log.transactions[txn as usize];
    let ended = transaction.ended.map(|ended| ended.event);
    let events = (transaction.invoked.event, ended);
    TransactionSummary { process: transaction.process, events, words: log.format_transaction(txn) }
}

/// Builds the proof of an anomaly without a cycle.
pub(super) fn read_anomaly_proof(log: &TransactionLog, anomaly: ReadAnomaly) -> Anomaly {
    let members: Vec<TransactionSummary> =
        anomaly.members.iter().map(|txn| summarize(log, *txn)).collect();
    let sentence = format!("T{} {}", members.len(), anomaly.description);
    Anomaly { name: anomaly.name, sentence, members, dependencies: Vec::new() }
}

/// The number of edge visits after which the search settles for the best cycle so far.
const STEPS_MAX: usize = 20_000_000;

/// Builds a proof from the shortest cycle in the graph.
pub(super) fn cycle_proof(
    log: &TransactionLog,
    graph: &DependencyGraph,
    components: &[Vec<u32>],
) -> Anomaly {
    let steps = cycle_steps(graph, components);
    let (txns, dependencies) = describe_steps(log, &steps);
    let name = classify(&dependencies, &steps, log);
    let labels: Vec<String> = (1..=txns.len()).chain([1]).map(|n| format!("T{n}")).collect();
    let sentence =
        format!("{}: {} is a dependency cycle", explain_anomaly(name), labels.join(" → "));
    let members = txns.iter().map(|txn| summarize(log, *txn)).collect();
    Anomaly { name, sentence, members, dependencies }
}

/// A dependency: its source transaction, its target transaction and its kind.
pub(super) type Step = (u32, u32, EdgeKind);

/// Returns the dependencies of the shortest cycle in the graph.
pub(super) fn cycle_steps(graph: &DependencyGraph, components: &[Vec<u32>]) -> Vec<Step> {
    path_dependencies(graph, &shortest_cycle(graph, components))
}

/// Numbers the transactions of `steps` by first appearance, and describes each step.
pub(super) fn describe_steps(log: &TransactionLog, steps: &[Step]) -> (Vec<u32>, Vec<Dependency>) {
    let mut txns: Vec<u32> = Vec::new();
    let mut index_of = |txn: u32| {
        txns.iter().position(|known| *known == txn).unwrap_or_else(|| {
            txns.push(txn);
            txns.len() - 1
        })
    };
    let described = steps.iter().map(|&(from, to, edge_kind)| {
        let between = (index_of(from), index_of(to));
        let (kind, words) = describe_dependency(log, between, edge_kind);
        Dependency { between, kind, words }
    });
    let dependencies = described.collect();
    (txns, dependencies)
}

/// Returns the edges of the shortest cycle found within the budget.
fn shortest_cycle(graph: &DependencyGraph, components: &[Vec<u32>]) -> Vec<Edge> {
    let mut components: Vec<&Vec<u32>> = components.iter().collect();
    components.order_by_key(|component| component.len());
    let mut component_of = vec![u32::MAX; graph.nodes as usize];
    for (id, component) in (0..).zip(&components) {
        component.iter().for_each(|node| component_of[*node as usize] = id);
    }
    let inner = |edge: &&Edge| {
        let component = component_of[edge.from as usize];
        component != u32::MAX && component == component_of[edge.to as usize]
    };
    let mut edges: Vec<Edge> = graph.edges.iter().filter(inner).copied().collect();
    edges.order_by_key(|edge| edge.from);
    let mut best: Vec<Edge> = Vec::new();
    let mut budget: usize = STEPS_MAX;
    let mut search = CycleSearch {
        graph,
        edges: &edges,
        reached: vec![(u32::MAX, u32::MAX, 0); graph.nodes as usize],
    };
    let starts = components.iter().flat_map(|component| component.iter());
    for &start in starts.filter(|node| graph.transaction(**node).is_some()) {
        let length =
            |path: &[Edge]| path.iter().filter(|edge| edge.kind != EdgeKind::Auxiliary).count();
        let limit = if best.is_empty() { usize::MAX } else { length(&best) };
        if let Some(found) = search.cycle_through(start, limit, &mut budget) {
            best = found;
        }
        if (budget == 0 || length(&best) <= 2) && !best.is_empty() {
            break;
        }
    }
    best
}

struct CycleSearch<'w> {
    graph: &'w DependencyGraph,
    /// The dependency edges, sorted by source node.
    edges: &'w [Edge],
    /// For each node: the start node of the search that reached it, the incoming edge and the
    /// distance.
    reached: Vec<(u32, u32, usize)>,
}

impl CycleSearch<'_> {
    /// Finds the shortest cycle through `start` with fewer than `limit` dependencies, by 0-1 BFS.
    fn cycle_through(&mut self, start: u32, limit: usize, budget: &mut usize) -> Option<Vec<Edge>> {
        let mut next = VecDeque::from([(start, 0)]);
        let mut closing_edge = u32::MAX;
        while let Some((node, distance)) = next.pop_front() {
            if node == start && closing_edge != u32::MAX {
                return Some(self.trace_back(start, closing_edge));
            }
            if node != start && self.reached[node as usize].2 < distance {
                continue;
            }
            let from = self.edges.partition_point(|edge| edge.from < node);
            for (index, edge) in
                (from..).zip(self.edges[from..].iter().take_while(|e| e.from == node))
            {
                *budget = budget.saturating_sub(1);
                let is_auxiliary = edge.kind == EdgeKind::Auxiliary;
                let distance = distance + usize::from(!is_auxiliary);
                let (origin, _, before) = self.reached[edge.to as usize];
                if distance >= limit || (origin == start && before <= distance) {
                    continue;
                }
                self.reached[edge.to as usize] = (start, index as u32, distance);
                if edge.to == start {
                    closing_edge = index as u32;
                }
                if is_auxiliary {
                    next.push_front((edge.to, distance));
                } else {
                    next.push_back((edge.to, distance));
                }
            }
        }
        None
    }

    fn trace_back(&self, start: u32, last: u32) -> Vec<Edge> {
        let mut path = vec![self.edges[last as usize]];
        while path[path.len() - 1].from != start {
            let node = path[path.len() - 1].from;
            path.push(self.edges[self.reached[node as usize].1 as usize]);
        }
        path.reverse();
        assert!(self.graph.transaction(start).is_some(), "a cycle starts at a transaction");
        path
    }
}

/// Converts a path to dependencies between transactions, skipping auxiliary edges.
fn path_dependencies(graph: &DependencyGraph, path: &[Edge]) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut from = path.first().and_then(|edge| graph.transaction(edge.from)).unwrap_or(0);
    for edge in path.iter().filter(|edge| edge.kind != EdgeKind::Auxiliary) {
        let Some(to) = graph.transaction(edge.to) else { continue };
        steps.push((from, to, edge.kind));
        from = to;
    }
    steps
}

fn describe_dependency(
    log: &TransactionLog,
    (from, to): (usize, usize),
    edge_kind: EdgeKind,
) -> (&'static str, String) {
    let from = from + 1;
    let to = to + 1;
    let key_and_value = |version: u32| {
        let known = log.versions[version as usize];
        let key = log.names.text(log.objects[known.object as usize].key);
        (key, log.names.text(known.value))
    };
    match edge_kind {
        EdgeKind::WriteWrite(version) => {
            let (key, value) = key_and_value(version);
            ("ww", format!("T{to} wrote {value} to {key} after T{from} had written to it"))
        }
        EdgeKind::WriteRead(version) => {
            let (key, value) = key_and_value(version);
            ("wr", format!("T{to} read {value} from {key}, which T{from} wrote"))
        }
        EdgeKind::ReadWrite(version) => {
            let (key, value) = key_and_value(version);
            ("rw", format!("T{from} read {key} before T{to} wrote {value} to it"))
        }
        EdgeKind::Session => ("so", format!("T{from} committed before T{to} in the same session")),
        EdgeKind::RealTime | EdgeKind::Auxiliary => {
            ("rt", format!("T{from} had ended before T{to} began"))
        }
    }
}

/// Returns the standard anomaly name for a cycle.
fn classify(dependencies: &[Dependency], steps: &[Step], log: &TransactionLog) -> &'static str {
    let kinds: Vec<&str> = dependencies.iter().map(|dependency| dependency.kind).collect();
    let count = |kind| kinds.iter().filter(|known| **known == kind).count();
    let adjacent =
        (0..kinds.len()).any(|at| kinds[at] == "rw" && kinds[(at + 1) % kinds.len()] == "rw");
    let object = |edge_kind: EdgeKind| match edge_kind {
        EdgeKind::WriteWrite(version)
        | EdgeKind::ReadWrite(version)
        | EdgeKind::WriteRead(version) => Some(log.versions[version as usize].object),
        EdgeKind::RealTime | EdgeKind::Session | EdgeKind::Auxiliary => None,
    };
    let is_lost = kinds.len() == 2
        && count("rw") == 1
        && count("ww") == 1
        && object(steps[0].2) == object(steps[1].2);
    let [plain, with_session, with_real_time] = match count("rw") {
        0 if count("wr") == 0 => ["G0", "G0-process", "G0-realtime"],
        0 => ["G1c", "G1c-process", "G1c-realtime"],
        1 if is_lost => return "lost-update",
        1 => ["G-single", "G-single-process", "G-single-realtime"],
        _ if adjacent => ["G2-item", "G2-item-process", "G2-item-realtime"],
        _ => ["G-nonadjacent", "G-nonadjacent-process", "G-nonadjacent-realtime"],
    };
    match (count("rt"), count("so")) {
        (0, 0) => plain,
        (0, _) => with_session,
        _ => with_real_time,
    }
}

fn explain_anomaly(name: &str) -> &'static str {
    match name {
        "G0" => "writes of transactions are interleaved (dirty write)",
        "G1c" => "transactions read each other's writes (circular information flow)",
        "lost-update" => {
            "two transactions read the same version, and one overwrote the other's update"
        }
        "G-single" => {
            "a transaction saw one effect of another and missed an earlier one (read skew)"
        }
        "G-nonadjacent" => "transactions saw writes in different orders (long fork)",
        "G2-item" => "each transaction missed the other's write (write skew)",
        "G-single-realtime" => {
            "a transaction missed a write that committed before it began (stale read)"
        }
        "G-single-process" => "a transaction missed a write that its session had made or seen",
        _ if name.ends_with("-process") => "every order that explains the reads reorders a session",
        _ => "no serial order that respects real time explains the reads",
    }
}
