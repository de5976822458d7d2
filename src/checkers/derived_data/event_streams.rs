//! Checks event sourcing: streams are gapless and immutable, and derived state matches their
//! events.
//!
//! ```text
//!   happened(s, v, c, a)        event v of stream s was produced by command c and adds a
//!
//!   gapless     happened(s, v, …), v > 1  ⇒  happened(s, v − 1, …) before;  one command for (s, v)
//!   unchanged   happened(s, v, c, a) ∧ happened(s, v, c, b)  ⇒  a = b
//!   rules       Σ a over 1 … v  ≥  0              a balance is never overdrawn
//!   state       adds_up(s, v, x)  ⇒  x = Σ a over 1 … v
//!   transfers   in the end  Σ a over all events of a transfer  =  0
//! ```
//!
//! Source: Young 2010, CQRS Documents, for event stores with expected versions and for the bank
//! account invariant. State computed from a snapshot is compared with the full event history, so a
//! wrong snapshot is detected in every response based on it.
//!
//! Events replayed after a crash are treated like new ones, so reusing a version counts as two
//! events at that version. Comparing only the final logs would miss intermediate events that a
//! reader may have seen.
//!
//! Limits: sums that span a missing version are not checked. `Publication` covers events that are
//! lost in a crash and never replaced.

use crate::{
    base::table::PagedMap,
    checkers::{
        prelude::*,
        support::{
            deadline::{Deadline, node_fact, with_deadlines},
            evidence::{self, DecodedSpan, decode_all, decode_at, ensure},
            grace_period::GracePeriod,
            verdicts::{check_result, liveness_result, pluralize},
            wording::witness,
        },
    },
    engine::events::custom::{CustomType as _, DecodedValue},
    vocabulary::{
        patterns::{AddsUp, Happened},
        sentences::format_cents,
    },
};
use std::sync::Arc;

const GAPLESS: &str = "event_streams.gapless";
const UNCHANGED: &str = "event_streams.unchanged";
const RULES: &str = "event_streams.rules";
const STATE: &str = "event_streams.state";
const TRANSFERS: &str = "event_streams.transfers";

const SOURCE: &str = "Young 2010, CQRS Documents";

/// The check's registry entry.
pub(crate) const ENTRY: CheckEntry = CheckEntry {
    name: "EventStreams",
    properties: &[
        PropertyInfo {
            name: GAPLESS,
            demands: "the events of a stream have the versions 1, 2, 3 and so on, without gaps or \
                      duplicates",
            exercised_by: "events after the first of their stream",
            source: SOURCE,
        },
        PropertyInfo {
            name: UNCHANGED,
            demands: "a stored event never changes",
            exercised_by: "events appended to a stream",
            source: SOURCE,
        },
        PropertyInfo {
            name: RULES,
            demands: "the balance of an account is never negative",
            exercised_by: "events that debit an account",
            source: SOURCE,
        },
        PropertyInfo {
            name: STATE,
            demands: "the balance in a snapshot or response equals the sum of the account's events \
                      up to that version",
            exercised_by: "snapshots, and responses with a balance",
            source: SOURCE,
        },
        PropertyInfo {
            name: TRANSFERS,
            demands: "the amount that a transfer debits is credited to its recipient or refunded, \
                      at most `within` after the transfer's last event and after the end of \
                      faults",
            exercised_by: "transfers that debited an account",
            source: "Hohpe and Woolf 2003, Enterprise Integration Patterns, on process managers",
        },
    ],
    build: |text, named, catalog| {
        with_deadlines(DEADLINES, text, named, || {
            Ok(Box::new(EventStreams {
                grace: GracePeriod::new(named.decode(text)?),
                catalog: Arc::clone(catalog),
                faults: FaultStatus::default(),
                decoder: FactDecoder::default(),
                streams: Streams::default(),
                violations: Table::new(),
                withdrawals: 0,
                states_checked: 0,
            }))
        })
    },
};

const DEADLINES: &[Deadline] = &[Deadline::after(TRANSFERS, |signal| {
    let (node, Fact::Own { kind, .. }) = node_fact(signal)? else { return None };
    (kind == Happened::INFO.kind).then_some((node, 0))
})];

#[derive(Clone)]
struct EventStreams {
    grace: GracePeriod,
    catalog: Arc<Catalog>,
    faults: FaultStatus,
    decoder: FactDecoder,
    streams: Streams,
    /// The first violation of each safety property.
    violations: Table<&'static str, Witness>,
    /// The number of events that withdraw from an account.
    withdrawals: u64,
    states_checked: u64,
}

