//! Checks that a traced program repeats a run, and warns if it does not.
//!
//! ```text
//!   seed ──▶ its tape       ──▶ calls and failures
//!        └─▶ new processes  ──▶ calls and failures      a difference is a warning
//! ```
//!
//! The kernel cannot control everything, such as `rdrand` or the machine's files. What one run has shown
//! still stands, so this is no failure, as it is for other programs.

use super::{block::PanicCatcher, shrink::CapturedRun};
use crate::{
    base::text::sanitize::sanitize,
    engine::sim::cancel::CANCELLED_MESSAGE,
    protocols::blocks::traced::{Cause, Difference, TracedProgram, find_difference, without_tapes},
    search::prelude::*,
};

/// A warning names this many changed files.
const NAMED_FILES_MAX: usize = 3;

/// Runs a seed again with new processes, if its scenario traces a program.
pub(crate) fn warn_unless_run_repeats(plan: &Plan, seed: Seed, catch: &PanicCatcher) {
    let Some(program) = TracedProgram::of(&plan.catalog) else { return };
    let record = || {
        let captured = CapturedRun::of(plan, seed, catch);
        (captured.panic.as_deref() != Some(CANCELLED_MESSAGE)).then_some(captured)
    };
    let Some(first) = record() else { return };
    let Some(second) = without_tapes(record) else { return };

    let address = format!("{}@{seed}", plan.name);
    let has_failed = !first.fingerprints().is_empty();
    if has_failed && first.fingerprints() != second.fingerprints() {
        program.warn(format!(
            "{address} has not failed in the same way when it was run again, so another command may \
             not reproduce it; the failure stands, and this output shows it"
        ));
    }
    match find_difference(&first.run.record, &second.run.record) {
        None => {}
        Some((Difference::Calls(text), cause)) => program.warn(sanitize(&format!(
            "the program differs between two runs of {address}: {text}; {}",
            describe(&cause)
        ))),
        Some((Difference::Bytes(write), _)) => program.note(format!(
            "two runs of {address} make the same calls, but differ in the bytes of {}",
            sanitize(&write)
        )),
    }
}

fn describe(cause: &Cause) -> String {
    const ENTRY: &str = "look for an entry outside its folder that comes or goes";
    match cause {
        Cause::Files(paths) => {
            let named = paths.iter().take(NAMED_FILES_MAX).map(|path| path.display().to_string());
            let more = if NAMED_FILES_MAX < paths.len() { " and more" } else { "" };
            format!(
                "it opens what has changed between them: {}{more}",
                named.collect::<Vec<_>>().join(", ")
            )
        }
        Cause::Rdrand => format!(
            "{ENTRY}, or for the instruction `rdrand`, which this machine cannot hide from C++'s \
             `std::random_device` and OpenSSL"
        ),
        Cause::Unknown => format!("{ENTRY}, or for the instruction `rdrand`"),
    }
}
