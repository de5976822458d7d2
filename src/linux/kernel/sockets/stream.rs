//! The bytes of a TCP connection, and its end.
//!
//! ```text
//!   send ──▶ the peer's inbox, while that has room        shutdown, close ──▶ the end of the stream
//!   a close with unread bytes, or a send to a closed peer ──▶ a reset
//! ```
//!
//! Within the node, bytes arrive during the call that sends them, as on Linux's loopback. Those beyond the
//! receive buffer arrive when the peer reads.

use super::{Attempt, SocketId, Sockets, State};
use crate::{
    engine::api::host_tracer::ConnectionId,
    linux::kernel::{Error, tcp::WINDOW_BYTES},
};
use std::collections::VecDeque;

/// Linux's default size of a receive buffer.
pub(super) const RECEIVE_BYTES: usize = 128 << 10;

/// The other end of a connection.
#[derive(Clone, Copy)]
pub(super) enum Peer {
    Local(SocketId),
    /// A socket of this node that has been closed.
    Closed,
    Remote(ConnectionId),
}

/// One end of a connection.
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the two directions")]
pub(super) struct Stream {
    pub(super) peer: Peer,
    /// Its size unless the program has set one.
    pub(super) send_buffer: usize,
    /// The most of the inbox that has arrived. The rest is still in the peer's send buffer.
    arrived_max: usize,
    pub(super) inbox: VecDeque<u8>,
    pub(super) has_peer_finished: bool,
    pub(super) has_stopped_reading: bool,
    pub(super) has_finished: bool,
    pub(super) has_finished_first: bool,
    pub(super) is_reset: bool,
}

impl Stream {
    pub(super) fn has_end_arrived(&self) -> bool {
        self.has_peer_finished && self.inbox.len() <= self.arrived_max
    }

    /// Returns whether a read would not wait for further bytes.
    pub(super) fn is_input_over(&self) -> bool {
        self.has_end_arrived() || self.has_stopped_reading || self.is_reset
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_reset || self.has_finished && self.has_end_arrived()
    }

    pub(super) fn holds_port(&self) -> bool {
        !self.is_closed() || self.has_finished_first && !self.is_reset
    }

    /// Linux resets a connection that gets bytes after it was shut down in both directions.
    fn refuses_bytes(&self) -> bool {
        self.has_stopped_reading && self.has_finished
    }
}

impl Sockets {
    fn stream(&mut self, id: SocketId) -> Result<&mut Stream, Error> {
        match &mut self.get_mut(id).state {
            State::Connected(stream) => Ok(stream),
            _ => Err(Error::NotConnected),
        }
    }

    pub(super) fn new_stream(&self, id: SocketId, peer: Peer) -> Stream {
        let now = self.tcp.now();
        let (send_buffer, arrived_max) = match peer {
            Peer::Remote(_) => (self.choices.send_buffer(id.0, now), WINDOW_BYTES),
            _ => (WINDOW_BYTES, self.choices.receive_buffer(id.0, now)),
        };
        Stream {
            peer,
            send_buffer,
            arrived_max,
            inbox: VecDeque::new(),
            has_peer_finished: false,
            has_stopped_reading: false,
            has_finished: false,
            has_finished_first: false,
            is_reset: false,
        }
    }

    /// Returns the most that a socket can have sent, and its peer not have read.
    pub(super) fn window(&self, id: SocketId) -> usize {
        let socket = self.get(id);
        let State::Connected(stream) = &socket.state else { return WINDOW_BYTES };
        if !self.choices.is_measured() {
            return WINDOW_BYTES;
        }
        let receive_bytes = match stream.peer {
            Peer::Local(peer) => self.get(peer).options.receive_bytes,
            _ => None,
        };
        let send_bytes = socket.options.send_bytes.unwrap_or(stream.send_buffer);
        WINDOW_BYTES.min(send_bytes + receive_bytes.unwrap_or(RECEIVE_BYTES))
    }

    /// Returns the bytes that a send could take.
    pub(crate) fn room(&self, id: SocketId) -> usize {
        let State::Connected(stream) = &self.get(id).state else { return 0 };
        match stream.peer {
            Peer::Local(peer) => self.window(id).saturating_sub(self.queued_bytes(peer)),
            Peer::Closed => self.window(id),
            Peer::Remote(connection) => self.tcp.room(connection),
        }
    }

    pub(crate) fn has_error(&self, id: SocketId) -> bool {
        self.get(id).error.is_some()
    }

    /// Returns the number of bytes that it has taken.
    pub(crate) fn send(&mut self, id: SocketId, bytes: &[u8]) -> Result<usize, Error> {
        self.take_error(id)?;
        if self.get(id).is_connecting() {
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
        let count = bytes.len().min(self.room(id));
        match peer {
            _ if count == 0 => return Err(Error::WouldBlock),
            Peer::Closed => {
                self.release_port_of_peer(id);
                self.fail_stream(id, Error::ConnectionReset);
            }
            Peer::Remote(connection) => self.send_segments(connection, &bytes[..count]),
            Peer::Local(peer) => self.deliver((id, peer), &bytes[..count]),
        }
        self.changed.insert(id);
        Ok(count)
    }

    fn send_segments(&mut self, connection: ConnectionId, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let segment;
            (segment, bytes) =
                bytes.split_at(self.choices.segment_length(bytes.len(), self.tcp.now()));
            self.tcp.write(connection, segment);
        }
    }

