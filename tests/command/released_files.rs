//! Released shards, quarantines, exports, checkpoints, guards and findings keep their results.
//!
//! The files are in `tests/released/COMMIT`, and are never regenerated. The quarantine and the
//! checkpoint of 3c5fa986 also stand for d3be1a48, which has the same fingerprints and writes the same
//! checkpoint. `released_runs.rs` tests recordings and shrunk scenarios, and
//! `tests/server/test_released.py` the files that need Python or PostgreSQL.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::released_runs::Folder;
use serde_json::{Value, json};

/// Runs a command that must exit with `code`, and returns the array that it prints as JSON.
fn results(folder: &Folder, code: i32, command: &str) -> Vec<Value> {
    let arguments: Vec<&str> = command.split(' ').chain(["-f", "json"]).collect();
    let (stdout, _) = folder.call(code, &arguments);
    serde_json::from_str(&stdout).unwrap()
}

/// Returns two fields of each object, as an array of pairs.
fn pairs(objects: &[Value], first: &str, second: &str) -> Value {
    objects.iter().map(|object| json!([object[first], object[second]])).collect()
}

#[test]
#[ignore = "slow"]
fn a_released_shard_merges_with_a_new_one_into_the_result_of_the_whole_sweep() {
    assert_shard_merges("3c5fa986");
    assert_shard_merges("d3be1a48");
    assert_shard_merges("b89f7f42");
    assert_shard_merges("0a82f008");
    assert_shard_merges("73b930af");
}

#[test]
fn the_exemptions_in_a_released_shard_still_apply_after_merging() {
    let folder = Folder::new("exempt").with_released("b89f7f42/sweep");
    let second_half = "sweep exempt.ron -n 260 --partition slice:2/2 -f jsonl";
    let (shard, _) = folder.call(0, &second_half.split(' ').collect::<Vec<_>>());
    folder.write("exempt_2_of_2.jsonl", &shard);

    let merged = &results(&folder, 0, "merge exempt_1_of_2.jsonl exempt_2_of_2.jsonl")[0];

    let exempt = merged["not_applicable"].as_array().unwrap().iter().map(|it| &it["property"]);
    assert_eq!(exempt.collect::<Vec<_>>(), ["atomic_commit.stability", "durability"]);
}

/// The scenario states the release's `version`, so this also pins the faults that aimed chaos draws
/// for the shard's 64 seeds.
fn assert_shard_merges(release: &str) {
    let folder = Folder::new("shard").with_released(&format!("{release}/sweep"));
    let sweep = "sweep orders.ron -n 65 --chaos=aimed";
    let second_half = format!("{sweep} --partition slice:2/2 -f jsonl");
    let (shard, _) = folder.call(0, &second_half.split(' ').collect::<Vec<_>>());
    folder.write("shard_2_of_2.jsonl", &shard);

    let merged = &results(&folder, 1, "merge shard_1_of_2.jsonl shard_2_of_2.jsonl")[0];
    let whole = &results(&folder, 1, sweep)[0];

    assert_eq!(merged["ending"], "complete");
    for count in ["seeds", "failing", "hashes"] {
        assert_eq!(merged["counts"][count], whole["counts"][count], "{count}");
    }
    assert_eq!(merged["counts"]["hashes"], "31f215976c22188486418920fccbca8b");

    let failures =
        |report: &Value| pairs(report["failures"].as_array().unwrap(), "fingerprint", "seeds");
    assert_eq!(failures(merged), failures(whole));
}

#[test]
fn a_quarantine_of_released_fingerprints_still_matches_their_failures() {
    let folder = Folder::new("quarantine").with_released("3c5fa986/sweep");
    let sweep = "sweep orders.ron -n 8 --chaos=aimed --config quarantine.ron --today 2026-12-31";

    let report = &results(&folder, 0, sweep)[0];

    assert_eq!(
        pairs(report["failures"].as_array().unwrap(), "fingerprint", "quarantined_until"),
        json!([
            ["rules.invoiced/68afa4", "2030-12-31"],
            ["rules.invoiced_once/540a74", "2030-12-31"]
        ])
    );
}

