//! A view: projects events into rows and serves each query once it has caught up far enough.
//!
//! ```text
//!   Events: after 7 ──▶ at 7?  yes ──▶ ○ Projected: rows, and 9     no: Follow from its own position
//!   read, 9         ──▶ at 9?  yes ──▶ value, 9                     no: wait, or fetch immediately
//!   Rebuild         ──▶ a second generation, from position 0 ──▶ caught up? ──▶ ○ Switched
//! ```
//!
//! A view forces no writes: after a crash it refetches lost events from its stored position.
//! Queries wait instead of failing with "not yet", since the client could only retry.
//!
//! Limits: a query keeps waiting even after its client has timed out.

use super::{
    Batch, Cqrs, Ctx, Message, Record, STORE, Step, TimedEvent, Timer,
    projections::{RowDelta, ViewKind, ViewRows, day},
    settings::{ReadConsistency, ResultCaching, Update},
};
use crate::{
    base::{debug_text::debug_text, text::plural::plural},
    engine::api::protocol::Protocol as _,
    protocols::{blocks::event_log::StoredEvent, prelude::*},
    vocabulary::patterns::Shows,
};
use serde::{Deserialize, Serialize};

/// Selects a view's live rows or the rows being rebuilt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Edition")]
pub enum Generation {
    /// The live generation, which serves reads.
    Read,
    /// The generation being rebuilt.
    Built,
}

/// The effect of a batch of events on a view.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Projected")]
pub struct ProjectedBatch {
    pub(super) edition: Generation,
    /// The view's position after the batch.
    pub(super) upto: u64,
    changes: List<RowDelta>,
    /// Poison events that the view could not process.
    aside: List<StoredEvent<TimedEvent>>,
    /// The commands that produced the events.
    pub(super) commands: List<u64>,
}

debug_text!(ProjectedBatch {
    Self { edition, upto, changes, aside, commands } =>
        "(up to position {upto:?}, {changes:?}, generation {edition:?}, poison events \
         {aside:?}, commands {commands:?})";
});

/// The state of a view.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct View {
    kind: ViewKind,
    // Replayed from its log.
    rows: ViewRows,
    rebuilding: Option<ViewRows>,
    /// Poison events awaiting repair.
    dead_letters: List<StoredEvent<TimedEvent>>,
    // Lost in a crash.
    queries: Table<OpId, PendingQuery>,
    /// Changes that a search index has applied but not yet made visible.
    unrefreshed: List<RowDelta>,
    /// The position up to which all events are visible to queries.
    visible_position: u64,
    /// The latest day of any event received.
    latest_day: u64,
    /// The last known position of the end of the log.
    known_log_end: u64,
}

/// A pending read of one row.
#[derive(Clone, Copy, Debug, Serialize)]
struct PendingQuery {
    row: u32,
    waits_for: WaitCondition,
}

/// The condition that a query is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum WaitCondition {
    /// The view reaches this position.
    Position(u64),
    /// The store reports the end of its log.
    LogEnd,
    /// An evicted row is reloaded.
    RowReload,
    /// A fixed delay elapses.
    Delay,
}

impl View {
    pub(super) fn new(kind: ViewKind) -> Self {
        Self { kind, ..Self::default() }
    }

    fn generation_mut(&mut self, generation: Generation) -> &mut ViewRows {
        match generation {
            Generation::Read => &mut self.rows,
            Generation::Built => self.rebuilding.get_or_insert_default(),
        }
    }

    pub(super) fn apply(&mut self, record: Record) {
        match record {
            Record::Projected(ProjectedBatch { edition, upto, changes, aside, .. }) => {
                self.dead_letters.extend(aside);
                let rows = self.generation_mut(edition);
                changes.iter().for_each(|change| rows.apply_delta(change));
                rows.position = rows.position.max(upto);
            }
            Record::Moved(edition, upto) => self.generation_mut(edition).position = upto,
            Record::Loaded(row, loaded) => self.rows.load(row, loaded),
            Record::Repaired(changes) => {
                self.dead_letters.clear();
                changes.iter().for_each(|change| self.rows.apply_delta(change));
            }
            Record::Begun => self.rebuilding = Some(ViewRows::default()),
            Record::Switched(position) => {
                self.dead_letters.clear();
                self.rows = self.rebuilding.take().unwrap_or_default();
                self.rows.position = position;
            }
            Record::Appended(_) | Record::Asks(_) | Record::Measured(..) => {}
        }
    }

