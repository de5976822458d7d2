//! Waiting in wall-clock time, and the interrupt that ends it.
//!
//! The command line installs the signal handlers that set the flag.

use std::sync::{
    Arc, LazyLock,
    atomic::{AtomicBool, Ordering},
};

/// The wall-clock time at which a sweep stops.
#[expect(clippy::disallowed_types, reason = "the time limit is in wall-clock time")]
pub(crate) type Deadline = std::time::Instant;

/// Set when the process receives SIGINT or SIGTERM, or must stop as if it had.
pub(crate) static INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Returns whether SIGINT or SIGTERM was received.
pub(crate) fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}

/// Polls a condition until it holds or the time is up.
#[cfg(unix)]
#[expect(clippy::disallowed_methods, reason = "processes end in wall-clock time")]
pub(crate) fn wait_until(limit: std::time::Duration, mut is_done: impl FnMut() -> bool) {
    let start = Deadline::now();
    while !is_done() && start.elapsed() < limit {
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
}
