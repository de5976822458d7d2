//! The failure summary (story) of a violation is short and contains its cause.
//!
//! ```text
//!   run · sweep ──▶ VIOLATED, steps, commands        --verbose ──▶ the rest        --follow ──▶ one key
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod deliveries;
mod mechanisms;
mod pictures;
mod scripts;
mod slices;

use std::{fs, path::Path, process::Command};

/// The saga's last step cannot be compensated, and is refused for ever.
const STUCK_SAGA: &str = r#"Scenario(
    title: "A saga repeats a refused step",
    protocol: System(
        databases: {"db": (tables: {"orders": (key: "order")})},
        externals: {"psp": (operations: {"charge": ()}), "carrier": (operations: {"ship": (refuses: "100%")})},
        services: {"shop": (database: "db", handlers: [(on: Request("buy"), do: [
            Saga(steps: [(call: "psp.charge", pivot: true), (call: "carrier.ship")]),
        ])])},
    ),
    workload: Calls([(to: "shop.buy", think: "10ms", operations_max: 1, fields: {"order": Sequence})]),
    checks: [EndToEnd],
    run: (for: "20s", quiet_tail: "15s"),
)"#;

const COSTLY_SQL: &str = r#"Scenario(
    title: "A statement past the work limit",
    protocol: System(
        databases: {"db": (schema: "CREATE TABLE t (n int); INSERT INTO t VALUES (1), (2), (3), (4), (5), (6), (7), (8);")},
        services: {"app": (database: "db", handlers: [(on: Request("grow"), do: [
            Sql("SELECT count(*) FROM t a, t b, t c, t d, t e, t f, t g, t h"),
        ])])},
    ),
    workload: Calls([(to: "app.grow", think: "10ms", operations_max: 1)]),
    checks: [Rules({"works": Never(event: "app.grow.failed")})],
    run: (for: "1s"),
)"#;

/// A handler computes for longer than its lease lasts. The earlier partition is unrelated.
const SLOW_HOLDER: &str = r#"Scenario(
    title: "A handler outlasts its lease",
    protocol: System(
        databases: {"db": (tables: {"counters": (key: "account", initial: {"n": 0})})},
        leases: {"locks": (key: "account", ttl: "1s")},
        services: {"app": (instances: 2, database: "db", handlers: [(on: Request("next"), do: [
            Acquire("locks"), Read("counters"), Compute(Fixed("2s")), Add(field: "n", by: 1),
            Update("counters", {"n": "$n"}), Emit("issued"), Release("locks"),
        ])])},
    ),
    workload: Requests([
        (at: "1s", ask: Call(to: "app.next", fields: {"account": 1})),
        (at: "2500ms", ask: Call(to: "app.next", fields: {"account": 1})),
    ]),
    faults: [
        (id: "early1", when: At("100ms"), do: Cut(groups: [Nodes(["db1"]), Nodes(["app1"])], for: "50ms")),
        (id: "early2", when: At("200ms"), do: Cut(groups: [Nodes(["db1"]), Nodes(["app1"])], for: "50ms")),
        (id: "early3", when: At("300ms"), do: Cut(groups: [Nodes(["db1"]), Nodes(["app1"])], for: "50ms")),
        (id: "early4", when: At("400ms"), do: Cut(groups: [Nodes(["db1"]), Nodes(["app1"])], for: "50ms")),
    ],
    checks: [Rules({"unique": AtMostOnce(event: "issued", per: ["account", "n"])})],
    run: (for: "10s"),
)"#;

/// Runs a command that must exit with `code`, and returns its stdout and stderr.
fn call(code: i32, line: &str) -> String {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("story");
    fs::create_dir_all(&folder).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.current_dir(folder).args(line.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    text
}

fn run_scenario_text(code: i32, name: &str, text: &str) -> String {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("story_{name}.ron"));
    fs::write(&path, text).unwrap();
    call(code, &format!("run ../story_{name}.ron"))
}

/// Returns the output's explanation of a violation: from the `VIOLATED` line up to the result.
fn story_of(output: &str) -> String {
    let lines = output.lines().skip_while(|line| !line.starts_with("VIOLATED"));
    lines.take_while(|line| !is_result(line)).collect::<Vec<_>>().join("\n")
}

/// Returns whether a line of a screen is the first after the story.
fn is_result(line: &str) -> bool {
    ["PASS", "FAIL", "checks"].iter().any(|label| line.starts_with(label))
}

