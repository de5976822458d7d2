//! Puts the slice of a protocol into words.
//!
//! ```text
//!   Fact ─────▶ p1 voted yes on t6            Message ──▶ c sent Decide(t6, Abort) to p3
//!   Forgotten ▶ c restarted without its unsynced record "decided commit on t6"
//! ```
//!
//! A message is implied if a fact of the slice already says that it was sent or handled.

use super::{
    events::{Wording, note_step, payload_text},
    selection::{Candidate, sentence},
    step::{ArrowStyle, Mark, Shape},
};
use crate::{
    base::ids::OpId,
    causality::{
        faults::node_at,
        graph::{EdgeKind, Path, Slice, Vertex},
        protocol::{
            ProtocolGraph,
            subjects::{Subject, changed_key},
            turns::Statement,
        },
    },
    checkers::Witness,
    engine::events::facts::{Decision, Fact},
    report::prelude::*,
    scenario::findings::describe,
};

pub(super) struct ProtocolSlice<'a> {
    pub(super) graph: &'a ProtocolGraph<'a>,
    pub(super) slice: &'a Slice,
    pub(super) wording: &'a Wording<'a>,
    pub(super) witness: &'a Witness,
}

impl ProtocolSlice<'_> {
    pub(super) fn candidates(&self) -> Vec<Candidate> {
        self.slice.vertices.values().filter_map(|path| self.candidate(path)).collect()
    }

    fn candidate(&self, path: &Path) -> Option<Candidate> {
        let graph = self.graph;
        let run = graph.run;
        let told = |step| Candidate::on(path, step);
        let mut candidate = match path.edge.to {
            Vertex::Fault(index) => return Some(self.wording.fault_candidate(path, index)),
            Vertex::Call(index) => {
                let call = &run.history[index];
                told(self.wording.call_step(call, Some(&self.request_name(call.op))))
            }
            Vertex::Message(event) => self.message(path, graph.entry(event))?,
            Vertex::Fact(signal) => self.fact(path, graph.statement(signal)),
            Vertex::Forgotten(signal) => told(self.forgotten_step(graph.statement(signal))?),
            Vertex::Citation(index) => {
                told(self.wording.cited_step(&self.witness.citations[index]))
            }
            Vertex::Record(event) => told(self.record_step(graph.entry(event))),
            Vertex::Timer(event) => {
                told(self.timer_step(graph.entry(event))).implied_if(!graph.is_on_subject(event))
            }
            Vertex::Omitted(event) => {
                let request = match graph.turns.subjects(event) {
                    [Subject::Request(number), ..] => u32::try_from(*number).ok().map(OpId),
                    _ => None,
                };
                let name = request.map(|request| self.request_name(request));
                told(self.wording.omitted_step(graph.entry(event), name.as_deref()))
            }
            Vertex::Note(index) => {
                let mut step = note_step(run, &run.counters.work[index])?;
                if let Some(key) = self.missed_fact(path).and_then(changed_key) {
                    step.append(&format!(", without key {key}"));
                }
                Candidate { can_merge: true, ..told(step) }
            }
            other => unreachable!("only a system has the vertex {other:?}"),
        };
        if path.edge.kind == EdgeKind::Cited {
            candidate.step.kind = StepKind::Evidence;
        }
        Some(candidate)
    }

    /// Names a request as the protocol's facts and messages do.
    fn request_name(&self, request: OpId) -> String {
        let mut facts = self.graph.turns.statements.iter().map(|statement| statement.fact);
        let name = facts.find_map(|fact| match fact {
            Fact::Voted(txn, _) | Fact::Decided(txn, _) if txn.0 == request.0 => {
                Some(txn.to_string())
            }
            Fact::Planned { saga, .. } | Fact::DidStep(saga, _) if saga == u64::from(request.0) => {
                Some(format!("saga {saga}"))
            }
            _ => None,
        });
        name.unwrap_or_else(|| request.to_string())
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
        let predicate = describe(&run.catalog, &run.signals, statement.signal);
        let event = run.signals[statement.signal].event;
        let mut step = Step::of_node(run, statement.node, statement.at, &predicate).in_event(event);

        let input = statement.entry.and_then(|entry| turns.input(entry.event));
        let is_recovered = input.is_some_and(|input| input.kind == TraceKind::Boot);
        let mut earlier = turns.statements.iter().take_while(|it| it.signal < statement.signal);
        let is_repeated = statement.is_progress
            && !matches!(statement.fact, Fact::Own { .. })
            && earlier.any(|it| (it.node, it.fact) == (statement.node, statement.fact));
        if is_recovered && statement.is_progress && Time::ZERO < statement.at {
            step.append(" during its recovery");
        } else if is_repeated {
            step.append(" again");
        }
        if let Some(Fact::Commits { event, .. }) = self.missed_fact(path) {
            step.append(&format!(", but not event {event}"));
        }
        if let Some(committed_at) = self.commit_of(statement) {
            step.append(&format!(", which it had prepared at {}", step.at.as_seconds_text(3)));
            step.at = committed_at;
            step.marks[0].at = committed_at;
        } else {
            step.inputs.extend(input.and_then(|input| self.input_mark(input)));
        }

        let is_forced = statement.entry.is_some_and(|entry| entry.kind == TraceKind::Force);
        if is_forced || matches!(statement.fact, Fact::Synced(_)) {
            step.marks[0].shape = Shape::Sync(statement.node.into());
        }
        let is_implied = is_recovered && path.edge.kind == EdgeKind::SameSubject;
        Candidate { can_merge: true, ..Candidate::on(path, step) }.implied_if(is_implied)
    }

    /// Returns the later commit of a staged write, which decides the order of its key's versions.
    fn commit_of(&self, write: &Statement<'_>) -> Option<Time> {
        let Fact::Stages { txn, .. } = write.fact else { return None };
        let own = (write.node, Fact::Decided(txn, Decision::Commit));
        let commit = self.graph.turns.statements.iter().find(|it| (it.node, it.fact) == own)?;
        (write.at < commit.at).then_some(commit.at)
    }

    fn input_mark(&self, input: &TraceEntry) -> Option<Mark> {
        node_at(self.graph.run, input.peer)?;
        self.graph.turns.send(input).map(|_| self.message_mark(input))
    }

    /// A message is drawn at its send, unless it was late.
    fn message_mark(&self, receipt: &TraceEntry) -> Mark {
        let turns = &self.graph.turns;
        let shape = ArrowStyle::Message.between(receipt.peer, receipt.who);
        let content = payload_text(self.graph.run, receipt);
        let sent_at = turns.send(receipt).unwrap_or(receipt).at;
        if self.graph.is_repeated(receipt) {
            shape.mark(receipt.at, &format!("{content} again"))
        } else if turns.is_late(receipt) {
            shape.mark(receipt.at, &format!("{content}, sent at {}", sent_at.as_seconds_text(3)))
        } else {
            shape.mark(sent_at, &content)
        }
    }

    fn message(&self, path: &Path, receipt: &TraceEntry) -> Option<Candidate> {
        let graph = self.graph;
        let run = graph.run;
        let send = graph.turns.send(receipt).unwrap_or(receipt);
        let mark = self.message_mark(receipt);
        let is_own = graph.is_on_subject(receipt.event);

        let [receiver, sender] = [receipt.who, receipt.peer].map(|it| run.catalog.endpoint(it));
        let arrival = format!("{receiver} received {}", payload_text(run, receipt));
        let sent_at = send.at.as_seconds_text(3);
        let unusual = if graph.is_repeated(receipt) {
            Some(format!("{arrival} from {sender} again"))
        } else {
            (graph.turns.is_late(receipt))
                .then(|| format!("{arrival}, which {sender} had sent at {sent_at}"))
        };
        if let Some(text) = unusual {
            let step = Step::new(node_at(run, receipt.who), &text, mark).in_event(receipt.event);
            return Some(Candidate::on(path, step).implied_if(!is_own));
        }

        let has_told_fact = |event| {
            let mut steps = graph.turns.steps(event).iter();
            steps.any(|step| matches!(step, Vertex::Fact(_)) && self.slice.contains(*step))
        };
        let is_implied = !is_own || has_told_fact(receipt.event) || has_told_fact(receipt.cause);
        // A node's message to itself matters only as its part of a quorum.
        if is_implied && receipt.who == receipt.peer {
            return None;
        }
        let text = sentence(run, std::slice::from_ref(&mark));
        let step = Step::new(node_at(run, receipt.peer), &text, mark).in_event(send.event);
        Some(Candidate { can_merge: true, ..Candidate::on(path, step) }.implied_if(is_implied))
    }

    fn timer_step(&self, timer: &TraceEntry) -> Step {
        let run = self.graph.run;
        let label = format!("timer {} fired", payload_text(run, timer));
        let text = format!("{}'s {label}", run.catalog.endpoint(timer.who));
        let mark = Shape::Note(timer.who).mark(timer.at, &label);
        Step::new(node_at(run, timer.who), &text, mark).in_event(timer.event)
    }

    fn record_step(&self, record: &TraceEntry) -> Step {
        let run = self.graph.run;
        let predicate = format!("logged: {}", payload_text(run, record));
        let mut step = Step::of_node(run, NodeId(record.who.0), record.at, &predicate);
        step.inputs.extend(self.graph.turns.input(record.event).and_then(|it| self.input_mark(it)));
        step.in_event(record.event)
    }

    fn forgotten_step(&self, statement: &Statement<'_>) -> Option<Step> {
        let run = self.graph.run;
        let (_, crash) = self.graph.crash_that_removed(statement)?;
        let boot = self.graph.turns.between(crash.until, crash.until).iter().find(|it| {
            (it.kind, it.who) == (TraceKind::Boot, crash.entry.who) && crash.entry.event < it.event
        })?;
        let state = if statement.entry?.kind == TraceKind::Write { "unsynced " } else { "" };
        let fact = describe(&run.catalog, &run.signals, statement.signal);
        let predicate = format!("restarted without its {state}record \"{fact}\"");
        Some(Step::of_node(run, statement.node, boot.at, &predicate).in_event(boot.event))
    }
}
