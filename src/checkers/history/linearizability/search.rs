//! The general linearizability search: Wing and Gong's algorithm with Lowe's memoization.
//!
//! ```text
//!   configuration = the set of linearized calls + the resulting state
//!
//!     ──▶ linearize every enabled read that is legal    (no branching: the state is unchanged)
//!     ──▶ linearize forced calls                        (no branching: the model allows it)
//!     ──▶ already visited? ──yes──▶ backtrack
//!     ──▶ try each enabled call, earliest response first
//!         enabled: invoked before the earliest response of an unlinearized call
//! ```
//!
//! Sources: Wing & Gong 1993; Lowe 2017, Testing for linearizability. A configuration is stored in
//! a few words: the length of the linearized prefix in response order, one bit per linearized call
//! beyond that prefix, and the state. Bits are reused, so their number depends on peak concurrency,
//! whereas full call sets would grow with the history.
//!
//! Among calls with the same operation and result, only the one that ends first is tried. A
//! configuration also counts as visited if it differs from a visited one only by additional
//! indeterminate calls (`visited.rs`).
//!
//! Limits: the search bounds both configuration visits, including repeats, and memory, and reports
//! which limit it hit. Spare vector capacity may double the actual memory use.

use super::models::{SequentialSpec, StateId};
use crate::base::order::order_by_number;
use crate::{base::list::List, checkers::history::calls::Call};
use timeline::{BitAssignment, Timeline};
use visited::VisitedSet;

mod timeline;
mod visited;

/// The outcome of a linearization search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SearchOutcome {
    /// A valid linearization, with the object's state before each call.
    Order(Vec<(usize, StateId)>),
    /// No valid linearization exists.
    NoOrder,
    /// The search reached a limit.
    GaveUp(SearchLimit),
}

/// The resource that a search exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchLimit {
    /// The limit on visited configurations (search states).
    States,
    /// The memory budget.
    Memory,
}

/// The memory budget of a search, in 8-byte words (256 MiB).
pub(crate) const WORDS_MAX: usize = 1 << 25;

/// Searches for a linearization, visiting at most `states_max` configurations (search states). Also
/// returns the number visited.
pub(crate) fn search(
    calls: &[Call],
    object: &mut impl SequentialSpec,
    states_max: u64,
) -> (SearchOutcome, u64) {
    let mut search = Search::new(calls, object);
    let outcome = search.run(states_max, WORDS_MAX);
    (outcome, search.visits)
}

struct Search<'s, O> {
    object: &'s mut O,
    is_read_only: List<bool>,
    /// The completed calls in response order.
    by_end: List<u32>,
    /// Each call's index in `by_end`, or `u32::MAX` for indeterminate calls.
    end_indexes: List<u32>,
    /// Each call's bit in `linearized_bits`.
    bits: List<u32>,
    action_ids: List<u32>,
    /// For each distinct action, the last search round in which it was a candidate for
    /// linearization.
    last_offered: List<u64>,
    round: u64,
    timeline: Timeline,
    /// The length of the fully linearized prefix of `by_end`.
    prefix_len: u32,
    linearized_bits: List<u64>,
    is_linearized: List<bool>,
    order: List<(u32, StateId)>,
    frames: List<Frame>,
    choices: List<u32>,
    visited: VisitedSet,
    /// The number of configuration visits, including repeats.
    visits: u64,
}

/// A frame of the depth-first search stack.
struct Frame {
    state: StateId,
    prefix_len: u32,
    order_len: u32,
    next_choice: u32,
    choices_start: u32,
    choices_end: u32,
}

impl<'s, O: SequentialSpec> Search<'s, O> {
    fn new(calls: &[Call], object: &'s mut O) -> Self {
        let mut by_end: List<u32> = (0..calls.len() as u32).collect();
        by_end.retain(|&call| calls[call as usize].ended.is_some());
        order_by_number(&mut by_end, |&call| calls[call as usize].end_rank());
        let mut ends = List::filled(u32::MAX, calls.len());
        for (&call, index) in by_end.iter().zip(0..) {
            ends[call as usize] = index;
        }
        let timeline = Timeline::new(calls);
        let BitAssignment { bits, completed_words, words } = timeline.assign_bits(calls);
        let (action_ids, action_count) = assign_action_ids(calls);
        Self {
            object,
            is_read_only: calls.iter().map(|call| call.action.only_observes()).collect(),
            by_end,
            end_indexes: ends,
            bits,
            action_ids,
            last_offered: List::filled(0, action_count),
            round: 0,
            timeline,
            prefix_len: 0,
            linearized_bits: List::filled(0, words),
            is_linearized: List::filled(false, calls.len()),
            order: List::new(),
            frames: List::new(),
            choices: List::new(),
            visited: VisitedSet::new(1 + completed_words, 1 + words),
            visits: 0,
        }
    }

