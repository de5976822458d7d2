//! The steps of a story about writes that stopped before their end, and about a clean close.
//!
//! ```text
//!   db wrote only 96 of the 230 bytes of 000003.log[4000..4230], because its disk was full
//!   db closed its engine, and opened it again
//! ```
//!
//! A partial record harms the records behind it, often long before a recovery shows that. So the first
//! one since the last recovery that has passed is told, as well as the last.

use super::selection::Candidate;
use crate::{checkers::Witness, engine::storage::outcome::ShortWrite, report::prelude::*};

pub(super) fn steps(run: &Run, witness: &Witness) -> Vec<Candidate> {
    let last_cited = witness.citations.iter().map(|citation| citation.event).max();
    let horizon = last_cited.unwrap_or(EventId(u32::MAX));
    let details = &run.details;
    let boots = run.entries.iter().filter(|entry| entry.kind == TraceKind::Boot);
    let openings = boots.map(|entry| entry.event).chain(details.closes.iter().copied());

    let earlier: Vec<_> =
        details.short_writes.iter().filter(|(event, _)| *event <= horizon).collect();
    let mut told = Vec::from_iter(earlier.last().copied());
    if let Some((last, _)) = earlier.last() {
        let opened = openings.filter(|event| event < last).max();
        let first = earlier.iter().find(|(event, _)| Some(*event) > opened && event < last);
        told.extend(first);
    }
    let mut steps: Vec<_> = told
        .into_iter()
        .filter_map(|(event, write)| step(run, *event, &describe(write), StepKind::Fault))
        .collect();

    // The violation of a close is found in the handler that has closed.
    let close = details.closes.last().filter(|close| !has_crashed_since(run, **close, horizon));
    let text = "closed its engine, and opened it again";
    steps.extend(close.and_then(|close| step(run, *close, text, StepKind::Evidence)));
    steps
}

fn has_crashed_since(run: &Run, close: EventId, horizon: EventId) -> bool {
    run.entries
        .iter()
        .any(|it| it.kind == TraceKind::Crash && (close..=horizon).contains(&it.event))
}

fn describe(write: &ShortWrite) -> String {
    let cause = if write.is_killed { "it was killed" } else { "its disk was full" };
    format!("wrote {}, because {cause}", write.noun())
}

fn step(run: &Run, event: EventId, predicate: &str, kind: StepKind) -> Option<Candidate> {
    let entry = run.entry(event)?;
    let step = Step::of_node(run, NodeId(entry.who.0), entry.at, predicate);
    Some(Candidate::new(None, step.in_event(event).of_kind(kind)).required())
}
