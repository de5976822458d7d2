//! The complete result of a run, as input for reports, diagrams and files.
//!
//! ```text
//!   Runner::run(seed) ──▶ Run { end, judgements, counters, history, entries, signals, rules }
//! ```
//!
//! It is plain, non-generic data, built once when the run ends. Reports read only this, so they
//! cannot affect the simulation.

use crate::{
    base::ids::{EventId, OpId},
    checkers::{
        Citation, CitedEvent,
        rules::{EventTypes, Recorder},
    },
    engine::{
        api::program::FAILURE_PREFIX,
        events::signal::Signal,
        faults::{
            RuleCounts,
            script::{Injection, RandomDecision},
        },
        observe::{
            counters::Counters,
            trace::{TraceEntry, details::RunDetails, finding::Finding},
        },
        sim::runner::{RunSummary, StopReason},
    },
    engine::{faults::FaultClass, observe::record::RunRecord},
    scenario::prelude::*,
};
use std::sync::{Arc, LazyLock};

/// One finished run.
#[derive(Clone, Debug)]
pub struct Run {
    /// The scenario's title.
    pub title: String,
    /// The scenario's file stem.
    pub name: String,
    /// The protocol's name.
    pub protocol: String,
    /// The seed.
    pub seed: Seed,
    /// The names of the protocol's nodes, message, record and timer types, and steps.
    pub catalog: Arc<Catalog>,
    /// The number of clients.
    pub clients: u16,
    /// How the run ended.
    pub end: RunSummary,
    /// The trace hash.
    pub hash: u128,
    /// The verdict on every listed property, in the order of the scenario.
    pub judgements: Vec<CheckResult>,
    /// Cost counters, such as messages and forced log writes.
    #[doc(hidden)]
    pub counters: Counters,
    /// The history of client operations.
    pub history: Vec<HistoryEntry>,
    /// The trace events; empty unless the run was recorded.
    #[doc(hidden)]
    pub entries: Vec<TraceEntry>,
    /// The log of random decisions; empty unless the run was recorded.
    #[doc(hidden)]
    pub decisions: Vec<RandomDecision>,
    /// All checker events of the run; empty unless the run was recorded.
    pub signals: Vec<Signal>,
    /// The injection counts of each fault rule.
    #[doc(hidden)]
    pub rules: Vec<RuleReport>,
    /// The nodes that were still waiting at the end, each with its reason.
    pub waiting: Vec<(NodeId, String)>,
    pub(crate) record: RunRecord,
    /// The typed content of the trace and of the violations; empty unless the run was recorded.
    pub(crate) details: Arc<RunDetails>,
}

/// The property under which a panic is reported.
pub(crate) const PANIC: &str = "panic";

/// Separates the message of a panic from that of a later one, which a destructor has caught.
pub(crate) const LATER_PANIC: &str = "\nnote: afterwards, a destructor ";

/// Returns whether a result reports a failure of the user's program, such as an exception.
pub(crate) fn is_program_failure(result: &CheckResult) -> bool {
    let Verdict::Violated(witness) = &result.verdict else { return false };
    result.property == PANIC && witness.sentence.starts_with(FAILURE_PREFIX)
}

impl Run {
    /// Returns the requests whose invocation or end a witness cites, in order.
    pub(crate) fn cited_requests(&self, witness: &crate::checkers::Witness) -> Vec<&HistoryEntry> {
        let events = witness.citations.iter().map(|citation| citation.event);
        let cited: Vec<_> = events.filter_map(|event| self.details.operation(event)).collect();
        self.history.iter().filter(|call| cited.contains(&call.op)).collect()
    }

    /// Returns the typed content of a property's violation, which is empty if the run has no signals.
    pub(crate) fn finding(&self, property: &str) -> &Finding {
        static EMPTY: LazyLock<Finding> = LazyLock::new(Finding::default);
        let found = self.details.findings.iter().find(|(own, _)| *own == property);
        found.map_or(&EMPTY, |(_, finding)| finding)
    }

