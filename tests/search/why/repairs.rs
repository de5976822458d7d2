//! The repairs of `why`: it finds them for shipped failures, and they survive other faults.
//!
//! ```text
//!   why FAILING -o repaired.ron ──500 seeds of varied faults──▶ holds, as the shipped repair does
//! ```
//!
//! The faults are varied here, by other code and other draws than in `why`.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use super::{
    commands::{json, scratch, shell, stdout},
    standards::fixes_failing_under_load,
};
use crate::{amount::amount, repository::Shipped};
use serde_json::Value;
use splitbrain::{
    base::{
        digest::hash_text,
        ids::Seed,
        text::source::{EditedText, SyntaxTree},
        time::Duration,
    },
    checkers::Verdict,
    scenario::{load::load, registry::Registry},
};
use std::fs;

/// Two simultaneous requests redeem a card that covers only one.
const GIFT_CARD: &str = r#"Scenario(
    title: "A gift card is redeemed twice",
    protocol: System(
        databases: {"db": (preset: PostgreSql, schema: "
            CREATE TABLE cards (id int PRIMARY KEY, balance int NOT NULL);
            INSERT INTO cards VALUES (1, 10);
        ")},
        services: {"shop": (database: "db", handlers: [(on: Request("redeem"), do: [ACTIONS])])},
    ),
    network: (latency: Fixed("1ms"), client: (latency: Fixed("1ms"))),
    workload: Calls([(to: "shop.redeem", clients: 2, think: "0ms", operations_max: 1)]),
    checks: [Rules({"covered": Finally(no_rows: "SELECT id FROM cards WHERE balance < 0")})],
    run: (for: "1s"),
)"#;

/// Runs `splitbrain why` on a temporary copy of a scenario, so that neither the file's name nor its
/// repaired version can hint at the fix. Returns the JSON output.
pub(super) fn why_of_copy(text: &str, flags: &str) -> Value {
    let file = scratch(&format!("{:x}.ron", hash_text(&format!("{text}{flags}"))));
    fs::write(&file, text).unwrap();
    json(&format!("splitbrain why '{}@1' {flags}", file.display()))
}

fn shipped_text(name: &str) -> String {
    Shipped::named(name).text
}

/// Returns the candidate fixes in the JSON output of `why` that have this status.
pub(super) fn with_status<'a>(
    result: &'a Value,
    status: &'a str,
) -> impl Iterator<Item = &'a Value> {
    result["causes"]
        .as_array()
        .unwrap()
        .iter()
        .filter(move |candidate| candidate["fix"]["status"] == status)
}

/// Returns the scenario with each fault randomized: shifted in time, up to ten times as long, and
/// on a node of the same role.
fn vary_faults(text: &str, seed: u64) -> String {
    let draw = |name: &str, bound: u64| hash_text(&format!("test {seed} {name}")) % bound;
    let (tree, mut edited) = (SyntaxTree::parse(text).unwrap(), EditedText::new(text));
    let string = |path: &str| tree.find(text, path).ok()?.string(text);
    let nanos = |value: &str| value.parse::<Duration>().unwrap().as_nanos();
    let mut growth = 0;
    for index in 0..tree.find(text, "faults").map_or(0, |faults| faults.items().len()) {
        let mut set = |path: &str, value: &str| edited.set(path, value, "").unwrap();
        let [at, nth, node, down, lasts] =
            ["when[0]", "when.nth", "do.node[0]", "do.down", "do.for"]
                .map(|field| format!("faults[{index}].{field}"));
        if let Some(time) = string(&at) {
            set(&at, &Duration::from_nanos(nanos(time) / 100 * draw(&at, 200)).to_string());
            growth += nanos(time);
        }
        if tree.find(text, &nth).is_ok() {
            set(&nth, &(1 + draw(&nth, 8)).to_string());
        }
        if let Some(role) = string(&node).and_then(|name| name.strip_suffix(['1', '2'])) {
            set(&node, &format!("\"{role}{}\"", 1 + draw(&node, 2)));
        }
        for path in [down, lasts] {
            let Some(length) = string(&path).and_then(|value| value.rsplit("..").next()) else {
                continue;
            };
            let longer = nanos(length) * (1 + draw(&path, 10));
            set(&path, &Duration::from_nanos(longer).to_string());
            growth += longer;
        }
    }
    let length = Duration::from_nanos(nanos(string("run.for").unwrap()) + growth);
    edited.set("run.for", &length.to_string(), "").unwrap();
    edited.text
}

