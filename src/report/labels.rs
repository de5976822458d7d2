//! Measures labels, and places them so that none overlaps another or leaves its picture.
//!
//! ```text
//!   text ──text_width, fit_lines──▶ Area ──Space::claim(candidates)──▶ the first that is free, or None
//! ```
//!
//! No font is available when a picture is written, so widths are those of DejaVu Sans, which is wider
//! than the other fonts of the style sheet. Placement is greedy, in the order of importance. With a
//! global optimization, a small change to a run could move every label.

use super::text::sanitize;
use unicode_width::UnicodeWidthChar;

/// The advance of each printable ASCII character, in hundredths of the font size.
const ADVANCES: [u8; 95] = [
    32, 41, 46, 84, 64, 96, 78, 28, 40, 40, 50, 84, 32, 37, 32, 34, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 34, 34, 84, 84, 84, 54, 100, 69, 69, 70, 78, 64, 58, 78, 76, 30, 30, 66, 56, 87, 75,
    79, 61, 79, 70, 64, 62, 74, 69, 99, 69, 62, 69, 40, 34, 40, 84, 50, 52, 62, 64, 55, 64, 62, 36,
    64, 64, 28, 28, 58, 28, 98, 64, 62, 64, 64, 42, 53, 40, 64, 60, 82, 60, 60, 53, 64, 34, 64, 84,
];
/// Browsers may round each advance to a whole pixel.
const ROUNDING: f64 = 1.03;

/// Returns an upper estimate of a text's width in pixels.
pub(super) fn text_width(text: &str, font_size: f64) -> f64 {
    let advance = |symbol: char| match ADVANCES.get((symbol as usize).wrapping_sub(32)) {
        Some(advance) => f64::from(*advance) / 100.0,
        None => [0.0, 1.0, 1.3][symbol.width().unwrap_or(1).min(2)],
    };
    text.chars().map(advance).sum::<f64>() * font_size * ROUNDING
}

/// Returns the length in bytes of the longest prefix that fits into `room` pixels.
fn prefix_length(text: &str, font_size: f64, mut room: f64) -> usize {
    let overflow = text.char_indices().find(|(_, symbol)| {
        room -= text_width(symbol.encode_utf8(&mut [0; 4]), font_size);
        room < -1e-6
    });
    overflow.map_or(text.len(), |(index, _)| index)
}

/// Shortens a text to `room` pixels, ending in `…` if it was longer.
pub(super) fn shorten(text: &str, font_size: f64, room: f64) -> String {
    let text = sanitize(text);
    if prefix_length(&text, font_size, room) == text.len() {
        return text;
    }
    format!("{}…", &text[..prefix_length(&text, font_size, room - text_width("…", font_size))])
}

/// Wraps a text into at most `lines_max` lines of `room` pixels, and shortens the last one. A word is
/// split only if it is longer than a line.
pub(super) fn fit_lines(text: &str, font_size: f64, room: f64, lines_max: usize) -> Vec<String> {
    let text = sanitize(text);
    let mut rest = text.trim();
    let mut lines = Vec::new();
    while lines.len() + 1 < lines_max {
        let length = prefix_length(rest, font_size, room);
        if length == rest.len() || length == 0 {
            break;
        }
        let is_at_space = rest[length..].starts_with(' ');
        let end = rest[..length].rfind(' ').filter(|_| !is_at_space).unwrap_or(length);
        lines.push(rest[..end].to_owned());
        rest = rest[end..].trim_start();
    }
    lines.push(shorten(rest, font_size, room));
    lines
}

/// Returns the width of the longest line.
pub(super) fn block_width(lines: &[String], font_size: f64) -> f64 {
    lines.iter().map(|line| text_width(line, font_size)).fold(0.0, f64::max)
}

/// A rectangle in pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Area {
    pub(super) left: f64,
    pub(super) top: f64,
    pub(super) width: f64,
    pub(super) height: f64,
}

impl Area {
    pub(super) const fn new(left: f64, top: f64, width: f64, height: f64) -> Self {
        Self { left, top, width, height }
    }

    pub(super) fn right(self) -> f64 {
        self.left + self.width
    }

    pub(super) fn bottom(self) -> f64 {
        self.top + self.height
    }

    fn overlaps(self, other: Self) -> bool {
        self.left < other.right()
            && other.left < self.right()
            && self.top < other.bottom()
            && other.top < self.bottom()
    }
}

/// The room for labels between two pixel columns.
pub(super) struct Space {
    left: f64,
    right: f64,
    taken: Vec<Area>,
}

impl Space {
    pub(super) const fn between(left: f64, right: f64) -> Self {
        Self { left, right, taken: Vec::new() }
    }

    /// Keeps later labels off an area.
    pub(super) fn reserve(&mut self, area: Area) {
        self.taken.push(area);
    }

    /// Moves an area sideways until it is within the space.
    pub(super) fn moved_inside(&self, area: Area) -> Area {
        Area { left: area.left.min(self.right - area.width).max(self.left), ..area }
    }

    pub(super) fn is_free(&self, area: Area) -> bool {
        self.left <= area.left
            && area.right() <= self.right + 1e-6
            && !self.taken.iter().any(|taken| taken.overlaps(area))
    }

    /// Reserves and returns the first candidate that is free and within the space.
    pub(super) fn claim(&mut self, candidates: &[Area]) -> Option<Area> {
        let area = *candidates.iter().find(|area| self.is_free(**area))?;
        self.reserve(area);
        Some(area)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_label_takes_its_first_candidate_that_is_free_and_inside() {
        let mut space = Space::between(0.0, 100.0);
        let at = |left| Area::new(left, 0.0, 40.0, 10.0);
        assert_eq!(space.claim(&[at(-1.0), at(61.0), at(10.0)]), Some(at(10.0)));
        assert_eq!(space.claim(&[at(49.0), space.moved_inside(at(90.0))]), Some(at(60.0)));
        assert_eq!(space.claim(&[at(30.0)]), None);
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(64))]
        #[test]
        fn wrapped_lines_fit_and_keep_every_letter(text in "[a-zW→ ]{0,80}", room in 30.0..300.0) {
            let lines = fit_lines(&text, 12.0, room, usize::MAX);
            prop_assert!(block_width(&lines, 12.0) <= room + 1e-3);
            prop_assert_eq!(lines.concat().replace(' ', ""), text.replace(' ', ""));
            let lines = fit_lines(&text, 12.0, room, 2);
            prop_assert!(lines.len() <= 2 && block_width(&lines, 12.0) <= room + 1e-3);
        }
    }
}
