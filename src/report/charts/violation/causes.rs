//! Follows the causes of an event through the trace, to find the messages behind it.
//!
//! ```text
//!   response ◀── State from r2 and r3 ◀── Query             the read reached r2 and r3
//!   charge   ◀── Execute ◀── Request, received before       a retry caused the charge
//! ```

use super::{
    events::Evidence,
    scene::{EVENT, Group, Item, Scene},
};
use crate::report::{causality::trace::reply_to, picture::Colour, prelude::*};

/// Maximum number of causes followed.
const DEPTH_MAX: usize = 32;

/// Returns the deliveries of messages between nodes that led to an event, latest first.
fn deliveries(run: &Run, event: EventId) -> impl Iterator<Item = &TraceEntry> {
    let causes = std::iter::successors(run.entry(event), |it| {
        run.entry(it.cause).filter(|cause| cause.event < it.event)
    });
    let nodes = run.catalog.nodes.len();
    causes.take(DEPTH_MAX).filter(move |it| {
        it.kind == TraceKind::Deliver && usize::from(it.peer.0.max(it.who.0)) < nodes
    })
}

/// Describes a response by the node that sent it, and by the replies that this node had by then.
/// `has_state` selects the nodes whose replies matter even if their values are unknown.
pub(super) fn response(
    run: &Run,
    call: &HistoryEntry,
    outcome: &str,
    has_state: &dyn Fn(&str) -> bool,
) -> Option<String> {
    let reply = reply_to(run, call)?;
    let text = format!("{} {outcome}", run.catalog.endpoint(reply.who));

    // A read that writes its value back has a second round after the replicas' states.
    let is_state = |receipt: &&TraceEntry| {
        let name = run.catalog.messages.names().get(usize::from(receipt.label));
        run.protocol == "Quorum" && name.is_some_and(|name| name == "State")
    };
    if let Some(last) = deliveries(run, reply.event).find(is_state) {
        let replies = quorum(run, call, last);
        let states = replies.iter().map(|(name, it)| format!("{name} had {}", values(run, it)));
        return Some(format!("{text} ({})", states.collect::<Vec<_>>().join(", ")));
    }

    let last = deliveries(run, reply.event)
        .next()
        .filter(|it| it.event == reply.cause && it.peer != reply.who);
    let replies = last.map(|last| quorum(run, call, last)).unwrap_or_default();
    let senders: Vec<&str> =
        replies.keys().map(String::as_str).filter(|it| has_state(it)).collect();
    Some(match senders[..] {
        [] => text,
        [only] => format!("{text} after {only} replies"),
        _ => format!("{text} after {} reply", senders.join(" and ")),
    })
}

/// Returns the first reply of each sender to a call's round of messages, up to the `last`.
fn quorum<'r>(
    run: &'r Run,
    call: &HistoryEntry,
    last: &TraceEntry,
) -> Table<String, &'r TraceEntry> {
    let since_call = &run.entries[run.entries.partition_point(|it| it.event < call.invoked)..];
    let is_reply = |it: &TraceEntry| {
        (it.kind, it.who, it.label) == (last.kind, last.who, last.label)
            && run.details.fields(it.event).is_some_and(|own| own.operation() == Some(call.op))
    };
    let mut replies = Table::new();
    for entry in since_call.iter().take_while(|it| it.event <= last.event) {
        if entry.event == last.event || is_reply(entry) {
            replies.or_insert_with(run.catalog.endpoint(entry.peer), || entry);
        }
    }
    replies
}

/// Lists the sibling values in a replica's reply.
fn values(run: &Run, reply: &TraceEntry) -> String {
    let fields = run.details.fields(reply.event);
    let numbers = fields.iter().flat_map(|fields| fields.numbers("value"));
    let values: Vec<String> = numbers.map(|value| value.to_string()).collect();
    if values.is_empty() { "no value".to_owned() } else { values.join(" and ") }
}

/// Marks the earliest repeated message that led to the last cited event, and its first delivery.
pub(super) fn add_repeated_message(scene: &mut Scene, evidence: &Evidence<'_>) -> Option<()> {
    let run = evidence.run;
    let repeated = deliveries(run, evidence.cited().last()?.id).filter_map(|again| {
        let is_same = |it: &&TraceEntry| {
            (it.kind, it.who, it.peer, &it.text) == (again.kind, again.who, again.peer, &again.text)
        };
        Some((run.entries.iter().find(is_same).filter(|it| it.event < again.event)?, again))
    });
    let (first, again) = repeated.last()?;
    let name = run.catalog.messages.names().get(usize::from(first.label))?;
    let text = format!("receives {name} from {}", run.catalog.endpoint(first.peer));
    let lane = run.catalog.endpoint(first.who);
    let style = ("retry or duplicate", Colour::Orange);
    scene.add(Group::Nodes, &lane, Item::marker(again.at, format!("{text} again"), style));
    scene.add(Group::Nodes, &lane, Item::marker(first.at, text, EVENT));
    Some(())
}
