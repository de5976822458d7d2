//! Decodes application logs, which have more formats than histories do.
//!
//! ```text
//!   line ─┬─ logfmt · zap's console ────────────────────────────▶ record
//!         └─ JSON · EDN ─┬──────────────────────────────────────▶ record
//!                        ├─ a batch of OTLP ────────────────────▶ many records
//!                        └─ Docker's json-file ──`log`──▶ line
//! ```
//!
//! Each line has its own format, because one stream often mixes the output of several loggers.
//! Docker splits a long line into parts of 16 KiB, of which only the last ends with a line break.

use super::{
    Entry, Raw, ReadOptions, Record, Syntax, data, logfmt, otlp, scan_entries, table, zap,
};
use std::ops::ControlFlow;

/// The size of the parts into which Docker splits a line, less a margin for a split character.
const DOCKER_PART_BYTES: usize = 16_000;

/// The format of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Format {
    Docker,
    Json,
    Edn,
    Csv,
    Logfmt,
    Zap,
    Otlp,
}

impl Format {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Docker => "Docker json-file",
            Self::Json => "JSON",
            Self::Edn => "EDN",
            Self::Csv => "CSV",
            Self::Logfmt => "logfmt",
            Self::Zap => "zap console",
            Self::Otlp => "OTLP JSON",
        }
    }
}

/// Where an entry comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin<'r> {
    pub(crate) format: Format,
    /// The time at which Docker received the line, if it did.
    pub(crate) docker_time: Option<Raw<'r>>,
}

/// A callback that receives the entries of an application log until it breaks.
type Visitor<'v> = dyn FnMut(Entry<'_>, Origin<'_>) -> ControlFlow<()> + 'v;

/// The beginning of a line that Docker has split.
#[derive(Debug)]
struct SplitLine {
    stream: String,
    line: usize,
    time: String,
    text: String,
}

/// Decodes one file.
#[derive(Debug)]
pub(crate) struct LogDecoder {
    /// False if the user reads Docker's `log` field as it is.
    unwraps_docker: bool,
    /// Whether a line of Docker had a line break. Some collectors remove them all.
    has_line_breaks: bool,
    split_lines: Vec<SplitLine>,
}

/// Returns whether a log that begins with `head` can be decoded line by line.
pub(crate) fn is_line_delimited(head: &str, options: &ReadOptions) -> bool {
    let head = head.strip_prefix('\u{feff}').unwrap_or(head);
    let lines = || head.lines().map(str::trim);
    let start = lines().find(|line| !line.is_empty() && !line.starts_with('#'));
    if start.is_some_and(|line| parse_text(line, 1).is_some()) {
        return true;
    }
    let first = lines().find(|line| data::starts_with_record(line));
    let is_open = |line: &str| line.starts_with('[') || line.ends_with([',', '[', '{']);
    !first.is_some_and(is_open) && table::find_header(head, options).is_none()
}

/// Parses a line of a text format, which may follow the `web-1  | ` of Docker Compose.
fn parse_text(text: &str, line: usize) -> Option<(Record<'_>, Format)> {
    if text.starts_with(['{', '#']) {
        return None;
    }
    let parse = |text| {
        let zap = zap::parse(text, line).map(|record| (record, Format::Zap));
        zap.or_else(|| Some((logfmt::parse(text, line)?, Format::Logfmt)))
    };
    parse(text).or_else(|| parse(text.split_once(' ')?.1.trim_start().strip_prefix("| ")?))
}

fn origin_of<'r>(entry: Entry<'_>, docker_time: Option<Raw<'r>>) -> Origin<'r> {
    let is_edn =
        |record: &Record<'_>| record.fields.first().is_some_and(|it| it.1.syntax == Syntax::Edn);
    let is_edn = matches!(entry, Entry::Record(record) if is_edn(record));
    Origin { format: if is_edn { Format::Edn } else { Format::Json }, docker_time }
}

impl LogDecoder {
    pub(crate) fn new(options: &ReadOptions) -> Self {
        let unwraps_docker = options.fields.iter().all(|(_, path)| path != "log");
        Self { unwraps_docker, has_line_breaks: false, split_lines: Vec::new() }
    }

    /// Decodes the next line of a file that has one record per line.
    pub(crate) fn line(
        &mut self,
        text: &str,
        line: usize,
        visit: &mut Visitor<'_>,
    ) -> ControlFlow<()> {
        self.line_with_time(text, line, None, visit)
    }

