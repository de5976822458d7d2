//! The editor of a scenario's text, behind `--set`, the playground and the repairs of `why`.
//!
//! ```text
//! --set network.loss=5%     network: (latency: …, loss: "0.1%")
//!                                                       ^^^^^^ replaced by "5%"
//! --set network.dup=1%      network: (latency: …, loss: "0.1%", dup: "1%")
//!                                                             ^^^^^^^^^^^ inserted
//! --set ablate[+0]="Vote"   ablate: ["Vote", "Force"]
//!                                    ^^^^^^ inserted at index 0
//! ```
//!
//! The edited text is loaded like any file, so flags can express exactly what files can. Insertions
//! are tracked so that an error can name the flag that caused it. Patching typed values instead
//! would need a by-name setter for every type.
//!
//! Limits: `--set` cannot delete a field.

mod layout;

pub(crate) use self::layout::{comma_after, indentation};
use super::path::{PathError, PathSegment, not_found, resolve, unwrapped};
use super::{Span, SyntaxKind, SyntaxNode, SyntaxTree};
use crate::base::text::diagnostic::Diagnostic;

/// Source text with command-line overrides applied.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EditedText {
    /// The text after all edits.
    pub text: String,
    /// The insertions, oldest first, with spans into the edited text.
    #[doc(hidden)]
    pub insertions: Vec<Insertion>,
}

/// Text inserted by a command-line flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Insertion {
    /// The span of the inserted text.
    pub span: Span,
    /// The flag, in command-line syntax.
    pub flag: String,
}

/// Replaces the value at `path`, like `--set path=value`.
///
/// # Errors
/// Fails if the path does not resolve or the value is not valid RON.
pub fn splice(text: &str, path: &str, value: &str) -> Result<EditedText, PathError> {
    let mut edited = EditedText::new(text);
    edited.set(path, value, &format!("--set {path}={value}"))?;
    Ok(edited)
}

impl EditedText {
    /// Wraps unedited text.
    pub fn new(text: impl Into<String>) -> Self {
        EditedText { text: text.into(), insertions: Vec::new() }
    }

    /// Replaces the value at a path, or adds the field it names. A path that ends in `[+N]` inserts
    /// a list item at index N. Nothing changes on an error.
    ///
    /// The value is RON. Unquoted quantities such as `5s` are quoted automatically, and so is a word
    /// in small letters that replaces a quoted text.
    ///
    /// # Errors
    /// Fails if the path does not resolve or the value is not valid RON.
    #[doc(hidden)]
    pub fn set(&mut self, path: &str, value: &str, flag: &str) -> Result<(), PathError> {
        let value = as_ron(value)?;
        if let Some(position) = layout::insertion_point(path) {
            return self.insert_item(position, &value, flag);
        }
        let tree = self.tree()?;
        let resolved = resolve(&tree.root, &self.text, path)?;
        let Some(first) = resolved.missing.first() else {
            let span = resolved.node.span;
            let needs_quotes = span.of(&self.text).starts_with('"') && is_plain_word(&value);
            let value = if needs_quotes { format!("\"{value}\"") } else { value };
            self.replace(span, "", &value, "", flag);
            return Ok(());
        };
        let not_found_error = || not_found(&resolved, *first, &self.text);
        let parent = unwrapped(resolved.node, &self.text);
        // Only a whole section adds an entry to a map, so that a misspelled name stays an error.
        if let (SyntaxKind::Map(entries), [PathSegment::Name(name)]) =
            (&parent.kind, &resolved.missing[..])
            && value.ends_with(')')
        {
            let last = entries.last().map(|(_, last)| (last.span.end, ", "));
            let (at, comma) = last.unwrap_or((parent.span.start + 1, ""));
            self.replace(
                Span { start: at, end: at },
                comma,
                &format!("{name:?}: {value}"),
                "",
                flag,
            );
            return Ok(());
        }
        let field = field_text(&resolved.missing, &value).ok_or_else(not_found_error)?;
        let (at, before, after) = field_insertion_point(parent).ok_or_else(not_found_error)?;
        self.replace(Span { start: at, end: at }, before, &field, after, flag);
        Ok(())
    }

    fn tree(&self) -> Result<SyntaxTree, PathError> {
        SyntaxTree::parse(&self.text).map_err(|error| PathError::Source(Box::new(error)))
    }

