//! Lays out and draws a waterfall as SVG.
//!
//! ```text
//!   wide     shop1       ▐████▌ label        a label goes into its bar, or to the side with more room
//!   narrow   shop1: label
//!                 ▐████▌
//! ```
//!
//! Each row has one label, so labels cannot overlap.

use super::{Mark, Row, RowKind, Waterfall};
use crate::report::{
    labels::{self, text_width},
    picture::{
        BADGE_RADIUS, Badge, CLEARANCE, Colour, FONT_SIZE, LINE_HEIGHT, MARGIN, Picture, TimeScale,
        Width,
    },
    prelude::*,
    story::Story,
    svg::point,
    text::plural,
};

const ROW_HEIGHT: f64 = 23.0;
const GROUP_GAP: f64 = 8.0;
const PLACE_WIDTH_MAX: f64 = 170.0;
const LABEL_LINES_MAX: usize = 3;

/// A row's label with its position.
struct Label {
    lines: Vec<String>,
    x: f64,
    /// Whether the lines end at `x`.
    is_before: bool,
}

struct Layout<'a> {
    waterfall: &'a Waterfall,
    scale: TimeScale,
    form: Width,
    width: f64,
    /// The ends of the time axis.
    left: f64,
    right: f64,
}

impl Waterfall {
    /// Renders the wide and the narrow waterfall for a page that has their style sheet.
    pub(in crate::report) fn inline(&self) -> [String; 2] {
        Picture::inline("Waterfall", &self.description(), &|picture| {
            Layout::of(self, picture).draw(picture);
        })
    }

    pub(super) fn document(&self, title: &str, story: &Story) -> String {
        let mut picture = Picture::new(Width::Wide);
        picture.heading(title);
        picture
            .paragraph(&format!("{} violated: {}", story.property, story.violation), Colour::Red);
        Layout::of(self, &picture).draw(&mut picture);
        for (number, step) in (1..).zip(&story.steps) {
            let colour = story.colour_of(step);
            picture.listed_step(Badge::of(number, step), colour, &step.text);
        }
        picture.document(title, &self.description(), "")
    }

    fn description(&self) -> String {
        let rows = self.rows().map(|row| format!("{} {}", row.place, row.label()));
        rows.collect::<Vec<_>>().join("; ")
    }
}

impl<'a> Layout<'a> {
    fn of(waterfall: &'a Waterfall, &Picture { form, width, .. }: &Picture) -> Self {
        let mut instants = Vec::new();
        for row in waterfall.rows() {
            for mark in row.marks.first().into_iter().chain(row.marks.last()) {
                instants.extend([mark.since].into_iter().chain(mark.until));
            }
            instants.extend(row.badges.iter().map(|badge| badge.at));
        }
        let places = waterfall.rows().map(|row| text_width(&row.place, FONT_SIZE));
        let places = 4.0 * MARGIN + places.fold(36.0, f64::max).min(PLACE_WIDTH_MAX);
        let (left, right) = match form {
            Width::Wide => (places, 640.0),
            Width::Narrow => (28.0, 352.0),
        };
        Self { waterfall, scale: TimeScale::of(instants), form, width, left, right }
    }

    fn x(&self, at: Time) -> f64 {
        self.left + self.scale.position(at) * (self.right - self.left)
    }

    /// Returns the first and last pixel column of a mark.
    fn extent(&self, mark: &Mark) -> (f64, f64) {
        let from = self.x(mark.since);
        (from, mark.until.map_or(from, |until| self.x(until).max(from + 3.0)))
    }

