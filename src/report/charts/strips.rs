//! Strip charts, which show the history of each entity in its own row.
//!
//! ```text
//!   saga 4  ▐▬▬●▬▬●▬▬▬▲▬▲▌            bars are states, markers are events
//!   saga 5     ▐▬●▬●▬●▌
//!           └───────────────── time
//! ```
//!
//! Rows have a fixed height, so the image grows with their number. Bars are at least one pixel
//! wide, so that short states stay visible.

use super::frame::{self, Canvas, ChartFrame, HEADER_HEIGHT, LegendEntry, LegendSymbol, TEXT};
use crate::report::{labels, picture::FONT_SIZE, prelude::*, text::display_width};
use plotters::{
    element::{Circle, Cross, Text, TriangleMarker},
    prelude::*,
    style::text_anchor::{HPos, Pos, VPos},
};

/// Maximum number of rows drawn.
pub(super) const ROWS_MAX: usize = 60;
const ROW_HEIGHT: u32 = 22;
/// Space for fault labels above the first row, in rows.
const HEADROOM: f64 = 0.9;

/// One row of a chart: the states and events of one entity, such as a saga.
#[derive(Default)]
pub(super) struct Strip {
    pub(super) name: String,
    pub(super) bars: Vec<StateBar>,
    pub(super) markers: Vec<EventMarker>,
}

/// A bar that covers the duration of a state.
pub(super) struct StateBar {
    /// Start and end in seconds.
    pub(super) span: (f64, f64),
    /// Height as a fraction of the row height.
    pub(super) height: f64,
    pub(super) colour: RGBColor,
    pub(super) opacity: f64,
}

/// A marker for an instantaneous event, with its time in seconds.
pub(super) struct EventMarker {
    pub(super) at: f64,
    pub(super) colour: RGBColor,
    pub(super) shape: LegendSymbol,
}

/// Renders the rows and the fault bands as SVG.
pub(super) fn draw(
    run: &Run,
    title: &str,
    description: &str,
    legend: &[LegendEntry<'_>],
    rows: &[Strip],
) -> String {
    let row_count = rows.len().max(2);
    let height = HEADER_HEIGHT + 60 + (row_count as u32 + 1) * ROW_HEIGHT;
    let frame = ChartFrame { title, description, legend, height };
    let longest = rows.iter().map(|row| display_width(&row.name).min(NAME_CHARS_MAX)).max();
    let left = (24 + 7 * longest.unwrap_or(0) as u32).max(64);
    frame.draw_run(run, |root| {
        let y_range = frame::range(0.0, row_count as f64 + HEADROOM);
        let mut chart =
            frame::plot_area(root, HEADER_HEIGHT, left, frame::time_range(run), y_range);
        frame::draw_fault_bands(&mut chart, run, &RunSpans::of(run));
        frame::draw_axes(&mut chart, "time (s)", "", None);
        for (nth, row) in rows.iter().enumerate() {
            let middle = row_count as f64 - nth as f64 - 0.5;
            row.draw(&chart, middle);
            draw_row_name(root, &chart, &row.name, middle);
        }
    })
}

const NAME_CHARS_MAX: usize = 22;

fn draw_row_name(root: &Canvas<'_>, chart: &frame::PlotArea<'_, '_>, name: &str, middle: f64) {
    let (x, y) = chart.backend_coord(&(0.0, middle));
    let name = labels::shorten(name, FONT_SIZE, f64::from(x - 12));
    let style = frame::label_style(TEXT).pos(Pos::new(HPos::Right, VPos::Center));
    root.draw(&Text::new(name, (x - 8, y), style)).expect(frame::INFALLIBLE);
}

impl Strip {
    fn draw(&self, chart: &frame::PlotArea<'_, '_>, middle: f64) {
        let area = chart.plotting_area();
        let horizontal = area.get_pixel_range().0;
        let end = chart.x_range().end;
        let pixel = end / f64::from((horizontal.end - horizontal.start).max(1));
        for StateBar { span, height, colour, opacity } in &self.bars {
            let since = span.0.min(end);
            let until = span.1.min(end).max(span.0 + pixel);
            let corners = [(since, middle - height / 2.0), (until, middle + height / 2.0)];
            let bar = Rectangle::new(corners, colour.mix(*opacity).filled());
            area.draw(&bar).expect(frame::INFALLIBLE);
        }
        // Draw only one marker per shape and pixel.
        let mut drawn = Set::new();
        for EventMarker { at, colour, shape } in &self.markers {
            let position = (at.min(end), middle);
            let code = match shape {
                LegendSymbol::Triangle => 1,
                LegendSymbol::Cross => 2,
                _ => 0,
            };
            if !drawn.insert((code, chart.backend_coord(&position))) {
                continue;
            }
            match shape {
                LegendSymbol::Triangle => {
                    area.draw(&TriangleMarker::new(position, 5, colour.filled()))
                }
                LegendSymbol::Cross => area.draw(&Cross::new(position, 4, colour.stroke_width(2))),
                _ => area.draw(&Circle::new(position, 3, colour.filled())),
            }
            .expect(frame::INFALLIBLE);
        }
    }
}
