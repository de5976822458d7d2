//! Tells each delivery of a job that ran more than once, and why its queue took it back.
//!
//! ```text
//!   Fetched ──held──▶ Execution          delivery 1
//!      Requeued(cause) ──▶ Fetched ──▶ Execution          delivery 2
//! ```
//!
//! A worker can hold a delayed or prefetched job for long, so a job may be requeued before any handler
//! has started. The receipts of the queue link these steps; their times do not.

use super::{
    Candidate, Subject,
    activity::{Activity, Event, LONG, role_of},
    executions::Execution,
    slice::{DISTANCE_MAX, Item, Slice},
};
use crate::{
    blueprint::{
        architecture::Occasion,
        events::{EventKind, is_data},
    },
    engine::observe::work::{ActionEffect, Delivery, RequeueCause, Work, WorkNote},
    report::prelude::*,
    vocabulary::sentences::describe_event,
};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// What the workers and the queues noted about each delivery.
#[derive(Default)]
pub(super) struct Deliveries<'a> {
    /// Its arrival at a worker, and whether the job's delay was still running.
    fetched: BTreeMap<Delivery, (&'a WorkNote, bool)>,
    /// Only the last note counts, because a crash of the queue has undone any earlier one.
    requeued: BTreeMap<Delivery, (&'a WorkNote, RequeueCause)>,
}

impl<'a> Deliveries<'a> {
    pub(super) fn of(run: &'a Run) -> Self {
        let mut deliveries = Self::default();
        for note in &run.counters.work {
            match note.work {
                Work::Fetched { delivery, is_delayed } => {
                    deliveries.fetched.insert(delivery, (note, is_delayed));
                }
                Work::Requeued { delivery, cause } => {
                    deliveries.requeued.insert(delivery, (note, cause));
                }
                _ => {}
            }
        }
        deliveries
    }
}

/// Returns all deliveries of the job of this one.
fn of_job(delivery: Delivery) -> RangeInclusive<Delivery> {
    Delivery { number: 0, ..delivery }..=Delivery { number: u16::MAX, ..delivery }
}

const fn describe(cause: RequeueCause) -> &'static str {
    match cause {
        RequeueCause::VisibilityTimeout => "the visibility timeout expired",
        RequeueCause::ConnectionClosed => "the worker's connection closed",
        RequeueCause::ConnectionTimeout => "the worker's connection timed out",
        RequeueCause::QueueRestart => "the queue's restart closed all connections",
        RequeueCause::Failure => "the attempt failed",
        RequeueCause::GivenBack => "the worker gave the job back",
        RequeueCause::Duplicate => "the queue duplicates some acknowledged jobs",
    }
}

/// Appends the first field of an execution's job, which is usually its key.
fn with_key(text: &str, execution: &Execution<'_>) -> String {
    describe_event(text, execution.fields.iter().filter(|(name, _)| is_data(*name)).take(1))
}

fn step(note: &WorkNote, execution: &Execution<'_>, text: &str) -> Step {
    let step = Step::new(StepKind::Action, note.at, Some(note.node), text);
    Step { event: Some(note.event), operation: execution.request(), ..step }
}

impl Activity<'_> {
    /// Returns the arrival of a job that has been requeued, if its handler started much later.
    pub(super) fn hold_step(&self, index: usize) -> Option<Step> {
        let execution = &self.executions[index];
        let delivery = execution.delivery?;
        self.deliveries.requeued.range(of_job(delivery)).next()?;
        let arrival = self.arrival_step(delivery, execution, " and held it")?;
        (LONG <= execution.start.at.saturating_since(arrival.at)).then_some(arrival)
    }

    /// Returns whether an execution repeats earlier ones only because its job was stored again.
    pub(super) fn is_enqueued_again(&self, index: usize) -> bool {
        let Some(job) = self.executions[index].delivery.map(of_job) else { return false };
        let previous = self.previous_delivery(index);
        let is_other_job = |other: usize| {
            self.executions[other].delivery.is_some_and(|delivery| !job.contains(&delivery))
        };
        previous.is_some()
            && std::iter::successors(previous, |later| self.previous_delivery(*later))
                .all(is_other_job)
    }

    fn arrival_step(
        &self,
        delivery: Delivery,
        execution: &Execution<'_>,
        suffix: &str,
    ) -> Option<Step> {
        let &(note, is_delayed) = self.deliveries.fetched.get(&delivery)?;
        let node = self.run.catalog.node(note.node);
        let job = execution.handler();
        let is_first =
            self.deliveries.fetched.range(*of_job(delivery).start()..delivery).next().is_none();
        let kind = if is_delayed { "the delayed job" } else { "the job" };
        let again = if is_first { "" } else { " again" };
        let text = with_key(&format!("{node} received {kind} {job}{again}"), execution);
        Some(step(note, execution, &(text + suffix)))
    }
}

