//! CI pipelines: test reports, annotations, profiles, coverage floors, quarantine.
//!
//! ```text
//!   a sweep that finds something ──▶ JUnit read back as XML · annotation lines · summary · folders
//!   settings file ──▶ what a sweep does
//! ```
//!
//! Every test starts the binary, with the environment variables of CI services removed or set. The
//! report is read by a third-party parser.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use roxmltree::{Document, Node};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const SWARM: &str = "scenarios/two_phase_commit/swarm.ron";
const HAPPY: &str = "scenarios/two_phase_commit/happy_path.ron";
const WINDOW: &str = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
const BROKEN: [&str; 2] = ["--set", "ablate=[\"AwaitEveryVote\"]"];

const VARIABLES: [&str; 12] = [
    "CI_NODE_INDEX",
    "CI_NODE_TOTAL",
    "CIRCLE_NODE_INDEX",
    "CIRCLE_NODE_TOTAL",
    "BUILDKITE_PARALLEL_JOB",
    "BUILDKITE_PARALLEL_JOB_COUNT",
    "GITHUB_SHA",
    "CI_COMMIT_SHA",
    "CIRCLE_SHA1",
    "BUILDKITE_COMMIT",
    "GIT_COMMIT",
    "GITHUB_STEP_SUMMARY",
];

struct CommandOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

/// A new and empty folder for one test.
fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("pipelines").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Runs `splitbrain` with all CI environment variables cleared, then `variables` set.
fn call_with(variables: &[(&str, &str)], home: &Path, arguments: &[&str]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments);
    if arguments[0] == "sweep" {
        command.arg("--out").arg(home.join("memory"));
    }
    for variable in VARIABLES {
        command.env_remove(variable);
    }
    command.envs(variables.iter().copied());
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let (stdout, stderr) = (text(output.stdout), text(output.stderr));
    CommandOutput { code: output.status.code(), stdout, stderr }
}

fn call(home: &Path, arguments: &[&str]) -> CommandOutput {
    call_with(&[], home, arguments)
}

fn path(home: &Path, name: &str) -> String {
    home.join(name).to_str().unwrap().to_owned()
}

/// Returns a JUnit test case's outcome (`failure`, `error`, `skipped` or `passed`) and its message.
fn outcome<'a>(case: &Node<'a, 'a>) -> (&'a str, &'a str) {
    let bad = case
        .children()
        .find(|child| ["failure", "error", "skipped"].contains(&child.tag_name().name()));
    bad.map_or(("passed", ""), |bad| {
        (bad.tag_name().name(), bad.attribute("message").unwrap_or_default())
    })
}

fn cases<'a>(report: &'a Document<'a>) -> Vec<Node<'a, 'a>> {
    report.descendants().filter(|node| node.has_tag_name("testcase")).collect()
}

fn find_case<'a>(cases: &[Node<'a, 'a>], name: &str) -> Node<'a, 'a> {
    let is_named = |case: &&Node<'_, '_>| case.attribute("name").unwrap().starts_with(name);
    *cases.iter().find(is_named).unwrap_or_else(|| panic!("no case {name}"))
}

/// Asserts the structure and counts that JUnit consumers rely on.
fn assert_valid_junit(report: &Document<'_>) {
    let root = report.root_element();
    assert_eq!(root.tag_name().name(), "testsuites");
    let count = |node: &Node<'_, '_>, name: &str| -> usize {
        node.attribute(name).unwrap().parse().unwrap()
    };
    let mut sums = [0_usize; 2];
    for suite in root.children().filter(Node::is_element) {
        assert_eq!(suite.tag_name().name(), "testsuite");
        let cases: Vec<_> = suite.children().filter(|n| n.has_tag_name("testcase")).collect();
        let of = |what: &str| cases.iter().filter(|case| outcome(case).0 == what).count();
        assert_eq!(count(&suite, "tests"), cases.len());
        assert_eq!(count(&suite, "failures"), of("failure"));
        assert_eq!(count(&suite, "errors"), of("error"));
        assert_eq!(count(&suite, "skipped"), of("skipped"));
        let names: Vec<_> = cases.iter().map(|case| case.attribute("name").unwrap()).collect();
        let distinct: std::collections::BTreeSet<_> = names.iter().collect();
        assert_eq!(distinct.len(), names.len(), "duplicate test case: {names:?}");
        sums = [sums[0] + cases.len(), sums[1] + of("failure")];
    }
    assert_eq!([count(&root, "tests"), count(&root, "failures")], sums);
}

