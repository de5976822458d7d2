//! Checks a user's architecture from end to end, against the data that survives the run.
//!
//! ```text
//!   final logs ──▶ surviving commits ─┬─▶ writes_kept · no_orphans
//!                                     ├─▶ sagas_end
//!                                     └─▶ surviving events ──▶ events_delivered · views_match
//! ```
//!
//! Whether a commit survives is known only at the end, so the checker collects the facts of
//! `vocabulary::system` and judges them once.
//!
//! A handler that runs again for the same input publishes another event with the same intent. Such
//! a repetition repairs a dual write that was interrupted. One that was interrupted before its
//! handler had decided on the second half makes the verdict unknown.
//!
//! Limits: a consumer that has finished with an event counts even if its own commit is lost later;
//! `writes_kept` reports that loss. No property can be explored exhaustively.

mod commits;
mod liveness;
mod observed;
mod projection;
mod recheck;
#[cfg(test)]
mod tests;
mod timing;
mod views;

use crate::{
    base::fields::Fields,
    checkers::{
        Finding, FindingKind, Verdict,
        prelude::*,
        selection,
        support::{
            verdicts::{check_result, classified, liveness_result, pluralize},
            wording::STOPPED_EARLY,
        },
    },
    engine::{
        events::{
            custom::{CustomType as _, CustomTypeInfo},
            named::EVENT,
        },
        sim::runner::StopReason,
    },
    vocabulary::system::{Exposed, RowCommitted, SagaBegan, Subscribed, Unpaired, ViewDefined},
};
use observed::{Observed, Survivors};
use timing::Timing;

const WRITES_KEPT: &str = "end_to_end.writes_kept";
const EVENTS_DELIVERED: &str = "end_to_end.events_delivered";
const NO_ORPHANS: &str = "end_to_end.no_orphans";
const SAGAS_END: &str = "end_to_end.sagas_end";
const VIEWS_MATCH: &str = "end_to_end.views_match";
const SOURCE: &str = "Saltzer, Reed and Clark 1984, End-to-End Arguments in System Design";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "EndToEnd",
    properties: &[
        PropertyInfo {
            name: WRITES_KEPT,
            demands: "every acknowledged write is in the surviving log of its database",
            exercised_by: "acknowledged writes",
            source: SOURCE,
        },
        PropertyInfo {
            name: EVENTS_DELIVERED,
            demands: "every committed event reaches every subscriber, unless its commit is lost; one \
                      that a branch or loop has published is due even then",
            exercised_by: "committed events that have a subscriber, once faults have ended",
            source: SOURCE,
        },
        PropertyInfo {
            name: NO_ORPHANS,
            demands: "no published event or external effect stems from a write that is lost or never made",
            exercised_by: "events and external effects that a commit caused",
            source: SOURCE,
        },
        PropertyInfo {
            name: SAGAS_END,
            demands: "every saga whose start is in the surviving log also has its end there",
            exercised_by: "started sagas, once faults have ended",
            source: "Garcia-Molina and Salem 1987, Sagas",
        },
        PropertyInfo {
            name: VIEWS_MATCH,
            demands: "every view eventually equals the projection of the surviving events",
            exercised_by: "rows of views, once faults have ended",
            source: SOURCE,
        },
    ],
    build: |text, named, catalog| {
        let settings: Settings = named.decode(text)?;
        let selected = selection::selected(ENTRY.properties, text, named)?;
        Ok(Box::new(EndToEnd {
            selected: selected.unwrap_or_else(|| applicable_properties(catalog)),
            within: settings.within,
            run: RunState::default(),
        }))
    },
};

crate::settings! {
    /// The settings of `EndToEnd`.
    #[derive(Clone, Debug, Default, serde::Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct Settings {
        /// The properties to check, such as `["writes_kept", "no_orphans"]`. Defaults to those that
        /// the system has components for.
        only: Option<Vec<String>>,
        /// The time allowed for a delivery or a saga once it has started and faults have ended.
        /// Work that completes later is a violation, and work that had less time before the end of
        /// the run is not checked. With zero, work must complete by the end of the run, unless it
        /// starts in the last 10 s and in the second half of the final fault-free period.
        within: Duration,
    }
}

/// Returns the properties whose facts the protocol can emit, or all if it emits none.
fn applicable_properties(catalog: &Catalog) -> Vec<&'static str> {
    let sources = [
        (WRITES_KEPT, RowCommitted::INFO),
        (EVENTS_DELIVERED, Subscribed::INFO),
        (NO_ORPHANS, Exposed::INFO),
        (SAGAS_END, SagaBegan::INFO),
        (VIEWS_MATCH, ViewDefined::INFO),
    ];
    let emits = |fact: &CustomTypeInfo| catalog.words.iter().any(|info| info.kind == fact.kind);
    let emits_none = sources.iter().all(|(_, fact)| !emits(fact));
    let applicable = sources.iter().filter(|(_, fact)| emits_none || emits(fact));
    applicable.map(|(property, _)| *property).collect()
}

/// A violation with its failure kind.
struct Violation {
    kind: &'static str,
    witness: Witness,
    finding: Finding,
}

