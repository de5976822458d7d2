//! Puts the executions and the components' events of a system into words, with weights.
//!
//! ```text
//!   Execution ──▶ bank1 (deposit #11) ran SELECT balance FROM accounts WHERE id = 1 → balance 285
//!   Event ──────▶ tasks1 made the job visible again, unacknowledged (export 1)
//! ```
//!
//! The unusual weighs most: failures, retries, redeliveries, waits, and steps that never happened.

use super::{
    super::text::format_duration,
    Candidate,
    executions::{self, Execution, Performed, REQUEST},
    system::kind_of,
};
use crate::{
    base::{ids::OpId, symbol::Symbol},
    blueprint::{architecture::ComponentKind, events::EventKind},
    engine::{
        events::{
            custom::{DecodedValue, FactDecoder},
            named::{EventValue, NamedEvent},
        },
        observe::work::{ActionKind, Input, WorkNote},
    },
    report::prelude::*,
    vocabulary::sentences::describe_event,
};

/// The fields that describe the handling of some data, and not the data.
const BOOKKEEPING: [&str; 10] = [
    REQUEST,
    "tick",
    "rows",
    "version",
    "token",
    "sqlstate",
    "reason",
    "event_id",
    "source.lsn",
    "term",
];
/// The number of an event's fields that a step shows, besides its request.
const FIELDS_SHOWN_MAX: usize = 3;
/// A step shows a longer value, such as a timestamp, only if the event has no other.
const VALUE_CHARS_MAX: usize = 24;
/// A shorter computation or wait is not notable.
const LONG: Duration = Duration::from_millis(100);

pub(super) fn is_data(field: Symbol) -> bool {
    !BOOKKEEPING.contains(&field.as_str())
}

/// A named event of a system.
#[derive(Clone)]
pub(super) struct Event {
    pub(super) at: Time,
    pub(super) id: EventId,
    pub(super) node: NodeId,
    pub(super) name: Symbol,
    /// The handler, table or component that the name begins with.
    pub(super) owner: &'static str,
    pub(super) kind: EventKind,
    pub(super) fields: Vec<(Symbol, EventValue)>,
}

impl Event {
    pub(super) fn get(&self, name: Symbol) -> Option<&EventValue> {
        self.fields.iter().find(|(known, _)| *known == name).map(|(_, value)| value)
    }

    pub(super) fn request(&self) -> Option<OpId> {
        let EventValue::Int(number) = self.get(REQUEST.into())? else { return None };
        Some(OpId((*number).try_into().ok()?))
    }

    /// Appends the first and the last fields of the data, and the request, to a text.
    pub(super) fn with_fields(&self, text: &str) -> String {
        let mut shown: Vec<_> = self.fields.iter().filter(|(name, _)| is_data(*name)).collect();
        let is_short =
            |(_, value): &&(Symbol, EventValue)| value.to_string().len() <= VALUE_CHARS_MAX;
        if shown.iter().any(is_short) {
            shown.retain(is_short);
        }
        if FIELDS_SHOWN_MAX < shown.len() {
            shown.drain(FIELDS_SHOWN_MAX - 1..shown.len() - 1);
        }
        shown.extend(self.fields.iter().find(|(name, _)| name.as_str() == REQUEST));
        describe_event(text, shown.into_iter().map(|(name, value)| (name, value)))
    }

    /// Returns the table, if the event is the change of a row.
    pub(super) fn table(&self) -> Option<Symbol> {
        self.kind.is_row_change().then(|| Symbol::new(self.owner))
    }
}

/// All that a system did in one run.
pub(super) struct Activity<'a> {
    pub(super) run: &'a Run,
    pub(super) executions: Vec<Execution<'a>>,
    pub(super) values: Vec<DecodedValue>,
    pub(super) events: Vec<Event>,
    spans: RunSpans,
}

