//! A fault applies to the event that it precedes, and a pause defers everything that follows.
//!
//! ```text
//!   21 a>p1 got Ask(2) │ pause │ 36 resume │ 36 p1>a Answer(2, 21)     the clock was read before
//! ```
//!
//! The probe of `faults.rs` shows to the millisecond what is deferred; scenarios of shipped
//! protocols show what users observe.

use crate::probe::{plan, trace_lines, trace_lines_of};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::Verdict,
    engine::{events::operations::OpOutcome, observe::trace::Recording},
    scenario::{load::load, registry::Registry, run::Run},
};

const FORCE: &str = "force: true";

fn run(settings: &str, faults: &str, fields: &str) -> Run {
    plan(settings, faults, fields).runner().run(Seed(1), Recording::Full)
}

/// Pauses `p1` for 15 ms when the trigger `when` fires, and returns its trace lines from 20 to 37
/// ms.
fn trace_while_paused(settings: &str, when: &str) -> Vec<String> {
    let faults = format!(r#"(id: "x", when: {when}, do: Pause(node: Actor, for: "15ms"))"#);
    let run = run(settings, &faults, "");
    assert_eq!(run.rules[0].counts.fired, 1, "the trigger {when} must fire exactly once");
    assert!(run.rules[0].counts.effects > 0, "the trigger {when} must pause the node");
    let at = |line: &String| line.split(' ').next().and_then(|at| at.parse::<f64>().ok());
    let lines = trace_lines_of(&run, "p1").into_iter();
    lines.filter(|line| at(line).is_some_and(|at| (20.0..37.0).contains(&at))).collect()
}

/// Loads a scenario that uses a built-in protocol, and runs one seed with full tracing.
fn run_built_in(text: &str, seed: u64) -> Run {
    let plan = load(&Registry::built_in(), "shipped", &EditedText::new(text));
    let plan = plan.unwrap_or_else(|error| panic!("{:#?}", error.mistakes));
    plan.runner().run(Seed(seed), Recording::Full)
}

#[test]
fn a_pause_before_a_delivery_defers_the_message() {
    let lines = trace_while_paused("", r#"Before(event: Deliver("Ask"), node: "p1", nth: 2)"#);
    let expected = [
        "20 a>p1 Ask(2)",
        "21 p1 pause",
        "30 a>p1 Ask(3)",
        "36 p1 resume",
        "36 a>p1 got Ask(2)",
        "36 p1>a Answer(2, 36)",
        "36 a>p1 got Ask(3)",
        "36 p1>a Answer(3, 36)",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn a_pause_before_a_send_defers_the_message_and_all_later_effects() {
    let settings = "gossip: true";
    let lines =
        trace_while_paused(settings, r#"Before(event: Send("Answer"), node: "p1", nth: 2)"#);
    let own: Vec<&str> =
        lines.iter().map(String::as_str).filter(|line| !line.contains("p2>p1")).collect();
    let expected = [
        "20 a>p1 Ask(2)",
        "21 a>p1 got Ask(2)",
        "21 p1 pause",
        "30 a>p1 Ask(3)",
        "36 p1 resume",
        "36 p1>a Answer(2, 21)",
        "36 p1>p2 Gossip(2)",
    ];
    assert_eq!(own[..7], expected, "the node read its clock before the pause");
}

#[test]
fn a_pause_after_a_send_defers_only_the_later_effects() {
    let lines =
        trace_while_paused("gossip: true", r#"After(event: Send("Answer"), node: "p1", nth: 2)"#);
    let place = |wanted: &str| lines.iter().position(|line| line == wanted);
    assert!(place("21 p1>a Answer(2, 21)") < place("21 p1 pause"), "{lines:#?}");
    assert!(place("36 p1>p2 Gossip(2)").is_some(), "{lines:#?}");
}

#[test]
fn a_pause_before_an_fsync_defers_the_record() {
    for event in [r#"Step("ForceHeard")"#, r#"Force("Heard")"#] {
        let when = format!(r#"Before(event: {event}, node: "p1", nth: 2)"#);
        let expected = [
            "20 a>p1 Ask(2)",
            "21 a>p1 got Ask(2)",
            "21 p1 pause",
            "30 a>p1 Ask(3)",
            "36 p1 resume",
            "36 p1 force Heard(2)",
        ];
        assert_eq!(trace_while_paused(FORCE, &when), expected, "{event}");
        let crash = r#"(id: "y", when: At("30ms"), do: Crash(node: Node("p1"), down: "1ms"))"#;
        let pause = format!(r#"(id: "x", when: {when}, do: Pause(node: Actor, for: "15ms")),"#);
        let crashed = run(FORCE, &(pause + crash), "");
        let back = "31 p1>a Back(1)".to_owned();
        assert!(
            trace_lines(&crashed).contains(&back),
            "{event}: the second record was never written"
        );
    }
}

#[test]
fn a_pause_after_an_fsync_defers_the_reply() {
    let lines = trace_while_paused(FORCE, r#"After(event: Force("Heard"), node: "p1", nth: 2)"#);
    let expected = ["21 p1 force Heard(2)", "22 p1 durable", "22 p1 pause", "30 a>p1 Ask(3)"];
    assert_eq!(lines[2..6], expected);
    assert!(!lines.iter().any(|line| line.contains("Answer")), "{lines:#?}");
}

#[test]
fn pausing_a_node_before_a_timer_boot_or_request_defers_the_handler() {
    let pause = |when: &str| {
        let faults = format!(r#"(id: "x", when: {when}, do: Pause(node: Actor, for: "15ms"))"#);
        trace_lines_of(&run("", &faults, ""), "a")
    };
    let timer = pause(r#"Before(event: Timer("Ask"), node: "a", nth: 2)"#);
    let fired: Vec<&String> = timer.iter().filter(|line| line.contains(" timer ")).collect();
    assert_eq!(fired, ["10 a timer Ask(1)", "35 a timer Ask(2)", "45 a timer Ask(3)"]);
    let boot = pause(r#"Before(event: Boot, node: "a")"#);
    assert!(boot.contains(&"25 a timer Ask(1)".to_owned()), "{boot:#?}");
    let request = pause(r#"Before(event: Request, node: "a")"#);
    assert!(request.contains(&"16 a>client1 replies".to_owned()), "{request:#?}");
}

#[test]
fn a_slowdown_triggered_by_a_delivery_applies_to_that_delivery() {
    let faults = r#"(id: "x", when: Before(event: Deliver("Ask"), node: "p1", nth: 2), do: Slow(node: Actor, service: "3ms", for: "5ms"))"#;
    let lines = trace_lines_of(&run("", faults, ""), "p1");
    assert!(lines.contains(&"24 a>p1 got Ask(2)".to_owned()), "{lines:#?}");
    assert!(lines.contains(&"31 a>p1 got Ask(3)".to_owned()), "{lines:#?}");
}

#[test]
fn a_fault_is_applied_before_a_delivery_at_the_same_time() {
    let struck = |what: &str| {
        trace_lines_of(&run("", &format!(r#"(id: "x", when: At("21ms"), do: {what})"#), ""), "p1")
    };
    let crashed = struck(r#"Crash(node: Node("p1"), down: "1ms")"#);
    assert!(!crashed.iter().any(|line| line.ends_with("got Ask(2)")), "{crashed:#?}");
    let paused = struck(r#"Pause(node: Node("p1"), for: "2ms")"#);
    assert!(paused.contains(&"23 a>p1 got Ask(2)".to_owned()), "{paused:#?}");
}

#[test]
fn a_scheduled_crash_of_an_idle_node_occurs_on_time() {
    let faults = r#"(id: "x", when: At("15ms"), do: Crash(node: Node("p1"), down: "2ms"))"#;
    let plan = plan(FORCE, faults, "");
    let mut runner = plan.runner();
    for seed in 1..=50 {
        let run = runner.run(Seed(seed), Recording::Full);
        assert!(trace_lines(&run).contains(&"15 p1 crash".to_owned()), "seed {seed}");
    }
}

#[test]
fn a_full_queue_rejects_client_requests() {
    let run = run_built_in(
        r#"Scenario(
            title: "one request may wait",
            protocol: Wal(acknowledge: Never),
            network: (latency: Fixed("1ms")),
            service: [(nodes: Nodes(["p"]), time: Fixed("100ms"), queue_max: 1)],
            workload: Registers(clients: 1, rate: "100/s", reads: "0%", operations_max: 100),
            patience: "100s",
            checks: [],
            run: (for: "100s"),
        )"#,
        1,
    );
    let is_ok = |ending: Option<(_, OpOutcome)>| matches!(ending, Some((_, OpOutcome::Ok(_))));
    let ok = run.history.iter().filter(|entry| is_ok(entry.ending)).count();
    // Ten requests arrive within one service time, and one of them is queued.
    assert_eq!(run.history.len(), 100);
    assert!((2..=20).contains(&ok), "expected 2 to 20 successful requests, got {ok}");
}

// Processes and machines.

#[test]
fn a_record_replayed_after_a_process_crash_survives_a_power_failure() {
    let crash = |id: &str, at: &str, disk: &str| {
        format!(
            r#"(id: "{id}", when: At("{at}"), do: Crash(node: Node("p1"), down: "1ms", cut: Boundary, disk: {disk}{})),"#,
            if disk == "Keep" { ", keeps: 0" } else { "" }
        )
    };
    let crashes = crash("process", "11500us", "KeepCache") + &crash("machine", "15ms", "Keep");
    let lines = trace_lines_of(&run(FORCE, &crashes, ""), "p1");
    assert!(lines.contains(&"12.5 p1>a Back(1)".to_owned()), "{lines:#?}");
    assert!(lines.contains(&"16 p1>a Back(1)".to_owned()), "{lines:#?}");
    // A disk that fakes the sync still loses the record.
    let lies =
        r#"(id: "lies", when: At("1ms"), do: BadDisk(node: Node("p1"), how: Lies, for: "14ms")),"#;
    let lines = trace_lines_of(&run(FORCE, &(crashes + lies), ""), "p1");
    assert!(lines.contains(&"12.5 p1>a Back(1)".to_owned()), "{lines:#?}");
    assert!(lines.contains(&"16 p1 boot".to_owned()), "{lines:#?}");
    assert!(
        !lines.iter().any(|line| line.starts_with("16 p1>a")),
        "p1 must lose the record, and so send nothing after it restarts: {lines:#?}"
    );
}

#[test]
fn the_effect_of_a_failed_fsync_depends_on_the_file_system() {
    let faults = r#"
        (id: "fails", when: At("5ms"), do: FailForce(node: Node("p1"), down: "1ms")),
        (id: "power", when: At("25ms"), do: Crash(node: Node("p1"), down: "1ms"))"#;
    for (failed_sync, first, second) in [("ReadAsNew", 1, 0), ("ReadAsOld", 0, 1)] {
        let disk = format!("disk: (failed_sync: {failed_sync}),");
        let plan = plan(FORCE, faults, &disk);
        for seed in 1..=20 {
            let lines = trace_lines_of(&plan.runner().run(Seed(seed), Recording::Full), "p1");
            let back = |at: &str, records: u32| {
                let actual = format!("{at} p1>a Back({records})");
                assert_eq!(lines.contains(&actual), records > 0, "{failed_sync}: {lines:#?}");
            };
            back("13", first);
            back("26", second);
        }
    }
}

// Permanent failures.

#[test]
fn a_permanently_failed_node_is_not_restarted_in_the_quiet_tail() {
    let faults = r#"
        (id: "gone", when: At("5ms"), do: Crash(node: Node("p1"), down: "forever")),
        (id: "back", when: At("5ms"), do: Crash(node: Node("p2"), down: "1h"))"#;
    let plan = plan("peers: 3", faults, r#"run: (for: "100ms", quiet_tail: "50ms"),"#);
    let mut back = 0;
    for seed in 1..=20 {
        let actual = trace_lines(&plan.runner().run(Seed(seed), Recording::Full));
        assert!(!actual.iter().any(|line| line.ends_with("p1 boot") && !line.starts_with("0 ")));
        back += u32::from(actual.contains(&"50 p2 boot".to_owned()));
    }
    assert!(back > 0, "p2, whose crash is not permanent, must restart in some seed");
}

#[test]
fn the_remaining_nodes_are_checked_after_a_permanent_failure() {
    let scenario = |more: &str| {
        format!(
            r#"Scenario(
                title: "Outbox: nobody sends the rows of a dead node",
                protocol: Outbox(relays: 2, share: ByKey),
                network: (latency: Uniform("1ms", "3ms")),
                workload: Appends(clients: 2, rate: "20/s", keys: 4, until: "1s"),
                faults: [(id: "dead", when: At("400ms"), do: Crash(node: Node("relay2"), down: "forever")){more}],
                budget: Unlimited,
                checks: [Publication],
                run: (for: "4s"),
            )"#
        )
    };
    let verdict = |run: &Run| {
        let found = run.judgements.iter().find(|one| one.property == "publication.no_loss");
        found.expect("the property is checked").verdict.clone()
    };
    let outcome = verdict(&run_built_in(&scenario(""), 1));
    assert!(matches!(outcome, Verdict::Violated(_)), "{outcome:?}");
    let goes_on = r#", (id: "loss", when: EachMessage(chance: "1%"), do: Lose)"#;
    let outcome = verdict(&run_built_in(&scenario(goes_on), 1));
    assert_eq!(
        outcome,
        Verdict::NotExercised,
        "the property must not be checked while faults continue"
    );
}

#[test]
fn a_wiped_disk_is_reported_as_wiped() {
    let faults =
        r#"(id: "x", when: At("15ms"), do: Crash(node: Node("p1"), down: "2ms", disk: Wipe))"#;
    let run = run(FORCE, faults, "");
    let texts: Vec<&str> = run
        .entries
        .iter()
        .map(|entry| entry.text.as_str())
        .filter(|t| t.contains("disk"))
        .collect();
    assert_eq!(texts, ["losing its disk", "finds an empty disk"]);
}

// Long-running handlers that interleave with others.

#[test]
fn other_handlers_run_during_a_long_running_handler() {
    let service = |others: &str| {
        format!(r#"service: [(nodes: Nodes(["p1"]), time: Fixed("12ms"), others: {others})],"#)
    };
    let answers = |others: &str, faults: &str| -> Vec<String> {
        let actual = trace_lines_of(&run("", faults, &service(others)), "p1");
        actual.into_iter().filter(|line| line.contains("p1>a Answer")).collect()
    };
    let wait = answers("Wait", "");
    assert_eq!(wait, ["23 p1>a Answer(1, 23)", "35 p1>a Answer(2, 35)", "47 p1>a Answer(3, 47)"]);
    let run = answers("Run", "");
    assert_eq!(run, ["23 p1>a Answer(1, 11)", "33 p1>a Answer(2, 21)", "43 p1>a Answer(3, 31)"]);
    let pause = r#"(id: "x", when: At("22ms"), do: Pause(node: Node("p1"), for: "20ms"))"#;
    let paused = answers("Run", pause);
    assert_eq!(paused[..2], ["42 p1>a Answer(1, 11)", "42 p1>a Answer(2, 21)"]);
}