/// Returns whether a run with varied faults violates the property, or `None` if those faults
/// name a node that the scenario does not have.
fn violates(registry: &Registry, text: &str, seed: u64, property: &str) -> Option<bool> {
    let plan = load(registry, "varied", &EditedText::new(vary_faults(text, seed))).ok()?;
    let (_, results) = plan.runner().judge(Seed(seed));
    let mut own = results.iter().filter(|result| result.property == property);
    Some(own.any(|result| matches!(result.verdict, Verdict::Violated(_))))
}

/// Retests each fix that `why` claims under randomized faults, and describes those that fail. The
/// known repair is tested too, as a control, and is listed if it fails.
fn false_fixes(failing: &str, repaired: &str, result: &Value) -> Vec<String> {
    let property = result["fingerprint"].as_str().unwrap().split('/').next().unwrap();
    let registry = Registry::built_in();
    let first_failure = |text: &str| {
        let runs = (1_000_000..)
            .filter_map(|seed| Some((seed, violates(&registry, text, seed, property)?)));
        runs.take(amount(3, 500)).find(|(_, is_violated)| *is_violated).map(|(seed, _)| seed)
    };
    let control = first_failure(repaired)
        .map(|seed| format!("the known repair fails {property} in seed {seed}"));
    let refuted = with_status(result, "fixes").filter_map(|fix| {
        let sets: Vec<(String, String)> = serde_json::from_value(fix["sets"].clone()).unwrap();
        let seed = first_failure(&splitbrain::scenario::load::edit(failing, &sets).unwrap().text)?;
        Some(format!("{} fails {property} in seed {seed}", fix["change"]))
    });
    control.into_iter().chain(refuted).collect()
}

/// Describes each fix that `why` claims for a shipped system, and that fails under other faults or load.
pub(crate) fn refuted_fixes(failing: &str, repaired: &str, result: &Value) -> Vec<String> {
    [false_fixes(failing, repaired, result), fixes_failing_under_load(failing, result)].concat()
}

#[test]
fn a_false_fix_is_reported_whether_or_not_the_known_repair_holds() {
    let [failing, repaired] =
        ["", "_repaired"].map(|suffix| shipped_text(&format!("system/lost_deposit{suffix}")));
    let result = serde_json::json!({
        "fingerprint": "rules.deposits_add_up/0",
        "causes": [{
            "change": "more instances",
            "sets": [["protocol.services.bank.instances", "3"]],
            "fix": {"status": "fixes"},
        }],
    });
    let refuted = r#""more instances" fails rules.deposits_add_up in seed 1000000"#;
    assert_eq!(false_fixes(&failing, &repaired, &result), [refuted]);
    let control = "the known repair fails rules.deposits_add_up in seed 1000000";
    assert_eq!(false_fixes(&failing, &failing, &result), [control, refuted]);
}

