//! The runs of a program whose file calls are traced.
//!
//! ```text
//!   first run of a seed   step ──▶ the tracer ──calls──▶ the disk        all of it goes on a tape
//!   any rerun             step ──▶ the tape   ──calls──▶ the disk        no process is started
//! ```
//!
//! A story, a report and an export all come from reruns. Those replay the tape, so they show the run that
//! has failed, even if the program does not repeat it.

mod admin;
mod cluster;
mod difference;
mod tapes;

pub(crate) use admin::AdminRequest;
pub(crate) use difference::{Cause, Difference};

use super::program::fail_seed;
use crate::{
    base::{
        draws::below,
        ids::{Seed, Topic},
        model_version::Correction,
        table::Set,
        text::diagnostic::{Code, Diagnostic},
        time::Time,
    },
    engine::{
        api::{
            context::Ctx,
            declarations::{Attachment, LoadContext},
            prepared_folder::{Preparation, PreparedFolder},
            program::Launcher,
            protocol::Protocol,
            remarks::Remarks,
            tracer::{CallResult, FileCall, Interruption, KernelModel, Refusal, Step, Tracer},
        },
        faults::script::ChoiceKind,
        observe::record::{Restart, RunRecord},
        sim::{runner::Catalog, setup::RunSetup},
    },
};
use std::{
    cell::Cell,
    panic::AssertUnwindSafe,
    sync::{Arc, OnceLock, PoisonError},
};
use tapes::{Entry, RunKey, Tape, Tapes};

/// The name of the random choice that decides how the threads of a boot are ordered and stalled.
pub(crate) const THREADS_CHOICE: &str = "threads";

/// The bound of a boot's draw. A script shows the draw, so it is short.
const MODES: u64 = 1_000_000;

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

#[expect(clippy::disallowed_types, reason = "the threads of a sweep add to them")]
type Guarded<T> = std::sync::Mutex<T>;

struct Shared {
    /// A launcher keeps its own state consistent across a panic.
    launcher: AssertUnwindSafe<Arc<dyn Launcher>>,
    /// The endings of the names that are not traced.
    volatile: Vec<String>,
    tapes: Tapes,
    checked: Guarded<Set<String>>,
    remarks: Guarded<Remarks>,
}

impl TracedProgram {
    /// Returns the program of the command line, or reports why a scenario cannot have it.
    pub(crate) fn bind(context: &mut LoadContext<'_>, volatile: &[String]) -> Option<Self> {
        let span = context.node.name.unwrap_or(context.node.span);
        let Some(launcher) = context.launcher.cloned() else {
            context.missing_program = Some(span);
            return None;
        };
        if let Err(reason) = launcher.check_tracing() {
            let (message, help) = reason.split_once('\n').unwrap_or((&reason, ""));
            let error = Diagnostic::error(Code::BadSetting, span, format!("the program {message}"));
            context.errors.push(error.label("needs the program").help(help));
            return None;
        }
        Some(Self::new(launcher, volatile.to_vec()))
    }

    fn new(launcher: Arc<dyn Launcher>, volatile: Vec<String>) -> Self {
        let launcher = AssertUnwindSafe(launcher);
        Self(Arc::new(Shared {
            launcher,
            volatile,
            tapes: Tapes::default(),
            checked: Guarded::default(),
            remarks: Guarded::default(),
        }))
    }

    /// Returns the program of a scenario, if it traces one.
    pub(crate) fn of(catalog: &Catalog) -> Option<&Self> {
        catalog.traced_program.get()
    }

    /// Adds a warning, which is printed when the command ends.
    pub(crate) fn warn(&self, text: String) {
        self.0.launcher.warn(text);
    }

    /// Adds a remark that needs no action, unless the command has one already.
    pub(crate) fn note(&self, text: String) {
        self.0.launcher.note(text);
    }

    /// Returns `true` once for each subject. A sweep runs its first seed twice, and the first of each failure.
    pub(crate) fn claim_check(&self, subject: &str) -> bool {
        self.0.checked.lock().unwrap_or_else(PoisonError::into_inner).insert(subject.to_owned())
    }

    /// Returns the warnings that a verdict on the runs so far must have.
    pub(crate) fn warnings_of_verdict(&self) -> Vec<String> {
        self.0.remarks.lock().unwrap_or_else(PoisonError::into_inner).warnings()
    }

    /// Makes the reruns of a seed with this setup replay a run, which another plan may have made.
    pub(crate) fn adopt(&self, seed: Seed, setup: &Arc<RunSetup>, run: &RunRecord) {
        if let Some(tape) = tape_of(run) {
            self.0.tapes.add(RunKey { seed, setup: Arc::clone(setup) }, Arc::clone(tape));
        }
    }

