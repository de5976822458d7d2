//! Places the bars, events, numbers and labels of one lane.
//!
//! ```text
//!   line 0   ▐ inside ①▌  ▐▌ beside   ▐▌▐▌      first the numbers of bars, then the labels in bars,
//!   line 1        ② an event          └ below   then the other labels of bars, then the events
//! ```
//!
//! An event moves down with its label, so it needs no leader line that could cross another label.

use super::super::scene::{Item, Lane};
use crate::{
    base::order::Order as _,
    report::{
        labels::{self, Area, Space, block_width},
        picture::{BADGE_RADIUS, Badge, CLEARANCE, Colour, FONT_SIZE, LINE_HEIGHT, TimeScale},
        prelude::*,
        svg::{PathKind, Point, point},
    },
};

/// The classes of the line of the violation.
pub(super) const MARKER: &str = "curve thin dashed red";
/// The distance between the lines of a lane.
const PITCH: f64 = 21.0;
const BAR_HEIGHT: f64 = 18.0;
const LABEL_LINES_MAX: usize = 3;
/// An item with a number may use this many lines, which is more than a story has steps.
const NUMBERED_LINES_MAX: usize = 64;

/// Maps times to pixel columns. Times before `first` and after `last` lie on the edges.
pub(super) struct Axis {
    pub(super) scale: TimeScale,
    pub(super) first: Time,
    pub(super) last: Time,
    pub(super) left: f64,
    pub(super) right: f64,
    /// The distances of `first` and `last` from the edges.
    pub(super) inset: (f64, f64),
}

impl Axis {
    pub(super) fn x(&self, at: Time) -> f64 {
        let from = self.left + self.inset.0;
        let to = self.right - self.inset.1;
        match at {
            _ if at < self.first => self.left,
            _ if self.last < at => self.right,
            _ => from + self.scale.position(at) * (to - from),
        }
    }

    /// Returns the first and last pixel column of an item.
    pub(super) fn extent(&self, item: &Item) -> (f64, f64) {
        let from = self.x(item.since);
        (from, item.until.map_or(from, |until| self.x(until).max(from + 3.0)))
    }
}

struct Label {
    class: &'static str,
    colour: Colour,
    /// The anchor of the first line, at its middle.
    at: Point,
    lines: Vec<String>,
}

/// The contents of a lane, with heights relative to its top.
pub(super) struct LaneLayout<'a> {
    axis: &'a Axis,
    space: Space,
    lines_max: usize,
    bars: Vec<&'a Item>,
    dots: Vec<(Point, Colour)>,
    badges: Vec<(Point, Badge)>,
    labels: Vec<Label>,
    /// The lower ends of the lines from bars to their labels.
    leaders: Vec<Point>,
    pub(super) height: f64,
    /// The number of labels without room.
    pub(super) left_out: usize,
}

fn block_height(lines: &[String]) -> f64 {
    PITCH + LINE_HEIGHT * (lines.len() - 1) as f64
}

impl<'a> LaneLayout<'a> {
    /// Labels without a number use at most `lines_max` lines.
    pub(super) fn of(lane: &'a Lane, axis: &'a Axis, lines_max: usize) -> Self {
        let mut items: Vec<&Item> = lane.items.iter().collect();
        items.order_by_key(|item| (item.until.is_none(), item.since));
        items.dedup_by(|next, kept| {
            let is_hidden = axis.extent(next).1 - axis.extent(kept).1 < 1.0;
            let is_plain = next.until.is_some() || next.label.is_empty();
            let is_alike = (next.style, next.until.is_some()) == (kept.style, kept.until.is_some());
            is_hidden && is_plain && is_alike && next.badges.is_empty()
        });
        let (bars, events) = items.split_at(items.partition_point(|item| item.until.is_some()));
        let mut layout = Self {
            axis,
            space: Space::between(axis.left - BADGE_RADIUS, axis.right + BADGE_RADIUS),
            lines_max,
            bars: bars.to_vec(),
            dots: Vec::new(),
            badges: Vec::new(),
            labels: Vec::new(),
            leaders: Vec::new(),
            height: PITCH,
            left_out: 0,
        };
        let is_dot = |item: &Item| item.label.is_empty() && item.badges.is_empty();
        bars.iter().for_each(|bar| layout.number_bar(bar));
        for dot in events.iter().filter(|event| is_dot(event)) {
            let x = axis.x(dot.since);
            layout.space.reserve(Area::new(x - 4.0, 0.0, 8.0, PITCH));
            layout.dots.push((point(x, PITCH / 2.0), dot.style.1));
        }
        let mut outside = bars.to_vec();
        outside.retain(|bar| !bar.label.is_empty() && !layout.label_inside(bar));
        for (from, to) in bars.iter().map(|bar| axis.extent(bar)) {
            layout.space.reserve(Area::new(from, 0.0, to - from, PITCH));
        }
        // From right to left, so that a leader passes to the left of the labels above its own.
        outside.iter().rev().for_each(|bar| layout.label_outside(bar));
        events.iter().filter(|event| !is_dot(event)).for_each(|event| layout.place_event(event));
        layout
    }

