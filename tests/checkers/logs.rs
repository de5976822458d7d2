//! Node logs: five patterns, each with a correct log and one wrong line; and every run, checked
//! again from its export.
//!
//! ```text
//!   book/samples/nodes/saga.jsonl ──one line changed──▶ the property that it breaks, and no other
//!   every shipped scenario ──run──▶ facts.jsonl ──judge──▶ the same judgements, witness and all
//! ```

use super::account::runs;
use crate::repository::read_file;
use splitbrain::{
    checkers::{CheckResult, Verdict, history::parse::facts},
    report,
    scenario::{custom_history::expand_citations, registry::Registry},
};

/// Parses an event log, runs the checks that it names or that its events imply, and returns their
/// results.
fn check_log(log: &str) -> Vec<CheckResult> {
    let facts = facts::read(log).unwrap_or_else(|errors| panic!("{errors:?}"));
    let registry = Registry::built_in();
    let of_check = |check: &String| {
        let mut checker = registry.check(check, &facts.catalog).expect("the check is valid");
        facts.judged(checker.as_mut())
    };
    let mut results: Vec<CheckResult> = facts.checks.iter().flat_map(of_check).collect();
    for result in &mut results {
        if let Verdict::Violated(witness) = &mut result.verdict {
            expand_citations(&facts.catalog, witness, &facts.signals);
        }
    }
    results
}

/// Checks an event log, and returns each violated property with its message.
fn violations(log: &str) -> Vec<(&'static str, String)> {
    let violated = check_log(log).into_iter().filter_map(|result| match result.verdict {
        Verdict::Violated(witness) => Some((result.property, witness.sentence)),
        _ => None,
    });
    violated.collect()
}

