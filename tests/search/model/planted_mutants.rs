//! Weakens the test of a generated bug, and counts the sweeps that then point at the mistake.
//!
//! ```text
//!   the workload never collides · the fault misses or is gone · the rule cannot fail
//! ```
//!
//! Only a warning or a `not tried` entry about the mutated part counts, since unrelated work has its own.

use super::{gaps, is_about_a_risk, sweep};
use crate::{
    amount::{amount, rng_seed},
    parallel::map_in_parallel,
    planted_systems::generator::plant,
};
use serde_json::Value;

const SEEDS: u64 = 12;

const RULE: &[&str] = &["rules.planted"];
const RACE: &[&str] = &["one row of TABLE", "overlap TABLE", "one key of redis", "overlap redis"];
const GUARD: &[&str] = &["refusal api.act"];

/// A text in which `…` stands for anything, its replacement, and the reports that point at that.
const MUTATIONS: &[(&str, &str, &[&str])] = &[
    (r#""api.act", clients: …,"#, r#""api.act", clients: 1,"#, RACE),
    (r#""api.act", think"#, r#""api.act", from: "1s", think"#, RACE),
    (r#""api.get", clients: 2"#, r#""api.get", from: "1s", clients: 2"#, RACE),
    ("Between(1, 2)", "Unique", RACE),
    ("(1, 3), (2, 3)", "(1, 300), (2, 300)", GUARD),
    (r#"Uniform("100ms", "1400ms")"#, r#"Fixed("100ms")"#, &["failed_call psp"]),
    (
        r#"Before(event: Step("api.…Actor"#,
        r#"At("2500ms"), do: Crash(node: Node("api1")"#,
        &["`kill`"],
    ),
    (
        r#"Before(event: Step("worker.…Actor"#,
        r#"At("2500ms"), do: Crash(node: Node("worker1")"#,
        &["`kill`"],
    ),
    (r#"(id: "kill", when: Before(event: Step("api.…"200ms")),"#, "", &["crash api"]),
    (r#"(id: "kill", when: Before(event: Step("worker.…"200ms")),"#, "", &["crash worker"]),
    (
        "Crash(node: Actor",
        r#"Crash(node: Node("noise1")"#,
        &["`kill`", "crash api", "crash worker"],
    ),
    ("WHERE free < 0", "WHERE free < 0 AND free > 3", RULE),
    ("WHERE free < 0", "WHERE free < -100", RULE),
    ("GROUP BY k", "GROUP BY k, id", RULE),
    (
        r#"Finally(no_rows: "SELECT k FROM sales…")"#,
        r#"AtMostOnce(event: "sales.inserted", per: "request")"#,
        RULE,
    ),
    ("t.n <> r.n", "t.n <> t.n", RULE),
    ("t.n <> r.n", "t.n <> r.n AND r.at < now() - interval '1 hour'", RULE),
    ("worker.Work.refused", "worker.Work.failed", RULE),
    (
        r#"LeadsTo(…"k")"#,
        r#"Finally(no_rows: "SELECT t.k FROM TABLE t JOIN worked w ON w.k = t.k WHERE w.k IS NULL")"#,
        RULE,
    ),
    (r#"any_of: "worked", per: "k""#, r#"any_of: "worked""#, RULE),
];

fn mutated(text: &str, old: &str, new: &str) -> Option<String> {
    let (opening, closing) = old.split_once('…').unwrap_or((old, ""));
    let (before, rest) = text.split_once(opening)?;
    let after = &rest[rest.find(closing)? + closing.len()..];
    Some(format!("{before}{new}{after}"))
}

/// Returns a line for each warning, and `KIND NAME` for each name under `not tried`.
fn reports(result: &Value) -> String {
    let mut lines = gaps(result, "warning");
    for entry in result["not_tried"].as_array().unwrap() {
        let names = entry["names"].as_array().unwrap().iter();
        lines.extend(names.map(|name| format!("{} {name}", entry["kind"]).replace('"', "")));
    }
    lines.join("\n")
}

/// Returns each mutation that hides the bug of a system, and whether the sweep points at it.
fn hiding_mutations(number: u64) -> Vec<(String, bool)> {
    let planted = plant(number);
    if sweep(&planted.broken, SEEDS)["verdict"] != "not_as_expected" {
        return Vec::new();
    }
    let with_table = |text: &str| text.replace("TABLE", planted.table);
    let outcomes = MUTATIONS.iter().filter_map(|(old, new, pointers)| {
        let result = sweep(&mutated(&planted.broken, old, &with_table(new))?, SEEDS);
        let is_flagged =
            pointers.iter().any(|pointer| reports(&result).contains(&with_table(pointer)));
        (result["verdict"] == "as_expected")
            .then(|| (format!("{number}: `{old}` became `{new}`"), is_flagged))
    });
    outcomes.collect()
}

fn system_numbers() -> Vec<u64> {
    (rng_seed(0)..).take(amount(24, 60)).collect()
}

#[test]
#[ignore = "slow"]
fn four_in_five_mistakes_that_hide_a_planted_bug_are_pointed_at() {
    let all = map_in_parallel(&system_numbers(), |number| hiding_mutations(*number)).concat();
    let missed: Vec<_> =
        all.iter().filter(|(_, is_flagged)| !is_flagged).map(|(mutant, _)| mutant).collect();
    println!("{} of {} mutants were missed: {missed:#?}", missed.len(), all.len());
    assert!(all.len() >= 40 && 5 * missed.len() <= all.len());
}

#[test]
#[ignore = "slow"]
fn at_most_one_in_ten_correct_systems_is_warned_of_a_risk() {
    let numbers = system_numbers();
    let mut warned = map_in_parallel(&numbers, |number| {
        gaps(&sweep(&plant(*number).correct, SEEDS), "warning").concat()
    });
    warned.retain(|warnings| is_about_a_risk(warnings));
    assert!(10 * warned.len() <= numbers.len(), "{warned:#?}");
}
