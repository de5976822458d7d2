//! The parts that all pictures share: colours, text, numbered steps, the legend and the time axis.
//!
//! ```text
//!   Picture::new ── heading · drawing · legend · steps · paragraphs ──┬─▶ inline     for a page
//!                   each is drawn below the one before                └─▶ document   a file
//! ```
//!
//! Shapes have only classes, and `page/waterfall.css` styles them. A page gets a wide and a narrow
//! layout and shows one, because text that shrinks with its picture cannot be read on a phone.

mod scale;

pub(super) use scale::TimeScale;

use super::{
    labels::{self, Area, Space, text_width},
    svg::{PathKind, Point, point},
    theme,
};
use crate::{base::assets::REPORT, report::prelude::*};

pub(super) const FONT_SIZE: f64 = 12.0;
/// The font size of ticks, legends and footnotes.
pub(super) const SMALL_SIZE: f64 = 11.0;
const HEADING_SIZE: f64 = 16.0;
pub(super) const LINE_HEIGHT: f64 = 15.0;
pub(super) const MARGIN: f64 = 8.0;
pub(super) const BADGE_RADIUS: f64 = 8.5;
/// The distance from the centre of a badge to its label.
pub(super) const CLEARANCE: f64 = BADGE_RADIUS + 4.0;
const PARAGRAPH_LINES_MAX: usize = 6;

/// The width that a picture is laid out for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Width {
    Wide,
    /// For a phone: names stand above their marks.
    Narrow,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Colour {
    Blue,
    Green,
    Purple,
    Orange,
    Grey,
    /// Reserved for faults and violations.
    Red,
    Ink,
}

impl Colour {
    /// Returns the colour of the `nth` request, series or term.
    pub(super) const fn nth(nth: usize) -> Self {
        [Self::Blue, Self::Green, Self::Purple, Self::Orange][nth % 4]
    }

    /// Returns the colour of one of a story's steps, in every list and picture: that of its request,
    /// grey without one, and red for a fault or a missing step.
    pub(super) fn of_step(steps: &[Step], step: &Step) -> Self {
        let mut known = Set::new();
        let mut requests =
            steps.iter().filter_map(|it| it.operation).filter(|it| known.insert(*it));
        match step.kind {
            StepKind::Fault | StepKind::Missing => Self::Red,
            _ => requests.position(|it| Some(it) == step.operation).map_or(Self::Grey, Self::nth),
        }
    }

    pub(super) const fn name(self) -> &'static str {
        ["blue", "green", "purple", "orange", "grey", "red", "ink"][self as usize]
    }

    /// Returns `classes` with the class that sets this colour.
    pub(super) fn on(self, classes: &str) -> String {
        format!("{classes} {}", self.name())
    }
}

/// The number of a step, on the mark that shows it.
#[derive(Clone, Copy)]
pub(super) struct Badge {
    pub(super) number: usize,
    pub(super) at: Time,
    pub(super) event: Option<EventId>,
    pub(super) kind: StepKind,
}

impl Badge {
    pub(super) const fn of(number: usize, step: &Step) -> Self {
        Self { number, at: step.at, event: step.event, kind: step.kind }
    }

    /// Returns the badges of the steps that a condition selects.
    pub(super) fn select(steps: &[Step], is_selected: &dyn Fn(&Step) -> bool) -> Vec<Self> {
        let selected = (1..).zip(steps).filter(|(_, step)| is_selected(step));
        selected.map(|(number, step)| Self::of(number, step)).collect()
    }

    pub(super) fn draw(self, svg: &mut SvgWriter, centre: Point, colour: Colour) {
        let class = match self.kind {
            StepKind::Action => colour.on("step"),
            StepKind::Evidence => colour.on("step cited"),
            StepKind::Fault => Colour::Red.on("step"),
            StepKind::Missing => Colour::Red.on("step missing"),
        };
        svg.event_group(&class, "", self.event);
        svg.circle("disc", centre, BADGE_RADIUS);
        svg.text("number", point(centre.x, centre.y + 4.0), &self.number.to_string());
        svg.end_group();
    }
}

