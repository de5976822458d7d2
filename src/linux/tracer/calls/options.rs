//! The options of sockets.
//!
//! ```text
//!   setsockopt ──checked as Linux does──▶ stored, and a few change what the socket does
//!   getsockopt ──▶ that value, a default, or the socket's state        any other option ──▶ refused
//! ```

use super::{addresses::family_number, arguments::ResultBuffer, prelude::*};
use crate::linux::{
    kernel::{
        sockets::{
            Family, Options, SocketId, Transport,
            status::{Status, TcpState},
        },
        tcp::{Keepalive, Timeouts},
    },
    tracer::memory::words_of,
};
use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET};
use nix::unistd::Pid;
use std::ops::RangeInclusive;

/// A level, and the name of an option within it.
type SocketOption = (c_int, c_int);

/// No option has a longer value.
const VALUE_BYTES_MAX: u32 = 256;
/// The default size of the buffers of a socket other than TCP, and the most that a program can ask for.
const BUFFER_BYTES: usize = 212_992;
const SEND_BYTES_MIN: usize = 4608;
const RECEIVE_BYTES_MIN: usize = 2304;
/// The size of Linux's `tcp_info`, of which the C library declares only the start.
const TCP_INFO_BYTES: usize = 232;
const ANY: RangeInclusive<c_int> = c_int::MIN..=c_int::MAX;

/// The options that are on or off, and off by default. Most only tune what the kernel does not model.
const FLAGS: [SocketOption; 19] = [
    (SOL_SOCKET, libc::SO_REUSEADDR),
    (SOL_SOCKET, libc::SO_REUSEPORT),
    (SOL_SOCKET, libc::SO_KEEPALIVE),
    (SOL_SOCKET, libc::SO_BROADCAST),
    (SOL_SOCKET, libc::SO_DEBUG),
    (SOL_SOCKET, libc::SO_DONTROUTE),
    (SOL_SOCKET, libc::SO_OOBINLINE),
    (SOL_SOCKET, libc::SO_PASSCRED),
    (SOL_SOCKET, libc::SO_TIMESTAMP),
    (IPPROTO_TCP, libc::TCP_NODELAY),
    (IPPROTO_TCP, libc::TCP_CORK),
    (IPPROTO_TCP, libc::TCP_QUICKACK),
    (IPPROTO_TCP, libc::TCP_FASTOPEN_CONNECT),
    (IPPROTO_IP, libc::IP_BIND_ADDRESS_NO_PORT),
    (IPPROTO_IP, libc::IP_RECVERR),
    (IPPROTO_IP, libc::IP_PKTINFO),
    (IPPROTO_IPV6, libc::IPV6_V6ONLY),
    (IPPROTO_IPV6, libc::IPV6_RECVERR),
    (IPPROTO_IPV6, libc::IPV6_RECVPKTINFO),
];
/// Those that are numbers, each with its default and its valid values. Times are in seconds, but the
/// user's timeout in milliseconds.
const NUMBERS: [(SocketOption, c_int, RangeInclusive<c_int>); 16] = [
    ((SOL_SOCKET, libc::SO_PRIORITY), 0, ANY),
    ((IPPROTO_TCP, libc::TCP_KEEPIDLE), 7200, 1..=32_767),
    ((IPPROTO_TCP, libc::TCP_KEEPINTVL), 75, 1..=32_767),
    ((IPPROTO_TCP, libc::TCP_KEEPCNT), 9, 1..=127),
    ((IPPROTO_TCP, libc::TCP_USER_TIMEOUT), 0, 0..=c_int::MAX),
    ((IPPROTO_TCP, libc::TCP_DEFER_ACCEPT), 0, ANY),
    ((IPPROTO_TCP, libc::TCP_FASTOPEN), 0, 0..=c_int::MAX),
    ((IPPROTO_TCP, libc::TCP_LINGER2), 60, ANY),
    ((IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT), 0, ANY),
    ((IPPROTO_IP, libc::IP_TOS), 0, ANY),
    ((IPPROTO_IP, libc::IP_TTL), 64, -1..=255),
    ((IPPROTO_IP, libc::IP_MTU_DISCOVER), 1, 0..=5),
    ((IPPROTO_IP, libc::IP_MULTICAST_ALL), 1, 0..=1),
    ((IPPROTO_IPV6, libc::IPV6_TCLASS), 0, -1..=255),
    ((IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS), 64, -1..=255),
    ((SOL_SOCKET, libc::SO_RCVLOWAT), 1, ANY),
];

/// Returns the default of an option that is a flag or a number.
fn default_of(option: SocketOption) -> Option<c_int> {
    let number =
        NUMBERS.iter().find(|(known, ..)| *known == option).map(|(_, default, _)| *default);
    number.or(FLAGS.contains(&option).then_some(0))
}

fn number_of(options: &Options, option: SocketOption) -> u32 {
    let default = || default_of(option).expect("the option is listed").cast_unsigned();
    options.values.get(&option).map_or_else(default, |bytes| u32_at(bytes, 0))
}

