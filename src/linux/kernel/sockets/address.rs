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

/// The length of the prefix of `eth0`'s network.
pub(crate) const PREFIX_BITS: u8 = 24;

/// A machine's place in its network.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub(crate) name: String,
    /// The address of `eth0`.
    pub(crate) address: Ipv4Addr,
    /// The machines that it can reach.
    pub(crate) others: Vec<(String, Ipv4Addr)>,
}

/// A machine that is alone.
impl Default for Host {
    fn default() -> Self {
        Self {
            name: "splitbrain".to_owned(),
            address: Ipv4Addr::new(10, 0, 0, 1),
            others: Vec::new(),
        }
    }
}

impl Host {
    pub(super) fn is_local(&self, address: IpAddr) -> bool {
        address.is_loopback() || address.is_unspecified() || address == self.address
    }

    pub(super) fn knows(&self, address: Ipv4Addr) -> bool {
        self.others.iter().any(|(_, other)| *other == address)
    }

    /// Returns whether an address is that of a host in this one's cluster.
    pub(crate) fn is_in_cluster(&self, address: &Address) -> bool {
        let Address::Ip(SocketAddr::V4(address)) = address else { return false };
        self.knows(*address.ip()) || *address.ip() == self.address && !self.others.is_empty()
    }

    /// Returns the address from which it sends to a destination, if it has a route there.
    pub(super) fn source_for(&self, destination: IpAddr) -> Option<IpAddr> {
        match destination {
            IpAddr::V4(address) if address.is_loopback() => Some(Ipv4Addr::LOCALHOST.into()),
            IpAddr::V4(_) => Some(self.address.into()),
            IpAddr::V6(address) => address.is_loopback().then_some(destination),
        }
    }
}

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

/// Returns the address that a connection to `address` reaches. On Linux, the wildcard means loopback.
pub(super) fn destination(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        other => other,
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
