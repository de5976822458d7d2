//! The latency distributions have the right shape, moments, bounds and exact values.
//!
//! ```text
//!   u64s of a fixed seed ──▶ Sampler ──▶ 100,000 values ──▶ compared with the exact distribution
//! ```
//!
//! Every seed is fixed, so nothing here flakes; the thresholds matter only when the code changes.
//! Their significance level is about one in a million, so they do not depend on the choice of seed.
//! Kolmogorov-Smirnov was chosen over the mean alone: clamped or shifted tails can keep the mean.
//!
//! Limits: floats are used on this side of the comparison only.

use proptest::prelude::*;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain::base::quantity::Probability;
use splitbrain::base::sampler::{Distribution, Quantile, Sampler};
use splitbrain::base::time::Duration;

const DRAWS: usize = 100_000;
/// The Kolmogorov-Smirnov distance that 100,000 correct draws exceed once in a million times.
const DISTANCE_MAX: f64 = 0.00852;
const STANDARD_ERRORS_MAX: f64 = 5.0;

const FIXED: &str = r#"Fixed("1ms")"#;
const UNIFORM: &str = r#"Uniform("1ms", "9ms")"#;
const EXPONENTIAL: &str = r#"Exponential(floor: "1ms", mean: "3ms")"#;
const LOG_UNIFORM: &str = r#"LogUniform("10us", "1s")"#;
const QUANTILES: &str =
    r#"Quantiles([("0%", "400us"), ("50%", "1ms"), ("99%", "5ms"), ("100%", "40ms")])"#;
const PARETO: &str = r#"Pareto(scale: "2ms", shape: "5")"#;
/// The write latency of the disks that Bailis et al. (2012) fitted.
const MIXTURE: &str = concat!(
    r#"Mixture([("38%", Pareto(scale: "1.05ms", shape: "1.51")), "#,
    r#"("62%", Exponential(floor: "0s", mean: "5.464481ms"))])"#
);

fn distribution(text: &str) -> Distribution {
    ron::from_str(text).expect(text)
}

fn sampler(text: &str) -> Sampler {
    distribution(text).compile().expect(text)
}

fn random_u64s(seed: u8) -> impl Iterator<Item = u64> {
    let mut rng = ChaCha8Rng::from_seed([seed; 32]);
    std::iter::repeat_with(move || rng.next_u64())
}

/// Parses a distribution and returns `DRAWS` samples of it, in milliseconds.
fn draws(text: &str, seed: u8) -> Vec<f64> {
    let sampler = sampler(text);
    random_u64s(seed).take(DRAWS).map(|word| millis(sampler.sample(word))).collect()
}

fn millis(span: Duration) -> f64 {
    span.as_nanos() as f64 / 1e6
}

/// The Kolmogorov-Smirnov distance between the draws and the distribution function `cdf`.
fn ks_distance(mut draws: Vec<f64>, cdf: impl Fn(f64) -> f64) -> f64 {
    draws.sort_by(f64::total_cmp);
    let count = draws.len() as f64;
    let gap = |(rank, draw): (usize, &f64)| {
        let (below, up_to) = (rank as f64 / count, (rank + 1) as f64 / count);
        (cdf(*draw) - below).abs().max((cdf(*draw) - up_to).abs())
    };
    draws.iter().enumerate().map(gap).fold(0.0, f64::max)
}

/// Checks mean and variance against the exact moments `raw_moment(1)` to `raw_moment(4)`.
fn assert_moments(draws: &[f64], raw_moment: impl Fn(i32) -> f64) {
    let count = draws.len() as f64;
    let mean = raw_moment(1);
    let variance = raw_moment(2) - mean.powi(2);
    let fourth = raw_moment(4) - 4.0 * mean * raw_moment(3) + 6.0 * mean.powi(2) * raw_moment(2)
        - 3.0 * mean.powi(4);
    let sample_mean = draws.iter().sum::<f64>() / count;
    let squares = draws.iter().map(|draw| (draw - mean).powi(2));
    let sample_variance = squares.sum::<f64>() / count;
    let mean_error = (variance / count).sqrt();
    let variance_error = ((fourth - variance.powi(2)) / count).sqrt();
    assert!((sample_mean - mean).abs() < STANDARD_ERRORS_MAX * mean_error);
    assert!((sample_variance - variance).abs() < STANDARD_ERRORS_MAX * variance_error);
}

