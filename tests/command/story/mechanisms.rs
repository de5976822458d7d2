//! A story has the steps that decide its failure, and none of another subject.
//!
//! The scenarios are in the folder `scenarios` beside this file.

use super::{call, deliveries::assert_in_order, run_scenario_text, story_of};
use std::{fs, path::Path};

/// Asserts that the story of an output has `steps` in order, and none of `absent`.
#[track_caller]
fn assert_story(output: &str, steps: &[&str], absent: &[&str]) {
    let story = story_of(output).split_whitespace().collect::<Vec<_>>().join(" ");
    assert_in_order(&story, steps);
    for text in absent {
        assert!(!story.contains(text), "`{text}` is in:\n{story}");
    }
}

pub(super) fn scenario(name: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/command/story/scenarios");
    fs::read_to_string(folder.join(format!("{name}.ron"))).unwrap()
}

fn run(name: &str) -> String {
    run_scenario_text(1, name, &scenario(name))
}

fn run_seed(name: &str, seed: u32) -> String {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("story_{name}.ron"));
    fs::write(path, scenario(name)).unwrap();
    call(1, &format!("run ../story_{name}.ron@{seed}"))
}

/// Adds four faults to a system's scenario, with which its story no longer tells every fault.
fn with_many_faults(text: &str) -> String {
    let jump = |nth| {
        format!(r#"(id: "jump{nth}", when: At("{nth}ms"), do: JumpClock(node: Any, by: "+1us")), "#)
    };
    text.replace("faults: [", &format!("faults: [{}", [1, 2, 3, 4].map(jump).concat()))
}

#[test]
fn a_lost_decision_has_its_own_omitted_step_the_crash_and_the_answer() {
    let steps = [
        "0.073s ∅ c skipped the step ForceDecision for t6",
        "c crashed",
        "c restarted without its unsynced record",
        "p3 sent Inquire(t6",
        "c found no decision on t6",
        "c sent Decide(t6, Abort",
    ];
    let output = call(1, r#"run two_phase_commit/swarm@18 --set ablate=["ForceDecision"]"#);
    assert_story(&output, &steps, &["partition", "p1 crashed", "disk stall"]);
}

#[test]
fn each_quorum_read_names_the_replicas_that_it_reached_with_their_values() {
    let steps = [
        "r3 sent State(o23, value 4",
        "r2 sent State(o23, value 3",
        "r1 had not yet received Store(o10, key 0, value 4)",
        "r1 sent State(o26, value 3",
        "r2 sent State(o26, value 3",
    ];
    assert_story(&run("read_inversion"), &steps, &["r1 sent State(o23", "r3 sent State(o26"]);
}

#[test]
fn a_compensation_is_told_with_the_update_that_it_overwrites() {
    let steps =
        ["by -1 for saga 5", "by -1 for saga 8", "now 98, with the 100", "by +2 for saga 5"];
    assert_story(&run("overwriting_compensation"), &steps, &["saga 6"]);
}

#[test]
#[ignore = "slow"]
fn a_stalled_run_has_the_waits_of_its_deadlock_and_no_earlier_transaction() {
    let steps = [
        "t5 waiting for the lock of key 2, which t8 held",
        "t8 waiting for the lock of key 5, which t6 held",
        "t6 waiting for the lock of key 0, which t5 held",
    ];
    assert_story(&run("deadlock_of_three"), &steps, &["(t3)"]);
}

#[test]
#[ignore = "slow"]
fn a_saga_that_never_ends_has_the_lost_events_for_which_the_broker_waits() {
    let steps = ["broker crashed", "without its unsynced records", "held an event back"];
    assert_story(&run("gap_in_the_broker"), &steps, &[]);
}

#[test]
fn a_saga_that_ends_wrongly_has_the_timeout_that_turned_it() {
    let steps = ["timer SagaTimeout", "saga 8 compensates", "inventory compensated"];
    assert_story(&run_seed("charge_after_timeout", 5), &steps, &[]);
}

#[test]
#[ignore = "slow"]
fn a_replayed_write_has_the_time_at_which_it_was_first_prepared() {
    let output = run_seed("locks_not_restored", 6);
    assert_story(&output, &["(replayed from its log), which it had prepared at 1.342s"], &[]);
}

#[test]
#[ignore = "slow"]
fn a_restart_does_not_hide_the_messages_of_later_requests() {
    let steps = ["front1 crashed", "database crashed", "provider charged 78", "was lost"];
    assert_story(&run("unexpired_reservation"), &steps, &["key 15"]);
}

#[test]
#[ignore = "slow"]
fn a_search_that_gives_up_keeps_the_needed_steps_that_it_has_found() {
    let steps = ["n0 compacted its log", "n0 crashed", "n0 became the leader of term 2"];
    assert_story(&run_seed("read_before_commit", 37), &steps, &[]);
}

#[test]
fn the_first_failover_is_told_although_no_election_started_the_cluster() {
    let steps = ["n1 lost its lease", "n3 became", "skipped the step CutTail"];
    assert_story(&run_seed("uncut_tail", 12), &steps, &[]);
}

#[test]
fn an_injected_delay_is_told_for_its_own_message() {
    let output = run_scenario_text(0, "delay", &scenario("delay_beside_slow_link"));
    assert!(output.contains("from r1 to r2 took 6.0ms") && !output.contains("15ms"), "{output}");
}

#[test]
#[ignore = "slow"]
fn a_row_at_the_end_of_a_large_batch_is_not_told_as_unsent() {
    let output = call(0, "run incidents/a_deleted_row_returns@3");
    assert_story(&output, &["VIOLATED"], &["never sent"]);
}

#[test]
fn a_count_of_some_repetitions_is_told_as_a_lower_bound() {
    let output = call(0, "run idempotency_key/expiry_shorter_than_retries");
    assert_story(&output, &["timer Timeout fired (at least 2 times"], &[]);
}

#[test]
fn a_lost_write_is_told_with_the_last_sync() {
    let steps = ["synced its log up to record 8", "crashed", "had not yet synced record 9"];
    assert_story(&run("unsynced_write"), &steps, &[]);
}

#[test]
fn an_omitted_step_that_was_never_due_is_not_blamed() {
    assert_story(
        &run("unrelated_omission"),
        &["setup", "`acknowledge:"],
        &["safeguard", "skipped"],
    );
}

#[test]
#[ignore = "slow"]
fn whatever_removed_or_withheld_a_value_is_told() {
    assert_story(
        &run("deleted_booking"),
        &["#1) ran INSERT", "#2) ran DELETE", "#3) ran INSERT"],
        &[],
    );

    let steps = ["mine true", "VALUES (1), which was later rolled back", "mine false"];
    assert_story(&run("rolled_back_insert"), &steps, &[]);

    let steps = ["#1) received the webhook", "hotel1 crashed", "never ran UPDATE", "= 'void'"];
    assert_story(&run("interrupted_webhook"), &steps, &["#2"]);

    let steps = ["invalidated its entry", "read memo → miss", "committed an update"];
    assert_story(&run("early_invalidation"), &steps, &[]);
}

#[test]
fn a_stuck_job_has_the_last_write_of_its_row_and_the_crash_of_its_worker() {
    let steps = ["SET state = 'doing' WHERE id = 1", "worker1 crashed", "SET state = 'done'"];
    let output = run_scenario_text(1, "stuck_job", &with_many_faults(&scenario("stuck_job")));
    assert_story(&output, &steps, &["web1 crashed", "id = 2"]);
}

#[test]
fn a_call_that_finds_no_free_worker_has_the_executions_that_occupy_them() {
    assert_story(&run("busy_workers"), &["#8) called", "#9) called", "2 workers busy"], &[]);
}

#[test]
fn a_statement_that_commits_after_its_timeout_has_its_commit() {
    let steps = ["timed out", "sold 1 (was 0)", "sold 2 (was 1)"];
    assert_story(&run("commit_after_timeout"), &steps, &["rolled back"]);
}

#[test]
fn a_cache_fill_that_lands_after_its_timeout_is_told_with_its_read() {
    let steps = ["→ price 0", "sent its result to mc", "→ timed out", "invalidated", "mc.filled"];
    assert_story(&run("late_fill"), &steps, &[]);
}

#[test]
#[ignore = "slow"]
fn a_check_of_the_final_state_has_the_crash_after_its_cited_writes() {
    let output = call(0, "run quorum/write_one_read_all_loses_with_one_disk");
    assert_story(&output, &["r1 stored 65", "r1 crashed, losing its disk"], &[]);
}

#[test]
fn a_stale_read_under_a_lease_has_the_lease_and_the_drift() {
    let output = call(0, "run raft/lease_read_with_clock_drift");
    assert_story(&output, &["n0 had a clock that ran 20 % slow", "n0 read locally"], &[]);
}

#[test]
fn a_clock_that_no_handler_reads_is_told_only_among_at_most_three_faults() {
    let jump = |nth| {
        format!(r#"(id:"j{nth}",when:At("{nth}ms"),do:JumpClock(node:Node("bank1"),by:"+1s"))"#)
    };
    for (count, told) in [(3, 1), (4, 0)] {
        let jumps = (1..=count).map(jump).collect::<Vec<_>>().join(",");
        let story = story_of(&call(0, &format!("run system/lost_deposit --set faults=[{jumps}]")));
        assert_eq!(story.matches("clock jumped by +1s (3 times").count(), told, "{story}");
        assert_eq!(story.matches("clock jumped").count(), told, "{story}");
    }
}

#[test]
fn a_response_follows_the_steps_between_its_request_and_it() {
    let steps = [
        "0.303s web1 (join #1) called people.add 0.305s ✖ people1 crashed",
        "0.603s web1 (join #1) received no response from people → timed out",
        "1.002s web1 (show #2) called people.find 1.004s people1 (find #2) ran SELECT",
        "1.010s web1 (show #2) received the response of people1 → rows 1, n 0",
    ];
    assert_story(&run("swallowed_timeout"), &steps, &[]);
}

#[test]
fn a_statement_that_a_pause_held_back_comes_after_the_pause_and_before_its_commit() {
    let steps =
        ["was paused", "cents 130 (was 120)", "1.725s shop1 (raise #1) ran UPDATE", "(was 130)"];
    assert_story(&run("paused_editor"), &steps, &[]);
}

#[test]
fn a_reset_connection_is_told_with_the_crash_that_closed_it() {
    let text = with_many_faults(&scenario("reset_connection"));
    let output = run_scenario_text(1, "reset_connection", &text);
    assert_story(&output, &["db1 crashed", "→ the connection was reset"], &["→ timed out"]);
}

#[test]
fn an_execution_that_ends_at_a_reset_is_not_said_to_time_out() {
    assert_story(&run("reset_job"), &["gave up, because its connection was reset"], &["timeout"]);
}

#[test]
fn a_count_leads_to_a_row_that_it_counted() {
    let steps = ["VALUES (3, 'busy')", "app1 crashed", "#3) never ran UPDATE", "→ ahead 1"];
    assert_story(&run("blocking_row"), &steps, &["#21"]);
}

#[test]
fn a_write_of_the_subject_that_matched_no_row_is_told() {
    let steps =
        ["SET state = 'sold' WHERE seat = 1 AND state = 'held' → 0 rows", "finished web.buy"];
    assert_story(&run("ignored_update"), &steps, &["seat = 2"]);
}

#[test]
fn a_deleted_key_that_returns_has_the_expiry_of_its_tombstones() {
    let steps = ["deleted key 1", "r3 dropped the tombstone of key 1", "r1 dropped the", "again"];
    assert_story(&run("expired_tombstone"), &steps, &[]);
}

#[test]
fn setup_omits_a_choice_of_the_server_if_the_run_also_fails_without_it() {
    run("late_reminder");
    let output = call(1, "run ../story_late_reminder.ron --seed 3");
    assert_story(&output, &["13 rows, first id 5", "carried out mail.send"], &["setup"]);
}

#[test]
fn an_event_that_is_handled_twice_is_told_with_its_duplicate() {
    let steps = [
        "✖ \"payment done\" of saga 3 from payment to broker arrived again, and broker logged the copy",
        "shipping completed step `shipping` of saga 3",
        "shipping received \"payment done\" of saga 3 from broker again",
        "shipping completed step `shipping` of saga 3 again",
    ];
    assert_story(&run("duplicated_event"), &steps, &["Batch(", "Did(step"]);
}

#[test]
fn a_stale_read_is_told_with_the_write_on_its_way_and_only_the_setting_that_permits_that() {
    let steps = [
        "∅ r3 had not yet received Store(o14, key 0, value 1000007) from r2, which took 200ms",
        "r3 sent State(o16, value 1000005) to itself, in response to Query",
        "The quorums need not overlap",
    ];
    assert_story(&run("slow_replica"), &steps, &["read_repair", "`order:"]);
}

#[test]
fn a_record_of_the_log_has_one_name_and_no_byte_range() {
    let steps = [
        "the write was record 65",
        "p logged the write of 155 to key 0 as record 65",
        "p's disk kept records 62 to 64, and lost records 65 to 68",
    ];
    assert_story(&run("sync_each_second"), &steps, &["log.1[", "LSN", "position", "@"]);
}

#[test]
fn an_effect_that_a_crash_has_lost_is_told_with_the_offset_and_the_missing_redelivery() {
    let steps = [
        "notification skipped the step MoveWithEffect",
        "notification logged: Moved(",
        "notification restarted without its unsynced record",
        "∅ broker never resent Batch to notification for saga 4",
    ];
    assert_story(&run_seed("offset_before_effect", 3), &steps, &[]);
}

#[test]
fn an_event_that_was_never_read_is_told_with_the_cursor_that_has_passed_it() {
    let steps = ["committed event 1", "relay sent ReadOutbox(after row 2)", "never sent Rows"];
    assert_story(&call(0, "run outbox/id_gap@1"), &steps, &[]);
}

#[test]
fn a_dropped_message_about_a_cited_write_is_told_although_the_slice_lacks_its_sender() {
    let output = call(1, r#"run primary_replica/swarm@3981982249 --set ablate=["HoldLease"]"#);
    assert_story(&output, &["0.513s ✖ Ship(", "from n1 to n2 was lost"], &[]);
}

#[test]
fn a_line_of_responses_to_different_events_names_only_the_first_as_its_request() {
    let steps = ["broker sent Published to relay, first in response to event 39 (2 times"];
    assert_story(&run_seed("broker_reuses_offsets", 1), &steps, &[]);
}
