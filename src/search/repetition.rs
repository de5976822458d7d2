//! Warns if a traced program does not repeat a run.
//!
//! ```text
//!   seed ──▶ its tape       ──▶ calls and failures
//!        └─▶ new processes  ──▶ calls and failures      a difference is a warning
//! ```
//!
//! Background threads make many engines differ between runs. What one run has shown still stands, so
//! this is no failure, as it is for other programs.

use super::{block::PanicCatcher, shrink::CapturedRun};
use crate::{
    blocks::traced::{TracedProgram, without_tapes},
    engine::sim::cancel::CANCELLED_MESSAGE,
    search::prelude::*,
};

/// Runs a seed again with new processes, if its scenario traces a program and the seed fails.
pub(crate) fn warn_unless_failure_repeats(plan: &Plan, seed: Seed, catch: &PanicCatcher) {
    let Some(program) = TracedProgram::of(&plan.catalog) else { return };
    let record = || {
        let captured = CapturedRun::of(plan, seed, catch);
        (captured.panic.as_deref() != Some(CANCELLED_MESSAGE)).then_some(captured)
    };
    let Some(first) = record().filter(|first| !first.fingerprints().is_empty()) else { return };
    let Some(second) = without_tapes(record) else { return };

    if first.fingerprints() != second.fingerprints() {
        program.warn(format!(
            "{}@{seed} has not failed in the same way when it was run again, so another command may \
             not reproduce it; the failure stands, and this output shows it",
            plan.name
        ));
    } else if first.run.hash != second.run.hash {
        program.warn(
            "the program's file calls differ between two runs of a seed, as they do with background \
             threads; its failure repeats, but `shrink` may not reduce it"
                .to_owned(),
        );
    }
}
