//! The decisions of a saga, as a pure function of its recorded progress.
//!
//! ```text
//!   progress ──next──▶ calls ──outcomes──▶ progress ● ──next──▶ … ──▶ completed │ compensated
//!
//!   forward:        [reserve] [charge ‖ notify] [ship: pivot] [email]
//!   compensation:    release ◀ refund ◀── a refusal or an unknown outcome before the pivot
//! ```
//!
//! The host records progress before it makes the next calls, so any instance can resume the saga. A
//! call with an unknown outcome may have taken effect, and is compensated too. Compensations, the
//! pivot and all later steps are repeated until their outcome is known.
//!
//! Based on Garcia-Molina & Salem (1987), and on Richardson (2018) for the pivot.

use crate::base::list::List;
use serde::{Deserialize, Serialize};

crate::settings! {
    /// The outcomes of a saga step after which its fallback is called.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
    pub(crate) enum FallbackAfter {
        /// Only a refusal. A timeout is handled as if there were no fallback.
        #[default]
        Refusal,
        /// A refusal, or a timeout once the step has been undone.
        Undo,
        /// A refusal or a timeout, although the step may have taken effect.
        AnyFailure,
    }
}

/// One step of a saga. It refers to its calls by their index in the progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlannedStep {
    pub(crate) call: usize,
    pub(crate) fallback: Option<(usize, FallbackAfter)>,
    /// Steps of one stage run in parallel. Stages never decrease along the plan.
    pub(crate) stage: u16,
    pub(crate) kind: StepRole,
}

/// A step's position relative to the pivot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepRole {
    Compensable,
    Pivot,
    /// Follows the pivot, and is repeated until it succeeds.
    Retriable,
}

/// The recorded outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CallStatus {
    Pending,
    Done,
    Refused,
    Unknown,
    Undone,
}

/// The durable progress of a saga.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    calls: List<CallStatus>,
    is_compensating: bool,
}

/// A call to make: the action with this index, or its compensation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct SagaCall {
    pub(crate) index: usize,
    pub(crate) is_undo: bool,
}

/// The next thing that a saga does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Makes these calls in parallel.
    Calls(List<SagaCall>),
    Completed,
    Compensated,
}

/// The steps of a saga.
#[derive(Clone, Debug, Default)]
pub(crate) struct SagaPlan {
    pub(crate) steps: Vec<PlannedStep>,
    /// Whether each call has a compensation.
    pub(crate) has_undo: Vec<bool>,
}

enum StepState {
    Needs(SagaCall),
    Succeeded,
    Failed,
}

impl PlannedStep {
    fn calls(&self) -> impl Iterator<Item = usize> {
        [self.call].into_iter().chain(self.fallback.map(|(call, _)| call))
    }

    fn state(&self, progress: &Progress) -> StepState {
        let state = |index| match progress.calls[index] {
            CallStatus::Pending => StepState::Needs(SagaCall { index, is_undo: false }),
            CallStatus::Done => StepState::Succeeded,
            CallStatus::Refused | CallStatus::Unknown | CallStatus::Undone => StepState::Failed,
        };
        match (progress.calls[self.call], self.fallback) {
            (CallStatus::Unknown, Some((_, FallbackAfter::Undo))) => {
                StepState::Needs(SagaCall { index: self.call, is_undo: true })
            }
            (CallStatus::Unknown, Some((fallback, FallbackAfter::AnyFailure)))
            | (CallStatus::Refused | CallStatus::Undone, Some((fallback, _))) => state(fallback),
            _ => state(self.call),
        }
    }
}

impl SagaPlan {
    pub(crate) fn start(&self) -> Progress {
        Progress {
            calls: List::filled(CallStatus::Pending, self.has_undo.len()),
            is_compensating: false,
        }
    }

    /// Records the outcome of a call. Returns false if the call must be repeated instead.
    pub(crate) fn record(
        &self,
        progress: &mut Progress,
        call: SagaCall,
        outcome: CallStatus,
    ) -> bool {
        let step = self.steps.iter().find(|step| step.calls().any(|index| index == call.index));
        let step = step.expect("every call belongs to a step");
        let status = progress.calls[call.index];
        if call.is_undo {
            let may_have_effect = matches!(status, CallStatus::Done | CallStatus::Unknown);
            assert!(may_have_effect, "only a call that may have taken effect is undone");
        } else {
            assert_eq!(status, CallStatus::Pending, "a call has one outcome");
        }
        let fallback = step.fallback.filter(|_| call.index == step.call).map(|(_, after)| after);
        let is_final = match outcome {
            CallStatus::Done => true,
            _ if call.is_undo => false,
            CallStatus::Refused => step.kind != StepRole::Retriable || fallback.is_some(),
            _ => {
                step.kind == StepRole::Compensable
                    || fallback.is_some_and(|after| after != FallbackAfter::Refusal)
            }
        };
        if is_final {
            progress.calls[call.index] = if call.is_undo { CallStatus::Undone } else { outcome };
            progress.is_compensating |= matches!(step.state(progress), StepState::Failed);
        }
        is_final
    }

