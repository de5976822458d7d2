//! Reads a classic histogram from Prometheus's text exposition format.
//!
//! ```text
//!   http_seconds_bucket{route="/pay",le="0.1"}  90      ("0%", "0s"), ("90%", "100ms"),
//!   http_seconds_bucket{route="/pay",le="0.5"} 100  ──▶ ("100%", "500ms")
//!   http_seconds_bucket{route="/pay",le="+Inf"} 100
//! ```
//!
//! As in `histogram_quantile`, observations are spread evenly within a bucket, and the first bucket
//! starts at zero.
//!
//! Limits: native histograms and summaries are not read.

use super::{Arguments, MILLION, Measured, excerpt, list_some};
use crate::base::order::Order as _;
use crate::{
    base::text::plural::plural,
    base::{table::Table, time::Duration},
};
use std::fmt;

const BUCKET_SUFFIX: &str = "_bucket";

/// A histogram's name and its labels other than `le`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    name: String,
    /// Sorted by name. Values keep their escapes.
    labels: Vec<(String, String)>,
}

impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels: Vec<_> =
            self.labels.iter().map(|(name, value)| format!("{name}=\"{value}\"")).collect();
        match labels.is_empty() {
            true => f.write_str(&self.name),
            false => write!(f, "{}{{{}}}", self.name, labels.join(",")),
        }
    }
}

/// The number of observations up to a bound.
#[derive(Clone, Copy)]
struct Bucket {
    line: usize,
    bound: f64,
    count: f64,
}

/// Returns whether the text has a bucket or a type comment.
pub(super) fn is_exposition(text: &str) -> bool {
    text.lines().any(|line| is_bucket(line) || line.starts_with("# TYPE "))
}

fn is_bucket(line: &str) -> bool {
    let is_name = |name: &str| name.chars().all(|it| it.is_alphanumeric() || "_:.".contains(it));
    let name = line.split_once('{').map(|(name, _)| name.trim());
    name.is_some_and(|name| name.ends_with(BUCKET_SUFFIX) && is_name(name))
}

pub(super) fn read(text: &str, arguments: &Arguments) -> Result<Measured, String> {
    let selected = select(parse(text)?, arguments)?;
    let (first, _) = &selected[0];
    let Some(unit) = arguments.unit else {
        let hint =
            if first.name.ends_with("_seconds") { "--unit s" } else { "--unit s, ms, us or ns" };
        return Err(format!("the bounds of `{}` have no unit; add {hint}", first.name));
    };
    let buckets = sum(&selected)?;
    let total = buckets[buckets.len() - 1].count;
    if total <= 0.0 {
        return Err(format!("`{}` has no observations", excerpt(&first.to_string())));
    }
    let (mut points, mut lower, mut below) = (Vec::new(), Duration::ZERO, 0.0);
    for Bucket { line, bound, count } in buckets {
        if below >= total {
            break;
        }
        let upper = if bound.is_finite() {
            let error =
                || format!("line {line}: the bound {bound} is negative or longer than a year");
            unit.duration(bound).ok_or_else(error)?
        } else {
            let error = || {
                let above = total - below;
                format!(
                    "{above} exceeded {lower}; give the longest latency with --max",
                    above = plural(above, "observation")
                )
            };
            arguments.max.filter(|max| lower < *max).ok_or_else(error)?
        };
        if below < count {
            // After empty buckets, the distribution jumps to this one's lower bound.
            if points.last().is_none_or(|&(_, latency)| latency < lower) {
                points.push((below / total, lower));
            }
            points.push((count / total, upper));
        }
        (lower, below) = (upper, count);
    }
    let name = match selected.len() {
        1 => excerpt(&first.to_string()),
        count => format!("{count} series of {}", first.name),
    };
    Ok(Measured {
        points: strictly_increasing(&points),
        source: format!("{total} from {name}", total = plural(total, "observation")),
    })
}

/// Rounds shares to millionths, and moves equal ones apart, as `Quantiles` requires.
fn strictly_increasing(points: &[(f64, Duration)]) -> Vec<(u64, Duration)> {
    let mut min = 0;
    let rounded =
        points.iter().zip((0..points.len() as u64).rev()).map(|(&(share, latency), later)| {
            let share = ((share * MILLION as f64).round() as u64)
                .max(min)
                .min(MILLION.saturating_sub(later));
            min = share + 1;
            (share, latency)
        });
    rounded.collect()
}

