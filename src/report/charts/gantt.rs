//! Gantt chart of in-doubt transactions and their locks.
//!
//! ```text
//!   p1  ▐ t0 ▬▬▬▬▬▬▬▬▬▬▬▬▌      thick: in doubt     thin below: its locks
//!   p2  ▐ t0 ▬▬▬▬░░░▬▬▬▬▬▌      faded: the node was down     ✕ at its end: a guess
//! ```
//!
//! Non-overlapping transactions of one node share a row, which keeps the chart compact. The bars
//! are derived from facts, so the chart works for any protocol that votes.
//!
//! Limits: sixty rows. The title reports how many were omitted.

use super::{
    super::text::{format_duration, plural, sanitize},
    Chart,
    frame::{
        self, ACCENT, ChartFrame, DANGER, LegendEntry, LegendSymbol, MUTED, TEXT, WARNING, cell,
        seconds,
    },
};
use crate::{
    base::{ids::TxnId, order::Order as _},
    engine::events::custom::{DecodedValue, FactDecoder},
    report::{
        causality::spans::{TimeSpan, simulated_until},
        labels,
        picture::FONT_SIZE,
        prelude::*,
    },
    vocabulary::patterns::Guessed,
};
use plotters::{
    element::{Cross, Text},
    prelude::*,
    style::text_anchor::{HPos, Pos, VPos},
};
use std::fmt::Write as _;

/// Charts the time in doubt and the locks held.
pub(super) fn in_doubt(run: &Run) -> Chart {
    let spans = RunSpans::of(run);
    let guesses = guesses(run);
    let mut rows = pack_rows(bars(&spans, &guesses));
    let omitted = rows.len().saturating_sub(ROWS_MAX);
    rows.truncate(ROWS_MAX);
    let mut title = chart_title(run, &spans);
    if 0 < omitted {
        _ = write!(title, ", {omitted} more rows left out");
    }
    let height = 150 + rows.len().max(2) as u32 * ROW_HEIGHT;
    let description = "A bar per transaction and node: thick from its yes vote to the decision, \
                       thin while it holds locks, pale while the node is down.";
    let is_used = [
        true,
        !spans.locks.is_empty(),
        !spans.down.is_empty(),
        !spans.partitions.is_empty(),
        !guesses.is_empty(),
    ];
    let used =
        LEGEND.into_iter().zip(is_used).filter_map(|(entry, is_used)| is_used.then_some(entry));
    let legend: Vec<_> = used.collect();
    let frame = ChartFrame { title: &title, description, legend: &legend, height };
    let svg = frame.draw_run(run, |root| draw(root, run, &spans, &rows));
    Chart { title, svg, csv: to_csv(run, &spans, &guesses) }
}

const ROWS_MAX: usize = 60;
const ROW_HEIGHT: u32 = 28;
/// Space for fault labels above the first row, in rows.
const HEADROOM: f64 = 0.8;

/// The in-doubt and lock intervals of one transaction at one node.
struct TransactionBar {
    node: NodeId,
    txn: TxnId,
    doubt: Option<(Time, Option<Time>)>,
    lock: Option<(Time, Option<Time>)>,
    guessed_at: Option<Time>,
}

/// The time of each heuristic decision.
type Guesses = Table<(TxnId, NodeId), Time>;

fn guesses(run: &Run) -> Guesses {
    let stated = FactDecoder::all(&run.signals).filter(|value| !value.replayed);
    let guess = |value: DecodedValue| {
        let Guessed { txn } = value.said.decode()?;
        Some(((txn, value.node), value.signal.at))
    };
    stated.filter_map(guess).collect()
}

impl TransactionBar {
    fn since(&self) -> Time {
        let starts = self.doubt.iter().chain(&self.lock).map(|span| span.0);
        starts.min().unwrap_or(Time::ZERO)
    }

    fn until(&self) -> Time {
        let ends = self.doubt.iter().chain(&self.lock).map(|span| span.1.unwrap_or(Time::MAX));
        ends.max().unwrap_or(Time::ZERO)
    }
}

