//! Converts a fault that `EachMessage` injected into a node, link or connection to a trigger.
//!
//! ```text
//!   decisions:  Yes(t4) sent · Yes(t4) triggers · crash of p1 · Yes(t4) triggers · pause of c
//!   triggers:                  Before(Send("Yes"), nth: 2)      Before(Send("Yes"), nth: 3)
//! ```
//!
//! A trigger also counts the sends that a crash of the sender prevented, which the trace lacks.

use crate::{
    base::ids::Topic,
    engine::faults::{FaultAction, FaultTarget, script::TriggeringSend},
    scenario::model::Event,
    search::prelude::*,
};

/// Returns the trigger for the injection at `position` in the run's decisions.
pub(super) fn trigger_before_send(run: &Run, position: usize) -> TriggerSpec {
    let (send, now, _) = injection_at_send(&run.decisions[position - 1..])
        .expect("the engine logs a triggering send before its injection");
    let topic = u32::try_from(send.topic.0).ok().filter(|_| send.topic != Topic::NONE);
    let label = send.label;
    let has_topic = |other: Topic| topic.is_none() || other == send.topic;
    let earlier = &run.decisions[..position];
    let is_sent = |decision: &&RandomDecision| {
        matches!(decision, RandomDecision::Message(_, key, _)
            if (key.from, key.carried) == (send.node.into(), TrafficKind::Message(label))
                && has_topic(key.topic))
    };
    // Several rules can crash the sender at one send, so these are counted by their time.
    let prevented: Set<Time> = earlier
        .windows(2)
        .filter_map(injection_at_send)
        .filter(|(other, at, crashes_sender)| {
            let is_alike = (other.node, other.label) == (send.node, send.label);
            *crashes_sender && *at < now && is_alike && has_topic(other.topic)
        })
        .map(|(_, at, _)| at)
        .collect();
    TriggerSpec::Before {
        event: Event::Send(run.catalog.messages.names()[usize::from(label)].clone()),
        nth: Occurrences::Exactly(
            (earlier.iter().filter(is_sent).count() + prevented.len() + 1) as u32,
        ),
        node: Some(NodeGroup::Node(run.catalog.node(send.node).to_owned())),
        peer: None,
        topic,
    }
}

/// If `decisions` begin with a send and its injection, returns the send, the time, and whether the
/// fault crashes the sender.
fn injection_at_send(decisions: &[RandomDecision]) -> Option<(TriggeringSend, Time, bool)> {
    let [RandomDecision::TriggeringSend(send), RandomDecision::Strike(injection), ..] = decisions
    else {
        return None;
    };
    let crashes_sender = matches!(&injection.what,
        FaultAction::Crash { node: FaultTarget::OneOf(nodes), .. } if nodes[..] == [send.node]);
    Some((*send, injection.at, crashes_sender))
}
