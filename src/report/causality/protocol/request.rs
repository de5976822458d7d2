//! The slice of one client request, which stands for a run without a violation.
//!
//! ```text
//!   the request of a damaged record │ one that a fault hit │ a refused one │ the first success
//!      ├─▶ its facts, messages and lost messages
//!      └─▶ the fault, and the recovery: the replayed log, the next message, the next request
//! ```
//!
//! Every vertex is a root of the slice. The kind of its edge only says how much the story needs it.

mod hits;
mod script;
mod work;

pub(crate) use script::is_short_script;

use self::{
    hits::{Effect, Hit, HitFinder, Origin, Recovery, answered_at, has_succeeded},
    work::{RequestWork, boot_of},
};
use super::{ProtocolGraph, subjects, turns::Statement};
use crate::{
    checkers::Witness,
    engine::{
        events::{
            facts::{Decision, Fact, SagaOutcome},
            operations::{HistoryEntry, OpOutcome, Operation},
        },
        observe::work::Work,
    },
    report::causality::{
        faults::{Fault, FaultKind, Faults, node_at},
        prelude::*,
        trace::{causes, index_of, reply_to, requests_at},
    },
};

/// The number of a request's facts, entries or faults in its slice. A diagram has room for far fewer.
const VERTICES_MAX: usize = 200;
/// The number of requests after a fault that are searched for a read of the same key.
const LATER_REQUESTS_MAX: usize = 20;

/// The kinds of edges, from the steps that a story always has to those that fill it up.
const ESSENTIAL: EdgeKind = EdgeKind::InterruptedBy;
const IMPORTANT: EdgeKind = EdgeKind::ProgramOrder;
const ORDINARY: EdgeKind = EdgeKind::SameSubject;
const MINOR: EdgeKind = EdgeKind::SharedState;

static NO_WITNESS: Witness = Witness { sentence: String::new(), citations: Vec::new() };

/// The reason for which a request stands for its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    Fault,
    /// It was refused, aborted or compensated.
    Refusal,
    Ordinary,
}

/// What became of a request. The least one shows the most of a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Course {
    /// A compensation arrived before its step.
    Overtaken,
    Compensated,
    Refused,
    Succeeded,
    Unfinished,
}

impl Course {
    fn of(call: &HistoryEntry, work: &RequestWork<'_>) -> Self {
        let of_facts = work.progress().filter_map(|statement| Self::of_fact(statement.fact));
        let of_outcome = match call.ending {
            Some((_, OpOutcome::Ok(_))) => Self::Succeeded,
            // A refusal by the first node alone, such as a standby's, shows nothing of a protocol.
            Some((_, OpOutcome::NotDone)) if work.has_spread() => Self::Refused,
            _ => Self::Unfinished,
        };
        of_facts.fold(of_outcome, Self::min)
    }

    fn of_fact(fact: Fact) -> Option<Self> {
        match fact {
            Fact::Tombstoned(..) => Some(Self::Overtaken),
            Fact::UndidStep(..) => Some(Self::Compensated),
            Fact::Decided(_, Decision::Abort) => Some(Self::Refused),
            Fact::SagaEnded(_, outcome) if outcome != SagaOutcome::Done => Some(Self::Refused),
            _ => None,
        }
    }
}

/// Returns whether a fault or a refusal may have met a request. It needs no recorded trace.
pub(crate) fn is_eventful(run: &Run) -> bool {
    let counters = &run.counters;
    let has_noise = counters.messages.iter().any(|it| 0 < it.dropped + it.corrupt + it.copied);
    let has_refusal = run.signals.iter().any(|signal| {
        matches!(signal.what, SignalKind::Stated(_, fact) if Course::of_fact(fact).is_some())
    });
    let operations = counters.operations;
    let has_fault = run.rules.iter().any(|rule| 0 < rule.counts.fired);
    let has_failure = 0 < operations.not_done + operations.unknown;
    0 < operations.invoked && (has_fault || has_noise || has_refusal || has_failure)
}

impl<'a> ProtocolGraph<'a> {
    pub(crate) fn without_violation(run: &'a Run, faults: &'a Faults<'a>) -> Self {
        Self::of(run, faults, "", &NO_WITNESS)
    }

    /// Returns the graph and the slice of the request that stands for the run, if it has any.
    pub(crate) fn of_request(
        run: &'a Run,
        faults: &'a Faults<'a>,
    ) -> Option<(Self, Slice, Occasion)> {
        let mut graph = Self::without_violation(run, faults);
        let all = RequestWork::all(run, &graph.turns);
        let finder = HitFinder::new(&graph);
        let (index, hit, occasion) = choose(run, &all, &finder)?;

        let request = Request { graph: &graph, finder: &finder, index, work: &all[index], hit };
        let slice = Slice::of(request.roots(), &|_| Vec::new());
        let subjects = all[index].subjects.clone();
        graph.subjects = subjects;
        Some((graph, slice, occasion))
    }
}