    /// Whether a dead-lettered event affects `row`.
    fn is_incomplete(&self, row: u32) -> bool {
        let affects_row =
            |stored| self.kind.deltas(stored).iter().any(|(changed, _)| *changed == row);
        self.dead_letters.iter().any(affects_row)
    }

    pub(super) fn waiting(&self) -> Option<String> {
        let queries = self.queries.len();
        (queries > 0).then(|| format!("events needed by {}", plural(queries, "pending query")))
    }
}

/// A view's handlers for consuming the event log.
impl Cqrs {
    /// Starts a view after boot: exposes the recovered rows, fetches missing events and sets the
    /// timers.
    pub(super) fn start_view(&mut self, ctx: &mut Ctx<'_>) {
        self.view.visible_position = self.view.rows.position;
        self.poll_store(ctx);
        let config = ctx.config();
        if self.view.kind == ViewKind::Search {
            ctx.set_timer(config.refresh, Timer::Refresh);
        }
        if !self.view.dead_letters.is_empty() {
            ctx.set_timer(config.repair, Timer::Repair);
        }
        if let Some(after) = config.rebuild {
            ctx.set_timer(after, Timer::Rebuild);
        }
    }

    pub(super) fn poll_store(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(ctx.config().poll_interval(), Timer::Follow);
        if ctx.config().update != Update::OnDemand {
            self.fetch_events(Generation::Read, ctx);
        }
        if self.view.rebuilding.is_some() {
            self.fetch_events(Generation::Built, ctx);
        }
        let queries: List<OpId> = self.view.queries.keys().copied().collect();
        queries.into_iter().for_each(|query| self.fetch_for_query(query, ctx));
    }

    fn fetch_events(&mut self, generation: Generation, ctx: &mut Ctx<'_>) {
        ctx.send(STORE, Message::Follow(self.view.generation_mut(generation).position, None));
    }

    pub(super) fn on_events(&mut self, batch: &Batch, ctx: &mut Ctx<'_>) {
        self.view.known_log_end = self.view.known_log_end.max(batch.end);
        self.apply_batch(Generation::Read, batch, ctx);
        if self.view.rebuilding.is_some() {
            self.apply_batch(Generation::Built, batch, ctx);
            self.switch_if_caught_up(ctx);
        }
        let pending = batch.query.and_then(|query| self.view.queries.get_mut(&query));
        if let Some(query) = pending.filter(|query| query.waits_for == WaitCondition::LogEnd) {
            query.waits_for = WaitCondition::Position(batch.end);
        }
        self.serve_ready_queries(ctx);
    }

    /// Applies a batch to the live rows or to those being rebuilt, and fetches any events missing
    /// before or after it.
    fn apply_batch(&mut self, edition: Generation, batch: &Batch, ctx: &mut Ctx<'_>) {
        let position = self.view.generation_mut(edition).position;
        if position < batch.after && ctx.step(Step::WaitForGap) {
            return self.fetch_events(edition, ctx);
        }
        let mut events = batch.events.clone();
        let is_applied = |stored: &StoredEvent<TimedEvent>| stored.position <= position;
        if events.iter().any(is_applied) && ctx.step(Step::RecogniseEvent) {
            events.retain(|stored| !is_applied(stored));
        }
        if edition == Generation::Read {
            self.project(events, ctx);
        } else if let Some(last) = events.last() {
            let upto = last.position;
            let changes = self.row_changes(&events, ctx);
            let aside = List::new();
            let commands = List::new();
            let projected = ProjectedBatch { edition, upto, changes, aside, commands };
            self.apply(ctx.write(Record::Projected(projected)));
        }
        let new_position = self.view.generation_mut(edition).position;
        if position < new_position && new_position < batch.end {
            self.fetch_events(edition, ctx);
        }
    }

    fn row_changes(
        &mut self,
        events: &[StoredEvent<TimedEvent>],
        ctx: &mut Ctx<'_>,
    ) -> List<RowDelta> {
        let mut changes = List::new();
        for stored in events {
            self.view.latest_day = self.view.latest_day.max(day(stored));
            changes.extend(self.view.kind.changes(stored, self.view.latest_day, ctx));
        }
        changes
    }

