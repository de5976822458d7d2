//! Time-series charts, drawn as stacked panels that share the time axis.
//!
//! ```text
//!   title
//!   12 │  ▁▃▅▃▁                one panel per unit, instead of dual y axes
//!      └────────────────
//!   ms │ ╱╲╱╱│  ╱
//!      └──────────────── time
//! ```
//!
//! Counts are drawn as step functions, and the age of the oldest item as a sawtooth.

use super::frame::{
    self, Canvas, ChartFrame, HEADER_HEIGHT, LegendEntry, LegendSymbol, SERIES, seconds,
};
use crate::report::prelude::*;
use plotters::{
    element::{PathElement, Polygon},
    prelude::*,
};

/// A polyline with x in seconds and y in the unit of its panel.
pub(super) struct Curve {
    /// The label of the curve.
    pub(super) name: String,
    /// The stroke and fill colour.
    pub(super) colour: RGBColor,
    /// The stroke width in pixels.
    pub(super) width: u32,
    /// The vertices of the polyline.
    pub(super) path: Vec<(f64, f64)>,
    pub(super) fill: Fill,
}

/// Whether the area under a curve is filled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fill {
    None,
    Area,
}

/// The values that get a tick label on the y axis.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TickLabels {
    /// Integers only, for counts.
    Integers,
    All,
}

/// A set of curves that share a y axis.
pub(super) struct Panel<'a> {
    /// The label of the y axis.
    pub(super) unit: &'a str,
    pub(super) tick_labels: TickLabels,
    /// The curves, in drawing order. Put filled areas first, so that they do not cover lines.
    pub(super) curves: Vec<Curve>,
}

const FILL_OPACITY: f64 = 0.3;

/// Returns the colour and stroke width of the `nth` per-node curve.
pub(super) fn curve_style(nth: usize) -> (RGBColor, u32) {
    (SERIES[nth % SERIES.len()], 2 + (nth / SERIES.len()) as u32)
}

impl Curve {
    fn legend_entry(&self) -> LegendEntry<'_> {
        let shape = match self.fill {
            Fill::None => LegendSymbol::Line(self.width),
            Fill::Area => LegendSymbol::Canvas(FILL_OPACITY),
        };
        LegendEntry { name: &self.name, colour: self.colour, shape }
    }

    fn draw(&self, chart: &frame::PlotArea<'_, '_>) {
        let path = frame::downsample(chart, &cut_at(&self.path, chart.x_range().end));
        if let (Fill::Area, Some(first), Some(last)) = (self.fill, path.first(), path.last()) {
            let baseline = [(last.0, 0.0), (first.0, 0.0)];
            let area: Vec<_> = path.iter().copied().chain(baseline).collect();
            let area = Polygon::new(area, self.colour.mix(FILL_OPACITY).filled());
            chart.plotting_area().draw(&area).expect(frame::INFALLIBLE);
        }
        let path = PathElement::new(path, self.colour.stroke_width(self.width));
        chart.plotting_area().draw(&path).expect(frame::INFALLIBLE);
    }
}

/// Ends a path at the end of the axis. `plotters` would move a later point to the right edge, at the
/// height that the curve reaches only then.
fn cut_at(path: &[(f64, f64)], end: f64) -> Vec<(f64, f64)> {
    let (shown, later) = path.split_at(path.partition_point(|point| point.0 <= end));
    let mut cut = shown.to_vec();
    if let (Some(&(x, y)), Some(&(next_x, next_y))) = (shown.last(), later.first()) {
        cut.push((end, y + (next_y - y) * (end - x) / (next_x - x)));
    }
    cut
}

