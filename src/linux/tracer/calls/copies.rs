//! The calls that copy from one descriptor to another: `sendfile`, `splice` and `copy_file_range`.
//!
//! ```text
//!   the room of the target ──▶ so many bytes from the source ──▶ the target        then the next part
//! ```
//!
//! The tracer moves the bytes, so that the simulated disk and the kernel's sockets get them. It takes only
//! what the target has room for, since nothing can be put back into a pipe or a socket.

use super::{descriptors::blocks, polling::events_of, prelude::*, streams::check_direction};
use crate::linux::tracer::{control::Held, filter::name_of};
use rustix::{
    event::PollFlags,
    fs::{OFlags, SeekFrom, fcntl_getfl, seek},
    net::{SendFlags, send},
};
use std::rc::Rc;

/// The most that is moved at once.
const PART_BYTES: usize = 1 << 20;

/// The source or the target, as a call names it.
#[derive(Clone, Copy)]
pub(super) struct CopyArgument {
    pub(super) descriptor: Fd,
    /// Null for the position of a file.
    pub(super) offset: Pointer<libc::off_t>,
}

struct End {
    descriptor: Fd,
    offset: Pointer<libc::off_t>,
    kind: Kind,
    copy: Rc<Held>,
}

impl End {
    fn is_file(&self) -> bool {
        matches!(self.kind, Kind::File(_))
    }

    fn is_pipe(&self) -> bool {
        matches!(self.kind, Kind::Pipe | Kind::Output(_))
    }
}

/// The result of an attempt to move one part.
enum Progress {
    /// None are moved at the end of the source.
    Moved(usize),
    SourceIsEmpty,
    TargetIsFull,
}

impl Call<'_, '_> {
    /// `flags` are those of `splice`.
    pub(super) fn copy(
        &mut self,
        [from, to]: [CopyArgument; 2],
        length: usize,
        flags: u32,
    ) -> Served {
        let kinds = (self.kind(from.descriptor)?, self.kind(to.descriptor)?);
        let is_splice = self.number == libc::SYS_splice;
        if let (Kind::File(source), Kind::File(key), false) = (kinds.0, kinds.1, is_splice) {
            let target = self.target(to.descriptor)?;
            if self.files.folder.name_of(&target).is_none() {
                self.note_write(key, &target);
                return self.read_file(from.descriptor, source);
            }
        }
        if !self.machine.model.is_measured() {
            return match kinds.1 {
                Kind::Output(_) if !is_splice => Err(Errno::ENOSYS.into()),
                _ => self.refuse(
                    format!("`{}`", name_of(self.number).unwrap_or_default()),
                    Errno::ENOSYS,
                ),
            };
        }
        let [source, target] = [self.end_of(from)?, self.end_of(to)?];
        self.check_ends(&source, &target)?;
        let pipes_block = flags & libc::SPLICE_F_NONBLOCK == 0;
        match self.copy_parts((&source, &target), length, pipes_block) {
            Err(Failure::Error(_)) if 0 < self.pending.transferred => {
                value(self.pending.transferred)
            }
            Err(Failure::Error(Errno::EPIPE)) => self.break_pipe(0),
            other => other,
        }
    }

    fn end_of(
        &mut self,
        CopyArgument { descriptor, offset }: CopyArgument,
    ) -> Result<End, Failure> {
        Ok(End {
            descriptor,
            offset,
            kind: self.kind(descriptor)?,
            copy: self.copy_of(descriptor)?,
        })
    }

    /// Fails a call that Linux does not make between such descriptors.
    fn check_ends(&mut self, source: &End, target: &End) -> Result<(), Failure> {
        check_direction(&source.copy, OFlags::WRONLY)?;
        check_direction(&target.copy, OFlags::RDONLY)?;
        if [source, target].iter().any(|end| !end.offset.is_null() && !end.is_file()) {
            return Err(Errno::ESPIPE.into());
        }
        let is_suitable = match self.number {
            libc::SYS_copy_file_range => source.is_file() && target.is_file(),
            libc::SYS_splice => source.is_pipe() || target.is_pipe(),
            _ => source.is_file(),
        };
        let has_bytes = |end: &End| match end.kind {
            Kind::Channel(Object::Socket(id)) => {
                let socket = self.machine.kernel.sockets.get(id);
                socket.is_tcp() || socket.is_joined()
            }
            Kind::Directory(_) | Kind::Random | Kind::Channel(_) => false,
            _ => true,
        };
        if !is_suitable || !has_bytes(source) || !has_bytes(target) {
            return Err(Errno::EINVAL.into());
        }
        if target.is_file() && fcntl_getfl(&target.copy)?.contains(OFlags::APPEND) {
            let is_range = self.number == libc::SYS_copy_file_range;
            return Err(if is_range { Errno::EBADF } else { Errno::EINVAL }.into());
        }
        Ok(())
    }

