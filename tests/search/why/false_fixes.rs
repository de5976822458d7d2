//! `why` rejects a change that drops work, renames the failure or only waits, and finds the repair.
//!
//! Each system has a change that silences its rule without repairing it.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use super::repairs::why_of_copy;
use serde_json::Value;

/// Runs `splitbrain why` on a service with a PostgreSQL database, and returns the JSON output.
fn why(schema: &str, components: &str, handlers: &str, rest: &str) -> Value {
    let text = format!(
        r#"Scenario(
            title: "A failure with a tempting false fix",
            protocol: System(
                databases: {{"db": (preset: PostgreSql, schema: "{schema}")}}, {components}
                services: {{"api": (instances: 2, database: "db", handlers: [{handlers}])}},
            ),
            {rest},
            run: (for: "8s", quiet_tail: "6s"),
        )"#
    );
    why_of_copy(&text, "--budget 500 -j 1")
}

/// Finds the first candidate fix in the output of `why` whose description contains `change`.
/// Asserts that it has this `status`, and that its explanation contains `reason`.
#[track_caller]
pub(super) fn assert_verdict(result: &Value, change: &str, status: &str, reason: &str) {
    let mut validated = result["causes"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|experiment| !experiment["fix"].is_null());
    let found =
        validated.find(|experiment| experiment["change"].as_str().unwrap().contains(change));
    let fix = &found.unwrap_or_else(|| panic!("no change mentions `{change}`: {result}"))["fix"];
    assert!(
        fix["status"] == status && fix["reason"].as_str().unwrap().contains(reason),
        "{change}: {fix}"
    );
}

pub(super) fn recommended_repair(result: &Value) -> &str {
    result["repair"]["change"].as_str().unwrap_or_default()
}

#[test]
#[ignore = "slow"]
fn deduplication_that_tells_every_driver_yes_is_rejected_and_a_lock_is_the_fix() {
    let result = why(
        "CREATE TABLE rides (ride int PRIMARY KEY, driver int); INSERT INTO rides VALUES (1, NULL), (2, NULL);",
        "",
        r#"(on: Request("accept"), do: [Transaction([
            Sql("SELECT r.driver AS holder FROM rides r WHERE r.ride = $ride"), If(when: "$holder IS NOT NULL", then: [Refuse("gone")]),
            Sql("UPDATE rides SET driver = $driver WHERE ride = $ride"),
        ])])"#,
        r#"workload: Calls([(to: "api.accept", clients: 5, think: "1ms", operations_max: 1, fields: {"ride": Between(1, 2), "driver": Unique})]),
        checks: [Rules({"one": AtMostOnce(event: "rides.updated", per: "ride")})]"#,
    );
    assert_verdict(
        &result,
        "run once per ride",
        "rejected",
        "without the change it is refused (gone)",
    );
    assert!(recommended_repair(&result).contains("FOR UPDATE"), "{result}");
}

#[test]
#[ignore = "slow"]
fn a_unique_index_is_no_fix_for_a_quota_and_a_fix_names_the_failures_that_it_adds() {
    let result = why(
        "CREATE TABLE seats (id serial PRIMARY KEY, team int NOT NULL);",
        "",
        r#"(on: Request("invite"), do: [Transaction([
            Sql("SELECT count(*) AS taken FROM seats WHERE team = $team"), If(when: "$taken >= 2", then: [Refuse("full")]),
            Sql("INSERT INTO seats (team) VALUES ($team)"),
        ])])"#,
        r#"workload: Calls([(to: "api.invite", clients: 5, think: "1ms", operations_max: 2, fields: {"team": Between(1, 2)})]),
        checks: [Rules({"quota": Always(no_rows: "SELECT team FROM seats GROUP BY team HAVING count(*) > 2")})]"#,
    );
    assert_verdict(&result, "a unique index", "rejected", "without the change it succeeds");
    assert_verdict(&result, "Serializable", "fixes", "now fails (conflict, 40001)");
}

#[test]
#[ignore = "slow"]
fn deduplication_that_drops_later_updates_is_rejected() {
    let result = why(
        "CREATE TABLE scores (player int PRIMARY KEY, points int);",
        r#"queues: {"jobs": (retry: Never)},"#,
        r#"(on: Request("score"), do: [Enqueue(queue: "jobs", job: "Save")]),
        (on: Request("again"), do: [Enqueue(queue: "jobs", job: "Save")]),
        (on: Job("jobs", "Save"), do: [
            Sql("SELECT 1 FROM scores WHERE player = $player"),
            If(when: "$rows = 0", then: [Sql("INSERT INTO scores VALUES ($player, $points)")],
                else: [Sql("UPDATE scores SET points = $points WHERE player = $player")]),
        ])"#,
        r#"workload: Calls([
            (to: "api.score", think: "50ms", operations_max: 5, fields: {"player": Unique, "points": Is(1)}),
            (to: "api.again", follows: "api.score", after: "0ms..5ms", fields: {"points": Is(2)}),
        ]), checks: [Rules({"saved": Never(event: "api.Save.refused")})]"#,
    );
    assert_verdict(&result, "run once per player", "rejected", "points is 1 instead of 2");
}

