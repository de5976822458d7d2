//! Data losses that `EndToEnd` must detect, each paired with a similar run that must pass.
//!
//! ```text
//!   a small system × one fault ──▶ the violated properties
//! ```

use crate::pattern::{plan, scenario};
use splitbrain::{
    base::ids::Seed,
    checkers::{CheckResult, Verdict, support::verdicts::violated_properties},
    engine::observe::trace::Recording,
};

const NONE: [&str; 0] = [];
const WRITES_KEPT: &str = "end_to_end.writes_kept";
const EVENTS_DELIVERED: &str = "end_to_end.events_delivered";
const NO_ORPHANS: &str = "end_to_end.no_orphans";
const VIEWS_MATCH: &str = "end_to_end.views_match";

/// Sends three requests to `shop.run`, 200 ms apart, and returns the check results. Full tracing is
/// on, which also validates each counterexample against the trace.
fn check_results(system: &str, faults: &str, overrides: &[(&str, &str)]) -> Vec<CheckResult> {
    let text = format!(
        r#"Scenario(title: "Loss", protocol: System({system}), faults: [{faults}], budget: Unlimited,
            workload: Calls([(to: "shop.run", think: "200ms", operations_max: 3, fields: {{"id": Sequence}})]),
            clients: (timeout: "300ms", attempts_max: 1), checks: [EndToEnd], run: (for: "10s", quiet_tail: "8s"))"#
    );
    plan("loss", &text, overrides).runner().run(Seed(1), Recording::Full).judgements
}

/// Runs the system, and returns the names of the violated properties.
fn violated(system: &str, faults: &str, overrides: &[(&str, &str)]) -> Vec<&'static str> {
    let results = check_results(system, faults, overrides);
    assert!(results.iter().any(|result| result.verdict != Verdict::NotExercised), "{system}");
    violated_properties(&results)
}

/// Returns the RON for a service `shop` with these handlers, and a view fed by the topic `out`.
fn shop_system(handlers: &str) -> String {
    format!(
        r#"databases: {{"db": (tables: {{"rows": (key: "id"), "states": (key: "id", initial: {{"state": "new"}})}})}},
        brokers: {{"bus": (topics: {{"in": (), "out": ()}})}}, externals: {{"api": (operations: {{"pay": (), "deny": (refuses: "100%")}})}},
        views: {{"copy": (store: KeyValue, from: "out", key: "id")}},
        services: {{"shop": (database: "db", outbox: Polling("50ms"), handlers: [{handlers}])}}"#
    )
}

