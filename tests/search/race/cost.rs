//! A search stays within its budget, tells a failure at once, and loses no finding by its reductions.
//!
//! The soak compares the reduced search with the unreduced one on new generated systems.

use super::{
    BANK, Model, WITHDRAW, assert_says, failures,
    generated::{SCHEMA, STEPS, numbers},
};
use crate::{
    amount::amount,
    parallel::map_in_parallel,
    why::commands::{json, shell},
};
use serde_json::Value;
use splitbrain::base::digest::hash_text;
use std::collections::BTreeSet;

fn count(report: &Value, field: &str) -> u64 {
    report[field].as_u64().unwrap()
}

fn locked_bank(name: &str) -> String {
    let locked = WITHDRAW.replacen("id = 1", "id = 1 FOR UPDATE", 1);
    Model { handlers: &locked, ..BANK }.save(name)
}

#[test]
#[ignore = "slow"]
fn a_search_that_leaves_schedules_untried_has_made_exactly_its_budget_of_runs() {
    let file = locked_bank("exact_budget");
    let needed = count(&json(&format!("splitbrain race {file} -j 1")), "runs");
    for budget in 1..needed / 2 {
        let [one, many] =
            [1, 3].map(|jobs| json(&format!("splitbrain race {file} --budget {budget} -j {jobs}")));
        assert_eq!(count(&one, "runs"), budget);
        assert_eq!(one, many);
        if one["untried"]["holds"].is_u64() {
            assert_eq!(one["verdict"], "undecided");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_budget_that_ends_before_a_finding_is_confirmed_gives_no_pass() {
    // Only three requests break the rule, and they do so one at a time too.
    let handlers = r#"(on: Request("act"), do: [Transaction([
        Sql("SELECT balance FROM accounts FOR UPDATE"), Sql("UPDATE accounts SET balance = balance - 40")])])"#;
    let file = Model { handlers, ..BANK }.save("unconfirmed");
    let rule =
        r#"Rules({"solvent": Always(no_rows: "SELECT id FROM accounts WHERE balance < 0")})"#;
    let race = |budget| {
        json(&format!("splitbrain race {file} --set 'checks=[{rule}]' --budget {budget} -j 1"))
    };

    let enough = (1..200).find(|budget| race(*budget)["verdict"] == "failed").unwrap();
    let short = race(enough - 1);
    assert_eq!(short["verdict"], "undecided");
    assert_says(&short["doubts"].to_string(), &["before a likely finding was confirmed"]);
}

#[test]
fn fail_fast_stops_at_the_first_failure() {
    let report = json(&format!("splitbrain race {} --fail-fast", BANK.save("fail_fast")));
    assert_eq!(failures(&report), ["serial: accounts.balance, the answer of app.act"]);
    assert_eq!(report["stopped"], true);
    assert!(count(&report, "runs") <= 15, "{report}");
    assert!(0 < count(&report, "report_runs"), "{report}");
}

