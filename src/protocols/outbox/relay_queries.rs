//! The database's side of relaying: serves the rows after a cursor and deletes published ones.
//!
//! ```text
//!   ReadOutbox(after) ──▶ delete rows up to `after` ──▶ Rows(after, [(position, event), …])
//!
//!   ById           position = row id          WHERE id > after ORDER BY id
//!   GapAware       position = row id          … up to the first gap that has not timed out
//!   ByTransaction  position = row id          … AND id < that of the oldest running transaction
//!   ByCommit       position = commit number   WHERE commit > after ORDER BY commit
//!   Tailing        position = commit number   from the log; waits if there are no new rows
//! ```
//!
//! Each request also acknowledges the published rows, and only acknowledged rows are deleted.
//! Deletion is a separate, unforced transaction: if a crash undoes it, the rows may be published
//! again. Its commit number is never used as a position, because after a crash that number may be
//! reused for an order.

use super::{
    Config, Ctx, Event, Message, Name, OutboxTable, Row, Service, Step,
    settings::{Cursor, Publish},
};
use crate::{
    base::order::Order as _,
    protocols::{
        blocks::database::{ChangeStreamError, Commit, Version},
        prelude::*,
    },
};

/// An outbox row as `(cursor position, row id, event)`.
pub(super) type PositionedRow = (u64, u64, Event);

impl Service {
    /// Deletes the relay's published rows up to `after`, and responds with those that follow.
    pub(super) fn on_read(&mut self, relay: NodeId, after: u64, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        self.confirmed_cursors.insert(relay, after);
        self.take_over_failed_relays(relay, ctx);
        self.prune(relay, after, ctx);
        let rows = self.next_batch(relay, after, ctx);
        if rows.is_empty() && matches!(config.publish, Publish::Tailing { .. }) {
            self.pending_tails.insert(relay, after);
            return;
        }
        ctx.send(relay, Message::Rows { after, rows });
    }

    /// Sends newly committed rows to relays waiting at the end of the log.
    pub(super) fn serve_pending_tails(&mut self, ctx: &mut Ctx<'_>) {
        for relay in ctx.config().relays() {
            let Some(&after) = self.pending_tails.get(&relay) else { continue };
            let rows = self.next_batch(relay, after, ctx);
            if !rows.is_empty() {
                self.pending_tails.remove(&relay);
                ctx.send(relay, Message::Rows { after, rows });
            }
        }
    }

    /// Deletes the rows that a relay has published, and truncates the log up to the slowest relay's
    /// cursor.
    fn prune(&mut self, relay: NodeId, after: u64, ctx: &mut Ctx<'_>) {
        let mut published = self.table_rows(relay, ctx.config());
        published.retain(|row| row.0 <= after);
        if published.is_empty() || !ctx.step(Step::Prune) {
            return;
        }
        if matches!(ctx.config().publish, Publish::Polling { cursor: Cursor::GapAware { .. }, .. })
        {
            self.pruned_through =
                published.iter().map(|row| row.1).fold(self.pruned_through, u64::max);
        }
        let mut txn = self.database.begin();
        for &(_, row, _) in &published {
            txn.delete(OutboxTable, row).expect("the row was found earlier in this handler");
        }
        let record = txn.commit();
        self.database.apply(ctx.write(record));
        let slowest =
            ctx.config().relays().map(|relay| self.confirmed_cursors.get(&relay).copied());
        let slowest = Version(slowest.min().flatten().unwrap_or_default());
        if self.database.changes_kept_after() < slowest {
            let record = self.database.truncate_changes(slowest);
            self.database.apply(ctx.write(record));
        }
    }

    /// Returns the relay's next batch of rows after position `after`, in publication order.
    fn next_batch(&mut self, relay: NodeId, after: u64, ctx: &mut Ctx<'_>) -> Vec<(u64, Event)> {
        let config = ctx.config();
        let mut rows = match config.publish {
            Publish::Tailing { .. } => self.log_rows(relay, after, config),
            Publish::Polling { .. } | Publish::DualWrite { .. } => self.table_rows(relay, config),
        };
        rows.retain(|row| after < row.0);
        rows[..].order_by_key(|row| row.0);
        let end = self.settled_before(after, &rows, ctx);
        rows.retain(|row| row.0 < end);
        rows.truncate(config.batch_max.into());
        let mut sent: Vec<_> = rows.iter().map(|&(position, _, event)| (position, event)).collect();
        if !rows.is_sorted_by_key(|row| row.1) && !ctx.step(Step::InOrderOfCommits) {
            rows.order_by_key(|row| row.1);
            sent.iter_mut().zip(&rows).for_each(|(sent, row)| sent.1 = row.2);
        }
        sent
    }