fn request_handler_system(actions: &str) -> String {
    shop_system(&format!(r#"(on: Request("run"), do: [{actions}])"#))
}

fn event_handler_system(handler: &str) -> String {
    shop_system(&format!(
        r#"(on: Request("run"), do: [Publish("in", "E")]), (on: Event("in", "E"), {handler})"#
    ))
}

fn crash_before(step: &str) -> String {
    format!(
        r#"(id: "crash", when: Before(event: Step("shop.{step}"), nth: 2), do: Crash(node: Actor, down: "20ms"))"#
    )
}

fn crash(node: &str, downtime: &str) -> String {
    format!(r#"(id: "{node}", when: At("1s"), do: Crash(node: Node("{node}"), down: {downtime})),"#)
}

const INSERT: &str = r#"Insert("rows", {})"#;
const PUBLISH: &str = r#"Publish("out", "Stored")"#;
const RETRIES: (&str, &str) =
    ("clients", r#"(timeout: "300ms", retry: Fixed("50ms"), attempts_max: 3)"#);

#[test]
fn later_writes_do_not_hide_writes_lost_to_a_missing_fsync() {
    let calls =
        r#"Calls([(to: "shop.checkout", think: "100ms", until: "5s", fields: {"order": Unique})])"#;
    let longer = [("workload", calls), ("run.for", r#""7s""#)];
    let (_, results) = scenario("system/unforced_commit", &longer).runner().judge(Seed(1));
    assert_eq!(violated_properties(&results), [WRITES_KEPT]);
    // The writes after the restart are reported too.
    assert!(results[0].exercised > 20, "{results:?}");
}

#[test]
fn data_on_a_permanently_crashed_node_counts_as_lost() {
    let system = request_handler_system(&format!(r#"{INSERT}, Call(to: "api.pay")"#));
    let (gone, standby) = (crash("db1", r#""forever""#), ("protocol.databases.db.standbys", "1"));
    assert_eq!(violated(&system, &gone, &[]), [WRITES_KEPT, NO_ORPHANS]);
    assert_eq!(violated(&system, &gone, &[standby]), NONE);
    assert_eq!(
        violated(&system, &crash("db1", r#""1min""#), &[("run.quiet_tail", r#""0s""#)]),
        NONE
    );
    let published = request_handler_system(PUBLISH);
    assert_eq!(violated(&published, &crash("copy1", r#""forever""#), &[]), [VIEWS_MATCH]);
}

#[test]
fn saga_state_and_outbox_events_count_as_writes_that_must_be_durable() {
    let wipe = crash("db1", r#""10ms", disk: Wipe"#);
    for write in [r#"Saga(steps: [(call: "api.deny")])"#, r#"Outbox("out", "Stored")"#] {
        assert!(
            violated(&request_handler_system(write), &wipe, &[]).contains(&WRITES_KEPT),
            "{write}"
        );
        assert_eq!(violated(&request_handler_system(write), "", &[]), NONE, "{write}");
    }
}

#[test]
fn a_service_that_loses_its_boot_counter_reuses_no_request_id() {
    let fault = r#"(id: "power", when: At("300ms"), do: Crash(node: Node("shop1"), down: "10ms", keeps: 0))"#;
    let rule = r#"[Rules({"sent": Precedes(first: "out.Stored", then: "shop.run.succeeded", per: "id")})]"#;
    let overrides = [("ablate", r#"["Force"]"#), ("checks", rule)];
    assert_eq!(violated(&request_handler_system(PUBLISH), fault, &overrides), NONE);
}

#[test]
fn a_failover_monitor_that_loses_its_term_still_elects_a_primary() {
    let faults = r#"(id: "first", when: At("10ms"), do: Crash(node: Node("db1"), down: "10ms")),
        (id: "second", when: At("60ms"), do: Crash(node: Node("db1"), down: "10ms")),
        (id: "wipe", when: At("150ms"), do: Crash(node: Node("monitor"), down: "10ms", disk: Wipe))"#;
    let rule = r#"[Rules({"stored": LeadsTo(after: "shop.run.started", any_of: "rows.inserted", per: "id")})]"#;
    let overrides = [
        ("protocol.databases.db.standbys", "1"),
        ("protocol.databases.db.failover", r#"After("100ms")"#),
        ("checks", rule),
    ];
    assert_eq!(violated(&request_handler_system(INSERT), faults, &overrides), NONE);
}

#[test]
fn an_event_is_lost_if_the_handler_returns_before_publishing_it_on_redelivery() {
    let lost =
        |handler: &str| violated(&event_handler_system(handler), &crash_before("E.Publish"), &[]);
    let update = format!(r#"Update("states", {{"state": "done"}}), {PUBLISH}"#);
    let guard = r#"Read("states"), Require(field: "state", is: Is("new"))"#;
    assert_eq!(lost(&format!("do: [{update}]")), NONE);
    assert_eq!(lost(&format!("do: [{guard}, {update}]")), [EVENTS_DELIVERED, VIEWS_MATCH]);
    let keyed = format!(r#"once_per: "id", do: [Transaction([]), {PUBLISH}]"#);
    assert_eq!(lost(&keyed), [EVENTS_DELIVERED, VIEWS_MATCH]);
}

#[test]
fn a_client_retry_publishes_the_event_that_a_crash_in_a_dual_write_lost() {
    let (system, fault) = (
        request_handler_system(&format!(r#"Upsert("rows", {{}}), {PUBLISH}"#)),
        crash_before("run.Publish"),
    );
    assert_eq!(violated(&system, &fault, &[]), [EVENTS_DELIVERED, VIEWS_MATCH]);
    assert_eq!(violated(&system, &fault, &[RETRIES]), NONE);
}

#[test]
fn an_unpublished_event_counts_as_lost_after_a_crash_but_not_after_a_rejected_call() {
    let system =
        |call| request_handler_system(&format!(r#"{INSERT}, Call(to: "api.{call}"), {PUBLISH}"#));
    let lost = violated(&system("pay"), &crash_before("run.Publish"), &[]);
    assert_eq!(lost, [EVENTS_DELIVERED, VIEWS_MATCH]);
    assert_eq!(violated(&system("pay"), "", &[]), NONE);
    assert_eq!(violated(&system("deny"), "", &[]), NONE);
}

#[test]
fn an_event_published_before_its_write_is_an_orphan_if_the_write_is_lost() {
    let (system, fault) =
        (request_handler_system(&format!("{PUBLISH}, {INSERT}")), crash_before("run.Insert"));
    assert_eq!(violated(&system, &fault, &[]), [NO_ORPHANS]);
    assert_eq!(violated(&system, &fault, &[RETRIES]), NONE);
    assert_eq!(violated(&system, "", &[]), NONE);
}

#[test]
fn the_no_orphans_check_accepts_an_event_whose_row_another_handler_already_inserted() {
    let system = shop_system(&format!(
        r#"(on: Request("run"), do: [{PUBLISH}, {INSERT}, Call(to: "shop.again")]), (on: Request("again"), do: [{PUBLISH}, {INSERT}])"#
    ));
    assert_eq!(violated(&system, "", &[]), NONE);
}

#[test]
fn an_event_is_an_orphan_if_its_write_is_rejected_and_the_handler_does_not_compensate() {
    let orphans = |actions: &str, on_failure: &str| {
        let handler = format!(
            r#"(on: Request("run"), do: [{PUBLISH}, {actions}], on_failure: [{on_failure}])"#
        );
        violated(&shop_system(&handler), "", &[])
    };
    let (missing, cancel) = (r#"Update("rows", {})"#, r#"Publish("out", "Cancelled")"#);
    assert_eq!(orphans(missing, "Reply"), [NO_ORPHANS]);
    assert_eq!(orphans(missing, cancel), NONE);
    assert_eq!(orphans(&format!(r#"Call(to: "api.deny"), {INSERT}"#), ""), NONE);
}

#[test]
fn an_external_call_is_an_orphan_if_it_used_a_copy_of_a_row_that_was_lost() {
    let system = r#"databases: {"first": (tables: {"rows": (key: "id")}), "second": (tables: {"copies": (key: "id")})},
        externals: {"api": (operations: {"pay": ()})},
        services: {"shop": (handlers: [
            (on: Request("run"), do: [Insert("rows", {}), Insert("copies", {})]),
            (on: Timer(name: "bill", every: "500ms", until: "1s", fields: {"id": 1}), do: [Read("copies"), Call(to: "api.pay")])])}"#;
    assert_eq!(violated(system, &crash("first1", r#""forever""#), &[]), [WRITES_KEPT, NO_ORPHANS]);
}

#[test]
fn an_event_is_no_orphan_if_a_run_that_skipped_its_branch_has_inserted_the_row() {
    let actions = format!(r#"If(when: "$id > 1", then: [Set({{"id": 1}}), {PUBLISH}]), {INSERT}"#);
    assert_eq!(violated(&request_handler_system(&actions), "", &[]), NONE);
}
