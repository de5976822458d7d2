//! Lists the work on one key, such as `order=8`.
//!
//! ```text
//!   its requests and facts ───────┐
//!   a system's work on it ────────┼─▶ fold repeats ──▶ steps
//!   its lost messages ────────────┤
//!   faults at those nodes ────────┘
//! ```
//!
//! Limits: faults after the last step are left out. A system's lost message is recognized by its
//! ends and its time, so it may belong to a concurrent call.

use super::{
    Key, Story,
    events::Wording,
    protocol::ProtocolSlice,
    selection::{Candidate, fold, merge},
    sequence::Sequence,
};
use crate::{
    base::{fields::Fields, symbol::Symbol},
    checkers::rules::EventTypes,
    engine::events::custom::ValueRole,
    report::{
        causality::{
            faults::{FaultKind, Faults, node_at},
            graph::{EdgeKind, Place, Slice, Vertex},
            protocol::ProtocolGraph,
            system::activity::{Activity, Event, role_of},
        },
        prelude::*,
    },
    scenario::findings::{event_at, value_at},
};
use std::sync::Arc;

/// The number of steps of a key that a report draws.
const DRAWN_MAX: usize = 60;

/// The work on the key of `--follow`, for a report.
pub(crate) struct Followed {
    pub(in crate::report) heading: String,
    pub(in crate::report) story: Story,
}

impl Followed {
    /// Returns `None` if nothing has the key. Of many steps, it keeps those up to the violation.
    pub(crate) fn of(run: &Run, key: &Key) -> Option<Self> {
        let mut steps = Some(follow(run, key)).filter(|steps| !steps.is_empty())?;
        let mut heading = format!("The work on {key}");
        if DRAWN_MAX < steps.len() {
            heading += &format!(": {DRAWN_MAX} of {} steps", steps.len());
            let violated_at = Story::of(run).and_then(|story| Some(story.steps.last()?.at));
            steps.truncate(steps.partition_point(|it| Some(it.at) <= violated_at).max(DRAWN_MAX));
            steps.drain(..steps.len() - DRAWN_MAX);
        }
        Some(Self { heading, story: Story::of_steps(steps) })
    }

    /// Returns the files of its sequence diagram.
    pub(crate) fn files(&self, run: &Run) -> Vec<(String, String)> {
        let Some(chart) = Sequence::of(run, &self.story).map(|it| it.chart()) else {
            return Vec::new();
        };
        vec![("sequence.svg".to_owned(), chart.svg), ("sequence.csv".to_owned(), chart.csv)]
    }
}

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

    // The receiver of a lost message has no step, if its crash is the reason.
    let lanes = candidates.iter().flat_map(|it| it.step.marks[0].shape.lanes());
    let receivers = lanes.filter(|_| !run.catalog.is_system()).filter_map(|it| node_at(run, it));
    let nodes: Set<NodeId> =
        candidates.iter().filter_map(|it| it.step.node).chain(receivers).collect();
    let times = || candidates.iter().map(|it| it.step.at);
    let ends = candidates.iter().map(|it| it.step.until.unwrap_or(it.step.at));
    if let Some((first, last)) = times().min().zip(ends.max()) {
        for (vertex, fault) in faults.lasting() {
            let is_new = !candidates.iter().any(|it| it.vertices == [vertex]);
            let is_at_node = fault.nodes.iter().any(|it| nodes.contains(it));
            if is_new && is_at_node && fault.overlaps(&(first..=last)) {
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

/// Returns the requests and the facts whose named events have the key.
fn slice_of_key(graph: &ProtocolGraph<'_>, key: &Key) -> Slice {
    let run = graph.run;
    let types = Arc::new(EventTypes::of(&run.catalog));
    let has_key = |signal: usize| {
        let fields = event_at(&types, &run.catalog, &run.signals, signal).fields;
        fields.iter().any(|(name, value)| *name == key.name && value.to_string() == key.value)
    };
    let call = |op| run.history.iter().position(|call| call.op == op).map(Vertex::Call);

    let mut roots = Vec::new();
    for (index, signal) in run.signals.iter().enumerate() {
        let vertex = match signal.what {
            SignalKind::Invoked(op, ..) | SignalKind::Ended(op, _) if has_key(index) => call(op),
            SignalKind::Crashed(node) if has_key(index) => {
                graph.faults.crash_before(node, signal.event).map(|(crash, _)| crash)
            }
            SignalKind::Stated(..) if graph.turns.statement(index).is_some() && has_key(index) => {
                // The content of a custom request or response is a part of its call.
                match value_at(&run.signals, index).map(|value| value.role) {
                    Some(ValueRole::Asks(op) | ValueRole::Answers(op)) => call(op),
                    _ => Some(Vertex::Fact(index)),
                }
            }
            _ => None,
        };
        roots.extend(vertex.map(|vertex| EdgeKind::Effect.to(vertex)));
    }
    Slice::of(roots, &|_| Vec::new())
}

fn of_events(wording: &Wording<'_>, key: &Key) -> Vec<Candidate> {
    let run = wording.run;
    let graph = ProtocolGraph::without_violation(run, wording.faults);
    let own = ProtocolSlice::new(&graph, &slice_of_key(&graph, key), wording, "").candidates();
    let operations: Set<_> = own.iter().filter_map(|it| it.step.operation).collect();
    let is_own = |entry: &TraceEntry| {
        let fields = run.details.fields(entry.event);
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
