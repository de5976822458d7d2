//! Checks whether a change that removes the failure from one seed fixes it.
//!
//! ```text
//!   seeds 1 to N, unchanged ──▶ baseline
//!   seeds 1 to N, changed   ─┬─ one violates the property ──────────────▶ not a fix
//!                            ├─ another property breaks, or work stops ─▶ rejected
//!                            ├─ the baseline hardly fails either ───────▶ unconfirmed
//!                            ├─ a system behaves differently ───────────▶ rejected
//!                            ├─ varied faults or stalled steps fail ────▶ makes it rarer
//!                            ├─ more load or later repeats fail ────────▶ a limit
//!                            ├─ slower work or disks fail ──────────────▶ a limit
//!                            ├─ it is only durations and attempts ──────▶ a limit
//!                            └─ otherwise ──────────────────────────────▶ a fix
//! ```
//!
//! Almost any change moves a rare race out of one seed, so passing seeds are evidence only if the
//! same seeds fail often enough without the change. N grows until they do, within the budget.

mod events;
mod limits;
mod other_faults;
mod partial;
mod serial;
mod side_effects;
mod successes;
mod totals;

pub(super) use self::other_faults::prefer_robust_fixes;
use self::{
    partial::PartialFix,
    serial::SerialRuns,
    side_effects::Answers,
    totals::{Exemptions, Requirements, Totals, compare},
};
use super::{
    Caveat, Change, Evidence, Experiment, Experimenter, Observation, SEARCH_SHARE,
    experimenter::event_limit, rates::FAILURES_MIN,
};
use crate::{base::symbol::Symbol, search::prelude::*};
use std::ops::ControlFlow;

/// The increasing seed counts with which the unchanged scenario is run as a baseline.
const SWEEP_SIZES: [u64; 12] =
    [10, 20, 50, 100, 200, 300, 500, 1_000, 2_000, 5_000, 10_000, 100_000];
/// The number of seeds after which the baseline sweep stops, if it has found enough failures.
const SEEDS_WANTED: u64 = 100;
/// The search ends with this many fixes, or with one once it has spent the percentage below.
const FIXES_WANTED: usize = 5;
const ALTERNATIVES_SHARE: u64 = 50;

/// The result of testing a candidate fix on other seeds and faults.
#[derive(Clone, Debug)]
pub(crate) struct FixValidation {
    pub(crate) status: FixStatus,
    /// A clause that gives the reason for the status, or the cost of a fix. May be empty.
    pub(crate) reason: String,
    pub(crate) evidence: Evidence,
    /// Whether it was rejected because its evidence violates another property instead.
    pub(crate) exposes_other: bool,
    /// Whether a larger budget could change the status.
    pub(crate) needs_budget: bool,
    /// The successful operations of its sweep, relative to the baseline's.
    completed_percent: u64,
    /// The number of runs with varied faults in which the property was not violated.
    pub(crate) varied_runs: u64,
    /// The number of such runs with `--chaos`, and the run that ended them by failing.
    pub(crate) chaos_runs: u64,
    pub(crate) chaos_failure: Option<Evidence>,
    /// The number of passing runs with at least ten times the load.
    pub(crate) load_runs: u64,
    /// Whether it is a limit only because it depends on how long work or an outage takes.
    is_limit_of_time: bool,
}

impl FixValidation {
    fn new(status: FixStatus, reason: impl Into<String>, evidence: Evidence) -> Self {
        Self {
            status,
            reason: reason.into(),
            evidence,
            exposes_other: false,
            needs_budget: false,
            completed_percent: 100,
            varied_runs: 0,
            chaos_runs: 0,
            chaos_failure: None,
            load_runs: 0,
            is_limit_of_time: false,
        }
    }

    /// Whether the change has passed its sweep, varied faults, more load and later repeats.
    pub(super) fn holds_under_load(&self) -> bool {
        self.status == FixStatus::Fixes || self.is_limit_of_time
    }
}

/// The verdict on a candidate fix, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FixStatus {
    Fixes,
    /// It passes the scenario's own workload, but not more load, later repeats or slower work; or it
    /// consists only of durations and attempts.
    Limit,
    Unconfirmed,
    /// It passes the scenario's own faults, but not their variations.
    Rarer,
    OnlyThisSeed,
    Rejected,
}

/// The result of the unchanged scenario on the seeds from 1 to `seeds`.
#[derive(Clone, Debug)]
pub(crate) struct Baseline {
    pub(crate) seeds: u64,
    /// The seeds that violate the property, in order.
    pub(crate) failing: Vec<u64>,
    /// The events of the longest run.
    pub(super) events_max: u64,
}

