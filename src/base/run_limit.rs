//! The most that one run may do, which the engine and the checkers share.
//!
//! Events do not measure what one handler does, so actions, SQL, texts and written rows count as
//! steps of work. Both are counts, so a run stops at the same place on every machine.

use super::symbol::ENTRY_BYTES;
use std::cell::Cell;

/// The most that one run may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RunLimit {
    /// Applies beside the engine's own limit on events.
    pub(crate) events: u64,
    /// In steps. A step of SQL visits one row or performs one operation.
    pub(crate) work: u64,
}

/// The bytes of a text that count as one step of its run, whose limit thus bounds them.
pub(crate) const TEXT_BYTES_PER_STEP: u64 = 4;

std::thread_local! {
    /// The steps of all texts that [`count_text`] has seen. Only its differences have a meaning.
    static TEXT_STEPS: Cell<u64> = const { Cell::new(0) };
    static LIMIT: Cell<RunLimit> =
        const { Cell::new(RunLimit { events: u64::MAX, work: 100_000_000 }) };
}

impl RunLimit {
    #[inline]
    pub(crate) fn current() -> Self {
        LIMIT.get()
    }

    /// Calls `work` with this limit on all runs of the thread, including those that loading makes.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn apply<T>(self, work: impl FnOnce() -> T) -> T {
        struct Restore(RunLimit);
        impl Drop for Restore {
            fn drop(&mut self) {
                LIMIT.set(self.0);
            }
        }
        let _restore = Restore(LIMIT.replace(self));
        work()
    }
}

/// Returns the steps that interning this many bytes costs, whether or not the text is new.
pub(crate) const fn text_steps(bytes: usize) -> u64 {
    (bytes + ENTRY_BYTES) as u64 / TEXT_BYTES_PER_STEP
}

/// Adds to the result of the enclosing [`with_text_steps`].
#[inline]
pub(crate) fn count_text(steps: u64) {
    TEXT_STEPS.set(TEXT_STEPS.get() + steps);
}

/// Calls `work`, which fills a cache, and hides its texts from the enclosing [`with_text_steps`].
pub(crate) fn without_text_steps<T>(work: impl FnOnce() -> T) -> T {
    let before = TEXT_STEPS.get();
    let result = work();
    TEXT_STEPS.set(before);
    result
}

/// Calls `work`, and also returns the steps of the texts that it has interned. `work` must do the
/// same whether or not its run is recorded, and fill caches only in [`without_text_steps`].
#[inline]
pub(crate) fn with_text_steps<T>(work: impl FnOnce() -> T) -> (T, u64) {
    let before = TEXT_STEPS.get();
    let result = work();
    (result, TEXT_STEPS.get() - before)
}
