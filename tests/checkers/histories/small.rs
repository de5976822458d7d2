//! The checker agrees with the definition on all histories up to a small size.
//!
//! ```text
//!   overlaps of n calls, each ended or open  ×  words from an alphabet  ──▶  judge = definition
//!                                              and of a proof: illegal by itself, nothing to spare,
//!                                              and what it calls legal instead is
//! ```
//!
//! Each test asserts the number of histories, to detect a generator that stops producing cases.

use super::naive::{
    Op, OpKind, history, is_linearizable, list_satisfies_guarantee, op_of, reads_the_future, rules,
    satisfies_guarantee, worst_lag,
};
use crate::amount::amount;
use splitbrain::{
    base::time::Duration,
    checkers::history::{
        HistoryVerdict, Model, Proof, PropertyResult, StalenessBounds, linearizable, sessions,
        staleness,
    },
};

/// Returns every way in which `n` calls can overlap, as lists of invocation and completion times. A
/// call that never completes has `None`.
pub(crate) fn overlaps(n: usize) -> Vec<Vec<(u64, Option<u64>)>> {
    fn extend_overlaps(
        n: usize,
        now: u64,
        calls: &mut Vec<(u64, Option<u64>)>,
        never_completes: &mut Vec<bool>,
        all: &mut Vec<Vec<(u64, Option<u64>)>>,
    ) {
        let waits = |index: usize| calls[index].1.is_none() && !never_completes[index];
        if calls.len() == n && !(0..n).any(waits) {
            all.push(calls.clone());
        }
        for index in 0..calls.len() {
            if calls[index].1.is_none() && !never_completes[index] {
                calls[index].1 = Some(now);
                extend_overlaps(n, now + 1, calls, never_completes, all);
                calls[index].1 = None;
            }
        }
        if calls.len() < n {
            for open in [false, true] {
                calls.push((now, None));
                never_completes.push(open);
                extend_overlaps(n, now + 1, calls, never_completes, all);
                calls.pop();
                never_completes.pop();
            }
        }
    }
    let mut all = Vec::new();
    extend_overlaps(n, 1, &mut Vec::new(), &mut Vec::new(), &mut all);
    all
}

/// Visits all sequences of a given length over an alphabet.
fn each_sequence(alphabet: &[OpKind], length: usize, visit: &mut impl FnMut(&[OpKind])) {
    let mut places = vec![0; length];
    loop {
        let word: Vec<OpKind> = places.iter().map(|&place| alphabet[place].clone()).collect();
        visit(&word);
        let Some(next) = places.iter().rposition(|&place| place + 1 < alphabet.len()) else {
            return;
        };
        places[next] += 1;
        places[next + 1..].fill(0);
    }
}

/// Compares the checker with brute force on every history of `calls` calls. Returns the number of
/// histories, and how many are not linearizable.
fn check_all_histories(model: Model, alphabet: &[OpKind], calls: usize) -> (u64, u64) {
    let overlaps = overlaps(calls);
    let (mut count, mut illegal) = (0, 0);
    each_sequence(alphabet, calls, &mut |word| {
        for overlap in &overlaps {
            let timed = word.iter().zip(overlap).zip(0..);
            let ops: Vec<Op> = timed
                .map(|((what, &(invoked, ended)), process)| {
                    let what = if ended.is_some() { what.clone() } else { what.indeterminate() };
                    Op { process, invoked, ended, what }
                })
                .collect();
            let is_legal = is_linearizable(&ops);
            count += 1;
            illegal += u64::from(!is_legal);
            check(model, &ops, is_legal);
        }
    });
    (count, illegal)
}

/// Asserts that the linearizability checker's verdict matches `is_legal`, and that any
/// counterexample is minimal.
#[track_caller]
pub(crate) fn check(model: Model, ops: &[Op], is_legal: bool) {
    let (history, rules) = (history(ops), rules(model));
    let finding = linearizable(&history, &rules);
    match finding.ruling {
        HistoryVerdict::Holds | HistoryVerdict::NotExercised => {
            assert!(is_legal, "an illegal history was accepted: {ops:#?}");
        }
        HistoryVerdict::Violated(witness) => {
            assert!(!is_legal, "a legal history was rejected: {ops:#?}");
            assert_minimal_witness(ops, &witness);
        }
        HistoryVerdict::Unknown(why) => panic!("{why}: {ops:#?}"),
    }
}

