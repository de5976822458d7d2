//! An external crate: `new protocol` writes it, cargo builds it, and its own command line finds its
//! planted bug.
//!
//! ```text
//!   splitbrain new protocol box_office ──▶ = tests/outside/ ──example of this crate──▶ box_office
//!     run · sweep · ablate · explore · shrink · why · reports · check, with its own protocol
//! ```
//!
//! This tests the extension API: a protocol, a check and a workload that the library does not know
//! are run, suggested, explored and shrunk like the built-in ones. The sources are built as an
//! example, against the existing library. A separate test builds them as a crate with its own
//! manifest, because that compiles the library again.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
};

const UNDER_FAULTS: &str = "scenarios/box_office/under_faults.ron";
const PLANTED: &str = "scenarios/planted/silence_is_no_answer.ron";

struct CommandOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

fn capture(command: &mut Command) -> CommandOutput {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let (stdout, stderr) = (text(output.stdout), text(output.stderr));
    CommandOutput { code: output.status.code(), stdout, stderr }
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// A new and empty folder.
fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("outside").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(&folder).unwrap();
    folder
}

fn new_protocol(path: &Path) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    capture(command.args(["new", "protocol"]).arg(path).arg("--source").arg(root()))
}

/// Generates a protocol crate with `splitbrain new protocol`, and returns its path.
fn generate_crate(name: &str) -> PathBuf {
    let home = folder(name).join("box_office");
    let written = new_protocol(&home);
    assert_eq!(written.code, Some(0), "{}", written.stderr);
    home
}

/// Builds the crate offline, into the target directory of this crate. Returns cargo's output.
fn build(home: &Path, arguments: &[&str]) -> String {
    let program = Path::new(env!("CARGO_BIN_EXE_splitbrain"));
    let target = program.parent().unwrap().parent().unwrap();
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--offline"]).args(arguments).arg("--target-dir").arg(target);
    let built = capture(cargo.current_dir(home));
    assert_eq!(built.code, Some(0), "{}", built.stderr);
    built.stderr
}

/// Generates and builds the crate once. Returns the paths of the crate and of its binary.
fn crate_and_binary() -> &'static (PathBuf, PathBuf) {
    static BUILT: OnceLock<(PathBuf, PathBuf)> = OnceLock::new();
    BUILT.get_or_init(|| {
        let folder = Path::new(env!("CARGO_BIN_EXE_splitbrain")).parent().unwrap();
        // Each profile has a folder of its name, except for `dev`.
        let profile = folder.file_name().unwrap().to_str().unwrap().replace("debug", "dev");
        build(root(), &["--example", "box_office", "--profile", &profile]);
        let program = format!("box_office{}", std::env::consts::EXE_SUFFIX);
        (generate_crate("built"), folder.join("examples").join(program))
    })
}

#[test]
#[ignore = "slow"]
fn the_generated_crate_builds_standalone_without_warnings() {
    let home = generate_crate("alone");
    fs::copy(root().join("Cargo.lock"), home.join("Cargo.lock")).unwrap();
    let printed = build(&home, &["--config", "profile.dev.package.splitbrain.opt-level=0"]);
    assert!(!printed.contains("warning"), "{printed}");
}

/// Runs the generated crate's binary in that crate's folder.
fn call(arguments: &[&str]) -> CommandOutput {
    let (home, program) = crate_and_binary();
    capture(Command::new(program).current_dir(home).args(arguments))
}

/// Runs a command, asserts that it succeeds, and returns its stdout.
fn succeeds(arguments: &[&str]) -> String {
    let output = call(arguments);
    assert_eq!(output.code, Some(0), "{arguments:?}: {}{}", output.stdout, output.stderr);
    output.stdout
}

/// Runs 1,000 seeds, and returns the smallest that triggers the example's deliberate bug.
fn planted_bug_seed() -> String {
    let output = call(&["sweep", PLANTED, "-n", "1000", "-f", "json"]);
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    let json: Value = serde_json::from_str(&output.stdout).unwrap();
    let failures = json[0]["failures"].as_array().unwrap();
    assert_eq!(failures.len(), 1, "all failing seeds must share one fingerprint: {failures:?}");
    assert!(failures[0]["fingerprint"].as_str().unwrap().starts_with("seats.refused_unsold/"));
    failures[0]["smallest_seed"].as_str().unwrap().to_owned()
}

