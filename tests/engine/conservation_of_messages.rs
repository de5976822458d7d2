//! Every message is accounted for, and nothing runs on a crashed node.
//!
//! ```text
//!   sent + copied + local = delivered + dropped + corrupt + cut + dead + overflowed + in flight
//!                           for every role and label, after every run
//! ```
//!
//! The left side is counted where messages are sent and the right side in six other places, so a
//! path on which the engine loses track of a message shows as a difference. The two-phase commit
//! swarm gets corrupt frames, buffering partitions and short queues here, so that no term is zero.
//!
//! The recording is also scanned for what must never occur: time going backwards, a handler on a
//! crashed or paused node, a cancelled timer that fires. Assertions inside the engine were rejected
//! for these: they would share its view of which nodes are down.

use crate::echo::Echo;
use crate::probe;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::{
        network::Endpoint,
        observe::{
            counters::MessageCounts,
            trace::{Recording, TraceKind},
        },
        sim::runner::Simulation,
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
};
use std::collections::BTreeMap;

const SEEDS: u64 = 50;

/// Loads the randomized two-phase commit scenario, and adds message corruption, partitions that
/// delay messages, and bounded queues.
fn swarm() -> Plan {
    let path = "scenarios/two_phase_commit/swarm.ron";
    let mut text = std::fs::read_to_string(path).expect("the file is readable");
    for (part, replacement) in [
        ("loss: \"2%\"", "loss: \"2%\", corruption: \"1%\""),
        ("for: \"50ms..400ms\"", "for: \"50ms..400ms\", held: Hold"),
        (
            "faults: [",
            "service: [(nodes: Role(\"participant\"), time: Fixed(\"2ms\"), queue_max: 2)], faults: [",
        ),
    ] {
        assert!(text.contains(part), "`{part}` is not in {path} any more");
        text = text.replace(part, replacement);
    }
    load(&Registry::built_in(), "swarm", &EditedText::new(text)).expect("the scenario is valid")
}

/// Returns the counters and the number of messages in flight, for each pair of node role and
/// message type.
fn message_counts(plan: &Plan, simulation: &dyn Simulation) -> Vec<(String, MessageCounts, u64)> {
    let mut accounts = Vec::new();
    for (role, name) in plan.catalog.roles.iter().enumerate() {
        for (label, message) in plan.catalog.messages.names().iter().enumerate() {
            let counts = simulation.counters().messages_of(role, label);
            let in_flight = simulation.in_flight(role, label);
            accounts.push((format!("{message} of {name}"), counts, in_flight));
        }
    }
    accounts
}

fn total_sent(counts: &MessageCounts) -> u64 {
    counts.sent + counts.copied + counts.local
}

fn arrived_or_lost(counts: &MessageCounts) -> u64 {
    let MessageCounts { delivered, dropped, corrupt, cut, dead, overflowed, .. } = *counts;
    delivered + dropped + corrupt + cut + dead + overflowed
}

#[test]
#[ignore = "slow"]
fn message_counters_balance_in_every_seed_under_random_faults() {
    let plan = swarm();
    let mut runner = plan.runner();
    let (mut all, mut under_way) = (MessageCounts::default(), 0);
    for seed in 1..=SEEDS {
        runner.judge(Seed(seed));
        for (what, counts, in_flight) in message_counts(&plan, runner.simulation()) {
            let right = arrived_or_lost(&counts) + in_flight;
            assert_eq!(
                total_sent(&counts),
                right,
                "seed {seed}, {what}: {counts:?}, {in_flight} in flight"
            );
            all = all.plus(counts);
            under_way += in_flight;
        }
    }
    let terms = [all.copied, all.dropped, all.corrupt, all.cut, all.dead, all.overflowed];
    assert!(terms.iter().all(|&term| term > 10), "some counter is rarely exercised: {all:?}");
    println!("{all:?}, {under_way} in flight");
}

