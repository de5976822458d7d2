//! The statistics as shards and JSON have them: in two tables, with names that no property can have.
//!
//! ```text
//!   properties   (discarded) · (successful requests) · (answered) KIND · (event) NAME · (seeds with) KIND
//!   rules        ID:whole · ID:(discarded)
//! ```

use super::{KindStats, Occurrences, PropertyStats, RuleStats, SweepStats, as_hex};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const DISCARDED: &str = "(discarded)";
const SUCCESSES: &str = "(successful requests)";
const ANSWERS_PREFIX: &str = "(answered) ";
const EVENT_PREFIX: &str = "(event) ";
/// Its occasions are its failing seeds.
const KIND_PREFIX: &str = "(seeds with) ";
const WHOLE_SUFFIX: &str = ":whole";
const DISCARDED_SUFFIX: &str = ":(discarded)";

#[derive(Serialize, Deserialize)]
#[serde(rename = "Tally", deny_unknown_fields)]
pub(super) struct Stats {
    seeds: u64,
    twice: u64,
    failing: u64,
    cut_off: u64,
    #[serde(with = "as_hex")]
    hashes: u128,
    pub(super) properties: BTreeMap<String, PropertyStats>,
    pub(super) rules: BTreeMap<String, RuleStats>,
}

impl From<SweepStats> for Stats {
    fn from(stats: SweepStats) -> Self {
        let SweepStats {
            seeds, twice, failing, cut_off, hashes, mut properties, mut rules, ..
        } = stats;
        let mut add = |name: String, Occurrences { seeds, times }| {
            properties.insert(
                name,
                PropertyStats { exercised: seeds, occasions: times, ..PropertyStats::default() },
            );
        };
        if stats.discarded > 0 {
            add(DISCARDED.to_owned(), Occurrences { seeds: stats.discarded, times: 0 });
        }
        if let Some(successes) = stats.successes {
            add(SUCCESSES.to_owned(), successes);
        }
        for (kind, counts) in stats.answers {
            add(format!("{ANSWERS_PREFIX}{kind}"), counts);
        }
        for (event, counts) in stats.log_events {
            add(format!("{EVENT_PREFIX}{event}"), counts);
        }
        for (kind, KindStats { seeds, failing }) in stats.seed_kinds {
            add(format!("{KIND_PREFIX}{kind}"), Occurrences { seeds, times: failing });
        }
        for (table, suffix) in
            [(stats.whole_rules, WHOLE_SUFFIX), (stats.discarded_rules, DISCARDED_SUFFIX)]
        {
            rules.extend(table.into_iter().map(|(id, counts)| (id + suffix, counts)));
        }
        Self { seeds, twice, failing, cut_off, hashes, properties, rules }
    }
}

impl From<Stats> for SweepStats {
    fn from(Stats { seeds, twice, failing, cut_off, hashes, properties, rules }: Stats) -> Self {
        let mut stats = Self { seeds, twice, failing, cut_off, hashes, ..Self::default() };
        for (name, counts) in properties {
            let occurrences = Occurrences { seeds: counts.exercised, times: counts.occasions };
            if name == DISCARDED {
                stats.discarded = occurrences.seeds;
            } else if name == SUCCESSES {
                stats.successes = Some(occurrences);
            } else if let Some(kind) = name.strip_prefix(ANSWERS_PREFIX) {
                stats.answers.insert(kind.to_owned(), occurrences);
            } else if let Some(event) = name.strip_prefix(EVENT_PREFIX) {
                stats.log_events.insert(event.to_owned(), occurrences);
            } else if let Some(kind) = name.strip_prefix(KIND_PREFIX) {
                let counts = KindStats { seeds: occurrences.seeds, failing: occurrences.times };
                stats.seed_kinds.insert(kind.to_owned(), counts);
            } else {
                stats.properties.insert(name, counts);
            }
        }
        for (key, &counts) in &rules {
            // A user's id can have such a suffix too.
            let rule_before =
                |suffix| key.strip_suffix(suffix).filter(|id| rules.contains_key(*id));
            if let Some(id) = rule_before(WHOLE_SUFFIX) {
                stats.whole_rules.insert(id.to_owned(), counts);
            } else if let Some(id) = rule_before(DISCARDED_SUFFIX) {
                stats.discarded_rules.insert(id.to_owned(), counts);
            } else {
                stats.rules.insert(key.clone(), counts);
            }
        }
        stats
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn statistics_keep_the_names_that_released_shards_have() {
        let property = |seeds: u64, times: u64| json!({ "exercised": seeds, "violated": 0, "unknown": 0, "occasions": times });
        let rule = |fired: u64| json!({ "effective": 0, "armed": 9, "refused": 0, "fired": fired, "effects": 0 });
        let written = json!({
            "seeds": 9, "twice": 0, "failing": 0, "cut_off": 0, "hashes": "0".repeat(32),
            "properties": {
                "durability": property(1, 2),
                "(discarded)": property(3, 0),
                "(successful requests)": property(4, 5),
                "(event) elected": property(6, 7),
            },
            "rules": { "a": rule(1), "a:whole": rule(2), "a:(discarded)": rule(3), "b:whole": rule(4) },
        });

        let stats: SweepStats = serde_json::from_value(written.clone()).unwrap();

        assert!(stats.properties.keys().eq(["durability"]));
        assert!(stats.rules.keys().eq(["a", "b:whole"]));
        assert_eq!(stats.discarded, 3);
        assert_eq!(stats.successes, Some(Occurrences { seeds: 4, times: 5 }));
        assert_eq!(stats.log_events["elected"], Occurrences { seeds: 6, times: 7 });
        assert_eq!((stats.whole_rules["a"].fired, stats.discarded_rules["a"].fired), (2, 3));
        assert_eq!(serde_json::to_value(stats).unwrap(), written);
    }
}
