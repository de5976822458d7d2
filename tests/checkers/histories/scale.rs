//! The work of checking large histories: the tests bound configurations, and only print times.
//!
//! ```text
//!   unique register   100,000 calls of 20 processes           no search at all
//!   hard              300 calls of 10 … 30 processes, equal values, unknown calls, legal and not
//!   timeouts          103 histories of five clients, 90 calls each, every fifth call unknown
//!   limits            a history made to blow the search: unknown, in bounded room
//! ```

use super::{
    generated::{Lcg, Load, corrupt_result, history_with_timeouts, legal_history},
    naive::{Op, OpKind, history, rules},
};
use splitbrain::checkers::history::{HistoryVerdict, Model, ModelConfig, linearizable};
use std::time::Instant;

#[test]
#[ignore = "slow"]
fn a_register_history_of_100_000_calls_with_unique_values_is_checked_without_search() {
    let mut numbers = Lcg(1);
    let load =
        Load { model: Model::Register, processes: 20, calls: 100_000, values: 0, unknown: 50 };
    let mut ops = legal_history(&load, &mut numbers);
    // A search with a limit of zero configurations would give up.
    let rules = ModelConfig { states_max: 0, ..rules(Model::Register) };
    for (is_legal, name) in [(true, "legal"), (false, "illegal")] {
        if !is_legal {
            corrupt_result(&mut ops, &mut numbers);
        }
        let history = history(&ops);
        let start = Instant::now();
        let finding = linearizable(&history, &rules);
        println!("100,000 calls, {name}: {:?}", start.elapsed());
        match finding.ruling {
            HistoryVerdict::Holds => assert!(is_legal),
            HistoryVerdict::Violated(witness) => {
                assert!(!is_legal && witness.calls.len() <= 6, "{witness:#?}");
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
#[ignore = "slow"]
fn histories_with_many_timeouts_are_checked_within_a_small_search_bound() {
    const COUNT: u64 = 103;
    let mut all = Vec::new();
    for seed in 0..COUNT {
        let mut numbers = Lcg(seed);
        let mut ops = history_with_timeouts(&mut numbers, 90);
        if seed % 2 == 1 {
            corrupt_result(&mut ops, &mut numbers);
        }
        all.push(history(&ops));
    }
    let rules = rules(Model::CasRegister);
    let start = Instant::now();
    let verdicts: Vec<_> = all.iter().map(|one| linearizable(one, &rules).ruling).collect();
    let took = start.elapsed();
    let illegal =
        verdicts.iter().filter(|verdict| matches!(verdict, HistoryVerdict::Violated(_))).count();
    let worst = all.iter().map(|one| smallest_limit(one, Model::CasRegister).unwrap_or(LIMIT));
    let worst = worst.max().expect("there is at least one history");
    println!("{COUNT} histories with timeouts, {illegal} illegal: {took:?}, worst {worst}");
    for (seed, verdict) in verdicts.iter().enumerate() {
        assert!(!matches!(verdict, HistoryVerdict::Unknown(_)), "{seed}");
        assert!(
            seed % 2 == 1 || matches!(verdict, HistoryVerdict::Holds),
            "{seed}: the unmodified history is legal"
        );
    }
    assert!(illegal >= 10, "{illegal}");
    assert!(worst <= 1 << 14, "{worst}");
}

#[test]
#[ignore = "slow"]
fn highly_concurrent_histories_are_checked_within_the_search_bound() {
    for (model, processes, values, unknown) in [
        (Model::Register, 30, 5, 20),
        (Model::CasRegister, 20, 5, 20),
        (Model::CasRegister, 30, 0, 10),
        (Model::KvAppend, 20, 0, 20),
        (Model::Set, 10, 30, 20),
        (Model::Queue, 12, 0, 0),
        (Model::Stack, 8, 0, 0),
        (Model::Mutex, 20, 0, 20),
    ] {
        for is_spoilt in [false, true] {
            let (mut met, mut worst, mut unknowns) = (0_u64, 0_u64, 0);
            let start = Instant::now();
            for seed in 0..20 {
                let mut numbers = Lcg(seed);
                let mut ops = legal_history(
                    &Load { model, processes, calls: 300, values, unknown },
                    &mut numbers,
                );
                if is_spoilt {
                    corrupt_result(&mut ops, &mut numbers);
                }
                let history = history(&ops);
                let limit = smallest_limit(&history, model);
                unknowns += u64::from(limit.is_none());
                met += limit.unwrap_or(LIMIT);
                worst = worst.max(limit.unwrap_or(LIMIT));
            }
            let name = if is_spoilt { "spoilt" } else { "legal" };
            println!(
                "{:12} {processes} processes {name}: about {} configurations, worst {worst}, \
                 {unknowns} of 20 unknown, {:?} in all",
                model.name(),
                met / 20,
                start.elapsed()
            );
            assert_eq!(unknowns, 0);
        }
    }
}

const LIMIT: u64 = 1 << 20;

/// Returns the smallest state limit, among powers of two, at which the linearizability search
/// reaches a verdict.
fn smallest_limit(
    history: &splitbrain::checkers::history::calls::History,
    model: Model,
) -> Option<u64> {
    let limits = (6..=20).map(|power| 1 << power);
    limits.into_iter().find(|&states_max| {
        let rules = ModelConfig { states_max, ..rules(model) };
        !matches!(linearizable(history, &rules).ruling, HistoryVerdict::Unknown(_))
    })
}

#[test]
fn a_history_that_exceeds_the_search_limit_is_unknown() {
    // Thirty values are appended concurrently, and a later read has one of them twice. A write of
    // the whole list keeps the checker from inferring their order.
    let op = |process, (invoked, ended), what| Op { process, invoked, ended: Some(ended), what };
    let mut ops = vec![op(0, (0, 1), OpKind::Replace(vec![]))];
    for value in 0..30_u32 {
        let span = (10 + u64::from(value), 100 + u64::from(value));
        ops.push(op(1 + value, span, OpKind::Append(value.into())));
    }
    let read = (0..29).chain([0]).collect();
    ops.push(op(0, (200, 201), OpKind::ReadList(read)));
    let rules = ModelConfig { states_max: 10_000, ..rules(Model::KvAppend) };
    let history = history(&ops);
    match linearizable(&history, &rules).ruling {
        HistoryVerdict::Unknown(why) => assert!(why.contains("10000"), "{why}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn unobserved_indeterminate_calls_do_not_enlarge_the_search() {
    let op = |process, (invoked, ended), what| Op { process, invoked, ended, what };
    let unknown = |what: fn(i64) -> OpKind| {
        (0..20).map(move |number| op(10 + number as u32, (number, None), what(100 + number as i64)))
    };
    let list = [
        op(0, (30, Some(31)), OpKind::Replace(vec![1])),
        op(0, (32, Some(33)), OpKind::ReadList(vec![2])),
    ];
    let queue = [
        op(0, (30, Some(31)), OpKind::Enqueue(1)),
        op(1, (32, None), OpKind::Dequeue(None)),
        op(0, (33, Some(34)), OpKind::Dequeue(Some(Some(2)))),
    ];
    for (model, what, seen) in [
        (Model::KvAppend, OpKind::Append as fn(i64) -> OpKind, &list[..]),
        (Model::KvAppend, |number| OpKind::Replace(vec![number]), &list),
        (Model::Queue, OpKind::Enqueue, &queue),
    ] {
        let ops: Vec<Op> = unknown(what).chain(seen.iter().cloned()).collect();
        let limit = smallest_limit(&history(&ops), model);
        assert_eq!(limit, Some(64), "{model:?}");
    }
}

#[test]
fn a_set_without_full_reads_is_checked_one_element_at_a_time() {
    // Forty elements are added concurrently, and an element that was never added is present.
    let op = |process, (invoked, ended), what| Op { process, invoked, ended: Some(ended), what };
    let mut ops: Vec<Op> = (0..40)
        .map(|number| op(number as u32, (number as u64, 100 + number as u64), OpKind::Add(number)))
        .collect();
    ops.push(op(50, (50, 90), OpKind::Contains(99, true)));
    assert_eq!(smallest_limit(&history(&ops), Model::Set), Some(64));
    ops.push(op(51, (51, 91), OpKind::ReadSet(vec![3])));
    assert_eq!(
        smallest_limit(&history(&ops), Model::Set),
        Some(64),
        "the violation is found by partitioning the history"
    );
}
