//! Positions within a system's settings, for errors.
//!
//! ```text
//!   root.field("services").entry("shop").field("handlers").item(0).literal("orders") ──▶ Span
//! ```
//!
//! A step to something that the scenario does not write stays where it is, so an error about a
//! default value points at the enclosing component.

use crate::base::{
    symbol::Symbol,
    text::source::{Span, SyntaxKind, SyntaxNode},
};

/// A node of the scenario's syntax tree.
#[derive(Clone, Copy)]
pub(crate) struct Place<'a> {
    text: &'a str,
    node: &'a SyntaxNode,
}

impl<'a> Place<'a> {
    pub(crate) fn new(text: &'a str, node: &'a SyntaxNode) -> Self {
        match node.items() {
            [inner] if node.name(text) == Some("Some") => Self::new(text, inner),
            _ => Self { text, node },
        }
    }

    fn or_self(self, child: Option<&'a SyntaxNode>) -> Self {
        child.map_or(self, |child| Self::new(self.text, child))
    }

    pub(crate) fn has(self, field: &str) -> bool {
        self.node.field(self.text, field).is_some()
    }

    pub(crate) fn field(self, name: &str) -> Self {
        self.or_self(self.node.field(self.text, name))
    }

    pub(crate) fn item(self, index: usize) -> Self {
        self.or_self(self.node.items().get(index))
    }

    fn pair(self, name: Symbol) -> Option<&'a (SyntaxNode, SyntaxNode)> {
        let SyntaxKind::Map(entries) = &self.node.kind else { return None };
        let name = Some(name.as_str());
        entries.iter().find(|(key, _)| key.string(self.text) == name)
    }

    /// Returns the value of a map's entry.
    pub(crate) fn entry(self, name: Symbol) -> Self {
        self.or_self(self.pair(name).map(|(_, value)| value))
    }

    /// Returns the span of a map's key.
    pub(crate) fn key(self, name: Symbol) -> Span {
        self.or_self(self.pair(name).map(|(key, _)| key)).span()
    }

    /// Returns the span of a scalar, or of the start of a larger value.
    pub(crate) fn span(self) -> Span {
        self.node.anchor()
    }

    /// Returns the scenario's text.
    pub(crate) fn text(self) -> &'a str {
        self.text
    }

    /// Returns the span of the whole value.
    pub(crate) fn extent(self) -> Span {
        self.node.span
    }

    /// Returns the name of a variant, such as `Transaction`.
    pub(crate) fn name(self) -> &'a str {
        self.node.name(self.text).unwrap_or_default()
    }

    /// Returns the span of the first mention of a name within this value.
    pub(crate) fn literal(self, name: Symbol) -> Span {
        self.mention(name, self.node.span)
    }

    /// Returns the span of `"name"`, `"$name"`, `"-$name"` or SQL's `$name` within a span, or else
    /// its first word.
    pub(crate) fn mention(self, name: Symbol, within: Span) -> Span {
        let text = within.of(self.text);
        let found = ["$", "-$", ""].iter().find_map(|prefix| {
            let quoted = format!("\"{prefix}{name}\"");
            text.find(&quoted).map(|start| (start, quoted.len()))
        });
        let found = found.or_else(|| {
            let parameter = format!("${name}");
            let is_whole = |&(start, _): &(usize, &str)| {
                !text[start + parameter.len()..]
                    .starts_with(|it: char| it.is_alphanumeric() || it == '_')
            };
            text.match_indices(&parameter).find(is_whole).map(|(start, _)| (start, parameter.len()))
        });
        let word = text.find(|letter: char| !letter.is_alphanumeric()).unwrap_or(text.len());
        let (start, length) = found.unwrap_or((0, word.max(1).min(text.len())));
        Span { start: within.start + start, end: within.start + start + length }
    }
}
