//! Planted bugs in protocols that are not built in, found by every kind of search.
//!
//! ```text
//!   planted/announcer.rs   SendFirst · Impatient     violates agreement, in two different ways
//!   planted/ledger.rs      Forgetful                 violates at-most-once
//!   planted/majority.rs    Half                      violates validity
//!   planted/bugs.rs        the four of them, and the scenarios in which they are looked for
//!
//!   each:  sweep · single faults · every order  ──▶ the bug is found, the correct variant passes
//!          a failing seed ──shrink──▶ a few faults, 1-minimal ──text──▶ the same failure
//! ```
//!
//! splitbrain may have been tuned to the bugs of its own two-phase commit. These protocols were
//! written separately, and each differs from its correct variant in one decision. All four bugs
//! need a fault or an unlucky order: a fault-free run shows none of them.
//!
//! Limits: a scenario from which no single element can be removed may be only a local minimum.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod announcer;
mod bugs;
mod ledger;
mod majority;

use bugs::{BUGS, Bug, SEND_FIRST, UNILATERAL_ABORT, fault_free, plan, registry, swarm};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText, time::Duration},
    scenario::{load::load, plan::Plan, write::Draft},
    search::{
        explore::{
            breadth_first::{ExploreResult, SearchOptions, breadth_first},
            world::{Budgets, WorldModel, WorldOptions},
        },
        fingerprint::Fingerprint,
        matrix::{self, CellVerdict, Matrix, RestartModes},
        seeds::{Seeds, Slice},
        shrink::{CapturedRun, ShrinkContext, ShrinkResult, shrink},
        sweep::{self, SequentialExecutor, SweepResult, SweepStopReason},
    },
};
use std::ops::ControlFlow;

/// Runs `work` without catching panics, so that a panic fails the test.
#[expect(clippy::unnecessary_wraps, reason = "the callback type requires a `Result`")]
fn run_uncaught(work: &mut dyn FnMut()) -> Result<(), String> {
    work();
    Ok(())
}

// A sweep of seeds.

fn run_sweep(plan: &Plan) -> SweepResult {
    let seeds = Seeds::range(1, 512).unwrap();
    let params = sweep::SweepParams {
        plan,
        seeds: &seeds,
        slice: Slice::WHOLE,
        failures_max: None,
        known: &[],
        catch: &run_uncaught,
    };
    let swept = sweep::sweep(&params, &SequentialExecutor, &mut |_, _| {});
    assert_eq!(swept.ending, SweepStopReason::Complete);
    swept
}

#[test]
#[ignore = "slow"]
fn a_sweep_finds_every_planted_bug_and_no_violation_in_the_correct_variants() {
    for bug in &BUGS {
        let sound = run_sweep(&swarm(bug.sound, bug.checks));
        assert!(sound.tally.failures.is_empty(), "{}: {:?}", bug.sound, sound.tally.failures);
        let property = &sound.tally.properties[bug.breaks];
        assert!(property.exercised > 400 && property.unknown == 0, "{}: {property:?}", bug.sound);
        let planted = run_sweep(&swarm(bug.planted, bug.checks));
        let found = &planted.tally.failures;
        for (what, failure) in found {
            println!("{:30} {what} in {} seeds: {}", bug.planted, failure.seeds, failure.sentence);
        }
        assert!(found.keys().any(|what| what.property == bug.breaks), "{}: {found:?}", bug.planted);
    }
}

// Single faults.

/// Reruns a one-request scenario once for each single fault at each event, and returns the results.
fn fault_matrix(protocol: &str, checks: &str) -> Matrix {
    let (registry, plan) = (registry(), fault_free(protocol, checks));
    let params = matrix::MatrixParams {
        registry: &registry,
        plan: &plan,
        seed: Seed(1),
        operations: 1,
        returns: RestartModes::Later,
        pairs: 0,
        catch: &run_uncaught,
    };
    matrix::matrix(&params, false, &mut |_| {}).unwrap()
}

#[test]
#[ignore = "slow"]
fn the_fault_matrix_finds_every_planted_bug_and_passes_the_correct_variants() {
    for bug in &BUGS {
        let violated = |verdict: &CellVerdict| matches!(verdict, CellVerdict::Violated(_));
        let sound = fault_matrix(bug.sound, bug.checks);
        let broken: Vec<&str> = sound
            .all()
            .filter(|cell| violated(&cell.verdict))
            .map(|cell| cell.id.as_str())
            .collect();
        assert_eq!(broken, [""; 0], "{}", bug.sound);
        let planted = fault_matrix(bug.planted, bug.checks);
        assert!(!violated(&planted.calm.verdict), "{} must pass without faults", bug.planted);
        let fails = |verdict: &CellVerdict| matches!(verdict, CellVerdict::Violated(violations) if violations.iter().any(|one| one == bug.breaks));
        let cells = planted.cells.iter().filter(|cell| fails(&cell.verdict));
        let cells: Vec<&str> = cells.map(|cell| cell.id.as_str()).collect();
        println!("{:30} {} of {}: {cells:?}", bug.planted, cells.len(), planted.cells.len());
        assert!(!cells.is_empty(), "{}", bug.planted);
    }
}

// Exhaustive exploration.

