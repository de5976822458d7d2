//! Scenarios and logs that are prone to false negatives or false positives.
//!
//! ```text
//!   several copies · a node that is down for good · deadlines · repeated values · pauses
//! ```

use crate::repository::read_file;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    checkers::{
        CheckEntry, CheckResult, Checker, EndOfRun, PropertyInfo, Verdict, Witness, check_result,
        history::parse::facts, resolve_citations, support::verdicts::violated_properties,
    },
    cli::{self, exit::Code},
    engine::{
        events::signal::{Signal, SignalKind},
        observe::trace::Recording,
    },
    report::charts,
    scenario::{
        load::load,
        plan::{ExpectationResult, Plan},
        registry::Registry,
        run::Run,
    },
};

/// Runs one seed with full tracing, which also validates each counterexample against the trace.
fn run(text: &str, seed: u64) -> (Plan, Run) {
    let plan = load(&Registry::built_in(), "case", &EditedText::new(text.to_owned()));
    let plan = plan.unwrap_or_else(|errors| panic!("{errors:?}"));
    let run = plan.runner().run(Seed(seed), Recording::Full);
    (plan, run)
}

/// Runs one seed, asserts that the results match the scenario's `expect` field, and returns the
/// run.
#[track_caller]
fn assert_as_expected(text: &str, seed: u64) -> Run {
    let (plan, run) = run(text, seed);
    assert_eq!(plan.expectation(&run.judgements), ExpectationResult::Yes, "{:?}", run.judgements);
    run
}

/// Returns the violation message of `property`. Panics if the property was not violated.
fn message<'r>(run: &'r Run, property: &str) -> &'r str {
    let result = run.judgements.iter().find(|result| result.property == property);
    match &result.expect("the property is checked").verdict {
        Verdict::Violated(witness) => &witness.sentence,
        other => panic!("expected {property} to be violated, got {other:?}"),
    }
}

#[test]
fn a_healthy_replica_does_not_hide_a_lagging_or_failed_replica() {
    let late = assert_as_expected(include_str!("verdicts/one_of_two_copies_is_late.ron"), 1);
    assert!(message(&late, "copy_lag").contains("visible at search only after 1."));
    let text = include_str!("verdicts/one_of_two_copies_misses_rows.ron");
    assert!(message(&assert_as_expected(text, 1), "copy.complete").contains("search does not"));
    // A full replica is checked even if it never reports a row.
    let never_up = text.replace(r#"At("300ms")"#, r#"At("0s")"#);
    let never_up = never_up.replace(r#"down: "500ms""#, r#"down: "forever""#);
    assert!(
        message(&assert_as_expected(&never_up, 1), "copy.complete")
            .contains("search is permanently down")
    );
}

#[test]
fn the_lag_chart_shows_the_slowest_replica() {
    let (plan, run) = run(include_str!("verdicts/one_of_two_copies_is_late.ron"), 1);
    let (_, chart) = charts::all(&run, &plan).into_iter().find(|(name, _)| *name == "lag").unwrap();
    let times = |line: &str| line.split(',').map(|cell| cell.parse().unwrap()).collect();
    let last: Vec<u64> = times(chart.csv.lines().last().unwrap());
    assert!(last[2] - last[1] > 900_000_000, "{}", chart.csv);
}

#[test]
fn data_stored_only_on_a_permanently_failed_node_counts_as_lost() {
    assert_as_expected(include_str!("verdicts/the_only_copy_is_down_for_good.ron"), 1);
    assert_as_expected(include_str!("verdicts/the_only_holder_of_a_write_is_down_for_good.ron"), 1);
}

#[test]
fn losing_the_disks_of_a_service_and_its_backup_counts_as_data_loss() {
    assert_as_expected(include_str!("verdicts/a_service_and_the_vault_lose_their_disks.ron"), 1);
}

#[test]
fn a_run_in_which_no_request_arrives_is_inconclusive() {
    let (plan, run) = run(include_str!("verdicts/no_request_arrives.ron"), 1);
    assert!(matches!(plan.expectation(&run.judgements), ExpectationResult::Undecided(_)));
}

#[test]
fn writing_the_same_value_twice_gives_the_expected_verdicts() {
    assert_as_expected(include_str!("verdicts/one_value_is_written_twice.ron"), 1);
    assert_as_expected(include_str!("verdicts/a_cycle_cites_one_write_twice.ron"), 7_479_009);
}

/// Runs a shipped scenario with some of its text replaced, and returns its violated properties.
fn violated_in(text: &str, replacements: &[(&str, &str)], seed: u64) -> Vec<&'static str> {
    let text = replacements.iter().fold(text.to_owned(), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    });
    violated_properties(&run(&text, seed).1.judgements)
}

