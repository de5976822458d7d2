//! Describes the faults of a run for charts: which node, what happened, and for how long.
//!
//! ```text
//!   trace entries ──▶ "w1 paused for 600ms" · "Changed message (a -> b) lost"
//! ```
//!
//! Limits: a slowdown is shown only at its start, and another fault of a disk at its first effect.
//! Of the messages that a fault rule delays or duplicates, only the first is known.

use crate::{
    base::order::Order as _,
    engine::{faults::FaultClass, network::LossReason},
    report::{prelude::*, story::disk_effects, text::format_duration},
    scenario::run::RuleReport,
};

/// An injected fault.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fault {
    pub(super) since: Time,
    /// `None` for an instant, and `Time::MAX` for a fault that never ends.
    pub(super) until: Option<Time>,
    pub(super) text: String,
    pub(super) scope: Scope,
}

/// What a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Partition,
    Node(NodeId),
    /// A message, with the time of its last delivery.
    Delivery(Time),
    Other,
}

/// Returns the faults of a run, by start time.
pub(super) fn of(run: &Run, spans: &RunSpans) -> Vec<Fault> {
    let period = |what: String, since: Time, until: Option<Time>, scope| {
        let length = until.map(|until| format_duration(until.saturating_since(since)));
        let text = length.map_or(format!("{what} until the end"), |it| format!("{what} for {it}"));
        Fault { since, until: Some(until.unwrap_or(Time::MAX)), text, scope }
    };
    let mut faults = Vec::new();
    for span in &spans.partitions {
        let what = "network partition".to_owned();
        faults.push(period(what, span.since, span.until, Scope::Partition));
    }
    // A crash during a recovery continues the band of the crash before it.
    let mut crashes: Vec<_> = spans.down.iter().collect();
    crashes.order_by_key(|span| (span.subject.node, span.since));
    let outages = crashes.chunk_by(|one, next| {
        one.subject.node == next.subject.node && one.until == Some(next.since)
    });
    for outage in outages {
        let node = outage[0].subject.node;
        let since = outage[0].since;
        let until = outage[outage.len() - 1].until;
        let what = format!("{} down", node_name(run, node));
        let mut fault = period(what, since, until, Scope::Node(node));
        if until == Some(since) {
            fault.text = format!("{} restarted", node_name(run, node));
        }
        if let count @ 2.. = outage.len() {
            fault.text += &format!(" ({count} crashes)");
        }
        if let Some(loss) = outage.iter().map(|it| &it.subject.data_loss).find(|it| !it.is_empty())
        {
            fault.text += &format!(", {loss}");
        }
        faults.push(fault);
    }
    for span in &spans.paused {
        let what = format!("{} paused", node_name(run, span.subject));
        faults.push(period(what, span.since, span.until, Scope::Node(span.subject)));
    }
    faults.extend(run.entries.iter().filter_map(|entry| instant(run, entry)));
    let mut classes = run.rules.iter().filter_map(RuleReport::fault_class);
    if classes.any(|class| matches!(class, FaultClass::Delay | FaultClass::Duplicate)) {
        let effects = run.signals.iter().filter(|signal| signal.what == SignalKind::Disturbed);
        let effects = effects.take(MESSAGE_FAULTS_MAX);
        faults.extend(effects.filter_map(|signal| delayed_message(run, signal.event)));
    }
    faults.order();
    faults
}

/// Returns a node's name, with its role if the name is a single letter: `coordinator c`.
fn node_name(run: &Run, node: NodeId) -> String {
    let catalog = &run.catalog;
    let name = run.catalog.node(node);
    match catalog.role_of.get(usize::from(node.0)) {
        Some(role) if name.len() == 1 => format!("{} {name}", catalog.roles[usize::from(*role)]),
        _ => name.to_owned(),
    }
}

/// Bounds the work, because each message fault scans the trace for its deliveries.
const MESSAGE_FAULTS_MAX: usize = 32;

fn instant(run: &Run, entry: &TraceEntry) -> Option<Fault> {
    let effect = (entry.kind == TraceKind::Disturb).then(|| disk_effects(run, entry));
    let effect_at = effect.and_then(|effects| Some(effects.first()?.at));
    let text = match entry.kind {
        TraceKind::Lose(LossReason::Dropped | LossReason::Corrupt) => {
            format!("{} lost", message(run, entry))
        }
        TraceKind::Disturb => {
            let class = run.rules.get(usize::from(entry.label))?.fault_class()?;
            let what = match class {
                FaultClass::Slow => "slows down",
                FaultClass::StallDisk => "disk stalls",
                FaultClass::FailForce if effect_at.is_some() => "sync fails",
                FaultClass::FailForce => "next sync fails",
                FaultClass::Lie => "disk acknowledges sync without persisting",
                FaultClass::FullDisk => "disk full",
                FaultClass::SlowDisk => "disk slows down",
                FaultClass::Rot => "bit rot on disk",
                FaultClass::Misdirect => "misdirected disk write",
                FaultClass::JumpClock => "clock jumps",
                FaultClass::Crash
                | FaultClass::Wipe
                | FaultClass::ProcessCrash
                | FaultClass::Pause
                | FaultClass::Cut
                | FaultClass::SlowLink
                | FaultClass::Lose
                | FaultClass::Delay
                | FaultClass::Duplicate => class.label(),
            };
            format!("{}: {what}", run.catalog.endpoint(entry.who))
        }
        _ => return None,
    };
    Some(Fault { since: effect_at.unwrap_or(entry.at), until: None, text, scope: Scope::Other })
}

/// Describes the message that a fault rule delayed or duplicated when `event` was the latest event.
fn delayed_message(run: &Run, event: EventId) -> Option<Fault> {
    let later = &run.entries[run.entries.partition_point(|entry| entry.event < event)..];
    let is_other_fault = |entry: &TraceEntry| {
        use TraceKind::{Crash, Cut, Disturb, Heal, Lose, Mend, Pause, Resume};
        matches!(entry.kind, Crash | Cut | Disturb | Heal | Lose(_) | Mend | Pause | Resume)
    };
    if later.iter().take(2).any(is_other_fault) {
        return None;
    }
    // A rule fires just before or just after the send is traced.
    let sends = later.iter().take(2).filter(|entry| entry.kind == TraceKind::Send);
    let deliveries = sends.filter_map(|send| {
        let is_delivery =
            |it: &&TraceEntry| it.kind == TraceKind::Deliver && it.cause == send.event;
        let deliveries = later.iter().filter(is_delivery);
        Some((deliveries.clone().count(), deliveries.map(|it| it.at).max()?, send))
    });
    let (count, arrival, send) = deliveries.max_by_key(|it| (it.0, it.1))?;
    let what = match count {
        1 => {
            format!("delayed: arrives after {}", format_duration(arrival.saturating_since(send.at)))
        }
        _ => format!("delivered {count} times"),
    };
    let text = format!("{} {what}", message(run, send));
    Some(Fault { since: send.at, until: None, text, scope: Scope::Delivery(arrival) })
}

fn message(run: &Run, entry: &TraceEntry) -> String {
    let catalog = &run.catalog;
    let is_between_nodes = usize::from(entry.who.0.max(entry.peer.0)) < catalog.nodes.len();
    let name = catalog.messages.names().get(usize::from(entry.label)).filter(|_| is_between_nodes);
    let name = name.map_or_else(String::new, |name| format!("{name} "));
    let from = catalog.endpoint(entry.who);
    let to = catalog.endpoint(entry.peer);
    format!("{name}message ({from} -> {to})")
}
