//! The default screens: short, with each fact once, and the same story in every report.
//!
//! The help is a screen too: it shows a flag only where it acts.

use crate::programs::{Folder, assert_contains};

/// The quorums overlap, but the defaults let a later read return an older value.
const INVERSION: &str = r#"Scenario(
    title: "An inversion",
    protocol: Quorum(n: 5, w: 3, r: 3),
    network: (latency: "20ms", client: (latency: "20ms")),
    workload: Requests([
        (at: "0s", client: 2, op: 1, node: "r4", ask: Write(key: 0, value: 7)),
        (at: "70ms", op: 2, node: "r3", ask: Read(key: 0)),
        (at: "200ms", client: 3, op: 3, node: "r3", ask: Read(key: 0)),
    ]),
    faults: [(id: "crash", when: Inside(event: Request, effects: 3, node: "r4", topic: 1),
        do: Crash(node: Actor, down: "8ms"))],
    script: (otherwise: Calm, messages: [
        (from: "r4", to: "r3", label: "State", topic: 3, fate: Takes("11ms")),
        (from: "r5", to: "r3", label: "State", topic: 3, fate: Takes("10ms")),
    ]),
    checks: [Linearizable],
    run: (for: "2.3s"),
)"#;

const FIRST_EVENT: &str = "client2 asked r4 to write 7 to key 0";

fn inversion(name: &str) -> Folder {
    let folder = Folder::new(name);
    folder.write("s.ron", INVERSION);
    folder
}

#[test]
fn a_passing_sweep_of_each_core_pattern_takes_at_most_eight_lines() {
    let folder = Folder::new("screen_pass");
    for pattern in ["two_phase_commit", "saga_orchestration", "quorum", "wal"] {
        let output = folder.expect(0, &["sweep", &format!("{pattern}/happy_path"), "-n", "2"]);
        assert!(output.lines().count() <= 8, "{output}");
        assert!(output.lines().nth(2).unwrap().starts_with("PASS"), "{output}");
    }
    let verbose = folder.expect(0, &["sweep", "wal/happy_path", "-n", "2", "--verbose"]);
    assert_contains(&verbose, &["exercised in 2 seeds", "checksum of all traces", "not a proof"]);
}

#[test]
fn a_pass_with_many_faults_names_only_the_rarest() {
    let folder = Folder::new("screen_faults");
    let sweep = ["sweep", "quorum/happy_path", "--chaos", "-n", "12", "--set", "checks=[]"];
    let brief = folder.expect(0, &sweep);
    assert_eq!(brief.matches(" % ").count(), 1, "{brief}");
    assert_contains(&brief, &["other faults at least as often"]);
    let verbose = folder.expect(0, &[&sweep[..], &["--verbose"]].concat());
    assert!(verbose.matches(" %").count() > 4, "{verbose}");
}

#[test]
fn a_sweep_of_several_scenarios_has_a_line_for_each_pass_then_the_failures_then_the_total() {
    let scenarios = ["s.ron", "two_phase_commit/gray_lamport", "two_phase_commit/first_failure"];
    let sweep = [&["sweep", "-n", "2", "--violations-once"], &scenarios[..]].concat();
    let output = inversion("screen_folder").expect(1, &sweep);
    let lines: Vec<&str> = output.lines().collect();
    assert_contains(lines[0], &["PASS", "gray_lamport.ron: 5 properties hold", "n/a: "]);
    assert_contains(lines[1], &["PASS", "first_failure.ron: violates no_blocking, as expected"]);
    assert_eq!(lines[2..5], ["", "An inversion   seeds 1 to 2", "s.ron"], "{output}");
    assert_eq!(lines.last(), Some(&"summary   3 scenarios: 1 failed, 2 as expected"));
}

