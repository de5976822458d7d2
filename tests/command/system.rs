//! The commands on a user's own system.
//!
//! ```text
//!   new system ──▶ sweep finds the bug ──▶ shrink · report ──▶ one line fixes it
//!   checkout with asynchronous replication ──▶ why · trace · report · matrix
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use crate::amount::amount;
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const ASYNCHRONOUS: &str = "--set protocol.databases.db.replication=Asynchronous";

/// Holds, because commits wait for a standby. Without that, the failover loses an order.
const FAILOVER: &str = r#"Scenario(
    title: "Failover",
    protocol: System(
        databases: {"db": (tables: {"orders": (key: "order")}, standbys: 2, failover: After("200ms"))},
        services: {"shop": (database: "db", handlers: [
            (on: Request("buy"), once_per: "order", do: [Insert("orders", {"note": "<b>{x}</b>"})]),
        ])},
    ),
    workload: Calls([(to: "shop.buy", rate: "40/s", until: "600ms", fields: {"order": Unique})]),
    faults: [(id: "cut", when: At("300ms"), do: Cut(groups: [Nodes(["db1", "shop1", "gateway"]), Nodes(["db2", "db3", "monitor"])], for: "600ms"))],
    checks: [EndToEnd(only: ["writes_kept"])],
    run: (for: "3s", quiet_tail: "2s"),
)"#;

/// Creates a folder that holds only `failover.ron`.
pub(super) fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("system").join(name);
    _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("failover.ron"), FAILOVER).unwrap();
    folder
}

/// Runs a command line, checks its exit code and returns stdout followed by stderr.
#[track_caller]
pub(super) fn call(home: &Path, code: i32, line: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    let output = command.current_dir(home).args(line.split(' ')).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    text
}

#[track_caller]
pub(super) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing:\n{text}");
    }
}

/// Writes a run's HTML report to `page.html`, and returns its architecture section.
fn architecture(home: &Path, run: &str) -> String {
    call(home, 0, &format!("report {run} -o page.html"));
    let page = fs::read_to_string(home.join("page.html")).unwrap();
    let section = page.split_once("<details id=\"architecture\"").unwrap().1;
    section.split_once("</details>").unwrap().0.to_owned()
}

#[test]
#[ignore = "slow"]
fn a_sweep_finds_the_bug_in_the_starter_system_and_an_idempotency_key_fixes_it() {
    let home = folder("starter");
    assert_contains(&call(&home, 0, "new system shop"), &["splitbrain sweep shop.ron"]);
    assert_eq!(call(&home, 0, "check shop.ron"), "1 scenario without errors\n");
    let found = call(&home, 1, "sweep shop.ron -n 10");
    assert_contains(&found, &["FAIL      rules.charged_once/"]);
    assert_contains(&found, &["5 other properties hold"]);
    let text = fs::read_to_string(home.join("shop.ron")).unwrap();
    let fixed = text.replace(
        r#"Call(to: "psp.charge")"#,
        r#"Call(to: "psp.charge", idempotency_key: "order_id")"#,
    );
    fs::write(home.join("shop.ron"), fixed).unwrap();
    let seeds = amount(30, 2_000);
    let held = call(&home, 0, &format!("sweep shop.ron -n {seeds}"));
    assert!(!held.contains("not exercised") && !held.contains("no effect"), "{held}");
    assert_contains(&call(&home, 2, "new system shop.ron"), &["shop.ron already exists"]);
}

#[test]
#[ignore = "slow"]
fn why_names_the_component_setting_that_fixes_the_violation() {
    let home = folder("why");
    call(&home, 0, "run failover.ron");
    let report = call(&home, 0, &format!("why failover.ron@1 {ASYNCHRONOUS} --budget 600 -f json"));
    assert_contains(
        &report,
        &["databases.db.replication = SemiSynchronous instead of Asynchronous"],
    );
    assert!(!report.contains("resume_sagas_after") && !report.contains("preset"), "{report}");
}

#[test]
#[ignore = "slow"]
fn why_confirms_that_replication_fixes_the_checkout() {
    let home = folder("checkout");
    let set = "--set protocol.databases.orders_db.replication=Asynchronous";
    let swept = call(&home, 1, &format!("sweep system/checkout -n 100 {set}"));
    let seed = swept.rsplit_once('@').unwrap().1.split(' ').next().unwrap();
    let why = call(&home, 0, &format!("why system/checkout@{seed} {set}"));
    let fix = why.lines().find(|line| line.contains("orders_db.replication = SemiSynchronous"));
    assert!(fix.is_some_and(|line| line.contains("fixed in all")), "{why}");
}

