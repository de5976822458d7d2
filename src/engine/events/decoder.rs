//! Reassembles custom values from the checker events that transport them.
//!
//! ```text
//!   signals ──split_first_value──▶ first part, continuations ──FactDecoder──▶ DecodedValue
//! ```
//!
//! Most signals of a system are continuations. A checker that gets all parts of a value at once can
//! skip them, or copy their numbers in one loop.

use super::{
    custom::{CustomValue, ValueRole, is_continuation, is_custom},
    facts::Fact,
    signal::{Signal, SignalKind},
};
use crate::base::{ids::NodeId, list::List};

/// A protocol-defined value, reassembled from the checker events that carried it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DecodedValue {
    /// The first checker event that carried the value, for a violation report to cite.
    pub signal: Signal,
    /// The node that emitted the value, or the target of a request.
    pub node: NodeId,
    /// Whether the value is a checker event, a client request or a response.
    pub role: ValueRole,
    /// Whether the value was replayed during recovery.
    pub replayed: bool,
    /// The encoded value.
    pub said: CustomValue,
}

/// Reassembles protocol-defined values that were split across several checker events.
///
/// No value is incomplete between events, so a checker need not include the decoder in its state
/// digest.
#[derive(Clone, Debug, Default)]
pub struct FactDecoder {
    /// The latest value. The next one reuses its buffer.
    latest: Option<DecodedValue>,
    /// The count of numbers that the latest value still lacks.
    missing: usize,
}

impl FactDecoder {
    /// Consumes a checker event. Returns a custom value once all its parts have arrived.
    #[inline]
    pub fn feed(&mut self, signal: &Signal) -> Option<DecodedValue> {
        self.feed_parts(signal, &[])?;
        self.latest.take()
    }

    /// Like [`Self::feed`], for a signal and its continuations from [`split_first_value`].
    #[inline]
    pub(crate) fn feed_parts(&mut self, signal: &Signal, rest: &[Signal]) -> Option<&DecodedValue> {
        let (node, fact, replayed) = match signal.what {
            SignalKind::Stated(node, fact) => (node, fact, false),
            SignalKind::Replayed(node, fact) => (node, fact, true),
            _ => return None,
        };
        let Fact::Own { kind, key, value } = fact else { return None };
        if is_continuation(kind) {
            return self.append(&[key as i64, value], rest);
        }
        if !is_custom(kind) {
            return None;
        }
        let mut numbers = self.latest.take().map_or_else(List::new, |latest| latest.said.numbers);
        numbers.clear();
        let role = ValueRole::from_key(key);
        let said = CustomValue { kind, numbers };
        self.latest = Some(DecodedValue { signal: *signal, node, role, replayed, said });
        self.missing = (key & 0xFFFF) as usize;
        if self.missing == 0 { self.latest.as_ref() } else { self.append(&[value], rest) }
    }

    /// Adds numbers and continuations to an incomplete value, and returns it if it is then complete.
    #[inline(always)]
    fn append(&mut self, first: &[i64], rest: &[Signal]) -> Option<&DecodedValue> {
        if self.missing == 0 {
            return None;
        }
        let latest = self.latest.as_mut()?;
        let numbers: &mut Vec<i64> = &mut latest.said.numbers;
        let length = numbers.len() + self.missing;
        // Unlike `extend`, pushing calls no `memcpy`.
        first.iter().for_each(|number| numbers.push(*number));
        for signal in rest {
            if let SignalKind::Stated(_, Fact::Own { key, value, .. }) = signal.what {
                numbers.push(key as i64);
                numbers.push(value);
            }
        }
        // The last continuation may be padded.
        numbers.truncate(length);
        self.missing = length - numbers.len();
        (self.missing == 0).then_some(&*latest)
    }

    /// Decodes all custom values in these checker events.
    pub fn all(signals: &[Signal]) -> impl Iterator<Item = DecodedValue> + '_ {
        let mut decoder = Self::default();
        signals.iter().filter_map(move |signal| decoder.feed(signal))
    }
}

/// Splits signals into the first one, its continuations if it states a custom value, and the others.
#[inline]
pub(crate) fn split_first_value(signals: &[Signal]) -> Option<(&Signal, &[Signal], &[Signal])> {
    let (first, later) = signals.split_first()?;
    let stated_kind = |signal: &Signal| match signal.what {
        SignalKind::Stated(_, Fact::Own { kind, .. }) => Some(kind),
        _ => None,
    };
    let count = match stated_kind(first) {
        Some(kind) if is_custom(kind) && !is_continuation(kind) => {
            let is_other = |signal: &Signal| !stated_kind(signal).is_some_and(is_continuation);
            later.iter().position(is_other).unwrap_or(later.len())
        }
        _ => 0,
    };
    let (rest, others) = later.split_at(count);
    Some((first, rest, others))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::{ids::EventId, time::Time},
        engine::events::custom::kind,
    };

    #[test]
    fn values_decode_alike_whole_and_part_by_part() {
        let value = |length: i64| CustomValue { kind: kind("V"), numbers: (1..=length).collect() };
        let values = [5, 0, 1, 4, 2, 3].map(value);
        let facts = values.iter().flat_map(|value| value.facts(ValueRole::States));
        let signal = |what| Signal { at: Time::ZERO, event: EventId(1), what };
        let mut signals: Vec<_> =
            facts.map(|fact| signal(SignalKind::Stated(NodeId(0), fact))).collect();
        signals.insert(3, signal(SignalKind::Disturbed));
        let by_part: Vec<_> = FactDecoder::all(&signals).map(|decoded| decoded.said).collect();
        assert_eq!(by_part, values);

        let mut decoder = FactDecoder::default();
        let mut whole = Vec::new();
        let mut remaining = signals.as_slice();
        while let Some((first, rest, others)) = split_first_value(remaining) {
            whole.extend(decoder.feed_parts(first, rest).map(|decoded| decoded.said.clone()));
            remaining = others;
        }
        assert_eq!(whole, values);
    }
}
