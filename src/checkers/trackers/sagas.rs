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

use crate::{base::table::Set, checkers::trackers::prelude::*, engine::events::facts::SagaOutcome};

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
}

/// The timeline of one saga.
#[derive(Clone, Debug)]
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
}

/// Returns the timeline of every saga in a run, by saga id.
pub fn sagas(signals: &[Signal]) -> Table<u64, SagaTimeline> {
    let mut sagas: Table<u64, SagaTimeline> = Table::new();
    let mut seen = Set::new();
    for signal in signals {
        let at = signal.at;
        let SignalKind::Stated(_, fact) = signal.what else { continue };
        let (id, step, effect) = match fact {
            Fact::Planned { saga, .. } => {
                let new = SagaTimeline { began: at, undoing: None, deeds: Vec::new(), ended: None };
                sagas.or_insert_with(saga, || new);
                continue;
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
        if effect != StepEffect::Did && saga.ended.is_none() {
            saga.undoing.get_or_insert(at);
        }
        if seen.insert((at, id, step, effect)) {
            saga.deeds.push((at, step, effect));
        }
    }
    sagas
}
