//! The built-in scenarios, studies and exercises work without any files on disk.
//!
//! ```text
//!   nothing here ──▶ list · run NAME · run NAME@SEED-HASH · sweep · study · new --from · check
//!   scenarios/GROUP here ──▶ its files, and none of the shipped ones in that group
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const WINDOW: &str = "two_phase_commit/coordinator_dies_in_the_window";

fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("empty").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Runs a command line in `home`, and returns the exit code, stdout and stderr.
fn call(home: &Path, line: &str) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.current_dir(home).args(line.split(' ')).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn succeeds(home: &Path, line: &str) -> String {
    let (code, stdout, stderr) = call(home, line);
    assert_eq!(code, 0, "{line}: {stdout}{stderr}");
    stdout
}

#[test]
#[ignore = "slow"]
fn the_three_examples_of_the_help_run_as_typed() {
    let home = folder("help_examples");
    let help = succeeds(&home, "--help");
    let lines = help.lines().filter_map(|line| line.strip_prefix("  splitbrain "));
    let examples: Vec<_> = lines.filter_map(|line| line.split_once('#')).collect();
    assert_eq!(examples.len(), 3, "{help}");
    for (arguments, _) in examples {
        succeeds(&home, arguments.trim());
    }
}

#[test]
#[ignore = "slow"]
fn built_in_scenarios_and_studies_work_in_an_empty_folder() {
    let home = folder("installed");
    assert!(succeeds(&home, "list").contains("splitbrain list scenarios"));
    let scenarios = succeeds(&home, "list scenarios");
    assert!(scenarios.contains(&format!("scenarios/{WINDOW}.ron\n")), "{scenarios}");
    assert!(
        !scenarios.contains("scenarios/splitbrain.ron"),
        "the settings file is not listed as a scenario"
    );
    assert!(succeeds(&home, "list studies").contains("scenarios/studies/abort_by_loss.ron"));
    let here = succeeds(&home, &format!("run {WINDOW}"));
    let there = succeeds(Path::new(env!("CARGO_MANIFEST_DIR")), &format!("run {WINDOW}"));
    assert_eq!(here, there, "the built-in scenario and its file give the same run");
    assert!(succeeds(&home, "sweep quorum/happy_path -n 3").contains("seeds 1 to 3"));
    assert!(succeeds(&home, "study abort_by_loss -n 20").contains("participants"));
    assert!(succeeds(&home, "check scenarios/wal").contains("scenarios without errors"));
    succeeds(&home, &format!("new scenario mine.ron --from {WINDOW}"));
    assert_eq!(
        fs::read_to_string(home.join("mine.ron")).unwrap(),
        fs::read_to_string(format!("{}/scenarios/{WINDOW}.ron", env!("CARGO_MANIFEST_DIR")))
            .unwrap()
    );
    succeeds(&home, "new study study.ron");
    assert!(succeeds(&home, "study study.ron -n 400").contains("fits"));
    let text = fs::read_to_string(home.join("study.ron")).unwrap();
    let from = text.find("AbortByTimeout(").unwrap();
    let to = from + text[from..].find(")),").unwrap() + 2;
    for (number, code) in [("26%", 0), ("90%", 1)] {
        let own = format!("{}Expected(is: \"{number}\"){}", &text[..from], &text[to..]);
        let own = own.replace(r#"values: ["0%", "5%", "10%", "20%"]"#, r#"values: ["5%"]"#);
        fs::write(home.join("own.ron"), own).unwrap();
        let output = call(&home, "study own.ron -n 400");
        assert_eq!(
            output.0, code,
            "wrong exit code for a study that expects {number}: {}{}",
            output.1, output.2
        );
    }
}

#[test]
#[ignore = "slow"]
fn run_prints_an_identifier_that_reproduces_the_run_and_suggests_the_next_command() {
    let home = folder("addresses");
    let last = |text: &str| text.lines().last().unwrap().to_owned();
    let first = succeeds(&home, &format!("run {WINDOW} --seed 2"));
    let address = first.lines().find_map(|line| line.strip_prefix("run       ")).unwrap();
    let address = address.split(' ').next().unwrap();
    assert_eq!(succeeds(&home, &format!("run {address}")), first);
    let next = last(&first);
    assert_eq!(next, format!("next      splitbrain why {address}"));
    assert!(
        succeeds(&home, next.split_once("splitbrain ").unwrap().1).contains("without the crash")
    );

    // The printed address reproduces the run, even with an ambiguous name and an override.
    let edited = succeeds(&home, "run two_phase_commit/swarm --seed 18 --set network.loss=5%");
    let typed = edited.lines().find_map(|line| line.strip_prefix("run       ")).unwrap();
    let typed = typed.split(" · ").next().unwrap().replace('\'', "");
    assert!(typed.starts_with("two_phase_commit/swarm@18 --set "), "{typed}");
    assert_eq!(succeeds(&home, &format!("run {typed}")), edited);
    assert!(
        call(&home, "run swarm@18").2.contains("  backup_restore/swarm, "),
        "the error lists a full name that can be copied"
    );

    let holds = last(&succeeds(&home, "run quorum/happy_path"));
    assert_eq!(holds, "next      splitbrain sweep quorum/happy_path");
    let failed = call(&home, "run quorum/happy_path --set expect=Violates(\"progress\")");
    assert_eq!((failed.0, last(&failed.1).contains("splitbrain sweep")), (1, true));

    let (code, _, printed) = call(&home, &format!("run {address}-0000"));
    assert_eq!(code, 5, "{printed}");
    assert!(printed.contains("does not match the given hash"), "{printed}");
    assert!(call(&home, &format!("run {address} --seed 3")).2.contains("remove --seed"));
    assert!(call(&home, "run quorum/hapy_path").2.contains("did you mean `quorum/happy_path`?"));
    assert!(call(&home, "run nothing").2.contains("`splitbrain list` shows all"));
    assert!(call(&home, "sweep partition@7").2.contains("takes scenarios: write partition"));
    assert!(
        succeeds(&home, "check wal").contains("scenarios without errors"),
        "a group can be selected by name"
    );
}

#[test]
#[ignore = "slow"]
fn a_local_scenario_folder_shadows_the_built_in_folder_of_the_same_name() {
    let home = folder("hides");
    succeeds(&home, "new scenario scenarios/wal/mine.ron --protocol Wal");
    assert_eq!(succeeds(&home, "list wal").lines().count(), 1);
    let groups = succeeds(&home, "list");
    assert!(groups.contains("\nquorum ") && groups.contains("wal"), "{groups}");
    assert!(call(&home, "run scenarios/wal/happy_path.ron").2.contains("failed to read"));
    succeeds(&home, "run quorum/happy_path");
}

#[test]
fn built_in_studies_stay_available_after_a_local_scenario_is_created() {
    let home = folder("beside");
    succeeds(&home, "new scenario scenarios/mine.ron --protocol two_phase_commit");
    assert!(succeeds(&home, "list studies").contains("abort_by_loss"));
    succeeds(&home, "new study study.ron --from abort_by_loss");
}

#[test]
#[ignore = "slow"]
fn shrink_backs_up_the_input_scenario_before_overwriting_it() {
    let home = folder("onto");
    succeeds(&home, "new scenario mine.ron --from two_phase_commit/partition");
    let before = fs::read(home.join("mine.ron")).unwrap();
    succeeds(&home, "shrink mine.ron@1 -o mine.ron");
    assert_ne!(fs::read(home.join("mine.ron")).unwrap(), before);
    assert_eq!(fs::read(home.join("mine.ron.bak")).unwrap(), before);
}

#[test]
fn explain_has_pages_for_isolation_anomalies() {
    let home = folder("anomalies");
    for word in ["G2-item", "write skew", "rw", "G-single-realtime", "lost-update", "internal"] {
        assert!(succeeds(&home, &format!("explain {word}")).contains("Example:"), "{word}");
    }
}
