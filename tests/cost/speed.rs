//! A run of 200 messages costs tens of microseconds, not milliseconds.
//!
//! ```text
//!   reset + run of one warm world, many seeds ──▶ median wall time of one run
//! ```
//!
//! The bound is an order of magnitude above the time on a slow machine, so it does not flake; it
//! catches only a gross regression. Unoptimized builds run it without checking the bound.

use crate::echo::{Config, Echo};
use splitbrain::{
    base::{ids::Seed, sampler::Distribution, time::Duration},
    engine::{
        observe::trace::Recording,
        sim::{runner::TypedProtocol, setup::RunSetup},
    },
};
use std::sync::Arc;

#[test]
#[expect(clippy::disallowed_types, reason = "it measures wall-clock time")]
fn a_run_of_200_messages_costs_tens_of_microseconds() {
    let mut setup = RunSetup::fault_free(Arc::new(()));
    let distribution = Distribution::Uniform(Duration::from_millis(1), Duration::from_millis(9));
    setup.link.latency = distribution.compile().expect("the distribution is valid");
    setup.end = splitbrain::base::time::Time::from_secs(2);
    let mut world =
        TypedProtocol::<Echo>::new(Config { balls: 200, force_every: 0 }).world(Arc::new(setup));
    let mut times: Vec<u128> = (1..=400)
        .map(|seed| {
            let begin = std::time::Instant::now();
            world.reset(Seed(seed), Recording::HashOnly);
            world.run(&mut ());
            begin.elapsed().as_nanos()
        })
        .collect();
    times.sort_unstable();
    let median = times[times.len() / 2];
    println!("median {median} ns for {} events", world.counters().events);
    assert!(world.counters().events >= 200);
    if !cfg!(unoptimized) {
        assert!(median < 300_000, "200 messages must take under 300,000 ns, but took {median} ns");
    }
}
