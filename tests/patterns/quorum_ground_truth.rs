//! Published and derived numbers that quorum replication must reproduce, read from the history.
//!
//! ```text
//!   scenario text ──▶ seeds ──▶ what clients saw, and when ──▶ the tables of the papers
//! ```
//!
//! Probabilistically bounded staleness (Bailis, Venkataraman, Franklin, Hellerstein & Stoica,
//! PVLDB 5(8), 2012): of N = 3 replicas, R answer a read and W acknowledge a write. The latency of
//! each leg follows a distribution that was fitted to a production system. The tests run the real
//! protocol over the engine's network, with no separate model. Closed forms follow: staleness in
//! versions, availability, and writes lost to clock skew.
//!
//! The tolerance for a probability is four standard errors. A quantile is checked by the fraction
//! of values below it, so that heavy tails need no variance.

use splitbrain::{
    base::{ids::Seed, text::source::EditedText, time::Duration},
    engine::{
        events::{
            facts::Fact,
            operations::{HistoryEntry, OpOutcome, Operation},
            signal::SignalKind,
        },
        observe::trace::Recording,
    },
    scenario::{load::load, plan::Plan, registry::Registry, run::Run},
};

fn plan(text: String) -> Plan {
    load(&Registry::built_in(), "truth", &EditedText::new(text)).unwrap_or_else(|error| {
        panic!("{:?}", error.mistakes.iter().map(|m| &m.message).collect::<Vec<_>>())
    })
}

// Probabilistically bounded staleness.

/// The latency distributions of an environment: a write's path to disk, and the three other legs.
struct Environment {
    name: &'static str,
    write: &'static str,
    others: &'static str,
    /// The delay between sites. A coordinator and a replica with the same number share a site.
    distance: &'static str,
}

const SSD_LEG: &str = concat!(
    r#"Mixture([("91.22%", Pareto(scale: "235us", shape: "10")), "#,
    r#"("8.78%", Exponential(floor: "0s", mean: "602410ns"))])"#
);
const DISK_LEG: &str = concat!(
    r#"Mixture([("38%", Pareto(scale: "1.05ms", shape: "1.51")), "#,
    r#"("62%", Exponential(floor: "0s", mean: "5464481ns"))])"#
);
/// With the shape of the authors' own program (3.5), to which the published table belongs.
const YMMR_WRITE: &str = concat!(
    r#"Mixture([("93.9%", Pareto(scale: "3ms", shape: "3.5")), "#,
    r#"("6.1%", Exponential(floor: "0s", mean: "357142857ns"))])"#
);
/// With the shape that the paper prints.
const YMMR_WRITE_AS_PRINTED: &str = concat!(
    r#"Mixture([("93.9%", Pareto(scale: "3ms", shape: "3.35")), "#,
    r#"("6.1%", Exponential(floor: "0s", mean: "357142857ns"))])"#
);
const YMMR_OTHER: &str = concat!(
    r#"Mixture([("98.2%", Pareto(scale: "1.5ms", shape: "3.8")), "#,
    r#"("1.8%", Exponential(floor: "0s", mean: "46082949ns"))])"#
);

const SSD: Environment =
    Environment { name: "LNKD-SSD", write: SSD_LEG, others: SSD_LEG, distance: "0s" };
const DISK: Environment =
    Environment { name: "LNKD-DISK", write: DISK_LEG, others: SSD_LEG, distance: "0s" };
const YMMR: Environment =
    Environment { name: "YMMR", write: YMMR_WRITE, others: YMMR_OTHER, distance: "0s" };
const WAN: Environment =
    Environment { name: "WAN", write: DISK_LEG, others: SSD_LEG, distance: "75ms" };

