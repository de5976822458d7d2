//! Puts the steps that protocols and systems have in common into words.
//!
//! ```text
//!   a client's call · a citation · an omitted step · a node's remark ──▶ Step
//! ```

use super::{
    selection::{Candidate, Form},
    step::{ArrowStyle, Mark, Shape},
};
use crate::{
    base::ids::{OpId, TxnId},
    checkers::Citation,
    engine::{
        events::facts::Fact,
        network::Endpoint,
        observe::work::{Work, WorkNote},
    },
    report::{
        causality::{
            faults::{Faults, node_at},
            graph::Vertex,
            protocol::ProtocolGraph,
            trace::{end_of, reply_to},
        },
        event_format::OperationFormatter,
        prelude::*,
        text::{leading_fields, plural},
    },
};
use std::collections::BTreeSet;

/// The columns within which a field of a message, a record or a timer must start to be shown.
const PAYLOAD_COLUMNS: usize = 64;

pub(super) struct Wording<'a> {
    pub(super) run: &'a Run,
    pub(super) faults: &'a Faults<'a>,
    operations: OperationFormatter<'a>,
    /// With TCP, these include each loss that led to a retransmission.
    pub(super) causes_of_sends: BTreeSet<EventId>,
}

impl<'a> Wording<'a> {
    pub(super) fn of(run: &'a Run, faults: &'a Faults<'a>) -> Self {
        let is_send =
            |entry: &&TraceEntry| matches!(entry.kind, TraceKind::Send | TraceKind::Reply);
        let sends = run.entries.iter().filter(|_| run.catalog.uses_tcp).filter(is_send);
        let mut causes_of_sends = BTreeSet::new();
        causes_of_sends.extend(sends.map(|send| send.cause));
        Self { run, faults, causes_of_sends, operations: OperationFormatter::of(run) }
    }

    /// Names a request as the other steps do.
    pub(super) fn request_name(&self, request: OpId) -> String {
        if self.run.catalog.is_system() {
            return format!("#{}", request.0);
        }
        let name = self.run.signals.iter().find_map(|signal| match signal.what {
            SignalKind::Stated(_, Fact::Voted(..) | Fact::Decided(..)) => {
                Some(TxnId(request.0).to_string())
            }
            SignalKind::Stated(_, Fact::Planned { saga, .. } | Fact::DidStep(saga, _)) => {
                (saga == u64::from(request.0)).then(|| format!("saga {saga}"))
            }
            _ => None,
        });
        name.unwrap_or_else(|| request.to_string())
    }

    pub(super) fn operation_text(&self, call: &HistoryEntry) -> String {
        self.operations.format_request(call)
    }

    /// Describes a request, followed by its name.
    pub(super) fn request_text(&self, call: &HistoryEntry) -> String {
        format!("{} ({})", self.operations.format_request(call), self.request_name(call.op))
    }

    /// Describes a client's call together with its outcome.
    pub(super) fn call_step(&self, call: &HistoryEntry) -> Step {
        let server = reply_to(self.run, call).map_or(call.node, |reply| NodeId(reply.who.0));
        self.call_step_to(server, self.request_text(call), call)
    }

    /// The same, for a call that `server` has got, in the words of `request`.
    pub(super) fn call_step_to(
        &self,
        server: NodeId,
        request: String,
        call: &HistoryEntry,
    ) -> Step {
        let run = self.run;
        let reply = reply_to(run, call);
        let client = Endpoint(run.catalog.nodes.len() as u16 + call.client.0);

        let ending = call.ending.map(|(at, outcome)| {
            let shape = match reply {
                Some(_) => ArrowStyle::Response.between(server, client),
                None => Shape::Note(client),
            };
            let mark = shape.mark(at, &self.operations.format_outcome(call, outcome));
            Mark { event: end_of(run, call).map(|end| end.event), ..mark }
        });
        let outcome = ending.as_ref().map_or("got no response".to_owned(), |ending| {
            format!("{} at {}", ending.label, ending.at.as_seconds_text(3))
        });

        let asked = run.catalog.node(server);
        let verb = if run.catalog.is_system() { "run " } else { "" };
        let text = format!("{} asked {asked} to {verb}{request} → {outcome}", call.client);
        let label = if ending.is_some() { request } else { format!("{request}, never answered") };
        let is_lost = reply.is_none() && is_request_lost(run, call, client);
        let style = if is_lost { ArrowStyle::Lost } else { ArrowStyle::Message };
        let mark = style.between(client, server).mark(call.invoked_at, &label);
        Step {
            until: call.ending.map(|(at, _)| at),
            operation: Some(call.op),
            ending,
            ..Step::new(Some(server), &text, mark).in_event(call.invoked)
        }
    }

