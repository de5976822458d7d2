//! Mergeable statistics over the seeds of a sweep.
//!
//! ```text
//!   block 0: SweepStats ─┐
//!   block 1: SweepStats ─┼─ add ──▶ total       counts add up, and each fingerprint
//!   block 2: SweepStats ─┘                      keeps its smallest seed
//! ```
//!
//! Merging is commutative and associative, so the total does not depend on how seeds are
//! distributed over threads or machines. Its size grows with the number of properties, rules and
//! *distinct* failures. Nothing is stored per seed, since any seed can be rerun.

mod written;

use super::{
    fingerprint::PANIC,
    lines::{as_hex, as_text},
};
use crate::{
    checkers::CheckResult, engine::faults::RuleCounts, engine::sim::progress::is_hang,
    scenario::model::Expect, search::prelude::*,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The pseudo-property under which runs that differ on a rerun are counted.
pub const NONDETERMINISM: &str = "nondeterminism";

/// Statistics over a set of seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "written::Stats", into = "written::Stats")]
pub struct SweepStats {
    /// How many seeds were run.
    pub seeds: u64,
    /// The number of seeds rerun in a second simulation to check determinism.
    #[doc(alias = "reruns")]
    pub twice: u64,
    /// The number of seeds with an unexpected failure.
    pub failing: u64,
    /// The number of runs that reached the event limit.
    pub cut_off: u64,
    /// The sum of the hashes of all runs: equal sweeps have equal sums.
    pub hashes: u128,
    /// The statistics of each property, by name.
    pub properties: BTreeMap<String, PropertyStats>,
    /// The statistics of each fault rule, by id.
    pub rules: BTreeMap<String, RuleStats>,
    /// For a rule that selects several occurrences or nodes, each seed in which all of them fired.
    pub whole_rules: BTreeMap<String, RuleStats>,
    /// The number of seeds that broke an assumption, or stored nothing in real servers.
    pub discarded: u64,
    /// The injections in those seeds, which do not count in `rules`.
    pub discarded_rules: BTreeMap<String, RuleStats>,
    /// The successful requests. `None` unless the nodes are real servers.
    pub successes: Option<Occurrences>,
    /// The answered requests of each kind that the clients of real servers have sent.
    pub answers: BTreeMap<String, Occurrences>,
    /// The events in the logs of real servers, by name.
    pub log_events: BTreeMap<String, Occurrences>,
    /// The kinds of seeds that the chaos of real servers has had, by name.
    pub(crate) seed_kinds: BTreeMap<String, KindStats>,
    /// The failures, by fingerprint. They are serialized as separate lines.
    pub failures: BTreeMap<Fingerprint, FailureSummary>,
}

/// The verdict counts of one property.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "PropertyTally")]
pub struct PropertyStats {
    /// The number of seeds in which the property could have been violated.
    pub exercised: u64,
    /// The number of seeds that violated the property.
    pub violated: u64,
    /// The number of seeds in which the checker gave up.
    pub unknown: u64,
    /// The number of occasions on which the property could have been violated, over all seeds.
    pub occasions: u64,
}

/// The injection counts of one fault rule, over all seeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "RuleTally")]
pub struct RuleStats {
    /// The number of seeds in which the fault rule had an effect.
    pub effective: u64,
    /// The number of times that the fault rule had an opportunity to fire.
    pub armed: u64,
    /// The number of injections skipped because they would have exceeded the limit on simultaneous
    /// faults.
    pub refused: u64,
    /// The number of injections.
    pub fired: u64,
    /// The number of effects that the injections had.
    pub effects: u64,
}

impl RuleStats {
    /// Records the counts of one seed.
    pub(super) fn record(&mut self, RuleCounts { armed, refused, fired, effects }: RuleCounts) {
        self.add(Self { effective: u64::from(effects > 0), armed, refused, fired, effects });
    }

    fn add(&mut self, other: Self) {
        self.effective += other.effective;
        self.armed += other.armed;
        self.refused += other.refused;
        self.fired += other.fired;
        self.effects += other.effects;
    }
}

/// How often something has occurred.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Occurrences {
    pub(crate) seeds: u64,
    pub(crate) times: u64,
}

