//! Searches a range of one numeric setting for the values at which sweeps change their result.
//!
//! ```text
//!   low                                           high
//!   fail    fail    fail  ··│··  pass    pass    pass     a grid, then bisection of each change
//!   fail  ··│··  pass    pass  ··│··  fail    fail        several changes: not monotonic
//! ```
//!
//! Bisection alone would assume monotonic results and could never contradict that, so a grid comes
//! first.
//!
//! Limits: a failing or passing interval that lies between two grid values is missed.

use super::scale::{midpoint, round_down};
use crate::base::table::Table;

/// The number of intervals into which the range is divided before bisecting.
const GRID_INTERVALS: u32 = 8;
/// The maximum number of bisection steps spent locating one pass/fail boundary.
const STEPS_MAX: u32 = 16;

/// Two nearby values of a setting, of which one passes and the other fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Boundary {
    pub(crate) failing: u64,
    pub(crate) passing: u64,
}

/// Returns the boundaries between `low` and `high` in ascending order. `fails` is called once per
/// value, and its first error ends the search.
pub(crate) fn find_boundaries<E>(
    low: u64,
    high: u64,
    fails: &mut dyn FnMut(u64) -> Result<bool, E>,
) -> Result<Vec<Boundary>, E> {
    let mut results = Table::new();
    // The ends come first, since they are the values that a setting may reject.
    for value in [low, high].into_iter().chain(grid(low, high)) {
        if !results.contains_key(&value) {
            results.insert(value, fails(value)?);
        }
    }
    let results: Vec<(u64, bool)> = results.iter().map(|(value, fails)| (*value, *fails)).collect();
    let mut boundaries = Vec::new();
    for pair in results.windows(2).filter(|pair| pair[0].1 != pair[1].1) {
        let (mut below, fails_below) = pair[0];
        let (mut above, _) = pair[1];
        for _ in 0..STEPS_MAX {
            let Some(middle) = midpoint(below, above) else { break };
            if fails(middle)? == fails_below {
                below = middle;
            } else {
                above = middle;
            }
        }
        let (failing, passing) = if fails_below { (below, above) } else { (above, below) };
        boundaries.push(Boundary { failing, passing });
    }
    Ok(boundaries)
}

/// Returns round values inside the range, spaced by ratio if the range is wide.
fn grid(low: u64, high: u64) -> impl Iterator<Item = u64> {
    let value = move |step: u32| {
        let share = f64::from(step) / f64::from(GRID_INTERVALS);
        match high.checked_div(low) {
            Some(20..) => low as f64 * libm::pow(high as f64 / low as f64, share),
            _ => low as f64 + (high - low) as f64 * share,
        }
    };
    let digits = if high - low < high / 2 { 3 } else { 2 };
    let values =
        (1..GRID_INTERVALS).map(move |step| round_down(value(step).round() as u64, digits));
    values.filter(move |value| low < *value)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches `low..=high` for the points where `fails` changes, and returns them as `(failing,
    /// passing)` pairs. Asserts that no value is tried twice or lies out of range.
    fn boundaries(low: u64, high: u64, fails: fn(u64) -> bool) -> Vec<(u64, u64)> {
        let mut tried = Vec::new();
        let found = find_boundaries::<()>(low, high, &mut |value| {
            assert!((low..=high).contains(&value) && !tried.contains(&value), "{value}");
            tried.push(value);
            Ok(fails(value))
        });
        found
            .expect("the callback never returns an error")
            .iter()
            .map(|one| (one.failing, one.passing))
            .collect()
    }

    #[test]
    fn each_change_of_the_result_is_a_boundary() {
        assert_eq!(boundaries(1, 3, |value| value < 2), [(1, 2)]);
        assert_eq!(boundaries(0, 1_000_000, |value| value > 4_321), [(4_330, 4_320)]);
        assert_eq!(
            boundaries(10, 900, |value| !(50..300).contains(&value)),
            [(49, 50), (300, 299)]
        );
        assert_eq!(boundaries(0, u64::MAX, |_| true), []);
    }
}
