//! Sweeps: the same seeds give identical output, for any number of threads and shards.
//!
//! ```text
//!   1, 2, 7 threads ─┐                             panics, expectations, limits of a sweep:
//!   3 slices, merged ┼──▶ equal bytes              small scenarios with known answers
//!   one whole sweep ─┘
//! ```
//!
//! Most tests start the binary, since it handles threads and files. A protocol that panics and one
//! that leaks state across runs are planted here, to show that a sweep finds both.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::faulty;
use serde_json::Value;
use splitbrain::{
    base::text::source::EditedText,
    scenario::{load::load, plan::Plan, registry::Registry},
    search::{
        seeds::{Seeds, Slice},
        sweep::{
            SequentialExecutor, SweepHeader, SweepParams, SweepResult, SweepStopReason, sweep,
        },
        verdict::verdict,
    },
};
use std::{
    fs,
    io::{BufRead, BufReader},
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const SWARM: &str = "scenarios/two_phase_commit/swarm.ron";
const WINDOW: &str = "scenarios/two_phase_commit/coordinator_dies_in_the_window.ron";
const HAPPY: &str = "scenarios/two_phase_commit/happy_path.ron";
const BROKEN: [&str; 2] = ["--set", "ablate=[\"ForceDecision\"]"];

/// These seeds make three blocks of 256, the last one not full.
const THREE_BLOCKS: &str = "520";

struct CommandOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

/// Runs `splitbrain`, which saves its state in the test's own folder.
fn call(name: &str, arguments: &[&str]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments);
    if arguments[0] == "sweep" {
        command.arg("--out").arg(folder(name).join("reports"));
    }
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let (stdout, stderr) = (text(output.stdout), text(output.stderr));
    CommandOutput { code: output.status.code(), stdout, stderr }
}

fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("sweep").join(name);
    fs::create_dir_all(&folder).unwrap();
    folder
}

fn empty_folder(name: &str) -> PathBuf {
    let folder = folder(name);
    fs::remove_dir_all(&folder).unwrap();
    self::folder(name)
}

/// Runs a command that must fail with a usage error, and returns the message.
fn usage_error(arguments: &[&str]) -> String {
    let output = call("wrong", arguments);
    assert_eq!(output.code, Some(2), "{arguments:?}: {}{}", output.stdout, output.stderr);
    assert_eq!(output.stdout, "", "{arguments:?}");
    output.stderr
}

// Identical output.

#[test]
#[ignore = "slow"]
fn an_unoptimized_build_suggests_release_mode_once_for_a_large_sweep() {
    let notes = |seeds| {
        let short = ["--set", "run.for=1ms", "--set", "run.quiet_tail=0s"];
        let output = call("note", &[&["sweep", HAPPY, HAPPY, "-n", seeds], &short[..]].concat());
        assert_ne!(output.code, Some(2), "{}", output.stderr);
        assert!(!output.stdout.contains("--release"), "{}", output.stdout);
        output.stderr.matches("`cargo run --release`").count()
    };
    assert_eq!(notes("1000"), usize::from(cfg!(unoptimized)));
    assert_eq!(notes("10"), 0);
}

