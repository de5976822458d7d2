//! Turns records into events, whatever their fields are called.
//!
//! ```text
//!   {"process":0,"type":"invoke","f":"write","value":1}              ──▶ invoke
//!   {"client":"a","op":"get","result":1,"start":5,"end":9}           ──▶ invoke at 5, ok at 9
//!   {"level":"info","msg":"connected"}                               ──▶ unrelated
//! ```
//!
//! A word that could mean two things is an error: a `result` of "ok" may be an outcome, or the value
//! that a read returned.

use super::{
    EventKind, canonical_function,
    log::{EventLog, HistoryOptions, LogFile, StoredEvent},
    order::Marks,
    outcomes::{OutcomeSource, is_error_level, is_failure_word, unexplained_error},
    roles::{CORE_FIELDS, Fields, METADATA, ROLES, parse_kind},
};
use crate::{
    base::text::diagnostic::suggest,
    checkers::logs::{
        LineError,
        records::{
            Clock, Field, FieldMap, Number, RawValue, Record, Relevance, Stamp, read_records,
        },
    },
};
use std::collections::BTreeSet;

/// The first line of a call that omits a field, and whether another call has that field.
#[derive(Clone, Copy, Default)]
struct Omission {
    first_line: Option<usize>,
    is_elsewhere: bool,
}

impl Omission {
    fn add(&mut self, line: usize, is_present: bool) {
        self.is_elsewhere |= is_present;
        self.first_line = self.first_line.or((!is_present).then_some(line));
    }
}

/// Adds the records of one or more files to a log.
pub(super) struct Decoder<'o> {
    pub(super) log: EventLog,
    pub(super) marks: Vec<Marks>,
    pub(super) clock: Clock,
    options: &'o HistoryOptions,
    map: FieldMap<'o, { ROLES.len() }>,
    /// The names of unknown fields that resemble none of [`CORE_FIELDS`].
    harmless: BTreeSet<String>,
    /// The number of lines in earlier files.
    line_offset: usize,
    has_invocations: bool,
    /// Whether any record of a whole call has an end; `None` before the first such record.
    has_ends: Option<bool>,
    /// The source text and the id of the last operation name.
    last_function: (String, u32),
    /// The value of writes and adds.
    arguments: Omission,
    /// The status of successful whole calls.
    statuses: Omission,
    has_unreadable_time: bool,
    has_repeated_time: bool,
}

impl<'o> Decoder<'o> {
    pub(super) fn new(options: &'o HistoryOptions) -> Self {
        Self {
            log: EventLog::default(),
            marks: Vec::new(),
            clock: Clock::new(&options.records),
            options,
            map: FieldMap::new(ROLES, &options.records),
            harmless: BTreeSet::new(),
            line_offset: 0,
            has_invocations: false,
            has_ends: None,
            last_function: (String::new(), u32::MAX),
            arguments: Omission::default(),
            statuses: Omission::default(),
            has_unreadable_time: false,
            has_repeated_time: false,
        }
    }

    pub(super) fn add_file(&mut self, file: &LogFile, is_last: bool) {
        let offset = self.line_offset;
        self.log.files.push((file.name.clone(), offset));
        self.has_invocations = false;
        let options = self.options;
        // `--skip-invalid` covers damaged syntax only: a well-formed record may hold the violation.
        let mut errors = Vec::new();
        let scan = read_records(&file.text, &options.records, |record| {
            self.add_record(record).or_else(|message| {
                errors.push(LineError { line: record.line, message });
                Ok(Relevance::Used)
            })
        });
        for LineError { line, message } in scan.errors.into_iter().chain(errors) {
            self.log.errors.push(LineError { line: offset + line, message });
        }
        let skipped = &mut self.log.skipped;
        let counts = [&mut skipped.unrelated, &mut skipped.invalid];
        for (all, new) in counts.into_iter().zip([scan.skipped.unrelated, scan.skipped.invalid]) {
            all.first = if all.count == 0 { offset + new.first } else { all.first };
            all.count += new.count;
        }
        if !is_last {
            self.line_offset += file.text.lines().count();
        }
    }