/// The symbol of a legend entry.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum LegendSymbol {
    /// A line of the given width.
    Line(u32),
    Dashes,
    /// A bordered area of the given opacity.
    Canvas(f64),
    DashedCanvas,
    Circle,
    Triangle,
    Cross,
}

impl LegendSymbol {
    fn draw(self, svg: &mut SvgWriter, Point { x, y }: Point) {
        let area = match self {
            Self::Line(width) => {
                let width = f64::from(width);
                return svg.rect("solid", point(x - 8.0, y - width / 2.0), point(16.0, width), 0.0);
            }
            Self::Dashes => return svg.line("curve dashed", point(x - 8.0, y), point(x + 8.0, y)),
            Self::Circle => return svg.circle("solid", point(x, y), 4.0),
            Self::Triangle => {
                let corners = [point(x, y - 5.0), point(x + 5.0, y + 4.0), point(x - 5.0, y + 4.0)];
                return svg.path("solid", &corners, PathKind::Closed);
            }
            Self::Cross => {
                svg.line("curve", point(x - 4.0, y - 4.0), point(x + 4.0, y + 4.0));
                return svg.line("curve", point(x - 4.0, y + 4.0), point(x + 4.0, y - 4.0));
            }
            Self::DashedCanvas => "mark pale dashed",
            Self::Canvas(..0.01) => "outline",
            Self::Canvas(..0.15) => "mark pale",
            Self::Canvas(..0.55) => "mark",
            Self::Canvas(_) => "solid",
        };
        svg.rect(area, point(x - 6.0, y - 5.0), point(12.0, 10.0), 2.0);
    }
}

/// A picture under construction.
pub(super) struct Picture {
    pub(super) svg: SvgWriter,
    pub(super) form: Width,
    pub(super) width: f64,
    /// The bottom of what has been drawn.
    pub(super) y: f64,
}

impl Picture {
    pub(super) fn new(form: Width) -> Self {
        let width = if form == Width::Wide { 860.0 } else { 380.0 };
        Self { svg: SvgWriter::fragment(), form, width, y: 0.0 }
    }

    /// Draws both layouts, for a page that has the style sheet.
    pub(super) fn inline(title: &str, description: &str, draw: &dyn Fn(&mut Self)) -> [String; 2] {
        [(Width::Wide, "waterfall wide"), (Width::Narrow, "waterfall narrow")].map(
            |(form, class)| {
                let mut picture = Self::new(form);
                draw(&mut picture);
                let mut svg = SvgWriter::open(picture.size(), class, title, description);
                svg.embed(&picture.svg);
                svg.close()
            },
        )
    }

    /// Returns a file of its own, with the rules of the style sheet that it uses and `extra_rules`.
    pub(super) fn document(self, title: &str, description: &str, extra_rules: &str) -> String {
        let is_used = |selector: &str| {
            let classes = selector.split('.').skip(1).filter_map(|rest| rest.split(' ').next());
            classes
                .filter(|class| !["waterfall", "ground"].contains(class))
                .all(|class| self.svg.mentions(class))
        };
        let sheet = REPORT.concat(&["waterfall.css"]);
        let rules = sheet.split_inclusive('\n').filter(|rule| {
            rule.split_once('{').is_some_and(|(selectors, _)| selectors.split(',').any(is_used))
        });
        let mut svg = SvgWriter::open(self.size(), "waterfall", title, description);
        svg.style(&theme::standalone(&(rules.collect::<String>() + extra_rules)));
        svg.rect("ground", point(0.0, 0.0), self.size(), 0.0);
        svg.embed(&self.svg);
        svg.close()
    }

    fn size(&self) -> Point {
        point(self.width, (self.y + MARGIN).ceil())
    }

