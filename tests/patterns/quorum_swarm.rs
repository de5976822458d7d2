//! Quorum replication: the swarm of the ABD register.
//!
//! ```text
//!   swarm.ron × seeds ──▶ linearizable, exercised, each fault class effective
//! ```

use crate::pattern::{Pattern, assert_reach, check_seeds, swarm_seeds, violates};
use splitbrain::{base::ids::Seed, checkers::Verdict, engine::observe::trace::Recording};

const QUORUM: Pattern = Pattern { folder: "quorum" };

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

/// Few keys and heavy loss, so that replicas often miss both a delete and the next write.
#[test]
fn a_deleted_row_stays_deleted_with_purges_of_busy_keys() {
    for quorum in ["Strict", "Sloppy"] {
        let overrides = [
            ("protocol.quorum", quorum),
            ("protocol.read_repair", "Asynchronous"),
            ("network.loss", r#""20%""#),
            ("workload.keys", "3"),
            ("run", r#"(for: "6s", quiet_tail: "4s")"#),
        ];
        let seeds = swarm_seeds() / 2;
        let exercised = check_seeds(&QUORUM.scenario("swarm_purge", &overrides), seeds).exercised;
        assert_reach(exercised["stays_deleted"] > seeds / 2, format_args!("{exercised:?}"));
    }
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

#[test]
fn the_progress_check_exempts_a_node_that_stays_paused_in_the_quiet_tail() {
    let run = QUORUM.scenario("swarm_unrepaired", &[]).runner().run(Seed(309), Recording::Full);
    assert_eq!(run.waiting.len(), 1, "the paused replica has an unfinished read");
    let progress = run.judgements.iter().find(|result| result.property == "progress");
    assert_eq!(progress.map(|result| &result.verdict), Some(&Verdict::Holds));
}
