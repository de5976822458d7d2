//! Reads and writes the addresses of sockets.
//!
//! ```text
//!   sockaddr_in · sockaddr_in6 · sockaddr_un ◀──▶ the kernel's `Address`
//! ```

use super::{arguments::ResultBuffer, prelude::*};
use crate::linux::kernel::sockets::{
    Family,
    address::{Address, UnixName},
};
use std::{
    ffi::OsStr,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    os::unix::ffi::{OsStrExt as _, OsStringExt as _},
    path::Path,
};

/// The offsets in a `sockaddr`: the port or the path follows the family.
const AFTER_FAMILY: usize = 2;
const IPV4_ADDRESS: usize = 4;
const IPV6_ADDRESS: usize = 8;

pub(super) fn family_number(family: Family) -> c_int {
    match family {
        Family::Unix => libc::AF_UNIX,
        Family::Ipv4 => libc::AF_INET,
        Family::Ipv6 => libc::AF_INET6,
        Family::Route => libc::AF_NETLINK,
    }
}

pub(super) fn path_of(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

/// Returns the address that a socket gets if it is not bound to one.
pub(super) fn wildcard(family: Family) -> SocketAddr {
    match family {
        Family::Ipv6 => SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), 0),
        _ => SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0),
    }
}

/// Returns the `sockaddr` of an address, or of a socket without one.
pub(super) fn encode(family: Family, address: Option<&Address>) -> Vec<u8> {
    let mut bytes = (family_number(family) as u16).to_ne_bytes().to_vec();
    let ip = match (family, address) {
        (_, Some(Address::Unix(name))) => {
            bytes.extend(&name.written);
            bytes.extend((!name.is_abstract()).then_some(0));
            return bytes;
        }
        (Family::Unix, _) => return bytes,
        (Family::Route, _) => {
            return structure!(libc::sockaddr_nl { nl_family: libc::AF_NETLINK as u16 });
        }
        (_, Some(Address::Ip(ip))) => *ip,
        (_, None) => wildcard(family),
    };
    bytes.extend(ip.port().to_be_bytes());
    match (family, ip.ip()) {
        (Family::Ipv4, IpAddr::V4(ip)) => bytes.extend([&ip.octets()[..], &[0; 8]].concat()),
        (_, IpAddr::V4(ip)) => {
            bytes.extend([&[0; 4][..], &ip.to_ipv6_mapped().octets(), &[0; 4]].concat());
        }
        (_, IpAddr::V6(ip)) => bytes.extend([&[0; 4][..], &ip.octets(), &[0; 4]].concat()),
    }
    bytes
}

impl Call<'_, '_> {
    pub(super) fn read_address(
        &mut self,
        family: Family,
        address: Pointer<libc::sockaddr>,
        length: u32,
    ) -> Result<Address, Failure> {
        if !(AFTER_FAMILY..=size_of::<libc::sockaddr_storage>()).contains(&(length as usize)) {
            return Err(Errno::EINVAL.into());
        }
        let bytes = self.memory.read(address, length as usize)?;
        if c_int::from(u16::from_ne_bytes([bytes[0], bytes[1]])) != family_number(family) {
            return Err(Errno::EAFNOSUPPORT.into());
        }
        let rest = |offset: usize| bytes.get(offset..).unwrap_or_default();
        let ip = match family {
            Family::Ipv4 => rest(IPV4_ADDRESS).first_chunk::<4>().map(|ip| IpAddr::from(*ip)),
            Family::Ipv6 => rest(IPV6_ADDRESS).first_chunk::<16>().map(|ip| IpAddr::from(*ip)),
            Family::Unix | Family::Route => return self.unix_name(rest(AFTER_FAMILY)),
        };
        let ip = ip.ok_or(Errno::EINVAL)?.to_canonical();
        Ok(Address::Ip(SocketAddr::new(ip, u16::from_be_bytes([bytes[2], bytes[3]]))))
    }

    fn unix_name(&mut self, bytes: &[u8]) -> Result<Address, Failure> {
        if *bytes.first().ok_or(Errno::EINVAL)? == 0 {
            return Ok(Address::Unix(UnixName {
                written: bytes.to_vec(),
                key: bytes.to_vec(),
                file: None,
            }));
        }
        let written = bytes.split(|byte| *byte == 0).next().unwrap_or_default().to_vec();
        let key = self.absolute(path_of(&written))?.into_os_string().into_vec();
        Ok(Address::Unix(UnixName { written, key, file: None }))
    }

    /// Writes as much of a result as fits into a buffer, and its whole length to the buffer's length.
    pub(super) fn write_sized(
        &self,
        ResultBuffer { bytes: buffer, length }: ResultBuffer,
        bytes: &[u8],
    ) -> Result<(), Errno> {
        if buffer.is_null() {
            return Ok(());
        }
        let room = self.memory.read_u32(length)? as usize;
        self.memory.write(buffer, &bytes[..room.min(bytes.len())])?;
        self.memory.write_u32(length, bytes.len() as u32)
    }
}
