//! Formats trace events as text and assigns a symbol to each event kind.
//!
//! ```text
//!   TraceEntry { kind: Send, who, peer, text } ──▶ ●  "c → p1  Prepare(t3)"
//! ```
//!
//! The timeline, the space–time diagram and the highlights share this wording, so that they are
//! consistent. Symbols distinguish kinds without colour. The engine records only labels and leaves
//! presentation to this module.

use super::text::{clip, sanitize};
use crate::{
    base::{ids::OpId, text::plural::join_with_and},
    engine::{
        events::{
            custom::FactDecoder,
            named::{NamedEvent, PRINT_EVENT},
            operations::OpOutcome,
        },
        faults::fault_name,
        network::{Endpoint, LossReason},
        observe::trace::details::LostRecord,
        sim::runner::Catalog,
    },
    report::prelude::*,
    scenario::{custom_history::CustomHistory, run::RuleReport},
    vocabulary::sentences::{describe_outcome, describe_request},
};

/// Describes the start of the final fault-free period. Its entry names the nodes that keep a
/// fault.
pub(super) fn describe_heal(entry: &TraceEntry) -> String {
    match clip(&sanitize(&entry.text), 60).as_str() {
        "" => "fault injection ends; all faults are repaired".to_owned(),
        left => format!("fault injection ends; all faults are repaired, except those on {left}"),
    }
}

/// Names the records that a crash has lost, as in `its unsynced record Voted(term 1)`.
pub(super) fn describe_lost_records(lost: &[LostRecord]) -> Option<String> {
    const LISTED_MAX: usize = 3;
    const RECORD_CHARS_MAX: usize = 72;
    let state = match lost.first()?.was_acknowledged {
        true => "falsely synced",
        false => "unsynced",
    };
    let listed = lost.iter().take(LISTED_MAX);
    let mut texts: Vec<_> = listed.map(|it| clip(&sanitize(&it.text), RECORD_CHARS_MAX)).collect();
    texts.extend((LISTED_MAX < lost.len()).then(|| format!("{} more", lost.len() - LISTED_MAX)));
    let noun = if lost.len() == 1 { "record" } else { "records" };
    Some(format!("its {state} {noun} {}", join_with_and(&texts)))
}

/// Names a fault by its class and its fault rule.
pub(super) fn describe_injection(rule: &RuleReport) -> String {
    format!("{} injected by the fault `{}`", fault_name(rule.class), sanitize(&rule.id))
}

/// Returns a step's name, marked if the run omits the step.
pub(super) fn step_title(catalog: &Catalog, step: u16) -> String {
    let mark = if catalog.is_omitted(step) { " (omitted)" } else { "" };
    format!("{}{mark}", catalog.step(step))
}

/// Returns the symbol for an event kind.
pub const fn symbol(kind: TraceKind) -> char {
    match kind {
        TraceKind::Send | TraceKind::Reply => '●',
        TraceKind::Deliver => '○',
        TraceKind::Lose(_) => '╳',
        TraceKind::Write | TraceKind::FileWrite => '▢',
        TraceKind::Force | TraceKind::Sync => '▣',
        TraceKind::Durable | TraceKind::Synced => '■',
        TraceKind::SyncFailed => '□',
        TraceKind::Read => '▤',
        TraceKind::Step => '·',
        TraceKind::Timer => '◷',
        TraceKind::Crash => '✖',
        TraceKind::Boot => '▲',
        TraceKind::Pause => '‖',
        TraceKind::Resume => '▷',
        TraceKind::Cut => '≠',
        TraceKind::Mend => '=',
        TraceKind::Disturb => '~',
        TraceKind::Refuse => '-',
        TraceKind::Invoke => '▶',
        TraceKind::End => '◀',
        TraceKind::Heal => '✚',
    }
}

