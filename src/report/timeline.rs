//! Renders a run as a text timeline, with one line per event and one lifeline per node.
//!
//! ```text
//!     time       c  p1 p2
//!     0.049s     ●  │  │   c → p1  Prepare(t0)
//!     0.052s     │  ○  │   p1 ← c  Prepare(t0)
//!                │  ▣  │   p1  fsyncs Prepared(t0)
//!                ╎  ┃  │   ⋯ 4.8s ⋯           ╎ down   ┃ in doubt
//! ```
//!
//! As in a log, time runs down and descriptions are on the right. Repeated rounds are collapsed and
//! idle periods take one line, so a run full of retries still fits on a screen. There are no
//! arrows, because a delivery can be many lines below its send and arrows would cover other events.
//!
//! Limits: lifelines are omitted if there are too many nodes for the width.

use super::{
    event_format::{cited_events, is_global, legend_label, symbol},
    repeats::{CollapsedRow, collapse_repeats},
    text::{clip, display_width, format_duration, format_instant, pad},
};
use crate::{
    engine::network::Endpoint,
    report::{
        causality::spans::{Lifeline, LifelineStatus, median_gap},
        prelude::*,
    },
};
use std::{collections::BTreeSet, fmt::Write as _};

/// The width, time range and event filter of a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimelineOptions {
    /// Maximum line width in columns. Values below 40 are treated as 40.
    pub width: usize,
    /// The first instant shown.
    pub from: Option<Time>,
    /// The last instant shown.
    pub to: Option<Time>,
    /// Selects the events to show.
    pub only: EventFilter,
}

impl Default for TimelineOptions {
    fn default() -> Self {
        Self { width: 100, from: None, to: None, only: EventFilter::default() }
    }
}

/// Selects timeline events. An event must match every non-empty criterion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventFilter {
    /// Keeps global events and those that involve one of these endpoints. Empty matches all.
    pub ends: BTreeSet<Endpoint>,
    /// Keeps events whose description contains this text, such as `t3`.
    pub containing: Option<String>,
    /// Keeps events with these ids. Empty matches all.
    pub events: BTreeSet<EventId>,
}

impl EventFilter {
    fn matches(&self, entry: &TraceEntry, formatter: &EventFormatter<'_>) -> bool {
        let involved = self.ends.is_empty()
            || is_global(entry.kind)
            || self.ends.contains(&entry.who)
            || self.ends.contains(&entry.peer);
        let listed = self.events.is_empty() || self.events.contains(&entry.event);
        let contains = |part: &String| formatter.line(entry).contains(part.as_str());
        involved && listed && self.containing.as_ref().is_none_or(contains)
    }
}

/// Renders the timeline of a recorded run. The width only selects the lifelines: no line is truncated.
pub fn timeline(run: &Run, options: &TimelineOptions) -> String {
    let formatter = EventFormatter::of(run);
    let entries: Vec<&TraceEntry> = run
        .entries
        .iter()
        .filter(|entry| options.from.is_none_or(|from| from <= entry.at))
        .filter(|entry| options.to.is_none_or(|to| entry.at <= to))
        .filter(|entry| options.only.matches(entry, &formatter))
        .collect();
    if entries.is_empty() {
        return "no recorded event matches\n".to_owned();
    }
    let width = options.width.max(WIDTH_MIN);
    let lanes = lanes(run, &formatter, width);
    let cited = cited_events(run);
    Timeline { formatter, lanes, cited, width, time_width: 0, out: String::new() }.draw(&entries)
}

const WIDTH_MIN: usize = 40;
const NAME_COLUMNS_MAX: usize = 8;
/// Gaps longer than this multiple of the median gap get their own line.
const IDLE_GAP_FACTOR: u64 = 20;

struct Timeline<'a> {
    formatter: EventFormatter<'a>,
    lanes: Vec<Lane>,
    /// The properties whose witnesses cite each event.
    cited: Table<EventId, Vec<&'static str>>,
    width: usize,
    time_width: usize,
    out: String,
}

/// The timeline column of one endpoint.
struct Lane {
    endpoint: Endpoint,
    name: String,
    width: usize,
    lifeline: Lifeline,
}

