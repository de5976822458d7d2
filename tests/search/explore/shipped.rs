//! The shipped two-phase commit, fully explored: one transaction, two participants, one crash.
//!
//! ```text
//!   counts ── pinned, and made twice        cuts ── every handler, after each of its effects
//!   ablations ── omitting a step gives a counterexample, unless that needs clocks
//! ```
//!
//! The counts are observed, not derived: they change with the protocol or with the definition of a
//! state. A commit that changes one should say which of the two changed.

use super::{explore, plan};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::{
        observe::trace::{Recording, TraceEntry, TraceKind},
        untimed::HandlerKey,
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
    search::explore::{
        breadth_first::{ExploreResult, OnViolation, SearchOptions, breadth_first},
        world::{Budgets, Checks, Network, WorldModel, WorldOptions},
    },
};
use std::{collections::BTreeSet, ops::ControlFlow};

fn one_crash() -> Budgets {
    Budgets { crashes: 1, ..Budgets::default() }
}

/// Asserts that the search finished without violations. Returns the number of distinct states, the
/// number of generated states and the search depth.
fn counts(explored: &ExploreResult) -> (u32, u64, u32) {
    let report = &explored.report;
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    (report.distinct, report.generated, report.depth())
}

#[test]
#[ignore = "slow"]
fn one_transaction_with_one_crash_is_fully_explored_without_a_violation() {
    for (presume, calm, crash) in [
        ("Nothing", (1_397, 12_538, 21), (9_562, 93_562, 24)),
        ("Abort", (474, 3_961, 21), (4_864, 41_193, 24)),
        ("Commit", (1_324, 11_945, 23), (9_843, 96_135, 26)),
    ] {
        let plan = plan(&format!("participants: 2, presume: {presume}"), "");
        for (budgets, golden) in [(Budgets::default(), calm), (one_crash(), crash)] {
            let options = || WorldOptions { budgets, ..WorldOptions::default() };
            let (_, explored) = explore(&plan, options());
            assert_eq!(counts(&explored), golden, "{presume} {budgets:?}");
            let (_, again) = explore(&plan, options());
            assert_eq!(explored.report, again.report, "exploration is deterministic, {presume}");
        }
    }
}

/// Explores a scenario, and returns the name of the first violated property, or `None` if every
/// interleaving passes.
fn first_violation(text: String, budgets: Budgets, network: Network) -> Option<String> {
    let plan = load(&Registry::built_in(), "clocks", &EditedText::new(text));
    let plan = plan.unwrap_or_else(|error| panic!("{:?}", error.mistakes));
    let options = WorldOptions { operations: 3, budgets, network, ..WorldOptions::default() };
    let (_, explored) = explore(&plan, options);
    let report = explored.report;
    assert!(report.is_exhausted() || !report.violations.is_empty(), "{report:?}");
    report.violations.first().map(|found| found.violation.property.to_string())
}

#[test]
#[ignore = "slow"]
fn last_write_wins_loses_a_write_if_and_only_if_clocks_are_skewed() {
    let broken = |order: &str, also: &str| {
        let text = format!(
            r#"Scenario(
                title: "two writers, one replica",
                protocol: Quorum(n: 1, coordinators: 2, resend: Never, order: {order}),
                workload: Requests([
                    (at: "0ms", node: "c1", ask: Write(key: 0, value: 1)),
                    (at: "1ms", node: "c2", ask: Write(key: 0, value: 2)),
                    (at: "2ms", node: "c1", ask: Read(key: 0)),
                ]),
                checks: [Linearizable],
                run: (for: "1s"),
                {also}
            )"#
        );
        let budgets = Budgets { firings: Some(0), ..Budgets::default() };
        first_violation(text, budgets, Network::Set)
    };
    let jump = r#"faults: [(id: "back", when: At("800ms"),
                            do: JumpClock(node: Node("c2"), by: "-700ms"))],"#;
    for order in ["CoordinatorClock", "ClientClock", "Query"] {
        assert_eq!(broken(order, ""), None, "{order}: accurate clocks cause no violation");
    }
    for also in [r#"clocks: (offset_max: "5ms"),"#, jump] {
        assert_eq!(broken("CoordinatorClock", also).as_deref(), Some("linearizable"), "{also}");
    }
}