fn uniform_moment(from: f64, to: f64, power: i32) -> f64 {
    (to.powi(power + 1) - from.powi(power + 1)) / (f64::from(power + 1) * (to - from))
}

#[test]
fn uniform_samples_match_their_distribution() {
    let draws = draws(UNIFORM, 1);
    assert_moments(&draws, |power| uniform_moment(1.0, 9.0, power));
    assert!(ks_distance(draws, |x| (x - 1.0) / 8.0) < DISTANCE_MAX);
}

#[test]
fn exponential_samples_match_their_distribution() {
    let draws: Vec<_> = draws(EXPONENTIAL, 2).iter().map(|draw| (draw - 1.0) / 2.0).collect();
    let factorials = [1.0, 1.0, 2.0, 6.0, 24.0];
    assert_moments(&draws, |power| factorials[power as usize]);
    assert!(ks_distance(draws, |x| 1.0 - libm::exp(-x)) < DISTANCE_MAX);
}

#[test]
fn log_uniform_samples_match_their_distribution() {
    let draws = draws(LOG_UNIFORM, 3);
    let (from, to) = (0.01_f64, 1000.0_f64);
    let logarithm = libm::log(to / from);
    assert_moments(&draws, |power| {
        (to.powi(power) - from.powi(power)) / (f64::from(power) * logarithm)
    });
    assert!(ks_distance(draws, |x| libm::log(x / from) / logarithm) < DISTANCE_MAX);
}

#[test]
#[ignore = "slow"]
fn pareto_samples_match_their_distribution() {
    let draws = draws(PARETO, 8);
    assert_moments(&draws, |power| 5.0 * 2.0_f64.powi(power) / (5.0 - f64::from(power)));
    assert!(ks_distance(draws, |x| 1.0 - libm::pow(2.0 / x, 5.0)) < DISTANCE_MAX);
}

#[test]
#[ignore = "slow"]
fn mixture_samples_match_their_distribution_far_into_the_tail() {
    let sampler = sampler(MIXTURE);
    let exact = |x: f64| {
        let pareto = if x < 1.05 { 1.0 } else { libm::pow(1.05 / x, 1.51) };
        1.0 - 0.38 * pareto - 0.62 * libm::exp(-x / 5.464_481)
    };
    let mut draws: Vec<f64> =
        random_u64s(9).take(10 * DRAWS).map(|word| millis(sampler.sample(word))).collect();
    assert!(ks_distance(draws[..DRAWS].to_vec(), exact) < DISTANCE_MAX);
    draws.sort_by(f64::total_cmp);
    for rare in [1000, 10_000] {
        // The number of a million draws above a tail quantile, within five standard errors.
        let quantile = draws[draws.len() - draws.len() / rare];
        let expected = 1.0 / rare as f64;
        let error = (1.0 - exact(quantile) - expected).abs();
        assert!(error < 5.0 * (expected / draws.len() as f64).sqrt(), "{rare}: {quantile}");
    }
}

#[test]
fn a_mixture_is_monotonic_within_each_component() {
    let sampler = sampler(MIXTURE);
    let split = "38%".parse::<Probability>().expect("the text is a valid percentage").as_word();
    for pair in random_u64s(10).take(1000).collect::<Vec<_>>().windows(2) {
        let (low, high) = (pair[0].min(pair[1]), pair[0].max(pair[1]));
        if (low < split) == (high < split) {
            assert!(sampler.sample(low) <= sampler.sample(high));
        }
    }
}

#[test]
fn samples_from_quantiles_match_their_distribution() {
    // Share of values below the line, share on the line, and its ends in milliseconds.
    let lines = [(0.0, 0.5, 0.4, 1.0), (0.5, 0.49, 1.0, 5.0), (0.99, 0.01, 5.0, 40.0_f64)];
    let draws = draws(QUANTILES, 4);
    assert_moments(&draws, |power| {
        lines.iter().map(|(_, share, from, to)| share * uniform_moment(*from, *to, power)).sum()
    });
    let exact = |x: f64| {
        let line = lines.iter().find(|(.., to)| x <= *to).expect("40ms is the greatest value");
        line.0 + line.1 * (x - line.2) / (line.3 - line.2)
    };
    assert!(ks_distance(draws, exact) < DISTANCE_MAX);
}

