//! Retry storms: the swarm, retry amplification, and exhaustive exploration.
//!
//! ```text
//!   swarm.ron × seeds ──▶ goodput recovers, attempts stay bounded, each fault class effective
//!   a attempts in each of three layers ──▶ a³ requests at the server
//! ```

use crate::amount::amount;
use crate::pattern::{Pattern, check_seeds, plan, swarm_seeds, violates};
use splitbrain::{
    base::ids::Seed,
    search::explore::{
        breadth_first::{SearchEnd, SearchOptions, SearchReport, breadth_first},
        world::{Budgets, Network, WorldModel, WorldOptions},
    },
};
use std::ops::ControlFlow;

const RETRY_STORM: Pattern = Pattern { folder: "retry_storm" };

#[test]
fn goodput_recovers_and_retries_stay_bounded() {
    let seeds = swarm_seeds() / 2;
    let coverage = check_seeds(&RETRY_STORM.scenario("swarm", &[]), seeds);
    coverage.assert_exercised(3, seeds / 3).assert_effective(4, seeds / 5);
}

/// Counts the requests that an unresponsive server receives for one operation.
fn count_requests(attempts: u32) -> u64 {
    let overrides = [
        ("clients.attempts_max", attempts.to_string()),
        ("protocol.front.attempts_max", attempts.to_string()),
        ("protocol.gateway.attempts_max", attempts.to_string()),
    ];
    let overrides: Vec<(&str, &str)> =
        overrides.iter().map(|(path, value)| (*path, &**value)).collect();
    let plan = RETRY_STORM.scenario("retries_in_three_layers", &overrides);
    let mut runner = plan.runner();
    let (_, results) = runner.judge(Seed(1));
    let attempts = results.iter().find(|result| result.property == "goodput.attempts");
    attempts.expect("the property is checked").exercised
}

#[test]
fn retry_attempts_multiply_across_three_layers() {
    for attempts in 1..=3 {
        assert_eq!(
            count_requests(attempts),
            u64::from(attempts.pow(3)),
            "{attempts} attempts in each of three layers must multiply"
        );
    }
}

/// Counts the seeds, out of ten, in which goodput does not recover with this many clients.
fn count_storms(clients: u32, mitigation: (&str, &str)) -> usize {
    let clients = clients.to_string();
    let overrides = [("workload.clients", &*clients), mitigation];
    let plan = RETRY_STORM.scenario("the_outage_ends_and_the_storm_stays", &overrides);
    let mut runner = plan.runner();
    (1..=10).filter(|seed| violates("goodput.recovers", &runner.judge(Seed(*seed)).1)).count()
}

/// As in `studies/storm_by_load.ron`: the server's capacity equals the load of ten clients.
#[test]
#[ignore = "slow"]
fn every_mitigation_except_backoff_ends_a_retry_storm_and_none_adds_capacity() {
    let backoff = r#"Exponential(base: "250ms", cap: "2s", jitter: Full)"#;
    for retry in ["Immediate", backoff] {
        let storms = [4, 8].map(|clients| count_storms(clients, ("protocol.front.retry", retry)));
        assert_eq!(storms, [0, 10], "{retry}");
    }
    let breaker = r#"On(failures: 20, window: "1s", open_for: "500ms", probes: 5)"#;
    for remedy in [
        ("protocol.front.retry", "Never"),
        ("protocol.front.budget", "Limited(per_hundred_calls: 10, reserve: 10)"),
        ("protocol.front.breaker", breaker),
        ("ablate", "[]"),
    ] {
        assert_eq!([8, 14].map(|clients| count_storms(clients, remedy)), [0, 10], "{remedy:?}");
    }
}