/// Runs a bundled scenario, and asserts that the explanation of its violation contains
/// `texts` in order.
fn assert_story_contains(scenario: &str, texts: &[&str]) {
    let story = story_of(&call(0, &format!("run {scenario}")));
    let story = story.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut rest = story.as_str();
    for text in texts {
        let Some((_, after)) = rest.split_once(text) else { panic!("no `{text}` in:\n{story}") };
        rest = after;
    }
}

#[test]
fn a_handler_that_refuses_has_not_given_up() {
    let text = r#"Scenario(title: "t", run: (for: "1s"),
        workload: Requests([(at: "1ms", ask: Call(to: "shop.buy", fields: {"id": 1}))]),
        protocol: System(services: {"shop": (handlers: [(on: Request("buy"), do: [Refuse("sold_out")])])}),
        checks: [Rules({"sold": LeadsTo(after: "shop.buy.started", any_of: "shop.buy.succeeded", per: "id")})])"#;
    assert!(run_scenario_text(1, "refuses", text).contains("(buy #1) refused: sold_out"));
    assert!(
        run_scenario_text(1, "fails", &text.replace("Refuse", "Fail"))
            .contains("gave up: sold_out")
    );
}

#[test]
fn the_dual_write_summary_shows_the_crash_and_the_missing_publish() {
    assert_story_contains(
        "system/dual_write",
        &["✖ shop1 crashed", "∅", "never published OrderPlaced"],
    );
}

#[test]
#[ignore = "slow"]
fn a_lock_taken_with_a_skewed_clock_is_attributed_to_the_clock_and_not_to_isolation() {
    assert_story_contains(
        "system/skewed_lock",
        &["clock jumped", "each instance reads its own clock"],
    );
    assert!(!story_of(&call(0, "run system/skewed_lock")).contains("isolation"));
}

#[test]
fn steps_at_the_same_time_are_listed_in_causal_order() {
    assert_story_contains("system/view_search", &["queried search", "refused catalog.add"]);
    let restart = story_of(&call(0, "run primary_replica/a_lost_disk_waits_for_the_operator"));
    assert_eq!(restart.matches("restarted").count(), 1, "{restart}");
}

#[test]
fn an_event_that_a_view_counts_twice_is_shown_before_and_after_the_crash() {
    let steps = ["applied the event (order 5", "cdc1 crashed", "(order 5", "again"];
    assert_story_contains("system/view_time_series", &steps);
}

#[test]
fn the_summary_tells_a_wait_for_a_connection_from_a_wait_for_a_lock() {
    assert_story_contains(
        "system/exhausted_pool",
        &["for a connection of its pool", "got no connection"],
    );
}

#[test]
fn the_summary_names_a_choice_of_the_seed_and_its_remedy() {
    let text = COSTLY_SQL.replace(
        "count(*) FROM t a, t b, t c, t d, t e, t f, t g, t h\")",
        r#"n FROM t"), If(when: "$n > 1", then: [Fail("late")])"#,
    );
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("story_row_order.ron");
    fs::write(&path, text).unwrap();
    let output = call(1, "sweep ../story_row_order.ron -n 20");
    let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.contains("another order") && output.contains("add ORDER BY"), "{output}");
}

#[test]
#[ignore = "slow"]
fn the_summary_of_a_race_shows_both_transactions() {
    assert_story_contains(
        "system/lost_deposit",
        &["#10) ran SELECT", "#12) ran SELECT", "balance 319 (was 302)"],
    );
    assert_story_contains("system/write_skew", &["#2) ran SELECT", "#1) ran SELECT", "doctor bob"]);
    assert_story_contains(
        "system/opposite_transfers",
        &["for a lock of", "for a lock of", "deadlock"],
    );
}

#[test]
#[ignore = "slow"]
fn the_summary_of_a_duplicate_effect_shows_the_retry_or_redelivery() {
    assert_story_contains(
        "system/tutorial_1",
        &[
            "called psp.charge",
            "Response from psp1 to shop1 took 2",
            "received no response from psp",
            "called psp.charge again with no idempotency key",
            "carried out psp.charge",
        ],
    );
    assert_story_contains(
        "system/visibility_timeout",
        &["received the job (", "the visibility timeout expired", "received the job again"],
    );
}

#[test]
#[ignore = "slow"]
fn the_summary_includes_the_restore_or_election_that_caused_the_violation() {
    assert_story_contains("system/restored_database", &["was restored from a backup"]);
    assert_story_contains(
        "system/unclean_election",
        &["kafka2 crashed", "kafka2 became the leader"],
    );
    assert_story_contains(
        "raft/deposed_leader_reads",
        &["a partition", "became the leader", "read key 0"],
    );
}

