//! Draws messages as arrows whose line style shows the delivery outcome.
//!
//! ```text
//!   ●──────▶○ delivered     ●- - -╳ lost     ●══════▶○ duplicate
//! ```
//!
//! An arrow's label is the message's name, and is left out if it would overlap another. Colours
//! only reinforce the labels.

use super::{
    labels::{LabelLayer, centred, width},
    layout::Layout,
    notes::Notes,
};
use crate::report::{
    causality::trace::send_of,
    prelude::*,
    svg::{PathKind, Point, point},
};

/// Draws the messages whose delivery or loss is displayed.
pub(super) fn draw_messages(
    svg: &mut SvgWriter,
    notes: &Notes<'_>,
    layout: &Layout<'_>,
    labels: &mut LabelLayer,
) {
    let Notes { run, formatter, .. } = *notes;
    for (&index, &row) in &layout.entries {
        let Some(send) = send_of(run, index) else { continue };
        let sent = &run.entries[send];
        let arrival = &run.entries[index];
        let is_lost = matches!(arrival.kind, TraceKind::Lose(_));
        let receiver = if is_lost { arrival.peer } else { arrival.who };
        let (Some(from), Some(to), Some(above)) =
            (layout.x(sent.who), layout.x(receiver), layout.y(send))
        else {
            continue;
        };
        if sent.who == receiver {
            continue; // A self-send is a local call.
        }
        let colour = match sent.kind {
            TraceKind::Send => format!("m{}", sent.label % 5),
            _ => "client".to_owned(),
        };
        let class = format!("message {colour}{}", if is_lost { " lost" } else { "" });
        let span = arrival.at.saturating_since(sent.at);
        svg.group(&class, &format!("{}, after {span}", formatter.line(arrival)));
        let end = point(to, layout.rows[row].y);
        let start = toward(point(from, above), end, 5.0);
        if is_lost {
            let end = point(to - 16.0_f64.copysign(to - from), end.y);
            svg.line("shaft", start, end);
            draw_cross(svg, end);
            labels.reserve(end);
        } else {
            let end = toward(end, start, 6.0);
            draw_shaft(svg, start, end, formatter.is_duplicate(arrival.event));
            draw_head(svg, start, end);
        }
        svg.end_group();
        let name = match sent.kind {
            TraceKind::Send => message_name(run.catalog.messages.name(sent.label)).to_owned(),
            _ => run.operation(sent).map(|op| op.to_string()).unwrap_or_default(),
        };
        place_label(&name, start, end, labels);
    }
}

/// Shortens the label of a wrapped message, `Broker.Publish`, to `Publish`.
pub(in crate::report) fn message_name(label: &str) -> &str {
    label.rsplit('.').next().unwrap_or(label)
}

/// Returns the point at `distance` from `start` towards `end`.
fn toward(start: Point, end: Point, distance: f64) -> Point {
    let x = end.x - start.x;
    let y = end.y - start.y;
    let length = (x * x + y * y).sqrt().max(1.0);
    point(start.x + x / length * distance, start.y + y / length * distance)
}

fn draw_shaft(svg: &mut SvgWriter, start: Point, end: Point, is_duplicate: bool) {
    if !is_duplicate {
        svg.line("shaft", start, end);
        return;
    }
    for offset in [-1.8, 1.8] {
        let shifted = |at: Point| point(at.x, at.y + offset);
        svg.line("shaft", shifted(start), shifted(end));
    }
}

fn draw_head(svg: &mut SvgWriter, start: Point, end: Point) {
    let back = toward(end, start, 8.0);
    let x = (end.x - back.x) * 0.42;
    let y = (end.y - back.y) * 0.42;
    svg.path(
        "head",
        &[end, point(back.x - y, back.y + x), point(back.x + y, back.y - x)],
        PathKind::Closed,
    );
}

fn draw_cross(svg: &mut SvgWriter, at: Point) {
    let arm = 4.5;
    svg.line("cross", point(at.x - arm, at.y - arm), point(at.x + arm, at.y + arm));
    svg.line("cross", point(at.x - arm, at.y + arm), point(at.x + arm, at.y - arm));
}

/// Places `text` at the first free position along the arrow.
fn place_label(text: &str, start: Point, end: Point, labels: &mut LabelLayer) {
    if (end.x - start.x).abs() < width(text) && end.y - start.y < 30.0 {
        return; // It would cover the shapes at both ends.
    }
    _ = [0.5, 0.62, 0.38, 0.74, 0.26, 0.84, 0.16].into_iter().any(|along| {
        let x = start.x + (end.x - start.x) * along;
        let y = start.y + (end.y - start.y) * along;
        labels.place("label", centred(point(x, y - 2.0), text), text)
    });
}
