//! Finds the accesses that only a conflict leads to, so that the search can hold an actor there too.
//!
//! ```text
//!   serially       read ── update
//!   in a schedule  read ── update (no row) ● read ● update        each ● is a detour
//! ```

use super::{Access, Judge, Outcome};
use crate::{base::symbol::Symbol, vocabulary::blueprint::schedule::Point};

/// A loop that waits repeats an access any number of times, and only its first retry is new.
const REPETITIONS_MAX: usize = 1;

/// An access that no serial run has, such as that of a retry.
#[derive(Clone, Debug)]
pub(crate) struct Detour {
    /// The place just before it.
    pub(crate) point: Point,
    pub(crate) stores: Vec<Symbol>,
    /// The digest of its code, and the number of times that its execution has run that before.
    pub(crate) shape: u64,
    pub(crate) repetitions: usize,
}

impl Judge<'_, '_> {
    /// Lists the accesses of a pair's schedule that its serial runs lack.
    pub(super) fn detours(&mut self) -> Result<Vec<Detour>, String> {
        let mut detours = Vec::new();
        if self.schedule.together.len() != 2 || self.schedule.holds.len() != 1 {
            return Ok(detours);
        }
        for (index, access) in self.outcome.accesses.iter().enumerate() {
            let execution = self.outcome.execution_of(access);
            let shape = access.began.shape;
            let is_same =
                |it: &&Access| it.execution == access.execution && it.began.shape == shape;
            let repetitions = self.outcome.accesses[..index].iter().filter(is_same).count();
            let has_it = |reference: &Outcome| {
                (0..reference.executions.len()).any(|execution| {
                    let same =
                        reference.accesses_of(execution).filter(|it| it.began.shape == shape);
                    repetitions < same.count()
                })
            };
            if access.began.stores.is_empty()
                || REPETITIONS_MAX < repetitions
                || self.is_in_a_full_order(&has_it)?
            {
                continue;
            }

            let Some(racer) = execution.racer else { continue };
            let handler = execution.handler.into();
            let point = Point { handler, execution: racer.number, after: access.began.after };
            if !self.schedule.holds.contains(&point) {
                let stores = access.began.stores.clone();
                detours.push(Detour { point, stores, shape, repetitions });
            }
        }
        Ok(detours)
    }
}