/// Tests candidate fixes, and keeps what they have in common.
#[derive(Default)]
pub(super) struct Confirmer {
    /// The totals of the unchanged scenario. It is swept when the first candidate needs it.
    unchanged: Totals,
    /// Whether the unchanged scenario keeps failing when its faults are moved, once that is known.
    fails_when_moved: Option<bool>,
    /// The series of each change that holds under load.
    fixes: Vec<Option<String>>,
    /// The handlers in the slice of a system's failure.
    handlers: Vec<Symbol>,
    /// What the unchanged system does, once a candidate needs it.
    serial: Option<SerialRuns>,
    answers: Answers,
    /// The changes that remove many failures but not all. Each removes more than the one before it.
    partial_fixes: Vec<PartialFix>,
}

impl Confirmer {
    pub(super) fn new(handlers: Vec<Symbol>) -> Self {
        Self { handlers, ..Self::default() }
    }

    pub(super) fn baseline(&self) -> Option<Baseline> {
        let Totals { seeds, events_max, .. } = self.unchanged;
        (seeds > 0).then(|| Baseline {
            seeds,
            failing: self.unchanged.failing_seeds.clone(),
            events_max,
        })
    }

    /// Returns the baseline, which it sweeps on the first call.
    pub(super) fn measure_baseline(
        &mut self,
        experimenter: &mut Experimenter<'_>,
    ) -> Option<Baseline> {
        if self.unchanged.seeds == 0 {
            self.unchanged = sweep_baseline(experimenter)?;
        }
        self.baseline()
    }

    pub(super) fn has_fix(&self) -> bool {
        !self.fixes.is_empty()
    }

    /// Whether further fixes are not worth their time.
    pub(super) fn has_enough(&self, experimenter: &Experimenter<'_>) -> bool {
        self.fixes.len() >= FIXES_WANTED
            || self.has_fix() && experimenter.has_spent_percent(ALTERNATIVES_SHARE)
    }

    /// Tests each candidate fix that removes the failure. Skips a candidate if a smaller change to
    /// the same setting is already a confirmed fix.
    pub(super) fn confirm_all(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        candidates: &mut [Experiment],
    ) {
        let seed = experimenter.failing.captured.run.seed;
        for candidate in candidates {
            let series = candidate.change.series.clone();
            if !experimenter.helps(candidate) || series.is_some() && self.fixes.contains(&series) {
                continue;
            }
            experimenter.allow_percent(SEARCH_SHARE);
            let has_enough = self.has_enough(experimenter);
            let confirmation = object_in_this_seed(experimenter, candidate)
                .or_else(|| if has_enough { None } else { self.confirm(experimenter, candidate) })
                .unwrap_or_else(|| FixValidation {
                    needs_budget: experimenter.failing.can_sweep && !has_enough,
                    ..FixValidation::new(
                        FixStatus::Unconfirmed,
                        "other seeds were not checked",
                        candidate.observation.evidence(seed, &[]),
                    )
                });
            if confirmation.holds_under_load() {
                self.fixes.push(series);
            }
            candidate.confirmation = Some(confirmation);
        }
    }

    /// Returns `None` if the budget or an interrupt prevents a verdict.
    fn confirm(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        candidate: &Experiment,
    ) -> Option<FixValidation> {
        self.measure_baseline(experimenter)?;
        let failing = experimenter.failing;
        let change = &candidate.change;
        let plan = failing.plan_with(&change.sets)?;
        let totals = match sweep_changed(experimenter, (change, &plan), &self.unchanged)? {
            ControlFlow::Continue(totals) => totals,
            ControlFlow::Break(objection) => return Some(objection),
        };
        if !self.has_fix() {
            experimenter.allow_percent(100);
        }

        let exemptions = self.exemptions(experimenter, change)?;
        // The printed sweep expects no violation, so the original's expectation requires no seeds.
        let expectation = ("expect".to_owned(), "Holds".to_owned());
        let swept = failing.plan_with(&[&change.sets[..], &[expectation]].concat())?;
        let required = Requirements::of(&swept);
        let mut fix =
            compare(&totals, &self.unchanged, &required, &failing.target.property, exemptions);
        let mut remarks = Vec::new();
        if let Some(Caveat::RaisesLimit(remark) | Caveat::Changes(remark)) = &change.caveat {
            remarks.push(remark.clone());
        }
        if fix.status <= FixStatus::Unconfirmed && failing.is_system() {
            match self.compare_behaviour(experimenter, (change, &plan))? {
                Ok(found) => remarks.extend(found),
                Err(reason) => {
                    return Some(FixValidation::new(FixStatus::Rejected, reason, fix.evidence));
                }
            }
        }

        if fix.status == FixStatus::Fixes {
            self.try_to_refute(experimenter, (change, &plan), &mut fix);
        }
        if fix.status <= FixStatus::Limit {
            remarks.iter().for_each(|remark| fix.add_remark(remark));
        }
        Some(fix)
    }

