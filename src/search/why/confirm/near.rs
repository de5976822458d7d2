//! Tests a change on near runs, if the scenario's own seeds cannot tell a fix from luck.
//!
//! ```text
//!   a rare failure ──shrink──▶ a guard ─┐
//!   the minimal run of a guard ─────────┴─▶ near runs, which fail often ──with the change──▶ a verdict
//! ```
//!
//! Near runs have the faults of one run, and a change can pass them by moving the events that trigger
//! those faults. So a change that removes a trigger must also pass with the faults at fixed times, and
//! another duration is never confirmed here.
//! They judge one property, so the scenario's own seeds still have to show that nothing else breaks.

use super::{
    super::{
        Change, CommandResult, Evidence, Experimenter, Override, Scope, Seeds,
        experimenter::event_limit, rates::FAILURES_MIN,
    },
    FixStatus, FixValidation,
    avoidance::faults_at_their_times,
    totals::Totals,
};
use crate::{
    base::playground_module::not_in_playground,
    scenario::load::edit,
    search::{
        guard::{MINIMAL_SEED, Part},
        near::NearBudget,
        prelude::*,
        shrink::{CapturedRun, Meter, ShrinkContext},
    },
};
use std::{cell::Cell, ops::ControlFlow};

/// The percentages of the budget for shrinking, and for the near runs or the original of one design.
const SHRINK_SHARE: u64 = 30;
const NEAR_SHARE: u64 = 6;
const ORIGINAL_SHARE: u64 = 4;
/// The percentage for each of those two with real servers, whose whole budget is about 100 runs.
const SERVERS_SHARE: u64 = 16;
/// With this many failing runs, a change that removes only nine failures in ten is seldom taken for a fix.
const FAILURES_WANTED: u64 = 50;
const ORIGINAL_SEEDS_MAX: u64 = 100;

/// Shrinks the failing run, and returns the text of its guard with the `--budget` that gives it.
pub(crate) type GuardWriter<'a> = &'a dyn Fn(ShrinkContext<'_>, Meter<'_>) -> Option<(String, u32)>;

/// The result of the unchanged design on the near runs from 1 to `runs`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NearBaseline {
    pub(crate) runs: u64,
    pub(crate) failing: u64,
    /// The budget with which `shrink` writes their guard, or `None` if the scenario is that guard.
    pub(crate) shrink_budget: Option<u32>,
}

/// Near runs that fail often enough to test a change.
pub(super) struct NearRuns {
    /// The scenario, with `--near` applied.
    pub(super) text: String,
    /// The overrides of the faults, which follow those of a change.
    sets: Vec<Override>,
    unchanged: Totals,
    shrink_budget: Option<u32>,
    /// The same runs with times in place of triggers, if those fail often enough too.
    timed: Option<Box<NearRuns>>,
}

/// What a change has shown by passing the near runs.
pub(super) struct NearPass {
    evidence: Evidence,
    /// The reason that this is no evidence of a fix.
    doubt: Option<String>,
    is_exercised: bool,
    /// A fault that follows the first and no longer fires. A repair can remove its trigger too.
    idle_fault: Option<String>,
}

impl NearRuns {
    /// Returns `None` if the run cannot be shrunk, or too few near runs fail within the budget.
    pub(super) fn of(experimenter: &mut Experimenter<'_>, write: GuardWriter<'_>) -> Option<Self> {
        not_in_playground();
        let failing = experimenter.failing;
        let (guard, shrink_budget) = match failing.plan.is_minimal_run() {
            true => (failing.plan.text.clone(), None),
            false => shrink(experimenter, write).map(|(text, budget)| (text, Some(budget)))?,
        };
        let text = edit(&guard, &Part::Near.sets(&[])).ok()?.text;
        let mut near = Self::measure(experimenter, text, Vec::new())?;
        near.shrink_budget = shrink_budget;

        if failing.has_hosts() {
            return Some(near);
        }
        let minimal = failing.load_with(&guard, &[])?;
        let sets = timed_faults(experimenter, &minimal);
        if !sets.is_empty() {
            near.timed = Self::measure(experimenter, near.text.clone(), sets).map(Box::new);
        }
        Some(near)
    }