    /// Returns the folder that the program prepares. It does so once in a command, and a failure stops
    /// that command.
    pub(crate) fn prepared_folder<P: Protocol>(&self, ctx: &mut Ctx<'_, P>) -> Arc<PreparedFolder> {
        self.prepare(&Preparation {
            volatile: self.0.volatile.clone(),
            variables: Vec::new(),
            inherits_environment: true,
            model: seeded_model(0, ctx),
        })
    }

    fn prepare(&self, preparation: &Preparation) -> Arc<PreparedFolder> {
        self.0.launcher.prepare(preparation).unwrap_or_else(|reason| {
            self.0.launcher.abort(format!("the program {reason}"));
            fail_seed(&format!("it {reason}"))
        })
    }

    pub(crate) fn begin_run<P: Protocol>(&self, ctx: &mut Ctx<'_, P>) -> TracedRun {
        self.begin_run_with(ctx, || self.0.launcher.tracer(&self.0.volatile))
    }

    /// `create_tracer` is called unless a tape has the run.
    fn begin_run_with<P: Protocol>(
        &self,
        ctx: &mut Ctx<'_, P>,
        create_tracer: impl FnOnce() -> Box<dyn Tracer>,
    ) -> TracedRun {
        let key = RunKey { seed: ctx.run_seed(), setup: Arc::clone(&ctx.core().original_setup) };
        let key = Some(key).filter(|_| !IGNORES_TAPES.get());
        let source = match key.as_ref().and_then(|key| self.0.tapes.find(key)) {
            Some(tape) => Source::Tape(tape),
            None => Source::Program(create_tracer(), Tape::default()),
        };
        let finished = FinishedTape::default();
        ctx.core().observer.record.tape = Attachment::new(Arc::clone(&finished));
        TracedRun {
            program: self.clone(),
            key,
            source,
            finished,
            step_count: 0,
            last_step_at: Time::ZERO,
            survived: Set::new(),
            remarks: Remarks::default(),
        }
    }
}

fn seeded_model<P: Protocol>(draw: u64, ctx: &mut Ctx<'_, P>) -> KernelModel {
    match ctx.has(Correction::MeasuredKernel) {
        true => KernelModel::Seeded(draw),
        false => KernelModel::Version7(draw),
    }
}

/// A run's record has this from its first step on, and its tape at its end.
type FinishedTape = Arc<OnceLock<Arc<Tape>>>;

fn tape_of(run: &RunRecord) -> Option<&Arc<Tape>> {
    run.tape.get::<FinishedTape>()?.get().filter(|tape| tape.is_whole())
}

/// Compares what a program has done in two runs that have both ended.
pub(crate) fn find_difference(one: &RunRecord, other: &RunRecord) -> Option<(Difference, Cause)> {
    let [one, other] = [one, other].map(|run| run.tape.get::<FinishedTape>()?.get());
    Some((difference::between(one?, other?)?, Cause::of(one?, other?)))
}

/// One run's use of the program. Dropping it ends the process.
pub(crate) struct TracedRun {
    program: TracedProgram,
    /// `None` if the run leaves no tape for reruns.
    key: Option<RunKey>,
    source: Source,
    finished: FinishedTape,
    step_count: usize,
    /// The simulator's time of the latest step.
    last_step_at: Time,
    /// The refusals despite which the program has stored a value.
    survived: Set<Refusal>,
    /// Those that its protocol has added to the tracer's.
    remarks: Remarks,
}

enum Source {
    Program(Box<dyn Tracer>, Tape),
    Tape(Arc<Tape>),
}

impl TracedRun {
    /// Gives a new or wiped disk a copy of a prepared folder. Call it in each boot, before any use of
    /// the disk.
    pub(crate) fn start_from<P: Protocol>(
        &mut self,
        prepared: &Arc<PreparedFolder>,
        ctx: &mut Ctx<'_, P>,
    ) {
        ctx.install_files(&prepared.files);
        if let (0, Source::Program(tracer, _)) = (self.step_count, &mut self.source) {
            tracer.start_from(prepared);
        }
    }

    /// Performs a step, whose file calls become effects of the running handler.
    pub(crate) fn perform<P: Protocol>(
        &mut self,
        step: Step<'_>,
        ctx: &mut Ctx<'_, P>,
    ) -> Result<String, Interruption> {
        self.last_step_at = ctx.true_time();
        let disk = ctx.disk();
        let result = self.perform_on(step, &mut |call| call.perform(&disk));
        if let Some(Entry { observations, .. }) = self.steps_taken().last() {
            ctx.note_opened_files(&observations.opened_files);
            ctx.note_error_output(&observations.errors);
        }
        self.note_private_files(ctx);
        result
    }

