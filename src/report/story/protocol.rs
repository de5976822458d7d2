//! Puts the slice of a protocol into words.
//!
//! ```text
//!   Fact ─────▶ p1 voted yes on t6            Message ──▶ c sent Decide(t6, Abort) to p3
//!   Forgotten ▶ c restarted without its unsynced record "decided commit on t6"
//! ```
//!
//! A message is implied if a fact of the slice already says that it was sent or handled.

use super::{
    disk_faults::{is_falsely_synced, lacks_records},
    events::{Wording, note_step, payload_text},
    selection::{Candidate, Form},
    step::{ArrowStyle, Mark, Shape},
};
use crate::{
    base::ids::OpId,
    checkers::Citation,
    engine::events::facts::{Decision, Fact},
    report::{
        causality::{
            faults::{FaultKind, node_at},
            graph::{EdgeKind, Path, Slice, Vertex},
            protocol::{
                ProtocolGraph,
                responses::Responses,
                subjects::{Subject, changed_key},
                turns::{Statement, omitted},
            },
            trace::{index_of, requests_at},
        },
        prelude::*,
        text::format_duration,
    },
    scenario::findings::describe,
};
use std::collections::BTreeMap;

pub(super) struct ProtocolSlice<'a> {
    pub(super) graph: &'a ProtocolGraph<'a>,
    pub(super) slice: &'a Slice,
    pub(super) wording: &'a Wording<'a>,
    property: &'a str,
    /// The receipts of the slice's messages, by the turn that sent them.
    outputs: BTreeMap<EventId, Vec<&'a TraceEntry>>,
    /// The types of the messages that nodes send to each other.
    remote_types: Set<u16>,
    pub(super) responses: Responses,
}

impl<'a> ProtocolSlice<'a> {
    pub(super) fn new(
        graph: &'a ProtocolGraph<'a>,
        slice: &'a Slice,
        wording: &'a Wording<'a>,
        property: &'a str,
    ) -> Self {
        let mut outputs = BTreeMap::<_, Vec<_>>::new();
        for vertex in slice.vertices.keys() {
            if let Vertex::Message(event) = *vertex
                && let Some(turn) = graph.turns.input(graph.entry(event).cause)
            {
                outputs.entry(turn.event).or_default().push(graph.entry(event));
            }
        }
        let sends = graph.run.entries.iter().filter(|entry| entry.kind == TraceKind::Send);
        let remote_types = sends.map(|send| send.label).collect();
        let responses = Responses::of(graph.run, &graph.turns);
        Self { graph, slice, wording, property, outputs, remote_types, responses }
    }

    pub(super) fn candidates(&self) -> Vec<Candidate> {
        let is_ranked_by_graph = !self.graph.follows_states() || self.graph.is_waiting;
        let worded = self.slice.vertices.values().filter_map(|path| {
            let candidate = self.candidate(path)?.required_if(self.is_required(path));
            // A slice has the steps that suffice, and the graph also those that a reader expects.
            let is_addition = path.edge.kind == EdgeKind::Needed && is_ranked_by_graph;
            Some(if is_addition { candidate.unranked() } else { candidate })
        });
        worded.collect()
    }

    pub(super) fn is_required(&self, path: &Path) -> bool {
        self.slice.required.contains(&path.edge.to)
    }

