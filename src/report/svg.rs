//! A minimal writer for self-contained SVG documents.
//!
//! ```text
//!   SvgWriter::open(size, title, …) ── line · rect · path · text · group ──▶ close() ──▶ String
//! ```
//!
//! All text is escaped, coordinates have at most one decimal, and elements appear in call order, so
//! the output is deterministic. No SVG crate is used, because the writer is small and needs exact
//! control of escaping and number formatting.

use super::text::sanitize;
use crate::base::{
    ids::EventId,
    text::xml::{XmlPlace, escape_xml},
};
use std::fmt::Write as _;

/// An SVG document under construction.
pub(super) struct SvgWriter {
    out: String,
    open: Vec<&'static str>,
}

/// A point in pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Point {
    pub(super) x: f64,
    pub(super) y: f64,
}

impl SvgWriter {
    /// Starts a document with the given size, root class, title and description.
    pub(super) fn open(size: Point, class: &str, title: &str, description: &str) -> Self {
        let width = format_coordinate(size.x);
        let height = format_coordinate(size.y);
        let mut svg = Self { out: String::new(), open: vec!["svg"] };
        _ = writeln!(
            svg.out,
            "<svg xmlns=\"http://www.w3.org/2000/svg\" role=\"img\" class=\"{}\" width=\"{width}\" \
             height=\"{height}\" viewBox=\"0 0 {width} {height}\">\n<title>{}</title>\n\
             <desc>{}</desc>",
            escape(class),
            escape(title),
            escape(description),
        );
        svg
    }

    /// Starts a part of a document whose size is not known yet.
    pub(super) fn fragment() -> Self {
        Self { out: String::new(), open: Vec::new() }
    }

    pub(super) fn embed(&mut self, fragment: &Self) {
        assert!(fragment.open.is_empty(), "every group was ended");
        self.out.push_str(&fragment.out);
    }

    /// Appends trusted markup and then a fragment, both moved down by `offset`.
    pub(super) fn embed_shifted(&mut self, offset: f64, markup: &str, fragment: &Self) {
        _ = write!(
            self.out,
            "<g transform=\"translate(0 {})\">{markup}",
            format_coordinate(offset)
        );
        self.embed(fragment);
        self.out.push_str("</g>\n");
    }

    /// Returns whether a word occurs anywhere in the markup.
    pub(super) fn mentions(&self, word: &str) -> bool {
        self.out.contains(word)
    }

    /// Appends a trusted style sheet without escaping it.
    pub(super) fn style(&mut self, sheet: &str) {
        debug_assert!(!sheet.contains(['<', '&']), "a style sheet needs no escaping");
        _ = writeln!(self.out, "<style>{sheet}</style>");
    }

    /// Appends trusted markup without escaping it.
    pub(super) fn raw(&mut self, markup: &'static str) {
        _ = writeln!(self.out, "{markup}");
    }

    /// Opens a group with `title` as its tooltip.
    pub(super) fn group(&mut self, class: &str, title: &str) {
        self.event_group(class, title, None);
    }

    /// Opens a group that selects `event` when it is clicked in a report.
    pub(super) fn event_group(&mut self, class: &str, title: &str, event: Option<EventId>) {
        let event = event.map_or_else(String::new, |event| format!(" data-event=\"{}\"", event.0));
        _ = write!(self.out, "<g class=\"{}\"{event}>", escape(class));
        if !title.is_empty() {
            _ = write!(self.out, "<title>{}</title>", escape(title));
        }
        self.open.push("g");
    }

    /// Closes the innermost group.
    pub(super) fn end_group(&mut self) {
        let element = self.open.pop().expect("a group is open");
        _ = writeln!(self.out, "</{element}>");
    }

    pub(super) fn line(&mut self, class: &str, from: Point, to: Point) {
        let [x1, y1, x2, y2] = [from.x, from.y, to.x, to.y].map(format_coordinate);
        let class = escape(class);
        _ = write!(
            self.out,
            "<line class=\"{class}\" x1=\"{x1}\" y1=\"{y1}\" x2=\"{x2}\" y2=\"{y2}\"/>"
        );
    }

    pub(super) fn rect(&mut self, class: &str, corner: Point, size: Point, radius: f64) {
        let [x, y, width, height] =
            [corner.x, corner.y, size.x.max(0.0), size.y.max(0.0)].map(format_coordinate);
        let class = escape(class);
        let radius = format_coordinate(radius);
        _ = write!(
            self.out,
            "<rect class=\"{class}\" x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\" \
             rx=\"{radius}\"/>"
        );
    }

    /// Fills a rectangle with the space-time diagram's hatch pattern.
    pub(super) fn hatched(&mut self, corner: Point, size: Point) {
        let [x, y, width, height] = [corner.x, corner.y, size.x, size.y].map(format_coordinate);
        _ = write!(
            self.out,
            "<rect fill=\"url(#space-time-hatch)\" x=\"{x}\" y=\"{y}\" width=\"{width}\" \
             height=\"{height}\"/>"
        );
    }

    pub(super) fn circle(&mut self, class: &str, centre: Point, radius: f64) {
        let [x, y, radius] = [centre.x, centre.y, radius].map(format_coordinate);
        let class = escape(class);
        _ = write!(self.out, "<circle class=\"{class}\" cx=\"{x}\" cy=\"{y}\" r=\"{radius}\"/>");
    }

