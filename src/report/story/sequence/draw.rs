//! Draws a sequence diagram, one row below the other.
//!
//! ```text
//!   headers ──▶ rows: badge · time · arrows or notes ──▶ lifelines and periods ──▶ the violation
//! ```

use super::{
    super::step::{ArrowStyle, Shape},
    Lane, Partition, Row, Sequence,
    flights::FarEnd,
};
use crate::report::{
    causality::faults::node_at,
    labels::{block_width, fit_lines, shorten, text_width},
    picture::{BADGE_RADIUS, FONT_SIZE, LINE_HEIGHT, MARGIN, Picture, Width},
    prelude::*,
    svg::{PathKind, Point, point},
};

/// The space inside a note, and that between rows.
const PADDING: f64 = 3.0;
const GAP: f64 = 6.0;
/// The distance between the arrows of one row.
const ARROW_PITCH: f64 = 9.0;
/// A label may be this wide, even if its arrow is shorter.
const LABEL_WIDTH: f64 = 560.0;
const LABEL_LINES_MAX: usize = 12;
/// Narrower notes are drawn below each other.
const NOTE_WIDTH_MIN: f64 = 90.0;
/// A note may be this wide, even if it is then off centre or covers other lanes.
const NOTE_WIDTH: f64 = 270.0;
/// How much wider bold text is.
const BOLD: f64 = 1.12;
const BAR_WIDTH: f64 = 6.0;
/// Half the width of an arrow's head, and of the cross of a lost message.
const HEAD: f64 = 4.0;

/// The rows under construction.
struct Canvas<'a> {
    svg: SvgWriter,
    lanes: &'a [Lane],
    /// The horizontal extent of the lanes.
    left: f64,
    right: f64,
    /// The bottom of what has been drawn.
    y: f64,
    /// The position of the partition that divides the current row.
    wall: Option<f64>,
    /// The arrows that span several rows. They are drawn last, when all rows have their place.
    flights: Vec<Flight>,
}

/// An arrow from the row that sent its message to the row in which it arrived.
struct Flight {
    /// The index of its own row, and that of its mark within the row.
    mark: (usize, usize),
    far_end: FarEnd,
    from: Point,
    to: Point,
    style: ArrowStyle,
}

