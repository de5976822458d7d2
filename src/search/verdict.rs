//! Decides whether a sweep meets its scenario's expectation.
//!
//! ```text
//!   a rerun differs ─▶ Diverged    a panic in splitbrain ─▶ OurBug
//!   Violates(p)   p violated in ≥ in: seeds, nothing else violated, unless `..` allows it
//!   Holds         nothing violated, each property tested in ≥ exercised: seeds, else Undecided
//!   either        every floor is met, else Undecided; quarantined failures are ignored
//! ```
//!
//! Sweeps and merged slices share one function, so they get the same exit code. A sweep that never
//! exercised a property does not pass, unless the property does not apply. A slice without blocks,
//! which occurs if there are more slices than blocks, passes.

use super::{
    exemptions::Exemptions,
    fingerprint::PANIC,
    floors::CoverageFloor,
    requirements::Requirement,
    sweep::{SweepHeader, SweepResult, SweepStopReason},
    sweep_stats::{NONDETERMINISM, RuleStats, SweepStats},
};
use crate::base::order::Order as _;
use crate::base::text::plural::{join_with_and, plural};
use crate::engine::faults::chaos::Chaos;
use crate::engine::sim::progress::{INTERNAL_HANG_PREFIX, is_hang};

/// The overall verdict of a sweep, with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SweepVerdict {
    /// The sweep meets the scenario's expectation.
    AsExpected,
    /// There is an unexpected violation, or an expected one is missing.
    NotAsExpected(String),
    /// The sweep is inconclusive.
    Undecided(String),
    /// A rerun of a seed gave a different result.
    Diverged(String),
    /// A panic in splitbrain itself.
    OurBug(String),
}

impl SweepVerdict {
    /// Returns the name used in JSON output.
    pub fn word(&self) -> &'static str {
        match self {
            Self::AsExpected => "as_expected",
            Self::NotAsExpected(_) => "not_as_expected",
            Self::Undecided(_) => "inconclusive",
            Self::Diverged(_) => "diverged",
            Self::OurBug(_) => "our_bug",
        }
    }

    /// Returns the reason, or `None` for `AsExpected`.
    pub fn why(&self) -> Option<&str> {
        match self {
            Self::AsExpected => None,
            Self::NotAsExpected(why)
            | Self::Undecided(why)
            | Self::Diverged(why)
            | Self::OurBug(why) => Some(why),
        }
    }

    /// Returns the property or fault rule whose low coverage made the sweep inconclusive.
    pub fn too_seldom(&self) -> Option<&str> {
        let Self::Undecided(why) = self else { return None };
        why.split_once(LOW_COVERAGE_INFIX).map(|(name, _)| name)
    }
}

/// From this many seeds on, a random fault that was always skipped is no coincidence.
const SKIPPED_FAULT_SEEDS_MIN: u64 = 20;

/// The text after the name in a low-coverage message, by which `too_seldom` splits it.
const LOW_COVERAGE_INFIX: &str = " was exercised in ";

