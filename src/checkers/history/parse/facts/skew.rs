//! Tests whether a witness survives an error in the clock of one node or client.
//!
//! ```text
//!   logged              shop: RestsOn 3ms · bank: Voted 4ms      violated
//!   bank 2ms ahead      bank: Voted 2ms · shop: RestsOn 3ms      the witness is gone
//! ```
//!
//! A witness rests on orders between pairs of events. Moving one clock by the whole bound, in each
//! direction, reverses every pair that is closer than the bound, so two runs per clock suffice.
//!
//! Limits: a checker reports one witness per property, so an uncertain one hides a certain one
//! after it. Besides the clocks that the witness cites, at most [`OTHER_CLOCKS_MAX`] are moved.

use super::FactLog;
use crate::{
    base::{
        ids::{ClientId, EventId},
        order::{CollectTree as _, Order as _},
    },
    checkers::{
        Verdict,
        prelude::*,
        support::evidence::{node_of, resolve_citations, witness},
    },
    engine::sim::runner::RunSummary,
};
use std::collections::{BTreeMap, BTreeSet};

const OTHER_CLOCKS_MAX: usize = 32;

/// The owner of a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Clock {
    Node(NodeId),
    Client(ClientId),
}

/// The assumption that one clock differs from all others.
#[derive(Clone, Copy)]
struct ClockError {
    clock: Clock,
    is_ahead: bool,
    by: Duration,
}

/// One violation of a log, under test.
pub(super) struct SkewTest<'a> {
    log: &'a FactLog,
    property: &'a str,
    witness: &'a Witness,
    /// The clock of each signal; none for the beginning and end of faults.
    clocks: Vec<Option<Clock>>,
    /// The indexes of the cited signals.
    cited: Vec<usize>,
}

impl<'a> SkewTest<'a> {
    pub(super) fn new(log: &'a FactLog, property: &'a str, witness: &'a Witness) -> Self {
        let cited = resolve_citations(witness, &log.signals).unwrap_or_default();
        let cited = cited.into_iter().map(|(index, _)| index).collect_tree();
        Self { log, property, witness, clocks: clocks(&log.signals), cited }
    }

    /// Describes a clock error of at most `bound` that invalidates the witness.
    pub(super) fn doubt(&self, checker: &mut dyn Checker, bound: Duration) -> Option<String> {
        let cited = self.cited_clocks();
        let all: BTreeSet<Clock> = self.clocks.iter().flatten().copied().collect_tree();
        let clocks = cited.iter().chain(all.difference(&cited).take(OTHER_CLOCKS_MAX));
        let error = errors(clocks, bound).find(|error| !self.survives(checker, *error))?;
        Some(self.describe(error))
    }

    /// Describes a small error in a cited clock, of up to a second, that invalidates the witness.
    pub(super) fn smallest_doubt(&self, checker: &mut dyn Checker) -> Option<String> {
        let decades = (3..9).flat_map(|power| [2, 5, 10].map(|factor| factor * 10_u64.pow(power)));
        let steps: Vec<Duration> = decades.map(Duration::from_nanos).collect();
        let cited = self.cited_clocks();
        let error =
            errors(cited.iter(), *steps.last()?).find(|error| !self.survives(checker, *error))?;
        let first = steps.partition_point(|&by| self.survives(checker, ClockError { by, ..error }));
        Some(self.describe(ClockError { by: *steps.get(first)?, ..error }))
    }

    fn cited_clocks(&self) -> BTreeSet<Clock> {
        self.cited.iter().filter_map(|&index| self.clocks[index]).collect_tree()
    }

    fn describe(&self, ClockError { clock, is_ahead, by }: ClockError) -> String {
        let owner = match clock {
            Clock::Node(node) => self.log.catalog.name(node),
            Clock::Client(client) => client.to_string(),
        };
        let direction = if is_ahead { "ahead of" } else { "behind" };
        format!("the clock of {owner} is {by} {direction} the others")
    }

    fn survives(&self, checker: &mut dyn Checker, error: ClockError) -> bool {
        let delayed = |time: Time| time.checked_add(error.by).unwrap_or(Time::MAX);
        // Times cannot be negative, so a clock that is ahead delays all others.
        let corrected = |index: usize| {
            let signal = self.log.signals[index];
            let is_delayed = (self.clocks[index] == Some(error.clock)) != error.is_ahead;
            let at = if is_delayed { delayed(signal.at) } else { signal.at };
            (Signal { at, ..signal }, is_delayed)
        };
        let mut signals: Vec<_> = (0..self.log.signals.len()).map(corrected).collect();
        signals.order_by_key(|(signal, is_delayed)| (signal.at, *is_delayed));
        let signals: Vec<Signal> = signals.into_iter().map(|(signal, _)| signal).collect();
        let end = RunSummary { end: delayed(self.log.end.end), ..self.log.end };
        let results = self.log.run(checker, &signals, &end);
        let result = results.iter().find(|result| result.property == self.property);
        let Some(Verdict::Violated(found)) = result.map(|result| &result.verdict) else {
            return false;
        };
        // The checker may now prefer another witness.
        let cited: Vec<Signal> = self.cited.iter().map(|&index| corrected(index).0).collect();
        let moved = witness(self.witness.sentence.clone(), &cited);
        cited_events(found) == cited_events(self.witness)
            || checker.recheck(self.property, &moved, &signals).is_ok()
    }
}

fn errors<'c>(
    clocks: impl Iterator<Item = &'c Clock>,
    by: Duration,
) -> impl Iterator<Item = ClockError> {
    clocks.flat_map(move |&clock| [true, false].map(|is_ahead| ClockError { clock, is_ahead, by }))
}

fn cited_events(witness: &Witness) -> BTreeSet<EventId> {
    witness.citations.iter().map(|citation| citation.event).collect_tree()
}

fn clocks(signals: &[Signal]) -> Vec<Option<Clock>> {
    let mut clients = BTreeMap::new();
    let mut last_request = None;
    let clock = |signal: &Signal| match (signal.what, last_request) {
        (SignalKind::Invoked(op, client, _), _) => {
            clients.insert(op, client);
            last_request = Some((signal.event, client));
            Some(Clock::Client(client))
        }
        (SignalKind::Ended(op, _), _) => clients.get(&op).copied().map(Clock::Client),
        // The fields of a custom request follow its invocation.
        (_, Some((event, client))) if event == signal.event => Some(Clock::Client(client)),
        (what, _) => node_of(&what).map(Clock::Node),
    };
    signals.iter().map(clock).collect()
}
