//! Locking: the swarms.
//!
//! ```text
//!   swarm.ron, swarm_locks.ron, swarm_leases.ron × seeds ──▶ guarantees hold and are exercised
//! ```

use crate::amount::amount;
use crate::pattern::{Pattern, check_seeds, plan, swarm_seeds};
use splitbrain::{
    base::ids::Seed,
    search::explore::{
        breadth_first::{SearchOptions, SearchReport, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

const LOCKING: Pattern = Pattern { folder: "locking" };

#[test]
#[ignore = "slow"]
fn transfers_are_serializable_under_every_concurrency_control_scheme() {
    for swarm in ["swarm", "swarm_locks", "swarm_leases"] {
        let seeds = swarm_seeds() / amount(1, 2);
        let coverage = check_seeds(&LOCKING.scenario(swarm, &[]), seeds);
        coverage.assert_exercised(4, seeds / 4).assert_effective(6, seeds / 20);
        coverage.assert_crashes_inside(seeds / 4, seeds / 20);
    }
}

#[test]
fn duplicates_do_not_multiply_immediate_requests_for_a_lease() {
    const TEXT: &str = r#"Scenario(
        title: "A worker waits for a lease",
        protocol: Locking(workers: 2, scheme: Leases, backoff: Immediate, lease: "1s", think: "100ms"),
        network: (latency: Fixed("1ms"), duplication: "10%"),
        workload: Requests([
            (at: "0s", node: "w1", ask: Transfer(from: 0, to: 1, amount: 1)),
            (at: "10ms", client: 2, node: "w2", ask: Transfer(from: 0, to: 1, amount: 1)),
        ]),
        checks: [Progress],
        run: (for: "2s", quiet_tail: "1s"),
    )"#;
    let most_events = |overrides: &[(&str, &str)]| {
        let plan = plan("waiting", TEXT, overrides);
        let mut runner = plan.runner();
        let events = (1..=5).map(|seed| {
            runner.judge(Seed(seed));
            runner.simulation().counters().events
        });
        events.max().expect("there are seeds")
    };
    // At most 100 requests, each with its refusal, a timer and some duplicates.
    assert!(most_events(&[]) < 500);
    assert!(most_events(&[("version", "4")]) > 1_000);
}

/// Explores two transfers that contend for one row, with a crash at any point.
fn explore(network: Network, overrides: &[(&str, &str)]) -> SearchReport {
    let plan = LOCKING.scenario("small_transfers", overrides);
    let budgets = Budgets { crashes: 1, firings: Some(0), ..Budgets::default() };
    let options = WorldOptions { network, budgets, operations: 2, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored.report
}

#[test]
fn optimistic_locking_loses_no_update_in_any_interleaving_of_two_transfers() {
    let report = explore(Network::Set, &[]);
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    assert_eq!((report.distinct, report.depth()), (1_566, 24));
    assert!(!explore(Network::Set, &[("ablate", r#"["ValidateWrites"]"#)]).violations.is_empty());
}

#[test]
#[ignore = "slow"]
fn row_locks_lose_no_update_in_any_interleaving_of_two_transfers() {
    let locks = ("protocol.scheme", "Pessimistic");
    let report = explore(Network::Multiset, &[locks]);
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    assert_eq!((report.distinct, report.depth()), (6_262, 37));
    let released = explore(Network::Multiset, &[locks, ("ablate", r#"["HoldLocks"]"#)]);
    assert!(!released.violations.is_empty());
}

/// Counts the transfers that 16 clients complete in two seconds under this concurrency control
/// scheme.
fn count_completed_transfers(scheme: &str, accounts: u32) -> u64 {
    let text = format!(
        r#"Scenario(
            title: "as fast as it goes",
            protocol: Locking(
                workers: 4, scheme: {scheme}, deadlocks: Avoided, think: "2ms", backoff: Immediate,
            ),
            network: (latency: Uniform("400us", "600us"), client: (latency: Fixed("0s"))),
            disk: (force: Fixed("0s")),
            service: [(nodes: Nodes(["store"]), time: Exponential(floor: "0s", mean: "300us"))],
            workload: Transfers(clients: 16, accounts: {accounts}, until: "2s"),
            patience: "10s",
            checks: [],
            run: (for: "2s"),
        )"#
    );
    let plan = plan("throughput", &text, &[]);
    let mut runner = plan.runner();
    _ = runner.judge(Seed(1));
    runner.simulation().counters().operations.ok
}

#[test]
#[ignore = "slow"]
fn pessimistic_locking_is_faster_than_optimistic_locking_only_under_contention() {
    let both = |accounts| {
        ["Optimistic", "Pessimistic"].map(|scheme| count_completed_transfers(scheme, accounts))
    };
    let ([again, waits], [free, locked]) = (both(4), both(64));
    assert!(
        again * 10 < waits * 9,
        "with 4 accounts, locking must complete more transfers: {waits} against {again}"
    );
    assert!(
        locked * 10 < free * 9,
        "with 64 accounts, locking must complete fewer transfers: {locked} against {free}"
    );
}
