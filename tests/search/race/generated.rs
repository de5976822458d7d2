//! `race` on generated systems: it finds planted races, and has no alarm on serializable handlers.
//!
//! The soak runs both on new seeds.

use super::{Model, failures};
use crate::{
    amount::{amount, rng_seed},
    parallel::map_in_parallel,
    planted_systems::generator::{Bug, plant},
    why::commands::{json, scratch},
};
use splitbrain::base::digest::hash_text;
use std::fs;

pub(super) fn numbers(count: u64) -> Vec<u64> {
    let first = rng_seed(0);
    (first..first + count).collect()
}

/// Returns the findings of a planted system without its rule and without its unrelated races.
fn planted_failures(text: &str, name: &str) -> Vec<String> {
    let file = scratch(&format!("race_{name}.ron"));
    fs::write(&file, text).unwrap();
    let mut noise = vec!["noise_settings".to_owned(), "noise_log".to_owned()];
    for reader in ["get", "last"].iter().filter(|it| text.contains(&format!(r#"Request("{it}")"#)))
    {
        noise.extend(('a'..='d').map(|letter| format!("api.{reader}.noise_{letter}")));
    }
    noise.extend(text.contains("noise_seen").then(|| "noise_seen".to_owned()));
    let ignore = format!("protocol.race=(ignore: {noise:?})");
    failures(&json(&format!(
        "splitbrain race '{}' --set 'checks=[]' --set '{ignore}' --budget 600 -j 1",
        file.display()
    )))
}

#[test]
#[ignore = "slow"]
fn a_planted_race_is_found_and_its_correct_version_passes() {
    // The other bugs need a crash or a retry.
    let is_race = |number: &u64| !matches!(plant(*number).bug, Bug::DualWrite | Bug::MissingKey);
    let races: Vec<u64> = numbers(amount(6, 90)).into_iter().filter(is_race).collect();
    let wrong = map_in_parallel(&races, |number| {
        let planted = plant(*number);
        let found = planted_failures(&planted.broken, &format!("broken_{number}"));
        let alarms = planted_failures(&planted.correct, &format!("correct_{number}"));
        (found.is_empty() || !alarms.is_empty())
            .then(|| format!("{number} {:?}: {found:?} {alarms:?}", planted.bug))
    });
    assert_eq!(wrong.into_iter().flatten().collect::<Vec<_>>(), [""; 0]);
}

pub(super) const SCHEMA: &str = "
    CREATE TABLE stock (id int PRIMARY KEY, n int, changed timestamptz); INSERT INTO stock VALUES (1, 2), (2, 1);
    CREATE TABLE orders (id serial PRIMARY KEY, k int, n int, token uuid DEFAULT gen_random_uuid());
    CREATE TABLE lines (id serial PRIMARY KEY, parent int REFERENCES orders ON DELETE CASCADE, made timestamptz DEFAULT now());
    CREATE TABLE names (k int PRIMARY KEY, owner int);";

pub(super) const STEPS: [&str; 12] = [
    r#"Sql("SELECT n FROM stock WHERE id = $k"), Sql("UPDATE stock SET n = $n - 1 WHERE id = $k")"#,
    r#"Sql("SELECT n FROM stock WHERE id = 3 - $k"), If(when: "$n < 1", then: [Refuse("sold_out")])"#,
    r#"Sql("UPDATE stock SET n = n * 2, changed = now() WHERE id = 3 - $k")"#,
    r#"Sql("SELECT sum(n) AS total FROM stock"), Sql("INSERT INTO orders (k, n) VALUES ($k, $total)")"#,
    r#"Sql("INSERT INTO orders (k) VALUES ($k) RETURNING id"), Sql("INSERT INTO lines (parent) VALUES ($id)")"#,
    r#"Sql("SELECT count(*) AS placed FROM orders"), If(when: "$placed > 1", then: [Refuse("limit")])"#,
    r#"Sql("DELETE FROM orders WHERE k = $k")"#,
    r#"Sql("SELECT owner FROM names WHERE k = $k FOR UPDATE")"#,
    r#"Sql("INSERT INTO names VALUES (1, 0) ON CONFLICT (k) DO UPDATE SET owner = names.owner + 1")"#,
    r#"Sql("SELECT owner FROM names WHERE k = 2"), If(when: "$rows = 0", then: [Sql("INSERT INTO names VALUES (2, 7)")])"#,
    r#"Sql("SELECT count(*) AS lines FROM lines")"#,
    r#"Compute(Uniform("1ms", "40ms"))"#,
];

/// Returns a handler that is one serializable transaction of up to four steps.
fn serializable_handler(number: u64, name: &str) -> String {
    let draw =
        |what: &str, bound: usize| hash_text(&format!("{number} {name} {what}")) as usize % bound;
    let steps: Vec<&str> =
        (0..=draw("length", 4)).map(|it| STEPS[draw(&it.to_string(), STEPS.len())]).collect();
    let level = r#"Sql("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")"#;
    let attempts = 1 + draw("attempts", 3);
    let transaction = format!("Transaction([{level}, {}])", steps.join(", "));
    format!(
        r#"(on: Request("{name}"), do: [Try(attempts: {attempts}, rethrow: true, do: [{transaction}])])"#
    )
}

#[test]
#[ignore = "slow"]
fn single_serializable_transactions_raise_no_serial_alarm() {
    let results = map_in_parallel(&numbers(amount(4, 60)), |number| {
        let handlers = ["act", "other"].map(|name| serializable_handler(*number, name)).join(", ");
        let file = Model { schema: SCHEMA, handlers: &handlers, more: "" }
            .save(&format!("serializable_{number}"));
        let report = json(&format!("splitbrain race {file} --budget 1000 -j 1"));
        let mut alarms = report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|it| it["property"] != "no_new_errors");
        assert_eq!(alarms.next(), None, "{number}: {handlers}");
        report["tried"]["holds"].as_u64().unwrap_or(0)
    });
    assert!(results.len() as u64 <= results.iter().sum(), "too few schedules were tried");
}
