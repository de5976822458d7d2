//! The steps that a story requires beside those of its slice: the faults and requests of a script, the
//! faults that `why` kept, or those of a run that has few.
//!
//! ```text
//!   shrink, why ──▶ what the failure needs ──▶ required steps
//! ```
//!
//! One run does not show every dependency: a request may only shift the timing of another. If there are
//! many such steps, each kind gets one line.

use super::{and_list, events::Wording, selection::Candidate, step::Shape};
use crate::{
    engine::faults::FaultClass,
    engine::faults::script::{RandomDecision, TrafficKind},
    report::{
        causality::{
            LONG,
            faults::{Fault, FaultKind},
            graph::Vertex,
        },
        prelude::*,
        screen::format_fault,
        text::format_duration,
    },
    scenario::run::RuleReport,
};

/// The number of faults of one kind, or of requests, that each get a step.
const SEPARATE_MAX: usize = 12;
/// A run with no more faults than these usually has them from its scenario, whose author expects
/// each to matter. Their lines still leave the story on one screen.
const FEW: usize = 3;

/// Returns the faults of a run that has few. If only a lossy network makes them many, it returns the
/// faults of nodes and links.
pub(super) fn few_faults(wording: &Wording<'_>) -> Vec<Candidate> {
    let count = wording.faults.all.iter().filter(|fault| !fault.is_consequence()).count();
    if count <= FEW {
        return faults(wording, &[]);
    }

    let injections: u64 = wording.run.rules.iter().map(|rule| rule.counts.fired).sum();
    if FEW < wording.faults.lasting().count().max(injections as usize) {
        return Vec::new();
    }
    wording.faults.lasting().map(|(vertex, fault)| fault_step(wording, vertex, fault)).collect()
}

/// Returns all faults, apart from those of the rules with these indexes.
pub(super) fn faults(wording: &Wording<'_>, unneeded: &[usize]) -> Vec<Candidate> {
    let run = wording.run;
    let is_unneeded_at = times_of_rules(run, unneeded);
    let mut kinds = Table::<&str, Vec<(Vertex, &Fault<'_>)>>::new();
    for (index, fault) in wording.faults.all.iter().enumerate() {
        if !fault.is_consequence() && is_unneeded_at.get(&fault.entry.at) != Some(&true) {
            kinds.entry_or_default(plural_name(&fault.kind)).push((Vertex::Fault(index), fault));
        }
    }

    let mut steps = delay_rules(wording, unneeded);
    for (kind, faults) in kinds {
        if faults.len() <= SEPARATE_MAX {
            steps.extend(faults.iter().map(|(vertex, fault)| fault_step(wording, *vertex, fault)));
            continue;
        }
        let nodes: Set<NodeId> = faults.iter().flat_map(|(_, it)| &it.nodes).copied().collect();
        let names: Vec<String> = nodes.iter().map(|node| run.catalog.name(*node)).collect();
        let place = if names.is_empty() { "the network".to_owned() } else { and_list(&names) };
        let times: Vec<Time> = faults.iter().map(|(_, fault)| fault.entry.at).collect();
        let step = summary(&format!("{} {kind} hit {place}", faults.len()), &times);
        steps.push(Candidate::new(None, step.of_kind(StepKind::Fault)).required());
    }
    steps
}

fn fault_step(wording: &Wording<'_>, vertex: Vertex, fault: &Fault<'_>) -> Candidate {
    let mut candidate = Candidate::new(Some(vertex), wording.fault_step(fault)).required();
    // The slice may tell a duplicate as a message that arrived again.
    if fault.kind == FaultKind::Duplicate {
        candidate.vertices.push(Vertex::Message(fault.entry.event));
    }
    candidate
}

/// Returns, for each time at which a fault was injected, whether only these rules injected one.
fn times_of_rules(run: &Run, rules: &[usize]) -> Table<Time, bool> {
    let mut times = Table::new();
    for decision in &run.decisions {
        if let RandomDecision::Strike(strike) = decision {
            *times.or_insert_with(strike.at, || true) &= rules.contains(&strike.rule.into());
        }
    }
    times
}

const fn plural_name(kind: &FaultKind) -> &'static str {
    match kind {
        FaultKind::Crash(_) => "crashes or restarts",
        FaultKind::Pause => "pauses",
        FaultKind::Partition(_) => "partitions",
        FaultKind::Clock | FaultKind::Disk | FaultKind::Slowdown => {
            "faults of clocks, disks or speed"
        }
        FaultKind::Loss(_) | FaultKind::Duplicate | FaultKind::Delay(_) => "message faults",
    }
}

