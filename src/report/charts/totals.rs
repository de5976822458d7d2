//! Charts that aggregate a whole run: distributions of durations, and message counts.
//!
//! ```text
//!   distribution   100 % ┤      ▁▔▔▔     CDF of the latency of successful operations
//!   doubts         100 % ┤  ▁▔▔▔▔▔▔▔     CDF of the time in doubt
//!   messages       Yes ▬▬▬▬▬▬▬ 57        one bar per kind: delivered and lost
//! ```
//!
//! A CDF needs no choice of bins. Messages from a node to itself are local calls and are not
//! counted. Log writes appear below messages, because protocols often trade one for the other.

use super::{
    Chart,
    frame::{
        self, ACCENT, ChartFrame, DANGER, LegendEntry, LegendSymbol, MUTED, PRIMARY, Scale, TEXT,
        cell,
    },
    over_time::success_latency,
};
use crate::{
    base::order::Order as _,
    engine::observe::counters::MessageCounts,
    report::{
        causality::spans::simulated_until, labels, picture::FONT_SIZE, prelude::*,
        text::format_duration,
    },
};
use plotters::{
    element::{PathElement, Text},
    prelude::*,
    style::text_anchor::{HPos, Pos, VPos},
};
use std::fmt::Write as _;

/// Charts the latency CDF of successful operations, or returns `None` if there are none.
pub(super) fn latency_cdf(run: &Run) -> Option<Chart> {
    let mut spans: Vec<_> = run.history.iter().filter_map(success_latency).collect();
    spans.order();
    let samples = spans.len();
    let all = run.history.len();
    let max = *spans.last()?;
    let quantile =
        |percent: usize| format_duration(spans[(samples * percent).div_ceil(100).max(1) - 1]);
    let title = format!(
        "Answered ok: half within {}, 99 % within {}, all within {} (n = {samples} of {all})",
        quantile(50),
        quantile(99),
        format_duration(max)
    );
    let description = "The cumulative distribution of the latency of successful operations.";
    let frame = ChartFrame { title: &title, description, legend: &[], height: 320 };
    let svg = draw_cdf(&frame, &spans, samples, ["latency (ms)", "answered ok (%)"]);
    let mut csv = "latency_ns,answered_within\n".to_owned();
    for (nth, span) in spans.iter().enumerate() {
        _ = writeln!(csv, "{},{}", span.as_nanos(), nth + 1);
    }
    Some(Chart { title, svg, csv })
}

/// Charts the CDF of time in doubt, or returns `None` if no node was in doubt.
pub(super) fn in_doubt_cdf(run: &Run) -> Option<Chart> {
    let doubts = RunSpans::of(run).in_doubt;
    let end = simulated_until(run);
    let mut all: Vec<(Duration, bool)> =
        doubts.iter().map(|doubt| (doubt.length(end), doubt.until.is_some())).collect();
    all.order();
    let samples = all.len();
    let ended: Vec<Duration> = all.iter().filter(|one| one.1).map(|one| one.0).collect();
    let median = all.get(samples.checked_sub(1)? / 2).map_or(Duration::ZERO, |one| one.0);
    let open = samples - ended.len();
    let longest = format_duration(all.last()?.0);
    let last = if open == 0 { String::new() } else { format!(", {open} never ended") };
    let title = format!(
        "In doubt: half for {} at most, the longest for {longest}{last} (n = {samples})",
        format_duration(median)
    );
    let description = "The cumulative distribution of the time in doubt.";
    let frame = ChartFrame { title: &title, description, legend: &[], height: 320 };
    let svg = draw_cdf(&frame, &ended, samples, ["in doubt (ms)", "decided (%)"]);
    let mut csv = "in_doubt_ns,ended\n".to_owned();
    for (length, is_ended) in &all {
        _ = writeln!(csv, "{},{is_ended}", length.as_nanos());
    }
    Some(Chart { title, svg, csv })
}

