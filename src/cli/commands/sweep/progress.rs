//! Shows how far a sweep has come, on standard error.
//!
//! ```text
//!   a terminal ──▶ a bar        a file ──▶ a line per 10 % of a long sweep, and one after each silence
//! ```
//!
//! A slow sweep also names each new failure at once, so that a cancelled job of CI has not lost it. That
//! is a sweep of real servers, or one that has already been silent.

use crate::{
    base::{
        table::Set,
        text::{plural::plural, sanitize::sanitize},
    },
    cli::{Format, prelude::*, support::unoptimized},
    linux::support::waiting::Deadline,
    search::{
        block::SeedBatchResult,
        fingerprint::Fingerprint,
        sweep::{JobExecutor, JobFn, WorkerStopReason},
        sweep_stats::SweepStats,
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
    head: &'a SweepHeader,
    has_slow_seeds: bool,
    total: u64,
    /// Unlike jobs, blocks are the same for any number of threads.
    in_blocks: Cell<u64>,
    printed_at: Cell<Deadline>,
}

impl<'a> Progress<'a> {
    pub(super) fn new(
        environment: &'a Environment<'a>,
        (plan, head): (&Plan, &'a SweepHeader),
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
            head,
            has_slow_seeds: plan.catalog.has_hosts(),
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
        self.print_line(&format!("{done} of {}{ending}", plural(self.total, "seed")));
    }

    fn print_line(&self, text: &str) {
        if !std::io::stderr().is_terminal() {
            self.environment.eprint(&format!("{}: {text}\n", self.head.scenario));
        }
    }

    /// Words the unexpected failures of a job that no earlier one has had.
    fn new_failures(&self, stats: &SweepStats, seen: &mut Set<Fingerprint>) -> Vec<String> {
        let mut lines = Vec::new();
        for (fingerprint, failure) in self.head.unexpected(stats) {
            if seen.insert(fingerprint.clone()) {
                let (noun, seed) = (self.head.seed_noun(), failure.smallest);
                let reason = format!("{}: {}", fingerprint.property, failure.sentence);
                lines.push(sanitize(&format!("{noun} {seed} fails: {reason}")));
            }
        }
        lines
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
        let mut is_slow = self.has_slow_seeds;
        let (mut seen, mut untold) = (Set::new(), Vec::new());
        let reason = self.executor.run(jobs, make_worker, &mut |job, result| {
            bar.inc(result.tally.seeds);
            failing += result.tally.failing;
            untold.extend(self.new_failures(&result.tally, &mut seen));
            let flow = fold(job, result);
            if self.environment.format != Format::Human {
                return flow;
            }
            if SILENCE_MAX <= self.printed_at.get().elapsed() {
                self.print(bar.position(), &format!(", {failing} failing"));
                is_slow = true;
            }
            // The summary follows the last job at once.
            if is_slow && flow.is_continue() && job + 1 < jobs {
                untold.drain(..).for_each(|line| self.print_line(&line));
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
