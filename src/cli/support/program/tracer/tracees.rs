//! The threads and processes of one boot: their events, and the order in which their calls are served.
//!
//! ```text
//!   waitpid ──▶ a call that changes files or answers ──▶ held until no thread runs ──▶ served
//!           └─▶ any other event ──▶ served at once
//! ```
//!
//! Holding calls makes most programs with background threads repeat. An answer goes first, so that a
//! write is never saved by a sync that its acknowledgement did not wait for. Otherwise the oldest thread
//! goes first.

use super::{
    Halt,
    calls::{Urgency, urgency},
    stop::Stop,
};
use crate::{base::table::Table, cli::support::threads::Deadline};
use nix::{
    errno::Errno,
    libc::{self, user_regs_struct as Registers},
    sys::{
        ptrace,
        signal::{Signal, killpg},
        wait::{WaitPidFlag, WaitStatus, waitpid},
    },
    unistd::Pid,
};
use std::{collections::VecDeque, fmt, fs::File, os::unix::fs::FileExt as _, time::Duration};

const POLL_INTERVAL: Duration = Duration::from_micros(20);
/// The time for which one step waits for running threads. Beyond it, calls are served as they come.
const WAITING_TIME_MAX: Duration = Duration::from_millis(250);
/// After this many steps that have used all that time, some thread is taken to spin.
const IMPATIENT_STEPS_MAX: u32 = 3;

pub(super) enum Event {
    Call(Stop),
    /// A process has started another program.
    Exec(Stop),
}

/// How long to wait for an event.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    Unlimited,
    /// While any thread runs.
    UntilQuiet,
    Brief,
}

/// How the first process has ended.
#[derive(Clone, Copy)]
pub(super) enum Ending {
    Exited(i32),
    Signalled(Signal),
}

/// Completes "the program …".
impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(code) => write!(f, "exited with code {code}"),
            Self::Signalled(signal) => write!(f, "died of {signal}"),
        }
    }
}

#[derive(Default)]
struct Task {
    /// Its `stat` in `/proc`, once that has been read.
    status_file: Option<File>,
    /// The registers to restore when its current call ends.
    original_registers: Option<Registers>,
    held: Option<Stop>,
}

/// Dropping it kills and reaps them all.
pub(super) struct Tracees {
    /// The first process, which leads the group of all.
    root: Pid,
    tasks: Table<Pid, Task>,
    /// The events of other threads that have arrived while one was stepped.
    postponed: VecDeque<WaitStatus>,
    pub(super) has_filter: bool,
    /// The time that this step has waited for running threads.
    waited: Duration,
    impatient_steps: u32,
    is_reaped: bool,
}

impl Tracees {
    pub(super) fn new(root: Pid) -> Self {
        Self {
            root,
            tasks: [(root, Task::default())].into_iter().collect(),
            postponed: VecDeque::new(),
            has_filter: false,
            waited: Duration::ZERO,
            impatient_steps: 0,
            is_reaped: false,
        }
    }

    pub(super) fn group(&self) -> i32 {
        self.root.as_raw()
    }

    pub(super) fn is_root(&self, thread: Pid) -> bool {
        thread == self.root
    }

    pub(super) fn begin_step(&mut self) {
        self.impatient_steps += u32::from(WAITING_TIME_MAX <= self.waited);
        self.waited = Duration::ZERO;
    }

    /// Returns the next event to serve, or `None` if the patience has run out.
    pub(super) fn next(&mut self, patience: Patience) -> Result<Option<Event>, Halt> {
        loop {
            let has_held_call = self.tasks.values().any(|task| task.held.is_some());
            let is_settling = has_held_call || patience == Patience::UntilQuiet;
            // Checked first, since a thread that stops afterwards also counts as asleep.
            let is_quiet = is_settling && self.is_quiet(has_held_call);
            let blocks = patience == Patience::Unlimited && !is_settling;
            match self.next_status(blocks)? {
                WaitStatus::StillAlive if is_quiet => return Ok(self.release()),
                WaitStatus::StillAlive if is_settling => self.pause(),
                WaitStatus::StillAlive => {
                    self.pause();
                    return Ok(None);
                }
                status => {
                    if let Some(event) = self.classify(status)? {
                        return Ok(Some(event));
                    }
                }
            }
        }
    }