/// Returns the experiment of Probabilistically Bounded Staleness: a write to a new register, and a
/// read `gap` after it completes. Each has a random coordinator, which is not a replica and does no
/// read repair.
fn bounded_staleness_plan(environment: &Environment, r: u32, w: u32, gap: &str) -> Plan {
    let Environment { write, others, distance, .. } = environment;
    let ends = (1..=3).flat_map(|c| (1..=3).map(move |r| (c, r))).filter(|(c, r)| c != r);
    let links: Vec<String> = ends
        .flat_map(|(c, r)| [(format!("c{c}"), format!("r{r}")), (format!("r{r}"), format!("c{c}"))])
        .map(|(from, to)| format!(r#"(from: "{from}", to: "{to}", distance: "{distance}")"#))
        .collect();
    let links = links.join(", ");
    plan(format!(
        r#"Scenario(
            title: "probabilistically bounded staleness",
            protocol: Quorum(
                n: 3, r: Exactly({r}), w: Exactly({w}), coordinators: 3,
                read_repair: Off, resend: Never, deadline: "1000000s",
            ),
            network: (
                latency: {others},
                labels: [(label: "Store", latency: {write})],
                links: [{links}],
                client: (latency: Fixed("0s")),
            ),
            disk: (force: Fixed("0s")),
            workload: ReadAfterWrite(clients: 1, gap: "{gap}", rounds: {ROUNDS}),
            patience: "1000000s",
            checks: [],
            run: (for: "10000000s"),
        )"#
    ))
}

/// Rounds of one seed.
const ROUNDS: u64 = 5_000;

/// The results of many rounds: sorted latencies in milliseconds, and the number of fresh reads.
struct Rounds {
    reads: Vec<f64>,
    writes: Vec<f64>,
    fresh: u64,
}

impl Rounds {
    /// Runs `rounds` pairs of a write and a read. Collects their latencies, and counts the reads
    /// that return the written value.
    fn measure(plan: &Plan, rounds: u64) -> Self {
        let mut all = Self { reads: Vec::new(), writes: Vec::new(), fresh: 0 };
        let mut runner = plan.runner();
        for seed in 1..=rounds / ROUNDS {
            _ = runner.judge(Seed(seed));
            let history = runner.simulation().history();
            assert_eq!(history.len() as u64, 2 * ROUNDS);
            for round in history.chunks(2) {
                all.record_round(&round[0], &round[1]);
            }
        }
        all.reads.sort_by(f64::total_cmp);
        all.writes.sort_by(f64::total_cmp);
        all
    }

    fn record_round(&mut self, write: &HistoryEntry, read: &HistoryEntry) {
        let Operation::Write { value, .. } = write.operation else {
            panic!("a round starts with a write")
        };
        let (write_latency, OpOutcome::Ok(None)) = latency_and_outcome(write) else {
            panic!("{write:?}")
        };
        let (read_latency, OpOutcome::Ok(Some(seen))) = latency_and_outcome(read) else {
            panic!("{read:?}")
        };
        assert!(seen == value || seen == 0);
        self.writes.push(write_latency);
        self.reads.push(read_latency);
        self.fresh += u64::from(seen == value);
    }

    fn count(&self) -> u64 {
        self.reads.len() as u64
    }
}

fn latency_and_outcome(entry: &HistoryEntry) -> (f64, OpOutcome) {
    let (at, ending) = entry.ending.expect("every operation ends");
    (millis(at - entry.invoked_at), ending)
}

fn millis(span: Duration) -> f64 {
    span.as_nanos() as f64 / 1e6
}

fn quantile(sorted: &[f64], fraction: f64) -> f64 {
    sorted[((sorted.len() as f64 * fraction) as usize).min(sorted.len() - 1)]
}

/// The 99.9th percentiles of read and write latency that the authors print, in milliseconds.
const PUBLISHED: [(Environment, [(f64, f64); 6]); 4] = [
    (SSD, [(0.66, 0.66), (0.66, 1.63), (1.63, 0.65), (1.62, 1.64), (4.14, 0.65), (0.65, 4.09)]),
    (
        DISK,
        [(0.66, 10.99), (0.65, 20.97), (1.63, 10.9), (1.64, 20.96), (4.12, 10.89), (0.65, 112.65)],
    ),
    (
        YMMR,
        [
            (5.58, 10.83),
            (5.61, 427.12),
            (32.6, 10.73),
            (33.18, 428.11),
            (219.27, 10.79),
            (5.63, 1870.86),
        ],
    ),
    (
        WAN,
        [
            (3.4, 55.12),
            (3.4, 167.64),
            (151.3, 56.36),
            (151.31, 167.72),
            (153.86, 55.19),
            (3.44, 241.55),
        ],
    ),
];

/// R and W of the columns above.
const QUORUMS: [(u32, u32); 6] = [(1, 1), (1, 2), (2, 1), (2, 2), (3, 1), (1, 3)];

fn proportion_standard_error(p: f64, n: u64) -> f64 {
    (p * (1.0 - p) / n as f64).sqrt()
}

/// Asserts that 99.9 % of the latencies are at most the published value, within its rounding and
/// four standard deviations.
fn assert_percentile(sorted_latencies: &[f64], published: f64, label: &str) {
    let at_most = |limit: f64| {
        sorted_latencies.partition_point(|&x| x <= limit) as f64 / sorted_latencies.len() as f64
    };
    let tolerance = 4.0 * proportion_standard_error(0.999, sorted_latencies.len() as u64);
    // Published values have two decimals, and three digits below a hundred.
    let rounding = 0.005 + published * 1e-4;
    let (low, high) = (at_most(published - rounding), at_most(published + rounding));
    let is_within_tolerance = low <= 0.999 + tolerance && high >= 0.999 - tolerance;
    assert!(
        is_within_tolerance,
        "{label}: 99.9 % of the latencies must be at most {published} ms, got {low} to {high}"
    );
}

#[test]
#[ignore = "slow"]
fn latencies_match_bailis_et_al_and_strict_quorums_are_never_stale() {
    const COUNT: u64 = 100_000;
    for (environment, printed) in &PUBLISHED {
        for ((r, w), (read, write)) in QUORUMS.into_iter().zip(*printed) {
            let rounds = Rounds::measure(&bounded_staleness_plan(environment, r, w, "0s"), COUNT);
            let name = format!("{} R={r} W={w}", environment.name);
            let (reads, writes) = (quantile(&rounds.reads, 0.999), quantile(&rounds.writes, 0.999));
            println!("{name}: Lr {reads:.2} ({read}) Lw {writes:.2} ({write})");
            assert_percentile(&rounds.reads, read, &format!("{name}, reads"));
            assert_percentile(&rounds.writes, write, &format!("{name}, writes"));
            if r + w > 3 {
                assert_eq!(rounds.fresh, COUNT, "{name}: a strict quorum is never stale");
            }
        }
    }
}

/// Asserts that a read `gap` after a write returns the written value with probability `p`, up to
/// rounding.
fn assert_fresh_read_probability(
    environment: &Environment,
    (r, w): (u32, u32),
    gap: &str,
    (p, rounding): (f64, f64),
    count: u64,
) {
    let rounds = Rounds::measure(&bounded_staleness_plan(environment, r, w, gap), count);
    let share = rounds.fresh as f64 / rounds.count() as f64;
    let tolerance = 4.0 * proportion_standard_error(p, count) + rounding;
    println!("{} R={r} W={w} t={gap}: {share:.5} fresh ({p} ± {tolerance:.5})", environment.name);
    assert!(
        (share - p).abs() <= tolerance,
        "{} at {gap}: {share} instead of {p}",
        environment.name
    );
}

#[test]
#[ignore = "slow"]
fn the_freshness_of_reads_right_after_a_write_matches_bailis_et_al() {
    for (environment, p, rounding) in
        [(SSD, 0.974, 0.0005), (DISK, 0.439, 0.0005), (YMMR, 0.893, 0.0005), (WAN, 0.33, 0.005)]
    {
        assert_fresh_read_probability(&environment, (1, 1), "0s", (p, rounding), 100_000);
    }
    assert_fresh_read_probability(&DISK, (1, 1), "10ms", (0.925, 0.0005), 100_000);
    // The paper reports "no staleness", but stale reads are only rare.
    assert_fresh_read_probability(&SSD, (2, 1), "0s", (1.0 - 5.8e-4, 5e-6), 200_000);
}

/// The printed column of 99.9 % t-visibility stops at the first noisy estimate and is biased low:
/// these are the true quantiles.
#[test]
#[ignore = "slow"]
fn one_read_in_a_thousand_is_stale_at_the_predicted_delay_after_a_write() {
    let ymmr = Environment { write: YMMR_WRITE_AS_PRINTED, ..YMMR };
    for (environment, quorum, gap) in [
        (SSD, (1, 1), "1967us"),
        (DISK, (1, 1), "52230us"),
        (DISK, (2, 1), "14130us"),
        (ymmr, (1, 1), "1458600us"),
        (WAN, (1, 1), "115850us"),
    ] {
        assert_fresh_read_probability(&environment, quorum, gap, (0.999, 0.0), 400_000);
    }
}

#[test]
#[ignore = "slow"]
fn read_freshness_in_a_small_sample_matches_bailis_et_al() {
    assert_fresh_read_probability(&DISK, (1, 1), "0s", (0.4368, 0.0), 10_000);
}

// Staleness in versions.

/// Writes one register ten times and reads it, each time with a uniformly random quorum. Returns
/// how many versions each read is behind.
fn versions_behind(n: u32, r: u32, w: u32) -> Vec<i64> {
    const REGISTERS: u64 = 4_000;
    let plan = plan(format!(
        r#"Scenario(
            title: "staleness in versions",
            protocol: Quorum(
                n: {n}, r: Exactly({r}), w: Exactly({w}), coordinators: 1,
                ask: Drawn, resend: Never,
            ),
            network: (latency: Fixed("1ms")),
            workload: ReadAfterWrite(writes: 10, rounds: {REGISTERS}),
            checks: [],
            run: (for: "1000s"),
        )"#
    ));
    let mut runner = plan.runner();
    let mut behind = Vec::new();
    for seed in 1..=10 {
        _ = runner.judge(Seed(seed));
        for round in runner.simulation().history().chunks(11) {
            let Operation::Write { value: last, .. } = round[9].operation else {
                panic!("expected ten writes")
            };
            let Some((_, OpOutcome::Ok(Some(seen)))) = round[10].ending else {
                panic!("expected a successful read")
            };
            // Zero is the initial value, which is ten versions behind.
            behind.push(if seen == 0 { 10 } else { last - seen });
        }
    }
    assert_eq!(behind.len() as u64, 10 * REGISTERS);
    behind
}

