//! Renders a run as a self-contained, interactive HTML report.
//!
//! ```text
//!   Run, Plan ──▶ events · states · context ─────JSON──┐
//!   Story ──▶ opening ─────────────────────────────────┤
//!   page/*.js, page/*.css ─────────────────────────────┴─▶ document ──▶ one HTML file
//! ```
//!
//! The file embeds the data and the viewer and fetches nothing, so it can be attached to a ticket.
//! The viewer is plain JavaScript without a framework or build step, so that reports still open in
//! ten years. Verdicts and witnesses are in the markup and are readable without scripts.
//!
//! Limits: details cover at most `events_max` events around the violation. The overview covers the
//! whole run.

mod context;
mod diff;
pub(super) mod document;
mod events;
mod opening;
mod states;
mod strings;

pub(crate) use self::{
    document::viewer_module,
    opening::{sequence_drawings, story_html, waterfall_drawings},
    states::snapshot_fields,
};

use super::{
    charts,
    space_time::{message_name, violation_excerpt},
    story::{Followed, Story},
};
use crate::{base::order::Order as _, engine::observe::trace::ENGINE_EPOCH, report::prelude::*};
use context::RunContext;
use events::{EventColumns, Overview};
use serde::Serialize;
use states::StateHistory;
use std::ops::Range;
use strings::StringInterner;

/// Two charts fit side by side on a laptop's screen.
const LEAD_CHARTS_MAX: usize = 2;

/// Options for the HTML report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageOptions {
    /// The command that reproduces the run.
    pub command: String,
    /// A sentence stating whether the run met the scenario's expectation.
    pub expected: String,
    /// Maximum number of events included in detail.
    pub events_max: usize,
}

impl Default for PageOptions {
    fn default() -> Self {
        Self { command: String::new(), expected: String::new(), events_max: 50_000 }
    }
}

/// Renders a recorded run as an HTML document. The output is deterministic.
///
/// # Panics
/// Panics if `run` was not recorded from `plan`.
pub fn page(run: &Run, plan: &Plan, options: &PageOptions) -> String {
    page_following(run, plan, options, None)
}

/// Like [`page`], with the work on one key in place of the request that a pass would show.
pub(crate) fn page_following(
    run: &Run,
    plan: &Plan,
    options: &PageOptions,
    followed: Option<&Followed>,
) -> String {
    let window = detail_window(run, options.events_max);
    let mut strings = StringInterner::default();
    let mut data = ViewerData::events(run, plan, options, window.clone(), &mut strings);
    let story = Story::of(run);
    if let Some(story) = &story {
        let steps = story.steps.iter().filter_map(|step| step.event);
        data.excerpt =
            violation_excerpt(run, story).into_iter().chain(steps).map(|it| it.0).collect();
        data.excerpt.order();
        data.excerpt.dedup();
    }
    data.states = StateHistory::of(run, plan, window, &data.excerpt, &mut strings);
    data.add_charts(run, plan);
    data.choose_lead_charts(run, story.as_ref());
    data.strings = strings.into_strings();
    document::document(run, plan, story.as_ref(), followed, options, &data)
}

/// The JSON data that the viewer reads.
#[derive(Serialize)]
pub(crate) struct ViewerData<'a> {
    schema: &'static str,
    about: RunMetadata<'a>,
    ends: Vec<context::EndpointInfo>,
    events: EventColumns,
    /// The events that explain the first violation. The diagram opens on them.
    excerpt: Vec<u32>,
    /// The name of each message type, by label.
    messages: Vec<&'a str>,
    overview: Overview,
    background: RunContext,
    states: StateHistory,
    charts: Vec<EmbeddedChart>,
    /// The names of the charts that stand outside the folded parts.
    lead_charts: Vec<&'static str>,
    scenario: &'a str,
    strings: Vec<String>,
}

