//! Quarantine: known failures that do not fail a sweep until an expiry date.
//!
//! ```text
//!   (scenario, property[/shape], until, reason) ──not yet expired──▶ reported, but does not fail
//!                                              └─expired──────────▶ fails like any other
//! ```
//!
//! A sweep that fails for a known reason hides new failures, and adding the bug to `expect` would
//! make it look intended. A known failure is therefore quarantined by fingerprint, always with an
//! expiry date. Seeds are unsuitable as keys, because any change can give a seed a different run.
//!
//! Limits: panics in splitbrain itself and nondeterminism cannot be quarantined.

use super::fingerprint::Fingerprint;
use chrono::NaiveDate;
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// A calendar date, such as `2026-12-31`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Day(NaiveDate);

impl Day {
    /// Returns the UTC date of a Unix timestamp.
    pub fn of_epoch_seconds(seconds: u64) -> Option<Self> {
        let instant = chrono::DateTime::from_timestamp(i64::try_from(seconds).ok()?, 0)?;
        Some(Self(instant.date_naive()))
    }
}

impl FromStr for Day {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let day = NaiveDate::parse_from_str(text, "%Y-%m-%d").ok();
        let day = day.filter(|day| day.to_string() == text).map(Self);
        day.ok_or_else(|| format!("`{text}` is not a date: write it as 2026-12-31"))
    }
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<Day> for String {
    fn from(day: Day) -> Self {
        day.to_string()
    }
}

impl TryFrom<String> for Day {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

/// A known failure that does not fail the sweep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Known")]
pub struct KnownFailure {
    /// A property name, or a fingerprint as printed by `sweep`, such as `no_blocking/3f2a9c`.
    pub failure: String,
    /// The last day of the quarantine.
    pub until: Day,
    /// The reason for the quarantine, ideally a link to an issue.
    pub reason: String,
}

impl KnownFailure {
    /// Returns whether this quarantine entry matches a failure's fingerprint.
    pub fn covers(&self, fingerprint: &Fingerprint) -> bool {
        fingerprint.is_cited_by(&self.failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_parsed_strictly_and_ordered() {
        let day = |text: &str| text.parse::<Day>();
        assert!(day("2026-12-31") < day("2027-01-01"));
        for text in ["2026-2-3", "2026-02-30", "tomorrow", "", "2026-12-31 "] {
            assert!(day(text).is_err_and(|error| error.contains("not a date")), "{text}");
        }
        assert_eq!(Day::of_epoch_seconds(1_767_225_599), day("2025-12-31").ok());
        assert_eq!(Day::of_epoch_seconds(1_767_225_600), day("2026-01-01").ok());
    }

    #[test]
    fn a_property_covers_all_its_failures_and_a_fingerprint_one() {
        let fingerprint = Fingerprint { property: "a.b".to_owned(), shape: 0x3f };
        let known = |failure: &str| KnownFailure {
            failure: failure.to_owned(),
            until: "2026-12-31".parse().expect("the date is valid"),
            reason: String::new(),
        };
        assert!(known("a.b").covers(&fingerprint) && known("a.b/00003f").covers(&fingerprint));
        assert!(!known("a").covers(&fingerprint) && !known("a.b/00003e").covers(&fingerprint));
    }
}
