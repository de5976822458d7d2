//! Explains a failing run: repeats it with one change at a time, and checks which changes fix it.
//!
//! ```text
//!   scenario@seed ─┬─ without a fault, loss or delay ──▶ holds │ still violated │ fails otherwise
//!                  ├─ with a shorter fault ────────────▶ a threshold, for this seed
//!                  └─ with a step, a repair, a setting ─▶ holds ──other seeds, other faults──▶
//!                                                         a fix │ a mitigation │ rejected
//! ```
//!
//! Every experiment is a list of `--set` overrides on the original scenario and seed, so a user can
//! repeat it. A shrunk copy would be faster to run, but its results need not hold for the original.
//! Draws are keyed by name, so an override leaves the other random decisions unchanged. Only a failure
//! that is too rare for its own seeds is shrunk, and its fixes are then also tested on near runs.
//!
//! Work is limited by counting events, in a fixed order, so the result depends on neither the
//! machine nor the number of threads.
//!
//! Limits: a fix that needs two changes is found only if it is a declared alternative, or if the first
//! lowers the failure rate, exposes another violation or leaves the run without a verdict.

mod candidates;
mod causes;
mod change;
mod confirm;
mod descriptions;
mod experimenter;
mod other_targets;
mod rates;
mod relevance;
mod repairs;
mod slowdown;
mod variations;
mod workloads;

use self::{candidates::Candidates, change::Caveat, confirm::Confirmer};
use crate::{
    base::{order::Order as _, symbol::Symbol},
    engine::api::guarantees::Exception,
    search::fingerprint::Fingerprint,
};

pub(crate) use self::{
    change::Change,
    confirm::{Baseline, FixStatus, FixValidation, GuardWriter, NearBaseline, sets_of_design},
    experimenter::{CommandResult, Evidence, Experimenter, FailingRun, Observation, Scope, Seeds},
    rates::{FAILURES_MIN, RateEffect, Rates},
};

pub(crate) use crate::scenario::load::Override;

/// The percentage of the budget after which the search for causes stops.
const CAUSES_SHARE: u64 = 25;
/// The percentage after which the search for fixes stops. The rest completes the tests of the first
/// fix, and measures the failure rate without each cause.
const SEARCH_SHARE: u64 = 92;
/// The number of changes per tier that expose another violation and are paired with the repairs.
const HALF_FIXES_MAX: usize = 2;

/// Returns the path of a fault rule: by its id if a path can hold that, and otherwise by its index.
fn fault_path(index: usize, id: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
    match !id.is_empty() && id.chars().all(is_plain) {
        true => format!("faults.{id}"),
        false => format!("faults[{index}]"),
    }
}

/// What the story of the failure has found.
#[derive(Default)]
pub(crate) struct Involved {
    /// The exceptions to a protocol's guarantees that explain it.
    pub(crate) exceptions: Vec<Exception>,
    /// The parts of a system that its slice contains.
    pub(crate) handlers: Vec<Symbol>,
    pub(crate) roles: Vec<&'static str>,
}

/// The kind of change that a counterfactual makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CounterfactualKind {
    /// A fault, loss, delay or choice is removed.
    Without,
    /// A fault or delay is shortened.
    Shorter,
    /// An ablated step is restored.
    Restored,
    /// A protocol setting is changed.
    Setting,
}

/// The effect of a change on the failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CounterfactualOutcome {
    /// The failure is gone, and there is no other.
    Holds,
    /// The run fails with the same fingerprint.
    StillViolated,
    /// The run fails only with other fingerprints.
    Otherwise(Vec<Fingerprint>),
}

/// A change and its effect on the failing seed.
#[derive(Clone, Debug)]
pub(crate) struct Experiment {
    pub(crate) change: Change,
    pub(crate) outcome: CounterfactualOutcome,
    pub(crate) observation: Observation,
    /// The result on other seeds, for a setting or step that removes the failure from this one.
    pub(crate) confirmation: Option<FixValidation>,
    /// The failure rates, for a cause and for a change that removes many of the failures.
    pub(crate) rates: Option<Rates>,
}

