//! Parses Jepsen's console format, as used in `jepsen.log` and `history.txt`.
//!
//! ```text
//!   INFO  jepsen.util - 4   :invoke  :write  3
//!                       │      │       │     └ value; any error after it is ignored
//!                       process type   f
//! ```

use super::{
    Entry, Record, Visitor,
    value::{Syntax, ValueParser},
};
use std::ops::ControlFlow;

pub(super) fn is_event(line: &str) -> bool {
    split(line).is_some()
}

pub(super) fn scan(text: &str, visit: &mut Visitor<'_>) -> ControlFlow<()> {
    let mut record = Record::default();
    for (line, content) in (1..).zip(text.lines()) {
        record.line = line;
        match split(content).map(|(process, rest)| parse_fields(process, rest, &mut record)) {
            Some(Ok(())) => visit(Entry::Record(&record))?,
            Some(Err(message)) => visit(Entry::Invalid { line, text: content, message: &message })?,
            None if content.trim().is_empty() => {}
            None => visit(Entry::Unrelated { line, text: content })?,
        }
    }
    ControlFlow::Continue(())
}

/// Splits an event line into its process and the text from its type on.
fn split(line: &str) -> Option<(&str, &str)> {
    let start = line.match_indices(':').map(|(start, _)| start).find(|start| {
        let word = line[start + 1..].split_ascii_whitespace().next();
        line[..*start].ends_with([' ', '\t'])
            && matches!(word, Some("invoke" | "ok" | "fail" | "info"))
    })?;
    let process = line[..start].split_ascii_whitespace().next_back()?;
    (!process.ends_with(":type")).then_some((process, &line[start..]))
}

fn parse_fields<'t>(
    process: &'t str,
    rest: &'t str,
    record: &mut Record<'t>,
) -> Result<(), String> {
    record.fields.clear();
    record.fields.push(("process".into(), ValueParser::new(process, Syntax::Edn).raw()?));
    let mut parser = ValueParser::new(rest, Syntax::Edn);
    for name in ["type", "f", "value"] {
        if parser.peek().is_some() {
            record.fields.push((name.into(), parser.raw()?));
        }
    }
    Ok(())
}
