//! Traces the file calls of a user's storage engine, on Linux for x86-64.
//!
//! ```text
//!   the program ──a filtered system call──▶ stops ──▶ the simulated disk ──▶ goes on, or gets an error
//!        └─ reads, locks and maps work on the real files of a scratch folder
//! ```
//!
//! | file | job |
//! |---|---|
//! | `launch`, `filter` | start the program under ptrace, with a seccomp filter that selects its calls |
//! | `tracees`, `stop` | its threads and their order; the registers and memory of one that has stopped |
//! | `calls`, `writes`, `names`, `syncs` | what each call means |
//! | `environment` | its clock and its random bytes |
//! | `folder` | the real files, and their comparison with the traced calls |
//! | `alarm` | ends a step that takes too long |
//!
//! A shim for the C library would be faster, but misses Go and raw system calls.
//!
//! Limits: this is no sandbox. It traces only the child that it starts, and that child's descendants.

#![expect(clippy::disallowed_types, reason = "the threads of a sweep share the tracing's state")]

mod alarm;
mod calls;
mod environment;
mod filter;
mod folder;
mod launch;
mod names;
mod stop;
mod syncs;
mod tracees;
mod writes;

use super::{
    CommandLine, HostFailure,
    child::start_error,
    time_limit::{Phase, TimeLimit},
};
use crate::{
    base::time,
    cli::support::temporary_folder::TemporaryFolder,
    engine::{
        api::tracer::{CallResult, FileCall, Interruption, Step, Tracer},
        sim::cancel::{RunCancelled, unwind_if_cancelled},
        storage::disk::FileTree,
    },
};
use alarm::{Alarm, Ringing};
use calls::{Calls, Output};
use environment::Environment;
use folder::Folder;
use launch::{Launched, Target};
use nix::errno::Errno;
use std::{
    io::{self, ErrorKind, Write as _},
    process::ChildStdin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};
use tracees::{Ending, Event, Patience, Tracees};

/// What the tracers of one command share.
#[derive(Debug)]
pub(super) struct Tracing {
    command: CommandLine,
    /// The value of `--program-timeout`.
    timeout: Option<time::Duration>,
    host_failure: Arc<OnceLock<HostFailure>>,
    scratch: OnceLock<io::Result<TemporaryFolder>>,
    /// The program that the command's shim has started, once one has.
    target: OnceLock<Target>,
    /// Whether a process has answered. Only until then may a start include compiling.
    has_started: AtomicBool,
}

impl Tracing {
    pub(super) fn new(
        command: CommandLine,
        timeout: Option<time::Duration>,
        host_failure: Arc<OnceLock<HostFailure>>,
    ) -> Arc<Self> {
        let (scratch, target, has_started) = Default::default();
        Arc::new(Self { command, timeout, host_failure, scratch, target, has_started })
    }

    /// Fails if this machine cannot trace, or the command names no program.
    pub(super) fn check(&self) -> Result<(), String> {
        launch::find_program(&self.command.words[0])
            .map_err(|error| start_error(&self.command, None, &error))?;
        launch::check_permission().map_err(|error| {
            format!(
                "cannot be traced, because this machine forbids ptrace ({error})\nin Docker, add \
                 `--cap-add SYS_PTRACE`; an engine in Rust can use `DiskHandle` instead"
            )
        })
    }

    pub(super) fn tracer(self: &Arc<Self>, volatile: &[String]) -> Box<dyn Tracer> {
        let tracing = Arc::clone(self);
        let volatile = volatile.to_vec();
        Box::new(RunTracer { process: None, workplace: None, tracing, volatile, boots: 0 })
    }

    pub(super) fn remove_folder(&self) {
        self.scratch.get().into_iter().flatten().for_each(TemporaryFolder::remove);
    }
}

/// The tracer of one run. Its process ends before its folder is removed.
struct RunTracer {
    process: Option<Process>,
    /// Created at the first boot.
    workplace: Option<(Folder, Alarm)>,
    tracing: Arc<Tracing>,
    volatile: Vec<String>,
    boots: u32,
}

/// One boot of the program.
struct Process {
    tracees: Tracees,
    /// `None` once it is closed. Writes to it do not block.
    input: Option<ChildStdin>,
    output: Output,
    environment: Environment,
    refused_call: Option<&'static str>,
}

/// The end of a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    Answer,
    Quiet,
    Exit,
}

/// Why a step has not reached its goal.
enum Halt {
    Ended(Ending),
    Misbehaved(String),
    Unmodelled(String),
    /// The tracer itself has failed.
    Failed(io::Error),
}

impl From<io::Error> for Halt {
    fn from(error: io::Error) -> Self {
        Self::Failed(error)
    }
}

impl From<Errno> for Halt {
    fn from(error: Errno) -> Self {
        Self::Failed(error.into())
    }
}

type Disk<'a> = dyn FnMut(FileCall) -> CallResult + 'a;

