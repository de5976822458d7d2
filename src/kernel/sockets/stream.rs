//! The bytes of a TCP connection within the node, and its end.
//!
//! ```text
//!   send ──▶ the peer's inbox, while that has room        shutdown, close ──▶ the end of the stream
//!   a close with unread bytes, or a send to a closed peer ──▶ a reset
//! ```
//!
//! As on Linux's loopback, everything arrives during the call that sends it.

use super::{SocketId, Sockets, State};
use crate::kernel::Error;
use std::collections::VecDeque;

/// The unread bytes at which a writer blocks. Linux's buffers grow to about this size.
pub(super) const WINDOW_BYTES: usize = 4 << 20;

/// One end of a connection.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the two directions")]
pub(super) struct Stream {
    /// `None` once the peer has closed its socket.
    pub(super) peer: Option<SocketId>,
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

    /// Returns the bytes that a send on this stream could add to its peer's inbox.
    pub(super) fn room(&self, stream: &Stream) -> usize {
        WINDOW_BYTES - stream.peer.map_or(0, |peer| self.unread_bytes(peer))
    }

    /// Returns the number of bytes that it has taken.
    pub(crate) fn send(&mut self, id: SocketId, bytes: &[u8]) -> Result<usize, Error> {
        self.take_error(id)?;
        let stream = self.stream(id).map_err(|_| Error::BrokenPipe)?;
        if stream.has_finished || stream.is_reset {
            return Err(Error::BrokenPipe);
        }
        if bytes.is_empty() {
            return Ok(0);
        }
        let Some(peer) = stream.peer else {
            self.reset(id);
            return Ok(bytes.len());
        };
        let inbox = &mut self.stream(peer).expect("a peer is connected").inbox;
        let count = bytes.len().min(WINDOW_BYTES - inbox.len());
        if count == 0 {
            return Err(Error::WouldBlock);
        }
        inbox.extend(&bytes[..count]);
        self.get_mut(peer).arrivals += 1;
        self.changed.insert(peer);
        self.changed.insert(id);
        Ok(count)
    }

    /// Returns up to `limit` bytes without removing them. None are returned at the end of the stream.
    pub(crate) fn peek(&mut self, id: SocketId, limit: usize) -> Result<Vec<u8>, Error> {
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
        if let Some(peer) = stream.peer {
            self.changed.insert(peer);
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
        let stream = self.stream(id)?;
        if stream.is_closed() {
            return Err(Error::NotConnected);
        }
        stream.has_stopped_reading |= reads;
        stream.has_finished |= writes;
        if let Some(peer) = stream.peer.filter(|_| writes) {
            self.stream(peer).expect("a peer is connected").has_peer_finished = true;
            self.changed.insert(peer);
        }
        self.changed.insert(id);
        Ok(())
    }

    /// Tells the peer of a stream whose socket has been closed.
    pub(super) fn hang_up(&mut self, stream: &Stream, aborts: bool) {
        let Some(peer) = stream.peer else { return };
        self.stream(peer).expect("a peer is connected").peer = None;
        if aborts || !stream.inbox.is_empty() {
            self.reset(peer);
        } else {
            self.stream(peer).expect("a peer is connected").has_peer_finished = true;
            self.changed.insert(peer);
        }
    }

    fn reset(&mut self, id: SocketId) {
        let stream = self.stream(id).expect("only a connection is reset");
        if stream.is_closed() {
            return;
        }
        stream.is_reset = true;
        let error =
            if stream.has_peer_finished { Error::BrokenPipe } else { Error::ConnectionReset };
        self.get_mut(id).error = Some(error);
        self.changed.insert(id);
    }
}
