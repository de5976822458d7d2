//! Shows how far a sweep has come, on standard error.
//!
//! ```text
//!   a terminal ──▶ a bar        a file ──▶ a line per 10 % of a long sweep, and one after each silence
//! ```

use crate::{
    base::text::plural::plural,
    cli::{Format, prelude::*, support::unoptimized},
    linux::support::waiting::Deadline,
    search::{
        block::SeedBatchResult,
        sweep::{JobExecutor, JobFn, WorkerStopReason},
    },
};
use indicatif::{ProgressBar, ProgressDrawTarget};
use std::{cell::Cell, io::IsTerminal as _, ops::ControlFlow, time::Duration};

/// The fewest seeds for which each 10 % get a line.
const LONG_SWEEP_SEEDS_MIN: u64 = 10_000;
/// After this time without a line, the next finished job gets one.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// An executor that counts the seeds of each job.
pub(super) struct Progress<'a> {
    environment: &'a Environment<'a>,
    executor: &'a dyn JobExecutor,
    name: &'a str,
    total: u64,
    /// Unlike jobs, blocks are the same for any number of threads.
    in_blocks: Cell<u64>,
    printed_at: Cell<Deadline>,
}

impl<'a> Progress<'a> {
    pub(super) fn new(
        environment: &'a Environment<'a>,
        head: &'a SweepHeader,
        executor: &'a dyn JobExecutor,
    ) -> Self {
        let total = head.seeds.count() / head.slice.of;
        if unoptimized::LONG_WORK_RUNS_MIN <= total {
            unoptimized::note(environment);
        }
        let printed_at = Cell::new(Deadline::now());
        Self {
            environment,
            executor,
            name: &head.scenario,
            total,
            in_blocks: Cell::new(0),
            printed_at,
        }
    }

    pub(super) fn add_block(&self, seeds: u64) {
        let tenth = |done: u64| done * 10 / self.total.max(1);
        let before = self.in_blocks.replace(self.in_blocks.get() + seeds);
        if LONG_SWEEP_SEEDS_MIN <= self.total && tenth(before) < tenth(before + seeds) {
            self.print(before + seeds, "");
        }
    }

    fn print(&self, done: u64, ending: &str) {
        self.printed_at.set(Deadline::now());
        if !std::io::stderr().is_terminal() {
            let all = plural(self.total, "seed");
            self.environment.eprint(&format!("{}: {done} of {all}{ending}\n", self.name));
        }
    }
}

impl JobExecutor for Progress<'_> {
    fn run<'w>(
        &self,
        jobs: u64,
        make_worker: &(dyn Fn() -> JobFn<'w> + Sync),
        fold: &mut dyn FnMut(u64, SeedBatchResult) -> ControlFlow<()>,
    ) -> WorkerStopReason {
        let bar = ProgressBar::with_draw_target(Some(self.total), ProgressDrawTarget::stderr());
        let mut failing = 0;
        let reason = self.executor.run(jobs, make_worker, &mut |job, result| {
            bar.inc(result.tally.seeds);
            failing += result.tally.failing;
            let flow = fold(job, result);
            if SILENCE_MAX <= self.printed_at.get().elapsed()
                && self.environment.format == Format::Human
            {
                self.print(bar.position(), &format!(", {failing} failing"));
            }
            flow
        });
        bar.finish_and_clear();
        reason
    }

    fn parallelism(&self) -> usize {
        self.executor.parallelism()
    }
}
