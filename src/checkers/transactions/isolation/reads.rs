//! Finds dependency cycles that involve reads, such as write skew.
//!
//! ```text
//!   t1   read key 0, changed key 1     ──missed t2's change of key 0──▶ t2
//!   t2   read key 1, changed key 0     ──missed t1's change of key 1──▶ t1        write skew
//! ```
//!
//! Each read names the transaction whose value it saw, so every edge is exact: the reader follows
//! that writer and precedes the next one. A cycle rules out any serial order (Adya 1999).
//!
//! Staged writes are checked separately, by value, because most protocols emit no reads.
//!
//! Read committed allows a cycle with an anti-dependency, in which a reader precedes a writer.
//! Snapshot isolation allows one with two in a row (Cerone & Gotsman 2018, Analysing Snapshot
//! Isolation). A transaction that only reads may log nothing, so its acknowledgement counts as its
//! commit.
//!
//! Limits: real-time order is ignored.

use super::{KeyHistory, Level, StagedWrite, TxnLog};
use crate::{
    base::{
        ids::TxnId,
        order::Order as _,
        table::{DenseMap, Set},
    },
    checkers::{
        prelude::*,
        support::{verdicts::Violation, wording::witness},
    },
    vocabulary::patterns::Saw,
};
use std::collections::VecDeque;

/// A transaction's read, with the node that reported it.
pub(super) struct TxnRead {
    pub(super) node: NodeId,
    pub(super) saw: Saw,
    pub(super) signal: Signal,
}

/// A dependency that orders one transaction before another.
#[derive(Clone, Copy)]
struct DependencyEdge {
    from: TxnId,
    to: TxnId,
    kind: DependencyKind,
    key: u32,
    evidence: [Signal; 2],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DependencyKind {
    WriteWrite,
    WriteRead,
    ReadWrite,
}

impl DependencyEdge {
    fn describe(&self) -> String {
        let Self { from, to, kind, key, .. } = self;
        match kind {
            DependencyKind::WriteWrite => format!("{to} changed key {key} after {from}"),
            DependencyKind::WriteRead => {
                format!("{to} read the value that {from} wrote to key {key}")
            }
            DependencyKind::ReadWrite => format!("{from} read key {key} before {to} changed it"),
        }
    }
}

impl TxnLog {
    /// Returns a witness for the shortest cycle that `level` forbids, if any.
    pub(super) fn read_cycle(&self, keys: &[KeyHistory], level: Level) -> Option<Violation> {
        if self.reads.is_empty() || level == Level::ReadUncommitted {
            return None;
        }
        let mut edges = self.edges(keys);
        let cycle = match level {
            Level::SnapshotIsolation => cycle_without_adjacent_anti_dependencies(&edges)?,
            Level::ReadCommitted => {
                edges.retain(|edge| edge.kind != DependencyKind::ReadWrite);
                shortest_cycle(&edges)?
            }
            _ => shortest_cycle(&edges)?,
        };
        let anti_dependencies =
            cycle.iter().filter(|edge| edge.kind == DependencyKind::ReadWrite).count();
        let name = ["G1c", "G-single", "G2-item"][anti_dependencies.min(2)];
        let descriptions: Vec<String> = cycle.iter().map(DependencyEdge::describe).collect();
        let mut cited: Vec<Signal> = Vec::new();
        for signal in cycle.iter().flat_map(|edge| edge.evidence) {
            // Consecutive edges can share a write.
            if !cited.contains(&signal) {
                cited.push(signal);
            }
        }
        Some((name, witness(format!("{name}: {}", descriptions.join("; ")), &cited)))
    }

    /// Counts the committed reads of keys that only other transactions have changed.
    pub(super) fn contended_reads(&self, keys: &[KeyHistory], level: Level) -> u64 {
        if self.reads.is_empty() || level == Level::ReadUncommitted {
            return 0;
        }
        let changed: Set<u32> =
            keys.iter().filter(|key| key.applied > 0).map(|key| key.key).collect();
        let own: Set<(TxnId, u32)> =
            self.writes.iter().map(|write| (write.txn, write.key)).collect();
        let is_contended = |&Saw { txn, key, .. }: &Saw| {
            self.has_committed(txn) && changed.contains(&key) && !own.contains(&(txn, key))
        };
        self.reads.iter().filter(|read| is_contended(&read.saw)).count() as u64
    }