    pub(super) fn heading(&mut self, text: &str) {
        self.y += 4.0;
        for line in labels::fit_lines(text, HEADING_SIZE, self.width - 2.0 * MARGIN, 3) {
            self.y += 21.0;
            self.svg.text("heading", point(MARGIN, self.y - 3.0), &line);
        }
        self.y += 4.0;
    }

    pub(super) fn paragraph(&mut self, text: &str, colour: Colour) {
        self.y += 3.0;
        self.text_block(MARGIN, text, colour);
    }

    /// Draws a text that begins at `left`, with a badge before it.
    pub(super) fn step(&mut self, left: f64, badge: Option<(Badge, Colour)>, text: &str) {
        self.y += 5.0;
        if let Some((badge, colour)) = badge {
            badge.draw(&mut self.svg, point(left - CLEARANCE - 2.0, self.y + 7.5), colour);
        }
        self.text_block(left, text, Colour::Ink);
    }

    /// Draws a line of the numbered list below a drawing.
    pub(super) fn listed_step(&mut self, badge: Badge, colour: Colour, text: &str) {
        let text = format!("{} {text}", badge.at.as_seconds_text(3));
        self.step(MARGIN + 2.0 * CLEARANCE, Some((badge, colour)), &text);
    }

    pub(super) fn text_block(&mut self, left: f64, text: &str, colour: Colour) {
        let lines =
            labels::fit_lines(text, FONT_SIZE, self.width - MARGIN - left, PARAGRAPH_LINES_MAX);
        self.svg.lines(&colour.on("tinted"), point(left, self.y + 11.5), LINE_HEIGHT, &lines);
        self.y += LINE_HEIGHT * lines.len() as f64;
    }

    pub(super) fn footnote(&mut self, text: &str) {
        let lines =
            labels::fit_lines(text, SMALL_SIZE, self.width - 2.0 * MARGIN, PARAGRAPH_LINES_MAX);
        self.svg.lines("footnote", point(MARGIN, self.y + 14.0), LINE_HEIGHT, &lines);
        self.y += 2.0 + LINE_HEIGHT * lines.len() as f64;
    }

    /// Draws the entries from left to right, in as many lines as they need.
    pub(super) fn legend(&mut self, entries: &[(&str, Colour, LegendSymbol)]) {
        const SYMBOL_WIDTH: f64 = 22.0;
        let mut x = f64::MAX;
        for (name, colour, symbol) in entries {
            let name = labels::shorten(name, SMALL_SIZE, self.width - 2.0 * MARGIN - SYMBOL_WIDTH);
            let width = SYMBOL_WIDTH + text_width(&name, SMALL_SIZE);
            if self.width - MARGIN - width < x {
                (x, self.y) = (MARGIN, self.y + 18.0);
            }
            self.svg.group(&colour.on("key"), "");
            symbol.draw(&mut self.svg, point(x + 8.0, self.y - 7.0));
            self.svg.text("footnote", point(x + SYMBOL_WIDTH, self.y - 3.0), &name);
            self.svg.end_group();
            x += width + 14.0;
        }
    }

    /// Labels as many instants as have room, and draws a line `height` pixels down from each.
    pub(super) fn time_axis(&mut self, ticks: &[(f64, Time)], height: f64) {
        const GAP: f64 = 16.0;
        let mut space = Space::between(-GAP / 2.0, self.width + GAP / 2.0);
        let mut previous = None;
        for &(x, at) in ticks {
            let text = at.as_seconds_text(3).to_string();
            let width = text_width(&text, SMALL_SIZE) + GAP;
            let area = Area::new(x - width / 2.0, 0.0, width, 1.0);
            if previous.as_ref() != Some(&text) && space.claim(&[area]).is_some() {
                self.svg.text("tick", point(x, self.y + 16.0), &text);
                self.svg.line("grid", point(x, self.y + 20.0), point(x, self.y + 26.0 + height));
                previous = Some(text);
            }
        }
        self.y += 26.0;
    }
}
