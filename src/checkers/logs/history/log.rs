//! The events of a client history, in order, with each completion matched to its invocation.
//!
//! ```text
//!   files ──decode──▶ events in line order ──order──▶ by index · time · line ──pair──▶ EventLog
//! ```
//!
//! Every model reads this log, so all of them accept the same forms. It keeps the source text of
//! keys and values in one buffer, and the files can be dropped. The lines of several files are
//! numbered consecutively.

use super::{
    EventKind, EventPosition, Timing,
    decode::Decoder,
    order::{self, Order},
    outcomes::OutcomeSource,
    processes::Processes,
    roles::parse_kind,
};
use crate::{
    base::{
        order::{CollectTree as _, Order as _},
        text_interner::TextInterner,
    },
    checkers::logs::{
        LineError,
        records::{Field, Raw, ReadOptions, Skipped, Syntax},
    },
};
use std::collections::BTreeSet;

/// The user's choices about how a history is read.
#[derive(Clone, Debug, Default)]
pub(crate) struct HistoryOptions {
    pub(crate) records: ReadOptions,
    pub(crate) order: Option<Order>,
    /// Whether each file has processes of its own, whatever it calls them.
    pub(crate) is_per_client: bool,
    /// Whether the check measures a duration, which requires the unit of the times.
    pub(crate) needs_time_unit: bool,
}

/// The name and text of one file of a history.
#[derive(Clone, Debug)]
pub(crate) struct LogFile<'t> {
    pub(crate) name: String,
    pub(crate) text: std::borrow::Cow<'t, str>,
}

/// An invocation or a completion.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Event<'l> {
    pub(crate) line: usize,
    pub(crate) process: u32,
    pub(crate) kind: EventKind,
    /// The canonical name of the operation. Empty if the record has none.
    pub(crate) function: &'l str,
    /// Its `rank` numbers the instants: simultaneous events share one.
    pub(crate) position: EventPosition,
    pub(crate) key: Raw<'l>,
    pub(crate) value: Raw<'l>,
    pub(crate) result: Raw<'l>,
    /// The number of the call, in invocation order.
    pub(crate) call: usize,
    pub(super) outcome_source: OutcomeSource,
    pub(super) prefers_result: bool,
    /// Whether `value` only repeats the invocation's, and such calls return a `result`.
    pub(super) repeats_argument: bool,
}

impl<'l> Event<'l> {
    /// Returns the value that a completion returned.
    pub(crate) fn returned(&self) -> Raw<'l> {
        if self.repeats_argument || self.has_sole_result() { self.result } else { self.value }
    }

    fn has_sole_result(&self) -> bool {
        !self.result.is_null() && (self.prefers_result || self.value.is_null())
    }

    /// Returns the steps in a transaction's completion. Its result may be other data.
    pub(crate) fn steps(&self) -> Raw<'l> {
        let is_nested = || self.result.text[1..].trim_start().starts_with('[');
        let is_result = self.result.is_compound()
            && (self.has_sole_result() || self.repeats_argument && is_nested());
        if is_result { self.result } else { self.value }
    }
}

#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the record")]
pub(super) struct StoredEvent {
    pub(super) position: EventPosition,
    /// The start of the key, the value and the result in [`EventLog::data`].
    data_start: usize,
    data_lengths: [u32; 3],
    syntaxes: [Syntax; 3],
    pub(super) line: u32,
    /// A slot of [`EventLog::processes`].
    pub(super) process: u32,
    pub(super) function: u32,
    call: u32,
    pub(super) kind: EventKind,
    pub(super) outcome_source: OutcomeSource,
    pub(super) prefers_result: bool,
    repeats_argument: bool,
    /// Whether one record holds both the invocation and the completion.
    pub(super) is_whole_call: bool,
    is_orphan: bool,
}

impl StoredEvent {
    pub(super) fn with_kind(self, kind: EventKind) -> Self {
        Self { kind, ..self }
    }

    pub(super) fn new(line: usize, process: u32, kind: EventKind) -> Self {
        Self {
            position: EventPosition::default(),
            data_start: 0,
            data_lengths: [0; 3],
            syntaxes: [Syntax::Json; 3],
            line: line as u32,
            process,
            function: 0,
            call: 0,
            kind,
            outcome_source: OutcomeSource::Type,
            repeats_argument: false,
            prefers_result: false,
            is_whole_call: false,
            is_orphan: false,
        }
    }
}

