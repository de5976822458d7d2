//! Witnesses for violations of read atomic and causal consistency.
//!
//! ```text
//!   T1 ─wr▶ T2 ─so▶ T3 ─rw▶ T1       T1 is in the causal past of T3, which missed its write
//! ```
//!
//! A witness shows the dependencies through which a write was visible to the reader that missed it.

use super::{MissedWrite, Visibility};
use crate::checkers::history::isolation::{
    Anomaly,
    dependency_graph::EdgeKind,
    log::{NONE, ObjectKind},
    proof::{Step, describe_steps, read_anomaly_proof, summarize},
    read_anomalies::ReadAnomaly,
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt::Write,
};

/// The name and the description of an anomaly.
#[derive(Clone, Copy)]
pub(super) struct AnomalyKind {
    name: &'static str,
    sentence: &'static str,
}

pub(super) const FRACTURED_READ: AnomalyKind = AnomalyKind {
    name: "fractured-read",
    sentence: "a transaction read one write of another transaction and missed a second one",
};

pub(super) const CAUSALITY_VIOLATION: AnomalyKind = AnomalyKind {
    name: "causality-violation",
    sentence: "a transaction missed a write in its causal past",
};

impl Visibility<'_> {
    /// Finds a transaction whose external reads of one object differ.
    pub(super) fn find_non_repeatable_read(&self) -> Option<Anomaly> {
        let log = self.log;
        (0..log.transactions.len() as u32).find_map(|reader| {
            let two =
                self.reads.row(reader).windows(2).find(|two| two[0].object == two[1].object)?;
            let key = log.names.text(log.objects[two[0].object as usize].key);
            let sources = two.iter().filter_map(|read| read.seen.last());
            let members = sources.map(|version| self.writer(*version)).chain([reader]).collect();
            let description = format!("read {key} twice and saw different transactions' writes");
            let anomaly = ReadAnomaly { name: "non-repeatable-read", members, description };
            Some(read_anomaly_proof(log, anomaly))
        })
    }

    pub(super) fn explain_missed_write(&self, kind: AnomalyKind, missed: MissedWrite) -> Anomaly {
        let writer = self.writer(missed.version);
        let mut steps = self.visibility_path(writer, missed.reader);
        steps.push((missed.reader, writer, EdgeKind::ReadWrite(missed.version)));
        self.anomaly(kind, &steps, &[])
    }

    /// Explains a cycle, and the reads from which each of its ww edges was inferred.
    pub(super) fn explain_cycle(&self, kind: AnomalyKind, cycle: &[Step]) -> Anomaly {
        assert!(self.log.kind == ObjectKind::RwRegister, "only registers have inferred edges");
        let mut steps = cycle.to_vec();
        let mut readers = Vec::new();
        for (index, &(from, to, edge_kind)) in cycle.iter().enumerate() {
            let EdgeKind::WriteWrite(version) = edge_kind else { continue };
            let edge =
                self.inferred.iter().find(|edge| (edge.visible, edge.version) == (from, version));
            let reader = edge.expect("every ww edge between registers is inferred").reader;
            readers.push((index, reader));
            let read = (to, reader, EdgeKind::WriteRead(version));
            for step in self.visibility_path(from, reader).into_iter().chain([read]) {
                if !steps.contains(&step) {
                    steps.push(step);
                }
            }
        }
        self.anomaly(kind, &steps, &readers)
    }

    /// Builds the anomaly. `readers` has the index and the reader of each inferred step.
    fn anomaly(&self, kind: AnomalyKind, steps: &[Step], readers: &[(usize, u32)]) -> Anomaly {
        let (txns, mut dependencies) = describe_steps(self.log, steps);
        for &(index, reader) in readers {
            let reader = 1 + txns.iter().take_while(|txn| **txn != reader).count();
            let dependency = &mut dependencies[index];
            let visible = dependency.between.0 + 1;
            _ = write!(dependency.words, ", since T{reader} read it with T{visible} visible");
        }
        let members = txns.iter().map(|txn| summarize(self.log, *txn)).collect();
        Anomaly { name: kind.name, sentence: kind.sentence.to_owned(), members, dependencies }
    }

    /// Returns a shortest path of wr and so edges, by breadth-first search from its end.
    fn visibility_path(&self, from: u32, to: u32) -> Vec<Step> {
        let mut next_step: BTreeMap<u32, Step> = BTreeMap::new();
        // The transactions whose session predecessors have all been reached.
        let mut expanded = BTreeSet::new();
        let mut queue = VecDeque::from([to]);
        while !next_step.contains_key(&from) {
            let txn = queue.pop_front().expect("a visible transaction has a path to its reader");
            let mut reach = |source: u32, kind: EdgeKind| {
                next_step.entry(source).or_insert_with(|| {
                    queue.push_back(source);
                    (source, txn, kind)
                });
            };
            let mut later = txn;
            while self.predecessors[later as usize] != NONE && expanded.insert(later) {
                later = self.predecessors[later as usize];
                reach(later, EdgeKind::Session);
            }
            for &version in self.reads.row(txn).iter().flat_map(|read| read.seen) {
                reach(self.writer(version), EdgeKind::WriteRead(version));
            }
        }
        let next = |step: &Step| next_step.get(&step.1).copied();
        std::iter::successors(next_step.get(&from).copied(), next).collect()
    }
}
