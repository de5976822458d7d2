//! Shapes of stores: what each makes of an event, and what each is known to get wrong.
//!
//! ```text
//!   shape       a row            an event adds                        typical fault
//!   KeyValue    account          its amount                           was evicted: begins again at nothing
//!   Document    account          its amount, to its partner's too     the partner's copy stays as it was
//!   Search      account          1                                    is indexed, and not yet found
//!   TimeSeries  day of the week  its amount                           comes late, and counts for today
//!   Graph       account          1 for a transfer, at both ends       comes before its node, and is dropped
//! ```
//!
//! A projection is one line of `Shape::adds`: rows, and what is added to them. So the store can say what an
//! event means, and every view can be compared with that. Projections as free functions over state were
//! rejected: nobody could say what is right without running them a second time.
//!
//! Limits: rows hold numbers, and events add to them.

use super::{Booked, Ctx, Step};
use crate::{
    base::{list::List, table::Table, time::Duration},
    blocks::{bank_account::Kind, event_log::Stored},
};
use serde::{Deserialize, Serialize};

/// A day of this bank is short, so that runs have many.
const DAY: Duration = Duration::from_millis(50);

crate::settings! {
    /// A shape of store.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Shape {
        /// A cache by key: what is in an account.
        #[default]
        KeyValue,
        /// Documents with copies inside: what an account and its partner's have together.
        Document,
        /// An index of words: how many bookings a search for an account finds.
        Search,
        /// Sums by time: what the bank took in on a day of the week.
        TimeSeries,
        /// Nodes and edges: how many transfers an account has been part of.
        Graph,
    }
}

/// What an event adds to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The position of the event.
    pub(super) position: u64,
    pub(super) row: u32,
    pub(super) by: i64,
    /// Whether there is a row from now on, if there was none.
    pub(super) begins: bool,
}

/// The number of a day.
pub(super) fn day(stored: &Stored<Booked>) -> u64 {
    stored.event.at.as_nanos() / DAY.as_nanos()
}

/// The row of a day: its place in the week.
fn weekday(day: u64) -> u32 {
    (day % 7) as u32
}

impl Shape {
    /// Every shape.
    pub const ALL: [Self; 5] =
        [Self::KeyValue, Self::Document, Self::Search, Self::TimeSeries, Self::Graph];

    /// What its node is called.
    pub(super) fn node(self) -> &'static str {
        match self {
            Self::KeyValue => "cache",
            Self::Document => "documents",
            Self::Search => "search",
            Self::TimeSeries => "series",
            Self::Graph => "graph",
        }
    }

    /// The projection: to which rows an event adds what.
    pub(super) fn adds(self, stored: &Stored<Booked>) -> List<(u32, i64)> {
        let (account, event) = (stored.stream, &stored.event.event);
        match (self, event.kind) {
            (Self::KeyValue, _) => List::from([(account, event.means())]),
            (Self::Document, _) => {
                List::from([(account, event.means()), (account ^ 1, event.means())])
            }
            (Self::Search, _) => List::from([(account, 1)]),
            (Self::TimeSeries, _) => List::from([(weekday(day(stored)), event.means())]),
            (Self::Graph, Kind::Opened) => List::from([(account, 0)]),
            (Self::Graph, Kind::Sent { to }) => List::from([(account, 1), (to, 1)]),
            (Self::Graph, _) => List::new(),
        }
    }

    /// The same as its store does it, where each has to take care of something.
    pub(super) fn changes(
        self,
        stored: &Stored<Booked>,
        newest: u64,
        ctx: &mut Ctx<'_>,
    ) -> List<Change> {
        let (mut adds, mut begins) = (self.adds(stored), true);
        match self {
            // A later event of a row that is not here has nothing to be added to.
            Self::KeyValue if stored.version > 1 => begins = !ctx.step(Step::LoadEvicted),
            Self::Document if !ctx.step(Step::UpdateCopies) => adds.truncate(1),
            Self::TimeSeries if day(stored) < newest && !ctx.step(Step::CountWhenItWas) => {
                adds[0].0 = weekday(newest);
            }
            Self::Graph if matches!(stored.event.event.kind, Kind::Sent { .. }) => {
                begins = ctx.step(Step::MakeMissingNode);
            }
            _ => {}
        }
        let position = stored.position;
        adds.into_iter().map(|(row, by)| Change { position, row, by, begins }).collect()
    }
}

/// The rows of a read model, and how far it has followed the log.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Rows {
    /// All events up to this one are in it.
    pub(super) position: u64,
    rows: Table<u32, Row>,
}

#[derive(Clone, Debug, Default, Serialize)]
struct Row {
    value: i64,
    /// It was loaded with all events up to this one.
    loaded: u64,
    /// The event that changed it last.
    changed: u64,
}

impl Rows {
    /// A row's value, if there is one, and up to which event it is right.
    pub(super) fn get(&self, row: u32) -> Option<(i64, u64)> {
        self.rows.get(&row).map(|row| (row.value, row.loaded.max(self.position)))
    }

    pub(super) fn add(&mut self, change: &Change) {
        if change.begins || self.rows.contains_key(&change.row) {
            let row = self.rows.entry_or_default(change.row);
            if row.loaded < change.position {
                row.value += change.by;
                row.changed = change.position;
            }
        }
    }

    /// Takes in a row as it is elsewhere, or loses it.
    pub(super) fn load(&mut self, row: u32, found: Option<(i64, u64)>) {
        self.rows.remove(&row);
        self.rows
            .extend(found.map(|(value, upto)| (row, Row { value, loaded: upto, changed: upto })));
    }

    /// The row that has not changed for longest, if there are more than so many.
    pub(super) fn to_evict(&self, most: u32) -> Option<u32> {
        let oldest = self.rows.iter().min_by_key(|(_, row)| row.changed);
        oldest.filter(|_| self.rows.len() > most as usize).map(|(row, _)| *row)
    }
}
