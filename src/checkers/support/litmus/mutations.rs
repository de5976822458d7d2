//! Mutates each litmus trace in one or two places and compares the checker with its recheck.
//!
//! ```text
//!   trace ──delete · swap · move to another node · repeat · delay──▶ mutated traces
//!              each: violated            ──▶ the recheck accepts the witness
//!                    not violated        ──▶ the recheck rejects every small witness
//!                    incremental check   ──▶ agrees with the final verdict
//!                    equal state hashes  ──▶ equal violations on the rest of the trace
//! ```
//!
//! A checker processes signals incrementally, while its recheck scans them for one witness. They
//! share no code, so agreement on many traces means that both are right or both have the same bug.
//! A mutation therefore needs no expected verdict.
//!
//! Limits: traces that the engine could not produce are skipped (`feasibility.rs`). Witnesses of
//! three events are tried only for short traces, and those of four never. State hashes are not
//! compared within an event.

use super::{feasibility::is_feasible, *};
use crate::base::{amount::amount, time::Duration};
use std::collections::BTreeMap;

/// Asserts that the checker and its recheck agree on all mutations of a trace.
#[track_caller]
pub(super) fn assert_agreement(case: &CheckCase<'_>, trace: &[Signal]) {
    let mut checker = case.build();
    let mut mismatches: BTreeMap<&str, String> = BTreeMap::new();
    // The number of mutations is quadratic in the length.
    let stride = if trace.len() > 10 { amount(23, 1) } else { amount(5, 1) };
    for mutation in mutations(trace).into_iter().chain(delayed_mutations(trace)).step_by(stride) {
        for (property, reason) in disagreements(case, checker.as_mut(), &mutation) {
            mismatches
                .entry(property)
                .or_insert_with(|| format!("{property} {reason} in {}", format_trace(&mutation)));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.into_values().collect::<Vec<_>>().join("\n"));
    assert_hashes_distinguish(case, trace);
}

/// Returns the trace and its feasible mutations that leave times unchanged.
fn mutations(trace: &[Signal]) -> Vec<Vec<Signal>> {
    let mut all = vec![trace.to_vec()];
    let indices = 0..trace.len();
    for one in indices.clone() {
        let without = without_signal(trace, one);
        all.extend((one..without.len()).map(|other| without_signal(&without, other)));
        all.extend(indices.clone().filter(|other| *other > one).map(|at| swapped(trace, one, at)));
        all.extend((0..3).map(|node| moved(trace, one, NodeId(node))));
        all.push(repeated(trace, one));
        all.push(without);
    }
    all.retain(|mutation| is_feasible(mutation, trace));
    all
}

/// Returns copies of the trace with a delay of 1 ns or 1 ms inserted at each position.
fn delayed_mutations(trace: &[Signal]) -> impl Iterator<Item = Vec<Signal>> {
    let pauses = [Duration::from_nanos(1), Duration::from_millis(1)];
    (0..trace.len()).flat_map(move |one| pauses.map(|pause| delayed(trace, one, pause)))
}

fn without_signal(trace: &[Signal], index: usize) -> Vec<Signal> {
    let mut trace = trace.to_vec();
    trace.remove(index);
    trace
}

/// Swaps the contents of two `Signal`s, keeping their event ids and times.
fn swapped(trace: &[Signal], one: usize, other: usize) -> Vec<Signal> {
    let mut swapped = trace.to_vec();
    (swapped[one].what, swapped[other].what) = (trace[other].what, trace[one].what);
    swapped
}

fn moved(trace: &[Signal], index: usize, node: NodeId) -> Vec<Signal> {
    let mut trace = trace.to_vec();
    trace[index].what = match trace[index].what {
        SignalKind::Stated(_, fact) => SignalKind::Stated(node, fact),
        SignalKind::Replayed(_, fact) => SignalKind::Replayed(node, fact),
        SignalKind::Crashed(_) => SignalKind::Crashed(node),
        SignalKind::Booted(_) => SignalKind::Booted(node),
        other => other,
    };
    trace
}

/// Repeats a `Signal` at the end, in a new event.
fn repeated(trace: &[Signal], index: usize) -> Vec<Signal> {
    let mut repeated = trace.to_vec();
    let last = trace[trace.len() - 1];
    let event = EventId(last.event.0 + 1);
    repeated.push(Signal { at: last.at, event, what: trace[index].what });
    repeated
}

/// Delays all checker events from `index` on.
fn delayed(trace: &[Signal], index: usize, by: Duration) -> Vec<Signal> {
    let mut trace = trace.to_vec();
    trace[index..].iter_mut().for_each(|signal| signal.at += by);
    trace
}

/// Properties that model checking covers only partially: durability only after a fault, and saga
/// step order only where it is independent of the saga's outcome.
const PARTIALLY_EXPLORED: [&str; 2] = ["durability", "saga.forward_after_pivot"];

/// Returns the properties on which the checker and its recheck disagree, with a description.
pub(super) fn disagreements(
    case: &CheckCase<'_>,
    checker: &mut dyn Checker,
    trace: &[Signal],
) -> Vec<(&'static str, String)> {
    checker.reset();
    let results = case.run(checker, trace);
    let incremental: Vec<&str> = checker.fork().map(|_| checker.broken()).unwrap_or_default();
    let is_explorable = |property: &str| checker.explorable().contains(&property);
    assert!(
        incremental.iter().all(|property| is_explorable(property)),
        "{incremental:?} are not all explorable"
    );
    let mismatches = results.into_iter().filter_map(|CheckResult { property, verdict, .. }| {
        let recheck = |witness: &Witness| checker.recheck(property, witness, trace);
        let is_flagged = incremental.contains(&property);
        let reason = match &verdict {
            Verdict::Violated(witness) => {
                recheck(witness).err().map(|reason| format!("{reason}: {witness:?}"))
            }
            Verdict::Unknown(_) => None,
            Verdict::Holds | Verdict::NotExercised => {
                let found = witnesses(trace).find(|witness| recheck(witness).is_ok());
                found.map(|found| format!("is {verdict:?}, and its recheck accepts {found:?}"))
            }
        };
        let is_violated = matches!(verdict, Verdict::Violated(_));
        let is_missed = is_violated && !is_flagged && !PARTIALLY_EXPLORED.contains(&property);
        // Model checking has no permanent crashes, which also change the total.
        let has_losses = property == "conservation"
            && crate::checkers::support::evidence::are_crashes_final(trace);
        let differs =
            is_explorable(property) && !has_losses && (is_missed || is_flagged && !is_violated);
        let reason = reason
            .or_else(|| differs.then(|| format!("is {verdict:?}; incrementally: {incremental:?}")));
        reason.map(|reason| (property, reason))
    });
    mismatches.collect()
}

/// Enumerates all witnesses of one or two events, and of three for a short trace.
fn witnesses(trace: &[Signal]) -> impl Iterator<Item = Witness> {
    let cite = |cited: &[Signal]| evidence::witness(String::new(), cited);
    let after = move |index: usize| index + 1..trace.len();
    let pairs = (0..trace.len()).flat_map(move |one| after(one).map(move |two| (one, two)));
    let short = if trace.len() <= TRIPLES_TRACE_LEN_MAX { trace.len() } else { 0 };
    let triples = (0..short).flat_map(move |one| {
        after(one).flat_map(move |two| after(two).map(move |three| [one, two, three]))
    });
    let singles = trace.iter().map(move |signal| cite(&[*signal]));
    singles
        .chain(pairs.map(move |(one, two)| cite(&[trace[one], trace[two]])))
        .chain(triples.map(move |indices| cite(&indices.map(|index| trace[index]))))
}

/// The maximum trace length for which all witnesses of three events are tried.
const TRIPLES_TRACE_LEN_MAX: usize = 8;

/// The kind number of the facts that carry the later parts of a multi-part protocol-defined value.
const CONTINUATION_KIND: u32 = 1 << 31;

/// The violated properties after a prefix and after each subsequent checker event.
type ViolationSequence = Vec<Vec<&'static str>>;

/// Asserts that prefixes with equal state hashes have equal violations on the rest of the trace.
#[track_caller]
fn assert_hashes_distinguish(case: &CheckCase<'_>, trace: &[Signal]) {
    if case.build().fork().is_none() {
        return;
    }
    // Row states and continuation facts share an event with the fact they belong to, and a crash
    // can split an instant. Exploration never hashes the state at those points.
    let is_mid_event = |signal: &Signal| match signal.what {
        SignalKind::Stated(_, fact) | SignalKind::Replayed(_, fact) => {
            matches!(
                fact,
                Fact::Holds { .. } | Fact::Lacks { .. } | Fact::Own { kind: CONTINUATION_KIND, .. }
            )
        }
        _ => false,
    };
    for split in (0..=trace.len()).step_by(amount(3, 1)) {
        let (prefix, rest) = trace.split_at(split);
        let now = prefix.last().map(|last| last.at);
        if rest.first().is_some_and(|next| is_mid_event(next) || Some(next.at) == now) {
            continue;
        }
        let mut by_hash: BTreeMap<u128, (ViolationSequence, Vec<Signal>)> = BTreeMap::new();
        let is_extensible = |prefix: &Vec<Signal>| is_feasible(&[prefix, rest].concat(), trace);
        for prefix in mutations(prefix).into_iter().filter(is_extensible) {
            let mut checker = case.build();
            for signal in &prefix {
                checker.on_signal(signal);
            }
            let mut fold = StableHasher::NEW;
            checker.fold(&mut fold);
            checker.fold_per_node(&mut fold);
            let violations = future_violations(
                checker.fork().expect("the checker can be forked").as_mut(),
                rest,
            );
            let known =
                by_hash.entry(fold.end()).or_insert_with(|| (violations.clone(), prefix.clone()));
            assert_eq!(
                known.0,
                violations,
                "same hash:{}\nand:{}\nthen:{}",
                format_trace(&known.1),
                format_trace(&prefix),
                format_trace(rest)
            );
        }
    }
}

fn future_violations(checker: &mut dyn Checker, rest: &[Signal]) -> ViolationSequence {
    let mut violations = vec![checker.broken()];
    for signal in rest {
        checker.on_signal(signal);
        violations.push(checker.broken());
    }
    violations
}

/// Formats a trace with one line per checker event.
pub(super) fn format_trace(trace: &[Signal]) -> String {
    let line = |signal: &Signal| format!("\n  {:?} {} {:?}", signal.event, signal.at, signal.what);
    trace.iter().map(line).collect()
}

/// Duplicates each fact within its event, including in replays, and asserts that any witness passes
/// its recheck.
pub(super) fn assert_duplicates_recheck(case: &CheckCase<'_>, signals: &[Signal]) {
    let fact_of = |signal: &Signal| match signal.what {
        SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact)
            if !matches!(fact, Fact::Own { .. }) =>
        {
            Some((node, fact))
        }
        _ => None,
    };
    for twice in signals.iter().filter_map(fact_of).step_by(amount(3, 1)) {
        let duplicate =
            |signal: &Signal| vec![*signal; 1 + usize::from(fact_of(signal) == Some(twice))];
        case.results(&signals.iter().flat_map(duplicate).collect::<Vec<_>>());
    }
}
