//! Describes the node's network interfaces, through netlink and through `ioctl`.
//!
//! ```text
//!   RTM_GETLINK · RTM_GETADDR ──▶ one message for each interface or address, and one that ends the list
//! ```
//!
//! `getaddrinfo` asks for them to sort its results, and servers to find their own address.

use super::{addresses::encode, prelude::*, transfers::Transfer};
use crate::linux::kernel::sockets::{
    Family, SocketId,
    address::{Address, PREFIX_BITS},
};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

struct Interface {
    index: u32,
    name: &'static str,
    hardware: (u16, [u8; 6]),
    flags: c_int,
    mtu: u32,
    /// Each with the length of its prefix. The first is an IPv4 address.
    addresses: Vec<(IpAddr, u8)>,
}

const IS_UP: c_int = libc::IFF_UP | libc::IFF_RUNNING;

fn interfaces(address: Ipv4Addr) -> [Interface; 2] {
    let loopback = Interface {
        index: 1,
        name: "lo",
        hardware: (libc::ARPHRD_LOOPBACK, [0; 6]),
        flags: IS_UP | libc::IFF_LOOPBACK,
        mtu: 65_536,
        addresses: vec![(Ipv4Addr::LOCALHOST.into(), 8), (Ipv6Addr::LOCALHOST.into(), 128)],
    };
    let ethernet = Interface {
        index: 2,
        name: "eth0",
        hardware: (libc::ARPHRD_ETHER, [2, 0, 0, 0, 0, address.octets()[3]]),
        flags: IS_UP,
        mtu: 1500,
        addresses: vec![(address.into(), PREFIX_BITS)],
    };
    [loopback, ethernet]
}

const HEADER_BYTES: usize = size_of::<libc::nlmsghdr>();
const REQUEST_BYTES: usize = size_of::<libc::ifreq>();

/// Appends a netlink attribute.
fn add_attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    body.extend([4 + value.len() as u16, kind].map(u16::to_ne_bytes).as_flattened());
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
}

fn message(kind: u16, sequence: u32, body: &[u8]) -> Vec<u8> {
    let header = structure!(libc::nlmsghdr {
        nlmsg_len: (HEADER_BYTES + body.len()) as u32,
        nlmsg_type: kind,
        nlmsg_flags: libc::NLM_F_MULTI as u16,
        nlmsg_seq: sequence,
    });
    [&header, body].concat()
}

impl Interface {
    fn c_name(&self) -> Vec<u8> {
        [self.name.as_bytes(), &[0]].concat()
    }

    /// Returns an `rtmsg` and its attributes: the route to the interface's own network. There is no gateway.
    fn route(&self) -> Option<Vec<u8>> {
        let (IpAddr::V4(address), prefix) = self.addresses[0] else { return None };
        let network = Ipv4Addr::from_bits(address.to_bits() & u32::MAX << (32 - prefix));
        let mut body = vec![libc::AF_INET as u8, prefix, 0, 0];
        body.extend([
            libc::RT_TABLE_MAIN,
            libc::RTPROT_KERNEL,
            libc::RT_SCOPE_LINK,
            libc::RTN_UNICAST,
            0,
            0,
            0,
            0,
        ]);
        add_attribute(&mut body, libc::RTA_DST, &network.octets());
        add_attribute(&mut body, libc::RTA_PREFSRC, &address.octets());
        add_attribute(&mut body, libc::RTA_OIF, &self.index.to_ne_bytes());
        (!address.is_loopback()).then_some(body)
    }

    /// Returns an `ifinfomsg` and its attributes.
    fn link(&self) -> Vec<u8> {
        let (kind, address) = self.hardware;
        let words = [u32::from(kind) << 16, self.index, self.flags as u32, 0];
        let mut body = words.map(u32::to_ne_bytes).as_flattened().to_vec();
        add_attribute(&mut body, libc::IFLA_IFNAME, &self.c_name());
        add_attribute(&mut body, libc::IFLA_MTU, &self.mtu.to_ne_bytes());
        add_attribute(&mut body, libc::IFLA_ADDRESS, &address);
        body
    }

