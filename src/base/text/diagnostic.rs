//! Errors and warnings for scenario files, with source spans and help.
//!
//! ```text
//! error[SB0201]: no node is called `coordnator`      severity, code, message
//!  --> scenarios/2pc.ron:9:58                        span
//!   |
//! 9 | … do: Crash(node: "coordnator", down: "1s"))],
//!   |                   ^^^^^^^^^^^^ not a node        label
//!   |
//!   = help: did you mean `coordinator`?              help
//! ```
//!
//! A diagnostic is plain data with byte offsets, so it can be rendered as above, as JSON or in an
//! editor. Rendering uses `annotate-snippets`, as rustc does; `miette` has a much larger dependency
//! tree. `suggestion` has the fixes behind its help.
//!
//! Limits: one file per diagnostic, and columns count characters, not terminal cells.

mod code;

use std::ops::Range;

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};

pub use self::code::Code;
use super::{
    line_index::LineIndex,
    source::Span,
    suggestion::{Names, PrintedSuggestion, Suggestion},
};

/// An error or warning in a scenario file.
#[derive(Clone, Debug)]
pub struct Diagnostic {
    /// Whether this is an error or a warning.
    pub severity: Severity,
    /// The error code, which `explain` describes.
    pub code: Code,
    /// The error message: one sentence without a full stop.
    pub message: String,
    /// The offending token.
    pub span: Span,
    /// A short label under the token. May be empty.
    pub label: String,
    /// Related source locations.
    pub secondary: Vec<Label>,
    /// Suggested fixes, one per line.
    pub help: Vec<String>,
    pub(crate) printed: Vec<PrintedSuggestion>,
}

/// Diagnostics are equal if a user cannot tell them apart.
impl PartialEq for Diagnostic {
    fn eq(&self, other: &Self) -> bool {
        self.severity == other.severity
            && self.code == other.code
            && self.message == other.message
            && self.span == other.span
            && self.label == other.label
            && self.secondary == other.secondary
            && self.help == other.help
    }
}

impl Eq for Diagnostic {}

/// The severity of a diagnostic, which determines whether the file is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The file is rejected.
    Error,
    /// The file is accepted but probably does not do what was intended.
    Warning,
}

/// A labelled secondary span.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Label {
    /// The span to underline.
    pub span: Span,
    /// The label text.
    pub text: String,
}

/// The name and contents of a source file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source<'a> {
    /// The file's path, as printed in diagnostics.
    pub name: &'a str,
    /// The contents, which spans index into.
    pub text: &'a str,
}

/// Whether to colour the rendered output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Colour {
    /// Plain text.
    Never,
    /// Text coloured with ANSI escape codes.
    Always,
}

impl Diagnostic {
    /// An error at `span`.
    pub fn error(code: Code, span: Span, message: impl Into<String>) -> Self {
        Diagnostic {
            severity: Severity::Error,
            code,
            message: message.into(),
            span,
            label: String::new(),
            secondary: Vec::new(),
            help: Vec::new(),
            printed: Vec::new(),
        }
    }

    /// A warning at `span`.
    pub fn warning(code: Code, span: Span, message: impl Into<String>) -> Self {
        Diagnostic { severity: Severity::Warning, ..Self::error(code, span, message) }
    }

