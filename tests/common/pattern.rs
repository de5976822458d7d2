//! Shared helpers for the tests of patterns: load scenarios, run seeds, and omit each step.
//!
//! ```text
//!   swarm × seeds ──hold──▶ Held: how often each property, fault and crash was exercised
//!   a scenario per step × seeds ──omit the step──▶ its property is violated; the control run holds
//!   every other scenario × seeds ──▶ only the expected properties may be violated
//! ```
//!
//! "Holds" is defined here: no property is violated, and no checker returns an unknown verdict.
//! Each test sets its own minimum for how often a property is exercised, because a common minimum
//! would be the weakest of them.
//!
//! Limits: the scenario tests, not these helpers, check that an expected violation does occur.

#![allow(dead_code, reason = "each test binary uses only some helpers")]

use crate::amount::{amount, has_fixed_seeds, seed_range};
use splitbrain::{
    base::ids::Seed,
    checkers::{CheckResult, Verdict},
    engine::{api::protocol::StepInfo, sim::world::SignalSink},
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
    },
};
use std::{collections::BTreeMap, fmt, fs};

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

/// A step is considered unnecessary if omitting it causes no violation in this many seeds.
const ABLATED_SEEDS_MAX: u64 = 3_000;

/// Returns the text of a scenario by its path below `scenarios/`, such as `wal/swarm`.
pub(crate) fn text(path: &str) -> String {
    let path = format!("{}/scenarios/{path}.ron", env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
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
    check_seeds_except(&[], plan, seeds, &mut ())
}

/// Like `check_seeds`, and also passes the events that the checkers observe to `sink`.
pub(crate) fn check_seeds_with_sink(
    sink: &mut dyn SignalSink,
    plan: &Plan,
    seeds: u64,
) -> Coverage {
    check_seeds_except(&[], plan, seeds, sink)
}

/// Like `check_seeds_with_sink`, but the properties in `allowed_violations` may be violated.
fn check_seeds_except(
    allowed_violations: &[&str],
    plan: &Plan,
    seeds: u64,
    sink: &mut dyn SignalSink,
) -> Coverage {
    let mut runner = plan.runner();
    let mut coverage = Coverage::default();
    for seed in seed_range(seeds) {
        let results = runner.judged_before(Seed(seed), sink).judgements;
        for result in &results {
            let is_allowed = match result.verdict {
                Verdict::Holds | Verdict::NotExercised => true,
                Verdict::Violated(_) => allowed_violations.contains(&result.property),
                Verdict::Unknown(_) => false,
            };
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

/// A protocol of the registry and the folder of its scenarios.
pub(crate) struct Pattern {
    /// Below `scenarios/`.
    pub(crate) folder: &'static str,
    /// Its name in the registry.
    pub(crate) protocol: &'static str,
}

impl Pattern {
    /// Loads the scenario `name` from this protocol's folder, and overrides some of its values.
    pub(crate) fn scenario(&self, name: &str, overrides: &[(&str, &str)]) -> Plan {
        scenario(&format!("{}/{name}", self.folder), overrides)
    }

    /// Disables each protocol step in turn, and asserts that the property it protects is then
    /// violated, but holds with the step enabled. `scenario_for` maps a step's name to the scenario
    /// to run.
    pub(crate) fn assert_every_step_is_necessary(
        &self,
        scenario_for: impl Fn(&str) -> &'static str,
    ) {
        let registry = Registry::built_in();
        let protocol = registry.protocols().find(|protocol| protocol.name() == self.protocol);
        let mut missed = Vec::new();
        // Some omissions take thousands of seeds.
        let steps_max = amount(2, usize::MAX);
        for step in protocol.expect("the protocol is built in").steps().iter().take(steps_max) {
            let scenario_name = scenario_for(step.name);
            let Some(seed) = self.first_violating_seed(scenario_name, step) else {
                missed.push(step.name);
                continue;
            };
            println!(
                "{:26} {:32} is first violated at {scenario_name}@{seed}",
                step.name, step.guards
            );
            self.assert_control_holds(scenario_name, step, seed.max(amount(2, 50)));
        }
        assert!(
            missed.is_empty(),
            "disabling each of these steps must cause a violation: {missed:?}"
        );
    }

    /// Returns the first seed that violates the property protected by `step` when it is disabled.
    pub(crate) fn first_violating_seed(&self, scenario_name: &str, step: &StepInfo) -> Option<u64> {
        let plan = self.scenario(scenario_name, &[("ablate", &format!("[\"{}\"]", step.name))]);
        let mut runner = plan.runner();
        (1..=ABLATED_SEEDS_MAX).find(|seed| violates(step.guards, &runner.judge(Seed(*seed)).1))
    }

    /// Asserts that, with no protocol step disabled, the scenario never violates the property that
    /// `step` protects. Other violations are allowed only if the unmodified scenario disables no
    /// step and expects them.
    fn assert_control_holds(&self, scenario_name: &str, step: &StepInfo, seeds: u64) {
        let unmodified = self.scenario(scenario_name, &[]);
        let has_all_steps = unmodified.setup.ablated == 0;
        let expected_violations =
            if has_all_steps { unmodified.expect.violations() } else { Vec::new() };
        assert!(
            !expected_violations.contains(&step.guards),
            "{scenario_name} must not expect a violation of {} with all steps enabled",
            step.guards
        );
        check_seeds_except(
            &expected_violations,
            &self.scenario(scenario_name, &[("ablate", "[]")]),
            seeds,
            &mut (),
        );
    }

    /// Asserts that each scenario in the folder violates only the properties that it expects to.
    /// Skips the `swarm*` scenarios, which have their own tests, and those that allow any
    /// violation.
    pub(crate) fn assert_scenarios_violate_only_expected(&self, seeds: u64) {
        for name in self.scenario_names().iter().filter(|name| !name.starts_with("swarm")) {
            let plan = self.scenario(name, &[]);
            if !plan.expect.allows_others() {
                check_seeds_except(&plan.expect.violations(), &plan, seeds, &mut ());
            }
        }
    }

    /// Returns the sorted names of the scenarios in this protocol's folder.
    fn scenario_names(&self) -> Vec<String> {
        let folder = format!("{}/scenarios/{}", env!("CARGO_MANIFEST_DIR"), self.folder);
        let files = fs::read_dir(folder).expect("the folder is readable").map(|entry| {
            let file = entry.expect("the folder entry is readable").file_name();
            file.into_string().expect("names are ASCII")
        });
        let mut names: Vec<String> =
            files.filter_map(|file| file.strip_suffix(".ron").map(str::to_owned)).collect();
        names.sort();
        names
    }
}
