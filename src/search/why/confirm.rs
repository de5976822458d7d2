//! Checks whether a change that removes the failure from one seed fixes it.
//!
//! ```text
//!   seeds 1 to N, unchanged ──▶ baseline
//!   seeds 1 to N, changed   ─┬─ one violates the property ──────────────▶ not a fix
//!                            ├─ another property breaks, or work stops ─▶ rejected
//!                            ├─ a near run fails, if they are used ─────▶ not a fix
//!            `exceptions`    ├─ it restores the property's safeguard ───▶ a fix
//!            `avoidance`     ├─ it avoids the faults or the work ───────▶ rejected
//!            `exceptions`    ├─ the failure's own exception remains ────▶ a mitigation
//!                            ├─ neither baseline fails often enough ────▶ unconfirmed
//!                            ├─ a system behaves differently ───────────▶ rejected
//!                            ├─ varied faults or stalled steps fail ────▶ makes it rarer
//!                            ├─ more load or later repeats fail ────────▶ a limit
//!                            ├─ slower work or disks fail ──────────────▶ a limit
//!                            ├─ it is only durations and attempts ──────▶ a limit
//!                            └─ otherwise ──────────────────────────────▶ a fix
//! ```
//!
//! Almost any change moves a rare race out of one seed, so passing seeds are evidence only if the
//! same seeds fail often enough without the change. N grows until they do, within the budget. If they
//! will not, near runs provide the failures.

mod avoidance;
mod events;
mod exceptions;
mod limits;
mod near;
mod other_faults;
mod partial;
mod serial;
mod side_effects;
mod successes;
mod totals;

pub(crate) use self::near::{GuardWriter, NearBaseline, sets_of_design};
pub(super) use self::{avoidance::keep_triggered_faults, other_faults::prefer_robust_fixes};
use self::{
    near::{NearPass, NearRuns},
    partial::PartialFix,
    serial::SerialRuns,
    side_effects::Answers,
    totals::{Exemptions, Requirements, Totals, compare},
};
use super::{
    Caveat, Change, Evidence, Experiment, Experimenter, Involved, Observation, SEARCH_SHARE,
    experimenter::event_limit, rates::FAILURES_MIN,
};
use crate::{
    base::symbol::Symbol,
    engine::{api::guarantees::Exception, faults::script::ScriptFallback},
    search::prelude::*,
};
use std::ops::ControlFlow;

/// The increasing seed counts with which the unchanged scenario is run as a baseline.
const SWEEP_SIZES: [u64; 12] =
    [10, 20, 50, 100, 200, 300, 500, 1_000, 2_000, 5_000, 10_000, 100_000];
/// The number of seeds after which the baseline sweep stops, if it has found enough failures.
const SEEDS_WANTED: u64 = 100;
/// The percentage of the budget after which a baseline that will not fail often enough gives way to
/// near runs, and the percentage for the seeds that a candidate then repeats.
const HOPELESS_SHARE: u64 = 8;
const SAMPLE_SHARE: u64 = 4;
/// The search ends with this many fixes, or with one once it has spent the percentage below.
const FIXES_WANTED: usize = 5;
const ALTERNATIVES_SHARE: u64 = 50;

