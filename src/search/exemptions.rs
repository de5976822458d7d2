//! The properties that a sweep passes without exercising, because they do not apply.
//!
//! `scenario::accounting::premises` finds the exemptions, and the sweep's results confirm or refute them.

use super::{
    floors::CoverageFloor,
    requirements::{Requirement, Unreached},
};
use crate::search::prelude::*;

/// Removes what a guard no longer needs from its seeds, because the seed that first failed has it: a
/// random fault, and the `sometimes` invariants that it has reached.
pub(super) fn drop_requirements_met_by(stats: &SweepStats, requirements: &mut Vec<Requirement>) {
    if (Exemptions { requirements, stats }).unfired_random_faults().is_empty() {
        requirements.retain(|it| !matches!(it, Requirement::RandomFault { .. }));
    }
    let mut met = Vec::new();
    for requirement in requirements.iter() {
        if let Requirement::Sometimes { property } = requirement
            && CoverageFloor::seen(property, stats) > Some(0)
        {
            met.push(Requirement::one_seed(property));
        }
    }
    requirements.retain(|it| !met.contains(it));
}

/// The exemptions of a sweep, with the results that confirm or refute them.
pub(super) struct Exemptions<'a> {
    requirements: &'a [Requirement],
    stats: &'a SweepStats,
}

impl<'a> Exemptions<'a> {
    pub(super) fn of(header: &'a SweepHeader, stats: &'a SweepStats) -> Self {
        Self { requirements: &header.requirements, stats }
    }

    /// Returns whether the sweep shows that a property does not apply, so that it needs no seed.
    pub(super) fn covers(&self, name: &str) -> bool {
        let mut is_ruled_out = false;
        let mut is_needed = false;
        for requirement in self.requirements {
            match requirement {
                Requirement::RuledOut { property } => is_ruled_out |= property == name,
                Requirement::RuledOutByFault { property, fault, injections_min } => {
                    is_ruled_out |=
                        property == name && spared_no_seed(self.stats, fault, *injections_min);
                }
                Requirement::OneIsNeeded { properties } => {
                    is_needed |= properties.iter().any(|it| it == name)
                        && properties.iter().all(|member| self.is_untouched(member));
                }
                Requirement::Floor(floor) => {
                    is_needed |=
                        floor.of.as_deref() == Some(name) && floor.least.of(self.stats.seeds) > 0;
                }
                _ => {}
            }
        }
        is_ruled_out && !is_needed && self.is_untouched(name)
    }

    /// Returns whether the sweep is of a guard for another property than this one.
    pub(super) fn guards_another(&self, name: &str) -> bool {
        self.requirements
            .iter()
            .any(|it| matches!(it, Requirement::Guarded { property } if property != name))
    }

    pub(super) fn unreached_bug(&self) -> Option<Unreached> {
        self.requirements.iter().find_map(|requirement| match requirement {
            Requirement::Unreached(reason) => Some(*reason),
            _ => None,
        })
    }

    /// Returns the faults of a guard that have random triggers, unless one of them has fired.
    pub(super) fn unfired_random_faults(&self) -> Vec<&'a str> {
        let mut unfired = Vec::new();
        for requirement in self.requirements {
            let Requirement::RandomFault { fault } = requirement else { continue };
            if self.stats.rules.get(fault).is_some_and(|rule| rule.fired > 0) {
                return Vec::new();
            }
            unfired.push(fault.as_str());
        }
        unfired
    }

    fn is_untouched(&self, property: &str) -> bool {
        let counts = self.stats.properties.get(property);
        counts.is_none_or(|counts| counts.exercised + counts.unknown == 0)
    }
}

/// Returns whether a fault affected every seed, with at least `injections_min` on average.
pub(super) fn spared_no_seed(stats: &SweepStats, id: &str, injections_min: u64) -> bool {
    stats.rules.get(id).is_some_and(|rule| {
        let seeds = stats.kept_seeds();
        rule.effective == seeds && injections_min.saturating_mul(seeds) <= rule.fired
    })
}
