//! Passes descriptors between the tracer and a stopped thread.
//!
//! ```text
//!   the tracer ◀──SCM_RIGHTS──▶ an injected `sendmsg` or `recvmsg`, on a socket that every program inherits
//! ```
//!
//! Docker forbids `pidfd_getfd`. With a copy of a descriptor, the tracer can poll it without a stop.

use super::{
    Halt,
    launch::FIRST_HIDDEN,
    memory::{WORD_BYTES, bytes_of},
    tracees::{Group, Tracee},
    vdso::SCRATCH,
};
use nix::{errno::Errno, libc};
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, SocketFlags, SocketType, recvmsg, sendmsg, socketpair,
};
use std::{
    io::{self, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    os::fd::{AsFd, BorrowedFd, OwnedFd, RawFd},
    sync::{PoisonError, RwLock, RwLockWriteGuard},
};

/// Until its `exec`, a new child has the descriptors of all tracers in this process.
static FORKS: RwLock<()> = RwLock::new(());

/// Keeps every `Held` open. Hold it from a `fork` until the child's `exec` has ended.
pub(super) fn exclude_closes() -> RwLockWriteGuard<'static, ()> {
    FORKS.write().unwrap_or_else(PoisonError::into_inner)
}

/// A descriptor whose close a program can observe. It waits for the `fork` of another tracer, whose child
/// would delay the end of a pipe or the release of a lock.
pub(super) struct Held(Option<OwnedFd>);

impl Held {
    pub(super) fn new(descriptor: OwnedFd) -> Self {
        Self(Some(descriptor))
    }
}

impl AsFd for Held {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_ref().expect("it is open until it is dropped").as_fd()
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let _no_fork = FORKS.read().unwrap_or_else(PoisonError::into_inner);
        self.0 = None;
    }
}

pub(super) fn pair(kind: SocketType) -> io::Result<(Held, Held)> {
    let (one, other) = socketpair(AddressFamily::UNIX, kind, SocketFlags::CLOEXEC, None)?;
    Ok((Held::new(one), Held::new(other)))
}

/// The parts of a message with one byte and one descriptor, at the end of the scratch memory.
const HEADER: u64 = SCRATCH.end - 13 * WORD_BYTES;
const VECTOR: u64 = HEADER + 7 * WORD_BYTES;
const RIGHTS: u64 = VECTOR + 2 * WORD_BYTES;
const DESCRIPTOR: u64 = RIGHTS + 2 * WORD_BYTES;
const BYTE: u64 = DESCRIPTOR + WORD_BYTES;

fn message(descriptor: RawFd) -> Vec<u8> {
    let header = [0, 0, VECTOR, 1, RIGHTS, BYTE - RIGHTS, 0];
    let length = DESCRIPTOR - RIGHTS + size_of::<RawFd>() as u64;
    let kind = libc::SOL_SOCKET as u64 | (libc::SCM_RIGHTS as u64) << 32;
    bytes_of(&[&header[..], &[BYTE, 1], &[length, kind, descriptor as u64], &[0]].concat())
}

/// The tracer's end of the socket.
pub(super) struct Control(OwnedFd);

impl Control {
    /// Also returns the end for the programs.
    pub(super) fn create() -> io::Result<(Self, OwnedFd)> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let (ours, theirs) = socketpair(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
        Ok((Self(ours), theirs))
    }

    /// Returns a copy of a thread's descriptor, or `None` if that is not open.
    pub(super) fn take(
        &self,
        tracee: &mut Tracee,
        group: &mut Group,
        descriptor: RawFd,
    ) -> Result<Option<Held>, Halt> {
        tracee.memory().write(HEADER, &message(descriptor))?;
        let arguments = [*FIRST_HIDDEN as u64, HEADER, 0, 0, 0, 0];
        match tracee.run(group, libc::SYS_sendmsg, arguments)? {
            1 => {}
            result if result == -(Errno::EBADF as i64) => return Ok(None),
            result => return Err(Errno::from_raw(-result as i32).into()),
        }

        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut rights = RecvAncillaryBuffer::new(&mut space);
        recvmsg(&self.0, &mut [IoSliceMut::new(&mut [0])], &mut rights, RecvFlags::CMSG_CLOEXEC)?;
        let copy = match rights.drain().next() {
            Some(RecvAncillaryMessage::ScmRights(mut descriptors)) => descriptors.next(),
            _ => None,
        };
        Ok(Some(Held::new(copy.ok_or(Errno::EMFILE)?)))
    }

    /// Installs a descriptor in a thread's process. Returns `None` if that has too many.
    pub(super) fn give(
        &self,
        tracee: &mut Tracee,
        group: &mut Group,
        descriptor: BorrowedFd<'_>,
        closes_on_exec: bool,
    ) -> Result<Option<RawFd>, Halt> {
        let descriptors = [descriptor];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut rights = SendAncillaryBuffer::new(&mut space);
        rights.push(SendAncillaryMessage::ScmRights(&descriptors));
        sendmsg(&self.0, &[IoSlice::new(&[0])], &mut rights, SendFlags::NOSIGNAL)?;

        tracee.memory().write(HEADER, &message(-1))?;
        let flags = if closes_on_exec { libc::MSG_CMSG_CLOEXEC as u64 } else { 0 };
        let arguments = [*FIRST_HIDDEN as u64, HEADER, flags, 0, 0, 0];
        tracee.inject(group, "pass a descriptor", libc::SYS_recvmsg, arguments)?;
        let installed = tracee.memory().read_u32(DESCRIPTOR)?.cast_signed();
        Ok((installed >= 0).then_some(installed))
    }
}