impl Sequence<'_> {
    pub(super) fn draw(&self, picture: &mut Picture) {
        let has_times = picture.form == Width::Wide;
        let mut canvas = Canvas {
            svg: SvgWriter::fragment(),
            lanes: &self.lanes,
            left: MARGIN + 2.0 * BADGE_RADIUS + if has_times { 62.0 } else { GAP },
            right: picture.width - MARGIN,
            y: picture.y,
            wall: None,
            flights: self.flights(),
        };
        let tops = canvas.headers(self.run);

        let mut bottoms = Vec::new();
        for (index, row) in self.rows.iter().enumerate() {
            let mut partitions = self.partitions.iter().filter(|it| it.rows.contains(&index));
            canvas.wall = partitions.find_map(|partition| canvas.wall_of(partition));
            let is_early = self.rows.get(index + 1).is_some_and(|next| next.at < row.at);
            canvas.place_far_ends(index);
            canvas.row(index, row, has_times && (row.badge.is_some() || !is_early));
            bottoms.push(canvas.y);
        }
        canvas.place_far_ends(self.rows.len());
        canvas.y += 2.0 * GAP;

        for (lane, top) in self.lanes.iter().zip(tops) {
            picture.svg.line("rule", point(canvas.x(*lane), top), point(canvas.x(*lane), canvas.y));
        }
        self.draw_bars(&mut picture.svg, &canvas, &bottoms);
        self.draw_partitions(&mut picture.svg, &mut canvas, &bottoms);
        self.draw_flights(&mut picture.svg, &mut canvas);
        self.draw_violation(&mut canvas);

        picture.svg.embed(&canvas.svg);
        picture.y = canvas.y;
        picture.footnote(&self.legend());
    }

    /// Returns the arrows that are not level, without their positions.
    fn flights(&self) -> Vec<Flight> {
        let mut flights = Vec::new();
        for (row_index, row) in self.rows.iter().enumerate() {
            for (index, mark) in row.marks.iter().enumerate() {
                let Shape::Arrow { style, .. } = mark.shape else { continue };
                if let Some(far_end) = FarEnd::of(self.run, &self.rows, row_index, mark) {
                    let [from, to] = [point(0.0, 0.0); 2];
                    flights.push(Flight { mark: (row_index, index), far_end, from, to, style });
                }
            }
        }
        flights
    }

    /// Draws each such arrow behind the rows, and faintly over them, so that a note hides none of it.
    fn draw_flights(&self, behind: &mut SvgWriter, canvas: &mut Canvas<'_>) {
        for &Flight { mark: (row, _), from, to, style, .. } in &canvas.flights {
            let colour = self.rows[row].colour;
            let class = if style == ArrowStyle::Response { "arrow dashed" } else { "arrow" };
            behind.line(&colour.on(&format!("flight {class}")), from, to);

            canvas.svg.group(&colour.on("ends"), "");
            canvas.svg.line("arrow faint", from, to);
            canvas.svg.circle("solid", from, 3.0);
            draw_tip(&mut canvas.svg, from, to, style);
            canvas.svg.end_group();
        }
    }

    /// Draws a bar on the lifeline of a node while it is down, and of a client while it waits.
    fn draw_bars(&self, behind: &mut SvgWriter, canvas: &Canvas<'_>, bottoms: &[f64]) {
        for (index, row) in self.rows.iter().enumerate().filter(|(_, row)| row.badge.is_some()) {
            let is_ending = |index: &usize| {
                let later = &self.rows[*index];
                later.is_ending && std::ptr::eq(later.step, row.step)
                    || row.step.ending.iter().any(|mark| later.tells(mark))
            };
            let ending = (index + 1..self.rows.len()).find(is_ending);
            let is_call = |from| ending.is_some() && node_at(self.run, from).is_none();
            let (lane, class) = match row.marks[0].shape {
                Shape::Outage(lane) => (lane, "mark dashed"),
                Shape::Arrow { from, .. } if is_call(from) => (from, "mark"),
                _ => continue,
            };
            let corner = point(canvas.x(lane) - BAR_WIDTH / 2.0, bottoms[index] - ARROW_PITCH);
            let height = ending.map_or(canvas.y, |ending| bottoms[ending]) - corner.y;
            behind.rect(&row.colour.on(class), corner, point(BAR_WIDTH, height), 0.0);
        }
    }

    /// The shade lies over the rows, because their labels hide what is behind them.
    fn draw_partitions(&self, behind: &mut SvgWriter, canvas: &mut Canvas<'_>, bottoms: &[f64]) {
        for partition in &self.partitions {
            let top = bottoms[partition.rows.start];
            let bottom = bottoms[partition.rows.end - 1] + GAP / 2.0;
            let size = point(canvas.right - canvas.left, bottom - top);
            canvas.svg.rect("veil", point(canvas.left, top), size, 0.0);
            if let Some(x) = canvas.wall_of(partition) {
                behind.line("wall", point(x, top), point(x, bottom));
            }
        }
    }

    fn draw_violation(&self, canvas: &mut Canvas<'_>) {
        let text = match (self.story.name, self.story.violation.as_str()) {
            ("", _) => return,
            (property, "") => format!("✗ {property} violated"),
            (property, sentence) => format!("✗ {property} violated: {sentence}"),
        };
        canvas.svg.group("result red", "");
        canvas.band(&text, "mark");
        canvas.svg.end_group();
    }

    fn legend(&self) -> String {
        let mut text = "Time runs down, not to scale.".to_owned();
        if self.rows.iter().any(|row| row.step.kind == StepKind::Evidence) {
            text += " A red ring marks evidence.";
        }
        if self.rows.iter().any(|row| matches!(row.marks[0].shape, Shape::Sync(_))) {
            text += " ■ marks a change that was synced to disk.";
        }
        if !self.flights().is_empty() {
            text += " A slanted arrow leads from the sending of a message to its arrival.";
        }
        if !self.partitions.is_empty() {
            text += " A partition is shaded while it lasts.";
        }
        text
    }
}

