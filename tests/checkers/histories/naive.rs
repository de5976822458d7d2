//! The definitions, implemented by trying every order, independently of the checkers.
//!
//! ```text
//!   Op { process, invoked, ended, what } ──legal?──▶ every order of every subset of the open calls
//!                                        └─history()──▶ what the judges read
//! ```
//!
//! Times are plain numbers, all distinct unless a test needs ties.

use splitbrain::{
    base::time::Time,
    checkers::history::{
        Model, ModelConfig,
        calls::{Action, Call, EventPosition, History, Observed, ObservedList, Value},
    },
};
use std::collections::BTreeSet;

/// One call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Op {
    pub(crate) process: u32,
    pub(crate) invoked: u64,
    pub(crate) ended: Option<u64>,
    pub(crate) what: OpKind,
}

/// An operation and its result; `None` is `null`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OpKind {
    Read(Option<i64>),
    Write(i64),
    Cas(Option<i64>, i64),
    Mismatch(Option<i64>),
    ReadList(Vec<i64>),
    Replace(Vec<i64>),
    Append(i64),
    Add(i64),
    Remove(i64),
    Contains(i64, bool),
    ReadSet(Vec<i64>),
    Enqueue(i64),
    /// The outer `None` means that the outcome is unknown.
    Dequeue(Option<Option<i64>>),
    Push(i64),
    Pop(Option<Option<i64>>),
    Acquire,
    Release,
}

impl OpKind {
    /// The same call with an unknown outcome.
    pub(crate) fn indeterminate(&self) -> Self {
        match self {
            Self::Dequeue(_) => Self::Dequeue(None),
            Self::Pop(_) => Self::Pop(None),
            other => other.clone(),
        }
    }

    /// Whether the call leaves the state unchanged.
    pub(crate) fn is_observer(&self) -> bool {
        matches!(
            self,
            Self::Read(_)
                | Self::Mismatch(_)
                | Self::ReadList(_)
                | Self::Contains(..)
                | Self::ReadSet(_)
                | Self::Dequeue(Some(None))
                | Self::Pop(Some(None))
        )
    }
}

/// The state of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
struct State {
    value: Option<i64>,
    list: Vec<i64>,
}

/// Applies a call to the sequential model. Returns the new state, or `None` if the call's recorded
/// result is impossible.
fn step(state: &State, kind: &OpKind) -> Option<State> {
    let mut next = state.clone();
    let right = match kind {
        OpKind::Read(seen) => state.value == *seen,
        OpKind::Write(value) => {
            next.value = Some(*value);
            true
        }
        OpKind::Cas(expected, new) => {
            next.value = Some(*new);
            state.value == *expected
        }
        OpKind::Mismatch(expected) => state.value != *expected,
        OpKind::ReadList(seen) => state.list == *seen,
        OpKind::Replace(list) => {
            next.list.clone_from(list);
            true
        }
        OpKind::Append(value) | OpKind::Enqueue(value) | OpKind::Push(value) => {
            next.list.push(*value);
            true
        }
        OpKind::Add(value) => {
            next.list.retain(|known| known != value);
            next.list.push(*value);
            true
        }
        OpKind::Remove(value) => {
            next.list.retain(|known| known != value);
            true
        }
        OpKind::Contains(value, found) => state.list.contains(value) == *found,
        OpKind::ReadSet(seen) => {
            let set = |list: &[i64]| list.iter().copied().collect::<BTreeSet<_>>();
            set(&state.list) == set(seen)
        }
        OpKind::Dequeue(seen) => {
            let out = (!next.list.is_empty()).then(|| next.list.remove(0));
            seen.is_none_or(|seen| seen == out)
        }
        OpKind::Pop(seen) => {
            let out = next.list.pop();
            seen.is_none_or(|seen| seen == out)
        }
        OpKind::Acquire => next.value.replace(1).is_none(),
        OpKind::Release => next.value.take().is_some(),
    };
    right.then_some(next)
}

