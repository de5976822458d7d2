//! The model for sets.
//!
//! ```text
//!   add 3   {1} ──▶ {1,3}     remove 1   {1,3} ──▶ {3}     contains 1→false   read→[3]
//! ```
//!
//! The state is an interned subset of the elements in the history. Adding a present element or
//! removing an absent one is a legal no-op. The order of a read's result is ignored, and duplicates
//! are rejected before the search. As with registers, a transition is a dead end if an element's
//! previous membership is still needed and cannot be restored.

use super::{SequentialSpec, StateId};
use crate::checkers::history::{
    calls::{Action, Call, History, ObservedList, Value},
    linearizability::models::set_trie::{EMPTY_SET, SetId, SetTrie},
};

/// A set and the calls on it.
#[derive(Clone, Debug)]
pub(crate) struct SetModel {
    subsets: SetTrie,
    elements: Vec<Value>,
    steps: Vec<SetOp>,
    is_completed: Vec<bool>,
    initial: SetId,
    /// Per element, indexed by `[absent, present]`: the number of unlinearized completed calls that
    /// need that state. `writers` counts the calls that can produce it.
    needed: Vec<[u32; 2]>,
    writers: Vec<[u32; 2]>,
}

#[derive(Clone, Copy, Debug)]
enum SetOp {
    Add(u32),
    Remove(u32),
    Contains(u32, bool),
    ReadAny,
    Read(SetId),
}

impl SetModel {
    /// Builds the model for `calls`, starting from `initial`.
    pub(crate) fn new(history: &History, calls: &[Call], initial: &[Value]) -> Self {
        let mut elements = initial.to_vec();
        for call in calls {
            match call.action {
                Action::Add(value) | Action::Remove(value) | Action::Contains(value, _) => {
                    elements.push(value);
                }
                Action::ReadSet(ObservedList::One(list)) => {
                    elements.extend(history.elements_of(list));
                }
                Action::ReadSet(ObservedList::Anything) => {}
                other => unreachable!("{other:?} is not a set operation"),
            }
        }
        elements.sort_unstable();
        elements.dedup();
        let mut subsets = SetTrie::new(elements.len());
        let index_of = |value: Value| elements.partition_point(|&known| known < value) as u32;
        let mut subset = |values: &[Value]| {
            values.iter().fold(EMPTY_SET, |set, value| subsets.with(set, index_of(*value)))
        };
        let initial = subset(initial);
        let step = |call: &Call| match call.action {
            Action::Add(value) => SetOp::Add(index_of(value)),
            Action::Remove(value) => SetOp::Remove(index_of(value)),
            Action::Contains(value, found) => SetOp::Contains(index_of(value), found),
            Action::ReadSet(ObservedList::One(list)) => {
                SetOp::Read(subset(history.elements_of(list)))
            }
            _ => SetOp::ReadAny,
        };
        let steps: Vec<SetOp> = calls.iter().map(step).collect();
        let counts = vec![[0; 2]; elements.len()];
        let is_completed = calls.iter().map(|call| call.ended.is_some()).collect();
        let needed = counts.clone();
        let writers = counts;
        let mut model = Self { subsets, elements, steps, is_completed, initial, needed, writers };
        (0..calls.len()).for_each(|call| model.recount(call, 1));
        model
    }

    fn recount(&mut self, call: usize, delta: i32) {
        let change = |count: &mut u32| {
            *count = count.checked_add_signed(delta).expect("counts never go negative");
        };
        match self.steps[call] {
            SetOp::Add(element) => change(&mut self.writers[element as usize][1]),
            SetOp::Remove(element) => change(&mut self.writers[element as usize][0]),
            _ if !self.is_completed[call] => {}
            SetOp::Contains(element, found) => {
                change(&mut self.needed[element as usize][usize::from(found)]);
            }
            SetOp::Read(seen) => {
                for (needed, element) in self.needed.iter_mut().zip(0..) {
                    change(&mut needed[usize::from(self.subsets.contains(seen, element))]);
                }
            }
            SetOp::ReadAny => {}
        }
    }
}

impl SequentialSpec for SetModel {
    fn initial(&self) -> StateId {
        self.initial
    }

    fn step(&mut self, state: StateId, call: usize) -> Option<StateId> {
        match self.steps[call] {
            SetOp::Add(element) => Some(self.subsets.with(state, element)),
            SetOp::Remove(element) => Some(self.subsets.without(state, element)),
            SetOp::Contains(element, found) => {
                (self.subsets.contains(state, element) == found).then_some(state)
            }
            SetOp::ReadAny => Some(state),
            SetOp::Read(seen) => (seen == state).then_some(state),
        }
    }

    fn on_linearize(&mut self, call: usize) {
        self.recount(call, -1);
    }

    fn on_backtrack(&mut self, call: usize) {
        self.recount(call, 1);
    }

    fn is_dead_end(&self, call: usize, from: StateId, to: StateId) -> bool {
        let (element, before) = match self.steps[call] {
            SetOp::Add(element) => (element as usize, 0),
            SetOp::Remove(element) => (element as usize, 1),
            _ => return false,
        };
        from != to && self.needed[element][before] > 0 && self.writers[element][before] == 0
    }

    fn observed_values(&self, state: StateId) -> Vec<Value> {
        let has = |element: &u32| self.subsets.contains(state, *element);
        let present = (0..self.elements.len() as u32).filter(has);
        present.map(|element| self.elements[element as usize]).collect()
    }

    fn memory_words(&self) -> usize {
        self.subsets.memory_words()
    }
}
