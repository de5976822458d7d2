//! Point estimates and confidence intervals from per-seed samples.
//!
//! ```text
//!   mean        Σx / Σn over seeds          Student's t, with each seed as one batch
//!   proportion  Σk / Σn                     Wilson interval, with the effective sample size
//!   quantile    the value of rank ⌈qn⌉      two order statistics, from the binomial distribution
//! ```
//!
//! Operations within a run are correlated, but seeds are independent. The interval of a mean
//! therefore uses the variance between seeds (batch means with ratios: Cochran, *Sampling
//! Techniques*, 1977, section 6.4). Proportions and quantiles use an *effective* sample size: the
//! number of trials divided by Kish's design effect (Korn & Graubard, *Survey Methodology* 24,
//! 1998). With one operation per seed, these reduce to the textbook intervals.
//!
//! Samples are integers and are combined in seed order, so results do not depend on thread
//! scheduling. A bootstrap is avoided because it needs random numbers.
//!
//! Limits: the confidence level is fixed at 95 %. Quantiles retain every value, at 8 bytes each.

use crate::search::confidence::Interval;

/// One seed's contribution to a ratio: a sum and a count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SeedSample {
    /// The sum of the values, or the number of successes.
    pub sum: u64,
    /// The number of operations or trials.
    pub of: u64,
}

/// The samples of one metric for one combination of settings, in seed order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Samples {
    /// The sum and count of each seed.
    pub pairs: Vec<SeedSample>,
    /// The values of all seeds, for quantiles; `pairs[i].of` of them belong to seed i.
    pub values: Vec<u64>,
}

impl Samples {
    /// Appends the samples of later seeds.
    pub fn append(&mut self, mut later: Self) {
        self.pairs.append(&mut later.pairs);
        self.values.append(&mut later.values);
    }
}

/// The statistic to compute from samples.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Statistic {
    /// The arithmetic mean.
    Mean,
    /// The proportion of successful trials.
    #[doc(alias = "proportion")]
    Share,
    /// The quantile at the given level, between 0 and 1.
    Quantile(f64),
}

/// A point estimate with its confidence interval and sample size.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// The point estimate, or `None` if there were no trials.
    pub value: Option<f64>,
    /// The 95 % confidence interval, or `None` if there are too few samples.
    pub interval: Option<Interval>,
    /// The interval of four standard errors, within which a formula's prediction counts as
    /// matching.
    pub tolerance: Option<Interval>,
    /// The number of trials: operations, in-doubt periods or seeds.
    pub trials: u64,
}

impl Statistic {
    /// Estimates this statistic from `samples`.
    pub fn estimate(self, samples: &Samples) -> Estimate {
        let trials: u64 = samples.pairs.iter().map(|pair| pair.of).sum();
        if trials == 0 {
            return Estimate { value: None, interval: None, tolerance: None, trials };
        }
        let (value, [interval, tolerance]) = match self {
            Self::Mean => mean(&samples.pairs),
            Self::Share => proportion(&samples.pairs),
            Self::Quantile(level) => quantile(samples, level),
        };
        Estimate { value: Some(value), interval, tolerance, trials }
    }
}

/// The 97.5 % quantile of the normal distribution.
const Z: f64 = 1.959_963_984_540_054;
/// The tolerance for a formula's prediction, in standard errors. Chance exceeds it once in about
/// 16,000 estimates.
const TOLERANCE_Z: f64 = 4.0;

/// The 95 % confidence interval and the tolerance interval.
type Intervals = [Option<Interval>; 2];

/// A ratio of sums over seeds.
struct Ratio {
    value: f64,
    /// The variance of the ratio, estimated from the variation between seeds.
    variance: f64,
    /// The number of seeds with at least one trial.
    seeds: u64,
    trials: u128,
}