/// Returns the index of the request to follow, with the fault that hit it.
fn choose(
    run: &Run,
    all: &[RequestWork<'_>],
    finder: &HitFinder<'_>,
) -> Option<(usize, Option<Hit>, Occasion)> {
    let course = |index: usize| Course::of(&run.history[index], &all[index]);
    let hits = all.iter().enumerate().flat_map(|(index, work)| finder.hits(index, work));
    // Noise hits many requests, so it is told for one that has more to show.
    let rank = |hit: &Hit| {
        let course = (hit.origin == Origin::Noise).then(|| course(hit.request));
        (hit.origin, hit.recovery, course, *hit)
    };
    if let Some(hit) = finder.damage(all).or_else(|| hits.min_by_key(rank)) {
        return Some((hit.request, Some(hit), Occasion::Fault));
    }

    let is_read = |index: usize| matches!(run.history[index].operation, Operation::Read { .. });
    let index = (0..all.len()).min_by_key(|index| (course(*index), is_read(*index)))?;
    let is_refused = course(index) <= Course::Refused;
    Some((index, None, if is_refused { Occasion::Refusal } else { Occasion::Ordinary }))
}

/// The request that a story follows.
struct Request<'g> {
    graph: &'g ProtocolGraph<'g>,
    finder: &'g HitFinder<'g>,
    /// Its index in the history.
    index: usize,
    work: &'g RequestWork<'g>,
    hit: Option<Hit>,
}

