//! The amount of work in a test, which depends on how the tests were built.
//!
//! `cargo test` is unoptimized and runs the quick amounts. `cargo test --profile full` runs the
//! full amounts, and `cargo test --release` the long ones.

/// Chooses a number of seeds, cases or states for this build.
pub(crate) const fn amount<T: Copy>(quick: T, full: T, long: T) -> T {
    if cfg!(unoptimized) {
        quick
    } else if cfg!(debug_assertions) {
        full
    } else {
        long
    }
}
