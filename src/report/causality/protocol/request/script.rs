//! The slice of a run that was written for all of its few requests and faults.
//!
//! ```text
//!   crash ──▶ what the restart replayed or refused ──▶ what the node caught up on
//!   pause, partition ──▶ another node's takeover, and what its own nodes caught up on
//!   lost message ──▶ its repetition
//! ```

use super::{
    super::{ProtocolGraph, turns::Statement},
    ESSENTIAL, Occasion, Request, choose,
    hits::{HitFinder, Origin},
    work::{RequestWork, boot_of, is_final_report},
};
use crate::{
    engine::events::facts::Fact,
    report::causality::{
        faults::{Fault, FaultKind, Faults},
        prelude::*,
    },
};

const REQUESTS_MAX: usize = 5;
const FAULTS_MAX: u64 = 3;

/// Returns whether a run has so few scripted requests and injected faults that its story has them all.
pub(crate) fn is_short_script(run: &Run) -> bool {
    let injections: u64 = run.rules.iter().map(|rule| rule.counts.fired).sum();
    0 < run.details.listed_requests && run.history.len() <= REQUESTS_MAX && injections <= FAULTS_MAX
}

/// The steps of a short script.
pub(crate) struct ScriptSlices {
    /// The work on the request that would stand for a longer run.
    pub(crate) main: Slice,
    /// The work on all requests.
    pub(crate) work: Slice,
    /// The injected faults, and the recovery from each.
    pub(crate) recoveries: Slice,
    pub(crate) occasion: Occasion,
}

impl<'a> ProtocolGraph<'a> {
    pub(crate) fn of_script(run: &'a Run, faults: &'a Faults<'a>) -> (Self, ScriptSlices) {
        let mut graph = Self::without_violation(run, faults);
        let all = RequestWork::all(run, &graph.turns);
        let finder = HitFinder::new(&graph);
        let request =
            |index, hit| Request { graph: &graph, finder: &finder, index, work: &all[index], hit };

        let mut work = Vec::new();
        // Each request with each fault that hit it.
        let mut victims = Vec::new();
        for (index, own) in all.iter().enumerate() {
            let hits = finder.hits(index, own);
            work.extend(request(index, hits.iter().copied().min()).roots());
            victims.extend(hits.into_iter().map(|hit| (hit.fault, request(index, Some(hit)))));
        }

        let mut recoveries = Vec::new();
        for (index, fault) in faults.all.iter().enumerate() {
            if fault.is_consequence() || finder.origin(fault) == Origin::Noise {
                continue;
            }
            let mut steps = graph.catch_up(fault, &all);
            if steps.is_empty() {
                let mut own = victims.iter().filter(|(hit, _)| *hit == index);
                let receipt = own.find_map(|(_, request)| request.first_receipt_after(fault));
                steps.extend(receipt.map(|receipt| Vertex::Message(receipt.event)));
                steps.extend(graph.first_record_after(fault));
            }
            steps.push(Vertex::Fault(index));
            steps.extend(graph.takeover(fault));
            steps.extend(graph.restart(fault, &finder));
            recoveries.extend(steps.into_iter().map(|step| ESSENTIAL.to(step)));
        }

        let (main, occasion) = match choose(run, &all, &finder) {
            Some((index, hit, occasion)) => (request(index, hit).roots(), occasion),
            None => (Vec::new(), Occasion::Ordinary),
        };
        let [main, work, recoveries] =
            [main, work, recoveries].map(|roots| Slice::of(roots, &|_| Vec::new()));
        let subjects = all.iter().flat_map(|work| &work.subjects).copied().collect();
        graph.subjects = subjects;
        (graph, ScriptSlices { main, work, recoveries, occasion })
    }

    /// Returns the first progress that each node of an outage has made after it, on each earlier request.
    fn catch_up(&self, fault: &Fault<'_>, all: &[RequestWork<'_>]) -> Vec<Vertex> {
        let mut seen = Set::new();
        let mut steps = Vec::new();
        for fact in self.turns.statements.iter().filter(|_| is_outage(fault)) {
            // Every recovery reports all that the node has stored.
            let is_inventory = matches!(fact.fact, Fact::Holds { .. } | Fact::Applied(_))
                && boot_of(&self.turns, fact).is_some();
            let is_news = fact.is_progress && !is_inventory && !is_final_report(self.run, fact);
            if !is_news || !fault.nodes.contains(&fact.node) || !self.is_after(fact, fault) {
                continue;
            }
            let owner =
                all.iter().position(|it| it.facts.iter().any(|it| it.signal == fact.signal));
            let is_overdue =
                owner.is_none_or(|owner| self.run.history[owner].invoked_at < fault.until);
            if is_overdue && seen.insert((fact.node, owner)) {
                steps.push(Vertex::Fact(fact.signal));
            }
        }
        steps
    }

    fn is_after(&self, fact: &Statement<'_>, fault: &Fault<'_>) -> bool {
        fault.until <= fact.at && fault.entry.event < self.run.signals[fact.signal].event
    }

    /// Returns the first record that another node's message has caused between an outage and the next
    /// request. Not every protocol reports a fact for what it catches up on.
    fn first_record_after(&self, fault: &Fault<'_>) -> Option<Vertex> {
        let next = self.run.history.iter().find(|call| fault.until <= call.invoked_at);
        let period = self.turns.between(fault.until, next.map_or(Time::MAX, |it| it.invoked_at));
        let record = period.iter().filter(|_| is_outage(fault)).find(|entry| {
            (entry.kind == TraceKind::Force && fault.entry.event < entry.event)
                && fault.nodes.contains(&NodeId(entry.who.0))
                && self.turns.input(entry.event).is_some_and(|input| input.peer != entry.who)
        })?;
        let mut facts = self.turns.statements.iter().filter(|fact| fact.is_progress);
        let fact = facts.find(|fact| fact.entry == Some(record));
        Some(fact.map_or(Vertex::Record(record.event), |fact| Vertex::Fact(fact.signal)))
    }

    /// Returns the first election or promotion after the start of an outage.
    fn takeover(&self, fault: &Fault<'_>) -> Option<Vertex> {
        let mut later = self.turns.statements.iter().filter(|it| fault.entry.at < it.at);
        let start = later.find(|it| match self.run.signals[it.signal].what {
            SignalKind::Stated(_, Fact::Recovered(_)) => boot_of(&self.turns, it).is_none(),
            _ => it.is_election(self.run),
        });
        start.filter(|_| is_outage(fault)).map(|start| Vertex::Fact(start.signal))
    }

    /// Returns what a node has found in its log after a crash.
    fn restart(&self, crash: &Fault<'_>, finder: &HitFinder<'_>) -> Vec<Vertex> {
        let Some(boot) = self.restart_after(crash.entry).filter(|_| crash.is_crash()) else {
            return Vec::new();
        };
        let mut steps = Vec::from_iter(finder.note_after(crash).map(Vertex::Note));
        steps.extend(finder.refusal_after(crash).map(|fact| Vertex::Fact(fact.signal)));
        if self.run.catalog.is_users || self.run.catalog.runs_program {
            steps.push(Vertex::Turn(boot.event));
        }
        steps
    }
}

const fn is_outage(fault: &Fault<'_>) -> bool {
    matches!(fault.kind, FaultKind::Crash(_) | FaultKind::Pause | FaultKind::Partition(_))
}