/// Draws the CDF of the sorted `spans`, as percentages of `samples`.
fn draw_cdf(frame: &ChartFrame<'_>, spans: &[Duration], samples: usize, axes: [&str; 2]) -> String {
    let milliseconds = |span: &Duration| span.as_nanos() as f64 / 1e6;
    frame.draw(|root| {
        let scale = Scale::of(spans.iter().map(milliseconds));
        let mut chart = frame::plot_area(
            root,
            frame::HEADER_HEIGHT,
            64,
            scale.range.clone(),
            frame::range(0.0, 104.0),
        );
        let mut mesh = chart.configure_mesh();
        mesh.disable_mesh().x_desc(axes[0]).y_desc(axes[1]);
        mesh.axis_style(MUTED).label_style(frame::label_style(TEXT));
        let x_label = |value: &f64| scale.label(*value);
        let y_label = |value: &f64| frame::format_number(*value);
        mesh.x_label_formatter(&x_label).y_label_formatter(&y_label);
        mesh.draw().expect(frame::INFALLIBLE);
        let mut path = vec![(scale.range.start, 0.0)];
        for (nth, span) in spans.iter().enumerate() {
            let x = scale.position(milliseconds(span));
            let before = path.last().map_or(0.0, |point| point.1);
            path.push((x, before));
            path.push((x, (nth + 1) as f64 * 100.0 / samples as f64));
        }
        path.push((scale.range.end, path.last().map_or(0.0, |point| point.1)));
        let line = PathElement::new(frame::downsample(&chart, &path), PRIMARY.stroke_width(2));
        chart.plotting_area().draw(&line).expect(frame::INFALLIBLE);
    })
}

const ROW_HEIGHT: i32 = 26;
const LEFT: i32 = 190;

/// The count for one kind of message or log write.
struct CountBar {
    name: String,
    sent: u64,
    /// The number of messages that were not delivered.
    lost: u64,
    colour: RGBColor,
}

/// Charts sent and lost messages by kind, followed by log writes.
pub(super) fn messages(run: &Run) -> Option<Chart> {
    let kinds = counts_by_kind(run);
    let total: u64 = kinds.iter().map(|(_, counts)| counts.sent).sum();
    let ok = run.counters.operations.ok;
    let per = |count: u64| count as f64 / ok as f64;
    let records = write_counts(run);
    let mut rows: Vec<CountBar> = kinds
        .iter()
        .map(|(name, counts)| {
            let lost = lost(counts).min(counts.sent);
            CountBar { name: name.clone(), sent: counts.sent, lost, colour: PRIMARY }
        })
        .collect();
    rows.first()?;
    rows.extend(records.iter().filter(|(_, count)| *count > 0).map(|(name, count)| CountBar {
        name: (*name).to_owned(),
        sent: *count,
        lost: 0,
        colour: ACCENT,
    }));
    let forced = records[0].1;
    let syncs = run.counters.disk.syncs;
    let per_operation = if ok == 0 {
        String::new()
    } else {
        let writes = match (forced, syncs) {
            (0, 0) => String::new(),
            (0, _) => format!(" and {:.1} file syncs", per(syncs)),
            _ => format!(" and {:.1} synced writes", per(forced)),
        };
        format!(", {:.1} messages{writes} for each", per(total))
    };
    let title =
        format!("{total} messages for {ok} operations answered ok{per_operation} (n = {total})");
    let svg = draw_rows(&title, &rows);
    let mut csv = "what,sent,delivered,copied,dropped,corrupt,cut,dead,overflowed\n".to_owned();
    for (name, c) in &kinds {
        let name = cell(name);
        _ = writeln!(
            csv,
            "{name},{},{},{},{},{},{},{},{}",
            c.sent, c.delivered, c.copied, c.dropped, c.corrupt, c.cut, c.dead, c.overflowed
        );
    }
    for (name, count) in records {
        _ = writeln!(csv, "{name},{count},,,,,,,");
    }
    Some(Chart { title, svg, csv })
}

