//! Layout shared by all charts: size, ranges, colours, legend, fault bands and caption.
//!
//! ```text
//!   ChartFrame::draw ──▶ heading · plotters' drawing, through `placement` · legend · caption
//! ```
//!
//! This module works around two pitfalls of `plotters`. An infinite range makes it loop forever, so
//! every range comes from [`range`]. Its default mesh has hundreds of lines, so the mesh is disabled.
//! Colours are SVG attributes, which a style sheet overrides in dark mode.

pub(super) use crate::report::picture::LegendSymbol;

use super::{
    caption::{Caption, violations},
    faults::{self, Fault, Scope},
    placement,
};
use crate::{
    base::order::Order as _,
    engine::events::{operations::OpOutcome, signal::Signal},
    report::{
        picture::{Colour, Picture, Width},
        prelude::*,
        text::sanitize,
    },
};
use plotters::{
    coord::{Shift, types::RangedCoordf64},
    element::Text,
    prelude::*,
    style::TextStyle,
};
use std::{cmp::Reverse, ops::Range};

/// Chart width in pixels.
pub(super) const WIDTH: u32 = 960;
/// The top of the plot area, in the coordinates of a drawing.
pub(super) const HEADER_HEIGHT: u32 = 64;
/// The first pixel row of a drawing that is shown. It leaves room for a label above the plot area.
pub(super) const FIRST_ROW: f64 = 46.0;
/// The `expect` message for drawing calls.
pub(super) const INFALLIBLE: &str = "drawing to an in-memory SVG cannot fail";

pub(super) const PRIMARY: RGBColor = RGBColor(0x00, 0x72, 0xB2);
pub(super) const SECONDARY: RGBColor = RGBColor(0x00, 0x7A, 0x58);
pub(super) const WARNING: RGBColor = RGBColor(0xB8, 0x4E, 0x00);
pub(super) const DANGER: RGBColor = RGBColor(0xB3, 0x26, 0x1E);
pub(super) const ACCENT: RGBColor = RGBColor(0xA8, 0x41, 0x7F);
pub(super) const MUTED: RGBColor = RGBColor(0x5B, 0x64, 0x72);
pub(super) const TEXT: RGBColor = RGBColor(0x1A, 0x1D, 0x20);
/// The colours of series, in the order of the waterfall's requests.
pub(super) const SERIES: [RGBColor; 6] = [PRIMARY, SECONDARY, ACCENT, WARNING, MUTED, TEXT];

/// Each colour as `plotters` writes it, its variable in `page.css`, and its name in a picture.
pub(super) const COLOURS: [(&str, &str, Option<Colour>); 8] = [
    ("#0072B2", "--m0", Some(Colour::Blue)),
    ("#007A58", "--m2", Some(Colour::Green)),
    ("#B84E00", "--m1", Some(Colour::Orange)),
    ("#B3261E", "--danger", Some(Colour::Red)),
    ("#A8417F", "--m3", Some(Colour::Purple)),
    ("#5B6472", "--faint", Some(Colour::Grey)),
    ("#1A1D20", "--ink", Some(Colour::Ink)),
    ("#FFFFFF", "--ground", None),
];

pub(super) type Canvas<'a> = DrawingArea<SVGBackend<'a>, Shift>;
pub(super) type PlotArea<'a, 'b> =
    ChartContext<'a, SVGBackend<'b>, Cartesian2d<RangedCoordf64, RangedCoordf64>>;

/// The title, alternative text, legend and height of a chart.
pub(super) struct ChartFrame<'a> {
    pub(super) title: &'a str,
    pub(super) description: &'a str,
    pub(super) legend: &'a [LegendEntry<'a>],
    pub(super) height: u32,
}

