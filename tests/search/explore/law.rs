//! If a sweep's violation lies within a search's requests, budgets and clock readings, then the
//! search, if it is exhausted, finds one too.
//!
//! ```text
//!   shipped scenario × omitted step ──sweep──▶ a violation, and what it used ──explore──▶ no pass
//!   generated protocol × clients × disks × assumptions ──▶ invariants see no cluster in a run that a search misses
//! ```
//!
//! Each cluster is the violation of an invariant that forbids it, so one protocol tests many.

use super::{
    generated::{Generated, SEEN},
    reductions::{reproduce, search, seen_by, selected_scenarios},
};
use crate::{
    amount::{allowance, amount, has_fixed_seeds, seed_range},
    parallel::map_in_parallel,
    repository::Shipped,
};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::Verdict,
    engine::observe::trace::{Recording, TraceKind},
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
        run::Run,
    },
    search::explore::world::{Budgets, Network, WorldModel, WorldOptions},
};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// What the law says about one case.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Kept,
    Broken(String),
    /// The search has reached its bound on states.
    NotExhausted,
    Excused(Excuse),
}

/// Why an exhausted search may lack a violation that a run has. The search must state the limit, and
/// the scenario must have what it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Excuse {
    /// The model lacks a fault of the scenario, and the search says that it is no proof.
    UnmodelledFault,
    /// A pass states the clock readings that it has tried, and a run has others.
    ClockReadings,
}

/// The events of a sweep. Long runs seldom have a violation that a small search covers.
const SWEEP_EVENTS_MAX: u64 = 4_000;

/// How a scenario spells the faults of disks and clocks that no search has.
const UNMODELLED_FAULTS: [&str; 4] = ["BadDisk(", "FailForce(", "JumpClock(", "clocks:"];
/// The protocols that never read a clock.
const WITHOUT_CLOCKS: [&str; 2] = ["TwoPhaseCommit", "SagaOrchestration"];

/// The result of a search that has ended within its bound.
#[derive(Clone, Copy)]
struct Claim {
    has_violation: bool,
    is_conclusive: bool,
    reads_clocks: bool,
}

/// The model checker, or a mutant of it.
type Explorer = fn(&Plan, WorldOptions) -> Option<Claim>;

fn explore(plan: &Plan, options: WorldOptions) -> Option<Claim> {
    let model = WorldModel::reduced(plan, options);
    let report = search(&model, amount(2_000, 20_000))?;
    Some(Claim {
        has_violation: !report.violations.is_empty(),
        is_conclusive: model.is_conclusive(),
        reads_clocks: model.coverage().reads_clocks,
    })
}

/// Returns the breaches. Also objects if many cases are excused, or fewer than `kept_min` test the law.
fn objections(outcomes: &[Outcome], kept_min: usize) -> Vec<String> {
    let mut objections = Vec::new();
    let mut kept = 0;
    let mut excused = 0;
    for outcome in outcomes {
        match outcome {
            Outcome::Kept => kept += 1,
            Outcome::Broken(breach) => objections.push(breach.clone()),
            Outcome::NotExhausted => {}
            Outcome::Excused(_) => excused += 1,
        }
    }
    let counts =
        format!("{kept} of {} cases keep the law, and {excused} are excused", outcomes.len());
    println!("{counts}");
    if kept < kept_min || excused > allowance(20, kept) {
        objections.push(counts);
    }
    objections
}

/// Returns the smallest search that covers a run up to its violation of a property that `explore`
/// judges. Returns `None` if there is no such violation, or the search would be large.
fn covering_options(plan: &Plan, run: &Run) -> Option<WorldOptions> {
    let model = WorldModel::reduced(plan, WorldOptions::default());
    let violated_at = run.judgements.iter().find_map(|result| {
        let Verdict::Violated(witness) = &result.verdict else { return None };
        model.judged().iter().find(|property| property.name == result.property)?;
        witness.citations.iter().map(|citation| citation.at).max()
    })?;
    let count =
        |kind| run.entries.iter().filter(|it| it.kind == kind && it.at <= violated_at).count();
    let operations = count(TraceKind::Invoke);
    // A witness need not cite a crash that has lost what it cites, so later crashes count too.
    let all_crashes = run.entries.iter().filter(|it| it.kind == TraceKind::Crash).count();
    let crashes = if all_crashes <= 2 { all_crashes } else { count(TraceKind::Crash) };
    let firings = count(TraceKind::Timer);
    if operations > 5 || crashes > 2 || firings > 8 {
        return None;
    }

    let firings = Some(firings as u32);
    let budgets = Budgets { crashes: crashes as u16, firings, ..Budgets::default() };
    // The network `set` also covers the duplicates that a run may have had.
    let options = WorldOptions { operations, budgets, seed: run.seed, ..WorldOptions::default() };
    let model = WorldModel::reduced(plan, options.clone());
    let planned = model.asked().iter().map(|it| (it.entry.op, it.entry.operation));
    let invoked = run.history[..operations].iter().map(|it| (it.op, it.operation));
    planned.eq(invoked).then_some(options)
}

