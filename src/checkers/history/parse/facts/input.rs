//! Reads the files of a node log with the shared record reader.
//!
//! ```text
//!   pass 1   records ──▶ timestamps ──▶ their unit and origin
//!   pass 2   records ──▶ lines ──▶ FactLogBuilder
//! ```
//!
//! Line numbers run on from one file to the next, and each file has its own format.

use super::{FactLog, reader::FactLogBuilder};
use crate::{
    checkers::{
        logs::{
            LineError,
            nodes::lines::{CONTENT_FIELDS, Content, Line, misplaced_content},
            records::{
                Clock, Entry, Field, FieldMap, NODE_FIELDS, Raw, RawValue, ReadOptions, Record,
                Relevance, Role, Skipped, TIME_FIELDS, find_word, read_records, scan_entries,
            },
        },
        prelude::*,
    },
    engine::events::custom::CustomTypeInfo,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
};

const ROLES: [Role; 23] = [
    Role::time("time", TIME_FIELDS),
    Role::new("node", NODE_FIELDS),
    Role::new("number", &[]),
    Role::new("states", &[]),
    Role::new("replays", &[]),
    Role::new("event", &[]),
    Role::new("facts", &[]),
    Role::new("asks", &[]),
    Role::new("answers", &[]),
    Role::new("hears", &[]),
    Role::new("client", &["process", "thread"]),
    Role::new("operation", &["op", "request_id"]),
    Role::new("server", &[]),
    Role::new("waits", &[]),
    Role::new("format", &[]),
    Role::new("nodes", &[]),
    Role::new("roles", &[]),
    Role::new("checks", &[]),
    Role::new("types", &[]),
    Role::new("terms", &[]),
    Role::new("saga_steps", &[]),
    Role::new("ring_nodes", &[]),
    Role::new("ring_copies", &[]),
];

/// The fields that make a line an event which checkers read.
const EVENT_FIELDS: [&str; 6] = ["states", "replays", "asks", "answers", "hears", "event"];

/// A log that begins after this time has dates, and its times are shown from its first line.
const DATES_MIN: Time = Time::from_secs(1_000_000_000);
/// The number of entries that are read to recognize a node log.
const SNIFFED_MAX: usize = 10_000;

/// The fields of a record, by role.
struct Fields<'r>([Option<Field<'r>>; ROLES.len()]);

impl<'r> Fields<'r> {
    fn field(&self, role: &str) -> Option<&Field<'r>> {
        self.0[ROLES.iter().position(|known| known.name == role)?].as_ref()
    }

    fn get(&self, role: &str) -> Result<Option<RawValue<'r>>, String> {
        self.field(role).map(|field| field.value.parse()).transpose()
    }

    fn content(&self) -> Result<Option<Content<'r>>, String> {
        Content::of(&|role| self.get(role))
    }

    fn number(&self) -> Result<Option<u32>, String> {
        let parse = |Field { value, .. }: &Field<'_>| {
            let error = |_| format!("`number` must be an event number below 2^32, not {value}");
            value.unquoted().parse().map_err(error)
        };
        self.field("number").map(parse).transpose()
    }
}

/// A parsed log, and the remarks on its input.
pub(crate) struct Input {
    pub(crate) log: FactLog,
    pub(crate) skipped: Skipped,
    /// A skipped line that may be an event.
    pub(crate) unread_fact: Option<usize>,
    pub(crate) warnings: Vec<String>,
    /// The date from which the log's times count, if it has dates.
    pub(crate) origin: Option<Time>,
}