/// Computes the verdict of a sweep. Minimum seed counts are not applied to shards, which are
/// checked when merged. An interrupted sweep without failures is inconclusive.
pub fn verdict(header: &SweepHeader, result: &SweepResult) -> SweepVerdict {
    let stats = &result.tally;
    if let Some((finding, _)) = panic_or_nondeterminism(header, stats) {
        return finding;
    }
    let of_all = |seeds: u64| format!("in {seeds} of {}", plural(stats.seeds, "seed"));
    let violated = |property: &str| stats.properties.get(property).map_or(0, |p| p.violated);
    let all = header.properties.iter();
    if let [(first, seeds), others @ ..] = unexpected_violations(header, stats).as_slice() {
        let mut parts = vec![format!("{first} is violated {}", of_all(*seeds))];
        parts.extend(others.iter().map(|(property, seeds)| format!("{property} in {seeds}")));
        return SweepVerdict::NotAsExpected(join_with_and(&parts));
    }
    if let Some((property, _)) = header.explored_violation() {
        return SweepVerdict::NotAsExpected(format!("the guard's search violates {property}"));
    }
    let is_slice = header.slice.of > 1;
    let has_no_block = is_slice && header.slice.blocks(header.blocks().count()) == 0;
    if stats.seeds == 0 && !has_no_block {
        return SweepVerdict::Undecided("no seed was run".to_owned());
    }
    if let Some(property) = missing_violation(header, stats) {
        let seeds = of_all(violated(property));
        let minimum = header.violated_min;
        let why = format!("{property} is violated {seeds}, expected in at least {minimum}");
        return match result.ending {
            SweepStopReason::Complete | SweepStopReason::FailuresMax => {
                SweepVerdict::NotAsExpected(why)
            }
            SweepStopReason::TimeLimit | SweepStopReason::Interrupted => {
                SweepVerdict::Undecided(why)
            }
        };
    }
    if let Some(why) = stats.too_many_discarded().filter(|_| !is_slice) {
        return SweepVerdict::Undecided(why);
    }
    if stats.cut_off > 0 {
        let seeds = of_all(stats.cut_off);
        return SweepVerdict::Undecided(format!("runs stopped at a limit {seeds}"));
    }
    let unknown =
        |property: &&String| stats.properties.get(*property).is_some_and(|p| p.unknown > 0);
    let exemptions = Exemptions::of(header, stats);
    if let Some(property) = all.filter(|it| !exemptions.guards_another(it)).find(unknown) {
        return SweepVerdict::Undecided(format!("{property} is unknown in some seeds"));
    }
    if result.ending == SweepStopReason::Interrupted {
        return SweepVerdict::Undecided("it was stopped before all seeds were run".to_owned());
    }
    if let Some(reason) = exemptions.unreached_bug() {
        return SweepVerdict::Undecided(reason.describe().to_owned());
    }
    // A missing fault comes first, because it can be the reason for an unexercised property.
    let untested = uninjected_fault(header, stats)
        .or_else(|| guard_without_faults(header, &exemptions, stats.seeds))
        .or_else(|| stats.unanswered_kind().filter(|_| header.expect.is_empty()))
        .or_else(|| describe_low_coverage(header, stats));
    untested.filter(|_| !is_slice).map_or(SweepVerdict::AsExpected, SweepVerdict::Undecided)
}

/// Returns the smallest seed that shows the failure which the verdict names first. If the verdict
/// names none, prefers the violations that the scenario lists.
pub(crate) fn illustrating_seed(header: &SweepHeader, stats: &SweepStats) -> Option<u64> {
    if let Some((_, seed)) = panic_or_nondeterminism(header, stats) {
        return Some(seed);
    }
    let smallest = |is_wanted: &dyn Fn(&String) -> bool| {
        let failures = stats.failures.iter().filter(|(it, _)| is_wanted(&it.property));
        failures.map(|(_, failure)| failure.smallest).min()
    };
    let unexpected = header.unexpected(stats).iter().map(|(_, failure)| failure.smallest).min();
    unexpected.or_else(|| match missing_violation(header, stats) {
        Some(missing) => smallest(&|property| property == missing),
        None => {
            smallest(&|property| header.expect.contains(property)).or_else(|| smallest(&|_| true))
        }
    })
}

/// Returns the unexpectedly violated properties and their seed counts, by smallest failing seed.
fn unexpected_violations<'h>(header: &'h SweepHeader, stats: &SweepStats) -> Vec<(&'h str, u64)> {
    let expect = header.expectation();
    let failures = header.unexpected(stats);
    let count = |property: &'h String| {
        let violated = stats.properties.get(property).map_or(0, |p| p.violated);
        let seeds = violated.saturating_sub(quarantined_seeds(header, stats, property));
        (seeds > 0 && !expect.allows(property)).then_some((property.as_str(), seeds))
    };
    let mut violations: Vec<_> = header.properties.iter().filter_map(count).collect();
    violations.order_by_key(|(property, _)| {
        let own = failures.iter().filter(|(fingerprint, _)| fingerprint.property == *property);
        own.map(|(_, failure)| failure.smallest).min().unwrap_or(u64::MAX)
    });
    violations
}

/// Returns the first expected violation that too few seeds show. A shard has no minimum.
fn missing_violation<'h>(header: &'h SweepHeader, stats: &SweepStats) -> Option<&'h str> {
    let expect = header.expectation();
    let is_missing = |property: &&str| {
        let violated = stats.properties.get(*property).map_or(0, |p| p.violated);
        expect.violations().contains(property) && violated < header.violated_min
    };
    header.expect.iter().map(String::as_str).find(is_missing).filter(|_| header.slice.of <= 1)
}

