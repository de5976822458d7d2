//! Help while typing a scenario: diagnostics, completions and documentation at a cursor.
//!
//! ```text
//!   text ──the loader───────────────────────────────────▶ diagnostics and their fixes
//!        └─outline──▶ context: the schema at the cursor ─▶ completions · hover
//!                       ├ defaults   decoded from a minimal file
//!                       └ names      declared in the file, or by its protocol
//! ```
//!
//! `splitbrain lsp` and the playground call these functions. They keep no state, and all positions
//! are byte offsets. Settings come from the schemas that `explain` prints, so a new setting needs no
//! change here.
//!
//! Limits: a study has diagnostics, but completion and hover only within an inline scenario.

mod context;
mod defaults;
mod diagnostics;
mod docs;
mod names;
mod outline;
mod references;
mod sql;

pub(crate) use self::{
    diagnostics::{Finding, findings},
    docs::Doc,
};

use self::{
    context::{Choice, Context},
    outline::{Kind, Outline},
};
use crate::{
    base::{
        settings::{Quantity, SettingsSchema as Schema, values::unwrapped},
        text::source::Span,
    },
    scenario::registry::Registry,
};

/// The candidates at a cursor. The editor filters them by the text that is already typed.
pub(crate) struct Completions {
    /// The text that a candidate replaces. It contains the cursor and no line break.
    pub(crate) span: Span,
    pub(crate) items: Vec<Completion>,
}