fn explore_with_one_crash(protocol: &str, checks: &str) -> ExploreResult {
    let budgets = Budgets { crashes: 1, ..Budgets::default() };
    let model = WorldModel::new(
        &fault_free(protocol, checks),
        WorldOptions { budgets, ..WorldOptions::default() },
    );
    let options = SearchOptions { states_max: 300_000, ..SearchOptions::default() };
    let explored = breadth_first(&model, &options, &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored
}

#[test]
#[ignore = "slow"]
fn exploration_finds_every_planted_bug_and_passes_the_correct_variants() {
    for bug in &BUGS {
        let sound = explore_with_one_crash(bug.sound, bug.checks).report;
        assert!(sound.is_exhausted() && sound.violations.is_empty(), "{:?}", sound.violations);
        let planted = explore_with_one_crash(bug.planted, bug.checks).report;
        let found = planted.violations.first().unwrap_or_else(|| panic!("{}", bug.planted));
        println!(
            "{:30} {} steps; sound: {} states: {}",
            bug.planted,
            found.story.len(),
            sound.distinct,
            found.violation.witness
        );
        assert_eq!(found.violation.property, bug.breaks, "{}", bug.planted);
    }
}

// Shrinking.

/// Returns the first `count` seeds that expose the bug, each with its failure's fingerprint.
fn failures(bug: &Bug, count: usize) -> Vec<(Seed, Fingerprint)> {
    let plan = swarm(bug.planted, bug.checks);
    let mut runner = plan.runner();
    let fails = |seed| {
        let (_, results) = runner.judge(Seed(seed));
        let mut found = results.iter().filter_map(|one| Fingerprint::of(one, &plan.catalog));
        found.find(|found| found.property == bug.breaks).map(|found| (Seed(seed), found))
    };
    (1..3_000).filter_map(fails).take(count).collect()
}

fn shrink_failure(bug: &Bug, seed: Seed, fingerprint: &Fingerprint) -> ShrinkResult {
    let registry = registry();
    let context = ShrinkContext { registry: &registry, catch: &run_uncaught, runs_max: 3_000 };
    shrink(context, &swarm(bug.planted, bug.checks), seed, fingerprint)
        .unwrap_or_else(|error| panic!("{fingerprint}@{seed}: {error}"))
}

/// Serializes a scenario, reloads and runs it, and returns the fingerprints of its failures.
fn draft_failures(draft: &Draft) -> Vec<Fingerprint> {
    match load(&registry(), "draft", &EditedText::new(draft.text())) {
        Ok(plan) => CapturedRun::of(&plan, Seed(7), &run_uncaught).fingerprints(),
        Err(_) => Vec::new(),
    }
}

/// Returns every copy of the scenario with one element removed, to test that it is minimal.
fn smaller_drafts(draft: &Draft) -> Vec<Draft> {
    /// Returns one copy of the draft for each element of `list`, with that element removed.
    fn single_removals<T: Clone>(
        draft: &Draft,
        list: impl Fn(&mut Draft) -> &mut Vec<T>,
    ) -> Vec<Draft> {
        let count = list(&mut draft.clone()).len();
        let without = |index| {
            let mut smaller = draft.clone();
            list(&mut smaller).remove(index);
            smaller
        };
        (0..count).map(without).collect()
    }
    let mut all = single_removals(draft, |draft| &mut draft.faults);
    all.extend(single_removals(draft, |draft| &mut draft.operations));
    all.extend(single_removals(draft, |draft| &mut draft.script.messages));
    all.extend(single_removals(draft, |draft| &mut draft.script.forces));
    all.extend(single_removals(draft, |draft| &mut draft.script.timers));
    all.extend(single_removals(draft, |draft| &mut draft.script.choices));
    all.extend(single_removals(draft, |draft| &mut draft.script.clocks));
    all
}

/// Runs a shrunk scenario for 2 s on the correct version of the protocol, and returns its failures.
fn failures_without_bug(bug: &Bug, mut draft: Draft) -> Vec<Fingerprint> {
    assert_eq!(draft.protocol, bug.planted);
    bug.sound.clone_into(&mut draft.protocol);
    draft.run_for = Duration::from_secs(2); // A shrunk run ends at the violation.
    let sound = plan(&draft.text());
    CapturedRun::of(&sound, Seed(7), &run_uncaught).fingerprints()
}

#[test]
#[ignore = "slow"]
fn planted_bugs_shrink_to_minimal_scenarios_that_the_correct_protocol_passes() {
    for bug in &BUGS {
        for (seed, target) in failures(bug, 8) {
            let ShrinkResult { draft, before, runs, cut_short, .. } =
                shrink_failure(bug, seed, &target);
            let (size, text) = (draft.size(), draft.text());
            println!("{:30} {target}@{seed}: {before:?} → {size:?}, {runs} runs", bug.planted);
            assert!(!cut_short && size.faults <= 3 && size.oddities() <= 3, "{size:?}\n{text}");
            assert!(draft_failures(&draft).contains(&target), "{text}");
            for smaller in smaller_drafts(&draft) {
                assert!(
                    !draft_failures(&smaller).contains(&target),
                    "a smaller scenario must not fail:\n{}",
                    smaller.text()
                );
            }
            assert_eq!(failures_without_bug(bug, draft), [], "{text}");
        }
    }
}

// Grouping failures by bug.

#[test]
#[ignore = "slow"]
fn seeds_that_fail_from_the_same_bug_have_the_same_fingerprint() {
    for bug in &BUGS {
        let found = failures(bug, 8);
        assert_eq!(found.len(), 8, "{}", bug.planted);
        let (_, first) = &found[0];
        for (seed, other) in &found {
            assert_eq!(other, first, "{} {seed}", bug.planted);
        }
    }
}

#[test]
fn two_bugs_that_violate_one_property_have_different_fingerprints() {
    assert_eq!(SEND_FIRST.breaks, UNILATERAL_ABORT.breaks);
    let of = |bug| failures(bug, 1).pop().expect("some seed finds the bug").1;
    let (send_first, impatient) = (of(&SEND_FIRST), of(&UNILATERAL_ABORT));
    assert_eq!(send_first.property, impatient.property);
    assert_ne!(send_first, impatient, "the two bugs have different fingerprints");
}