    /// Records what the fields of all files have shown.
    pub(super) fn finish_fields(&mut self) {
        let ignored = self.map.ignored().filter(|name| !METADATA.contains(name));
        self.log.ignored_fields = ignored.map(str::to_owned).collect();
        let no_ends = "the calls have start times, but none has an end time: log the time of each \
                       return, and name its field with --field end=FIELD";
        let no_ends = (self.has_ends == Some(false)).then(|| no_ends.to_owned());
        self.log.problem = self.map.missing().or(no_ends);
        let key = self.map.candidates("key").find(|(name, is_used)| *is_used && *name != "key");
        self.log.key_synonym = key.map(|(name, _)| name.to_owned());
        let process = self.map.candidates("process").find(|(_, is_used)| *is_used);
        if let Some((used, _)) = process.filter(|(name, _)| *name != "process") {
            let others = self.map.candidates("process").filter(|(_, is_used)| !is_used);
            self.log.process_fields =
                others.map(|(other, _)| [used, other].map(str::to_owned)).collect();
        }
        self.report_omissions();
    }

    fn report_omissions(&mut self) {
        if let Omission { first_line: Some(line), is_elsewhere: false } = self.arguments {
            let ignored = &self.log.ignored_fields;
            let name = if let [only] = &ignored[..] { only.as_str() } else { "FIELD" };
            let message = format!("the update has no `value`: name it with --field value={name}");
            self.log.errors.push(LineError { line, message });
        }
        if let Omission { first_line: Some(line), is_elsewhere: true } = self.statuses {
            let message = "the call has no outcome, while others state their success: add ok, \
                           fail, or info if it is unknown";
            self.log.errors.push(LineError { line, message: message.to_owned() });
        }
    }

    fn add_record(&mut self, record: &Record<'_>) -> Result<Relevance, String> {
        let [
            index,
            time,
            process,
            kind,
            outcome,
            function,
            key,
            value,
            result,
            start,
            end,
            error,
            initial,
        ] = self.map.select(record);
        let data = [key, value, result];
        let mut fields =
            Fields { index, time, process, kind, outcome, function, data, start, end, error };
        if let Some(initial) = initial.filter(|_| self.marks.is_empty()) {
            self.log.initial = Some(initial.value.parse()?.to_string());
        }
        if process.is_some_and(|it| !it.value.is_number() && it.value.unquoted() == "nemesis") {
            return Ok(Relevance::Used);
        }
        // In a record without another name for the operation, `type` may hold it.
        if function.is_none()
            && start.is_some()
            && kind.is_some_and(|it| parse_kind(it.value).is_none())
        {
            fields.function = fields.kind.take();
        }
        if !fields.is_event() {
            return Ok(if initial.is_some() { Relevance::Used } else { Relevance::Unrelated });
        }
        let line = self.line_offset + record.line;
        let spelling =
            self.check_repeats(record).and_then(|()| self.check_spelling(record, &fields));
        let process =
            self.process(fields.process).map_err(|own| spelling.clone().err().unwrap_or(own))?;
        let added = spelling
            .and_then(|()| self.check_failure_signs(record, &fields))
            .and_then(|()| self.add_events(&fields, line, process));
        if added.is_err() {
            self.log.damaged.push((line, process));
        }
        added.map(|()| Relevance::Used)
    }

    fn check_repeats(&mut self, record: &Record<'_>) -> Result<(), String> {
        if let Some(warning) = self.map.check_repeats()?.filter(|_| !self.has_repeated_time) {
            self.has_repeated_time = true;
            self.log.warnings.push(format!("on line {}, {warning}", record.line));
        }
        Ok(())
    }

