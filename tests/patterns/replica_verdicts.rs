//! The checks of stored state cover exactly the nodes that must have it.
//!
//! ```text
//!   missed every write ──▶ compared      never repaired ──▶ excluded      down for good ──▶ lost
//! ```

use crate::{
    amount::amount,
    pattern::{check_seeds, plan, scenario, violates},
};
use splitbrain::{
    base::ids::Seed, checkers::Verdict, engine::observe::trace::Recording, scenario::plan::Plan,
};
use std::{fs, process::Command};

/// Runs a seed with full tracing, and returns the message that describes the violation of
/// `property`. Panics if it is not violated.
fn violation_message(plan: &Plan, seed: u64, property: &str) -> String {
    let results = plan.runner().run(Seed(seed), Recording::Full).judgements;
    let result = results.into_iter().find(|result| result.property == property);
    match result.map(|result| result.verdict) {
        Some(Verdict::Violated(witness)) => witness.sentence,
        other => panic!("{property} is not violated: {other:?}"),
    }
}

/// Exports a run's event log as JSON lines, applies `edit` to each line, and returns what
/// `splitbrain judge` prints when it checks the edited log.
fn check_edited_export(name: &str, text: &str, edit: impl Fn(&str) -> String) -> String {
    let folder = format!("{}/export_{name}", env!("CARGO_TARGET_TMPDIR"));
    let splitbrain = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let output =
            command.current_dir(&folder).args(arguments).output().expect("the program starts");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    fs::create_dir_all(&folder).expect("the folder is writable");
    fs::write(format!("{folder}/s.ron"), text).expect("the folder is writable");
    splitbrain(&["run", "s.ron", "--export", "facts", "--out", "out"]);
    let facts = fs::read_to_string(format!("{folder}/out/s/1/facts.jsonl"))
        .expect("the facts were exported");
    let edited: String = facts.split_inclusive('\n').map(edit).collect();
    fs::write(format!("{folder}/edited.jsonl"), edited).expect("the folder is writable");
    splitbrain(&["judge", "edited.jsonl"])
}

const MISSES_EVERY_WRITE: &str = r#"Scenario(
    title: "t",
    protocol: Quorum(n: 3, resend: Never),
    network: (latency: Fixed("1ms")),
    workload: Requests([(at: "10ms", node: "r1", ask: Write(key: 0, value: 1))]),
    faults: [(id: "cut", when: At("0s"), do: Cut(groups: [Nodes(["r3"]), Rest], for: "1s"))],
    checks: [ReplicasAgree],
    run: (for: "3s", quiet_tail: "1500ms"),
)"#;

#[test]
fn a_replica_that_missed_every_write_violates_replica_agreement() {
    for checks in ["[ReplicasAgree]", r#"[ReplicasAgree(within: "500ms")]"#] {
        let plan = plan("missed", MISSES_EVERY_WRITE, &[("checks", checks)]);
        assert!(violation_message(&plan, 1, "replicas_agree").ends_with("but r3 holds no value"));
    }
}

