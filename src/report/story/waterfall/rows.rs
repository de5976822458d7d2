//! Turns the work of a system's run into the rows of a waterfall.
//!
//! ```text
//!   client request ──▶ a bar from its call to its outcome
//!     execution ─────▶ a bar to its end, or to the crash that cut it off
//!       action ──────▶ a bar to its answer, with a tick for each failed attempt
//!     other event ───▶ a point
//! ```

use super::{Mark, Owner, Row, RowKind};
use crate::{
    base::ids::OpId,
    engine::{
        events::signal::Signal,
        observe::work::{ActionEffect, Input},
    },
    report::{
        causality::{
            graph::Place,
            system::{
                activity::{Activity, Event, kind_of, role_of},
                executions::{Execution, Performed},
            },
        },
        event_format::OperationFormatter,
        prelude::*,
        text::format_duration,
    },
    vocabulary::{
        blueprint::{
            architecture::ComponentKind,
            events::{EventKind, is_data},
        },
        sentences::describe_event,
    },
};

/// Returns the request with the longest time from the start to the end of its executions.
pub(super) fn slowest(activity: &Activity<'_>) -> Option<Owner> {
    let mut periods = Table::<OpId, (Time, Time)>::new();
    for execution in &activity.executions {
        let Some(request) = execution.request() else {
            continue;
        };
        let (end, _) = execution.last_note();
        let period = periods.or_insert_with(request, || (execution.start.at, end));
        period.1 = period.1.max(end);
    }
    let slowest = periods.iter().max_by_key(|(_, (start, end))| end.saturating_since(*start));
    slowest.map(|(request, _)| Owner::Request(*request))
}

/// Returns the work that a step belongs to.
pub(super) fn owner(activity: &Activity<'_>, step: &Step) -> Option<Owner> {
    if step.operation.is_some() || step.kind == StepKind::Fault {
        return step.operation.map(Owner::Request);
    }
    let node = step.node?;
    let is_owner = |(index, execution): &(usize, &Execution<'_>)| {
        let is_running = (execution.start.at..=activity.end_of(execution)).contains(&step.at);
        let causes = |it: &Performed<'_>| {
            (it.start.at..=it.end()).contains(&step.at)
                && it.action.kind != ActionEffect::Read
                && it
                    .action
                    .target
                    .is_some_and(|it| role_of(activity.run, it) == role_of(activity.run, node))
        };
        let tells = || activity.execution_steps(*index, &|_| true).iter().any(|told| step.is(told));
        (execution.request().is_none() && is_running)
            && (execution.node == node && tells()
                || step.kind == StepKind::Evidence && execution.actions.iter().any(causes))
    };
    activity.executions.iter().enumerate().find(is_owner).map(|(index, _)| Owner::Execution(index))
}

pub(super) fn of(activity: &Activity<'_>, owner: Owner) -> Vec<Row> {
    match owner {
        Owner::Execution(index) => execution_rows(activity, index),
        Owner::Request(request) => {
            let executions = activity.executions.iter().enumerate();
            let executions = executions.filter(|(_, it)| it.request() == Some(request));
            let events = activity.events.iter().filter(|it| it.request() == Some(request));
            (client_row(activity, request).into_iter())
                .chain(executions.flat_map(|(index, _)| execution_rows(activity, index)))
                .chain(events.filter_map(|event| event_row(activity, event)))
                .collect()
        }
    }
}

fn client_row(activity: &Activity<'_>, request: OpId) -> Option<Row> {
    let run = activity.run;
    let formatter = OperationFormatter::of(activity.run);
    let entry = run.history.iter().find(|entry| entry.op == request)?;
    let (until, outcome) = match entry.ending {
        Some((at, outcome)) => (at, formatter.format_outcome(entry, outcome)),
        None => (Time::MAX, "no response".to_owned()),
    };
    let is_end = |it: &&Signal| matches!(it.what, SignalKind::Ended(op, _) if op == request);
    let end = run.signals.iter().find(is_end).map(|signal| signal.event);
    let label = format!("#{} {} → {outcome}", request.0, formatter.format_request(entry));
    let mark = Mark::new(entry.invoked_at, Some(until), Some(entry.invoked));
    Some(Row {
        place: run.catalog.endpoint(run.catalog.client_end(entry.client)),
        cited_as: [entry.invoked].into_iter().chain(end).collect(),
        ..Row::new(run, RowKind::Client, None, label, mark)
    })
}

