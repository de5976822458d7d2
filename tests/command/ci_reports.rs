//! CI reports, merged shards and shrunk files stay valid however a command ends.
//!
//! ```text
//!   a broken file · unusual text · a subfolder · any subset of shards ──▶ a report that reads back
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::system::{assert_contains, call, folder};
use roxmltree::Document;
use splitbrain::search::merge::merge;
use std::{fs, path::Path, process::Command};

const SHORT: &str = r#"Scenario(title: "TITLE", protocol: Raft(), workload: Registers(until: "10ms"),
    checks: [RaftSafety], run: (for: "20ms"))"#;

/// Returns the messages of the `<failure>` and `<error>` elements in the JUnit file `report.xml`.
pub(super) fn failures(home: &Path) -> Vec<String> {
    let text = fs::read_to_string(home.join("report.xml")).unwrap();
    let report = Document::parse(&text).unwrap();
    let failed = report
        .descendants()
        .filter(|node| node.has_tag_name("failure") || node.has_tag_name("error"));
    failed.map(|node| node.attribute("message").unwrap().to_owned()).collect()
}

#[test]
#[ignore = "slow"]
fn a_command_that_cannot_run_writes_a_junit_report_with_a_failed_case() {
    let home = folder("ci_errors");
    fs::write(home.join("broken.ron"), "// A comment.\nScenario(title: 1\n").unwrap();
    fs::write(
        home.join("broken.jsonl"),
        "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n{\"f\":",
    )
    .unwrap();
    fs::create_dir(home.join("empty")).unwrap();
    for (code, line, message, annotation) in [
        (2, "run broken.ron", "SB0", "broken.ron,line="),
        (2, "sweep broken.ron", "SB0", "broken.ron,line="),
        (2, "run failover.ron --rules broken.ron", "SB0", "broken.ron,line="),
        (2, "run missing.ron", "failed to read missing.ron", "::error title="),
        (2, "sweep failover.ron --require-exercised x=1%", "`x`", "::error title="),
        (2, "merge broken.jsonl", "broken.jsonl:1", "::error title="),
        (2, "judge broken.jsonl", "cannot be read", "broken.jsonl,line=2"),
        (4, "run empty", "nothing to run", "::error title="),
    ] {
        fs::write(home.join("report.xml"), "<testsuites/>").unwrap();
        let output = call(&home, code, &format!("{line} --format github --junit report.xml"));
        assert_contains(&output, &[annotation]);
        assert_contains(&failures(&home).concat(), &[message]);
    }
    assert_contains(&call(&home, 2, "check broken.ron --format github"), &["broken.ron,line="]);
}

#[test]
fn the_judge_command_writes_a_failed_junit_case_exactly_when_its_exit_code_is_nonzero() {
    let home = folder("ci_judge");
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("book/samples");
    for (code, line, message) in [
        (0, "store/lists --level snapshot-isolation", None),
        (1, "store/lists --level serializable", Some("write skew")),
        (1, "clients", Some(" read ")),
        (3, "clients --clock-skew 5ms", Some("within the clock skew")),
        (0, "nodes/commit.jsonl", None),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        command.current_dir(&samples).arg("judge").args(line.split(' '));
        let output = command.arg("--junit").arg(home.join("report.xml")).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}");
        let failures = failures(&home);
        assert_eq!(failures.len(), message.iter().count(), "{line}");
        assert_contains(&failures.concat(), message.as_slice());
    }
}

#[test]
fn a_junit_report_is_well_formed_xml_for_any_scenario_title() {
    let home = folder("ci_characters");
    let title = r#"\u{0}\u{1b}[1m\u{b}\u{7f}\u{85}\u{fffe}\u{ffff}]]><&\"\n end"#;
    fs::write(home.join("odd.ron"), SHORT.replace("TITLE", title)).unwrap();
    call(
        &home,
        1,
        r#"run odd.ron --set expect=Violates("raft.election_safety") --junit report.xml"#,
    );
    assert_eq!(failures(&home).len(), 1);
}

