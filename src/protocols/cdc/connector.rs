//! The connector: copies the source's snapshot and log to the broker.
//!
//! ```text
//!   Locate ──▶ Scan, chunk by chunk ──▶ Tail ──▶ Publish ──▶ ● force the offset ──▶ Tail …
//! ```

use super::*;
use crate::{base::debug_text::unpacked, protocols::blocks::broker::Notation};

/// The connector handles one batch at a time: read, publish, store the offset, request the next.
impl Connector {
    pub(super) fn new(config: &Config) -> Self {
        let stored = match config.capture {
            Capture::Log => ConnectorProgress::Begins,
            Capture::Polling { .. } => ConnectorProgress::Polls(0),
        };
        Self {
            checkpoint: stored,
            read_progress: stored,
            producer: Producer::default(),
            log_truncated_at: None,
        }
    }

    pub(super) fn on_boot(&mut self, ctx: &mut Ctx<'_>) {
        self.read_progress = self.checkpoint;
        self.send_request(ctx);
        ctx.set_timer(ctx.config().request_interval(), Timer::Ask);
    }

    pub(super) fn on_request_timer(&mut self, ctx: &mut Ctx<'_>) {
        let is_polling = matches!(self.checkpoint, ConnectorProgress::Polls(_));
        if is_polling || ctx.step(Step::AskAgain) {
            if self.is_idle() {
                self.send_request(ctx);
            }
            ctx.set_timer(ctx.config().request_interval(), Timer::Ask);
        }
    }

    fn send_request(&self, ctx: &mut Ctx<'_>) {
        let request = match self.checkpoint {
            ConnectorProgress::Begins => Message::Locate,
            ConnectorProgress::Scans { from, .. } => Message::Scan(from),
            ConnectorProgress::Tails { offset, .. } => {
                Message::Tail { after: offset, stored: offset }
            }
            ConnectorProgress::Polls(cursor) => Message::Query(cursor),
        };
        ctx.send(SOURCE, request);
    }

    /// Dispatches a response. Late and duplicate responses do not match the connector's position
    /// and are ignored.
    pub(super) fn on_message(&mut self, message: Message, ctx: &mut Ctx<'_>) {
        match message {
            Message::Located { position, schema } => self.on_located(position, schema, ctx),
            Message::Scanned { from, rows, schema, next, at } => {
                self.on_scanned(from, Event { schema, changes: rows }, next, at, ctx);
            }
            Message::Changes { after, commits, schema } => {
                self.on_changes(after, commits, schema, ctx);
            }
            Message::Gone { after, kept_after, schema } => {
                self.on_gone(after, kept_after, schema, ctx);
            }
            Message::Found { since, rows, schema, upto } => {
                self.on_found(since, Event { schema, changes: rows }, upto, ctx);
            }
            Message::Broker(broker::Message::Published { partition, sequence }) => {
                self.on_published(PublishAck { partition, sequence }, ctx);
            }
            Message::Locate
            | Message::Scan(_)
            | Message::Tail { .. }
            | Message::Query(_)
            | Message::Broker(_) => unreachable!("the message was sent to the wrong role"),
        }
    }

    /// Whether all changes read so far have been published. Only then is a new batch accepted.
    fn is_idle(&self) -> bool {
        self.producer.open() == 0
    }

    /// Starts capture at `position`, the current end of the log.
    fn on_located(&mut self, position: Version, schema: Schema, ctx: &mut Ctx<'_>) {
        if self.checkpoint != ConnectorProgress::Begins {
            return;
        }
        let next = if ctx.step(Step::SnapshotFirst) {
            ConnectorProgress::Scans { position, schema, from: 0 }
        } else {
            ConnectorProgress::Tails { offset: position, schema }
        };
        self.publish(next, ctx);
    }

    fn on_scanned(
        &mut self,
        from: u32,
        chunk: Event,
        next: Option<u32>,
        at: Version,
        ctx: &mut Ctx<'_>,
    ) {
        let ConnectorProgress::Scans { position, schema, from: expected } = self.checkpoint else {
            return;
        };
        if from != expected || !self.is_idle() {
            return;
        }
        let chunk_number = u64::from(from / ctx.config().chunk_keys) + 1;
        self.enqueue(producer_sequence(position) + chunk_number, chunk, PartitionBy::OwnKey, ctx);
        let progress = match next {
            Some(from) => ConnectorProgress::Scans { position, schema, from },
            None if ctx.step(Step::LocateBeforeSnapshot) => {
                ConnectorProgress::Tails { offset: position, schema }
            }
            None => ConnectorProgress::Tails { offset: at, schema },
        };
        self.publish(progress, ctx);
    }

    fn on_changes(
        &mut self,
        after: Version,
        commits: Vec<LogEntry>,
        current_schema: Schema,
        ctx: &mut Ctx<'_>,
    ) {
        let ConnectorProgress::Tails { mut offset, mut schema } = self.checkpoint else { return };
        if after != offset || !self.is_idle() {
            return;
        }
        for LogEntry { version, changes, altered } in commits {
            (offset, schema) = (version, altered.unwrap_or(schema));
            let changes = changes.into_iter();
            let changes = changes.map(|(key, cell)| RowChange { key, version, cell }).collect();
            let read_as =
                if ctx.step(Step::ReadUnderSchemaOfPosition) { schema } else { current_schema };
            let partition_by = match ctx.config().partition_by {
                PartitionBy::OwnKey if !ctx.step(Step::PartitionByOwnKey) => PartitionBy::NewKey,
                partition_by => partition_by,
            };
            self.enqueue(
                producer_sequence(version),
                Event { schema: read_as, changes },
                partition_by,
                ctx,
            );
        }
        self.publish(ConnectorProgress::Tails { offset, schema }, ctx);
    }

