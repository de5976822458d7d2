//! Errors at load time and at run time.
//!
//! ```text
//!   Problem: bytes of the SQL text ──through the string's escapes──▶ Diagnostic: bytes of the file
//!   Error:   a SQLSTATE and a message
//! ```

use crate::base::text::{
    diagnostic::{Code, Diagnostic},
    source::Span,
};
use std::{fmt, ops::Range};

/// The SQLSTATE `deadlock_detected`.
pub(crate) const DEADLOCK: &str = "40P01";

/// What a problem says about the validity of the SQL in PostgreSQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum ProblemKind {
    Other,
    /// PostgreSQL rejects the syntax too.
    Syntax,
    /// The parser rejects the syntax, which is probably invalid.
    Unparsed,
    /// The SQL may be valid in PostgreSQL.
    Unsupported,
}

/// An error or a warning at load time. `range` is in bytes of the SQL text.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Problem {
    pub(crate) range: Range<usize>,
    pub(crate) message: String,
    pub(crate) help: String,
    pub(crate) kind: ProblemKind,
}

impl Problem {
    pub(crate) fn new(range: Range<usize>, message: impl Into<String>, help: &str) -> Self {
        Self { range, message: message.into(), help: help.to_owned(), kind: ProblemKind::Other }
    }

    pub(super) fn with_kind(self, kind: ProblemKind) -> Self {
        Self { kind, ..self }
    }

    pub(super) fn unsupported(range: Range<usize>, what: &str, help: &str) -> Self {
        Self::new(range, format!("{what} is not supported"), help)
            .with_kind(ProblemKind::Unsupported)
    }

    pub(super) fn syntax(range: Range<usize>, detail: &str, help: &str) -> Self {
        Self::new(range, format!("SQL syntax error: {detail}"), help).with_kind(ProblemKind::Syntax)
    }

    pub(super) fn unparsed(range: Range<usize>, detail: &str) -> Self {
        Self::syntax(range, detail, "write it as PostgreSQL accepts it")
            .with_kind(ProblemKind::Unparsed)
    }

    pub(super) fn is_unsupported(&self) -> bool {
        self.kind == ProblemKind::Unsupported
    }

    pub(super) fn is_syntax_error(&self) -> bool {
        matches!(self.kind, ProblemKind::Syntax | ProblemKind::Unparsed)
    }

    /// Returns the warning that this problem of a dump makes a table unusable.
    pub(super) fn leaving_out(&self, table: &str) -> Self {
        let message = format!("`{table}` is not loaded in full: {}", self.message);
        let help = "statements and rules that use the table need `--postgres`";
        Self::new(self.range.clone(), message, help)
    }

    /// Adds the other fix for SQL that the built-in database does not support.
    pub(crate) fn naming_the_server(mut self) -> Self {
        if self.is_unsupported() {
            self.help += if self.help.ends_with('?') { " Or" } else { "; or" };
            self.help += " run the scenario on a real server, with `--postgres`";
        } else if self.kind == ProblemKind::Unparsed {
            self.help += "; if it does accept this, run the scenario with `--postgres`";
        }
        self
    }

    /// `literal` is the span of the RON string (plain with escapes, or raw) in the file `text`.
    pub(crate) fn to_error(&self, text: &str, literal: Span) -> Diagnostic {
        Diagnostic::error(Code::BadSetting, self.span(text, literal), &self.message)
            .help(&self.help)
    }

    pub(crate) fn to_warning(&self, text: &str, literal: Span) -> Diagnostic {
        Diagnostic::warning(Code::BadSetting, self.span(text, literal), &self.message)
            .help(&self.help)
    }

    fn span(&self, text: &str, literal: Span) -> Span {
        let written = text.get(literal.start..literal.end).unwrap_or_default();
        let offset = |offset| Some(literal.start + written_offset(written, offset)?);
        match (offset(self.range.start), offset(self.range.end)) {
            (Some(start), Some(end)) => Span { start, end },
            _ => literal,
        }
    }
}

/// Maps an offset in a string's value to the offset in its RON literal.
pub(crate) fn written_offset(literal: &str, offset: usize) -> Option<usize> {
    let mut written = literal.find('"')? + 1;
    if literal.starts_with('r') {
        return Some(written + offset).filter(|end| literal.is_char_boundary(*end));
    }
    let mut decoded = 0;
    while decoded < offset {
        let rest = literal.get(written..)?;
        let (length, value_length) = if let Some(escape) = rest.strip_prefix("\\u{") {
            let hex = escape.split_once('}')?.0;
            (hex.len() + 4, char::from_u32(u32::from_str_radix(hex, 16).ok()?)?.len_utf8())
        } else if rest.starts_with('\\') {
            (if rest.starts_with("\\x") { 4 } else { 2 }, 1)
        } else {
            let length = rest.chars().next()?.len_utf8();
            (length, length)
        };
        written += length;
        decoded += value_length;
    }
    literal.is_char_boundary(written).then_some(written)
}

/// An error at run time. `Display` gives "23505: duplicate key …".
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error {
    /// The SQLSTATE, such as "40001". A statement past one of our limits gets "54000".
    pub(crate) code: &'static str,
    pub(crate) message: String,
}

impl Error {
    pub(super) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.message)
    }
}
