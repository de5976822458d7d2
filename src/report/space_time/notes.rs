//! The text beside each event of the space-time diagram.
//!
//! ```text
//!   citation ────────▶ [1] p3 voted yes on t15          bold, complete
//!   EventFormatter ──▶ p3: fsyncs Prepared(t15, …)      wrapped; one line if the text is a repeat
//! ```

use crate::{
    checkers::{Citation, Finding, FindingKind, Witness},
    engine::{
        events::named::NamedEvent,
        faults::script::{InjectionPoint, RandomDecision},
        network::Endpoint,
        sim::runner::DOWN_REASON,
    },
    report::{
        architecture::partitioned_nodes,
        causality::trace::index_of,
        event_format::describe_injection,
        prelude::*,
        text::{format_duration, sanitize, wrap_clipped},
    },
    vocabulary::sentences::describe_event,
};

/// A line of text with its CSS class.
pub(super) type Line = (&'static str, String);

pub(super) const LINE_HEIGHT: f64 = 15.0;
/// The width of the text column in pixels, and in regular and bold characters.
pub(super) const WIDTH: f64 = 520.0;
const COLUMNS: usize = 74;
const BOLD_COLUMNS: usize = 66;
/// The limits on the lines of one event. Its tooltip has the rest.
const LINES_MAX: usize = 3;
const CITED_LINES_MAX: usize = 8;
const WAITING_MAX: usize = 3;
/// The number of later events that are searched for the completion of an fsync.
const COMPLETION_SEARCH_MAX: usize = 1_000;

/// Describes the events of a run in relation to its first violation.
pub(super) struct Notes<'a> {
    pub(super) run: &'a Run,
    pub(super) formatter: &'a EventFormatter<'a>,
    /// The first violated property and its witness.
    pub(super) violation: Option<(&'static str, &'a Witness)>,
    /// The finding of that property.
    finding: &'a Finding,
    /// The event on whose row each citation appears: of an fsync, the one at the cited time.
    cited_rows: Vec<EventId>,
    /// The fault rule that hit a message, by its send.
    struck: Table<EventId, u16>,
}

impl<'a> Notes<'a> {
    pub(super) fn of(run: &'a Run, formatter: &'a EventFormatter<'a>) -> Self {
        let violation = run.results_by_prominence().find_map(|result| match &result.verdict {
            Verdict::Violated(witness) => Some((result.property, witness)),
            _ => None,
        });
        let mut struck = Table::new();
        let mut rule = None;
        let mut follows_send = false;
        for decision in &run.decisions {
            let is_send = matches!(decision, RandomDecision::TriggeringSend(_));
            let is_at_send = std::mem::replace(&mut follows_send, is_send);
            match decision {
                RandomDecision::Strike(fault)
                    if fault.place == InjectionPoint::Message
                        || is_at_send && fault.what.is_about_a_message() =>
                {
                    rule = Some(fault.rule);
                }
                RandomDecision::Message(send, ..) => {
                    if let Some(rule) = rule.take() {
                        struck.insert(*send, rule);
                    }
                }
                _ => {}
            }
        }
        let finding = run.finding(violation.map_or("", |(property, _)| property));
        let mut notes = Self { run, formatter, violation, finding, cited_rows: Vec::new(), struck };
        for cited in notes.citations() {
            let done = index_of(run, cited.event).and_then(|index| notes.completion_of(index));
            let done = done.map(|index| &run.entries[index]).filter(|done| done.at == cited.at);
            notes.cited_rows.push(done.map_or(cited.event, |done| done.event));
        }
        notes
    }

    /// Returns the completion of the fsync that starts at `index`, which a group commit may share.
    pub(super) fn completion_of(&self, index: usize) -> Option<usize> {
        let entries = &self.run.entries;
        let start = &entries[index];
        let done = match start.kind {
            TraceKind::Force => TraceKind::Durable,
            TraceKind::Sync => TraceKind::Synced,
            _ => return None,
        };
        let later = (index..entries.len()).take(COMPLETION_SEARCH_MAX);
        let own = later.filter(|it| entries[*it].who == start.who);
        let own = own.take_while(|it| entries[*it].kind != TraceKind::Crash);
        own.filter(|it| entries[*it].kind == done).min_by_key(|it| entries[*it].cause < start.cause)
    }

    /// Returns the fault rule that hit the message that `entry` delivers or loses.
    fn struck_by(&self, entry: &TraceEntry) -> Option<u16> {
        self.struck.get(&entry.cause).copied()
    }

