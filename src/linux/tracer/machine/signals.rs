//! Sends signals between the processes of one boot, and delivers them with virtual senders.
//!
//! ```text
//!   kill, a timer ──▶ the tracer queues it in Linux ──▶ the thread's next turn ──▶ its handler
//!                          └─ a parked thread tries its call again, and finds the signal pending
//! ```
//!
//! Linux holds the pending signals, the masks and the handlers. Only threads that are traced and not yet
//! reaped get a signal, so no id can name another process.

use super::Machine;
use crate::linux::{
    kernel::{Id, clock::ClockKind, processes::USER, timers::TimerId},
    tracer::{
        Halt,
        channels::Object,
        linux::{self, SignalInfo},
        memory::{Field as _, u32_at},
        vdso::{INSTRUCTION, SCRATCH},
    },
};
use nix::{
    libc::{self, c_int},
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use rustix::process::{Resource, Rlimit, prlimit};
use std::{fs, io};

/// The offsets of the fields of a `siginfo_t`.
pub(in crate::linux::tracer) mod field {
    pub(in crate::linux::tracer) const NUMBER: usize = 0;
    pub(in crate::linux::tracer) const ERROR: usize = 4;
    pub(in crate::linux::tracer) const CODE: usize = 8;
    pub(in crate::linux::tracer) const SENDER: usize = 16;
    pub(in crate::linux::tracer) const USER: usize = 20;
    pub(in crate::linux::tracer) const OVERRUNS: usize = 20;
    /// Also the status of a child.
    pub(in crate::linux::tracer) const VALUE: usize = 24;
    pub(in crate::linux::tracer) const CHILD_TIMES: std::ops::Range<usize> = 32..48;
}

/// Linux lets a process send only the code `SI_QUEUE`, so the true code travels in `si_errno`, below
/// this mark.
const MARK: u32 = 0x5342_0000;
const IGNORED_BY_DEFAULT: u64 =
    bit(libc::SIGCHLD) | bit(libc::SIGCONT) | bit(libc::SIGURG) | bit(libc::SIGWINCH);
/// A thread that blocks these has blocked all signals.
const OTHER_FAULTS: u64 = bit(libc::SIGILL) | bit(libc::SIGBUS) | bit(libc::SIGFPE);

/// A process that dies of one of these has crashed, unless another has sent it.
pub(super) const CRASHES: u64 =
    OTHER_FAULTS | bit(libc::SIGSEGV) | bit(libc::SIGABRT) | bit(libc::SIGTRAP) | bit(libc::SIGSYS);
/// By default, each of these makes Linux write a core file.
const DUMPING: u64 = CRASHES | bit(libc::SIGQUIT) | bit(libc::SIGXCPU) | bit(libc::SIGXFSZ);

/// Keeps a dying process from leaving a core file on the machine, although it may have raised its limit.
fn forbid_core_file(process: Pid) -> io::Result<()> {
    let process = rustix::process::Pid::from_raw(process.as_raw());
    // Linux ignores the limit 0 if it passes core files to a program, but not the limit 1.
    let set = |bytes| prlimit(process, Resource::Core, Rlimit { current: bytes, maximum: bytes });
    Ok(set(Some(1)).or_else(|_| set(Some(0))).map(drop)?)
}

/// Returns the bit of a signal in a mask.
pub(in crate::linux::tracer) const fn bit(signal: c_int) -> u64 {
    1 << (signal - 1)
}

/// What a handler learns about the cause of its signal.
#[derive(Clone, Copy)]
pub(in crate::linux::tracer) struct Origin {
    pub(in crate::linux::tracer) code: c_int,
    /// A process, or the number of a timer.
    pub(in crate::linux::tracer) sender: i32,
    pub(in crate::linux::tracer) value: u64,
}

impl Origin {
    pub(in crate::linux::tracer) const KERNEL: Self =
        Self { code: libc::SI_KERNEL, sender: 0, value: 0 };

    pub(in crate::linux::tracer) fn process(sender: Id) -> Self {
        Self { code: libc::SI_USER, sender: sender.0, value: 0 }
    }

    fn disguise(self, signal: c_int) -> SignalInfo {
        let has_user = ![libc::SI_KERNEL, libc::SI_TIMER].contains(&self.code);
        let mut info = [0; _];
        signal.store(&mut info[field::NUMBER..]);
        (MARK | u32::from(self.code as u16)).store(&mut info[field::ERROR..]);
        libc::SI_QUEUE.store(&mut info[field::CODE..]);
        self.sender.store(&mut info[field::SENDER..]);
        (if has_user { USER } else { 0 }).store(&mut info[field::USER..]);
        self.value.store(&mut info[field::VALUE..]);
        info
    }
}

/// The signal of a POSIX timer.
#[derive(Clone, Copy)]
pub(in crate::linux::tracer) struct Notification {
    pub(in crate::linux::tracer) signal: c_int,
    pub(in crate::linux::tracer) thread: Option<Id>,
    pub(in crate::linux::tracer) origin: Origin,
}

pub(in crate::linux::tracer) struct PosixTimer {
    pub(in crate::linux::tracer) clock: ClockKind,
    pub(in crate::linux::tracer) notification: Option<Notification>,
    /// The expirations that its latest signal stands for, besides the first.
    pub(in crate::linux::tracer) overruns: u64,
    /// Those of its last delivered signal.
    pub(in crate::linux::tracer) delivered_overruns: u64,
    /// Whether its latest signal has not been delivered.
    pub(in crate::linux::tracer) is_signal_queued: bool,
}

/// A `signalfd`. A real one would report the tracer's signals when the tracer polls it.
pub(in crate::linux::tracer) struct SignalFile {
    /// The process that has last used it.
    pub(in crate::linux::tracer) process: Id,
    pub(in crate::linux::tracer) mask: u64,
}

/// The masks of a thread.
pub(in crate::linux::tracer) struct SignalState {
    pub(in crate::linux::tracer) pending: u64,
    pub(in crate::linux::tracer) blocked: u64,
    ignored: u64,
    caught: u64,
}

impl SignalState {
    fn of(thread: Pid) -> io::Result<Self> {
        let text = fs::read(format!("/proc/{thread}/status"))?;
        let text = String::from_utf8_lossy(&text);
        let mask = |name: &str| {
            let value = text.lines().find_map(|line| line.strip_prefix(name));
            value.and_then(|value| u64::from_str_radix(value.trim(), 16).ok()).unwrap_or(0)
        };
        let caught = mask("SigCgt:");
        Ok(Self {
            // SIGSTOP comes only from the alarm.
            pending: (mask("SigPnd:") | mask("ShdPnd:")) & !bit(libc::SIGSTOP),
            blocked: mask("SigBlk:"),
            ignored: mask("SigIgn:") | IGNORED_BY_DEFAULT & !caught,
            caught,
        })
    }

    /// Returns whether a signal would interrupt a wait under this mask.
    pub(in crate::linux::tracer) fn interrupts(&self, blocked: u64) -> bool {
        self.pending & !blocked & !self.ignored != 0
    }
}

impl Machine {
    /// Returns the masks of a thread, unless it has no pending signal.
    pub(in crate::linux::tracer) fn pending_signals(
        &mut self,
        id: Id,
    ) -> io::Result<Option<SignalState>> {
        let thread = self.thread(id);
        if !thread.is_signalled {
            return Ok(None);
        }
        let state = SignalState::of(thread.tracee.thread)?;
        thread.is_signalled = state.pending != 0;
        Ok(thread.is_signalled.then_some(state))
    }

    /// Sends a signal to a process, or to one of its threads. SIGKILL ends the process at once.
    pub(in crate::linux::tracer) fn send_signal(
        &mut self,
        process: Id,
        thread: Option<Id>,
        signal: c_int,
        origin: Origin,
    ) -> Result<(), Halt> {
        let Some(pid) = self.processes.get(&process).map(|process| process.pid) else {
            return Ok(());
        };
        if signal == 0 {
            return Ok(());
        }
        if signal == libc::SIGKILL {
            self.release_futexes_of_process(process)?;
            kill(pid, Signal::SIGKILL)?;
            return self.end_process(process);
        }

        if origin.sender != process.0 {
            self.process(process).sent_signals |= bit(signal);
        }
        let thread = thread.or_else(|| self.first_taker(process, signal));
        let real = match thread.map(|thread| self.threads.get(&thread)) {
            Some(None) => return Ok(()),
            found => found.flatten().map(|thread| thread.tracee.thread),
        };
        // If something outside has killed the process, its next turn shows that.
        _ = linux::queue_signal(pid, real, signal, &origin.disguise(signal));
        self.notice_signal(process, thread, signal);
        Ok(())
    }

    /// Sends the signal of a POSIX timer that has expired, unless its last one is still pending.
    pub(super) fn notify_of_timer(&mut self, process: Id, number: i32) -> Result<(), Halt> {
        let count = self.kernel.timers.take_count(TimerId::Posix(process, number));
        let notification = self.process(process).timers.get(&number).and_then(|it| it.notification);
        let Some(Notification { signal, thread, origin }) = notification else { return Ok(()) };
        // Linux discards a signal that is ignored, and the tracer never sees it.
        let mut is_pending = false;
        for id in self.kernel.scheduler.threads_of(process) {
            is_pending |= self.pending_signals(id)?.is_some_and(|it| it.pending & bit(signal) != 0);
        }
        let timer = self.process(process).timers.get_mut(&number).expect("it has a notification");
        if std::mem::replace(&mut timer.is_signal_queued, true) && is_pending {
            timer.overruns += count;
            return Ok(());
        }
        timer.overruns = count - 1;
        self.send_signal(process, thread, signal, origin)
    }

    /// Returns the oldest thread that does not block a signal, as Linux prefers the first.
    fn first_taker(&mut self, process: Id, signal: c_int) -> Option<Id> {
        self.kernel.scheduler.threads_of(process).into_iter().find(|id| {
            let mask = linux::signal_mask(self.thread(*id).tracee.thread);
            mask.is_ok_and(|mask| mask & bit(signal) == 0)
        })
    }

    /// Lets the threads for which Linux may now hold a signal look for it.
    pub(super) fn notice_signal(&mut self, process: Id, thread: Option<Id>, signal: c_int) {
        let threads =
            thread.map_or_else(|| self.kernel.scheduler.threads_of(process), |id| vec![id]);
        for id in threads {
            self.thread(id).is_signalled = true;
            self.kernel.scheduler.interrupt(id);
        }
        if self.signal_files.is_empty() || self.first_taker(process, signal).is_some() {
            return;
        }
        let reports = |file: &SignalFile| file.process == process && file.mask & bit(signal) != 0;
        let files = self.signal_files.iter().filter(|(_, file)| reports(file));
        for number in files.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.show_input(Object::Signals(number), true, None);
        }
    }

    /// Gives a signal that Linux has dequeued for a process its true code and its virtual sender.
    pub(in crate::linux::tracer) fn reveal(&mut self, process: Id, info: &mut SignalInfo) {
        let error = u32_at(info, field::ERROR);
        let code = u32_at(info, field::CODE).cast_signed();
        if code == libc::SI_QUEUE && error & !0xffff == MARK {
            0_u32.store(&mut info[field::ERROR..]);
            c_int::from(error as i16).store(&mut info[field::CODE..]);
            let number = u32_at(info, field::SENDER).cast_signed();
            if c_int::from(error as i16) == libc::SI_TIMER
                && let Some(timer) = self.process(process).timers.get_mut(&number)
            {
                (timer.is_signal_queued, timer.delivered_overruns) = (false, timer.overruns);
                (timer.overruns as u32).store(&mut info[field::OVERRUNS..]);
            }
            return;
        }
        let is_from_child = u32_at(info, field::NUMBER).cast_signed() == libc::SIGCHLD && code > 0;
        if is_from_child || code == libc::SI_USER {
            let sender = self.virtual_id(Pid::from_raw(u32_at(info, field::SENDER).cast_signed()));
            sender.map_or(0, |id| id.0).store(&mut info[field::SENDER..]);
            USER.store(&mut info[field::USER..]);
            info[field::CHILD_TIMES].fill(0);
        }
    }

    /// Lets a thread that has stopped with a signal get it when it resumes.
    pub(super) fn prepare_delivery(
        &mut self,
        id: Id,
        signal: c_int,
        mut info: SignalInfo,
    ) -> Result<(), Halt> {
        self.reveal(self.kernel.scheduler.process_of(id), &mut info);
        let thread = self.thread(id);
        let real = thread.tracee.thread;
        thread.signal = signal;
        thread.has_faulted |= signal == libc::SIGSEGV;
        linux::set_signal_info(real, info)?;

        // Only another process can wait for the futexes of one that dies.
        if self.processes.len() > 1 || DUMPING & bit(signal) != 0 {
            let SignalState { ignored, caught, .. } = SignalState::of(real)?;
            if (ignored | caught) & bit(signal) == 0 {
                forbid_core_file(self.thread(id).tracee.process)?;
                self.release_futexes_of_process(self.kernel.scheduler.process_of(id))?;
            }
        }
        Ok(())
    }

    /// To force a signal on a thread that blocks it, Linux unblocks it and resets its handler. This
    /// undoes that for a signal that only the tracer was to see.
    pub(super) fn undo_forcing(&mut self, id: Id, signal: c_int) -> Result<(), Halt> {
        let process = self.kernel.scheduler.process_of(id);
        let thread = self.thread(id);
        let real = thread.tracee.thread;
        let mask = linux::signal_mask(real)?;
        let mut was_blocked = mask & OTHER_FAULTS == OTHER_FAULTS;
        let may_have_lost_handler = signal == libc::SIGSEGV && (was_blocked || thread.has_faulted);

        let action = self.process(process).fault_action.clone().filter(|_| may_have_lost_handler);
        if let Some(action) = action {
            was_blocked = SignalState::of(real)?.caught & bit(signal) == 0;
            if was_blocked {
                let (tracee, group) = self.tracee(id);
                tracee.memory().write(SCRATCH.start, &action)?;
                tracee.instruction = INSTRUCTION;
                let arguments = [signal as u64, SCRATCH.start, 0, size_of::<u64>() as u64, 0, 0];
                tracee.inject(group, "restore a handler", libc::SYS_rt_sigaction, arguments)?;
            }
        }
        if was_blocked {
            linux::set_signal_mask(real, mask | bit(signal))?;
        }
        Ok(())
    }
}
