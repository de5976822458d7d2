//! The budgets of one search, the largest that a scenario allows, and those to suggest next.
//!
//! ```text
//!   operations   the workload's requests        crashes   those of its faults, and two for chaos
//!   retries      the attempts of its clients    firings   one for each node
//! ```
//!
//! Periodic timers have no natural limit. One firing per node lets each of them time out once.

use crate::{
    base::{labels::Labels, text::plural::plural},
    cli::prelude::*,
    engine::{api::unused::NoTimers, untimed::planned::first_operations},
    search::explore::{scope::ScenarioScope, world::clients::retries_of},
};

/// No exploration gets further than this many operations, or this many crashes.
const OPERATIONS_MAX: usize = 100;
const CRASHES_MAX: u16 = 10;

/// Few bugs need a second crash, so the other budgets are suggested this many times as often.
const CRASH_WEIGHT: u32 = 3;

/// The budgets of one search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Round {
    pub(super) operations: u16,
    pub(super) crashes: u16,
    /// `None` for no limit.
    pub(super) firings: Option<u32>,
    /// For each operation.
    pub(super) retries: u16,
}

/// One of the budgets of a [`Round`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Budget {
    Operations,
    Crashes,
    Firings,
    Retries,
}

impl Budget {
    pub(super) const ALL: [Self; 4] =
        [Self::Operations, Self::Crashes, Self::Firings, Self::Retries];
}

impl Round {
    pub(super) const FIRST: Self = Self { operations: 1, crashes: 0, firings: Some(0), retries: 0 };

    /// Returns the largest budgets that a scenario allows.
    pub(super) fn last(plan: &Plan, seed: Seed) -> Self {
        let operations = first_operations(&plan.setup, &plan.catalog, seed, OPERATIONS_MAX).len();
        let has_timers = plan.catalog.timers != Labels::of::<NoTimers>();
        Self {
            operations: operations as u16,
            crashes: ScenarioScope::of(plan).crashes_max.min(CRASHES_MAX),
            firings: Some(if has_timers { plan.catalog.nodes.len() as u32 } else { 0 }),
            retries: if operations == 0 { 0 } else { retries_of(plan) },
        }
    }

    /// Returns how often a budget has been raised since [`Self::FIRST`].
    pub(super) fn level(self, budget: Budget) -> u32 {
        match budget {
            Budget::Operations => self.operations.saturating_sub(1).into(),
            Budget::Crashes => self.crashes.into(),
            Budget::Firings => self.firings.unwrap_or(u32::MAX),
            Budget::Retries => self.retries.into(),
        }
    }

    fn with_level(self, budget: Budget, level: u32) -> Self {
        match budget {
            Budget::Operations => Self { operations: level as u16 + 1, ..self },
            Budget::Crashes => Self { crashes: level as u16, ..self },
            Budget::Firings => Self { firings: Some(level), ..self },
            Budget::Retries => Self { retries: level as u16, ..self },
        }
    }

    /// Raises a budget by one, unless it has reached that of `last`.
    pub(super) fn raised(self, budget: Budget, last: Self) -> Option<Self> {
        let level = self.level(budget);
        (level < last.level(budget)).then(|| self.with_level(budget, level + 1))
    }

    /// Lowers a budget by one, unless it is that of [`Self::FIRST`].
    pub(super) fn lowered(self, budget: Budget) -> Option<Self> {
        Some(self.with_level(budget, self.level(budget).checked_sub(1)?))
    }

    /// Returns whether no budget is smaller than that of `other`.
    pub(super) fn covers(self, other: Self) -> bool {
        Budget::ALL.iter().all(|budget| self.level(*budget) >= other.level(*budget))
    }

    /// Raises the budget that has been raised least. After `last` it raises the firings, which the
    /// scenario does not limit.
    pub(super) fn suggested_after(self, last: Self) -> Option<Self> {
        let weighted_level = |budget: &Budget| match budget {
            Budget::Crashes => CRASH_WEIGHT * self.level(*budget),
            _ => self.level(*budget),
        };
        let open = Budget::ALL.into_iter().filter(|budget| self.raised(*budget, last).is_some());
        if let Some(budget) = open.min_by_key(weighted_level) {
            return self.raised(budget, last);
        }
        let has_timers = last.firings != Some(0);
        let firings = self.firings.filter(|_| has_timers)?.checked_add(1)?;
        Some(Self { firings: Some(firings), ..self })
    }

    /// Lists the budgets that the scenario can use.
    pub(super) fn describe(self, last: Self) -> String {
        let mut parts = Vec::new();
        if last.operations > 0 {
            parts.push(plural(self.operations, "operation"));
        }
        parts.push(describe_crashes(self.crashes));
        let firings = self.firings.filter(|_| last.firings != Some(0));
        parts.extend(firings.map(|firings| plural(firings, "timer firing")));
        if last.retries > 0 {
            parts.push(describe_retries(self.retries));
        }
        parts.join(", ")
    }
}

pub(super) fn describe_crashes(count: u16) -> String {
    if count == 1 { "1 crash".to_owned() } else { format!("{count} crashes") }
}

pub(super) fn describe_retries(count: u16) -> String {
    if count == 1 { "1 retry".to_owned() } else { format!("{count} retries") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_budgets_rise_in_turn_and_only_the_firings_pass_their_limit() {
        let last = Round { operations: 2, crashes: 3, firings: Some(1), retries: 0 };
        let rounds = std::iter::successors(Some(Round::FIRST), |round| round.suggested_after(last));
        let rounds: Vec<_> =
            rounds.take(7).map(|it| (it.operations, it.crashes, it.firings)).collect();
        let expected =
            [(1, 0, 0), (2, 0, 0), (2, 1, 0), (2, 1, 1), (2, 2, 1), (2, 3, 1), (2, 3, 2)];
        assert_eq!(rounds, expected.map(|(operations, crashes, n)| (operations, crashes, Some(n))));
        assert_eq!(Round { firings: None, ..last }.suggested_after(last), None);
    }
}
