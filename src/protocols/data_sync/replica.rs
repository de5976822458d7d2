//! A replica of the table: applies a change only if it is newer than the stored row.
//!
//! ```text
//!   Batch of events ──▶ known schema? ─┐
//!   polled rows ───────────────────────┼──▶ newer? ──▶ ● force Took ──▶ Ack, or the next request
//!   a page of the table ───────────────┘               rows and position: one record
//! ```
//!
//! Commit numbers decide, and tombstones keep theirs, so a stale page that arrives after a newer
//! change is harmless. A crash resets the replica's schema upgrade, which happens again after the
//! same delay.
//!
//! Limits: a replica that waits for its upgrade blocks the whole partition.

use super::{
    Ctx, Cursor, Event, Message, ReadPosition, Record, RowChange, Schema, Step, Timer,
    settings::{Config, OWNER, SyncMethod},
};
use crate::protocols::{
    blocks::broker::{self, Batch, Consumer, Delivery, Partition},
    prelude::*,
};
use serde::Serialize;

/// The state of a replica of the owner's table.
#[derive(Clone, Debug, Serialize)]
pub struct Replica {
    // Replayed from the log, except for the consumer's volatile state.
    rows: Table<u32, RowChange>,
    poll_cursor: u64,
    consumer: Consumer<Event>,
    // Volatile: the position of a running table scan, and the newest readable schema.
    scan_position: Option<u32>,
    readable_schema: Schema,
}

impl Replica {
    pub(super) fn new(config: &Config, me: NodeId) -> Self {
        let (group, topic) = config.subscription(me);
        Self {
            rows: Table::new(),
            poll_cursor: 0,
            consumer: Consumer::new(config.broker_node(), group, vec![topic]),
            scan_position: None,
            readable_schema: Schema::First,
        }
    }

    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        match config.copies_upgrade_after {
            Some(after) => ctx.set_timer(after, Timer::Upgrade),
            None => self.readable_schema = Schema::Second,
        }
        if config.way.has_broker() {
            self.consumer.poll(&config.broker, ctx);
        }
        if matches!(config.way, SyncMethod::Polling { .. }) {
            self.poll_owner(ctx);
        }
        if let Some(every) = config.full_scan_interval() {
            ctx.set_timer(every, Timer::Export);
        }
    }

    pub(super) fn on_timer(&mut self, timer: &Timer, ctx: &mut Ctx<'_>) {
        match timer {
            Timer::Ask => self.poll_owner(ctx),
            Timer::Export => self.on_scan_timer(ctx),
            Timer::Upgrade => self.readable_schema = Schema::Second,
            Timer::Broker(broker::Timer::Poll(_)) => {
                if ctx.step(Step::PollAgain) {
                    self.consumer.poll(&ctx.config().broker, ctx);
                }
            }
            Timer::Commit(_) | Timer::Broker(_) => unreachable!("{timer:?} is for another role"),
        }
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        let Record::Took(position, rows) = record.into_inner() else {
            unreachable!("a record of another role")
        };
        for change in rows {
            self.rows.insert(change.key, change);
        }
        match position {
            Some(ReadPosition::Event(at)) => self.consumer.mark_processed(at),
            Some(ReadPosition::Mark(cursor)) => self.poll_cursor = cursor,
            None => {}
        }
    }

    /// Logs the read position and the changes that are newer than their row's latest version, in
    /// the table or in this batch.
    fn commit_rows(
        &mut self,
        position: Option<ReadPosition>,
        changes: List<RowChange>,
        ctx: &mut Ctx<'_>,
    ) {
        let mut newer: List<RowChange> = List::new();
        for change in changes {
            let stored = newer.iter().rev().find(|stored| stored.key == change.key);
            let stored = stored.or_else(|| self.rows.get(&change.key)).map(|stored| stored.version);
            let is_duplicate = stored == Some(change.version);
            if !is_duplicate && (stored < Some(change.version) || !ctx.step(Step::KeepNewer)) {
                newer.push(change);
            }
        }
        if position.is_some() || !newer.is_empty() {
            self.apply(ctx.force(Step::ForceRows, Record::Took(position, newer)));
        }
    }
}

/// A replica's handlers for events from the broker.
impl Replica {
    pub(super) fn on_assigned(&mut self, partitions: Vec<Partition>, ctx: &mut Ctx<'_>) {
        self.consumer.on_assigned(partitions, ctx);
    }

    pub(super) fn on_batch(&mut self, batch: Batch<Event>, ctx: &mut Ctx<'_>) {
        let partition = batch.asked.partition;
        let mut position = None;
        let mut changes = List::new();
        for Delivery { at, event, .. } in self.consumer.fresh(batch, None, ctx) {
            if event.schema <= self.readable_schema {
                changes.push(event.change);
            } else if ctx.step(Step::WaitForUpgrade) {
                break;
            }
            position = Some(ReadPosition::Event(at));
        }
        if position.is_some() {
            self.commit_rows(position, changes, ctx);
            self.consumer.ack(partition, ctx);
        }
    }
}

/// A replica's polling and full table scans of the owner.
impl Replica {
    fn poll_owner(&mut self, ctx: &mut Ctx<'_>) {
        let SyncMethod::Polling { every, .. } = ctx.config().way else { return };
        ctx.send(OWNER, Message::Ask(Cursor::Mark(self.poll_cursor)));
        ctx.set_timer(every, Timer::Ask);
    }

    /// Starts a full table scan, or retries the outstanding page.
    fn on_scan_timer(&mut self, ctx: &mut Ctx<'_>) {
        if self.scan_position.is_none() || ctx.step(Step::AskAgain) {
            self.request_page(self.scan_position.unwrap_or_default(), ctx);
        }
    }

    fn request_page(&mut self, from: u32, ctx: &mut Ctx<'_>) {
        self.scan_position = Some(from);
        ctx.send(OWNER, Message::Ask(Cursor::Key(from)));
        ctx.set_timer(ctx.config().ask_interval, Timer::Export);
    }

    /// Applies polled rows or a page. A late page is applied too, but only the expected one
    /// advances the scan.
    pub(super) fn on_found(
        &mut self,
        cursor: Cursor,
        changes: List<RowChange>,
        next: Option<Cursor>,
        ctx: &mut Ctx<'_>,
    ) {
        match (cursor, next) {
            (Cursor::Mark(since), Some(Cursor::Mark(upto))) if since == self.poll_cursor => {
                self.commit_rows(Some(ReadPosition::Mark(upto)), changes, ctx);
            }
            (Cursor::Key(from), next) => {
                self.commit_rows(None, changes, ctx);
                if self.scan_position == Some(from) {
                    self.continue_scan(next, ctx);
                }
            }
            _ => {} // Nothing new.
        }
    }

    fn continue_scan(&mut self, next: Option<Cursor>, ctx: &mut Ctx<'_>) {
        match (next, ctx.config().full_scan_interval()) {
            (Some(Cursor::Key(next)), _) => self.request_page(next, ctx),
            (_, Some(every)) => {
                self.scan_position = None;
                ctx.set_timer(every, Timer::Export);
            }
            (_, None) => unreachable!("no table scan is configured"),
        }
    }
}
