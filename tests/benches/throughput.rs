//! Throughput benchmarks: `cargo bench --bench throughput`.
//!
//! ```text
//!   runs       a seed of a shipped swarm, from reset to verdict            events per second
//!   sweeps     the same through the sweep, one core and two                seeds per second
//!   explorer   two-phase commit with seven managers, full scenarios        generated states
//!   judges     registers of 100,000 calls, 103 histories full of timeouts  calls
//! ```
//!
//! They use the same code path as the command line: scenario files, the protocol-independent
//! runner, and the trace hash and counters enabled. Comparisons with a minimal event loop are in
//! `ratios`, because both sides must be measured at nearly the same time.
//!
//! `cargo bench --bench throughput -- explorer` measures one group.

#![expect(
    clippy::option_option,
    reason = "distinguishes an unknown result, an absent value and a number"
)]

#[path = "../checkers/histories/generated.rs"]
mod generated;
#[path = "../checkers/histories/naive.rs"]
#[expect(dead_code, reason = "only the tests use the reference checker")]
mod naive;

use divan::{Bencher, counter::ItemsCount};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    scenario::{load::load, plan::Plan, registry::Registry},
};

fn main() {
    divan::main();
}

/// Loads the bundled scenario `scenarios/{name}.ron`.
fn plan(name: &str) -> Plan {
    let path = format!("{}/scenarios/{name}.ron", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(&path).expect("the file is readable");
    load(&Registry::built_in(), name, &EditedText::new(text)).expect("the scenario is valid")
}

/// The number of seeds to cycle through, so that no single seed dominates.
const SEEDS: u64 = 64;

mod runs {
    use super::*;

    #[divan::bench(args = [
        "two_phase_commit/swarm",
        "saga_orchestration/swarm",
        "saga_choreography/swarm",
        "quorum/swarm",
        "wal/swarm",
    ])]
    /// Benchmarks single simulation runs of the bundled scenario `name`.
    fn a_seed(bencher: Bencher<'_, '_>, name: &str) {
        let plan = plan(name);
        let mut runner = plan.runner();
        let mut events = 0;
        for seed in 1..=SEEDS {
            runner.judge(Seed(seed));
            events += runner.simulation().counters().events;
        }
        bencher.counter(ItemsCount::new(events / SEEDS)).bench_local({
            let mut seed = 0;
            move || {
                seed = seed % SEEDS + 1;
                runner.judge(Seed(seed))
            }
        });
    }
}

mod sweeps {
    use super::*;

    const SEEDS_PER_THREAD: u64 = 512;

    #[divan::bench(args = [1, 2], sample_count = 10)]
    fn two_phase_commit(bencher: Bencher<'_, '_>, threads: u64) {
        let plan = plan("two_phase_commit/swarm");
        bencher.counter(ItemsCount::new(threads * SEEDS_PER_THREAD)).bench_local(|| {
            std::thread::scope(|scope| {
                for thread in 0..threads {
                    let plan = &plan;
                    scope.spawn(move || {
                        let mut runner = plan.runner();
                        for seed in thread * SEEDS_PER_THREAD + 1..=(thread + 1) * SEEDS_PER_THREAD
                        {
                            divan::black_box(runner.judge(Seed(seed)));
                        }
                    });
                }
            });
        });
    }
}

mod explorer {
    use super::*;
    use splitbrain::search::explore::{
        breadth_first::{ExploreResult, SearchOptions, Symmetry, breadth_first},
        models::{Crashes, Network, two_phase::TwoPhase},
        world::{WorldModel, WorldOptions},
    };
    use std::ops::ControlFlow;

    /// Some of these state spaces are infinite.
    const STATES_MAX: u32 = 100_000;

    fn explore_two_phase(symmetry: Symmetry) -> ExploreResult {
        let model = TwoPhase::new(7, Network::Set, Crashes::None);
        let options = SearchOptions { symmetry, ..SearchOptions::default() };
        breadth_first(&model, &options, &mut |_| ControlFlow::Continue(()))
    }

    #[divan::bench(args = [Symmetry::Off, Symmetry::Reduce], sample_count = 10)]
    fn two_phase_commit_of_seven(bencher: Bencher<'_, '_>, symmetry: Symmetry) {
        let generated = explore_two_phase(symmetry).report.generated;
        bencher.counter(ItemsCount::new(generated)).bench_local(|| explore_two_phase(symmetry));
    }

    /// Benchmarks a breadth-first search of the state space of a bundled scenario.
    #[divan::bench(args = ["quorum/small_register", "saga_choreography/small_saga"], sample_count = 5)]
    fn whole_worlds(bencher: Bencher<'_, '_>, name: &str) {
        let plan = plan(name);
        let explore = || {
            let model = WorldModel::new(&plan, WorldOptions::default());
            let options = SearchOptions { states_max: STATES_MAX, ..SearchOptions::default() };
            breadth_first(&model, &options, &mut |_| ControlFlow::Continue(()))
        };
        let generated = explore().report.generated;
        bencher.counter(ItemsCount::new(generated)).bench_local(explore);
    }
}

mod judges {
    use super::*;
    use crate::{
        generated::{Lcg, Load, corrupt_result, history_with_timeouts, legal_history},
        naive::{Op, history, rules},
    };
    use splitbrain::checkers::history::{Model, calls::History, linearizable};

    const CALLS: usize = 100_000;

    fn unique_value_history() -> Vec<Op> {
        let model = Model::Register;
        let load = Load { model, processes: 20, calls: CALLS, values: 0, unknown: 50 };
        legal_history(&load, &mut Lcg(1))
    }

    #[divan::bench(sample_count = 20)]
    fn unique_register_legal(bencher: Bencher<'_, '_>) {
        let history = history(&unique_value_history());
        let rules = rules(Model::Register);
        bencher.counter(ItemsCount::new(CALLS)).bench_local(|| linearizable(&history, &rules));
    }

    #[divan::bench(sample_count = 20)]
    fn unique_register_illegal_with_its_smallest_witness(bencher: Bencher<'_, '_>) {
        let mut ops = unique_value_history();
        corrupt_result(&mut ops, &mut Lcg(2));
        let history = history(&ops);
        let rules = rules(Model::Register);
        bencher.counter(ItemsCount::new(CALLS)).bench_local(|| linearizable(&history, &rules));
    }

    /// Returns histories with many timeouts. Every second one has a wrong result.
    fn timeout_histories(count: u64) -> Vec<History> {
        let one = |seed| {
            let mut numbers = Lcg(seed);
            let mut ops = history_with_timeouts(&mut numbers, 90);
            if seed % 2 == 1 {
                corrupt_result(&mut ops, &mut numbers);
            }
            history(&ops)
        };
        (0..count).map(one).collect()
    }

    #[divan::bench(args = [103], sample_count = 20)]
    fn histories_full_of_timeouts_with_the_smallest_witnesses(
        bencher: Bencher<'_, '_>,
        count: u64,
    ) {
        let histories = timeout_histories(count);
        let rules = rules(Model::CasRegister);
        bencher.counter(ItemsCount::new(count * 90)).bench_local(|| {
            histories.iter().map(|history| linearizable(history, &rules)).collect::<Vec<_>>()
        });
    }
}
