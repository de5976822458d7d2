//! The space-time diagram: time runs down, nodes are columns, messages are arrows.
//!
//! ```text
//!   ✗ no_blocking violated: p1 in doubt about t1 for 5s        excerpt           the events
//!              c      p1                                       notes             their text
//!    0.05s     ●──────▶○    p1 ← c: Prepare(t1)                layout            rows and columns
//!              │       ▣    [1] p1 voted yes on t1             arrows, labels    messages
//!    0.06s     ✖       ▨    c: crashes                         shapes, legend    local events
//!              ╎  ~~~  ▨    5.0s, 340 events omitted           lifelines         states and faults
//! ```
//!
//! The picture is an excerpt that fits on a screen. Arrows carry only the message's name, and each
//! event's text is wrapped in a column on the right, because values do not fit between lifelines.
//! No information depends on colour alone. The SVG has no scripts or external fonts.
//!
//! Limits: only the first violation is drawn. Time is not to scale.

mod arrows;
mod excerpt;
mod labels;
mod layout;
mod legend;
mod lifelines;
mod notes;
mod replicas;
mod shapes;
mod style;

pub(super) use self::{arrows::message_name, excerpt::violation_excerpt};

use super::{
    event_format::is_global,
    story::Story,
    svg::{PathKind, point},
    text::{format_duration, plural, sanitize, wrap_clipped},
};
use crate::report::prelude::*;
use labels::LabelLayer;
use layout::{LANES_LEFT, Layout};
use legend::Legend;
use notes::{LINE_HEIGHT, Line, Notes, row_height};
use replicas::ReplicaMarks;

/// Selects the part of a run to draw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpaceTimeOptions {
    /// The room for events, in lines of text. Cited events and a story's faults are drawn even beyond it.
    pub rows_max: usize,
    /// An event to draw with its causes, in addition to those that the first violation cites.
    pub focus: Option<EventId>,
}

impl Default for SpaceTimeOptions {
    fn default() -> Self {
        Self { rows_max: 46, focus: None }
    }
}

/// Renders the space-time diagram of a recorded run as SVG.
pub fn space_time(run: &Run, options: SpaceTimeOptions) -> String {
    let formatter = EventFormatter::of(run);
    let notes = Notes::of(run, &formatter);
    let story = if run.entries.is_empty() { None } else { Story::of(run) };
    let mut layout = Layout::of(&notes, excerpt::select(&notes, story.as_ref(), options));
    let heading = heading(&notes, &layout);
    layout.move_down(heading.len() as f64 * HEADING_LINE_HEIGHT + 30.0);
    let spans = lifelines::spans(run, &layout);
    let marks = ReplicaMarks::of(run, &layout, &spans);
    let legend = Legend::of(&layout, !spans.in_doubt.is_empty(), &marks);
    let size = point(layout.width, legend.bottom);
    let title = format!("{} (seed {})", run.title, run.seed);
    let mut svg = SvgWriter::open(size, "space-time", &title, &description(run, &layout));
    let has_marks = !marks.refills.is_empty() || !marks.purges.is_empty();
    let sheets = [style::STYLE_SHEET, if has_marks { style::REPLICA_MARKS } else { "" }];
    svg.style(&super::theme::standalone(&sheets.concat()));
    svg.raw(style::HATCH_PATTERN);
    svg.rect("ground", point(0.0, 0.0), size, 0.0);
    for (nth, (class, text)) in heading.iter().enumerate() {
        svg.text(class, point(MARGIN, 26.0 + nth as f64 * HEADING_LINE_HEIGHT), text);
    }
    svg.break_line();
    let mut labels = LabelLayer::default();
    draw_rows(&mut svg, &notes, &layout);
    draw_gaps(&mut svg, &layout);
    draw_ending(&mut svg, &layout);
    marks.draw(&mut svg, &notes, &layout, &mut labels);
    lifelines::draw(&mut svg, &notes, &layout, &spans, &mut labels);
    for row in layout.rows.iter().filter(|row| !matches!(row.entry.kind, TraceKind::Lose(_))) {
        labels.reserve(point(layout.x(row.entry.who).unwrap_or(0.0), row.y));
    }
    arrows::draw_messages(&mut svg, &notes, &layout, &mut labels);
    shapes::draw_shapes(&mut svg, &notes, &layout);
    labels.draw(&mut svg);
    legend.draw(&mut svg);
    svg.close()
}

const MARGIN: f64 = 16.0;
const HEADING_LINE_HEIGHT: f64 = 20.0;

