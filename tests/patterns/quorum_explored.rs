//! The ABD register in every order: one writer, one or two readers, three replicas.
//!
//! ```text
//!   small_register.ron ──explore──▶ exhausted, golden counts, linearizable
//!           └ without the write-back ──▶ new-old inversion ──export──▶ a timed script of it
//!   inversion ──sweep──▶ a seed ──shrink──▶ one write, two reads, three late messages
//! ```
//!
//! The golden state counts were recorded from a run, and change with the protocol, the definition
//! of a state and the checker's state. Update a count only if you can explain the change. The
//! largest search needs minutes and gigabytes.

use crate::pattern::scenario;
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::{events::operations::Operation, observe::trace::Recording},
    scenario::{load::load, plan::Plan, registry::Registry},
    search::{
        explore::{
            breadth_first::{ExploreResult, SearchEnd, SearchOptions, breadth_first},
            world::{Budgets, Network, WorldModel, WorldOptions},
        },
        export::export,
        fingerprint::Fingerprint,
        shrink::{ShrinkContext, shrink},
    },
};
use std::ops::ControlFlow;

fn explore(plan: &Plan, options: WorldOptions) -> (WorldModel, ExploreResult) {
    let model = WorldModel::new(plan, options);
    let search = SearchOptions { states_max: 100_000_000, ..SearchOptions::default() };
    let explored = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    let properties: Vec<_> = model.judged().iter().map(|property| property.name).collect();
    assert_eq!(properties, ["linearizable"]);
    (model, explored)
}

/// Explores every interleaving and asserts no violation. Returns the number of distinct states, the
/// number of generated states and the search depth.
fn explore_and_count(plan: &Plan, options: WorldOptions) -> (u32, u64, u32) {
    let report = explore(plan, options).1.report;
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    (report.distinct, report.generated, report.depth())
}

/// Returns model-checking options in which messages can be reordered and no timer fires, with these
/// limits on operations and faults.
fn multiset_options(operations: usize, [crashes, losses, duplicates]: [u16; 3]) -> WorldOptions {
    let budgets = Budgets { crashes, losses, duplicates, firings: Some(0) };
    WorldOptions { network: Network::Multiset, budgets, operations, ..WorldOptions::default() }
}

#[test]
#[ignore = "slow"]
fn a_writer_and_a_reader_are_linearizable_in_every_interleaving() {
    let plan = scenario("quorum/small_register", &[]);
    let calm = [0, 0, 0];
    assert_eq!(explore_and_count(&plan, multiset_options(1, calm)), (660, 1_805, 19));
    assert_eq!(explore_and_count(&plan, multiset_options(2, calm)), (126_938, 584_085, 31));
    // The network is a set and every timer is enabled, so each may be delivered repeatedly.
    let crash = Budgets { crashes: 1, ..Budgets::default() };
    let options = WorldOptions { budgets: crash, ..WorldOptions::default() };
    assert_eq!(explore_and_count(&plan, options), (8_252, 76_529, 22));
}

#[test]
#[ignore = "slow"]
fn a_writer_and_a_reader_are_linearizable_in_every_interleaving_with_one_fault_or_timers() {
    let plan = scenario("quorum/small_register", &[]);
    for (faults, golden) in [
        ([1, 0, 0], (920_535, 5_160_942, 31)),
        ([0, 1, 0], (314_605, 1_706_595, 31)),
        ([0, 0, 1], (1_831_788, 10_013_729, 33)),
    ] {
        assert_eq!(explore_and_count(&plan, multiset_options(2, faults)), golden, "{faults:?}");
    }
    let options = WorldOptions { operations: 2, ..WorldOptions::default() };
    assert_eq!(explore_and_count(&plan, options), (1_516_121, 25_332_893, 34));
}

#[test]
#[ignore = "slow"]
fn a_writer_and_two_readers_are_linearizable_in_every_interleaving() {
    let plan = scenario("quorum/small_register", &[]);
    assert_eq!(
        explore_and_count(&plan, multiset_options(3, [0, 0, 0])),
        (37_008_490, 258_628_248, 43)
    );
}

