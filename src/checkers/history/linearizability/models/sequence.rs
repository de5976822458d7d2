//! The model for lists, queues and stacks.
//!
//! ```text
//!   append 3   [1,2] ──▶ [1,2,3]      enqueue 3  [1,2] ──▶ [1,2,3]     push 3  [1,2] ──▶ [1,2,3]
//!   read→[1,2] [1,2] ──▶ [1,2]        dequeue→1  [1,2] ──▶ [2]         pop→2   [1,2] ──▶ [1]
//! ```
//!
//! The state is an interned sequence. Three rules prune the search:
//!
//! - If lists only grow, every state before the longest read must be a prefix of it.
//! - If values are unique, a legal removal can be linearized immediately, since no other call can
//!   affect that value.
//! - With unique values, an insertion is a dead end if it leaves a value blocked by one that is
//!   removed strictly later or never. In a queue the new value is blocked; in a stack, those below
//!   it.

use super::{SequentialSpec, StateId};
use crate::checkers::history::{
    calls::{Action, Call, History, ListRef, Observed, ObservedList, Value},
    linearizability::models::sequence_trie::{EMPTY, SequenceId, SequenceTrie},
};

/// A sequence and the calls on it.
#[derive(Clone, Debug)]
pub(crate) struct SequenceModel<'h> {
    history: &'h History,
    sequences: SequenceTrie,
    steps: Vec<SequenceOp>,
    initial: SequenceId,
    /// Lists with this id or higher are not a prefix of any read. No call can distinguish them, so
    /// they share one state, and the search visits subsets of concurrent appends, not permutations.
    first_unread: SequenceId,
    longest: Option<LongestRead>,
    removals: Option<Removals>,
    is_queue: bool,
}

#[derive(Clone, Copy, Debug)]
enum SequenceOp {
    ReadAny,
    Read(SequenceId),
    Replace(SequenceId),
    Extend(ListRef),
    Insert(Value),
    RemoveFirst(Observed),
    RemoveLast(Observed),
}

/// The longest list read. Every earlier state must be a prefix of it.
#[derive(Clone, Debug)]
struct LongestRead {
    call: usize,
    prefixes: Vec<SequenceId>,
    is_pending: bool,
}

/// The removal of each value, if every value is inserted and removed at most once.
#[derive(Clone, Debug)]
struct Removals {
    /// `(value, invocation rank, end rank)` of each removal, sorted by value.
    by_value: Vec<(Value, u32, u32)>,
    /// Whether any removal has an unknown result.
    has_unknown_result: bool,
    /// The removed values, sorted by the end rank of their removal.
    by_end: Vec<(u32, Value)>,
    /// Whether each value in `by_end` has been inserted. `inserted_prefix` is the length of the
    /// all-true prefix.
    is_inserted: Vec<bool>,
    inserted_prefix: usize,
}

/// On each insertion, the number of preceding elements checked for contradicting the removal order.
const LOOK_BACK: usize = 64;

impl<'h> SequenceModel<'h> {
    /// Builds the model for `calls`, starting from `initial`.
    pub(crate) fn new(history: &'h History, calls: &[Call], initial: &[Value]) -> Self {
        let mut sequences = SequenceTrie::new();
        let initial_state = sequences.extended(EMPTY, initial);
        let step = |call: &Call| match call.action {
            Action::ReadList(ObservedList::Anything) => SequenceOp::ReadAny,
            Action::ReadList(ObservedList::One(list)) => {
                SequenceOp::Read(sequences.extended(EMPTY, history.elements_of(list)))
            }
            Action::Replace(list) => {
                SequenceOp::Replace(sequences.extended(EMPTY, history.elements_of(list)))
            }
            Action::Extend(list) => SequenceOp::Extend(list),
            Action::Enqueue(value) | Action::Push(value) => SequenceOp::Insert(value),
            Action::Dequeue(seen) => SequenceOp::RemoveFirst(seen),
            Action::Pop(seen) => SequenceOp::RemoveLast(seen),
            other => unreachable!("{other:?} is not a sequence operation"),
        };
        let steps: Vec<SequenceOp> = calls.iter().map(step).collect();
        let longest = longest_read(&steps, &sequences);
        let removals = unique_removals(calls, initial);
        let is_queue = steps.iter().any(|step| matches!(step, SequenceOp::RemoveFirst(_)));
        let has_wildcard_read = steps.iter().any(|step| matches!(step, SequenceOp::ReadAny));
        let first_unread = if has_wildcard_read { SequenceId::MAX } else { sequences.next_id() };
        Self {
            history,
            sequences,
            steps,
            initial: initial_state,
            first_unread,
            longest,
            removals,
            is_queue,
        }
    }
}

