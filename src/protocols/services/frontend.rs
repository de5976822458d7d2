//! A frontend: it forwards commands to their owners, and composes web pages from three tables.
//!
//! ```text
//!   request ─▶ the client's cache ─▶ cached and copied rows ─▶ calls for the rest ─▶ complete
//!                                          snapshot: again, until no version moves ┘ └ deadline: partial
//! ```
//!
//! A page reports how many rows are missing and each row's maximum age. Versions only increase, so
//! two rounds with the same version sum form a consistent snapshot. Cross-service locks would let
//! readers block sales.
//!
//! Limits: a `Read` returns the price of its first item, and is refused without that row.

use super::{
    Call, Ctx, Record, Step, Timer,
    data::{
        self, BATCH_MAX, Change, Field, Order, POLL_CALL_ID, PageQuery, Reply, Row, Statement,
        StockCheck,
    },
    reference::{Replica, RowCache},
    settings::{Fetch, PageConsistency, ReplicaPlacement, Source},
};
use crate::{
    engine::events::custom::CustomValue,
    protocols::{
        blocks::rpc::{self, Caller, CompletedCall, Steps},
        prelude::*,
    },
    vocabulary::patterns::{Browse, Composed, Displayed, Purchase, WriteOff},
};
use serde::Serialize;

/// The state of a frontend.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Frontend {
    // Durable.
    boot_count: u32,
    replica: Replica,
    // Lost in a crash.
    /// The last serial number assigned to a web page request or an RPC.
    serial: u32,
    pub(super) caller: Caller<Statement>,
    pages: Table<u32, PendingPage>,
    /// The page that each pending read belongs to.
    reads: Table<CallId, u32>,
    cache: RowCache,
    /// Each client's cached web pages, each with a lease that rejects stale cache fills.
    client_cache: Table<PageQuery, (u32, Option<PageValues>)>,
}

type PageValues = [Option<i64>; 3 * BATCH_MAX as usize];

/// A web page that the frontend is composing from several services' rows.
#[derive(Clone, Copy, Debug, Serialize)]
struct PendingPage {
    op: OpId,
    query: PageQuery,
    /// The row that a `Read` returns.
    required: Option<Row>,
    values: PageValues,
    /// The index of the page's first row that has not been requested in this round of reads.
    next_slot: usize,
    pending_calls: u32,
    /// The sums of row versions in the previous round of reads and in this one. Equal sums indicate
    /// a consistent snapshot.
    version_sums: (Option<u64>, u64),
}

/// A frontend's handlers for client requests and its RPCs to services.
impl Frontend {
    pub(super) fn on_request(&mut self, op: OpId, operation: Operation, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let payload = CustomValue::from_operation(operation);
        let order = |item, quantity| Order { op, item, quantity, condition: StockCheck::IfEnough };
        let (field, statement) = match operation {
            Operation::Read { key } | Operation::Write { key, .. } | Operation::Own { key, .. }
                if config.items <= key =>
            {
                return ctx.reply(op, Answer::NotDone);
            }
            Operation::Read { key } => return self.start_page(op, key, None, ctx),
            Operation::Write { key, value } => (Field::Price, Statement::SetPrice(key, value)),
            Operation::Audit => (Field::Sold, Statement::Report),
            _ => {
                let payload = payload.as_ref();
                if let Some(Browse { item, fields: fields @ 1..8 }) =
                    payload.and_then(CustomValue::decode)
                {
                    return self.start_page(op, item, Some(fields), ctx);
                } else if let Some(Purchase { item, quantity }) =
                    payload.and_then(CustomValue::decode)
                {
                    (Field::Sold, self.sale_statement(order(item, quantity), ctx))
                } else if let Some(WriteOff { item, quantity }) =
                    payload.and_then(CustomValue::decode)
                {
                    (Field::Sold, Statement::Take(order(item, quantity)))
                } else {
                    return ctx.reply(op, Answer::NotDone);
                }
            }
        };
        if self.call(op, (config.service(field), statement), ctx).is_none() {
            ctx.reply(op, Answer::NotDone);
        }
    }

    fn sale_statement(&self, mut order: Order, ctx: &mut Ctx<'_>) -> Statement {
        let displayed = self.local_value(Row(Field::Stock, order.item), ctx);
        if displayed >= Some(order.quantity.into()) && !ctx.step(Step::SellFromTable) {
            order.condition = StockCheck::Always;
        }
        Statement::Sell(order)
    }

