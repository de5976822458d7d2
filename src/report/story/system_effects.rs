//! Steps that explain particular violations of a system.
//!
//! ```text
//!   a rejected request ──▶ the work that occupied the instance
//!   a committed event ───▶ the subscribers that never handled it
//!   a wrong view ────────▶ the last events of the key, and one that was ignored or applied twice
//!   the slice ───────────▶ their occasions at each component
//! ```

use super::{
    Candidate, Exposure, Subject,
    activity::{Activity, Event, role_of},
    executions::Performed,
    slice::{Item, Slice},
    system::{Anchor, fact_event, fit, is_named},
};
use crate::{
    base::{order::Order as _, symbol::Symbol},
    blueprint::{
        architecture::{Harm, Occasion},
        events::{EventKind, is_data},
    },
    checkers::Citation,
    engine::{
        events::{custom::CustomValue, named::EventValue},
        observe::work::{ActionEffect, Input},
    },
    report::prelude::*,
    vocabulary::system::{Consumed, EventCommitted, Subscribed},
};

/// Returns the events at a view that may explain its wrong contents.
pub(super) fn view_steps(
    activity: &Activity<'_>,
    view: NodeId,
    anchors: &[Anchor],
    key: Option<&(Symbol, EventValue)>,
) -> Vec<Candidate> {
    let all = || activity.events.iter().filter(|event| event.node == view);
    let has = |event: &Event, (name, value): &(Symbol, EventValue)| event.get(*name) == Some(value);
    let is_related = |event: &&Event| {
        anchors
            .iter()
            .flat_map(|anchor| &anchor.event.fields)
            .any(|field| is_data(field.0) && has(event, field))
    };
    let mut seen = Set::new();
    let repeated = all().filter(|it| !seen.insert((it.name, &it.fields))).filter(is_related).last();
    let first = repeated.and_then(|again| all().find(|it| it.fields == again.fields));
    let ignored = all().filter(is_related).rfind(|event| event.kind == EventKind::Ignored);
    let of_key = all().rev().filter(|event| key.is_some_and(|key| has(event, key))).take(2);
    let mut events: Vec<&Event> = of_key.chain(all().rfind(is_related)).collect();
    events.extend([first, repeated, ignored].into_iter().flatten());
    // The cited event's own steps are told already.
    events.retain(|event| anchors.iter().all(|anchor| anchor.event.request() != event.request()));
    let mut told = Set::new();
    events.retain(|event| told.insert((event.id, &event.fields)));
    let step = |event: &Event| {
        let mut step = activity.event_step(event)?;
        let is = |other: Option<&Event>| other.is_some_and(|it| std::ptr::eq(it, event));
        if is(repeated) {
            step.text.push_str(" again");
        }
        Some(step.at_distance(if is(first) || is(repeated) || is(ignored) { 1 } else { 2 }))
    };
    events.into_iter().filter_map(step).collect()
}

/// Lists what happened at each component, for the choice of its caveats.
pub(super) fn add_occasions(
    activity: &Activity<'_>,
    slice: &Slice,
    (cited, anchors): (&[&Citation], &[Anchor]),
    subject: &mut Subject,
) {
    let run = activity.run;
    let nodes = cited.iter().filter_map(|citation| citation.node);
    let mut occasions: Vec<_> = nodes.map(|node| (role_of(run, node), Occasion::Use)).collect();
    let told: Set<_> = subject.candidates.iter().filter_map(|told| told.step.event).collect();
    for event in activity.events.iter().filter(|event| told.contains(&event.id)) {
        let roles = [event.owner, role_of(run, event.node)];
        occasions.extend(roles.map(|role| (role, Occasion::Event(event.kind))));
    }
    if let [Anchor { event: one, .. }, Anchor { event: other, .. }] = anchors
        && (one.name, one.kind) == (other.name, EventKind::Inserted)
    {
        occasions.push((role_of(run, one.node), Occasion::Inserts(one.owner.into())));
    }
    let read = slice
        .race
        .filter(|(place, version)| activity.served_at(*place) <= activity.events[*version].at)
        // No isolation level protects a read that has no write in its transaction.
        .filter(|(place, _)| {
            let commit = activity.commit_of(*place);
            let mut own = activity.places(place.0).filter(|it| activity.commit_of(*it) == commit);
            own.any(|it| activity.action(it).action.kind == ActionEffect::Write)
        })
        .map(|(place, _)| activity.action(place))
        .filter(|read| !read.is_write());
    occasions
        .extend(read.and_then(|read| Some((role_of(run, read.action.target?), Occasion::Race))));
    for &index in &subject.executions {
        let execution = &activity.executions[index];
        let role = role_of(run, execution.node);
        if matches!(execution.end, Some((_, Some(_)))) {
            occasions.push((role, Occasion::Failure));
        }
        let is_repeated = activity.previous_delivery(index).is_some();
        if is_repeated && execution.input == Input::Event {
            occasions.push((role, Occasion::Redelivery));
        }
        if is_repeated || execution.actions.iter().any(|action| !action.retries.is_empty()) {
            subject.harms.extend(subject.is_complete.then_some(Harm::Duplicate));
        }
        let targets = execution.actions.iter().filter_map(|performed| performed.action.target);
        occasions.extend(targets.map(|target| (role_of(run, target), Occasion::Use)));
    }
    subject.occasions.extend(occasions);
}