/// Returns the rules that only delay messages a little. The trace has no entries for them.
pub(super) fn delay_rules(wording: &Wording<'_>, unneeded: &[usize]) -> Vec<Candidate> {
    let has_long_delay = wording.faults.all.iter().any(|it| matches!(it.kind, FaultKind::Delay(_)));
    let mut steps = Vec::new();
    let rules = &wording.run.rules;
    let unneeded: Vec<&String> = unneeded.iter().map(|index| &rules[*index].id).collect();
    for rule in &RuleReport::merge_parts(rules) {
        let class = rule.fault_class();
        let is_untold = class == Some(FaultClass::SlowLink)
            || class == Some(FaultClass::Delay) && !has_long_delay;
        if is_untold && 0 < rule.counts.effects && !unneeded.contains(&&rule.id) {
            let text = format!("during the run, the fault {}", format_fault(rule));
            let step = Step::new(None, &text, Shape::Band.mark(Time::ZERO, &text));
            steps.push(Candidate::new(None, step.of_kind(StepKind::Fault)).required());
        }
    }
    steps
}

/// Returns one step for the timers and the short latencies that a script decides. The trace does not
/// mark them, and only a long latency is a fault of its own.
pub(super) fn scripted_delays(run: &Run) -> Option<Candidate> {
    let catalog = &run.catalog;
    let mut delays = Vec::new();
    for (node, label, delay) in &run.details.scripted_timers {
        let timer = &catalog.timers.names()[usize::from(*label)];
        let node = catalog.node(*node);
        delays.push(format!("{} for {node}'s timer {timer}", format_duration(*delay)));
    }
    for (key, latency) in run.details.scripted_latencies.iter().filter(|it| it.1 < LONG) {
        let message = match key.carried {
            TrafficKind::Message(label) => &catalog.messages.names()[usize::from(label)],
            TrafficKind::Request => "a request",
            TrafficKind::Reply => "a response",
        };
        let [from, to] = [key.from, key.to].map(|end| catalog.endpoint(end));
        delays.push(format!("{} for {message} from {from} to {to}", format_duration(*latency)));
    }
    if delays.is_empty() {
        return None;
    }
    let text = format!("the script sets a delay of {}", and_list(&delays));
    let step = Step::new(None, &text, Shape::Band.mark(Time::ZERO, &text));
    Some(Candidate::new(None, step.of_kind(StepKind::Fault)).required())
}

/// Returns a step for each request: the nearest of the `offered` ones that belongs to it, or its call.
pub(super) fn requests(wording: &Wording<'_>, offered: &[Candidate]) -> Vec<Candidate> {
    let calls = &wording.run.history;
    if SEPARATE_MAX < calls.len() {
        let times: Vec<Time> = calls.iter().map(|call| call.invoked_at).collect();
        let text = format!("the clients sent {} requests", calls.len());
        return vec![Candidate::new(None, summary(&text, &times)).required()];
    }

    let mut steps = Vec::new();
    for (index, call) in calls.iter().enumerate() {
        let own = offered.iter().filter(|it| it.step.operation == Some(call.op));
        let step = match own.filter(|it| !it.vertices.is_empty()).min_by_key(|it| it.distance()) {
            Some(nearest) => nearest.clone(),
            None => Candidate::new(Some(Vertex::Call(index)), wording.call_step(call)),
        };
        steps.push(step.required());
    }
    steps
}

/// Returns one step for events at these times, which are in order.
fn summary(text: &str, times: &[Time]) -> Step {
    let last = times[times.len() - 1];
    let text = format!("{text}, the last at {}", last.as_seconds_text(3));
    Step { until: Some(last), ..Step::new(None, &text, Shape::Band.mark(times[0], &text)) }
}