    /// Sets the label under the token.
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.label = label.into();
        self
    }

    /// Adds a line of help.
    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help.push(help.into());
        self
    }

    /// Adds a labelled secondary span.
    pub fn secondary(mut self, span: Span, text: impl Into<String>) -> Self {
        self.secondary.push(Label { span, text: text.into() });
        self
    }

    /// Moves the diagnostic from an edited text to the text before the edits. Returns `None` unless
    /// each of its spans is in a line that only gained text, and is not part of the gain.
    pub(crate) fn before_edits(&self, edited: &str, written: &str) -> Option<Self> {
        let mut moved = self.clone();
        let others = moved.secondary.iter_mut().map(|label| &mut label.span);
        for span in others.chain([&mut moved.span]).filter(|_| edited != written) {
            *span = span_before_edits(*span, edited, written)?;
        }
        Some(moved)
    }

    /// Adds a "did you mean" hint and lists the candidates. `known` is their plural noun, such as
    /// `fields` or `nodes`.
    pub fn suggest<'a>(
        mut self,
        word: &str,
        known: &str,
        candidates: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let candidates: Vec<&str> = candidates.into_iter().collect();
        self.add_suggestion(Suggestion::Names(Names {
            unknown: word.to_owned(),
            nearest: suggest(word, candidates.iter().copied()).map(str::to_owned),
            noun: known.to_owned(),
            known: candidates.into_iter().map(str::to_owned).collect(),
        }));
        self
    }
}

fn span_before_edits(span: Span, edited: &str, written: &str) -> Option<Span> {
    let part = edited.get(span.start..span.end).filter(|part| !part.is_empty())?;
    let [(line, start), (own_line, own_start)] = [edited, written].map(|text| {
        let mut lines = text.split_inclusive('\n');
        let start: usize =
            lines.by_ref().take(position(edited, span.start).0 - 1).map(str::len).sum();
        (lines.next().unwrap_or_default(), start)
    });
    let mut letters = line.chars();
    own_line.chars().all(|own| letters.any(|letter| letter == own)).then_some(())?;
    let earlier = edited[start..span.start].matches(part).count();
    let (offset, _) = written[own_start..].match_indices(part).nth(earlier)?;
    let start = own_start + offset;
    (offset < own_line.len()).then_some(Span { start, end: start + part.len() })
}

/// Renders diagnostics for a terminal, separated by blank lines.
pub fn render(diagnostics: &[Diagnostic], source: &Source, colour: Colour) -> String {
    let renderer = match colour {
        Colour::Never => Renderer::plain(),
        Colour::Always => Renderer::styled(),
    };
    let lines = LineIndex::new(source.text);
    let mut rendered = String::new();
    for diagnostic in diagnostics {
        if !rendered.is_empty() {
            rendered.push('\n');
        }
        let (first_line, bytes) = excerpt(diagnostic, &lines);
        let group = group(diagnostic, source, first_line, bytes);
        rendered.push_str(renderer.render(&[group]).trim_end());
        rendered.push('\n');
    }
    rendered
}

/// Returns the first line and the bytes of the part of the source that a diagnostic needs. The
/// renderer reads all that it is given, so whole files would make many diagnostics quadratic.
fn excerpt(diagnostic: &Diagnostic, lines: &LineIndex) -> (usize, Range<usize>) {
    let spans = diagnostic.secondary.iter().map(|label| label.span).chain([diagnostic.span]);
    let (start, end) = spans.fold((usize::MAX, 0), |(start, end), span| {
        (start.min(span.start), end.max(span.end).max(span.start))
    });
    // A span at a line break is drawn on a neighbouring line.
    let first = (lines.line(start) - 1).max(1);
    (first, lines.bytes(first, lines.line(end) + 1))
}

fn group<'a>(
    diagnostic: &'a Diagnostic,
    source: &Source<'a>,
    first_line: usize,
    bytes: Range<usize>,
) -> Group<'a> {
    let range = |span| {
        let Range { start, end } = clamp_span(source.text, span);
        start - bytes.start..end - bytes.start
    };
    let level = match diagnostic.severity {
        Severity::Error => Level::ERROR,
        Severity::Warning => Level::WARNING,
    };
    let label = Some(diagnostic.label.as_str()).filter(|label| !label.is_empty());
    let primary = AnnotationKind::Primary.span(range(diagnostic.span));
    let secondary = diagnostic
        .secondary
        .iter()
        .map(|other| AnnotationKind::Context.span(range(other.span)).label(other.text.as_str()));
    let snippet = Snippet::source(&source.text[bytes.clone()])
        .line_start(first_line)
        .path(source.name)
        .annotation(primary.label(label))
        .annotations(secondary);
    level
        .primary_title(diagnostic.message.as_str())
        .id(diagnostic.code.as_str())
        .element(snippet)
        .elements(diagnostic.help.iter().map(|help| Level::HELP.message(help.as_str())))
}