fn binomial(n: u32, k: u32) -> f64 {
    (0..k).map(|i| f64::from(n - i) / f64::from(k - i)).product()
}

/// Bailis and others, equation 2: p = C(N − W, R) / C(N, R), and p^k beyond k versions.
#[test]
#[ignore = "slow"]
fn version_staleness_with_random_quorums_matches_the_analytical_formula() {
    for (n, r, w) in [(3, 1, 1), (3, 1, 2), (5, 2, 2), (5, 1, 3), (4, 2, 1)] {
        let behind = versions_behind(n, r, w);
        let missed = binomial(n - w, r) / binomial(n, r);
        for k in 1..=4 {
            let count = behind.iter().filter(|versions| **versions < k).count();
            let share = count as f64 / behind.len() as f64;
            let p = 1.0 - missed.powi(k as i32);
            let tolerance = 4.0 * proportion_standard_error(p, behind.len() as u64);
            assert!(
                (share - p).abs() <= tolerance,
                "N={n} R={r} W={w} k={k}: {share} instead of {p}"
            );
        }
    }
}

// Availability and order statistics.

/// Returns whether a write and a read get a response. `down` is a bitmask of crashed replicas.
fn availability(n: u32, quorum: u32, down: u32) -> [bool; 2] {
    let faults: Vec<String> = (0..n)
        .filter(|node| down >> node & 1 == 1)
        .map(|node| node + 1)
        .map(|r| {
            format!(
                r#"(id: "{r}", when: At("0s"), do: Crash(node: Node("r{r}"), down: "forever", cut: Boundary))"#
            )
        })
        .collect();
    let faults = faults.join(", ");
    let plan = plan(format!(
        r#"Scenario(
            title: "availability",
            protocol: Quorum(n: {n}, r: Exactly({quorum}), w: Exactly({quorum}), coordinators: 1),
            network: (latency: Fixed("1ms")),
            workload: Requests([
                (at: "10ms", ask: Write(key: 0, value: 1)),
                (at: "500ms", ask: Read(key: 0)),
            ]),
            patience: "300ms",
            faults: [{faults}],
            checks: [],
            run: (for: "2s"),
        )"#
    ));
    let run = plan.runner().run(Seed(1), Recording::HashOnly);
    let is_answered =
        |entry: &HistoryEntry| matches!(latency_and_outcome(entry).1, OpOutcome::Ok(_));
    [is_answered(&run.history[0]), is_answered(&run.history[1])]
}

