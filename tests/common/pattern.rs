//! Shared helpers for the tests of patterns: load scenarios, and run seeds.
//!
//! ```text
//!   swarm × seeds ──hold──▶ Coverage: how often each property, fault and crash was exercised
//! ```
//!
//! "Holds" is defined here: no property is violated, and no checker returns an unknown verdict.
//! Each test sets its own minimum for how often a property is exercised, because a common minimum
//! would be the weakest of them.

#![allow(dead_code, reason = "each test binary uses only some helpers")]

use crate::amount::{amount, has_fixed_seeds, seed_range};
use crate::repository::Shipped;
use splitbrain::{
    base::ids::Seed,
    checkers::{CheckResult, Verdict},
    engine::sim::world::SignalSink,
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
    },
};
use std::{collections::BTreeMap, fmt};

/// The number of seeds to run for a swarm.
pub(crate) fn swarm_seeds() -> u64 {
    amount(25, 500)
}

/// Whether there are enough seeds to compare rates with a bound. The quick amount shows only that
/// each property and most faults are exercised.
pub(crate) fn checks_rates() -> bool {
    amount(false, has_fixed_seeds())
}

/// Asserts that the seeds reached a case often enough. Other seeds than the fixed ones can miss such a
/// bound by chance, so they are not checked.
#[track_caller]
pub(crate) fn assert_reach(is_reached: bool, message: fmt::Arguments<'_>) {
    assert!(is_reached || !has_fixed_seeds(), "{message}");
}

/// Returns the text of a scenario by its path below `scenarios/`, such as `wal/swarm`.
pub(crate) fn text(path: &str) -> String {
    Shipped::named(path).text
}

/// Loads a text as a scenario with this name, and overrides some of its values.
pub(crate) fn plan(name: &str, text: &str, overrides: &[(&str, &str)]) -> Plan {
    let owned = |(path, value): &(&str, &str)| ((*path).to_owned(), (*value).to_owned());
    let overrides: Vec<(String, String)> = overrides.iter().map(owned).collect();
    let edited = edit(text, &overrides).expect("the paths exist");
    load(&Registry::built_in(), name, &edited)
        .unwrap_or_else(|error| panic!("{name}: {:?}\n{text}", error.mistakes))
}

/// Loads a scenario below `scenarios/`, and overrides some of its values.
pub(crate) fn scenario(path: &str, overrides: &[(&str, &str)]) -> Plan {
    let name = path.rsplit('/').next().expect("a path ends in a name");
    plan(name, &text(path), overrides)
}

pub(crate) fn is_violated(result: &CheckResult) -> bool {
    matches!(result.verdict, Verdict::Violated(_))
}

/// Whether a property is violated.
pub(crate) fn violates(property: &str, results: &[CheckResult]) -> bool {
    results.iter().any(|result| result.property == property && is_violated(result))
}

/// Coverage counts over seeds in which every property holds.
#[derive(Default)]
pub(crate) struct Coverage {
    /// In how many seeds each property was exercised.
    pub(crate) exercised: BTreeMap<&'static str, u64>,
    /// In how many seeds each fault rule had an effect.
    pub(crate) effective: BTreeMap<String, u64>,
    /// How many crashes occurred between two effects of a handler.
    pub(crate) cut_handlers: u64,
    /// How many crashes occurred during a forced write.
    pub(crate) during_force: u64,
}

/// Runs this many seeds and returns coverage counts. Panics if a property is violated or its
/// check is inconclusive.
pub(crate) fn check_seeds(plan: &Plan, seeds: u64) -> Coverage {
    check_seeds_with_sink(&mut (), plan, seeds)
}

/// Like `check_seeds`, and also passes the events that the checkers observe to `sink`.
pub(crate) fn check_seeds_with_sink(
    sink: &mut dyn SignalSink,
    plan: &Plan,
    seeds: u64,
) -> Coverage {
    let mut runner = plan.runner();
    let mut coverage = Coverage::default();
    for seed in seed_range(seeds) {
        let results = runner.judged_before(Seed(seed), sink).judgements;
        for result in &results {
            let is_allowed = matches!(result.verdict, Verdict::Holds | Verdict::NotExercised);
            assert!(is_allowed, "{}@{seed}: {result:?}", plan.name);
            let exercised = coverage.exercised.entry(result.property).or_default();
            *exercised += u64::from(result.exercised > 0);
        }
        for rule in runner.rules() {
            *coverage.effective.entry(rule.id).or_default() += u64::from(rule.counts.effects > 0);
        }
        let nodes = &runner.simulation().counters().nodes;
        coverage.cut_handlers += nodes.cut_handlers;
        coverage.during_force += nodes.during_force;
    }
    coverage
}

impl Coverage {
    /// Asserts that `properties` properties were checked, each non-vacuously in more than
    /// `seeds_above` seeds (in at least one, unless `checks_rates`).
    pub(crate) fn assert_exercised(&self, properties: usize, seeds_above: u64) -> &Self {
        println!("exercised {:?}", self.exercised);
        assert_eq!(self.exercised.len(), properties, "{:?}", self.exercised);
        let seeds_above = if checks_rates() { seeds_above } else { 0 };
        let enough = self.exercised.values().all(|seeds| *seeds > seeds_above);
        assert_reach(
            enough,
            format_args!(
                "every property must be exercised in more than {seeds_above} seeds: {:?}",
                self.exercised
            ),
        );
        self
    }

    /// Asserts that there are `rules` fault rules, and that each injected a fault in more than
    /// `seeds_above` seeds. Without `checks_rates`, most rules must inject at least one.
    pub(crate) fn assert_effective(&self, rules: usize, seeds_above: u64) -> &Self {
        println!("effective {:?}", self.effective);
        assert_eq!(self.effective.len(), rules, "{:?}", self.effective);
        let enough = match checks_rates() {
            true => self.effective.values().all(|seeds| *seeds > seeds_above),
            false => 2 * self.effective.values().filter(|seeds| **seeds > 0).count() > rules,
        };
        assert_reach(
            enough,
            format_args!(
                "every fault rule must have an effect in more than {seeds_above} seeds: {:?}",
                self.effective
            ),
        );
        self
    }

    /// Asserts lower bounds on the number of crashes in the middle of a handler and during an
    /// fsync.
    pub(crate) fn assert_crashes_inside(&self, handlers_above: u64, forces_above: u64) -> &Self {
        let Self { cut_handlers, during_force, .. } = self;
        println!("{cut_handlers} crashes between two effects, {during_force} during a force");
        let handlers_above = if checks_rates() { handlers_above } else { 0 };
        assert_reach(
            *cut_handlers > handlers_above,
            format_args!(
                "expected over {handlers_above} crashes inside a handler, got {cut_handlers}"
            ),
        );
        assert!(
            !checks_rates() || *during_force > forces_above,
            "expected over {forces_above} crashes during an fsync, got {during_force}"
        );
        self
    }
}

/// The folder of a protocol's scenarios.
pub(crate) struct Pattern {
    /// Below `scenarios/`.
    pub(crate) folder: &'static str,
}

impl Pattern {
    /// Loads the scenario `name` from this protocol's folder, and overrides some of its values.
    pub(crate) fn scenario(&self, name: &str, overrides: &[(&str, &str)]) -> Plan {
        scenario(&format!("{}/{name}", self.folder), overrides)
    }
}
