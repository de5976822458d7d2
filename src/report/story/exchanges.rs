//! Puts the requests of a system's actions and their responses into words.
//!
//! ```text
//!   0.302s web1 (join #1) called people.add → timed out       one step, at the time of its request
//!
//!   0.302s web1 (join #1) called people.add                   its halves, around another step
//!   0.305s people1 crashed
//!   0.603s web1 (join #1) received no response from people → timed out
//! ```

use super::{
    step::{ActionPart, ArrowStyle, Halves, Mark, Shape},
    system_steps::{VALUE_CHARS_MAX, title},
};
use crate::{
    base::symbol::Symbol,
    engine::observe::work::{Work, WorkNote},
    report::{
        causality::{
            faults::node_at,
            graph::Place,
            system::{
                activity::{Activity, role_of},
                executions::Performed,
                versions::Version,
            },
        },
        prelude::*,
        text::format_duration,
    },
};
use std::collections::BTreeSet;

/// A row with more columns is abridged.
const COLUMNS_SHOWN_MAX: usize = 5;

/// One request of an action, and what became of it.
struct Attempt<'a> {
    place: Place,
    start: &'a WorkNote,
    /// A predicate, such as `called psp.charge again`.
    request: String,
    /// The response or the timeout. `None` if neither came.
    end: Option<&'a WorkNote>,
    /// Empty for a plain success.
    result: String,
}

