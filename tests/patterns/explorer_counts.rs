//! Known results for the explorer: published state counts, closed forms, and derived counts.
//!
//! ```text
//!   model ──explore exhaustively──▶ distinct, depth, exhausted ══ the number in the literature
//! ```
//!
//! Distinct states and depth (the initial state has depth 1) do not depend on the checker. The
//! number of generated states does: TLC seems to take a step once for every disjunct and witness of
//! its guard, which explains only some of its numbers. Where the numbers agree, the tests assert
//! that too. Never change a number here to make a test pass.

use crate::amount::amount;
use splitbrain::search::explore::{
    breadth_first::{
        OnViolation, Progress, SearchEnd, SearchOptions, SearchReport, Symmetry, breadth_first,
    },
    model::{Model, Ordinal},
    models::{
        self, Crashes, ModelEntry, ModelParams, Network,
        deliveries::{Deliveries, DeliveryPattern},
        two_phase::TwoPhase,
    },
};
use std::{collections::BTreeMap, ops::ControlFlow};

fn keep_going(_: &Progress) -> ControlFlow<()> {
    ControlFlow::Continue(())
}

fn find_model(name: &str) -> ModelEntry {
    let found = models::all().into_iter().find(|entry| entry.name == name);
    found.unwrap_or_else(|| panic!("no model is called {name}"))
}

fn search_options(symmetry: Symmetry) -> SearchOptions {
    SearchOptions { symmetry, on_violation: OnViolation::Collect, ..SearchOptions::default() }
}

/// Explores a model exhaustively, through the same code as the `explore` command.
fn explore(name: &str, params: ModelParams, symmetry: Symmetry) -> SearchReport {
    let explored = find_model(name).explore(&params, &search_options(symmetry), &mut keep_going);
    let report = explored.expect("the model parameters are valid").report;
    assert_eq!(report.end, SearchEnd::Exhausted, "{name}");
    report
}

fn explore_with_size(name: &str, size: u32) -> SearchReport {
    explore(name, ModelParams { size: Some(size), ..ModelParams::default() }, Symmetry::Off)
}

fn explore_two_phase_commit(size: u32, network: Network, crashes: Crashes) -> SearchReport {
    let params = ModelParams { size: Some(size), network: Some(network), crashes };
    explore("two_phase", params, Symmetry::Off)
}

fn violated_properties(report: &SearchReport) -> Vec<&str> {
    report.violations.iter().map(|found| found.violation.property.as_ref()).collect()
}

fn binomial(n: u64, k: u64) -> u64 {
    (0..k).fold(1, |product, i| product * (n - i) / (i + 1))
}

/// Returns the sum of each base raised to the power `n`.
fn sum_of_powers(n: u32, bases: [u64; 3]) -> u64 {
    bases.iter().map(|base| base.pow(n)).sum()
}

#[test]
fn the_transaction_commit_model_has_34_states_at_depth_7() {
    let report = explore_with_size("transaction_commit", 3);
    assert_eq!((report.distinct, report.depth(), report.generated), (34, 7, 94));
    assert_eq!(violated_properties(&report), [""; 0]);
}

#[test]
fn two_phase_commit_has_the_predicted_state_count_and_search_depth() {
    for n in 1..=6 {
        let report = explore_two_phase_commit(n, Network::Set, Crashes::None);
        assert_eq!(u64::from(report.distinct), sum_of_powers(n, [2, 4, 6]), "n = {n}");
        assert_eq!(report.depth(), 3 * n + 2, "n = {n}");
        assert_eq!(violated_properties(&report), [""; 0]);
    }
}

#[test]
fn two_phase_commit_generates_as_many_states_as_tlc() {
    for (n, generated) in [(3, 1_146), (4, 8_258), (5, 58_146)] {
        assert_eq!(
            explore_two_phase_commit(n, Network::Set, Crashes::None).generated,
            generated,
            "n = {n}"
        );
    }
}

#[test]
fn two_phase_commit_with_a_multiset_network_has_the_predicted_state_count() {
    for n in 1..=5 {
        let report = explore_two_phase_commit(n, Network::Multiset, Crashes::None);
        assert_eq!(u64::from(report.distinct), sum_of_powers(n, [2, 4, 8]), "n = {n}");
        assert_eq!(violated_properties(&report), [""; 0]);
    }
}