/// Clamps a span to the text, so that a stale span cannot cause a panic.
fn clamp_span(text: &str, span: Span) -> Range<usize> {
    let start = char_boundary(text, span.start);
    start..char_boundary(text, span.end).max(start)
}

/// Returns the nearest character boundary at or before `offset`.
fn char_boundary(text: &str, offset: usize) -> usize {
    let offset = offset.min(text.len());
    (0..=offset).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(0)
}

/// Returns the 1-based line and character column of a byte offset.
pub fn position(text: &str, offset: usize) -> (usize, usize) {
    let before = &text[..char_boundary(text, offset)];
    let line = before.matches('\n').count() + 1;
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    (line, before[line_start..].chars().count() + 1)
}

/// Returns the candidate closest to a mistyped word, preferring the first on a tie.
///
/// Uses the Damerau-Levenshtein distance, ignoring case, `-` and `_`. At least 60 % of the letters
/// must match. A stricter bound would miss short names, and a wrong suggestion costs little because
/// the full list is printed too.
pub fn suggest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = normalize_name(word);
    let word_length = word.chars().count();
    let near = candidates.into_iter().filter_map(|candidate| {
        let normalized = normalize_name(candidate);
        let candidate_length = normalized.chars().count();
        let length = word_length.max(candidate_length);
        // The difference in length is a lower bound on the edits, which take quadratic time.
        if 5 * word_length.abs_diff(candidate_length) > 2 * length {
            return None;
        }
        let edits = strsim::damerau_levenshtein(&word, &normalized);
        // Edits per letter, in thousandths, so that long names may have more of them.
        (5 * edits <= 2 * length).then(|| (1000 * edits / length.max(1), candidate))
    });
    near.min_by_key(|(edits, _)| *edits).map(|(_, candidate)| candidate)
}