// Test reports.

#[test]
#[ignore = "slow"]
fn a_violation_is_a_junit_failure_with_a_trace_and_a_reproduce_command() {
    let home = folder("violated");
    let junit = path(&home, "deep/report.xml");
    let output =
        call(&home, &["sweep", SWARM, "-n", "300", "--junit", &junit, BROKEN[0], BROKEN[1]]);
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    let text = fs::read_to_string(&junit).unwrap();
    let report = Document::parse(&text).unwrap();
    assert_valid_junit(&report);
    let cases = cases(&report);
    let failures: Vec<_> = cases.iter().filter(|case| outcome(case).0 == "failure").collect();
    assert!(!failures.is_empty(), "{text}");
    for case in failures {
        let name = case.attribute("name").unwrap();
        assert!(output.stdout.contains(name), "the output does not mention {name}");
        let failure = case.children().find(|child| child.has_tag_name("failure")).unwrap();
        let trace = failure.text().unwrap();
        assert!(trace.contains(" asked c to transfer "), "{name} has no story:\n{trace}");
        let command = format!("splitbrain run {SWARM}@");
        let again = trace.lines().find(|line| line.starts_with(&command)).unwrap();
        let seed = again[command.len()..].split(' ').next().unwrap();
        let run = ["run", SWARM, "--seed", seed, BROKEN[0], BROKEN[1]];
        let shown_again = call(&home, &run);
        assert_eq!(shown_again.code, Some(1));
        let sentence = outcome(case).1.split(" (in ").next().unwrap();
        let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words(&shown_again.stdout).contains(&words(sentence)), "{sentence}");
        let line: usize = case.attribute("line").unwrap().parse().unwrap();
        let source = fs::read_to_string(SWARM).unwrap();
        assert!(
            source.lines().nth(line - 1).unwrap().contains("AtomicCommit"),
            "line {line} must name the violated check"
        );
    }
    let passed = cases.iter().filter(|case| outcome(case).0 == "passed");
    assert!(passed.count() > 0, "the other properties still pass");
}

#[test]
#[ignore = "slow"]
fn junit_reports_are_identical_across_thread_counts_and_merged_shards() {
    let home = folder("merged");
    let fixed = ["sweep", SWARM, "-n", "600", "--vary", "network.loss=0%,5%"];
    let fixed = [&fixed[..], &BROKEN].concat();
    let whole = path(&home, "whole.xml");
    call(&home, &[&fixed[..], &["--junit", &whole, "-j", "1"]].concat());
    let again = path(&home, "again.xml");
    call(&home, &[&fixed[..], &["--junit", &again, "-j", "3"]].concat());
    let mut parts = Vec::new();
    for part in ["1", "2"] {
        let node = [("CI_NODE_INDEX", part), ("CI_NODE_TOTAL", "2")];
        let arguments = [&fixed[..], &["-f", "jsonl", "--partition", "ci"]].concat();
        let output = call_with(&node, &home, &arguments);
        assert!(output.stdout.contains(&format!("\"index\":{part},\"of\":2")), "{}", output.stdout);
        let file = path(&home, part);
        fs::write(&file, output.stdout).unwrap();
        parts.push(file);
    }
    let merged = path(&home, "merged.xml");
    let output = call(&home, &["merge", &parts[0], &parts[1], "--junit", &merged]);
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    let read = |path: &str| fs::read_to_string(path).unwrap();
    assert_eq!(read(&whole), read(&again));
    assert_eq!(read(&whole), read(&merged));
    let text = read(&whole);
    let report = Document::parse(&text).unwrap();
    assert_valid_junit(&report);
    let suites: Vec<_> = report.root_element().children().filter(Node::is_element).collect();
    assert_eq!(suites.len(), 2);
    assert!(suites[1].attribute("name").unwrap().contains("[network.loss=5%]"));
}

