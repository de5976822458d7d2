//! Ordering constraints on a set of transactions: known edges and undecided writer pairs.
//!
//! ```text
//!   T3 read x 1 of T1          commit T1 ─▶ start T3                        an edge
//!   T1 and T2 both wrote x     commit T1 ─▶ start T2 · start T3 ─▶ commit T2      a pair:
//!                              or commit T2 ─▶ start T1                     one or the other
//! ```
//!
//! Under snapshot isolation a transaction has separate start and commit points; otherwise it has
//! one point. Reads of a list fix the order of its elements, so only writers of unread elements
//! form pairs.

use super::{
    Isolation,
    log::{Access, NONE, ObjectKind, TransactionLog, TransactionOutcome},
    read_anomalies::external_prefix,
    search::RealTimeMode,
    sessions::session_order,
};
use crate::base::order::order_by_number;
use std::ops::Range;

/// Limits on the polygraph's nodes and undecided writer pairs, whose tables take a few hundred
/// megabytes at this size.
const POINTS_MAX: usize = 24_000;
const PAIRS_MAX: usize = 12_000_000;

/// An ordered pair of writers of one object, as indexes into `Polygraph::writers`.
pub(super) type WriterPair = (u32, u32);

/// Each transaction's position in the already decided prefix of the commit order. A search may
/// leave out only the earliest transactions of that prefix.
#[derive(Clone, Copy)]
pub(super) struct CommitOrderPrefix<'s>(pub(super) &'s [u32]);

impl CommitOrderPrefix<'_> {
    pub(super) const EMPTY: Self = Self(&[]);

    pub(super) fn position(self, transaction: u32) -> Option<u32> {
        self.0.get(transaction as usize).copied().filter(|index| *index != NONE)
    }
}

/// The start and commit points of transactions, with the undecided orders between writers.
pub(super) struct Polygraph {
    /// The estimated position of each start or commit point in real-time order.
    pub(super) ranks: Vec<u32>,
    transactions: u32,
    has_two_points: bool,
    writers: Vec<Writer>,
    /// For each object, the writers whose relative order is undecided.
    undecided: Vec<Vec<u32>>,
}

struct Writer {
    transaction: u32,
    readers: Vec<u32>,
    fixed_position: Option<u32>,
}

impl Polygraph {
    fn start(&self, transaction: u32) -> u32 {
        transaction + if self.has_two_points { self.transactions } else { 0 }
    }

    /// Returns whether this is a commit point. Commit points have their transaction's index.
    pub(super) fn is_commit(&self, point: u32) -> bool {
        point < self.transactions
    }

    /// Iterates over all pairs of writers whose order is undecided.
    pub(super) fn pairs(&self) -> impl Iterator<Item = WriterPair> {
        self.undecided.iter().flat_map(|writers| {
            let later =
                move |at: usize| writers[at + 1..].iter().map(move |other| (writers[at], *other));
            (0..writers.len()).flat_map(later)
        })
    }

    /// Returns an upper bound on the number of undecided pairs.
    pub(super) fn pair_count(&self) -> usize {
        self.undecided.iter().map(|writers| writers.len() * writers.len() / 2).sum()
    }

    /// Returns the number of edges that `must_precede` may inspect for both orders of a pair.
    pub(super) fn cost(&self, (one, other): WriterPair) -> u64 {
        let readers = |writer: u32| self.writers[writer as usize].readers.len() as u64;
        2 + readers(one) + readers(other)
    }

    /// Returns a writer's commit point.
    pub(super) fn commit(&self, writer: u32) -> u32 {
        self.writers[writer as usize].transaction
    }

    /// Returns the ww and rw edges implied by ordering `one` before `other`.
    pub(super) fn edges(&self, (one, other): WriterPair) -> impl Iterator<Item = (u32, u32)> {
        let one = &self.writers[one as usize];
        let to = self.commit(other);
        let readers = one.readers.iter().filter(move |reader| **reader != to);
        let missed = readers.map(move |reader| (self.start(*reader), to));
        std::iter::once((one.transaction, self.start(to))).chain(missed)
    }

    /// Returns whether `one` must precede `other` because the opposite order would create a cycle.
    pub(super) fn must_precede(
        &self,
        reaches: impl Fn(u32, u32) -> bool,
        (one, other): WriterPair,
    ) -> bool {
        self.edges((other, one)).any(|(from, to)| reaches(to, from))
    }
}

