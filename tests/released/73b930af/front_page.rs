//! The example *A run* of the API documentation, as this release has it.
//!
//! It must compile and pass without an edit.

use splitbrain::base::ids::Seed;
use splitbrain::base::text::source::EditedText;
use splitbrain::engine::observe::trace::Recording;
use splitbrain::scenario::load::load;
use splitbrain::scenario::plan::ExpectationResult;
use splitbrain::scenario::registry::Registry;

#[test]
fn the_released_example_of_a_run_passes() {
    let text = r#"Scenario(
    title: "one transfer",
    protocol: TwoPhaseCommit(participants: 2),
    network: (latency: Fixed("1ms")),
    workload: Requests([(at: "1ms", ask: Transfer(from: 1, to: 2, amount: 5))]),
    checks: [AtomicCommit],
    run: (for: "1s"),
)"#;
    let source = EditedText::new(text);
    let plan = load(&Registry::built_in(), "one_transfer", &source).expect("valid");
    let run = plan.runner().run(Seed(7), Recording::Full);
    assert_eq!(plan.expectation(&run.judgements), ExpectationResult::Yes);
    assert_eq!(plan.runner().run(Seed(7), Recording::Full).hash, run.hash);
}