/// A client history whose operations are not yet interpreted.
#[derive(Clone, Debug, Default)]
pub(crate) struct EventLog {
    pub(super) events: Vec<StoredEvent>,
    data: String,
    /// For each call, the positions in `events` of its invocation and its completion.
    calls: Vec<(u32, Option<u32>)>,
    pub(super) functions: TextInterner,
    pub(crate) processes: Processes,
    /// The name of each file, and the number of lines before it.
    pub(crate) files: Vec<(String, usize)>,
    /// The first record's `initial` field, as JSON.
    pub(crate) initial: Option<String>,
    pub(crate) order: Order,
    pub(crate) timing: Timing,
    pub(crate) skipped: Skipped,
    pub(crate) ignored_fields: Vec<String>,
    /// The unknown fields that had a value such as `aborted`.
    pub(crate) failure_fields: BTreeSet<String>,
    /// The name of the key's field, if it was inferred.
    pub(crate) key_synonym: Option<String>,
    /// The field that was inferred to be the process, paired with each other candidate.
    pub(crate) process_fields: Vec<[String; 2]>,
    /// Whether an event without a time is an error if another has one.
    pub(super) requires_times: bool,
    /// Warnings about the order and the times.
    pub(crate) warnings: Vec<String>,
    pub(super) errors: Vec<LineError>,
    /// An error that belongs to no line.
    pub(crate) problem: Option<String>,
    /// The line and the process of each event that has an error.
    pub(super) damaged: Vec<(usize, u32)>,
    /// Whether values are never `[key, value]` pairs.
    pub(crate) is_unkeyed: bool,
}

impl EventLog {
    /// Reads one text with the default options.
    pub(crate) fn of(text: &str) -> Self {
        Self::read(
            &[LogFile { name: String::new(), text: text.into() }],
            &HistoryOptions::default(),
        )
    }

    /// Reads files as one history. [`Self::finish`] returns the errors.
    pub(crate) fn read(files: &[LogFile<'_>], options: &HistoryOptions) -> Self {
        let mut decoder = Decoder::new(options);
        for (index, file) in files.iter().enumerate() {
            decoder.add_file(file, index + 1 == files.len());
        }
        decoder.finish_fields();
        let Decoder { mut log, marks, clock, .. } = decoder;
        log.processes.assign_numbers();
        log.is_unkeyed = options.records.field("key").is_some();
        order::arrange(&mut log, &marks, &clock, options);
        drop(marks);
        log.pair();
        log.mark_repeated_arguments();
        log
    }

    pub(super) fn store_data(&mut self, event: &mut StoredEvent, data: &[Option<Field<'_>>; 3]) {
        event.data_start = self.data.len();
        for (part, field) in data.iter().enumerate() {
            if let Some(Field { value: raw, .. }) = field {
                self.data.push_str(raw.text);
                (event.data_lengths[part], event.syntaxes[part]) =
                    (raw.text.len() as u32, raw.syntax);
            }
        }
    }

    /// Matches completions with invocations. A process has one call at a time, because a
    /// completion would otherwise be ambiguous.
    fn pair(&mut self) {
        let mut pending: Vec<Option<u32>> = vec![None; self.processes.len()];
        let mut unpaired = Vec::new();
        for (event, position) in self.events.iter_mut().zip(0..) {
            let open = pending[event.process as usize].take();
            if event.kind == EventKind::Invoke {
                unpaired.extend(open.map(|call| (position, Some(self.calls[call as usize].0))));
                event.call = self.calls.len() as u32;
                pending[event.process as usize] = Some(event.call);
                self.calls.push((position, None));
            } else if let Some(call) = open {
                event.call = call;
                self.calls[call as usize].1 = Some(position);
            } else {
                event.is_orphan = true;
                unpaired.push((position, None));
            }
        }
        self.report_unpaired(&unpaired);
    }

    /// Marks the completions whose `value` is their argument. If one call of an operation has a
    /// separate result, the others without one returned null.
    fn mark_repeated_arguments(&mut self) {
        if self.events.iter().all(|event| event.data_lengths[2] == 0) {
            return;
        }
        let mut repeating = Vec::new();
        let mut functions = BTreeSet::new();
        for &(invoked, ended) in &self.calls {
            let Some(ended) = ended else { continue };
            let [invoke, end] = [invoked, ended].map(|it| self.view(&self.events[it as usize]));
            if end.kind == EventKind::Ok && !end.value.is_null() && end.value == invoke.value {
                let function = self.events[invoked as usize].function;
                repeating.push((ended, function));
                if !end.result.is_null()
                    && end.result != end.value
                    && parse_kind(end.result).is_none()
                {
                    functions.insert(function);
                }
            }
        }
        for (ended, function) in repeating {
            self.events[ended as usize].repeats_argument = functions.contains(&function);
        }
    }

    /// Reports each event that has no place, with the invocation that was still open.
    fn report_unpaired(&mut self, unpaired: &[(u32, Option<u32>)]) {
        if unpaired.is_empty() {
            return;
        }
        if let Some(error) = order::explain_unpaired(self) {
            self.errors.push(error);
            return;
        }
        // After a damaged line, pairing errors are likely to be its consequence.
        let known: BTreeSet<usize> = self.damaged.iter().map(|(line, _)| *line).collect_tree();
        let anonymous = self.errors.iter().map(|it| it.line).filter(|it| !known.contains(it)).min();
        let mut first_damaged = vec![anonymous.unwrap_or(usize::MAX); self.processes.len()];
        for &(line, process) in self.damaged.iter().filter(|_| !self.errors.is_empty()) {
            first_damaged[process as usize] = first_damaged[process as usize].min(line);
        }
        for &(position, open) in unpaired {
            let event = self.events[position as usize];
            let line = event.line as usize;
            let name = self.processes.name(event.process);
            if first_damaged[event.process as usize] < line {
                continue;
            }
            let message = match open.map(|open| self.events[open as usize].line as usize) {
                Some(open) => format!(
                    "process {name} has a call open since {}: {}",
                    self.locate(open),
                    if self.file_of(open) == self.file_of(line) {
                        "give each concurrent caller its own process, or name another field with \
                         --field process=FIELD"
                    } else {
                        "add --files per-client if each file has its own processes"
                    }
                ),
                None if self.has_whole_calls() => format!(
                    "this record of process {name} looks like a completion, but the others are \
                     whole calls: give it a `start` and an `end`, or remove it if it is not a \
                     call"
                ),
                None => format!("process {name} has no pending call for this completion"),
            };
            self.errors.push(LineError { line, message });
        }
    }

    pub(super) fn file_of(&self, line: usize) -> usize {
        self.files.partition_point(|(_, before)| *before < line).saturating_sub(1)
    }

    /// Returns the file of a line, and its number in that file.
    pub(crate) fn file_and_line(&self, line: usize) -> (&str, usize) {
        let (name, before) = &self.files[self.file_of(line)];
        (name, line - before)
    }

    /// Formats a line as `line 7`, or as `b.jsonl:3` if there are several files.
    pub(crate) fn locate(&self, line: usize) -> String {
        match self.file_and_line(line) {
            (name, line) if self.files.len() > 1 => format!("{name}:{line}"),
            _ => format!("line {line}"),
        }
    }

    fn view(&self, event: &StoredEvent) -> Event<'_> {
        let mut end = event.data_start;
        let mut next = |part: usize| {
            let start = end;
            end += event.data_lengths[part] as usize;
            Raw::new(&self.data[start..end], event.syntaxes[part])
        };
        Event {
            line: event.line as usize,
            process: self.processes.number(event.process),
            kind: event.kind,
            function: self.functions.text(event.function),
            position: event.position,
            key: next(0),
            value: next(1),
            result: next(2),
            call: event.call as usize,
            outcome_source: event.outcome_source,
            repeats_argument: event.repeats_argument,
            prefers_result: event.prefers_result,
        }
    }

    /// Iterates over the events in order. Each completion follows its invocation.
    pub(crate) fn events(&self) -> impl Iterator<Item = Event<'_>> {
        self.events.iter().filter(|event| !event.is_orphan).map(|event| self.view(event))
    }