impl<'a> Activity<'a> {
    pub(super) fn of(run: &'a Run) -> Self {
        let values: Vec<_> = FactDecoder::all(&run.signals).filter(|it| !it.replayed).collect();
        let event = |value: &DecodedValue| {
            let NamedEvent { name, fields } = NamedEvent::decode(&value.said)?;
            let (owner, kind) = run.catalog.event_kind(name);
            Some(Event {
                owner,
                kind,
                at: value.signal.at,
                id: value.signal.event,
                node: value.node,
                name,
                fields,
            })
        };
        let events = values.iter().filter_map(event).collect();
        Self { run, executions: executions::of(run), values, events, spans: RunSpans::of(run) }
    }

    /// Names an execution: `bank1 (deposit #11)`, with the number of its client request.
    pub(super) fn actor(&self, execution: &Execution<'_>) -> String {
        let (node, name) = (self.run.catalog.node(execution.node), execution.name.as_str());
        let handler = name.split_once('.').map_or(name, |(_, handler)| handler);
        match (execution.request(), execution.fields.get("tick".into())) {
            (Some(request), _) => format!("{node} ({handler} #{})", request.0),
            (None, Some(tick)) => format!("{node} ({handler}, tick {tick})"),
            (None, None) => format!("{node} ({handler})"),
        }
    }

    /// Returns the time of the crash that cut an execution off.
    pub(super) fn crash_of(&self, execution: &Execution<'_>) -> Option<Time> {
        let (last, _) = execution.last_note();
        let mut crashes = self.spans.down.iter().filter(|it| it.subject.node == execution.node);
        crashes.find(|it| last <= it.since).map(|it| it.since).filter(|_| execution.end.is_none())
    }

    /// Returns the time up to which an execution was running.
    pub(super) fn end_of(&self, execution: &Execution<'_>) -> Time {
        execution.end.map(|(note, _)| note.at).or(self.crash_of(execution)).unwrap_or(Time::MAX)
    }

    fn step(&self, execution: &Execution<'_>, note: &WorkNote, predicate: &str) -> Step {
        let text = format!("{} {predicate}", self.actor(execution));
        let step = Step::new(StepKind::Action, note.at, Some(execution.node), &text);
        Step { event: Some(note.event), operation: execution.request(), ..step }
    }

