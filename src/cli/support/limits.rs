//! The note about a run that a limit cut short.
//!
//! ```text
//!   runner after a run ──▶ where it stopped, and why
//! ```

use crate::scenario::{plan::Runner, run::Run};

/// Returns a note for commands that go on with the recorded part of a run; empty if the run stayed
/// within the memory limits.
pub(crate) fn truncation_note(runner: &Runner<'_>, run: &Run) -> String {
    let events = run.counters.events;
    let at = run.end.quiet_at;
    runner.memory_limit_reason().map_or_else(String::new, |reason| {
        format!(
            "note: {}@{}: stopped after {events} events at {at}: {reason}\n",
            run.name, run.seed
        )
    })
}
