//! Reads and writes on the streams that Linux carries: pipes, Unix connections and `eventfd`s.
//!
//! ```text
//!   it cannot block ──▶ Linux runs it          it would ──▶ the thread parks, and tries again
//!   a transfer that is too long for one try ──▶ the tracer moves its parts through a copy
//! ```

use super::{descriptors::blocks, polling::events_of, prelude::*, transfers::Transfer};
use crate::linux::tracer::control::Held;
use rustix::{
    event::PollFlags,
    fs::{OFlags, fcntl_getfl},
    io::{Errno as LinuxError, ioctl_fionread},
    net::{
        RecvFlags, SendFlags, SocketType, recv, send,
        sockopt::{self, Timeout},
    },
};

/// The most that the tracer writes to a socket at once. It is larger than a message can be.
const SOCKET_PART_BYTES: usize = 1 << 20;

/// Fails for the wrong end of a pipe, which would never become ready.
pub(super) fn check_direction(copy: &Held, forbidden: OFlags) -> Result<(), Failure> {
    if fcntl_getfl(copy)? & OFlags::RWMODE == forbidden { Err(Errno::EBADF.into()) } else { Ok(()) }
}

impl Call<'_, '_> {
    pub(super) fn read_stream(&mut self, kind: Kind, transfer: &Transfer) -> Served {
        let copy = self.copy_of(transfer.descriptor)?;
        let events = events_of(&copy, PollFlags::IN | PollFlags::RDHUP)?;
        let length = transfer.buffers.length();
        let may_block = transfer.socket_flags & libc::MSG_DONTWAIT == 0;
        let mut is_ready = !events.is_empty() || length == 0;
        let lacks_bytes = events == PollFlags::IN
            && transfer.socket_flags & libc::MSG_WAITALL != 0
            && may_block
            && blocks(&copy)?
            && sockopt::socket_type(&copy)? == SocketType::STREAM
            && ioctl_fionread(&copy)? < length as u64;
        if lacks_bytes && transfer.socket_flags & libc::MSG_PEEK != 0 {
            is_ready = false;
        } else if lacks_bytes || 0 < self.pending.transferred {
            return self.read_in_parts(kind, &copy, transfer);
        }

        if is_ready {
            self.wake_io();
            return self.pass_on_open_file();
        }
        check_direction(&copy, OFlags::WRONLY)?;
        if may_block {
            self.block_on(&copy, timeout_of(kind, &copy, Timeout::Recv))
        } else {
            Err(Errno::EAGAIN.into())
        }
    }

    /// Serves `MSG_WAITALL`, which takes bytes while it waits, so that the writer can go on.
    fn read_in_parts(&mut self, kind: Kind, copy: &Held, transfer: &Transfer) -> Served {
        if transfer.header.is_some() && self.pending.transferred == 0 {
            // Only the thread itself can receive descriptors, and they end the call.
            let flags = (transfer.socket_flags | libc::MSG_DONTWAIT) as u64;
            let result = self.run_on_open_file(self.with_argument(2, flags))?;
            self.wake_io();
            if result <= 0 || self.transfer()?.has_control_data {
                return value(result);
            }
            self.pending.transferred = result as usize;
        }
        while self.pending.transferred < transfer.buffers.length() {
            let part = transfer.buffers.part(self.pending.transferred, SOCKET_PART_BYTES);
            let mut bytes = vec![0; part.length()];
            match recv(copy, &mut bytes[..], RecvFlags::DONTWAIT) {
                Ok((0, _)) => break,
                Ok((count, _)) => {
                    self.memory.scatter(&part, &bytes[..count])?;
                    self.pending.transferred += count;
                }
                Err(LinuxError::AGAIN) => {
                    return self.wait_for_rest(timeout_of(kind, copy, Timeout::Recv));
                }
                Err(_) => break,
            }
            self.wake_io();
        }
        value(self.pending.transferred)
    }

    pub(super) fn write_stream(&mut self, kind: Kind, transfer: &Transfer) -> Served {
        let copy = self.copy_of(transfer.descriptor)?;
        let is_short = kind == Kind::Pipe && transfer.buffers.length() <= libc::PIPE_BUF;
        if transfer.socket_flags & libc::MSG_DONTWAIT != 0
            || !blocks(&copy)?
            || is_short && !events_of(&copy, PollFlags::OUT)?.is_empty()
        {
            self.wake_io();
            return self.pass_on_open_file();
        }

        check_direction(&copy, OFlags::RDONLY)?;
        let timeout = timeout_of(kind, &copy, Timeout::Send);
        if transfer.has_control_data && self.pending.transferred == 0 {
            // Only the thread itself can pass its descriptors.
            let flags = (transfer.socket_flags | libc::MSG_DONTWAIT) as u64;
            match self.run_on_open_file(self.with_argument(2, flags))? {
                result if result == -(Errno::EAGAIN as i64) => return self.retry_later(timeout),
                result @ ..0 => return value(result),
                count => self.pending.transferred = count as usize,
            }
            self.wake_io();
        }
        while self.pending.transferred < transfer.buffers.length() {
            match self.write_part(kind, &copy, transfer)? {
                Ok(count) => self.pending.transferred += count,
                Err(LinuxError::AGAIN) => return self.wait_for_rest(timeout),
                Err(_) if self.pending.transferred > 0 => break,
                Err(LinuxError::PIPE) => return self.break_pipe(transfer.socket_flags),
                Err(error) => return Err(error.into()),
            }
            self.wake_io();
        }
        value(self.pending.transferred)
    }

    fn write_part(
        &mut self,
        kind: Kind,
        copy: &Held,
        transfer: &Transfer,
    ) -> Result<Result<usize, LinuxError>, Failure> {
        let part =
            |length| self.memory.gather(&transfer.buffers.part(self.pending.transferred, length));
        Ok(if kind != Kind::Pipe {
            send(copy, &part(SOCKET_PART_BYTES)?, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)
        } else if events_of(copy, PollFlags::OUT)?.is_empty() {
            Err(LinuxError::AGAIN)
        } else {
            rustix::io::write(copy, &part(libc::PIPE_BUF)?)
        })
    }

    /// Parks a transfer that is not complete. After a signal or its timeout, it returns what it has done.
    pub(super) fn wait_for_rest(&mut self, timeout: Option<Duration>) -> Served {
        match self.retry_later(timeout) {
            Err(Failure::Error(_) | Failure::Interrupted) if self.pending.transferred > 0 => {
                value(self.pending.transferred)
            }
            other => other,
        }
    }
}

fn timeout_of(kind: Kind, copy: &Held, direction: Timeout) -> Option<Duration> {
    if kind == Kind::Pipe { None } else { sockopt::socket_timeout(copy, direction).ok()? }
}
