//! Chooses the work that the story of a system's failure is about.
//!
//! ```text
//!   cited event ──its `request`, or the action that it answers──▶ executions
//!        ├─▶ the executions that interfered with them (`system_others`)
//!        └─▶ the components' events about them, and elections, restores and gaps
//! ```
//!
//! It also lists what happened at each component, which selects the settings that the story names.

use super::{
    super::text::sanitize,
    CITED, Candidate, Key, Subject, WEIGHT_MIN,
    executions::{Execution, Performed},
    facts::{call_step, cited_step, omitted, remarks},
    system_effects::{add_busy_workers, add_occasions, expired_lease, undelivered, view_steps},
    system_steps::{Activity, Event, is_data},
};
use crate::{
    base::{
        fields::{Fields, Scalar},
        ids::OpId,
        symbol::Symbol,
    },
    blueprint::{
        architecture::{ComponentKind, Harm, Occasion},
        events::EventKind,
    },
    checkers::{Citation, CitedEvent, FindingKind, Witness},
    engine::{
        events::{custom::DecodedValue, named::EventValue},
        observe::work::{ActionKind, Input},
    },
    report::prelude::*,
    vocabulary::system::{EventCommitted, Exposed, RowCommitted, SagaBegan},
};

/// The number of cited events that a story follows. The last ones are kept.
const ANCHORS_MAX: usize = 2;
/// A message that is lost this soon after a call that timed out is taken for its request or response.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(100);
/// A step this soon after the last cited event may be the response to the action that caused it.
const RESPONSE_TIME: Duration = Duration::from_millis(5);

pub(super) fn role_of(run: &Run, node: NodeId) -> &'static str {
    run.catalog.roles[usize::from(run.catalog.role_of[usize::from(node.0)])]
}

/// Returns the kind of the component that a node runs.
pub(super) fn kind_of(run: &Run, node: NodeId) -> Option<ComponentKind> {
    let role = role_of(run, node);
    let mut components = run.catalog.architecture()?.components.iter();
    components.find(|component| component.role == role).map(|component| component.kind)
}

pub(super) fn subject(run: &Run, property: &str, witness: &Witness) -> Subject {
    let activity = Activity::of(run);
    let cited = &witness.citations[witness.citations.len().saturating_sub(ANCHORS_MAX)..];
    let anchors: Vec<Event> = cited.iter().filter_map(|it| anchor(&activity, it)).collect();
    let (finding, executions, others) = (run.finding(property), Vec::new(), Vec::new());
    let is_unfinished = finding.kind == FindingKind::Unfinished;
    let mut focus = Focus {
        activity: &activity,
        anchors,
        executions,
        others,
        table: None,
        has_stale_read: false,
        is_unfinished,
    };
    let mut subject = Subject::default();
    subject.candidates.extend(cited.iter().map(|citation| evidence(&activity, citation)));
    let requests: Vec<OpId> =
        subject.candidates.iter().filter_map(|it| it.step.operation).collect();
    focus.select(&requests);
    let mut subjects =
        finding.subjects.iter().map(|(name, value)| (Symbol::new(name), value.clone()));
    let is_key = |key: &(Symbol, EventValue)| {
        is_data(key.0) && focus.own().any(|it| it.fields.get(key.0).is_some())
    };
    let key =
        subjects.find(is_key).filter(|_| property.starts_with("rules.")).or_else(|| focus.key());
    focus.select_others(key.as_ref());
    // `EndToEnd` cites a commit, which only a later fault loses.
    subject.is_complete = !is_unfinished && (1 < cited.len() || property.starts_with("rules."));
    if let [first, last] = cited {
        subject.work.extend(last.node.map(|node| (node, first.at, last.at)));
    }
    focus.add_executions(&mut subject);
    focus.add_events(&requests, key.as_ref(), &mut subject);
    for anchor in &focus.anchors {
        add_busy_workers(&activity, anchor, &mut subject);
    }
    let missing: Vec<_> = cited.iter().flat_map(|it| undelivered(&activity, it)).collect();
    let is_redelivered = |&index: &usize| {
        matches!(activity.executions[index].input, Input::Event | Input::Job)
            && activity.is_repeated(index)
    };
    // A handler that gave up explains a missing effect by itself.
    let has_given_up = focus.own().any(|it| matches!(it.end, Some((_, Some(_)))));
    subject.concerns_delivery = !has_given_up && (is_unfinished || !missing.is_empty())
        || focus.executions.iter().any(is_redelivered);
    subject.harms.extend((!subject.is_complete).then_some(Harm::Loss));
    for view in cited.iter().filter_map(|it| it.node).filter(|node| is_view(run, Some(*node))) {
        subject.candidates.extend(view_steps(&activity, view, &focus.anchors, key.as_ref()));
    }
    subject.candidates.extend(missing.into_iter().chain(expired_lease(&focus)));
    add_omissions_and_remarks(&focus, cited, &mut subject);
    subject
        .occasions
        .extend(cited.iter().filter_map(|it| Some((role_of(run, it.node?), Occasion::Use))));
    add_occasions(&focus, &mut subject);
    // Within one event, a handler's outcome follows the response that caused it.
    let is_outcome = |event: &Event| {
        matches!(event.kind, EventKind::Succeeded | EventKind::Refused | EventKind::Failed)
    };
    if focus.anchors.len() == cited.len() && focus.anchors.iter().all(is_outcome) {
        subject.candidates.rotate_left(cited.len());
    }
    subject.keys.extend(key.map(|(name, value)| Key::new(name.as_str(), &value.to_string())));
    subject
}

