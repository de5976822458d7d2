//! The tracer of one run: its boots, one after another, in the same files.
//!
//! ```text
//!   Boot ──▶ Request · Pass · Settle … ──▶ Exit or a crash ──▶ Kill ──▶ the folder is compared ──▶ Boot
//! ```

use super::{
    Disk, Halt, Tracing,
    alarm::{Alarm, Ringing},
    files::Files,
    launch::Invocation,
    machine::{Goal, Machine, Surroundings, lives::ending},
    paths::is_temporary_folder,
    refusals::Refusals,
    shim,
};
use crate::{
    base::time,
    engine::api::program::ERROR_OUTPUT_HEADING,
    engine::{
        api::{
            prepared_folder::{Preparation, PreparedFolder},
            private_files::PrivateFiles,
            remarks::{Influences, Remarks},
            tracer::{CallOutcome, Interruption, KernelModel, Observations, Refusal, Step, Tracer},
        },
        sim::cancel::{RunCancelled, unwind_if_cancelled},
        storage::{disk::FileTree, session::DISK_BYTES_MAX},
    },
    linux::{
        kernel::{Kernel, clock::History},
        support::{
            HostFailure,
            temporary_folder::TemporaryFolder,
            time_limit::{Phase, length_of},
        },
    },
};
use std::{io, sync::Arc, time::Duration};

pub(super) struct RunTracer {
    /// Its processes end before the files are removed.
    pub(super) machine: Option<Machine>,
    /// Created at the first boot.
    workplace: Option<(Files, Alarm)>,
    tracing: Arc<Tracing>,
    volatile: Vec<String>,
    pub(super) refusals: Refusals,
    remarks: Remarks,
    boots: u32,
    history: History,
    /// The variables that each boot gets besides the usual ones.
    variables: Vec<(String, String)>,
    prepared: Option<Arc<PreparedFolder>>,
    /// Those of a restart, until its step is observed.
    pub(super) private_files: Option<Arc<PrivateFiles>>,
}

/// The number that a preparation's boot has, so that its random bytes differ from those of every run.
const BOOT_OF_PREPARATION: u32 = u32::MAX;
/// The most that a restart keeps of its private files, for the export.
const EXPORTED_BYTES_MAX: u64 = 8 << 20;

fn real_duration(duration: time::Duration) -> Duration {
    Duration::from_nanos(duration.as_nanos())
}

impl Tracer for RunTracer {
    fn start_from(&mut self, prepared: &Arc<PreparedFolder>) {
        assert_eq!(self.boots, 0, "the run has not begun");
        self.history.ended_at = prepared.ended_at;
        self.remarks.add(&prepared.remarks);
        self.prepared = Some(Arc::clone(prepared));
    }

    fn perform(&mut self, step: Step<'_>, disk: &mut Disk<'_>) -> Result<String, Interruption> {
        unwind_if_cancelled();
        // Only the first boot may include compiling, or the creation of a database.
        let phase = if self.boots == 0 { Phase::Start } else { Phase::Run };
        let limit = length_of(phase, self.tracing.timeout);
        let result = match step {
            Step::Kill => self.kill(),
            Step::Boot { files, model, has_lost_power } => {
                let booted = self
                    .lose_memory(has_lost_power, model)
                    .and_then(|()| self.boot(files, model, limit));
                booted.and_then(|()| self.run("", Goal::Answer, limit, disk))
            }
            Step::Request(line) => self.run(&format!("{line}\n"), Goal::Answer, limit, disk),
            Step::Pass(time) => {
                let end = self.machine().now() + real_duration(time);
                self.run("", Goal::Uptime(end), limit, disk)
            }
            Step::Settle => self.run("", Goal::Quiet, limit, disk),
            Step::Exit => self.run("", Goal::Exit, limit, disk),
            Step::Host(_) => unreachable!("only a cluster has hosts"),
        };
        match (result, &mut self.machine, &self.workplace) {
            (Ok(()), Some(machine), Some((files, _))) => {
                Ok(files.anonymize(&machine.output.take()))
            }
            (Ok(()), ..) => Ok(String::new()),
            (Err(halt), ..) => Err(self.interruption(halt, limit)),
        }
    }