/// The results of all experiments.
pub(crate) struct Explanation {
    /// Changes to faults, the network and the script.
    pub(crate) causes: Vec<Experiment>,
    /// The indexes of the fault rules that the failure does not need.
    pub(crate) unneeded_rules: Vec<usize>,
    /// Changes to the design: steps, repairs, protocol settings and the client policy.
    pub(crate) candidates: Vec<Experiment>,
    /// The results of the unchanged scenario over many seeds, if a fix or a cause needed them.
    pub(crate) baseline: Option<Baseline>,
    /// The same for its near runs, if they have taken the place of those seeds or completed them.
    pub(crate) near: Option<NearBaseline>,
    /// The number of changes not evaluated because the budget ran out or the user interrupted.
    pub(crate) untried: usize,
    /// The protocol's settings for which no other value is known.
    pub(crate) unvaried: Vec<String>,
    /// The part of the budget that was used, in runs.
    pub(crate) spent: u64,
}

impl Explanation {
    /// Returns the baseline, if too few of its seeds and near runs fail to tell a fix from chance.
    pub(crate) fn too_rare(&self) -> Option<&Baseline> {
        let is_open = self.near.is_none() && self.best_repair().is_none();
        self.baseline.as_ref().filter(|it| it.is_rare() && is_open)
    }

    /// Returns the change that removes most failures, among those that leave some.
    pub(crate) fn best_partial_fix(&self) -> Option<(&Experiment, &FixValidation)> {
        let measured = self.candidates.iter().filter_map(|it| Some((it, it.rates?.changed)));
        let (best, _) = measured.min_by_key(|(_, failing)| *failing)?;
        Some((best, best.confirmation.as_ref().expect("a measured candidate has a status")))
    }

    /// Returns the first confirmed fix, preferring one that leaves no other violation and raises no limit.
    ///
    /// Without one, returns a change whose only limit is time, such as a timeout for idle sessions, or
    /// else a change of the design that has a limit: a correct row lock also misses a deadline at some
    /// load. Another number that more load defeats only moves the failure, and is no repair.
    pub(crate) fn best_repair(&self) -> Option<(&Experiment, &FixValidation)> {
        let confirmed =
            self.candidates.iter().filter_map(|it| Some((it, it.confirmation.as_ref()?)));
        let repairs = confirmed.filter(|(fix, it)| {
            it.holds_under_load() || it.status == FixStatus::Limit && fix.change.series.is_none()
        });
        repairs.min_by_key(|(fix, confirmation)| RepairRank {
            status: confirmation.status,
            keeps_omitted_steps: !fix.change.restores_step(),
            fails_under_load: !confirmation.holds_under_load(),
            kept_exceptions: confirmation.exceptions.len(),
            has_idle_fault: confirmation.has_idle_fault,
            raises_limit: matches!(fix.change.caveat, Some(Caveat::RaisesLimit(_))),
            leaves_violation: confirmation.evidence.result == CommandResult::Violated,
        })
    }
}

/// Orders repairs, the best first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "the keys of an order")]
struct RepairRank {
    status: FixStatus,
    keeps_omitted_steps: bool,
    fails_under_load: bool,
    kept_exceptions: usize,
    has_idle_fault: bool,
    raises_limit: bool,
    leaves_violation: bool,
}

/// Runs all experiments on a failing run. Without `write_guard`, it uses no near runs.
pub(crate) fn explain(
    mut experimenter: Experimenter<'_>,
    involved: Involved,
    write_guard: Option<GuardWriter<'_>>,
) -> Explanation {
    experimenter.allow_percent(CAUSES_SHARE);
    let mut causes = causes::find_causes(&mut experimenter);
    let unneeded_rules = causes::unneeded_rules(&mut experimenter, &causes);
    let needed_faults = causes::needed_faults(&experimenter, &causes);

    let relevance = relevance::Relevance::of(&experimenter, &causes, &involved);
    let found = Candidates::of(&experimenter.failing, &relevance);
    let mut confirmer = Confirmer::new(involved, needed_faults, write_guard);
    let candidates = find_fixes(&mut experimenter, &mut confirmer, &found);

    experimenter.allow_percent(100);
    if causes.iter().any(|cause| experimenter.helps(cause))
        && let Some(baseline) = confirmer.measure_baseline(&mut experimenter)
    {
        rates::measure_causes(&mut experimenter, &baseline, &mut causes);
    }

    Explanation {
        causes,
        unneeded_rules,
        candidates,
        baseline: confirmer.baseline(),
        near: confirmer.near_baseline(),
        untried: experimenter.untried,
        unvaried: found.unvaried,
        spent: experimenter.runs_spent(),
    }
}

