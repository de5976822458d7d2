//! The real threads of one boot: their stops, and the system calls that the tracer runs in them.
//!
//! ```text
//!   a traced call ──▶ its entry ──▶ Linux runs it, or the tracer skips it and sets its result
//!                         └─ `run` ──▶ outside any call ──`run` again──▶ through a `syscall` instruction
//! ```
//!
//! All threads are stopped, except the one that the tracer waits for. All stay in one process group,
//! which is how they are awaited and killed.

use super::{
    Halt,
    linux::{self, Until},
    memory::Memory,
};
use crate::base::table::Table;
use nix::{
    errno::Errno,
    libc::{self, c_int, c_long, user_regs_struct as Registers},
    sys::{
        ptrace,
        signal::{Signal, killpg},
    },
    unistd::Pid,
};
use rustix::process::{WaitId, WaitIdOptions, WaitOptions, waitid, waitpgid, waitpid};

/// The length of the instruction `syscall`.
pub(super) const INSTRUCTION_BYTES: u64 = 2;
/// The number of a call that Linux skips.
const NO_CALL: u64 = u64::MAX;
/// Linux's internal results of a call that a signal has interrupted.
const RESTART_RESULTS: std::ops::RangeInclusive<i64> = -516..=-512;
/// `-ERESTARTSYS`: the call starts again if the signal's handler has `SA_RESTART`.
const RESTART_IF_ASKED: i64 = -512;
/// `-ERESTARTNOINTR`: the call always starts again.
const RESTART_ALWAYS: i64 = -513;
const WAIT_FLAGS: u32 = (libc::__WALL | libc::__WNOTHREAD) as u32;

pub(super) type Arguments = [u64; 6];

/// Why a thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// With the status as `wait` encodes it.
    Ended(c_int),
    /// The filter traces the call that it is about to make.
    Call,
    /// The start or the end of a call, after `Until::Boundary`.
    Boundary,
    /// It has created a thread or a process.
    Clone,
    Exec,
    Signal(c_int),
}

impl Stop {
    fn of(status: c_int) -> Self {
        if !libc::WIFSTOPPED(status) {
            return Self::Ended(status);
        }
        match (status >> 16, libc::WSTOPSIG(status)) {
            (libc::PTRACE_EVENT_SECCOMP, _) => Self::Call,
            (libc::PTRACE_EVENT_EXEC, _) => Self::Exec,
            (0, signal) if signal == libc::SIGTRAP | 0x80 => Self::Boundary,
            (0, signal) => Self::Signal(signal),
            _ => Self::Clone,
        }
    }
}

/// The process group of all threads. Dropping it kills and reaps them.
pub(super) struct Group {
    leader: Pid,
    /// The stops of other threads than the awaited one: first stops, and ends.
    unclaimed: Table<Pid, Stop>,
    is_reaped: bool,
}

impl Group {
    pub(super) fn new(leader: Pid) -> Self {
        Self { leader, unclaimed: Table::new(), is_reaped: false }
    }

    pub(super) fn leader(&self) -> Pid {
        self.leader
    }

    fn id(&self) -> rustix::process::Pid {
        rustix::process::Pid::from_raw(self.leader.as_raw()).expect("a child's id is positive")
    }

    /// Waits until some thread has stopped or ended, without reaping it.
    pub(super) fn await_any(&self) {
        let options = WaitIdOptions::EXITED
            | WaitIdOptions::NOWAIT
            | WaitIdOptions::from_bits_retain(WAIT_FLAGS);
        _ = rustix::io::retry_on_intr(|| waitid(WaitId::Pgid(Some(self.id())), options));
    }

    fn next_stop(&self) -> Result<(Pid, Stop), Halt> {
        let options = WaitOptions::from_bits_retain(WAIT_FLAGS);
        let found = rustix::io::retry_on_intr(|| waitpgid(self.id(), options))?;
        let (thread, status) = found.expect("a blocking wait has a result");
        Ok((Pid::from_raw(thread.as_raw_pid()), Stop::of(status.as_raw())))
    }

    /// Waits for a thread. A process's first thread ends only after the others have been reaped, and
    /// one that calls `exec` takes that thread's id, so this waits for any.
    pub(super) fn wait_for(&mut self, thread: Pid) -> Result<Stop, Halt> {
        if let Some(stop) = self.unclaimed.remove(&thread) {
            return Ok(stop);
        }
        loop {
            if let Some(stop) = self.take_next(thread)? {
                return Ok(stop);
            }
        }
    }