impl Tracer for RunTracer {
    fn perform(&mut self, step: Step<'_>, disk: &mut Disk<'_>) -> Result<String, Interruption> {
        unwind_if_cancelled();
        let (line, goal) = match step {
            Step::Kill => return self.kill().map(|()| String::new()),
            Step::Boot(files) => {
                self.boot(files).map_err(|error| self.host_failure(&error))?;
                (String::new(), Goal::Answer)
            }
            Step::Request(line) => (format!("{line}\n"), Goal::Answer),
            Step::Settle => (String::new(), Goal::Quiet),
            Step::Exit => (String::new(), Goal::Exit),
        };
        let has_started = self.tracing.has_started.load(Ordering::Relaxed);
        let phase = if has_started { Phase::Run } else { Phase::Start };
        let (folder, alarm) = self.workplace.as_mut().expect("the first step is a boot");
        let process = self.process.as_mut().expect("the first step is a boot");

        alarm.set(
            TimeLimit::start(phase, self.tracing.timeout, process.tracees.group()),
            process.tracees.group(),
        );
        let result = process.run(line.as_bytes(), goal, (folder, &self.tracing), disk);
        let ringing = alarm.clear();
        if result.is_ok() && ringing.is_none() {
            self.tracing.has_started.store(true, Ordering::Relaxed);
            return Ok(folder.anonymize(&process.output.take()));
        }

        process.tracees.kill();
        let errors = match folder.anonymize(process.output.errors()).trim_end() {
            "" => String::new(),
            text => format!("\nits last error output:\n{text}"),
        };
        Err(match (ringing, result) {
            (Some(Ringing::Interrupted), _) => std::panic::resume_unwind(Box::new(RunCancelled)),
            (Some(Ringing::TimedOut(limit)), _) => Interruption::Hung(format!(
                "did not answer within {limit}\nlook for an endless loop, a deadlock or output \
                 that is not flushed; `--program-timeout` raises the limit{errors}"
            )),
            (None, Err(Halt::Ended(ending))) => Interruption::Ended(format!("{ending}{errors}")),
            (None, Err(Halt::Misbehaved(reason))) => Interruption::Misbehaved(reason),
            (None, Err(Halt::Unmodelled(reason))) => Interruption::Unmodelled(reason),
            (None, Err(Halt::Failed(error))) => self.host_failure(&error),
            (None, Ok(())) => unreachable!("the step has failed"),
        })
    }

    fn refused_call(&self) -> Option<&'static str> {
        self.process.as_ref()?.refused_call
    }
}

impl RunTracer {
    fn boot(&mut self, files: &FileTree) -> io::Result<()> {
        assert!(self.process.is_none(), "the previous process has been killed");
        if self.workplace.is_none() {
            let scratch = self.tracing.scratch.get_or_init(|| TemporaryFolder::create(None));
            let scratch = scratch.as_ref().map_err(|error| io::Error::other(error.to_string()))?;
            let folder = Folder::new(scratch.add_subfolder()?, self.volatile.clone())?;
            self.workplace = Some((folder, Alarm::start()?));
        }
        let (folder, _) = self.workplace.as_mut().expect("it was just created");
        folder.restore(files)?;

        self.boots += 1;
        let words = &self.tracing.command.words;
        let Launched { tracees, input, output } =
            launch::start(words, self.tracing.target.get(), folder.root())?;
        let environment = Environment::of_boot(self.boots);
        self.process =
            Some(Process { tracees, input: Some(input), output, environment, refused_call: None });
        Ok(())
    }

    fn kill(&mut self) -> Result<(), Interruption> {
        let Some(process) = self.process.take() else { return Ok(()) };
        drop(process);
        let (folder, _) = self.workplace.as_ref().expect("a process has a folder");
        match folder.find_untraced_change().map_err(|error| self.host_failure(&error))? {
            None => Ok(()),
            Some(change) => Err(Interruption::Unmodelled(format!(
                "the program has changed its folder by a call that splitbrain does not model: {change}"
            ))),
        }
    }

    fn host_failure(&self, error: &io::Error) -> Interruption {
        _ = self.tracing.host_failure.set(HostFailure::Start);
        Interruption::Misbehaved(format!("cannot be traced: {error}"))
    }
}

impl Process {
    /// Sends the input, and serves the program's calls until it reaches the goal.
    fn run(
        &mut self,
        mut input: &[u8],
        goal: Goal,
        (folder, tracing): (&mut Folder, &Tracing),
        disk: &mut Disk<'_>,
    ) -> Result<(), Halt> {
        if goal == Goal::Exit {
            self.input = None;
        }
        self.tracees.begin_step();
        self.environment.begin_step();
        while goal != Goal::Answer || !self.output.has_line() {
            input = self.send(input)?;
            let patience = match goal {
                Goal::Quiet => Patience::UntilQuiet,
                _ if input.is_empty() => Patience::Unlimited,
                _ => Patience::Brief,
            };
            let event = match self.tracees.next(patience) {
                Ok(None) if goal == Goal::Quiet => break,
                Ok(None) => continue,
                Ok(Some(event)) => event,
                Err(Halt::Ended(Ending::Exited(0))) if goal == Goal::Exit => break,
                Err(halt) => return Err(halt),
            };
            let Self { tracees, output, environment, refused_call, .. } = self;
            let mut calls = Calls { tracees, output, environment, refused_call, folder, disk };
            let result = match event {
                Event::Call(stop) => calls.serve(stop),
                Event::Exec(stop) => calls.begin_program(&stop, tracing),
            };
            match result {
                // Another thread has ended the process. The next event says how.
                Err(Halt::Failed(error)) if stop::has_vanished(&error) => {}
                other => other?,
            }
        }
        folder.trace_maps(disk)
    }

    /// Writes what fits into the program's input, and returns the rest.
    fn send<'a>(&mut self, bytes: &'a [u8]) -> io::Result<&'a [u8]> {
        let Some(input) = self.input.as_mut().filter(|_| !bytes.is_empty()) else { return Ok(&[]) };
        match input.write(bytes) {
            Ok(count) => Ok(&bytes[count..]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(bytes),
            // The program has exited, or will never answer.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(&[]),
            Err(error) => Err(error),
        }
    }
}
