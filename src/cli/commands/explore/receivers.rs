//! Tries cheap choices of the requests' receivers before the search of all choices.
//!
//! ```text
//!   all receivers, briefly ──▶ those that the seed draws ──▶ the servers in turn ──▶ all receivers
//!            └─ any verdict               └──────── a violation ───────┘                the caller's
//! ```
//!
//! Varying the receivers multiplies the states, although most bugs show under one choice. Each choice
//! is part of the whole search, so its violation stands. Only a pass needs them all.

use super::{
    Arguments,
    resumable::{SearchResult, search},
    skipped_fields,
};
use crate::{
    cli::{prelude::*, support::panics::catch_panic},
    search::explore::{breadth_first::SearchEnd, scope::Omission, world::WorldModel},
};

/// A whole search of this size is cheaper than any preparation.
const BRIEF_STATES_MAX: u32 = 2_000;
/// One choice may have endless states, while another has a short path to a violation.
const CHOICE_STATES_MAX: u32 = 1_000_000;

/// Returns the result of a cheap search that makes the whole one unnecessary. A panic or a refusal is
/// left for the whole search to report.
pub(super) fn search_cheaply(
    environment: &Environment<'_>,
    arguments: &Arguments,
    plan: &Plan,
) -> Option<SearchResult> {
    // With `--depth`, the output promises the shortest path.
    if arguments.depth.is_some() || arguments.max_states <= BRIEF_STATES_MAX {
        return None;
    }
    let choices = catch_panic(|| cheap_choices(arguments, plan)).ok()?;
    if choices.is_empty() {
        return None;
    }

    let brief = Arguments { max_states: BRIEF_STATES_MAX, checkpoint: None, ..arguments.clone() };
    let result = search(environment, &brief, plan, brief.mode(), None).ok()?;
    if matches!(result.explored.report.end, SearchEnd::Exhausted | SearchEnd::Violated) {
        return skipped_fields::confirm(environment, arguments, plan, result).ok();
    }
    for choice in &choices {
        let result = search(environment, choice, plan, choice.mode(), None).ok()?;
        if is_violated(&result) {
            let confirmed = skipped_fields::confirm(environment, choice, plan, result);
            return confirmed.ok().filter(is_violated);
        }
    }
    None
}

/// Returns the arguments of each search with fixed receivers; none if the whole search has no choice.
fn cheap_choices(arguments: &Arguments, plan: &Plan) -> Vec<Arguments> {
    let model_of = |it: &Arguments| WorldModel::build(plan, it.world_options(), it.mode());
    let whole = model_of(arguments);
    if !(0..whole.asked().len()).any(|index| whole.tries_receivers(index)) {
        return Vec::new();
    }
    let drawn = Arguments {
        leave_out: [&arguments.leave_out[..], &[Omission::Receivers]].concat(),
        max_states: arguments.max_states.min(CHOICE_STATES_MAX),
        checkpoint: None,
        ..arguments.clone()
    };
    let spread = Arguments { spreads_receivers: true, ..drawn.clone() };
    if model_of(&spread).asked() == whole.asked() { vec![drawn] } else { vec![drawn, spread] }
}

fn is_violated(result: &SearchResult) -> bool {
    result.explored.report.end == SearchEnd::Violated && result.model.refused().is_none()
}