#[test]
#[ignore = "slow"]
fn exploration_finds_a_replayable_new_old_inversion_without_write_back() {
    // Coordinators are separate nodes: a timed run cannot delay a node's message to itself.
    let text = r#"Scenario(
        title: "one writer, two readers, no write-back",
        protocol: Quorum(n: 3, order: Query, read_repair: Off, coordinators: 3, resend: Never),
        network: (latency: Uniform("1ms", "3ms")),
        workload: Requests([
            (at: "0ms", client: 1, node: "c1", ask: Write(key: 0, value: 1)),
            (at: "1ms", client: 2, node: "c2", ask: Read(key: 0)),
            (at: "2ms", client: 3, node: "c3", ask: Read(key: 0)),
        ]),
        patience: "10s",
        checks: [Linearizable],
        expect: Violates("linearizable"),
        run: (for: "2s"),
    )"#;
    let plan = load(&Registry::built_in(), "small", &EditedText::new(text))
        .expect("the scenario is valid");
    let (model, explored) = explore(&plan, multiset_options(3, [0, 0, 0]));
    assert_eq!(explored.report.end, SearchEnd::Violated);
    let found = &explored.report.violations[0];
    assert_eq!(found.violation.property, "linearizable");
    assert_eq!(
        model.witness(&plan, found).len(),
        5,
        "the counterexample must have one pending write and two completed reads"
    );
    let draft = export(&Registry::built_in(), &plan, &model, found)
        .expect("the counterexample can be exported as a timed scenario");
    let written = load(&Registry::built_in(), "written", &EditedText::new(draft.text()));
    let run = written.expect("the exported scenario loads").runner().run(Seed(7), Recording::Full);
    assert_eq!(run.judgements[0].verdict.word(), "violated");
    let seen: Vec<_> = run.history.iter().filter_map(|entry| entry.ending).collect();
    assert_eq!(seen.len(), 2, "{seen:?}");
}

/// Runs `work` without catching panics, for callers that require a panic handler.
#[expect(clippy::unnecessary_wraps, reason = "the callback type requires a `Result`")]
fn run_uncaught(work: &mut dyn FnMut()) -> Result<(), String> {
    work();
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_new_old_inversion_shrinks_to_one_write_and_two_reads() {
    let registry = Registry::built_in();
    for name in ["inversion_without_write_back", "inversion_with_late_read_repair"] {
        let plan = scenario(&format!("quorum/{name}"), &[]);
        let (_, results) = plan.runner().judge(Seed(1));
        let wanted = results.iter().find_map(|one| Fingerprint::of(one, &plan.catalog));
        let wanted = wanted.expect("the first seed fails");
        let tools = ShrinkContext { registry: &registry, catch: &run_uncaught, runs_max: 5_000 };
        let shrunk = shrink(tools, &plan, Seed(1), &wanted).expect("the failure can be shrunk");
        let draft = &shrunk.draft;
        assert!(!shrunk.cut_short, "{name}");
        let requested: Vec<_> = draft.operations.iter().map(|requested| requested.ask).collect();
        let reads = requested.iter().filter(|ask| matches!(ask, Operation::Read { .. })).count();
        let writes = requested.iter().filter(|ask| matches!(ask, Operation::Write { .. })).count();
        assert_eq!((writes, reads, requested.len()), (1, 2, 3), "{}", draft.text());
        let writer = draft.operations.iter().find(|requested| is_write(requested.ask));
        let writer = writer.expect("the history has a write").client;
        let readers = draft.operations.iter().filter(|requested| !is_write(requested.ask));
        assert!(readers.clone().all(|requested| requested.client != writer), "{}", draft.text());
        let size = draft.size();
        assert_eq!(size.faults, 0, "{}", draft.text());
        // With asynchronous read repair, more of the delays matter.
        let oddities_max = if name == "inversion_without_write_back" { 3 } else { 8 };
        assert!(size.oddities() <= oddities_max, "{}", draft.text());
    }
}

fn is_write(operation: Operation) -> bool {
    matches!(operation, Operation::Write { .. })
}
