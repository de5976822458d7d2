//! Latency distributions, which map one random `u64` to a duration.
//!
//! ```text
//!    Distribution (from the scenario) ── compile ──▶ Sampler (used by the engine)
//!
//!    latency ▲              ╭  highest
//!            │           ╭──╯      A sampler is an inverse CDF, so a larger
//!            │  ╭────────╯         input never gives a smaller latency.
//!     lowest │──╯
//!            └───────────────▶ random input, 0 … 2^64 − 1
//! ```
//!
//! Each sample consumes exactly one random value. Changing a distribution therefore affects no
//! other draw, and shrinking can speed up a message by lowering its value. This rules out rejection
//! sampling and the ziggurat method. Floats are avoided because their functions differ by platform.
//!
//! A mixture is monotonic only within each component: the input selects the component and then the
//! value. Its inverse CDF has no closed form, and a table would be inaccurate in the tail.
//!
//! Limits: samples are rounded down to nanoseconds. Exponential tails end at 64·ln 2 (about 44)
//! times the mean, and Pareto tails at the same quantile. Logarithms are accurate to 2e-6.

use super::logarithm::{
    EXPONENT_BITS, high_half, log2, minus_ln, minus_log2, times_ln_2, times_power_of_two,
};
use super::quantity::{Exponent, Probability};
use super::settings::{Described, SettingsSchema};
use super::time::{Duration, serialize_as_text};
use serde::{Deserialize, Serialize};

crate::settings! {
    /// A probability distribution of durations, such as `Uniform("1ms", "9ms")`.
    ///
    /// Parsing checks only the syntax; [`validate`](Self::validate) checks the parameters.
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[serde(rename = "Law")]
    pub enum Distribution {
        /// A constant duration.
        Fixed(#[serde(serialize_with = "serialize_as_text")] Duration),
        /// Uniform between the two bounds, inclusive.
        Uniform(
            #[serde(serialize_with = "serialize_as_text")] Duration,
            #[serde(serialize_with = "serialize_as_text")] Duration,
        ),
        /// An exponential distribution shifted by `floor`.
        Exponential {
            /// The minimum duration.
            #[serde(serialize_with = "serialize_as_text")]
            floor: Duration,
            /// The overall mean, including the floor.
            #[serde(serialize_with = "serialize_as_text")]
            mean: Duration,
        },
        /// Log-uniform between the two bounds: every order of magnitude is equally likely.
        LogUniform(
            #[serde(serialize_with = "serialize_as_text")] Duration,
            #[serde(serialize_with = "serialize_as_text")] Duration,
        ),
        /// At least `scale`, with a heavy tail: P(more than x) = (scale / x)^shape.
        Pareto {
            /// The minimum duration.
            #[serde(serialize_with = "serialize_as_text")]
            scale: Duration,
            /// The tail index; larger values give a thinner tail. Must exceed 1 for the mean to
            /// exist.
            shape: Exponent,
        },
        /// An empirical distribution, interpolated linearly between quantiles from `0%` to `100%`.
        Quantiles(Vec<Quantile>),
        /// A weighted mixture of distributions. The weights must add up to `100%`.
        Mixture(Vec<Part>),
    }
}

/// A point of an empirical distribution: `("99%", "20ms")` means that 99 % of values are at most 20
/// ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quantile(
    /// The cumulative probability, `0%` to `100%`.
    pub Probability,
    /// The duration at this quantile.
    #[serde(serialize_with = "serialize_as_text")]
    pub Duration,
);

/// A weighted component of a mixture, such as `("8%", Fixed("5ms"))`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part(
    /// The weight, above `0%`.
    pub Probability,
    /// The component's distribution.
    pub Distribution,
);

impl Described for Quantile {
    fn form() -> SettingsSchema {
        <(Probability, Duration)>::form()
    }
}

impl Described for Part {
    fn form() -> SettingsSchema {
        <(Probability, Distribution)>::form()
    }
}

impl Distribution {
    /// Validates the distribution's parameters.
    ///
    /// # Errors
    /// Returns a message that names the invalid values and, where possible, a fix.
    pub fn validate(&self) -> Result<(), String> {
        match self {
            Self::Uniform(lowest, highest) => validate_bounds("Uniform", *lowest, *highest),
            Self::Exponential { floor, mean } => validate_mean(*mean, *floor),
            Self::LogUniform(lowest, _) if lowest.is_zero() => {
                Err("LogUniform begins above zero: the logarithm of 0s does not exist".to_owned())
            }
            Self::LogUniform(lowest, highest) => validate_bounds("LogUniform", *lowest, *highest),
            Self::Pareto { scale, .. } if scale.is_zero() => {
                Err("Pareto begins above zero: its scale is its least value".to_owned())
            }
            Self::Pareto { shape, .. } if *shape <= Exponent::ONE => {
                Err(format!("a Pareto law of shape {shape} has no mean: it lies above 1"))
            }
            Self::Fixed(_) | Self::Pareto { .. } => Ok(()),
            Self::Quantiles(points) => validate_quantiles(points),
            Self::Mixture(parts) => validate_mixture(parts),
        }
    }