/// Returns the search that covers the first violation of a sweep that a small search covers.
fn first_covered_violation(plan: &Plan) -> Option<WorldOptions> {
    let mut runner = plan.runner();
    let mut events = 0;
    for seed in seed_range(amount(10, 100)).map(Seed) {
        let (_, results) = runner.judge(seed);
        events += runner.simulation().counters().events;
        if events > SWEEP_EVENTS_MAX {
            break;
        }
        if results.iter().any(|result| matches!(result.verdict, Verdict::Violated(_)))
            && let Some(options) = covering_options(plan, &runner.run(seed, Recording::Full))
        {
            return Some(options);
        }
    }
    None
}

fn check_plan(plan: &Plan, case: &str, explorer: Explorer) -> Option<Outcome> {
    let options = first_covered_violation(plan)?;
    let Some(claim) = explorer(plan, options.clone()) else { return Some(Outcome::NotExhausted) };
    let has_unmodelled_fault = UNMODELLED_FAULTS.iter().any(|fault| plan.text.contains(fault));
    Some(if claim.has_violation {
        Outcome::Kept
    } else if !claim.is_conclusive && has_unmodelled_fault {
        Outcome::Excused(Excuse::UnmodelledFault)
    } else if claim.reads_clocks && !WITHOUT_CLOCKS.contains(&plan.protocol.as_str()) {
        Outcome::Excused(Excuse::ClockReadings)
    } else {
        let Claim { is_conclusive, reads_clocks, .. } = claim;
        Outcome::Broken(format!(
            "{case}: conclusive {is_conclusive}, clocks {reads_clocks}, {options:?}"
        ))
    })
}

/// One early crash, so that a violation needs few timer firings.
const EARLY_CRASH: &str = r#"[(id: "early", when: Times(count: (1, 1), within: ("0s", "20ms")),
    do: Crash(node: Any, down: "1ms..5ms"))]"#;

/// Tests the law with each step omitted, under the scenario's faults and under one crash.
fn check_scenario(scenario: &Shipped, explorer: Explorer) -> Vec<Outcome> {
    let registry = Registry::built_in();
    let mut outcomes = Vec::new();
    let plan = scenario.plan();
    if plan.protocol == "System" {
        return outcomes;
    }
    let steps = plan.catalog.steps.iter().map(|step| format!("[{:?}]", step.name));
    for omitted in std::iter::once("[]".to_owned()).chain(steps) {
        let own_faults = vec![("ablate".to_owned(), omitted)];
        let mut one_crash = own_faults.clone();
        one_crash.push(("faults".to_owned(), EARLY_CRASH.to_owned()));
        for sets in [own_faults, one_crash] {
            let edited = edit(&scenario.text, &sets).expect("both fields can be set");
            let Ok(plan) = load(&registry, "shipped", &edited) else { continue };
            let case = format!("{} {sets:?}", scenario.name);
            match catch_unwind(AssertUnwindSafe(|| check_plan(&plan, &case, explorer))) {
                Ok(outcome) => outcomes.extend(outcome),
                Err(_) => outcomes.push(Outcome::Broken(format!("{case}: a panic"))),
            }
        }
    }
    outcomes
}

