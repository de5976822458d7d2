//! The sockets of one node: their names, listeners and connections.
//!
//! ```text
//!   TCP        connect ──▶ a listener of this node ──▶ two ends, whose bytes `stream` carries
//!              connect ──▶ another host ──▶ `remote`, and segments
//!   Unix       connect ──▶ a listener of this node ──▶ joined: a real pair carries the bytes
//!   datagrams  have a name, and carry only the kernel's own messages
//! ```
//!
//! No address leads out of the simulation. The tracer shows each socket's `Readiness` on a real descriptor, so
//! that `poll` and `epoll` need no imitation.
//!
//! Limits: no `TIME_WAIT`, and no limit on a listener's queue.

pub(crate) mod address;
mod remote;
mod stream;

use super::{
    Error,
    tcp::{Tcp, Timeouts, WINDOW_BYTES},
};
use crate::{
    base::table::{Set, Table},
    engine::api::host_tracer::ConnectionId,
};
use address::{Address, Host};
use std::{collections::VecDeque, net::SocketAddr, ops::RangeInclusive};
use stream::{Peer, Stream};

const EPHEMERAL_PORTS: RangeInclusive<u16> = 32768..=60999;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SocketId(u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    Unix,
    Ipv4,
    Ipv6,
    /// Netlink, on which the kernel describes its interfaces.
    Route,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Stream,
    /// A Unix connection that keeps the boundaries of messages.
    Packets,
    Datagrams,
}

/// The options that change what a socket does.
#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub(crate) struct Options {
    pub(crate) reuses_address: bool,
    pub(crate) reuses_port: bool,
    pub(crate) is_ipv6_only: bool,
    /// `SO_LINGER` with a time of zero.
    pub(crate) aborts_on_close: bool,
    timeouts: Timeouts,
    /// Every option as it was set, by its level and name. Some libraries read them back.
    pub(crate) values: Table<(i32, i32), Vec<u8>>,
}

enum State {
    Unconnected,
    /// With the connections that wait to be accepted.
    Listening(VecDeque<SocketId>),
    /// It waits for another host.
    Connecting(ConnectionId),
    Connected(Stream),
    /// A Unix connection, which Linux carries.
    Joined,
    /// A connection was refused in the background, or a listener was shut down.
    Failed,
    Messages(VecDeque<Vec<u8>>),
}

pub(crate) struct Socket {
    pub(crate) family: Family,
    pub(crate) transport: Transport,
    pub(crate) options: Options,
    pub(crate) local: Option<Address>,
    remote: Option<Address>,
    state: State,
    error: Option<Error>,
    arrivals: u64,
}

/// What `poll` reports of a descriptor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the bits of `poll`")]
pub(crate) struct Readiness {
    pub(crate) has_input: bool,
    /// It grows with each arrival, which is an edge for `epoll`.
    pub(crate) arrivals: u64,
    pub(crate) is_writable: bool,
    pub(crate) is_input_over: bool,
    pub(crate) is_hung_up: bool,
    pub(crate) has_error: bool,
}

#[derive(Default)]
pub(crate) struct Sockets {
    pub(crate) host: Host,
    pub(crate) tcp: Tcp,
    by_connection: Table<ConnectionId, SocketId>,
    table: Table<SocketId, Socket>,
    created: u32,
    ports_drawn: u32,
    /// The sockets whose readiness may have changed, or that have ended.
    changed: Set<SocketId>,
}

impl Socket {
    pub(crate) fn is_listening(&self) -> bool {
        matches!(self.state, State::Listening(_))
    }

    pub(crate) fn is_joined(&self) -> bool {
        matches!(self.state, State::Joined)
    }

    /// Returns the peer's address, which is `None` for a Unix socket without a name.
    pub(crate) fn peer_address(&self) -> Result<Option<&Address>, Error> {
        match &self.state {
            State::Connected(stream) if stream.is_closed() => Err(Error::NotConnected),
            State::Connected(_) | State::Joined => Ok(self.remote.as_ref()),
            State::Messages(_) if self.remote.is_some() => Ok(self.remote.as_ref()),
            _ => Err(Error::NotConnected),
        }
    }

