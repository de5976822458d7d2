//! A guard fails while its bug exists, passes after the repair, and fails when the bug returns.
//!
//! ```text
//!   shrink --guard ──▶ guard.ron ──▶ sweep · run · check · merge · shrink · testing::Sweep
//! ```
//!
//! `laws::guards` states that rule for any bug. This file tests what the commands say about a guard.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod near;
mod pacing;

use crate::{
    programs::{Folder, assert_contains},
    repository::read_file,
};
use serde_json::Value;
use splitbrain::{prelude::Registry, testing::Sweep};
use std::process::Command;

const REPAIR: &str = "--set ablate=[]";

/// A folder with the scenario `s.ron`, and the guard `g.ron` of one of its runs.
struct Guarded(Folder);

impl Guarded {
    fn empty(name: &str) -> Self {
        Self(Folder::new(&format!("guard_{name}")))
    }

    fn of(name: &str, scenario: &str, seed_and_flags: &str) -> Self {
        let guarded = Self::empty(name);
        guarded
            .0
            .write("s.ron", &read_file(&format!("tests/command/guards/scenarios/{scenario}.ron")));
        guarded.expect(0, &format!("shrink s.ron@{seed_and_flags} --guard -o g.ron"));
        guarded
    }

    fn lost_decision(name: &str) -> Self {
        Self::of(name, "three_checks", "5")
    }

    #[track_caller]
    fn expect(&self, code: i32, line: &str) -> String {
        self.0.expect(code, &line.split(' ').collect::<Vec<_>>())
    }

    fn json(&self, line: &str) -> Value {
        let output = self.0.command(&line.split(' ').collect::<Vec<_>>()).output().unwrap();
        serde_json::from_slice::<Value>(&output.stdout).unwrap()[0].take()
    }

    fn edit(&self, old: &str, new: &str) {
        let text = self.0.read("g.ron");
        assert!(text.contains(old), "`{old}` is missing from:\n{text}");
        self.0.write("g.ron", &text.replace(old, new));
    }