    fn candidate(&self, path: &Path) -> Option<Candidate> {
        let graph = self.graph;
        let run = graph.run;
        let told = |step| Candidate::on(path, step);
        let mut candidate = match path.edge.to {
            Vertex::Fault(index) => {
                let fault = &graph.faults.all[index];
                let mut candidate = self.wording.fault_candidate(path, index);
                if fault.is_crash() && graph.is_on_subject(fault.entry.cause) {
                    candidate.step.inputs = self.input_marks(fault.entry.event);
                }
                if fault.kind == FaultKind::Duplicate {
                    candidate.step.text += &self.effect_of_copy(fault.entry);
                } else if !candidate.step.is_lasting_fault() {
                    candidate = self.with_request(candidate, fault.entry);
                }
                return Some(candidate);
            }
            Vertex::Drift(node, drift) => {
                let pace = if drift.as_parts() < 0 { "slow" } else { "fast" };
                let percent = drift.as_parts().abs() / 10_000;
                let predicate = format!("had a clock that ran {percent} % {pace}");
                told(Step::of_node(run, node, Time::ZERO, &predicate).of_kind(StepKind::Fault))
                    .in_form(Form::Act)
            }
            Vertex::Call(index) => told(self.wording.call_step(&run.history[index])),
            Vertex::Message(event) => {
                self.with_request(self.message(path, graph.entry(event))?, graph.entry(event))
            }
            Vertex::InFlight(receipt, act) => {
                let receipt = graph.entry(receipt);
                let step = told(self.in_flight_step(receipt, graph.entry(act))).in_form(Form::Act);
                let mut candidate = self.with_request(step, receipt);
                // The step has no arrow, so its request gets none either.
                if let Some(request) = &mut candidate.request {
                    request.arrow = None;
                }
                candidate
            }
            Vertex::Fact(signal) => {
                let statement = graph.statement(signal);
                if self.is_of_rule() && graph.is_cited_as_event(statement) {
                    return None;
                }
                self.fact(path, statement)
            }
            Vertex::Forgotten(signal) => told(self.forgotten_step(graph.statement(signal))?),
            Vertex::Unsynced(signal) => told(self.unsynced_step(graph.statement(signal))?),
            Vertex::Citation(index) => told(self.cited_step(&graph.witness.citations[index])),
            Vertex::Record(event) => told(self.record_step(graph.entry(event)))
                .in_form(Form::Act)
                .alone_if(self.is_required(path)),
            Vertex::Timer(event) => self.timer(path, graph.entry(event))?,
            Vertex::Turn(event) => self.turn(path, graph.entry(event))?,
            Vertex::Omitted(event) => {
                let request = match *graph.turns.subjects(event) {
                    [Subject::Request(number), ..] => u32::try_from(number).ok().map(OpId),
                    _ => None,
                };
                told(self.wording.omitted_step(graph.entry(event), request))
            }
            Vertex::Note(index) if graph.is_incidental_expiry(index) => return None,
            Vertex::Note(index) => {
                let mut step = note_step(run, &run.record.work[index])?;
                if let Some(key) = self.missed_fact(path).and_then(changed_key) {
                    step.append(&format!(", without key {key}"));
                }
                told(step).in_form(Form::Act)
            }
            other => unreachable!("only a system has the vertex {other:?}"),
        };
        if path.edge.kind == EdgeKind::Cited {
            candidate.step.kind = StepKind::Evidence;
        }
        Some(candidate)
    }

    fn is_of_rule(&self) -> bool {
        self.property.starts_with("rules.")
    }

    /// A rule cites an event by its name, and a checker by a predicate.
    fn cited_step(&self, citation: &Citation) -> Step {
        let is_name = self.is_of_rule() && citation.node.is_some();
        let verb = if is_name { "emitted " } else { "" };
        self.wording
            .cited_step(&Citation { says: format!("{verb}{}", citation.says), ..citation.clone() })
    }

    /// Returns the receipts of the slice's messages that were sent in the turn of an event.
    fn outputs(&self, event: EventId) -> &[&'a TraceEntry] {
        let outputs = self.graph.turns.input(event).and_then(|turn| self.outputs.get(&turn.event));
        outputs.map_or(&[], Vec::as_slice)
    }

    /// Returns the change that the step of a path has missed.
    fn missed_fact(&self, path: &Path) -> Option<Fact> {
        match (path.edge.kind, path.from?) {
            (EdgeKind::MissedWrite, Vertex::Fact(signal)) => {
                Some(self.graph.statement(signal).fact)
            }
            _ => None,
        }
    }