/// Builds the start and commit points and the known dependency edges of a set of transactions.
/// Returns `None` if a size limit is exceeded.
pub(super) fn build_polygraph(
    log: &TransactionLog,
    set: &[u32],
    fixed: CommitOrderPrefix<'_>,
    (level, real_time): (Isolation, RealTimeMode),
) -> Option<(Polygraph, Vec<(u32, u32)>)> {
    let has_two_points = level.has_two_points();
    let transactions = set.len() as u32;
    if set.len() * (1 + usize::from(has_two_points)) > POINTS_MAX {
        return None;
    }
    let mut indexes: Vec<(u32, u32)> = set.iter().copied().zip(0..).collect();
    indexes.sort_unstable();
    let index_of = |txn: u32| {
        let found = indexes.binary_search_by_key(&txn, |(txn, _)| *txn);
        found.ok().map(|at| indexes[at].1)
    };
    let writer_of = |version: u32| match version {
        NONE => None,
        version => {
            Some(log.versions[version as usize].writer).filter(|w| *w != NONE).and_then(index_of)
        }
    };
    let ranks = estimate_ranks(log, set, has_two_points);
    let writers = Vec::new();
    let undecided = Vec::new();
    let mut polygraph = Polygraph { ranks, transactions, has_two_points, writers, undecided };
    let written = sorted_writes(log, set);
    let writer = |&(_, transaction): &(u32, u32)| Writer {
        transaction,
        readers: Vec::new(),
        fixed_position: fixed.position(set[transaction as usize]),
    };
    polygraph.writers = written.iter().map(writer).collect();
    let mut edges = Vec::new();
    if has_two_points {
        edges.extend((0..transactions).map(|index| (polygraph.start(index), index)));
    }
    // Reads that precede all of the set's writes to an object.
    let mut initial_reads: Vec<(u32, u32)> = Vec::new();
    for (reader, (object, source)) in external_reads(log, set, fixed, &writer_of) {
        match source {
            Some(source) if source == reader => {}
            Some(source) => {
                edges.push((source, polygraph.start(reader)));
                if let Ok(at) = written.binary_search(&(object, source)) {
                    polygraph.writers[at].readers.push(reader);
                }
            }
            None => initial_reads.push((object, reader)),
        }
    }
    let unread =
        if log.kind == ObjectKind::ListAppend { unread_appends(log, set) } else { Vec::new() };
    initial_reads.sort_unstable();
    initial_reads.dedup();
    let mut from = 0;
    for same in written.chunk_by(|one, other| one.0 == other.0) {
        let object = same[0].0;
        let all = from..from + same.len() as u32;
        from = all.end;
        let ends = (&of_object(&initial_reads, object)[..], &of_object(&unread, object)[..]);
        polygraph.add_object_edges(log, object, all, ends, &writer_of, &mut edges);
    }
    let sessions = session_order(log, set.iter().copied().filter(|_| level.has_session_order()));
    let sessions = sessions.iter().filter_map(|pair| Some((index_of(pair.0)?, index_of(pair.1)?)));
    let ordered = real_time_edges(log, set, real_time).chain(sessions);
    edges.extend(ordered.map(|(one, other)| (one, polygraph.start(other))));
    (polygraph.pair_count() <= PAIRS_MAX).then_some((polygraph, edges))
}

/// Returns the transactions that sorted `(object, transaction)` pairs list for `object`.
fn of_object(pairs: &[(u32, u32)], object: u32) -> Vec<u32> {
    let from = pairs.partition_point(|pair| pair.0 < object);
    pairs[from..].iter().take_while(|pair| pair.0 == object).map(|pair| pair.1).collect()
}

/// Returns the sorted `(object, index in set)` pairs of all writes.
fn sorted_writes(log: &TransactionLog, set: &[u32]) -> Vec<(u32, u32)> {
    let accesses =
        (0..).zip(set).flat_map(|(at, n)| log.accesses_of(*n).iter().map(move |a| (at, *a)));
    let mut written: Vec<_> = accesses
        .filter_map(|(index, access)| match access {
            Access::Write(version) => Some((log.versions[version as usize].object, index)),
            _ => None,
        })
        .collect();
    written.sort_unstable();
    written.dedup();
    written
}

impl Polygraph {
    /// Adds the known edges between an object's writers, and from the reads that precede them all.
    fn add_object_edges(
        &mut self,
        log: &TransactionLog,
        object: u32,
        all: Range<u32>,
        (initial_reads, unread): (&[u32], &[u32]),
        writer_of: &impl Fn(u32) -> Option<u32>,
        edges: &mut Vec<(u32, u32)>,
    ) {
        let own = &self.writers[all.start as usize..all.end as usize];
        let writer_index = |transaction: u32| {
            let at = own.binary_search_by_key(&transaction, |writer| writer.transaction);
            at.ok().map(|at| all.start + at as u32)
        };
        let longest = &log.objects[object as usize].longest;
        let mut known: Vec<u32> =
            longest.iter().filter_map(|version| writer_index(writer_of(*version)?)).collect();
        known.dedup();
        let mut unordered: Vec<u32> = if known.is_empty() {
            all.clone().collect()
        } else {
            unread.iter().filter_map(|transaction| writer_index(*transaction)).collect()
        };
        let fixed_position = |writer: &u32| self.writers[*writer as usize].fixed_position;
        unordered.sort_unstable_by_key(|writer| (fixed_position(writer).unwrap_or(NONE), *writer));
        known.extend(
            unordered.drain(..unordered.partition_point(|writer| fixed_position(writer).is_some())),
        );
        known.dedup();
        let first = known.first().map_or(&unordered[..], std::slice::from_ref);
        for writer in first.iter().map(|writer| self.commit(*writer)) {
            let missed = initial_reads.iter().filter(|reader| **reader != writer);
            edges.extend(missed.map(|reader| (self.start(*reader), writer)));
        }
        known.windows(2).for_each(|two| edges.extend(self.edges((two[0], two[1]))));
        if let Some(&last) = known.last() {
            unordered.retain(|writer| *writer != last);
            unordered.iter().for_each(|writer| edges.extend(self.edges((last, *writer))));
        }
        self.undecided.push(unordered);
    }
}