#[test]
#[ignore = "slow"]
fn sweep_output_is_identical_for_one_two_and_seven_threads() {
    for format in ["human", "json", "jsonl"] {
        let with = |threads| {
            let fixed =
                ["sweep", SWARM, "-n", THREE_BLOCKS, "--start", "3", "-f", format, "-j", threads];
            call("threads", &[&fixed[..], &BROKEN].concat())
        };
        let one = with("1");
        assert_eq!(one.code, Some(1), "{}", one.stderr);
        assert!(one.stdout.contains("atomic_commit.agreement"), "{}", one.stdout);
        for threads in ["2", "7"] {
            assert_eq!(
                with(threads).stdout,
                one.stdout,
                "{format} output must be the same with {threads} threads"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn three_merged_shards_give_the_same_output_as_an_unsharded_sweep() {
    let fixed = ["sweep", SWARM, HAPPY, "-n", THREE_BLOCKS, "--vary", "network.loss=0%,5%"];
    let fixed = [&fixed[..], &["--set", "ablate=[\"StayInDoubt\"]"]].concat();
    let whole = |format| call("whole", &[&fixed[..], &["-f", format]].concat());
    let parts: Vec<String> = (1..=3)
        .map(|part| {
            let slice = format!("slice:{part}/3");
            let arguments = [&fixed[..], &["-f", "jsonl", "--partition", &slice]].concat();
            let path = folder("parts").join(format!("{part}.jsonl"));
            fs::write(&path, call("parts", &arguments).stdout).unwrap();
            path.to_str().unwrap().to_owned()
        })
        .collect();
    for format in ["human", "json", "jsonl"] {
        let shuffled = ["merge", &parts[2], &parts[0], &parts[1], "-f", format];
        let (merged, whole) = (call("merged", &shuffled), whole(format));
        assert_eq!(merged.stdout, whole.stdout, "{format}: {}", merged.stderr);
        assert_eq!(merged.code, whole.code, "{format}");
    }
    let twice = usage_error(&["merge", &parts[0], &parts[1], &parts[2], &parts[1]]);
    assert!(twice.contains("twice"), "{twice}");
    let gap = call("merged", &["merge", &parts[0], &parts[2]]);
    assert_eq!(gap.code, Some(1), "a failure takes precedence over missing seeds: {}", gap.stdout);
    assert!(gap.stderr.contains("slice:2/3 is in no file"), "{}", gap.stderr);
    assert!(gap.stdout.contains("interrupted, after 264 of 520 seeds"), "{}", gap.stdout);
}

#[test]
#[ignore = "slow"]
fn merge_lists_the_scenarios_that_no_shard_reached() {
    let sweep = ["sweep", WINDOW, SWARM, HAPPY, "-n", "2", "-f", "jsonl"];
    let text = call("unreached", &sweep).stdout;
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let second = lines.iter().position(|line| line.contains(&format!(":\"{SWARM}\""))).unwrap();
    let junit = folder("unreached").join("junit.xml");
    let merge = |lines: &[&str], format: &str| {
        let path = folder("unreached").join("part.jsonl");
        fs::write(&path, lines.concat()).unwrap();
        let (path, junit) = (path.to_str().unwrap(), junit.to_str().unwrap());
        call("unreached", &["merge", path, "--junit", junit, "-f", format])
    };
    let note = |scenario: &str| format!("{scenario}: no shard reached this scenario");
    // The shard is killed during the second scenario, or just before it.
    for (length, misses_second) in [(second + 1, false), (second, true)] {
        let merged = merge(&lines[..length], "human");
        assert_eq!(merged.code, Some(3), "{}{}", merged.stdout, merged.stderr);
        assert!(merged.stderr.contains(&note(HAPPY)), "{}", merged.stderr);
        assert_eq!(merged.stderr.contains(&note(SWARM)), misses_second, "{}", merged.stderr);
        assert!(merged.stdout.contains(&format!("undecided {HAPPY}")), "{}", merged.stdout);
        assert!(fs::read_to_string(&junit).unwrap().contains("no shard reached this scenario"));
        let merged_lines = merge(&lines[..length], "jsonl").stdout;
        assert!(
            merge(&[&merged_lines], "human").stderr.contains(&note(HAPPY)),
            "the note survives a second merge"
        );
    }
    assert!(!merge(&lines, "human").stderr.contains("no shard reached"));
}

#[test]
fn merge_shows_the_error_of_a_shard_whose_scenario_did_not_load() {
    let part = call("mistyped", &["sweep", HAPPY, "--set", "network.los=1%", "-f", "jsonl"]);
    let path = folder("mistyped").join("part.jsonl");
    fs::write(&path, part.stdout).unwrap();
    let error = usage_error(&["merge", path.to_str().unwrap()]);
    for expected in ["part.jsonl:1: this shard ran no seeds", &format!("{HAPPY}:"), "`los`"] {
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
#[ignore = "slow"]
fn merge_rejects_shards_of_different_sweeps() {
    let part = |name: &str, more: &[&str]| {
        let arguments = ["sweep", HAPPY, "-n", "300", "-f", "jsonl"];
        let path = folder("strangers").join(name);
        fs::write(&path, call("strangers", &[&arguments[..], more].concat()).stdout).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let one = part("1", &["--partition", "slice:1/2"]);
    let other = part("2", &["--partition", "slice:2/2", "--set", "network.loss=1%"]);
    assert!(
        usage_error(&["merge", &one, &other]).contains("the text of"),
        "a different scenario text is rejected"
    );
    let text = fs::read_to_string(&one).unwrap();
    let altered = |name: &str, from: &str, to: &str| {
        assert!(text.contains(from), "{from} is not in {text}");
        let path = folder("strangers").join(name);
        fs::write(&path, text.replace(from, to)).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let whole = part("3", &["--partition", "slice:2/2"]);
    assert_eq!(
        call("strangers", &["merge", &one, &whole]).code,
        Some(0),
        "compatible shards must merge"
    );
    let epoch = format!("\"epoch\":{}", splitbrain::engine::observe::trace::ENGINE_EPOCH);
    let old = altered("epoch", &epoch, "\"epoch\":999");
    assert!(
        usage_error(&["merge", &old, &whole]).contains("epochs"),
        "results from another simulator epoch must be rejected"
    );
    let version = format!("\"version\":\"{}\"", env!("CARGO_PKG_VERSION"));
    let old = altered("version", &version, "\"version\":\"0.0.0\"");
    assert!(
        usage_error(&["merge", &old, &whole]).contains("versions"),
        "a different minor version is rejected"
    );
    let patched = concat!(env!("CARGO_PKG_VERSION"), "99");
    let other = altered("patch", &version, &format!("\"version\":\"{patched}\""));
    let mixed = call("strangers", &["merge", &other, &whole]);
    assert_eq!(mixed.code, Some(0), "another patch version merges: {}", mixed.stderr);
    assert!(
        mixed.stderr.contains(&format!("{patched}, whose models may differ")),
        "{}",
        mixed.stderr
    );
    fs::write(folder("strangers").join("empty"), "").unwrap();
    let empty = folder("strangers").join("empty");
    assert!(
        usage_error(&["merge", empty.to_str().unwrap()]).contains("no sweep"),
        "an empty file is rejected"
    );
    assert!(
        usage_error(&["merge", HAPPY]).contains(":1: invalid JSON"),
        "a file that is not JSON Lines is rejected"
    );
}

#[test]
#[ignore = "slow"]
fn a_shard_without_seeds_exits_with_0() {
    for part in ["1", "2", "3", "4"] {
        let slice = format!("slice:{part}/4");
        let output = call("empty", &["sweep", HAPPY, "-n", "600", "--partition", &slice]);
        assert_eq!(output.code, Some(0), "{part}: {}", output.stdout);
    }
}

#[test]
#[ignore = "slow"]
fn merge_rejects_a_corrupted_shard_and_names_the_line() {
    let sweep = ["sweep", SWARM, "-n", "300", "-f", "jsonl", "--set", "ablate=[\"HoldLocks\"]"];
    let text = call("damaged", &sweep).stdout;
    let merged = |name: &str, text: &str| {
        let path = folder("damaged").join(name);
        fs::write(&path, text).unwrap();
        call("damaged", &["merge", path.to_str().unwrap()])
    };
    assert_eq!(merged("whole", &text).code, Some(1));
    let of = |line: &str| text.lines().position(|one| one.contains(line)).unwrap();
    let (header, block) = (0, of("\"type\":\"block\""));
    let (failure, end) = (of("\"type\":\"failure\""), of("\"type\":\"end\""));
    // Each number of these lines in turn: one too low, one too high and far too high.
    let mut altered = 0;
    for line in [header, block, failure, end] {
        let whole = text.lines().nth(line).unwrap();
        let values: Value = serde_json::from_str(whole).unwrap();
        for (path, number) in numbers(&values, String::new()) {
            let is_shared = path == "/epoch" || path == "/seeds/Range/first";
            if is_shared || path.ends_with("_min") || path.ends_with("/hash") {
                continue; // These values cannot be validated from one shard alone.
            }
            for other in [number.wrapping_sub(1), number.wrapping_add(1), u64::MAX, 6] {
                if other == number {
                    continue;
                }
                let mut damaged = values.clone();
                let place = damaged.pointer_mut(&path).unwrap();
                *place = if place.is_string() { other.to_string().into() } else { other.into() };
                let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
                lines[line] = damaged.to_string();
                let output = merged("damaged.jsonl", &(lines.join("\n") + "\n"));
                if line == failure && path.ends_with("smallest") && output.code == Some(1) {
                    continue; // Another seed of the same block.
                }
                assert_eq!(output.code, Some(2), "{path} {number} -> {other}: {}", output.stderr);
                assert!(output.stderr.contains("damaged.jsonl"), "{}", output.stderr);
                altered += 1;
            }
        }
    }
    assert!(altered > 100, "{altered}");
    let lines: Vec<&str> = text.lines().collect();
    let one = lines[block].replace("\"seeds\":256", "\"seeds\":25");
    let output = merged("one.jsonl", &text.replace(lines[block], &one));
    let place = format!("one.jsonl:{}: ", failure + 1);
    assert!(output.stderr.contains(&place), "{}", output.stderr);
    assert!(output.stderr.contains("of the 25 seeds"), "{}", output.stderr);
}

/// Returns every unsigned integer in a JSON value, including quoted ones, with its JSON Pointer.
fn numbers(value: &Value, path: String) -> Vec<(String, u64)> {
    match value {
        Value::Number(number) => number.as_u64().map(|number| (path, number)).into_iter().collect(),
        Value::String(text) => text.parse().ok().map(|number| (path, number)).into_iter().collect(),
        Value::Object(object) => {
            let inner = object.iter().flat_map(|(key, value)| {
                numbers(value, format!("{path}/{}", key.replace('~', "~0").replace('/', "~1")))
            });
            inner.collect()
        }
        Value::Array(list) => {
            let inner = list.iter().enumerate();
            inner.flat_map(|(index, value)| numbers(value, format!("{path}/{index}"))).collect()
        }
        _ => Vec::new(),
    }
}

#[test]
#[ignore = "slow"]
fn the_sweep_hash_is_the_sum_of_the_trace_hashes_of_its_seeds() {
    let output = call("list", &["sweep", HAPPY, "--seeds", "5,9..11", "-f", "json"]);
    let object: Value = serde_json::from_str(&output.stdout).unwrap();
    let sum = object[0]["counts"]["hashes"].as_str().unwrap();
    let hash = |seed: &str| {
        let run: Value =
            serde_json::from_str(&call("list", &["run", HAPPY, "-s", seed, "-f", "json"]).stdout)
                .unwrap();
        u128::from_str_radix(run[0]["trace_hash"].as_str().unwrap(), 16).unwrap()
    };
    let wanted = ["5", "9", "10", "11"].map(hash).into_iter().fold(0, u128::wrapping_add);
    assert_eq!(sum, format!("{wanted:032x}"));
}

// Expectations.

#[test]
#[ignore = "slow"]
fn a_sweep_fails_if_an_expected_violation_occurs_in_too_few_seeds() {
    let needs = |seeds: &str| {
        let sweep = format!("sweep=(in: {seeds})");
        call("needs", &["sweep", WINDOW, "-n", "20", "--set", &sweep])
    };
    assert_eq!(needs("20").code, Some(0));
    let output = needs("21");
    assert_eq!(output.code, Some(1));
    let printed = output.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(printed.contains("in 20 of 20 seeds, expected in at least 21"), "{printed}");
}

#[test]
#[ignore = "slow"]
fn a_property_that_too_few_seeds_exercise_is_inconclusive() {
    let rare = r#"faults=[(id: "f", when: Poisson(mean: "9999s", within: ("0s", "1s")),
        do: Crash(node: Any, down: "1s"))]"#;
    let output = call("untested", &["sweep", HAPPY, "-n", "20", "--set", rare]);
    assert_eq!(output.code, Some(3));
    let printed = output.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(printed.contains("proves nothing about it"), "{printed}");
    let exercised = |seeds: &str| {
        let sweep = format!("sweep=(exercised: {seeds})");
        let checks = "checks=[Conservation]";
        call("untested", &["sweep", HAPPY, "-n", "20", "--set", &sweep, "--set", checks]).code
    };
    assert_eq!((exercised("20"), exercised("21")), (Some(0), Some(3)));
}

#[test]
#[ignore = "slow"]
fn a_passing_sweep_prints_a_failure_rate_bound_and_that_it_is_not_a_proof() {
    let output = call("bound", &["sweep", SWARM, "-n", "300", "--verbose"]);
    assert_eq!(output.code, Some(0), "{}", output.stdout);
    // Only 53 seeds exercise `atomic_commit.nontriviality`, and 1 - 0.05^(1/53) is 5.5 %.
    for words in ["at most 5.5 %", "this is not a proof", "as the scenario specifies"] {
        assert!(output.stdout.contains(words), "{words} is not in {}", output.stdout);
    }
}

#[test]
#[ignore = "slow"]
fn the_last_line_reproduces_the_smallest_failing_seed() {
    let output = call("next", &[&["sweep", SWARM, "-n", "300"][..], &BROKEN].concat());
    let last = output.stdout.lines().last().unwrap();
    let command = last.split_once("splitbrain ").unwrap().1.replace('\'', "");
    let words: Vec<&str> = command.split(' ').collect();
    let run = call("next", &words);
    assert_eq!(run.code, Some(1), "{command}: {}{}", run.stdout, run.stderr);
    assert!(run.stdout.contains("VIOLATED") || run.stdout.contains("violated"), "{}", run.stdout);
}

#[test]
#[ignore = "slow"]
fn sweep_failed_reruns_the_saved_failing_seeds() {
    empty_folder("memory");
    let sweep =
        |more: &[&str]| call("memory", &[&["sweep", SWARM, "-f", "json"][..], more].concat());
    let none = sweep(&["--failed"]);
    assert_eq!((none.code, none.stdout.as_str()), (Some(4), ""));
    assert!(none.stderr.contains("nothing to rerun"), "{}", none.stderr);
    let counts = |output: &CommandOutput| {
        let object: Value = serde_json::from_str(&output.stdout).unwrap();
        let of = |name: &str| object[0]["counts"][name].as_u64().unwrap();
        (of("seeds"), of("failing"))
    };
    let (_, failing) = counts(&sweep(&[&["-n", "300"][..], &BROKEN].concat()));
    assert!(failing > 3);
    let again = sweep(&[&["--failed"][..], &BROKEN].concat());
    assert_eq!(counts(&again), (failing, failing));
    assert_eq!(
        sweep(&["--failed"]).code,
        Some(4),
        "the current scenario text has no recorded failure"
    );
}

/// Returns the sorted paths of all `scenario.ron` files below a folder.
fn saved_scenarios(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(saved_scenarios(&path));
        } else if path.ends_with("scenario.ron") {
            found.push(path);
        }
    }
    found.sort();
    found
}

#[test]
#[ignore = "slow"]
fn a_sweep_over_several_settings_saves_a_scenario_that_reproduces_each_failure() {
    let home = empty_folder("artifacts").join("finds");
    let vary = ["--vary", "protocol.presume=Abort,Nothing", "--artifacts", home.to_str().unwrap()];
    let ablate = ["--set", "ablate=[\"AwaitEveryVote\"]"];
    let output = call("artifacts", &[&["sweep", SWARM, "-n", "40"][..], &ablate, &vary].concat());
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    let printed: Vec<&str> =
        output.stdout.lines().filter_map(|line| line.strip_prefix("kept      ")).collect();
    assert!(
        printed.len() >= 4 && printed.iter().any(|kept| kept.contains("presume=Nothing")),
        "{printed:?}"
    );
    assert_eq!(
        saved_scenarios(&home).len(),
        printed.len(),
        "each failure has its own folder: {printed:?}"
    );
    for path in saved_scenarios(&home) {
        let run = call("artifacts", &["run", path.to_str().unwrap()]);
        assert_eq!(
            run.code,
            Some(0),
            "the saved scenario must list its violations as expected: {}{}",
            run.stdout,
            run.stderr
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_sweep_time_limit_also_stops_shrinking() {
    let broken = ["--set", "ablate=[\"AwaitEveryVote\"]", "--shrink", "--time-limit"];
    let output =
        call("stopped", &[&["sweep", SWARM, "-n", "100000000"][..], &broken, &["1s"]].concat());
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    assert!(output.stdout.contains(" not shrunk"), "{}", output.stdout);
    assert!(
        !output.stdout.contains("\nshrunk "),
        "the time limit expired before shrinking: {}",
        output.stdout
    );
}

#[test]
fn vary_sweeps_every_combination_of_values() {
    let output = call(
        "grid",
        &[
            "sweep",
            HAPPY,
            "-n",
            "3",
            "--dry-run",
            "--vary",
            "network.loss=0%,1%",
            "--vary",
            "protocol.participants=3,4",
        ],
    );
    assert_eq!(output.code, Some(0));
    assert_eq!(output.stdout.lines().count(), 4, "{}", output.stdout);
    assert!(output.stdout.contains("network.loss=1% protocol.participants=3: seeds 1 to 3"));
}

#[test]
#[ignore = "slow"]
fn bad_flags_and_impossible_combinations_are_refused_with_a_reason() {
    let table: [(&[&str], &str); 17] = [
        (&["-n", "0"], "at least 1"),
        (&["--start", "18446744073709551615", "-n", "2"], "exceed the largest seed"),
        (&["--seeds", "1,2", "--start", "3"], "--start"),
        (&["--seeds", "1,2", "-n", "3"], "cannot be used with"),
        (&["--seeds", "9..3"], "empty range"),
        (&["--seeds", "x"], "not a seed"),
        (&["--partition", "slice:3/2"], "no slice 3"),
        (&["--partition", "slice:0/2"], "counted from 1"),
        (&["--partition", "half"], "slice:1/4"),
        (&["--partition", "slice:1/2", "--max-failures", "1"], "cannot be used with"),
        (&["--partition", "slice:1/2", "--time-limit", "1s"], "cannot be used with"),
        (&["--failed", "-n", "3"], "cannot be used with"),
        (&["--max-failures", "0"], "at least 1"),
        (&["-j", "0"], "1..=1024"),
        (&["--vary", "network.los=1%,2%"], "los"),
        (&["--vary", "network.loss=1%", "--set", "network.loss=2%"], "both --set and --vary"),
        (&["--time-limit", "soon"], "soon"),
    ];
    for (flags, reason) in table {
        let printed = usage_error(&[&["sweep", HAPPY][..], flags].concat());
        assert!(printed.contains(reason), "{flags:?}: {printed}");
    }
    assert!(usage_error(&["sweep"]).contains("SCENARIO"));
    assert!(usage_error(&["merge", "absent.jsonl"]).contains("absent.jsonl"));
}

#[test]
fn a_sweep_stopped_by_the_time_limit_reports_its_completed_seeds() {
    let output = call("late", &["sweep", HAPPY, "-n", "100000000", "--time-limit", "0s"]);
    assert_eq!(output.code, Some(3), "{}", output.stdout);
    assert!(output.stdout.contains("stopped at the time limit, after 0 of"), "{}", output.stdout);
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn an_interrupted_sweep_prints_completed_results_and_exits_with_130() {
    let mut child = Command::new(env!("CARGO_BIN_EXE_splitbrain"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["sweep", HAPPY, "-n", "100000000", "-f", "jsonl", "--out"])
        .arg(folder("interrupt"))
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let begun = [lines.next().unwrap().unwrap(), lines.next().unwrap().unwrap()];
    assert!(begun[0].contains("header") && begun[1].contains("block"), "{begun:?}");
    let killed = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(killed.success());
    let rest: Vec<String> = lines.map(Result::unwrap).collect();
    assert_eq!(child.wait().unwrap().code(), Some(130));
    let end: Value = serde_json::from_str(rest.last().unwrap()).unwrap();
    assert_eq!((&end["type"], &end["ending"]), (&"end".into(), &"interrupted".into()));
    let output = begun[1..].iter().chain(&rest).map(|line| serde_json::from_str(line).unwrap());
    let output: Vec<Value> = output.filter(|line: &Value| line["type"] == "block").collect();
    let seeds: u64 = output.iter().map(|block| block["counts"]["seeds"].as_u64().unwrap()).sum();
    assert!(256 <= seeds, "the first block of 256 seeds must have completed");
    assert_eq!(
        (end["blocks"].as_u64(), end["counts"]["seeds"].as_u64()),
        (Some(output.len() as u64), Some(seeds))
    );
}

// Faulty protocols that panic or leak state, and the limit on failures.

/// Loads a short scenario for `protocol`, which may be one of the deliberately buggy test
/// protocols.
fn plan(protocol: &str) -> Plan {
    let text = format!(
        r#"Scenario(title: "planted", protocol: {protocol}, workload: Appends(rate: "20/s", until: "1s"),
            network: (latency: Uniform("1ms", "30ms")), checks: [Progress], run: (for: "2s"))"#
    );
    let registry =
        Registry::built_in().with_protocol::<faulty::Panics>().with_protocol::<faulty::Remembers>();
    load(&registry, "planted", &EditedText::new(text))
        .unwrap_or_else(|e| panic!("{:?}", e.mistakes))
}

fn run_sweep(plan: &Plan, seeds: &Seeds, failures_max: Option<u64>) -> SweepResult {
    let catch = |function: &mut dyn FnMut()| {
        catch_unwind(AssertUnwindSafe(function)).map_err(|payload| {
            payload.downcast_ref::<String>().cloned().unwrap_or_else(|| "panicked".to_owned())
        })
    };
    let params =
        SweepParams { plan, seeds, slice: Slice::WHOLE, failures_max, known: &[], catch: &catch };
    sweep(&params, &SequentialExecutor, &mut |_, _| {})
}

#[test]
fn a_panic_is_reported_with_its_seed_and_does_not_stop_the_sweep() {
    let plan = plan("Panics");
    let seeds = Seeds::range(1, 600).unwrap();
    let swept = run_sweep(&plan, &seeds, None);
    assert_eq!((swept.tally.seeds, swept.ending), (600, SweepStopReason::Complete));
    let (what, failure) = swept.tally.failures.first_key_value().expect("some seeds panic");
    assert_eq!((what.property.as_str(), swept.tally.failures.len()), ("panic", 1));
    assert!(failure.seeds > 0 && failure.seeds < 600, "{failure:?}");
    assert!(failure.sentence.contains("too late"), "{failure:?}");
    assert_eq!(swept.failed[0], failure.smallest);
    let head = SweepHeader::new(&plan, "planted.ron".to_owned(), seeds, Slice::WHOLE);
    assert_eq!(verdict(&head, &swept).word(), "not_as_expected");
}

#[test]
#[ignore = "slow"]
fn the_faults_of_a_run_that_panics_are_counted() {
    let plan = plan(
        r#"Panics, faults: [(id: "early", when: At("1ms"), do: Pause(node: Any, for: "1ms"))]"#,
    );
    let swept = run_sweep(&plan, &Seeds::range(1, 600).unwrap(), None);
    assert!(!swept.failed.is_empty());
    assert_eq!(swept.tally.rules["early"].fired, 600);
}

#[test]
fn a_protocol_that_leaks_state_across_runs_is_caught() {
    let plan = plan("Remembers");
    let seeds = Seeds::range(1, 256).unwrap();
    let swept = run_sweep(&plan, &seeds, None);
    let findings: Vec<_> = swept.tally.failures.keys().map(|what| what.property.as_str()).collect();
    assert_eq!(findings, ["nondeterminism"]);
    assert_eq!(swept.tally.twice, 4);
    let head = SweepHeader::new(&plan, "planted.ron".to_owned(), seeds, Slice::WHOLE);
    assert_eq!(verdict(&head, &swept).word(), "diverged");
}

#[test]
#[ignore = "slow"]
fn max_failures_stops_a_sweep_at_the_end_of_a_seed_block() {
    let plan = plan("Panics");
    let seeds = Seeds::range(1, 10_000).unwrap();
    let one = run_sweep(&plan, &seeds, Some(1));
    assert_eq!((one.tally.seeds, one.ending), (256, SweepStopReason::FailuresMax));
    let two = run_sweep(&plan, &Seeds::range(1, 600).unwrap(), Some(2));
    assert_eq!((two.tally.seeds, two.ending), (600, SweepStopReason::Complete));
}
