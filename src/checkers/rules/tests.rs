//! Compares each kind of rule with a brute-force definition, on all short event sequences.
//!
//! ```text
//!   all sequences of (name, key, delay) up to length 6 ──▶ monitor ═══ quantifiers over the list
//! ```

use super::{
    Events, Value,
    commits::Commits,
    model::{EventIndex, Field},
    monitor::Monitor,
    parse_file,
    recheck::recheck,
    results::Ending,
};
use crate::{
    base::{amount::amount, ids::EventId, time::Time},
    checkers::{Citation, Verdict},
};
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
struct Event {
    name: &'static str,
    key: i64,
    /// The time in seconds.
    at: u64,
    value: i64,
}

struct Sequence(Vec<Event>);

impl Events for Sequence {
    fn time(&self, event: EventIndex) -> Time {
        Time::from_secs(self.0[event as usize].at)
    }

    fn name(&self, event: EventIndex) -> &str {
        self.0[event as usize].name
    }

    fn field(&self, event: EventIndex, field: &Field) -> Option<Value<'_>> {
        let Event { key, value, .. } = self.0[event as usize];
        Some(Value::Int(if field.name == "key" { key } else { value }))
    }

    fn cite(&self, event: EventIndex) -> Citation {
        Citation { event: EventId(event), at: self.time(event), node: None, says: String::new() }
    }

    fn format_time(&self, _: Time) -> String {
        String::new()
    }
}

