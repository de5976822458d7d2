//! Applies rules to application logs.
//!
//! ```text
//!   file ──▶ records ──layout, survey──▶ time · name · fields ──store──▶ sort by time ──▶ monitor
//!        └─▶ unread lines ──▶ doubts and warnings
//! ```
//!
//! All files form one log, which ends at the latest time of any line. Lines of one file with equal
//! times keep their order, which is reversed if the file is newest first. Other text is skipped and
//! counted. A damaged record is an error, because it may be the event that decides a rule.
//!
//! Limits: a log with one record per line is streamed, so memory grows only with the events that
//! the rules mention, and a line has at most 16 MiB. Arrays and CSV are read whole.

mod doubts;
mod file;
mod store;
mod summary;
#[cfg(test)]
mod tests;

pub(crate) use self::summary::FileSummary;

use self::{file::FileReader, store::Store};
use super::{
    commits::Commits, condition::AT, deadlines::Deadlines, event_types::NODE, model::RuleSet,
    monitor::Monitor, parse_file, results::Ending,
};
use crate::{
    base::{
        symbol::Symbol,
        table::Set,
        text::encoding::{decode_bytes, normalize_spaces},
    },
    checkers::{
        Verdict,
        logs::{
            LineError,
            application::{
                layout::{Layout, WantedField},
                repeats::{Reading, RepeatedKeys},
                unread::UnreadLines,
            },
            records::{self, Entry, Format, LogDecoder, Origin, ReadOptions, TimeParser},
        },
        prelude::*,
    },
};
use std::{
    io::{self, BufRead, Read as _},
    mem::swap,
    sync::Arc,
};

const LINE_BYTES_MAX: u64 = 16 << 20;
/// The number of bytes from which the format of a file is detected.
const HEAD_BYTES: u64 = 1 << 16;
/// Reading a file stops after this many errors.
const ERRORS_MAX: usize = 5;

/// A log that is being read.
#[derive(Debug)]
pub(crate) struct Log {
    rules: Arc<RuleSet>,
    layout: Layout,
    options: ReadOptions,
    times: TimeParser,
    store: Store,
    files: Vec<FileSummary>,
    unread: UnreadLines,
    repeats: RepeatedKeys,
    names_seen: Set<String>,
    /// The names that an export declares.
    declared: Set<String>,
    end: Time,
    /// The end if each line's rival time is the true one.
    rival_end: Time,
    /// The first time field that disagrees with an equally plausible one, and that rival.
    rival_fields: Option<[String; 2]>,
    faults_end: Option<Time>,
    is_cut_off: bool,
    is_idle: bool,
}

/// A way to order the events of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interpretation {
    Best,
    /// Each event has its rival time.
    RivalTimes,
    /// Equal times are in the order of their lines, even in a file that is newest first.
    LineOrder,
}

/// Applies the text of a rules file to a log with the usual field names.
///
/// # Errors
/// Returns the first error in the rules or in the log.
#[allow(dead_code, reason = "for the integration tests")]
pub fn check_log(rules: &str, lines: impl BufRead) -> Result<Vec<CheckResult>, String> {
    let rules = parse_file(rules).map_err(|mut errors| errors.swap_remove(0).message)?;
    let mut log = Log::new(rules, &ReadOptions::default());
    match log.read("log", lines).map_err(|error| error.to_string())?.first() {
        Some(LineError { line, message }) => Err(format!("line {line}: {message}")),
        None => Ok(log.results()),
    }
}

impl Log {
    pub(crate) fn new(rules: RuleSet, options: &ReadOptions) -> Self {
        Self {
            layout: layout_for(&rules, options),
            store: Store::new(&rules),
            unread: UnreadLines::new(&rules.events),
            rules: Arc::new(rules),
            options: options.clone(),
            times: TimeParser::default(),
            files: Vec::new(),
            repeats: RepeatedKeys::default(),
            names_seen: Set::new(),
            declared: Set::new(),
            end: Time::ZERO,
            rival_end: Time::ZERO,
            rival_fields: None,
            faults_end: Some(Time::ZERO),
            is_cut_off: false,
            is_idle: true,
        }
    }

    /// Adds the lines of a file, and returns the first errors in them.
    pub(crate) fn read(
        &mut self,
        file: &str,
        mut lines: impl BufRead,
    ) -> io::Result<Vec<LineError>> {
        let options = self.options.clone();
        let mut reader = FileReader::new(self, file);
        let mut decoder = LogDecoder::new(&options);
        let mut head = Vec::new();
        lines.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
        let is_utf_16 = matches!(head[..], [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..]);
        let has_lone_returns = head.contains(&b'\r') && !head.contains(&b'\n');
        if !is_utf_16
            && !has_lone_returns
            && records::is_line_delimited(&String::from_utf8_lossy(&head), &options)
        {
            read_lines(&mut head.chain(lines), &mut decoder, &mut reader)?;
        } else {
            lines.read_to_end(&mut head)?;
            let text = decode_bytes(head).map_err(io::Error::other)?;
            let text = normalize_spaces(&text);
            decoder.whole(&text, &options, &mut |entry, origin| reader.add(entry, origin));
        }
        decoder.finish(&mut |entry, origin| reader.add(entry, origin));
        Ok(reader.finish())
    }