/// Renders the panels and the fault bands as SVG.
pub(super) fn draw(run: &Run, title: &str, description: &str, panels: &[Panel<'_>]) -> String {
    let panel_height = if panels.len() == 1 { 340 - HEADER_HEIGHT } else { 210 };
    let mut legend: Vec<LegendEntry<'_>> = Vec::new();
    for curve in panels.iter().flat_map(|panel| &panel.curves) {
        if legend.iter().all(|entry| entry.name != curve.name) {
            legend.push(curve.legend_entry());
        }
    }
    let height = HEADER_HEIGHT + panel_height * panels.len() as u32;
    ChartFrame { title, description, legend: &legend, height }.draw_run(run, |root| {
        let (_, below) = root.split_vertically(HEADER_HEIGHT as i32);
        let areas = below.split_evenly((panels.len(), 1));
        for (nth, (area, panel)) in areas.iter().zip(panels).enumerate() {
            let x_title = if nth + 1 == panels.len() { "time (s)" } else { "" };
            panel.draw(run, area, x_title);
        }
    })
}

impl Panel<'_> {
    fn draw(&self, run: &Run, area: &Canvas<'_>, x_title: &str) {
        let x_range = frame::time_range(run);
        let shown = self.curves.iter().flat_map(|curve| cut_at(&curve.path, x_range.end));
        let values: Vec<f64> = shown.map(|point| point.1).collect();
        let min = values.iter().copied().fold(0.0, f64::min);
        let mut max = values.iter().copied().fold(0.0, f64::max);
        if self.tick_labels == TickLabels::Integers || max - min < 1e-9 {
            max = max.max(1.0);
        }
        let padding = (max - min) * 0.2;
        let y_range = frame::range(if min < 0.0 { min - padding } else { 0.0 }, max + padding);
        let mut chart = frame::plot_area(area, 0, 64, x_range, y_range);
        frame::draw_fault_bands(&mut chart, run, &RunSpans::of(run));
        let label = |value: &f64| match self.tick_labels {
            TickLabels::Integers if value.fract() != 0.0 => String::new(),
            _ => frame::format_number(*value),
        };
        frame::draw_axes(&mut chart, x_title, self.unit, Some(&label));
        self.curves.iter().for_each(|curve| curve.draw(&chart));
    }
}

/// Returns the vertices of a step function, holding the last value until `end`.
pub(super) fn step_path(levels: impl IntoIterator<Item = (f64, f64)>, end: f64) -> Vec<(f64, f64)> {
    let mut path: Vec<(f64, f64)> = Vec::new();
    for (at, value) in levels {
        path.extend(path.last().map(|&(_, before)| (at, before)));
        path.push((at, value));
    }
    path.extend(path.last().map(|&(at, value)| (end.max(at), value)));
    path
}

/// Returns the vertices of the oldest item's age, in milliseconds. `oldest` lists each instant at
/// which the oldest item changes, with that item's arrival time.
pub(super) fn age_path(oldest: &[(Time, Option<Time>)], end: Time) -> Vec<(f64, f64)> {
    let age = |at: Time, since: Option<Time>| {
        let waited = since.map_or(0, |since| at.saturating_since(since).as_nanos());
        (seconds(at), waited as f64 / 1e6)
    };
    let mut path = vec![(0.0, 0.0)];
    let mut before = None;
    for &(at, since) in oldest {
        path.push(age(at, before));
        path.push(age(at, since));
        before = since;
    }
    path.push(age(end, before));
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_path_holds_each_value_until_the_next() {
        let path = step_path([(0.0, 0.0), (1.0, 3.0), (4.0, 1.0)], 9.0);
        assert_eq!(path, [(0.0, 0.0), (1.0, 0.0), (1.0, 3.0), (4.0, 3.0), (4.0, 1.0), (9.0, 1.0)]);
        assert_eq!(step_path([], 9.0), []);
    }

    #[test]
    fn a_path_keeps_its_slope_where_the_axis_ends() {
        assert_eq!(cut_at(&[(1.0, 0.0), (5.0, 400.0)], 2.0), [(1.0, 0.0), (2.0, 100.0)]);
    }

    #[test]
    fn age_grows_with_time_and_drops_when_the_oldest_item_leaves() {
        let at = Time::from_millis;
        let oldest = [(at(100), Some(at(100))), (at(300), Some(at(250))), (at(400), None)];
        let expected =
            [(0.0, 0.0), (0.1, 0.0), (0.1, 0.0), (0.3, 200.0), (0.3, 50.0), (0.4, 150.0)];
        let path = age_path(&oldest, at(900));
        assert_eq!(path[..6], expected);
        assert_eq!(path[6..], [(0.4, 0.0), (0.9, 0.0)]);
    }
}
