//! Proposes the faults of a run for a story.
//!
//! ```text
//!   a system           the faults that hit the slice's executions, messages and components
//!   another protocol   hits the cited work ▸ overlaps it in time ▸ precedes it or follows it
//! ```
//!
//! If all faults must be told and they are many, each kind gets one step.

use super::{
    super::{
        screen::format_fault,
        spans::{Downtime, Partition, TimeSpan},
        text::{format_duration, plural},
    },
    CITED, Candidate, Exposure, Faults, Subject,
    activity::{LONG, kind_of},
    and_list,
};
use crate::{
    base::order::Order as _,
    blueprint::architecture::ComponentKind,
    engine::{
        faults::{
            DiskFault, FaultAction,
            script::{DeliveryOutcome, Injection, RandomDecision},
        },
        network::{Endpoint, LossReason},
    },
    report::prelude::*,
};

/// The number of faults that get a step of their own.
const SEPARATE_MAX: usize = 5;
/// The number of different message faults that get a step of their own, among nearby faults.
const MESSAGES_MAX: usize = 2;
/// The distance of a lost message that no attempt of the cited work is known to have sent.
const UNMATCHED: u32 = 4;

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

impl Fault {
    fn hits(&self, exposure: &Exposure) -> bool {
        self.nodes.contains(&exposure.node)
            && self.step.at <= exposure.to
            && self.step.until.is_none_or(|until| exposure.from <= until)
    }
}

pub(super) fn candidates(run: &Run, subject: &Subject, wanted: Faults<'_>) -> Vec<Candidate> {
    let mut faults = all(run);
    if let Faults::Except(unneeded) = wanted {
        remove_unneeded(run, subject, unneeded, &mut faults);
        faults.extend(delays(run, unneeded));
        return summarize(run, faults).into_iter().map(|step| step.at_distance(CITED)).collect();
    }
    faults.extend(slow_messages(run, &|_| true));
    let end = |step: &Step| step.until.filter(|_| step.kind == StepKind::Evidence);
    let steps = || subject.candidates.iter().map(|candidate| &candidate.step);
    let times = || steps().flat_map(|step| [step.at, end(step).unwrap_or(step.at)]);
    let window = times().min().zip(times().max()).unwrap_or((Time::ZERO, Time::MAX));
    let placed = |fault: Fault| {
        let distance = distance(run, subject, window, &fault)?;
        Some((fault.class, fault.step.at_distance(distance)))
    };
    let mut near: Vec<(Class, Candidate)> = faults.into_iter().filter_map(placed).collect();
    // A lossy network loses many messages that do not matter.
    let has_other_cause = near.iter().any(|(class, _)| *class != Class::Message)
        || steps().any(|step| step.kind == StepKind::Missing);
    near.retain(|(_, fault)| !has_other_cause || fault.distance < UNMATCHED);
    near.order_by_key(|(_, fault)| {
        (fault.distance, fault.step.at.as_nanos().abs_diff(window.1.as_nanos()))
    });
    let mut messages = Set::new();
    let mut others = Set::new();
    near.retain(|(class, it)| {
        let (told, room) = match class {
            Class::Message => (&mut messages, MESSAGES_MAX),
            _ => (&mut others, SEPARATE_MAX - 1),
        };
        told.contains(&it.step.text) || told.len() < room && told.insert(it.step.text.clone())
    });
    near.into_iter().map(|(_, candidate)| candidate).collect()
}