    /// Claims one of the candidates on the first line that has room for it.
    fn claim(&mut self, item: &Item, first_line: &[Area], later_lines: &[Area]) -> Option<Area> {
        let lines_max = if item.badges.is_empty() { self.lines_max } else { NUMBERED_LINES_MAX };
        let mut candidates = first_line.to_vec();
        for top in (1..lines_max).map(|line| PITCH * line as f64) {
            candidates.extend(later_lines.iter().map(|area| Area { top, ..*area }));
        }
        let area = self.space.claim(&candidates);
        self.height = area.map_or(self.height, |area| self.height.max(area.bottom()));
        self.left_out += usize::from(area.is_none());
        area
    }

    fn number_bar(&mut self, bar: &Item) {
        const SIZE: f64 = 2.0 * BADGE_RADIUS + 1.0;
        for badge in &bar.badges {
            if self.badges.iter().any(|(_, placed)| placed.number == badge.number) {
                continue;
            }
            let left = self.axis.x(badge.at) - SIZE / 2.0;
            let candidates = [0.0, 1.0, -1.0, 2.0, -2.0].map(|shift| {
                self.space.moved_inside(Area::new(left + shift * (SIZE + 0.1), 0.0, SIZE, PITCH))
            });
            if let Some(area) = self.claim(bar, &candidates, &candidates[..1]) {
                let centre = point(area.left + SIZE / 2.0, area.top + PITCH / 2.0);
                self.badges.push((centre, *badge));
            }
        }
    }

    fn add_label(&mut self, item: &Item, class: &'static str, at: Point, lines: Vec<String>) {
        let colour = match item.style.1 {
            Colour::Red => Colour::Red,
            _ if item.badges.is_empty() && item.until.is_none() => Colour::Grey,
            _ => Colour::Ink,
        };
        self.labels.push(Label { class, colour, at: point(at.x, at.y + PITCH / 2.0), lines });
    }

    /// Returns whether the label has room in its bar, at the start or after a number.
    fn label_inside(&mut self, bar: &Item) -> bool {
        let (from, to) = self.axis.extent(bar);
        let lines = labels::fit_lines(&bar.label, FONT_SIZE, f64::MAX, 1);
        let width = block_width(&lines, FONT_SIZE);
        let after_badges = self.badges.iter().map(|(centre, _)| centre.x + CLEARANCE);
        let starts = [from + 5.0].into_iter().chain(after_badges);
        let inside = starts.filter(|left| from < *left && left + width + 3.0 <= to);
        let candidates: Vec<Area> = inside.map(|left| Area::new(left, 0.0, width, PITCH)).collect();
        let Some(area) = self.space.claim(&candidates) else { return false };
        self.add_label(bar, "tinted", point(area.left, 0.0), lines);
        true
    }

    fn label_outside(&mut self, bar: &Item) {
        let (from, to) = self.axis.extent(bar);
        let room = self.axis.right - self.axis.left - 8.0;
        let lines = labels::fit_lines(&bar.label, FONT_SIZE, room, LABEL_LINES_MAX);
        // The area includes a gap on both sides.
        let width = block_width(&lines, FONT_SIZE) + 12.0;
        let at = |left| Area::new(left, 0.0, width, block_height(&lines));
        let mut beside = vec![at(to + 0.1), at(to + BADGE_RADIUS + 0.6)];
        if self.bars.len() == 1 {
            beside.extend([at(from - width - 0.1), at(from - width - BADGE_RADIUS - 0.6)]);
        }
        let below = self.space.moved_inside(at(from));
        let Some(area) = self.claim(bar, &beside, &[below]) else { return };
        if 0.0 < area.top {
            // A label that the edge has moved lies under its bar, so its leader ends above it.
            let end = area.top + if area.left < from - 1.0 { 3.0 } else { PITCH / 2.0 };
            self.leaders.push(point(from + 1.0, end));
            self.space.reserve(Area::new(from, PITCH, 2.0, area.top - PITCH));
        }
        self.add_label(bar, "tinted halo", point(area.left + 5.0, area.top), lines);
    }

