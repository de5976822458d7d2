//! Anomalies that reads reveal directly, without a dependency cycle.
//!
//! ```text
//!   r x [1 1]                    duplicate-elements   each element occurs once
//!   r x [1 2] · r x [1 3]        incompatible-order   one read must be a prefix of the other
//!   r x 7, never written         garbage-read
//!   r x 1 · w x 1                future-read
//!   r x 1, and T2 aborted        G1a                  read-committed and above
//!   r x 1, and T2 then wrote 2   G1b                  read-committed and above
//!   w x 1 · r x 2                internal             read-committed and above
//!   append x 1 · append x 2,     reordered-appends    read-committed and above
//!     then a read of [2 1]
//! ```

use super::{
    Isolation,
    log::{Access, NONE, Object, ObjectKind, TransactionLog, TransactionOutcome},
};
use crate::base::list::List;
use std::mem::replace;

/// An anomaly that a single read reveals.
pub(super) struct ReadAnomaly {
    pub(super) name: &'static str,
    /// The transactions involved, with the reader last.
    pub(super) members: Vec<u32>,
    pub(super) description: String,
}

/// Returns the first anomaly that violates `level` and needs no dependency cycle, such as an
/// aborted read.
pub(super) fn find_first(
    log: &TransactionLog,
    included: &[bool],
    level: Isolation,
) -> Option<ReadAnomaly> {
    let list_anomaly = log.objects.iter().find_map(|object| check_longest_list(log, object, level));
    list_anomaly.or_else(|| {
        let committed =
            |txn: &u32| log.transactions[*txn as usize].outcome == TransactionOutcome::Committed;
        let mut checker = ReadChecker::new(log, level);
        let mut all = (0..log.transactions.len() as u32).filter(committed);
        let anomaly = all.find_map(|reader| checker.check_transaction(reader));
        anomaly.or_else(|| checker.find_reordered_appends(included))
    })
}

/// Checks the longest list read from an object for anomalies, which also covers reads of its
/// prefixes.
fn check_longest_list(
    log: &TransactionLog,
    object: &Object,
    level: Isolation,
) -> Option<ReadAnomaly> {
    if object.longest.is_empty() {
        return None;
    }
    let mut sorted = List::from(&object.longest[..]);
    sorted.sort_unstable();
    let duplicate = sorted.windows(2).find(|two| two[0] == two[1]).map(|two| two[0]);
    if let Some(version) = duplicate {
        let description = format!(
            "read a list from {} that contains {} twice",
            key_text(log, version),
            value_text(log, version)
        );
        return Some(ReadAnomaly {
            name: "duplicate-elements",
            members: vec![object.reader],
            description,
        });
    }
    object.longest.iter().find_map(|&version| check_version(log, object.reader, version, level))
}

/// Checks whether a version that was read was never written or was written by an aborted
/// transaction.
fn check_version(
    log: &TransactionLog,
    reader: u32,
    version: u32,
    level: Isolation,
) -> Option<ReadAnomaly> {
    let writer = log.versions[version as usize].writer;
    let read = || format!("read {} from {}", value_text(log, version), key_text(log, version));
    if writer == NONE {
        let description = format!("{}, which no transaction wrote", read());
        return Some(ReadAnomaly { name: "garbage-read", members: vec![reader], description });
    }
    let is_aborted = log.transactions[writer as usize].outcome == TransactionOutcome::Aborted;
    (is_aborted && level >= Isolation::ReadCommitted).then(|| {
        let description = format!("{}, written by a transaction that never committed", read());
        ReadAnomaly { name: "G1a", members: vec![writer, reader], description }
    })
}

/// Returns each version's position in the longest list read from its object, or `NONE`.
pub(super) fn list_positions(log: &TransactionLog) -> Vec<u32> {
    let mut positions = vec![NONE; log.versions.len()];
    for object in &log.objects {
        (0..)
            .zip(&object.longest)
            .for_each(|(position, &version)| positions[version as usize] = position);
    }
    positions
}

