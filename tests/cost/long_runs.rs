//! `run` handles long runs in little memory, and explains the limits that it reaches.
//!
//! ```text
//!   plain run ══ the screen of a full recording        ulimit -d ──▶ the run still ends
//! ```
//!
//! The limit applies to allocated address space, which is at least the resident memory and does not
//! depend on the machine's load.

#![cfg(target_os = "linux")]

use std::process::Command;

struct Output {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

/// Runs a shipped scenario with overrides, in at most this much memory.
fn run_within(megabytes: u64, scenario: &str, sets: &[&str], flags: &[&str]) -> Output {
    let output = Command::new("sh")
        .args(["-c", &format!("ulimit -d {} && exec \"$@\"", megabytes * 1_000_000 / 1024), "sh"])
        .args([env!("CARGO_BIN_EXE_splitbrain"), "run", &format!("scenarios/{scenario}.ron")])
        .args(sets.iter().flat_map(|set| ["--set", set]))
        .args(flags)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("the shell starts");
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    Output {
        code: output.status.code(),
        stdout: text(&output.stdout),
        stderr: text(&output.stderr),
    }
}

#[test]
#[ignore = "slow"]
fn a_pruned_trace_gives_the_same_output_as_a_full_recording() {
    for scenario in ["two_phase_commit/swarm", "wal/swarm", "raft/swarm"] {
        let mut crashes = 0;
        for seed in ["1", "2", "3"] {
            // The crashes are early, so the outline is pruned several times after them.
            let faults = "faults=[(id: \"crashes\", when: Times(count: (3, 3), within: (\"0s\", \"3s\")), \
                          do: Crash(node: Any, down: \"50ms\"))]";
            let sets = [faults, "swarm=Off", "workload.until=30s", "run.for=32s"];
            let plain = run_within(1_000, scenario, &sets, &["--seed", seed]);
            let full =
                run_within(1_000, scenario, &sets, &["--seed", seed, "--verify-determinism"]);
            assert_eq!(plain.stdout, full.stdout, "{scenario}@{seed}");
            crashes += plain.stdout.matches(" crashed after step ").count();
        }
        assert!(crashes > 0, "{scenario} must report a crash in the middle of a handler");
    }
}

fn assert_event_sourcing_fits_in_memory(megabytes: u64, seconds: u64) {
    let workload =
        format!("workload=BankAccounts(clients: 2, rate: \"25/s\", until: \"{seconds}s\")");
    let run = format!("run=(for: \"{}s\")", seconds + 3);
    let sets = ["protocol=EventSourcing()", "network=()", &workload, &run];
    let output = run_within(megabytes, "event_sourcing/happy_path", &sets, &[]);
    assert_eq!(output.code, Some(0), "{}", output.stderr);
}

#[test]
#[ignore = "slow"]
fn one_minute_of_event_sourcing_fits_in_80_megabytes() {
    assert_event_sourcing_fits_in_memory(80, 60);
}

#[test]
#[ignore = "slow"]
fn ten_minutes_of_event_sourcing_fit_in_300_megabytes() {
    assert_event_sourcing_fits_in_memory(300, 600);
}

#[test]
#[ignore = "slow"]
fn ten_thousand_choreographed_orders_fit_in_300_megabytes() {
    let sets = ["workload.until=255s", "run.for=258s"];
    let output = run_within(300, "saga_choreography/happy_path", &sets, &["--format", "jsonl"]);
    assert_eq!(output.code, Some(0), "{}", output.stderr);
    let run: serde_json::Value =
        serde_json::from_str(&output.stdout).expect("the output is one line of JSON");
    assert!(run["counters"]["operations"]["invoked"].as_u64() >= Some(10_000), "{run}");
}

#[test]
#[ignore = "slow"]
fn too_many_in_flight_messages_stop_the_run_with_exit_code_3() {
    let copies = "faults=[(id: \"copies\", when: EachMessage(chance: \"100%\"), \
                  do: Duplicate(copies: 200))]";
    let output = run_within(1_000, "primary_replica/happy_path", &[copies], &[]);
    assert!(
        output.stderr.contains("more than 2000000 messages are in flight"),
        "{}",
        output.stderr
    );
    assert_eq!(output.code, Some(3));
}
