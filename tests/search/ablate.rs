//! The `ablate` command: every step of two-phase commit is necessary, as the book's table shows.
//!
//! ```text
//!   splitbrain ablate two_phase_commit --vary protocol.presume=… --markdown ──▶ book/tables/
//!   an unnecessary step │ a scenario that already fails ──▶ exit code 1, with the reason
//! ```
//!
//! The book's table is compared byte for byte; `SPLITBRAIN_BLESS=1` regenerates it. The command's
//! counts are recomputed here by running the seeds one by one.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use serde_json::Value;
use splitbrain::{
    base::ids::Seed,
    checkers::Verdict,
    scenario::{
        load::{edit, load},
        registry::Registry,
    },
};
use std::{path::Path, process::Command};

const SWARM: &str = "scenarios/two_phase_commit/swarm.ron";
const WINDOW: &str = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
const TABLE: &str = "book/tables/ablate_two_phase_commit.md";
const HEADER: &str = "<!-- Written by a test from `splitbrain ablate two_phase_commit -n 250 --vary protocol.presume=Nothing,Abort,Commit,Mixed --markdown`. -->\n\n";

/// Runs `splitbrain ablate`, and returns its exit code, stdout and stderr.
fn ablate(arguments: &[&str]) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).arg("ablate").args(arguments);
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

fn usage_error(arguments: &[&str]) -> String {
    let (code, stdout, stderr) = ablate(arguments);
    assert_eq!(code, Some(2), "{arguments:?}: {stdout}{stderr}");
    assert_eq!(stdout, "", "{arguments:?}");
    stderr
}

#[test]
#[ignore = "slow"]
fn the_ablation_table_of_two_phase_commit_matches_the_book() {
    let vary = "protocol.presume=Nothing,Abort,Commit,Mixed";
    let (code, table, stderr) =
        ablate(&["two_phase_commit", "-n", "250", "--vary", vary, "--markdown"]);
    assert_eq!(code, Some(0), "{table}{stderr}");
    assert_eq!(table.matches("### ").count(), 4, "{table}");
    assert_eq!(
        table.matches("not in this variant").count(),
        3,
        "ForceCollecting is absent from two variants, and NewEpoch from one: {table}"
    );
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(TABLE);
    let table = format!("{HEADER}{table}");
    if std::env::var_os("SPLITBRAIN_BLESS").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &table).unwrap();
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(table == written, "{TABLE} is out of date; SPLITBRAIN_BLESS=1 regenerates it\n{table}");
}

/// Runs each seed with a protocol step disabled, and returns the seeds that violate `property`.
fn violating_seeds(step: &str, property: &str, seeds: u64) -> Vec<u64> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(SWARM);
    let sets = [("ablate".to_owned(), format!("[\"{step}\"]"))];
    let text = edit(&std::fs::read_to_string(path).unwrap(), &sets).unwrap();
    let plan = load(&Registry::built_in(), "swarm", &text).unwrap();
    let fails = |seed: &u64| {
        let (_, results) = plan.runner().judge(Seed(*seed));
        results.iter().any(|j| j.property == property && matches!(j.verdict, Verdict::Violated(_)))
    };
    (1..=seeds).filter(fails).collect()
}

#[test]
#[ignore = "slow"]
fn ablate_violation_counts_match_running_the_seeds_individually() {
    let steps = ["--step", "ForceDecision", "--step", "ForceOutcome"];
    let arguments = [&[SWARM, "-n", "60", "--format", "json"][..], &steps].concat();
    let (code, stdout, _) = ablate(&arguments);
    assert_eq!(code, Some(0));
    let document: Value = serde_json::from_str(&stdout).unwrap();
    let rows = document[0]["steps"].as_array().unwrap();
    let cases =
        [("ForceDecision", "atomic_commit.agreement"), ("ForceOutcome", "atomic_commit.stability")];
    assert_eq!(rows.len(), cases.len());
    for (row, (step, property)) in rows.iter().zip(cases) {
        let finds = violating_seeds(step, property, 60);
        assert!(finds.len() > 3, "{step}");
        assert_eq!((&row["step"], &row["guards"]), (&step.into(), &property.into()));
        assert_eq!(row["found"], finds.len());
        assert_eq!(row["first_seed"], finds[0].to_string());
    }
}

