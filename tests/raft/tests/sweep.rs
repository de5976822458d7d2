//! The correct adapter passes, and each planted bug is found and shrunk.
//!
//! A bug is planted by ablating a step of the protocol.

use raft_example::registry;
use splitbrain::testing::{Failure, Sweep};

const SWARM: &str = "scenarios/swarm.ron";

#[test]
fn the_registers_are_linearizable() {
    Sweep::file(&registry(), SWARM).seeds(1..=2_000).require_exercised(1_900).assert();
}

#[test]
fn local_reads_at_the_leader_are_stale() {
    find_and_shrink("ReadThroughLog", "linearizable");
}

#[test]
fn sending_before_persisting_fails_an_assertion_of_the_library() {
    let failure = find_and_shrink("PersistBeforeSend", "panic");
    assert!(failure.message().contains("raft-0.7."), "{failure}");
}

/// Disables a protocol step, finds a seed that violates `property`, and shrinks that run. Asserts
/// that the shrunk scenario fails without the step and passes with it.
fn find_and_shrink(step: &str, property: &str) -> Failure {
    let registry = registry();
    let sweep = Sweep::file(&registry, SWARM).set("ablate", &format!("[{step:?}]"));
    let error = sweep.clone().seeds(1..=200).run().expect_err("the bug is found");
    let found = error.failures().iter().find(|failure| failure.property() == property);
    let seed = found.unwrap_or_else(|| panic!("{error}")).seed();

    let error = sweep.seeds(seed..=seed).shrink(5_000).run().expect_err("the seed fails again");
    let failure = error.failures()[0].clone();
    let shrunk = failure.shrunk().unwrap_or_else(|| panic!("{failure}"));
    let (minimal, _) = shrunk.split_once("original: (").expect("a guard keeps its original");
    assert!(minimal.matches("ask: ").count() <= 8, "{shrunk}");
    assert!(minimal.matches("(id: ").count() <= 3, "{shrunk}");

    let regression = Sweep::text(&registry, shrunk).seeds(1..=1);
    let error = regression.run().expect_err("the shrunk scenario fails");
    assert_eq!(error.failures()[0].property(), property);
    regression.set("ablate", "[]").require_exercised(0).assert();
    failure
}

#[test]
fn the_raft_adapter_has_at_most_200_lines_of_code() {
    let source = concat!(include_str!("../src/lib.rs"), include_str!("../examples/simulate.rs"));
    let code = source.lines().map(str::trim).filter(|l| !l.is_empty() && !l.starts_with("//"));
    assert!(code.count() <= 200);
}
