//! Draws the lifelines of the space-time diagram, with partitions and client operations.
//!
//! ```text
//!   │ running    ▨ in doubt    ╎ down    ┊ paused    ▮ operation    shaded rows: partition
//! ```

use super::{
    labels::{LabelLayer, centred},
    layout::{LANES_LEFT, Layout, NAME_HEIGHT},
    notes::Notes,
};
use crate::{
    base::payload_fields::{FieldValue, PayloadFields},
    engine::events::operations::OpOutcome,
    report::{
        causality::{spans::LifelineStatus, trace::index_of},
        event_format::OperationFormatter,
        prelude::*,
        svg::point,
    },
};

/// Returns the run's intervals, without doubts about transactions that no row mentions.
pub(super) fn spans(run: &Run, layout: &Layout<'_>) -> RunSpans {
    let mut spans = RunSpans::of(run);
    let payloads = layout.rows.iter().filter_map(|row| run.details.fields(row.entry.event));
    let mentioned: Set<_> = payloads.flat_map(PayloadFields::values).collect();
    spans.in_doubt.retain(|span| mentioned.contains(&FieldValue::Txn(span.subject.txn)));
    spans
}

pub(super) fn draw(
    svg: &mut SvgWriter,
    notes: &Notes<'_>,
    layout: &Layout<'_>,
    spans: &RunSpans,
    labels: &mut LabelLayer,
) {
    draw_partitions(svg, layout, spans);
    for column in &layout.columns {
        let mut status = LifelineStatus::Running;
        let mut above = layout.top;
        let lifeline = spans.lifeline(NodeId(column.endpoint.0));
        let changes = lifeline.changes().iter();
        let changes = changes.map(|&(at, next)| (layout.y_at(at, column.endpoint), next));
        for (below, next) in changes.chain([(layout.bottom, LifelineStatus::Running)]) {
            if above < below {
                let name = draw_segment(svg, status, column.x, above, below);
                let gaps = layout.gaps.iter().filter(|gap| above < gap.y && gap.y + 8.0 < below);
                let middle = (40.0 < below - above).then(|| f64::midpoint(above, below));
                let y = gaps.max_by_key(|gap| gap.span).map(|gap| gap.y).or(middle);
                if let (Some(name), Some(y)) = (name, y) {
                    labels.place("status", centred(point(column.x, y + 4.0), name), name);
                }
            }
            (status, above) = (next, below.max(above));
        }
        let corner = point(column.x - column.width / 2.0, layout.top - NAME_HEIGHT);
        svg.rect("box", corner, point(column.width, NAME_HEIGHT), 4.0);
        let baseline = if column.role.is_empty() { 20.0 } else { 14.0 };
        svg.text("name", point(column.x, corner.y + baseline), &column.name);
        svg.text("role", point(column.x, corner.y + 26.0), &column.role);
        svg.text("name", point(column.x, layout.bottom + 14.0), &column.name);
        svg.break_line();
    }
    draw_operations(svg, notes, layout);
}

/// Shades the rows of each partition whose start is displayed.
fn draw_partitions(svg: &mut SvgWriter, layout: &Layout<'_>, spans: &RunSpans) {
    for row in layout.rows.iter().filter(|row| row.entry.kind == TraceKind::Cut) {
        let span = spans.partitions.iter().find(|span| span.since == row.entry.at);
        let until = span.and_then(|span| span.until);
        let below = until.map_or(layout.bottom, |until| layout.y_at(until, row.entry.who));
        let size = point(layout.right - LANES_LEFT, below - row.y);
        svg.rect("band", point(LANES_LEFT, row.y), size, 3.0);
    }
}

/// Draws a part of a lifeline. Returns the label for its status.
fn draw_segment(
    svg: &mut SvgWriter,
    status: LifelineStatus,
    x: f64,
    above: f64,
    below: f64,
) -> Option<&'static str> {
    let (class, name) = match status {
        LifelineStatus::Running => ("life", None),
        LifelineStatus::Paused => ("paused", Some("paused")),
        LifelineStatus::Downtime => ("down", Some("down")),
        LifelineStatus::InDoubt => {
            let corner = point(x - 5.0, above);
            let size = point(10.0, below - above);
            svg.rect("doubt", corner, size, 2.0);
            svg.hatched(corner, size);
            return Some("in doubt");
        }
    };
    svg.line(class, point(x, above), point(x, below));
    name
}

/// Draws the displayed operations as bars on their clients' lifelines.
fn draw_operations(svg: &mut SvgWriter, notes: &Notes<'_>, layout: &Layout<'_>) {
    let run = notes.run;
    let formatter = OperationFormatter::of(notes.run);
    for entry in &run.history {
        let endpoint = run.catalog.client_end(entry.client);
        let above = index_of(run, entry.invoked).and_then(|index| layout.y(index));
        let (Some(x), Some(above)) = (layout.x(endpoint), above) else { continue };
        let below = entry.ending.map_or(layout.bottom, |(at, _)| layout.y_at(at, endpoint));
        let class = match entry.ending {
            Some((_, OpOutcome::Ok(_))) => "operation",
            Some((_, OpOutcome::NotDone)) => "operation not-done",
            _ => "operation unknown",
        };
        let outcome = entry.ending.map(|(_, outcome)| formatter.format_outcome(entry, outcome));
        let outcome = outcome.as_deref().unwrap_or("pending");
        svg.group("", &format!("{} {}: {outcome}", entry.op, formatter.format_request(entry)));
        svg.rect(class, point(x - 4.0, above), point(8.0, below - above), 2.0);
        svg.end_group();
    }
}