impl<'g> Request<'g> {
    fn call(&self) -> &'g HistoryEntry {
        &self.graph.run.history[self.index]
    }

    fn fault(&self) -> Option<&'g Fault<'g>> {
        self.hit.map(|hit| &self.graph.faults.all[hit.fault])
    }

    fn news(&self) -> impl DoubleEndedIterator<Item = &Statement<'_>> + Clone {
        self.finder.news(self.work, self.fault())
    }

    /// Returns the time of the request's last result. Later messages only acknowledge or repeat it.
    fn horizon(&self) -> Time {
        let results = self.news().map(|fact| fact.at).chain(self.call().ending.map(|(at, _)| at));
        results.chain(self.fault().map(|fault| fault.entry.at)).max().unwrap_or(Time::MAX)
    }

    fn roots(&self) -> Vec<Edge> {
        let mut roots = vec![EdgeKind::Effect.to(Vertex::Call(self.index))];
        if let Some((hit, fault)) = self.hit.zip(self.fault()) {
            roots.extend(self.fault_edges(hit, fault));
            roots.extend(self.recovery_edges(hit, fault));
        }
        roots.extend(self.cause_of_compensation().map(|cause| ESSENTIAL.to(cause)));
        roots.extend(self.fact_edges());
        roots.extend(self.entry_edges());
        roots
    }

    /// Returns the fault, the others that disturbed the request, and its lost messages.
    fn fault_edges(&self, hit: Hit, fault: &Fault<'_>) -> Vec<Edge> {
        let mut edges = vec![ESSENTIAL.to(Vertex::Fault(hit.fault))];
        edges.extend(self.graph.faults.edges(fault));

        let horizon = self.horizon();
        let is_in_time = |index: usize| self.graph.faults.all[index].entry.at <= horizon;
        for other in self.finder.hits(self.index, self.work).into_iter().take(VERTICES_MAX) {
            let has_held_up = match other.effect {
                Effect::Interrupted => other.recovery == Recovery::Resumed,
                Effect::Blocked => other.origin == Origin::Injected,
                Effect::Restored => false,
            };
            if has_held_up && is_in_time(other.fault) {
                edges.push(IMPORTANT.to(Vertex::Fault(other.fault)));
            }
        }

        let mut has_consequence = false;
        for index in self.finder.message_faults(self.work).into_iter().take(VERTICES_MAX) {
            let is_consequence = self.finder.root_cause(index) == hit.fault;
            if is_consequence && !has_consequence && hit.effect != Effect::Restored {
                has_consequence = true;
                edges.push(ESSENTIAL.to(Vertex::Fault(index)));
            } else if is_in_time(index) {
                let kind = if is_consequence { IMPORTANT } else { ORDINARY };
                edges.push(kind.to(Vertex::Fault(index)));
            }
        }
        edges
    }

    /// Returns the steps with which the nodes got over the fault.
    fn recovery_edges(&self, hit: Hit, fault: &Fault<'_>) -> Vec<Edge> {
        let mut edges = Vec::new();
        if let Some(receipt) = self.first_receipt_after(fault) {
            edges.push(ESSENTIAL.to(Vertex::Message(receipt.event)));
            edges.extend(self.repairing_request(receipt));
        }
        let outcome = self.news().rfind(|fact| self.finder.follows(fact, fault));
        edges.extend(outcome.map(|fact| ESSENTIAL.to(Vertex::Fact(fact.signal))));
        if fault.is_crash() {
            edges.extend(self.crash_edges(fault));
        }

        // The request does not show that the nodes serve again.
        let is_over = hit.recovery == Recovery::None
            || hit.effect == Effect::Restored
            || answered_at(self.call()).is_none()
            || hit.recovery == Recovery::Bypassed && !has_succeeded(self.call());
        let is_lasting = fault.entry.at < fault.until || fault.is_crash();
        let next = self.next_success(fault).filter(|_| is_lasting && is_over);
        edges.extend(next.map(|next| IMPORTANT.to(Vertex::Call(next))));
        if is_lasting {
            let until = next.map(|next| self.graph.run.history[next].invoked_at);
            edges.extend(self.takeover_edges(fault, until.max(self.work.end())));
        }
        edges
    }

    /// Returns the message with which the request went on at the nodes of a fault. After a lost one,
    /// that is its repetition if there is any.
    fn first_receipt_after(&self, fault: &Fault<'_>) -> Option<&'g TraceEntry> {
        if fault.kind == FaultKind::Duplicate {
            return None;
        }
        let is_at_fault = |end| fault.nodes.iter().any(|node| end == (*node).into());
        let mut receipts = self.work.entries.iter().copied().filter(|entry| {
            (entry.kind == TraceKind::Deliver && entry.who != entry.peer)
                && (fault.entry.event < entry.event && fault.until <= entry.at)
                && (is_at_fault(entry.who) || is_at_fault(entry.peer))
        });
        let lost = fault.entry;
        let repetition = receipts.clone().find(|receipt| {
            matches!(fault.kind, FaultKind::Loss(_))
                && (receipt.peer, receipt.who, receipt.label) == (lost.who, lost.peer, lost.label)
        });
        repetition.or_else(|| receipts.next().filter(|it| it.at <= self.horizon()))
    }

    /// If a later request has caused a receipt, as a read causes a repair, returns that request and the
    /// responses that made its node send the message.
    fn repairing_request(&self, receipt: &TraceEntry) -> Vec<Edge> {
        let run = self.graph.run;
        let named = run.operation(receipt);
        let later =
            (self.index + 1..run.history.len()).find(|it| Some(run.history[*it].op) == named);
        let Some(later) = later else { return Vec::new() };
        let response =
            self.graph.turns.input(receipt.cause).filter(|input| {
                input.kind == TraceKind::Deliver && node_at(run, input.peer).is_some()
            });
        let responses = response.map(|last| self.graph.quorum(last)).unwrap_or_default();
        let messages = responses.into_iter().map(|response| Vertex::Message(response.event));
        messages.chain([Vertex::Call(later)]).map(|vertex| ESSENTIAL.to(vertex)).collect()
    }

    /// Returns what a crashed node had stored of the request, and what its recovery found.
    fn crash_edges(&self, crash: &Fault<'_>) -> Vec<Edge> {
        let graph = self.graph;
        let node = crash.nodes[0];
        let mut edges = Vec::new();

        // Without a restart, no edge leads to the fault that has kept its records from the disk.
        let earlier = graph.faults.at(node, crash.entry.at..=crash.entry.at);
        let mut of_disk = earlier.filter(|(_, fault)| fault.kind == FaultKind::Disk);
        edges.extend(of_disk.next_back().map(|(fault, _)| IMPORTANT.to(fault)));

        let mut earlier = self.work.entries_at(node).filter(|it| it.event < crash.entry.event);
        let record = earlier.rfind(|entry| entry.kind == TraceKind::Force);
        if let Some(record) = record.filter(|record| !self.has_progress(record)) {
            edges.push(IMPORTANT.to(Vertex::Record(record.event)));
        }

        for fact in self.work.progress().filter(|fact| fact.node == node).take(VERTICES_MAX) {
            let removal = graph.crash_that_removed(fact);
            if removal.is_some_and(|(_, removal)| removal.entry.event == crash.entry.event) {
                edges.push(IMPORTANT.to(Vertex::Forgotten(fact.signal)));
            }
        }

        let is_replay = |fact: &&&Statement<'_>| {
            (fact.node, fact.at) == (node, crash.until)
                && !fact.is_progress
                && !subjects::is_detail(fact.fact)
                && matches!(graph.run.signals[fact.signal].what, SignalKind::Replayed(..))
        };
        let replayed = self.work.facts.iter().rfind(is_replay);
        edges.extend(replayed.map(|fact| IMPORTANT.to(Vertex::Fact(fact.signal))));

        edges.extend(self.finder.note_after(crash).map(|index| ESSENTIAL.to(Vertex::Note(index))));
        let refusal = self.finder.refusal_after(crash);
        edges.extend(refusal.map(|fact| ESSENTIAL.to(Vertex::Fact(fact.signal))));
        edges
    }

    /// Returns the first decision of another node that followed a fault, and its start of service.
    fn takeover_edges(&self, fault: &Fault<'_>, until: Option<Time>) -> Vec<Edge> {
        let period = fault.entry.at..=until.unwrap_or(Time::ZERO).max(fault.until);
        let is_follow_up = |node: NodeId, at: Time| {
            period.contains(&at) && !(fault.is_crash() && fault.nodes.contains(&node))
        };
        let remark = self.graph.run.record.work.iter().position(|note| {
            matches!(note.work, Work::Remark { key: None, .. }) && is_follow_up(note.node, note.at)
        });
        let start = self.graph.turns.statements.iter().find(|it| {
            matches!(it.fact, Fact::Recovered(_))
                && boot_of(&self.graph.turns, it).is_none()
                && is_follow_up(it.node, it.at)
        });
        let Some(start) = start else { return Vec::new() };
        let vertices = remark.map(Vertex::Note).into_iter().chain([Vertex::Fact(start.signal)]);
        vertices.map(|vertex| IMPORTANT.to(vertex)).collect()
    }

    /// Returns the first request that succeeded after a fault, or else during it. A read of the
    /// request's key is preferred, because it shows what the fault has left of that key.
    fn next_success(&self, fault: &Fault<'_>) -> Option<usize> {
        let history = &self.graph.run.history;
        let keys = subjects::of_call(self.call());
        let is_read_back = |index: &usize| {
            let own = subjects::of_call(&history[*index]);
            matches!(history[*index].operation, Operation::Read { .. })
                && own.iter().any(|subject| subject.is_key() && keys.contains(subject))
        };
        [fault.until, fault.entry.at].into_iter().find_map(|since| {
            let mut successes = (self.index + 1..history.len())
                .filter(|it| since <= history[*it].invoked_at && has_succeeded(&history[*it]));
            let read = successes.clone().take(LATER_REQUESTS_MAX).find(is_read_back);
            read.filter(|read| !self.is_overwritten_before(*read)).or_else(|| successes.next())
        })
    }

    /// Returns whether another request may have changed the key before the one with this index.
    fn is_overwritten_before(&self, index: usize) -> bool {
        let keys = subjects::of_call(self.call());
        self.graph.run.history[self.index + 1..index].iter().any(|call| {
            !matches!(call.operation, Operation::Read { .. })
                && subjects::of_call(call).iter().any(|it| it.is_key() && keys.contains(it))
        })
    }

    /// Returns the refusal or the timeout that made a node ask for the first compensation.
    fn cause_of_compensation(&self) -> Option<Vertex> {
        let turns = &self.graph.turns;
        let is_compensation =
            |fact: Fact| matches!(fact, Fact::UndidStep(..) | Fact::Tombstoned(..));
        let first = self.news().find(|statement| is_compensation(statement.fact))?;
        let order = turns.input(first.entry?.event).filter(|it| it.kind == TraceKind::Deliver)?;
        let sender = node_at(self.graph.run, order.peer)?;

        let trigger = turns.input(order.cause)?;
        if trigger.kind == TraceKind::Timer {
            return Some(Vertex::Timer(trigger.event));
        }
        node_at(self.graph.run, trigger.peer)?;

        // A broker may send an event in answer to a poll, long after its arrival.
        let mut earlier = self.work.entries_at(sender).filter(|it| it.event <= trigger.event);
        let receipt =
            earlier.rfind(|it| it.kind == TraceKind::Deliver && self.names_request(it))?;
        let is_success = turns.steps(receipt.cause).iter().any(|it| matches!(it, Vertex::Fact(_)));
        (!is_success).then_some(Vertex::Message(receipt.event))
    }

    /// Returns whether a message between nodes names a request, and does not only follow one.
    fn names_request(&self, receipt: &TraceEntry) -> bool {
        let run = self.graph.run;
        index_of(run, receipt.event).is_some_and(|index| !requests_at(run, index).is_empty())
    }

    fn has_progress(&self, record: &TraceEntry) -> bool {
        self.work.progress().any(|fact| fact.entry.is_some_and(|it| it.event == record.event))
    }

    fn fact_edges(&self) -> Vec<Edge> {
        let mut edges = Vec::new();
        for fact in self.news().take(VERTICES_MAX) {
            // The transport of an event matters less than what the nodes do about it.
            let is_transport = matches!(fact.fact, Fact::Publishes { .. } | Fact::Applied(_));
            let kind = if is_transport { MINOR } else { IMPORTANT };
            edges.push(kind.to(Vertex::Fact(fact.signal)));
            edges.extend(self.sync_of(fact).map(|sync| IMPORTANT.to(sync)));
        }
        edges
    }

    /// Returns the sync that covered a write to a log, or that a crash prevented.
    fn sync_of(&self, write: &Statement<'_>) -> Option<Vertex> {
        let Fact::Logged { lsn, .. } = write.fact else { return None };
        let crash = self.graph.crash_after(write).map(|(_, crash)| crash.entry);
        let signals = &self.graph.run.signals;
        let mut later = (self.graph.turns.statements.iter())
            .filter(|it| write.signal < it.signal && it.node == write.node)
            .take_while(|it| crash.is_none_or(|crash| signals[it.signal].event < crash.event));
        match later.find(|it| matches!(it.fact, Fact::Synced(synced) if lsn <= synced)) {
            Some(sync) => Some(Vertex::Fact(sync.signal)),
            None if write.is_in_record() => None,
            None => crash.map(|_| Vertex::Unsynced(write.signal)),
        }
    }

    /// Returns the messages that led to the response, and the request's other messages, timers and
    /// records.
    fn entry_edges(&self) -> Vec<Edge> {
        let run = self.graph.run;
        let call = self.call();
        let reply = reply_to(run, call).and_then(|reply| index_of(run, reply.event));
        let behind_reply = (reply.into_iter().flat_map(|reply| causes(run, reply)))
            .map(|cause| &run.entries[cause])
            .take_while(|entry| call.invoked < entry.event);

        let horizon = self.horizon();
        let own = self.work.entries.iter().copied().take_while(|entry| entry.at <= horizon);
        let mut edges = Vec::new();
        for entry in behind_reply.chain(own) {
            edges.extend(match entry.kind {
                // A duplicate has the step of its fault.
                TraceKind::Deliver if self.graph.is_repeated(entry) => None,
                TraceKind::Deliver if node_at(run, entry.peer).is_some() => {
                    Some(self.need_of(entry).to(Vertex::Message(entry.event)))
                }
                TraceKind::Timer if self.has_effect(entry) => {
                    Some(MINOR.to(Vertex::Timer(entry.event)))
                }
                // The record of a user's protocol may be all that it tells of its progress.
                TraceKind::Force if run.catalog.is_users && !self.has_progress(entry) => {
                    Some(IMPORTANT.to(Vertex::Record(entry.event)))
                }
                _ => None,
            });
            if VERTICES_MAX <= edges.len() {
                break;
            }
        }
        edges
    }

    /// An answer from a node that has recorded nothing is the only sign of its decision, such as a
    /// refusal. Other messages only connect the facts, if the protocol reports any.
    fn need_of(&self, receipt: &TraceEntry) -> EdgeKind {
        let turns = &self.graph.turns;
        let question = turns.input(receipt.cause).filter(|it| it.kind == TraceKind::Deliver);
        let is_answer = question
            .is_some_and(|question| question.peer == receipt.who && self.names_request(question));
        let sender = NodeId(receipt.peer.0);
        let has_recorded = self.work.entries_at(sender).any(|it| it.kind == TraceKind::Force);
        let is_only_sign = is_answer && !has_recorded && turns.steps(receipt.cause).is_empty();
        if self.graph.run.catalog.is_users && self.work.facts.is_empty() {
            IMPORTANT
        } else if is_only_sign && self.names_request(receipt) {
            ORDINARY
        } else {
            MINOR
        }
    }

    /// Returns whether a timer has led to a record or a fact, which does not itself tell the timeout.
    fn has_effect(&self, timer: &TraceEntry) -> bool {
        let steps = self.graph.turns.steps(timer.event);
        let is_timeout = |step: &Vertex| match *step {
            Vertex::Fact(signal) => matches!(self.graph.statement(signal).fact, Fact::TimedOut(_)),
            _ => false,
        };
        !steps.is_empty() && !steps.iter().any(is_timeout)
    }
}