    pub(super) fn cited_step(&self, citation: &Citation) -> Step {
        let Citation { at, says, .. } = citation;
        let step = match citation.node {
            Some(node) => Step::of_node(self.run, node, *at, says),
            None => Step::new(None, says, Shape::Band.mark(*at, says)),
        };
        step.in_event(citation.event)
    }

    pub(super) fn omitted_step(&self, skip: &TraceEntry, request: Option<OpId>) -> Step {
        let name = self.run.catalog.step(skip.label);
        let request =
            request.map(|it| format!(" for {}", self.request_name(it))).unwrap_or_default();
        let predicate = format!("skipped the step {name}{request}, as the scenario specifies");
        let step = Step::of_node(self.run, NodeId(skip.who.0), skip.at, &predicate);
        step.in_event(skip.event).of_kind(StepKind::Missing)
    }
}

/// Returns the expiries that concern the witness. No message leads to state that is gone, so only
/// these steps explain why a node acts as if it had never had it.
pub(super) fn expiries(graph: &ProtocolGraph<'_>) -> Vec<Candidate> {
    let candidate = |index| {
        let step = note_step(graph.run, &graph.run.record.work[index])?;
        Some(Candidate::new(Some(Vertex::Note(index)), step).in_form(Form::Act).required())
    };
    graph.expiries().into_iter().filter_map(candidate).collect()
}

/// Describes a remark or a poll.
pub(super) fn note_step(run: &Run, note: &WorkNote) -> Option<Step> {
    let predicate = match &note.work {
        Work::Remark { text, .. } => text.clone(),
        Work::Replayed(replay) => super::replay::describe(replay),
        Work::Polled { text, keys } => format!("{text} → {}", plural(keys.len() as u64, "row")),
        _ => return None,
    };
    let mut step = Step::of_node(run, note.node, note.at, &predicate).in_event(note.event);
    if let Work::Remark { worker, .. } = note.work {
        step.marks[0].worker = worker;
    }
    Some(step)
}

/// Describes the message, record or timer of an entry. Of a system's message, the type says enough.
pub(super) fn payload_text(run: &Run, entry: &TraceEntry) -> String {
    let (from, to) = ends(entry);
    if node_at(run, from).is_none() {
        return "the request".to_owned();
    }
    if node_at(run, to).is_none() {
        return "the response".to_owned();
    }
    if let Some(caption) = run.details.caption(entry.event) {
        return caption.to_owned();
    }
    match run.catalog.messages.names().get(usize::from(entry.label)) {
        Some(name) if run.catalog.is_system() || entry.text.is_empty() => name.clone(),
        _ => leading_fields(&entry.text, PAYLOAD_COLUMNS),
    }
}

/// Returns whether the first attempt of a call never reached its server.
fn is_request_lost(run: &Run, call: &HistoryEntry, client: Endpoint) -> bool {
    let later = &run.entries[run.entries.partition_point(|entry| entry.at < call.invoked_at)..];
    let is_of_attempt = |entry: &&TraceEntry| {
        [entry.event, entry.cause].contains(&call.invoked) && ends(entry).0 == client
    };
    let attempt = || later.iter().filter(is_of_attempt);
    // A copy may arrive although another is lost.
    attempt().any(|entry| matches!(entry.kind, TraceKind::Lose(_)))
        && attempt().all(|entry| entry.kind != TraceKind::Deliver)
}

/// Returns the sender and the receiver of an entry's message.
pub(super) fn ends(entry: &TraceEntry) -> (Endpoint, Endpoint) {
    if entry.kind == TraceKind::Deliver { (entry.peer, entry.who) } else { (entry.who, entry.peer) }
}