/// Counts the seeds with quarantined violations of a property.
fn quarantined_seeds(header: &SweepHeader, stats: &SweepStats, property: &str) -> u64 {
    let known = stats.failures.iter().filter(|(fingerprint, _)| fingerprint.property == property);
    let known = known.filter(|(fingerprint, _)| header.quarantined(fingerprint).is_some());
    known.map(|(_, failure)| failure.seeds).sum()
}

/// Returns the verdict on the worst panic or differing rerun, and its seed.
pub(crate) fn panic_or_nondeterminism(
    header: &SweepHeader,
    stats: &SweepStats,
) -> Option<(SweepVerdict, u64)> {
    let findings = stats.failures.iter().filter(|(fingerprint, _)| fingerprint.is_finding());
    let mut worst = None;
    for (fingerprint, failure) in findings {
        let why = format!("seed {}: {}", failure.smallest, failure.sentence);
        if fingerprint.property == PANIC && is_internal_panic(&failure.sentence) {
            return Some((SweepVerdict::OurBug(why), failure.smallest));
        }
        // A hang ends the sweep, so no quarantine can make it pass.
        let is_tolerated = header.quarantined(fingerprint).is_some() && !is_hang(&failure.sentence);
        if fingerprint.property == NONDETERMINISM {
            worst = Some((SweepVerdict::Diverged(why), failure.smallest));
        } else if worst.is_none() && !is_tolerated {
            worst = Some((SweepVerdict::NotAsExpected(why), failure.smallest));
        }
    }
    worst
}

/// Whether a panic is a bug in splitbrain, and not a finding about the simulated design.
///
/// Every location in this crate is internal, except the built-in protocols and their blocks: a
/// scenario can omit a step that their assertions rely on. The methods of `Ctx` that reject their
/// arguments report the location of their caller, and the defaults of `Protocol` panic only if a
/// protocol lacks a method that it needs. An invariant can misuse its cluster, as with the id of a
/// node that does not exist.
pub fn is_internal_panic(panic: &str) -> bool {
    if panicked_invariant(panic).is_some() {
        return false;
    }
    if panic.starts_with(INTERNAL_HANG_PREFIX) {
        return true;
    }
    is_located_in(panic, NOT_DESIGNS)
        || is_located_in(panic, &["src/"]) && !is_located_in(panic, DESIGNS)
}

/// The files whose panics are findings. The last folder is in the shards of releases up to 73b930af.
const DESIGNS: &[&str] = &["src/protocols/", "src/engine/api/protocol.rs", "src/blocks/"];

/// The exceptions among those. Three of them only host a user's program, whose own failures are not
/// Rust panics.
const NOT_DESIGNS: &[&str] = &[
    "src/protocols/system/",
    "src/protocols/workload/",
    "src/protocols/process",
    "src/protocols/blocks/program",
    "src/blocks/program",
];

/// In a panic's message, this follows the location and precedes the name of an invariant.
pub(crate) const IN_INVARIANT: &str = " in the invariant ";

/// Returns the name of the invariant whose function has panicked, if one has.
pub(crate) fn panicked_invariant(panic: &str) -> Option<&str> {
    let located = panic.strip_prefix("panicked at ")?;
    // A sweep joins the lines of the message.
    let (location, _) = located.split_once(":\n").or_else(|| located.split_once(": "))?;
    location.split_once(IN_INVARIANT).map(|(_, name)| name)
}

/// Whether a panic came from a checker, including a failed re-verification of a counterexample.
pub(crate) fn is_checker_panic(panic: &str) -> bool {
    // Shards of 73b930af and earlier have the second path.
    is_located_in(panic, &["src/checkers/", "src/trackers/"])
}

/// Whether a panic came from a file of this crate whose path starts with one of `prefixes`. A
/// user's crate may have files with the same names.
fn is_located_in(panic: &str, prefixes: &[&str]) -> bool {
    let crate_root = &file!()[..file!().len() - "src/search/verdict.rs".len()];
    let location = panic.strip_prefix("panicked at ").and_then(|at| at.strip_prefix(crate_root));
    let path = location.unwrap_or_default().replace('\\', "/");
    prefixes.iter().any(|prefix| path.starts_with(prefix))
}

