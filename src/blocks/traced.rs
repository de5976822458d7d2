//! The runs of a program whose file calls are traced.
//!
//! ```text
//!   first run of a seed   step ──▶ the tracer ──calls──▶ the disk        all of it goes on a tape
//!   any rerun             step ──▶ the tape   ──calls──▶ the disk        no process is started
//! ```
//!
//! An engine with background threads may never run twice in the same way, but a story, a report and an
//! export all come from reruns. Those replay the tape, so they show the run that has failed.

mod tapes;

use crate::engine::{
    api::{
        context::Ctx,
        program::Launcher,
        protocol::Protocol,
        tracer::{CallResult, FileCall, Interruption, Step, Tracer},
    },
    sim::runner::Catalog,
};
use std::{cell::Cell, panic::AssertUnwindSafe, sync::Arc};
use tapes::{Entry, RunKey, Tape, Tapes};

std::thread_local! {
    static IGNORES_TAPES: Cell<bool> = const { Cell::new(false) };
}

/// Calls `function`, whose runs start real processes and leave no tape.
pub(crate) fn without_tapes<T>(function: impl FnOnce() -> T) -> T {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            IGNORES_TAPES.set(self.0);
        }
    }
    let _restore = Restore(IGNORES_TAPES.replace(true));
    function()
}

/// The user's program, as one loaded scenario traces it.
#[derive(Clone)]
pub(crate) struct TracedProgram(Arc<Shared>);

struct Shared {
    /// A launcher keeps its own state consistent across a panic.
    launcher: AssertUnwindSafe<Arc<dyn Launcher>>,
    /// The endings of the names that are not traced.
    volatile: Vec<String>,
    tapes: Tapes,
}

impl TracedProgram {
    pub(crate) fn new(launcher: Arc<dyn Launcher>, volatile: Vec<String>) -> Self {
        let launcher = AssertUnwindSafe(launcher);
        Self(Arc::new(Shared { launcher, volatile, tapes: Tapes::default() }))
    }

    /// Returns the program of a scenario, if it traces one.
    pub(crate) fn of(catalog: &Catalog) -> Option<&Self> {
        catalog.traced_program.get()
    }

    /// Adds a warning, which is printed when the command ends.
    pub(crate) fn warn(&self, text: String) {
        self.0.launcher.warn(text);
    }

    pub(crate) fn begin_run<P: Protocol>(&self, ctx: &mut Ctx<'_, P>) -> TracedRun {
        let key = RunKey { seed: ctx.run_seed(), setup: Arc::clone(&ctx.core().setup) };
        let key = Some(key).filter(|_| !IGNORES_TAPES.get());
        let source = match key.as_ref().and_then(|key| self.0.tapes.find(key)) {
            Some(tape) => Source::Tape(tape),
            None => Source::Program(self.0.launcher.tracer(&self.0.volatile), Tape::default()),
        };
        TracedRun { program: self.clone(), key, source, step_count: 0 }
    }
}

/// One run's use of the program. Dropping it ends the process.
pub(crate) struct TracedRun {
    program: TracedProgram,
    /// `None` if the run leaves no tape.
    key: Option<RunKey>,
    source: Source,
    step_count: usize,
}

enum Source {
    Program(Box<dyn Tracer>, Tape),
    Tape(Arc<Tape>),
}

impl TracedRun {
    /// Performs a step, whose file calls become effects of the running handler.
    pub(crate) fn perform<P: Protocol>(
        &mut self,
        step: Step<'_>,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<String, Interruption> {
        let disk = ctx.disk();
        self.perform_on(step, &|call| call.perform(&disk))
    }

    /// Kills the process, if one has started.
    pub(crate) fn kill(&mut self) -> Result<(), Interruption> {
        if self.is_new() {
            return Ok(());
        }
        self.perform_on(Step::Kill, &|_| unreachable!("a killed process makes no call")).map(drop)
    }

    fn perform_on(
        &mut self,
        step: Step<'_>,
        disk: &dyn Fn(&FileCall) -> CallResult,
    ) -> Result<String, Interruption> {
        self.step_count += 1;
        match &mut self.source {
            Source::Tape(tape) => {
                let entry = tape.entries.get(self.step_count - 1);
                let entry = entry.expect("a rerun takes the steps of its first run");
                for (call, result) in &entry.calls {
                    assert_eq!(disk(call), *result, "a rerun gets the results of its first run");
                }
                entry.result.clone()
            }
            Source::Program(tracer, tape) => {
                let mut calls = Vec::new();
                let result = tracer.perform(step, &mut |call| {
                    let result = disk(&call);
                    calls.push((call, result));
                    result
                });
                let refused_call = tracer.refused_call();
                tape.entries.push(Entry { calls, result: result.clone(), refused_call });
                result
            }
        }
    }

    fn steps_taken(&self) -> &[Entry] {
        match &self.source {
            Source::Program(_, tape) => &tape.entries,
            Source::Tape(tape) => &tape.entries[..self.step_count],
        }
    }

    /// Returns whether no process has started yet.
    pub(crate) fn is_new(&self) -> bool {
        self.step_count == 0
    }

    pub(crate) fn has_used_folder(&self) -> bool {
        self.steps_taken().iter().any(|entry| !entry.calls.is_empty())
    }

    /// Names the latest call of the current process that was refused because it is not modelled.
    pub(crate) fn refused_call(&self) -> Option<&'static str> {
        self.steps_taken().last()?.refused_call
    }

    pub(crate) fn warn(&self, text: &str) {
        self.program.warn(text.to_owned());
    }

    /// Stops the whole command with an error, because further runs would fail in the same way.
    pub(crate) fn abort_command(&self, message: String) {
        self.program.0.launcher.abort(message);
    }

    /// Keeps the tape of this run for longer than those of passing ones.
    pub(crate) fn mark_failed(&mut self) {
        if let Source::Program(_, tape) = &mut self.source {
            tape.has_failed = true;
        }
    }

    /// Ends a run that no rerun can outlast, and keeps its tape.
    pub(crate) fn finish(self) {
        if let (Some(key), Source::Program(_, tape)) = (self.key, self.source) {
            self.program.0.tapes.add(key, tape);
        }
    }
}
