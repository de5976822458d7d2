//! Turns the witness of a system's failure into the roots of a slice, and the slice into steps.
//!
//! ```text
//!   cited row ────▶ the writes of the columns that the rule reads ─┐
//!   cited event ──▶ the execution that caused it ──────────────────┼─▶ slice ──▶ steps · exposures
//!   missing effect ──▶ what went wrong in the cited request ───────┘
//! ```

use super::{
    ActionPart, CITED, Candidate, Key, Subject,
    activity::{Activity, Event, Field, kind_of, role_of},
    deliveries, exposure,
    facts::{call_step, cited_step, omitted, remarks},
    groups,
    inputs::Target,
    slice::{DISTANCE_MAX, Edge, Item, Slice, Slicer},
    system_effects::{add_busy_workers, add_occasions, choices, undelivered, view_steps},
};
use crate::{
    base::{fields::Scalar, ids::OpId, symbol::Symbol},
    blueprint::{
        architecture::{ComponentKind, Harm},
        events::{EventKind, is_data},
    },
    checkers::{Citation, CitedEvent, Finding, FindingKind, Witness},
    engine::{
        events::{custom::DecodedValue, named::EventValue},
        observe::work::{ActionEffect, Input},
    },
    report::{prelude::*, text::sanitize},
    vocabulary::system::{EventCommitted, Exposed, RowCommitted, SagaBegan},
};

/// The number of cited events that a story follows.
const ANCHORS_MAX: usize = 3;
/// A step this soon after the last cited event may be the response to the action that caused it.
const RESPONSE_TIME: Duration = Duration::from_millis(5);
/// The distance that an ordinary step gains if another line implies it.
const IMPLIED: u32 = 2;

/// A cited event.
pub(super) struct Anchor {
    pub(super) event: Event,
    /// Its index among the named events. A fact has none.
    pub(super) index: Option<usize>,
}

impl Anchor {
    /// Returns whether it is this named event, or a fact that accompanies it.
    fn tells(&self, index: usize, event: &Event) -> bool {
        match self.index {
            Some(own) => own == index,
            None => (self.event.id, self.event.request()) == (event.id, event.request()),
        }
    }
}