    /// Decodes a whole file.
    pub(crate) fn whole(&mut self, text: &str, options: &ReadOptions, visit: &mut Visitor<'_>) {
        if is_line_delimited(text, options) {
            _ = (1..).zip(text.lines()).try_for_each(|(line, text)| self.line(text, line, visit));
            return;
        }
        let is_table =
            !data::starts_with_record(text) && table::find_header(text, options).is_some();
        let mut lines = LineFinder { rest: text, line: 1 };
        scan_entries(text, options, |entry| match is_table {
            true => visit(entry, Origin { format: Format::Csv, docker_time: None }),
            false => self.open(entry, None, &mut lines, visit),
        });
    }

    /// Decodes the lines whose last part the file lacks.
    pub(crate) fn finish(&mut self, visit: &mut Visitor<'_>) {
        for split in std::mem::take(&mut self.split_lines) {
            _ = self.joined_line(&split, visit);
        }
    }

    fn joined_line(&mut self, split: &SplitLine, visit: &mut Visitor<'_>) -> ControlFlow<()> {
        let time = Raw::new(&split.time, Syntax::Plain);
        split
            .text
            .lines()
            .try_for_each(|text| self.line_with_time(text, split.line, Some(time), visit))
    }

    fn line_with_time(
        &mut self,
        text: &str,
        line: usize,
        docker_time: Option<Raw<'_>>,
        visit: &mut Visitor<'_>,
    ) -> ControlFlow<()> {
        if let Some((record, format)) = parse_text(text, line) {
            return visit(Entry::Record(&record), Origin { format, docker_time });
        }
        let mut lines = LineFinder { rest: text, line };
        data::scan_data(text, line, &mut |entry| self.open(entry, docker_time, &mut lines, visit))
    }

    /// Visits the entries inside a record of Docker or OTLP, or else the entry itself.
    fn open(
        &mut self,
        entry: Entry<'_>,
        docker_time: Option<Raw<'_>>,
        lines: &mut LineFinder<'_>,
        visit: &mut Visitor<'_>,
    ) -> ControlFlow<()> {
        let Entry::Record(record) = entry else {
            return visit(entry, origin_of(entry, docker_time));
        };
        if let Some(batch) = otlp::batch(record) {
            let origin = Origin { format: Format::Otlp, docker_time };
            return match otlp::records(batch) {
                Ok(records) => records.into_iter().try_for_each(|(text, fields)| {
                    let line = lines.advance_to(text);
                    visit(Entry::Record(&Record { line, fields, prefix: "" }), origin)
                }),
                Err(problem) => {
                    let message = &data::damage_message("", &problem);
                    visit(Entry::Invalid { line: record.line, text: batch.text, message }, origin)
                }
            };
        }
        match docker_fields(record).filter(|_| self.unwraps_docker && docker_time.is_none()) {
            Some(fields) => self.docker_line(record.line, fields, visit),
            None => visit(entry, origin_of(entry, docker_time)),
        }
    }

    fn docker_line(
        &mut self,
        line: usize,
        fields: [Raw<'_>; 3],
        visit: &mut Visitor<'_>,
    ) -> ControlFlow<()> {
        let [text, stream, time] = fields.map(Raw::unquoted);
        let begun = self.split_lines.iter().position(|it| it.stream == stream);
        let mut split = begun.map_or_else(
            || SplitLine { stream: stream.into(), line, time: time.into(), text: String::new() },
            |index| self.split_lines.remove(index),
        );
        split.text += &text;
        let has_break = text.ends_with('\n');
        self.has_line_breaks |= has_break;
        if !has_break && (self.has_line_breaks || text.len() >= DOCKER_PART_BYTES) {
            self.split_lines.push(split);
            return ControlFlow::Continue(());
        }
        self.joined_line(&split, visit)
    }
}

/// Returns the text, the stream and the time of a record of Docker's json-file driver.
fn docker_fields<'t>(record: &Record<'t>) -> Option<[Raw<'t>; 3]> {
    let is_known = |name: &str| matches!(name, "log" | "stream" | "time" | "attrs");
    record.fields.iter().all(|(name, _)| is_known(name)).then_some(())?;
    let text = record.get("log").filter(|it| it.text.starts_with('"'))?;
    Some([text, record.get("stream")?, record.get("time")?])
}

/// Finds the lines of successive slices of a text.
struct LineFinder<'t> {
    rest: &'t str,
    /// The line on which `rest` starts.
    line: usize,
}

impl LineFinder<'_> {
    fn advance_to(&mut self, slice: &str) -> usize {
        let offset = slice.as_ptr().addr().wrapping_sub(self.rest.as_ptr().addr());
        if let Some((before, rest)) = self.rest.split_at_checked(offset) {
            (self.rest, self.line) = (rest, self.line + before.matches('\n').count());
        }
        self.line
    }
}