impl Occurrences {
    /// Records the count of one seed.
    pub(super) fn record(&mut self, times: u64) {
        self.add(Self { seeds: u64::from(times > 0), times });
    }

    fn add(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.times += other.times;
    }
}

/// The seeds of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct KindStats {
    pub(crate) seeds: u64,
    pub(crate) failing: u64,
}

impl KindStats {
    pub(super) fn add(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.failing += other.failing;
    }
}

/// A summary of the failures with one fingerprint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(rename = "Failure")]
pub struct FailureSummary {
    /// The number of failing seeds.
    pub seeds: u64,
    /// The smallest failing seed.
    #[serde(with = "as_text")]
    pub smallest: u64,
    /// The trace hash of the smallest seed, or zero if it panicked.
    #[serde(with = "as_hex")]
    pub hash: u128,
    /// The witness or panic message of the smallest seed.
    #[doc(alias = "message")]
    pub sentence: String,
}

impl SweepStats {
    /// Creates zeroed statistics for a scenario's properties and fault rules.
    pub fn of(plan: &Plan) -> Self {
        let properties = plan.checks.iter().flat_map(|check| check.properties);
        Self {
            properties: properties.map(|p| (p.name.to_owned(), PropertyStats::default())).collect(),
            rules: plan.setup.rules.iter().map(|r| (r.id.clone(), RuleStats::default())).collect(),
            ..Self::default()
        }
    }

    /// Returns all counts of properties and of rules, under the names that they have in shards.
    pub(super) fn written_counts(
        &self,
    ) -> (BTreeMap<String, PropertyStats>, BTreeMap<String, RuleStats>) {
        let written::Stats { properties, rules, .. } = self.clone().into();
        (properties, rules)
    }

    /// Returns whether a seed has not returned.
    pub(crate) fn has_hang(&self) -> bool {
        self.failures.values().any(|failure| is_hang(&failure.sentence))
    }

    /// Records one seed's result for one property.
    pub(super) fn record_check(&mut self, judgement: &CheckResult) {
        let stats = entry(&mut self.properties, judgement.property);
        // A property without a bound counts what it measures, but nothing could have violated it.
        let occasions =
            if judgement.verdict == Verdict::NotExercised { 0 } else { judgement.exercised };
        stats.exercised += u64::from(occasions > 0);
        stats.occasions += occasions;
        stats.violated += u64::from(matches!(judgement.verdict, Verdict::Violated(_)));
        stats.unknown += u64::from(matches!(judgement.verdict, Verdict::Unknown(_)));
    }

    /// Records one seed's counts for one fault rule.
    pub(super) fn record_rule(&mut self, id: &str, counts: RuleCounts) {
        entry(&mut self.rules, id).record(counts);
    }

    /// Records a failure of one seed.
    pub(super) fn record_failure(
        &mut self,
        fingerprint: Fingerprint,
        seed: Seed,
        hash: u128,
        message: &str,
    ) {
        let existing = self.failures.get_mut(&fingerprint);
        if let Some(existing) = existing.filter(|existing| existing.smallest < seed.0) {
            existing.seeds += 1;
            return;
        }
        let failure =
            FailureSummary { seeds: 1, smallest: seed.0, hash, sentence: message.to_owned() };
        self.add_failure(fingerprint, failure);
    }

    /// Merges a group of failures with one fingerprint.
    pub fn add_failure(&mut self, fingerprint: Fingerprint, other: FailureSummary) {
        match self.failures.get_mut(&fingerprint) {
            None => {
                self.failures.insert(fingerprint, other);
            }
            Some(existing) => {
                let seeds = existing.seeds + other.seeds;
                if other.smallest < existing.smallest {
                    *existing = other;
                }
                existing.seeds = seeds;
            }
        }
    }