    fn next_status(&mut self, blocks: bool) -> Result<WaitStatus, Halt> {
        match self.postponed.pop_front() {
            Some(status) => Ok(status),
            None => self.wait(blocks),
        }
    }

    fn wait(&self, blocks: bool) -> Result<WaitStatus, Halt> {
        let mut flags = WaitPidFlag::__WALL;
        flags.set(WaitPidFlag::WNOHANG, !blocks);
        loop {
            match waitpid(Pid::from_raw(-self.group()), Some(flags)) {
                Err(Errno::EINTR) => {}
                Err(Errno::EINVAL) => {
                    let reason =
                        "the program uses a real-time signal, which the tracer cannot deliver";
                    return Err(Halt::Unmodelled(reason.to_owned()));
                }
                result => return Ok(result?),
            }
        }
    }

    /// Handles a status, and returns the event that must be served now, if it is one.
    fn classify(&mut self, status: WaitStatus) -> Result<Option<Event>, Halt> {
        if let Some(ending) = self.note_end(status) {
            return Err(Halt::Ended(ending));
        }
        // Any of these fails if the thread has been killed since, and its next status then says so.
        match status {
            WaitStatus::PtraceEvent(thread, _, libc::PTRACE_EVENT_SECCOMP) => {
                let Ok(stop) = Stop::of(thread) else { return Ok(None) };
                self.tasks.entry_or_default(thread);
                if self.tasks.len() == 1 || urgency(&stop) == Urgency::Unordered {
                    return Ok(Some(Event::Call(stop)));
                }
                self.tasks.entry_or_default(thread).held = Some(stop);
            }
            WaitStatus::PtraceEvent(thread, _, libc::PTRACE_EVENT_EXEC) => {
                return Ok(Stop::of(thread).ok().map(Event::Exec));
            }
            WaitStatus::PtraceEvent(thread, _, event) => {
                self.tasks.entry_or_default(thread);
                if event != libc::PTRACE_EVENT_STOP
                    && let Ok(child) = ptrace::getevent(thread)
                {
                    self.tasks.entry_or_default(Pid::from_raw(child as i32));
                }
                _ = ptrace::cont(thread, None);
            }
            WaitStatus::PtraceSyscall(thread) => {
                if let Some(original) =
                    self.tasks.entry_or_default(thread).original_registers.take()
                {
                    _ = Stop::of(thread).and_then(|stop| restore_arguments(&stop, original));
                }
                _ = ptrace::cont(thread, None);
            }
            WaitStatus::Stopped(thread, signal) => _ = ptrace::cont(thread, signal),
            _ => {}
        }
        Ok(None)
    }

    /// Forgets a thread that has ended. Returns its ending if it is the first process.
    fn note_end(&mut self, status: WaitStatus) -> Option<Ending> {
        let (thread, ending) = match status {
            WaitStatus::Exited(thread, code) => (thread, Ending::Exited(code)),
            WaitStatus::Signaled(thread, signal, _) => (thread, Ending::Signalled(signal)),
            _ => return None,
        };
        self.tasks.remove(&thread);
        self.is_root(thread).then_some(ending)
    }