fn bars(spans: &RunSpans, guesses: &Guesses) -> Vec<TransactionBar> {
    let mut bars: Table<(TxnId, NodeId), TransactionBar> = Table::new();
    let bar = |node, txn| {
        let guessed_at = guesses.get(&(txn, node)).copied();
        TransactionBar { node, txn, doubt: None, lock: None, guessed_at }
    };
    for doubt in &spans.in_doubt {
        let node = doubt.subject.node;
        let txn = doubt.subject.txn;
        let bar = bars.or_insert_with((txn, node), || bar(node, txn));
        bar.doubt = Some(covering_interval(bar.doubt, doubt));
    }
    for lock in &spans.locks {
        let node = lock.subject.node;
        let txn = lock.subject.txn;
        let bar = bars.or_insert_with((txn, node), || bar(node, txn));
        bar.lock = Some(covering_interval(bar.lock, lock));
    }
    let mut bars: Vec<TransactionBar> = bars.into_values().collect();
    bars.order_by_key(|bar| (bar.node, bar.since(), bar.txn));
    bars
}

/// Returns the smallest interval that covers `known` and `span`.
fn covering_interval<T>(
    known: Option<(Time, Option<Time>)>,
    span: &TimeSpan<T>,
) -> (Time, Option<Time>) {
    let Some((since, until)) = known else { return (span.since, span.until) };
    (since.min(span.since), until.zip(span.until).map(|(a, b)| a.max(b)))
}

/// Packs each bar into the first row of its node where it does not overlap.
fn pack_rows(bars: Vec<TransactionBar>) -> Vec<Vec<TransactionBar>> {
    let mut rows: Vec<Vec<TransactionBar>> = Vec::new();
    for bar in bars {
        let free = |row: &&mut Vec<TransactionBar>| {
            row.last().is_some_and(|last| last.node == bar.node && last.until() < bar.since())
        };
        match rows.iter_mut().find(free) {
            Some(row) => row.push(bar),
            None => rows.push(vec![bar]),
        }
    }
    rows
}

fn chart_title(run: &Run, spans: &RunSpans) -> String {
    let end = simulated_until(run);
    let longest = spans.in_doubt.iter().max_by_key(|doubt| doubt.length(end));
    let Some(longest) = longest else { return "No participant was in doubt (n = 0)".to_owned() };
    let node = sanitize(run.catalog.node(longest.subject.node));
    let txn = longest.subject.txn;
    let length = format_duration(longest.length(end));
    let total = spans.in_doubt.len();
    let total = plural(total as u64, "yes vote");
    format!("Longest in doubt: {node} about {txn} for {length} (n = {total})")
}

fn draw(root: &frame::Canvas<'_>, run: &Run, spans: &RunSpans, rows: &[Vec<TransactionBar>]) {
    let x_range = frame::time_range(run);
    let height = rows.len().max(2) as f64;
    let y_range = frame::range(0.0, height + HEADROOM);
    let mut chart = frame::plot_area(root, frame::HEADER_HEIGHT, 110, x_range.clone(), y_range);
    frame::draw_fault_bands(&mut chart, run, spans);
    frame::draw_axes(&mut chart, "time (s)", "", None);
    for (nth, row) in rows.iter().enumerate() {
        let top = height - nth as f64;
        let column = |at: Time| chart.backend_coord(&(seconds(at).min(x_range.end), top)).0;
        // Draw only one of the short bars that fall within the same pixel column.
        let mut narrow = None;
        for bar in row {
            let edges = (column(bar.since()), column(bar.until().min(run.end.quiet_at)));
            if edges.0 == edges.1 && narrow.replace(edges.0) == Some(edges.0) {
                continue;
            }
            draw_bar(&chart, bar, top, x_range.end);
            draw_downtime(&chart, spans, bar, top, x_range.end);
        }
        let node = row[0].node;
        if nth == 0 || rows[nth - 1][0].node != node {
            draw_node_name(root, &chart, run, node, top, x_range.end);
        }
    }
}

fn rectangle(
    chart: &frame::PlotArea<'_, '_>,
    (since, until): (f64, f64),
    low: f64,
    high: f64,
    style: ShapeStyle,
) {
    let shape = Rectangle::new([(since, low), (until, high)], style);
    chart.plotting_area().draw(&shape).expect(frame::INFALLIBLE);
}

