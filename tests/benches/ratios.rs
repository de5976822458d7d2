//! The cost of a run relative to a minimal event loop (the floor): `cargo bench --bench ratios`.
//!
//! ```text
//!   round:  floor │ splitbrain │ floor │ splitbrain │ …   median of each, median of the rounds' ratios
//!
//!   ratios FILTER              only the benchmarks whose name contains FILTER
//!   ratios --once NAME HALF    runs `floor` or `splitbrain` once, for an instruction counter
//! ```
//!
//! The two alternate within every round, so that noise affects both. Times are this thread's CPU
//! time. A benchmark framework would measure one after the other, and a change of load between the
//! two would distort the ratio.
//!
//! Limits: the floor leaves stale timers in its queue instead of cancelling them, and does not
//! duplicate messages.

#![expect(clippy::disallowed_methods, reason = "it measures wall-clock time")]

mod floor;
mod loops;
mod rules;

use cpu_time::ThreadTime;
use floor::{Floor, HeapQueue, Pending, Wheel};
use loops::{DELAY_NANOS, baseline_forwarders, baseline_players, baseline_quorum, plan};
use splitbrain::base::ids::Seed;
use std::{fmt::Write, hint::black_box};

const ROUNDS: usize = 9;
/// One in a billion, as a fraction of 2^32.
const ONE_IN_A_BILLION: u32 = 4;
const ONE_PERCENT: u32 = u32::MAX / 100;

/// A benchmark with two implementations: the baseline and splitbrain. Each returns the number of
/// units of work, such as delivered messages.
struct Pair {
    name: &'static str,
    /// The name of a unit of work, for the table.
    unit: &'static str,
    target: f64,
    floor: Implementation,
    splitbrain: Implementation,
}

type Implementation = Box<dyn FnMut(u64) -> u64>;

/// Returns a benchmark that runs `nodes` on the minimal baseline simulator.
fn baseline<Q: Pending + 'static>(
    loss: u32,
    nodes: impl Fn() -> Vec<Box<dyn floor::Node>> + 'static,
) -> Implementation {
    Box::new(move |seed| {
        let mut world = Floor::<Q>::new(nodes(), seed, loss, DELAY_NANOS);
        black_box(world.run());
        world.delivered
    })
}

/// Returns a benchmark that runs `protocol` on the full simulator and counts delivered messages.
fn simulated(protocol: String, loss: &'static str) -> Implementation {
    let plan = Box::leak(Box::new(plan(&protocol, loss)));
    let mut runner = plan.runner();
    Box::new(move |seed| {
        black_box(runner.judge(Seed(seed)));
        let counters = runner.simulation().counters();
        counters.messages_delivered()
    })
}

/// Returns each benchmark in its two implementations: the baseline and splitbrain.
fn pairs() -> Vec<Pair> {
    let mut pairs = vec![
        Pair {
            name: "ping-pong",
            unit: "message",
            target: 1.7,
            floor: baseline::<HeapQueue>(ONE_IN_A_BILLION, || baseline_players(1_000_000)),
            splitbrain: simulated("PingPong(upto: 1000000)".to_owned(), "0.0000001%"),
        },
        Pair {
            name: "quorum of five",
            unit: "message",
            target: 1.15,
            floor: baseline::<HeapQueue>(ONE_PERCENT, || baseline_quorum(100_000)),
            splitbrain: simulated("QuorumLoop(upto: 100000)".to_owned(), "1%"),
        },
        short_runs("a quorum's 200 messages, set up anew", &QUORUM, 20, 10_000),
        short_runs("200 messages, set up anew", &PLAYERS, 200, 10_000),
        short_runs("4 messages, set up anew", &PLAYERS, 4, 200_000),
    ];
    for (name, nodes, each) in [
        ("10 nodes, 100 pending", 10, 10),
        ("100 nodes, 1,000 pending", 100, 10),
        ("1,000 nodes, 10,000 pending", 1_000, 10),
        ("10,000 nodes, 100,000 pending", 10_000, 10),
    ] {
        let upto = 1_000_000 / (u32::from(nodes) * each);
        let forwarders = move || baseline_forwarders(nodes, each, upto);
        let floor = if nodes < 1_000 {
            baseline::<HeapQueue>(ONE_IN_A_BILLION, forwarders)
        } else {
            baseline::<Wheel>(ONE_IN_A_BILLION, forwarders)
        };
        let protocol = format!("Tokens(nodes: {nodes}, each: {each}, upto: {upto})");
        let splitbrain = simulated(protocol, "0.0000001%");
        // The state of that many nodes exceeds the processor's cache.
        let target = if nodes < 10_000 { 1.6 } else { 1.8 };
        pairs.push(Pair { name, unit: "message", target, floor, splitbrain });
    }
    pairs.extend(rules::pairs());
    pairs
}

