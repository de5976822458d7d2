//! Compares the sweep of a changed scenario with that of the unchanged one.
//!
//! ```text
//!   other violations · operations that succeed · occasions for the property ──▶ fixes │ does not
//! ```
//!
//! A change can remove a violation by removing the work, or the situations that the property checks.

use super::{
    super::{CommandResult, Evidence, Observation, Scope, Seeds, rates::FAILURES_MIN},
    FixStatus, FixValidation,
};
use crate::{base::table::Table, scenario::plan::Plan, search::requirements::Requirement};

/// The percentage of the baseline's successful operations, and of its occasions to violate the
/// property, that a fix must keep. It is low because a real fix, such as synchronous replication,
/// may cost two thirds of the throughput.
pub(super) const WORK_PERCENT_MIN: u64 = 20;
/// A fix that keeps a smaller percentage of the successful operations names that as a side effect.
const SIDE_EFFECT_PERCENT: u64 = 90;

/// What a change may reduce without raising a doubt.
#[derive(Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the change")]
pub(super) struct Exemptions {
    /// The rule is about events that a correct run lacks, so a fix may leave it nothing to check.
    pub(super) is_about_symptoms: bool,
    /// The serial runs and the counts per handler decide whether the change keeps the work. The
    /// totals cannot, since most successes of a race may be wrong.
    pub(super) is_compared_per_handler: bool,
    /// The change restores an omitted step, so it is to blame for no other violation, and for no lack
    /// of work or occasions.
    pub(super) restores_step: bool,
    /// The change has passed near runs that fail without it, so these seeds need not fail.
    pub(super) has_passed_near_runs: bool,
}

/// The number of seeds in which `sweep` requires each property to be exercised.
#[derive(Default)]
pub(super) struct Requirements {
    general: u64,
    implied: Vec<Requirement>,
    /// The properties that need no seed, unless none of their group has one.
    not_applicable: Vec<&'static str>,
    groups: Vec<Vec<&'static str>>,
    /// The property of a guard. Its sweep needs no other, and none of its scripted faults.
    guarded: Option<String>,
}

impl Requirements {
    pub(super) fn of(plan: &Plan) -> Self {
        if let Some(guard) = plan.guard() {
            return Self {
                general: if guard.settings.allow_unexercised { 0 } else { plan.sweep.exercised },
                implied: Requirement::implied_by(plan),
                guarded: Some(guard.property().to_owned()),
                ..Self::default()
            };
        }
        let mut exemptions = plan.exemptions();
        exemptions.retain(|exemption| !exemption.is_named);
        Self {
            general: plan.sweep.exercised,
            implied: Requirement::implied_by(plan),
            not_applicable: exemptions.iter().map(|exemption| exemption.property).collect(),
            groups: plan.wholly_exempt(&exemptions),
            guarded: None,
        }
    }

    fn minimum(&self, property: &str, seeds: u64) -> u64 {
        let own = self
            .implied
            .iter()
            .filter_map(Requirement::floor)
            .find(|floor| floor.of.as_deref() == Some(property));
        let is_needed = self.guarded.as_ref().is_none_or(|guarded| guarded == property);
        own.map_or(if is_needed { self.general } else { 0 }, |floor| floor.least.of(seeds))
    }
}

/// Totals over the seeds of a sweep.
#[derive(Clone, Default)]
pub(super) struct Totals {
    pub(super) seeds: u64,
    /// The number of seeds that violate the investigated property.
    pub(super) failing: u64,
    pub(super) failing_seeds: Vec<u64>,
    pub(super) cost: u64,
    pub(super) events_min: Option<u64>,
    pub(super) events_max: u64,
    /// The number of violating seeds by property.
    violations: Table<String, u64>,
    /// The number of seeds that do not exercise a property, and that do not fire a scripted fault.
    unexercised: Table<&'static str, u64>,
    unfired: Table<usize, u64>,
    /// The number of seeds in which a fault has no effect, by its id.
    idle_faults: Table<String, u64>,
    /// Whether any verdict is unknown in some seed, and whether that of the investigated property is.
    pub(super) has_unknown: bool,
    is_unknown: bool,
    occasions: u64,
    pub(super) completed: u64,
}