/// Returns the deliveries of the executions in a slice that have the job of this one.
fn runs_of_job(activity: &Activity<'_>, slice: &Slice, index: usize) -> Vec<Delivery> {
    let Some(job) = activity.executions[index].delivery.map(of_job) else { return Vec::new() };
    let deliveries = slice.items.keys().filter_map(|item| match item {
        Item::Start(other) => activity.executions[*other].delivery,
        _ => None,
    });
    deliveries.filter(|delivery| job.contains(delivery)).collect()
}

/// Returns whether the job of an execution runs more than once in a slice.
pub(super) fn is_repeated(activity: &Activity<'_>, slice: &Slice, index: usize) -> bool {
    1 < runs_of_job(activity, slice, index).len()
}

/// Adds the deliveries and requeues of each job that runs more than once in a slice. Each is as near
/// as the next execution of its job.
pub(super) fn add(activity: &Activity<'_>, slice: &Slice, subject: &mut Subject) {
    let mut causes = Vec::new();
    for (item, &(distance, _)) in &slice.items {
        let Item::Start(index) = *item else { continue };
        let execution = &activity.executions[index];
        let Some(own) = execution.delivery else { continue };
        add_hold(activity, (index, own), distance, subject);
        let runs = runs_of_job(activity, slice, index);
        if runs.len() < 2 {
            continue;
        }
        let previous = runs.into_iter().filter(|other| *other < own).max();
        let since = previous.unwrap_or(Delivery { number: 0, ..own });
        for (&delivery, &(note, cause)) in activity.deliveries.requeued.range(since..own) {
            if Some(delivery) != previous {
                let arrival = activity.arrival_step(delivery, execution, "");
                subject.candidates.extend(arrival.map(|step| step.at_distance(distance + 1)));
            }
            // The end of a failed attempt is a step already.
            let distance = distance + u32::from(cause == RequeueCause::Failure);
            add_requeue(activity, execution, (note, cause), distance, subject);
            causes.push((role_of(activity.run, note.node), cause));
        }
    }
    // A closed connection has the event of a visibility timeout, but not its caveats.
    let expired = Occasion::Event(EventKind::Expired);
    subject.occasions.retain(|(role, occasion)| {
        *occasion != expired || causes.iter().all(|(queue, _)| queue != role)
    });
    causes.retain(|(_, cause)| *cause == RequeueCause::VisibilityTimeout);
    subject.occasions.extend(causes.into_iter().map(|(queue, _)| (queue, expired)));
}

/// Adds the arrival of a job that its worker held before it ran.
fn add_hold(
    activity: &Activity<'_>,
    (index, delivery): (usize, Delivery),
    distance: u32,
    subject: &mut Subject,
) {
    let Some(hold) = activity.hold_step(index) else { return };
    let execution = &activity.executions[index];
    let start = activity.start_step(index);
    let running = execution.start.at..=activity.end_of(execution);
    let requeue = activity.deliveries.requeued.get(&delivery);
    let is_interrupted = requeue.is_some_and(|(note, _)| running.contains(&note.at));
    // A computation explains a redelivery only if the job was requeued during the execution.
    let incidental: Vec<Step> = activity
        .places(index)
        .filter(|place| {
            !is_interrupted && activity.action(*place).action.kind == ActionEffect::Compute
        })
        .flat_map(|place| activity.action_steps(place))
        .collect();
    for candidate in subject.candidates.iter_mut().filter(|own| own.execution == Some(index)) {
        if incidental.iter().any(|step| candidate.tells(step)) {
            candidate.distance = DISTANCE_MAX;
        } else if candidate.tells(&start) {
            // Held copies start together, so their steps are folded into one.
            candidate.execution = None;
        }
    }
    subject.candidates.push(hold.at_distance(distance));
}

/// Adds a requeue before an execution, in place of the queue's event, which lacks the cause.
fn add_requeue(
    activity: &Activity<'_>,
    execution: &Execution<'_>,
    (note, cause): (&WorkNote, RequeueCause),
    distance: u32,
    subject: &mut Subject,
) {
    let is_replaced = |event: &&Event| {
        matches!(event.kind, EventKind::Expired | EventKind::Duplicated)
            && event.node == note.node
            && (note.at..=execution.start.at).contains(&event.at)
            && event.concerns(execution)
            && event.agrees(execution.fields)
    };
    for event in activity.events.iter().filter(is_replaced) {
        let Some(replaced) = activity.event_step(event) else { continue };
        subject.candidates.retain(|candidate| !candidate.tells(&replaced));
    }
    let queue = activity.run.catalog.node(note.node);
    let job = execution.handler();
    let text = with_key(&format!("{}, so {queue} requeued {job}", describe(cause)), execution);
    subject.candidates.push(step(note, execution, &text).at_distance(distance));
}

impl Candidate {
    fn tells(&self, step: &Step) -> bool {
        (self.step.event, &self.step.text) == (step.event, &step.text)
    }
}
