//! The frontier search, which stores no states, finds the same as the search that stores them.
//!
//! ```text
//!   every small scenario ──▶ breadth_first  ==  several expanders  ==  forgetful ones  ==  in parts
//! ```

use super::plan;
use crate::{amount::amount, repository::shipped_where};
use splitbrain::{
    scenario::plan::Plan,
    search::explore::{
        breadth_first::{SearchEnd, SearchOptions, SearchReport, breadth_first},
        frontier::{Expander, Frontier, ResumeError},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

fn state_count() -> u32 {
    amount(1_000, 100_000)
}

fn one_crash() -> WorldOptions {
    let budgets = Budgets { crashes: 1, ..Budgets::default() };
    WorldOptions { budgets, ..WorldOptions::default() }
}

fn with_state_limit(states_max: u32) -> SearchOptions {
    SearchOptions { states_max, ..SearchOptions::default() }
}

/// Runs the breadth-first search to its end on three workers, one with a small cache, and merges
/// each round's results in reverse order.
fn expand_frontier(frontier: &mut Frontier, plan: &Plan, world: &WorldOptions) {
    let memory_limits = [1 << 20, u64::MAX, u64::MAX];
    let mut expanders =
        memory_limits.map(|limit| Expander::new(plan, world.clone()).with_room(limit));
    while !frontier.is_over() {
        expanders.rotate_left(1);
        let results =
            expanders.iter_mut().filter_map(|expander| Some(expander.expand(&frontier.deal()?)));
        results.collect::<Vec<_>>().into_iter().rev().for_each(|result| frontier.take(result));
    }
}

/// Asserts that the multi-worker search and the sequential one give the same report, and returns
/// it.
fn assert_same_report(plan: &Plan, world: &WorldOptions, options: &SearchOptions) -> SearchReport {
    let [reference, model] = [(); 2].map(|()| WorldModel::new(plan, world.clone()));
    let expected = breadth_first(&reference, options, &mut |_| ControlFlow::Continue(())).report;
    let mut frontier = Frontier::new(&model, options);
    expand_frontier(&mut frontier, plan, world);
    let report = frontier.finish(&model).map(|explored| explored.report);
    assert_eq!(report.as_ref(), Ok(&expected), "{}", plan.title);
    assert_eq!(model.coverage(), reference.coverage(), "{}", plan.title);
    expected
}

#[test]
#[ignore = "slow"]
fn frontier_search_and_breadth_first_search_agree_on_every_small_scenario() {
    let states = state_count();
    let mut compared = 0;
    for scenario in shipped_where(|it| it.stem().starts_with("small_")) {
        let plan = scenario.plan();
        assert_same_report(
            &plan,
            &WorldOptions { operations: 2, ..one_crash() },
            &with_state_limit(states),
        );
        assert_same_report(&plan, &one_crash(), &with_state_limit(states));
        compared += 1;
    }
    assert!(compared >= 18, "{compared}");
}

#[test]
#[ignore = "slow"]
fn frontier_search_and_breadth_first_search_report_the_same_stop_reason() {
    let states = state_count();
    let whole = plan("participants: 2", "");
    assert!(assert_same_report(&whole, &one_crash(), &SearchOptions::default()).is_exhausted());
    for depth_max in [0, 1, 7] {
        let report = assert_same_report(
            &whole,
            &one_crash(),
            &SearchOptions { depth_max, ..with_state_limit(states) },
        );
        assert_eq!(report.depth(), depth_max);
    }
    let budgets = Budgets { crashes: 1, losses: 1, duplicates: 1, firings: Some(1) };
    let multiset = WorldOptions { budgets, network: Network::Multiset, ..one_crash() };
    assert_same_report(&whole, &multiset, &with_state_limit(states));
    let flawed = plan("participants: 2", r#"ablate: ["ForceDecision"],"#);
    assert_eq!(
        assert_same_report(&flawed, &one_crash(), &SearchOptions::default()).end,
        SearchEnd::Violated
    );
}

#[test]
#[ignore = "slow"]
fn a_resumed_exploration_has_the_same_counts_as_an_uninterrupted_one() {
    let (plan, world) = (plan("participants: 2", ""), one_crash());
    let expected = assert_same_report(&plan, &world, &SearchOptions::default());
    let model = WorldModel::new(&plan, world.clone());
    let mut frontier = Frontier::new(&model, &with_state_limit(10));
    let mut file = Vec::new();
    for states_max in [11, 12, 500, expected.distinct - 1, u32::MAX] {
        expand_frontier(&mut frontier, &plan, &world);
        assert!(frontier.is_resumable());
        file.clear();
        frontier.save(&plan, &world, &mut file).expect("writing to memory cannot fail");
        let resumed =
            Frontier::resume(&plan, &world, &with_state_limit(states_max), &mut &file[..]);
        frontier = resumed.expect("the saved frontier loads");
    }
    expand_frontier(&mut frontier, &plan, &world);
    assert_eq!(frontier.finish(&model).expect("the paths can be replayed").report, expected);

    let resume = |world, states, mut file: &[u8]| {
        Frontier::resume(&plan, world, &with_state_limit(states), &mut file)
    };
    let calm = WorldOptions::default();
    assert!(matches!(resume(&calm, u32::MAX, &file), Err(ResumeError::Other)));
    assert!(matches!(resume(&world, 10, &file), Err(ResumeError::TooLarge(_))));
    let middle = file.len() / 2;
    assert!(matches!(resume(&world, u32::MAX, &file[..middle]), Err(ResumeError::Damaged)));
    file[middle] ^= 1;
    assert!(matches!(resume(&world, u32::MAX, &file), Err(ResumeError::Damaged)));
}
