//! The messages of one connection to Redis. Their data is the program's, and is never read here.
//!
//! ```text
//!   client ── Redis(the unacknowledged batches) ──▶ server ── RedisReply(the unacknowledged outputs) ──▶
//! ```
//!
//! Only the client retransmits. The server answers each message, so that also repairs a lost reply.

use crate::protocols::system::prelude::*;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The commands of one write to the socket: a single one, or a pipeline.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// `None` closes the connection.
    pub(crate) data: Option<String>,
    pub(crate) text: String,
    /// The field `request` of the sender, if it has one.
    pub(crate) origin: Fields,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Output {
    pub(crate) data: String,
    /// The result of the oldest open batch, in words. A published message has none.
    pub(crate) answer: Option<String>,
    pub(crate) has_written: bool,
    pub(crate) is_subscribed: bool,
}

/// One end of a connection. It delivers each item once, in order.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stream<T> {
    /// The number of the first of `unacknowledged`, counted from 0.
    first: usize,
    pub(crate) unacknowledged: Vec<T>,
    /// The number of the peer's items that have arrived.
    received: usize,
}

impl<T> Default for Stream<T> {
    fn default() -> Self {
        Self { first: 0, unacknowledged: Vec::new(), received: 0 }
    }
}

impl<T> Stream<T> {
    /// Takes a copy of the peer's end, which may be old or repeated. Returns its new items.
    pub(crate) fn receive<'p, U>(&mut self, peer: &'p Stream<U>) -> &'p [U] {
        assert!(peer.first <= self.received, "the peer drops only the items that have arrived");
        let acknowledged = peer.received.saturating_sub(self.first);
        self.unacknowledged.drain(..acknowledged);
        self.first += acknowledged;

        let new = peer.unacknowledged.get(self.received - peer.first..).unwrap_or_default();
        self.received += new.len();
        new
    }
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Packet<T> {
    /// Unique among all boots of the client.
    pub(crate) connection: u64,
    pub(crate) client_boot: u16,
    pub(crate) server_boot: u16,
    pub(crate) stream: Stream<T>,
}

impl fmt::Debug for Packet<Batch> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.stream.unacknowledged.last().map_or("keepalive", |batch| &batch.text))
    }
}

impl fmt::Debug for Packet<Output> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.stream.unacknowledged.last() {
            Some(output) => output.answer.as_deref().unwrap_or("a message"),
            None => "nothing new",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Stream;
    use rand::{RngExt as _, SeedableRng as _};

    #[test]
    fn lost_late_and_repeated_packets_deliver_each_item_once_and_in_order() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        let mut ends = [Stream::default(), Stream::default()];
        let mut sent = [Vec::new(), Vec::new()];
        let mut delivered = [Vec::new(), Vec::new()];
        for item in 0..500_usize {
            for (from, to) in [(0, 1), (1, 0)] {
                ends[from].unacknowledged.push(item);
                sent[from].push(ends[from].clone());
                let age = if item == 499 { 0 } else { rng.random_range(0..=item.min(9)) };
                delivered[to].extend_from_slice(ends[to].receive(&sent[from][item - age]));
            }
        }
        assert!(delivered.iter().all(|items| items.iter().copied().eq(0..500)));
        assert!(ends.iter().all(|end| end.unacknowledged.len() <= 20));
    }
}
