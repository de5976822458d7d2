//! Builds each saga's timeline: its start, steps, compensations and outcome.
//!
//! ```text
//!   Planned ──▶ DidStep … DidStep ──▶ UndidStep · Tombstoned … ──▶ SagaEnded
//!   start       forward steps         compensation                 end
//! ```
//!
//! The timelines are for charts; the saga checkers track each step in more detail. A step is
//! recorded when it takes effect at the resource, not when the owner of the saga's state learns of
//! it.
//!
//! Limits: an effect that a crash rolls back and that is emitted again counts twice.

use crate::{
    base::table::Set,
    checkers::trackers::prelude::*,
    engine::events::{custom::FactDecoder, facts::SagaOutcome},
    vocabulary::{
        patterns::{PlannedAlternative, UndoRefused},
        saga_outline::Alternatives,
    },
};

/// The effect of a saga step or its compensation at a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StepEffect {
    /// The step took effect.
    Did,
    /// The step's compensation took effect.
    Undid,
    /// The compensation arrived before the step and left a tombstone.
    #[doc(alias = "Tombstoned")]
    Barred,
    /// The service refused the compensation.
    UndoRefused,
}

/// The timeline of one saga.
#[derive(Clone, Debug, Default)]
pub struct SagaTimeline {
    /// The time at which the saga started.
    pub began: Time,
    /// The time of the first compensation, if any.
    pub undoing: Option<Time>,
    /// The step effects, as (time, step index, effect).
    #[doc(alias = "effects")]
    pub deeds: Vec<(Time, u16, StepEffect)>,
    /// The end time and outcome, if the saga ended.
    pub ended: Option<(Time, SagaOutcome)>,
    pub(crate) alternatives: Alternatives,
    /// The direct predecessors of each step, as a bitset.
    pub(crate) predecessors: Table<u16, u32>,
}

impl SagaTimeline {
    /// Returns whether an effect belongs to the saga's way back, rather than to a replacement.
    pub(crate) fn is_backward(&self, step: u16, effect: StepEffect) -> bool {
        let is_completed = matches!(self.ended, Some((_, SagaOutcome::Done)));
        let is_replaced = self.alternatives.replaces(step)
            && (is_completed || self.has(step + 1, StepEffect::Did));
        effect != StepEffect::Did && !is_replaced
    }

    /// Returns the steps that were never compensated because that of a later step was refused.
    pub(crate) fn blocked(&self) -> Vec<u16> {
        let is_left =
            |step: u16| self.has(step, StepEffect::Did) && !self.has(step, StepEffect::Undid);
        let mut behind_refusal = 0_u32;
        let mut blocked = Vec::new();
        for (&step, &predecessors) in self.predecessors.iter().rev().filter(|it| is_left(*it.0)) {
            let is_refused = self.has(step, StepEffect::UndoRefused);
            let is_behind =
                behind_refusal.checked_shr(step.into()).is_some_and(|bits| bits & 1 == 1);
            if is_refused || is_behind {
                behind_refusal |= predecessors;
            }
            blocked.extend((is_behind && !is_refused).then_some(step));
        }
        blocked
    }

    fn has(&self, step: u16, effect: StepEffect) -> bool {
        self.deeds.iter().any(|&(_, own_step, own)| (own_step, own) == (step, effect))
    }
}

/// Returns the timeline of every saga in a run, by saga id.
pub fn sagas(signals: &[Signal]) -> Table<u64, SagaTimeline> {
    let mut sagas: Table<u64, SagaTimeline> = Table::new();
    let mut seen = Set::new();
    let mut decoder = FactDecoder::default();
    for signal in signals {
        let at = signal.at;
        let SignalKind::Stated(_, fact) = signal.what else { continue };
        let (id, step, effect) = match fact {
            Fact::Planned { saga, step, after, .. } => {
                let new = || SagaTimeline { began: at, ..SagaTimeline::default() };
                sagas.or_insert_with(saga, new).predecessors.insert(step, after);
                continue;
            }
            Fact::Own { .. } => {
                let Some(value) = decoder.feed(signal) else { continue };
                if let Some(PlannedAlternative { saga, step }) = value.said.decode()
                    && let Some(saga) = sagas.get_mut(&saga)
                {
                    saga.alternatives.insert(step);
                }
                let Some(UndoRefused { saga, step }) = value.said.decode() else { continue };
                (saga, step, StepEffect::UndoRefused)
            }
            Fact::SagaEnded(saga, end) => {
                if let Some(saga) = sagas.get_mut(&saga) {
                    saga.ended.get_or_insert((at, end));
                }
                continue;
            }
            Fact::DidStep(saga, step) => (saga, step, StepEffect::Did),
            Fact::UndidStep(saga, step) => (saga, step, StepEffect::Undid),
            Fact::Tombstoned(saga, step) => (saga, step, StepEffect::Barred),
            _ => continue,
        };
        let Some(saga) = sagas.get_mut(&id) else { continue };
        if seen.insert((at, id, step, effect)) {
            saga.deeds.push((at, step, effect));
        }
    }
    for saga in sagas.values_mut() {
        let first = saga.deeds.iter().find(|&&(_, step, effect)| saga.is_backward(step, effect));
        let is_in_time = |at: &Time| saga.ended.is_none_or(|(end, _)| *at <= end);
        saga.undoing = first.map(|(at, ..)| *at).filter(is_in_time);
    }
    sagas
}
