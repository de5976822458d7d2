//! `new latency`: converts measured latencies into a `Quantiles(…)` distribution.
//!
//! ```text
//!   CSV of samples ────────sorted, nearest rank──┐
//!   Prometheus histogram ──bucket bounds─────────┴─▶ Quantiles([("0%", "1ms"), …, ("100%", "80ms")])
//! ```
//!
//! The distribution goes to stdout, and a note on what was read to stderr. An ambiguous unit, column
//! or series is an error that names the option which settles it.

mod histogram;
mod samples;

use crate::cli::{prelude::*, support::file_io};
use std::path::PathBuf;

/// Arguments of `new latency`.
#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// A CSV file with one sample per row, or a histogram in Prometheus's text format.
    file: PathBuf,
    /// The unit of the numbers; not needed if each sample has its own, such as `12ms`.
    #[arg(long, value_enum)]
    unit: Option<Unit>,
    /// The column with the samples, by name or by number from 1; not needed if there is only one.
    #[arg(long, value_name = "NAME", help_heading = "CSV")]
    column: Option<String>,
    /// Read `1,5` as one and a half.
    #[arg(long, help_heading = "CSV")]
    decimal_comma: bool,
    /// The histogram and some of its labels: `'http_seconds{route="/pay"}'`; not needed if there is only one.
    #[arg(long, value_name = "SELECTOR", help_heading = "Prometheus",
          conflicts_with_all = ["column", "decimal_comma"])]
    series: Option<String>,
    /// Add up all selected series, such as those of several instances.
    #[arg(long, help_heading = "Prometheus", conflicts_with_all = ["column", "decimal_comma"])]
    sum: bool,
    /// The longest latency, if some observations lie above the highest finite bucket.
    #[arg(long, value_name = "DURATION", help_heading = "Prometheus",
          conflicts_with_all = ["column", "decimal_comma"])]
    max: Option<Duration>,
}

/// A value of `--unit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Unit {
    S,
    Ms,
    Us,
    Ns,
}

impl Unit {
    const fn symbol(self) -> &'static str {
        match self {
            Self::S => "s",
            Self::Ms => "ms",
            Self::Us => "us",
            Self::Ns => "ns",
        }
    }

    /// Returns the unit that a name states, as in `took_ms`, `tookMs` or `Latency (µs) p99`.
    fn stated_by(name: &str) -> Option<Self> {
        let mut words = String::new();
        let mut previous = ' ';
        for letter in name.chars() {
            words.extend((previous.is_lowercase() && letter.is_uppercase()).then_some(' '));
            words.extend(letter.to_lowercase());
            previous = letter;
        }
        let mut words = words.rsplit(|it: char| !it.is_alphanumeric() && it != '\'');
        words.find_map(|word| match word {
            "s" | "sec" | "secs" | "second" | "seconds" => Some(Self::S),
            "ms" | "msec" | "msecs" | "millis" | "millisecond" | "milliseconds" => Some(Self::Ms),
            "us" | "µs" | "μs" | "usec" | "usecs" | "micros" | "microsecond" | "microseconds" => {
                Some(Self::Us)
            }
            "ns" | "nsec" | "nsecs" | "nanos" | "nanosecond" | "nanoseconds" => Some(Self::Ns),
            _ => None,
        })
    }

    /// Returns the option to suggest for numbers whose source states this unit.
    fn option(stated: Option<Self>) -> String {
        format!("--unit {}", stated.map_or("s, ms, us or ns", Self::symbol))
    }

    /// Converts an amount, rounded to nanoseconds. Returns `None` if it is negative or too large.
    fn duration(self, amount: f64) -> Option<Duration> {
        let nanos = amount
            * match self {
                Self::S => 1e9,
                Self::Ms => 1e6,
                Self::Us => 1e3,
                Self::Ns => 1.0,
            };
        (0.0..=LATENCY_NANOS_MAX)
            .contains(&nanos)
            .then(|| Duration::from_nanos(nanos.round() as u64))
    }
}

/// One year. A larger value is a timestamp or has the wrong unit.
const LATENCY_NANOS_MAX: f64 = 365.0 * 86_400e9;
/// 100 %, in the unit of a point's share.
const MILLION: u64 = 1_000_000;

/// A distribution and a description of its source.
struct Measured {
    /// Strictly increasing shares in millionths, from 0 to `MILLION`, each with its latency.
    points: Vec<(u64, Duration)>,
    source: String,
    /// The unit that the column or the metric states, if the numbers have none of their own.
    stated_unit: Option<Unit>,
}

pub(super) fn convert(environment: &Environment<'_>, arguments: &Arguments) -> Code {
    let text = match file_io::read(&arguments.file) {
        Ok(text) => text.replace("\r\n", "\n").replace('\r', "\n"),
        Err(error) => return environment.usage_error(&error),
    };
    let wants_histogram = arguments.series.is_some() || arguments.sum || arguments.max.is_some();
    let is_histogram =
        wants_histogram || arguments.column.is_none() && histogram::is_exposition(&text);
    let measured = if is_histogram {
        histogram::read(&text, arguments)
    } else {
        samples::read(&text, arguments)
    };
    match measured {
        Ok(Measured { points, source, stated_unit }) => {
            environment.eprint(&format!("read {source}\n"));
            if let Some((given, stated)) = arguments.unit.zip(stated_unit).filter(|(a, b)| a != b) {
                let given = given.symbol();
                let stated = stated.symbol();
                environment.eprint(&format!(
                    "warning: the numbers were read as {given}, but the file labels them as \
                     {stated}: did you mean --unit {stated}?\n"
                ));
            }
            environment.print(&format_quantiles(&points));
            Code::AsExpected
        }
        Err(error) => environment.usage_error(&format!("{}: {error}", arguments.file.display())),
    }
}

fn format_quantiles(points: &[(u64, Duration)]) -> String {
    let point = |(share, latency): &(u64, Duration)| {
        let percent = format!("{}.{:04}", share / 10_000, share % 10_000);
        format!("(\"{}%\", \"{latency}\"),", percent.trim_end_matches('0').trim_end_matches('.'))
    };
    let line =
        |points: &[_]| format!("    {}\n", points.iter().map(point).collect::<Vec<_>>().join(" "));
    format!("Quantiles([\n{}])\n", points.chunks(4).map(line).collect::<String>())
}

/// Lists a few names for an error message.
fn list_some(names: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN: usize = 12;
    let more = names.len().checked_sub(SHOWN).filter(|&more| more > 0);
    let lines = names.take(SHOWN).chain(more.map(|more| format!("and {more} more")));
    lines.map(|line| format!("\n  {}", excerpt(&line))).collect()
}

/// Shortens a user's text for a message, and replaces its control characters.
fn excerpt(text: &str) -> String {
    crate::report::event_format::clipped(&text.replace(char::is_control, " "), 160)
}
