//! The reduced search finds what the unreduced one finds.
//!
//! ```text
//!   shipped scenario × omitted step ──▶ the same verdict
//!   generated protocol ──▶ invariants see the same clusters ──forbid one──▶ `run` reproduces it
//! ```

use super::generated::{Generated, SEEN, sends_to_itself};
use crate::{
    amount::{allowance, amount, has_fixed_seeds, rng_seed, seed_range},
    parallel::map_in_parallel,
    repository::{Shipped, read_file, shipped},
};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::Verdict,
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
    },
    search::{
        explore::{
            breadth_first::{Counterexample, SearchOptions, SearchReport, breadth_first},
            world::{Budgets, Network, WorldModel, WorldOptions},
        },
        export::{ExportError, export},
    },
};
use std::{collections::BTreeSet, ops::ControlFlow};

/// A run of the soak takes one in this many shipped scenarios.
const SOAK_STRIDE: usize = 40;

/// Returns one in `stride` shipped scenarios at the full amount. The small ones are always among them,
/// so that enough searches reach a verdict on any seeds.
pub(super) fn selected_scenarios(stride: usize) -> Vec<Shipped> {
    let stride = if has_fixed_seeds() { stride } else { SOAK_STRIDE };
    let mut selected = Vec::new();
    for (index, scenario) in shipped().into_iter().enumerate() {
        let is_drawn = index % stride == rng_seed(0) as usize % stride;
        if scenario.stem().starts_with("small_") || amount(false, is_drawn) {
            selected.push(scenario);
        }
    }
    selected
}

/// Returns the report of a search that ends within its bound, in a verdict.
pub(super) fn search(model: &WorldModel, states_max: u32) -> Option<SearchReport> {
    let options = SearchOptions { states_max, ..SearchOptions::default() };
    let report = breadth_first(model, &options, &mut |_| ControlFlow::Continue(())).report;
    let has_verdict = report.is_exhausted() || !report.violations.is_empty();
    (has_verdict && model.refused().is_none()).then_some(report)
}

/// Exports a counterexample, and asserts that a timed run of the file violates its property.
pub(super) fn reproduce(
    registry: &Registry,
    plan: &Plan,
    model: &WorldModel,
    mut found: Counterexample,
) -> Result<(), ExportError> {
    model.complete(&mut found);
    let text = export(registry, plan, model, &found)?.text();
    let written = load(registry, "written", &EditedText::new(text)).expect("the export loads");
    let (_, results) = written.runner().judge(Seed(1));
    let result = results.iter().find(|it| it.property == found.violation.property);
    assert!(result.is_some_and(|it| matches!(it.verdict, Verdict::Violated(_))), "{results:?}");
    Ok(())
}

/// Compares both searches of a scenario. Returns whether they find a violation, or `None` if the
/// unreduced search reaches no verdict.
fn compare(registry: &Registry, plan: &Plan, options: &WorldOptions, case: &str) -> Option<bool> {
    // Many searches reach this bound without a verdict, so the test's time grows with it. The soak
    // has fewer scenarios in one run.
    let states_max = if has_fixed_seeds() { amount(1_000, 2_000) } else { 20_000 };
    let unreduced = WorldModel::new(plan, options.clone());
    if unreduced.judged().is_empty() {
        return None;
    }
    let mut expected = search(&unreduced, states_max)?;
    let reduced = WorldModel::reduced(plan, options.clone());
    let mut report = search(&reduced, 50 * states_max).unwrap_or_else(|| panic!("{case}"));
    let (Some(expected), Some(found)) = (expected.violations.pop(), report.violations.pop()) else {
        assert!(expected.is_exhausted() && report.is_exhausted(), "{case}: the verdicts differ");
        for property in unreduced.judged().iter().map(|it| it.name) {
            assert_eq!(reduced.is_tested(property), unreduced.is_tested(property), "{case}");
        }
        return Some(false);
    };
    if let Err(error) = reproduce(registry, plan, &reduced, found) {
        let is_timed = reproduce(registry, plan, &unreduced, expected).is_ok();
        assert!(!is_timed, "{case}: only the unreduced path has a timed run: {error}");
    }
    Some(true)
}

#[test]
#[ignore = "slow"]
fn the_reductions_keep_the_verdict_of_every_shipped_scenario_and_omitted_step() {
    let registry = Registry::built_in();
    let verdicts = map_in_parallel(&selected_scenarios(1), |scenario| {
        let Shipped { name, text } = scenario;
        let plan = scenario.plan();
        let steps = plan.catalog.steps.iter().map(|step| format!("[{:?}]", step.name));
        let edits = steps.map(|steps| vec![("ablate".to_owned(), steps)]);
        let edits: Vec<_> = [Vec::new()].into_iter().chain(edits).collect();

        let mut verdicts = Vec::new();
        for (network, operations, crashes, firings) in BUDGETS {
            let budgets = Budgets { crashes, firings, ..Budgets::default() };
            let seed = Seed(rng_seed(1));
            let options =
                WorldOptions { network, operations, budgets, seed, ..WorldOptions::default() };
            for sets in &edits {
                let edited = edit(text, sets).expect("`ablate` can be set");
                let Ok(plan) = load(&registry, "shipped", &edited) else { continue };
                let case = format!("{name} {sets:?} {options:?}");
                match compare(&registry, &plan, &options, &case) {
                    None if sets.is_empty() => break,
                    verdict => verdicts.extend(verdict),
                }
            }
        }
        verdicts
    });
    let violated = verdicts.iter().flatten().filter(|is_violated| **is_violated).count();
    let exhausted = verdicts.iter().flatten().count() - violated;
    println!("{exhausted} searches are exhausted, and {violated} find a violation");
    // The full amount has about 3,000 and 600. New seeds have at least the scenarios of the quick one.
    let is_complete = amount(false, has_fixed_seeds());
    let (exhausted_min, violated_min) = if is_complete { (2_500, 500) } else { (50, 5) };
    assert!(exhausted >= exhausted_min && violated >= violated_min);
}