#[test]
#[ignore = "slow"]
fn two_phase_commit_can_block_on_message_loss_and_has_the_predicted_state_count() {
    for n in 1..=5 {
        let report = explore_two_phase_commit(n, Network::Lossy, Crashes::None);
        assert_eq!(u64::from(report.distinct), sum_of_powers(n, [3, 5, 12]), "n = {n}");
        assert_eq!(violated_properties(&report), ["no_blocking"]);
    }
}

#[test]
fn two_phase_commit_can_block_on_a_coordinator_crash_and_has_the_predicted_state_count() {
    for n in 1..=5 {
        let report = explore_two_phase_commit(n, Network::Set, Crashes::Coordinator);
        let expected = sum_of_powers(n, [2, 4, 6]) + sum_of_powers(n, [2, 3, 4]);
        assert_eq!(u64::from(report.distinct), expected, "n = {n}");
        assert_eq!(violated_properties(&report), ["no_blocking"]);
    }
}

#[test]
fn two_phase_commit_with_a_multiset_network_and_a_crash_has_the_predicted_state_count() {
    for (n, pinned) in [(1, 25), (2, 139), (3, 871), (4, 5_935)] {
        let report = explore_two_phase_commit(n, Network::Multiset, Crashes::Coordinator);
        assert_eq!(report.distinct, pinned, "n = {n}");
        let closed = sum_of_powers(n, [2, 4, 8]) + sum_of_powers(n, [2, 4, 6]) - 1;
        assert_eq!(u64::from(report.distinct), closed, "n = {n}");
    }
}

#[test]
fn symmetry_reduction_of_two_phase_commit_gives_the_predicted_state_count() {
    for n in 1..=7 {
        let choice = ModelParams { size: Some(n), ..ModelParams::default() };
        let report = explore("two_phase", choice, Symmetry::Reduce);
        let n = u64::from(n);
        let orbits = binomial(n + 1, 1) + binomial(n + 3, 3) + binomial(n + 5, 5);
        assert_eq!(u64::from(report.distinct), orbits, "n = {n}");
        assert_eq!(u64::from(report.depth()), 3 * n + 2);
    }
}