impl Violation {
    /// Builds a violation whose subjects are the fields of these rows or events.
    fn new(kind: &'static str, witness: Witness, about: &[&Fields]) -> Self {
        let fields = about.iter().flat_map(|fields| fields.iter());
        let subjects = fields.map(|(name, value)| (name.as_str(), value.into())).collect();
        Self { kind, witness, finding: Finding { subjects, ..Finding::default() } }
    }

    fn unfinished(mut self) -> Self {
        self.finding.kind = FindingKind::Unfinished;
        self
    }
}

/// The result of checking one property.
#[derive(Default)]
struct Outcome {
    /// The first violation.
    violation: Option<Violation>,
    checked: u64,
    /// The amount of unfinished work that started too late to be checked.
    in_progress: u64,
    /// The reason that the property may be violated although no violation was found.
    doubt: Option<String>,
}

fn describe_unpaired(Unpaired { topic, name, .. }: &Unpaired) -> String {
    format!(
        "{topic}.{name} is sent in a branch or loop after a write, so a fault between them can lose \
         it unnoticed; use `Outbox`, or state the obligation as a rule"
    )
}

struct EndToEnd {
    selected: Vec<&'static str>,
    within: Duration,
    run: RunState,
}

#[derive(Default)]
struct RunState {
    decoder: FactDecoder,
    faults: FaultStatus,
    observed: Observed,
    /// Set when the run ends.
    timing: Timing,
    /// The finding of each violated property, set when the run ends.
    findings: Table<&'static str, Finding>,
}

impl Checker for EndToEnd {
    fn configured_properties(&self) -> Option<&'static [PropertyInfo]> {
        let selected = ENTRY.properties.iter().filter(|info| self.selected.contains(&info.name));
        Some(crate::base::symbol::intern_list(selected.copied().collect()))
    }

    fn reset(&mut self) {
        self.run = RunState::default();
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.on_value_parts(signal, &[]);
    }

    fn on_value_parts(&mut self, first: &Signal, rest: &[Signal]) {
        self.run.faults.on_signal(first);
        // Named events are for rules. The decoder ignores the rest of a value without its first part.
        if let SignalKind::Stated(_, Fact::Own { kind, .. }) = first.what
            && kind != EVENT.kind
            && let Some(decoded) = self.run.decoder.feed_parts(first, rest)
        {
            self.run.observed.record(decoded);
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.run.timing = Timing::new(self.within, &self.run.faults, finish.end.end);
        let RunState { faults, observed, timing, .. } = &self.run;
        let survivors = &Survivors::of(observed);
        let is_complete = finish.end.outcome == StopReason::Finished;
        let mut findings = Table::new();
        let results = self.selected.iter().map(|&property| {
            let (outcome, one, many) = match property {
                WRITES_KEPT => (
                    commits::writes_kept(observed, survivors, is_complete.then_some(timing)),
                    "acknowledged write",
                    "acknowledged writes",
                ),
                NO_ORPHANS => (
                    commits::no_orphans(observed, survivors, is_complete.then_some(timing)),
                    "event or external effect caused by a commit",
                    "events and external effects caused by a commit",
                ),
                EVENTS_DELIVERED => (
                    liveness::deliveries(observed, survivors, timing),
                    "event delivery to a subscriber",
                    "event deliveries to subscribers",
                ),
                SAGAS_END => (liveness::sagas(observed, survivors, timing), "saga", "sagas"),
                _ => (
                    views::views_match(observed, survivors, timing),
                    "view row recomputed from events",
                    "view rows recomputed from events",
                ),
            };
            let Outcome { mut violation, checked, in_progress, mut doubt } = outcome;
            // An interrupted run has not reported its final logs, so every commit would seem lost.
            if !is_complete && observed.log_segments.is_empty() && violation.take().is_some() {
                doubt = Some(STOPPED_EARLY.to_owned());
            }
            let mut note = pluralize(checked, one, many);
            if in_progress > 0 {
                note = format!("{note}; {in_progress} too recent to check");
            }
            let unpaired = observed.unpaired.as_ref().filter(|it| {
                property == EVENTS_DELIVERED && (faults.is_disturbed() || it.deploys > 0)
            });
            if let Some(reason) =
                doubt.or(unpaired.map(describe_unpaired)).filter(|_| violation.is_none())
            {
                return CheckResult::new(property, Verdict::Unknown(reason), checked, note);
            }
            let violation = violation.map(|Violation { kind, witness, finding }| {
                findings.insert(property, finding);
                (kind, witness)
            });
            classified(violation, |witness| {
                if self.eventual().contains(&property) {
                    liveness_result(property, (faults, finish), witness, (checked, note))
                } else {
                    check_result(property, witness, checked, note)
                }
            })
        });
        let results = results.collect();
        self.run.findings = findings;
        results
    }

    fn finding(&self, property: &str, _: &Witness) -> Finding {
        self.run.findings.get(property).cloned().unwrap_or_default()
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        recheck::recheck(property, witness, signals, &self.run.timing)
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[EVENTS_DELIVERED, SAGAS_END, VIEWS_MATCH]
    }
}