#[test]
fn new_protocol_generates_the_checked_in_example_crate() {
    let home = folder("written").join("box_office");
    assert_eq!(new_protocol(&home).code, Some(0));
    let mut files = Vec::new();
    collect_files(&home, &mut files);
    let mut kept = Vec::new();
    collect_files(&root().join("tests/outside"), &mut kept);
    // A nested `Cargo.toml` would make the folder a separate package, so it is stored as `.txt`.
    let relative = |files: &[PathBuf], from: &Path| -> Vec<PathBuf> {
        let files = files.iter().map(|file| file.strip_prefix(from).unwrap());
        files.map(|file| file.to_str().unwrap().trim_end_matches(".txt").into()).collect()
    };
    assert_eq!(relative(&files, &home), relative(&kept, &root().join("tests/outside")));
    for (file, kept) in files.iter().zip(&kept) {
        let here = format!("path = {:?}", root().display().to_string());
        let text = fs::read_to_string(file).unwrap().replace(&here, "path = \"../..\"");
        assert_eq!(text, fs::read_to_string(kept).unwrap(), "{}", kept.display());
    }
    let again = new_protocol(&home);
    assert_eq!(again.code, Some(2));
    assert!(again.stderr.contains("already exists and was not changed"), "{}", again.stderr);
}

fn collect_files(folder: &Path, files: &mut Vec<PathBuf>) {
    let mut entries: Vec<_> = fs::read_dir(folder).unwrap().map(|e| e.unwrap().path()).collect();
    entries.sort();
    for path in entries {
        if path.is_dir() && !path.ends_with("target") {
            collect_files(&path, files);
        } else if path.is_file() && !path.ends_with("Cargo.lock") {
            files.push(path);
        }
    }
}

#[test]
fn new_protocol_rejects_an_invalid_crate_name() {
    let home = folder("refused");
    for (name, printed) in
        [("quorum", "already"), ("7up", "must start with a letter"), ("std", "is reserved")]
    {
        let output = new_protocol(&home.join(name));
        assert_eq!(output.code, Some(2), "{name}");
        assert!(output.stderr.contains(printed), "{}", output.stderr);
        assert!(!home.join(name).exists(), "{name} was left behind");
    }
}

#[test]
fn a_custom_protocol_check_and_workload_appear_in_list_explain_and_suggestions() {
    for (kind, name) in
        [("protocols", "BoxOffice"), ("checks", "seats.sold_once"), ("workloads", "Visitors")]
    {
        assert!(succeeds(&["list", kind]).contains(name), "{kind}");
    }
    assert!(
        succeeds(&["list", "protocols"]).contains("TwoPhaseCommit"),
        "the built-in protocols are listed too"
    );
    assert!(succeeds(&["explain", "ForceSale"]).contains("durable"));
    assert!(succeeds(&["explain", "seats.refused_unsold"]).contains("refused client"));
    let wrong = call(&["check", PLANTED, "--set", "protocol=BoxOfice()"]);
    assert_eq!(wrong.code, Some(2));
    assert!(wrong.stderr.contains("did you mean `BoxOffice`"), "{}", wrong.stderr);
    assert!(succeeds(&["check", "scenarios"]).contains("2 scenarios without errors"));
}

#[test]
#[ignore = "slow"]
fn a_custom_protocol_runs_in_the_playground() {
    let (home, program) = crate_and_binary();
    let mut command = Command::new(program);
    let server =
        crate::playground::Server::of(command.current_dir(home).args(["play", UNDER_FAULTS]));
    let run = &server.run_initial()["run"];
    assert_eq!(run["protocol"], "BoxOffice");
    assert!(run["settings"].to_string().contains("protocol.on_silence"));
    assert!(succeeds(&["run", UNDER_FAULTS, "-f", "json"]).contains(run["hash"].as_str().unwrap()));
}