impl Canvas<'_> {
    fn pitch(&self) -> f64 {
        (self.right - self.left) / self.lanes.len() as f64
    }

    fn x(&self, lane: impl Into<Lane>) -> f64 {
        let lane = lane.into();
        let index = self.lanes.iter().position(|it| *it == lane).expect("each mark has its lanes");
        self.left + self.pitch() * (index as f64 + 0.5)
    }

    fn wall_of(&self, partition: &Partition) -> Option<f64> {
        Some(self.left + self.pitch() * partition.wall(self.lanes)? as f64)
    }

    /// Returns the left edge of a block around a centre, moved inside the picture.
    fn inside(&self, centre: f64, width: f64) -> f64 {
        (centre - width / 2.0).min(self.right - width).max(self.left)
    }

    /// Draws each name in the first line that has room for it, and returns the top of each lifeline.
    fn headers(&mut self, run: &Run) -> Vec<f64> {
        let height = LINE_HEIGHT + 2.0 * PADDING;
        let mut ends = Vec::<f64>::new();
        let mut tops = Vec::new();
        self.y += MARGIN;
        self.svg.group("lanes", "");
        for &lane in self.lanes {
            let name = shorten(&lane.name(run), FONT_SIZE, 160.0);
            let width = BOLD * text_width(&name, FONT_SIZE) + 3.0 * PADDING;
            let left = self.inside(self.x(lane), width);
            let line = ends.iter().position(|end| *end < left).unwrap_or(ends.len());
            ends.resize(ends.len().max(line + 1), 0.0);
            ends[line] = left + width;

            let top = self.y + (height + 2.0) * line as f64;
            self.frame(left, top, point(width, height), "outline thin ink");
            self.svg.text("middle strong", point(left + width / 2.0, top + PADDING + 11.5), &name);
            tops.push(top + height);
        }
        self.y += (height + 2.0) * ends.len() as f64;
        self.svg.end_group();
        tops
    }

    /// Makes room above the row with this index for the arrows that start or end there.
    fn place_far_ends(&mut self, row: usize) {
        for flight in self.flights.iter_mut().filter(|it| it.far_end.row_below() == row) {
            self.y += ARROW_PITCH;
            match flight.far_end {
                FarEnd::Send(_) => flight.from.y = self.y,
                FarEnd::Arrival(_) => flight.to.y = self.y,
            }
        }
    }

    fn row(&mut self, index: usize, row: &Row<'_>, has_time: bool) {
        self.y += GAP;
        let top = self.y;
        let first = &row.marks[0];
        self.svg.event_group(&row.colour.on("row"), "", row.step.event);
        match first.shape {
            Shape::Arrow { .. } => self.arrows(index, row),
            Shape::Band => self.band(&first.label, "mark pale dashed"),
            Shape::Note(_) | Shape::Sync(_) | Shape::Outage(_) => self.notes(row),
        }

        let size = point(self.right + MARGIN, self.y - top + GAP);
        self.svg.rect("highlight", point(0.0, top - GAP / 2.0), size, 0.0);

        let middle = top.midpoint(self.y);
        if let Some(badge) = row.badge {
            badge.draw(&mut self.svg, point(MARGIN + BADGE_RADIUS, middle), row.colour);
        }
        let is_timed = row.badge.is_some() || row.is_ending;
        if has_time && is_timed {
            let time = row.at.as_seconds_text(3).to_string();
            self.svg.text("footnote before", point(self.left - GAP, middle + 4.0), &time);
        }
        self.svg.end_group();
    }

    fn arrows(&mut self, index: usize, row: &Row<'_>) {
        // An arrow that comes from above would run through a label above its head.
        let comes_from_above =
            |it: &Flight| it.mark.0 == index && matches!(it.far_end, FarEnd::Send(_));
        let is_label_below = self.flights.iter().any(comes_from_above);
        if !is_label_below {
            self.arrow_label(index, row);
        }
        for (nth, mark) in row.marks.iter().enumerate() {
            let Shape::Arrow { from, to, style } = mark.shape else { continue };
            let (from, to) = (self.x(from), self.x(to));
            let tip = self.tip(from, to, style);
            match self.flights.iter_mut().find(|flight| flight.mark == (index, nth)) {
                Some(flight) => {
                    (flight.from.x, flight.to.x) = (from, tip);
                    match flight.far_end {
                        FarEnd::Send(_) => flight.to.y = self.y + HEAD,
                        FarEnd::Arrival(_) => flight.from.y = self.y + HEAD,
                    }
                }
                None => self.level_arrow(from, to, style),
            }
            self.y += ARROW_PITCH;
        }
        if is_label_below {
            self.arrow_label(index, row);
        }
    }

    fn arrow_label(&mut self, index: usize, row: &Row<'_>) {
        let ends = || row.marks.iter().flat_map(|mark| mark.shape.lanes()).map(|lane| self.x(lane));
        let left = ends().fold(f64::MAX, f64::min);
        let right = ends().fold(f64::MIN, f64::max);
        let lines = self.wrap(&row.marks[0].label, (right - left).max(LABEL_WIDTH));
        let width = block_width(&lines, FONT_SIZE);
        let height = LINE_HEIGHT * lines.len() as f64;

        // A label that is longer than its arrow begins at the sender, so the sender's lane stays clear.
        let sender = self.x(row.marks[0].shape.lanes()[0]);
        let direction = if sender <= left { 1.0 } else { -1.0 };
        let overhang = (width + 2.0 * GAP - (right - left)) / 2.0;
        // That of a slanted arrow stands at the end which is in its row.
        let flight = self.flights.iter().find(|flight| flight.mark == (index, 0));
        let shift = match flight.map(|flight| flight.far_end) {
            None => overhang.max(0.0),
            Some(FarEnd::Arrival(_)) => overhang,
            Some(FarEnd::Send(_)) => -overhang.min(0.0),
        };
        let centre = left.midpoint(right) + direction * shift;
        let corner = point(self.inside(centre, width), self.y);
        self.svg.rect("ground", corner, point(width, height), 0.0);
        self.svg.lines("middle", point(corner.x + width / 2.0, self.y + 11.5), LINE_HEIGHT, &lines);
        self.y += height;
    }

    /// Returns where an arrow ends. A lost message stops at a partition, or short of its receiver.
    fn tip(&self, from: f64, to: f64, style: ArrowStyle) -> f64 {
        let direction = if from < to { 1.0 } else { -1.0 };
        let wall = self.wall.filter(|wall| (from < *wall) != (to < *wall));
        match style {
            ArrowStyle::Lost => wall.unwrap_or(to - direction * self.pitch() / 5.0),
            ArrowStyle::Message | ArrowStyle::Response => to,
        }
    }

    fn level_arrow(&mut self, from: f64, to: f64, style: ArrowStyle) {
        const LOOP_WIDTH: f64 = 16.0;
        let mut points = vec![point(from, self.y + HEAD)];
        if (from - to).abs() < 1.0 {
            points.push(point(from + LOOP_WIDTH, self.y + HEAD));
            self.y += ARROW_PITCH;
            points.push(point(from + LOOP_WIDTH, self.y + HEAD));
        }

        let last = points[points.len() - 1];
        let tip = point(self.tip(from, to, style), last.y);
        points.push(tip);
        let class = if style == ArrowStyle::Response { "arrow dashed" } else { "arrow" };
        self.svg.path(class, &points, PathKind::Open);
        self.svg.circle("solid", points[0], 2.0);
        if style == ArrowStyle::Lost {
            self.svg.line("untravelled", tip, point(to, tip.y));
        }
        draw_tip(&mut self.svg, last, tip, style);
    }

    fn notes(&mut self, row: &Row<'_>) {
        let is_side_by_side = 1 < row.marks.len() && NOTE_WIDTH_MIN <= self.pitch();
        let is_missing = row.step.kind == StepKind::Missing;
        let top = self.y;
        for mark in &row.marks {
            let x = self.x(Lane::of_note(mark));
            let symbol = match mark.shape {
                Shape::Sync(_) => "■ ",
                Shape::Outage(_) => "✖ ",
                _ if is_missing => "∅ ",
                _ => "",
            };
            // A note that is centred on its lane cannot be taken for that of a neighbour.
            let centred = 2.0 * (x - self.left).min(self.right - x).min(self.pitch() - GAP);
            let room = match is_side_by_side {
                true => self.pitch() - GAP,
                false => centred.clamp(NOTE_WIDTH, LABEL_WIDTH),
            };
            let lines = self.wrap(&format!("{symbol}{}", mark.label), room);
            let width = block_width(&lines, FONT_SIZE) + 2.0 * PADDING;

            let bottom = self.y;
            if is_side_by_side {
                self.y = top;
            }
            let anchor = point(x, self.y);
            let class = if is_missing { "outline thin dashed" } else { "mark pale" };
            self.text_box(self.inside(x, width), width, &lines, class);
            self.svg.circle("solid", anchor, 2.5);
            self.y = self.y.max(bottom);
        }
    }

    fn band(&mut self, text: &str, class: &str) {
        self.text_box(self.left, self.right - self.left, &self.wrap(text, f64::MAX), class);
    }

    /// Breaks a text into the fewest lines, of about equal length.
    fn wrap(&self, text: &str, room: f64) -> Vec<String> {
        let room = room.min(self.right - self.left) - 2.0 * PADDING;
        let lines = fit_lines(text, FONT_SIZE, room, LABEL_LINES_MAX);
        let longest_word = text.split(' ').map(|it| text_width(it, FONT_SIZE)).fold(0.0, f64::max);
        let even = text_width(text, FONT_SIZE) / lines.len() as f64 + longest_word;
        let balanced = fit_lines(text, FONT_SIZE, even.min(room), LABEL_LINES_MAX);
        if balanced.len() == lines.len() { balanced } else { lines }
    }

    fn text_box(&mut self, left: f64, width: f64, lines: &[String], class: &str) {
        let height = LINE_HEIGHT * lines.len() as f64 + 2.0 * PADDING;
        self.frame(left, self.y, point(width, height), class);
        let baseline = point(left + width / 2.0, self.y + PADDING + 11.5);
        self.svg.lines("middle", baseline, LINE_HEIGHT, lines);
        self.y += height;
    }

    /// Draws a box that hides the lifelines behind it.
    fn frame(&mut self, left: f64, top: f64, size: Point, class: &str) {
        self.svg.rect("ground", point(left, top), size, 3.0);
        self.svg.rect(class, point(left, top), size, 3.0);
    }
}

/// Draws the head of an arrow that comes from `from`, or the cross of a lost message.
fn draw_tip(svg: &mut SvgWriter, from: Point, tip: Point, style: ArrowStyle) {
    let Point { x, y } = tip;
    if style == ArrowStyle::Lost {
        svg.line("curve", point(x - HEAD, y - HEAD), point(x + HEAD, y + HEAD));
        return svg.line("curve", point(x - HEAD, y + HEAD), point(x + HEAD, y - HEAD));
    }
    let length = libm::hypot(x - from.x, y - from.y);
    assert!(0.0 < length, "an arrow has a direction");
    let along = point(HEAD * (x - from.x) / length, HEAD * (y - from.y) / length);
    let base = point(x - 2.0 * along.x, y - 2.0 * along.y);
    let head =
        [tip, point(base.x + along.y, base.y - along.x), point(base.x - along.y, base.y + along.x)];
    svg.path("solid", &head, PathKind::Closed);
}
