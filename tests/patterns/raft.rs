//! Raft: the swarms hold, each omitted step shrinks, and each bug has a small scenario.
//!
//! ```text
//!   swarms × seeds ──▶ every property holds and is exercised
//!   swarm without a step ──▶ the property that the step guards is violated, and the run shrinks
//!   a bug's scenario with its repair ──▶ holds
//!   small_election.ron ──explore──▶ exhausted, with golden counts
//! ```

use crate::amount::{amount, seed_range};
use crate::pattern::{Pattern, check_seeds, plan, swarm_seeds, violates};
use splitbrain::{
    base::ids::Seed,
    engine::api::protocol::StepInfo,
    scenario::registry::Registry,
    search::explore::{
        breadth_first::{ExploreResult, SearchOptions, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::{fs, ops::ControlFlow, process::Command};

const RAFT: Pattern = Pattern { folder: "raft" };

/// Asserts that no seed of these random-fault scenarios violates a property, and that their checks
/// and faults are exercised often enough. Each is given as its name and its number of fault rules.
fn assert_swarms_hold(swarms: &[(&str, usize)]) {
    let seeds = amount(10, 300);
    for &(name, rules) in swarms {
        let coverage = check_seeds(&RAFT.scenario(name, &[]), seeds);
        coverage.assert_exercised(7, seeds / 4).assert_effective(rules, seeds / 10);
    }
}

#[test]
#[ignore = "slow"]
fn raft_properties_hold_and_are_exercised_under_random_faults() {
    assert_swarms_hold(&[("swarm", 8), ("swarm_short", 4), ("swarm_membership", 2)]);
}

#[test]
#[ignore = "slow"]
fn raft_properties_hold_and_are_exercised_with_five_nodes() {
    assert_swarms_hold(&[("swarm_five_nodes", 8)]);
}

#[test]
#[ignore = "slow"]
fn raft_properties_hold_and_are_exercised_with_leases() {
    assert_swarms_hold(&[("swarm_leases", 4)]);
}

fn raft_steps() -> Vec<StepInfo> {
    let registry = Registry::built_in();
    let raft = registry.protocols().find(|protocol| protocol.name() == "Raft");
    raft.expect("the protocol is built in").steps().to_vec()
}

/// Returns the name of a scenario that fails when the protocol step `step` is disabled.
fn ablation_scenario(step: &str) -> &'static str {
    match step {
        "CommitBeforeChange" | "OneChangeAtATime" => "swarm_membership",
        _ => "swarm_short",
    }
}

#[test]
#[ignore = "slow"]
fn a_failure_caused_by_omitting_any_raft_step_shrinks_to_at_most_100_lines() {
    for step in &raft_steps() {
        let swarm = ablation_scenario(step.name);
        let flawed = RAFT.scenario(swarm, &[("ablate", &format!("[{:?}]", step.name))]);
        let mut runner = flawed.runner();
        let seed = (1..=3_000).find(|seed| violates(step.guards, &runner.judge(Seed(*seed)).1));
        let seed = seed.unwrap_or_else(|| panic!("no seed needs {}", step.name));
        let output = format!("{}/raft_{}.ron", env!("CARGO_TARGET_TMPDIR"), step.name);
        _ = fs::remove_file(&output);
        let mut shrink = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        shrink.args(["shrink", &format!("raft/{swarm}@{seed}"), "-o", &output]);
        shrink.args(["--set", &format!("ablate=[\"{}\"]", step.name)]);
        assert!(shrink.output().expect("the program starts").status.success(), "{}", step.name);

        let text = fs::read_to_string(&output).expect("the shrunk scenario was written");
        assert!(violates(step.guards, &plan("shrunk", &text, &[]).runner().judge(Seed(1)).1));
        let lines = text.lines().filter(|line| !line.trim_start().starts_with("//")).count();
        assert!(lines <= 100, "{}: expected at most 100 lines, got {lines}", step.name);
    }
}

#[test]
#[ignore = "slow"]
fn lease_reads_violate_linearizability_under_excessive_clock_drift() {
    let plan = RAFT.scenario("swarm_leases", &[("clocks.drift_max", "300000ppm")]);
    let mut runner = plan.runner();
    assert!((1..=20_000).any(|seed| violates("linearizable", &runner.judge(Seed(seed)).1)));
}

#[test]
#[ignore = "slow"]
fn no_pair_of_omitted_steps_makes_a_node_panic() {
    let steps = raft_steps();
    for (position, first) in steps.iter().enumerate() {
        for second in &steps[..position] {
            let ablate = format!("{:?}", [first.name, second.name]);
            let plan = RAFT.scenario(ablation_scenario(first.name), &[("ablate", &ablate)]);
            let mut runner = plan.runner();
            seed_range(swarm_seeds() / 5)
                .for_each(|seed| assert_eq!(runner.judge(Seed(seed)).1.len(), 7));
        }
    }
}

#[test]
#[ignore = "slow"]
fn raft_assertions_never_panic_with_omitted_steps_and_disks_that_lose_data() {
    let faults = r#"[
        (id: "loss", when: EachMessage(chance: "20%"), do: Lose),
        (id: "restarts", when: EachEffect(chance: "1%"), do: Crash(node: Actor, down: "1ms..20ms")),
        (id: "wipes", when: Times(count: (0, 3), within: ("0s", "300ms")), do: Crash(node: Any, down: "5ms", disk: Wipe)),
        (id: "lies", when: Times(count: (0, 3), within: ("0s", "300ms")), do: BadDisk(node: Any, how: Lies, for: "100ms")),
        (id: "pauses", when: Times(count: (0, 3), within: ("0s", "300ms")), do: Pause(node: Any, for: "5ms..80ms")),
        (id: "syncs", when: EachForce(chance: "1%"), do: FailForce(node: Actor, down: "5ms")),
    ]"#;
    let network = r#"(latency: LogUniform("200us", "8ms"), replay: "10%", replay_after: Uniform("5ms", "100ms"))"#;
    for trial in seed_range(amount(10, 100)) {
        // A multiplicative hash spreads the trials over the subsets of steps.
        let subset = trial.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let omitted =
            raft_steps().into_iter().enumerate().filter(|(bit, _)| subset >> bit & 1 == 1);
        let ablate = format!("{:?}", omitted.map(|(_, step)| step.name).collect::<Vec<_>>());
        let snapshots = ("protocol.snapshot_after", if trial % 2 == 0 { "3" } else { "None" });
        let overrides = [("ablate", &*ablate), ("faults", faults), ("network", network), snapshots];
        let plan = RAFT.scenario("swarm_membership", &overrides);
        let mut runner = plan.runner();
        for seed in trial * 10..(trial + 1) * 10 {
            assert_eq!(
                runner.judge(Seed(seed)).1.len(),
                7,
                "seed {seed} without {ablate} must report all 7 properties"
            );
        }
    }
}

#[test]
fn a_retry_of_a_pending_write_is_not_appended_again() {
    let overrides =
        [("disk.force", r#"Fixed("20ms")"#), ("faults", "[]"), ("checks", "[RaftSafety]")];
    let impatient = r#"(server: Leader, timeout: "15ms", attempts_max: 6, retry: Immediate)"#;
    let plan =
        RAFT.scenario("leader_crashes", &[&overrides[..], &[("clients", impatient)]].concat());
    let results = plan.runner().judge(Seed(1)).1;
    let appended = results.iter().find(|result| result.property == "raft.leader_append_only");
    assert_eq!(
        appended.map(|result| result.exercised),
        Some(2),
        "the no-op and the write are appended"
    );
}

const RESTORED: (&str, &str) = ("ablate", "[]");

/// A scenario, the property that it violates, and a repair.
const BUGS: [(&str, &str, (&str, &str)); 16] = [
    ("vote_not_persisted", "raft.election_safety", RESTORED),
    ("stale_vote_counted", "raft.election_safety", RESTORED),
    ("vote_cleared_in_term", "raft.election_safety", RESTORED),
    ("stale_log_elected", "raft.leader_completeness", RESTORED),
    ("figure_8", "raft.leader_completeness", RESTORED),
    ("stale_append_truncates", "raft.leader_completeness", RESTORED),
    ("change_before_commit", "raft.leader_completeness", RESTORED),
    ("commit_past_matched_prefix", "raft.state_machine_safety", RESTORED),
    ("read_before_commit", "linearizable", RESTORED),
    ("deposed_leader_reads", "linearizable", RESTORED),
    ("applied_index_before_data", "linearizable", RESTORED),
    ("retry_applied_twice", "linearizable", RESTORED),
    ("lease_read_with_clock_drift", "linearizable", ("protocol.reads", r#"Lease("60ms")"#)),
    ("lease_read_with_clock_drift", "linearizable", ("protocol.reads", "ReadIndex")),
    ("endless_elections", "rules.stable_leader", ("protocol.pre_vote", "true")),
    (
        "pre_vote_without_check_quorum",
        "rules.clients_are_served",
        ("protocol.check_quorum", "true"),
    ),
];

#[test]
#[ignore = "slow"]
fn each_raft_bug_scenario_fails_without_its_repair_and_passes_with_it() {
    for (name, property, repair) in BUGS {
        assert!(violates(property, &RAFT.scenario(name, &[]).runner().judge(Seed(1)).1), "{name}");
        let coverage = check_seeds(&RAFT.scenario(name, &[repair, ("expect", "Holds")]), 20);
        assert_eq!(coverage.exercised[property], 20, "{name}");
    }
}

fn explore(overrides: &[(&str, &str)], firings: u32, crashes: u16) -> ExploreResult {
    let plan = RAFT.scenario("small_election", overrides);
    let budgets = Budgets { crashes, firings: Some(firings), ..Budgets::default() };
    let network = Network::Multiset;
    let options = WorldOptions { budgets, network, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored
}

fn assert_exhausted(explored: ExploreResult, states: u32) {
    let report = explored.report;
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    assert_eq!(report.distinct, states);
}

#[test]
#[ignore = "slow"]
fn an_election_and_a_write_are_safe_in_every_interleaving() {
    assert_exhausted(explore(&[], 0, 0), 23_547);
    assert_exhausted(explore(&[("protocol.nodes", "2")], 2, 0), 38_510);
    assert_exhausted(explore(&[("protocol.nodes", "2")], 1, 1), 21_139);
}

#[test]
#[ignore = "slow"]
fn a_follower_that_applies_a_known_entry_is_not_taken_to_skip_it() {
    let arguments = "explore scenarios/raft/small_election.ron --network multiset --firings 3 \
                     --set protocol.nodes=2";
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.args(arguments.split(' ')).output().unwrap();
    let screen = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success() && screen.contains("exhausted"), "{screen}");
}

#[test]
#[ignore = "slow"]
fn exploration_finds_a_leader_missing_a_committed_entry_without_persistence() {
    let overrides = [("protocol.nodes", "2"), ("ablate", r#"["PersistEntries"]"#)];
    assert!(!explore(&overrides, 1, 2).report.violations.is_empty());
}
