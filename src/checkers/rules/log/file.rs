//! Turns the entries of one file into events.
//!
//! ```text
//!   record ──▶ a candidate for each name field that holds an event of the rules
//!   end of the file ──survey──▶ time field, name field ──▶ the candidates that are events
//! ```
//!
//! The fields are chosen after the last line, so that the choice does not depend on where in the
//! file an event appears, and standard input is still read only once.

mod ambiguity;

use super::{
    super::{event_types::General, model::Kind, value::Value},
    ERRORS_MAX, FileSummary, Log,
};
use crate::{
    base::table::Set,
    checkers::{
        logs::{
            LineError,
            application::{
                found::{Candidates, Found},
                layout::{END, GENERIC_NAME_FIELDS, Layout, NODE_SLOT, RUN_ENDED},
                survey::{AGREEMENT, FieldSet, Ranking, Survey, field_set},
                traceback::Traceback,
                unread::{Mention, Position},
            },
            records::{Entry, Format, Origin, Raw, Record},
        },
        prelude::*,
    },
};
use std::{borrow::Cow, ops::ControlFlow};

/// How a stored entry was found. It is an event only if its name field is chosen.
#[derive(Clone, Copy, Debug)]
struct Candidate {
    name_field: u8,
    name_fields: FieldSet,
    /// The line's other name fields that hold the same event.
    same_name: FieldSet,
    time_fields: FieldSet,
}

/// Reads one file into a log.
pub(super) struct FileReader<'l> {
    log: &'l mut Log,
    name: &'l str,
    pub(super) errors: Vec<LineError>,
    survey: Survey,
    /// A reusable buffer for dotted paths.
    path: String,
    /// One for each entry that this file has added to the store.
    candidates: Vec<Candidate>,
    /// The times of the candidates that have several, in order.
    times: Vec<(usize, Time)>,
    /// The times of the last line that says that faults ended.
    faults_end: Candidates<Time>,
    /// For a rule and a way to find an event, the time and sequence of its earliest violation.
    earliest: Table<(usize, u8, FieldSet), (Time, u32)>,
    formats: Set<Format>,
    node_fields: FieldSet,
    records: u64,
    skipped: u64,
    traceback: Traceback,
}

impl<'l> FileReader<'l> {
    pub(super) fn new(log: &'l mut Log, name: &'l str) -> Self {
        log.store.files.push(name.to_owned());
        Self {
            survey: Survey::new(&log.layout),
            log,
            name,
            errors: Vec::new(),
            path: String::new(),
            candidates: Vec::new(),
            times: Vec::new(),
            faults_end: Candidates::new(),
            earliest: Table::new(),
            formats: Set::new(),
            node_fields: 0,
            records: 0,
            skipped: 0,
            traceback: Traceback::Outside,
        }
    }

