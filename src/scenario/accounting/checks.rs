//! Accounts for checks that the protocol cannot exercise.
//!
//! ```text
//!   checks: [Publication], protocol: Cdc ───▶ warning[SB0401]; it neither holds nor is violated
//!   Goodput(attempts: 3), protocol: System ─▶ warning[SB0401]; goodput.attempts is not exercised
//!   Staleness(k: 1) ────────────────────────▶ a sweep need not exercise staleness.time
//! ```
//!
//! A check that does not apply sees only some of the facts that it needs. It still runs, so that
//! what looks like a violation makes the run inconclusive instead of letting it pass.

use super::mark_unexercised;
use crate::{
    checkers::{history::STALENESS, selection::ONLY},
    engine::events::custom::CustomType as _,
    scenario::{applicability::applies_to, plan::Plan, prelude::*},
    vocabulary::patterns::Arrived,
};

pub(super) fn after_loading(registry: &Registry, plan: &mut Plan) {
    let Plan { protocol, text, catalog, checks, warnings, .. } = plan;
    let is_alone = checks.len() == 1;
    for check in
        checks.iter_mut().filter(|it| it.name == "Staleness" && registry.is_built_in(it.name))
    {
        let is_unset = |name| check.node.field(text, name).is_none_or(|it| it.text(text) == "None");
        let bounds = ["k", "t"].into_iter().zip(STALENESS);
        let unset: Vec<_> = bounds.filter(|(name, _)| is_unset(name)).map(|it| it.1).collect();
        // A sweep that checks nothing at all stays inconclusive.
        if !is_alone || check.properties.iter().any(|info| !unset.contains(&info.name)) {
            check.gaps.unrequested = unset;
        }
    }
    if !registry.is_built_in(protocol) {
        return;
    }
    for check in checks.iter_mut().filter(|check| registry.is_built_in(check.name)) {
        if !applies_to(protocol, check.name) {
            let message = format!("the check `{}` does not apply to {protocol}", check.name);
            let help =
                format!("remove it; `splitbrain explain {protocol}` lists the guarantees to check");
            let warning = Diagnostic::warning(Code::NotApplicable, check.span(), message.clone());
            warnings.push(warning.label("it has no verdict here").help(help));
            check.gaps.inapplicable = Some(message);
        } else if check.name == "Goodput" && !catalog.words.contains(&Arrived::INFO) {
            let reason = format!("{protocol} does not report the attempts of an operation");
            let setting = check.node.field(text, "attempts");
            let is_requested = setting.is_some() || check.node.field(text, ONLY).is_some();
            check.gaps.unrequested.extend((!is_requested).then_some("goodput.attempts"));
            warnings.extend(setting.map(|setting| {
                let message = format!("`attempts` cannot be checked: {reason}");
                let warning = Diagnostic::warning(Code::NotApplicable, setting.span, message);
                warning.label("never exercised").help("remove it")
            }));
        }
    }
}

pub(super) fn after_run(plan: &Plan, results: &mut [CheckResult]) {
    for check in &plan.checks {
        if let Some(reason) = &check.gaps.inapplicable {
            for result in results.iter_mut().filter(|result| check.covers(result.property)) {
                match result.verdict {
                    Verdict::Violated(_) | Verdict::Unknown(_) => {
                        result.verdict = Verdict::Unknown(reason.clone());
                        (result.exercised, result.note) = (0, reason.clone());
                    }
                    Verdict::Holds | Verdict::NotExercised => {
                        mark_unexercised(result, reason.clone());
                    }
                }
            }
        }
    }
}

impl Plan {
    /// Returns the properties that a sweep passes without exercising.
    pub(crate) fn unrequested_properties(&self) -> impl Iterator<Item = &'static str> {
        self.checks.iter().flat_map(|check| check.gaps.unrequested.iter().copied())
    }

    /// Creates the checkers of the checks that apply to the protocol.
    pub(crate) fn applicable_checkers(&self) -> Vec<Box<dyn Checker>> {
        let all = self.checkers().into_iter().zip(&self.checks);
        all.filter(|(_, check)| check.gaps.inapplicable.is_none()).map(|(it, _)| it).collect()
    }
}
