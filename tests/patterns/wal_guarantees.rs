//! Checks the fault table of the chapter on write-ahead logging against simulated runs.
//!
//! ```text
//!   book/src/protocols/wal.md   | fault | survived │ detected │ undetected | scenario |
//!       each row ──▶ the scenario × seeds ──▶ the fault has an effect, with the listed outcome
//! ```
//!
//! The test reads the table from the page, and fails if a kind of fault is missing or its guarantee
//! is overstated. The standby's guarantee not to take over has its own, fully scripted test.

use crate::amount::{amount, seed_range};
use crate::pattern::assert_reach;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::{CheckResult, Verdict},
    engine::{
        events::{facts::Fact, operations::OpOutcome, signal::SignalKind},
        observe::trace::Recording,
    },
    scenario::{
        load::load,
        plan::{ExpectationResult, Plan},
        registry::Registry,
        run::Run,
    },
};
use std::{collections::BTreeSet, path::Path};

fn seed_count() -> u64 {
    amount(5, 200)
}

/// Every disk fault, and the crash that exposes it.
const FAULTS: [&str; 8] =
    ["crash", "fail_force", "full_disk", "lie", "misdirect", "rot", "slow_disk", "stall_disk"];

fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn plan(name: &str) -> Plan {
    let text = read(&format!("scenarios/wal/{name}.ron"));
    load(&Registry::built_in(), name, &EditedText::new(text)).expect("the scenario is valid")
}

/// Parses the disk-fault table in the book's WAL chapter into `(fault, outcome, scenario)` rows.
fn documented_outcomes() -> Vec<(String, String, String)> {
    let page = read("book/src/protocols/wal.md");
    let table = page.lines().skip_while(|line| !line.starts_with("| fault |")).skip(2);
    let rows = table.take_while(|line| line.starts_with('|')).map(|line| {
        let cells: Vec<&str> = line.trim_matches('|').split('|').collect();
        let [fault, outcome, scenario] = cells[..] else { panic!("{line}") };
        let word = |cell: &str| cell.trim().trim_matches('`').to_owned();
        (word(fault), word(outcome), word(scenario))
    });
    rows.collect()
}

fn has_node_refusing_to_serve(run: &Run) -> bool {
    let is_refusal = |what: &SignalKind| matches!(what, SignalKind::Stated(_, Fact::Refuses(_)));
    run.signals.iter().any(|signal| is_refusal(&signal.what))
}

fn is_exercised(run: &Run, property: &str) -> bool {
    let of = |result: &&CheckResult| result.property == property;
    run.judgements.iter().find(of).is_some_and(|result| result.exercised > 0)
}

/// The outcomes of a scenario over many seeds.
#[derive(Debug, Default)]
struct SeedCounts {
    /// Seeds in which the fault had an effect.
    effective: u64,
    /// Those in which a node then refused to serve.
    refused: u64,
    /// Those in which an acknowledged write was lost.
    lost: u64,
    /// Those in which `progress` was exercised.
    progressed: u64,
}

/// Runs many seeds, and counts those in which the fault took effect and, among these, those in
/// which a node refused to serve, lost an acknowledged write or made progress.
fn count_outcomes(plan: &Plan, fault: &str) -> SeedCounts {
    let rules: Vec<usize> = (0..plan.setup.rules.len())
        .filter(|&rule| plan.setup.rules[rule].what.class() == fault)
        .collect();
    assert!(!rules.is_empty(), "{} must inject a {fault} fault", plan.name);
    let mut runner = plan.runner();
    let mut counts = SeedCounts::default();
    for seed in seed_range(seed_count()) {
        let run = runner.run(Seed(seed), Recording::Full);
        let context = format!("{}@{seed}: {:?}", plan.name, run.judgements);
        let is_met = plan.expectation(&run.judgements) == ExpectationResult::Yes;
        let expected = plan.expect.violations();
        let is_allowed = |result: &CheckResult| match result.verdict {
            Verdict::Holds | Verdict::NotExercised => true,
            Verdict::Violated(_) => expected.contains(&result.property),
            Verdict::Unknown(_) => false,
        };
        // A rare seed misses an expected violation, as when no client has read the lost write.
        let only_misses = !expected.is_empty() && run.judgements.iter().all(is_allowed);
        assert!(is_met || only_misses, "{context}");
        assert_reach(is_met, format_args!("{context}"));

        if rules.iter().all(|&rule| run.rules[rule].counts.effects == 0) {
            continue;
        }
        let lost = run.judgements.iter().any(|result| {
            let is_lost = matches!(result.verdict, Verdict::Violated(_));
            result.property == "recovery.acknowledged" && is_lost
        });
        counts.effective += 1;
        counts.refused += u64::from(has_node_refusing_to_serve(&run));
        counts.lost += u64::from(lost);
        counts.progressed += u64::from(is_exercised(&run, "progress"));
    }
    counts
}