fn timeouts(options: &Options) -> Timeouts {
    let of_tcp = |name| number_of(options, (IPPROTO_TCP, name));
    let keepalive = Keepalive {
        idle: Duration::from_secs(of_tcp(libc::TCP_KEEPIDLE).into()),
        interval: Duration::from_secs(of_tcp(libc::TCP_KEEPINTVL).into()),
        probes_max: of_tcp(libc::TCP_KEEPCNT),
    };
    let user = Duration::from_millis(of_tcp(libc::TCP_USER_TIMEOUT).into());
    Timeouts {
        keepalive: (number_of(options, (SOL_SOCKET, libc::SO_KEEPALIVE)) != 0).then_some(keepalive),
        user: (!user.is_zero()).then_some(user),
    }
}

/// Returns the value that an option then reads as, or `None` if the kernel does not model it.
fn accept_value(option: SocketOption, bytes: &[u8]) -> Result<Option<Vec<u8>>, Errno> {
    let exactly = |length| bytes.get(..length).map(<[u8]>::to_vec).ok_or(Errno::EINVAL).map(Some);
    let number = u32_at(bytes, 0).cast_signed();
    let range = NUMBERS.iter().find(|(known, ..)| *known == option).map(|(.., range)| range);
    match option {
        (SOL_SOCKET, libc::SO_LINGER) => exactly(size_of::<libc::linger>()),
        (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => exactly(size_of::<libc::timeval>()),
        (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => exactly(size_of::<c_int>()),
        // A higher mark would change when the socket is readable.
        (SOL_SOCKET, libc::SO_RCVLOWAT) if 1 < number => Ok(None),
        _ if range.is_some_and(|range| !range.contains(&number)) => Err(Errno::EINVAL),
        _ if range.is_some() => exactly(size_of::<c_int>()),
        _ if FLAGS.contains(&option) => {
            exactly(size_of::<c_int>())?;
            Ok(Some(c_int::from(number != 0).to_ne_bytes().to_vec()))
        }
        _ => Ok(None),
    }
}

fn store(options: &mut Options, option: SocketOption, bytes: Vec<u8>) {
    let is_on = u32_at(&bytes, 0) != 0;
    // Linux doubles the size, for its own bookkeeping.
    let size = 2 * BUFFER_BYTES.min(u32_at(&bytes, 0) as usize);
    match option {
        (SOL_SOCKET, libc::SO_REUSEADDR) => options.reuses_address = is_on,
        (SOL_SOCKET, libc::SO_REUSEPORT) => options.reuses_port = is_on,
        (SOL_SOCKET, libc::SO_LINGER) => options.aborts_on_close = is_on && u32_at(&bytes, 4) == 0,
        (SOL_SOCKET, libc::SO_SNDBUF) => options.send_bytes = Some(size.max(SEND_BYTES_MIN)),
        (SOL_SOCKET, libc::SO_RCVBUF) => options.receive_bytes = Some(size.max(RECEIVE_BYTES_MIN)),
        (IPPROTO_IPV6, libc::IPV6_V6ONLY) => options.is_ipv6_only = is_on,
        _ => {}
    }
    options.values.insert(option, bytes);
}

/// Returns a `tcp_info`. It has no statistics, since the kernel keeps none.
fn describe_connection(status: &Status) -> Vec<u8> {
    let segment_bytes = status.segment_bytes as u32;
    let unacknowledged = match status.state {
        TcpState::Listen => status.unread,
        _ => status.unsent.div_ceil(status.segment_bytes),
    };
    let mut bytes = structure!(libc::tcp_info {
        tcpi_state: status.state as u8,
        tcpi_snd_mss: segment_bytes,
        tcpi_rcv_mss: segment_bytes,
        tcpi_advmss: segment_bytes,
        tcpi_unacked: unacknowledged as u32,
    });
    bytes.resize(TCP_INFO_BYTES, 0);
    bytes
}

impl Call<'_, '_> {
    /// Returns a socket's `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    pub(super) fn timeout(&self, socket: SocketId, option: c_int) -> Option<Duration> {
        let options = &self.machine.kernel.sockets.get(socket).options;
        let bytes = options.values.get(&(SOL_SOCKET, option))?;
        let &[seconds, micros] = &words_of(bytes)[..] else { return None };
        let timeout = Duration::from_secs(seconds).saturating_add(Duration::from_micros(micros));
        (!timeout.is_zero()).then_some(timeout)
    }

    fn refuse_option(&mut self, (level, name): SocketOption) -> Served {
        self.refuse(format!("the socket option {name} of the level {level}"), Errno::ENOPROTOOPT)
    }

    pub(super) fn set_option(
        &mut self,
        descriptor: Fd,
        option: SocketOption,
        address: Pointer<u8>,
        length: u32,
    ) -> Served {
        let Some(id) = self.socket(descriptor)? else { return Ok(Reply::Pass) };
        let bytes = self.memory.read(address, length.min(VALUE_BYTES_MAX) as usize)?;
        let socket = self.machine.kernel.sockets.get(id);
        let is_carried_by_pair =
            socket.family == Family::Unix && socket.transport != Transport::Datagrams;
        // No option matters to a socket that carries no data.
        let is_checked = socket.is_tcp() && self.machine.model.is_measured();
        let bytes = match accept_value(option, &bytes) {
            Ok(Some(accepted)) => accepted,
            Ok(None) if is_checked => return self.refuse_option(option),
            Err(_) if is_carried_by_pair => return Ok(Reply::Pass),
            Err(error) if socket.is_tcp() => return Err(error.into()),
            Ok(None) | Err(_) => bytes,
        };
        let sockets = &mut self.machine.kernel.sockets;
        store(&mut sockets.get_mut(id).options, option, bytes);
        sockets.apply_options(id, timeouts(&sockets.get(id).options));
        // The pair needs the timeouts and the sizes of the buffers.
        if is_carried_by_pair { Ok(Reply::Pass) } else { DONE }
    }

    pub(super) fn get_option(
        &mut self,
        descriptor: Fd,
        option: SocketOption,
        result: ResultBuffer,
    ) -> Served {
        let socket = self.socket(descriptor)?;
        let kind = self.kind(descriptor)?;
        let bytes = if option == (SOL_SOCKET, libc::SO_PEERCRED) {
            let process = self.peer_process(descriptor, socket)?;
            let (user, group) = self.owner();
            structure!(libc::ucred { pid: process.map_or(0, |id| id.0), uid: user, gid: group })
        } else if let Some(socket) = socket.and(self.carried_socket(kind)) {
            let Some(bytes) = self.option_value(socket, option) else {
                return self.refuse_option(option);
            };
            let copy = self.copy_of(descriptor)?;
            self.show(socket, &copy);
            bytes
        } else {
            return Ok(Reply::Pass);
        };
        let room = self.memory.read_u32(result.length)? as usize;
        self.write_sized(result, &bytes[..room.min(bytes.len())])?;
        DONE
    }

    /// `socket` is `None` for a pair that the program has created.
    fn peer_process(
        &mut self,
        descriptor: Fd,
        socket: Option<SocketId>,
    ) -> Result<Option<Id>, Failure> {
        let Some(socket) = socket.map(|id| self.machine.kernel.sockets.get(id)) else {
            let creator = rustix::net::sockopt::socket_peercred(self.copy_of(descriptor)?)?.pid;
            return Ok(self.machine.virtual_id(Pid::from_raw(creator.as_raw_pid())));
        };
        Ok(socket.peer_process.filter(|_| socket.is_joined()))
    }

    /// Returns `None` for an option that the kernel does not model.
    fn option_value(&mut self, id: SocketId, option: SocketOption) -> Option<Vec<u8>> {
        use libc::*;
        let sockets = &mut self.machine.kernel.sockets;
        let socket = sockets.get(id);
        let status = socket.is_tcp().then(|| sockets.status(id));
        let options = &socket.options;
        let number = match (option, &status) {
            ((SOL_SOCKET, SO_ERROR), _) => sockets.take_error(id).err().map_or(0, |it| it as usize),
            ((SOL_SOCKET, SO_SNDBUF), Some(status)) => status.send_buffer,
            ((SOL_SOCKET, SO_RCVBUF), Some(status)) => status.receive_buffer,
            ((SOL_SOCKET, SO_SNDBUF), None) => options.send_bytes.unwrap_or(BUFFER_BYTES),
            ((SOL_SOCKET, SO_RCVBUF), None) => options.receive_bytes.unwrap_or(BUFFER_BYTES),
            _ if options.values.contains_key(&option) => {
                return options.values.get(&option).cloned();
            }
            ((SOL_SOCKET, SO_DOMAIN), _) => family_number(socket.family) as usize,
            ((SOL_SOCKET, SO_ACCEPTCONN), _) => socket.is_listening().into(),
            ((SOL_SOCKET, SO_TYPE), _) => {
                (match socket.transport {
                    Transport::Stream => SOCK_STREAM,
                    Transport::Packets => SOCK_SEQPACKET,
                    Transport::Datagrams => SOCK_DGRAM,
                }) as usize
            }
            ((SOL_SOCKET, SO_PROTOCOL), _) => {
                (match (socket.family, socket.transport) {
                    (Family::Unix | Family::Route, _) => 0,
                    (_, Transport::Datagrams) => IPPROTO_UDP,
                    _ => IPPROTO_TCP,
                }) as usize
            }
            ((SOL_SOCKET, SO_LINGER), _) => return Some(structure!(linger {})),
            ((SOL_SOCKET, SO_RCVTIMEO | SO_SNDTIMEO), _) => return Some(structure!(timeval {})),
            ((IPPROTO_IP, IP_OPTIONS), _) => return Some(Vec::new()),
            ((IPPROTO_TCP, TCP_MAXSEG), Some(status)) => status.segment_bytes,
            ((IPPROTO_TCP, TCP_INFO), Some(status)) => return Some(describe_connection(status)),
            _ => default_of(option)? as usize,
        };
        Some((number as c_int).to_ne_bytes().to_vec())
    }
}