    /// Returns whether only the end of the run establishes the violation.
    fn is_unfinished(&self) -> bool {
        self.finding.kind == FindingKind::Unfinished
    }

    /// Returns whether the violation may come after all cited events. A lone citation on a node is
    /// usually the start of something that was late or never finished.
    fn is_open(&self) -> bool {
        let last = self.cited_rows.iter().max().and_then(|event| index_of(self.run, *event));
        last.is_some_and(|index| self.run.entries[index].kind != TraceKind::End)
            && (self.cited_rows.len() == 1 || self.is_unfinished())
    }

    /// Returns the lines below the last event: an open violation's verdict, and the waiting nodes.
    pub(super) fn ending(&self) -> Vec<Line> {
        let Some((property, _)) = self.violation.filter(|_| self.is_open()) else {
            return Vec::new();
        };
        if !self.is_unfinished() {
            return vec![("fault mark", format!("✗ {property} violated"))];
        }
        let end = format_duration(self.run.end.end.saturating_since(Time::ZERO));
        let mut lines =
            vec![("fault mark", format!("✗ end of the run, {end}: {property} violated"))];
        for (node, reason) in self.run.waiting.iter().take(WAITING_MAX) {
            let node = self.formatter.name((*node).into());
            let text = match reason.as_str() {
                DOWN_REASON => format!("{node} is down"),
                _ => format!("{node} still waits for {}", sanitize(reason)),
            };
            lines.extend(shortened(&text, "", COLUMNS, 1).into_iter().map(|line| ("note", line)));
        }
        lines
    }

    /// Returns the nodes that the finding names. One may have no events, if its part in the
    /// violation is that it missed a write.
    pub(super) fn named_nodes(&self) -> impl Iterator<Item = Endpoint> {
        self.finding.nodes.iter().copied().map(Endpoint::from)
    }

