//! X-y plots of measurements with confidence intervals and an optional closed form.
//!
//! ```text
//!   y │        ┬        ○ ┬  measured, with its interval      finding as the title
//!     │    ┬   ○ - - -    ┴
//!     │ - -○ - ┴        - - -  closed form                    n and interval below
//!     └──┴───┴───┴── x
//! ```
//!
//! If a series has a closed form, its points are not joined, so that deviations stand out. On a
//! categorical axis, points are never joined, the closed form is a short stroke per category, and
//! series are offset horizontally. This module draws its own axes, because the chart library lacks
//! a categorical axis and drops logarithmic ticks on short ranges. Series differ in marker as well
//! as colour.
//!
//! Limits: at most eight series. Zeros are omitted on a logarithmic axis, and a note reports them.

use super::{
    caption::Caption,
    frame::{self, Canvas, ChartFrame, INFALLIBLE, LegendEntry, LegendSymbol, MUTED, SERIES, TEXT},
    placement,
};
use crate::report::{
    labels,
    picture::{Colour, FONT_SIZE},
    text::sanitize,
};
use plotters::{
    element::{Circle, Cross, DashedPathElement, PathElement, Rectangle, Text, TriangleMarker},
    prelude::*,
    style::text_anchor::{HPos, Pos, VPos},
};

/// An x-y plot of one or more series.
#[derive(Clone, Debug, PartialEq)]
pub struct XyPlot {
    /// The main finding, as a sentence.
    pub title: String,
    /// Alternative text for screen readers.
    pub description: String,
    /// Footnotes, such as the sample size, confidence level and formula.
    pub notes: Vec<String>,
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis.
    pub y: Axis,
    /// The series to plot, at most eight.
    pub lines: Vec<Series>,
}

/// The label and scale of a plot axis.
#[derive(Clone, Debug, PartialEq)]
pub struct Axis {
    /// The quantity and its unit.
    pub label: String,
    /// The scale of the axis.
    pub steps: PlotScale,
}

/// The scale of an axis.
#[derive(Clone, Debug, PartialEq)]
pub enum PlotScale {
    /// A linear scale.
    #[doc(alias = "linear")]
    Equal,
    /// A logarithmic scale.
    #[doc(alias = "logarithmic")]
    Factors,
    /// A categorical scale, with the names at positions 0, 1, 2, …
    #[doc(alias = "categorical")]
    Names(Vec<String>),
}

/// A series of measurements and its optional closed form.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// The legend label. May be empty if this is the only series.
    pub name: String,
    /// The measured points.
    pub marks: Vec<DataPoint>,
    /// Points on the closed-form curve, in ascending order of x.
    pub formula: Vec<(f64, f64)>,
}

/// One measured point.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DataPoint {
    /// The x coordinate.
    pub x: f64,
    /// The estimate.
    pub y: f64,
    /// The confidence interval as `(low, high)`.
    pub interval: Option<(f64, f64)>,
}

const LEFT: f64 = 76.0;
const RIGHT: f64 = frame::WIDTH as f64 - 24.0;
const TOP: f64 = 58.0;
const BOTTOM: f64 = 380.0;
const LINE_HEIGHT: i32 = 15;
const TICK_LINES_MAX: usize = 4;
/// The legend's symbols for the markers of the series.
const MARKERS: [LegendSymbol; 4] =
    [LegendSymbol::Circle, LegendSymbol::Triangle, LegendSymbol::Canvas(1.0), LegendSymbol::Cross];

impl XyPlot {
    /// Renders the plot as an SVG document.
    pub fn draw(&self) -> String {
        let projection = Projection::new(self);
        let ticks = ticks(&self.x, projection.x);
        let room = (RIGHT - projection.left) / ticks.len().max(1) as f64 - 8.0;
        let wrap = |(value, name): (f64, String)| match self.x.is_categorical() {
            true => (value, labels::fit_lines(&name, FONT_SIZE, room, TICK_LINES_MAX)),
            false => (value, vec![name]),
        };
        let ticks: Vec<(f64, Vec<String>)> = ticks.into_iter().map(wrap).collect();
        let lines = ticks.iter().map(|(_, lines)| lines.len()).max().unwrap_or(1);
        let label_top = BOTTOM as i32 + 12 + LINE_HEIGHT * lines as i32;
        let title = &self.title;
        let description = &self.description;
        let frame = ChartFrame {
            title,
            description,
            legend: &self.legend(),
            height: label_top as u32 + 26,
        };
        frame.draw_with_caption(&self.caption(), |root| {
            projection.draw_axes(root, &ticks, label_top);
            for (index, line) in self.lines.iter().enumerate() {
                projection.draw_series(root, line, index);
            }
        })
    }