    /// Places an event with its label to the right, or else to the left if there is more room.
    fn place_event(&mut self, event: &Item) {
        const STEP: f64 = 2.0 * BADGE_RADIUS + 1.0;
        let mut badges = event.badges.clone();
        badges.retain(|badge| self.badges.iter().all(|(_, placed)| placed.number != badge.number));
        let radius = if badges.is_empty() { 4.0 } else { BADGE_RADIUS };
        let marks = 2.0 * radius + STEP * badges.len().saturating_sub(1) as f64;
        let start = self
            .space
            .moved_inside(Area::new(self.axis.x(event.since) - radius, 0.0, marks, 0.0))
            .left;
        let before = start - self.axis.left;
        let after = self.axis.right - start - marks;
        let is_after =
            labels::text_width(&event.label, FONT_SIZE) + 10.0 <= after || before <= after;
        let room = if is_after { after } else { before } - 10.0;
        let lines = labels::fit_lines(&event.label, FONT_SIZE, room, LABEL_LINES_MAX);
        let width = block_width(&lines, FONT_SIZE) + 10.0;
        let left = if is_after { start } else { start - width };
        let candidate = [Area::new(left, 0.0, marks + width, block_height(&lines))];
        let first_line: &[Area] = if self.bars.is_empty() { &candidate } else { &[] };
        let Some(Area { top, .. }) = self.claim(event, first_line, &candidate) else { return };
        let centre = |nth: usize| point(start + radius + STEP * nth as f64, top + PITCH / 2.0);
        if badges.is_empty() {
            self.dots.push((centre(0), event.style.1));
        }
        let placed = badges.into_iter().enumerate();
        self.badges.extend(placed.map(|(nth, badge)| (centre(nth), badge)));
        match is_after {
            true => self.add_label(event, "tinted halo", point(start + marks + 5.0, top), lines),
            false => self.add_label(event, "tinted halo before", point(start - 5.0, top), lines),
        }
    }

    /// Draws the line of the violation where it crosses no bar or label.
    pub(super) fn draw_marker(&self, svg: &mut SvgWriter, x: f64, top: f64) {
        for y in (0..(self.height / PITCH) as u32).map(|line| PITCH * f64::from(line)) {
            if self.space.is_free(Area::new(x - 1.0, y, 2.0, PITCH)) {
                svg.line(MARKER, point(x, top + y), point(x, top + y + PITCH));
            }
        }
    }

    pub(super) fn draw(&self, svg: &mut SvgWriter, top: f64) {
        let shifted = |at: &Point| point(at.x, top + at.y);
        let upper = top + (PITCH - BAR_HEIGHT) / 2.0;
        let middle = top + PITCH / 2.0;
        for bar in &self.bars {
            let (from, to) = self.axis.extent(bar);
            let colour = bar.style.1;
            svg.rect(&colour.on("mark"), point(from, upper), point(to - from, BAR_HEIGHT), 2.0);
            // An arrowhead marks a bar that continues beyond the picture.
            if Some(self.axis.last) < bar.until {
                let head =
                    [point(to, middle - 5.0), point(to + 5.0, middle), point(to, middle + 5.0)];
                svg.path(&colour.on("solid"), &head, PathKind::Closed);
            }
        }
        for end in &self.leaders {
            svg.line("rule", point(end.x, upper + BAR_HEIGHT), shifted(end));
        }
        for (centre, colour) in &self.dots {
            svg.circle(&colour.on("solid"), shifted(centre), 4.0);
        }
        for Label { class, colour, at, lines } in &self.labels {
            svg.lines(&colour.on(class), point(at.x, top + at.y + 4.0), LINE_HEIGHT, lines);
        }
        for (centre, badge) in &self.badges {
            badge.draw(svg, shifted(centre), Colour::Blue);
        }
        svg.break_line();
    }
}
