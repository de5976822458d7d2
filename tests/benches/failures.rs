//! The CPU time until an omitted step is caught, with and without chaos:
//! `cargo bench --bench failures [PROTOCOL...]`. `System` selects the bugs of `system_bugs.rs`.
//!
//! ```text
//!   each step ──pilot seeds──▶ the swarm that catches it soonest
//!             ──other seeds──▶ CPU time per failure: as written · with chaos · chaos alone · aimed
//! ```
//!
//! A failure is a violation of the property that the step guards. A swarm takes part only if that
//! property holds under chaos with the step. The variants take turns on the clock of this
//! thread. Half a failure is added to each count, so that a variant that finds none has a ratio.

use cpu_time::ThreadTime;
use repository::{Shipped, shipped_where};
use scenario_cost::{plan, shipped_text};
use splitbrain::{
    base::ids::Seed,
    checkers::Verdict,
    engine::api::protocol::StepInfo,
    scenario::{plan::Plan, registry::Registry},
};
use std::panic::{AssertUnwindSafe, catch_unwind};

#[path = "../common/repository.rs"]
mod repository;
mod scenario_cost;
mod system_bugs;

/// The protocols on which chaos was tuned. The others show whether the result carries over.
const TUNED_ON: [&str; 10] = [
    "BackupRestore",
    "Cqrs",
    "EventSourcing",
    "Locking",
    "MultiMaster",
    "PrimaryReplica",
    "Raft",
    "SagaChoreography",
    "Services",
    "TwoPhaseCommit",
];
const BROAD_ALONE: &[(&str, &str)] = &[("chaos", "()"), ("faults", "[]")];
const AIMED_ALONE: &[(&str, &str)] = &[("chaos", "(mode: Aimed)"), ("faults", "[]")];
const VARIANTS: [&[(&str, &str)]; 4] = [&[], &[("chaos", "()")], BROAD_ALONE, AIMED_ALONE];
/// A step is rare if its best swarm needs more runs than this per failure.
const RUNS_RARE: u64 = 50;
const PILOT_RUNS_MAX: u64 = 400;
const PILOT_FAILURES: u64 = 4;
const CONTROL_RUNS: u64 = 100;
const FAILURES: u64 = 16;
const SECONDS_MAX: f64 = 2.0;

/// Runs consecutive seeds of a plan, and counts those that violate one of the properties.
struct Search {
    plan: Plan,
    properties: Vec<String>,
    first_seed: u64,
    runs: u64,
    failures: u64,
    events: u64,
    seconds: f64,
}

impl Search {
    /// Prepares a search for failures in the scenario named `swarm`, with the protocol step `step`
    /// disabled and the setting overrides `sets` applied.
    fn new(swarm: &str, step: &StepInfo, sets: &[(&str, &str)], first_seed: u64) -> Self {
        let omitted = format!("[{:?}]", step.name);
        let plan = plan(&shipped_text(swarm), &[&[("ablate", omitted.as_str())], sets].concat());
        Self::from_plan(plan, vec![step.guards.to_owned()], first_seed)
    }

    fn from_plan(plan: Plan, properties: Vec<String>, first_seed: u64) -> Self {
        Self { plan, properties, first_seed, runs: 0, failures: 0, events: 0, seconds: 0.0 }
    }

    /// Runs the next `runs` seeds, and adds their failures, events and CPU time to the totals.
    fn run_more_seeds(&mut self, runs: u64) {
        let (mut runner, start) = (self.plan.runner(), ThreadTime::now());
        for seed in self.first_seed + self.runs..self.first_seed + self.runs + runs {
            let Ok((_, results)) = catch_unwind(AssertUnwindSafe(|| runner.judge(Seed(seed))))
            else {
                runner = self.plan.runner();
                continue;
            };
            let mut violated =
                results.iter().filter(|result| matches!(result.verdict, Verdict::Violated(_)));
            let is_wanted = |name: &str| self.properties.iter().any(|wanted| wanted == name);
            self.failures += u64::from(violated.any(|result| is_wanted(result.property)));
            self.events += runner.simulation().counters().events;
        }
        self.runs += runs;
        self.seconds += start.elapsed().as_secs_f64();
    }

    /// Returns a batch size that grows with the search, so that short searches stop early.
    fn batch(&self) -> u64 {
        (self.runs / 4).clamp(5, 50)
    }

    /// Returns `total` per failure found. Half a failure is added to avoid dividing by zero.
    fn per_failure(&self, total: f64) -> f64 {
        total / (self.failures as f64 + 0.5)
    }

    fn millis_per_failure(&self) -> f64 {
        self.per_failure(self.seconds * 1e3)
    }
}

/// A shipped swarm, and its results with every step in place.
struct Swarm {
    name: String,
    protocol: String,
    /// The indexes of the steps that its runs reach.
    reached: Vec<usize>,
    /// The checked properties that hold under chaos.
    sound: Vec<&'static str>,
}

impl Swarm {
    /// Runs a scenario with no step disabled, to find which protocol steps it reaches and which
    /// properties it never violates.
    fn load(name: String) -> Self {
        let (mut reached, mut checked, mut violated) = (Vec::new(), Vec::new(), Vec::new());
        let plans = VARIANTS.map(|sets| plan(&shipped_text(&name), sets));
        for plan in &plans[..2] {
            let mut runner = plan.runner();
            for seed in 1..=CONTROL_RUNS {
                for result in runner.judge(Seed(seed)).1 {
                    let is_violated = matches!(result.verdict, Verdict::Violated(_));
                    if is_violated { &mut violated } else { &mut checked }.push(result.property);
                }
                let steps = runner.simulation().counters().steps.iter().enumerate();
                reached.extend(steps.filter(|(_, count)| **count > 0).map(|(step, _)| step));
            }
        }
        checked.retain(|property| !violated.contains(property));
        Self { name, protocol: plans[0].protocol.clone(), reached, sound: checked }
    }
}

