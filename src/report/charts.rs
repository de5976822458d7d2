//! SVG charts of a run, each with its data as CSV.
//!
//! ```text
//!   sequence     │──▶│◀──│        the steps of the story, with a lane per node
//!   waterfall    ▬▬▬ ▬ ●          a system's story: its requests across the components
//!   violation    ▬●▬ ▬▬ ●         the first violation: cited events and the state around them
//!   deadlock     t1 ⇄ t2          a cycle of transactions that wait for each other
//!   recovery     [1 … 40][41 42]  a write-ahead log: its checkpoint, the replayed and the lost records
//!   in doubt     p1 ▬▬▬▬▬▬▬▬▬     one bar per transaction and node, faded while the node is down
//!   doubts       ▁▂▅▇█            distribution of time in doubt
//!   locks        ░▒█▒░ ✕          one row per key: lock utilization and conflicts
//!   sagas        ▁▂▃▂▁            running and compensating sagas, stacked
//!   saga_strips  ▬●▬●▬▲▬          one row per saga: steps and compensations
//!   breakers     ▁▁██▄▁           one row per circuit breaker: closed, half open, open
//!   backlog      ▁▃▅▃▁            accepted messages not yet processed, and the oldest one's age
//!   unpublished  ▁▃▅▃▁            committed changes not yet published, and the oldest one's age
//!   inboxes      ▁▃▅▃▁            events queued at busy nodes
//!   at risk      ▁▂▁▂▁            unsynced log records, which a crash would lose
//!   lag          ▁▂▁▂▁            replication lag, in changes and in time
//!   raft_logs    1 1 2 4          each node's log by term, and the leaders over time
//!   syncs        ▁▅▇▅▁            requested and completed syncs per time window
//!   clocks       ──┐__            clock offsets from true time
//!   staleness    ·  ✕  ·          one point per read: newer versions that it missed
//!   divergence   ▁▂▂▁             registers on which replicas disagree
//!   answers      ▔▔▁▁▔            requests and their outcomes per time window
//!   latency      ·  ·· ·  ▲  ✕    one point per operation, shaped by outcome
//!   distribution ▁▂▅▇█            latency distribution
//!   tail         ▔▔╲_             tail latency
//!   messages     ▬▬▬▬             message counts by kind, and forced writes
//! ```
//!
//! A chart is drawn whenever the run's facts, history or probes provide the data it needs,
//! regardless of the protocol. Time charts mark faults and violations, and have a caption that
//! lists the faults. Except for the first five and `raft_logs`, they share the time axis, so they
//! can be stacked and compared. Their titles state a finding and its sample size. The `plotters`
//! dependency is private to this module; `frame` lists its pitfalls.

pub mod xy_plot;

mod breakers;
mod caption;
mod clocks;
pub(super) mod crash_image;
pub(super) mod deadlock;
mod faults;
mod frame;
mod gantt;
mod heat;
mod lag;
mod lanes;
mod locks;
mod open_counts;
mod over_time;
mod placement;
mod queues;
mod raft_logs;
pub(super) mod recovery;
mod saga_strips;
mod scene;
mod staleness;
mod strips;
mod syncs;
mod tail;
mod time_series;
mod totals;
mod violation;

pub use frame::cell;
pub(super) use violation::{omitted_safeguards, state_figure};

use super::{
    event_format::OperationFormatter,
    heat_map::HeatMap,
    probes::GaugeSeries,
    story::{RequestStory, Story, sequence::Sequence, waterfall::Waterfall},
};
use crate::{
    base::{
        order::Order as _,
        table::Set,
        time::{Duration, Time},
    },
    engine::events::operations::{HistoryEntry, OpOutcome},
    report::causality::spans::RunSpans,
    scenario::{plan::Plan, run::Run},
};
use frame::{
    ChartFrame, DANGER, LegendEntry, LegendSymbol, PRIMARY, Scale, TEXT, WARNING, seconds,
};
use plotters::{
    element::{Circle, Cross, PathElement, TriangleMarker},
    prelude::*,
};

/// A rendered chart and its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chart {
    /// The main finding, as a sentence.
    pub title: String,
    /// The chart as an SVG document.
    pub svg: String,
    /// The data as CSV.
    pub csv: String,
}

