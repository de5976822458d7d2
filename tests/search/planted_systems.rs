//! Stories and `why` on generated systems, each with one known bug among unrelated work.
//!
//! ```text
//!   correct system ──plant a bug──▶ failing seed ─┬─ run ──▶ the planted steps, and little else
//!                                                 └─ why ──▶ a real repair, and no false fix
//! ```

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

pub(crate) mod generator;

use crate::{
    amount::{amount, has_fixed_seeds, rng_seed},
    parallel::map_in_parallel,
    why::{
        commands::{json, scratch, stdout},
        standards::fixes_failing_under_load,
    },
};
use generator::{Planted, plant};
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
fn failing_run(number: u64, planted: &Planted, purpose: &str) -> String {
    let seed = failing_seed(&plan(&planted.broken, &[]), 1..200)
        .unwrap_or_else(|| panic!("no seed fails:\n{}", planted.broken));
    assert_eq!(
        failing_seed(&plan(&planted.correct, &[]), seed..seed + 1),
        None,
        "{}",
        planted.correct
    );
    let file = scratch(&format!("planted_{purpose}_{number}.ron"));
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
        let output_text =
            stdout(&format!("splitbrain run {}", failing_run(number, &planted, "story")));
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

/// Runs `splitbrain why` on a generated buggy system. Returns the top suggestion if it is not a
/// known repair, and each claimed fix that fails on other seeds or changes a response.
fn check_fixes(number: u64) -> (Option<String>, Vec<String>) {
    let planted = plant(number);
    let result = json(&format!(
        "splitbrain why {} -j 1 {}",
        failing_run(number, &planted, "why"),
        amount("--budget 600", "")
    ));
    let first = result["repair"]["change"].as_str().unwrap_or("no fix");
    let is_repair = planted.repairs.iter().any(|repair| first.contains(repair));
    let expected = serial_successes(&planted, &planted.correct, &[]);
    let changes = result["causes"].as_array().unwrap().iter();
    let fixes = changes.filter(|change| change["fix"]["status"] == "fixes");
    let refuted = fixes.filter_map(|fix| {
        let sets: Vec<(String, String)> = serde_json::from_value(fix["sets"].clone()).unwrap();
        let further = 1_000_000..1_000_000 + amount(10, 200);
        let failure = failing_seed(&plan(&planted.broken, &sets), further)
            .map(|seed| format!("fails in seed {seed}"));
        let change = (serial_successes(&planted, &planted.broken, &sets) != expected)
            .then(|| "changes an answer".to_owned());
        failure
            .or(change)
            .map(|fault| format!("{number} {:?}: {} {fault}", planted.bug, fix["change"]))
    });
    let overloaded = fixes_failing_under_load(&planted.broken, &result);
    let refuted = refuted.chain(overloaded.iter().map(|fix| format!("{number}: {fix}")));
    ((!is_repair).then(|| format!("{number} {:?}: {first}", planted.bug)), refuted.collect())
}

#[test]
#[ignore = "slow"]
fn the_first_fix_of_a_planted_bug_is_a_real_repair_and_no_fix_is_false() {
    let numbers: Vec<_> = generator_seeds(amount(6, 12)).collect();
    let (missed, refuted): (Vec<_>, Vec<_>) =
        map_in_parallel(&numbers, |number| check_fixes(*number)).into_iter().unzip();
    let (missed, refuted) = (missed.into_iter().flatten().collect::<Vec<_>>(), refuted.concat());
    let count = numbers.len();
    println!("{} of {count} first fixes are no real repair: {missed:#?}", missed.len());
    assert!(refuted.is_empty(), "{refuted:#?}");
    assert!(!has_fixed_seeds() || 5 * missed.len() <= count);
}