    fn exemptions(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        change: &Change,
    ) -> Option<Exemptions> {
        let failing = experimenter.failing;
        if !failing.is_system() {
            return Some(Exemptions {
                restores_step: change.restores_step(),
                ..Exemptions::default()
            });
        }
        self.observe_unchanged(experimenter)?;
        Some(Exemptions {
            is_about_symptoms: events::cited_names(&failing)
                .any(|name| self.is_symptom(&failing, name)),
            is_compared_per_handler: change.is_repair && self.serial.as_ref()?.is_complete,
            restores_step: change.restores_step(),
        })
    }

    /// Tests a change that has passed its sweep with other faults, timing and workloads.
    fn try_to_refute(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        changed @ (change, plan): (&Change, &Plan),
        fix: &mut FixValidation,
    ) {
        // A schedule has neither faults, free timing nor a load to vary.
        let is_scheduled = plan.setup.schedule().is_some();
        if is_scheduled {
            side_effects::try_other_holds(experimenter, changed, fix);
        } else {
            self.try_other_faults(experimenter, changed, fix);
            if fix.status == FixStatus::Fixes {
                self.try_stalls(experimenter, changed, fix);
            }
            if fix.status == FixStatus::Fixes {
                self.try_longer_run(experimenter, changed, fix);
            }
            if fix.status == FixStatus::Fixes {
                self.try_harder_workloads(experimenter, changed, fix);
            }
        }

        if matches!(fix.status, FixStatus::Fixes | FixStatus::Unconfirmed)
            && experimenter.remaining() == 0
        {
            fix.status = FixStatus::Unconfirmed;
            fix.needs_budget = true;
            "the swept seeds pass, but its other tests were not finished"
                .clone_into(&mut fix.reason);
        }
        if fix.status == FixStatus::Fixes && !is_scheduled {
            self.try_slower_work(experimenter, changed, fix);
        }
        if fix.status == FixStatus::Fixes && change.is_tuning {
            (fix.status, fix.is_limit_of_time) = (FixStatus::Limit, true);
            fix.add_remark("it only sets durations or attempts, which a longer delay may defeat");
        }
        // Chaos only ranks the fixes, so it may end with the budget.
        if fix.status == FixStatus::Fixes && !is_scheduled {
            experimenter.allow_percent(SEARCH_SHARE);
            self.try_chaos(experimenter, changed, fix);
        }
    }
}

/// Rejects a candidate fix, or marks it unconfirmed, if its run of the failing seed violates
/// another property, completes no operation, skips a scripted fault or has no verdict, or if it only waits.
fn object_in_this_seed(
    experimenter: &Experimenter<'_>,
    Experiment { change, observation: observed, .. }: &Experiment,
) -> Option<FixValidation> {
    let original = &experimenter.original;
    let mut harms = observed.failures.iter().filter(|failure| change.may_cause(failure));
    let broken = harms.find(|failure| !original.violates(&failure.property));
    let unfired = observed.unfired.iter().find(|rule| !original.unfired.contains(rule));
    let (status, reason) = match (broken, unfired) {
        (Some(broken), _) => (FixStatus::Rejected, format!("it violates {}", broken.property)),
        _ if observed.completed == 0 && original.completed > 0 => {
            (FixStatus::Rejected, "no operation succeeds".to_owned())
        }
        _ if matches!(change.caveat, Some(Caveat::Postpones)) => {
            (FixStatus::Rejected, "it only postpones the work".to_owned())
        }
        (None, Some((_, rule))) => {
            (FixStatus::Unconfirmed, format!("the fault `{rule}` no longer fires"))
        }
        _ if observed.is_unknown() => (FixStatus::Unconfirmed, "the verdict is unknown".to_owned()),
        (None, None) => return None,
    };
    let evidence = observed.evidence(experimenter.failing.captured.run.seed, &[]);
    let exposes_other = broken.is_some();
    Some(FixValidation { exposes_other, ..FixValidation::new(status, reason, evidence) })
}