    /// Iterates over each invocation and its completion, in invocation order.
    pub(crate) fn calls(&self) -> impl Iterator<Item = (Event<'_>, Option<Event<'_>>)> {
        let view = |position: u32| self.view(&self.events[position as usize]);
        self.calls.iter().map(move |&(invoked, ended)| (view(invoked), ended.map(view)))
    }

    /// Returns the invocation of an event's call.
    pub(crate) fn invocation(&self, event: &Event<'_>) -> Event<'_> {
        self.view(&self.events[self.calls[event.call].0 as usize])
    }

    /// Returns the distinct operation names of the invocations, sorted.
    pub(crate) fn functions(&self) -> Vec<&str> {
        let ids = self.calls.iter().map(|(invoked, _)| self.events[*invoked as usize].function);
        let mut distinct = BTreeSet::new();
        ids.for_each(|id| _ = distinct.insert(id));
        let mut names: Vec<&str> = distinct.into_iter().map(|id| self.functions.text(id)).collect();
        names.retain(|name| !name.is_empty());
        names.order();
        names
    }

    /// Returns whether some record is an event, even a damaged one.
    pub(crate) fn has_events(&self) -> bool {
        !self.events.is_empty() || !self.damaged.is_empty()
    }

    pub(crate) fn has_whole_calls(&self) -> bool {
        self.events.first().is_some_and(|event| event.is_whole_call)
    }

    /// Returns whether some line is damaged or has no place.
    pub(crate) fn has_errors(&self) -> bool {
        !self.errors.is_empty()
    }

    /// Merges a model's errors with those of reading.
    ///
    /// # Errors
    /// Returns all errors in line order, if there are any.
    pub(crate) fn finish(&self, errors: Vec<LineError>) -> Result<(), Vec<LineError>> {
        let mut all: Vec<LineError> = self.errors.iter().cloned().chain(errors).collect();
        all.extend(self.problem.clone().map(|message| LineError { line: 1, message }));
        all.order_by_key(|error| error.line);
        all.dedup();
        if all.is_empty() { Ok(()) } else { Err(all) }
    }
}
