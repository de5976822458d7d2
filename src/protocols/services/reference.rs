//! Reference data: caches and replicas of rows that another service owns.
//!
//! ```text
//!   cache   miss ─▶ lease, time to live starts ─▶ response fills ─▶ Changed or expiry drops
//!   copy    Refresh ─▶ Select all rows (Copied)  |  Changed, and Replay for gaps (Embedded)
//! ```
//!
//! The TTL starts at the miss. If it started at the response, a delayed response could exceed the
//! staleness bound. Replicated rows are logged without a force, because the next refresh restores
//! them.

use super::{
    Call, Ctx, Message, Record, Step, Timer,
    data::{BATCH_MAX, Change, FIELDS, Field, POLL_CALL_ID, Reply, Row, Rows, Statement},
    settings::Source,
};
use crate::{base::table::Set, engine::api::context::Delay, protocols::prelude::*};
use serde::Serialize;

/// Cached rows, each with a Memcache-style lease that rejects stale cache fills. The lease is the
/// serial number of the web page request that had the cache miss.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct RowCache(Table<Row, (u32, Option<i64>)>);

impl RowCache {
    pub(super) fn get(&self, row: Row) -> Option<i64> {
        self.0.get(&row)?.1
    }

    pub(super) fn lease(&mut self, row: Row, page: u32, ttl: Duration, ctx: &mut Ctx<'_>) {
        if !self.0.contains_key(&row) {
            self.0.insert(row, (page, None));
            let ttl_min = if ctx.step(Step::SpreadExpiry) { ttl / 2 } else { ttl };
            ctx.set_timer(Delay::Between(ttl_min, ttl), Timer::RowExpires(row));
        }
    }

    /// Caches a fetched row, unless the web page request that fetched it is older than the row's
    /// cache lease, in which case the value may be stale.
    pub(super) fn fill(&mut self, row: Row, value: i64, page: u32, ctx: &mut Ctx<'_>) {
        let Source::Cached(ttl) = ctx.config().source(row.0) else { return };
        let is_leased = self.0.get(&row).is_some_and(|(lease, _)| *lease <= page);
        if is_leased || !ctx.step(Step::CheckFillLease) {
            self.lease(row, page, ttl, ctx);
            self.0.entry_or_default(row).1.get_or_insert(value);
        }
    }

    pub(super) fn invalidate(&mut self, row: Row) {
        self.0.remove(&row);
    }
}

/// The replicated tables of a frontend or the read-model node, rebuilt from the log after a crash.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Replica {
    pub(super) rows: Rows,
    /// For each table, the version up to which every event has arrived.
    contiguous_version: [u32; 3],
    /// Versions that arrived after a gap.
    out_of_order: Set<(Field, u32)>,
}

impl Replica {
    pub(super) fn on_boot(&self, ctx: &mut Ctx<'_>) {
        for field in FIELDS {
            self.refresh(field, ctx);
        }
    }

    pub(super) fn refresh(&self, field: Field, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let owner = ctx.config().service(field);
        match config.source(field) {
            Source::Served | Source::Cached(_) => {}
            Source::Copied(interval) => {
                for first in (0..config.items).step_by(BATCH_MAX as usize) {
                    let body = Statement::Select(Row(field, first), BATCH_MAX);
                    ctx.send(owner, Call::Request { id: POLL_CALL_ID, body });
                }
                ctx.set_timer(interval, Timer::Refresh(field));
            }
            Source::Embedded => {
                ctx.send(owner, Message::Replay(field, self.contiguous_version[field as usize]));
                ctx.set_timer(config.reference.catch_up, Timer::Refresh(field));
            }
        }
    }

    /// Handles a frontend's query to the read model, or the response to a poll.
    pub(super) fn on_call(&mut self, caller: NodeId, call: &Call, ctx: &mut Ctx<'_>) {
        match *call {
            Call::Request { id, body: Statement::Select(first, count) } => {
                let answer = self.rows.select(first, count, ctx.config());
                ctx.send(caller, Call::Response { id, answer });
            }
            Call::Response { answer: Reply::Rows(batch), .. } => {
                for (row, to) in batch.rows() {
                    let (stored, from) = self.rows.get(row, ctx.config());
                    let version = batch.version;
                    if stored < version {
                        self.apply(ctx.write(Record::Copied(Change { row, version, from, to })));
                    }
                }
            }
            _ => unreachable!("a copy only selects rows"),
        }
    }

    pub(super) fn on_changed(&mut self, change: Change, ctx: &mut Ctx<'_>) {
        let is_new = self.contiguous_version[change.row.0 as usize] < change.version;
        let is_first = self.rows.get(change.row, ctx.config()).0 == 0;
        if is_new && (is_first || ctx.step(Step::RefreshEmbedded)) {
            self.apply(ctx.write(Record::Copied(change)));
        }
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        let Record::Copied(change) = record.into_inner() else { return };
        self.rows.update(change);
        let field = change.row.0;
        let contiguous_version = &mut self.contiguous_version[change.row.0 as usize];
        self.out_of_order.insert((field, change.version));
        while self.out_of_order.remove(&(field, *contiguous_version + 1)) {
            *contiguous_version += 1;
        }
    }
}