fn add_omissions_and_remarks(focus: &Focus<'_>, cited: &[Citation], subject: &mut Subject) {
    let run = focus.activity.run;
    let last = cited.last().map_or(Time::MAX, |it| it.at);
    subject.candidates.extend(omitted(run, last));
    let is_own = |at: Time, node: NodeId, key: Option<Scalar>| match key {
        Some(key) => {
            let mut fields = focus.anchors.iter().flat_map(|it| &it.fields);
            cited.iter().any(|it| it.node == Some(node))
                && fields.any(|(name, value)| is_data(*name) && *value == key.into())
        }
        None => at <= last && focus.own().any(|it| it.node == node),
    };
    subject.candidates.extend(remarks(run, &is_own));
}

fn evidence(activity: &Activity<'_>, citation: &Citation) -> Candidate {
    let run = activity.run;
    if let Some(call) = cited_call(run, citation) {
        return call_step(run, call).weighing(CITED);
    }
    let step = cited_step(run, citation);
    let Some(event) = anchor(activity, citation) else {
        // A view's final contents are in the violation.
        return step.weighing(if is_view(run, citation.node) { 0 } else { CITED });
    };
    let is_named = activity.events.iter().any(|it| it.id == event.id && it.name == event.name);
    let (node, name) = (run.catalog.node(event.node), event.name);
    let text = match activity.event_step(&event).filter(|_| is_named) {
        Some(described) => described.step.text,
        None if is_named => event.with_fields(&match (event.owner, event.kind) {
            (handler, EventKind::Started) => format!("{node} started {handler}"),
            (handler, EventKind::Succeeded) => format!("{node} finished {handler}"),
            (handler, EventKind::Refused) => format!("{node} refused {handler}"),
            (handler, EventKind::Failed) => format!("{node} failed in {handler}"),
            _ => format!("{node} emitted {name}"),
        }),
        None => event.with_fields(&format!("{node} {} {name}", fact_verb(activity, &event))),
    };
    Step { operation: event.request(), text: sanitize(&text), ..step }.weighing(CITED)
}

