//! Every fault does exactly what its description says, and every trigger fires at the right time.
//!
//! ```text
//!   scenario text (one asker, two peers, every step takes 1 ms) ──▶ recording ──▶ one line per entry
//!   10 a>p1 Ask(1)    11 a>p1 got Ask(1)    11 p1 force Heard(1)    12 p1 durable    12 p1>a Answer…
//! ```
//!
//! The probe always sends at 10, 20 and 30 ms, so a fault changes only what it hits, and the tests
//! expect exact lines. Random faults are compared with their distribution over many fixed seeds, at
//! a significance level of one in a million. Scenarios of a real protocol were rejected here: its
//! retries hide which message a fault dropped.

use crate::probe::{millis, name, plan, trace_lines, trace_lines_of, try_plan};
use splitbrain::{
    base::ids::Seed,
    engine::{
        events::operations::OpOutcome,
        faults::RuleCounts,
        observe::trace::{Recording, TraceEntry, TraceKind},
    },
    scenario::run::Run,
};
use std::collections::{BTreeMap, BTreeSet};

const FORCE: &str = "force: true";

/// Runs seed 1 of the test protocol with these settings and faults, with full tracing.
fn run(settings: &str, faults: &str) -> Run {
    plan(settings, faults, "").runner().run(Seed(1), Recording::Full)
}

/// Runs seeds 1 to `seeds` of the test protocol with full tracing. `fields` is extra scenario text.
fn runs(settings: &str, faults: &str, fields: &str, seeds: u64) -> Vec<Run> {
    let plan = plan(settings, faults, fields);
    let mut runner = plan.runner();
    (1..=seeds).map(|seed| runner.run(Seed(seed), Recording::Full)).collect()
}

/// Returns the counters of the fault rule at `index`, such as how often it fired.
fn rule_counts(run: &Run, index: usize) -> RuleCounts {
    run.rules[index].counts
}

/// How often the first fault rule fired, and how often it had an effect.
fn fired_and_effects(run: &Run) -> (u64, u64) {
    let counts = rule_counts(run, 0);
    (counts.fired, counts.effects)
}

/// The trace lines of a node between two times, in milliseconds.
fn trace_between(run: &Run, node: &str, from: f64, to: f64) -> Vec<String> {
    let at = |line: &String| {
        line.split(' ').next().map(|at| at.parse::<f64>().expect("the text is a valid time"))
    };
    let lines = trace_lines_of(run, node).into_iter();
    lines.filter(|line| at(line).is_some_and(|at| (from..=to).contains(&at))).collect()
}

fn entries_of_kind(run: &Run, kind: TraceKind) -> impl Iterator<Item = &TraceEntry> + Clone {
    run.entries.iter().filter(move |entry| entry.kind == kind)
}

/// Asserts that `count` successes in `n` trials are within five standard deviations of `n * p`.
fn assert_binomial(count: u64, n: u64, p: f64) {
    let (n, count) = (n as f64, count as f64);
    let off = (count - n * p) / (n * p * (1.0 - p)).sqrt();
    assert!(off.abs() < 5.0, "{count} of {n} instead of {p}: {off:.1} standard deviations");
}

#[test]
fn the_test_protocol_produces_the_expected_trace_without_faults() {
    let run = run(FORCE, "");
    let expected = [
        "0 p1 boot",
        "10 a>p1 Ask(1)",
        "11 a>p1 got Ask(1)",
        "11 p1 force Heard(1)",
        "12 p1 durable",
        "12 p1>a Answer(1, 11)",
        "13 p1>a got Answer(1, 11)",
    ];
    assert_eq!(trace_between(&run, "p1", 0.0, 19.0), expected);
    assert_eq!(run.counters.nodes.crashes, 0);
}

// Crashes.

#[test]
fn a_crash_injected_before_a_protocol_step_stops_the_handler_at_that_step() {
    let faults = r#"(id: "x", when: Before(event: Step("ForceHeard"), node: "p1", nth: 2), do: Crash(node: Actor, down: "5ms"))"#;
    let run = run(FORCE, faults);
    let expected = [
        "20 a>p1 Ask(2)",
        "21 a>p1 got Ask(2)",
        "21 p1 crash",
        "26 p1 boot",
        "26 p1>a Back(1)",
        "27 p1>a got Back(1)",
    ];
    assert_eq!(trace_between(&run, "p1", 15.0, 29.0), expected);
    assert_eq!(run.counters.nodes.cut_handlers, 1);
    assert_eq!(fired_and_effects(&run), (1, 1));
}

#[test]
fn a_crash_after_an_fsync_leaves_the_record_durable_and_nothing_sent() {
    for event in [r#"Force("Heard")"#, r#"Step("ForceHeard")"#] {
        let faults = format!(
            r#"(id: "x", when: After(event: {event}, node: "p1", nth: 2), do: Crash(node: Actor, down: "5ms"))"#
        );
        let run = run(FORCE, &faults);
        let expected = [
            "20 a>p1 Ask(2)",
            "21 a>p1 got Ask(2)",
            "21 p1 force Heard(2)",
            "22 p1 durable",
            "22 p1 crash",
            "27 p1 boot",
            "27 p1>a Back(2)",
            "28 p1>a got Back(2)",
        ];
        assert_eq!(trace_between(&run, "p1", 15.0, 29.0), expected);
    }
}

#[test]
fn a_message_is_sent_only_if_its_sender_crashes_after_the_send_and_not_before() {
    for (when, sent) in [("Before", false), ("After", true)] {
        let faults = format!(
            r#"(id: "x", when: {when}(event: Send("Answer"), node: "p1", nth: 2), do: Crash(node: Actor, down: "5ms"))"#
        );
        let lines = trace_between(&run("", &faults), "p1", 20.0, 25.0);
        assert!(lines.contains(&"21 p1 crash".to_owned()));
        assert_eq!(lines.contains(&"21 p1>a Answer(2, 21)".to_owned()), sent, "{lines:?}");
        assert_eq!(lines.contains(&"22 p1>a got Answer(2, 21)".to_owned()), sent, "{lines:?}");
    }
}

