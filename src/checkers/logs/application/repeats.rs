//! Reads a line in which a key occurs twice.
//!
//! ```text
//!   time=2026-03-01T12:00:00Z time=900ms    the date is the time
//!   msg=charged msg="retry accepted"        the first is the name, since only it is an event
//!   order=7 order=8                         both readings are evaluated; a verdict must survive
//! ```
//!
//! Loggers do not remove repeated keys, and disagree on the order: slog writes its own fields first,
//! and zerolog last. The first value is used, and the last is its rival.

use super::layout::{Layout, Purpose};
use crate::{
    base::{table::Table, time::Time},
    checkers::logs::records::{Raw, TimeParser},
};

/// A time before 1973 is more probably a duration than a date.
const DATE_MIN: Time = Time::from_millis(100_000_000_000);

/// The readings of repeated keys in which an entry exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    Both,
    First,
    Last,
}

/// A key that has two values on one line.
pub(crate) struct Repeat<'r> {
    pub(crate) key: String,
    pub(crate) purpose: Purpose,
    pub(crate) first: Raw<'r>,
    pub(crate) later: Raw<'r>,
}

/// Which value of a repeated key to believe.
pub(crate) enum Choice {
    First,
    Later,
    Either,
}

impl Repeat<'_> {
    pub(crate) fn choose(&self, layout: &Layout, events: &[&str]) -> Choice {
        match self.purpose {
            Purpose::Time(field) => {
                let unit = layout.time_fields[field].1;
                let [first, later] = [self.first, self.later].map(|value| {
                    let time = TimeParser::default().parse(&value.unquoted(), unit);
                    time.ok().map(|time| time >= DATE_MIN)
                });
                match first.cmp(&later) {
                    std::cmp::Ordering::Less => Choice::Later,
                    std::cmp::Ordering::Equal if first.is_some() => Choice::Either,
                    _ => Choice::First,
                }
            }
            Purpose::Name(_) if !events.contains(&self.later.unquoted().trim()) => Choice::First,
            Purpose::Name(_) | Purpose::Slot { .. } => Choice::Either,
        }
    }
}

/// The repeated keys of a log.
#[derive(Debug, Default)]
pub(crate) struct RepeatedKeys {
    /// A description of the first repeat.
    pub(crate) warning: Option<String>,
    /// For each event of the rules, the first of its lines that has two readings.
    pub(crate) ambiguous: Table<usize, String>,
}
