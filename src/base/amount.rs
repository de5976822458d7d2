//! How much work a test does, and on which seeds. The tests under `tests/` share this file.
//!
//! ```text
//!   SPLITBRAIN_AMOUNT=quick|full ──▶ amount(quick, full)      `cargo test` is quick, the long checks are full
//!   SPLITBRAIN_FIRST_SEED=N      ──▶ seed_range, rng_seed     the soak sets it
//! ```
//!
//! Both are read when the tests run, so one build serves every amount. A test that takes its seeds
//! from here must pass on any seeds. It may check its reach, such as how often a rare case occurs,
//! only if `has_fixed_seeds`, because other seeds can miss such a bound by chance. A bound on
//! the cases that a law excuses holds on all seeds: see `allowance`.

#![allow(dead_code, reason = "each test program uses only some of these functions")]

use std::{ops::Range, sync::LazyLock};

static IS_FULL: LazyLock<bool> = LazyLock::new(|| match variable("SPLITBRAIN_AMOUNT").as_deref() {
    None | Some("quick") => false,
    Some("full") => true,
    Some(other) => panic!("SPLITBRAIN_AMOUNT is {other:?}; set it to `quick` or `full`"),
});

static FIRST_SEED: LazyLock<Option<u64>> = LazyLock::new(|| {
    let text = variable("SPLITBRAIN_FIRST_SEED")?;
    // Tests add to their seeds and multiply them, so the seeds stay far below `u64::MAX`.
    let seed: u32 = text.parse().unwrap_or_else(|_| {
        panic!("SPLITBRAIN_FIRST_SEED is {text:?}; set it to a number from 0 to {}", u32::MAX)
    });
    Some(seed.into())
});

#[expect(clippy::disallowed_methods, reason = "the environment chooses the work of the tests")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Chooses a number of seeds, cases or states.
pub(crate) fn amount<T>(quick: T, full: T) -> T {
    if *IS_FULL { full } else { quick }
}

/// Whether the tests run their usual seeds.
pub(crate) fn has_fixed_seeds() -> bool {
    FIRST_SEED.is_none()
}

/// Returns how many of `sample` cases may be exceptions, if at most `percent` of all cases are. New
/// seeds are a random sample, so they get three standard deviations more.
pub(crate) fn allowance(percent: usize, sample: usize) -> usize {
    let deviations = (9 * sample * percent * (100 - percent)).isqrt() / 100;
    let margin = if has_fixed_seeds() { 0 } else { deviations };
    sample * percent / 100 + margin
}

/// Returns `count` consecutive seeds, usually from 1.
pub(crate) fn seed_range(count: u64) -> Range<u64> {
    let first = rng_seed(1);
    first..first + count
}

/// Returns the seed for a generator of test cases, which is usually `fixed`.
pub(crate) fn rng_seed(fixed: u64) -> u64 {
    FIRST_SEED.unwrap_or(fixed)
}
