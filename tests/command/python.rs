//! Python nodes as a user meets them: `new node`, every command, failures, and the labs.
//!
//! The tests need `python3`, or the interpreter that `SPLITBRAIN_PYTHON` names. `tests/python` tests
//! the SDK by itself.

#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod grading;
mod mistakes;
mod ordinary;
mod services;
mod sql;

use crate::amount::amount;
use crate::programs::{Folder, assert_contains};
use splitbrain::search::summary::shell_quote;
use std::{fs, path::Path, process::Command};

/// The number of seeds in which a correct node must hold.
fn holding_seeds() -> &'static str {
    amount("2", "30")
}

/// A folder that `new node` wrote, and the command that runs its `node.py`.
struct Project {
    folder: Folder,
    program: String,
}

impl Project {
    /// Creates a Python project with `splitbrain new node`.
    fn new(name: &str, options: &[&str]) -> Self {
        let python = std::env::var_os("SPLITBRAIN_PYTHON").unwrap_or("python3".into());
        // The interpreter's own path starts faster than a version manager's wrapper.
        let probe = "import sys; assert sys.version_info >= (3, 10); print(sys.executable)";
        let output = Command::new(python).args(["-c", probe]).output().ok();
        let output = output.filter(|output| output.status.success());
        let output = output.expect("this test needs Python 3.10 or newer");
        let python = shell_quote(String::from_utf8(output.stdout).unwrap().trim());
        let folder = Folder::new(name);
        folder.expect(0, &[&["new", "node", "."], options].concat());
        Self { folder, program: format!("{python} node.py") }
    }

    /// Creates a project whose Python node has the bug named `fault`.
    fn faulty(fault: &str) -> Self {
        let project = Self::new(fault, &[]);
        project.folder.write("node.py", &fixture("nodes/faulty.py"));
        project.folder.write("s.ron", &fixture("nodes/faulty.ron").replace("none", fault));
        project
    }

    /// Runs a command with the project's program, checks its exit code and returns its output.
    #[track_caller]
    fn expect(&self, code: i32, command: &str) -> String {
        let words = command.split(' ').chain(["--program", &self.program]);
        self.folder.expect(code, &words.collect::<Vec<_>>())
    }

    fn replace(&self, old: &str, new: &str) {
        let source = self.folder.read("node.py");
        assert!(source.contains(old), "{old}");
        self.folder.write("node.py", &source.replace(old, new));
    }
}

fn fixture(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/python").join(path))
        .unwrap()
}

