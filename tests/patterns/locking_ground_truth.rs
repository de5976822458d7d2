//! Compare-and-set with retries: the number of client calls matches the published simulator.
//!
//! ```text
//!   N clients at once ── read ── compute ── set, if unchanged ──▶ one succeeds, the others back off
//!   total calls      the table at N = 20 · a reference model at 12 and 20 · N(N+1)/2 in lockstep
//! ```
//!
//! Brooker 2015, Exponential Backoff and Jitter: each hop takes |Normal(10, 2)| ms, and the pause before
//! attempt n+1 is at most 5·2ⁿ ms and 2 s. A mean may be off by four standard errors.

use crate::amount::amount;
use crate::pattern::plan;
use splitbrain::base::ids::Seed;

/// The number of runs for each kind of backoff.
fn run_count() -> u64 {
    amount(150, 5_000)
}

/// The published simulator averages this many runs for each entry of the table.
const TABLE_RUNS: f64 = 100.0;

/// Returns a normal latency distribution (mean 10 ms, standard deviation 2 ms) as one quantile
/// every 0.1 ms. Fewer points would widen the distribution, which reduces contention.
fn normal_latency() -> String {
    let point = |tenths: i32| {
        let share = 50.0 * libm::erfc(f64::from(100 - tenths) / 20.0 / std::f64::consts::SQRT_2);
        format!(r#"("{share:.6}%", "{tenths}00us"), "#)
    };
    let points: String = (20..=180).map(point).collect();
    format!(r#"Quantiles([("0%", "1ms"), {points}("100%", "19ms")])"#)
}

/// Each backoff policy: its name, the mean total of calls with 20 clients, and its setting.
const TABLE: [(BackoffKind, f64, &str); 5] = [
    (BackoffKind::None, 151.9, "Immediate"),
    (BackoffKind::Same, 150.2, r#"Exponential(base: "10ms", cap: "2s", jitter: None)"#),
    (BackoffKind::Equal, 108.1, r#"Exponential(base: "10ms", cap: "2s", jitter: Equal)"#),
    (BackoffKind::Full, 100.0, r#"Exponential(base: "10ms", cap: "2s", jitter: Full)"#),
    (BackoffKind::Decorrelated, 101.2, r#"Decorrelated(base: "5ms", cap: "2s")"#),
];

#[derive(Clone, Copy, Debug)]
enum BackoffKind {
    None,
    Same,
    Equal,
    Full,
    Decorrelated,
}

/// Simulates clients that contend for the same rows until each has committed once. Returns the
/// total number of commit attempts in each run.
fn calls_per_run(clients: u32, backoff: &str, latency: &str, runs: u64) -> Vec<f64> {
    let text = format!(
        r#"Scenario(
            title: "compare and set",
            protocol: Locking(workers: 1, think: "0s", timeout: "100s", backoff: {backoff}),
            network: (latency: {latency}, client: (latency: Fixed("0s"))),
            disk: (force: Fixed("0s")),
            workload: Transfers(clients: {clients}, accounts: 2, amount_max: 1, operations_max: 1),
            patience: "1000s",
            checks: [],
            run: (for: "1000s"),
        )"#
    );
    let plan = plan("compare_and_set", &text, &[]);
    let role =
        plan.catalog.roles.iter().position(|role| *role == "worker").expect("the role exists");
    let labels = plan.catalog.messages.names();
    let label =
        labels.iter().position(|label| &**label == "Commit").expect("the message label exists");
    let mut runner = plan.runner();
    let one = |seed| {
        _ = runner.judge(Seed(seed));
        let counters = runner.simulation().counters();
        assert_eq!(counters.operations.ok, u64::from(clients));
        counters.messages_of(role, label).sent as f64
    };
    (1..=runs).map(one).collect()
}

fn mean_and_standard_error(values: &[f64]) -> (f64, f64) {
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
    (mean, (variance / count).sqrt())
}

#[test]
#[ignore = "slow"]
fn call_counts_of_20_contending_clients_match_brookers_backoff_simulator() {
    let runs = run_count();
    for (pause, published, backoff) in TABLE {
        let (mean, error) =
            mean_and_standard_error(&calls_per_run(20, backoff, &normal_latency(), runs));
        // Both means are samples of one distribution, so their variances add.
        let table_error = error * (runs as f64 / TABLE_RUNS).sqrt();
        let error = (error.powi(2) + table_error.powi(2)).sqrt();
        println!("{pause:?}: {mean:.1} ± {error:.2}, published {published}");
        assert!((mean - published).abs() <= 4.0 * error, "{pause:?}: {mean} ± {error}");
    }
}

#[test]
fn n_clients_retrying_in_lockstep_make_n_times_n_plus_one_over_two_calls() {
    for clients in [1, 2, 7, 20, 33] {
        for backoff in [TABLE[0].2, TABLE[1].2] {
            let calls = calls_per_run(clients, backoff, r#"Fixed("10ms")"#, 2);
            let expected = f64::from(clients * (clients + 1) / 2);
            let is_exact = calls.iter().all(|calls| (calls - expected).abs() < 0.5);
            assert!(is_exact, "{clients} clients, {backoff}: {calls:?} instead of {expected}");
        }
    }
}

// A reference model: a plain loop without workers, stores or messages.

/// An independent random number generator (SplitMix64).
struct SplitMix64(u64);

impl SplitMix64 {
    /// Returns a uniform random number in [0, 1).
    fn next_f64(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut bits = self.0;
        bits = (bits ^ bits >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        bits = (bits ^ bits >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((bits ^ bits >> 31) >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// Samples a normally distributed delay in milliseconds, with mean 10 and standard deviation 2.
    #[expect(clippy::disallowed_methods, reason = "the reference model affects no simulation")]
    fn network_delay(&mut self) -> f64 {
        let (radius, angle) = ((1.0 - self.next_f64()).ln(), self.next_f64());
        (10.0 + 2.0 * (-2.0 * radius).sqrt() * (std::f64::consts::TAU * angle).cos()).abs()
    }
}

/// Counts the calls until each client has succeeded once, in an independent reference model.
fn reference_calls(clients: usize, backoff: BackoffKind, rng: &mut SplitMix64) -> f64 {
    // When each client's next request arrives, and the version that it has read, if any.
    let mut next: Vec<(f64, Option<u32>)> =
        (0..clients).map(|_| (rng.network_delay(), None)).collect();
    let mut state = vec![(0, 5.0_f64); clients];
    let (mut version, mut calls, mut done) = (0, 0.0, 0);
    while done < clients {
        let first = (0..clients).min_by(|one, other| next[*one].0.total_cmp(&next[*other].0));
        let client = first.expect("there is at least one client");
        let (now, read) = next[client];
        let back = now + rng.network_delay();
        let Some(read) = read else {
            next[client] = (back + rng.network_delay(), Some(version));
            continue;
        };
        calls += 1.0;
        if read == version {
            (version, done) = (version + 1, done + 1);
            next[client].0 = f64::INFINITY;
            continue;
        }
        let (failures, last) = &mut state[client];
        *failures += 1;
        let most = (5.0 * 2.0_f64.powi(*failures)).min(2000.0);
        let waits = match backoff {
            BackoffKind::None => 0.0,
            BackoffKind::Same => most,
            BackoffKind::Equal => most / 2.0 * (1.0 + rng.next_f64()),
            BackoffKind::Full => most * rng.next_f64(),
            BackoffKind::Decorrelated => {
                *last = (5.0 + rng.next_f64() * (3.0 * *last - 5.0)).min(2000.0);
                *last
            }
        };
        next[client] = (back + waits + rng.network_delay(), None);
    }
    calls
}

#[test]
#[ignore = "slow"]
fn call_counts_under_backoff_match_an_independent_reference_model() {
    let runs = run_count();
    let mut dice = SplitMix64(7);
    for (clients, (pause, _, backoff)) in TABLE.into_iter().flat_map(|row| [(12, row), (20, row)]) {
        let (mean_here, error_here) =
            mean_and_standard_error(&calls_per_run(clients, backoff, &normal_latency(), runs));
        let loops: Vec<f64> =
            (0..4 * runs).map(|_| reference_calls(clients as usize, pause, &mut dice)).collect();
        let (mean_there, error_there) = mean_and_standard_error(&loops);
        println!("{pause:?}: {mean_here:.1} ± {error_here:.2}, {mean_there:.1} ± {error_there:.2}");
        let error = error_here.hypot(error_there);
        assert!((mean_here - mean_there).abs() <= 4.0 * error, "{pause:?}");
    }
}