impl<'a> ViewerData<'a> {
    /// Returns the data without node states and charts, which are slow to compute. The detailed
    /// events start at `from`, or by default surround the violation.
    pub(crate) fn brief(
        run: &'a Run,
        plan: &'a Plan,
        options: &'a PageOptions,
        from: Option<Time>,
    ) -> Self {
        let window = match from {
            Some(from) => {
                let start_max = run.entries.len().saturating_sub(options.events_max);
                let start = run.entries.partition_point(|entry| entry.at < from).min(start_max);
                start..start + options.events_max.min(run.entries.len())
            }
            None => detail_window(run, options.events_max),
        };
        let mut strings = StringInterner::default();
        let data = Self::events(run, plan, options, window, &mut strings);
        Self { strings: strings.into_strings(), ..data }
    }

    pub(crate) fn add_charts(&mut self, run: &Run, plan: &Plan) {
        let charts = charts::all(run, plan).into_iter();
        self.charts = charts.map(|(name, chart)| EmbeddedChart::of(name, chart)).collect();
    }

    fn choose_lead_charts(&mut self, run: &Run, story: Option<&Story>) {
        self.lead_charts = charts::bearing_on_verdict(run, story.map(|story| story.property));
        self.lead_charts.retain(|name| self.charts.iter().any(|chart| chart.name == *name));
        self.lead_charts.truncate(LEAD_CHARTS_MAX);
    }

    /// Returns the data with `excerpt`, `states`, `charts` and `strings` left empty.
    fn events(
        run: &'a Run,
        plan: &'a Plan,
        options: &'a PageOptions,
        window: Range<usize>,
        strings: &mut StringInterner,
    ) -> Self {
        let formatter = EventFormatter::of(run);
        Self {
            schema: "splitbrain.report/1",
            about: RunMetadata::of(run, options),
            ends: context::endpoints(run, &formatter),
            messages: run.catalog.messages.names().iter().map(|it| message_name(it)).collect(),
            events: EventColumns::of(run, &formatter, window, strings),
            excerpt: Vec::new(),
            overview: Overview::of(run),
            background: RunContext::of(run, plan, &RunSpans::of(run)),
            states: StateHistory::default(),
            charts: Vec::new(),
            lead_charts: Vec::new(),
            scenario: &plan.text,
            strings: Vec::new(),
        }
    }
}

#[derive(Serialize)]
struct RunMetadata<'a> {
    title: &'a str,
    name: &'a str,
    protocol: &'a str,
    seed: String,
    hash: String,
    epoch: u32,
    command: &'a str,
    end: u64,
    total: usize,
    nodes: usize,
}

impl<'a> RunMetadata<'a> {
    fn of(run: &'a Run, options: &'a PageOptions) -> Self {
        Self {
            title: &run.title,
            name: &run.name,
            protocol: &run.protocol,
            seed: run.seed.to_string(),
            hash: format!("{:032x}", run.hash),
            epoch: ENGINE_EPOCH,
            command: &options.command,
            end: crate::report::causality::spans::simulated_until(run).as_nanos(),
            total: run.entries.len(),
            nodes: run.catalog.nodes.len(),
        }
    }
}

/// A chart embedded in the page, with a preview of its data.
#[derive(Serialize)]
struct EmbeddedChart {
    name: &'static str,
    title: String,
    svg: String,
    /// The header and the first rows of the CSV.
    csv: String,
    /// The number of data rows before truncation.
    rows: usize,
}

impl EmbeddedChart {
    fn of(name: &'static str, charts::Chart { title, svg, csv }: charts::Chart) -> Self {
        /// Rows in the preview. The full CSV can be exported separately.
        const ROWS_MAX: usize = 500;
        let rows = csv.lines().count().saturating_sub(1);
        let csv = csv.split_inclusive('\n').take(ROWS_MAX + 1).collect();
        Self { name, title, svg, csv, rows }
    }
}

/// Selects the entries to include in detail, with the violation three quarters of the way through.
fn detail_window(run: &Run, events_max: usize) -> Range<usize> {
    let total = run.entries.len();
    if total <= events_max {
        return 0..total;
    }
    let cited = run.judgements.iter().filter_map(|result| match &result.verdict {
        Verdict::Violated(witness) => witness.citations.iter().map(|one| one.event).min(),
        _ => None,
    });
    let focus = cited.min().unwrap_or(EventId(1));
    let index = run.entries.partition_point(|entry| entry.event < focus);
    let start = index.saturating_sub(events_max * 3 / 4).min(total - events_max);
    start..start + events_max
}

#[cfg(test)]
mod tests;
