//! The suggestions of diagnostics as data, from which their help is printed.
//!
//! ```text
//!   Offer: "write " + [Fix, Fix] ──▶ help: write "7ms" or "7s"
//!                       └─ edits ──▶ the loader's trial · an editor's quick fix
//! ```
//!
//! Limits: a diagnostic that is moved to another position loses its offers, whose edits would be stale.

use super::{
    diagnostic::Diagnostic,
    source::{Field, Span, SyntaxTree, comma_after},
};
use crate::base::order::Order as _;
use std::fmt;

/// Replaces a part of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Edit {
    pub(crate) span: Span,
    pub(crate) text: String,
}

/// One way to repair a mistake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fix {
    /// How the help shows it.
    pub(crate) label: String,
    /// They do not overlap, and the first writes the new text. Empty if its place is not found, and for
    /// an example.
    pub(crate) edits: Vec<Edit>,
}

/// A line of help that offers alternative fixes.
#[derive(Clone, Debug)]
pub(crate) struct Offer {
    pub(crate) lead: String,
    pub(crate) fixes: Vec<Fix>,
    pub(crate) separator: &'static str,
    pub(crate) tail: String,
}

/// The known names in place of an unknown one.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    pub(crate) unknown: String,
    pub(crate) nearest: Option<String>,
    /// The plural noun for them, such as `nodes`.
    pub(crate) noun: String,
    pub(crate) known: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum Suggestion {
    Offer(Offer),
    Names(Names),
    /// The required fields that the marked value lacks.
    MissingFields(Vec<String>),
}

/// The suggestion behind a line of a diagnostic's help.
#[derive(Clone, Debug)]
pub(crate) struct PrintedSuggestion {
    line: String,
    /// The diagnostic's position at that time.
    span: Span,
    suggestion: Suggestion,
}

impl Fix {
    /// Writes `text` in place of `span`. In an empty span, it is added as a field or an item.
    pub(crate) fn write(span: Span, text: impl Into<String>) -> Self {
        let label = text.into();
        let text = if span.is_empty() { format!("{label}, ") } else { label.clone() };
        Self { label, edits: vec![Edit { span, text }] }
    }

    /// Changes the value at a path of the file, such as `run.for`.
    pub(crate) fn set(file: &str, path: &str, value: String) -> Self {
        let name = path.rsplit('.').next().unwrap_or(path);
        let label = format!("`{name}: {value}`");
        let tree = SyntaxTree::parse(file).ok();
        let span = tree.and_then(|tree| Some(tree.find(file, path).ok()?.span));
        Self { label, edits: Vec::from_iter(span.map(|span| Edit { span, text: value })) }
    }

    /// Removes a field with its comma.
    pub(crate) fn remove(file: &str, field: &Field) -> Self {
        let end = field.value.span.end;
        let span =
            Span { start: field.name.start, end: comma_after(file, end).map_or(end, |it| it + 1) };
        Self {
            label: format!("`{}`", field.name(file)),
            edits: vec![Edit { span, text: String::new() }],
        }
    }

    /// Keeps only its label. The help shows an example, but no editor puts one in place of the user's value.
    pub(crate) fn into_example(self) -> Self {
        Self { edits: Vec::new(), ..self }
    }

    /// Shows it in backticks.
    pub(crate) fn quoted(self) -> Self {
        Self { label: format!("`{}`", self.label), ..self }
    }

    /// Shows it with a remark after it.
    pub(crate) fn with_remark(self, remark: impl fmt::Display) -> Self {
        Self { label: format!("{} {remark}", self.label), ..self }
    }

    /// Returns the edited file, and the position of the first edit's text in it.
    pub(crate) fn apply(&self, file: &str) -> (String, Span) {
        let mut edits: Vec<&Edit> = self.edits.iter().collect();
        edits.order_by_key(|edit| edit.span);
        let mut edited = String::new();
        let mut copied = 0;
        let mut written = Span { start: 0, end: 0 };
        for edit in edits {
            edited += &file[copied..edit.span.start];
            if *edit == self.edits[0] {
                written = Span { start: edited.len(), end: edited.len() + edit.text.len() };
            }
            edited += &edit.text;
            copied = edit.span.end;
        }
        (edited + &file[copied..], written)
    }
}

impl Offer {
    pub(crate) fn new(lead: impl Into<String>, fixes: impl IntoIterator<Item = Fix>) -> Self {
        let fixes = fixes.into_iter().collect();
        Self { lead: lead.into(), fixes, separator: " or ", tail: String::new() }
    }

