//! Minimal models that count the states and interleavings of a few message deliveries.
//!
//! ```text
//!   Independent   m1 ─▶ n1   m2 ─▶ n2   m3 ─▶ n3       2ⁿ states, n! schedules of 1 trace
//!   OneLog        m1, m2, m3 ─▶ log                    Σ n!/(n−k)! states, n! logs
//!   TwoSenders    a1 a2 a3 ─▶ log ◀─ b1 b2 b3          C(2k+2, k+1) − 1 states, C(2k, k) logs
//! ```
//!
//! The state counts have closed forms. A log records the arrival order, so each distinguishable
//! order ends in a different terminal state.

use crate::search::explore::{model::Model, prelude::*};

/// The maximum number of independent messages.
pub(super) const INDEPENDENT_MAX: u32 = 24;
pub(super) const LOG_MAX: u32 = 10;
pub(super) const SENDERS_MAX: u32 = 12;

/// The senders and receivers of the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryPattern {
    /// Each message goes to a different node.
    Independent,
    /// All messages go to one node that keeps a log.
    OneLog,
    /// Two senders each send in FIFO order to one node that keeps a log.
    TwoSenders,
}

/// A model whose only actions are message deliveries.
#[derive(Clone, Copy, Debug)]
pub struct Deliveries {
    /// The number of messages; per sender if there are two.
    pub messages: u32,
    /// The senders and receivers of the messages.
    pub destination: DeliveryPattern,
}

/// A bit-packed log: a sentinel bit, then the entries, with the newest in the lowest bits.
#[derive(Clone, Copy)]
struct Log {
    bits: u64,
    width: u32,
}

impl Log {
    fn entries(self) -> impl Iterator<Item = u32> {
        let count = self.bits.ilog2() / self.width;
        let mask = (1 << self.width) - 1;
        (0..count).map(move |index| (self.bits >> (index * self.width)) as u32 & mask)
    }

    fn append(self, entry: u32) -> u64 {
        self.bits << self.width | u64::from(entry)
    }
}

impl Deliveries {
    fn log(self, bits: u64) -> Log {
        Log { bits, width: if self.destination == DeliveryPattern::OneLog { 4 } else { 1 } }
    }
}

impl Model for Deliveries {
    type State = u64;

    fn initial(&self, found: &mut impl FnMut(&u64)) {
        found(&u64::from(self.destination != DeliveryPattern::Independent));
    }

    fn successors(&self, &state: &u64, found: &mut impl FnMut(Ordinal, &u64)) {
        let senders =
            if self.destination == DeliveryPattern::TwoSenders { 2 } else { self.messages };
        for message in 0..senders {
            let log = self.log(state);
            let (possible, next) = match self.destination {
                DeliveryPattern::Independent => (state >> message & 1 == 0, state | 1 << message),
                DeliveryPattern::OneLog => {
                    (log.entries().all(|entry| entry != message), log.append(message))
                }
                DeliveryPattern::TwoSenders => {
                    let arrived = log.entries().filter(|&entry| entry == message).count();
                    (arrived < self.messages as usize, log.append(message))
                }
            };
            if possible {
                found(Ordinal(message), &next);
            }
        }
    }

    fn key(&self, &state: &u64) -> u128 {
        u128::from(state)
    }

    fn violated(&self, _: &u64) -> Option<Violation> {
        None
    }

    fn describe(&self, _: &u64, ordinal: Ordinal) -> String {
        match self.destination {
            DeliveryPattern::Independent => format!("m{0} arrives at n{0}", ordinal.0 + 1),
            DeliveryPattern::OneLog => format!("m{} arrives", ordinal.0 + 1),
            DeliveryPattern::TwoSenders => format!("the next of sender {} arrives", ordinal.0 + 1),
        }
    }
}