#[test]
#[ignore = "slow"]
fn a_junit_report_has_a_failure_exactly_when_the_exit_code_is_nonzero() {
    let home = folder("red");
    let junit = path(&home, "report.xml");
    let unmet = ["--set", "expect=Violates(\"durability\")"];
    let calls: [(&[&str], i32); 8] = [
        (&["run", HAPPY, WINDOW], 0),
        (&["sweep", WINDOW, "-n", "300"], 0),
        (&["run", HAPPY, unmet[0], unmet[1]], 1),
        (&["sweep", HAPPY, "-n", "50", unmet[0], unmet[1]], 1),
        (&["sweep", HAPPY, "-n", "50"], 0),
        (&["sweep", HAPPY, "-n", "50", "--set", "checks=[AtomicCommit(only: [\"stability\"])]"], 3),
        (&["sweep", WINDOW, "-n", "50", "--require-exercised", "no_blocking=101"], 3),
        (&["run", SWARM, "--seed", "9", "--set", "ablate=[\"AwaitEveryVote\"]"], -1),
    ];
    for (arguments, code) in calls {
        let output = call(&home, &[arguments, &["--junit", &junit]].concat());
        if code >= 0 {
            assert_eq!(
                output.code,
                Some(code),
                "{arguments:?}: {}{}",
                output.stdout,
                output.stderr
            );
        }
        let text = fs::read_to_string(&junit).unwrap();
        let report = Document::parse(&text).unwrap();
        assert_valid_junit(&report);
        let bad = |case: &Node<'_, '_>| ["failure", "error"].contains(&outcome(case).0);
        let is_red = cases(&report).iter().any(bad);
        assert_eq!(is_red, output.code != Some(0), "{arguments:?}: {text}");
    }
}

#[test]
fn the_junit_failure_of_a_run_includes_its_terminal_output() {
    let home = folder("run");
    let junit = path(&home, "report.xml");
    let output = call(&home, &["run", WINDOW, "--set", "expect=Holds", "--junit", &junit]);
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    let text = fs::read_to_string(&junit).unwrap();
    let report = Document::parse(&text).unwrap();
    let case = find_case(&cases(&report), "no_blocking");
    assert!(outcome(&case).1.contains("in doubt about t15"), "{text}");
    let failure = case.children().find(|child| child.has_tag_name("failure")).unwrap();
    let trace = failure.text().unwrap();
    assert!(trace.contains("c crashed") && trace.contains("splitbrain run"), "{trace}");
}

// GitHub.

#[test]
#[ignore = "slow"]
fn each_distinct_failure_gets_one_github_annotation_and_a_step_summary_entry() {
    let home = folder("github");
    let summary = path(&home, "summary.md");
    fs::write(&summary, "what came before\n").unwrap();
    let arguments = ["sweep", SWARM, "-n", "300", "--format", "github", BROKEN[0], BROKEN[1]];
    let output = call_with(&[("GITHUB_STEP_SUMMARY", &summary)], &home, &arguments);
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    let json: serde_json::Value = serde_json::from_str(
        &call(&home, &["sweep", SWARM, "-n", "300", "-f", "json", BROKEN[0], BROKEN[1]]).stdout,
    )
    .unwrap();
    let failures = json[0]["failures"].as_array().unwrap();
    let lines: Vec<_> = output.stdout.lines().filter(|line| line.starts_with("::error ")).collect();
    assert!(!failures.is_empty());
    assert_eq!(lines.len(), failures.len(), "{}", output.stdout);
    let page = fs::read_to_string(&summary).unwrap();
    assert!(page.starts_with("what came before\n### splitbrain"), "{page}");
    for failure in failures {
        let name = failure["fingerprint"].as_str().unwrap();
        let is_told = |line: &&&str| line.contains(&format!("title={name}::"));
        let line = lines.iter().find(is_told).unwrap_or_else(|| panic!("{name}: {lines:?}"));
        assert!(line.starts_with(&format!("::error file={SWARM},line=")), "{line}");
        assert!(line.contains("%0Asplitbrain run "), "{line}");
        assert!(page.contains(&format!("<b>{name}</b>")), "{page}");
    }
    assert!(page.contains(" asked c to transfer "), "the summary contains the story: {page}");
}

#[test]
#[ignore = "slow"]
fn the_github_format_equals_plain_output_if_nothing_fails() {
    let home = folder("quiet");
    let plain = call(&home, &["sweep", WINDOW, "-n", "100"]);
    let github = call(&home, &["sweep", WINDOW, "-n", "100", "--format", "github"]);
    assert_eq!((plain.code, plain.stdout), (github.code, github.stdout));
}

