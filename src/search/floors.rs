//! Coverage thresholds (floors): the minimum number of seeds that must exercise a property or fault
//! rule.
//!
//! ```text
//!   12                 every property in 12 seeds, if all are expected to hold
//!   5%                 the same, as a fraction of the seeds
//!   durability=10%     this property or fault rule, regardless of the expectation
//! ```
//!
//! A sweep below a floor is inconclusive. An unnamed floor overrides the scenario's `exercised`,
//! and a property's floor overrides both, whether higher or lower. Unnamed floors do not apply to
//! scenarios that expect a violation, since their other properties need not be exercised. Floors
//! count seeds rather than occurrences, so that a single long run cannot meet them.

use crate::{
    base::quantity::Probability,
    checkers::rules::is_reachability,
    engine::faults::{FaultCondition, FaultRule, Swarm, script::ScriptFallback},
    search::prelude::*,
};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The suffix of a floor that needs one injection of a fault rule, with or without an effect, in
/// any sweep of at least its number of seeds.
const INJECTED: &str = ":injected";
/// The suffix of the statistics that count the seeds in which a rule fired at all of its occurrences
/// and nodes. Only a rule that selects several has them.
const WHOLE: &str = ":whole";
/// The suffix of a floor that only marks a `Sometimes` rule, for which a header has no field.
const SOMETIMES: &str = ":sometimes";

/// A swarm omits a fault in half of its seeds, and so in all of these once in a million sweeps.
const SWARM_SEEDS_MIN: u64 = 20;

/// The minimum number of seeds that must exercise a property or fault rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct CoverageFloor {
    /// A property name or fault rule id. `None` means every property, if all are expected to hold.
    pub of: Option<String>,
    /// The required number of seeds.
    pub least: SeedThreshold,
}

/// A minimum number of seeds, absolute or relative.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeedThreshold {
    /// An absolute count.
    Seeds(u64),
    /// A fraction of the seeds that were run.
    Share(Probability),
}

impl SeedThreshold {
    /// Returns the required count for a sweep of `seeds` seeds, rounded up.
    pub fn of(self, seeds: u64) -> u64 {
        match self {
            Self::Seeds(minimum) => minimum,
            Self::Share(Probability::ALWAYS) => seeds,
            Self::Share(share) => {
                let part = u128::from(seeds) * u128::from(share.as_word());
                // Compensate for the error of representing a decimal fraction in units of 2^-64.
                let rounding = u128::from(seeds);
                u64::try_from((part.saturating_sub(rounding)).div_ceil(1 << 64)).unwrap_or(seeds)
            }
        }
    }
}

impl CoverageFloor {
    /// Returns the floors that a scenario implies. One seed must reach each `Sometimes` rule and, if
    /// all properties are to hold, inject each fault that is not left to chance. A property that does
    /// not apply needs no seed.
    pub(crate) fn implied_by(plan: &Plan) -> Vec<Self> {
        if let Some(guard) = plan.guard() {
            return Self::of_guard(plan, guard.property());
        }
        let floor = |name| Self { of: Some(name), least: SeedThreshold::Seeds(1) };
        let mut floors = Self::of_reachability_rules(plan);
        if plan.expect.violations().is_empty() {
            let rules = WrittenRule::all(plan.setup.written_rules()).map(|rule| rule.first());
            floors.extend(rules.filter_map(|rule| Self::of_fault(plan, rule)));
            let rules = WrittenRule::all(plan.setup.written_rules());
            let rules = rules.filter(WrittenRule::may_fire_in_part);
            floors.extend(rules.map(|rule| floor(whole_key(&rule.first().id) + INJECTED)));
            floors.extend(super::exemptions::floors(plan));
        }
        floors
    }

    fn of_reachability_rules(plan: &Plan) -> Vec<Self> {
        let properties = plan.checks.iter().flat_map(|check| check.properties);
        let names = properties.filter(|it| is_reachability(it));
        let names = names.flat_map(|it| [it.name.to_owned(), format!("{}{SOMETIMES}", it.name)]);
        names.map(|name| Self { of: Some(name), least: SeedThreshold::Seeds(1) }).collect()
    }

