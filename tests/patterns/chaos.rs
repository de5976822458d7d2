//! Chaos finds omitted steps without written faults, and nothing in a correct protocol.
//!
//! ```text
//!   a swarm without its faults, with chaos ──▶ holds · fails without a step · freezes to the same run
//! ```

use crate::amount::{amount, seed_range};
use crate::pattern::{is_violated, scenario, violates};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::CheckResult,
    engine::{
        faults::script::RandomDecision,
        observe::trace::{Recording, TraceKind},
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
    search::freeze::freeze,
};
use std::collections::BTreeSet;

/// The folders whose `swarm.ron` represents a built-in protocol.
const PROTOCOLS: [&str; 21] = [
    "backup_restore",
    "cdc",
    "cqrs",
    "data_sync",
    "event_sourcing",
    "idempotency_key",
    "locking",
    "migration",
    "multi_master",
    "outbox",
    "primary_replica",
    "quorum",
    "raft",
    "relay",
    "retry_storm",
    "saga_choreography",
    "saga_orchestration",
    "services",
    "soft_delete",
    "two_phase_commit",
    "wal",
];

/// Replays a seed's faults with twice as much fault-free recovery time at the end, and returns the
/// check results.
fn rerun_with_doubled_quiet_tail(plan: &Plan, seed: u64) -> Vec<CheckResult> {
    let mut draft = freeze(plan, &plan.runner().run(Seed(seed), Recording::Full));
    let tail = draft.quiet_tail.expect("a run with random faults ends with a fault-free period");
    (draft.run_for, draft.quiet_tail) = (draft.run_for + tail, Some(tail * 2));
    let longer = load(&Registry::built_in(), "longer", &EditedText::new(draft.text()));
    longer.expect("the scripted run loads").runner().judge(Seed(1)).1
}

/// Loads a scenario with its own faults replaced by the default random fault injection (`chaos`).
fn load_with_chaos(path: &str, overrides: &[(&str, &str)]) -> Plan {
    scenario(path, &[&[("faults", "[]"), ("chaos", "()")], overrides].concat())
}

/// Returns the kinds of fault that take effect at least once in seeds 1 to `seeds`.
fn effective_fault_classes(plan: &Plan, seeds: u64) -> BTreeSet<&'static str> {
    let mut runner = plan.runner();
    let rules = (1..=seeds).flat_map(|seed| {
        runner.judge(Seed(seed));
        runner.rules()
    });
    rules.filter(|rule| rule.counts.effects > 0).map(|rule| rule.class).collect()
}

