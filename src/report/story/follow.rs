//! Lists the work on one key, such as `order=8`.
//!
//! ```text
//!   named events with that field ─┐
//!   a system's work on it ────────┼─▶ fold repeats ──▶ steps
//!   its lost messages ────────────┤
//!   faults at those nodes ────────┘
//! ```
//!
//! Limits: faults after the last step are left out. A system's lost message is recognized by its
//! ends and its time, so it may belong to a concurrent call.

use super::{
    Key,
    events::Wording,
    selection::{Candidate, fold, merge},
};
use crate::{
    base::{fields::Fields, symbol::Symbol},
    causality::{
        faults::{FaultKind, Faults},
        graph::{Place, Vertex},
        system::activity::{Activity, Event, role_of},
    },
    checkers::rules::Events as _,
    report::prelude::*,
};

/// Returns the steps that concern a key, in the order of time.
pub(crate) fn follow(run: &Run, key: &Key) -> Vec<Step> {
    let faults = Faults::of(run);
    let wording = Wording::of(run, &faults);
    let work_on = |key: &Key| match run.catalog.architecture() {
        Some(_) => of_system(&wording, key),
        None => of_events(&wording, key),
    };
    let mut candidates =
        key.readings().iter().map(work_on).find(|work| !work.is_empty()).unwrap_or_default();

    let nodes: Set<NodeId> = candidates.iter().filter_map(|it| it.step.node).collect();
    let times = || candidates.iter().map(|it| it.step.at);
    if let Some((first, last)) = times().min().zip(times().max()) {
        for (vertex, fault) in faults.lasting() {
            if fault.overlaps(&(first..=last)) && fault.nodes.iter().any(|it| nodes.contains(it)) {
                candidates.push(Candidate::new(Some(vertex), wording.fault_step(fault)));
            }
        }
    }
    merge(run, &fold(candidates))
}

/// Returns the lost and slow messages among the wanted ones.
fn message_faults(
    wording: &Wording<'_>,
    is_wanted: &dyn Fn(&TraceEntry) -> bool,
) -> Vec<Candidate> {
    (wording.faults.of_messages(Time::ZERO..=Time::MAX))
        .filter(|(_, fault)| fault.kind != FaultKind::Duplicate && is_wanted(fault.entry))
        .map(|(vertex, fault)| Candidate::new(Some(vertex), wording.fault_step(fault)))
        .collect()
}

fn of_events(wording: &Wording<'_>, key: &Key) -> Vec<Candidate> {
    let run = wording.run;
    let events = run.named_events();
    let has_key = |event: &u32| {
        events
            .fields(*event)
            .iter()
            .any(|(name, value)| *name == key.name && value.to_string() == key.value)
    };
    let step = |event| Candidate::new(None, wording.cited_step(&events.cite(event)));
    let own: Vec<_> = events.indices().filter(has_key).map(step).collect();
    let told: Set<EventId> = own.iter().filter_map(|it| it.step.event).collect();
    let calls = run.history.iter().filter(|call| told.contains(&call.invoked));
    let operations: Set<_> = calls.map(|call| call.op).collect();
    let is_own = |entry: &TraceEntry| {
        let fields = run.details().fields(entry.event);
        let mut numbers = fields.into_iter().flat_map(|fields| fields.numbers(&key.name));
        numbers.any(|number| number.to_string() == key.value)
            || run.operation(entry).is_some_and(|op| operations.contains(&op))
    };
    // A key that no event has is reported as unknown.
    let lost = if own.is_empty() { Vec::new() } else { message_faults(wording, &is_own) };
    [own, lost].concat()
}

fn of_system(wording: &Wording<'_>, key: &Key) -> Vec<Candidate> {
    let run = wording.run;
    let activity = Activity::of(run);
    let name = Symbol::new(&key.name);
    let matches = |fields: &Fields| fields.get(name).map(|value| value.to_string() == key.value);
    let has_key = |event: &&Event| event.get(name).is_some_and(|it| it.to_string() == key.value);
    let mut requests = Vec::new();
    let mut candidates = Vec::new();
    let mut unanswered = Vec::new();
    for (index, execution) in activity.executions.iter().enumerate() {
        if execution.all_fields().any(|fields| matches(fields) == Some(true)) {
            let is_wanted =
                |place: Place| matches(&activity.action(place).action.fields) != Some(false);
            let hold = activity.held_delivery(execution).and_then(|it| activity.arrival_step(it));
            let steps = hold.into_iter().chain(activity.execution_steps(index, &is_wanted));
            candidates.extend(steps.map(|step| Candidate::new(Some(Vertex::Start(index)), step)));
            requests.extend(execution.request());
            let actions = activity
                .places(index)
                .filter(|place| is_wanted(*place))
                .map(|place| activity.action(place));
            let failed = actions.filter(|action| action.has_failed() || action.answer.is_none());
            unanswered.extend(failed.filter_map(|action| {
                let period = action.start.at..=action.end().min(activity.end_of(execution));
                Some((execution.node, role_of(run, action.action.target?), period))
            }));
        }
    }
    requests.sort_unstable();
    // A row names the key as its own column does.
    let is_caused = |event: &Event| {
        event.get(name).is_none()
            && event.request().is_some_and(|it| requests.binary_search(&it).is_ok())
    };
    let events = activity.events.iter().filter(|it| has_key(it) || is_caused(it));
    candidates.extend(
        events
            .filter_map(|event| activity.event_step(event))
            .map(|step| Candidate::new(None, step)),
    );
    let is_of_call = |entry: &TraceEntry| {
        let [from, to] = [entry.who, entry.peer].map(|end| NodeId(end.0));
        let is_between_nodes = usize::from(from.0.max(to.0)) < run.catalog.nodes.len();
        is_between_nodes
            && unanswered.iter().any(|(caller, callee, period)| {
                let is_call = |one, other| one == *caller && role_of(run, other) == *callee;
                period.contains(&entry.at) && (is_call(from, to) || is_call(to, from))
            })
    };
    let is_of_request = |entry: &TraceEntry| {
        run.operation(entry).is_some_and(|it| requests.binary_search(&it).is_ok())
    };
    candidates.extend(message_faults(wording, &|entry| is_of_call(entry) || is_of_request(entry)));
    candidates
}
