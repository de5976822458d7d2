//! Limits the lines of one host that the trace and the merged log keep.
//!
//! ```text
//!   a line ──within both limits──▶ kept          beyond one ──▶ cut, and the first such line leaves a note
//! ```
//!
//! Log events and the reason of an exit still see every line, so no verdict depends on these limits.

use crate::protocols::prelude::*;

const INTERVAL: Duration = Duration::from_secs(1);
pub(super) const LINES_PER_SECOND_MAX: u32 = 5_000;
pub(super) const LINES_PER_RUN_MAX: u32 = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Kept,
    FirstCut,
    Cut,
}

#[derive(Default)]
pub(super) struct LogLimit {
    interval_start: Time,
    kept_in_interval: u32,
    kept: u32,
    is_cutting: bool,
}

impl LogLimit {
    pub(super) fn admit(&mut self, now: Time) -> Admission {
        if self.interval_start + INTERVAL <= now {
            self.interval_start = now;
            self.kept_in_interval = 0;
        }
        let is_cut =
            LINES_PER_SECOND_MAX <= self.kept_in_interval || LINES_PER_RUN_MAX <= self.kept;
        let was_cutting = std::mem::replace(&mut self.is_cutting, is_cut);
        if is_cut {
            return if was_cutting { Admission::Cut } else { Admission::FirstCut };
        }
        self.kept_in_interval += 1;
        self.kept += 1;
        Admission::Kept
    }
}