    fn observe(&mut self) -> Observations {
        let refusals = self.refusals_of_boot();
        let (Some(machine), Some((files, _))) = (&mut self.machine, &mut self.workplace) else {
            return Observations { refusals, ..Observations::default() };
        };
        Observations {
            system_calls: std::mem::take(&mut machine.log),
            refusals,
            opened_files: files.folder.take_opened(),
            errors: files.anonymize(machine.output.take_new_errors()),
            private_files: self.private_files.take(),
            ..Observations::default()
        }
    }

    fn finish(&mut self) -> Remarks {
        self.shut_down();
        std::mem::take(&mut self.remarks)
    }
}

impl RunTracer {
    pub(super) fn new(tracing: Arc<Tracing>, volatile: Vec<String>) -> Self {
        let refusals = Refusals::default();
        Self {
            machine: None,
            workplace: None,
            tracing,
            volatile,
            refusals,
            remarks: Remarks::default(),
            boots: 0,
            history: History::NONE,
            variables: Vec::new(),
            prepared: None,
            private_files: None,
        }
    }

    /// Runs the program in an empty folder until it exits, and returns what it has left there.
    pub(super) fn prepare(
        mut self,
        preparation: &Preparation,
        disk: &mut Disk<'_>,
    ) -> Result<PreparedFolder, Interruption> {
        self.variables.clone_from(&preparation.variables);
        self.variables.push(("SPLITBRAIN_PREPARE".to_owned(), "1".to_owned()));
        self.boots = BOOT_OF_PREPARATION - 1;
        let limit = length_of(Phase::Setup, self.tracing.timeout);
        let model = preparation.model;
        let files = &FileTree::default();
        let booted = if preparation.inherits_environment {
            self.boot(files, model, limit)
        } else {
            let invocation = Invocation::with_only(&self.tracing.command, &self.variables);
            self.start(&invocation, files, model)
        };
        let mut private_files = booted
            .and_then(|()| self.run("", Goal::Exit, limit, disk))
            .and_then(|()| self.kill())
            .and_then(|()| Ok(self.files().save_private_files(DISK_BYTES_MAX)?))
            .map_err(|halt| self.interruption(halt, limit))?;
        if !model.is_measured() {
            private_files.entries.retain(|entry| !entry.path.ancestors().any(is_temporary_folder));
        }
        let (files, _) = self.workplace.take().expect("the program has run");
        Ok(files.into_prepared(self.history.ended_at, self.remarks, private_files))
    }

    /// The latest comes last.
    pub(super) fn refusals_of_boot(&self) -> Vec<Refusal> {
        self.refusals.of_boot().iter().map(|(refusal, _)| refusal.clone()).collect()
    }

    pub(super) fn machine(&mut self) -> &mut Machine {
        self.machine.as_mut().expect("the first step is a boot")
    }

    /// Ends what only a kill leaves: the folders in memory, the monotonic clock and the boot's id.
    /// Version 6 keeps them.
    pub(super) fn lose_memory(
        &mut self,
        has_lost_power: bool,
        model: KernelModel,
    ) -> Result<(), Halt> {
        if let Some((files, _)) = &mut self.workplace
            && has_lost_power
            && model != KernelModel::Version6
        {
            files.paths.clear_memory()?;
            self.history.powered_on_at = None;
        }
        Ok(())
    }

