//! The rows or keys that an action uses, as hashes of the values that they have.
//!
//! ```text
//!   seat = 5, hall = 1   against   seat = 5 ──▶ Same     seat = 6 ──▶ Different     id = 9 ──▶ Unknown
//! ```
//!
//! A sweep builds one for each action, so it has a fixed size. Further values are left out.

use super::{digest::digest, fields::Scalar, symbol::Symbol};

const VALUES_MAX: usize = 8;

/// What an action does with its items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ItemUse {
    Read,
    /// Changes or deletes items that may exist.
    Write,
    Insert,
}

/// Without a value, it stands for all items of a store.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Items {
    /// The hashes of a column and of its value.
    values: [(u32, u32); VALUES_MAX],
    count: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Identity {
    Same,
    Different,
    /// They name no common column.
    Unknown,
}

fn fold(word: u64) -> u32 {
    (word ^ word >> 32) as u32
}

impl Items {
    pub(crate) fn with_key(column: Symbol, value: Option<Scalar>) -> Self {
        let mut items = Self::default();
        items.require(column, value);
        items
    }

    /// Keeps the items that have a value in a column, if that value is known.
    pub(crate) fn require(&mut self, column: Symbol, value: Option<Scalar>) {
        let hash = match value {
            None => return,
            Some(Scalar::Int(number)) => number.cast_unsigned(),
            Some(Scalar::Text(text)) => text.bits(),
            Some(other) => digest(&other).fold.short(),
        };
        self.require_hashed(column.bits(), hash);
    }

    pub(crate) fn require_hashed(&mut self, column: u64, value: u64) {
        if let Some(free) = self.values.get_mut(self.count) {
            *free = (fold(column), fold(value));
            self.count += 1;
        }
    }

    #[inline]
    pub(crate) fn compare(&self, other: &Self) -> Identity {
        let mut identity = Identity::Unknown;
        for own in &self.values[..self.count] {
            match other.values[..other.count].iter().find(|theirs| theirs.0 == own.0) {
                Some(theirs) if theirs.1 != own.1 => return Identity::Different,
                Some(_) => identity = Identity::Same,
                None => {}
            }
        }
        identity
    }
}