fn normalize_name(word: &str) -> String {
    word.chars().filter(|c| !matches!(c, '-' | '_')).flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "Scenario(\n    faults: [(do: Crash(node: \"coordnator\"))],\n)\n";

    fn span_of(part: &str) -> Span {
        let start = TEXT.find(part).expect("the test input is well formed");
        Span { start, end: start + part.len() }
    }

    /// Returns a diagnostic for a misspelled node name, with a suggested correction.
    fn sample() -> Diagnostic {
        let message = "no node is called `coordnator`";
        Diagnostic::error(Code::UnknownNode, span_of("\"coordnator\""), message)
            .label("not a node")
            .suggest("coordnator", "nodes", ["coordinator", "p1", "p2"])
    }

    #[test]
    fn an_error_is_drawn_on_its_source_line_with_code_and_help() {
        let source = Source { name: "scenarios/2pc.ron", text: TEXT };
        let expected = r#"error[SB0201]: no node is called `coordnator`
 --> scenarios/2pc.ron:2:31
  |
2 |     faults: [(do: Crash(node: "coordnator"))],
  |                               ^^^^^^^^^^^^ not a node
  |
  = help: did you mean `coordinator`? nodes: coordinator, p1, p2
"#;
        assert_eq!(render(&[sample()], &source, Colour::Never), expected);
    }

    #[test]
    fn secondary_spans_have_their_own_label() {
        let source = Source { name: "x.ron", text: TEXT };
        let diagnostic = sample().secondary(span_of("Crash"), "of this crash");
        let rendered = render(&[diagnostic], &source, Colour::Never);
        assert!(rendered.contains("of this crash"), "{rendered}");
    }

    #[test]
    fn diagnostics_are_separated_by_a_blank_line_and_warnings_are_labelled() {
        let source = Source { name: "x.ron", text: TEXT };
        let warning = Diagnostic::warning(Code::NeverFires, span_of("Crash"), "it never fires");
        let rendered = render(&[sample(), warning], &source, Colour::Never);
        assert!(rendered.contains("\n\nwarning[SB0306]: it never fires\n"), "{rendered}");
    }

    #[test]
    fn colour_is_used_only_when_requested() {
        let source = Source { name: "x.ron", text: TEXT };
        assert!(render(&[sample()], &source, Colour::Always).contains('\u{1b}'));
        assert!(!render(&[sample()], &source, Colour::Never).contains('\u{1b}'));
    }

    #[test]
    fn a_span_outside_the_text_or_inside_a_character_is_drawn_without_a_panic() {
        let source = Source { name: "x.ron", text: "é\n" };
        for (start, end) in [(1, 1), (1, 3), (0, 99), (99, 99), (3, 0)] {
            let diagnostic = Diagnostic { span: Span { start, end }, ..sample() };
            assert!(render(&[diagnostic], &source, Colour::Never).contains("SB0201"));
        }
        let nothing = Source { name: "x.ron", text: "" };
        assert!(render(&[sample()], &nothing, Colour::Never).contains("SB0201"));
    }

    #[test]
    fn an_excerpt_is_drawn_like_the_whole_source() {
        let text = "a(\n\n é,\r\nb\nc\nd\ne\nf\ng\nh)\n\n";
        for text in [text, text.trim_end()] {
            let source = Source { name: "x.ron", text };
            let offsets = || 0..=text.len() + 1;
            for (start, end) in offsets().flat_map(|start| offsets().map(move |end| (start, end))) {
                let alone = Diagnostic { span: Span { start, end }, ..sample() };
                let paired = Diagnostic { span: Span { start, end: start + 1 }, ..sample() };
                for diagnostic in [alone, paired.secondary(Span { start: end, end }, "here")] {
                    let whole = group(&diagnostic, &source, 1, 0..text.len());
                    let whole = Renderer::plain().render(&[whole]);
                    let rendered = render(&[diagnostic], &source, Colour::Never);
                    assert_eq!(rendered.trim_end(), whole.trim_end(), "{start}..{end}");
                }
            }
        }
    }

    #[test]
    fn an_excerpt_does_not_grow_with_the_source() {
        let text = "line\n".repeat(1000);
        let diagnostic = Diagnostic { span: Span { start: 2500, end: 2504 }, ..sample() };
        assert_eq!(excerpt(&diagnostic, &LineIndex::new(&text)), (500, 2495..2510));
    }

    #[test]
    fn the_line_index_finds_the_same_positions() {
        let text = "aé\n\nüb\n";
        for offset in 0..=text.len() + 1 {
            assert_eq!(LineIndex::new(text).position(offset), position(text, offset), "{offset}");
        }
    }

    #[test]
    fn positions_count_lines_and_characters_from_one() {
        let text = "aé\nüb";
        assert_eq!(position(text, 0), (1, 1));
        assert_eq!(position(text, 3), (1, 3));
        assert_eq!(position(text, 4), (2, 1));
        assert_eq!(position(text, 6), (2, 2));
        assert_eq!(position(text, 99), (2, 3));
    }

    #[test]
    fn only_similar_names_are_suggested() {
        let names = ["latency", "loss", "duplicate"];
        assert_eq!(suggest("los", names), Some("loss"));
        assert_eq!(suggest("Latncy", names), Some("latency"));
        assert_eq!(suggest("zebra", names), None);
        assert_eq!(suggest("no-blocking", ["no_blocking"]), Some("no_blocking"));
        assert_eq!(suggest("crahs", ["Cut", "Crash"]), Some("Crash"));
        assert_eq!(suggest("p4", ["p1", "p2"]), None);
        assert_eq!(suggest("abc", ["abd", "abe"]), Some("abd"));
    }
}
