//! Runs a study in blocks of seeds and merges the results in cell and seed order.
//!
//! ```text
//!   cell 0: block 0, 1, 2   cell 1: block 0, 1, 2 …      one job queue for all threads
//!        └─ in order ─▶ samples of a cell ─ complete ─▶ CellResult ─▶ on_cell
//! ```
//!
//! All cells share one queue, so threads stay busy even if cells are small. Only one cell's samples
//! are accumulated at a time. A panic or an exceeded event limit invalidates the study. The first
//! such failure in seed order is reported, regardless of thread timing.

use super::{
    estimate::{Estimate, Samples},
    failures::FailingSeed,
    file::Study,
    grid::GridCell,
    observed::{MetricsCollector, observed},
};
use crate::{
    base::ids::Seed,
    checkers::Verdict,
    engine::sim::{cancel::CANCELLED_MESSAGE, runner::StopReason},
    scenario::plan::Runner,
    search::{
        block::PanicCatcher,
        confidence::Interval,
        sweep::{JobExecutor, JobFn, WorkerStopReason},
    },
};
use std::ops::ControlFlow;

/// The number of seeds per batch. The last batch of a combination of settings may be smaller.
pub const BLOCK: u64 = 32;

/// The combinations of settings (grid cells) and the seeds of a study to run.
pub struct StudyRequest<'a> {
    /// The study to run.
    pub study: &'a Study,
    /// All combinations of settings in the study.
    pub cells: &'a [GridCell],
    /// The indices of the combinations of settings to run, in ascending order.
    pub wanted: &'a [usize],
    /// The first seed.
    pub first: u64,
    /// The number of seeds per combination of settings.
    pub seeds: u64,
    /// The function that turns a panic in a run into an error.
    pub catch: &'a PanicCatcher,
}

/// The estimates for one combination of settings.
#[derive(Clone, Debug, PartialEq)]
pub struct CellResult {
    /// One estimate per measure, in the unit of its metric.
    pub estimates: Vec<Estimate>,
    /// The trace hash of the first seed.
    pub first_hash: u128,
    /// Each seed that is the first to violate some property, in ascending order.
    pub failing: Vec<FailingSeed>,
}

/// The samples from one batch of seeds.
pub struct BlockSamples {
    samples: Vec<Samples>,
    first_hash: u128,
    failing: Vec<FailingSeed>,
    failure: Option<FailedRun>,
}

impl BlockSamples {
    fn append(&mut self, later: Self) {
        self.samples.iter_mut().zip(later.samples).for_each(|(all, later)| all.append(later));
        later.failing.into_iter().for_each(|seed| seed.append_if_new(&mut self.failing));
    }
}

/// A run that panicked or exceeded the event limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRun {
    /// The index of the failed run's combination of settings in the grid.
    pub cell: usize,
    /// The seed of the failed run.
    pub seed: u64,
    /// The error message.
    pub what: String,
}

impl StudyRequest<'_> {
    fn blocks_per_cell(&self) -> u64 {
        self.seeds.div_ceil(BLOCK)
    }

    /// Returns the total number of seed batches over the selected combinations of settings.
    pub fn jobs(&self) -> u64 {
        self.blocks_per_cell() * self.wanted.len() as u64
    }

    fn locate_job(&self, job: u64) -> (usize, u64) {
        (self.wanted[(job / self.blocks_per_cell()) as usize], job % self.blocks_per_cell())
    }

    /// Runs the first seed of a grid cell and returns its trace hash, or `None` if it panics.
    pub fn first_hash(&self, cell: usize) -> Option<u128> {
        let mut hash = None;
        let mut runner = self.cells[cell].plan.runner();
        (self.catch)(&mut || hash = Some(runner.judged(Seed(self.first)).hash)).ok()?;
        hash
    }
}