#[test]
#[ignore = "slow"]
fn each_disk_fault_is_survived_detected_or_undetected_as_documented() {
    let seeds = seed_count();
    let rows = documented_outcomes();
    let listed: BTreeSet<&str> = rows.iter().map(|(fault, ..)| fault.as_str()).collect();
    assert_eq!(listed, BTreeSet::from(FAULTS));
    for (fault, outcome, scenario) in &rows {
        let plan = plan(scenario);
        let counts = count_outcomes(&plan, fault);
        println!("{fault:12} {outcome:20} {scenario}: {counts:?} of {seeds} seeds");
        assert_reach(counts.effective > seeds / 5, format_args!("{fault}: {counts:?}"));
        match outcome.as_str() {
            "survived" => {
                assert_eq!((counts.refused, counts.lost), (0, 0), "{fault}");
                assert_eq!(counts.progressed, counts.effective, "{fault}: {counts:?}");
            }
            "detected" => {
                assert_eq!(counts.lost, 0, "{fault}");
                assert_reach(
                    counts.refused > counts.effective / 5,
                    format_args!("{fault}: {counts:?}"),
                );
            }
            "undetected" => assert_eq!(counts.lost, counts.effective, "{fault}"),
            other => panic!("{fault}: unknown outcome {other}"),
        }
    }
}

#[test]
fn a_standby_with_a_stalled_disk_does_not_take_over_during_the_lease() {
    let plan = plan("a_promise_counts_before_it_is_given");
    let run = plan.runner().run(Seed(1), Recording::Full);
    assert_eq!(plan.expectation(&run.judgements), ExpectationResult::Yes, "{:?}", run.judgements);
    let took_over = run.entries.iter().any(|entry| entry.text.contains("succession"));
    assert!(!took_over, "the standby must not take over from a live primary");
    // The primary served the read, while the write was sent to the standby.
    let answered: Vec<Option<OpOutcome>> =
        run.history.iter().map(|entry| entry.ending.map(|(_, ending)| ending)).collect();
    let (written, read) = (OpOutcome::Ok(None), OpOutcome::Ok(Some(1)));
    assert_eq!(answered, [Some(written), Some(OpOutcome::NotDone), Some(read)]);
}

#[test]
fn corrupting_a_sector_twice_does_not_undo_the_corruption() {
    let text = r#"Scenario(
        title: "two Rots in one sector",
        protocol: Wal(acknowledge: Group(window: "0s"), checkpoint: Never, segment_bytes: 65536),
        network: (latency: Fixed("300us")), disk: (force: Fixed("1ms")),
        workload: Registers(clients: 4, think: "1ms", keys: 8, until: "400ms"), patience: "50ms",
        faults: [
            (id: "rot", when: At("200ms"), do: BadDisk(node: Node("p"), how: Rots(file: "log", sector: 2))),
            (id: "rot2", when: At("210ms"), do: BadDisk(node: Node("p"), how: Rots(file: "log", sector: 2))),
            (id: "crash", when: At("220ms"), do: Crash(node: Node("p"), down: "10ms")),
        ],
        budget: Unlimited, checks: [Recovery, Linearizable], run: (for: "600ms", quiet_tail: "100ms"),
    )"#;
    let verdicts = |overrides: &[(&str, &str)]| {
        let (_, results) = crate::pattern::plan("rot", text, overrides).runner().judge(Seed(1));
        results.iter().map(|result| (result.verdict.word(), result.exercised)).collect::<Vec<_>>()
    };
    let once = verdicts(&[("faults.rot2", "None")]);
    assert_ne!(once, verdicts(&[("faults.rot2", "None"), ("faults.rot", "None")]));
    assert_eq!(verdicts(&[]), once);
}