    fn measure(
        experimenter: &mut Experimenter<'_>,
        text: String,
        sets: Vec<Override>,
    ) -> Option<Self> {
        let failing = experimenter.failing;
        let plan = failing.load_with(&text, &sets)?;
        let property = &failing.target.property;
        let cost_max = share(experimenter, NEAR_SHARE);
        let mut unchanged = Totals::default();
        let seeds = 1..=NearBudget::of(&plan).sample;
        experimenter.sweep(&plan, seeds, u64::MAX, &mut |_, seen| {
            unchanged.add(&seen, property);
            let is_over = unchanged.failing == FAILURES_WANTED || unchanged.cost >= cost_max;
            if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        (unchanged.failing >= FAILURES_MIN).then_some(Self {
            text,
            sets,
            unchanged,
            shrink_budget: None,
            timed: None,
        })
    }

    pub(super) fn baseline(&self) -> NearBaseline {
        let Totals { seeds, failing, .. } = self.unchanged;
        NearBaseline { runs: seeds, failing, shrink_budget: self.shrink_budget }
    }

    /// Gives a change that fails a near run the status `refuted`. Returns `None` if the budget ends first.
    pub(super) fn test(
        &self,
        experimenter: &mut Experimenter<'_>,
        change: &Change,
        refuted: FixStatus,
    ) -> Option<Result<NearPass, FixValidation>> {
        not_in_playground();
        let property = &experimenter.failing.target.property;
        let sets = [sets_of_design(&change.sets), self.sets.clone()].concat();
        let plan = experimenter.failing.load_with(&self.text, &sets)?;
        let mut changed = Totals::default();
        let mut failure = None;
        let events_max = event_limit(self.unchanged.events_max);
        experimenter.sweep(&plan, 1..=self.unchanged.seeds, events_max, &mut |seed, seen| {
            changed.add(&seen, property);
            if seen.failures.is_empty() {
                return ControlFlow::Continue(());
            }
            failure = Some((seed, seen.violates(property)));
            ControlFlow::Break(())
        });

        if let Some((seed, is_violation)) = failure {
            let evidence = self.evidence(Seeds::One(seed), CommandResult::Violated);
            return Some(Err(match is_violation {
                true => {
                    FixValidation::new(refuted, format!("near run {seed} still fails"), evidence)
                }
                false => FixValidation::new(
                    FixStatus::Rejected,
                    format!("near run {seed} panics"),
                    evidence,
                ),
            }));
        }
        if changed.seeds < self.unchanged.seeds {
            return None;
        }
        let pass = self.pass(change, (&plan, &changed), property);
        match &self.timed {
            Some(timed) if pass.idle_fault.is_some() && !change.is_tuning => {
                timed.test(experimenter, change, refuted)
            }
            _ => Some(Ok(pass)),
        }
    }

    fn evidence(&self, seeds: Seeds, result: CommandResult) -> Evidence {
        Evidence { sets: self.sets.clone(), ..evidence(Scope::Near, seeds, result) }
    }

    fn pass(&self, change: &Change, (plan, changed): (&Plan, &Totals), property: &str) -> NearPass {
        let is_exercised = changed.is_exercised(property);
        let mut rules = WrittenRule::all(&plan.setup.rules);
        let idle =
            rules.find(|it| 2 * changed.firing(it.position) < self.unchanged.firing(it.position));
        let idle_fault = idle.as_ref().map(|rule| {
            format!("the fault `{}` of the near runs seldom fires any more", rule.first().id)
        });

        let is_first_fault = idle.is_some_and(|rule| rule.position == 0);
        let doubt = if !is_exercised {
            Some(format!("no near run exercises {property} any more"))
        } else if change.is_tuning {
            Some(
                "it passes the near runs, but another duration may only move the failure"
                    .to_owned(),
            )
        } else if change.series.is_some() || is_first_fault && !change.restores_step() {
            idle_fault.clone()
        } else {
            None
        };
        let is_decided = is_exercised && !changed.has_unknown;
        let result = if is_decided { CommandResult::Holds } else { CommandResult::Inconclusive };
        let evidence = self.evidence(Seeds::UpTo(changed.seeds), result);
        NearPass { evidence, doubt, is_exercised, idle_fault }
    }
}

impl NearPass {
    /// Adds this result to that of the scenario's own seeds.
    pub(super) fn add_to(self, fix: &mut FixValidation) {
        fix.near = Some(self.evidence);
        if fix.status != FixStatus::Fixes {
            return;
        }
        if let Some(doubt) = self.doubt {
            (fix.status, fix.reason) = (FixStatus::Unconfirmed, doubt);
            fix.is_unexercised = !self.is_exercised;
        } else if let Some(remark) = self.idle_fault {
            fix.has_idle_fault = true;
            fix.add_remark(&remark);
        }
    }
}

/// Runs the original of a guard with a change that passes its minimal or near runs, which judge too
/// little to show the change's side effects. If those no longer exercise the property, the original
/// decides, as it does in a sweep of the guard.
pub(super) fn try_original(
    experimenter: &mut Experimenter<'_>,
    change: &Change,
    fix: &mut FixValidation,
) {
    let failing = experimenter.failing;
    let changed = failing.original_with(&sets_of_design(&change.sets));
    let (Some(unchanged), Some(changed)) = (failing.original_with(&[]), changed) else { return };

    let mut totals = Totals::default();
    let mut cost_left = share(experimenter, ORIGINAL_SHARE);
    let mut failure = None;
    experimenter.sweep(&changed, 1..=ORIGINAL_SEEDS_MAX, u64::MAX, &mut |seed, seen| {
        cost_left = cost_left.saturating_sub(seen.cost);
        totals.add(&seen, &failing.target.property);
        let harm = seen.failures.into_iter().find(|failure| {
            failure.property == failing.target.property || change.may_cause(failure)
        });
        failure = harm.map(|harm| (seed, harm.property));
        if failure.is_some() || cost_left == 0 {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    });
    let Some((seed, property)) = failure else {
        let is_decided = totals.seeds > 0 && !totals.has_unknown;
        if fix.is_unexercised && is_decided && totals.is_exercised(&failing.target.property) {
            let seeds = Seeds::UpTo(totals.seeds);
            let evidence = evidence(Scope::Original, seeds, CommandResult::Holds);
            *fix = FixValidation::new(FixStatus::Fixes, "", evidence);
        }
        return;
    };

    let evidence = evidence(Scope::Original, Seeds::One(seed), CommandResult::Violated);
    if property == failing.target.property {
        let reason = format!("seed {seed} of the original still fails");
        *fix = FixValidation::new(FixStatus::Rarer, reason, evidence);
        return;
    }
    let mut is_new = true;
    experimenter.sweep(&unchanged, 1..=seed.0, u64::MAX, &mut |_, seen| {
        is_new &= !seen.violates(&property);
        ControlFlow::Continue(())
    });
    if is_new {
        let reason = format!("seed {seed} of the original violates {property}");
        *fix = FixValidation {
            exposes_other: true,
            ..FixValidation::new(FixStatus::Rejected, reason, evidence)
        };
    }
}

/// Returns the overrides of a change that apply to another scenario of the same design.
pub(crate) fn sets_of_design(sets: &[Override]) -> Vec<Override> {
    let mut sets = Part::Near.shared(sets);
    sets.retain(|(path, _)| !path.starts_with("run.") && !path.starts_with("script"));
    sets
}

fn share(experimenter: &Experimenter<'_>, percent: u64) -> u64 {
    let has_hosts = experimenter.failing.has_hosts();
    experimenter.percent_of_budget(if has_hosts { SERVERS_SHARE } else { percent })
}

fn evidence(scope: Scope, seeds: Seeds, result: CommandResult) -> Evidence {
    Evidence { scope, seeds, sets: Vec::new(), result }
}

/// Returns the overrides that inject each triggered fault at the time at which the minimal run has it.
fn timed_faults(experimenter: &mut Experimenter<'_>, minimal: &Plan) -> Vec<Override> {
    if experimenter.remaining() == 0 {
        return Vec::new();
    }
    let run = CapturedRun::of(minimal, Seed(MINIMAL_SEED), experimenter.failing.catch).run;
    _ = experimenter.charge(experimenter.failing.cost_of(run.counters.events));
    faults_at_their_times(minimal, &run, &|_| true)
}

/// Writes the guard of the failing run, and charges the runs to the budget.
fn shrink(experimenter: &mut Experimenter<'_>, write: GuardWriter<'_>) -> Option<(String, u32)> {
    let failing = experimenter.failing;
    let cost_max = experimenter.percent_of_budget(SHRINK_SHARE).min(experimenter.remaining() / 2);
    if cost_max < experimenter.original.cost {
        return None;
    }
    let cost = Cell::new(0);
    let meter = |events| {
        cost.set(cost.get() + failing.cost_of(events));
        cost.get() < cost_max
    };
    let runs_max = u32::try_from(experimenter.runs_max()).unwrap_or(u32::MAX);
    let context = ShrinkContext { registry: failing.registry, catch: failing.catch, runs_max };
    let guard = write(context, &meter);
    _ = experimenter.charge(cost.get());
    guard
}