/// Describes the seed's choices for the actions of a slice: the nearest one of each kind.
pub(super) fn choices(activity: &Activity<'_>, slice: &Slice) -> Vec<String> {
    let mut made = Vec::new();
    for (item, (distance, _)) in &slice.items {
        let Item::Action(place) = *item else { continue };
        made.extend(
            activity.action(place).choices.iter().map(|choice| (*distance, place.0, *choice)),
        );
    }
    made.order_by_key(|(distance, ..)| *distance);
    let mut told = Set::new();
    made.retain(|(.., (_, remedy))| told.insert(*remedy));
    let sentence = |(_, execution, (choice, remedy)): (u32, usize, (&str, &str))| {
        let actor = activity.actor(&activity.executions[execution]);
        format!("For {actor}, {choice}; {remedy}.")
    };
    made.into_iter().map(sentence).collect()
}

/// Explains a rejected request by the work that occupied the instance.
pub(super) fn add_busy_workers(activity: &Activity<'_>, anchor: &Event, subject: &mut Subject) {
    let mut waiting = Table::<(Symbol, &str), usize>::new();
    let is_rejected = anchor.kind == EventKind::Rejected;
    for execution in activity.executions.iter().filter(|it| is_rejected && it.node == anchor.node) {
        let is_open = |it: &&Performed<'_>| {
            it.start.at <= anchor.at && anchor.at < it.end().min(activity.end_of(execution))
        };
        if let Some(open) = execution.actions.iter().find(is_open) {
            *waiting.entry_or_default((execution.name, &open.action.text)) += 1;
            let from = open.start.at;
            let to = anchor.at;
            let exposure = |node| Exposure::new(node, from, to);
            subject.exposures.extend(open.action.target.map(exposure));
        }
    }
    let Some(((handler, action), count)) = waiting.iter().max_by_key(|(_, count)| **count) else {
        return;
    };
    let node = activity.run.catalog.node(anchor.node);
    let text = format!("{count} of {node}'s workers were busy in {handler}, which {action}");
    subject
        .candidates
        .push(Step::new(StepKind::Action, anchor.at, Some(anchor.node), &text).at_distance(1));
}

/// Returns a missing step for each subscriber that never finished with a cited event.
pub(super) fn undelivered(activity: &Activity<'_>, citation: &Citation) -> Vec<Candidate> {
    let Some(cited) = activity.run.cited_event(citation) else { return Vec::new() };
    let values = activity.values.iter().filter(|it| it.signal.event == citation.event);
    let committed = values.filter_map(|value| {
        Some((fit(&fact_event(value)?, cited), value.said.decode::<EventCommitted>()?))
    });
    let best = committed.max_by_key(|(fit, _)| *fit);
    let Some((_, event)) = best.filter(|(_, it)| is_named(cited, it.name)) else {
        return Vec::new();
    };
    let facts = || activity.values.iter().map(|value| &value.said);
    let mut consumers: Vec<Symbol> = (facts().filter_map(CustomValue::decode::<Subscribed>))
        .filter(|it| it.topic == event.topic && it.name.is_none_or(|name| name == event.name))
        .map(|it| it.consumer)
        .collect();
    consumers.dedup();
    for consumed in
        facts().filter_map(CustomValue::decode::<Consumed>).filter(|it| it.id == event.id)
    {
        consumers.retain(|consumer| *consumer != consumed.consumer);
    }
    let run = activity.run;
    let step = |consumer: Symbol| {
        let node = run.catalog.nodes_of(consumer.as_str()).and_then(|it| it.first().copied());
        let actor = match consumer == event.topic {
            true => format!("the workers of {consumer}"),
            false => consumer.to_string(),
        };
        let text = format!("{actor} never finished handling {}", event.name);
        Step::new(StepKind::Missing, run.end.end, node, &text).at_distance(1)
    };
    consumers.into_iter().map(step).collect()
}