    fn fact(&self, path: &Path, statement: &Statement<'_>) -> Candidate {
        let run = self.graph.run;
        let turns = &self.graph.turns;
        let event = run.signals[statement.signal].event;
        let input = statement.entry.and_then(|entry| turns.input(entry.event));
        // A recovery reads the page cache, which can hold data that a failed sync has dropped.
        let is_booting = turns.input(event).is_some_and(|input| input.kind == TraceKind::Boot);
        let (predicate, is_sync) = match statement.fact {
            Fact::Synced(record)
                if is_booting
                    || may_have_skipped_sync(run, statement)
                    || is_falsely_synced(run, event)
                    || lacks_records(run, statement.node, record, event) =>
            {
                (format!("treated its log as synced up to record {record}"), false)
            }
            fact => (
                describe(&run.catalog, &run.signals, statement.signal),
                matches!(fact, Fact::Synced(_)),
            ),
        };
        let mut step = Step::of_node(run, statement.node, statement.at, &predicate).in_event(event);

        let is_recovered =
            input.is_some_and(|input| input.kind == TraceKind::Boot && Time::ZERO < input.at);
        let mut earlier = turns.statements.iter().take_while(|it| it.signal < statement.signal);
        let is_repeated = statement.is_progress
            && !matches!(statement.fact, Fact::Own { .. } | Fact::Lacks { .. })
            && earlier.any(|it| (it.node, it.fact) == (statement.node, statement.fact));
        if is_recovered && statement.is_progress {
            step.append(" during its recovery");
        } else if is_repeated {
            step.append(" again");
        }
        if let Some(Fact::Commits { event, .. }) = self.missed_fact(path) {
            step.append(&format!(", but not event {event}"));
        }
        if let Some(committed_at) = self.commit_of(statement) {
            // A restart replays the write.
            let mut all = turns.statements.iter();
            let first = all.find(|it| (it.node, it.fact) == (statement.node, statement.fact));
            let prepared_at = first.unwrap_or(statement).at.as_seconds_text(3);
            step.append(&format!(", which it had prepared at {prepared_at}"));
            step.at = committed_at;
            step.marks[0].at = committed_at;
        } else {
            step.inputs = input.map(|input| self.input_marks(input.event)).unwrap_or_default();
        }

        let is_forced = statement.entry.is_some_and(|entry| entry.kind == TraceKind::Force);
        if (is_forced || is_sync) && !is_falsely_synced(run, event) {
            step.marks[0].shape = Shape::Sync(statement.node.into());
        }
        let is_implied = is_recovered && path.edge.kind == EdgeKind::SameSubject;
        Candidate::on(path, step).in_form(Form::Act).implied_if(is_implied)
    }

    /// Returns the later commit of a staged write, which decides the order of its key's versions.
    fn commit_of(&self, write: &Statement<'_>) -> Option<Time> {
        let Fact::Stages { txn, .. } = write.fact else { return None };
        let own = (write.node, Fact::Decided(txn, Decision::Commit));
        let commit = self.graph.turns.statements.iter().find(|it| (it.node, it.fact) == own)?;
        (write.at < commit.at).then_some(commit.at)
    }

    /// Returns the messages from other nodes that led to the turn of an event.
    pub(super) fn input_marks(&self, event: EventId) -> Vec<Mark> {
        let is_remote =
            |it: &&TraceEntry| it.who != it.peer && node_at(self.graph.run, it.peer).is_some();
        let last = self.graph.turns.input(event).filter(is_remote);
        let quorum = last.map(|last| self.graph.quorum(last)).unwrap_or_default();
        let equal =
            quorum.into_iter().rev().filter(|it| last.is_some_and(|last| last.text == it.text));
        equal.filter(is_remote).map(|receipt| self.message_mark(receipt)).collect()
    }

    /// Describes a message. A client's request gets its name, since it may arrive among later ones.
    fn content(&self, receipt: &TraceEntry) -> String {
        let run = self.graph.run;
        let text = payload_text(run, receipt);
        match run.operation(receipt).filter(|_| node_at(run, receipt.peer).is_none()) {
            Some(request) => format!("{text} ({})", self.wording.request_name(request)),
            None => text,
        }
    }

    /// A message is drawn at its send, unless it was late or its receiver was down then.
    pub(super) fn message_mark(&self, receipt: &TraceEntry) -> Mark {
        let turns = &self.graph.turns;
        let shape = ArrowStyle::Message.between(receipt.peer, receipt.who);
        let content = self.content(receipt);
        let sent_at = turns.send(receipt).unwrap_or(receipt).at;
        let mark = if self.graph.is_repeated(receipt) || self.is_redelivered(receipt) {
            shape.mark(receipt.at, &format!("{content} again"))
        } else if turns.is_late(receipt) {
            shape.mark(receipt.at, &format!("{content}, sent at {}", sent_at.as_seconds_text(3)))
        } else {
            let crash = self.graph.faults.crash_before(NodeId(receipt.who.0), receipt.event);
            let was_down = crash.is_some_and(|(_, crash)| sent_at < crash.until);
            shape.mark(if was_down { receipt.at } else { sent_at }, &content)
        };
        Mark { event: Some(receipt.event), ..mark }
    }