    /// Counts the points that cannot be plotted, such as zeros on a logarithmic axis.
    fn count_omitted(&self) -> usize {
        let marks = self.lines.iter().flat_map(|line| &line.marks);
        marks.filter(|mark| !self.x.can_plot(mark.x) || !self.y.can_plot(mark.y)).count()
    }

    fn legend(&self) -> Vec<LegendEntry<'_>> {
        let named = self.lines.iter().enumerate().filter(|(_, line)| !line.name.is_empty());
        let entries = named.map(|(nth, line)| LegendEntry {
            name: &line.name,
            colour: SERIES[nth % SERIES.len()],
            shape: MARKERS[nth % MARKERS.len()],
        });
        let shape =
            if self.x.is_categorical() { LegendSymbol::Line(1) } else { LegendSymbol::Dashes };
        let has_formula = self.lines.iter().any(|line| !line.formula.is_empty());
        let formula =
            has_formula.then_some(LegendEntry { name: "closed form", colour: TEXT, shape });
        entries.chain(formula).collect()
    }

    fn caption(&self) -> Caption {
        let mut caption = Caption::default();
        let omitted = self.count_omitted();
        self.notes.iter().for_each(|note| caption.add(note, Colour::Grey));
        if 0 < omitted {
            let note = format!("{omitted} points at zero have no place on a logarithmic axis");
            caption.add(&note, Colour::Grey);
        }
        caption
    }
}

impl Axis {
    fn is_categorical(&self) -> bool {
        matches!(self.steps, PlotScale::Names(_))
    }

    fn can_plot(&self, value: f64) -> bool {
        value.is_finite() && (self.steps != PlotScale::Factors || 0.0 < value)
    }

    /// Converts a value to axis units: its logarithm on a logarithmic axis.
    fn to_axis_units(&self, value: f64) -> f64 {
        if self.steps == PlotScale::Factors { libm::log10(value) } else { value }
    }
}

/// Maps data coordinates to pixels.
struct Projection<'c> {
    plot: &'c XyPlot,
    x: (f64, f64),
    y: (f64, f64),
    /// The left edge of the plot area, which leaves room for each line of the y label.
    left: f64,
}

impl<'c> Projection<'c> {
    fn new(plot: &'c XyPlot) -> Self {
        let room = TOP + BOTTOM - 2.0 * frame::FIRST_ROW;
        let lines = placement::vertical_title(&plot.y.label, room).len();
        let left = LEFT + (lines - 1) as f64 * placement::TEXT_HEIGHT;
        Self { plot, x: axis_range(&plot.x, plot.xs()), y: axis_range(&plot.y, plot.ys()), left }
    }

    fn x_pixel(&self, value: f64) -> f64 {
        let (min, max) = self.x;
        let fraction = (self.plot.x.to_axis_units(value) - min) / (max - min);
        self.left + fraction * (RIGHT - self.left)
    }

    fn y_pixel(&self, value: f64) -> f64 {
        let (min, max) = self.y;
        let fraction = ((self.plot.y.to_axis_units(value) - min) / (max - min)).clamp(0.0, 1.0);
        BOTTOM - fraction * (BOTTOM - TOP)
    }

    fn to_pixels(&self, (x, y): (f64, f64)) -> (i32, i32) {
        (libm::round(self.x_pixel(x)) as i32, libm::round(self.y_pixel(y)) as i32)
    }

