//! The command line, end to end: arguments in; stdout, stderr and an exit code out.
//!
//! ```text
//!   arguments ──▶ splitbrain ──▶ stdout: results     stderr: errors     exit code: the verdict
//! ```
//!
//! Every test starts the binary. The golden files of the reports cover the layout of screens. These
//! tests cover what scripts rely on: exit codes, JSON, identical output, quiet exits on closed
//! pipes, and that every listed term can be explained.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::faulty;
use crate::subprocess;
use serde_json::Value;
use splitbrain::{engine::sim::runner::Catalog, scenario::registry::Registry};
use std::{
    fs,
    io::{BufRead, BufReader},
    path::PathBuf,
    process::{Command, Output, Stdio},
};

const HAPPY: &str = "scenarios/two_phase_commit/happy_path.ron";
const WINDOW: &str = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";

fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments);
    for variable in ["NO_COLOR", "CLICOLOR", "CLICOLOR_FORCE"] {
        command.env_remove(variable);
    }
    command
}

/// The result of a command.
#[derive(Debug, PartialEq, Eq)]
struct CommandOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> Self {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let (stdout, stderr) = (text(output.stdout), text(output.stderr));
        Self { code: output.status.code(), stdout, stderr }
    }
}

fn splitbrain(arguments: &[&str]) -> CommandOutput {
    command(arguments).output().unwrap().into()
}

/// Runs a command, asserts that it succeeds, and returns its stdout.
fn succeeds(arguments: &[&str]) -> String {
    let output = splitbrain(arguments);
    assert_eq!(output.code, Some(0), "{arguments:?}: {}{}", output.stdout, output.stderr);
    assert!(!output.stdout.is_empty(), "{arguments:?} must print something");
    output.stdout
}

/// Runs a command that must fail with a usage error, and returns the message.
fn usage_error(arguments: &[&str]) -> String {
    let output = splitbrain(arguments);
    assert_eq!(output.code, Some(2), "{arguments:?}: {}{}", output.stdout, output.stderr);
    assert_eq!(output.stdout, "", "{arguments:?}");
    output.stderr
}

/// A new and empty folder for one test.
fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("cli").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Writes the happy-path scenario with `old` replaced by `new`, and returns its path.
fn edited_scenario(name: &str, old: &str, new: &str) -> String {
    let text = fs::read_to_string(PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(HAPPY)).unwrap();
    assert!(text.contains(old), "{old}");
    let path = folder(name).join("altered.ron");
    fs::write(&path, text.replace(old, new)).unwrap();
    path.to_str().unwrap().to_owned()
}

// Exit codes.

#[test]
fn help_lists_the_options_of_a_command_and_all_exit_codes() {
    let help = succeeds(&["run", "--help"]);
    for option in ["--seed", "--set", "--until", "--trace", "--report", "--verify-determinism"] {
        assert!(help.contains(option), "{option} is not in\n{help}");
    }
    let help = succeeds(&["--help"]);
    assert!(help.contains("Exit codes:") && help.contains("nothing to run"), "{help}");
}

#[test]
fn help_describes_the_main_commands_and_names_each_other_one_once() {
    let help = succeeds(&["--help"]);
    let (main, rest) = help.split_once("Other commands,").unwrap();
    let (others, _) = rest.split_once("Options:").unwrap();
    // The completion script is generated from the same commands, without the groups.
    let script = succeeds(&["completions", "bash"]);
    let cases = script.lines().filter_map(|line| line.trim().strip_prefix("splitbrain,"));
    let commands: Vec<&str> = cases.map(|case| case.trim_end_matches(')')).collect();
    assert!(commands.len() > 20, "{commands:?}");
    for command in commands.into_iter().filter(|command| *command != "help") {
        let described = main.matches(&format!("\n  {command} ")).count();
        let named = others.split([' ', ',', '\n']).filter(|name| *name == command).count();
        assert_eq!(described + named, 1, "{command}:\n{help}");
    }
    for command in ["new", "run", "sweep", "play", "exercise", "study"] {
        assert!(main.contains(&format!("\n  {command} ")), "{command} is a main command:\n{help}");
    }
    assert!(help.lines().all(|line| line.chars().count() <= 100), "{help}");
    assert_eq!(succeeds(&["help"]), help);
}

