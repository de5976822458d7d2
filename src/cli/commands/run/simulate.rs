//! Runs a seed, recording no more than the requested output needs.
//!
//! ```text
//!   --trace, --report, --export, … ──▶ full recording ── too large ──▶ rerun for the verdicts
//!   the summary alone ───────────────▶ outline ── stall ──▶ rerun with the last handler
//!                                              ├─ violation or panic ──▶ rerun in full, for its story
//!                                              └─ a short pass with a fault ──▶ the same
//! ```
//!
//! A user's program is always recorded in full: its runs are short, and a rerun would repeat its
//! timeouts.

use super::{ScenarioRunner, hints::is_time_stalled};
use crate::search::shrink::CapturedRun;
use crate::{
    checkers::Verdict,
    cli::support::panics::catch_panic,
    engine::{
        observe::{outline::NO_TEXT, trace::Recording},
        sim::{cancel::CANCELLED_MESSAGE, runner::StopReason},
    },
    report::{panic::last_handled, story},
    scenario::{
        plan::{OUTLINE_SIGNALS_MAX, Runner},
        run::Run,
    },
};
use std::borrow::Cow;

impl ScenarioRunner<'_> {
    /// Runs the seed. A panic is returned as its message, with the run up to it; `runner` holds an
    /// interrupted run.
    pub(super) fn simulate(&self, runner: &mut Runner<'_>) -> Result<Run, Aborted> {
        let seed = self.seed;
        let is_full = self.needs_full_recording();
        let result = catch_panic(|| match is_full {
            true => runner.run(seed, Recording::Full),
            false => runner.run_outlined(seed, NO_TEXT),
        });
        match result {
            Err(panic) if panic == CANCELLED_MESSAGE => Err(Aborted::Interrupted),
            Err(panic) => {
                let run = runner.so_far(seed);
                let run = if is_full { run } else { self.with_steps_to_panic(run) };
                Err(Aborted::Panicked(panic, Box::new(run)))
            }
            Ok(run) if is_full => self.rerun_if_truncated(runner, run),
            Ok(run) if run.end.outcome == StopReason::LimitReached && is_time_stalled(&run) => {
                Ok(self.with_last_handler(run))
            }
            Ok(run) if has_violation(&run) && !runner.has_dropped_signals() => {
                Ok(self.record(&run).unwrap_or(run))
            }
            Ok(run) => {
                if runner.has_dropped_signals() {
                    self.environment.eprint(&format!(
                        "note: {}@{seed} reports more than {OUTLINE_SIGNALS_MAX} events to its \
                         checks; all are checked, but the highlights show only faults\n",
                        run.name
                    ));
                }
                Ok(run)
            }
        }
    }

    /// Returns a run of `simulate` with all its entries, unless it is too long to record for a story.
    pub(super) fn recorded<'r>(&self, run: &'r Run) -> Option<Cow<'r, Run>> {
        match self.needs_full_recording() {
            true => Some(Cow::Borrowed(run)),
            false => self.record(run).map(Cow::Owned),
        }
    }

    fn record(&self, outlined: &Run) -> Option<Run> {
        let events = Some(outlined.counters.events);
        let recorded = catch_panic(|| story::record(&self.file.plan, outlined.seed, events));
        recorded.ok().flatten().filter(|recorded| recorded.hash == outlined.hash)
    }

    fn needs_full_recording(&self) -> bool {
        let arguments = self.arguments;
        arguments.trace
            || self.ends_at_hang
            || arguments.follow.is_some()
            || arguments.verify_determinism
            || arguments.report.is_some()
            || arguments.record.is_some()
            || !arguments.export.is_empty()
            || self.file.plan.catalog.uses_processes()
    }

    /// Reruns an outlined run that has panicked, to record what its story or its summary needs.
    fn with_steps_to_panic(&self, run: Run) -> Run {
        if run.counters.events < story::STORY_EVENTS_MAX {
            let recorded = CapturedRun::of(&self.file.plan, run.seed, &|run| catch_panic(run)).run;
            if recorded.hash == run.hash {
                return recorded;
            }
        }
        self.with_last_handler(run)
    }

    /// Reruns an outlined run to add the message or timer of its last handler.
    fn with_last_handler(&self, mut run: Run) -> Run {
        let Some(text_from) = last_handled(&run).map(|entry| entry.event) else { return run };
        let mut runner = self.file.plan.runner();
        let rerun = catch_panic(|| runner.run_outlined(run.seed, text_from));
        let rerun = rerun.unwrap_or_else(|_| runner.so_far(run.seed));
        if rerun.hash == run.hash {
            run.entries = rerun.entries;
        }
        run
    }

    /// If the recording of `run` grew too large, reruns it without one to obtain the verdicts.
    fn rerun_if_truncated(&self, runner: &mut Runner<'_>, run: Run) -> Result<Run, Aborted> {
        let Some(limit) = runner.recording_limit() else { return Ok(run) };
        let seed = run.seed;
        let result = match catch_panic(|| runner.run(seed, Recording::HashOnly)) {
            Ok(unrecorded) if unrecorded.counters.events <= run.counters.events => return Ok(run),
            Ok(unrecorded) => Ok(unrecorded),
            Err(panic) if panic == CANCELLED_MESSAGE => return Err(Aborted::Interrupted),
            Err(panic) => Err(Aborted::Panicked(panic, Box::new(runner.so_far(seed)))),
        };
        let events = runner.simulation().counters().events;
        self.environment.eprint(&format!(
            "note: {}@{seed} has {events} events, too many to record ({limit}), so only verdicts \
             are shown; use --until or a shorter `run.for` to see events\n",
            run.name
        ));
        result
    }
}

/// The reason that a run has no result.
pub(super) enum Aborted {
    Interrupted,
    /// The panic's message, and the run up to it.
    Panicked(String, Box<Run>),
}

pub(super) fn has_violation(run: &Run) -> bool {
    run.judgements.iter().any(|result| matches!(result.verdict, Verdict::Violated(_)))
}