#[test]
fn each_sample_node_log_passes_but_fails_after_a_one_line_edit() {
    // A log, an edit to it, and the properties that are then violated; the first with its message.
    let cases: [(&str, [&str; 2], &[&str], &str); 5] = [
        (
            &read_file("book/samples/nodes/commit.jsonl"),
            [
                r#""bank","states":{"Decided":["order-7","Commit"]}"#,
                r#""bank","states":{"Decided":["order-7","Abort"]}"#,
            ],
            &["atomic_commit.agreement"],
            "shop decided to commit order-7 at 3ms, but bank decided to abort order-7 at 9ms",
        ),
        (
            &read_file("book/samples/nodes/saga.jsonl"),
            [r#"["trip-1","Compensated"]"#, r#"["trip-1","Done"]"#],
            &["saga.termination"],
            "saga trip-1 ended as completed at 30ms, but its step 0 was compensated",
        ),
        (
            &read_file("book/samples/nodes/outbox.jsonl"),
            [r#""number":1"#, r#""number":3"#],
            &["publication.order"],
            "mail applied the events of key order-7 out of commit order: event e-1 (commit 3) at \
             8ms, then event e-2 (commit 2) at 9ms",
        ),
        (
            &read_file("book/samples/nodes/charges.jsonl"),
            [
                r#""api-2","states":{"Accepted":"r-2"}"#,
                r#""api-2","states":{"Charges":{"key":"order-7","amount":40}}"#,
            ],
            &["idempotency.one_charge"],
            "idempotency key order-7 was charged twice: api-2 charged 40 at 4ms, and bank charged \
             40 at 5ms",
        ),
        (
            &read_file("book/samples/nodes/recovery.jsonl"),
            [r#""Recovered":1"#, r#""Recovered":0"#],
            &["recovery.prefix", "recovery.acknowledged"],
            "store recovered up to record 0 at 7ms; key x holds blue, but the log has no write \
             to it",
        ),
    ];
    for (log, [right, wrong], properties, sentence) in cases {
        let results = check_log(log);
        assert!(results.iter().any(|one| one.verdict == Verdict::Holds), "{results:?}");
        assert_eq!(violations(log), [], "{log}");
        let corrupted = log.replacen(right, wrong, 1);
        assert_ne!(corrupted, log, "{right}");
        let found = violations(&corrupted);
        let names: Vec<&str> = found.iter().map(|(name, _)| *name).collect();
        assert_eq!((names.as_slice(), found[0].1.as_str()), (properties, sentence));
    }
}

#[test]
fn logs_of_several_nodes_are_merged_in_any_order() {
    let shop = r#"{"time":1,"node":"shop","states":{"Voted":["order-7","Yes"]}}
{"time":3,"node":"shop","states":{"RestsOn":["order-7",["shop","bank"]]}}
{"time":3,"node":"shop","states":{"Decided":["order-7","Commit"]}}
"#;
    let bank = r#"{"time":2,"node":"bank","states":{"Voted":["order-7","Yes"]}}
{"time":9,"node":"bank","states":{"Decided":["order-7","Commit"]}}
"#;
    for log in [[shop, bank].concat(), [bank, shop].concat()] {
        assert_eq!(violations(&log), []);
        let late = log.replace("\"time\":2,", "\"time\":4,");
        let found: Vec<&str> = violations(&late).into_iter().map(|(name, _)| name).collect();
        assert_eq!(found, ["atomic_commit.validity"], "{late}");
    }
}

#[test]
fn a_log_without_an_end_marker_may_be_incomplete() {
    let log = r#"{"time":1,"node":"db","states":{"Commits":{"number":1,"key":"k","event":"e"}}}"#;
    let read = |log: &str| facts::read(log).expect("the log is valid");
    let registry = Registry::built_in();
    let exercised = |facts: &facts::FactLog| {
        let mut checker =
            registry.check("Publication", &facts.catalog).expect("the check is valid");
        facts.judged(checker.as_mut())[0].exercised
    };
    let facts = read(log);
    assert_eq!(exercised(&facts), 0);
    assert_eq!(exercised(&facts.prolonged().expect("the log has no end marker")), 1);
    let ended = format!("{log}\n{{\"time\":2,\"event\":\"ended\"}}");
    assert!(read(&ended).prolonged().is_none());
}

#[test]
fn a_misspelt_name_is_reported_with_its_line_and_a_suggestion() {
    let cases = [
        (
            r#"{"node":"a","states":{"Decide":[7,"Commit"]}}"#,
            "there is no `Decide` here, did you mean `Decided`?",
        ),
        (
            r#"{"node":"a","states":{"Decided":[7,"Comit"]}}"#,
            "there is no `Comit` here, did you mean `Commit`?",
        ),
        (
            r#"{"node":"a","state":{"Decided":[7,"Commit"]}}"#,
            "no field is called `state`, did you mean `states`?",
        ),
        (r#"{"node":"a","event":"crash"}"#, "there is no `crash` here, did you mean `crashed`?"),
        (
            r#"{"states":{"Decided":[7,"Commit"]}}"#,
            "`node` is missing: the name of the node that logs the line",
        ),
        (r#"{"operation":3,"hears":{"Ok":null}}"#, "operation 3 has no earlier `asks` line"),
        (
            r#"{"node":"a","states":{"Charges":{"key":7,"amonut":5}}}"#,
            "`amount` is missing; there is `amonut`",
        ),
        (
            r#"{"process":0,"type":"ok","f":"read","value":1}"#,
            "this is a client history: judge it without --check",
        ),
    ];
    for (wrong, message) in cases {
        let log = format!("{{\"nodes\":[\"a\"]}}\n\n{wrong}\n");
        let errors = facts::read(&log).expect_err(wrong);
        let actual: Vec<_> =
            errors.iter().map(|actual| (actual.line, actual.message.as_str())).collect();
        assert_eq!(actual, [(3, message)]);
    }
}

#[test]
#[ignore = "slow"]
fn judging_the_exported_node_logs_reproduces_the_verdicts_of_every_run() {
    let mut violated = 0;
    for (path, plan, run) in runs() {
        let log = report::facts::facts(&run, &plan.written_checks());
        let packed = log.lines().find(|line| line.contains(r#""Own""#));
        assert_eq!(packed, None, "{path}");
        let (again, mut before) = (check_log(&log), run.judgements);
        // The tests of rules check these again from the exported events.
        before.retain(|result| !result.property.starts_with("rules."));
        if before.is_empty() && !again.is_empty() {
            continue; // Without named checks, they are inferred from the facts.
        }
        // `Progress` counts signals, and some workloads pad a short request with one more.
        let padding =
            run.signals.len() - facts::read(&log).expect("the log is valid").signals.len();
        for result in before.iter_mut().filter(|it| it.property == "progress" && it.exercised > 0) {
            result.exercised -= padding as u64;
        }
        assert_eq!(again, before, "{path}");
        violated += usize::from(again.iter().any(|result| result.verdict.word() == "violated"));
    }
    assert!(violated > 30, "only {violated} runs violate a property");
}