#[test]
#[ignore = "slow"]
fn why_repairs_the_starter_system_with_an_idempotency_key() {
    let file = scratch("starter.ron");
    _ = fs::remove_file(&file);
    assert!(shell(&format!("splitbrain new system '{}'", file.display())).status.success());
    let starter = fs::read_to_string(&file).unwrap();
    let call = r#"Call(to: "psp.charge", idempotency_key: "order_id")"#;
    let budget = amount("--budget 1500", "");
    let result = json(&format!("splitbrain why '{}@3' {budget}", file.display()));
    assert!(result["repair"]["diff"].as_str().unwrap().contains(call), "{}", result["repair"]);
    let repaired = starter.replace(r#"Call(to: "psp.charge")"#, call);
    assert_eq!(false_fixes(&starter, &repaired, &result), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn a_repair_is_shown_as_a_diff_and_saved_only_to_a_new_file() {
    let file = scratch("saved_repair.ron");
    _ = fs::remove_file(&file);
    let why = format!("splitbrain why system/dual_write@1 --budget 200 -o '{}'", file.display());
    let output_text = stdout(&why);
    let added = r#"Transaction([Insert("orders", {"status": "placed"}), Outbox("orders", "OrderPlaced")]),"#;
    let has_row = |sign: &str, text: &str| {
        output_text.lines().any(|line| line.contains(sign) && line.ends_with(text))
    };
    assert!(
        has_row(" + ", added) && has_row(" - ", r#"Publish("orders", "OrderPlaced"),"#),
        "{output_text}"
    );
    assert!(
        !output_text.contains("partitions") && !output_text.contains("lasting"),
        "{output_text}"
    );
    let saved = fs::read_to_string(&file).unwrap();
    assert!(
        saved.contains(added) && saved.contains(r#"outbox: Polling("50ms"), handlers"#),
        "{saved}"
    );
    assert_eq!(shell(&format!("splitbrain run '{}'", file.display())).status.code(), Some(0));

    fs::write(&file, "mine").unwrap();
    assert_eq!(shell(&why).status.code(), Some(2));
    assert_eq!(fs::read_to_string(&file).unwrap(), "mine");
    fs::remove_file(&file).unwrap();
    assert_eq!(shell(&why.replace("200", "1")).status.code(), Some(3));
    assert!(!file.exists());
}

#[test]
#[ignore = "slow"]
fn why_suggests_the_standard_repair_for_each_kind_of_bug() {
    for (name, repair) in [
        ("abandoned_work", r#"once_per: "order""#),
        ("check_then_insert", "CREATE UNIQUE INDEX users_email_unique ON users (email);"),
        ("early_acknowledgement", "acknowledge: After"),
        ("expired_lease", r#"Transaction([Fence("locks"), Update("#),
        ("job_table", "LIMIT 1 FOR UPDATE SKIP LOCKED"),
        ("lost_deposit", "WHERE id = $account FOR UPDATE"),
        ("opposite_transfers", "WHERE id IN ($payer, $payee) ORDER BY id FOR UPDATE"),
        ("reconciliation_race", "WHERE id = $id AND status = 'unpaid'"),
        ("stale_cache", r#"[Read("prices")"#),
    ] {
        let result = why_of_copy(&shipped_text(&format!("system/{name}")), "--budget 500");
        let diff = result["repair"]["diff"].as_str().unwrap_or_default();
        assert!(diff.contains(repair), "{name}: {}", result["repair"]);
    }
}

#[test]
#[ignore = "slow"]
fn why_reports_a_longer_lease_or_a_shorter_job_as_a_mitigation_and_not_a_fix() {
    let result = json("splitbrain why a_paused_holder_writes_late@1");
    for setting in ["lease = 1s", "think = 2ms"] {
        let mut rarer = with_status(&result, "rarer");
        let change =
            rarer.find(|candidate| candidate["change"].as_str().unwrap().contains(setting));
        let run = json(change.expect(setting)["fix"]["command"].as_str().unwrap());
        let mut checks = run[0]["checks"].as_array().unwrap().iter();
        assert!(checks.any(|check| check["name"] == "isolation" && check["verdict"] == "violated"));
    }
}

#[test]
#[ignore = "slow"]
fn why_does_not_report_timing_node_count_or_preset_changes_as_fixes() {
    for (run, fix, others) in [
        ("raft/figure_8@1", "CommitOwnTermOnly", &["election_", "heartbeat"][..]),
        ("system/tutorial_5@1", "SemiSynchronous", &["standbys", "preset", "= After("]),
    ] {
        let result = json(&format!("splitbrain why {run} --budget 20000"));
        assert!(result["repair"]["change"].as_str().unwrap().contains(fix), "{run}");
        for change in
            with_status(&result, "fixes").map(|candidate| candidate["change"].as_str().unwrap())
        {
            assert!(!others.iter().any(|other| change.contains(other)), "{run}: {change}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn why_does_not_confirm_a_fix_that_only_removes_the_event_being_checked() {
    let scenario = r#"Scenario(
        title: "A service caches a row before its transaction commits",
        protocol: System(
            databases: {"db": (schema: "
                CREATE TABLE teams (team int PRIMARY KEY, rev int NOT NULL);
                CREATE TABLE audit (id serial PRIMARY KEY, team int);
                INSERT INTO teams SELECT i, 0 FROM generate_series(1, 3) AS i;
            ", preset: PostgreSql)},
            caches: {"redis": (key: "team", ttl: "1h")},
            services: {
                "web": (database: "db", handlers: [(on: Request("save"), do: [Transaction([
                    Sql("UPDATE teams SET rev = rev + 1 WHERE team = $team RETURNING rev"),
                    Call(to: "worker.sync"),
                    Sql("INSERT INTO audit (team) VALUES ($team)"),
                ])])]),
                "worker": (database: "db", handlers: [(on: Request("sync"), do: [
                    Sql("SELECT rev FROM teams WHERE team = $team"),
                    CacheFill("redis"),
                ])]),
            },
        ),
        workload: Calls([(to: "web.save", rate: "5/s", until: "1s", fields: {"team": Between(1, 3)})]),
        checks: [Rules({"fresh": Finally(no_rows: "
            SELECT t.team FROM teams t JOIN redis.filled f ON f.team = t.team WHERE f.rev <> t.rev
            AND NOT EXISTS (SELECT 1 FROM redis.filled g WHERE g.team = f.team AND g.at > f.at)")})],
        run: (for: "3s"),
    )"#;
    let result = why_of_copy(scenario, "--budget 500");
    let mut unconfirmed = with_status(&result, "unconfirmed");
    let change = unconfirmed
        .find(|candidate| candidate["change"].as_str().unwrap().contains("guarded_fills"));
    let reason = change.unwrap_or_else(|| panic!("{result}"))["fix"]["reason"].as_str().unwrap();
    assert!(reason.starts_with("redis.filled no longer occurs"), "{reason}");
}

#[test]
#[ignore = "slow"]
fn stricter_isolation_is_not_reported_as_a_fix_if_the_read_and_write_are_separate_transactions() {
    let aliased =
        shipped_text("system/reconciliation_race").replace("FROM orders W", "FROM orders o W");
    // With only one tick, which aborts, the level would be rejected before it is doubted.
    let aliased = aliased.replace("3500ms", "5500ms");
    let (read, write) = (
        r#"Sql("SELECT balance FROM cards WHERE id = 1"), If(when: "$balance < 10", then: [Refuse("empty")])"#,
        r#"Sql("UPDATE cards SET balance = balance - 10 WHERE id = 1")"#,
    );
    let commented = read.replace("SELECT", "/* app:shop */ SELECT");
    let card = |actions: String| GIFT_CARD.replace("ACTIONS", &actions);
    for (text, is_protected) in [
        (aliased, false),
        (card(format!("Transaction([{read}]), Transaction([{write}])")), false),
        (card(format!("Transaction([{commented}]), Transaction([{write}])")), false),
        (card(format!("{read}, Transaction([{read}, {write}])")), true),
    ] {
        let result = why_of_copy(&text, "--budget 5000");
        let is_isolation =
            |candidate: &&Value| candidate["change"].as_str().unwrap().contains("isolation");
        let is_fix = with_status(&result, "fixes").any(|candidate| is_isolation(&candidate));
        let mut doubts = with_status(&result, "unconfirmed").filter(is_isolation);
        let is_doubted = doubts
            .any(|candidate| candidate["fix"]["reason"].as_str().unwrap().contains("separate"));
        assert_eq!((is_fix, is_doubted), (is_protected, !is_protected), "{text}\n{result}");
    }
}

#[test]
#[ignore = "slow"]
fn the_summary_printed_by_why_omits_irrelevant_faults() {
    let pause =
        r#"(id: "idle", when: At("1500ms"), do: Pause(node: Node("orders_db1"), for: "7ms"))"#;
    let run = format!("system/dual_write@1 --set 'faults[+1]={pause}'");
    assert!(stdout(&format!("splitbrain run {run} --verbose")).contains("idle"));
    let output_text = stdout(&format!("splitbrain why {run} --budget 100"));
    assert!(
        output_text.contains("crashed") && !output_text.contains("was paused"),
        "{output_text}"
    );
}

#[test]
#[ignore = "slow"]
fn why_locks_or_fences_a_sql_read_that_precedes_its_transaction() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/common/stalled_lease_holder.ron");
    // Without the lease, only the row lock applies.
    let no_lease = "--set 'protocol.services.worker.handlers[0].do[0]=Emit(\"began\")' \
                    --set 'protocol.services.worker.handlers[0].do[4]=Emit(\"ended\")'";
    for (sets, repair) in [("", "a fencing token"), (no_lease, "FOR UPDATE on docs")] {
        let result = json(&format!("splitbrain why '{file}@7' --chaos=aimed {sets}"));
        let mut fixes = with_status(&result, "fixes");
        assert!(
            fixes.any(|candidate| candidate["change"].as_str().unwrap().contains(repair)),
            "{repair}: {result}"
        );
    }
}
