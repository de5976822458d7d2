//! String interning for the HTML report.
//!
//! Ids are assigned in order of first use, so the output is deterministic. Most event descriptions
//! repeat, and interning shrinks them to about a fifth.

use crate::base::order::Order as _;
use std::collections::BTreeMap;

/// Interned strings, numbered in order of first use.
#[derive(Default)]
pub(super) struct StringInterner {
    ids: BTreeMap<String, u32>,
}

impl StringInterner {
    /// Returns the id of `text`, adding it if it is new.
    pub(super) fn intern(&mut self, text: String) -> u32 {
        let next = self.ids.len() as u32;
        *self.ids.entry(text).or_insert(next)
    }

    /// Returns all strings, indexed by id.
    pub(super) fn into_strings(self) -> Vec<String> {
        let mut all: Vec<(String, u32)> = self.ids.into_iter().collect();
        all.order_by_key(|(_, id)| *id);
        all.into_iter().map(|(text, _)| text).collect()
    }
}
