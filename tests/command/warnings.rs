//! `check` and `run` warn when a pass proves less than it seems to.
//!
//! ```text
//!   a check that does not apply to the protocol · a fault that cannot affect it ──▶ SB0401
//!   a fault without effect · a fault that no request follows ───────────────────▶ SB0501
//! ```
//!
//! Each case has a counterpart without a warning, and the claims of SB0401 are compared with runs.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::repository::{Shipped, shipped_where};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::{EndOfRun, Verdict},
    engine::observe::trace::Recording,
    scenario::{load::load, plan::Plan, registry::Registry},
};
use std::{fs, path::PathBuf, process::Command};

/// Clients use up their three attempts within 130 ms, then wait for the rest of the default 2 s.
const IDLE_CLIENTS: &str = r#"Scenario(
    title: "Idle clients hide a lossy failover",
    protocol: PrimaryReplica(replicas: 2, replication: Asynchronous, failover: Monitors(count: 3, silence: "90ms", lease: "60ms")),
    network: (latency: Uniform("1ms", "3ms")),
    workload: Registers(clients: 3, think: "10ms", keys: 4, until: "1s"),
    clients: (server: Leader, timeout: "40ms", attempts_max: 3, retry: Fixed("5ms")),
    faults: [
        (id: "first", when: At("200ms"), do: Crash(node: Node("n1"), down: "500ms")),
        (id: "second", when: At("600ms"), do: Crash(node: Node("n2"), down: "500ms")),
    ],
    budget: Unlimited,
    checks: [Takeover],
    run: (for: "3s", quiet_tail: "1500ms"),
)"#;

/// Runs a command that must succeed, and returns the first line of each warning.
fn warnings(command: &str, scenario: &str, sets: &[&str]) -> Vec<String> {
    let output = Command::new(env!("CARGO_BIN_EXE_splitbrain"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args([command, scenario])
        .args(sets.iter().flat_map(|set| ["--set", set]))
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(0), "{command} {sets:?}: {stderr}");
    stderr.lines().filter(|line| line.starts_with("warning")).map(str::to_owned).collect()
}

/// Asserts that `check` and `run` print exactly the warnings that begin with these texts.
fn assert_warnings(scenario: &str, sets: &[&str], expected: &[&str]) {
    for command in ["check", "run"] {
        let found = warnings(command, scenario, sets);
        let matches = found.iter().zip(expected).all(|(line, start)| line.starts_with(start));
        assert!(found.len() == expected.len() && matches, "{command} {sets:?}: {found:#?}");
    }
}

fn idle_clients_file(name: &str) -> String {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("warnings_{name}.ron"));
    fs::write(&path, IDLE_CLIENTS).unwrap();
    path.display().to_string()
}

#[test]
fn a_fault_after_the_last_request_gives_a_warning() {
    let file = idle_clients_file("idle");
    assert_warnings(&file, &[], &["warning[SB0501]: no request follows the fault `second`"]);
    let only_first =
        r#"faults=[(id: "first", when: At("200ms"), do: Crash(node: Node("n1"), down: "500ms"))]"#;
    let found = warnings("run", &file, &[only_first]);
    assert!(found.len() == 1 && found[0].contains("the fault `first`"), "{found:?}");
    assert_warnings(&file, &[only_first, "patience=150ms"], &[]);
}

#[test]
#[ignore = "slow"]
fn a_check_that_does_not_apply_to_the_protocol_gives_a_warning() {
    let saga = "scenarios/saga_orchestration/happy_path.ron";
    let expected = ["Idempotency", "Publication", "ReadModels"].map(|check| {
        format!("warning[SB0401]: the check `{check}` does not apply to SagaOrchestration")
    });
    let checks = "checks=[Saga, Idempotency, Publication, ReadModels]";
    assert_warnings(saga, &[checks], &expected.each_ref().map(String::as_str));
    assert_warnings(saga, &["checks=[Saga, Progress]"], &[]);
}