/// Describes the first property or fault rule that too few seeds exercised. A property's own
/// threshold overrides the general one.
fn describe_low_coverage(header: &SweepHeader, stats: &SweepStats) -> Option<String> {
    let is_named = |name: &String| header.floors().any(|floor| floor.of.as_ref() == Some(name));
    let exemptions = Exemptions::of(header, stats);
    let to_hold = header.properties.iter().filter(|name| {
        header.expect.is_empty()
            && !is_named(name)
            && !exemptions.covers(name)
            && !exemptions.guards_another(name)
    });
    let general = header.floors().filter(|floor| floor.of.is_none());
    let general = general.map(|floor| floor.least.of(stats.seeds)).max();
    let general = general.unwrap_or(header.exercised_min);
    let of_properties = to_hold.map(|property| (property, general));
    let named =
        header.floors().filter_map(|floor| Some((floor.of.as_ref()?, floor.least.of(stats.seeds))));
    of_properties.chain(named).find_map(|(name, minimum)| {
        let exercised = match CoverageFloor::seen(name, stats) {
            None if header.properties.contains(name) => 0,
            exercised => exercised?, // A floor of another scenario.
        };
        (exercised < minimum).then(|| {
            format!(
                "{name}{LOW_COVERAGE_INFIX}{exercised} of {}, and the minimum is {minimum}: this \
                 sweep proves nothing about it",
                plural(stats.seeds, "seed")
            )
        })
    })
}

/// A fault that a sweep had to inject, and did not.
pub(super) enum Uninjected<'a> {
    Never(&'a str, RuleStats),
    /// No seed has injected it at all of its occurrences and nodes.
    NeverWhole(&'a str),
}

/// Returns the faults that the sweep had to inject, and did not. A floor that names a fault overrides
/// the need to inject it once.
pub(super) fn uninjected_faults<'h>(
    header: &'h SweepHeader,
    stats: &'h SweepStats,
) -> impl Iterator<Item = Uninjected<'h>> {
    let never = |id: &'h str| {
        let counts = *stats.rules.get(id)?;
        let has_floor = header.floors().any(|it| it.of.as_deref() == Some(id));
        let is_untested = counts.fired == 0 || stats.is_only_in_discarded_seeds(id);
        (is_untested && !has_floor).then_some(Uninjected::Never(id, counts))
    };
    let required = header.requirements.iter().filter_map(move |requirement| match requirement {
        Requirement::Injected { fault, seeds_min }
            if *seeds_min <= stats.seeds || is_skipped(stats, fault) =>
        {
            never(fault)
        }
        Requirement::InjectedWhole { fault } => {
            (stats.whole_rules.get(fault)?.fired == 0).then_some(Uninjected::NeverWhole(fault))
        }
        _ => None,
    });
    // A fault that is left to chance is not required, because it may never have its chance. Nor is any
    // fault of a scenario that expects a violation.
    let is_required = |id: &str| {
        header
            .requirements
            .iter()
            .any(|it| matches!(it, Requirement::Injected { fault, .. } if fault == id))
    };
    let covers_chance = SKIPPED_FAULT_SEEDS_MIN <= stats.seeds;
    let by_chance = header.rules.iter().map(|(id, _)| id.as_str()).filter(move |id| {
        covers_chance && !Chaos::is_rule_id(id) && !is_required(id) && is_skipped(stats, id)
    });
    required.chain(by_chance.filter_map(never))
}

/// Returns whether the budget has skipped a fault, or assumptions have discarded the runs with it.
fn is_skipped(stats: &SweepStats, id: &str) -> bool {
    stats.rules.get(id).is_some_and(|counts| counts.refused > 0)
        || stats.is_only_in_discarded_seeds(id)
}

fn uninjected_fault(header: &SweepHeader, stats: &SweepStats) -> Option<String> {
    let (id, counts) = match uninjected_faults(header, stats).next()? {
        Uninjected::Never(id, counts) => (id, counts),
        Uninjected::NeverWhole(id) => {
            return Some(format!(
                "the fault `{id}` fired at all of its occurrences and nodes in none of {}: this sweep \
                 proves nothing about the others",
                plural(stats.seeds, "seed")
            ));
        }
    };
    if stats.is_only_in_discarded_seeds(id) {
        return Some(format!(
            "the protocol's assumptions discard every seed with the fault `{id}`: this sweep proves \
             nothing about it"
        ));
    }
    let reason = if counts.refused > 0 { ", because the `budget` skipped it" } else { "" };
    Some(format!(
        "the fault `{id}` was injected in none of {}{reason}: this sweep proves nothing about it",
        plural(stats.seeds, "seed")
    ))
}

