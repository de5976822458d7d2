//! Stories and `why` on generated systems, each with one known bug among unrelated work.
//!
//! ```text
//!   correct system ──plant a bug──▶ failing seed ─┬─ run ──▶ the planted steps, and little else
//!                                                 └─ why ──▶ a real repair, and no false fix
//! ```
//!
//! `corpus` asks `why`, and passes its answer to `refuted_fixes`.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

pub(crate) mod generator;

use crate::{
    amount::{amount, rng_seed},
    why::{
        commands::{scratch, stdout},
        standards::fixes_failing_under_load,
    },
};
use generator::{Planted, plant};
use serde_json::Value;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::Verdict,
    engine::{events::operations::OpOutcome, observe::trace::Recording},
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
    },
};
use std::{fs, ops::Range};

type Overrides = [(String, String)];

/// Returns the seeds of the systems to generate.
fn generator_seeds(count: u64) -> Range<u64> {
    let first = rng_seed(0);
    first..first + count
}

fn plan(text: &str, sets: &Overrides) -> Plan {
    let edited: EditedText = edit(text, sets).unwrap();
    load(&Registry::built_in(), "planted", &edited)
        .unwrap_or_else(|error| panic!("{:?}\n{}", error.mistakes, error.text))
}

fn failing_seed(plan: &Plan, mut seeds: Range<u64>) -> Option<u64> {
    let mut runner = plan.runner();
    seeds.find(|seed| {
        runner
            .judge(Seed(*seed))
            .1
            .iter()
            .any(|result| matches!(result.verdict, Verdict::Violated(_)))
    })
}

/// Saves the broken system, and returns `'PATH@SEED'` for a run that fails only because of its bug.
fn failing_run(number: u64, planted: &Planted) -> String {
    let seed = failing_seed(&plan(&planted.broken, &[]), 1..200)
        .unwrap_or_else(|| panic!("no seed fails:\n{}", planted.broken));
    assert_eq!(
        failing_seed(&plan(&planted.correct, &[]), seed..seed + 1),
        None,
        "{}",
        planted.correct
    );
    let file = scratch(&format!("planted_{number}.ron"));
    fs::write(&file, &planted.broken).unwrap();
    format!("'{}@{seed}'", file.display())
}

#[test]
#[ignore = "slow"]
fn the_story_of_a_planted_bug_has_its_steps_and_little_unrelated_work() {
    let numbers = generator_seeds(amount(6, 300));
    let mut incomplete = Vec::new();
    let mut lines = 0;
    let mut unrelated = 0;
    for number in numbers.clone() {
        let planted = plant(number);
        let output_text = stdout(&format!("splitbrain run {}", failing_run(number, &planted)));
        let below = output_text
            .lines()
            .skip_while(|line| !line.starts_with("VIOLATED"))
            .skip_while(|line| !line.is_empty());
        let story: Vec<&str> = below.skip(1).take_while(|line| line.starts_with(' ')).collect();
        lines += story.len();
        unrelated += story.iter().filter(|line| line.contains("noise")).count();
        let text =
            story.iter().flat_map(|line| line.split_whitespace()).collect::<Vec<_>>().join(" ");
        if planted.steps.iter().any(|(step, count)| text.matches(step.as_str()).count() < *count) {
            incomplete.push(format!("{number} {:?}\n{}", planted.bug, story.join("\n")));
        }
    }
    let (count, missed) = (numbers.count(), incomplete.join("\n"));
    println!(
        "{} of {count} stories lack a step; {unrelated} of {lines} lines are unrelated\n{missed}",
        incomplete.len()
    );
    assert!(20 * incomplete.len() <= count && 4 * unrelated <= lines);
}

/// Runs twelve requests one at a time without faults, and returns which succeed. Asserts that each
/// successful request also took effect.
fn serial_successes(planted: &Planted, system: &str, fix: &Overrides) -> Vec<bool> {
    let Planted { fields, effect, .. } = planted;
    let calls = format!(r#"(to: "api.act", think: "3s", operations_max: 12, fields: {fields})"#);
    let rule = format!(
        "SELECT s.request FROM api.act.succeeded s WHERE NOT EXISTS (SELECT 1 FROM {effect} e WHERE e.request = s.request)"
    );
    let serial = [
        ("workload", format!("Calls([{calls}])")),
        ("faults", "[]".to_owned()),
        ("checks", format!(r#"[Rules({{"complete": Finally(no_rows: "{rule}")}})]"#)),
        ("patience", "\"10s\"".to_owned()),
        ("run", r#"(for: "90s", quiet_tail: "10s")"#.to_owned()),
    ];
    let sets = [fix, &serial.map(|(path, value)| (path.to_owned(), value))].concat();
    let run = plan(system, &sets).runner().run(Seed(1), Recording::HashOnly);
    assert_eq!(run.judgements[0].verdict, Verdict::Holds, "{fix:?}\n{system}");
    run.history.iter().map(|call| matches!(call.ending, Some((_, OpOutcome::Ok(_))))).collect()
}

/// Describes each fix that `why` claims, and that fails on other seeds or changes a response.
pub(crate) fn refuted_fixes(planted: &Planted, result: &Value) -> Vec<String> {
    let expected = serial_successes(planted, &planted.correct, &[]);
    let mut refuted = fixes_failing_under_load(&planted.broken, result);
    let changes = result["causes"].as_array().unwrap().iter();
    for fix in changes.filter(|change| change["fix"]["status"] == "fixes") {
        let sets: Vec<(String, String)> = serde_json::from_value(fix["sets"].clone()).unwrap();
        let further = 1_000_000..1_000_000 + amount(10, 200);
        if let Some(seed) = failing_seed(&plan(&planted.broken, &sets), further) {
            refuted.push(format!("{} fails in seed {seed}", fix["change"]));
        } else if serial_successes(planted, &planted.broken, &sets) != expected {
            refuted.push(format!("{} changes an answer", fix["change"]));
        }
    }
    refuted
}
