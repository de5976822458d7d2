//! Decodes the calls on the kernel's sockets.
//!
//! ```text
//!   socket ──▶ a channel, passed into the program      send · recv ──▶ copied from and to the kernel
//!   after each ──▶ the channels show the new readiness
//! ```
//!
//! A Unix connection is a real pair, so that it can pass descriptors. `streams` serves its bytes.

use super::{
    addresses::{encode, path_of, wildcard},
    arguments::ResultBuffer,
    descriptors::blocks,
    locations::LastLink,
    prelude::*,
    transfers::Transfer,
};
use crate::linux::{
    kernel::{
        Error,
        sockets::{
            Family, Socket, SocketId, Transport,
            address::{Address, UnixName},
        },
    },
    tracer::{
        control::Held,
        filter::{PAIR_TYPES, SOCKET_TYPE_MASK},
        inodes::FileKey,
        paths::Layer,
    },
};
use rustix::{
    fs::{CWD, FileType, Mode, mknodat},
    net::SocketType,
};
use std::{mem::offset_of, os::fd::AsFd as _, path::Path};

/// The most that is copied into the kernel at once.
const PART_BYTES: usize = 1 << 20;
/// The C library tries these services of the machine by itself, and needs none of them.
const OPTIONAL_SERVICES: [&str; 4] = ["/var/run/nscd", "/run/nscd", "/run/systemd", "/dev/log"];

fn may_block(copy: &Held, transfer: &Transfer) -> Result<bool, Failure> {
    Ok(transfer.socket_flags & libc::MSG_DONTWAIT == 0 && blocks(copy)?)
}

impl Call<'_, '_> {
    /// Returns the socket of a descriptor if the kernel has its bytes.
    pub(super) fn carried_socket(&self, kind: Kind) -> Option<SocketId> {
        let Kind::Channel(Object::Socket(socket)) = kind else { return None };
        (!self.machine.kernel.sockets.get(socket).is_joined()).then_some(socket)
    }

    /// Returns `None` for a pair that the program has created.
    pub(super) fn socket(&mut self, descriptor: Fd) -> Result<Option<SocketId>, Errno> {
        match self.kind(descriptor)? {
            Kind::Channel(Object::Socket(socket)) => Ok(Some(socket)),
            Kind::Pair => Ok(None),
            _ => Err(Errno::ENOTSOCK),
        }
    }

    /// Shows what a call on a socket has changed.
    pub(super) fn show(&mut self, socket: SocketId, copy: &Held) {
        self.machine.show_sockets(Some((socket, copy.as_fd())));
    }

    pub(super) fn open_socket(&mut self, domain: c_int, kind: c_int, protocol: c_int) -> Served {
        use libc::*;
        let family = match (domain, protocol) {
            (AF_UNIX, _) => Family::Unix,
            (AF_INET, _) => Family::Ipv4,
            (AF_INET6, _) => Family::Ipv6,
            (AF_NETLINK, NETLINK_ROUTE) => Family::Route,
            _ => {
                return self.refuse(format!("sockets of the family {domain}"), Errno::EAFNOSUPPORT);
            }
        };
        let transport = match (family, kind & SOCKET_TYPE_MASK, protocol) {
            (Family::Route, ..) | (_, SOCK_DGRAM, 0 | IPPROTO_UDP) => Transport::Datagrams,
            (_, SOCK_STREAM, 0 | IPPROTO_TCP) => Transport::Stream,
            (Family::Unix, SOCK_SEQPACKET, 0) => Transport::Packets,
            // Go tries it for every listener, and then uses TCP.
            (_, SOCK_STREAM, IPPROTO_MPTCP) => return Err(Errno::EPROTONOSUPPORT.into()),
            _ => return self.refuse("raw sockets and rare protocols", Errno::EPROTONOSUPPORT),
        };

        let socket = self.machine.kernel.sockets.open(family, transport);
        let object = Object::Socket(socket);
        let channels = &mut self.machine.channels;
        let end = match (family, transport) {
            (Family::Unix, Transport::Stream) => {
                channels.create_joinable(object, SocketType::STREAM)
            }
            (_, Transport::Packets) => channels.create_joinable(object, SocketType::SEQPACKET),
            _ => channels.create(object),
        };
        value(self.install(object, end?, kind)?.0)
    }