    /// Starts an RPC, unless a circuit breaker rejects it.
    fn call(
        &mut self,
        op: OpId,
        request: (NodeId, Statement),
        ctx: &mut Ctx<'_>,
    ) -> Option<CallId> {
        self.serial += 1;
        let id = data::call_id(op, self.boot_count, self.serial);
        let refused =
            self.caller.call::<Reply, _>(id, request, &ctx.config().composition.calls, ctx);
        refused.is_none().then_some(id)
    }

    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        id: CallId,
        answer: Reply,
        ctx: &mut Ctx<'_>,
    ) {
        if id == POLL_CALL_ID {
            return self.replica.on_call(from, &Call::Response { id, answer }, ctx);
        }
        let calls = &ctx.config().composition.calls;
        if self.caller.on_response(from, (id, answer), calls, ctx).is_some() {
            self.end_call(id, Some(answer), ctx);
        }
    }

    fn on_call_timer(&mut self, timer: rpc::Timer, ctx: &mut Ctx<'_>) {
        let mut calls = ctx.config().composition.calls.clone();
        if let rpc::Timer::Timeout(id) = timer
            && self.reads.get(&id).is_some_and(|page| !self.pages.contains_key(page))
        {
            calls.attempts_max = 1; // The page has already been sent.
        }
        let completed =
            self.caller.on_timer::<Reply, _>(timer, (&calls, Steps { retry: None }), ctx);
        if let Some(CompletedCall { id, .. }) = completed {
            self.end_call(id, None, ctx);
        }
    }

    /// Handles the end of an RPC. If a command got no reply, the client gets no response either,
    /// because the command may still take effect.
    fn end_call(&mut self, id: CallId, reply: Option<Reply>, ctx: &mut Ctx<'_>) {
        let op = data::operation_of(id);
        match (self.reads.remove(&id), reply) {
            (Some(page), _) => self.on_rows(page, reply, ctx),
            (None, Some(Reply::Done)) => ctx.reply(op, Answer::Done),
            (None, Some(Reply::Total(sold))) => ctx.reply(op, Answer::Value(sold)),
            (None, Some(Reply::Refused)) => ctx.reply(op, Answer::NotDone),
            (None, _) => {}
        }
    }

    pub(super) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Call(timer) => self.on_call_timer(timer, ctx),
            Timer::Deadline(page) => self.finish_page(page, ctx),
            Timer::RowExpires(row) if ctx.step(Step::ExpireRows) => {
                note_expiry(row.number(), "row", ctx);
                self.cache.invalidate(row);
            }
            Timer::PageExpires(query) => {
                note_expiry(query.first, "page", ctx);
                self.client_cache.remove(&query);
            }
            Timer::Refresh(field) => self.replica.refresh(field, ctx),
            Timer::RowExpires(_) | Timer::Retry(_) | Timer::Resume(_) | Timer::Reported => {}
        }
    }

    pub(super) fn pending_count(&self) -> usize {
        self.pages.len() + self.caller.open()
    }
}

fn note_expiry(key: u32, noun: &str, ctx: &mut Ctx<'_>) {
    ctx.note(|| {
        Work::expiry(Expired::Key(key), format!("dropped an expired {noun} from its cache"))
    });
}

/// API composition: assembling a page from several services' rows.
impl Frontend {
    fn start_page(
        &mut self,
        op: OpId,
        first: u32,
        requested_fields: Option<u16>,
        ctx: &mut Ctx<'_>,
    ) {
        let config = ctx.config();
        let (items, fields) = config.page_layout(ctx.me());
        let items = items.min(config.items - first);
        let fields = requested_fields.unwrap_or(fields);
        let query = PageQuery { client: ctx.asked_by(op), first, items, fields };
        let required = requested_fields.is_none().then_some(Row(Field::Price, first));
        let values = PageValues::default();
        let versions = (None, 0);
        let mut page = PendingPage {
            op,
            query,
            required,
            values,
            next_slot: 0,
            pending_calls: 0,
            version_sums: versions,
        };
        self.serial += 1;
        match (config.composition.client_cache, self.client_cache.get(&query)) {
            (ttl, Some(&(_, Some(values)))) => {
                return PendingPage { values, ..page }.send(0, ttl, ctx);
            }
            (Some(ttl), None) => {
                self.client_cache.insert(query, (self.serial, None));
                ctx.set_timer(ttl, Timer::PageExpires(query));
            }
            _ => {}
        }
        for row in query.rows() {
            page.values[query.slot(row)] = self.local_value(row, ctx);
            if let Source::Cached(ttl) = config.source(row.0) {
                self.cache.lease(row, self.serial, ttl, ctx);
            }
        }
        if ctx.step(Step::SetDeadline) {
            ctx.set_timer(config.composition.deadline, Timer::Deadline(self.serial));
        }
        self.fetch(self.serial, &mut page, ctx);
    }

