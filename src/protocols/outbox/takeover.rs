//! Takeover: the rows of a relay that is gone for good get another one.
//!
//! ```text
//!   relay2 asks, and relay was last heard of longer than `takeover_after` ago
//!     ● write  the rows of relay once more: as new commits they stand behind every cursor
//!     ● force  its share is relay2's                            and only then relay2 hears of them
//! ```
//!
//! A relay that was only slow publishes what it has read, and the consumer knows the repeats. Both
//! begin with the oldest row that may not be published, so no row of a key overtakes another one. A
//! crash in the middle leaves some rows behind others that are younger; they are put in order before
//! anybody is shown them. To hand over the cursor was rejected: it says nothing of rows of others that
//! were committed before it.
//!
//! Limits: who is silent is told by the clock of the database.

use super::{Claims, Config, Ctx, Event, Orders, OutboxTable, Service, reading::Placed};
use crate::base::list::List;
use crate::base::order::Order as _;
use crate::{base::ids::NodeId, blocks::database::Version};

impl Service {
    /// A relay asks: it gets the shares of those that have not asked for long.
    pub(super) fn take_over(&mut self, relay: NodeId, ctx: &mut Ctx<'_>) {
        let Some(silence) = ctx.config().takeover_after else { return };
        let now = ctx.now();
        self.heard.insert(relay, now);
        for share in ctx.config().relays() {
            let publisher = self.publisher(share);
            let heard = *self.heard.or_insert_with(publisher, || now);
            let rows = self.rows_of(share, ctx.config());
            let is_cut_short = !rows.is_sorted_by_key(|(.., event)| self.committed_at(event));
            if silence < now.saturating_since(heard) || publisher == relay && is_cut_short {
                self.claim(share, rows, relay, ctx);
            }
        }
    }

    /// Whether a relay publishes a row.
    pub(super) fn is_for(&self, relay: NodeId, row: (u64, u32), config: &Config) -> bool {
        config.share_of(row).is_none_or(|share| self.publisher(share) == relay)
    }

    /// Who publishes the share of a relay.
    fn publisher(&self, share: NodeId) -> NodeId {
        self.database.get(Claims, share.0).copied().unwrap_or(share)
    }

    /// The rows of a share, in the order in which they would go out.
    fn rows_of(&self, share: NodeId, config: &Config) -> List<Placed> {
        let mut rows = self.placed(self.publisher(share), config);
        rows.retain(|(_, row, event)| config.share_of((*row, event.key)) == Some(share));
        rows.order_by_key(|row| row.0);
        rows
    }

    fn committed_at(&self, event: &Event) -> Version {
        self.database.row_version(Orders, event.order)
    }

    /// The claim comes last: after a crash before it the rows belong to whom they belonged.
    fn claim(&mut self, share: NodeId, mut rows: List<Placed>, relay: NodeId, ctx: &mut Ctx<'_>) {
        rows.order_by_key(|(.., event)| self.committed_at(event));
        for (_, row, event) in rows {
            let mut txn = self.database.begin();
            txn.put(OutboxTable, row, event);
            let record = txn.commit();
            self.database.apply(ctx.write(record));
        }
        let mut txn = self.database.begin();
        txn.put(Claims, share.0, relay);
        let record = txn.commit();
        self.write(record, ctx);
    }
}
