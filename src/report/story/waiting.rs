//! The last steps of the story of a property of the run's end: what was never sent, and what the
//! nodes still wait for.
//!
//! ```text
//!   5.000s ∅ inventory never published "inventory done", for which shipping waits
//!   5.000s ∅ order was still waiting for saga 1 to finish
//! ```
//!
//! No event proves such a violation, so the causal graph cannot lead to these steps.

use super::{
    and_list,
    events::Wording,
    selection::Candidate,
    step::{Mark, Shape},
};
use crate::{
    base::ids::{OpId, TxnId},
    checkers::{FindingKind, Witness},
    engine::{
        network::Endpoint,
        observe::work::{Announcement, Work},
        sim::runner::DOWN_REASON,
    },
    report::{
        causality::{
            deadlocks::Cycle,
            protocol::{ProtocolGraph, Unsent, subjects::Subject},
        },
        prelude::*,
        space_time::message_name,
    },
};

/// The number of different waits that are told.
const WAITS_MAX: usize = 4;

/// Returns nothing unless the end of the run establishes the violation. A system has no `graph`.
pub(super) fn steps(
    wording: &Wording<'_>,
    graph: Option<&ProtocolGraph<'_>>,
    property: &str,
    witness: &Witness,
    offered: &[Candidate],
) -> Vec<Candidate> {
    let run = wording.run;
    if run.finding(property).kind != FindingKind::Unfinished {
        return Vec::new();
    }
    let mut steps = Vec::new();
    if let Some(graph) = graph {
        steps = match graph.deadlock {
            Some(cycle) => lock_waits(run, cycle),
            None => undelivered_events(graph),
        };
        let unsent = graph.unsent.filter(|unsent| steps.is_empty() || unsent.is_repetition);
        steps.splice(..0, unsent.and_then(|unsent| unsent_message(wording, unsent)));
    }

    let cited: Vec<NodeId> = witness.citations.iter().filter_map(|it| it.node).collect();
    let concerns_all = property == "progress" || cited.is_empty() && graph.is_some();
    let marks = || offered.iter().map(|it| &it.step).chain(&steps).flat_map(|step| &step.marks);
    let mut waits = Vec::<(&str, Vec<NodeId>)>::new();
    for (node, reason) in &run.waiting {
        let is_down = reason == DOWN_REASON;
        let is_in_story = marks().any(|mark| mark.shape.lanes().contains(&(*node).into()));
        // A system's service only counts its handlers, of which most serve other requests.
        let is_involved = graph.is_some_and(|graph| {
            (is_in_story || cited.contains(node)) && !names_other_request(wording, graph, reason)
        });
        if !(concerns_all || is_involved) || is_down && has_last_crash(offered, *node) {
            continue;
        }
        match waits.iter_mut().find(|(known, _)| known == reason) {
            Some((_, nodes)) => nodes.push(*node),
            None => waits.push((reason, vec![*node])),
        }
    }
    for (reason, nodes) in waits.into_iter().take(WAITS_MAX) {
        let verb = if nodes.len() == 1 { "was" } else { "were" };
        let state = match reason {
            DOWN_REASON => "still down".to_owned(),
            _ => format!("still waiting for {reason}"),
        };
        steps.push(at_end(run, &nodes, &format!("{verb} {state}"), &state));
    }
    steps.into_iter().map(|step| Candidate::new(None, step).required()).collect()
}

/// Returns whether a wait names requests, and none of the witness's. A node that is stuck on several
/// usually names only its first.
fn names_other_request(wording: &Wording<'_>, graph: &ProtocolGraph<'_>, reason: &str) -> bool {
    let mut own = Vec::new();
    for subject in &graph.subjects {
        if let Subject::Request(number) = *subject {
            own.extend(u32::try_from(number).map(|it| wording.request_name(OpId(it))));
        }
    }
    let Some(first) = own.first() else { return false };
    let is_digit = |symbol: char| symbol.is_ascii_digit();
    let prefix = format!(" {}", first.trim_end_matches(is_digit));

    let reason = format!(" {reason}");
    let mut names_other = false;
    for (start, _) in reason.match_indices(&prefix) {
        let digits = reason[start + prefix.len()..].chars().take_while(|it| is_digit(*it)).count();
        if own.iter().any(|name| *name == reason[start + 1..start + prefix.len() + digits]) {
            return false;
        }
        names_other |= 0 < digits;
    }
    names_other
}