    fn copy_parts(
        &mut self,
        (source, target): (&End, &End),
        length: usize,
        pipes_block: bool,
    ) -> Served {
        while self.pending.transferred < length {
            let has_moved = 0 < self.pending.transferred;
            let limit = PART_BYTES.min(length - self.pending.transferred);
            let (end, option) = match self.copy_part((source, target), limit)? {
                Progress::Moved(0) => break,
                Progress::Moved(count) => {
                    self.pending.transferred += count;
                    continue;
                }
                // Only a socket waits for room once the call has moved some bytes.
                Progress::SourceIsEmpty if has_moved => break,
                Progress::TargetIsFull if has_moved && target.is_pipe() => break,
                Progress::SourceIsEmpty => (source, libc::SO_RCVTIMEO),
                Progress::TargetIsFull => (target, libc::SO_SNDTIMEO),
            };
            if !blocks(&end.copy)? || end.is_pipe() && !pipes_block {
                return Err(Errno::EAGAIN.into());
            }
            let timeout = self.carried_socket(end.kind).and_then(|it| self.timeout(it, option));
            return self.wait_for_rest(timeout);
        }
        value(self.pending.transferred)
    }

    fn copy_part(
        &mut self,
        (source, target): (&End, &End),
        limit: usize,
    ) -> Result<Progress, Failure> {
        // The next call reports the error of a socket.
        let sockets = [source, target].map(|end| self.carried_socket(end.kind));
        let has_error =
            sockets.iter().flatten().any(|it| self.machine.kernel.sockets.has_error(*it));
        if has_error && 0 < self.pending.transferred {
            return Ok(Progress::Moved(0));
        }
        let progress = self.move_bytes((source, target), limit);
        // The other end is a file or a pipe.
        if let Some((socket, end)) = sockets[0].zip(Some(source)).or(sockets[1].zip(Some(target))) {
            self.show(socket, &end.copy);
        }
        progress
    }

    fn move_bytes(
        &mut self,
        (source, target): (&End, &End),
        limit: usize,
    ) -> Result<Progress, Failure> {
        let room = match self.room_of(target) {
            Ok(0) | Err(Failure::Error(Errno::EAGAIN)) => return Ok(Progress::TargetIsFull),
            room => room?,
        };
        let bytes = match self.take_bytes(source, limit.min(room)) {
            Err(Failure::Error(Errno::EAGAIN)) => return Ok(Progress::SourceIsEmpty),
            bytes => bytes?,
        };
        if bytes.is_empty() {
            return Ok(Progress::Moved(0));
        }
        let count = self.put_bytes(target, &bytes)?;
        self.advance(source, count)?;
        self.advance(target, count)?;
        self.wake_io();
        Ok(Progress::Moved(count))
    }

    /// Returns a number of bytes that a target takes at once.
    fn room_of(&mut self, target: &End) -> Result<usize, Failure> {
        if let Some(socket) = self.carried_socket(target.kind) {
            let sockets = &mut self.machine.kernel.sockets;
            // An empty send fails as any other would.
            sockets.send(socket, &[])?;
            return Ok(sockets.room(socket));
        }
        Ok(match target.kind {
            Kind::File(_) | Kind::Device | Kind::Output(_) => PART_BYTES,
            _ if events_of(&target.copy, PollFlags::OUT)?.is_empty() => 0,
            _ => libc::PIPE_BUF,
        })
    }

    /// Only a file keeps the bytes, until its offset advances.
    fn take_bytes(&mut self, source: &End, limit: usize) -> Result<Vec<u8>, Failure> {
        if let Some(socket) = self.carried_socket(source.kind) {
            let sockets = &mut self.machine.kernel.sockets;
            let bytes = sockets.peek(socket, limit)?;
            if !bytes.is_empty() {
                sockets.consume(socket, bytes.len());
            }
            return Ok(bytes);
        }
        let mut bytes = vec![0; limit];
        let count = if let Kind::File(key) = source.kind {
            self.read_file(source.descriptor, key)?;
            rustix::io::pread(&source.copy, &mut bytes[..], self.offset_of(source)?)?
        } else if events_of(&source.copy, PollFlags::IN)?.is_empty() {
            return Err(Errno::EAGAIN.into());
        } else {
            rustix::io::read(&source.copy, &mut bytes[..])?
        };
        bytes.truncate(count);
        Ok(bytes)
    }

    fn put_bytes(&mut self, target: &End, bytes: &[u8]) -> Result<usize, Failure> {
        if let Some(socket) = self.carried_socket(target.kind) {
            return Ok(self.machine.kernel.sockets.send(socket, bytes)?);
        }
        match target.kind {
            Kind::File(key) => {
                self.write_copied((target.descriptor, key), self.offset_of(target)?, bytes)
            }
            Kind::Output(stream) => self.add_output(stream, bytes).and(Ok(bytes.len())),
            Kind::Pipe | Kind::Device => Ok(rustix::io::write(&target.copy, bytes)?),
            _ => Ok(send(&target.copy, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?),
        }
    }

    fn offset_of(&self, file: &End) -> Result<u64, Failure> {
        let offset = match file.offset.is_null() {
            true => seek(&file.copy, SeekFrom::Current(0))?,
            false => self.memory.read_word(file.offset)?,
        };
        if offset.cast_signed() < 0 { Err(Errno::EINVAL.into()) } else { Ok(offset) }
    }

    fn advance(&mut self, end: &End, count: usize) -> Result<(), Failure> {
        if !end.is_file() {
            return Ok(());
        }
        let offset = self.offset_of(end)? + count as u64;
        match end.offset.is_null() {
            true => _ = seek(&end.copy, SeekFrom::Start(offset))?,
            false => self.memory.write_words(end.offset, &[offset])?,
        }
        Ok(())
    }
}