    /// Draws an open or closed polyline through `points`.
    pub(super) fn path(&mut self, class: &str, points: &[Point], kind: PathKind) {
        let mut data = String::new();
        for (nth, point) in points.iter().enumerate() {
            let step = if nth == 0 { 'M' } else { 'L' };
            _ = write!(data, "{step}{} {}", format_coordinate(point.x), format_coordinate(point.y));
        }
        if kind == PathKind::Closed {
            data.push('Z');
        }
        _ = write!(self.out, "<path class=\"{}\" d=\"{data}\"/>", escape(class));
    }

    pub(super) fn text(&mut self, class: &str, at: Point, text: &str) {
        let [x, y] = [at.x, at.y].map(format_coordinate);
        let class = escape(class);
        let text = escape(&with_quotation_marks(text));
        _ = write!(self.out, "<text class=\"{class}\" x=\"{x}\" y=\"{y}\">{text}</text>");
    }

    /// Draws lines of text, the first with its baseline at `at`.
    pub(super) fn lines(&mut self, class: &str, at: Point, line_height: f64, lines: &[String]) {
        for (nth, line) in lines.iter().enumerate() {
            self.text(class, point(at.x, at.y + line_height * nth as f64), line);
        }
    }

    /// Draws a text that reads upwards.
    pub(super) fn vertical_text(&mut self, class: &str, at: Point, text: &str) {
        self.out.push_str("<g transform=\"rotate(-90)\">");
        self.text(class, point(-at.y, at.x), text);
        self.out.push_str("</g>");
    }

    /// Starts a new line of markup.
    pub(super) fn break_line(&mut self) {
        self.out.push('\n');
    }

    /// Finishes the document and returns its markup.
    pub(super) fn close(mut self) -> String {
        assert!(self.open == ["svg"], "every group was ended");
        self.out.push_str("</svg>\n");
        self.out
    }
}

/// Whether a path returns to its first point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathKind {
    Open,
    Closed,
}

/// Creates a point from pixel coordinates.
pub(super) const fn point(x: f64, y: f64) -> Point {
    Point { x, y }
}

/// Replaces control characters and escapes the five XML special characters.
pub(super) fn escape(text: &str) -> String {
    escape_xml(&sanitize(text), XmlPlace::Anywhere)
}

/// Escapes a sentence for HTML, and sets what it has between backticks as code.
pub(super) fn prose(text: &str) -> String {
    let text = escape(text);
    if text.matches('`').count() % 2 == 1 {
        return text;
    }
    let parts = text.split('`').zip([false, true].into_iter().cycle());
    parts
        .map(
            |(part, is_code)| {
                if is_code { format!("<code>{part}</code>") } else { part.to_owned() }
            },
        )
        .collect()
}

/// Replaces the backticks at the ends of words, so that it also works on one line of a sentence.
fn with_quotation_marks(text: &str) -> String {
    let is_boundary =
        |symbol: Option<char>| symbol.is_none_or(|symbol| " (),.:;…".contains(symbol));
    let replace = |(index, symbol): (usize, char)| match symbol {
        '`' if text[..index].chars().next_back().is_none_or(|before| " (".contains(before)) => '“',
        '`' if is_boundary(text[index + 1..].chars().next()) => '”',
        _ => symbol,
    };
    text.char_indices().map(replace).collect()
}

/// Formats a coordinate with at most one decimal.
fn format_coordinate(value: f64) -> String {
    let text = format!("{value:.1}");
    let text = text.strip_suffix(".0").unwrap_or(&text);
    if text == "-0" { "0".to_owned() } else { text.to_owned() }
}

/// Asserts that an SVG is well-formed, has a title and description, and has no active content.
#[cfg(test)]
pub(super) fn assert_valid_svg(svg: &str) {
    let document = roxmltree::Document::parse(svg).unwrap_or_else(|error| panic!("{error}\n{svg}"));
    let root = document.root_element();
    assert_eq!((root.tag_name().name(), root.attribute("role")), ("svg", Some("img")));
    let has = |name| root.children().any(|child| child.has_tag_name(name));
    let namespace = "http://www.w3.org/2000/svg";
    assert!(
        has((namespace, "title")) && has((namespace, "desc")),
        "the SVG has a title and a description"
    );
    for node in document.descendants().filter(roxmltree::Node::is_element) {
        let name = node.tag_name().name();
        assert!(!["script", "a", "image", "use", "foreignObject"].contains(&name), "{name}");
        for attribute in node.attributes() {
            assert!(!attribute.name().starts_with("on"), "{}", attribute.name());
            assert!(!attribute.value().contains("NaN") && !attribute.value().contains("inf"));
        }
    }
    assert!(!svg.replace(namespace, "").contains("://"), "it has no external references");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_become_markup() {
        assert_eq!(escape("<b a='1'>&\"\u{0}"), "&lt;b a=&#39;1&#39;&gt;&amp;&quot;·");
        let mut svg = SvgWriter::open(point(1.0, 2.0), "<", "\"><script>", "]]>");
        svg.group("\"", "</title>");
        svg.text("t", point(0.25, -0.04), "<&>");
        svg.end_group();
        assert_valid_svg(&svg.close());
    }

    #[test]
    fn backticks_become_code_or_quotation_marks() {
        assert_eq!(
            prose("got `<b>`, not `f()`"),
            "got <code>&lt;b&gt;</code>, not <code>f()</code>"
        );
        assert_eq!(prose("a`b"), "a`b");
        assert_eq!(with_quotation_marks("got `f()`, (`x`) a`b"), "got “f()”, (“x”) a`b");
    }

    #[test]
    fn coordinates_have_at_most_one_decimal() {
        assert_eq!([0.04, -0.04, 1.25, 10.0].map(format_coordinate), ["0", "0", "1.2", "10"]);
    }
}
