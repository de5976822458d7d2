//! Counts how the executions of each handler end, to find a handler that a change has disabled.
//!
//! A total over all operations hides such a handler if it is rarely called. A refusal is no loss
//! while some executions succeed, since the repair of a race refuses those that wrongly succeeded.
//! Nor is a handler that no longer starts: it may have run only to compensate for the failure.

use super::{serial::SerialRuns, totals::WORK_PERCENT_MIN};
use crate::{
    base::table::Table, checkers::serial::Outcome, vocabulary::blueprint::events::EventKind,
};

/// Fewer successes of a handler can disappear by chance.
const SUCCESSES_MIN: u64 = 4;

/// The counts of each handler, over several runs.
#[derive(Default)]
pub(super) struct Successes(Table<&'static str, Counts>);

#[derive(Default)]
struct Counts {
    started: u64,
    succeeded: u64,
    refused: u64,
}

impl Successes {
    pub(super) fn add(&mut self, outcome: &Outcome) {
        for execution in &outcome.executions {
            let kind = execution.answer().map(|answer| answer.kind);
            let counts = self.0.entry_or_default(execution.handler);
            counts.started += 1;
            counts.succeeded += u64::from(kind == Some(EventKind::Succeeded));
            counts.refused += u64::from(kind == Some(EventKind::Refused));
        }
    }

    /// Describes a handler that succeeds in these runs, and never or hardly in the `changed` ones.
    pub(super) fn lost_in(&self, changed: &Self, serial: &SerialRuns) -> Option<String> {
        self.0.iter().find_map(|(handler, old)| {
            let new = changed.0.get(handler)?;
            let expected = old.succeeded.min(new.started);
            if expected < SUCCESSES_MIN {
                return None;
            }

            let mostly_fails = (new.succeeded + new.refused) * 100 < expected * WORK_PERCENT_MIN;
            let must_refuse = serial.has_reached(handler) && !serial.has_succeeded(handler);
            match new.succeeded {
                0 if mostly_fails || !must_refuse => Some(format!("{handler} no longer succeeds")),
                count if mostly_fails => Some(format!(
                    "the successes of {handler} fall from {} to {count}",
                    old.succeeded
                )),
                _ => None,
            }
        })
    }
}
