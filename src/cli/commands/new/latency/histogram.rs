//! Reads a classic histogram from Prometheus's text exposition format.
//!
//! ```text
//!   http_seconds_bucket{route="/pay",le="0.1"}  90      ("0%", "0s"), ("90%", "100ms"),
//!   http_seconds_bucket{route="/pay",le="0.5"} 100  ──▶ ("100%", "500ms")
//!   http_seconds_bucket{route="/pay",le="+Inf"} 100
//! ```
//!
//! As in `histogram_quantile`, observations are spread evenly within a bucket, and the first bucket
//! starts at zero. Names may be quoted, as in `{"http.duration_bucket","http.route"="/pay",…}`.
//!
//! Limits: native histograms and summaries are not read.

use super::{Arguments, MILLION, Measured, Unit, excerpt, list_some};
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

impl Series {
    fn strip_bucket_suffix(&mut self) {
        self.name.truncate(self.name.strip_suffix(BUCKET_SUFFIX).unwrap_or(&self.name).len());
    }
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

/// Returns whether the name of a line's metric ends like that of a bucket.
fn is_bucket(line: &str) -> bool {
    let is_name = |name: &str| name.chars().all(|it| it.is_alphanumeric() || "_:.".contains(it));
    match line.split_once('{').map(|(name, labels)| (name.trim(), labels)) {
        Some(("", labels)) => {
            let ends_name =
                |(at, _): (usize, &str)| labels[at + BUCKET_SUFFIX.len()..].starts_with('"');
            let named = |(series, _): (Series, _)| series.name.ends_with(BUCKET_SUFFIX);
            parse_series(line)
                .map_or_else(|| labels.match_indices(BUCKET_SUFFIX).any(ends_name), named)
        }
        Some((name, _)) => name.ends_with(BUCKET_SUFFIX) && is_name(name),
        None => false,
    }
}

/// Returns the value in a metric's comment, such as `histogram` in `# TYPE NAME histogram`.
fn metadata<'t>(text: &'t str, keyword: &str, metric: &str) -> Option<&'t str> {
    text.lines().find_map(|line| {
        let rest = line.strip_prefix("# ")?.strip_prefix(keyword)?;
        let (name, value) = rest.trim().rsplit_once(' ')?;
        (name.trim().trim_matches('"') == metric).then_some(value)
    })
}

pub(super) fn read(text: &str, arguments: &Arguments) -> Result<Measured, String> {
    let selected = select(parse(text)?, arguments)?;
    let (first, _) = &selected[0];
    let stated_unit = Unit::stated_by(metadata(text, "UNIT", &first.name).unwrap_or(&first.name));
    let Some(unit) = arguments.unit else {
        let name = excerpt(&first.name);
        let option = Unit::option(stated_unit);
        return Err(format!("the bounds of `{name}` have no unit; add {option}"));
    };
    let buckets = sum(&selected)?;
    let total = buckets[buckets.len() - 1].count;
    if total <= 0.0 {
        return Err(format!("`{}` has no observations", excerpt(&first.to_string())));
    }
    let mut points = Vec::new();
    let mut lower = Duration::ZERO;
    let mut below = 0.0;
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
        stated_unit,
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
    let malformed = |line: usize, content: &str| {
        let found = excerpt(content);
        format!("line {line}: expected `NAME_bucket{{le=\"0.5\"}} COUNT`, found `{found}`")
    };
    let mut all = Table::<Series, Vec<Bucket>>::new();
    let mut unbounded = Table::new();
    for (line, content) in (1..).zip(text.lines()).filter(|(_, content)| is_bucket(content)) {
        let (mut series, rest) = parse_series(content).ok_or_else(|| malformed(line, content))?;
        series.strip_bucket_suffix();
        let Some(bound) = series.labels.iter().position(|(name, _)| name == "le") else {
            unbounded.or_insert_with(series.name, || (line, content));
            continue;
        };
        let (_, bound) = series.labels.remove(bound);
        let bucket = || {
            let bound: f64 = bound.parse().ok()?;
            let count: f64 = rest.split_whitespace().next()?.parse().ok()?;
            let is_valid = !bound.is_nan() && count.is_finite() && count >= 0.0;
            is_valid.then_some(Bucket { line, bound, count })
        };
        all.entry_or_default(series).push(bucket().ok_or_else(|| malformed(line, content))?);
    }
    // A gauge such as `token_bucket` has no bound. Only a histogram needs one.
    let is_histogram = |name: &String| all.keys().any(|series| series.name == *name);
    match unbounded.iter().find(|(name, _)| is_histogram(name)) {
        Some((_, (line, content))) => Err(malformed(*line, content)),
        None => Ok(all),
    }
}

/// Parses `name{label="value",…}` or `{"name","label"="value",…}`, and returns the rest of the text
/// too.
fn parse_series(text: &str) -> Option<(Series, &str)> {
    let (name, mut rest) = text.split_once('{').unwrap_or((text, "}"));
    let mut name = name.trim().trim_matches('"');
    let mut labels = Vec::new();
    loop {
        rest = rest.trim_start_matches([' ', '\t', ',']);
        if let Some(rest) = rest.strip_prefix('}') {
            labels.order();
            return Some((Series { name: name.to_owned(), labels }, rest));
        }
        let (label, after) = split_quoted(rest).or_else(|| Some(rest.split_at(rest.find('=')?)))?;
        let Some(value) = after.trim_start().strip_prefix('=') else {
            (name, rest) = (label, after);
            continue;
        };
        let (value, after) = split_quoted(value.trim_start())?;
        match label.trim() {
            "__name__" => name = value,
            label => labels.push((label.to_owned(), value.to_owned())),
        }
        rest = after;
    }
}

/// Splits a text that starts with a quoted string into the string's content and the rest.
fn split_quoted(text: &str) -> Option<(&str, &str)> {
    let quoted = text.strip_prefix('"')?;
    let mut is_escaped = false;
    let end = quoted.find(|letter| {
        let is_end = letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_end
    })?;
    Some((&quoted[..end], &quoted[end + 1..]))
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
    let Some((mut wanted, "")) = parse_series(selector.trim()) else {
        return Err(format!(
            "`{selector}` is not a selector; write --series 'NAME{{LABEL=\"VALUE\"}}'"
        ));
    };
    wanted.strip_bucket_suffix();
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
        let series = excerpt(&series.to_string());
        let mut buckets = buckets.clone();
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