    /// Inserts a value between a prefix and a suffix, at a byte offset.
    pub(crate) fn insert(&mut self, at: usize, [before, value, after]: [&str; 3], flag: &str) {
        self.replace(Span { start: at, end: at }, before, value, after, flag);
    }

    /// Returns the most recent flag whose insertion touches `span`.
    #[doc(hidden)]
    pub fn flag_at(&self, span: Span) -> Option<&str> {
        let touching = self.insertions.iter().rev().find(|insertion| insertion.span.touches(span));
        touching.map(|insertion| insertion.flag.as_str())
    }

    /// Adds a help line naming the flag to each diagnostic that points at inserted text.
    #[doc(hidden)]
    pub fn name_flags(&self, diagnostics: &mut [Diagnostic]) {
        for diagnostic in diagnostics {
            if let Some(flag) = self.flag_at(diagnostic.span) {
                diagnostic.help.push(Self::origin_help(flag));
            }
        }
    }

    /// Returns the line that [`Self::name_flags`] adds for a flag.
    pub(crate) fn origin_help(flag: &str) -> String {
        format!("this part comes from `{flag}`")
    }

    /// Replaces `part` and shifts the spans of earlier insertions. `before` and `after` surround
    /// the new text but are excluded from its span.
    fn replace(&mut self, part: Span, before: &str, value: &str, after: &str, flag: &str) {
        let inserted = format!("{before}{value}{after}");
        self.text.replace_range(part.start..part.end, &inserted);
        let moved = |at: usize| at - part.end + part.start + inserted.len();
        self.insertions.retain(|insertion| {
            part.is_empty() || insertion.span.start < part.start || part.end < insertion.span.end
        });
        for insertion in &mut self.insertions {
            if part.end <= insertion.span.start {
                insertion.span.start = moved(insertion.span.start);
            }
            if part.end <= insertion.span.end
                && (part.start < insertion.span.end || !part.is_empty())
            {
                insertion.span.end = moved(insertion.span.end);
            }
        }
        let start = part.start + before.len();
        let span = Span { start, end: start + value.len() };
        self.insertions.push(Insertion { span, flag: flag.to_owned() });
    }
}

/// Converts a command-line value to RON, quoting a bare quantity such as `5s`.
fn as_ron(value: &str) -> Result<String, PathError> {
    let value = value.trim();
    let invalid_value =
        |reason| PathError::Value { value: value.to_owned(), reason: Box::new(reason) };
    let root = match SyntaxTree::parse(value) {
        Ok(tree) => tree.root,
        Err(_) if looks_like_quantity(value) => return Ok(format!("\"{value}\"")),
        Err(reason) => return Err(invalid_value(reason)),
    };
    let text = root.text(value);
    Ok(if root.is_bare_quantity(value) { format!("\"{text}\"") } else { text.to_owned() })
}

/// Returns whether `value` is a word without another meaning. The names of variants are capitalized.
fn is_plain_word(value: &str) -> bool {
    value.starts_with(|c: char| c.is_ascii_lowercase())
        && value.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !["true", "false"].contains(&value)
}

/// Returns whether `value` looks like a number with a unit, such as `1.5 s` or `0,1 %`. The
/// quantity parser then accepts it or gives a specific error.
fn looks_like_quantity(value: &str) -> bool {
    let is_part = |c: char| c.is_alphanumeric() || " \u{a0}_.,%/+-".contains(c);
    value.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c))
        && value.contains(|c: char| c.is_alphabetic() || c == '%')
        && value.chars().all(is_part)
}

/// Builds `a: (b: value)` for the missing segments `a` and `b`. Returns `None` unless all are
/// identifiers.
fn field_text(missing: &[PathSegment], value: &str) -> Option<String> {
    let mut names = Vec::new();
    for part in missing {
        let PathSegment::Name(name) = part else { return None };
        let is_word = name.chars().all(|c| c == '_' || c.is_alphanumeric());
        let starts = !name.starts_with(|c: char| c.is_numeric());
        names.push(Some(*name).filter(|_| is_word && starts)?);
    }
    let closing = ")".repeat(names.len() - 1);
    Some(format!("{}: {value}{closing}", names.join(": (")))
}

