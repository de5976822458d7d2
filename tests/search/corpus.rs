//! The laws that hold for every failure. Each failure is found, explained and shrunk once.
//!
//! ```text
//!   shipped failures ────────┐                ┌─▶ stories    have the causes, and agree with the trace
//!   swarms without a step ───┼──▶ Failure ────┼─▶ diagrams   draw causes above their effects
//!   systems with planted bugs┘                ├─▶ guards     fail with the bug, and pass after a repair
//!                                             ├─▶ near runs  pass with a repair, or under a guarantee
//!                                             ├─▶ fixes      lift the exception that the story names
//!                                             ├─▶ shrinking  keeps the system under test, and the cause
//!                                             └─▶ repairs    that `why` confirms hold on other seeds
//! ```
//!
//! `why` confirms a fix only within a large budget, so only the systems with a known repair get one.
//! `mutants` shows that each law can fail.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod entries;
mod guarantees;
mod mutants;

use crate::{
    amount::{allowance, amount, rng_seed},
    diagrams,
    laws::{self, Failure, Program, guards, near},
    parallel::map_in_parallel,
    planted_systems, shrink_design, stories,
    why::repairs,
};
use entries::{Entry, Origin};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    scenario::{load::load, plan::Plan, registry::Registry},
    search::shrink::CapturedRun,
};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The number of planted bugs whose repairs are checked, and of all planted bugs.
const PLANTED_WITH_REPAIRS: u64 = 12;
const PLANTED: u64 = 120;

/// What the laws say about one failure.
struct Outcome {
    story: laws::stories::Outcome,
    guard: guards::Outcome,
    near: near::Outcome,
    /// The breaches of the other laws.
    breaches: Vec<String>,
    /// The failure's address, if it has a known repair that `why` has missed.
    unrepaired: Option<String>,
}

/// What a set of failures must reach, and how many of them `why` may leave without a repair.
#[derive(Clone, Copy)]
struct Bounds {
    failures_min: usize,
    guards_min: usize,
    unrepaired_percent_max: usize,
}

/// Returns a new and empty folder.
fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("corpus").join(name);
    _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    folder
}

fn program(home: &Path) -> Program<'_> {
    Program { path: Path::new(env!("CARGO_BIN_EXE_splitbrain")), home }
}

fn plan(text: &str) -> Plan {
    load(&Registry::built_in(), "corpus", &EditedText::new(text))
        .unwrap_or_else(|error| panic!("{:?}\n{text}", error.mistakes))
}

fn check(entry: &Entry, failure: &Failure<'_>) -> Outcome {
    let original = plan(&entry.text);
    let run = CapturedRun::of(&original, Seed(failure.seed), &shrink_design::catch).run;
    let mut breaches = stories::invented_steps(&run);
    breaches.extend(diagrams::misplaced_marks(&run, &original));

    // The law of guards reports a failure that cannot be shrunk.
    if let Some(text) = failure.shrunk_text() {
        let shrunk = plan(&text);
        let shrunk_run = CapturedRun::of(&shrunk, Seed(1), &shrink_design::catch).run;
        breaches.extend(stories::invented_steps(&shrunk_run));
        breaches.extend(stories::untold_events(&shrunk_run));
        if original.setup.ablated != 0 {
            breaches.extend(guarantees::outlasts_repair((&entry.text, failure.seed), &text));
        }
        if matches!(entry.origin, Origin::Shipped | Origin::RepairedSystem(_)) {
            let audit = shrink_design::Audit {
                registry: &Registry::built_in(),
                property: &failure.property,
                original: &original,
                original_run: &run,
                shrunk: &shrunk,
                shrunk_run: &shrunk_run,
            };
            breaches.extend(audit.problems());
        }
    }

    let is_repaired = match &entry.origin {
        Origin::Shipped | Origin::Generated => true,
        Origin::RepairedSystem(repaired) => {
            breaches.extend(repairs::refuted_fixes(&entry.text, repaired, &failure.why));
            !failure.why["repair"].is_null()
        }
        Origin::Planted(planted) => {
            breaches.extend(planted_systems::refuted_fixes(planted, &failure.why));
            let first = failure.why["repair"]["change"].as_str().unwrap_or_default();
            planted.repairs.iter().any(|repair| first.contains(repair))
        }
    };
    breaches.extend(guarantees::fixes_under_exceptions(entry, failure));
    let mut designs = Vec::from_iter(entry.case.repairs.first().cloned());
    designs.extend(guarantees::covered_designs(entry, failure));
    Outcome {
        near: near::check(failure, &designs),
        story: laws::stories::check(failure),
        guard: guards::check(failure),
        breaches: breaches.iter().map(|it| format!("{it} | {}", failure.address())).collect(),
        unrepaired: (!is_repaired).then(|| failure.address()),
    }
}

