//! Chart of requested, completed and failed disk syncs.
//!
//! ```text
//!   per second  ▁▅▇▇▁▅▇      requested (area), completed and failed (lines), per time window
//! ```
//!
//! Syncs are the cost of durability. Protocols differ in how many an operation needs and in how
//! many operations share one. Forced log writes and file syncs both count.

use super::{
    Chart,
    frame::{DANGER, MUTED, PRIMARY, seconds},
    time_series::{self, Curve, Fill, Panel, TickLabels, step_path},
};
use crate::report::{prelude::*, text::plural};
use std::fmt::Write as _;

/// Number of time windows per run.
const WINDOWS: u64 = 48;

/// Requested, completed and failed syncs in one time window.
type SyncCounts = [u64; 3];

/// Charts sync rates, or returns `None` if no sync was requested.
pub(super) fn syncs(run: &Run) -> Option<Chart> {
    let end = super::frame::axis_end(run).as_nanos().max(1);
    let width = end.div_ceil(WINDOWS).max(1);
    let windows = count_per_window(run, width, end.div_ceil(width) as usize);
    let sum = |column: usize| windows.iter().map(|window| window[column]).sum::<u64>();
    let requested_total = sum(0);
    let done = sum(1);
    let failed = sum(2);
    if requested_total == 0 {
        return None;
    }
    let title = chart_title(run, requested_total, done, failed);
    let rate = |count: u64| count as f64 * 1e9 / width as f64;
    let line = |name: &str, colour, stroke_width, column: usize, fill| {
        let levels = windows.iter().enumerate();
        let levels =
            levels.map(|(nth, window)| (nth as f64 * width as f64 / 1e9, rate(window[column])));
        let path = step_path(levels, seconds(run.end.quiet_at));
        Curve { name: name.to_owned(), colour, width: stroke_width, path, fill }
    };
    let mut curves =
        vec![line("requested", MUTED, 1, 0, Fill::Area), line("done", PRIMARY, 3, 1, Fill::None)];
    if failed > 0 {
        curves.push(line("failed", DANGER, 2, 2, Fill::None));
    }
    let description = "The rates of requested, completed and failed syncs per time window.";
    let panel = Panel { unit: "syncs per second", tick_labels: TickLabels::Integers, curves };
    let svg = time_series::draw(run, &title, description, &[panel]);
    let mut csv = "from_ns,asked,done,failed\n".to_owned();
    for (nth, [requested, done, failed]) in windows.iter().enumerate() {
        _ = writeln!(csv, "{},{requested},{done},{failed}", nth as u64 * width);
    }
    Some(Chart { title, svg, csv })
}

fn count_per_window(run: &Run, width: u64, window_count: usize) -> Vec<SyncCounts> {
    let mut windows = vec![SyncCounts::default(); window_count];
    let window_of = |at: Time| ((at.as_nanos() / width) as usize).min(window_count - 1);
    for entry in &run.entries {
        let column = match entry.kind {
            TraceKind::Force | TraceKind::Sync => 0,
            TraceKind::Durable | TraceKind::Synced => 1,
            TraceKind::SyncFailed => 2,
            _ => continue,
        };
        windows[window_of(entry.at)][column] += 1;
    }
    windows
}

fn chart_title(run: &Run, requested: u64, done: u64, failed: u64) -> String {
    let ok = run.counters.operations.ok;
    let per_operation = if ok == 0 {
        String::new()
    } else {
        format!(", {:.1} for each operation answered ok", requested as f64 / ok as f64)
    };
    let failed = if failed == 0 { String::new() } else { format!(", {failed} failed") };
    // A sync interrupted by a crash neither completes nor fails.
    format!(
        "{} asked, {done} done{failed}{per_operation} (n = {requested})",
        plural(requested, "sync")
    )
}

#[cfg(test)]
mod tests {
    use super::{super::super::fixture::TestScenario, *};

    #[test]
    fn every_force_falls_into_one_window() {
        let run = TestScenario::busy().run(7);
        let of = |kind| run.entries.iter().filter(|entry| entry.kind == kind).count() as u64;
        let windows = count_per_window(&run, 100_000_000, 80);
        let sum = |column: usize| windows.iter().map(|window| window[column]).sum::<u64>();
        assert_eq!((sum(0), sum(1), sum(2)), (of(TraceKind::Force), of(TraceKind::Durable), 0));
        assert!(sum(1) > 0 && sum(1) <= sum(0), "a crash interrupts some syncs");
        let early = run
            .entries
            .iter()
            .find(|entry| entry.kind == TraceKind::Force)
            .expect("the run must contain a synced write");
        let window_of = (early.at.as_nanos() / 100_000_000) as usize;
        assert!(
            windows[..window_of].iter().all(|window| window[0] == 0) && windows[window_of][0] > 0
        );
    }
}
