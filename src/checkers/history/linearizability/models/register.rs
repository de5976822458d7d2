//! The model for registers, compare-and-set registers and mutexes.
//!
//! ```text
//!   read→v   needs v             write v   sets v            acquire   needs free, sets held
//!   cas v→w  needs v, sets w     mismatch  needs any but v   release   needs held, sets free
//! ```
//!
//! The state is the index of a value. Overwriting a value is a dead end if a remaining call needs
//! it and none can write it again, which two counters detect immediately. With unique writes, this
//! prunes almost every branch.

use super::{SequentialSpec, StateId};
use crate::base::list::List;
use crate::checkers::history::calls::{Action, Call, Observed, Value};

/// A register and the calls on it.
#[derive(Clone, Debug)]
pub(crate) struct RegisterModel {
    calls: List<Transition>,
    values: List<Value>,
    initial: StateId,
    /// For each value, the number of completed calls, not yet linearized, that require the register
    /// to hold it. `writers` counts the remaining calls that can write it.
    needed: List<u32>,
    writers: List<u32>,
}

#[derive(Clone, Copy, Debug)]
struct Transition {
    requires: StateId,
    forbids: StateId,
    writes: StateId,
    is_completed: bool,
}

const ANY: StateId = StateId::MAX;

impl RegisterModel {
    /// Builds the model for `calls`, starting from `initial`.
    pub(crate) fn new(calls: &[Call], initial: Value) -> Self {
        let mut values = List::from([initial]);
        for call in calls {
            let (requires, forbids, writes) = semantics(call.action);
            values.extend([requires, forbids, writes].into_iter().flatten());
        }
        values.sort_unstable();
        values.dedup();
        let state_of = |value: Option<Value>| {
            value.map_or(ANY, |value| values.partition_point(|&known| known < value) as StateId)
        };
        let step = |call: &Call| {
            let (requires, forbids, writes) = semantics(call.action);
            let is_completed = call.ended.is_some();
            Transition {
                requires: state_of(requires),
                forbids: state_of(forbids),
                writes: state_of(writes),
                is_completed,
            }
        };
        let steps: List<Transition> = calls.iter().map(step).collect();
        let mut needed = List::filled(0, values.len());
        let mut writers = List::filled(0, values.len());
        for step in &steps {
            adjust_count(&mut needed, if step.is_completed { step.requires } else { ANY }, 1);
            adjust_count(&mut writers, step.writes, 1);
        }
        let initial = state_of(Some(initial));
        Self { calls: steps, initial, values, needed, writers }
    }

    fn recount(&mut self, call: usize, delta: i32) {
        let Transition { requires, writes, is_completed, .. } = self.calls[call];
        adjust_count(&mut self.needed, if is_completed { requires } else { ANY }, delta);
        adjust_count(&mut self.writers, writes, delta);
    }
}

fn adjust_count(counts: &mut [u32], state: StateId, delta: i32) {
    if state != ANY {
        let count = &mut counts[state as usize];
        *count = count.checked_add_signed(delta).expect("counts never go negative");
    }
}

/// Returns the values that an action requires, forbids and writes.
fn semantics(action: Action) -> (Option<Value>, Option<Value>, Option<Value>) {
    let [free, held] = [FREE, HELD].map(Some);
    match action {
        Action::Read(Observed::Anything) => (None, None, None),
        Action::Read(Observed::One(value)) => (Some(value), None, None),
        Action::Write(value) => (None, None, Some(value)),
        Action::Cas { expected, new } => (Some(expected), None, Some(new)),
        Action::Mismatch { expected } => (None, Some(expected), None),
        Action::Acquire => (free, None, held),
        Action::Release => (held, None, free),
        other => unreachable!("{other:?} is not a register operation"),
    }
}

/// The register values that encode a free and a held mutex.
pub(crate) const FREE: Value = Value::NOTHING;
pub(crate) const HELD: Value = Value::ONE;

impl SequentialSpec for RegisterModel {
    fn initial(&self) -> StateId {
        self.initial
    }

    #[inline]
    fn step(&mut self, state: StateId, call: usize) -> Option<StateId> {
        let Transition { requires, forbids, writes, .. } = self.calls[call];
        if (requires != ANY && requires != state) || forbids == state {
            return None;
        }
        Some(if writes == ANY { state } else { writes })
    }

    fn on_linearize(&mut self, call: usize) {
        self.recount(call, -1);
    }

    fn on_backtrack(&mut self, call: usize) {
        self.recount(call, 1);
    }

    fn is_dead_end(&self, _call: usize, from: StateId, to: StateId) -> bool {
        from != to && self.needed[from as usize] > 0 && self.writers[from as usize] == 0
    }

    fn observed_values(&self, state: StateId) -> Vec<Value> {
        vec![self.values[state as usize]]
    }
}
