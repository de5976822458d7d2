//! Numeric setting values as integers, so that a search can bisect between two of them.
//!
//! ```text
//!   "150ms" ──▶ (Duration, 150_000_000)      "2.5%" ──▶ (Probability, 2_500_000)
//!   midpoint(100ms, 175ms) = 137ms           at most three significant digits
//! ```
//!
//! Midpoints are rounded because they are printed, and a printed value must be the one that ran.

use crate::base::{
    quantity::{Probability, Rate},
    time::Duration,
};

/// The kind of a numeric value, which determines its unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scale {
    /// An integer.
    Count,
    /// A duration, in nanoseconds.
    Duration,
    /// A probability, in millionths of a percent.
    Probability,
    /// A rate, in millionths of an event per second.
    Rate,
}

const MILLION: u64 = 1_000_000;
/// A probability of 100 %, in millionths of a percent.
const CERTAIN: u64 = 100 * MILLION;

impl Scale {
    /// Parses an unquoted value.
    pub(crate) fn parse(text: &str) -> Option<(Self, u64)> {
        if let Ok(count) = text.parse() {
            return Some((Self::Count, count));
        }
        if let Ok(duration) = text.parse::<Duration>() {
            return Some((Self::Duration, duration.as_nanos()));
        }
        if let Ok(probability) = text.parse::<Probability>() {
            let scaled = u128::from(probability.as_word()) * u128::from(CERTAIN);
            return Some((Self::Probability, ((scaled + (1 << 63)) >> 64) as u64));
        }
        let interval = text.parse::<Rate>().ok()?.mean_interval().as_nanos();
        // The interval is rounded to a nanosecond, so only the leading digits are exact.
        let rate = 1_000_000_000 * MILLION / interval;
        let step = unit(rate, 4);
        Some((Self::Rate, (rate + step / 2) / step * step))
    }

    /// Formats a value as `--set` accepts it.
    pub(crate) fn format(self, value: u64) -> String {
        let decimal = || {
            let text = format!("{}.{:06}", value / MILLION, value % MILLION);
            text.trim_end_matches('0').trim_end_matches('.').to_owned()
        };
        match self {
            Self::Count => value.to_string(),
            Self::Duration => Duration::from_nanos(value).to_string(),
            Self::Probability => decimal() + "%",
            Self::Rate => decimal() + "/s",
        }
    }
}

/// Returns the place value of the last of `digits` significant digits.
fn unit(value: u64, digits: u32) -> u64 {
    10_u64.pow((value.checked_ilog10().unwrap_or(0) + 1).saturating_sub(digits))
}

/// Rounds down to `digits` significant digits.
pub(crate) fn round_down(value: u64, digits: u32) -> u64 {
    value - value % unit(value, digits)
}

/// Returns a value of at most three significant digits strictly between `low` and `high`, or `None`
/// if there is none. Wide ranges are split by ratio, so that a search takes few steps.
pub(crate) fn midpoint(low: u64, high: u64) -> Option<u64> {
    let middle = match high / low.max(1) {
        0..4 => low.midpoint(high),
        _ => (u128::from(low.max(1)) * u128::from(high)).isqrt() as u64,
    };
    let below = round_down(middle, 3);
    let above = below.saturating_add(unit(middle, 3));
    [below, above].into_iter().find(|value| low < *value && *value < high)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_survive_parsing_and_formatting() {
        for text in ["0", "17", "0s", "12.5ms", "0%", "0.01%", "100%", "70/s", "0.5/s", "3000/s"] {
            let (scale, value) = Scale::parse(text).expect(text);
            assert_eq!(scale.format(value), text);
        }
        assert_eq!(Scale::parse("120/min"), Scale::parse("2/s"));
        assert_eq!(Scale::parse("Abort"), None);
    }

    #[test]
    fn bisection_ends_at_adjacent_values_of_three_digits() {
        for (limit, expected) in [(0, (0, 1)), (7, (7, 8)), (99_950, (99_900, 100_000))] {
            let mut low = 0;
            let mut high = u64::MAX;
            let mut steps = 0;
            while let Some(middle) = midpoint(low, high) {
                *(if middle <= limit { &mut low } else { &mut high }) = middle;
                steps += 1;
            }
            assert_eq!((low, high), expected);
            assert!(steps < 20, "{steps} steps");
        }
    }
}
