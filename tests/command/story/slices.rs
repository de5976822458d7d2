//! Each rule of the slice, with the steps of one small story.
//!
//! The network has a fixed latency, so the order of the steps follows from the scenario.

use super::{assert_story_contains, call, is_result, run_scenario_text, story_of};
use std::{fs, path::Path};

/// Returns a system with one database, the service `app` and a fixed network.
fn system(schema: &str, components: &str, handlers: &str, rest: &str) -> String {
    format!(
        r#"Scenario(
            title: "A slice",
            protocol: System(
                databases: {{"db": (schema: "{schema}")}}, {components}
                services: {{"app": (database: "db", handlers: [{handlers}])}},
            ),
            network: (latency: Fixed("1ms"), client: (latency: Fixed("1ms"))),
            {rest},
            run: (for: "3s"),
        )"#
    )
}

/// Returns a workload with one request for each time in milliseconds and handler.
fn requests(calls: &[(u32, &str)]) -> String {
    let request = |(client, (at, handler)): (u32, &(u32, &str))| {
        format!(
            r#"(at: "{at}ms", client: {client}, ask: Call(to: "app.{handler}", fields: {{"id": 1}}))"#
        )
    };
    format!(
        "workload: Requests([{}])",
        (1..).zip(calls).map(request).collect::<Vec<_>>().join(", ")
    )
}

/// Returns the steps of a screen without their times, each on one line.
fn steps_of(screen: &str) -> Vec<String> {
    let mut steps: Vec<String> = Vec::new();
    for line in screen.lines().take_while(|line| !line.starts_with("setup") && !is_result(line)) {
        let (first, rest) = line.trim_start().split_once(' ').unwrap_or_default();
        match first.strip_suffix('s').is_some_and(|time| time.parse::<f64>().is_ok()) {
            true => steps.push(rest.trim_start().to_owned()),
            false => steps
                .last_mut()
                .into_iter()
                .for_each(|step| *step = [step.trim(), line.trim()].join(" ").trim().into()),
        }
    }
    steps
}

#[track_caller]
fn assert_steps(name: &str, scenario: &str, expected: &[&str]) {
    let story = story_of(&run_scenario_text(1, name, scenario));
    assert_eq!(steps_of(&story), expected, "\n{story}");
}

const COUNTER: &str = "CREATE TABLE t (id int PRIMARY KEY, n int, note int); INSERT INTO t VALUES (1, 0, NULL); \
                       CREATE TABLE themes (id int, colour text); CREATE TABLE uses (id serial PRIMARY KEY);";

#[test]
fn a_write_brings_the_read_that_guards_it_and_the_write_that_this_read_missed() {
    let handler = r#"(on: Request("take"), do: [
        Sql("SELECT n FROM t WHERE id = 1"), Sql("SELECT colour FROM themes"), If(when: "$n > 0", then: [Refuse("gone")]),
        Sql("UPDATE t SET n = n + 1 WHERE id = 1"), Sql("SELECT id AS theme FROM themes"),
    ])"#;
    let rest = requests(&[(10, "take"), (11, "take")])
        + r#", checks: [Rules({"one": Finally(no_rows: "SELECT id FROM t WHERE n > 1")})]"#;
    assert_steps(
        "guard",
        &system(COUNTER, "", handler, &rest),
        &[
            "app1 (take #1) ran SELECT n FROM t WHERE id = 1 → n 0",
            "app1 (take #2) ran SELECT n FROM t WHERE id = 1 → n 0",
            "app1 (take #1) ran UPDATE t SET n = n + 1 WHERE id = 1",
            "app1 (take #2) ran UPDATE t SET n = n + 1 WHERE id = 1",
            "db1 committed an update of t (id 1, n 2 (was 1)) for request #2",
        ],
    );
}

#[test]
fn a_stale_entry_brings_the_reads_of_the_fields_that_are_used_and_no_others() {
    let schema = "CREATE TABLE prices (id int PRIMARY KEY, price int); INSERT INTO prices VALUES (1, 100); \
                  CREATE TABLE sales (id int PRIMARY KEY, discount int); INSERT INTO sales VALUES (1, 20); \
                  CREATE TABLE themes (id int, colour text); INSERT INTO themes VALUES (1, 'red');";
    let handlers = r#"(on: Request("quote"), do: [
        CacheGet(cache: "redis", on_miss: [
            Sql("SELECT price FROM prices WHERE id = $id"), Sql("SELECT colour FROM themes"),
            Sql("SELECT discount FROM sales WHERE id = $id"), Compute("50ms"), CacheFill("redis"),
        ]),
        Let({"total": "$price - $discount"}), Emit("quoted"),
    ]), (on: Request("end_sale"), do: [
        Sql("SELECT colour FROM themes"), Sql("UPDATE sales SET discount = 0 WHERE id = $id"), CacheInvalidate("redis"),
    ])"#;
    let rest = requests(&[(10, "quote"), (35, "end_sale"), (500, "quote")])
        + r#", checks: [Rules({"full": Never(event: (name: "quoted", when: "request = 3 AND total < price"))})]"#;
    let scenario = system(schema, r#"caches: {"redis": (key: "id")},"#, handlers, &rest);
    let steps = steps_of(&story_of(&run_scenario_text(1, "stale_entry", &scenario))).join("\n");
    for step in ["SELECT price", "SELECT discount", "UPDATE sales", "invalidated its entry"] {
        assert!(steps.contains(step), "{step}\n{steps}");
    }
    assert!(!steps.contains("SELECT colour"), "{steps}");
}