    fn message(&self, path: &Path, receipt: &TraceEntry) -> Option<Candidate> {
        let graph = self.graph;
        let run = graph.run;
        let send = graph.turns.send(receipt).unwrap_or(receipt);
        let mark = self.message_mark(receipt);
        let is_own = graph.is_on_subject(receipt.event) || self.is_required(path);

        let [receiver, sender] = [receipt.who, receipt.peer].map(|it| run.catalog.endpoint(it));
        let arrival = format!("{receiver} received {}", self.content(receipt));
        let sent_at = send.at.as_seconds_text(3);
        if graph.is_repeated(receipt) && self.has_fault_of(receipt) {
            return None;
        }
        let unusual = if graph.is_repeated(receipt) || self.is_redelivered(receipt) {
            Some(format!("{arrival} from {sender}{}", self.repetition_of(receipt)))
        } else {
            (graph.turns.is_late(receipt))
                .then(|| format!("{arrival}, which {sender} had sent at {sent_at}"))
        };
        if let Some(text) = unusual {
            let step = Step::new(node_at(run, receipt.who), &text, mark).in_event(receipt.event);
            return Some(Candidate::on(path, step).implied_if(!is_own));
        }

        let turns = [receipt.cause, receipt.event].into_iter();
        let steps = turns.flat_map(|it| graph.turns.steps(it));
        let mut told = steps.filter(|step| self.may_imply(**step, path));
        // A decision of either node is understood only with the message.
        let is_deciding = told.clone().any(|step| matches!(step, Vertex::Note(_)));
        let is_answered = self.outputs(receipt.event).iter().any(|reply| {
            reply.who == receipt.peer && self.may_imply(Vertex::Message(reply.event), path)
        });
        let is_implied = !is_own
            || !is_deciding
                && (is_answered
                    || told.any(|step| matches!(step, Vertex::Fact(_) | Vertex::Record(_))));
        // A node's message to itself matters only as its part of a quorum.
        if receipt.who == receipt.peer
            && (is_implied || !self.remote_types.contains(&receipt.label))
        {
            return None;
        }

        let (form, end) =
            if mark.at == send.at { (Form::Sent, send) } else { (Form::Received, receipt) };
        let text = form.sentence(run, std::slice::from_ref(&mark));
        let step = Step::new(node_at(run, receipt.peer), &text, mark).in_event(end.event);
        Some(Candidate::on(path, step).in_form(form).implied_if(is_implied))
    }

    /// Returns the words for a repeated message. A client may have sent its request to another node first.
    pub(super) fn repetition_of(&self, receipt: &TraceEntry) -> String {
        let copies = self.graph.earlier_copies(receipt);
        match copies.first() {
            Some(first) if copies.iter().all(|copy| copy.who != receipt.who) => {
                format!(", which had tried {} first", self.graph.run.catalog.endpoint(first.who))
            }
            _ => " again".to_owned(),
        }
    }

    /// Returns whether the slice has a step, and that may stand for the message of a path. One that only
    /// an experiment has added displaces no message that the graph has found.
    fn may_imply(&self, step: Vertex, message: &Path) -> bool {
        let is_addition = |path: &Path| path.edge.kind == EdgeKind::Needed;
        self.slice.vertices.get(&step).is_some_and(|own| !is_addition(own) || is_addition(message))
    }

    /// Returns a clause about what the receiver of a duplicate did with it, or nothing.
    fn effect_of_copy(&self, receipt: &TraceEntry) -> String {
        let receiver = self.graph.run.catalog.endpoint(receipt.who);
        let steps = self.graph.turns.steps(receipt.event);
        if steps.iter().any(|step| matches!(step, Vertex::Record(_))) {
            format!(", and {receiver} logged the copy too")
        } else if self.graph.has_effect(receipt) {
            format!(", and {receiver} acted on the copy")
        } else {
            String::new()
        }
    }

    /// Returns whether another message has already brought the same content, as a broker's does if it
    /// has stored an event twice. The two differ only in what their caption omits.
    fn is_redelivered(&self, receipt: &TraceEntry) -> bool {
        let run = self.graph.run;
        let caption = run.details.caption(receipt.event);
        let names_request =
            index_of(run, receipt.event).is_some_and(|it| !requests_at(run, it).is_empty());
        let mut earlier = run.entries.iter().take_while(|entry| entry.event < receipt.event);
        caption.is_some()
            && names_request
            && earlier.any(|entry| {
                (entry.kind, entry.who, entry.peer) == (receipt.kind, receipt.who, receipt.peer)
                    && entry.text != receipt.text
                    && run
                        .details
                        .caption(entry.event)
                        .zip(caption)
                        .is_some_and(|(earlier, own)| earlier.contains(own))
            })
    }

    /// Returns whether the slice has the fault that duplicated a message.
    fn has_fault_of(&self, receipt: &TraceEntry) -> bool {
        let mut faults = self.graph.faults.of_messages(receipt.at..=receipt.at);
        faults.any(|(vertex, it)| it.entry.event == receipt.event && self.slice.contains(vertex))
    }

