//! The limits at which a run stops early.
//!
//! ```text
//!   every run       events · events at one instant · messages in flight · work (`base::run_limit`)
//!   full recording  events · bytes of text
//! ```
//!
//! They are counts, not measurements of time or memory, so a run stops at the same event on every
//! machine.

use std::cell::Cell;

/// The event limit of a run. Reaching it indicates a livelock.
pub(crate) const EVENTS_MAX: u64 = 20_000_000;
/// The event limit of a single instant. It exceeds any client count, so reaching it means that time
/// has stopped advancing.
pub(super) const EVENTS_PER_INSTANT_MAX: u32 = 1 << 18;
/// The limit on messages that are sent and not yet handled. Each needs 100 to 200 bytes.
pub(crate) const MESSAGES_IN_FLIGHT_MAX: usize = 2_000_000;
/// The event limit of a full recording, which needs about 500 bytes per event.
pub(crate) const RECORDED_EVENTS_MAX: u64 = 4_000_000;
/// The limit on the formatted messages and records of a recording.
pub(crate) const RECORDED_TEXT_BYTES_MAX: usize = 1_000_000_000;

/// A limit on the memory or the work of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemoryLimit {
    MessagesInFlight,
    RecordedEvents,
    RecordedText,
    /// The bytes in a node's files, or the length of one.
    Disk,
    /// This many steps of work.
    Work(u64),
    /// A statement of a handler, with the error that names the limit.
    Sql(crate::base::symbol::Symbol),
    /// The run has left the states that the protocol's assumptions allow.
    Assumption,
    /// A traced program has done what the simulated disk does not model, for this reason.
    Unmodelled(crate::base::symbol::Symbol),
}

/// The capacity of a full recording.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordingLimit {
    /// The number of trace entries. One handler can add many.
    pub(crate) entries: usize,
    pub(crate) text_bytes: usize,
}

std::thread_local! {
    static RECORDING_LIMIT: Cell<RecordingLimit> = const {
        Cell::new(RecordingLimit { entries: usize::MAX, text_bytes: RECORDED_TEXT_BYTES_MAX })
    };
}

impl RecordingLimit {
    pub(crate) fn current() -> Self {
        RECORDING_LIMIT.get()
    }

    /// Calls `work` with this limit on all recordings of the thread, including those of searches.
    pub(crate) fn apply<T>(self, work: impl FnOnce() -> T) -> T {
        struct Restore(RecordingLimit);
        impl Drop for Restore {
            fn drop(&mut self) {
                RECORDING_LIMIT.set(self.0);
            }
        }
        let _restore = Restore(RECORDING_LIMIT.replace(self));
        work()
    }

    /// Returns the limit that a recording of this size exceeds, if any.
    pub(crate) fn exceeded_by(self, entries: usize, text_bytes: usize) -> Option<MemoryLimit> {
        let of_entries = (entries > self.entries).then_some(MemoryLimit::RecordedEvents);
        of_entries.or((text_bytes > self.text_bytes).then_some(MemoryLimit::RecordedText))
    }
}
