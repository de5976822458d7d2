//! The shortest histories for each clause, in legal and illegal pairs that differ in one event, and
//! published histories.
//!
//! ```text
//!   parse_history("0: write 1 @0..10", "1: read 1 @5..20", …)   process: call @ begin..end
//!   @5..   pending: the outcome is unknown
//! ```

use super::naive::{Op, OpKind, history, is_linearizable, rules};
use super::small::check;
use splitbrain::{
    base::time::Duration,
    checkers::history::{
        HistoryVerdict, Model, SESSIONS, StalenessBounds, linearizable, sessions, staleness,
    },
};

/// Parses calls such as `0: write 1 @0..10`: a process, an operation and a time interval.
pub(crate) fn parse_history(lines: &[&str]) -> Vec<Op> {
    let op = |line: &&str| {
        let (process, rest) = line.split_once(": ").expect("the line has a process and a call");
        let (what, span) = rest.split_once(" @").expect("the call has an interval");
        let (invoked, ended) = span.split_once("..").expect("the interval has a start and an end");
        let words: Vec<&str> = what.split(' ').collect();
        let number =
            |place: usize| words[place].parse::<i64>().expect("the text is a valid number");
        let maybe = |place: usize| (words[place] != "null").then(|| number(place));
        let list = || {
            words[1..]
                .iter()
                .map(|word| word.parse().expect("the text is a valid number"))
                .collect()
        };
        let what = match words[0] {
            "read" => OpKind::Read(maybe(1)),
            "write" => OpKind::Write(number(1)),
            "cas" => OpKind::Cas(maybe(1), number(2)),
            "mismatch" => OpKind::Mismatch(maybe(1)),
            "list" => OpKind::ReadList(list()),
            "replace" => OpKind::Replace(list()),
            "append" => OpKind::Append(number(1)),
            "add" => OpKind::Add(number(1)),
            "remove" => OpKind::Remove(number(1)),
            "has" => OpKind::Contains(number(1), true),
            "lacks" => OpKind::Contains(number(1), false),
            "set" => OpKind::ReadSet(list()),
            "enqueue" => OpKind::Enqueue(number(1)),
            "dequeue" if words[1] == "?" => OpKind::Dequeue(None),
            "pop" if words[1] == "?" => OpKind::Pop(None),
            "dequeue" => OpKind::Dequeue(Some(maybe(1))),
            "push" => OpKind::Push(number(1)),
            "pop" => OpKind::Pop(Some(maybe(1))),
            "acquire" => OpKind::Acquire,
            "release" => OpKind::Release,
            other => panic!("{other}"),
        };
        let invoked = invoked.parse().expect("the time is a number");
        let ended = (!ended.is_empty()).then(|| ended.parse().expect("the end time is a number"));
        Op { process: process.parse().expect("the text is a valid number"), invoked, ended, what }
    };
    lines.iter().map(op).collect()
}

#[track_caller]
fn assert_legal(model: Model, lines: &[&str]) {
    let ops = parse_history(lines);
    assert!(is_linearizable(&ops), "the reference checker must accept the history");
    check(model, &ops, true);
}

