//! Measures the CPU time, events and completed operations of a scenario's seeds.
//!
//! ```text
//!   scenario × seeds ──measure──▶ Cost, the mean of one seed
//! ```
//!
//! The time is that of this thread, so other processes disturb it little.

#![allow(dead_code, reason = "each benchmark uses only some helpers")]

use cpu_time::ThreadTime;
use splitbrain::{
    base::ids::Seed,
    scenario::{
        load::{edit, load},
        plan::Plan,
        registry::Registry,
    },
};

/// Loads a scenario from `text`, after applying the `(path, value)` overrides in `sets`.
pub(crate) fn plan(text: &str, sets: &[(&str, &str)]) -> Plan {
    let sets: Vec<_> =
        sets.iter().map(|&(path, value)| (path.to_owned(), value.to_owned())).collect();
    let edited = edit(text, &sets).expect("the paths exist");
    load(&Registry::built_in(), "bench", &edited).expect("the scenario is valid")
}

/// Reads the bundled scenario file `scenarios/{name}.ron`.
pub(crate) fn shipped_text(name: &str) -> String {
    let path = format!("{}/scenarios/{name}.ron", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(path).expect("the scenario exists")
}

/// The means of one seed.
#[derive(Clone, Copy)]
pub(crate) struct Cost {
    pub(crate) micros: f64,
    pub(crate) events: f64,
    pub(crate) completed: f64,
}

/// Returns the mean CPU time, events and completed operations per seed.
pub(crate) fn measure(plan: &Plan, seeds: u64) -> Cost {
    let (mut runner, mut events, mut completed) = (plan.runner(), 0, 0);
    let start = ThreadTime::now();
    for seed in 1..=seeds {
        std::hint::black_box(runner.judge(Seed(seed)));
        let counters = runner.simulation().counters();
        events += counters.events;
        completed += counters.operations.ok;
    }
    let [micros, events, completed] =
        [start.elapsed().as_secs_f64() * 1e6, events as f64, completed as f64]
            .map(|sum| sum / seeds as f64);
    Cost { micros, events, completed }
}