#[test]
#[ignore = "slow"]
fn chaos_finds_no_violation_in_a_correct_protocol() {
    let seeds = amount(3, 100);
    for folder in PROTOCOLS {
        // A crash loop dead-letters an event, which these two protocols declare as an exception.
        let has_dead_letters = ["cdc", "data_sync"].contains(&folder);
        let overrides =
            Vec::from_iter(has_dead_letters.then_some(("protocol.broker.dead_letters", "Never")));
        let plan = load_with_chaos(&format!("{folder}/swarm"), &overrides);
        let mut runner = plan.runner();
        for seed in seed_range(seeds) {
            let violated = runner.judge(Seed(seed)).1.into_iter().find(is_violated);
            assert_eq!(
                violated, None,
                "{folder}/swarm@{seed} --chaos --set 'faults=[]' {overrides:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_backlog_that_outlasts_the_quiet_tail_drains_in_a_longer_one() {
    let plan = load_with_chaos("saga_choreography/swarm", &[]);
    let seed = 9109;
    assert!(plan.runner().judge(Seed(seed)).1.iter().any(is_violated));

    let results = rerun_with_doubled_quiet_tail(&plan, seed);
    assert_eq!(results.into_iter().find(is_violated), None);
}

#[test]
#[ignore = "slow"]
fn chaos_detects_rarely_needed_omitted_steps_without_explicit_fault_rules() {
    for (path, step, property) in [
        ("two_phase_commit/swarm", "RestoreLocks", "conservation"),
        ("locking/swarm_leases", "ForceToken", "isolation"),
        ("raft/swarm_short", "PersistVote", "raft.election_safety"),
    ] {
        let plan = load_with_chaos(path, &[("ablate", &format!("[{step:?}]"))]);
        let mut runner = plan.runner();
        assert!((1..=2_000).any(|seed| violates(property, &runner.judge(Seed(seed)).1)), "{step}");
    }
}

#[test]
#[ignore = "slow"]
fn chaos_injects_only_the_fault_classes_that_a_protocol_claims_to_tolerate() {
    let installed = |path: &str, overrides: &[(&str, &str)]| -> BTreeSet<&str> {
        load_with_chaos(path, overrides).setup.rules.iter().map(|rule| rule.what.class()).collect()
    };
    let commit = effective_fault_classes(&load_with_chaos("two_phase_commit/swarm", &[]), 60);
    let expected = [
        "crash",
        "cut",
        "delay",
        "duplicate",
        "fail_force",
        "lose",
        "pause",
        "process_crash",
        "stall_disk",
    ];
    assert_eq!(commit, BTreeSet::from(expected));
    let read_as_new = [("disk.failed_sync", "ReadAsNew")];
    assert!(!installed("two_phase_commit/swarm", &read_as_new).contains("fail_force"));
    assert!(
        !installed("two_phase_commit/swarm", &[("network.order", "Fifo")]).contains("duplicate")
    );
    // Bit rot voids `progress`, which only the second swarm checks.
    assert!(installed("wal/swarm", &[]).contains("rot"));
    assert!(!installed("wal/swarm_standby", &[]).contains("rot"));
    // Up to version 4, bit rot voided `shipping.order`, and on a full disk `recovery.idempotent`.
    let shipping = |version| {
        [("protocol.standby", "Synchronous"), ("checks", "[Shipping]"), ("version", version)]
    };
    assert!(installed("wal/swarm", &shipping("5")).contains("rot"));
    assert!(!installed("wal/swarm", &shipping("4")).contains("rot"));
    assert!(installed("wal/swarm", &[]).contains("full_disk"));
    assert!(!installed("wal/swarm", &[("version", "4")]).contains("full_disk"));
    assert!(installed("quorum/swarm", &[]).contains("jump_clock"));
    let by_clock = [("protocol", "Quorum(mode: Dynamo, order: CoordinatorClock)")];
    assert!(!installed("quorum/swarm", &by_clock).contains("jump_clock"));
}

#[test]
#[ignore = "slow"]
fn chaos_settings_override_the_default_fault_classes() {
    let plan =
        load_with_chaos("two_phase_commit/swarm", &[("chaos", "(wipe: true, pause: false)")]);
    let classes = effective_fault_classes(&plan, 60);
    assert!(classes.contains("wipe") && !classes.contains("pause"), "{classes:?}");
}

#[test]
fn chaos_injects_crashes_even_if_the_design_does_not_tolerate_crashes() {
    let dual_write = [("protocol", "Outbox(publish: DualWrite(order: DatabaseFirst))")];
    let plan = load_with_chaos("outbox/swarm", &dual_write);
    assert!(
        (1..=50).any(|seed| violates("publication.no_loss", &plan.runner().judge(Seed(seed)).1))
    );
}

/// Runs a seed, and returns the rule id, time in nanoseconds and action of each injected fault.
fn injections(plan: &Plan, seed: u64) -> Vec<(String, u64, String)> {
    let decisions = plan.runner().run(Seed(seed), Recording::Full).decisions.into_iter();
    let injections = decisions.filter_map(|decision| match decision {
        RandomDecision::Strike(fault) => {
            let id = plan.setup.rules[usize::from(fault.rule)].id.clone();
            Some((id, fault.at.as_nanos(), format!("{:?}", fault.what)))
        }
        _ => None,
    });
    injections.collect()
}

#[test]
#[ignore = "slow"]
fn omitting_a_step_or_fault_class_leaves_other_scheduled_faults_unchanged() {
    let crashes = |overrides: &[(&str, &str)]| -> Vec<_> {
        let plan = load_with_chaos("two_phase_commit/swarm", overrides);
        (1..=10)
            .flat_map(|seed| injections(&plan, seed))
            .filter(|injection| injection.0 == "chaos_crash")
            .collect()
    };
    let original = crashes(&[]);
    assert!(original.len() > 20);
    assert_eq!(crashes(&[("chaos.partition", "false")]), original);
    assert_eq!(crashes(&[("ablate", r#"["ResendDecision"]"#)]), original);
}

#[test]
#[ignore = "slow"]
fn chaos_starts_no_fault_after_its_until_time() {
    let plan = load_with_chaos("two_phase_commit/swarm", &[("chaos.until", "300ms")]);
    // A crash inside a handler is logged when it happens, which can be after a forced write.
    let starts = (1..=20).flat_map(|seed| injections(&plan, seed));
    let is_planned = |id: &str| ["chaos_crash_in_handler", "chaos_process_crash"].contains(&id);
    let latest =
        starts.filter(|injection| !is_planned(&injection.0)).map(|injection| injection.1).max();
    assert!(latest.is_some_and(|nanos| (250_000_000..=300_000_000).contains(&nanos)), "{latest:?}");
}

#[test]
fn crashes_triggered_during_recovery_are_bounded() {
    let overrides = [("chaos.outage_max", "1us"), ("workload.until", "20ms")];
    let plan = load_with_chaos("two_phase_commit/swarm", &overrides);
    let mut runner = plan.runner();
    let most = (1..=60).flat_map(|seed| {
        runner.judge(Seed(seed));
        runner.rules().into_iter().filter(|rule| rule.class == "crash")
    });
    // Each of the four nodes may have one more crash pending.
    assert!(
        most.map(|rule| rule.counts.fired).max().is_some_and(|fired| (64..68).contains(&fired))
    );
}

#[test]
#[ignore = "slow"]
fn every_chaos_outage_ends_when_the_quiet_tail_begins() {
    let plan = load_with_chaos("quorum/swarm_siblings", &[]);
    for seed in 1..=150 {
        assert!(!violates("replicas_agree", &plan.runner().judge(Seed(seed)).1), "seed {seed}");
    }
}

#[test]
#[ignore = "slow"]
fn chaos_stays_within_the_fault_budget() {
    let plan = load_with_chaos("two_phase_commit/swarm", &[("budget", "AtMost(unavailable: 1)")]);
    let mut crashes = 0;
    for seed in 1..=30 {
        let mut down = BTreeSet::new();
        for entry in plan.runner().run(Seed(seed), Recording::Full).entries {
            if entry.kind == TraceKind::Crash {
                crashes += u32::from(down.insert(entry.who));
            } else if entry.kind == TraceKind::Boot {
                down.remove(&entry.who);
            }
            assert!(down.len() <= 1, "seed {seed}: more than one node is down at {}", entry.at);
        }
    }
    assert!(crashes > 100, "{crashes}");
}

#[test]
#[ignore = "slow"]
fn disabling_chaos_leaves_trace_hashes_unchanged() {
    let hashes = |overrides: &[(&str, &str)]| -> Vec<_> {
        let plan = scenario("raft/swarm", overrides);
        (1..=20).map(|seed| plan.runner().judge(Seed(seed)).0).collect()
    };
    assert_eq!(hashes(&[("chaos", "None")]), hashes(&[]));
}

#[test]
#[ignore = "slow"]
fn a_chaos_run_does_not_depend_on_earlier_runs() {
    let plan = load_with_chaos("raft/swarm_short", &[]);
    let mut reused = plan.runner();
    for seed in (1..=30).map(Seed) {
        assert_eq!(reused.judge(seed).0, plan.runner().run(seed, Recording::Full).hash);
    }
}

#[test]
#[ignore = "slow"]
fn chaos_adds_a_quiet_tail_to_a_scenario_that_has_none() {
    let run = [("run", r#"(for: "2s")"#)];
    let plan = load_with_chaos("two_phase_commit/swarm", &run);
    assert_eq!(plan.setup.heal_at, Some(scenario("two_phase_commit/swarm", &run).setup.end));
    for seed in 1..=20 {
        let results = plan.runner().judge(Seed(seed)).1;
        assert!(!results.iter().any(is_violated), "seed {seed}");
        assert!(results.iter().any(|result| result.property == "progress" && result.exercised > 0));
    }
}

/// The brokers of these protocols share one sync among queued forces, which can fail too.
#[test]
#[ignore = "slow"]
fn a_chaos_run_saved_as_a_scenario_replays_every_delivery_and_crash() {
    let events = |run: &Run| -> Vec<_> {
        let kept = [TraceKind::Deliver, TraceKind::Crash, TraceKind::Pause];
        let entries = run.entries.iter().filter(|entry| kept.contains(&entry.kind));
        entries.map(|entry| (entry.at, entry.kind, entry.who, entry.label)).collect()
    };
    for (path, seeds) in
        [("saga_choreography/swarm", 15), ("outbox/swarm", 25), ("raft/swarm_short", 25)]
    {
        let plan = load_with_chaos(path, &[]);
        for seed in 1..=seeds {
            let run = plan.runner().run(Seed(seed), Recording::Full);
            let text = EditedText::new(freeze(&plan, &run).text());
            let frozen =
                load(&Registry::built_in(), "frozen", &text).expect("the scenario is valid");
            assert!(
                events(&frozen.runner().run(Seed(1), Recording::Full)) == events(&run),
                "{path}@{seed}"
            );
        }
    }
}