    /// Returns the lowest outbox id that the relay must wait for because its transaction may still
    /// commit, or `u64::MAX` if the relay need not wait.
    fn settled_before(&mut self, after: u64, rows: &[PositionedRow], ctx: &mut Ctx<'_>) -> u64 {
        let Publish::Polling { cursor, .. } = ctx.config().publish else { return u64::MAX };
        let open = match cursor {
            Cursor::ById | Cursor::ByCommit => None,
            Cursor::ByTransaction => {
                self.open_transactions.values().map(|open| open.outbox_id).min()
            }
            Cursor::GapAware { timeout } => self.first_unexpired_gap(after, rows, timeout, ctx),
        };
        open.unwrap_or(u64::MAX)
    }

    /// Returns the first missing id that may still commit. A gap older than `timeout` counts as an
    /// aborted transaction.
    fn first_unexpired_gap(
        &mut self,
        after: u64,
        rows: &[PositionedRow],
        timeout: Duration,
        ctx: &mut Ctx<'_>,
    ) -> Option<u64> {
        // A relay that lost its cursor restarts from 0. Deleted rows must not look like gaps.
        let now = ctx.now();
        let mut next = after.max(self.pruned_through) + 1;
        let mut first_gap = None;
        self.gaps.retain(|id, _| *id > after);
        for &(id, ..) in rows {
            for missing in next..id {
                let since = *self.gaps.or_insert_with(missing, || now);
                if now.saturating_since(since) < timeout {
                    first_gap = first_gap.or(Some(missing));
                } else if ctx.is_noting() {
                    self.note_expired_gap(missing, ctx);
                }
            }
            next = id + 1;
        }
        first_gap
    }

    /// Tells stories if a gap that counts as aborted belongs to an open transaction.
    fn note_expired_gap(&self, id: u64, ctx: &mut Ctx<'_>) {
        if let Some(open) = self.open_transactions.values().find(|open| open.outbox_id == id) {
            let event = open.event.order;
            let text =
                format!("stopped waiting for event {event}, whose gap in the ids had expired");
            ctx.note(|| Work::expiry(Expired::Event(event), text));
        }
    }

    /// Returns the relay's rows that are in the outbox table.
    pub(super) fn table_rows(&self, relay: NodeId, config: &Config) -> List<PositionedRow> {
        let by_id = config.publish.is_by_id();
        let rows = self
            .database
            .scan_versions(OutboxTable)
            .map(|(id, Version(commit), event)| (if by_id { id.0 } else { commit }, id.0, *event));
        rows.filter(|(_, row, event)| self.is_assigned_to(relay, (*row, event.key), config))
            .collect()
    }

    /// Returns the relay's rows from the change log, including any deleted since.
    fn log_rows(&self, relay: NodeId, after: u64, config: &Config) -> List<PositionedRow> {
        let changes = match self.database.changes_after(Version(after)) {
            Ok(changes) => changes,
            // The relay lost its cursor. Truncated entries were already published.
            Err(ChangeStreamError::TooLate { kept_after }) => {
                let retained = self.database.changes_after(kept_after);
                retained.expect("the retained log starts after kept_after")
            }
            Err(ChangeStreamError::Ahead { .. }) => return List::new(),
        };
        let written = changes.flat_map(|Commit { version, changes }| {
            let rows = changes.iter().filter(|change| change.id.table == Name::OutboxTable);
            rows.filter_map(|change| match &change.row {
                Some(Row::OutboxTable(event)) => Some((version.0, change.id.key.0, *event)),
                Some(Row::Orders(_) | Row::Claims(_)) | None => None,
            })
        });
        written
            .filter(|(_, row, event)| self.is_assigned_to(relay, (*row, event.key), config))
            .collect()
    }
}
