//! Formats the times and values in the witnesses and notes of built-in checks.
//!
//! ```text
//!   visible after 461.599264ms (limit 400ms)  ──round_times──▶  … after 461.5ms (limit 400ms)
//!   visible after 400.001234ms (limit 400ms)  ──round_times──▶  … after 400.001ms (limit 400ms)
//! ```
//!
//! Times are rounded per sentence, because the precision that one needs depends on the others. They
//! are rounded down, as in citations and timelines. Citations keep the exact times.

use super::evidence;
use crate::checkers::prelude::*;
use std::{fmt::Write as _, ops::Range};

/// The note of a liveness property in a run whose faults did not end.
pub(crate) const FAULTS_NEVER_ENDED: &str =
    "needs a fault-free period at the end of the run (`run.quiet_tail`)";
/// The reason for an unknown verdict in a run that reached a limit, such as that on events.
pub(crate) const STOPPED_EARLY: &str = "the run reached a limit before its scheduled end";

/// The significant digits of a rounded time, unless it needs more.
const DIGITS_MIN: u32 = 4;
/// The coarsest rounding step: one millisecond.
const STEP_NANOS_MAX: u64 = 1_000_000;

/// Like [`evidence::witness`], and rounds the times in the message.
pub(crate) fn witness(message: String, cited: &[Signal]) -> Witness {
    evidence::witness(round_times(message), cited)
}

/// Shortens the times and durations in `text`, keeping enough digits to tell them apart.
pub(crate) fn round_times(text: String) -> String {
    let times = || find_times(&text).map(|(_, nanos)| nanos);
    if times().all(|nanos| round_down(nanos, DIGITS_MIN) == nanos) {
        return text;
    }
    let merges = |digits| {
        times().any(|a| times().any(|b| a < b && round_down(a, digits) == round_down(b, digits)))
    };
    let Some(digits) = (DIGITS_MIN..=u64::MAX.ilog10()).find(|digits| !merges(*digits)) else {
        return text;
    };
    let mut rounded = String::with_capacity(text.len());
    let mut copied = 0;
    for (range, nanos) in find_times(&text) {
        let time = Duration::from_nanos(round_down(nanos, digits));
        _ = write!(rounded, "{}{time}", &text[copied..range.start]);
        copied = range.end;
    }
    rounded + &text[copied..]
}

/// Iterates over the words of `text` that are durations, with their nanoseconds.
fn find_times(text: &str) -> impl Iterator<Item = (Range<usize>, u64)> {
    let mut next = 0;
    text.split([' ', '(', ')', ',', ';', ':']).filter_map(move |word| {
        let range = next..next + word.len();
        next = range.end + 1;
        let is_candidate = word.starts_with(|c: char| c.is_ascii_digit()) && word.ends_with('s');
        let time: Duration = is_candidate.then(|| word.parse().ok())??;
        Some((range, time.as_nanos()))
    })
}

fn round_down(nanos: u64, digits: u32) -> u64 {
    let length = nanos.checked_ilog10().map_or(0, |log| log + 1);
    nanos - nanos % 10_u64.pow(length.saturating_sub(digits)).min(STEP_NANOS_MAX)
}

/// Formats the contents of a register: `no value`, `7`, or `the siblings [7, 9]`.
pub(crate) fn format_siblings(values: &[i64]) -> String {
    match values {
        [] => "no value".to_owned(),
        [value] => value.to_string(),
        _ => format!("the siblings {values:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rounded_but_stay_distinct() {
        for (text, expected) in [
            ("after 461.599264ms (limit 400ms)", "after 461.5ms (limit 400ms)"),
            ("after 400.001234ms (limit 400ms)", "after 400.001ms (limit 400ms)"),
            ("after 1.000000001s (limit 1s)", "after 1.000000001s (limit 1s)"),
            ("at 2.511915186s, and at 2.511915186s", "at 2.511s, and at 2.511s"),
            ("at 2.511915186s; at 2.511815186s: é", "at 2.5119s; at 2.5118s: é"),
            ("at 87300.849207575s", "at 87300.849s"),
            (
                "3 reads of 1.23456789 by p1.23456s at 0s",
                "3 reads of 1.23456789 by p1.23456s at 0s",
            ),
        ] {
            assert_eq!(round_times(text.to_owned()), expected);
        }
    }
}
