//! Coverage thresholds (floors): the minimum number of seeds that must exercise a property or fault
//! rule.
//!
//! ```text
//!   12                 every property in 12 seeds, if all are expected to hold
//!   5%                 the same, as a fraction of the seeds
//!   durability=10%     this property or fault rule, regardless of the expectation
//!   assertion:TEXT=1   the `sometimes` or `reachable` assertion of a real program with this message
//! ```
//!
//! A sweep below a floor is inconclusive. An unnamed floor overrides the scenario's `exercised`,
//! and a property's floor overrides both, whether higher or lower. Unnamed floors do not apply to
//! scenarios that expect a violation, since their other properties need not be exercised. Floors
//! count seeds rather than occurrences, so that a single long run cannot meet them.

use crate::{base::quantity::Probability, search::prelude::*, vocabulary::servers::ASSERTIONS};
use std::{fmt, str::FromStr};

const ASSERTION_PREFIX: &str = "assertion:";

/// The minimum number of seeds that must exercise a property or fault rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoverageFloor {
    /// A property name or fault rule id. `None` means every property, if all are expected to hold.
    pub of: Option<String>,
    /// The required number of seeds.
    pub least: SeedThreshold,
}

/// A minimum number of seeds, absolute or relative.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeedThreshold {
    /// An absolute count.
    Seeds(u64),
    /// A fraction of the seeds that were run.
    Share(Probability),
}

impl SeedThreshold {
    /// Returns the required count for a sweep of `seeds` seeds, rounded up.
    pub fn of(self, seeds: u64) -> u64 {
        match self {
            Self::Seeds(minimum) => minimum,
            Self::Share(Probability::ALWAYS) => seeds,
            Self::Share(share) => {
                let part = u128::from(seeds) * u128::from(share.as_word());
                // Compensate for the error of representing a decimal fraction in units of 2^-64.
                let rounding = u128::from(seeds);
                u64::try_from((part.saturating_sub(rounding)).div_ceil(1 << 64)).unwrap_or(seeds)
            }
        }
    }
}

impl CoverageFloor {
    /// Returns the property or fault rule that a scenario must have for this floor. Only its runs show
    /// which assertions a program has.
    pub(crate) fn subject(&self) -> Option<&str> {
        let name = self.of.as_deref()?;
        Some(if name.starts_with(ASSERTION_PREFIX) { ASSERTIONS } else { name })
    }

    /// Returns how many seeds exercised the named property, fault rule or assertion, or `None` if it is
    /// unknown.
    pub fn seen(name: &str, stats: &SweepStats) -> Option<u64> {
        if let Some(message) = name.strip_prefix(ASSERTION_PREFIX) {
            let seeds = stats.log_events.get(message).map_or(0, |reached| reached.seeds);
            return stats.properties.contains_key(ASSERTIONS).then_some(seeds);
        }
        let property = stats.properties.get(name).map(|property| property.exercised);
        property.or_else(|| stats.rules.get(name).map(|rule| rule.effective))
    }
}

impl FromStr for CoverageFloor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, minimum) = match text.rsplit_once('=') {
            Some((name, minimum)) => (Some(name), minimum),
            None => (None, text),
        };
        let invalid = || {
            format!(
                "`{text}` is not a number or share of seeds: write 12, 5%, durability=12 or \
                 durability=5%"
            )
        };
        if name.is_some_and(str::is_empty) {
            return Err(invalid());
        }
        let minimum = if minimum.ends_with('%') {
            SeedThreshold::Share(minimum.parse().map_err(|_| invalid())?)
        } else {
            SeedThreshold::Seeds(minimum.parse().map_err(|_| invalid())?)
        };
        Ok(Self { of: name.map(str::to_owned), least: minimum })
    }
}

impl fmt::Display for CoverageFloor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(name) = &self.of {
            write!(f, "{name}=")?;
        }
        match self.least {
            SeedThreshold::Seeds(minimum) => write!(f, "{minimum}"),
            SeedThreshold::Share(share) => write!(f, "{share}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floor_round_trips() {
        for text in ["12", "5%", "durability=10%", "window=1", "a.b=0.5%"] {
            assert_eq!(
                text.parse::<CoverageFloor>().expect("the text is a valid floor").to_string(),
                text
            );
        }
        for text in ["", "=3", "x=", "-1", "x=y", "101%"] {
            assert!(
                text.parse::<CoverageFloor>()
                    .is_err_and(|error| error.contains("not a number or share")),
                "{text}"
            );
        }
    }

    #[test]
    fn a_share_is_rounded_up_to_whole_seeds() {
        let least = |text: &str, seeds| {
            text.parse::<CoverageFloor>().expect("the text is a valid floor").least.of(seeds)
        };
        assert_eq!(least("10%", 1_000), 100);
        assert_eq!(least("10%", 1_001), 101);
        assert_eq!(least("33.3%", 1_000), 333);
        assert_eq!((least("100%", 7), least("0%", 7), least("5", 7)), (7, 0, 5));
    }
}
