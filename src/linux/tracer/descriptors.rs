//! What the tracer knows of the descriptors of one process.
//!
//! ```text
//!   the first use ──/proc/TID/fd──▶ its kind, and a copy if needed ──a close, `dup2` or `exec`──▶ forgotten
//! ```
//!
//! Linux has the real table, so `dup`, `fork` and passed descriptors need no tracing.

use super::{
    channels::{Channels, Object},
    control::Held,
    inodes::{Entry, FileKey},
    launch::FIRST_HIDDEN,
    output::{Output, Stream},
};
use crate::{base::table::Table, linux::kernel::sockets::SocketId};
use nix::{
    libc::{self, c_int},
    unistd::Pid,
};
use rustix::event::epoll;
use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read as _},
    os::{
        fd::RawFd,
        unix::fs::{FileTypeExt as _, MetadataExt as _},
    },
    path::PathBuf,
    rc::Rc,
};

/// `/dev/random` and `/dev/urandom`.
const RANDOM_DEVICES: [u64; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];

/// The number of a descriptor in a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fd(pub(super) RawFd);

impl Fd {
    /// It stands for the current folder.
    pub(super) const HERE: Self = Self(libc::AT_FDCWD);

    /// Returns the descriptor that a call has opened, unless it has failed.
    pub(super) fn of_result(result: i64) -> Option<Self> {
        RawFd::try_from(result).ok().filter(|number| 0 <= *number).map(Self)
    }

    /// Returns it as the argument of a call that the tracer runs.
    pub(super) fn argument(self) -> u64 {
        self.0 as u64
    }

    /// Returns whether it is one of the tracer's own, which look closed to the program.
    pub(super) fn is_hidden(self) -> bool {
        *FIRST_HIDDEN <= self.0
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    File(FileKey),
    Directory(FileKey),
    /// Such as `/dev/null`. No call on it blocks.
    Device,
    Random,
    Output(Stream),
    /// A pipe, or an object without a file, such as an `eventfd`.
    Pipe,
    /// A pair that the program has created.
    Pair,
    Channel(Object),
}

pub(super) struct Descriptor {
    pub(super) kind: Kind,
    pub(super) copy: Option<Rc<Held>>,
    /// The entries of a directory, as they were when it was last read from its start.
    pub(super) listing: Option<Rc<[Entry]>>,
    /// The TCP sockets that an instance of `epoll` watches.
    pub(super) registrations: Table<Fd, Registration>,
    /// Whether the program has made a shared map of it.
    pub(super) is_mapped: bool,
    /// The number of the file system's failed syncs that its `syncfs` does not report.
    pub(super) known_failures: u64,
}

pub(super) struct Registration {
    pub(super) socket: SocketId,
    pub(super) event: epoll::Event,
    pub(super) has_reported_hangup: bool,
}

pub(super) type Descriptors = Table<Fd, Descriptor>;

/// The files that one call uses, by the numbers that they had at its start. As on Linux, a call that waits
/// keeps them, although another thread closes or reuses a number.
pub(super) type OpenFiles = Table<Fd, (Kind, Rc<Held>)>;

/// The state of an open file description.
pub(super) struct Description {
    pub(super) position: u64,
    pub(super) flags: c_int,
}

/// Returns the link through which the tracer reaches a thread's descriptor.
pub(super) fn link(thread: Pid, Fd(descriptor): Fd) -> PathBuf {
    format!("/proc/{thread}/fd/{descriptor}").into()
}

impl Descriptor {
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            copy: None,
            listing: None,
            registrations: Table::new(),
            is_mapped: false,
            known_failures: 0,
        }
    }

    /// Returns `None` if the descriptor is not open.
    pub(super) fn identify(
        thread: Pid,
        descriptor: Fd,
        output: &Output,
        channels: &Channels,
    ) -> Option<Self> {
        let link = link(thread, descriptor);
        let metadata = fs::metadata(&link).ok()?;
        let file_type = metadata.file_type();
        let kind = if file_type.is_socket() {
            channels.object_of(metadata.ino()).map_or(Kind::Pair, Kind::Channel)
        } else if file_type.is_fifo() {
            output.stream_of(&fs::read_link(&link).ok()?).map_or(Kind::Pipe, Kind::Output)
        } else if file_type.is_dir() {
            Kind::Directory(FileKey::of(&metadata))
        } else if file_type.is_char_device() && RANDOM_DEVICES.contains(&metadata.rdev()) {
            Kind::Random
        } else if file_type.is_char_device() || file_type.is_block_device() {
            Kind::Device
        } else if fs::read_link(&link).ok()?.is_absolute() {
            Kind::File(FileKey::of(&metadata))
        } else {
            Kind::Pipe
        };
        Some(Self::new(kind))
    }
}

impl Description {
    pub(super) fn of(thread: Pid, Fd(descriptor): Fd) -> io::Result<Self> {
        let mut bytes = [0; 128];
        let length = File::open(format!("/proc/{thread}/fdinfo/{descriptor}"))?.read(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes[..length]);
        let field = |name: &str, radix: u32| {
            let value = text.lines().find_map(|line| line.strip_prefix(name));
            let number = value.and_then(|value| u64::from_str_radix(value.trim(), radix).ok());
            number.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "/proc has no `fdinfo`"))
        };
        Ok(Self { position: field("pos:", 10)?, flags: field("flags:", 8)? as c_int })
    }
}
