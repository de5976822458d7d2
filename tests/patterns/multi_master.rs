//! Multi-master replication: the swarm and exhaustive exploration.
//!
//! ```text
//!   swarm.ron × seeds ──▶ guarantees hold and are exercised, each fault class effective
//!   small_rows.ron ──explore──▶ exhausted, golden counts          three_puts.ron ──▶ 2 siblings, or 3
//! ```

use crate::pattern::{Pattern, check_seeds, scenario, swarm_seeds};
use splitbrain::{
    base::ids::{NodeId, Seed},
    checkers::Verdict,
    engine::{
        events::{facts::Fact, signal::SignalKind},
        observe::trace::Recording,
    },
    scenario::plan::Plan,
    search::explore::{
        breadth_first::{SearchEnd, SearchOptions, SearchReport, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

const MULTI_MASTER: Pattern = Pattern { folder: "multi_master" };

#[test]
#[ignore = "slow"]
fn replicated_sets_keep_every_guarantee_under_random_faults() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&MULTI_MASTER.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(6, seeds * 9 / 10).assert_effective(7, seeds / 20);
    coverage.assert_crashes_inside(seeds / 2, seeds / 10);
}

#[test]
#[ignore = "slow"]
fn a_master_with_a_wiped_disk_reuses_no_version_number() {
    let seeds = swarm_seeds();
    let lost = r#"[(id: "lost_disk", when: Times(count: (1, 2), within: ("100ms", "900ms")), do: Crash(node: Any, down: "20ms..300ms", disk: Wipe))]"#;
    let overrides = [
        ("faults", lost),
        ("swarm", "Off"),
        ("budget", "AtMost(unavailable: 65535, amnesia: 1)"),
        ("checks", "[StrongConvergence, ReplicasAgree, Progress]"),
    ];
    check_seeds(&MULTI_MASTER.scenario("swarm", &overrides), seeds / 5)
        .assert_effective(1, seeds / 10);
}

/// Returns how many concurrent versions (siblings) node 0 stores at the end of seed 1.
fn count_siblings(plan: &Plan) -> usize {
    let run = plan.runner().run(Seed(1), Recording::Full);
    let siblings = run.signals.iter().rev().find_map(|signal| match signal.what {
        SignalKind::Stated(NodeId(0), Fact::Holds { beside, .. }) => Some(usize::from(beside) + 1),
        _ => None,
    });
    siblings.expect("the node stores a value")
}

#[test]
fn dotted_version_vectors_avoid_a_false_sibling_that_plain_version_vectors_keep() {
    assert_eq!(count_siblings(&scenario("multi_master/three_puts", &[])), 2);
    let plain = [("protocol.conflict", "Siblings(Plain)")];
    assert_eq!(count_siblings(&scenario("multi_master/three_puts", &plain)), 3);
}

#[test]
#[ignore = "slow"]
fn under_the_same_skew_physical_clocks_lose_writes_and_hybrid_clocks_do_not() {
    let lost = |clock| {
        let name = "multi_master/skewed_clocks_lose_the_later_write";
        let plan = scenario(name, &[("protocol.clock", clock)]);
        let mut runner = plan.runner();
        let is_lost = |seed: &u64| {
            let (_, results) = runner.judge(Seed(*seed));
            results.iter().any(|one| matches!(one.verdict, Verdict::Violated(_)))
        };
        (1..=50).filter(is_lost).count()
    };
    assert_eq!(lost("HybridLogical"), 0);
    assert!(lost("Physical") > 25);
}

/// Explores every interleaving of this many operations and crashes.
fn explore(plan: &Plan, operations: usize, crashes: u16) -> SearchReport {
    let budgets = Budgets { crashes, firings: Some(0), ..Budgets::default() };
    let network = Network::Multiset;
    let options = WorldOptions { network, budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored.report
}

#[test]
#[ignore = "slow"]
fn masters_that_received_the_same_writes_agree_in_every_interleaving() {
    let counted = |conflict| {
        let plan = scenario("multi_master/small_rows", &[("protocol.conflict", conflict)]);
        [(2, 0), (3, 0), (2, 1)].map(|(operations, crashes)| {
            let report = explore(&plan, operations, crashes);
            assert!(
                report.is_exhausted() && report.violations.is_empty(),
                "{:?}",
                report.violations
            );
            (report.distinct, report.depth())
        })
    };
    assert_eq!(counted("Set"), [(59, 11), (829, 16), (500, 13)]);
    // Where the last write wins, each reading of a clock is a choice: there are many more states.
    let by_clock = counted("LastWriteWins").map(|(distinct, _)| distinct);
    assert!(by_clock[0] > 59 && by_clock[1] > 829 && by_clock[2] > 500, "{by_clock:?}");
}

#[test]
fn exploration_finds_divergent_masters_when_a_step_is_omitted() {
    for step in ["BreakTiesAlike", "CompareTimes"] {
        let plan = scenario("multi_master/small_rows", &[("ablate", &format!("[\"{step}\"]"))]);
        let report = explore(&plan, 2, 0);
        assert_eq!(report.end, SearchEnd::Violated, "{step}");
        assert_eq!(report.violations[0].violation.property, "strong_convergence");
    }
}

#[test]
fn a_violation_is_confirmed_even_if_log_replay_emits_the_same_fact_twice() {
    let text = r#"Scenario(
        title: "Two values are replayed",
        protocol: MultiMaster(masters: 2),
        workload: Requests([
            (at: "0s", node: "m1", ask: Append(key: 0, value: 1)),
            (at: "0s", node: "m1", ask: Append(key: 0, value: 2)),
        ]),
        faults: [(id: "crash", when: At("200ms"), do: Crash(node: Node("m1"), down: "1ms"))],
        checks: [CountsAddUp],
        run: (for: "1s", quiet_tail: "500ms"),
    )"#;
    let run = crate::pattern::plan("twice", text, &[]).runner().run(Seed(1), Recording::Full);
    assert!(crate::pattern::violates("counts_add_up", &run.judgements));
}