/// Returns what a node did with the row, event or saga of a cited fact.
fn fact_verb(activity: &Activity<'_>, event: &Event) -> &'static str {
    let facts = activity.values.iter().filter(|it| it.signal.event == event.id);
    let mut own = facts.filter(|it| fact_event(it).is_some_and(|it| it.name == event.name));
    let Some(DecodedValue { said, .. }) = own.next() else { return "committed" };
    match kind_of(activity.run, event.node) {
        _ if said.decode::<RowCommitted>().is_some() => "committed a row of",
        _ if said.decode::<SagaBegan>().is_some() => "committed the start of",
        _ if said.decode::<Exposed>().is_some() => "made visible",
        Some(ComponentKind::Database) => "committed a write for",
        Some(ComponentKind::Service) => "still had to send",
        Some(ComponentKind::Queue) => "accepted the job",
        _ => "accepted the event",
    }
}

fn is_view(run: &Run, node: Option<NodeId>) -> bool {
    node.is_some_and(|node| kind_of(run, node) == Some(ComponentKind::View))
}

fn cited_call<'r>(run: &'r Run, citation: &Citation) -> Option<&'r HistoryEntry> {
    let mut signals = run.signals.iter().filter(|it| it.event == citation.event);
    let op = signals.find_map(|signal| match signal.what {
        SignalKind::Invoked(op, ..) | SignalKind::Ended(op, _) if citation.node.is_none() => {
            Some(op)
        }
        _ => None,
    })?;
    run.history.iter().find(|entry| entry.op == op)
}

/// Returns the name and the fields of a fact that `EndToEnd` may cite.
pub(super) fn fact_event(value: &DecodedValue) -> Option<Event> {
    let said = &value.said;
    let (name, fields) = (said.decode().map(|it: EventCommitted| (it.name, it.fields)))
        .or_else(|| said.decode().map(|it: RowCommitted| (it.table, it.row)))
        .or_else(|| said.decode().map(|it: SagaBegan| (it.name, it.fields)))
        .or_else(|| said.decode().map(|it: Exposed| (it.name, it.fields)))?;
    let fields = fields.iter().map(|(name, value)| (name, value.into())).collect();
    let (owner, kind) = ("", EventKind::Other);
    Some(Event {
        at: value.signal.at,
        id: value.signal.event,
        node: value.node,
        name,
        owner,
        kind,
        fields,
    })
}

/// Returns whether a cited event has this name, with or without its component, or a fact lists it.
pub(super) fn is_named(cited: &CitedEvent, name: Symbol) -> bool {
    let (name, value) = (name.as_str(), EventValue::from(name.as_str()));
    cited.name == name
        || cited.name.split('.').any(|part| part == name)
        || cited.fields.iter().any(|field| field.1 == value)
}

/// Returns how well an event fits a citation. One simulation event can report several commits.
pub(super) fn fit(event: &Event, cited: &CitedEvent) -> usize {
    let is_listed = |(name, value): &&(Symbol, EventValue)| {
        cited.fields.iter().any(|field| field.0 == name.as_str() && field.1 == *value)
    };
    event.fields.iter().filter(is_listed).count() + usize::from(is_named(cited, event.name))
}

/// Returns the event that a citation refers to.
fn anchor(activity: &Activity<'_>, citation: &Citation) -> Option<Event> {
    let facts = activity.values.iter().filter(|it| it.signal.event == citation.event);
    let named = activity.events.iter().filter(|it| it.id == citation.event).cloned();
    let all = facts.filter_map(fact_event).chain(named).filter(|it| Some(it.node) == citation.node);
    let cited = activity.run.cited_event(citation)?;
    let best = all.map(|event| (fit(&event, cited), event)).max_by_key(|(fit, _)| *fit);
    best.filter(|(fit, _)| 0 < *fit).map(|(_, event)| Event { at: citation.at, ..event })
}

/// Returns whether the first field of an event's data that `fields` also has is equal there. That
/// field is usually its key, and a write changes later ones.
fn agrees(fields: &Fields, event: &Event) -> bool {
    let mut data = event.fields.iter().filter(|(name, _)| is_data(*name));
    data.find_map(|(name, value)| Some(*value == fields.get(*name)?.into())).unwrap_or(true)
}

