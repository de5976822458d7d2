//! Runs the cases of one long test on two threads, because the harness parallelizes only tests.
//!
//! Cases are dealt out alternately, so that neighbours of similar cost go to different threads.

use std::{panic::resume_unwind, thread};

/// Applies `check` to each case on two threads, and returns the results in no particular order.
pub(crate) fn map_in_parallel<C: Sync, R: Send>(
    cases: &[C],
    check: impl Fn(&C) -> R + Sync,
) -> Vec<R> {
    let check_half = |start| cases.iter().skip(start).step_by(2).map(&check).collect::<Vec<_>>();
    thread::scope(|scope| {
        let other = scope.spawn(|| check_half(1));
        let mut results = check_half(0);
        results.extend(other.join().unwrap_or_else(|panic| resume_unwind(panic)));
        results
    })
}
