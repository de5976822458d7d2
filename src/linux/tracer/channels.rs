//! The real descriptors that stand for the kernel's sockets, timers and signal files.
//!
//! ```text
//!   the program's end ◀── a Unix socket pair ──▶ the tracer's end
//!     readable    the tracer has sent a byte          unwritable   ballast fills the program's buffer
//!     hung up     the tracer has closed its end       in error     … without reading the ballast
//! ```
//!
//! The pair carries no data. It only makes Linux report the right readiness to `poll` and `epoll`, and
//! tells the tracer when the last descriptor has been closed.

use super::control::{Held, pair};
use crate::{
    base::table::Table,
    linux::kernel::sockets::{Readiness, SocketId},
};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    net::{RecvFlags, SendFlags, Shutdown, SocketType, recv, send, shutdown, sockopt},
};
use std::{
    io,
    os::fd::{AsFd, BorrowedFd},
};

/// A socket is unwritable while a quarter of its buffer is used, and Linux doubles the size that is set.
const BUFFER_BYTES: usize = 8192;
const BALLAST: [u8; BUFFER_BYTES / 2] = [0; BUFFER_BYTES / 2];

/// What a channel stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Object {
    Socket(SocketId),
    Timer(u32),
    Signals(u32),
}

struct Channel {
    end: Held,
    shown: Readiness,
    /// The bytes that make the program's end readable.
    tokens: usize,
    /// Whether a byte from the program's end waits here, so that closing this end raises an error there.
    can_fail: bool,
}

#[derive(Default)]
pub(super) struct Channels {
    /// Those that have not hung up.
    open: Table<Object, Channel>,
    /// By the inode of the program's end.
    objects: Table<u64, Object>,
}

pub(super) const NO_WAIT: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };

fn push(end: impl AsFd, bytes: &[u8]) -> bool {
    send(end, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL).is_ok()
}

fn discard(end: impl AsFd, count: usize) {
    if count > 0 {
        _ = recv(end, &mut vec![0; count], RecvFlags::DONTWAIT);
    }
}

impl Channels {
    /// Returns the end for the program.
    pub(super) fn create(&mut self, object: Object) -> io::Result<Held> {
        let theirs = self.create_joinable(object, SocketType::STREAM)?;
        sockopt::set_socket_send_buffer_size(&theirs, BUFFER_BYTES)?;
        self.open.get_mut(&object).expect("it was just created").can_fail = push(&theirs, &[0]);
        Ok(theirs)
    }

    /// Creates the channel of a Unix socket, whose pair may become a connection.
    pub(super) fn create_joinable(&mut self, object: Object, kind: SocketType) -> io::Result<Held> {
        let (theirs, end) = pair(kind)?;
        self.objects.insert(rustix::fs::fstat(&theirs)?.st_ino, object);
        let shown = Readiness { is_writable: true, ..Readiness::default() };
        self.open.insert(object, Channel { end, shown, tokens: 0, can_fail: false });
        Ok(theirs)
    }

    /// Makes the pair of a client carry its connection, and returns the end for the server.
    pub(super) fn join(&mut self, client: Object, server: Object) -> io::Result<Held> {
        let end = self.open.remove(&client).expect("an unconnected socket has its channel").end;
        self.objects.insert(rustix::fs::fstat(&end)?.st_ino, server);
        Ok(end)
    }

    pub(super) fn object_of(&self, inode: u64) -> Option<Object> {
        self.objects.get(&inode).copied()
    }

    /// Changes what Linux reports of an object. Only a call on the object itself takes its input, room
    /// or error away, and `theirs` is then a copy of its descriptor.
    pub(super) fn show(
        &mut self,
        object: Object,
        wanted: Readiness,
        theirs: Option<BorrowedFd<'_>>,
    ) {
        if let Some(theirs) = theirs.filter(|_| !wanted.has_error) {
            _ = sockopt::socket_error(theirs);
        }
        let Some(channel) = self.open.get_mut(&object) else { return };
        channel.show_input(wanted, theirs);
        channel.show_room(wanted.is_writable, theirs);
        if wanted.is_input_over && !std::mem::replace(&mut channel.shown.is_input_over, true) {
            _ = shutdown(&channel.end, Shutdown::Write);
        }
        if wanted.is_hung_up {
            channel.show_room(true, None);
            discard(&channel.end, usize::from(channel.can_fail && !wanted.has_error));
            self.open.remove(&object);
        }
    }

    /// Forgets the channels whose last descriptor has been closed, and returns their objects.
    pub(super) fn take_closed(&mut self) -> io::Result<Vec<Object>> {
        if self.open.is_empty() {
            return Ok(Vec::new());
        }
        let ends = self.open.values().map(|channel| PollFd::new(&channel.end, PollFlags::empty()));
        let mut ends: Vec<_> = ends.collect();
        rustix::io::retry_on_intr(|| poll(&mut ends, Some(&NO_WAIT)))?;
        let is_closed = |(_, end): &(_, &PollFd<'_>)| end.revents().contains(PollFlags::HUP);
        let closed: Vec<_> =
            self.open.keys().zip(&ends).filter(is_closed).map(|it| *it.0).collect();
        if !closed.is_empty() {
            self.open.retain(|object, _| !closed.contains(object));
            self.objects.retain(|_, object| !closed.contains(object));
        }
        Ok(closed)
    }
}

impl Channel {
    fn show_input(&mut self, wanted: Readiness, theirs: Option<BorrowedFd<'_>>) {
        let is_new =
            std::mem::replace(&mut self.shown.arrivals, wanted.arrivals) != wanted.arrivals;
        if wanted.has_input && (is_new || self.tokens == 0) {
            self.tokens += usize::from(push(&self.end, &[0]));
        }
        if let Some(theirs) = theirs {
            // One token at a time, since a pair for packets returns no more.
            while usize::from(wanted.has_input) < self.tokens {
                discard(theirs, 1);
                self.tokens -= 1;
            }
        }
    }

    fn show_room(&mut self, is_writable: bool, theirs: Option<BorrowedFd<'_>>) {
        match (self.shown.is_writable, is_writable, theirs) {
            // A new byte follows the ballast, because a partly read buffer still counts in full.
            (true, false, Some(theirs)) if self.can_fail => {
                _ = push(theirs, &BALLAST) && push(theirs, &[0]);
            }
            (false, true, _) => discard(&self.end, 1 + BALLAST.len()),
            _ => return,
        }
        self.shown.is_writable = is_writable;
    }
}
