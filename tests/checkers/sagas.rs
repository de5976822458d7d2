//! The saga checker, compared with naive reference implementations of its properties.
//!
//! ```text
//!   sagas/naive.rs       each property by its literal definition, over a list of effects
//!   sagas/complete.rs    all complete histories of a small saga, and of two side by side
//!   here                 all sequences of effects up to a length: judge = definition
//! ```
//!
//! The checker is incremental; the definition scans the whole sequence for each clause. They share
//! no code. Crashes are covered by the litmus tests next to the checker.

pub(super) mod complete;
pub(super) mod heard;
pub(super) mod naive;

use naive::{Effect, EffectKind, EffectKind::*, Plan};
use splitbrain::{
    base::{
        ids::{EventId, NodeId},
        text::{decode::decode_named, source::SyntaxTree},
        time::Time,
    },
    checkers::{Checker, EndOfRun, Verdict, all},
    engine::{
        events::{
            facts::{
                Fact,
                SagaOutcome::{self, *},
                StepKind::*,
            },
            signal::{Signal, SignalKind},
        },
        sim::runner::{Catalog, RunSummary, StopReason},
    },
};
use std::sync::Arc;

/// The amount that step k adds to balance k; the three sum to zero.
const BALANCE_CHANGES: [i64; 3] = [-3, 1, 2];
const ENDS: [Option<SagaOutcome>; 5] =
    [None, Some(Done), Some(Compensated), Some(Partial), Some(Parked)];

fn saga_checker() -> Box<dyn Checker> {
    let entry =
        all().into_iter().find(|entry| entry.name == "Saga").expect("the check is registered");
    let text = "Saga()";
    let tree = SyntaxTree::parse(text).expect("the text is valid RON");
    let named = decode_named(text, &tree.root).expect("the check has a name");
    (entry.build)(text, &named, &Arc::new(Catalog::named(&["c", "p1", "p2", "p3"])))
        .expect("the check needs no settings")
}

/// Returns the events that a node emits when it executes, compensates or tombstones a saga step.
fn facts_of((kind, step): Effect, saga: u64) -> Vec<(NodeId, Fact)> {
    let node = NodeId(step + 1);
    let (fact, sign) = match kind {
        Do => (Fact::DidStep(saga, step), 1),
        Undo => (Fact::UndidStep(saga, step), -1),
        Tombstone => return vec![(node, Fact::Tombstoned(saga, step))],
    };
    let by = sign * BALANCE_CHANGES[usize::from(step)];
    vec![(node, fact), (node, Fact::Moves { saga, account: step.into(), by })]
}

/// Returns the events in which node 0 declares each step of a saga and its dependencies.
fn facts_of_plan(plan: &Plan, saga: u64) -> Vec<(NodeId, Fact)> {
    let steps = (0_u16..).zip(plan.after.iter().zip(plan.kinds));
    let fact = |(step, (&after, kind))| Fact::Planned { saga, step, after, kind };
    steps.map(|step| (NodeId(0), fact(step))).collect()
}

/// Feeds `facts` to the checker, and returns the violated properties in order.
fn violated_properties(checker: &mut dyn Checker, facts: &[(NodeId, Fact)]) -> Vec<&'static str> {
    checker.reset();
    for (event, &(node, fact)) in (1_u32..).zip(facts) {
        let at = Time::from_millis(event.into());
        checker.on_signal(&Signal {
            at,
            event: EventId(event),
            what: SignalKind::Stated(node, fact),
        });
    }
    let end = RunSummary {
        outcome: StopReason::Finished,
        quiet_at: Time::ZERO,
        progress_at: Time::ZERO,
        end: Time::from_secs(1),
        healed: false,
    };
    let results = checker.finish(&EndOfRun { end: &end, waiting: &[], history: &[] });
    let violations = results.iter().filter(|result| matches!(result.verdict, Verdict::Violated(_)));
    violations.map(|result| result.property).collect()
}

/// Visits every sequence over the alphabet up to a length, the empty one first.
fn each_sequence(alphabet: &[Effect], length_max: usize, mut visit: impl FnMut(&[Effect])) {
    let mut places: Vec<usize> = Vec::new();
    loop {
        let sequence: Vec<Effect> = places.iter().map(|&place| alphabet[place]).collect();
        visit(&sequence);
        // Increment, with the alphabet as digits.
        let Some(last) = places.iter().rposition(|&place| place + 1 < alphabet.len()) else {
            if places.len() == length_max {
                return;
            }
            places = vec![0; places.len() + 1];
            continue;
        };
        places[last] += 1;
        places[last + 1..].fill(0);
    }
}