    fn local_ip(&self) -> Option<SocketAddr> {
        match self.local {
            Some(Address::Ip(address)) => Some(address),
            _ => None,
        }
    }

    fn receives_at(&self, address: &Address) -> bool {
        match (&self.local, address) {
            (Some(Address::Ip(bound)), Address::Ip(address)) => {
                bound.port() == address.port()
                    && address::covers(bound.ip(), self.options.is_ipv6_only, address.ip())
            }
            (Some(Address::Unix(bound)), Address::Unix(name)) => {
                bound.file == name.file && (name.file.is_some() || bound.key == name.key)
            }
            _ => false,
        }
    }

    /// Returns whether this socket keeps `other` from taking an address.
    fn excludes(&self, other: &Self, address: &Address) -> bool {
        if matches!(&self.state, State::Connected(stream) if stream.is_closed()) {
            return false;
        }
        let (bound, address) = match (&self.local, address) {
            (Some(Address::Ip(bound)), Address::Ip(address)) => (bound, address),
            // The file of a path excludes a second socket.
            (_, Address::Unix(name)) => {
                return name.is_abstract() && !self.is_joined() && self.receives_at(address);
            }
            _ => return false,
        };
        let overlaps = address::covers(bound.ip(), self.options.is_ipv6_only, address.ip())
            || address::covers(address.ip(), other.options.is_ipv6_only, bound.ip());
        let shares_address =
            self.options.reuses_address && other.options.reuses_address && !self.is_listening();
        let shares_port = self.options.reuses_port && other.options.reuses_port;
        let is_same_port = bound.port() == address.port() && self.transport == other.transport;
        is_same_port && overlaps && !shares_address && !shares_port
    }
}

impl Sockets {
    pub(crate) fn of(host: Host) -> Self {
        Self { host, ..Self::default() }
    }

    pub(crate) fn open(&mut self, family: Family, transport: Transport) -> SocketId {
        let state = match transport {
            Transport::Datagrams => State::Messages(VecDeque::new()),
            Transport::Stream | Transport::Packets => State::Unconnected,
        };
        let socket = Socket {
            family,
            transport,
            options: Options::default(),
            local: None,
            remote: None,
            state,
            error: None,
            arrivals: 0,
        };
        self.created += 1;
        self.table.insert(SocketId(self.created), socket);
        SocketId(self.created)
    }

    pub(crate) fn get(&self, id: SocketId) -> &Socket {
        self.table.get(&id).expect("the socket is open")
    }

    pub(crate) fn get_mut(&mut self, id: SocketId) -> &mut Socket {
        self.table.get_mut(&id).expect("the socket is open")
    }

    /// Fails with a socket's pending error, and clears it.
    pub(crate) fn take_error(&mut self, id: SocketId) -> Result<(), Error> {
        let Some(error) = self.get_mut(id).error.take() else { return Ok(()) };
        self.changed.insert(id);
        Err(error)
    }

    pub(crate) fn bind(&mut self, id: SocketId, mut address: Address) -> Result<(), Error> {
        if self.get(id).local.is_some() {
            return Err(Error::Invalid);
        }
        if let Address::Ip(ip) = &mut address {
            if !self.host.is_local(ip.ip()) {
                return Err(Error::AddressNotAvailable);
            }
            if ip.port() == 0 {
                ip.set_port(self.free_port()?);
            }
        }
        if self.table.values().any(|other| other.excludes(self.get(id), &address)) {
            return Err(Error::AddressInUse);
        }
        self.get_mut(id).local = Some(address);
        Ok(())
    }

    fn free_port(&mut self) -> Result<u16, Error> {
        let count = EPHEMERAL_PORTS.len() as u32;
        for _ in 0..count {
            let port = EPHEMERAL_PORTS.start() + (self.ports_drawn % count) as u16;
            self.ports_drawn += 1;
            let mut used = self.table.values().filter_map(Socket::local_ip);
            if used.all(|address| address.port() != port) {
                return Ok(port);
            }
        }
        Err(Error::AddressNotAvailable)
    }