/// Returns the legend label for an event kind.
pub(super) const fn legend_label(kind: TraceKind) -> &'static str {
    match kind {
        TraceKind::Send | TraceKind::Reply => "send",
        TraceKind::Deliver => "receive",
        TraceKind::Lose(_) => "lost",
        TraceKind::Write | TraceKind::FileWrite => "write",
        TraceKind::Force | TraceKind::Sync => "sync",
        TraceKind::Durable | TraceKind::Synced => "durable",
        TraceKind::SyncFailed => "sync failed",
        TraceKind::Read => "read",
        TraceKind::Step => "step",
        TraceKind::Timer => "timer",
        TraceKind::Crash => "crash",
        TraceKind::Boot => "start",
        TraceKind::Pause => "pause",
        TraceKind::Resume => "resume",
        TraceKind::Cut => "partition",
        TraceKind::Mend => "partition heals",
        TraceKind::Disturb => "other fault",
        TraceKind::Refuse => "fault skipped",
        TraceKind::Invoke => "request",
        TraceKind::End => "response",
        TraceKind::Heal => "faults end",
    }
}

/// Returns whether an event, such as a partition, belongs to no single endpoint.
pub(super) const fn is_global(kind: TraceKind) -> bool {
    matches!(kind, TraceKind::Cut | TraceKind::Mend | TraceKind::Refuse | TraceKind::Heal)
}

/// The named events of one trace event, and the line of each.
#[derive(Default)]
struct Printed {
    events: Vec<NamedEvent>,
    lines: Vec<String>,
}

/// Formats the named events of a user's system or program, and the lines that it printed, by event.
fn printed(run: &Run) -> Table<EventId, Printed> {
    let mut printed = Table::<EventId, Printed>::new();
    let is_users = run.catalog.runs_program || run.catalog.is_system();
    for value in FactDecoder::all(if is_users { &run.signals } else { &[] }) {
        let Some(event) = NamedEvent::decode(&value.said) else { continue };
        let line = match &event.fields[..] {
            [(_, text)] if run.catalog.runs_program && event.name.as_str() == PRINT_EVENT => {
                format!("prints: {text}")
            }
            _ if value.replayed => continue,
            _ => format!("emits {}", run.catalog.format_custom(&value.said)),
        };
        let own = printed.entry_or_default(value.signal.event);
        own.lines.push(sanitize(&line));
        own.events.push(event);
    }
    printed
}

/// Formats the trace events of one run.
pub struct EventFormatter<'a> {
    run: &'a Run,
    history: Table<OpId, &'a HistoryEntry>,
    /// The delivery events of duplicated messages, after the first delivery.
    duplicates: Set<EventId>,
    /// The description of each forced log record, by handler event and node.
    forced: Table<(EventId, Endpoint), &'a str>,
    operations: OperationFormatter<'a>,
    /// The named events and printed lines of each event.
    printed: Table<EventId, Printed>,
}

impl<'a> EventFormatter<'a> {
    /// Creates a formatter by indexing the run's trace and history.
    pub fn of(run: &'a Run) -> Self {
        let mut arrived = Set::new();
        let mut duplicates = Set::new();
        let mut forced = Table::new();
        for entry in &run.entries {
            match entry.kind {
                TraceKind::Deliver if !arrived.insert(entry.cause) => {
                    _ = duplicates.insert(entry.event);
                }
                TraceKind::Force => {
                    _ = forced.insert((entry.cause, entry.who), entry.text.as_str());
                }
                _ => {}
            }
        }
        let history = run.history.iter().map(|entry| (entry.op, entry)).collect();
        Self {
            run,
            history,
            duplicates,
            forced,
            operations: OperationFormatter::of(run),
            printed: printed(run),
        }
    }

    /// Returns the sanitized name of an endpoint.
    pub fn name(&self, endpoint: Endpoint) -> String {
        sanitize(&self.run.catalog.endpoint(endpoint))
    }

    /// Returns whether `event` is a duplicate delivery.
    pub(super) fn is_duplicate(&self, event: EventId) -> bool {
        self.duplicates.contains(&event)
    }

    /// Returns whether an endpoint is a client.
    pub(super) fn is_client(&self, endpoint: Endpoint) -> bool {
        usize::from(endpoint.0) >= self.run.catalog.nodes.len()
    }

