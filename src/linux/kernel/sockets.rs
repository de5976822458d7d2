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

pub(crate) mod address;
mod backlog;
pub(crate) mod choices;
mod remote;
pub(crate) mod status;
mod stream;
mod time_wait;

use super::{
    Error, Id,
    tcp::{Tcp, Timeouts},
};
use crate::{
    base::table::{Set, Table},
    engine::api::host_tracer::ConnectionId,
};
use address::{Address, Host, UnixName};
use choices::Choices;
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
    /// The sizes of the buffers, if the program has set them.
    pub(crate) send_bytes: Option<usize>,
    pub(crate) receive_bytes: Option<usize>,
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
    /// A listener on loopback has had no room, at the first request and at so many further ones.
    Retrying(u32),
    Connected(Stream),
    /// A Unix connection, which Linux carries.
    Joined,
    /// A connection was refused in the background, or a listener was shut down.
    Failed,
    Messages(VecDeque<Vec<u8>>),
}

/// What a further `connect` on a TCP socket has to report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    None,
    /// No call has returned the result of the last one.
    Unreported,
    /// The socket was shut down before that result, and without a connection.
    Abandoned,
}

pub(crate) struct Socket {
    pub(crate) family: Family,
    pub(crate) transport: Transport,
    pub(crate) options: Options,
    pub(crate) local: Option<Address>,
    /// Whether its port is from `bind`, or that of its listener.
    is_bound: bool,
    remote: Option<Address>,
    /// The process that has listened or connected, and that of the other end of a Unix connection.
    pub(crate) process: Option<Id>,
    pub(crate) peer_process: Option<Id>,
    state: State,
    /// The argument of `listen`.
    backlog: usize,
    attempt: Attempt,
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
    pub(crate) choices: Choices,
    by_connection: Table<ConnectionId, SocketId>,
    table: Table<SocketId, Socket>,
    /// Those in `TIME_WAIT`, oldest first.
    closed: VecDeque<time_wait::Closed>,
    created: u32,
    ports_drawn: u32,
    /// The sockets whose readiness may have changed, or that have ended.
    changed: Set<SocketId>,
}

impl Socket {
    pub(crate) fn is_listening(&self) -> bool {
        matches!(self.state, State::Listening(_))
    }

    fn is_connecting(&self) -> bool {
        matches!(self.state, State::Connecting(_) | State::Retrying(_))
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
        if matches!(&self.state, State::Connected(stream) if !stream.holds_port()) {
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
            is_bound: false,
            remote: None,
            process: None,
            peer_process: None,
            state,
            backlog: 0,
            attempt: Attempt::None,
            error: None,
            arrivals: 0,
        };
        self.created += 1;
        self.table.insert(SocketId(self.created), socket);
        SocketId(self.created)
    }