    /// Looks for signs of a failure in the unknown fields of a record without an outcome.
    fn check_failure_signs(
        &mut self,
        record: &Record<'_>,
        fields: &Fields<'_>,
    ) -> Result<(), String> {
        if !self.map.has_unknown || fields.outcome_source() > OutcomeSource::EndMarker {
            return Ok(());
        }
        for (name, value) in &record.fields {
            if is_error_level(name, *value) && self.options.records.field("error").is_none() {
                return Err(unexplained_error(&format!("{name}: {}", value.unquoted())));
            }
            if is_failure_word(*value) && self.map.is_unknown(name) {
                self.log.failure_fields.insert(name.to_string());
            }
        }
        Ok(())
    }

    /// Rejects an unknown field whose name resembles that of a missing one.
    fn check_spelling(&mut self, record: &Record<'_>, fields: &Fields<'_>) -> Result<(), String> {
        if !self.map.has_unknown {
            return Ok(());
        }
        let Fields { index, time, process, kind, function, data: [key, value, _], .. } = fields;
        let present = [index, time, process, kind, function, key, value].map(Option::is_some);
        for (name, _) in record.fields.iter().filter(|(name, _)| !CORE_FIELDS.contains(&&**name)) {
            if self.harmless.contains(&**name) {
                continue;
            }
            let missing = CORE_FIELDS.into_iter().zip(present).filter(|(field, is_present)| {
                !is_present
                    && record.get(field).is_none()
                    && self.options.records.field(field).is_none()
            });
            let near = suggest(name, missing.map(|(field, _)| field));
            if let Some(near) = near.filter(|_| self.map.is_unknown(name)) {
                return Err(format!(
                    "no field is called `{name}`, did you mean `{near}`? Then add --field \
                     {near}={name}, or else --field {near}="
                ));
            }
            self.harmless.insert(name.to_string());
        }
        Ok(())
    }

    /// Returns the slot of the record's process.
    fn process(&mut self, field: Option<Field<'_>>) -> Result<u32, String> {
        let file = self.log.files.last().filter(|_| self.options.is_per_client);
        let name = match field.map(|it| it.value) {
            None if file.is_some() => "".into(),
            None => {
                return Err("`process` is missing: the number or name of the caller. Name its \
                            field with --field process=FIELD, or add --files per-client if each \
                            file has one caller"
                    .to_owned());
            }
            Some(value) if value.text.bytes().all(|byte| byte.is_ascii_digit()) => {
                value.text.into()
            }
            Some(value) => match value.parse()? {
                RawValue::Text(name) => name,
                RawValue::Number(Number::Small(..0)) | RawValue::Bool(_) | RawValue::Null => {
                    return Err(format!(
                        "`process` must be a nonnegative integer or a name, not {value}"
                    ));
                }
                other => other.to_string().into(),
            },
        };
        Ok(match file {
            Some((file, _)) if name.is_empty() => self.log.processes.slot(file),
            Some((file, _)) => self.log.processes.slot(&format!("{name} of {file}")),
            None => self.log.processes.slot(&name),
        })
    }