    /// Returns whether no thread can make a further call by itself, or waiting for that must end.
    fn is_quiet(&mut self, has_held_call: bool) -> bool {
        let is_impatient =
            WAITING_TIME_MAX <= self.waited || IMPATIENT_STEPS_MAX <= self.impatient_steps;
        // A single thread has no background work. What it does after its answer joins the next step.
        if is_impatient || self.tasks.len() == 1 && !has_held_call {
            return true;
        }
        // One thread can wake another between two readings, so several are read twice.
        let free_count = self.tasks.values().filter(|task| task.held.is_none()).count();
        (0..free_count.min(2))
            .all(|_| !self.tasks.iter_mut().any(|(id, task)| task.is_running(*id)))
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the kernel has no event for a thread that sleeps"
    )]
    fn pause(&mut self) {
        let before = Deadline::now();
        std::thread::sleep(POLL_INTERVAL);
        self.waited += before.elapsed();
    }

    fn release(&mut self) -> Option<Event> {
        let held = self.tasks.values_mut().filter(|task| task.held.is_some());
        let first = held.min_by_key(|task| task.held.as_ref().map(urgency))?;
        first.held.take().map(Event::Call)
    }

    /// Lets a thread run to the next start or end of a system call. Others that stop meanwhile wait.
    pub(super) fn step_to_boundary(&mut self, thread: Pid) -> Result<Stop, Halt> {
        ptrace::syscall(thread, None)?;
        loop {
            match self.wait(true)? {
                WaitStatus::PtraceSyscall(stopped) if stopped == thread => {
                    return Ok(Stop::of(thread)?);
                }
                WaitStatus::Stopped(stopped, signal) if stopped == thread => {
                    ptrace::syscall(thread, signal)?;
                }
                status => {
                    self.postponed.push_back(status);
                    if status.pid() == Some(thread) {
                        return Err(Errno::ESRCH.into());
                    }
                }
            }
        }
    }

    /// Lets a call run to its end, and returns its result. The thread stays stopped.
    pub(super) fn run(&mut self, stop: &Stop) -> Result<i64, Halt> {
        Ok(self.step_to_boundary(stop.thread)?.result())
    }

    /// Lets a call run whose effect is already recorded. No other thread's call may overtake it.
    pub(super) fn run_recorded(&mut self, stop: &Stop) -> Result<(), Halt> {
        if self.tasks.len() > 1 {
            self.run(stop)?;
        }
        Ok(())
    }

    /// Like `run`, with other arguments.
    pub(super) fn run_changed(&mut self, stop: &Stop, changed: Registers) -> Result<i64, Halt> {
        stop.set_registers(changed)?;
        let end = self.step_to_boundary(stop.thread)?;
        restore_arguments(&end, stop.registers)?;
        Ok(end.result())
    }

    /// Gives other arguments to a call that may block. `resume` then lets it run.
    pub(super) fn change_call(&mut self, stop: &Stop, changed: Registers) -> Result<(), Halt> {
        stop.set_registers(changed)?;
        self.tasks.entry_or_default(stop.thread).original_registers = Some(stop.registers);
        Ok(())
    }

    pub(super) fn resume(&self, thread: Pid) -> Result<(), Halt> {
        match self.tasks.get(&thread).is_some_and(|task| task.original_registers.is_some()) {
            true => Ok(ptrace::syscall(thread, None)?),
            false => Ok(ptrace::cont(thread, None)?),
        }
    }

    /// Kills all threads, and waits until they have ended.
    pub(super) fn kill(&mut self) {
        if std::mem::replace(&mut self.is_reaped, true) {
            return;
        }
        _ = killpg(self.root, Signal::SIGKILL);
        while !matches!(self.wait(true), Err(Halt::Failed(_))) {}
    }
}

impl Drop for Tracees {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Code expects a system call to leave its arguments in their registers.
fn restore_arguments(end: &Stop, original: Registers) -> Result<(), Errno> {
    end.set_registers(Registers { rax: end.registers.rax, ..original })
}

impl Task {
    fn is_running(&mut self, id: Pid) -> bool {
        if self.held.is_some() {
            return false;
        }
        if self.status_file.is_none() {
            self.status_file = File::open(format!("/proc/{id}/task/{id}/stat")).ok();
        }
        // The state follows the id and a name of at most 15 bytes, which is in parentheses.
        let mut bytes = [0; 40];
        let length = self.status_file.as_ref().and_then(|file| file.read_at(&mut bytes, 0).ok());
        let text = &bytes[..length.unwrap_or(0)];
        let state = text.iter().rposition(|byte| *byte == b')').and_then(|end| text.get(end + 2));
        matches!(state, Some(b'R' | b'D'))
    }
}