/// Every set of replicas is taken down in turn and weighted by its probability, so this is exact.
#[test]
#[ignore = "slow"]
fn quorum_availability_matches_the_binomial_sum() {
    for (n, p) in [(3, 0.1_f64), (5, 0.2)] {
        for quorum in 1..=n {
            let mut available = [0.0; 2];
            for down in 0..1_u32 << n {
                let dead = down.count_ones();
                let weight = p.powi(dead as i32) * (1.0 - p).powi((n - dead) as i32);
                for (sum, is_answered) in available.iter_mut().zip(availability(n, quorum, down)) {
                    *sum += if is_answered { weight } else { 0.0 };
                }
            }
            let up = |k: u32| binomial(n, k) * (1.0 - p).powi(k as i32) * p.powi((n - k) as i32);
            let expected: f64 = (quorum..=n).map(up).sum();
            for sum in available {
                assert!((sum - expected).abs() < 1e-12, "N={n} Q={quorum}: {sum}, not {expected}");
            }
        }
    }
}

/// The mean of the k-th of N exponential delays is H(N) − H(N − k) times their mean.
#[test]
#[ignore = "slow"]
fn the_wait_for_k_of_n_replies_matches_order_statistics() {
    let harmonic = |n: u32| (1..=n).map(|i| 1.0 / f64::from(i)).sum::<f64>();
    for (n, k) in [(3, 1), (3, 2), (3, 3), (5, 2), (5, 4)] {
        let plan = plan(format!(
            r#"Scenario(
                title: "order statistics",
                protocol: Quorum(n: {n}, r: Exactly({k}), w: All, coordinators: 1, resend: Never),
                network: (
                    latency: Fixed("0s"),
                    labels: [(label: "Query", latency: Exponential(floor: "0s", mean: "10ms"))],
                    client: (latency: Fixed("0s")),
                ),
                workload: Registers(think: "1ms", reads: "100%", operations_max: 20000),
                checks: [],
                run: (for: "2000s"),
            )"#
        ));
        let run = plan.runner().run(Seed(1), Recording::HashOnly);
        let spans: Vec<f64> =
            run.history.iter().map(|entry| latency_and_outcome(entry).0 / 10.0).collect();
        let count = spans.len() as f64;
        assert!(spans.len() == 20_000);
        let mean = spans.iter().sum::<f64>() / count;
        let variance = spans.iter().map(|span| (span - mean).powi(2)).sum::<f64>() / (count - 1.0);
        let expected = harmonic(n) - harmonic(n - k);
        let tolerance = 4.0 * (variance / count).sqrt();
        assert!(
            (mean - expected).abs() < tolerance,
            "quorum {k} of {n}: expected a mean of {expected}, got {mean}"
        );
    }
}