#[test]
fn user_text_cannot_inject_a_github_workflow_command() {
    let home = folder("injected");
    let title = ["--set", "title=\"::error::boom\""];
    let output = call(&home, &["run", HAPPY, title[0], title[1], "--format", "github"]);
    assert_eq!(output.code, Some(0), "{}", output.stderr);
    let lines: Vec<&str> = output.stdout.lines().collect();
    let shown = lines.iter().position(|line| line.starts_with("::error::boom")).unwrap();
    let token = lines[..shown].iter().find_map(|line| line.strip_prefix("::stop-commands::"));
    let end = format!("::{}::", token.unwrap());
    assert!(lines[shown..].contains(&end.as_str()), "{}", output.stdout);
    let plain = call(&home, &["run", HAPPY, title[0], title[1]]).stdout;
    assert!(
        plain.starts_with("::error::boom"),
        "outside GitHub Actions the text is not escaped: {plain}"
    );
}

#[test]
#[ignore = "slow"]
fn file_names_and_titles_cannot_inject_workflow_commands_on_stdout_or_stderr() {
    let home = folder("obeyed");
    let scenario = path(&home, "::error::c.ron");
    fs::copy(Path::new(env!("CARGO_MANIFEST_DIR")).join(HAPPY), &scenario).unwrap();
    let call = |arguments: &[&str], format: &str, is_github: bool| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        command.current_dir(&home).args(arguments).args(["--format", format]);
        command.env("GITHUB_WORKSPACE", &home);
        let command = command.env_remove("GITHUB_ACTIONS").env_remove("GITHUB_STEP_SUMMARY");
        let output = command.envs(is_github.then_some(("GITHUB_ACTIONS", "true"))).output();
        let output = output.unwrap();
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
    };
    // Each prints user input at the start of a line; the last one reports its progress.
    let title = ["--set", "title=\"::error::boom\""];
    let commands: [&[&str]; 3] = [
        &["run", "::error::c.ron", title[0], title[1]],
        &["run", "::error::c.ron", "\n::error::absent.ron"],
        &["sweep", "::error::c.ron", title[0], title[1], "-n", "10000", "--time-limit", "1s"],
    ];
    for arguments in commands {
        for (format, is_github) in [("github", false), ("human", true)] {
            let streams = call(arguments, format, is_github);
            assert!(streams.iter().any(|text| text.contains("::error::")), "{arguments:?}");
            for text in streams {
                let mut token = None;
                for line in text.lines().map(str::trim_start) {
                    match &token {
                        Some(end) if line == end => token = None,
                        Some(_) => {}
                        None => {
                            let begins = line.strip_prefix("::stop-commands::");
                            token = begins.map(|token| format!("::{token}::"));
                            let is_ours = line.starts_with("::error file=%3A%3Aerror%3A%3Ac.ron,")
                                || line.starts_with("::warning file=%3A%3Aerror%3A%3Ac.ron,")
                                || line.starts_with("::error title=error 1::failed to read %0A");
                            let obeyed = token.is_none() && line.starts_with("::") && !is_ours;
                            assert!(!obeyed, "{arguments:?}, {format}: {line}");
                        }
                    }
                }
                assert_eq!(token, None, "workflow commands are enabled again at the end");
            }
        }
    }
    let plain = call(commands[0], "human", false);
    assert!(
        plain[0].starts_with("::error::boom"),
        "outside GitHub Actions the text is not escaped"
    );
}

#[test]
#[ignore = "slow"]
fn an_unwritable_output_file_does_not_hide_a_violation() {
    let home = folder("beside");
    fs::write(home.join("taken"), "a file, and no folder").unwrap();
    let (file, taken) = (path(&home, "taken/file"), path(&home, "taken"));
    let failing = ["--seed", "18", "--set", "ablate=[\"ForceDecision\"]"];
    let sweep = ["sweep", SWARM, "-n", "64", failing[2], failing[3]];
    let page = format!("--report={file}");
    let run = [&["run", SWARM][..], &failing].concat();
    for (arguments, code) in [
        ([&run[..], &[&page]].concat(), 1),
        ([&run[..], &["--record", &file]].concat(), 1),
        ([&run[..], &["--export", "history", "--out", &taken]].concat(), 1),
        ([&run[..], &["--junit", &file]].concat(), 1),
        ([&sweep[..], &["--junit", &file]].concat(), 1),
        ([&sweep[..], &["--report", &file]].concat(), 1),
        (vec!["run", HAPPY, "--junit", &file], 2),
    ] {
        let output = call(&home, &arguments);
        assert_eq!(output.code, Some(code), "{arguments:?}: {}", output.stderr);
        assert!(
            output.stdout.contains(if code == 1 { "FAIL" } else { "PASS" }),
            "{arguments:?}: the result is printed"
        );
        assert!(output.stderr.contains("error: failed to"), "{arguments:?}: {}", output.stderr);
    }
}

