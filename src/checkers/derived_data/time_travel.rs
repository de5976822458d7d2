//! Checks temporal queries: the balance as of a time is the sum of the events up to it, and never
//! changes.
//!
//! ```text
//!   dated(s, v, t, a)      event v of stream s has the timestamp t and adds a
//!
//!   stood_at(s, T, x)  ⇒  x = Σ a over all dated(s, _, t, a) so far with t ≤ T
//!                      ∧  every new dated(s, _, t, _) afterwards has T < t
//! ```
//!
//! The check uses event timestamps, not true commit times: no node knows those, so any clock skew
//! would fail.
//!
//! Limits: the accuracy of timestamps is not checked. If two events share a version, only the first
//! counts; `EventStreams` reports the second.

use crate::{
    base::table::PagedMap,
    checkers::{
        prelude::*,
        support::{
            evidence::{self, DecodedSpan, decode_all, decode_at, ensure},
            verdicts::{Violation, check_result, classified, pluralize},
            wording::witness,
        },
    },
    vocabulary::{
        patterns::{Dated, StoodAt},
        sentences::format_cents,
    },
};

const TIME_TRAVEL: &str = "time_travel";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "TimeTravel",
    properties: &[PropertyInfo {
        name: TIME_TRAVEL,
        demands: "the balance reported for a time is the sum of the events with a timestamp up to that \
                  time, and no later event gets such a timestamp",
        exercised_by: "responses to point-in-time balance queries",
        source: "`event_streams.state`, with timestamps in place of versions",
    }],
    build: |text, named, _| {
        named.decode::<NoSettings>(text)?;
        Ok(Box::<TemporalQueryChecker>::default())
    },
};

#[derive(Clone, Default)]
struct TemporalQueryChecker {
    decoder: FactDecoder,
    /// The events, by stream and version.
    events: PagedMap<(u32, u64), Dated>,
    /// For each stream, its events' timestamps in ascending order, each with the running balance.
    balances: Table<u32, List<(u64, i64)>>,
    /// For each event stream, the latest past time whose balance was queried, and the response.
    reported: Table<u32, (u64, Signal)>,
    responses: u64,
    violation: Option<Violation>,
}

impl Checker for TemporalQueryChecker {
    fn reset(&mut self) {
        self.events.clear();
        self.balances.clear();
        self.reported.clear();
        (self.decoder, self.responses, self.violation) = (FactDecoder::default(), 0, None);
    }

    fn on_signal(&mut self, signal: &Signal) {
        let Some(decoded) = self.decoder.feed(signal) else { return };
        if let Some(event) = decoded.said.decode() {
            self.on_event(event, decoded.signal);
        }
        if let Some(response) = decoded.said.decode() {
            self.on_balance(&response, decoded.signal);
        }
    }

    fn finish(&mut self, _: &EndOfRun<'_>) -> Vec<CheckResult> {
        let note = pluralize(self.responses, "point-in-time query", "point-in-time queries");
        vec![classified(self.violation.clone(), |witness| {
            check_result(TIME_TRAVEL, witness, self.responses, note)
        })]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        if property != TIME_TRAVEL {
            return evidence::no_such_property(property);
        }
        let facts = decode_all(signals);
        // Facts of one event can begin with identical signals.
        evidence::verify_any_match(witness, signals, |cited| {
            let indices =
                cited.iter().map(|(at, _)| facts.iter().position(|facts| facts.first_index == *at));
            let is_violated = match indices.collect::<Option<Vec<usize>>>().as_deref() {
                Some(&[response]) => {
                    decode_at(&facts, response).is_some_and(|reported: StoodAt| {
                        let adds = (0..response)
                            .filter_map(|index| contribution(&reported, &facts, index));
                        adds.sum::<i64>() != reported.balance
                    })
                }
                Some(&[response, event]) if response < event => decode_at(&facts, response)
                    .is_some_and(|reported| contribution(&reported, &facts, event).is_some()),
                _ => false,
            };
            ensure(is_violated, "that is no violation")
        })
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[TIME_TRAVEL]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        let lengths = [self.events.len() as u64, self.reported.len() as u64];
        fold.word(self.violation.is_some().into());
        fold.words(lengths);
        for event in self.events.values() {
            fold.words([event.stream.into(), event.version, event.millis, event.adds as u64]);
        }
        for (stream, (millis, _)) in &self.reported {
            fold.words([u64::from(*stream), *millis]);
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.violation.iter().map(|_| TIME_TRAVEL).collect()
    }
}

// Checking.

impl TemporalQueryChecker {
    fn on_event(&mut self, event: Dated, signal: Signal) {
        let Dated { stream, version, millis, adds } = event;
        if self.events.contains_key(&(stream, version)) {
            return;
        }
        self.events.insert((stream, version), event);
        let balances = self.balances.entry_or_default(stream);
        let (index, before) = balance_as_of(balances, millis);
        balances.insert(index, (millis, before));
        balances[index..].iter_mut().for_each(|(_, balance)| *balance += adds);
        let Some(&(as_of, response)) = self.reported.get(&stream) else { return };
        if millis <= as_of && self.violation.is_none() {
            let message = format!(
                "event {version} of account {stream} was backdated to {millis}ms, after the \
                 balance as of {as_of}ms had been reported"
            );
            self.violation = Some(("backdated event", witness(message, &[response, signal])));
        }
    }

