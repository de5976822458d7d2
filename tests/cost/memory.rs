//! The memory of a sweep does not grow with the number of seeds or the length of their runs.
//!
//! ```text
//!   1,024 seeds at once │ the worst 64 of them      4 s │ 80 s of gossip      the same peak
//!   operations: each costs what the history and the checks keep of it, and nothing per event
//! ```
//!
//! Bytes in use are counted by the allocator, so the numbers do not depend on the machine's noise.
//! The resident set size was rejected: it includes freed memory.

use crate::counting::peak_of;
use crate::pattern::scenario;
use splitbrain::{
    scenario::plan::Plan,
    search::{
        seeds::{Seeds, Slice},
        sweep::{SequentialExecutor, SweepParams, SweepResult, sweep},
    },
};

/// Runs `seeds` seeds starting at `first`, and returns the peak heap use in bytes and the result.
fn sweep_peak_memory(plan: &Plan, first: u64, seeds: u64) -> (u64, SweepResult) {
    let seeds = Seeds::range(first, seeds).expect("the range is not empty");
    let run_uncaught = |run: &mut dyn FnMut()| {
        run();
        Ok(())
    };
    let params = SweepParams {
        plan,
        seeds: &seeds,
        slice: Slice::WHOLE,
        failures_max: None,
        known: &[],
        catch: &run_uncaught,
    };
    peak_of(|| sweep(&params, &SequentialExecutor, &mut |_, _| {}))
}

fn assert_memory_independent_of_seed_count() {
    let plan = scenario("two_phase_commit/swarm", &[]);
    sweep_peak_memory(&plan, 1, 1_024);
    let parts = (0..16).map(|part| sweep_peak_memory(&plan, part * 64 + 1, 64).0);
    let worst = parts.max().expect("there are sixteen parts");
    let (all, swept) = sweep_peak_memory(&plan, 1, 1_024);
    println!("1,024 seeds hold {all} bytes at most, the worst 64 of them {worst}");
    assert_eq!(swept.tally.seeds, 1_024);
    // Each buffer of the simulation retains the largest capacity that any seed needed.
    assert!(
        all < worst * 5 / 4,
        "memory must not grow with seeds: {all} bytes for 1,024, {worst} for the worst 64"
    );
}

fn assert_memory_independent_of_run_length() {
    let gossip = |length| {
        let sets = [("run.for", length), ("run.quiet_tail", "\"1s\"")];
        scenario("quorum/anti_entropy_converges", &sets)
    };
    let (short, long) = (gossip("\"4s\""), gossip("\"80s\""));
    let events = |plan: &Plan| {
        let mut runner = plan.runner();
        runner.judge(splitbrain::base::ids::Seed(1));
        runner.simulation().counters().events
    };
    let ((first, _), (second, _)) =
        (sweep_peak_memory(&short, 1, 64), sweep_peak_memory(&long, 1, 64));
    println!("runs of {} events hold {first} bytes, of {} {second}", events(&short), events(&long));
    assert!(events(&long) > 4 * events(&short));
    assert!(
        second < first * 11 / 10,
        "memory must not grow with run length: {first} bytes for 4 s, {second} for 80 s"
    );
}

#[test]
#[ignore = "slow"]
fn sweep_memory_does_not_grow_with_more_seeds_or_longer_runs() {
    assert_memory_independent_of_seed_count();
    assert_memory_independent_of_run_length();
}