    /// Only the pairs that the filter refuses stop. One for datagrams gets packets, which cannot be
    /// sent anywhere else.
    pub(super) fn open_pair(&mut self, domain: c_int, kind: c_int) -> Served {
        if domain != libc::AF_UNIX || kind & SOCKET_TYPE_MASK != libc::SOCK_DGRAM {
            return Err(Errno::EOPNOTSUPP.into());
        }
        let [_, packets] = PAIR_TYPES;
        value(self.run_changed(self.with_argument(1, (kind & !SOCKET_TYPE_MASK | packets) as u64))?)
    }

    pub(super) fn bind(
        &mut self,
        descriptor: Fd,
        address: Pointer<libc::sockaddr>,
        length: u32,
    ) -> Served {
        let socket = self.socket(descriptor)?.ok_or(Errno::EINVAL)?;
        let family = self.machine.kernel.sockets.get(socket).family;
        if family == Family::Route {
            return DONE;
        }
        if family == Family::Unix && length as usize == size_of::<libc::sa_family_t>() {
            self.machine.kernel.sockets.bind_to_free_name(socket);
            return DONE;
        }
        let mut address = self.read_address(family, address, length)?;
        if let Address::Unix(name) = &mut address
            && !name.is_abstract()
        {
            name.file = Some(self.create_socket_file(path_of(&name.key))?);
        }
        self.machine.kernel.sockets.bind(socket, address)?;
        DONE
    }

    /// Creates a file for `stat`, `chmod` and `unlink`. Nothing real listens on it. Returns its number.
    fn create_socket_file(&mut self, seen: &Path) -> Result<u64, Failure> {
        let mut location = self.resolve(Fd::HERE, seen, LastLink::Entry)?;
        if location.kind.is_some() {
            return Err(Errno::EADDRINUSE.into());
        }
        // Parallel runs must not share the name.
        if location.layer == Layer::Shared {
            location.layer = Layer::Machine;
        }
        let real = self.make_changeable(location)?.real;
        mknodat(CWD, &real, FileType::Socket, Mode::from_raw_mode(0o755), 0)?;
        let key = FileKey::of(&real.metadata()?);
        self.files.note_creation(key, self.time_of_day());
        Ok(self.files.inodes.number(key))
    }

    pub(super) fn listen(&mut self, descriptor: Fd, backlog: u32) -> Served {
        let socket = self.socket(descriptor)?.ok_or(Errno::EINVAL)?;
        let sockets = &mut self.machine.kernel.sockets;
        let family = sockets.get(socket).family;
        if sockets.get(socket).local.is_none() && family != Family::Unix {
            sockets.bind(socket, Address::Ip(wildcard(family)))?;
        }
        sockets.listen(socket, backlog)?;
        sockets.get_mut(socket).process = Some(self.process);
        self.refusals.note_listener(sockets.get(socket).local.as_ref().expect("it is bound"));
        let copy = self.copy_of(descriptor)?;
        self.show(socket, &copy);
        DONE
    }

    pub(super) fn connect(
        &mut self,
        descriptor: Fd,
        address: Pointer<libc::sockaddr>,
        length: u32,
    ) -> Served {
        let socket = self.socket(descriptor)?.ok_or(Errno::EISCONN)?;
        let Socket { family, transport, .. } = *self.machine.kernel.sockets.get(socket);
        // A `connect` to `AF_UNSPEC` disconnects a UDP socket.
        if transport == Transport::Datagrams && self.memory.read(address, 2)? == [0, 0] {
            self.machine.kernel.sockets.disconnect(socket);
            return DONE;
        }
        let mut address = self.read_address(family, address, length)?;
        if let Address::Unix(name) = &mut address
            && !name.is_abstract()
        {
            name.file = Some(self.find_socket_file(name)?);
        }
        if let Some(served) = self.report_attempt(descriptor, socket) {
            return served;
        }
        if self.machine.kernel.sockets.get(socket).is_unconnected()
            && self.machine.channels.has_hung_up(Object::Socket(socket))
        {
            self.renew_channel(descriptor, socket)?;
        }
        self.begin_connecting(descriptor, socket, &address)
    }

