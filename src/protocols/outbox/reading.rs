//! What the database does for relays: rows behind a cursor, and deleting those before it.
//!
//! ```text
//!   ReadOutbox(after) ──▶ delete rows up to `after` ──▶ Rows(after, [(place, event), …])
//!
//!   ById          place = id of the row          WHERE id > after ORDER BY id
//!   GapAware      the same                       … up to the first id that is missing, for a while
//!   ByTransaction the same                       … AND id < that of the oldest running transaction
//!   ByCommit      place = commit that wrote it   WHERE commit > after ORDER BY commit
//!   Tailing       place = the same, in the log   nothing there? it is answered when there is
//! ```
//!
//! A question says what is published, so no other message has to, and a row is deleted only when a
//! relay has said so. Deleting is a transaction of its own, and a hint: one that a crash takes back
//! leaves rows that are published once more. It takes a number like any commit, which is why only
//! rows have places, and never what deletes them: a crash may give that number to an order.

use super::settings::{Cursor, Publish};
use super::{Config, Ctx, Event, Message, Name, OutboxTable, Row, Service, Step};
use crate::base::order::Order as _;
use crate::{
    base::{ids::NodeId, list::List, time::Duration},
    blocks::database::{Commit, OutOfReach, Version},
};

/// Where a row stands for a relay, which row it is, and what it says.
pub(super) type Placed = (u64, u64, Event);

impl Service {
    /// A relay has published all up to here, and wants what follows.
    pub(super) fn on_read(&mut self, relay: NodeId, after: u64, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        self.confirmed.insert(relay, after);
        self.take_over(relay, ctx);
        self.prune(relay, after, ctx);
        let rows = self.rows(relay, after, ctx);
        if rows.is_empty() && matches!(config.publish, Publish::Tailing { .. }) {
            self.waiting.insert(relay, after);
            return;
        }
        ctx.send(relay, Message::Rows { after, rows });
    }

    /// Something was committed: relays at the end of the log hear of it.
    pub(super) fn wake(&mut self, ctx: &mut Ctx<'_>) {
        for relay in ctx.config().relays() {
            let Some(&after) = self.waiting.get(&relay) else { continue };
            let rows = self.rows(relay, after, ctx);
            if !rows.is_empty() {
                self.waiting.remove(&relay);
                ctx.send(relay, Message::Rows { after, rows });
            }
        }
    }

    /// Deletes what a relay says is published, and lets go of the log that all have read.
    fn prune(&mut self, relay: NodeId, after: u64, ctx: &mut Ctx<'_>) {
        let mut done = self.placed(relay, ctx.config());
        done.retain(|row| row.0 <= after);
        if done.is_empty() || !ctx.step(Step::Prune) {
            return;
        }
        if matches!(ctx.config().publish, Publish::Polling { cursor: Cursor::GapAware { .. }, .. })
        {
            self.pruned = done.iter().map(|row| row.1).fold(self.pruned, u64::max);
        }
        let mut txn = self.database.begin();
        for &(_, row, _) in &done {
            txn.delete(OutboxTable, row).expect("it was found in this handler");
        }
        let record = txn.commit();
        self.database.apply(ctx.write(record));
        let slowest = ctx.config().relays().map(|relay| self.confirmed.get(&relay).copied());
        let slowest = Version(slowest.min().flatten().unwrap_or_default());
        if self.database.changes_kept_after() < slowest {
            let record = self.database.truncate_changes(slowest);
            self.database.apply(ctx.write(record));
        }
    }

    /// The rows of a relay's share that follow a place, in the order in which they go out.
    fn rows(&mut self, relay: NodeId, after: u64, ctx: &mut Ctx<'_>) -> Vec<(u64, Event)> {
        let config = ctx.config();
        let mut rows = match config.publish {
            Publish::Tailing { .. } => self.logged(relay, after, config),
            Publish::Polling { .. } | Publish::DualWrite { .. } => self.placed(relay, config),
        };
        rows.retain(|row| after < row.0);
        rows[..].order_by_key(|row| row.0);
        let upto = self.settled_before(after, &rows, ctx);
        rows.retain(|row| row.0 < upto);
        rows.truncate(config.batch_max.into());
        let mut sent: Vec<_> = rows.iter().map(|&(place, _, event)| (place, event)).collect();
        if !rows.is_sorted_by_key(|row| row.1) && !ctx.step(Step::InOrderOfCommits) {
            rows.order_by_key(|row| row.1);
            sent.iter_mut().zip(&rows).for_each(|(sent, row)| sent.1 = row.2);
        }
        sent
    }

    /// Below this place no row will come any more, as far as the cursor can tell.
    fn settled_before(&mut self, after: u64, rows: &[Placed], ctx: &mut Ctx<'_>) -> u64 {
        let Publish::Polling { cursor, .. } = ctx.config().publish else { return u64::MAX };
        let open = match cursor {
            Cursor::ById | Cursor::ByCommit => None,
            Cursor::ByTransaction => self.open.values().map(|open| open.number).min(),
            Cursor::GapAware { timeout } => self.young_gap(after, rows, timeout, ctx),
        };
        open.unwrap_or(u64::MAX)
    }

    /// The first id that is missing and may still come: an older gap counts as an aborted transaction.
    fn young_gap(
        &mut self,
        after: u64,
        rows: &[Placed],
        timeout: Duration,
        ctx: &mut Ctx<'_>,
    ) -> Option<u64> {
        // A relay that has lost its cursor asks from the beginning: what is deleted is no gap.
        let (now, mut next, mut young) = (ctx.now(), after.max(self.pruned) + 1, None);
        self.gaps.retain(|id, _| *id > after);
        for &(id, ..) in rows {
            for missing in next..id {
                let since = *self.gaps.or_insert_with(missing, || now);
                if now.saturating_since(since) < timeout {
                    young = young.or(Some(missing));
                }
            }
            next = id + 1;
        }
        young
    }

    /// The rows of a relay's share that stand in the table.
    pub(super) fn placed(&self, relay: NodeId, config: &Config) -> List<Placed> {
        let by_id = config.publish.is_by_id();
        let rows = self
            .database
            .scan_versions(OutboxTable)
            .map(|(id, Version(commit), event)| (if by_id { id.0 } else { commit }, id.0, *event));
        rows.filter(|(_, row, event)| self.is_for(relay, (*row, event.key), config)).collect()
    }

    /// Those that the log of the database tells of, be they deleted by now or not.
    fn logged(&self, relay: NodeId, after: u64, config: &Config) -> List<Placed> {
        let changes = match self.database.changes_after(Version(after)) {
            Ok(changes) => changes,
            // A relay that lost its cursor: what is cut off was published.
            Err(OutOfReach::TooLate { kept_after }) => {
                let kept = self.database.changes_after(kept_after);
                kept.expect("that is where it begins")
            }
            Err(OutOfReach::Ahead { .. }) => return List::new(),
        };
        let written = changes.flat_map(|Commit { version, changes }| {
            let rows = changes.iter().filter(|change| change.id.table == Name::OutboxTable);
            rows.filter_map(|change| match &change.row {
                Some(Row::OutboxTable(event)) => Some((version.0, change.id.key.0, *event)),
                Some(Row::Orders(_) | Row::Claims(_)) | None => None,
            })
        });
        written.filter(|(_, row, event)| self.is_for(relay, (*row, event.key), config)).collect()
    }
}
