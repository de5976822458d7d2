//! Renders a dependency cycle between transactions as text, SVG or JSON.
//!
//! ```text
//!   T1  process 0  append x 1 · r y []      #0 to #3
//!   T2  process 1  append y 1 · r x []      #1 to #2
//!
//!   T1 ─rw▶ T2  T1 read y before T2 wrote 1 to it
//!   T2 ─rw▶ T1  T2 read x before T1 wrote 1 to it
//! ```
//!
//! The diagram has one row per transaction and one arrow per dependency. Rows suit the
//! transactions' text better than a circular layout.

use super::{
    svg::{PathKind, SvgWriter, point},
    text::{clip, display_width, pad, sanitize},
};
use crate::base::order::Order as _;
use crate::checkers::history::isolation::{Anomaly, TransactionSummary};
use serde_json::{Value as Json, json};
use std::fmt::Write;

fn event_range(member: &TransactionSummary) -> String {
    match member.events {
        (from, Some(to)) => format!("#{from} to #{to}"),
        (from, None) => format!("#{from}, no response"),
    }
}

/// Renders an anomaly as text.
pub fn text(anomaly: &Anomaly) -> String {
    let mut text = format!("{}: {}\n\n", anomaly.name, sanitize(&anomaly.sentence));
    let label: Vec<String> = anomaly.members.iter().map(|member| sanitize(&member.words)).collect();
    let width =
        label.iter().map(|label| display_width(label)).max().unwrap_or(0).min(LABEL_WIDTH_MAX);
    for ((member, label), number) in anomaly.members.iter().zip(&label).zip(1..) {
        let process = format!("process {}", member.process);
        _ = writeln!(
            text,
            "  T{number}  {process}  {}  {}",
            pad(label, width),
            event_range(member)
        );
    }
    if !anomaly.dependencies.is_empty() {
        text.push('\n');
    }
    for dependency in &anomaly.dependencies {
        let from = dependency.between.0 + 1;
        let to = dependency.between.1 + 1;
        let reason = sanitize(&dependency.words);
        _ = writeln!(text, "  T{from} ─{}▶ T{to}  {reason}", dependency.kind);
    }
    text
}

const LABEL_WIDTH_MAX: usize = 60;

/// Renders an anomaly as a JSON object.
pub fn object(anomaly: &Anomaly) -> Json {
    let member = |member: &TransactionSummary| {
        json!({
            "process": member.process,
            "invoked": member.events.0,
            "ended": member.events.1,
            "steps": member.words,
        })
    };
    let dependencies = anomaly.dependencies.iter().map(|dependency| {
        json!({
            "from": dependency.between.0,
            "to": dependency.between.1,
            "kind": dependency.kind,
            "says": dependency.words,
        })
    });
    json!({
        "anomaly": anomaly.name,
        "sentence": anomaly.sentence,
        "transactions": anomaly.members.iter().map(member).collect::<Vec<_>>(),
        "dependencies": dependencies.collect::<Vec<_>>(),
    })
}

const CHAR_WIDTH: f64 = 8.0;
const ROW_HEIGHT: f64 = 56.0;
const TOP: f64 = 44.0;

const STYLE: &str = "
.circle{font:12px var(--mono);background:var(--ground)}
.circle text{fill:var(--ink)}.circle .title{font-weight:bold}.circle .why{fill:var(--faint)}
.circle .box{fill:var(--m0);fill-opacity:.22;stroke:var(--m0)}.circle .other{fill:none;stroke:var(--line)}
.circle .arrow{fill:none;stroke:var(--danger);stroke-width:1.5}";

/// A transaction and, if it is part of the anomaly, its index there.
type TransactionRow<'a> = (&'a TransactionSummary, Option<usize>);

/// Returns the anomaly's transactions in cycle order, then the others by start time.
fn rows<'a>(anomaly: &'a Anomaly, all: &'a [TransactionSummary]) -> Vec<TransactionRow<'a>> {
    let of_anomaly =
        |one: &&TransactionSummary| anomaly.members.iter().any(|own| own.events == one.events);
    let own = anomaly.members.iter().zip((0..).map(Some));
    let mut others: Vec<TransactionRow<'_>> =
        all.iter().filter(|one| !of_anomaly(one)).map(|one| (one, None)).collect();
    others.order_by_key(|(member, _)| member.events);
    own.chain(others).collect()
}

fn row_label((member, index): &TransactionRow<'_>) -> String {
    let name = index.map_or_else(String::new, |index| format!("T{}  ", index + 1));
    let label = clip(&sanitize(&member.words), 2 * LABEL_WIDTH_MAX);
    format!("{name}process {}  {label}  {}", member.process, event_range(member))
}

/// Renders an anomaly as SVG. Other transactions in `all` are listed below it.
pub fn svg(anomaly: &Anomaly, all: &[TransactionSummary], title: &str) -> String {
    let drawn = rows(anomaly, all);
    let rows: Vec<String> = drawn.iter().map(row_label).collect();
    let row = |member: usize| drawn.iter().position(|(_, index)| *index == Some(member));
    let widest = rows.iter().map(|row| display_width(row)).max().unwrap_or(0);
    let right = 30.0 + CHAR_WIDTH * widest as f64;
    let label_widths =
        anomaly.dependencies.iter().map(|dependency| display_width(&dependency.words) + 4);
    let lane = |number: usize| right + 16.0 + 14.0 * number as f64;
    let labels = lane(anomaly.dependencies.len()) + 10.0;
    let width = (labels + CHAR_WIDTH * label_widths.max().unwrap_or(0) as f64)
        .max(CHAR_WIDTH * display_width(title) as f64 + 20.0);
    let size = point(width, TOP + ROW_HEIGHT * rows.len() as f64 + 10.0);
    let mut svg = SvgWriter::open(size, "circle", title, &anomaly.sentence);
    svg.style(&super::theme::standalone(STYLE));
    svg.text("title", point(10.0, 20.0), title);
    let middle = |row: usize| TOP + ROW_HEIGHT * row as f64 + 14.0;
    for (row, label) in rows.iter().enumerate() {
        let class = if drawn[row].1.is_some() { "box" } else { "other" };
        svg.rect(class, point(10.0, middle(row) - 14.0), point(right - 10.0, 28.0), 4.0);
        svg.text("words", point(18.0, middle(row) + 4.0), label);
    }
    for (number, dependency) in anomaly.dependencies.iter().enumerate() {
        let (from, to) = dependency.between;
        let (Some(from), Some(to)) = (row(from), row(to)) else { continue };
        let from_y = middle(from) + 5.0;
        let to_y = middle(to) - 5.0;
        let x = lane(number);
        svg.group("", &dependency.words);
        let route =
            [point(right, from_y), point(x, from_y), point(x, to_y), point(right + 2.0, to_y)];
        svg.path("arrow", &route, PathKind::Open);
        for tip in [-4.0, 4.0] {
            svg.line("arrow", point(right + 2.0, to_y), point(right + 8.0, to_y + tip));
        }
        let label = format!("{}: {}", dependency.kind, dependency.words);
        svg.text("why", point(labels, middle(from) + 10.0), &label);
        svg.end_group();
    }
    svg.close()
}
