//! Puts the executions and the components' events of a system into words.
//!
//! ```text
//!   Execution ──▶ bank1 (deposit #11) ran SELECT balance FROM accounts WHERE id = 1 → balance 285
//!   Event ──────▶ db1 committed an update of accounts (id 1, balance 302 (was 285)) for request #11
//! ```

use super::step::{ActionPart, ArrowStyle, Shape};
use crate::{
    base::symbol::Symbol,
    engine::observe::work::{ActionEffect, Input, Work, WorkNote},
    report::{
        causality::{
            faults::node_at,
            graph::Place,
            system::{
                activity::{Activity, Event, Field, kind_of, value_of},
                executions::{Execution, REQUEST},
            },
        },
        prelude::*,
        text::format_duration,
    },
    vocabulary::{
        blueprint::{
            actions::{self, ListRole},
            architecture::ComponentKind,
            events::{EventKind, is_data},
        },
        sentences::describe_event,
    },
};

/// The number of an event's fields that a step shows, besides its request and its changed columns.
const FIELDS_SHOWN_MAX: usize = 3;
/// A step shows a longer value, such as a timestamp, only if the event has no other.
pub(super) const VALUE_CHARS_MAX: usize = 24;

impl Event {
    /// Appends some fields and the request to a text: the key and the changed columns of an update,
    /// and first of all the `named` ones.
    pub(super) fn with_fields(&self, text: &str, named: &[Symbol]) -> String {
        let update = self
            .version
            .as_ref()
            .filter(|version| self.kind == EventKind::Updated && !version.before.is_empty())
            .filter(|version| version.changed().next().is_some());
        let changed: Vec<Symbol> = update.iter().flat_map(|version| version.changed()).collect();
        let mut shown: Vec<&Field> =
            self.fields.iter().filter(|(name, _)| is_data(*name) || named.contains(name)).collect();
        shown.retain(|(name, _)| name.as_str() != REQUEST && !changed.contains(name));
        let is_short = |(_, value): &&Field| value.to_string().len() <= VALUE_CHARS_MAX;
        if shown.iter().any(is_short) {
            shown.retain(is_short);
        }
        let is_key = |name: &Symbol| update.is_some_and(|version| version.key.contains(name));
        let first = shown.first().map(|field| field.0);
        let last = shown.last().map(|field| field.0);
        let is_wanted =
            |(name, _): &&Field| named.contains(name) || is_key(name) || Some(*name) == first;
        let mut room = match update {
            Some(_) => 0,
            None => FIELDS_SHOWN_MAX.saturating_sub(
                shown
                    .iter()
                    .copied()
                    .filter(|field| is_wanted(field) || Some(field.0) == last)
                    .count(),
            ),
        };
        shown.retain(|field| {
            let is_kept = is_wanted(field) || update.is_none() && Some(field.0) == last;
            is_kept || room.checked_sub(1).map(|rest| room = rest).is_some()
        });
        let mut values: Vec<_> =
            shown.into_iter().map(|(name, value)| (*name, value.to_string())).collect();
        for (version, name) in
            update.iter().flat_map(|version| changed.iter().map(move |name| (version, *name)))
        {
            let [old, new] = [&version.before, &version.after]
                .map(|row| value_of(row, name).map_or("NULL".to_owned(), ToString::to_string));
            values.push((
                name,
                if VALUE_CHARS_MAX < old.len() { new } else { format!("{new} (was {old})") },
            ));
        }
        // Among a row's values, the request would look like a column.
        if let Some(request) = self.request()
            && self.version.as_ref().is_some_and(|row| row.names_request)
        {
            let change = describe_event(text, values.into_iter());
            return format!("{change} for request #{}", request.0);
        }
        values
            .extend(self.get(REQUEST.into()).map(|request| (REQUEST.into(), request.to_string())));
        describe_event(text, values.into_iter())
    }
}

/// Names an execution on its node: `deposit #11`, with the number of its client request.
pub(super) fn title(execution: &Execution<'_>) -> String {
    let handler = execution.handler();
    match execution.origin() {
        (Some(request), _) => format!("{handler} #{}", request.0),
        (None, Some(tick)) => format!("{handler}, tick {tick}"),
        (None, None) => handler.to_owned(),
    }
}