    fn draw_axes(&self, root: &Canvas<'_>, x_ticks: &[(f64, Vec<String>)], label_top: i32) {
        let plot = self.plot;
        let [left, right, top, bottom] =
            [self.left, RIGHT, TOP, BOTTOM].map(|at| libm::round(at) as i32);
        let corner = vec![(left, top), (left, bottom), (right, bottom)];
        root.draw(&PathElement::new(corner, MUTED)).expect(INFALLIBLE);
        for (value, lines) in x_ticks {
            let x = libm::round(self.x_pixel(*value)) as i32;
            root.draw(&PathElement::new(vec![(x, bottom), (x, bottom + 4)], MUTED))
                .expect(INFALLIBLE);
            for (nth, line) in (0..).zip(lines) {
                let position = (x, bottom + 10 + nth * LINE_HEIGHT);
                draw_text(root, line, position, anchored(HPos::Center, VPos::Top));
            }
        }
        for (value, label) in ticks(&plot.y, self.y) {
            let y = libm::round(self.y_pixel(value)) as i32;
            root.draw(&PathElement::new(vec![(left - 4, y), (right, y)], MUTED.mix(0.15)))
                .expect(INFALLIBLE);
            draw_text(root, &label, (left - 7, y), anchored(HPos::Right, VPos::Center));
        }
        let middle = left.midpoint(right);
        let x = sanitize(&plot.x.label);
        let y = sanitize(&plot.y.label);
        draw_text(root, &x, (middle, label_top), anchored(HPos::Center, VPos::Top));
        let rotated = anchored(HPos::Center, VPos::Top).transform(FontTransform::Rotate270);
        draw_text(root, &y, (6, i32::midpoint(top, bottom)), rotated);
    }

    fn draw_series(&self, root: &Canvas<'_>, line: &Series, nth: usize) {
        let plot = self.plot;
        let colour = SERIES[nth % SERIES.len()];
        let offset = self.series_offset(nth);
        let to_pixels = |point| {
            let (x, y) = self.to_pixels(point);
            (x + offset, y)
        };
        let can_plot = |x: f64, y: f64| plot.x.can_plot(x) && plot.y.can_plot(y);
        let formula = line.formula.iter().filter(|(x, y)| can_plot(*x, *y));
        let formula: Vec<_> = formula.map(|point| to_pixels(*point)).collect();
        let marks: Vec<&DataPoint> =
            line.marks.iter().filter(|mark| can_plot(mark.x, mark.y)).collect();
        if plot.x.is_categorical() {
            for (x, y) in formula {
                root.draw(&PathElement::new(vec![(x - 8, y), (x + 8, y)], colour))
                    .expect(INFALLIBLE);
            }
        } else if formula.is_empty() {
            let joined = marks.iter().map(|mark| to_pixels((mark.x, mark.y))).collect::<Vec<_>>();
            root.draw(&PathElement::new(joined, colour.mix(0.6))).expect(INFALLIBLE);
        } else {
            let dashes = DashedPathElement::new(formula, 6, 4, colour.stroke_width(1));
            root.draw(&dashes).expect(INFALLIBLE);
        }
        for point in marks {
            let at = to_pixels((point.x, point.y));
            if let Some((low, high)) = point.interval {
                self.draw_error_bar(root, at.0, low, high, colour);
            }
            draw_marker(root, at, nth);
        }
    }

    /// Returns the horizontal offset, in pixels, that separates series within a category.
    fn series_offset(&self, nth: usize) -> i32 {
        let PlotScale::Names(names) = &self.plot.x.steps else { return 0 };
        let lines = self.plot.lines.len() as f64;
        let room = 0.8 * (RIGHT - self.left) / names.len().max(1) as f64;
        let spacing = (room / lines).min(18.0);
        libm::round((nth as f64 - (lines - 1.0) / 2.0) * spacing) as i32
    }

    /// Draws an error bar with end caps.
    fn draw_error_bar(&self, root: &Canvas<'_>, x: i32, low: f64, high: f64, colour: RGBColor) {
        let y_pixel = |value| libm::round(self.y_pixel(value)) as i32;
        let low = if self.plot.y.can_plot(low) { y_pixel(low) } else { BOTTOM as i32 };
        let high = y_pixel(high);
        let strokes =
            [[(x, low), (x, high)], [(x - 3, low), (x + 3, low)], [(x - 3, high), (x + 3, high)]];
        for stroke in strokes {
            root.draw(&PathElement::new(stroke.to_vec(), colour)).expect(INFALLIBLE);
        }
    }
}

