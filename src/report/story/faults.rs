//! Proposes the faults of a run for a story, weighted by their closeness to its subject.
//!
//! ```text
//!   interrupts the work ▸ overlaps it in time ▸ precedes it ▸ follows it, if the outcome was open
//! ```
//!
//! A service has no state, so its crash counts only if it interrupts the work or leaves an event
//! unread. If all faults must be told and they are many, each kind gets one step.

use super::{
    super::{
        screen::format_fault,
        spans::{Downtime, Partition, TimeSpan},
        text::{format_duration, plural},
    },
    Candidate, Faults, Subject, and_list,
};
use crate::{
    blueprint::architecture::ComponentKind,
    engine::{
        faults::{
            DiskFault, FaultAction,
            script::{Injection, RandomDecision},
        },
        network::{Endpoint, LossReason},
    },
    report::prelude::*,
};

/// The number of faults that get a step of their own.
const SEPARATE_MAX: usize = 5;
/// The number of different message faults that get a step of their own, among nearby faults.
const MESSAGES_MAX: usize = 2;
/// The weight of a fault that the failure needs. It exceeds that of a cited event.
const NEEDED: u8 = 110;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Crash,
    Pause,
    Partition,
    /// A fault of a clock, a disk or a node's speed, whose effect may come much later.
    Lasting,
    Message,
}

struct Fault {
    class: Class,
    nodes: Vec<NodeId>,
    step: Step,
    /// Whether it only blocked messages to nodes that were down.
    is_moot: bool,
}

pub(super) fn candidates(run: &Run, subject: &Subject, wanted: Faults<'_>) -> Vec<Candidate> {
    let mut faults = all(run);
    if let Faults::Except(unneeded) = wanted {
        remove_unneeded(run, subject, unneeded, &mut faults);
        faults.extend(delays(run, unneeded));
        return summarize(run, faults).into_iter().map(|step| step.weighing(NEEDED)).collect();
    }
    let relevant = subject.candidates.iter().filter(|it| super::WEIGHT_MIN <= it.weight);
    let end = |step: &Step| step.until.filter(|_| step.kind == StepKind::Evidence);
    let times =
        || relevant.clone().flat_map(|it| [it.step.at, end(&it.step).unwrap_or(it.step.at)]);
    let window = times().min().zip(times().max()).unwrap_or((Time::ZERO, Time::MAX));
    let mut weighed: Vec<(Class, Candidate)> = Vec::new();
    for fault in faults {
        let weight = weight(run, subject, window, &fault);
        weighed.push((fault.class, fault.step.weighing(weight)));
    }
    weighed.retain(|(_, it)| 0 < it.weight);
    // A lossy network loses many messages that do not matter.
    let has_other_cause = weighed.iter().any(|(class, _)| *class != Class::Message)
        || subject.candidates.iter().any(|it| it.step.kind == StepKind::Missing);
    weighed.retain(|(_, it)| !has_other_cause || 60 <= it.weight);
    // The closest faults are the likeliest causes.
    weighed.sort_by_key(|(_, it)| {
        (std::cmp::Reverse(it.weight), it.step.at.as_nanos().abs_diff(window.1.as_nanos()))
    });
    let (mut messages, mut others) = (Set::new(), Set::new());
    weighed.retain(|(class, it)| {
        let (told, room) = match class {
            Class::Message => (&mut messages, MESSAGES_MAX),
            _ => (&mut others, SEPARATE_MAX - 1),
        };
        told.contains(&it.step.text) || told.len() < room && told.insert(it.step.text.clone())
    });
    weighed.into_iter().map(|(_, candidate)| candidate).collect()
}

fn weight(run: &Run, subject: &Subject, (first, last): (Time, Time), fault: &Fault) -> u8 {
    let (since, until) = (fault.step.at, fault.step.until.unwrap_or(Time::MAX));
    let is_hit = |&(node, from, to): &(NodeId, Time, Time)| {
        fault.nodes.contains(&node) && since <= to && from <= until
    };
    let is_service =
        |node: &NodeId| super::system::kind_of(run, *node) == Some(ComponentKind::Service);
    let role = |node: NodeId| run.catalog.role_of[usize::from(node.0)];
    let is_replica = |node: &NodeId| {
        let peers = run.catalog.role_of.iter().filter(|it| **it == role(*node));
        !is_service(node) && 1 < peers.count()
    };
    let is_unanswered = |&(caller, callee, from, to): &(NodeId, NodeId, Time, Time)| {
        fault.nodes.contains(&caller)
            && fault.nodes.iter().any(|node| role(*node) == role(callee))
            && (from..=to).contains(&since)
    };
    match fault.class {
        _ if fault.is_moot || last < since && subject.is_complete => 0,
        Class::Message if subject.attempts.iter().any(is_unanswered) => 86,
        Class::Message if !run.catalog.is_system() && subject.work.iter().any(is_hit) => 56,
        Class::Message => 0,
        _ if subject.work.iter().any(is_hit) => 94,
        Class::Crash | Class::Pause if fault.nodes.iter().all(is_service) => {
            if subject.concerns_delivery && first <= until { 76 } else { 0 }
        }
        _ if since <= last && first <= until => 88,
        // Only replicas still differ after a partition or a pause of a system.
        Class::Partition | Class::Pause
            if run.catalog.is_system() && until < first && !fault.nodes.iter().any(is_replica) =>
        {
            0
        }
        _ if since <= last => 70,
        _ => 68,
    }
}