#[test]
#[ignore = "slow"]
fn a_change_that_only_gives_a_deadlock_another_name_is_no_fix() {
    let result = why(
        "CREATE TABLE totals (id int PRIMARY KEY, n int); INSERT INTO totals VALUES (1, 0);",
        "",
        r#"(on: Request("count"), do: [Transaction([
            Sql("SELECT n FROM totals WHERE id = 1 FOR SHARE"), Compute(Fixed("5ms")), Sql("UPDATE totals SET n = n + 1 WHERE id = 1"),
        ])])"#,
        r#"workload: Calls([(to: "api.count", rate: "20/s", until: "1s")]),
        checks: [Rules({"no_deadlock": Never(event: (name: "api.count.failed", when: "reason = 'conflict'"))})]"#,
    );
    assert_verdict(
        &result,
        "storage_timeout = 400ms instead of none",
        "rejected",
        "now fails (timeout)",
    );
    assert_eq!(recommended_repair(&result), "", "{result}");
}

const POSTS: &str = "CREATE TABLE posts (post int PRIMARY KEY);";
const POSTING: &str = r#"workload: Calls([(to: "api.post", think: "100ms", operations_max: 4, fields: {"post": Unique})])"#;

#[test]
#[ignore = "slow"]
fn a_delay_of_the_queue_is_rejected_and_the_sender_is_repaired() {
    let result = why(
        POSTS,
        r#"queues: {"jobs": ()},"#,
        r#"(on: Request("post"), do: [Transaction([
            Sql("INSERT INTO posts VALUES ($post)"), Enqueue(queue: "jobs", job: "Notify"), Compute(Fixed("20ms")),
        ])]),
        (on: Job("jobs", "Notify"), do: [Sql("SELECT 1 FROM posts WHERE post = $post"), If(when: "$rows = 0", then: [Refuse("no_post")])])"#,
        &format!(r#"{POSTING}, checks: [Rules({{"found": Never(event: "api.Notify.refused")}})]"#),
    );
    assert!(recommended_repair(&result).contains("an outbox"), "{result}");
    let mut changes = result["causes"].as_array().unwrap().iter();
    assert!(changes.all(|change| change["fix"]["status"] != "fixes"
        || !change["change"].as_str().unwrap().contains("delay")));
}

#[test]
#[ignore = "slow"]
fn waiting_is_rejected_where_no_repair_applies() {
    let result = why(
        POSTS,
        r#"queues: {"jobs": ()},"#,
        r#"(on: Request("post"), do: [Enqueue(queue: "jobs", job: "Notify")]),
        (on: Request("store"), do: [Sql("INSERT INTO posts VALUES ($post)")]),
        (on: Job("jobs", "Notify"), do: [Sql("SELECT 1 FROM posts WHERE post = $post"), If(when: "$rows = 0", then: [Refuse("no_post")])])"#,
        &format!(
            r#"{}, (to: "api.store", follows: "api.post", after: "50ms")]), checks: [Rules({{"found": Never(event: "api.Notify.refused")}})]"#,
            POSTING.trim_end_matches("])")
        ),
    );
    assert_verdict(&result, "queues.jobs.delay = 1s", "rejected", "only postpones");
}

#[test]
#[ignore = "slow"]
fn a_queue_is_repaired_by_extending_its_timeout_before_raising_it() {
    let text = r#"Scenario(
        title: "A job outlasts its visibility timeout",
        protocol: System(
            queues: {"jobs": (visibility_timeout: "500ms")}, externals: {"mail": (operations: {"send": ()})},
            services: {
                "api": (handlers: [(on: Request("post"), do: [Enqueue(queue: "jobs", job: "Mail")])]),
                "worker": (instances: 2, handlers: [(on: Job("jobs", "Mail"), do: [Compute(Uniform("400ms", "700ms")), Call(to: "mail.send")])]),
            },
        ),
        POSTING, checks: [Rules({"once": AtMostOnce(event: "mail.send", per: "post")})], run: (for: "5s", quiet_tail: "3s"),
    )"#;
    let result = why_of_copy(&text.replace("POSTING", POSTING), "--budget 5000 -j 1");
    assert!(recommended_repair(&result).contains("extend = true"), "{result}");
    assert_verdict(
        &result,
        "visibility_timeout = 1s",
        "limit",
        "holds while the handler takes less than 1s",
    );
}

#[test]
#[ignore = "slow"]
fn a_fault_follows_the_step_that_an_outbox_replaces() {
    let result = why(
        POSTS,
        r#"queues: {"jobs": (visibility_timeout: "1s")},"#,
        r#"(on: Request("post"), do: [Sql("INSERT INTO posts VALUES ($post)"), Enqueue(queue: "jobs", job: "Mail")]),
        (on: Job("jobs", "Mail"), do: [Emit("mailed")])"#,
        &format!(
            r#"{POSTING}, checks: [EndToEnd],
            faults: [(id: "kill", when: Before(event: Step("api.post.Enqueue"), nth: 2), do: Crash(node: Actor, down: "200ms"))]"#
        ),
    );
    assert!(
        recommended_repair(&result).ends_with(
            "an outbox for Mail in api.post, and the fault `kill` at the step api.post.end"
        ),
        "{result}"
    );
}

