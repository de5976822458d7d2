//! An open file, and the conversion between its byte offsets and the protocol's positions.
//!
//! ```text
//!   { line, character }   from 0, in UTF-16 code units   ◀──▶   a byte offset in `text`
//! ```
//!
//! Line endings and unusual spaces are normalized as for a file on disk, but every character keeps
//! its line and column.

use crate::{
    base::text::{encoding::normalize_spaces, source::Span},
    cli::support::{file_io, schema_files},
    teaching::editor::{byte_offset, utf16_offset},
};
use serde_json::{Value, json};
use std::path::PathBuf;

pub(super) struct Document {
    pub(super) text: String,
    pub(super) version: Option<i64>,
    /// Whether its published diagnostics are outdated.
    pub(super) is_changed: bool,
    /// The offset of each line. The first is 0.
    line_starts: Vec<usize>,
}

impl Document {
    pub(super) fn new(text: &str, version: Option<i64>) -> Self {
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let normalized = normalize_spaces(&text);
        let mut kept = normalized.chars().peekable();
        // An invisible character becomes a space instead of being removed.
        let replace = |own: char| {
            kept.next_if(|it| *it == own || (*it == ' ' && own.is_whitespace())).unwrap_or(' ')
        };
        let text: String = text.chars().map(replace).collect();
        let breaks = text.match_indices('\n').map(|(at, _)| at + 1);
        let line_starts = std::iter::once(0).chain(breaks).collect();
        Self { text, version, is_changed: true, line_starts }
    }

    /// Converts a position. One beyond the end of its line or of the text means that end.
    pub(super) fn offset(&self, position: &Value) -> Option<usize> {
        let number = |name: &str| usize::try_from(position[name].as_u64()?).ok();
        let line = number("line")?;
        let character = number("character")?;
        let Some(&start) = self.line_starts.get(line) else { return Some(self.text.len()) };
        let end = self.line_starts.get(line + 1).map_or(self.text.len(), |next| next - 1);
        Some(start + byte_offset(&self.text[start..end], character))
    }

    pub(super) fn range(&self, span: Span) -> Value {
        json!({ "start": self.position(span.start), "end": self.position(span.end.max(span.start)) })
    }

    fn position(&self, offset: usize) -> Value {
        let line = self.line_starts.partition_point(|start| *start <= offset) - 1;
        let start = self.line_starts[line];
        json!({ "line": line, "character": utf16_offset(&self.text[start..], offset - start) })
    }
}

/// Reads a file by its path from the folder of a document.
pub(super) fn read_beside(uri: &str, name: &str) -> Result<String, String> {
    let unsaved = || format!("save this file, so that `{name}` can be found beside it");
    let document = path_of(uri).ok_or_else(unsaved)?;
    let path = document.with_file_name(name);
    if path.extension().is_none_or(|extension| extension != "ron") {
        return schema_files::read(&document, name);
    }
    // Reading a pipe or a device could block the server.
    if path.is_file() {
        file_io::read(&path)
    } else {
        Err(format!("{} is not a file", path.display()))
    }
}

/// Decodes a `file:` URI.
fn path_of(uri: &str) -> Option<PathBuf> {
    let encoded = uri.strip_prefix("file://").or_else(|| uri.strip_prefix("file:"))?;
    let mut parts = encoded.strip_prefix("localhost").unwrap_or(encoded).split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.as_bytes());
    }
    let path = String::from_utf8(bytes).ok()?;
    // On Windows, a slash precedes the drive letter.
    Some(path.strip_prefix('/').filter(|_| cfg!(windows)).unwrap_or(&path).into())
}