    /// Merges the statistics of other seeds.
    pub fn add(&mut self, other: Self) {
        self.seeds += other.seeds;
        self.twice += other.twice;
        self.failing += other.failing;
        self.cut_off += other.cut_off;
        self.hashes = self.hashes.wrapping_add(other.hashes);
        for (name, counts) in other.properties {
            let stats = entry(&mut self.properties, &name);
            stats.exercised += counts.exercised;
            stats.violated += counts.violated;
            stats.unknown += counts.unknown;
            stats.occasions += counts.occasions;
        }
        self.discarded += other.discarded;
        for (own, others) in [
            (&mut self.rules, other.rules),
            (&mut self.whole_rules, other.whole_rules),
            (&mut self.discarded_rules, other.discarded_rules),
        ] {
            for (id, counts) in others {
                own.entry(id).or_default().add(counts);
            }
        }
        if let Some(successes) = other.successes {
            self.successes.get_or_insert_default().add(successes);
        }
        for (kind, counts) in other.answers {
            self.answers.entry(kind).or_default().add(counts);
        }
        for (event, counts) in other.log_events {
            self.log_events.entry(event).or_default().add(counts);
        }
        for (kind, counts) in other.seed_kinds {
            self.seed_kinds.entry(kind).or_default().add(counts);
        }
        for (fingerprint, failure) in other.failures {
            self.add_failure(fingerprint, failure);
        }
    }
}

impl Fingerprint {
    /// Whether this is a panic or nondeterminism rather than a property violation.
    pub fn is_finding(&self) -> bool {
        [PANIC, NONDETERMINISM].contains(&self.property.as_str())
    }

    /// Whether `expect` allows this failure. Panics and nondeterminism are never expected.
    pub fn is_expected(&self, expect: &Expect) -> bool {
        !self.is_finding() && expect.allows(&self.property)
    }
}

/// Returns the entry for `name`, allocating the key only if it must be inserted.
pub(super) fn entry<'t, T: Default>(table: &'t mut BTreeMap<String, T>, name: &str) -> &'t mut T {
    if !table.contains_key(name) {
        table.insert(name.to_owned(), T::default());
    }
    table.get_mut(name).expect("the name was just inserted")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds the statistics of a single run with this seed that violates `property`.
    fn stats(seed: u64, property: &str) -> SweepStats {
        let mut stats =
            SweepStats { seeds: 1, hashes: u128::MAX - u128::from(seed), ..SweepStats::default() };
        let fingerprint = Fingerprint { property: property.to_owned(), shape: 7 };
        stats.record_failure(fingerprint, Seed(seed), 5, &format!("seed {seed}"));
        stats.record_rule(
            "a",
            RuleCounts { armed: seed, effects: seed % 2, ..RuleCounts::default() },
        );
        stats
    }

    #[test]
    fn merging_statistics_is_order_independent() {
        let parts = [stats(3, "p"), stats(1, "q"), stats(2, "p"), stats(9, "p")];
        let sum = |order: [usize; 4]| {
            order.iter().fold(SweepStats::default(), |mut sum, &part| {
                sum.add(parts[part].clone());
                sum
            })
        };
        let one = sum([0, 1, 2, 3]);
        assert_eq!(one, sum([3, 2, 1, 0]));
        assert_eq!(one, sum([2, 0, 3, 1]));
        assert_eq!((one.seeds, one.rules["a"].armed, one.rules["a"].effective), (4, 15, 3));
    }

    #[test]
    fn smallest_seed_represents_its_group() {
        let mut sum = stats(3, "p");
        sum.add(stats(2, "p"));
        sum.add(stats(9, "p"));
        let failure = sum.failures.values().next().expect("there is one failure group");
        assert_eq!((failure.seeds, failure.smallest, failure.sentence.as_str()), (3, 2, "seed 2"));
    }
}
