//! Charts of throughput and replica divergence over time.
//!
//! ```text
//!   answers      asked ▔▔▔▁▁▁   ok ▔▔▔▁▁▁      rates per window; the title gives the longest outage
//!   divergence   ▁▂▂▁▁▁                        registers on which replicas disagree
//! ```
//!
//! Like checkers, both use only the history and facts, so they work for any protocol. Requests are
//! an area and outcomes are lines, which makes the gap between them visible.

use super::{
    Chart,
    frame::{DANGER, MUTED, PRIMARY, WARNING, seconds},
    time_series::{self, Curve, Fill, Panel, TickLabels, step_path},
};
use crate::{
    base::order::Order as _,
    engine::events::{facts::Fact, operations::OpOutcome},
    report::{prelude::*, text::format_duration},
};
use std::fmt::Write as _;

/// Number of time windows per run.
const WINDOWS: u64 = 48;
/// The last of this many windows also counts all later timeouts, which keeps the table short.
const WINDOWS_MAX: u64 = 4 * WINDOWS;

/// Charts the rate of requests and of each outcome per time window.
pub(super) fn throughput(run: &Run) -> Chart {
    let end = super::frame::axis_end(run).as_nanos().max(1);
    let width = end.div_ceil(WINDOWS).max(1);
    // A client's timeout may come after the end of the axis. It is counted only in the table.
    let last_ending = run.history.iter().filter_map(|entry| Some(entry.ending?.0.as_nanos())).max();
    let windows = end.max(last_ending.unwrap_or(0)).div_ceil(width).min(WINDOWS_MAX) as usize;
    let mut counts = vec![[0_u64; 4]; windows];
    let window_of = |at: Time| ((at.as_nanos() / width) as usize).min(windows - 1);
    for entry in &run.history {
        counts[window_of(entry.invoked_at)][0] += 1;
        if let Some((at, ending)) = entry.ending {
            let column = match ending {
                OpOutcome::Ok(_) => 1,
                OpOutcome::NotDone => 2,
                OpOutcome::Unknown => 3,
            };
            counts[window_of(at)][column] += 1;
        }
    }
    let title = longest_outage_title(run);
    let per_second = |column: usize| {
        let rate = |count: u64| count as f64 * 1e9 / width as f64;
        let window = |(nth, counts): (usize, &[u64; 4])| {
            (nth as f64 * width as f64 / 1e9, rate(counts[column]))
        };
        step_path(counts.iter().enumerate().map(window), seconds(run.end.quiet_at))
    };
    let line = |name: &str, colour, width, column, fill| {
        let path = per_second(column);
        Curve { name: name.to_owned(), colour, width, path, fill }
    };
    let curves = vec![
        line("requested", MUTED, 1, 0, Fill::Area),
        line("not done", WARNING, 2, 2, Fill::None),
        line("unknown", DANGER, 2, 3, Fill::None),
        line("ok", PRIMARY, 3, 1, Fill::None),
    ];
    let description = "The rates of requests and of their outcomes per time window.";
    let panel = Panel { unit: "operations per second", tick_labels: TickLabels::Integers, curves };
    let svg = time_series::draw(run, &title, description, &[panel]);
    let mut csv = "from_ns,asked,ok,not_done,unknown\n".to_owned();
    for (nth, [invoked, ok, not_done, unknown]) in counts.iter().enumerate() {
        _ = writeln!(csv, "{},{invoked},{ok},{not_done},{unknown}", nth as u64 * width);
    }
    Chart { title, svg, csv }
}

/// Returns a title that reports the longest period without a successful operation.
fn longest_outage_title(run: &Run) -> String {
    let total = run.history.len();
    let mut successes: Vec<Time> = run
        .history
        .iter()
        .filter_map(|entry| match entry.ending {
            Some((at, OpOutcome::Ok(_))) => Some(at),
            _ => None,
        })
        .collect();
    successes.order();
    let (Some(first), Some(last)) = (
        run.history.iter().map(|entry| entry.invoked_at).min(),
        run.history.iter().map(|entry| entry.invoked_at).max(),
    ) else {
        return "No client sent a request (n = 0)".to_owned();
    };
    let mut instants = vec![first];
    instants.extend(successes.iter().copied().filter(|at| *at < last));
    instants.push(last.max(first));
    let longest = instants.windows(2).max_by_key(|pair| pair[1].saturating_since(pair[0]));
    let (from, to) = longest.map_or((first, last), |pair| (pair[0], pair[1]));
    let span = format_duration(to.saturating_since(from));
    let from = from.as_seconds_text(1);
    let ok = successes.len();
    format!(
        "{ok} of {total} operations ok; longest gap between successes: {span} from {from} on (n = {total})"
    )
}

/// Charts the number of divergent registers, or returns `None` if no register is replicated.
pub(super) fn divergence(run: &Run) -> Option<Chart> {
    let mut stored: Table<u32, Table<NodeId, Set<i64>>> = Table::new();
    let mut points: Vec<(Time, u64)> = Vec::new();
    let mut differing: Set<u32> = Set::new();
    let mut ever_stored: Set<u32> = Set::new();
    for signal in &run.signals {
        let (SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact)) = signal.what
        else {
            continue;
        };
        let (key, value, sibling_index) = match fact {
            Fact::Holds { key, value, beside: sibling_index } => (key, Some(value), sibling_index),
            Fact::Lacks { key } => (key, None, 0),
            _ => continue,
        };
        let values = stored.entry_or_default(key).entry_or_default(node);
        if sibling_index == 0 {
            values.clear();
        }
        values.extend(value);
        ever_stored.extend(value.map(|_| key));
        let replicas = &stored[&key];
        let one = replicas.values().next();
        let differs = replicas.values().any(|values| Some(values) != one);
        if differs {
            differing.insert(key);
        } else {
            differing.remove(&key);
        }
        points.push((signal.at, differing.len() as u64));
    }
    points.dedup_by(|later, earlier| {
        later.0 == earlier.0 && {
            earlier.1 = later.1;
            true
        }
    });
    if stored.values().all(|replicas| replicas.len() < 2) {
        return None;
    }
    let peak = points.iter().map(|point| point.1).max()?;
    let total = ever_stored.len();
    let last = points.last().map_or(0, |point| point.1);
    let since = points.iter().rev().take_while(|point| point.1 == 0).last();
    let settled = match since {
        Some((at, _)) => format!("none from {} on", at.as_seconds_text(2)),
        None => format!("{last} at the end"),
    };
    let title = format!("Keys on which replicas disagree: at most {peak}, {settled} (n = {total})");
    let levels = points.iter().map(|(at, count)| (seconds(*at), *count as f64));
    let path = step_path(levels, seconds(run.end.quiet_at));
    let name = "divergent keys".to_owned();
    let fill = Fill::Area;
    let curves = vec![Curve { name, colour: PRIMARY, width: 2, path, fill }];
    let description = "The number of keys whose replicas store different values.";
    let panel = Panel { unit: "keys", tick_labels: TickLabels::Integers, curves };
    let svg = time_series::draw(run, &title, description, &[panel]);
    let mut csv = "at_ns,registers_held_differently\n".to_owned();
    for (at, count) in points {
        _ = writeln!(csv, "{},{count}", at.as_nanos());
    }
    Some(Chart { title, svg, csv })
}

/// Returns the latency of an operation, if it succeeded.
pub(super) fn success_latency(entry: &HistoryEntry) -> Option<Duration> {
    match entry.ending {
        Some((at, OpOutcome::Ok(_))) => Some(at.saturating_since(entry.invoked_at)),
        _ => None,
    }
}