#[test]
#[ignore = "slow"]
fn an_expected_result_exits_with_0_even_if_it_is_a_violation() {
    assert!(succeeds(&["run", HAPPY]).contains("seed 1"));
    let stdout = succeeds(&["run", WINDOW]);
    assert!(stdout.contains("PASS      the scenario expects this violation"), "{stdout}");
}

#[test]
fn an_expected_violation_that_does_not_occur_exits_with_1() {
    let output = splitbrain(&["run", HAPPY, "--set", "expect=Violates(\"no_blocking\")"]);
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    assert!(output.stdout.contains("no_blocking is not violated"), "{}", output.stdout);
}

#[test]
#[ignore = "slow"]
fn an_unexpected_violation_exits_with_1() {
    let output = splitbrain(&["run", WINDOW, "--set", "expect=Holds"]);
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    assert!(output.stdout.contains("VIOLATED  no_blocking"), "{}", output.stdout);
}

#[test]
fn a_run_that_exercises_no_check_exits_with_3() {
    let run = |checks: &str| splitbrain(&["run", HAPPY, "--set", &format!("checks={checks}")]);
    let output = run("[Durability]");
    assert_eq!(output.code, Some(3), "{}", output.stdout);
    assert!(output.stdout.contains("UNDECIDED nothing was exercised"), "{}", output.stdout);
    assert_eq!(
        run("[Durability, Conservation]").code,
        Some(0),
        "the run must pass if at least one check was exercised"
    );
    assert_eq!(run("[]").code, Some(0), "a scenario without checks passes");
}

#[test]
#[ignore = "slow"]
fn a_scenario_can_expect_named_violations_and_allow_additional_ones() {
    const STALE: &str = "scenarios/quorum/partial_quorums_are_stale.ron";
    let expecting = |command: &str, expect: &str| {
        let expect = format!("expect={expect}");
        splitbrain(
            &[
                &[command, STALE, "--set", &expect][..],
                [&["-n", "3"], &[][..]][usize::from(command == "run")],
            ]
            .concat(),
        )
    };
    for command in ["run", "sweep"] {
        assert_eq!(expecting(command, "Violates(\"linearizable\")").code, Some(1), "{command}");
        let output = expecting(command, "ViolatesAll([\"linearizable\", \"..\"])");
        assert_eq!(output.code, Some(0), "{command}: {}", output.stdout);
        for part in ["PASS", "linearizable", "staleness.versions"] {
            assert!(output.stdout.contains(part), "{part} is not in\n{}", output.stdout);
        }
    }
    let alone = expecting("run", "ViolatesAll([\"..\"])");
    assert!(
        alone.code == Some(2) && alone.stderr.contains("needs at least one named property"),
        "{alone:?}"
    );
}

#[test]
#[ignore = "slow"]
fn a_usage_error_exits_with_2_and_suggests_a_correction() {
    assert!(usage_error(&["run"]).contains("SCENARIO"));
    assert!(usage_error(&["rum", HAPPY]).contains("'run'"));
    assert!(usage_error(&["run", HAPPY, "--sede", "4"]).contains("--seed"));
    assert!(usage_error(&["run", HAPPY, "--seed", "four"]).contains("a seed must be a number"));
    assert!(usage_error(&["run", HAPPY, "--until", "4sec"]).contains("units are"));
    assert!(usage_error(&["run", "scenarios/absent.ron"]).contains("scenarios/absent.ron"));
}

#[test]
fn a_fault_rule_that_never_fires_exits_with_2() {
    let rule = r#"faults: [(id: "late", when: Before(event: Step("ForceDecision"), nth: 9999), do: Crash(node: Actor, down: "1s"))], run:"#;
    let path = edited_scenario("never_fires", "run:", rule);
    for subcommand in ["run", "check"] {
        let output = splitbrain(&[subcommand, &path]);
        assert_eq!(output.code, Some(2), "{}", output.stdout);
        assert!(output.stderr.contains("error[SB0501]") && output.stderr.contains("`late`"));
    }
}

#[test]
fn an_empty_folder_exits_with_4() {
    let empty = folder("empty");
    for subcommand in ["run", "check"] {
        let output = splitbrain(&[subcommand, empty.to_str().unwrap()]);
        assert_eq!((output.code, output.stdout.as_str()), (Some(4), ""));
        assert!(output.stderr.contains("no scenario"), "{}", output.stderr);
    }
}

