//! Sweeps: runs blocks of seeds in parallel and merges their results in seed order.
//!
//! ```text
//!   SweepParams { plan, seeds, slice, failures_max }
//!      │                ┌ thread ─ Worker ─ block 2 ┐
//!      └─ JobExecutor ──┼ thread ─ Worker ─ block 0 ┼──▶ fold 0, 1, 2, … ──▶ SweepResult
//!                       └ thread ─ Worker ─ block 1 ┘        └ enough failures? stop here
//! ```
//!
//! The failure limit is checked only while merging, between blocks, and later blocks are discarded,
//! so the result does not depend on thread timing. Jobs do not spawn further jobs, so a
//! work-stealing pool would only add a dependency.
//!
//! If there are too few blocks to keep all threads busy, each is split into several jobs. Their
//! merged result equals that of the whole block. A user's program is about a thousand times slower
//! than a built-in protocol, so its jobs are always small, and each is a batch of its own.
//!
//! Limits: a sweep stopped by a time limit or by the user ends at a machine-dependent seed. Its
//! results up to that seed are exact.

use super::{
    block::{PanicCatcher, SeedBatchResult, SeenFailures, Worker},
    floors::CoverageFloor,
    guard::GuardReport,
    model::withhold_passes,
    quarantine::KnownFailure,
    requirements::Requirement,
    seeds::{SEEDS_PER_BLOCK, SeedBlocks, Seeds, Slice},
    sweep_stats::FailureSummary,
};
use crate::{
    base::digest::digest,
    engine::observe::{tally::Tally, trace::ENGINE_EPOCH},
    scenario::{
        accounting::{reached_omissions, risks},
        model::Expect,
    },
    search::prelude::*,
    vocabulary::blueprint::coverage::ModelCoverage,
};
use serde::{Deserialize, Serialize};
use std::ops::ControlFlow;

/// The parameters that identify a sweep. The headers of its shards differ only in `slice`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Head")]
pub struct SweepHeader {
    /// The path of the scenario file, as given.
    pub scenario: String,
    /// The scenario's title.
    pub title: String,
    /// The protocol.
    pub protocol: String,
    /// The digest of the scenario's text, after overrides.
    pub digest: String,
    /// The version of the engine's behaviour.
    pub epoch: u32,
    /// The version of splitbrain.
    pub version: String,
    /// The overrides from `--set`.
    pub sets: Vec<(String, String)>,
    /// The overrides from `--vary` that define this variant.
    pub variation: Vec<(String, String)>,
    /// All seeds of the sweep, including those of other shards.
    pub seeds: Seeds,
    /// The shard of the seeds that is run.
    pub slice: Slice,
    /// The properties expected to be violated, as listed in the scenario. Empty if all should hold.
    pub expect: Vec<String>,
    /// The minimum number of seeds that must show each expected violation.
    pub violated_min: u64,
    /// The minimum number of seeds that must exercise each property, if all should hold.
    pub exercised_min: u64,
    /// The properties, in the order of the scenario.
    pub properties: Vec<String>,
    /// The (id, class) of each fault rule, in scenario order.
    pub rules: Vec<(String, String)>,
    /// The further conditions of a pass, and the exemptions.
    #[serde(rename = "floors", default, skip_serializing_if = "Vec::is_empty")]
    pub requirements: Vec<Requirement>,
    /// The known failures that are tolerated until their expiry date.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[doc(alias = "quarantine")]
    pub known: Vec<KnownFailure>,
}

