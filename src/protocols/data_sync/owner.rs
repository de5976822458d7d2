//! The source of truth (`owner`): runs client transactions on the table and serves its changes to
//! the replicas.
//!
//! ```text
//!   Write, Delete ──think──▶ ● force Committed ──▶ Done ──▶ Publish, or an answer to the connector
//!
//!   Log(after)    later commits; at the end of the log the request waits for the next one
//!   Mark(since)   rows whose cursor column exceeds `since`
//!   Key(from)     a page of the current table
//! ```
//!
//! A transaction stays open for a while. Like an `updated_at` column, a row is timestamped when it
//! is written and committed later, so timestamp order can differ from commit order.
//!
//! Limits: concurrent transactions are not validated; the last commit wins.

use super::{
    AnyRow, Ctx, Cursor, Message, Publisher, Record, Row, RowChange, Rows, Step, Timer,
    settings::{Column, Config, SyncMethod},
};
use crate::{
    base::order::Order as _,
    engine::api::context::Delay,
    protocols::{
        blocks::{
            broker::PublishAck,
            database::{
                Commit, Database, Retention, Version,
                polling::{poll_note, stamp},
            },
        },
        prelude::*,
    },
};
use serde::Serialize;

/// The state of the owner, the service that is the table's source of truth.
#[derive(Clone, Debug, Serialize)]
pub struct Owner {
    // Replayed from the log. It keeps the changes that the broker may not have.
    database: Database<AnyRow>,
    // Lost in a crash.
    open_transactions: Table<OpId, (u32, Row)>,
    pub(super) publisher: Publisher,
    /// The connector that is waiting at the end of the log, and its offset.
    pending_tail: Option<(NodeId, Version)>,
}

impl Owner {
    pub(super) fn new(config: &Config) -> Self {
        let retention =
            if config.way.has_broker() { Retention::UntilTruncated } else { Retention::Nothing };
        Self {
            database: Database::new(retention),
            open_transactions: Table::new(),
            publisher: Publisher::default(),
            pending_tail: None,
        }
    }

    /// Republishes the retained log entries, which the broker may not have.
    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        self.publisher.read_version = self.database.changes_kept_after();
        self.propagate_changes(ctx);
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        if let Some(record) = record.narrow() {
            self.database.apply(record);
        }
    }

    pub(super) fn waiting(&self) -> Option<String> {
        let open = self.open_transactions.len();
        let uncommitted = (open > 0).then(|| format!("{open} of its transactions to commit"));
        uncommitted.or(self.publisher.waiting())
    }
}

/// The owner's handlers for client transactions.
impl Owner {
    pub(super) fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let current_value = |key: u32| self.database.get(Rows, key).and_then(|row| row.value);
        let (key, value) = match operation {
            Operation::Write { key, value } => (key, Some(value)),
            Operation::Delete { key } if current_value(key).is_some() => (key, None),
            Operation::Read { key } => {
                return ctx.reply(op, current_value(key).map_or(Answer::NotDone, Answer::Value));
            }
            _ => return ctx.reply(op, Answer::NotDone),
        };
        let updated_at = match ctx.config().way {
            SyncMethod::Polling { by: Column::UpdatedAt, .. } => stamp(key, value.is_none(), ctx),
            _ => Time::ZERO, // Unused.
        };
        self.open_transactions.insert(op, (key, Row { value, updated_at }));
        if ctx.config().think_max.is_zero() {
            self.on_commit(op, ctx);
        } else {
            let think = Delay::Between(Duration::ZERO, ctx.config().think_max);
            ctx.set_timer(think, Timer::Commit(op));
        }
    }

    pub(super) fn on_commit(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some((key, row)) = self.open_transactions.remove(&op) else { return };
        let mut txn = self.database.begin();
        txn.put(Rows, key, row);
        let record = txn.commit();
        self.database.apply(ctx.force(Step::ForceCommit, record));
        ctx.reply(op, Answer::Done);
        self.propagate_changes(ctx);
    }
}

/// The owner's propagation of changes to replicas.
impl Owner {
    /// Sends new changes to the broker or to a waiting connector.
    fn propagate_changes(&mut self, ctx: &mut Ctx<'_>) {
        match ctx.config().way {
            SyncMethod::Events | SyncMethod::Queue => {
                let changes = self.changes_after(self.publisher.read_version);
                self.publisher.publish(&changes, ctx);
                if !ctx.step(Step::KeepUntilPublished) {
                    self.truncate_log(self.publisher.read_version, ctx);
                }
            }
            SyncMethod::Capture => {
                let Some((connector, after)) = self.pending_tail else { return };
                let changes = self.changes_after(after);
                if !changes.is_empty() {
                    self.pending_tail = None;
                    let asked = Cursor::Log(after);
                    ctx.send(connector, Message::Found { asked, changes, next: None });
                }
            }
            SyncMethod::Polling { .. } | SyncMethod::Batch { .. } => {}
        }
    }