#[test]
fn a_race_is_found_behind_the_correct_executions_that_passed_its_value_on() {
    let handler = r#"(on: Request("use"), do: [
        Sql("SELECT n FROM t WHERE id = 1"),
        If(when: "$n < 5", then: [Sql("INSERT INTO uses VALUES ($request)"), Sql("UPDATE t SET n = $n + 1 WHERE id = 1")]),
    ])"#;
    let calls = [10, 11, 100, 200, 300, 400].map(|at| (at, "use"));
    let rest = requests(&calls)
        + r#", checks: [Rules({"cap": Always(no_rows: "SELECT 1 FROM uses HAVING count(*) > 5")})]"#;
    assert_steps(
        "earlier",
        &system(COUNTER, "", handler, &rest),
        &[
            "app1 (use #1) ran SELECT n FROM t WHERE id = 1 → n 0",
            "app1 (use #2) ran SELECT n FROM t WHERE id = 1 → n 0",
            "app1 (use #1) ran UPDATE t SET n = 0 + 1 WHERE id = 1",
            "app1 (use #2) ran UPDATE t SET n = 0 + 1 WHERE id = 1",
            "app1 (use #5) ran SELECT n FROM t WHERE id = 1 → n 3",
            "app1 (use #5) ran INSERT INTO uses VALUES (5)",
            "db1 committed an insert into uses (id 5) for request #5",
            "app1 (use #6) ran SELECT n FROM t WHERE id = 1 → n 4",
            "app1 (use #6) ran INSERT INTO uses VALUES (6)",
            "db1 committed an insert into uses (id 6) for request #6, leaving 6 written rows",
        ],
    );
}

#[test]
fn a_column_named_request_stays_among_the_values_of_its_row() {
    let schema = "CREATE TABLE t (id int PRIMARY KEY, request int)";
    let handler = r#"(on: Request("add"), do: [Sql("INSERT INTO t VALUES (1, 7)")])"#;
    let rest = requests(&[(10, "add")])
        + r#", checks: [Rules({"empty": Always(no_rows: "SELECT id FROM t")})]"#;
    let story = story_of(&run_scenario_text(1, "rule_column", &system(schema, "", handler, &rest)));
    assert!(story.contains("db1 committed an insert into t (id 1, request 7)"), "{story}");
}

#[test]
#[ignore = "slow"]
fn the_last_row_of_an_aggregate_tells_the_size_and_the_values_of_its_group() {
    let schema = "CREATE TABLE b (id serial PRIMARY KEY, room int, n int);";
    let handlers = r#"(on: Request("book"), do: [Sql("INSERT INTO b (room, n) VALUES (7, $request)")]),
        (on: Request("other"), do: [Sql("INSERT INTO b (room, n) VALUES (8, 1)")]),
        (on: Request("cancel"), do: [Sql("DELETE FROM b WHERE room = 7")])"#;
    let names = ["book", "cancel", "other", "book", "book", "book"];
    let calls: Vec<(u32, &str)> = (100..).step_by(100).zip(names).collect();
    for (condition, end) in [
        ("count(*) > 1", "request #5"),
        ("count(*) > 2", "request #6, leaving 3 written rows with room 7"),
        ("sum(n) > 14", "request #6, leaving 3 written rows with room 7 (n 4, 5, 6)"),
    ] {
        let rule = format!("SELECT room FROM b GROUP BY room HAVING {condition}");
        let rest = format!(
            r#"{}, checks: [Rules({{"cap": Always(no_rows: "{rule}")}})]"#,
            requests(&calls)
        );
        let story = story_of(&run_scenario_text(1, "group", &system(schema, "", handlers, &rest)));
        assert!(steps_of(&story).last().is_some_and(|step| step.ends_with(end)), "{story}");
    }
}