impl SweepHeader {
    pub(crate) fn blocks(&self) -> SeedBlocks<'_> {
        SeedBlocks::of(&self.seeds, &self.protocol, self.properties.iter().map(String::as_str))
    }

    /// Returns the property that a guard's search has found violated, and the command that shows it.
    pub(super) fn explored_violation(&self) -> Option<(&str, &str)> {
        self.requirements.iter().find_map(|requirement| match requirement {
            Requirement::Explored { property, command } => Some((&**property, &**command)),
            _ => None,
        })
    }

    pub(super) fn floors(&self) -> impl Iterator<Item = &CoverageFloor> {
        self.requirements.iter().filter_map(Requirement::floor)
    }

    /// Returns whether the seeds of this sweep number the near runs of a guard.
    pub(crate) fn is_near(&self) -> bool {
        self.sets.iter().any(|(path, _)| path == crate::scenario::guard::NEAR_FLAG)
    }

    /// Returns the name of one of the sweep's runs.
    pub(crate) fn seed_noun(&self) -> &'static str {
        if self.is_near() { "near run" } else { "seed" }
    }

    /// Creates the header for a sweep of `plan`.
    pub fn new(plan: &Plan, scenario: String, seeds: Seeds, slice: Slice) -> Self {
        let properties = plan.checks.iter().flat_map(|check| check.properties);
        let rules = WrittenRule::all(&plan.setup.rules).map(|rule| rule.first());
        Self {
            scenario,
            title: plan.title.clone(),
            protocol: plan.protocol.clone(),
            digest: format!("{:032x}", digest(plan.text.as_str()).fold.end()),
            epoch: ENGINE_EPOCH,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            sets: Vec::new(),
            variation: Vec::new(),
            seeds,
            slice,
            expect: match &plan.expect {
                Expect::ViolatesAll(properties) => properties.clone(),
                other => other.violations().into_iter().map(str::to_owned).collect(),
            },
            violated_min: plan.sweep.r#in,
            exercised_min: match plan.guard() {
                Some(guard) if guard.settings.allow_unexercised => 0,
                _ => plan.sweep.exercised,
            },
            properties: properties.map(|property| property.name.to_owned()).collect(),
            rules: rules.map(|rule| (rule.id.clone(), rule.what.class().to_owned())).collect(),
            requirements: Requirement::implied_by(plan),
            known: Vec::new(),
        }
    }

    /// Returns the scenario's expectation.
    pub fn expectation(&self) -> Expect {
        Expect::ViolatesAll(self.expect.clone())
    }

    /// Whether the scenario expects this failure.
    pub fn expects(&self, fingerprint: &Fingerprint) -> bool {
        fingerprint.is_expected(&self.expectation())
    }

    /// Returns the quarantine entry that matches a failure, if any.
    pub fn quarantined(&self, fingerprint: &Fingerprint) -> Option<&KnownFailure> {
        self.known.iter().find(|known| known.covers(fingerprint))
    }

    /// Returns the failures that are neither expected nor quarantined, sorted by fingerprint.
    pub fn unexpected<'t>(
        &self,
        stats: &'t SweepStats,
    ) -> Vec<(&'t Fingerprint, &'t FailureSummary)> {
        let is_unexpected = |(fingerprint, _): &(&Fingerprint, _)| {
            !self.expects(fingerprint) && self.quarantined(fingerprint).is_none()
        };
        stats.failures.iter().filter(is_unexpected).collect()
    }
}

/// An executor for numbered jobs, such as a thread pool.
pub trait JobExecutor<B = SeedBatchResult> {
    /// Runs the jobs `0..jobs` in any order and passes the results to `fold` in job order, until it
    /// breaks. Each thread calls `make` to create its job function, which need not be `Send`.
    fn run<'w>(
        &self,
        jobs: u64,
        make_worker: &(dyn Fn() -> JobFn<'w, B> + Sync),
        fold: &mut dyn FnMut(u64, B) -> ControlFlow<()>,
    ) -> WorkerStopReason;

    /// Returns the number of jobs that can run at the same time.
    fn parallelism(&self) -> usize {
        1
    }
}

/// A per-thread function that runs the job with a given index.
pub type JobFn<'w, B = SeedBatchResult> = Box<dyn FnMut(u64) -> B + 'w>;

/// Why the workers stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkerStopReason {
    /// All jobs finished, or `fold` stopped early.
    Done,
    /// The time limit was reached.
    TimeLimit,
    /// The user interrupted the work.
    Interrupted,
}

/// Runs jobs sequentially on the calling thread.
pub struct SequentialExecutor;

impl<B> JobExecutor<B> for SequentialExecutor {
    fn run<'w>(
        &self,
        jobs: u64,
        make_worker: &(dyn Fn() -> JobFn<'w, B> + Sync),
        fold: &mut dyn FnMut(u64, B) -> ControlFlow<()>,
    ) -> WorkerStopReason {
        let mut work = make_worker();
        for job in 0..jobs {
            if fold(job, work(job)).is_break() {
                break;
            }
        }
        WorkerStopReason::Done
    }
}