#[test]
fn ablate_exits_with_code_1_if_an_omitted_step_goes_undetected() {
    let (code, stdout, _) = ablate(&[SWARM, "-n", "3", "--step", "RestoreLocks"]);
    assert_eq!(code, Some(1));
    assert!(stdout.contains("omitting RestoreLocks went undetected"), "{stdout}");
    assert!(stdout.contains("MISSED"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn ablate_does_not_count_a_violation_of_another_property_as_detection() {
    let cases = [
        ("ForcePromise", "durability", "conservation"),
        ("ForceCollecting", "atomic_commit.agreement", "conservation"),
        ("ForceDecision", "atomic_commit.agreement", "conservation"),
    ];
    let only_the_other = |&(step, guarded, other): &(&'static str, &str, &str)| {
        let guarded = violating_seeds(step, guarded, 120);
        let others = violating_seeds(step, other, 120);
        others.into_iter().find(|seed| !guarded.contains(seed)).map(|seed| (step, seed))
    };
    let (step, seed) = cases.iter().find_map(only_the_other).unwrap();
    let arguments = [SWARM, "-n", "1", "--start", &seed.to_string(), "--step", step];
    let (code, stdout, _) = ablate(&arguments);
    assert_eq!(code, Some(1), "{stdout}");
    assert!(stdout.contains("conservation"), "{stdout}");
}

#[test]
fn ablate_exits_with_code_1_if_no_scenario_checks_the_guarded_property() {
    let checks = "checks=[AtomicCommit]";
    let (code, stdout, _) = ablate(&[SWARM, "-n", "20", "--set", checks, "--step", "ForcePromise"]);
    assert_eq!(code, Some(1));
    assert!(stdout.contains("which no scenario checks"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn ablate_exits_with_code_1_if_a_scenario_fails_with_no_step_omitted() {
    let broken = "ablate=[\"HoldLocks\"]";
    let (code, stdout, _) =
        ablate(&[SWARM, "-n", "20", "--set", broken, "--step", "AwaitEveryVote"]);
    assert_eq!(code, Some(1));
    assert!(stdout.contains("conservation is violated in"), "{stdout}");
    assert!(stdout.contains("(no step omitted)"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn ablate_lists_a_step_unused_by_the_protocol_variant_and_still_succeeds() {
    let abort = ["two_phase_commit", "--set", "protocol.presume=Abort", "-n", "20"];
    let steps = ["--step", "ForceCollecting", "--step", "HoldLocks"];
    let (code, stdout, stderr) = ablate(&[&abort[..], &steps].concat());
    assert_eq!(code, Some(0), "{stdout}{stderr}");
    assert!(stdout.contains("not in this variant"), "{stdout}");
    assert!(stdout.contains("caught    1 of 1 step\n"), "{stdout}");
    let (code, stdout, _) = ablate(&[&abort[..], &steps[..2]].concat());
    assert_eq!(code, Some(3), "expected exit code 3, as no step was tested: {stdout}");
}

#[test]
#[ignore = "slow"]
fn ablate_output_does_not_depend_on_thread_count_or_protocol_name_spelling() {
    let rest = ["-n", "40", "--step", "StayInDoubt", "--step", "ForcePromise"];
    let with = |name, jobs| {
        let (code, stdout, _) = ablate(&[&[name, "-j", jobs][..], &rest].concat());
        assert_eq!(code, Some(0), "{stdout}");
        stdout
    };
    let one = with("two_phase_commit", "1");
    assert_eq!(one, with("TwoPhaseCommit", "1"));
    assert_eq!(one, with("two_phase_commit", "2"));
    assert_eq!(one, with("two_phase_commit", "7"));
}

#[test]
#[ignore = "slow"]
fn ablate_shrinks_failures_with_the_shrink_flag() {
    let (code, stdout, _) =
        ablate(&[SWARM, "-n", "5", "--step", "HoldLocks", "--shrink", "--format", "jsonl"]);
    assert_eq!(code, Some(0), "{stdout}");
    let line: Value = serde_json::from_str(&stdout).unwrap();
    let shrunk = line["steps"][0]["shrunk"].as_str().unwrap();
    assert!(shrunk.contains("operation"), "{shrunk}");
}

#[test]
#[ignore = "slow"]
fn ablate_rejects_invalid_flags_with_a_reason() {
    let cases: &[(&[&str], &str)] = &[
        (&["two_phase_comit"], "did you mean `two_phase_commit`?"),
        (&["no_such_thing_at_all"], "neither a protocol nor a file"),
        (&["scenarios/none.ron"], "failed to read"),
        (&[SWARM, "--step", "ForceDecison"], "did you mean `ForceDecision`?"),
        (&[SWARM, "-n", "0"], "0 is not between 1 and"),
        (&[SWARM, "-j", "0"], "0 is not in"),
        (&[SWARM, "--start", "18446744073709551615"], "exceeds the largest seed"),
        (&[WINDOW], "omitting a step there proves nothing"),
        (&["two_phase_commit", SWARM], "either one protocol or scenario files"),
        (&[SWARM, "--set", "a"], "PATH=VALUE"),
        (&[SWARM, "--set", "protocol.presume=Abort", "--vary", "protocol.presume=Abort"], "both"),
        (&["two_phase_commit", "--set", "protocol.presume=Abor"], "Abort"),
        (&[SWARM, "--markdown", "--format", "json"], "cannot be used with"),
        (&[], "PROTOCOL|SCENARIO"),
    ];
    for (arguments, reason) in cases {
        let stderr = usage_error(arguments);
        assert!(stderr.contains(reason), "{arguments:?}: {stderr}");
    }
}
