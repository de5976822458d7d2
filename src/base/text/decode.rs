//! Deserializes part of a scenario file, reporting each error at the offending token.
//!
//! ```text
//! text ──▶ syntax tree ──deserialize──▶ value
//!   │              │
//!   │              └ error ──▶ repair and retry ─────┐
//!   ├────────────────────────▶ unquoted quantities ──┼──▶ diagnostics
//!   └──ron──▶ grammar check ─▶ ron's error message ──┘
//! ```
//!
//! `ron` checks that the text is well formed. Values are read by a deserializer over the syntax
//! tree, which knows each position and recovers from errors, so all errors are reported at once.
//! Deserializing with `ron` would stop at the first error, point at the end of a bad quantity or at
//! the closing parenthesis for a missing field, and compile each type a second time.
//!
//! Limits: attributes are allowed at the top of a file, but those that unwrap newtypes are ignored.

mod access;
mod error;
mod field_names;
mod placeholder;
mod reader;
mod recovery;
mod variants;

use crate::base::order::Order as _;
use crate::base::settings::{BadSetting, Described};
use std::{fmt::Debug, marker::PhantomData};

use ron::extensions::Extensions;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::super::settings::Defaults;
use super::diagnostic::{Code, Diagnostic};
use super::source::{Span, SyntaxNode, SyntaxTree};
use super::suggestion::{Fix, Offer};

/// Deserializes the value at `span`.
///
/// # Errors
/// Returns the first error, located at the offending token.
pub fn decode<T: DeserializeOwned>(text: &str, span: Span) -> Result<T, Diagnostic> {
    decode_all(text, span).map_err(|mut errors| errors.swap_remove(0))
}

/// Deserializes the value at `span`, collecting all errors.
///
/// # Errors
/// Returns at least one error, in source order.
pub fn decode_all<T: DeserializeOwned>(text: &str, span: Span) -> Result<T, Vec<Diagnostic>> {
    let root = SyntaxTree::parse_part(text, span).map_err(|diagnostic| vec![diagnostic])?.root;
    decode_parsed(text, &root, span)
}

/// Computes a type's defaults by deserializing `()`.
pub fn defaults<T: DeserializeOwned + Debug>() -> Defaults {
    let mut text = String::new();
    let needed = read_empty(&mut |reader| {
        text = format!("{:#?}", reader.read(PhantomData::<T>)?);
        Ok(())
    });
    match needed {
        Some(needed) => Defaults { text: Defaults::printed(&text), needed },
        None => Defaults::default(),
    }
}

fn read_empty(read: &mut recovery::ReadFn<'_>) -> Option<Vec<&'static str>> {
    recovery::read_empty(&SyntaxTree::parse("()").ok()?.root, read)
}

/// A `Name(arguments)` value that is resolved by name, such as a protocol, workload or check.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NamedValue<'t> {
    /// The name before the parentheses.
    pub name: &'t str,
    /// The span of the name.
    pub name_span: Span,
    /// The span of the parenthesized arguments, or an empty span after the name if there are none.
    pub arguments: Span,
}

/// Splits `TwoPhaseCommit(participants: 3)` or `AtomicCommit` into name and arguments.
///
/// # Errors
/// Fails if the value has no name, such as a quoted string.
pub fn decode_named<'t>(text: &'t str, node: &SyntaxNode) -> Result<NamedValue<'t>, Diagnostic> {
    let (Some(name), Some(name_span)) = (node.name(text), node.name) else {
        let message = "expected a name, such as `AtomicCommit` or `NoBlocking(limit: \"1s\")`";
        let diagnostic = Diagnostic::error(Code::WrongType, node.anchor(), message);
        return Err(match node.string(text) {
            Some(content) => diagnostic
                .offer(Offer::new("write it without quotes: ", [Fix::write(node.span, content)])),
            None => diagnostic.label("has no name"),
        });
    };
    let bare = Span { start: node.span.end, end: node.span.end };
    Ok(NamedValue { name, name_span, arguments: node.body.unwrap_or(bare) })
}

impl NamedValue<'_> {
    /// Returns the arguments as an anonymous RON struct, or `()` if there are none.
    pub fn arguments_text<'t>(&self, text: &'t str) -> &'t str {
        if self.arguments.is_empty() { "()" } else { self.arguments.of(text) }
    }

    /// Deserializes the arguments as a struct.
    ///
    /// # Errors
    /// Returns all errors, at least one.
    pub fn decode<T: DeserializeOwned>(&self, text: &str) -> Result<T, Vec<Diagnostic>> {
        decode_parsed(text, &self.root(text)?, self.arguments)
    }

    /// Parses the arguments into a node that carries the name.
    fn root(&self, text: &str) -> Result<SyntaxNode, Vec<Diagnostic>> {
        let mut root = if self.arguments.is_empty() {
            let kind = super::source::SyntaxKind::Unit;
            SyntaxNode { span: self.arguments, name: None, body: Some(self.arguments), kind }
        } else {
            SyntaxTree::parse_part(text, self.arguments)
                .map_err(|diagnostic| vec![diagnostic])?
                .root
        };
        root.name = Some(self.name_span);
        Ok(root)
    }

    /// Deserializes the arguments and validates them against the schema's bounds.
    ///
    /// # Errors
    /// Returns all errors, at least one.
    pub fn settings<T: DeserializeOwned + Described>(
        &self,
        text: &str,
    ) -> Result<T, Vec<Diagnostic>> {
        let settings: T = self.decode(text)?;
        let invalid = settings.refused();
        if invalid.is_empty() { Ok(settings) } else { Err(self.out_of_bounds(text, invalid)) }
    }

    fn out_of_bounds(&self, text: &str, invalid: Vec<BadSetting>) -> Vec<Diagnostic> {
        let bad = invalid.into_iter().map(|BadSetting { field, reason }| {
            Diagnostic::error(Code::BadSetting, self.span_of(text, field), reason).label("here")
        });
        bad.collect()
    }

    /// Returns the span of an argument, or of the name if the argument is omitted.
    pub fn span_of(&self, text: &str, field: &str) -> Span {
        let tree = SyntaxTree::parse_part(text, self.arguments).ok();
        let span = tree.and_then(|tree| tree.root.field(text, field).map(|node| node.span));
        span.unwrap_or(self.name_span)
    }
}

