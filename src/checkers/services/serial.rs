//! Serial: the run of a system's `schedule` has the outcome of one of its serial orders.
//!
//! ```text
//!   the run's signals ──▶ Outcome ──judge──▶ serial · no_new_errors · all_or_nothing · final_check
//!   serial runs ────────▶ Outcome ──┘
//! ```
//!
//! The code is its own specification, so code that is wrong even one request at a time passes. This
//! layer runs no simulation: a plan gives the checker its references.

mod comparison;
mod explanation;
mod judge;
mod outcome;

pub(crate) use comparison::{Comparison, IGNORED_BY_DEFAULT};
pub(crate) use explanation::{Explanation, Insertion, Safeguard, Step};
pub(crate) use judge::{
    Acceptance, Breach, Caveats, Damage, Detour, Judgement, judge, orders, placements,
};
pub(crate) use outcome::{Answer, Outcome, Paths, Role, Variation};

use crate::{
    base::{symbol::Symbol, text::plural::plural},
    checkers::{
        Finding, FindingKind, Verdict, check_result, ensure, prelude::*, resolve_citations,
        support::evidence::is_fault_free, witness,
    },
    engine::observe::trace::finding::PermittingSetting,
    vocabulary::blueprint::schedule::{Schedule, SerialOrder},
};
use std::sync::Arc;

pub(crate) const SERIAL: &str = "serial";
pub(crate) const NO_NEW_ERRORS: &str = "no_new_errors";
pub(crate) const ALL_OR_NOTHING: &str = "all_or_nothing";
pub(crate) const CHECK: &str = "final_check";

/// The error for a missing serial run. A search judges the case again once it has made that run.
pub(crate) const NOT_RUN: &str = "this order has not been run";

const SOURCE: &str = "Burckhardt, Dern, Musuvathi and Tan, Line-Up: A Complete and Automatic \
                      Linearizability Checker (PLDI 2010)";

const NO_NEW_ERRORS_INFO: PropertyInfo = PropertyInfo {
    name: NO_NEW_ERRORS,
    demands: "No request or job finally fails or hangs, and no job is refused, unless it \
              does so in a serial order of the same requests.",
    exercised_by: "A `schedule` in which executions overlap.",
    source: SOURCE,
};
const SERIAL_INFO: PropertyInfo = PropertyInfo {
    name: SERIAL,
    demands: "The answers, the final rows and the external effects equal those of some \
              serial order of the same requests.",
    exercised_by: "A `schedule` in which executions overlap.",
    source: SOURCE,
};
const ALL_OR_NOTHING_INFO: PropertyInfo = PropertyInfo {
    name: ALL_OR_NOTHING,
    demands: "After a crash, the final rows and the external effects are those of the \
              whole request or, if it was not answered, those of none of it.",
    exercised_by: "A `schedule` whose `crash` interrupts an execution.",
    source: "Haerder and Reuter, Principles of Transaction-Oriented Database Recovery (1983)",
};
const CHECK_INFO: PropertyInfo = PropertyInfo {
    name: CHECK,
    demands: "The handler that `race.check` names succeeds after the other requests.",
    exercised_by: "A `schedule` that ends with a request of that handler.",
    source: "The scenario's own handler",
};

pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "Serial",
    properties: &[NO_NEW_ERRORS_INFO, SERIAL_INFO, ALL_OR_NOTHING_INFO, CHECK_INFO],
    build: |text, named, catalog| {
        let NoSettings {} = named.decode(text)?;
        Ok(checker(catalog, None))
    },
};

pub(crate) fn is_property(name: &str) -> bool {
    ENTRY.properties.iter().any(|property| property.name == name)
}

/// The serial runs of a schedule.
pub(crate) struct References {
    pub(crate) schedule: Arc<Schedule>,
    pub(crate) outcomes: Table<SerialOrder, Result<Arc<Outcome>, String>>,
}

/// Without references, no property is exercised.
pub(crate) fn checker(
    catalog: &Arc<Catalog>,
    references: Option<Arc<References>>,
) -> Box<dyn Checker> {
    Box::new(Serial {
        catalog: catalog.clone(),
        references,
        signals: Vec::new(),
        breaches: Vec::new(),
    })
}

