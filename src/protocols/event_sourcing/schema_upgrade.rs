//! Schema upgrades: upcasting on read, or copying all streams to the next version.
//!
//! ```text
//!   OnRead   Upgraded(2) ──────────────────────────▶ new events in 2, old ones converted by each reader
//!   Copy     Copied(7, …) ── Copied(9, …) ── Copied(7, …) ── nothing is missing ──▶ Switched(2)
//!            └─ meanwhile events are appended in 1, and copied in the next round      └─ readers switch
//! ```
//!
//! The original events, versions and positions are preserved, so log readers are unaffected and the
//! copies can be verified. Rewriting streams in place would lose both properties. Copying blocks
//! neither readers nor writers.
//!
//! Limits: copying runs at a fixed rate, and never finishes for a stream that grows faster.

use super::{Ctx, EventSourcing, Record, Step, Timer, settings::Conversion};
use crate::{
    engine::api::protocol::Protocol as _,
    protocols::{
        blocks::bank_account::{Event, LATEST_SCHEMA},
        prelude::*,
    },
};
use serde::Serialize;

/// The interval between two batches of the schema migration.
const COPY_INTERVAL: Duration = Duration::from_millis(2);
/// The maximum number of events that the schema migration copies per stream and batch.
const EVENTS_MAX: usize = 10;

/// Copies of the streams, converted to a later schema version.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct ConvertedStreams {
    events: Table<u32, Vec<Event>>,
    /// The number of original events that each copy replaces. Later events are read from the log.
    replaced_count: Table<u32, usize>,
}

impl ConvertedStreams {
    pub(super) fn add(&mut self, stream: u32, events: Vec<Event>) {
        self.events.entry_or_default(stream).extend(events);
    }

    fn for_stream(&self, stream: u32) -> &[Event] {
        self.events.get(&stream).map_or(&[], Vec::as_slice)
    }
}

impl EventSourcing {
    pub(super) fn schedule_upgrade(&self, ctx: &mut Ctx<'_>) {
        if let Some(interval) = ctx.config().upgrade.filter(|_| self.schema < LATEST_SCHEMA) {
            ctx.set_timer(interval, Timer::Upgrade);
        }
    }

    fn next_schema(&self) -> u8 {
        LATEST_SCHEMA.min(self.schema + 1)
    }

    /// Starts a schema upgrade. Its log record needs no fsync, because syncing the next event also
    /// makes it durable.
    pub(super) fn upgrade(&mut self, ctx: &mut Ctx<'_>) {
        match ctx.config().conversion {
            Conversion::OnRead => {
                self.apply(ctx.write(Record::Upgraded(self.next_schema())));
                self.schedule_upgrade(ctx);
            }
            Conversion::Copy => self.copy_batch(ctx),
        }
    }

    /// Copies one batch of each stream, or switches to the copies if they are complete.
    pub(super) fn copy_batch(&mut self, ctx: &mut Ctx<'_>) {
        let next = self.next_schema();
        let batches = self.log.streams().filter_map(|stream| {
            let copied = self.copies.for_stream(stream).len();
            let missing = self.log.stream_from(stream, copied).take(EVENTS_MAX);
            let missing: Vec<_> = missing.map(|it| it.event.upcast(next, Some(0))).collect();
            (!missing.is_empty()).then_some((stream, missing))
        });
        let batches: Vec<(u32, Vec<Event>)> = batches.collect();
        let is_complete = batches.is_empty();
        for (stream, events) in batches {
            self.apply(ctx.write(Record::Copied(stream, events)));
        }
        if is_complete || !ctx.step(Step::CatchUp) {
            self.apply(ctx.write(Record::Switched(next)));
            self.schedule_upgrade(ctx);
        } else {
            ctx.set_timer(COPY_INTERVAL, Timer::Copy);
        }
    }

    /// Switches readers to the converted copies.
    pub(super) fn switch_to_copies(&mut self, schema: u8) {
        self.schema = schema;
        self.converted = std::mem::take(&mut self.copies);
        for stream in self.log.streams() {
            self.converted.replaced_count.insert(stream, self.log.stream(stream).count());
        }
    }

    /// Returns a stream's events with versions in `(after, upto]`, using converted copies where
    /// they exist.
    pub(super) fn events(&self, stream: u32, after: u64, upto: u64) -> List<Event> {
        let after = after as usize;
        let copied = self.converted.for_stream(stream);
        let covered = self.converted.replaced_count.get(&stream).copied().unwrap_or(0);
        let logged = self.log.stream_from(stream, covered + after.saturating_sub(copied.len()));
        let events = copied.iter().skip(after).chain(logged.map(|stored| &stored.event));
        events.take((upto as usize).saturating_sub(after)).cloned().collect()
    }
}