    fn boot(
        &mut self,
        files: &FileTree,
        model: KernelModel,
        limit: time::Duration,
    ) -> Result<(), Halt> {
        let tracing = Arc::clone(&self.tracing);
        let invocation = tracing.invocation.get_or_init(|| {
            let words = &tracing.command;
            let trial =
                shim::names_shim(words).then(|| Self::new(Arc::clone(&tracing), Vec::new()));
            trial
                .and_then(|trial| trial.find_target(limit))
                .unwrap_or_else(|| Invocation::of(words))
        });
        let invocation = Invocation { variables: self.variables.clone(), ..invocation.clone() };
        self.start(&invocation, files, model)
    }

    fn start(
        &mut self,
        invocation: &Invocation,
        tree: &FileTree,
        model: KernelModel,
    ) -> Result<(), Halt> {
        self.start_with(invocation, tree, model, |boot, history| Kernel::new(model, boot, history))
    }

    /// `create_kernel` gets the number of the boot, and what that inherits.
    pub(super) fn start_with(
        &mut self,
        invocation: &Invocation,
        tree: &FileTree,
        model: KernelModel,
        create_kernel: impl FnOnce(u32, History) -> Kernel,
    ) -> Result<(), Halt> {
        assert!(self.machine.is_none(), "the previous boot has been killed");
        if let Some((files, _)) = &self.workplace {
            self.private_files = Some(Arc::new(files.save_private_files(EXPORTED_BYTES_MAX)?));
        } else {
            let scratch = self.tracing.scratch.get_or_init(|| TemporaryFolder::create(None));
            let scratch = scratch.as_ref().map_err(|error| io::Error::other(error.to_string()))?;
            let shared = &self.tracing.shared;
            let mut files =
                Files::create(scratch.add_subfolder()?, self.volatile.clone(), shared, model)?;
            if let Some(prepared) = &self.prepared {
                files.start_from(prepared)?;
            }
            self.workplace = Some((files, Alarm::start()?));
        }
        let (files, _) = self.workplace.as_mut().expect("it was just created");
        files.restore(tree, self.history.ended_at)?;

        self.boots += 1;
        self.refusals.begin_boot();
        let kernel = create_kernel(self.boots, self.history);
        let machine = self.machine.insert(Machine::boot(
            invocation,
            (&files.paths.data(), files.paths.root()),
            kernel,
            model,
        )?);
        if files.has_inherited_files() {
            machine.trace_deferred_calls()?;
            machine.thread(machine.root).tracee.store_registers()?;
        }
        Ok(())
    }

    /// Runs the command's shim until it executes the program that it stands for, if it does.
    fn find_target(mut self, limit: time::Duration) -> Option<Invocation> {
        let words = self.tracing.command.clone();
        self.start(&Invocation::of(&words), &FileTree::default(), KernelModel::Seeded(0)).ok()?;
        let mut target = None;
        while target.is_none()
            && self.run("", Goal::Exec, limit, &mut |_| Ok(CallOutcome::Done)).is_ok()
            && !self.machine().output.has_line()
        {
            let root = self.machine().root;
            let process = self.machine().process(root);
            target = shim::target(&words, &process.program.path, process.pid);
        }
        target
    }

    fn run(
        &mut self,
        input: &str,
        goal: Goal,
        limit: time::Duration,
        disk: &mut Disk<'_>,
    ) -> Result<(), Halt> {
        let result = self.watch(limit, disk, |machine, surroundings| {
            machine.run(input.as_bytes(), goal, surroundings)
        });
        match result {
            Err(Halt::Ended(0)) if goal == Goal::Exit => {}
            other => other?,
        }
        self.trace_maps(disk)
    }

    pub(super) fn files(&mut self) -> &mut Files {
        &mut self.workplace.as_mut().expect("the first step is a boot").0
    }

    /// Records the stores to mapped files that no call has followed.
    pub(super) fn trace_maps(&mut self, disk: &mut Disk<'_>) -> Result<(), Halt> {
        self.files().folder.trace_maps(disk)
    }

