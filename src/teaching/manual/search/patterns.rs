//! The names of patterns and their failures, each with a section to read and a scenario to run.
//!
//! ```text
//!   "dual writes" ──▶ protocols/outbox.md#a-dual-write-… · splitbrain run system/dual_write
//! ```
//!
//! `explain` ends its answer with these. The scenario shows the failure that the pattern has or
//! prevents, where one does. A test checks that each section exists and each scenario is shipped.

use super::phrase::Phrase;

/// Where a pattern is described and demonstrated.
#[derive(Clone, Copy)]
pub(super) struct Pattern {
    /// An address in the book.
    pub(super) section: &'static str,
    /// A shipped scenario's name, followed by any flags of `run`.
    pub(super) scenario: &'static str,
}

/// Returns the pattern that `query` names.
pub(super) fn find(query: &str) -> Option<Pattern> {
    let query = Phrase::new(query);
    let is_query = |term: &str| Phrase::new(term) == query;
    all().find(|(terms, _)| terms.split(", ").any(is_query)).map(|(_, pattern)| pattern)
}

/// Returns each pattern with its comma-separated terms.
pub(super) fn all() -> impl Iterator<Item = (&'static str, Pattern)> {
    let rows = TABLE.split("\n\n").map(|row| row.trim().lines().map(str::trim));
    rows.map(|mut lines| {
        let mut next = || lines.next().expect("a pattern has terms, a section and a scenario");
        (next(), Pattern { section: next(), scenario: next() })
    })
}

/// Three lines for each pattern: its terms, its section and its scenario.
const TABLE: &str = include_str!("patterns.txt");