#[test]
#[ignore = "slow"]
fn the_summary_of_an_invalid_row_includes_the_earlier_handler_that_read_it() {
    let (check, update) = ("ran [require holder Is(0)] → passed", "ran [update seats]");
    assert_story_contains(
        "system/double_booking",
        &["(hold #", check, check, update, update, "taken 2"],
    );
    assert_story_contains(
        "system/event_driven_shop",
        &["ran SELECT", "ran UPDATE stock", "available -1"],
    );
}

#[test]
#[ignore = "slow"]
fn the_summary_shows_reordered_events_in_arrival_order() {
    assert_story_contains(
        "system/webhook_order",
        &["#40) received the webhook", "#39) received the webhook"],
    );
    assert_story_contains(
        "outbox/id_gap",
        &["published event 2", "but not event 1", "committed event 1"],
    );
}

#[test]
fn the_summary_of_a_lost_write_shows_the_concurrent_requests() {
    assert_story_contains("multi_master/the_last_cart_wins", &["m1 to append 2", "m2 to append 3"]);
}

#[test]
#[ignore = "slow"]
fn the_summary_includes_internal_decisions_that_emit_no_event() {
    assert_story_contains(
        "system/early_acknowledgement",
        &["acknowledged it at once", "worker1 crashed"],
    );
    assert_story_contains("system/view_graph", &["dropped the edge from user 4 to 3"]);
    assert_story_contains("system/view_wide_column", &["overwrote another row"]);
    assert_story_contains("raft/endless_elections", &["n2 got no majority", "stepped down"]);
    assert_story_contains(
        "cdc/a_crash_loop_makes_a_dead_letter",
        &["crashed", "dead-lettered an event"],
    );
}

#[test]
fn the_lease_summary_shows_the_expiry_and_omits_four_unrelated_partitions() {
    let story = story_of(&run_scenario_text(1, "lease", SLOW_HOLDER));
    assert!(story.contains("(next #1) had expired, and app"), "{story}");
    assert!(story.contains("`ttl: 1s`") && !story.contains("partition"), "{story}");
}

#[test]
#[ignore = "slow"]
fn the_failure_summary_names_the_settings_that_permit_the_violation() {
    for (scenario, text) in [
        ("cdc/polling_misses_late_commits", "skips transactions that commit late"),
        ("soft_delete/what_no_copy_had_is_lost", "Replication is asynchronous"),
        ("raft/stale_vote_counted", "omits the safeguard \"A candidate counts only"),
        ("presets/cassandra", "`r: One` (from its preset)"),
        ("quorum/partial_quorums_are_stale", "`r: One`"),
        ("idempotency_key/keys_in_memory", "`keys: Memory`"),
        ("system/tutorial_5", "orders_db has `replication: Asynchronous`"),
        ("system/soft_deleted_name", "(name, deleted_at) unless a value is NULL"),
        ("system/view_document", "`resolve: OnWrite`"),
    ] {
        assert_story_contains(scenario, &["setup", text]);
    }
}

#[test]
#[ignore = "slow"]
fn the_setup_line_omits_settings_that_the_run_did_not_use() {
    for (scenario, text) in [
        ("outbox/a_lost_disk_loses_the_order", "retried order"),
        ("outbox/id_gap", "single disk"),
        ("system/dual_write", "setup"),
        ("raft/endless_elections", "setup"),
    ] {
        let story = story_of(&call(0, &format!("run {scenario}")));
        assert!(!story.contains(text), "{story}");
    }
}

#[test]
#[ignore = "slow"]
fn the_summary_of_a_sql_or_view_violation_shows_the_query_or_differing_fields() {
    assert_story_contains(
        "system/early_webhook",
        &["(id 5)", "SELECT id FROM orders WHERE status <> 'paid'"],
    );
    assert_story_contains("system/view_graph", &["returns (reachable 1)", "gives (reachable 2)"]);
}

#[test]
#[ignore = "slow"]
fn the_summary_omits_unrelated_faults_unless_verbose() {
    let output = call(0, "run system/tutorial_5");
    assert!(!story_of(&output).contains("shop1 crashed"), "{output}");
    assert!(call(0, "run system/tutorial_5 --verbose").contains("shop1 crashed"));
}