    fn begin_connecting(&mut self, descriptor: Fd, socket: SocketId, address: &Address) -> Served {
        let copy = self.copy_of(descriptor)?;
        let sockets = &mut self.machine.kernel.sockets;
        let is_tcp = sockets.get(socket).is_tcp();
        let has_connections = sockets.get(socket).transport != Transport::Datagrams;
        sockets.get_mut(socket).process = Some(self.process);
        let result = sockets.connect(socket, address.clone());
        if matches!(result, Err(Error::ConnectionRefused | Error::NetworkUnreachable))
            && has_connections
            && !sockets.host.is_in_cluster(address)
            && !sockets.is_bound_at(address)
        {
            self.refusals.note_unreached(address);
        }
        let is_in_background = is_tcp && !blocks(&copy)?;
        match result {
            Ok(Some(server)) if !is_tcp => {
                let channels = &mut self.machine.channels;
                let end = channels.join(Object::Socket(socket), Object::Socket(server))?;
                self.machine.unaccepted.insert(server, end);
            }
            Ok(_) if is_tcp => {
                sockets.begin_attempt(socket);
                self.machine.kernel.schedule_retry(socket);
            }
            Ok(_) => {}
            Err(error @ Error::ConnectionRefused) if is_in_background => {
                sockets.begin_attempt(socket);
                sockets.fail_in_background(socket, error);
            }
            Err(Error::WouldBlock) => {
                return self.block_on(&copy, self.timeout(socket, libc::SO_SNDTIMEO));
            }
            Err(error) => return Err(error.into()),
        }
        self.show(socket, &copy);
        if is_in_background {
            return Err(Errno::EINPROGRESS.into());
        }
        self.report_attempt(descriptor, socket).unwrap_or(DONE)
    }

    /// Returns the result of a `connect` that has begun, or waits for it if the socket blocks.
    fn report_attempt(&mut self, descriptor: Fd, socket: SocketId) -> Option<Served> {
        let result = self.machine.kernel.sockets.take_attempt(socket)?;
        Some(self.copy_of(descriptor).and_then(|copy| {
            self.show(socket, &copy);
            if result == Err(Error::AlreadyConnecting) && blocks(&copy)? {
                self.wait(Wait::Io, self.timeout(socket, libc::SO_SNDTIMEO))?;
                return Err(Errno::EINPROGRESS.into());
            }
            result?;
            DONE
        }))
    }

    /// Returns the number of the file at a path.
    fn find_socket_file(&mut self, name: &UnixName) -> Result<u64, Failure> {
        let seen = path_of(&name.key);
        if OPTIONAL_SERVICES.iter().any(|service| seen.starts_with(service)) {
            return Err(Errno::ENOENT.into());
        }
        let location = self.resolve(Fd::HERE, seen, LastLink::Followed);
        let found = location.and_then(|it| Ok(it.real.metadata().map_err(for_program)?));
        if found.is_err() {
            self.refusals.note_unreached(&Address::Unix(name.clone()));
        }
        Ok(self.files.inodes.number(FileKey::of(&found?)))
    }

