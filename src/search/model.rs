//! Applies the coverage of a system's model to the result of a sweep.
//!
//! ```text
//!   the seeds' tallies ──▶ ModelCoverage ──▶ a part never worked ──▶ every pass becomes unknown
//!                                        └─▶ warnings
//! ```
//!
//! A shard has too few seeds to show that something never happens; `merge` decides that.

use super::prelude::*;
use crate::{
    engine::faults::chaos::Chaos,
    scenario::accounting::{Account, NotTried, Severity},
    vocabulary::blueprint::coverage::{
        ModelCoverage,
        findings::{FindingKind, ModelFinding},
    },
};

/// Returns whether a finding needs all seeds. The runs have already reported the defects.
fn withholds_passes(finding: &ModelFinding<'_>) -> bool {
    matches!(
        finding.kind,
        FindingKind::NeverWorked | FindingKind::NeverDelivered | FindingKind::NeverEnded
    )
}

/// Leaves each property that no seed violated unknown, if a part of the model never worked. The
/// statistics are those of all shards of a scenario that is meant to hold.
pub(crate) fn withhold_passes(model: &ModelCoverage, stats: &mut SweepStats) {
    let mut findings = model.findings();
    findings.retain(withholds_passes);
    if findings.is_empty() {
        return;
    }
    // A fault can interrupt every execution. An undecided property then has a better reason.
    let keeps_reasons = findings.iter().all(|finding| finding.kind == FindingKind::NeverEnded);
    for property in stats.properties.values_mut() {
        let keeps_reason = keeps_reasons && property.exercised == 0;
        if property.violated == 0 && !keeps_reason {
            (property.unknown, property.exercised, property.occasions) = (stats.seeds, 0, 0);
        }
    }
}

/// Adds the coverage and its findings to the account of a sweep. `plan` is `None` without the scenario.
pub(crate) fn add_to_account(
    account: &mut Account,
    model: Option<ModelCoverage>,
    (header, stats): (&SweepHeader, &SweepStats),
    plan: Option<&Plan>,
) {
    if header.expect.is_empty() && header.slice.of <= 1 && stats.seeds > 0 && stats.failing == 0 {
        let risks = model.as_ref().map(|model| &model.risks);
        let is_idle = |id: &str| risks.is_some_and(|risks| risks.is_idle_fault(id));
        let has_faults = stats.rules.iter().any(|(id, rule)| rule.effects > 0 && !is_idle(id));
        let has_chaos = header.rules.iter().any(|(id, _)| Chaos::is_rule_id(id));
        account.not_tried = NotTried::new(risks, has_faults, has_chaos);
    }
    let Some(model) = model else { return };
    if let Some(plan) = plan {
        account.add_situations(plan, &model.situations);
    }
    let claims_a_pass = header.expect.is_empty();
    let has_violation = stats.properties.values().any(|property| property.violated > 0);
    // A violation shows that the design was tested, unless it is only a quarantined one.
    let is_untested =
        if claims_a_pass { header.unexpected(stats).is_empty() } else { !has_violation };
    if header.slice.of <= 1 && stats.seeds > 0 {
        for finding in &model.findings() {
            match finding.kind {
                _ if claims_a_pass && withholds_passes(finding) => {
                    account.add_finding(Severity::Inconclusive, finding);
                }
                FindingKind::Defect if claims_a_pass => {}
                _ if is_untested => account.add_finding(Severity::Warning, finding),
                _ => {}
            }
        }
        if let Some(plan) = plan.filter(|_| is_untested && !claims_a_pass) {
            account.add_model_warnings(plan);
        }
    }
    account.model = Some(model);
}