fn parse(text: &str) -> Result<Table<Series, Vec<Bucket>>, String> {
    let mut all = Table::<Series, Vec<Bucket>>::new();
    for (line, content) in (1..).zip(text.lines()).filter(|(_, content)| is_bucket(content)) {
        let bucket = || {
            let (mut series, rest) = parse_series(content)?;
            let bound = series.labels.iter().position(|(name, _)| name == "le")?;
            let bound: f64 = series.labels.remove(bound).1.parse().ok()?;
            let count: f64 = rest.split_whitespace().next()?.parse().ok()?;
            let is_valid = !bound.is_nan() && count.is_finite() && count >= 0.0;
            is_valid.then_some((series, Bucket { line, bound, count }))
        };
        let (series, bucket) = bucket().ok_or_else(|| {
            format!(
                "line {line}: expected `NAME_bucket{{le=\"0.5\"}} COUNT`, found `{}`",
                excerpt(content)
            )
        })?;
        all.entry_or_default(series).push(bucket);
    }
    Ok(all)
}

/// Parses `name{label="value",…}`, and returns the rest of the text too.
fn parse_series(text: &str) -> Option<(Series, &str)> {
    let (name, mut rest) = text.split_once('{').unwrap_or((text, "}"));
    let name = name.trim().strip_suffix(BUCKET_SUFFIX).unwrap_or(name.trim()).to_owned();
    let mut labels = Vec::new();
    loop {
        rest = rest.trim_start_matches([' ', '\t', ',']);
        if let Some(rest) = rest.strip_prefix('}') {
            labels.order();
            return Some((Series { name, labels }, rest));
        }
        let (label, quoted) = rest.split_once('=')?;
        let (quoted, mut is_escaped) = (quoted.trim_start().strip_prefix('"')?, false);
        let end = quoted.find(|letter| {
            let is_end = letter == '"' && !is_escaped;
            is_escaped = letter == '\\' && !is_escaped;
            is_end
        })?;
        labels.push((label.trim().to_owned(), quoted[..end].to_owned()));
        rest = &quoted[end + 1..];
    }
}

/// Returns the series that the options select. There is at least one.
fn select(
    all: Table<Series, Vec<Bucket>>,
    arguments: &Arguments,
) -> Result<Vec<(Series, Vec<Bucket>)>, String> {
    if all.is_empty() {
        return Err(
            "there is no histogram: no line reads `NAME_bucket{le=\"0.5\"} COUNT`".to_owned()
        );
    }
    let selector = arguments.series.as_deref().unwrap_or_default();
    let Some((wanted, "")) = parse_series(selector.trim()) else {
        return Err(format!(
            "`{selector}` is not a selector; write --series 'NAME{{LABEL=\"VALUE\"}}'"
        ));
    };
    let known = list_some(all.keys().map(Series::to_string));
    let matches = |series: &Series| {
        (wanted.name.is_empty() || wanted.name == series.name)
            && wanted.labels.iter().all(|label| series.labels.contains(label))
    };
    let selected: Vec<_> = all.into_iter().filter(|(series, _)| matches(series)).collect();
    let names = list_some(selected.iter().map(|(series, _)| series.to_string()));
    match &selected[..] {
        [] => Err(format!("no series matches `{selector}`; the file has:{known}")),
        [(first, _), .., (last, _)] if first.name != last.name => {
            Err(format!("there are several histograms; choose one with --series:{names}"))
        }
        [_, _, ..] if !arguments.sum => {
            Err(format!("there are several series; choose one with --series, or add --sum:{names}"))
        }
        _ => Ok(selected),
    }
}

/// Validates each series, and adds them up. The result is sorted, and ends with `+Inf`.
fn sum(selected: &[(Series, Vec<Bucket>)]) -> Result<Vec<Bucket>, String> {
    let mut total: Vec<Bucket> = Vec::new();
    for (series, buckets) in selected {
        let (series, mut buckets) = (excerpt(&series.to_string()), buckets.clone());
        buckets.order_by(|one, other| one.bound.total_cmp(&other.bound));
        for (lower, Bucket { line, bound, count }) in buckets.iter().zip(&buckets[1..]) {
            if *bound <= lower.bound {
                return Err(format!(
                    "line {line}: the bucket {bound} is repeated; keep one scrape"
                ));
            }
            if *count < lower.count {
                let lower = lower.count;
                return Err(format!(
                    "line {line}: counts must be cumulative, but {count} follows {lower}"
                ));
            }
        }
        if buckets[buckets.len() - 1].bound < f64::INFINITY {
            return Err(format!(
                "`{series}` lacks the bucket `le=\"+Inf\"`; the file may be cut off"
            ));
        }
        let bounds =
            |buckets: &[Bucket]| buckets.iter().map(|it| it.bound.to_bits()).collect::<Vec<_>>();
        if total.is_empty() {
            total = buckets;
        } else if bounds(&total) == bounds(&buckets) {
            total.iter_mut().zip(buckets).for_each(|(total, one)| total.count += one.count);
        } else {
            return Err(format!(
                "`{series}` has different buckets from the other series; narrow --series"
            ));
        }
    }
    Ok(total)
}
