//! Finds the lines of byte offsets in a text.
//!
//! `diagnostic::position` reads the text up to its offset, which is quadratic for many offsets.

use std::ops::Range;

pub(crate) struct LineIndex<'t> {
    text: &'t str,
    /// The offset of each line. The first is 0.
    starts: Vec<usize>,
}

impl<'t> LineIndex<'t> {
    pub(crate) fn new(text: &'t str) -> Self {
        let breaks = text.match_indices('\n').map(|(at, _)| at + 1);
        Self { text, starts: std::iter::once(0).chain(breaks).collect() }
    }

    /// Returns the 1-based line of a byte offset. An offset beyond the text is on its last line.
    pub(crate) fn line(&self, offset: usize) -> usize {
        self.starts.partition_point(|start| *start <= offset)
    }

    /// Returns the 1-based line and character column of a byte offset.
    pub(crate) fn position(&self, offset: usize) -> (usize, usize) {
        let line = self.line(offset);
        let start = self.starts[line - 1];
        (line, super::diagnostic::position(&self.text[start..], offset - start).1)
    }

    /// Returns the bytes of the 1-based lines `first` to `last`, with their line breaks.
    pub(crate) fn bytes(&self, first: usize, last: usize) -> Range<usize> {
        self.starts[first - 1]..self.starts.get(last).copied().unwrap_or(self.text.len())
    }
}