    /// Runs threads while the alarm watches their processor time.
    pub(super) fn watch(
        &mut self,
        limit: time::Duration,
        disk: &mut Disk<'_>,
        run: impl FnOnce(&mut Machine, &mut Surroundings<'_, '_>) -> Result<(), Halt>,
    ) -> Result<(), Halt> {
        let (files, alarm) = self.workplace.as_mut().expect("the first step is a boot");
        let machine = self.machine.as_mut().expect("the first step is a boot");
        let limit = real_duration(limit);
        alarm.set(machine.group.leader(), limit);
        let _clearing = alarm.clear_on_unwind();
        let mut surroundings =
            Surroundings { files, refusals: &mut self.refusals, alarm, disk, limit };
        match (run(machine, &mut surroundings), alarm.clear()) {
            (Err(Halt::Ended(0)), _) => Err(Halt::Ended(0)),
            // The alarm may have had to kill the program.
            (Err(_), Some(Ringing::TimedOut)) => Err(Halt::TimedOut),
            (Err(_), Some(Ringing::Interrupted)) => Err(Halt::Interrupted),
            (result, _) => result,
        }
    }

    /// Ends the boot, and keeps what its verdict must mention.
    fn shut_down(&mut self) -> Option<&mut Files> {
        let machine = self.machine.take()?;
        let (files, _) = self.workplace.as_mut().expect("a boot has its files");
        self.history = machine.kernel.clock.history();
        files.end_boot(&machine.kernel.processes.ids());
        self.remarks.add(&Remarks {
            refusals: self.refusals.of_boot().iter().cloned().collect(),
            written_outside: files
                .outside
                .written
                .iter()
                .map(|it| it.display().to_string())
                .collect(),
            has_preempted: machine.has_preempted,
            influences: Influences {
                files: std::mem::take(&mut files.opened_versions),
                offers_rdrand: machine.sees_rdrand,
            },
            ..Remarks::default()
        });
        Some(files)
    }

    pub(super) fn kill(&mut self) -> Result<(), Halt> {
        let Some(files) = self.shut_down() else { return Ok(()) };
        files.save_attributes()?;
        match files.folder.find_untraced_change()? {
            None => Ok(()),
            Some(change) => Err(Halt::Unmodelled(format!(
                "the program has changed its folder by a call that splitbrain does not model: {change}"
            ))),
        }
    }

    /// Kills the processes of a step that has failed, and words the reason.
    pub(super) fn interruption(&mut self, halt: Halt, limit: time::Duration) -> Interruption {
        let mut errors = String::new();
        if let (Some(machine), Some((files, _))) = (&mut self.machine, &self.workplace) {
            machine.group.kill();
            match files.anonymize(machine.output.errors()).trim_end() {
                "" => {}
                text => errors = format!("\n{ERROR_OUTPUT_HEADING}\n{text}"),
            }
        }
        // The program has then got errors that no simulated fault explains.
        let scratch = self.tracing.scratch.get().and_then(|scratch| scratch.as_ref().ok());
        if let Some(Err(reason)) = scratch.map(TemporaryFolder::check_room)
            && !matches!(halt, Halt::Interrupted)
        {
            return Interruption::Misbehaved(reason);
        }
        let failure = match halt {
            Halt::Interrupted => std::panic::resume_unwind(Box::new(RunCancelled)),
            Halt::TimedOut => {
                return Interruption::Hung(format!(
                    "did not answer within {limit}\nlook for an endless loop, a deadlock or output \
                     that is not flushed; `--program-timeout` raises the limit{errors}"
                ));
            }
            Halt::Ended(status) => {
                return Interruption::Ended(format!("{}{errors}", ending(status)));
            }
            Halt::Misbehaved(reason) => return Interruption::Misbehaved(reason),
            Halt::Unmodelled(reason) => return Interruption::Unmodelled(reason),
            Halt::Vanished => "its first process has ended before its start".to_owned(),
            Halt::Failed(error) => error.to_string(),
        };
        _ = self.tracing.host_failure.set(HostFailure::Start);
        Interruption::Misbehaved(format!("cannot be traced: {failure}"))
    }
}