pub(super) fn subject(run: &Run, property: &str, witness: &Witness) -> Subject {
    let activity = Activity::of(run);
    let finding = run.finding(property);
    let is_rule = property.starts_with("rules.");
    let cited = followed_citations(run, witness);
    let anchors: Vec<Anchor> = cited.iter().filter_map(|cited| anchor(&activity, cited)).collect();
    // `EndToEnd` cites a commit, which only a later fault loses.
    let is_complete = finding.kind != FindingKind::Unfinished && (1 < cited.len() || is_rule);
    let last = cited.last().map_or(Time::MAX, |citation| citation.at);
    let horizon = if is_complete && last < Time::MAX { last + RESPONSE_TIME } else { Time::MAX };
    let versions =
        anchors.iter().filter_map(|anchor| anchor.index.filter(|_| anchor.event.version.is_some()));
    let slicer =
        Slicer { activity: &activity, names: &finding.names, cited: versions.collect(), horizon };
    let mut evidence: Vec<Candidate> =
        cited.iter().filter_map(|citation| evidence(&slicer, citation)).collect();
    let mut requests: Vec<OpId> =
        evidence.iter().filter_map(|cited| cited.step.operation).collect();
    requests.dedup();
    let mut roots: Vec<Edge> =
        anchors.iter().rev().flat_map(|anchor| roots(&slicer, anchor)).collect();
    let mut written = Vec::new();
    if !is_complete || finding.kind == FindingKind::Late {
        roots.extend(requests.iter().flat_map(|request| request_roots(&slicer, *request)));
        written = written_versions(&activity, &anchors, &requests);
    }
    let slice = slicer.slice(roots, &written);
    groups::add_sizes((&slicer, &slice), (witness, &cited), &mut evidence);
    let mut subject = Subject { is_complete, ..Subject::default() };
    add_steps(&slicer, &slice, &anchors, &mut subject);
    let missing: Vec<_> =
        cited.iter().flat_map(|citation| undelivered(&activity, citation)).collect();
    let awaited =
        if is_complete && finding.kind != FindingKind::Late { &[][..] } else { &requests };
    exposure::add(&slicer, &slice, (&cited, awaited, &missing), &mut subject);
    let key = rule_key(&activity, finding, &subject)
        .filter(|_| is_rule)
        .or_else(|| shared_key(&activity, &anchors, &requests));
    for view in
        cited.iter().filter_map(|citation| citation.node).filter(|node| is_view(run, Some(*node)))
    {
        subject.candidates.extend(view_steps(&activity, view, &anchors, key.as_ref()));
    }
    anchors.iter().for_each(|anchor| add_busy_workers(&activity, &anchor.event, &mut subject));
    let is_about_anchor = |_: Time, node: NodeId, key: Option<Scalar>| {
        let mut fields = anchors.iter().flat_map(|anchor| &anchor.event.fields);
        cited.iter().any(|citation| citation.node == Some(node))
            && key.is_some_and(|key| {
                fields.any(|(name, value)| is_data(*name) && *value == key.into())
            })
    };
    subject
        .candidates
        .extend([missing, omitted(run, last), remarks(run, &is_about_anchor)].concat());
    // Within one simulation event, a handler starts before its actions and ends after them.
    let is_start = |cited: &Candidate| {
        anchors.iter().any(|Anchor { event, .. }| {
            event.kind == EventKind::Started && Some(event.id) == cited.step.event
        })
    };
    let (starts, others): (Vec<_>, Vec<_>) = evidence.into_iter().partition(is_start);
    subject.candidates = [starts, std::mem::take(&mut subject.candidates), others].concat();
    subject.harms.extend((!is_complete).then_some(Harm::Loss));
    add_occasions(&activity, &slice, (&cited, &anchors), &mut subject);
    deliveries::add(&activity, &slice, &mut subject);
    subject.choices = choices(&activity, &slice);
    subject.keys.extend(key.map(|(name, value)| Key::new(name.as_str(), &value.to_string())));
    subject.handlers =
        subject.executions.iter().map(|index| activity.executions[*index].name).collect();
    subject
}

/// Returns the last citation of each kind of event, or the last two if they are all of one kind.
fn followed_citations<'w>(run: &Run, witness: &'w Witness) -> Vec<&'w Citation> {
    let name = |citation: &Citation| run.cited_event(citation).map(|event| event.name.as_str());
    let mut followed: Vec<&Citation> = Vec::new();
    for citation in witness.citations.iter().rev() {
        if followed.len() < ANCHORS_MAX
            && followed.iter().all(|later| name(later) != name(citation))
        {
            followed.push(citation);
        }
    }
    if followed.len() == 1 {
        followed.extend(witness.citations.iter().rev().nth(1));
    }
    followed.reverse();
    followed
}