// Settings.

/// Writes `splitbrain.ron`, and returns its path.
fn write_settings(home: &Path, text: &str) -> String {
    let file = home.join("splitbrain.ron");
    fs::write(&file, text).unwrap();
    file.to_str().unwrap().to_owned()
}

#[test]
#[ignore = "slow"]
fn a_profile_supplies_the_options_that_the_command_line_omits() {
    let home = folder("profile");
    let text = r#"Pipelines(profiles: [
        (name: "change", count: 300, start: 7),
        (name: "night", inherits: "change", seeds: Rotating),
        (name: "strict", inherits: "change", require_exercised: ["atomic_commit.nontriviality=1"]),
    ])"#;
    let file = write_settings(&home, text);
    let sweep = |more: &[&str], variables: &[(&str, &str)]| {
        let fixed = ["sweep", WINDOW, "--config", &file, "--dry-run"];
        call_with(variables, &home, &[&fixed[..], more].concat())
    };
    let change = sweep(&["--profile", "change"], &[]).stdout;
    assert!(change.contains("seeds 7 to 306,"), "{change}");
    let louder = sweep(&["--profile", "change", "-n", "10", "--start", "3"], &[]).stdout;
    assert!(louder.contains("seeds 3 to 12,"), "{louder}");
    let nightly_sweep = |commit| sweep(&["--profile", "night"], &[("GITHUB_SHA", commit)]).stdout;
    assert_eq!(nightly_sweep("abc"), nightly_sweep("abc"));
    assert_ne!(nightly_sweep("abc"), nightly_sweep("abd"));
    assert_ne!(nightly_sweep("abc"), change);
    let by_hand = sweep(&["--profile", "night", "--rotate", "abc"], &[]).stdout;
    assert_eq!(
        by_hand,
        nightly_sweep("abc"),
        "passing the commit explicitly must select the same seeds"
    );
    let nowhere = sweep(&["--profile", "night"], &[]);
    assert_eq!(nowhere.code, Some(2));
    assert!(nowhere.stderr.contains("GITHUB_SHA"), "{}", nowhere.stderr);
    let unknown = sweep(&["--profile", "nihgt"], &[]);
    assert!(unknown.stderr.contains("did you mean `night`"), "{}", unknown.stderr);
    let strict = ["sweep", WINDOW, "--config", &file, "--profile", "strict"];
    let strict = call(&home, &strict);
    assert_eq!(strict.code, Some(3), "{}", strict.stdout);
    assert!(strict.stdout.contains("nontriviality was exercised in 0"), "{}", strict.stdout);
}

#[test]
fn the_error_for_a_missing_profile_shows_the_config_to_add() {
    let home = folder("no_profile");
    let sweep = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let sweep = ["sweep", "quorum/happy_path", "--profile", "change", "--dry-run"];
        command.current_dir(&home).args(sweep).output().unwrap()
    };
    let refused = sweep();
    let printed = String::from_utf8(refused.stderr).unwrap();
    assert_eq!(refused.status.code(), Some(2), "{printed}");
    let (file, text) = printed.split_once(" does not exist\nadd this to it:\n").unwrap();
    let file = home.join(file.rsplit(' ').next().unwrap());
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
    assert_eq!(sweep().status.code(), Some(0));
}

#[test]
fn profiles_are_listed_with_their_settings() {
    let listed = call(&folder("listed"), &["list", "profiles"]);
    assert_eq!(listed.code, Some(0), "{}", listed.stderr);
    let profile_line = listed.stdout.lines().find(|line| line.starts_with("night")).unwrap();
    assert!(profile_line.contains("seeds: Rotating, time_limit: 1200s"), "{profile_line}");
}

#[test]
fn errors_in_the_config_file_are_reported_with_their_positions() {
    let home = folder("mistakes");
    let file = write_settings(&home, "Pipelines(\n    profiles: [(name: \"a\", cuont: 3)],\n)");
    for arguments in [&["sweep", WINDOW, "--config", &file][..], &["check", &file]] {
        let output = call(&home, arguments);
        assert_eq!(output.code, Some(2), "{arguments:?}");
        assert!(output.stderr.contains("splitbrain.ron:2:"), "{}", output.stderr);
        assert!(output.stderr.contains("did you mean `count`"), "{}", output.stderr);
    }
    let usual = call(&home, &["check", "scenarios/splitbrain.ron"]);
    assert_eq!(usual.code, Some(0), "{}", usual.stderr);
    let missing = call(&home, &["sweep", WINDOW, "--config", "nowhere.ron"]);
    assert_eq!(missing.code, Some(2), "{}", missing.stderr);
}