// Writes lost to clock skew.

/// Returns the probability that the later of two writes, `gap` apart, loses. Both clock offsets are
/// uniform within ±`bound`.
fn loss_probability(gap: f64, bound: f64) -> f64 {
    (2.0 * bound - gap).max(0.0).powi(2) / (8.0 * bound * bound)
}

#[test]
#[ignore = "slow"]
fn writes_lost_to_coordinator_clock_skew_match_the_analytical_formula() {
    const SEEDS: u64 = 20_000;
    for gap in [0_u32, 20, 50, 100, 150, 199, 200, 250] {
        let (later, end) = (1_000 + gap, 2_000);
        let plan = plan(format!(
            r#"Scenario(
                title: "two writes",
                protocol: Quorum(n: 3, order: CoordinatorClock, coordinators: 2),
                network: (latency: Fixed("1ms"), client: (latency: Fixed("0s"))),
                clocks: (offset_max: "100ms"),
                workload: Requests([
                    (at: "1000ms", ask: Write(key: 0, value: 1)),
                    (at: "{later}ms", ask: Write(key: 0, value: 2)),
                    (at: "{end}ms", ask: Read(key: 0)),
                ]),
                checks: [],
                run: (for: "3s"),
            )"#
        ));
        let mut runner = plan.runner();
        let (mut lost, mut count) = (0_u64, 0_u64);
        for seed in 1..=SEEDS {
            _ = runner.judge(Seed(seed));
            let history = runner.simulation().history();
            let OpOutcome::Ok(Some(kept)) = latency_and_outcome(&history[2]).1 else {
                panic!("expected a successful read")
            };
            if history[0].node == history[1].node {
                assert!(
                    kept == 2 || gap == 0,
                    "the later write must win when one node timestamps both"
                );
                continue;
            }
            count += 1;
            lost += u64::from(kept == 1);
        }
        let (share, p) = (lost as f64 / count as f64, loss_probability(f64::from(gap), 100.0));
        let tolerance = 4.0 * proportion_standard_error(p, count);
        assert!(
            (share - p).abs() <= tolerance,
            "writes {gap} ms apart: expected a loss rate of {p}, got {share}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn writes_lost_to_client_clock_skew_match_the_analytical_formula() {
    let plan = plan(
        r#"Scenario(
            title: "two clients",
            protocol: Quorum(n: 3, order: ClientClock, coordinators: 1),
            network: (latency: Fixed("1ms"), client: (latency: Fixed("0s"))),
            clocks: (offset_max: "10s", client_offset_max: "100ms"),
            workload: Registers(clients: 2, rate: "8/s", reads: "0%", operations_max: 1),
            checks: [],
            run: (for: "10s"),
        )"#
        .to_owned(),
    );
    let mut runner = plan.runner();
    let (mut lost, mut expected, mut variance, mut later) = (0.0, 0.0, 0.0, 0);
    for seed in 1..=4_000 {
        let run = runner.run(Seed(seed), Recording::Full);
        let [first, second] = run.history.as_slice() else { panic!("expected two writes") };
        if first.invoked_at < splitbrain::base::time::Time::from_millis(150) {
            continue; // A slow clock would read a negative time.
        }
        later += 1;
        let p = loss_probability(millis(second.invoked_at - first.invoked_at), 100.0);
        let Operation::Write { value: written_later, .. } = second.operation else {
            panic!("expected a write")
        };
        lost += f64::from(u8::from(stored_values(&run) != [written_later]));
        expected += p;
        variance += p * (1.0 - p);
    }
    assert!(later > 300, "only {later} runs begin late enough");
    assert!((lost - expected).abs() <= 4.0 * variance.sqrt(), "{lost} lost instead of {expected}");
}