/// The beginnings of the names of properties, each with the chart that measures what they bound.
const MEASURES: [(&str, &str); 18] = [
    ("no_deadlock", "locks"),
    ("heuristics.", "in_doubt"),
    ("no_blocking", "in_doubt"),
    ("atomic_commit.termination", "in_doubt"),
    ("staleness.", "staleness"),
    ("replicas_agree", "divergence"),
    ("strong_convergence", "divergence"),
    ("copy_lag", "lag"),
    ("read_models.lag", "lag"),
    ("takeover.", "lag"),
    ("delivery.at_least_once", "backlog"),
    ("publication.no_loss", "unpublished"),
    ("recovery.acknowledged", "at_risk"),
    ("saga.termination", "saga_strips"),
    ("progress", "answers"),
    ("answered.", "answers"),
    ("goodput.", "answers"),
    ("raft.", "raft_logs"),
];

/// Returns the names of the charts that bear on a run's verdict, the most telling first: those of
/// the violated property, or without one, those of all properties and then the clients' view.
pub(super) fn bearing_on_verdict(run: &Run, violated: Option<&str>) -> Vec<&'static str> {
    let properties: Vec<&str> = match violated {
        // The story of Raft's violation already has the logs.
        Some(property) if property.starts_with("raft.") => Vec::new(),
        Some(property) => vec![property],
        None => run.judgements.iter().map(|result| result.property).collect(),
    };
    let mut names = Vec::new();
    for (prefix, chart) in MEASURES {
        if properties.iter().any(|it| it.starts_with(prefix)) && !names.contains(&chart) {
            names.push(chart);
        }
    }
    if violated.is_none() && REQUESTS_MIN <= run.history.len() && !names.contains(&"answers") {
        names.push("answers");
    }
    names
}

/// The number of requests from which their rates are worth a place on a report's first page.
const REQUESTS_MIN: usize = 20;

/// Charts the time in doubt and the locks held, per node and transaction.
pub fn in_doubt(run: &Run) -> Chart {
    gantt::in_doubt(run)
}

/// Returns every chart for which the run has data, with its name. The sequence diagram comes first:
/// that of the violation, followed by the chart that shows it best, or else that of one request.
///
/// # Panics
/// Panics if `run` was not produced from `plan`.
pub fn all(run: &Run, plan: &Plan) -> Vec<(&'static str, Chart)> {
    let mut charts = build_charts(run, &GaugeSeries::of(run, plan));
    let story = Story::of(run);
    if let Some(chart) = violation::violation(run, plan, story.as_ref()) {
        charts.insert(0, ("violation", chart));
        let first = match caption::violations(run)[0].property {
            "no_blocking" => "in_doubt",
            property if property.starts_with("raft.") => "raft_logs",
            _ => "violation",
        };
        charts.order_by_key(|(name, _)| *name != first);
    }
    let waterfall = story.as_ref().and_then(|story| Waterfall::of(run, Some(story)));
    let steps = story.as_ref().map_or(&[][..], |story| &story.steps);
    if let Some(deadlock) = deadlock::Deadlock::of(run, steps) {
        charts.insert(
            if deadlock.is_told { 0 } else { charts.len() },
            ("deadlock", deadlock.chart()),
        );
    }
    if let Some(image) = story.as_ref().and_then(|story| crash_image::CrashImage::of(run, story)) {
        charts.push(("crash_image", image.chart()));
    }
    if let Some((story, waterfall)) = story.as_ref().zip(waterfall) {
        charts.insert(0, ("waterfall", waterfall.chart(run, story)));
    }

    let story = story.or_else(|| Some(RequestStory::of(run)?.story));
    if let Some(recovery) = story.as_ref().and_then(|story| recovery::Recovery::of(run, story)) {
        charts.push(("recovery", recovery.chart()));
    }
    if let Some(sequence) = story.as_ref().and_then(|story| Sequence::of(run, story)) {
        charts.insert(0, ("sequence", sequence.chart()));
    }
    charts
}

fn build_charts(run: &Run, probes: &GaugeSeries) -> Vec<(&'static str, Chart)> {
    let has_doubts = !RunSpans::of(run).in_doubt.is_empty();
    let charts = [
        ("in_doubt", has_doubts.then(|| in_doubt(run))),
        ("doubts", totals::in_doubt_cdf(run)),
        ("locks", locks::locks(run)),
        ("sagas", open_counts::sagas(run)),
        ("saga_strips", saga_strips::saga_strips(run)),
        ("breakers", breakers::breakers(run, probes)),
        ("backlog", queues::backlog(run)),
        ("unpublished", queues::unpublished(run)),
        ("inboxes", queues::inboxes(run, probes)),
        ("at_risk", open_counts::at_risk(run)),
        ("lag", queues::replication_lag(run).or_else(|| lag::lag(run))),
        ("raft_logs", raft_logs::raft_logs(run)),
        ("syncs", syncs::syncs(run)),
        ("clocks", clocks::clocks(run, probes)),
        ("staleness", staleness::staleness(run)),
        ("divergence", over_time::divergence(run)),
        ("answers", (!run.history.is_empty()).then(|| over_time::throughput(run))),
        ("latency", Some(latency(run))),
        ("distribution", totals::latency_cdf(run)),
        ("tail", tail::tail(run)),
        ("messages", totals::messages(run)),
    ];
    charts.into_iter().filter_map(|(name, chart)| Some((name, chart?))).collect()
}

