//! The write-ahead log: the swarm for each class of faults.
//!
//! ```text
//!   swarm.ron × seeds ──▶ no violation, each fault class effective, each property exercised
//!     without damage  ──▶ survived: no node refuses to serve, and progress holds
//!     damage only     ──▶ detected: refused or harmless; never served
//!     a disk that lies ─▶ outside the guarantee: acknowledged writes are lost
//! ```

use crate::amount::{amount, seed_range};
use crate::pattern::{Pattern, check_seeds, is_violated, plan, text, violates};
use splitbrain::{
    base::ids::{NodeId, Seed},
    engine::{
        events::{facts::Fact, signal::SignalKind},
        observe::trace::{Recording, TraceEntry, TraceKind},
    },
    scenario::{plan::Plan, run::Run},
};
use std::collections::BTreeSet;

/// Some faults of these swarms are rare, and the runs are short.
fn swarm_seeds() -> u64 {
    amount(150, 500)
}

const WAL: Pattern = Pattern { folder: "wal" };

/// Loads the WAL's randomized-fault scenario with these checks, keeping only the faults whose id
/// `keep_rule` accepts.
fn filtered_swarm(keep_rule: impl Fn(&str) -> bool, checks: &str) -> Plan {
    let text = text("wal/swarm");
    let lines = text.lines().filter(|line| match line.split_once("(id: \"") {
        Some((_, rest)) => keep_rule(rest.split('"').next().expect("the rule has an id")),
        None => true,
    });
    let lines: Vec<&str> = lines.collect();
    plan("swarm", &lines.join("\n"), &[("checks", checks)])
}

fn is_corruption_fault(rule_id: &str) -> bool {
    matches!(rule_id, "rot" | "misdirected")
}

/// Counts the nodes that refused to serve.
fn count_refusals(run: &Run) -> usize {
    let refuses = |what: &SignalKind| matches!(what, SignalKind::Stated(_, Fact::Refuses(_)));
    run.signals.iter().filter(|signal| refuses(&signal.what)).count()
}

#[test]
#[ignore = "slow"]
fn no_acknowledged_or_observed_write_is_silently_lost_under_random_faults() {
    let seeds = swarm_seeds();
    let held = check_seeds(&WAL.scenario("swarm", &[]), seeds);
    held.assert_exercised(6, seeds / 10).assert_effective(8, seeds / 10);
}

#[test]
fn sealing_the_log_after_recovery_does_not_resurrect_a_truncated_record() {
    let (_, results) = WAL.scenario("swarm", &[]).runner().judge(Seed(5414));
    assert!(!results.iter().any(is_violated), "{results:?}");
}

#[test]
#[ignore = "slow"]
fn faults_without_corruption_are_survived_and_no_node_refuses_to_serve() {
    let seeds = swarm_seeds();
    let plan = filtered_swarm(|id| !is_corruption_fault(id), "[Recovery, Linearizable, Progress]");
    check_seeds(&plan, seeds).assert_effective(6, seeds / 10);
    let mut runner = plan.runner();
    for seed in seed_range(seeds / 10) {
        assert_eq!(count_refusals(&runner.run(Seed(seed), Recording::Full)), 0, "{seed}");
    }
}

#[test]
#[ignore = "slow"]
fn corrupted_data_is_detected_and_never_served() {
    let seeds = swarm_seeds();
    let keeps = |id: &str| is_corruption_fault(id) || id == "crashes";
    let plan = filtered_swarm(keeps, "[Recovery, Linearizable]");
    check_seeds(&plan, seeds).assert_effective(3, seeds / 10);
    let mut runner = plan.runner();
    let refusing = (1..=seeds / 10)
        .filter(|seed| count_refusals(&runner.run(Seed(*seed), Recording::Full)) > 0)
        .count();
    println!("somebody refuses in {refusing} of {} seeds", seeds / 10);
    assert!(refusing as u64 > seeds / 100);
}

