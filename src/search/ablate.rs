//! Ablation: skips one protocol step and counts the seeds that violate the property it protects.
//!
//! ```text
//!   for each scenario, until a step is caught:
//!     control: no step skipped ──seeds──▶ which steps are reached?   is anything violated?
//!     a reached step skipped   ──seeds──▶ seeds in which the step's property is violated
//! ```
//!
//! A skipped step is detected (caught) only if its declared property is violated while the control,
//! the same scenario with the step kept, passes on the same seeds. The control's counters show
//! whether a protocol variant has the step at all. A fault-free run could not show that, since
//! recovery steps need a crash.
//!
//! Every step gets the same number of seeds, so detection counts are binomial. A handler panic is
//! reported as a failure, but does not count as catching the step.
//!
//! Limits: steps are skipped one at a time, so two redundant steps mask each other.

use super::{
    block::PanicCatcher,
    shrink::{ShrinkContext, shrink},
    sweep::{JobExecutor, JobFn, WorkerStopReason},
};
use crate::scenario::accounting::reached_steps;
use crate::{
    base::order::CollectTree as _,
    checkers::CheckResult,
    engine::api::protocol::StepInfo,
    scenario::{load::load, plan::CheckedRun, write::DraftSize},
    search::prelude::*,
};
use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc};

pub mod table;

/// A scenario that is run with one protocol step skipped at a time.
pub struct AblationScenario {
    /// The path of the scenario file.
    pub path: String,
    /// The loaded scenario.
    pub plan: Plan,
}

/// The parameters of an ablation, which skips each protocol step in turn.
pub struct AblationParams<'a> {
    /// The scenarios to try, starting with the one most likely to find a failure.
    #[doc(alias = "scenarios")]
    pub places: &'a [AblationScenario],
    /// The protocol steps to skip, by index in the protocol's list of steps.
    pub steps: &'a [usize],
    /// The first seed.
    pub start: u64,
    /// The number of seeds per step and scenario.
    pub seeds: u64,
    /// The function that turns a panic in a run into an error.
    pub catch: &'a PanicCatcher,
}

/// The result of an ablation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AblationResult {
    /// One row per step, in the requested order.
    pub rows: Vec<AblationRow>,
    /// The failures that occur without skipping any step.
    #[doc(alias = "control_failures")]
    pub red: Vec<ControlFailure>,
    /// Whether the ablation completed or was stopped.
    pub halt: WorkerStopReason,
}

/// The ablation result for one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AblationRow {
    /// The skipped step.
    pub step: StepInfo,
    /// The effect of skipping the step.
    pub outcome: StepOutcome,
}

/// The effect of skipping a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// Skipping the step violates the property that it protects.
    Caught(Detection),
    /// With the step skipped, its property still holds in every scenario that checks it.
    Missed {
        /// The number of seeds tried.
        seeds: u64,
        /// Other violated properties, with their seed counts.
        others: BTreeMap<String, u64>,
    },
    /// No scenario checks the property.
    NotJudged,
    /// No run reaches the step.
    NotHere,
}

/// The seeds in which skipping a step violated its property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Detection {
    /// The index of the scenario.
    pub place: usize,
    /// The failing seeds, ascending; at least one.
    pub seeds: Vec<u64>,
    /// Other violated properties, with their seed counts.
    pub others: BTreeMap<String, u64>,
}

/// A failure of the control run, in which no step is skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlFailure {
    /// The index of the scenario.
    pub place: usize,
    /// The first failing seed.
    pub seed: u64,
    /// The violated property, or `panic`.
    pub what: String,
}

/// The violations and reached steps of a range of seeds, as returned by a worker.
#[derive(Clone, Debug, Default)]
pub struct SeedFailures {
    /// The failing seeds of each property, ascending.
    seeds: BTreeMap<String, Vec<u64>>,
    /// The steps that were reached, as a bit set.
    reached_steps: u64,
}

/// The pseudo-property under which handler panics are counted.
const PANIC: &str = "panic";
/// The number of seeds per job.
const SEEDS_PER_JOB: u64 = 25;

/// Skips each protocol step in turn, and counts the seeds that then violate its property.
pub fn ablate(
    params: &AblationParams<'_>,
    workers: &dyn JobExecutor<SeedFailures>,
) -> AblationResult {
    let catalog = &params.places.first().expect("`places` is not empty").plan.catalog;
    let mut control_failures = Vec::new();
    let mut by_step: Vec<(usize, StepProgress)> =
        params.steps.iter().map(|&step| (step, StepProgress::default())).collect();
    let mut halt = WorkerStopReason::Done;
    for (scenario_index, scenario) in params.places.iter().enumerate() {
        let is_checked = |step: usize| scenario.plan.checks_property(catalog.steps[step].guards);
        let mut selected: Vec<usize> =
            (0..by_step.len()).filter(|&index| is_checked(by_step[index].0)).collect();
        selected.retain(|&index| by_step[index].1.detection.is_none());
        if selected.is_empty() || halt != WorkerStopReason::Done {
            continue;
        }
        let mut control;
        (control, halt) = run_variants(params, scenario, &[None], workers);
        let mut control = control.remove(0);
        control.reached_steps |= scenario.plan.catalog.unmarked_steps;
        for &index in &selected {
            let (step, progress) = &mut by_step[index];
            progress.is_checked = true;
            progress.is_reached |= control.reached_steps >> *step & 1 == 1;
        }
        selected.retain(|&index| control.reached_steps >> by_step[index].0 & 1 == 1);
        if selected.is_empty() || halt != WorkerStopReason::Done {
            continue; // Skipping a step that is never reached changes nothing.
        }
        control_failures.extend(control.seeds.into_iter().map(|(property, seeds)| {
            ControlFailure { place: scenario_index, seed: seeds[0], what: property }
        }));
        let steps: Vec<Option<usize>> =
            selected.iter().map(|&index| Some(by_step[index].0)).collect();
        let failures;
        (failures, halt) = run_variants(params, scenario, &steps, workers);
        for (&index, failures) in selected.iter().zip(failures) {
            let (step, progress) = &mut by_step[index];
            progress.add(scenario_index, params.seeds, catalog.steps[*step].guards, failures);
        }
    }
    let row = |(step, progress): (usize, StepProgress)| AblationRow {
        step: catalog.steps[step],
        outcome: progress.outcome(),
    };
    AblationResult { rows: by_step.into_iter().map(row).collect(), red: control_failures, halt }
}

