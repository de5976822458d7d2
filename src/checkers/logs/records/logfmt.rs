//! Reads a line of logfmt, as Go's `slog`, logrus, go-kit and structlog write it.
//!
//! ```text
//!   ts=1772366401 msg="card charged" retry "user id"=7
//!       ──▶ ts 1772366401 · msg "card charged" · retry true · user id 7
//! ```
//!
//! A line consists of at least two pairs, and of flags: keys without `=`. A flag may also be the rest
//! of a value that lacks its quotes, so readers can tell flags from other true values.

use super::{Raw, Record, Syntax, raw::string_length, table::parse_cell};
use std::borrow::Cow;

/// The value of a flag. A written `true` has the syntax of JSON.
const FLAG: Raw<'static> = Raw::new("true", Syntax::Plain);

impl Record<'_> {
    /// Returns the keys without `=` of a record of logfmt.
    pub(crate) fn flags(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().filter(|(_, value)| *value == FLAG).map(|(name, _)| &**name)
    }
}

pub(super) fn parse(text: &str, line: usize) -> Option<Record<'_>> {
    let mut record = Record { line, ..Record::default() };
    let mut pairs = 0;
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (key, after) = split_key(rest)?;
        let (value, after) = match after.strip_prefix('=') {
            Some(after) => {
                pairs += 1;
                split_value(after)?
            }
            None if !rest.starts_with('"') && is_identifier(&key) => (Some(FLAG), after),
            None => return None,
        };
        rest = after.trim_start();
        (after.is_empty() || rest.len() < after.len()).then_some(())?;
        record.fields.extend(value.map(|value| (key, value)));
    }
    (pairs >= 2).then_some(record)
}

fn split_quoted(text: &str) -> Option<(Raw<'_>, &str)> {
    let (quoted, after) = text.split_at_checked(string_length(text.as_bytes())?)?;
    Some((Raw::new(quoted, Syntax::Json), after))
}

fn split_key(text: &str) -> Option<(Cow<'_, str>, &str)> {
    if text.starts_with('"') {
        return split_quoted(text).map(|(key, after)| (key.unquoted(), after));
    }
    let end = text.find(|letter: char| letter <= ' ' || "=\"{".contains(letter));
    let (key, after) = text.split_at(end.unwrap_or(text.len()));
    (!key.is_empty()).then_some((key.into(), after))
}

fn split_value(text: &str) -> Option<(Option<Raw<'_>>, &str)> {
    if text.starts_with('"') {
        return split_quoted(text).map(|(value, after)| (Some(value), after));
    }
    let (value, after) = text.split_at(text.find([' ', '\t', '"']).unwrap_or(text.len()));
    Some((parse_cell(value), after))
}

/// Numbers and punctuation show that a line is a sentence.
fn is_identifier(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_alphabetic() || letter == '_')
        && !word.ends_with('.')
        && word.chars().all(|letter| letter.is_alphanumeric() || "_-.".contains(letter))
}
