//! SQL, pollers, background tasks, jobs and webhooks in Python services.
//!
//! ```text
//!   statements.py: a handler asserts its results ──▶ checked      poller.py ──crash──▶ starts again
//! ```

use super::{Project, fixture};
use crate::programs::assert_contains;

/// A system with one handler in Python, which gets one request.
const SMALL: &str = r#"Scenario(
    title: "t",
    protocol: System(
        databases: {"db": (preset: PostgreSql, schema: "CREATE TABLE t (id int PRIMARY KEY)")},
        externals: {"psp": (operations: {"charge": ()})},
        leases: {"locks": (key: "id", ttl: "300ms", renew: true)},
        services: {"app": (database: "db", handlers: [
            (on: Request("go"), do: [Program(calls: ["psp.charge"], emits: ["checked"], steps: ["here"])]),
        ])},
    ),
    workload: Calls([(to: "app.go", rate: "100/s", operations_max: 1)]),
    checks: [Rules({"checked": LeadsTo(after: "app.go.started", any_of: "checked")})],
    run: (for: "20s"),
)"#;

/// Creates a project with the program and the scenario of this name in `tests/python/services`.
fn project(folder: &str, name: &str) -> Project {
    let project = Project::new(folder, &[]);
    project.folder.write("node.py", &fixture(&format!("services/{name}.py")));
    project.folder.write("s.ron", &fixture(&format!("services/{name}.ron")));
    project
}

fn edit_scenario(project: &Project, old: &str, new: &str) {
    let scenario = project.folder.read("s.ron");
    assert!(scenario.contains(old), "{old}");
    project.folder.write("s.ron", &scenario.replace(old, new));
}

/// Creates a project with the scenario `SMALL`.
fn small_project(folder: &str) -> Project {
    let project = Project::new(folder, &[]);
    project.folder.write("s.ron", SMALL);
    project
}

/// Writes the handler `app.go`, which emits `checked` after `body`.
fn write_handler(project: &Project, body: &str) {
    let head = "import asyncio, decimal\nfrom splitbrain.service import *\n\
                @handler('app.go')\nasync def go(ctx):";
    let body = body.replace('\n', "\n    ");
    project
        .folder
        .write("node.py", &format!("{head}\n    {body}\n    ctx.emit('checked')\nmain()"));
}