#[test]
#[ignore = "slow"]
fn a_shrunk_system_lists_its_calls_by_name_and_still_fails() {
    let home = folder("shrink");
    call(&home, 0, &format!("shrink failover.ron@1 {ASYNCHRONOUS} --guard -o small.ron"));
    let text = fs::read_to_string(home.join("small.ron")).unwrap();
    assert_contains(&text, &["Requests([", r#"ask: Call(to: "shop.buy", fields: {"order": "#]);
    assert_contains(&call(&home, 1, "run small.ron"), &["db1 committed a row of orders (order "]);
}

#[test]
#[ignore = "slow"]
fn output_uses_the_names_of_the_scenario() {
    let home = folder("names");
    let trace = call(&home, 0, "run failover.ron --trace");
    assert_contains(&trace, &["o1 shop.buy (order 1)\n", "emits orders.inserted (order 1, "]);
    assert!(!trace.contains("RowCommitted") && !trace.contains("Surviving"), "{trace}");
    let unanswered =
        call(&home, 1, "run failover.ron --set checks=[Answered] --set network.loss=50%");
    assert_contains(&unanswered, &["(shop.buy)", "to run shop.buy (order "]);
    let crash = r#"faults=[(id:"x",when:At("900ms"),do:Crash(node:Node("db1"),down:"10ms"))]"#;
    assert_contains(
        &call(&home, 0, &format!("run failover.ron --set {crash}")),
        &["db1 crashed\n"],
    );
    let restore = r#"--set protocol.databases.db.restore=(backup:"1s",at:"2s") --set faults=[]"#;
    assert_contains(
        &call(&home, 0, &format!("run failover.ron {restore}")),
        &["db1 was restored from a backup"],
    );
    call(&home, 0, "run failover.ron --export facts --out out");
    let facts = fs::read_to_string(home.join("out/failover/1/facts.jsonl")).unwrap();
    assert_contains(
        &facts,
        &[r#""states":{"RowCommitted":{"commit":{"database":"db""#, "EndToEnd"],
    );
    assert_contains(&call(&home, 0, "judge out"), &["end_to_end.writes_kept"]);
}

#[test]
fn set_can_override_default_settings_and_add_components() {
    let home = folder("set");
    let nodes = |sets: &str| call(&home, 0, &format!("run failover.ron {sets}"));
    assert_contains(&nodes("--set protocol.services.shop.instances=3"), &["8 nodes"]);
    assert_contains(&nodes("--set protocol.databases.other=(standbys:1)"), &["8 nodes"]);
    let typo = call(&home, 2, "run failover.ron --set protocol.services.shp.instances=3");
    assert_contains(&typo, &["did you mean `shop`?"]);
}

#[test]
fn the_html_report_shows_the_violating_request_and_marks_the_faults() {
    let home = folder("witness");
    let lost = call(&home, 1, &format!("run failover.ron {ASYNCHRONOUS} -f jsonl"));
    let request = lost.split_once(" request ").unwrap().1.split([',', ')']).next().unwrap();
    let section = architecture(&home, &format!("failover.ron@1 {ASYNCHRONOUS}"));
    assert_contains(&section, &["db: database × 3; db1 was partitioned; steps "]);
    let page = fs::read_to_string(home.join("page.html")).unwrap();
    let opening = page.split_once("<section id=\"opening\"").unwrap().1;
    let opening = opening.split_once("</section>").unwrap().0;
    let call = format!("buy #{request}: ran [once per order, insert orders]");
    assert_contains(opening, &["✗ end_to_end.writes_kept", &call, "The steps in sequence"]);
    assert_contains(opening, &["note &lt;b&gt;{x}&lt;/b&gt;"]);
    assert!(!opening.contains("<b>"), "{opening}");
}

#[test]
#[ignore = "slow"]
fn the_architecture_section_of_the_checkout_report_has_every_link_type() {
    let section = architecture(&folder("links"), "system/checkout@1");
    let links = [
        "gateway → shop: call shop.checkout",
        "shop → orders_db: transaction",
        "shop → psp: call psp.charge, psp.refund",
        "orders_db → shop_relay: feed",
        "shop_relay → orders: feed",
        "orders → shop: subscription OrderPlaced",
        "orders → order_status: subscription",
    ];
    assert_contains(&section, &links);
    assert_contains(
        &section,
        &["orders: topic on kafka × 3", "orders_db1 crashed", "The slowest request"],
    );
}

#[test]
#[ignore = "slow"]
fn for_a_system_scenario_matrix_ignores_idle_time_and_explore_reports_an_error() {
    let home = folder("matrix");
    let cells = |run_for: &str| {
        let line = format!("matrix failover.ron -k 1 -f json --set run.for={run_for}");
        let output = call(&home, 0, &line);
        let mut values = serde_json::Deserializer::from_str(&output).into_iter::<Value>();
        values.next().unwrap().unwrap()["cells"].as_array().unwrap().len()
    };
    let short = cells("3s");
    assert!(short > 20 && short == cells("15s"), "{short}");
    assert_contains(&call(&home, 2, "explore failover.ron"), &["infinite", "`matrix` or `sweep`"]);
}

#[test]
fn a_study_varies_a_setting_of_a_component() {
    let home = folder("study");
    let study = r#"Study(
        title: "t", finding: "f", scenario: "failover.ron", seeds: 3,
        vary: [(name: "standbys", path: "protocol.databases.db.standbys", values: [2, 3])],
        measure: [(name: "refused", metric: Refused)],
    )"#;
    fs::write(home.join("study.ron"), study).unwrap();
    assert_contains(&call(&home, 0, "study study.ron"), &["standbys", "refused"]);
}
