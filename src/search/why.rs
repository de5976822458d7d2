//! Explains a failing run: repeats it with one change at a time, and checks which changes fix it.
//!
//! ```text
//!   scenario@seed ─┬─ without a fault, loss or delay ──▶ holds │ still violated │ fails otherwise
//!                  ├─ with a shorter fault ────────────▶ a threshold, for this seed
//!                  └─ with a step, a repair, a setting ─▶ holds ──other seeds, other faults──▶
//!                                                         a fix │ makes it rarer │ rejected
//! ```
//!
//! Every experiment is a list of `--set` overrides on the original scenario and seed, so a user can
//! repeat it. A shrunk copy would be faster to run, but its results need not hold for the original.
//! Draws are keyed by name, so an override leaves the other random decisions unchanged.
//!
//! Work is limited by counting events, in a fixed order, so the result depends on neither the
//! machine nor the number of threads.
//!
//! Limits: a fix that needs two changes is found only if it is a declared alternative, if one of them
//! is a standard repair, or if the second lets the run reach a verdict.

mod candidates;
mod causes;
mod confirm;
mod experimenter;
mod relevance;
mod repairs;
mod script;
mod variations;

use crate::base::{order::Order as _, symbol::Symbol};

pub(crate) use self::{
    confirm::{Baseline, FixStatus, FixValidation},
    experimenter::{CommandResult, Evidence, Experimenter, FailingRun, Observation, Seeds},
};
pub use script::{Counterfactual, CounterfactualKind, CounterfactualOutcome, counterfactuals};

#[doc(hidden)]
#[deprecated]
pub use super::compat::why::*;

pub(crate) use crate::scenario::load::Override;

/// The percentage of the budget after which the search for causes stops.
const CAUSES_SHARE: u64 = 25;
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

/// One change to the scenario.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    /// A phrase such as `without the crash of c (window)`.
    pub(crate) description: String,
    pub(crate) kind: CounterfactualKind,
    pub(crate) sets: Vec<Override>,
    /// A key that groups changes differing only in a numeric value or in the message they affect.
    pub(crate) series: Option<String>,
    caveat: Option<Caveat>,
}

/// What a change to a system is known to do, apart from its effect on the failure.
#[derive(Clone, Debug)]
enum Caveat {
    /// It only makes work happen later.
    Postpones,
    /// It raises a limit. The clause says when the change holds.
    RaisesLimit(String),
    /// A clause about what it forbids, or about an answer that it changes.
    Changes(String),
}

/// The parts of a system that the slice of its failure contains.
#[derive(Default)]
pub(crate) struct Involved {
    pub(crate) handlers: Vec<Symbol>,
    pub(crate) roles: Vec<&'static str>,
}

impl Change {
    fn new(kind: CounterfactualKind, description: String, path: &str, value: &str) -> Self {
        Self::of(kind, description, vec![(path.to_owned(), value.to_owned())])
    }

    const fn of(kind: CounterfactualKind, description: String, sets: Vec<Override>) -> Self {
        Self { description, kind, sets, series: None, caveat: None }
    }

    /// Whether it disables a mechanism, such as failover. For a system, that is the last resort.
    fn switches_off(&self) -> bool {
        matches!(&self.sets[..], [(_, value)] if value == "None" || value == "Never")
    }
}

/// A change and its effect on the failing seed.
#[derive(Clone, Debug)]
pub(crate) struct Experiment {
    pub(crate) change: Change,
    pub(crate) outcome: CounterfactualOutcome,
    pub(crate) observation: Observation,
    /// The result on other seeds, for a setting or step that removes the failure from this one.
    pub(crate) confirmation: Option<FixValidation>,
}

/// The results of all experiments.
pub(crate) struct Explanation {
    /// Changes to faults, the network and the script.
    pub(crate) causes: Vec<Experiment>,
    /// The indexes of the fault rules that the failure does not need.
    pub(crate) unneeded_rules: Vec<usize>,
    /// Changes to the design: steps, repairs, protocol settings and the client policy.
    pub(crate) candidates: Vec<Experiment>,
    /// The results of the unchanged scenario over many seeds, if needed to confirm a fix.
    pub(crate) baseline: Option<Baseline>,
    /// The number of changes not evaluated because the budget ran out or the user interrupted.
    pub(crate) untried: usize,
}

impl Explanation {
    /// Returns the first confirmed fix, preferring one that leaves no other violation and raises no limit.
    pub(crate) fn best_fix(&self) -> Option<(&Experiment, &FixValidation)> {
        let confirmed =
            self.candidates.iter().filter_map(|it| Some((it, it.confirmation.as_ref()?)));
        let fixes = confirmed.filter(|(_, it)| it.status == FixStatus::Fixes);
        fixes.min_by_key(|(fix, confirmation)| {
            let is_limit = matches!(fix.change.caveat, Some(Caveat::RaisesLimit(_)));
            (is_limit, confirmation.evidence.result == CommandResult::Violated)
        })
    }
}

/// Runs all experiments on a failing run.
pub(crate) fn explain(mut experimenter: Experimenter<'_>, involved: Involved) -> Explanation {
    experimenter.allow_percent(CAUSES_SHARE);
    let causes = causes::find_causes(&mut experimenter);
    let unneeded_rules = causes::unneeded_rules(&mut experimenter, &causes);
    let relevance = relevance::Relevance::of(&experimenter, &causes, &involved);
    let found = candidates::Candidates::of(&experimenter.failing, &relevance);
    let mut confirmer = confirm::Confirmer::new(involved.handlers);
    let mut candidates = Vec::new();
    // An alternative that the protocol declares may equal a derived candidate.
    let mut designs = vec![experimenter.original.design];
    for tier in &found.tiers {
        if confirmer.has_enough(&experimenter) {
            break;
        }
        experimenter.allow_half_of_the_rest();
        let mut tried = experimenter.try_all(tier.clone());
        tried.retain(|one| {
            let is_new = !designs.contains(&one.observation.design);
            designs.push(one.observation.design);
            is_new
        });
        let undecided = tried.iter().filter(|one| one.observation.is_unknown());
        let follow_ups = undecided.flat_map(|one| found.follow_ups(&one.change)).collect();
        tried.extend(experimenter.try_all(follow_ups));
        if experimenter.failing.is_system() {
            let halves = tried.iter().filter(|one| experimenter.exposes_other(one));
            let pairs = halves.take(HALF_FIXES_MAX).flat_map(|one| found.pairs(&one.change));
            let pairs = pairs.collect();
            tried.extend(experimenter.try_all(pairs));
            tried.order_by_key(|one| one.change.switches_off());
        }
        experimenter.allow_percent(100);
        confirmer.confirm_all(&mut experimenter, &mut tried);
        candidates.extend(tried);
    }
    confirm::prefer_robust_fixes(&mut candidates);
    let baseline = confirmer.baseline();
    Explanation { causes, unneeded_rules, candidates, baseline, untried: experimenter.untried }
}