    /// Adds an entry, and breaks after too many errors.
    pub(super) fn add(&mut self, entry: Entry<'_>, origin: Origin<'_>) -> ControlFlow<()> {
        let is_traceback = self.traceback.advance(entry);
        let is_skippable = self.log.options.skip_invalid || is_traceback;
        match entry {
            Entry::Record(record) => match self.add_record(record, origin) {
                Ok(()) => self.traceback.end(),
                // Other text can resemble these formats.
                Err(message)
                    if is_skippable || matches!(origin.format, Format::Logfmt | Format::Zap) =>
                {
                    self.skip(record.line, &Mention::Record(record), &message);
                }
                Err(message) => self.errors.push(LineError { line: record.line, message }),
            },
            Entry::Unrelated { line, text } => {
                self.skip(line, &Mention::Text(text), "it is not a record");
            }
            Entry::Invalid { line, text, message } if is_skippable => {
                let message = if is_traceback { "it is not a record" } else { message };
                self.skip(line, &Mention::Text(text), message);
            }
            Entry::Invalid { line, message, .. } => {
                self.errors.push(LineError { line, message: message.to_owned() });
            }
        }
        self.formats.extend(origin.docker_time.map(|_| Format::Docker));
        if self.errors.len() < ERRORS_MAX {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    }

    fn skip(&mut self, line: usize, mention: &Mention<'_>, reason: &str) {
        self.skipped += 1;
        self.log.unread.add_skipped(Position(self.name, line), mention, reason);
    }

    /// If a field called `event` is one word, makes it the only name if a rule mentions it, and
    /// otherwise makes fields such as `type` ordinary.
    fn prefer_explicit_name(&self, names: &mut Candidates<Raw<'_>>) {
        let Log { layout: Layout { name_fields, .. }, rules, .. } = &*self.log;
        let field = names[0].0;
        let name = names[0].1.unquoted();
        if !name_fields[field].ends_with("event") || name.contains(' ') {
            return;
        }
        if rules.events.iter().any(|known| *known == name) {
            names.truncate(1);
        }
        names.retain(|(other, _)| !GENERIC_NAME_FIELDS.contains(&&*name_fields[*other]));
    }

    /// Parses the times of a line. Fails if it has candidates, and none is a time.
    fn parse_times(
        &mut self,
        line: usize,
        found: &Found<'_>,
        origin: Origin<'_>,
    ) -> Result<Candidates<Time>, String> {
        let Log { layout, times: parser, .. } = &mut *self.log;
        // These formats say which field is the time.
        let own = match origin.format {
            Format::Zap => layout.time_field("ts"),
            Format::Otlp => layout.time_field("timeUnixNano"),
            _ => None,
        };
        let mut times = Candidates::new();
        let mut failures = Candidates::new();
        for &(field, value) in found.times.iter().filter(|it| own.is_none_or(|own| own == it.0)) {
            match parser.parse(&value.unquoted(), layout.time_fields[field].1) {
                Ok(time) => times.push((field, time)),
                Err(problem) => failures.push((field, (value, problem))),
            }
        }
        let message = |(field, (value, problem)): (usize, (Raw<'_>, &str))| {
            format!("the time {value:.60} in `{}` {problem}", layout.time_fields[field].0)
        };
        if !times.is_empty() {
            for failure in failures {
                self.survey
                    .add_failure(failure.0, || LineError { line, message: message(failure) });
            }
        } else if let Some((time, field)) = origin.docker_time.zip(layout.time_field("time")) {
            let parsed = parser.parse(&time.unquoted(), None);
            times.push((field, parsed.map_err(|problem| message((field, (time, problem))))?));
            "time".clone_into(&mut self.survey.times[field].spelling);
        } else if let Some(failure) = failures.first() {
            return Err(message(*failure));
        }
        self.survey.add_times(&times);
        Ok(times)
    }

    fn add_record(&mut self, record: &Record<'_>, origin: Origin<'_>) -> Result<(), String> {
        self.records += 1;
        let (found, rival) = self.find(record)?;
        let times = self.parse_times(record.line, &found, origin)?;
        self.formats.insert(origin.format);
        let names: Candidates<Cow<'_, str>> =
            found.names.iter().map(|(field, it)| (*field, it.unquoted())).collect();
        if origin.format == Format::Logfmt && record.flags().next().is_some() {
            self.doubt_flags(record, &names);
        }
        let Some((first_field, first)) = names.first() else {
            let position = Position(self.name, record.line);
            self.log.unread.add_unnamed(position, &Mention::Record(record));
            return Ok(());
        };
        if first == RUN_ENDED && found.slots[END].is_some() {
            self.end_export(&found);
            return Ok(());
        }
        self.log.is_idle = false;
        self.survey.name_sets.insert(field_set(&names));
        self.node_fields |= found.slots[NODE_SLOT].map_or(0, |(rank, _)| 1 << rank);
        if first == General::FaultsEnded.name()
            && self.faults_end.first().map(|it| it.1) <= times.first().map(|it| it.1)
        {
            self.faults_end.clone_from(&times);
        }
        let before = self.candidates.len();
        for (field, name) in &names {
            let events = &self.log.rules.events;
            match events.iter().position(|known| known == name || *known == name.trim()) {
                Some(event) => {
                    let candidate = self.add_candidate(record, &found, &times, (*field, event))?;
                    self.survey.names[*field].matches += 1;
                    self.keep_details(record, &found, candidate);
                }
                None => self.survey.names[*field].add_value(name),
            }
        }
        let has_event = self.candidates.len() > before;
        if let Some(rival) = rival {
            self.add_rival(record, rival, &times, self.candidates.len() - before)?;
        }
        let is_generic =
            || GENERIC_NAME_FIELDS.contains(&&*self.log.layout.name_fields[*first_field]);
        let mention = match has_event {
            false if first.starts_with('{') => Mention::Text(first),
            false if is_generic() && self.log.options.field("name").is_none() => {
                Mention::Value(record)
            }
            _ => return Ok(()),
        };
        self.log.unread.add_misnamed(Position(self.name, record.line), &mention);
        Ok(())
    }

    /// Reads the last line of an export.
    fn end_export(&mut self, found: &Found<'_>) {
        let [declared, faults_end, ending] = [END, END + 1, END + 2]
            .map(|slot| found.slots[slot].map(|it| it.1.unquoted()).unwrap_or_default());
        self.log.declared.extend(declared.split(',').map(str::to_owned));
        self.log.faults_end = faults_end.parse().ok().map(Time::from_nanos);
        self.faults_end.clear();
        self.survey.is_export = true;
        self.log.store.is_export = true;
        (self.log.is_cut_off, self.log.is_idle) = (ending == "cut_off", ending == "idle");
    }

    fn add_candidate(
        &mut self,
        record: &Record<'_>,
        found: &Found<'_>,
        times: &[(usize, Time)],
        (field, event): (usize, usize),
    ) -> Result<Candidate, String> {
        let Log { layout, store, rules, .. } = &mut *self.log;
        let name = rules.events[event];
        let no_time = || format!("`{name}` has no time: name its field with --time-field");
        let &(_, at) = times.first().ok_or_else(no_time)?;
        let kept = layout.kept[event].iter().filter_map(|&(field, slot)| {
            let (_, scalar) = found.slots[slot]?;
            Some(match slot != NODE_SLOT && scalar.is_number() {
                true => (field, Value::from_number(scalar.text), true),
                false => (field, Value::from_text(scalar.unquoted()), false),
            })
        });
        store.push(at, event, record.line as u64, kept);
        let same = found.names.iter().filter(|it| it.0 != field && it.1.unquoted().trim() == name);
        let candidate = Candidate {
            name_field: field as u8,
            name_fields: field_set(&found.names),
            same_name: same.fold(0, |set, (other, _)| set | 1 << other),
            time_fields: field_set(times),
        };
        self.candidates.push(candidate);
        self.times.extend(times.iter().filter(|_| times.len() > 1));
        Ok(candidate)
    }

    /// Keeps all fields of the last entry, if it may be the earliest violation of a `Never`.
    fn keep_details(&mut self, record: &Record<'_>, found: &Found<'_>, candidate: Candidate) {
        let Log { store, rules, .. } = &mut *self.log;
        let event = store.entries.len() as u32 - 1;
        let entry = store.entries[event as usize];
        for (index, rule) in rules.rules.iter().enumerate() {
            let mut named = rule.selectors.iter().filter(|it| it.name_index == entry.name as usize);
            let key = (index, candidate.name_field, candidate.name_fields);
            if matches!(rule.kind, Kind::Never { .. })
                && self.earliest.get(&key).is_none_or(|(at, _)| entry.at < *at)
                && named.any(|selector| selector.accepts(&*store, event))
            {
                let replaced = self.earliest.insert(key, (entry.at, entry.sequence));
                if let Some((_, old)) =
                    replaced.filter(|old| self.earliest.values().all(|it| it != old))
                {
                    store.details.remove(&old);
                }
                store.details.insert(entry.sequence, other_fields(record, found, candidate));
            }
        }
    }

    /// Chooses the fields, keeps the candidates that are events, and returns the file's errors.
    pub(super) fn finish(mut self) -> Vec<LineError> {
        let times = self.survey.rank_times();
        let names = self.survey.rank_names();
        if self.records == 0
            && self.skipped > 0
            && !self.log.options.skip_invalid
            && self.formats.is_empty()
        {
            let message =
                "the file has no record: write JSON objects, logfmt, or CSV with a header";
            self.errors.push(LineError { line: 1, message: message.to_owned() });
        }
        if let Some(failure) = self.survey.blocking_failure(&times).cloned() {
            let position = Position(self.name, failure.line);
            match self.log.options.skip_invalid {
                true => self.log.unread.add_untimed(position, &failure.message),
                false => self.errors.push(failure),
            }
        }
        let other_time = self.resolve(&times, &names);
        let log = self.log;
        let survey = &self.survey;
        log.end = log.end.max(survey.end(|set| times.among(set).next()));
        log.rival_end =
            log.rival_end.max(survey.end(|set| Some(time_fields(survey, &times, set)?.1)));
        if let Some(field) = times.among(field_set(&self.faults_end)).next() {
            let at = self.faults_end.iter().find(|it| it.0 == field).map(|it| it.1);
            log.faults_end = log.faults_end.max(at);
        }
        let name_fields = names.used(survey.name_sets.iter().copied());
        for &field in &name_fields {
            log.names_seen.extend(survey.names[field].values.iter().cloned());
        }
        let time_fields = times.used(survey.time_sets());
        let nodes = (0_u32..)
            .zip(&log.layout.node_fields)
            .filter(|(rank, _)| self.node_fields >> rank & 1 == 1);
        log.files.push(FileSummary {
            name: self.name.to_owned(),
            formats: self.formats.iter().map(|it| it.name()).collect(),
            records: self.records,
            time_fields: time_fields.iter().map(|&it| survey.times[it].spelling.clone()).collect(),
            name_fields: name_fields.iter().map(|&it| survey.names[it].spelling.clone()).collect(),
            node_fields: nodes.map(|(_, name)| name.clone()).collect(),
            direction: survey.direction(times.first()),
            other_time,
        });
        self.errors
    }

    /// Removes the candidates that are no events, and gives the others their times. Returns the used
    /// and the unused field of the first event whose times disagree.
    fn resolve(&mut self, times: &Ranking, names: &Ranking) -> Option<[String; 2]> {
        let log = &mut *self.log;
        let survey = &self.survey;
        let first = log.store.entries.len() - self.candidates.len();
        let mut kept = first;
        let mut all_times = &self.times[..];
        let mut disagreement = None;
        for (index, candidate) in (first..).zip(&self.candidates) {
            let mut entry = log.store.entries[index];
            let count = candidate.time_fields.count_ones();
            if let Some((best, rival)) =
                time_fields(survey, times, candidate.time_fields).filter(|_| count > 1)
            {
                let own;
                (own, all_times) = all_times.split_at(count as usize);
                let time =
                    |field| own.iter().find(|it| it.0 == field).map_or(Time::ZERO, |it| it.1);
                let at = time(best);
                let differs = |&field: &usize| {
                    at.max(time(field)).saturating_since(at.min(time(field))) > AGREEMENT
                };
                (entry.at, entry.rival_at) = (at, time(rival));
                if differs(&rival) {
                    log.rival_fields.get_or_insert_with(|| {
                        [best, rival].map(|it| survey.times[it].spelling.clone())
                    });
                }
                let other = times.among(candidate.time_fields).find(differs);
                disagreement = disagreement.or(other.map(|other| [best, other]));
            }
            let field = usize::from(candidate.name_field);
            let chosen = names.among(candidate.name_fields).next();
            match chosen.filter(|chosen| *chosen != field) {
                None => {
                    log.store.entries[kept] = entry;
                    kept += 1;
                }
                Some(chosen) if candidate.same_name >> chosen & 1 == 1 => {}
                Some(chosen) => {
                    let position = Position(self.name, entry.line as usize);
                    let fields =
                        [chosen, field].map(|it: usize| survey.names[it].spelling.as_str());
                    log.unread.add_hidden(entry.name as usize, position, fields);
                }
            }
        }
        log.store.entries.truncate(kept);
        disagreement.map(|fields| fields.map(|it| survey.times[it].spelling.clone()))
    }
}

/// Returns the best of a line's time fields, and its rival or else the best again.
fn time_fields(survey: &Survey, ranking: &Ranking, set: FieldSet) -> Option<(usize, usize)> {
    let mut fields = ranking.among(set);
    let best = fields.next()?;
    Some((best, fields.find(|other| survey.is_rival(best, *other)).unwrap_or(best)))
}

/// Returns the fields of a record, except for its time, name and node.
fn other_fields(
    record: &Record<'_>,
    found: &Found<'_>,
    candidate: Candidate,
) -> Vec<(String, String)> {
    let time = found.times.iter().find(|it| candidate.time_fields >> it.0 & 1 == 1);
    let name = found.names.iter().find(|it| it.0 == usize::from(candidate.name_field));
    let known = [time, name, found.slots[NODE_SLOT].as_ref()];
    let mut fields = Vec::new();
    // The record was scanned before, without an error.
    _ = record.visit_scalars(&mut String::new(), &mut |path, value| {
        if known.iter().flatten().all(|(_, known)| !std::ptr::eq(known.text, value.text)) {
            fields.push((path.to_owned(), value.unquoted().into_owned()));
        }
    });
    fields
}