/// Returns the counts per message kind, most frequent first.
fn counts_by_kind(run: &Run) -> Vec<(String, MessageCounts)> {
    let roles = 0..run.catalog.roles.len();
    let counted = |label: usize| {
        let zero = MessageCounts::default();
        roles.clone().fold(zero, |sum, role| sum.plus(run.counters.messages_of(role, label)))
    };
    let names = run.catalog.messages.names().iter().enumerate();
    let mut kinds: Vec<(String, MessageCounts)> = names
        .map(|(label, name)| (name.clone(), counted(label)))
        .filter(|(_, counts)| counts.sent > 0)
        .collect();
    kinds.order_by(|one, other| (other.1.sent, &one.0).cmp(&(one.1.sent, &other.0)));
    kinds
}

fn lost(counts: &MessageCounts) -> u64 {
    counts.dropped + counts.corrupt + counts.cut + counts.dead + counts.overflowed
}

/// Returns the number of forced and unforced writes, and of file syncs if there are any.
fn write_counts(run: &Run) -> Vec<(&'static str, u64)> {
    let mut forced = 0;
    let mut unforced = 0;
    for role in 0..run.catalog.roles.len() {
        for label in 0..run.catalog.records.names().len() {
            let counts = run.counters.records_of(role, label);
            forced += counts.forced;
            unforced += counts.unforced;
        }
    }
    let syncs = run.counters.disk.syncs;
    let files = (syncs > 0).then_some(("file syncs", syncs));
    [("forced writes", forced), ("unforced writes", unforced)].into_iter().chain(files).collect()
}

const LEGEND: [LegendEntry<'static>; 3] = [
    LegendEntry { name: "messages", colour: PRIMARY, shape: LegendSymbol::Canvas(1.0) },
    LegendEntry {
        name: "of these, not delivered",
        colour: DANGER,
        shape: LegendSymbol::Canvas(0.35),
    },
    LegendEntry { name: "records", colour: ACCENT, shape: LegendSymbol::Canvas(1.0) },
];

fn draw_rows(title: &str, rows: &[CountBar]) -> String {
    let description = "A bar per message type, with the undelivered messages at its end, and \
                       bars for forced and unforced log writes.";
    let max = rows.iter().map(|row| row.sent).max().unwrap_or(1).max(1) as f64;
    let top = frame::HEADER_HEIGHT as i32 + 4;
    let height = (top + ROW_HEIGHT * rows.len() as i32 + 20) as u32;
    let frame = ChartFrame { title, description, legend: &LEGEND, height };
    frame.draw(|root| {
        let room = f64::from(frame::WIDTH) - f64::from(LEFT) - 170.0;
        for (row, nth) in rows.iter().zip(0..) {
            let y = top + ROW_HEIGHT * nth;
            let name = labels::shorten(&row.name, FONT_SIZE, f64::from(LEFT - 14));
            let end_of_name = frame::label_style(TEXT).pos(Pos::new(HPos::Right, VPos::Top));
            root.draw(&Text::new(name, (LEFT - 10, y + 3), end_of_name)).expect(frame::INFALLIBLE);
            let end = LEFT + (row.sent as f64 / max * room).max(1.0) as i32;
            let lost_from = end - (row.lost as f64 / max * room) as i32;
            let bar = |from: i32, to: i32, style: ShapeStyle| {
                root.draw(&Rectangle::new([(from, y), (to, y + 17)], style))
                    .expect(frame::INFALLIBLE);
            };
            bar(LEFT, lost_from, row.colour.filled());
            if lost_from < end {
                bar(lost_from, end, DANGER.mix(0.35).filled());
                bar(lost_from, end, DANGER.stroke_width(1));
            }
            let mut label = row.sent.to_string();
            if row.lost > 0 {
                _ = write!(label, ", {} not delivered", row.lost);
            }
            root.draw(&Text::new(label, (end + 8, y + 3), frame::label_style(TEXT)))
                .expect(frame::INFALLIBLE);
        }
    })
}
