//! Primary and replicas: the swarm.
//!
//! ```text
//!   swarm.ron × seeds ──▶ every property holds and is exercised; every fault has an effect
//!   incidents × seeds ──▶ the expected violation, and none with the repair
//! ```

use crate::pattern::{Pattern, assert_reach, check_seeds, swarm_seeds, violates};
use splitbrain::{
    base::ids::Seed,
    engine::{events::operations::OpOutcome, observe::trace::Recording},
};

const REPLICAS: Pattern = Pattern { folder: "primary_replica" };

#[test]
#[ignore = "slow"]
fn no_acknowledged_write_is_lost_and_no_term_has_two_primaries() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&REPLICAS.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(6, seeds / 10).assert_effective(7, seeds / 10);
}

#[test]
fn a_delayed_message_sent_before_a_crash_is_not_accepted_as_a_lease_or_heartbeat() {
    let coverage = check_seeds(&REPLICAS.scenario("an_old_response_is_no_lease", &[]), 3);
    assert_eq!(coverage.exercised["linearizable"], 3);
    let seeds = swarm_seeds() / 5;
    let coverage = check_seeds(&REPLICAS.scenario("late_copies_keep_no_primary_alive", &[]), seeds);
    assert_eq!(coverage.exercised["one_primary"], seeds, "in each seed another node takes over");
}

#[test]
fn a_primary_refuses_the_token_of_a_write_that_it_has_lost() {
    const WRITE_THEN_READ: &str = r#"Requests([
        (at: "100ms", node: "n1", ask: Write(key: 0, value: 1)),
        (at: "400ms", node: "n1", ask: Read(key: 0)),
    ])"#;
    const WIPE: &str = r#"[
        (id: "wiped", when: At("200ms"), do: Crash(node: Node("n1"), down: "10ms", disk: Wipe)),
    ]"#;
    for failover in ["Never", MONITORS] {
        let protocol = format!("PrimaryReplica(reads: Token, failover: {failover})");
        let sets = [("protocol", &*protocol), ("workload", WRITE_THEN_READ), ("faults", WIPE)];

        let plan = REPLICAS.scenario("disks_that_forget", &sets);
        let run = plan.runner().run(Seed(1), Recording::Full);
        assert!(!violates("progress", &run.judgements), "{failover}");
        assert!(matches!(run.history[1].ending, Some((_, OpOutcome::NotDone))), "{failover}");

        let plan =
            REPLICAS.scenario("disks_that_forget", &[&sets[..], &[("version", "4")]].concat());
        assert!(violates("progress", &plan.runner().judge(Seed(1)).1), "{failover} in version 4");
    }
}

/// A scenario, the property that it violates, and the repair.
type Repair = (&'static str, &'static str, &'static [(&'static str, &'static str)]);

const SEMI: (&str, &str) = ("protocol.replication", "SemiSynchronous");
const MONITORS: &str = r#"Monitors(count: 3, silence: "60ms", lease: "40ms")"#;
const REPAIRS: [Repair; 6] = [
    ("a_lock_is_granted_twice", "linearizable", &[SEMI]),
    ("an_old_primary_acknowledges_after_the_election", "takeover.acknowledged", &[SEMI]),
    ("an_empty_replacement_answers_reads", "staleness.time", &[("ablate", "[]")]),
    ("an_asynchronous_failover_loses_the_lag", "takeover.acknowledged", &[SEMI]),
    ("a_deposed_primary_answers_reads", "linearizable", &[("protocol.failover", MONITORS)]),
    (
        "a_replica_is_behind_its_reader",
        "sessions.monotonic_reads",
        &[("protocol.reads", "Token"), ("checks", "[Sessions, ReplicasAgree, Progress]")],
    ),
];

#[test]
#[ignore = "slow"]
fn each_replication_incident_fails_without_its_repair_and_passes_with_it() {
    let seeds = swarm_seeds();
    for (name, property, repair) in REPAIRS {
        let plan = REPLICAS.scenario(name, &[]);
        let mut broken = plan.runner();
        assert!(violates(property, &broken.judge(Seed(1)).1), "{name}");
        let repaired = [repair, &[("expect", "Holds")]].concat();
        let coverage = check_seeds(&REPLICAS.scenario(name, &repaired), seeds / 5);
        assert_reach(
            coverage.exercised[property] > seeds / 20,
            format_args!("{name}: {:?}", coverage.exercised),
        );
    }
}