    /// Evaluates the rules on all lines that were read.
    pub(crate) fn results(&mut self) -> Vec<CheckResult> {
        let rivals = self.take_entries(Reading::Last);
        let mut results = self.evaluate(Interpretation::Best);
        self.doubt_times(&mut results);
        self.doubt_repeats(&rivals, &mut results);
        for (rule, result) in self.rules.rules.iter().zip(&mut results) {
            self.doubt_values(rule, result);
            self.doubt_unread(rule, result);
            self.doubt_tables(rule, result);
        }
        self.store.entries.extend(rivals);
        results
    }

    fn take_entries(&mut self, reading: Reading) -> Vec<store::Entry> {
        self.store.entries.extract_if(.., |entry| entry.reading == reading).collect()
    }

    fn evaluate(&mut self, interpretation: Interpretation) -> Vec<CheckResult> {
        let swap_times = |log: &mut Self| {
            if interpretation == Interpretation::RivalTimes {
                log.store.entries.iter_mut().for_each(|it| swap(&mut it.at, &mut it.rival_at));
                swap(&mut log.end, &mut log.rival_end);
            }
        };
        swap_times(self);
        let reverses = interpretation != Interpretation::LineOrder;
        self.store.entries.sort_by_key(|entry| {
            let is_reversed = reverses && self.files[entry.file as usize].is_newest_first();
            (entry.at, entry.file, if is_reversed { !entry.sequence } else { entry.sequence })
        });
        let results = self.monitor_sorted_events();
        swap_times(self);
        results
    }

    fn monitor_sorted_events(&self) -> Vec<CheckResult> {
        let store = &self.store;
        let mut monitor = Monitor::new(Arc::clone(&self.rules));
        let mut first = 0;
        for instant in store.entries.chunk_by(|a, b| a.at == b.at) {
            let events =
                (first..).zip(instant).map(|(event, it)| (event, it.name as usize, it.file));
            if instant.iter().all(|entry| entry.file == instant[0].file) {
                events.for_each(|(event, name, _)| monitor.observe(store, event, name));
            } else {
                monitor.observe_simultaneous(store, &events.collect::<Vec<_>>());
            }
            first += instant.len() as u32;
        }
        let names_seen = || {
            let mut indices: Set<u32> = Set::new();
            indices.extend(store.entries.iter().map(|entry| entry.name));
            let mut names = self.names_seen.clone();
            names.extend(indices.iter().map(|index| store.names[*index as usize].to_owned()));
            names.iter().cloned().collect()
        };
        let ending = Ending {
            at: self.end,
            faults_end: self.faults_end,
            is_cut_off: self.is_cut_off,
            is_idle: self.is_idle,
            is_declared: &|name| self.declared.contains(name),
            names_seen: &names_seen,
            commits: &Commits::default(),
        };
        let mut results = monitor.results(store, &ending);
        if !self.is_cut_off {
            self.doubt_open_obligations(&monitor, &mut results);
        }
        results
    }

    /// Withdraws a pass that rests on deadlines after the end. An export gets the verdict of its run.
    fn doubt_open_obligations(&self, monitor: &Monitor, results: &mut [CheckResult]) {
        for ((rule, state), result) in self.rules.rules.iter().zip(&monitor.states).zip(results) {
            if matches!(result.verdict, Verdict::Holds | Verdict::NotExercised)
                && let Some(deadlines) = Deadlines::of(rule.kind, self.end, self.faults_end)
                && let unmet = deadlines.unmet(&state.obligations, &self.store)
                && let Some(reason) = match self.store.is_export {
                    true => unmet.undecided(self.end),
                    false => unmet.undecided_in_log(),
                }
            {
                result.verdict = Verdict::Unknown(reason);
            }
        }
    }
}

/// Returns the layout that keeps the fields that `rules` read.
fn layout_for(rules: &RuleSet, options: &ReadOptions) -> Layout {
    let mut fields = Vec::new();
    for rule in &rules.rules {
        for selector in &rule.selectors {
            let read = rule.per.iter().chain(selector.fields()).chain(&rule.field);
            fields.extend(read.map(|field| WantedField {
                event: selector.name_index,
                name: field.name,
                symbol: field.symbol,
                // A query reads the parsed time, and not its spelling in the log.
                may_be_time: rule.query.is_some() && field.name == AT,
            }));
        }
    }
    Layout::new(rules.events.len(), Symbol::new(NODE), &fields, options)
}

fn read_lines(
    lines: &mut dyn BufRead,
    decoder: &mut LogDecoder,
    reader: &mut FileReader<'_>,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    for line in 1.. {
        bytes.clear();
        let length = (&mut *lines).take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes)?;
        if length as u64 == LINE_BYTES_MAX {
            let message = "the line exceeds 16 MiB: write one JSON object per line".to_owned();
            reader.errors.push(LineError { line, message });
            break;
        }
        let flow = match std::str::from_utf8(&bytes) {
            Ok("") => break,
            Ok(text) => decoder.line(&normalize_spaces(text), line, &mut |entry, origin| {
                reader.add(entry, origin)
            }),
            Err(_) => {
                let message = "the line is not UTF-8: decompress the file, or convert it";
                let text = &*String::from_utf8_lossy(&bytes);
                let origin = Origin { format: Format::Json, docker_time: None };
                reader.add(Entry::Invalid { line, text, message }, origin)
            }
        };
        if flow.is_break() {
            break;
        }
    }
    Ok(())
}