#[test]
fn a_cited_row_brings_the_write_of_the_column_that_the_rule_reads_and_the_crash_after_it() {
    let handler = r#"(on: Request("hit"), do: [
        Sql("INSERT INTO t VALUES (2, 1, NULL) ON CONFLICT (id) DO UPDATE SET n = t.n + 1 RETURNING n"),
        If(when: "$n = 1", then: [Sql("UPDATE t SET note = 60 WHERE id = 2")]),
    ])"#;
    let rest = requests(&[(10, "hit"), (1_000, "hit"), (1_100, "hit")])
        + r#", faults: [(id: "kill", when: Before(event: Step("app.hit.If")), do: Crash(node: Actor, down: "100ms"))],
        checks: [Rules({"noted": Finally(no_rows: "SELECT id FROM t WHERE id = 2 AND note IS NULL")})]"#;
    assert_steps(
        "column",
        &system(COUNTER, "", handler, &rest),
        &[
            "app1 (hit #1) ran INSERT INTO t VALUES (2, 1, NULL) ON CONFLICT (id) DO UPDATE SET n = t.n + 1 RETURNING n → n 1",
            "✖ app1 crashed and was down for 100ms",
            "∅ app1 (hit #1) never finished",
            "client2 asked gateway to run app.hit (id 1) (#2) → succeeded at 1.007s",
            "db1 committed an update of t (id 2, n 3 (was 2)) for request #3",
        ],
    );
}

#[test]
fn a_cache_hit_brings_the_fill_and_the_read_behind_it() {
    let handlers = r#"
        (on: Request("get"), do: [CacheGet(cache: "redis", on_miss: [Sql("SELECT n FROM t WHERE id = $id"), CacheFill("redis")])]),
        (on: Request("set"), do: [Transaction([Sql("UPDATE t SET n = 1 WHERE id = $id"), CacheInvalidate("redis"), Compute(Fixed("50ms"))])])"#;
    let rest = requests(&[(10, "set"), (30, "get"), (2_000, "get")])
        + r#", checks: [Rules({"fresh": Never(event: (name: "redis.hit", when: "n = 0"))})]"#;
    assert_steps(
        "fill",
        &system(COUNTER, r#"caches: {"redis": (key: "id")},"#, handlers, &rest),
        &[
            "app1 (set #1) ran UPDATE t SET n = 1 WHERE id = 1",
            "app1 (set #1) invalidated its entry in redis",
            "app1 (get #2) read redis → miss",
            "app1 (get #2) ran SELECT n FROM t WHERE id = 1 → n 0",
            "app1 (get #2) sent its result to redis",
            "db1 committed an update of t (id 1, n 1 (was 0)) for request #1",
            "app1 (get #3) read redis → n 0",
            "redis1 recorded redis.hit (id 1, n 0, request 3)",
        ],
    );
}

#[test]
fn a_write_that_replaces_the_value_of_a_later_request_brings_that_write() {
    let handlers = r#"
        (on: Request("slow"), do: [Compute(Fixed("50ms")), Sql("UPDATE t SET n = 1 WHERE id = 1")]),
        (on: Request("fast"), do: [Sql("UPDATE t SET n = 2 WHERE id = 1")]),
        (on: Request("note"), do: [Sql("UPDATE t SET note = 7 WHERE id = 1")])"#;
    let rest = requests(&[(10, "slow"), (20, "fast"), (40, "note")])
        + r#", checks: [Rules({"latest": Finally(no_rows: "SELECT id FROM t WHERE n <> 2")})]"#;
    assert_steps(
        "replaced",
        &system(COUNTER, "", handlers, &rest),
        &[
            "app1 (fast #2) ran UPDATE t SET n = 2 WHERE id = 1",
            "client3 asked gateway to run app.note (id 1) (#3) → succeeded at 0.047s",
            "app1 (slow #1) ran UPDATE t SET n = 1 WHERE id = 1",
            "db1 committed an update of t (id 1, n 1 (was 2)) for request #1",
        ],
    );
}

#[test]
fn a_run_with_two_faults_tells_both_and_the_job_that_its_crash_loses() {
    let handlers = r#"(on: Request("go"), do: [Enqueue(queue: "jobs", job: "Work")]),
        (on: Job("jobs", "Work"), do: [Compute(Fixed("300ms")), Emit("worked")])"#;
    let rest = requests(&[(500, "go")])
        + r#", faults: [
            (id: "disk", when: At("100ms"), do: BadDisk(node: Node("app1"), how: Lies, for: "1s")),
            (id: "kill", when: At("600ms"), do: Crash(node: Node("app1"), down: "100ms")),
        ], checks: [Rules({"done": LeadsTo(after: "jobs.Work", any_of: "worked", per: "id")})]"#;
    assert_steps(
        "disk",
        &system(COUNTER, r#"queues: {"jobs": (preset: Sidekiq)},"#, handlers, &rest),
        &[
            "app1 (go #1) published Work to jobs",
            "jobs1 stored jobs.Work (id 1, request 1)",
            "app1 (Work #1) received the job (id 1) and acknowledged it at once",
            "✖ app1 crashed and was down for 100ms",
            "∅ app1 (Work #1) never finished",
            "✖ app1's disk acknowledged a sync of 1 record of its log without persisting it",
            "∅ the workers of jobs never finished handling Work",
        ],
    );
}

#[test]
fn follow_shows_each_update_with_the_column_that_it_changed() {
    let schema = "CREATE TABLE jobs (id int PRIMARY KEY, a int, b int, status text, c int); INSERT INTO jobs VALUES (7, 0, 0, 'todo', 0);";
    let handler = r#"(on: Request("go"), do: [
        Sql("UPDATE jobs SET status = 'doing'"), Sql("UPDATE jobs SET status = 'todo'"), Sql("UPDATE jobs SET status = 'failed'"),
    ])"#;
    let rest = requests(&[(10, "go")])
        + r#", checks: [Rules({"sane": Always(no_rows: "SELECT id FROM jobs WHERE a < 0")})]"#;
    fs::write(
        Path::new(env!("CARGO_TARGET_TMPDIR")).join("story_columns.ron"),
        system(schema, "", handler, &rest),
    )
    .unwrap();
    let update =
        |change| format!("db1 committed an update of jobs (id 7, status {change}) for request #1");
    let expected = ["doing (was todo)", "todo (was doing)", "failed (was todo)"].map(update);
    assert_eq!(steps_of(&call(0, "run ../story_columns.ron --follow id=7")), expected);
}

