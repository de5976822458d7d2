//! A RON syntax tree that records the source span of every value.
//!
//! ```text
//! protocol: TwoPhaseCommit(participants: 3)      Field
//! ^^^^^^^^                                         name
//!           ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^          value: SyntaxNode.span
//!           ^^^^^^^^^^^^^^                            name
//!                         ^^^^^^^^^^^^^^^^^           body
//!                          ^^^^^^^^^^^^^^^            kind: Fields
//! ```
//!
//! The tree holds only byte spans, and the text remains the source of truth for path lookups, edits
//! and diagnostics. `ron`'s own value tree drops names and positions.
//!
//! Limits: the tree is untyped. An unquoted `5s` is accepted as a scalar, so that the decoder can
//! suggest quotes. String escapes are not validated.

mod edit;
mod foreign_syntax;
mod path;
mod scan;

use super::diagnostic::Diagnostic;

pub use self::edit::{EditedText, splice};
pub(crate) use self::edit::{comma_after, indentation};
pub use self::path::PathError;
pub(crate) use self::path::unwrapped;

/// A half-open byte range in a source text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    /// The start offset, inclusive.
    pub start: usize,
    /// The end offset, exclusive.
    pub end: usize,
}

impl Span {
    /// Returns the spanned slice of `text`, or an empty string if the span is out of range.
    pub fn of(self, text: &str) -> &str {
        text.get(self.start..self.end).unwrap_or("")
    }

    /// Returns whether the span is empty.
    pub fn is_empty(self) -> bool {
        self.end <= self.start
    }

    /// Returns whether the spans overlap, or one is empty and lies within or at the edge of the
    /// other.
    pub fn touches(self, other: Span) -> bool {
        let shared = self.start.max(other.start)..self.end.min(other.end);
        let empty = self.is_empty() || other.is_empty();
        shared.start < shared.end || (empty && shared.start == shared.end)
    }
}

/// The syntax tree of a RON text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyntaxTree {
    /// The top-level value.
    pub root: SyntaxNode,
}

/// A value in the syntax tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyntaxNode {
    /// The span of the entire value, excluding surrounding comments.
    pub span: Span,
    /// The span of the struct or variant name.
    pub name: Option<Span>,
    /// The span of the brackets and their contents.
    pub body: Option<Span>,
    /// The syntactic kind and the children.
    pub kind: SyntaxKind,
}

/// The syntactic kind of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SyntaxKind {
    /// A number, string, character or boolean.
    Scalar,
    /// A bare name, `()` or `Name()`.
    Unit,
    /// `(name: value, …)`, with or without a name in front.
    Fields(Vec<Field>),
    /// `(value, …)`, with or without a name in front.
    Tuple(Vec<SyntaxNode>),
    /// `[value, …]`.
    List(Vec<SyntaxNode>),
    /// `{key: value, …}`.
    Map(Vec<(SyntaxNode, SyntaxNode)>),
}

/// A `name: value` field of a struct.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// The name, without the colon.
    pub name: Span,
    /// The field's value.
    pub value: SyntaxNode,
}

impl SyntaxTree {
    /// Parses an entire file.
    ///
    /// # Errors
    /// Returns the first syntax error.
    pub fn parse(text: &str) -> Result<SyntaxTree, Diagnostic> {
        SyntaxTree::parse_part(text, Span { start: 0, end: text.len() })
    }

    /// Parses the value at `part`. Spans remain relative to the entire file.
    ///
    /// # Errors
    /// Returns the first syntax error.
    pub fn parse_part(text: &str, part: Span) -> Result<SyntaxTree, Diagnostic> {
        scan::scan(text, part).map(|root| SyntaxTree { root })
    }

    /// The value at a path such as `faults.window.do.down` or `checks[0]`.
    ///
    /// # Errors
    /// Reports the path segment that was not found, with the available alternatives.
    pub fn find(&self, text: &str, path: &str) -> Result<&SyntaxNode, PathError> {
        path::find(&self.root, text, path)
    }
}