#[test]
fn the_ks_distance_distinguishes_a_clamped_exponential_from_a_shifted_one() {
    // Floor 10, mean 100: clamping hardly moves the mean, and moves the distribution by a tenth.
    let plain = sampler(r#"Exponential(floor: "0s", mean: "100ms")"#);
    let clamped = random_u64s(5).take(DRAWS).map(|word| millis(plain.sample(word)).max(10.0));
    let shifted = |x: f64| 1.0 - libm::exp(-(x - 10.0) / 90.0);
    assert!(ks_distance(clamped.collect(), shifted) > 10.0 * DISTANCE_MAX);
}

#[test]
fn a_probability_of_one_percent_is_sampled_at_that_rate() {
    let one_percent: Probability = "1%".parse().expect("the text is a valid probability");
    let hits = random_u64s(6).take(DRAWS).filter(|word| one_percent.happens(*word)).count();
    // Five standard errors of 100,000 draws are 157.
    assert!(hits.abs_diff(DRAWS / 100) <= 157, "{hits}");
}

/// Asserts that `found` equals `expected` within two parts per million plus one nanosecond.
fn assert_nearly(distribution: &str, found: Duration, expected: &str) {
    let expected: Duration = expected.parse().expect(expected);
    let gap = found.as_nanos().abs_diff(expected.as_nanos());
    assert!(gap <= 1 + expected.as_nanos() / 500_000, "{distribution}: {found}, not {expected}");
}

#[test]
fn every_distribution_respects_its_bounds_and_reports_its_mean() {
    let table = [
        (FIXED, "1ms", "1ms", "1ms"),
        (UNIFORM, "1ms", "9ms", "5ms"),
        (EXPONENTIAL, "1ms", "89.722839ms", "3ms"),
        (LOG_UNIFORM, "10us", "1s", "86.858027ms"),
        (QUANTILES, "400us", "40ms", "2.045ms"),
        // 2^(64/5) times the scale; 38 % of 3.108824ms and 62 % of the exponential's mean.
        (PARETO, "2ms", "14.263100s", "2.5ms"),
        (MIXTURE, "0s", "6026657800.582025s", "4.569331ms"),
        (r#"Uniform("2ms", "2ms")"#, "2ms", "2ms", "2ms"),
        (r#"LogUniform("2ms", "2ms")"#, "2ms", "2ms", "2ms"),
        (r#"LogUniform("1ns", "2ns")"#, "1ns", "2ns", "1ns"),
        (r#"Quantiles([("0%", "1ms"), ("100%", "1ms")])"#, "1ms", "1ms", "1ms"),
    ];
    for (text, min, max, mean) in table {
        let sampler = sampler(text);
        assert_eq!(sampler.min().to_string(), min, "{text}");
        assert_nearly(text, sampler.max(), max);
        assert_nearly(text, sampler.mean(), mean);
    }
}

#[test]
fn distributions_reach_the_limits_of_64_bits_without_overflow() {
    let laws = [
        r#"Fixed("MAX")"#,
        r#"Uniform("0s", "MAX")"#,
        r#"Uniform("MAX", "MAX")"#,
        r#"Exponential(floor: "0s", mean: "MAX")"#,
        r#"Exponential(floor: "18446744073s", mean: "MAX")"#,
        r#"LogUniform("1ns", "MAX")"#,
        r#"LogUniform("MAX", "MAX")"#,
        r#"Quantiles([("0%", "0s"), ("50%", "MAX"), ("100%", "MAX")])"#,
        r#"Pareto(scale: "MAX", shape: "1.000001")"#,
        r#"Mixture([("50%", Fixed("0s")), ("50%", Fixed("MAX"))])"#,
        r#"Quantiles([("0%", "0s"), ("0.00000000000000001%", "0s"), ("100%", "MAX")])"#,
    ];
    for text in laws {
        let text = text.replace("MAX", "18446744073.709551615s");
        let sampler = sampler(&text);
        assert_nearly(&text, sampler.max(), "18446744073.709551615s");
        for word in random_u64s(7).take(1000) {
            let value = sampler.sample(word);
            assert!(sampler.min() <= value && value <= sampler.max());
        }
        assert!(sampler.mean() <= sampler.max());
    }
}

#[test]
fn invalid_distributions_are_rejected_with_the_reason() {
    let table = [
        (r#"Uniform("2ms", "1ms")"#, "2ms is above 1ms"),
        (r#"LogUniform("2ms", "1ms")"#, "2ms is above 1ms"),
        (r#"LogUniform("0s", "1ms")"#, "the logarithm of 0s"),
        (r#"Exponential(floor: "1ms", mean: "1ms")"#, "1ms is not above 1ms"),
        (r#"Exponential(floor: "2ms", mean: "1ms")"#, "1ms is not above 2ms"),
        ("Quantiles([])", "at \"0%\""),
        (r#"Quantiles([("0%", "1ms")])"#, "at \"100%\""),
        (r#"Quantiles([("1%", "1ms"), ("100%", "2ms")])"#, "at \"0%\""),
        (r#"Quantiles([("0%", "1ms"), ("99.99%", "2ms")])"#, "at \"100%\""),
        (
            r#"Quantiles([("0%", "1ms"), ("50%", "1ms"), ("50%", "2ms"), ("100%", "2ms")])"#,
            "50% follows 50%",
        ),
        (r#"Quantiles([("0%", "2ms"), ("100%", "1ms")])"#, "1ms follows 2ms"),
        (r#"Pareto(scale: "0s", shape: "2")"#, "above zero"),
        (r#"Pareto(scale: "1ms", shape: "1")"#, "shape 1 has no mean"),
        ("Mixture([])", "add up to 100%"),
        (r#"Mixture([("50%", Fixed("1ms")), ("49%", Fixed("1ms"))])"#, "add up to 100%"),
        (r#"Mixture([("100%", Fixed("1ms")), ("0%", Fixed("2ms"))])"#, "a share above 0%"),
        (r#"Mixture([("100%", Uniform("2ms", "1ms"))])"#, "2ms is above 1ms"),
    ];
    for (text, reason) in table {
        let error = distribution(text).validate().expect_err(text);
        assert!(error.contains(reason), "{text}: {error}");
        assert_eq!(distribution(text).compile(), Err(error));
    }
}

#[test]
fn unknown_distributions_do_not_parse() {
    let table = [
        (r#"Normal("1ms", "2ms")"#, "Normal"),
        (r#"Exponential(floor: "1ms", median: "2ms")"#, "median"),
        ("Fixed(5)", "SB0107: `5` has no unit"),
        (r#"Pareto(scale: "1ms", shape: "0")"#, "SB0107"),
        (r#"Pareto(scale: "1ms", shape: "2ms")"#, "without a unit"),
        (r#"Quantiles([("101%", "1ms")])"#, "SB0302"),
    ];
    for (text, reason) in table {
        let error = ron::from_str::<Distribution>(text).expect_err(text).to_string();
        assert!(error.contains(reason), "{text}: {error}");
    }
}

#[test]
fn a_distribution_round_trips_through_its_text() {
    for text in [FIXED, UNIFORM, EXPONENTIAL, LOG_UNIFORM, QUANTILES, PARETO, MIXTURE] {
        let written =
            ron::to_string(&distribution(text)).expect("a distribution serializes to RON");
        assert_eq!(distribution(&written), distribution(text), "{written}");
        assert_eq!(written, text.replace(", ", ",").replace(": ", ":"));
    }
}

#[test]
fn every_distribution_gives_its_golden_values() {
    // Computed here once and compared with exact arithmetic: accurate to two parts per million.
    let words = [0, 1 << 32, 1 << 60, 1 << 63, 0xDEAD_BEEF_0BAD_CAFE, u64::MAX];
    let table: [(&str, [u64; 6]); 7] = [
        (FIXED, [1_000_000; 6]),
        (UNIFORM, [1_000_000, 1_000_000, 1_500_000, 5_000_000, 7_958_710, 9_000_000]),
        (EXPONENTIAL, [1_000_000, 1_000_000, 1_129_077, 2_386_294, 5_077_964, 89_722_839]),
        (LOG_UNIFORM, [10_000, 10_000, 20_535, 3_162_278, 223_456_829, 1_000_000_000]),
        (QUANTILES, [400_000, 400_000, 474_999, 1_000_000, 4_019_091, 40_000_000]),
        (PARETO, [2_000_000, 2_000_000, 2_025_984, 2_297_398, 3_007_004, 14_263_108_789]),
        (MIXTURE, [1_050_000, 1_050_000, 1_182_691, 1_175_473, 8_529_753, 242_412_134]),
    ];
    for (text, expected) in table {
        let sampler = sampler(text);
        assert_eq!(words.map(|word| sampler.sample(word).as_nanos()), expected, "{text}");
    }
}

fn any_distribution() -> impl Strategy<Value = Distribution> {
    let span = || (any::<u64>(), 0..64_u32).prop_map(|(nanos, shift)| nanos >> shift);
    let pair = || (span(), span()).prop_map(|(a, b)| (a.min(b), a.max(b)));
    let to_span = Duration::from_nanos;
    prop_oneof![
        pair().prop_map(move |(low, high)| Distribution::Uniform(to_span(low), to_span(high))),
        pair().prop_map(move |(floor, mean)| Distribution::Exponential {
            floor: to_span(floor.min(u64::MAX - 1)),
            mean: to_span(mean.max(floor.saturating_add(1))),
        }),
        pair().prop_map(move |(low, high)| {
            Distribution::LogUniform(to_span(low.max(1)), to_span(high.max(1)))
        }),
        (span(), 1_000_001..1_000_000_000_u64).prop_map(move |(scale, shape)| {
            Distribution::Pareto {
                scale: to_span(scale.max(1)),
                shape: format!("{}.{:06}", shape / 1_000_000, shape % 1_000_000)
                    .parse()
                    .expect("the shape is a valid number"),
            }
        }),
        any_quantiles(),
    ]
}

fn any_quantiles() -> impl Strategy<Value = Distribution> {
    let inner = prop::collection::btree_set(1..1_000_000_u64, 0..6);
    (inner, prop::collection::vec(any::<u64>(), 8)).prop_map(|(inner, mut values)| {
        values.sort_unstable();
        let shares = std::iter::once(0).chain(inner).chain(std::iter::once(1_000_000));
        let point = |(share, value)| {
            Quantile(Probability::from_ratio(share, 1_000_000), Duration::from_nanos(value))
        };
        Distribution::Quantiles(shares.zip(values).map(point).collect())
    })
}

/// Generates ordered pairs of `u64` that are often close together, to test that sampling is
/// monotonic.
fn near_pair() -> impl Strategy<Value = (u64, u64)> {
    let step = (any::<u64>(), 0..64_u32).prop_map(|(step, shift)| step >> shift);
    (any::<u64>(), step).prop_map(|(word, step)| (word, word.saturating_add(step)))
}

proptest! {
    #![proptest_config(crate::property_tests::seeded(2_000))]

    #[test]
    fn samplers_are_monotonic_in_their_input(
        distribution in any_distribution(),
        (low, high) in near_pair(),
    ) {
        let sampler = distribution.compile().map_err(TestCaseError::fail)?;
        prop_assert!(sampler.sample(low) <= sampler.sample(high));
        prop_assert!(sampler.min() <= sampler.sample(low));
        prop_assert!(sampler.sample(high) <= sampler.max());
    }

    #[test]
    fn sampling_exactly_at_a_quantile_returns_its_configured_value(distribution in any_quantiles()) {
        let sampler = distribution.compile().map_err(TestCaseError::fail)?;
        let Distribution::Quantiles(points) = distribution else {
            unreachable!("`any_quantiles` returns `Quantiles`")
        };
        for Quantile(share, value) in points {
            prop_assert_eq!(sampler.sample(share.as_word()), value);
        }
    }
}