#[test]
fn a_failure_names_the_conflicting_reads_and_only_the_unmet_conditions() {
    let output = inversion("screen_failure").expect(1, &["run", "s.ron"]);
    let conflict = "client3 read 0 from key 0 at 271ms, after client1 had read 7 at 150ms: the \
                    reads went back in time";
    assert_contains(&output, &[conflict, "`read_repair: Off` (the default)"]);
    assert!(!output.contains("`order: "), "no replica has ignored a write: {output}");
    assert!(!output.contains("`w: ") && !output.contains("overlap"), "{output}");
    let (verdict, _) = output.split_once("advice").unwrap();
    assert_eq!(verdict.matches("linearizable").count(), 1, "{output}");
    assert!(output.ends_with("run       s@1\nnext      splitbrain shrink s@1\n"), "{output}");
}

#[test]
fn the_log_the_summary_junit_and_the_artifacts_each_tell_the_story_once() {
    let folder = inversion("screen_ci");
    let arguments = "sweep s.ron -n 2 --format github --junit j.xml --artifacts out";
    let mut command = folder.command(&arguments.split(' ').collect::<Vec<_>>());
    let output = command.env("GITHUB_STEP_SUMMARY", "summary.md").output().unwrap();
    assert_eq!(output.status.code(), Some(1));

    let log = String::from_utf8(output.stdout).unwrap();
    let artifacts = log.lines().find_map(|line| line.strip_prefix("kept")).unwrap().trim();
    let saved = |name| folder.read(&format!("{artifacts}/{name}"));
    for text in [&log, &folder.read("summary.md"), &folder.read("j.xml"), &saved("run.txt")] {
        assert_eq!(text.matches(FIRST_EVENT).count(), 1, "{text}");
    }
    assert!(saved("report.html").contains(FIRST_EVENT));
    assert!(saved("sequence.svg").contains("<svg") && saved("space_time.svg").contains("<svg"));
}

#[test]
fn the_end_of_faults_names_only_the_nodes_that_still_have_one() {
    let folder = Folder::new("screen_repair");
    let scenario = |duration: &str| {
        format!(
            r#"Scenario(title: "t", protocol: Quorum(n: 5),
                workload: Registers(clients: 1, rate: "20/s", until: "1s"),
                faults: [(id: "f", when: At("100ms"), do: Crash(node: "r2", down: "{duration}"))],
                checks: [Progress], run: (for: "3s", quiet_tail: "1s"))"#
        )
    };
    folder.write("s.ron", &scenario("100ms"));
    assert!(folder.expect(0, &["run", "s.ron"]).contains("all faults are repaired\n"));
    folder.write("s.ron", &scenario("forever"));
    assert!(folder.expect(0, &["run", "s.ron"]).contains("repaired, except those on r2\n"));
}

#[test]
fn a_global_flag_is_in_the_help_of_exactly_the_commands_that_accept_it() {
    let folder = Folder::new("screen_help");
    let has = |command: &str, flag: &str| {
        let arguments: Vec<&str> = command.split(' ').chain(["--help"]).collect();
        folder.expect(0, &arguments).lines().any(|line| line.trim_start().starts_with(flag))
    };
    for command in ["run", "sweep", "race", "why", "check"] {
        assert!(has(command, "--postgres") && has(command, "--program "), "{command}");
    }
    for command in ["completions", "explain", "list", "new", "new scenario", "exercise init"] {
        assert!(!has(command, "--postgres") && !has(command, "--program"), "{command}");
    }
    assert!(has("explore", "--program ") && !has("explore", "--postgres"));
    assert!(has("exercise grade", "--program "));
    assert_contains(&folder.expect(2, &["list", "--postgres"]), &["remove --postgres"]);

    for command in ["race", "explore", "matrix", "shrink", "why", "report"] {
        assert!(has(command, "-o, --output"), "{command}");
    }
    for flag in ["--out", "--output"] {
        folder.expect(0, &["report", "two_phase_commit/gray_lamport", flag, "page.html"]);
    }
}
