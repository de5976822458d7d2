//! Finds the shortest path to a handler that panics.
//!
//! ```text
//!   a search has panicked ──▶ search again: a state is bad if a step from it panics ──▶ path + that step
//! ```
//!
//! A panic unwinds the search that met it, and with it the path. Catching panics in every search would
//! slow all of them down for a rare case.

use super::actions::PathAction;
use crate::{
    base::ids::NodeId,
    engine::untimed::NodeInput,
    scenario::run::PANIC,
    search::explore::{
        breadth_first::{Counterexample, SearchOptions, breadth_first},
        model::{Model, Violation, replay},
        prelude::*,
    },
};
use std::{cell::Cell, ops::ControlFlow};

/// Calls a closure, and converts a panic into its message.
type Catcher<'a> = &'a dyn Fn(&mut dyn FnMut()) -> Result<(), String>;

/// A path whose last step panics.
pub(crate) struct PanickingPath {
    /// Its path ends before that step, and its story includes it.
    pub(crate) found: Counterexample,
    pub(crate) last_action: PathAction,
}

struct PanicSearch<'a> {
    model: &'a WorldModel,
    catch: Catcher<'a>,
    /// The step that has panicked.
    culprit: Cell<Option<(NodeId, NodeInput)>>,
}

impl Model for PanicSearch<'_> {
    type State = WorldState;

    fn initial(&self, found: &mut impl FnMut(&WorldState)) {
        self.model.initial(found);
    }

    fn successors(&self, state: &WorldState, found: &mut impl FnMut(Ordinal, &WorldState)) {
        self.model.successors(state, found);
    }

    fn key(&self, state: &WorldState) -> u128 {
        self.model.key(state)
    }

    fn violated(&self, state: &WorldState) -> Option<Violation> {
        let panic = (self.catch)(&mut || self.model.successors(state, &mut |_, _| {})).err()?;
        self.culprit.set(self.model.latest_input.get());
        Some(Violation::new(PANIC, panic))
    }

    fn describe(&self, state: &WorldState, ordinal: Ordinal) -> String {
        self.model.describe(state, ordinal)
    }
}

impl WorldModel {
    /// Returns `None` if no step panics within the limits, or `must_stop` says so. The model must not
    /// be reduced, so that each step is one handler.
    pub(crate) fn find_panic(
        &self,
        options: &SearchOptions,
        catch: Catcher<'_>,
        must_stop: &dyn Fn() -> bool,
    ) -> Option<PanickingPath> {
        assert!(!self.mode.is_reduced, "a reduced step may run several handlers");
        let search = PanicSearch { model: self, catch, culprit: Cell::new(None) };
        let mut watch =
            |_: &_| if must_stop() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
        let mut found = breadth_first(&search, options, &mut watch).report.violations.pop()?;

        let (node, input) = search.culprit.get()?;
        let state = replay(self, &found.path)?.pop()?;
        found.story.push(format!("{}, and panics", self.describe_input(&state, node, input)));
        let what = self.path_event(&state, node, input);
        let last_action = PathAction::new(what, Some(node));
        Some(PanickingPath { found, last_action })
    }
}