/// The possible next events: a name, a key, the delay in seconds and a value.
type Alphabet = Vec<(&'static str, i64, u64, i64)>;

/// Returns every combination of an event name, a key (0 or 1), a delay and a value.
fn alphabet(names: &[&'static str], delays: &[u64], values: &[i64]) -> Alphabet {
    let mut all = Vec::new();
    for &name in names {
        for key in 0..2 {
            for &delay in delays {
                all.extend(values.iter().map(|&value| (name, key, delay, value)));
            }
        }
    }
    all
}

const FAULTS_END: u64 = 2;

/// Asserts that the rule monitor agrees with the reference implementation `definition` on every
/// short sequence of events from `alphabet`. `definition` gets the events and the end time (a
/// second after the last event), and returns whether the rule is violated and whether it applied.
fn assert_agrees(
    rule: &str,
    alphabet: &Alphabet,
    definition: impl Fn(&[Event], u64) -> (bool, bool),
) {
    let rules = Arc::new(parse_file(&format!("{{\"r\": {rule}}}")).unwrap());
    let mut monitor = Monitor::new(Arc::clone(&rules));
    let length_max = amount(4, 6);
    let mut stack = vec![Vec::<Event>::new()];
    let mut verdicts = Vec::new();
    while let Some(events) = stack.pop() {
        let now = events.last().map_or(0, |event| event.at);
        for &(name, key, delay, value) in alphabet.iter().filter(|_| events.len() < length_max) {
            stack.push([&events[..], &[Event { name, key, at: now + delay, value }]].concat());
        }
        let sequence = Sequence(events);
        let faults_end = Some(Time::from_secs(FAULTS_END));
        let all: Vec<EventIndex> = (0..sequence.0.len() as u32).collect();
        monitor.clear();
        for &index in &all {
            if let Some(name) = rules.events.iter().position(|it| *it == sequence.name(index)) {
                monitor.observe(&sequence, index, name);
            }
        }
        let ending = Ending {
            at: Time::from_secs(now + 1),
            faults_end,
            is_cut_off: false,
            is_idle: all.is_empty(),
            is_declared: &|_| true,
            commits: &Commits::default(),
            names_seen: &Vec::new,
        };
        let verdict = monitor.results(&sequence, &ending).remove(0).verdict;
        let expected = match definition(&sequence.0, now + 1) {
            (true, _) => "violated",
            (false, true) => "holds",
            (false, false) => "not_exercised",
        };
        assert_eq!(
            verdict.word(),
            expected,
            "the verdict for {rule} must match the reference on {:?}",
            sequence.0
        );
        if let Verdict::Violated(witness) = &verdict {
            let rechecked =
                recheck(&rules.rules[0], witness, &sequence, &all, faults_end, ending.at);
            assert_eq!(
                rechecked,
                Ok(()),
                "the counterexample to {rule} must be valid for {:?}",
                sequence.0
            );
        }
        if !verdicts.contains(&expected) {
            verdicts.push(expected);
        }
    }
    assert_eq!(verdicts.len(), if rule.starts_with("Sometimes") { 2 } else { 3 }, "{rule}");
}

/// Returns whether an earlier and a later event with the same key satisfy `test`.
fn any_pair(events: &[Event], test: impl Fn(Event, Event) -> bool) -> bool {
    let with_later =
        |i: usize| events[i + 1..].iter().any(|&b| events[i].key == b.key && test(events[i], b));
    (0..events.len()).any(with_later)
}

fn has(events: &[Event], names: &[&str]) -> bool {
    events.iter().any(|event| names.contains(&event.name))
}

#[test]
fn at_most_once_agrees_with_its_definition() {
    let rule = r#"AtMostOnce(event: ["a", "b"], per: "key")"#;
    assert_agrees(rule, &alphabet(&["a", "b", "c"], &[0], &[0]), |events, _| {
        (any_pair(events, |a, b| a.name != "c" && b.name != "c"), has(events, &["a", "b"]))
    });
    let rule = r#"AtMostOnce(event: "a", per: ["key", "value"])"#;
    assert_agrees(rule, &alphabet(&["a"], &[0], &[0, 1]), |events, _| {
        (any_pair(events, |a, b| a.value == b.value), !events.is_empty())
    });
}

#[test]
fn precedes_agrees_with_its_definition() {
    let rule = r#"Precedes(first: ["a", "c"], then: ["b", "c"], per: "key")"#;
    assert_agrees(rule, &alphabet(&["a", "b", "c"], &[0], &[0]), |events, _| {
        let is_early = |i: usize| {
            events[i].name != "a"
                && !events[..i].iter().any(|it| it.name != "b" && it.key == events[i].key)
        };
        ((0..events.len()).any(is_early), has(events, &["b", "c"]))
    });
}

#[test]
fn leads_to_agrees_with_its_definition() {
    type Deadline = fn(u64, u64) -> u64;
    let cases: [(&str, &str, Deadline); 4] = [
        ("b", r#"within: "2s""#, |at, _| at + 2),
        ("a", r#"within: "2s""#, |at, _| at + 2),
        ("b", r#"within: "1s", after_faults: true"#, |at, _| at.max(FAULTS_END) + 1),
        ("b", "", |_, end| end),
    ];
    for (response, options, deadline) in cases {
        let rule = format!(r#"LeadsTo(after: "a", any_of: "{response}", per: "key", {options})"#);
        assert_agrees(&rule, &alphabet(&["a", "b"], &[0, 1], &[0]), |events, end| {
            let mut is_violated = false;
            let mut is_exercised = false;
            for (i, trigger) in events.iter().enumerate().filter(|(_, it)| it.name == "a") {
                let due = deadline(trigger.at, end);
                let meets =
                    |it: &Event| it.name == response && it.key == trigger.key && it.at <= due;
                let is_met = events[i + 1..].iter().any(meets);
                is_violated |= !is_met && due <= end;
                is_exercised |= is_met;
            }
            (is_violated, is_exercised)
        });
    }
}

#[test]
fn exclusive_agrees_with_its_definition() {
    let rule = r#"Exclusive(events: ["a", ["b", "c"]], per: "key")"#;
    assert_agrees(rule, &alphabet(&["a", "b", "c"], &[0], &[0]), |events, _| {
        (any_pair(events, |a, b| (a.name == "a") != (b.name == "a")), !events.is_empty())
    });
}

#[test]
fn never_and_sometimes_agree_with_their_definitions() {
    let event = r#"(name: "a", where: {"key": Is(1)})"#;
    let alphabet = alphabet(&["a", "b"], &[0], &[0]);
    let occurs = |events: &[Event]| events.iter().any(|it| it.name == "a" && it.key == 1);
    assert_agrees(&format!("Never(event: {event})"), &alphabet, |it, _| {
        (occurs(it), has(it, &["a"]))
    });
    assert_agrees(r#"Never(event: "a")"#, &alphabet, |it, _| (has(it, &["a"]), !it.is_empty()));
    assert_agrees(&format!("Sometimes(event: {event})"), &alphabet, |it, _| (false, occurs(it)));
}

#[test]
fn increasing_agrees_with_its_definition() {
    for strictly in [false, true] {
        let rule =
            format!(r#"Increasing(event: "a", field: "value", per: "key", strictly: {strictly})"#);
        assert_agrees(&rule, &alphabet(&["a"], &[0], &[-1, 0, 1]), |events, _| {
            let falls = |a: Event, b: Event| b.value < a.value + i64::from(strictly);
            (any_pair(events, falls), any_pair(events, |_, _| true))
        });
    }
}

#[test]
fn totals_equal_agrees_with_its_definition() {
    for per in ["[]", "\"key\""] {
        let rule = format!(r#"TotalsEqual(left: "a", right: "b", field: "value", per: {per})"#);
        assert_agrees(&rule, &alphabet(&["a", "b"], &[0], &[-1, 2]), |events, _| {
            let balance = |key: i64| -> i64 {
                let of_key = events.iter().filter(|it| per == "[]" || it.key == key);
                of_key.map(|it| if it.name == "a" { it.value } else { -it.value }).sum()
            };
            (balance(0) != 0 || balance(1) != 0, !events.is_empty())
        });
    }
}

#[test]
fn each_filter_selects_its_values() {
    for (filter, expected) in [
        ("Is(2)", &[2][..]),
        ("Is(\"2\")", &[2]),
        ("IsNot(2.0)", &[1, 3]),
        ("OneOf([1, 3])", &[1, 3]),
        ("NoneOf([1, 3])", &[2]),
        ("Below(2)", &[1]),
        ("Above(1.5)", &[2, 3]),
        ("Above(2)", &[3]),
        ("AtMost(2)", &[1, 2]),
        ("AtLeast(2)", &[2, 3]),
        ("Between(1, 2)", &[1, 2]),
    ] {
        let text = format!(r#"{{"r": Never(event: (name: "a", where: {{"x": {filter}}}))}}"#);
        let rules = parse_file(&text).unwrap();
        let test = &rules.rules[0].selectors[0].filters[0];
        let events = Sequence(Vec::new());
        let passing: Vec<i64> =
            (1..=3).filter(|it| test.accepts(&Value::Int(*it), &events, 0).unwrap()).collect();
        assert_eq!(passing, expected, "{filter}");
    }
}

#[test]
fn a_witness_that_cites_unrelated_events_fails_its_recheck() {
    let event = |name, key, at| Event { name, key, at, value: at as i64 };
    let events =
        Sequence(vec![event("a", 0, 0), event("a", 1, 1), event("b", 0, 1), event("b", 1, 1)]);
    for (rule, cited) in [
        (r#"AtMostOnce(event: "a", per: "key")"#, &[0, 1][..]),
        (r#"Precedes(first: "a", then: "b", per: "key")"#, &[2]),
        (r#"LeadsTo(after: "a", any_of: "b", per: "key", within: "1s")"#, &[0]),
        (r#"LeadsTo(after: "a", any_of: "b", per: "key", within: "1s")"#, &[0, 2]),
        (r#"Exclusive(events: ["a", "b"], per: "key")"#, &[1, 2]),
        (r#"Never(event: "b")"#, &[0]),
        (r#"Increasing(event: "a", field: "value")"#, &[0, 1]),
        (r#"TotalsEqual(left: "a", right: "b", field: "value", per: "key")"#, &[1, 3]),
    ] {
        let rules = parse_file(&format!("{{\"r\": {rule}}}")).unwrap();
        let citations = cited.iter().map(|it| events.cite(*it)).collect();
        let witness = crate::checkers::Witness { sentence: String::new(), citations };
        assert!(
            recheck(&rules.rules[0], &witness, &events, &[0, 1, 2, 3], None, Time::MAX).is_err(),
            "{rule}"
        );
    }
}

#[test]
fn every_error_points_at_its_token() {
    for (rule, token, message) in [
        (r#"AtMostOnc(event: "a")"#, "AtMostOnc", "no kind of rule is called"),
        (r#"Never(evnt: "a")"#, "evnt", "has no field `evnt`"),
        (r#"Never("a")"#, "Never", "takes named fields"),
        (r#"Precedes(first: "a")"#, "Precedes", "`then` is missing"),
        ("Never(event: [])", "[]", "is empty"),
        (r#"Exclusive(events: ["a"])"#, "[", "2 to 64"),
        (r#"Never(event: (name: "a", where: {"x": 7}))"#, "7", "expected a filter"),
        (r#"Never(event: (name: "a", where: {"x": Below("y")}))"#, "\"y\"", "decimal number"),
        (r#"Never(event: (name: "a", where: {"x": Between(2, 1)}))"#, "Between(2, 1)", "no number"),
        (r#"LeadsTo(after: "a", any_of: "b", within: "soon")"#, "\"soon\"", "soon"),
        (r#"Never(event: "a"), "r": Never(event: "b")"#, "\"r\"", "given twice"),
        (r#"Never(event: "a"), "a/b": Never(event: "b")"#, "\"a/b\"", "cannot name a rule"),
    ] {
        let text = format!("Rules({{\"r\": {rule}}})");
        let errors = parse_file(&text).unwrap_err();
        assert_eq!((errors.len(), errors[0].span.of(&text)), (1, token), "{rule}: {errors:?}");
        assert!(errors[0].message.contains(message), "{rule}: {}", errors[0].message);
    }
}