    /// Compiles the distribution into a sampler.
    ///
    /// # Errors
    /// Fails if [`validate`](Self::validate) does.
    pub fn compile(&self) -> Result<Sampler, String> {
        self.validate()?;
        Ok(Sampler(match self {
            Self::Fixed(span) => InverseCdf::Fixed(span.as_nanos()),
            Self::Uniform(lowest, highest) => InverseCdf::Uniform {
                lowest: lowest.as_nanos(),
                width: (*highest - *lowest).as_nanos(),
            },
            Self::Exponential { floor, mean } => InverseCdf::Exponential {
                floor: floor.as_nanos(),
                mean_excess: (*mean - *floor).as_nanos(),
            },
            Self::LogUniform(lowest, highest) => {
                let lowest = lowest.as_nanos();
                let highest = highest.as_nanos();
                InverseCdf::LogUniform { lowest, highest, log2_ratio: log2(highest) - log2(lowest) }
            }
            Self::Pareto { scale, shape } => {
                let one = Exponent::ONE.as_millionths();
                let shape = shape.as_millionths();
                let inverse_shape = (u128::from(one) << 64) / u128::from(shape);
                InverseCdf::Pareto { scale: scale.as_nanos(), inverse_shape: inverse_shape as u64 }
            }
            Self::Quantiles(points) => InverseCdf::Quantiles(
                points.windows(2).map(|pair| Segment::new(pair[0], pair[1])).collect(),
            ),
            Self::Mixture(parts) => InverseCdf::Mixture(Self::input_ranges(parts)?),
        }))
    }
}

impl Distribution {
    /// Divides the `u64` range among a mixture's components by weight. The last one ends at
    /// `u64::MAX`.
    fn input_ranges(parts: &[Part]) -> Result<Box<[(InputRange, Sampler)]>, String> {
        let mut start = 0;
        let mut ranges = Vec::with_capacity(parts.len());
        for (index, Part(share, distribution)) in parts.iter().enumerate() {
            let last = index + 1 == parts.len();
            let end = if last { u64::MAX } else { start + share.as_word() };
            ranges.push((InputRange::new(start, end), distribution.compile()?));
            start = end;
        }
        Ok(ranges.into())
    }
}

/// Validates a mixture. Each weight is rounded, so the sum may be off by 2^-64 per component.
fn validate_mixture(parts: &[Part]) -> Result<(), String> {
    let sum: u128 = parts.iter().map(|Part(share, _)| u128::from(share.as_word())).sum();
    if parts.iter().any(|Part(share, _)| *share == Probability::NEVER) {
        return Err("a part of Mixture has a share above 0%; leave it out for none".to_owned());
    }
    if sum.abs_diff(1 << 64) > parts.len() as u128 {
        return Err("the shares of Mixture add up to 100%".to_owned());
    }
    parts.iter().try_for_each(|Part(_, distribution)| distribution.validate())
}

fn validate_bounds(distribution: &str, lowest: Duration, highest: Duration) -> Result<(), String> {
    if lowest <= highest {
        return Ok(());
    }
    Err(format!(
        "{distribution} goes from the lower to the higher end, and {lowest} is above {highest}"
    ))
}

fn validate_mean(mean: Duration, floor: Duration) -> Result<(), String> {
    if mean > floor {
        return Ok(());
    }
    Err(format!(
        "the mean of Exponential includes its floor and lies above it, and {mean} is not above \
         {floor}; for no spread at all write Fixed(\"{mean}\")"
    ))
}

fn validate_quantiles(points: &[Quantile]) -> Result<(), String> {
    let share = |point: Option<&Quantile>| point.map(|Quantile(share, _)| *share);
    if share(points.first()) != Some(Probability::NEVER) {
        return Err("Quantiles begins with the least value, at \"0%\"".to_owned());
    }
    if share(points.last()) != Some(Probability::ALWAYS) {
        return Err("Quantiles ends with the greatest value, at \"100%\"".to_owned());
    }
    points.windows(2).try_for_each(|pair| validate_quantile_pair(pair[0], pair[1]))
}

fn validate_quantile_pair(
    Quantile(share, value): Quantile,
    Quantile(next_share, next_value): Quantile,
) -> Result<(), String> {
    if next_share <= share {
        return Err(format!("the shares of Quantiles rise, and {next_share} follows {share}"));
    }
    if next_value < value {
        return Err(format!(
            "the values of Quantiles never fall, and {next_value} follows {value}"
        ));
    }
    Ok(())
}

