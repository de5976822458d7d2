//! The events that a user's program reports to the checkers, which the trace hash does not cover.
//!
//! ```text
//!   checker events ──▶ emitted events and custom values, without printed text ──▶ a hash
//! ```
//!
//! Printed text may differ between runs, as the process id in a log line does.

use crate::{
    base::digest::StableHasher,
    engine::{
        events::{
            custom::{DecodedValue, FactDecoder},
            named::{NamedEvent, PRINT_EVENT},
            signal::Signal,
        },
        sim::world::SignalSink,
    },
};

fn is_compared(value: &DecodedValue) -> bool {
    NamedEvent::decode(&value.said).is_none_or(|event| event.name.as_str() != PRINT_EVENT)
}

pub(super) fn reported(signals: &[Signal]) -> Vec<DecodedValue> {
    FactDecoder::all(signals).filter(is_compared).collect()
}

/// Hashes what a run reports.
#[derive(Default)]
pub(in crate::search) struct ReportHasher {
    decoder: FactDecoder,
    hasher: StableHasher,
}

impl ReportHasher {
    pub(in crate::search) fn end(self) -> u128 {
        self.hasher.end()
    }
}

impl SignalSink for ReportHasher {
    fn on_signal(&mut self, signal: &Signal) {
        if let Some(value) = self.decoder.feed(signal).filter(is_compared) {
            self.hasher.word(value.signal.at.as_nanos());
            self.hasher.word(value.said.kind.into());
            value.said.numbers.iter().for_each(|number| self.hasher.word(*number as u64));
        }
    }
}