/// The parameters of a sweep.
pub struct SweepParams<'a> {
    /// The scenario.
    pub plan: &'a Plan,
    /// The seeds.
    pub seeds: &'a Seeds,
    /// The shard of the seeds to run.
    pub slice: Slice,
    /// The number of distinct unexpected failures at which to stop.
    pub failures_max: Option<u64>,
    /// The quarantined failures, which do not count towards `failures_max`.
    pub known: &'a [KnownFailure],
    /// The function that turns a panic in a run into an error.
    pub catch: &'a PanicCatcher,
}

/// How a sweep ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[serde(rename = "Ending")]
pub enum SweepStopReason {
    /// All seeds were run.
    Complete,
    /// The limit on distinct failures was reached.
    FailuresMax,
    /// The time limit was reached.
    TimeLimit,
    /// The sweep was interrupted, or shards are missing.
    Interrupted,
}

/// The result of a sweep.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SweepResult {
    /// The statistics over all seeds that were run.
    pub tally: SweepStats,
    /// Seeds that failed, the smallest first; at most [`FAILED_MAX`].
    pub failed: Vec<u64>,
    /// How the sweep ended.
    pub ending: SweepStopReason,
    /// What the runs have reached.
    pub coverage: SweepCoverage,
}

/// The maximum number of failing seeds listed. Further ones are only counted.
pub const FAILED_MAX: usize = 1_000;

/// The number of seeds per job, for a scenario that runs a user's program.
const PROGRAM_SEEDS_PER_JOB: u64 = 4;

/// The number of jobs per thread below which blocks are split. Threads are then idle for about
/// 1/32 of the sweep, while the last job ends.
const JOBS_PER_THREAD_MIN: u64 = 16;

/// Returns the number of seeds per job, which divides the size of a block.
fn seeds_per_job(params: &SweepParams<'_>, threads: usize) -> u64 {
    if params.plan.catalog.uses_processes() {
        return PROGRAM_SEEDS_PER_JOB.min(blocks_of(params).size);
    }
    if threads <= 1 {
        return SEEDS_PER_BLOCK;
    }
    let seeds = params.seeds.count() / params.slice.of;
    1 << (seeds / (threads as u64 * JOBS_PER_THREAD_MIN)).clamp(1, SEEDS_PER_BLOCK).ilog2()
}

fn blocks_of<'a>(SweepParams { plan, seeds, .. }: &SweepParams<'a>) -> SeedBlocks<'a> {
    let properties = plan.checks.iter().flat_map(|check| check.properties);
    SeedBlocks::of(seeds, &plan.protocol, properties.map(|property| property.name))
}

fn job_count(params: &SweepParams<'_>, seeds_per_job: u64) -> u64 {
    let blocks = blocks_of(params);
    params.slice.blocks(blocks.count()).checked_sub(1).map_or(0, |last| {
        let last_seeds = blocks.get(params.slice.block(last)).count() as u64;
        last * (blocks.size / seeds_per_job) + last_seeds.div_ceil(seeds_per_job)
    })
}

impl SweepParams<'_> {
    /// Withholds the passes of [`sum_blocks`] that the coverage of its model does not support.
    pub(crate) fn conclude(&self, result: &mut SweepResult) {
        let claims_a_pass = self.slice.of <= 1 && self.plan.expect.violations().is_empty();
        if let Some(model) = result.coverage.model.as_ref().filter(|_| claims_a_pass) {
            withhold_passes(model, &mut result.tally);
        }
    }
}

/// Runs a sweep, calling `on_block` with the index and statistics of each seed batch, in order.
pub fn sweep(
    params: &SweepParams<'_>,
    workers: &dyn JobExecutor,
    on_block: &mut dyn FnMut(u64, &SweepStats),
) -> SweepResult {
    let mut result = sum_blocks(params, workers, on_block);
    params.conclude(&mut result);
    result
}