/// The scenarios state no version, so a correction of their models must keep these fingerprints.
#[test]
fn a_released_quarantine_still_matches_the_failures_of_the_core_protocols() {
    let folder = Folder::new("quarantine_of_protocols").with_released("73b930af/quarantine");
    for (scenario, fingerprints) in [
        ("quorum", vec!["linearizable/a2c4c5"]),
        ("saga_choreography", vec!["rules.paid_or_released/0716aa", "saga.termination/d1b453"]),
        ("saga_orchestration", vec!["saga.balance/7d1f47", "saga.termination/d1b453"]),
        ("two_phase_commit", vec!["atomic_commit.agreement/888997", "conservation/f97088"]),
        ("wal", vec!["recovery.acknowledged/a2cf31"]),
    ] {
        let sweep = format!("sweep {scenario}.ron -n 2 --config quarantine.ron --today 2026-12-31");

        let report = &results(&folder, 0, &sweep)[0];

        let expected: Value = fingerprints.iter().map(|it| json!([it, "2030-12-31"])).collect();
        let failures = report["failures"].as_array().unwrap();
        assert_eq!(pairs(failures, "fingerprint", "quarantined_until"), expected, "{scenario}");
    }
}

#[test]
fn released_exports_keep_their_verdicts() {
    assert_exports_keep_verdicts("3c5fa986", "not_exercised");
    assert_exports_keep_verdicts("d3be1a48", "holds");
}

/// The releases exported the facts of different scenarios, which differ in one verdict.
fn assert_exports_keep_verdicts(release: &str, no_orphans: &str) {
    let folder = Folder::new("exports").with_released(&format!("{release}/exports"));
    let verdicts = |command| pairs(&results(&folder, 1, command), "property", "verdict");

    assert_eq!(verdicts("judge history.jsonl"), json!([["linearizable", "violated"]]));
    assert_eq!(
        verdicts("judge events.jsonl --rules rules.ron"),
        json!([["rules.charged_once", "violated"]])
    );
    assert_eq!(
        verdicts("judge facts.jsonl"),
        json!([
            ["end_to_end.writes_kept", "holds"],
            ["end_to_end.events_delivered", "violated"],
            ["end_to_end.no_orphans", no_orphans],
        ])
    );
}

#[test]
fn the_released_exports_of_version_7_keep_their_verdicts() {
    let folder = Folder::new("exports_of_version_7").with_released("73b930af/exports");
    for (command, property) in [
        ("judge history.jsonl", "linearizable"),
        ("judge events.jsonl --rules rules.ron", "rules.invoiced_once"),
        ("judge facts.jsonl", "end_to_end.writes_kept"),
    ] {
        let verdicts = pairs(&results(&folder, 1, command), "property", "verdict");
        assert_eq!(verdicts, json!([[property, "violated"]]), "{command}");
    }
}

#[test]
fn a_released_checkpoint_resumes_and_reaches_every_state() {
    let folder = Folder::new("checkpoint").with_released("3c5fa986/checkpoint");
    let explore = "explore transfer.ron --crashes 1 --checkpoint transfer.checkpoint -f json";

    let (stdout, stderr) = folder.call(0, &explore.split(' ').collect::<Vec<_>>());

    assert!(stderr.contains("resuming from 40 saved states"), "{stderr}");
    let report = &serde_json::from_str::<Value>(&stdout).unwrap()[0];
    assert_eq!(report["end"], "exhausted");
    assert_eq!(report["distinct"], 3227);
    assert_eq!(report["generated"], 26507);
}

