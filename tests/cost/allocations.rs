//! Once warm, the engine allocates nothing per event.
//!
//! ```text
//!   seeds to warm up ──▶ reset + run of further seeds, with every allocation counted ──▶ none
//! ```
//!
//! A counting allocator wraps the system's. Instruction counts and times were rejected as a guard:
//! they depend on the machine, and this number does not.

use crate::counting;
use crate::echo::{Config, Echo};
use splitbrain::{
    base::{
        ids::Seed,
        quantity::Probability,
        sampler::Distribution,
        time::{Duration, Time},
    },
    engine::{
        observe::trace::Recording,
        sim::{runner::TypedProtocol, setup::RunSetup, world::World},
    },
};
use std::sync::Arc;

/// Builds a simulation of the `Echo` protocol with `balls` circulating messages. It has message
/// loss, duplication, timers and fsyncs, but no crashes or clients.
fn world(balls: u32) -> World<Echo> {
    let mut setup = RunSetup::fault_free(Arc::new(()));
    let distribution = Distribution::Uniform(Duration::from_millis(1), Duration::from_millis(9));
    setup.link.latency = distribution.compile().expect("the distribution is valid");
    setup.link.loss = Probability::from_ratio(1, 100);
    setup.link.duplication = Probability::from_ratio(1, 100);
    setup.end = Time::from_secs(150);
    TypedProtocol::<Echo>::new(Config { balls, force_every: 10 }).world(Arc::new(setup))
}

fn allocations_and_events(world: &mut World<Echo>, seed: u64) -> (u64, u64) {
    let before = counting::allocations();
    world.reset(Seed(seed), Recording::HashOnly);
    world.run(&mut ());
    (counting::allocations() - before, world.counters().events)
}

#[test]
fn a_warmed_up_simulation_does_not_allocate() {
    let mut world = world(20_000);
    for seed in 1..=3 {
        allocations_and_events(&mut world, seed);
    }
    for seed in 1..=8 {
        let (allocations, events) = allocations_and_events(&mut world, seed);
        assert!(events > 20_000, "expected over 20,000 events, got {events}");
        assert_eq!(allocations, 0, "seed {seed}: {events} events must not allocate");
    }
}

/// The maximum allocations of a warm swarm per hundred events, including checks.
const PER_HUNDRED_EVENTS: u64 = 10;
/// These allocate more, mostly for public types: the `Vec`s in a broker's messages and in change events,
/// and the `Arc` of a commit.
const HIGHER_LIMITS: [(&str, u64); 5] = [
    ("cdc", 54),
    ("data_sync", 23),
    ("outbox", 19),
    ("saga_choreography", 36),
    ("saga_orchestration", 56),
];

/// Returns the heap allocations per 100 events in a protocol's `swarm.ron`, after five warm-up
/// seeds.
fn allocations_per_hundred_events(pattern: &str) -> u64 {
    let plan = crate::pattern::scenario(&format!("{pattern}/swarm"), &[]);
    let mut runner = plan.runner();
    let mut events = |seed| {
        runner.judge(Seed(seed));
        runner.simulation().counters().events
    };
    (1..=5).for_each(|seed| _ = events(seed));
    let before = counting::allocations();
    let all: u64 = (6..=25).map(events).sum();
    (100 * (counting::allocations() - before)).div_ceil(all)
}

#[test]
#[ignore = "slow"]
fn no_swarm_scenario_exceeds_its_allocation_limit() {
    let (mut worse, mut swarms) = (Vec::new(), 0);
    for swarm in crate::repository::shipped_where(|it| it.stem() == "swarm") {
        let pattern = swarm.folder().to_owned();
        let most = HIGHER_LIMITS
            .iter()
            .find(|(name, _)| *name == pattern)
            .map_or(PER_HUNDRED_EVENTS, |(_, most)| *most);
        swarms += 1;
        // On its own thread, so that no swarm reuses the pooled lists of another.
        let found = std::thread::scope(|scope| {
            scope.spawn(|| allocations_per_hundred_events(&pattern)).join()
        })
        .expect("the swarm runs");
        worse.extend((found > most).then_some((pattern, found)));
    }
    assert!(swarms >= 19, "expected at least 19 swarm scenarios, got {swarms}");
    assert!(worse.is_empty(), "{worse:?}");
}
