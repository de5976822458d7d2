//! The sockets whose peers are on other hosts.
//!
//! ```text
//!   connect · send · close ──▶ `Tcp` ──▶ segments        segments ──▶ `Tcp` ──notices──▶ the sockets
//! ```

use super::{
    Address, Family, SocketId, Sockets, State,
    stream::{Peer, Stream},
};
use crate::{
    engine::api::host_tracer::{ConnectionId, Segment},
    linux::kernel::{
        Error,
        tcp::{Notice, Port, Timeouts},
    },
};
use std::net::SocketAddr;

impl Sockets {
    /// Begins to connect a socket to another host.
    pub(super) fn connect_to_host(&mut self, id: SocketId, to: SocketAddr) -> Result<(), Error> {
        let SocketAddr::V4(remote) = to else { return Err(Error::NetworkUnreachable) };
        if !self.host.knows(*remote.ip()) {
            return Err(Error::NetworkUnreachable);
        }
        if self.get(id).local_ip().is_some_and(|bound| bound.ip().is_loopback()) {
            return Err(Error::Invalid);
        }
        self.aim(id, Address::Ip(to))?;
        let Some(SocketAddr::V4(local)) = self.get(id).local_ip() else {
            return Err(Error::NetworkUnreachable);
        };
        let connection = self.tcp.open(local, remote);
        self.attach(id, connection);
        Ok(())
    }

    fn attach(&mut self, id: SocketId, connection: ConnectionId) {
        self.by_connection.insert(connection, id);
        self.tcp.set_timeouts(connection, self.get(id).options.timeouts);
        self.get_mut(id).state = State::Connecting(connection);
        self.changed.insert(id);
    }

    fn begin_stream(&mut self, id: SocketId, connection: ConnectionId) {
        self.get_mut(id).state = State::Connected(self.new_stream(id, Peer::Remote(connection)));
        self.tcp.set_window(connection, self.window(id));
    }

    /// Call it after each change of a socket's options.
    pub(crate) fn apply_options(&mut self, id: SocketId, timeouts: Timeouts) {
        self.get_mut(id).options.timeouts = timeouts;
        if let State::Connecting(connection)
        | State::Connected(Stream { peer: Peer::Remote(connection), .. }) = self.get(id).state
        {
            self.tcp.set_timeouts(connection, timeouts);
            self.tcp.set_window(connection, self.window(id));
        }
    }

    /// Leaves a socket's connection to the kernel.
    pub(super) fn detach(&mut self, connection: ConnectionId, aborts: bool) {
        self.by_connection.remove(&connection);
        self.tcp.close(connection, aborts);
    }

    /// Closes every socket, as the end of all processes does.
    pub(crate) fn close_all(&mut self) {
        while let Some((&id, _)) = self.table.last() {
            // A connection that was never accepted ends with its listener.
            let listener = self.table.iter().find(|(_, socket)| socket.is_listening());
            self.close(listener.map_or(id, |(id, _)| *id));
        }
        self.changed.clear();
    }

    pub(crate) fn receive_segment(&mut self, segment: &Segment) {
        let port =
            match self.listener_at(&Address::Ip(segment.to.into()), segment.connection.number) {
                None => Port::Closed,
                Some(listener) if self.is_full(listener) => Port::Full,
                Some(_) => Port::Listening,
            };
        self.tcp.receive(segment, port);
        self.apply_notices();
    }

    pub(crate) fn expire_timers(&mut self) {
        self.tcp.expire();
        self.apply_notices();
    }

    fn apply_notices(&mut self) {
        for (connection, notice) in self.tcp.take_notices() {
            if notice == Notice::Incoming {
                self.queue_incoming(connection);
                continue;
            }
            let id = *self.by_connection.get(&connection).expect("an open connection has a socket");
            self.changed.insert(id);
            let socket = self.get_mut(id);
            match (notice, &mut socket.state) {
                (Notice::Established, _) => self.begin_stream(id, connection),
                (Notice::Bytes(bytes), State::Connected(stream)) => {
                    stream.inbox.extend(bytes);
                    socket.arrivals += 1;
                }
                (Notice::Finished, State::Connected(stream)) => stream.has_peer_finished = true,
                (Notice::Room, _) => {}
                (Notice::Failed(error), State::Connected(_)) => self.fail_stream(id, error),
                (Notice::Failed(error), _) => {
                    self.by_connection.remove(&connection);
                    self.fail_in_background(id, error);
                }
                (notice, _) => unreachable!("{notice:?} follows the start of a connection"),
            }
        }
    }

    fn queue_incoming(&mut self, connection: ConnectionId) {
        let (local, remote_address) = self.tcp.addresses(connection);
        let local = Address::Ip(local.into());
        let listener =
            self.listener_at(&local, connection.number).expect("only a listener accepts");
        assert!(self.get(listener).family != Family::Unix, "a Unix socket has no port");

        let id = self.open_accepted(listener);
        let socket = self.get_mut(id);
        socket.local = Some(local);
        socket.remote = Some(Address::Ip(remote_address.into()));
        self.attach(id, connection);
        self.begin_stream(id, connection);
        self.enqueue(listener, id);
    }
}