/// Returns the lines above the diagram: title, run address, omitted steps and verdict.
fn heading(notes: &Notes<'_>, layout: &Layout<'_>) -> Vec<Line> {
    let run = notes.run;
    let mut lines = Vec::new();
    let mut add = |class, text: &str, char_width: f64| {
        let columns = ((layout.width - 2.0 * MARGIN) / char_width) as usize;
        lines.extend(wrap_clipped(&sanitize(text), columns).into_iter().map(|line| (class, line)));
    };
    add("heading", &run.title, 9.6);
    let Run { name, seed, protocol, .. } = run;
    let total = plural(run.entries.len() as u64, "event");
    let shown = match layout.entries.len() {
        _ if run.entries.is_empty() => "no events were recorded".to_owned(),
        shown => format!("{shown} of {total} shown"),
    };
    add("faint", &format!("{name}@{seed} · {protocol} · {shown}"), 6.6);
    let omitted = run.entries.iter().filter(|entry| notes.is_omitted_step(entry));
    let omitted: Set<&str> = omitted.map(|entry| run.catalog.step(entry.label)).collect();
    for step in &omitted {
        add("fault", &format!("The protocol step {step} is omitted in this run."), 7.2);
    }
    if let Some((property, witness)) = notes.violation {
        let sentence = witness.sentence.lines().next().unwrap_or_default();
        add("caption", &format!("✗ {property} violated: {sentence}"), 8.2);
    } else if !run.judgements.is_empty() {
        add("note", &format!("No violation was found: {}.", verdicts(run)), 6.6);
    }
    let violated =
        run.results_by_prominence().filter(|result| matches!(result.verdict, Verdict::Violated(_)));
    let others: Vec<&str> = violated.skip(1).map(|result| result.property).collect();
    if !others.is_empty() {
        add("faint", &format!("Also violated: {}", others.join(", ")), 6.6);
    }
    lines
}

/// Lists each property with its verdict.
fn verdicts(run: &Run) -> String {
    let results = run.judgements.iter();
    let verdicts =
        results.map(|it| format!("{} {}", it.property, it.verdict.word().replace('_', " ")));
    verdicts.collect::<Vec<_>>().join(", ")
}

fn description(run: &Run, layout: &Layout<'_>) -> String {
    format!(
        "Space-time diagram of a run of {}, with {} of its {}. Time runs down, and each node or \
         client has a column. Verdicts: {}.",
        run.protocol,
        layout.entries.len(),
        plural(run.entries.len() as u64, "event"),
        if run.judgements.is_empty() { "none".to_owned() } else { verdicts(run) },
    )
}

/// Draws each row's time and text, and highlights the rows that the violation cites.
fn draw_rows(svg: &mut SvgWriter, notes: &Notes<'_>, layout: &Layout<'_>) {
    let ends = layout.rows.first().zip(layout.rows.last());
    let span = ends.map_or(0, |(first, last)| last.entry.at.as_nanos() - first.entry.at.as_nanos());
    let decimals = if span < 5_000_000 { 6 } else { 3 };
    let mut above = String::new();
    for row in layout.rows.iter().filter(|row| !row.lines.is_empty()) {
        if notes.is_cited(row.entry) {
            let size = point(layout.width - 16.0, row.lines.len() as f64 * LINE_HEIGHT + 3.0);
            svg.rect("cited", point(8.0, row.y - 9.0), size, 3.0);
        }
        let time = row.entry.at.as_seconds_text(decimals).to_string();
        if time != above {
            svg.text("time", point(LANES_LEFT - 6.0, row.y + 4.0), &time);
            above = time;
        }
        let left = match row.entry.kind {
            TraceKind::Lose(_) => layout.x(row.entry.peer),
            _ => layout.x(row.entry.who).filter(|_| !is_global(row.entry.kind)),
        };
        svg.line("leader", point(left.unwrap_or(LANES_LEFT), row.y), point(layout.right, row.y));
        for (nth, (class, text)) in row.lines.iter().enumerate() {
            let indent = if 0 < nth && row.lines[nth - 1].0 == *class { 18.0 } else { 6.0 };
            let at = point(layout.right + indent, row.y + 4.0 + nth as f64 * LINE_HEIGHT);
            svg.text(class, at, text);
        }
        svg.break_line();
    }
}

/// Draws the verdict below the last row, if no single event is the violation.
fn draw_ending(svg: &mut SvgWriter, layout: &Layout<'_>) {
    let top = layout.bottom - row_height(&layout.ending);
    for (nth, (class, text)) in layout.ending.iter().enumerate() {
        if nth == 0 {
            svg.line("bracket", point(LANES_LEFT, top + 4.0), point(layout.right, top + 4.0));
        }
        svg.text(class, point(layout.right + 6.0, top + 8.0 + nth as f64 * LINE_HEIGHT), text);
    }
}

fn draw_gaps(svg: &mut SvgWriter, layout: &Layout<'_>) {
    for gap in &layout.gaps {
        let corner = |nth: u32| {
            let up = if nth.is_multiple_of(2) { -2.5 } else { 2.5 };
            point(LANES_LEFT + f64::from(nth) * 8.0, gap.y + up)
        };
        let zigzag: Vec<_> = (0..=((layout.right - LANES_LEFT) / 8.0) as u32).map(corner).collect();
        svg.path("gap", &zigzag, PathKind::Open);
        let span = format_duration(gap.span);
        let text = match gap.omitted {
            0 => format!("{span} without events"),
            omitted => format!("{span}, {} omitted", plural(omitted, "event")),
        };
        svg.text("folded", point(layout.right + 6.0, gap.y + 4.0), &text);
        svg.break_line();
    }
}

#[cfg(test)]
mod tests;