impl Activity<'_> {
    /// Names an execution: `bank1 (deposit #11)`.
    pub(super) fn actor(&self, execution: &Execution<'_>) -> String {
        format!("{} ({})", self.run.catalog.node(execution.node), title(execution))
    }

    pub(super) fn step(&self, execution: &Execution<'_>, note: &WorkNote, predicate: &str) -> Step {
        let text = format!("{} {predicate}", self.actor(execution));
        let label = format!("{}: {predicate}", title(execution));
        let mark = Shape::Note(execution.node.into()).mark(note.at, &label);
        let step = Step::new(Some(execution.node), &text, mark).in_event(note.event);
        Step { operation: execution.request(), ..step }
    }

    /// Returns the sender of the message whose handler took a note.
    fn sender_of(&self, note: &WorkNote) -> Option<NodeId> {
        let receipt = self.run.entry(note.event).filter(|it| it.kind == TraceKind::Deliver)?;
        node_at(self.run, receipt.peer).filter(|sender| *sender != note.node)
    }

    /// Returns the start and the end of an execution, and the steps of its wanted actions.
    pub(super) fn execution_steps(
        &self,
        index: usize,
        is_wanted: &dyn Fn(Place) -> bool,
    ) -> Vec<Step> {
        let actions = self
            .places(index)
            .filter(|place| is_wanted(*place))
            .flat_map(|place| self.action_steps(place));
        [self.start_step(index)].into_iter().chain(actions).chain(self.end_step(index)).collect()
    }

    pub(super) fn start_step(&self, index: usize) -> Step {
        let execution = &self.executions[index];
        let input = match execution.input {
            Input::Request => "received the request",
            Input::Event => "received the event",
            Input::Job if self.held_delivery(execution).is_some() => "started the job",
            Input::Job => "received the job",
            Input::Webhook => "received the webhook",
            Input::Tick => "started",
            Input::Saga => "took the saga",
        };
        let again = if self.previous_delivery(index).is_some() { " again" } else { "" };
        let data = execution.fields.iter().filter(|(name, _)| is_data(*name)).take(2);
        let mut text = describe_event(&format!("{input}{again}"), data);
        // An early acknowledgement matters only if the handler does not succeed.
        if execution.is_acknowledged && !matches!(execution.end, Some((_, None))) {
            text += " and acknowledged it at once";
        }
        if self.is_enqueued_again(index) {
            text += ", because it was enqueued again";
        }
        let mut step = self.step(execution, execution.start, &text);
        // A job that had to wait starts in the turn of an unrelated message.
        let is_source = |node: &NodeId| {
            use ComponentKind::{Broker, External, Gateway, Queue, Topic};
            matches!(
                (execution.input, kind_of(self.run, *node)),
                (Input::Request, Some(Gateway))
                    | (Input::Event, Some(Broker | Topic))
                    | (Input::Job, Some(Queue))
                    | (Input::Webhook, Some(External))
            )
        };
        if let Some(source) = self.sender_of(execution.start).filter(is_source) {
            step.marks[0].shape = ArrowStyle::Message.between(source, execution.node);
        }
        step
    }

    /// Returns the outcome of an execution, or the step that a crash kept it from taking.
    pub(super) fn end_step(&self, index: usize) -> Option<Step> {
        let execution = &self.executions[index];
        if let Some((note, failure)) = execution.end {
            let text = match failure {
                None if execution.is_loop() => "returned, and did no more work".to_owned(),
                None => "succeeded".to_owned(),
                Some("no_handler") => "has no handler for it in its version".to_owned(),
                Some(reason) => execution.describe_failure(reason),
            };
            return Some(self.step(execution, note, &text));
        }
        let at = self.crash_of(execution).filter(|_| execution.input != Input::Saga)?;
        let missing = execution.planned.map(str::to_owned).or_else(|| self.unsent(execution));
        let text = format!("never {}", missing.as_deref().unwrap_or("finished"));
        let mut step = self.step(execution, execution.start, &text);
        step.marks[0].at = at;
        Some(Step { at, event: None, kind: StepKind::Missing, ..step })
    }

    /// Describes the next message that an execution would have sent, outside any branch not yet taken.
    fn unsent(&self, execution: &Execution<'_>) -> Option<String> {
        let code = &self.run.catalog.blueprint()?.code;
        let last = execution.reached.last()?;
        let position = code.actions[last.action].span.start + usize::from(last.performed.is_some());
        let is_certain = |action: usize| {
            code.enclosing(action).all(|list| {
                list.role == ListRole::Body
                    || code.enclosing(last.action).any(|own| own.path == list.path)
            })
        };
        let later = code.handler_of(last.action).actions.clone();
        let sends = later.filter(|action| is_certain(*action)).filter_map(|action| {
            let action = &code.actions[action];
            let actions::ActionKind::Send { channel, name } = action.kind else { return None };
            Some((action.span.start, format!("published {name} to {channel}")))
        });
        sends.filter(|(start, _)| position <= *start).min().map(|(_, text)| text)
    }

    /// Returns the attempts of an action, and its wait for a lock.
    pub(super) fn action_steps(&self, place: Place) -> Vec<Step> {
        let execution = &self.executions[place.execution];
        let performed = self.action(place);
        let action = performed.action;
        let lasting = |note: &WorkNote, text: &dyn Fn(String) -> String| {
            let time = self.time_since(note.at, place);
            Step {
                until: Some(note.at + time),
                ..self.step(execution, note, &text(format_duration(time)))
            }
        };
        if action.kind == ActionEffect::Compute {
            return vec![lasting(performed.start, &|time| format!("computed for {time}"))];
        }
        let mut steps = self.attempt_steps(place);
        if let Some((note, holder)) = performed.blocked {
            let holder = self.actor(&self.executions[holder]);
            let mut awaited = match note.work {
                Work::Queued { .. } => {
                    format!("a connection of its pool, of which {holder} held one")
                }
                _ => format!("a lock of {holder}"),
            };
            if let Some(last) = performed.last_holder {
                awaited = format!("{awaited}, and last for {}", self.actor(&self.executions[last]));
            }
            let wait = lasting(note, &|time| format!("waited {time} for {awaited}"));
            steps.push(Step { part: Some(ActionPart::Wait(place)), ..wait });
        }
        steps.extend(self.expiry_step(place));
        steps
    }

    pub(super) fn is_short_wait(&self, place: Place, step: &Step) -> bool {
        step.until.is_some() && self.action(place).blocked.is_some() && !self.waited_long(place)
    }

    /// Returns the moment at which an action got a lease that another execution had not released.
    fn expiry_step(&self, place: Place) -> Option<Step> {
        let grant = self.action(place);
        let lease = self.action(place).action.target?;
        let is_granted =
            kind_of(self.run, lease) == Some(ComponentKind::Lease) && !grant.has_failed();
        let selection = grant.action.reads.first().filter(|_| is_granted)?;
        let [seen, _] = self.split_at_read(place, selection);
        let previous = seen
            .into_iter()
            .rev()
            .filter_map(|version| self.writer(version))
            .find(|writer| *writer != place)?;
        let holder = &self.executions[previous.execution];
        let (note, _) = grant.answer?;
        (!self.action(previous).action.reads.is_empty() && note.at < self.end_of(holder)).then(
            || {
                let holder = self.actor(holder);
                let successor = self.actor(&self.executions[place.execution]);
                let text = format!("the lease of {holder} had expired, and {successor} got it");
                let mark = Shape::Note(lease.into()).mark(note.at, &text);
                Step::new(Some(lease), &text, mark).in_event(note.event)
            },
        )
    }

    /// Returns whether the step of an action already says that, and when, it wrote this version.
    pub(super) fn is_told_by_writer(&self, index: usize) -> bool {
        self.events[index].version.is_some()
            && self.writer(index).is_some_and(|place| {
                self.commit_of(place) == place
                    && !self.action(place).has_failed()
                    && !self.is_call_of_provider(place)
                    && !self.action(place).is_opaque()
            })
    }

    /// Describes an event. Returns `None` for those that an execution's steps already tell.
    pub(super) fn event_step(&self, event: &Event) -> Option<Step> {
        Some(self.step_of_event(event, &event.with_fields(&self.predicate(event)?, &[])))
    }

    pub(super) fn step_of_event(&self, event: &Event, predicate: &str) -> Step {
        let step = Step::of_node(self.run, event.node, event.at, predicate);
        Step { operation: event.request(), ..step.in_event(event.id) }
    }

    pub(super) fn predicate(&self, event: &Event) -> Option<String> {
        use {ComponentKind::*, EventKind::*};
        let Event { owner, name, .. } = *event;
        Some(match (kind_of(self.run, event.node)?, event.kind) {
            (Service, Started | Succeeded | Refused | Failed | Booted) => return None,
            (Service, Rejected) => format!("had no room for {owner}"),
            (Service, DeadLettered) => format!("gave up on the event of {owner}"),
            (Service, Duplicate) => format!("skipped a duplicate in {owner}"),
            (Service, Stopping) => "was told to stop by a deploy".to_owned(),
            (Service, PollTimeout) => "exceeded `max_poll_interval`, and left its group".to_owned(),
            (External, Refused) => format!("refused {owner}"),
            (External, Webhook) => format!("sent the webhook of {owner}"),
            (External, _) => format!("carried out {name}"),
            (_, OffsetReset) => {
                format!("reset {owner}'s offset, which was missing or too old")
            }
            (Database | Broker | Topic, Elected) => "became the leader".to_owned(),
            (Database, Restored) => "was restored from a backup".to_owned(),
            (Database, Inserted) => format!("committed an insert into {owner}"),
            (Database, Updated) => format!("committed an update of {owner}"),
            (Database, Deleted) => format!("committed a delete from {owner}"),
            (_, Gap) => format!("could not continue the change stream of {owner}: a gap"),
            (Queue, Expired) => "returned the unacknowledged job to the queue".to_owned(),
            (Queue, Duplicated) => "returned the job despite its acknowledgement".to_owned(),
            (Queue, Deduplicated) => "dropped the job as a duplicate".to_owned(),
            (Queue, DeadLettered) => "gave up on the job".to_owned(),
            (Broker | Topic, Assigned) => format!("assigned a partition to {owner}"),
            (Broker | Topic | Queue, _) => format!("stored {name}"),
            (View, Ignored) => "ignored a stale or duplicate event".to_owned(),
            (View, _) => "applied the event".to_owned(),
            (Cache, Restored) => "restarted without the writes that it had not saved".to_owned(),
            (Cache, Expired) => "removed an expired key".to_owned(),
            (Cache | Lease, _) => format!("recorded {name}"),
            _ => format!("emitted {name}"),
        })
    }
}
