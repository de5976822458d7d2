//! Chart of tail latency, as a complementary CDF on a logarithmic axis.
//!
//! ```text
//!   100 % ┤▔▔▔╲
//!    10 % ┤    ╲___          fraction of operations still waiting
//!     1 % ┤        ╲__╳      cross: operations that never got a response
//! ```
//!
//! A linear axis would hide the slowest operations. Operations without a response count as waiting
//! forever; dropping them would make a system look faster the more responses it loses.

use super::{
    Chart,
    frame::{self, ChartFrame, DANGER, LegendEntry, LegendSymbol, MUTED, PRIMARY, Scale, TEXT},
};
use crate::{
    base::order::Order as _,
    engine::events::operations::OpOutcome,
    report::{
        prelude::*,
        text::{format_duration, plural},
    },
};
use plotters::{
    element::{Cross, PathElement},
    prelude::*,
};
use std::fmt::Write as _;

/// Minimum number of operations for a meaningful tail.
const SAMPLES_MIN: usize = 20;

/// Charts tail latency, or returns `None` if there are too few operations.
pub(super) fn tail(run: &Run) -> Option<Chart> {
    let mut latencies: Vec<Duration> = run.history.iter().filter_map(response_time).collect();
    latencies.order();
    let total = run.history.len();
    if total < SAMPLES_MIN || latencies.is_empty() {
        return None;
    }
    let title = chart_title(&latencies, total);
    let svg = draw(&title, &latencies, total);
    let mut csv = "waited_ns,still_waiting\n".to_owned();
    for (nth, span) in latencies.iter().enumerate() {
        _ = writeln!(csv, "{},{}", span.as_nanos(), total - nth - 1);
    }
    Some(Chart { title, svg, csv })
}

/// Returns the time until an operation succeeded or definitely failed.
fn response_time(entry: &HistoryEntry) -> Option<Duration> {
    match entry.ending? {
        (at, OpOutcome::Ok(_) | OpOutcome::NotDone) => Some(at.saturating_since(entry.invoked_at)),
        (_, OpOutcome::Unknown) => None,
    }
}

/// Returns a title with the tail quantiles that have enough samples.
fn chart_title(latencies: &[Duration], total: usize) -> String {
    let unanswered = total - latencies.len();
    let mut parts = Vec::new();
    for one_in in [10, 100, 1000].into_iter().filter(|one_in| one_in * 2 <= total) {
        let verb = if parts.is_empty() { " waited" } else { "" };
        if let Some(span) = latencies.get(total - total / one_in - 1) {
            parts.push(format!("1 in {one_in}{verb} longer than {}", format_duration(*span)));
        }
    }
    if let (true, Some(span)) = (parts.is_empty(), latencies.get(total - total / 2 - 1)) {
        parts.push(format!("Half waited longer than {}", format_duration(*span)));
    }
    if unanswered > 0 {
        parts.push(format!("{} never answered", plural(unanswered as u64, "operation")));
    }
    format!("{} (n = {total})", parts.join(", "))
}

fn draw(title: &str, latencies: &[Duration], total: usize) -> String {
    let description = "The share of operations still without a response after each latency, on a \
                       logarithmic axis. A cross marks those that never got one.";
    let unanswered = total - latencies.len();
    let legend = [
        LegendEntry { name: "no response yet", colour: PRIMARY, shape: LegendSymbol::Line(2) },
        LegendEntry { name: "never answered", colour: DANGER, shape: LegendSymbol::Cross },
    ];
    let legend = if unanswered == 0 { &legend[..1] } else { &legend[..] };
    let frame = ChartFrame { title, description, legend, height: 320 };
    frame.draw(|root| {
        let milliseconds = |span: &Duration| span.as_nanos() as f64 / 1e6;
        let scale = Scale::of(latencies.iter().map(milliseconds));
        let log_fraction = |remaining: usize| libm::log10(remaining as f64 / total as f64);
        let y_axis = frame::range(log_fraction(1) - 0.25, 0.1);
        let floor = y_axis.start;
        let mut chart =
            frame::plot_area(root, frame::HEADER_HEIGHT, 64, scale.range.clone(), y_axis);
        let mut mesh = chart.configure_mesh();
        mesh.disable_mesh().x_desc("latency (ms)").y_desc("without a response (%)");
        mesh.axis_style(MUTED).label_style(frame::label_style(TEXT));
        let x_label = |value: &f64| scale.label(*value);
        let y_axis = |position: &f64| percent(*position);
        mesh.x_label_formatter(&x_label).y_label_formatter(&y_axis);
        mesh.draw().expect(frame::INFALLIBLE);
        let mut path = vec![(scale.range.start, 0.0)];
        for (nth, span) in latencies.iter().enumerate() {
            let x = scale.position(milliseconds(span));
            let remaining = total - nth - 1;
            let before = path.last().map_or(0.0, |point| point.1);
            path.push((x, before));
            path.push((x, if remaining == 0 { floor } else { log_fraction(remaining) }));
        }
        if unanswered > 0 {
            path.push((scale.range.end, log_fraction(unanswered)));
        }
        let line = PathElement::new(frame::downsample(&chart, &path), PRIMARY.stroke_width(2));
        chart.plotting_area().draw(&line).expect(frame::INFALLIBLE);
        if unanswered > 0 {
            let cross =
                Cross::new((scale.range.end, log_fraction(unanswered)), 5, DANGER.stroke_width(2));
            chart.plotting_area().draw(&cross).expect(frame::INFALLIBLE);
        }
    })
}

/// Labels a position on the logarithmic axis as a percentage, at powers of ten only.
fn percent(position: f64) -> String {
    let is_integer = (position - position.round()).abs() < 1e-6;
    if is_integer {
        frame::format_number(libm::exp10(position.round()) * 100.0)
    } else {
        String::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_title_reports_only_quantiles_with_enough_samples() {
        let latencies: Vec<Duration> = (1..=98).map(Duration::from_millis).collect();
        let title = chart_title(&latencies, 100);
        assert_eq!(title, "1 in 10 waited longer than 90ms, 2 operations never answered (n = 100)");
        let latencies: Vec<Duration> = (1..=150).map(Duration::from_millis).collect();
        let title = chart_title(&latencies, 200);
        let expected = "Half waited longer than 100ms, 50 operations never answered (n = 200)";
        assert_eq!(title, expected);
    }

    #[test]
    fn only_powers_of_ten_are_labelled() {
        assert_eq!(["100", "1", ""].map(str::to_owned), [0.0, -2.0, -0.5].map(percent));
    }
}