impl Totals {
    pub(super) fn add(&mut self, observation: &Observation, property: &str) {
        self.seeds += 1;
        self.failing += u64::from(observation.violates(property));
        if observation.violates(property) {
            self.failing_seeds.push(self.seeds);
        }
        for failure in &observation.failures {
            *self.violations.entry_or_default(failure.property.clone()) += 1;
        }
        for property in &observation.unexercised {
            *self.unexercised.entry_or_default(*property) += 1;
        }
        for (rule, _) in &observation.unfired {
            *self.unfired.entry_or_default(*rule) += 1;
        }
        for id in &observation.idle_faults {
            *self.idle_faults.entry_or_default(id.clone()) += 1;
        }
        if !observation.is_discarded {
            self.has_unknown |= observation.has_unknown;
            self.is_unknown |= observation.is_unknown();
        }
        self.occasions += observation.occasions;
        self.completed += observation.completed;
        self.cost += observation.cost;
        self.events_min = self.events_min.into_iter().chain([observation.events]).min();
        self.events_max = self.events_max.max(observation.events);
    }

    pub(super) fn violating(&self, property: &str) -> u64 {
        self.violations.get(property).copied().unwrap_or(0)
    }

    pub(super) fn is_exercised(&self, property: &str) -> bool {
        self.unexercised.get(property).is_none_or(|idle| *idle < self.seeds)
    }

    /// Returns the number of seeds in which a scripted fault has fired.
    pub(super) fn firing(&self, rule: usize) -> u64 {
        self.seeds - self.unfired.get(&rule).copied().unwrap_or(0)
    }

    pub(super) fn is_always_idle(&self, fault: &str) -> bool {
        self.idle_faults.get(fault) == Some(&self.seeds)
    }

    /// Returns the result of `sweep`.
    fn result(&self, required: &Requirements) -> CommandResult {
        let is_idle = |property: &&str| self.unexercised.get(*property) == Some(&self.seeds);
        let is_excused = |property| is_idle(property) && required.not_applicable.contains(property);
        let mut unexercised = self.unexercised.iter().filter(|(it, _)| !is_excused(*it));
        let is_guard = required.guarded.is_some();
        let is_untested = self.seeds < required.general
            || required.groups.iter().any(|group| group.iter().all(is_idle))
            || unexercised.any(|(it, idle)| self.seeds - idle < required.minimum(it, self.seeds))
            || !is_guard && self.unfired.iter().any(|(_, seeds)| *seeds == self.seeds);
        let is_unknown = if is_guard { self.is_unknown } else { self.has_unknown };
        match self.violations.is_empty() {
            false => CommandResult::Violated,
            true if is_unknown || is_untested => CommandResult::Inconclusive,
            true => CommandResult::Holds,
        }
    }
}

/// Whether more seeds fail than other timing explains. That can double a count, or add a few seeds to
/// a small one.
const fn has_risen(before: u64, after: u64) -> bool {
    after > 2 * before + 2
}