    fn on_gone(&mut self, after: Version, kept_after: Version, schema: Schema, ctx: &mut Ctx<'_>) {
        if !self.is_idle() {
            return;
        }
        match (self.checkpoint, ctx.config().if_gone) {
            (ConnectorProgress::Tails { offset, .. }, OnTruncatedLog::Stop) if after == offset => {
                ctx.note(|| {
                    Work::expiry(
                        Expired::Shared,
                        "stopped, because the log no longer had its next change",
                    )
                });
                self.log_truncated_at = Some(kept_after);
            }
            (ConnectorProgress::Tails { offset, .. }, OnTruncatedLog::SkipAhead)
                if after == offset =>
            {
                ctx.note(|| {
                    Work::expiry(Expired::Shared, "skipped the changes that the log no longer had")
                });
                self.publish(ConnectorProgress::Tails { offset: kept_after, schema }, ctx);
            }
            _ => {}
        }
    }

    fn on_found(&mut self, since: u64, rows: Event, upto: u64, ctx: &mut Ctx<'_>) {
        if self.checkpoint == ConnectorProgress::Polls(since) && since < upto && self.is_idle() {
            self.enqueue(upto, rows, PartitionBy::OwnKey, ctx);
            self.publish(ConnectorProgress::Polls(upto), ctx);
        }
    }

    /// Splits an event by partition and enqueues the parts. An event republished after a crash
    /// keeps its sequence number.
    fn enqueue(
        &mut self,
        sequence: u64,
        event: Event,
        partition_by: PartitionBy,
        ctx: &mut Ctx<'_>,
    ) {
        let Event { schema, mut changes } = event;
        let new = changes.iter().find(|change| change.cell.is_some()).or(changes.first());
        let Some(&RowChange { key: new, version, .. }) = new else { return };
        let config = ctx.config();
        for RowChange { key: old, .. } in &changes {
            if partition_by == PartitionBy::NewKey
                && config.partition(*old) != config.partition(new)
            {
                let text = || {
                    format!(
                        "published the change of key {old} to key {new} only in the partition of key {new}"
                    )
                };
                ctx.note(|| Work::remark_on(*old, text()));
            }
        }
        let partition = |change: &RowChange| {
            config.partition(match partition_by {
                PartitionBy::OwnKey => change.key,
                PartitionBy::NewKey => new,
                PartitionBy::Commit => version.0 as u32,
            })
        };
        while let Some(first) = changes.first().map(partition) {
            let others = changes.extract_if(.., |change| partition(change) != first).collect();
            self.producer.enqueue_as(first, sequence, Event { schema, changes });
            changes = others;
        }
    }

    pub(super) fn publish(&mut self, progress: ConnectorProgress, ctx: &mut Ctx<'_>) {
        self.read_progress = progress;
        if !ctx.step(Step::StoreBehindPublish) {
            self.write_checkpoint(ctx);
        }
        self.producer.flush(ctx.config().producer_config(), ctx);
        self.checkpoint_if_published(ctx);
    }

    fn on_published(&mut self, acked: PublishAck, ctx: &mut Ctx<'_>) {
        _ = self.producer.on_published(acked, ctx.config().producer_config(), ctx);
        self.checkpoint_if_published(ctx);
    }

    /// Stores the offset and requests the next batch, once the broker has acknowledged the current
    /// one.
    fn checkpoint_if_published(&mut self, ctx: &mut Ctx<'_>) {
        if self.is_idle() && self.read_progress != self.checkpoint {
            self.write_checkpoint(ctx);
            if !matches!(self.checkpoint, ConnectorProgress::Polls(_)) {
                self.send_request(ctx); // In polling mode the timer sends the next request.
            }
        }
    }

    fn write_checkpoint(&mut self, ctx: &mut Ctx<'_>) {
        self.apply(ctx.force(Step::ForceOffset, Record::Stored(self.read_progress)));
    }

    pub(super) fn on_retry(&mut self, partition: Partition, ctx: &mut Ctx<'_>) {
        let sending = ctx.config().producer_config();
        self.producer.on_timer(partition, Some(Step::RetryPublish), sending, ctx);
    }

    pub(super) fn apply(&mut self, record: Logged<Record>) {
        if let Record::Stored(progress) = record.into_inner() {
            self.checkpoint = progress;
        }
    }

    pub(super) fn waiting(&self) -> Option<String> {
        let unacked = self.producer.open();
        match self.log_truncated_at {
            Some(kept_after) => Some(format!(
                "an operator: the source deleted unread log entries up to {kept_after}"
            )),
            None if unacked > 0 => {
                Some(format!("the broker to acknowledge {unacked} of its events"))
            }
            None => None,
        }
    }
}

/// Returns the producer sequence number of a commit's events.
///
/// Numbers between those of two commits are reserved for snapshot chunks. A republished chunk
/// covers the same keys, so any row that the broker drops as a duplicate was either published
/// before or is in the log.
fn producer_sequence(version: Version) -> u64 {
    version.0 << CHUNK_BITS
}

const CHUNK_BITS: u32 = 16;

/// Prints a producer sequence number as `commit.chunk`, unless it is a poll's cursor.
///
/// `Debug` cannot see the capture mode, so a chunk number of 256 or more is taken for the low bits
/// of a timestamp. One timestamp in 256 is still split.
pub(super) const NOTATION: Notation = Notation {
    sequence: |number| match number % (1 << CHUNK_BITS) {
        ..256 => unpacked(number, CHUNK_BITS),
        _ => number.to_string(),
    },
    ..Notation::DECIMAL
};