/// Runs one request handler of `statements.py`, and asserts that it runs to completion.
fn check(handler: &str) {
    let project = project(&format!("sql_{handler}"), "statements");
    let call = format!(r#"to: "bank.{handler}", operations_max: 1,"#);
    edit_scenario(&project, r#"to: "bank.deposit","#, &call);
    let rule = format!(r#"LeadsTo(after: "bank.{handler}.started", any_of: "checked"), //"#);
    edit_scenario(&project, "Finally(", &rule);
    edit_scenario(&project, "services:", r#"intended: ["bank.errors.Program"], services:"#);
    assert_contains(&project.expect(0, "run s.ron -v"), &["checked: 1 event"]);
}

#[test]
#[ignore = "needs Python"]
fn omitting_select_for_update_causes_a_lost_update() {
    let project = project("sql_lost_update", "statements");
    project.expect(0, "sweep s.ron -n 2");
    project.replace("id = 1 FOR UPDATE", "id = 1");
    assert_contains(&project.expect(1, "sweep s.ron -n 2"), &["VIOLATED rules.no_lost_update"]);
}

#[test]
#[ignore = "needs Python"]
fn parameters_rows_and_fields_keep_their_types() {
    check("types");
}

#[test]
#[ignore = "needs Python"]
fn an_error_has_its_sqlstate_and_an_exception_rolls_back() {
    check("errors");
}

#[test]
#[ignore = "needs Python"]
fn each_isolation_level_permits_the_expected_anomalies() {
    check("isolation");
}

#[test]
#[ignore = "needs Python"]
fn a_nested_transaction_undoes_only_its_own_writes_and_a_standby_shows_the_rest() {
    let project = small_project("sql_savepoints");
    edit_scenario(&project, "preset: PostgreSql,", "preset: PostgreSql, standbys: 1,");
    edit_scenario(&project, "services:", r#"intended: ["app.go.Program"], services:"#);
    write_handler(
        &project,
        "async with ctx.transaction():
    for first, second in [(1, 2), (3, 1), (4, 5)]:
        try:
            async with ctx.transaction():
                await ctx.execute('INSERT INTO t VALUES ($1)', first)
                await ctx.execute('INSERT INTO t VALUES ($1)', second)
        except Refused as error:
            assert (first, error.sqlstate) == (3, '23505')
await asyncio.sleep(1)
async with ctx.transaction(standby=True):
    rows = await ctx.fetch('SELECT id FROM t ORDER BY id')
assert [row['id'] for row in rows] == [1, 2, 4, 5], rows",
    );
    assert_contains(
        &project.expect(0, "run s.ron --trace -v"),
        &["checked: 1 event", "app1 → db2"],
    );
}

#[test]
#[ignore = "needs Python"]
fn a_standby_refuses_a_serializable_transaction() {
    let project = small_project("sql_standby_level");
    let read = |level: &str| {
        let begin = format!("async with ctx.transaction(standby=True, isolation={level}):");
        write_handler(&project, &format!("{begin} await ctx.fetch('SELECT id FROM t')"));
    };
    let refusal = ["a standby cannot run a serializable transaction"];
    read("'serializable'");
    assert_contains(&project.expect(1, "run s.ron"), &refusal);
    let database = "preset: PostgreSql, standbys: 1, isolation: Serializable,";
    edit_scenario(&project, "preset: PostgreSql,", database);
    edit_scenario(&project, "services:", r#"intended: ["app.go.Program"], services:"#);
    read("None");
    assert_contains(&project.expect(1, "run s.ron"), &refusal);
    read("'repeatable read'");
    project.expect(0, "run s.ron");
}

#[test]
#[ignore = "needs Python"]
fn a_cancelled_transaction_frees_its_locks() {
    check("cancellation");
}

#[test]
#[ignore = "needs Python"]
fn an_outbox_event_commits_with_its_transaction() {
    check("outbox");
}

#[test]
#[ignore = "needs Python"]
fn a_background_task_continues_after_its_handler_returns() {
    check("background");
}

#[test]
#[ignore = "slow, and needs Python"]
fn unsupported_sql_fails_the_seed_even_if_the_error_is_caught() {
    let project = small_project("sql_unsupported");
    for (code, message) in [
        ("await ctx.execute('SELECT $1', 1.5)", "$1 has the unsupported type float"),
        ("await ctx.execute('SELECT $1', decimal.Decimal('NaN'))", "`$1` is out of range"),
        ("await ctx.execute('SELECT 1 EXCEPT SELECT 2')", "EXCEPT is not supported"),
        ("await ctx.execute('SELECT di FROM t')", "there is no column `di`"),
        ("await ctx.execute('SELECT $id', 1)", "number the parameters"),
        ("await ctx.execute('SELECT $2', 1)", "`$2` has no value"),
        ("await ctx.execute('SELECT $2', 1, 2)", "more values than parameters"),
        ("await ctx.execute('BEGIN')", "async with ctx.transaction()"),
        ("await ctx.execute('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE')", "has no effect"),
        ("await ctx.execute('SELECT now()::varchar(6)')", "is not supported"),
        ("ctx.transaction(isolation='snapshot')", "unknown isolation level 'snapshot'"),
        ("await ctx.execute('SAVEPOINT a')", "a savepoint needs a transaction"),
        (
            "async with ctx.transaction(), ctx.transaction(isolation='serializable'): pass",
            "takes no isolation",
        ),
        (
            "async with ctx.transaction(standby=True): await ctx.execute('DELETE FROM t')",
            "a standby cannot write",
        ),
    ] {
        write_handler(&project, &format!("try:\n    {code}\nexcept BaseException: pass"));
        assert_contains(&project.expect(1, "run s.ron"), &["the program failed", message]);
    }
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_sqlstate_of_a_connection_reset_shows_if_the_commit_outcome_is_unknown() {
    let project = small_project("sql_reset");
    let cut = r#"faults: [(id: "f", when: Before(event: Step("app.go.here")),
        do: Cut(groups: [Nodes(["db1"]), Rest], for: "15s"))], run:"#;
    edit_scenario(&project, "run:", cut);
    for (last, kind, sqlstate) in [
        ("pass", "OutcomeUnknown", "08007"),
        ("await ctx.execute('SELECT 1')", "Conflict", "08006"),
    ] {
        let body = format!(
            "try:\n    async with ctx.transaction():\n        \
             await ctx.execute('INSERT INTO t VALUES (1)'); ctx.step('here'); {last}\n\
             except {kind} as error: assert error.sqlstate == '{sqlstate}'\nelse: assert False"
        );
        write_handler(&project, &body);
        project.expect(0, "run s.ron");
    }
}

#[test]
#[ignore = "slow, and needs Python"]
fn a_poller_restarts_after_a_crash_and_does_not_occupy_a_worker() {
    let project = project("poller_crash", "poller");
    project.expect(0, "sweep s.ron -n 2");
    edit_scenario(
        &project,
        "Rules({",
        r#"Rules({"once": AtMostOnce(event: "shop.mailer.started"),"#,
    );
    assert_contains(
        &project.expect(1, "run s.ron"),
        &["VIOLATED rules.once", "shop.mailer.started"],
    );
}

#[test]
#[ignore = "needs Python"]
fn an_exception_that_ends_a_poller_fails_the_seed() {
    let project = project("poller_exception", "poller");
    project.replace("await asyncio.sleep(0.05)", "raise Conflict");
    assert_contains(&project.expect(1, "run s.ron"), &["Conflict: conflict (in mailer)"]);
    edit_scenario(&project, r#"["claimed"])"#, r#"["claimed"]), Reply"#);
    assert_contains(&project.expect(2, "run s.ron"), &["a `Boot` handler must be one `Program`"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn only_a_running_handler_renews_a_lease() {
    let project = small_project("poller_lease");
    write_handler(
        &project,
        "asyncio.create_task(ctx.leases('locks').acquire(1))\nawait asyncio.sleep(0)",
    );
    project.expect(0, "run s.ron");
    let late = "async def late(): await asyncio.sleep(1); await ctx.leases('locks').acquire(1)";
    write_handler(&project, &format!("{late}\nasyncio.create_task(late())"));
    assert_contains(&project.expect(1, "run s.ron"), &["after its handler has ended"]);

    edit_scenario(&project, "handlers: [", r#"handlers: [(on: Request("other"), do: []),"#);
    edit_scenario(&project, r#"Request("go")"#, r#"Boot("go")"#);
    edit_scenario(&project, r#"to: "app.go""#, r#"to: "app.other""#);
    edit_scenario(&project, r#"any_of: "checked""#, r#"any_of: "locks.renewed""#);
    write_handler(&project, "await ctx.leases('locks').acquire(1); await asyncio.sleep(1)");
    project.expect(0, "run s.ron");
}

#[test]
#[ignore = "slow, and needs Python"]
fn a_lost_commit_makes_only_the_calls_of_the_same_polling_iteration_orphans() {
    let project = small_project("poller_failover");
    let standby = r#"standbys: 1, replication: Asynchronous, failover: After("500ms"), schema:"#;
    let cut = r#"faults: [(id: "f", when: Before(event: Step("app.go.here")),
        do: Cut(groups: [Nodes(["db1", "app1", "psp1"]), Rest], for: "3s"))], run:"#;
    edit_scenario(&project, "preset: PostgreSql, schema:", standby);
    edit_scenario(&project, "run:", cut);
    edit_scenario(&project, "checks: [", r#"checks: [EndToEnd(only: ["no_orphans"]),"#);
    edit_scenario(&project, "handlers: [", r#"handlers: [(on: Request("other"), do: []),"#);
    edit_scenario(&project, r#"Request("go")"#, r#"Boot("go")"#);
    edit_scenario(&project, r#"to: "app.go""#, r#"to: "app.other""#);
    let lose = "await asyncio.sleep(1); ctx.step('here')\n\
                await ctx.execute('INSERT INTO t VALUES (1)'); await asyncio.sleep(6)";
    let write = "await ctx.execute('INSERT INTO t VALUES (2)')";
    write_handler(&project, &format!("{lose}\nawait ctx.call('psp.charge')"));
    assert_contains(
        &project.expect(1, "run s.ron"),
        &["VIOLATED end_to_end.no_orphans", "psp.charge"],
    );
    let probe = "await ctx.fetch('SELECT 1')";
    write_handler(&project, &format!("{lose}\n{probe}\n{write}\nawait ctx.call('psp.charge')"));
    project.expect(0, "run s.ron");
}

#[test]
#[ignore = "needs Python"]
fn a_webhook_enqueues_a_delayed_job_which_is_retried() {
    let project = project("python_jobs", "jobs");
    project.expect(0, "run s.ron");
    project.replace(", after=DELAY", "");
    assert_contains(&project.expect(1, "run s.ron"), &["it is early"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn a_duplicate_webhook_runs_its_job_twice_without_deduplication() {
    let project = project("python_webhooks", "jobs");
    project.replace(" AND paid_at IS NULL", "");
    assert_contains(&project.expect(1, "run s.ron"), &["VIOLATED rules.one_reminder"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn an_undeclared_job_or_queue_and_publishing_to_a_queue_are_errors() {
    let project = project("python_job_names", "jobs");
    project.replace(r#""Remind", {"#, r#""Remnid", {"#);
    assert_contains(&project.expect(1, "run s.ron"), &["did you mean `Remind`?"]);
    project.replace(r#"tx.outbox("jobs""#, r#"await ctx.publish("jobs""#);
    assert_contains(&project.expect(1, "run s.ron"), &["send its jobs with `enqueue`"]);
    edit_scenario(&project, r#"enqueues: {"jobs""#, r#"enqueues: {"job""#);
    assert_contains(&project.expect(2, "run s.ron"), &["no queue is called `job`"]);
}

#[test]
#[ignore = "needs Python"]
fn python_time_agrees_with_sql_now() {
    let project = small_project("sql_clock");
    write_handler(
        &project,
        "import time\nnow = await ctx.fetchval('SELECT now()')\nassert abs(time.time() - now.timestamp()) < 1",
    );
    project.expect(0, "run s.ron");
}

#[test]
#[ignore = "needs Python"]
fn a_float_idempotency_key_fails_the_seed_even_if_the_error_is_caught() {
    let project = small_project("sql_key");
    write_handler(
        &project,
        "try: await ctx.call('psp.charge', idempotency_key=1.5)\nexcept Exception: pass",
    );
    assert_contains(&project.expect(1, "run s.ron"), &["is not a 64-bit integer"]);
}
