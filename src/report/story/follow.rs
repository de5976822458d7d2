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
    super::events::events_of,
    Candidate, Key,
    activity::{Activity, Event, Place, role_of},
    facts::cited_step,
    faults, fold,
};
use crate::{
    base::{fields::Fields, symbol::Symbol},
    checkers::rules::Events as _,
    report::prelude::*,
};

/// Returns the steps that concern a key, in the order of time.
pub(crate) fn follow(run: &Run, key: &Key) -> Vec<Step> {
    let mut candidates = match run.catalog.architecture() {
        Some(_) => of_system(run, key),
        None => of_events(run, key),
    };
    let nodes: Vec<NodeId> = candidates.iter().filter_map(|it| it.step.node).collect();
    let times = || candidates.iter().map(|it| it.step.at);
    if let Some(period) = times().min().zip(times().max()) {
        candidates.extend(faults::during(run, &nodes, period));
    }
    fold(candidates).into_iter().map(|candidate| candidate.step).collect()
}

fn of_events(run: &Run, key: &Key) -> Vec<Candidate> {
    let events = events_of(run);
    let has_key = |event: &u32| {
        events
            .fields(*event)
            .iter()
            .any(|(name, value)| *name == key.name && value.to_string() == key.value)
    };
    let step = |event| Step { kind: StepKind::Action, ..cited_step(run, &events.cite(event)) };
    let own: Vec<_> =
        events.indices().filter(has_key).map(|index| step(index).at_distance(0)).collect();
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
    let lost = if own.is_empty() { Vec::new() } else { faults::lost(run, &is_own) };
    [own, lost].concat()
}

fn of_system(run: &Run, key: &Key) -> Vec<Candidate> {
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
            let hold = activity.hold_step(index).into_iter();
            let steps = hold.chain(activity.execution_steps(index, &is_wanted));
            candidates.extend(
                steps.map(|step| Candidate { execution: Some(index), ..step.at_distance(0) }),
            );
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
        events.filter_map(|event| activity.event_step(event)).map(|step| step.at_distance(0)),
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
    candidates.extend(faults::slow(run, &is_of_call));
    candidates.extend(faults::lost(run, &|entry| is_of_call(entry) || is_of_request(entry)));
    candidates
}
