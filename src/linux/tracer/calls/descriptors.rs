//! The calls that close and control descriptors, and the creation of those of the kernel.
//!
//! ```text
//!   a close ──▶ the tracer drops its copy first
//! ```
//!
//! The two descriptors that the tracer has put into every process look closed to the program.

use super::{arguments::Argument, prelude::*};
use crate::linux::tracer::{
    control::Held,
    descriptors::Descriptor,
    filter::{TRACED_FCNTLS, TRACED_IOCTLS},
    launch::FIRST_HIDDEN,
    machine::Machine,
    tracees::Arguments,
};

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use std::{ops::RangeInclusive, os::fd::AsFd as _, rc::Rc};

/// A hint about the lifetime of data, which a disk may ignore.
const F_SET_RW_HINT: c_int = 1036;
/// Like `SIOCOUTQ`, without the bytes that are on their way.
const SIOCOUTQNSD: u32 = 0x894b;
/// The second byte of the requests for terminals.
const TERMINAL_REQUEST: u32 = b'T' as u32;

pub(super) fn blocks(copy: &Held) -> Result<bool, Failure> {
    Ok(!fcntl_getfl(copy)?.contains(OFlags::NONBLOCK))
}

impl Call<'_, '_> {
    /// Gives the program its end of a channel. `flags` may have `O_NONBLOCK` and `O_CLOEXEC`.
    pub(super) fn install(
        &mut self,
        object: Object,
        end: Held,
        flags: c_int,
    ) -> Result<Fd, Failure> {
        if flags & libc::O_NONBLOCK != 0 {
            fcntl_setfl(&end, OFlags::NONBLOCK)?;
        }
        let given = self.give(&end, flags & libc::O_CLOEXEC != 0)?;
        self.machine.may_have_closed |= given.is_none();
        let number = given.ok_or(Errno::EMFILE)?;
        let descriptor =
            Descriptor { copy: Some(Rc::new(end)), ..Descriptor::new(Kind::Channel(object)) };
        self.machine.process(self.process).descriptors.insert(number, descriptor);
        Ok(number)
    }

    /// Returns `None` if the process has too many descriptors.
    fn give(&mut self, file: &Held, closes_on_exec: bool) -> Result<Option<Fd>, Failure> {
        let Machine { control, threads, group, .. } = &mut *self.machine;
        let tracee = &mut threads.get_mut(&self.thread).expect("the thread is alive").tracee;
        Ok(control.give(tracee, group, file.as_fd(), closes_on_exec)?.map(Fd))
    }

    /// Runs the call on the open file that its first argument has named at its start.
    pub(super) fn run_on_open_file(&mut self, mut arguments: Arguments) -> Result<i64, Failure> {
        let Some(file) = self.closed_file(self.argument(0)) else {
            return Ok(self.run_changed(arguments)?);
        };
        arguments[0] = self.give(&file, true)?.ok_or(Errno::EMFILE)?.argument();
        let result = self.run_changed(arguments)?;
        self.run_other(libc::SYS_close, [arguments[0], 0, 0, 0, 0, 0])?;
        Ok(result)
    }

    pub(super) fn run_fcntl(
        &mut self,
        descriptor: Fd,
        command: c_int,
        argument: u64,
    ) -> Result<i64, Failure> {
        Ok(self.run_other(
            libc::SYS_fcntl,
            [descriptor.argument(), command as u64, argument, 0, 0, 0],
        )?)
    }

    /// Leaves a call to Linux, on the open file that its first argument has named at its start.
    pub(super) fn pass_on_open_file(&mut self) -> Served {
        match self.closed_file(self.argument(0)) {
            None => Ok(Reply::Pass),
            Some(_) => value(self.run_on_open_file(self.arguments)?),
        }
    }

    /// Opens a timer or a signal file, which is never writable.
    pub(super) fn open_event_file(&mut self, object: Object, flags: c_int) -> Result<Fd, Failure> {
        let end = self.machine.channels.create(object)?;
        self.machine.show_input(object, false, Some(end.as_fd()));
        self.install(object, end, flags)
    }