/// Returns the steps that caused a cited event.
fn roots(slicer: &Slicer<'_>, Anchor { event, index }: &Anchor) -> Vec<Edge> {
    let activity = slicer.activity;
    if let Some(index) = index.filter(|_| event.version.is_some()) {
        return deciding_versions(slicer, index)
            .into_iter()
            .filter_map(|version| slicer.writer_edge(version, 1))
            .collect();
    }
    let running = activity.of_request(event.request()).iter().copied().filter(|&index| {
        let execution = &activity.executions[index];
        (execution.start.at..=activity.end_of(execution)).contains(&event.at)
            && event.concerns(execution)
    });
    let mut edges = Vec::new();
    for index in running {
        let execution = &activity.executions[index];
        let end = activity.end_of(&activity.executions[index]);
        let is_own = execution.node == event.node && execution.name.as_str() == event.owner;
        let is_cause = |place: &(usize, usize)| {
            let write = activity.action(*place);
            let commit = activity.action(activity.commit_of(*place));
            write.action.target.is_some_and(|target| {
                role_of(activity.run, target) == role_of(activity.run, event.node)
            }) && write.action.kind != ActionEffect::Commit
                && (commit.start.at..=commit.end()).contains(&event.at)
        };
        match event.kind {
            EventKind::Started if is_own => edges.push(Edge::new(Item::Start(index), 1, end)),
            EventKind::Succeeded | EventKind::Refused | EventKind::Failed if is_own => {
                edges.push(Edge::new(Item::End(index), 0, end));
            }
            _ if execution.node == event.node => {
                edges.extend(slicer.input_edges(index, Target::Event(event.name, event.at), end));
            }
            _ => {
                let mut causes: Vec<_> = activity.places(index).filter(is_cause).collect();
                if causes.iter().any(|place| activity.action(*place).is_write()) {
                    causes.retain(|place| activity.action(*place).is_write());
                }
                // Of the statements of a transaction, those that send something or write a cited row.
                let tables = |place: &(usize, usize)| &activity.action(*place).action.tables;
                let is_cited = |place: &(usize, usize)| {
                    tables(place).is_empty() || tables(place).contains(&event.name)
                };
                if causes.iter().any(is_cited) {
                    causes.retain(is_cited);
                }
                edges
                    .extend(causes.into_iter().map(|place| Edge::new(Item::Action(place), 1, end)));
            }
        }
    }
    // A relay or a connector forwards what an earlier commit wrote.
    if edges.is_empty() && event.request().is_some() {
        let places =
            activity.of_request(event.request()).iter().flat_map(|index| activity.places(*index));
        let sends = |place: &(usize, usize)| {
            activity.action(*place).start.at <= event.at
                && !activity.action(*place).action.starts.is_empty()
        };
        edges.extend(
            places.rev().find(sends).map(|place| Edge::new(Item::Action(place), 1, event.at)),
        );
    }
    edges
}

/// Returns the versions of a cited row that last changed a column that the rule reads.
fn deciding_versions(slicer: &Slicer<'_>, cited: usize) -> Vec<usize> {
    let activity = slicer.activity;
    let version = slicer.activity.version(cited);
    let shape =
        activity.run.catalog.blueprint().and_then(|system| system.table_shape(version.store));
    let mut open = shape.map(|shape| shape.columns).unwrap_or_default();
    open.retain(|column| slicer.names.contains(column) && !version.key.contains(column));
    let mut found = Vec::new();
    for index in activity.history(cited).filter(|_| slicer.names.contains(&version.store)) {
        let count = open.len();
        open.retain(|column| !activity.has_written(index, &|own| own == *column));
        found.extend((open.len() < count).then_some(index));
    }
    if found.is_empty() { vec![cited] } else { found }
}

/// Returns what went wrong in the work of a request, and how far its messages came.
fn request_roots(slicer: &Slicer<'_>, request: OpId) -> Vec<Edge> {
    let mut items = Vec::new();
    for &index in slicer.activity.of_request(Some(request)) {
        items.extend(slicer.has_gone_wrong(Item::Start(index)).then_some((Item::Start(index), 1)));
        items.extend(
            slicer.troubles(index).into_iter().map(|(item, length)| (item, 1 + 2 * length)),
        );
    }
    let is_own = |event: &Event| event.request() == Some(request);
    for item in slicer.events(&is_own) {
        let is_transport = matches!(item, Item::Event(index) if slicer.is_transport(&slicer.activity.events[index]));
        items.extend(
            (slicer.has_gone_wrong(item).then_some((item, 1)))
                .or(is_transport.then_some((item, 3))),
        );
    }
    items.into_iter().map(|(item, length)| Edge::new(item, length, Time::ZERO)).collect()
}

/// Returns the cited rows, and then the others that the cited requests wrote.
fn written_versions(activity: &Activity<'_>, anchors: &[Anchor], requests: &[OpId]) -> Vec<usize> {
    let is_row = |index: &usize| {
        activity.events[*index].kind.is_row_change() && activity.events[*index].version.is_some()
    };
    let is_requested = |index: &usize| {
        activity.events[*index].request().is_some_and(|own| requests.contains(&own))
    };
    let cited = anchors.iter().filter_map(|anchor| anchor.index);
    cited.chain((0..activity.events.len()).filter(is_requested)).filter(is_row).collect()
}