#[test]
fn the_example_protocol_writes_reports_and_passes_under_faults() {
    let out = folder("reports").to_str().unwrap().to_owned();
    let screen =
        succeeds(&["run", UNDER_FAULTS, "--report", "--out", &out, "--verify-determinism"]);
    assert!(screen.contains("seats.sold_once"), "{screen}");
    let picture = Path::new(&out).join("under_faults/1/space_time.svg");
    assert!(fs::read_to_string(picture).unwrap().contains("office"));
    let floors = ["--require-exercised", "90%,crashes=50%"];
    let sweep = succeeds(&["sweep", UNDER_FAULTS, "-n", "500", floors[0], floors[1]]);
    assert!(sweep.contains("PASS"), "{sweep}");
}

#[test]
#[ignore = "slow"]
fn ablate_detects_each_omitted_step_of_the_example_protocol() {
    let json = succeeds(&["ablate", "box_office", "-n", "300", "-f", "json"]);
    for (step, property) in
        [("ForceSale", "seats.sold_once"), ("RecogniseRetry", "seats.refused_unsold")]
    {
        assert!(json.contains(step) && json.contains(property), "{step}: {json}");
    }
}

#[test]
#[ignore = "slow"]
fn the_bug_in_the_example_protocol_is_found_shrunk_explained_and_fixed() {
    let seed = planted_bug_seed();
    let address = format!("{PLANTED}@{seed}");
    let shrunk = folder("shrunk").join("found.ron").to_str().unwrap().to_owned();
    succeeds(&["shrink", &address, "-o", &shrunk]);
    let kept = fs::read_to_string(&shrunk).unwrap();
    assert!(kept.contains("Violates(\"seats.refused_unsold\")"), "{kept}");
    let again = succeeds(&["run", &shrunk]);
    assert!(again.contains("was refused at"), "{again}");
    let why = succeeds(&["why", &address]);
    assert!(why.contains("with retries"), "{why}");
    let cured = ["--set", "protocol.on_silence=AskAgain"];
    succeeds(&["sweep", PLANTED, "-n", "1000", cured[0], cured[1]]);
}

#[test]
#[ignore = "slow"]
fn explore_finds_the_example_bug_and_no_violation_after_the_fix() {
    let found = call(&["explore", PLANTED]);
    assert_eq!(found.code, Some(1), "{}{}", found.stdout, found.stderr);
    assert!(found.stdout.contains("seats.refused_unsold"), "{}", found.stdout);
    // One seat, so that one request is refused.
    let cured = ["--set", "protocol.on_silence=AskAgain", "--set", "workload.seats=1"];
    let budgets = ["--operations", "2", "--crashes", "1"];
    let exhausted = succeeds(&[&["explore", PLANTED][..], &cured, &budgets].concat());
    assert!(exhausted.contains("exhausted"), "{exhausted}");
}

#[test]
#[ignore = "slow"]
fn the_commands_in_the_extending_chapter_find_the_example_bug_and_its_fix() {
    let page = fs::read_to_string(root().join("book/src/extending.md")).unwrap();
    let (_, commands) = page.split_once("```sh\n").unwrap();
    let (commands, _) = commands.split_once("```").unwrap();
    let (seed, mut last) = (planted_bug_seed(), String::new());
    for line in commands.lines().filter_map(|line| line.strip_prefix("cargo run -- ")) {
        let line = line.replace("SEED", &seed);
        let output = call(&line.split(' ').collect::<Vec<_>>());
        let finds = line.starts_with("sweep");
        assert_eq!(
            output.code,
            Some(i32::from(finds)),
            "{line}: {}{}",
            output.stdout,
            output.stderr
        );
        if finds {
            let next = output.stdout.lines().last().unwrap();
            assert!(next.ends_with(&format!("@{seed}")), "{next}");
            assert!(
                next.contains(" box_office run "),
                "the command must name the crate's own program: {next}"
            );
        }
        last = output.stdout;
    }
    assert!(last.contains("with retries"), "{last}");
}

#[test]
#[ignore = "slow"]
fn a_failing_sweep_of_a_custom_protocol_writes_a_junit_report() {
    let junit = folder("junit").join("report.xml").to_str().unwrap().to_owned();
    let output = call(&["sweep", PLANTED, "-n", "1000", "--junit", &junit]);
    assert_eq!(output.code, Some(1));
    let text = fs::read_to_string(&junit).unwrap();
    let report = roxmltree::Document::parse(&text).unwrap();
    let failure = report.descendants().find(|node| node.has_tag_name("failure")).unwrap();
    assert!(failure.text().unwrap().contains("office"), "{text}");
}