fn longest_read(steps: &[SequenceOp], sequences: &SequenceTrie) -> Option<LongestRead> {
    if steps.iter().any(|step| matches!(step, SequenceOp::Replace(_))) {
        return None;
    }
    let reads = steps.iter().enumerate().filter_map(|(call, step)| match step {
        SequenceOp::Read(sequence) => Some((call, *sequence)),
        _ => None,
    });
    let (call, mut at) = reads.max_by_key(|(_, read)| sequences.length(*read))?;
    let mut prefixes = vec![at];
    while let Some((_, before)) = sequences.popped(at) {
        prefixes.push(before);
        at = before;
    }
    prefixes.reverse();
    Some(LongestRead { call, prefixes, is_pending: true })
}

fn unique_removals(calls: &[Call], initial: &[Value]) -> Option<Removals> {
    let mut inserted = initial.to_vec();
    let mut by_value = Vec::new();
    let mut has_unknown_result = false;
    for call in calls {
        match call.action {
            Action::Enqueue(value) | Action::Push(value) => inserted.push(value),
            Action::Dequeue(Observed::One(value)) | Action::Pop(Observed::One(value)) => {
                if value != Value::NOTHING {
                    by_value.push((value, call.invoked.rank, call.end_rank()));
                }
            }
            Action::Dequeue(Observed::Anything) | Action::Pop(Observed::Anything) => {
                has_unknown_result = true;
            }
            _ => return None,
        }
    }
    by_value.sort_unstable();
    inserted.sort_unstable();
    let all_unique = inserted.windows(2).all(|two| two[0] != two[1])
        && by_value.windows(2).all(|two| two[0].0 != two[1].0);
    let mut by_end: Vec<(u32, Value)> =
        by_value.iter().map(|&(value, _, ended)| (ended, value)).collect();
    by_end.sort_unstable();
    let is_inserted = vec![false; by_end.len()];
    let mut removals =
        Removals { by_value, has_unknown_result, by_end, is_inserted, inserted_prefix: 0 };
    for &value in initial {
        removals.set_inserted(value, true);
    }
    all_unique.then_some(removals)
}

impl Removals {
    fn interval(&self, value: Value) -> Option<(u32, u32)> {
        let index = self.by_value.binary_search_by_key(&value, |removal| removal.0).ok()?;
        let (_, invoked, ended) = self.by_value[index];
        Some((invoked, ended))
    }

    /// Records or undoes the insertion of a value.
    fn set_inserted(&mut self, value: Value, is_inserted: bool) {
        let Some((_, ended)) = self.interval(value) else { return };
        let Ok(index) = self.by_end.binary_search(&(ended, value)) else { return };
        self.is_inserted[index] = is_inserted;
        self.inserted_prefix = self.inserted_prefix.min(index);
        while self.is_inserted.get(self.inserted_prefix) == Some(&true) {
            self.inserted_prefix += 1;
        }
    }

    /// Returns whether the value `ahead` blocks `behind` in a queue or stack: the history removes
    /// `behind` before `ahead` can be removed.
    fn blocks(&self, ahead: Value, behind: Value) -> bool {
        match (self.interval(ahead), self.interval(behind)) {
            (Some((invoked, _)), Some((_, ended))) => ended < invoked,
            (None, Some(_)) => !self.has_unknown_result,
            (_, None) => false,
        }
    }

