//! The deadlines of the obligations of a `LeadsTo` rule.
//!
//! ```text
//!   trigger ──── within ────▶│ due        a response by then: met
//!   faults end ─ within ────▶│            none, and the run has reached it: missed; otherwise open
//! ```
//!
//! With `after_faults`, an obligation has no deadline in a run whose faults never end.

use super::{
    model::{Events, Kind},
    monitor::Obligation,
    objective::Objective,
};
use crate::{
    base::{quantity::Probability, text::plural::plural},
    checkers::{MissedDeadline, UnmetObligations, prelude::*},
};

/// Work that started in this last fraction (1/n) of a run counts as in progress.
pub(crate) const RECENT_DIVISOR: u64 = 10;

/// The advice for a deadline that lies after the end of a run.
pub(crate) const LENGTHEN: &str = "lengthen the run and its quiet tail";

/// The deadlines of one rule in one run or log.
#[derive(Clone, Copy)]
pub(super) struct Deadlines {
    pub(super) within: Option<Duration>,
    /// The earliest time from which `within` counts.
    pub(super) counts_from: Option<Time>,
    end: Time,
    share: Option<Probability>,
}

/// The state of an obligation at the end of the run.
pub(super) enum Status {
    Met,
    Missed { due_at: Time },
    Open,
}

impl Deadlines {
    /// Returns `None` for a kind of rule without obligations.
    pub(super) fn of(kind: Kind, end: Time, faults_end: Option<Time>) -> Option<Self> {
        let Kind::LeadsTo { within, after_faults, share } = kind else { return None };
        let counts_from = if after_faults { faults_end } else { Some(Time::ZERO) };
        Some(Self { within, counts_from, end, share })
    }

    /// Returns the deadline of an obligation, if it lies within the run.
    fn due_at(&self, arose_at: Time) -> Option<Time> {
        let start = self.counts_from?.max(arose_at);
        let due_at = self.within.map_or(Some(self.end), |within| start.checked_add(within))?;
        (due_at <= self.end).then_some(due_at)
    }

    pub(super) fn status(&self, obligation: &Obligation, events: &dyn Events) -> Status {
        let is_late = |response, due_at| self.within.is_some() && due_at < events.time(response);
        match (obligation.response, self.due_at(events.time(obligation.trigger))) {
            (Some(response), Some(due_at)) if is_late(response, due_at) => {
                Status::Missed { due_at }
            }
            (Some(_), _) => Status::Met,
            (None, Some(due_at)) => Status::Missed { due_at },
            (None, None) => Status::Open,
        }
    }

    /// Summarizes obligations that are in the order in which they arose.
    pub(super) fn unmet(
        &self,
        obligations: &[Obligation],
        events: &dyn Events,
    ) -> UnmetObligations {
        let arose_at = |obligation: &Obligation| events.time(obligation.trigger);
        let could_fail = obligations.first().and_then(|it| self.due_at(arose_at(it))).is_some();
        let mut unmet = UnmetObligations {
            could_fail,
            awaits_end_of_faults: self.counts_from.is_none(),
            ..UnmetObligations::default()
        };
        let mut missed_count = 0;
        for obligation in obligations {
            match self.status(obligation, events) {
                Status::Met => {}
                Status::Missed { due_at } => {
                    let missed = MissedDeadline { arose_at: arose_at(obligation), due_at };
                    unmet.missed.get_or_insert([missed; 2])[1] = missed;
                    missed_count += 1;
                }
                Status::Open => {
                    unmet.open += 1;
                    unmet.open_since.get_or_insert(arose_at(obligation));
                }
            }
        }
        let missed = missed_count;
        let open = unmet.open;
        let met = obligations.len() as u64 - missed - open;
        unmet.objective = self.share.map(|share| Objective { share, met, missed, open });
        // Misses that the objective tolerates are no violation.
        unmet.missed = unmet.missed.filter(|_| unmet.objective.is_none_or(Objective::is_violated));
        unmet
    }
}

impl UnmetObligations {
    /// Describes the open obligations of a log in which no deadline of the rule fell due. Any other
    /// log is a window on a system that keeps running, so its last obligations are in progress.
    pub(super) fn undecided_in_log(self) -> Option<String> {
        if let Some(objective) = self.objective.filter(|_| !self.awaits_end_of_faults) {
            return undecided_objective(objective, "check a longer log");
        }
        (self.open > 0 && !self.could_fail && !self.awaits_end_of_faults).then(|| {
            format!(
                "the log ends before the rule's first deadline, with {} unmet: shorten `within`, \
                 or check a longer log",
                plural(self.open, "obligation")
            )
        })
    }

    /// Describes the open obligations of a run that ends at `end`, unless they are work in progress.
    pub(crate) fn undecided(self, end: Time) -> Option<String> {
        let since =
            self.open_since.filter(|_| !self.objective.is_some_and(Objective::is_reached))?;
        if self.awaits_end_of_faults {
            let reason = "`after_faults` counts from the end of faults, which never end: set \
                          `run.quiet_tail`";
            return Some(reason.to_owned());
        }
        if let Some(objective) = self.objective {
            return undecided_objective(
                objective,
                &format!("stop the workload earlier, or {LENGTHEN}"),
            );
        }
        let recent = end.saturating_since(Time::ZERO) / RECENT_DIVISOR;
        (recent <= end.saturating_since(since) || !self.could_fail).then(|| {
            format!(
                "the run ends at {end} with {} unmet and not yet due, the oldest from {}: shorten \
                 `within`, or {LENGTHEN}",
                plural(self.open, "obligation"),
                since.as_seconds_text(3)
            )
        })
    }
}

/// Describes an objective that is not violated, if open obligations decide whether it is reached.
fn undecided_objective(objective: Objective, fix: &str) -> Option<String> {
    (!objective.is_reached()).then(|| {
        format!(
            "obligations that are not yet due decide the verdict ({}): {fix}",
            objective.describe()
        )
    })
}