/// Removes the faults of unneeded rules. One that hits the work stays: without it, the run may fail
/// elsewhere in the same way.
fn remove_unneeded(run: &Run, subject: &Subject, unneeded: &[usize], faults: &mut Vec<Fault>) {
    let mut is_unneeded_at = Table::<Time, bool>::new();
    for decision in &run.decisions {
        if let RandomDecision::Strike(Injection { at, rule, .. }) = decision {
            *is_unneeded_at.or_insert_with(*at, || true) &= unneeded.contains(&usize::from(*rule));
        }
    }
    faults.retain(|fault| {
        let (since, until) = (fault.step.at, fault.step.until.unwrap_or(Time::MAX));
        let is_hit = |&(node, from, to): &(NodeId, Time, Time)| {
            fault.nodes.contains(&node) && since <= to && from <= until
        };
        is_unneeded_at.get(&since) != Some(&true) || subject.work.iter().any(is_hit)
    });
}

/// Returns the faults at these nodes within a period.
pub(super) fn during(run: &Run, nodes: &[NodeId], (first, last): (Time, Time)) -> Vec<Candidate> {
    let is_near = |fault: &Fault| {
        fault.class != Class::Message
            && fault.nodes.iter().any(|node| nodes.contains(node))
            && fault.step.at <= last
            && fault.step.until.is_none_or(|until| first <= until)
    };
    all(run).into_iter().filter(is_near).map(|fault| fault.step.weighing(NEEDED)).collect()
}

fn all(run: &Run) -> Vec<Fault> {
    let (spans, formatter) = (RunSpans::of(run), EventFormatter::of(run));
    let mut faults = Vec::new();
    for down in &spans.down {
        faults.push(lasting(Class::Crash, vec![down.subject.node], down, &crash_text(run, down)));
    }
    for pause in &spans.paused {
        let text = format!("{} was paused {}", run.catalog.node(pause.subject), length(pause));
        faults.push(lasting(Class::Pause, vec![pause.subject], pause, &text));
    }
    let is_cut = |entry: &&TraceEntry| entry.kind == TraceKind::Lose(LossReason::Cut);
    let blocked: Vec<&TraceEntry> = run.entries.iter().filter(is_cut).collect();
    faults.extend(spans.partitions.iter().map(|span| partition(run, span, &blocked, &spans)));
    let has_duplicates =
        run.rules.iter().any(|it| it.class == "duplicate" && 0 < it.counts.effects);
    for entry in &run.entries {
        let message = |fate: &str, ends: (Endpoint, Endpoint)| {
            (Class::Message, message_text(run, &formatter, entry, ends, fate))
        };
        let (class, text) = match entry.kind {
            TraceKind::Disturb => (Class::Lasting, disturbance_text(run, &formatter, entry)),
            TraceKind::Lose(LossReason::Dropped | LossReason::Corrupt) => {
                message("was lost", (entry.who, entry.peer))
            }
            // A client's own retry also has the cause of its first attempt.
            TraceKind::Deliver if formatter.is_client(entry.peer) && !has_duplicates => continue,
            TraceKind::Deliver if formatter.is_duplicate(entry.event) => {
                message("arrived again", (entry.peer, entry.who))
            }
            _ => continue,
        };
        let nodes = nodes_of(run, [entry.who, entry.peer]);
        let step = Step::new(StepKind::Fault, entry.at, nodes.first().copied(), &text);
        let until = (class == Class::Message).then_some(entry.at);
        let step = Step { event: Some(entry.event), until, ..step };
        faults.push(Fault { class, nodes, step, is_moot: false });
    }
    faults
}

pub(super) fn is_clock_jump(run: &Run, step: &Step) -> bool {
    let entries = run.entries.iter().filter(|entry| Some(entry.event) == step.event);
    let mut injections = entries.filter_map(|entry| run.injection(entry));
    injections.any(|injection| matches!(injection.what, FaultAction::JumpClock { .. }))
}

