//! Enforces foreign keys, with the queries and locks that PostgreSQL's triggers use.
//!
//! ```text
//!   changed rows ──▶ queue of checks ──▶ SELECT … FOR KEY SHARE, DELETE or UPDATE ──▶ changed rows
//!                        └─ deferred ──▶ at COMMIT or SET CONSTRAINTS … IMMEDIATE
//! ```
//!
//! Checks run once their statement has written all of its rows. Each is a statement of its own, so
//! only the current check runs again after a wait.

mod actions;

pub(super) use self::actions::ReferencePlans;

use super::{
    Chooser, Deferral, ForeignKey, Interrupt, Outcome, ReferentialAction, Row, RowChange, Schema,
    TxnId, store::Txn,
};
use crate::sql::prelude::*;
use std::collections::VecDeque;

/// What a foreign key requires after the change of one row.
#[derive(Clone, Debug)]
struct Check {
    key: usize,
    change: RowChange,
    /// `None` if the row is the referencing one.
    action: Option<ReferentialAction>,
}

/// The checks that must pass before a statement has its outcome.
#[derive(Clone, Debug, Default)]
pub(super) struct Checks {
    outcome: Outcome,
    queue: VecDeque<Check>,
    /// The steps of the checks so far, which share one limit.
    work: u64,
}

/// The deferred checks of a transaction, as logs that a savepoint can truncate.
#[derive(Clone, Debug, Default)]
pub(super) struct Deferred {
    /// Each with whether it has run.
    checks: Vec<(Check, bool)>,
    /// The positions of those that have run, in that order.
    done: Vec<usize>,
    /// Each `SET CONSTRAINTS`: a foreign key or all, and whether it is deferred.
    modes: Vec<(Option<usize>, bool)>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DeferredLengths {
    checks: usize,
    done: usize,
    modes: usize,
}

impl Deferred {
    pub(super) fn lengths(&self) -> DeferredLengths {
        DeferredLengths {
            checks: self.checks.len(),
            done: self.done.len(),
            modes: self.modes.len(),
        }
    }

    pub(super) fn truncate(&mut self, lengths: DeferredLengths) {
        for position in self.done.drain(lengths.done..) {
            self.checks[position].1 = false;
        }
        self.checks.truncate(lengths.checks);
        self.modes.truncate(lengths.modes);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.done.len() == self.checks.len()
    }

    /// Cascades and `RESTRICT` are never deferred.
    fn defers(&self, check: &Check, schema: &Schema) -> bool {
        let deferral = schema.foreign_keys()[check.key].deferral;
        let set = self.modes.iter().rfind(|(key, _)| key.is_none_or(|key| key == check.key));
        matches!(check.action, None | Some(ReferentialAction::NoAction))
            && deferral != Deferral::NotDeferrable
            && set.map_or(deferral == Deferral::Deferred, |(_, is_deferred)| *is_deferred)
    }
}

impl Txn {
    /// Runs `SET CONSTRAINTS`, and queues the checks that are no longer deferred.
    pub(super) fn set_constraints(
        &mut self,
        keys: &[Option<usize>],
        defers: bool,
        schema: &Schema,
    ) {
        let deferred = &mut self.deferred;
        deferred.modes.extend(keys.iter().map(|key| (*key, defers)));
        let mut checks = Checks::default();
        for position in 0..deferred.checks.len() {
            let (check, has_run) = &deferred.checks[position];
            if !has_run && !deferred.defers(check, schema) {
                checks.queue.push_back(check.clone());
                deferred.checks[position].1 = true;
                deferred.done.push(position);
            }
        }
        self.checks = Some(Box::new(checks));
    }