/// Returns the `(object, index in set)` pairs of appends that were never read.
fn unread_appends(log: &TransactionLog, set: &[u32]) -> Vec<(u32, u32)> {
    let mut written: Vec<(u32, u32, u32)> = Vec::new();
    for (index, txn) in (0..).zip(set) {
        written.extend(log.accesses_of(*txn).iter().filter_map(|access| match *access {
            Access::Write(version) => Some((log.versions[version as usize].object, index, version)),
            _ => None,
        }));
    }
    written.sort_unstable();
    let mut unread = Vec::new();
    for same in written.chunk_by(|one, other| one.0 == other.0) {
        let mut read = log.objects[same[0].0 as usize].longest.clone();
        read.sort_unstable();
        let is_unread = |(_, _, version): &&(u32, u32, u32)| read.binary_search(version).is_err();
        unread.extend(same.iter().filter(is_unread).map(|(object, index, _)| (*object, *index)));
    }
    unread.dedup();
    unread
}

/// Returns each external read as `(reader, (object, writer))`. The writer is `None` if the version
/// predates the set.
fn external_reads(
    log: &TransactionLog,
    set: &[u32],
    fixed: CommitOrderPrefix<'_>,
    writer_of: &impl Fn(u32) -> Option<u32>,
) -> Vec<(u32, (u32, Option<u32>))> {
    let mut reads = Vec::new();
    for (reader, &txn) in (0..).zip(set) {
        if log.transactions[txn as usize].outcome != TransactionOutcome::Committed {
            continue;
        }
        let steps = log.accesses_of(txn);
        for (at, access) in steps.iter().enumerate() {
            match *access {
                Access::List { object, length, from } => {
                    let seen = external_prefix(log, txn, log.list_versions(object, length, from));
                    reads.push((reader, (object, seen.iter().rev().find_map(|v| writer_of(*v)))));
                }
                Access::Read { object, version } if !has_written(log, &steps[..at], object) => {
                    let source = writer_of(version);
                    let is_older =
                        || fixed.position(log.versions[version as usize].writer).is_some();
                    if version == NONE || source.is_some() || is_older() {
                        reads.push((reader, (object, source)));
                    }
                }
                _ => {}
            }
        }
    }
    reads
}

/// Returns whether `steps` write the register, which makes a later read of it internal.
fn has_written(log: &TransactionLog, steps: &[Access], object: u32) -> bool {
    steps.iter().any(|access| {
        matches!(access, Access::Write(version) if log.versions[*version as usize].object == object)
    })
}

/// Estimates each point's position in real-time order: the transaction's midpoint, or its
/// invocation and response if it has separate start and commit points.
fn estimate_ranks(log: &TransactionLog, set: &[u32], has_two_points: bool) -> Vec<u32> {
    let interval = |txn: &u32| {
        let transaction = &log.transactions[*txn as usize];
        let begun = transaction.invoked.rank;
        (begun, transaction.ended.map_or(begun, |ended| ended.rank))
    };
    if has_two_points {
        let ends = set.iter().map(|txn| 2 * interval(txn).1);
        ends.chain(set.iter().map(|txn| 2 * interval(txn).0)).collect()
    } else {
        set.iter().map(|txn| interval(txn).0 + interval(txn).1).collect()
    }
}

/// Returns the transitive reduction of the real-time order.
fn real_time_edges(
    log: &TransactionLog,
    set: &[u32],
    real_time: RealTimeMode,
) -> impl Iterator<Item = (u32, u32)> {
    let slack = match real_time {
        RealTimeMode::Enforced => 0,
        RealTimeMode::Within(events) => events,
        RealTimeMode::Ignored => return Vec::new().into_iter(),
    };
    let transaction = |index: &u32| &log.transactions[set[*index as usize] as usize];
    let mut begun: Vec<u32> = (0..set.len() as u32).collect();
    order_by_number(&mut begun, |index| transaction(index).invoked.rank);
    let mut ended: Vec<(u32, u32)> = begun
        .iter()
        .filter_map(|index| Some((transaction(index).ended?.rank + slack, *index)))
        .collect();
    ended.sort_unstable();
    let mut edges = Vec::new();
    let mut recent = Vec::<(u32, u32)>::new();
    let mut next = 0;
    for index in begun {
        let now = transaction(&index).invoked.rank;
        while let Some(&(rank, other)) = ended.get(next).filter(|(rank, _)| *rank < now) {
            // Transactions that ended before `other` began are ordered transitively through it.
            let since = transaction(&other).invoked.rank;
            recent.retain(|(rank, _)| *rank > since);
            recent.push((rank, other));
            next += 1;
        }
        edges.extend(recent.iter().map(|(_, other)| (*other, index)));
    }
    edges.into_iter()
}