fn add_steps(slicer: &Slicer<'_>, slice: &Slice, anchors: &[Anchor], subject: &mut Subject) {
    let activity = slicer.activity;
    let is_cited = |index: usize, kinds: &[EventKind]| {
        let execution = &activity.executions[index];
        anchors.iter().any(|Anchor { event, .. }| {
            kinds.contains(&event.kind)
                && event.owner == execution.name.as_str()
                && event.node == execution.node
                && (execution.start.at..=activity.end_of(execution)).contains(&event.at)
                && event.concerns(execution)
        })
    };
    let cited_write =
        |place| slicer.cited.iter().find(|version| activity.writer(**version) == Some(place));
    for (&item, &(distance, _)) in &slice.items {
        let is_plain = !slicer.has_gone_wrong(item);
        let is_cause = slice.cause.contains(&item);
        let (execution, steps, is_implied) = match item {
            Item::Start(index) => {
                let has_message = !matches!(
                    activity.executions[index].input,
                    Input::Request | Input::Tick | Input::Saga
                );
                let is_told = (has_message || !is_plain) && !is_cited(index, &[EventKind::Started]);
                (
                    Some(index),
                    Vec::from_iter(is_told.then(|| activity.start_step(index))),
                    is_plain && !is_cause && !deliveries::is_repeated(activity, slice, index),
                )
            }
            Item::Action(place) => {
                let mut steps = activity.action_steps(place);
                steps.retain(|step| !activity.is_short_wait(place, step));
                // The provider's event tells a call, unless a repetition lacks its key.
                let is_repeated = activity.previous_delivery(place.0).is_some();
                steps.retain(|_| !is_plain || is_repeated || !activity.is_call_of_provider(place));
                // A cited row shows what an insert wrote, and more than a keyed action's text does.
                let row = cited_write(place)
                    .map(|version| activity.events[*version].kind)
                    .filter(|kind| is_plain && kind.is_row_change());
                let is_keyed = activity.action(place).rows().is_none()
                    && !activity.action(place).action.writes.is_empty();
                // A wait that delayed a commit displaces its statement and the overtaking insert.
                if slice.delay == Some(place) && !is_cause && cited_write(place).is_none() {
                    steps.retain(|step| step.part != Some(ActionPart::Outcome(place)));
                }
                let has_overtaken = slice.delay.is_some_and(|delay| delay.0 != place.0);
                let implies =
                    |kind| is_keyed || kind != EventKind::Updated && (!is_cause || has_overtaken);
                (Some(place.0), steps, row.is_some_and(implies))
            }
            Item::End(index) => {
                let is_told =
                    !is_plain && !is_cited(index, &[EventKind::Refused, EventKind::Failed]);
                (Some(index), Vec::from_iter(activity.end_step(index).filter(|_| is_told)), false)
            }
            Item::Event(index) => {
                let event = &activity.events[index];
                let is_told = anchors.iter().all(|anchor| !anchor.tells(index, event))
                    && !activity.is_told_by_writer(index);
                (None, Vec::from_iter(activity.event_step(event).filter(|_| is_told)), false)
            }
        };
        let distance = distance + if is_implied { IMPLIED } else { 0 };
        subject.executions.extend(execution.filter(|index| !subject.executions.contains(index)));
        let steps = steps.into_iter().filter(|_| distance <= DISTANCE_MAX);
        subject
            .candidates
            .extend(steps.map(|step| Candidate { execution, ..step.at_distance(distance) }));
    }
}

fn evidence(slicer: &Slicer<'_>, citation: &Citation) -> Option<Candidate> {
    let activity = slicer.activity;
    let run = slicer.activity.run;
    if let Some(call) = cited_call(run, citation) {
        return Some(call_step(run, call).at_distance(CITED));
    }
    let step = cited_step(run, citation);
    let Some(Anchor { event, index }) = anchor(activity, citation) else {
        // A view's final contents are in the violation.
        return (!is_view(run, citation.node)).then(|| step.at_distance(CITED));
    };
    let name = event.name;
    let handler = event.owner;
    let predicate = match (activity.predicate(&event), event.kind) {
        _ if index.is_none() => format!("{} {name}", fact_verb(activity, &event)),
        (Some(predicate), _) => predicate,
        (None, EventKind::Started) => format!("started {handler}"),
        (None, EventKind::Succeeded) => format!("finished {handler}"),
        (None, EventKind::Refused) => format!("refused {handler}"),
        (None, EventKind::Failed) => format!("failed in {handler}"),
        (None, _) => format!("emitted {name}"),
    };
    let text =
        format!("{} {}", run.catalog.node(event.node), event.with_fields(&predicate, slicer.names));
    Some(Step { operation: event.request(), text: sanitize(&text), ..step }.at_distance(CITED))
}

