//! The real descriptors that stand for the kernel's sockets, timers and signal files.
//!
//! ```text
//!   the program's end ◀── a Unix socket pair ──▶ the tracer's end
//!     readable    the tracer has sent a byte          unwritable   ballast fills the program's buffer
//!     hung up     the tracer has shut its end down    in error     … and closed it with an unread byte
//! ```
//!
//! The pair carries no data. It only makes Linux report the right readiness to `poll` and `epoll`, and
//! tells the tracer when the last descriptor has been closed: the tracer's end then hangs up. If it has
//! done so already, the program's end disappears from an `epoll` of the tracer instead.

use super::{
    control::{Held, pair},
    inodes::FileKey,
};
use crate::{
    base::table::Table,
    linux::kernel::sockets::{Readiness, SocketId},
};
use rustix::{
    buffer::spare_capacity,
    event::{PollFd, PollFlags, Timespec, epoll, poll},
    net::{RecvFlags, SendFlags, Shutdown, SocketType, recv, send, shutdown, sockopt},
};
use std::{
    io,
    os::fd::{AsFd, BorrowedFd, OwnedFd},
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
    /// The program's end.
    key: FileKey,
    shown: Readiness,
    /// The bytes that make the program's end readable.
    tokens: usize,
    /// Whether a byte from the program's end waits here, so that closing this end raises an error there.
    can_fail: bool,
}

/// A channel that has hung up.
struct HungUp {
    /// `None` once it has shown an error, which it can do only once.
    channel: Option<Channel>,
    key: FileKey,
}

pub(super) struct Channels {
    open: Table<Object, Channel>,
    hung_up: Table<Object, HungUp>,
    /// It has the program's end of each channel, and so reports those that have hung up and are open.
    watcher: OwnedFd,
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
    pub(super) fn new() -> io::Result<Self> {
        let watcher = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        Ok(Self { open: Table::new(), hung_up: Table::new(), watcher, objects: Table::new() })
    }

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
        let status = rustix::fs::fstat(&theirs)?;
        let key = FileKey { device: status.st_dev, inode: status.st_ino };
        epoll::add(
            &self.watcher,
            &theirs,
            epoll::EventData::new_u64(key.inode),
            epoll::EventFlags::empty(),
        )?;
        self.objects.insert(key.inode, object);
        self.hung_up.remove(&object);
        let shown = Readiness { is_writable: true, ..Readiness::default() };
        self.open.insert(object, Channel { end, key, shown, tokens: 0, can_fail: false });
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

    /// Returns the file that the program has for an object, unless that is a Unix connection.
    pub(super) fn key_of(&self, object: Object) -> Option<FileKey> {
        let hung_up = || self.hung_up.get(&object).map(|it| it.key);
        self.open.get(&object).map(|channel| channel.key).or_else(hung_up)
    }

    pub(super) fn has_hung_up(&self, object: Object) -> bool {
        self.hung_up.contains_key(&object)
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
        if let Some(channel) = self.open.get_mut(&object) {
            channel.show_input(wanted, theirs);
            channel.show_room(wanted.is_writable, theirs);
            if wanted.is_input_over && !std::mem::replace(&mut channel.shown.is_input_over, true) {
                _ = shutdown(&channel.end, Shutdown::Write);
            }
        }
        if wanted.is_hung_up
            && let Some(mut channel) = self.open.remove(&object)
        {
            channel.show_room(true, None);
            _ = shutdown(&channel.end, Shutdown::Both);
            self.hung_up.insert(object, HungUp { key: channel.key, channel: Some(channel) });
        }
        if let Some(hung_up) = self.hung_up.get_mut(&object) {
            hung_up.channel.take_if(|_| wanted.has_error);
        }
    }

    /// Forgets the channels whose last descriptor has been closed, and returns their objects.
    pub(super) fn take_closed(&mut self) -> io::Result<Vec<Object>> {
        let mut closed = self.closed_among_open()?;
        if !self.hung_up.is_empty() {
            let remaining = self.hung_up_ends()?;
            let gone = self.hung_up.iter().filter(|(_, it)| !remaining.contains(&it.key.inode));
            closed.extend(gone.map(|(object, _)| *object));
        }
        if !closed.is_empty() {
            self.open.retain(|object, _| !closed.contains(object));
            self.hung_up.retain(|object, _| !closed.contains(object));
            self.objects.retain(|_, object| !closed.contains(object));
        }
        Ok(closed)
    }

    fn closed_among_open(&self) -> io::Result<Vec<Object>> {
        if self.open.is_empty() {
            return Ok(Vec::new());
        }
        let ends = self.open.values().map(|channel| PollFd::new(&channel.end, PollFlags::empty()));
        let mut ends: Vec<_> = ends.collect();
        rustix::io::retry_on_intr(|| poll(&mut ends, Some(&NO_WAIT)))?;
        let is_closed = |(_, end): &(_, &PollFd<'_>)| end.revents().contains(PollFlags::HUP);
        Ok(self.open.keys().zip(&ends).filter(is_closed).map(|it| *it.0).collect())
    }

    /// Lists the inodes of the program's ends that have hung up, and are still open.
    fn hung_up_ends(&self) -> io::Result<Vec<u64>> {
        // Unix connections are among them, so the count is not known.
        let mut room = 2 * self.hung_up.len();
        loop {
            let mut events = Vec::<epoll::Event>::with_capacity(room);
            let wait = || epoll::wait(&self.watcher, spare_capacity(&mut events), Some(&NO_WAIT));
            if rustix::io::retry_on_intr(wait)? < room {
                return Ok(events
                    .into_iter()
                    .map(|epoll::Event { data, .. }| data.u64())
                    .collect());
            }
            room *= 2;
        }
    }
}

impl Channel {
    fn show_input(&mut self, wanted: Readiness, theirs: Option<BorrowedFd<'_>>) {
        let is_new =
            std::mem::replace(&mut self.shown.arrivals, wanted.arrivals) != wanted.arrivals;
        if is_new && self.shown.is_input_over {
            // No token can follow a shutdown, but another shutdown is an edge too.
            _ = shutdown(&self.end, Shutdown::Write);
        } else if wanted.has_input && (is_new || self.tokens == 0) {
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
