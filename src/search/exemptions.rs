//! The properties that a sweep passes without exercising, because they do not apply.
//!
//! ```text
//!   durability:exempt=0                          the scenario rules it out
//!   atomic_commit.nontriviality:exempt:crash=1   so does `crash`, if injected once in every seed
//!   recovery.prefix|recovery.read:any=1          but one of these must be exercised
//! ```
//!
//! `scenario::accounting::premises` finds the exemptions. The released header can gain no field, so
//! they travel among its floors, and `merge` reaches the same verdict without the scenario.

use super::floors::{CoverageFloor, SeedThreshold};
use crate::{scenario::accounting::Proof, search::prelude::*};

const EXEMPT: &str = ":exempt";
const ANY: &str = ":any";
const SEPARATOR: &str = "|";

/// Returns the floors that record a scenario's exemptions.
pub(super) fn floors(plan: &Plan) -> Vec<CoverageFloor> {
    let floor = |name, count| CoverageFloor { of: Some(name), least: SeedThreshold::Seeds(count) };
    let mut exemptions = plan.exemptions();
    exemptions.retain(|it| !it.is_named);

    let mut floors = Vec::new();
    for exemption in &exemptions {
        let property = exemption.property;
        floors.push(match &exemption.proof {
            Proof::Text | Proof::Sweep => floor(format!("{property}{EXEMPT}"), 0),
            Proof::Fault { id, injections_min } => {
                floor(format!("{property}{EXEMPT}:{id}"), *injections_min)
            }
        });
    }
    floors.dedup();
    let groups = plan.wholly_exempt(&exemptions);
    floors.extend(groups.iter().map(|group| floor(group.join(SEPARATOR) + ANY, 1)));
    floors
}

/// Returns whether a sweep shows that a property does not apply, so that it needs no seed.
pub(super) fn is_exempt(header: &SweepHeader, stats: &SweepStats, property: &str) -> bool {
    let is_untouched = |name: &str| {
        stats.properties.get(name).is_none_or(|counts| counts.exercised + counts.unknown == 0)
    };
    let mut is_ruled_out = false;
    for CoverageFloor { of, least } in &header.floors {
        let Some(name) = of else { continue };
        let count = least.of(stats.seeds);
        if let Some(group) = name.strip_suffix(ANY) {
            let members = || group.split(SEPARATOR);
            if members().any(|member| member == property) && members().all(is_untouched) {
                return false;
            }
        }
        match name.strip_prefix(property) {
            // `--require-exercised` names it.
            Some("") if count > 0 => return false,
            Some(EXEMPT) => is_ruled_out = true,
            Some(rest) => {
                let fault = rest.strip_prefix(EXEMPT).and_then(|rest| rest.strip_prefix(':'));
                is_ruled_out |= fault.is_some_and(|id| spared_no_seed(stats, id, count));
            }
            None => {}
        }
    }
    is_ruled_out && is_untouched(property)
}

/// Returns whether a fault affected every seed, with at least `injections_min` on average.
pub(super) fn spared_no_seed(stats: &SweepStats, id: &str, injections_min: u64) -> bool {
    stats.rules.get(id).is_some_and(|rule| {
        rule.effective == stats.seeds && injections_min.saturating_mul(stats.seeds) <= rule.fired
    })
}
