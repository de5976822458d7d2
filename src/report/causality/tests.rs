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

/// Asserts that the slice of a shipped failure has an edge between the steps with these sentences.
#[track_caller]
fn assert_edge(scenario: &str, from: &str, kind: EdgeKind, to: &str) {
    let path = format!("{}/scenarios/{scenario}.ron", env!("CARGO_MANIFEST_DIR"));
    let text = EditedText::new(std::fs::read_to_string(path).expect("the scenario exists"));
    let plan = load(&Registry::built_in(), scenario, &text).expect("the scenario loads");
    let run = plan.runner().run(Seed(1), Recording::Full);
    let result = run.results_by_prominence().next().expect("the scenario has a check");
    let Verdict::Violated(witness) = &result.verdict else { panic!("{scenario} must fail") };
    let faults = Faults::of(&run);
    let draft = Draft::of(&run, &faults, result.property, witness);

    let sentence = |vertex: Vertex| {
        let told = draft.candidates.iter().rfind(|told| told.vertices == [vertex])?;
        Some(told.step.text.as_str())
    };
    let edges = draft.slice.edges.iter().filter(|path| path.edge.kind == kind).filter_map(|path| {
        let from = path.from.map_or(Some("the witness"), sentence)?;
        Some(format!("{from} ⇒ {}", sentence(path.edge.to)?))
    });
    let edges: Vec<String> = edges.collect();
    assert!(edges.contains(&format!("{from} ⇒ {to}")), "{edges:#?}");
}

#[test]
fn the_witness_cites_its_events() {
    assert_edge(
        "wal/first_failure",
        "the witness",
        EdgeKind::Cited,
        "p began serving with its log up to record 0",
    );
}

#[test]
fn a_version_is_the_effect_of_its_write() {
    assert_edge(
        "system/write_skew",
        "db1 committed an update of rota (shift 1, doctor alice, on_call false (was true)) for request #1",
        EdgeKind::Effect,
        "clinic1 (leave #1) ran UPDATE rota SET on_call = false WHERE shift = 1 AND doctor = 'alice'",
    );
}

#[test]
fn program_order_leads_to_the_earlier_steps_of_a_handler() {
    assert_edge(
        "system/write_skew",
        "clinic2 (leave #2) ran UPDATE rota SET on_call = false WHERE shift = 1 AND doctor = 'bob'",
        EdgeKind::ProgramOrder,
        "clinic2 (leave #2) ran SELECT count(*) AS doctors FROM rota WHERE shift = 1 AND on_call → doctors 2",
    );
}

#[test]
fn a_message_leads_to_its_sender() {
    assert_edge(
        "quorum/first_failure",
        "client2 asked c2 to read key 0 (o2) → returned 0 at 0.054s",
        EdgeKind::Message,
        "r3 sent State(o2, no value) to c2",
    );
    assert_edge(
        "system/visibility_timeout",
        "worker1 (Export #1) received the job again (export 1)",
        EdgeKind::Message,
        "app1 (export #1) published Export to jobs",
    );
}

#[test]
fn a_read_leads_to_the_write_that_it_saw() {
    assert_edge(
        "quorum/partial_quorums_are_stale",
        "client1 asked c2 to read key 10 (o35) → returned 16 at 0.180s",
        EdgeKind::ReadFrom,
        "client1 asked c1 to write 16 to key 10 (o31) → succeeded at 0.161s",
    );
    assert_edge(
        "system/lost_deposit",
        "bank1 (deposit #10) ran SELECT balance FROM accounts WHERE id = 1 → balance 302",
        EdgeKind::ReadFrom,
        "db1 committed an update of accounts (id 1, balance 302 (was 248)) for request #11",
    );
}