/// A compiled distribution: a pure function from a random `u64` to a duration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sampler(InverseCdf);

/// The parameters of an inverse CDF. All times are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
enum InverseCdf {
    Fixed(u64),
    Uniform { lowest: u64, width: u64 },
    Exponential { floor: u64, mean_excess: u64 },
    LogUniform { lowest: u64, highest: u64, log2_ratio: u64 },
    Pareto { scale: u64, inverse_shape: u64 },
    Quantiles(Box<[Segment]>),
    Mixture(Box<[(InputRange, Sampler)]>),
}

impl Sampler {
    /// Maps a random value to a duration without allocating. Monotonic, for a mixture within each
    /// component.
    #[inline(always)]
    pub fn sample(&self, random: u64) -> Duration {
        match self.0 {
            InverseCdf::Uniform { lowest, width } => {
                Duration::from_nanos(lowest + uniform(width, random))
            }
            InverseCdf::LogUniform { lowest, highest, log2_ratio } => {
                Duration::from_nanos(log_uniform(lowest, highest, log2_ratio, random))
            }
            _ => self.sample_any(random),
        }
    }

    #[inline(never)]
    fn sample_any(&self, random: u64) -> Duration {
        Duration::from_nanos(match &self.0 {
            InverseCdf::Fixed(nanos) => *nanos,
            InverseCdf::Uniform { lowest, width } => lowest + uniform(*width, random),
            InverseCdf::Exponential { floor, mean_excess } => {
                exponential(*floor, *mean_excess, random)
            }
            InverseCdf::LogUniform { lowest, highest, log2_ratio } => {
                log_uniform(*lowest, *highest, *log2_ratio, random)
            }
            InverseCdf::Pareto { scale, inverse_shape } => pareto(*scale, *inverse_shape, random),
            InverseCdf::Quantiles(segments) => sample_quantiles(segments, random),
            InverseCdf::Mixture(parts) => return sample_mixture(parts, random),
        })
    }

    /// Returns the smallest possible sample.
    pub fn min(&self) -> Duration {
        match &self.0 {
            InverseCdf::Mixture(parts) => {
                let least = parts.iter().map(|(_, distribution)| distribution.min()).min();
                least.expect("a validated mixture has parts")
            }
            _ => self.sample(0),
        }
    }

    /// Returns the largest possible sample. Exponential and Pareto tails are cut off at probability
    /// 2^-64.
    pub fn max(&self) -> Duration {
        match &self.0 {
            InverseCdf::Mixture(parts) => {
                let greatest = parts.iter().map(|(_, distribution)| distribution.max()).max();
                greatest.expect("a validated mixture has parts")
            }
            _ => self.sample(u64::MAX),
        }
    }

    /// Returns whether a duration is in the distribution's support.
    pub(crate) fn can_draw(&self, duration: Duration) -> bool {
        match &self.0 {
            InverseCdf::Mixture(parts) => parts.iter().any(|(_, part)| part.can_draw(duration)),
            _ => (self.min()..=self.max()).contains(&duration),
        }
    }

    /// Returns the median, rounded up to the fewest digits that keep it in the support.
    pub(crate) fn typical(&self) -> Duration {
        let median = self.sample(u64::MAX / 2);
        let mut rounded = (1..=3).map(|digits| median.round_up_to(digits));
        rounded.find(|duration| self.can_draw(*duration)).unwrap_or(median)
    }

    /// Returns the uniform distribution within `radius` of `centre`, as far as this one covers it.
    pub(crate) fn around(&self, centre: Duration, radius: Duration) -> Self {
        if let InverseCdf::Mixture(parts) = &self.0
            && let Some((_, part)) = parts.iter().find(|(_, part)| part.can_draw(centre))
        {
            return part.around(centre, radius);
        }
        let centre = centre.clamp(self.min(), self.max());
        let range =
            Distribution::Uniform(self.min().max(centre - radius), self.max().min(centre + radius));
        range.compile().unwrap_or(Self(InverseCdf::Fixed(centre.as_nanos())))
    }

