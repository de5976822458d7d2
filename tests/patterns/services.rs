//! Services: swarms, the cost of pages and sales, and exhaustive exploration.
//!
//! ```text
//!   three swarms × seeds ──▶ no violation
//!   one request ──▶ the messages and latency that the call graph predicts
//! ```

use crate::amount::amount;
use crate::pattern::{Pattern, assert_reach, check_seeds, swarm_seeds, text};
use splitbrain::{
    base::ids::Seed,
    engine::events::operations::OpOutcome,
    scenario::{
        load::{edit, load},
        registry::Registry,
    },
    search::explore::{
        breadth_first::{SearchEnd, SearchOptions, SearchReport, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

const SERVICES: Pattern = Pattern { folder: "services" };

#[test]
#[ignore = "slow"]
fn stock_levels_and_composed_pages_stay_correct_under_random_faults() {
    let seeds = swarm_seeds() / amount(1, 5);
    let held = check_seeds(&SERVICES.scenario("swarm", &[]), seeds);
    held.assert_exercised(8, seeds / 2).assert_effective(6, seeds / 10);
    for name in ["swarm_caches", "swarm_copies"] {
        let held = check_seeds(&SERVICES.scenario(name, &[]), seeds);
        held.assert_exercised(6, seeds / 2).assert_effective(6, seeds / 10);
    }
}

#[test]
fn every_data_copy_meets_its_staleness_bound_after_faults_end() {
    let seeds = swarm_seeds();
    let write = |nth| format!(r#"(at: "{}ms", ask: Write(key: 0, value: {nth})), "#, nth * 50);
    let writes = (1..=14).map(write).collect::<Vec<_>>().concat();
    let workload = format!(r#"Requests([{writes}(at: "3s", ask: Read(key: 0))])"#);
    for prices in ["Embedded, catch_up: \"100ms\"", "Copied(\"100ms\")"] {
        for copies in ["Frontend", "View"] {
            let overrides = [
                ("protocol.reference", &*format!("(prices: {prices}, copies: {copies})")),
                ("workload", &workload),
                ("faults.cut_effects.when", r#"Times(count: (1, 3), within: ("0s", "800ms"))"#),
                ("faults.cut_effects.do.node", "Any"),
                ("weather", "Measured"),
                ("checks", r#"[Staleness(t: "0s")]"#),
                ("run", r#"(for: "4s")"#),
            ];
            let held = check_seeds(&SERVICES.scenario("swarm_copies", &overrides), seeds / 10);
            assert_reach(
                held.exercised["staleness.time"] > seeds / 20,
                format_args!("{:?}", held.exercised),
            );
        }
    }
}

/// Sends the requests 100 ms apart. Returns the number of messages sent, and the last request's
/// latency in milliseconds and outcome.
fn measure_requests(settings: &str, requests: &[&str]) -> (u64, u64, OpOutcome) {
    let timed = (1..).zip(requests).map(|(nth, ask)| format!("(at: \"{nth}00ms\", {ask})"));
    let overrides = [
        ("protocol", &*format!("Services({settings})")),
        ("workload", &format!("Requests([{}])", timed.collect::<Vec<_>>().join(", "))),
        ("network.client", r#"(latency: Fixed("0s"))"#),
        ("disk", r#"(force: Fixed("1ms"))"#),
    ];
    let plan = SERVICES.scenario("happy_path", &overrides);
    let mut runner = plan.runner();
    _ = runner.judge(Seed(1));
    let last = *runner.simulation().history().last().expect("there is a request");
    let (at, ending) = last.ending.expect("the request has an outcome");
    let (counters, labels) = (runner.simulation().counters(), plan.catalog.messages.names().len());
    let of_role = |role| (0..labels).map(move |label| counters.messages_of(role, label).sent);
    let sent = (0..plan.catalog.roles.len()).flat_map(of_role).sum();
    (sent, at.saturating_since(last.invoked_at).as_nanos() / 1_000_000, ending)
}

#[test]
fn composing_a_page_costs_four_messages_per_service_call() {
    let read = "ask: Read(key: 0)";
    for (settings, requests, calls, rounds) in [
        ("fetch: OneByOne", &[read][..], 12, 12),
        ("fetch: Parallel", &[read], 12, 1),
        ("fetch: Batched", &[read], 3, 1),
        ("pages: Snapshot", &[read], 6, 2),
        ("", &["ask: Browse(item: 0, fields: 2)"], 1, 1),
        ("frontends: BackendForFrontend", &[r#"node: "mobile", ask: Read(key: 0)"#], 2, 1),
        (r#"client_cache: "1s""#, &[read, read], 3, 0),
        (r#"client_cache: "1s""#, &[read, "client: 2, ask: Read(key: 0)"], 6, 1),
    ] {
        let (sent, took, _) =
            measure_requests(&format!("composition: (page_items: 4, {settings})"), requests);
        assert_eq!((sent, took), (4 * calls, 4 * rounds), "{settings} {requests:?}");
    }
}

#[test]
fn a_sale_is_one_transaction_in_a_shared_database_and_three_in_a_saga() {
    let buy = "ask: Purchase(item: 0, quantity: 6)";
    for (settings, messages, forces) in [("ownership: (databases: Shared)", 4, 1), ("", 10, 3)] {
        assert_eq!(
            measure_requests(settings, &[buy]),
            (messages, messages + forces, OpOutcome::Ok(None))
        );
        assert_eq!(measure_requests(settings, &[buy, buy]).2, OpOutcome::NotDone);
        assert_eq!(measure_requests(settings, &[buy, buy, "ask: Audit"]).2, OpOutcome::Ok(Some(6)));
        for (quantity, ending) in [(4, OpOutcome::Ok(None)), (5, OpOutcome::NotDone)] {
            let write_off = format!("ask: WriteOff(item: 0, quantity: {quantity})");
            assert_eq!(measure_requests(settings, &[buy, &write_off]).2, ending);
        }
    }
}

#[test]
fn retry_attempts_multiply_across_two_layers() {
    for (ablate, attempts) in [("[]", 3), (r#"["RetryInOneLayer"]"#, 9)] {
        let plan = SERVICES.scenario("only_the_gateway_retries", &[("ablate", ablate)]);
        assert_eq!(plan.runner().judge(Seed(1)).1[1].exercised, attempts);
    }
}

#[test]
fn invalid_requests_and_settings_are_rejected() {
    for ask in ["Read(key: 8)", "Purchase(item: 8, quantity: 1)", "Browse(item: 0, fields: 8)"] {
        assert_eq!(measure_requests("", &[&format!("ask: {ask}")]), (0, 0, OpOutcome::NotDone));
    }
    for (name, path, value) in [
        ("swarm", "reference.stock", "Embedded"),
        ("happy_path", "reference.stock", r#"Copied("0s")"#),
        ("happy_path", "composition.page_items", "9"),
        ("happy_path", "ownership.resume", r#""0s""#),
    ] {
        let overrides = [(format!("protocol.{path}"), value.to_owned())];
        let edited = edit(&text(&format!("services/{name}")), &overrides).expect("the path exists");
        assert!(load(&Registry::built_in(), name, &edited).is_err(), "{path}: {value}");
    }
}

/// Model-checks two requests and one crash in `small_shop`, with these protocol steps disabled.
fn explore(omitted_steps: &str) -> SearchReport {
    let plan = SERVICES.scenario("small_shop", &[("ablate", omitted_steps)]);
    let budgets = Budgets { crashes: 1, firings: Some(0), ..Budgets::default() };
    let options = WorldOptions {
        network: Network::Multiset,
        budgets,
        operations: 2,
        ..WorldOptions::default()
    };
    let model = WorldModel::new(&plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored.report
}

#[test]
#[ignore = "slow"]
fn the_last_unit_of_stock_is_sold_once_in_every_interleaving() {
    let report = explore("[]");
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    assert_eq!((report.distinct, report.depth()), (72_143, 50));
    for step in ["ValidateStock", "ForceTransaction"] {
        assert_eq!(explore(&format!("[\"{step}\"]")).end, SearchEnd::Violated, "{step}");
    }
}
