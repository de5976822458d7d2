//! What a program can ask about the state of a TCP socket.
//!
//! ```text
//!   a socket ──▶ `Status` ──▶ `TCP_INFO` · `SIOCOUTQ` · `/proc/net/tcp`
//! ```

use super::{
    Address, Family, Socket, SocketId, Sockets, State, Transport,
    choices::{LOOPBACK_SEGMENT_BYTES, SEGMENT_BYTES},
    stream::{Peer, RECEIVE_BYTES},
};
use std::net::SocketAddr;

/// The size of a segment before a connection has a route.
const DEFAULT_SEGMENT_BYTES: usize = 536;
/// The size of a send buffer before a connection has grown it.
const DEFAULT_SEND_BYTES: usize = 16 << 10;

/// The states that last, with the numbers that they have on Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TcpState {
    Established = 1,
    SynSent = 2,
    FinWait2 = 5,
    TimeWait = 6,
    Close = 7,
    CloseWait = 8,
    Listen = 10,
}

pub(crate) struct Status {
    pub(crate) family: Family,
    pub(crate) local: Option<SocketAddr>,
    pub(crate) remote: Option<SocketAddr>,
    pub(crate) state: TcpState,
    pub(crate) segment_bytes: usize,
    /// The bytes that are written, and known not to have arrived.
    pub(crate) unsent: usize,
    /// The bytes that wait to be read, or the connections that wait to be accepted.
    pub(crate) unread: usize,
    pub(crate) send_buffer: usize,
    pub(crate) receive_buffer: usize,
}

impl Socket {
    pub(crate) fn is_tcp(&self) -> bool {
        self.transport == Transport::Stream && self.family != Family::Unix
    }

    /// Returns whether it is a TCP socket that has not begun to connect or to listen.
    pub(crate) fn is_unconnected(&self) -> bool {
        self.is_tcp() && matches!(self.state, State::Unconnected)
    }

    fn status_without_stream(&self, state: TcpState) -> Status {
        Status {
            family: self.family,
            local: self.local_ip(),
            remote: if let Some(Address::Ip(address)) = self.remote { Some(address) } else { None },
            state,
            segment_bytes: DEFAULT_SEGMENT_BYTES,
            unsent: 0,
            unread: 0,
            send_buffer: self.options.send_bytes.unwrap_or(DEFAULT_SEND_BYTES),
            receive_buffer: self.options.receive_bytes.unwrap_or(RECEIVE_BYTES),
        }
    }
}

impl Sockets {
    pub(crate) fn status(&self, id: SocketId) -> Status {
        let socket = self.get(id);
        let stream = match &socket.state {
            State::Connected(stream) => stream,
            State::Connecting(_) | State::Retrying(_) => {
                return socket.status_without_stream(TcpState::SynSent);
            }
            State::Listening(queue) => {
                let status = socket.status_without_stream(TcpState::Listen);
                return Status { unread: queue.len(), ..status };
            }
            _ => return socket.status_without_stream(TcpState::Close),
        };
        let state = match (stream.has_finished, stream.has_end_arrived()) {
            _ if stream.is_closed() => TcpState::Close,
            (true, _) => TcpState::FinWait2,
            (false, true) => TcpState::CloseWait,
            (false, false) => TcpState::Established,
        };
        let (segment_bytes, unsent) = match stream.peer {
            Peer::Remote(connection) => (SEGMENT_BYTES, self.tcp.undelivered_bytes(connection)),
            Peer::Local(peer) => {
                (LOOPBACK_SEGMENT_BYTES, self.queued_bytes(peer) - self.unread_bytes(peer))
            }
            Peer::Closed => (LOOPBACK_SEGMENT_BYTES, 0),
        };
        let status = socket.status_without_stream(state);
        let send_buffer = socket.options.send_bytes.unwrap_or(stream.send_buffer);
        Status { segment_bytes, unsent, unread: self.unread_bytes(id), send_buffer, ..status }
    }

    /// Lists the TCP sockets that listen or have a connection. Those in `TIME_WAIT` have no id.
    pub(crate) fn list_tcp(&self) -> Vec<(Option<SocketId>, Status)> {
        let ids = self.table.iter().filter(|(_, socket)| socket.is_tcp()).map(|(id, _)| *id);
        let open = ids.map(|id| (Some(id), self.status(id)));
        let waiting =
            self.waiting_sockets().map(|it| (None, it.status_without_stream(TcpState::TimeWait)));
        open.filter(|(_, status)| status.state != TcpState::Close).chain(waiting).collect()
    }
}