    /// Returns whether inserting `value` now would contradict the removal order of a value that has
    /// not been inserted yet.
    fn blocks_future_insert(&self, value: Value) -> bool {
        self.by_end
            .get(self.inserted_prefix)
            .is_some_and(|&(_, missing)| self.blocks(value, missing))
    }
}

impl SequentialSpec for SequenceModel<'_> {
    fn initial(&self) -> StateId {
        self.initial
    }

    fn step(&mut self, state: StateId, call: usize) -> Option<StateId> {
        match self.steps[call] {
            SequenceOp::ReadAny => Some(state),
            SequenceOp::Read(seen) => (seen == state).then_some(state),
            SequenceOp::Replace(sequence) => Some(sequence),
            SequenceOp::Extend(list) => Some(
                self.sequences
                    .extended(state, self.history.elements_of(list))
                    .min(self.first_unread),
            ),
            SequenceOp::Insert(value) => Some(self.sequences.pushed(state, value)),
            SequenceOp::RemoveFirst(seen) => {
                after_removal(state, self.sequences.shifted(state), seen)
            }
            SequenceOp::RemoveLast(seen) => {
                after_removal(state, self.sequences.popped(state), seen)
            }
        }
    }

    fn is_forced(&self, call: usize) -> bool {
        let is_removal = matches!(
            self.steps[call],
            SequenceOp::RemoveFirst(Observed::One(_)) | SequenceOp::RemoveLast(Observed::One(_))
        );
        is_removal && self.removals.is_some()
    }

    fn on_linearize(&mut self, call: usize) {
        if let (SequenceOp::Insert(value), Some(removals)) = (self.steps[call], &mut self.removals)
        {
            removals.set_inserted(value, true);
        }
        if let Some(longest) = self.longest.as_mut().filter(|longest| longest.call == call) {
            longest.is_pending = false;
        }
    }

    fn on_backtrack(&mut self, call: usize) {
        if let (SequenceOp::Insert(value), Some(removals)) = (self.steps[call], &mut self.removals)
        {
            removals.set_inserted(value, false);
        }
        if let Some(longest) = self.longest.as_mut().filter(|longest| longest.call == call) {
            longest.is_pending = true;
        }
    }

    fn is_dead_end(&self, call: usize, from: StateId, to: StateId) -> bool {
        if let Some(longest) = self.longest.as_ref().filter(|longest| longest.is_pending) {
            let length = self.sequences.length(to) as usize;
            return longest.prefixes.get(length) != Some(&to);
        }
        let (Some(removals), SequenceOp::Insert(value)) = (&self.removals, self.steps[call]) else {
            return false;
        };
        let mut at = from;
        let mut is_blocked = self.is_queue && removals.blocks_future_insert(value);
        for _ in 0..LOOK_BACK {
            let Some((before, rest)) = self.sequences.popped(at) else { break };
            is_blocked = is_blocked
                || if self.is_queue {
                    removals.blocks(before, value)
                } else {
                    removals.blocks(value, before)
                };
            at = rest;
        }
        is_blocked
    }

    fn observed_values(&self, state: StateId) -> Vec<Value> {
        self.sequences.elements(state)
    }

    fn memory_words(&self) -> usize {
        self.sequences.memory_words()
    }
}

/// Returns the state after a dequeue or pop, if its result matches.
fn after_removal(
    state: StateId,
    element: Option<(Value, SequenceId)>,
    seen: Observed,
) -> Option<StateId> {
    match (element, seen) {
        (None, Observed::Anything | Observed::One(Value::NOTHING)) => Some(state),
        (Some((_, rest)), Observed::Anything) => Some(rest),
        (Some((element, rest)), Observed::One(value)) if element == value => Some(rest),
        _ => None,
    }
}