/// Parses the files of a log, which may use `types` without declaring them.
pub(crate) fn read_files(
    files: &[&str],
    options: &ReadOptions,
    types: &[&'static CustomTypeInfo],
) -> Result<Input, Vec<LineError>> {
    let mut input = read_with(files, options, FactLogBuilder::new(types))?;
    if let Some(step_back) = &mut input.log.step_back {
        let by_time = read_with(files, options, FactLogBuilder::new(types).trusting_times());
        step_back.by_time = by_time.ok().map(|input| Box::new(input.log));
    }
    if input.skipped.unrelated.count + input.skipped.invalid.count > 0 {
        input.unread_fact = input.unread_fact.or_else(|| first_unread_fact(files, options));
    }
    Ok(input)
}

/// Returns the first line that is no record, and has a field of an event.
fn first_unread_fact(files: &[&str], options: &ReadOptions) -> Option<usize> {
    let is_field = |before: &str, after: &str| {
        let quoted = after.strip_prefix(['"', '\'']).or_else(|| after.strip_prefix("\\\""));
        let is_json = quoted.is_some_and(|it| it.trim_start().starts_with(':'));
        is_json || before.ends_with(':') || after.starts_with('=')
    };
    let has_content = |text: &str| {
        let mut fields = EVENT_FIELDS.iter().map(|role| options.field(role).unwrap_or(role));
        fields.any(|name| {
            !name.is_empty()
                && find_word(text, name).any(|at| is_field(&text[..at], &text[at + name.len()..]))
        })
    };
    let mut offset = 0;
    let mut found = None;
    for text in files {
        scan_entries(text, options, |entry| match entry {
            Entry::Unrelated { line, text } | Entry::Invalid { line, text, .. }
                if has_content(text) =>
            {
                found = found.or(Some(offset + line));
                ControlFlow::Break(())
            }
            _ => ControlFlow::Continue(()),
        });
        offset += text.lines().count();
    }
    found
}

fn read_with(
    files: &[&str],
    options: &ReadOptions,
    mut builder: FactLogBuilder,
) -> Result<Input, Vec<LineError>> {
    let mut map = FieldMap::new(ROLES, options);
    let (mut clock, first_time) = read_times(files, options, &mut map);
    let origin = first_time.filter(|first| *first >= DATES_MIN);
    let mut errors = Vec::new();
    let mut skipped = Skipped::default();
    let mut offset = 0;
    let mut is_used = false;
    let mut unread_fact = None;
    let mut repeated_time = None;
    for text in files {
        let mut read = |record: &Record<'_>| {
            let fields = Fields(map.select(record));
            let Some(content) = fields.content()? else { return unrelated(record) };
            repeated_time = repeated_time.take().or(map.check_repeats()?);
            let stamp = fields.field("time").map(|time| clock.read(time)).transpose()?;
            let since = origin.map_or(Duration::ZERO, |it| it.saturating_since(Time::ZERO));
            let time = stamp.map(|stamp| clock.resolve(stamp).saturating_sub(since));
            let line = Line { time, number: fields.number()?, node: fields.get("node")?, content };
            builder.add_line(line, offset + record.line)?;
            is_used = true;
            Ok(Relevance::Used)
        };
        let scan = read_records(text, options, |record| {
            read(record).inspect_err(|_| _ = unread_fact.get_or_insert(offset + record.line))
        });
        let shifted = |error: LineError| LineError { line: offset + error.line, ..error };
        errors.extend(scan.errors.into_iter().map(shifted));
        for (total, lines) in [
            (&mut skipped.unrelated, scan.skipped.unrelated),
            (&mut skipped.invalid, scan.skipped.invalid),
        ] {
            total.first = if total.count == 0 { offset + lines.first } else { total.first };
            total.count += lines.count;
        }
        offset += text.lines().count();
    }
    let unit_error = clock.check(options.clock_skew.is_some()).err();
    errors.extend(map.missing().or(unit_error).map(|message| LineError { line: 1, message }));
    if errors.is_empty() && !is_used && skipped.unrelated.count > 0 {
        let message = format!(
            "a line needs one of {}; if the facts are in another field, add --field states=FIELD",
            CONTENT_FIELDS.join(", ")
        );
        errors.push(LineError { line: skipped.unrelated.first, message });
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    let mut warnings: Vec<_> = clock.warning().into_iter().chain(repeated_time).collect();
    if clock.check(true).is_err() {
        warnings.push("the unit of the times is a guess: add --time-unit s, ms, us or ns".into());
    }
    if first_time.is_none() && (files.len() > 1 || map.ignored().next().is_some()) {
        let warning = "no line has a time, so lines count in the order given: if they have one, \
                       add --field time=FIELD";
        warnings.push(warning.to_owned());
    }
    warnings.extend(builder.step_back_warning());
    let log = builder.finish()?;
    warnings.extend(similar_nodes(&log.catalog.nodes));
    Ok(Input { log, skipped, unread_fact, warnings, origin })
}

/// Warns of two node names that differ only in case, spaces or punctuation.
fn similar_nodes(names: &[String]) -> Option<String> {
    let mut seen = BTreeMap::new();
    names.iter().find_map(|name| {
        // Separators between digits matter, as in addresses.
        let is_kept = |it: &char| it.is_alphanumeric() || name.contains(char::is_numeric);
        let letters: String = name.trim().to_lowercase().chars().filter(is_kept).collect();
        let other = seen.insert(letters, name)?;
        Some(format!("{other:?} and {name:?} count as two nodes: if they are one, use one name"))
    })
}

/// Reads the times of all lines with content, and returns the earliest. The second pass reports
/// errors.
fn read_times(
    files: &[&str],
    options: &ReadOptions,
    map: &mut FieldMap<'_, { ROLES.len() }>,
) -> (Clock, Option<Time>) {
    let mut clock = Clock::new(options);
    let mut stamps = Vec::new();
    for text in files {
        read_records(text, options, |record| {
            let fields = Fields(map.select(record));
            if fields.field("states").is_some() || fields.content()?.is_some() {
                stamps.extend(fields.field("time").map(|time| clock.read(time)).transpose()?);
            }
            Ok(Relevance::Used)
        });
    }
    let first = stamps.into_iter().map(|stamp| clock.resolve(stamp)).min();
    (clock, first)
}

/// Skips a record without content, unless it was probably meant to have some.
fn unrelated(record: &Record<'_>) -> Result<Relevance, String> {
    let names = record.fields.iter().map(|(name, _)| &**name);
    let hint = misplaced_content(names, &|name| record.get(name).map(Raw::parse).transpose());
    hint.map_or(Ok(Relevance::Unrelated), Err)
}

/// Returns whether a single node wrote the first lines of `text`, and it is no export.
pub(crate) fn has_one_author(text: &str, options: &ReadOptions) -> bool {
    let mut map = FieldMap::new(ROLES, options);
    let mut authors = BTreeSet::new();
    let mut is_export = false;
    scan_entries(text, options, |entry| {
        if let Entry::Record(record) = entry {
            let fields = Fields(map.select(record));
            authors.extend(fields.field("node").map(|node| node.value.unquoted().into_owned()));
            is_export |= fields.field("number").is_some();
        }
        if is_export || authors.len() > 1 {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    });
    !is_export && authors.len() == 1
}

/// Returns `None` if `text` is no node log, and otherwise the number of nodes in its header.
pub(crate) fn sniff(text: &str, options: &ReadOptions) -> Option<usize> {
    let mut map = FieldMap::new(ROLES, options);
    let mut count = 0;
    let mut found = None;
    scan_entries(text, options, |entry| {
        count += 1;
        if let Entry::Record(record) = entry {
            let fields = Fields(map.select(record));
            if record.get("type").is_some() && record.get("f").is_some() {
                return ControlFlow::Break(());
            }
            found = match fields.content() {
                Ok(Some(Content::Header(header))) => Some(header.nodes.len()),
                Ok(None) => unrelated(record).err().map(|_| 0),
                // A history has a `type`, and may also have a field `event`.
                _ if fields.field("states").is_none() && record.get("type").is_some() => None,
                _ => Some(0),
            };
        }
        let is_done = found.is_some() || count == SNIFFED_MAX;
        if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    found
}
