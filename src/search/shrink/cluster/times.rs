//! The passes that shorten a run of real servers.
//!
//! ```text
//!   ──setup──·····───request──crash──·····──end        ──▶        ──setup──request──crash──end
//! ```

use super::{ATTEMPTS, ClusterShrinker, sites::ANCHOR_DISTANCE_MAX};
use crate::{
    checkers::services::cluster::{self, RECOVERS},
    search::{
        prelude::*,
        shrink::{anchors::injected_at, is_liveness_failure},
    },
};

/// The resolution of the search for the run's end.
const END_STEP: Duration = Duration::from_millis(100);
/// The roundings to try: of times in milliseconds, and of lengths in significant digits.
const ROUNDINGS: [(u64, u32); 3] = [(100, 1), (10, 2), (1, 3)];

pub(super) fn start_of(fault: &Fault) -> Option<Duration> {
    let TriggerSpec::At(at) = fault.when else { return None };
    Some(at.saturating_since(Time::ZERO))
}

/// Returns `None` for a fault without a time, or with a lasting effect.
pub(super) fn end_of(fault: &Fault) -> Option<Duration> {
    let DurationSpec::Between(_, length) = *fault.r#do.clone().parts().duration? else {
        return None;
    };
    Some(start_of(fault)? + length)
}

/// Applies a function to the time of each request and scheduled fault.
fn map_times(draft: &mut Draft, function: impl Fn(Duration) -> Duration) {
    for request in &mut draft.operations {
        request.at = function(request.at);
    }
    for fault in &mut draft.faults {
        if let Some(start) = start_of(fault) {
            fault.when = TriggerSpec::At(Time::ZERO + function(start));
        }
    }
}

fn round_up_to(time: Duration, step: Duration) -> Duration {
    step * time.as_nanos().div_ceil(step.as_nanos())
}

/// Returns the time at which the faults heal.
fn repair_time(draft: &Draft) -> Duration {
    draft.run_for - draft.quiet_tail.unwrap_or_default()
}

impl ClusterShrinker<'_> {
    /// Bisects for the earliest repair with which the run fails. What would follow it is removed.
    pub(super) fn cut_end(&mut self) {
        let repair = repair_time(&self.best);
        let citations = self.witness().map_or(&[][..], |witness| &witness.citations);
        let cited = citations.iter().map(|citation| citation.at.saturating_since(Time::ZERO));
        let last_cited = cited.filter(|at| *at < repair).max().unwrap_or_default();

        let mut low = round_up_to(last_cited, END_STEP) + END_STEP;
        let mut high = repair;
        let mut end = low;
        while low < high && !self.must_stop() {
            if self.try_repair_at(end) {
                high = end;
            } else {
                low = end + END_STEP;
            }
            end = round_up_to(low + (high.max(low) - low) / 2, END_STEP)
                .min(high - END_STEP)
                .max(low);
        }
        self.try_repair_at(high);
    }

    /// Returns whether the failure could be mere lack of time. That holds for a liveness property, and
    /// for a user's property that is violated in the final check, which would otherwise meet young work.
    fn needs_quiet_tail(&self) -> bool {
        let property = self.target.property.as_str();
        let is_of_values = cluster::ENTRY.properties.iter().any(|info| info.name == property);
        let citations = self.witness().map_or(&[][..], |witness| &witness.citations);
        let is_final = citations.iter().any(|it| Time::ZERO + self.best.run_for <= it.at);
        is_liveness_failure(self.original, self.target)
            || property == RECOVERS
            || is_final && !is_of_values
    }

    fn try_repair_at(&mut self, repair: Duration) -> bool {
        let keeps_tail = self.needs_quiet_tail();
        let run = &self.seen.run;
        let injections: Vec<_> =
            (0..self.best.faults.len()).map(|it| injected_at(run, it)).collect();
        self.try_change(1, |draft| {
            draft.quiet_tail = draft.quiet_tail.filter(|_| keeps_tail);
            draft.run_for = repair + draft.quiet_tail.unwrap_or_default();
            let mut injections = injections.iter();
            draft.faults.retain(|_| {
                injections.next().copied().flatten().is_some_and(|at| at < Time::ZERO + repair)
            });
            let count = draft.operations.partition_point(|request| request.at < repair);
            draft.operations.truncate(count.max(1));
        })
    }

    /// Moves all requests and faults, so that the first is at `start`.
    pub(super) fn move_to_start(&mut self) {
        let requests = self.best.operations.iter().map(|request| request.at);
        let first = requests.chain(self.best.faults.iter().filter_map(start_of)).min();
        let Some(first) = first else { return };
        let start = self.start;
        self.try_change(ATTEMPTS, |draft| {
            map_times(draft, |time| time + start - first);
            draft.run_for = round_up_to(draft.run_for + start - first, END_STEP);
        });
    }

    /// Lets the faults end before the repair. A repaired server may answer only after a stall, and a fault
    /// that follows its answer must still fire.
    pub(super) fn leave_room_for_triggers(&mut self) {
        let faults = &self.best.faults;
        let has_trigger = faults.iter().any(|fault| start_of(fault).is_none());
        let starts = (0..faults.len()).filter_map(|index| injected_at(&self.seen.run, index));
        let starts = starts.map(|at| at.saturating_since(Time::ZERO));
        let end = faults.iter().filter_map(end_of).chain(starts).max();
        let Some(end) = end.filter(|_| has_trigger) else { return };
        let repair = round_up_to(end + ANCHOR_DISTANCE_MAX, END_STEP).max(repair_time(&self.best));
        self.try_change(1, |draft| draft.run_for = repair + draft.quiet_tail.unwrap_or_default());
    }

    pub(super) fn round_times(&mut self) {
        for (millis, digits) in ROUNDINGS {
            let mut round = self.best.clone();
            map_times(&mut round, |time| round_up_to(time, Duration::from_millis(millis)));
            for fault in &mut round.faults {
                if let Some(DurationSpec::Between(min, max)) = fault.r#do.parts().duration {
                    let longest = self.longest_length(&fault.id).unwrap_or(Duration::MAX).max(*max);
                    *max = max.round_up_to(digits).min(longest);
                    *min = *max;
                }
            }
            if round.text() == self.best.text() || self.adopt_if_failing(round, 1) {
                return;
            }
        }
    }

    /// Returns the longest length that the original can give a fault.
    fn longest_length(&self, id: &str) -> Option<Duration> {
        Some(self.original.setup.rule_of_injection(id)?.what.durations()?.max())
    }
}