    fn run(&mut self, states_max: u64, words_max: usize) -> SearchOutcome {
        let mut state = self.object.initial();
        loop {
            let choices_start = self.choices.len();
            self.expand(state);
            while let Some(next) = self.linearize_forced(state, choices_start) {
                state = next;
                self.choices.truncate(choices_start);
                self.expand(state);
            }
            if self.prefix_len as usize == self.by_end.len() {
                return self.to_outcome();
            }
            self.visits += 1;
            if !self.visited.insert(self.prefix_len, state, &self.linearized_bits) {
                self.choices.truncate(choices_start);
            } else if self.visits > states_max {
                return SearchOutcome::GaveUp(SearchLimit::States);
            } else if self.memory_words() > words_max {
                return SearchOutcome::GaveUp(SearchLimit::Memory);
            }
            self.frames.push(Frame {
                state,
                prefix_len: self.prefix_len,
                order_len: self.order.len() as u32,
                next_choice: choices_start as u32,
                choices_start: choices_start as u32,
                choices_end: self.choices.len() as u32,
            });
            match self.next_branch() {
                Some(next) => state = next,
                None => return SearchOutcome::NoOrder,
            }
        }
    }

    fn to_outcome(&self) -> SearchOutcome {
        SearchOutcome::Order(
            self.order.iter().map(|&(call, state)| (call as usize, state)).collect(),
        )
    }

    /// Returns the memory used by the visited set, the stack and the model's states, in 8-byte
    /// words.
    fn memory_words(&self) -> usize {
        let stack_bytes = size_of_val(&self.frames[..]) + size_of_val(&self.choices[..]);
        self.visited.memory_words() + self.object.memory_words() + stack_bytes / size_of::<u64>()
    }

    /// Linearizes every read that may come next and is legal in `state`, and lists the updates that
    /// may come next, in response order.
    fn expand(&mut self, state: StateId) {
        let start = self.choices.len();
        let mut last = self.timeline.head();
        while let Some(call) = self.timeline.call_at(self.timeline.after(last)) {
            let is_observer = self.is_read_only[call as usize];
            if is_observer && self.object.step(state, call as usize).is_some() {
                self.linearize(call, state); // This also unlinks it from the timeline.
                continue;
            }
            if !is_observer {
                self.choices.push(call);
            }
            last = self.timeline.after(last);
        }
        let ends = &self.end_indexes;
        self.choices[start..].sort_by_key(|&call| ends[call as usize]);
        // Keep only the first call with each action.
        self.round += 1;
        let mut kept = start;
        for index in start..self.choices.len() {
            let call = self.choices[index];
            let last_offered = &mut self.last_offered[self.action_ids[call as usize] as usize];
            if *last_offered != self.round {
                *last_offered = self.round;
                self.choices[kept] = call;
                kept += 1;
            }
        }
        self.choices.truncate(kept);
    }

    /// Linearizes the first candidate call that the model says is safe to take without
    /// backtracking.
    fn linearize_forced(&mut self, state: StateId, choices_start: usize) -> Option<StateId> {
        for index in choices_start..self.choices.len() {
            let call = self.choices[index];
            if self.object.is_forced(call as usize)
                && let Some(next) = self.object.step(state, call as usize)
            {
                self.linearize(call, state);
                return Some(next);
            }
        }
        None
    }

