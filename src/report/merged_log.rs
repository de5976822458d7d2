//! One log of a cluster, in simulated time: the servers' output, the faults and the drivers' lines.
//!
//! ```text
//!   3.000000s  etcd1    fault    crashes
//!   3.100000s  client1  request  etcd1 add v0000007
//!   3.101000s  etcd2    output   raft.node: lost leader at term 2
//! ```
//!
//! The report shows it around the violation, and `--export log` writes all of it.

use crate::{
    base::order::Order as _,
    engine::observe::trace::host_notes::HostActivity,
    report::{
        event_format::is_global,
        prelude::*,
        story::Story,
        svg::escape,
        text::{plural, sanitize},
    },
};
use std::fmt::Write as _;

/// The name of the export.
pub(crate) const FILE_NAME: &str = "log.txt";
/// A page has at most this many lines, a quarter of them before the one at which it opens.
const PAGE_LINES_MAX: usize = 10_000;
/// The source of a fault that has no single host.
const NETWORK: &str = "network";

struct Line {
    at: Time,
    /// The latest event before it.
    after: EventId,
    source: String,
    kind: &'static str,
    text: String,
}

fn lines(run: &Run) -> Vec<Line> {
    let mut lines = Vec::new();
    let formatter = EventFormatter::of(run);
    for entry in &run.entries {
        use TraceKind::*;
        let kind = match entry.kind {
            Crash | Pause | Cut | Disturb | SyncFailed => "fault",
            Boot | Resume | Mend | Heal => "repair",
            _ => continue,
        };
        let kind = if entry.at == Time::ZERO && entry.kind == Boot { "boot" } else { kind };
        let source =
            if is_global(entry.kind) { NETWORK.to_owned() } else { formatter.name(entry.who) };
        let text = formatter.describe_kind(entry);
        lines.push(Line { at: entry.at, after: entry.event, source, kind, text });
    }
    for note in &run.details.host_notes {
        let (kind, text) = match &note.activity {
            HostActivity::Printed(text) => ("output", sanitize(text)),
            HostActivity::Asked(line) => ("request", sanitize(line)),
            HostActivity::Answered(text) => ("answer", sanitize(text)),
            HostActivity::Failed { .. } => {
                ("failure", run.entry(note.after).map(|it| sanitize(&it.text)).unwrap_or_default())
            }
            _ => continue,
        };
        let source = formatter.name(note.host);
        lines.push(Line { at: note.at, after: note.after, source, kind, text });
    }
    lines.order_by_key(|line| line.after);
    lines
}

/// Returns the whole log as text.
pub(crate) fn text(run: &Run) -> String {
    let lines = lines(run);
    let time_width = lines.last().map_or(0, |line| line.at.as_seconds_text(6).to_string().len());
    let source_width = lines.iter().map(|line| line.source.len()).max().unwrap_or(0);
    let mut log = String::new();
    for Line { at, source, kind, text, .. } in &lines {
        let at = at.as_seconds_text(6).to_string();
        _ = writeln!(log, "{at:>time_width$}  {source:source_width$}  {kind:7}  {text}");
    }
    log
}

/// Returns the section of a report. It opens at the first event that the story cites.
pub(super) fn section(run: &Run, story: Option<&Story>) -> String {
    crate::base::playground_module::not_in_playground();
    let lines = lines(run);
    let mut steps = story.iter().flat_map(|story| &story.steps);
    let cited = steps.find(|step| step.kind == StepKind::Evidence);
    let is_before = |line: &Line, step: &Step| match step.event {
        Some(event) => line.after < event,
        None => line.at < step.at,
    };
    let opening = cited.map(|step| lines.partition_point(|line| is_before(line, step)));
    let opening = opening.map(|index| index.min(lines.len().saturating_sub(1)));
    let start = opening.unwrap_or(0).saturating_sub(PAGE_LINES_MAX / 4);
    let start = start.min(lines.len().saturating_sub(PAGE_LINES_MAX));

    let mut rows = String::new();
    for (index, line) in lines.iter().enumerate().skip(start).take(PAGE_LINES_MAX) {
        let id = if Some(index) == opening { " id=\"log-opening\"" } else { "" };
        let (source, at) = (escape(&line.source), line.at.as_seconds_text(6));
        _ = writeln!(
            rows,
            "<li class=\"{}\" data-source=\"{source}\"{id}><span class=\"time\">{at}</span> \
             <span>{source}</span> <span>{}</span></li>",
            line.kind,
            escape(&line.text),
        );
    }
    let sources: Set<&str> = lines.iter().map(|line| line.source.as_str()).collect();
    let options: String =
        sources.iter().map(|it| format!("<option>{}</option>", escape(it))).collect();
    let count = plural(lines.len() as u64, "line");
    let extent = match lines.len() {
        ..=PAGE_LINES_MAX => count,
        _ => format!("{PAGE_LINES_MAX} of {count}; <code>--export log</code> writes all"),
    };
    format!(
        "<details id=\"log\" open><summary>The log of all servers and clients ({extent})</summary>\n\
         <p><label>Host <select id=\"log-source\"><option value=\"\">all</option>{options}</select></label> \
         <label>Text <input type=\"search\" id=\"log-text\" autocomplete=\"off\" spellcheck=\"false\"></label> \
         <span id=\"log-count\" class=\"quiet\" role=\"status\"></span></p>\n\
         <ol id=\"log-lines\" tabindex=\"0\" aria-label=\"Log\">\n{rows}</ol></details>\n"
    )
}