    /// Returns the centres of a row's badges, which move apart where they would overlap.
    fn badges<'b>(&self, row: &'b Row) -> Vec<(f64, &'b Badge)> {
        let mut free = 0.0_f64;
        let place = |badge: &'b Badge| {
            let x = self.x(badge.at).max(free);
            free = x + 2.0 * BADGE_RADIUS;
            (x, badge)
        };
        let mut badges: Vec<_> = row.badges.iter().map(place).collect();
        let mut limit = self.width - CLEARANCE;
        for (x, _) in badges.iter_mut().rev() {
            *x = x.min(limit);
            limit = *x - 2.0 * BADGE_RADIUS;
        }
        badges
    }

    fn label(&self, row: &Row) -> Label {
        let mut text = row.label();
        let badges = self.badges(row);
        let ends = row.marks.iter().map(|mark| self.extent(mark).1);
        let from = self.x(row.marks[0].since);
        let to = ends.chain(badges.iter().map(|badge| badge.0)).fold(from, f64::max);
        let before = from - self.left;
        let after = self.width - MARGIN - to - CLEARANCE;
        let needed = text_width(&text, FONT_SIZE);
        // Inside a bar, a label begins after the last badge or failed attempt that is not at its end.
        let failures = row.marks[0].failures.iter().map(|at| self.x(*at));
        let obstacles = badges.iter().map(|badge| badge.0).chain(failures);
        let free = obstacles.filter(|x| *x < to).fold(from, f64::max);
        let inside = if row.marks.len() == 1 { to - free - 2.0 * CLEARANCE } else { 0.0 };
        let (x, room, is_before) = if self.form == Width::Narrow {
            // The text of any other row names its actor.
            if !row.told.is_empty() {
                text = format!("{}: {text}", row.place);
            }
            (MARGIN + 2.0, self.width - 2.0 * MARGIN, false)
        } else if needed <= inside || before.max(after) < inside {
            (free + CLEARANCE, inside, false)
        } else if needed <= after || before <= after {
            (to + CLEARANCE, after, false)
        } else {
            (from - CLEARANCE, before, true)
        };
        Label { lines: labels::fit_lines(&text, FONT_SIZE, room, LABEL_LINES_MAX), x, is_before }
    }

    fn row_height(&self, row: &Row) -> f64 {
        let lines = self.label(row).lines.len() - usize::from(self.form == Width::Wide);
        ROW_HEIGHT + LINE_HEIGHT * lines as f64
    }

    fn draw(&self, picture: &mut Picture) {
        let rows: f64 = self.waterfall.rows().map(|row| self.row_height(row)).sum();
        let ticks: Vec<_> = self.scale.instants().into_iter().map(|at| (self.x(at), at)).collect();
        picture.time_axis(&ticks, rows + GROUP_GAP * self.waterfall.groups.len() as f64);
        let Picture { svg, y, .. } = picture;
        for group in &self.waterfall.groups {
            svg.group(&self.waterfall.group_colour(group).on("group"), "");
            svg.line("rule", point(0.0, *y), point(self.width, *y));
            let first = *y;
            *y += GROUP_GAP / 2.0;
            for row in &group.rows {
                self.draw_row(svg, row, *y);
                *y += self.row_height(row);
            }
            *y += GROUP_GAP / 2.0;
            if group.owner.is_some() {
                svg.rect("spine", point(0.0, first), point(3.0, *y - first), 0.0);
            }
            svg.end_group();
        }
        let note = match self.waterfall.left_out {
            0 => String::new(),
            count => format!(" {} left out.", plural(count as u64, "row")),
        };
        picture.footnote(&format!("Time is not to scale.{note}"));
    }

    fn draw_row(&self, svg: &mut SvgWriter, row: &Row, top: f64) {
        let label = self.label(row);
        let height = self.row_height(row);
        let class = match row.kind {
            RowKind::Event => "row instant",
            RowKind::Handler => "row handler",
            RowKind::Action => "row action",
            RowKind::Client => "row client",
            RowKind::Fault => "row fault",
            RowKind::Missing => "row missing",
        };
        let failed = if row.is_failure { " failed" } else { "" };
        let class =
            format!("{class}{failed}{}", if row.badges.is_empty() { "" } else { " in-story" });
        let title = format!("{} {}", row.marks[0].since.as_seconds_text(6), row.label());
        svg.event_group(&class, &title, row.marks[0].event);
        svg.rect("backdrop", point(0.0, top), point(self.width, height), 0.0);
        let (bar_top, bar_height) = match self.form {
            Width::Wide => (top + 3.0, height - 6.0),
            Width::Narrow => (top + height - 15.0, 10.0),
        };
        let middle = bar_top + bar_height / 2.0;
        self.shade_faults(svg, row, top, height);
        let mut extents: Vec<(f64, f64)> = row.marks.iter().map(|it| self.extent(it)).collect();
        extents.dedup_by(|next, kept| next.1 - kept.1 < 3.0);
        for (from, to) in extents {
            if from < to {
                svg.rect("mark", point(from, bar_top), point(to - from, bar_height), 2.0);
            } else {
                svg.circle("mark dot", point(from, middle), 4.0);
            }
        }
        let failures = row.marks.iter().flat_map(|mark| &mark.failures);
        let mut failures: Vec<f64> = failures.map(|at| self.x(*at)).collect();
        failures.dedup_by(|next, kept| *next - *kept < 3.0);
        for x in failures {
            svg.line("attempt", point(x, bar_top), point(x, bar_top + bar_height));
        }
        if self.form == Width::Wide {
            let place = labels::shorten(&row.place, FONT_SIZE, PLACE_WIDTH_MAX);
            svg.text("place", point(MARGIN + 2.0, middle + 4.0), &place);
        }
        let class = if label.is_before { "label before" } else { "label" };
        let first = top + if self.form == Width::Wide { 15.5 } else { 13.0 };
        svg.lines(class, point(label.x, first), LINE_HEIGHT, &label.lines);
        for (x, badge) in self.badges(row) {
            badge.draw(svg, point(x, middle), self.waterfall.badge_colour(badge));
        }
        svg.end_group();
    }

    /// Shades the periods in which a fault affects the row's node.
    fn shade_faults(&self, svg: &mut SvgWriter, row: &Row, top: f64, height: f64) {
        if row.node.is_none() || row.kind == RowKind::Fault {
            return;
        }
        let faults = self.waterfall.rows().filter(|it| it.kind == RowKind::Fault);
        for mark in faults.filter(|it| it.node == row.node).flat_map(|it| &it.marks) {
            let (from, to) = self.extent(mark);
            svg.rect("shade", point(from, top), point(to - from, height), 0.0);
        }
    }
}