fn execution_rows(activity: &Activity<'_>, index: usize) -> Vec<Row> {
    let execution = &activity.executions[index];
    let outcome = match (execution.end, activity.crash_of(execution)) {
        (Some((_, None)), _) => "succeeded".to_owned(),
        (Some((_, Some(reason))), _) => execution.describe_failure(reason),
        (None, Some(_)) => "cut off by a crash".to_owned(),
        (None, None) if activity.run.has_panicked() => "running when the run failed".to_owned(),
        (None, None) => "never finished".to_owned(),
    };
    let input = match execution.input {
        Input::Request => "handler",
        Input::Event => "consumer",
        Input::Job => "job",
        Input::Webhook => "webhook",
        Input::Tick => "timer",
        Input::Saga => "saga",
    };
    let end = activity.end_of(execution);
    let mark = Mark::new(execution.start.at, Some(end), Some(execution.start.event));
    let label = format!("{input} {} → {outcome}", execution.name);
    let handler = Row {
        is_failure: !matches!(execution.end, Some((_, None))),
        told: activity.execution_steps(index, &|_| true),
        ..Row::new(activity.run, RowKind::Handler, Some(execution.node), label, mark)
    };
    let actions = activity.places(index).map(|place| action_row(activity, place, end));
    [handler].into_iter().chain(actions).collect()
}

/// `end` is the end of the execution, which also ends an action without an answer.
fn action_row(activity: &Activity<'_>, place: Place, end: Time) -> Row {
    let execution = &activity.executions[place.execution];
    let performed = activity.action(place);
    let action = performed.action;
    let until = performed.end().min(end);
    let mut results: Vec<String> = Vec::new();
    if let Some((note, _)) = performed.blocked {
        let wait = until.min(activity.run.end.end).saturating_since(note.at);
        results.push(format!("waited {} for a lock", format_duration(wait)));
    }
    results.extend(performed.retries.last().map(|(_, reason)| match performed.retries.len() {
        1 => format!("{reason}, retried"),
        count => format!("{reason}, retried {count} times"),
    }));
    results.extend(match performed.answer {
        Some((_, answer)) => Some(answer.text.clone()).filter(|text| !text.is_empty()),
        None => (action.kind != ActionEffect::Compute).then(|| "no answer".to_owned()),
    });
    let label = [action.text.clone()].into_iter().chain(results).collect::<Vec<_>>().join(" → ");
    let mark = Mark {
        failures: performed.retries.iter().map(|(note, _)| note.at).collect(),
        ..Mark::new(performed.start.at, Some(until), Some(performed.start.event))
    };
    let row = Row::new(activity.run, RowKind::Action, Some(execution.node), label, mark);
    let target =
        action.target.map(|target| format!("{} → {}", row.place, role_of(activity.run, target)));
    Row {
        place: target.unwrap_or_else(|| row.place.clone()),
        target: action.target,
        is_failure: performed.answer.is_some_and(|(_, answer)| answer.is_failure),
        told: activity.action_steps(place),
        ..row
    }
}

/// Returns `None` for an event that the row of an execution or an action already shows.
fn event_row(activity: &Activity<'_>, event: &Event) -> Option<Row> {
    let is_shown = event.kind.is_row_change()
        || matches!(event.kind, EventKind::Webhook | EventKind::Assigned | EventKind::Stopping)
        || matches!(
            kind_of(activity.run, event.node),
            Some(ComponentKind::Cache | ComponentKind::Lease)
        );
    let told = activity.event_step(event).filter(|_| !is_shown)?;
    let data = event.fields.iter().filter(|(name, _)| is_data(*name));
    let label = describe_event(event.name.as_str(), data.map(|(name, value)| (name, value)));
    let source = event.owner;
    let identity = (ComponentKind::Topic, source, role_of(activity.run, event.node));
    let mut components =
        activity.run.catalog.architecture().into_iter().flat_map(|it| &it.components);
    let mark = Mark::new(event.at, None, Some(event.id));
    Some(Row {
        topic: components.any(|it| (it.kind, it.name, it.role) == identity).then_some(source),
        told: vec![told],
        cited_as: vec![event.id],
        ..Row::new(activity.run, RowKind::Event, Some(event.node), label, mark)
    })
}