    /// Replaces the channel of a socket that tries again after a refusal, because one cannot stop being
    /// hung up.
    fn renew_channel(&mut self, descriptor: Fd, socket: SocketId) -> Result<(), Failure> {
        let blocking = if blocks(&*self.copy_of(descriptor)?)? { 0 } else { libc::O_NONBLOCK };
        let closes = self.run_fcntl(descriptor, libc::F_GETFD, 0)?;
        let end = self.machine.channels.create(Object::Socket(socket))?;
        let new = self.install(Object::Socket(socket), end, blocking)?;
        self.forget(descriptor..=descriptor);
        self.forget(new..=new);
        let flags = if closes == 0 { 0 } else { libc::O_CLOEXEC as u64 };
        self.run_other(libc::SYS_dup3, [new.argument(), descriptor.argument(), flags, 0, 0, 0])?;
        self.run_other(libc::SYS_close, [new.argument(), 0, 0, 0, 0, 0])?;
        self.register_again(descriptor, socket)
    }

    pub(super) fn accept(&mut self, descriptor: Fd, peer: ResultBuffer, flags: c_int) -> Served {
        let listener = self.socket(descriptor)?.ok_or(Errno::EINVAL)?;
        let copy = self.copy_of(descriptor)?;
        let socket = match self.machine.kernel.sockets.accept(listener) {
            Err(Error::WouldBlock) => {
                return self.block_on(&copy, self.timeout(listener, libc::SO_RCVTIMEO));
            }
            result => result?,
        };
        let end = match self.machine.unaccepted.remove(&socket) {
            Some(end) => end,
            None => self.machine.channels.create(Object::Socket(socket))?,
        };
        self.show(listener, &copy);

        let sockets = &self.machine.kernel.sockets;
        let address = encode(sockets.get(socket).family, sockets.client_address(socket));
        self.machine.has_answered |= self.machine.slices.as_ref().is_some_and(|it| it.is_server);
        let accepted = self.install(Object::Socket(socket), end, flags)?;
        self.write_sized(peer, &address)?;
        value(accepted.0)
    }

    pub(super) fn shut_down(&mut self, descriptor: Fd, how: c_int) -> Served {
        self.socket(descriptor)?;
        let kind = self.kind(descriptor)?;
        let Some(socket) = self.carried_socket(kind) else {
            self.wake_io();
            return Ok(Reply::Pass);
        };
        if !(libc::SHUT_RD..=libc::SHUT_RDWR).contains(&how) {
            return Err(Errno::EINVAL.into());
        }
        self.machine.kernel.sockets.shut_down(
            socket,
            how != libc::SHUT_WR,
            how != libc::SHUT_RD,
        )?;
        let copy = self.copy_of(descriptor)?;
        self.show(socket, &copy);
        DONE
    }

    /// Answers `getsockname` or `getpeername`.
    pub(super) fn name_socket(&mut self, descriptor: Fd, result: ResultBuffer) -> Served {
        let Some(socket) = self.socket(descriptor)? else { return Ok(Reply::Pass) };
        let socket = self.machine.kernel.sockets.get(socket);
        let address = match self.number {
            libc::SYS_getsockname => socket.local.as_ref(),
            _ => socket.peer_address()?,
        };
        self.write_sized(result, &encode(socket.family, address))?;
        DONE
    }

    pub(super) fn send(&mut self, socket: SocketId, transfer: &Transfer) -> Served {
        let copy = self.copy_of(transfer.descriptor)?;
        let state = self.machine.kernel.sockets.get(socket);
        let served = match (state.family, state.transport) {
            (Family::Route, _) => self.answer_route_request(socket, transfer),
            (_, Transport::Datagrams) => {
                self.refuse("datagrams, such as those of UDP", Errno::ENETUNREACH)
            }
            (Family::Unix, _) => Err(Errno::ENOTCONN.into()),
            _ if transfer.socket_flags & libc::MSG_OOB != 0 => {
                self.refuse("TCP's urgent data", Errno::EOPNOTSUPP)
            }
            _ => self.send_bytes(socket, &copy, transfer),
        };
        self.show(socket, &copy);
        served
    }

