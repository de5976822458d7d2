//! Raw files in runs: what waits for a sync, how long disk I/O takes, and what each disk fault
//! does.
//!
//! ```text
//!   one node writes sectors and syncs them; every sync and every message takes 1 ms
//!   request at 0 ──▶ 1 writes, sync ──▶ 2 durable, replies ──▶ 3 done
//! ```
//!
//! The contents of a disk are observed through reads, after a crash where one is needed. Except for
//! costs and counters, the tests use only what a client could see.

use crate::scribe::SectorWriter;
use splitbrain::{
    base::{
        ids::{NodeId, OpId, Seed},
        text::source::EditedText,
    },
    engine::{
        events::operations::{Answer, OpOutcome},
        observe::trace::{Recording, TraceKind},
        untimed::{
            DiskActivity, LocalStateId, NodeInput, NodeStepper, NodeTransition, TimerOrder,
            TransitionId, UntimedOptions, planned::first_operations,
        },
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
};
use std::collections::BTreeSet;

/// Loads a scenario for the file-writing test protocol, with the given settings, client requests,
/// faults and disk model.
fn plan(settings: &str, requests: &str, faults: &str, disk: &str) -> Plan {
    let text = format!(
        r#"Scenario(
            title: "scribe",
            protocol: Scribe({settings}),
            network: (latency: Fixed("1ms")),
            disk: ({disk}),
            workload: Requests([{requests}]),
            faults: [{faults}],
            checks: [],
            run: (for: "500ms"),
        )"#
    );
    let registry = Registry::built_in().with_protocol::<SectorWriter>();
    load(&registry, "scribe", &EditedText::new(text))
        .unwrap_or_else(|error| panic!("{:#?}", error.mistakes))
}

/// Builds a scenario from these parts, and runs one seed with full tracing.
fn run_seed(settings: &str, requests: &str, faults: &str, disk: &str, seed: u64) -> Run {
    plan(settings, requests, faults, disk).runner().run(Seed(seed), Recording::Full)
}

fn run(settings: &str, requests: &str, faults: &str) -> Run {
    run_seed(settings, requests, faults, "", 1)
}