/// Asserts that a counterexample's calls are not linearizable, but become so if any one is removed.
fn assert_minimal_witness(ops: &[Op], witness: &Proof) {
    let mut part: Vec<Op> = witness.calls.iter().map(|call| op_of(ops, call).clone()).collect();
    let kept = part.len();
    for call in &witness.context {
        let op = op_of(ops, call);
        part.push(Op { ended: None, what: op.what.indeterminate(), ..op.clone() });
    }
    assert!(
        !is_linearizable(&part),
        "the counterexample must not be linearizable: {witness:#?} of {ops:#?}"
    );
    for omitted in 0..kept {
        let mut less = part.clone();
        if less[omitted].what.is_observer() {
            less.remove(omitted);
        } else {
            less[omitted].ended = None;
            less[omitted].what = less[omitted].what.indeterminate();
        }
        assert!(
            is_linearizable(&less),
            "the witness must be minimal, but call {omitted} is redundant: {witness:#?} of {ops:#?}"
        );
    }
    let last = witness
        .calls
        .iter()
        .max_by_key(|call| call.end_rank())
        .expect("a counterexample has calls");
    let last = op_of(ops, last);
    let end = last.ended.expect("the last call has ended");
    for legal in &witness.legal {
        let Some(seen) =
            legal.strip_prefix("read -> ").filter(|_| matches!(last.what, OpKind::Read(_)))
        else {
            continue;
        };
        let begun = ops.iter().filter(|op| op.invoked < end).map(|op| Op {
            ended: op.ended.filter(|ended| *ended <= end),
            what: if op == last { OpKind::Read(seen.parse().ok()) } else { op.what.clone() },
            ..op.clone()
        });
        let begun: Vec<Op> = begun
            .map(|op| match op.ended {
                Some(_) => op,
                None => Op { what: op.what.indeterminate(), ..op },
            })
            .filter(|op| op.ended.is_some() || !op.what.is_observer())
            .collect();
        assert!(
            is_linearizable(&begun),
            "the suggested result {legal} must be linearizable: {witness:#?} of {ops:#?}"
        );
    }
}

#[test]
fn the_register_checker_matches_the_definition_on_all_small_histories() {
    let alphabet = [
        OpKind::Write(1),
        OpKind::Write(2),
        OpKind::Read(None),
        OpKind::Read(Some(1)),
        OpKind::Read(Some(2)),
    ];
    for calls in 1..=amount(3, 4) {
        let (count, illegal) = check_all_histories(Model::Register, &alphabet, calls);
        println!("{count} histories of {calls} calls, {illegal} illegal");
        assert!(illegal > 0 && count > illegal);
    }
}

#[test]
#[ignore = "slow"]
fn the_cas_register_checker_matches_the_definition_on_all_small_histories() {
    let alphabet = [
        OpKind::Write(1),
        OpKind::Read(None),
        OpKind::Read(Some(1)),
        OpKind::Read(Some(2)),
        OpKind::Cas(None, 2),
        OpKind::Cas(Some(1), 2),
        OpKind::Cas(Some(2), 1),
        OpKind::Mismatch(Some(1)),
    ];
    for calls in 1..=3 {
        let (count, illegal) = check_all_histories(Model::CasRegister, &alphabet, calls);
        assert!(illegal > 0 && count > illegal);
    }
}

#[test]
#[ignore = "slow"]
fn the_list_append_checker_matches_the_definition_on_all_small_histories() {
    let alphabet = [
        OpKind::Append(1),
        OpKind::Append(2),
        OpKind::ReadList(vec![]),
        OpKind::ReadList(vec![1]),
        OpKind::ReadList(vec![1, 2]),
        OpKind::ReadList(vec![2, 1]),
        OpKind::ReadList(vec![1, 1]),
        OpKind::Replace(vec![2]),
        OpKind::Replace(vec![]),
    ];
    for calls in 1..=3 {
        let (count, illegal) = check_all_histories(Model::KvAppend, &alphabet, calls);
        assert!(illegal > 0 && count > illegal);
    }
    let (count, illegal) = check_all_histories(Model::KvAppend, &alphabet[..6], 4);
    assert!(illegal > 0 && count > illegal);
}

#[test]
#[ignore = "slow"]
fn the_set_checker_matches_the_definition_on_all_small_histories() {
    let alphabet = [
        OpKind::Add(1),
        OpKind::Remove(1),
        OpKind::Contains(1, true),
        OpKind::Contains(1, false),
        OpKind::ReadSet(vec![]),
        OpKind::ReadSet(vec![1]),
        OpKind::Add(2),
        OpKind::ReadSet(vec![2, 1]),
    ];
    for calls in 1..=3 {
        let (count, illegal) = check_all_histories(Model::Set, &alphabet, calls);
        assert!(illegal > 0 && count > illegal);
    }
    let (count, illegal) = check_all_histories(Model::Set, &alphabet[..4], 4);
    assert!(illegal > 0 && count > illegal);
}