    /// A guard needs its own property, its `Sometimes` rules, the faults that occur at random times, and
    /// one of its random faults. A repair may remove the trigger of any other fault.
    fn of_guard(plan: &Plan, property: &str) -> Vec<Self> {
        let mut floors = vec![super::exemptions::guard_floor(property)];
        // A saved run is too short to reach everything.
        if plan.setup.script.otherwise == ScriptFallback::Drawn {
            floors.extend(Self::of_reachability_rules(plan));
        }
        if plan.setup.chaos.is_none() {
            let rules = WrittenRule::all(&plan.setup.rules).map(|rule| rule.first());
            let rules = rules.filter(|rule| rule.when.is_random());
            floors.extend(rules.map(|rule| super::exemptions::random_fault_floor(&rule.id)));
        }
        let rules = WrittenRule::all(plan.setup.written_rules()).map(|rule| rule.first());
        let rules = rules.filter(|rule| rule.when.is_random());
        floors.extend(rules.filter_map(|rule| Self::of_fault(plan, rule)));
        floors
    }

    fn of_fault(plan: &Plan, rule: &FaultRule) -> Option<Self> {
        let least = SeedThreshold::Seeds(seeds_to_inject(plan, &rule.when)?);
        Some(Self { of: Some(format!("{}{INJECTED}", rule.id)), least })
    }

    /// Returns the id of the fault rule, if this floor counts its injections.
    pub(super) fn injected_fault(&self) -> Option<&str> {
        self.of.as_deref()?.strip_suffix(INJECTED)
    }

    /// Returns the name of the `Sometimes` rule, if this floor marks one.
    pub(super) fn reachability_rule(&self) -> Option<&str> {
        self.of.as_deref()?.strip_suffix(SOMETIMES)
    }

    /// Returns how many seeds exercised the named property or fault rule, or `None` if it is
    /// unknown.
    pub fn seen(name: &str, stats: &SweepStats) -> Option<u64> {
        let property = stats.properties.get(name).map(|property| property.exercised);
        property.or_else(|| stats.rules.get(name).map(|rule| rule.effective))
    }
}

/// Returns the key of the statistics that count the seeds in which all parts of a rule fired.
pub(super) fn whole_key(id: &str) -> String {
    format!("{id}{WHOLE}")
}

/// Returns the rule's id, if this is such a key.
pub(super) fn rule_of_whole_key(key: &str) -> Option<&str> {
    key.strip_suffix(WHOLE)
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

impl FromStr for CoverageFloor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, minimum) = match text.rsplit_once('=') {
            Some((name, minimum)) => (Some(name), minimum),
            None => (None, text),
        };
        let invalid = || {
            format!(
                "`{text}` is not a number or share of seeds: write 12, 5%, durability=12 or \
                 durability=5%"
            )
        };
        if name.is_some_and(str::is_empty) {
            return Err(invalid());
        }
        let minimum = if minimum.ends_with('%') {
            SeedThreshold::Share(minimum.parse().map_err(|_| invalid())?)
        } else {
            SeedThreshold::Seeds(minimum.parse().map_err(|_| invalid())?)
        };
        Ok(Self { of: name.map(str::to_owned), least: minimum })
    }
}

impl fmt::Display for CoverageFloor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(name) = &self.of {
            write!(f, "{name}=")?;
        }
        match self.least {
            SeedThreshold::Seeds(minimum) => write!(f, "{minimum}"),
            SeedThreshold::Share(share) => write!(f, "{share}"),
        }
    }
}

impl From<CoverageFloor> for String {
    fn from(floor: CoverageFloor) -> Self {
        floor.to_string()
    }
}

impl TryFrom<String> for CoverageFloor {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floor_round_trips() {
        for text in ["12", "5%", "durability=10%", "window=1", "a.b=0.5%"] {
            assert_eq!(
                text.parse::<CoverageFloor>().expect("the text is a valid floor").to_string(),
                text
            );
        }
        for text in ["", "=3", "x=", "-1", "x=y", "101%"] {
            assert!(
                text.parse::<CoverageFloor>()
                    .is_err_and(|error| error.contains("not a number or share")),
                "{text}"
            );
        }
    }

    #[test]
    fn a_share_is_rounded_up_to_whole_seeds() {
        let least = |text: &str, seeds| {
            text.parse::<CoverageFloor>().expect("the text is a valid floor").least.of(seeds)
        };
        assert_eq!(least("10%", 1_000), 100);
        assert_eq!(least("10%", 1_001), 101);
        assert_eq!(least("33.3%", 1_000), 333);
        assert_eq!((least("100%", 7), least("0%", 7), least("5", 7)), (7, 0, 5));
    }
}