    /// Formats an event with its endpoints: `p1 ← c  Prepare(t3)`.
    pub fn line(&self, entry: &TraceEntry) -> String {
        self.endpoints(entry).map_or_else(String::new, |it| it + "  ") + &self.describe_kind(entry)
    }

    /// Formats the endpoints of an event, such as `p1 ← c`, if it has any.
    pub(super) fn endpoints(&self, entry: &TraceEntry) -> Option<String> {
        let actor = self.name(entry.who);
        let peer = self.name(entry.peer);
        match entry.kind {
            TraceKind::Send | TraceKind::Reply | TraceKind::Lose(_) | TraceKind::Invoke => {
                Some(format!("{actor} → {peer}"))
            }
            TraceKind::Deliver | TraceKind::End => Some(format!("{actor} ← {peer}")),
            kind => (!is_global(kind)).then_some(actor),
        }
    }

    /// Returns the named events and printed lines of an event, formatted.
    pub(super) fn printed(&self, event: EventId) -> &[String] {
        self.printed.get(&event).map_or(&[], |it| &it.lines)
    }

    /// Returns the named event behind each line of [`Self::printed`].
    pub(super) fn named_events(&self, event: EventId) -> &[NamedEvent] {
        self.printed.get(&event).map_or(&[], |it| &it.events)
    }

    /// Formats an event without its endpoints, and with any printed text.
    pub(super) fn describe(&self, entry: &TraceEntry) -> String {
        let printed = self.printed(entry.event).iter();
        printed.fold(self.describe_kind(entry), |text, line| text + "  " + line)
    }

    /// Formats an event without its endpoints.
    pub(super) fn describe_kind(&self, entry: &TraceEntry) -> String {
        let text = sanitize(&entry.text);
        match entry.kind {
            TraceKind::Deliver if self.is_duplicate(entry.event) => format!("{text} (duplicate)"),
            TraceKind::Send | TraceKind::Deliver | TraceKind::Reply | TraceKind::FileWrite => text,
            TraceKind::Lose(lost) => {
                format!("{text}  lost: {}", self.loss_reason(lost, entry.peer))
            }
            TraceKind::Write => format!("writes {text}"),
            TraceKind::Force | TraceKind::Sync => format!("syncs {text}"),
            TraceKind::Durable => match self.forced.get(&(entry.cause, entry.who)) {
                Some(record) => format!("durable: {}", sanitize(record)),
                None => "durable".to_owned(),
            },
            TraceKind::Synced => format!("synced: {text}"),
            TraceKind::SyncFailed => format!("the sync of {text} fails"),
            TraceKind::Read => format!("reads {text}"),
            TraceKind::Step if entry.is_note() => text.clone(),
            TraceKind::Step if entry.is_untaken_step() => {
                format!("just before step {}", step_title(&self.run.catalog, entry.label))
            }
            TraceKind::Step => format!("step {}", step_title(&self.run.catalog, entry.label)),
            TraceKind::Timer => format!("timer {text}"),
            TraceKind::Crash => {
                let details = &self.run.details;
                let crash = match describe_lost_records(details.lost_in(entry.event)) {
                    Some(lost) => format!("crashes, losing {lost}"),
                    None if text.is_empty() => "crashes".to_owned(),
                    None => format!("crashes, {text}"),
                };
                match details.file_crash(entry.event) {
                    Some(files) => format!("{crash}; its disk {}", sanitize(&files.describe())),
                    None => crash,
                }
            }
            TraceKind::Boot if entry.at.as_nanos() == 0 => "starts".to_owned(),
            TraceKind::Boot if self.run.catalog.has_hosts() => "restarts".to_owned(),
            TraceKind::Boot if text.is_empty() => "restarts and replays its log".to_owned(),
            TraceKind::Boot => format!("restarts and {text}"),
            TraceKind::Pause => "pauses".to_owned(),
            TraceKind::Resume => "resumes".to_owned(),
            TraceKind::Cut => format!("network partitioned by the fault `{text}`"),
            TraceKind::Mend => "partition healed".to_owned(),
            TraceKind::Disturb => self.run.fault_rule(entry).map_or(text, describe_injection),
            TraceKind::Refuse => format!("the fault `{text}` is skipped: too many faults at once"),
            TraceKind::Invoke => self.format_invocation(entry).unwrap_or(text),
            TraceKind::End => self.format_completion(entry).unwrap_or(text),
            TraceKind::Heal => describe_heal(entry),
        }
    }