/// Returns the names of the scenarios with random faults.
fn swarm_names() -> Vec<String> {
    shipped_where(Shipped::is_swarm).into_iter().map(|swarm| swarm.name).collect()
}

/// Disables a protocol step, and returns the scenario that exposes the bug in the least CPU time,
/// and whether it needs more than `RUNS_RARE` runs per failure.
fn fastest_swarm<'a>(swarms: &[&'a Swarm], step: &StepInfo) -> Option<(&'a str, bool)> {
    let mut searches: Vec<_> =
        swarms.iter().map(|swarm| (&swarm.name, Search::new(&swarm.name, step, &[], 1))).collect();
    let is_open =
        |search: &Search| search.failures < PILOT_FAILURES && search.runs < PILOT_RUNS_MAX;
    while !searches.is_empty() && searches.iter().all(|(_, search)| is_open(search)) {
        searches.iter_mut().for_each(|(_, search)| search.run_more_seeds(search.batch()));
    }
    let cost = |search: &Search| search.millis_per_failure();
    let (name, best) =
        searches.iter().min_by(|one, other| cost(&one.1).total_cmp(&cost(&other.1)))?;
    Some((name, best.runs > RUNS_RARE * best.failures))
}

/// The speed-ups of the three variants with chaos for one step.
struct Row {
    is_tuned: bool,
    is_rare: bool,
    speedups: [f64; 3],
}

/// Disables a protocol step, and prints the CPU time per failure for each fault configuration.
/// Returns the speed-ups over the first configuration, or `None` if none finds the bug.
fn measure(swarm: &str, step: &StepInfo) -> Option<[f64; 3]> {
    let mut searches = VARIANTS.map(|sets| Search::new(swarm, step, sets, PILOT_RUNS_MAX + 100));
    let is_open = |search: &Search| search.failures < FAILURES && search.seconds < SECONDS_MAX;
    while searches.iter().any(is_open) {
        searches
            .iter_mut()
            .filter(|search| is_open(search))
            .for_each(|search| search.run_more_seeds(search.batch()));
    }
    let cells = searches.each_ref().map(|search| {
        let Search { failures, runs, .. } = search;
        format!("{:7.1} ms {:>10}", search.millis_per_failure(), format!("{failures}/{runs}"))
    });
    println!("{swarm:38} {:26} {}", step.name, cells.join("  "));
    let [written, others @ ..] = searches.each_ref().map(Search::millis_per_failure);
    searches.iter().any(|search| search.failures > 0).then_some(others.map(|other| written / other))
}

fn geometric_mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len() as f64;
    libm::exp(values.map(libm::log).sum::<f64>() / count)
}

/// Prints the geometric mean of each speed-up over the rows that `keep` selects.
fn summarize(title: &str, rows: &[Row], keep: impl Fn(&Row) -> bool) {
    let rows: Vec<_> = rows.iter().filter(|row| keep(row)).collect();
    let mean = |variant: usize| geometric_mean(rows.iter().map(|row| row.speedups[variant]));
    println!(
        "{title:34} {:3} steps  × {:.2} with chaos  × {:.2} alone  × {:.2} aimed, alone",
        rows.len(),
        mean(0),
        mean(1),
        mean(2)
    );
}

#[expect(clippy::disallowed_methods, reason = "an environment variable selects the protocols")]
fn main() {
    // An omitted step can make a handler panic.
    std::panic::set_hook(Box::new(|_| {}));
    let wanted: Vec<String> =
        std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    if wanted.is_empty() || wanted.iter().any(|argument| argument == "System") {
        system_bugs::run();
    }
    if wanted == ["System"] {
        return;
    }
    let swarms: Vec<Swarm> = swarm_names().into_iter().map(Swarm::load).collect();
    let titles =
        ["as written", "with chaos", "alone", "aimed, alone"].map(|title| format!("{title:>21}"));
    println!("{:65} {}", "per failure", titles.join("  "));
    let mut rows = Vec::new();
    let registry = Registry::built_in();
    for protocol in registry.protocols() {
        let name = protocol.name();
        let is_wanted = wanted.is_empty() || wanted.iter().any(|argument| argument == name);
        for (index, step) in protocol.steps().iter().enumerate().filter(|_| is_wanted) {
            let suitable = swarms.iter().filter(|swarm| {
                swarm.protocol == name
                    && swarm.reached.contains(&index)
                    && swarm.sound.contains(&step.guards)
            });
            let Some((swarm, is_rare)) = fastest_swarm(&suitable.collect::<Vec<_>>(), step) else {
                continue;
            };
            let is_tuned = TUNED_ON.contains(&name);
            rows.extend(measure(swarm, step).map(|speedups| Row { is_tuned, is_rare, speedups }));
        }
    }
    println!("\nspeed-up, geometric mean");
    summarize("rare steps", &rows, |row| row.is_rare);
    summarize("  protocols used for tuning", &rows, |row| row.is_rare && row.is_tuned);
    summarize("  other protocols", &rows, |row| row.is_rare && !row.is_tuned);
    summarize("all other steps", &rows, |row| !row.is_rare);
}
