//! Conversion: the next version of the schema comes into use, at once or once all streams are copied.
//!
//! ```text
//!   OnRead   Upgraded(2) ──────────────────────────▶ new events in 2, old ones converted by each reader
//!   Copy     Copied(7, …) ── Copied(9, …) ── Copied(7, …) ── nothing is missing ──▶ Switched(2)
//!            └─ meanwhile events are appended in 1, and copied in the next round      └─ readers go over
//! ```
//!
//! The old events stay where they are, and so do versions and positions: who follows the log notices
//! nothing, and who doubts the copies can compare. Rewriting streams in place was rejected, for then
//! neither would be true. While streams are copied nobody waits.
//!
//! Limits: events are copied as fast as a timer allows: a stream that grows faster is never complete.

use super::{Ctx, EventSourcing, Record, Step, Timer, settings::Conversion};
use crate::{
    base::{list::List, table::Table, time::Duration},
    blocks::bank_account::{Event, NEWEST},
    engine::protocol::Protocol as _,
};
use serde::Serialize;

/// How long the store does other things between two rounds of copying.
const PAUSE: Duration = Duration::from_millis(2);
/// So many events of a stream are copied in a round.
const EVENTS_MAX: usize = 10;

/// Streams in a later version of the schema.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Converted {
    events: Table<u32, Vec<Event>>,
    /// How many events of each stream they stand for; those after them are in the log alone.
    covers: Table<u32, usize>,
}

impl Converted {
    pub(super) fn add(&mut self, stream: u32, events: Vec<Event>) {
        self.events.entry_or_default(stream).extend(events);
    }

    fn of(&self, stream: u32) -> &[Event] {
        self.events.get(&stream).map_or(&[], Vec::as_slice)
    }
}

impl EventSourcing {
    pub(super) fn set_upgrade(&self, ctx: &mut Ctx<'_>) {
        if let Some(pause) = ctx.config().upgrade.filter(|_| self.schema < NEWEST) {
            ctx.set_timer(pause, Timer::Upgrade);
        }
    }

    fn next_schema(&self) -> u8 {
        NEWEST.min(self.schema + 1)
    }

    /// The first event of the new version forces this record, too, which stands before it in the log.
    pub(super) fn upgrade(&mut self, ctx: &mut Ctx<'_>) {
        match ctx.config().conversion {
            Conversion::OnRead => {
                self.apply(ctx.write(Record::Upgraded(self.next_schema())));
                self.set_upgrade(ctx);
            }
            Conversion::Copy => self.copy(ctx),
        }
    }

    /// One round: what the copies lack, and the switch-over when they lack nothing.
    pub(super) fn copy(&mut self, ctx: &mut Ctx<'_>) {
        let next = self.next_schema();
        let lacking = self.log.streams().filter_map(|stream| {
            let copied = self.copies.of(stream).len();
            let missing = self.log.stream(stream).skip(copied).take(EVENTS_MAX);
            let missing: Vec<_> = missing.map(|it| it.event.upcast(next, Some(0))).collect();
            (!missing.is_empty()).then_some((stream, missing))
        });
        let lacking: Vec<(u32, Vec<Event>)> = lacking.collect();
        let is_complete = lacking.is_empty();
        for (stream, events) in lacking {
            self.apply(ctx.write(Record::Copied(stream, events)));
        }
        if is_complete || !ctx.step(Step::CatchUp) {
            self.apply(ctx.write(Record::Switched(next)));
            self.set_upgrade(ctx);
        } else {
            ctx.set_timer(PAUSE, Timer::Copy);
        }
    }

    /// Readers go over to the copies.
    pub(super) fn switch(&mut self, schema: u8) {
        self.schema = schema;
        self.converted = std::mem::take(&mut self.copies);
        for stream in self.log.streams() {
            self.converted.covers.insert(stream, self.log.stream(stream).count());
        }
    }

    /// The events of a stream between two versions, from the copies as far as these go.
    pub(super) fn events(&self, stream: u32, after: u64, upto: u64) -> List<Event> {
        let copied = self.converted.of(stream).iter().cloned();
        let covered = self.converted.covers.get(&stream).copied().unwrap_or(0);
        let behind = self.log.stream(stream).skip(covered).map(|it| it.event.clone());
        let all = copied.chain(behind);
        all.take(upto as usize).skip(after as usize).collect()
    }
}