    fn add_events(&mut self, fields: &Fields<'_>, line: usize, process: u32) -> Result<(), String> {
        let kind = fields.stated_kind()?;
        self.has_invocations |= kind == Some(EventKind::Invoke);
        let is_whole_call = !self.has_invocations && fields.start.or(fields.end).is_some();
        let mut event = StoredEvent::new(line, process, kind.unwrap_or(EventKind::Ok));
        event.function = self.function(fields.function);
        if let Some(result) = fields.data[2] {
            if fields.kind.or(fields.outcome).is_none()
                && self.options.records.field("result").is_none()
                && parse_kind(result.value).is_some()
            {
                let Field { name, value, .. } = result;
                return Err(format!(
                    "`{name}` is {value}, which may be the outcome or the returned value: add \
                     --field outcome={name} or --field result={name}"
                ));
            }
            event.prefers_result = is_whole_call || self.options.records.field("result").is_some();
        }
        event.outcome_source = fields.outcome_source();
        if (is_whole_call || event.kind == EventKind::Invoke)
            && matches!(self.log.functions.text(event.function), "write" | "add")
        {
            self.arguments.add(line, fields.data[1].is_some() || self.map.is_null("value"));
        }
        if !is_whole_call {
            kind.ok_or(
                "`type` is missing: invoke, ok, fail or info. A record of a whole call has \
                        `start` and `end` instead; --field start=FIELD names such a field",
            )?;
            let index = parse_index(fields.index)?;
            let marks = Marks { index, time: self.event_time(fields, event.kind, line)? };
            self.log.store_data(&mut event, &fields.data);
            self.push(event, marks);
            return Ok(());
        }
        let start = self
            .time(fields.start.or(fields.time))?
            .ok_or("the call has an end and no `start`: name the field with --field start=FIELD")?;
        let end = self.time(fields.end.or(fields.time.filter(|_| fields.start.is_some())))?;
        if end.is_none() && kind == Some(EventKind::Ok) {
            return Err(
                "the call is ok and has no `end`: name the field with --field end=FIELD".into()
            );
        }
        self.log.store_data(&mut event, &fields.data);
        event.is_whole_call = true;
        self.log.requires_times = true;
        if end.is_some() && event.kind == EventKind::Ok {
            self.statuses.add(line, kind.is_some());
        }
        self.has_ends = self.has_ends.max(Some(end.is_some()));
        self.push(event.with_kind(EventKind::Invoke), Marks { index: None, time: Some(start) });
        let kind = if end.is_none() { kind.unwrap_or(EventKind::Info) } else { event.kind };
        self.push(event.with_kind(kind), Marks { index: None, time: end.or(Some(start)) });
        Ok(())
    }

    /// Returns the id of the operation's canonical name.
    fn function(&mut self, field: Option<Field<'_>>) -> u32 {
        let (spelling, id) = &mut self.last_function;
        let text = field.map_or("", |it| it.value.text);
        if *id == u32::MAX || spelling != text {
            let name = field.map(|it| it.value.unquoted()).unwrap_or_default();
            let has_capitals = name.bytes().any(|byte| byte.is_ascii_uppercase());
            let name = if has_capitals { name.to_lowercase().into() } else { name };
            *id = self.log.functions.intern(canonical_function(&name));
            text.clone_into(spelling);
        }
        *id
    }

    /// Reads the time of an invocation or a completion. A record with `process` and `type` may have
    /// other fields of any meaning, so only `time` or a field that the user named must be a time.
    fn event_time(
        &mut self,
        fields: &Fields<'_>,
        kind: EventKind,
        line: usize,
    ) -> Result<Option<Stamp>, String> {
        let own = if kind == EventKind::Invoke { fields.start } else { fields.end };
        let Some(field) = fields.time.or(own) else { return Ok(None) };
        let is_explicit = |field: Option<Field<'_>>| field.is_some_and(|it| it.is_explicit());
        let is_required = is_explicit(fields.time)
            || !(is_explicit(fields.process) && is_explicit(fields.kind))
            || ["start", "end"].iter().any(|role| self.options.records.field(role).is_some());
        self.log.requires_times |= is_required;
        match self.clock.read(&field) {
            Err(problem) if !is_required => {
                if !std::mem::replace(&mut self.has_unreadable_time, true) {
                    let place = self.log.locate(line);
                    self.log.warnings.push(format!("times are ignored: at {place}, {problem}"));
                }
                Ok(None)
            }
            stamp => stamp.map(Some),
        }
    }

    fn time(&mut self, field: Option<Field<'_>>) -> Result<Option<Stamp>, String> {
        field.map(|field| self.clock.read(&field)).transpose()
    }

    fn push(&mut self, event: StoredEvent, marks: Marks) {
        self.log.events.push(event);
        self.marks.push(marks);
    }
}

fn parse_index(field: Option<Field<'_>>) -> Result<Option<u64>, String> {
    let Some(Field { name, value, .. }) = field else { return Ok(None) };
    let other_spelling = || value.parse().ok()?.to_string().trim_matches('"').parse().ok();
    match value.text.parse::<i64>().ok().or_else(other_spelling) {
        Some(index @ 0..) => Ok(Some(index as u64)),
        _ => Err(format!("`{name}` must be a nonnegative integer, not {value:.60}")),
    }
}
