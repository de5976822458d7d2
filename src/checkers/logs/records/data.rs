//! Finds the JSON or EDN records of a text, among other lines.
//!
//! ```text
//!   {"f":"read"} · [{:f :read} …] · 12:00:01 INFO {"f":"read"}    ──▶ Record
//!   Starting up · // a comment · at Client.java:12                ──▶ Unrelated
//!   {"f":"re · ue":1}                                             ──▶ Invalid
//! ```
//!
//! A record may span several lines. After a syntax error, reading resumes at the next line that
//! could start a record, so all errors are reported at once.

use super::{
    Entry, Record, Visitor,
    value::{Syntax, ValueParser},
};
use std::ops::ControlFlow;

/// Returns whether a record follows, after the brackets of an array and an EDN tag.
pub(super) fn starts_with_record(text: &str) -> bool {
    let mut parser = ValueParser::new(text, Syntax::Edn);
    while let Some(b'[' | b'(') = parser.peek() {
        parser.offset += 1;
    }
    parser.skip_record_tag();
    parser.peek() == Some(b'{')
}

/// Visits the entries of JSON or EDN text that starts on line `first_line`.
pub(super) fn scan_data(text: &str, first_line: usize, visit: &mut Visitor<'_>) -> ControlFlow<()> {
    let mut parser = ValueParser { text, offset: 0, line: first_line, syntax: Syntax::Edn };
    let mut record = Record { line: 0, fields: Vec::with_capacity(8), prefix: "" };
    loop {
        parser.syntax = Syntax::Edn;
        let Some(next) = parser.peek() else { return ControlFlow::Continue(()) };
        match next {
            b'{' => scan_record(&mut parser, &mut record, visit)?,
            b']' | b')' => parser.offset += 1,
            b'[' | b'(' if opens_records(parser.rest()) => parser.offset += 1,
            b'#' if parser.skip_record_tag() => {}
            _ => scan_text_line(&mut parser, &mut record, visit)?,
        }
    }
}

/// Returns whether the bracket at the start of `text` opens an array of records, not `[INFO]`.
fn opens_records(text: &str) -> bool {
    let mut inside = ValueParser::new(&text[1..], Syntax::Edn);
    matches!(inside.peek(), None | Some(b'{' | b'[' | b'(' | b']' | b')' | b'#'))
}

/// Reads the record at the cursor. It is EDN if its first name is a keyword.
fn parse_record<'t>(parser: &mut ValueParser<'t>, record: &mut Record<'t>) -> Result<(), String> {
    let first = parser.rest().as_bytes()[1..].iter().find(|byte| !byte.is_ascii_whitespace());
    parser.syntax = if matches!(first, Some(b':' | b';')) { Syntax::Edn } else { Syntax::Json };
    (record.line, record.prefix) = (parser.line, "");
    record.fields.clear();
    parser.raw_fields(|name, value| record.fields.push((name, value)))
}

fn scan_record<'t>(
    parser: &mut ValueParser<'t>,
    record: &mut Record<'t>,
    visit: &mut Visitor<'_>,
) -> ControlFlow<()> {
    let before = *parser;
    let Err(problem) = parse_record(parser, record) else { return visit(Entry::Record(record)) };
    *parser = before;
    skip_damaged(parser);
    let text = &before.text[before.offset..parser.offset];
    visit(Entry::Invalid { line: before.line, text, message: &damage_message(text, &problem) })
}

pub(super) fn damage_message(text: &str, problem: &str) -> String {
    if text.contains(['“', '”']) {
        "this record cannot be read and has curly quotes: write plain quotes (\")".to_owned()
    } else if text.trim_start_matches(['{', ' ']).starts_with('\'') {
        "this record has single quotes: write JSON, in Python with `json.dumps`".to_owned()
    } else {
        format!("this cannot be read: {problem}; correct it, or add --skip-invalid")
    }
}

/// Reads a line that does not start with a record. It may end with one, after a logger's prefix.
fn scan_text_line<'t>(
    parser: &mut ValueParser<'t>,
    record: &mut Record<'t>,
    visit: &mut Visitor<'_>,
) -> ControlFlow<()> {
    let rest = parser.rest();
    let line = parser.line;
    let text = &rest[..rest.find('\n').unwrap_or(rest.len())];
    parser.offset += text.len();
    if ["//", "/*", "#"].iter().any(|mark| text.starts_with(mark)) {
        return visit(Entry::Unrelated { line, text });
    }
    let start = [text.find("{\""), text.find("{:")].into_iter().flatten().min();
    let has_fields = |text: &str| text.contains("\":") || text.contains(" :value ");
    let problem = match start {
        Some(offset) if !has_fields(&text[..offset]) => {
            let mut inner = ValueParser { text, offset, line, syntax: Syntax::Json };
            match parse_record(&mut inner, record) {
                Ok(()) if inner.peek().is_none() => {
                    record.prefix = &text[..offset];
                    return visit(Entry::Record(record));
                }
                Ok(()) => return visit(Entry::Unrelated { line, text }),
                Err(problem) => problem,
            }
        }
        _ if has_fields(text) && text.trim_end().trim_end_matches(',').ends_with('}') => {
            "`{` is missing".to_owned()
        }
        _ => return visit(Entry::Unrelated { line, text }),
    };
    visit(Entry::Invalid { line, text, message: &damage_message(text, &problem) })
}

/// Skips to the next line that could start a record.
fn skip_damaged(parser: &mut ValueParser<'_>) {
    let rest = parser.rest();
    for (end, _) in rest.match_indices('\n') {
        parser.line += 1;
        let next = rest[end + 1..].trim_start_matches([' ', '\t', '[', '(', ',']);
        if !next.starts_with(['\n', '\r', '}', ']', ')', '"', ':']) {
            parser.offset += end + 1;
            return;
        }
    }
    parser.offset = parser.text.len();
}
