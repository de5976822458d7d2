//! Read atomic and causal consistency: a transaction misses no write of one that is visible to it.
//!
//! ```text
//!   T1  w x 1 · w y 1        T3 read y from T1, so T1 is visible to T3, and T1 wrote x.
//!   T2  w x 2                T3 read x from T2, so T1 must commit before T2: an inferred ww edge.
//!   T3  r y 1 · r x 2        If T3 had read the initial x, no commit order would do.
//!
//!   visible    read atomic: the writers of what a transaction read
//!              causal: the transitive closure of that relation and of session order
//! ```
//!
//! Source: Biswas & Enea 2019, On the complexity of checking transactional consistency. Visibility
//! does not depend on the commit order, so the level holds exactly if the inferred edges close no
//! cycle. A list shows its version order, so a visible append must simply be in the list.
//!
//! Cost, for n operations: O(n^1.5 log n) for read atomic, and about linear if transactions are
//! short; O(n log n) per session for causal consistency.

mod causal;
mod witness;

pub(super) use causal::causal;

use super::{
    IsolationVerdict,
    dependency_graph::{DependencyGraph, EdgeKind},
    log::{Access, NONE, ObjectKind, TransactionLog, TransactionOutcome},
    proof::cycle_steps,
    read_anomalies::{external_prefix, list_positions, writes},
};

/// A read of what other transactions wrote.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ExternalRead<'l> {
    object: u32,
    /// The versions read: the elements of a list, or at most one version of a register.
    seen: &'l [u32],
}

/// `reader` read `version` although `visible`, another writer of the object, was visible to it.
#[derive(Clone, Copy)]
struct InferredEdge {
    visible: u32,
    version: u32,
    reader: u32,
}

/// `reader` missed `version`, whose writer was visible to it and which follows the version read.
#[derive(Clone, Copy)]
struct MissedWrite {
    reader: u32,
    version: u32,
}

/// The reads and writes of a log without G0, G1 or internal anomalies, and the edges inferred so far.
struct Visibility<'l> {
    log: &'l TransactionLog,
    /// The external reads of each transaction, sorted by object.
    reads: Rows<ExternalRead<'l>>,
    /// The objects that each transaction writes, in ascending order, with its last version of each.
    writes: Rows<(u32, u32)>,
    /// Each transaction's predecessor in its session. All are `NONE` for read atomic.
    predecessors: Vec<u32>,
    list_positions: Vec<u32>,
    inferred: Vec<InferredEdge>,
}

/// Checks read atomic, given the acyclic graph of read committed.
pub(super) fn read_atomic(
    log: &TransactionLog,
    included: &[bool],
    graph: DependencyGraph,
) -> IsolationVerdict {
    let mut visibility = Visibility::new(log, included);
    let anomaly = visibility.find_non_repeatable_read().or_else(|| {
        let missed = visibility.infer_from_sources().err();
        visibility.find_anomaly(witness::FRACTURED_READ, missed, graph)
    });
    anomaly.map_or(IsolationVerdict::Holds, |anomaly| IsolationVerdict::Violated(Box::new(anomaly)))
}

impl<'l> Visibility<'l> {
    fn new(log: &'l TransactionLog, included: &[bool]) -> Self {
        let mut reads = Rows::new();
        let mut final_writes = Rows::new();
        for (txn, transaction) in (0..).zip(&log.transactions) {
            let has_reads = transaction.outcome == TransactionOutcome::Committed;
            let accesses = log.accesses_of(txn).iter().filter(|_| has_reads);
            let mut own: Vec<_> =
                accesses.filter_map(|access| external_read(log, txn, access)).collect();
            own.sort_by_key(|read| read.object);
            own.dedup();
            reads.push(own);
            let mut own: Vec<_> = writes(log, txn).filter(|_| included[txn as usize]).collect();
            own.reverse();
            own.sort_by_key(|(object, _)| *object);
            own.dedup_by_key(|(object, _)| *object);
            final_writes.push(own);
        }
        Self {
            log,
            reads,
            writes: final_writes,
            predecessors: vec![NONE; log.transactions.len()],
            list_positions: list_positions(log),
            inferred: Vec::new(),
        }
    }

