//! Relay failover: reassigns the rows of a failed relay to a live one.
//!
//! ```text
//!   relay2 polls, and relay has not polled for longer than `takeover_after`
//!     ● write  relay's rows again: as new commits they come after every cursor
//!     ● force  the claim for relay2                    only then does relay2 receive the rows
//! ```
//!
//! A relay that was merely slow still publishes the rows it has read, and the consumer deduplicates
//! them. Both relays start at the oldest unconfirmed row, so per-key order is preserved. A crash
//! during a takeover can leave rows out of order; they are reordered before they are served.
//! Handing over only the cursor would not work, because a cursor does not cover other relays'
//! earlier rows.
//!
//! A takeover voids the slow relay's confirmation, because its rows get new positions. Relays that
//! keep suspecting each other would thus publish one batch forever. So the timeout doubles with each
//! further takeover of the same rows, until a relay confirms the oldest of them.
//!
//! Limits: failure detection relies on the database's clock. Setting it back restarts the timeout,
//! and setting it forward can cause a needless takeover. A crash of the database ends a backoff.

use super::{
    Claims, Config, Ctx, Event, Orders, OutboxTable, Service, Step, relay_queries::PositionedRow,
};
use crate::{
    base::{model_version::Correction, order::Order as _},
    engine::api::protocol::{Step as _, StepInfo},
    protocols::{blocks::database::Version, prelude::*},
};
use serde::Serialize;

/// Lets a timeout of zero grow too.
const BACKOFF_MIN: Duration = Duration::from_millis(1);

/// It follows the variants of `Step`, because only a scenario with `takeover_after` has it.
pub(super) const BACK_OFF: StepInfo = StepInfo {
    name: "BackOffTakeover",
    guards: "forgetting",
    doc: "The timeout of a relay doubles with each further takeover of the same rows. Otherwise \
          relays that suspect each other publish one batch forever.",
};
const BACK_OFF_INDEX: u16 = Step::ALL.len() as u16;

/// The timeout of rows that have been taken over.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Backoff {
    /// The id of the first of the rows. Its confirmation ends the backoff.
    oldest_row: u64,
    timeout: Duration,
}

impl Service {
    /// Records a poll by `relay`, and assigns to it the rows of relays that have timed out.
    pub(super) fn take_over_failed_relays(&mut self, relay: NodeId, ctx: &mut Ctx<'_>) {
        let Some(takeover_after) = ctx.config().takeover_after else { return };
        let now = ctx.now();
        self.last_polled_at.insert(relay, now);
        for original_relay in ctx.config().relays() {
            let publisher = self.publisher(original_relay);
            let last_polled_at = self.last_polled_at.or_insert_with(publisher, || now);
            *last_polled_at = now.min(*last_polled_at); // The clock may have been set back.
            let silence = now.saturating_since(*last_polled_at);
            let rows = self.rows_of(original_relay, ctx.config());
            let was_interrupted = !rows.is_sorted_by_key(|(.., event)| self.committed_at(event));

            let timeout = self.backoff_timeout(original_relay, &rows).unwrap_or(takeover_after);
            let has_timed_out = timeout < silence;
            if has_timed_out && ctx.has(Correction::TakeoverBacksOff) {
                self.back_off(original_relay, &rows, takeover_after, ctx);
            }
            if has_timed_out || publisher == relay && was_interrupted {
                self.claim(original_relay, rows, relay, ctx);
            }
        }
    }

    /// Returns the timeout of these rows, if none has been confirmed since their last takeover.
    fn backoff_timeout(&self, original_relay: NodeId, rows: &[PositionedRow]) -> Option<Duration> {
        let &(_, oldest_row, _) = rows.first()?;
        let backoff = self.backoffs.get(&original_relay)?;
        (backoff.oldest_row == oldest_row).then_some(backoff.timeout)
    }

    /// Sets the timeout of rows that are being taken over. Their first takeover keeps `initial`.
    fn back_off(
        &mut self,
        original_relay: NodeId,
        rows: &[PositionedRow],
        initial: Duration,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(&(_, oldest_row, _)) = rows.first() else { return };
        let timeout = match self.backoff_timeout(original_relay, rows) {
            // Marking a step is an effect, so the runs that keep this one do not mark it.
            Some(expired) if ctx.is_ablated(BACK_OFF_INDEX) && !ctx.step_at(BACK_OFF_INDEX) => {
                expired
            }
            Some(expired) => expired.checked_mul(2).unwrap_or(expired).max(BACKOFF_MIN),
            None => initial,
        };
        self.backoffs.insert(original_relay, Backoff { oldest_row, timeout });
    }

    /// Whether `relay` is responsible for publishing `row`.
    pub(super) fn is_assigned_to(&self, relay: NodeId, row: (u64, u32), config: &Config) -> bool {
        config
            .assigned_relay(row)
            .is_none_or(|original_relay| self.publisher(original_relay) == relay)
    }

    /// Returns the relay that currently publishes the rows first assigned to `original_relay`.
    fn publisher(&self, original_relay: NodeId) -> NodeId {
        self.database.get(Claims, original_relay.0).copied().unwrap_or(original_relay)
    }

    /// Returns the rows first assigned to `original_relay`, in publication order.
    fn rows_of(&self, original_relay: NodeId, config: &Config) -> List<PositionedRow> {
        let mut rows = self.table_rows(self.publisher(original_relay), config);
        rows.retain(|(_, row, event)| {
            config.assigned_relay((*row, event.key)) == Some(original_relay)
        });
        rows.order_by_key(|row| row.0);
        rows
    }

    fn committed_at(&self, event: &Event) -> Version {
        self.database.row_version(Orders, event.order)
    }

    /// Rewrites a failed relay's outbox rows and reassigns them to `relay`. The ownership change is
    /// committed last, so a crash partway through leaves the owner unchanged.
    fn claim(
        &mut self,
        original_relay: NodeId,
        mut rows: List<PositionedRow>,
        relay: NodeId,
        ctx: &mut Ctx<'_>,
    ) {
        rows.order_by_key(|(.., event)| self.committed_at(event));
        for (_, row, event) in rows {
            let mut txn = self.database.begin();
            txn.put(OutboxTable, row, event);
            let record = txn.commit();
            self.database.apply(ctx.write(record));
        }
        let mut txn = self.database.begin();
        txn.put(Claims, original_relay.0, relay);
        let record = txn.commit();
        self.force_commit(record, ctx);
    }
}
