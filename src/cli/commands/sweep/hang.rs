//! Reports a sweep in which a seed does not return: the results so far, and that seed as a failure.
//!
//! The sweep's own totals are on the stack of a thread that never returns, so a copy is kept here.
//! Nothing is run again for the report.
//!
//! Limits: the seeds of jobs that have not ended are not counted.

#![expect(clippy::disallowed_types, reason = "the watchdog's thread reads the copy")]

use super::{add_not_started, exit_code, print_header, screen::Screens};
use crate::{
    cli::{
        Format,
        prelude::*,
        support::{
            ci::{ArtifactFolders, CiSuite, line_of},
            summary::Summary,
            watchdog::{Hang, on_hang},
        },
    },
    engine::sim::progress::HANG_PREFIX,
    search::{
        block::SeedBatchResult,
        fingerprint::Fingerprint,
        guard::Swept,
        lines::{block_lines, end_line},
        sweep::{
            FAILED_MAX, JobExecutor, JobFn, SweepCoverage, SweepResult, SweepStopReason,
            WorkerStopReason,
        },
        sweep_account,
        sweep_stats::{FailureSummary, SweepStats},
    },
};
use std::{
    ops::ControlFlow,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The results of a running sweep.
#[derive(Default)]
pub(super) struct SoFar(Mutex<Totals>);

#[derive(Default)]
struct Totals {
    blocks: u64,
    of_blocks: SweepStats,
    /// The jobs since the latest block.
    of_open_block: SweepStats,
    failed: Vec<u64>,
}

impl SoFar {
    fn totals(&self) -> MutexGuard<'_, Totals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn end_block(&self) {
        let mut totals = self.totals();
        let block = std::mem::take(&mut totals.of_open_block);
        totals.of_blocks.add(block);
        totals.blocks += 1;
    }
}

/// An executor that copies the result of each job.
pub(super) struct Copying<'a>(pub(super) &'a dyn JobExecutor, pub(super) &'a SoFar);

impl JobExecutor for Copying<'_> {
    fn run<'w>(
        &self,
        jobs: u64,
        make_worker: &(dyn Fn() -> JobFn<'w> + Sync),
        fold: &mut dyn FnMut(u64, SeedBatchResult) -> ControlFlow<()>,
    ) -> WorkerStopReason {
        self.0.run(jobs, make_worker, &mut |job, result| {
            let mut totals = self.1.totals();
            totals.of_open_block.add(result.tally.clone());
            let capacity_left = FAILED_MAX.saturating_sub(totals.failed.len());
            totals.failed.extend(result.failed.iter().take(capacity_left));
            drop(totals);
            fold(job, result)
        })
    }

    fn parallelism(&self) -> usize {
        self.0.parallelism()
    }
}

/// The output of the command so far, which a hang must complete.
pub(super) struct HangReport<'a, 'e> {
    pub(super) environment: &'a Environment<'e>,
    pub(super) screens: &'a mut Screens<'e>,
    pub(super) summary: &'a mut Summary,
    pub(super) code: Code,
    /// The names of the later cases, and those of them that this case's header announces.
    pub(super) later: &'a [String],
    pub(super) followed_by: &'a [String],
}

impl HangReport<'_, '_> {
    /// Calls `work`, and reports `case` if that hangs. A guard's pinned run has no results `so_far`,
    /// and has printed no header.
    pub(super) fn watch<T>(
        &mut self,
        case: Swept<'_>,
        so_far: Option<&SoFar>,
        work: impl FnOnce() -> T,
    ) -> T {
        let report = |hang: &Hang| {
            let code = hang.seed.and_then(|seed| self.add_case(case, so_far, (hang, seed)));
            add_not_started(self.summary, self.later);
            self.screens.finish(self.summary);
            code.map(|code| self.code.most_severe(code))
        };
        on_hang(report, work)
    }

    /// Adds the case that hangs to the screens and the summary, and returns its exit code.
    fn add_case(
        &mut self,
        (plan, head): Swept<'_>,
        so_far: Option<&SoFar>,
        (hang, seed): (&Hang, Seed),
    ) -> Option<Code> {
        if so_far.is_none() {
            print_header(self.environment, head, self.followed_by);
        }
        let totals = so_far.map_or_else(Totals::default, |it| std::mem::take(&mut *it.totals()));
        let swept = self.end_at_hang((plan, head), totals, (hang, seed));
        self.screens.add(None, (head, &swept), &sweep_account::of_statistics(head, &swept.tally));
        let code = exit_code(head, &swept);
        self.summary.add_sweep(head, &swept, code);
        // After a signal the seed is no failure, and only the watchdog's line names it.
        (!hang.is_cut_short).then_some(code)
    }

    /// Ends the sweep of a case that hangs in `seed`: prints its last JSONL records, adds its CI
    /// suite, and returns its result.
    fn end_at_hang(
        &self,
        (plan, head): Swept<'_>,
        totals: Totals,
        (hang, seed): (&Hang, Seed),
    ) -> SweepResult {
        let Totals { blocks, mut of_blocks, mut of_open_block, mut failed } = totals;
        of_open_block.add(SweepStats::of(plan));
        // The accounting after a sweep reruns seeds, which are counted already.
        let is_counted = head.slice.blocks(head.blocks().count()) <= blocks;
        let ending = if hang.is_cut_short {
            SweepStopReason::Interrupted
        } else {
            let failure =
                FailureSummary { seeds: 1, smallest: seed.0, hash: 0, sentence: hang.message() };
            of_open_block.add_failure(Fingerprint::of_panic(HANG_PREFIX, &plan.catalog), failure);
            of_open_block.seeds += u64::from(!is_counted);
            of_open_block.failing += 1;
            failed.push(seed.0);
            SweepStopReason::FailuresMax
        };
        let has_open_block = of_open_block.seeds > 0;
        let mut lines = match has_open_block {
            true => block_lines(head.slice.block(blocks), &of_open_block),
            false => String::new(),
        };
        of_blocks.add(of_open_block);
        if self.environment.format == Format::Jsonl && !is_counted {
            lines += &end_line(
                ending,
                blocks + u64::from(has_open_block),
                of_blocks.clone(),
                &SweepCoverage::default(),
            );
            self.environment.print(&lines);
        }
        let swept =
            SweepResult { tally: of_blocks, failed, ending, coverage: SweepCoverage::default() };
        self.environment.ci.add(vec![CiSuite::from_sweep(
            head,
            &swept,
            &|property| line_of(plan, property),
            &|_, _| String::new(),
            &ArtifactFolders::new(),
        )]);
        swept
    }
}