    fn send_bytes(&mut self, socket: SocketId, copy: &Held, transfer: &Transfer) -> Served {
        loop {
            // The next call reports the error.
            if 0 < self.pending.transferred && self.machine.kernel.sockets.has_error(socket) {
                break;
            }
            let part =
                self.memory.gather(&transfer.buffers.part(self.pending.transferred, PART_BYTES))?;
            match self.machine.kernel.sockets.send(socket, &part) {
                Ok(count) => self.pending.transferred += count,
                Err(Error::WouldBlock) if may_block(copy, transfer)? => {
                    // Before the thread parks, or its own change would wake it.
                    self.show(socket, copy);
                    return self.wait_for_rest(self.timeout(socket, libc::SO_SNDTIMEO));
                }
                Err(_) if self.pending.transferred > 0 => break,
                Err(Error::BrokenPipe) => return self.break_pipe(transfer.socket_flags),
                Err(error) => return Err(error.into()),
            }
            if self.pending.transferred == transfer.buffers.length() {
                break;
            }
        }
        value(self.pending.transferred)
    }

    pub(super) fn receive(&mut self, socket: SocketId, transfer: &Transfer) -> Served {
        if transfer.socket_flags & libc::MSG_ERRQUEUE != 0 {
            return Err(Errno::EAGAIN.into());
        }
        let copy = self.copy_of(transfer.descriptor)?;
        let state = self.machine.kernel.sockets.get(socket);
        let (sender, received) = match state.transport {
            Transport::Datagrams => {
                (encode(state.family, None), self.receive_message(socket, transfer))
            }
            _ => (Vec::new(), self.receive_bytes(socket, transfer)),
        };
        self.show(socket, &copy);
        let count = match received {
            Err(Failure::Error(Errno::EAGAIN)) if may_block(&copy, transfer)? => {
                return self.wait_for_rest(self.timeout(socket, libc::SO_RCVTIMEO));
            }
            Err(Failure::Error(_)) if self.pending.transferred > 0 => self.pending.transferred,
            other => other?,
        };

        self.write_sized(transfer.peer, &sender)?;
        if let Some(header) = transfer.header {
            self.memory
                .write_words(header.field::<u64>(offset_of!(libc::msghdr, msg_controllen)), &[0])?;
            self.memory.write_u32(header.field::<u32>(offset_of!(libc::msghdr, msg_flags)), 0)?;
        }
        value(count)
    }

    fn receive_bytes(&mut self, socket: SocketId, transfer: &Transfer) -> Result<usize, Failure> {
        let sockets = &mut self.machine.kernel.sockets;
        let length = transfer.buffers.length();
        while self.pending.transferred < length {
            // The next call reports the error.
            if 0 < self.pending.transferred
                && sockets.unread_bytes(socket) == 0
                && sockets.has_error(socket)
            {
                break;
            }
            let bytes = sockets.peek(socket, length - self.pending.transferred)?;
            self.memory
                .scatter(&transfer.buffers.part(self.pending.transferred, bytes.len()), &bytes)?;
            if transfer.socket_flags & libc::MSG_PEEK != 0 {
                return Ok(bytes.len());
            }
            if bytes.is_empty() {
                break;
            }
            sockets.consume(socket, bytes.len());
            self.pending.transferred += bytes.len();
            if transfer.socket_flags & libc::MSG_WAITALL == 0 {
                break;
            }
        }
        Ok(self.pending.transferred)
    }

    fn receive_message(&mut self, socket: SocketId, transfer: &Transfer) -> Result<usize, Failure> {
        let sockets = &mut self.machine.kernel.sockets;
        if sockets.unread_bytes(socket) == 0 {
            return Err(Errno::EAGAIN.into());
        }
        let messages = sockets.messages(socket);
        let message = messages.front().expect("it has unread bytes");
        let count = message.len().min(transfer.buffers.length());
        let reported =
            if transfer.socket_flags & libc::MSG_TRUNC == 0 { count } else { message.len() };
        self.memory.scatter(&transfer.buffers, &message[..count])?;
        if transfer.socket_flags & libc::MSG_PEEK == 0 {
            messages.pop_front();
        }
        Ok(reported)
    }
}
