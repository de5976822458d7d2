//! Saved files are keyed by the scenario's normalized path, and each output folder holds one run.
//!
//! ```text
//!   a/happy_path.ron  b/happy_path.ron ──▶ reports/…/happy_path/1 twice      alone: reports/happy_path/1
//!   failed.json · quarantine: as typed, with ./ and //, absolute, by a symlink ──▶ the same scenario
//!   fingerprints of the first release ──▶ still quarantined
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use serde_json::Value;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const HAPPY: &str = "scenarios/two_phase_commit/happy_path.ron";
const OTHER: &str = "scenarios/outbox/happy_path.ron";
const SWARM: &str = "scenarios/two_phase_commit/swarm.ron";

/// Runs `splitbrain`. Returns its exit code and its output.
fn call(arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout) + &text(output.stderr))
}

/// An empty folder for one test.
fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("kept").join(name);
    _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Returns the file names in a folder, except for the manifest `files.txt`.
fn files(folder: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name());
    entries.map(|name| name.into_string().unwrap()).filter(|name| name != "files.txt").collect()
}

#[test]
#[ignore = "slow"]
fn scenarios_with_the_same_name_get_separate_output_folders() {
    let out = folder("names");
    let output =
        call(&["run", "scenarios", "--export", "history", "--out", out.to_str().unwrap()]).1;
    let runs = output.lines().filter(|line| line.starts_with("reports ")).count();
    assert!(100 < runs, "{output}");
    assert_eq!(histories(&out), runs, "each run has its own history file");
    assert!(out.join("scenarios/outbox/happy_path/1/history.jsonl").exists());
    assert!(
        out.join("coordinator_dies_in_the_window/1/history.jsonl").exists(),
        "a unique scenario name needs no path prefix"
    );
}

/// Counts the `history.jsonl` files below a folder, recursively.
fn histories(folder: &Path) -> usize {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let counts = entries.map(|path| {
        if path.is_dir() { histories(&path) } else { usize::from(path.ends_with("history.jsonl")) }
    });
    counts.sum()
}

#[test]
#[ignore = "slow"]
fn a_new_run_replaces_old_report_files_and_keeps_user_files() {
    let run = |out: &Path, more: &[&str]| {
        let output = call(&[&["run", "--out", out.to_str().unwrap()], more].concat());
        assert_eq!(output.0, Some(0), "{}", output.1);
        files(&out.join("happy_path/1"))
    };
    let with = |mut files: BTreeSet<String>, more: &[&str]| {
        files.extend(more.iter().map(|&name| name.to_owned()));
        files
    };
    let [one, other] = [OTHER, HAPPY].map(|path| run(&folder("alone"), &[path, "--report"]));
    assert_ne!(one, other, "the two runs have different charts");
    let out = folder("runs");
    let home = out.join("happy_path/1");
    fs::create_dir_all(&home).unwrap();
    fs::write(home.join("notes.md"), "mine").unwrap();
    fs::write(home.join("saga_strips.svg"), "from before folders listed their files").unwrap();
    assert_eq!(run(&out, &[OTHER, "--report"]), with(one, &["notes.md"]));
    assert_eq!(run(&out, &[HAPPY, "--report"]), with(other.clone(), &["notes.md"]));
    let more = run(&out, &[&format!("./{HAPPY}"), "--export", "history,shiviz"]);
    let exports = ["notes.md", "history.jsonl", "shiviz.log"];
    assert_eq!(more, with(other, &exports), "the HTML report of the same run must be retained");
    let changed = run(&out, &[HAPPY, "--export", "shiviz", "--set", "network.loss=1%"]);
    assert_eq!(changed, with(BTreeSet::new(), &["notes.md", "shiviz.log"]));
}

#[test]
#[ignore = "slow"]
fn sweep_failed_finds_saved_seeds_for_any_spelling_of_the_scenario_path() {
    let out = folder("failed");
    let broken = ["--set", "ablate=[\"ForceDecision\"]", "-f", "json", "--out"];
    let sweep = |scenario: &str, more: &[&str]| {
        let all = [&["sweep", scenario], &broken[..], &[out.to_str().unwrap()], more].concat();
        let (code, output) = call(&all);
        assert_eq!(code, Some(1), "{scenario}: {output}");
        let object: Value = serde_json::from_str(&output).unwrap();
        object[0]["counts"]["seeds"].as_u64().unwrap()
    };
    sweep(&format!("./{SWARM}"), &["-n", "300"]);
    let failed = sweep(SWARM, &["--failed"]);
    assert!(0 < failed && failed < 300);
    let root = env!("CARGO_MANIFEST_DIR");
    let mut typed = vec![SWARM.replace('/', "//"), format!("{root}/{SWARM}")];
    typed.push(format!("scenarios/../{SWARM}"));
    #[cfg(unix)]
    {
        let link = out.join("link.ron");
        std::os::unix::fs::symlink(format!("{root}/{SWARM}"), &link).unwrap();
        typed.push(link.to_str().unwrap().to_owned());
    }
    for scenario in typed {
        assert_eq!(sweep(&scenario, &["--failed"]), failed, "{scenario}");
    }
    let kept = fs::read_to_string(out.join("failed.json")).unwrap();
    assert_eq!(kept.matches("swarm.ron").count(), 1, "{kept}");
    // The first release saved the path without normalizing it.
    fs::write(out.join("failed.json"), kept.replace(SWARM, &format!("./{SWARM}"))).unwrap();
    assert_eq!(sweep(SWARM, &["--failed"]), failed);
}

#[test]
#[ignore = "slow"]
fn a_quarantine_file_from_the_first_release_still_matches_its_failures() {
    let out = folder("released");
    let arguments = [
        "sweep",
        "scenarios",
        "-n",
        "3",
        "--set",
        "expect=Holds",
        "--config",
        "tests/released/quarantine.ron",
        "--today",
        "2026-12-31",
        "-f",
        "json",
        "--out",
        out.to_str().unwrap(),
    ];
    let output = call(&arguments).1;
    let sweeps: Value = serde_json::from_str(output.lines().next().unwrap()).unwrap();
    let quarantine = include_str!("../released/quarantine.ron");
    let is_older =
        |sweep: &&Value| quarantine.contains(sweep["head"]["scenario"].as_str().unwrap());
    let mut known = 0;
    for sweep in sweeps.as_array().unwrap().iter().filter(is_older) {
        for failure in sweep["failures"].as_array().unwrap() {
            let scenario = &sweep["head"]["scenario"];
            assert!(
                failure["quarantined_until"].is_string(),
                "{scenario}: {failure}\nA released fingerprint must still match: see \
                 src/search/fingerprint/released.tsv. Is it a failure of another kind?"
            );
            known += 1;
        }
    }
    assert!(80 < known, "expected over 80 quarantined failures, got {known}");
}