#[derive(Clone, Default)]
struct Streams {
    /// Every distinct event reported per stream and version; exactly one in a correct run.
    events: PagedMap<(u32, u64), List<(Happened, Signal)>>,
    /// The running total of each stream at each version, up to the first gap.
    totals: Table<u32, List<i64>>,
}

impl Streams {
    /// Returns a stream's total at `version`, if all events up to it are known.
    fn total(&self, stream: u32, version: u64) -> Option<i64> {
        let Some(last) = version.checked_sub(1) else { return Some(0) };
        self.totals.get(&stream)?.get(last as usize).copied()
    }

    /// Extends a stream's running totals over newly known events.
    fn extend_totals(&mut self, stream: u32) {
        let totals = self.totals.entry_or_default(stream);
        while let Some(reports) = self.events.get(&(stream, totals.len() as u64 + 1)) {
            let before = totals.last().copied().unwrap_or(0);
            totals.push(before + reports[0].0.adds);
        }
    }
}

impl Checker for EventStreams {
    fn reset(&mut self) {
        self.faults = FaultStatus::default();
        self.decoder = FactDecoder::default();
        self.streams.events.clear();
        self.streams.totals.clear();
        self.violations.clear();
        (self.withdrawals, self.states_checked) = (0, 0);
    }

    fn on_signal(&mut self, signal: &Signal) {
        self.faults.on_signal(signal);
        let Some(decoded) = self.decoder.feed(signal) else { return };
        if let Some(happened) = decoded.said.decode() {
            self.on_event(&happened, &decoded);
        }
        if let Some(adds_up) = decoded.said.decode() {
            self.on_state(&adds_up, &decoded);
        }
    }

    fn finish(&mut self, finish: &EndOfRun<'_>) -> Vec<CheckResult> {
        self.grace.finish(&self.faults, finish);
        let events = self.streams.events.len() as u64;
        let successors =
            self.streams.events.keys().filter(|(_, version)| *version > 1).count() as u64;
        let result_of = |property, exercised, note: &str| {
            let note = pluralize(exercised, "event", "events") + note;
            check_result(property, self.violations.get(&property).cloned(), exercised, note)
        };
        let (transfers, lost) = self.transfers();
        let note = pluralize(transfers, "transfer", "transfers")
            + " whose debits and credits must sum to zero";
        vec![
            result_of(GAPLESS, successors, " that had to follow the previous version of a stream"),
            result_of(UNCHANGED, events, " appended"),
            result_of(RULES, self.withdrawals, " that debited an account"),
            check_result(
                STATE,
                self.violations.get(&STATE).cloned(),
                self.states_checked,
                pluralize(self.states_checked, "balance", "balances") + " recomputed from events",
            ),
            liveness_result(TRANSFERS, (&self.faults, finish), lost, (transfers, note)),
        ]
    }

    fn eventual(&self) -> &'static [&'static str] {
        &[TRANSFERS]
    }

    fn recheck(&self, property: &str, witness: &Witness, signals: &[Signal]) -> Result<(), String> {
        let facts = decode_all(signals);
        // Facts of one event can begin with identical signals.
        evidence::verify_any_match(witness, signals, |cited| {
            let index_of = |(cited, _): &(usize, Signal)| {
                facts.iter().position(|facts| facts.first_index == *cited)
            };
            let indices: Option<Vec<usize>> = cited.iter().map(index_of).collect();
            let is_violated = match (property, indices.as_deref()) {
                (GAPLESS, Some([one])) => is_gap(&facts, *one),
                (GAPLESS, Some([one, other])) => same_version_events(&facts, *one, *other)
                    .is_some_and(|(one, other)| one.command != other.command),
                (UNCHANGED, Some([one, other])) => {
                    let same = same_version_events(&facts, *one, *other);
                    same.is_some_and(|(a, b)| a.command == b.command && a.adds != b.adds)
                }
                (RULES, Some([one])) => decode_at(&facts, *one)
                    .and_then(|it: Happened| stream_total(&facts[..=*one], it.stream, it.version))
                    .is_some_and(|sum| sum < 0),
                (STATE, Some([one])) => decode_at(&facts, *one)
                    .and_then(|it: AddsUp| {
                        Some((stream_total(&facts[..*one], it.stream, it.version)?, it.to))
                    })
                    .is_some_and(|(sum, reported)| sum != reported),
                (TRANSFERS, Some([one])) if evidence::faults_ended(signals) => {
                    decode_at(&facts, *one)
                        .is_some_and(|it: Happened| is_unbalanced(&facts, it.transfer, &self.grace))
                }
                (GAPLESS | UNCHANGED | RULES | STATE | TRANSFERS, _) => false,
                _ => return evidence::no_such_property(property),
            };
            ensure(is_violated, "that is no violation")
        })
    }

    fn explorable(&self) -> &'static [&'static str] {
        &[GAPLESS, UNCHANGED, RULES, STATE]
    }

    fn fork(&self) -> Option<Box<dyn Checker>> {
        Some(Box::new(self.clone()))
    }

    fn fold(&self, fold: &mut StableHasher) {
        for property in self.explorable() {
            fold.word(u64::from(self.violations.contains_key(property)));
        }
        fold.word(self.streams.events.len() as u64);
        for ((stream, version), reports) in &self.streams.events {
            fold.words([u64::from(*stream), *version, reports.len() as u64]);
            for (happened, _) in reports {
                fold.words([happened.command, happened.adds as u64]);
            }
        }
    }

    fn broken(&mut self) -> Vec<&'static str> {
        self.violations.keys().copied().collect()
    }
}

