//! State counts derived by hand: the state key has all relevant state and nothing else.
//!
//! ```text
//!   n messages to n nodes      2^n          n timers in any order       2^n
//!   … each may be lost         3^n          … one after the other       n + 1
//!   n to one that remembers    Σ n!/(n−k)!  a timer that is reset       1, for ever
//! ```
//!
//! An event number, a time, an attempt or the order of arrival in a key would raise every one of
//! them; a part of the state left out of the key would lower one.

use super::toy::plan;
use splitbrain::{
    engine::untimed::TimerOrder,
    search::explore::{
        breadth_first::{SearchOptions, breadth_first},
        world::{Budgets, ExploreError, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

/// Returns exploration options under which clients send no requests.
fn without_requests() -> WorldOptions {
    WorldOptions { operations: 0, ..WorldOptions::default() }
}

fn count_states(settings: &str, options: WorldOptions) -> u32 {
    let plan = plan(settings, "");
    let (_, explored) = super::explore(&plan, options);
    assert!(explored.report.is_exhausted());
    explored.report.distinct
}

fn multiset_options(budgets: Budgets) -> WorldOptions {
    WorldOptions { network: Network::Multiset, budgets, ..without_requests() }
}

#[test]
fn exploring_one_message_to_each_of_n_nodes_finds_two_to_the_power_of_n_states() {
    for n in 1..=6_u32 {
        let settings = format!("receivers: {n}, messages: 1");
        assert_eq!(
            count_states(&settings, without_requests()),
            1 << n,
            "network as a set, n = {n}"
        );
        assert_eq!(
            count_states(&settings, multiset_options(Budgets::default())),
            1 << n,
            "network as a multiset, n = {n}"
        );
        let lossy = Budgets { losses: n as u16, ..Budgets::default() };
        assert_eq!(
            count_states(&settings, multiset_options(lossy)),
            3_u32.pow(n),
            "lossy network, n = {n}"
        );
    }
}

#[test]
fn the_explorer_distinguishes_all_arrival_orders_if_a_node_records_them() {
    for (n, ways) in [(1, 2), (2, 5), (3, 16), (4, 65), (5, 326), (6, 1957)] {
        let settings = format!("receivers: 1, messages: {n}, memory: Order");
        assert_eq!(
            count_states(&settings, multiset_options(Budgets::default())),
            ways,
            "{n} messages"
        );
        let calls = format!("calls: {n}, memory: Order");
        assert_eq!(count_states(&calls, without_requests()), ways, "{n} calls to the node itself");
    }
}

#[test]
fn exploring_one_message_that_may_be_duplicated_once_finds_five_states() {
    // One message, one duplicate allowed. Not duplicated: in flight, or delivered. Duplicated: 2, 1
    // or 0 in flight, where the receiver counts the deliveries.
    let budgets = Budgets { duplicates: 1, ..Budgets::default() };
    let settings = "receivers: 1, messages: 1, memory: Order";
    assert_eq!(count_states(settings, multiset_options(budgets)), 5);
}

fn timers_setting(ranges_ms: &[(u64, u64)]) -> String {
    let list: Vec<String> =
        ranges_ms.iter().map(|(least, most)| format!("(\"{least}ms\", \"{most}ms\")")).collect();
    format!("timers: [{}]", list.join(", "))
}

#[test]
fn timers_fire_in_any_order_unless_ordered_by_their_delay_ranges() {
    let ordered = || WorldOptions { timers: TimerOrder::Ordered, ..without_requests() };
    for n in 1..=5_u32 {
        let spans: Vec<_> = (1..=u64::from(n)).map(|nth| (10 * nth, 10 * nth)).collect();
        assert_eq!(
            count_states(&timers_setting(&spans), without_requests()),
            1 << n,
            "{n} timers that fire in any order"
        );
        assert_eq!(
            count_states(&timers_setting(&spans), ordered()),
            n + 1,
            "{n} timers that fire in deadline order"
        );
    }
    // A timer that was set first may be overtaken as long as the ranges overlap.
    assert_eq!(count_states(&timers_setting(&[(10, 30), (20, 40)]), ordered()), 4);
    assert_eq!(count_states(&timers_setting(&[(10, 20), (20, 40)]), ordered()), 3);
    assert_eq!(count_states(&timers_setting(&[(20, 40), (10, 20)]), ordered()), 4);
}

#[test]
fn a_periodic_timer_adds_no_states() {
    let again = format!("{}, again: true", timers_setting(&[(10, 10)]));
    assert_eq!(count_states(&again, without_requests()), 1);
    let three = format!("{}, again: true", timers_setting(&[(10, 10), (5, 5), (20, 20)]));
    assert_eq!(count_states(&three, without_requests()), 1);
}

#[test]
fn the_remaining_timer_budget_is_part_of_the_state() {
    let budgets = Budgets { firings: Some(3), ..Budgets::default() };
    let again = format!("{}, again: true", timers_setting(&[(10, 10)]));
    assert_eq!(count_states(&again, WorldOptions { budgets, ..without_requests() }), 4);
}

#[test]
fn random_choices_branch_unless_their_probability_is_zero_or_one() {
    assert_eq!(count_states("ways: 3", without_requests()), 3);
    assert_eq!(count_states("ways: 16", without_requests()), 16);
    assert_eq!(count_states("ways: 3, coin: \"10%\"", without_requests()), 6);
    assert_eq!(count_states("coin: \"100%\"", without_requests()), 1);
    assert_eq!(count_states("coin: \"0%\"", without_requests()), 1);
}

#[test]
fn exploring_one_fsync_and_one_crash_gives_seven_states() {
    // Before the crash: syncing; durable. After it: down with nothing; down with the record, which
    // was either synced or survived unsynced; syncing again; durable.
    let budgets = Budgets { crashes: 1, ..Budgets::default() };
    assert_eq!(count_states("force: true", WorldOptions { budgets, ..without_requests() }), 7);
    assert_eq!(count_states("force: true", without_requests()), 2);
}

#[test]
fn exploring_one_client_operation_finds_ten_states() {
    // Not yet sent; sent; syncing `Promised`; syncing `Done`; response in flight; completed. The
    // client may time out in each of the four intermediate states, and the node continues.
    assert_eq!(count_states("", WorldOptions::default()), 10);
}

#[test]
fn exploration_allows_clock_reads_but_needs_a_timer_limit_with_a_multiset_network() {
    let refused = |settings: &str, options: WorldOptions| {
        let plan = plan(settings, "");
        let model = WorldModel::new(&plan, options);
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
        model.refused()
    };
    assert_eq!(refused("clock: true", without_requests()), None);
    let timers = timers_setting(&[(10, 10)]);
    let endless = refused(&timers, multiset_options(Budgets::default()));
    assert_eq!(endless, Some(ExploreError::UnboundedFirings));
    let bounded = Budgets { firings: Some(1), ..Budgets::default() };
    assert_eq!(refused(&timers, multiset_options(bounded)), None);
}

#[test]
fn exploration_finds_a_response_sent_before_its_fsync() {
    let budgets = Budgets { crashes: 1, ..Budgets::default() };
    let options = || WorldOptions { budgets, ..WorldOptions::default() };
    let sound = plan("", "Durability");
    let (_, explored) = super::explore(&sound, options());
    assert!(explored.report.is_exhausted() && explored.report.violations.is_empty());

    let swapped = plan("first: Answer", "Durability");
    let (model, explored) = super::explore(&swapped, options());
    let found = &explored.report.violations[0];
    assert_eq!(found.violation.property, "durability");
    // Request, promise, response with a crash before the fsync, delivery to the client.
    assert_eq!(found.story.len(), 4, "{:#?}", found.story);
    assert!(found.story[2].contains("crashes after its first effect: replies that o1 succeeds"));
    assert!(!model.witness(&swapped, found).is_empty());
}
