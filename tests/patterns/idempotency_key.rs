//! Idempotency keys: two swarms, exhaustive exploration, and closed forms.
//!
//! ```text
//!   both swarms × seeds ──▶ properties hold and are exercised, each fault class effective
//!   small_key.ron, small_reservation.ron ──explore──▶ exhausted, golden counts
//!   lost requests and responses ──▶ sends, deliveries and double charges match the closed forms
//! ```
//!
//! The golden state counts were recorded from a run, and change with the protocol. Update a count
//! only if you can explain the change.

use crate::pattern::{Pattern, check_seeds, swarm_seeds, violates};
use splitbrain::{
    base::{ids::Seed, text::source::EditedText},
    engine::observe::trace::Recording,
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
    search::explore::{
        breadth_first::{SearchOptions, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

const KEYS: Pattern = Pattern { folder: "idempotency_key" };

/// Asserts that no seed of the random-fault scenario `name` violates a property, and that its
/// checks and faults are exercised often enough.
fn assert_swarm_holds(name: &str) {
    let seeds = swarm_seeds();
    let coverage = check_seeds(&KEYS.scenario(name, &[]), seeds);
    coverage.assert_exercised(7, seeds * 9 / 10).assert_effective(7, seeds / 20);
    coverage.assert_crashes_inside(seeds / 2, seeds / 10);
}

#[test]
fn every_idempotency_key_is_charged_once_under_random_faults() {
    assert_swarm_holds("swarm");
}

#[test]
#[ignore = "slow"]
fn every_idempotency_key_is_charged_once_with_an_external_provider() {
    assert_swarm_holds("swarm_provider");
}

/// Explores every interleaving and asserts no violation. Returns the number of distinct states, the
/// number of generated states and the search depth.
fn explore(name: &str, operations: usize, budgets: Budgets) -> (u32, u64, u32) {
    let plan = KEYS.scenario(name, &[]);
    let options =
        WorldOptions { network: Network::Multiset, budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let search = SearchOptions { states_max: 50_000_000, ..SearchOptions::default() };
    let report = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(())).report;
    assert_eq!(model.refused(), None);
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    (report.distinct, report.generated, report.depth())
}

fn budgets(crashes: u16, firings: u32) -> Budgets {
    Budgets { crashes, losses: 0, duplicates: 0, firings: Some(firings) }
}

#[test]
#[ignore = "slow"]
fn small_idempotency_key_configurations_are_safe_in_every_interleaving() {
    assert_eq!(explore("small_key", 3, budgets(0, 0)), (10_562, 24_408, 28));
    assert_eq!(explore("small_key", 2, budgets(1, 1)), (29_099, 96_931, 29));
    assert_eq!(explore("small_reservation", 2, budgets(0, 1)), (2_423, 5_207, 34));
    assert_eq!(explore("small_reservation", 2, budgets(1, 1)), (221_242, 746_174, 42));
}

#[test]
#[ignore = "slow"]
fn three_requests_are_safe_in_every_interleaving_with_a_crash() {
    assert_eq!(explore("small_key", 3, budgets(1, 0)), (2_220_168, 9_387_527, 40));
}

/// Returns whether model checking the scenario `name` finds a violation when the protocol step
/// `step` is disabled.
fn model_finds_violation(name: &str, step: &str, operations: usize, budgets: Budgets) -> bool {
    let ablate = format!("[\"{step}\"]");
    let plan = KEYS.scenario(name, &[("ablate", ablate.as_str())]);
    let options =
        WorldOptions { network: Network::Multiset, budgets, operations, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let search = SearchOptions { states_max: 5_000_000, ..SearchOptions::default() };
    let report = breadth_first(&model, &search, &mut |_| ControlFlow::Continue(())).report;
    !report.violations.is_empty()
}

#[test]
fn exploration_finds_a_violation_when_a_step_that_prevents_a_race_is_omitted() {
    assert!(model_finds_violation("small_key", "CompareVersion", 2, budgets(0, 0)));
    assert!(model_finds_violation("small_key", "CompareBody", 3, budgets(0, 0)));
    assert!(model_finds_violation("small_reservation", "SayInProgress", 2, budgets(0, 1)));
    assert!(model_finds_violation("small_reservation", "DeriveKey", 2, budgets(0, 1)));
}

/// Loads a scenario with one payment, in which requests to the servers and their responses are lost
/// at the given percentages.
fn single_charge_plan(keys: &str, (request_loss, response_loss): (u32, u32)) -> Plan {
    let link = |from: &str, to: &str, loss: u32| {
        format!(r#"(from: "{from}", to: "{to}", loss: "{loss}%")"#)
    };
    let links: Vec<String> = ["server1", "server2"]
        .iter()
        .flat_map(|server| {
            [link("front1", server, request_loss), link(server, "front1", response_loss)]
        })
        .collect();
    let text = format!(
        r#"Scenario(
            title: "one charge",
            protocol: IdempotencyKey(fronts: 1, keys: {keys}, call: (timeout: "60ms", attempts_max: 1)),
            network: (latency: Fixed("1ms"), links: [{}]),
            workload: Requests([(at: "0ms", ask: Charge(key: 7, amount: 10))]),
            patience: "60s",
            checks: [Idempotency],
            run: (for: "60s"),
        )"#,
        links.join(", ")
    );
    load(&Registry::built_in(), "one", &EditedText::new(text)).expect("the scenario is valid")
}

/// Counts the requests that the front end sent, those that reached a server, and the charges.
fn request_counts(run: &Run) -> [u64; 3] {
    let catalog = &run.catalog;
    let index_of = |names: &[&str], wanted: &str| {
        names.iter().position(|name| *name == wanted).expect("the name is in the catalog")
    };
    let labels: Vec<&str> = catalog.messages.names().iter().map(|name| &**name).collect();
    let roles: Vec<&str> = catalog.roles.clone();
    let sent = |role, label| {
        run.counters.messages_of(index_of(&roles, role), index_of(&labels, label)).sent
    };
    let charges = run.judgements.iter().find(|result| result.property == "idempotency.one_charge");
    [
        sent("front", "Front.Request"),
        sent("server", "Front.Response"),
        charges.expect("the property is checked").exercised,
    ]
}

/// Requests are lost with probability a, and responses with b. A front end sends 1/((1-a)(1-b))
/// requests, of which 1/(1-b) arrive. Without a key each is a charge, so a fraction b is charged
/// twice or more. With a key none is. The tolerance is four standard deviations.
#[test]
#[ignore = "slow"]
fn request_and_double_charge_counts_under_message_loss_match_their_expected_values() {
    const RUNS: u64 = 4_000;
    let n = RUNS as f64;
    for (a, b) in [(10, 10), (20, 5), (0, 30)] {
        for keys in ["Nothing", "Database"] {
            let plan = single_charge_plan(keys, (a, b));
            let runner = plan.runner();
            let (mut sums, mut doubled) = ([0_u64; 3], 0);
            let mut runner = runner;
            for seed in 1..=RUNS {
                let run = runner.run(Seed(seed), Recording::HashOnly);
                assert_eq!(run.counters.operations.ok, 1, "{keys} {a} {b} @{seed}");
                let counts = request_counts(&run);
                sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
                doubled += u64::from(counts[2] > 1);
            }
            let (a, b) = (f64::from(a) / 100.0, f64::from(b) / 100.0);
            // Attempts until one succeeds with probability p: mean 1/p, variance (1-p)/p².
            let fits = |sum: u64, p: f64| {
                let (mean, deviation) = (1.0 / p, ((1.0 - p) / (p * p) / n).sqrt());
                let found = sum as f64 / n;
                assert!(
                    (found - mean).abs() <= 4.0 * deviation,
                    "{keys}: measured {found}, expected {mean}"
                );
            };
            fits(sums[0], (1.0 - a) * (1.0 - b));
            fits(sums[1], 1.0 - b);
            if keys == "Nothing" {
                assert_eq!(sums[2], sums[1], "each delivered request is charged");
                let error = 4.0 * (b * (1.0 - b) / n).sqrt();
                assert!(
                    (doubled as f64 / n - b).abs() <= error,
                    "{doubled} of {n} are charged twice, expected a share of {b}"
                );
            } else {
                assert_eq!((sums[2], doubled), (RUNS, 0));
            }
        }
    }
}

/// A key is retained for w and retried after D, which is a duplicate if and only if D > w. The
/// expiry sweep runs every millisecond, and everything else takes a few milliseconds.
#[test]
fn a_retry_is_charged_again_exactly_when_its_key_has_expired() {
    for (life, after) in [(50, 30), (50, 45), (50, 65), (200, 190), (200, 215), (1_000, 990)] {
        let text = format!(
            r#"Scenario(
                title: "a repeat",
                protocol: IdempotencyKey(key_life: "{life}ms", sweep_interval: "1ms"),
                network: (latency: Fixed("1ms")),
                workload: Requests([
                    (at: "0ms", ask: Charge(key: 7, amount: 10)),
                    (at: "{after}ms", ask: Charge(key: 7, amount: 10)),
                ]),
                checks: [Idempotency],
                run: (for: "3s"),
            )"#
        );
        let plan = load(&Registry::built_in(), "repeat", &EditedText::new(text))
            .expect("the scenario is valid");
        let run = plan.runner().run(Seed(1), Recording::HashOnly);
        let doubled = violates("idempotency.one_charge", &run.judgements);
        assert_eq!(doubled, after > life, "key lifetime {life} ms, retry after {after} ms");
    }
}