impl Timeline<'_> {
    fn draw(mut self, entries: &[&TraceEntry]) -> String {
        let idle_threshold = median_gap(entries.iter().map(|entry| entry.at)) * IDLE_GAP_FACTOR;
        let rows = collapse_repeats(entries, |event| {
            self.cited.contains_key(&event) || !self.formatter.printed(event).is_empty()
        });
        let times = times(entries, &rows);
        self.time_width = times.iter().map(|time| display_width(time)).max().unwrap_or(0);
        self.write_header();
        let mut latest = entries[0].at;
        for (row, time) in rows.iter().zip(&times) {
            latest = match *row {
                CollapsedRow::Single(index) => {
                    self.write_idle_gap(latest, entries[index].at, idle_threshold);
                    self.write_event(entries[index], time);
                    entries[index].at
                }
                CollapsedRow::Repeat { length, times, last } => {
                    self.write_repeat(length, times, entries[last].at);
                    entries[last].at
                }
            };
        }
        self.write_legend(entries);
        self.out
    }

    fn push(&mut self, line: &str) {
        _ = writeln!(self.out, "{}", line.trim_end());
    }

    fn write_header(&mut self) {
        let names: String = self.lanes.iter().map(|lane| pad(&lane.name, lane.width)).collect();
        let line = format!("{}  {names}", pad("time", self.time_width));
        self.push(&line);
    }

    fn write_event(&mut self, entry: &TraceEntry, time: &str) {
        let cells: String = self.lanes.iter().map(|lane| lane.cell(entry)).collect();
        let left = format!("{}  {cells} ", pad(time, self.time_width));
        let cited = self.cited.get(&entry.event);
        let note =
            cited.map_or_else(String::new, |properties| format!("  ◄ {}", properties.join(", ")));
        let mut description = self.formatter.line(entry);
        if self.lanes.is_empty() {
            description = format!("{} {description}", symbol(entry.kind));
        }
        self.push(&format!("{left}{description}{note}"));
        self.write_printed(entry);
    }

    /// Writes the named events and printed lines of an event.
    fn write_printed(&mut self, entry: &TraceEntry) {
        for line in self.formatter.printed(entry.event) {
            let cells: String = self.lanes.iter().map(|lane| lane.idle_cell(entry.at)).collect();
            _ = writeln!(self.out, "{}  {cells}   {line}", pad("", self.time_width));
        }
    }

    /// Writes a note between events, continuing the lifelines in their state at `at`.
    fn write_note(&mut self, at: Time, note: &str) {
        let cells: String = self.lanes.iter().map(|lane| lane.idle_cell(at)).collect();
        let line = format!("{}  {cells} ⋯ {note} ⋯", pad("", self.time_width));
        self.push(&line);
    }

    fn write_idle_gap(&mut self, since: Time, until: Time, threshold: Duration) {
        let span = until.saturating_since(since);
        if threshold < span {
            self.write_note(since, &format!("idle for {}", format_duration(span)));
        }
    }

    fn write_repeat(&mut self, length: usize, times: usize, until: Time) {
        let until_text = until.as_seconds_text(3);
        let lines = if length == 1 { "line" } else { &format!("{length} lines") };
        self.write_note(until, &format!("the {lines} above ×{}, until {until_text}", times + 1));
    }

    /// Writes a legend of the symbols used.
    fn write_legend(&mut self, entries: &[&TraceEntry]) {
        let mut parts: Vec<String> = Vec::new();
        let symbols = entries
            .iter()
            .map(|entry| format!("{} {}", symbol(entry.kind), legend_label(entry.kind)));
        let lines = ["╎ down", "┃ in doubt"].map(str::to_owned);
        for part in symbols.chain(if self.lanes.is_empty() { Vec::new() } else { lines.to_vec() }) {
            if !parts.contains(&part) {
                parts.push(part);
            }
        }
        let mut line = String::new();
        self.out.push('\n');
        for part in parts {
            if self.width < display_width(&line) + display_width(&part) + 2 {
                self.push(&line);
                line.clear();
            }
            line += &part;
            line += "  ";
        }
        self.push(&line);
    }
}