#[test]
fn message_counters_include_messages_a_node_sends_to_itself() {
    let path = "scenarios/two_phase_commit/gray_lamport.ron";
    let text = std::fs::read_to_string(path).expect("the file is readable");
    let plan = load(&Registry::built_in(), "local", &EditedText::new(text))
        .expect("the scenario is valid");
    let mut runner = plan.runner();
    runner.judge(Seed(1));
    let accounts = message_counts(&plan, runner.simulation());
    assert!(accounts.iter().any(|(_, counts, _)| counts.local > 0));
    for (what, counts, in_flight) in accounts {
        assert_eq!(total_sent(&counts), arrived_or_lost(&counts) + in_flight, "{what}: {counts:?}");
    }
}

#[test]
fn nothing_is_in_flight_once_the_run_is_quiescent() {
    let faults = r#"(id: "x", when: EachMessage(chance: "20%"), do: Duplicate(copies: 2)),
        (id: "y", when: At("15ms"), do: Crash(node: Node("p1"), down: "9ms"))"#;
    let plan = probe::plan("asks: 6, gossip: true", faults, "");
    let mut runner = plan.runner();
    for seed in 1..=SEEDS {
        let run = runner.run(Seed(seed), Recording::HashOnly);
        assert!(run.end.quiet_at < run.end.end, "the event queue must drain before the time limit");
        for (what, counts, in_flight) in message_counts(&plan, runner.simulation()) {
            assert_eq!(in_flight, 0, "{what}");
            assert_eq!(
                total_sent(&counts),
                arrived_or_lost(&counts),
                "seed {seed}, {what}: {counts:?}"
            );
        }
    }
}

#[test]
fn buffered_queued_and_unfinished_messages_count_as_in_flight_at_the_end() {
    let in_flight = |faults: &str| {
        let plan = probe::plan("asks: 1", faults, "run: (for: \"50ms\"),");
        let mut runner = plan.runner();
        runner.judge(Seed(1));
        let accounts = message_counts(&plan, runner.simulation());
        accounts.iter().map(|(.., in_flight)| in_flight).sum::<u64>()
    };
    assert_eq!(in_flight(""), 0);
    let held = r#"(id: "x", when: At("5ms"), do: Cut(groups: [Nodes(["a"]), Rest], for: "1s", held: Hold))"#;
    assert_eq!(in_flight(held), 2);
    let paused = r#"(id: "x", when: At("5ms"), do: Pause(node: Node("p1"), for: "forever"))"#;
    assert_eq!(in_flight(paused), 1);
    let slow =
        r#"(id: "x", when: At("5ms"), do: Slow(node: Node("p1"), service: "1s", for: "1s"))"#;
    assert_eq!(in_flight(slow), 1);
    let late = r#"(id: "x", when: EachMessage(chance: "100%", label: "Ask"), do: Delay(by: "1s"))"#;
    assert_eq!(in_flight(late), 2);
}

/// Returns whether this kind of trace entry can only come from a running node.
fn is_node_action(kind: TraceKind) -> bool {
    use TraceKind::{Deliver, Durable, Force, Reply, Send, Step, Timer, Write};
    matches!(kind, Deliver | Durable | Force | Reply | Send | Step | Timer | Write)
}