    pub(super) fn citations(&self) -> &'a [Citation] {
        self.violation.map_or(&[], |(_, witness)| &witness.citations)
    }

    pub(super) fn is_cited(&self, entry: &TraceEntry) -> bool {
        self.cited_rows.contains(&entry.event)
    }

    /// Returns whether the entry is a step that the scenario omits.
    pub(super) fn is_omitted_step(&self, entry: &TraceEntry) -> bool {
        entry.kind == TraceKind::Step && self.run.catalog.is_omitted(entry.label)
    }

    /// Returns an event's lines. `seen` collects the payloads that were already shown in full.
    pub(super) fn lines(&self, row: &TraceEntry, seen: &mut Set<String>) -> Vec<Line> {
        let citations = self.citations().iter().zip(&self.cited_rows).zip(1..);
        let mut lines = Vec::new();
        let mut said = String::new();
        let mut entry = row;
        for ((cited, _), number) in citations.filter(|((_, on), _): &(_, u32)| **on == row.event) {
            let node = cited.node.map(|node| self.formatter.name(node.into()) + " ");
            let text = format!("[{number}] {}{}", node.unwrap_or_default(), sanitize(&cited.says));
            lines.extend(
                wrap_clipped(&text, BOLD_COLUMNS).into_iter().map(|line| ("verdict", line)),
            );
            said += &text;
            entry = index_of(self.run, cited.event).map_or(row, |index| &self.run.entries[index]);
        }
        lines.truncate(CITED_LINES_MAX);
        let is_cited = !lines.is_empty();
        if !is_cited && self.citations().iter().any(|cited| cited.event == row.event) {
            return lines; // The row of the fsync's completion has the text.
        }
        let (class, columns) =
            if self.is_fault(entry) { ("fault", BOLD_COLUMNS) } else { ("note", COLUMNS) };
        let mut add = |text: &str, tail: &str, lines_max| {
            let lines_max = if is_cited { CITED_LINES_MAX } else { lines_max };
            lines.extend(
                shortened(text, tail, columns, lines_max).into_iter().map(|it| (class, it)),
            );
        };
        let (text, tail) = self.text(entry);
        let events = self.formatter.named_events(entry.event);
        let is_said = matches!(entry.kind, TraceKind::Invoke | TraceKind::End)
            && said.replace(':', "").contains(&self.formatter.describe_kind(entry));
        let has_text = if is_cited { !is_said } else { !self.is_explained_elsewhere(entry) };
        if has_text {
            let is_repeat = !entry.text.is_empty() && !seen.insert(entry.text.clone());
            let lines_max = match entry.kind {
                _ if is_repeat => 1 + usize::from(!tail.is_empty()),
                TraceKind::Force | TraceKind::Write => 2,
                _ => LINES_MAX,
            };
            let cited_fields = events.iter().filter_map(fields).find(|it| said.ends_with(it));
            let shown = cited_fields.map_or_else(|| text.clone(), |it| text.replace(&it, " (…)"));
            add(&shown, &tail, lines_max);
        }
        let mut printed = Vec::new();
        for (line, event) in self.formatter.printed(entry.event).iter().zip(events) {
            let is_known = |it: String| !seen.insert(it.clone()) || has_text && text.contains(&it);
            let is_known = fields(event).is_some_and(is_known);
            if !said.contains(&describe(event.name.as_str(), event)) {
                let name = sanitize(event.name.as_str());
                printed.push(if is_known { format!("emits {name}") } else { line.clone() });
            }
        }
        if !printed.is_empty() {
            let node = if has_text { String::new() } else { self.formatter.name(entry.who) + ": " };
            add(&(node + &printed.join("; ")), "", 2);
        }
        if let Some((property, _)) = self.violation
            && self.cited_rows.iter().max() == Some(&row.event)
            && !self.is_open()
        {
            lines.push(("fault mark", format!("✗ {property} violated")));
        }
        lines
    }

    /// Returns whether another row has the event's text: a message is described where it arrives,
    /// a request where it is invoked, and a record where it is written.
    fn is_explained_elsewhere(&self, entry: &TraceEntry) -> bool {
        match entry.kind {
            TraceKind::Send | TraceKind::Reply | TraceKind::Durable | TraceKind::Synced => true,
            TraceKind::Deliver => {
                self.formatter.is_client(entry.peer)
                    && !self.formatter.is_duplicate(entry.event)
                    && self.struck_by(entry).is_none()
            }
            _ => false,
        }
    }

    fn is_fault(&self, entry: &TraceEntry) -> bool {
        use TraceKind::{Crash, Cut, Disturb, Pause, SyncFailed};
        matches!(entry.kind, Crash | Cut | Disturb | Pause | SyncFailed)
            || self.is_omitted_step(entry)
            || self.struck_by(entry).is_some()
    }

    /// Returns an event's text, and the part after it that is never cut: what a fault did.
    fn text(&self, entry: &TraceEntry) -> (String, String) {
        let mut text = self.formatter.endpoints(entry).map_or_else(String::new, |it| it + ": ");
        let mut tail = String::new();
        if let TraceKind::Lose(reason) = entry.kind {
            text += &sanitize(&entry.text);
            tail = format!(", lost: {}", self.formatter.loss_reason(reason, entry.peer));
        } else {
            text += &self.formatter.describe_kind(entry);
        }
        if let Some(rule) = self.struck_by(entry).and_then(|it| self.run.rules.get(usize::from(it)))
            && tail.is_empty()
        {
            tail = format!("; {}", describe_injection(rule));
        }
        if entry.kind == TraceKind::Cut {
            let nodes = self.run.injection(entry).map(|it| partitioned_nodes(&it.what));
            let names = nodes.into_iter().flatten().map(|node| self.formatter.name(node.into()));
            let names = names.collect::<Vec<_>>().join(", ");
            if !names.is_empty() {
                text = format!("{text}; it isolates {names}");
            }
        }
        (text, tail)
    }
}

fn describe(name: &str, event: &NamedEvent) -> String {
    sanitize(&describe_event(name, event.fields.iter().map(|(name, value)| (name, value))))
}

/// Formats the fields of a named event that has several, such as ` (book 32, member 16)`.
fn fields(event: &NamedEvent) -> Option<String> {
    (event.fields.len() > 1).then(|| describe("", event))
}

/// Wraps `text` and `tail`, dropping the last fields or words of `text` until they fit.
fn shortened(text: &str, tail: &str, columns: usize, lines_max: usize) -> Vec<String> {
    let mut lines = wrap_clipped(&format!("{text}{tail}"), columns);
    let limit = text.char_indices().nth(2 * columns * lines_max);
    let mut kept = limit.map_or(text, |(end, _)| &text[..end]);
    while lines_max < lines.len() {
        let field = kept.rfind(", ").map(|at| at + 1).filter(|at| kept.len() < at + columns / 3);
        let Some(end) = field.or_else(|| kept.rfind(' ')) else { break };
        kept = &kept[..end];
        lines = wrap_clipped(&format!("{kept} …{tail}"), columns);
    }
    lines
}

/// Returns the height in pixels of a row with this text.
pub(super) fn row_height(lines: &[Line]) -> f64 {
    if lines.is_empty() { 13.0 } else { lines.len() as f64 * LINE_HEIGHT + 4.0 }
}