fn ratio(pairs: impl Iterator<Item = SeedSample> + Clone) -> Ratio {
    let mut sum = 0_u128;
    let mut trials = 0_u128;
    let mut seeds = 0_u64;
    for pair in pairs.clone() {
        (sum, trials) = (sum + u128::from(pair.sum), trials + u128::from(pair.of));
        seeds += u64::from(pair.of > 0);
    }
    let value = sum as f64 / trials as f64;
    let all = trials as f64;
    let residuals: f64 = pairs
        .map(|pair| pair.sum as f64 - value * pair.of as f64)
        .map(|residual| residual * residual)
        .sum();
    Ratio { value, variance: residuals / (all * all), seeds, trials }
}

fn mean(pairs: &[SeedSample]) -> (f64, Intervals) {
    let Ratio { value, variance, seeds, .. } = ratio(pairs.iter().copied());
    let interval_at = |deviations: f64| {
        (1 < seeds).then(|| {
            let unbiased = variance * seeds as f64 / (seeds - 1) as f64;
            let half = deviations / Z * student_t(seeds - 1) * libm::sqrt(unbiased);
            Interval { low: value - half, high: value + half }
        })
    };
    (value, [Z, TOLERANCE_Z].map(interval_at))
}

fn proportion(pairs: &[SeedSample]) -> (f64, Intervals) {
    let (estimate, trials) = effective_sample_size(pairs.iter().copied());
    let interval_at = |deviations| trials.map(|trials| wilson(estimate, trials, deviations));
    (estimate, [Z, TOLERANCE_Z].map(interval_at))
}

/// Returns a proportion and its effective sample size, capped at the number of trials. The size is
/// `None` if multiple trials all come from one seed, because their correlation is then unknown.
fn effective_sample_size(pairs: impl Iterator<Item = SeedSample> + Clone) -> (f64, Option<f64>) {
    let Ratio { value, variance, seeds, trials } = ratio(pairs);
    let trials = trials as f64;
    let independent = value * (1.0 - value) / trials;
    let effective = trials * (independent / variance.max(f64::MIN_POSITIVE)).min(1.0);
    // The design effect is undefined if all trials have the same outcome.
    let effective = if independent <= 0.0 { trials } else { effective };
    (value, (1 < seeds || trials <= 1.0).then_some(effective))
}

/// Returns the Wilson score interval (1927) for a proportion, with `deviations` as the z-score.
/// `trials` may be fractional.
fn wilson(proportion: f64, trials: f64, deviations: f64) -> Interval {
    let square = deviations * deviations;
    let middle = proportion + square / (2.0 * trials);
    let spread = proportion * (1.0 - proportion) / trials + square / (4.0 * trials * trials);
    let width = deviations * libm::sqrt(spread);
    let scale = 1.0 + square / trials;
    let low = if proportion <= 0.0 { 0.0 } else { ((middle - width) / scale).max(0.0) };
    let high = if 1.0 <= proportion { 1.0 } else { ((middle + width) / scale).min(1.0) };
    Interval { low, high }
}

fn quantile(samples: &Samples, level: f64) -> (f64, Intervals) {
    let mut sorted = samples.values.clone();
    sorted.sort_unstable();
    let count = sorted.len() as f64;
    let value = sorted[rank_to_index(level * count, sorted.len())];
    let mut rest = samples.values.as_slice();
    let below: Vec<SeedSample> =
        samples.pairs.iter().map(|pair| count_at_or_below(&mut rest, *pair, value)).collect();
    let (_, trials) = effective_sample_size(below.into_iter());
    let interval_at = |deviations: f64| {
        trials.and_then(|trials| {
            let half = deviations * libm::sqrt(level * (1.0 - level) / trials) * count;
            let low = level * count - half;
            let high = level * count + half + 1.0;
            // There is no interval if either rank falls outside the sample.
            let in_sample = 1.0 <= low && high <= count;
            let value_at = |rank: f64| sorted[self::rank_to_index(rank, sorted.len())] as f64;
            in_sample.then(|| Interval { low: value_at(low), high: value_at(high) })
        })
    };
    (value as f64, [Z, TOLERANCE_Z].map(interval_at))
}

