//! The story of a failure as lines of text, and the way out of a blocked commit.
//!
//! ```text
//!   no_blocking: p3 was in doubt about t15 for 5.06s (limit 1s)
//!   0.193s   p1, p2 and p3 voted yes on t15
//!   0.205s ✖ c crashed just before step ForceDecision and was down for 5.0s
//! ```
//!
//! The story has every fault of the run, so it suits a run that has been shrunk.

use super::{
    event_format::cited_events,
    story::{Faults, Story},
};
use crate::{
    checkers::support::wording::round_times, engine::events::facts::Fact, report::prelude::*,
};

/// Returns the first violation of a recorded run and the steps that led to it, as unindented lines.
pub fn failure_summary(run: &Run) -> Vec<String> {
    let story = run
        .results_by_prominence()
        .find_map(|result| Story::about(run, result, Faults::Except(&[])));
    story.map(|story| story.lines()).unwrap_or_default()
}

/// Like [`failure_summary`], for the violation of one property, and without the faults of some rules.
pub(crate) fn summary_of(run: &Run, property: &str, unneeded_rules: &[usize]) -> Vec<String> {
    let result = run.judgements.iter().find(|result| result.property == property);
    let story = result.and_then(|it| Story::about(run, it, Faults::Except(unneeded_rules)));
    story.map(|story| story.lines()).unwrap_or_default()
}

/// Describes how a node that was in doubt in `violated` learned the decision in `other`, such as
/// `p2 learned it from p1 at 61ms`. Returns `None` if no vote is cited or the node did not decide.
pub fn how_decision_was_learned(violated: &Run, other: &Run) -> Option<String> {
    let cited = cited_events(violated);
    let doubt = violated.signals.iter().find_map(|signal| match signal.what {
        SignalKind::Stated(node, Fact::Voted(txn, _)) if cited.contains_key(&signal.event) => {
            Some((node, txn))
        }
        _ => None,
    });
    let (node, txn) = doubt?;
    let decided = other.signals.iter().find(
        |signal| matches!(signal.what, SignalKind::Stated(at, Fact::Decided(of, _)) if (at, of) == (node, txn)),
    )?;
    let handled = triggering_event(other, decided.event)?;
    let name = other.catalog.node(node);
    let at = decided.at;
    Some(round_times(match handled.kind {
        TraceKind::Deliver => {
            let from = other.catalog.endpoint(handled.peer);
            format!("{name} learned the decision from {from} at {at}")
        }
        _ => format!("{name} made the decision itself at {at}"),
    }))
}

/// Returns the delivery, timer or boot whose handler caused `event`.
fn triggering_event(run: &Run, event: EventId) -> Option<&TraceEntry> {
    let find = |event: EventId| {
        let index = run.entries.binary_search_by_key(&event, |entry| entry.event).ok()?;
        run.entries.get(index)
    };
    let mut entry = find(event)?;
    for _ in 0..8 {
        if matches!(entry.kind, TraceKind::Deliver | TraceKind::Timer | TraceKind::Boot) {
            return Some(entry);
        }
        entry = find(entry.cause)?;
    }
    None
}