#[test]
fn an_exported_log_records_which_nodes_are_replicas_and_which_never_recovered() {
    let missed = check_edited_export("missed", MISSES_EVERY_WRITE, str::to_owned);
    assert!(missed.contains("but r3 holds no value"), "{missed}");
    let never_repaired = MISSES_EVERY_WRITE
        .replace(r#"for: "1s""#, r#"for: "2s""#)
        .replace("checks:", r#"script: (otherwise: Calm, core: ["r1", "r2"]), checks:"#);
    let output = check_edited_export("unrepaired", &never_repaired, str::to_owned);
    assert!(
        output.contains("holds 1 key compared across replicas, without the unrepaired r3"),
        "{output}"
    );
}

#[test]
fn skipping_or_changing_a_raft_log_entry_violates_state_machine_safety() {
    let text = crate::pattern::text("raft/leader_crashes");
    let skipped = check_edited_export("skip", &text, |line| {
        let is_skipped = line.contains(r#""n2","states":{"EntryApplied":{"index":2,"#);
        if is_skipped { String::new() } else { line.to_owned() }
    });
    assert!(
        skipped.contains("state_machine_safety: n2 applied index 3 but skipped index 2"),
        "{skipped}"
    );
    let first = r#""EntryApplied":{"index":1,"term":1,"command":"#;
    let changed = check_edited_export("change", &text, |line| {
        line.replace(&format!("{first}-1"), &format!("{first}9"))
    });
    assert!(
        changed.contains("state_machine_safety: n0 appended entry 1 (term 1) with one"),
        "{changed}"
    );
}

#[test]
fn a_node_that_is_not_a_home_replica_need_not_store_the_key() {
    let overrides = [("protocol", "Quorum(n: 2, spares: 1, coordinators: 0, resend: Never)")];
    assert_eq!(
        check_seeds(&plan("spare", MISSES_EVERY_WRITE, &overrides), 5).exercised["replicas_agree"],
        5
    );
}

#[test]
#[ignore = "slow"]
fn the_replica_agreement_check_excludes_a_replica_that_was_never_repaired() {
    let early_tail = [("run.quiet_tail", r#""1900ms""#)];
    let results = scenario("quorum/swarm_siblings", &early_tail).runner().judge(Seed(2)).1;
    assert_eq!(results[0].verdict, Verdict::Holds);
    assert!(results[0].note.ends_with("without the unrepaired r1"), "{}", results[0].note);

    let seeds = amount(20, 300);
    check_seeds(&scenario("quorum/swarm_unrepaired", &[]), seeds).assert_exercised(3, seeds / 4);
}

#[test]
#[ignore = "slow"]
fn a_permanently_crashed_node_that_holds_balances_violates_conservation() {
    for (folder, property, node) in [
        ("two_phase_commit", "conservation", "p1"),
        ("locking", "conservation", "store"),
        ("saga_orchestration", "saga.balance", "payment"),
        ("saga_choreography", "saga.balance", "payment"),
    ] {
        let plan = scenario(&format!("{folder}/a_node_never_returns"), &[]);
        let message = violation_message(&plan, 1, property);
        assert!(message.contains(node) && message.ends_with("is permanently down"), "{message}");
    }
    let coordinator = scenario("two_phase_commit/coordinator_never_returns", &[]);
    assert!(!violates("conservation", &coordinator.runner().judge(Seed(1)).1));
}

#[test]
fn a_violation_is_confirmed_even_if_log_replay_reports_a_sibling_several_times() {
    let text = r#"Scenario(
        title: "t",
        protocol: MultiMaster(masters: 2, conflict: Siblings(Plain)),
        network: (latency: LogUniform("200us", "10ms"), loss: "3%", client: (latency: LogUniform("200us", "80ms"), loss: "10%")),
        workload: Rows(clients: 8, until: "1s", rate: "5/s", renames: "0%", reads: "20%", appends: "30%", keys: 4),
        patience: "400ms",
        clocks: (offset_max: "10s", drift_max: "200ppm"),
        faults: [
            (id: "f0", when: Times(count: (0, 4), within: ("0s", "1100ms")), do: Crash(node: Any, down: "1ms..300ms")),
            (id: "f1", when: Times(count: (0, 10), within: ("0s", "1100ms")), do: Pause(node: Any, for: "20ms..100ms")),
            (id: "f2", when: Times(count: (0, 2), within: ("0s", "1100ms")), do: StallDisk(node: Any, for: "20ms..400ms")),
            (id: "f3", when: Times(count: (0, 2), within: ("0s", "1100ms")), do: Cut(groups: [Clients, Rest], for: "50ms..300ms", held: Hold)),
            (id: "f4", when: Times(count: (0, 2), within: ("0s", "1100ms")), do: JumpClock(node: Any, by: "-1h")),
            (id: "f5", when: Times(count: (0, 2), within: ("0s", "1100ms")), do: JumpClock(node: Any, by: "+300ms")),
            (id: "f6", when: Times(count: (0, 3), within: ("0s", "1100ms")), do: BadDisk(node: Any, how: Lies, for: "500ms")),
            (id: "f7", when: Times(count: (0, 8), within: ("0s", "1100ms")), do: Crash(node: Any, down: "5ms")),
        ],
        budget: Unlimited,
        checks: [StrongConvergence, ReplicasAgree, ReplicasKeep, AdditionsKept, StaysDeleted, Progress],
        expect: ViolatesAll(["stays_deleted", ".."]),
        run: (for: "9s", quiet_tail: "7800ms"),
    )"#;
    let message = violation_message(&plan("siblings", text, &[]), 7_435_200, "stays_deleted");
    assert!(message.ends_with("stores it at the end of the run"), "{message}");
}

#[test]
#[ignore = "slow"]
fn a_deposed_primary_does_not_serve_a_session_token_from_a_later_term() {
    let path = "primary_replica/swarm_tokens_manual_failover";
    let unguarded = scenario(path, &[("ablate", r#"["HonourToken"]"#)]);
    assert!(violates("sessions.read_your_writes", &unguarded.runner().judge(Seed(16)).1));
    check_seeds(&scenario(path, &[]), amount(16, 200));
}

#[test]
fn a_deposed_primary_does_not_serve_a_session_token_that_only_its_successor_committed() {
    let plan = scenario("primary_replica/swarm_tokens_manual_failover", &[]);
    let results = plan.runner().judge(Seed(1546)).1;
    assert!(!violates("sessions.monotonic_reads", &results));
    assert!(!violates("sessions.read_your_writes", &results));
}

#[test]
fn a_restarted_replica_ignores_the_commit_index_in_a_delayed_duplicate_message() {
    let late = [("network.replay_after", r#"LogUniform("20ms", "500ms")"#)];
    let results =
        scenario("primary_replica/swarm_replacements", &late).runner().judge(Seed(5986)).1;
    assert!(!violates("staleness.time", &results));
    check_seeds(&scenario("primary_replica/swarm_late_duplicates", &[]), amount(5, 100));
}