    /// Like `take_next`, after `await_any`. Linux finds one thread at once, but scans all for a group.
    pub(super) fn take_awaited(&mut self, thread: Pid) -> Result<Option<Stop>, Halt> {
        let options = WaitOptions::from_bits_retain(WAIT_FLAGS) | WaitOptions::NOHANG;
        let id = rustix::process::Pid::from_raw(thread.as_raw()).expect("a thread has an id");
        match waitpid(Some(id), options) {
            Ok(Some((_, status))) => Ok(Some(Stop::of(status.as_raw()))),
            _ => self.take_next(thread),
        }
    }

    /// Takes the next stop of any thread, and returns it if it is this one's.
    fn take_next(&mut self, thread: Pid) -> Result<Option<Stop>, Halt> {
        let (stopped, stop) = self.next_stop()?;
        if stopped == thread || stop == Stop::Exec {
            return Ok(Some(stop));
        }
        self.unclaimed.insert(stopped, stop);
        Ok(None)
    }

    /// Waits until a dying thread has ended, and returns its status.
    pub(super) fn reap(&mut self, thread: Pid) -> Result<c_int, Halt> {
        loop {
            match self.wait_for(thread)? {
                Stop::Ended(status) => return Ok(status),
                _ => _ = linux::resume(thread, Until::Event, 0),
            }
        }
    }

    pub(super) fn forget(&mut self, thread: Pid) {
        self.unclaimed.remove(&thread);
    }

    /// Keeps the end of a thread for `reap`.
    pub(super) fn note_end(&mut self, thread: Pid, status: c_int) -> Halt {
        self.unclaimed.insert(thread, Stop::Ended(status));
        Halt::Vanished
    }

    /// Kills all threads, and waits until they have ended.
    pub(super) fn kill(&mut self) {
        if std::mem::replace(&mut self.is_reaped, true) {
            return;
        }
        _ = killpg(self.leader, Signal::SIGKILL);
        // Orphans become children of any thread of this process.
        let options = WaitOptions::from_bits_retain(libc::__WALL as u32);
        while rustix::io::retry_on_intr(|| waitpgid(self.id(), options)).is_ok() {}
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Where a call that the tracer runs has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// An error is its negated number.
    Returned(i64),
    Cloned,
    Executed,
}

/// A stopped thread.
pub(super) struct Tracee {
    pub(super) thread: Pid,
    pub(super) process: Pid,
    /// As the program had them when it stopped.
    pub(super) registers: Registers,
    /// Whether Linux is about to run the program's own call.
    is_at_entry: bool,
    /// The address of a `syscall` instruction, for calls that the tracer injects.
    pub(super) instruction: u64,
}

impl Tracee {
    pub(super) fn new(thread: Pid, process: Pid) -> Result<Self, Halt> {
        let registers = ptrace::getregs(thread)?;
        Ok(Self { thread, process, registers, is_at_entry: false, instruction: 0 })
    }

    pub(super) fn memory(&self) -> Memory {
        Memory(self.thread)
    }

    /// Reads the registers of a thread that has just stopped.
    pub(super) fn note_stop(&mut self, stop: Stop) -> Result<(), Halt> {
        self.registers = ptrace::getregs(self.thread)?;
        self.is_at_entry = stop == Stop::Call;
        self.instruction = self.registers.rip.wrapping_sub(INSTRUCTION_BYTES);
        Ok(())
    }

    pub(super) fn is_at_entry(&self) -> bool {
        self.is_at_entry
    }

    /// Returns whether a signal has interrupted a call, which Linux will start again.
    pub(super) fn is_restarting(&self) -> bool {
        self.number() >= 0 && RESTART_RESULTS.contains(&self.registers.rax.cast_signed())
    }

    pub(super) fn number(&self) -> c_long {
        self.registers.orig_rax.cast_signed()
    }

    pub(super) fn arguments(&self) -> Arguments {
        let Registers { rdi, rsi, rdx, r10, r8, r9, .. } = self.registers;
        [rdi, rsi, rdx, r10, r8, r9]
    }

    pub(super) fn store_registers(&self) -> Result<(), Halt> {
        Ok(ptrace::setregs(self.thread, self.registers)?)
    }