/// A small system in both implementations.
struct Small {
    baseline_nodes: fn(u32) -> Vec<Box<dyn floor::Node>>,
    protocol: &'static str,
}

const PLAYERS: Small = Small { baseline_nodes: baseline_players, protocol: "PingPong" };
const QUORUM: Small = Small { baseline_nodes: baseline_quorum, protocol: "QuorumLoop" };

/// Returns a benchmark of many short runs, in which the setup between runs dominates.
fn short_runs(name: &'static str, workload: &'static Small, upto: u32, runs: u64) -> Pair {
    let mut one = baseline::<HeapQueue>(ONE_IN_A_BILLION, move || (workload.baseline_nodes)(upto));
    let protocol = format!("{}(upto: {upto})", workload.protocol);
    let mut other = simulated(protocol, "0.0000001%");
    let many = move |half: &mut Implementation, seed: u64| {
        (0..runs).map(|run| u64::from(half(seed * runs + run) > 0)).sum()
    };
    Pair {
        name,
        unit: "run",
        target: 1.6,
        floor: Box::new(move |seed| many(&mut one, seed)),
        splitbrain: Box::new(move |seed| many(&mut other, seed)),
    }
}

/// Runs an implementation once, and returns the nanoseconds per unit of work.
fn nanos_per_unit(implementation: &mut Implementation, seed: u64) -> f64 {
    let begin = ThreadTime::now();
    let units = implementation(seed);
    begin.elapsed().as_nanos() as f64 / units.max(1) as f64
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Times both implementations, and formats their medians and ratio as a table row.
fn measure(pair: &mut Pair) -> String {
    let Pair { name, unit, target, floor, splitbrain } = pair;
    for half in [&mut *floor, &mut *splitbrain] {
        nanos_per_unit(half, 1); // The warm-up ends here.
    }
    let rounds: Vec<(f64, f64)> = (2..2 + ROUNDS as u64)
        .map(|seed| (nanos_per_unit(floor, seed), nanos_per_unit(splitbrain, seed)))
        .collect();
    let ratios: Vec<f64> = rounds.iter().map(|(floor, ours)| ours / floor).collect();
    let (least, most) = ratios
        .iter()
        .fold((f64::MAX, 0.0_f64), |(least, most), &ratio| (least.min(ratio), most.max(ratio)));
    let half = |which: fn(&(f64, f64)) -> f64| median(rounds.iter().map(which).collect());
    let (floor, ours, ratio) = (half(|r| r.0), half(|r| r.1), median(ratios));
    let mut line = String::new();
    write!(line, "{name:<38}{floor:>10.1}{ours:>12.1} ns/{unit:<9}{ratio:>6.2}x ")
        .expect("writing to a string cannot fail");
    write!(line, "({least:.2} … {most:.2})   at most {target}x")
        .expect("writing to a string cannot fail");
    line
}

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|one| one != "--bench").collect();
    let mut pairs = pairs();
    if let [flag, name, half] = &arguments[..]
        && flag == "--once"
    {
        let pair =
            pairs.iter_mut().find(|pair| pair.name == name).expect("a benchmark has this name");
        let half = if half == "floor" { &mut pair.floor } else { &mut pair.splitbrain };
        println!("{} units", half(1) + half(2));
        return;
    }
    println!("{:<38}{:>10}{:>12}{:>23}", "", "floor", "splitbrain", "median of ratios");
    for pair in &mut pairs {
        if arguments.first().is_none_or(|filter| pair.name.contains(filter.as_str())) {
            println!("{}", measure(pair));
        }
    }
}
