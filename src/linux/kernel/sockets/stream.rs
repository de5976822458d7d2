//! The bytes of a TCP connection, and its end.
//!
//! ```text
//!   send ──▶ the peer's inbox, while that has room        shutdown, close ──▶ the end of the stream
//!   a close with unread bytes, or a send to a closed peer ──▶ a reset
//! ```
//!
//! Within the node, everything arrives during the call that sends it, as on Linux's loopback.

use super::{SocketId, Sockets, State};
use crate::{
    engine::api::host_tracer::ConnectionId,
    linux::kernel::{Error, tcp::WINDOW_BYTES},
};
use std::collections::VecDeque;

/// The other end of a connection.
#[derive(Clone, Copy, Default)]
pub(super) enum Peer {
    Local(SocketId),
    /// A socket of this node that has been closed.
    #[default]
    Closed,
    Remote(ConnectionId),
}

/// One end of a connection.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the two directions")]
pub(super) struct Stream {
    pub(super) peer: Peer,
    pub(super) inbox: VecDeque<u8>,
    pub(super) has_peer_finished: bool,
    pub(super) has_stopped_reading: bool,
    pub(super) has_finished: bool,
    pub(super) is_reset: bool,
}

impl Stream {
    /// Returns whether a read would not wait for further bytes.
    pub(super) fn is_input_over(&self) -> bool {
        self.has_peer_finished || self.has_stopped_reading || self.is_reset
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_reset || self.has_finished && self.has_peer_finished
    }
}

impl Sockets {
    fn stream(&mut self, id: SocketId) -> Result<&mut Stream, Error> {
        match &mut self.get_mut(id).state {
            State::Connected(stream) => Ok(stream),
            _ => Err(Error::NotConnected),
        }
    }

    /// Returns the bytes that a send could add to a peer's inbox.
    pub(super) fn room(&self, peer: Peer) -> usize {
        match peer {
            Peer::Local(peer) => WINDOW_BYTES - self.unread_bytes(peer),
            Peer::Closed => WINDOW_BYTES,
            Peer::Remote(connection) => self.tcp.room(connection),
        }
    }

    /// Returns the number of bytes that it has taken.
    pub(crate) fn send(&mut self, id: SocketId, bytes: &[u8]) -> Result<usize, Error> {
        self.take_error(id)?;
        if self.is_connecting(id) {
            return Err(Error::WouldBlock);
        }
        let stream = self.stream(id).map_err(|_| Error::BrokenPipe)?;
        if stream.has_finished || stream.is_reset {
            return Err(Error::BrokenPipe);
        }
        if bytes.is_empty() {
            return Ok(0);
        }
        let peer = stream.peer;
        let count = bytes.len().min(self.room(peer));
        match peer {
            _ if count == 0 => return Err(Error::WouldBlock),
            Peer::Closed => self.fail_stream(id, Error::ConnectionReset),
            Peer::Remote(connection) => self.tcp.write(connection, &bytes[..count]),
            Peer::Local(peer) => {
                self.stream(peer).expect("a peer is connected").inbox.extend(&bytes[..count]);
                self.get_mut(peer).arrivals += 1;
                self.changed.insert(peer);
            }
        }
        self.changed.insert(id);
        Ok(count)
    }

    /// Returns up to `limit` bytes without removing them. None are returned at the end of the stream.
    pub(crate) fn peek(&mut self, id: SocketId, limit: usize) -> Result<Vec<u8>, Error> {
        if self.is_connecting(id) {
            return Err(Error::WouldBlock);
        }
        if self.has_failed(id) {
            self.take_error(id)?;
        }
        let stream = self.stream(id)?;
        if !stream.inbox.is_empty() || stream.has_peer_finished {
            return Ok(stream.inbox.iter().take(limit).copied().collect());
        }
        let is_over = stream.is_input_over();
        self.take_error(id)?;
        if is_over { Ok(Vec::new()) } else { Err(Error::WouldBlock) }
    }

    /// Removes bytes that `peek` has returned.
    pub(crate) fn consume(&mut self, id: SocketId, count: usize) {
        let stream = self.stream(id).expect("only a connected socket has bytes");
        stream.inbox.drain(..count);
        match stream.peer {
            Peer::Local(peer) => _ = self.changed.insert(peer),
            Peer::Remote(connection) => self.tcp.consume(connection, count),
            Peer::Closed => {}
        }
        self.changed.insert(id);
    }

    pub(crate) fn unread_bytes(&self, id: SocketId) -> usize {
        match &self.get(id).state {
            State::Connected(stream) => stream.inbox.len(),
            State::Messages(messages) => messages.front().map_or(0, Vec::len),
            _ => 0,
        }
    }

    pub(crate) fn shut_down(
        &mut self,
        id: SocketId,
        reads: bool,
        writes: bool,
    ) -> Result<(), Error> {
        if matches!(self.get(id).state, State::Listening(_)) {
            if reads {
                self.stop_listening(id);
            }
            return Ok(());
        }
        if let State::Connecting(connection) = self.get(id).state {
            self.detach(connection, true);
            self.fail_in_background(id, Error::ConnectionReset);
            return Ok(());
        }
        let stream = self.stream(id)?;
        if stream.is_closed() {
            return Err(Error::NotConnected);
        }
        stream.has_stopped_reading |= reads;
        stream.has_finished |= writes;
        match stream.peer {
            Peer::Local(peer) if writes => {
                self.stream(peer).expect("a peer is connected").has_peer_finished = true;
                self.changed.insert(peer);
            }
            Peer::Remote(connection) if writes => self.tcp.finish(connection),
            _ => {}
        }
        self.changed.insert(id);
        Ok(())
    }

    /// Tells the peer of a stream whose socket has been closed.
    pub(super) fn hang_up(&mut self, stream: &Stream, aborts: bool) {
        let aborts = aborts || !stream.inbox.is_empty();
        let peer = match stream.peer {
            Peer::Local(peer) => peer,
            Peer::Closed => return,
            Peer::Remote(connection) => return self.detach(connection, aborts),
        };
        self.stream(peer).expect("a peer is connected").peer = Peer::Closed;
        if aborts {
            self.fail_stream(peer, Error::ConnectionReset);
        } else {
            self.stream(peer).expect("a peer is connected").has_peer_finished = true;
            self.changed.insert(peer);
        }
    }

    /// Ends a connection after a reset or a timeout.
    pub(super) fn fail_stream(&mut self, id: SocketId, error: Error) {
        let stream = self.stream(id).expect("only a connection fails");
        if stream.is_closed() {
            return;
        }
        stream.is_reset = true;
        let error = match error {
            Error::ConnectionReset if stream.has_peer_finished => Error::BrokenPipe,
            other => other,
        };
        self.get_mut(id).error = Some(error);
        self.changed.insert(id);
    }
}