    pub(super) fn on_published(&mut self, acked: PublishAck, ctx: &mut Ctx<'_>) {
        if self.publisher.on_published(acked, ctx) {
            self.truncate_log(self.publisher.read_version, ctx);
        }
    }

    pub(super) fn on_fetch(&mut self, from: NodeId, asked: Cursor, ctx: &mut Ctx<'_>) {
        let (changes, next) = match asked {
            Cursor::Log(after) => {
                self.truncate_log(after, ctx);
                self.pending_tail = Some((from, after));
                return self.propagate_changes(ctx);
            }
            Cursor::Mark(since) => self.changed_since(since, ctx),
            Cursor::Key(from) => self.page(from, ctx.config()),
        };
        ctx.send(from, Message::Found { asked, changes, next });
    }

    /// Returns the retained changes that follow `after`. Truncated ones are already in the broker.
    fn changes_after(&self, after: Version) -> List<RowChange> {
        let after = after.max(self.database.changes_kept_after());
        let commits = self.database.changes_after(after).into_iter().flatten();
        commits.flat_map(row_changes).collect()
    }

    fn truncate_log(&mut self, upto: Version, ctx: &mut Ctx<'_>) {
        if self.database.changes_kept_after() < upto && upto <= self.database.version() {
            let record = self.database.truncate_changes(upto);
            self.database.apply(ctx.write(record));
        }
    }

    /// Returns the rows changed after `since`, oldest first, and the cursor of the newest.
    fn changed_since(&self, since: u64, ctx: &mut Ctx<'_>) -> (List<RowChange>, Option<Cursor>) {
        let SyncMethod::Polling { by, .. } = ctx.config().way else { return (List::new(), None) };
        let with_cursor = self.rows().map(|(change, row)| match by {
            Column::UpdatedAt => (row.updated_at.as_nanos(), change),
            Column::Version => (change.version.0, change),
        });
        let mut newer: List<(u64, RowChange)> =
            with_cursor.filter(|(cursor, _)| since < *cursor).collect();
        // A table without tombstones cannot report deletions.
        if newer.iter().any(|(_, change)| change.value.is_none())
            && (by == Column::UpdatedAt || !ctx.step(Step::TellOfDeleted))
        {
            newer.retain(|(_, change)| change.value.is_some());
        }
        newer.order_by_key(|(cursor, change)| (*cursor, change.key));
        ctx.note(|| {
            poll_note(by == Column::UpdatedAt, since, newer.iter().map(|(_, change)| change.key))
        });
        let upto = newer.last().map(|(cursor, _)| Cursor::Mark(*cursor));
        (newer.into_iter().map(|(_, change)| change).collect(), upto)
    }

    fn page(&self, from: u32, config: &Config) -> (List<RowChange>, Option<Cursor>) {
        let mut rows = self.rows().map(|(change, _)| change).filter(|change| from <= change.key);
        let page = rows.by_ref().take(config.page_rows.into()).collect();
        (page, rows.next().map(|change| Cursor::Key(change.key)))
    }

    fn rows(&self) -> impl Iterator<Item = (RowChange, &Row)> {
        self.database.scan(Rows).map(|(key, row)| {
            let version = self.database.row_version(Rows, key);
            (RowChange { key: key.0 as u32, version, value: row.value }, row)
        })
    }
}

/// Returns a commit's row changes. There is exactly one.
fn row_changes(commit: &Commit<AnyRow>) -> impl Iterator<Item = RowChange> {
    commit.changes.iter().map(|change| {
        let value = change.row.as_ref().and_then(|AnyRow::Rows(row)| row.value);
        RowChange { key: change.id.key.0 as u32, version: commit.version, value }
    })
}

/// Reports a commit to the checkers: the new state of each changed row.
pub(super) fn emit_commit_facts(commit: &Commit<AnyRow>, facts: &mut Facts) {
    for change in row_changes(commit) {
        let number = change.version.0;
        facts.emit(Fact::Commits { number, key: change.key, event: number });
        facts.emit(change.row_fact());
    }
}