    /// Returns an `ifaddrmsg` and its attributes.
    fn address(&self, (address, prefix): (IpAddr, u8)) -> Vec<u8> {
        let (family, octets) = match address {
            IpAddr::V4(address) => (libc::AF_INET, address.octets().to_vec()),
            IpAddr::V6(address) => (libc::AF_INET6, address.octets().to_vec()),
        };
        let scope =
            if address.is_loopback() { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
        let mut body = vec![family as u8, prefix, libc::IFA_F_PERMANENT as u8, scope];
        body.extend(self.index.to_ne_bytes());
        add_attribute(&mut body, libc::IFA_ADDRESS, &octets);
        if address.is_ipv4() {
            add_attribute(&mut body, libc::IFA_LOCAL, &octets);
            add_attribute(&mut body, libc::IFA_LABEL, &self.c_name());
        }
        body
    }

    /// Returns an `ifreq` with the answer to a request, if that is a known one.
    fn answer(&self, request: u64) -> Option<Vec<u8>> {
        let (address, prefix) = self.addresses[0];
        let socket_address = |ip| encode(Family::Ipv4, Some(&Address::Ip(SocketAddr::new(ip, 0))));
        let value = match request {
            libc::SIOCGIFADDR => socket_address(address),
            libc::SIOCGIFNETMASK => {
                socket_address(Ipv4Addr::from(u32::MAX << (32 - prefix)).into())
            }
            libc::SIOCGIFFLAGS => self.flags.to_ne_bytes().to_vec(),
            libc::SIOCGIFMTU => self.mtu.to_ne_bytes().to_vec(),
            libc::SIOCGIFINDEX | libc::SIOCGIFNAME => self.index.to_ne_bytes().to_vec(),
            libc::SIOCGIFHWADDR => [&self.hardware.0.to_ne_bytes()[..], &self.hardware.1].concat(),
            _ => return None,
        };
        let mut bytes = self.c_name();
        bytes.resize(libc::IFNAMSIZ, 0);
        bytes.extend(value);
        bytes.resize(REQUEST_BYTES, 0);
        Some(bytes)
    }
}

impl Call<'_, '_> {
    fn interfaces(&self) -> [Interface; 2] {
        interfaces(self.machine.kernel.sockets.host.address)
    }

    pub(super) fn answer_route_request(&mut self, socket: SocketId, transfer: &Transfer) -> Served {
        // The first byte after the header selects a family of addresses.
        let request = self.memory.gather(&transfer.buffers.part(0, HEADER_BYTES + 1))?;
        let family = request.get(HEADER_BYTES).copied().unwrap_or(0);
        let sequence = u32_at(&request, 8);
        let mut list = Vec::new();
        for interface in &self.interfaces() {
            match u32_at(&request, 4) as u16 {
                libc::RTM_GETLINK => {
                    list.extend(message(libc::RTM_NEWLINK, sequence, &interface.link()));
                }
                libc::RTM_GETADDR => {
                    let bodies = interface.addresses.iter().map(|it| interface.address(*it));
                    for body in bodies.filter(|body| [0, body[0]].contains(&family)) {
                        list.extend(message(libc::RTM_NEWADDR, sequence, &body));
                    }
                }
                libc::RTM_GETROUTE if [0, libc::AF_INET as u8].contains(&family) => {
                    list.extend(
                        interface
                            .route()
                            .iter()
                            .flat_map(|it| message(libc::RTM_NEWROUTE, sequence, it)),
                    );
                }
                libc::RTM_GETROUTE => {}
                kind => {
                    return self.refuse(format!("the netlink request {kind}"), Errno::EOPNOTSUPP);
                }
            }
        }
        let end = message(libc::NLMSG_DONE as u16, sequence, &[0; 4]);
        let messages = [list, end].into_iter().filter(|message| !message.is_empty());
        self.machine.kernel.sockets.messages(socket).extend(messages);
        value(transfer.buffers.length())
    }

    /// Returns `None` unless the request asks about an interface.
    pub(super) fn describe_interface(
        &mut self,
        request: u32,
        argument: Pointer<u8>,
    ) -> Option<Served> {
        let request = u64::from(request);
        if request == libc::SIOCGIFCONF {
            return Some(self.list_interfaces(argument.field(0)));
        }
        self.interfaces()[0].answer(request)?;
        Some(self.answer_interface_request(request, argument))
    }

    fn answer_interface_request(&mut self, request: u64, argument: Pointer<u8>) -> Served {
        let bytes = self.memory.read(argument, REQUEST_BYTES)?;
        let is_meant = |interface: &&Interface| match request {
            libc::SIOCGIFNAME => interface.index == u32_at(&bytes, libc::IFNAMSIZ),
            _ => bytes.starts_with(&interface.c_name()),
        };
        let answer =
            self.interfaces().iter().find(is_meant).and_then(|interface| interface.answer(request));
        self.memory.write(argument, &answer.ok_or(Errno::ENODEV)?)?;
        DONE
    }

    /// `list` has a length, and a buffer that may be null.
    fn list_interfaces(&mut self, list: Pointer<libc::ifconf>) -> Served {
        let mut bytes: Vec<u8> = self
            .interfaces()
            .iter()
            .filter_map(|it| it.answer(libc::SIOCGIFADDR))
            .flatten()
            .collect();
        let buffer = self.memory.read_word(list.field::<u64>(8))?;
        if buffer != 0 {
            bytes.truncate(self.memory.read_u32(list)? as usize / REQUEST_BYTES * REQUEST_BYTES);
            self.memory.write(buffer, &bytes)?;
        }
        self.memory.write_u32(list, bytes.len() as u32)?;
        DONE
    }
}