#[test]
fn a_released_checkpoint_cannot_pass_a_protocol_with_files() {
    let folder = Folder::new("checkpoint_of_files").with_released("d3be1a48/checkpoint");
    let explore = "explore log.ron --operations 1 --crashes 1";
    folder.call(0, &explore.split(' ').collect::<Vec<_>>());

    let resume = format!("{explore} --checkpoint log.checkpoint");
    let (_, stderr) = folder.call(3, &resume.split(' ').collect::<Vec<_>>());

    assert!(stderr.contains("resuming from") && stderr.contains("fewer crash images"), "{stderr}");
}

/// Release b89f7f42 saved both searches after 20 states. Its model gave each request one receiver.
#[test]
fn a_released_checkpoint_finds_a_violation_but_passes_only_without_the_other_receivers() {
    let folder = Folder::new("checkpoint_of_receivers").with_released("b89f7f42/checkpoint");
    let call = |code, line: &str| {
        let (stdout, stderr) = folder.call(code, &line.split(' ').collect::<Vec<_>>());
        assert!(stderr.contains("resuming from") && !stderr.contains("restarting"), "{stderr}");
        stdout
    };
    let resume = "explore register.ron --operations 2 --firings 0 --checkpoint register.checkpoint";

    // This saves the search in the current format, which must remember what its model lacks.
    call(3, &format!("{resume} --max-states 22"));
    let screen = call(3, resume);
    assert!(screen.contains("exhausted") && screen.contains("--leave-out receivers"), "{screen}");
    call(0, &format!("{resume} --leave-out receivers,sessions"));

    call(1, "explore flawed.ron --crashes 1 --checkpoint flawed.checkpoint");
}

/// Release 0a82f008 saved the search after 20 states, with what it covers.
#[test]
fn a_released_checkpoint_of_format_3_resumes_and_reaches_the_states_of_a_new_search() {
    let folder = Folder::new("checkpoint_of_coverage").with_released("0a82f008/checkpoint");
    let explore = "explore register.ron --operations 2 --firings 0";
    let resume = format!("{explore} --checkpoint register.checkpoint -f json");

    let (stdout, stderr) = folder.call(0, &resume.split(' ').collect::<Vec<_>>());

    assert!(stderr.contains("resuming from") && !stderr.contains("restarting"), "{stderr}");
    let resumed = &serde_json::from_str::<Value>(&stdout).unwrap()[0];
    assert_eq!(resumed["end"], "exhausted");
    assert_eq!(resumed["distinct"], results(&folder, 0, explore)[0]["distinct"]);
}

/// A checkpoint's id hashes the options of its search. Each option differs from its default in one of
/// these searches.
#[test]
fn released_checkpoints_resume_with_the_options_that_saved_them() {
    let folder = Folder::new("checkpoints_with_options").with_released("73b930af/checkpoint");
    let multiset = "--network multiset --loss 1 --duplicate 2 --firings 0 --operations 2 --seed 3";
    let ordered = "--timers ordered --crashes 1 --firings 2 --seed 5";
    for (scenario, options, checkpoint, code, states) in [
        ("register", multiset, "register", 0, 687),
        ("transfer", ordered, "transfer", 0, 2243),
        // A search without checks is inconclusive.
        ("transfer", "--no-checks --firings 1", "unchecked", 3, 41),
    ] {
        let resume = format!(
            "explore {scenario}.ron {options} --checkpoint {checkpoint}.checkpoint -f json"
        );

        let (stdout, stderr) = folder.call(code, &resume.split(' ').collect::<Vec<_>>());

        assert!(stderr.contains("resuming from") && !stderr.contains("restarting"), "{stderr}");
        let report = &serde_json::from_str::<Value>(&stdout).unwrap()[0];
        assert_eq!(report["end"], "exhausted", "{checkpoint}");
        assert_eq!(report["distinct"], states, "{checkpoint}");
    }
}