/// Asserts that the trace is in causal and time order, and that crashed or paused nodes do nothing.
fn assert_no_impossible_entries(run: &Run) {
    let nodes = run.catalog.nodes.len();
    let (mut down, mut paused) = (vec![true; nodes], vec![false; nodes]);
    for (index, entry) in run.entries.iter().enumerate() {
        let before = index.checked_sub(1).map(|before| &run.entries[before]);
        assert!(before.is_none_or(|before| before.at <= entry.at), "time decreases at {entry:?}");
        assert!(
            before.is_none_or(|before| before.event < entry.event),
            "event ids do not increase at {entry:?}"
        );
        assert!(entry.cause < entry.event, "an event must come after its cause: {entry:?}");
        let Some(who) = Some(usize::from(entry.who.0)).filter(|&who| who < nodes) else { continue };
        match entry.kind {
            TraceKind::Crash => {
                assert!(!down[who], "only a node that is up crashes: {entry:?}");
                (down[who], paused[who]) = (true, false);
            }
            TraceKind::Boot => {
                assert!(down[who], "only a node that is down boots: {entry:?}");
                down[who] = false;
            }
            TraceKind::Pause => paused[who] = true,
            TraceKind::Resume => {
                assert!(paused[who], "only a paused node resumes: {entry:?}");
                paused[who] = false;
            }
            kind if is_node_action(kind) => {
                assert!(!down[who], "seed {}: a crashed node acted: {entry:?}", run.seed.0);
                assert!(!paused[who], "seed {}: a paused node acted: {entry:?}", run.seed.0);
            }
            _ => {}
        }
    }
}

#[test]
#[ignore = "slow"]
fn time_is_monotonic_and_no_handler_runs_on_a_crashed_or_paused_node() {
    let plan = swarm();
    let mut runner = plan.runner();
    let (mut crashes, mut pauses) = (0, 0);
    for seed in 1..=SEEDS {
        let run = runner.run(Seed(seed), Recording::Full);
        assert_no_impossible_entries(&run);
        crashes += run.entries.iter().filter(|entry| entry.kind == TraceKind::Crash).count();
        pauses += run.entries.iter().filter(|entry| entry.kind == TraceKind::Pause).count();
    }
    assert!(
        crashes > 50 && pauses > 10,
        "expected over 50 crashes and over 10 pauses, got {crashes} and {pauses}"
    );
}

/// Loads an echo scenario whose round trip takes about as long as its retry timeout, with random
/// pauses and crashes.
fn ping_pong() -> Plan {
    let text = r#"Scenario(
        title: "echo",
        protocol: Echo(balls: 60),
        network: (latency: Uniform("40ms", "60ms"), loss: "5%", duplication: "10%"),
        workload: Requests([(at: "0ms", ask: Audit)]),
        faults: [
            (id: "p", when: Times(count: (4, 8), within: ("0s", "3s")), do: Pause(node: Any, for: "5ms..90ms")),
            (id: "c", when: Times(count: (0, 2), within: ("0s", "3s")), do: Crash(node: Any, down: "30ms")),
        ],
        budget: Unlimited,
        checks: [],
        run: (for: "4s"),
    )"#;
    let registry = Registry::built_in().with_protocol::<Echo>();
    load(&registry, "echo", &EditedText::new(text)).expect("the scenario is valid")
}

/// Parses the number in a trace message such as `Ball(7)`.
fn number(text: &str) -> u32 {
    let digits = text.trim_matches(|letter: char| !letter.is_ascii_digit());
    digits.parse().expect("the text is a valid number")
}

#[test]
#[ignore = "slow"]
fn a_cancelled_timer_never_fires() {
    let plan = ping_pong();
    let mut runner = plan.runner();
    let mut fired = 0;
    for seed in 1..=SEEDS {
        let run = runner.run(Seed(seed), Recording::Full);
        assert_no_impossible_entries(&run);
        // Sending a ball sets its timer, and the reply cancels it: only the timer of a node's
        // latest send may fire.
        let mut thrown: BTreeMap<Endpoint, u32> = BTreeMap::new();
        for entry in &run.entries {
            match entry.kind {
                TraceKind::Crash => _ = thrown.remove(&entry.who),
                TraceKind::Send => _ = thrown.insert(entry.who, number(&entry.text)),
                TraceKind::Timer => {
                    fired += 1;
                    let latest = thrown.get(&entry.who).copied();
                    assert_eq!(latest, Some(number(&entry.text)), "seed {seed}: {entry:?}");
                }
                _ => {}
            }
        }
    }
    assert!(fired > 500, "only {fired} timers fired");
}