pub(super) struct Focus<'a> {
    pub(super) activity: &'a Activity<'a>,
    pub(super) anchors: Vec<Event>,
    /// The indexes of the executions that the anchors belong to.
    pub(super) executions: Vec<usize>,
    /// Those of the other side, each with the weight that its steps lose.
    pub(super) others: Vec<(usize, u8)>,
    /// The table on which the two sides conflict. Its accesses outweigh other ordinary steps.
    pub(super) table: Option<Symbol>,
    /// Whether one side wrote a row of that table after the other had changed what it read.
    pub(super) has_stale_read: bool,
    /// Whether the violation is about what should have followed the anchors.
    is_unfinished: bool,
}

impl Focus<'_> {
    /// Returns whether an action was open at the component that reported an event.
    fn covers(&self, performed: &Performed<'_>, anchor: &Event) -> bool {
        let role = |node: NodeId| self.activity.run.catalog.role_of[usize::from(node.0)];
        performed.action.target.is_some_and(|target| role(target) == role(anchor.node))
            && (performed.start.at..=performed.end()).contains(&anchor.at)
            && (performed.is_write() || !performed.is_access())
    }

    fn select(&mut self, requests: &[OpId]) {
        let is_own = |execution: &Execution<'_>| {
            let caused = |anchor: &Event| {
                let is_cause = |it: &Performed<'_>| {
                    self.covers(it, anchor) && agrees(&it.action.fields, anchor)
                };
                let is_running =
                    (execution.start.at..=self.activity.end_of(execution)).contains(&anchor.at);
                is_running && execution.actions.iter().any(is_cause)
                    || is_running
                        && execution.node == anchor.node
                        && agrees(execution.fields, anchor)
            };
            match execution.request() {
                Some(request) => requests.contains(&request),
                None => self.anchors.iter().filter(|it| it.request().is_none()).any(caused),
            }
        };
        let all = self.activity.executions.iter().enumerate();
        self.executions = all.filter(|(_, it)| is_own(it)).map(|(index, _)| index).collect();
    }

    pub(super) fn own(&self) -> impl DoubleEndedIterator<Item = &Execution<'_>> {
        self.executions.iter().map(|&index| &self.activity.executions[index])
    }

    /// Returns the key of a row of a keyed table.
    pub(super) fn row_key(&self, event: &Event) -> Option<(Symbol, EventValue)> {
        let mut tables = self.activity.run.catalog.tables().iter().flat_map(|it| &it.keyed);
        let table = tables.find(|table| table.name.as_str() == event.owner)?;
        Some((table.key, event.get(table.key)?.clone()))
    }

    /// Returns the key of the cited row, or else the first field that the cited events share.
    fn key(&self) -> Option<(Symbol, EventValue)> {
        let anchor = self.anchors.first()?;
        let of_table = self.row_key(anchor);
        let of_input =
            self.own().flat_map(|it| it.fields.iter()).map(|(name, value)| (name, value.into()));
        let all = of_table.into_iter().chain(of_input).chain(anchor.fields.iter().cloned());
        let mut shared = all.filter(|(name, _)| is_data(*name));
        shared.find(|(name, value)| {
            self.anchors.iter().all(|it| it.get(*name).is_none_or(|own| own == value))
        })
    }

    fn last_cited(&self, subject: &Subject) -> Time {
        let last = self.anchors.iter().map(|it| it.at).max();
        last.filter(|_| subject.is_complete).unwrap_or(Time::MAX)
    }

    fn add_executions(&self, subject: &mut Subject) {
        let until = self.last_cited(subject);
        let own = self.executions.iter().map(|&index| (index, 0));
        for (index, loss) in own.chain(self.others.iter().copied()) {
            let execution = &self.activity.executions[index];
            let weigh =
                |performed: &Performed<'_>, weight| self.weigh(execution, performed, weight);
            let paused = execution
                .actions
                .iter()
                .find_map(|it| self.activity.pause_within(execution.node, it));
            for Candidate { step, weight } in self.activity.execution_steps(index, &weigh) {
                // What it learned before a pause is stale afterwards.
                let is_stale = paused.is_some_and(|since| step.at <= since);
                let weight = if is_stale && (WEIGHT_MIN..70).contains(&weight) {
                    weight + 20
                } else {
                    weight
                };
                let late = if RESPONSE_TIME < step.at.saturating_since(until) { 30 } else { 0 };
                subject.candidates.push(step.weighing(weight.saturating_sub(loss + late)));
            }
            subject.work.push((
                execution.node,
                execution.start.at,
                self.activity.end_of(execution),
            ));
            for performed in execution.actions.iter().filter(|it| !it.retries.is_empty()) {
                let (from, to) = (performed.start.at, performed.start.at + ROUND_TRIP_MAX);
                let callee = performed.action.target;
                subject.attempts.extend(callee.map(|callee| (execution.node, callee, from, to)));
            }
            for slow in
                execution.actions.iter().filter(|it| self.activity.stall(execution, it).is_some())
            {
                let (from, to) = (slow.start.at, slow.end());
                subject
                    .attempts
                    .extend(slow.action.target.map(|it| (execution.node, it, from, to)));
            }
        }
    }

    fn weigh(&self, execution: &Execution<'_>, performed: &Performed<'_>, weight: u8) -> u8 {
        let anchors = || self.anchors.iter().filter(|it| it.request() == execution.request());
        let is_loop = execution.request().is_none() && anchors().next().is_some();
        let is_contested = self.table.is_some_and(|table| performed.touches(table));
        let is_stale_read = self.has_stale_read && performed.action.kind == ActionKind::Read;
        match weight {
            // An iteration for another row.
            _ if is_loop && !anchors().any(|it| agrees(&performed.action.fields, it)) => 0,
            // The cited event tells the effect of a call or a commit.
            ..60 if anchors().any(|it| self.covers(performed, it)) => 20,
            ..89 if is_contested && is_stale_read => 89,
            ..70 if is_contested => weight + 8,
            // Work on other tables, or after its cited effect.
            ..70 if self.table.is_some() && performed.action.kind != ActionKind::Commit
                || !self.is_unfinished
                    && anchors()
                        .map(|it| it.at)
                        .max()
                        .is_some_and(|at| at < performed.start.at) =>
            {
                weight.min(50)
            }
            _ => weight,
        }
    }

    fn add_events(
        &self,
        requests: &[OpId],
        key: Option<&(Symbol, EventValue)>,
        subject: &mut Subject,
    ) {
        let (run, until) = (self.activity.run, self.last_cited(subject));
        let since = self.own().map(|it| it.start.at).min().unwrap_or(Time::ZERO);
        let is_cited = |event: &Event| {
            self.anchors.iter().any(|it| it.id == event.id && it.fields == event.fields)
        };
        let end = self.own().map(|it| self.activity.end_of(it)).max().unwrap_or(Time::ZERO);
        for event in self.activity.events.iter().filter(|it| it.at <= until && !is_cited(it)) {
            let has_key = key.is_some_and(|(name, value)| event.get(*name) == Some(value));
            let is_relevant = match (event.request(), event.kind) {
                (Some(request), _) if requests.contains(&request) => true,
                (_, EventKind::Restored | EventKind::Gap) => true,
                (_, EventKind::Elected) => {
                    let replicas = run.catalog.nodes_of(event.owner).map_or(0, |it| it.len());
                    1 < replicas && event.get("term".into()) != Some(&EventValue::Int(1))
                }
                (_, EventKind::OffsetReset | EventKind::PollTimeout) => {
                    since <= event.at && Time::ZERO < since
                }
                (None, _) => has_key && (since..=end).contains(&event.at),
                _ => false,
            };
            subject
                .candidates
                .extend(is_relevant.then(|| self.activity.event_step(event)).flatten());
        }
    }
}