#[test]
fn a_released_guard_fails_with_its_bug_and_passes_after_the_repair() {
    let folder = Folder::new("guard").with_released("0a82f008/guards");

    let (stdout, _) = folder.call(1, &["sweep", "lost_decision.ron", "-n", "2"]);
    assert!(stdout.contains("atomic_commit.agreement"), "{stdout}");

    folder.call(0, &["sweep", "lost_decision.ron", "-n", "2", "--set", "ablate=[]"]);
}

/// `allow_unexercised.ron` is the same guard with that field, which must not hide the bug.
#[test]
fn a_released_guard_with_near_runs_fails_with_its_bug() {
    let folder = Folder::new("guard_with_near_runs").with_released("73b930af/guards");
    for guard in ["lost_decision.ron", "allow_unexercised.ron"] {
        let (stdout, _) = folder.call(1, &["sweep", guard, "-n", "2"]);
        assert!(stdout.contains("atomic_commit.agreement/888997"), "{stdout}");
    }
}

#[test]
fn a_released_recording_of_a_near_run_replays() {
    let folder = Folder::new("near_run").with_released("73b930af/guards");

    let (stdout, _) = folder.call(0, &["replay", "near.run", "-f", "jsonl"]);

    assert_eq!(serde_json::from_str::<Value>(&stdout).unwrap()["same"], true, "{stdout}");
}

