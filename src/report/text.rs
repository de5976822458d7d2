//! Helpers for measuring, truncating and wrapping text, and for formatting numbers.
//!
//! ```text
//!   untrusted name ──sanitize──▶ one line, no control codes ──clip──▶ at most `width` columns
//! ```

pub(super) use crate::base::text::{plural::plural, sanitize::sanitize};
use crate::{base::text::wrap::fill_lines, report::prelude::*};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Returns the display width of `text` in terminal columns.
pub(crate) fn display_width(text: &str) -> usize {
    text.width()
}

/// Truncates `text` to `width` columns, ending in `…` if it was shortened.
pub(super) fn clip(text: &str, width: usize) -> String {
    if display_width(text) <= width {
        return text.to_owned();
    }
    let mut room = width.saturating_sub(1);
    let mut clipped = String::new();
    for symbol in text.chars() {
        let char_width = symbol.width().unwrap_or(0);
        if char_width > room {
            break;
        }
        room -= char_width;
        clipped.push(symbol);
    }
    // A sequence, such as a digit with an emoji selector, can be wider than the sum of its characters.
    while !clipped.is_empty() && display_width(&clipped) >= width {
        clipped.pop();
    }
    if width > 0 {
        clipped.push('…');
    }
    clipped
}

/// Keeps the fields of a value that start within `width` columns, and closes its brackets:
/// `Ship(term 1, [a, b, …])`. A wider field is truncated.
pub(super) fn leading_fields(value: &str, width: usize) -> String {
    let mut kept = String::new();
    for field in value.split(", ") {
        if !kept.is_empty() {
            kept += ", ";
        }
        if width < display_width(&kept) {
            return format!("{kept}…{}", closing_brackets(&kept));
        }
        kept += &clip(field, width);
    }
    kept
}

/// Returns the brackets that close those which `text` leaves open.
fn closing_brackets(text: &str) -> String {
    let mut closing = Vec::new();
    for symbol in text.chars() {
        match symbol {
            '(' => closing.push(')'),
            '[' => closing.push(']'),
            '{' => closing.push('}'),
            _ => _ = closing.pop_if(|innermost| *innermost == symbol),
        }
    }
    closing.into_iter().rev().collect()
}

/// Pads or truncates `text` to exactly `width` columns.
pub(crate) fn pad(text: &str, width: usize) -> String {
    let clipped = clip(text, width);
    let rest = width.saturating_sub(display_width(&clipped));
    clipped + &" ".repeat(rest)
}

/// Wraps `text` at spaces into lines of at most `width` columns, truncating longer words.
pub(super) fn wrap_clipped(text: &str, width: usize) -> Vec<String> {
    fill_lines(text.split(' ').map(|word| clip(word, width)), width)
}

/// Formats a duration with two or three significant digits: `4.8s`, `120ms`.
pub(super) fn format_duration(span: Duration) -> String {
    let nanos = span.as_nanos();
    let (unit, size) = match nanos {
        1_000_000_000.. => ("s", 1_000_000_000),
        1_000_000.. => ("ms", 1_000_000),
        1_000.. => ("us", 1_000),
        _ => return format!("{nanos}ns"),
    };
    match nanos / size {
        0..10 => format!("{}.{}{unit}", nanos / size, nanos % size * 10 / size),
        units => format!("{units}{unit}"),
    }
}

/// Formats a time in seconds with 3, 6 or 9 decimals, as needed to distinguish it from `neighbour`.
pub(super) fn format_instant(at: Time, neighbour: Option<Time>) -> String {
    let differs = |decimals: usize| {
        neighbour.is_none_or(|other| {
            other == at
                || other.as_seconds_text(decimals).to_string()
                    != at.as_seconds_text(decimals).to_string()
        })
    };
    let decimals = [3, 6].into_iter().find(|decimals| differs(*decimals)).unwrap_or(9);
    at.as_seconds_text(decimals).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn durations_have_about_two_significant_digits() {
        let table =
            [(7, "7ns"), (4_850_000_000, "4.8s"), (62_000_000_000, "62s"), (1_500, "1.5us")];
        for (nanos, expected) in table {
            assert_eq!(format_duration(Duration::from_nanos(nanos)), expected);
        }
    }

    #[test]
    fn an_instant_gains_decimals_only_to_differ_from_its_neighbour() {
        let at = Time::from_nanos(55_123_456);
        assert_eq!(format_instant(at, None), "0.055s");
        assert_eq!(format_instant(at, Some(at)), "0.055s");
        assert_eq!(format_instant(at, Some(Time::from_nanos(55_000_000))), "0.055123s");
        assert_eq!(format_instant(at, Some(Time::from_nanos(55_123_455))), "0.055123456s");
    }

    #[test]
    fn clipping_counts_an_emoji_sequence_with_its_whole_width() {
        assert_eq!(clip("0\u{fe0f}ab", 2), "0…");
        assert_eq!(clip("0\u{fe0f}ab", 3), "0\u{fe0f}…");
    }

    #[test]
    fn a_long_value_ends_after_a_whole_field_and_closes_its_brackets() {
        let value = "Ship(term 1, [(key 1, value 2), (key 3, value 4)], committed 7)";
        assert_eq!(leading_fields(value, 16), "Ship(term 1, [(key 1, …)])");
        assert_eq!(leading_fields(value, 24), "Ship(term 1, [(key 1, value 2), …])");
        assert_eq!(leading_fields(value, 56), value);
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn clipped_and_padded_texts_fit_their_width(text: String, width in 0_usize..40) {
            let text = sanitize(&text);
            prop_assert!(display_width(&clip(&text, width)) <= width);
            prop_assert_eq!(display_width(&pad(&text, width)), width);
        }

        #[test]
        fn wrapped_lines_fit(text: String, width in 1_usize..40) {
            for line in wrap_clipped(&sanitize(&text), width) {
                prop_assert!(display_width(&line) <= width);
            }
        }
    }
}