impl XyPlot {
    fn xs(&self) -> Vec<f64> {
        let points = self.lines.iter().flat_map(|line| {
            line.marks.iter().map(|mark| mark.x).chain(line.formula.iter().map(|point| point.0))
        });
        points.filter(|x| self.x.can_plot(*x)).collect()
    }

    fn ys(&self) -> Vec<f64> {
        let points = self.lines.iter().flat_map(|line| {
            let ends = line.marks.iter().filter_map(|mark| mark.interval);
            let ends = ends.flat_map(|(low, high)| [low, high]);
            let marks = line.marks.iter().map(|mark| mark.y);
            marks.chain(ends).chain(line.formula.iter().map(|point| point.1))
        });
        points.filter(|y| self.y.can_plot(*y)).collect()
    }
}

/// Returns the range of an axis, in axis units.
fn axis_range(axis: &Axis, values: Vec<f64>) -> (f64, f64) {
    let scaled = || values.iter().map(|value| axis.to_axis_units(*value));
    let min = scaled().fold(f64::MAX, f64::min);
    let max = scaled().fold(f64::MIN, f64::max);
    let range = match &axis.steps {
        PlotScale::Names(names) => frame::range(-0.5, names.len() as f64 - 0.5),
        PlotScale::Factors => frame::range(min - 0.08, max + 0.08),
        PlotScale::Equal => frame::range(min.min(0.0), max + 0.06 * (max - min.min(0.0))),
    };
    (range.start, range.end)
}

/// Returns the values and labels of an axis's ticks.
fn ticks(axis: &Axis, (min, max): (f64, f64)) -> Vec<(f64, String)> {
    match &axis.steps {
        PlotScale::Names(names) => {
            let named = names.iter().enumerate();
            named.map(|(index, name)| (index as f64, name.clone())).collect()
        }
        PlotScale::Equal => {
            let step = round_step((max - min) / 7.0);
            let first = libm::ceil(min / step) as i64;
            let last = libm::floor(max / step) as i64;
            let all = (first..=last).map(|nth| nth as f64 * step);
            all.map(|value| (value, frame::format_number(value))).collect()
        }
        PlotScale::Factors => {
            let decades = libm::floor(min) as i64..=libm::ceil(max) as i64;
            let digits: &[f64] = if max - min < 2.5 { &[1.0, 2.0, 5.0] } else { &[1.0] };
            let all = decades.flat_map(|decade| {
                digits.iter().map(move |digit| digit * libm::exp10(decade as f64))
            });
            let inside = all.filter(|value| (min..=max).contains(&libm::log10(*value)));
            inside.map(|value| (value, frame::format_number(value))).collect()
        }
    }
}

/// Rounds up to 1, 2 or 5 times a power of ten.
pub(super) fn round_step(step: f64) -> f64 {
    let decade = libm::exp10(libm::floor(libm::log10(step)));
    let fits = [1.0, 2.0, 5.0].into_iter().find(|digit| step <= digit * decade * 1.000_001);
    fits.unwrap_or(10.0) * decade
}

fn anchored(horizontal: HPos, vertical: VPos) -> TextStyle<'static> {
    frame::label_style(TEXT).pos(Pos::new(horizontal, vertical))
}

fn draw_text(root: &Canvas<'_>, text: &str, position: (i32, i32), style: TextStyle<'_>) {
    root.draw(&Text::new(text, position, style)).expect(INFALLIBLE);
}

/// Draws the marker of the `nth` series.
fn draw_marker(root: &Canvas<'_>, position: (i32, i32), nth: usize) {
    let colour = SERIES[nth % SERIES.len()];
    let (x, y) = position;
    match nth % 4 {
        0 => root.draw(&Circle::new(position, 4, colour.filled())),
        1 => root.draw(&TriangleMarker::new(position, 6, colour.filled())),
        2 => root.draw(&Rectangle::new([(x - 3, y - 3), (x + 4, y + 4)], colour.filled())),
        _ => root.draw(&Cross::new(position, 4, colour.stroke_width(2))),
    }
    .expect(INFALLIBLE);
}