    fn on_balance(&mut self, &StoodAt { stream, millis, balance }: &StoodAt, signal: Signal) {
        self.responses += 1;
        if self.reported.get(&stream).is_none_or(|(as_of, _)| *as_of < millis) {
            self.reported.insert(stream, (millis, signal));
        }
        let sum = self.balances.get(&stream).map_or(0, |all| balance_as_of(all, millis).1);
        if sum != balance && self.violation.is_none() {
            let message = format!(
                "the balance of account {stream} as of {millis}ms was reported as {}, but its \
                 events up to that time sum to {}",
                format_cents(balance),
                format_cents(sum)
            );
            self.violation = Some(("wrong balance", witness(message, &[signal])));
        }
    }
}

/// Returns the number of events up to a timestamp, and the balance after them.
fn balance_as_of(balances: &[(u64, i64)], millis: u64) -> (usize, i64) {
    let count = balances.partition_point(|(at, _)| *at <= millis);
    (count, balances[..count].last().map_or(0, |(_, balance)| *balance))
}

// Witness recheck.

/// Returns the amount that the event at `index` adds to the `reported` balance, if it is a new
/// event in that balance's stream and time range.
fn contribution(reported: &StoodAt, facts: &[DecodedSpan], index: usize) -> Option<i64> {
    let event: Dated = decode_at(facts, index)?;
    let mut earlier = (0..index).filter_map(|earlier| decode_at::<Dated>(facts, earlier));
    let is_new = earlier.all(|it| (it.stream, it.version) != (event.stream, event.version));
    (is_new && event.stream == reported.stream && event.millis <= reported.millis)
        .then_some(event.adds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        checkers::support::litmus::*,
        engine::events::{
            custom::{CustomType, ValueRole},
            signal::SignalKind,
        },
    };

    /// Encodes `value` as the trace events that node `C` would emit for it.
    fn emit(value: &impl CustomType) -> Vec<SignalKind> {
        value.say().facts(ValueRole::States).map(|part| fact(C, part)).collect()
    }

    fn deposit_five(version: u64, millis: u64) -> Vec<SignalKind> {
        emit(&Dated { stream: 7, version, millis, adds: 5 })
    }

    fn balance_at(millis: u64, balance: i64) -> Vec<SignalKind> {
        emit(&StoodAt { stream: 7, millis, balance })
    }

    #[test]
    fn a_balance_has_the_events_up_to_its_time() {
        legal(TIME_TRAVEL, &[deposit_five(1, 10), deposit_five(2, 20), balance_at(19, 5)].concat());
        assert_eq!(
            illegal(
                TIME_TRAVEL,
                &[deposit_five(1, 10), deposit_five(2, 20), balance_at(20, 5)].concat()
            ),
            "the balance of account 7 as of 20ms was reported as 0.05, but its events up to that \
             time sum to 0.10"
        );
        untested(TIME_TRAVEL, &deposit_five(1, 10));
    }

    #[test]
    fn no_event_is_backdated_before_a_reported_balance() {
        legal(TIME_TRAVEL, &[deposit_five(1, 10), balance_at(20, 5), deposit_five(2, 21)].concat());
        legal(TIME_TRAVEL, &[deposit_five(1, 10), balance_at(20, 5), deposit_five(1, 10)].concat());
        assert_eq!(
            illegal(
                TIME_TRAVEL,
                &[deposit_five(1, 10), balance_at(20, 5), deposit_five(2, 20)].concat()
            ),
            "event 2 of account 7 was backdated to 20ms, after the balance as of 20ms had been \
             reported"
        );
    }
}
