//! Services of a `System` in Python: the checkout, every kind of request, and mistakes.
//!
//! ```text
//!   new service ──▶ holds        without deduplication │ with it in a global ──▶ reserved_once fails
//! ```

use super::{Project, fixture, holding_seeds, smallest_seed};
use crate::programs::assert_contains;

/// A system with one handler in Python. Its request has the field `id`.
const SMALL: &str = r#"Scenario(
    title: "t",
    protocol: System(
        databases: {"db": (tables: {"rows": (key: "id")})},
        services: {"app": (database: "db", handlers: [
            (on: Request("go"), do: [Program(fields: ["count"], emits: ["counted"], steps: ["done"])]),
        ])},
    ),
    workload: Calls([(to: "app.go", rate: "20/s", until: "1s", fields: {"id": Unique})]),
    checks: [Rules({"counts_grow": Increasing(event: "counted", field: "count")})],
    run: (for: "5s"),
)"#;

/// Creates a project with the files of `new service`. Its program is `node.py`.
fn project(name: &str) -> Project {
    let project = Project::new(name, &[]);
    assert_contains(&project.folder.expect(0, &["new", "service", "new"]), &["cd new && pytest"]);
    project.folder.write("checkout.ron", &project.folder.read("new/checkout.ron"));
    project.folder.write("node.py", &project.folder.read("new/inventory.py"));
    project.folder.write("s.ron", SMALL);
    project
}

fn write_handler(project: &Project, body: &str) {
    let head =
        "from splitbrain.service import *\nseen = []\n@handler('app.go')\nasync def go(ctx):";
    project.folder.write("node.py", &format!("{head}\n    {body}\nmain()\n"));
}

#[test]
#[ignore = "slow, and needs Python"]
fn the_checkout_example_passes_and_requires_the_program_flag() {
    let seeds = holding_seeds();
    let project = project("service_checkout");
    let swept = project.expect(0, &format!("sweep checkout.ron -n {seeds}"));
    assert!(!swept.contains("warning"), "{swept}");
    assert_contains(&project.folder.expect(2, &["run", "checkout.ron"]), &["--program"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn a_rule_detects_duplicates_if_deduplication_is_missing_or_not_durable() {
    for variant in ["no_deduplication", "global_deduplication"] {
        let project = project(variant);
        project.folder.write("node.py", &fixture(&format!("services/{variant}.py")));
        assert_contains(&project.expect(1, "sweep checkout.ron -n 8"), &["reserved_once"]);
    }
}

#[test]
#[ignore = "slow, and needs Python"]
fn every_service_api_call_returns_its_result() {
    let project = project("service_bank");
    project.folder.write("node.py", &fixture("services/bank.py"));
    project.folder.write("s.ron", &fixture("services/bank.ron"));
    project.expect(0, "sweep s.ron -n 2");
}

#[test]
#[ignore = "slow, and needs Python"]
fn a_crash_resets_python_global_variables() {
    let project = project("service_globals");
    write_handler(
        &project,
        "seen.append(0); ctx.emit('counted', count=len(seen)); ctx.step('done')",
    );
    project.expect(0, "run s.ron");
    let crash = r#"faults=[(id:"f",when:Before(event:Step("app.go.done"),nth:3),do:Crash(node:Actor,down:"1ms"))]"#;
    assert_contains(&project.expect(1, &format!("run s.ron --set {crash}")), &["counts_grow"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn an_exception_fails_the_seed_with_its_traceback() {
    let project = project("service_exception");
    write_handler(&project, "print('reading'); (await ctx.db.get('rows', 1))['count']");
    let seed = smallest_seed(&project.expect(1, "sweep s.ron -n 1")).to_owned();
    let parts = ["TypeError", "line 5, in go", "the result of a read in `app.go`"];
    assert_contains(&project.expect(1, &format!("run s.ron@{seed}")), &parts);
    project.expect(0, &format!("report s.ron@{seed} -o page.html"));
    assert_contains(&project.folder.read("page.html"), &["prints: reading"]);
}

#[test]
#[ignore = "slow, and needs Python"]
fn an_invalid_service_api_call_fails_with_a_specific_message() {
    let project = project("service_requests");
    for (body, message) in [
        ("await ctx.db.get('row', 1)", "unknown table `row`; did you mean `rows`?"),
        ("await ctx.call('app.go')", "the `calls` of `Program`"),
        ("ctx.emit('countd')", "did you mean `counted`?"),
        ("ctx.emit('counted', cuont=1)", "did you mean `count`?"),
        ("ctx.emit('counted', count='x' * 257)", "257 bytes exceeds the limit of 256"),
        ("async with ctx.db.transaction() as tx: tx.insert('rows', 1, id=2)", "cannot be set"),
        ("raise Refused('sold out')", "unknown reason `sold out`"),
    ] {
        write_handler(&project, body);
        assert_contains(&project.expect(1, "run s.ron"), &[message, "on app1"]);
    }
}

#[test]
#[ignore = "needs Python"]
fn misspelt_names_are_errors_at_load_time() {
    let project = project("service_names");
    write_handler(&project, "pass");
    for (old, new, message) in [
        (r#"event: "counted""#, r#"event: "countd""#, "`counted`"),
        (r#"field: "count""#, r#"field: "cuont""#, "`count`"),
        ("go\"", "run\"", "the program has no handler `app.run`"),
        ("Program(", "Program(), Program(", "has a second `Program`"),
    ] {
        project.folder.write("s.ron", &SMALL.replace(old, new));
        assert_contains(&project.expect(2, "run s.ron"), &[message]);
    }
}

#[test]
#[ignore = "slow, and needs Python"]
fn an_external_call_is_reported_as_an_orphan_if_failover_loses_the_preceding_commit() {
    let project = project("service_failover");
    let commit = "async with ctx.db.transaction() as tx: tx.insert('rows', ctx.fields['id'])";
    write_handler(&project, &format!("{commit}\n    await ctx.call('psp.charge')"));
    project.folder.write("s.ron", &fixture("services/failover.ron"));
    assert_contains(&project.expect(1, "run s.ron"), &["no_orphans", "psp.charge"]);
    project.expect(0, "run s.ron --set protocol.databases.db.replication=Synchronous");
}