/// The result of testing a candidate fix on other seeds and faults.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the results of independent tests")]
pub(crate) struct FixValidation {
    pub(crate) status: FixStatus,
    /// A clause that gives the reason for the status, or the cost of a fix. May be empty.
    pub(crate) reason: String,
    pub(crate) evidence: Evidence,
    /// Whether it was rejected because its evidence violates another property instead.
    pub(crate) exposes_other: bool,
    /// Whether a larger budget could change the status.
    pub(crate) needs_budget: bool,
    /// Whether it is unconfirmed only because no run has exercised the property.
    is_unexercised: bool,
    /// The successful operations of its sweep, relative to the baseline's.
    completed_percent: u64,
    /// The number of runs with varied faults in which the property was not violated.
    pub(crate) varied_runs: u64,
    /// The number of such runs with `--chaos`, and the run that ended them by failing.
    pub(crate) chaos_runs: u64,
    pub(crate) chaos_failure: Option<Evidence>,
    /// The number of passing runs with at least ten times the load.
    pub(crate) load_runs: u64,
    /// The sweep of near runs that it has passed.
    pub(crate) near: Option<Evidence>,
    /// Whether a fault of those runs seldom fires with it.
    pub(super) has_idle_fault: bool,
    /// The exceptions to the protocol's guarantees that still void the property.
    pub(crate) exceptions: Vec<Exception>,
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
            is_unexercised: false,
            completed_percent: 100,
            varied_runs: 0,
            chaos_runs: 0,
            chaos_failure: None,
            load_runs: 0,
            near: None,
            has_idle_fault: false,
            exceptions: Vec::new(),
            is_limit_of_time: false,
        }
    }

    /// Makes a restored step a fix. The protocol's design vouches for it where the seeds cannot.
    fn accept_safeguard(&mut self) {
        if self.status == FixStatus::Unconfirmed {
            "the protocol needs this step for the property".clone_into(&mut self.reason);
            if self.is_unexercised {
                self.reason += ", which these seeds no longer exercise";
            }
        }
        (self.status, self.needs_budget) = (FixStatus::Fixes, false);
    }

    /// Withdraws a fix if the budget has ended, because a test that could not run has objected to nothing.
    fn doubt_unfinished(&mut self, experimenter: &Experimenter<'_>) {
        let is_open = matches!(self.status, FixStatus::Fixes | FixStatus::Unconfirmed);
        if is_open && experimenter.remaining() == 0 {
            (self.status, self.needs_budget) = (FixStatus::Unconfirmed, true);
            "the swept seeds pass, but its other tests were not finished"
                .clone_into(&mut self.reason);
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
    /// It passes the swept seeds, but the protocol does not guarantee the property with it either.
    Mitigation,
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

impl Baseline {
    /// Whether too few seeds fail to tell a fix from chance.
    pub(crate) fn is_rare(&self) -> bool {
        (self.failing.len() as u64) < FAILURES_MIN
    }
}

/// Tests candidate fixes, and keeps what they have in common.
#[derive(Default)]
pub(super) struct Confirmer<'a> {
    /// The totals of the unchanged scenario. It is swept when the first candidate needs it.
    unchanged: Totals,
    /// The totals of its first seeds, which are all that a candidate repeats beside near runs.
    sample: Totals,
    /// It is taken when the first candidate is tested.
    write_guard: Option<GuardWriter<'a>>,
    near: Option<NearRuns>,
    /// Whether the unchanged scenario keeps failing when its faults are moved, once that is known.
    fails_when_moved: Option<bool>,
    /// The series of each change that holds under load.
    fixes: Vec<Option<String>>,
    /// The handlers in the slice of a system's failure.
    handlers: Vec<Symbol>,
    /// The exceptions that explain the failure.
    own_exceptions: Vec<Exception>,
    /// The positions of the written faults that the failure needs.
    needed_faults: Vec<usize>,
    /// The unchanged design without faults, once a candidate needs it.
    fault_free: Option<Observation>,
    /// What the unchanged system does, once a candidate needs it.
    serial: Option<SerialRuns>,
    answers: Answers,
    /// The changes that remove many failures but not all. Each removes more than the one before it.
    partial_fixes: Vec<PartialFix>,
}

impl<'a> Confirmer<'a> {
    pub(super) fn new(
        Involved { handlers, exceptions, .. }: Involved,
        needed_faults: Vec<usize>,
        write_guard: Option<GuardWriter<'a>>,
    ) -> Self {
        Self { write_guard, handlers, own_exceptions: exceptions, needed_faults, ..Self::default() }
    }

    pub(super) fn near_baseline(&self) -> Option<NearBaseline> {
        self.near.as_ref().map(NearRuns::baseline)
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
            self.grow_baseline(experimenter, u64::MAX);
        }
        self.baseline()
    }

    /// Sweeps further seeds of the unchanged scenario. Once they have cost `patience`, it goes on only
    /// if enough of them are likely to fail.
    fn grow_baseline(&mut self, experimenter: &mut Experimenter<'_>, patience: u64) {
        let failing = experimenter.failing;
        let unspent = experimenter.unspent();
        let swept = self.unchanged.seeds;
        for size in SWEEP_SIZES.into_iter().filter(|size| failing.can_sweep && *size > swept) {
            let mut totals = self.unchanged.clone();
            let cost_per_seed =
                totals.cost.checked_div(totals.seeds).unwrap_or(experimenter.original.cost);
            let Some(size) = next_size(size, &totals, unspent, cost_per_seed) else { return };
            if totals.cost >= patience && is_hopeless(&totals, unspent) {
                return;
            }
            experimenter.sweep(failing.plan, totals.seeds + 1..=size, u64::MAX, &mut |_, seen| {
                totals.add(&seen, &failing.target.property);
                ControlFlow::Continue(())
            });
            if totals.seeds < size {
                return;
            }
            let is_cheap = totals.cost <= experimenter.percent_of_budget(SAMPLE_SHARE);
            if self.sample.seeds == 0 || is_cheap && size <= SEEDS_WANTED {
                self.sample = totals.clone();
            }
            self.unchanged = totals;
        }
    }

    /// Returns whether near runs are to judge a change whose run has lost all its work, or a fault.
    fn leaves_to_near_runs(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        observed: &Observation,
    ) -> bool {
        let has_lost_work = observed.completed == 0 && experimenter.original.completed > 0;
        if !has_lost_work && observed.unfired.is_empty() {
            return false;
        }
        let is_rare = self.is_rare(experimenter);
        is_rare || self.near.is_some() && experimenter.failing.plan.is_minimal_run()
    }

    /// Returns whether near runs take the place of the baseline.
    fn is_rare(&mut self, experimenter: &mut Experimenter<'_>) -> bool {
        self.prepare_near_runs(experimenter);
        self.near.is_some() && self.unchanged.failing < FAILURES_MIN
    }

    /// On the first call, prepares near runs if the failure is rare or is a guard's minimal run.
    fn prepare_near_runs(&mut self, experimenter: &mut Experimenter<'_>) {
        let plan = experimenter.failing.plan;
        let Some(write_guard) = self.write_guard.take().filter(|_| !plan.is_near()) else { return };
        if self.unchanged.seeds == 0 {
            self.grow_baseline(experimenter, experimenter.percent_of_budget(HOPELESS_SHARE));
        }
        let Some(baseline) = self.baseline() else { return };
        if baseline.is_rare() || plan.is_minimal_run() {
            self.near = NearRuns::of(experimenter, write_guard);
        }
        if baseline.is_rare() && self.near.is_none() {
            self.grow_baseline(experimenter, u64::MAX);
        }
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
            let has_near_runs = self.leaves_to_near_runs(experimenter, &candidate.observation);
            let confirmation = self
                .object_in_this_seed(experimenter, candidate, has_near_runs)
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

    /// Rejects a candidate fix, or marks it unconfirmed, if its run of the failing seed violates
    /// another property, completes no operation, skips a scripted fault or has no verdict, or if it only waits.
    ///
    /// A rare failure and a minimal run have their faults at the worst moment, where a correct design may
    /// lose the work or lack the trigger. With `has_near_runs`, those runs decide instead.
    fn object_in_this_seed(
        &self,
        experimenter: &Experimenter<'_>,
        Experiment { change, observation: observed, .. }: &Experiment,
        has_near_runs: bool,
    ) -> Option<FixValidation> {
        let original = &experimenter.original;
        let mut harms = observed.failures.iter().filter(|failure| change.may_cause(failure));
        let broken = harms.find(|failure| !original.violates(&failure.property));
        let unfired = observed.unfired.iter().find(|rule| !original.unfired.contains(rule));
        let failing = &experimenter.failing;
        let may_lack_fault = has_near_runs && failing.plan.is_minimal_run();
        let unfired =
            unfired.filter(|_| !may_lack_fault && !self.restores_safeguard(failing, change));
        // A restored step may rightly refuse all the work that the omission let through.
        let may_lose_work = has_near_runs || change.restores_step();
        let (status, reason) = match (broken, unfired) {
            (Some(broken), _) => (FixStatus::Rejected, format!("it violates {}", broken.property)),
            _ if observed.completed == 0 && original.completed > 0 && !may_lose_work => {
                (FixStatus::Rejected, "no operation succeeds".to_owned())
            }
            _ if matches!(change.caveat, Some(Caveat::Postpones)) => {
                (FixStatus::Rejected, "it only postpones the work".to_owned())
            }
            (None, Some((position, rule))) => {
                let is_needed = self.needed_faults.contains(position);
                let status = if is_needed { FixStatus::Rejected } else { FixStatus::Unconfirmed };
                (status, format!("the fault `{rule}` no longer fires"))
            }
            _ if observed.is_unknown() => {
                (FixStatus::Unconfirmed, "the verdict is unknown".to_owned())
            }
            (None, None) => return None,
        };
        let evidence = observed.evidence(failing.captured.run.seed, &[]);
        let exposes_other = broken.is_some();
        Some(FixValidation { exposes_other, ..FixValidation::new(status, reason, evidence) })
    }

    /// Returns `None` if the budget or an interrupt prevents a verdict.
    fn confirm(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        candidate: &Experiment,
    ) -> Option<FixValidation> {
        let is_rare = self.is_rare(experimenter);
        self.measure_baseline(experimenter)?;
        let failing = experimenter.failing;
        let change = &candidate.change;
        let plan = failing.plan_with(&change.sets)?;
        let (totals, near_pass) = match self.sweep_all(experimenter, (change, &plan), is_rare)? {
            Ok(passed) => passed,
            Err(objection) => {
                return Some(self.excuse_other_failure(experimenter, (change, &plan), objection));
            }
        };
        if !self.has_fix() {
            experimenter.allow_percent(100);
        }

        let has_passed_near_runs = near_pass.is_some();
        let exemptions =
            Exemptions { has_passed_near_runs, ..self.exemptions(experimenter, change)? };
        // The printed sweep expects no violation, so the original's expectation requires no seeds.
        let expectation = ("expect".to_owned(), "Holds".to_owned());
        let swept = failing.plan_with(&[&change.sets[..], &[expectation]].concat())?;
        let required = Requirements::of(&swept);
        let unchanged =
            if totals.seeds == self.sample.seeds { &self.sample } else { &self.unchanged };
        let mut fix = compare(&totals, unchanged, &required, &failing.target.property, exemptions);
        if let Some(near_pass) = near_pass {
            near_pass.add_to(&mut fix);
        }
        let is_safeguard = self.restores_safeguard(&failing, change);
        // Another number may only have moved the failure out of the runs that no longer exercise it.
        fix.is_unexercised &= change.series.is_none() && !change.is_tuning;
        if fix.status == FixStatus::Fixes || fix.is_unexercised || is_safeguard {
            near::try_original(experimenter, change, &mut fix);
        }
        if fix.status > FixStatus::Unconfirmed {
            return Some(self.excuse_other_failure(experimenter, (change, &plan), fix));
        }

        self.apply_exceptions(&failing, change, &mut fix);
        if is_safeguard {
            fix.accept_safeguard();
            return Some(fix);
        }
        self.apply_omissions(experimenter, (change, &plan), &mut fix);
        if let Some(reason) = self.idle_fault(experimenter, (change, &plan), &totals) {
            return Some(FixValidation::new(FixStatus::Rejected, reason, fix.evidence));
        }
        // A system's repair rightly refuses what a race let succeed, so its handlers are compared below.
        let may_refuse = failing.is_system() || change.restores_step() || change.is_declared;
        if !may_refuse && let Some(rejection) = self.refused_work(experimenter, change) {
            return Some(rejection);
        }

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

    /// Runs a change on the baseline's seeds and on the near runs, until the first objection.
    fn sweep_all(
        &self,
        experimenter: &mut Experimenter<'_>,
        changed @ (change, _): (&Change, &Plan),
        is_rare: bool,
    ) -> Option<Result<(Totals, Option<NearPass>), FixValidation>> {
        let mut seeds = self.unchanged.seeds;
        let mut near_pass = None;
        // The seeds of a rare failure refute almost nothing, so they come last and are few.
        if let Some(near) = self.near.as_ref().filter(|_| is_rare) {
            seeds = self.sample.seeds;
            match near.test(experimenter, change, FixStatus::OnlyThisSeed)? {
                Ok(pass) => near_pass = Some(pass),
                Err(objection) => return Some(Err(objection)),
            }
        }
        let totals = match sweep_changed(experimenter, changed, &self.unchanged, seeds)? {
            ControlFlow::Continue(totals) => totals,
            ControlFlow::Break(objection) => return Some(Err(objection)),
        };
        if let Some(near) = self.near.as_ref().filter(|_| !is_rare) {
            match near.test(experimenter, change, FixStatus::Rarer)? {
                Ok(pass) => near_pass = Some(pass),
                Err(objection) => return Some(Err(objection)),
            }
        }
        Some(Ok((totals, near_pass)))
    }

    /// Real servers have no budget for further tests, and all seeds of their scripts are one run.
    fn doubt_single_run(&self, plan: &Plan, fix: &mut FixValidation) {
        if plan.setup.script.otherwise == ScriptFallback::Calm && self.near.is_none() {
            fix.status = FixStatus::Unconfirmed;
            fix.add_remark("a script is one run, which may pass by chance; use `why` on a guard");
        }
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
            ..Exemptions::default()
        })
    }

    /// Tests a change that has passed its sweep with other faults, timing and workloads.
    fn try_to_refute(
        &mut self,
        experimenter: &mut Experimenter<'_>,
        changed @ (change, plan): (&Change, &Plan),
        fix: &mut FixValidation,
    ) {
        if experimenter.failing.has_hosts() {
            self.doubt_single_run(plan, fix);
            return fix.doubt_unfinished(experimenter);
        }
        // A schedule has neither faults, free timing nor a load to vary.
        let is_scheduled = plan.setup.schedule().is_some();
        if is_scheduled {
            side_effects::try_other_holds(experimenter, changed, fix);
        } else {
            self.try_other_faults(experimenter, changed, fix);
            if fix.status == FixStatus::Fixes {
                self.try_other_targets(experimenter, changed, fix);
            }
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

        fix.doubt_unfinished(experimenter);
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

/// Whether too few seeds would fail, even with the largest share that `next_size` gives.
fn is_hopeless(totals: &Totals, budget: u64) -> bool {
    // The true rate may well be half again as high as that of a few seeds.
    let hoped_for = totals.failing + totals.failing / 2;
    hoped_for.saturating_mul(budget / 3) < FAILURES_MIN * totals.cost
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

/// Sweeps a changed scenario over the first `seeds` of the baseline and over those that fail, and breaks
/// at the first objection. Returns `None` if the budget or an interrupt ends the sweep.
fn sweep_changed(
    experimenter: &mut Experimenter<'_>,
    (change, plan): (&Change, &Plan),
    baseline: &Totals,
    seeds: u64,
) -> Option<ControlFlow<FixValidation, Totals>> {
    let property = &experimenter.failing.target.property;
    let mut totals = Totals::default();
    let mut objection = None;
    let events_max = event_limit(baseline.events_max);
    experimenter.sweep(plan, 1..=seeds, events_max, &mut |seed, seen| {
        totals.add(&seen, property);
        objection = object_in_other_seed(change, seed, &seen, property, baseline);
        if objection.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    for &later in baseline.failing_seeds.iter().filter(|seed| **seed > seeds) {
        if objection.is_none() {
            experimenter.sweep(plan, later..=later, events_max, &mut |seed, seen| {
                objection = object_in_other_seed(change, seed, &seen, property, baseline);
                ControlFlow::Continue(())
            });
        }
    }
    match objection {
        Some(objection) => Some(ControlFlow::Break(objection)),
        None => (totals.seeds == seeds).then_some(ControlFlow::Continue(totals)),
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
    } else if observed.is_unknown() && !observed.is_discarded {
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