#[test]
#[ignore = "slow"]
fn exploration_finds_stale_reads_after_a_takeover_only_if_the_lease_is_ignored() {
    let broken = |ablate: &str| {
        let text = format!(
            r#"Scenario(
                title: "a standby takes over",
                protocol: Wal(
                    seal: Never,
                    checkpoint: Never,
                    standby: Synchronous,
                    ship_interval: "50ms",
                    takeover: After(silence: "90ms", lease: "60ms"),
                ),
                workload: Requests([
                    (at: "0ms", node: "s", ask: Write(key: 0, value: 1)),
                    (at: "1ms", node: "p", ask: Read(key: 0)),
                ]),
                patience: "10s",
                checks: [Linearizable],
                ablate: [{ablate}],
                run: (for: "1s"),
            )"#
        );
        let budgets = Budgets { firings: Some(2), ..Budgets::default() };
        first_violation(text, budgets, Network::Multiset)
    };
    assert_eq!(broken(""), None);
    assert_eq!(broken("\"HoldLease\"").as_deref(), Some("linearizable"));
}

#[test]
#[ignore = "slow"]
fn a_multiset_network_is_fully_explored_within_its_fault_budgets() {
    let budgets = Budgets { crashes: 1, losses: 1, firings: Some(1), ..Budgets::default() };
    let options = WorldOptions { network: Network::Multiset, budgets, ..WorldOptions::default() };
    let (_, explored) = explore(&plan("participants: 2, presume: Abort", ""), options);
    assert_eq!(counts(&explored), (20_278, 91_047, 24));
}

#[test]
fn enabling_checks_adds_explored_states_only_if_the_checker_state_differs() {
    let plan = plan("participants: 2, presume: Abort", "");
    let without =
        |budgets| WorldOptions { budgets, checks: Checks::Off, ..WorldOptions::default() };
    let (_, calm) = explore(&plan, without(Budgets::default()));
    // Without a crash, the logs determine the state of every check.
    assert_eq!(counts(&calm), (474, 3_961, 21));
    let (_, crash) = explore(&plan, without(one_crash()));
    assert_eq!(counts(&crash).0, 4_590);
}

/// Lists the points inside the handlers of a fault-free run at which a crash must
/// be tested, each as the handler and the number of side effects before the crash.
fn required_crash_points(run: &Run) -> BTreeSet<(HandlerKey, u32)> {
    let is_effect = |entry: &TraceEntry| {
        matches!(
            entry.kind,
            TraceKind::Send | TraceKind::Force | TraceKind::Write | TraceKind::Reply
        )
    };
    let mut required = BTreeSet::new();
    for event in &run.entries {
        let catalog = &run.catalog;
        let name = match event.kind {
            TraceKind::Deliver if event.label == u16::MAX => "request".to_owned(),
            TraceKind::Deliver => catalog.messages.name(event.label).to_owned(),
            TraceKind::Timer => catalog.timers.name(event.label).to_owned(),
            TraceKind::Durable => {
                // The step of the pending fsync, which is this node's latest.
                let step = run.entries.iter().take_while(|entry| entry.event != event.event);
                let step =
                    step.filter(|entry| entry.kind == TraceKind::Force && entry.who == event.who);
                let force = step.last().expect("a log record was fsynced");
                let marks = run.entries.iter().take_while(|entry| entry.event != force.event);
                let marks = marks.filter(|e| e.kind == TraceKind::Step && e.who == event.who);
                let mark =
                    marks.last().expect("an fsynced write is labelled with its protocol step");
                format!("after {}", catalog.steps[usize::from(mark.label)].name)
            }
            _ => continue,
        };
        let role = catalog.roles[usize::from(catalog.role_of[usize::from(event.who.0)])];
        let done = run.entries.iter().filter(|entry| {
            entry.cause == event.event && entry.who == event.who && is_effect(entry)
        });
        for effects in 0..done.count() as u32 {
            required.insert((HandlerKey { role, event: name.clone() }, effects));
        }
    }
    required
}

