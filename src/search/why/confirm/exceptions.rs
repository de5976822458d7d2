//! Lets a protocol's guarantees decide what seeds cannot: a sample never proves a rare failure absent.
//!
//! ```text
//!   the change restores the step behind the failure ────────────────▶ a fix
//!   the failure's own exception still applies, or a new one does ───▶ a mitigation
//!   the run still skips the step behind the failure ────────────────▶ a mitigation
//!   another exception applies, or the property has no guarantee ────▶ other partitions, other nodes
//! ```
//!
//! The failure's own exceptions are those that its story names. Exceptions with the same reason are
//! cases of one exception, such as the loss of one disk and of two.

use super::{
    super::{
        Change, Evidence, Experiment, Experimenter, FailingRun, Scope, Seeds,
        other_targets::other_targets, variations::Variation,
    },
    Confirmer, FixStatus, FixValidation,
    near::sets_of_design,
    other_faults::{Trial, VARIED_SHARE},
};
use crate::{engine::api::guarantees::Exception, search::prelude::*};

/// Other targets get this fraction of the remaining budget, because the later tests must finish.
const REST_DIVISOR: u64 = 4;
/// It lies beyond the seeds of the other variations.
const FIRST_SEED: u64 = 20_001;
/// The number of pairs of mitigations that are tested.
const PAIRS_MAX: usize = 3;

/// Returns the exceptions that void the failure's property with a change. A guard's minimal run lacks
/// most faults, so those of its original count too.
fn exceptions_with(failing: &FailingRun<'_>, change: &Change) -> Vec<Exception> {
    let original = failing.original_with(&sets_of_design(&change.sets));
    let plans = [failing.plan_with(&change.sets), original];
    let mut all = Vec::new();
    for plan in plans.into_iter().flatten() {
        for exception in plan.exceptions_in_force(&failing.target.property) {
            if !all.contains(&exception) {
                all.push(exception);
            }
        }
    }
    all
}

fn is_among(exception: &Exception, others: &[Exception]) -> bool {
    others.iter().any(|other| other.why == exception.why)
}