    /// Keeps the private files for the export, if the latest step was a restart of this node.
    pub(crate) fn note_private_files<P: Protocol>(&self, ctx: &mut Ctx<'_, P>) {
        let latest = self.steps_taken().last();
        if let Some(files) = latest.and_then(|entry| entry.observations.private_files.clone()) {
            let node = ctx.me();
            let observer = &mut ctx.core().observer;
            let after = observer.trace().latest();
            observer.record.restarts.push(Restart { node, after, files });
        }
    }

    /// Draws the order and the stalls of a boot's threads. A calm script has no stalls.
    pub(crate) fn draw_model<P: Protocol>(ctx: &mut Ctx<'_, P>) -> KernelModel {
        if !ctx.has(Correction::SeededKernel) {
            return KernelModel::Version6;
        }
        let me = ctx.me();
        let draw = |random| below(random, MODES);
        let draw = ctx.core().draw_choice(me, THREADS_CHOICE, Topic::NONE, ChoiceKind::Free, draw);
        seeded_model(draw, ctx)
    }

    /// Returns the step that lets the time pass which the simulator has spent since the last one.
    pub(crate) fn catch_up<P: Protocol>(&self, ctx: &mut Ctx<'_, P>) -> Option<Step<'static>> {
        let elapsed = ctx.true_time().saturating_since(self.last_step_at);
        (ctx.has(Correction::SeededKernel) && !elapsed.is_zero()).then_some(Step::Pass(elapsed))
    }

    /// Kills the process, if one has started.
    pub(crate) fn kill(&mut self) -> Result<(), Interruption> {
        if self.is_new() {
            return Ok(());
        }
        self.perform_on(Step::Kill, &mut |_| unreachable!("a killed process makes no call"))
            .map(drop)
    }

    fn perform_on(
        &mut self,
        step: Step<'_>,
        disk: &mut dyn FnMut(&FileCall) -> CallResult,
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
                    calls.push((call, result.clone()));
                    result
                });
                let observations = tracer.observe();
                tape.push(Entry { calls, result: result.clone(), observations });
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

    /// Returns the refusals of the current boot, the latest last.
    fn refusals(&self) -> &[Refusal] {
        self.steps_taken().last().map_or(&[], |entry| &entry.observations.refusals)
    }

    /// Notes that the program has stored a value, and so has a way around all refusals so far.
    pub(crate) fn note_success(&mut self) {
        for refusal in self.refusals().to_vec() {
            self.survived.insert(refusal);
        }
    }

    /// Returns the latest refusal of the current boot that may be the cause of a failure.
    pub(crate) fn suspect_refusal(&self) -> Option<&Refusal> {
        self.refusals().iter().rfind(|refusal| !self.survived.contains(*refusal))
    }

    pub(crate) fn warn(&self, text: &str) {
        self.program.warn(text.to_owned());
    }

    /// Stops the whole command with an error, because further runs would fail in the same way.
    pub(crate) fn abort_command(&self, message: String) {
        self.program.0.launcher.abort(message);
    }

    /// Like `abort_command`, with the exit code of an error in the arguments.
    pub(crate) fn reject_program(&self, message: String) {
        self.program.0.launcher.reject(message);
    }

    /// Notes the result of a draw of `admin NAME`. A command that never sends it gets a warning.
    pub(crate) fn note_admin_draw(&mut self, line: String, is_sent: bool) {
        *self.remarks.admin_requests.entry_or_default(line) |= is_sent;
    }

    /// Notes the end of a client's request, with the driver's error unless it was answered.
    pub(crate) fn note_reply(&mut self, kind: &'static str, error: Option<String>) {
        if self.remarks.request_errors.get(kind) != Some(&None) {
            self.remarks.request_errors.insert(kind, error);
        }
    }

    /// Keeps the tape of this run for longer than those of passing ones.
    pub(crate) fn mark_failed(&mut self) {
        if let Source::Program(_, tape) = &mut self.source {
            tape.has_failed = true;
        }
    }

    /// Ends a run that no rerun can outlast, and keeps its tape.
    pub(crate) fn finish(self) {
        let tape = match self.source {
            Source::Tape(tape) => tape,
            Source::Program(mut tracer, mut tape) => {
                let mut remarks = tracer.finish();
                tape.influences = std::mem::take(&mut remarks.influences);
                remarks.add(&self.remarks);
                let Shared { launcher, remarks: all, .. } = &*self.program.0;
                launcher.add_remarks(&remarks);
                all.lock().unwrap_or_else(PoisonError::into_inner).add(&remarks);

                let tape = Arc::new(tape);
                if let Some(key) = self.key.filter(|_| tape.is_whole()) {
                    self.program.0.tapes.add(key, Arc::clone(&tape));
                }
                tape
            }
        };
        _ = self.finished.set(tape);
    }
}
