//! Tests a change that passes the scenario's own faults against other ones.
//!
//! ```text
//!   varied faults ──a run fails──▶ makes the failure rarer
//!   a number, where only the scripted timing fails ──▶ unconfirmed
//!   --chaos ──a run fails, but none does with another fix──▶ makes the failure rarer
//! ```
//!
//! Chaos adds kinds of faults that the scenario does not ask about, and under which no design may
//! keep a deadline. It therefore only separates fixes from one another.

use super::{
    super::{
        Change, CounterfactualKind, Evidence, Experiment, Experimenter, FailingRun, Observation,
        Override, Seeds,
        experimenter::event_limit,
        rates::FAILURES_MIN,
        repairs::split_accesses,
        variations::{Variation, variations},
    },
    Confirmer, FixStatus, FixValidation,
    events::occurs,
};
use crate::{engine::faults::script::ScriptFallback, scenario::chaos, search::prelude::*};
use std::ops::ControlFlow;

/// The number of runs with other faults that a fix must pass. Fewer would often miss even a
/// frequent failure.
const RUNS_MIN: u64 = 10;
/// The most that are tried, so that a large budget goes to other candidates too.
const RUNS_MAX: u64 = 5_000;
/// A failure is frequent if one in this many runs has it.
const RUNS_PER_FAILURE_MAX: u64 = 10;
/// The percentages of the budget for one change's runs with varied faults and with chaos. Varied
/// faults get more, because they are likelier to bring the failure back.
pub(super) const VARIED_SHARE: u64 = 15;
const CHAOS_SHARE: u64 = 6;
/// The budget, in runs, that pays for one variation, and for one run with chaos.
const BUDGET_PER_VARIATION: u64 = 20;
const BUDGET_PER_CHAOS_RUN: u64 = 50;
/// The percentage of a system's successful operations that another number must keep.
const COMPLETED_PERCENT_MIN: u64 = 95;
/// The factor by which longer faults may raise the event limit.
const EVENTS_GROWTH_MAX: u64 = 4;

/// Counts passing runs, until one violates the property or they have cost enough. A run without a
/// verdict does not count.
pub(super) struct Trial<'a> {
    property: &'a str,
    cost_left: u64,
    /// The part of `cost_left` that it leaves to later tests, once enough runs have passed.
    reserve: u64,
    pub(super) passed: u64,
    pub(super) failure: Option<Evidence>,
}

impl<'a> Trial<'a> {
    pub(super) fn new(experimenter: &Experimenter<'a>, percent: u64) -> Self {
        let wanted = experimenter.percent_of_budget(percent);
        // Some runs have no verdict, so the minimum is paid for twice.
        let wanted = wanted.max(2 * RUNS_MIN * experimenter.original.cost);
        let cost_left = wanted.min(experimenter.remaining());
        let property = &experimenter.failing.target.property;
        // Once it has passed, it takes at most a third of the rest, because further tests follow.
        let reserve = cost_left.saturating_sub(experimenter.remaining() / 3);
        Self { property, cost_left, reserve, passed: 0, failure: None }
    }

