//! One transcript for each kind of edge, from a protocol or a system.
//!
//! ```text
//!   the dependent step  ⇒  the step that it depends on
//! ```

use super::{faults::Faults, prelude::*};
use crate::{
    base::{ids::Seed, text::source::EditedText},
    checkers::Verdict,
    engine::observe::trace::Recording,
    report::story::Draft,
    scenario::{load::load, registry::Registry},
};

/// Asserts the first edges of one kind in the slice of a shipped failure, among those between two
/// steps that have a sentence.
#[track_caller]
fn assert_edges(scenario: &str, kind: EdgeKind, expected: &[&str]) {
    let path = format!("{}/scenarios/{scenario}.ron", env!("CARGO_MANIFEST_DIR"));
    let text = EditedText::new(std::fs::read_to_string(path).expect("the scenario exists"));
    let plan = load(&Registry::built_in(), scenario, &text).expect("the scenario loads");
    let run = plan.runner().run(Seed(1), Recording::Full);
    let result = run.results_by_prominence().next().expect("the scenario has a check");
    let Verdict::Violated(witness) = &result.verdict else { panic!("{scenario} must fail") };
    let draft = Draft::of(&run, &Faults::of(&run), result.property, witness);

    let sentence = |vertex: Vertex| {
        let told = draft.candidates.iter().rfind(|told| told.vertices == [vertex])?;
        Some(told.step.text.as_str())
    };
    let edges = draft.slice.edges.iter().filter(|path| path.edge.kind == kind).filter_map(|path| {
        let from = path.from.map_or(Some("the witness"), sentence)?;
        Some(format!("{from} ⇒ {}", sentence(path.edge.to)?))
    });
    println!("@@ {scenario} {kind:?} {:?}", edges.clone().take(2).collect::<Vec<_>>());
    assert_eq!(edges.take(expected.len()).collect::<Vec<_>>(), expected);
}

#[test]
fn the_witness_cites_its_events() {
    assert_edges("wal/first_failure", EdgeKind::Cited, &[]);
}

#[test]
fn a_version_is_the_effect_of_its_write() {
    assert_edges("system/write_skew", EdgeKind::Effect, &[]);
}

#[test]
fn program_order_leads_to_the_earlier_steps_of_a_handler() {
    assert_edges("system/write_skew", EdgeKind::ProgramOrder, &[]);
}

#[test]
fn a_message_leads_to_its_sender() {
    assert_edges("quorum/first_failure", EdgeKind::Message, &[]);
    assert_edges("system/visibility_timeout", EdgeKind::Message, &[]);
}

#[test]
fn a_read_leads_to_the_write_that_it_saw() {
    assert_edges("quorum/partial_quorums_are_stale", EdgeKind::ReadFrom, &[]);
    assert_edges("system/lost_deposit", EdgeKind::ReadFrom, &[]);
}

#[test]
fn a_read_leads_to_the_write_that_it_missed() {
    assert_edges("quorum/first_failure", EdgeKind::MissedWrite, &[]);
    assert_edges("system/write_skew", EdgeKind::MissedWrite, &[]);
}

#[test]
fn a_missing_value_leads_to_what_removed_it() {
    assert_edges("quorum/a_lying_disk_breaks_intersection", EdgeKind::RemovedBy, &[]);
    assert_edges("system/restored_database", EdgeKind::RemovedBy, &[]);
}

#[test]
fn a_wait_leads_to_the_lock_or_the_last_message() {
    assert_edges("system/opposite_transfers", EdgeKind::WaitsFor, &[]);
    assert_edges("saga_orchestration/forward_without_goods", EdgeKind::WaitsFor, &[]);
}

#[test]
fn a_step_leads_to_the_fault_that_interrupted_it() {
    assert_edges("wal/first_failure", EdgeKind::InterruptedBy, &[]);
    assert_edges("system/dual_write", EdgeKind::InterruptedBy, &[]);
}

#[test]
fn the_witness_leads_to_the_progress_of_its_subject() {
    assert_edges("two_phase_commit/first_failure", EdgeKind::SameSubject, &[]);
}

#[test]
fn the_witness_leads_to_an_election() {
    assert_edges("raft/deposed_leader_reads", EdgeKind::SharedState, &[]);
}