/// Decides linearizability by brute force, trying every order of the completed calls and any subset
/// of the pending ones that respects real time.
pub(crate) fn is_linearizable(ops: &[Op]) -> bool {
    has_legal_completion(&State { value: None, list: Vec::new() }, ops, &mut vec![false; ops.len()])
}

/// Whether the calls that are not yet `placed` can be linearized, starting from `state`.
fn has_legal_completion(state: &State, ops: &[Op], placed: &mut [bool]) -> bool {
    if (0..ops.len()).all(|op| placed[op] || ops[op].ended.is_none()) {
        return true;
    }
    for next in 0..ops.len() {
        let comes_too_early = |other: usize| {
            !placed[other] && ops[other].ended.is_some_and(|ended| ended < ops[next].invoked)
        };
        if placed[next] || (0..ops.len()).any(comes_too_early) {
            continue;
        }
        if let Some(after) = step(state, &ops[next].what) {
            placed[next] = true;
            let found = has_legal_completion(&after, ops, placed);
            placed[next] = false;
            if found {
                return true;
            }
        }
    }
    false
}

/// Returns the checker configuration for an initially empty object of this model.
pub(crate) fn rules(model: Model) -> ModelConfig {
    ModelConfig::of(model)
}

/// Converts test operations to the checkers' `History`. Pending calls get an unknown result.
pub(crate) fn history(ops: &[Op]) -> History {
    let mut history = History::default();
    for op in ops {
        let what = if op.ended.is_some() { op.what.clone() } else { op.what.indeterminate() };
        let action = to_action(&mut history, &what);
        let moment = |at: u64| EventPosition { rank: 0, event: at, at: Time::from_nanos(at) };
        history.add(Call {
            process: op.process,
            key: Value::NOTHING,
            action,
            invoked: moment(op.invoked),
            ended: op.ended.map(moment),
        });
    }
    history.calls.sort_by_key(|call| call.invoked.event);
    history.rank();
    history
}

pub(crate) fn value(number: i64) -> Value {
    Value::number(number).expect("the number fits in a `Value`")
}

fn to_action(history: &mut History, kind: &OpKind) -> Action {
    let maybe = |number: &Option<i64>| number.map_or(Value::NOTHING, value);
    let seen = |seen: &Option<Option<i64>>| {
        seen.as_ref().map_or(Observed::Anything, |number| Observed::One(maybe(number)))
    };
    let mut list = |numbers: &[i64]| history.list(numbers.iter().map(|number| value(*number)));
    match kind {
        OpKind::Read(number) => Action::Read(Observed::One(maybe(number))),
        OpKind::Write(number) => Action::Write(value(*number)),
        OpKind::Cas(expected, new) => Action::Cas { expected: maybe(expected), new: value(*new) },
        OpKind::Mismatch(expected) => Action::Mismatch { expected: maybe(expected) },
        OpKind::ReadList(numbers) => Action::ReadList(ObservedList::One(list(numbers))),
        OpKind::Replace(numbers) => Action::Replace(list(numbers)),
        OpKind::Append(number) => Action::Extend(list(&[*number])),
        OpKind::Add(number) => Action::Add(value(*number)),
        OpKind::Remove(number) => Action::Remove(value(*number)),
        OpKind::Contains(number, found) => Action::Contains(value(*number), *found),
        OpKind::ReadSet(numbers) => Action::ReadSet(ObservedList::One(list(numbers))),
        OpKind::Enqueue(number) => Action::Enqueue(value(*number)),
        OpKind::Dequeue(number) => Action::Dequeue(seen(number)),
        OpKind::Push(number) => Action::Push(value(*number)),
        OpKind::Pop(number) => Action::Pop(seen(number)),
        OpKind::Acquire => Action::Acquire,
        OpKind::Release => Action::Release,
    }
}

/// Finds the test operation that corresponds to a checker's `call`, by its invocation time.
pub(crate) fn op_of<'o>(ops: &'o [Op], call: &Call) -> &'o Op {
    ops.iter().find(|op| op.invoked == call.invoked.event).expect("the call is in the history")
}

// Sessions.

