//! TCP between hosts. The network returns a segment to its sender if it, or the way back, is lost. So only
//! a segment that is sent again needs an acknowledgement.
//!
//! ```text
//!   write ──Data(offset)──▶ the receiver orders the segments, and ignores copies ──▶ Notice::Bytes
//!   lost  ──▶ sent again after 200 ms, doubling ──15 times──▶ `ETIMEDOUT`
//!   ten of those without an Acknowledgement ──▶ the sender holds further ones back
//!   to a connection that the host has forgotten or aborted ──▶ Reset
//!   a lost Accept, Acknowledgement or Reset ──▶ the segment that it answers is lost too
//! ```
//!
//! Every fault of the network so becomes a delay or an error. The timeouts are Linux's defaults. This
//! state outlives a killed process, whose last bytes are still delivered, and ends with the power.
//!
//! Limits: no congestion control and no bandwidth. A server can accept a connection before its client
//! knows of it.

mod connection;
#[cfg(test)]
mod tests;

pub(crate) use connection::{CONNECT_RETRIES, Keepalive, Timeouts};

use super::Error;
use crate::{
    base::time,
    engine::api::host_tracer::{Body, ConnectionId, Segment},
};
use connection::{Connection, Phase};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddrV4,
    time::Duration,
};

/// The most unread bytes before a writer blocks. Linux's buffers grow to about this size.
pub(crate) const WINDOW_BYTES: usize = 4 << 20;

/// What a socket learns from its connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Notice {
    /// A client has connected to a port that listens.
    Incoming,
    Established,
    Bytes(Vec<u8>),
    /// The peer has ended its stream.
    Finished,
    /// The window has grown.
    Room,
    Failed(Error),
}

/// What a request to connect finds at its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Closed,
    Listening,
    /// The queue of its listener has no room.
    Full,
}

#[derive(Default)]
pub(crate) struct Tcp {
    /// The host's monotonic clock, from the start of the run.
    now: Duration,
    /// Ended ones stay, since nothing tells when their last segment has arrived.
    connections: BTreeMap<ConnectionId, Connection>,
    deadlines: BTreeSet<(Duration, ConnectionId)>,
    opened: u32,
    outgoing: Vec<Segment>,
    notices: Vec<(ConnectionId, Notice)>,
}

impl Tcp {
    pub(crate) fn set_time(&mut self, now: Duration) {
        self.now = now;
    }

    pub(crate) fn now(&self) -> Duration {
        self.now
    }

    /// Ends all connections, without a word to their peers. Their ids stay known, so that a repeated
    /// request to connect cannot join the streams of two boots.
    pub(crate) fn lose_power(&mut self) {
        let mut connections = std::mem::take(&mut self.connections);
        for connection in connections.values_mut() {
            connection.end();
            connection.release_buffers();
        }
        *self = Self { connections, opened: self.opened, now: self.now, ..Self::default() };
    }

    pub(crate) fn take_outgoing(&mut self) -> Vec<Segment> {
        std::mem::take(&mut self.outgoing)
    }

