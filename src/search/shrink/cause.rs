//! Control runs, which reject a candidate that has the same fingerprint but another cause.
//!
//! ```text
//!   candidate ──without its faults──▶ must pass, if the original run does
//!             ──unlisted timers drawn at random──▶ must still fail
//!             ──with the omitted steps──▶ must have no violation, if the original run has none
//! ```
//!
//! The first control shows that the remaining faults cause the failure; merely keeping one would
//! not. The second is needed because `otherwise: Calm` gives every unlisted timer its minimum. That
//! removes the jitter from elections and retries, and can cause a livelock that no seed has.
//!
//! The third keeps a search from sliding to a failure that an exception to the guarantees permits, which
//! would outlast the repair. For the same reason, no candidate may come under a further exception.
//!
//! Any extra request gives the second control another chance of a race. It therefore cannot keep a
//! request or fault without which the violation has the same events at the same times.
//!
//! A frozen run can itself miss a control: its clients no longer wait for responses, and go to the
//! nodes to which a fault had driven them. The control then applies from the first candidate that
//! meets it, and a fault is kept until then. If no candidate does, the result has no fault.

use super::{SEED, Shrinker, event_limit, judge};
use crate::{
    engine::{
        api::guarantees::Exception,
        faults::script::{DelaySource, InjectionPoint},
        sim::setup::RunSetup,
    },
    search::{block::PanicCatcher, fingerprint::PANIC, prelude::*},
};
use std::sync::Arc;

/// The seeds for rerunning a candidate with random values for its unscripted timers. The original
/// seed is avoided because it would reproduce the original timer values.
const REDRAW_SEEDS: [Seed; 2] = [Seed(u64::MAX), Seed(u64::MAX - 1)];

/// The header comment of a result without faults, if the original run passes without its own.
pub(crate) const FAULTS_REPLACED: &str =
    "The original run needs its faults; this one replays their effect on requests and timing.";

/// The results of the control runs, which check that a shrunk scenario fails for the same reason as
/// the original. A check that does not apply counts as passed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cause {
    /// The candidate scenario also fails when its unscripted timers get random durations.
    survives_jitter: bool,
    /// The candidate scenario stops failing when its faults are removed.
    needs_faults: bool,
    /// The candidate scenario has no violation once its omitted steps are restored.
    needs_omission: bool,
}

impl Cause {
    pub(super) const NONE: Self =
        Self { survives_jitter: false, needs_faults: false, needs_omission: false };

    /// Returns whether `self` passes every check that `other` passes.
    pub(super) fn includes(self, other: Self) -> bool {
        self.survives_jitter >= other.survives_jitter
            && self.needs_faults >= other.needs_faults
            && self.needs_omission >= other.needs_omission
    }
}

/// Facts about the original run that determine which control runs a shrunk scenario needs.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a run")]
pub(super) struct CauseChecks {
    /// The original run may have used randomized timers or backoffs.
    has_jitter: bool,
    /// The original run does not violate the property without its faults.
    pub(super) needs_faults: bool,
    /// A fault rule lost, delayed or duplicated a message. Such faults become script lines.
    has_message_faults: bool,
    /// The original run omits steps, and has no violation with them.
    needs_omission: bool,
    /// The exceptions that void the property in the original scenario.
    pub(super) exceptions: Vec<Exception>,
}

