//! Linearizability: every call takes effect atomically between its invocation and its response.
//!
//! ```text
//!   history ──by key──▶ calls ──drop irrelevant calls──▶ zones, if every value is unique
//!                                                    └─▶ search, otherwise
//!
//!   legal  ⇔  after dropping some indeterminate calls, the rest have a total order
//!             that respects real time and in which every response matches the model
//! ```
//!
//! Source: Herlihy & Wing 1990. Objects are checked independently, which is exact because
//! linearizability is local. Reads without a response are dropped, as are indeterminate calls whose
//! effect is never observed: removing them from a legal order leaves it legal. A set that is never
//! read in full is treated as one object per element. Other sets are split only as a shortcut to
//! violations.
//!
//! Limits: the verdict is unknown if the search exceeds its configuration limit.

mod anomaly;
pub(super) mod models;
pub(super) mod search;
pub(super) mod set_elements;
pub(super) mod witness;
pub(super) mod zones;

use self::{
    models::{Model, RegisterModel, SequenceModel, SequentialSpec, SetModel},
    search::{SearchLimit, SearchOutcome, WORDS_MAX, search},
    zones::ZoneVerdict,
};
use super::{
    HistoryVerdict, ModelConfig, Proof,
    calls::{Action, Call, History, Observed, ObservedList, Value},
};
use crate::{
    base::{list::List, order::Order as _, table::PagedMap},
    checkers::support::verdicts::{and_count, pluralize},
};

/// The name of the property.
pub const LINEARIZABLE: &str = "linearizable";

/// The linearizability verdict for one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ObjectVerdict {
    /// The object's calls are linearizable.
    Legal,
    /// The object's calls are not linearizable, as this subset shows.
    Illegal(Vec<Call>),
    /// The search reached a limit.
    GaveUp(SearchLimit),
}

/// Checks linearizability. The proof may start from a known state in the middle of the history.
pub fn linearizable(history: &History, config: &ModelConfig) -> super::PropertyResult {
    check_with_proof(history, config, witness::local_proof)
}

/// Like [`linearizable`], but the proof is self-contained and assumes nothing about earlier calls.
pub(crate) fn linearizable_from_the_start(
    history: &History,
    config: &ModelConfig,
) -> super::PropertyResult {
    check_with_proof(history, config, witness::full_proof)
}

/// The per-object limit on search states in a quick first pass, which runs before any full search.
const FIRST_PASS_STATES_MAX: u64 = 10_000;

fn check_with_proof(
    history: &History,
    config: &ModelConfig,
    proof: ProofBuilder,
) -> super::PropertyResult {
    let mut objects = split_by_object(history, config.model);
    let exercised = objects.iter().map(|calls| count_exercised(calls)).sum();
    let calls = history.calls.len();
    let count = objects.len();
    let note = pluralize(calls as u64, "call", "calls");
    let note = and_count(note, " on ", count as u64, ["object", "objects"]);
    let note = and_count(note, ", with ", exercised, ["response", "responses"]) + " to verify";
    objects.order_by_key(|calls| calls.len());
    let mut violations = Vec::new();
    let mut gave_up = None;
    for states_max in [FIRST_PASS_STATES_MAX.min(config.states_max), config.states_max] {
        let config = ModelConfig { states_max, ..config.clone() };
        gave_up = None;
        objects.retain(|calls| match check_object(history, calls, &config).0 {
            _ if states_max > FIRST_PASS_STATES_MAX && !violations.is_empty() => true,
            ObjectVerdict::Legal => false,
            ObjectVerdict::GaveUp(limit) => {
                gave_up = gave_up.or(Some((calls[0].key, limit)));
                true
            }
            ObjectVerdict::Illegal(subset) => {
                violations.push((subset.len(), calls.to_vec()));
                false
            }
        });
        if !violations.is_empty() {
            break;
        }
    }
    let ruling = match (violations.is_empty(), gave_up) {
        (false, _) => HistoryVerdict::Violated(shortest_proof(history, config, violations, proof)),
        (true, Some((key, limit))) => {
            let object = key_name(history, key);
            let limit = match limit {
                SearchLimit::States => pluralize(config.states_max, "state", "states"),
                SearchLimit::Memory => format!("{} MiB", WORDS_MAX >> 17),
            };
            HistoryVerdict::Unknown(format!(
                "the search for a linearization of {object} reached its limit of {limit}"
            ))
        }
        (true, None) if exercised == 0 => HistoryVerdict::NotExercised,
        (true, None) => HistoryVerdict::Holds,
    };
    super::PropertyResult { property: LINEARIZABLE, ruling, exercised, note }
}

type ProofBuilder = fn(&History, Vec<Call>, &ModelConfig) -> Proof;

/// Proofs are built for at most this many objects, stopping early at one of `SHORT_PROOF` calls or
/// fewer.
const PROOFS_MAX: usize = 4;
const SHORT_PROOF: usize = 2;