#[test]
#[ignore = "slow"]
fn fail_fast_goes_on_after_a_warning() {
    let schema = "CREATE TABLE teams (k int); CREATE TABLE owners (k int);";
    let handlers = r#"(on: Request("act"), do: [
        Sql("INSERT INTO teams VALUES ($k)"), Sql("INSERT INTO owners VALUES ($k)")])"#;
    let file = Model { schema, handlers, more: "" }.save("fail_fast_warning");
    let [whole, fast] = ["", "-x"].map(|flag| json(&format!("splitbrain race {file} {flag}")));
    assert_eq!(whole["findings"][0]["severity"], "warning");
    assert_eq!(fast, whole);
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn a_long_search_prints_a_failure_at_once_and_reports_it_after_an_interrupt() {
    let handler = |number| WITHDRAW.replacen("act", &format!("h{number}"), 1);
    let handlers: Vec<String> = (0..60).map(handler).collect();
    let call = |number| format!(r#"(to: "app.h{number}", think: "1s", operations_max: 1)"#);
    let calls: Vec<String> = (0..60).map(call).collect();
    let file = Model { handlers: &handlers.join(","), ..BANK }.save("interrupted");
    let errors = file.replace(".ron", ".log");

    let output = shell(&format!(
        "rm -f {errors}; splitbrain race {file} --budget 10000000 --set 'workload=Calls([{}])' \
         2> {errors} & until grep -qs '^again' {errors} || ! kill -0 $!; do sleep 0.05; done; \
         kill $!; wait; cat {errors}",
        calls.join(",")
    ));
    let phrases = ["found     stale check", "VIOLATED  stale check", "interrupted: some schedules"];
    assert_says(&String::from_utf8(output.stdout).unwrap(), &phrases);
}

/// Returns each property and subject of a complete search, and its number of runs.
fn subjects(arguments: &str) -> (BTreeSet<String>, u64) {
    let report = json(&format!("splitbrain race {arguments} --budget 1000000 -j 1"));
    assert_eq!(report["untried"], serde_json::json!({}), "{arguments}");
    let mut subjects = BTreeSet::new();
    for finding in report["findings"].as_array().unwrap() {
        for subject in finding["subjects"].as_array().unwrap() {
            subjects.insert(format!("{} {} {subject}", finding["severity"], finding["property"]));
        }
    }
    (subjects, count(&report, "runs"))
}

/// Compares the reduced search of each system with the unreduced one.
fn assert_reductions_lose_nothing(systems: &[String]) {
    let results = map_in_parallel(systems, |system| {
        let (reduced, runs) = subjects(system);
        let (unreduced, all_runs) = subjects(&format!("{system} --unreduced"));
        let lost: Vec<String> =
            unreduced.difference(&reduced).map(|subject| format!("{system}: {subject}")).collect();
        (lost, !unreduced.is_empty(), runs < all_runs)
    });
    assert!(results.iter().any(|(_, has_findings, _)| *has_findings));
    assert!(results.iter().any(|(_, _, is_shorter)| *is_shorter));
    assert_eq!(results.into_iter().flat_map(|(lost, ..)| lost).collect::<Vec<_>>(), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn a_later_state_is_tried_if_only_there_the_order_decides_a_value() {
    // The level is the same for the first three executions, so only a later race can make it stale.
    const STOCK: &str =
        "CREATE TABLE stock (id int PRIMARY KEY, n int); INSERT INTO stock VALUES (1, 0);
        CREATE TABLE orders (n int);";
    const READ: &str = r#"Sql("SELECT n FROM stock"), Let({"level": "$n / 3"})"#;
    const STORE: &str = r#"Sql("INSERT INTO orders VALUES ($level)")"#;
    const COPY: &str = r#"Sql("INSERT INTO orders SELECT n / 3 FROM stock")"#;
    const COUNT: &str = r#"Sql("UPDATE stock SET n = n + 1 RETURNING n")"#;
    const STORE_COUNT: &str = r#"Sql("INSERT INTO orders VALUES ($n + 100)")"#;
    const CHARGE: &str = r#"Call(to: "psp.charge", idempotency_key: "request")"#;
    const PROVIDER: &str = r#"race: (crashes: Off),
        externals: {"psp": (operations: {"charge": (parameters: ["level"])}, idempotency_keys: "24h")},"#;
    let act = |actions: String| format!(r#"(on: Request("act"), do: [{actions}])"#);
    let timer =
        format!(r#"(on: Timer(name: "t", every: "1s"), do: [Transaction([{COPY}, {COUNT}])])"#);

    for (name, handlers, more, subject) in [
        ("read", act(format!("Transaction([{READ}, {STORE}, {COUNT}])")), "", "orders.n"),
        ("copied", act(format!("Transaction([{COPY}, {COUNT}])")), "", "orders.n"),
        ("two_rows", act(format!("Transaction([{COPY}, {COUNT}, {STORE_COUNT}])")), "", "orders.n"),
        ("timer", format!("{}, {timer}", act(COUNT.to_owned())), "", "orders.n"),
        (
            "sent",
            act(format!("Transaction([{READ}, {COUNT}]), {CHARGE}")),
            PROVIDER,
            "psp.charge.level",
        ),
    ] {
        let file =
            Model { schema: STOCK, handlers: &handlers, more }.save(&format!("level_{name}"));
        let (found, _) = subjects(&file);
        assert!(found.contains(&format!(r#""error" "serial" "{subject}""#)), "{name}: {found:?}");
    }
}

#[test]
#[ignore = "slow"]
fn later_states_are_tried_if_a_race_has_read_an_intermediate_value() {
    // One at a time, `other` counts the same orders in either order. A race adds one, which exceeds
    // the limit only if there is an order of another key.
    let handlers = r#"(on: Request("act"), do: [Sql("INSERT INTO orders (k) VALUES ($k)")]),
        (on: Request("other"), do: [Sql("DELETE FROM orders WHERE k = $k"),
            Sql("SELECT count(*) AS placed FROM orders"),
            If(when: "$placed > 1", then: [Sql("UPDATE stock SET n = 0 WHERE id = 1")])])"#;
    let file = Model { schema: SCHEMA, handlers, more: "" }.save("intermediate");
    let report = json(&format!("splitbrain race {file} -j 1"));
    assert_eq!(report["findings"][0]["schedule"], "2/3,1@app.other:1:1", "{report}");
}

#[test]
#[ignore = "slow"]
fn a_later_state_is_tried_if_only_there_a_generated_value_shows_its_loss() {
    // A crash loses the update only once there is an order. After an earlier `act`, both the kept
    // and the lost value are generated, and so compare as equal.
    for (name, column, value) in [
        ("null", "timestamptz", "now()"),
        ("time", "timestamptz DEFAULT '2020-01-01'", "now()"),
        ("token", "uuid DEFAULT '00000000-0000-0000-0000-000000000000'", "gen_random_uuid()"),
    ] {
        let schema = format!(
            "CREATE TABLE stock (id int PRIMARY KEY, stamp {column}); INSERT INTO stock VALUES (1);
            CREATE TABLE orders (k int);"
        );
        let handlers = format!(
            r#"(on: Request("act"), do: [Sql("DELETE FROM orders WHERE k = $k"),
                Sql("UPDATE stock SET stamp = {value}")]),
            (on: Request("other"), do: [Sql("INSERT INTO orders VALUES ($k)")])"#
        );
        let model = Model { schema: &schema, handlers: &handlers, more: "race: (crashes: Fail)," };
        let (found, _) = subjects(&model.save(&format!("stamp_{name}")));
        assert!(found.contains(r#""error" "all_or_nothing" "stock.stamp""#), "{name}: {found:?}");
    }
}

/// Returns a handler of up to four steps, which may be in a transaction, and then begin with a lock.
fn generated_handler(number: u64, name: &str) -> String {
    let draw =
        |what: &str, bound: usize| hash_text(&format!("{number} {name} {what}")) as usize % bound;
    let steps: Vec<&str> =
        (0..=draw("length", 4)).map(|it| STEPS[draw(&it.to_string(), STEPS.len())]).collect();
    let steps = steps.join(", ");
    let lock = |id: &str| format!(r#"Sql("SELECT n FROM stock WHERE id = {id} FOR UPDATE")"#);
    let level = r#"Sql("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")"#;
    let actions = match draw("protection", 6) {
        0 => steps,
        1 => format!("Transaction([{steps}])"),
        2 => format!("Transaction([{}, {steps}])", lock("$k")),
        3 => format!("Transaction([{}, {steps}])", lock("1")),
        4 => format!("{}, Transaction([{}, {steps}])", STEPS[draw("first", 2) * 5], lock("1")),
        _ => format!("Try(attempts: 2, rethrow: true, do: [Transaction([{level}, {steps}])])"),
    };
    format!(r#"(on: Request("{name}"), do: [{actions}])"#)
}

#[test]
#[ignore = "slow"]
fn the_reductions_lose_no_finding_of_a_generated_system() {
    let save = |number: u64| {
        let handlers = ["act", "other"].map(|name| generated_handler(number, name)).join(", ");
        Model { schema: SCHEMA, handlers: &handlers, more: "" }.save(&format!("reduced_{number}"))
    };
    assert_reductions_lose_nothing(
        &numbers(amount(6, 60)).into_iter().map(save).collect::<Vec<_>>(),
    );
}

#[test]
#[ignore = "slow"]
fn the_reductions_lose_no_finding_of_a_shipped_system() {
    let names = super::SHIPPED.split_whitespace().take(amount(2, usize::MAX));
    let twins = names.flat_map(|name| [name.to_owned(), format!("{name}_repaired")]);
    assert_reductions_lose_nothing(&twins.map(|it| format!("system/{it}")).collect::<Vec<_>>());
}
