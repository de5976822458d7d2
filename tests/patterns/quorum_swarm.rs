//! Quorum replication: the swarm of the ABD register, and the required steps.
//!
//! ```text
//!   swarm.ron × seeds ──▶ linearizable, exercised, each fault class effective
//!   a scenario per step × seeds, the step omitted ──▶ its property is violated
//! ```
//!
//! Each omitted step has a control run: the same seeds must hold with the step kept. A step is
//! checked in a scenario in which nothing else masks its omission, as anti-entropy would.

use crate::pattern::{Pattern, assert_reach, check_seeds, swarm_seeds, violates};
use splitbrain::{base::ids::Seed, checkers::Verdict, engine::observe::trace::Recording};

const QUORUM: Pattern = Pattern { folder: "quorum", protocol: "Quorum" };

#[test]
fn an_abd_register_stays_linearizable_under_random_faults() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&QUORUM.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(3, seeds * 9 / 10).assert_effective(7, seeds / 20);
    coverage.assert_crashes_inside(seeds / 2, seeds / 10);
}

/// A delete writes a tombstone: a later read returns it or a newer value.
#[test]
fn an_abd_register_with_deletes_stays_linearizable() {
    let seeds = swarm_seeds();
    let rows = r#"Rows(clients: 3, think: "3ms", keys: 2, reads: "50%", deletes: "25%", renames: "0%", until: "700ms")"#;
    let overrides = [("workload", rows), ("checks", "[Linearizable, Sessions, Staleness(k: 1)]")];
    let coverage = check_seeds(&QUORUM.scenario("swarm", &overrides), seeds / 5);
    for property in ["linearizable", "sessions.read_your_writes", "staleness.versions"] {
        assert_reach(
            coverage.exercised[property] > seeds / 6,
            format_args!("{property}: {:?}", coverage.exercised),
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_deleted_row_stays_deleted_when_repair_comes_before_its_tombstone_expires() {
    let seeds = swarm_seeds();
    let plan = crate::pattern::scenario("incidents/a_deleted_row_returns_repaired", &[]);
    let exercised = check_seeds(&plan, seeds / 5).exercised;
    assert_reach(exercised["stays_deleted"] == seeds / 5, format_args!("{exercised:?}"));
}

#[test]
fn a_coordinator_with_a_wiped_disk_reuses_no_version_number() {
    let lost = r#"[(id: "lost_disk", when: Times(count: (1, 2), within: ("100ms", "900ms")), do: Crash(node: Any, down: "20ms..300ms", disk: Wipe))]"#;
    let overrides = [
        ("protocol", r#"Quorum(order: VersionVectors, anti_entropy: Every("50ms"))"#),
        ("clocks", "()"),
        ("workload.keys", "100"),
        ("faults", lost),
        ("swarm", "Off"),
        ("budget", "AtMost(unavailable: 65535, amnesia: 1)"),
        ("checks", "[ReplicasAgree, ReplicasKeep]"),
        ("run", r#"(for: "4s", quiet_tail: "2500ms")"#),
    ];
    check_seeds(&QUORUM.scenario("swarm", &overrides), swarm_seeds() / 10);
}

/// Returns the name of a scenario that fails when the protocol step `step` is disabled.
fn ablation_scenario(step: &str) -> &'static str {
    match step {
        "WriteBack" => "write_back_prevents_the_inversion",
        "CountHomesOnly" => "hints_do_not_count",
        "ReadRepair" => "read_repair_heals",
        "HandOver" | "AwaitTaken" | "ForceHint" => "hinted_handoff_heals",
        "Compare" => "anti_entropy_converges",
        "ForceNumber" | "KeepSiblings" => "siblings_are_kept",
        _ => "swarm",
    }
}

#[test]
#[ignore = "slow"]
fn omitting_any_protocol_step_violates_the_property_it_guards() {
    QUORUM.assert_every_step_is_necessary(ablation_scenario);
}

#[test]
#[ignore = "slow"]
fn reads_never_converge_if_replicas_do_not_compare_versions() {
    let plan = QUORUM.scenario("reads_converge", &[("ablate", "[\"Compare\"]")]);
    let mut runner = plan.runner();
    for seed in 1..=20 {
        let (_, results) = runner.judge(Seed(seed));
        assert!(violates("convergence", &results), "seed {seed}");
    }
}

/// Runs every scenario of the pattern with far more seeds than its demonstration needs.
#[test]
#[ignore = "slow"]
fn scenarios_violate_only_their_expected_properties_in_many_seeds() {
    QUORUM.assert_scenarios_violate_only_expected(swarm_seeds() / 10);
}

#[test]
fn the_progress_check_exempts_a_node_that_stays_paused_in_the_quiet_tail() {
    let run = QUORUM.scenario("swarm_unrepaired", &[]).runner().run(Seed(309), Recording::Full);
    assert_eq!(run.waiting.len(), 1, "the paused replica has an unfinished read");
    let progress = run.judgements.iter().find(|result| result.property == "progress");
    assert_eq!(progress.map(|result| &result.verdict), Some(&Verdict::Holds));
}
