//! The swarms alone, without any scripted scenario, catch the omission of each required step.
//!
//! ```text
//!   scenarios/*/swarm*.ron × seeds, one step omitted ──▶ the property that it guards is violated
//!   the same swarms × seeds, no step omitted ──▶ every property holds
//! ```
//!
//! A protocol's swarms take turns, seed by seed, until the first catch. A table from steps to swarms
//! would be faster, but every new step would need a row.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::amount::amount;
use crate::pattern::{check_seeds, plan, text, violates};
use splitbrain::{
    base::ids::Seed,
    engine::api::protocol::StepInfo,
    scenario::{plan::Plan, registry::Registry},
};
use std::fs;

const SEEDS_MAX: u64 = 2_000;

/// The steps that no swarm catches within `SEEDS_MAX` seeds: protocol, step and reason.
const UNCAUGHT: [(&str, &str, &str); 4] = [
    (
        "MultiMaster",
        "KnowRequest",
        "it needs client retries, which can violate `replicas_keep` even with the step",
    ),
    ("Raft", "CommitBeforeChange", "`raft/swarm_membership` first catches it at seed 2,239"),
    (
        "Services",
        "SpreadExpiry",
        "its effect is statistical, and its scenario needs 3,000 requests per run to show it",
    ),
    ("System", "Force", "each scenario defines its own architecture, so there is no swarm"),
];

/// A shipped swarm.
struct Swarm {
    /// Its path below `scenarios/`, without the extension.
    path: String,
    /// Its plan with no step omitted.
    plan: Plan,
}

impl Swarm {
    fn load(path: String) -> Self {
        Self { plan: plan(&path, &text(&path), &[]), path }
    }

    fn checks_property(&self, property: &str) -> bool {
        self.plan.runner().judge(Seed(1)).1.iter().any(|result| result.property == property)
    }

    fn plan_without_step(&self, step: &StepInfo) -> Plan {
        plan(&self.path, &text(&self.path), &[("ablate", &format!("[{:?}]", step.name))])
    }
}

/// Loads every randomized-fault scenario, that is, each `scenarios/*/swarm*.ron`.
fn load_swarms() -> Vec<Swarm> {
    let mut paths = Vec::new();
    let root = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios")).unwrap();
    for folder in root.map(Result::unwrap).filter(|entry| entry.path().is_dir()) {
        for file in fs::read_dir(folder.path()).unwrap() {
            let file = file.unwrap().file_name().into_string().unwrap();
            if let Some(name) = file.strip_suffix(".ron").filter(|name| name.starts_with("swarm")) {
                paths.push(format!("{}/{name}", folder.file_name().display()));
            }
        }
    }
    paths.sort();
    paths.into_iter().map(Swarm::load).collect()
}

/// Disables a protocol step, and returns the first run (`scenario@seed`) that violates the property
/// which the step protects.
fn first_violating_run(swarms: &[Swarm], protocol: &str, step: &StepInfo) -> Option<String> {
    let plans: Vec<Plan> = swarms
        .iter()
        .filter(|swarm| swarm.plan.protocol == protocol && swarm.checks_property(step.guards))
        .map(|swarm| swarm.plan_without_step(step))
        .collect();
    let mut runners: Vec<_> = plans.iter().map(Plan::runner).collect();
    (1..=SEEDS_MAX).find_map(|seed| {
        let index = runners
            .iter_mut()
            .position(|runner| violates(step.guards, &runner.judge(Seed(seed)).1))?;
        Some(format!("{}@{seed}", plans[index].name))
    })
}

#[test]
#[ignore = "slow"]
fn swarm_scenarios_detect_every_omitted_step_except_the_listed_ones() {
    let swarms = load_swarms();
    let mut uncaught = Vec::new();
    for protocol in Registry::built_in().protocols() {
        for step in protocol.steps() {
            match first_violating_run(&swarms, protocol.name(), step) {
                Some(address) => println!("{:28} caught at {address}", step.name),
                None => uncaught.push((protocol.name(), step.name)),
            }
        }
    }
    uncaught.sort_unstable();
    assert_eq!(uncaught, UNCAUGHT.map(|(protocol, step, _)| (protocol, step)));
}

#[test]
#[ignore = "slow"]
fn every_swarm_scenario_passes_with_no_step_omitted() {
    let swarms = load_swarms();
    assert!(swarms.len() >= 60, "expected at least 60 swarm scenarios, found {}", swarms.len());
    for swarm in swarms {
        check_seeds(&swarm.plan, amount(10, 200));
    }
}