#[cfg(test)]
mod tests {
    use super::super::super::svg::assert_valid_svg;
    use super::*;

    fn axis(steps: PlotScale) -> Axis {
        Axis { label: "loss (%)".to_owned(), steps }
    }

    /// Returns the tick labels of an axis with the given scale and range.
    fn labels(steps: PlotScale, range: (f64, f64)) -> Vec<String> {
        ticks(&axis(steps), range).into_iter().map(|(_, label)| label).collect()
    }

    /// Builds a plot of one series with `values` as its y values, each with an error bar.
    fn curves(values: &[f64], x: PlotScale, y: PlotScale) -> XyPlot {
        let mark =
            |(x, y): (usize, &f64)| DataPoint { x: x as f64, y: *y, interval: Some((*y, y * 2.0)) };
        let marks: Vec<DataPoint> = values.iter().enumerate().map(mark).collect();
        let formula = marks.iter().map(|mark| (mark.x, mark.y)).collect();
        let lines = vec![Series { name: "<b>".to_owned(), marks, formula }];
        let title = "It grows".to_owned();
        let description = "A line.".to_owned();
        XyPlot { title, description, notes: vec!["n = 3".into()], x: axis(x), y: axis(y), lines }
    }

    #[test]
    fn ticks_are_round_numbers() {
        assert_eq!(labels(PlotScale::Equal, (0.0, 10.6)), ["0", "2", "4", "6", "8", "10"]);
        assert_eq!(
            labels(PlotScale::Equal, (0.0, 0.31)),
            ["0", "0.05", "0.1", "0.15", "0.2", "0.25", "0.3"]
        );
        assert_eq!(
            labels(PlotScale::Factors, (0.0, 2.0)),
            ["1", "2", "5", "10", "20", "50", "100"]
        );
        assert_eq!(labels(PlotScale::Factors, (0.0, 4.0)), ["1", "10", "100", "1000", "10000"]);
        let names = PlotScale::Names(vec!["a".into(), "b".into()]);
        assert_eq!(labels(names, (-0.5, 1.5)), ["a", "b"]);
    }

    #[test]
    fn extreme_and_non_finite_values_can_be_drawn() {
        let odd = [0.0, 1e-9, 1e12, f64::NAN, f64::INFINITY, -5.0];
        for values in [&odd[..], &[], &[3.0], &[0.0, 0.0]] {
            for x in [
                PlotScale::Equal,
                PlotScale::Factors,
                PlotScale::Names(vec!["a".into(); values.len()]),
            ] {
                for y in [PlotScale::Equal, PlotScale::Factors] {
                    let curves = curves(values, x.clone(), y);
                    assert_valid_svg(&curves.draw());
                    assert_eq!(curves.draw(), curves.draw());
                }
            }
        }
    }

    #[test]
    fn a_zero_on_a_logarithmic_axis_is_omitted_with_a_note() {
        let drawn = curves(&[0.0, 1.0], PlotScale::Equal, PlotScale::Factors).draw();
        assert!(drawn.contains("1 points at zero have no place"), "{drawn}");
    }

    #[test]
    fn long_titles_wrap_and_names_are_escaped() {
        let mut plot = curves(&[1.0], PlotScale::Equal, PlotScale::Equal);
        plot.title = "a finding ".repeat(16);
        assert_eq!(plot.draw().matches("<text class=\"heading\"").count(), 2);
        assert!(!curves(&[1.0], PlotScale::Equal, PlotScale::Equal).draw().contains("<b>"));
    }

    #[test]
    fn a_long_y_label_wraps_and_keeps_its_unit() {
        let mut plot = curves(&[1.0], PlotScale::Equal, PlotScale::Equal);
        plot.y.label = format!("{}(ms)", "latency ".repeat(12));
        let drawn = plot.draw();
        assert_eq!(drawn.matches("latency").count(), 12, "{drawn}");
        assert!(drawn.contains("(ms)<"), "{drawn}");
        plot.y.label = format!("{}(ms)", "latency ".repeat(60));
        assert!(plot.draw().contains("… (ms)<"));
    }
}