    /// Requests the web page's missing rows. Once no RPC is pending, either rereads all rows to
    /// check for a consistent snapshot or finishes the page.
    fn fetch(&mut self, serial: u32, page: &mut PendingPage, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let query = page.query;
        for row in query.rows() {
            let count = match config.composition.fetch {
                _ if query.slot(row) < page.next_slot || page.values[query.slot(row)].is_some() => {
                    continue;
                }
                Fetch::OneByOne if page.pending_calls > 0 => break,
                Fetch::OneByOne | Fetch::Parallel => 1,
                Fetch::Batched => query.first + query.items - row.1,
            };
            page.next_slot = query.slot(row) + count as usize;
            let select = (config.read_from(row.0), Statement::Select(row, count));
            if let Some(id) = self.call(page.op, select, ctx) {
                self.reads.insert(id, serial);
                page.pending_calls += 1;
            }
        }
        let (previous, sum) = page.version_sums;
        let is_unconfirmed =
            config.composition.pages == PageConsistency::Snapshot && previous != Some(sum);
        if is_unconfirmed && page.missing_count() == 0 && ctx.step(Step::ReadTwice) {
            (page.values, page.next_slot, page.version_sums) =
                (PageValues::default(), 0, (Some(sum), 0));
            return self.fetch(serial, page, ctx);
        }
        self.pages.insert(serial, *page);
        if page.pending_calls == 0 {
            ctx.cancel_timer(Timer::Deadline(serial));
            self.finish_page(serial, ctx);
        }
    }

    fn on_rows(&mut self, serial: u32, reply: Option<Reply>, ctx: &mut Ctx<'_>) {
        if let Some(Reply::Rows(batch)) = reply {
            batch.rows().for_each(|(row, value)| self.cache.fill(row, value, serial, ctx));
        }
        let Some(mut page) = self.pages.get(&serial).copied() else { return };
        if let Some(Reply::Rows(batch)) = reply {
            batch.rows().for_each(|(row, value)| page.values[page.query.slot(row)] = Some(value));
            page.version_sums.1 += u64::from(batch.version);
        }
        page.pending_calls -= 1;
        self.fetch(serial, &mut page, ctx);
    }

    fn finish_page(&mut self, serial: u32, ctx: &mut Ctx<'_>) {
        let Some(page) = self.pages.remove(&serial) else { return };
        let missing = page.missing_count();
        if missing > 0 && ctx.config().composition.pages != PageConsistency::Partial {
            return ctx.reply(page.op, Answer::NotDone);
        }
        if let Some((lease, cached)) = self.client_cache.get_mut(&page.query)
            && *lease <= serial
            && (missing == 0 || !ctx.step(Step::CacheOnlyComplete))
        {
            *cached = Some(page.values);
        }
        page.send(missing, None, ctx);
    }
}

impl PendingPage {
    fn missing_count(&self) -> u32 {
        (self.query.rows().count() - self.values.iter().flatten().count()) as u32
    }

    /// Sends the page to the client. `cached` is the time to live of the client's cache, if the
    /// page comes from there.
    fn send(&self, missing: u32, cached: Option<Duration>, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let value = |row| self.values[self.query.slot(row)];
        let answer = match self.required.map(value) {
            Some(None) => return ctx.reply(self.op, Answer::NotDone),
            Some(Some(price)) => Answer::Value(price),
            None => Answer::Done,
        };
        let requested = self.query.rows().count() as u32;
        let mut rows = List::new();
        rows.extend(self.query.rows().filter_map(|row| {
            let age_max = match (config.source(row.0), cached) {
                (Source::Served, _) => Some(cached.unwrap_or_default()),
                (Source::Cached(ttl), None) => Some(ttl),
                _ => None,
            };
            let age_ms_max = age_max.map(|age| age.as_nanos().div_ceil(1_000_000));
            Some(Displayed { row: row.number(), value: value(row)?, age_ms_max })
        }));
        ctx.reply_with(self.op, answer, &Composed { wanted: requested, missing, rows });
    }
}

/// A frontend's caches and replicas of reference data, and its crash recovery.
impl Frontend {
    fn local_value(&self, row: Row, ctx: &Ctx<'_>) -> Option<i64> {
        let config = ctx.config();
        if config.source(row.0).is_replicated()
            && config.reference.copies == ReplicaPlacement::Frontend
        {
            return Some(self.replica.rows.get(row, config).1);
        }
        self.cache.get(row)
    }

    pub(super) fn on_changed(&mut self, change: Change, ctx: &mut Ctx<'_>) {
        match ctx.config().source(change.row.0) {
            Source::Embedded => self.replica.on_changed(change, ctx),
            _ => self.cache.invalidate(change.row),
        }
    }

    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        self.apply(ctx.force(Step::ForceTransaction, Record::Started));
        if ctx.config().reference.copies == ReplicaPlacement::Frontend {
            self.replica.on_boot(ctx);
        }
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        self.boot_count += u32::from(record.clone().into_inner() == Record::Started);
        self.replica.apply(record);
    }
}