    pub(super) fn add(&mut self, observed: &Observation, evidence: Evidence) -> ControlFlow<()> {
        self.cost_left = self.cost_left.saturating_sub(observed.cost);
        match observed.violates(self.property) {
            _ if observed.is_cut_off || observed.is_unknown() => {}
            true => self.failure = Some(evidence),
            false => self.passed += 1,
        }
        let has_enough = self.passed >= RUNS_MIN && self.cost_left <= self.reserve;
        let is_over = self.failure.is_some() || has_enough || self.cost_left == 0;
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

impl Confirmer<'_> {
    /// Lowers the status of a fix that other faults refute, or that they cannot confirm.
    pub(super) fn try_other_faults(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        (change, plan): (&Change, &Plan),
        fix: &mut FixValidation,
    ) {
        if let Some(doubt) = prevents_work(experimenter, change, fix) {
            (fix.status, fix.reason) = (FixStatus::Unconfirmed, doubt);
            return;
        }
        let Some(changed) = experimenter.capture(plan) else { return };
        if let Some(name) = self.vanished_work(&experimenter.failing, &changed) {
            let doubt =
                format!("{name} no longer occurs, so the check may have nothing to compare");
            (fix.status, fix.reason) = (FixStatus::Unconfirmed, doubt);
            return;
        }
        if let Some(doubt) = aborts_by_chance(&experimenter.failing, change, &changed) {
            (fix.status, fix.reason) = (FixStatus::Unconfirmed, doubt);
            return;
        }
        let entries = changed.entries;
        let moments = entries.iter().map(|entry| entry.at.as_nanos()).collect();
        let varied = variations_for(experimenter, plan, moments);
        let mut trial = Trial::new(experimenter, VARIED_SHARE);
        let has_faults = varied.iter().any(|variation| !variation.sets.is_empty());
        if has_faults {
            experimenter.vary(&change.sets, &varied, self.events_max(), &mut |variation, seen| {
                trial.add(&seen, seen.evidence(variation.seed, &variation.sets))
            });
            fix.varied_runs = trial.passed;
        } else {
            let seeds = varied[0].seed.0..=varied[varied.len() - 1].seed.0;
            experimenter.sweep(plan, seeds, self.events_max(), &mut |seed, seen| {
                trial.add(&seen, seen.evidence(seed, &[]))
            });
        }
        if let Some(evidence) = trial.failure {
            let reason = match evidence.seeds {
                Seeds::One(seed) if !has_faults => format!("seed {seed} still fails"),
                _ => "it still fails with varied faults".to_owned(),
            };
            *fix = FixValidation::new(FixStatus::Rarer, reason, evidence);
        } else if trial.passed < RUNS_MIN {
            (fix.status, fix.needs_budget) = (FixStatus::Unconfirmed, true);
            "too few runs with varied faults were checked".clone_into(&mut fix.reason);
        } else if let Some(doubt) = self.doubt(experimenter, change) {
            (fix.status, fix.reason) = (FixStatus::Unconfirmed, doubt);
        }
    }

    pub(super) fn events_max(&self) -> u64 {
        EVENTS_GROWTH_MAX * event_limit(self.unchanged.events_max)
    }

    /// Returns the reason that passing runs are no evidence for this change, if there is one.
    fn doubt(&mut self, experimenter: &mut Experimenter<'_>, change: &Change) -> Option<String> {
        let events = self.unchanged.events_max;
        let is_uniform = self.unchanged.events_min == Some(events);
        // A shrunk scenario draws nothing, so its seeds cannot tell a fix from a lucky change.
        let is_scripted = experimenter.failing.plan.setup.script.otherwise == ScriptFallback::Calm;
        let is_setting = change.kind == CounterfactualKind::Setting;
        if is_uniform && is_scripted && is_setting && self.near.is_none() {
            return Some(
                "the run is scripted, so ask `why` about the original scenario".to_owned(),
            );
        }
        change.series.as_ref()?;
        let mut moved = variations_for(experimenter, experimenter.failing.plan, Vec::new());
        moved.retain(|variation| variation.is_moved);
        if moved.is_empty() {
            let doubt = format!("all seeds have {events} events, so other timing may still fail");
            return is_uniform.then_some(doubt);
        }
        let events_max = self.events_max();
        let fails = self
            .fails_when_moved
            .get_or_insert_with(|| fails_often(experimenter, &moved, events_max));
        let doubt = "the failure needs the scripted timing, which almost any other value disturbs";
        (!*fails).then(|| doubt.to_owned())
    }

    pub(super) fn try_chaos(
        &self,
        experimenter: &mut Experimenter<'_>,
        (change, plan): (&Change, &Plan),
        fix: &mut FixValidation,
    ) {
        if plan.setup.chaos.is_some() || plan.setup.script.otherwise == ScriptFallback::Calm {
            return;
        }
        let flag: [Override; 1] = [(chaos::FLAG.to_owned(), String::new())];
        let Some(plan) = experimenter.failing.plan_with(&[&change.sets[..], &flag].concat()) else {
            return;
        };
        let mut trial = Trial::new(experimenter, CHAOS_SHARE);
        let seeds = runs_wanted(experimenter, BUDGET_PER_CHAOS_RUN);
        experimenter.sweep(&plan, 1..=seeds, self.events_max(), &mut |seed, seen| {
            trial.add(&seen, seen.evidence(seed, &flag))
        });
        (fix.chaos_runs, fix.chaos_failure) = (trial.passed, trial.failure);
    }
}

/// Doubts an isolation level that aborts a handler whose read and write are separate transactions.
/// That happens only while the write overlaps its rival, and not if the rival commits just before.
fn aborts_by_chance(failing: &FailingRun<'_>, change: &Change, changed: &Run) -> Option<String> {
    change.sets.iter().find(|(path, _)| path.ends_with(".isolation"))?;
    let events = changed.named_events();
    let mut accesses = split_accesses(failing).into_iter();
    let access =
        accesses.find(|it| it.is_in_try || occurs(&events, &format!("{}.failed", it.handler)))?;
    Some(format!(
        "{} reads and writes {} in separate transactions, which no isolation level protects",
        access.handler, access.table
    ))
}

/// Doubts a limit or timeout of a system under which requests fail: they may be the ones that raced.
fn prevents_work(
    experimenter: &Experimenter<'_>,
    change: &Change,
    fix: &FixValidation,
) -> Option<String> {
    let is_number = experimenter.failing.is_system() && change.series.is_some();
    let percent = fix.completed_percent;
    (is_number && percent < COMPLETED_PERCENT_MIN).then(|| {
        format!("{} % fewer operations succeed, so it may just prevent the work", 100 - percent)
    })
}

fn runs_wanted(experimenter: &Experimenter<'_>, budget_per_run: u64) -> u64 {
    (experimenter.runs_max() / budget_per_run).clamp(2 * RUNS_MIN, RUNS_MAX)
}

/// Returns at least `RUNS_MIN` variations, for a plan that may have more nodes than the original.
fn variations_for(
    experimenter: &Experimenter<'_>,
    plan: &Plan,
    moments: Vec<u64>,
) -> Vec<Variation> {
    let count = runs_wanted(experimenter, BUDGET_PER_VARIATION);
    variations(&experimenter.failing.plan.catalog, plan, moments, count)
}

/// Whether the unchanged scenario fails in enough variations, and in a tenth of those that it runs.
fn fails_often(experimenter: &mut Experimenter<'_>, moved: &[Variation], events_max: u64) -> bool {
    let Trial { property, mut cost_left, .. } = Trial::new(experimenter, VARIED_SHARE);
    let mut runs = 0;
    let mut failures = 0;
    experimenter.vary(&[], moved, events_max, &mut |_, seen| {
        runs += 1;
        failures += u64::from(seen.violates(property));
        cost_left = cost_left.saturating_sub(seen.cost);
        let is_over = failures == FAILURES_MIN || cost_left == 0;
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    failures == FAILURES_MIN && runs <= RUNS_PER_FAILURE_MAX * failures
}

/// Demotes each fix that fails under chaos, if another fix passes at least `RUNS_MIN` more runs.
pub(in crate::search::why) fn prefer_robust_fixes(candidates: &mut [Experiment]) {
    let confirmations = candidates.iter_mut().filter_map(|it| it.confirmation.as_mut());
    let fixes: Vec<_> = confirmations.filter(|it| it.status == FixStatus::Fixes).collect();
    let robust = fixes.iter().filter(|it| it.chaos_failure.is_none());
    let robust_runs = robust.map(|it| it.chaos_runs).max().unwrap_or(0);
    for fix in fixes.into_iter().filter(|it| it.chaos_runs + RUNS_MIN <= robust_runs) {
        if let Some(evidence) = fix.chaos_failure.take() {
            *fix = FixValidation::new(FixStatus::Rarer, "it still fails with `--chaos`", evidence);
        }
    }
}
