//! The sweep that precedes `--deepen`, for what no search sees: liveness, and violations beyond its
//! budgets and clock readings.
//!
//! It is bounded by events and not by time, so that its result is the same on every machine.

use crate::{
    base::text::source::EditedText,
    checkers::Verdict,
    cli::{prelude::*, support::panics::catch_panic},
    engine::observe::trace::Recording,
    linux::support::waiting::is_interrupted,
    scenario::{load::load, model::Expect, run::PANIC, write::Draft},
    search::{explore::scope::ScenarioScope, freeze::freeze, verdict::is_internal_panic},
};
use std::{cmp::Reverse, collections::BTreeSet};

const SEEDS_MAX: u64 = 1_000;
/// About a second in a release build.
const EVENTS_MAX: u64 = 1_000_000;

/// The first violation of a property in a sweep.
#[derive(Clone, Debug)]
pub(super) struct SweepViolation {
    pub(super) seed: Seed,
    pub(super) property: &'static str,
    pub(super) witness: String,
}

/// What a violation says about a scenario's expectation, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Weight {
    /// Only `..` allows it.
    Tolerated,
    Expected,
    Unexpected,
}

impl Weight {
    pub(super) fn of(expect: &Expect, property: &str) -> Self {
        if expect.violations().contains(&property) {
            Self::Expected
        } else if property != PANIC && expect.allows(property) {
            Self::Tolerated
        } else {
            Self::Unexpected
        }
    }
}

/// What the sweep has found.
#[derive(Debug, Default)]
pub(super) struct SweepFindings {
    /// One for each violated property, in the order of their seeds.
    pub(super) violations: Vec<SweepViolation>,
    /// A written fault that only discarded seeds have. The searches account for crashes themselves.
    pub(super) discarded_fault: Option<String>,
    /// A written fault of any kind that the budget or an assumption has kept out of every judged seed.
    pub(super) skipped_fault: Option<String>,
}

impl SweepFindings {
    /// Returns the first of the violations that say most about the expectation.
    pub(super) fn weightiest(&self, expect: &Expect) -> Option<&SweepViolation> {
        self.violations.iter().min_by_key(|it| Reverse(Weight::of(expect, it.property)))
    }

    /// Returns whether the verdict needs no search: the sweep has an unexpected violation, or every
    /// expected one.
    pub(super) fn is_decisive(&self, expect: &Expect) -> bool {
        let expected = expect.violations();
        let has_all = !expected.is_empty() && expected.iter().all(|name| self.violates(name));
        has_all || self.has_unexpected(expect)
    }

    fn violates(&self, property: &str) -> bool {
        self.violations.iter().any(|it| it.property == property)
    }

    fn has_unexpected(&self, expect: &Expect) -> bool {
        self.violations.iter().any(|it| Weight::of(expect, it.property) == Weight::Unexpected)
    }
}

/// Sweeps up to the first panic or unexpected violation.
pub(super) fn sweep(plan: &Plan) -> SweepFindings {
    let mut findings = SweepFindings::default();
    let mut runner = plan.runner();
    let mut events = 0;
    let mut faults = FaultTally::default();
    for seed in (1..=SEEDS_MAX).map(Seed) {
        let violations = match catch_panic(|| runner.run(seed, Recording::HashOnly)) {
            Ok(run) => {
                faults.add(&run, runner.is_discarded(&run.end));
                events += run.counters.events;
                violations_of(&run)
            }
            Err(witness) => vec![SweepViolation { seed, property: PANIC, witness }],
        };
        for violation in violations {
            if !findings.violates(violation.property) {
                findings.violations.push(violation);
            }
        }
        if findings.has_unexpected(&plan.expect) {
            return findings;
        }
        if events >= EVENTS_MAX || is_interrupted() {
            break;
        }
    }

    let crashes = ScenarioScope::of(plan).written_crashes;
    let written = || plan.setup.written_rules().iter().map(|rule| &rule.id);
    let mut other_than_crashes = written().filter(|id| crashes.iter().all(|it| it.id != **id));
    findings.discarded_fault = other_than_crashes.find(|id| faults.is_only_discarded(id)).cloned();
    findings.skipped_fault = written().find(|id| faults.is_always_skipped(id)).cloned();
    findings
}

/// The ids of the faults, by what has happened to them in some seed.
#[derive(Default)]
struct FaultTally {
    refused: BTreeSet<String>,
    fired: BTreeSet<String>,
    /// Those with an effect in a judged seed.
    judged: BTreeSet<String>,
    /// Those with an effect in a discarded seed.
    discarded: BTreeSet<String>,
}

impl FaultTally {
    fn add(&mut self, run: &Run, is_discarded: bool) {
        let effective = if is_discarded { &mut self.discarded } else { &mut self.judged };
        for rule in &run.rules {
            if rule.counts.refused > 0 {
                self.refused.insert(rule.id.clone());
            }
            if rule.counts.fired > 0 {
                self.fired.insert(rule.id.clone());
            }
            if rule.counts.effects > 0 {
                effective.insert(rule.id.clone());
            }
        }
    }

    fn is_only_discarded(&self, id: &str) -> bool {
        self.discarded.contains(id) && !self.judged.contains(id)
    }

    fn is_always_skipped(&self, id: &str) -> bool {
        self.refused.contains(id) && !self.fired.contains(id) || self.is_only_discarded(id)
    }
}

fn violations_of(run: &Run) -> Vec<SweepViolation> {
    let violations = run.judgements.iter().filter_map(|result| {
        let Verdict::Violated(witness) = &result.verdict else { return None };
        let witness = witness.sentence.clone();
        Some(SweepViolation { seed: run.seed, property: result.property, witness })
    });
    violations.collect()
}

impl SweepViolation {
    pub(super) fn is_internal_panic(&self) -> bool {
        self.property == PANIC && is_internal_panic(&self.witness)
    }

    /// Converts the run to a scenario without randomness, and verifies that it still fails.
    pub(super) fn export(
        &self,
        environment: &Environment<'_>,
        plan: &Plan,
    ) -> Result<Draft, String> {
        let failure = || format!("no script repeats seed {}: pass it to `shrink -o`", self.seed.0);
        let run = catch_panic(|| plan.runner().run(self.seed, Recording::Full));
        let draft = freeze(plan, &run.map_err(|_| failure())?);
        let text = EditedText::new(draft.text());
        let frozen = load(environment.registry, "counterexample", &text);
        let (_, results) = frozen.map_err(|_| failure())?.runner().judge(Seed(1));
        let result = results.iter().find(|result| result.property == self.property);
        match result.map(|result| &result.verdict) {
            Some(Verdict::Violated(_)) => Ok(draft),
            _ => Err(failure()),
        }
    }
}
