//! Breaks text into lines at spaces.
//!
//! Widths are in terminal columns. A word is never split, so a long one exceeds the width.

use super::sanitize::sanitize;
use unicode_width::UnicodeWidthStr as _;

/// The width of a paragraph, with its indentation.
const PARAGRAPH_WIDTH: usize = 92;

/// The width of a command's screen, and that of its labels.
const SCREEN_WIDTH: usize = 100;
pub(crate) const LABEL_WIDTH: usize = 10;

/// Joins words with spaces into lines of at most `width` columns. Returns at least one line.
pub(crate) fn fill_lines(
    words: impl Iterator<Item = impl AsRef<str>>,
    width: usize,
) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in words {
        let word = word.as_ref();
        let line = lines.last_mut().expect("there is always a line");
        if line.is_empty() {
            line.push_str(word);
        } else if line.width() + 1 + word.width() <= width {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(word.to_owned());
        }
    }
    lines
}

/// Wraps a line at `width` columns. Keeps its indentation, and the runs of spaces within a line.
pub(crate) fn wrap(text: &str, width: usize) -> Vec<String> {
    let unindented = text.trim_start_matches(' ');
    let mut words = unindented.split(' ');
    let first_end = text.len() - unindented.len() + words.next().map_or(0, str::len);
    fill_lines(std::iter::once(&text[..first_end]).chain(words), width)
}

/// Like [`paragraph_within`], at the width of the manual's pages.
pub(crate) fn paragraph(text: &str, indentation: &str) -> String {
    paragraph_within(text, indentation, PARAGRAPH_WIDTH)
}

/// Formats a paragraph of a command's screen, with its label in the margin.
pub(crate) fn labelled(label: &str, text: &str) -> String {
    let lines = paragraph_within(&sanitize(text), &" ".repeat(LABEL_WIDTH), SCREEN_WIDTH);
    format!("{label:LABEL_WIDTH$}{}\n", lines.trim_start())
}

/// Reflows a text into lines of `width` columns, each of which starts with `indentation`.
pub(crate) fn paragraph_within(text: &str, indentation: &str, width: usize) -> String {
    let lines = fill_lines(text.split_whitespace(), width.saturating_sub(indentation.width()));
    indentation.to_owned() + &lines.join(&format!("\n{indentation}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_line_keeps_its_spaces_and_its_long_words() {
        assert_eq!(wrap("  a  b c", 6), ["  a  b", "c"]);
        assert_eq!(wrap("a lengthy b", 3), ["a", "lengthy", "b"]);
        assert_eq!(wrap("", 3), [""]);
    }

    #[test]
    fn the_indentation_of_a_paragraph_counts_towards_its_width() {
        assert_eq!(paragraph_within("a\n b  c", "// ", 6), "// a b\n// c");
        assert_eq!(paragraph_within("", "  ", 6), "  ");
    }
}
