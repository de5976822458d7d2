//! Completion and documentation for the page's editor.
//!
//! Offsets count UTF-16 code units, as a text area does.

use crate::{
    base::text::source::Span,
    scenario::registry::Registry,
    teaching::editor::{self, Completion, byte_offset, utf16_offset},
};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
pub(super) struct CursorRequest {
    text: String,
    offset: usize,
}

pub(super) fn complete(
    registry: &Registry,
    CursorRequest { text, offset }: &CursorRequest,
) -> Value {
    let found = editor::complete(registry, text, byte_offset(text, *offset));
    let item = |Completion { label, insertion: (before, after), doc, .. }: &Completion| json!({ "label": label, "before": before, "after": after, "doc": doc });
    json!({ "range": range(text, found.span), "items": found.items.iter().map(item).collect::<Value>() })
}

pub(super) fn hover(registry: &Registry, CursorRequest { text, offset }: &CursorRequest) -> Value {
    match editor::hover(registry, text, byte_offset(text, *offset)) {
        Some((span, doc)) => json!({ "range": range(text, span), "doc": doc }),
        None => json!({}),
    }
}

fn range(text: &str, span: Span) -> [usize; 2] {
    [span.start, span.end].map(|offset| utf16_offset(text, offset))
}