/// The shard is from a sweep after the repair. It has all four seeds, and half of the near runs.
#[test]
fn a_released_shard_of_a_guard_merges_with_its_near_runs() {
    let folder = Folder::new("shard_of_guard").with_released("73b930af/guards");
    let second_half = "sweep lost_decision.ron -n 4 --set ablate=[] --partition slice:2/2 -f jsonl";
    let merge = "merge shard_1_of_2.jsonl shard_2_of_2.jsonl";

    // Today's seeds of a guard use other models, so they are not the rest of that sweep.
    let (shard, _) = folder.call(0, &second_half.split(' ').collect::<Vec<_>>());
    folder.write("shard_2_of_2.jsonl", &shard);
    folder.call(2, &merge.split(' ').collect::<Vec<_>>());

    // The release used the guard's version without an override.
    let saved_version = format!("{second_half} --set version=7");
    let (shard, _) = folder.call(0, &saved_version.split(' ').collect::<Vec<_>>());
    folder.write("shard_2_of_2.jsonl", &shard.replace(r#",["version","7"]"#, ""));
    let merged = &results(&folder, 0, merge)[0];

    assert_eq!(merged["ending"], "complete");
    assert_eq!(merged["counts"]["hashes"], "3cb9a9ca729541b2177c64d63387adf8");
    assert_eq!(merged["guard"]["near_runs"], 48);
}

/// The files are the scenario of `new servers` and its guard. A seed of `Servers` can change with any
/// release, so they only have to load.
#[test]
fn a_released_scenario_and_guard_of_servers_load() {
    let folder = Folder::new("servers").with_released("73b930af/servers");

    folder.call(0, &["check", "store.ron", "guard.ron"]);
    folder.call(0, &["check", "guard.ron", "--original"]);
}

/// Each driver has a planted bug. A recording has kills and power failures, and its driver has one
/// thread, because the order of several can change when a program is rebuilt.
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod engine {
    use super::{Folder, Value};
    use std::{fs, process::Command};

    fn assert_replays(folder: &Folder, recording: &str, program: &str) {
        let (stdout, _) =
            folder.call(0, &["replay", recording, "-f", "jsonl", "--program", program]);
        assert_eq!(serde_json::from_str::<Value>(&stdout).unwrap()["same"], true, "{stdout}");
    }

    /// Sweeps a guard, which must exit with `code`. Returns its output.
    fn sweep(folder: &Folder, code: i32, guard: &str, program: &str) -> String {
        folder.call(code, &["sweep", guard, "-n", "3", "--program", program]).0
    }

    fn compile(folder: &Folder, driver: &str) {
        let mut compiler = Command::new("cc");
        compiler.current_dir(folder.path()).args(["-o", driver]).arg(format!("{driver}.c"));
        assert!(compiler.status().unwrap().success());
    }

    /// The driver of 73b930af calls `syncfs`, so that its recording differs in version 6.
    #[test]
    #[ignore = "slow"]
    fn the_released_recording_and_guard_of_a_driver_in_c_keep_their_results() {
        for files in ["0a82f008/engine", "73b930af/engine"] {
            let folder = Folder::new("engine_in_c").with_released(files);
            compile(&folder, "journal");

            assert_replays(&folder, "journal.run", "./journal");

            let screen = sweep(&folder, 1, "journal_guard.ron", "./journal");
            assert!(screen.contains("stable_recovery"), "{screen}");
            sweep(&folder, 0, "journal_guard.ron", "./journal repaired");
        }
    }

    /// This driver has no C library, so that no compiler changes the order of its threads.
    #[test]
    fn the_released_recording_of_a_driver_with_threads_and_sockets_keeps_its_order() {
        let folder = Folder::new("engine_with_sockets").with_released("73b930af/engine");
        let mut compiler = Command::new("cc");
        compiler.current_dir(folder.path()).args(["-static", "-nostdlib", "-fno-stack-protector"]);
        assert!(compiler.args(["-o", "relay", "relay.c"]).status().unwrap().success());

        assert_replays(&folder, "relay.run", "./relay");
    }

    #[test]
    #[ignore = "slow"]
    fn the_released_guard_of_a_driver_with_threads_keeps_its_results() {
        let folder = Folder::new("engine_with_threads").with_released("73b930af/engine");
        compile(&folder, "threads");

        let screen = sweep(&folder, 1, "threads_guard.ron", "./threads");
        assert!(screen.contains("crash_consistency"), "{screen}");
        sweep(&folder, 0, "threads_guard.ron", "./threads repaired");
    }

    #[test]
    #[ignore = "slow, and needs Python"]
    fn the_released_recording_and_guard_of_a_driver_in_python_keep_their_results() {
        for files in ["0a82f008/engine", "73b930af/engine"] {
            let folder = Folder::new("engine_in_python").with_released(files);

            assert_replays(&folder, "store.run", "python3 store.py");

            let screen = sweep(&folder, 1, "store_guard.ron", "python3 store.py");
            assert!(screen.contains("crash_consistency"), "{screen}");

            let driver = fs::read_to_string(folder.path().join("store.py")).unwrap();
            folder.write("store.py", &driver.replace("# self.file.truncate", "self.file.truncate"));
            sweep(&folder, 0, "store_guard.ron", "python3 store.py");
        }
    }
}

/// `race --output` wrote `finding.ron`, and `finding.run` is the release's recording of it.
#[test]
fn a_released_finding_of_race_keeps_its_violation_and_its_recording() {
    let folder = Folder::new("finding").with_released("d3be1a48/race");

    // The file expects the violation. It states no version, so it follows the current models.
    let (stdout, _) = folder.call(0, &["run", "finding.ron"]);
    assert!(stdout.contains("VIOLATED  serial"), "{stdout}");

    let (stdout, _) = folder.call(0, &["replay", "finding.run", "-f", "jsonl"]);
    assert_eq!(serde_json::from_str::<Value>(&stdout).unwrap()["same"], true, "{stdout}");
}

#[test]
fn a_released_schedule_of_race_still_names_its_finding() {
    let folder = Folder::new("schedule").with_released("d3be1a48/race");
    let race = ["race", "points.ron", "--schedule", "1,1@shop.award:1:1", "-f", "json"];

    let (stdout, _) = folder.call(1, &race);

    let report: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(report["schema"], "splitbrain.race/1");
    assert_eq!(
        pairs(report["findings"].as_array().unwrap(), "property", "accepted_by"),
        json!([["serial", { "ignore": ["members.points"] }]])
    );
}