struct Serial {
    catalog: Arc<Catalog>,
    references: Option<Arc<References>>,
    signals: Vec<Signal>,
    /// Those of the finished run.
    breaches: Vec<Breach>,
}

impl Serial {
    fn judge(&self, references: &References, outcome: &Outcome) -> Result<Judgement, String> {
        let system = self.catalog.blueprint().expect("only a system has a schedule");
        let mut look_up = |order: &SerialOrder| {
            let reference = references.outcomes.get(order).cloned();
            reference.unwrap_or_else(|| Err(NOT_RUN.to_owned()))
        };
        if !is_fault_free(&self.signals) && references.schedule.crash.is_none() {
            return Err(
                "a fault has disturbed the schedule, and no serial run has faults".to_owned()
            );
        }
        judge(system, &references.schedule, outcome, &mut look_up)
    }
}

impl Checker for Serial {
    fn reset(&mut self) {
        self.signals.clear();
        self.breaches.clear();
    }

    fn on_signal(&mut self, signal: &Signal) {
        if self.references.is_some() {
            self.signals.push(*signal);
        }
    }

    /// A schedule with a crash tests `all_or_nothing` instead of the first two properties.
    fn configured_properties(&self) -> Option<&'static [PropertyInfo]> {
        let race = &self.catalog.blueprint()?.race;
        Some(match (race.schedule.as_ref()?.crash, race.settings.check) {
            (None, None) => &[NO_NEW_ERRORS_INFO, SERIAL_INFO],
            (None, Some(_)) => &[NO_NEW_ERRORS_INFO, SERIAL_INFO, CHECK_INFO],
            (Some(_), None) => &[ALL_OR_NOTHING_INFO],
            (Some(_), Some(_)) => &[ALL_OR_NOTHING_INFO, CHECK_INFO],
        })
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let properties = self.configured_properties().unwrap_or(ENTRY.properties);
        let properties = properties.iter().map(|property| property.name);
        let Some(references) = self.references.clone() else {
            let note = "the system has no `schedule`; `splitbrain race` tries many";
            return properties.map(|name| check_result(name, None, 0, note.to_owned())).collect();
        };

        let outcome = Outcome::of(&self.signals, &self.catalog);
        let judgement = self.judge(&references, &outcome);
        self.breaches = judgement.as_ref().map_or(Vec::new(), |it| it.breaches.clone());
        let has_crash = references.schedule.crash.is_some();
        let result = |property| {
            let checks = outcome.executions.iter().filter(|it| it.role == Role::Check);
            let (exercised, noun) = match has_crash {
                _ if property == CHECK => (checks.count() as u64, "check"),
                true => (outcome.lost_count(), "interrupted execution"),
                false => (outcome.overlap_count(), "overlapping execution"),
            };
            let breach = self.breaches.iter().find(|breach| breach.property == property);
            let witness = breach.map(|breach| witness(breach.sentence.clone(), &breach.cited));
            let mut result = check_result(property, witness, exercised, plural(exercised, noun));
            if let Err(reason) = &judgement {
                result.verdict = Verdict::Unknown(reason.clone());
            }
            result
        };
        properties.map(result).collect()
    }

    /// The references are the specification, so it judges the given signals by them again.
    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        resolve_citations(witness, signals)?;
        let references = self.references.as_ref().ok_or("the run has no schedule")?;
        let judgement = self.judge(references, &Outcome::of(signals, &self.catalog))?;
        let is_found = judgement.breaches.iter().any(|breach| breach.property == property);
        ensure(is_found, "a serial order has this outcome")
    }

    fn finding(&self, property: &str, _: &Witness) -> Finding {
        let breach = self.breaches.iter().find(|breach| breach.property == property);
        let names = breach.iter().flat_map(|breach| &breach.sources).map(|name| Symbol::new(name));
        let explanation = breach.and_then(|breach| breach.explanation.as_ref());
        let repair = explanation.and_then(Explanation::repair);
        Finding {
            names: names.collect(),
            setup: repair
                .map(|repair| format!("The usual repair: {repair}."))
                .map(|sentence| PermittingSetting { exception: None, sentence, symptom: None })
                .into_iter()
                .collect(),
            account: explanation.and_then(Explanation::account),
            ..Finding::of_kind(FindingKind::Unfinished)
        }
    }
}
