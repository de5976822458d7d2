//! Checks each protocol's guarantees under drawn settings, faults, clients and environments.
//!
//! ```text
//!   drawn combinations × seeds ──▶ no guarantee in force is violated, and most are exercised
//!   each failing seed ──▶ rerun with a full recording: the same verdicts, and no panic
//!   schemas of faults and settings ──▶ every fault and every choice is drawn
//!   exceptions ──▶ the cited seeds violate the listed properties
//!   shipped swarms ──▶ check every guarantee in force
//! ```
//!
//! An undeclared violation is a bug in the protocol or a missing exception. The failure message
//! gives the address of the saved scenario.

use crate::amount::amount;
use crate::pattern::{checks_rates, scenario, text, violates};
use crate::repository::{Shipped, shipped_where};
use splitbrain::{
    base::ids::Seed,
    engine::api::guarantees::{Exception, ViolationEvidence},
    scenario::registry::Registry,
};
use std::{collections::BTreeMap, process::Command};

mod corner_cases;
mod coverage;
mod drawing;
mod environment;
mod faults;
mod stages;
mod trial;

use faults::has_fault;
use stages::{STAGES, Stage};
use trial::Trial;

/// The number of combinations for each stage at the full amount. They must draw every fault and choice.
const TRIALS_FULL: usize = 200;

/// Runs random scenarios for one protocol and workload, and asserts that none violates a property
/// that the protocol guarantees under the scenario's faults.
fn check_guarantees(stage: &Stage) {
    // For each property: the combinations in which it is in force, and in which it is exercised.
    let mut exercised: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    let mut failures = Vec::new();
    let mut reruns = 0;
    let trials = amount(1, TRIALS_FULL);
    for trial in Trial::all(stage).take(trials) {
        let outcome = trial.run(amount(2, 10));
        reruns += outcome.reruns;
        for property in &outcome.in_force {
            if trial.plan.rules_out(property) {
                continue;
            }
            let (in_force, tested) = exercised.entry(property).or_default();
            *in_force += 1;
            *tested += usize::from(outcome.exercised.contains(property));
        }
        for (property, (seed, reason)) in &outcome.failures {
            failures.push(format!("{}@{seed} {property}: {reason}", trial.save()));
        }
    }
    println!("{}: {trials} combinations, {reruns} reruns, exercised {exercised:?}", stage.protocol);
    assert!(failures.is_empty(), "{} failures\n{}", failures.len(), failures.join("\n"));
    let rare: Vec<_> =
        exercised.iter().filter(|(_, (in_force, tested))| 2 * tested < *in_force).collect();
    assert!(!checks_rates() || rare.is_empty(), "too few of {trials} scenarios exercise {rare:?}");
}

#[test]
fn every_protocol_has_a_randomized_guarantee_test() {
    // `System` declares no guarantees, because they depend on the architecture.
    for protocol in Registry::built_in().protocols().filter(|protocol| protocol.name() != "System")
    {
        assert!(
            STAGES.iter().any(|stage| stage.protocol == protocol.name()),
            "{}",
            protocol.name()
        );
    }
}

#[test]
#[ignore = "slow"]
fn every_guarantee_exception_has_a_reason_and_a_reproducing_seed() {
    for protocol in Registry::built_in().protocols() {
        let promised = protocol.promises();
        for exception in &promised.exceptions {
            assert!(exception.why.ends_with('.'), "{exception:?}");
            let known = |property: &&str| promised.properties.contains(property);
            assert!(exception.breaks.iter().all(known), "{exception:?}");
            match exception.shown {
                ViolationEvidence::By(addresses) => {
                    assert_exception_reproduces(exception, addresses);
                }
                ViolationEvidence::Never(why) => assert!(why.ends_with('.'), "{exception:?}"),
            }
        }
    }
}

/// Asserts that a documented exception to a guarantee is real: each `scenario@seed` in `addresses`
/// has one of its faults and violates one of its properties, and together they violate all of them.
fn assert_exception_reproduces(exception: &Exception, addresses: &[&str]) {
    assert!(!addresses.is_empty(), "{exception:?}");
    let mut not_reproduced = exception.breaks.to_vec();
    for address in addresses {
        let (path, seed) = address.split_once('@').expect("expected `scenario@seed`");
        let seed = Seed(seed.parse().expect("the seed after `@` is a number"));
        let (_, results) = scenario(path, &[]).runner().judge(seed);
        let broken = exception.breaks.iter().any(|property| violates(property, &results));
        assert!(broken, "{address} violates none of {:?}", exception.breaks);
        not_reproduced.retain(|property| !violates(property, &results));
        let text = text(path);
        let has_listed_fault = exception.faults.iter().any(|fault| has_fault(&text, fault));
        assert!(
            has_listed_fault || exception.faults.is_empty(),
            "{address} has none of the faults"
        );
    }
    assert!(
        not_reproduced.is_empty(),
        "no seed violates {not_reproduced:?}, which an exception names: {exception:?}"
    );
}

#[test]
fn the_run_command_names_the_guarantee_exception_that_covers_a_violation() {
    let notes = |path: &str, arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        command.current_dir(env!("CARGO_MANIFEST_DIR"));
        let output =
            command.args(["run", &format!("scenarios/{path}.ron")]).args(arguments).output();
        String::from_utf8(output.expect("the program starts").stderr).expect("the output is UTF-8")
    };
    let holds = ["--set", "expect=Holds", "--verbose"];
    let by_settings = notes("locking/jobs_outlast_their_leases", &holds);
    assert!(by_settings.contains("Locking does not guarantee progress with scheme: Leases, think"));
    assert_eq!(by_settings.matches("note:").count(), 1, "{by_settings}");
    let by_fault = notes("migration/a_node_never_returns", &holds);
    assert!(by_fault.contains(r#"progress with down: "forever""#), "{by_fault}");
    assert_eq!(notes("locking/jobs_outlast_their_leases", &["--verbose"]), "");
}

#[test]
#[ignore = "slow"]
fn swarm_scenarios_check_every_guaranteed_property() {
    let swarms = shipped_where(Shipped::is_swarm);
    assert!(swarms.len() >= 10, "only {} scenarios have random faults", swarms.len());
    for swarm in swarms {
        let plan = swarm.plan();
        let results = plan.runner().judge(Seed(1)).1;
        for property in plan.configured.promised(&|fault| has_fault(&swarm.text, fault)) {
            let is_judged = results.iter().any(|result| result.property == property);
            assert!(
                is_judged || plan.rules_out(property),
                "{} does not check {property}",
                swarm.name
            );
        }
    }
}