/// Deserializes a parsed value and checks that `part` of the text is valid RON.
pub(crate) fn decode_parsed<T: DeserializeOwned>(
    text: &str,
    root: &SyntaxNode,
    part: Span,
) -> Result<T, Vec<Diagnostic>> {
    let mut value = None;
    check(text, root, part, &mut |reader| {
        value = Some(reader.read(PhantomData::<T>)?);
        Ok(())
    })?;
    Ok(value.expect("a successful read stores the value"))
}

/// Runs `read` and also checks the text against the RON grammar.
fn check(
    text: &str,
    root: &SyntaxNode,
    part: Span,
    read: &mut recovery::ReadFn<'_>,
) -> Result<(), Vec<Diagnostic>> {
    let result = recovery::read_with_recovery(text, root, read);
    match (result, ron_syntax_error(text, root, part)) {
        (Ok(()), None) => Ok(()),
        (Ok(()), diagnostic) => Err(merge_diagnostics(text, root, Vec::new(), diagnostic)),
        (Err(located), diagnostic) => Err(merge_diagnostics(text, root, located, diagnostic)),
    }
}

/// Merges the diagnostics for a rejected value, in source order.
fn merge_diagnostics(
    text: &str,
    root: &SyntaxNode,
    located: Vec<Diagnostic>,
    malformed: Option<Diagnostic>,
) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    report_unquoted_quantities(text, root, &mut found);
    let bare: Vec<Span> = found.iter().map(|diagnostic| diagnostic.span).collect();
    found.extend(located.into_iter().filter(|diagnostic| !bare.contains(&diagnostic.span)));
    if found.is_empty() {
        found.push(malformed.unwrap_or_else(|| {
            Diagnostic::error(Code::Unreadable, root.anchor(), "this value cannot be read")
        }));
    }
    found.order_by_key(|diagnostic| diagnostic.span);
    found
}

/// Reports unquoted quantities such as `5s`, which are invalid for every type.
fn report_unquoted_quantities(text: &str, node: &SyntaxNode, found: &mut Vec<Diagnostic>) {
    if node.is_bare_quantity(text) {
        let word = node.text(text);
        let diagnostic =
            Diagnostic::error(Code::BadQuantity, node.span, format!("`{word}` needs quotes"));
        let quoted = Offer::new("write ", [Fix::write(node.span, format!("\"{word}\""))]);
        found.push(diagnostic.label("neither a number nor text").offer(quoted));
    }
    for child in node.children() {
        report_unquoted_quantities(text, child, found);
    }
}

/// Returns `ron`'s syntax error, if any, located at the innermost value containing its position.
fn ron_syntax_error(text: &str, root: &SyntaxNode, part: Span) -> Option<Diagnostic> {
    let options = ron::Options::default().with_default_extension(Extensions::IMPLICIT_SOME);
    // The scanner has bounded the nesting, with an error of its own.
    let options = options.without_recursion_limit();
    let source = if part.is_empty() { "()" } else { part.of(text) };
    let error = options.from_str::<IgnoredAny>(source).err()?;
    let at = part.start + offset(part.of(text), error.span.end);
    let mut node = root;
    while let Some(inner) = node.children().into_iter().find(|child| span_contains(child.span, at))
    {
        node = inner;
    }
    Some(Diagnostic::error(Code::Unreadable, node.anchor(), error.code.to_string()))
}

fn span_contains(span: Span, at: usize) -> bool {
    span.start <= at && at <= span.end
}

/// Converts `ron`'s 1-based line and character column to a byte offset.
fn offset(text: &str, position: ron::error::Position) -> usize {
    let line_start = match position.line.checked_sub(2) {
        Some(newlines) => {
            text.match_indices('\n').nth(newlines).map_or(text.len(), |(at, _)| at + 1)
        }
        None => 0,
    };
    let column = text[line_start..].char_indices().nth(position.col.saturating_sub(1));
    column.map_or(text.len(), |(at, _)| line_start + at)
}

#[cfg(test)]
mod differential_tests;

#[cfg(test)]
mod tests;