/// Like [`sweep`], but the result is the plain sum of the blocks, as a shard has it. It is no basis
/// for a verdict until it is concluded.
pub(crate) fn sum_blocks(
    params: &SweepParams<'_>,
    workers: &dyn JobExecutor,
    on_block: &mut dyn FnMut(u64, &SweepStats),
) -> SweepResult {
    let plan = params.plan;
    let mut tally = Tally::default();
    let result = run_jobs(params, workers, on_block, &mut tally);
    let has_effect = |id: &str| result.tally.rules.get(id).is_some_and(|rule| rule.effects > 0);
    let model = plan.catalog.blueprint().map(|system| {
        let counts = ModelCoverage::new(system, &plan.text, &tally);
        ModelCoverage { risks: risks::of_sweep(plan, &tally, &counts, &has_effect), ..counts }
    });
    let reached_steps = reached_omissions(plan, tally.reached_steps);
    SweepResult { coverage: SweepCoverage { model, reached_steps, guard: None }, ..result }
}

/// What the runs of a sweep have reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SweepCoverage {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) model: Option<ModelCoverage>,
    /// The omitted steps that a seed has reached. `None` if the scenario omits none, or a shard of an
    /// earlier release does not list them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reached_steps: Option<Set<String>>,
    /// What the runs before the seeds of a guard have shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) guard: Option<GuardReport>,
}

fn run_jobs(
    params: &SweepParams<'_>,
    workers: &dyn JobExecutor,
    on_block: &mut dyn FnMut(u64, &SweepStats),
    total: &mut Tally,
) -> SweepResult {
    let SweepParams { plan, slice, failures_max, known, catch, .. } = *params;
    let blocks = blocks_of(params);
    let tally = SweepStats::of(plan);
    let ending = SweepStopReason::Complete;
    let mut result =
        SweepResult { tally, failed: Vec::new(), ending, coverage: SweepCoverage::default() };
    let size = seeds_per_job(params, workers.parallelism());
    let jobs_per_block = blocks.size / size;
    let has_cheap_program = plan.catalog.runs_program && plan.catalog.server().is_none();
    let jobs_per_batch = if has_cheap_program { 1 } else { jobs_per_block };
    let make_worker = || -> JobFn<'_> {
        let mut worker = Worker::new(plan, catch);
        Box::new(move |job| {
            let block = slice.block(job / jobs_per_block);
            let part = job % jobs_per_block;
            worker.uses_fresh_children = plan.catalog.uses_processes() && (block, part) == (0, 0);
            let seeds = blocks.get(block).skip((part * size) as usize).take(size as usize);
            worker.run_part(job / jobs_per_batch, seeds)
        })
    };
    let jobs = job_count(params, size);
    // The index and the statistics of the block whose jobs are being folded.
    let mut open_block: Option<(u64, SweepStats)> = None;
    let mut seen = SeenFailures::default();
    let mut fold = |job: u64, mut block: SeedBatchResult| {
        seen.count_first_reruns(plan, job / jobs_per_batch, &mut block);
        let index = slice.block(job / jobs_per_block);
        open_block.get_or_insert((index, SweepStats::default())).1.add(block.tally.clone());
        if let Some((_, tally)) = open_block.take_if(|_| (job + 1).is_multiple_of(jobs_per_block)) {
            on_block(index, &tally);
        }
        result.tally.add(block.tally);
        total.add(&block.reached);
        let capacity_left = FAILED_MAX.saturating_sub(result.failed.len());
        result.failed.extend(block.failed.into_iter().take(capacity_left));
        let is_unexpected = |fingerprint: &&Fingerprint| {
            !fingerprint.is_expected(&plan.expect)
                && !known.iter().any(|known| known.covers(fingerprint))
        };
        let distinct = result.tally.failures.keys().filter(is_unexpected).count() as u64;
        let is_between_batches = (job + 1).is_multiple_of(jobs_per_batch) && job + 1 < jobs;
        if failures_max.is_some_and(|max| max <= distinct) && is_between_batches {
            result.ending = SweepStopReason::FailuresMax;
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    };
    let halt = workers.run(jobs, &make_worker, &mut fold);
    if let Some((index, tally)) = open_block {
        on_block(index, &tally);
    }
    match halt {
        _ if result.ending != SweepStopReason::Complete => {}
        WorkerStopReason::Done => {}
        WorkerStopReason::TimeLimit => result.ending = SweepStopReason::TimeLimit,
        WorkerStopReason::Interrupted => result.ending = SweepStopReason::Interrupted,
    }
    result
}
