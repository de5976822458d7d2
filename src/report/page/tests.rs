//! Tests of the data embedded in the HTML report.
//!
//! ```text
//!   run ──encode──▶ columns ──decode──▶ the run's entries
//! ```
//!
//! These tests decode the data in Rust and compare it with the run. The viewer is tested in a
//! browser (`tests/browser.rs`).

use super::*;
use crate::report::fixture::{TestScenario, run_with_unsafe_strings};

#[test]
fn the_detail_window_contains_the_violation() {
    let run = TestScenario::coordinator_crash().run(42);
    assert_eq!(detail_window(&run, usize::MAX), 0..run.entries.len());
    for events_max in [10, 50, 100] {
        let range = detail_window(&run, events_max);
        assert_eq!(range.len(), events_max);
        let cited = run.judgements.iter().find_map(|result| match &result.verdict {
            Verdict::Violated(witness) => Some(witness.citations[0].event),
            _ => None,
        });
        let cited = cited.expect("the run has a violation");
        assert!(run.entries[range].iter().any(|entry| entry.event == cited));
    }
}

#[test]
fn events_round_trip_through_their_columns() {
    for run in [TestScenario::busy().run(7), run_with_unsafe_strings()] {
        let formatter = EventFormatter::of(&run);
        let mut strings = StringInterner::default();
        let events = EventColumns::of(&run, &formatter, 0..run.entries.len(), &mut strings);
        let value = serde_json::to_value(&events).expect("the value serializes to JSON");
        let strings = strings.into_strings();
        let number = |column: &str, index: usize| {
            value[column][index].as_u64().expect("the value is a number")
        };
        let mut at = 0;
        for (index, entry) in run.entries.iter().enumerate() {
            at += number("at", index);
            assert_eq!(at, entry.at.as_nanos());
            let kind = &value["kinds"][number("kind", index) as usize]["code"];
            assert_eq!(*kind, format!("{:?}", entry.kind));
            assert_eq!(number("who", index), u64::from(entry.who.0));
            assert_eq!(strings[number("text", index) as usize], formatter.describe(entry));
            let cause = number("cause", index);
            let cause = if cause == 0 { 0 } else { u64::from(entry.event.0) - cause };
            assert_eq!(cause, u64::from(entry.cause.0), "{entry:?}");
        }
    }
}

#[test]
fn the_overview_counts_every_non_global_event() {
    let run = TestScenario::busy().run(7);
    let value = serde_json::to_value(Overview::of(&run)).expect("the value serializes to JSON");
    let counts = value["counts"].as_array().expect("the value is an array");
    let sum: u64 = counts
        .iter()
        .flat_map(|of| of.as_array().expect("the value is an array"))
        .filter_map(serde_json::Value::as_u64)
        .sum();
    let local =
        run.entries.iter().filter(|entry| !crate::report::event_format::is_global(entry.kind));
    assert_eq!(sum, local.count() as u64);
}