#[test]
fn a_crash_can_be_triggered_before_or_after_a_delivery_timer_or_boot() {
    let crash = |event: &str, node: &str, nth: u32| {
        let faults = format!(
            r#"(id: "x", when: {event}, node: "{node}", nth: {nth}), do: Crash(node: Actor, down: "5ms"))"#
        );
        trace_between(&run("", &faults), node, 0.0, 26.0)
    };
    let lines = crash(r#"Before(event: Deliver("Ask")"#, "p1", 2);
    assert_eq!(lines[5..], ["20 a>p1 Ask(2)", "21 p1 crash", "21 a>p1 Dead Ask(2)", "26 p1 boot"]);
    let lines = crash(r#"After(event: Deliver("Ask")"#, "p1", 1);
    assert_eq!(
        lines[1..5],
        ["10 a>p1 Ask(1)", "11 a>p1 got Ask(1)", "11 p1>a Answer(1, 11)", "11 p1 crash"]
    );
    let lines = crash(r#"Before(event: Timer("Ask")"#, "a", 1);
    let own: Vec<_> = lines.iter().filter(|line| !line.contains("client")).collect();
    assert_eq!(own[..3], ["0 a boot", "10 a crash", "15 a boot"]);
    let lines = crash("Before(event: Boot", "p1", 1);
    assert_eq!(lines[..3], ["0 p1 boot", "0 p1 crash", "5 p1 boot"]);
}

/// Crashes `p1` at 15 ms in each of 300 seeds, and counts how often each distinct trace of `p1`
/// around the crash occurs.
fn random_crash_outcomes(extra_fields: &str) -> BTreeMap<Vec<String>, u32> {
    let faults = format!(
        r#"(id: "x", when: Times(count: (1, 1), within: ("15ms", "15ms")), do: Crash(node: Node("p1"), down: "4ms"{extra_fields}))"#
    );
    let mut outcomes = BTreeMap::new();
    for run in runs(FORCE, &faults, "", 300) {
        let lines = trace_between(&run, "p1", 14.0, 22.0);
        *outcomes.entry(lines).or_insert(0) += 1;
        assert_eq!(fired_and_effects(&run), (1, 1));
    }
    outcomes
}

#[test]
#[ignore = "slow"]
fn a_random_crash_occurs_immediately_or_at_any_crash_point_of_the_next_handler() {
    let fates = random_crash_outcomes("");
    let crash_last =
        |lines: &[&str]| -> Vec<String> { lines.iter().map(|&line| line.to_owned()).collect() };
    let until = ["20 a>p1 Ask(2)", "21 a>p1 got Ask(2)"];
    let forced = [until[0], until[1], "21 p1 force Heard(2)", "22 p1 durable"];
    let before = crash_last(&[&until[..], &["21 p1 crash"]].concat());
    let between = crash_last(&[&forced[..], &["22 p1 crash"]].concat());
    let after = crash_last(&[&forced[..], &["22 p1>a Answer(2, 21)", "22 p1 crash"]].concat());
    let at_once: u32 =
        fates.iter().filter(|(lines, _)| lines[0] == "15 p1 crash").map(|(_, n)| n).sum();
    assert_binomial(u64::from(at_once), 300, 0.5);
    for fate in [before, between, after] {
        assert!(fates.get(&fate).is_some_and(|&n| n > 5), "{fate:#?} is not among {fates:#?}");
    }
    assert_eq!(fates.len(), 4, "{fates:#?}");
}

#[test]
fn a_crash_in_boundary_mode_never_interrupts_a_handler() {
    let fates = random_crash_outcomes(", cut: Boundary");
    assert_eq!(fates.len(), 1);
    assert!(fates.keys().all(|lines| lines[..2] == ["15 p1 crash", "19 p1 boot"]), "{fates:#?}");
}

#[test]
fn a_crashed_node_loses_arriving_and_queued_messages() {
    let faults = r#"(id: "x", when: At("11500us"), do: Crash(node: Node("p1"), down: "10ms", cut: Boundary))"#;
    let run = run("force: true, every: \"500us\", asks: 30", faults);
    let lost =
        entries_of_kind(&run, TraceKind::Lose(splitbrain::engine::network::LossReason::Dead));
    let at_crash = lost.clone().filter(|entry| (millis(entry) - 11.5).abs() < f64::EPSILON).count();
    assert!(at_crash > 1, "some messages were in the inbox at the crash");
    assert!(lost.clone().count() > at_crash + 5, "some messages arrived at the crashed node");
    let down = run.entries.iter().filter(|entry| millis(entry) > 11.5 && millis(entry) < 21.5);
    let own = down.filter(|entry| name(&run, entry.who) == "p1" && entry.kind != TraceKind::Boot);
    assert_eq!(own.count(), 0, "a crashed node does nothing");
}

#[test]
fn a_disk_wipe_empties_the_log_and_a_plain_crash_preserves_it() {
    for (disk, back) in [("Keep", true), ("Wipe", false)] {
        let faults = format!(
            r#"(id: "x", when: At("15ms"), do: Crash(node: Node("p1"), down: "2ms", cut: Boundary, disk: {disk}))"#
        );
        let run = run(FORCE, &faults);
        let lines = trace_between(&run, "p1", 15.0, 19.0);
        let mut expected = vec!["15 p1 crash", "17 p1 boot"];
        if back {
            expected.extend(["17 p1>a Back(1)", "18 p1>a got Back(1)"]);
        }
        assert_eq!(lines, expected);
        assert_eq!(run.rules[0].class, if back { "crash" } else { "wipe" });
    }
}

// Pauses, slow nodes, disks.

#[test]
fn a_paused_node_handles_queued_events_in_order_after_resuming() {
    let faults = r#"(id: "x", when: At("10500us"), do: Pause(node: Node("p1"), for: "15ms"))"#;
    let run = run("", faults);
    let expected = [
        "10.5 p1 pause",
        "20 a>p1 Ask(2)",
        "25.5 p1 resume",
        "25.5 a>p1 got Ask(1)",
        "25.5 p1>a Answer(1, 25)",
        "25.5 a>p1 got Ask(2)",
        "25.5 p1>a Answer(2, 25)",
        "26.5 p1>a got Answer(1, 25)",
        "26.5 p1>a got Answer(2, 25)",
    ];
    assert_eq!(trace_between(&run, "p1", 10.1, 29.0), expected);
    assert_eq!(fired_and_effects(&run), (1, 2));
}

#[test]
fn a_paused_node_does_nothing_even_when_its_fsync_completes() {
    let faults = r#"(id: "x", when: At("11500us"), do: Pause(node: Node("p1"), for: "10ms"))"#;
    let run = run(FORCE, faults);
    let lines = trace_between(&run, "p1", 11.4, 22.5);
    let expected = [
        "11.5 p1 pause",
        "20 a>p1 Ask(2)",
        "21.5 p1 resume",
        "21.5 p1 durable",
        "21.5 p1>a Answer(1, 11)",
        "21.5 a>p1 got Ask(2)",
        "21.5 p1 force Heard(2)",
        "22.5 p1 durable",
        "22.5 p1>a Answer(2, 21)",
        "22.5 p1>a got Answer(1, 11)",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn data_synced_during_a_pause_survives_a_crash() {
    let faults = r#"
        (id: "x", when: At("11500us"), do: Pause(node: Node("p1"), for: "10ms")),
        (id: "y", when: At("15ms"), do: Crash(node: Node("p1"), down: "2ms", cut: Boundary))"#;
    let expected = ["15 p1 crash", "17 p1 boot", "17 p1>a Back(1)", "18 p1>a got Back(1)"];
    for run in runs(FORCE, faults, "", 30) {
        assert_eq!(trace_between(&run, "p1", 15.0, 19.0), expected);
    }
}

#[test]
fn timers_of_a_paused_node_fire_when_it_resumes() {
    let faults = r#"(id: "x", when: At("15ms"), do: Pause(node: Node("a"), for: "8ms"))"#;
    let run = run("", faults);
    let timers: Vec<f64> = entries_of_kind(&run, TraceKind::Timer).map(millis).collect();
    assert_eq!(timers, [10.0, 23.0, 33.0]);
}

#[test]
fn a_trigger_that_only_crashes_is_named_in_the_error() {
    for (trigger, arguments) in
        [("EachEffect", r#"chance: "1%""#), ("Inside", "event: Request, nth: 1, effects: 1")]
    {
        let faults = format!(
            r#"(id: "x", when: {trigger}({arguments}), do: Pause(node: Actor, for: "1ms"))"#
        );
        let Err(error) = try_plan("", &faults, "") else {
            panic!("the scenario must be rejected: {faults}")
        };
        let message = format!("`{trigger}` allows only `Crash(node: Actor)`");
        assert_eq!(error.mistakes[0].message, message);
    }
}

#[test]
fn handlers_of_a_slow_node_take_longer() {
    let faults =
        r#"(id: "x", when: At("15ms"), do: Slow(node: Node("p1"), service: "5ms", for: "10ms"))"#;
    let run = run("", faults);
    let handled: Vec<f64> = entries_of_kind(&run, TraceKind::Deliver)
        .filter(|e| name(&run, e.who) == "p1")
        .map(millis)
        .collect();
    assert_eq!(handled, [11.0, 26.0, 31.0]);
    assert_eq!(fired_and_effects(&run), (1, 1));
}

#[test]
fn slowing_a_node_never_makes_it_faster() {
    let service = r#"service: [(nodes: Nodes(["p1"]), time: Fixed("5ms"))],"#;
    let slow = |service: &str| {
        format!(
            r#"(id: "x", when: At("5ms"), do: Slow(node: Node("p1"), service: "{service}", for: "forever"))"#
        )
    };
    for (span, at) in [("2ms", 16.0), ("7ms", 18.0)] {
        let run = plan("", &slow(span), service).runner().run(Seed(1), Recording::Full);
        let mut handled =
            entries_of_kind(&run, TraceKind::Deliver).filter(|e| name(&run, e.who) == "p1");
        assert_eq!(handled.next().map(millis), Some(at), "{span}");
    }
}

#[test]
fn the_quiet_tail_ends_a_slow_handler_from_version_3_but_not_before_its_service_time() {
    let service = r#"service: [(nodes: Nodes(["p1"]), time: Fixed("5ms"))],"#;
    let triggered = r#"Before(event: Deliver("Ask"), node: "p1", nth: 1)"#;
    for (version, when, tail, service, handled_at) in [
        (3, r#"At("5ms")"#, "50ms", "", Some(50.0)),
        (3, triggered, "50ms", "", Some(50.0)),
        (3, r#"At("5ms")"#, "87ms", service, Some(16.0)),
        (2, r#"At("5ms")"#, "50ms", "", None),
    ] {
        let faults = format!(
            r#"(id: "x", when: {when}, do: Slow(node: Node("p1"), service: "1s", for: "7ms"))"#
        );
        let fields = format!(
            r#"version: {version}, script: (otherwise: Calm), {service}
            run: (for: "100ms", quiet_tail: "{tail}"),"#
        );
        let run = plan("", &faults, &fields).runner().run(Seed(1), Recording::Full);
        let mut handled =
            entries_of_kind(&run, TraceKind::Deliver).filter(|e| name(&run, e.who) == "p1");
        assert_eq!(handled.next().map(millis), handled_at, "{faults} {fields}");
    }
}

#[test]
fn a_slow_handler_that_finishes_during_a_pause_is_deferred_until_resume() {
    let faults = r#"
        (id: "x", when: At("5ms"), do: Slow(node: Node("p1"), service: "2ms", for: "10ms")),
        (id: "y", when: At("12ms"), do: Pause(node: Node("p1"), for: "6ms"))"#;
    let run = run("", faults);
    let expected = [
        "12 p1 pause",
        "18 p1 resume",
        "18 a>p1 got Ask(1)",
        "18 p1>a Answer(1, 18)",
        "19 p1>a got Answer(1, 18)",
    ];
    assert_eq!(trace_between(&run, "p1", 11.0, 19.0), expected);
}

#[test]
fn fsyncs_complete_only_after_a_disk_stall_ends() {
    for (at, span) in [("5ms", "13ms"), ("11500us", "6500us")] {
        let faults = format!(
            r#"(id: "x", when: At("{at}"), do: StallDisk(node: Node("p1"), for: "{span}"))"#
        );
        let run = run(FORCE, &faults);
        let durable: Vec<f64> = entries_of_kind(&run, TraceKind::Durable)
            .filter(|e| name(&run, e.who) == "p1")
            .map(millis)
            .collect();
        assert_eq!(durable, [18.0, 22.0, 32.0], "a disk stall at {at} must delay the fsync");
        assert_eq!(fired_and_effects(&run), (1, 1));
    }
}

#[test]
fn a_failed_fsync_crashes_the_node_and_it_restarts() {
    let faults = r#"(id: "x", when: At("5ms"), do: FailForce(node: Node("p1"), down: "5ms"))"#;
    let mut survived = BTreeSet::new();
    for run in runs(FORCE, faults, "", 40) {
        let lines = trace_between(&run, "p1", 11.0, 18.0);
        let expected = ["11 a>p1 got Ask(1)", "11 p1 force Heard(1)", "12 p1 crash", "17 p1 boot"];
        assert_eq!(lines[..4], expected);
        survived.insert(lines.len() > 4);
        assert_eq!(fired_and_effects(&run), (1, 1));
        assert_eq!(run.counters.nodes.crashes, 1, "only the next fsync must fail");
    }
    assert_eq!(
        survived.len(),
        2,
        "after a failed fsync, the record must survive in some seeds and be lost in others"
    );
}

// Links.

/// Returns each lost message as `time sender>receiver`.
fn undelivered(run: &Run) -> Vec<String> {
    let lost = run.entries.iter().filter(|entry| matches!(entry.kind, TraceKind::Lose(_)));
    lost.map(|e| format!("{} {}>{}", millis(e), name(run, e.who), name(run, e.peer))).collect()
}

/// Runs seed 1 with a network partition between `groups` from 15 to 25 ms.
fn run_with_partition(groups: &str, extra_fields: &str) -> Run {
    let faults = format!(
        r#"(id: "x", when: At("15ms"), do: Cut(groups: [{groups}], for: "10ms"{extra_fields}))"#
    );
    run("gossip: true", &faults)
}

#[test]
fn no_message_crosses_an_active_partition() {
    let run = run_with_partition(r#"Nodes(["p1"]), Rest"#, "");
    assert_eq!(undelivered(&run), ["21 a>p1", "22 p2>p1"]);
    assert_eq!(fired_and_effects(&run), (1, 2));
    assert!(
        trace_lines(&run).contains(&"31 a>p1 got Ask(3)".to_owned()),
        "messages must be delivered again after the partition heals"
    );
    assert!(
        trace_lines(&run).contains(&"21 a>p2 got Ask(2)".to_owned()),
        "other nodes are not affected"
    );
}

#[test]
fn a_partition_drops_messages_in_flight() {
    let faults =
        r#"(id: "x", when: At("10500us"), do: Cut(groups: [Nodes(["p1"]), Rest], for: "2ms"))"#;
    assert_eq!(undelivered(&run("", faults)), ["11 a>p1"]);
}

#[test]
fn a_one_way_partition_leaves_the_reverse_direction_open() {
    for (from, to, expected) in [("a", "p1", "21 a>p1"), ("p1", "a", "22 p1>a")] {
        let faults = format!(
            r#"(id: "x", when: At("15ms"), do: CutOneWay(from: Nodes(["{from}"]), to: Nodes(["{to}"]), for: "10ms"))"#
        );
        assert_eq!(undelivered(&run("", &faults)), [expected]);
    }
}

#[test]
fn a_node_in_no_partition_group_reaches_both_sides() {
    let run = run_with_partition(r#"Nodes(["p1"]), Nodes(["p2"])"#, "");
    assert_eq!(undelivered(&run), ["22 p1>p2", "22 p2>p1"]);
}

#[test]
fn a_buffering_partition_delivers_its_messages_when_it_heals() {
    let run = run_with_partition(r#"Nodes(["p1"]), Rest"#, ", held: Hold");
    assert_eq!(undelivered(&run), Vec::<String>::new());
    let lines = trace_between(&run, "p1", 20.0, 26.0);
    let expected = [
        "20 a>p1 Ask(2)",
        "21 p2>p1 Gossip(2)",
        "25 a>p1 got Ask(2)",
        "25 p1>a Answer(2, 25)",
        "25 p1>p2 Gossip(2)",
        "25 p2>p1 got Gossip(2)",
        "26 p1>a got Answer(2, 25)",
        "26 p1>p2 got Gossip(2)",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn a_permanent_partition_cannot_buffer_messages() {
    let faults = r#"(id: "x", when: At("15ms"), do: Cut(groups: [Nodes(["p1"]), Rest], for: "forever", held: Hold))"#;
    assert_eq!(undelivered(&run("", faults)), ["21 a>p1", "31 a>p1"]);
}

#[test]
fn clients_can_be_partitioned_in_one_or_both_directions() {
    let ending = |faults: &str| {
        let run = plan("", faults, r#"patience: "50ms","#).runner().run(Seed(1), Recording::Full);
        let (at, ending) = run.history[0].ending.expect("the operation has an outcome");
        (at.as_nanos() / 1_000_000, ending, undelivered(&run), rule_counts(&run, 0).effects)
    };
    let both =
        r#"(id: "x", when: At("0ms"), do: Cut(groups: [Clients, Nodes(["a"])], for: "9ms"))"#;
    assert_eq!(ending(both), (50, OpOutcome::Unknown, vec!["1 client1>a".to_owned()], 1));
    let back =
        r#"(id: "x", when: At("0ms"), do: CutOneWay(from: Nodes(["a"]), to: Clients, for: "9ms"))"#;
    assert_eq!(ending(back), (50, OpOutcome::Unknown, vec!["2 a>client1".to_owned()], 1));
    let held = back.replace("\"9ms\"", "\"9ms\", held: Hold");
    assert_eq!(ending(&held), (9, OpOutcome::Ok(None), Vec::new(), 1));
    let others =
        r#"(id: "x", when: At("0ms"), do: Cut(groups: [Clients, Nodes(["p1"])], for: "9ms"))"#;
    assert_eq!(ending(others), (2, OpOutcome::Ok(None), Vec::new(), 0));
}

#[test]
fn a_slow_link_multiplies_latency_by_its_factor() {
    let faults = r#"(id: "x", when: At("15ms"), do: SlowLink(from: Nodes(["a"]), to: Nodes(["p1"]), factor: 5, for: "10ms"))"#;
    let run = run("", faults);
    let arrivals: Vec<String> =
        trace_lines(&run).into_iter().filter(|l| l.contains(" got ")).collect();
    for line in ["25 a>p1 got Ask(2)", "21 a>p2 got Ask(2)", "26 p1>a got Answer(2, 25)"] {
        assert!(arrivals.contains(&line.to_owned()), "{line} is not in {arrivals:#?}");
    }
    assert!(
        arrivals.contains(&"31 a>p1 got Ask(3)".to_owned()),
        "latency must return to normal after the fault"
    );
    assert_eq!(fired_and_effects(&run), (1, 1));
}

#[test]
fn a_clock_jump_changes_the_wall_clock_but_not_timers() {
    for (by, shown) in [("+500ms", 521), ("-9ms", 12), ("-1s", 21)] {
        let faults =
            format!(r#"(id: "x", when: At("15ms"), do: JumpClock(node: Node("p1"), by: "{by}"))"#);
        let run = run("", &faults);
        let answer = format!("21 p1>a Answer(2, {shown})");
        assert!(trace_lines(&run).contains(&answer), "{answer}: {:#?}", trace_lines_of(&run, "p1"));
        assert_eq!(fired_and_effects(&run), (1, 1));
    }
    let faults = r#"(id: "x", when: At("15ms"), do: JumpClock(node: Node("a"), by: "+1h"))"#;
    let run = run("", faults);
    assert_eq!(
        entries_of_kind(&run, TraceKind::Timer).map(millis).collect::<Vec<_>>(),
        [10.0, 20.0, 30.0]
    );
    assert_eq!(fired_and_effects(&run), (1, 0), "no node read the clock that jumped");
}

#[test]
fn a_clock_that_is_set_far_back_keeps_running_at_a_constant_offset() {
    let faults = r#"(id: "x", when: At("15ms"), do: JumpClock(node: Node("p1"), by: "-1h"))"#;
    let run = run("", faults);
    for answer in ["11 p1>a Answer(1, 3600011)", "21 p1>a Answer(2, 21)", "31 p1>a Answer(3, 31)"] {
        assert!(
            trace_lines(&run).contains(&answer.to_owned()),
            "{answer}: {:#?}",
            trace_lines_of(&run, "p1")
        );
    }
}

// Single messages.

/// Returns the times, in milliseconds, at which `p1` received a request.
fn request_arrivals_at_p1(run: &Run) -> Vec<f64> {
    let label = run.catalog.messages.find("Ask").expect("the message label exists");
    let arrivals = entries_of_kind(run, TraceKind::Deliver);
    arrivals.filter(|e| e.label == label && name(run, e.who) == "p1").map(millis).collect()
}

#[test]
fn a_fault_rule_can_drop_delay_or_duplicate_a_single_message() {
    let at = r#"Before(event: Send("Ask"), node: "a", peer: "p1", nth: 2)"#;
    let faulty = |what: &str| run("", &format!(r#"(id: "x", when: {at}, do: {what})"#));
    let lost = faulty("Lose");
    assert_eq!(request_arrivals_at_p1(&lost), [11.0, 31.0]);
    assert_eq!(undelivered(&lost), ["20 a>p1"]);
    assert_eq!(request_arrivals_at_p1(&faulty(r#"Delay(by: "5ms")"#)), [11.0, 26.0, 31.0]);
    assert_eq!(
        request_arrivals_at_p1(&faulty("Duplicate(copies: 2)")),
        [11.0, 21.0, 21.0, 21.0, 31.0]
    );
    assert_eq!(request_arrivals_at_p1(&faulty("Duplicate()")), [11.0, 21.0, 21.0, 31.0]);
}

#[test]
fn a_fault_rule_can_drop_delay_or_duplicate_every_matching_message() {
    let at = r#"EachMessage(chance: "100%", label: "Ask", to: "p1")"#;
    let faulty = |what: &str| run("", &format!(r#"(id: "x", when: {at}, do: {what})"#));
    let lost = faulty("Lose");
    assert_eq!(request_arrivals_at_p1(&lost), Vec::<f64>::new());
    assert_eq!(rule_counts(&lost, 0), RuleCounts { armed: 3, refused: 0, fired: 3, effects: 3 });
    assert_eq!(undelivered(&lost), ["10 a>p1", "20 a>p1", "30 a>p1"]);
    assert_eq!(request_arrivals_at_p1(&faulty(r#"Delay(by: "5ms")"#)), [16.0, 26.0, 36.0]);
    assert_eq!(request_arrivals_at_p1(&faulty("Duplicate(copies: 1)")).len(), 6);
}

#[test]
fn a_message_dropped_just_before_delivery_is_counted_as_dropped() {
    let faults = r#"(id: "x", when: Before(event: Deliver("Ask"), node: "p1", nth: 2), do: Lose)"#;
    let run = run("", faults);
    assert_eq!(request_arrivals_at_p1(&run), [11.0, 31.0]);
    assert_eq!(undelivered(&run), ["21 a>p1"]);
    let label = run.catalog.messages.find("Ask").expect("the message label exists");
    let counted = run.counters.messages_of(0, usize::from(label));
    assert_eq!((counted.sent, counted.delivered, counted.dropped), (6, 5, 1));
}

#[test]
fn an_action_that_cannot_apply_to_the_triggering_message_is_rejected_at_load() {
    let deliver = r#"Before(event: Deliver("Ask"))"#;
    for (when, what) in [
        (deliver, r#"Delay(by: "1ms")"#),
        (deliver, "Duplicate(copies: 1)"),
        (r#"After(event: Send("Ask"))"#, "Lose"),
        (r#"At("1ms")"#, "Lose"),
        (r#"Times(count: (0, 1), within: ("0s", "1ms"))"#, r#"Crash(node: Actor, down: "1ms")"#),
    ] {
        let faults = format!(r#"(id: "x", when: {when}, do: {what})"#);
        assert!(try_plan("", &faults, "").is_err(), "{faults}");
    }
}

#[test]
fn a_per_message_fault_is_injected_with_the_configured_probability() {
    let faults = r#"(id: "x", when: EachMessage(chance: "30%", label: "Ask"), do: Lose)"#;
    let settings = r#"asks: 5000, every: "10us""#;
    let run = plan(settings, faults, "").runner().run(Seed(1), Recording::HashOnly);
    let RuleCounts { armed, fired, effects, .. } = rule_counts(&run, 0);
    assert_eq!((armed, effects), (10_000, fired));
    assert_binomial(fired, armed, 0.3);
}

// Triggers.

#[test]
#[ignore = "slow"]
fn a_fault_with_a_count_range_is_injected_that_many_times_within_its_time_window() {
    let faults = r#"(id: "x", when: Times(count: (1, 4), within: ("20ms", "30ms")), do: Pause(node: Node("p2"), for: "1ns"))"#;
    let runs = runs("asks: 0", faults, "", 2_000);
    let mut numbers = BTreeMap::new();
    let mut instants = Vec::new();
    for run in &runs {
        *numbers.entry(rule_counts(run, 0).fired).or_insert(0) += 1;
        instants.extend(entries_of_kind(run, TraceKind::Pause).map(millis));
    }
    assert_eq!(numbers.keys().copied().collect::<Vec<_>>(), [1, 2, 3, 4]);
    for &count in numbers.values() {
        assert_binomial(count, 2_000, 0.25);
    }
    assert!(instants.iter().all(|at| (20.0..=30.0).contains(at)));
    for tenth in 0..10 {
        let from = 20.0 + f64::from(tenth);
        let within = instants.iter().filter(|&&at| (from..from + 1.0).contains(&at)).count();
        assert_binomial(within as u64, instants.len() as u64, 0.1);
    }
}

#[test]
#[ignore = "slow"]
fn the_poisson_trigger_injects_faults_at_its_mean_interval_within_its_window() {
    let faults = r#"(id: "x", when: Poisson(mean: "100us", within: ("20ms", "90ms")), do: JumpClock(node: Node("p2"), by: "+1ns"))"#;
    let runs = runs("asks: 0", faults, "", 100);
    let strikes: Vec<u64> = runs.iter().map(|run| rule_counts(run, 0).fired).collect();
    let (sum, n) = (strikes.iter().sum::<u64>() as f64, strikes.len() as f64);
    let mean = 700.0 * n;
    assert!((sum - mean).abs() < 5.0 * mean.sqrt(), "{sum} injections, expected {mean}");
    let variance = strikes.iter().map(|&x| (x as f64 - sum / n).powi(2)).sum::<f64>() / (n - 1.0);
    // The variance of the sample variance of n Poisson values is about 2·mean²/n.
    assert!(
        (variance - 700.0).abs() < 5.0 * 700.0 * (2.0 / n).sqrt(),
        "expected a variance near 700, got {variance}"
    );
    let mut instants =
        runs.iter().flat_map(|run| entries_of_kind(run, TraceKind::Disturb).map(millis));
    assert!(instants.all(|at| (20.0..=90.0).contains(&at)));
}

#[test]
#[ignore = "slow"]
fn a_per_fsync_fault_is_injected_only_on_the_named_nodes() {
    let faults = r#"(id: "x", when: EachForce(chance: "25%", nodes: Nodes(["p1"])), do: StallDisk(node: Actor, for: "5us"))"#;
    let settings = r#"force: true, asks: 2000, every: "10us""#;
    let fields = r#"disk: (force: Fixed("1us")), run: (for: "1s"),"#;
    let run = plan(settings, faults, fields).runner().run(Seed(1), Recording::Full);
    let RuleCounts { armed, fired, effects, .. } = rule_counts(&run, 0);
    assert_eq!((armed, effects), (2_000, fired), "the fsyncs of p2 are not affected");
    assert_binomial(fired, armed, 0.25);
    let stalled =
        entries_of_kind(&run, TraceKind::Disturb).all(|entry| name(&run, entry.who) == "p1");
    assert!(stalled);
    let fail = r#"(id: "x", when: EachForce(chance: "100%", nodes: Nodes(["p1"])), do: FailForce(node: Actor, down: "1ms"))"#;
    let failing = self::run(FORCE, fail);
    assert_eq!(failing.counters.nodes.crashes, 3);
}

#[test]
#[ignore = "slow"]
fn a_per_effect_crash_is_equally_likely_at_every_crash_point_of_a_handler() {
    let faults = r#"(id: "x", when: EachEffect(chance: "20%", nodes: Nodes(["p1"])), do: Crash(node: Actor, down: "1us"))"#;
    let settings = r#"gossip: true, asks: 4000, every: "10us""#;
    let fields = r#"network: (latency: Fixed("1us")), run: (for: "1s"),"#;
    let run = plan(settings, faults, fields).runner().run(Seed(1), Recording::Full);
    assert!(entries_of_kind(&run, TraceKind::Crash).all(|entry| name(&run, entry.who) == "p1"));
    assert_eq!(rule_counts(&run, 0).fired, run.counters.nodes.crashes);
    assert_eq!(rule_counts(&run, 0).fired, run.counters.nodes.cut_handlers);
    let sent = |label: &str| {
        let label = run.catalog.messages.find(label);
        let of = |entry: &&TraceEntry| Some(entry.label) == label && name(&run, entry.who) == "p1";
        entries_of_kind(&run, TraceKind::Send).filter(of).count() as u64
    };
    let asked = request_arrivals_at_p1(&run).len() as u64;
    assert_binomial(sent("Answer"), asked, 0.8);
    assert_binomial(sent("Gossip"), sent("Answer"), 0.8);
}

#[test]
fn triggers_count_from_one_and_count_only_matching_events() {
    assert!(
        try_plan("", r#"(id: "x", when: Before(event: Send("Ask"), nth: 0), do: Lose)"#, "")
            .is_err()
    );
    let lost = |filter: &str| {
        undelivered(&run(
            "",
            &format!(r#"(id: "x", when: Before(event: Send("Ask"){filter}), do: Lose)"#),
        ))
    };
    assert_eq!(lost(""), ["10 a>p1"]);
    assert_eq!(lost(", nth: 1"), ["10 a>p1"]);
    assert_eq!(lost(", nth: 4"), ["20 a>p2"]);
    assert_eq!(lost(r#", peer: "p2""#), ["10 a>p2"]);
    assert_eq!(lost(r#", peer: "p2", nth: 3"#), ["30 a>p2"]);
    assert_eq!(lost(", topic: 3"), ["30 a>p1"]);
    assert_eq!(lost(r#", topic: 3, peer: "p2""#), ["30 a>p2"]);
    assert_eq!(lost(", topic: 3, nth: 2"), ["30 a>p2"]);
    assert_eq!(lost(", topic: 3, nth: 3"), Vec::<String>::new());
    assert_eq!(lost(r#", node: "p1""#), Vec::<String>::new());
    let answered = r#"(id: "x", when: Before(event: Send("Answer"), node: "p2"), do: Lose)"#;
    assert_eq!(undelivered(&run("", answered)), ["11 p2>a"]);
}

#[test]
fn a_fault_can_target_a_node_other_than_the_one_that_triggered_it() {
    let faults = r#"(id: "x", when: After(event: Deliver("Ask"), node: "p1", nth: 2), do: Crash(node: Node("p2"), down: "3ms"))"#;
    let run = run("", faults);
    let expected = ["20 a>p2 Ask(2)", "21 p2 crash", "21 a>p2 Dead Ask(2)", "24 p2 boot"];
    assert_eq!(trace_between(&run, "p2", 20.0, 25.0), expected);
}

// Budget, swarm, healing.

#[test]
fn random_faults_that_exceed_the_fault_budget_are_skipped_and_counted() {
    let faults = r#"
        (id: "x", when: Times(count: (1, 1), within: ("15ms", "15ms")), do: Crash(node: Node("p1"), down: "10ms", cut: Boundary)),
        (id: "y", when: Times(count: (1, 1), within: ("20ms", "20ms")), do: Crash(node: Node("p2"), down: "10ms", cut: Boundary)),
        (id: "z", when: Times(count: (1, 1), within: ("26ms", "26ms")), do: Pause(node: Node("p2"), for: "10ms")),
        (id: "u", when: Times(count: (1, 1), within: ("30ms", "30ms")), do: Cut(groups: [Nodes(["p1"]), Rest], for: "10ms"))"#;
    let refused = |budget: &str| {
        let plan = plan("", faults, budget);
        let run = plan.runner().run(Seed(1), Recording::Full);
        let refusals = entries_of_kind(&run, TraceKind::Refuse).count() as u64;
        assert_eq!(refusals, run.rules.iter().map(|rule| rule.counts.refused).sum::<u64>());
        run.rules.iter().map(|rule| (rule.counts.refused, rule.counts.fired)).collect::<Vec<_>>()
    };
    assert_eq!(refused("budget: AtMost(unavailable: 1),"), [(0, 1), (1, 0), (0, 1), (1, 0)]);
    assert_eq!(refused("budget: AtMost(unavailable: 2),"), [(0, 1), (0, 1), (0, 1), (0, 1)]);
    assert_eq!(refused("budget: AtMost(unavailable: 0),"), [(1, 0), (1, 0), (1, 0), (1, 0)]);
    assert_eq!(refused("budget: Unlimited,"), [(0, 1), (0, 1), (0, 1), (0, 1)]);
}

#[test]
fn the_fault_budget_limits_the_number_of_wiped_disks() {
    let wipe = |id: &str, at: &str, node: &str| {
        format!(
            r#"(id: "{id}", when: Times(count: (1, 1), within: ("{at}", "{at}")), do: Crash(node: Node("{node}"), down: "1ms", disk: Wipe, cut: Boundary)),"#
        )
    };
    let faults = [wipe("x", "15ms", "p1"), wipe("y", "25ms", "p2")].concat();
    let fired = |budget: &str| {
        let run = plan("", &faults, budget).runner().run(Seed(1), Recording::Full);
        [rule_counts(&run, 0).fired, rule_counts(&run, 1).fired]
    };
    assert_eq!(fired("budget: AtMost(unavailable: 2),"), [0, 0]);
    assert_eq!(fired("budget: AtMost(unavailable: 2, amnesia: 1),"), [1, 0]);
    assert_eq!(fired("budget: AtMost(unavailable: 2, amnesia: 2),"), [1, 1]);
}

#[test]
fn scheduled_and_triggered_faults_use_the_budget_but_are_never_skipped() {
    let faults = r#"
        (id: "x", when: At("15ms"), do: Crash(node: Node("p1"), down: "20ms", cut: Boundary)),
        (id: "y", when: After(event: Deliver("Ask"), node: "p2", nth: 2), do: Crash(node: Actor, down: "20ms")),
        (id: "z", when: Times(count: (1, 1), within: ("25ms", "25ms")), do: Pause(node: Node("a"), for: "1ms"))"#;
    let run =
        plan("", faults, "budget: AtMost(unavailable: 1),").runner().run(Seed(1), Recording::Full);
    assert_eq!(run.counters.nodes.crashes, 2);
    assert_eq!([0, 1, 2].map(|rule| rule_counts(&run, rule).refused), [0, 0, 1]);
}

#[test]
fn swarm_testing_enables_subsets_of_fault_classes_with_the_expected_frequencies() {
    const SEEDS: u64 = 1_000;
    let rule = |id: &str, what: &str| {
        format!(
            r#"(id: "{id}", when: Times(count: (1, 1), within: ("15ms", "50ms")), do: {what}),"#
        )
    };
    let faults = [
        rule("crash", r#"Crash(node: Node("p1"), down: "1us", cut: Boundary)"#),
        rule("crash2", r#"Crash(node: Node("p1"), down: "1us", cut: Boundary)"#),
        rule("pause", r#"Pause(node: Node("p2"), for: "1us")"#),
        rule("cut", r#"Cut(groups: [Nodes(["p1"]), Rest], for: "1us")"#),
        rule("jump", r#"JumpClock(node: Node("a"), by: "+1us")"#),
        rule("slow", r#"Slow(node: Node("a"), service: "1us", for: "1us")"#),
        r#"(id: "at", when: At("60ms"), do: Pause(node: Node("p2"), for: "1us")),"#.to_owned(),
    ];
    let plan = plan("", &faults.concat(), "swarm: PerSeed, budget: Unlimited,");
    let mut runner = plan.runner();
    let mut on = vec![Vec::new(); 5];
    let (mut calm, mut complete) = (0, 0);
    for seed in 1..=SEEDS {
        let run = runner.run(Seed(seed), Recording::HashOnly);
        let fired: Vec<u64> = run.rules.iter().map(|rule| rule.counts.fired).collect();
        assert_eq!(
            fired[0], fired[1],
            "fault rules of the same kind must be enabled or disabled together"
        );
        assert_eq!(fired[6], 1, "swarm testing does not disable scheduled rules");
        on.iter_mut().zip(&fired[1..6]).for_each(|(class, &fired)| class.push(fired == 1));
        calm += u64::from(fired[..6].iter().all(|&fired| fired == 0));
        complete += u64::from(fired[..6].iter().all(|&fired| fired == 1));
    }
    // Coin tosses can also select no class or all classes: 0.8 in 2^5.
    assert_binomial(calm, SEEDS, 0.1 + 0.8 / 32.0);
    assert_binomial(complete, SEEDS, 0.1 + 0.8 / 32.0);
    for (place, class) in on.iter().enumerate() {
        assert_binomial(class.iter().filter(|&&on| on).count() as u64, SEEDS, 0.5);
        for other in &on[place + 1..] {
            let both = class.iter().zip(other).filter(|&(&x, &y)| x && y).count() as u64;
            assert_binomial(both, SEEDS, 0.1 + 0.8 / 4.0);
        }
    }
}

/// Permanent faults of every kind, and more that are scheduled after faults end at 60 ms.
const PERMANENT_FAULTS: &str = r#"
    (id: "down", when: At("25ms"), do: Crash(node: Node("p1"), down: "1h", cut: Boundary)),
    (id: "stall", when: At("5ms"), do: StallDisk(node: Node("p2"), for: "forever")),
    (id: "apart", when: At("26ms"), do: Cut(groups: [Nodes(["a"]), Nodes(["p1"]), Nodes(["p2"])], for: "forever")),
    (id: "due", when: At("59ms"), do: Crash(node: Node("a"), down: "1ms")),
    (id: "later", when: Times(count: (5, 9), within: ("50ms", "100ms")), do: Pause(node: Any, for: "1ms")),
    (id: "at", when: At("70ms"), do: Crash(node: Any, down: "1ms")),
    (id: "lose", when: EachMessage(chance: "30%"), do: Lose),
    (id: "cuts", when: EachEffect(chance: "10%"), do: Crash(node: Actor, down: "1ms")),
    (id: "nth", when: Before(event: Send("Ask"), nth: 13), do: Lose)"#;

#[test]
fn no_fault_is_injected_in_the_quiet_tail_and_the_repaired_nodes_respond() {
    let fields = r#"budget: Unlimited, run: (for: "120ms", quiet_tail: "60ms"),"#;
    let settings = "force: true, asks: 1000";
    let mut cores = BTreeSet::new();
    for run in runs(settings, PERMANENT_FAULTS, fields, 60) {
        let heal = entries_of_kind(&run, TraceKind::Heal).next().expect("the faults are healed");
        assert!((millis(heal) - 60.0).abs() < f64::EPSILON);
        cores.insert(heal.text.clone());
        let after: Vec<&TraceEntry> = run.entries.iter().filter(|e| e.event > heal.event).collect();
        let faults = [
            TraceKind::Crash,
            TraceKind::Pause,
            TraceKind::Cut,
            TraceKind::Disturb,
            TraceKind::Refuse,
        ];
        let dropped = |e: &&&TraceEntry| matches!(e.kind, TraceKind::Lose(why) if format!("{why:?}") == "Dropped");
        assert_eq!(after.iter().filter(|e| faults.contains(&e.kind)).count(), 0);
        assert_eq!(after.iter().filter(dropped).count(), 0);
        let reached = |to: &str| {
            after.iter().any(|e| {
                e.kind == TraceKind::Deliver && name(&run, e.who) == to && name(&run, e.peer) == "a"
            })
        };
        let answers = |from: &str| {
            after.iter().any(|e| {
                e.kind == TraceKind::Deliver
                    && name(&run, e.who) == "a"
                    && name(&run, e.peer) == from
            })
        };
        let core = |peer: &str| !heal.text.split(", ").any(|unrepaired| unrepaired == peer);
        for peer in ["p1", "p2"] {
            assert_eq!(reached(peer), core(peer), "seed {}: {}: {peer}", run.seed.0, heal.text);
            assert_eq!(answers(peer), core(peer), "seed {}: {}: {peer}", run.seed.0, heal.text);
        }
    }
    assert_eq!(
        cores.len(),
        3,
        "healing must repair only p1, only p2, and both, each in some seed: {cores:?}"
    );
}

// Independence: a random decision depends only on its key.

/// The latency of each message, by sender, receiver and content.
fn latencies(run: &Run) -> BTreeMap<(String, String, String), u64> {
    let sends: BTreeMap<_, _> =
        entries_of_kind(run, TraceKind::Send).map(|e| (e.event, e)).collect();
    let mut latencies = BTreeMap::new();
    for arrival in entries_of_kind(run, TraceKind::Deliver) {
        let Some(sent) = sends.get(&arrival.cause) else { continue };
        let what =
            sent.text.split(',').next().expect("a split yields at least one part").to_owned();
        let key = (name(run, sent.who), name(run, sent.peer), what);
        latencies.insert(key, arrival.at.as_nanos() - sent.at.as_nanos());
    }
    latencies
}

const RANDOM_LATENCY: &str = r#"network: (latency: Uniform("1ms", "8ms")),"#;

/// Runs one seed of two scenarios, and returns both latencies of each message that is delivered in
/// both. Ignores heartbeats.
fn paired_latencies(
    seed: u64,
    [settings, other_settings]: [&str; 2],
    [faults, other_faults]: [&str; 2],
) -> Vec<((String, String, String), u64, u64)> {
    let of = |settings, faults| {
        latencies(&plan(settings, faults, RANDOM_LATENCY).runner().run(Seed(seed), Recording::Full))
    };
    let (before, after) = (of(settings, faults), of(other_settings, other_faults));
    let both = before.into_iter().filter_map(|(key, x)| after.get(&key).map(|&y| (key, x, y)));
    both.filter(|(key, ..)| key.2 != "Beat").collect()
}

/// Asserts that each message has the same latency in both scenarios, unless `except_node` sends or
/// receives it.
fn assert_latencies_unchanged(
    settings: [&str; 2],
    faults: [&str; 2],
    min_messages: usize,
    except_node: &str,
) {
    for seed in 1..=20 {
        let compared = paired_latencies(seed, settings, faults);
        assert!(
            compared.len() >= min_messages,
            "only {} messages are in both runs",
            compared.len()
        );
        for ((from, to, content), x, y) in compared {
            if from != except_node && to != except_node {
                assert_eq!(
                    x, y,
                    "seed {seed}: the latency of {content} from {from} to {to} must not change"
                );
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_fault_rule_does_not_affect_messages_that_it_does_not_match() {
    let plain = ["asks: 8", "asks: 8"];
    let lose = r#"(id: "x", when: EachMessage(chance: "20%"), do: Lose)"#;
    assert_latencies_unchanged(plain, ["", lose], 10, "");
    let delay =
        r#"(id: "x", when: EachMessage(chance: "50%", to: "p2"), do: Delay(by: "1ms..9ms"))"#;
    assert_latencies_unchanged(plain, ["", delay], 30, "p2");
    let crash = r#"(id: "x", when: At("35ms"), do: Crash(node: Node("p1"), down: "5ms"))"#;
    assert_latencies_unchanged(plain, ["", crash], 20, "");
    let cut = r#"(id: "x", when: At("35ms"), do: Cut(groups: [Nodes(["p1"]), Rest], for: "30ms"))"#;
    assert_latencies_unchanged(plain, ["", cut], 20, "");
}

#[test]
fn a_heartbeat_does_not_change_the_latency_of_other_messages() {
    assert_latencies_unchanged(["asks: 8", r#"asks: 8, beat: "3ms""#], ["", ""], 32, "");
}

#[test]
fn an_added_node_does_not_change_the_latency_of_other_messages() {
    assert_latencies_unchanged(["asks: 8, peers: 3", "asks: 8, peers: 4"], ["", ""], 48, "");
}

#[test]
fn a_heartbeat_does_not_change_the_faults_of_other_messages() {
    let delay = r#"(id: "x", when: EachMessage(chance: "50%"), do: Delay(by: "1ms..9ms"))"#;
    assert_latencies_unchanged(["asks: 8", r#"asks: 8, beat: "3ms""#], [delay, delay], 28, "");
}

#[test]
#[ignore = "slow"]
fn deleting_a_fault_rule_does_not_affect_another_rule() {
    let a = r#"(id: "a", when: Times(count: (0, 3), within: ("0s", "90ms")), do: Pause(node: Any, for: "1us..3ms")),"#;
    let b = r#"(id: "b", when: Times(count: (0, 5), within: ("0s", "90ms")), do: JumpClock(node: Any, by: "+1ms")),"#;
    let c = r#"(id: "c", when: Poisson(mean: "20ms", within: ("0s", "90ms")), do: JumpClock(node: AnyOf("peer"), by: "-1ms")),"#;
    let strikes = |faults: &str, seed| {
        let run = plan("", faults, RANDOM_LATENCY).runner().run(Seed(seed), Recording::Full);
        let jumps =
            entries_of_kind(&run, TraceKind::Disturb).map(|e| (e.at, e.who, e.text.clone()));
        jumps.collect::<Vec<_>>()
    };
    for seed in 1..=30 {
        let all = strikes(&[a, b, c].concat(), seed);
        assert_eq!(all, strikes(&[b, c].concat(), seed));
        assert_eq!(all, strikes(&[c, a, b].concat(), seed));
        let alone = strikes(b, seed);
        let of_b: Vec<_> = all.into_iter().filter(|jump| jump.2.contains("(b)")).collect();
        assert_eq!(of_b, alone);
    }
}

#[test]
#[ignore = "slow"]
fn a_randomly_timed_partition_blocks_all_messages_until_it_heals() {
    let faults = r#"(id: "x", when: Times(count: (1, 2), within: ("10ms", "60ms")), do: Cut(groups: [Nodes(["p1"]), Rest], for: "5ms..20ms"))"#;
    let crosses =
        |run: &Run, e: &TraceEntry| (name(run, e.who) == "p1") != (name(run, e.peer) == "p1");
    for run in runs(r#"asks: 100, every: "1ms", gossip: true"#, faults, RANDOM_LATENCY, 30) {
        let mut standing = 0;
        let (mut inside, mut stopped, mut afterwards) = (0, 0, 0);
        let mut ended = false;
        for entry in &run.entries {
            match entry.kind {
                TraceKind::Cut => standing += 1,
                TraceKind::Mend => (standing, ended) = (standing - 1, true),
                TraceKind::Deliver if crosses(&run, entry) && standing > 0 => inside += 1,
                TraceKind::Deliver if crosses(&run, entry) && ended => afterwards += 1,
                TraceKind::Lose(_) if crosses(&run, entry) => stopped += 1,
                _ => {}
            }
        }
        assert_eq!(inside, 0);
        assert!(
            stopped > 5 && afterwards > 5,
            "expected over 5 blocked messages and over 5 later ones: {stopped}, {afterwards}"
        );
    }
}

// Links.

#[test]
fn a_latency_set_for_a_message_type_applies_on_every_link_and_distance_adds_to_it() {
    let network = r#"network: (
        latency: Fixed("1ms"),
        links: [
            (from: "a", to: "p1", latency: Fixed("3ms")),
            (from: "a", to: "p2", latency: Fixed("3ms"), distance: "2ms"),
            (from: "p1", to: "a", distance: "7ms"),
        ],
        labels: [(label: "Answer", latency: Fixed("400us"))],
    ),"#;
    let run = plan("asks: 1", "", network).runner().run(Seed(1), Recording::Full);
    let arrivals: Vec<_> =
        trace_lines(&run).into_iter().filter(|line| line.contains("got A")).collect();
    let expected = [
        "13 a>p1 got Ask(1)",
        "15 a>p2 got Ask(1)",
        "15.4 p2>a got Answer(1, 15)",
        "20.4 p1>a got Answer(1, 13)",
    ];
    assert_eq!(arrivals, expected);
}
