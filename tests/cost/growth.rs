//! Ten times the work takes at most twelve times the memory and twelve times the allocations.
//!
//! ```text
//!   length of a run · clients · fault rules · lines of a history      × 10 ──▶ bytes, allocations × 12
//! ```
//!
//! Superlinear growth is harmless in a small scenario and prohibitive in a large one. Instructions
//! are counted by `tests/benches/growth.py` and `instructions.sh`, which need valgrind.

use crate::counting::{allocations, peak_of};
use crate::pattern::scenario;
use splitbrain::{
    base::ids::Seed,
    checkers::history::{
        Model,
        parse::events::{CasFail, read},
    },
    engine::observe::trace::Recording,
};
use std::fmt::Write;

/// The number of allocations, and the peak bytes in use.
type Cost = [u64; 2];

/// Returns the number of allocations that `work` makes, and its peak heap use in bytes.
fn cost_of(work: impl FnOnce()) -> Cost {
    let before = allocations();
    let (peak, ()) = peak_of(work);
    [allocations() - before, peak]
}

/// Returns the allocations and peak heap bytes of loading and running a scenario with overrides.
fn scenario_cost(overrides: &[(&str, &str)]) -> Cost {
    cost_of(|| {
        let plan = scenario("two_phase_commit/happy_path", overrides);
        let run = plan.runner().run(Seed(1), Recording::Full);
        assert!(run.counters.events > 100, "the run must have over 100 events");
    })
}

/// Asserts that ten times the input needs at most twelve times the allocations and memory.
fn assert_linear_growth(label: &str, once: Cost, ten_times: Cost) {
    println!("{label}: {once:?} allocations and bytes, ten times as many {ten_times:?}");
    for (one, ten) in once.into_iter().zip(ten_times) {
        assert!(
            ten <= one * 12,
            "{label}: expected at most 12-fold growth, but {one} grew to {ten}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn memory_and_allocations_are_linear_in_run_length_and_client_count() {
    let length =
        |until: &str, end: &str| scenario_cost(&[("workload.until", until), ("run.for", end)]);
    assert_linear_growth("length", length("3s", "3500ms"), length("30s", "30500ms"));
    let clients =
        |count: &str| scenario_cost(&[("workload.clients", count), ("workload.rate", "10/s")]);
    assert_linear_growth("clients", clients("8"), clients("80"));
}

#[test]
#[ignore = "slow"]
fn allocations_are_linear_in_run_length_for_every_protocol() {
    let happy_paths = crate::repository::shipped_where(|it| it.stem() == "happy_path");
    let mut paths: Vec<String> = happy_paths.into_iter().map(|it| it.name).collect();
    assert!(paths.len() >= 19, "{paths:?}");
    paths.extend(["raft/swarm", "relay/a_node_never_returns", "system/checkout"].map(String::from));
    for path in paths {
        let until =
            if path.starts_with("system") { "workload[0][0].until" } else { "workload.until" };
        let cost = |seconds: u32| {
            let (length, run) = (format!("{seconds}s"), format!("(for: \"{}s\")", seconds * 6 / 5));
            let mut sets = vec![(until, length.as_str()), ("run", &run), ("faults", "[]")];
            // Orders are new rows, and anti-entropy lists every row: quadratic by design.
            sets.extend(path.starts_with("soft_delete").then_some(("workload.appends", "0%")));
            let plan = scenario(&path, &sets);
            // On its own thread, so that no run reuses the pooled lists of another.
            let run = || cost_of(|| _ = plan.runner().judge(Seed(1)));
            std::thread::scope(|scope| scope.spawn(run).join()).expect("the run ends")
        };
        // The capacity of a list doubles, so the peaks of two lengths are added up.
        let both = |costs: [Cost; 2]| [0, 1].map(|part| costs[0][part] + costs[1][part]);
        assert_linear_growth(&path, both([5, 7].map(cost)), both([50, 70].map(cost)));
    }
}

#[test]
#[ignore = "slow"]
fn memory_and_allocations_are_linear_in_the_number_of_fault_rules() {
    let rules = |count: u32| {
        let mut rules = String::from("[");
        for rule in 0..count {
            let at = 1 + rule % 1_900;
            _ = write!(rules, "(id: \"r{rule}\", when: At(\"{at}ms\"), ");
            rules += "do: Pause(node: Node(\"p1\"), for: \"1us\")),";
        }
        scenario_cost(&[("faults", &(rules + "]"))])
    };
    assert_linear_growth("rules", rules(300), rules(3_000));
}

#[test]
fn memory_and_allocations_are_linear_in_history_length() {
    let history = |calls: u32| {
        let mut lines = String::new();
        for call in 0..calls {
            for kind in ["invoke", "ok"] {
                let call = format!("\"process\":{},\"f\":\"write\",\"value\":{call}", call % 5);
                _ = writeln!(lines, "{{\"type\":\"{kind}\",{call}}}");
            }
        }
        cost_of(|| {
            let read = read(&lines, Model::Register, CasFail::Unknown);
            assert!(read.is_ok(), "the history parses");
        })
    };
    // A table doubles when it is full, which happens just before some lengths and just after
    // others, so several lengths are added up.
    let all = |times: u32| {
        let costs = [300, 400, 500, 600].map(|calls| history(calls * times));
        costs.into_iter().fold([0, 0], |[all, most], [one, peak]| [all + one, most + peak])
    };
    assert_linear_growth("lines", all(1), all(10));
}