    /// Ends the program's call with a result. An error is its negated number.
    pub(super) fn finish(&mut self, result: i64) -> Result<(), Halt> {
        self.registers.orig_rax = NO_CALL;
        self.registers.rax = result.cast_unsigned();
        self.store_registers()
    }

    /// Makes the program repeat its call, after any signal's handler.
    pub(super) fn repeat(&mut self) -> Result<(), Halt> {
        self.registers.rip -= INSTRUCTION_BYTES;
        self.finish(self.number())
    }

    /// Ends the program's call because of a pending signal, whose handler decides between `EINTR` and a
    /// restart.
    pub(super) fn interrupt(&mut self, group: &mut Group) -> Result<(), Halt> {
        // Linux restarts only a call that it has not skipped.
        if self.is_at_entry {
            self.run(group, libc::SYS_getppid, [0; 6])?;
        }
        self.registers.rax = RESTART_IF_ASKED.cast_unsigned();
        self.store_registers()
    }

    /// Brings the thread to the entry of a call.
    pub(super) fn enter(
        &mut self,
        group: &mut Group,
        number: c_long,
        arguments: Arguments,
    ) -> Result<(), Halt> {
        let [rdi, rsi, rdx, r10, r8, r9] = arguments;
        let orig_rax = number.cast_unsigned();
        let call = Registers { rdi, rsi, rdx, r10, r8, r9, orig_rax, ..self.registers };
        if std::mem::replace(&mut self.is_at_entry, false) {
            if (number, arguments) != (self.number(), self.arguments()) {
                ptrace::setregs(self.thread, call)?;
            }
            return Ok(());
        }

        let before = Registers { rax: orig_rax, orig_rax: NO_CALL, rip: self.instruction, ..call };
        ptrace::setregs(self.thread, before)?;
        // No handler may run on the way to the instruction.
        let mask = linux::signal_mask(self.thread)?;
        linux::set_signal_mask(self.thread, u64::MAX)?;
        let stop = self.advance(group)?;
        if stop != Stop::Boundary {
            return Err(Halt::unexpected(stop));
        }
        Ok(linux::set_signal_mask(self.thread, mask)?)
    }

    /// Lets a call that was entered go on to its end, or to its event.
    pub(super) fn proceed(&mut self, group: &mut Group) -> Result<Progress, Halt> {
        match self.advance(group)? {
            Stop::Boundary => {
                Ok(Progress::Returned(ptrace::getregs(self.thread)?.rax.cast_signed()))
            }
            Stop::Clone => Ok(Progress::Cloned),
            Stop::Exec => Ok(Progress::Executed),
            stop => Err(Halt::unexpected(stop)),
        }
    }

    fn advance(&self, group: &mut Group) -> Result<Stop, Halt> {
        loop {
            linux::resume(self.thread, Until::Boundary, 0)?;
            match group.wait_for(self.thread)? {
                // The filter traces an injected call too, and the alarm may have come late.
                Stop::Call | Stop::Signal(libc::SIGSTOP) => {}
                Stop::Ended(status) => return Err(group.note_end(self.thread, status)),
                stop => return Ok(stop),
            }
        }
    }

    /// Runs a call that does not block, until its end or its event.
    pub(super) fn start(
        &mut self,
        group: &mut Group,
        number: c_long,
        arguments: Arguments,
    ) -> Result<Progress, Halt> {
        loop {
            self.enter(group, number, arguments)?;
            // A late alarm makes `clone` start again.
            match self.proceed(group)? {
                Progress::Returned(RESTART_ALWAYS) => {}
                progress => return Ok(progress),
            }
        }
    }

    /// Runs a call that neither blocks nor has an event. An error is its negated number.
    pub(super) fn run(
        &mut self,
        group: &mut Group,
        number: c_long,
        arguments: Arguments,
    ) -> Result<i64, Halt> {
        match self.start(group, number, arguments)? {
            Progress::Returned(result) => Ok(result),
            other => unreachable!("this call has no event, but has {other:?}"),
        }
    }

    /// Runs a call of the tracer's own, which must succeed. `action` completes "cannot …".
    pub(super) fn inject(
        &mut self,
        group: &mut Group,
        action: &str,
        number: c_long,
        arguments: Arguments,
    ) -> Result<u64, Halt> {
        let result = self.run(group, number, arguments)?;
        let error = || Errno::from_raw(-result as i32).desc();
        u64::try_from(result).map_err(|_| Halt::failed(format!("cannot {action}: {}", error())))
    }
}