/// Returns the seed of the first reproduction command in the output of `sweep`.
fn smallest_seed(sweep: &str) -> &str {
    sweep.split_once(".ron@").unwrap().1.split(' ').next().unwrap()
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_bug_in_the_starter_node_is_found_shrunk_explained_and_fixed() {
    let seeds = holding_seeds();
    let project = Project::new("starter", &[]);
    let swept = project.expect(1, "sweep register.ron -n 20 -j 2");
    assert_eq!(swept, project.expect(1, "sweep register.ron -n 20 -j 1"));
    let flag = format!("--program {}", shell_quote(&project.program));
    let run = format!("register.ron@{}", smallest_seed(&swept));
    let shrunk = project.expect(0, &format!("shrink {run} --guard -o guard.ron"));
    assert_contains(&shrunk, &[", 3 requests", &flag]);
    assert!(!project.folder.read("guard.ron").contains("node.py"));

    assert_contains(&project.expect(1, "sweep guard.ron"), &["its minimal run fails", &flag]);

    let traced = project.expect(1, "run guard.ron --trace --record run.json");
    assert_contains(&traced, &["prints: the newest version is [0]", &flag]);
    assert_contains(&project.expect(0, "replay run.json --to 30"), &["registers {"]);
    assert_contains(&project.expect(0, "why guard.ron@1"), &["linearizable"]);
    project.expect(0, "report guard.ron@1 -o page.html");
    assert_contains(
        &project.folder.read("page.html"),
        &["the newest version is", "registers", "node.py"],
    );
    assert_contains(&project.expect(2, "explore register.ron"), &["use `matrix` or `sweep`"]);
    assert_contains(&project.expect(2, "ablate register.ron"), &["declares no step"]);

    let write_back = "await self.ask_majority(\"put\", key=key, version=version, value=value)";
    project.replace("return int(value)", &format!("{write_back}\n        return int(value)"));
    project.expect(0, "run guard.ron");
    project.expect(0, "sweep guard.ron -n 5");
    project.expect(0, &format!("sweep register.ron -n {seeds} --start {}", smallest_seed(&swept)));
    assert_contains(&project.folder.expect(2, &["new", "node", "."]), &["exists"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn an_exception_is_reported_with_its_seed_and_traceback_and_can_be_shrunk() {
    let project = Project::faulty("exception");
    let summary = "the program failed: KeyError: 'exception' (in misbehave)";
    assert_contains(&project.expect(1, "sweep s.ron -n 2"), &["in 2 of 2 seeds (95 %", summary]);
    let run = project.expect(1, "run s.ron");
    assert_contains(&run, &[summary, "File \"node.py\", line 27, in misbehave"]);
    assert_contains(&run, &["exception VIOLATED"]);
    assert!(!run.contains("runtime.py") && !run.contains("panic"), "{run}");
    project.expect(0, "report s.ron@1 -o page.html");
    let page = project.folder.read("page.html");
    assert!(page.contains("in misbehave") && page.contains("prints: request"));
    assert!(!page.contains("<b>1</b>"), "the node's output must be HTML-escaped");
    assert_contains(&project.expect(0, "shrink s.ron@1 -o small.ron"), &[", 3 requests"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn a_skipped_step_of_a_recovery_is_named_and_told_at_the_restart() {
    let project = Project::new("forgetful", &[]);
    project.folder.write("node.py", &fixture("nodes/forgetful.py"));
    project.folder.write("s.ron", &fixture("nodes/forgetful.ron"));

    let run = project.expect(1, "run s.ron");

    let skips: Vec<_> = run.lines().filter(|line| line.contains("skipped")).collect();
    assert!(matches!(skips[..], [skip] if skip.contains("0.120s")), "{run}");
    assert_contains(&run, &["This run omits the step Replay."]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_playground_runs_the_latest_code_of_a_node() {
    let project = Project::new("playground", &[]);
    let play = ["play", "register.ron", "--program", &project.program];
    let server = crate::playground::Server::of(&mut project.folder.command(&play));
    let hash = server.run_initial()["run"]["hash"].take();
    let run = ["run", "register.ron", "-f", "json", "--program", &project.program];
    let output = project.folder.command(&run).output().unwrap();
    assert_contains(&String::from_utf8(output.stdout).unwrap(), &[hash.as_str().unwrap()]);

    project.replace("return int(value)", "raise KeyError('edited')");
    let verdict = server.run_initial()["run"]["verdicts"][0].take();
    assert_eq!(verdict["property"], "panic");
    assert_contains(verdict["witness"].as_str().unwrap(), &["KeyError: 'edited'"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn a_program_timeout_reports_the_function_that_hangs() {
    let project = Project::faulty("hang");
    let printed = project.expect(1, "run s.ron --program-timeout 2s");
    assert_contains(&printed, &["did not reply within 2s", "in seed 1", "in misbehave"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn nondeterminism_is_reported_with_the_first_differing_event() {
    for (fault, run) in [("entropy", "s.ron@1"), ("library", "")] {
        let project = Project::faulty(fault);
        let parts = ["first differ at event #", "`send note {\"value\":", "process ids"];
        assert_contains(&project.expect(5, "sweep s.ron -n 2"), &parts);
        for verb in ["run", "shrink"].into_iter().filter(|_| !run.is_empty()) {
            assert_contains(&project.expect(5, &format!("{verb} {run}")), &parts);
        }
    }
}

#[test]
#[ignore = "slow, and needs Python"]
fn printing_does_not_change_a_run() {
    let project = Project::faulty("none");
    let faults =
        r#"faults=[(id:"f",when:EachEffect(chance:"10%"),do:Crash(node:Actor,down:"1ms"))]"#;
    let [loud, quiet] = [1, 0].map(|prints| {
        let settings = format!(r#"protocol.settings={{"fault":"none","prints":{prints}}}"#);
        project.expect(
            0,
            &format!("run s.ron -f jsonl --set patience=5ms --set {faults} --set {settings}"),
        )
    });
    assert_eq!(loud, quiet);
}

#[test]
#[ignore = "needs Python"]
fn the_requests_of_every_workload_map_to_python_handlers() {
    let project = Project::new("workloads", &[]);
    let signatures = [
        "read(key)",
        "write(key, value)",
        "append(key, value)",
        "delete(key)",
        "restore(row)",
        "rename(source, target)",
        "transfer(source, target, amount)",
        "audit()",
        "charge(key, amount)",
        "place_order(customer, item, quantity)",
        "cancel_order(order)",
        "open(account)",
        "deposit(account, amount)",
        "withdraw(account, amount)",
        "correct(account, by)",
        "close(account)",
        "balance_at(account, version)",
        "balance_as_of(account, millis)",
        "browse(item, fields)",
        "purchase(item, quantity)",
        "write_off(item, quantity)",
    ];
    let handler =
        |one: &str| format!("    @on_request\n    def {}: pass\n", one.replace('(', "(self, "));
    let handlers: String = signatures.map(handler).concat();
    let source = format!("from splitbrain import *\nclass Any(Node):\n{handlers}main(Any)\n");
    project.folder.write("node.py", &source);
    let workloads = [
        "Registers",
        "Appends",
        "Rows",
        "Transfers",
        "Charges",
        "Orders",
        "BankAccounts",
        "Shoppers",
    ];
    for workload in workloads {
        let scenario = format!(
            r#"Scenario(title: "t", protocol: Process(), workload: {workload}(rate: "200/s", until: "500ms"),
               checks: [Answered], run: (for: "1s"))"#
        );
        project.folder.write(&format!("{workload}.ron"), &scenario);
    }
    project.expect(0, &format!("check {}.ron", workloads.join(".ron ")));
}

/// Asserts that a lab exercise's starter code fails a scenario, that its solution passes all of
/// them, and that omitting any protocol step from the solution causes a violation.
fn check_lab(lab: &str, skeleton_fails: &str, ablation: &str) -> Project {
    let seeds = holding_seeds();
    let project = Project::new(lab, &["--lab", lab]);
    assert_contains(&project.expect(1, &format!("sweep {skeleton_fails} -n 2")), &["VIOLATED"]);
    project.folder.write("node.py", &fixture(&format!("solutions/{}.py", lab.replace('-', "_"))));
    let template = Path::new(env!("CARGO_MANIFEST_DIR")).join("sdk/python/templates").join(lab);
    let files = fs::read_dir(template).unwrap().map(|entry| entry.unwrap().path());
    let scenarios = files.filter(|file| file.extension().is_some_and(|end| end == "ron")).count();
    assert_eq!(project.folder.read("grading.json").matches(".ron").count(), scenarios);
    let swept = project.expect(0, &format!("sweep . -n {seeds}"));
    assert_contains(&swept, &[&format!("{scenarios} as expected")]);
    project.expect(0, &format!("ablate {ablation}"));
    project
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_lab_on_idempotent_consumers_can_be_solved() {
    let project = check_lab("idempotent-consumer", "2_lost_messages.ron", "3_crashes.ron -n 8");
    // A global variable does not survive a crash.
    project.replace("        self.seen.add(payment)\n", "");
    project.replace(
        "if payment not in self.seen:",
        "if payment not in SEEN and not SEEN.add(payment):",
    );
    project.replace("class Producer", "SEEN = set()\nclass Producer");
    project.expect(0, "sweep 2_lost_messages.ron -n 4");
    assert_contains(&project.expect(1, "sweep 3_crashes.ron -n 8"), &["rules.credited_once/"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_lab_on_quorums_can_be_solved() {
    let project =
        check_lab("quorum-register", "1_one_client.ron", "3_crashes.ron 2_concurrency.ron -n 20");
    assert_contains(&project.expect(0, "matrix 3_crashes.ron"), &["single faults"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_lab_on_two_phase_commit_can_be_solved() {
    check_lab("two-phase-commit", "1_no_faults.ron", "3_crashes.ron -n 20");
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_lab_on_write_ahead_logs_can_be_solved() {
    check_lab("write-ahead-log", "1_restarts.ron", "5_interrupted_checkpoints.ron -n 10");
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_lab_on_sagas_can_be_solved() {
    check_lab("saga", "1_no_faults.ron", "3_crashes.ron 5_late_calls.ron -n 10");
}

#[test]
#[ignore = "needs Python"]
fn the_files_of_a_python_node_behave_like_real_ones() {
    let project = Project::new("files", &[]);
    project.folder.write("node.py", &fixture("nodes/files.py"));
    project.folder.write("s.ron", &fixture("nodes/files.ron"));
    project.expect(0, "sweep s.ron -n 2");
}

#[test]
#[ignore = "slow, and needs Python"]
fn why_flips_the_flags_among_the_settings_of_a_program_and_names_the_others() {
    let project = Project::new("why_flags", &[]);
    let node = r#"from splitbrain import Node, main, on_request

class Ledger(Node):
    events = {"charged": ["key"]}
    last = 0

    @on_request
    def pay(self, key: int) -> int:
        if key != self.last or not self.settings["remembers"]:
            self.emit("charged", key=key)
        self.last = key
        return 1

main(Ledger)
"#;
    let scenario = r#"Scenario(
        title: "t",
        protocol: Process(nodes: 1, settings: {"ttl_ms": 500, "remembers": false}),
        workload: Calls([(to: "pay", think: "1ms", operations_max: 2, fields: {"key": Is(1)})]),
        checks: [Rules({"once": AtMostOnce(event: "charged", per: "key")})],
        run: (for: "1s"),
    )"#;
    project.folder.write("node.py", node);
    project.folder.write("s.ron", scenario);
    let answer = project.expect(0, "why s.ron@1 --budget 200 -f json");
    let why: serde_json::Value = serde_json::from_str(&answer).unwrap();
    assert_eq!(why["repair"]["change"], "with settings.remembers = true instead of false", "{why}");
    assert_eq!(why["unvaried"], serde_json::json!(["settings.ttl_ms"]));
    assert!(!answer.contains("with no settings"), "{answer}");
}

#[test]
#[ignore = "needs Python"]
fn a_story_tells_each_event_that_a_rule_cites_once() {
    let project = Project::new("cited_once", &[]);
    project.folder.write(
        "node.py",
        r#"
from splitbrain import Node, main, on_record, on_request

class Store(Node):
    events = {"applied": ["op"]}

    @on_request
    def add(self):
        self.log.force("stored")

    @on_record
    def stored(self):
        self.emit("applied", op=1)

main(Store)
"#,
    );
    project.folder.write(
        "s.ron",
        r#"Scenario(
            title: "t",
            protocol: Process(nodes: 1),
            workload: Calls([(to: "add", rate: "20/s", until: "1s")]),
            checks: [Rules({"once": AtMostOnce(event: "applied", per: "op")})],
            run: (for: "2s"),
        )"#,
    );

    let story = project.expect(1, "run s.ron");

    assert_eq!(story.matches(" applied (op 1)").count(), 2, "{story}");
}
