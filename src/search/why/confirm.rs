//! Checks on other seeds whether a change that removes the failure from one seed fixes it.
//!
//! ```text
//!   seeds 1 to N, unchanged ──▶ baseline
//!   seeds 1 to N, changed   ─┬─ one violates the property ──────────────▶ not a fix
//!                            ├─ another property breaks, or work stops ─▶ rejected
//!                            ├─ the baseline hardly fails either ───────▶ unconfirmed
//!                            └─ otherwise ──────────────────────────────▶ fixed in all N seeds
//! ```
//!
//! Almost any change moves a rare race out of one seed, so passing seeds are evidence only if the
//! same seeds fail often enough without the change. N grows until they do, within the budget.

use super::{CounterfactualKind, Experiment, Experimenter, Observation, experimenter::event_limit};
use crate::{
    base::{ids::Seed, table::Table},
    checkers::Verdict,
    engine::faults::script::ScriptFallback,
};
use std::ops::ControlFlow;

/// The increasing seed counts with which the unchanged scenario is run as a baseline.
const SWEEP_SIZES: [u64; 12] =
    [10, 20, 50, 100, 200, 300, 500, 1_000, 2_000, 5_000, 10_000, 100_000];
/// The number of seeds after which the baseline sweep stops, if it has found enough failures.
const SEEDS_WANTED: u64 = 100;
/// The number of seeds that must fail in the unchanged scenario to confirm a fix. An ineffective
/// change then passes all seeds by chance with a probability below 1 %.
const FAILURES_MIN: u64 = 5;
/// The percentage of the baseline's successful operations that a fix must still complete, to rule
/// out changes that just block progress. It is low because a real fix, such as synchronous
/// replication, may cost two thirds of the throughput.
const COMPLETED_PERCENT_MIN: u64 = 20;
/// The number of candidate fixes for which budget is reserved when sizing the baseline sweep.
const SWEEPS_RESERVED: usize = 4;

/// The result of testing a candidate fix on other seeds.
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
}

/// The verdict on a candidate fix, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FixStatus {
    Fixes,
    Unconfirmed,
    OnlyThisSeed,
    Rejected,
}

/// The run or seed range that supports the verdict on a candidate fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Evidence {
    Run(Seed),
    /// A sweep of the seeds from 1 to this number.
    Sweep(u64),
}

/// The result of the unchanged scenario on the seeds from 1 to `seeds`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Baseline {
    pub(crate) seeds: u64,
    /// The number of seeds that violate the property.
    pub(crate) failing: u64,
}

/// Totals over the seeds of a sweep.
#[derive(Default)]
struct Totals {
    seeds: u64,
    /// The number of violating seeds by property.
    violations: Table<String, u64>,
    /// The number of seeds in which the target's property holds or is violated.
    exercised: u64,
    completed: u64,
    cost: u64,
    events_min: Option<u64>,
    events_max: u64,
}

impl Totals {
    fn add(&mut self, observation: &Observation) {
        self.seeds += 1;
        for failure in &observation.failures {
            *self.violations.entry_or_default(failure.property.clone()) += 1;
        }
        self.exercised += u64::from(observation.undecided.is_none());
        self.completed += observation.completed;
        self.cost += observation.cost();
        self.events_min = self.events_min.into_iter().chain([observation.events]).min();
        self.events_max = self.events_max.max(observation.events);
    }

    fn violating(&self, property: &str) -> u64 {
        self.violations.get(property).copied().unwrap_or(0)
    }
}

/// Tests on other seeds each candidate fix that removes the failure. Skips a candidate if a smaller
/// change to the same setting is already a confirmed fix.
pub(super) fn confirm_all(
    experimenter: &mut Experimenter<'_>,
    candidates: &mut [Experiment],
) -> Option<Baseline> {
    let mut open: Vec<&mut Experiment> = Vec::new();
    for candidate in candidates.iter_mut().filter(|one| experimenter.helps(one)) {
        candidate.confirmation = object_in_this_seed(experimenter, &candidate.observation);
        if candidate.confirmation.is_none() {
            open.push(candidate);
        }
    }
    let baseline = sweep_baseline(experimenter, open.len());
    let seed = experimenter.failing.captured.run.seed;
    let mut fixed = Vec::new();
    for candidate in open {
        let series = candidate.change.series.clone();
        if series.is_some() && fixed.contains(&series) {
            continue;
        }
        let confirmed = baseline.as_ref().and_then(|(_, it)| confirm(experimenter, candidate, it));
        let confirmation = confirmed.unwrap_or_else(|| FixValidation {
            status: FixStatus::Unconfirmed,
            reason: "other seeds were not checked".to_owned(),
            evidence: Evidence::Run(seed),
            exposes_other: false,
            needs_budget: experimenter.failing.can_sweep,
        });
        fixed.extend((confirmation.status == FixStatus::Fixes).then_some(series));
        candidate.confirmation = Some(confirmation);
    }
    baseline.map(|(baseline, _)| baseline)
}