#[test]
fn one_invalid_file_prevents_all_given_scenarios_from_running() {
    let output = splitbrain(&["run", HAPPY, "tests/malformed/unknown_step.ron"]);
    assert_eq!((output.code, output.stdout.as_str()), (Some(2), ""));
    assert!(output.stderr.ends_with("1 of 2 files cannot be run\n"), "{}", output.stderr);
}

// Determinism.

#[test]
#[ignore = "slow"]
fn run_output_is_identical_for_the_same_seed_and_differs_for_another() {
    for format in ["human", "json", "jsonl"] {
        let run =
            |seed| splitbrain(&["run", WINDOW, "--trace", "--format", format, "--seed", seed]);
        assert_eq!(run("7"), run("7"), "{format}");
        assert_ne!(run("7").stdout, run("8").stdout, "{format}");
    }
}

#[test]
#[ignore = "slow"]
fn all_shipped_scenarios_pass_verify_determinism() {
    succeeds(&["run", "scenarios", "--verify-determinism"]);
}

#[test]
fn a_random_seed_is_printed_so_that_the_run_can_be_reproduced() {
    let line: Value =
        serde_json::from_str(&succeeds(&["run", HAPPY, "-s", "random", "-f", "jsonl"])).unwrap();
    let seed = line["seed"].as_str().unwrap();
    let again: Value =
        serde_json::from_str(&succeeds(&["run", HAPPY, "-s", seed, "-f", "jsonl"])).unwrap();
    assert_eq!(line, again);
}

// JSON.

fn assert_one_of(value: &Value, choices: &[&str]) {
    assert!(
        value.as_str().is_some_and(|text| choices.contains(&text)),
        "{value} is not one of {choices:?}"
    );
}

fn assert_run_schema(run: &Value) {
    assert_one_of(&run["type"], &["run"]);
    assert_eq!(run["schema"], "splitbrain.event/1");
    assert!(run["scenario"].as_str().unwrap().contains(".ron"), "{run}");
    assert!(run["seed"].as_str().unwrap().parse::<u64>().is_ok(), "{run}");
    assert_one_of(&run["verdict"], &["holds", "violated", "unknown"]);
    assert!(run["expected"].is_string(), "{run}");
    let hash = run["trace_hash"].as_str().unwrap();
    assert!(hash.chars().filter(char::is_ascii_hexdigit).count() >= 32, "{hash}");
    assert!(run["counters"]["events"].as_u64().unwrap() > 0);
    assert!(run["counters"]["messages"].is_object() && run["counters"]["records"].is_object());
    let checks = run["checks"].as_array().unwrap();
    assert!(!checks.is_empty());
    checks.iter().for_each(assert_check_schema);
}

fn assert_check_schema(check: &Value) {
    assert!(check["name"].is_string(), "{check}");
    assert_one_of(&check["verdict"], &["holds", "violated", "unknown", "not_exercised"]);
    assert!(check["exercised"].is_u64(), "{check}");
    if check["verdict"] == "violated" {
        assert!(check["witness"]["sentence"].is_string(), "{check}");
        assert!(!check["witness"]["citations"].as_array().unwrap().is_empty(), "{check}");
    } else {
        assert!(check["witness"].is_null(), "{check}");
    }
}

#[test]
#[ignore = "slow"]
fn jsonl_output_has_one_object_per_run() {
    let lines = succeeds(&["run", "scenarios/two_phase_commit", "--format", "jsonl"]);
    let runs: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(runs.len() >= 13, "{}", runs.len());
    runs.iter().for_each(assert_run_schema);
    assert!(runs.iter().any(|run| run["verdict"] == "violated"));
}

#[test]
#[ignore = "slow"]
fn json_output_is_an_array_of_the_same_runs_as_jsonl() {
    let document: Value =
        serde_json::from_str(&succeeds(&["run", HAPPY, WINDOW, "-f", "json"])).unwrap();
    let lines = succeeds(&["run", HAPPY, WINDOW, "-f", "jsonl"]);
    let runs: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(document, Value::from(runs));
}

#[test]
fn json_output_preserves_a_64_bit_seed() {
    let seed = u64::MAX.to_string();
    let line: Value =
        serde_json::from_str(&succeeds(&["run", HAPPY, "-s", &seed, "-f", "jsonl"])).unwrap();
    assert_eq!(line["seed"], seed.as_str());
}

// Settings.

