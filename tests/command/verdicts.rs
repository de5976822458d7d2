//! No verdict depends on prose, none comes without a message, and none ignores a skipped fault.
//!
//! ```text
//!   titles     a title or a comment changes nothing but the heading
//!   skipped    a sweep or a search in which a written fault took no part is no pass
//!   searches   `explore` agrees with the runs about receivers, clocks and liveness
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod premises;
mod protocols;
mod searches;
mod skipped;
mod titles;

use crate::{
    advice::mutations::{mutations, shipped},
    amount::{amount, rng_seed},
    parallel::map_in_parallel,
    programs::assert_contains,
    subprocess,
};
use std::{
    fs,
    path::{Path, PathBuf},
};

const HOST: &str = "verdicts::the_host_runs_the_command_line";

/// The scenario `s.ron`, in a folder of its own.
struct Case(PathBuf);

/// The result of a command.
#[derive(Debug, PartialEq, Eq)]
struct Ended {
    code: i32,
    stdout: String,
    stderr: String,
}

impl Case {
    fn of_text(name: &str, text: &str) -> Self {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("verdicts").join(name);
        _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("s.ron"), text).unwrap();
        Self(folder)
    }

    fn new(name: &str, fields: &str) -> Self {
        Self::of_text(name, &format!(r#"Scenario(title: "t", {fields})"#))
    }

    /// Runs a command of the program itself, which has only the built-in protocols.
    fn call(&self, line: &str) -> Ended {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        let output = command.args(line.split(' ')).current_dir(&self.0).output().unwrap();
        let [stdout, stderr] =
            [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
        Ended { code: output.status.code().unwrap(), stdout, stderr }
    }

    /// Runs a command with the test's protocols, asserts its exit code, and returns both outputs on one
    /// line.
    #[track_caller]
    fn run(&self, line: &str, code: i32) -> String {
        let output = subprocess::command(HOST, line).current_dir(&self.0).output().unwrap();
        let screen = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}:\n{screen}");
        screen.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

impl Ended {
    fn is_silent_failure(&self) -> bool {
        self.code != 0 && self.stdout.trim().is_empty() && self.stderr.trim().is_empty()
    }
}

#[test]
fn the_host_runs_the_command_line() {
    subprocess::serve("verdicts", &protocols::registry());
}

#[test]
fn every_exit_code_other_than_zero_comes_with_a_message() {
    let scenarios = shipped(rng_seed(2));
    let mut mutations = mutations(&scenarios, rng_seed(2));
    // Few paths lead into a request, so those mutations come first.
    mutations.sort_by_key(|mutation| !mutation.is_in_request());
    mutations.truncate(amount(40, 1_000));
    let numbered: Vec<_> = mutations.iter().enumerate().collect();
    let silent = map_in_parallel(&numbered, |(index, mutation)| {
        // The two threads take turns.
        let case = Case::of_text(&format!("message{}", index % 2), &mutation.text());
        let ended = case.call("run s.ron --until 10ms");
        (ended.is_silent_failure() || ended.code == 70).then(|| mutation.describe())
    });
    assert_eq!(silent.into_iter().flatten().collect::<Vec<_>>(), [""; 0]);
    assert!(Ended { code: 2, stdout: String::new(), stderr: "\n".to_owned() }.is_silent_failure());
}

fn with_request(name: &str, request: &str) -> Case {
    let workload = format!(r#"workload: Requests([(at: "1ms", ask: {request})])"#);
    Case::new(
        name,
        &format!(r#"protocol: Quorum(), {workload}, checks: [Progress], run: (for: "1s")"#),
    )
}

#[test]
fn an_unknown_field_of_a_request_is_an_error_only_if_another_is_missing() {
    let misspelt = with_request("misspelt", "Write(key: 0, valu: 1)");
    for command in ["check s.ron", "run s.ron", "sweep . --violations-once"] {
        let screen = misspelt.run(command, 2);
        assert_contains(&screen, &["unknown field `valu`", "did you mean `value`?"]);
    }
    let surplus = with_request("surplus", "Read(key: 0, value: 1)").run("check s.ron", 0);
    assert_contains(&surplus, &["warning", "unknown field `value` in `Read`"]);
}

fn with_faults(name: &str, faults: &str) -> Case {
    let rest = r#"workload: Registers(until: "1s"), checks: [Linearizable], run: (for: "2s")"#;
    Case::new(name, &format!("protocol: Quorum(), faults: [{faults}], {rest}"))
}

#[test]
#[ignore = "slow"]
fn too_many_rules_or_unknown_names_are_refused() {
    let rules: String =
        (0..70_000).map(|it| format!("(id: \"x{it}\", when: At(\"1ms\"), do: Lose),\n")).collect();
    assert_contains(&with_faults("rules", &rules).run("check s.ron", 2), &["has 70000 rules"]);

    let names: String = (0..5_000).map(|it| format!("\"n{it}\",\n")).collect();
    let crash = format!(r#"(id: "x", when: At("1ms"), do: Crash(node: [{names}], down: "1ms"))"#);
    let screen = with_faults("names", &crash).run("check s.ron", 2);
    assert_eq!(screen.matches("no node is called").count(), 200);
}

#[test]
#[ignore = "slow"]
fn a_zero_is_blamed_only_if_time_stalls_and_by_its_whole_path() {
    let case = Case::new("poller", r#"protocol: Poller(poll: (every: "1us")), run: (for: "1h")"#);
    let long = case.run("run s.ron", 3);
    assert!(long.contains("shorten `run.for`") && !long.contains("is 0s"), "{long}");
    let stalled = case.run(r#"run s.ron --set protocol.poll.every="0s""#, 3);
    assert_contains(&stalled, &["time does not advance", "`protocol.poll.every`"]);
}