fn sweep_baseline(experimenter: &mut Experimenter<'_>) -> Option<Totals> {
    let failing = experimenter.failing;
    if !failing.can_sweep {
        return None;
    }
    let unspent = experimenter.unspent();
    let mut totals = Totals::default();
    let mut cost_per_seed = experimenter.original.cost;
    for size in SWEEP_SIZES {
        let Some(size) = next_size(size, &totals, unspent, cost_per_seed) else { break };
        let seeds = totals.seeds + 1..=size;
        experimenter.sweep(failing.plan, seeds, u64::MAX, &mut |_, observed| {
            totals.add(&observed, &failing.target.property);
            ControlFlow::Continue(())
        });
        if totals.seeds < size {
            return None;
        }
        cost_per_seed = totals.cost / totals.seeds;
    }
    (totals.seeds > 0).then_some(totals)
}

/// Returns the number of seeds, at most `size`, to which the baseline grows, or `None` if it ends.
fn next_size(size: u64, totals: &Totals, budget: u64, cost_per_seed: u64) -> Option<u64> {
    // Every candidate repeats these seeds, so only a lack of failures justifies a large share.
    let has_failures = totals.failing >= FAILURES_MIN;
    let share = match totals.failing {
        0 => budget / 4,
        // A few more seeds are likely to give enough failures.
        1..FAILURES_MIN => budget / 3,
        _ => budget / 10,
    };
    let affordable = share / cost_per_seed / SWEEP_SIZES[0] * SWEEP_SIZES[0];
    let size = if has_failures { size } else { size.min(affordable) };
    let has_enough = has_failures && totals.seeds >= SEEDS_WANTED;
    (!has_enough && size <= affordable && totals.seeds < size).then_some(size)
}

/// Sweeps a changed scenario over the baseline's seeds, and breaks at the first objection. Returns
/// `None` if the budget or an interrupt ends the sweep.
fn sweep_changed(
    experimenter: &mut Experimenter<'_>,
    (change, plan): (&Change, &Plan),
    baseline: &Totals,
) -> Option<ControlFlow<FixValidation, Totals>> {
    let property = &experimenter.failing.target.property;
    let mut totals = Totals::default();
    let mut objection = None;
    let events_max = event_limit(baseline.events_max);
    experimenter.sweep(plan, 1..=baseline.seeds, events_max, &mut |seed, seen| {
        totals.add(&seen, property);
        objection = object_in_other_seed(change, seed, &seen, property, baseline);
        if objection.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    match objection {
        Some(objection) => Some(ControlFlow::Break(objection)),
        None => (totals.seeds == baseline.seeds).then_some(ControlFlow::Continue(totals)),
    }
}

fn object_in_other_seed(
    change: &Change,
    seed: Seed,
    observed: &Observation,
    property: &str,
    baseline: &Totals,
) -> Option<FixValidation> {
    let mut harms = observed.failures.iter().filter(|failure| change.may_cause(failure));
    let broken = harms.find(|failure| baseline.violating(&failure.property) == 0);
    let (status, reason) = if observed.is_cut_off {
        (FixStatus::Unconfirmed, format!("seed {seed} runs much longer than before"))
    } else if observed.violates(property) {
        (FixStatus::OnlyThisSeed, format!("seed {seed} still fails"))
    } else if let Some(broken) = broken {
        (FixStatus::Rejected, format!("seed {seed} violates {}", broken.property))
    } else if observed.is_unknown() {
        (FixStatus::Unconfirmed, format!("the verdict of seed {seed} is unknown"))
    } else {
        return None;
    };
    let evidence = observed.evidence(seed, &[]);
    let exposes_other = status == FixStatus::Rejected;
    Some(FixValidation { exposes_other, ..FixValidation::new(status, reason, evidence) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_baseline_with_a_few_failures_gets_a_third_of_the_budget() {
        // The budget pays for 1,200 seeds.
        let next = |seeds, failing, size| {
            let mut totals = Totals::default();
            (totals.seeds, totals.failing) = (seeds, failing);
            next_size(size, &totals, 12_000, 10)
        };
        assert_eq!(next(200, 0, 500), Some(300));
        assert_eq!(next(300, 0, 500), None);
        assert_eq!(next(300, 1, 500), Some(400));
        assert_eq!(next(300, FAILURES_MIN - 1, 500), Some(400));
        assert_eq!(next(400, 1, 1_000), None);
        assert_eq!(next(50, FAILURES_MIN, 100), Some(100));
        assert_eq!(next(50, FAILURES_MIN, 200), None);
        assert_eq!(next(SEEDS_WANTED, FAILURES_MIN, 120), None);
    }
}
