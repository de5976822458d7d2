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
    checkers::history::STALENESS,
    engine::events::custom::CustomType as _,
    scenario::{applicability::applies_to, plan::Plan, prelude::*},
    vocabulary::patterns::Arrived,
};

pub(super) fn after_loading(registry: &Registry, plan: &mut Plan) {
    let Plan { protocol, text, catalog, checks, warnings, .. } = plan;
    for check in checks.iter_mut() {
        check.gaps.is_built_in = registry.is_built_in(check.name);
    }
    for check in checks.iter_mut().filter(|it| it.name == "Staleness" && it.gaps.is_built_in) {
        for (bound, property) in ["k", "t"].into_iter().zip(STALENESS) {
            if check.node.field(text, bound).is_none_or(|it| it.text(text) == "None") {
                check.gaps.unrequested.push((property, format!("`Staleness` sets no `{bound}`")));
            }
        }
    }
    if !registry.is_built_in(protocol) {
        return;
    }
    for check in checks.iter_mut().filter(|check| check.gaps.is_built_in) {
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
            if setting.is_none() {
                check.gaps.unrequested.push(("goodput.attempts", reason.clone()));
            }
            warnings.extend(setting.map(|setting| {
                let message = format!("`attempts` cannot be checked: {reason}");
                let warning = Diagnostic::warning(Code::NotApplicable, setting.span, message);
                warning.label("never exercised").help("remove it")
            }));
        }
    }
}

/// Warns about each omitted step whose property is not checked, because a pass says nothing about it.
pub(super) fn warn_of_unchecked_omissions(registry: &Registry, plan: &mut Plan, root: &SyntaxNode) {
    // A scenario that expects a violation claims no pass. A user's step may guard an assertion.
    if !plan.expect.violations().is_empty() || !registry.is_built_in(&plan.protocol) {
        return;
    }
    let span = root.field(&plan.text, "ablate").unwrap_or(root).span;
    for (index, step) in (0..).zip(plan.catalog.ablatable_steps()) {
        if !plan.setup.is_ablated(index) || plan.checks_property(step.guards) {
            continue;
        }
        let (name, property) = (step.name, step.guards);
        let message = format!("omitting `{name}` can violate `{property}`, which no check tests");
        let help = format!("add the check that `splitbrain explain {property}` names");
        let warning = Diagnostic::warning(Code::NotApplicable, span, message);
        plan.warnings.push(warning.label("its effect is not checked").help(help));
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
    /// Creates the checkers of the checks that apply to the protocol.
    pub(crate) fn applicable_checkers(&self) -> Vec<Box<dyn Checker>> {
        let all = self.checkers().into_iter().zip(&self.checks);
        all.filter(|(_, check)| check.gaps.inapplicable.is_none()).map(|(it, _)| it).collect()
    }
}
