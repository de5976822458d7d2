//! Runs INSERT, UPDATE and DELETE, and enforces constraints.
//!
//! ```text
//!   new row ──▶ types ──▶ NOT NULL, CHECK ──▶ ON CONFLICT ──▶ unique keys ──▶ new version
//!                                                └─────────────┴──▶ wait for an open writer
//! ```
//!
//! Unique keys are checked row by row, against the newest versions and not against the snapshot.

use super::{Bound, Step, choices::Need, scan::Sink};
use crate::base::run_limit::TEXT_BYTES_PER_STEP;
use crate::sql::{
    Error, Isolation, Outcome, Row, RowChange, Table, Text, Value,
    plan::{Assignments, CHECKED_SLOT, Change, LockMode, NewRows, OnConflict, Upsert, Write},
    prelude::*,
    schema::{UniqueIndex, objects::Use},
    store::{Blocker, Probe, ROW_IDS, Version, Wanted, concurrent_update},
};

/// The lock that an update of these columns takes. A foreign key may reference any full unique key.
pub(super) fn update_lock(table: &Table, is_changed: impl Fn(usize) -> bool) -> LockMode {
    let keys = table.unique.iter().filter(|index| index.predicate.is_none());
    let mut columns = keys.flat_map(|index| &table.lookups[index.lookup]);
    let changes_key = columns.any(|column| is_changed(*column));
    if changes_key { LockMode::Update } else { LockMode::NoKeyUpdate }
}

impl<'a> Run<'a> {
    pub(in crate::sql) fn write(&mut self, write: &Write) -> Step<Outcome> {
        self.check_constants(write)?;
        let mut outcome = Outcome::default();
        let mut report = |run: &mut Self, row: Option<Row>| {
            if let Some(row) = row {
                outcome.count += 1;
                if !write.returning.is_empty() {
                    run.slots[write.slot] = Some(row.into());
                    outcome.rows.push(run.evaluate_all(&write.returning)?.into());
                }
            }
            Ok(true)
        };
        match &write.change {
            Change::Insert(NewRows::Values(rows), on_conflict) => {
                let is_scan =
                    rows.len() > 1 && self.store.version.has(Correction::ValuesBeforeDefaults);
                for assignments in rows {
                    let scanned =
                        if is_scan { self.scan_values(write, assignments)? } else { None };
                    let assignments = scanned.as_ref().unwrap_or(assignments);
                    let row = self.insert(write, assignments, on_conflict.as_ref())?;
                    report(self, row)?;
                }
            }
            Change::Insert(NewRows::Select(index, columns), on_conflict) => {
                self.each_row(&self.plan.selects[*index], Need::Sequence, &mut |run, values| {
                    let values = values.into_iter().map(Expr::Constant);
                    let assignments = columns.iter().copied().zip(values).collect();
                    let row = run.insert(write, &assignments, on_conflict.as_ref())?;
                    report(run, row)
                })?;
            }
            Change::Update(select, assignments) => self.each_target(select, &mut |run| {
                let row = run.lock_and_update(write, select, assignments)?;
                report(run, row)
            })?,
            Change::Delete(select) => self.each_row(select, Need::Sequence, &mut |run, _| {
                let Bound { row, id, .. } = run.target_row(write);
                let table = write.table;
                let before = Some(row.clone());
                run.store_change(RowChange { table, id, before, after: None })?;
                report(run, Some(row))
            })?,
        }
        Ok(outcome)
    }

    fn each_target(&mut self, select: &Select, sink: &mut Sink<'_, 'a>) -> Step<()> {
        if self.may_reorder(select, Need::Sequence) {
            self.sorted(select, Need::Sequence, usize::MAX, sink)
        } else {
            self.joined(select, sink)
        }
    }

    fn target_row(&self, write: &Write) -> Bound {
        self.slots[write.slot].clone().expect("the row is in its slot")
    }

    /// Evaluates the new value of a column. A number in a text column stays a text as a field.
    fn stored(&mut self, declared: Declared, value: &Expr) -> Step<Value> {
        Ok(match self.converted(value, |value| declared.assign(value))? {
            Value::Text(Text::Generated(text)) => {
                self.store.work += text.len() as u64 / TEXT_BYTES_PER_STEP;
                if self.store.version.has(Correction::NumbersInTextStayText)
                    && declared.base() == Type::Text
                {
                    Value::computed(text)
                } else {
                    Value::Text(Text::Generated(text))
                }
            }
            other => other,
        })
    }