#[test]
#[ignore = "slow"]
fn the_queue_checker_matches_the_definition_on_all_small_histories() {
    let dequeue = |seen| OpKind::Dequeue(Some(seen));
    let alphabet =
        [OpKind::Enqueue(1), OpKind::Enqueue(2), dequeue(None), dequeue(Some(1)), dequeue(Some(2))];
    for calls in 1..=4 {
        let (count, illegal) = check_all_histories(Model::Queue, &alphabet, calls);
        assert!(illegal > 0 && count > illegal);
    }
}

#[test]
#[ignore = "slow"]
fn the_stack_checker_matches_the_definition_on_all_small_histories() {
    let pop = |seen| OpKind::Pop(Some(seen));
    let alphabet = [OpKind::Push(1), OpKind::Push(2), pop(None), pop(Some(1)), pop(Some(2))];
    for calls in 1..=4 {
        let (count, illegal) = check_all_histories(Model::Stack, &alphabet, calls);
        assert!(illegal > 0 && count > illegal);
    }
}

#[test]
#[ignore = "slow"]
fn the_mutex_checker_matches_the_definition_on_all_small_histories() {
    for calls in 1..=5 {
        let (count, illegal) =
            check_all_histories(Model::Mutex, &[OpKind::Acquire, OpKind::Release], calls);
        assert!(illegal > 0 && count > illegal);
    }
}

/// Calls `visit` with every history of `calls` calls by two processes, where the nth write writes
/// n. Pending calls are included only in histories of up to three calls.
fn each_two_process_history(alphabet: &[OpKind], calls: usize, visit: &mut impl FnMut(&[Op])) {
    let mut overlaps = overlaps(calls);
    if calls > 3 {
        overlaps.retain(|overlap| overlap.iter().all(|(_, ended)| ended.is_some()));
    }
    each_sequence(alphabet, calls, &mut |word| {
        let mut written = 0;
        let word: Vec<OpKind> = word
            .iter()
            .map(|what| match what {
                OpKind::Write(_) | OpKind::Append(_) => {
                    written += 1;
                    match what {
                        OpKind::Write(_) => OpKind::Write(written),
                        _ => OpKind::Append(written),
                    }
                }
                OpKind::Cas(expected, _) => {
                    written += 1;
                    OpKind::Cas(*expected, written)
                }
                other => other.clone(),
            })
            .collect();
        for overlap in &overlaps {
            for owners in 0..1_u32 << calls {
                let timed = word.iter().zip(overlap).zip(0..);
                let ops: Vec<Op> = timed
                    .map(|((what, &(invoked, ended)), place)| Op {
                        process: owners >> place & 1,
                        invoked,
                        ended,
                        what: what.clone(),
                    })
                    .collect();
                visit(&ops);
            }
        }
    });
}

/// Returns whether the checker reports a session guarantee as violated, after asserting that its
/// verdict and counterexample agree with the brute-force definition.
fn is_violated(ops: &[Op], guarantee: usize, finding: &PropertyResult) -> bool {
    let is_satisfied = satisfies_guarantee(ops, guarantee);
    match &finding.ruling {
        HistoryVerdict::Holds | HistoryVerdict::NotExercised => {
            assert!(
                is_satisfied,
                "the checker missed a violation of {} in {ops:#?}",
                finding.property
            );
        }
        HistoryVerdict::Violated(witness) => {
            assert!(
                !is_satisfied,
                "the checker wrongly reports a violation of {} in {ops:#?}",
                finding.property
            );
            let part: Vec<Op> = witness.calls.iter().map(|call| op_of(ops, call).clone()).collect();
            assert!(
                !satisfies_guarantee(&part, guarantee),
                "the counterexample must violate the guarantee: {witness:#?} of {ops:#?}"
            );
        }
        HistoryVerdict::Unknown(why) => panic!("{why}: {ops:#?}"),
    }
    !is_satisfied
}

