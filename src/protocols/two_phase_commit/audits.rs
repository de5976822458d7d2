//! Audits, which read every account and return the sum.
//!
//! ```text
//!   p1   Rows(t2, account 0: 95) ──┐
//!   p2   Rows(t2, account 1: 105) ─┴─▶ c   commit: `Saw` for each row, and the answer 200
//! ```
//!
//! The coordinator reports the reads, because only it knows which of them the answer uses: after a
//! crash, a participant can execute a duplicated statement again.

use super::*;
use crate::vocabulary::patterns::Saw;

/// The number of accounts whose scan counts as one step of work. The steps grow with the square of
/// the accounts, so that a run ends before the locks of one audit exhaust the memory.
const ACCOUNTS_PER_STEP: u64 = 64;

/// What an audit has read at one participant.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// The number of updates that the participant had committed.
    pub(super) version: u32,
    pub(super) rows: List<Row>,
}

/// An account as an audit has read it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    pub(super) account: u32,
    pub(super) balance: i64,
    /// The request that wrote the balance, unless it is the opening balance.
    pub(super) writer: Option<TxnId>,
}

/// The history of a participant's accounts, which only audits need.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Versions {
    updates: u32,
    writers: Table<u32, TxnId>,
}

impl Versions {
    pub(super) fn commit(&mut self, prepared: &PreparedTxn) {
        self.updates += u32::from(prepared.changes().next().is_some());
        for change in prepared.changes() {
            self.writers.insert(change.account, prepared.txn.request());
        }
    }
}

impl TwoPhaseCommit {
    /// Returns this participant's accounts in order: those that the workload names, and any other
    /// that it stores. Returns `None` if they are so many that the run ends.
    pub(super) fn audited_accounts(&self, ctx: &mut Ctx<'_>) -> Option<List<u32>> {
        let config = ctx.config();
        let named = config.audited.as_deref().unwrap_or_default();
        let count: u64 = named.iter().map(|range| u64::from(range.end() - range.start()) + 1).sum();
        if !ctx.spend((count / ACCOUNTS_PER_STEP).pow(2)) {
            return None;
        }
        let prepared = self.in_doubt.values().flat_map(PreparedTxn::changes);
        let mut accounts: List<u32> = (named.iter().cloned().flatten())
            .filter(|account| config.owner(*account) == ctx.me())
            .chain(self.balances.keys().copied())
            .chain(prepared.map(|change| change.account))
            .collect();
        accounts.sort_unstable();
        accounts.dedup();
        Some(accounts)
    }

    pub(super) fn read_accounts(&self, txn: Xid, ctx: &mut Ctx<'_>) -> Option<Reading> {
        let accounts = self.audited_accounts(ctx)?;
        let versions = self.versions.as_ref().expect("a scenario with audits keeps versions");
        let row = |&account: &u32| Row {
            account,
            balance: self.balance(account, ctx.config()),
            writer: versions.writers.get(&account).copied(),
        };
        let reading =
            Reading { version: versions.updates, rows: accounts.iter().map(row).collect() };
        ctx.note(|| txn.remark(format!("read {reading:?} for {txn}")));
        Some(reading)
    }

    /// Asks each participant of an audit to vote on the version that the coordinator has from it.
    pub(super) fn prepare_readers(&self, request: PrepareRequest, ctx: &mut Ctx<'_>) {
        for (node, reading) in &self.readings[&request.txn] {
            let version = Some(reading.version);
            ctx.send(*node, Message::Prepare(PrepareRequest { version, ..request }));
        }
    }

    /// Removes the rows of a decided transaction, if it is an audit.
    #[inline]
    pub(super) fn take_rows(&mut self, txn: Xid) -> Option<List<Row>> {
        let readings = self.readings.remove(&txn)?;
        Some(readings.iter().flat_map(|(_, reading)| reading.rows.iter().copied()).collect())
    }
}

pub(super) fn sum(rows: &[Row]) -> i64 {
    rows.iter().fold(0, |sum, row| sum.saturating_add(row.balance))
}

pub(super) fn emit_reads(txn: Xid, rows: &[Row], facts: &mut Facts) {
    for row in rows {
        facts.emit_custom(&Saw { key: row.account, txn: txn.request(), by: row.writer });
    }
}