/// Rejects a candidate fix, or marks it unconfirmed, if its run of the failing seed violates
/// another property, completes no operation or skips a scripted fault. Otherwise returns `None`.
fn object_in_this_seed(
    experimenter: &Experimenter<'_>,
    observed: &Observation,
) -> Option<FixValidation> {
    let original = &experimenter.original;
    let broken = observed.failures.iter().find(|failure| !original.violates(&failure.property));
    let unfired = observed.unfired.iter().find(|rule| !original.unfired.contains(rule));
    let (status, reason) = match (broken, unfired) {
        (Some(broken), _) => (FixStatus::Rejected, format!("it violates {}", broken.property)),
        _ if observed.completed == 0 && original.completed > 0 => {
            (FixStatus::Rejected, "no operation succeeds".to_owned())
        }
        (None, Some(rule)) => {
            (FixStatus::Unconfirmed, format!("the fault `{rule}` no longer fires"))
        }
        (None, None) => return None,
    };
    let evidence = Evidence::Run(experimenter.failing.captured.run.seed);
    Some(FixValidation {
        status,
        reason,
        evidence,
        exposes_other: broken.is_some(),
        needs_budget: false,
    })
}

fn sweep_baseline(
    experimenter: &mut Experimenter<'_>,
    candidates: usize,
) -> Option<(Baseline, Totals)> {
    let failing = experimenter.failing;
    if candidates == 0 || !failing.can_sweep {
        return None;
    }
    let property = &failing.target.property;
    let share = experimenter.remaining() / (1 + candidates.min(SWEEPS_RESERVED) as u64);
    let mut totals = Totals::default();
    let mut cost_per_seed = experimenter.original.cost();
    for size in SWEEP_SIZES {
        let is_enough = totals.seeds >= SEEDS_WANTED && totals.violating(property) >= FAILURES_MIN;
        if is_enough || share < size * cost_per_seed {
            break;
        }
        let seeds = totals.seeds + 1..=size;
        let is_complete = experimenter.sweep(failing.plan, seeds, u64::MAX, &mut |_, observed| {
            totals.add(&observed);
            ControlFlow::Continue(())
        });
        if !is_complete {
            return None;
        }
        cost_per_seed = totals.cost / totals.seeds;
    }
    let baseline = Baseline { seeds: totals.seeds, failing: totals.violating(property) };
    (totals.seeds > 0).then_some((baseline, totals))
}