/// Whether some version order satisfies the session guarantee `SESSIONS[guarantee]`.
///
/// For monotonic writes and writes-follow-reads, non-monotonic reads are ignored: the guarantee is
/// violated only if an ordering that it requires lies on a cycle.
pub(crate) fn satisfies_guarantee(ops: &[Op], guarantee: usize) -> bool {
    let mut versions: Vec<Option<i64>> = Vec::new();
    for op in ops {
        versions.extend(observed(op));
        versions.extend(written_value(op));
    }
    versions.retain(Option::is_some);
    versions.sort_unstable();
    versions.dedup();
    if guarantee >= 2 {
        return !is_part_of_a_cycle(ops, guarantee, &versions);
    }
    let mut is_satisfied = false;
    permute(&mut versions, 0, &mut |order| {
        is_satisfied = is_satisfied || order_satisfies(ops, guarantee, order);
    });
    is_satisfied
}

/// A version, and one that is newer.
type Step = (Option<i64>, Option<i64>);

/// Whether an ordering of two versions that the session guarantee requires lies on a cycle in the
/// graph of known orderings.
fn is_part_of_a_cycle(ops: &[Op], guarantee: usize, versions: &[Option<i64>]) -> bool {
    let mut known: BTreeSet<Step> = versions.iter().map(|version| (None, *version)).collect();
    for op in ops {
        if let OpKind::Cas(expected, new) = op.what {
            known.insert((expected, Some(new)));
        }
    }
    let (mut in_time, mut seen, mut demanded) = (Vec::new(), Vec::new(), Vec::new());
    for (one, other) in ops.iter().flat_map(|one| ops.iter().map(move |other| (one, other))) {
        if one.ended.is_none_or(|ended| ended >= other.invoked) {
            continue;
        }
        in_time.extend(written_value(one).zip(written_value(other)));
        if one.process == other.process {
            seen.extend(observed(one).zip(observed(other)));
            let own = if guarantee == 2 { written_value(one) } else { observed(one) };
            demanded.extend(own.zip(written_value(other)));
        }
    }
    let all = known.iter().chain(&in_time).chain(&seen).copied();
    let newer = transitive_closure(all.collect());
    let forward = seen.into_iter().filter(|&(from, to)| from == to || !newer.contains(&(to, from)));
    known.extend(forward);
    known.extend(demanded.iter().copied());
    let newer = transitive_closure(known);
    demanded.iter().any(|&(from, to)| from == to || newer.contains(&(to, from)))
}

fn transitive_closure(mut steps: BTreeSet<Step>) -> BTreeSet<Step> {
    loop {
        let before = steps.len();
        for (from, to) in steps.clone() {
            let next: Vec<_> = steps.iter().filter(|step| step.0 == to).map(|s| s.1).collect();
            steps.extend(next.into_iter().map(|to| (from, to)));
        }
        if steps.len() == before {
            return steps;
        }
    }
}

fn permute(items: &mut Vec<Option<i64>>, from: usize, visit: &mut impl FnMut(&[Option<i64>])) {
    if from == items.len() {
        return visit(items);
    }
    for place in from..items.len() {
        items.swap(from, place);
        permute(items, from + 1, visit);
        items.swap(from, place);
    }
}

/// Returns the register value that a completed read or compare-and-set observed.
fn observed(op: &Op) -> Option<Option<i64>> {
    match op.what {
        OpKind::Read(seen) if op.ended.is_some() => Some(seen),
        OpKind::Cas(expected, _) if op.ended.is_some() => Some(expected),
        _ => None,
    }
}

fn written_value(op: &Op) -> Option<Option<i64>> {
    match op.what {
        OpKind::Write(value) | OpKind::Cas(_, value) => Some(Some(value)),
        _ => None,
    }
}