    /// The socket must have an address.
    pub(crate) fn listen(&mut self, id: SocketId) -> Result<(), Error> {
        let socket = self.get(id);
        let address = match (&socket.state, &socket.local) {
            (State::Listening(_), _) => return Ok(()),
            (State::Messages(_), _) => return Err(Error::NotSupported),
            (State::Unconnected, Some(address)) => address,
            _ => return Err(Error::Invalid),
        };
        if self.table.values().any(|other| other.is_listening() && other.excludes(socket, address))
        {
            return Err(Error::AddressInUse);
        }
        self.get_mut(id).state = State::Listening(VecDeque::new());
        self.changed.insert(id);
        Ok(())
    }

    /// Connects a socket, and returns the other end if that is a socket of this node.
    pub(crate) fn connect(
        &mut self,
        id: SocketId,
        mut address: Address,
    ) -> Result<Option<SocketId>, Error> {
        match self.get(id).state {
            State::Unconnected | State::Messages(_) => {}
            State::Failed => return Err(self.leave_failure(id)),
            State::Connecting(_) => return Err(Error::AlreadyConnecting),
            _ => return Err(Error::AlreadyConnected),
        }
        if let Address::Ip(ip) = &mut address {
            ip.set_ip(address::destination(ip.ip()));
        }
        if self.get(id).transport == Transport::Datagrams {
            if matches!(address, Address::Unix(_)) {
                return Err(Error::ConnectionRefused);
            }
            self.aim(id, address)?;
            return Ok(None);
        }

        if let Address::Ip(ip) = address
            && !self.host.is_local(ip.ip())
        {
            return self.connect_to_host(id, ip).map(|()| None);
        }
        let listener = self.listener_at(&address).ok_or(Error::ConnectionRefused)?;
        self.aim(id, address)?;
        Ok(Some(self.establish(id, listener)))
    }

    fn listener_at(&self, address: &Address) -> Option<SocketId> {
        let mut listeners = self.table.iter().filter(|(_, it)| it.is_listening());
        listeners.find(|(_, it)| it.receives_at(address)).map(|(id, _)| *id)
    }

    /// Makes a socket for datagrams forget its peer, and the address from which it would send there.
    pub(crate) fn disconnect(&mut self, id: SocketId) {
        let socket = self.get_mut(id);
        socket.local = None;
        socket.remote = None;
    }

    /// Gives a socket its peer's address, and the local one from which it sends there.
    fn aim(&mut self, id: SocketId, address: Address) -> Result<(), Error> {
        if let Address::Ip(remote) = address {
            let bound = self.get(id).local_ip();
            let ip = match bound.map(|it| it.ip()).filter(|ip| !ip.is_unspecified()) {
                Some(ip) => ip,
                None => self.host.source_for(remote.ip()).ok_or(Error::NetworkUnreachable)?,
            };
            let port = bound.map_or_else(|| self.free_port(), |it| Ok(it.port()))?;
            self.get_mut(id).local = Some(Address::Ip(SocketAddr::new(ip, port)));
        }
        self.get_mut(id).remote = Some(address);
        Ok(())
    }

    /// Creates the listener's end of a connection.
    fn establish(&mut self, client: SocketId, listener: SocketId) -> SocketId {
        let Socket { family, transport, .. } = *self.get(listener);
        let options = self.get(listener).options.clone();
        let server = self.open(family, transport);
        let state_toward = |peer| match family {
            Family::Unix => State::Joined,
            _ => State::Connected(Stream { peer: Peer::Local(peer), ..Stream::default() }),
        };
        if family == Family::Unix {
            let name = self.get(listener).local.clone();
            self.get_mut(client).remote = name;
        }
        let local = self.get(client).remote.clone();
        let remote = self.get(client).local.clone();
        let state = state_toward(client);
        *self.get_mut(server) =
            Socket { family, transport, options, local, remote, state, error: None, arrivals: 0 };
        self.get_mut(client).state = state_toward(server);
        self.enqueue(listener, server);
        server
    }