impl ChartFrame<'_> {
    /// Calls `drawing` on a blank canvas and returns the SVG with its metadata.
    pub(super) fn draw(&self, drawing: impl FnOnce(&Canvas<'_>)) -> String {
        self.draw_with_caption(&Caption::default(), drawing)
    }

    /// Like [`Self::draw`], with a caption that lists the faults of `run`.
    pub(super) fn draw_run(&self, run: &Run, drawing: impl FnOnce(&Canvas<'_>)) -> String {
        self.draw_with_caption(&Caption::of(run, &faults::of(run, &RunSpans::of(run))), drawing)
    }

    /// Like [`Self::draw`], with a caption below the canvas.
    pub(super) fn draw_with_caption(
        &self,
        caption: &Caption,
        drawing: impl FnOnce(&Canvas<'_>),
    ) -> String {
        let mut svg = String::new();
        {
            let root = SVGBackend::with_string(&mut svg, (WIDTH, self.height)).into_drawing_area();
            drawing(&root);
            root.present().expect(INFALLIBLE);
        }
        let mut picture = Picture { width: f64::from(WIDTH), ..Picture::new(Width::Wide) };
        picture.heading(self.title);
        let rules = placement::add(&mut picture, &svg, FIRST_ROW..f64::from(self.height - 8));
        let legend =
            self.legend.iter().map(|entry| (entry.name, name_of(entry.colour), entry.shape));
        picture.legend(&legend.collect::<Vec<_>>());
        caption.draw(&mut picture);
        picture.document(self.title, self.description, &rules)
    }
}

fn name_of(RGBColor(red, green, blue): RGBColor) -> Colour {
    let hex = format!("#{red:02X}{green:02X}{blue:02X}");
    let name = COLOURS.iter().find(|(known, ..)| *known == hex).and_then(|(.., name)| *name);
    name.expect("charts use only the colours of the palette")
}

/// The legend entry of the bands that [`draw_fault_bands`] draws for partitions.
pub(super) const PARTITION: LegendEntry<'static> =
    LegendEntry { name: "partition", colour: MUTED, shape: LegendSymbol::Canvas(0.12) };

/// Creates a plot area within `area`, with the given top and left margins in pixels.
pub(super) fn plot_area<'a, 'b>(
    area: &'a Canvas<'b>,
    top: u32,
    left: u32,
    x_range: Range<f64>,
    y_range: Range<f64>,
) -> PlotArea<'a, 'b> {
    ChartBuilder::on(area)
        .margin(14)
        .margin_top(top)
        .x_label_area_size(40)
        .y_label_area_size(left)
        .build_cartesian_2d(x_range, y_range)
        .expect(INFALLIBLE)
}

/// A labelled symbol in a chart's legend.
#[derive(Clone)]
pub(super) struct LegendEntry<'a> {
    pub(super) name: &'a str,
    pub(super) colour: RGBColor,
    pub(super) shape: LegendSymbol,
}

/// Downsamples a path to the first, lowest, highest and last point of each pixel column.
pub(super) fn downsample(chart: &PlotArea<'_, '_>, path: &[(f64, f64)]) -> Vec<(f64, f64)> {
    let column = |point: &(f64, f64)| chart.backend_coord(point).0;
    let mut sampled: Vec<(f64, f64)> = Vec::new();
    for points in path.chunk_by(|one, other| column(one) == column(other)) {
        let by_height = |one: &&(f64, f64), other: &&(f64, f64)| one.1.total_cmp(&other.1);
        let [lowest, highest] = [points.iter().min_by(by_height), points.iter().max_by(by_height)];
        let extremes = [points.first(), lowest, highest, points.last()];
        for point in extremes.into_iter().flatten() {
            if sampled.last() != Some(point) {
                sampled.push(*point);
            }
        }
    }
    sampled
}

/// Returns a finite, non-empty range that is safe to pass to `plotters`.
pub(super) fn range(min: f64, max: f64) -> Range<f64> {
    const MAGNITUDE_MAX: f64 = 1e12;
    let finite = |value: f64| {
        if value.is_finite() { value.clamp(-MAGNITUDE_MAX, MAGNITUDE_MAX) } else { 0.0 }
    };
    let min = finite(min);
    let max = finite(max);
    if min + 1e-9 < max { min..max } else { min..min + 1.0 }
}

/// Returns the time range, in seconds, shared by all charts of a run.
pub(super) fn time_range(run: &Run) -> Range<f64> {
    range(0.0, seconds(axis_end(run)) * 1.02)
}

/// Returns the last instant that the charts of a run show: shortly after the last request, response,
/// fact, sync or fault. Heartbeats, polls and the timeouts of clients may go on for much longer.
pub(super) fn axis_end(run: &Run) -> Time {
    use TraceKind::*;
    let last_event = run.end.quiet_at;
    let is_activity = |entry: &&TraceEntry| {
        matches!(entry.kind, Invoke | Reply | Force | Durable | Sync | Synced | SyncFailed)
            || matches!(entry.kind, Crash | Boot | Pause | Resume | Cut | Mend | Disturb)
    };
    let entry = run.entries.iter().rfind(is_activity).map(|entry| entry.at);
    let endings = run.history.iter().filter_map(|call| call.ending);
    let answered = endings.filter(|(_, it)| *it != OpOutcome::Unknown).map(|(at, _)| at);
    // Nodes report their final state at the last event.
    let is_fact = |it: &&Signal| matches!(it.what, SignalKind::Stated(..)) && it.at < last_event;
    let fact = run.signals.iter().rfind(is_fact).map(|signal| signal.at);
    let violations = violations(run);
    let timed = violations.iter().filter(|violation| !violation.is_eventual());
    let marked = timed.filter_map(|violation| Some(violation.marker(run)?.0));

    match marked.chain(entry).chain(answered).chain(fact).max() {
        Some(active) if Time::ZERO < active => {
            last_event.min(active + active.saturating_since(Time::ZERO) / 16)
        }
        _ => last_event,
    }
}

pub(super) fn seconds(at: Time) -> f64 {
    at.as_nanos() as f64 / 1e9
}

/// A scale that is linear, or logarithmic if the values span a wide range.
pub(super) struct Scale {
    pub(super) range: Range<f64>,
    logarithmic: bool,
}

impl Scale {
    /// Chooses a scale for non-negative values.
    pub(super) fn of(values: impl Iterator<Item = f64>) -> Self {
        const LOG_SCALE_RATIO: f64 = 30.0;
        let mut min = f64::MAX;
        let mut max = LOG_VALUE_MIN;
        for value in values {
            (min, max) = (min.min(value.max(LOG_VALUE_MIN)), max.max(value));
        }
        let logarithmic = min * LOG_SCALE_RATIO < max;
        let range = if logarithmic {
            range(libm::log10(min).floor(), libm::log10(max * 1.8))
        } else {
            range(0.0, max * 1.15)
        };
        Self { range, logarithmic }
    }

    /// Returns the axis position of `value`.
    pub(super) fn position(&self, value: f64) -> f64 {
        if self.logarithmic { libm::log10(value.max(LOG_VALUE_MIN)) } else { value }
    }

    /// Returns the tick label for a position. A logarithmic axis labels only powers of ten.
    pub(super) fn label(&self, position: f64) -> String {
        if !self.logarithmic {
            return format_number(position);
        }
        let is_integer = (position - position.round()).abs() < 1e-6;
        if is_integer { format_number(libm::exp10(position.round())) } else { String::new() }
    }
}

/// The smallest value on a logarithmic axis.
const LOG_VALUE_MIN: f64 = 1e-6;

/// Formats a number without trailing zeros.
pub(super) fn format_number(value: f64) -> String {
    let text = format!("{value:.6}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

pub(super) fn label_style(colour: RGBColor) -> TextStyle<'static> {
    ("sans-serif", 15).into_font().color(&colour)
}

/// Draws the axes without grid lines.
pub(super) fn draw_axes(
    chart: &mut PlotArea<'_, '_>,
    x_title: &str,
    y_title: &str,
    label: Option<&dyn Fn(&f64) -> String>,
) {
    let vertical = chart.plotting_area().get_pixel_range().1;
    let is_short = vertical.end - vertical.start < 180;
    let mut mesh = chart.configure_mesh();
    mesh.disable_mesh().x_desc(x_title).axis_style(MUTED).label_style(label_style(TEXT));
    mesh.x_label_formatter(&|value| format_number(*value));
    if is_short {
        mesh.y_labels(5);
    }
    match label {
        Some(label) => mesh.y_desc(y_title).y_label_formatter(label).draw(),
        None => mesh.disable_y_axis().draw(),
    }
    .expect(INFALLIBLE);
}

/// Shades the periods of faults, and marks instantaneous faults and violations. The caption lists
/// them too, because a label may have no room.
pub(super) fn draw_fault_bands(chart: &mut PlotArea<'_, '_>, run: &Run, spans: &RunSpans) {
    /// More lines than this would hide the data.
    const INSTANTS_MAX: usize = 12;
    let end = time_range(run).end;
    let y_range = chart.y_range();
    let area = chart.plotting_area();
    let mut faults = faults::of(run, spans);
    if faults.iter().filter(|fault| fault.until.is_none()).count() > INSTANTS_MAX {
        faults.retain(|fault| fault.until.is_some());
    }
    let x = |at: Time| seconds(at).min(end);
    let line = |at: Time, style: ShapeStyle| {
        let points = vec![(x(at), y_range.start), (x(at), y_range.end)];
        area.draw(&PathElement::new(points, style)).expect(INFALLIBLE);
    };
    let label = |text: &str, at: Time, dy: i32, colour: RGBColor| {
        let text = Text::new(sanitize(text), (3, dy), label_style(colour));
        area.draw(&(EmptyElement::at((x(at), y_range.end)) + text)).expect(INFALLIBLE);
    };
    // The longest faults are labelled first.
    faults.order_by_key(|it| Reverse(it.until.map(|until| until.saturating_since(it.since))));
    for Fault { since, until, text, scope } in faults {
        let (colour, opacity) =
            if scope == Scope::Partition { (MUTED, 0.12) } else { (DANGER, 0.08) };
        if let Some(until) = until {
            let corners = [(x(since), y_range.start), (x(until), y_range.end)];
            area.draw(&Rectangle::new(corners, colour.mix(opacity).filled())).expect(INFALLIBLE);
        } else {
            line(since, MUTED.mix(0.4).stroke_width(1));
        }
        label(&text, since, 2, colour);
    }
    for (at, text) in violations(run).iter().filter_map(|it| it.marker(run)) {
        label(&text, at, -12, DANGER);
        line(at, DANGER.mix(0.45).stroke_width(2));
    }
}

/// Escapes a CSV cell: quotes it if needed and prevents spreadsheets from evaluating it as a
/// formula. Signed quantities such as `-50ms` are unchanged.
pub fn cell(text: &str) -> String {
    let mut text = sanitize(text);
    let quantity = |c: char| c.is_alphanumeric() || matches!(c, '.' | '%');
    let is_quantity = text.strip_prefix(['+', '-']).is_some_and(|rest| rest.chars().all(quantity));
    if text.starts_with(['=', '+', '-', '@']) && !is_quantity {
        text.insert(0, '\'');
    }
    if text.contains(['"', ',']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_cells_escape_formulas_but_not_signed_quantities() {
        for text in ["-50ms", "+0.5%", "-3", "a b", "5"] {
            assert_eq!(cell(text), text);
        }
        assert_eq!(
            (cell("=1+1"), cell("-1+1"), cell("a,b")),
            ("'=1+1".into(), "'-1+1".into(), "\"a,b\"".into())
        );
    }

    #[test]
    fn every_range_is_finite_and_non_empty() {
        let odd = [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, f64::MAX, 0.0, -1.0, 5.0];
        for min in odd {
            for max in odd {
                let range = range(min, max);
                assert!(range.start.is_finite() && range.end.is_finite());
                assert!(range.start < range.end, "{min} {max}");
            }
        }
    }

    #[test]
    fn widely_spread_values_get_a_logarithmic_axis() {
        let scale = Scale::of([5.0, 5_000.0].into_iter());
        assert!(scale.range.start < 0.5 && 3.9 < scale.range.end && scale.range.end < 4.0);
        assert_eq!((scale.label(2.0), scale.label(2.5)), ("100".to_owned(), String::new()));
        let scale = Scale::of(std::iter::empty());
        assert!(scale.range.start < scale.range.end);
    }
}