#[test]
fn the_backup_coordinator_model_has_1245_states_at_depth_15() {
    let report = explore_with_size("backup_coordinator", 3);
    assert_eq!((report.distinct, report.depth()), (1_245, 15));
    assert_eq!(violated_properties(&report), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn atomic_commit_with_simple_broadcast_can_block_and_has_54944_states() {
    let report = explore_with_size("blocking_commitment", 3);
    assert_eq!((report.distinct, report.depth()), (54_944, 21));
    assert_eq!(violated_properties(&report), ["no_blocking"]);
}

#[test]
fn atomic_commit_with_reliable_broadcast_never_blocks_and_has_4284_states() {
    let report = explore_with_size("non_blocking_commitment", 2);
    assert_eq!((report.distinct, report.depth()), (4_284, 19));
    assert_eq!(violated_properties(&report), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn forwarding_a_decision_after_deciding_violates_agreement() {
    let report = explore_with_size("late_forward_commitment", 3);
    assert!(
        violated_properties(&report).contains(&"atomic_commit.agreement"),
        "{:?}",
        violated_properties(&report)
    );
}

#[test]
#[ignore = "slow"]
fn paxos_commit_has_1321761_states_at_depth_28() {
    let report = explore_with_size("paxos_commit", 2);
    assert_eq!((report.distinct, report.depth()), (1_321_761, 28));
    assert_eq!(violated_properties(&report), [""; 0]);
}

#[test]
fn a_simple_allocator_has_400_states_at_depth_6() {
    let report = explore_with_size("simple_allocator", 3);
    assert_eq!((report.distinct, report.depth(), report.generated), (400, 6, 1_633));
    assert_eq!(violated_properties(&report), [""; 0]);
}

#[test]
fn the_alternating_bit_protocol_has_240_states_at_depth_10() {
    let report = explore_with_size("alternating_bit", 2);
    assert_eq!((report.distinct, report.depth()), (240, 10));
    assert_eq!(violated_properties(&report), [""; 0]);
}

/// Counts the maximal schedules: the paths from the initial state to a terminal state.
fn count_schedules<M: Model<State = u64>>(model: &M) -> u64 {
    let (mut level, mut ended) = (BTreeMap::new(), 0);
    model.initial(&mut |&state| _ = level.insert(state, 1_u64));
    while !level.is_empty() {
        let mut next = BTreeMap::new();
        for (state, ways) in level {
            let mut successors = 0;
            model.successors(&state, &mut |_: Ordinal, &successor: &u64| {
                *next.entry(successor).or_insert(0) += ways;
                successors += 1;
            });
            ended += if successors == 0 { ways } else { 0 };
        }
        level = next;
    }
    ended
}

fn factorial(n: u64) -> u64 {
    (1..=n).product()
}

#[test]
fn every_delivery_order_of_messages_to_separate_nodes_ends_in_the_same_state() {
    for n in 1..=8_u32 {
        let report = explore_with_size("independent_deliveries", n);
        assert_eq!((report.distinct, report.depth(), report.terminal), (1 << n, n + 1, 1));
        let model = Deliveries { messages: n, destination: DeliveryPattern::Independent };
        assert_eq!(count_schedules(&model), factorial(u64::from(n)));
    }
}

#[test]
fn every_delivery_order_of_messages_to_one_log_ends_in_a_different_state() {
    for n in 1..=7_u32 {
        let report = explore_with_size("deliveries_to_a_log", n);
        let all = factorial(u64::from(n));
        let states: u64 = (0..=u64::from(n)).map(|left| all / factorial(left)).sum();
        assert_eq!((u64::from(report.distinct), u64::from(report.terminal)), (states, all));
        let model = Deliveries { messages: n, destination: DeliveryPattern::OneLog };
        assert_eq!(count_schedules(&model), all);
    }
}

#[test]
fn two_fifo_streams_have_a_binomial_number_of_interleavings() {
    for k in 1..=7_u32 {
        let report = explore_with_size("two_fifo_senders", k);
        let k = u64::from(k);
        assert_eq!(u64::from(report.terminal), binomial(2 * k, k));
        assert_eq!(u64::from(report.distinct), binomial(2 * k + 2, k + 1) - 1);
    }
}

/// Counts the symmetry classes of the reachable states, by canonicalizing each state of an
/// unreduced search.
fn count_orbits<M: Model>(model: &M) -> usize {
    let (mut keys, mut level) = (BTreeMap::new(), Vec::new());
    model.initial(&mut |state| level.push(state.clone()));
    let mut seen = std::collections::BTreeSet::new();
    while let Some(state) = level.pop() {
        if !seen.insert(model.key(&state)) {
            continue;
        }
        let canonical = model.canonical(&state).expect("the model has a symmetry");
        *keys.entry(model.key(&canonical)).or_insert(0) += 1;
        model.successors(&state, &mut |_: Ordinal, next| level.push(next.clone()));
    }
    keys.len()
}

#[test]
#[ignore = "slow"]
fn symmetry_reduction_keeps_one_state_per_equivalence_class_and_the_same_violations() {
    use splitbrain::search::explore::models::{
        atomic_commitment::{AtomicCommitment, Broadcast},
        backup_coordinator::BackupCoordinator,
        paxos_commit::PaxosCommit,
        simple_allocator::SimpleAllocator,
        transaction_commit::TransactionCommit,
    };
    fn assert_symmetry_reduction_is_exact<M: Model>(model: &M) {
        let reduced =
            breadth_first(model, &search_options(Symmetry::Reduce), &mut keep_going).report;
        assert_eq!(reduced.distinct as usize, count_orbits(model));
        let all = breadth_first(model, &search_options(Symmetry::Off), &mut keep_going).report;
        assert!(reduced.distinct < all.distinct);
        assert_eq!(reduced.depth(), all.depth());
        let found = |report: &SearchReport| {
            let found = report.violations.iter();
            let found = found.map(|f| (f.violation.property.clone(), f.path.steps.len()));
            found.collect::<Vec<_>>()
        };
        assert_eq!(found(&reduced), found(&all));
    }
    assert_symmetry_reduction_is_exact(&TransactionCommit { managers: 4 });
    assert_symmetry_reduction_is_exact(&TwoPhase::new(4, Network::Lossy, Crashes::Coordinator));
    assert_symmetry_reduction_is_exact(&BackupCoordinator { managers: 3 });
    assert_symmetry_reduction_is_exact(&SimpleAllocator { clients: 3 });
    assert_symmetry_reduction_is_exact(&PaxosCommit { managers: 1 });
    for broadcast in [Broadcast::Simple, Broadcast::Reliable, Broadcast::LateForward] {
        assert_symmetry_reduction_is_exact(&AtomicCommitment { participants: 2, broadcast });
    }
}

#[test]
fn a_coordinator_that_commits_with_too_few_votes_violates_agreement() {
    for symmetry in [Symmetry::Off, Symmetry::Reduce] {
        let wrong =
            TwoPhase { votes_needed: 2, ..TwoPhase::new(3, Network::Multiset, Crashes::None) };
        let options = SearchOptions { symmetry, ..SearchOptions::default() };
        let report = breadth_first(&wrong, &options, &mut keep_going).report;
        assert_eq!(
            (report.end, violated_properties(&report)),
            (SearchEnd::Violated, vec!["atomic_commit.agreement"])
        );
        // Two prepare and their votes arrive, the third aborts, the coordinator commits, and one
        // participant learns the decision.
        assert_eq!(report.violations[0].path.steps.len(), 7, "{:?}", report.violations[0].story);
    }
}

#[test]
fn a_counterexample_is_a_shortest_trace() {
    let report = explore_with_size("late_forward_commitment", 2);
    let found = |property| {
        let mut found = report.violations.iter();
        found.find(|found| found.violation.property == property).expect("the property is violated")
    };
    let agreement = found("atomic_commit.agreement");
    assert_eq!(agreement.violation.witness, "p1 committed and p2 aborted");
    // The first of the twelve-step counterexamples, in the model's order.
    assert_eq!(
        agreement.story,
        [
            "asked: p1",
            "asked: p2",
            "votes: p1",
            "vote collected: p1",
            "votes: p2",
            "vote collected: p2",
            "the coordinator decides",
            "decision broadcast to p1",
            "the coordinator crashes",
            "adopts the coordinator's decision: p1",
            "crashes: p1",
            "aborts on a timeout: p2",
        ]
    );
}

#[test]
fn model_names_are_unique_and_default_sizes_are_in_range() {
    let entries = models::all();
    for (index, entry) in entries.iter().enumerate() {
        assert!(entries[..index].iter().all(|other| other.name != entry.name));
        assert!(entry.size.range.contains(&entry.size.usual), "{}", entry.name);
    }
}

#[test]
fn unsupported_model_options_are_rejected_with_a_reason() {
    let refused = |name, choice, symmetry| {
        let refusal =
            find_model(name).explore(&choice, &search_options(symmetry), &mut keep_going).err();
        refusal.map(|refusal| refusal.to_string()).unwrap_or_default()
    };
    let (usual, off) = (ModelParams::default(), Symmetry::Off);
    assert_eq!(
        refused("two_phase", ModelParams { size: Some(11), ..usual }, off),
        "two_phase takes 1 to 10 resource managers, not 11"
    );
    assert_eq!(
        refused("paxos_commit", ModelParams { network: Some(Network::Set), ..usual }, off),
        "paxos_commit has no options for the network or for crashes"
    );
    assert_eq!(
        refused("alternating_bit", usual, Symmetry::Reduce),
        "alternating_bit has no symmetry: its processes are not interchangeable"
    );
}

#[test]
#[expect(clippy::disallowed_types, reason = "it measures wall-clock time")]
fn exploring_two_phase_commit_generates_a_million_states_per_second() {
    let size = amount(4, 7);
    let mut best = 0;
    for _ in 0..5 {
        let begin = std::time::Instant::now();
        let report = explore_two_phase_commit(size, Network::Set, Crashes::None);
        let nanos = begin.elapsed().as_nanos().max(1);
        best = best.max(u128::from(report.generated) * 1_000_000_000 / nanos);
        assert_eq!(u64::from(report.distinct), sum_of_powers(size, [2, 4, 6]));
    }
    println!("two_phase, {size} resource managers: {best} generated states/s at best of 5");
    if !cfg!(unoptimized) {
        // Well below what one core does, so that a busy machine does not fail it.
        assert!(
            best >= 1_000_000,
            "expected at least a million generated states per second, got {best}"
        );
    }
}