    fn writer(&self, version: u32) -> u32 {
        self.log.versions[version as usize].writer
    }

    /// Requires of each transaction that it misses no write of those that it read from.
    fn infer_from_sources(&mut self) -> Result<(), MissedWrite> {
        let mut last_reader = vec![NONE; self.log.transactions.len()];
        let mut inferred = Vec::new();
        for reader in 0..self.log.transactions.len() as u32 {
            let reads = self.reads.row(reader);
            for source in reads.iter().flat_map(|read| read.seen).map(|seen| self.writer(*seen)) {
                if std::mem::replace(&mut last_reader[source as usize], reader) == reader {
                    continue;
                }
                // Iterating over the shorter side keeps one large transaction cheap.
                let writes = self.writes.row(source);
                if writes.len() < reads.len() {
                    for &(object, version) in writes {
                        if let Ok(at) = reads.binary_search_by_key(&object, |read| read.object) {
                            inferred.extend(self.require(reader, reads[at], version)?);
                        }
                    }
                } else {
                    for &read in reads {
                        if let Ok(at) = writes.binary_search_by_key(&read.object, |write| write.0) {
                            inferred.extend(self.require(reader, read, writes[at].1)?);
                        }
                    }
                }
            }
        }
        self.inferred = inferred;
        Ok(())
    }

    /// Requires that a read returns the visible `version` or a later one. Returns the edge that
    /// this implies.
    fn require(
        &self,
        reader: u32,
        read: ExternalRead<'_>,
        version: u32,
    ) -> Result<Option<InferredEdge>, MissedWrite> {
        let missed = MissedWrite { reader, version };
        if self.log.kind == ObjectKind::ListAppend {
            let is_seen = (self.list_positions[version as usize] as usize) < read.seen.len();
            return if is_seen { Ok(None) } else { Err(missed) };
        }
        let seen = *read.seen.first().ok_or(missed)?;
        let edge = InferredEdge { visible: self.writer(version), version: seen, reader };
        Ok((seen != version).then_some(edge))
    }

    /// Explains the missed write, or else a cycle that the inferred edges close.
    fn find_anomaly(
        &self,
        kind: witness::AnomalyKind,
        missed: Option<MissedWrite>,
        mut graph: DependencyGraph,
    ) -> Option<super::Anomaly> {
        if let Some(missed) = missed {
            return Some(self.explain_missed_write(kind, missed));
        }
        for edge in &self.inferred {
            graph.add_edge(
                edge.visible,
                self.writer(edge.version),
                EdgeKind::WriteWrite(edge.version),
            );
        }
        let components = graph.cyclic_components();
        (!components.is_empty())
            .then(|| self.explain_cycle(kind, &cycle_steps(&graph, &components)))
    }
}

fn external_read<'l>(
    log: &'l TransactionLog,
    reader: u32,
    access: &'l Access,
) -> Option<ExternalRead<'l>> {
    let (object, seen) = match access {
        Access::Write(_) => return None,
        &Access::List { object, length, from } => {
            (object, external_prefix(log, reader, log.list_versions(object, length, from)))
        }
        &Access::Read { object, version: NONE } => (object, &[][..]),
        Access::Read { version, .. } if log.versions[*version as usize].writer == reader => {
            return None;
        }
        Access::Read { object, version } => (*object, std::slice::from_ref(version)),
    };
    Some(ExternalRead { object, seen })
}

/// One slice per transaction, in a single allocation.
struct Rows<T> {
    items: Vec<T>,
    starts: Vec<usize>,
}

impl<T> Rows<T> {
    fn new() -> Self {
        Self { items: Vec::new(), starts: vec![0] }
    }

    fn push(&mut self, row: Vec<T>) {
        self.items.extend(row);
        self.starts.push(self.items.len());
    }

    fn row(&self, txn: u32) -> &[T] {
        &self.items[self.starts[txn as usize]..self.starts[txn as usize + 1]]
    }
}