    pub(super) fn loss_reason(&self, lost: LossReason, receiver: Endpoint) -> String {
        match lost {
            LossReason::Dropped => "dropped by the link".to_owned(),
            LossReason::Corrupt => "corrupted in transit".to_owned(),
            LossReason::Cut => "the network is partitioned".to_owned(),
            LossReason::Dead => format!("{} is down", self.name(receiver)),
            LossReason::Overflow => format!("the queue of {} is full", self.name(receiver)),
        }
    }

    fn operation(&self, entry: &TraceEntry) -> Option<&'a HistoryEntry> {
        self.history.get(&self.run.operation(entry)?).copied()
    }

    fn format_invocation(&self, entry: &TraceEntry) -> Option<String> {
        let history = self.operation(entry)?;
        Some(format!("{} {}", history.op, self.operations.format_request(history)))
    }

    fn format_completion(&self, entry: &TraceEntry) -> Option<String> {
        let history = self.operation(entry)?;
        Some(format!(
            "{} {}",
            history.op,
            self.operations.format_outcome(history, history.ending?.1)
        ))
    }
}

/// Truncates a line to `width` terminal columns, ending in `…` if it was shortened.
pub fn clipped(line: &str, width: usize) -> String {
    clip(line, width)
}

/// Formats client requests and responses, including a protocol's custom types.
pub struct OperationFormatter<'a> {
    decoder: CustomHistory<'a>,
    catalog: &'a Catalog,
    answered_unknown: &'a [OpId],
}

impl<'a> OperationFormatter<'a> {
    /// Creates a formatter for the operations of `run`.
    pub fn of(run: &'a Run) -> Self {
        let answered_unknown = &run.details.answered_unknown;
        Self { decoder: CustomHistory::of(run), catalog: &run.catalog, answered_unknown }
    }

    /// Formats the request of an operation.
    pub fn format_request(&self, entry: &HistoryEntry) -> String {
        let custom = self.decoder.request_text(entry);
        sanitize(&custom.unwrap_or_else(|| describe_request(self.catalog, entry.operation)))
    }

    /// Formats the outcome of an operation, with its custom response if there is one.
    pub fn format_outcome(&self, entry: &HistoryEntry, ending: OpOutcome) -> String {
        match (self.decoder.response_text(entry), ending) {
            (Some(custom), OpOutcome::Ok(_)) => format!("returned {}", sanitize(&custom)),
            (Some(custom), _) => format!("{}: {}", describe_outcome(ending), sanitize(&custom)),
            (None, _) if self.answered_unknown.contains(&entry.op) => {
                "was told that the outcome is unknown".to_owned()
            }
            (None, _) => describe_outcome(ending),
        }
    }
}

/// Returns an operation's request and its outcome so far, in a few words and without a recording.
pub(crate) fn summarize_operation(catalog: &Catalog, entry: &HistoryEntry) -> (String, String) {
    let outcome = match entry.ending {
        None => "waiting".to_owned(),
        Some((_, OpOutcome::Unknown)) => "timed out".to_owned(),
        Some((_, outcome)) => describe_outcome(outcome),
    };
    (describe_request(catalog, entry.operation), outcome)
}

/// Maps each cited event to the properties whose witnesses cite it.
pub(super) fn cited_events(run: &Run) -> Table<EventId, Vec<&'static str>> {
    let mut cited: Table<EventId, Vec<&'static str>> = Table::new();
    for result in &run.judgements {
        let Verdict::Violated(witness) = &result.verdict else { continue };
        for citation in &witness.citations {
            let properties = cited.entry_or_default(citation.event);
            if !properties.contains(&result.property) {
                properties.push(result.property);
            }
        }
    }
    cited
}