    /// Lets a new connection wait to be accepted.
    fn enqueue(&mut self, listener: SocketId, server: SocketId) {
        let socket = self.get_mut(listener);
        let State::Listening(queue) = &mut socket.state else { unreachable!("it listens") };
        queue.push_back(server);
        socket.arrivals += 1;
        self.changed.insert(listener);
    }

    /// Keeps the error of a connection for later, as a socket that does not block gets it.
    pub(crate) fn fail_in_background(&mut self, id: SocketId, error: Error) {
        let socket = self.get_mut(id);
        socket.state = State::Failed;
        socket.error = Some(error);
        self.changed.insert(id);
    }

    /// Lets a socket whose connection has failed try again, and returns the error.
    pub(crate) fn leave_failure(&mut self, id: SocketId) -> Error {
        self.get_mut(id).state = State::Unconnected;
        self.take_error(id).err().unwrap_or(Error::ConnectionAborted)
    }

    pub(crate) fn has_failed(&self, id: SocketId) -> bool {
        matches!(self.get(id).state, State::Failed)
    }

    pub(crate) fn accept(&mut self, id: SocketId) -> Result<SocketId, Error> {
        let State::Listening(queue) = &mut self.get_mut(id).state else {
            return Err(Error::Invalid);
        };
        let accepted = queue.pop_front().ok_or(Error::WouldBlock)?;
        self.changed.insert(id);
        self.changed.insert(accepted);
        Ok(accepted)
    }

    /// Returns the address of the client of a connection that was just accepted, even after a reset.
    pub(crate) fn client_address(&self, id: SocketId) -> Option<&Address> {
        self.get(id).remote.as_ref()
    }

    fn stop_listening(&mut self, id: SocketId) {
        let state = std::mem::replace(&mut self.get_mut(id).state, State::Failed);
        let State::Listening(queue) = state else { unreachable!("it listens") };
        for waiting in queue {
            self.get_mut(waiting).options.aborts_on_close = true;
            self.close(waiting);
        }
        self.changed.insert(id);
    }

    /// Ends a socket whose last descriptor has been closed.
    pub(crate) fn close(&mut self, id: SocketId) {
        if self.get(id).is_listening() {
            self.stop_listening(id);
        }
        let socket = self.table.remove(&id).expect("the socket is open");
        match &socket.state {
            State::Connected(stream) => self.hang_up(stream, socket.options.aborts_on_close),
            State::Connecting(connection) => self.detach(*connection, true),
            _ => {}
        }
        self.changed.insert(id);
    }

    /// Returns the queue of a socket for datagrams.
    pub(crate) fn messages(&mut self, id: SocketId) -> &mut VecDeque<Vec<u8>> {
        self.changed.insert(id);
        let State::Messages(messages) = &mut self.get_mut(id).state else {
            unreachable!("the socket is one for datagrams")
        };
        messages
    }

    pub(crate) fn take_changed(&mut self) -> Set<SocketId> {
        std::mem::take(&mut self.changed)
    }

    /// Returns `None` for a socket that has ended.
    pub(crate) fn readiness(&self, id: SocketId) -> Option<Readiness> {
        let socket = self.table.get(&id)?;
        let has_error = socket.error.is_some();
        let idle = Readiness { arrivals: socket.arrivals, has_error, ..Readiness::default() };
        Some(match &socket.state {
            State::Unconnected | State::Joined => Readiness { is_writable: true, ..idle },
            State::Connecting(_) => idle,
            State::Listening(queue) => Readiness { has_input: !queue.is_empty(), ..idle },
            State::Messages(messages) => {
                Readiness { has_input: !messages.is_empty(), is_writable: true, ..idle }
            }
            State::Failed => {
                Readiness { is_writable: true, is_input_over: true, is_hung_up: true, ..idle }
            }
            State::Connected(stream) => Readiness {
                has_input: !stream.inbox.is_empty(),
                // Linux wakes a writer once a third of its buffer is free.
                is_writable: stream.has_finished
                    || stream.is_reset
                    || WINDOW_BYTES / 3 <= self.room(stream.peer),
                is_input_over: stream.is_input_over(),
                is_hung_up: stream.is_closed(),
                ..idle
            },
        })
    }
}