impl Lane {
    /// Returns this lane's cell in the row of `entry`.
    fn cell(&self, entry: &TraceEntry) -> String {
        if is_global(entry.kind) {
            return symbol(entry.kind).to_string() + &"╌".repeat(self.width - 1);
        }
        // Mark a lost message at its intended receiver.
        let endpoint =
            if matches!(entry.kind, TraceKind::Lose(_)) { entry.peer } else { entry.who };
        if endpoint == self.endpoint {
            pad(&symbol(entry.kind).to_string(), self.width)
        } else {
            self.idle_cell(entry.at)
        }
    }

    /// Returns the lifeline segment for a row without an event in this lane.
    fn idle_cell(&self, at: Time) -> String {
        let line = match self.lifeline.at(at) {
            LifelineStatus::Running => "│",
            LifelineStatus::InDoubt => "┃",
            LifelineStatus::Paused => ":",
            LifelineStatus::Downtime => "╎",
        };
        pad(line, self.width)
    }
}

/// Returns the lanes that fit the width: clients and nodes, only nodes, or none.
fn lanes(run: &Run, formatter: &EventFormatter<'_>, width: usize) -> Vec<Lane> {
    let nodes = run.catalog.nodes.len() as u16;
    let spans = RunSpans::of(run);
    let lane = |end: u16| {
        let name = clip(&formatter.name(Endpoint(end)), NAME_COLUMNS_MAX);
        let width = display_width(&name).max(2) + 1;
        Lane { endpoint: Endpoint(end), name, width, lifeline: spans.lifeline(NodeId(end)) }
    };
    let choices = [(nodes..nodes + run.clients).chain(0..nodes), (0..0).chain(0..nodes)];
    for ends in choices {
        let lanes: Vec<Lane> = ends.map(lane).collect();
        if lanes.iter().map(|lane| lane.width).sum::<usize>() <= width * 2 / 5 {
            return lanes;
        }
    }
    Vec::new()
}

/// Formats each row's time precisely enough to distinguish it from the row above. Repeated times
/// are left blank.
fn times(entries: &[&TraceEntry], rows: &[CollapsedRow]) -> Vec<String> {
    let mut above = None;
    let time = |row: &CollapsedRow| match *row {
        CollapsedRow::Single(index) => {
            let at = entries[index].at;
            let before = above.replace(at);
            if before == Some(at) { String::new() } else { format_instant(at, before) }
        }
        CollapsedRow::Repeat { last, .. } => {
            above = Some(entries[last].at);
            String::new()
        }
    };
    rows.iter().map(time).collect()
}

#[cfg(test)]
mod tests {
    use super::{
        super::fixture::{
            TestScenario, assert_golden, run_with_unsafe_strings, single_event_run, unrecorded_run,
        },
        *,
    };

    #[test]
    fn a_blocked_run_matches_the_golden_timeline() {
        let run = TestScenario::coordinator_crash().run(42);
        let output = timeline(&run, &TimelineOptions::default());
        assert_golden("timeline.txt", &output);
    }

    #[test]
    fn a_timeline_has_no_control_characters_and_repeats_at_any_width() {
        for run in [
            TestScenario::busy().run(7),
            run_with_unsafe_strings(),
            single_event_run(),
            unrecorded_run(),
        ] {
            for width in [40, 72, 100] {
                let output = timeline(&run, &TimelineOptions { width, ..Default::default() });
                assert!(output.chars().all(|symbol| symbol == '\n' || !symbol.is_control()));
                assert_eq!(
                    output,
                    timeline(&run, &TimelineOptions { width, ..Default::default() })
                );
            }
        }
    }

    #[test]
    fn a_filter_keeps_only_matching_events() {
        let run = TestScenario::busy().run(7);
        let only = EventFilter { containing: Some("t3".to_owned()), ..EventFilter::default() };
        let from = Some(Time::from_millis(50));
        let output = timeline(&run, &TimelineOptions { from, only, ..Default::default() });
        let lines = output.lines().skip(1).take_while(|line| !line.is_empty());
        assert!(
            lines.filter(|line| !line.contains('⋯')).all(|line| line.contains("t3")),
            "{output}"
        );
        let only = EventFilter { containing: Some("nowhere".to_owned()), ..EventFilter::default() };
        let output = timeline(&run, &TimelineOptions { only, ..Default::default() });
        assert_eq!(output, "no recorded event matches\n");
    }
}
