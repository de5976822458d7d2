//! The reader of all logs: client histories, node logs and application logs.
//!
//! ```text
//!   {"process":0,"type":"ok","f":"read","value":1}     JSON: lines or an array  ┐
//!   {:process 0, :type :ok, :f :read, :value 1}        EDN: lines or a vector   ├─▶ Record ─▶ FieldMap
//!   0,ok,read,1                                        CSV with a header        │             Clock
//!   INFO  jepsen.util - 0  :ok  :read  1               Jepsen console output    ┘
//! ```
//!
//! The format is detected from the text. A record borrows its values as source text, and the caller
//! parses only those it needs. Other text, such as a banner or a stack trace, is skipped and
//! counted. A damaged record is an error, because it may be the event that decides a verdict.
//! `decoder` adds the formats that only application logs have.

mod clock;
mod console;
mod data;
mod decoder;
mod fields;
mod logfmt;
mod numbers;
mod otlp;
mod raw;
mod table;
mod time;
mod value;
mod zap;

pub(crate) use self::{
    clock::{Clock, Stamp},
    decoder::{Format, LogDecoder, Origin, is_line_delimited},
    fields::{Field, FieldMap, NODE_FIELDS, Role, TIME_FIELDS},
    numbers::Number,
    raw::Raw,
    time::{TimeParser, UNITS, format_time, unit_of_field},
    value::{RawValue, Syntax, ValueParser},
};

use super::LineError;
use crate::base::{text::plural::plural, time::Duration};
use std::{borrow::Cow, ops::ControlFlow};

/// The user's choices about how a log is read.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadOptions {
    /// Roles and the dotted paths of their fields. An empty path means that the log has none.
    pub(crate) fields: Vec<(String, String)>,
    /// The length of the unit of numeric times, in nanoseconds.
    pub(crate) time_unit: Option<u64>,
    /// Whether damaged records are skipped.
    pub(crate) skip_invalid: bool,
    /// The largest difference between the clocks of two processes or nodes.
    pub(crate) clock_skew: Option<Duration>,
}

impl ReadOptions {
    /// Returns the path that the user chose for a role.
    pub(crate) fn field(&self, role: &str) -> Option<&str> {
        self.fields.iter().rev().find(|(known, _)| known == role).map(|(_, path)| path.as_str())
    }
}

/// The fields of one event.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record<'t> {
    /// The 1-based line on which the record starts.
    pub(crate) line: usize,
    /// Name-value pairs in source order.
    pub(crate) fields: Vec<(Cow<'t, str>, Raw<'t>)>,
    /// The text before the record on its line, which is not read.
    pub(crate) prefix: &'t str,
}

impl<'t> Record<'t> {
    /// Returns the value of a field. Dots in `path` reach into nested objects.
    pub(crate) fn get(&self, path: &str) -> Option<Raw<'t>> {
        self.fields.iter().find_map(|(name, value)| value.at_path(name, path))
    }

    /// Sets the fields whose meaning the format defines. Others cannot take their names.
    fn replace(&mut self, fields: impl IntoIterator<Item = (Cow<'t, str>, Raw<'t>)>) {
        for (name, value) in fields {
            if !value.is_null() && value.text != "\"\"" {
                self.fields.retain(|(other, _)| !other.eq_ignore_ascii_case(&name));
            }
            self.fields.push((name, value));
        }
    }

    /// Returns a later value at `path` that differs from the first.
    fn rival_of(&self, path: &str, first: Raw<'t>) -> Option<Raw<'t>> {
        let values = self.fields.iter().filter_map(|(name, value)| value.at_path(name, path));
        let mut rival = values.skip(1).find(|value| first.contradicts(*value));
        if path.contains('.') {
            // A malformed object is reported where it is read.
            _ = self.visit_scalars(&mut String::new(), &mut |own, value| {
                rival = rival.or((own == path && first.contradicts(value)).then_some(value));
            });
        }
        rival
    }

    /// Visits every scalar outside arrays with its dotted path. `path` is a reusable buffer.
    ///
    /// # Errors
    /// Fails if a nested object is malformed.
    pub(crate) fn visit_scalars(
        &self,
        path: &mut String,
        visit: &mut impl FnMut(&str, Raw<'t>),
    ) -> Result<(), String> {
        path.clear();
        self.fields.iter().try_for_each(|(name, value)| value.visit_scalars(name, path, visit))
    }
}

/// A piece of a log.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Entry<'r> {
    Record(&'r Record<'r>),
    /// A line of other text.
    Unrelated {
        line: usize,
        text: &'r str,
    },
    /// A damaged record.
    Invalid {
        line: usize,
        text: &'r str,
        message: &'r str,
    },
}

