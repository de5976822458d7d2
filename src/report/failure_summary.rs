//! Summarizes the events that led to a failure in a few lines.
//!
//! ```text
//!     0ms  client1 → c  o2 transfer 8 from account 5 to account 8
//!     7ms  c crashes                                     a fault
//!    31ms  p1 decided abort on t2                        an event cited by the witness
//! ```
//!
//! The summary lists client requests, faults, lost messages, restarts and cited events. If it is
//! too long, uncited requests are dropped first, then uncited losses and restarts. The timeline
//! shows every event.

use super::{
    event_format::{EventFormatter, cited_events},
    text::wrap,
};
use crate::base::order::Order as _;
use crate::{
    base::ids::EventId,
    checkers::{CheckResult, Citation, Verdict, support::wording::round_times},
    engine::{
        events::{facts::Fact, signal::SignalKind},
        observe::trace::{TraceEntry, TraceKind},
    },
    scenario::run::Run,
};

/// Maximum number of events in a summary.
const LINES_MAX: usize = 10;
/// The width at which an event description wraps, in columns.
const WIDTH_MAX: usize = 80;
/// Maximum number of lines for one event. A message may carry a whole snapshot.
const EVENT_LINES_MAX: usize = 3;

/// Returns the key events and the violations of a recorded run, as unindented lines.
pub fn failure_summary(run: &Run) -> Vec<String> {
    let formatter = EventFormatter::of(run);
    let cited = cited_events(run);
    let weight = |entry: &TraceEntry| match entry.kind {
        _ if cited.contains_key(&entry.event) => 3,
        TraceKind::Crash | TraceKind::Cut | TraceKind::Pause | TraceKind::Disturb => 3,
        TraceKind::Lose(_) | TraceKind::Boot if entry.at.as_nanos() > 0 => 2,
        TraceKind::Invoke => 1,
        _ => 0,
    };
    let mut selected: Vec<(u32, &TraceEntry)> =
        run.entries.iter().map(|entry| (weight(entry), entry)).filter(|(w, _)| *w > 0).collect();
    for threshold in 1..3 {
        if selected.len() > LINES_MAX {
            selected.retain(|(weight, _)| *weight > threshold);
        }
    }
    let omitted = selected.len().saturating_sub(LINES_MAX);
    selected.truncate(LINES_MAX);
    // A witness dates a logged fact by its fsync, which is later than its trace entry.
    let time_of = |entry: &TraceEntry| citation_of(run, entry).map_or(entry.at, |cited| cited.at);
    selected.order_by_key(|(_, entry)| time_of(entry));
    // The times are rounded together, so that different ones stay different.
    let times: Vec<String> = selected.iter().map(|(_, entry)| time_of(entry).to_string()).collect();
    let times = round_times(times.join(" "));
    let width = times.split(' ').map(|time| time.chars().count()).fold(9, usize::max);
    let mut lines = Vec::new();
    for ((_, entry), mut time) in selected.iter().zip(times.split(' ')) {
        for part in wrap_event(&describe_event(run, &formatter, entry)) {
            lines.push(format!("{:>width$}  {part}", std::mem::take(&mut time)));
        }
    }
    if omitted > 0 {
        lines.push(format!("… and {omitted} more"));
    }
    lines.extend(witness_messages(run));
    lines
}

/// Returns the first citation of an event by any witness.
fn citation_of<'r>(run: &'r Run, entry: &TraceEntry) -> Option<&'r Citation> {
    run.judgements.iter().find_map(|result| match &result.verdict {
        Verdict::Violated(witness) => {
            witness.citations.iter().find(|citation| citation.event == entry.event)
        }
        _ => None,
    })
}

/// Describes an event, preferring the witness's description to the timeline's.
fn describe_event(run: &Run, formatter: &EventFormatter<'_>, entry: &TraceEntry) -> String {
    let description = match citation_of(run, entry) {
        Some(Citation { node: Some(node), says, .. }) => {
            format!("{}  {says}", formatter.name((*node).into()))
        }
        Some(Citation { node: None, says, .. }) => says.clone(),
        None => brief_description(run, formatter, entry),
    };
    round_times(description)
}

/// Formats an event as in the timeline. A long lost message is reduced to its message type, so that
/// its payload does not hide the reason for the loss.
fn brief_description(run: &Run, formatter: &EventFormatter<'_>, entry: &TraceEntry) -> String {
    let full_text = formatter.line(entry);
    let is_long = full_text.chars().count() > WIDTH_MAX;
    match run.catalog.messages.names().get(usize::from(entry.label)) {
        Some(name) if is_long && matches!(entry.kind, TraceKind::Lose(_)) => {
            formatter.line(&TraceEntry { text: name.clone(), ..entry.clone() })
        }
        _ => full_text,
    }
}

fn wrap_event(description: &str) -> Vec<String> {
    let mut lines = wrap(description, WIDTH_MAX);
    if lines.len() > EVENT_LINES_MAX {
        lines.truncate(EVENT_LINES_MAX);
        lines[EVENT_LINES_MAX - 1].push_str(" …");
    }
    lines
}

/// Returns the witness message of each violated property.
fn witness_messages(run: &Run) -> Vec<String> {
    let message = |result: &CheckResult| match &result.verdict {
        Verdict::Violated(witness) => Some(format!("{}: {}", result.property, witness.sentence)),
        _ => None,
    };
    run.judgements.iter().filter_map(message).collect()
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
    let (name, at) = (other.catalog.node(node), decided.at);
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
