//! Data synchronisation: a swarm for each method, exhaustive exploration of two
//! changes, and staleness bounds.
//!
//! ```text
//!   swarm.ron, swarm_WAY.ron × seeds ──▶ properties hold and are exercised
//!   small_data_sync.ron ──explore──▶ exhausted, golden counts
//!   a method × a staleness bound ──▶ holds, and a tighter bound is violated
//! ```
//!
//! The golden state counts were recorded from a run, and change with the protocol and the broker.

use crate::amount::amount;
use crate::pattern::{Pattern, check_seeds, swarm_seeds, violates};
use splitbrain::{
    base::ids::Seed,
    search::explore::{
        breadth_first::{SearchOptions, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

const DATA_SYNC: Pattern = Pattern { folder: "data_sync" };

#[test]
#[ignore = "slow"]
fn replicas_converge_to_the_owner_with_every_sync_method() {
    let seeds = swarm_seeds();
    // This swarm is slow, so the full amount runs a quarter of the usual seeds.
    let runs = seeds / amount(1, 4);
    let coverage = check_seeds(&DATA_SYNC.scenario("swarm", &[]), runs);
    coverage.assert_exercised(4, runs * 9 / 10).assert_effective(7, runs / 20);
    let queues = [("protocol.way", "Queue"), ("protocol.repair_every", "\"50ms\"")];
    check_seeds(&DATA_SYNC.scenario("swarm", &queues), seeds / 20);
    for way in ["swarm_capture", "swarm_polling", "swarm_batch"] {
        println!("{way}");
        check_seeds(&DATA_SYNC.scenario(way, &[]), seeds / 20).assert_exercised(4, seeds * 9 / 200);
    }
}

/// Explores every interleaving and asserts no violation. Returns the number of distinct states, the
/// number of generated states and the search depth.
fn explore_and_count(operations: usize, [crashes, duplicates]: [u16; 2]) -> (u32, u64, u32) {
    let plan = DATA_SYNC.scenario("small_data_sync", &[]);
    let budgets = Budgets { crashes, losses: 0, duplicates, firings: Some(0) };
    let options =
        WorldOptions { network: Network::Multiset, budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let search = SearchOptions { states_max: 50_000_000, ..SearchOptions::default() };
    let report = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(())).report;
    assert_eq!(model.refused(), None);
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    (report.distinct, report.generated, report.depth())
}

#[test]
#[ignore = "slow"]
fn two_changes_sync_safely_in_every_interleaving_with_a_crash_or_a_duplicate() {
    assert_eq!(explore_and_count(2, [0, 0]), (2_065, 5_669, 25));
    assert_eq!(explore_and_count(2, [0, 1]), (27_124, 87_949, 28));
    assert_eq!(explore_and_count(2, [1, 0]), (72_457, 239_693, 31));
}

/// Links and forced writes take 1 ms. An event takes one of each to the broker, and again to the
/// copy. A poll takes two links and a forced write. Waiting for a busy disk adds a little.
#[test]
fn each_sync_method_meets_its_staleness_bound_but_not_a_tighter_one() {
    let ways = [
        ("Events", 3, 8),
        ("Queue", 3, 8),
        ("Capture", 5, 12),
        (r#"Polling(by: Version, every: "50ms")"#, 45, 54),
        (r#"Batch(every: "50ms")"#, 45, 56),
    ];
    for (way, broken, kept) in ways {
        for (limit, is_kept) in [(broken, false), (kept, true)] {
            let checks = format!(r#"[CopyLag(limit: "{limit}ms")]"#);
            let plan = DATA_SYNC.scenario(
                "happy_path",
                &[
                    ("protocol.way", way),
                    ("network", r#"(latency: Fixed("1ms"))"#),
                    ("disk", r#"(force: Fixed("1ms"))"#),
                    ("workload.until", "\"5s\""),
                    ("workload.clients", "1"),
                    ("run.for", "\"6s\""),
                    ("checks", &checks),
                ],
            );
            let results = plan.runner().judge(Seed(1)).1;
            assert_eq!(violates("copy_lag", &results), !is_kept, "{way}: {results:?}");
        }
    }
}
