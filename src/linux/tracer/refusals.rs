//! What the tracer has refused a program in one run.
//!
//! ```text
//!   a call that is not modelled · a connection to an address at which no boot has listened
//! ```
//!
//! The program may then have tested its fallback, so every verdict names them.

use crate::{
    base::table::{Set, Table},
    engine::api::tracer::Refusal,
    linux::kernel::sockets::address::Address,
};

/// A port or a path. A client often tries the port at several addresses.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Service {
    Port(u16),
    Path(Vec<u8>),
}

impl Service {
    fn at(address: &Address) -> Self {
        match address {
            Address::Ip(address) => Self::Port(address.port()),
            Address::Unix(name) => Self::Path(name.key.clone()),
        }
    }
}

#[derive(Default)]
pub(super) struct Refusals {
    /// Those of this boot, with their counts, the latest last.
    counted: Vec<(Refusal, u64)>,
    unreached: Table<Service, Refusal>,
    served: Set<Service>,
}

impl Refusals {
    pub(super) fn begin_boot(&mut self) {
        self.counted.clear();
    }

    pub(super) fn add(&mut self, refusal: Refusal) {
        let earlier = self.counted.iter().position(|(other, _)| *other == refusal);
        let count = earlier.map_or(0, |index| self.counted.remove(index).1);
        self.counted.push((refusal, count + 1));
    }

    pub(super) fn note_unreached(&mut self, address: &Address) {
        let service = Service::at(address);
        if !self.served.contains(&service) {
            let first = || Refusal::Connection(address.to_string());
            let refusal = self.unreached.or_insert_with(service, first).clone();
            self.add(refusal);
        }
    }

    /// Withdraws the refusals of a client that was waiting for this server to start.
    pub(super) fn note_listener(&mut self, address: &Address) {
        let service = Service::at(address);
        if let Some(refusal) = self.unreached.remove(&service) {
            self.counted.retain(|(other, _)| *other != refusal);
        }
        self.served.insert(service);
    }

    pub(super) fn of_boot(&self) -> &[(Refusal, u64)] {
        &self.counted
    }
}
