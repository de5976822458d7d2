//! The outbox: the swarm, exhaustive exploration, and two well-known bugs.
//!
//! ```text
//!   swarm.ron × settings × seeds ──▶ properties hold and are exercised, each fault class effective
//!   small_outbox.ron ──explore──▶ exhausted, golden counts
//!   dual writes ──shrink──▶ one crash      the id gap ──▶ one event, and `why` names the cursor
//! ```
//!
//! The golden state counts were recorded from a run, and change with the protocol and its blocks.
//! Update a count only if you can explain the change.

use crate::pattern::{Pattern, check_seeds, is_violated, swarm_seeds};
use splitbrain::{
    base::ids::Seed,
    engine::{
        events::{
            facts::Fact,
            signal::{Signal, SignalKind},
        },
        sim::world::SignalSink,
    },
    scenario::{model::FaultSpec, plan::Plan, registry::Registry},
    search::{
        explore::{
            breadth_first::{ExploreResult, SearchOptions, breadth_first},
            world::{Budgets, Network, WorldModel, WorldOptions},
        },
        fingerprint::Fingerprint,
        shrink::{CapturedRun, ShrinkContext, ShrinkResult, shrink},
    },
};
use std::{collections::BTreeSet, ops::ControlFlow};

const OUTBOX: Pattern = Pattern { folder: "outbox" };

#[test]
fn every_outbox_commit_takes_effect_exactly_once_under_random_faults() {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&OUTBOX.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(6, seeds * 9 / 10).assert_effective(7, seeds / 20);
}

#[test]
fn alternative_safe_outbox_settings_tolerate_random_faults() {
    let seeds = swarm_seeds();
    let settings = [
        ("protocol.publish", r#"Tailing(interval: "50ms")"#),
        ("protocol.share", "Everything"),
        ("protocol.broker.producers", "Idempotent"),
        ("protocol.takeover_after", "\"100ms\""),
    ];
    for set in settings {
        println!("{set:?}");
        check_seeds(&OUTBOX.scenario("swarm", &[set]), seeds / 10).assert_exercised(6, seeds / 11);
    }
}

#[test]
fn a_delayed_request_to_join_is_no_failed_delivery_during_a_partition() {
    const CUT: &str = r#"[(id: "cut", when: At("190ms"),
        do: CutOneWay(from: Nodes(["broker"]), to: Nodes(["consumer"]), for: "200ms"))]"#;
    const LATE_JOIN: &str = r#"[(from: "consumer", to: "broker", label: "Broker.Poll", topic: 1, fate: Takes("280ms"))]"#;
    for (version, is_lost) in [("4", true), ("5", false)] {
        let sets = [
            ("protocol.broker.dead_letters", "After(1)"),
            ("faults", CUT),
            ("script.messages", LATE_JOIN),
            ("version", version),
        ];
        let plan = OUTBOX.scenario("a_late_poll_counts_as_a_death", &sets);
        let (_, results) = plan.runner().judge(Seed(1));
        assert_eq!(results.iter().any(is_violated), is_lost, "version {version}");
    }
}

#[test]
fn a_crash_fails_one_delivery_although_a_late_poll_draws_another() {
    const CRASH: &str = r#"[(id: "crash", when: Before(event: Deliver("Broker.Batch"), node: "consumer"),
        do: Crash(node: Actor, down: "600ms"))]"#;
    const LATE_POLL: &str = r#"[(from: "consumer", to: "broker", label: "Broker.Poll", topic: 1, nth: 5, fate: Takes("450ms"))]"#;
    for (version, is_lost) in [("4", true), ("5", false)] {
        let sets = [("faults", CRASH), ("script.messages", LATE_POLL), ("version", version)];
        let plan = OUTBOX.scenario("a_late_poll_counts_as_a_death", &sets);
        let (_, results) = plan.runner().judge(Seed(1));
        assert_eq!(results.iter().any(is_violated), is_lost, "version {version}");
    }
}