/// Returns the first of a rule's `per` fields that the slice's executions received.
fn rule_key(activity: &Activity<'_>, finding: &Finding, subject: &Subject) -> Option<Field> {
    let inputs = || subject.executions.iter().map(|index| activity.executions[*index].fields);
    let mut fields =
        finding.subjects.iter().map(|(name, value)| (Symbol::new(name), value.clone()));
    fields.find(|(name, _)| is_data(*name) && inputs().any(|input| input.get(*name).is_some()))
}

/// Returns the key of the cited row, or else the first field that the cited events share.
fn shared_key(activity: &Activity<'_>, anchors: &[Anchor], requests: &[OpId]) -> Option<Field> {
    let first = &anchors.first()?.event;
    let mut tables = activity.run.catalog.tables().iter().flat_map(|database| &database.keyed);
    let table = tables.find(|table| table.name.as_str() == first.owner);
    let of_table = table.and_then(|table| Some((table.key, first.get(table.key)?.clone())));
    let executions = requests.iter().flat_map(|request| activity.of_request(Some(*request)));
    let of_input = executions.flat_map(|index| activity.executions[*index].fields.iter());
    let all = of_table
        .into_iter()
        .chain(of_input.map(|(name, value)| (name, value.into())))
        .chain(first.fields.iter().cloned());
    all.filter(|(name, _)| is_data(*name)).find(|(name, value)| {
        anchors.iter().all(|anchor| anchor.event.get(*name).is_none_or(|own| own == value))
    })
}

/// Returns what a node did with the row, event or saga of a cited fact.
fn fact_verb(activity: &Activity<'_>, event: &Event) -> &'static str {
    let facts = activity.values.iter().filter(|value| value.signal.event == event.id);
    let mut own =
        facts.filter(|value| fact_event(value).is_some_and(|fact| fact.name == event.name));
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
    let mut signals = run.signals.iter().filter(|signal| signal.event == citation.event);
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
    let (name, fields) = (said.decode().map(|event: EventCommitted| (event.name, event.fields)))
        .or_else(|| said.decode().map(|write: RowCommitted| (write.table, write.row)))
        .or_else(|| said.decode().map(|saga: SagaBegan| (saga.name, saga.fields)))
        .or_else(|| said.decode().map(|effect: Exposed| (effect.name, effect.fields)))?;
    let fields = fields.iter().map(|(name, value)| (name, value.into())).collect();
    let owner = "";
    let kind = EventKind::Other;
    Some(Event {
        at: value.signal.at,
        id: value.signal.event,
        node: value.node,
        name,
        owner,
        kind,
        fields,
        version: None,
    })
}

/// Returns whether a cited event has this name, with or without its component, or a fact lists it.
pub(super) fn is_named(cited: &CitedEvent, name: Symbol) -> bool {
    let name = name.as_str();
    let value = EventValue::from(name);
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
pub(super) fn anchor(activity: &Activity<'_>, citation: &Citation) -> Option<Anchor> {
    let facts = activity.values.iter().filter(|value| value.signal.event == citation.event);
    let facts = facts.filter_map(fact_event).map(|event| Anchor { event, index: None });
    let named = activity.events.iter().enumerate().filter(|(_, event)| event.id == citation.event);
    let named = named.map(|(index, event)| Anchor { event: event.clone(), index: Some(index) });
    let cited = activity.run.cited_event(citation)?;
    let all = facts.chain(named).filter(|anchor| Some(anchor.event.node) == citation.node);
    let best = all.map(|anchor| (fit(&anchor.event, cited), anchor)).max_by_key(|(fit, _)| *fit);
    let (_, Anchor { event, index }) = best.filter(|(fit, _)| 0 < *fit)?;
    Some(Anchor { event: Event { at: citation.at, ..event }, index })
}