#[test]
fn the_set_flag_overrides_a_scenario_setting() {
    let lossy = succeeds(&["run", HAPPY, "--set", "network.loss=5%", "-f", "jsonl"]);
    assert_ne!(lossy, succeeds(&["run", HAPPY, "-f", "jsonl"]));
    let stdout = succeeds(&["run", HAPPY, "--set", "network.loss=5%"]);
    assert!(
        stdout.contains("--set 'network.loss=5%'"),
        "the reproduction command must include the override:\n{stdout}"
    );
}

#[test]
fn an_unknown_set_path_is_an_error_that_lists_the_valid_paths() {
    let printed = usage_error(&["run", HAPPY, "--set", "network.los=5%"]);
    assert!(printed.contains("--set network.los=5%") && printed.contains("`loss`"), "{printed}");
    let printed = usage_error(&["run", WINDOW, "--set", "faults.windw.do.down=1s"]);
    assert!(printed.contains("did you mean `window`") && printed.contains("weather"), "{printed}");
}

#[test]
fn an_invalid_set_value_is_an_error_that_names_the_flag() {
    let printed = usage_error(&["run", HAPPY, "--set", "network.loss=101%"]);
    assert!(printed.contains("error[SB0302]"), "{printed}");
    assert!(printed.contains("this part comes from `--set network.loss=101%`"), "{printed}");
    assert!(usage_error(&["run", HAPPY, "--set", "network.loss"]).contains("PATH=VALUE"));
}

#[test]
#[ignore = "slow"]
fn the_until_flag_stops_a_run_early() {
    let events = |arguments: &[&str]| {
        let line: Value = serde_json::from_str(&succeeds(arguments)).unwrap();
        line["counters"]["events"].as_u64().unwrap()
    };
    let all = events(&["run", HAPPY, "-f", "jsonl"]);
    let part = events(&["run", HAPPY, "-f", "jsonl", "--until", "1s"]);
    assert!(0 < part && part < all, "expected 0 < {part} < {all}");
    assert!(succeeds(&["run", HAPPY, "--until", "1s"]).contains("--until 1s"));
}

#[test]
#[ignore = "slow"]
fn reports_are_written_to_the_requested_location() {
    let out = folder("reports");
    let stdout = succeeds(&["run", HAPPY, "--report", "--out", out.to_str().unwrap()]);
    let picture = out.join("happy_path/1/space_time.svg");
    assert!(picture.exists() && stdout.contains("happy_path/1/report.html"), "{stdout}");
}

// Lists.

#[test]
#[ignore = "slow"]
fn list_prints_every_category_as_text_and_as_json() {
    for kind in ["scenarios", "protocols", "workloads", "checks", "mistakes"] {
        let listed = succeeds(&["list", kind]);
        assert!(listed.lines().all(|line| line.chars().count() <= 100), "{listed}");
        // Text that does not fit after a name goes below it.
        let rows = listed.lines().filter(|line| !line.starts_with(' ')).count();
        let lines = succeeds(&["list", kind, "-f", "jsonl"]);
        for line in lines.lines() {
            let row: Value = serde_json::from_str(line).unwrap();
            assert!(row["name"].is_string() && row["about"].is_string(), "{row}");
        }
        let document: Value =
            serde_json::from_str(&succeeds(&["list", kind, "-f", "json"])).unwrap();
        assert_eq!((rows, rows), (lines.lines().count(), document.as_array().unwrap().len()));
    }
    assert!(
        succeeds(&["list", "two_phase_commit"]).contains(HAPPY),
        "a group can be selected by name"
    );
    let groups = succeeds(&["list"]);
    assert!(groups.lines().count() < 40 && groups.contains("\nwal "), "{groups}");
    assert!(usage_error(&["list", "protocol"]).contains("protocols"));
}

#[test]
fn listing_a_folder_without_scenarios_exits_with_4() {
    let empty = folder("empty_list");
    let output = splitbrain(&["list", "scenarios", empty.to_str().unwrap()]);
    assert_eq!((output.code, output.stdout.as_str()), (Some(4), ""));
    assert!(output.stderr.contains("no scenario"), "{}", output.stderr);
}

#[test]
#[ignore = "slow"]
fn the_list_of_a_core_pattern_starts_with_its_first_failure() {
    let overview = succeeds(&["list"]);
    for group in ["two_phase_commit", "saga_orchestration", "quorum", "wal"] {
        let file = format!("scenarios/{group}/first_failure.ron");
        let listed = succeeds(&["list", group]);
        assert!(listed.starts_with(&file), "{listed}");
        assert!(listed.ends_with(&format!("splitbrain run {file}\n")), "{listed}");
        assert!(overview.contains(&format!("run {group}/first_failure")), "{overview}");
        assert!(succeeds(&["run", &file]).contains("VIOLATED"));
    }
}

