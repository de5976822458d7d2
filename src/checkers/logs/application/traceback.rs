//! Recognizes the lines of a Python traceback, whose source code can look like a damaged record.
//!
//! ```text
//!   File "x.py", line 3, in f      ──▶ a traceback begins
//!     post(json={"id": it.id})     ──▶ text
//!   ValueError: not {"id": None}   ──▶ text
//!   {"event":"char                 ──▶ a damaged record
//! ```
//!
//! A traceback lasts until the next record. Its lines are skipped like other text, so one that
//! contains an event's name still makes the event's rules unknown.

use crate::checkers::logs::records::Entry;

/// The position of the next line relative to a traceback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Traceback {
    Outside,
    Inside,
    /// After `File "x.py", line 3`, where the source line follows.
    AfterFrame,
    AfterSource,
}

impl Traceback {
    /// Advances over an entry, and returns whether it is text if it cannot be read as an event.
    pub(crate) fn advance(&mut self, entry: Entry<'_>) -> bool {
        let has_prefix = match entry {
            Entry::Unrelated { text, .. } => {
                if text.contains("File \"") && text.contains("\", line ") {
                    *self = Self::AfterFrame;
                } else if *self == Self::AfterFrame {
                    *self = Self::Inside;
                }
                return true;
            }
            Entry::Invalid { text, .. } => !text.trim_start().starts_with('{'),
            Entry::Record(record) => !record.prefix.is_empty(),
        };
        *self = match *self {
            Self::AfterFrame => Self::AfterSource,
            Self::Inside | Self::AfterSource if has_prefix => Self::Inside,
            _ => Self::Outside,
        };
        *self != Self::Outside
    }

    /// Ends the traceback, because the last entry was read as a record, unless it was a source line.
    pub(crate) fn end(&mut self) {
        if *self != Self::AfterSource {
            *self = Self::Outside;
        }
    }
}
