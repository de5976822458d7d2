//! The source database: runs client transactions and serves the connector's requests.
//!
//! ```text
//!   Write, Delete, Rename ──▶ draft ──think──▶ validate ──▶ ● force Committed ──▶ Done
//!                                                               │ the log, in commit order
//!   Tail(after) ──▶ Changes: log entries with raw cells         ◀┘
//!   Scan(range) ──▶ the current rows of a key range, with their versions
//!   Query(since) ──▶ rows whose cursor column exceeds `since`
//! ```
//!
//! A transaction stays open for a while. Like an `updated_at` column, a row is timestamped when it
//! is written but becomes visible at commit, so timestamp order can differ from commit order. The
//! log is in commit order.
//!
//! The log contains raw cells, whose meaning depends on the schema at their log position. The
//! database decodes cells for queries, but a log reader must track the schema itself.
//!
//! Limits: there is one table. A transaction is rejected if the schema or any of its rows changed
//! while it was open.

use super::{
    AnyRow, Ctx, Layouts, LogEntry, Message, Record, Row, RowChange, Rows, Schema, Step, Timer,
    settings::{CONNECTOR, Capture, Column, Config},
};
use crate::{
    base::{ids::TxnId, order::Order as _},
    engine::api::context::Delay,
    protocols::{
        blocks::database::{
            self, ChangeStreamError, Commit, Database, Key, Retention, TransactionError,
            TransactionState, Version,
            polling::{poll_note, stamp},
        },
        prelude::*,
    },
};
use serde::Serialize;

/// The state of the source.
#[derive(Clone, Debug, Serialize)]
pub struct Source {
    // Replayed from the log.
    database: Database<AnyRow>,
    // Lost in a crash.
    open_transactions: Table<OpId, TransactionState<AnyRow>>,
    /// The offset of the connector's pending `Tail` request.
    pending_tail: Option<Version>,
    /// The last version reported as truncated. Used only with `Retention::Last`, where the log
    /// truncates itself.
    truncated_through: Version,
}

impl Source {
    pub(super) fn new(config: &Config) -> Self {
        let database = Database::new(config.retention());
        Self {
            database,
            open_transactions: Table::new(),
            pending_tail: None,
            truncated_through: Version::NONE,
        }
    }

    /// Populates the table on first boot, without retaining that commit's log entry, and schedules
    /// the schema change.
    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        if self.database.version() == Version::NONE && ctx.config().rows > 0 {
            self.populate(ctx);
        }
        if let Some(after) = ctx.config().alter_at
            && self.schema() == Schema::First
        {
            ctx.set_timer(after, Timer::Alter);
        }
    }

    fn populate(&mut self, ctx: &mut Ctx<'_>) {
        let updated_at = write_timestamp(None, ctx);
        let mut txn = self.database.begin();
        for key in 0..ctx.config().rows {
            let cell = -1 - i64::from(key);
            txn.put(Rows, key, Row { cell, schema: Schema::First, updated_at });
        }
        let record = txn.commit();
        self.database.apply(ctx.force(Step::ForceCommit, record));
        self.truncate_log(self.database.version(), ctx);
    }

    /// Commits the schema change, after which values are stored in a different unit.
    pub(super) fn alter(&mut self, ctx: &mut Ctx<'_>) {
        let mut txn = self.database.begin();
        txn.put(Layouts, 0_u32, Schema::Second);
        let record = txn.commit();
        self.database.apply(ctx.force(Step::ForceCommit, record));
        self.serve_pending_tail(ctx);
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        if let Some(record) = record.narrow() {
            self.database.apply(record);
        }
    }

    pub(super) fn waiting(&self) -> Option<String> {
        let open = self.open_transactions.len();
        (open > 0).then(|| format!("{open} of its transactions to commit"))
    }

    /// Returns the current schema.
    fn schema(&self) -> Schema {
        self.database.get(Layouts, 0_u32).copied().unwrap_or(Schema::First)
    }

    /// Returns the schema in effect after commit `position`. The log must be retained from there
    /// on.
    fn schema_at(&self, position: Version) -> Schema {
        let later = self.database.changes_after(position).into_iter().flatten();
        let is_altered_later = later
            .flat_map(|commit| &*commit.changes)
            .any(|change| change.id.table == super::Name::Layouts);
        // There is at most one schema change.
        if is_altered_later { Schema::First } else { self.schema() }
    }
}