#[test]
fn the_summary_collapses_repeated_refusals_into_one_step_with_a_count() {
    let story = story_of(&run_scenario_text(1, "saga", STUCK_SAGA));
    let refusals: Vec<&str> = story.lines().filter(|line| line.contains("→ refused")).collect();
    assert!(matches!(refusals[..], [line] if line.contains(" times, until ")), "{story}");
}

#[test]
fn the_violation_is_printed_first_and_passing_checks_only_with_verbose() {
    for command in ["run system/dual_write", "sweep system/dual_write -n 2"] {
        let (brief, full) = (call(0, command), call(0, &format!("{command} --verbose")));
        for output in [&brief, &full] {
            assert!(output.lines().next().unwrap().contains("A dual write loses"), "{output}");
            assert!(output.lines().take(5).any(|line| line.starts_with("VIOLATED")), "{output}");
        }
        assert!(brief.contains("never published") && full.contains("never published"));
        assert!(!brief.contains("writes_kept") && full.contains("writes_kept"), "{brief}");
        assert!(!brief.contains("left out") && full.contains("left out"), "{brief}");
    }
}

#[test]
fn a_run_without_faults_prints_no_fault_repair_message() {
    assert!(!call(0, "run system/view_search --verbose").contains("faults are repaired"));
}

#[test]
#[ignore = "slow"]
fn the_suggested_follow_command_lists_only_the_events_of_its_key() {
    let output = call(0, "run system/tutorial_1");
    let command = output.lines().find_map(|line| line.strip_prefix("follow    splitbrain "));
    let followed = call(0, &command.unwrap().replace('\'', ""));
    assert_eq!(followed.matches("carried out psp.charge (order 2,").count(), 2, "{followed}");
    assert!(!followed.contains("order 3"), "{followed}");
    let transaction =
        call(0, "run two_phase_commit/coordinator_dies_in_the_window --follow txn=15");
    assert!(
        transaction.contains("voted yes on t15") && !transaction.contains("t16"),
        "{transaction}"
    );
}

#[test]
#[ignore = "slow"]
fn follow_shows_lost_messages_the_verdict_and_the_model_limits() {
    let lossy = "run system/tutorial_1 --set version=2 --set faults.0.do=Lose --verbose --follow";
    let order = call(0, &format!("{lossy} order=2"));
    for text in ["from psp1 to shop1 was lost", "charged_once VIOLATED", "PASS", "left out"] {
        assert!(order.contains(text), "{order}");
    }
    assert!(!call(0, &format!("{lossy} order=1")).contains("was lost"));
    let transaction = call(0, "run two_phase_commit/partition --follow txn=3");
    assert!(
        transaction.contains("Yes(t3) from p1 to c was blocked by a partition"),
        "{transaction}"
    );
}

#[test]
fn follow_with_an_unknown_field_or_value_lists_the_valid_ones() {
    assert!(call(0, "run system/dual_write --follow ordr=2").contains("try one of"));
    assert!(call(0, "run system/dual_write --follow order=99").contains("its values are 1, 2"));
    assert!(call(2, "run system/dual_write --follow order").contains("such as order=8"));
}

#[test]
fn aimed_chaos_warns_that_deadlines_count_from_the_end_of_faults() {
    let output = call(0, "check system/opposite_transfers_repaired --chaos=aimed");
    assert!(output.contains("`within` counts from the end of faults"), "{output}");
}

#[test]
#[ignore = "slow"]
fn a_sql_statement_over_the_step_limit_makes_the_run_inconclusive() {
    let output = run_scenario_text(3, "costly", COSTLY_SQL);
    assert!(output.contains("takes more than 2000000 steps"), "{output}");
}

#[test]
#[ignore = "slow"]
fn the_summary_of_a_redelivered_job_shows_its_stale_read_and_the_lost_messages() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/common/stalled_lease_holder.ron");
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("story_stalled.ron");
    fs::copy(file, path).unwrap();
    let story = |seed| {
        story_of(&call(
            1,
            &format!("run ../story_stalled.ron@{seed} --chaos=aimed --set version=2"),
        ))
    };
    let redelivered = story(7);
    assert_eq!(redelivered.matches("→ paragraphs 9").count(), 2, "{redelivered}");
    assert!(
        redelivered.contains("had expired") && !redelivered.contains("lease_held"),
        "{redelivered}"
    );
    let stalled = story(13);
    assert!(stalled.contains("was lost") && stalled.contains("took 1.4s"), "{stalled}");
}