    /// Takes the next choice, backtracking as needed. Returns `None` if the search is exhausted.
    fn next_branch(&mut self) -> Option<StateId> {
        loop {
            let frame = self.frames.last_mut()?;
            let state = frame.state;
            let prefix_len = frame.prefix_len;
            let order_len = frame.order_len;
            if frame.next_choice == frame.choices_end {
                self.choices.truncate(frame.choices_start as usize);
                self.frames.pop();
                let before = self.frames.last().map(|frame| (frame.order_len, frame.prefix_len));
                let (order_len, prefix_len) = before?;
                self.backtrack(order_len, prefix_len);
                continue;
            }
            let call = self.choices[frame.next_choice as usize];
            frame.next_choice += 1;
            let Some(next) = self.object.step(state, call as usize) else { continue };
            self.linearize(call, state);
            if !self.object.is_dead_end(call as usize, state, next) {
                return Some(next);
            }
            self.backtrack(order_len, prefix_len);
        }
    }

    fn linearize(&mut self, call: u32, state: StateId) {
        self.object.on_linearize(call as usize);
        self.timeline.remove(call);
        self.order.push((call, state));
        self.is_linearized[call as usize] = true;
        self.flip(call);
        while let Some(&next) = self.by_end.get(self.prefix_len as usize) {
            if !self.is_linearized[next as usize] {
                break;
            }
            self.flip(next);
            self.prefix_len += 1;
        }
    }

    /// Undoes linearized calls in reverse order.
    fn backtrack(&mut self, order_len: u32, prefix_len: u32) {
        while self.prefix_len > prefix_len {
            self.prefix_len -= 1;
            self.flip(self.by_end[self.prefix_len as usize]);
        }
        while self.order.len() > order_len as usize {
            let (call, _) = self.order.pop().expect("the order is not empty");
            self.flip(call);
            self.is_linearized[call as usize] = false;
            self.timeline.restore(call);
            self.object.on_backtrack(call as usize);
        }
    }

    fn flip(&mut self, call: u32) {
        let bit = self.bits[call as usize];
        self.linearized_bits[(bit / 64) as usize] ^= 1 << (bit % 64);
    }
}

/// Assigns equal ids to calls with the same operation and result. Also returns the number of ids.
fn assign_action_ids(calls: &[Call]) -> (List<u32>, usize) {
    let mut actions: List<_> = calls.iter().map(|call| call.action).collect();
    actions.sort_unstable();
    actions.dedup();
    let id_of = |call: &Call| actions.partition_point(|known| *known < call.action) as u32;
    (calls.iter().map(id_of).collect(), actions.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::time::Time,
        checkers::history::{
            calls::{Action, EventPosition, History, ObservedList, Value},
            linearizability::models::SequenceModel,
        },
    };

    /// Adds twelve overlapping calls to `history`. `change` builds each call's action from a
    /// distinct value.
    fn add_concurrent_calls(history: &mut History, change: impl Fn(&mut History, Value) -> Action) {
        let moment = |at: u64| EventPosition { rank: 0, event: at, at: Time::from_nanos(at) };
        let call = |process: u32, action, (invoked, ended)| Call {
            process,
            key: Value::NOTHING,
            action,
            invoked: moment(invoked),
            ended: Some(moment(ended)),
        };
        for number in 0..12_u32 {
            let value = Value::number(number.into()).expect("the number fits in a `Value`");
            let action = change(history, value);
            history.add(call(number, action, (number.into(), 100 + u64::from(number))));
        }
        history.rank();
    }

    /// Runs the linearizability search with at most `words_max` words of memory. Returns the
    /// outcome and the number of words used.
    fn run_with_memory_limit(
        calls: &[Call],
        object: &mut impl SequentialSpec,
        words_max: usize,
    ) -> (SearchOutcome, usize) {
        let mut search = Search::new(calls, object);
        let outcome = search.run(u64::MAX, words_max);
        (outcome, search.memory_words())
    }

    #[test]
    fn search_stops_at_its_memory_limit() {
        let mut lists = History::default();
        add_concurrent_calls(&mut lists, |history, value| match history.calls.len() {
            0 => Action::Replace(history.list([])),
            11 => Action::ReadList(ObservedList::One(history.list([value, value]))),
            _ => Action::Extend(history.list([value])),
        });
        for words_max in [500, 2_000] {
            let mut list = SequenceModel::new(&lists, &lists.calls, &[]);
            let (outcome, words) = run_with_memory_limit(&lists.calls, &mut list, words_max);
            assert_eq!(outcome, SearchOutcome::GaveUp(SearchLimit::Memory));
            assert!(
                words > words_max && words < 2 * words_max,
                "memory use must be between {words_max} words and twice that, got {words}"
            );
        }
    }
}