/// Returns the `updated_at` timestamp for a write, or zero if polling does not use it.
fn write_timestamp(operation: Option<Operation>, ctx: &mut Ctx<'_>) -> Time {
    match ctx.config().capture {
        Capture::Polling { by: Column::UpdatedAt, .. } => match operation {
            Some(Operation::Write { key, .. } | Operation::Rename { to: key, .. }) => {
                stamp(key, false, ctx)
            }
            Some(Operation::Delete { key }) => stamp(key, true, ctx),
            _ => ctx.now(),
        },
        Capture::Polling { by: Column::Version, .. } | Capture::Log => Time::ZERO,
    }
}

/// The source's handlers for client transactions.
impl Source {
    pub(super) fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        if let Operation::Read { key } = operation {
            let row = self.database.get(Rows, key);
            return ctx.reply(op, row.map_or(Answer::NotDone, |row| Answer::Value(row.value())));
        }
        match self.prepare(operation, write_timestamp(Some(operation), ctx)) {
            None => ctx.reply(op, Answer::NotDone),
            Some(draft) if ctx.config().think_max.is_zero() => self.commit(op, draft, ctx),
            Some(draft) => {
                self.open_transactions.insert(op, draft);
                let think = Delay::Between(Duration::ZERO, ctx.config().think_max);
                ctx.set_timer(think, Timer::Commit(op));
            }
        }
    }

    /// Prepares an operation's transaction, or returns `None` if the operation is invalid.
    fn prepare(
        &mut self,
        operation: Operation,
        updated_at: Time,
    ) -> Option<TransactionState<AnyRow>> {
        let mut txn = self.database.begin();
        let schema = txn.get(Layouts, 0_u32).copied().unwrap_or(Schema::First);
        let row = |value| Row { cell: schema.encode(value), schema, updated_at };
        match operation {
            Operation::Write { key, value } => txn.put(Rows, key, row(value)),
            Operation::Delete { key } => txn.delete(Rows, key).ok()?,
            Operation::Rename { from, to } => {
                let value = txn.get(Rows, from)?.value();
                txn.insert(Rows, to, row(value)).ok()?; // Also fails if `from == to`.
                txn.delete(Rows, from).ok()?;
            }
            _ => return None,
        }
        Some(txn.set_aside())
    }

    pub(super) fn on_commit(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        if let Some(draft) = self.open_transactions.remove(&op) {
            self.commit(op, draft, ctx);
        }
    }

    fn commit(&mut self, op: OpId, draft: TransactionState<AnyRow>, ctx: &mut Ctx<'_>) {
        let txn = self.database.resume(draft);
        let valid: Result<(), TransactionError<_>> =
            txn.validate_writes().and_then(|()| txn.validate_reads());
        if valid.is_err() {
            return ctx.reply(op, Answer::NotDone);
        }
        let record = txn.commit();
        self.database.apply(ctx.force(Step::ForceCommit, record));
        ctx.reply(op, Answer::Done);
        self.serve_pending_tail(ctx);
    }
}

/// The source's handlers for the connector's requests.
impl Source {
    /// Responds with the end of the log and the current schema.
    pub(super) fn on_locate(&self, ctx: &mut Ctx<'_>) {
        let position = self.database.version();
        let schema = self.schema();
        ctx.send(CONNECTOR, Message::Located { position, schema });
    }

    /// Responds with the current rows of the chunk that starts at key `from`.
    pub(super) fn on_scan(&self, from: u32, ctx: &mut Ctx<'_>) {
        let end = from.saturating_add(ctx.config().chunk_keys);
        let is_in_chunk = |key: &Key| (u64::from(from)..u64::from(end)).contains(&key.0);
        let schema = self.schema();
        let rows = self.database.scan(Rows);
        let rows = rows
            .filter(|(key, _)| is_in_chunk(key))
            .map(|(key, row)| self.to_row_change(key, row, schema));
        let rows = rows.collect();
        let has_more = self.database.scan(Rows).any(|(key, _)| key.0 >= u64::from(end));
        let next = has_more.then_some(end);
        let at = self.database.version();
        ctx.send(CONNECTOR, Message::Scanned { from, rows, schema, next, at });
    }

