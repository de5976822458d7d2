//! Decodes the calls that send signals, and those that wait for them.
//!
//! ```text
//!   kill ──▶ the kernel's targets ──▶ the tracer sends it
//!   sigtimedwait · a signal file ──▶ Linux's own call, without a timeout ──none──▶ the thread parks
//! ```
//!
//! Limits: no job control.

use super::prelude::*;
use crate::linux::{
    kernel::processes::Selection,
    tracer::{
        linux::{SIGNAL_MAX, SignalInfo},
        machine::signals::{Origin, SignalFile, field},
        memory::{WORD_BYTES, words_of},
    },
};
use std::os::fd::AsFd as _;

/// A set of signals, as Linux has it.
pub(super) type SignalMask = u64;

const STOPPING: [c_int; 4] = [libc::SIGSTOP, libc::SIGTSTP, libc::SIGTTIN, libc::SIGTTOU];
/// The kernel's `sigaction` has a handler, flags, a restorer and a mask.
const ACTION_WORDS: usize = 4;

impl Call<'_, '_> {
    fn check_signal(&mut self, signal: c_int) -> Result<(), Failure> {
        if STOPPING.contains(&signal) {
            self.refuse("signals that stop a process", Errno::EPERM)?;
        }
        if (0..=SIGNAL_MAX).contains(&signal) { Ok(()) } else { Err(Errno::EINVAL.into()) }
    }

    pub(super) fn signal_processes(&mut self, id: i32, signal: c_int) -> Served {
        self.check_signal(signal)?;
        let kernel = &self.machine.kernel;
        let selection = match kernel.processes.selection(self.process, id) {
            // The id of any thread names its process.
            Selection::One(id) if kernel.scheduler.contains(id) => {
                Selection::One(kernel.scheduler.process_of(id))
            }
            other => other,
        };
        for target in kernel.processes.signal_targets(self.process, selection)? {
            self.machine.send_signal(target, None, signal, Origin::process(self.process))?;
        }
        DONE
    }

    /// `info` is null unless the sender supplies it.
    pub(super) fn signal_thread(
        &mut self,
        process: Option<Id>,
        id: Id,
        signal: c_int,
        info: Pointer<SignalInfo>,
    ) -> Served {
        self.check_signal(signal)?;
        let scheduler = &self.machine.kernel.scheduler;
        let owner = scheduler.contains(id).then(|| scheduler.process_of(id));
        let owner =
            owner.filter(|owner| process.is_none_or(|it| it == *owner)).ok_or(Errno::ESRCH)?;
        let origin = match info.is_null() {
            true => Origin { code: libc::SI_TKILL, ..Origin::process(self.process) },
            false => self.read_origin(info)?,
        };
        self.machine.send_signal(owner, Some(id), signal, origin)?;
        DONE
    }

    pub(super) fn queue_signal(
        &mut self,
        id: Id,
        signal: c_int,
        info: Pointer<SignalInfo>,
    ) -> Served {
        self.check_signal(signal)?;
        self.machine.kernel.processes.find(id)?;
        let origin = self.read_origin(info)?;
        self.machine.send_signal(id, None, signal, origin)?;
        DONE
    }

    fn read_origin(&self, info: Pointer<SignalInfo>) -> Result<Origin, Errno> {
        let bytes = self.memory.read(info, size_of::<SignalInfo>())?;
        Ok(Origin {
            code: u32_at(&bytes, field::CODE).cast_signed(),
            sender: u32_at(&bytes, field::SENDER).cast_signed(),
            value: words_of(&bytes[field::VALUE..])[0],
        })
    }

    /// Fails a write to a closed pipe or connection.
    pub(super) fn break_pipe(&mut self, flags: c_int) -> Served {
        if flags & libc::MSG_NOSIGNAL == 0 {
            let origin = Origin::process(self.process);
            self.machine.send_signal(self.process, Some(self.thread), libc::SIGPIPE, origin)?;
        }
        Err(Errno::EPIPE.into())
    }

    /// Serves `sigaction` for SIGSEGV. The filter lets it pass for every other signal.
    pub(super) fn set_fault_action(&mut self, action: Pointer<[u64; ACTION_WORDS]>) -> Served {
        if !action.is_null() {
            let bytes = self.memory.read(action, ACTION_WORDS * size_of::<u64>())?;
            let has_handler = words_of(&bytes)[0] > libc::SIG_IGN as u64;
            self.machine.process(self.process).fault_action = has_handler.then_some(bytes);
        }
        Ok(Reply::Pass)
    }

    /// Like `wait`, under the signal mask at an address, unless that is null.
    pub(super) fn wait_with_mask(
        &mut self,
        wait: Wait,
        timeout: Option<Duration>,
        mask: Pointer<SignalMask>,
    ) -> Result<(), Failure> {
        if mask.is_null() {
            return self.wait(wait, timeout);
        }
        let blocked = self.memory.read_word(mask)?;
        if self.machine.pending_signals(self.thread)?.is_some_and(|it| it.interrupts(blocked)) {
            // It returns at once, and Linux restores the mask after the handler.
            self.run_other(libc::SYS_rt_sigsuspend, [mask.into(), WORD_BYTES, 0, 0, 0, 0])?;
            return Err(Errno::EINTR.into());
        }
        self.park(wait, timeout)
    }