    fn has_committed(&self, txn: TxnId) -> bool {
        self.committed.contains_key(&txn) || self.acked.contains_key(&txn)
    }

    fn edges(&self, keys: &[KeyHistory]) -> List<DependencyEdge> {
        let mut applied: Table<(u32, NodeId), &[StagedWrite]> = Table::new();
        // Each applied write's node, key and transaction, and its index among those of the key.
        let mut positions: List<((NodeId, u32, TxnId), usize)> = List::new();
        let mut edges = List::new();
        for key in keys {
            let writes = &key.writes[..key.applied];
            applied.insert((key.key, key.writes[0].node), writes);
            for (index, write) in writes.iter().enumerate() {
                positions.push(((write.node, write.key, write.txn), index));
            }
            edges.extend(writes.windows(2).map(|two| DependencyEdge {
                from: two[0].txn,
                to: two[1].txn,
                kind: DependencyKind::WriteWrite,
                key: key.key,
                evidence: [two[0].signal, two[1].signal],
            }));
        }
        positions.order();
        let last_write = |of: (NodeId, u32, TxnId)| {
            let end = positions.partition_point(|(write, _)| *write <= of);
            positions[..end].last().filter(|(write, _)| *write == of).map(|(_, index)| *index)
        };
        for TxnRead { node, saw, signal } in &self.reads {
            let &Saw { key, txn, by } = saw;
            // A coordinator reports the reads of keys that other nodes store.
            let mut stores = applied.range((key, NodeId(0))..=(key, NodeId(u16::MAX)));
            let own = stores.clone().find(|((_, store), _)| store == node);
            let Some((&(_, store), writes)) = own.or_else(|| stores.next()) else { continue };
            let writer = by.and_then(|by| last_write((store, key, by)));
            if !self.has_committed(txn) || by.is_some() != writer.is_some() {
                continue; // The value-based check reports reads of unapplied writes.
            }
            edges.extend(writer.map(|at| DependencyEdge {
                from: writes[at].txn,
                to: txn,
                kind: DependencyKind::WriteRead,
                key,
                evidence: [writes[at].signal, *signal],
            }));
            let next = writes.get(writer.map_or(0, |at| at + 1));
            edges.extend(next.map(|next| DependencyEdge {
                from: txn,
                to: next.txn,
                kind: DependencyKind::ReadWrite,
                key,
                evidence: [*signal, next.signal],
            }));
        }
        edges.retain(|edge| edge.from != edge.to);
        edges
    }
}

/// Searches a graph with two vertices for each transaction. Anti-dependencies lead to the second
/// one, and only the first has any of its own.
fn cycle_without_adjacent_anti_dependencies(
    edges: &[DependencyEdge],
) -> Option<Vec<DependencyEdge>> {
    let txns: Set<TxnId> = edges.iter().flat_map(|edge| [edge.from, edge.to]).collect();
    let txns: Vec<TxnId> = txns.iter().copied().collect();
    let vertex = |txn: TxnId, is_second: bool| {
        TxnId(2 * txns.partition_point(|other| *other < txn) as u32 + u32::from(is_second))
    };
    let mut doubled = Vec::new();
    for edge in edges {
        let is_anti = edge.kind == DependencyKind::ReadWrite;
        let to = vertex(edge.to, is_anti);
        doubled.push(DependencyEdge { from: vertex(edge.from, false), to, ..*edge });
        if !is_anti {
            doubled.push(DependencyEdge { from: vertex(edge.from, true), to, ..*edge });
        }
    }
    let txn = |vertex: TxnId| txns[vertex.0 as usize / 2];
    let original =
        |edge: DependencyEdge| DependencyEdge { from: txn(edge.from), to: txn(edge.to), ..edge };
    Some(shortest_cycle(&doubled)?.into_iter().map(original).collect())
}

/// Returns the shortest cycle, if any.
fn shortest_cycle(edges: &[DependencyEdge]) -> Option<Vec<DependencyEdge>> {
    let mut edges = prune_acyclic(edges);
    edges.order_by_key(|edge| edge.from);
    let mut starts: Vec<TxnId> = edges.iter().map(|edge| edge.from).collect();
    starts.dedup();
    let cycles = starts.into_iter().filter_map(|start| shortest_cycle_through(start, &edges));
    cycles.min_by_key(Vec::len)
}

/// Repeatedly removes transactions without predecessors (Kahn 1962). Usually no edge remains.
fn prune_acyclic(edges: &[DependencyEdge]) -> Vec<DependencyEdge> {
    let mut ends: List<(TxnId, TxnId)> = edges.iter().map(|edge| (edge.from, edge.to)).collect();
    ends.order();
    let mut in_degree: DenseMap<TxnId, u32> = DenseMap::new();
    for edge in edges {
        in_degree.entry_or_default(edge.from);
        *in_degree.entry_or_default(edge.to) += 1;
    }
    let mut free: List<TxnId> =
        in_degree.iter().filter(|(_, count)| **count == 0).map(|(txn, _)| *txn).collect();
    while let Some(txn) = free.pop() {
        let first = ends.partition_point(|(from, _)| *from < txn);
        for &(_, to) in ends[first..].iter().take_while(|(from, _)| *from == txn) {
            let left = in_degree.entry_or_default(to);
            *left -= 1;
            free.extend((*left == 0).then_some(to));
        }
    }
    edges.iter().filter(|edge| in_degree.get(&edge.from) != Some(&0)).copied().collect()
}

fn shortest_cycle_through(start: TxnId, edges: &[DependencyEdge]) -> Option<Vec<DependencyEdge>> {
    let mut parent_edge: Table<TxnId, DependencyEdge> = Table::new();
    let mut next = VecDeque::from([start]);
    while let Some(txn) = next.pop_front() {
        let first = edges.partition_point(|edge| edge.from < txn);
        for edge in edges[first..].iter().take_while(|edge| edge.from == txn) {
            if parent_edge.contains_key(&edge.to) {
                continue;
            }
            parent_edge.insert(edge.to, *edge);
            if edge.to == start {
                let mut path = vec![*edge];
                while path[path.len() - 1].from != start {
                    path.push(parent_edge[&path[path.len() - 1].from]);
                }
                path.reverse();
                return Some(path);
            }
            next.push_back(edge.to);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        checkers::support::litmus::*,
        engine::events::{
            custom::{CustomType as _, ValueRole},
            signal::SignalKind,
        },
    };

    /// Returns the events of `txn` reading the version of `key` that transaction `by` wrote, or the
    /// initial version if `None`.
    fn saw(txn: u32, key: u32, by: Option<u32>) -> Vec<SignalKind> {
        let encoded = Saw { key, txn: TxnId(txn), by: by.map(TxnId) }.say();
        encoded.facts(ValueRole::States).map(|part| fact(P1, part)).collect()
    }

    /// Builds two transactions that each read keys 3 and 4 and write a different one. `second` is
    /// the writer of the version of key 3 that the second one reads; `None` gives write skew.
    fn skew(second: Option<u32>) -> Vec<SignalKind> {
        let first = [saw(1, 3, None), saw(1, 4, None)].concat();
        let then = [saw(2, 3, second), saw(2, 4, None)].concat();
        let one = [stages(P1, 1, 3, 50, 0), commit(P1, 1)];
        let other = [stages(P1, 2, 4, 50, 0), commit(P1, 2)];
        [&first[..], &one, &then, &other].concat()
    }

    #[test]
    fn write_skew_is_detected() {
        let changed = [&skew(Some(1))[..], &[stages(P1, 3, 3, 0, 9), commit(P1, 3)]].concat();
        legal("isolation", &changed);
        let changed = [&skew(None)[..], &[stages(P1, 3, 3, 0, 9), commit(P1, 3)]].concat();
        let message = illegal("isolation", &changed);
        assert!(message.starts_with("G2-item: t1 read key 4 before t2 changed it"), "{message}");
    }

    #[test]
    fn snapshot_isolation_allows_write_skew() {
        let changed = [&skew(None)[..], &[stages(P1, 3, 3, 0, 9), commit(P1, 3)]].concat();
        let case =
            CheckCase { settings: "(level: SnapshotIsolation)", ..CheckCase::of("Isolation") };
        case.expect_verdict("isolation", &to_signals(&changed), "holds");
    }
}