    /// Builds and checks a row. An unassigned column keeps its `old` value, or gets its default.
    fn build(&mut self, table: usize, old: Option<&Row>, assignments: &Assignments) -> Step<Row> {
        let table = &self.context.tables[table];
        self.spend(table.columns.len() + table.unique.len())?;
        let mut values = Vec::with_capacity(table.columns.len());
        for (index, column) in table.columns.iter().enumerate() {
            values.push(match (assignments.iter().find(|(target, _)| *target == index), old) {
                (Some((_, value)), _) => self.stored(column.declared, value)?,
                (None, Some(old)) => old[index].clone(),
                (None, None) => self.stored(column.declared, &column.default)?,
            });
        }
        // A generated column is not computed. Only the rows of a dump lack its value.
        let is_missing = |index: &usize| {
            table.columns[*index].is_required
                && values[*index].is_null()
                && !table.obstacles.iter().any(|obstacle| obstacle.affects(Use::Read, *index))
        };
        if let Some(index) = (0..values.len()).find(is_missing) {
            let column = table.column_names()[index];
            let table = table.name;
            let message =
                format!("null value in column \"{column}\" of \"{table}\" violates NOT NULL");
            return Err(Error::new("23502", message).into());
        }
        let row = Row::from(values);
        for (name, condition) in &table.checks {
            if self.test_row(condition, &row)? == Some(false) {
                let message = format!("new row violates check constraint \"{name}\"");
                return Err(Error::new("23514", message).into());
            }
        }
        Ok(row)
    }

    fn test_row(&mut self, condition: &Expr, row: &Row) -> Step<Option<bool>> {
        self.slots[CHECKED_SLOT] = Some(row.clone().into());
        self.test(condition)
    }

    /// Returns the row that was inserted or updated.
    fn insert(
        &mut self,
        write: &Write,
        assignments: &Assignments,
        on_conflict: Option<&OnConflict>,
    ) -> Step<Option<Row>> {
        let txn = self.context.txn;
        let table = write.table;
        // A change of the awaited row is a conflict, even if the row no longer has the key.
        if let Some(target) = self.store.awaited_row(txn)
            && self.store.txn(txn).isolation != Isolation::ReadCommitted
            && self.store.newer_version(txn, target).is_some()
        {
            return Err(concurrent_update().into());
        }
        let row = self.build(table, None, assignments)?;
        self.insert_count += 1;
        if let Some(number) = self.store.txn(txn).replay.ignored.get(&self.insert_count) {
            self.newest_read = self.newest_read.max(*number);
            return Ok(None);
        }
        self.offer_yield()?;
        self.claimed += 1;
        for &arbiter in on_conflict.iter().flat_map(|on| &on.arbiters) {
            let Some((id, version)) = self.duplicate(table, arbiter, &row, 0)? else { continue };
            self.newest_read = self.newest_read.max(version.number);
            let upsert = on_conflict.and_then(|on| on.update.as_ref());
            if let Some(Upsert { assignments, .. }) = upsert {
                if self.store.is_current(txn, &version) {
                    let message = "ON CONFLICT DO UPDATE cannot affect a row a second time";
                    return Err(Error::new("21000", message).into());
                }
                let target = Target::Row(table, id);
                let is_assigned = |column| assignments.iter().any(|(own, _)| *own == column);
                let how = Locking::waiting(update_lock(&self.context.tables[table], is_assigned));
                if let Err(interrupt) = self.store.lock(txn, target, how) {
                    self.store.txn_mut(txn).awaited = Some(target);
                    return Err(interrupt);
                }
            } else if self.store.version.has(Correction::SkippedRowsStaySkipped) {
                self.store.txn_mut(txn).replay.ignored.insert(self.insert_count, version.number);
            }
            let is_seen = version.writer == txn || self.store.view(txn).sees(&version);
            if !is_seen && self.store.txn(txn).isolation != Isolation::ReadCommitted {
                return Err(concurrent_update().into());
            }
            if self.store.is_serializable(txn) {
                // The outcome depends on the row that was found, even if nothing is written.
                let lookup = self.context.tables[table].unique[arbiter].lookup;
                let probe = self.store.tables[table].hash(lookup, &row);
                let probe = probe.map_or(Probe::All, |hash| Probe::Lookup(lookup, hash));
                self.store.read_rows(txn, table, probe)?;
            }
            self.slots[write.slot] =
                version.row.map(|row| Bound { row, id, number: version.number });
            return upsert.map_or(Ok(None), |upsert| self.upsert(write, upsert, row));
        }
        let id = self.store.next_value(txn, ROW_IDS) as u64;
        self.store_change(RowChange { table, id, before: None, after: Some(row.clone()) })?;
        Ok(Some(row))
    }

    fn upsert(&mut self, write: &Write, upsert: &Upsert, excluded: Row) -> Step<Option<Row>> {
        self.slots[upsert.excluded_slot] = Some(excluded.into());
        if !self.all_hold(upsert.condition.as_slice())? {
            return Ok(None);
        }
        self.update(write, &upsert.assignments).map(Some)
    }

    /// As in PostgreSQL, the new row must be valid before the wait for the lock. If the row has changed
    /// since the snapshot, the new row is built again.
    fn lock_and_update(
        &mut self,
        write: &Write,
        select: &Select,
        assignments: &Assignments,
    ) -> Step<Option<Row>> {
        let Bound { row: old, id, .. } = self.target_row(write);
        let table = write.table;
        let row = self.build(table, Some(&old), assignments)?;
        let mode = update_lock(&self.context.tables[table], |column| old[column] != row[column]);
        if !self.lock_rows(select, Locking::writing(mode))? {
            return Ok(None);
        }
        if !Row::ptr_eq(&self.target_row(write).row, &old) {
            return self.update(write, assignments).map(Some);
        }
        self.store_change(RowChange { table, id, before: Some(old), after: Some(row.clone()) })?;
        Ok(Some(row))
    }