fn explore(
    overrides: &[(&str, &str)],
    operations: usize,
    [crashes, duplicates]: [u16; 2],
) -> ExploreResult {
    let plan = OUTBOX.scenario("small_outbox", overrides);
    let budgets = Budgets { crashes, losses: 0, duplicates, firings: Some(0) };
    let options =
        WorldOptions { network: Network::Multiset, budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let search = SearchOptions { states_max: 50_000_000, ..SearchOptions::default() };
    let explored = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored
}

/// Explores every interleaving and asserts no violation. Returns the number of distinct states, the
/// number of generated states and the search depth.
fn explore_and_count(operations: usize, budgets: [u16; 2]) -> (u32, u64, u32) {
    let report = explore(&[], operations, budgets).report;
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    (report.distinct, report.generated, report.depth())
}

#[test]
#[ignore = "slow"]
fn a_small_outbox_is_safe_in_every_interleaving() {
    assert_eq!(explore_and_count(1, [0, 0]), (158, 331, 18));
    assert_eq!(explore_and_count(1, [0, 1]), (2_049, 5_263, 24));
    assert_eq!(explore_and_count(1, [1, 0]), (5_410, 14_379, 27));
    assert_eq!(explore_and_count(2, [0, 0]), (5_604, 14_752, 30));
}

#[test]
#[ignore = "slow"]
fn two_orders_are_safe_in_every_interleaving_with_a_duplicate_or_a_crash() {
    assert_eq!(explore_and_count(2, [0, 1]), (174_868, 546_045, 36));
    assert_eq!(explore_and_count(2, [1, 0]), (550_232, 1_715_987, 42));
}

#[test]
fn exploration_detects_a_consumer_without_atomic_deduplication() {
    for step in ["Deduplicate", "RememberWithEffect"] {
        let explored = explore(&[("ablate", &format!("[\"{step}\"]"))], 1, [1, 0]);
        let violations = &explored.report.violations;
        assert!(!violations.is_empty(), "omitting {step} must cause a violation");
    }
}

/// Runs `work` without catching panics, for callers that require a panic handler.
#[expect(clippy::unnecessary_wraps, reason = "the callback type requires a `Result`")]
fn run_uncaught(work: &mut dyn FnMut()) -> Result<(), String> {
    work();
    Ok(())
}

/// Minimizes the failure of seed 1. Returns the failure's fingerprint and the minimized scenario.
fn shrink_failure(plan: &Plan) -> (Fingerprint, ShrinkResult) {
    let wanted = CapturedRun::of(plan, Seed(1), &run_uncaught).fingerprints().into_iter().next();
    let wanted = wanted.expect("the run fails");
    let registry = Registry::built_in();
    let tools = ShrinkContext { registry: &registry, catch: &run_uncaught, runs_max: 5_000 };
    let shrunk = shrink(tools, plan, Seed(1), &wanted);
    (wanted.clone(), shrunk.unwrap_or_else(|error| panic!("{wanted}: {error}")))
}

#[test]
#[ignore = "slow"]
fn a_dual_write_failure_shrinks_to_one_crash_between_the_two_writes() {
    for name in ["dual_write_database_first", "dual_write_broker_first"] {
        let plan = OUTBOX.scenario(name, &[]);
        let (wanted, shrunk) = shrink_failure(&plan);
        assert!(plan.expect.violations().contains(&&*wanted.property), "{wanted}");
        let [fault] = &shrunk.draft.faults[..] else { panic!("{:?}", shrunk.draft.faults) };
        assert!(matches!(fault.r#do, FaultSpec::Crash { .. }), "{fault:?}");
        assert!(shrunk.draft.operations.len() <= 2, "{:?}", shrunk.draft.operations);
        assert!(shrunk.draft.script.messages.is_empty(), "the failure needs no message loss");
    }
}

/// Untargeted random faults: in about one seed in three, a crash occurs between the two writes.
#[test]
#[ignore = "slow"]
fn reversing_a_dual_write_turns_lost_events_into_phantom_events() {
    let dual = |order: &str| format!("DualWrite(order: {order})");
    let faults = r#"[(id: "crashes", when: EachEffect(chance: "3%", nodes: Nodes(["orders"])),
        do: Crash(node: Actor, down: "50ms"))]"#;
    for (order, violations) in
        [("DatabaseFirst", "publication.no_loss"), ("BrokerFirst", "publication.no_phantom")]
    {
        let overrides = [("protocol.publish", &*dual(order)), ("faults", faults)];
        let plan = OUTBOX.scenario("dual_write_database_first", &overrides);
        let mut runner = plan.runner();
        let mut found: BTreeSet<&str> = BTreeSet::new();
        for seed in 1..=100 {
            let (_, results) = runner.judge(Seed(seed));
            let broken = results.iter().filter(|result| is_violated(result));
            found.extend(broken.map(|result| result.property));
        }
        let of_both = ["publication.no_loss", "publication.no_phantom"];
        let found: Vec<&str> = of_both.into_iter().filter(|one| found.contains(one)).collect();
        assert_eq!(found, [violations], "{order}");
    }
}

/// The committed events, the applied events, and the peak number of outbox rows.
#[derive(Default)]
struct OutboxTracker {
    committed: BTreeSet<u64>,
    effects: BTreeSet<u64>,
    rows: BTreeSet<u32>,
    rows_max: usize,
}

impl SignalSink for OutboxTracker {
    fn on_signal(&mut self, signal: &Signal) {
        let SignalKind::Stated(_, fact) = signal.what else { return };
        match fact {
            Fact::Commits { event, .. } => _ = self.committed.insert(event),
            Fact::TookEffect(event) => _ = self.effects.insert(event),
            Fact::Remembers(row) => _ = self.rows.insert(row.0),
            Fact::Forgot(row) => _ = self.rows.remove(&row.0),
            _ => {}
        }
        self.rows_max = self.rows_max.max(self.rows.len());
    }
}

/// Runs seed 1, and returns the events that were committed and applied, and the peak number of
/// outbox rows.
fn track_outbox(plan: &Plan) -> OutboxTracker {
    let mut watch = OutboxTracker::default();
    plan.runner().judged_before(Seed(1), &mut watch);
    watch
}

#[test]
#[ignore = "slow"]
fn a_gap_in_outbox_ids_loses_one_event_unless_the_cursor_follows_commits() {
    let plan = OUTBOX.scenario("id_gap", &[]);
    let OutboxTracker { committed, effects, .. } = track_outbox(&plan);
    assert_eq!((committed.len(), effects.len()), (2, 1));
    assert!(effects.is_subset(&committed));
    let (_, shrunk) = shrink_failure(&plan);
    assert_eq!(shrunk.draft.faults.len() + shrunk.draft.script.messages.len(), 0);
    let late = track_outbox(&OUTBOX.scenario("cursor_by_commit_finds_it", &[]));
    assert_eq!(late.effects, late.committed);
}

#[test]
#[ignore = "slow"]
fn an_outbox_stays_small_with_pruning_and_grows_without_it() {
    let longer = [("workload.until", "\"20s\""), ("run.for", "\"22s\"")];
    let pruned = track_outbox(&OUTBOX.scenario("happy_path", &longer));
    let orders = pruned.committed.len();
    assert!(
        orders > 700 && pruned.rows_max < 10,
        "expected over 700 orders and under 10 outbox rows, got {orders} and {}",
        pruned.rows_max
    );
    let kept = track_outbox(&OUTBOX.scenario("never_pruned", &longer));
    assert_eq!((kept.committed.len(), kept.rows_max), (orders, orders));
}