#[test]
#[ignore = "slow"]
fn a_check_and_a_later_write_become_a_conditional_update_in_either_branch() {
    let read = r#"Sql("SELECT c.used AS n FROM coupons c WHERE c.id = 1")"#;
    let write = r#"Sql("UPDATE coupons SET used = $n + 1 WHERE id = 1"), Emit("granted")"#;
    for (actions, condition) in [
        (
            format!(r#"If(when: "$n >= 1", then: [Refuse("spent")]), {write}"#),
            "AND NOT coalesce(used >= 1, false)",
        ),
        (
            format!(r#"If(when: "$n < 1", then: [{write}], else: [Refuse("spent")])"#),
            "AND (used < 1)",
        ),
    ] {
        let result = why(
            "CREATE TABLE coupons (id int PRIMARY KEY, used int); INSERT INTO coupons VALUES (1, 0);",
            "",
            &format!(r#"(on: Request("use"), do: [{read}, {actions}])"#),
            r#"workload: Calls([(to: "api.use", clients: 3, think: "1ms", operations_max: 1, fields: {"coupon": Is(1)})]),
            checks: [Rules({"once": AtMostOnce(event: "granted", per: "coupon")})]"#,
        );
        assert_verdict(&result, "once per coupon", "rejected", "the success of request 1");
        let diff = result["repair"]["diff"].as_str().unwrap_or_default();
        assert!(
            diff.contains(&format!("SET used = used + 1 WHERE id = 1 {condition}")),
            "{result}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_fix_that_depends_on_the_speed_of_a_step_only_makes_the_failure_rarer() {
    let result = why(
        "CREATE TABLE counters (id int PRIMARY KEY, n int); INSERT INTO counters VALUES (1, 0);",
        r#"leases: {"locks": (key: "id", ttl: "3ms")},"#,
        r#"(on: Request("next"), do: [
            Try(attempts: 50, do: [Compute(Fixed("1ms")), Acquire("locks")], on_failure: [Refuse("busy")]),
            Sql("SELECT max(n) AS n FROM counters"), Emit("issued"),
            Sql("UPDATE counters SET n = $n + 1 WHERE id = 1"), Release("locks"),
        ])"#,
        r#"workload: Calls([(to: "api.next", clients: 3, think: "5ms", operations_max: 6, fields: {"id": Is(1)})]),
        checks: [Rules({"unique": AtMostOnce(event: "issued", per: "n")})]"#,
    );
    assert_verdict(&result, "ttl = 30ms", "rarer", "stalls for 50ms");
}

#[test]
#[ignore = "slow"]
fn a_fault_stays_at_its_action_when_a_repair_renames_the_step() {
    let result = why(
        "CREATE TABLE users (uid int PRIMARY KEY);",
        r#"queues: {"jobs": ()},"#,
        r#"(on: Request("join"), do: [
            Sql("INSERT INTO users VALUES ($uid)"), Enqueue(queue: "jobs", job: "Welcome"), Enqueue(queue: "jobs", job: "Index"),
        ]), (on: Job("jobs", "Welcome"), do: []), (on: Job("jobs", "Index"), do: [Emit("indexed")])"#,
        r#"workload: Calls([(to: "api.join", think: "1ms", operations_max: 1, fields: {"uid": Unique})]),
        faults: [(id: "crash", when: Before(event: Step("api.join.Enqueue2"), nth: 1), do: Crash(node: Actor, down: "100ms"))],
        checks: [Rules({"indexed": LeadsTo(after: "users.inserted", any_of: "indexed", per: "uid")})]"#,
    );
    let best = recommended_repair(&result);
    assert!(best.contains("outbox") && !best.contains("Welcome"), "{result}");
}

#[test]
#[ignore = "slow"]
fn a_conditional_update_treats_null_as_its_check_did() {
    let result = why(
        "CREATE TABLE coupons (code int PRIMARY KEY, status text); INSERT INTO coupons VALUES (1, NULL), (2, NULL);",
        "",
        r#"(on: Request("redeem"), do: [
            Sql("SELECT status FROM coupons WHERE code = $code"), If(when: "$status = 'used'", then: [Refuse("used")]),
            Sql("UPDATE coupons SET status = 'used' WHERE code = $code"),
        ])"#,
        r#"workload: Calls([(to: "api.redeem", clients: 5, think: "1ms", operations_max: 1, fields: {"code": Between(1, 2)})]),
        checks: [Rules({"once": AtMostOnce(event: "api.redeem.succeeded", per: "code")})]"#,
    );
    assert_verdict(&result, "a conditional UPDATE", "fixes", "");
}