/// Returns four sagas of three steps: sequential or branching, with or without a pivot step.
fn plans() -> [Plan; 4] {
    let (chain, fork) = ([0b000, 0b001, 0b010], [0b000, 0b001, 0b001]);
    [
        Plan { after: chain, kinds: [Compensable; 3] },
        Plan { after: fork, kinds: [Compensable; 3] },
        Plan { after: chain, kinds: [Compensable, Pivot, Retriable] },
        Plan { after: fork, kinds: [Compensable, Kept, Pivot] },
    ]
}

/// Asserts that the saga checker agrees with the reference definitions on every sequence of up to
/// `length_max` actions. Returns the number of violations of each property.
fn compare_with_definitions(
    kinds: &[EffectKind],
    length_max: usize,
    ends: &[Option<SagaOutcome>],
) -> [usize; 7] {
    let effects = kinds.iter().flat_map(|&kind| (0..3).map(move |step| (kind, step)));
    let alphabet: Vec<Effect> = effects.collect();
    let mut checker = saga_checker();
    let mut violation_counts = [0; 7];
    for plan in plans() {
        for &end in ends {
            each_sequence(&alphabet, length_max, |sequence| {
                let mut facts = facts_of_plan(&plan, 7);
                facts.extend(sequence.iter().flat_map(|&effect| facts_of(effect, 7)));
                facts.extend(end.map(|end| (NodeId(0), Fact::SagaEnded(7, end))));
                let actual = violated_properties(checker.as_mut(), &facts);
                let expected = naive::violated(&plan, sequence, end, BALANCE_CHANGES);
                assert_eq!(actual, expected, "{plan:?} {sequence:?} {end:?}");
                for (count, property) in violation_counts.iter_mut().zip(naive::PROPERTIES) {
                    *count += usize::from(expected.contains(&property));
                }
            });
        }
    }
    violation_counts
}

#[test]
#[ignore = "slow"]
fn the_saga_checker_matches_the_definition_on_all_histories_of_up_to_six_events() {
    compare_with_definitions(&[Do, Undo], 6, &[None, Some(Compensated)]);
}

#[test]
#[ignore = "slow"]
fn the_saga_checker_matches_the_definition_with_blocked_steps_and_every_outcome() {
    let violation_counts = compare_with_definitions(&[Do, Undo, Tombstone], 4, &ENDS);
    assert!(
        violation_counts.iter().all(|&count| 0 < count),
        "some property is never violated: {violation_counts:?}"
    );
}

#[test]
fn a_saga_of_n_sequential_steps_has_n_plus_one_valid_histories() {
    for steps in 1..6 {
        let histories = complete::of_chain(steps);
        assert_eq!(histories.len(), steps + 1, "one history succeeds, and one fails at each step");
    }
    let fork = complete::histories(&[0b000, 0b001, 0b001]);
    assert_eq!(
        fork.len(),
        7,
        "2 successful orders, 1 failure of step 0, and 2 each of steps 1 and 2"
    );
}

#[test]
fn the_number_of_interleavings_of_two_sagas_is_a_sum_of_binomial_coefficients() {
    for steps in 1..4 {
        let histories = complete::of_chain(steps);
        let lengths: Vec<u64> = histories.iter().map(|one| one.len() as u64 + 1).collect();
        let pairs = lengths.iter().flat_map(|a| lengths.iter().map(move |b| (*a, *b)));
        let closed_form: u64 = pairs.map(|(a, b)| complete::choose(a + b, a)).sum();
        let mut counted = 0;
        complete::two_interleaved(&histories, |_| counted += 1);
        assert_eq!(
            counted, closed_form,
            "the interleavings of two sagas of {steps} steps must match the closed-form count"
        );
    }
}

#[test]
fn no_complete_history_of_two_sagas_violates_a_property() {
    let plan = Plan { after: [0b000, 0b001, 0b010], kinds: [Compensable; 3] };
    let mut judge = saga_checker();
    complete::two_interleaved(&complete::of_chain(3), |history| {
        let mut facts = [facts_of_plan(&plan, 0), facts_of_plan(&plan, 1)].concat();
        for &(saga, event) in history {
            match event {
                complete::Event::Effect(effect) => facts.extend(facts_of(effect, saga)),
                complete::Event::End(end) => facts.push((NodeId(0), Fact::SagaEnded(saga, end))),
            }
        }
        assert_eq!(violated_properties(judge.as_mut(), &facts), [""; 0], "{history:?}");
    });
}