/// Asserts that a history is not linearizable, and returns the checker's explanation.
#[track_caller]
fn assert_illegal(model: Model, lines: &[&str]) -> String {
    let ops = parse_history(lines);
    assert!(!is_linearizable(&ops), "the reference checker must reject the history");
    check(model, &ops, false);
    match linearizable(&history(&ops), &rules(model)).ruling {
        HistoryVerdict::Violated(witness) => witness.sentence,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_read_must_return_the_last_write_or_a_concurrent_write() {
    let register = |seen: &str| {
        vec![
            "0: write 1 @0..10".to_owned(),
            "0: write 2 @20..30".into(),
            format!("1: read {seen} @25..40"),
        ]
    };
    let with = |seen: &str| register(seen).iter().map(String::as_str).collect::<Vec<_>>().join("|");
    for seen in ["1", "2"] {
        assert_legal(Model::Register, &with(seen).split('|').collect::<Vec<_>>());
    }
    for seen in ["null", "7"] {
        assert_illegal(Model::Register, &with(seen).split('|').collect::<Vec<_>>());
    }
    let sentence = assert_illegal(
        Model::Register,
        &["0: write 1 @0..10", "0: write 2 @20..30", "1: read 1 @31..40"],
    );
    assert_eq!(
        sentence,
        "process 1 read 1 from the object at 40ns, after process 0 had written 2 at 30ns: a stale read"
    );
}

#[test]
fn a_linearizability_violation_states_the_allowed_result_for_every_data_type() {
    for (model, lines, legal) in [
        (Model::CasRegister, ["0: write 3 @0..5", "0: cas 1 2 @10..20"], "cas 3 -> 2"),
        (Model::KvAppend, ["0: append 1 @0..5", "0: list @10..20"], "read -> [1]"),
        (Model::Set, ["0: add 1 @0..5", "0: set @10..20"], "read -> [1]"),
        (Model::Set, ["0: add 1 @0..5", "0: lacks 1 @10..20"], "contains 1 -> true"),
        (Model::Queue, ["0: enqueue 1 @0..5", "0: dequeue 2 @10..20"], "dequeue -> 1"),
        (Model::Queue, ["0: enqueue 1 @6..", "0: dequeue 1 @0..5"], "dequeue -> null"),
        (Model::Stack, ["0: push 1 @0..5", "0: pop 2 @10..20"], "pop -> 1"),
    ] {
        let sentence = assert_illegal(model, &lines);
        assert!(
            sentence.ends_with(&format!("; linearizability allows {legal}")),
            "expected {legal} as the legal results in: {sentence}"
        );
    }
}

#[test]
fn an_indeterminate_dequeue_or_pop_may_have_removed_an_unobserved_element() {
    let queue = ["0: enqueue 9 @0..", "1: enqueue 1 @1..5", "2: dequeue ? @6..8"];
    assert_legal(Model::Queue, &[&queue[..], &["2: dequeue 1 @9..12"]].concat());
    assert_illegal(Model::Queue, &[&queue[1..], &["2: dequeue 1 @9..12"]].concat());
    let stack = ["1: push 1 @0..5", "0: push 9 @6..", "2: pop ? @7..8"];
    assert_legal(Model::Stack, &[&stack[..], &["2: pop 1 @9..12"]].concat());
    assert_illegal(Model::Stack, &["1: push 1 @0..5", "2: pop ? @7..8", "2: pop 1 @9..12"]);
}

#[test]
fn a_set_history_is_illegal_if_the_subhistory_of_one_element_is_illegal() {
    let before = ["0: add 1 @0..50", "1: add 2 @1..10", "2: remove 2 @20..30", "3: set 1 @31..60"];
    assert_legal(Model::Set, &[&before[..], &["4: lacks 2 @40..45"]].concat());
    assert_illegal(Model::Set, &[&before[..], &["4: has 2 @40..45"]].concat());
    // Each element by itself is legal here; the reads disagree on which came first.
    let both = ["0: add 1 @0..100", "1: add 2 @1..100", "2: set 1 @10..20"];
    assert_legal(Model::Set, &[&both[..], &["3: set 1 2 @11..30"]].concat());
    assert_illegal(Model::Set, &[&both[..], &["3: set 2 @11..30"]].concat());
}

#[test]
fn reading_an_old_value_after_a_newer_read_completed_is_illegal() {
    let before = ["0: write 1 @0..10", "0: write 2 @20..90", "1: read 2 @30..40"];
    assert_legal(Model::Register, &[&before[..], &["2: read 1 @39..60"]].concat());
    assert_illegal(Model::Register, &[&before[..], &["2: read 1 @41..60"]].concat());
}

#[test]
fn events_with_equal_timestamps_are_concurrent_except_within_one_process() {
    assert_legal(Model::Register, &["0: write 1 @0..10", "1: read null @10..20"]);
    let own = parse_history(&["0: write 1 @0..10", "0: read null @10..20"]);
    let verdict = linearizable(&history(&own), &rules(Model::Register)).ruling;
    assert!(matches!(verdict, HistoryVerdict::Violated(_)), "{verdict:?}");
    let twice = parse_history(&["0: write 1 @5..10", "0: write 2 @10..10", "0: read 1 @10..10"]);
    let verdict = linearizable(&history(&twice), &rules(Model::Register)).ruling;
    assert!(matches!(verdict, HistoryVerdict::Violated(_)), "{verdict:?}");
}

#[test]
fn an_indeterminate_write_may_take_effect_late_but_not_before_its_invocation() {
    assert_legal(
        Model::Register,
        &["0: write 1 @0..", "1: read null @10..20", "1: read 1 @30..40"],
    );
    assert_illegal(
        Model::Register,
        &["0: write 1 @0..", "1: read 1 @10..20", "1: read null @30..40"],
    );
    assert_illegal(Model::Register, &["1: read 1 @0..5", "0: write 1 @6.."]);
}

#[test]
fn only_one_cas_can_replace_a_version() {
    assert_legal(Model::CasRegister, &["0: cas null 1 @0..10", "1: cas 1 2 @5..15"]);
    assert_illegal(Model::CasRegister, &["0: cas null 1 @0..10", "1: cas null 2 @5..15"]);
    assert_legal(Model::CasRegister, &["0: write 1 @0..10", "1: mismatch 1 @5..15"]);
    assert_illegal(Model::CasRegister, &["0: write 1 @0..10", "1: mismatch 1 @11..15"]);
}

#[test]
fn list_reads_must_agree_on_one_append_order() {
    let appends = ["0: append 1 @0..10", "1: append 2 @5..15"];
    assert_legal(
        Model::KvAppend,
        &[&appends[..], &["2: list 2 1 @20..30", "3: list 2 1 @40..50"]].concat(),
    );
    assert_illegal(
        Model::KvAppend,
        &[&appends[..], &["2: list 2 1 @20..30", "3: list 1 2 @40..50"]].concat(),
    );
    assert_illegal(Model::KvAppend, &[&appends[..], &["2: list 1 @20..30"]].concat());
    assert_legal(
        Model::KvAppend,
        &["0: append 1 @0..10", "0: replace 5 @11..12", "0: list 5 @13..14"],
    );
}

#[test]
fn an_element_is_in_a_set_from_its_addition_to_its_removal() {
    assert_legal(
        Model::Set,
        &["0: add 1 @0..10", "1: has 1 @5..6", "0: remove 1 @20..30", "1: lacks 1 @31..32"],
    );
    assert_illegal(Model::Set, &["0: add 1 @0..10", "1: lacks 1 @11..12"]);
    assert_legal(Model::Set, &["0: add 1 @0..10", "0: add 2 @11..12", "1: set 2 1 @13..14"]);
    assert_illegal(Model::Set, &["0: add 1 @0..10", "0: add 2 @11..12", "1: set 2 @13..14"]);
    // Elements are checked independently only if no call reads the whole set.
    assert_illegal(Model::Set, &["0: add 1 @0..10", "0: add 2 @11..30", "1: set 2 @13..14"]);
}

fn as_strs(lines: &[String]) -> Vec<&str> {
    lines.iter().map(String::as_str).collect()
}

#[test]
fn a_queue_is_fifo_and_a_stack_is_lifo() {
    let put = |word: &str| vec![format!("0: {word} 1 @0..10"), format!("0: {word} 2 @11..20")];
    let with = |put: Vec<String>, then: &str| [put, vec![then.to_owned()]].concat().join("|");
    let lines = |text: &str| text.split('|').map(str::to_owned).collect::<Vec<_>>();
    assert_legal(Model::Queue, &as_strs(&lines(&with(put("enqueue"), "1: dequeue 1 @21..30"))));
    assert_illegal(Model::Queue, &as_strs(&lines(&with(put("enqueue"), "1: dequeue 2 @21..30"))));
    assert_illegal(
        Model::Queue,
        &as_strs(&lines(&with(put("enqueue"), "1: dequeue null @21..30"))),
    );
    assert_legal(Model::Stack, &as_strs(&lines(&with(put("push"), "1: pop 2 @21..30"))));
    assert_illegal(Model::Stack, &as_strs(&lines(&with(put("push"), "1: pop 1 @21..30"))));
    assert_illegal(Model::Stack, &as_strs(&lines(&with(put("push"), "1: pop null @21..30"))));
}

#[test]
fn a_lock_has_one_holder_at_a_time() {
    assert_legal(Model::Mutex, &["0: acquire @0..10", "0: release @11..30", "1: acquire @12..20"]);
    assert_illegal(
        Model::Mutex,
        &["0: acquire @0..10", "0: release @21..30", "1: acquire @12..20"],
    );
    assert_illegal(Model::Mutex, &["0: release @0..10"]);
}

/// Published: the register of Herlihy and Wing's figure 1 (a) and (c) as calls on a queue.
#[test]
fn the_queue_histories_of_herlihy_and_wing_1990_get_the_published_verdicts() {
    assert_legal(
        Model::Queue,
        &[
            "0: enqueue 1 @0..20",
            "1: enqueue 2 @5..15",
            "1: dequeue 1 @25..40",
            "0: dequeue 2 @30..35",
            "0: enqueue 3 @45..50",
        ],
    );
    assert_illegal(
        Model::Queue,
        &["0: enqueue 1 @0..10", "1: enqueue 2 @15..25", "0: dequeue 2 @30..40"],
    );
    assert_legal(Model::Queue, &["0: enqueue 1 @0..30", "1: dequeue 1 @5..20"]);
    assert_illegal(
        Model::Queue,
        &[
            "0: enqueue 1 @0..30",
            "1: enqueue 2 @5..20",
            "0: dequeue 2 @35..50",
            "1: dequeue 2 @40..60",
        ],
    );
}

/// Attiya, Bar-Noy & Dolev 1995: without the write-back, a second reader may see an older value.
/// This is Lamport's new/old inversion (1986).
#[test]
fn a_new_old_inversion_violates_linearizability() {
    let sentence = assert_illegal(
        Model::Register,
        &["0: write 1 @0..100", "1: read 1 @10..20", "2: read null @30..40"],
    );
    assert_eq!(
        sentence,
        "process 2 read null from the object at 40ns, after process 1 had read 1 at 20ns: the reads \
         went back in time"
    );
}

#[test]
fn an_anomaly_is_named_only_if_the_calls_prove_it() {
    for (lines, text) in [
        (&["0: write 1 @0..10", "1: read 2 @20..30"][..], "a value that no call had written"),
        (&["0: write 1 @0..5", "0: cas 1 2 @10..20", "1: cas 1 3 @10..21"], "a lost update"),
        // The value 1 has two sources, so neither is known to be the older one.
        (
            &["0: write 1 @0..5", "0: write 1 @6..9", "0: write 2 @10..20", "1: read 1 @30..40"],
            "explains `read -> 1` by process 1 at 40ns, given ",
        ),
    ] {
        let sentence = assert_illegal(Model::CasRegister, lines);
        assert!(sentence.contains(text), "{sentence}");
    }
}

/// Asserts which of the four session guarantees a history violates, in the order of `SESSIONS`.
#[track_caller]
fn assert_session_guarantees(lines: &[&str], expected_violations: [bool; 4]) {
    let findings = sessions(&history(&parse_history(lines)), &rules(Model::CasRegister));
    let names: Vec<_> = findings.iter().map(|finding| finding.property).collect();
    assert_eq!(names, SESSIONS);
    let found: Vec<bool> = findings
        .iter()
        .map(|finding| matches!(finding.ruling, HistoryVerdict::Violated(_)))
        .collect();
    assert_eq!(found, expected_violations, "{findings:#?}");
}

#[test]
fn each_session_guarantee_is_violated_by_its_own_minimal_history() {
    assert_session_guarantees(&["0: write 1 @0..10", "0: read 1 @11..20"], [false; 4]);
    assert_session_guarantees(
        &["0: write 1 @0..10", "0: read null @11..20"],
        [true, false, false, false],
    );
    let versions = ["0: write 1 @0..10", "1: write 2 @11..20"];
    let reads = |one: &str, other: &str| {
        let reads = [format!("2: read {one} @30..40"), format!("2: read {other} @50..60")];
        let lines: Vec<String> = versions.iter().map(|v| (*v).to_owned()).chain(reads).collect();
        lines
    };
    let refs = |lines: &[String]| lines.join("|");
    let going = |one, other, broken| {
        assert_session_guarantees(&refs(&reads(one, other)).split('|').collect::<Vec<_>>(), broken);
    };
    going("1", "2", [false; 4]);
    going("2", "1", [false, true, false, false]);
    // Regardless of the writers and what they had read, only the reader went backwards.
    assert_session_guarantees(
        &["0: write 1 @0..10", "0: write 2 @11..20", "2: read 2 @30..40", "2: read 1 @50..60"],
        [false, true, false, false],
    );
    assert_session_guarantees(
        &[
            "0: write 1 @0..10",
            "1: read 1 @11..20",
            "1: write 2 @21..30",
            "2: read 2 @30..40",
            "2: read 1 @50..60",
        ],
        [false, true, false, false],
    );
    // Concurrent writes have no real-time order, so only the writes are at fault.
    assert_session_guarantees(
        &[
            "0: write 1 @0..100",
            "1: read 1 @11..20",
            "1: write 2 @21..101",
            "2: read 2 @30..40",
            "2: read 1 @50..60",
        ],
        [false, false, false, true],
    );
    // Only a compare-and-set identifies the version that it replaces.
    assert_session_guarantees(
        &["0: cas 2 1 @0..10", "0: write 2 @11..20"],
        [false, false, true, true],
    );
}

#[test]
fn duplicate_write_values_make_session_and_staleness_verdicts_unknown() {
    let ops = parse_history(&["0: write 1 @0..10", "1: write 1 @11..20", "0: read 1 @21..30"]);
    let all = sessions(&history(&ops), &rules(Model::Register)).into_iter();
    let all =
        all.chain(staleness(&history(&ops), &rules(Model::Register), StalenessBounds::default()));
    for finding in all {
        assert!(matches!(finding.ruling, HistoryVerdict::Unknown(_)), "{finding:?}");
    }
}

#[test]
fn staleness_is_measured_in_versions_and_in_time() {
    let ops = parse_history(&[
        "0: write 1 @0..10",
        "0: write 2 @20..30",
        "0: write 3 @40..50",
        "1: read 1 @60..70",
    ]);
    let verdicts = |versions, nanos| {
        let bounds =
            StalenessBounds { versions: Some(versions), time: Some(Duration::from_nanos(nanos)) };
        let findings = staleness(&history(&ops), &rules(Model::Register), bounds);
        findings.into_iter().map(|finding| finding.ruling).collect::<Vec<_>>()
    };
    assert_eq!(verdicts(3, 30), [HistoryVerdict::Holds, HistoryVerdict::Holds]);
    let HistoryVerdict::Violated(witness) = &verdicts(2, 29)[0] else {
        panic!("expected a violation: the read is 2 versions behind")
    };
    assert_eq!(
        witness.sentence,
        "process 1 got `read -> 1` on the object at 70ns, 2 versions behind; that value was \
         overwritten at 30ns, 30ns before the call began (limit: k = 2)"
    );
    assert_eq!(witness.legal, ["read -> 3"]);
    assert!(matches!(verdicts(3, 29)[1], HistoryVerdict::Violated(_)));
}

#[test]
fn a_trivial_history_is_reported_as_not_exercised() {
    for lines in [&[][..], &["0: write 1 @0..10"], &["0: read null @0..10"]] {
        let verdict = linearizable(&history(&parse_history(lines)), &rules(Model::Register)).ruling;
        assert_eq!(verdict, HistoryVerdict::NotExercised);
        for finding in sessions(&history(&parse_history(lines)), &rules(Model::Register)) {
            assert_eq!(finding.ruling, HistoryVerdict::NotExercised);
        }
    }
}
