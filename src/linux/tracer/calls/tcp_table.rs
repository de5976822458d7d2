//! Lists the TCP sockets, as `/proc/net/tcp` and `/proc/net/tcp6` do.
//!
//! ```text
//!   0: 0100007F:1B58 00000000:0000 0A 00000000:00000000 …      127.0.0.1:7000 listens
//! ```
//!
//! Scripts wait for a port with `ss`, `netstat` or `lsof`, which read these files.

use super::{addresses::wildcard, prelude::*};
use crate::linux::kernel::sockets::Family;
use std::net::{IpAddr, SocketAddr};

const HEADING: &str = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n";

/// Linux prints each word of an address as a number of this machine.
fn address_text(family: Family, address: Option<SocketAddr>) -> String {
    let address = address.unwrap_or(wildcard(family));
    let octets = match (family, address.ip()) {
        (Family::Ipv4, IpAddr::V4(ip)) => ip.octets().to_vec(),
        (_, IpAddr::V4(ip)) => ip.to_ipv6_mapped().octets().to_vec(),
        (_, IpAddr::V6(ip)) => ip.octets().to_vec(),
    };
    let words =
        octets.as_chunks().0.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word)));
    format!("{}:{:04X}", words.collect::<String>(), address.port())
}

impl Call<'_, '_> {
    pub(super) fn tcp_table(&mut self, family: Family) -> String {
        let (user, _) = self.owner();
        let mut sockets = self.machine.kernel.sockets.list_tcp();
        sockets.retain(|(_, status)| status.family == family);
        let mut table = HEADING.to_owned();
        for (index, (id, status)) in sockets.iter().enumerate() {
            let file = id.and_then(|id| self.machine.channels.key_of(Object::Socket(id)));
            let inode = file.map_or(0, |key| self.files.inodes.number(key));
            table += &format!(
                "{index:4}: {} {} {:02X} {:08X}:{:08X} 00:00000000 00000000 {user:5} {:8} {inode} 1 \
                 0000000000000000\n",
                address_text(family, status.local),
                address_text(family, status.remote),
                status.state as u8,
                status.unsent,
                status.unread,
                0,
            );
        }
        table
    }
}