fn write_request(at_millis: u32, key: u32, value: u8) -> String {
    format!(r#"(at: "{at_millis}ms", ask: Write(key: {key}, value: {value})),"#)
}

fn read_request(at_millis: u32, key: u32) -> String {
    format!(r#"(at: "{at_millis}ms", ask: Read(key: {key})),"#)
}

/// The results of the reads, in order; `None` for a read without a response.
fn read_results(run: &Run) -> Vec<Option<i64>> {
    let ended = run.history.iter().map(|entry| entry.ending);
    let value = ended.filter_map(|ending| match ending {
        Some((_, OpOutcome::Ok(None))) => None,
        Some((_, OpOutcome::Ok(value))) => Some(value),
        _ => Some(None),
    });
    value.collect()
}

/// Returns the file operations, replies, crashes and boots of a run, as lines such as `40 boot`
/// (the time is in milliseconds).
fn trace_lines(run: &Run) -> Vec<String> {
    let word = |kind| match kind {
        TraceKind::FileWrite => Some("writes"),
        TraceKind::Sync => Some("sync"),
        TraceKind::Synced => Some("synced"),
        TraceKind::SyncFailed => Some("failed"),
        TraceKind::Read => Some("read"),
        TraceKind::Reply => Some("replies"),
        TraceKind::Crash => Some("crash"),
        TraceKind::Boot => Some("boot"),
        _ => None,
    };
    let entries = run.entries.iter();
    let lines = entries.filter_map(|entry| {
        let millis = entry.at.as_nanos() as f64 / 1e6;
        Some(format!("{millis} {}", word(entry.kind)?))
    });
    lines.collect()
}

fn fault_effect_count(run: &Run, rule: usize) -> u64 {
    run.rules[rule].counts.effects
}

const CRASH: &str = r#"(id: "crash", when: At("100ms"), do: Crash(node: Node("s"), down: "10ms", cut: Boundary, sectors: [], names: 0)),"#;

#[test]
fn effects_after_an_fsync_wait_for_its_completion() {
    let run = run("", &write_request(10, 0, 7), "");
    let expected =
        ["0 boot", "0 writes", "0 sync", "1 synced", "11 writes", "11 sync", "12 synced"];
    assert_eq!(trace_lines(&run)[..7], expected);
    assert_eq!(trace_lines(&run)[7..], ["12 replies"]);
}

#[test]
fn a_crash_can_occur_between_any_two_effects() {
    let mut seen = BTreeSet::new();
    for effects in 0..4 {
        let faults = format!(
            r#"(id: "x", when: Inside(event: Request, nth: 1, effects: {effects}), do: Crash(node: Actor, down: "10ms", sectors: [0]))"#
        );
        let requests = write_request(10, 0, 7) + &read_request(100, 0);
        let run = run("", &requests, &faults);
        let after: Vec<_> = trace_lines(&run)
            .into_iter()
            .skip(4)
            .take_while(|line| !line.ends_with("boot"))
            .collect();
        seen.insert((after, read_results(&run)));
    }
    let actual: Vec<_> =
        seen.iter().map(|(story, answers)| (story.join(", "), answers.clone())).collect();
    assert_eq!(actual.len(), 4, "{actual:#?}");
    assert_eq!(actual[0].0, "11 crash");
    assert!(actual.iter().any(|(story, _)| story == "11 writes, 11 crash"), "{actual:#?}");
    assert!(actual.iter().any(|(story, _)| story.ends_with("12 synced, 12 crash")), "{actual:#?}");
}

#[test]
fn concurrent_fsyncs_share_one_flush_under_group_commit() {
    let requests: String = (0..4).map(|key| write_request(10, key, 7)).collect();
    let grouped = run("grouped: true", &requests, "");
    let synced: Vec<_> =
        trace_lines(&grouped).into_iter().filter(|line| line.ends_with("synced")).collect();
    assert_eq!(synced, ["1 synced", "12 synced", "13 synced"]);
    let blocking = run("", &requests, "");
    let synced = trace_lines(&blocking).into_iter().filter(|line| line.ends_with("synced"));
    assert_eq!(synced.count(), 5);
}

#[test]
fn unsynced_sectors_survive_according_to_the_crash_mode() {
    for chosen in 0..8_u32 {
        let kept: Vec<String> =
            (0..3).filter(|s| chosen >> s & 1 == 1).map(|s| s.to_string()).collect();
        let crash = format!(
            r#"(id: "x", when: Before(event: Step("SyncLog")), do: Crash(node: Actor, down: "5ms", sectors: [{}]))"#,
            kept.join(", ")
        );
        let requests =
            write_request(10, 0, 7) + &(0..3).map(|key| read_request(50, key)).collect::<String>();
        let run = run("width: 3", &requests, &crash);
        let wanted: Vec<_> =
            (0..3).map(|s| Some(if chosen >> s & 1 == 1 { 7 } else { 0 })).collect();
        assert_eq!(read_results(&run)[1..], wanted);
    }
}

#[test]
#[ignore = "slow"]
fn random_crashes_produce_every_subset_of_unsynced_sectors() {
    let crash =
        r#"(id: "x", when: Before(event: Step("SyncLog")), do: Crash(node: Actor, down: "5ms"))"#;
    let requests =
        write_request(10, 0, 7) + &(0..3).map(|key| read_request(50, key)).collect::<String>();
    let images: BTreeSet<_> = (1..=200)
        .map(|seed| read_results(&run_seed("width: 3", &requests, crash, "", seed)))
        .collect();
    assert_eq!(images.len(), 8);
}

#[test]
fn unsynced_directory_entries_are_lost_in_a_crash() {
    for (synced, files) in [(0, 1), (1, 2)] {
        let requests = format!(
            r#"(at: "10ms", ask: Append(key: 1, value: {synced})), (at: "50ms", ask: Audit), (at: "150ms", ask: Audit)"#
        );
        let run = run("", &requests, CRASH);
        assert_eq!(read_results(&run), [Some(2), Some(files)]);
        assert_eq!(run.counters.disk.names_lost, u64::from(synced == 0));
    }
}

#[test]
fn a_disk_that_fakes_fsync_loses_acknowledged_data_in_a_crash() {
    let lies =
        r#"(id: "lies", when: At("5ms"), do: BadDisk(node: Node("s"), how: Lies, for: "20ms")),"#;
    let requests = write_request(10, 0, 7) + &read_request(150, 0);
    let lost = run("", &requests, &(lies.to_owned() + CRASH));
    assert_eq!((read_results(&lost), fault_effect_count(&lost, 0)), (vec![Some(0)], 1));
    let honest_later = write_request(10, 0, 7) + &write_request(40, 1, 8) + &read_request(150, 0);
    let saved = run("", &honest_later, &(lies.to_owned() + CRASH));
    assert_eq!((read_results(&saved), fault_effect_count(&saved, 0)), (vec![Some(7)], 0));
}

#[test]
fn a_failed_fsync_loses_its_data_whether_the_node_stops_retries_or_ignores_it() {
    let fails = r#"(id: "fails", when: At("5ms"), do: FailForce(node: Node("s"), down: "10ms", sectors: [], names: 0)),"#;
    let requests = write_request(10, 0, 7) + &read_request(50, 0) + &read_request(150, 0);
    let stop = run("after: Stop", &requests, fails);
    assert_eq!(read_results(&stop), [None, Some(0), Some(0)]);
    for after in ["after: Retry", "after: Ignore"] {
        let run = run(after, &requests, &(fails.to_owned() + CRASH));
        assert_eq!(read_results(&run), [Some(7), Some(0)], "{after}");
        assert_eq!((run.counters.disk.failed_syncs, fault_effect_count(&run, 0)), (1, 1));
    }
}

#[test]
fn a_write_to_a_full_disk_fails_at_once_and_stops_the_node() {
    let full =
        r#"(id: "full", when: At("20ms"), do: BadDisk(node: Node("s"), how: Full, for: "20ms"))"#;
    let requests = write_request(10, 0, 7)
        + &write_request(25, 0, 8)
        + &write_request(30, 1, 9)
        + &read_request(80, 0)
        + &read_request(80, 1);
    let run = run("", &requests, full);
    assert_eq!(read_results(&run), [None, Some(8), Some(0)]);
    assert!(trace_lines(&run).contains(&"31 crash".to_owned()), "{:#?}", trace_lines(&run));
    assert!(
        trace_lines(&run).contains(&"40 boot".to_owned()),
        "the node boots once the disk has space"
    );
    assert_eq!(run.counters.disk.failed_syncs, 0, "the error is reported before any sync");
    assert!(fault_effect_count(&run, 0) > 0);
}

#[test]
fn stalled_and_slow_disks_respond_late() {
    let synced = |faults: &str| {
        let run = run("", &write_request(10, 0, 7), faults);
        trace_lines(&run).into_iter().rfind(|line| line.ends_with("synced"))
    };
    assert_eq!(synced("").as_deref(), Some("12 synced"));
    let stall = r#"(id: "x", when: At("5ms"), do: StallDisk(node: Node("s"), for: "20ms"))"#;
    assert_eq!(synced(stall).as_deref(), Some("25 synced"));
    let slow =
        r#"(id: "x", when: At("5ms"), do: BadDisk(node: Node("s"), how: Slow(10), for: "20ms"))"#;
    assert_eq!(synced(slow).as_deref(), Some("21 synced"));
}

#[test]
fn a_node_that_pauses_during_a_sync_sees_it_complete_after_resuming() {
    let pause = r#"(id: "pause", when: At("11500us"), do: Pause(node: Node("s"), for: "10ms")),"#;
    let run_one = run("", &write_request(10, 0, 7), pause);
    assert_eq!(trace_lines(&run_one)[6..], ["21.5 synced", "21.5 replies"]);
    let fails = r#"(id: "fails", when: At("5ms"), do: FailForce(node: Node("s"), down: "10ms"))"#;
    let failed = run("after: Ignore", &write_request(10, 0, 7), &(pause.to_owned() + fails));
    assert_eq!(trace_lines(&failed)[6..], ["21.5 failed", "21.5 synced", "21.5 replies"]);
}

#[test]
fn a_crash_during_an_empty_sync_causes_no_hang() {
    let crash =
        r#"(id: "x", when: At("11500us"), do: Crash(node: Node("s"), down: "5ms", cut: Boundary))"#;
    let requests = write_request(10, 0, 7) + &write_request(50, 0, 8);
    let run = run("width: 0", &requests, crash);
    let replies = trace_lines(&run).into_iter().filter(|line| line.ends_with("replies")).count();
    assert_eq!(replies, 1);
}

#[test]
fn disk_reads_and_seeks_take_simulated_time() {
    let disk = r#"force: Fixed("0ms"), seek: "5ms", sector: "1ms""#;
    let took = |keys: &[u32]| {
        let requests: String = keys.iter().map(|key| write_request(100, *key, 7)).collect();
        let run = run_seed("", &requests, "", disk, 1);
        let last = run.history.last().and_then(|entry| entry.ending);
        (
            last.expect("the read has a response").0.as_nanos() / 1_000_000 - 102,
            run.counters.disk.seeks,
        )
    };
    assert_eq!(took(&[0, 1, 2, 3]), (5 + 4, 1), "one seek, then sequential writes");
    assert_eq!(
        took(&[8, 2, 6, 0]),
        (4 * 5 + 4 + 8, 4),
        "the gap before the first write is filled with zeros"
    );
    let requests = write_request(10, 0, 7) + &read_request(100, 0);
    let run = run_seed("", &requests, "", disk, 1);
    assert_eq!(run.counters.disk.sectors_read, 1);
    let ended = run.history[1].ending.expect("the read has a response").0;
    assert_eq!(ended.as_nanos() / 1_000_000, 103, "no seek is needed, only the transfer");
}

#[test]
fn a_disk_corruption_counts_as_having_an_effect_only_if_the_node_encounters_it() {
    let rots = r#"(id: "rots", when: At("50ms"), do: BadDisk(node: Node("s"), how: Rots(file: Some("log"), sector: Some(1)))),"#;
    let requests = write_request(10, 0, 7)
        + &write_request(20, 1, 7)
        + &read_request(80, 1)
        + &read_request(150, 0);
    let hidden = run("", &requests, &(rots.to_owned() + CRASH));
    assert_eq!(fault_effect_count(&hidden, 0), 0);
    let met = run("", &(requests + &read_request(160, 1)), &(rots.to_owned() + CRASH));
    assert_eq!(fault_effect_count(&met, 0), 1);
    let strays =
        r#"(id: "strays", when: At("50ms"), do: BadDisk(node: Node("s"), how: Misdirects)),"#;
    let requests = write_request(10, 0, 1)
        + &write_request(20, 1, 2)
        + &write_request(60, 0, 3)
        + &read_request(150, 0)
        + &read_request(150, 1);
    let strayed = run("", &requests, &(strays.to_owned() + CRASH));
    assert_eq!(
        (read_results(&strayed), fault_effect_count(&strayed, 0)),
        (vec![Some(1), Some(3)], 1)
    );
}

// The untimed model.

/// Returns a driver that steps the node one input at a time, as the model checker does, and the ids
/// of the client requests.
fn untimed_driver(settings: &str, requests: &str) -> (NodeStepper, Vec<OpId>) {
    let plan = plan(settings, requests, "", "");
    let planned = first_operations(&plan.setup, &plan.catalog, Seed(1), 99);
    let operations: Vec<_> = planned.iter().map(|planned| planned.entry).collect();
    let ops = operations.iter().map(|entry| entry.op).collect();
    let options = UntimedOptions { timers: TimerOrder::Async, operations };
    (plan.configured.untimed(&plan.setup, options), ops)
}

/// Returns every transition that the node can take from `state` on this input.
fn all_outcomes(
    nodes: &mut NodeStepper,
    state: LocalStateId,
    input: NodeInput,
) -> Vec<NodeTransition> {
    let ids = nodes.outcomes(state, input);
    ids.map(|id| nodes.outcome(TransitionId(id)).clone()).collect()
}

/// Gives the node one input, then completes its pending disk operations. Returns the final state
/// and the node's replies, and panics if a step is nondeterministic.
fn run_until_idle(
    nodes: &mut NodeStepper,
    state: LocalStateId,
    input: NodeInput,
) -> (LocalStateId, Vec<Answer>) {
    let [only] = &all_outcomes(nodes, state, input)[..] else {
        panic!("expected exactly one outcome")
    };
    let mut answers: Vec<_> = only.answers.iter().map(|(_, answer)| *answer).collect();
    let mut state = only.next;
    while nodes.situation(state).disk != DiskActivity::Idle {
        let [only] = &all_outcomes(nodes, state, NodeInput::Durable)[..] else {
            panic!("expected exactly one outcome")
        };
        answers.extend(only.answers.iter().map(|(_, answer)| *answer));
        state = only.next;
    }
    (state, answers)
}

#[test]
fn the_explorer_reaches_exactly_the_possible_post_crash_disk_states() {
    for k in 0..=4_u32 {
        let requests =
            write_request(0, 0, 7) + &(0..4).map(|key| read_request(1, key)).collect::<String>();
        let (mut nodes, ops) = untimed_driver(&format!("width: {k}"), &requests);
        let nodes = &mut nodes;
        let blank = nodes.blank(NodeId(0));
        let (up, _) = run_until_idle(nodes, blank, NodeInput::Boot);
        let [syncing] = &all_outcomes(nodes, up, NodeInput::Request(ops[0]))[..] else {
            panic!("expected exactly one outcome")
        };
        let crashes = all_outcomes(nodes, syncing.next, NodeInput::Crash);
        assert_eq!(crashes.len(), 1 << k);
        let states: BTreeSet<_> = crashes.iter().map(|crash| crash.next).collect();
        assert_eq!(states.len(), 1 << k);
        for crash in &crashes {
            let kept = crash.files.map_or(0, |files| files.sectors);
            let (mut at, _) = run_until_idle(nodes, crash.next, NodeInput::Boot);
            for sector in 0..k {
                let (next, answers) =
                    run_until_idle(nodes, at, NodeInput::Request(ops[1 + sector as usize]));
                let wanted = if kept >> sector & 1 == 1 { 7 } else { 0 };
                assert_eq!(
                    answers,
                    [Answer::Value(wanted)],
                    "sector {sector} must have the new value only if its bit is set in {kept:b}"
                );
                at = next;
            }
        }
    }
}

#[test]
fn an_explored_crash_preserves_a_prefix_of_the_directory_operations() {
    let appends = r#"(at: "0ms", ask: Append(key: 1, value: 0)), (at: "0ms", ask: Append(key: 2, value: 0)),"#;
    let requests = appends.to_owned() + &write_request(0, 0, 7);
    let (mut nodes, ops) = untimed_driver("width: 2", &requests);
    let nodes = &mut nodes;
    let blank = nodes.blank(NodeId(0));
    let (mut at, _) = run_until_idle(nodes, blank, NodeInput::Boot);
    for op in &ops[..2] {
        (at, _) = run_until_idle(nodes, at, NodeInput::Request(*op));
    }
    let [syncing] = &all_outcomes(nodes, at, NodeInput::Request(ops[2]))[..] else {
        panic!("expected exactly one outcome")
    };
    let crashes = all_outcomes(nodes, syncing.next, NodeInput::Crash);
    let states: BTreeSet<_> = crashes.iter().map(|crash| crash.next).collect();
    assert_eq!((crashes.len(), states.len()), (4 * 3, 4 * 3));
}
