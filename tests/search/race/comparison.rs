//! The comparison with serial orders masks what is generated, and nothing else.
//!
//! Each test has a system that must pass, and one that differs from it by a race.

use super::{Model, failures};

#[track_caller]
fn assert_finds(name: &str, model: Model<'_>, expected: &[&str]) {
    let report = model.race(name);
    assert_eq!(failures(&report), expected, "{report}");
    assert_eq!(report["verdict"], if expected.is_empty() { "holds" } else { "failed" }, "{report}");
}

fn handler(actions: &str) -> String {
    format!(r#"(on: Request("act"), do: [{actions}])"#)
}

#[test]
#[ignore = "slow"]
fn a_foreign_key_is_compared_by_the_row_that_it_names() {
    let schema = "CREATE TABLE threads (id serial PRIMARY KEY, k int, made timestamptz DEFAULT now());
        CREATE TABLE posts (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), k int, thread int REFERENCES threads);";
    let own = handler(
        r#"Sql("INSERT INTO threads (k) VALUES ($k) RETURNING id"), Sql("INSERT INTO posts (k, thread) VALUES ($k, $id)")"#,
    );
    assert_finds("own_thread", Model { schema, handlers: &own, more: "" }, &[]);

    let latest = own.replace("VALUES ($k, $id)", "SELECT $k, max(id) FROM threads");
    assert_finds(
        "latest_thread",
        Model { schema, handlers: &latest, more: "" },
        &["serial: posts.thread"],
    );
}

#[test]
#[ignore = "slow"]
fn an_id_without_a_foreign_key_is_masked_too() {
    let schema = "CREATE TABLE orders (id serial PRIMARY KEY, k int); CREATE TABLE log (id serial, k int, order_id int);";
    let handlers = &handler(
        r#"Sql("SELECT count(*) FROM log"), Try(do: [Transaction([Sql("INSERT INTO orders (k) VALUES (0)"), Refuse("no")])]),
        Sql("INSERT INTO orders (k) VALUES ($k) RETURNING id"), Sql("INSERT INTO log (k, order_id) VALUES ($k, $id)")"#,
    );
    assert_finds("undeclared_reference", Model { schema, handlers, more: "" }, &[]);
}

#[test]
#[ignore = "slow"]
fn a_time_is_masked_only_if_it_depends_on_the_clock() {
    let schema = "CREATE TABLE loans (id int PRIMARY KEY, due timestamptz, seen timestamptz);
        INSERT INTO loans VALUES (1, '2040-01-01', NULL);";
    let atomic = handler(
        r#"Sql("SELECT due FROM loans"), Sql("UPDATE loans SET due = due + interval '7 days', seen = now()")"#,
    );
    assert_finds("atomic_renewal", Model { schema, handlers: &atomic, more: "" }, &[]);

    let lost = atomic.replace("= due +", "= $due::timestamptz +");
    assert_finds(
        "lost_renewal",
        Model { schema, handlers: &lost, more: "" },
        &["serial: loans.due"],
    );
    assert_finds(
        "ignored_renewal",
        Model { schema, handlers: &lost, more: r#"race: (ignore: ["loans.due"])"# },
        &[],
    );
}

#[test]
#[ignore = "slow"]
fn two_refusals_must_still_count_twice() {
    let schema =
        "CREATE TABLE cards (id int PRIMARY KEY, declines int); INSERT INTO cards VALUES (1, 0);";
    let lost = handler(
        r#"Sql("SELECT declines FROM cards"), Sql("UPDATE cards SET declines = $declines + 1"), Refuse("declined")"#,
    );
    assert_finds(
        "lost_decline",
        Model { schema, handlers: &lost, more: "" },
        &["serial: cards.declines"],
    );
}

#[test]
#[ignore = "slow"]
fn a_refusal_that_only_a_race_gives_may_leave_its_request_out() {
    let schema = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0);";
    let optimistic = handler(
        r#"Sql("SELECT n FROM t"), Sql("UPDATE t SET n = $n + 1 WHERE n = $n"), If(when: "$rows = 0", then: [Refuse("busy")])"#,
    );
    assert_finds("optimistic", Model { schema, handlers: &optimistic, more: "" }, &[]);

    let silent = optimistic.replace(r#"Refuse("busy")"#, "");
    assert_finds(
        "silent_conflict",
        Model { schema, handlers: &silent, more: "" },
        &["serial: t.n"],
    );
}

#[test]
fn a_charge_counts_unless_it_is_refunded() {
    let schema = "CREATE TABLE seats (id int PRIMARY KEY, taken boolean); INSERT INTO seats VALUES (1, false);";
    let more = r#"externals: {"psp": (operations: {"charge": (), "refund": (undoes: "charge")}, idempotency_keys: "24h")}"#;
    let refund = r#"Call(to: "psp.refund", idempotency_key: "request"),"#;
    let refunds = handler(&format!(
        r#"Sql("SELECT taken FROM seats"), If(when: "$taken", then: [Refuse("taken")]),
        Call(to: "psp.charge", idempotency_key: "request"), Sql("UPDATE seats SET taken = true WHERE NOT taken"),
        If(when: "$rows = 0", then: [{refund} Refuse("taken")])"#
    ));
    assert_finds("refunded", Model { schema, handlers: &refunds, more }, &[]);

    let keeps = refunds.replace(refund, "");
    assert_finds("not_refunded", Model { schema, handlers: &keeps, more }, &["serial: psp.charge"]);
}

#[test]
#[ignore = "slow"]
fn a_reader_must_not_see_half_of_a_request() {
    let schema = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 5), (2, 5);";
    let steps =
        r#"Sql("UPDATE t SET n = n - 1 WHERE id = 1"), Sql("UPDATE t SET n = n + 1 WHERE id = 2")"#;
    let reader = r#"(on: Request("other"), do: [Sql("SELECT sum(n) AS total FROM t")])"#;
    let atomic = format!("{}, {reader}", handler(&format!("Transaction([{steps}])")));
    assert_finds("whole_read", Model { schema, handlers: &atomic, more: "" }, &[]);

    let split = format!("{}, {reader}", handler(steps));
    assert_finds(
        "half_read",
        Model { schema, handlers: &split, more: "" },
        &["serial: app.other.total"],
    );
}
