//! Locks the rows of a select, and tests a row again if it has changed since the snapshot.
//!
//! ```text
//!   lock ──▶ a newer version? ──read committed──▶ the conditions again, with the same other rows
//!                             └─higher levels───▶ 40001
//! ```
//!
//! PostgreSQL turns `EXISTS`, `NOT EXISTS` and `IN` into joins. Their second test therefore sees only
//! the row of the subquery that the first test has matched.

use super::{Bound, Step, write::update_lock};
use crate::sql::{
    Isolation, Table, Value,
    plan::{LockMode, Source, WhenLocked},
    prelude::*,
    store::{Version, concurrent_update},
};

/// The contents of all slots.
type Slots = Vec<Option<Bound>>;

impl Run<'_> {
    /// Locks the rows in the slots and replaces them by their newest versions. Returns whether they
    /// still meet the conditions; the locks are kept either way.
    pub(super) fn lock_rows(&mut self, select: &Select, how: Locking) -> Step<bool> {
        let txn = self.context.txn;
        let mut before = None;
        let is_locked =
            |source: &&Source| select.locked_slot.is_none_or(|slot| slot == source.slot);
        for source in select.sources.iter().filter(is_locked) {
            let (&Origin::Table(table), Some(bound)) = (&source.origin, &self.slots[source.slot])
            else {
                continue;
            };
            let id = bound.id;
            let target = Target::Row(table, bound.id);
            if self.store.chain(target).last().is_some_and(|v| self.store.is_current(txn, v)) {
                return Ok(false);
            }
            if how.is_write {
                self.store.xid(txn);
            }
            let (newer, how) = self.conflicting_version(table, target, how);
            if newer.is_some() {
                if !self.store.await_replaced(txn, target, how)? {
                    return Ok(false);
                }
                if self.store.txn(txn).isolation != Isolation::ReadCommitted {
                    return Err(concurrent_update().into());
                }
            }
            let is_deleted = newer.as_ref().is_some_and(|version| version.row.is_none());
            if is_deleted || !self.claim(target, how)? {
                return Ok(false);
            }
            if let Some(Version { row: Some(row), number, .. }) = newer {
                before.get_or_insert_with(|| self.slots.clone());
                self.slots[source.slot] = Some(Bound { row, id, number });
                self.newest_read = self.newest_read.max(number);
            }
            // A cascade may not change a row that its transaction cannot see.
            if how.mode != LockMode::KeyShare
                && self.store.is_beyond_snapshot(txn, target)
                && self.store.txn(txn).isolation != Isolation::ReadCommitted
            {
                return Err(concurrent_update().into());
            }
        }
        let Some(mut before) = before else { return Ok(true) };
        for source in &select.sources {
            if !self.all_hold(source.left_join.as_deref().unwrap_or_default())? {
                self.slots[source.slot] = None;
            }
            if !self.still_hold(&source.filters, &mut before)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the newest committed version if the lock must take note of it. `KeyShare` passes over
    /// updates that keep the key, and then waits even with `NOWAIT` or `SKIP LOCKED`.
    fn conflicting_version(
        &self,
        table: usize,
        target: Target,
        mut how: Locking,
    ) -> (Option<Version>, Locking) {
        let txn = self.context.txn;
        let mut newer = self.store.newer_version(txn, target);
        if how.mode == LockMode::KeyShare {
            let chain = self.store.chain(target);
            let later = &chain[self.store.view(txn).position(chain).map_or(0, |own| own + 1)..];
            if later.first().is_some_and(|version| !version.may_change_key) {
                let table = &self.context.tables[table];
                newer = newer.filter(|_| {
                    later.windows(2).any(|pair| is_committed_key_update(table, &pair[0], &pair[1]))
                });
                if newer.is_none() {
                    how.when_locked = WhenLocked::WaitUnqueued;
                }
            }
        }
        (newer.cloned(), how)
    }

    fn claim(&mut self, target: Target, how: Locking) -> Step<bool> {
        let is_new = self.chooser.is_some() && self.store.held(self.context.txn, target).is_none();
        if is_new {
            self.offer_yield()?;
        }
        let is_locked = self.store.lock(self.context.txn, target, how)?;
        self.claimed += usize::from(is_new && is_locked);
        Ok(is_locked)
    }

    /// Tests conditions that held for the slots `before`.
    fn still_hold(&mut self, conditions: &[Expr], before: &mut Slots) -> Step<bool> {
        for condition in conditions {
            let holds = match self.recheck_join(condition, before)? {
                Some(holds) => holds,
                None => self.test(condition)? == Some(true),
            };
            if !holds {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns `None` unless PostgreSQL runs the condition as a join.
    fn recheck_join(&mut self, condition: &Expr, before: &mut Slots) -> Step<Option<bool>> {
        let selects = &self.plan.selects;
        let Expr::Call(function, operands) = condition else { return Ok(None) };
        Ok(match (*function, &operands[..]) {
            _ if !self.store.version.has(Correction::JoinRecheck) => None,
            (Function::Not, [Expr::Call(Function::Exists(index), _)]) => {
                is_joined(&selects[*index], selects).then_some(true)
            }
            (Function::Exists(index), _) if is_joined(&selects[index], selects) => {
                Some(self.still_matches(&selects[index], before)?)
            }
            (Function::InSelect(index), [operand])
                if selects[index].outer.is_empty() && !operand.is_volatile(selects) =>
            {
                let new = self.evaluate(operand)?;
                std::mem::swap(&mut self.slots, before);
                let old = self.evaluate(operand);
                std::mem::swap(&mut self.slots, before);
                Some(new.compare(&old?)?.is_some_and(std::cmp::Ordering::is_eq))
            }
            _ => None,
        })
    }

    /// Whether the rows of a subquery that matched `before` also match the current slots.
    fn still_matches(&mut self, select: &Select, before: &mut Slots) -> Step<bool> {
        let mut matched = None;
        std::mem::swap(&mut self.slots, before);
        let result = self.joined(select, &mut |run| {
            matched = Some(run.save(select));
            Ok(false)
        });
        std::mem::swap(&mut self.slots, before);
        result?;
        let Some(matched) = matched else { return Ok(false) };
        self.restore(select, matched);
        let mut holds = self.still_hold(&select.filters, before)?;
        for source in &select.sources {
            holds = holds && self.still_hold(&source.filters, before)?;
        }
        Ok(holds)
    }
}

/// Whether a `KeyShare` lock that follows a row's updates stops at the one from `old` to `new`.
fn is_committed_key_update(table: &Table, old: &Version, new: &Version) -> bool {
    let changes_key = || match (&old.row, &new.row) {
        (Some(old), Some(new)) => {
            update_lock(table, |column| old[column] != new[column]) == LockMode::Update
        }
        _ => true,
    };
    new.committed.is_some() && new.may_change_key && (!new.has_separate_lock || changes_key())
}

/// Whether PostgreSQL turns `EXISTS` of this subquery into a join.
fn is_joined(select: &Select, selects: &[Select]) -> bool {
    let is_positive = |limit: &Expr| match limit {
        Expr::Call(Function::Cast(_), operands) => {
            matches!(operands[0], Expr::Constant(Value::Int(1..)) | Expr::Parameter(_))
        }
        _ => matches!(limit, Expr::Constant(Value::Int(1..))),
    };
    !select.outer.is_empty()
        && select.is_cached
        && select.grouping.is_none()
        && select.limit.as_ref().is_none_or(is_positive)
        && !select.sources.iter().any(|source| source.is_correlated(selects))
}