/// Returns the shortest proof among the violating objects.
fn shortest_proof(
    history: &History,
    config: &ModelConfig,
    mut violations: Vec<(usize, Vec<Call>)>,
    prove: ProofBuilder,
) -> Proof {
    violations.order_by_key(|(subset_len, calls)| (*subset_len, calls.len()));
    let mut shortest: Option<Proof> = None;
    let size = |proof: &Proof| proof.calls.len() + proof.context.len();
    for (_, calls) in violations.into_iter().take(PROOFS_MAX) {
        let proof = prove(history, calls, config);
        if shortest.as_ref().is_none_or(|best| size(&proof) < size(best)) {
            shortest = Some(proof);
        }
        if shortest.as_ref().is_some_and(|best| size(best) <= SHORT_PROOF) {
            break;
        }
    }
    shortest.expect("there is at least one violation")
}

/// Formats a key for messages.
pub(super) fn key_name(history: &History, key: Value) -> String {
    match key {
        Value::NOTHING => "the object".to_owned(),
        key => format!("key {}", history.names.text(key)),
    }
}

/// Groups the calls by object, in invocation order.
fn split_by_object(history: &History, model: Model) -> Vec<List<Call>> {
    let reads_entire_set = |call: &Call| matches!(call.action, Action::ReadSet(_));
    let by_element = model == Model::Set && !history.calls.iter().any(reads_entire_set);
    let object_key = |call: &Call| match call.action {
        Action::Add(value) | Action::Remove(value) | Action::Contains(value, _) if by_element => {
            (call.key, value)
        }
        _ => (call.key, Value::NOTHING),
    };
    let mut objects: PagedMap<_, List<Call>> = PagedMap::new();
    history.calls.iter().for_each(|call| objects.entry_or_default(object_key(call)).push(*call));
    objects.into_values().collect()
}

/// Counts the responses that could have been wrong: those that reveal state and arrive after some
/// mutation was invoked.
fn count_exercised(calls: &[Call]) -> u64 {
    let changes = |call: &&Call| !call.action.only_observes();
    let first_change = calls.iter().filter(changes).map(|call| call.invoked.rank).min();
    let Some(first_change) = first_change else { return 0 };
    let is_checkable = |call: &&Call| {
        let blind = matches!(
            call.action,
            Action::Write(_)
                | Action::Replace(_)
                | Action::Extend(_)
                | Action::Add(_)
                | Action::Remove(_)
                | Action::Enqueue(_)
                | Action::Push(_)
        );
        !blind && call.ended.is_some_and(|ended| ended.rank > first_change)
    };
    calls.iter().filter(is_checkable).count() as u64
}

/// Checks one object's calls for linearizability. Also returns the number of search states visited.
pub(super) fn check_object(
    history: &History,
    calls: &[Call],
    config: &ModelConfig,
) -> (ObjectVerdict, u64) {
    // The zone check handles irrelevant calls itself, unless they write a value twice.
    if let Some(verdict) = check_by_zones(calls, config) {
        return (verdict, 0);
    }
    let calls = relevant_calls(history, calls);
    if let Some(verdict) = check_by_zones(&calls, config) {
        return (verdict, 0);
    }
    if let Some(subset) = find_excess_removal(&calls, &config.initial) {
        return (ObjectVerdict::Illegal(subset), 0);
    }
    if let Some(read) = calls.iter().find(|call| set_elements::has_duplicate_element(history, call))
    {
        return (ObjectVerdict::Illegal(vec![*read]), 0);
    }
    let (subset, visited) = set_elements::find_element_violation(history, &calls, config);
    if let Some(subset) = subset {
        return (ObjectVerdict::Illegal(subset), visited);
    }
    let result = find_linearization(history, &calls, config, None);
    let verdict = match result.outcome {
        SearchOutcome::Order(_) => ObjectVerdict::Legal,
        SearchOutcome::NoOrder => ObjectVerdict::Illegal(calls),
        SearchOutcome::GaveUp(limit) => ObjectVerdict::GaveUp(limit),
    };
    (verdict, visited + result.visited)
}

/// Runs the O(n log n) test for registers with unique writes, if it applies.
fn check_by_zones(calls: &[Call], config: &ModelConfig) -> Option<ObjectVerdict> {
    if !matches!(config.model, Model::Register | Model::CasRegister) {
        return None;
    }
    match zones::check_zones(calls, config.initial_value()) {
        ZoneVerdict::Legal => Some(ObjectVerdict::Legal),
        ZoneVerdict::Illegal(subset) => {
            Some(ObjectVerdict::Illegal(subset.into_iter().map(|index| calls[index]).collect()))
        }
        ZoneVerdict::NotUnique => None,
    }
}

