//! Recordings and shrunk scenarios keep reproducing what they saved, and state a version.
//!
//! Release 3e164f3c wrote the files in `tests/released/runs`, and each later one those in
//! `tests/released/COMMIT/runs`, so none of them is ever regenerated. Each `shrunk.json` holds the
//! hash and the verdicts that the release gave each shrunk scenario.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The recordings and shrunk scenarios that one release wrote.
struct Release {
    /// Their folder, in `tests/released`.
    folder: &'static str,
    schema: &'static str,
    /// The version of the models.
    version: u32,
    recordings: usize,
    shrunk_scenarios: usize,
    /// A failing run that has both a recording and a shrunk scenario.
    failure: &'static str,
}

const RELEASES: [Release; 6] = [
    Release {
        folder: "runs",
        schema: "splitbrain.run/1",
        version: 1,
        recordings: 10,
        shrunk_scenarios: 10,
        failure: "retried_call",
    },
    Release {
        folder: "3c5fa986/runs",
        schema: "splitbrain.run/2",
        version: 3,
        recordings: 6,
        shrunk_scenarios: 4,
        failure: "lost_response",
    },
    Release {
        folder: "d3be1a48/runs",
        schema: "splitbrain.run/2",
        version: 4,
        recordings: 4,
        shrunk_scenarios: 3,
        failure: "lost_call",
    },
    Release {
        folder: "b89f7f42/runs",
        schema: "splitbrain.run/2",
        version: 5,
        recordings: 3,
        shrunk_scenarios: 2,
        failure: "torn_log",
    },
    Release {
        folder: "0a82f008/runs",
        schema: "splitbrain.run/2",
        version: 6,
        recordings: 3,
        shrunk_scenarios: 2,
        failure: "torn_log",
    },
    // Its `node_lists.ron` is not shrunk, because `shrink` writes one rule for each node.
    Release {
        folder: "73b930af/runs",
        schema: "splitbrain.run/2",
        version: 7,
        recordings: 9,
        shrunk_scenarios: 8,
        failure: "two_phase_commit",
    },
];

impl Release {
    fn path(&self, name: &str) -> PathBuf {
        released_path(self.folder).join(name)
    }

    /// Returns the files with this extension, of which there must be `count`.
    fn files(&self, extension: &str, count: usize) -> Vec<PathBuf> {
        let paths = fs::read_dir(self.path("")).unwrap().map(|entry| entry.unwrap().path());
        let paths: Vec<_> = paths.filter(|path| path.extension().unwrap() == extension).collect();
        assert_eq!(paths.len(), count, "{paths:?}");
        paths
    }
}

/// Returns the path of a file or folder in `tests/released`.
fn released_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name)
}

