//! Which panics are bugs in splitbrain, and which are findings about the simulated design.
//!
//! A sweep has only the text of a panic, so its location decides.

use splitbrain::search::verdict::is_internal_panic;

fn is_internal(file: &str) -> bool {
    is_internal_panic(&format!("panicked at {file}:1:1:\nan invariant"))
}

#[test]
fn a_panic_in_the_simulator_or_in_its_models_of_products_is_a_bug_in_splitbrain() {
    for file in [
        "src/engine/sim/core.rs",
        "src/checkers/rules.rs",
        "src/protocols/system/dispatch.rs",
        "src/protocols/system/mechanisms/replicated_log.rs",
        "src/sql/run/write.rs",
        "src/sql.rs",
        "src/protocols/workload/calls.rs",
        "src/a_future_module/mod.rs",
        r"src\protocols\system\dispatch.rs",
    ] {
        assert!(is_internal(file), "{file}");
    }
}

#[test]
fn a_panic_in_a_protocol_or_in_a_block_is_a_finding() {
    for file in [
        "src/protocols/raft/log.rs",
        "src/protocols/blocks/database/locks.rs",
        "src/blocks/database/locks.rs",
        "tests/outside/src/main.rs",
        "/crates/store/src/system/dispatch.rs",
    ] {
        assert!(!is_internal(file), "{file}");
    }
}

#[test]
fn a_panic_in_the_host_of_a_program_is_a_bug_in_splitbrain() {
    assert!(is_internal("src/protocols/process.rs"));
    assert!(is_internal("src/protocols/blocks/program/child.rs"));
}

#[test]
fn a_location_within_the_message_does_not_count() {
    assert!(!is_internal_panic("the program failed: panicked at src/main.rs:1:1"));
}