impl CauseChecks {
    pub(super) fn of(plan: &Plan, run: &Run, target: &Fingerprint, catch: &PanicCatcher) -> Self {
        let is_jitter = |decision: &RandomDecision| match decision {
            RandomDecision::Span(key, _) => matches!(key.awaited, DelaySource::Timer(_)),
            RandomDecision::Choice(_, _, value) => *value > CHOICE_MAX,
            _ => false,
        };
        let is_message_fault = |decision: &RandomDecision| match decision {
            RandomDecision::Strike(injection) => injection.place == InjectionPoint::Message,
            _ => false,
        };
        let passes_without_faults = || {
            let setup = RunSetup { rules: Vec::new(), ..RunSetup::clone(&plan.setup) };
            let runner = plan.runner_of(Arc::new(setup));
            !has_property(&judge(plan, runner, run.seed, catch, u64::MAX).0, target)
        };
        let passes_with_all_steps = || {
            let runner = plan.runner_of(with_all_steps(plan));
            judge(plan, runner, run.seed, catch, event_limit(run.counters.events)).0.is_empty()
        };
        Self {
            needs_omission: plan.setup.ablated != 0 && passes_with_all_steps(),
            exceptions: plan.exceptions_in_force(&target.property),
            has_jitter: plan.setup.script.draws_delays() && run.decisions.iter().any(is_jitter),
            needs_faults: !plan.setup.rules.is_empty() && passes_without_faults(),
            has_message_faults: run.decisions.iter().any(is_message_fault),
        }
    }

    /// Returns whether omitted steps explain the failure, although an exception permits a similar one.
    pub(super) fn may_slide_to_exception(&self) -> bool {
        self.needs_omission && self.exceptions.iter().any(|it| !it.faults.is_empty())
    }

    /// Returns whether a candidate's settings, such as fewer nodes, permit the violation in a new way.
    pub(super) fn has_new_exception(&self, plan: &Plan, target: &Fingerprint) -> bool {
        let is_known = |new: &Exception| self.exceptions.iter().any(|known| known.why == new.why);
        !plan.exceptions_in_force(&target.property).iter().all(is_known)
    }
}

fn with_all_steps(plan: &Plan) -> Arc<RunSetup> {
    Arc::new(RunSetup { ablated: 0, ..RunSetup::clone(&plan.setup) })
}

/// Random choices up to this value are taken to select an alternative; larger ones are taken to be
/// durations in nanoseconds.
const CHOICE_MAX: u64 = 15;

pub(super) fn has_property(found: &[Fingerprint], target: &Fingerprint) -> bool {
    found.iter().any(|fingerprint| fingerprint.property == target.property)
}

