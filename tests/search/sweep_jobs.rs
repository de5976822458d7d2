//! A short sweep is split into enough jobs for its threads, and its result does not depend on that.
//!
//! ```text
//!   job 0 ─▶ worker 0    job 1 ─▶ worker 1    job 2 ─▶ worker 0    …    ──▶ the sequential result
//! ```
//!
//! The workers take turns on one thread, so the tests depend on no timing.

use crate::repository::read_file;
use splitbrain::{
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
    },
    search::{
        block::SeedBatchResult,
        seeds::{Seeds, Slice},
        sweep::{
            JobExecutor, JobFn, SequentialExecutor, SweepParams, SweepResult, SweepStopReason,
            WorkerStopReason, sweep,
        },
        sweep_stats::SweepStats,
    },
};
use std::{cell::RefCell, ops::ControlFlow};

/// Assigns jobs to workers in turn, and counts the seeds that each has run.
struct RoundRobin(RefCell<Vec<u64>>);

impl RoundRobin {
    fn new(workers: usize) -> Self {
        Self(RefCell::new(vec![0; workers]))
    }
}

impl JobExecutor for RoundRobin {
    fn run<'w>(
        &self,
        jobs: u64,
        make_worker: &(dyn Fn() -> JobFn<'w> + Sync),
        fold: &mut dyn FnMut(u64, SeedBatchResult) -> ControlFlow<()>,
    ) -> WorkerStopReason {
        let mut workers: Vec<_> = (0..self.parallelism()).map(|_| make_worker()).collect();
        for job in 0..jobs {
            let worker = job as usize % workers.len();
            let result = workers[worker](job);
            self.0.borrow_mut()[worker] += result.tally.seeds;
            if fold(job, result).is_break() {
                break;
            }
        }
        WorkerStopReason::Done
    }

    fn parallelism(&self) -> usize {
        self.0.borrow().len()
    }
}

/// Loads a short two-phase commit scenario with random faults, which blocks in some seeds.
fn blocking_swarm(expect: &str) -> Plan {
    let text = &read_file("scenarios/two_phase_commit/swarm.ron");
    let sets = [
        ("workload.until", "300ms"),
        ("checks", "[NoBlocking(limit: \"150ms\")]"),
        ("expect", expect),
    ];
    let sets = sets.map(|(path, value)| (path.to_owned(), value.to_owned()));
    let edited = edit(text, &sets).expect("the paths exist");
    load(&Registry::built_in(), "swarm", &edited).expect("the scenario is valid")
}

/// Runs a range of seeds, and returns the overall result and the statistics of each batch of seeds.
fn run_sweep(
    plan: &Plan,
    seeds: u64,
    slice: Slice,
    executor: &dyn JobExecutor,
) -> (SweepResult, Vec<(u64, SweepStats)>) {
    let seeds = Seeds::range(1, seeds).expect("the range is not empty");
    let run_uncaught = |run: &mut dyn FnMut()| {
        run();
        Ok(())
    };
    let params = SweepParams {
        plan,
        seeds: &seeds,
        slice,
        failures_max: Some(1),
        known: &[],
        catch: &run_uncaught,
    };
    let mut blocks = Vec::new();
    let result = sweep(&params, executor, &mut |index, stats| blocks.push((index, stats.clone())));
    (result, blocks)
}

#[test]
fn a_sweep_splits_100_seeds_evenly_between_two_threads() {
    let executor = RoundRobin::new(2);
    run_sweep(&blocking_swarm("Violates(\"no_blocking\")"), 100, Slice::WHOLE, &executor);
    assert_eq!(*executor.0.borrow(), [50, 50]);
}

#[test]
#[ignore = "slow"]
fn a_parallel_sweep_counts_the_same_reruns_as_a_sequential_sweep() {
    let plan = blocking_swarm("Violates(\"no_blocking\")");
    for slice in [Slice::WHOLE, Slice { index: 2, of: 2 }] {
        let whole = run_sweep(&plan, 300, slice, &SequentialExecutor);
        let stats = &whole.0.tally;
        assert!(stats.twice > stats.seeds / 64 && stats.failing == 0, "{stats:?}");
        for workers in [2, 7] {
            assert_eq!(run_sweep(&plan, 300, slice, &RoundRobin::new(workers)), whole);
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_failure_limit_stops_a_parallel_sweep_at_the_end_of_a_seed_block() {
    let plan = blocking_swarm("Holds");
    let whole = run_sweep(&plan, 300, Slice::WHOLE, &SequentialExecutor);
    assert_eq!((whole.0.ending, whole.0.tally.seeds), (SweepStopReason::FailuresMax, 256));
    assert_eq!(run_sweep(&plan, 300, Slice::WHOLE, &RoundRobin::new(3)), whole);
}