    fn deliver(&mut self, (from, to): (SocketId, SocketId), bytes: &[u8]) {
        let stream = self.stream(to).expect("a peer is connected");
        if stream.refuses_bytes() {
            self.fail_stream(to, Error::ConnectionReset);
            return self.fail_stream(from, Error::ConnectionReset);
        }
        stream.inbox.extend(bytes);
        self.get_mut(to).arrivals += 1;
        self.changed.insert(to);
    }

    /// Returns up to `limit` bytes without removing them. None are returned at the end of the stream.
    pub(crate) fn peek(&mut self, id: SocketId, limit: usize) -> Result<Vec<u8>, Error> {
        if self.get(id).is_connecting() {
            return Err(Error::WouldBlock);
        }
        if matches!(self.get(id).state, State::Failed) {
            return self.take_error(id).map(|()| Vec::new());
        }
        let stream = self.stream(id)?;
        if !stream.inbox.is_empty() || stream.has_peer_finished {
            return Ok(stream.inbox.iter().take(limit.min(stream.arrived_max)).copied().collect());
        }
        let is_over = stream.is_input_over();
        self.take_error(id)?;
        if is_over { Ok(Vec::new()) } else { Err(Error::WouldBlock) }
    }

    /// Removes bytes that `peek` has returned.
    pub(crate) fn consume(&mut self, id: SocketId, count: usize) {
        let stream = self.stream(id).expect("only a connected socket has bytes");
        let lets_more_arrive = stream.arrived_max < stream.inbox.len();
        stream.inbox.drain(..count);
        let peer = stream.peer;
        self.get_mut(id).arrivals += u64::from(lets_more_arrive);
        match peer {
            Peer::Local(peer) => _ = self.changed.insert(peer),
            Peer::Remote(connection) => self.tcp.consume(connection, count),
            Peer::Closed => {}
        }
        self.changed.insert(id);
    }

    /// Returns the bytes that were sent to a socket and not read, whether or not they have arrived.
    pub(super) fn queued_bytes(&self, id: SocketId) -> usize {
        if let State::Connected(stream) = &self.get(id).state { stream.inbox.len() } else { 0 }
    }

    pub(crate) fn unread_bytes(&self, id: SocketId) -> usize {
        match &self.get(id).state {
            State::Connected(stream) => stream.inbox.len().min(stream.arrived_max),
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
        let socket = self.get_mut(id);
        if socket.attempt == Attempt::Unreported {
            let is_open = matches!(&socket.state, State::Connected(stream) if !stream.is_closed());
            let has_ended = !is_open && !socket.is_connecting();
            socket.attempt = if has_ended { Attempt::Abandoned } else { Attempt::None };
        }
        if self.get(id).is_connecting() {
            if let State::Connecting(connection) = self.get(id).state {
                self.detach(connection, true);
            }
            self.fail_in_background(id, Error::ConnectionReset);
            return Ok(());
        }
        let stream = self.stream(id)?;
        if stream.is_closed() {
            return Err(Error::NotConnected);
        }
        stream.has_stopped_reading |= reads;
        stream.has_finished |= writes;
        stream.has_finished_first |= writes && !stream.has_peer_finished;
        let refuses_bytes = stream.refuses_bytes();
        match stream.peer {
            Peer::Local(peer) if writes => {
                self.stream(peer).expect("a peer is connected").has_peer_finished = true;
                self.changed.insert(peer);
            }
            Peer::Remote(connection) if refuses_bytes => self.tcp.refuse_input(connection),
            Peer::Remote(connection) if writes => self.tcp.finish(connection),
            _ => {}
        }
        self.changed.insert(id);
        Ok(())
    }

    /// Tells the peer of a stream whose socket has been closed.
    pub(super) fn hang_up(&mut self, stream: &Stream, aborts: bool) {
        let peer = match stream.peer {
            Peer::Local(peer) => peer,
            Peer::Closed => return,
            Peer::Remote(connection) => return self.detach(connection, aborts),
        };
        self.stream(peer).expect("a peer is connected").peer = Peer::Closed;
        if aborts {
            self.fail_stream(peer, Error::ConnectionReset);
        } else if !stream.is_reset {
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
        // What the peer has not yet sent is lost, and with it the end of the stream.
        stream.has_peer_finished = stream.has_end_arrived();
        stream.inbox.truncate(stream.arrived_max);
        let error = match error {
            Error::ConnectionReset if stream.has_peer_finished => Error::BrokenPipe,
            other => other,
        };
        self.get_mut(id).error = Some(error);
        self.changed.insert(id);
    }
}