/// Returns the concurrent values (siblings) that were stored last in the run.
fn stored_values(run: &Run) -> Vec<i64> {
    let mut values = Vec::new();
    for signal in &run.signals {
        if let SignalKind::Stated(_, Fact::Holds { value, beside, .. }) = signal.what {
            if beside == 0 {
                values.clear();
            }
            values.push(value);
        }
    }
    values
}

#[test]
#[ignore = "slow"]
fn concurrent_writes_leave_one_value_with_timestamps_and_all_with_version_vectors() {
    for k in 2..=5 {
        for (order, kept) in [("CoordinatorClock", 1), ("VersionVectors", k)] {
            let plan = plan(format!(
                r#"Scenario(
                    title: "concurrent writes",
                    protocol: Quorum(n: 3, order: {order}, anti_entropy: Every("10ms")),
                    network: (latency: Uniform("1ms", "3ms")),
                    workload: Registers(clients: {k}, reads: "0%", operations_max: 1),
                    checks: [ReplicasAgree],
                    run: (for: "1s"),
                )"#
            ));
            for seed in 1..=20 {
                let run = plan.runner().run(Seed(seed), Recording::Full);
                assert_eq!(run.counters.operations.ok, k);
                assert_eq!(
                    stored_values(&run).len() as u64,
                    kept,
                    "wrong number of siblings after {k} writes, {order}, seed {seed}"
                );
            }
        }
    }
}