fn objections(outcomes: Vec<Outcome>, bounds: Bounds) -> Vec<String> {
    let count = outcomes.len();
    let mut objections = Vec::new();
    let mut told = Vec::new();
    let mut guarded = Vec::new();
    let mut unrepaired = Vec::new();
    let mut near_outcomes = Vec::new();
    for outcome in outcomes {
        objections.extend(outcome.breaches);
        told.push(outcome.story);
        guarded.push(outcome.guard);
        near_outcomes.push(outcome.near);
        unrepaired.extend(outcome.unrepaired);
    }
    objections.extend(laws::stories::objections(&told));
    objections.extend(guards::objections(&guarded, bounds.guards_min));
    objections.extend(near::objections(&near_outcomes, bounds.guards_min));
    if count < bounds.failures_min {
        objections.push(format!("only {count} cases fail"));
    }
    if unrepaired.len() > allowance(bounds.unrepaired_percent_max, count) {
        objections.push(format!("`why` finds no repair for {unrepaired:?}"));
    }
    objections
}

#[track_caller]
fn assert_laws_hold(home: &Path, entries: &[Entry], bounds: Bounds) {
    let program = program(home);
    let outcomes = map_in_parallel(entries, |it| Some(check(it, &it.case.find(&program)?)));
    let objections = objections(outcomes.into_iter().flatten().collect(), bounds);
    assert!(objections.is_empty(), "{} objections:\n{}", objections.len(), objections.join("\n"));
}

/// Checks every second shipped failure. One test of all would take too long to share two cores.
fn check_shipped_failures(half: usize) {
    let home = folder(&format!("shipped_{half}"));
    let scenarios = entries::shipped_failures().into_iter().skip(half).step_by(amount(50, 2));
    let entries: Vec<Entry> = scenarios.map(|it| Entry::shipped(&it)).collect();
    let bounds = Bounds {
        failures_min: entries.len().max(amount(1, 110)),
        guards_min: amount(1, 40),
        unrepaired_percent_max: 0,
    };
    assert_laws_hold(&home, &entries, bounds);
}

#[test]
#[ignore = "slow"]
fn the_laws_hold_for_one_half_of_the_shipped_failures() {
    check_shipped_failures(0);
}

#[test]
#[ignore = "slow"]
fn the_laws_hold_for_the_other_half_of_the_shipped_failures() {
    check_shipped_failures(1);
}

/// The first seed chooses the sample, so the soak reaches every step and further planted bugs.
#[test]
#[ignore = "slow"]
fn the_laws_hold_for_a_sample_of_the_generated_failures() {
    let home = folder("generated");
    let mut entries = entries::omitted_steps();
    let numbers = PLANTED_WITH_REPAIRS..PLANTED;
    entries.extend(numbers.map(|number| Entry::planted(&home, rng_seed(0) + number)));
    let stride = amount(30, 6);
    let first = usize::try_from(rng_seed(0)).unwrap() % stride;
    let entries: Vec<Entry> = entries.into_iter().skip(first).step_by(stride).collect();
    let bounds =
        Bounds { failures_min: amount(4, 30), guards_min: amount(1, 6), unrepaired_percent_max: 0 };
    assert_laws_hold(&home, &entries, bounds);
}

#[test]
#[ignore = "slow"]
fn the_laws_hold_for_shipped_systems_and_why_repairs_three_quarters() {
    let home = folder("systems");
    let systems = entries::repaired_systems().into_iter().step_by(amount(10, 1));
    let entries: Vec<Entry> = systems.map(|it| Entry::repaired_system(&home, &it)).collect();
    let failures_min = entries.len().max(amount(1, 30));
    let bounds = Bounds { failures_min, guards_min: 0, unrepaired_percent_max: 25 };
    assert_laws_hold(&home, &entries, bounds);
}

#[test]
#[ignore = "slow"]
fn the_laws_hold_for_planted_bugs_and_the_first_fix_is_a_real_repair() {
    let home = folder("planted");
    let numbers = (rng_seed(0)..).take(amount(6, PLANTED_WITH_REPAIRS as usize));
    let entries: Vec<Entry> = numbers.map(|it| Entry::planted_with_repairs(&home, it)).collect();
    let bounds = Bounds { failures_min: entries.len(), guards_min: 0, unrepaired_percent_max: 20 };
    assert_laws_hold(&home, &entries, bounds);
}
