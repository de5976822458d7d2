//! The shared database. Each statement is one transaction, executed within one handler.
//!
//! ```text
//!   Find ──────────────▶ the row of a key, its version, whether its reservation has expired
//!   Execute(v) ──▶ row still at version v? ──yes──▶ ● force: charge and key, or key ──▶ Done
//!                              └──no──▶ Found: the current row
//!   Lapse   expires a reservation                   Sweep   deletes expired completed keys
//! ```
//!
//! Each write carries the version that the server read. A key is therefore inserted once however
//! many servers found it missing, a reservation is taken over once, and a late owner cannot
//! overwrite its successor's row. Locks between statements would be held across the network by
//! servers that can crash.
//!
//! Limits: reservations expire by timers that restart after a crash; late expiry is safe. Keys
//! expire by the wall clock, which can jump.

use super::{
    Charge, Charges, Ctx, KeyLookup, KeyRow, Keys, LeaseStatus, Message, Outcome, RequestContext,
    Row, Statement, StatementResult, Step, Timer,
};
use crate::{
    base::table::Set,
    protocols::{
        blocks::database::{self, Database, Retention, Transaction, Version},
        prelude::*,
    },
};
use serde::Serialize;

/// The state of the database node.
#[derive(Clone, Debug, Serialize)]
pub struct Store {
    // Replayed from the log.
    database: Database<Row>,
    // Lost in a crash, which restarts all leases.
    expired_leases: Set<u64>,
}

impl Default for Store {
    fn default() -> Self {
        Self { database: Database::new(Retention::Nothing), expired_leases: Set::new() }
    }
}

impl Store {
    pub(super) fn lookup(&self, key: u64) -> Option<KeyLookup> {
        let row = *self.database.get(Keys, key)?;
        let is_expired = self.expired_leases.contains(&key);
        let reservation = if is_expired { LeaseStatus::Lapsed } else { LeaseStatus::Fresh };
        Some(KeyLookup { version: self.database.row_version(Keys, key), row, reservation })
    }

    pub(super) fn on_statement(
        &mut self,
        server: NodeId,
        request: RequestContext,
        statement: Statement,
        ctx: &mut Ctx<'_>,
    ) {
        let key = request.charge.key;
        let expected = match statement {
            Statement::Charge => None,
            Statement::ChargeAndRemember => Some(Version::NONE),
            Statement::Reserve(version) | Statement::Remember(version, _) => Some(version),
        };
        if let Some(expected) = expected
            && ctx.step(Step::CompareVersion)
            && self.database.row_version(Keys, key) != expected
        {
            return ctx.send(server, Message::Found(request, self.lookup(key)));
        }
        let committed = self.commit(request.charge, statement, ctx);
        ctx.send(server, Message::Done(request, committed));
    }

    fn commit(
        &mut self,
        charge: Charge,
        statement: Statement,
        ctx: &mut Ctx<'_>,
    ) -> StatementResult {
        let Charge { key, amount } = charge;
        let at = ctx.config().key_life.map(|_| ctx.now());
        let row = |outcome| KeyRow { amount, outcome, at };
        let version = self.database.version().next();
        let mut txn = self.database.begin();
        let committed = match statement {
            Statement::Charge => StatementResult::Charged(insert_charge(charge, &mut txn)),
            Statement::ChargeAndRemember => {
                let outcome = Outcome::Charged(insert_charge(charge, &mut txn));
                txn.put(Keys, key, row(Some(outcome)));
                StatementResult::Remembered(outcome)
            }
            Statement::Reserve(_) => {
                txn.put(Keys, key, row(None));
                StatementResult::Reserved(version)
            }
            Statement::Remember(_, outcome) => {
                txn.put(Keys, key, row(Some(outcome)));
                StatementResult::Remembered(outcome)
            }
        };
        let record = txn.commit();
        self.database.apply(ctx.force(Step::ForceCommit, record));
        self.reset_lease_timer(key, ctx);
        committed
    }

    pub(super) fn apply(&mut self, record: Logged<database::Record<Row>>) {
        self.database.apply(record);
    }

    /// Marks the reservation of `key` as expired.
    pub(super) fn expire_lease(&mut self, key: u64, ctx: &mut Ctx<'_>) {
        note_expiry(key, "ended the expired reservation of key", ctx);
        self.expired_leases.insert(key);
    }

    /// Starts a full lease period if `key` is reserved, and cancels its lease timer otherwise.
    fn reset_lease_timer(&mut self, key: u64, ctx: &mut Ctx<'_>) {
        self.expired_leases.remove(&key);
        match self.database.get(Keys, key) {
            Some(KeyRow { outcome: None, .. }) => {
                ctx.set_timer(ctx.config().lease, Timer::Lapse(key));
            }
            Some(_) | None => ctx.cancel_timer(Timer::Lapse(key)),
        }
    }

    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let keys: Vec<u64> = self.database.scan(Keys).map(|(key, _)| key.0).collect();
        for key in keys {
            self.reset_lease_timer(key, ctx);
        }
        schedule_sweep(ctx);
    }

    /// Deletes expired keys. Reserved keys are kept, because a charge may be in progress.
    pub(super) fn sweep(&mut self, ctx: &mut Ctx<'_>) {
        let Some(ttl) = ctx.config().key_life else { return };
        let now = ctx.now();
        let is_expired = |row: &KeyRow| {
            row.outcome.is_some() && row.at.is_some_and(|at| now.saturating_since(at) > ttl)
        };
        let rows = self.database.scan(Keys).filter(|(_, row)| is_expired(row));
        let expired: List<_> = rows.map(|(key, _)| key).collect();
        if !expired.is_empty() {
            let mut txn = self.database.begin();
            for key in expired {
                note_expiry(key.0, "deleted the expired key", ctx);
                txn.delete(Keys, key).expect("a row that was just scanned exists");
            }
            let record = txn.commit();
            self.database.apply(ctx.force(Step::ForceCommit, record));
        }
        schedule_sweep(ctx);
    }
}

fn note_expiry(key: u64, predicate: &str, ctx: &mut Ctx<'_>) {
    ctx.note(|| Work::expiry(Expired::IdempotencyKey(key), format!("{predicate} {key}")));
}

fn schedule_sweep(ctx: &mut Ctx<'_>) {
    if ctx.config().key_life.is_some() {
        ctx.set_timer(ctx.config().sweep_interval, Timer::Sweep);
    }
}

/// Inserts a charge and returns its receipt number.
fn insert_charge(charge: Charge, txn: &mut Transaction<'_, Row>) -> u64 {
    let receipt = txn.take_number(Charges);
    txn.put(Charges, receipt, charge);
    receipt
}