    /// Updates the locked row in the target's slot.
    fn update(&mut self, write: &Write, assignments: &Assignments) -> Step<Row> {
        let Bound { row: old, id, .. } = self.target_row(write);
        let table = write.table;
        let row = self.build(table, Some(&old), assignments)?;
        let mode = update_lock(&self.context.tables[table], |column| old[column] != row[column]);
        self.store.lock(self.context.txn, Target::Row(table, id), Locking::writing(mode))?;
        self.store_change(RowChange { table, id, before: Some(old), after: Some(row.clone()) })?;
        Ok(row)
    }

    fn store_change(&mut self, change: RowChange) -> Step<()> {
        let txn = self.context.txn;
        let table = &self.context.tables[change.table];
        // A write that fails has also been given its xid.
        self.store.xid(txn);
        self.store.check_write(txn, Target::Row(change.table, change.id))?;
        self.store.check_ranges(txn, &change)?;
        if let Some(row) = &change.after {
            let mut violated = None;
            for (position, index) in table.unique.iter().enumerate() {
                match self.duplicate(change.table, position, row, change.id) {
                    Ok(None) => continue,
                    Ok(Some(_)) => violated = Some(index),
                    Err(interrupt) => {
                        // During the wait, the row's old keys and its earlier new keys block others.
                        self.store.txn_mut(txn).unindexed = Some((change.id, position));
                        self.store.write_row(txn, change);
                        return Err(interrupt);
                    }
                }
                break;
            }
            // A duplicate that a serializable transaction looked for and missed is 40001.
            self.store.check_entries(txn, change.table, change.before.as_deref(), row)?;
            if let Some(UniqueIndex { name, .. }) = violated {
                let message = format!("duplicate key value violates unique constraint \"{name}\"");
                return Err(Error::new("23505", message).into());
            }
        }
        self.store.write_row(txn, change);
        Ok(())
    }

    fn is_indexed(&mut self, index: &UniqueIndex, row: &Row) -> Step<bool> {
        let Some(predicate) = &index.predicate else { return Ok(true) };
        Ok(self.test_row(predicate, row)? == Some(true))
    }

    /// Finds a row other than `own_id` that has the key, after waiting for the key's open writers.
    fn duplicate(
        &mut self,
        table: usize,
        position: usize,
        row: &Row,
        own_id: u64,
    ) -> Step<Option<(u64, Version)>> {
        let index = &self.context.tables[table].unique[position];
        let rows = &self.store.tables[table];
        let hash = rows.hash(index.lookup, row);
        if hash.is_none() && !index.nulls_are_equal {
            return Ok(None);
        }
        // A key with a NULL is in no lookup.
        self.work += hash.map_or(rows.len() as u64, |_| 0);
        let indexed = hash.into_iter().flat_map(|hash| rows.candidates(index.lookup, hash));
        let candidates = indexed.chain(rows.chains().take(hash.map_or(usize::MAX, |_| 0)));
        let columns = &self.context.tables[table].lookups[index.lookup];
        let has_key =
            |other: &Row| columns.iter().all(|c| other[*c].normalized() == row[*c].normalized());
        let mut rivals = Vec::new();
        for (id, chain) in candidates.filter(|(id, _)| *id != own_id) {
            let last = &chain[chain.len() - 1];
            let is_open = last.committed.is_none() && last.writer != self.context.txn;
            // Either the committed version or one of an open writer may survive.
            let first = chain.iter().rposition(|v| !is_open || v.committed.is_some()).unwrap_or(0);
            let is_unindexed = is_open
                && self
                    .store
                    .txn(last.writer)
                    .unindexed
                    .is_some_and(|(row, from)| row == id && from <= position);
            let versions = chain[first..chain.len() - usize::from(is_unindexed)]
                .iter()
                .filter(|v| v.row.as_ref().is_some_and(has_key));
            let writer = |v: &Version| {
                let open = if v.committed.is_some() { &chain[first + 1] } else { v };
                Blocker { txn: open.writer, xid: Some(open.xid) }
            };
            rivals.extend(versions.map(|v| (id, v.clone(), is_open.then(|| writer(v)))));
        }
        if rivals.is_empty() || !self.is_indexed(index, row)? {
            return Ok(None);
        }
        for (id, version, writer) in rivals {
            if version.row.as_ref().map_or(Ok(false), |other| self.is_indexed(index, other))? {
                let Some(writer) = writer else { return Ok(Some((id, version))) };
                let wanted = Wanted { target: Target::Row(table, id), mode: None };
                return Err(self.store.must_wait(self.context.txn, writer, wanted));
            }
        }
        Ok(None)
    }
}