/// Renders a heat map of fault outcomes as SVG.
pub fn heat(map: &HeatMap) -> String {
    heat::render(map)
}

/// Charts the latency of each operation. Pending operations are measured up to the end of the run.
pub fn latency(run: &Run) -> Chart {
    let mut points: Vec<LatencyPoint> =
        run.history.iter().map(|entry| latency_point(run, entry)).collect();
    points.order_by_key(|dot| (dot.at, dot.latency));
    let title = latency_title(&points);
    let description = "A point per operation: its start time and its latency. Circles succeeded, \
                       triangles failed, and crosses timed out or are pending. Lines are \
                       percentiles of the successful ones, for each sixteenth of the run.";
    let frame = ChartFrame { title: &title, description, legend: &LEGEND, height: 420 };
    let svg = frame.draw_run(run, |root| {
        let milliseconds = points.iter().map(|dot| dot.latency.as_nanos() as f64 / 1e6);
        let scale = Scale::of(milliseconds);
        let times = frame::time_range(run);
        let latencies = scale.range.clone();
        let mut chart = frame::plot_area(root, frame::HEADER_HEIGHT, 64, times, latencies);
        frame::draw_fault_bands(&mut chart, run, &RunSpans::of(run));
        let label = |value: &f64| scale.label(*value);
        frame::draw_axes(&mut chart, "time of the request (s)", "latency (ms)", Some(&label));
        draw_points(&mut chart, &points, &scale);
        draw_quantiles(&chart, &points, &scale);
    });
    Chart { title, svg, csv: latency_csv(run) }
}

/// The outcome of an operation, which selects its marker shape.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OperationOutcome {
    Done,
    NotDone,
    Unknown,
}

struct LatencyPoint {
    at: Time,
    latency: Duration,
    outcome: OperationOutcome,
}

fn latency_point(run: &Run, entry: &HistoryEntry) -> LatencyPoint {
    let (ended, outcome) = match entry.ending {
        Some((at, OpOutcome::Ok(_))) => (at, OperationOutcome::Done),
        Some((at, OpOutcome::NotDone)) => (at, OperationOutcome::NotDone),
        Some((at, OpOutcome::Unknown)) => (at, OperationOutcome::Unknown),
        None => (run.end.quiet_at, OperationOutcome::Unknown),
    };
    LatencyPoint {
        at: entry.invoked_at,
        latency: ended.saturating_since(entry.invoked_at),
        outcome,
    }
}

fn latency_title(points: &[LatencyPoint]) -> String {
    let count_of = |outcome| points.iter().filter(|dot| dot.outcome == outcome).count();
    let done = count_of(OperationOutcome::Done);
    let not_done = count_of(OperationOutcome::NotDone);
    let unknown = count_of(OperationOutcome::Unknown);
    let total = points.len();
    format!("Operations: {done} ok, {not_done} not done, {unknown} unknown (n = {total})")
}

fn draw_points(chart: &mut frame::PlotArea<'_, '_>, points: &[LatencyPoint], scale: &Scale) {
    // Draw only one marker per outcome and pixel.
    let mut drawn = Set::new();
    for dot in points {
        let position = (seconds(dot.at), scale.position(dot.latency.as_nanos() as f64 / 1e6));
        if !drawn.insert((dot.outcome, chart.backend_coord(&position))) {
            continue;
        }
        let series = chart.plotting_area();
        match dot.outcome {
            OperationOutcome::Done => {
                series.draw(&Circle::new(position, 3, PRIMARY.mix(0.75).filled()))
            }
            OperationOutcome::NotDone => {
                series.draw(&TriangleMarker::new(position, 5, WARNING.filled()))
            }
            OperationOutcome::Unknown => {
                series.draw(&Cross::new(position, 5, DANGER.stroke_width(2)))
            }
        }
        .expect(frame::INFALLIBLE);
    }
}

