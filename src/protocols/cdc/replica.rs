//! The replica: applies a change only if it is newer than the stored row.
//!
//! ```text
//!   Batch ──▶ per row: newer than the stored row or tombstone? ──▶ ● force Took ──▶ Ack
//!                                                       rows and position: one record
//! ```
//!
//! Commit numbers decide, not arrival order. One rule therefore skips duplicates, reordered events
//! and snapshot rows that the log also contains. A deleted row leaves a versioned tombstone, so
//! that an old event cannot resurrect it. Relying on partition order alone would need no versions,
//! but would not tolerate duplicates.
//!
//! Limits: tombstones are kept forever.

use super::{
    Ctx, Event, Message, Record, ReplicaRow, RowChange, Schema, Step,
    settings::{BROKER, Config, SchemaHandling},
};
use crate::protocols::{
    blocks::broker::{self, Batch, Consumer, Delivery, Position},
    prelude::*,
};
use serde::Serialize;

/// The state of a replica.
#[derive(Clone, Debug, Serialize)]
pub struct Replica {
    // Replayed from the log, except for the consumer's volatile state.
    rows: Table<u32, ReplicaRow>,
    consumer: Consumer<Event>,
}

impl Replica {
    pub(super) fn new(me: NodeId) -> Self {
        let (group, topic) = Config::subscription(me);
        Self { rows: Table::new(), consumer: Consumer::new(BROKER, group, vec![topic]) }
    }

    /// Resumes polling from the stored position.
    pub(super) fn on_boot(&self, ctx: &mut Ctx<'_>) {
        self.consumer.poll(&ctx.config().broker, ctx);
    }

    pub(super) fn on_message(&mut self, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Broker(broker::Message::Assigned { partitions, .. }) => {
                self.consumer.on_assigned(partitions, ctx);
            }
            Message::Broker(broker::Message::Batch(batch)) => self.on_batch(batch, ctx),
            Message::Locate
            | Message::Located { .. }
            | Message::Scan(_)
            | Message::Scanned { .. }
            | Message::Tail { .. }
            | Message::Changes { .. }
            | Message::Gone { .. }
            | Message::Query(_)
            | Message::Found { .. }
            | Message::Broker(_) => unreachable!("the message was sent to the wrong role"),
        }
    }

    /// Applies a batch as one record, so that readers never see a partial event.
    fn on_batch(&mut self, batch: Batch<Event>, ctx: &mut Ctx<'_>) {
        let partition = batch.asked.partition;
        let mut last_position = None;
        let mut newer = Vec::new();
        for Delivery { at, event, .. } in self.consumer.fresh(batch, None, ctx) {
            let schema = match (event.schema, ctx.config().reader) {
                (schema, SchemaHandling::KnowsBoth) => schema,
                (Schema::First, _) | (Schema::Second, SchemaHandling::Guesses) => Schema::First,
                (Schema::Second, SchemaHandling::Waits) => break,
                (Schema::Second, SchemaHandling::Skips) => {
                    last_position = Some(at);
                    continue;
                }
            };
            last_position = Some(at);
            for RowChange { key, version, cell } in event.changes {
                let row = ReplicaRow { key, version, value: cell.map(|cell| schema.decode(cell)) };
                if self.is_newer(row, &newer, ctx) {
                    newer.push(row);
                }
            }
        }
        if let Some(last_position) = last_position {
            self.commit_rows(last_position, newer, ctx);
            self.consumer.ack(partition, ctx);
        }
    }

    /// Whether `row` is newer than its key's latest version, in this batch or in the table.
    fn is_newer(&self, row: ReplicaRow, newer: &[ReplicaRow], ctx: &mut Ctx<'_>) -> bool {
        let in_batch = newer.iter().rev().find(|stored| stored.key == row.key);
        match in_batch.or_else(|| self.rows.get(&row.key)) {
            None => true,
            Some(stored) if stored.version < row.version => true,
            Some(ReplicaRow { value: Some(_), .. }) => !ctx.step(Step::KeepNewer),
            Some(ReplicaRow { value: None, .. }) => !ctx.step(Step::KeepTombstone),
        }
    }

    fn commit_rows(&mut self, last_position: Position, rows: Vec<ReplicaRow>, ctx: &mut Ctx<'_>) {
        let mut position = Some(last_position);
        if !ctx.step(Step::MoveWithRows) {
            position = None;
            self.apply(ctx.force(Step::ForceRows, Record::Moved(last_position)));
        }
        self.apply(ctx.force(Step::ForceRows, Record::Took(position, rows)));
    }

    pub(super) fn poll(&self, ctx: &mut Ctx<'_>) {
        if ctx.step(Step::PollAgain) {
            self.consumer.poll(&ctx.config().broker, ctx);
        }
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        match record.into_inner() {
            Record::Took(position, rows) => {
                for row in rows {
                    self.rows.insert(row.key, row);
                }
                if let Some(at) = position {
                    self.consumer.mark_processed(at);
                }
            }
            Record::Moved(at) => self.consumer.mark_processed(at),
            Record::Database(_) | Record::LetGo { .. } | Record::Stored(_) | Record::Broker(_) => {
                unreachable!("a record of another role")
            }
        }
    }
}

impl ReplicaRow {
    pub(super) fn emit_facts(self, facts: &mut Facts) {
        let Self { key, version, value } = self;
        facts.emit(Fact::Applied(version.0));
        facts.emit(match value {
            Some(value) => Fact::Holds { key, value, beside: 0 },
            None => Fact::Lacks { key },
        });
    }
}
