//! Gives an inconclusive sweep the text that repairs its scenario.
//!
//! ```text
//!   a fault was never injected ─────▶ budget: AtMost(unavailable: 1, amnesia: 1)
//!   a property was never exercised ─▶ only: ["the", "others"]
//!   the same in a guard ────────────▶ guard: (property: "p", allow_unexercised: true)
//! ```

use super::{
    sweep_account::decided_seeds,
    verdict::{Uninjected, uninjected_faults},
};
use crate::{
    checkers::{rules, support::selection::short_name},
    engine::faults::{CrashMode, FaultAction, FaultBudget, FaultCondition, FaultRule},
    scenario::{accounting::Account, guard::GuardSettings},
    search::prelude::*,
};

const ONLY_DISCARDED: &str = "each seed with it breaks an assumption, and is discarded: make the \
                              fault milder, weaken the assumption, or remove the fault";

pub(super) fn add(
    account: &mut Account,
    plan: &Plan,
    (header, stats): (&SweepHeader, &SweepStats),
) {
    for fault in uninjected_faults(header, stats) {
        let (id, counts) = match fault {
            Uninjected::Never(id, counts) => (id, counts),
            Uninjected::NeverWhole(id) => {
                if stats.rules.get(id).is_some_and(|rule| 0 < rule.fired) {
                    account.add_partly_injected_fault(id);
                }
                continue;
            }
        };
        let rule = plan.setup.rules.iter().find(|rule| rule.id == id);
        let help = match stats.is_only_in_discarded_seeds(id) {
            true => Some(ONLY_DISCARDED.to_owned()),
            false => rule.and_then(|rule| fault_repair(plan, rule, counts.refused > 0)),
        };
        account.add_uninjected_fault(id, help);
    }
    // The missing fault may be all that keeps a property from being exercised.
    if uninjected_faults(header, stats).next().is_some() {
        return;
    }

    let idle = decided_seeds(header, stats).filter(|(_, seeds)| *seeds == 0);
    let idle: Vec<&str> = idle.map(|(name, _)| name).collect();
    if let Some(guard) = plan.guard().filter(|guard| idle.contains(&guard.property())) {
        // A guard must check its property, so `only` cannot leave that out.
        let settings = guard.settings.clone();
        let settings = GuardSettings { allow_unexercised: true, near: false, ..settings };
        account.unexercised_guard = Some((guard.property().to_owned(), settings.text()));
        return;
    }
    for check in plan.checks.iter().filter(|check| check.name != rules::ENTRY.name) {
        let names = check.properties.iter().map(|property| property.name);
        let (unexercised, others): (Vec<&str>, Vec<&str>) = names.partition(|it| idle.contains(it));
        let others: Vec<String> = others.iter().map(|it| format!("{:?}", short_name(it))).collect();
        let only = format!("only: [{}]", others.join(", "));
        let has_settings = check.has_settings();
        let repair = match (others.is_empty(), check.is_listed()) {
            (true, true) => format!("remove the check `{}`", check.name),
            (true, false) => continue,
            (false, true) if has_settings => format!("give the check `{}` `{only}`", check.name),
            (false, _) => format!("write `{}({only})` in `checks`", check.name),
        };
        let repairs = unexercised.into_iter().map(|property| (property, repair.clone()));
        account.selections.extend(repairs);
    }
}

/// Gives the advice about the budget also to a sweep that is too small to be inconclusive.
pub(super) fn add_budget_advice(account: &mut Account, plan: &Plan, stats: &SweepStats) {
    for rule in WrittenRule::all(plan.setup.written_rules()).map(|rule| rule.first()) {
        let counts = stats.rules.get(&rule.id).copied().unwrap_or_default();
        if counts.fired == 0 && counts.refused > 0 {
            account.advise_on_uninjected_fault(&rule.id, fault_repair(plan, rule, true));
        }
    }
}

/// Returns the change with which a fault would be injected.
fn fault_repair(plan: &Plan, rule: &FaultRule, was_refused: bool) -> Option<String> {
    let setup = &plan.setup;
    let (start, count) = match rule.when {
        FaultCondition::At(at) => (at, 1),
        FaultCondition::Times { count, within } => (within.0, count.1),
        _ if was_refused => (Time::ZERO, 1),
        _ => return Some("its trigger did not occur while faults were allowed".to_owned()),
    };
    if let Some(tail) = setup.heal_at.filter(|tail| *tail <= start) {
        return Some(format!(
            "no faults are injected in the quiet tail, which begins at {tail}: schedule it earlier, \
             or shorten `run.quiet_tail`"
        ));
    }
    let FaultBudget::Enforce(tolerance) = setup.budget else { return None };
    let unavailable = tolerance.unavailable_max;
    let amnesia = tolerance.amnesia_max;
    let budget = match rule.what {
        _ if !was_refused => return None,
        // The parts of such a rule strike several nodes at once.
        _ if setup.rules.iter().filter(|part| part.id == rule.id).count() > 1 => {
            "Unlimited".to_owned()
        }
        _ if unavailable == u16::MAX => "Unlimited".to_owned(),
        FaultAction::Crash { disk: CrashMode::Wipe, .. } if amnesia == 0 => {
            format!("AtMost(unavailable: {}, amnesia: {count})", unavailable.max(1))
        }
        FaultAction::Crash { .. } | FaultAction::Pause { .. } if unavailable == 0 => {
            format!("AtMost(unavailable: 1, amnesia: {amnesia})")
        }
        _ => "Unlimited".to_owned(),
    };
    let allowed = match unavailable {
        u16::MAX => format!("{amnesia} wiped"),
        _ => format!("{unavailable} unavailable and {amnesia} wiped"),
    };
    Some(format!("the budget allows {allowed} nodes: write `budget: {budget}`"))
}