/// Consumes one seed's values from `rest` and counts those at or below `value`.
fn count_at_or_below(rest: &mut &[u64], pair: SeedSample, value: u64) -> SeedSample {
    let (own, later) = rest.split_at(pair.of as usize);
    *rest = later;
    SeedSample { sum: own.iter().filter(|own| **own <= value).count() as u64, of: pair.of }
}

/// Converts a fractional 1-based rank to an index, rounding up.
fn rank_to_index(rank: f64, count: usize) -> usize {
    (libm::ceil(rank) as usize).clamp(1, count) - 1
}

/// Returns the 97.5 % quantile of Student's t distribution. Uses a table up to 10 degrees of
/// freedom, then a series expansion (Abramowitz & Stegun 26.7.5) that is accurate to 0.001.
fn student_t(degrees: u64) -> f64 {
    const TABLE: [f64; 10] =
        [12.706_2, 4.302_7, 3.182_4, 2.776_4, 2.570_6, 2.446_9, 2.364_6, 2.306_0, 2.262_2, 2.228_1];
    if let Some(known) = TABLE.get((degrees as usize).saturating_sub(1)) {
        return *known;
    }
    let degrees = degrees as f64;
    let cube = Z * Z * Z;
    let fifth = Z * Z * Z * Z * Z;
    let seventh = fifth * Z * Z;
    Z + (cube + Z) / (4.0 * degrees)
        + (5.0 * fifth + 16.0 * cube + 3.0 * Z) / (96.0 * degrees * degrees)
        + (3.0 * seventh + 19.0 * fifth + 17.0 * cube - 15.0 * Z) / (384.0 * degrees.powi(3))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::confidence;

    fn assert_close(value: f64, expected: f64) {
        assert!(
            (value - expected).abs() < 1e-4 * expected.abs().max(1e-3),
            "expected about {expected}, got {value}"
        );
    }

    /// Builds samples from one `(numerator, denominator)` pair per seed.
    fn pairs(all: &[(u64, u64)]) -> Samples {
        let pairs = all.iter().map(|&(sum, of)| SeedSample { sum, of }).collect();
        Samples { pairs, values: Vec::new() }
    }

    #[test]
    fn a_mean_of_one_trial_per_seed_has_students_interval() {
        // 1, 2, 3, 4, 5: mean 3, standard error sqrt(2.5 / 5), t(4) = 2.7764.
        let samples = pairs(&[(1, 1), (2, 1), (3, 1), (4, 1), (5, 1)]);
        let estimate = Statistic::Mean.estimate(&samples);
        assert_eq!((estimate.value, estimate.trials), (Some(3.0), 5));
        let interval = estimate.interval.expect("five seeds give a confidence interval");
        assert_close(interval.low, 3.0 - 2.7764 * std::f64::consts::FRAC_1_SQRT_2);
        assert_close(interval.high, 3.0 + 2.7764 * std::f64::consts::FRAC_1_SQRT_2);
    }

    #[test]
    fn students_quantiles_are_those_of_the_tables() {
        for (degrees, quantile) in [
            (1, 12.706),
            (4, 2.776),
            (10, 2.228),
            (11, 2.201),
            (20, 2.086),
            (30, 2.042),
            (120, 1.980),
        ] {
            assert!(
                (student_t(degrees) - quantile).abs() < 1e-3,
                "{degrees}: {}",
                student_t(degrees)
            );
        }
    }

    #[test]
    fn a_proportion_of_one_trial_per_seed_has_wilsons_interval() {
        let mut all = vec![(0, 1); 133];
        all.extend([(1, 1); 15]);
        let interval = Statistic::Share
            .estimate(&pairs(&all))
            .interval
            .expect("many seeds give a confidence interval");
        let wilson = confidence::wilson(15, 148);
        assert_close(interval.low, wilson.low);
        assert_close(interval.high, wilson.high);
        for hits in [0, 1] {
            let interval = Statistic::Share.estimate(&pairs(&[(hits, 1); 20])).interval;
            let wilson = confidence::wilson(20 * hits, 20);
            assert_close(interval.expect("many seeds give a confidence interval").low, wilson.low);
            assert_close(
                interval.expect("many seeds give a confidence interval").high,
                wilson.high,
            );
        }
    }

    #[test]
    fn correlated_trials_widen_the_interval() {
        let independent_trials: Vec<_> =
            (0..1_000).map(|nth| (u64::from(nth % 4 == 0), 1)).collect();
        let correlated_trials: Vec<_> =
            (0..100).map(|nth| (10 * u64::from(nth % 4 == 0), 10)).collect();
        let width = |all: &[(u64, u64)]| {
            let estimate = Statistic::Share.estimate(&pairs(all));
            assert_eq!((estimate.value, estimate.trials), (Some(0.25), 1_000));
            estimate
                .interval
                .map(|interval| interval.high - interval.low)
                .expect("many seeds give a confidence interval")
        };
        assert!(
            3.0 < width(&correlated_trials) / width(&independent_trials)
                && width(&correlated_trials) / width(&independent_trials) < 3.3
        );
        assert_eq!(Statistic::Share.estimate(&pairs(&[(3, 10)])).interval, None);
    }

    #[test]
    fn a_quantile_lies_between_order_statistics() {
        let values: Vec<u64> = (1..=1_000).rev().collect();
        let samples = Samples { pairs: vec![SeedSample { sum: 0, of: 1 }; 1_000], values };
        let estimate = Statistic::Quantile(0.5).estimate(&samples);
        assert_eq!(estimate.value, Some(500.0));
        // 500 ± 1.96 · sqrt(250) = 469.01 … 530.99, rounded outwards by one rank at most.
        let interval = estimate.interval.expect("many seeds give a confidence interval");
        assert_eq!((interval.low, interval.high), (470.0, 532.0));
        let tail = Statistic::Quantile(0.999).estimate(&samples);
        assert_eq!(
            (tail.value, tail.interval),
            (Some(999.0), None),
            "too few samples must give no confidence interval"
        );
    }

    #[test]
    fn the_tolerance_is_four_standard_errors() {
        // For a proportion, the standard error is that of the predicted value, not the observed
        // one.
        let tolerated = Statistic::Share.estimate(&pairs(&[(1, 1); 30])).tolerance;
        assert_eq!(tolerated.map(|interval| interval.high), Some(1.0));
        let mut all = vec![(0, 1); 900];
        all.extend([(1, 1); 100]);
        let Interval { low, high } = Statistic::Share
            .estimate(&pairs(&all))
            .tolerance
            .expect("many seeds give a confidence interval");
        for end in [low, high] {
            assert_close((0.1 - end).abs(), 4.0 * libm::sqrt(end * (1.0 - end) / 1_000.0));
        }
        // A single occurrence refutes a predicted probability of zero.
        let mut one_in_many = vec![(0, 1); 100_000];
        one_in_many[0] = (1, 1);
        let once = Statistic::Share.estimate(&pairs(&one_in_many));
        assert!(once.tolerance.is_some_and(|interval| 0.0 < interval.low), "{once:?}");
        let mean = Statistic::Mean
            .estimate(&pairs(&[(7, 1); 40]))
            .tolerance
            .expect("many seeds give a confidence interval");
        assert_eq!((mean.low, mean.high), (7.0, 7.0));
    }

    #[test]
    fn without_trials_there_is_no_estimate() {
        for statistic in [Statistic::Mean, Statistic::Share, Statistic::Quantile(0.9)] {
            let estimate = statistic.estimate(&pairs(&[(0, 0), (0, 0)]));
            assert_eq!((estimate.value, estimate.interval), (None, None));
        }
    }
}
