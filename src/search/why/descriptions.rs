//! Names the faults and the lines of a script that `why` removes or shortens.
//!
//! Each description completes a phrase that starts with "without" or "with".

use crate::{
    scenario::script::{ChoiceLine, ClockLine, ScriptSection, ScriptedDuration},
    search::prelude::*,
};

pub(super) fn describe_fault(fault: &Fault) -> String {
    describe_fault_of(fault, fault.target_name().as_deref())
}

pub(super) fn describe_fault_of(fault: &Fault, nodes: Option<&str>) -> String {
    let of = nodes.map_or_else(String::new, |nodes| format!(" of {nodes}"));
    format!("{} (fault `{}`)", fault.r#do.describe(&of), fault.id)
}

/// Names the transaction that a topic stands for. Only two-phase commit keys its messages by
/// transaction; the topics of other protocols are packed keys that mean nothing to a reader.
fn describe_topic(protocol: &str, topic: u64) -> String {
    let is_transaction = topic != 0 && protocol.starts_with("TwoPhaseCommit");
    if is_transaction { format!(" about t{topic}") } else { String::new() }
}

/// Describes a message, such as `Prepare about t3 from c to p1`. `protocol` starts with the
/// protocol's name.
pub(super) fn describe_message(protocol: &str, line: &MessageLine) -> String {
    let MessageLine { from, to, label, topic, nth, .. } = line;
    let about = describe_topic(protocol, *topic);
    let again = if *nth == 1 { String::new() } else { format!(" (number {nth})") };
    format!("{label}{about} from {from} to {to}{again}")
}

pub(super) fn describe_delivery(protocol: &str, line: &MessageLine) -> String {
    let description = match &line.fate {
        DeliverySpec::Lost => "the loss of".to_owned(),
        DeliverySpec::Takes(duration) => format!("the {duration} latency of"),
        DeliverySpec::Copies(_) => "the duplicate of".to_owned(),
    };
    format!("{description} {}", describe_message(protocol, line))
}

/// Describes one line of a script.
pub(super) fn describe_decision(
    protocol: &str,
    script: &ScriptText,
    part: ScriptSection,
    index: usize,
) -> String {
    match part {
        ScriptSection::Messages => describe_delivery(protocol, &script.messages[index]),
        ScriptSection::Forces => describe_sync(&script.forces[index]),
        ScriptSection::Syncs => describe_sync(&script.syncs[index]),
        ScriptSection::Timers => describe_timer(&script.timers[index]),
        ScriptSection::Choices => describe_choice(protocol, &script.choices[index]),
        ScriptSection::Clocks => describe_clock(&script.clocks[index]),
    }
}

fn describe_choice(protocol: &str, ChoiceLine { node, label, topic, .. }: &ChoiceLine) -> String {
    format!("the random choice `{label}` of {node}{}", describe_topic(protocol, *topic))
}

/// Describes the sync of a log record or of a file.
fn describe_sync(ScriptedDuration { node, label, takes, .. }: &ScriptedDuration) -> String {
    format!("the {takes} sync of {label} on {node}")
}

fn describe_timer(ScriptedDuration { node, label, takes, .. }: &ScriptedDuration) -> String {
    format!("the {takes} delay of the timer {label} on {node}")
}

fn describe_clock(ClockLine { node, .. }: &ClockLine) -> String {
    format!("the clock skew of {node}")
}

#[cfg(test)]
mod tests {
    use super::describe_topic;

    #[test]
    fn a_topic_is_shown_only_if_it_is_a_transaction() {
        assert_eq!(describe_topic("TwoPhaseCommit(participants: 2)", 3), " about t3");
        assert_eq!(describe_topic("Outbox()", (4 << 32) | 1), "");
    }
}