#[test]
fn a_disk_that_fakes_fsync_loses_acknowledged_writes() {
    let seeds = swarm_seeds();
    let lies = r#"(id: "lies", when: Times(count: (1, 3), within: ("0s", "800ms")), do: BadDisk(node: Any, how: Lies, for: "10ms..80ms")),
        (id: "crashes","#;
    let text = text("wal/swarm").replacen("(id: \"crashes\",", lies, 1);
    let plan = plan("lies", &text, &[]);
    let mut runner = plan.runner();
    let mut lost = 0;
    for seed in 1..=seeds / 5 {
        let (_, results) = runner.judge(Seed(seed));
        lost += u64::from(violates("recovery.acknowledged", &results));
    }
    println!("acknowledged writes are lost in {lost} of {} seeds", seeds / 5);
    assert!(lost > seeds / 500, "{lost}");
}

#[test]
#[ignore = "slow"]
fn a_disk_that_fakes_fsync_also_loses_two_phase_commit_records() {
    let lost = |how| {
        let text = format!(
            r#"Scenario(
                title: "lies",
                protocol: TwoPhaseCommit(participants: 2),
                network: (latency: Fixed("1ms")),
                disk: (force: Fixed("1ms")),
                workload: Transfers(clients: 2, rate: "50/s", accounts: 8, until: "400ms"),
                faults: [
                    (id: "bad", when: At("50ms"), do: BadDisk(node: Node("p1"), how: {how}, for: "200ms")),
                    (id: "crash", when: At("240ms"), do: Crash(node: Node("p1"), down: "10ms", cut: Boundary)),
                ],
                checks: [Durability],
                run: (for: "1s"),
            )"#
        );
        let plan = plan("lies", &text, &[]);
        let mut runner = plan.runner();
        let loses = |seed: &u64| {
            let lost = runner.judge(Seed(*seed)).1.iter().any(is_violated);
            assert!(
                !lost || runner.rules()[0].counts.effects == 1,
                "a write may be lost only if an fsync falsely reported success"
            );
            lost
        };
        (1..=40).filter(loses).count()
    };
    assert!(lost("Lies") > 30);
    assert_eq!(lost("Slow(2)"), 0);
}

/// Returns a fault that crashes the node during its nth boot, after `effects` side effects.
fn crash_during_boot(boot: u32, effects: u32) -> String {
    format!(
        r#"when: Inside(event: Boot, nth: {boot}, effects: {effects}), do: Crash(node: Actor, down: "5ms")"#
    )
}

/// Returns a fault that crashes the node at this time, between two handlers.
fn crash_at(micros: u32) -> String {
    format!(r#"when: At("{micros}us"), do: Crash(node: Node("p"), down: "5ms", cut: Boundary)"#)
}

/// Returns a plan with a crash at 111 ms, followed by two more crashes.
fn recovery_crash_plan(second_crash: &str, third_crash: &str) -> Plan {
    plan(
        "recovery",
        &format!(
            r#"Scenario(
                title: "recovery",
                protocol: Wal(acknowledge: Group(window: "1ms"), checkpoint: Every("40ms"), segment_bytes: 1024),
                network: (latency: Fixed("300us")),
                disk: (force: Fixed("1ms"), seek: "1ms", sector: "50us"),
                workload: Registers(clients: 4, think: "1ms", keys: 12, until: "200ms"),
                patience: "30ms",
                faults: [
                    (id: "first", when: At("111ms"), do: Crash(node: Node("p"), down: "5ms")),
                    (id: "second", {second_crash}),
                    (id: "third", {third_crash}),
                ],
                budget: Unlimited,
                checks: [Recovery, Linearizable, Progress],
                run: (for: "500ms", quiet_tail: "200ms"),
            )"#
        ),
        &[],
    )
}