    /// Returns the steps of an execution. `weigh` may change the weight of an action's steps.
    pub(super) fn execution_steps(
        &self,
        index: usize,
        weigh: &dyn Fn(&Performed<'_>, u8) -> u8,
    ) -> Vec<Candidate> {
        let execution = &self.executions[index];
        let mut steps = vec![self.start_step(index)];
        for performed in &execution.actions {
            let own = self.action_steps(execution, performed).into_iter();
            steps.extend(own.map(|it| Candidate { weight: weigh(performed, it.weight), ..it }));
        }
        if let Some((note, failure)) = execution.end {
            let is_explained = execution.actions.last().is_some_and(Performed::has_failed);
            steps.push(match failure {
                None => self.step(execution, note, "succeeded").weighing(20),
                Some("no_handler") => {
                    self.step(execution, note, "has no handler for it in its version").weighing(86)
                }
                Some(reason) => {
                    let step = self.step(execution, note, &format!("gave up: {reason}"));
                    step.weighing(if is_explained { 50 } else { 74 })
                }
            });
        } else if let Some(at) = self.crash_of(execution).filter(|_| execution.input != Input::Saga)
        {
            let missing = format!("never {}", execution.planned.unwrap_or("finished"));
            let step = self.step(execution, execution.start, &missing);
            steps.push(Step { at, event: None, kind: StepKind::Missing, ..step }.weighing(92));
        }
        steps
    }

    fn start_step(&self, index: usize) -> Candidate {
        let execution = &self.executions[index];
        let is_repeated = self.is_repeated(index);
        let (input, weight) = match execution.input {
            Input::Request => ("received the request", 30),
            Input::Event => ("received the event", 48),
            Input::Job => ("received the job", 54),
            Input::Webhook => ("received the webhook", 60),
            Input::Tick => ("started", 20),
            Input::Saga => ("took the saga", 30),
        };
        let data = execution.fields.iter().filter(|(name, _)| is_data(*name)).take(2);
        let input = if is_repeated { format!("{input} again") } else { input.to_owned() };
        let mut text = describe_event(&input, data);
        let mut weight = if is_repeated { (weight + 35).clamp(74, 83) } else { weight };
        // An early acknowledgement matters only if the handler does not succeed.
        if execution.is_acknowledged && !matches!(execution.end, Some((_, None))) {
            text += " and acknowledged it at once";
            weight = 90;
        }
        self.step(execution, execution.start, &text).weighing(weight)
    }

    pub(super) fn action_steps(
        &self,
        execution: &Execution<'_>,
        performed: &Performed<'_>,
    ) -> Vec<Candidate> {
        let (action, mut steps) = (performed.action, Vec::new());
        let callee = action.target.and_then(|node| kind_of(self.run, node));
        let is_unprotected = callee == Some(ComponentKind::External) && !action.has_idempotency_key;
        let manner = if is_unprotected { " with no idempotency key" } else { "" };
        for (note, reason) in &performed.retries {
            let text = format!("{} → {reason}, so it retried{manner}", action.text);
            steps.push(self.step(execution, note, &text).weighing(84));
        }
        let until = performed.end().min(self.end_of(execution));
        let length = |since: Time| until.min(self.run.end.end).saturating_since(since);
        if let Some((note, holder)) = performed.blocked {
            let (wait, holder) = (length(note.at), self.actor(&self.executions[holder]));
            let text = format!("waited {} for a lock of {holder}", format_duration(wait));
            let step = Step { until: Some(note.at + wait), ..self.step(execution, note, &text) };
            steps.push(step.weighing(if LONG <= wait { 86 } else { 46 }));
        }
        let weight = match action.kind {
            ActionKind::Compute => {
                let time = length(performed.start.at);
                let text = format!("computed for {}", format_duration(time));
                let step = self.step(execution, performed.start, &text);
                let step = Step { until: Some(performed.start.at + time), ..step };
                return vec![step.weighing(if LONG <= time { 63 } else { 10 })];
            }
            ActionKind::Read if performed.answer.is_some_and(|(_, it)| it.text.is_empty()) => 44,
            ActionKind::Read => 65,
            ActionKind::Write => 62,
            ActionKind::Commit => 52,
            ActionKind::Call if self.is_grant(performed) => 66,
            ActionKind::Call => 58,
        };
        steps.push(match performed.answer {
            None => {
                let text = format!("{} → no response", action.text);
                self.step(execution, performed.start, &text).weighing(weight + 8)
            }
            Some((note, answer)) => {
                let arrow = if answer.text.is_empty() { "" } else { " → " };
                let mut text = format!("{}{arrow}{}", action.text, answer.text);
                let stall = self.stall(execution, performed);
                text.extend(stall.map(|time| format!(", which took {}", format_duration(time))));
                let weight = if stall.is_some() { weight.max(78) } else { weight };
                // A commit or a wait counts when it ends, so that no stale read follows it. A pause
                // delays what follows its start.
                let is_early = match self.pause_within(execution.node, performed) {
                    _ if answer.is_failure => false,
                    Some(since) => performed.start.at < since,
                    None => action.kind != ActionKind::Commit && performed.blocked.is_none(),
                };
                let note = if is_early { performed.start } else { note };
                self.step(execution, note, &text).weighing(if answer.is_failure {
                    85
                } else {
                    weight
                })
            }
        });
        steps
    }

    /// Returns the length of a slow access to a store that no retry, lock or pause explains. A session
    /// repeats a lost message without a retry of its action.
    pub(super) fn stall(
        &self,
        execution: &Execution<'_>,
        performed: &Performed<'_>,
    ) -> Option<Duration> {
        let time = performed.answer?.0.at.saturating_since(performed.start.at);
        let is_explained = performed.has_failed()
            || performed.blocked.is_some()
            || self.pause_within(execution.node, performed).is_some();
        (performed.is_access() && LONG <= time && !is_explained).then_some(time)
    }

    /// Returns whether an action obtained a lease. Of a lease service's answers, only a grant has fields.
    pub(super) fn is_grant(&self, performed: &Performed<'_>) -> bool {
        let callee = performed.action.target.and_then(|node| kind_of(self.run, node));
        callee == Some(ComponentKind::Lease)
            && performed.answer.is_some_and(|(_, it)| !it.is_failure && !it.text.is_empty())
    }

    /// Returns the start of a pause that began while an action was open.
    pub(super) fn pause_within(&self, node: NodeId, performed: &Performed<'_>) -> Option<Time> {
        let pauses = self.spans.paused.iter().filter(|pause| pause.subject == node);
        pauses
            .map(|pause| pause.since)
            .find(|it| (performed.start.at..performed.end()).contains(it))
    }

    /// Returns whether an earlier execution of the same handler had the same input.
    pub(super) fn is_repeated(&self, index: usize) -> bool {
        let execution = &self.executions[index];
        let is_same =
            |it: &Execution<'_>| it.name == execution.name && it.fields == execution.fields;
        execution.input != Input::Tick && self.executions[..index].iter().rev().any(is_same)
    }

    /// Describes an event. Returns `None` for those that an execution's steps already tell.
    pub(super) fn event_step(&self, event: &Event) -> Option<Candidate> {
        use {ComponentKind::*, EventKind::*};
        let Event { owner, name, .. } = *event;
        let (text, weight) = match (kind_of(self.run, event.node)?, event.kind) {
            (Service, Started | Succeeded | Refused | Failed | Booted) => return None,
            (Service, Rejected) => (format!("had no room for {owner}"), 84),
            (Service, DeadLettered) => (format!("gave up on the event of {owner}"), 88),
            (Service, Duplicate) => (format!("skipped a duplicate in {owner}"), 70),
            (Service, Stopping) => ("was told to stop by a deploy".to_owned(), 30),
            (Service, PollTimeout) => {
                ("exceeded `max_poll_interval`, and left its group".to_owned(), 88)
            }
            (External, Refused) => (format!("refused {owner}"), 45),
            (External, Webhook) => (format!("sent the webhook of {owner}"), 38),
            (External, _) => (format!("carried out {name}"), 64),
            (_, OffsetReset) => {
                (format!("reset {owner}'s offset, which was missing or too old"), 89)
            }
            (Database | Broker | Topic, Elected) => ("became the leader".to_owned(), 79),
            (Database, Restored) => ("was restored from a backup".to_owned(), 95),
            (Database, Inserted) => (format!("committed an insert into {owner}"), 36),
            (Database, Updated) => (format!("committed an update of {owner}"), 36),
            (Database, Deleted) => (format!("committed a delete from {owner}"), 36),
            (_, Gap) => (format!("could not continue the change stream of {owner}: a gap"), 90),
            (Queue, Expired) => ("returned the unacknowledged job to the queue".to_owned(), 87),
            (Queue, Duplicated) => ("returned the job despite its acknowledgement".to_owned(), 87),
            (Queue, Deduplicated) => ("dropped the job as a duplicate".to_owned(), 87),
            (Queue, DeadLettered) => ("gave up on the job".to_owned(), 88),
            (Broker | Topic, Assigned) => (format!("assigned a partition to {owner}"), 30),
            (Broker | Topic | Queue, _) => (format!("stored {name}"), 53),
            (View, Ignored) => ("ignored a stale or duplicate event".to_owned(), 82),
            (View, _) => ("applied the event".to_owned(), 46),
            (Cache | Lease, _) => (format!("recorded {name}"), 30),
            _ => (format!("emitted {name}"), 50),
        };
        let text = format!("{} {}", self.run.catalog.node(event.node), event.with_fields(&text));
        let step = Step::new(StepKind::Action, event.at, Some(event.node), &text);
        Some(Step { event: Some(event.id), operation: event.request(), ..step }.weighing(weight))
    }
}