impl Activity<'_> {
    /// Returns a step for each attempt of an action.
    pub(super) fn attempt_steps(&self, place: Place) -> Vec<Step> {
        let performed = self.action(place);
        let action = performed.action;
        let is_unprotected = self.is_call_of_provider(place) && !action.has_idempotency_key;
        let manner = if is_unprotected { " with no idempotency key" } else { "" };
        let request = match self.previous_delivery(place.execution) {
            Some(_) => format!("{}{manner}", action.text),
            None => action.text.clone(),
        };

        let mut steps = Vec::new();
        let mut attempt =
            Attempt { place, start: performed.start, request, end: None, result: String::new() };
        for &(failure, reason) in &performed.retries {
            (attempt.end, attempt.result) = (Some(failure), reason.to_owned());
            steps.push(self.exchange(&attempt));
            // A crash or an open circuit breaker may end the call during its backoff.
            let mut resends = performed.resends.iter();
            let Some(resend) = resends.find(|it| failure.event <= it.event) else { return steps };
            attempt.start = resend;
            attempt.request = format!("{} again{manner}", action.text);
        }

        attempt.end = performed.answer.map(|(note, _)| note);
        attempt.result = self.result_of(performed);
        let mut last = self.exchange(&attempt);
        if let Some(time) = self.stall(place) {
            last.append(&format!(", which took {}", format_duration(time)));
        }
        if performed.is_undone && performed.is_write() && !performed.has_failed() {
            last.append(", which a rollback to a savepoint undid");
        } else if self.is_rolled_back(place) {
            last.append(", which was later rolled back");
        }
        steps.push(last);
        steps
    }

    fn result_of(&self, performed: &Performed<'_>) -> String {
        let Some((_, answer)) = performed.answer else { return "no response".to_owned() };
        if performed.is_reset {
            return "the connection was reset".to_owned();
        }
        let values = performed.values_read().or_else(|| self.changing_values(performed));
        values.unwrap_or_else(|| answer.text.clone())
    }

    /// Returns the step of an attempt, at the time at which its request left.
    fn exchange(&self, attempt: &Attempt<'_>) -> Step {
        let Attempt { place, request, result, .. } = attempt;
        if result.is_empty() {
            return self.request_step(attempt, request);
        }
        let predicate = format!("{request} → {result}");
        if let Some(end) = attempt.end.filter(|_| self.has_stayed_in_queue(attempt)) {
            let step = self.step(&self.executions[place.execution], end, &predicate);
            return Step { part: Some(ActionPart::Outcome(*place)), ..step };
        }
        let mut whole = self.request_step(attempt, &predicate);
        let Some(response) = self.response_step(attempt) else { return whole };

        // In a diagram, the result is the label of the response.
        let request = self.request_step(attempt, request);
        whole.marks.clone_from(&request.marks);
        whole.ending = Some(response.marks[0].clone());
        if self.is_decided_later(*place) {
            whole.halves = Some(Box::new(Halves { request, response }));
        }
        whole
    }

    /// Returns whether an attempt has ended in the queue of a pool, so that no request left.
    fn has_stayed_in_queue(&self, attempt: &Attempt<'_>) -> bool {
        let wait = self.action(attempt.place).blocked;
        wait.is_some_and(|(note, _)| matches!(note.work, Work::Queued { .. }))
            && self.responder(attempt).is_none()
    }

    fn request_step(&self, attempt: &Attempt<'_>, predicate: &str) -> Step {
        let execution = &self.executions[attempt.place.execution];
        let mut step = self.step(execution, attempt.start, predicate);
        step.part = Some(ActionPart::Outcome(attempt.place));
        let Some(target) = self.action(attempt.place).action.target else { return step };

        let departure = self.departure(attempt.start, target);
        let receiver = self.responder(attempt).or(departure.receiver).unwrap_or(target);
        (step.at, step.event) = (departure.at, Some(departure.event));
        step.marks[0] = Mark {
            event: attempt.end.map(|note| note.event),
            ..ArrowStyle::Message
                .between(execution.node, receiver)
                .mark(step.at, &step.marks[0].label)
        };
        step
    }

    fn response_step(&self, attempt: &Attempt<'_>) -> Option<Step> {
        let Attempt { place, result, .. } = attempt;
        let execution = &self.executions[place.execution];
        let role = role_of(self.run, self.action(*place).action.target?);
        let end = attempt.end?;

        let (receipt, mark) = match self.responder(attempt) {
            Some(node) => (
                format!("the response of {}", self.run.catalog.node(node)),
                ArrowStyle::Response.between(node, execution.node).mark(end.at, result),
            ),
            None => (
                format!("no response from {role}"),
                Shape::Note(execution.node.into())
                    .mark(end.at, &format!("{}: {result}", title(execution))),
            ),
        };
        Some(Step {
            marks: vec![Mark { event: Some(end.event), ..mark }],
            part: Some(ActionPart::Outcome(*place)),
            ..self.step(execution, end, &format!("received {receipt} → {result}"))
        })
    }

    /// Returns the node whose message ended an attempt, which may be the caller itself.
    fn responder(&self, attempt: &Attempt<'_>) -> Option<NodeId> {
        let target = self.action(attempt.place).action.target?;
        let receipt =
            self.run.entry(attempt.end?.event).filter(|it| it.kind == TraceKind::Deliver)?;
        node_at(self.run, receipt.peer)
            .filter(|it| role_of(self.run, *it) == role_of(self.run, target))
    }

    /// Abridges a wide row to its first column, and those that are updated or that a violated rule reads.
    fn changing_values(&self, read: &Performed<'_>) -> Option<String> {
        let (row, rows) = read.returned.filter(|(row, _)| COLUMNS_SHOWN_MAX < row.iter().len())?;
        let events = read.action.tables.iter().filter_map(|table| self.stores.get(table)).flatten();
        let updates = events.map(|event| self.version(*event)).filter(|it| !it.before.is_empty());
        let changed: BTreeSet<Symbol> = updates.flat_map(Version::changed).collect();
        let named = self.run.judgements.iter().flat_map(|it| &self.run.finding(it.property).names);
        let named: BTreeSet<Symbol> = named.copied().collect();
        let shown =
            row.iter().enumerate().map(|(index, (name, value))| (index, name, value.to_string()));
        let shown = shown.filter(|(index, name, value)| {
            *index == 0
                || named.contains(name)
                || changed.contains(name) && value.len() <= VALUE_CHARS_MAX
        });
        let values: Vec<_> = shown.map(|(_, name, value)| format!("{name} {value}")).collect();
        Some(match rows? {
            1 => format!("{}, …", values.join(", ")),
            rows => format!("{rows} rows, first {}, …", values.join(", ")),
        })
    }
}