    fn checks_mut(&mut self) -> &mut Checks {
        self.checks.as_mut().expect("checks are in progress")
    }
}

fn null_count(row: &Row, columns: &[usize]) -> usize {
    columns.iter().filter(|column| row[**column].is_null()).count()
}

/// The action that a change of the referenced row calls for.
fn action(key: &ForeignKey, change: &RowChange) -> Option<ReferentialAction> {
    let before = change.before.as_ref().filter(|row| null_count(row, &key.parent_columns) == 0)?;
    let Some(after) = &change.after else { return Some(key.on_delete) };
    let is_changed = key.parent_columns.iter().any(|column| before[*column] != after[*column]);
    is_changed.then_some(key.on_update)
}

impl Store {
    /// Runs the checks that a statement's changes call for, and adds their changes to its outcome.
    pub(super) fn check_references(
        &mut self,
        id: TxnId,
        schema: &Schema,
        outcome: Outcome,
        chooser: &mut Chooser<'_>,
    ) -> Result<Outcome, Interrupt> {
        if outcome.changes.is_empty() || schema.foreign_keys().is_empty() {
            return Ok(outcome);
        }
        let start = self.txn(id).changes.len() - outcome.changes.len();
        self.txn_mut(id).checks = Some(Box::new(Checks { outcome, ..Checks::default() }));
        self.queue_checks(id, schema, start);
        self.run_checks(id, schema, chooser)
    }

    /// Runs or continues the queued checks.
    pub(super) fn run_checks(
        &mut self,
        id: TxnId,
        schema: &Schema,
        chooser: &mut Chooser<'_>,
    ) -> Result<Outcome, Interrupt> {
        while let Some(check) = self.txn_mut(id).checks_mut().queue.front().cloned() {
            let start = self.enter_statement(id);
            self.run_check(id, schema, &check, chooser)?;
            let txn = self.txn_mut(id);
            txn.suspended = None;
            let changes = txn.changes[start..].to_vec();
            let checks = txn.checks_mut();
            checks.outcome.changes.extend(changes);
            checks.queue.pop_front();
            // The default may be the key that was removed.
            if check.action == Some(ReferentialAction::SetDefault) {
                checks
                    .queue
                    .push_front(Check { action: Some(ReferentialAction::NoAction), ..check });
            }
            self.queue_checks(id, schema, start);
        }
        Ok(self.txn_mut(id).checks.take().map(|checks| checks.outcome).unwrap_or_default())
    }

    /// Queues or defers the checks for the changes from `start`, which are of one statement.
    fn queue_checks(&mut self, id: TxnId, schema: &Schema, start: usize) {
        let keys = schema.foreign_keys();
        let mut checks = Vec::new();
        for change in &self.txn(id).changes[start..] {
            let table = &schema.tables()[change.table];
            for &key in &table.referenced_by {
                let check = |action| Check { key, change: change.clone(), action: Some(action) };
                checks.extend(action(&keys[key], change).map(check));
            }
            let own =
                table.foreign_keys.iter().filter(|key| self.needs_parent(&keys[**key], change));
            checks.extend(own.map(|&key| Check { key, change: change.clone(), action: None }));
        }
        let txn = self.txn_mut(id);
        for check in checks {
            if txn.deferred.defers(&check, schema) {
                txn.deferred.checks.push((check, false));
            } else {
                txn.checks_mut().queue.push_back(check);
            }
        }
    }

    /// An unchanged reference is checked again if its transaction also wrote the replaced version,
    /// since the check of a replaced version is dropped.
    fn needs_parent(&self, key: &ForeignKey, change: &RowChange) -> bool {
        let Some(after) = &change.after else { return false };
        let nulls = null_count(after, &key.columns);
        if nulls > 0 {
            return key.match_full && nulls < key.columns.len();
        }
        let Some(before) = &change.before else { return true };
        let is_own = matches!(self.chain(Target::Row(change.table, change.id)),
            [.., replaced, _] if replaced.committed.is_none());
        let differs = |column: &usize| before[*column].normalized() != after[*column].normalized();
        is_own || key.columns.iter().any(differs)
    }
}
