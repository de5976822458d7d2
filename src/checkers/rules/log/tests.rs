//! Applies rules to short logs on which a wrong verdict is easy to give.
//!
//! ```text
//!   rule + the members of each line, by file ──▶ "verdict: witness or note"
//! ```

use super::{Log, ReadOptions, parse_file};
use crate::checkers::Verdict;

/// Checks `rule` against JSON log files, and asserts that the text `verdict: explanation` contains
/// `expected`. Lines without a `time_ms` get a timestamp of 1 ms.
#[track_caller]
fn assert_verdict(rule: &str, files: &[&[&str]], expected: &str) {
    let rules = parse_file(&format!("{{\"r\": {rule}}}")).unwrap();
    let mut log = Log::new(rules, &ReadOptions { skip_invalid: true, ..ReadOptions::default() });
    for lines in files {
        let time =
            |line: &str| if line.starts_with(r#""time_ms""#) { "" } else { r#""time_ms":1,"# };
        let lines: Vec<_> = lines.iter().map(|line| format!("{{{}{line}}}", time(line))).collect();
        log.read("log", lines.join("\n").as_bytes()).unwrap();
    }
    let result = log.results().remove(0);
    let explanation = match &result.verdict {
        Verdict::Violated(witness) => &witness.sentence,
        Verdict::Unknown(reason) => reason,
        Verdict::Holds | Verdict::NotExercised => &result.note,
    };
    let actual = format!("{}: {explanation}", result.verdict.word());
    assert!(actual.contains(expected), "{rule}: {actual}");
}

const A: &str = r#""event":"a""#;
const B: &str = r#""event":"b""#;
const ONCE: &str = r#"AtMostOnce(event: "a")"#;

#[test]
fn equal_times_keep_the_order_of_each_file() {
    let [one, two, three] = [1, 2, 3].map(|n| format!(r#"{A},"n":{n}"#));
    let rule = r#"Increasing(event: "a", field: "n")"#;
    assert_verdict(rule, &[&[&two, &one], &[&three]], "violated");
    assert_verdict(rule, &[&[&one, &three], &[&two]], "holds");
    assert_verdict(r#"Precedes(first: "a", then: "b")"#, &[&[B, A], &[B]], "violated");
    assert_verdict(r#"LeadsTo(after: "a", any_of: "b")"#, &[&[B], &[B, A]], "holds");
}

#[test]
fn the_name_field_is_the_one_that_holds_the_events_of_the_rules() {
    assert_verdict(ONCE, &[&[A, r#""type":"a","message":"Done""#]], "violated");
    assert_verdict(ONCE, &[&[A, r#""event":"Card charged","type":"a""#]], "unknown");
    assert_verdict(ONCE, &[&[r#""event":"Card charged","type":"a""#; 2]], "violated");
    assert_verdict(ONCE, &[&[A, r#""event":"mailed","type":"a""#]], "holds");
}

#[test]
fn a_skipped_event_makes_its_rules_unknown() {
    let bad_time = r#""time_ms":"01/03/2026","event":"a""#;
    let cut = r#""event":"a","x"#;
    assert_verdict(ONCE, &[&[A, bad_time]], "unknown: the skipped line log:2");
    assert_verdict(ONCE, &[&[A, cut]], "unknown");
    assert_verdict(ONCE, &[&[A, A, cut]], "violated");
    assert_verdict(ONCE, &[&[A, r#""event":"b","a":"#]], "holds");
    assert_verdict(r#"Precedes(first: "a", then: "b")"#, &[&[cut, B]], "unknown");
}

#[test]
fn a_misspelt_alternative_is_not_exercised() {
    let log = [A, r#""event":"card.charged""#];
    assert_verdict(r#"AtMostOnce(event: ["a", "card.chargd"])"#, &[&log], "not_exercised");
    assert_verdict(r#"AtMostOnce(event: ["a", "card.changed_pin"])"#, &[&log], "holds");
}

#[test]
fn filters_compare_logged_values() {
    let line = r#""event":"a","id":"007","sum":19.90,"v":"1.1","state":"PAID","x":1.5e-19"#;
    for (filter, expected) in [
        (r#""id": Is(7)"#, "holds"),
        (r#""id": Is("007")"#, "violated: a (id 007, sum 19.90, v 1.1, state PAID,"),
        (r#""sum": Is("19.90")"#, "violated"),
        (r#""v": Is("1.10")"#, "holds"),
        (r#""x": Below(0)"#, "holds"),
        (r#""state": Is("paid")"#, "not_exercised"),
        (r#""state": Is("PIAD")"#, "(did you mean `PAID`?)"),
        (r#""state": Is("UNPAID")"#, "holds"),
        (r#""id": Is(1), "stat": Is(1)"#, "no matching event; no `a` event has `stat`"),
    ] {
        let rule = format!(r#"Never(event: (name: "a", where: {{{filter}}}))"#);
        assert_verdict(&rule, &[&[line]], expected);
    }
    let trusting = r#"Never(event: (name: "a", where: {"stat": Is(1)}), trust_names: true)"#;
    assert_verdict(trusting, &[&[line]], "not_exercised");
}
