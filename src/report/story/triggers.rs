//! Finds what a node of a fixed protocol acted on when it took a cited step.
//!
//! ```text
//!   timer ──▶ message ──▶ … ──▶ message ──▶ cited step
//!     └─ a timeout, a poll or an election   └─ told if it was on its way for long
//! ```
//!
//! It follows the causes of the trace back to a client's request, a timer or a boot.

use super::{Candidate, Exposure, Subject, activity::LONG};
use crate::{
    base::fields::Scalar,
    engine::{events::facts::Fact, observe::work::Work},
    report::{
        event_format::EventFormatter,
        prelude::*,
        text::{clip, plural},
    },
};

/// The number of events that are followed back from a cited one.
const CAUSES_MAX: usize = 64;
/// The number of characters of a message or a timer.
const TEXT_MAX: usize = 44;

/// Returns an event and its causes, back to a request, a timer or a boot.
fn causes(run: &Run, event: EventId) -> Vec<&TraceEntry> {
    let is_first = |entry: &TraceEntry| {
        matches!(entry.kind, TraceKind::Timer | TraceKind::Boot | TraceKind::Invoke)
    };
    let causes = std::iter::successors(run.entry(event), |entry| {
        run.entry(entry.cause).filter(|_| !is_first(entry))
    });
    causes.take(CAUSES_MAX).collect()
}

/// Returns the repeated arrivals of a request or a message that led to the proposed steps.
pub(super) fn repetitions(run: &Run, proposed: &[Candidate]) -> Vec<Candidate> {
    let formatter = EventFormatter::of(run);
    let mut told = Set::new();
    let mut steps = Vec::new();
    for Candidate { step, distance, .. } in proposed.iter().filter(|it| it.step.operation.is_none())
    {
        let causes = step.event.map(|event| causes(run, event)).unwrap_or_default();
        let Some(copy) = causes.into_iter().find(|entry| formatter.is_duplicate(entry.event))
        else {
            continue;
        };
        if formatter.is_client(copy.who) || !told.insert(copy.event) {
            continue;
        }
        let receiver = formatter.name(copy.who);
        let sender = formatter.name(copy.peer);
        let content = match formatter.is_client(copy.peer) {
            true => "the request".to_owned(),
            false => clip(&copy.text, TEXT_MAX),
        };
        let text = format!("{receiver} received {content} from {sender} again");
        let step = Step::new(StepKind::Action, copy.at, Some(NodeId(copy.who.0)), &text);
        steps.push(Step { event: Some(copy.event), ..step }.at_distance((*distance).max(1)));
    }
    steps
}

/// Adds the timer that led to a cited event, and the slowest message on the way if it was late.
pub(super) fn add_trigger(run: &Run, cited: EventId, subject: &mut Subject) {
    let causes = causes(run, cited);
    let name = |end| run.catalog.endpoint(end);
    let mut add = |entry: &TraceEntry, text: String, distance| {
        let node =
            Some(NodeId(entry.who.0)).filter(|node| usize::from(node.0) < run.catalog.nodes.len());
        let step =
            Step { event: Some(entry.event), ..Step::new(StepKind::Action, entry.at, node, &text) };
        if node.is_some() && subject.candidates.iter().all(|known| known.step.event != step.event) {
            subject.candidates.push(step.at_distance(distance));
        }
    };
    let hops = causes
        .windows(2)
        .filter(|pair| (pair[0].kind, pair[1].kind) == (TraceKind::Deliver, TraceKind::Send));
    let delay = |pair: &&[&TraceEntry]| pair[0].at.saturating_since(pair[1].at);
    if let Some(&[arrival, send]) = hops.max_by_key(delay).filter(|pair| LONG <= delay(pair)) {
        let message = clip(&arrival.text, TEXT_MAX);
        let at = send.at.as_seconds_text(3);
        add(
            arrival,
            format!(
                "{} received {message}, which {} had sent at {at}",
                name(arrival.who),
                name(send.who)
            ),
            2,
        );
    }
    let Some(timer) = causes.last().filter(|entry| entry.kind == TraceKind::Timer) else { return };
    let Some(send) = causes.iter().rfind(|entry| entry.kind == TraceKind::Send) else { return };
    let timer_text = clip(&timer.text, TEXT_MAX);
    let message = clip(&send.text, TEXT_MAX);
    add(
        timer,
        format!(
            "{}'s timer {timer_text} fired, so it sent {message} to {}",
            name(timer.who),
            name(send.peer)
        ),
        3,
    );
    let from = run.entry(timer.cause).map_or(timer.at, |set| set.at);
    subject.exposures.push(Exposure::new(NodeId(timer.who.0), from, timer.at));
}

/// Returns what the nodes noted about the key of a cited change: their nearest decision, and the first
/// poll after it if no later poll found the key.
pub(super) fn of_change(run: &Run, fact: Fact, at: Time) -> Vec<Candidate> {
    let (Fact::Holds { key, .. } | Fact::Lacks { key } | Fact::Commits { key, .. }) = fact else {
        return Vec::new();
    };
    let mut remarks = Vec::new();
    let mut polls = Vec::new();
    for note in &run.counters.work {
        match &note.work {
            Work::Remark { text, key: own } if *own == Some(Scalar::Int(key.into())) => {
                remarks.push((note, text.clone()));
            }
            Work::Polled { text, keys } if at <= note.at => polls.push((note, text, keys)),
            _ => {}
        }
    }
    let remark =
        remarks.into_iter().min_by_key(|(note, _)| note.at.as_nanos().abs_diff(at.as_nanos()));
    let is_missed = polls.iter().all(|(.., keys)| !keys.contains(&key));
    let poll = polls.first().filter(|_| is_missed).map(|(note, text, keys)| {
        (*note, format!("{text} → {}, without key {key}", plural(keys.len() as u64, "row")))
    });
    let steps = remark.into_iter().chain(poll).map(|(note, text)| {
        let text = format!("{} {text}", run.catalog.node(note.node));
        Step {
            event: Some(note.event),
            ..Step::new(StepKind::Action, note.at, Some(note.node), &text)
        }
    });
    steps.map(|step| step.at_distance(1)).collect()
}