#[test]
#[ignore = "slow"]
fn no_search_passes_a_shipped_scenario_that_a_sweep_fails_within_its_budgets() {
    let outcomes = map_in_parallel(&selected_scenarios(3), |it| check_scenario(it, explore));
    let outcomes: Vec<Outcome> = outcomes.into_iter().flatten().collect();
    let kept_min = if has_fixed_seeds() { amount(10, 100) } else { 10 };
    assert_eq!(objections(&outcomes, kept_min), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn a_search_that_passes_panics_or_gives_up_breaks_the_law() {
    const PASS: Claim = Claim { has_violation: false, is_conclusive: true, reads_clocks: false };
    let mutants: [Explorer; 5] = [
        |_, _| Some(PASS),
        |_, _| Some(Claim { is_conclusive: false, ..PASS }),
        |_, _| Some(Claim { reads_clocks: true, ..PASS }),
        |_, _| None,
        |plan, options| {
            assert!(options.budgets.crashes == 0, "this mutant panics at a crash");
            explore(plan, options)
        },
    ];
    let scenario = Shipped::named("two_phase_commit/first_failure");
    assert_eq!(objections(&check_scenario(&scenario, explore), 1), [""; 0]);
    for (index, mutant) in mutants.into_iter().enumerate() {
        assert_ne!(objections(&check_scenario(&scenario, mutant), 1), [""; 0], "mutant {index}");
    }
}

const CLIENTS: [&str; 5] = [
    "()",
    r#"(timeout: "20ms", attempts_max: 2, retry: Immediate)"#,
    "(server: Leader)",
    "(server: Same)",
    r#"(timeout: "20ms", attempts_max: 2, retry: Immediate, server: Leader)"#,
];

fn generated_plan(registry: &Registry, seed: u64, forbidden: &str) -> Plan {
    let index = seed as usize;
    let clients = CLIENTS[index % CLIENTS.len()];
    let disk = ["Keep", "Wipe", "KeepCache"][index / 3 % 3];
    let invariant = ["state", "records", "late_state", "step"][index / 2 % 4];
    let operations = if clients.contains("retry") { 1 } else { 2 };
    let has_gateway = index % 7 < 3;
    let assumes = index % 11 < 4;
    let text = format!(
        r#"Scenario(
            title: "generated",
            protocol: Generated(
                seed: {seed}, has_leader: true, forbidden: {forbidden:?}, observer: "{invariant}",
                has_gateway: {has_gateway}, assumes: {assumes},
            ),
            network: (latency: LogUniform("1ms", "40ms")),
            disk: (force: LogUniform("1ms", "10ms")),
            workload: Registers(clients: 1, think: "1ms", reads: "0%", operations_max: {operations}),
            clients: {clients},
            patience: "60ms",
            faults: [(id: "crash", when: Times(count: (0, 1), within: ("0s", "100ms")),
                do: Crash(node: Any, down: "1ms..20ms", disk: {disk}))],
            budget: Unlimited,
            checks: [Invariants(only: ["{invariant}"])],
            run: (for: "1s"),
        )"#
    );
    let loaded = load(registry, "generated", &EditedText::new(text));
    loaded.unwrap_or_else(|error| panic!("{:?}", error.mistakes))
}

fn generated_options() -> WorldOptions {
    let budgets = Budgets { crashes: 1, firings: Some(0), ..Budgets::default() };
    WorldOptions { operations: 2, budgets, network: Network::Multiset, ..WorldOptions::default() }
}

/// Compares the clusters of runs with those of a search with these options.
fn check_generated(seeds: &[u64], options: &WorldOptions) -> Vec<Outcome> {
    let registry = Registry::built_in().with_protocol::<Generated>();
    map_in_parallel(seeds, |&seed| {
        let plan = generated_plan(&registry, seed, "");
        SEEN.take();
        let mut runner = plan.runner();
        for run in 1..=amount(50, 500) {
            runner.judge(Seed(run));
        }
        let reached = SEEN.take();

        // These scenarios have no fault that the model lacks, so nothing excuses a search.
        let model = WorldModel::reduced(&plan, options.clone());
        let Some((seen, _)) = seen_by(&model) else { return Outcome::NotExhausted };
        match reached.difference(&seen).next() {
            Some(cluster) => Outcome::Broken(format!("seed {seed}: only a run reaches {cluster}")),
            None => Outcome::Kept,
        }
    })
}

#[test]
fn a_search_sees_every_cluster_that_runs_of_a_generated_protocol_reach() {
    let seeds: Vec<u64> = seed_range(amount(20, 1_000)).collect();
    let kept_min = seeds.len() - allowance(50, seeds.len());
    assert_eq!(objections(&check_generated(&seeds, &generated_options()), kept_min), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn a_search_that_leaves_out_crashes_breaks_the_law() {
    let mut options = generated_options();
    options.budgets.crashes = 0;
    let seeds: Vec<u64> = seed_range(30).collect();
    assert_ne!(objections(&check_generated(&seeds, &options), 0), [""; 0]);
}

/// The converse of the law: the model has no clients or crashes that the scenario's runs lack.
#[test]
#[ignore = "slow"]
fn the_reductions_keep_the_clusters_of_clients_and_lost_disks_and_runs_reach_them() {
    let registry = Registry::built_in().with_protocol::<Generated>();
    let seeds: Vec<u64> = seed_range(amount(45, 1_000)).collect();
    let exports = map_in_parallel(&seeds, |&seed| {
        let plan = generated_plan(&registry, seed, "");
        let (expected, _) = seen_by(&WorldModel::new(&plan, generated_options()))?;
        let (seen, _) = seen_by(&WorldModel::reduced(&plan, generated_options()))?;
        let different: Vec<_> = seen.symmetric_difference(&expected).collect();
        assert!(different.is_empty(), "seed {seed}: only one search sees {different:#?}");

        let forbidden = seen.iter().nth(seed as usize % seen.len())?;
        let plan = generated_plan(&registry, seed, forbidden);
        let model = WorldModel::reduced(&plan, generated_options());
        let found = search(&model, u32::MAX).and_then(|mut report| report.violations.pop());
        let found = found.unwrap_or_else(|| panic!("seed {seed}: {forbidden} is not found"));
        let story = found.story.clone();
        let exported = reproduce(&registry, &plan, &model, found);
        Some(exported.map_err(|error| format!("seed {seed}: {error}: {story:#?}")))
    });

    // The model lets a message to oneself wait, and a client's timeouts differ. No timed run does.
    let exports: Vec<_> = exports.into_iter().flatten().collect();
    let failed: Vec<_> = exports.iter().filter_map(|export| export.as_ref().err()).collect();
    println!("{} of {} paths have no timed run: {failed:#?}", failed.len(), exports.len());
    assert!(seeds.len() - exports.len() <= allowance(50, seeds.len()));
    assert!(failed.len() <= allowance(10, exports.len()));
}