    /// Returns the mean, accurate to a few nanoseconds or parts per million.
    pub fn mean(&self) -> Duration {
        Duration::from_nanos(match &self.0 {
            InverseCdf::Fixed(nanos) => *nanos,
            InverseCdf::Uniform { lowest, width } => lowest + width / 2,
            InverseCdf::Exponential { floor, mean_excess } => floor + mean_excess,
            InverseCdf::LogUniform { lowest, highest, log2_ratio } => {
                let rise = highest - lowest;
                let logarithm = times_ln_2(*log2_ratio);
                let mean = (u128::from(rise) << EXPONENT_BITS).checked_div(logarithm.into());
                mean.map_or(*lowest, |mean| u64::try_from(mean).unwrap_or(u64::MAX))
                    .clamp(*lowest, *highest)
            }
            InverseCdf::Pareto { scale, inverse_shape } => {
                let share = u128::from(inverse_shape.wrapping_neg()); // 1 − 1/shape
                u64::try_from((u128::from(*scale) << 64) / share).unwrap_or(u64::MAX)
            }
            InverseCdf::Quantiles(segments) => segments.iter().map(Segment::weighted_mean).sum(),
            InverseCdf::Mixture(parts) => {
                let share = |(range, distribution): &(InputRange, Self)| {
                    high_half(distribution.mean().as_nanos(), range.width())
                };
                parts.iter().map(share).sum()
            }
        })
    }
}

/// Maps a random value uniformly to `0..=width`.
#[inline]
fn uniform(width: u64, random: u64) -> u64 {
    let random = u128::from(random);
    ((random * u128::from(width) + random) >> 64) as u64
}

/// Samples an exponential distribution. The input is complemented so that larger inputs give longer
/// durations.
fn exponential(floor: u64, mean_excess: u64, random: u64) -> u64 {
    let times = u128::from(minus_ln(!random));
    let excess = (u128::from(mean_excess) * times) >> EXPONENT_BITS;
    u64::try_from(excess).unwrap_or(u64::MAX).saturating_add(floor)
}

/// Samples a Pareto distribution: `scale` times the tail probability to the power of −1/shape.
fn pareto(scale: u64, inverse_shape: u64, random: u64) -> u64 {
    let exponent = high_half(minus_log2(!random), inverse_shape);
    u64::try_from(times_power_of_two(scale, exponent)).unwrap_or(u64::MAX)
}

/// Samples a log-uniform distribution, capped at `highest` because the table may overshoot by 1
/// ppm.
#[inline(always)]
fn log_uniform(lowest: u64, highest: u64, log2_ratio: u64, random: u64) -> u64 {
    let value = times_power_of_two(lowest, high_half(log2_ratio, random));
    u64::try_from(value).unwrap_or(u64::MAX).min(highest)
}

fn sample_quantiles(segments: &[Segment], random: u64) -> u64 {
    match segments.iter().find(|segment| random < segment.inputs.end) {
        Some(segment) => segment.at(random),
        None => segments.last().map_or(0, |segment| segment.lowest + segment.rise),
    }
}

fn sample_mixture(parts: &[(InputRange, Sampler)], random: u64) -> Duration {
    match parts.iter().find(|(range, _)| random < range.end) {
        Some((range, distribution)) => distribution.sample(range.fraction(random)),
        None => {
            parts.last().map_or(Duration::ZERO, |(_, distribution)| distribution.sample(u64::MAX))
        }
    }
}

/// The range `start..end` of random inputs.
#[derive(Debug, Clone, PartialEq, Eq)]
struct InputRange {
    start: u64,
    end: u64,
    /// The left shift that normalizes the width so that its top bit is set.
    shift: u32,
    /// 2^127 divided by the normalized width, so that sampling multiplies instead of dividing.
    inverse: u64,
}

impl InputRange {
    fn new(start: u64, end: u64) -> Self {
        assert!(start < end, "validated probabilities are increasing");
        let shift = (end - start).leading_zeros();
        let inverse = (1_u128 << 127) / u128::from((end - start) << shift);
        Self { start, end, shift, inverse: u64::try_from(inverse).unwrap_or(u64::MAX) }
    }

    fn width(&self) -> u64 {
        self.end - self.start
    }

    /// Returns the input's relative position in the range, in units of 2^-64.
    #[inline]
    fn fraction(&self, random: u64) -> u64 {
        let position = u128::from((random - self.start) << self.shift);
        ((position * u128::from(self.inverse)) >> 63) as u64
    }
}

/// A linear segment of an inverse CDF, between two quantiles.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Segment {
    inputs: InputRange,
    lowest: u64,
    rise: u64,
}

impl Segment {
    fn new(Quantile(share, value): Quantile, Quantile(next_share, next_value): Quantile) -> Self {
        let inputs = InputRange::new(share.as_word(), next_share.as_word());
        Self { inputs, lowest: value.as_nanos(), rise: (next_value - value).as_nanos() }
    }

    #[inline]
    fn at(&self, random: u64) -> u64 {
        self.lowest + high_half(self.rise, self.inputs.fraction(random))
    }

    /// Returns the segment's midpoint, weighted by its probability.
    fn weighted_mean(&self) -> u64 {
        high_half(self.lowest + self.rise / 2, self.inputs.width())
    }
}
