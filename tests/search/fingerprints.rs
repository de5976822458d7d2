//! Fingerprints of real failures: one bug has few, and different kinds of violation have different
//! ones.
//!
//! ```text
//!   scenario × seeds ──▶ violations ──▶ fingerprints, with a message of each
//! ```

use crate::amount::amount;
use crate::repository::read_file;
use splitbrain::{
    base::ids::Seed,
    checkers::Verdict,
    scenario::{
        load::{edit, load},
        registry::Registry,
    },
    search::{fingerprint::Fingerprint, quarantine::KnownFailure},
};
use std::collections::BTreeMap;

fn seed_count() -> u64 {
    amount(60, 3_000)
}

/// The most fingerprints that one omitted step may have, over all properties that it breaks.
const FINGERPRINTS_MAX: usize = 8;

const TWO_PHASE_COMMIT: &str = "scenarios/two_phase_commit/swarm.ron";

/// Runs the seeds, optionally with a protocol step disabled. Groups the violations by fingerprint
/// (failure signature), and returns the first message of each group.
fn failures(text: &str, omitted: Option<&str>, seeds: u64) -> BTreeMap<Fingerprint, String> {
    let sets = Vec::from_iter(omitted.map(|step| ("ablate".to_owned(), format!("[{step:?}]"))));
    let edited = edit(text, &sets).expect("the path exists");
    let plan = load(&Registry::built_in(), "scenario", &edited).expect("the scenario is valid");
    let mut runner = plan.runner();
    let mut found = BTreeMap::new();
    for result in (1..=seeds).flat_map(|seed| runner.judge(Seed(seed)).1) {
        if let (Some(fingerprint), Verdict::Violated(witness)) =
            (Fingerprint::of(&result, &plan.catalog), result.verdict)
        {
            found.entry(fingerprint).or_insert(witness.sentence);
        }
    }
    found
}

#[test]
#[ignore = "slow"]
fn failures_from_one_omitted_step_have_few_distinct_fingerprints() {
    let registry = Registry::built_in();
    let protocol = registry.protocols().find(|protocol| protocol.name() == "TwoPhaseCommit");
    for step in protocol.expect("the protocol is built in").steps() {
        let found = failures(&read_file(TWO_PHASE_COMMIT), Some(step.name), seed_count());
        assert!(found.len() <= FINGERPRINTS_MAX, "{}: {found:#?}", step.name);
    }
}

#[test]
#[ignore = "slow"]
fn one_bug_has_one_fingerprint_per_property_however_many_values_its_witness_lists() {
    let found = failures(include_str!("two_changes_have_one_number.ron"), None, 100);
    let properties: Vec<&str> = found.keys().map(|one| one.property.as_str()).collect();
    assert_eq!(properties, ["replicas_agree", "strong_convergence"], "{found:#?}");
}

#[test]
fn different_violations_of_one_property_have_distinct_and_stable_fingerprints() {
    let no_loss = |name| {
        let found =
            failures(&read_file(&format!("scenarios/outbox/{name}.ron")), None, 30).into_iter();
        found.filter(|(one, _)| one.property == "publication.no_loss").collect::<Vec<_>>()
    };
    let [(unpublished, message)] = &no_loss("id_gap")[..] else {
        panic!("expected exactly one distinct failure in `id_gap.ron`");
    };
    assert!(message.ends_with("never published"), "{message}");
    let others = no_loss("a_broker_that_loses_its_disk");
    let (unapplied, _) = others
        .iter()
        .find(|(_, message)| message.ends_with("never took effect"))
        .expect("a published event is lost");
    assert_ne!(unpublished, unapplied);

    // The release 26ce5e7 printed this for the id gap.
    let released = KnownFailure {
        failure: "publication.no_loss/eaa7ad".to_owned(),
        until: "2030-12-31".parse().expect("the date is valid"),
        reason: String::new(),
    };
    assert!(released.covers(unpublished) && !released.covers(unapplied));
}