#[test]
#[ignore = "slow"]
fn a_violation_is_confirmed_even_if_one_event_emits_several_similar_facts() {
    let text = &read_file("scenarios/event_sourcing/swarm_partitions.ron");
    let violated = violated_in(text, &[("checks:", r#"ablate: ["CheckVersion"], checks:"#)], 1);
    assert!(violated.contains(&"event_streams.rules"), "{violated:?}");
}

#[test]
fn a_log_shipping_violation_is_confirmed_in_a_replicated_log_with_terms() {
    let text = &read_file("scenarios/primary_replica/swarm.ron");
    let wipes = [
        (r#"down: "20ms..400ms""#, r#"down: "20ms..400ms", disk: Wipe"#),
        (r#"down: "20ms..300ms""#, r#"down: "20ms..300ms", disk: Wipe"#),
    ];
    let violated =
        violated_in(text, &[wipes[0], wipes[1], ("checks: [", "checks: [Shipping, ")], 14);
    assert!(violated.contains(&"shipping.order"), "{violated:?}");
}

#[test]
#[ignore = "slow"]
fn goodput_recovers_after_a_pause_or_partition_as_after_a_crash() {
    let text = include_str!("verdicts/a_server_is_paused.ron");
    let pause = r#"Pause(node: Node("server"), for: "3s")"#;
    let cut = r#"Cut(groups: [Nodes(["server"]), Rest], for: "3s")"#;
    for fault in [pause, cut, r#"Crash(node: Node("server"), down: "3s")"#] {
        let text = text.replace(pause, fault);
        assert_as_expected(&text, 1);
        let (_, endless) = run(&text.replace(r#""3s""#, r#""1min""#), 1);
        assert_eq!(endless.judgements[0].verdict, Verdict::NotExercised, "{fault}");
    }
}

/// A checker whose witness never passes its recheck.
struct InvalidWitness;

impl Checker for InvalidWitness {
    fn reset(&mut self) {}

    fn on_signal(&mut self, _: &Signal) {}

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        vec![check_result("invalid", Some(Witness::default()), 1, String::new())]
    }

    fn recheck(&self, _: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        resolve_citations(witness, signals).map(drop)
    }
}

#[test]
fn a_failed_witness_recheck_exits_as_an_internal_error_in_run_and_sweep() {
    let registry = Registry::built_in().with_check(CheckEntry {
        name: "InvalidWitness",
        properties: &[PropertyInfo { name: "invalid", demands: "", exercised_by: "", source: "" }],
        build: |_, _, _| Ok(Box::new(InvalidWitness)),
    });
    let text = include_str!("verdicts/one_value_is_written_twice.ron");
    let folder = env!("CARGO_TARGET_TMPDIR");
    let path = format!("{folder}/invalid_witness.ron");
    std::fs::write(&path, text.replace("ReplicasKeep, Progress", "InvalidWitness")).unwrap();
    for command in [&["run"][..], &["replay"], &["sweep", "-n", "2", "--out", folder]] {
        let run = format!("{path}@1");
        let target = if command[0] == "replay" { &run } else { &path };
        let arguments = [&["splitbrain"], command, &[target.as_str()]].concat();
        let code = cli::call(&registry, arguments.into_iter().map(Into::into));
        assert_eq!(code, Code::OurBug, "{command:?}");
    }
}

/// A participant learns the decision 59.998 s after its vote.
const LATE_DECISION: &str = r#"{"time":1000000,"node":"shop","states":{"Voted":[7,"Yes"]}}
{"time":2000000,"node":"bank","states":{"Voted":[7,"Yes"]}}
{"time":3000000,"node":"shop","states":{"RestsOn":[7,["shop","bank"]]}}
{"time":3000000,"node":"shop","states":{"Decided":[7,"Commit"]}}
{"time":60000000000,"node":"bank","states":{"Decided":[7,"Commit"]}}
{"time":90000000000,"event":"ended"}"#;

/// Runs the checker `check` on an event log, and returns its verdict on the termination property.
fn termination_verdict(log: &str, check: &str) -> &'static str {
    let log = facts::read(log).expect("the log is valid");
    let mut checker = Registry::built_in().check(check, &log.catalog).expect("the check is valid");
    log.judged(checker.as_mut())
        .pop()
        .expect("the last result is the termination property")
        .verdict
        .word()
}

#[test]
fn an_explicit_within_setting_is_enforced_as_a_deadline() {
    assert_eq!(termination_verdict(LATE_DECISION, r#"AtomicCommit(within: "1s")"#), "violated");
    assert_eq!(
        termination_verdict(LATE_DECISION, r#"AtomicCommit(within: "59997ms")"#),
        "violated"
    );
    assert_eq!(termination_verdict(LATE_DECISION, r#"AtomicCommit(within: "59998ms")"#), "holds");
    assert_eq!(termination_verdict(LATE_DECISION, "AtomicCommit"), "holds");
}

#[test]
fn a_deadline_is_counted_from_the_end_of_faults() {
    let late = r#"{"time":60000000000"#;
    let faults = r#"{"time":5000000000,"event":"disturbed"}
{"time":58000000000,"event":"healed"}"#;
    let log = LATE_DECISION.replace(late, &format!("{faults}\n{late}"));
    assert_eq!(termination_verdict(&log, r#"AtomicCommit(within: "2s")"#), "holds");
    assert_eq!(termination_verdict(&log, r#"AtomicCommit(within: "1999ms")"#), "violated");
}

#[test]
fn a_run_without_faults_gets_no_deadline_extension_from_the_quiet_tail() {
    let commit = include_str!("verdicts/a_decision_is_late.ron");
    for start in ["1000ms", "1700ms"] {
        assert_as_expected(&commit.replace("1700ms", start), 1);
    }
    let copy = include_str!("verdicts/a_copy_is_late.ron");
    for start in ["1000ms", "1994ms"] {
        assert_as_expected(&copy.replace("1994ms", start), 1);
    }
}

#[test]
fn data_on_a_crashed_node_counts_as_lost_only_if_the_crash_is_permanent() {
    let text = include_str!("verdicts/the_only_holder_of_a_write_is_not_repaired.ron");
    let mut skipped = 0;
    for seed in 1..=20 {
        let (_, run) = run(text, seed);
        assert_eq!(violated_properties(&run.judgements), [""; 0], "seed {seed}");
        let mut latest_first = run.signals.iter().rev().map(|signal| signal.what);
        let last = latest_first
            .find(|what| matches!(what, SignalKind::Crashed(_) | SignalKind::Booted(_)));
        skipped += u32::from(matches!(last, Some(SignalKind::Crashed(_))));
        assert_eq!(violated_in(text, &[("1900ms", "forever")], seed), ["replicas_keep"]);
    }
    assert!(skipped > 0);
}

#[test]
fn later_writes_to_a_key_do_not_extend_its_replication_deadline() {
    let text = include_str!("verdicts/a_key_is_written_faster_than_it_is_copied.ron");
    let late = assert_as_expected(text, 1);
    assert!(message(&late, "copy.complete").contains("the source committed key 0 = 1 at"));
    assert!(message(&late, "copy.complete").contains("(commit 1)"));
    assert_eq!(violated_in(text, &[(r#"every: "1s""#, r#"every: "50ms""#)], 1), [""; 0]);
}

#[test]
fn a_repeated_healed_event_marks_a_crash_as_temporary() {
    let delivery = r#"{"time":1,"node":"a","states":{"Accepted":7}}
{"time":2,"node":"b","states":{"TookEffect":7}}"#;
    let commit = r#"{"time":1,"node":"a","states":{"Commits":{"number":1,"key":0,"event":7}}}"#;
    let publication = format!(
        r#"{commit}
{{"time":2,"node":"a","states":{{"Publishes":{{"key":0,"event":7}}}}}}
{{"time":2,"node":"b","states":{{"TookEffect":7}}}}"#
    );
    let row = r#"{"time":1,"node":"a","states":{"Holds":{"key":0,"value":1,"beside":0}}}"#;
    let applied = r#"{"time":1,"node":"b","states":{"Applied":1}}"#;
    let copy = [commit, row, applied, &row.replace(r#""a""#, r#""b""#)].join("\n");
    for (check, work) in [("Delivery", delivery), ("Publication", &publication), ("Copy", &copy)] {
        let is_violated = |repeats| {
            let healed = "{\"time\":4,\"event\":\"healed\"}\n".repeat(repeats);
            let crash = r#"{"time":3,"node":"b","event":"crashed"}"#;
            let end = r#"{"time":9000000000,"event":"ended"}"#;
            let log =
                facts::read(&format!("{work}\n{crash}\n{healed}{end}")).expect("the log is valid");
            let mut checker =
                Registry::built_in().check(check, &log.catalog).expect("the check is valid");
            !violated_properties(&log.judged(checker.as_mut())).is_empty()
        };
        assert!(is_violated(1) && !is_violated(2), "{check}");
    }
}

#[test]
fn a_monotonic_reads_witness_names_the_stale_read_and_not_an_earlier_legal_one() {
    let text = r#"Scenario(
        title: "reads go back",
        protocol: Quorum(preset: "dynamodb", r: Quorum, coordinators: 2),
        network: (latency: LogUniform("100us", "50ms"), client: (latency: Fixed("100us"))),
        workload: Registers(clients: 8, think: "1ms", keys: 1, writers: 1, until: "300ms"),
        checks: [Sessions],
        run: (for: "1s"),
    )"#;
    // The client reads 2, 3 and then 2 again.
    assert_eq!(
        message(&run(text, 1).1, "sessions.monotonic_reads"),
        "client5 read an older version than before: `read -> 3`, then `read -> 2` on key 0"
    );
}

#[test]
#[ignore = "slow"]
fn rewording_trace_and_witness_text_does_not_change_the_violation_chart() {
    for (name, expected) in [
        ("locking/a_paused_holder_writes_late", "after its lease ended"),
        ("raft/figure_8", "entry 2 at n0"),
        ("quorum/wiped_disk_breaks_intersection", "key 0 at r3"),
    ] {
        let path = format!("{}/scenarios/{name}.ron", env!("CARGO_MANIFEST_DIR"));
        let (plan, mut run) = run(&std::fs::read_to_string(path).expect("the file is readable"), 1);
        // A cited item may quote its citation, and a lost message its text. The rest is compared.
        let chart = |run: &Run| -> String {
            let chart = charts::all(run, &plan).into_iter().find(|(name, _)| *name == "violation");
            let csv = chart.expect("the run has a violation chart").1.csv;
            let uncited = csv.split_inclusive('\n').filter(|row| row.trim_end().ends_with(','));
            uncited
                .filter(|row| !row.contains(" was lost") && !row.contains(" was blocked"))
                .collect()
        };
        let before = chart(&run);
        assert!(before.contains(expected), "{name}: {before}");
        // Numbers become letters, and different texts stay different.
        let reword = |text: &mut String| {
            let letter =
                |symbol: char| symbol.to_digit(10).and_then(|digit| char::from_u32(0x3b1 + digit));
            *text = text.chars().map(|symbol| letter(symbol).unwrap_or(symbol)).collect();
        };
        run.entries.iter_mut().for_each(|entry| reword(&mut entry.text));
        for result in &mut run.judgements {
            if let Verdict::Violated(witness) = &mut result.verdict {
                reword(&mut witness.sentence);
                witness.citations.iter_mut().for_each(|citation| reword(&mut citation.says));
            }
        }
        assert_eq!(chart(&run), before, "{name}");
    }
}