// Checking.

impl EventStreams {
    fn record_violation(&mut self, property: &'static str, message: String, cited: &[Signal]) {
        self.violations.or_insert_with(property, || witness(message, cited));
    }

    fn on_event(&mut self, event: &Happened, decoded: &DecodedValue) {
        let Happened { stream, version, command, adds, .. } = *event;
        let at = decoded.signal.at;
        if version > 1 && !self.streams.events.contains_key(&(stream, version - 1)) {
            let name = self.catalog.node(decoded.node);
            let missing = version - 1;
            let message = format!(
                "{name} appended version {version} to account {stream} at {at}, but version \
                 {missing} does not exist"
            );
            self.record_violation(GAPLESS, message, &[decoded.signal]);
        }
        let reports = self.streams.events.entry_or_default((stream, version));
        let before = reports.clone();
        if !before.iter().any(|(known, _)| known == event) {
            reports.push((event.clone(), decoded.signal));
            self.withdrawals += u64::from(adds < 0);
            self.streams.extend_totals(stream);
        }
        for (known, first) in before {
            let cited = [first, decoded.signal];
            if known.command != command {
                let message = format!(
                    "account {stream} has two different events with version {version}, appended at \
                     {} and at {at}",
                    first.at
                );
                self.record_violation(GAPLESS, message, &cited);
            } else if known.adds != adds {
                let message = format!(
                    "the amount of event {version} of account {stream} was {} at {}, but {} at \
                     {at}",
                    format_cents(known.adds),
                    first.at,
                    format_cents(adds)
                );
                self.record_violation(UNCHANGED, message, &cited);
            }
        }
        if let Some(total) = self.streams.total(stream, version).filter(|total| *total < 0) {
            let message = format!(
                "event {version} overdrew account {stream} at {at}, leaving a balance of {}",
                format_cents(total)
            );
            self.record_violation(RULES, message, &[decoded.signal]);
        }
    }

    fn on_state(&mut self, reported: &AddsUp, decoded: &DecodedValue) {
        let AddsUp { stream, version, to, .. } = *reported;
        let Some(total) = self.streams.total(stream, version) else { return };
        self.states_checked += 1;
        if total != to {
            let message = format!(
                "{} reported a balance of {} for account {stream} at {}, but the events up to \
                 version {version} sum to {}",
                self.catalog.node(decoded.node),
                format_cents(to),
                decoded.signal.at,
                format_cents(total)
            );
            self.record_violation(STATE, message, &[decoded.signal]);
        }
    }

    /// Returns the number of transfers that must have completed by the end of the run, and a
    /// witness for the first one whose events do not sum to zero.
    fn transfers(&self) -> (u64, Option<Witness>) {
        let mut sums: PagedMap<u64, (i64, Signal, bool)> = PagedMap::new();
        for (happened, signal) in self.streams.events.values().filter_map(|reports| reports.first())
        {
            if happened.transfer > 0 {
                let is_due = self.grace.is_due(signal.at);
                let sum = sums.or_insert_with(happened.transfer, || (0, *signal, true));
                sum.0 += happened.adds;
                sum.2 &= is_due;
            }
        }
        let due_transfers = || sums.iter().filter(|(_, (_, _, is_due))| *is_due);
        let lost = due_transfers().find(|(_, (sum, ..))| *sum != 0).map(|(transfer, (sum, signal, _))| {
            let message = format!(
                "at the end of the run, the debits and credits of transfer {transfer} sum to {} \
                 instead of 0.00", format_cents(*sum)
            );
            witness(message, &[*signal])
        });
        (due_transfers().count() as u64, lost)
    }
}

// Witness recheck, by direct sums over all decoded facts.

