//! Lists where and when a fault could have affected the work in a slice.
//!
//! ```text
//!   an execution ──▶ its node            a failed or slow action ──▶ its target and its messages
//!   a late, repeated or missing message ──▶ the components on its way
//!   a stale answer or a lost commit ──▶ its database
//! ```
//!
//! The elections, restores and gaps of those components are steps of the story.

use super::{
    Candidate, Exposure, Subject,
    activity::{Activity, LONG, Place, role_of},
    faults,
    slice::{Item, Slice, Slicer},
};
use crate::{
    base::ids::OpId,
    blueprint::{
        architecture::{ComponentKind, LinkKind},
        events::EventKind,
    },
    checkers::{Citation, support::surviving_logs::SurvivingLogs},
    engine::{events::named::EventValue, observe::work::Input},
    report::prelude::*,
    vocabulary::system::SurvivingEntries,
};

/// A message that is lost this soon after an attempt began is taken for its request or response.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(100);

/// `awaited` are the requests whose effect is late or missing, and `missing` the steps that say so.
pub(super) fn add(
    slicer: &Slicer<'_>,
    slice: &Slice,
    (cited, awaited, missing): (&[&Citation], &[OpId], &[Candidate]),
    subject: &mut Subject,
) {
    let activity = slicer.activity;
    let run = slicer.activity.run;
    for (item, (distance, _)) in &slice.items {
        let known = subject.exposures.len();
        match *item {
            Item::Start(index) => add_execution(activity, index, slicer.horizon, subject),
            Item::Action(place) if slicer.has_gone_wrong(*item) => {
                add_attempts(activity, place, subject);
            }
            _ => {}
        }
        // A fault is nearer than the start of the execution that it hits.
        subject.exposures[known..]
            .iter_mut()
            .for_each(|exposure| exposure.distance = distance.saturating_sub(1).max(1));
    }
    if let Some((place, version)) = slice
        .race
        .filter(|(place, version)| activity.events[*version].at < activity.served_at(*place))
    {
        let event = &activity.events[version];
        let read = activity.action(place);
        if !read.is_write() {
            subject.expose(run, role_of(run, event.node), event.at, read.start.at);
        }
    }
    let executions =
        || awaited.iter().flat_map(|request| activity.of_request(Some(*request))).copied();
    // A handler that did not finish explains a missing effect by itself.
    if !executions().any(|index| slicer.has_gone_wrong(Item::End(index))) {
        for place in executions().flat_map(|index| activity.places(index)) {
            add_messages(activity, place, subject);
        }
        let since = cited.first().map_or(Time::ZERO, |citation| citation.at);
        for consumer in missing.iter().filter_map(|missing| missing.step.node) {
            expose_path(run, role_of(run, consumer), (since, Time::MAX), subject);
        }
    }
    for node in cited.iter().filter_map(|citation| citation.node) {
        if super::activity::kind_of(run, node) == Some(ComponentKind::View) {
            expose_path(run, role_of(run, node), (Time::ZERO, Time::MAX), subject);
        }
    }
    if let Some([Item::Action(holder), Item::Event(expiry), _]) = slicer.expired_lock(slice) {
        let node = activity.executions[holder.0].node;
        let held =
            Exposure::new(node, activity.action(holder).start.at, activity.events[expiry].at);
        subject.exposures.push(Exposure { distance: 0, ..held });
    }
    add_lost_commits(activity, slice, awaited, subject);
    add_component_events(slicer, subject);
}

impl Subject {
    fn expose(&mut self, run: &Run, role: &str, from: Time, to: Time) {
        let nodes = run.catalog.nodes_of(role).into_iter().flatten();
        self.exposures.extend(nodes.map(|node| Exposure::new(node, from, to)));
    }
}

fn add_execution(activity: &Activity<'_>, index: usize, horizon: Time, subject: &mut Subject) {
    let run = activity.run;
    let execution = &activity.executions[index];
    let node = execution.node;
    let start = execution.start.at;
    let to = activity.end_of(execution).min(horizon);
    subject.exposures.push(Exposure { includes_links: false, ..Exposure::new(node, start, to) });
    let has_path = matches!(execution.input, Input::Event | Input::Job | Input::Webhook);
    if let Some(previous) =
        activity.previous_delivery(index).map(|index| &activity.executions[index])
    {
        let since = previous.start.at;
        for role in path_to(run, role_of(run, node)).into_iter().filter(|_| has_path) {
            subject.expose(run, role, since, start);
            // The acknowledgement may have been lost.
            let peer = run.catalog.nodes_of(role).and_then(|nodes| nodes.first().copied());
            let end = activity.end_of(previous).min(start);
            subject
                .attempts
                .extend(peer.map(|peer| (previous.node, peer, end, end + ROUND_TRIP_MAX)));
        }
        let is_own = |entry: &TraceEntry| {
            (since..=start).contains(&entry.at)
                && run.operation(entry).is_some_and(|op| Some(op) == execution.request())
        };
        subject.candidates.extend(faults::lost(run, &is_own).into_iter().filter(|_| !has_path));
    } else if let Some(sent) = activity.sender(index).map(|place| activity.action(place).start.at)
        && has_path
        && LONG <= start.saturating_since(sent)
    {
        expose_path(run, role_of(run, node), (sent, start), subject);
    }
}

