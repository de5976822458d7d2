//! The shape of a saga's plan, and the properties that it cannot reach.
//!
//! ```text
//!   order ──▶ shipping (pivot)      no step that can be undone precedes another: no reverse order
//!   nothing fails or times out      no compensation
//! ```

use crate::engine::{api::guarantees::UnreachableProperty, events::facts::StepKind};
use std::ops::RangeInclusive;

const REVERSE_ORDER: &str = "saga.reverse_order";

/// The properties that only a compensation exercises.
const OF_COMPENSATIONS: [&str; 5] = [
    REVERSE_ORDER,
    "saga.no_orphan_compensation",
    "saga.no_skipped_compensation",
    "saga.forward_after_pivot",
    "saga.lost_update",
];

/// A bitset of the steps of a plan that are the alternative to their previous step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Alternatives(u32);

impl Alternatives {
    pub(crate) fn insert(&mut self, step: u16) {
        self.0 |= 1_u32.checked_shl(step.into()).unwrap_or(0) & !1;
    }

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(crate) const fn is_empty(&self) -> bool {
        self.0 == 0
    }

    pub(crate) const fn bits(self) -> u32 {
        self.0
    }

    #[inline]
    pub(crate) fn contains(self, step: u16) -> bool {
        self.0.checked_shr(step.into()).is_some_and(|bits| bits & 1 == 1)
    }

    /// Returns whether another step can take this one's place.
    #[inline]
    pub(crate) fn replaces(self, step: u16) -> bool {
        self.contains(step.saturating_add(1))
    }

    /// Returns a step together with those that it replaces and that replace it.
    pub(crate) fn group(self, step: u16) -> RangeInclusive<u16> {
        let first = (0..=step).rfind(|other| !self.contains(*other)).unwrap_or(0);
        let last = (step..=u16::MAX).find(|other| !self.replaces(*other)).unwrap_or(step);
        first..=last
    }
}

/// What a scenario lets its sagas do.
pub(crate) struct SagaOutline {
    /// Each step comes after those that it depends on.
    pub(crate) steps: Vec<StepOutline>,
    /// Whether a step that fails or times out is retried until it succeeds.
    pub(crate) retries_failures: bool,
    /// Whether a fault can make a step time out.
    pub(crate) has_faults: bool,
    /// Whether a cancellation, a time limit or a restart can roll back any saga.
    pub(crate) can_be_aborted: bool,
}

pub(crate) struct StepOutline {
    pub(crate) kind: StepKind,
    /// A bitset of the direct predecessors.
    pub(crate) predecessors: u32,
    pub(crate) can_be_undone: bool,
    /// Whether the settings make it fail at times: by injected refusals, locks or scarce balances.
    pub(crate) is_set_to_fail: bool,
    pub(crate) changes_balance: bool,
}

impl SagaOutline {
    pub(crate) fn unreachable_properties(&self) -> Vec<UnreachableProperty> {
        let mut found = Vec::new();
        if self.retries_failures && !self.can_be_aborted {
            let reason = "forward recovery compensates nothing";
            found.extend(OF_COMPENSATIONS.map(|it| UnreachableProperty::certain(it, reason)));
        } else if !self.has_cause_to_compensate() {
            // A heavy workload can still exhaust the stock, and a slow network can exhaust retries.
            let reason = "no failure or fault causes a compensation";
            found.extend(OF_COMPENSATIONS.map(|it| UnreachableProperty::likely(it, reason)));
        }
        if !self.has_order_to_reverse() {
            let reason = "no step before the pivot depends on one that can be compensated";
            found.push(UnreachableProperty::certain(REVERSE_ORDER, reason));
        }
        if !self.steps.iter().any(|step| step.changes_balance) {
            found.push(UnreachableProperty::certain("saga.balance", "no step changes a balance"));
        }
        found
    }

    fn has_cause_to_compensate(&self) -> bool {
        // A step that fails has no effect to undo, and the steps after it never start.
        let undoes_another = |failing: usize| {
            let mut others = self.indexes().filter(|&other| other != failing);
            others.any(|other| self.steps[other].can_be_undone && !self.depends_on(other, failing))
        };
        self.has_faults
            || self.can_be_aborted
            || self.indexes().any(|it| self.steps[it].is_set_to_fail && undoes_another(it))
    }

    fn has_order_to_reverse(&self) -> bool {
        let precedes_pivot =
            |&it: &usize| matches!(self.steps[it].kind, StepKind::Compensable | StepKind::Kept);
        self.indexes().filter(precedes_pivot).any(|later| {
            self.indexes().any(|it| self.steps[it].can_be_undone && self.depends_on(later, it))
        })
    }

    /// Returns whether `later` depends on `earlier`, directly or through other steps.
    fn depends_on(&self, later: usize, earlier: usize) -> bool {
        let mut ancestors = self.steps[later].predecessors;
        for index in self.indexes().rev() {
            if ancestors >> index & 1 == 1 {
                ancestors |= self.steps[index].predecessors;
            }
        }
        ancestors >> earlier & 1 == 1
    }

    fn indexes(&self) -> std::ops::Range<usize> {
        0..self.steps.len()
    }
}