    /// Advice that no edit carries out.
    pub(crate) fn prose(text: impl Into<String>) -> Self {
        Self::new(text, [])
    }

    /// Turns each fix into an [example](Fix::into_example).
    pub(crate) fn into_examples(self) -> Self {
        Self { fixes: self.fixes.into_iter().map(Fix::into_example).collect(), ..self }
    }

    pub(crate) fn tail(self, tail: impl Into<String>) -> Self {
        Self { tail: tail.into(), ..self }
    }
}

impl fmt::Display for Suggestion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Offer(Offer { lead, fixes, separator, tail }) => {
                let labels: Vec<&str> = fixes.iter().map(|fix| fix.label.as_str()).collect();
                write!(f, "{lead}{}{tail}", labels.join(separator))
            }
            Self::Names(Names { noun, known, .. }) if known.is_empty() => {
                write!(f, "there are no {noun} here")
            }
            Self::Names(Names { nearest, noun, known, .. }) => {
                if let Some(nearest) = nearest {
                    write!(f, "did you mean `{nearest}`? ")?;
                }
                write!(f, "{noun}: {}", known.join(", "))
            }
            Self::MissingFields(names) => {
                write!(f, "add `{}: …` between its parentheses", names.join(": …, "))
            }
        }
    }
}

impl Diagnostic {
    /// Adds a line of help that offers fixes.
    pub(crate) fn offer(mut self, offer: Offer) -> Self {
        self.add_offers([offer]);
        self
    }

    pub(crate) fn add_offers(&mut self, offers: impl IntoIterator<Item = Offer>) {
        for offer in offers {
            self.add_suggestion(Suggestion::Offer(offer));
        }
    }

    /// Adds the help for a value that lacks these fields.
    pub(crate) fn lacking(mut self, fields: &[&str]) -> Self {
        let fields = fields.iter().copied().map(str::to_owned).collect();
        self.add_suggestion(Suggestion::MissingFields(fields));
        self
    }

    pub(super) fn add_suggestion(&mut self, suggestion: Suggestion) {
        let line = self.print(suggestion);
        self.help.push(line);
    }

    /// Keeps a suggestion, and returns its line of help.
    fn print(&mut self, suggestion: Suggestion) -> String {
        let line = suggestion.to_string();
        self.printed.push(PrintedSuggestion { line: line.clone(), span: self.span, suggestion });
        line
    }

    /// Returns the suggestion that has printed a line of this diagnostic's help, if one has.
    pub(crate) fn suggestion_of(&self, line: &str) -> Option<Suggestion> {
        let is_stale = |it: &PrintedSuggestion| {
            matches!(it.suggestion, Suggestion::Offer(_)) && it.span != self.span
        };
        let printed = self.printed.iter().find(|it| it.line == line && !is_stale(it))?;
        Some(printed.suggestion.clone())
    }

    /// Moves the diagnostic to a place that only stands for its text, so that no suggestion applies.
    pub(crate) fn redirect(&mut self, span: Span, message: String) {
        self.span = span;
        self.message = message;
        self.printed.clear();
    }

    pub(crate) fn suggestions(&self) -> impl Iterator<Item = Suggestion> {
        self.help.iter().filter_map(|line| self.suggestion_of(line))
    }

    /// Returns what [`Self::suggest`] has listed.
    pub(crate) fn names(&self) -> Option<Names> {
        self.suggestions().find_map(|suggestion| match suggestion {
            Suggestion::Names(names) => Some(names),
            _ => None,
        })
    }

    /// Returns the fix that "did you mean" proposes, unless the marked text has the unknown name
    /// several times.
    pub(crate) fn spelling_fix(&self, file: &str) -> Option<Fix> {
        let Names { unknown, nearest, .. } = self.names()?;
        let marked = file.get(self.span.start..self.span.end)?;
        let offset =
            marked.find(&unknown).filter(|first| marked.rfind(&unknown) == Some(*first))?;
        let start = self.span.start + offset;
        Some(Fix::write(Span { start, end: start + unknown.len() }, nearest?).quoted())
    }

    /// Removes the question of [`Self::suggest`], and keeps its list.
    pub(crate) fn remove_nearest_name(&mut self) {
        for index in 0..self.help.len() {
            if let Some(Suggestion::Names(names)) = self.suggestion_of(&self.help[index]) {
                self.help[index] = self.print(Suggestion::Names(Names { nearest: None, ..names }));
            }
        }
    }
}
