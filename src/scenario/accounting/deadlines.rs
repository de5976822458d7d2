//! Accounts for deadlines that lie after the end of the run.
//!
//! ```text
//!   work starts ────────────── unfinished ──────────────┤ the end ········▶│ deadline
//!                                                       └ it may or may not be met: inconclusive
//! ```
//!
//! A rule reports its open obligations. Those from the last tenth of the run are ordinary work in
//! progress, provided that an earlier deadline tested the rule; otherwise no scenario whose clients
//! or timers run to the end could pass. A longer run therefore always closes the gap.
//!
//! A built-in check reports only violations, so a *strict* copy with a deadline inside the run runs
//! beside it, and shows whether work is unfinished. Only checks with a late deadline pay for that.

use super::{FinishedRun, is_passing, is_violated, withhold_pass};
use crate::{
    base::text::decode::{decode_named, decode_parsed},
    checkers::{
        UnmetObligations,
        rules::{LENGTHEN, RECENT_DIVISOR},
    },
    scenario::{
        plan::{ConfiguredCheck, Plan},
        prelude::*,
    },
};

/// The checks whose `within` or `limit` is not a deadline for work.
const WITHOUT_DEADLINE: [&str; 3] = ["Goodput", "Convergence", "DataLoss"];

/// A deadline of a built-in check that work can miss after the end of the run.
pub(super) struct LateDeadline {
    /// The check's text, with a deadline inside the run.
    strict_text: String,
    reason: String,
}

pub(super) fn after_loading(registry: &Registry, plan: &mut Plan) {
    for index in 0..plan.checks.len() {
        let check = &plan.checks[index];
        if registry.is_built_in(check.name)
            && check.gaps.inapplicable.is_none()
            && !WITHOUT_DEADLINE.contains(&check.name)
        {
            plan.checks[index].gaps.late_deadline = late_deadline(plan, check);
        }
    }
}

fn late_deadline(plan: &Plan, check: &ConfiguredCheck) -> Option<LateDeadline> {
    let text = &plan.text;
    let setup = &plan.setup;
    let length = setup.end.saturating_since(Time::ZERO);
    let clients_end = Some(setup.until).filter(|until| *until < setup.end);
    let settling = setup.end.saturating_since(setup.heal_at.or(clients_end).unwrap_or(Time::ZERO));
    // `within` counts from the end of faults, and zero makes all work due. `limit` always counts.
    let settings =
        [("within", settling, Duration::ZERO), ("limit", length, length / RECENT_DIVISOR)];
    settings.into_iter().find_map(|(name, available, strict)| {
        let node = check.node.field(text, name)?;
        let written: Duration = decode_parsed(text, node, node.span).ok()?;
        let before = &text[check.span().start..node.span.start];
        let after = &text[node.span.end..check.span().end];
        (available < written).then(|| LateDeadline {
            strict_text: format!("{before}\"{strict}\"{after}"),
            reason: format!(
                "the run leaves {available} for work to finish, which is less than `{name}` \
                 ({written}), and some work is slow or unfinished: shorten `{name}`, or {LENGTHEN}"
            ),
        })
    })
}

/// Builds the strict copy of each check with a late deadline.
pub(in crate::scenario) fn strict_checkers(plan: &Plan) -> impl Iterator<Item = Box<dyn Checker>> {
    plan.checks.iter().filter_map(|check| {
        let text = &check.gaps.late_deadline.as_ref()?.strict_text;
        let root = SyntaxTree::parse(text).ok()?.root;
        check.entry.checker(text, &decode_named(text, &root).ok()?, &plan.catalog).ok()
    })
}

pub(super) fn after_run(run: &FinishedRun<'_>, results: &mut [CheckResult]) {
    for result in results.iter_mut().filter(|result| is_passing(result)) {
        let property = result.property;
        let of_rule = || run.unmet_obligations(property)?.undecided(run.end.end);
        let of_check = || {
            run.strict_results.iter().find(|it| it.property == property && is_violated(it))?;
            let check = run.plan.checks.iter().find(|check| check.covers(property))?;
            Some(check.gaps.late_deadline.as_ref()?.reason.clone())
        };
        if let Some(reason) = of_rule().or_else(of_check) {
            withhold_pass(run.plan, result, reason);
        }
    }
}

impl FinishedRun<'_> {
    pub(super) fn unmet_obligations(&self, property: &str) -> Option<UnmetObligations> {
        self.checkers.iter().find_map(|checker| checker.unmet_obligations(property))
    }
}
