//! Executes the runs of a search, and keeps them within its budget.
//!
//! ```text
//!   n jobs of one run each ──the first that the budget allows──▶ threads ──▶ results, in order
//! ```

use crate::{
    engine::sim::cancel::has_stopped,
    protocols::blocks::program::ChildLoan,
    search::sweep::{JobExecutor, JobFn, WorkerStopReason},
};
use std::{ops::ControlFlow, sync::OnceLock};

pub(super) struct Runs<'a> {
    budget: u64,
    spent: u64,
    is_stopped: bool,
    workers: &'a dyn JobExecutor<()>,
    /// It receives the number of runs so far.
    on_progress: &'a dyn Fn(u64),
}

impl<'a> Runs<'a> {
    /// The run that has listed the workload's requests counts as the first.
    pub(super) fn new(
        budget: u64,
        workers: &'a dyn JobExecutor<()>,
        on_progress: &'a dyn Fn(u64),
    ) -> Self {
        assert!(0 < budget, "a budget has room for the first run");
        Self { budget, spent: 1, is_stopped: false, workers, on_progress }
    }

    pub(super) const fn spent(&self) -> u64 {
        self.spent
    }

    pub(super) const fn remaining(&self) -> u64 {
        if self.is_stopped { 0 } else { self.budget - self.spent }
    }

    /// Returns whether an interrupt or a call of `stop` has ended the search.
    pub(super) const fn is_stopped(&self) -> bool {
        self.is_stopped
    }

    pub(super) const fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// Calls `run`, which must make exactly one run, for as many of the first inputs as the budget
    /// allows.
    pub(super) fn execute<I: Sync, T: Send + Sync>(
        &mut self,
        inputs: &[I],
        run: &(dyn Fn(&I) -> T + Sync),
    ) -> Vec<T> {
        let count = inputs.len().min(self.remaining() as usize);
        let results: Vec<OnceLock<T>> = (0..count).map(|_| OnceLock::new()).collect();
        self.execute_jobs(count as u64, &|job| {
            let result = run(&inputs[job as usize]);
            // A run that an interrupt has cancelled says nothing.
            if !has_stopped() {
                _ = results[job as usize].set(result);
            }
        });
        results.into_iter().map_while(OnceLock::into_inner).collect()
    }

    fn execute_jobs(&mut self, count: u64, run: &(dyn Fn(u64) + Sync)) {
        let workers = self.workers;
        let mut on_end = || {
            self.spent += 1;
            (self.on_progress)(self.spent);
        };

        // A single run needs no thread.
        let is_interrupted = if count <= 1 || workers.parallelism() == 1 {
            for job in (0..count).take_while(|_| !has_stopped()) {
                run(job);
                on_end();
            }
            has_stopped()
        } else {
            let make_worker = || -> JobFn<'_, ()> {
                let loan = ChildLoan;
                Box::new(move |job| {
                    let _ends_with_the_thread = &loan;
                    run(job);
                })
            };
            let reason = workers.run(count, &make_worker, &mut |_, ()| {
                on_end();
                ControlFlow::Continue(())
            });
            reason != WorkerStopReason::Done
        };
        self.is_stopped |= is_interrupted;
        assert!(self.spent <= self.budget, "no run exceeds the budget");
    }
}