/// A callback that receives the entries of a log until it breaks.
type Visitor<'v> = dyn FnMut(Entry<'_>) -> ControlFlow<()> + 'v;

/// Whether a record belongs to the kind of log that is being read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relevance {
    Used,
    Unrelated,
}

/// The number of lines of one kind, and the first of them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LineCount {
    pub(crate) count: u64,
    pub(crate) first: usize,
}

impl LineCount {
    pub(crate) fn add(&mut self, line: usize) {
        if self.count == 0 {
            self.first = line;
        }
        self.count += 1;
    }
}

/// The lines that were not read as events.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Skipped {
    pub(crate) unrelated: LineCount,
    /// Damaged records, with [`ReadOptions::skip_invalid`].
    pub(crate) invalid: LineCount,
}

impl Skipped {
    /// Describes the skipped lines. `locate` formats a line number.
    pub(crate) fn notes(&self, locate: impl Fn(usize) -> String) -> Vec<String> {
        let kinds = [(self.unrelated, "unrelated"), (self.invalid, "invalid")];
        let note = |(lines, kind): (LineCount, &str)| {
            let count = plural(lines.count, &format!("{kind} line"));
            format!("skipped {count}; the first is {}", locate(lines.first))
        };
        kinds.into_iter().filter(|(lines, _)| lines.count > 0).map(note).collect()
    }
}

/// The errors and the skipped lines of a log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scan {
    pub(crate) errors: Vec<LineError>,
    pub(crate) skipped: Skipped,
}

/// Passes each record of a log to `read`, and collects all errors with their lines.
pub(crate) fn read_records(
    text: &str,
    options: &ReadOptions,
    mut read: impl FnMut(&Record<'_>) -> Result<Relevance, String>,
) -> Scan {
    let mut scan = Scan::default();
    scan_entries(text, options, |entry| {
        let (line, result) = match entry {
            Entry::Record(record) => (record.line, read(record)),
            Entry::Unrelated { line, .. } => (line, Ok(Relevance::Unrelated)),
            Entry::Invalid { line, message, .. } => (line, Err(message.to_owned())),
        };
        match result {
            Ok(Relevance::Used) => {}
            Ok(Relevance::Unrelated) => scan.skipped.unrelated.add(line),
            Err(_) if options.skip_invalid => scan.skipped.invalid.add(line),
            Err(message) => scan.errors.push(LineError { line, message }),
        }
        ControlFlow::Continue(())
    });
    scan
}

/// Detects the format of a log and visits its entries, until `visit` breaks.
pub(crate) fn scan_entries(
    text: &str,
    options: &ReadOptions,
    mut visit: impl FnMut(Entry<'_>) -> ControlFlow<()>,
) {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    _ = if data::starts_with_record(text) {
        data::scan_data(text, 1, &mut visit)
    } else if let Some(header) = table::find_header(text, options) {
        table::scan(text, header, &mut visit)
    } else if text.lines().any(console::is_event) {
        console::scan(text, &mut visit)
    } else {
        data::scan_data(text, 1, &mut visit)
    };
}

/// Returns the positions at which `text` has `word`, other than inside a longer word.
pub(crate) fn find_word(text: &str, word: &str) -> impl Iterator<Item = usize> {
    let is_letter = |it: char| it.is_alphanumeric() || it == '_';
    // The last letter of `\n`, or of a terminal's colour code, belongs to no word.
    let ends_with_escape = |text: &str| {
        let code = text
            .strip_suffix('m')
            .map(|it| it.trim_end_matches(|it: char| it.is_ascii_digit() || it == ';'));
        code.is_some_and(|it| it.ends_with('['))
            || ["\\n", "\\r", "\\t"].iter().any(|it| text.ends_with(it))
    };
    text.match_indices(word).map(|(at, _)| at).filter(move |&at| {
        let before = &text[..at];
        let after = &text[at + word.len()..];
        !after.starts_with(is_letter) && (!before.ends_with(is_letter) || ends_with_escape(before))
    })
}

/// Parses a single JSON value.
pub(crate) fn parse_json_value(text: &str) -> Result<RawValue<'_>, String> {
    ValueParser::new(text, Syntax::Json).value()
}