fn add_attempts(activity: &Activity<'_>, place: Place, subject: &mut Subject) {
    let execution = &activity.executions[place.0];
    let performed = activity.action(place);
    let Some(target) = performed.action.target else { return };
    let from = performed.start.at;
    let to = performed.end().min(activity.end_of(execution));
    // A refusal or a wait for a lock is an answer, which no fault of the target explains.
    if performed.retries.is_empty()
        && (to.saturating_since(from) < LONG || performed.blocked.is_some())
    {
        return;
    }
    let last = if performed.retries.is_empty() { to } else { from + ROUND_TRIP_MAX };
    subject.attempts.push((execution.node, target, from, last));
    subject.expose(activity.run, role_of(activity.run, target), from, to);
}

/// Exposes the way of each message of an action that arrived late or never.
fn add_messages(activity: &Activity<'_>, place: Place, subject: &mut Subject) {
    let run = activity.run;
    let sent = activity.action(place);
    let handlers = run.catalog.blueprint().into_iter().flat_map(|system| &system.code.handlers);
    for handler in handlers.filter(|handler| sent.action.starts.contains(&handler.name)) {
        let receivers = activity.receivers(place).map(|index| &activity.executions[index]);
        let arrival = receivers
            .filter(|receiver| receiver.name == handler.name)
            .map(|receiver| receiver.start.at)
            .min();
        let period = (sent.start.at, arrival.unwrap_or(Time::MAX));
        if LONG <= period.1.saturating_since(period.0) {
            expose_path(run, handler.service.as_str(), period, subject);
        }
    }
}

fn expose_path(run: &Run, consumer: &str, (from, to): (Time, Time), subject: &mut Subject) {
    for role in path_to(run, consumer) {
        subject.expose(run, role, from, to);
    }
}

/// Returns the roles of a consumer and of the components that carry messages to it. The consumer of a
/// queue's jobs may be given as the queue.
fn path_to(run: &Run, consumer: &str) -> Vec<&'static str> {
    let Some(architecture) = run.catalog.architecture() else { return Vec::new() };
    let components = &architecture.components;
    let mut path: Vec<usize> =
        (0..components.len()).filter(|index| components[*index].role == consumer).collect();
    let workers = architecture.links.iter().filter(|link| {
        path.contains(&link.from) && components[link.from].kind == ComponentKind::Queue
    });
    path.extend(workers.map(|link| link.to).collect::<Vec<_>>());
    let mut next = 0;
    while let Some(&to) = path.get(next) {
        for link in architecture.links.iter().filter(|link| link.to == to) {
            let is_message =
                matches!(link.kind, LinkKind::Feed | LinkKind::Subscription | LinkKind::Webhook);
            if is_message
                && components[link.from].kind != ComponentKind::Service
                && !path.contains(&link.from)
            {
                path.push(link.from);
            }
        }
        next += 1;
    }
    path.into_iter().map(|index| components[index].role).collect()
}

fn add_lost_commits(
    activity: &Activity<'_>,
    slice: &Slice,
    awaited: &[OpId],
    subject: &mut Subject,
) {
    let segments = activity
        .values
        .iter()
        .filter_map(|value| Some((value.node, value.said.decode::<SurvivingEntries>()?)));
    let logs = SurvivingLogs::of(&segments.collect::<Vec<_>>());
    let requests: Vec<_> = subject
        .executions
        .iter()
        .filter_map(|index| activity.executions[*index].request())
        .collect();
    for (index, event) in activity.events.iter().enumerate() {
        let commit = event.version.as_ref().and_then(|version| version.commit.as_ref());
        let is_own = || {
            slice.items.contains_key(&Item::Event(index))
                || event
                    .request()
                    .is_some_and(|own| awaited.contains(&own) || requests.contains(&own))
        };
        if commit.is_some_and(|commit| !logs.contains(commit)) && is_own() {
            subject.expose(activity.run, role_of(activity.run, event.node), event.at, Time::MAX);
        }
    }
}

fn add_component_events(slicer: &Slicer<'_>, subject: &mut Subject) {
    let activity = slicer.activity;
    let run = slicer.activity.run;
    let exposures: Vec<Exposure> =
        subject.exposures.iter().filter(|exposure| exposure.includes_links).copied().collect();
    for event in activity.events.iter().filter(|event| event.at <= slicer.horizon) {
        let own = || exposures.iter().filter(|exposure| exposure.node == event.node);
        let is_relevant = match event.kind {
            EventKind::Restored | EventKind::Gap => own().any(|exposure| event.at <= exposure.to),
            EventKind::OffsetReset | EventKind::PollTimeout => own().any(|exposure| {
                Time::ZERO < exposure.from && (exposure.from..=exposure.to).contains(&event.at)
            }),
            // A new leader can lack what an earlier one had, and a single replica only restarts.
            EventKind::Elected => {
                1 < run.catalog.nodes_of(event.owner).map_or(0, |nodes| nodes.len())
                    && event.get("term".into()) != Some(&EventValue::Int(1))
                    && own().any(|exposure| event.at <= exposure.to)
            }
            _ => false,
        };
        if is_relevant {
            subject.candidates.extend(activity.event_step(event).map(|step| step.at_distance(2)));
        }
        if is_relevant && event.kind == EventKind::Elected {
            subject.expose(run, event.owner, Time::ZERO, event.at);
        }
    }
}