impl Confirmer<'_> {
    /// Returns whether a change restores a step that guards the property, or leaves nothing else that
    /// could explain the failure.
    pub(super) fn restores_safeguard(&self, failing: &FailingRun<'_>, change: &Change) -> bool {
        let changed = change.restores_step().then(|| failing.plan_with(&change.sets)).flatten();
        let Some(changed) = changed else { return false };
        let property = &failing.target.property;
        let is_restored =
            |label| failing.plan.setup.is_ablated(label) && !changed.setup.is_ablated(label);
        let mut steps = (0..).zip(changed.catalog.steps);
        if steps.any(|(label, step)| is_restored(label) && step.guards == property) {
            return true;
        }
        changed.setup.ablated == 0
            && self.own_exceptions.is_empty()
            && changed.declares_guarantee(failing.registry, property)
    }

    /// Accepts the last omitted step although another run violates the property, if that run comes under
    /// an exception and this failure does not.
    pub(super) fn excuse_other_failure(
        &self,
        experimenter: &mut Experimenter<'_>,
        (change, plan): (&Change, &Plan),
        mut objection: FixValidation,
    ) -> FixValidation {
        let is_violation = matches!(objection.status, FixStatus::OnlyThisSeed | FixStatus::Rarer);
        let has_all_steps = change.restores_step() && plan.setup.ablated == 0;
        if is_violation && has_all_steps && self.own_exceptions.is_empty() {
            let explaining = self.exceptions_of_run(experimenter, change, &objection.evidence);
            objection.exceptions = explaining.unwrap_or_default();
        }
        if !objection.exceptions.is_empty() {
            objection.status = FixStatus::Fixes;
            objection.reason += ", for another reason";
        }
        objection
    }

    /// Returns the exceptions whose settings and faults the run of this evidence has had.
    fn exceptions_of_run(
        &self,
        experimenter: &mut Experimenter<'_>,
        change: &Change,
        evidence: &Evidence,
    ) -> Option<Vec<Exception>> {
        let failing = experimenter.failing;
        let Seeds::One(seed) = evidence.seeds else { return None };
        let in_guard = [sets_of_design(&change.sets), evidence.sets.clone()].concat();
        let plan = match evidence.scope {
            Scope::Given => failing.plan_with(&[&change.sets[..], &evidence.sets].concat()),
            Scope::Near => failing.load_with(&self.near.as_ref()?.text, &in_guard),
            Scope::Original => failing.original_with(&in_guard),
        };
        let run = experimenter.capture_seed(&plan?, seed)?;
        let setup = &run.finding(&failing.target.property).setup;
        Some(setup.iter().filter_map(|setting| setting.exception).collect())
    }

    /// Makes a change a mitigation if omitted steps explain the failure, and its run still skips one.
    pub(super) fn apply_omissions(
        &self,
        experimenter: &mut Experimenter<'_>,
        (change, plan): (&Change, &Plan),
        fix: &mut FixValidation,
    ) {
        let failing = experimenter.failing;
        let is_explained_by_steps = plan.setup.ablated != 0
            && self.own_exceptions.is_empty()
            && failing.plan.declares_guarantee(failing.registry, &failing.target.property);
        if !is_explained_by_steps || change.restores_step() {
            return;
        }
        let Some(run) = experimenter.capture(plan) else { return };
        let mut steps = run.entries.iter().filter(|entry| entry.kind == TraceKind::Step);
        if let Some(skip) = steps.find(|entry| plan.setup.is_ablated(entry.label)) {
            let step = plan.catalog.steps[usize::from(skip.label)].name;
            fix.reason = format!("no swept seed has this violation, but {step} is still skipped");
            (fix.status, fix.needs_budget) = (FixStatus::Mitigation, false);
        }
    }

    /// Lists the exceptions that a change keeps, and lowers its status if they make it a mitigation.
    pub(super) fn apply_exceptions(
        &self,
        failing: &FailingRun<'_>,
        change: &Change,
        fix: &mut FixValidation,
    ) {
        fix.exceptions = exceptions_with(failing, change);
        if fix.exceptions.is_empty() || change.restores_step() {
            return;
        }
        let before = exceptions_with(failing, &Change::NONE);
        let reason = if fix.exceptions.iter().any(|it| is_among(it, &self.own_exceptions)) {
            "no swept seed has this violation, but its cause remains"
        } else if fix.exceptions.iter().any(|it| !is_among(it, &before)) {
            "no swept seed has this violation, but it permits this violation in another way"
        } else {
            return;
        };
        fix.exceptions.retain(|it| is_among(it, &self.own_exceptions) || !is_among(it, &before));
        (fix.status, fix.needs_budget) = (FixStatus::Mitigation, false);
        reason.clone_into(&mut fix.reason);
    }

    /// If the failure has several exceptions, returns pairs of a mitigation that lifts some of them and
    /// a change that lifts the others.
    pub(in crate::search::why) fn complete_mitigations(
        &self,
        failing: &FailingRun<'_>,
        candidates: &[Experiment],
    ) -> Vec<Change> {
        if self.own_exceptions.len() < 2 {
            return Vec::new();
        }
        let count_own = |change: &Change| {
            let kept = exceptions_with(failing, change);
            self.own_exceptions.iter().filter(|own| is_among(own, &kept)).count()
        };
        let mut partial: Vec<&Experiment> = candidates.iter().collect();
        partial.retain(|it| (1..self.own_exceptions.len()).contains(&count_own(&it.change)));

        let mut pairs = Vec::new();
        for (index, first) in partial.iter().enumerate() {
            let later = partial[index + 1..].iter();
            let combined = later.filter_map(|second| first.change.and(&second.change));
            pairs.extend(combined.filter(|pair| count_own(pair) == 0));
        }
        pairs.truncate(PAIRS_MAX);
        pairs
    }

    /// Lowers the status of a fix without a guarantee, if it fails once the faults hit other nodes.
    pub(super) fn try_other_targets(
        &self,
        experimenter: &mut Experimenter<'_>,
        (change, plan): (&Change, &Plan),
        fix: &mut FixValidation,
    ) {
        let failing = experimenter.failing;
        if fix.exceptions.is_empty()
            && plan.declares_guarantee(failing.registry, &failing.target.property)
        {
            return;
        }
        let numbered = (FIRST_SEED..).zip(other_targets(plan));
        let mut variations: Vec<Variation> =
            numbered.map(|(seed, sets)| Variation::new(Seed(seed), &sets)).collect();
        let wanted = variations.len();
        let affordable = experimenter.remaining() / REST_DIVISOR / experimenter.original.cost;
        variations.truncate(affordable as usize);

        let mut trial = Trial::new(experimenter, VARIED_SHARE);
        let mut tried = 0;
        experimenter.vary(&change.sets, &variations, self.events_max(), &mut |variation, seen| {
            tried = variation.seed.0 + 1 - FIRST_SEED;
            trial.add(&seen, seen.evidence(variation.seed, &variation.sets))
        });
        fix.varied_runs += trial.passed;
        if let Some(evidence) = trial.failure {
            let reason = "it still fails when the faults hit other nodes";
            *fix = FixValidation::new(FixStatus::Rarer, reason, evidence);
        } else if variations.len() < wanted {
            fix.add_remark(&format!(
                "the budget allowed only {tried} of {wanted} other targets of the faults"
            ));
        }
    }
}