/// Decides whether a change under which no seed violates `property` may be a real fix.
pub(super) fn compare(
    changed: &Totals,
    baseline: &Totals,
    required: &Requirements,
    property: &str,
    exemptions: Exemptions,
) -> FixValidation {
    let seeds = changed.seeds;
    let completed = (changed.completed * 100).checked_div(baseline.completed).unwrap_or(100);
    let occasions = (changed.occasions * 100).checked_div(baseline.occasions).unwrap_or(100);
    let is_exercised = changed.is_exercised(property);
    // A `Never` rule has one occasion in a run that keeps it, and one per violation otherwise.
    let is_checked_per_run = changed.occasions == seeds;
    let Exemptions {
        is_about_symptoms,
        is_compared_per_handler,
        restores_step,
        has_passed_near_runs,
    } = exemptions;
    let may_check_less =
        is_checked_per_run || is_about_symptoms || is_compared_per_handler || restores_step;
    let less_work = format!("{} % fewer operations succeed", 100_u64.saturating_sub(completed));
    let mut violations = changed.violations.iter().filter(|_| !restores_step);
    let worse = violations.find(|(other, count)| has_risen(baseline.violating(other), **count));
    let mut needs_budget = false;
    let mut is_unexercised = false;
    let (status, reason) = if let Some((other, count)) = worse {
        let before = baseline.violating(other);
        (FixStatus::Rejected, format!("seeds that violate {other} rise from {before} to {count}"))
    } else if completed < WORK_PERCENT_MIN && !is_compared_per_handler && !restores_step {
        (FixStatus::Rejected, less_work)
    } else if !is_exercised && !is_about_symptoms {
        is_unexercised = true;
        (FixStatus::Unconfirmed, format!("{property} is no longer exercised"))
    } else if occasions < WORK_PERCENT_MIN && !may_check_less {
        (FixStatus::Unconfirmed, format!("{property} is exercised only {occasions} % as often"))
    } else if baseline.failing < FAILURES_MIN && !has_passed_near_runs {
        needs_budget = true;
        let reason = format!("{seeds} seeds pass, but too few of them fail without the change");
        (FixStatus::Unconfirmed, reason)
    } else {
        let mut costs = Vec::new();
        // The few requests of a minimal run are those that only the bug lets succeed.
        if completed < SIDE_EFFECT_PERCENT && !(restores_step && required.guarded.is_some()) {
            costs.push(format!("as a side effect, {less_work}"));
        }
        let (known, uncovered): (Vec<&str>, Vec<&str>) = changed
            .violations
            .keys()
            .map(String::as_str)
            .partition(|it| 0 < baseline.violating(it));
        if !known.is_empty() {
            costs.push(format!("still violates {}", known.join(", ")));
        }
        if !uncovered.is_empty() {
            costs.push(format!("uncovers a violation of {}", uncovered.join(", ")));
        }
        (FixStatus::Fixes, costs.join("; "))
    };
    let result = changed.result(required);
    let evidence =
        Evidence { scope: Scope::Given, seeds: Seeds::UpTo(seeds), sets: Vec::new(), result };
    let exposes_other = worse.is_some();
    FixValidation {
        exposes_other,
        needs_budget,
        is_unexercised,
        completed_percent: completed,
        ..FixValidation::new(status, reason, evidence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds the totals of 100 runs, from the number of runs that violate each property.
    fn totals(violations: &[(&str, u64)], completed: u64) -> Totals {
        let mut totals = Totals { seeds: 100, occasions: 100, completed, ..Totals::default() };
        for (property, seeds) in violations {
            totals.violations.insert((*property).to_owned(), *seeds);
        }
        Totals { failing: totals.violating("p"), ..totals }
    }

    #[test]
    fn a_fix_keeps_the_work_and_the_other_properties_and_needs_a_failing_baseline() {
        let baseline = totals(&[("p", 40), ("q", 10)], 1_000);
        let required = Requirements { general: 1, ..Requirements::default() };
        let status = |changed: &Totals, baseline: &Totals| {
            compare(changed, baseline, &required, "p", Exemptions::default()).status
        };
        assert_eq!(status(&totals(&[("q", 12)], 800), &baseline), FixStatus::Fixes);
        assert_eq!(status(&totals(&[("q", 60)], 1_000), &baseline), FixStatus::Rejected);
        assert_eq!(status(&totals(&[], 100), &baseline), FixStatus::Rejected);
        let idle = Totals { occasions: 10, ..totals(&[], 1_000) };
        assert_eq!(status(&idle, &baseline), FixStatus::Unconfirmed);
        let rare = totals(&[("p", 2)], 1_000);
        assert_eq!(status(&totals(&[], 1_000), &rare), FixStatus::Unconfirmed);
    }
}
