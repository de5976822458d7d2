//! Per-element checks for sets: a linearizable set history is also linearizable for each element.
//!
//! ```text
//!   add 1 · remove 2 · read→[1,3]          1:  add · contains→true
//!                                   ──▶    2:  remove · contains→false
//!                                          3:  contains→true            never added: illegal
//! ```
//!
//! Projecting a history onto one element gives a one-bit history, which takes near-linear time to
//! check. If any projection is illegal, so is the full history. The converse does not hold, because
//! reads of the entire set link the elements, so a full search must follow. Horn & Kroening 2015
//! partition histories where that is exact. Here it is a shortcut to common violations, which the
//! full search finds only after exhausting all orders.
//!
//! Limits: histories with very many reads of large sets are not split.

use super::{find_linearization, relevant_calls, search::SearchOutcome};
use crate::base::order::{Order as _, order_by_number};
use crate::checkers::history::{
    ModelConfig,
    calls::{Action, Call, History, ObservedList, Value},
};

/// The maximum total number of reads after each read of the whole set is split by element.
const CALLS_MAX: usize = 1 << 21;

/// Returns calls that are not linearizable because of one element, if any, and the number of
/// configurations visited.
pub(crate) fn find_element_violation(
    history: &History,
    calls: &[Call],
    rules: &ModelConfig,
) -> (Option<Vec<Call>>, u64) {
    let elements = distinct_elements(history, calls, &rules.initial);
    let reads = calls.iter().filter(|call| matches!(call.action, Action::ReadSet(_))).count();
    let mut visited = 0;
    if reads == 0 || reads.saturating_mul(elements.len()) > CALLS_MAX {
        return (None, visited);
    }
    let (by_element, reads) = split(history, calls);
    for element in elements {
        let from = by_element.partition_point(|(call_element, _)| *call_element < element);
        let element_calls =
            by_element[from..].iter().take_while(|(call_element, _)| *call_element == element);
        let mut projection: Vec<Call> = element_calls.map(|(_, call)| *call).collect();
        projection.extend(reads.iter().map(|(call, seen)| Call {
            action: Action::Contains(element, seen.binary_search(&element).is_ok()),
            ..**call
        }));
        order_by_number(&mut projection, |call| call.invoked.rank);
        let initial =
            rules.initial.iter().filter(|&&present| present == element).copied().collect();
        let result = find_linearization(
            history,
            &relevant_calls(history, &projection),
            &ModelConfig { initial, ..rules.clone() },
            None,
        );
        visited += result.visited;
        if result.outcome == SearchOutcome::NoOrder {
            return (Some(violating_calls(history, calls, element, rules)), visited);
        }
    }
    (None, visited)
}

/// Returns whether a set read contains a duplicate element.
pub(crate) fn has_duplicate_element(history: &History, read: &Call) -> bool {
    let Action::ReadSet(ObservedList::One(list)) = read.action else { return false };
    let mut seen = history.elements_of(list).to_vec();
    seen.sort_unstable();
    read.ended.is_some() && seen.windows(2).any(|two| two[0] == two[1])
}

/// Returns the distinct elements of the calls and the initial state.
fn distinct_elements(history: &History, calls: &[Call], initial: &[Value]) -> Vec<Value> {
    let mut elements = initial.to_vec();
    for call in calls {
        match call.action {
            Action::ReadSet(ObservedList::One(list)) => elements.extend(history.elements_of(list)),
            action => elements.extend(element_of(action)),
        }
    }
    elements.sort_unstable();
    elements.dedup();
    elements
}

fn element_of(action: Action) -> Option<Value> {
    match action {
        Action::Add(value) | Action::Remove(value) | Action::Contains(value, _) => Some(value),
        _ => None,
    }
}

/// Single-element calls sorted by element, and full reads with their sorted results.
type SplitCalls<'c> = (Vec<(Value, Call)>, Vec<(&'c Call, Vec<Value>)>);

fn split<'c>(history: &History, calls: &'c [Call]) -> SplitCalls<'c> {
    let single_element = calls.iter().filter_map(|call| Some((element_of(call.action)?, *call)));
    let mut by_element: Vec<(Value, Call)> = single_element.collect();
    by_element.order_by_key(|(element, _)| *element);
    let reads = calls.iter().filter_map(|call| match call.action {
        Action::ReadSet(ObservedList::One(list)) => {
            let mut seen = history.elements_of(list).to_vec();
            seen.sort_unstable();
            Some((call, seen))
        }
        _ => None,
    });
    (by_element, reads.collect())
}

/// Returns the calls on `element` if they alone are illegal, and otherwise all calls. A full read
/// without the other elements' writes would be illegal for the wrong reason.
fn violating_calls(
    history: &History,
    calls: &[Call],
    element: Value,
    rules: &ModelConfig,
) -> Vec<Call> {
    let element_calls = calls.iter().filter(|call| element_of(call.action) == Some(element));
    let element_calls = relevant_calls(history, &element_calls.copied().collect::<Vec<_>>());
    match find_linearization(history, &element_calls, rules, None).outcome {
        SearchOutcome::NoOrder => element_calls,
        SearchOutcome::Order(_) | SearchOutcome::GaveUp(_) => calls.to_vec(),
    }
}