impl SyntaxNode {
    /// Returns the node's source text.
    pub fn text<'t>(&self, text: &'t str) -> &'t str {
        self.span.of(text)
    }

    /// Returns the struct or variant name.
    pub fn name<'t>(&self, text: &'t str) -> Option<&'t str> {
        self.name.map(|name| identifier(text, name))
    }

    /// Returns the token that represents the node in diagnostics: its name, opening bracket or
    /// scalar.
    pub fn anchor(&self) -> Span {
        let first = Span { start: self.span.start, end: self.span.start + 1 };
        match self.kind {
            SyntaxKind::Scalar => self.span,
            _ => self.name.unwrap_or(first),
        }
    }

    /// Returns the fields of a struct, or an empty slice for other kinds.
    pub fn fields(&self) -> &[Field] {
        if let SyntaxKind::Fields(fields) = &self.kind { fields } else { &[] }
    }

    /// Returns the items of a tuple or list, or an empty slice for other kinds.
    pub fn items(&self) -> &[SyntaxNode] {
        if let SyntaxKind::Tuple(items) | SyntaxKind::List(items) = &self.kind {
            items
        } else {
            &[]
        }
    }

    /// Returns the value of the first field with this name.
    pub fn field(&self, text: &str, name: &str) -> Option<&SyntaxNode> {
        let field = self.fields().iter().find(|field| field.name(text) == name);
        field.map(|field| &field.value)
    }

    /// Returns the contents of a string literal without unescaping them, or `None` for other kinds.
    pub fn string<'t>(&self, text: &'t str) -> Option<&'t str> {
        let quoted = self.text(text).trim_start_matches('r').trim_matches('#');
        let content = quoted.strip_prefix('"')?.strip_suffix('"')?;
        matches!(self.kind, SyntaxKind::Scalar).then_some(content)
    }

    /// Returns the direct children, including map keys.
    pub fn children(&self) -> Vec<&SyntaxNode> {
        match &self.kind {
            SyntaxKind::Scalar | SyntaxKind::Unit => Vec::new(),
            SyntaxKind::Fields(fields) => fields.iter().map(|field| &field.value).collect(),
            SyntaxKind::Tuple(items) | SyntaxKind::List(items) => items.iter().collect(),
            SyntaxKind::Map(entries) => {
                entries.iter().flat_map(|(key, value)| [key, value]).collect()
            }
        }
    }

    /// Returns whether it or a value inside it is this name, number or truth value.
    pub(crate) fn mentions(&self, text: &str, word: &str) -> bool {
        self.name(text).unwrap_or(self.text(text)) == word
            || self.children().iter().any(|child| child.mentions(text, word))
    }

    /// Returns the empty span after its opening bracket, where a field or an item can be added.
    pub(crate) fn start_of_body(&self) -> Option<Span> {
        let start = self.body?.start + 1;
        Some(Span { start, end: start })
    }

    /// Returns whether the node is an unquoted quantity such as `5s`, which is invalid RON.
    pub fn is_bare_quantity(&self, text: &str) -> bool {
        let word = self.text(text);
        let numeric = word.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c));
        matches!(self.kind, SyntaxKind::Scalar) && numeric && !is_number(word)
    }
}

impl Field {
    /// Returns the field name without any `r#` prefix.
    pub fn name<'t>(&self, text: &'t str) -> &'t str {
        identifier(text, self.name)
    }
}

/// Returns an identifier without its raw-identifier prefix `r#`.
fn identifier(text: &str, span: Span) -> &str {
    let word = span.of(text);
    word.strip_prefix("r#").unwrap_or(word)
}

/// Returns whether `ron` parses `word` as a number, even an out-of-range one.
fn is_number(word: &str) -> bool {
    match ron::from_str::<ron::Value>(word) {
        Ok(_) => true,
        Err(error) => error.code == ron::Error::IntegerOutOfBounds,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_named_value_has_a_name_a_body_and_fields() {
        let text = "/* x */ TwoPhaseCommit (participants: 3, presume: Abort,) // y";
        let root = SyntaxTree::parse(text).expect("the test input is well formed").root;
        assert_eq!(root.text(text), "TwoPhaseCommit (participants: 3, presume: Abort,)");
        assert_eq!(root.name(text), Some("TwoPhaseCommit"));
        assert_eq!(
            root.body.expect("the test input is well formed").of(text),
            "(participants: 3, presume: Abort,)"
        );
        assert_eq!(
            root.field(text, "participants").expect("the test input is well formed").text(text),
            "3"
        );
        assert_eq!(
            root.field(text, "presume").expect("the test input is well formed").name(text),
            Some("Abort")
        );
        assert_eq!(root.anchor().of(text), "TwoPhaseCommit");
        assert!(root.field(text, "absent").is_none());
    }

    #[test]
    fn the_span_of_a_bare_name_excludes_trailing_comments() {
        let text = "[Abort // no\n, Commit ()]";
        let root = SyntaxTree::parse(text).expect("the test input is well formed").root;
        let [bare, with_body] = root.items() else { panic!("expected two items") };
        assert_eq!(bare.text(text), "Abort");
        assert_eq!((bare.body, &bare.kind), (None, &SyntaxKind::Unit));
        assert_eq!(with_body.text(text), "Commit ()");
        assert_eq!(with_body.body.expect("the test input is well formed").of(text), "()");
    }

    #[test]
    fn strings_are_read_in_their_plain_and_raw_forms() {
        for (text, content) in [
            ("\"a\"", Some("a")),
            ("r\"a\"", Some("a")),
            ("r#\"a\"b\"#", Some("a\"b")),
            ("5", None),
        ] {
            assert_eq!(
                SyntaxTree::parse(text).expect("the test input is well formed").root.string(text),
                content
            );
        }
    }

    #[test]
    fn unquoted_quantities_differ_from_all_number_literals() {
        for word in ["5s", "0.1%", "50/s", "100ms", "2min", "400us", "1_000x", "-3s"] {
            let root = SyntaxTree::parse(word).expect("the test input is well formed").root;
            assert_eq!(root.text(word), word);
            assert!(root.is_bare_quantity(word), "{word}");
        }
        let huge = "99999999999999999999999999999999999999999999";
        for word in ["5", "-5", "+0.5", ".5", "1e-3", "0xff", "0b1", "1_000", "7u8", huge] {
            let root = SyntaxTree::parse(word).expect("the test input is well formed").root;
            assert_eq!(root.text(word), word);
            assert!(!root.is_bare_quantity(word), "{word}");
        }
    }

    #[test]
    fn spans_touch_if_they_overlap_or_an_empty_span_is_at_a_boundary() {
        let span = |start, end| Span { start, end };
        assert!(span(1, 3).touches(span(2, 5)));
        assert!(!span(1, 3).touches(span(3, 5)));
        assert!(span(3, 3).touches(span(3, 5)));
        assert!(!span(2, 2).touches(span(3, 5)));
    }
}