// Checks.

#[test]
fn every_check_with_named_settings_takes_only() {
    let registry = Registry::built_in();
    let catalog = Catalog::named(&["c"]).into();
    for entry in registry.checks().iter().filter(|entry| entry.name != "Rules") {
        // That property needs a log with transactions.
        for property in entry.properties.iter().filter(|it| it.name != "recovery.atomic") {
            let text = format!("{}(only: [{:?}])", entry.name, property.name);
            let checker = registry.check(&text, &catalog).unwrap();
            assert_eq!(checker.configured_properties(), Some(&[*property][..]), "{text}");
            assert!(checker.explorable().iter().all(|name| *name == property.name), "{text}");
            assert_eq!(checker.fork().is_none(), checker.explorable().is_empty(), "{text}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn only_drops_the_other_properties_and_keeps_the_other_settings() {
    let code = |check: &str| {
        let checks = format!("checks=[{check}]");
        splitbrain(&["run", WINDOW, "--set", &checks, "--set", "expect=Holds"]).code
    };
    assert_eq!(code(r#"NoBlocking(only: ["no_blocking"])"#), Some(1));
    assert_eq!(code(r#"NoBlocking(only: ["no_blocking"] /* é, */, limit: "6s")"#), Some(0));
    assert_eq!(code(r#"NoBlocking(limit: "6s", only: ["no_blocking"])"#), Some(0));

    let prefix = r#"checks=[Recovery(only: ["prefix"])]"#;
    let output = succeeds(&["run", "wal/first_failure", "--set", prefix, "--set", "expect=Holds"]);
    assert!(!output.contains("recovery.acknowledged"), "{output}");
}

#[test]
fn a_mistake_in_only_is_a_usage_error() {
    for (only, message) in [
        ("[]", "selects no property"),
        (r#"["prefx"]"#, "choose from prefix, acknowledged"),
        (r#"["prefix"]"#, "add it to `only` of `Recovery`"),
    ] {
        let checks = format!("checks=[Recovery(only: {only})]");
        let error = usage_error(&["run", "wal/first_failure", "--set", &checks]);
        assert!(error.contains(message), "{error}");
    }
}

#[test]
#[ignore = "slow"]
fn the_witness_of_blocking_prefers_a_participant_with_locks() {
    // Both accounts of t15 are on p1. p3 only votes, and is in doubt for slightly longer.
    assert!(succeeds(&["run", WINDOW]).contains("p1 was in doubt about t15"));
    let above_p1 = r#"checks=[NoBlocking(limit: "5056ms")]"#;
    assert!(succeeds(&["run", WINDOW, "--set", above_p1]).contains("p3 was in doubt about t15"));
}

// Starters.

/// Returns the names of the built-in protocols, except `Process`, which needs an external program.
fn protocols() -> Vec<String> {
    let lines = succeeds(&["list", "protocols", "-f", "jsonl"]);
    let names = lines.lines().map(|line| {
        let row: Value = serde_json::from_str(line).unwrap();
        row["name"].as_str().unwrap().to_owned()
    });
    names.filter(|name| !["Process", "Engine", "Servers"].contains(&name.as_str())).collect()
}

#[test]
#[ignore = "slow"]
fn the_starter_scenario_of_every_protocol_is_valid_and_passes() {
    let folder = folder("starters");
    for protocol in protocols() {
        let path = folder.join("below").join(format!("{protocol}.ron"));
        let path = path.to_str().unwrap();
        let printed = succeeds(&["new", "scenario", path, "--protocol", &protocol]);
        assert!(printed.contains(&format!("splitbrain run {path}")), "{printed}");
        succeeds(&["check", path]);
        let lines = succeeds(&["run", path, "-f", "jsonl"]);
        let run: Value = serde_json::from_str(&lines).unwrap();
        assert!(run["counters"]["operations"]["ok"].as_u64().unwrap() > 0, "{protocol}: {run}");
        let checks = run["checks"].as_array().unwrap();
        assert!(checks.iter().any(|check| check["verdict"] == "holds"), "{protocol}: {run}");
    }
}

#[test]
#[ignore = "slow"]
fn each_starter_scenario_fails_with_a_step_ablated_and_why_names_the_step() {
    let folder = folder("starter_fails");
    // The bug of a system is in its architecture: see `system.rs`.
    for protocol in protocols().into_iter().filter(|name| name != "System") {
        let path = folder.join(format!("{protocol}.ron"));
        let (path, shrunk) =
            (path.to_str().unwrap(), folder.join(format!("{protocol}_shrunk.ron")));
        succeeds(&["new", "scenario", path, "--protocol", &protocol]);
        let next = succeeds(&["run", path]);
        let name = next.trim_end().rsplit_once("splitbrain sweep ").unwrap().1;
        assert!(path.ends_with(&format!("{name}.ron")), "{next}");
        succeeds(&["sweep", name, "-n", "60"]);
        let text = fs::read_to_string(path).unwrap();
        fs::write(path, text.replace("// ablate:", "ablate:")).unwrap();
        let failed = splitbrain(&["run", path]);
        assert_eq!(failed.code, Some(1), "{protocol}: {}", failed.stdout);
        let next = failed.stdout.lines().last().unwrap();
        let address = format!("{name}@1");
        assert!(next.ends_with(&format!("splitbrain shrink {address}")), "{next}");
        let shrunk = shrunk.to_str().unwrap();
        succeeds(&["shrink", &address, "-o", shrunk]);
        succeeds(&["run", shrunk]);
        let step = text.split("// ablate: [\"").nth(1).unwrap().split('"').next().unwrap();
        let why = succeeds(&["why", &address]);
        assert!(why.contains(step), "{protocol} without {step}: {why}");
        // The starter's commented-out expectation is then met.
        fs::write(path, text.replace("// ablate:", "ablate:").replace("// expect:", "expect:"))
            .unwrap();
        succeeds(&["run", path]);
    }
}

#[test]
#[ignore = "slow"]
fn shrink_guard_writes_a_regression_scenario_that_fails_until_the_bug_is_fixed() {
    let folder = folder("guards");
    let guard = folder.join("guard.ron");
    let guard = guard.to_str().unwrap();
    let bug = ["--set", "ablate=[\"ForceDecision\"]"];
    let swarm = "two_phase_commit/swarm@18";
    succeeds(&["shrink", swarm, bug[0], bug[1], "--guard", "-o", guard]);
    assert_eq!(
        splitbrain(&["run", guard]).code,
        Some(1),
        "the regression scenario fails while the bug exists"
    );
    succeeds(&["run", guard, "--set", "ablate=[]"]);
    // Without `--guard`, the file expects the violation, and explains how to change that.
    succeeds(&["shrink", swarm, bug[0], bug[1], "-o", guard]);
    succeeds(&["run", guard]);
    let text = fs::read_to_string(guard).unwrap();
    assert!(text.contains("`shrink --guard`"), "{text}");
    assert_eq!(splitbrain(&["run", guard, "--set", "expect=Holds"]).code, Some(1));
}

#[test]
#[ignore = "slow"]
fn running_several_scenarios_ends_with_a_summary_of_the_failed_ones() {
    let folder = folder("summary");
    for name in ["a", "b", "c"] {
        let text = fs::read_to_string(HAPPY).unwrap();
        let wrong = text.replace("checks:", "expect: Violates(\"conservation\"), checks:");
        let text = if name == "a" { wrong } else { text };
        fs::write(folder.join(format!("{name}.ron")), text).unwrap();
    }
    let output = splitbrain(&["run", folder.to_str().unwrap()]);
    assert_eq!(output.code, Some(1));
    let (_, summary) =
        output.stdout.split_once("summary   3 scenarios: 1 failed, 2 as expected\n").unwrap();
    assert!(summary.starts_with("failed    ") && summary.contains("/a@1"), "{summary}");
    let why = summary.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(why.contains("but conservation is not violated"), "{summary}");
}

#[test]
#[ignore = "slow"]
fn the_commented_out_fault_rules_in_starter_scenarios_are_valid() {
    let folder = folder("starter_rules");
    for protocol in protocols() {
        let path = folder.join(format!("{protocol}.ron"));
        succeeds(&["new", "scenario", path.to_str().unwrap(), "--protocol", &protocol]);
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, text.replace("// (id:", "(id:").replace("// expect:", "expect:")).unwrap();
        succeeds(&["check", path.to_str().unwrap()]);
    }
}

#[test]
#[ignore = "slow"]
fn the_settings_that_explain_prints_can_be_written_into_a_scenario() {
    for protocol in protocols() {
        let page = succeeds(&["explain", &protocol]);
        let settings = page.split_once("with their defaults:\n").unwrap().1;
        let settings = settings.split_once("\n\n").map_or(settings, |(settings, _)| settings);
        let path = folder(&format!("settings_{protocol}")).join("all.ron");
        let path = path.to_str().unwrap();
        succeeds(&["new", "scenario", path, "--protocol", &protocol]);
        let given = format!("protocol={}", settings.trim());
        let plain = format!("protocol={protocol}()");
        assert!(settings.contains(": "), "{settings}");
        if protocol == "System" {
            // The default system is empty, so the starter's calls and faults would name nothing.
            let empty = r#"Scenario(title: "t", protocol: System(), workload: Requests([(at: "0s", ask: Call(to: "a.b", fields: {}))]), checks: [Progress], run: (for: "1s"))"#;
            fs::write(path, empty).unwrap();
            let errors = usage_error(&["check", path, "--set", &given]);
            assert!(errors.contains("no request handler is called `a.b`"), "{errors}");
            continue;
        }
        // A default that is written out can get a warning that it has no effect.
        let run = |settings: &str| {
            let mut run: Value =
                serde_json::from_str(&succeeds(&["run", path, "--set", settings, "-f", "jsonl"]))
                    .unwrap();
            run["gaps"].take();
            run
        };
        assert_eq!(run(&given), run(&plain),);
    }
}

#[test]
fn new_scenario_does_not_overwrite_an_existing_file() {
    let path = folder("refuses").join("mine.ron");
    fs::write(&path, "mine").unwrap();
    let printed = usage_error(&["new", "scenario", path.to_str().unwrap()]);
    assert!(printed.contains("exists"), "{printed}");
    assert_eq!(fs::read_to_string(&path).unwrap(), "mine");
}

#[test]
fn new_scenario_with_an_unknown_protocol_suggests_a_name_and_writes_no_file() {
    let path = folder("unknown_protocol").join("mine.ron");
    let printed =
        usage_error(&["new", "scenario", path.to_str().unwrap(), "--protocol", "TwoPhaseComit"]);
    assert!(printed.contains("did you mean `TwoPhaseCommit`?"), "{printed}");
    assert!(!path.exists());
}

#[test]
fn completions_are_generated_for_bash_zsh_and_fish() {
    for shell in ["bash", "zsh", "fish"] {
        assert!(succeeds(&["completions", shell]).contains("splitbrain"), "{shell}");
    }
}

// The terminal.

/// Reads one line and closes the pipe, as `head -1` does.
fn head(arguments: &[&str]) -> (String, CommandOutput) {
    let mut call = command(arguments);
    let mut child = call.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::with_capacity(1, child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    (line, child.wait_with_output().unwrap().into())
}

#[test]
#[ignore = "slow"]
fn a_closed_pipe_ends_the_program_without_a_panic() {
    for arguments in [
        &["run", "scenarios/two_phase_commit", "--trace", "--seed", "3"][..],
        &["run", "scenarios/two_phase_commit", "-f", "jsonl"],
        &["list", "mistakes"],
        &["completions", "zsh"],
        &["run", "--help"],
    ] {
        let (line, output) = head(arguments);
        assert!(!line.is_empty(), "{arguments:?}");
        // Warnings about a run are printed whether or not stdout is read.
        let complete = command(arguments).stdout(Stdio::null()).output().unwrap();
        assert_eq!(output.stderr, String::from_utf8(complete.stderr).unwrap(), "{arguments:?}");
        assert_eq!(output.code, Some(0), "{arguments:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_closed_pipe_changes_neither_the_exit_code_nor_the_saved_files() {
    let artifacts = folder("left_early").join("finds");
    let out = folder("left_early_out");
    let broken = ["--set", "ablate=[\"HoldLocks\"]", "-f", "jsonl", "--artifacts"];
    let swarm = "scenarios/two_phase_commit/swarm.ron";
    let places = [artifacts.to_str().unwrap(), "--out", out.to_str().unwrap()];
    let sweep = [&["sweep", swarm, "-n", "300"][..], &broken, &places].concat();
    let (line, output) = head(&sweep);
    assert!(line.contains("header"), "{line}");
    assert_eq!(
        (output.code, output.stderr.as_str()),
        (Some(1), ""),
        "expected exit code 1 for the failing seeds, and an empty stderr"
    );
    assert!(artifacts.exists() && out.join("failed.json").exists());
}

#[cfg(target_os = "linux")]
#[test]
fn a_write_error_on_stdout_exits_with_2() {
    let full = fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
    let mut call = command(&["list", "mistakes"]);
    let output: CommandOutput = call.stdout(full).output().unwrap().into();
    assert_eq!(output.code, Some(2), "{}", output.stderr);
    assert!(output.stderr.contains("failed to write results"), "{}", output.stderr);
}

// Internal errors.

/// A protocol that panics at an unexpected point: before the run starts.
mod shaky {
    use super::faulty::{Config, Message, Record, Step, Timer};
    use splitbrain::{
        base::ids::{NodeId, OpId},
        engine::{
            api::{
                context::Ctx,
                protocol::{Logged, NodeSpec, Protocol},
            },
            events::{facts::Facts, operations::Operation},
        },
    };

    #[derive(Clone, Debug, serde::Serialize)]
    pub(super) struct PanickingTopology;

    impl Protocol for PanickingTopology {
        const NAME: &'static str = "Shaky";
        const SUMMARY: &'static str = "planted";
        type Config = Config;
        type Message = Message;
        type Record = Record;
        type Timer = Timer;
        type Step = Step;

        fn topology(_: &Config) -> Vec<NodeSpec> {
            panic!("there is no such place")
        }

        fn new(_: &Config, _: NodeId) -> Self {
            Self
        }

        fn on_boot(&mut self, _: &mut Ctx<'_, Self>) {}

        fn on_request(&mut self, _: OpId, _: Operation, _: &mut Ctx<'_, Self>) {}

        fn on_message(&mut self, _: NodeId, _: Message, _: &mut Ctx<'_, Self>) {}

        fn on_timer(&mut self, _: Timer, _: &mut Ctx<'_, Self>) {}

        fn apply(&mut self, _: Logged<Record>) {}

        fn facts(_: &Record, _: &mut Facts) {}
    }
}

#[test]
fn an_uncaught_panic_exits_with_70_and_asks_for_a_bug_report() {
    let registry = Registry::built_in().with_protocol::<shaky::PanickingTopology>();
    subprocess::serve("splitbrain", &registry);
    let home = folder("shaky");
    let scenario = r#"Scenario(title: "x", protocol: Shaky, run: (for: "1s"))"#;
    fs::write(home.join("shaky.ron"), scenario).unwrap();
    let host = "cli::an_uncaught_panic_exits_with_70_and_asks_for_a_bug_report";
    let mut program = subprocess::command(host, "check shaky.ron");
    let output: CommandOutput = program.current_dir(home).output().unwrap().into();
    assert_eq!(output.code, Some(70), "{}{}", output.stdout, output.stderr);
    for words in ["there is no such place", "a bug in splitbrain", "please report it"] {
        assert!(output.stderr.contains(words), "{words} is not in {}", output.stderr);
    }
}

#[test]
#[ignore = "slow"]
fn colours_are_used_only_when_requested() {
    let escaped = |output: CommandOutput| {
        (output.stdout.contains('\u{1b}'), output.stderr.contains('\u{1b}'))
    };
    let bad = "tests/malformed/unknown_step.ron";
    assert_eq!(escaped(splitbrain(&["run", HAPPY, "--color", "always"])), (true, false));
    assert_eq!(escaped(splitbrain(&["run", bad, "--color", "always"])), (false, true));
    assert_eq!(escaped(splitbrain(&["run", HAPPY, "--color", "never"])), (false, false));
    assert_eq!(escaped(splitbrain(&["run", HAPPY])), (false, false), "piped output has no colour");
    for path in [HAPPY, bad] {
        let output = command(&["run", path]).env("NO_COLOR", "1").output().unwrap().into();
        assert_eq!(escaped(output), (false, false), "{path}");
        let never = command(&["run", path, "--color", "never"]).env("CLICOLOR_FORCE", "1").output();
        assert_eq!(escaped(never.unwrap().into()), (false, false), "{path}");
    }
}

#[test]
fn the_version_flag_prints_the_version_of_the_package() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.arg("--version").output().expect("the program starts");
    let expected = concat!("splitbrain ", env!("CARGO_PKG_VERSION"));
    assert_eq!(String::from_utf8_lossy(&output.stdout).trim_end(), expected);
}