/// Describes a guard none of whose random faults has fired. A floor that names one overrides that.
fn guard_without_faults(
    header: &SweepHeader,
    exemptions: &Exemptions<'_>,
    seeds: u64,
) -> Option<String> {
    let unfired = exemptions.unfired_random_faults();
    let mut named = header.floors().filter_map(|floor| floor.of.as_deref());
    if unfired.is_empty() || named.any(|name| unfired.contains(&name)) {
        return None;
    }
    let ids: Vec<String> = unfired.iter().map(|id| format!("`{id}`")).collect();
    Some(format!(
        "no random fault of the guard ({}) was injected in {}: this sweep proves nothing about its bug",
        ids.join(", "),
        plural(seeds, "seed")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::{
        fingerprint::Fingerprint,
        quarantine::KnownFailure,
        seeds::{Seeds, Slice},
        sweep::SweepCoverage,
        sweep_stats::{FailureSummary, PropertyStats},
    };

    /// Builds the header of a multi-seed test of the properties `p` and `q`. `expect` lists the
    /// properties that should be violated.
    fn head(expect: &[&str]) -> SweepHeader {
        SweepHeader {
            scenario: "a.ron".to_owned(),
            title: String::new(),
            protocol: String::new(),
            digest: String::new(),
            epoch: 1,
            version: String::new(),
            sets: Vec::new(),
            variation: Vec::new(),
            seeds: Seeds::List(vec![1]),
            slice: Slice::WHOLE,
            expect: expect.iter().map(|&name| name.to_owned()).collect(),
            violated_min: 2,
            exercised_min: 3,
            properties: vec!["p".to_owned(), "q".to_owned()],
            rules: Vec::new(),
            requirements: Vec::new(),
            known: Vec::new(),
        }
    }

    /// Builds statistics for the properties `p` and `q`, each from its counts of exercised,
    /// violated and inconclusive runs.
    fn tally(p: [u64; 3], q: [u64; 3]) -> SweepStats {
        let counts = |[exercised, violated, unknown]: [u64; 3]| PropertyStats {
            exercised,
            violated,
            unknown,
            occasions: exercised,
        };
        let properties = [("p".to_owned(), counts(p)), ("q".to_owned(), counts(q))];
        SweepStats { seeds: 9, properties: properties.into(), ..SweepStats::default() }
    }

    /// Returns the name of the overall verdict on these statistics. `expect` lists the properties
    /// that should be violated.
    fn verdict_name(expect: &[&str], tally: &SweepStats) -> &'static str {
        verdict(&head(expect), &sweep_result(tally)).word()
    }

    fn sweep_result(tally: &SweepStats) -> SweepResult {
        SweepResult {
            tally: tally.clone(),
            failed: Vec::new(),
            ending: SweepStopReason::Complete,
            coverage: SweepCoverage::default(),
        }
    }

    #[test]
    fn slices_and_stopped_sweeps_do_not_fail_on_minimum_counts() {
        let nothing = sweep_result(&tally([2, 0, 0], [9, 0, 0]));
        let part = SweepHeader { slice: Slice { index: 1, of: 2 }, ..head(&[]) };
        assert_eq!(verdict(&part, &nothing), SweepVerdict::AsExpected);
        let part = SweepHeader { slice: Slice { index: 1, of: 2 }, ..head(&["p"]) };
        assert_eq!(verdict(&part, &nothing), SweepVerdict::AsExpected);
        let stopped = SweepResult { ending: SweepStopReason::TimeLimit, ..nothing };
        assert_eq!(verdict(&head(&["p"]), &stopped).word(), "inconclusive");
    }

    #[test]
    fn a_panic_in_another_crates_engine_directory_is_not_internal() {
        assert!(is_internal_panic("panicked at src/engine/a.rs:1:2: x"));
        assert!(!is_internal_panic("panicked at /crates/store/src/engine/a.rs:1:2: x"));
    }

    #[test]
    fn passing_requires_enough_exercised_seeds() {
        assert_eq!(verdict_name(&[], &tally([3, 0, 0], [9, 0, 0])), "as_expected");
        assert_eq!(verdict_name(&[], &tally([2, 0, 0], [9, 0, 0])), "inconclusive");
        assert_eq!(verdict_name(&[], &tally([3, 0, 1], [9, 0, 0])), "inconclusive");
        assert_eq!(verdict_name(&[], &tally([2, 1, 0], [9, 0, 0])), "not_as_expected");
    }

    #[test]
    fn general_floor_applies_only_without_expected_violations() {
        let tested = sweep_result(&tally([5, 2, 0], [9, 0, 0]));
        let with = |expect: &[&str], floor: &str| {
            let floors =
                vec![Requirement::Floor(floor.parse().expect("the minimum run count parses"))];
            verdict(&SweepHeader { requirements: floors, ..head(expect) }, &tested).word()
        };
        for (floor, word) in [("5", "as_expected"), ("6", "as_expected"), ("p=5", "as_expected")] {
            assert_eq!(with(&["p"], floor), word, "{floor}");
        }
        assert_eq!(with(&["p"], "p=6"), "inconclusive");
        assert_eq!(with(&["p"], "q=99%"), "as_expected");
        assert_eq!(with(&["p"], "somebody=5"), "as_expected");
        let tested = sweep_result(&tally([5, 0, 0], [9, 0, 0]));
        let all_hold = |floor: &str| {
            let floors =
                vec![Requirement::Floor(floor.parse().expect("the minimum run count parses"))];
            verdict(&SweepHeader { requirements: floors, ..head(&[]) }, &tested).word()
        };
        assert_eq!((all_hold("5"), all_hold("6")), ("as_expected", "inconclusive"));
        assert_eq!((all_hold("50%"), all_hold("60%")), ("as_expected", "inconclusive"));
        let tested = sweep_result(&tally([2, 0, 0], [9, 0, 0]));
        let floors = vec![Requirement::Floor("2".parse().expect("the minimum run count parses"))];
        let word = verdict(&SweepHeader { requirements: floors, ..head(&[]) }, &tested).word();
        assert_eq!(word, "as_expected", "--require-exercised overrides the scenario's minimum");
        let named = |floors: &[&str]| {
            let floors = floors
                .iter()
                .map(|floor| {
                    Requirement::Floor(floor.parse().expect("the minimum run count parses"))
                })
                .collect();
            verdict(&SweepHeader { requirements: floors, ..head(&[]) }, &tested).word()
        };
        assert_eq!(
            named(&["p=2"]),
            "as_expected",
            "a per-property minimum overrides the scenario's"
        );
        assert_eq!(
            named(&["5", "p=1"]),
            "as_expected",
            "a property's minimum overrides the general one"
        );
        assert_eq!(
            named(&["5", "q=1"]),
            "inconclusive",
            "a property's minimum applies to no other property"
        );
        assert_eq!(
            named(&["1", "p=3"]),
            "inconclusive",
            "a property's minimum can exceed the general one"
        );
    }

    #[test]
    fn only_quarantined_failures_are_ignored() {
        let known = |failure: &str| KnownFailure {
            failure: failure.to_owned(),
            until: "2026-12-31".parse().expect("the date is valid"),
            reason: "known".to_owned(),
        };
        let mut tally = tally([9, 2, 0], [9, 0, 0]);
        for (shape, seeds) in [(1, 1), (2, 1)] {
            let fingerprint = Fingerprint { property: "p".to_owned(), shape };
            let sentence = String::new();
            tally
                .add_failure(fingerprint, FailureSummary { seeds, smallest: 4, hash: 0, sentence });
        }
        let with =
            |known| verdict(&SweepHeader { known, ..head(&[]) }, &sweep_result(&tally)).word();
        assert_eq!(with(vec![known("p/000001")]), "not_as_expected");
        assert_eq!(with(vec![known("p/000001"), known("p/000002")]), "as_expected");
        assert_eq!(with(vec![known("p")]), "as_expected");
        assert_eq!(with(vec![known("q")]), "not_as_expected");
    }

    #[test]
    fn an_expected_violation_must_occur_in_enough_seeds_and_no_other_may_occur() {
        assert_eq!(verdict_name(&["p"], &tally([9, 2, 0], [0, 0, 0])), "as_expected");
        assert_eq!(verdict_name(&["p"], &tally([9, 1, 0], [9, 0, 0])), "not_as_expected");
        assert_eq!(verdict_name(&["p"], &tally([9, 2, 0], [9, 1, 0])), "not_as_expected");
        assert_eq!(verdict_name(&["p", "q"], &tally([9, 2, 0], [9, 2, 0])), "as_expected");
    }

    #[test]
    fn wildcard_allows_other_violations_but_not_panics() {
        assert_eq!(verdict_name(&["p", ".."], &tally([9, 2, 0], [9, 5, 0])), "as_expected");
        assert_eq!(verdict_name(&["p", ".."], &tally([9, 1, 0], [9, 5, 0])), "not_as_expected");
        let mut panics = tally([9, 2, 0], [9, 5, 0]);
        let fingerprint = Fingerprint { property: PANIC.to_owned(), shape: 0 };
        let sentence = "panicked at src/protocols/a.rs:1:2: x".to_owned();
        panics
            .add_failure(fingerprint, FailureSummary { seeds: 1, smallest: 4, hash: 0, sentence });
        assert_eq!(verdict_name(&["p", ".."], &panics), "not_as_expected");
    }

    #[test]
    fn truncated_runs_and_empty_sweeps_are_inconclusive() {
        let cut_off = SweepStats { cut_off: 1, ..tally([9, 0, 0], [9, 0, 0]) };
        assert_eq!(verdict_name(&[], &cut_off), "inconclusive");
        let nothing = SweepStats { seeds: 0, ..tally([9, 0, 0], [9, 0, 0]) };
        assert_eq!(verdict_name(&[], &nothing), "inconclusive");
    }

    #[test]
    fn empty_slice_passes_only_if_it_has_no_blocks() {
        let nothing = sweep_result(&SweepStats::default());
        let part = |index| SweepHeader {
            seeds: Seeds::range(1, 600).expect("the range is valid"),
            slice: Slice { index, of: 4 },
            ..head(&[])
        };
        assert_eq!(verdict(&part(4), &nothing), SweepVerdict::AsExpected);
        assert_eq!(verdict(&part(3), &nothing).word(), "inconclusive");
    }

    #[test]
    fn panics_and_nondeterminism_override_expectations() {
        let with = |mut tally: SweepStats, property: &str, sentence: &str| {
            let fingerprint = Fingerprint { property: property.to_owned(), shape: 0 };
            let sentence = sentence.to_owned();
            tally.add_failure(
                fingerprint,
                FailureSummary { seeds: 1, smallest: 4, hash: 0, sentence },
            );
            tally
        };
        let panic =
            with(tally([9, 2, 0], [9, 0, 0]), PANIC, "panicked at src/protocols/a.rs:1:2: x");
        assert_eq!(verdict_name(&["p"], &panic), "not_as_expected");
        let diverged = with(panic, NONDETERMINISM, "another hash");
        assert_eq!(verdict_name(&["p"], &diverged), "diverged");
        let ours = with(tally([9, 2, 0], [9, 0, 0]), PANIC, "panicked at src/engine/a.rs:1:2: x");
        assert_eq!(verdict_name(&["p"], &ours), "our_bug");
    }

    #[test]
    fn the_suggested_seed_shows_the_failure_that_the_verdict_names_first() {
        let fail = |stats: &mut SweepStats, property: &str, seeds, smallest| {
            let fingerprint = Fingerprint { property: property.to_owned(), shape: 0 };
            let sentence = "x".to_owned();
            stats.add_failure(fingerprint, FailureSummary { seeds, smallest, hash: 0, sentence });
        };
        let check = |expect: &[&str], stats: &SweepStats, why: Option<&str>, seed| {
            assert_eq!(verdict(&head(expect), &sweep_result(stats)).why(), why);
            assert_eq!(illustrating_seed(&head(expect), stats), Some(seed), "{why:?}");
        };
        let mut stats = tally([9, 5, 0], [9, 4, 0]);
        fail(&mut stats, "p", 5, 2);
        fail(&mut stats, "q", 4, 1);
        check(&[], &stats, Some("q is violated in 4 of 9 seeds and p in 5"), 1);
        check(&["q"], &stats, Some("p is violated in 5 of 9 seeds"), 2);
        check(&["p", ".."], &stats, None, 2);
        fail(&mut stats, PANIC, 1, 7);
        check(&[], &stats, Some("seed 7: x"), 7);
    }
}
