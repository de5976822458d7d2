//! The coverage of an exploration: handlers, steps, exercised properties, and any error.
//!
//! ```text
//!   models of all threads ──coverage──▶ merge ──import_coverage──▶ the model used for the report
//! ```
//!
//! Each thread has its own model and periodically replaces it, so the report shows the union of
//! their coverage.

use super::{ExploreError, SeenCrash, WorldModel};
use crate::{
    engine::untimed::Coverage,
    search::explore::model::{Path, nth_initial},
};
use std::collections::{BTreeMap, BTreeSet};

/// The combined coverage of one or more models.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExplorationCoverage {
    pub(crate) coverage: Coverage,
    pub(crate) exercised: BTreeSet<&'static str>,
    /// The properties whose verdict is unknown on some path, each with a reason.
    pub(crate) undecided: BTreeMap<&'static str, String>,
    /// The invariants that have read a clock.
    pub(crate) reading_clocks: BTreeSet<&'static str>,
    pub(crate) has_omitted_images: bool,
    pub(crate) has_files: bool,
    /// Whether a node has answered that a request has succeeded.
    pub(crate) has_success: bool,
    pub(crate) seen_crashes: BTreeSet<SeenCrash>,
    error: Option<ExploreError>,
}

impl ExplorationCoverage {
    pub(crate) fn merge(&mut self, other: Self) {
        for (handler, tested) in other.coverage.handlers {
            let known = self.coverage.handlers.entry(handler).or_default();
            known.effects_max = known.effects_max.max(tested.effects_max);
            known.cuts.extend(tested.cuts);
        }
        self.coverage.steps.extend(other.coverage.steps);
        self.coverage.reads_clocks |= other.coverage.reads_clocks;
        self.exercised.extend(other.exercised);
        self.undecided.extend(other.undecided);
        self.reading_clocks.extend(other.reading_clocks);
        self.has_omitted_images |= other.has_omitted_images;
        self.has_files |= other.has_files;
        self.has_success |= other.has_success;
        self.seen_crashes.extend(other.seen_crashes);
        self.error = self.error.or(other.error);
    }

    pub(crate) fn has_error(&self) -> bool {
        self.error.is_some()
    }
}

impl WorldModel {
    /// Returns this model's coverage, including coverage imported from other models.
    pub(crate) fn exploration_coverage(&self) -> ExplorationCoverage {
        let cache = self.cache.borrow();
        let mut total = ExplorationCoverage {
            coverage: cache.untimed.coverage().clone(),
            exercised: cache.monitors.exercised().clone(),
            undecided: cache.monitors.undecided().clone(),
            reading_clocks: BTreeSet::new(),
            has_omitted_images: cache.untimed.has_omitted_images(),
            has_files: cache.untimed.has_files(),
            has_success: cache.has_success,
            seen_crashes: cache.seen_crashes.clone(),
            error: cache.error,
        };
        if let Some(invariants) = &cache.invariants {
            total.exercised.extend(&invariants.exercised);
            total.reading_clocks.extend(&invariants.reading_clocks);
        }
        total.merge(cache.imported_coverage.clone());
        total
    }

    /// Expands the last state of a path, to add its handlers to this model's coverage.
    pub(crate) fn expand_at(&self, path: &Path) {
        let Some(mut state) = nth_initial(self, path.start) else { return };
        let mut next = state.clone();
        for &ordinal in &path.steps {
            self.step_into(&state, ordinal, &mut next);
            std::mem::swap(&mut state, &mut next);
        }
        self.successors_in(&state, &mut next, |_, _| {});
    }

    /// Adds the coverage of other models of the same exploration.
    pub(crate) fn import_coverage(&self, other: ExplorationCoverage) {
        let cache = &mut *self.cache.borrow_mut();
        cache.error = cache.error.or(other.error);
        cache.imported_coverage.merge(other);
    }
}