/// For each boot of a run, returns its last action before the crash, and whether it had reported
/// its recovered state by then.
fn boot_summaries(run: &Run) -> Vec<(String, bool)> {
    let server = |entry: &&TraceEntry| entry.who == NodeId(0).into();
    let entries: Vec<&TraceEntry> = run.entries.iter().filter(server).collect();
    let starts = entries.iter().enumerate().filter(|(_, entry)| entry.kind == TraceKind::Boot);
    let boot = |(start, boot): (usize, &&TraceEntry)| {
        let rest = &entries[start..];
        let crash = rest.iter().position(|entry| entry.kind == TraceKind::Crash);
        let last = crash.map_or(TraceKind::Boot, |crash| rest[crash - 1].kind);
        let until = crash.map(|crash| rest[crash].event);
        let reported = run.signals.iter().any(|signal| {
            matches!(signal.what, SignalKind::Stated(_, Fact::Recovered(_)))
                && signal.event >= boot.event
                && until.is_none_or(|until| signal.event < until)
        });
        (format!("{last:?}"), reported)
    };
    starts.map(boot).collect()
}

fn run_without_violations(plan: &Plan, seed: u64) -> Run {
    let run = plan.runner().run(Seed(seed), Recording::Full);
    let broken = run.judgements.iter().find(|result| is_violated(result));
    assert!(broken.is_none(), "{seed}: {broken:?}\n{}", plan.text);
    assert!(run.rules.iter().all(|rule| rule.counts.fired == 1), "{seed}\n{}", plan.text);
    run
}

#[test]
#[ignore = "slow"]
fn recovery_is_idempotent_with_a_crash_between_any_two_effects() {
    let mut last_before_a_crash = BTreeSet::new();
    // How many boots crashed before they reported their recovered state, and how many after.
    let mut reported = [0, 0];
    for (second, third) in (0..48).flat_map(|second| [(second, 0), (second, 99), (second, second)])
    {
        let plan = recovery_crash_plan(&crash_during_boot(2, second), &crash_during_boot(3, third));
        for seed in 1..=5 {
            let run = run_without_violations(&plan, seed);
            let boots = boot_summaries(&run);
            let [_, cut, cut_again, (_, true)] = &boots[..] else { panic!("{boots:?}") };
            for (last, has_told) in [cut, cut_again] {
                last_before_a_crash.insert(last.clone());
                reported[usize::from(*has_told)] += 1;
            }
            // The last boot always reports. It is compared with an earlier one that did, if any.
            let idempotent = run.judgements.iter().find(|j| j.property == "recovery.idempotent");
            let put = idempotent.is_some_and(|result| result.exercised > 0);
            assert_eq!(put, cut.1 || cut_again.1, "{second} {third} @{seed}: {boots:?}");
        }
    }
    println!(
        "crashes after {last_before_a_crash:?}; boots without and with a report: {reported:?}"
    );
    for kind in ["Boot", "Read", "Step", "FileWrite", "Synced"] {
        assert!(last_before_a_crash.contains(kind), "expected a crash right after a {kind}");
    }
    assert!(reported.iter().all(|boots| *boots > 0), "{reported:?}");
}

#[test]
#[ignore = "slow"]
fn recovery_tolerates_a_crash_during_its_reads_and_fsyncs() {
    let mut last_before_a_crash = BTreeSet::new();
    // The second boot is at 116 ms, the third 5 ms after the crash of the second.
    for (second, third) in (0..80).flat_map(|second| [(second, 0), (second, 20), (second, 60)]) {
        let (second, third) = (116_000 + 100 * second, 121_000 + 100 * (second + third));
        let plan = recovery_crash_plan(&crash_at(second), &crash_at(third));
        for seed in 1..=3 {
            let boots = boot_summaries(&run_without_violations(&plan, seed));
            last_before_a_crash.extend(boots[1..].iter().map(|(last, _)| last.clone()));
        }
    }
    println!("crashes behind {last_before_a_crash:?}");
    for kind in ["Read", "Sync", "Synced"] {
        assert!(last_before_a_crash.contains(kind), "expected a crash right after a {kind}");
    }
}