/// Sweeps a candidate over the baseline's seeds. Returns `None` if the budget or an interrupt
/// prevents that.
fn confirm(
    experimenter: &mut Experimenter<'_>,
    candidate: &Experiment,
    baseline: &Totals,
) -> Option<FixValidation> {
    let failing = experimenter.failing;
    let property = &failing.target.property;
    let cost_max = experimenter.remaining();
    if cost_max == 0 {
        return None;
    }
    let plan = failing.plan_with(&candidate.change.sets)?;
    let (mut totals, mut objection) = (Totals::default(), None);
    let events_max = event_limit(baseline.events_max);
    let is_complete =
        experimenter.sweep(&plan, 1..=baseline.seeds, events_max, &mut |seed, seen| {
            totals.add(&seen);
            objection = object_in_other_seed(seed, &seen, property, baseline);
            let must_stop = objection.is_some() || cost_max < totals.cost;
            if must_stop { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
    let is_swept = is_complete && totals.seeds == baseline.seeds;
    let mut confirmation =
        objection.or_else(|| is_swept.then(|| compare(&totals, baseline, property)))?;
    // Equal event counts suggest one scripted race, where any other timing passes every seed.
    let is_one_run = baseline.events_min == Some(baseline.events_max);
    if confirmation.status == FixStatus::Fixes && is_one_run && candidate.change.series.is_some() {
        confirmation.status = FixStatus::Unconfirmed;
        "the seeds appear to repeat one run, so the bug may remain with other timing"
            .clone_into(&mut confirmation.reason);
    }
    // A shrunk scenario draws nothing, so its seeds cannot tell a fix from a lucky change.
    let is_scripted = failing.plan.setup.script.otherwise == ScriptFallback::Calm;
    let is_setting = candidate.change.kind == CounterfactualKind::Setting;
    if confirmation.status == FixStatus::Fixes && is_one_run && is_scripted && is_setting {
        confirmation.status = FixStatus::Unconfirmed;
        "the run is scripted, so try it with random faults".clone_into(&mut confirmation.reason);
    }
    Some(confirmation)
}

fn object_in_other_seed(
    seed: Seed,
    observed: &Observation,
    property: &str,
    baseline: &Totals,
) -> Option<FixValidation> {
    let broken = observed.failures.iter().find(|one| baseline.violating(&one.property) == 0);
    let (status, reason) = if observed.is_cut_off {
        (FixStatus::Unconfirmed, format!("seed {seed} reaches the event limit"))
    } else if observed.violates(property) {
        (FixStatus::OnlyThisSeed, format!("seed {seed} still fails"))
    } else if let Some(broken) = broken {
        (FixStatus::Rejected, format!("seed {seed} violates {}", broken.property))
    } else if let Some(Verdict::Unknown(_)) = observed.undecided {
        (FixStatus::Unconfirmed, format!("the verdict of seed {seed} is unknown"))
    } else {
        return None;
    };
    let (evidence, exposes_other) = (Evidence::Run(seed), status == FixStatus::Rejected);
    Some(FixValidation { status, reason, evidence, exposes_other, needs_budget: false })
}

/// Decides whether a change under which no seed violates `property` is a real fix, by comparing its
/// totals with those of the unchanged scenario.
fn compare(changed: &Totals, baseline: &Totals, property: &str) -> FixValidation {
    let seeds = changed.seeds;
    let completed = (changed.completed * 100).checked_div(baseline.completed).unwrap_or(100);
    let less_work = format!("only {completed} % as many operations succeed");
    let mut violations = changed.violations.iter();
    let worse = violations.find(|(other, count)| **count > 2 * baseline.violating(other) + 2);
    let (status, reason) = if let Some((other, count)) = worse {
        let before = baseline.violating(other);
        (FixStatus::Rejected, format!("seeds that violate {other} rise from {before} to {count}"))
    } else if completed < COMPLETED_PERCENT_MIN {
        (FixStatus::Rejected, less_work)
    } else if changed.exercised == 0 {
        (FixStatus::Unconfirmed, format!("{property} is no longer exercised"))
    } else if baseline.violating(property) < FAILURES_MIN {
        let reason = format!("{seeds} seeds pass, but too few of them fail without the change");
        (FixStatus::Unconfirmed, reason)
    } else {
        let others: Vec<&str> = changed.violations.keys().map(String::as_str).collect();
        let others = (!others.is_empty()).then(|| format!("still violates {}", others.join(", ")));
        let costs: Vec<String> =
            (completed < 90).then_some(less_work).into_iter().chain(others).collect();
        (FixStatus::Fixes, costs.join("; "))
    };
    let needs_budget = status == FixStatus::Unconfirmed && changed.exercised > 0;
    let (evidence, exposes_other) = (Evidence::Sweep(seeds), worse.is_some());
    FixValidation { status, reason, evidence, exposes_other, needs_budget }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn totals(violations: &[(&str, u64)], completed: u64) -> Totals {
        let mut totals = Totals { seeds: 100, exercised: 100, completed, ..Totals::default() };
        for (property, seeds) in violations {
            totals.violations.insert((*property).to_owned(), *seeds);
        }
        totals
    }

    #[test]
    fn a_fix_keeps_the_work_and_the_other_properties_and_needs_a_failing_baseline() {
        let baseline = totals(&[("p", 40), ("q", 10)], 1_000);
        let status = |changed: &Totals, baseline: &Totals| compare(changed, baseline, "p").status;
        assert_eq!(status(&totals(&[("q", 12)], 800), &baseline), FixStatus::Fixes);
        assert_eq!(status(&totals(&[("q", 60)], 1_000), &baseline), FixStatus::Rejected);
        assert_eq!(status(&totals(&[], 100), &baseline), FixStatus::Rejected);
        let idle = Totals { exercised: 0, ..totals(&[], 1_000) };
        assert_eq!(status(&idle, &baseline), FixStatus::Unconfirmed);
        let rare = totals(&[("p", 2)], 1_000);
        assert_eq!(status(&totals(&[], 1_000), &rare), FixStatus::Unconfirmed);
    }
}