/// Returns the events at two indices if they have the same stream and version.
fn same_version_events(
    facts: &[DecodedSpan],
    one: usize,
    other: usize,
) -> Option<(Happened, Happened)> {
    let one: Happened = decode_at(facts, one)?;
    let other: Happened = decode_at(facts, other)?;
    ((one.stream, one.version) == (other.stream, other.version)).then_some((one, other))
}

/// Returns the first event reported at a stream version.
fn first_event(facts: &[DecodedSpan], stream: u32, version: u64) -> Option<Happened> {
    let mut events = facts.iter().filter_map(|facts| facts.decoded.said.decode::<Happened>());
    events.find(|event| event.stream == stream && event.version == version)
}

fn is_gap(facts: &[DecodedSpan], index: usize) -> bool {
    decode_at(facts, index).is_some_and(|event: Happened| {
        event.version > 1 && first_event(&facts[..index], event.stream, event.version - 1).is_none()
    })
}

fn stream_total(facts: &[DecodedSpan], stream: u32, version: u64) -> Option<i64> {
    (1..=version).map(|version| Some(first_event(facts, stream, version)?.adds)).sum()
}

fn is_unbalanced(facts: &[DecodedSpan], transfer: u64, grace: &GracePeriod) -> bool {
    let mut known = Vec::new();
    let mut sum = 0;
    let mut is_due = transfer > 0;
    for DecodedSpan { decoded, .. } in facts {
        let Some(event) = decoded.said.decode::<Happened>() else { continue };
        if !known.contains(&(event.stream, event.version)) {
            known.push((event.stream, event.version));
            if event.transfer == transfer {
                sum += event.adds;
                is_due &= grace.is_due(decoded.signal.at);
            }
        }
    }
    is_due && sum != 0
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

    /// Returns the trace events for appending event `version`, of `adds` cents, to stream 7.
    fn event(version: u64, adds: i64) -> Vec<SignalKind> {
        emit(&Happened { stream: 7, version, command: version, adds, transfer: 0 })
    }

    /// Returns the trace events that report a balance of `to` cents for stream 7 at `version`.
    fn reported_balance(version: u64, to: i64) -> Vec<SignalKind> {
        emit(&AddsUp { stream: 7, version, to, replayed: 0 })
    }

    #[test]
    fn versions_have_no_gaps_or_duplicates() {
        legal(GAPLESS, &[event(1, 5), event(2, -5)].concat());
        let message = illegal(GAPLESS, &[event(1, 5), event(3, -5)].concat());
        assert_eq!(
            message,
            "c appended version 3 to account 7 at 3ms, but version 2 does not exist"
        );
        let duplicate = emit(&Happened { stream: 7, version: 2, command: 9, adds: 1, transfer: 0 });
        let message = illegal(GAPLESS, &[event(1, 5), event(2, 1), duplicate].concat());
        assert_eq!(
            message,
            "account 7 has two different events with version 2, appended at 3ms and at 6ms"
        );
        untested(GAPLESS, &event(1, 5));
    }

    #[test]
    fn events_are_immutable() {
        legal(UNCHANGED, &[event(1, 5), event(1, 5)].concat());
        let message = illegal(UNCHANGED, &[event(1, 5), event(1, 6)].concat());
        assert_eq!(message, "the amount of event 1 of account 7 was 0.05 at 0s, but 0.06 at 3ms");
    }

    #[test]
    fn an_account_is_never_overdrawn() {
        legal(RULES, &[event(1, 5), event(2, -5)].concat());
        let message = illegal(RULES, &[event(1, 5), event(2, -6)].concat());
        assert_eq!(message, "event 2 overdrew account 7 at 3ms, leaving a balance of -0.01");
        untested(RULES, &event(1, 5));
    }

    #[test]
    fn a_state_is_the_sum_of_its_events() {
        let before = [event(1, 5), event(2, 3)].concat();
        legal(STATE, &[before.clone(), reported_balance(1, 5), reported_balance(2, 8)].concat());
        let message = illegal(STATE, &[before.clone(), reported_balance(2, 5)].concat());
        let expected = "c reported a balance of 0.05 for account 7 at 6ms, but the events up to \
                        version 2 sum to 0.08";
        assert_eq!(message, expected);
        untested(STATE, &before);
    }

    #[test]
    fn transfers_sum_to_zero() {
        let part =
            |stream, adds| emit(&Happened { stream, version: 1, command: 4, adds, transfer: 1 });
        legal(TRANSFERS, &[part(7, -5), part(8, 5)].concat());
        let message = illegal(TRANSFERS, &part(7, -5));
        let expected = "at the end of the run, the debits and credits of transfer 1 sum to -0.05 \
                        instead of 0.00";
        assert_eq!(message, expected);
        untested(TRANSFERS, &event(1, 5));
    }
}