/// Finds a value removed from a queue or stack more often than it was inserted, and returns the
/// calls on it. These alone prove that the history is not linearizable.
fn find_excess_removal(calls: &[Call], initial: &[Value]) -> Option<Vec<Call>> {
    let of_value = |call: &Call| match call.action {
        Action::Enqueue(value) | Action::Push(value) => Some((value, 1)),
        Action::Dequeue(Observed::One(value)) | Action::Pop(Observed::One(value)) => {
            (value != Value::NOTHING).then_some((value, -1))
        }
        _ => None,
    };
    let mut moves: Vec<(Value, i64)> = calls.iter().filter_map(of_value).collect();
    moves.extend(initial.iter().map(|&value| (value, 1)));
    moves.order();
    let mut by_value = moves.chunk_by(|one, other| one.0 == other.0);
    let value = by_value.find(|moves| moves.iter().map(|one| one.1).sum::<i64>() < 0)?[0].0;
    let is_for_value =
        |call: &&Call| of_value(call).is_some_and(|(call_value, _)| call_value == value);
    Some(calls.iter().filter(is_for_value).copied().collect())
}

/// The result of searching for a linearization of one object.
pub(super) struct LinearizationResult {
    pub(super) outcome: SearchOutcome,
    /// The number of search states visited.
    pub(super) visited: u64,
    /// The state that the `observer` call sees in the order found.
    pub(super) observed_state: Vec<Value>,
}

/// Searches for a linearization of the calls on one object.
pub(super) fn find_linearization(
    history: &History,
    calls: &[Call],
    config: &ModelConfig,
    observer: Option<usize>,
) -> LinearizationResult {
    let initial = &config.initial;
    let request = SearchRequest { calls, states_max: config.states_max, observer };
    match config.model {
        Model::Register | Model::CasRegister | Model::Mutex => {
            request.run(RegisterModel::new(calls, config.initial_value()))
        }
        Model::KvAppend | Model::Queue | Model::Stack => {
            request.run(SequenceModel::new(history, calls, initial))
        }
        Model::Set => request.run(SetModel::new(history, calls, initial)),
    }
}

struct SearchRequest<'c> {
    calls: &'c [Call],
    states_max: u64,
    observer: Option<usize>,
}

impl SearchRequest<'_> {
    fn run(&self, mut object: impl SequentialSpec) -> LinearizationResult {
        let (outcome, visited) = search(self.calls, &mut object, self.states_max);
        let observed_state = match (&outcome, self.observer) {
            (SearchOutcome::Order(order), Some(observer)) => {
                let at = order.iter().find(|(call, _)| *call == observer);
                at.map_or_else(Vec::new, |(_, state)| object.observed_values(*state))
            }
            _ => Vec::new(),
        };
        LinearizationResult { outcome, visited, observed_state }
    }
}

/// Drops irrelevant calls: reads without a response, and indeterminate calls whose effect is never
/// observed.
pub(super) fn relevant_calls(history: &History, calls: &[Call]) -> Vec<Call> {
    let is_informative = |call: &&Call| call.ended.is_some() || !call.action.only_observes();
    let mut calls: Vec<Call> = calls.iter().filter(is_informative).copied().collect();
    // One round suffices unless a compare-and-set is indeterminate.
    for _ in 0..ROUNDS_MAX {
        let Some(observed) = observed_values(history, &calls) else { break };
        let before = calls.len();
        let is_seen = |value: &Value| observed.binary_search(value).is_ok();
        calls.retain(|call| call.ended.is_some() || can_matter(history, call.action, is_seen));
        if calls.len() == before {
            break;
        }
    }
    calls
}

const ROUNDS_MAX: usize = 8;

/// Returns whether an indeterminate call could affect any observed value.
fn can_matter(history: &History, action: Action, is_seen: impl Fn(&Value) -> bool) -> bool {
    match action {
        Action::Write(value)
        | Action::Cas { new: value, .. }
        | Action::Add(value)
        | Action::Enqueue(value)
        | Action::Push(value) => is_seen(&value),
        Action::Replace(list) | Action::Extend(list) => {
            history.elements_of(list).iter().all(is_seen)
        }
        _ => true,
    }
}

/// Returns the sorted values that calls observed, or `None` if any value may have been observed.
fn observed_values(history: &History, calls: &[Call]) -> Option<List<Value>> {
    let mut observed = List::new();
    for call in calls {
        let has_ended = call.ended.is_some();
        match call.action {
            Action::Mismatch { .. } => return None,
            Action::Dequeue(Observed::Anything) | Action::Pop(Observed::Anything) if has_ended => {
                return None;
            }
            Action::Read(Observed::One(value))
            | Action::Cas { expected: value, .. }
            | Action::Contains(value, true)
            | Action::Dequeue(Observed::One(value))
            | Action::Pop(Observed::One(value)) => observed.push(value),
            Action::ReadList(ObservedList::One(list))
            | Action::ReadSet(ObservedList::One(list)) => {
                observed.extend(history.elements_of(list));
            }
            _ => {}
        }
    }
    observed.order();
    observed.dedup();
    Some(observed)
}
