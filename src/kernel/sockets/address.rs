//! The addresses of sockets, and the node's two interfaces.
//!
//! ```text
//!   lo     127.0.0.0/8 and ::1        eth0   one IPv4 address
//! ```
//!
//! An IPv4 address that is mapped into IPv6 is stored as IPv4, so `::` also serves IPv4 clients.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

/// The address of `eth0`, and the length of its network's prefix.
pub(crate) const NODE_ADDRESS: (Ipv4Addr, u8) = (Ipv4Addr::new(10, 0, 0, 1), 24);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    Ip(SocketAddr),
    Unix(UnixName),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnixName {
    /// As the program has written it. An abstract name starts with a zero byte.
    pub(crate) written: Vec<u8>,
    /// The absolute path, or the abstract name.
    pub(crate) key: Vec<u8>,
    /// The number of the path's inode, which a rename keeps.
    pub(crate) file: Option<u64>,
}

impl UnixName {
    pub(crate) fn is_abstract(&self) -> bool {
        self.written.first() == Some(&0)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(address) => address.fmt(f),
            Self::Unix(name) => String::from_utf8_lossy(&name.key).replace('\0', "@").fmt(f),
        }
    }
}

pub(super) fn is_local(address: IpAddr) -> bool {
    address.is_loopback() || address.is_unspecified() || address == NODE_ADDRESS.0
}

/// Returns the address that a connection to `address` reaches. On Linux, the wildcard means loopback.
pub(super) fn destination(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        other => other,
    }
}

/// Returns the address from which the node sends to a destination, if it has a route there.
pub(super) fn source_for(destination: IpAddr) -> Option<IpAddr> {
    match destination {
        IpAddr::V4(address) if address.is_loopback() => Some(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V4(_) => Some(NODE_ADDRESS.0.into()),
        IpAddr::V6(address) => address.is_loopback().then_some(destination),
    }
}

/// Returns whether a socket that is bound to `bound` receives what is sent to `address`.
pub(super) fn covers(bound: IpAddr, is_ipv6_only: bool, address: IpAddr) -> bool {
    match bound {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.is_ipv4(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.is_ipv6() || !is_ipv6_only,
        _ => bound == address,
    }
}