/// Runs the selected combinations of settings. Calls `on_cell` as each completes, in order, and
/// `on_block` after every batch of seeds.
///
/// # Errors
/// Returns the first run that panicked or exceeded the event limit.
pub fn run(
    request: &StudyRequest<'_>,
    workers: &dyn JobExecutor<BlockSamples>,
    on_cell: &mut dyn FnMut(usize, CellResult),
    on_block: &mut dyn FnMut(),
) -> Result<WorkerStopReason, FailedRun> {
    let make = || -> JobFn<'_, BlockSamples> {
        let mut worker = Worker { request, current: None, collector: MetricsCollector::default() };
        Box::new(move |job| worker.run_block(job))
    };
    let mut failure = None;
    let mut open: Option<BlockSamples> = None;
    let mut fold = |job: u64, block: BlockSamples| {
        if block.failure.is_some() {
            failure = block.failure.filter(|failure| failure.what != CANCELLED_MESSAGE);
            return ControlFlow::Break(());
        }
        on_block();
        let (cell, block_index) = request.locate_job(job);
        match &mut open {
            Some(earlier) => earlier.append(block),
            None => open = Some(block),
        }
        if block_index + 1 == request.blocks_per_cell() {
            let all = open.take().expect("the cell has a block");
            on_cell(cell, estimate_cell(request.study, &request.cells[cell], all));
        }
        ControlFlow::Continue(())
    };
    let halt = workers.run(request.jobs(), &make, &mut fold);
    failure.map_or(Ok(halt), Err)
}

fn estimate_cell(
    study: &Study,
    cell: &GridCell,
    BlockSamples { samples, first_hash, failing, .. }: BlockSamples,
) -> CellResult {
    let all = study.measures.iter().zip(&cell.metrics).zip(&samples);
    let estimates = all.map(|((measure, metric), samples)| {
        let factor = measure.metric.unit.factor();
        let Estimate { value, interval, tolerance, trials } = metric.statistic.estimate(samples);
        let scaled = |Interval { low, high }| Interval { low: low * factor, high: high * factor };
        let interval = interval.map(scaled);
        let tolerance = tolerance.map(scaled);
        Estimate { value: value.map(|value| value * factor), interval, tolerance, trials }
    });
    CellResult { estimates: estimates.collect(), first_hash, failing }
}

struct Worker<'o> {
    request: &'o StudyRequest<'o>,
    current: Option<(usize, Runner<'o>)>,
    collector: MetricsCollector,
}

impl Worker<'_> {
    fn run_block(&mut self, job: u64) -> BlockSamples {
        let request = self.request;
        let (cell, block_index) = request.locate_job(job);
        if self.current.as_ref().is_none_or(|(known, _)| *known != cell) {
            self.current = Some((cell, request.cells[cell].plan.runner()));
        }
        let samples = vec![Samples::default(); request.study.measures.len()];
        let mut block = BlockSamples { samples, first_hash: 0, failing: Vec::new(), failure: None };
        let from = block_index * BLOCK;
        for nth in from..(from + BLOCK).min(request.seeds) {
            let seed = request.first + nth;
            match self.run_seed(cell, Seed(seed), &mut block) {
                Ok(hash) if nth == 0 => block.first_hash = hash,
                Ok(_) => {}
                Err(message) => {
                    block.failure = Some(FailedRun { cell, seed, what: message });
                    self.current = None;
                    break;
                }
            }
        }
        block
    }

    fn run_seed(
        &mut self,
        cell: usize,
        seed: Seed,
        block: &mut BlockSamples,
    ) -> Result<u128, String> {
        let (_, runner) = self.current.as_mut().expect("a block begins with a runner");
        let collector = &mut self.collector;
        collector.reset();
        let mut checked = None;
        (self.request.catch)(&mut || checked = Some(runner.judged_before(seed, collector)))?;
        let checked = checked.expect("the run completed without a panic");
        if checked.end.outcome == StopReason::LimitReached {
            return Err(runner.limit_reason());
        }
        let simulation = runner.simulation();
        let GridCell { plan, metrics, .. } = &self.request.cells[cell];
        let outputs = (simulation.counters(), simulation.history());
        let run = observed(&plan.catalog, outputs, &checked, collector);
        for (metric, samples) in metrics.iter().zip(&mut block.samples) {
            metric.sample(&run, samples);
        }
        let violated =
            run.judgements.iter().filter(|it| matches!(it.verdict, Verdict::Violated(_)));
        let properties = violated.map(|result| result.property.to_owned()).collect();
        FailingSeed { seed: seed.0, properties }.append_if_new(&mut block.failing);
        Ok(checked.hash)
    }
}
