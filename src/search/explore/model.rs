//! The `Model` trait: a transition system with a stable order of successors.
//!
//! ```text
//!   initial ──▶ state ──(ordinal 0)──▶ state        a path is a start and a list of ordinals,
//!                 ├────(ordinal 3)──▶ state         replayed from the initial state
//!                 └────(ordinal 4)──▶ state
//! ```
//!
//! The explorer borrows states and clones only new ones, so bit-packed models have no overhead and
//! large models can build successors in one scratch state. Listing actions and then applying each
//! would evaluate every guard twice, and guards dominate the run time of small models.
//!
//! Limits: a model is a pure function. The same state must always give the same successors in the
//! same order; replaying a counterexample asserts it.

use std::borrow::Cow;

/// Identifies a successor of a state. Ordinals ascend in enumeration order and may have gaps, so a
/// model can give each action a fixed number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ordinal(pub u32);

/// A property violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the property.
    pub property: Cow<'static, str>,
    /// A one-sentence description of the violation.
    pub witness: String,
}

impl Violation {
    /// Creates a violation of `property`.
    pub fn new(property: &'static str, witness: impl Into<String>) -> Self {
        Self { property: Cow::Borrowed(property), witness: witness.into() }
    }
}

/// A transition system.
pub trait Model {
    /// A state, or a handle of one. Cloned once per distinct state.
    type State: Clone;

    /// Calls `found` for every initial state.
    fn initial(&self, found: &mut impl FnMut(&Self::State));

    /// Calls `found` for every successor, with ascending ordinals. A successor may equal the state.
    fn successors(&self, state: &Self::State, found: &mut impl FnMut(Ordinal, &Self::State));

    /// Returns the identity of a state: its packed bits or its digest. States are equal if and only
    /// if their keys are equal. Keys need not be uniformly distributed.
    fn key(&self, state: &Self::State) -> u128;

    /// Checks the invariants in a state, and returns the violation if there is one.
    fn violated(&self, state: &Self::State) -> Option<Violation>;

    /// Checks a terminal state, for example for deadlock. The default accepts every terminal state.
    fn stuck(&self, _state: &Self::State) -> Option<Violation> {
        None
    }

    /// Returns the canonical representative of a state, if the model has a symmetry. All states of
    /// an orbit must have the same representative, or the reduction counts some twice.
    fn canonical(&self, _state: &Self::State) -> Option<Self::State> {
        None
    }

    /// Returns the names of the action kinds, for per-action statistics. Empty by default.
    fn kinds(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns an action's index into [`Model::kinds`]. Called only if that list is not empty.
    fn kind(&self, _ordinal: Ordinal) -> usize {
        0
    }

    /// Briefly describes the transition from a state to one of its successors.
    fn describe(&self, state: &Self::State, ordinal: Ordinal) -> String;
}

/// A sequence of transitions from an initial state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Path {
    /// The index of the initial state.
    pub start: Ordinal,
    /// The successor chosen at each step.
    pub steps: Vec<Ordinal>,
}

/// Returns the states on a path, starting with the initial one, or `None` if the path is invalid.
pub fn replay<M: Model>(model: &M, path: &Path) -> Option<Vec<M::State>> {
    let mut states = vec![nth_initial(model, path.start)?];
    for &ordinal in &path.steps {
        let next = step(model, states.last()?, ordinal)?;
        states.push(next);
    }
    Some(states)
}

/// Returns the successor of a state that has this ordinal.
pub fn step<M: Model>(model: &M, state: &M::State, ordinal: Ordinal) -> Option<M::State> {
    let mut matching = None;
    model.successors(state, &mut |found, next| {
        if found == ordinal && matching.is_none() {
            matching = Some(next.clone());
        }
    });
    matching
}

/// Returns the initial state with this index.
pub fn nth_initial<M: Model>(model: &M, position: Ordinal) -> Option<M::State> {
    let mut at = 0;
    let mut matching = None;
    model.initial(&mut |state| {
        if at == position.0 {
            matching = Some(state.clone());
        }
        at += 1;
    });
    matching
}