#[test]
#[ignore = "slow"]
fn require_exercised_exits_with_3_if_unmet_and_with_2_for_an_unknown_name() {
    let home = folder("floors");
    let sweep =
        |floor: &str| call(&home, &["sweep", WINDOW, "-n", "100", "--require-exercised", floor]);
    assert_eq!(sweep("no_blocking=100%").code, Some(0));
    assert_eq!(sweep("window=90%").code, Some(0), "--require-exercised also accepts a fault's id");
    assert_eq!(
        sweep("1").code,
        Some(0),
        "an expected violation does not require coverage of other properties"
    );
    let below = sweep("atomic_commit.nontriviality=5%");
    assert_eq!(below.code, Some(3));
    let printed = below.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(printed.contains("and the minimum is 5"), "{printed}");
    let unknown = sweep("durabilty=1");
    assert_eq!(unknown.code, Some(2));
    assert!(unknown.stderr.contains("did you mean `durability`"), "{}", unknown.stderr);
}

#[test]
#[ignore = "slow"]
fn a_quarantined_failure_is_ignored_until_its_expiry_date_has_passed() {
    let home = folder("quarantine");
    // An audit of a half-committed transfer would leave `isolation` undecided.
    let fixed = ["sweep", SWARM, "-n", "300", BROKEN[0], BROKEN[1], "--set=workload.audits=0%"];
    let json = call(&home, &[&fixed[..], &["-f", "json"]].concat()).stdout;
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    let failures = json[0]["failures"].as_array().unwrap();
    let entries: Vec<String> = failures
        .iter()
        .map(|failure| {
            let name = failure["fingerprint"].as_str().unwrap();
            format!(
                "(scenario: \"two_phase_commit/swarm.ron\", failure: \"{name}\", \
                 until: \"2026-12-31\", reason: \"see the ticket\")"
            )
        })
        .collect();
    let sweep = |entries: &[String], today: &str| {
        let text = format!("Pipelines(quarantine: [{}])", entries.join(", "));
        let file = write_settings(&home, &text);
        let junit = path(&home, "report.xml");
        let more = ["--config", &file, "--today", today, "--junit", &junit, "--format", "github"];
        (call(&home, &[&fixed[..], &more].concat()), fs::read_to_string(&junit).unwrap())
    };
    let (output, report) = sweep(&entries, "2026-12-31");
    assert_eq!(output.code, Some(0), "{}", output.stdout);
    assert!(output.stdout.contains("in quarantine until 2026-12-31: see the ticket"));
    assert!(output.stdout.contains("::warning file="), "{}", output.stdout);
    let report = Document::parse(&report).unwrap();
    assert_valid_junit(&report);
    let aside = cases(&report);
    let aside = aside.iter().filter(|case| outcome(case).1.contains("see the ticket"));
    assert_eq!(aside.count(), entries.len());
    let (expired, _) = sweep(&entries, "2027-01-01");
    assert_eq!(expired.code, Some(1), "{}", expired.stdout);
    assert!(expired.stderr.contains("expired on 2026-12-31"), "{}", expired.stderr);
    let (another, _) = sweep(&entries[1..], "2026-12-31");
    assert_eq!(another.code, Some(1), "a failure that is not quarantined fails the sweep");
    let stale = entries[0].replace("atomic_commit.", "never.");
    let (stale, _) = sweep(&[&entries[..], &[stale]].concat(), "2026-12-31");
    assert!(stale.stdout.contains("not seen in this sweep"), "{}", stale.stdout);
}

#[test]
fn the_time_budget_is_divided_among_all_scenarios() {
    let home = folder("time");
    let fixed = ["sweep", HAPPY, WINDOW, SWARM, "-n", "100000000", "--time-limit", "1ns"];
    let output = call(&home, &[&fixed[..], &["-f", "json"]].concat());
    let json: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
    for nth in 0..3 {
        let seeds = json[nth]["counts"]["seeds"].as_u64().unwrap();
        assert!(seeds <= 256, "{}", output.stdout);
        assert_eq!(json[nth]["ending"], "time_limit");
        // The limit can end even the first seed.
        assert!(seeds > 0 || json[nth]["verdict"] == "inconclusive", "{}", output.stdout);
    }
}
