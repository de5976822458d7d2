//! The connections that have been closed, and still hold their port.
//!
//! ```text
//!   the end that finishes first ──close──▶ `TIME_WAIT` ──60 s, a reset or a power failure──▶ gone
//! ```
//!
//! So a server without `SO_REUSEADDR` cannot restart at once. The port of a client that has bound none is
//! free again, since Linux could have drawn another.

use super::{
    Socket, SocketId, Sockets, State,
    stream::{Peer, Stream},
};
use crate::engine::api::host_tracer::ConnectionId;
use std::time::Duration;

const TIME_WAIT: Duration = Duration::from_secs(60);

pub(super) struct Closed {
    socket: Socket,
    /// `None` on loopback.
    connection: Option<ConnectionId>,
    until: Duration,
}

impl Sockets {
    /// Keeps a socket that has ended its stream in order, if its port stays in use.
    pub(super) fn hold_port(&mut self, mut socket: Socket, stream: &Stream) {
        let now = self.tcp.now();
        while self.closed.front().is_some_and(|closed| closed.until <= now) {
            self.closed.pop_front();
        }
        let is_first = stream.has_finished_first || !stream.has_peer_finished;
        if self.choices.is_measured() && socket.is_bound && is_first && !stream.is_reset {
            socket.state = State::Unconnected;
            let connection = if let Peer::Remote(id) = stream.peer { Some(id) } else { None };
            self.closed.push_back(Closed { socket, connection, until: now + TIME_WAIT });
        }
    }

    /// Frees the port of the closed peer of a socket on loopback, whose connection is reset.
    pub(super) fn release_port_of_peer(&mut self, id: SocketId) {
        let Socket { local, remote, .. } = self.table.get(&id).expect("the socket is open");
        self.closed.retain(|it| (&it.socket.local, &it.socket.remote) != (remote, local));
    }

    pub(super) fn waiting_sockets(&self) -> impl Iterator<Item = &Socket> {
        let holds_port = |closed: &&Closed| {
            self.tcp.now() < closed.until
                && closed.connection.is_none_or(|it| !self.tcp.has_ended(it))
        };
        self.closed.iter().filter(holds_port).map(|closed| &closed.socket)
    }

    /// Ends all that has outlived the processes.
    pub(crate) fn lose_power(&mut self) {
        self.closed.clear();
        self.tcp.lose_power();
    }
}
