//! The lines of a sweep's summary about an `expect` that is not met.
//!
//! ```text
//!   expected  no_blocking was exercised in 48 of 50 seeds, and violated in 0
//!   faults    `crash` in 96 % of the seeds
//!   advice    if this result is right, write `expect: Holds`
//! ```
//!
//! An `expect` is offered only if the same seeds would pass with it. Otherwise the line says what
//! they would lack.

use super::SummaryWriter;
use crate::{
    base::text::plural::plural,
    scenario::{accounting::Account, model::Expect},
    search::{
        sweep::{SweepHeader, SweepStopReason},
        verdict::{SweepVerdict, verdict},
    },
};

impl SummaryWriter<'_> {
    /// Says how often each expected violation that is missing had the chance to occur.
    pub(super) fn missing_violations(&mut self, account: &Account) {
        let expect = self.header.expectation();
        let mut missing = expect.violations();
        missing.retain(|property| self.counts(property).violated < self.header.violated_min);
        if missing.is_empty() || !self.is_unmet() {
            return;
        }
        for (nth, property) in missing.iter().enumerate() {
            let counts = self.counts(property);
            let text = format!(
                "{property} was exercised in {} of {}, and violated in {}",
                counts.exercised,
                plural(self.result.tally.seeds, "seed"),
                counts.violated
            );
            self.paragraph(if nth == 0 { "expected" } else { "" }, "", &text);
        }
        if self.header.rules.is_empty() {
            self.line("faults", "the scenario has no fault rule");
        }
        self.fault_shares(account, true);
    }

    /// Offers the `expect` that this sweep meets.
    pub(super) fn met_expectation(&mut self) {
        let Some(met) = self.expect_of_violations() else { return };
        let expect = met.names().into_iter().map(str::to_owned).collect();
        match verdict(&SweepHeader { expect, ..self.header.clone() }, self.result) {
            SweepVerdict::AsExpected => self.line("advice", &self.header.expectation().offer(&met)),
            SweepVerdict::Undecided(why) => {
                let text = format!("`expect: {}` would be inconclusive, as {why}", met.to_ron());
                self.paragraph("advice", "", &text);
            }
            _ => {}
        }
    }

    fn is_unmet(&self) -> bool {
        matches!(verdict(self.header, self.result), SweepVerdict::NotAsExpected(_))
    }

    /// Returns the `expect` that names what this sweep has violated.
    fn expect_of_violations(&self) -> Option<Expect> {
        let header = self.header;
        // Other shards and variants share the scenario's `expect`, and may differ.
        let is_whole = header.slice.of <= 1 && header.variation.is_empty();
        if !self.offers_expect || !is_whole || !self.is_unmet() {
            return None;
        }
        let violated = header.properties.iter().filter(|it| 0 < self.counts(it).violated);
        let (often, seldom): (Vec<&str>, Vec<&str>) = violated
            .map(String::as_str)
            .partition(|property| header.violated_min <= self.counts(property).violated);
        // A sweep that stopped at its failures would go on, and may then violate more.
        let allows_others = !seldom.is_empty() || self.result.ending != SweepStopReason::Complete;
        Some(header.expectation().revised(&often, allows_others))
    }
}