#[test]
#[ignore = "slow"]
fn every_crash_point_of_every_handler_is_explored() {
    for presume in ["Nothing", "Abort", "Commit"] {
        let plan = plan(&format!("participants: 2, presume: {presume}"), "");
        let calm = plan.runner().run(Seed(1), Recording::Full);
        let required = required_crash_points(&calm);
        assert!(required.len() >= 8, "too few crash points in a commit: {required:?}");
        let options = WorldOptions { budgets: one_crash(), ..WorldOptions::default() };
        let (model, _) = explore(&plan, options);
        let coverage = model.coverage();
        for (handler, effects) in &required {
            let cuts = coverage.handlers.get(handler).map(|tested| &tested.cuts);
            let reached = cuts.is_some_and(|cuts| cuts.contains(effects));
            assert!(
                reached,
                "{presume}: {handler:?} never crashed after {effects} effects: {cuts:?}"
            );
        }
        // Also those that a fault-free run does not reach, unless they need a second crash.
        for (handler, tested) in coverage.handlers.iter().filter(|(one, _)| one.event != "boot") {
            let missed = (0..tested.effects_max).find(|effects| !tested.cuts.contains(effects));
            let recovery = presume == "Commit" && handler.event == "after ForceDecision";
            assert!(missed.is_none() || recovery, "{presume}: {handler:?} {tested:?}");
        }
    }
}

/// Explores up to 400,000 states, and returns each violated property with the length of its
/// counterexample.
fn all_violations(plan: &Plan, options: WorldOptions) -> Vec<(String, usize)> {
    let model = WorldModel::new(plan, options);
    let search = SearchOptions {
        states_max: 400_000,
        on_violation: OnViolation::Collect,
        ..SearchOptions::default()
    };
    let explored = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    let violations = explored.report.violations.iter();
    violations
        .map(|found| {
            let property = found.violation.property.to_string();
            assert!(
                !model.witness(plan, found).is_empty(),
                "{property} must have a counterexample"
            );
            (property, found.story.len())
        })
        .collect()
}

/// Each step, the presumption under which it matters (and whether participants may refuse), the
/// operations that it needs, and the violated properties.
const ABLATIONS: [(&str, &str, usize, &str); 10] = [
    ("ForcePromise", "Abort", 1, "durability"),
    ("HoldLocks", "Abort", 2, "conservation"),
    ("ForceCollecting", "Commit, refuse: Chance(\"50%\")", 1, "atomic_commit.agreement"),
    ("AwaitEveryVote", "Abort", 1, "atomic_commit.validity"),
    ("ForceDecision", "Abort", 1, "atomic_commit.agreement"),
    ("ForceOutcome", "Abort", 1, "atomic_commit.stability"),
    ("StayInDoubt", "Abort", 1, "atomic_commit.agreement"),
    ("WaitToAnswer", "Abort", 1, "atomic_commit.agreement"),
    ("AwaitEveryAck", "Abort", 1, "atomic_commit.agreement"),
    ("RestoreLocks", "Abort", 2, "conservation"),
];

#[test]
#[ignore = "slow"]
fn exploration_detects_every_omitted_step_that_does_not_depend_on_clocks() {
    for (step, presume, operations, guards) in ABLATIONS {
        // Two transactions at one participant are enough for its locks.
        let participants = if operations == 1 { 2 } else { 1 };
        let settings = format!("participants: {participants}, presume: {presume}");
        let ablated =
            plan(&settings, &format!("ablate: [\"{step}\"], expect: Violates(\"{guards}\"),"));
        let options =
            || WorldOptions { budgets: one_crash(), operations, ..WorldOptions::default() };
        let violated = all_violations(&ablated, options());
        println!("{step}: {violated:?}");
        assert!(violated.iter().any(|(property, _)| property == guards), "{step}: {violated:?}");
    }
}

#[test]
#[ignore = "slow"]
fn not_resending_a_decision_violates_no_safety_property() {
    // `ResendDecision` guards forgetting, a liveness property that needs all faults to end.
    let ablated = plan("participants: 2, presume: Abort", "ablate: [\"ResendDecision\"],");
    let options = WorldOptions { budgets: one_crash(), ..WorldOptions::default() };
    assert_eq!(all_violations(&ablated, options), []);
}