/// Checks each read against its own transaction and its writer, in time linear in the log.
struct ReadChecker<'l> {
    log: &'l TransactionLog,
    level: Isolation,
    /// For each version, its transaction's previous write to the object, or `NONE`.
    previous: Vec<u32>,
    /// For each version, whether its transaction wrote the object again.
    is_intermediate: Vec<bool>,
    /// For each version, whether `check_transaction` has passed its write.
    is_written: Vec<bool>,
    /// For each object, the last transaction seen to write it, and its latest version so far.
    last_write: Vec<(u32, u32)>,
}

impl<'l> ReadChecker<'l> {
    fn new(log: &'l TransactionLog, level: Isolation) -> Self {
        let mut previous = vec![NONE; log.versions.len()];
        let mut is_intermediate = vec![false; log.versions.len()];
        let mut last_write = vec![(NONE, NONE); log.objects.len()];
        for txn in 0..log.transactions.len() as u32 {
            for (object, version) in writes(log, txn) {
                let (writer, before) = replace(&mut last_write[object as usize], (txn, version));
                // An aborted attempt says nothing about the versions that its retry writes.
                let is_own = |version: u32| log.versions[version as usize].writer == txn;
                if writer == txn && is_own(version) {
                    previous[version as usize] = before;
                }
                if writer == txn && is_own(before) {
                    is_intermediate[before as usize] = true;
                }
            }
        }
        last_write.fill((NONE, NONE));
        let is_written = vec![false; log.versions.len()];
        Self { log, level, previous, is_intermediate, is_written, last_write }
    }

    /// Returns whether `level` forbids what `weakest` forbids of a transaction's own writes. Reads
    /// in reported changes are matched to versions by value, which repeats, so there only the
    /// levels that read from a snapshot do.
    fn checks_own_writes(&self, weakest: Isolation) -> bool {
        self.level >= if self.log.is_ordered { Isolation::SnapshotIsolation } else { weakest }
    }

    fn check_transaction(&mut self, reader: u32) -> Option<ReadAnomaly> {
        let log = self.log;
        writes(log, reader)
            .for_each(|(object, _)| self.last_write[object as usize] = (reader, NONE));
        for access in log.accesses_of(reader) {
            let (object, seen) = match access {
                &Access::Write(version) => {
                    self.last_write[log.versions[version as usize].object as usize].1 = version;
                    self.is_written[version as usize] = true;
                    continue;
                }
                &Access::List { object, length, from } => {
                    let seen = log.list_versions(object, length, from);
                    if from != NONE {
                        return Some(incompatible_order(log, reader, object, seen));
                    }
                    (object, seen)
                }
                &Access::Read { object, version: NONE } => (object, &[][..]),
                Access::Read { object, version } => (*object, std::slice::from_ref(version)),
            };
            let anomaly = self.check_source(reader, seen);
            let anomaly = anomaly.or_else(|| self.check_own_writes(reader, object, seen));
            if anomaly.is_some() {
                return anomaly;
            }
        }
        None
    }

    /// Checks the latest version in `seen` that another transaction wrote.
    fn check_source(&self, reader: u32, seen: &[u32]) -> Option<ReadAnomaly> {
        let log = self.log;
        let version = *external_prefix(log, reader, seen).last()?;
        let is_dirty =
            self.level >= Isolation::ReadCommitted && self.is_intermediate[version as usize];
        check_version(log, reader, version, self.level).or_else(|| {
            is_dirty.then(|| {
                let key = key_text(log, version);
                let value = value_text(log, version);
                let description = format!(
                    "read {value} from {key}, an intermediate value that its writer later \
                     overwrote"
                );
                let members = vec![log.versions[version as usize].writer, reader];
                ReadAnomaly { name: "G1b", members, description }
            })
        })
    }