#[test]
#[ignore = "slow"]
fn session_guarantees_of_registers_agree_with_the_definition() {
    const MONOTONIC_WRITES: usize = 2;
    let alphabet = [
        OpKind::Write(0),
        OpKind::Read(None),
        OpKind::Read(Some(1)),
        OpKind::Read(Some(2)),
        OpKind::Cas(Some(1), 0),
    ];
    let mut broken = [0_u64; 4];
    for calls in 1..=4 {
        let alphabet = if calls == 4 { &alphabet[..4] } else { &alphabet[..] };
        each_two_process_history(alphabet, calls, &mut |ops| {
            let findings = sessions(&history(ops), &rules(Model::CasRegister));
            for (guarantee, finding) in findings.iter().enumerate() {
                broken[guarantee] += u64::from(is_violated(ops, guarantee, finding));
            }
        });
    }
    // A reader that sees one client's writes reversed has gone backwards itself; only a
    // compare-and-set of a later version shows that the writes were reordered.
    assert_eq!(broken[MONOTONIC_WRITES], 0);
    for calls in 2..=3 {
        each_two_process_history(
            &[OpKind::Write(0), OpKind::Read(Some(2)), OpKind::Cas(Some(2), 0)],
            calls,
            &mut |ops| {
                let findings = sessions(&history(ops), &rules(Model::CasRegister));
                let finding = &findings[MONOTONIC_WRITES];
                broken[MONOTONIC_WRITES] += u64::from(is_violated(ops, MONOTONIC_WRITES, finding));
            },
        );
    }
    assert!(broken.iter().all(|count| *count > 10), "{broken:?}");
}

#[test]
#[ignore = "slow"]
fn session_guarantees_of_lists_agree_with_the_definition() {
    let alphabet = [
        OpKind::Append(0),
        OpKind::ReadList(vec![]),
        OpKind::ReadList(vec![1]),
        OpKind::ReadList(vec![2]),
        OpKind::ReadList(vec![1, 2]),
        OpKind::ReadList(vec![2, 1]),
    ];
    let mut broken = [0_u64; 4];
    for calls in 1..=3 {
        each_two_process_history(&alphabet, calls, &mut |ops| {
            let findings = sessions(&history(ops), &rules(Model::KvAppend));
            for (guarantee, finding) in findings.iter().enumerate() {
                let is_satisfied = list_satisfies_guarantee(ops, guarantee);
                broken[guarantee] += u64::from(!is_satisfied);
                let is_broken = matches!(finding.ruling, HistoryVerdict::Violated(_));
                assert_eq!(
                    is_broken, !is_satisfied,
                    "wrong verdict on {} for {ops:#?}",
                    finding.property
                );
            }
        });
    }
    assert!(broken.iter().all(|count| *count > 10), "{broken:?}");
}

#[test]
#[ignore = "slow"]
fn the_staleness_checker_matches_the_definition_on_all_small_histories() {
    let alphabet =
        [OpKind::Write(0), OpKind::Read(None), OpKind::Read(Some(1)), OpKind::Read(Some(2))];
    let (mut compared, mut stale, mut future) = (0_u64, 0_u64, 0_u64);
    for calls in 1..=4 {
        each_two_process_history(&alphabet, calls, &mut |ops| {
            let written =
                ops.iter().filter(|op| matches!(op.what, OpKind::Write(_))).count() as i64;
            let is_sound = |op: &Op| !matches!(op.what, OpKind::Read(Some(seen)) if seen > written);
            if !ops.iter().all(is_sound) {
                return;
            }
            let (versions, time) = worst_lag(ops);
            compared += 1;
            stale += u64::from(versions > 0);
            let history = history(ops);
            let verdicts = |k: u64, t: u64| {
                let bounds =
                    StalenessBounds { versions: Some(k), time: Some(Duration::from_nanos(t)) };
                let findings = staleness(&history, &rules(Model::Register), bounds);
                let broken =
                    |place: usize| matches!(findings[place].ruling, HistoryVerdict::Violated(_));
                (broken(0), broken(1))
            };
            if reads_the_future(ops) {
                future += 1;
                assert_eq!(verdicts(u64::MAX, u64::MAX), (true, true), "{ops:#?}");
                return;
            }
            assert_eq!(verdicts(versions + 1, time), (false, false), "{ops:#?}");
            let expected = (versions > 0, time > 0);
            assert_eq!(verdicts(versions.max(1), time.saturating_sub(1)), expected, "{ops:#?}");
        });
    }
    assert!(future > 100, "only {future} histories read a future write");
    assert!(
        stale > 1_000 && compared > 2 * stale,
        "over 1,000 but under half of {compared} histories must have a stale read, got {stale}"
    );
}