    /// Makes the minimal run miss the bug, as a small change of the code can.
    fn spoil_minimal_run(&self) {
        self.edit(r#"node: "c", topic: 2)"#, r#"node: "c", topic: 99)"#);
    }
}

#[test]
#[ignore = "slow"]
fn a_guard_needs_only_its_own_property_once_the_bug_is_fixed() {
    let guarded = Guarded::lost_decision("repaired");
    assert_contains(&guarded.expect(1, "sweep g.ron"), &["its minimal run fails"]);
    guarded.edit("    ablate: [\"ForceDecision\"],\n", "");
    let screen = guarded.expect(0, "sweep g.ron -n 3 --violations-once");
    assert_contains(&screen, &["its minimal run passes; seed 5, which first failed, passes"]);
}

#[test]
fn a_guard_requires_no_other_violation_that_its_scenario_expected() {
    let guarded = Guarded::empty("second_violation");
    guarded.expect(0, "shrink two_phase_commit/unlogged_decision@1 --guard -o g.ron");
    guarded.expect(1, "sweep g.ron -n 3");
    guarded.expect(0, &format!("sweep g.ron -n 3 {REPAIR}"));
}

#[test]
fn a_guard_of_raft_passes_although_no_run_exercises_leader_completeness() {
    let guarded = Guarded::empty("raft");
    guarded.expect(0, "shrink raft/vote_not_persisted@1 --set expect=Holds --guard -o g.ron");
    guarded.expect(0, &format!("sweep g.ron -n 3 {REPAIR}"));
}

#[test]
#[ignore = "slow"]
fn a_minimal_run_that_ends_early_violates_no_other_liveness_property() {
    let guarded = Guarded::empty("short");
    let bug = r#"--set ablate=["MarkDeleted"] --keep linearizable"#;
    guarded.expect(0, &format!("shrink migration/swarm@3 {bug} --budget 400 --guard -o g.ron"));
    assert_contains(&guarded.expect(0, &format!("run g.ron {REPAIR} -v")), &["too short to judge"]);
    guarded.expect(0, &format!("sweep g.ron -n 1 {REPAIR}"));
}

#[test]
#[ignore = "slow"]
fn a_retry_that_hides_the_bug_from_the_minimal_run_does_not_pass_the_guard() {
    let guarded = Guarded::of("retry", "uncompensated_step", "1");
    let retry = "--set protocol.call.attempts_max=2";
    guarded.expect(0, &format!("run g.ron {retry}"));
    let screen = guarded.expect(1, &format!("sweep g.ron -n 3 {retry}"));
    assert_contains(&screen, &["seed 1, which first failed, fails again"]);
}

#[test]
#[ignore = "slow"]
fn every_sweep_runs_the_first_failing_seed_and_prints_a_command_that_repeats_it() {
    let guarded = Guarded::lost_decision("pinned");
    guarded.spoil_minimal_run();
    assert_contains(&guarded.expect(0, "run g.ron"), &["note: g.ron:", "crash_2"]);
    assert_contains(&guarded.expect(0, "run g.ron@5"), &["add --original"]);
    guarded.expect(0, "check g.ron");

    for seeds in ["-n 1", "--seeds 7,8", "-n 2 --start 1000"] {
        let failure = &guarded.json(&format!("sweep g.ron {seeds} -f json"))["failures"][0];
        let command = failure["reproduce"].as_str().unwrap();
        assert_eq!(command, "splitbrain run g.ron@5 --original");
    }
    let hash = |run: &str| guarded.json(&format!("run {run} -f json"))["trace_hash"].take();
    assert_eq!(hash("g.ron@5 --original"), hash("s.ron@5"));
    assert!(hash("s.ron@5").is_string());
}

#[test]
#[ignore = "slow"]
fn the_other_seeds_of_a_guard_are_those_of_its_scenario_also_under_chaos() {
    for (name, flag) in [("plain", ""), ("chaos", " --chaos"), ("aimed", " --chaos=aimed")] {
        let guarded = Guarded::lost_decision(&format!("seeds_{name}"));
        let found = guarded.json(&format!("sweep s.ron -n 20{flag} -f json"));
        let seed = found["failures"][0]["smallest_seed"].as_str().unwrap();
        guarded.expect(0, &format!("shrink s.ron@{seed}{flag} --budget 50 --guard -o h.ron"));
        let again = guarded.json("sweep h.ron --original -n 20 -f json");
        assert_eq!(again["counts"], found["counts"], "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn one_shard_reports_a_pinned_run_and_the_shards_merge() {
    let guarded = Guarded::lost_decision("shards");
    for (flags, code, failing) in [(String::new(), 1, 1), (format!(" {REPAIR}"), 0, 0)] {
        for shard in [1, 2] {
            let line = format!("sweep g.ron -n 65 --partition slice:{shard}/2 -f jsonl{flags}");
            let output = guarded.0.command(&line.split(' ').collect::<Vec<_>>()).output().unwrap();
            guarded.0.write(&format!("{shard}.jsonl"), &String::from_utf8(output.stdout).unwrap());
        }
        guarded.expect(code, "merge 1.jsonl 2.jsonl");
        assert_eq!(guarded.json("merge 1.jsonl 2.jsonl -f json")["counts"]["failing"], failing);
    }
}

#[test]
#[ignore = "slow"]
fn a_guard_whose_property_no_run_exercises_is_inconclusive() {
    let guarded = Guarded::lost_decision("unexercised");
    guarded
        .edit("property: \"atomic_commit.agreement\"", "property: \"atomic_commit.nontriviality\"");
    let screen = guarded.expect(3, &format!("sweep g.ron -n 3 {REPAIR}"));
    assert_contains(&screen, &["UNDECIDED", "atomic_commit.nontriviality"]);
}

#[test]
#[ignore = "slow"]
fn a_guard_of_a_guard_keeps_the_first_scenario() {
    let guarded = Guarded::lost_decision("twice");
    let tail = |file| guarded.0.read(file).split_once("    guard: ").unwrap().1.to_owned();
    for (run, file) in [("g.ron@1", "minimal.ron"), ("g.ron@5 --original", "original.ron")] {
        guarded.expect(0, &format!("shrink {run} --guard -o {file}"));
        assert_eq!(tail(file), tail("g.ron"), "{run}");
    }
}

#[test]
#[ignore = "slow"]
fn a_sweep_saves_a_guard_beside_each_shrunk_scenario() {
    let guarded = Guarded::lost_decision("artifacts");
    let screen = guarded.expect(1, "sweep s.ron --seeds 5 --artifacts kept");
    let file = screen.lines().find_map(|line| line.strip_prefix("guard     ")).unwrap();
    guarded.expect(1, &format!("sweep {file} -n 1"));
    guarded.expect(0, &format!("sweep {file} -n 3 {REPAIR}"));

    let screen = guarded.expect(1, "sweep s.ron --seeds 5 --shrink");
    let command = screen.lines().find_map(|line| line.strip_prefix("guard     splitbrain "));
    assert_contains(&guarded.expect(0, command.unwrap()), &["fails until the bug is fixed"]);
}

#[test]
#[ignore = "slow"]
fn a_test_in_rust_saves_and_sweeps_a_guard() {
    let registry = Registry::built_in();
    let scenario = read_file("tests/command/guards/scenarios/three_checks.ron");
    let error = Sweep::text(&registry, &scenario).seeds(5..=5).shrink(500).run().unwrap_err();
    let guard = error.failures()[0].shrunk().unwrap();
    let spoiled = guard.replace("topic: 2)", "topic: 99)");
    for (text, seed) in [(guard, 1), (&spoiled, 5)] {
        let error = Sweep::text(&registry, text).seeds(100..=100).run().unwrap_err();
        assert_eq!(error.failures()[0].seed(), seed);
        Sweep::text(&registry, text).seeds(1..=3).set("ablate", "[]").assert();
    }
}

#[test]
#[ignore = "slow"]
fn shrink_says_when_few_seeds_have_the_bug() {
    let guarded = Guarded::lost_decision("rare");
    let shrink = "shrink s.ron@5 --guard -o rare.ron --budget 6";
    assert_contains(&guarded.expect(0, shrink), &["only 1 of the first 6 seeds have this bug"]);
    assert!(!guarded.expect(0, "shrink s.ron@5 --guard -o common.ron").contains("note"));
}

#[test]
#[ignore = "slow"]
fn a_guard_of_a_counterexample_repeats_its_search() {
    let guarded = Guarded::lost_decision("explored");
    guarded.expect(1, "explore s.ron --operations 1 --crashes 2 -o path.ron");
    assert!(!guarded.expect(0, "shrink path.ron@1 --guard -o g.ron").contains("one schedule"));
    guarded.expect(1, "sweep g.ron -n 1");
    let repaired = guarded.expect(0, &format!("sweep g.ron -n 1 {REPAIR}"));
    assert_contains(&repaired, &["its search finds no violation in all"]);

    // The saved runs miss another bug of this kind, which the search reaches.
    let blind = "sweep g.ron -n 1 --set ablate=[\"ForcePromise\"]";
    let failure = guarded.json(&format!("{blind} -f json"));
    assert_eq!(failure["verdict"], "not_as_expected", "{failure}");
    let screen = guarded.expect(1, blind);
    let next = screen.lines().last().unwrap().split_once("splitbrain ").unwrap().1;
    assert!(next.starts_with("explore g.ron --original"), "{screen}");
    guarded.expect(1, &next.replace('\'', ""));
}

#[test]
#[ignore = "slow"]
fn a_weak_guard_gives_way_to_a_stronger_one_from_another_seed() {
    let guarded = Guarded::empty("stronger");
    let shrink =
        r#"shrink two_phase_commit/swarm@395 --set ablate=["RestoreLocks"] --guard -f json"#;
    let saved = |flags: &str| -> Value {
        serde_json::from_str(&guarded.expect(0, &format!("{shrink} {flags}"))).unwrap()
    };
    let strong = saved("-o g.ron");
    let text = guarded.0.read("g.ron");
    assert!(text.contains("seed: 395") && !text.contains("shrunk from seed 395"), "{text}");
    assert!(strong["near_runs_failing"].as_u64().unwrap() * 20 >= 250, "{strong}");
    guarded.expect(1, "sweep g.ron -n 1");
    guarded.expect(0, &format!("sweep g.ron -n 20 {REPAIR}"));

    // Without a budget for other seeds, it says that the guard is weak.
    let weak = saved("-o weak.ron --budget 300");
    assert!(weak["near_runs_failing"].as_u64().unwrap() * 20 < 250, "{weak}");
    assert!(weak["weakness"].is_string(), "{weak}");
}

#[test]
#[ignore = "slow"]
fn the_other_seeds_of_an_old_guard_use_the_current_models() {
    let guarded = Guarded::lost_decision("versions");
    let sweep = format!("sweep g.ron -n 2 {REPAIR}");
    assert!(!guarded.expect(0, &sweep).contains("of the models"));
    let text = guarded.0.read("g.ron");
    let line = text.lines().find(|line| line.trim_start().starts_with("version:")).unwrap();
    let current = line.trim_matches(|letter: char| !letter.is_ascii_digit());
    guarded.edit(line, "    version: 6,");
    let both = format!("keep version 6 of the models, and the other seeds use version {current}");
    assert_contains(&guarded.expect(0, &sweep), &[&both]);

    // Only the sweep's own seeds have a wiped disk.
    let wipes = "--set faults[0].do.disk=Wipe --set budget=Unlimited --set guard.seed=None";
    let screen = guarded.expect(1, &format!("sweep g.ron -n 200 {REPAIR} {wipes}"));
    assert_contains(&screen, &[&format!("--original --set version={current}")]);
}

#[test]
#[ignore = "slow"]
fn a_shrunk_run_and_its_guard_keep_the_cause_that_the_repair_removes() {
    let guarded = Guarded::empty("cause");
    guarded.0.write("s.ron", &read_file("tests/search/why/models/rot_without_checksum.ron"));
    assert!(!guarded.expect(0, "run s.ron@1").contains("Until the last batch is sealed"));
    guarded.expect(0, "shrink s.ron@1 --guard -o g.ron");
    guarded.expect(1, "sweep g.ron -n 100");
    let repaired = guarded.json(&format!("sweep g.ron -n 100 {REPAIR} -f json"));
    assert_eq!(repaired["failures"].as_array().unwrap().len(), 0, "{repaired}");
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn a_guard_stays_in_place_if_its_successor_cannot_be_written() {
    let guarded = Guarded::lost_decision("full_disk");
    guarded.0.write("g.ron", "old");
    let program = env!("CARGO_BIN_EXE_splitbrain");
    // One block holds the backup, but not the new guard.
    let line = r#"trap '' XFSZ; ulimit -f 1; "$0" shrink s.ron@5 --guard -o g.ron"#;
    let folder = guarded.0.command(&[]).get_current_dir().unwrap().to_owned();
    let output = Command::new("sh").args(["-c", line, program]).current_dir(&folder).output();
    assert_eq!(output.unwrap().status.code(), Some(2));
    assert_eq!(guarded.0.read("g.ron"), "old");
    assert!(!folder.join("g.ron.bak").exists());
}

#[test]
fn a_released_guard_keeps_its_verdicts_and_its_advice_completes_it() {
    let guarded = Guarded::empty("released");
    guarded.0.write("g.ron", &read_file("tests/released/b89f7f42/guards/lost_decision.ron"));
    guarded.expect(1, "sweep g.ron -n 2");
    let line = r#"guard: (property: "atomic_commit.agreement"),"#;
    assert_contains(&guarded.expect(3, &format!("sweep g.ron -n 2 {REPAIR}")), &[line]);

    guarded.edit("    expect: Holds,\n", &format!("    {line}\n"));
    guarded.expect(1, "sweep g.ron -n 2");
    guarded.expect(0, &format!("sweep g.ron -n 2 {REPAIR}"));
}

#[test]
#[ignore = "slow"]
fn a_mistake_in_a_guard_is_an_error_at_its_line() {
    let guarded = Guarded::lost_decision("mistakes");
    let valid = guarded.0.read("g.ron");
    for (old, new, message) in [
        (
            "property: \"atomic_commit.agreement",
            "property: \"atomic_commit.agremeent",
            "did you mean",
        ),
        ("seed: 5,", "seed: 5, ignores: [\"durabilty\"],", "did you mean `durability`"),
        ("original: (", "original: (ablate: [],", "`ablate` cannot differ"),
        ("rate: \"50/s\"", "rat: \"50/s\"", "did you mean `rate`"),
    ] {
        guarded.0.write("g.ron", &valid);
        guarded.edit(old, new);
        let line = valid.lines().position(|line| line.contains(old)).unwrap() + 1;
        for command in ["check g.ron", "sweep g.ron"] {
            assert_contains(&guarded.expect(2, command), &[message, &format!("g.ron:{line}:")]);
        }
    }
    assert_contains(&guarded.expect(2, "run s.ron --original"), &["remove the flag"]);
}

#[test]
#[ignore = "slow"]
fn a_minimal_run_that_does_not_load_is_a_gap_and_needs_a_seed_in_its_place() {
    let guarded = Guarded::lost_decision("unloadable");
    guarded.edit(r#"Deliver("Inquire")"#, r#"Deliver("Renamed")"#);
    assert_contains(&guarded.expect(1, "sweep g.ron -n 3"), &["seed 5, which first failed"]);
    let repaired = format!("sweep g.ron -n 3 {REPAIR}");
    assert_contains(&guarded.expect(0, &repaired), &["warning: g.ron:", "is skipped"]);
    let gaps = guarded.json(&format!("{repaired} -f json"))["gaps"].to_string();
    assert_contains(&gaps, &["minimal run is skipped"]);

    guarded.edit("seed: 5, ", "");
    assert_contains(&guarded.expect(3, &repaired), &["no seed is known to reach its bug"]);
    let registry = Registry::built_in();
    let test = Sweep::text(&registry, guarded.0.read("g.ron")).set("ablate", "[]").seeds(1..=3);
    assert_contains(&test.run().unwrap_err().to_string(), &["minimal run does not load"]);
}

#[test]
#[ignore = "slow"]
fn a_guard_does_not_pass_if_the_budget_of_its_original_skips_the_fault() {
    let guarded = Guarded::lost_decision("skipped_fault");
    guarded.spoil_minimal_run();
    guarded.edit("    original: (", "    original: (budget: AtMost(unavailable: 0, amnesia: 0),");
    assert_contains(&guarded.expect(3, "sweep g.ron -n 3"), &["the `budget` skipped it"]);
}

#[test]
#[ignore = "slow"]
fn a_search_for_a_boundary_begins_each_value_with_the_pinned_runs() {
    let guarded = Guarded::lost_decision("boundary");
    let search = "sweep g.ron --boundary network.loss=0%..1% --seeds 1";
    let [pinned, original] = ["", " --original"]
        .map(|flag| guarded.json(&format!("{search}{flag} -f json")).to_string());
    assert!(
        pinned.contains("not_as_expected") && !original.contains("not_as_expected"),
        "{pinned}"
    );
}