fn disturbance_text(run: &Run, formatter: &EventFormatter<'_>, entry: &TraceEntry) -> String {
    let node = formatter.name(entry.who);
    match run.injection(entry).map(|injection| &injection.what) {
        Some(FaultAction::JumpClock { by, .. }) => format!("{node}'s clock jumped by {by}"),
        Some(FaultAction::BadDisk { how: DiskFault::Lies, .. }) => {
            format!("{node}'s disk began to acknowledge fsyncs without persisting the data")
        }
        _ => format!("{node}: {}", formatter.describe(entry)),
    }
}

/// Returns a step for each lost message that is wanted, whatever lost it.
pub(super) fn lost(run: &Run, is_wanted: &dyn Fn(&TraceEntry) -> bool) -> Vec<Candidate> {
    let formatter = EventFormatter::of(run);
    let step = |entry: &TraceEntry| {
        let TraceKind::Lose(reason) = entry.kind else { return None };
        let fate = match reason {
            LossReason::Dropped | LossReason::Corrupt => "was lost",
            LossReason::Cut => "was blocked by a partition",
            LossReason::Dead => "was lost, because its receiver was down",
            LossReason::Overflow => "was lost, because its receiver's inbox was full",
        };
        is_wanted(entry).then(|| {
            let text = message_text(run, &formatter, entry, (entry.who, entry.peer), fate);
            let node = nodes_of(run, [entry.who]).pop();
            let step = Step::new(StepKind::Fault, entry.at, node, &text);
            Step { event: Some(entry.event), ..step }.weighing(NEEDED)
        })
    };
    run.entries.iter().filter_map(step).collect()
}

fn message_text(
    run: &Run,
    formatter: &EventFormatter<'_>,
    entry: &TraceEntry,
    (from, to): (Endpoint, Endpoint),
    fate: &str,
) -> String {
    let is_request = formatter.is_client(from) || formatter.is_client(to);
    let label = run.catalog.messages.names().get(usize::from(entry.label));
    let label = label.filter(|_| !is_request).map_or("a message", String::as_str);
    format!("{label} from {} to {} {fate}", formatter.name(from), formatter.name(to))
}

fn crash_text(run: &Run, down: &TimeSpan<Downtime>) -> String {
    let Downtime { node, next_step, ref forcing, ref data_loss, is_planned, .. } = down.subject;
    let (node, is_system) = (run.catalog.node(node), run.catalog.is_system());
    // A system's story names the interrupted action in a step of its own.
    let moment = match next_step.filter(|step| !is_system && !run.catalog.is_omitted(*step)) {
        Some(step) => format!(" just before step {}", run.catalog.step(step)),
        None if forcing.is_some() => " during an fsync".to_owned(),
        None => String::new(),
    };
    let event = match (is_planned, data_loss.is_empty()) {
        (true, _) => format!("was {data_loss}"),
        (false, true) => format!("crashed{moment}"),
        (false, false) => format!("crashed{moment}, {data_loss},"),
    };
    match down.until.map(|until| until.saturating_since(down.since)) {
        None => format!("{node} {event} and never restarted"),
        Some(time) if time.is_zero() => format!("{node} {event} and restarted at once"),
        Some(time) => format!("{node} {event} and was down for {}", format_duration(time)),
    }
}

/// Returns the faults that only delay messages. The trace has no entries for them.
fn delays(run: &Run, unneeded: &[usize]) -> impl Iterator<Item = Fault> {
    let is_delay = |class| matches!(class, "delay" | "slow_link");
    let rules = run.rules.iter().enumerate().filter(move |(index, it)| {
        is_delay(it.class) && 0 < it.counts.effects && !unneeded.contains(index)
    });
    rules.map(|(_, rule)| {
        let text = format!("during the run, the fault {}", format_fault(rule));
        let step = Step::new(StepKind::Fault, Time::ZERO, None, &text);
        Fault { class: Class::Message, nodes: Vec::new(), step, is_moot: false }
    })
}

fn nodes_of(run: &Run, endpoints: impl IntoIterator<Item = Endpoint>) -> Vec<NodeId> {
    let is_node = |endpoint: &Endpoint| usize::from(endpoint.0) < run.catalog.nodes.len();
    endpoints.into_iter().filter(is_node).map(|endpoint| NodeId(endpoint.0)).collect()
}

fn lasting<T>(class: Class, nodes: Vec<NodeId>, span: &TimeSpan<T>, text: &str) -> Fault {
    let node = nodes.first().copied().filter(|_| class != Class::Partition);
    let step = Step { until: span.until, ..Step::new(StepKind::Fault, span.since, node, text) };
    Fault { class, nodes, step, is_moot: false }
}

fn length<T>(span: &TimeSpan<T>) -> String {
    span.until.map_or("until the end".to_owned(), |until| {
        format!("for {}", format_duration(until.saturating_since(span.since)))
    })
}