    /// Parks the thread, or fails if its descriptor does not block.
    pub(super) fn block_on(&mut self, copy: &Held, timeout: Option<Duration>) -> Served {
        if blocks(copy)? { self.retry_later(timeout) } else { Err(Errno::EAGAIN.into()) }
    }

    /// Drops what is known of descriptors that Linux is about to close.
    pub(super) fn forget(&mut self, closed: RangeInclusive<Fd>) {
        let descriptors = &mut self.machine.process(self.process).descriptors;
        descriptors.retain(|number, _| !closed.contains(number));
        self.open_files.retain(|number, _| !closed.contains(number));
        self.machine.may_have_closed = true;
        self.wake_io();
    }

    /// Serves a call that closes a descriptor, or replaces it.
    pub(super) fn close(&mut self, descriptor: Fd) -> Served {
        if [descriptor, self.argument(0)].into_iter().any(Fd::is_hidden) {
            return Err(Errno::EBADF.into());
        }
        self.forget(descriptor..=descriptor);
        Ok(Reply::Pass)
    }

    pub(super) fn close_range(&mut self, first: u32, last: u32, flags: u32) -> Served {
        if last < first {
            return Err(Errno::EINVAL.into());
        }
        let last = last.min(*FIRST_HIDDEN as u32 - 1);
        if last < first {
            return DONE;
        }
        if flags & libc::CLOSE_RANGE_CLOEXEC == 0 {
            self.forget(Fd(first.cast_signed())..=Fd(last.cast_signed()));
        }
        value(self.run_changed(self.with_argument(1, last.into()))?)
    }

    pub(super) fn control_descriptor(
        &mut self,
        descriptor: Fd,
        command: c_int,
        argument: Argument,
    ) -> Served {
        if descriptor.is_hidden() {
            return Err(Errno::EBADF.into());
        }
        match command {
            libc::F_SETLKW => self.wait_for_process_lock(argument.into()),
            libc::F_OFD_SETLKW => self.wait_for_description_lock(),
            libc::F_GETLK | libc::F_OFD_GETLK => self.find_lock(argument.into()),
            libc::F_SETLK | libc::F_OFD_SETLK => {
                self.wake_io();
                Ok(Reply::Pass)
            }
            _ if TRACED_FCNTLS.contains(&command) => Ok(Reply::Pass),
            F_SET_RW_HINT => DONE,
            _ => self.refuse(format!("the command {command} of `fcntl`"), Errno::EINVAL),
        }
    }

    pub(super) fn control_device(
        &mut self,
        descriptor: Fd,
        request: u32,
        argument: Pointer<u8>,
    ) -> Served {
        let kind = self.kind(descriptor)?;
        if let Some(socket) = self.carried_socket(kind) {
            if request == libc::FIONREAD as u32 {
                let count = self.machine.kernel.sockets.unread_bytes(socket);
                self.memory.write_u32(argument, count as u32)?;
                return DONE;
            }
            if request == libc::TIOCOUTQ as u32 || request == SIOCOUTQNSD {
                let count = self.machine.kernel.sockets.status(socket).unsent;
                self.memory.write_u32(argument, count as u32)?;
                return DONE;
            }
            if let Some(served) = self.describe_interface(request, argument) {
                return served;
            }
        }
        match request {
            _ if request == libc::TIOCOUTQ as u32 && self.socket(descriptor).is_ok() => {
                self.refuse("`SIOCOUTQ` on a Unix socket", Errno::ENOTTY)
            }
            _ if TRACED_IOCTLS.contains(&request.cast_signed()) => Ok(Reply::Pass),
            // No descriptor is a terminal, and ext4 cannot clone a file.
            _ if request >> 8 & 0xff == TERMINAL_REQUEST => Err(Errno::ENOTTY.into()),
            _ if request == libc::FICLONE as u32 => Err(Errno::EOPNOTSUPP.into()),
            _ => self.refuse(format!("the request {request:#x} of `ioctl`"), Errno::ENOTTY),
        }
    }
}