const LEGEND: [LegendEntry<'static>; 5] = [
    LegendEntry { name: "ok", colour: PRIMARY, shape: LegendSymbol::Circle },
    LegendEntry { name: "not done", colour: WARNING, shape: LegendSymbol::Triangle },
    LegendEntry { name: "unknown or pending", colour: DANGER, shape: LegendSymbol::Cross },
    LegendEntry { name: "median of ok", colour: TEXT, shape: LegendSymbol::Line(3) },
    LegendEntry { name: "95th percentile of ok", colour: TEXT, shape: LegendSymbol::Line(1) },
];

/// Draws the p50 and p95 latency of successful operations in each window with enough samples.
fn draw_quantiles(chart: &frame::PlotArea<'_, '_>, points: &[LatencyPoint], scale: &Scale) {
    const WINDOWS: usize = 16;
    const SAMPLES_MIN: usize = 8;
    let end = chart.x_range().end;
    let mut windows: Vec<Vec<Duration>> = vec![Vec::new(); WINDOWS];
    for dot in points.iter().filter(|dot| dot.outcome == OperationOutcome::Done) {
        let window = (seconds(dot.at) / end * WINDOWS as f64) as usize;
        windows[window.min(WINDOWS - 1)].push(dot.latency);
    }
    for (nth, latencies) in
        windows.iter_mut().enumerate().filter(|(_, latencies)| latencies.len() >= SAMPLES_MIN)
    {
        latencies.order();
        let edge = |nth: usize| end * nth as f64 / WINDOWS as f64;
        for (percent, width) in [(50, 3), (95, 1)] {
            let quantile = latencies[(latencies.len() * percent).div_ceil(100) - 1];
            let y = scale.position(quantile.as_nanos() as f64 / 1e6);
            let stroke = vec![(edge(nth), y), (edge(nth + 1), y)];
            let stroke = PathElement::new(stroke, TEXT.stroke_width(width));
            chart.plotting_area().draw(&stroke).expect(frame::INFALLIBLE);
        }
    }
}

fn latency_csv(run: &Run) -> String {
    let mut csv = "op,client,node,operation,invoked_ns,ended_ns,latency_ns,ending\n".to_owned();
    let formatter = OperationFormatter::of(run);
    for entry in &run.history {
        let (ended, latency, ending) = match entry.ending {
            Some((at, ending)) => {
                let elapsed = at.saturating_since(entry.invoked_at);
                let ended = at.as_nanos().to_string();
                (ended, elapsed.as_nanos().to_string(), formatter.format_outcome(entry, ending))
            }
            None => (String::new(), String::new(), "open".to_owned()),
        };
        let row = [
            entry.op.to_string(),
            run.catalog.endpoint(run.catalog.client_end(entry.client)),
            run.catalog.node(entry.node).to_owned(),
            formatter.format_request(entry),
            entry.invoked_at.as_nanos().to_string(),
            ended,
            latency,
            ending,
        ];
        csv += &(row.map(|text| cell(&text)).join(",") + "\n");
    }
    csv
}

#[cfg(test)]
mod tests {
    use super::{
        super::{
            fixture::{TestScenario, run_with_unsafe_strings, single_event_run, unrecorded_run},
            svg::assert_valid_svg,
        },
        *,
    };

    #[test]
    fn every_chart_is_valid_svg_and_deterministic() {
        for run in [
            TestScenario::coordinator_crash().run(42),
            TestScenario::busy().run(7),
            run_with_unsafe_strings(),
            single_event_run(),
            unrecorded_run(),
        ] {
            for (name, chart) in build_charts(&run, &GaugeSeries::default()) {
                assert_valid_svg(&chart.svg);
                assert!(chart.title.contains("(n = "), "{name} lacks n: {}", chart.title);
                assert!(chart.csv.lines().count() > 1 || chart.title.contains("(n = 0"), "{name}");
            }
            let probes = GaugeSeries::default();
            assert_eq!(build_charts(&run, &probes), build_charts(&run, &probes));
        }
    }

    #[test]
    fn csv_has_one_row_per_sample_and_escapes_cells() {
        let run = run_with_unsafe_strings();
        let table = in_doubt(&run).csv;
        let rows = table.lines().count();
        assert_eq!(rows, 1 + RunSpans::of(&run).in_doubt.len() + RunSpans::of(&run).locks.len());
        assert_eq!(latency(&run).csv.lines().count(), 1 + run.history.len());
        assert_eq!(cell("a,\"b"), "\"a,\"\"b\"");
        assert_eq!(cell("=1+1"), "'=1+1");
    }
}