#[test]
fn a_read_leads_to_the_write_that_it_missed() {
    assert_edge(
        "quorum/first_failure",
        "client2 asked c2 to read key 0 (o2) → returned 0 at 0.054s",
        EdgeKind::MissedWrite,
        "r3 stored 1 in key 0",
    );
    assert_edge(
        "system/write_skew",
        "clinic2 (leave #2) ran SELECT count(*) AS doctors FROM rota WHERE shift = 1 AND on_call → doctors 2",
        EdgeKind::MissedWrite,
        "db1 committed an update of rota (shift 1, doctor alice, on_call false (was true)) for request #1",
    );
}

#[test]
fn a_missing_value_leads_to_what_removed_it() {
    assert_edge(
        "quorum/a_lying_disk_breaks_intersection",
        "the witness",
        EdgeKind::RemovedBy,
        "r1 restarted without its record \"stored 2 in key 0\"",
    );
    assert_edge(
        "system/restored_database",
        "the witness",
        EdgeKind::RemovedBy,
        "catalog_db1 was restored from a backup",
    );
}

#[test]
fn a_wait_leads_to_the_lock_or_the_last_message() {
    assert_edge(
        "system/opposite_transfers",
        "bank2 (transfer #2) waited 999ms for a lock of bank1 (transfer #1)",
        EdgeKind::WaitsFor,
        "bank1 (transfer #1) ran UPDATE accounts SET balance = balance - 18 WHERE id = 1",
    );
    assert_edge(
        "saga_orchestration/forward_without_goods",
        "the witness",
        EdgeKind::WaitsFor,
        "inventory sent Refused inventory (saga 1) to orchestrator",
    );
}

#[test]
fn a_step_leads_to_the_fault_that_interrupted_it() {
    assert_edge(
        "wal/first_failure",
        "p began serving with its log up to record 0",
        EdgeKind::InterruptedBy,
        "p crashed and was down for 50ms",
    );
    assert_edge(
        "system/dual_write",
        "shop1 (checkout #2) never published OrderPlaced to orders",
        EdgeKind::InterruptedBy,
        "shop1 crashed and was down for 284ms",
    );
}

#[test]
fn the_witness_leads_to_the_progress_of_its_subject() {
    assert_edge(
        "two_phase_commit/first_failure",
        "the witness",
        EdgeKind::SameSubject,
        "p2 voted yes on t1",
    );
}

#[test]
fn the_witness_leads_to_an_election() {
    assert_edge(
        "raft/deposed_leader_reads",
        "the witness",
        EdgeKind::SharedState,
        "n1 became the leader of term 2, with a log up to index 1 of term 1",
    );
}

#[test]
fn a_read_leads_to_the_message_that_had_not_yet_arrived() {
    assert_edge(
        "quorum/partial_quorums_are_stale",
        "client1 asked c2 to read key 10 (o35) → returned 16 at 0.180s",
        EdgeKind::MissedWrite,
        "r3 had not yet received Store(o33, key 10, value 17) from c2",
    );
}

#[test]
fn a_request_leads_to_the_partition_that_blocked_its_messages() {
    assert_edge(
        "raft/figure_8",
        "client1 asked n0 to write 1 to key 0 (o1) → timed out (outcome unknown) at 0.135s",
        EdgeKind::InterruptedBy,
        "a partition separated n0 from n2, n3 and n4 for 10ms",
    );
}

#[test]
fn a_message_of_a_stream_leads_to_its_lost_neighbour() {
    assert_edge(
        "raft/figure_8",
        "n2 sent AppendEntriesReply term 3, matches up to 2 to n0",
        EdgeKind::MissedWrite,
        "AppendEntries term 3, commit 0, after 2@1: [no-op@3] from n0 to n2 was lost",
    );
}

#[test]
fn the_witness_leads_to_the_loss_behind_a_timeout() {
    assert_edge(
        "retry_storm/lost_probes_keep_a_breaker_open",
        "the witness",
        EdgeKind::SharedState,
        "Response(Served, call 590) from gateway to front1 was lost",
    );
}
