//! Draws each row's event as a shape on its lifeline.
//!
//! ```text
//!   ○ receive   ● send   ◷ timer   ▣ fsync   ■ durable   ▢ write   ◇ step not taken   ✖ crash
//! ```
//!
//! Shapes distinguish event kinds without colour. A tooltip has the event's number and full text.

use super::{
    layout::{LANES_LEFT, Layout},
    notes::Notes,
};
use crate::report::{
    event_format::is_global,
    prelude::*,
    svg::{PathKind, Point, point},
};

/// Draws the shape of every row, and a line across all columns for an event such as a partition.
pub(super) fn draw_shapes(svg: &mut SvgWriter, notes: &Notes<'_>, layout: &Layout<'_>) {
    for row in &layout.rows {
        svg.group("", &format!("{} {}", row.entry.event, notes.formatter.line(row.entry)));
        if is_global(row.entry.kind) {
            svg.line("bracket", point(LANES_LEFT, row.y), point(layout.right, row.y));
        } else if let Some(x) = layout.x(row.entry.who) {
            draw_shape(svg, row.entry.kind, point(x, row.y));
            if notes.is_cited(row.entry) {
                svg.circle("ring", point(x, row.y), 10.0);
            }
        }
        svg.end_group();
    }
}

pub(super) fn draw_shape(svg: &mut SvgWriter, kind: TraceKind, at: Point) {
    match kind {
        TraceKind::Deliver | TraceKind::End => svg.circle("shape", at, 4.5),
        TraceKind::Timer => clock(svg, at),
        TraceKind::Force | TraceKind::Sync => {
            square(svg, "shape", at, 6.0);
            square(svg, "solid", at, 2.2);
        }
        TraceKind::Durable | TraceKind::Synced => square(svg, "solid", at, 4.0),
        TraceKind::Write | TraceKind::FileWrite => square(svg, "shape", at, 5.5),
        TraceKind::Crash => {
            let left = at.x - 7.0;
            let right = at.x + 7.0;
            svg.line("crash", point(left, at.y - 7.0), point(right, at.y + 7.0));
            svg.line("crash", point(left, at.y + 7.0), point(right, at.y - 7.0));
        }
        TraceKind::Boot => triangle(svg, at),
        TraceKind::Step => diamond(svg, at),
        TraceKind::Pause | TraceKind::Resume => square(svg, "step", at, 4.0),
        TraceKind::Disturb | TraceKind::SyncFailed => svg.circle("step", at, 5.0),
        TraceKind::Read => square(svg, "shape", at, 3.0),
        TraceKind::Send | TraceKind::Reply | TraceKind::Invoke => {
            svg.circle("solid", at, 3.2);
        }
        TraceKind::Lose(_)
        | TraceKind::Cut
        | TraceKind::Mend
        | TraceKind::Refuse
        | TraceKind::Heal => {}
    }
}

fn square(svg: &mut SvgWriter, class: &str, at: Point, half: f64) {
    svg.rect(class, point(at.x - half, at.y - half), point(half * 2.0, half * 2.0), 1.0);
}

fn clock(svg: &mut SvgWriter, at: Point) {
    svg.circle("shape", at, 5.5);
    let hands = [point(at.x, at.y - 3.8), at, point(at.x + 3.0, at.y)];
    svg.path("stroke", &hands, PathKind::Open);
}

fn triangle(svg: &mut SvgWriter, at: Point) {
    let corners =
        [point(at.x, at.y - 7.0), point(at.x + 7.0, at.y + 5.0), point(at.x - 7.0, at.y + 5.0)];
    svg.path("boot", &corners, PathKind::Closed);
}

fn diamond(svg: &mut SvgWriter, at: Point) {
    let corners = [
        point(at.x, at.y - 5.5),
        point(at.x + 5.5, at.y),
        point(at.x, at.y + 5.5),
        point(at.x - 5.5, at.y),
    ];
    svg.path("step", &corners, PathKind::Closed);
}
