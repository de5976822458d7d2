//! Reads CSV: a header that names the fields, then one record per row.
//!
//! ```text
//!   client;op;value;start;end
//!   a;write;"[1,2]";1,5;2,5   ──▶ client "a" · op "write" · value [1,2] · start 1.5 · end 2.5
//! ```
//!
//! The delimiter is a comma, a semicolon, a tab or a bar. Titles above the header, empty rows and
//! repeated headers are skipped. A cell that is valid JSON is that value, an empty cell is absent,
//! and any other cell is a string.
//!
//! Limits: the header is among the first [`HEADER_LINE_MAX`] lines.

use super::{
    Entry, Raw, ReadOptions, Record, Visitor, console, data,
    fields::{TIME_FIELDS, is_same_name},
    value::{Syntax, ValueParser},
};
use csv::{ReaderBuilder, StringRecord, Trim};
use std::ops::ControlFlow;

const HEADER_LINE_MAX: usize = 20;

/// Beside the names of times, the column names that identify a header.
#[rustfmt::skip]
const HEADER_NAMES: [&str; 20] = [
    "process", "client", "client_id", "thread", "node", "type", "event", "status", "f", "op",
    "operation", "key", "value", "result", "start", "start_time", "end", "name", "msg", "message",
];

/// The position and the delimiter of a header.
#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    offset: usize,
    line: usize,
    delimiter: u8,
}

fn reader(text: &str, delimiter: u8) -> csv::Reader<&[u8]> {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(delimiter).has_headers(false).flexible(true).trim(Trim::None);
    builder.from_reader(text.as_bytes())
}

/// Finds the first line that consists of column names, unless records of another format follow.
pub(super) fn find_header(text: &str, options: &ReadOptions) -> Option<Header> {
    let chosen = options.fields.iter().map(|(_, path)| path.as_str());
    let known = HEADER_NAMES.iter().chain(TIME_FIELDS).copied().chain(chosen);
    let is_known = |name: &str| !name.is_empty() && known.clone().any(|it| is_same_name(it, name));
    let mut offset = 0;
    for (line, content) in (1..=HEADER_LINE_MAX).zip(text.split_inclusive('\n')) {
        if content.contains('{') {
            return None;
        }
        let count = |delimiter: &u8| content.bytes().filter(|byte| byte == delimiter).count();
        let delimiter = b"|\t;,".iter().copied().max_by_key(count)?;
        let names = content.split(char::from(delimiter)).map(|it| it.trim().trim_matches('"'));
        let is_name = |name: &str| !name.starts_with(|it: char| it.is_ascii_digit() || it == ':');
        // A sentence may have a comma and one known word.
        let known_min = if count(&delimiter) < 3 { 2 } else { 1 };
        if names.clone().all(is_name) && names.filter(|name| is_known(name)).count() >= known_min {
            let is_other = |line: &str| data::starts_with_record(line) || console::is_event(line);
            let is_table = !text[offset..].lines().take(HEADER_LINE_MAX).any(is_other);
            return is_table.then_some(Header { offset, line, delimiter });
        }
        offset += content.len();
    }
    None
}

pub(super) fn scan(text: &str, header: Header, visit: &mut Visitor<'_>) -> ControlFlow<()> {
    for (line, title) in (1..).zip(text[..header.offset].lines()) {
        if title.contains(char::is_alphanumeric) {
            visit(Entry::Unrelated { line, text: title })?;
        }
    }
    let text = &text[header.offset..];
    let mut reader = reader(text, header.delimiter);
    let mut names = StringRecord::new();
    let mut row = StringRecord::new();
    // A flexible reader of UTF-8 in memory has no errors.
    _ = reader.read_record(&mut names);
    names.trim();
    while reader.read_record(&mut row).unwrap_or(false) {
        let line = header.line + lines_before(text, &row);
        let filled = row.iter().filter(|cell| !cell.trim().is_empty()).count();
        if filled == 0 || row.iter().map(str::trim).eq(&names) {
            continue;
        }
        let joined = || row.iter().collect::<Vec<_>>().join(",");
        let has_surplus = row.iter().skip(names.len()).any(|cell| !cell.trim().is_empty());
        let is_cut = row.iter().any(|cell| cell.contains('\n')) && row.len() < names.len();
        let is_stack_frame = row.len() < names.len() && row[0].starts_with("  File \"");
        if !is_cut && (row.len() == 1 || row[0].starts_with("# ") || is_stack_frame) {
            visit(Entry::Unrelated { line, text: &joined() })?;
        } else if has_surplus || names.iter().skip(row.len()).any(|name| !name.is_empty()) {
            let message = format!(
                "the row has {} cells and the header has {}: write every cell, and put those that \
                 contain `{}` in double quotes",
                row.len(),
                names.len(),
                char::from(header.delimiter).escape_default()
            );
            visit(Entry::Invalid { line, text: &joined(), message: &message })?;
        } else {
            if header.delimiter == b';' && row.iter().any(has_decimal_comma) {
                let point =
                    |it: &str| it.replace(',', if has_decimal_comma(it) { "." } else { "," });
                row = row.iter().map(point).collect();
            }
            let cells = names.iter().zip(&row).filter(|(name, _)| !name.is_empty());
            let fields = cells.filter_map(|(name, cell)| Some((name.into(), parse_cell(cell)?)));
            visit(Entry::Record(&Record { line, fields: fields.collect(), prefix: "" }))?;
        }
    }
    ControlFlow::Continue(())
}

/// Counts the lines before a row. Its position precedes the blank lines that the reader skipped.
fn lines_before(text: &str, row: &StringRecord) -> usize {
    row.position().map_or(0, |position| {
        let blank = text.as_bytes()[position.byte() as usize..].iter();
        let blank = blank.take_while(|byte| matches!(byte, b'\n' | b'\r'));
        position.line() as usize - 1 + blank.filter(|byte| **byte == b'\n').count()
    })
}

fn has_decimal_comma(cell: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    let parts = cell.trim().trim_start_matches('-').split_once(',');
    parts.is_some_and(|(whole, fraction)| is_digits(whole) && is_digits(fraction))
}

/// Reads a value without quotes, which is a string unless it is valid JSON.
pub(super) fn parse_cell(cell: &str) -> Option<Raw<'_>> {
    let json = |text| Some(Raw::new(text, Syntax::Json));
    let cell = cell.trim();
    match cell.trim_start_matches('-').as_bytes() {
        _ if matches!(cell, "" | "null" | "NULL" | "nil" | "None" | "\\N") => return None,
        _ if matches!(cell, "true" | "True" | "TRUE") => return json("true"),
        _ if matches!(cell, "false" | "False" | "FALSE") => return json("false"),
        // A leading zero makes an id such as `007` a string.
        [b'0', b'0'..=b'9', ..] => {}
        // A hexadecimal id such as `0e123456` is not a number with an exponent.
        _ if cell.contains(['e', 'E']) && cell.bytes().all(|it| it.is_ascii_hexdigit()) => {}
        [b'0'..=b'9' | b'[' | b'{' | b'"', ..] => {
            let mut parser = ValueParser::new(cell, Syntax::Json);
            if parser.value().is_ok() && parser.rest().is_empty() {
                return json(cell);
            }
        }
        _ => {}
    }
    Some(Raw::new(cell, Syntax::Plain))
}
