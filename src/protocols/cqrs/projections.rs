//! Kinds of read model: the projection and the typical bug of each.
//!
//! ```text
//!   kind        row key    an event adds                     typical bug
//!   KeyValue    account    its amount                        an evicted row restarts from zero
//!   Document    account    its amount, also to the partner   the partner's embedded copy goes stale
//!   Search      account    1                                 indexed but not yet searchable
//!   TimeSeries  weekday    its amount                        a late event counts for today
//!   Graph       account    1 per transfer, at both ends      an edge before its node is dropped
//! ```
//!
//! A projection is one arm of `ViewKind::deltas`, which maps an event to row increments. Checkers
//! compare every view against `specification.rs`, which shares no code with this file.
//!
//! Limits: rows hold numbers, and events add to them.

use super::{Ctx, Step, TimedEvent};
use crate::{
    base::debug_text::debug_text,
    protocols::{
        blocks::{bank_account::Kind, event_log::StoredEvent},
        prelude::*,
    },
};
use serde::{Deserialize, Serialize};

/// The length of a simulated day, short enough that a run spans many.
const DAY: Duration = Duration::from_millis(50);

crate::settings! {
    /// The kind of store behind a read model.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[doc(alias = "read model")]
    #[serde(rename = "Shape")]
    pub enum ViewKind {
        /// A key-value cache of account balances.
        #[default]
        KeyValue,
        /// A document store with denormalized data: the combined balance of an account and a paired
        /// account.
        Document,
        /// A search index: the number of events found for an account.
        Search,
        /// A time series: the bank's net inflow per weekday.
        TimeSeries,
        /// A graph: the number of transfers that involve an account.
        Graph,
    }
}

/// The increment that an event applies to one row.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Change")]
pub struct RowDelta {
    /// The position of the event.
    pub(super) position: u64,
    pub(super) row: u32,
    pub(super) by: i64,
    /// Whether to create the row if it does not exist.
    pub(super) begins: bool,
}

debug_text!(RowDelta {
    Self { position, row, by, begins } =>
        "(row {row:?}, delta {by:?}, position {position:?}, upsert {begins:?})";
});

/// Returns the number of the day on which an event happened.
pub(super) fn day(stored: &StoredEvent<TimedEvent>) -> u64 {
    stored.event.at.as_nanos() / DAY.as_nanos()
}

/// Maps a day to its row in the time series.
fn weekday(day: u64) -> u32 {
    (day % 7) as u32
}

impl ViewKind {
    /// All kinds of view.
    pub const ALL: [Self; 5] =
        [Self::KeyValue, Self::Document, Self::Search, Self::TimeSeries, Self::Graph];

    /// Returns the name of the node that hosts this kind of view.
    pub(super) fn node_name(self) -> &'static str {
        match self {
            Self::KeyValue => "cache",
            Self::Document => "documents",
            Self::Search => "search",
            Self::TimeSeries => "series",
            Self::Graph => "graph",
        }
    }

    /// Projects an event to `(row, increment)` pairs.
    pub(super) fn deltas(self, stored: &StoredEvent<TimedEvent>) -> List<(u32, i64)> {
        let account = stored.stream;
        let event = &stored.event.event;
        match (self, event.kind) {
            (Self::KeyValue, _) => List::from([(account, event.change_in_cents())]),
            (Self::Document, _) => List::from([
                (account, event.change_in_cents()),
                (account ^ 1, event.change_in_cents()),
            ]),
            (Self::Search, _) => List::from([(account, 1)]),
            (Self::TimeSeries, _) => List::from([(weekday(day(stored)), event.change_in_cents())]),
            (Self::Graph, Kind::Opened) => List::from([(account, 0)]),
            (Self::Graph, Kind::Sent { to }) => List::from([(account, 1), (to, 1)]),
            (Self::Graph, _) => List::new(),
        }
    }

    /// Returns an event's row updates, like `deltas`. If the scenario disables the safeguard for
    /// this kind of view, the result includes the bug that the safeguard prevents.
    pub(super) fn changes(
        self,
        stored: &StoredEvent<TimedEvent>,
        latest_day: u64,
        ctx: &mut Ctx<'_>,
    ) -> List<RowDelta> {
        let mut deltas = self.deltas(stored);
        let mut begins = true;
        match self {
            // An absent row was evicted, so a later event must not recreate it.
            Self::KeyValue if stored.version > 1 => begins = !ctx.step(Step::LoadEvicted),
            Self::Document if !ctx.step(Step::UpdateCopies) => deltas.truncate(1),
            Self::TimeSeries if day(stored) < latest_day && !ctx.step(Step::CountWhenItWas) => {
                deltas[0].0 = weekday(latest_day);
            }
            Self::Graph if matches!(stored.event.event.kind, Kind::Sent { .. }) => {
                begins = ctx.step(Step::MakeMissingNode);
            }
            _ => {}
        }
        let position = stored.position;
        deltas.into_iter().map(|(row, by)| RowDelta { position, row, by, begins }).collect()
    }
}

/// The rows of a read model and its position in the log.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct ViewRows {
    /// The position of the last applied event.
    pub(super) position: u64,
    rows: Table<u32, Row>,
}

#[derive(Clone, Debug, Default, Serialize)]
struct Row {
    value: i64,
    /// The log position at which the row was loaded from the store.
    loaded_at: u64,
    /// The position of the event that last changed the row.
    changed_at: u64,
}

impl ViewRows {
    /// Returns a row's value and the log position that it reflects.
    pub(super) fn get(&self, row: u32) -> Option<(i64, u64)> {
        self.rows.get(&row).map(|row| (row.value, row.loaded_at.max(self.position)))
    }

    pub(super) fn apply_delta(&mut self, change: &RowDelta) {
        if change.begins || self.rows.contains_key(&change.row) {
            let row = self.rows.entry_or_default(change.row);
            if row.loaded_at < change.position {
                row.value += change.by;
                row.changed_at = change.position;
            }
        }
    }

    /// Replaces a row with one loaded from the store, or evicts it on `None`.
    pub(super) fn load(&mut self, row: u32, loaded: Option<(i64, u64)>) {
        self.rows.remove(&row);
        self.rows.extend(loaded.map(|(value, position)| {
            (row, Row { value, loaded_at: position, changed_at: position })
        }));
    }

    /// Returns the least recently changed row if there are more than `capacity` rows.
    pub(super) fn eviction_candidate(&self, capacity: u32) -> Option<u32> {
        let oldest = self.rows.iter().min_by_key(|(_, row)| row.changed_at);
        oldest.filter(|_| self.rows.len() > capacity as usize).map(|(row, _)| *row)
    }
}
