//! Formats the point at which two runs diverge, and the next events of each.
//!
//! ```text
//!   the same for 56 events, then at 0.051000s:
//!   A  #57  0.051000s  p2 → c  Yes(t3)
//!   B  #57  0.053100s  c  timer VoteDeadline(t3)
//!      #58  0.053100s  c → p1  Decide(t3, Abort)
//! ```
//!
//! Used by `diff` and by branches in `replay -i`. Only a few events after the divergence are shown,
//! since later differences follow from them.

use crate::{
    base::text::{plural::plural, sanitize::sanitize},
    cli::{prelude::*, support::panics::catch_panic},
    engine::{
        observe::trace::{Recording, TraceKind},
        sim::runner::StopReason,
    },
    linux::support::waiting::is_interrupted,
    report::event_format::{EventFormatter, clipped},
    search::{
        divergence::{Divergence, EventEquality, EventSummary, first_difference, summarize_events},
        nondeterminism,
    },
};
use std::fmt::Write as _;

/// The maximum width of an event line.
pub(crate) const WIDTH: usize = 120;

/// Checks that a run repeats. A page needs that, because its states and charts come from reruns.
pub(crate) fn ensure_repeatable(plan: &Plan, run: &Run) -> Result<(), String> {
    if run.end.outcome != StopReason::Finished {
        return Ok(());
    }
    let mut runner = plan.runner();
    _ = catch_panic(|| runner.judged(run.seed));
    if runner.simulation().trace().hash() == run.hash || is_interrupted() {
        return Ok(());
    }
    let mut rerun = || catch_panic(|| plan.runner().run(run.seed, Recording::Full)).ok();
    let reason = nondeterminism::locate(plan, run, &mut rerun).unwrap_or_else(|| {
        format!(
            "{} is not deterministic: a rerun has other events. Look for OS entropy, the wall \
             clock, hash order and global state",
            plan.protocol
        )
    });
    Err(format!("{}@{}: no page was written, because {}", run.name, run.seed, sanitize(&reason)))
}

/// Describes every event of a run, in the wording stored in recordings.
pub(crate) fn describe_events(run: &Run) -> Vec<EventSummary> {
    let words = EventFormatter::of(run);
    summarize_events(run, |entry| words.line(entry))
}

/// Describes every event of a run for display, with the cause of a message loss before the payload.
pub(crate) fn describe_for_display(run: &Run) -> Vec<EventSummary> {
    let words = EventFormatter::of(run);
    summarize_events(run, |entry| {
        let line = words.line(entry);
        match entry.kind {
            TraceKind::Lose(_) => loss_first(&line).unwrap_or(line),
            _ => line,
        }
    })
}

/// Rewrites `p1 → c  Yes(t1)  lost: …` as `p1 → c  lost: …  Yes(t1)`, so that truncating a long
/// payload does not hide the loss.
fn loss_first(line: &str) -> Option<String> {
    let (message, why) = line.rsplit_once("  lost: ")?;
    let (endpoints, payload) = message.split_once("  ")?;
    Some(format!("{endpoints}  lost: {why}  {payload}"))
}

/// Finds the first difference in the events' descriptions or, failing that, in their hashes.
pub(crate) fn find_divergence<'r>(
    one: &'r [EventSummary],
    other: &'r [EventSummary],
) -> Option<Divergence<'r>> {
    let by_description = first_difference(one, other, EventEquality::InWords);
    by_description.or_else(|| first_difference(one, other, EventEquality::ToTheBit))
}

/// Formats the divergence of two runs, followed by `more` events of each.
pub(crate) fn format_divergence(
    labels: [&str; 2],
    runs: [&[EventSummary]; 2],
    context: usize,
) -> String {
    let Some(divergence) = find_divergence(runs[0], runs[1]) else {
        return format!("the same {}\n", plural(runs[0].len(), "event"));
    };
    let at = divergence.at().as_seconds_text(6);
    let mut lines = format!("the same for {}, then at {at}:\n", plural(divergence.same, "event"));
    let width = labels.iter().map(|label| label.chars().count()).max().unwrap_or(0);
    for (label, run) in labels.iter().zip(runs) {
        let ahead = run.iter().skip(divergence.same).take(1 + context);
        let mut label = *label;
        for event in ahead.clone() {
            let text = clipped(&format!("  {label:width$}  {}", format_event(event)), WIDTH);
            _ = writeln!(lines, "{text}");
            label = "";
        }
        if ahead.len() == 0 {
            _ = writeln!(lines, "  {label:width$}  no further event: the run has ended");
        }
    }
    if divergence.reads_alike() {
        lines += "  (the events differ in a detail that is not displayed)\n";
    }
    lines
}

/// Formats one event as a line.
pub(crate) fn format_event(trace_event: &EventSummary) -> String {
    let EventSummary { event, at, told: description, .. } = trace_event;
    format!("{:6}  {}  {description}", event.to_string(), at.as_seconds_text(6))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loss_reason_is_printed_before_the_payload() {
        let line = loss_first("p1 → c  Yes(t1, 2  b)  lost: dropped by the link");
        assert_eq!(line.as_deref(), Some("p1 → c  lost: dropped by the link  Yes(t1, 2  b)"));
    }
}
