//! A story and its pictures show each step after its cause, and blame the right fault.
//!
//! ```text
//!   a shipped scenario with `--set`s ──run --report──▶ the screen, sequence.csv, space_time.svg
//! ```

use super::passes::assert_in_order;
use crate::programs::{Folder, assert_contains};

const HOLDS: &str = "expect=Holds";

/// The output of `run --report`.
struct Report {
    screen: String,
    /// The rows of the sequence diagram, without quotes.
    rows: String,
    sequence: String,
    space_time: String,
}

fn report(test: &str, scenario: &str, sets: &[&str]) -> Report {
    let folder = Folder::new(&format!("causes_{test}"));
    let mut arguments = vec!["run", scenario, "--report"];
    arguments.extend(sets.iter().flat_map(|set| ["--set", set]));
    let screen = folder.expect(0, &arguments);

    let name = scenario.rsplit('/').next().unwrap_or(scenario);
    let read = |file: &str| folder.read(&format!("reports/{name}/1/{file}"));
    Report {
        screen,
        rows: read("sequence.csv").replace('"', ""),
        sequence: read("sequence.svg"),
        space_time: read("space_time.svg"),
    }
}

#[test]
fn equal_responses_to_different_requests_each_follow_their_own_cause() {
    let rows = report("responses", "saga_choreography/small_saga", &[]).rows;
    assert_in_order(
        &rows,
        &[
            "broker,order,Published",
            "shipping,,completed step",
            "shipping,broker,shipping done",
            "broker,shipping,Published",
        ],
    );
}

#[test]
fn the_response_that_leads_to_the_next_call_is_drawn_once() {
    let sets = ["faults=[]", "protocol.stock=9", HOLDS];
    let rows = report("next_call", "saga_orchestration/first_failure", &sets).rows;
    assert_in_order(&rows, &["completed step `charge`", "Did charge", "Do reserve"]);
    assert_eq!(rows.matches("Did charge").count(), 1, "{rows}");
}

#[test]
fn the_quorum_behind_a_response_is_drawn_at_the_times_of_its_messages() {
    let rows = report("quorum", "quorum/first_failure", &["protocol.w=3", HOLDS]).rows;
    assert_in_order(
        &rows,
        &["r2,,stored", "r1,c1,Stored", "r2,c1,Stored", "r3,,stored", "r3,c1,Stored", "succeeded"],
    );
}

#[test]
#[ignore = "slow"]
fn the_diagram_of_a_failure_shows_how_an_event_reached_the_broker() {
    let rows = report("broker", "saga_choreography/unreleased_stock", &[]).rows;
    assert_in_order(
        &rows,
        &[
            "inventory,,completed",
            "inventory,broker,inventory done",
            "broker,payment,inventory done",
        ],
    );
}

#[test]
fn no_response_is_added_to_a_diagram_without_its_request() {
    let rows = report("no_request", "presets/stripe", &[]).rows;
    assert_in_order(&rows, &["server2,database,Execute(reserve", "database,server2,Done("]);
    assert!(!rows.contains("Found("), "{rows}");
}

#[test]
#[ignore = "slow"]
fn an_omitted_step_is_told_in_the_handler_that_a_crash_interrupted() {
    let screen = report("omitted", "saga_choreography/event_outside_the_transaction", &[]).screen;
    assert_contains(&screen, &["∅ inventory skipped the step PublishWithEffect for saga 14"]);
}

#[test]
fn a_pass_follows_the_request_whose_client_waited_for_a_partition_to_end() {
    let report = report("waiting_read", "quorum/first_failure", &["protocol.r=2", HOLDS]);
    assert_contains(&report.screen, &["read key 0 (o2) → returned 1 at 0.104s"]);
    assert_contains(&report.space_time, &["network partitioned", "partition healed"]);
}

#[test]
#[ignore = "slow"]
fn a_crash_that_only_delays_a_request_is_drawn() {
    let crash =
        r#"faults=[(id: "crash", when: At("0ms"), do: Crash(node: "payment", down: "200ms"))]"#;
    let sets = ["workload.operations_max=1", HOLDS, crash];
    let rows = report("delay", "saga_choreography/unreleased_stock", &sets).rows;
    assert_in_order(
        &rows,
        &[
            "payment,,crashed",
            "inventory,broker,inventory done",
            "payment,,restarted",
            "payment,,completed",
        ],
    );
}

#[test]
fn a_crash_is_placed_after_a_step_only_if_that_was_recent() {
    let folder = Folder::new("causes_recent_step");
    let screen = |at: &str| {
        let crash =
            format!(r#"faults=[(id: "c", when: At("{at}"), do: Crash(node: "p2", down: "50ms"))]"#);
        folder.expect(0, &["run", "two_phase_commit/gray_lamport", "--verbose", "--set", &crash])
    };
    assert_contains(&screen("15ms"), &["p2 crashed after step"]);
    let late = screen("900ms");
    assert!(late.contains("p2 crashed\n"), "{late}");
}

#[test]
fn only_a_one_way_partition_is_told_with_a_direction() {
    let sets = [r#"workload[0][1].node="c1""#, HOLDS];
    let screen = report("two_way", "quorum/first_failure", &sets).screen;
    assert_contains(&screen, &["a partition separated c1 from r3"]);

    let cut =
        r#"faults.partition.do=CutOneWay(from: Nodes(["c1"]), to: Nodes(["r3"]), for: "60ms")"#;
    let screen = report("one_way", "quorum/first_failure", &[sets[0], HOLDS, cut]).screen;
    assert_contains(&screen, &["a partition blocked messages from c1 to r3"]);
}

#[test]
fn a_synced_record_has_the_mark_of_a_sync() {
    let report = report("record", "saga_orchestration/first_failure", &["ablate=[]", HOLDS]);
    assert_contains(&report.sequence, &["■ logged: saga 1 runs"]);
}

#[test]
fn a_restart_that_crashes_before_it_has_read_its_files_has_replayed_nothing() {
    let story = |test: &str, effects: u32| {
        let again = format!(
            r#"faults[+1]=(id: "again", when: Inside(event: Boot, nth: 2, effects: {effects}),
                           do: Crash(node: Actor, down: "20ms"))"#
        );
        let workload = r#"workload=Registers(think: "20ms", until: "300ms")"#;
        let sets = ["protocol=Wal()", "patience=100ms", workload, HOLDS, &again];
        report(test, "wal/first_failure", &sets).screen
    };
    let replay = "0.100s   p restarted, and replayed";
    assert!(story("finished_replay", 99).contains(replay));
    assert!(!story("unfinished_replay", 1).contains(replay));
}

#[test]
fn an_omitted_sync_is_not_told_as_a_sync() {
    let sets = ["protocol=Wal()", r#"ablate=["ForceBeforeAcknowledge"]"#];
    let screen = report("omitted_sync", "wal/first_failure", &sets).screen;
    assert_contains(&screen, &["p treated its log as synced up to record 1"]);
    assert!(!screen.contains("p synced"), "{screen}");
}
