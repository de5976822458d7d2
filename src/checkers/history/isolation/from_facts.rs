//! Builds a transaction log from the changes that nodes report, for which the version order is
//! known.
//!
//! ```text
//!   key 3   100 ──T1──▶ 90 ──T4──▶ 70        each change reads one version and writes the next
//!                       90 ──T2──▶ 80        never committed: reading 80 is a dirty read
//! ```
//!
//! Values can repeat, so each read is attributed to the least anomalous matching version: the one
//! it replaced, then an earlier one, then a later one, then an uncommitted one. A value that
//! matches none is a garbage read. Only the first case occurs in a serial execution.

use super::log::{
    Access, NONE, Object, ObjectKind, Transaction, TransactionLog, TransactionOutcome, Version,
};
use crate::{
    base::order::Order as _,
    checkers::{history::calls::EventPosition, prelude::*},
};
use std::fmt::Write as _;

/// A transaction that changed values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReportedTransaction {
    /// The transaction's id in proofs.
    pub(crate) id: u32,
    pub(crate) has_committed: bool,
    pub(crate) begun: Time,
    /// When the commit was acknowledged to the client.
    pub(crate) ended: Option<Time>,
}

/// A read-modify-write of one object.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ValueChange {
    /// The index of the writing transaction.
    pub(crate) writer: u32,
    pub(crate) old_value: i64,
    pub(crate) new_value: i64,
}

/// All changes to one object.
#[derive(Clone, Debug)]
pub(crate) struct ChangeHistory {
    pub(crate) key: u32,
    /// The initial value.
    pub(crate) initial: i64,
    /// Committed changes in version order, followed by the uncommitted ones.
    pub(crate) changes: List<ValueChange>,
}

/// Builds a transaction log with known version orders.
pub(crate) fn build_log(
    transactions: &[ReportedTransaction],
    chains: &[ChangeHistory],
) -> TransactionLog {
    let mut log = TransactionLog::new(ObjectKind::RwRegister);
    log.is_ordered = true;
    log.objects.reserve(chains.len());
    log.versions.reserve(chains.iter().map(|chain| chain.changes.len()).sum());
    let mut accesses: Vec<List<Access>> = vec![List::new(); transactions.len()];
    let mut name = String::new();
    for chain in chains {
        let object = log.objects.len() as u32;
        let first = log.versions.len() as u32;
        for change in &chain.changes {
            let value = log.names.number(change.new_value);
            log.versions.push(Version {
                object,
                value,
                writer: change.writer,
                is_ambiguous: false,
            });
        }
        let has_committed =
            |change: &&ValueChange| transactions[change.writer as usize].has_committed;
        let committed_count = chain.changes.iter().take_while(has_committed).count() as u32;
        for (index, change) in (0..).zip(&chain.changes) {
            let own = &mut accesses[change.writer as usize];
            if index < committed_count {
                let version = match find_source(chain, index as usize) {
                    ValueSource::Initial => NONE,
                    ValueSource::ValueChange(at) => first + at as u32,
                    ValueSource::Unwritten => {
                        let value = log.names.number(change.old_value);
                        let new = Version { object, value, writer: NONE, is_ambiguous: false };
                        log.versions.push(new);
                        log.versions.len() as u32 - 1
                    }
                };
                own.push(Access::Read { object, version });
            }
            own.push(Access::Write(first + index));
        }
        name.clear();
        _ = write!(name, "key {}", chain.key);
        let key = log.names.value(&name);
        let longest = (first..first + committed_count).collect();
        log.objects.push(Object { key, longest, reader: NONE });
    }
    add_transactions(&mut log, transactions, accesses);
    log
}

/// Appends the transactions with their accesses, and ranks their invocations and responses.
fn add_transactions(
    log: &mut TransactionLog,
    transactions: &[ReportedTransaction],
    accesses: Vec<List<Access>>,
) {
    log.transactions.reserve(transactions.len());
    log.accesses.reserve(2 * log.versions.len());
    let mut instants: List<Time> = transactions
        .iter()
        .flat_map(|reported| [Some(reported.begun), reported.ended])
        .flatten()
        .collect();
    instants.order();
    instants.dedup();
    for (reported, own) in transactions.iter().zip(accesses) {
        // Within an instant, invocations precede responses, so touching intervals are concurrent.
        let moment = |at: Time, is_end| {
            let instant = instants.partition_point(|known| *known < at) as u32;
            EventPosition { rank: 2 * instant + u32::from(is_end), event: 0, at }
        };
        let from = log.accesses.len() as u32;
        log.accesses.extend(own);
        log.transactions.push(Transaction {
            process: reported.id,
            invoked: moment(reported.begun, false),
            ended: reported.ended.map(|at| moment(at, true)),
            outcome: if reported.has_committed {
                TransactionOutcome::Committed
            } else {
                TransactionOutcome::Aborted
            },
            from,
            to: log.accesses.len() as u32,
        });
    }
}

/// The origin of a value that was read.
enum ValueSource {
    Initial,
    /// The change at this index.
    ValueChange(usize),
    Unwritten,
}

/// Determines which version a read-modify-write read.
fn find_source(chain: &ChangeHistory, index: usize) -> ValueSource {
    let value = chain.changes[index].old_value;
    let writes_value = |at: &usize| chain.changes[*at].new_value == value;
    let earlier = (0..index).rev().find(writes_value);
    let is_initial = chain.initial == value;
    match earlier {
        Some(at) => ValueSource::ValueChange(at),
        None if is_initial => ValueSource::Initial,
        None => (index + 1..chain.changes.len())
            .find(writes_value)
            .map_or(ValueSource::Unwritten, ValueSource::ValueChange),
    }
}