/// Returns a step for each wait of a deadlock, at the time at which its cycle closed.
fn lock_waits(run: &Run, Cycle { note, waits }: Cycle<'_>) -> Vec<Step> {
    let mut steps = Vec::new();
    for (wait, next) in waits.iter().zip(waits.iter().cycle().skip(1)) {
        let [waiter, holder] = [wait, next].map(|it| TxnId::from(it.op));
        let reason = if wait.is_held { "held" } else { "had requested earlier" };
        let predicate = format!(
            "kept {waiter} waiting for the lock of key {}, which {holder} {reason}",
            wait.key
        );
        steps.push(Step::of_node(run, note.node, note.at, &predicate).in_event(note.event));
    }
    steps
}

/// Returns whether a step tells the crash from which a node never returned.
fn has_last_crash(offered: &[Candidate], node: NodeId) -> bool {
    let outage = Shape::Outage(node.into());
    offered.iter().any(|it| it.step.marks[0].shape == outage && it.step.ending.is_none())
}

/// Returns a step for each event of the witness's sagas that was never published, or that lacks a
/// subscriber.
fn undelivered_events(graph: &ProtocolGraph<'_>) -> Vec<Step> {
    let run = graph.run;
    let mut known = Set::new();
    let mut steps = Vec::new();
    for note in &run.record.work {
        let Work::Announced(event) = &note.work else { continue };
        let Announcement { saga, name, caption, subscribers, unsubscribed } = &**event;
        if !graph.concerns(&[Subject::Request(saga.cast_signed())]) || !known.insert(caption) {
            continue;
        }
        let is_published = run.entries.iter().any(|entry| {
            entry.kind == TraceKind::Send && run.details.caption(entry.event) == Some(caption)
        });
        if !is_published && !subscribers.is_empty() {
            let verb = if subscribers.len() == 1 { "waits" } else { "wait" };
            let text =
                format!("never published {name}, for which {} {verb}", names(run, subscribers));
            steps.push(at_end(run, &[note.node], &text, &text));
        } else if subscribers.is_empty() && !unsubscribed.is_empty() {
            let text = format!("no service subscribes to {name}");
            let mark = Shape::Band.mark(run.end.end, &format!("∅ {text}"));
            steps.push(Step::new(None, &text, mark).of_kind(StepKind::Missing));
        } else if !unsubscribed.is_empty() {
            let text = format!("never subscribed to {name}");
            steps.push(at_end(run, unsubscribed, &text, &text));
        }
    }
    steps
}

fn unsent_message(wording: &Wording<'_>, unsent: Unsent) -> Option<Step> {
    let run = wording.run;
    let Unsent { subject, hop: (Endpoint(sender), receiver, label), is_repetition } = unsent;
    let subject = match subject {
        Subject::Request(number) => wording.request_name(OpId(number.try_into().ok()?)),
        Subject::Item(number) => format!("event {number}"),
        Subject::Write { key, value } => format!("the write of {value} to key {key}"),
        _ => return None,
    };
    let message = message_name(run.catalog.messages.name(label));
    let verb = if is_repetition { "resent" } else { "sent" };
    let text =
        format!("never {verb} {message} to {} for {subject}", run.catalog.endpoint(receiver));
    Some(at_end(run, &[NodeId(sender)], &text, &text))
}

/// Returns the step that several nodes share at the end of the run. Each has a note with the `label`.
fn at_end(run: &Run, nodes: &[NodeId], predicate: &str, label: &str) -> Step {
    let note = |node: &NodeId| Shape::Note((*node).into()).mark(run.end.end, label);
    let marks: Vec<Mark> = nodes.iter().map(note).collect();
    let text = format!("{} {predicate}", names(run, nodes));
    let step = Step::new(Some(nodes[0]), &text, marks[0].clone());
    Step { marks, ..step.of_kind(StepKind::Missing) }
}

fn names(run: &Run, nodes: &[NodeId]) -> String {
    and_list(&nodes.iter().map(|node| run.catalog.name(*node)).collect::<Vec<_>>())
}