impl Shrinker<'_> {
    /// Removes whole categories of scripted decisions and faults, preferring results that fail only
    /// because of their remaining faults.
    pub(super) fn remove_classes_keeping_cause(&mut self) {
        self.required.needs_faults = true;
        self.remove_classes();
        if !self.cause.needs_faults {
            self.required = self.cause;
            self.remove_classes();
        }
    }

    /// Removes the faults of a result that also fails without them, since they would suggest a
    /// cause that it does not have. Returns whether it has lost all of them.
    pub(super) fn remove_unneeded_faults(&mut self, original_duration: Duration) -> bool {
        if !self.checks.needs_faults || self.cause.needs_faults || self.must_stop() {
            return false;
        }
        self.checks.needs_faults = false;
        self.tried = Table::new();
        self.prolong_for_liveness(original_duration);
        self.search(original_duration);
        self.best.faults.is_empty() && !self.has_message_fault(&self.best)
    }

    /// Returns whether the original failure requires a fault but `draft` injects none.
    pub(super) fn lacks_needed_fault(&self, draft: &Draft) -> bool {
        self.checks.needs_faults && draft.faults.is_empty() && !self.has_message_fault(draft)
    }

    fn has_message_fault(&self, draft: &Draft) -> bool {
        let is_fault = |message| self.bounds.is_message_fault(message);
        self.checks.has_message_faults && draft.script.messages.iter().any(is_fault)
    }

    /// Reruns a failing candidate scenario with random timers and without faults, to check that it
    /// fails for the same reason as the original.
    pub(super) fn cause_of(&mut self, draft: &Draft, plan: &Plan) -> Cause {
        let survives_jitter = !self.checks.has_jitter || self.fails_with_drawn_timers(plan);
        let needs_omission = !self.checks.needs_omission || self.passes_with_all_steps(plan);
        if self.required.survives_jitter && !survives_jitter {
            return Cause { needs_omission, ..Cause::NONE };
        }
        let needs_faults = !self.checks.needs_faults || self.passes_without_faults(draft);
        Cause { survives_jitter, needs_faults, needs_omission }
    }

    /// Removes the requests and faults that only the control with random timers needs. Returns
    /// whether there were any.
    pub(super) fn remove_unrelated(&mut self) -> bool {
        if !self.checks.has_jitter || !self.required.survives_jitter {
            return false;
        }
        let has_removed = self.minimize(
            |draft| draft.operations.len(),
            |shrinker, range| {
                let candidate = shrinker.without_operations(|index| range.contains(&index));
                shrinker.adopt_if_same_violation(candidate)
            },
        ) | self.minimize(
            |draft| draft.faults.len(),
            |shrinker, range| {
                let mut candidate = shrinker.best.clone();
                candidate.faults.drain(range);
                shrinker.adopt_if_same_violation(candidate)
            },
        );
        // The control would now reject every candidate. A safety violation is no livelock, so the
        // search can continue without it.
        if has_removed && !self.is_liveness && self.target.property != PANIC {
            self.checks.has_jitter = false;
            self.tried = Table::new();
        }
        has_removed
    }

    fn adopt_if_same_violation(&mut self, candidate: Draft) -> bool {
        let cause = self.evaluate(&candidate);
        if cause.is_none_or(|cause| self.required.needs_omission && !cause.needs_omission) {
            return false;
        }
        self.runs += 2;
        let needs_faults = self.checks.needs_faults && self.required.needs_faults;
        let is_same = self.violating_events(&candidate) == self.violating_events(&self.best)
            && (!needs_faults || self.passes_without_faults(&candidate));
        if is_same {
            self.best = candidate;
        }
        is_same
    }

    /// Returns the times and nodes of the events that the violation cites, or of a panic.
    fn violating_events(&self, draft: &Draft) -> Vec<(Time, Option<NodeId>)> {
        let run = self.record(draft).run;
        let result = run.judgements.iter().find(|result| result.property == self.target.property);
        match result.map(|result| &result.verdict) {
            Some(Verdict::Violated(witness)) if !witness.citations.is_empty() => {
                witness.citations.iter().map(|cited| (cited.at, cited.node)).collect()
            }
            _ => run.entries.last().map(|entry| (entry.at, None)).into_iter().collect(),
        }
    }

    fn fails_with_drawn_timers(&mut self, plan: &Plan) -> bool {
        let mut setup = RunSetup::clone(&plan.setup);
        setup.script.mode.draws_delays = true;
        let setup = Arc::new(setup);
        let target = self.target;
        REDRAW_SEEDS.into_iter().all(|seed| self.control(plan, &setup, seed).contains(target))
    }

    fn passes_without_faults(&mut self, draft: &Draft) -> bool {
        let mut fault_free = draft.clone();
        fault_free.faults.clear();
        if self.checks.has_message_faults {
            fault_free.script.messages.retain(|message| !self.bounds.is_message_fault(message));
        }
        let Some(plan) = self.plan(&fault_free) else { return false };
        !has_property(&self.control(&plan, &plan.setup, SEED), self.target)
    }

    fn passes_with_all_steps(&mut self, plan: &Plan) -> bool {
        self.control(plan, &with_all_steps(plan), SEED).is_empty()
    }

    pub(super) fn control(
        &mut self,
        plan: &Plan,
        setup: &Arc<RunSetup>,
        seed: Seed,
    ) -> Vec<Fingerprint> {
        self.runs += 1;
        let events_max = self.events_max.unwrap_or(u64::MAX);
        let runner = plan.runner_of(setup.clone());
        let (failures, events) = judge(plan, runner, seed, self.context.catch, events_max);
        self.charge(events);
        failures
    }
}