#[test]
fn github_annotations_use_paths_relative_to_the_repository_root() {
    let home = folder("ci_paths");
    fs::create_dir_all(home.join("shop/tests")).unwrap();
    fs::write(home.join("shop/broken.ron"), "Scenario(").unwrap();
    let annotation = |argument: &Path| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        command.current_dir(home.join("shop/tests")).env("GITHUB_WORKSPACE", &home);
        command.env_remove("GITHUB_STEP_SUMMARY").args(["run", "-f", "github"]).arg(argument);
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    };
    for path in [Path::new("../broken.ron"), &home.join("shop/broken.ron")] {
        assert_contains(&annotation(path), &["::error file=shop/broken.ron,line=1,"]);
    }
    // The repository is checked out into a subfolder of the workspace.
    fs::create_dir(home.join("shop/.git")).unwrap();
    assert_contains(&annotation(Path::new("../broken.ron")), &["::error file=broken.ron,line=1,"]);
}

#[test]
fn merge_accepts_any_subset_of_shards_and_lists_the_missing_ones() {
    let home = folder("ci_shards");
    fs::write(home.join("short.ron"), SHORT).unwrap();
    // Two blocks of seeds, so that the last two of four shards are empty.
    let shard = |slice: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        command.current_dir(&home).args("sweep short.ron -n 257 -f jsonl --partition".split(' '));
        let output = command.arg(format!("slice:{slice}")).output().unwrap();
        (slice.replace('/', "_"), String::from_utf8(output.stdout).unwrap())
    };
    let shards = ["1/4", "2/4", "3/4", "4/4"].map(shard);
    let missing = |files: &[(String, String)]| merge(files).unwrap().sweeps[0].missing.concat();
    for subset in 1..16 {
        let files = (0..4).filter(|index| subset >> index & 1 == 1);
        let files: Vec<_> = files.map(|index| shards[index].clone()).collect();
        let expected = [
            "slice:1/4 and 1 more are in no file",
            "slice:2/4 is in no file",
            "slice:1/4 is in no file",
            "",
        ];
        assert_eq!(missing(&files), expected[subset & 3], "{subset:04b}");
    }
    let half = shard("2/2");
    assert_eq!(missing(&[shards[0].clone(), half.clone()]), "");
    assert_eq!(missing(&[shards[2].clone(), half]), "the files lack 1 block of 2");
    shards.iter().for_each(|(name, text)| fs::write(home.join(name), text).unwrap());
    for format in ["human", "json", "jsonl", "github"] {
        let merged = call(&home, 3, &format!("merge 3_4 4_4 4_4 -f {format} --junit report.xml"));
        assert_contains(&merged, &["slice:1/4 and 1 more"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_shrunk_scenario_with_control_characters_in_its_values_loads() {
    let home = folder("shrunk_text");
    let scenario = r#"Scenario(
        title: "Two\nlines",
        protocol: System(
            databases: {"db": (tables: {"t": (key: "k")})},
            services: {"s": (database: "db", handlers: [(on: Request("a"), do: [Insert("t", {})])])},
        ),
        workload: Calls([(to: "s.a", think: "100ms", until: "50ms",
            fields: {"k": Unique, "address": Is("a\nb\rc\r\n\"*/\\\u{1b}\u{2028}d")})]),
        faults: [(id: "f", when: At("200ms"), do: Crash(node: Node("db1"), down: "100ms", disk: Wipe))],
        budget: Unlimited, checks: [EndToEnd], run: (for: "3s", quiet_tail: "2s"),
    )"#;
    fs::write(home.join("text.ron"), scenario).unwrap();
    call(&home, 0, "shrink text.ron@1 -o small.ron");
    assert_contains(&call(&home, 0, "run small.ron"), &["the scenario expects this violation"]);
    let text = fs::read_to_string(home.join("small.ron")).unwrap();
    assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{text:?}");
}