#[test]
#[ignore = "slow"]
fn a_fixed_protocol_shows_the_poll_timeout_or_election_that_decided() {
    assert_story_contains(
        "cdc/polling_misses_late_commits",
        &["with updated_at 0.643s", "after 0.649s", "without key 1"],
    );
    assert_story_contains(
        "data_sync/polling_by_timestamp",
        &["deleted key 0", "answered a poll", "without key 0"],
    );
    assert_story_contains(
        "cdc/rename_by_new_key",
        &["the change of key 2 to key 19 only in the partition of key 19"],
    );
    assert_story_contains(
        "raft/figure_8",
        &["leader of term 2", "leader of term 3", "leader of term 4"],
    );
    assert_story_contains("idempotency_key/keys_in_memory", &["was lost", "timer Timeout fired"]);
    assert_story_contains("idempotency_key/late_packet", &["which front1 had sent at 0.012s"]);
    assert_story_contains(
        "wal/a_write_that_comes_again",
        &["p received the request (o1) from client1 again"],
    );
    assert_story_contains(
        "retry_storm/retries_in_three_layers",
        &["timed out on a call, and retried it"],
    );
}

#[test]
fn the_writes_of_a_cycle_are_listed_in_the_order_of_their_commits() {
    let scenario = r#"Scenario(
        title: "Locks are released at the vote",
        protocol: TwoPhaseCommit(participants: 2),
        network: (latency: Uniform("1ms", "10ms")),
        workload: Transfers(clients: 4, rate: "50/s", accounts: 4, amount_max: 3, until: "300ms"),
        ablate: ["HoldLocks"],
        checks: [Isolation(level: Serializable)],
        run: (for: "1s"),
    )"#;
    let story = story_of(&run_scenario_text(1, "cycle", scenario));
    let (headline, steps) =
        (story.split_whitespace().collect::<Vec<_>>().join(" "), steps_of(&story));
    let position = |key: &str, txn: &str| {
        let is_write = |step: &String| {
            step.contains(&format!("changed key {key} ")) && step.contains(&format!(" in {txn},"))
        };
        steps
            .iter()
            .position(is_write)
            .unwrap_or_else(|| panic!("no write of key {key} in {txn}:\n{story}"))
    };
    let words: Vec<&str> = headline.split(' ').collect();
    let claims: Vec<_> =
        words.windows(8).filter(|claim| claim[1] == "wrote" && claim[6] == "after").collect();
    assert_eq!(claims.len(), 3, "{story}");
    for claim in claims {
        assert!(position(claim[5], claim[7]) < position(claim[5], claim[0]), "{claim:?}\n{story}");
    }
}

#[test]
#[ignore = "slow"]
fn the_terminal_and_the_report_lead_with_the_same_property() {
    let line = r#"run data_sync/polling_by_timestamp --set expect=ViolatesAll(["copy.converges",".."]) --report=leading.html"#;
    assert!(call(0, line).contains("VIOLATED  copy.converges"));
    let page =
        fs::read_to_string(Path::new(env!("CARGO_TARGET_TMPDIR")).join("story/leading.html"))
            .unwrap();
    assert!(page.contains("<strong>✗ copy.converges</strong>"));
}