    /// Applies events to the rows that currently serve reads.
    fn project(&mut self, mut events: List<StoredEvent<TimedEvent>>, ctx: &mut Ctx<'_>) {
        let poison_interval = ctx.config().poison.unwrap_or(u64::MAX);
        let is_poison =
            |stored: &StoredEvent<TimedEvent>| stored.position.is_multiple_of(poison_interval);
        let first = events.iter().position(is_poison);
        if let Some(first) = first.filter(|_| !ctx.step(Step::SetAside)) {
            events.truncate(first); // The view retries this event forever.
        }
        let Some(upto) = events.last().map(|stored| stored.position) else { return };
        let commands = events.iter().map(|stored| stored.command).collect();
        let aside: List<_> = events.extract_if(.., |stored| is_poison(stored)).collect();
        if !aside.is_empty() {
            ctx.set_timer(ctx.config().repair, Timer::Repair);
        }
        let changes = self.row_changes(&events, ctx);
        if !ctx.step(Step::PositionWithView) {
            self.apply(ctx.write(Record::Moved(Generation::Read, upto)));
        }
        if self.view.kind == ViewKind::Search {
            self.view.unrefreshed.extend(&changes);
        }
        let projected =
            ProjectedBatch { edition: Generation::Read, upto, changes, aside, commands };
        self.apply(ctx.write(Record::Projected(projected)));
        self.evict(ctx);
        if self.view.kind != ViewKind::Search {
            self.view.visible_position = self.view.rows.position;
        }
    }

    fn evict(&mut self, ctx: &mut Ctx<'_>) {
        let capacity =
            if self.view.kind == ViewKind::KeyValue { ctx.config().cache_max } else { u32::MAX };
        while let Some(row) = self.view.rows.eviction_candidate(capacity) {
            ctx.note(|| Work::expiry(Expired::Key(row), format!("evicted account {row}")));
            self.apply(ctx.write(Record::Loaded(row, None)));
        }
    }

    /// Makes all indexed changes visible to queries.
    fn make_visible(&mut self, ctx: &mut Ctx<'_>) {
        self.view.unrefreshed.clear();
        self.view.visible_position = self.view.rows.position;
        self.serve_ready_queries(ctx);
    }

    pub(super) fn refresh(&mut self, ctx: &mut Ctx<'_>) {
        ctx.set_timer(ctx.config().refresh, Timer::Refresh);
        self.make_visible(ctx);
    }

    /// Reprocesses the dead-lettered events.
    pub(super) fn repair(&mut self, ctx: &mut Ctx<'_>) {
        let dead_letters = self.view.dead_letters.clone();
        let mut changes = self.row_changes(&dead_letters, ctx);
        // A cache that missed a row's first event ignored the later ones too, so it loads the row
        // on demand.
        let is_cache = self.view.kind == ViewKind::KeyValue;
        changes.iter_mut().for_each(|change| change.begins &= !is_cache);
        self.apply(ctx.write(Record::Repaired(changes)));
        self.make_visible(ctx);
    }

    pub(super) fn rebuild(&mut self, ctx: &mut Ctx<'_>) {
        self.apply(ctx.write(Record::Begun));
        self.fetch_events(Generation::Built, ctx);
    }

    /// Switches reads to the rebuilt rows once they have caught up with the live ones.
    fn switch_if_caught_up(&mut self, ctx: &mut Ctx<'_>) {
        let live = self.view.rows.position;
        let rebuilt = self.view.generation_mut(Generation::Built).position;
        if live <= rebuilt || !ctx.step(Step::SwitchWhenComplete) {
            self.apply(ctx.write(Record::Switched(live.max(rebuilt))));
            self.make_visible(ctx);
        }
    }
}

/// A view's handlers for queries.
impl Cqrs {
    pub(super) fn on_query(&mut self, op: OpId, row: u32, ctx: &mut Ctx<'_>) {
        let config = ctx.config();
        let token = ctx.session_token(op);
        let waits_for = match (config.update, config.reads) {
            (Update::OnDemand, _) => WaitCondition::LogEnd,
            (_, ReadConsistency::Delay(delay)) => {
                ctx.set_timer(delay, Timer::Answer(op));
                WaitCondition::Delay
            }
            (_, ReadConsistency::Token)
                if self.view.visible_position < token && ctx.step(Step::HonourToken) =>
            {
                if config.results == ResultCaching::Cached && self.view.kind == ViewKind::KeyValue {
                    ctx.send(STORE, Message::Recall(op, row));
                }
                WaitCondition::Position(token)
            }
            _ => WaitCondition::Position(0),
        };
        self.view.queries.insert(op, PendingQuery { row, waits_for });
        self.fetch_for_query(op, ctx);
        self.serve_ready_queries(ctx);
    }