/// Whether the version order `order` satisfies the session guarantee `SESSIONS[guarantee]`.
fn order_satisfies(ops: &[Op], guarantee: usize, order: &[Option<i64>]) -> bool {
    // The initial version comes before all others.
    let place = |version: Option<i64>| order.iter().position(|known| *known == version);
    let not_after = |one: Option<i64>, other: Option<i64>| place(one) <= place(other);
    let before = |one: Option<i64>, other: Option<i64>| place(one) < place(other);
    let mut right = ops.iter().all(|op| match op.what {
        OpKind::Cas(expected, new) => expected == Some(new) || before(expected, Some(new)),
        _ => true,
    });
    for (one, other) in ops.iter().flat_map(|one| ops.iter().map(move |other| (one, other))) {
        if one.ended.is_none_or(|ended| ended >= other.invoked) {
            continue;
        }
        let in_session = one.process == other.process;
        let pair = |from: Option<Option<i64>>, to: Option<Option<i64>>| from.zip(to);
        if let Some((from, to)) = pair(written_value(one), written_value(other)) {
            right &= before(from, to);
        }
        if let Some((from, to)) = pair(observed(one), observed(other)) {
            right &= !(guarantee == 1 && in_session) || not_after(from, to);
        }
        if let Some((from, to)) = pair(written_value(one), observed(other)) {
            right &= !(guarantee == 0 && in_session) || not_after(from, to);
        }
    }
    right
}

/// Whether a list-append history satisfies the session guarantee `SESSIONS[guarantee]`, checked
/// directly against its definition.
pub(crate) fn list_satisfies_guarantee(ops: &[Op], guarantee: usize) -> bool {
    let read = |op: &Op| match &op.what {
        OpKind::ReadList(list) if op.ended.is_some() => Some(list.clone()),
        _ => None,
    };
    let appended = |op: &Op| match op.what {
        OpKind::Append(value) => Some(value),
        _ => None,
    };
    let seen_after = |first: &[i64], later: i64| {
        ops.iter().filter_map(read).all(|list| {
            let place = list.iter().position(|element| *element == later);
            place.is_none_or(|place| first.iter().all(|element| list[..place].contains(element)))
        })
    };
    let pairs = ops.iter().flat_map(|one| ops.iter().map(move |other| (one, other)));
    pairs
        .filter(|(one, other)| {
            one.process == other.process && one.ended.is_some_and(|ended| ended < other.invoked)
        })
        .all(|(one, other)| match guarantee {
            0 => appended(one).zip(read(other)).is_none_or(|(own, list)| list.contains(&own)),
            1 => read(one).zip(read(other)).is_none_or(|(one, other)| other.starts_with(&one)),
            2 => appended(one)
                .zip(appended(other))
                .is_none_or(|(one, other)| seen_after(&[one], other)),
            _ => read(one).zip(appended(other)).is_none_or(|(list, own)| seen_after(&list, own)),
        })
}

// Staleness.

/// Whether some read completed before the write of its value began. Written values must be unique.
pub(crate) fn reads_the_future(ops: &[Op]) -> bool {
    ops.iter().any(|read| {
        let (Some(seen), Some(ended)) = (observed(read), read.ended) else { return false };
        ops.iter().any(|write| written_value(write) == Some(seen) && ended < write.invoked)
    })
}

/// Returns the maximum staleness of any read, in versions and in time. Written values must be
/// unique.
pub(crate) fn worst_lag(ops: &[Op]) -> (u64, u64) {
    let mut worst = (0, 0);
    for read in ops {
        let Some(seen) = observed(read).filter(|_| read.ended.is_some()) else { continue };
        let knows = |op: &&Op| {
            op.ended.is_some() && (written_value(op) == Some(seen) || observed(op) == Some(seen))
        };
        let in_place = ops.iter().filter(knows).filter_map(|op| op.ended).min();
        let newer = ops.iter().filter(|write| {
            let began_later = seen.is_none() || in_place.is_some_and(|since| since < write.invoked);
            written_value(write).is_some()
                && began_later
                && write.ended.is_some_and(|ended| ended < read.invoked)
        });
        let ends: Vec<u64> = newer.filter_map(|write| write.ended).collect();
        let since = ends.iter().min().map_or(0, |first| read.invoked - first);
        worst = (worst.0.max(ends.len() as u64), worst.1.max(since));
    }
    worst
}
