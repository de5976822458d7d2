//! Chart of read staleness: the number of newer versions that each read missed.
//!
//! ```text
//!   versions  2 │        ✕            a point per read; a cross is stale
//!   behind    0 │ ·· ··· ·  ··
//! ```
//!
//! The history checker computes the counts; see `checkers/history/staleness.rs`.

use super::{
    Chart,
    frame::{self, ChartFrame, DANGER, LegendEntry, LegendSymbol, PRIMARY, Scale, cell, seconds},
};
use crate::{
    checkers::history::recorder::read_lags,
    engine::events::operations::{OpOutcome, Operation},
    report::prelude::*,
};
use plotters::{
    element::{Circle, Cross},
    prelude::*,
};
use std::fmt::Write as _;

/// A successful read and its staleness.
struct ReadSample<'r> {
    entry: &'r HistoryEntry,
    key: u32,
    value: Option<i64>,
    /// The number of newer versions that the read missed.
    missed: u64,
}

/// Charts read staleness, or returns `None` unless the run has both reads and writes.
pub(super) fn staleness(run: &Run) -> Option<Chart> {
    let is_write = |entry: &HistoryEntry| {
        matches!(entry.operation, Operation::Write { .. } | Operation::Cas { .. })
    };
    run.history.iter().find(|entry| is_write(entry))?;
    let reads = read_lags(&run.history).into_iter().filter_map(|(index, missed)| {
        let entry = &run.history[index];
        match (entry.operation, entry.ending) {
            (Operation::Read { key }, Some((_, OpOutcome::Ok(value)))) => {
                Some(ReadSample { entry, key, value, missed })
            }
            _ => None,
        }
    });
    let reads: Vec<ReadSample<'_>> = reads.collect();
    let worst = reads.iter().map(|read| read.missed).max()?;
    let title = chart_title(&reads, worst);
    let svg = draw(run, &title, &reads, worst);
    Some(Chart { title, svg, csv: to_csv(run, &reads) })
}

fn chart_title(reads: &[ReadSample<'_>], worst: u64) -> String {
    let total = reads.len();
    let stale = reads.iter().filter(|read| read.missed > 0).count();
    if stale == 0 {
        return format!("No read missed a write that had ended before it (n = {total})");
    }
    let versions = if worst == 1 { "version" } else { "versions" };
    format!("{stale} of {total} reads were stale, at most {worst} {versions} behind (n = {total})")
}

const LEGEND: [LegendEntry<'static>; 2] = [
    LegendEntry { name: "fresh", colour: PRIMARY, shape: LegendSymbol::Circle },
    LegendEntry { name: "stale", colour: DANGER, shape: LegendSymbol::Cross },
];

fn draw(run: &Run, title: &str, reads: &[ReadSample<'_>], worst: u64) -> String {
    let description = "A point per read: how many newer versions it missed; crosses are stale.";
    let frame = ChartFrame { title, description, legend: &LEGEND, height: 320 };
    frame.draw_run(run, |root| {
        let scale = Scale::of(std::iter::once(worst.max(1) as f64));
        let times = frame::time_range(run);
        let versions = frame::range(-0.3, scale.range.end);
        let mut chart = frame::plot_area(root, frame::HEADER_HEIGHT, 64, times, versions);
        frame::draw_fault_bands(&mut chart, run, &RunSpans::of(run));
        let integer_label = |value: &f64| {
            if value.fract() == 0.0 { frame::format_number(*value) } else { String::new() }
        };
        frame::draw_axes(
            &mut chart,
            "time of the request (s)",
            "versions behind",
            Some(&integer_label),
        );
        // Draw only one marker per pixel.
        let mut drawn = Set::new();
        for read in reads {
            let position = (seconds(read.entry.invoked_at), read.missed as f64);
            if !drawn.insert(chart.backend_coord(&position)) {
                continue;
            }
            let area = chart.plotting_area();
            if read.missed == 0 {
                area.draw(&Circle::new(position, 3, PRIMARY.mix(0.6).filled()))
                    .expect(frame::INFALLIBLE);
            } else {
                area.draw(&Cross::new(position, 5, DANGER.stroke_width(2)))
                    .expect(frame::INFALLIBLE);
            }
        }
    })
}

fn to_csv(run: &Run, reads: &[ReadSample<'_>]) -> String {
    let mut csv = "op,node,key,value,asked_ns,versions_behind\n".to_owned();
    for ReadSample { entry, key, value, missed } in reads {
        let node = cell(run.catalog.node(entry.node));
        let invoked = entry.invoked_at.as_nanos();
        let value = value.map_or_else(String::new, |value| value.to_string());
        _ = writeln!(csv, "{},{node},{key},{value},{invoked},{missed}", entry.op);
    }
    csv
}
