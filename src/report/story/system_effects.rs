//! Steps that explain particular violations of a system.
//!
//! ```text
//!   a rejected request ──▶ the work that occupied the instance
//!   a committed event ───▶ the subscribers that never handled it
//!   a wrong view ────────▶ the last events of the key, and one that was ignored or applied twice
//!   two lease holders ───▶ the expiry of the first lease
//!   all proposed steps ──▶ their occasions at each component
//! ```

use super::{
    Candidate, Subject,
    executions::{Execution, Performed},
    system::{Focus, fact_event, fit, is_named, role_of},
    system_steps::{Activity, Event, is_data},
};
use crate::{
    base::symbol::Symbol,
    blueprint::{
        architecture::{Harm, Occasion},
        events::EventKind,
    },
    checkers::Citation,
    engine::{
        events::{custom::CustomValue, named::EventValue},
        observe::work::{ActionKind, Input},
    },
    report::prelude::*,
    vocabulary::system::{Consumed, EventCommitted, Subscribed},
};

/// Returns the events at a view that may explain its wrong contents.
pub(super) fn view_steps(
    activity: &Activity<'_>,
    view: NodeId,
    anchors: &[Event],
    key: Option<&(Symbol, EventValue)>,
) -> Vec<Candidate> {
    let all = || activity.events.iter().filter(|event| event.node == view);
    let has = |event: &Event, (name, value): &(Symbol, EventValue)| event.get(*name) == Some(value);
    let is_related = |event: &&Event| {
        anchors.iter().flat_map(|it| &it.fields).any(|field| is_data(field.0) && has(event, field))
    };
    let mut seen = Set::new();
    let repeated = all().filter(|it| !seen.insert((it.name, &it.fields))).filter(is_related).last();
    let first = repeated.and_then(|again| all().find(|it| it.fields == again.fields));
    let ignored = all().filter(is_related).rfind(|event| event.kind == EventKind::Ignored);
    let of_key = all().rev().filter(|event| key.is_some_and(|key| has(event, key))).take(2);
    let mut events: Vec<&Event> = of_key.chain(all().rfind(is_related)).collect();
    events.extend([first, repeated, ignored].into_iter().flatten());
    // The cited event's own steps are told already.
    events.retain(|event| anchors.iter().all(|it| it.request() != event.request()));
    let mut told = Set::new();
    events.retain(|event| told.insert((event.id, &event.fields)));
    let step = |event: &Event| {
        let Candidate { mut step, weight } = activity.event_step(event)?;
        let is = |other: Option<&Event>| other.is_some_and(|it| std::ptr::eq(it, event));
        if is(repeated) {
            step.text.push_str(" again");
        }
        Some(step.weighing(weight.max(if is(first) || is(repeated) { 80 } else { 72 })))
    };
    events.into_iter().filter_map(step).collect()
}

/// Returns the moment at which an execution of the story got a lease that another one had not released.
pub(super) fn expired_lease(focus: &Focus<'_>) -> Option<Candidate> {
    let (activity, mut grants) = (focus.activity, Vec::new());
    let others = focus.others.iter().map(|&(index, _)| &activity.executions[index]);
    for execution in focus.own().chain(others) {
        let Some(grant) = execution.actions.iter().find(|it| activity.is_grant(it)) else {
            continue;
        };
        let lease = grant.action.target?;
        let mut later = execution.actions.iter().filter(|it| grant.start.at < it.start.at);
        let release = later.find(|it| it.action.target == Some(lease));
        let until = release.map_or(activity.end_of(execution), |it| it.start.at);
        grants.push((lease, grant.answer?.0, until, execution));
    }
    grants.iter().find_map(|&(lease, note, _, successor)| {
        let (.., holder) = grants.iter().find(|(own, since, until, _)| {
            *own == lease && since.at < note.at && note.at < *until
        })?;
        let (holder, successor) = (activity.actor(holder), activity.actor(successor));
        let text = format!("the lease of {holder} had expired, and {successor} got it");
        let step = Step::new(StepKind::Action, note.at, Some(lease), &text);
        Some(Step { event: Some(note.event), ..step }.weighing(93))
    })
}

/// Lists what happened at each component, for the choice of its caveats.
pub(super) fn add_occasions(focus: &Focus<'_>, subject: &mut Subject) {
    let (activity, run) = (focus.activity, focus.activity.run);
    let mut occasions = Vec::new();
    let told: Set<_> = subject.candidates.iter().filter_map(|it| it.step.event).collect();
    for event in activity.events.iter().filter(|it| told.contains(&it.id)) {
        let roles = [event.owner, role_of(run, event.node)];
        occasions.extend(roles.map(|role| (role, Occasion::Event(event.kind))));
    }
    if let [one, other] = &focus.anchors[..]
        && (one.name, one.kind) == (other.name, EventKind::Inserted)
    {
        occasions.extend(one.table().map(|it| (role_of(run, one.node), Occasion::Inserts(it))));
    }
    let others = focus.others.iter().map(|(index, _)| index);
    let indexes: Vec<usize> = focus.executions.iter().chain(others).copied().collect();
    for &index in &indexes {
        let execution = &activity.executions[index];
        let role = role_of(run, execution.node);
        if matches!(execution.end, Some((_, Some(_)))) {
            occasions.push((role, Occasion::Failure));
        }
        let is_repeated = activity.is_repeated(index);
        if is_repeated && execution.input == Input::Event {
            occasions.push((role, Occasion::Redelivery));
        }
        if is_repeated || execution.actions.iter().any(|it| !it.retries.is_empty()) {
            subject.harms.extend(subject.is_complete.then_some(Harm::Duplicate));
        }
        for performed in &execution.actions {
            let Some(target) = performed.action.target else { continue };
            occasions.push((role_of(run, target), Occasion::Use));
            let is_rival = |other: &usize| {
                *other != index
                    && is_writing_during(&activity.executions[*other], execution, performed)
            };
            if performed.action.kind == ActionKind::Read && indexes.iter().any(is_rival) {
                occasions.push((role_of(run, target), Occasion::Race));
            }
        }
    }
    subject.occasions.extend(occasions);
}

/// Returns whether `writer` wrote a table of a read, in a period that overlaps that of the reader.
fn is_writing_during(writer: &Execution<'_>, reader: &Execution<'_>, read: &Performed<'_>) -> bool {
    let (Some(ours), Some(theirs)) = (reader.accesses(), writer.accesses()) else { return false };
    let conflicts = |it: &Performed<'_>| {
        it.is_write() && read.action.tables.iter().any(|table| it.touches(*table))
    };
    ours.0 <= theirs.1 && theirs.0 <= ours.1 && writer.actions.iter().any(conflicts)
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
            subject.work.extend(open.action.target.map(|node| (node, open.start.at, anchor.at)));
        }
    }
    let Some(((handler, action), count)) = waiting.iter().max_by_key(|(_, count)| **count) else {
        return;
    };
    let node = activity.run.catalog.node(anchor.node);
    let text = format!("{count} of {node}'s workers were busy in {handler}, which had {action}");
    subject
        .candidates
        .push(Step::new(StepKind::Action, anchor.at, Some(anchor.node), &text).weighing(90));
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
        Step::new(StepKind::Missing, run.end.end, node, &text).weighing(81)
    };
    consumers.into_iter().map(step).collect()
}