#[test]
#[ignore = "slow"]
fn lifo_order_or_a_short_queue_ends_a_retry_storm() {
    assert_eq!(count_storms(7, ("protocol.order", "OldestFirst")), 10);
    for remedy in [("protocol.order", "NewestFirst"), ("protocol.queue_max", "20")] {
        assert_eq!([7, 14].map(|clients| count_storms(clients, remedy)), [0, 10], "{remedy:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_longer_timeout_or_a_single_breaker_probe_restores_goodput() {
    let breaker = r#"On(failures: 20, window: "500ms", open_for: "200ms", probes: 1)"#;
    for (name, repair) in [
        ("a_short_timeout_starts_a_storm", ("protocol.front.timeout", "\"500ms\"")),
        ("lost_probes_keep_a_breaker_open", ("protocol.front.breaker", breaker)),
    ] {
        check_seeds(&RETRY_STORM.scenario(name, &[repair]), 20).assert_exercised(2, 19);
    }
}

/// Explores one request for which the front end and the gateway each make two attempts.
fn explore(overrides: &[(&str, &str)]) -> SearchReport {
    let plan = RETRY_STORM.scenario("small_storm", overrides);
    let budgets = Budgets { firings: Some(3), ..Budgets::default() };
    let options = WorldOptions { network: Network::Multiset, budgets, ..WorldOptions::default() };
    let model = WorldModel::new(&plan, options);
    let explored =
        breadth_first(&model, &SearchOptions::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(model.refused(), None);
    explored.report
}

#[test]
#[ignore = "slow"]
fn two_layers_with_two_attempts_each_send_exactly_four_requests_in_the_worst_case() {
    let report = explore(&[]);
    assert!(report.is_exhausted() && report.violations.is_empty(), "{:?}", report.violations);
    assert_eq!((report.distinct, report.depth()), (12_615, 15));
    assert_eq!(explore(&[("checks", "[Goodput(attempts: 3)]")]).end, SearchEnd::Violated);
}

/// Returns the mean queueing delay in milliseconds, for each seed.
fn queueing_delays(work: &str, clients: u32, seeds: u64, seconds: u32) -> Vec<f64> {
    let text = format!(
        r#"Scenario(
            title: "a queue",
            protocol: RetryStorm(work: {work}, deadline: "10s", front: (timeout: "10s", retry: Never)),
            network: (latency: Fixed("0s")),
            workload: Registers(clients: {clients}, rate: "10/s", reads: "100%"),
            patience: "10s",
            checks: [],
            run: (for: "{seconds}s"),
        )"#
    );
    let plan = plan("queue", &text, &[]);
    let mut runner = plan.runner();
    let mean = |seed| {
        _ = runner.judge(Seed(seed));
        let ended = runner.simulation().history().iter().filter_map(|entry| {
            let (at, _) = entry.ending?;
            Some(at.saturating_since(entry.invoked_at).as_nanos() as f64 / 1e6)
        });
        let ended: Vec<f64> = ended.collect();
        ended.iter().sum::<f64>() / ended.len() as f64 - 10.0
    };
    (1..=seeds).map(mean).collect()
}

#[test]
#[ignore = "slow"]
fn queueing_delay_matches_queueing_theory() {
    let loads = amount::<&[u32]>(&[5, 8], &[5, 6, 7, 8, 9]);
    let seeds = amount(8, 40);
    let seconds = amount(100, 1_000);
    for &clients in loads {
        let load = f64::from(clients) / 10.0;
        // M/M/1, and half of that for M/D/1, by the Pollaczek–Khinchine formula.
        let whole = 10.0 * load / (1.0 - load);
        let laws = [
            (r#"Exponential(floor: "0s", mean: "10ms")"#, whole),
            (r#"Fixed("10ms")"#, whole / 2.0),
        ];
        for (work, expected) in laws {
            let waits = queueing_delays(work, clients, seeds, seconds);
            let count = waits.len() as f64;
            let mean = waits.iter().sum::<f64>() / count;
            let variance = waits.iter().map(|wait| (wait - mean).powi(2)).sum::<f64>();
            let error = (variance / (count - 1.0) / count).sqrt();
            println!("load {load}, {work}: {mean:.2} ms ± {error:.2}, expected {expected:.2}");
            assert!(
                (mean - expected).abs() <= 4.0 * error,
                "load {load}, {work}: expected a wait of {expected} ms, got {mean} ± {error}"
            );
            assert!(error < expected / 5.0, "load {load}, {work}: too few seeds, {mean} ± {error}");
        }
    }
}