    pub(crate) fn next(&self, progress: &Progress) -> Next {
        let mut stages = self.steps.chunk_by(|one, next| one.stage == next.stage);
        let is_nonempty = |calls: &List<SagaCall>| !calls.is_empty();
        if progress.is_compensating {
            let needs_undo = |&index: &usize| {
                self.has_undo[index]
                    && matches!(progress.calls[index], CallStatus::Done | CallStatus::Unknown)
            };
            let undos = |stage: &[PlannedStep]| {
                let calls = stage.iter().flat_map(PlannedStep::calls).filter(needs_undo);
                calls.map(|index| SagaCall { index, is_undo: true }).collect()
            };
            return stages
                .rev()
                .map(undos)
                .find(is_nonempty)
                .map_or(Next::Compensated, Next::Calls);
        }
        let needed = |step: &PlannedStep| match step.state(progress) {
            StepState::Needs(call) => Some(call),
            StepState::Succeeded | StepState::Failed => None,
        };
        let calls = stages
            .find_map(|stage| Some(stage.iter().filter_map(needed).collect()).filter(is_nonempty));
        calls.map_or(Next::Completed, Next::Calls)
    }
}

#[cfg(test)]
mod tests {
    use super::{CallStatus::*, *};

    /// Runs a saga whose calls return `outcomes` in order, then succeed. Returns the calls made and
    /// the saga's result as text, where `1` is call 1 and `-1` is its compensation.
    fn run(plan: &SagaPlan, outcomes: &[CallStatus]) -> String {
        let mut progress = plan.start();
        let mut outcomes = outcomes.iter();
        let mut log = Vec::new();
        loop {
            let calls = match plan.next(&progress) {
                Next::Calls(calls) => calls,
                end => return format!("{} {end:?}", log.join(" ")),
            };
            for call in calls {
                log.push(format!("{}{}", if call.is_undo { "-" } else { "" }, call.index));
                plan.record(&mut progress, call, outcomes.next().copied().unwrap_or(Done));
            }
        }
    }

    /// Builds a saga plan with two compensable steps, a pivot and a retriable step. The second step
    /// optionally has a fallback call.
    fn plan(fallback: Option<FallbackAfter>) -> SagaPlan {
        let step =
            |call: usize, kind| PlannedStep { call, fallback: None, stage: call as u16, kind };
        let mut steps =
            [StepRole::Compensable, StepRole::Compensable, StepRole::Pivot, StepRole::Retriable]
                .into_iter()
                .enumerate()
                .map(|(call, kind)| step(call, kind))
                .collect::<Vec<_>>();
        steps[1].fallback = fallback.map(|after| (4, after));
        SagaPlan { steps, has_undo: vec![true, true, false, false, true] }
    }

    #[test]
    fn unknown_steps_are_compensated_in_reverse_order_and_refused_ones_are_not() {
        assert_eq!(run(&plan(None), &[Done, Unknown]), "0 1 -1 -0 Compensated");
        assert_eq!(run(&plan(None), &[Done, Refused, Unknown]), "0 1 -0 -0 Compensated");
    }

    #[test]
    fn the_pivot_is_retried_until_it_responds_and_later_steps_until_they_succeed() {
        assert_eq!(run(&plan(None), &[Done, Done, Unknown, Refused]), "0 1 2 2 -1 -0 Compensated");
        assert_eq!(run(&plan(None), &[Done, Done, Done, Refused]), "0 1 2 3 3 Completed");
    }

    #[test]
    fn a_fallback_after_a_timeout_depends_on_its_setting() {
        let timeout = |after| run(&plan(Some(after)), &[Done, Unknown]);
        assert_eq!(timeout(FallbackAfter::Refusal), "0 1 -1 -0 Compensated");
        assert_eq!(timeout(FallbackAfter::Undo), "0 1 -1 4 2 3 Completed");
        assert_eq!(timeout(FallbackAfter::AnyFailure), "0 1 4 2 3 Completed");
    }

    #[test]
    fn a_failed_parallel_step_undoes_its_siblings() {
        let mut parallel = plan(None);
        parallel.steps[1].stage = 0;
        assert_eq!(run(&parallel, &[Refused, Done]), "0 1 -1 Compensated");
    }
}
