//! What a sweep must exercise in order to pass, and what it need not.
//!
//! ```text
//!   --require-exercised ─┬─▶ the header's requirements ──▶ verdict
//!   the scenario ────────┘
//! ```
//!
//! They are part of the header, so that `merge` reaches the same verdict without the scenario.

mod written;

use super::floors::{CoverageFloor, SeedThreshold};
use crate::{
    checkers::rules::is_reachability,
    engine::faults::{FaultCondition, FaultRule, Swarm, script::ScriptFallback},
    scenario::accounting::Proof,
    search::prelude::*,
};
use serde::{Deserialize, Serialize};

/// A swarm omits a fault in half of its seeds, and so in all of these once in a million sweeps.
const SWARM_SEEDS_MIN: u64 = 20;

/// A condition of a sweep's pass, or an exemption from one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Requirement {
    /// Enough seeds must exercise a property or fault. This overrides its exemptions.
    Floor(CoverageFloor),
    /// A sweep of at least `seeds_min` seeds must inject the fault, with or without an effect.
    Injected { fault: String, seeds_min: u64 },
    /// One seed must inject the fault at all of its occurrences and nodes.
    InjectedWhole { fault: String },
    /// The property is a `Sometimes` rule, which cannot fail.
    Sometimes { property: String },
    /// The scenario rules the property out.
    RuledOut { property: String },
    /// A fault rules the property out, if it is injected this often in every seed.
    RuledOutByFault { property: String, fault: String, injections_min: u64 },
    /// These are all the properties of a check, so one of them must be exercised.
    OneIsNeeded { properties: Vec<String> },
    /// The scenario is a guard of this property, so the others need not be exercised or decided.
    Guarded { property: String },
    /// The scenario is a guard whose pinned runs say nothing about its bug.
    Unreached(Unreached),
    /// The scenario is a guard, and this fault has a random trigger. One such fault must fire.
    RandomFault { fault: String },
    /// The search that a guard repeats has found a violation, which the command shows. No seeds meet this.
    Explored { property: String, command: String },
}

/// The reason why no pinned run of a guard reaches its bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreached {
    /// The guard has no seed, and its minimal run does not load.
    NoPinnedRun,
    Discarded,
    /// The search that has found the bug has ended without a result.
    Unexplored,
}

impl Unreached {
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::NoPinnedRun => {
                "the guard's minimal run does not load, and no seed is known to reach its bug"
            }
            Self::Unexplored => "the guard's search has no result",
            Self::Discarded => {
                "the protocol's assumptions discard the runs that showed the guard's bug: if the \
                 assumptions are right, delete the guard"
            }
        }
    }
}

impl Requirement {
    /// Returns the floors of a command, and then the requirements of its scenario.
    pub(crate) fn all(floors: &[CoverageFloor], plan: &Plan) -> Vec<Self> {
        floors.iter().cloned().map(Self::Floor).chain(Self::implied_by(plan)).collect()
    }

    /// Returns the requirements of a scenario. One seed must reach each `Sometimes` rule and, if all
    /// properties are to hold, inject each fault that is not left to chance. A property that does not
    /// apply needs no seed.
    pub(crate) fn implied_by(plan: &Plan) -> Vec<Self> {
        if let Some(guard) = plan.guard() {
            return Self::of_guard(plan, guard.property());
        }
        let mut all = Self::of_reachability_rules(plan);
        if plan.expect.violations().is_empty() {
            let rules = || WrittenRule::all(plan.setup.written_rules());
            all.extend(rules().filter_map(|rule| Self::of_fault(plan, rule.first())));
            for rule in rules().filter(WrittenRule::may_fire_in_part) {
                all.push(Self::InjectedWhole { fault: rule.first().id.clone() });
            }
            all.extend(Self::of_exemptions(plan));
        }
        all
    }

    /// Requires one seed that exercises the property.
    pub(super) fn one_seed(property: &str) -> Self {
        Self::Floor(CoverageFloor { of: Some(property.to_owned()), least: SeedThreshold::Seeds(1) })
    }

    pub(super) fn floor(&self) -> Option<&CoverageFloor> {
        match self {
            Self::Floor(floor) => Some(floor),
            _ => None,
        }
    }

    /// Returns the floors that a user has given. Those of `Sometimes` rules come from the scenario.
    pub(super) fn of_user(all: &[Self]) -> impl Iterator<Item = &CoverageFloor> {
        let is_implied = |floor: &CoverageFloor| {
            all.iter().any(|it| matches!(it, Self::Sometimes { property } if Self::one_seed(property).floor() == Some(floor)))
        };
        all.iter().filter_map(Self::floor).filter(move |floor| !is_implied(floor))
    }

    fn of_reachability_rules(plan: &Plan) -> Vec<Self> {
        let properties = plan.checks.iter().flat_map(|check| check.properties);
        let names = properties.filter(|it| is_reachability(it)).map(|it| it.name);
        names
            .flat_map(|it| [Self::one_seed(it), Self::Sometimes { property: it.to_owned() }])
            .collect()
    }

    /// A guard needs its own property, its `Sometimes` rules, the faults that occur at random times, and
    /// one of its random faults. A repair may remove the trigger of any other fault.
    fn of_guard(plan: &Plan, property: &str) -> Vec<Self> {
        let mut all = vec![Self::Guarded { property: property.to_owned() }];
        // A saved run is too short to reach everything.
        if plan.setup.script.otherwise == ScriptFallback::Drawn {
            all.extend(Self::of_reachability_rules(plan));
        }
        let rules = WrittenRule::all(plan.setup.written_rules()).map(|rule| rule.first());
        let random: Vec<_> = rules.filter(|rule| rule.when.is_random()).collect();
        if plan.setup.chaos.is_none() {
            all.extend(random.iter().map(|rule| Self::RandomFault { fault: rule.id.clone() }));
        }
        all.extend(random.iter().filter_map(|rule| Self::of_fault(plan, rule)));
        all
    }

    fn of_fault(plan: &Plan, rule: &FaultRule) -> Option<Self> {
        Some(Self::Injected {
            fault: rule.id.clone(),
            seeds_min: seeds_to_inject(plan, &rule.when)?,
        })
    }

    fn of_exemptions(plan: &Plan) -> Vec<Self> {
        let mut exemptions = plan.exemptions();
        exemptions.retain(|it| !it.is_named);

        let mut all = Vec::new();
        for exemption in &exemptions {
            let property = exemption.property.to_owned();
            all.push(match &exemption.proof {
                Proof::Text | Proof::Sweep => Self::RuledOut { property },
                Proof::Fault { id, injections_min } => Self::RuledOutByFault {
                    property,
                    fault: id.clone(),
                    injections_min: *injections_min,
                },
            });
        }
        all.dedup();
        for group in plan.wholly_exempt(&exemptions) {
            all.push(Self::OneIsNeeded {
                properties: group.into_iter().map(str::to_owned).collect(),
            });
        }
        all
    }
}

/// Returns the size from which a sweep must inject a fault, or `None` if it may never occur.
fn seeds_to_inject(plan: &Plan, when: &FaultCondition) -> Option<u64> {
    match when {
        FaultCondition::Times { count: (1.., _), .. } => match plan.setup.swarm {
            Swarm::Off => Some(1),
            Swarm::PerSeed => Some(SWARM_SEEDS_MIN),
        },
        _ if when.is_random() => None,
        _ => Some(1),
    }
}
