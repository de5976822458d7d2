//! The budgets that an exploration tries in turn, up to what its scenario allows.
//!
//! ```text
//!   operations   1 ─ 2 ─ 2 ─ 2 ─ 3 …      the workload's requests
//!   crashes      0 ─ 0 ─ 1 ─ 1 ─ 1 …      the crashes of the scenario's faults
//!   firings      0 ─ 0 ─ 0 ─ 1 ─ 1 …      one for each node
//! ```
//!
//! Each step multiplies the states, so all earlier rounds together cost less than the last. Periodic
//! timers have no natural limit. One firing per node lets each of them time out once.

use crate::{
    base::{labels::Labels, quantity::Probability, text::plural::plural},
    cli::prelude::*,
    engine::{
        api::unused::NoTimers,
        faults::{FaultAction, FaultCondition, FaultRule},
        untimed::planned::first_operations,
    },
};

/// No exploration gets further than this many operations.
const OPERATIONS_MAX: usize = 100;

/// Few bugs need a second crash, so the other budgets rise this many times as often.
const CRASH_WEIGHT: u32 = 3;

/// The budgets of one round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Round {
    pub(super) operations: u16,
    pub(super) crashes: u16,
    /// `None` for no limit.
    pub(super) firings: Option<u32>,
}

impl Round {
    pub(super) const FIRST: Self = Self { operations: 1, crashes: 0, firings: Some(0) };

    /// Returns the largest budgets that a scenario allows.
    pub(super) fn last(plan: &Plan, seed: Seed) -> Self {
        let operations = first_operations(&plan.setup, &plan.catalog, seed, OPERATIONS_MAX);
        let crashes = plan.setup.rules.iter().map(crashes_of).fold(0, u16::saturating_add);
        let has_timers = plan.catalog.timers != Labels::of::<NoTimers>();
        let firings = if has_timers { plan.catalog.nodes.len() as u32 } else { 0 };
        Self { operations: operations.len() as u16, crashes, firings: Some(firings) }
    }

    /// Raises the budget that has been raised least, or returns `None` if all have reached `last`.
    pub(super) fn next(self, last: Self) -> Option<Self> {
        let mut candidates = Vec::new();
        if self.operations < last.operations {
            let raised = Self { operations: self.operations + 1, ..self };
            candidates.push((u32::from(self.operations - 1), raised));
        }
        if self.crashes < last.crashes {
            let raised = Self { crashes: self.crashes + 1, ..self };
            candidates.push((CRASH_WEIGHT * u32::from(self.crashes), raised));
        }
        if let Some(firings) = self.firings.filter(|_| self.firings < last.firings) {
            candidates.push((firings, Self { firings: Some(firings + 1), ..self }));
        }
        candidates.into_iter().min_by_key(|(level, _)| *level).map(|(_, round)| round)
    }

    /// Like [`Self::next`], and after `last` raises the firings, which the scenario does not limit.
    pub(super) fn suggested_after(self, last: Self) -> Option<Self> {
        let has_timers = last.firings != Some(0);
        let firings = self.firings.filter(|_| has_timers).and_then(|it| it.checked_add(1));
        self.next(last).or(firings.map(|firings| Self { firings: Some(firings), ..self }))
    }

    /// Lists the budgets that the scenario can use.
    pub(super) fn describe(self, last: Self) -> String {
        let mut parts = Vec::new();
        if last.operations > 0 {
            parts.push(plural(self.operations, "operation"));
        }
        parts.push(match self.crashes {
            1 => "1 crash".to_owned(),
            crashes => format!("{crashes} crashes"),
        });
        let firings = self.firings.filter(|_| last.firings != Some(0));
        parts.extend(firings.map(|firings| plural(firings, "timer firing")));
        parts.join(", ")
    }
}

/// Returns the most crashes that a fault rule can cause in one run.
fn crashes_of(rule: &FaultRule) -> u16 {
    if !matches!(rule.what, FaultAction::Crash { .. } | FaultAction::FailForce { .. }) {
        return 0;
    }
    match rule.when {
        FaultCondition::Times { count: (_, max), .. } => max,
        _ if rule.when.is_random() => u16::MAX,
        _ => 1,
    }
}

/// Returns whether a message of the scenario can arrive twice.
pub(super) fn may_duplicate(plan: &Plan) -> bool {
    let setup = &plan.setup;
    let mut links = std::iter::once(&setup.link).chain(setup.links.iter().map(|(_, link)| link));
    links.any(|link| link.duplication != Probability::NEVER || link.replay != Probability::NEVER)
        || setup.rules.iter().any(|rule| matches!(rule.what, FaultAction::Duplicate(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budgets_rise_in_turn_and_each_stops_at_its_limit() {
        let last = Round { operations: 2, crashes: 3, firings: Some(1) };
        let rounds = std::iter::successors(Some(Round::FIRST), |round| round.next(last));
        let rounds: Vec<_> = rounds.map(|it| (it.operations, it.crashes, it.firings)).collect();
        let expected = [(1, 0, 0), (2, 0, 0), (2, 1, 0), (2, 1, 1), (2, 2, 1), (2, 3, 1)];
        assert_eq!(rounds, expected.map(|(operations, crashes, n)| (operations, crashes, Some(n))));
        assert_eq!(last.suggested_after(last), Some(Round { firings: Some(2), ..last }));
        let unlimited = Round { firings: None, ..last };
        assert_eq!(unlimited.suggested_after(last), None);
    }
}