/// Returns the offset at which to insert a field, with the prefix and suffix it needs.
///
/// The field goes directly after the last value, so trailing commas and comments need no special
/// handling.
fn field_insertion_point(node: &SyntaxNode) -> Option<(usize, &'static str, &'static str)> {
    match (&node.kind, node.body) {
        (SyntaxKind::Fields(fields), _) => {
            fields.last().map(|last| (last.value.span.end, ", ", ""))
        }
        (SyntaxKind::Unit, Some(body)) => Some((body.start + 1, "", "")),
        (SyntaxKind::Unit, None) => Some((node.span.end, "(", ")")),
        (
            SyntaxKind::Scalar | SyntaxKind::Tuple(_) | SyntaxKind::List(_) | SyntaxKind::Map(_),
            _,
        ) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::text::diagnostic::Code;

    /// Returns `text` with the value at `path` replaced, and asserts that the result still parses.
    fn set(text: &str, path: &str, value: &str) -> String {
        let edited = splice(text, path, value).unwrap_or_else(|error| panic!("{error}"));
        SyntaxTree::parse(&edited.text).expect("the test input is well formed");
        edited.text
    }

    #[test]
    fn a_value_of_every_shape_is_replaced() {
        for (text, path, value, expected) in [
            ("(a: 1, b: 2)", "a", "3", "(a: 3, b: 2)"),
            ("(a: \"x\" /* c */)", "a", "\"y\"", "(a: \"y\" /* c */)"),
            ("(a: B(c: 1))", "a.c", "D(e: 2)", "(a: B(c: D(e: 2)))"),
            ("(a: B(c: 1))", "a", "D", "(a: D)"),
            ("(a: \"x\")", "a", "word", "(a: \"word\")"),
            ("(a: \"x\")", "a", "Any", "(a: Any)"),
            ("(a: \"x\")", "a", "true", "(a: true)"),
            ("(a: 1)", "a", "word", "(a: word)"),
            ("(a: [1, 2, 3])", "a[1]", "[]", "(a: [1, [], 3])"),
            ("(a: ((1, 2)))", "a[0][1]", "{}", "(a: ((1, {})))"),
            ("(a: {\"k\": 1})", "a.k", "2", "(a: {\"k\": 2})"),
            ("(a: [(id: \"x\", v: 1)])", "a.x.v", "2", "(a: [(id: \"x\", v: 2)])"),
            ("(a: Some(1))", "a", "None", "(a: None)"),
        ] {
            assert_eq!(set(text, path, value), expected);
        }
    }

    #[test]
    fn an_inserted_item_follows_the_layout_of_its_list() {
        for (text, path, expected) in [
            ("(a: [1, 2])", "a[+1]", "(a: [1, 9, 2])"),
            ("(a: [1])", "a[+1]", "(a: [1, 9])"),
            ("(a: [])", "a[+0]", "(a: [9])"),
            ("(a: [\n  1,\n])", "a[+0]", "(a: [\n  9,\n  1,\n])"),
            ("(a: [\n  1 // one\n])", "a[+1]", "(a: [\n  1, // one\n  9,\n])"),
        ] {
            assert_eq!(set(text, path, "9"), expected);
        }
        assert!(splice("(a: [1])", "a[+2]", "9").is_err());
        assert!(splice("(a: 1)", "a[+0]", "9").is_err());
    }

    #[test]
    fn only_list_items_are_removed() {
        for (text, path, expected) in [
            ("(a: [1, 2, 3])", "a[1]", Some("(a: [1, 3])")),
            ("(a: [1, 2, // two\n])", "a[1]", Some("(a: [1, // two\n])")),
            ("(a: [(id: \"x\")])", "a.x", Some("(a: [])")),
            ("(a: [(id: \"x\", v: 1)])", "a.x.v", None),
            ("(a: (1, 2))", "a[0]", None),
            ("(a: [1])", "a[1]", None),
            ("(a: [1])", "a", None),
        ] {
            let mut edited = EditedText::new(text);
            assert_eq!(
                edited.remove_item(path),
                expected.is_some(),
                "removing {path} from {text} must report whether it succeeded"
            );
            assert_eq!(edited.text, expected.unwrap_or(text));
        }
    }

    #[test]
    fn a_missing_field_is_added_in_any_parenthesis_layout() {
        for (text, path, expected) in [
            ("(a: 1)", "b", "(a: 1, b: 9)"),
            ("(a: 1,)", "b", "(a: 1, b: 9,)"),
            ("(a: 1, // c\n)", "b", "(a: 1, b: 9, // c\n)"),
            ("(a: 1 // c)\n)", "b", "(a: 1, b: 9 // c)\n)"),
            ("(a: 1 /* ) */ )", "b", "(a: 1, b: 9 /* ) */ )"),
            ("()", "b", "(b: 9)"),
            ("( /* c */ )", "b", "(b: 9 /* c */ )"),
            ("(// c\n)", "b", "(b: 9// c\n)"),
            ("(p: TwoPhase)", "p.b", "(p: TwoPhase(b: 9))"),
            ("(p: TwoPhase())", "p.b", "(p: TwoPhase(b: 9))"),
            ("(p: Some((a: 1)))", "p.b", "(p: Some((a: 1, b: 9)))"),
            ("(a: 1)", "n.loss", "(a: 1, n: (loss: 9))"),
        ] {
            assert_eq!(set(text, path, "9"), expected);
        }
    }

    #[test]
    fn a_bare_quantity_is_quoted_and_other_values_are_left_alone() {
        for (value, expected) in [
            ("5s", "(a: \"5s\")"),
            ("0.1%", "(a: \"0.1%\")"),
            ("50/s", "(a: \"50/s\")"),
            (" 100ms ", "(a: \"100ms\")"),
            ("1.5 s", "(a: \"1.5 s\")"),
            ("0.1 %", "(a: \"0.1 %\")"),
            ("50 / s", "(a: \"50 / s\")"),
            ("0,1%", "(a: \"0,1%\")"),
            ("1 min 30 s", "(a: \"1 min 30 s\")"),
            ("1/1000", "(a: \"1/1000\")"),
            ("5", "(a: 5)"),
            ("\"5s\"", "(a: \"5s\")"),
            ("Abort", "(a: Abort)"),
            ("true", "(a: true)"),
            ("1 // one", "(a: 1)"),
        ] {
            assert_eq!(set("(a: 0)", "a", value), expected);
        }
    }

    #[test]
    fn an_invalid_value_or_path_changes_nothing() {
        let mut edited = EditedText::new("(a: [1], b: 2)");
        for (path, value) in
            [("a", "1, b: 3"), ("a", "(1"), ("a", ""), ("a[1]", "2"), ("a.x", "1"), ("b.x", "1")]
        {
            assert!(edited.set(path, value, "--set").is_err(), "{path}={value}");
        }
        assert!(edited.set("a-b", "1", "--set").is_err());
        assert_eq!(edited, EditedText::new("(a: [1], b: 2)"));
    }

    #[test]
    fn later_edits_shift_earlier_spans() {
        let mut edited = EditedText::new("(a: 1, b: 2)");
        edited.set("b", "22", "--set b=22").expect("the test input is well formed");
        edited.set("a", "(x: 1)", "--set a").expect("the test input is well formed");
        edited.set("c", "3", "--set c=3").expect("the test input is well formed");
        edited.set("a.x", "4", "--set a.x=4").expect("the test input is well formed");
        assert_eq!(edited.text, "(a: (x: 4), b: 22, c: 3)");
        let spans: Vec<(&str, &str)> = edited
            .insertions
            .iter()
            .map(|insertion| (insertion.flag.as_str(), insertion.span.of(&edited.text)))
            .collect();
        assert_eq!(
            spans,
            [
                ("--set b=22", "22"),
                ("--set a", "(x: 4)"),
                ("--set c=3", "c: 3"),
                ("--set a.x=4", "4")
            ]
        );
        edited.set("a", "7", "--set a=7").expect("the test input is well formed");
        let flags: Vec<&str> =
            edited.insertions.iter().map(|insertion| insertion.flag.as_str()).collect();
        assert_eq!(flags, ["--set b=22", "--set c=3", "--set a=7"]);
    }

    #[test]
    fn an_error_in_an_edit_names_its_flag() {
        let edited = splice("(network: (loss: \"1%\"))", "network.los", "5%")
            .expect("the test input is well formed");
        let start = edited.text.find("los:").expect("the test input is well formed");
        let inside = Diagnostic::error(Code::UnknownField, Span { start, end: start + 3 }, "");
        let outside = Diagnostic::error(Code::UnknownField, Span { start: 1, end: 8 }, "");
        let mut both = [inside, outside];
        edited.name_flags(&mut both);
        assert_eq!(both[0].help, ["this part comes from `--set network.los=5%`"]);
        assert!(both[1].help.is_empty());
    }
}