/// Describes a partition by the messages that it blocked.
fn partition(
    run: &Run,
    span: &TimeSpan<Partition>,
    blocked: &[&TraceEntry],
    spans: &RunSpans,
) -> Fault {
    let begun = &blocked[blocked.partition_point(|entry| entry.at < span.since)..];
    let own = begun.iter().take_while(|entry| span.until.is_none_or(|until| entry.at <= until));
    let (mut senders, mut receivers) = (Set::new(), Set::new());
    let mut neighbours = Table::<Endpoint, Set<Endpoint>>::new();
    let is_down = |entry: &&TraceEntry| {
        let mut crashes = spans.down.iter().filter(|it| it.subject.node.0 == entry.peer.0);
        crashes.any(|it| it.since <= entry.at && it.until.is_none_or(|until| entry.at < until))
    };
    let is_moot = own.clone().next().is_some() && own.clone().all(is_down);
    for entry in own {
        senders.insert(entry.who);
        receivers.insert(entry.peer);
        neighbours.entry_or_default(entry.who).insert(entry.peer);
        neighbours.entry_or_default(entry.peer).insert(entry.who);
    }
    let ends = || neighbours.iter().map(|(end, _)| *end);
    let names = |is_member: &dyn Fn(&Endpoint) -> bool| {
        and_list(&ends().filter(is_member).map(|end| run.catalog.endpoint(end)).collect::<Vec<_>>())
    };
    let effect = match neighbours.iter().max_by_key(|(_, others)| others.len()) {
        None => {
            sides(run, span.since).unwrap_or_else(|| format!("(`{}`) lasted", span.subject.rule))
        }
        Some(_) if senders.iter().all(|sender| !receivers.contains(sender)) => {
            let (from, to) =
                (names(&|it| senders.contains(it)), names(&|it| receivers.contains(it)));
            format!("blocked messages from {from} to {to}")
        }
        Some((_, far)) => {
            let (near, far) = (names(&|it| !far.contains(it)), names(&|it| far.contains(it)));
            format!("separated {near} from {far}")
        }
    };
    let text = format!("a partition {effect} {}", length(span));
    Fault { is_moot, ..lasting(Class::Partition, nodes_of(run, ends()), span, &text) }
}

/// Names the sides of the partition that began at this time. One that holds messages loses none.
fn sides(run: &Run, at: Time) -> Option<String> {
    let groups = run.decisions.iter().find_map(|decision| match decision {
        RandomDecision::Strike(Injection {
            at: since,
            what: FaultAction::Cut { groups, .. },
            ..
        }) => (*since == at).then_some(groups),
        _ => None,
    })?;
    let side = |is_member: fn(u8) -> bool| {
        let members = run.catalog.nodes.iter().zip(groups).filter(|(_, group)| is_member(**group));
        let names: Vec<String> = members.map(|(name, _)| name.clone()).collect();
        (!names.is_empty()).then(|| and_list(&names))
    };
    let (near, far) = (side(|group| group == 0)?, side(|group| 0 < group && group < u8::MAX)?);
    Some(format!("separated {near} from {far}"))
}

/// Returns steps that cover all faults. The most frequent kinds are merged until the steps fit.
fn summarize(run: &Run, faults: Vec<Fault>) -> Vec<Step> {
    let mut classes = Table::<Class, Vec<Fault>>::new();
    let mut count = faults.len();
    faults.into_iter().for_each(|fault| classes.entry_or_default(fault.class).push(fault));
    let mut groups: Vec<&Vec<Fault>> = classes.iter().map(|(_, group)| group).collect();
    groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
    let mut steps = Vec::new();
    for group in groups {
        if count <= SEPARATE_MAX || group.len() == 1 {
            steps.extend(group.iter().map(|fault| fault.step.clone()));
            continue;
        }
        count -= group.len() - 1;
        let mut nodes = Set::new();
        group.iter().flat_map(|fault| &fault.nodes).for_each(|node| _ = nodes.insert(*node));
        let names: Vec<String> = nodes.iter().map(|node| run.catalog.name(*node)).collect();
        let kind = match group[0].class {
            Class::Crash => format!("{} crashes or restarts", group.len()),
            Class::Pause => plural(group.len() as u64, "pause"),
            Class::Partition => plural(group.len() as u64, "partition"),
            Class::Lasting => plural(group.len() as u64, "clock or disk fault"),
            Class::Message => plural(group.len() as u64, "message fault"),
        };
        let times = || group.iter().map(|fault| fault.step.at);
        let (first, last) = (times().min().unwrap_or(Time::ZERO), times().max());
        let place = if names.is_empty() { "the network".to_owned() } else { and_list(&names) };
        let end = last.unwrap_or(first).as_seconds_text(3);
        let text = format!("{kind} hit {place}, the last at {end}");
        steps.push(Step { until: last, ..Step::new(StepKind::Fault, first, None, &text) });
    }
    steps
}