    /// Responds with the rows changed after `since`, oldest first. Rows with the same cursor value
    /// stay in one batch.
    pub(super) fn on_query(&self, since: u64, ctx: &mut Ctx<'_>) {
        let Capture::Polling { by, .. } = ctx.config().capture else { return };
        let schema = self.schema();
        let with_cursor = self.database.scan(Rows).map(|(key, row)| match by {
            Column::UpdatedAt => (row.updated_at.as_nanos(), self.to_row_change(key, row, schema)),
            Column::Version => {
                (self.database.row_version(Rows, key.0).0, self.to_row_change(key, row, schema))
            }
        });
        let mut newer: Vec<(u64, RowChange)> =
            with_cursor.filter(|(cursor, _)| *cursor > since).collect();
        newer.order_by_key(|(cursor, change)| (*cursor, change.key));
        let last = newer
            .get(usize::from(ctx.config().batch_max) - 1)
            .map_or(u64::MAX, |(cursor, _)| *cursor);
        newer.retain(|(cursor, _)| *cursor <= last);
        ctx.note(|| {
            poll_note(by == Column::UpdatedAt, since, newer.iter().map(|(_, change)| change.key))
        });
        let upto = newer.last().map_or(since, |(cursor, _)| *cursor);
        let rows = newer.into_iter().map(|(_, change)| change).collect();
        ctx.send(CONNECTOR, Message::Found { since, rows, schema, upto });
    }

    /// Truncates the log up to `stored` and serves the changes that follow `after`.
    pub(super) fn on_tail(&mut self, after: Version, stored: Version, ctx: &mut Ctx<'_>) {
        self.truncate_log(stored, ctx);
        self.pending_tail = Some(after);
        self.serve_pending_tail(ctx);
    }

    /// Responds to the pending `Tail` request if changes are available.
    fn serve_pending_tail(&mut self, ctx: &mut Ctx<'_>) {
        let Some(after) = self.pending_tail else { return };
        let commits = match self.database.changes_after(after) {
            Ok(commits) => commits,
            Err(ChangeStreamError::TooLate { kept_after }) => {
                let schema = self.schema_at(kept_after);
                return ctx.send(CONNECTOR, Message::Gone { after, kept_after, schema });
            }
            // A crash lost commits that the connector has read.
            Err(ChangeStreamError::Ahead { .. }) => return,
        };
        let batch = commits.take(ctx.config().batch_max.into());
        let commits: Vec<LogEntry> = batch.map(LogEntry::from_commit).collect();
        let Some(last) = commits.last().map(|entry| entry.version) else { return };
        self.pending_tail = None;
        ctx.send(CONNECTOR, Message::Changes { after, commits, schema: self.schema() });
        if !ctx.step(Step::KeepUntilStored) {
            self.truncate_log(last, ctx);
        }
    }

    /// Truncates the change log up to and including `upto`.
    fn truncate_log(&mut self, upto: Version, ctx: &mut Ctx<'_>) {
        let self_truncates = matches!(ctx.config().retention(), Retention::Last(_));
        let after = if self_truncates {
            self.truncated_through
        } else {
            self.database.changes_kept_after()
        };
        if after < upto && ctx.step(Step::LetGo) {
            self.apply(ctx.write(Record::LetGo { after, upto }));
            self.truncated_through = if self_truncates { upto } else { Version::NONE };
        }
    }

    /// Converts a row into a query result, re-encoded in the current schema.
    fn to_row_change(&self, key: Key, row: &Row, schema: Schema) -> RowChange {
        let version = self.database.row_version(Rows, key.0);
        RowChange { key: key.0 as u32, version, cell: Some(schema.encode(row.value())) }
    }
}

impl LogEntry {
    /// Builds the log entry of a commit.
    fn from_commit(commit: &Commit<AnyRow>) -> Self {
        let mut entry = Self { version: commit.version, changes: Vec::new(), altered: None };
        for database::Change { id, row } in commit.changes.iter() {
            match (id.table, row) {
                (super::Name::Layouts, Some(AnyRow::Layouts(schema))) => {
                    entry.altered = Some(*schema);
                }
                (super::Name::Rows, Some(AnyRow::Rows(row))) => {
                    entry.changes.push((id.key.0 as u32, Some(row.cell)));
                }
                (super::Name::Rows, None) => entry.changes.push((id.key.0 as u32, None)),
                (super::Name::Rows | super::Name::Layouts, _) => {
                    unreachable!("a row matches its table, and layouts are never deleted")
                }
            }
        }
        entry
    }
}

/// Reports a commit to the checkers: the new state of each changed row.
pub(super) fn emit_commit_facts(commit: &Commit<AnyRow>, facts: &mut Facts) {
    let number = commit.version.0;
    facts.emit(Fact::Remembers(TxnId(number as u32)));
    for database::Change { id, row } in commit.changes.iter() {
        let key = id.key.0 as u32;
        let row_state = match row {
            Some(AnyRow::Rows(row)) => Fact::Holds { key, value: row.value(), beside: 0 },
            Some(AnyRow::Layouts(_)) => continue,
            None => Fact::Lacks { key },
        };
        facts.emit(Fact::Commits { number, key, event: number });
        facts.emit(row_state);
    }
}
