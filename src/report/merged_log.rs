//! One log of a cluster, in simulated time: the servers' output, the faults and the drivers' lines.
//!
//! ```text
//!   3.000000s  etcd1    fault    step 1: etcd1 lost power, and was down for 1.0s
//!   3.100000s  client1  request  client1 asked etcd2 to add the item 7 (o3); its driver got `etcd1 add v0000007`
//!   3.101000s  etcd2    output   raft.node: lost leader at term 2
//! ```
//!
//! Faults and requests have the words of a story, and each step of the run's story is a line. The
//! report shows the log around the violation, and `--export log` writes all of it.

use crate::{
    base::order::Order as _,
    engine::observe::trace::host_notes::{HostActivity, HostNote},
    report::{
        event_format::is_global,
        prelude::*,
        story::{Story, cluster_sentences},
        svg::{escape, prose},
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
/// The kind of a line that only the story has, and its source if it has no host.
const STORY: &str = "story";

struct Line {
    at: Time,
    /// The latest event before it.
    after: EventId,
    source: String,
    kind: &'static str,
    text: String,
    /// The fault, repair or request that it tells.
    event: Option<EventId>,
    /// The line that a request's driver got. It names a server, but the driver may choose another.
    input: Option<String>,
    /// The index of its step in the story.
    step: Option<usize>,
}

impl Line {
    const fn new(at: Time, after: EventId, source: String, kind: &'static str) -> Self {
        Self { at, after, source, kind, text: String::new(), event: None, input: None, step: None }
    }

    /// Returns its text, with the number of its step and the input of its driver.
    fn sentence(&self) -> String {
        let step = self.step.map(|index| format!("step {}: ", index + 1)).unwrap_or_default();
        let input = self.input.as_ref().map(|line| format!("; its driver got `{line}`"));
        step + &self.text + &input.unwrap_or_default()
    }
}

fn lines(run: &Run, story: Option<&Story>) -> Vec<Line> {
    let formatter = EventFormatter::of(run);
    let sentences = cluster_sentences(run);
    let mut lines = Vec::new();
    for entry in &run.entries {
        lines.extend(lines_of_entry(run, &formatter, &sentences, entry));
    }
    let notes = run.details.host_notes.iter();
    lines.extend(notes.filter_map(|note| line_of_note(run, &formatter, &sentences, note)));
    lines.order_by_key(|line| line.after);

    for (index, step) in story.iter().flat_map(|story| &story.steps).enumerate() {
        add_step(run, &mut lines, index, step);
    }
    lines
}

/// Returns the line of a fault or a repair, and for a crash also that of its disk.
fn lines_of_entry(
    run: &Run,
    formatter: &EventFormatter<'_>,
    sentences: &Table<EventId, String>,
    entry: &TraceEntry,
) -> Vec<Line> {
    use TraceKind::*;
    let kind = match entry.kind {
        Crash | Pause | Cut | Disturb | SyncFailed => "fault",
        Boot if entry.at == Time::ZERO => "boot",
        Boot | Resume | Mend | Heal => "repair",
        _ => return Vec::new(),
    };
    let source = if is_global(entry.kind) { NETWORK.to_owned() } else { formatter.name(entry.who) };
    let text = match (sentences.get(&entry.event), entry.kind) {
        (Some(sentence), _) => sentence.clone(),
        (None, Boot) if entry.at == Time::ZERO => format!("{source} started"),
        (None, Boot) => format!("{source} restarted"),
        (None, Resume) => format!("{source} resumed"),
        (None, _) => formatter.describe_kind(entry),
    };
    let disk = run.details.file_crash(entry.event).filter(|outcome| !outcome.changes.is_empty());
    let disk = disk.map(|it| sanitize(&format!("{source}'s disk {}", it.describe_loss_first())));
    let line = |text| Line {
        text,
        event: Some(entry.event),
        ..Line::new(entry.at, entry.event, source.clone(), kind)
    };
    [text].into_iter().chain(disk).map(line).collect()
}

fn line_of_note(
    run: &Run,
    formatter: &EventFormatter<'_>,
    sentences: &Table<EventId, String>,
    note: &HostNote,
) -> Option<Line> {
    let line = |kind, text: &str| Line {
        text: sanitize(text),
        ..Line::new(note.at, note.after, formatter.name(note.host), kind)
    };
    Some(match &note.activity {
        HostActivity::Printed(text) => line("output", text),
        HostActivity::Answered(text) => line("answer", text),
        HostActivity::Operated(text) => line("fault", text),
        HostActivity::Failed { .. } => {
            line("failure", run.entry(note.after).map_or("", |entry| &entry.text))
        }
        HostActivity::Asked(input) => match request_of(run, note) {
            Some(event) => Line {
                event: Some(event),
                input: Some(sanitize(input)),
                ..line("request", sentences.get(&event).expect("each request has a sentence"))
            },
            None => line("request", input),
        },
        _ => return None,
    })
}

/// Returns the event that began the operation for which a driver has got a line. The lines of the
/// set-up and of the final check belong to none.
fn request_of(run: &Run, asked: &HostNote) -> Option<EventId> {
    let client = usize::from(asked.host.0).checked_sub(run.catalog.nodes.len())?;
    let earlier = &run.history[..run.history.partition_point(|call| call.invoked <= asked.after)];
    let call = earlier.iter().rfind(|call| usize::from(call.client.0) == client)?;
    call.ending.is_none_or(|(at, _)| asked.at < at || call.invoked_at == at).then_some(call.invoked)
}

/// Gives a step to the line of its fault or request, or else adds a line for it.
fn add_step(run: &Run, lines: &mut Vec<Line>, index: usize, step: &Step) {
    // Other actions only follow their event.
    let is_own_event = step.kind != StepKind::Action || step.operation.is_some();
    let is_same = |line: &Line| {
        is_own_event && line.step.is_none() && line.event.is_some() && line.event == step.event
    };
    let position = lines.iter().position(is_same).unwrap_or_else(|| {
        let position = lines.partition_point(|line| line.at <= step.at);
        let source = step.node.map_or(STORY, |node| run.catalog.node(node));
        let after = lines[..position].last().map_or(EventId(0), |line| line.after);
        lines.insert(position, Line::new(step.at, after, source.to_owned(), STORY));
        position
    });
    lines[position].text.clone_from(&step.text);
    lines[position].step = Some(index);
}

/// Returns the whole log as text.
pub(crate) fn text(run: &Run) -> String {
    let lines = lines(run, Story::of(run).as_ref());
    let time_width = lines.last().map_or(0, |line| line.at.as_seconds_text(6).to_string().len());
    let source_width = lines.iter().map(|line| line.source.len()).max().unwrap_or(0);
    let mut log = String::new();
    for line @ Line { at, source, kind, .. } in &lines {
        let (at, text) = (at.as_seconds_text(6).to_string(), line.sentence());
        _ = writeln!(log, "{at:>time_width$}  {source:source_width$}  {kind:7}  {text}");
    }
    log
}

/// Returns the section of a report. It opens at the first event that the story cites.
pub(super) fn section(run: &Run, story: Option<&Story>) -> String {
    crate::base::playground_module::not_in_playground();
    let lines = lines(run, story);
    let is_evidence = |step: &Step| step.kind == StepKind::Evidence;
    let cited = story.and_then(|story| story.steps.iter().position(is_evidence));
    let opening = cited.and_then(|_| lines.iter().position(|line| line.step == cited));
    let start = opening.unwrap_or(0).saturating_sub(PAGE_LINES_MAX / 4);
    let start = start.min(lines.len().saturating_sub(PAGE_LINES_MAX));

    let mut rows = String::new();
    let window = start..start + PAGE_LINES_MAX;
    for (index, line) in lines.iter().enumerate() {
        if !window.contains(&index) && line.step.is_none() {
            continue;
        }
        let id = if Some(index) == opening { " id=\"log-opening\"" } else { "" };
        let (source, at) = (escape(&line.source), line.at.as_seconds_text(6));
        let class = if line.step.is_some() { " of-story" } else { "" };
        // A backtick of a server is no markup.
        let text = if line.kind == "output" { escape(&line.text) } else { prose(&line.sentence()) };
        _ = writeln!(
            rows,
            "<li class=\"{}{class}\" data-source=\"{source}\"{id}><span class=\"time\">{at}</span> \
             <span>{source}</span> <span>{text}</span></li>",
            line.kind,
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