    /// Checks that a read returns its transaction's earlier writes and none of its later ones.
    fn check_own_writes(&self, reader: u32, object: u32, seen: &[u32]) -> Option<ReadAnomaly> {
        let log = self.log;
        let (writer, latest) = self.last_write[object as usize];
        if writer != reader {
            return None;
        }
        let is_future = |version: &&u32| {
            log.versions[**version as usize].writer == reader
                && !self.is_written[**version as usize]
        };
        if self.checks_own_writes(Isolation::ReadUncommitted)
            && let Some(&version) = seen.iter().find(is_future)
        {
            let key = key_text(log, version);
            let value = value_text(log, version);
            let description = format!("read {value} from {key} before its own write of that value");
            return Some(ReadAnomaly { name: "future-read", members: vec![reader], description });
        }
        let mut expected = latest;
        let mut rest = seen.iter().rev();
        while expected != NONE && rest.next() == Some(&expected) {
            let is_list = log.kind == ObjectKind::ListAppend;
            expected = if is_list { self.previous[expected as usize] } else { NONE };
        }
        (expected != NONE && self.checks_own_writes(Isolation::ReadCommitted)).then(|| {
            let key = key_text(log, expected);
            let value = value_text(log, expected);
            let description =
                format!("wrote {value} to {key}, and its later read contradicts that");
            ReadAnomaly { name: "internal", members: vec![reader], description }
        })
    }

    /// Finds a list in which one transaction's appends are reordered or an earlier one is missing.
    fn find_reordered_appends(&self, included: &[bool]) -> Option<ReadAnomaly> {
        let log = self.log;
        if log.kind != ObjectKind::ListAppend || self.level < Isolation::ReadCommitted {
            return None;
        }
        let positions = list_positions(log);
        let is_reordered = |&(version, &previous): &(usize, &u32)| {
            previous != NONE
                && included[log.versions[version].writer as usize]
                && positions[version] < positions[previous as usize]
        };
        let (version, _) = self.previous.iter().enumerate().find(is_reordered)?;
        let version = log.versions[version];
        let object = &log.objects[version.object as usize];
        let key = log.names.text(object.key);
        let description = format!("read a list from {key} in which T1's appends are out of order");
        let members = vec![version.writer, object.reader];
        Some(ReadAnomaly { name: "reordered-appends", members, description })
    }
}

fn incompatible_order(log: &TransactionLog, reader: u32, object: u32, seen: &[u32]) -> ReadAnomaly {
    let object = &log.objects[object as usize];
    let mut members = vec![object.reader, reader];
    members.dedup();
    let key = log.names.text(object.key);
    let last = seen.last().map_or_else(String::new, |last| value_text(log, *last));
    let description = format!(
        "read a list from {key}, ending in {last}, that is not a prefix of the longest list read"
    );
    ReadAnomaly { name: "incompatible-order", members, description }
}

/// Returns the object and version of each write of a transaction.
pub(super) fn writes(log: &TransactionLog, txn: u32) -> impl Iterator<Item = (u32, u32)> {
    log.accesses_of(txn).iter().filter_map(|access| match *access {
        Access::Write(version) => Some((log.versions[version as usize].object, version)),
        _ => None,
    })
}

/// Strips the reader's own appends from the end of a list.
pub(super) fn external_prefix<'l>(log: &TransactionLog, reader: u32, seen: &'l [u32]) -> &'l [u32] {
    let is_own = |version: &u32| log.versions[*version as usize].writer == reader;
    let length = seen.iter().rposition(|version| !is_own(version)).map_or(0, |last| last + 1);
    &seen[..length]
}

fn key_text(log: &TransactionLog, version: u32) -> String {
    log.names.text(log.objects[log.versions[version as usize].object as usize].key)
}

fn value_text(log: &TransactionLog, version: u32) -> String {
    log.names.text(log.versions[version as usize].value)
}
