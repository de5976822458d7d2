//! Confirms the verdict on a user's protocol, whose nodes may have fields that `Serialize` skips.
//!
//! ```text
//!   search by `Serialize` ──a verdict──▶ search by `Serialize` and `Debug` ──ends──▶ its verdict
//!                                          └─ far more states ──▶ the first verdict, and its assumption
//! ```
//!
//! The first search merges states that differ in a skipped field. If a handler reads that field, it
//! can miss a violation or invent one. The second search alone would not do: a skipped counter of
//! messages is harmless, but has endless values.
//!
//! Built-in protocols skip nothing that they read, and one with invariants is compared by both at once.

use super::{
    Arguments,
    resumable::{SearchError, SearchResult, search},
};
use crate::{
    base::text::plural::plural,
    cli::prelude::*,
    search::explore::{
        breadth_first::{SearchBound, SearchEnd},
        world::ModelMode,
    },
};

/// The second search may visit this many times the states of the first, and at least `STATES_MIN`.
const GROWTH_MAX: u32 = 4;
const STATES_MIN: u32 = 100_000;

/// Returns the result of the second search if it needs one and that ends, and otherwise `first`.
pub(super) fn confirm(
    environment: &Environment<'_>,
    arguments: &Arguments,
    plan: &Plan,
    first: SearchResult,
) -> Result<SearchResult, SearchError> {
    let report = &first.explored.report;
    let has_verdict = matches!(report.end, SearchEnd::Exhausted | SearchEnd::Violated)
        && first.model.refused().is_none();
    let may_skip_fields = plan.catalog.is_users && plan.catalog.invariants.is_empty();
    if !has_verdict || !may_skip_fields {
        return Ok(first);
    }

    let max_states =
        report.distinct.saturating_mul(GROWTH_MAX).max(STATES_MIN).min(arguments.max_states);
    let arguments = Arguments { max_states, checkpoint: None, ..arguments.clone() };
    let mode = ModelMode {
        is_reduced: first.model.is_reduced(),
        compares_skipped_fields: true,
        ..arguments.mode()
    };
    let second = search(environment, &arguments, plan, mode, None)?;
    if second.explored.report.end != SearchEnd::Cut(SearchBound::States) {
        return Ok(second);
    }

    let assumption = format!(
        "no handler depends on a field that `Serialize` skips; a search that compares those fields \
         too found no violation in {}, but did not end",
        plural(max_states, "state")
    );
    Ok(SearchResult { assumption: Some(assumption), ..first })
}