#[test]
#[ignore = "slow"]
fn a_fault_without_effect_gives_exactly_one_warning() {
    let file = idle_clients_file("effect");
    for (fault, expected) in [
        (
            r#"BadDisk(node: Node("n1"), how: Full, for: "50ms")"#,
            &["warning[SB0401]: the fault `x` has no effect: PrimaryReplica keeps a record log"][..],
        ),
        (r#"BadDisk(node: Node("n1"), how: Slow(2), for: "50ms")"#, &[]),
        (
            r#"SlowLink(from: Nodes(["m1"]), to: Nodes(["m2"]), factor: 2, for: "1ms")"#,
            &["warning[SB0501]: the fault `x` was injected, but had no effect"],
        ),
    ] {
        let faults = format!(r#"faults=[(id: "x", when: At("200ms"), do: {fault})]"#);
        assert_warnings(&file, &[&faults, "checks=[Progress]"], expected);
    }
}

#[test]
fn only_the_first_hundred_warnings_of_a_code_are_printed() {
    let file = idle_clients_file("many");
    let fault = r#"SlowLink(from: Nodes(["m1"]), to: Nodes(["m2"]), factor: 2, for: "1us")"#;
    let rule = |id| format!(r#"(id: "x{id}", when: At("200ms"), do: {fault}),"#);
    let faults = format!("faults=[{}]", (0..130).map(rule).collect::<Vec<_>>().join("\n"));
    let output = Command::new(env!("CARGO_BIN_EXE_splitbrain"))
        .args(["run", &file, "--set", &faults, "--set", "checks=[Progress]", "--format", "json"])
        .output()
        .unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert_eq!(stderr.matches("warning[SB0501]").count(), 100, "{stderr}");
    assert!(stderr.contains("has 130 warnings SB0501; only the first 100 are shown"), "{stderr}");
    assert_eq!(stdout.matches("had no effect in this run").count(), 130, "{stdout}");
}

#[test]
#[ignore = "slow"]
fn shipped_scenarios_have_no_warnings() {
    assert_eq!(warnings("check", "scenarios", &[]), [""; 0]);
}

fn load_with(text: &str, sets: &[(&str, &str)]) -> Plan {
    let mut edited = EditedText::new(text);
    sets.iter().for_each(|(path, value)| edited.set(path, value, "").unwrap());
    load(&Registry::built_in(), "t", &edited).unwrap()
}

/// Returns the texts of the scenarios that inject random faults into each protocol.
fn swarms() -> Vec<String> {
    shipped_where(Shipped::is_swarm).into_iter().map(|swarm| swarm.text).collect()
}

/// The checks that do not apply to a protocol although its runs exercise them.
const FALSE_ALARMS: [(&str, &str); 13] = [
    ("Wal", "ReplicasKeep"),
    ("Wal", "AdditionsKept"),
    ("Services", "ReplicasKeep"),
    ("Services", "AdditionsKept"),
    ("Relay", "AdditionsKept"),
    ("Locking", "AtomicCommit"),
    ("Cdc", "Publication"),
    ("Cdc", "Shipping"),
    ("DataSync", "Publication"),
    ("DataSync", "Shipping"),
    ("PrimaryReplica", "Copy"),
    ("Raft", "ReplicasKeep"),
    ("Raft", "AdditionsKept"),
];

#[test]
fn inapplicable_checks_are_inconclusive_instead_of_false_positives() {
    for (protocol, check) in FALSE_ALARMS {
        let workload = match protocol {
            "Services" => "Shoppers",
            "Relay" => "Appends",
            "Locking" => "Transfers",
            _ => "Registers",
        };
        let clients = if protocol == "Raft" { "clients: (server: Leader)," } else { "" };
        let text = format!(
            r#"Scenario(title: "t", protocol: {protocol}(), checks: [{check}], run: (for: "2s"), {clients}
                workload: {workload}(rate: "30/s", until: "600ms"))"#
        );
        let plan = load_with(&text, &[]);
        assert!(plan.warnings.iter().any(|one| one.span.of(&plan.text) == check), "{text}");
        let results = plan.runner().judge(Seed(1)).1;
        assert!(results.iter().any(|one| matches!(one.verdict, Verdict::Unknown(_))), "{text}");
        assert!(!results.iter().any(|one| matches!(one.verdict, Verdict::Violated(_))), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn checks_reported_as_inapplicable_are_never_exercised_by_swarm_scenarios() {
    let with_settings = |name: &str| match name {
        "NoBlocking" | "CopyLag" => format!("{name}(limit: \"1s\")"),
        "Staleness" => format!("{name}(k: 1)"),
        "Rules" => r#"Rules({"served": Sometimes(event: "response")})"#.to_owned(),
        _ => name.to_owned(),
    };
    let all: Vec<String> =
        Registry::built_in().checks().iter().map(|check| with_settings(check.name)).collect();
    let swarms = swarms();
    assert!(swarms.len() >= 20);
    for text in swarms {
        let with = |checks: String| {
            load_with(&text, &[("checks", &format!("[{checks}]")), ("expect", "Holds")])
        };
        let plan = with(all.join(", "));
        let mut reported: Vec<&str> =
            plan.warnings.iter().map(|one| one.span.of(&plan.text)).collect();
        reported.retain(|check| {
            !FALSE_ALARMS.iter().any(|pair| pair.0 == plan.protocol && pair.1 == *check)
        });
        // Only some configurations of this protocol make `Recovery` raise a false alarm.
        reported.retain(|check| plan.protocol != "PrimaryReplica" || *check != "Recovery");
        // Raft does not report the values that it stores, so this check holds without testing it.
        reported.retain(|check| plan.protocol != "Raft" || *check != "ConcurrentWrites");
        // `Cluster` takes every value that no client has written for a phantom, such as an initial one.
        reported.retain(|check| *check != "Cluster");
        assert!(reported.len() > 10, "{}: {reported:?}", plan.protocol);
        // The runner withholds the verdicts of these checks, so this calls the checkers directly.
        let plan = with(reported.join(", "));
        let run = plan.runner().run(Seed(1), Recording::Full);
        let end = EndOfRun { end: &run.end, waiting: &run.waiting, history: &run.history };
        let results = plan.checkers().into_iter().flat_map(|mut checker| {
            run.signals.iter().for_each(|signal| checker.on_signal(signal));
            checker.finish(&end)
        });
        for result in results {
            assert_eq!(result.verdict, Verdict::NotExercised, "{}: {result:?}", plan.protocol);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_fault_that_is_reported_as_inapplicable_has_no_effect() {
    let mut reported = 0;
    for protocol in Registry::built_in().protocols() {
        let shop = r#"services: {"shop": (handlers: [(on: Request("checkout"), do: [Reply])])}"#;
        let settings = if protocol.name() == "System" { shop } else { "" };
        let text = format!(
            r#"Scenario(title: "t", protocol: {}({settings}), workload: {}, checks: [], budget: Unlimited, run: (for: "1s"))"#,
            protocol.name(),
            protocol.example().workload
        );
        for fault in [
            r#"BadDisk(node: Any, how: Full, for: "1s")"#,
            "BadDisk(node: Any, how: Misdirects)",
            "BadDisk(node: Any, how: Rots(file: None, sector: None))",
            r#"BadDisk(node: Any, how: Lies, for: "1s")"#,
            r#"StallDisk(node: Any, for: "10ms")"#,
            r#"FailForce(node: Any, down: "10ms")"#,
            r#"JumpClock(node: Any, by: "1s")"#,
        ] {
            let when = r#"Times(count: (30, 30), within: ("1ms", "500ms"))"#;
            let faults = format!(r#"[(id: "x", when: {when}, do: {fault})]"#);
            let plan = load_with(&text, &[("faults", &faults)]);
            if plan.warnings.iter().any(|one| one.span.of(&plan.text) == fault) {
                let mut runner = plan.runner();
                runner.judge(Seed(1));
                let counts = &runner.rules()[0].counts;
                assert!(counts.fired > 0 && counts.effects == 0, "{}: {fault}", plan.protocol);
                reported += 1;
            }
        }
    }
    assert!(reported > 60, "{reported}");
}