/// One candidate.
pub(crate) struct Completion {
    pub(crate) label: String,
    pub(crate) kind: CompletionKind,
    /// The text to insert before and after the cursor's new position.
    pub(crate) insertion: (String, &'static str),
    pub(crate) doc: Doc,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CompletionKind {
    Setting,
    /// A variant, such as an action, a fault or a check.
    Value,
    /// A name in a string, such as a table or a node.
    Name,
}

impl Completion {
    fn plain(label: &str, kind: CompletionKind, doc: Doc) -> Self {
        Self { label: label.to_owned(), kind, insertion: (label.to_owned(), ""), doc }
    }
}

/// Returns the candidates at a byte offset, which must be a character boundary.
pub(crate) fn complete(registry: &Registry, text: &str, offset: usize) -> Completions {
    assert!(text.is_char_boundary(offset), "the cursor is between two characters");
    let outline = Outline::parse(text, offset);
    let cursor = Span { start: offset, end: offset };
    let context = Context::at(registry, &outline, offset);
    let found = context.and_then(|context| candidates(&context));
    let (span, items) = found.unwrap_or((cursor, Vec::new()));
    Completions { span, items }
}

fn candidates(context: &Context<'_>) -> Option<(Span, Vec<Completion>)> {
    let cursor = Span { start: context.offset, end: context.offset };
    let token = context.token();
    if token.is_some_and(|token| token.is_string) {
        return references::in_string(context);
    }
    let span = token.map_or(cursor, |token| token.span);
    // The cursor is just outside a string or a pair of brackets.
    let is_on_value =
        |node: &outline::Node<'_>| node.kind != Kind::Missing && node.span.touches(cursor);
    if token.is_none() && context.node.is_some_and(is_on_value) {
        return None;
    }
    // A new entry that is typed just before another one forms one word with it.
    let next = &context.text[context.offset..span.end];
    let is_before_entry = context.fields.iter().any(|field| field.name == next)
        || context.choices().iter().any(|choice| choice.name == next);
    let span = if is_before_entry { Span { end: context.offset, ..span } } else { span };
    // The colon or the brackets of a replaced word stay.
    let replaced = context.node.filter(|_| token.is_some() && !is_before_entry);
    let items = match context.expects_field() {
        true => fields(context, replaced.is_some() && context.is_on_key()),
        false => values(context, replaced.is_some_and(|node| node.kind == Kind::Parentheses)),
    };
    Some((span, items))
}

/// Lists the fields that the innermost struct does not have yet.
fn fields(context: &Context<'_>, has_colon: bool) -> Vec<Completion> {
    let own = context.token().map(|token| token.span);
    let siblings = context.steps.last().map_or(&[][..], |step| &step.node.children);
    let is_taken = |name: &str| {
        let mut keys = siblings.iter().filter_map(|sibling| sibling.key);
        keys.any(|key| key.text == name && Some(key.span) != own)
    };
    let mut items = Vec::new();
    for field in context.fields.iter().filter(|field| !is_taken(field.name)) {
        let doc = docs::field(context, field);
        let mut item = Completion::plain(field.name, CompletionKind::Setting, doc);
        item.insertion.0 += if has_colon { "" } else { ": " };
        items.push(item);
    }
    items
}

fn values(context: &Context<'_>, has_brackets: bool) -> Vec<Completion> {
    let mut items = Vec::new();
    for choice in context.choices() {
        let mut item = Completion::plain(choice.name, CompletionKind::Value, docs::choice(&choice));
        if !has_brackets {
            let (open, close) = brackets(&choice);
            item.insertion = (format!("{}{open}", choice.name), close);
        }
        items.push(item);
    }
    let mut constant = |word: &str| {
        items.push(Completion::plain(word, CompletionKind::Value, Doc::new(word, "")));
    };
    if context.schema.and_then(Schema::quantity) == Some(Quantity::Truth) {
        constant("true");
        constant("false");
    }
    if matches!(context.schema, Some(Schema::Optional(_))) {
        constant("None");
    }
    items.extend(references::quoted(context));
    items
}

/// Returns the brackets that follow a variant's name, up to and after its first value.
fn brackets(choice: &Choice) -> (&'static str, &'static str) {
    let first = match choice.holds {
        Schema::Tuple([]) => return ("", ""),
        Schema::Fields(_) if choice.is_usually_bare => return ("", ""),
        Schema::Fields(_) => return ("(", ")"),
        Schema::Tuple([first, ..]) => first(),
        only => only,
    };
    match unwrapped(first) {
        Schema::List(_) => ("([", "])"),
        Schema::Map(_) => ("({", "})"),
        Schema::One(quantity)
            if quantity != Quantity::Scalar && quantity.words().1.ends_with('"') =>
        {
            ("(\"", "\")")
        }
        _ => ("(", ")"),
    }
}

/// Returns the word at a byte offset, which must be a character boundary, and its documentation.
pub(crate) fn hover(registry: &Registry, text: &str, offset: usize) -> Option<(Span, Doc)> {
    assert!(text.is_char_boundary(offset), "the cursor is between two characters");
    let outline = Outline::parse(text, offset);
    let context = Context::at(registry, &outline, offset)?;
    let token = context.token()?;
    if token.is_string {
        let (span, names) = references::in_string(&context).unwrap_or((token.span, Vec::new()));
        if let Some(name) = names.into_iter().find(|name| name.label == span.of(text)) {
            return Some((span, name.doc));
        }
    } else if context.expects_field() {
        let field = context.fields.iter().find(|field| field.name == token.text)?;
        return Some((token.span, docs::field(&context, field)));
    } else if let Some(choice) = context.choices().iter().find(|it| it.name == token.text) {
        return Some((token.span, docs::choice(choice)));
    }
    // Any other value is described by its setting.
    let key = context.node?.key?.text;
    let field = context.fields.iter().find(|field| field.name == key)?;
    Some((token.span, docs::field(&context, field)))
}

/// Converts an offset in UTF-16 code units, which editors count, to a character boundary in bytes.
pub(crate) fn byte_offset(text: &str, mut units: usize) -> usize {
    for (offset, character) in text.char_indices() {
        let Some(rest) = units.checked_sub(character.len_utf16()) else { return offset };
        units = rest;
    }
    text.len()
}

/// Converts an offset in bytes to one in UTF-16 code units.
pub(crate) fn utf16_offset(text: &str, bytes: usize) -> usize {
    let before = text.char_indices().take_while(|(offset, _)| *offset < bytes);
    before.map(|(_, character)| character.len_utf16()).sum()
}
