//! Repeats a failing run of a user's protocol, to learn what its handlers changed.
//!
//! ```text
//!   recorded run ──rerun, watching the states──▶ changed fields · the origins of invariants' failures
//! ```
//!
//! A built-in protocol reports facts that say what happened. A user's protocol need not, so its story
//! comes from its states. Formatting them is slow, and is done only for the events that precede a
//! violation.

use crate::{
    base::ids::EventId,
    checkers::{Citation, support::invariants},
    engine::{
        events::invariants::InvariantStatus,
        observe::{
            changes::{Changes, StateChange},
            differences::FieldChange,
            trace::Recording,
        },
        sim::runner::Simulation,
    },
    scenario::prelude::*,
};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The number of trace events before a violation whose handlers' changes are recorded.
const EVENTS_MAX: u32 = 20_000;
/// A longer run that has panicked is not repeated, since that needs a second recording in memory.
const PANIC_EVENTS_MAX: u64 = 200_000;

/// Repeats the finished run of `simulation`, cites the origins of its violated invariants, and
/// returns the changes. Returns `None` if nothing is violated or the run does not repeat.
pub(super) fn explain(
    simulation: &dyn Simulation,
    seed: Seed,
    leading: Option<&str>,
    results: &mut [CheckResult],
) -> Option<Changes> {
    let leading = results.iter().find(|result| Some(result.property) == leading)?;
    let Verdict::Violated(witness) = &leading.verdict else { return None };
    let end = simulation.trace().latest();
    let last_cited = witness.citations.iter().map(|citation| citation.event).max().unwrap_or(end);
    let first = EventId(last_cited.0.saturating_sub(EVENTS_MAX));
    let last = EventId(last_cited.0.saturating_add(EVENTS_MAX / 4));

    let mut rerun = simulation.fork();
    rerun.prepare_explanation(first..=last);
    rerun.limit(simulation.counters().events + 1);
    rerun.reset(seed, Recording::HashOnly);
    rerun.run(&mut ());
    if rerun.trace().hash() != simulation.trace().hash() {
        return None;
    }

    let changes = rerun.take_changes();
    for status in rerun.invariants() {
        let result = results.iter_mut().find(|result| result.property == status.info.name);
        if let Some(Verdict::Violated(witness)) = result.map(|result| &mut result.verdict) {
            witness.citations = citations(status, &changes.states);
        }
    }
    Some(changes)
}

/// Repeats a run that has panicked up to the event before the panic, and returns the changes. Returns
/// `None` if the run is too long, or does not repeat.
pub(super) fn explain_panic(simulation: &dyn Simulation, seed: Seed) -> Option<Changes> {
    // The first boots precede the first event.
    let Some(events) = simulation.counters().events.checked_sub(1) else {
        return Some(Changes::default());
    };
    if PANIC_EVENTS_MAX < events {
        return None;
    }
    let last = simulation.trace().latest();
    let mut rerun = simulation.fork();
    rerun.prepare_explanation(EventId(last.0.saturating_sub(EVENTS_MAX))..=last);
    let repeat = AssertUnwindSafe(|| {
        rerun.reset(seed, Recording::Full);
        while rerun.counters().events < events && rerun.step() {}
    });
    catch_unwind(repeat).ok()?;
    simulation.entries().starts_with(rerun.entries()).then(|| rerun.take_changes())
}

fn citations(status: &InvariantStatus, changes: &[StateChange]) -> Vec<Citation> {
    let cited = status.failure.iter().flat_map(|failure| &failure.changes);
    cited
        .map(|cited| {
            let change = changes.iter().find(|it| (it.input, it.node) == (cited.event, cited.node));
            let citation = invariants::citation(cited);
            match change.filter(|_| cited.client_step.is_none()) {
                Some(change) => {
                    let says = format!("changed its state: {}", FieldChange::join(&change.fields));
                    Citation { says, ..citation }
                }
                None => citation,
            }
        })
        .collect()
}
