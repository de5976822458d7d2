//! A finding names its pattern and its repair, and `race` reaches retries and delayed jobs.
//!
//! Each test races a small model, and reads the screen or the JSON of its findings.

use super::{BANK, Model, assert_says, failures, json, output};

const COUNTER: &str = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0);";

fn request(name: &str, actions: &str) -> String {
    format!(r#"(on: Request("{name}"), do: [{actions}]),"#)
}

/// Returns the screen of one schedule.
fn screen(name: &str, model: Model<'_>, schedule: &str) -> String {
    output(&format!("splitbrain race {} --schedule {schedule}", model.save(name)), 1)
}

#[test]
fn two_equal_new_rows_are_one_finding() {
    let schema = "CREATE TABLE t (id serial PRIMARY KEY, n int);";
    let actions = r#"Sql("UPDATE t SET n = n + 1"), If(when: "$rows = 0", then: [Sql("INSERT INTO t (n) VALUES (1)")])"#;
    let model = Model { schema, handlers: &request("act", actions), more: "" };
    let text = screen("equal_rows", model, "1,1@app.act:1:1");
    assert_says(&text, &["check before an insert: t.n", "act #2 inserts n 1", "unique constraint"]);
}

#[test]
#[ignore = "slow"]
fn a_text_is_never_taken_for_a_mask() {
    let schema = "CREATE TABLE t (id int PRIMARY KEY, body text); INSERT INTO t VALUES (1, '');";
    let actions = r#"Sql("SELECT body FROM t"), Sql("UPDATE t SET body = $body || '…'")"#;
    let model = Model { schema, handlers: &request("act", actions), more: "" };
    let text = screen("ellipsis", model, "1,1@app.act:1:1");
    assert_says(&text, &["t.body (id 1) is …, but one at a time it is ……", "reads body ''"]);
}

#[test]
#[ignore = "slow"]
fn the_shipped_races_have_their_patterns() {
    for (name, pattern) in [
        ("lost_deposit", "lost update"),
        ("check_then_insert", "check before an insert"),
        ("write_skew", "write skew"),
        ("job_before_commit", "effect before its commit"),
        ("retry_job", "effect done twice"),
        ("opposite_transfers", "deadlock"),
        ("serializable_no_retry", "serialization failure"),
    ] {
        let report = json(&format!("splitbrain race system/{name} --set 'checks=[]' --budget 70"));
        assert_eq!(report["findings"][0]["pattern"], pattern, "{report}");
    }
}

#[test]
#[ignore = "slow"]
fn the_findings_of_one_schedule_are_told_once_with_the_rows_first() {
    let text = output("splitbrain race system/job_before_commit --set 'checks=[]' --budget 30", 1);
    assert_eq!(text.matches("VIOLATED").count(), 1, "{text}");
    assert_says(&text, &["[serial] also effect before its commit: Welcome #1", "FAIL 1 finding"]);
}

#[test]
#[ignore = "slow"]
fn a_retry_is_held_for_a_third_request() {
    let attempt = r#"Sql("SELECT n FROM t"), Sql("UPDATE t SET n = $n + 1 WHERE n = $n")"#;
    let unguarded = attempt.replace(" WHERE n = $n", "");
    let guarded = format!(r#"{attempt}, If(when: "$rows = 0", then: [Refuse("busy")])"#);
    for (name, retry, expected) in
        [("unguarded_retry", unguarded, &["serial: t.n"][..]), ("guarded_retry", guarded, &[])]
    {
        let actions = format!(r#"{attempt}, If(when: "$rows = 0", then: [{retry}])"#);
        let report =
            Model { schema: COUNTER, handlers: &request("act", &actions), more: "" }.race(name);
        assert_eq!(failures(&report), expected, "{report}");
    }
}

#[test]
#[ignore = "slow"]
fn a_delayed_job_may_run_anywhere_after_its_sender() {
    let hold = r#"Sql("UPDATE t SET n = 1 WHERE n = 0"),
        If(when: "$rows = 1", then: [Enqueue(queue: "jobs", job: "Expire", after: "24h")])"#;
    let pay =
        r#"Sql("UPDATE t SET n = 2 WHERE n = 1"), If(when: "$rows = 1", then: [Emit("Paid")])"#;
    let is_due = "n = 1 AND now() > '2026-01-02'";
    let atomic = format!(r#"Sql("UPDATE t SET n = 3 WHERE {is_due}")"#);
    let split = format!(
        r#"Sql("SELECT n FROM t WHERE {is_due}"), If(when: "$rows = 1", then: [Sql("UPDATE t SET n = 3")])"#
    );
    for (name, expire, verdict) in
        [("atomic_expiry", atomic, "holds"), ("split_expiry", split, "failed")]
    {
        let job = format!(r#"(on: Job("jobs", "Expire"), do: [{expire}])"#);
        let handlers = &(request("act", hold) + &request("other", pay) + &job);
        let more = r#"queues: {"jobs": ()}, race: (crashes: Off)"#;
        let file = Model { schema: COUNTER, handlers, more }.save(name);
        let report = json(&format!("splitbrain race {file} --budget 400"));
        assert_eq!(report["verdict"], verdict, "{report}");
    }
}

#[test]
#[ignore = "slow"]
fn a_request_that_runs_once_does_not_meet_its_copy() {
    let actions =
        r#"Sql("SELECT n FROM t WHERE id = $k"), Sql("UPDATE t SET n = $n + 1 WHERE id = $k")"#;
    let schema = &format!("{COUNTER} INSERT INTO t VALUES (2, 0);");
    let model = Model { schema, handlers: &request("act", actions), more: "" };
    assert_eq!(failures(&model.race("copies")), ["serial: t.n"]);

    let report = Model { more: r#"race: (once: ["app.act"])"#, ..model }.race("once");
    assert_eq!(report["verdict"], "holds", "{report}");

    let misspelled = Model { more: r#"race: (once: ["app.ac"])"#, ..BANK }.save("once_unknown");
    assert_says(&output(&format!("splitbrain race {misspelled}"), 2), &["app.act"]);
}

#[test]
#[ignore = "slow"]
fn a_pass_says_that_no_standby_has_lagged() {
    let actions = r#"Sql("UPDATE t SET n = n + 1"), OnStandby([Sql("SELECT n FROM t")])"#;
    let file =
        Model { schema: COUNTER, handlers: &request("act", actions), more: "" }.save("standby");
    let line =
        format!("splitbrain race {file} --budget 100 --set protocol.databases.db.standbys=1");
    assert_says(&output(&line, 0), &["unchecked the reads of a standby that lags"]);
}
