//! The changes that the playground offers after `why`, in the command's order and words.
//!
//! ```text
//!   fixes · limits · unconfirmed · mitigations · others · causes ──▶ conclusion, changed scenario
//! ```
//!
//! A change comes with its scenario only if `run` then exits with 0 on the failing seed. As in the
//! printed commands, that scenario expects no violation, and lacks the faults that no longer fire.

use super::{Report, commands::expecting_no_violation, describe_exception, description};
use crate::{
    scenario::load::rewrite,
    search::why::{CommandResult, CounterfactualOutcome, Experiment, FixStatus},
};
use serde::Serialize;

#[derive(Serialize)]
pub(crate) struct Offer {
    /// The heading under which the page lists it.
    group: &'static str,
    change: String,
    /// What the experiments have shown, and then the exceptions that still apply.
    remarks: Vec<String>,
    text: Option<String>,
    /// The overrides in `text` beside those of the change.
    further_sets: Vec<(String, String)>,
}

impl Report<'_> {
    pub(crate) fn offers(&self) -> Vec<Offer> {
        let mut offers = Vec::new();
        for (candidate, validation) in self.listed_candidates() {
            let group = match validation.status {
                FixStatus::Fixes => "fix",
                FixStatus::Limit => "limit",
                FixStatus::Unconfirmed => "unconfirmed",
                FixStatus::Mitigation | FixStatus::Rarer => "mitigation",
                FixStatus::OnlyThisSeed | FixStatus::Rejected => "no_fix",
            };
            let mut remarks = vec![self.conclusion(candidate, validation)];
            remarks.extend(validation.exceptions.iter().map(describe_exception));
            offers.push(self.offer(group, candidate, remarks));
        }
        for cause in self.shown_causes() {
            if cause.outcome == CounterfactualOutcome::Holds {
                offers.push(self.offer("cause", cause, vec![self.verdict(cause)]));
            }
        }
        offers
    }

    fn offer(&self, group: &'static str, experiment: &Experiment, remarks: Vec<String>) -> Offer {
        let plan = self.failing.plan;
        let evidence = experiment.observation.evidence(self.seed(), &[]);
        let mut further_sets = evidence.sets;
        further_sets.extend(expecting_no_violation(plan));
        let text = match evidence.result {
            CommandResult::Holds => {
                rewrite(&plan.text, &[&experiment.change.sets[..], &further_sets].concat()).ok()
            }
            _ => None,
        };
        Offer { group, change: description(experiment), remarks, text, further_sets }
    }
}