    pub(super) fn suspend(&mut self, mask: Pointer<SignalMask>) -> Served {
        self.wait_with_mask(Wait::Wakeup, None, mask)?;
        unreachable!("a wait without a timeout does not time out")
    }

    /// Takes a pending signal that is in a set.
    fn dequeue_signal(&mut self, set: SignalMask) -> Result<Option<SignalInfo>, Failure> {
        if self.machine.pending_signals(self.thread)?.is_none_or(|it| it.pending & set == 0) {
            return Ok(None);
        }
        // The set and a timeout of zero come before the result.
        let timeout = SCRATCH.start + WORD_BYTES;
        let result = SCRATCH.start + 3 * WORD_BYTES;
        self.memory.write_words(SCRATCH.start, &[set, 0, 0])?;
        let arguments = [SCRATCH.start, result, timeout, WORD_BYTES, 0, 0];
        if self.run_other(libc::SYS_rt_sigtimedwait, arguments)? < 0 {
            return Ok(None);
        }
        let bytes = self.memory.read(result, size_of::<SignalInfo>())?;
        let mut info = bytes.try_into().expect("it has the length that was asked for");
        self.machine.reveal(self.process, &mut info);
        Ok(Some(info))
    }

    pub(super) fn wait_for_signal(
        &mut self,
        set: Pointer<SignalMask>,
        result: Pointer<SignalInfo>,
        timeout: Pointer<libc::timespec>,
    ) -> Served {
        if let Some(info) = self.dequeue_signal(self.memory.read_word(set)?)? {
            self.memory.write_if_asked(result, &info)?;
            return value(u32_at(&info, field::NUMBER));
        }
        self.wait(Wait::Wakeup, self.memory.read_timeout(timeout)?)?;
        Err(Errno::EAGAIN.into())
    }

    /// Creates a signal file, or changes the mask of an existing one.
    pub(super) fn open_signal_file(
        &mut self,
        existing: Fd,
        mask: Pointer<SignalMask>,
        flags: c_int,
    ) -> Served {
        let file = SignalFile { process: self.process, mask: self.memory.read_word(mask)? };
        let mut descriptor = existing;
        if existing.0 < 0 {
            self.machine.last_object += 1;
            descriptor = self.open_event_file(Object::Signals(self.machine.last_object), flags)?;
        }
        let Kind::Channel(Object::Signals(number)) = self.kind(descriptor)? else {
            return Err(Errno::EINVAL.into());
        };
        self.machine.signal_files.insert(number, file);
        self.show_signals(descriptor, number)?;
        value(descriptor.0)
    }

    fn signal_file(&mut self, number: u32) -> &mut SignalFile {
        self.machine.signal_files.get_mut(&number).expect("the signal file is open")
    }

    fn show_signals(&mut self, descriptor: Fd, number: u32) -> Result<(), Failure> {
        let mask = self.signal_file(number).mask;
        let has_input =
            self.machine.pending_signals(self.thread)?.is_some_and(|it| it.pending & mask != 0);
        let copy = self.copy_of(descriptor)?;
        self.machine.show_input(Object::Signals(number), has_input, Some(copy.as_fd()));
        Ok(())
    }

    pub(super) fn read_signal_file(
        &mut self,
        descriptor: Fd,
        number: u32,
        buffers: &Buffers,
    ) -> Served {
        const RECORD_BYTES: usize = size_of::<libc::signalfd_siginfo>();
        if buffers.length() < RECORD_BYTES {
            return Err(Errno::EINVAL.into());
        }
        self.signal_file(number).process = self.process;
        let mask = self.signal_file(number).mask;
        let mut records = Vec::new();
        while records.len() + RECORD_BYTES <= buffers.length()
            && let Some(info) = self.dequeue_signal(mask)?
        {
            records.extend(structure!(libc::signalfd_siginfo {
                ssi_signo: u32_at(&info, field::NUMBER),
                ssi_code: u32_at(&info, field::CODE).cast_signed(),
                ssi_pid: u32_at(&info, field::SENDER),
                ssi_uid: u32_at(&info, field::USER),
                ssi_status: u32_at(&info, field::VALUE).cast_signed(),
                ssi_int: u32_at(&info, field::VALUE).cast_signed(),
                ssi_ptr: words_of(&info[field::VALUE..])[0],
            }));
        }
        self.show_signals(descriptor, number)?;
        if records.is_empty() {
            let copy = self.copy_of(descriptor)?;
            return self.block_on(&copy, None);
        }
        self.memory.scatter(buffers, &records)?;
        value(records.len())
    }
}
