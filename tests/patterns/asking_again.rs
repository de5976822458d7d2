//! Client retries in every pattern: a duplicate execution is reported as a duplicate.
//!
//! ```text
//!   swarm + clients: (retry: …) × seeds ──▶ with deduplication: every guarantee holds
//!                                           without it: only duplicates cause violations
//! ```
//!
//! A pattern that does not deduplicate requests commits an order twice, or overwrites a newer value
//! with an old one. The retry is the cause, so no check may blame commit order or agreement.

use crate::pattern::{is_violated, scenario};
use splitbrain::base::ids::Seed;
use std::collections::BTreeSet;

const SEEDS: u64 = 30;

/// Clients that time out early and retry.
const RETRYING_CLIENTS: (&str, &str) =
    ("clients", r#"(timeout: "20ms", attempts_max: 5, retry: Fixed("5ms"))"#);

/// Returns the properties that a protocol's random-fault scenario violates when clients retry.
fn violated_with_retries(pattern: &str) -> BTreeSet<&'static str> {
    violated_with_overrides(pattern, &[RETRYING_CLIENTS])
}

/// Returns the properties that a protocol's random-fault scenario violates with these settings.
fn violated_with_overrides(pattern: &str, overrides: &[(&str, &str)]) -> BTreeSet<&'static str> {
    let plan = scenario(&format!("{pattern}/swarm"), overrides);
    let mut runner = plan.runner();
    let results = (1..=SEEDS).flat_map(|seed| runner.judge(Seed(seed)).1);
    results.filter(is_violated).map(|result| result.property).collect()
}

#[test]
#[ignore = "slow"]
fn patterns_that_deduplicate_keep_every_guarantee_under_retries() {
    let patterns = [
        "backup_restore",
        "cqrs",
        "event_sourcing",
        "idempotency_key",
        "saga_choreography",
        "saga_orchestration",
        "two_phase_commit",
    ];
    for pattern in patterns {
        assert_eq!(violated_with_retries(pattern), BTreeSet::new(), "{pattern}");
    }
}

#[test]
#[ignore = "slow"]
fn client_retries_in_the_outbox_violate_only_exactly_once() {
    assert_eq!(violated_with_retries("outbox"), BTreeSet::from(["publication.exactly_once"]));
}

#[test]
#[ignore = "slow"]
fn a_retried_write_violates_linearizability() {
    for pattern in ["quorum", "wal"] {
        let broken = violated_with_retries(pattern);
        assert!(broken.contains("linearizable"), "{pattern}: {broken:?}");
        let of_registers = ["linearizable", "replicas_keep"];
        assert!(broken.iter().all(|one| of_registers.contains(one)), "{pattern}: {broken:?}");
    }
}

/// The source is an ordinary table: it applies a retried write again, and its copies follow.
#[test]
#[ignore = "slow"]
fn a_retried_cdc_write_violates_linearizability_but_no_replication_property() {
    let reads_too = [
        ("protocol.rows", "0"),
        ("workload.deletes", "\"0%\""),
        ("workload.renames", "\"0%\""),
        ("workload.reads", "\"40%\""),
        ("workload.keys", "6"),
        ("checks", "[Copy, Forgetting, Progress, Linearizable]"),
    ];
    assert_eq!(violated_with_overrides("cdc", &reads_too), BTreeSet::new());
    let again = [&reads_too[..], &[RETRYING_CLIENTS]].concat();
    assert_eq!(violated_with_overrides("cdc", &again), BTreeSet::from(["linearizable"]));
}