    /// Returns the results of the checks, beginning with the violation that reports lead with.
    pub(crate) fn results_by_prominence(&self) -> impl Iterator<Item = &CheckResult> {
        let leading = self.details.leading;
        let having = move |leads: bool| {
            self.judgements.iter().filter(move |result| (Some(result.property) == leading) == leads)
        };
        having(true).chain(having(false))
    }

    /// Returns the name and fields of the event that a citation of this run describes.
    pub(crate) fn cited_event(&self, citation: &Citation) -> Option<&CitedEvent> {
        self.judgements.iter().find_map(|result| {
            let Verdict::Violated(witness) = &result.verdict else { return None };
            let index = witness.citations.iter().position(|own| own == citation)?;
            self.finding(result.property).cited.get(index)
        })
    }

    /// Returns the trace entry of an event.
    pub(crate) fn entry(&self, event: EventId) -> Option<&TraceEntry> {
        let index = self.entries.binary_search_by_key(&event, |entry| entry.event).ok()?;
        Some(&self.entries[index])
    }

    /// Returns the operation of a client's event, or the first one that a payload names.
    pub(crate) fn operation(&self, entry: &TraceEntry) -> Option<OpId> {
        self.details.operation(entry.event)
    }

    /// Returns the fault rule behind a crash, pause, partition or other fault entry.
    pub(crate) fn fault_rule(&self, entry: &TraceEntry) -> Option<&RuleReport> {
        self.rules.get(usize::from(self.details.fault_rule(entry.event)?))
    }

    /// Returns the fault behind an entry, with its nodes and duration.
    pub(crate) fn injection(&self, entry: &TraceEntry) -> Option<&Injection> {
        self.details.injection(entry)
    }

    /// Returns the named events, as rules see them.
    pub(crate) fn named_events(&self) -> Recorder {
        Recorder::of(Arc::new(EventTypes::of(&self.catalog)), &self.signals)
    }

    /// Returns whether the results say that a panic ended the run.
    pub(crate) fn has_panicked(&self) -> bool {
        self.judgements.iter().any(|result| result.property == PANIC)
    }

    pub(crate) fn panic_message(&self) -> Option<&str> {
        match &self.judgements.iter().find(|result| result.property == PANIC)?.verdict {
            Verdict::Violated(witness) => Some(&witness.sentence),
            _ => None,
        }
    }

    /// Returns whether the run has handled events without recording any.
    pub(crate) fn is_unrecorded(&self) -> bool {
        self.entries.is_empty() && 0 < self.counters.events
    }

    /// Returns how many events a rerun can handle without repeating the run's panic or passing the
    /// limit that stopped it, or `None` if the first boot panicked.
    pub(crate) fn repeatable_events(&self) -> Option<u64> {
        if self.has_panicked() {
            self.counters.events.checked_sub(1)
        } else if self.end.outcome == StopReason::LimitReached {
            Some(self.counters.events)
        } else {
            Some(u64::MAX)
        }
    }
}

/// The injection counts of one fault rule in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleReport {
    /// The fault rule's id.
    pub id: String,
    /// The fault class, such as `crash` or `cut`.
    pub class: &'static str,
    /// Whether the trigger is random.
    pub random: bool,
    /// How often the fault rule fired, and with which results.
    pub counts: RuleCounts,
}

impl RuleReport {
    /// Returns one report for each rule as it is written, with the counts of its parts added up.
    pub(crate) fn merge_parts(rules: &[Self]) -> Vec<Self> {
        let mut merged: Vec<Self> = Vec::new();
        for rule in rules {
            match merged.last_mut() {
                Some(last) if last.id == rule.id => last.counts.add(rule.counts),
                _ => merged.push(rule.clone()),
            }
        }
        merged
    }

    /// Returns the fault's class, or `None` if a program has made up the label.
    pub(crate) fn fault_class(&self) -> Option<FaultClass> {
        FaultClass::from_label(self.class)
    }
}