/// Tries the candidates tier by tier, and then pairs of them if none is a fix.
fn find_fixes(
    experimenter: &mut Experimenter<'_>,
    confirmer: &mut Confirmer<'_>,
    found: &Candidates,
) -> Vec<Experiment> {
    let mut candidates = Vec::new();
    let mut designs = vec![experimenter.original.design];
    let mut ranked = 0;
    for (index, tier) in found.tiers.iter().enumerate() {
        if confirmer.has_enough(experimenter) {
            break;
        }
        experimenter.allow_half_of_the_rest();
        let mut tried = try_new(experimenter, tier.clone(), &mut designs);
        add_follow_ups(experimenter, found, &mut tried);
        confirm::keep_triggered_faults(experimenter, &mut tried);
        confirmer.confirm_all(experimenter, &mut tried);
        candidates.extend(tried);
        if !confirmer.has_fix() {
            experimenter.allow_percent(SEARCH_SHARE);
            let pairs = confirmer.complete_mitigations(&experimenter.failing, &candidates);
            let mut tried = try_new(experimenter, pairs, &mut designs);
            confirmer.confirm_all(experimenter, &mut tried);
            candidates.extend(tried);
        }

        // The many numbers of the last tier may use up the budget, so the others are ranked before it.
        if index > 0 && !confirmer.has_fix() {
            experimenter.allow_half_of_the_rest();
            confirmer.rank_partial_fixes(experimenter, &mut candidates[ranked..]);
            ranked = candidates.len();
        }
    }

    for first in confirmer.take_partial_fixes(&candidates) {
        if confirmer.has_fix() {
            break;
        }
        experimenter.allow_half_of_the_rest();
        let pairs = confirmer.complete(experimenter, first, &candidates);
        experimenter.allow_percent(SEARCH_SHARE);
        let mut tried = try_new(experimenter, pairs, &mut designs);
        confirmer.confirm_all(experimenter, &mut tried);
        candidates.extend(tried);
    }
    confirm::prefer_robust_fixes(&mut candidates);
    candidates
}

/// Runs the failing seed with each change, and keeps those that give a design not yet in `designs`.
/// An alternative that the protocol declares, for example, may equal a derived candidate.
fn try_new(
    experimenter: &mut Experimenter<'_>,
    changes: Vec<Change>,
    designs: &mut Vec<u64>,
) -> Vec<Experiment> {
    let mut tried = experimenter.try_all(changes);
    tried.retain(|one| {
        let is_new = !designs.contains(&one.observation.design);
        designs.push(one.observation.design);
        is_new
    });
    tried
}

/// Extends the changes whose run has no verdict or exposes another violation.
fn add_follow_ups(
    experimenter: &mut Experimenter<'_>,
    found: &Candidates,
    tried: &mut Vec<Experiment>,
) {
    let undecided = tried.iter().filter(|one| one.observation.is_unknown());
    let follow_ups = undecided.flat_map(|one| found.follow_ups(&one.change)).collect();
    tried.extend(experimenter.try_all(follow_ups));

    if experimenter.failing.is_system() {
        let halves = tried.iter().filter(|one| experimenter.exposes_other(one));
        let pairs = halves.take(HALF_FIXES_MAX).flat_map(|one| found.pairs(&one.change)).collect();
        tried.extend(experimenter.try_all(pairs));
        tried.order_by_key(|one| one.change.switches_off());
    }
}