fn read_json(path: &Path) -> Value {
    serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// An empty folder in which one test runs its commands.
pub(crate) struct Folder(PathBuf);

impl Folder {
    pub(crate) fn new(name: &str) -> Self {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("released_runs").join(name);
        _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    /// Copies the files of a folder in `tests/released`, so that commands can change them.
    pub(crate) fn with_released(self, folder: &str) -> Self {
        for entry in fs::read_dir(released_path(folder)).unwrap().map(Result::unwrap) {
            fs::copy(entry.path(), self.0.join(entry.file_name())).unwrap();
        }
        self
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.0.join(name), text).unwrap();
    }

    /// Runs a command that must exit with `code`. Returns its stdout and its stderr.
    pub(crate) fn call(&self, code: i32, arguments: &[&str]) -> (String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let output = command.current_dir(&self.0).args(arguments).output().unwrap();
        let [stdout, stderr] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {stdout}{stderr}");
        (stdout, stderr)
    }

    /// Minimizes a failing run with `shrink`, and returns the `version` field of the result.
    fn version_after_shrinking(&self, run: &str) -> String {
        let (text, _) = self.call(0, &["shrink", run, "--budget", "20", "-o", "-"]);
        let line = text.lines().find_map(|line| line.strip_prefix("    version: "));
        line.unwrap_or_else(|| panic!("no version in\n{text}")).trim_end_matches(',').to_owned()
    }
}

#[test]
#[ignore = "slow"]
fn every_released_recording_replays_with_its_hash_and_verdicts() {
    let folder = Folder::new("recordings");
    for release in RELEASES {
        for path in release.files("run", release.recordings) {
            assert_eq!(read_json(&path)["schema"], release.schema);
            let (stdout, _) = folder.call(0, &["replay", path.to_str().unwrap(), "-f", "jsonl"]);
            let result: Value = serde_json::from_str(&stdout).unwrap();
            assert_eq!(result["same"], true, "{result}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_released_shrunk_scenario_keeps_its_hash_and_verdicts() {
    let folder = Folder::new("shrunk");
    for release in RELEASES {
        let saved = read_json(&release.path("shrunk.json"));
        for path in release.files("ron", release.shrunk_scenarios) {
            folder.call(0, &["run", path.to_str().unwrap(), "--record", "now.run"]);
            let now = read_json(&folder.0.join("now.run"));
            let result = json!({ "trace_hash": now["trace_hash"], "verdicts": now["verdicts"] });

            let name = path.file_stem().unwrap().to_str().unwrap();
            assert_eq!(result, saved[name], "{}", path.display());
            assert_eq!(now["version"], release.version, "{}", path.display());
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_scenario_that_is_shrunk_from_a_released_file_keeps_its_version() {
    let folder = Folder::new("derived");
    for release in RELEASES {
        for ending in ["run", "ron@1"] {
            let run = release.path(&format!("{}.{ending}", release.failure));
            let version = folder.version_after_shrinking(run.to_str().unwrap());
            assert_eq!(version, release.version.to_string(), "{}", run.display());
        }
    }
}

#[test]
#[ignore = "slow"]
fn new_recordings_and_shrunk_scenarios_state_the_current_version() {
    let folder = Folder::new("new");
    folder.write(
        "s.ron",
        read_json(&released_path("runs/multi_row_update.run"))["text"].as_str().unwrap(),
    );
    // A script that only edits a design does not make it an old file.
    folder.call(0, &["run", "s.ron", "--set", "script=(messages: [])", "--record", "s.run"]);
    let recording = read_json(&folder.0.join("s.run"));
    assert_eq!(recording["schema"], "splitbrain.run/2");
    assert_eq!(recording["version"], 8);
    assert_eq!(folder.version_after_shrinking("s.run"), "8");

    folder.call(0, &["shrink", "s.ron@1", "--budget", "20", "-o", "shrunk.ron"]);
    assert_eq!(folder.version_after_shrinking("shrunk.ron@1"), "8");
}

#[test]
fn a_scenario_of_a_newer_version_gets_one_error_at_that_version() {
    let folder = Folder::new("newer_scenario");
    let text = fs::read_to_string(released_path("runs/retried_call.ron")).unwrap();
    for (fields, message) in [
        ("version: 9, novelty: 1,", "reads versions up to 8"),
        ("version: 0,", "versions start at 1"),
        ("version: \"2\",", "error[SB"),
        ("version: 2, version: 2,", "error[SB"),
    ] {
        folder.write("s.ron", &text.replacen("Scenario(", &format!("Scenario({fields}"), 1));
        let (_, stderr) = folder.call(2, &["check", "s.ron"]);
        assert!(stderr.contains(message) && stderr.contains("s.ron:"), "{stderr}");
        assert_eq!(stderr.matches("error[").count(), 1, "{stderr}");
    }
}

#[test]
fn a_recording_of_a_newer_format_or_version_asks_for_a_newer_splitbrain() {
    let folder = Folder::new("newer_recording");
    for (format, version, message) in [
        (3, json!(2), "has format 3, but this splitbrain reads formats up to 2: open it with"),
        (3, json!("2.1"), "has format 3"),
        (2, json!(9), "reads versions up to 8: open the file with a newer splitbrain"),
        (2, Value::Null, "damaged: it has no `version`"),
    ] {
        let mut recording = read_json(&released_path("runs/retried_call.run"));
        recording["schema"] = format!("splitbrain.run/{format}").into();
        recording["version"] = version;
        recording["novelty"] = 1.into();
        folder.write("s.run", &recording.to_string());
        let (_, stderr) = folder.call(2, &["replay", "s.run"]);
        assert!(stderr.contains(message), "{stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn a_recording_that_reaches_the_corrected_stall_of_a_consumer_says_why_it_differs() {
    let folder = Folder::new("expired_suspects");
    for (version, unread, is_explained) in
        [(2, "Drop", true), (2, "Keep", false), (3, "Drop", false)]
    {
        let text = format!(
            r#"Scenario(title: "Events expire while their consumer is down", version: {version},
            protocol: SagaChoreography(
                steps: [(name: "order"), (name: "inventory", action: Reserve, after: ["order"]),
                    (name: "shipping", after: ["inventory"], kind: Pivot)],
                saga_timeout: "2s", broker: (retention: Age("300ms"), unread: {unread}, checkpoints: Every(20))),
            workload: Orders(clients: 4, rate: "200/s", until: "300ms"),
            faults: [(id: "down", when: At("280ms"), do: Crash(node: Node("inventory"), down: "1s"))],
            checks: [], run: (for: "4s"))"#
        );
        folder.write("s.ron", &text);
        folder.call(0, &["run", "s.ron@2", "--record", "s.run"]);

        // A release that had the bug has recorded another hash.
        let mut recording = read_json(&folder.0.join("s.run"));
        recording["trace_hash"] = json!("0".repeat(32));
        folder.write("s.run", &recording.to_string());
        let (stdout, _) = folder.call(5, &["replay", "s.run"]);
        assert_eq!(stdout.contains("a corrected bug"), is_explained, "{stdout}");
    }
}

#[test]
#[ignore = "slow"]
fn a_run_of_version_3_in_which_tcp_repairs_a_loss_names_its_version() {
    let folder = Folder::new("repaired_loss");
    let lossy = ["run", "system/tutorial_1", "--set", "faults.0.do=Lose"];
    assert!(!folder.call(0, &lossy).0.contains("Version "));
    assert!(
        folder.call(1, &[&lossy[..], &["--set", "version=3"]].concat()).0.contains("Version 3:")
    );
}
