//! Reads a line of zap's console encoder, whose columns are separated by tabs.
//!
//! ```text
//!   2026-03-01T12:00:00.120Z  INFO   shop    pay/card.go:41  charged  {"order": 7}
//!   ts                        level  logger  caller          msg      further fields
//! ```
//!
//! The logger, the caller and the further fields are optional. The columns get the names that zap's
//! JSON encoder gives them, so the same rules and options apply to both.

use super::{Raw, Record, Syntax, ValueParser};

const LEVELS: [&str; 7] = ["debug", "info", "warn", "error", "dpanic", "panic", "fatal"];

/// Returns `None` if the line has another format, or if its further fields are damaged.
pub(super) fn parse(text: &str, line: usize) -> Option<Record<'_>> {
    text.starts_with(|it: char| it.is_ascii_digit()).then_some(())?;
    let text = text.trim_end();
    let (head, context) = text.split_at(text.find("\t{\"").unwrap_or(text.len()));
    let (time, rest) = head.split_once('\t')?;
    let (level, rest) = rest.split_once('\t')?;
    let level = without_colour(level);
    LEVELS.iter().find(|known| known.eq_ignore_ascii_case(level))?;

    let mut record = Record { line, ..Record::default() };
    let mut parser = ValueParser::new(context, Syntax::Json);
    if parser.peek().is_some() {
        parser.raw_fields(|name, value| record.fields.push((name, value))).ok()?;
        parser.peek().is_none().then_some(())?;
    }
    let [logger, caller, message] = split_message(rest);
    let columns =
        [("ts", time), ("level", level), ("logger", logger), ("caller", caller), ("msg", message)];
    let columns = columns.into_iter().filter(|(_, text)| !text.is_empty());
    record.replace(columns.map(|(name, text)| (name.into(), Raw::new(text, Syntax::Plain))));
    Some(record)
}

fn without_colour(level: &str) -> &str {
    let coloured = || level.strip_prefix("\u{1b}[")?.split_once('m')?.1.strip_suffix("\u{1b}[0m");
    coloured().unwrap_or(level)
}

/// Splits the columns after the level into the logger, the caller and the message.
fn split_message(text: &str) -> [&str; 3] {
    let is_caller =
        |text: &str| text.rsplit_once(".go:").is_some_and(|it| it.1.parse::<u32>().is_ok());
    let column = |text| str::split_once(text, '\t');
    let (logger, rest) = column(text).filter(|(it, _)| !is_caller(it)).unwrap_or(("", text));
    let Some((caller, rest)) = column(rest).filter(|(it, _)| is_caller(it)) else {
        return [logger, "", rest];
    };
    // The name of the calling function may follow the caller.
    let function = column(rest).filter(|(it, _)| it.contains('.') && !it.contains(' '));
    [logger, caller, function.map_or(rest, |(_, message)| message)]
}