    /// Requests the data that a query waits for, unless it will arrive anyway.
    fn fetch_for_query(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        let Some(PendingQuery { row, waits_for }) = self.view.queries.get(&op).copied() else {
            return;
        };
        let is_mixed = matches!(ctx.config().update, Update::Mixed(_));
        match waits_for {
            WaitCondition::LogEnd => {
                ctx.send(STORE, Message::Follow(self.view.rows.position, Some(op)));
            }
            WaitCondition::Position(upto) if is_mixed && self.view.rows.position < upto => {
                self.fetch_events(Generation::Read, ctx);
            }
            WaitCondition::RowReload => ctx.send(STORE, Message::Load(op, row)),
            WaitCondition::Position(_) | WaitCondition::Delay => {}
        }
    }

    pub(super) fn on_delay_elapsed(&mut self, op: OpId, ctx: &mut Ctx<'_>) {
        if let Some(query) = self.view.queries.get_mut(&op) {
            query.waits_for = WaitCondition::Position(0);
            self.serve_ready_queries(ctx);
        }
    }

    /// Serves all queries whose wait condition is satisfied.
    fn serve_ready_queries(&mut self, ctx: &mut Ctx<'_>) {
        let view = &self.view;
        let is_ready = |query: &PendingQuery| match query.waits_for {
            WaitCondition::Position(upto) => {
                upto <= view.visible_position && !view.is_incomplete(query.row)
            }
            WaitCondition::LogEnd | WaitCondition::RowReload | WaitCondition::Delay => false,
        };
        let ready = view.queries.iter().filter(|(_, query)| is_ready(query));
        let ready: List<(OpId, u32)> = ready.map(|(op, query)| (*op, query.row)).collect();
        for (op, row) in ready {
            let is_evicted = is_cache_miss(&self.view, row) && ctx.step(Step::LoadEvicted);
            if is_evicted {
                self.view
                    .queries
                    .insert(op, PendingQuery { row, waits_for: WaitCondition::RowReload });
                self.fetch_for_query(op, ctx);
            } else {
                self.view.queries.remove(&op);
                self.serve_query(op, row, ctx);
            }
        }
    }

    fn serve_query(&self, op: OpId, row: u32, ctx: &mut Ctx<'_>) {
        let View { kind, rows, unrefreshed, visible_position, .. } = &self.view;
        let (value, mut upto) = rows.get(row).unwrap_or((0, rows.position));
        let unrefreshed_changes = unrefreshed.iter().filter(|change| change.row == row);
        let to = value - unrefreshed_changes.map(|change| change.by).sum::<i64>();
        if !unrefreshed.is_empty() && ctx.step(Step::CountFromRefresh) {
            upto = *visible_position;
        }
        let fact = Shows { shape: *kind as u16, row, to, upto };
        ctx.reply_seen_with(op, Answer::Value(to), upto, &fact);
    }

    /// Stores a row loaded from the store, unless it is older than the view's position.
    pub(super) fn on_loaded(
        &mut self,
        op: OpId,
        row: u32,
        value: i64,
        upto: u64,
        ctx: &mut Ctx<'_>,
    ) {
        let query = self
            .view
            .queries
            .get_mut(&op)
            .filter(|query| query.waits_for == WaitCondition::RowReload);
        let Some(query) = query else { return };
        if upto < self.view.rows.position {
            return; // The next `Follow` timer requests it again.
        }
        query.waits_for = WaitCondition::Position(0);
        self.apply(ctx.write(Record::Loaded(row, Some((value, upto)))));
        self.serve_ready_queries(ctx);
        self.evict(ctx);
    }

    /// Returns a cached command result to the client without storing it in the view.
    pub(super) fn on_cached_result(&mut self, op: OpId, to: i64, upto: u64, ctx: &mut Ctx<'_>) {
        if let Some(PendingQuery { row, .. }) = self.view.queries.remove(&op) {
            let fact = Shows { shape: self.view.kind as u16, row, to, upto };
            ctx.reply_seen_with(op, Answer::Value(to), upto, &fact);
        }
    }

    pub(super) fn on_probe(&self, probe_id: u64, ctx: &mut Ctx<'_>) {
        let View { rows, known_log_end, .. } = &self.view;
        ctx.send(STORE, Message::At(probe_id, rows.position, *known_log_end));
    }
}

/// Whether `row` is absent from a cache. It may still exist at the store.
fn is_cache_miss(view: &View, row: u32) -> bool {
    view.kind == ViewKind::KeyValue && view.rows.get(row).is_none()
}
