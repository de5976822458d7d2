//! The options of sockets.
//!
//! ```text
//!   setsockopt ──▶ stored, and a few change what the socket does ──getsockopt──▶ that value, or a default
//! ```

use super::{addresses::family_number, prelude::*};
use crate::linux::{
    kernel::{
        sockets::{Family, Options, SocketId, Transport},
        tcp::{Keepalive, Timeouts},
    },
    tracer::memory::words_of,
};

/// No option has a longer value.
const VALUE_BYTES_MAX: u32 = 256;
/// Linux's default size of a socket's buffers.
const BUFFER_BYTES: c_int = 212_992;
/// Linux's defaults of the options that tune keepalive: two numbers of seconds, and one of probes.
const KEEPALIVE_DEFAULTS: [(c_int, u32); 3] =
    [(libc::TCP_KEEPIDLE, 7200), (libc::TCP_KEEPINTVL, 75), (libc::TCP_KEEPCNT, 9)];

fn timeouts(options: &Options) -> Timeouts {
    let number = |option| Some(u32_at(options.values.get(&option)?, 0)).filter(|it| *it != 0);
    let [idle, interval, probes_max] = KEEPALIVE_DEFAULTS
        .map(|(name, default)| number((libc::IPPROTO_TCP, name)).unwrap_or(default));
    let keepalive = Keepalive {
        idle: Duration::from_secs(idle.into()),
        interval: Duration::from_secs(interval.into()),
        probes_max,
    };
    let user_millis = number((libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT));
    Timeouts {
        keepalive: number((libc::SOL_SOCKET, libc::SO_KEEPALIVE)).map(|_| keepalive),
        user: user_millis.map(|millis| Duration::from_millis(millis.into())),
    }
}

impl Call<'_, '_> {
    /// Returns a socket's `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    pub(super) fn timeout(&self, socket: SocketId, option: c_int) -> Option<Duration> {
        let bytes = self
            .machine
            .kernel
            .sockets
            .get(socket)
            .options
            .values
            .get(&(libc::SOL_SOCKET, option))?;
        let &[seconds, micros] = &words_of(bytes)[..] else { return None };
        let timeout = Duration::from_secs(seconds).saturating_add(Duration::from_micros(micros));
        (!timeout.is_zero()).then_some(timeout)
    }

    pub(super) fn set_option(
        &mut self,
        descriptor: u64,
        option: (c_int, c_int),
        address: u64,
        length: u32,
    ) -> Served {
        let Some(id) = self.socket(descriptor)? else { return Ok(Reply::Pass) };
        let bytes = self.memory.read(address, length.min(VALUE_BYTES_MAX) as usize)?;
        let is_on = u32_at(&bytes, 0) != 0;
        let sockets = &mut self.machine.kernel.sockets;
        let options = &mut sockets.get_mut(id).options;
        match option {
            (libc::SOL_SOCKET, libc::SO_REUSEADDR) => options.reuses_address = is_on,
            (libc::SOL_SOCKET, libc::SO_REUSEPORT) => options.reuses_port = is_on,
            (libc::SOL_SOCKET, libc::SO_LINGER) => {
                options.aborts_on_close = is_on && u32_at(&bytes, 4) == 0;
            }
            (libc::IPPROTO_IPV6, libc::IPV6_V6ONLY) => options.is_ipv6_only = is_on,
            _ => {}
        }
        options.values.insert(option, bytes);
        let timeouts = timeouts(options);
        sockets.set_timeouts(id, timeouts);

        let socket = sockets.get(id);
        // The pair of a Unix socket carries its connection, and so needs its timeouts and buffers.
        if socket.family == Family::Unix && socket.transport != Transport::Datagrams {
            Ok(Reply::Pass)
        } else {
            DONE
        }
    }

    pub(super) fn get_option(
        &mut self,
        descriptor: u64,
        option: (c_int, c_int),
        (buffer, length): (u64, u64),
    ) -> Served {
        let socket = self.socket(descriptor)?;
        let kind = self.kind(descriptor)?;
        let bytes = if option == (libc::SOL_SOCKET, libc::SO_PEERCRED) {
            // The process 0 stands for one that the caller cannot see.
            let (user, group) = self.owner();
            structure!(libc::ucred { uid: user, gid: group })
        } else if let Some(socket) = socket.and(self.carried_socket(kind)) {
            let bytes = self.option_value(socket, option);
            let copy = self.copy_of(descriptor)?;
            self.show(socket, &copy);
            bytes
        } else {
            return Ok(Reply::Pass);
        };
        let room = self.memory.read_u32(length)? as usize;
        self.write_sized((buffer, length), &bytes[..room.min(bytes.len())])?;
        DONE
    }

    fn option_value(&mut self, id: SocketId, option: (c_int, c_int)) -> Vec<u8> {
        use libc::*;
        let sockets = &mut self.machine.kernel.sockets;
        let socket = sockets.get(id);
        if let Some(bytes) = socket.options.values.get(&option) {
            return bytes.clone();
        }
        let number = match option {
            (SOL_SOCKET, SO_ERROR) => {
                sockets.take_error(id).err().map_or(0, |error| error as c_int)
            }
            (SOL_SOCKET, SO_DOMAIN) => family_number(socket.family),
            (SOL_SOCKET, SO_ACCEPTCONN) => socket.is_listening().into(),
            (SOL_SOCKET, SO_SNDBUF | SO_RCVBUF) => BUFFER_BYTES,
            (SOL_SOCKET, SO_TYPE) => match socket.transport {
                Transport::Stream => SOCK_STREAM,
                Transport::Packets => SOCK_SEQPACKET,
                Transport::Datagrams => SOCK_DGRAM,
            },
            (SOL_SOCKET, SO_PROTOCOL) => match (socket.family, socket.transport) {
                (Family::Unix | Family::Route, _) => 0,
                (_, Transport::Datagrams) => IPPROTO_UDP,
                _ => IPPROTO_TCP,
            },
            (SOL_SOCKET, SO_LINGER) => return structure!(linger {}),
            (SOL_SOCKET, SO_RCVTIMEO | SO_SNDTIMEO) => return structure!(timeval {}),
            (IPPROTO_TCP, TCP_KEEPIDLE | TCP_KEEPINTVL | TCP_KEEPCNT) => {
                let default = KEEPALIVE_DEFAULTS.iter().find(|(name, _)| *name == option.1);
                default.map_or(0, |(_, value)| value.cast_signed())
            }
            (IPPROTO_IP, IP_OPTIONS) => return Vec::new(),
            (IPPROTO_TCP, TCP_INFO) => return vec![0; VALUE_BYTES_MAX as usize],
            _ => 0,
        };
        number.to_ne_bytes().to_vec()
    }
}