    fn in_flight_step(&self, receipt: &TraceEntry, act: &TraceEntry) -> Step {
        let run = self.graph.run;
        let turns = &self.graph.turns;
        let sender = run.catalog.endpoint(receipt.peer);
        let mut predicate = format!("had not yet received {} from {sender}", self.content(receipt));
        if let Some(send) = turns.send(receipt).filter(|_| turns.is_late(receipt)) {
            let latency = format_duration(receipt.at.saturating_since(send.at));
            predicate += &format!(", which took {latency}");
        }
        let input = turns.input(act.cause).filter(|it| it.at == act.at).unwrap_or(act);
        let step = Step::of_node(run, NodeId(receipt.who.0), act.at, &predicate);
        step.in_event(input.event).of_kind(StepKind::Missing)
    }

    /// Returns `None` for a timer that has the name of the message that it sends.
    fn timer(&self, path: &Path, timer: &TraceEntry) -> Option<Candidate> {
        let run = self.graph.run;
        let name = run.catalog.timers.names().get(usize::from(timer.label));
        let outputs = self.outputs(timer.event);
        if outputs.iter().any(|it| run.catalog.messages.names().get(usize::from(it.label)) == name)
        {
            return None;
        }

        let label = format!("timer {} fired", payload_text(run, timer));
        let text = format!("{}'s {label}", run.catalog.endpoint(timer.who));
        let mark = Shape::Note(timer.who).mark(timer.at, &label);
        let step = Step::new(node_at(run, timer.who), &text, mark).in_event(timer.event);
        let is_deciding = self.graph.is_waiting && self.is_required(path);
        let is_implied = !outputs.is_empty() && !is_deciding
            || !(self.graph.is_on_subject(timer.event) || self.is_required(path));
        Some(Candidate::on(path, step).implied_if(is_implied))
    }

    fn unsynced_step(&self, write: &Statement<'_>) -> Option<Step> {
        let Fact::Logged { lsn, .. } = write.fact else { return None };
        let (_, crash) = self.graph.crash_after(write)?;
        let predicate = format!("had not yet synced record {lsn} of its log");
        let step = Step::of_node(self.graph.run, write.node, crash.entry.at, &predicate);
        Some(step.in_event(crash.entry.event).of_kind(StepKind::Missing))
    }

    fn record_step(&self, record: &TraceEntry) -> Step {
        let run = self.graph.run;
        let predicate = format!("logged: {}", payload_text(run, record));
        let mut step = Step::of_node(run, NodeId(record.who.0), record.at, &predicate);
        step.inputs = self.input_marks(record.event);

        let node = NodeId(record.who.0);
        let mut later = self.graph.faults.at(node, record.at..=Time::MAX);
        let crash = later.find(|(_, it)| it.is_crash() && record.event < it.entry.event);
        if crash.is_none_or(|(_, crash)| self.graph.is_synced_before(record, crash))
            && !is_falsely_synced(run, record.event)
        {
            step.marks[0].shape = Shape::Sync(record.who);
        }
        step.in_event(record.event)
    }

    fn forgotten_step(&self, statement: &Statement<'_>) -> Option<Step> {
        let run = self.graph.run;
        let (_, crash) = self.graph.crash_that_removed(statement)?;
        let boot = self.graph.turns.between(crash.until, crash.until).iter().find(|it| {
            (it.kind, it.who) == (TraceKind::Boot, crash.entry.who) && crash.entry.event < it.event
        })?;
        let record = statement.entry?;
        let is_unsynced =
            record.kind == TraceKind::Write && !self.graph.is_synced_before(record, crash);
        let state = if is_unsynced { "unsynced " } else { "" };
        let fact = describe(&run.catalog, &run.signals, statement.signal);
        let predicate = format!("restarted without its {state}record \"{fact}\"");
        Some(Step::of_node(run, statement.node, boot.at, &predicate).in_event(boot.event))
    }
}

/// Returns whether a node has stated a fact just as it omitted a step, and no sync ended then.
fn may_have_skipped_sync(run: &Run, statement: &Statement<'_>) -> bool {
    let is_own = |entry: &&TraceEntry| entry.who == statement.node.into();
    let earlier = &run.entries[..run.entries.partition_point(|entry| entry.at <= statement.at)];
    let now = earlier.iter().rev().take_while(|entry| entry.at == statement.at);
    let has_synced =
        now.filter(is_own).any(|it| matches!(it.kind, TraceKind::Synced | TraceKind::Durable));
    !has_synced && omitted(run).any(|skip| skip.at == statement.at && is_own(&skip))
}