    pub(crate) fn take_notices(&mut self) -> Vec<(ConnectionId, Notice)> {
        std::mem::take(&mut self.notices)
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Changes a connection, and then collects its segments, its notices and its new deadline.
    fn update(&mut self, id: ConnectionId, change: impl FnOnce(&mut Connection, Duration)) {
        let connection = self.connections.get_mut(&id).expect("the connection is known");
        let before = connection.deadline();
        change(connection, self.now);
        self.outgoing.append(&mut connection.outgoing);
        self.notices.extend(connection.notices.drain(..).map(|notice| (id, notice)));
        connection.release_buffers();
        let after = connection.deadline();
        if before != after {
            if let Some(deadline) = before {
                self.deadlines.remove(&(deadline, id));
            }
            self.deadlines.extend(after.map(|deadline| (deadline, id)));
        }
    }

    pub(crate) fn open(&mut self, local: SocketAddrV4, remote: SocketAddrV4) -> ConnectionId {
        self.opened += 1;
        let id = ConnectionId { client: *local.ip(), number: self.opened };
        self.connections.insert(id, Connection::new(id, (local, remote), Phase::Connecting));
        self.update(id, |connection, now| connection.send(Body::Connect, now));
        id
    }

    /// Returns the local and the remote address.
    pub(crate) fn addresses(&self, id: ConnectionId) -> (SocketAddrV4, SocketAddrV4) {
        self.connections[&id].addresses
    }

    /// Returns the number of bytes that a write could take.
    pub(crate) fn room(&self, id: ConnectionId) -> usize {
        self.connections[&id].room()
    }

    /// Returns the number of bytes that are known not to have arrived.
    pub(crate) fn undelivered_bytes(&self, id: ConnectionId) -> usize {
        self.connections[&id].undelivered_bytes()
    }

    /// Returns whether a reset, a timeout or a power failure has ended a connection.
    pub(crate) fn has_ended(&self, id: ConnectionId) -> bool {
        self.connections[&id].phase == Phase::Ended
    }

    pub(crate) fn set_window(&mut self, id: ConnectionId, bytes: usize) {
        self.update(id, |connection, _| connection.set_window(bytes));
    }

    /// Ends the stream in this direction, and answers any further bytes with a reset.
    pub(crate) fn refuse_input(&mut self, id: ConnectionId) {
        self.update(id, Connection::refuse_input);
    }

    /// Sends one segment. The bytes must fit into the room.
    pub(crate) fn write(&mut self, id: ConnectionId, bytes: &[u8]) {
        self.update(id, |connection, now| connection.write(bytes, now));
    }

    /// Notes that the program has read bytes.
    pub(crate) fn consume(&mut self, id: ConnectionId, count: usize) {
        self.update(id, |connection, now| connection.consume(count, now));
    }

    /// Ends the stream in this direction.
    pub(crate) fn finish(&mut self, id: ConnectionId) {
        self.update(id, Connection::finish);
    }

    /// Leaves a connection to the kernel, which still delivers what was written unless it `aborts`.
    pub(crate) fn close(&mut self, id: ConnectionId, aborts: bool) {
        self.update(id, |connection, now| connection.close(aborts, now));
    }

    pub(crate) fn set_timeouts(&mut self, id: ConnectionId, timeouts: Timeouts) {
        self.update(id, |connection, _| connection.timeouts = timeouts);
    }

    /// Handles a segment that has arrived.
    pub(crate) fn receive(&mut self, segment: &Segment, port: Port) {
        let id = segment.connection;
        if self.connections.contains_key(&id) {
            return self.update(id, |connection, now| connection.receive(segment, now));
        }
        let addresses = (segment.to, segment.from);
        if segment.body == Body::Connect && port == Port::Full {
            let mut connection = Connection::new(id, addresses, Phase::Ended);
            connection.turn_away(segment, self.now);
            return self.outgoing.append(&mut connection.outgoing);
        }
        let is_accepted = segment.body == Body::Connect && port == Port::Listening;
        // A refusal is remembered, so that a copy of the request finds no later listener.
        let phase = if is_accepted { Phase::Open } else { Phase::Ended };
        self.connections.insert(id, Connection::new(id, addresses, phase));
        self.update(id, |connection, now| match is_accepted {
            true => connection.accept(segment, now),
            false => connection.receive(segment, now),
        });
    }

    /// Takes back a segment that the network has lost, or whose acknowledgement it would lose.
    pub(crate) fn take_back(&mut self, segment: &Segment) {
        if self.connections.contains_key(&segment.connection) {
            self.update(segment.connection, |connection, now| connection.take_back(segment, now));
        }
    }

    /// Handles all timers that are due.
    pub(crate) fn expire(&mut self) {
        while let Some(&(deadline, id)) = self.deadlines.first()
            && deadline <= self.now
        {
            self.update(id, Connection::expire);
        }
    }
}

pub(crate) fn from_simulated(duration: time::Duration) -> Duration {
    Duration::from_nanos(duration.as_nanos())
}

/// The latest time stands for all later ones.
pub(crate) fn to_simulated(duration: Duration) -> time::Duration {
    time::Duration::from_nanos(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
}
