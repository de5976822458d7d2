//! The note about a run that a limit cut short, and the whole run behind such a recording.
//!
//! ```text
//!   runner after a run ──▶ where it stopped, and why
//! ```

use super::panics::catch_panic;
use crate::{
    cli::exit::Code,
    engine::{
        observe::trace::Recording,
        sim::{cancel::CANCELLED_MESSAGE, runner::StopReason},
    },
    report::panic::with_panic,
    scenario::{
        plan::{Plan, Runner},
        run::Run,
    },
};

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

/// Repeats a recording that has stopped early without recording, which has higher limits. Returns
/// that run if it is longer.
pub(crate) fn whole_run(plan: &Plan, recorded: &Run) -> Result<Option<Run>, Code> {
    if recorded.end.outcome != StopReason::LimitReached {
        return Ok(None);
    }
    let mut runner = plan.runner();
    let whole = match catch_panic(|| runner.run(recorded.seed, Recording::HashOnly)) {
        Ok(run) => run,
        Err(panic) if panic == CANCELLED_MESSAGE => return Err(Code::Interrupted),
        Err(panic) => with_panic(runner.so_far(recorded.seed), &panic),
    };
    let is_longer = recorded.counters.events < whole.counters.events;
    Ok(is_longer.then_some(whole))
}