    pub(crate) fn is_open(&self, id: SocketId) -> bool {
        self.table.contains_key(&id)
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
                let held = self
                    .waiting_sockets()
                    .filter_map(Socket::local_ip)
                    .map(|it| it.port())
                    .collect();
                ip.set_port(self.free_port(&held)?);
            }
        }
        let excludes = |other: &Socket| other.excludes(self.get(id), &address);
        if self.table.values().chain(self.waiting_sockets()).any(excludes) {
            return Err(Error::AddressInUse);
        }
        let socket = self.get_mut(id);
        socket.local = Some(address);
        socket.is_bound = true;
        Ok(())
    }

    /// Gives a Unix socket without a name an abstract one of five hexadecimal digits.
    pub(crate) fn bind_to_free_name(&mut self, id: SocketId) {
        let mut number = id.0;
        while self.get(id).local.is_none() {
            let key = format!("\0{:05x}", number % (1 << 20)).into_bytes();
            _ = self.bind(id, Address::Unix(UnixName { written: key.clone(), key, file: None }));
            number += 1;
        }
    }

    fn free_port(&mut self, held: &Set<u16>) -> Result<u16, Error> {
        let count = EPHEMERAL_PORTS.len() as u32;
        for _ in 0..count {
            let port = EPHEMERAL_PORTS.start() + (self.ports_drawn % count) as u16;
            self.ports_drawn += 1;
            let mut used = self.table.values().filter_map(Socket::local_ip);
            if !held.contains(&port) && used.all(|address| address.port() != port) {
                return Ok(port);
            }
        }
        Err(Error::AddressNotAvailable)
    }

    /// The socket must have an address.
    pub(crate) fn listen(&mut self, id: SocketId, backlog: u32) -> Result<(), Error> {
        self.get_mut(id).backlog = backlog::BACKLOG_MAX.min(backlog as usize);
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

    /// Connects a socket, and returns the other end if that is a socket of this node. The result of an
    /// earlier attempt must have been taken.
    pub(crate) fn connect(
        &mut self,
        id: SocketId,
        mut address: Address,
    ) -> Result<Option<SocketId>, Error> {
        match self.get(id).state {
            State::Unconnected | State::Messages(_) => {}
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
        let listener = self.listener_at(&address, id.0).ok_or(Error::ConnectionRefused)?;
        let is_full = self.is_full(listener);
        if is_full && !self.get(id).is_tcp() {
            return Err(Error::WouldBlock);
        }
        self.aim(id, address)?;
        if is_full {
            self.get_mut(id).state = State::Retrying(0);
            self.changed.insert(id);
            return Ok(None);
        }
        Ok(Some(self.establish(id, listener)))
    }

    /// Returns the listener for the connection with this number. One that names the address precedes
    /// one for all addresses.
    fn listener_at(&self, address: &Address, connection: u32) -> Option<SocketId> {
        let mut listeners: Vec<_> = self
            .table
            .iter()
            .filter(|(_, it)| it.is_listening() && it.receives_at(address))
            .collect();
        let is_exact = |(_, it): &(_, &Socket)| it.local.as_ref() == Some(address);
        if listeners.iter().any(is_exact) {
            listeners.retain(is_exact);
        }
        let count = Some(listeners.len()).filter(|count| 0 < *count)?;
        Some(*listeners[self.choices.listener(count, connection, self.tcp.now())].0)
    }

    /// Returns whether `bind` has given this address to a socket, which need not listen.
    pub(crate) fn is_bound_at(&self, address: &Address) -> bool {
        self.table.values().any(|it| it.is_bound && it.receives_at(address))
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
            let port = bound.map_or_else(|| self.free_port(&Set::new()), |it| Ok(it.port()))?;
            self.get_mut(id).local = Some(Address::Ip(SocketAddr::new(ip, port)));
        }
        self.get_mut(id).remote = Some(address);
        Ok(())
    }

    /// Creates the listener's end of a connection.
    fn establish(&mut self, client: SocketId, listener: SocketId) -> SocketId {
        let server = self.open_accepted(listener);
        let is_unix = self.get(listener).family == Family::Unix;
        if is_unix {
            self.get_mut(client).remote = self.get(listener).local.clone();
        }
        self.get_mut(server).local = self.get(client).remote.clone();
        self.get_mut(server).remote = self.get(client).local.clone();
        for (own, peer) in [(client, server), (server, client)] {
            let stream = self.new_stream(own, Peer::Local(peer));
            self.get_mut(own).state =
                if is_unix { State::Joined } else { State::Connected(stream) };
            self.get_mut(own).peer_process = self.get(peer).process;
        }
        self.enqueue(listener, server);
        server
    }

    /// Opens a socket that inherits from a listener.
    fn open_accepted(&mut self, listener: SocketId) -> SocketId {
        let Socket { family, transport, process, .. } = *self.get(listener);
        let options = self.get(listener).options.clone();
        let id = self.open(family, transport);
        let socket = self.get_mut(id);
        socket.options = options;
        socket.process = process;
        socket.is_bound = true;
        id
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

    /// Notes that the program has yet to learn the result of a TCP socket's `connect`.
    pub(crate) fn begin_attempt(&mut self, id: SocketId) {
        self.get_mut(id).attempt = Attempt::Unreported;
    }

    /// Returns the result of an earlier `connect`, unless a call has reported it. After a failure, the
    /// socket can try again.
    pub(crate) fn take_attempt(&mut self, id: SocketId) -> Option<Result<(), Error>> {
        let socket = self.get_mut(id);
        match (socket.attempt, &socket.state) {
            (Attempt::Abandoned, _) => return Some(Err(Error::Invalid)),
            (_, State::Connecting(_) | State::Retrying(_)) => {
                return Some(Err(Error::AlreadyConnecting));
            }
            (_, State::Failed) | (Attempt::Unreported, _) => socket.attempt = Attempt::None,
            (Attempt::None, _) => return None,
        }
        if matches!(&socket.state, State::Connected(stream) if !stream.is_closed()) {
            return Some(Ok(()));
        }
        if let State::Connected(stream) = std::mem::replace(&mut socket.state, State::Unconnected) {
            self.hang_up(&stream, false);
        }
        Some(self.take_error(id).and(Err(Error::ConnectionAborted)))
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
        let mut socket = self.table.remove(&id).expect("the socket is open");
        match std::mem::replace(&mut socket.state, State::Failed) {
            State::Connected(stream) => {
                let aborts = socket.options.aborts_on_close || !stream.inbox.is_empty();
                self.hang_up(&stream, aborts);
                if !aborts {
                    self.hold_port(socket, &stream);
                }
            }
            State::Connecting(connection) => self.detach(connection, true),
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
            State::Connecting(_) | State::Retrying(_) => idle,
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
                    || self.window(id) / 3 <= self.room(id),
                is_input_over: stream.is_input_over(),
                is_hung_up: stream.is_reset || stream.has_finished && stream.is_input_over(),
                ..idle
            },
        })
    }
}