fn draw_bar(chart: &frame::PlotArea<'_, '_>, bar: &TransactionBar, top: f64, end: f64) {
    let x_extent = |(since, until): (Time, Option<Time>)| {
        (seconds(since).min(end), until.map_or(end, seconds).min(end))
    };
    if let Some(span) = bar.doubt {
        rectangle(chart, x_extent(span), top - 0.62, top - 0.1, WARNING.mix(0.28).filled());
        rectangle(chart, x_extent(span), top - 0.62, top - 0.1, WARNING.stroke_width(1));
    }
    if let Some(span) = bar.lock {
        rectangle(chart, x_extent(span), top - 0.86, top - 0.72, ACCENT.mix(0.6).filled());
    }
    if let Some(at) = bar.guessed_at {
        let cross = Cross::new((seconds(at).min(end), top - 0.36), 5, DANGER.stroke_width(2));
        chart.plotting_area().draw(&cross).expect(frame::INFALLIBLE);
    }
    let (since, until) = x_extent((bar.since(), Some(bar.until())));
    let left = chart.backend_coord(&(since, top - 0.14));
    let right = chart.backend_coord(&(until, top));
    let text = bar.txn.to_string();
    if text.len() as i32 * 8 + 6 < right.0 - left.0 && bar.doubt.is_some() {
        // Shifted by pixels, so that the text does not touch the end of its bar.
        let text = Text::new(text, (5, 0), frame::label_style(TEXT));
        let shifted = EmptyElement::at((since, top - 0.14)) + text;
        chart.plotting_area().draw(&shifted).expect(frame::INFALLIBLE);
    }
}

/// Fades a bar while its node is down.
fn draw_downtime(
    chart: &frame::PlotArea<'_, '_>,
    spans: &RunSpans,
    bar: &TransactionBar,
    top: f64,
    end: f64,
) {
    for down in spans.down.iter().filter(|down| down.subject.node == bar.node) {
        let since = down.since.max(bar.since());
        let until = down.until.unwrap_or(Time::MAX).min(bar.until());
        if since < until {
            let span = (seconds(since).min(end), seconds(until).min(end));
            rectangle(chart, span, top - 0.9, top - 0.06, WHITE.mix(0.65).filled());
            rectangle(chart, span, top - 0.9, top - 0.06, DANGER.stroke_width(1));
        }
    }
}

/// Draws a node's name next to its first row, and a separator above it.
fn draw_node_name(
    root: &frame::Canvas<'_>,
    chart: &frame::PlotArea<'_, '_>,
    run: &Run,
    node: NodeId,
    top: f64,
    end: f64,
) {
    rectangle(chart, (0.0, end), top, top, MUTED.mix(0.5).stroke_width(1));
    let (_, y) = chart.backend_coord(&(0.0, top - 0.16));
    let name = labels::shorten(run.catalog.node(node), FONT_SIZE, 108.0);
    let style = frame::label_style(TEXT).pos(Pos::new(HPos::Right, VPos::Top));
    root.draw(&Text::new(name, (114, y), style)).expect(frame::INFALLIBLE);
}

const LEGEND: [LegendEntry<'static>; 5] = [
    LegendEntry { name: "in doubt", colour: WARNING, shape: LegendSymbol::Canvas(0.28) },
    LegendEntry { name: "locks held", colour: ACCENT, shape: LegendSymbol::Canvas(0.6) },
    LegendEntry { name: "node down", colour: DANGER, shape: LegendSymbol::Canvas(0.08) },
    frame::PARTITION,
    LegendEntry { name: "guess", colour: DANGER, shape: LegendSymbol::Cross },
];

fn to_csv(run: &Run, spans: &RunSpans, guesses: &Guesses) -> String {
    let mut csv = "node,txn,what,key,since_ns,until_ns,length_ns\n".to_owned();
    let end = simulated_until(run);
    let mut add = |node, txn: TxnId, kind, key: String, (since, until): (Time, Option<Time>)| {
        let length = until.unwrap_or(end).saturating_since(since).as_nanos();
        let until = until.map_or_else(String::new, |until| until.as_nanos().to_string());
        let node = cell(run.catalog.node(node));
        let since = since.as_nanos();
        _ = writeln!(csv, "{node},{txn},{kind},{key},{since},{until},{length}");
    };
    for doubt in &spans.in_doubt {
        let subject = doubt.subject;
        add(subject.node, subject.txn, "in_doubt", String::new(), (doubt.since, doubt.until));
    }
    for lock in &spans.locks {
        let subject = lock.subject;
        add(subject.node, subject.txn, "lock", subject.key.to_string(), (lock.since, lock.until));
    }
    for (&(txn, node), &at) in guesses {
        add(node, txn, "guess", String::new(), (at, Some(at)));
    }
    csv
}
