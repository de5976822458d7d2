//! Draws the legend of the space-time diagram, with only the shapes that occur in it.
//!
//! ```text
//!   ● send   ○ receive   ◷ timer fires   ▣ sync starts   ■ sync done   ✖ crash   ▲ restart
//! ```

use super::{MARGIN, layout::Layout, replicas::ReplicaMarks, shapes::draw_shape};
use crate::report::{
    prelude::*,
    svg::{Point, point},
    text::wrap_clipped,
};

const SHAPES: [(&[TraceKind], &str); 12] = [
    (&[TraceKind::Send, TraceKind::Reply, TraceKind::Invoke], "send"),
    (&[TraceKind::Deliver, TraceKind::End], "receive"),
    (&[TraceKind::Timer], "timer fires"),
    (&[TraceKind::Write, TraceKind::FileWrite], "write, no sync"),
    (&[TraceKind::Force, TraceKind::Sync], "sync starts"),
    (&[TraceKind::Durable, TraceKind::Synced], "sync done"),
    (&[TraceKind::Read], "file read"),
    (&[TraceKind::Step], "skipped or interrupted step"),
    (&[TraceKind::Crash], "crash"),
    (&[TraceKind::Boot], "restart"),
    (&[TraceKind::Pause, TraceKind::Resume], "pause or resume"),
    (&[TraceKind::Disturb, TraceKind::SyncFailed], "other fault"),
];
const LINE_HEIGHT: f64 = 17.0;
const CHAR_WIDTH: f64 = 6.4;

/// The positioned texts below the lifelines, some with a shape.
pub(super) struct Legend {
    items: Vec<(Option<TraceKind>, Point, String)>,
    pub(super) bottom: f64,
}

impl Legend {
    pub(super) fn of(layout: &Layout<'_>, has_doubt: bool, marks: &ReplicaMarks) -> Self {
        let kinds = || layout.rows.iter().map(|row| row.entry.kind);
        let shows = |wanted: &[TraceKind]| kinds().any(|kind| wanted.contains(&kind));
        let mut items = Vec::new();
        let mut x = MARGIN;
        let mut y = layout.bottom + 42.0;
        for (kinds, name) in SHAPES.into_iter().filter(|(kinds, _)| shows(kinds)) {
            let width = 34.0 + name.len() as f64 * CHAR_WIDTH;
            if layout.width < x + width {
                (x, y) = (MARGIN, y + LINE_HEIGHT + 3.0);
            }
            items.push((Some(kinds[0]), point(x + 19.0, y), name.to_owned()));
            x += width;
        }
        let sentences = [
            (true, "Time runs down, not to scale. Only the most closely related events are shown."),
            (
                shows(&[TraceKind::Invoke]),
                "A bar is a client operation (o1, o2, …), orange if it failed and dashed if its \
                 outcome is unknown.",
            ),
            (
                kinds().any(|kind| matches!(kind, TraceKind::Lose(_))),
                "Red dashed arrows are lost messages.",
            ),
            (
                has_doubt,
                "A node is in doubt from its yes vote on a transaction until it learns the decision.",
            ),
            (!marks.refills.is_empty(), "A shaded lifeline is a replica that is being refilled."),
            (!marks.purges.is_empty(), "A slashed circle is the purge of a tombstone."),
        ];
        let text: Vec<&str> = sentences.iter().filter(|it| it.0).map(|it| it.1).collect();
        y += 3.0;
        for line in
            wrap_clipped(&text.join(" "), ((layout.width - 2.0 * MARGIN) / CHAR_WIDTH) as usize)
        {
            y += LINE_HEIGHT;
            items.push((None, point(MARGIN, y), line));
        }
        Self { items, bottom: y + 12.0 }
    }

    pub(super) fn draw(&self, svg: &mut SvgWriter) {
        for (kind, at, text) in &self.items {
            if let Some(kind) = kind {
                draw_shape(svg, *kind, point(at.x - 12.0, at.y - 4.0));
            }
            svg.text("faint", *at, text);
        }
        svg.break_line();
    }
}
