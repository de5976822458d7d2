//! The configuration of every property test, here and under `tests/`.
//!
//! The seed is fixed, so a test fails on every machine or on none. The soak draws other cases.

use super::amount::{amount, rng_seed};
use proptest::test_runner::{Config, FileFailurePersistence, RngSeed};

/// One file for all tests. By default it is named after the test's source file, and is silently
/// ignored once that file moves.
const SAVED_CASES: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/proptest-regressions/cases.txt");

/// Returns a proptest configuration that replays the saved regression cases, then runs `cases`
/// cases (a quarter as many at the quick amount).
pub(crate) fn seeded(cases: u32) -> Config {
    assert!(std::path::Path::new(SAVED_CASES).is_file(), "{SAVED_CASES} must exist");
    let cases = amount(cases.div_ceil(4), cases);
    let failure_persistence = Some(Box::new(FileFailurePersistence::Direct(SAVED_CASES)) as _);
    Config {
        cases,
        rng_seed: RngSeed::Fixed(rng_seed(1)),
        failure_persistence,
        ..Config::default()
    }
}