fn distance(
    run: &Run,
    subject: &Subject,
    (first, last): (Time, Time),
    fault: &Fault,
) -> Option<u32> {
    let since = fault.step.at;
    let until = fault.step.until.unwrap_or(Time::MAX);
    let role = |node: NodeId| run.catalog.role_of[usize::from(node.0)];
    let is_unanswered = |&(caller, callee, from, to): &(NodeId, NodeId, Time, Time)| {
        fault.nodes.contains(&caller)
            && fault.nodes.iter().any(|node| role(*node) == role(callee))
            && (from..=to).contains(&since)
    };
    let is_hit = |exposure: &Exposure| {
        fault.hits(exposure) && (exposure.includes_links || fault.class != Class::Partition)
    };
    let nearest =
        subject.exposures.iter().filter(|exposure| is_hit(exposure)).map(|hit| hit.distance).min();
    // A service keeps nothing on its disk.
    let is_stateless =
        || fault.nodes.iter().all(|node| kind_of(run, *node) == Some(ComponentKind::Service));
    match fault.class {
        _ if fault.is_moot || last < since && subject.is_complete => None,
        Class::Message if subject.attempts.iter().any(is_unanswered) => Some(2),
        Class::Message => (!run.catalog.is_system() && nearest.is_some()).then_some(UNMATCHED),
        Class::Lasting if is_stateless() && is_disk_fault(run, &fault.step) => None,
        _ if nearest.is_some() => nearest,
        _ if run.catalog.is_system() => None,
        _ => Some(if since <= last && first <= until { 2 } else { 3 }),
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
        is_unneeded_at.get(&fault.step.at) != Some(&true)
            || subject.exposures.iter().any(|exposure| fault.hits(exposure))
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
    all(run).into_iter().filter(is_near).map(|fault| fault.step.at_distance(CITED)).collect()
}

fn all(run: &Run) -> Vec<Fault> {
    let spans = RunSpans::of(run);
    let formatter = EventFormatter::of(run);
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
    let is_sent = |entry: &&TraceEntry| matches!(entry.kind, TraceKind::Send | TraceKind::Reply);
    let sends = run.entries.iter().filter(|_| run.catalog.uses_tcp).filter(is_sent);
    let causes_of_sends: Set<EventId> = sends.map(|entry| entry.cause).collect();
    for entry in &run.entries {
        let message = |fate: &str, ends: (Endpoint, Endpoint)| {
            (Class::Message, message_text(run, &formatter, entry, ends, fate))
        };
        let (class, text) = match entry.kind {
            TraceKind::Disturb => (Class::Lasting, disturbance_text(run, &formatter, entry)),
            TraceKind::Lose(LossReason::Dropped | LossReason::Corrupt) => {
                let is_retransmitted = causes_of_sends.contains(&entry.event);
                let fate =
                    if is_retransmitted { "was lost, and retransmitted" } else { "was lost" };
                message(fate, (entry.who, entry.peer))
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

fn action_of<'r>(run: &'r Run, step: &Step) -> Option<&'r FaultAction> {
    Some(&run.injection(run.entry(step.event?)?)?.what)
}

pub(super) fn is_clock_jump(run: &Run, step: &Step) -> bool {
    matches!(action_of(run, step), Some(FaultAction::JumpClock { .. }))
}

fn is_disk_fault(run: &Run, step: &Step) -> bool {
    matches!(
        action_of(run, step),
        Some(FaultAction::BadDisk { .. } | FaultAction::FailForce { .. })
    )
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

/// Returns a step for each slow message that is wanted.
pub(super) fn slow(run: &Run, is_wanted: &dyn Fn(&TraceEntry) -> bool) -> Vec<Candidate> {
    slow_messages(run, is_wanted).into_iter().map(|fault| fault.step.at_distance(CITED)).collect()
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
            Step { event: Some(entry.event), ..step }.at_distance(CITED)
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
    let node = run.catalog.node(node);
    let is_system = run.catalog.is_system();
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

/// Returns the messages of a system that a fault has delayed for long enough to cause a timeout.
fn slow_messages(run: &Run, is_wanted: &dyn Fn(&TraceEntry) -> bool) -> Vec<Fault> {
    let has_delays = run.rules.iter().any(|rule| rule.class == "delay" && 0 < rule.counts.effects);
    if !has_delays || !run.catalog.is_system() {
        return Vec::new();
    }
    let formatter = EventFormatter::of(run);
    let fault = |decision: &RandomDecision| {
        let RandomDecision::Message(sent, _, DeliveryOutcome::Takes(latencies)) = decision else {
            return None;
        };
        let latency = *latencies.last().filter(|latency| LONG <= **latency)?;
        let entry = run.entry(*sent).filter(|entry| is_wanted(entry))?;
        let fate = format!("took {}", format_duration(latency));
        let text = message_text(run, &formatter, entry, (entry.who, entry.peer), &fate);
        let nodes = nodes_of(run, [entry.who, entry.peer]);
        let step = Step::new(StepKind::Fault, entry.at, nodes.first().copied(), &text);
        let step = Step { event: Some(entry.event), until: Some(entry.at), ..step };
        Some(Fault { class: Class::Message, nodes, step, is_moot: false })
    };
    run.decisions.iter().filter_map(fault).collect()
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
    let mut senders = Set::new();
    let mut receivers = Set::new();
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
            let from = names(&|it| senders.contains(it));
            let to = names(&|it| receivers.contains(it));
            format!("blocked messages from {from} to {to}")
        }
        Some((_, far)) => {
            let near = names(&|it| !far.contains(it));
            let far = names(&|it| far.contains(it));
            format!("separated {near} from {far}")
        }
    };
    let text = format!("a partition {effect} {}", length(span));
    let mut nodes = nodes_of(run, ends());
    // A partition that holds messages loses none.
    if nodes.is_empty() {
        let groups =
            (0..).zip(groups(run, span.since).unwrap_or_default()).take(run.catalog.nodes.len());
        nodes.extend(groups.filter(|(_, group)| **group < u8::MAX).map(|(node, _)| NodeId(node)));
    }
    Fault { is_moot, ..lasting(Class::Partition, nodes, span, &text) }
}

/// Returns the group of each node in the partition that began at this time.
fn groups(run: &Run, at: Time) -> Option<&[u8]> {
    run.decisions.iter().find_map(|decision| match decision {
        RandomDecision::Strike(Injection {
            at: since,
            what: FaultAction::Cut { groups, .. },
            ..
        }) => (*since == at).then_some(&groups[..]),
        _ => None,
    })
}

/// Names the sides of the partition that began at this time.
fn sides(run: &Run, at: Time) -> Option<String> {
    let groups = groups(run, at)?;
    let side = |is_member: fn(u8) -> bool| {
        let members = run.catalog.nodes.iter().zip(groups).filter(|(_, group)| is_member(**group));
        let names: Vec<String> = members.map(|(name, _)| name.clone()).collect();
        (!names.is_empty()).then(|| and_list(&names))
    };
    let near = side(|group| group == 0)?;
    let far = side(|group| 0 < group && group < u8::MAX)?;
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
        let first = times().min().unwrap_or(Time::ZERO);
        let last = times().max();
        let place = if names.is_empty() { "the network".to_owned() } else { and_list(&names) };
        let end = last.unwrap_or(first).as_seconds_text(3);
        let text = format!("{kind} hit {place}, the last at {end}");
        steps.push(Step { until: last, ..Step::new(StepKind::Fault, first, None, &text) });
    }
    steps
}