/// Each redelivery to this broker queues one more reply behind its grouped sync, so the handler of
/// that sync shows how many redeliveries the search has combined.
#[test]
fn redeliveries_that_accumulate_without_end_are_not_combined() {
    let text = EditedText::new(read_file("scenarios/outbox/gap_aware_waits.ron"));
    let plan = load(&Registry::built_in(), "outbox", &text).expect("the scenario is valid");
    let model = WorldModel::reduced(&plan, WorldOptions::default());
    assert_eq!(search(&model, 100), None);
    let coverage = model.coverage();
    let effects_max = coverage.handlers.values().map(|tested| tested.effects_max).max();
    assert!(effects_max.is_some_and(|effects| effects < 10), "{effects_max:?}");
}

/// The network, the operations, the crashes and the timer firings.
const BUDGETS: [(Network, usize, u16, Option<u32>); 2] =
    [(Network::Set, 1, 1, Some(1)), (Network::Multiset, 2, 1, Some(0))];

fn generated_plan(registry: &Registry, seed: u64, forbidden: &str) -> Plan {
    let invariant = ["state", "records", "late_state", "records", "step"][seed as usize % 5];
    let text = format!(
        r#"Scenario(
            title: "generated",
            protocol: Generated(seed: {seed}, forbidden: {forbidden:?}, observer: "{invariant}"),
            workload: Requests([
                (at: "0ms", node: "n1", ask: Write(key: 0, value: 1)),
                (at: "1ms", client: 2, node: "n2", ask: Write(key: 0, value: 2)),
            ]),
            checks: [Invariants(only: ["{invariant}"])],
            run: (for: "10s"),
        )"#
    );
    let loaded = load(registry, "generated", &EditedText::new(text));
    loaded.unwrap_or_else(|error| panic!("{:?}", error.mistakes))
}

#[test]
fn a_misspelled_setting_is_rejected_although_its_struct_ignores_it() {
    let registry = Registry::built_in().with_protocol::<Generated>();
    let text = r#"Scenario(title: "typo", protocol: Generated(sed: 1), run: (for: "1s"))"#;
    let error = load(&registry, "typo", &EditedText::new(text)).err().expect("`sed` is unknown");
    assert!(error.mistakes.iter().any(|it| it.message.contains("unknown field `sed`")));
}

/// Returns all that the invariants see in an exhaustive search, with its number of states.
pub(super) fn seen_by(model: &WorldModel) -> Option<(BTreeSet<String>, u32)> {
    SEEN.take();
    let report = search(model, amount(5_000, 100_000))?;
    Some((SEEN.take(), report.distinct))
}

#[test]
fn invariants_of_generated_protocols_see_the_same_clusters_with_the_reductions() {
    let registry = Registry::built_in().with_protocol::<Generated>();
    let seeds: Vec<u64> = seed_range(amount(15, 1_000)).collect();
    let counts = map_in_parallel(&seeds, |&seed| {
        let crashes = if seed % 7 == 0 { 2 } else { 1 };
        let budgets = Budgets { crashes, firings: Some(1), ..Budgets::default() };
        let network = if seed % 11 == 0 { Network::Set } else { Network::Multiset };
        let options = WorldOptions { operations: 2, budgets, network, ..WorldOptions::default() };
        let plan = generated_plan(&registry, seed, "");
        let (expected, states) = seen_by(&WorldModel::new(&plan, options.clone()))?;
        let (seen, reduced_states) = seen_by(&WorldModel::reduced(&plan, options.clone()))?;
        let different: Vec<_> = seen.symmetric_difference(&expected).collect();
        assert!(different.is_empty(), "seed {seed}: only one search sees {different:#?}");

        let forbidden = seen.iter().nth(seed as usize % seen.len())?;
        let plan = generated_plan(&registry, seed, forbidden);
        let model = WorldModel::reduced(&plan, options);
        let found = search(&model, u32::MAX).and_then(|mut report| report.violations.pop());
        let found = found.unwrap_or_else(|| panic!("seed {seed}: {forbidden} is not found"));
        let story = found.story.clone();
        if let Err(error) = reproduce(&registry, &plan, &model, found) {
            // The model also lets a node's message to itself wait, which no timed run does.
            assert!(sends_to_itself(seed), "seed {seed}: {forbidden}: {error}\n{story:#?}");
        }
        Some((states, reduced_states))
    });

    let counts: Vec<(u32, u32)> = counts.into_iter().flatten().collect();
    let states: u32 = counts.iter().map(|(states, _)| states).sum();
    let reduced_states: u32 = counts.iter().map(|(_, reduced)| reduced).sum();
    println!("{} protocols: {states} states, reduced to {reduced_states}", counts.len());
    assert!(seeds.len() - counts.len() <= allowance(50, seeds.len()));
    assert!(2 * reduced_states < states || !has_fixed_seeds());
}
