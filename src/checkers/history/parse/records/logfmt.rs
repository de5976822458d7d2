//! Reads a line of logfmt, as Go's `slog`, logrus and go-kit write it.
//!
//! ```text
//!   ts=1772366401 msg="card charged" order=7   ──▶ ts 1772366401 · msg "card charged" · order 7
//! ```
//!
//! A line must consist of at least two pairs and nothing else. A key without `=` is not accepted,
//! because a sentence or an unquoted message would then be read as a record with a cut-off value.

use super::{Raw, Record, Syntax, raw::string_length, table::parse_cell};

pub(super) fn parse(text: &str, line: usize) -> Option<Record<'_>> {
    let (mut record, mut pairs) = (Record { line, ..Record::default() }, 0);
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (key, after) = rest.split_at(rest.find(|it: char| it <= ' ' || "=\"{".contains(it))?);
        let after = after.strip_prefix('=').filter(|_| !key.is_empty())?;
        let (value, after) = if after.starts_with('"') {
            let (value, after) = after.split_at_checked(string_length(after.as_bytes())?)?;
            (Some(Raw::new(value, Syntax::Json)), after)
        } else {
            let (value, after) =
                after.split_at(after.find([' ', '\t', '"']).unwrap_or(after.len()));
            (parse_cell(value), after)
        };
        rest = after.trim_start();
        (after.is_empty() || rest.len() < after.len()).then_some(())?;
        record.fields.extend(value.map(|value| (key.into(), value)));
        pairs += 1;
    }
    (pairs >= 2).then_some(record)
}