/// The results for one step over the scenarios tried so far.
#[derive(Default)]
struct StepProgress {
    is_checked: bool,
    is_reached: bool,
    seeds: u64,
    others: BTreeMap<String, u64>,
    detection: Option<Detection>,
}

impl StepProgress {
    fn add(
        &mut self,
        scenario_index: usize,
        seeds: u64,
        property: &str,
        mut failures: SeedFailures,
    ) {
        let failing_seeds = failures.seeds.remove(property);
        let others = failures.seeds.into_iter().map(|(other, seeds)| (other, seeds.len() as u64));
        if let Some(seeds) = failing_seeds {
            self.detection =
                Some(Detection { place: scenario_index, seeds, others: others.collect_tree() });
            return;
        }
        self.seeds += seeds;
        others.for_each(|(other, seeds)| *self.others.entry(other).or_default() += seeds);
    }

    fn outcome(self) -> StepOutcome {
        match self.detection {
            Some(detection) => StepOutcome::Caught(detection),
            None if !self.is_checked => StepOutcome::NotJudged,
            None if !self.is_reached => StepOutcome::NotHere,
            None => StepOutcome::Missed { seeds: self.seeds, others: self.others },
        }
    }
}

/// Runs all seeds once per entry of `steps`, skipping that step. `None` is the control.
fn run_variants(
    params: &AblationParams<'_>,
    scenario: &AblationScenario,
    steps: &[Option<usize>],
    workers: &dyn JobExecutor<SeedFailures>,
) -> (Vec<SeedFailures>, WorkerStopReason) {
    let blocks = params.seeds.div_ceil(SEEDS_PER_JOB);
    let jobs = blocks * steps.len() as u64;
    let make_worker = || -> JobFn<'_, SeedFailures> {
        Box::new(|job| {
            let step = steps[(job / blocks) as usize];
            let block = job % blocks;
            let start = params.start + block * SEEDS_PER_JOB;
            let end = start.saturating_add(SEEDS_PER_JOB).min(params.start + params.seeds);
            run_seeds(&scenario.plan, step, start..end, params.catch)
        })
    };
    let mut merged = vec![SeedFailures::default(); steps.len()];
    let halt = workers.run(jobs, &make_worker, &mut |job, failures| {
        let total = &mut merged[(job / blocks) as usize];
        total.reached_steps |= failures.reached_steps;
        for (property, seeds) in failures.seeds {
            total.seeds.entry(property).or_default().extend(seeds);
        }
        ControlFlow::Continue(())
    });
    (merged, halt)
}

/// Runs a range of seeds with `step` skipped.
fn run_seeds(
    plan: &Plan,
    step: Option<usize>,
    seeds: std::ops::Range<u64>,
    catch: &PanicCatcher,
) -> SeedFailures {
    let mut setup = (*plan.setup).clone();
    setup.ablated |= step.map_or(0, |step| 1 << step);
    let setup = Arc::new(setup);
    let mut runner = plan.runner_of(setup.clone());
    let mut failures = SeedFailures::default();
    for seed in seeds {
        let mut result = None;
        let caught = catch(&mut || result = Some(runner.judged(Seed(seed))));
        let (Ok(()), Some(CheckedRun { judgements, .. })) = (caught, result) else {
            failures.seeds.entry(PANIC.to_owned()).or_default().push(seed);
            runner = plan.runner_of(setup.clone());
            continue;
        };
        failures.reached_steps |= reached_steps(&runner.simulation().counters().steps);
        for judgement in judgements.iter().filter(|judgement| is_violated(judgement)) {
            failures.seeds.entry(judgement.property.to_owned()).or_default().push(seed);
        }
    }
    failures
}

fn is_violated(judgement: &CheckResult) -> bool {
    matches!(judgement.verdict, Verdict::Violated(_))
}

/// Shrinks the failure of `seed` with `step` skipped, and returns the size of the result.
///
/// # Errors
/// Returns a message if the failure cannot be reproduced or shrunk.
pub fn shrunk_size(
    tools: ShrinkContext<'_>,
    scenario: &AblationScenario,
    step: usize,
    seed: Seed,
) -> Result<DraftSize, String> {
    let property = scenario.plan.catalog.steps[step].guards;
    let mut plan =
        load(tools.registry, &scenario.plan.name, &EditedText::new(scenario.plan.text.as_str()))
            .map_err(|_| "it cannot be reloaded".to_owned())?;
    let mut setup = (*plan.setup).clone();
    setup.ablated |= 1 << step;
    plan.setup = Arc::new(setup);
    let (_, judgements) = plan.runner().judge(seed);
    let target = judgements
        .iter()
        .filter_map(|judgement| Fingerprint::of(judgement, &plan.catalog))
        .find(|fingerprint| fingerprint.property == property)
        .ok_or_else(|| format!("{property} holds in seed {seed}"))?;
    let shrunk = shrink(tools, &plan, seed, &target);
    shrunk.map(|shrunk| shrunk.draft.size()).map_err(|error| error.to_string())
}
