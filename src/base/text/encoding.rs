//! Character decoding and whitespace normalization for input files.
//!
//! ```text
//!   bytes ──▶ UTF-8 │ UTF-16 ──▶ strip byte-order mark ──▶ \n line endings ──▶ text
//!                                             └ normalize_spaces, between tokens ──▶ RON, JSON
//! ```
//!
//! Editors, Windows shells, word processors and chat programs encode text differently. Every input
//! file passes through here, so parsers need not handle the differences. A byte-order mark is
//! honoured. Invalid bytes are reported with their position, because guessing a code page could
//! silently change names.
//!
//! Limits: UTF-16 without a byte-order mark, UTF-32 and legacy code pages are not supported.

use encoding_rs::{DecoderResult, Encoding, UTF_8};
use std::borrow::Cow;

/// The error for a file that is not valid UTF-8 or UTF-16.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "line {line}, column {column}: this is not {encoding}: the file was saved in another encoding, \
     such as Latin-1 or Windows-1252, or is no text; save it as UTF-8"
)]
pub struct EncodingError {
    line: usize,
    column: usize,
    encoding: &'static str,
}

/// Decodes a file as UTF-8, or as UTF-16 after a byte-order mark, and normalizes its line endings.
///
/// # Errors
/// Returns the position of the first invalid sequence.
pub fn decode_bytes(bytes: Vec<u8>) -> Result<String, EncodingError> {
    let encoding = Encoding::for_bom(&bytes).map_or(UTF_8, |(encoding, _)| encoding);
    let mut decoder = encoding.new_decoder_with_bom_removal();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(capacity.expect("the file fits in memory"));
    let (result, _) = decoder.decode_to_string_without_replacement(&bytes, &mut text, true);
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n");
    }
    if result != DecoderResult::InputEmpty {
        let (line, column) = super::diagnostic::position(&text, text.len());
        return Err(EncodingError { line, column, encoding: encoding.name() });
    }
    Ok(text)
}

/// Replaces non-breaking and wide spaces in RON or JSON with ASCII spaces, and removes zero-width
/// characters. Strings and comments are left unchanged.
pub fn normalize_spaces(text: &str) -> Cow<'_, str> {
    if text.is_ascii() || !text.contains(|c| is_unicode_space(c) || is_invisible(c)) {
        return Cow::Borrowed(text);
    }
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let verbatim = literal_or_comment_len(rest, &plain);
        if verbatim > 0 {
            plain += &rest[..verbatim];
            rest = &rest[verbatim..];
            continue;
        }
        match first {
            first if is_unicode_space(first) => plain.push(' '),
            first if is_invisible(first) => {}
            first => plain.push(first),
        }
        rest = &rest[first.len_utf8()..];
    }
    Cow::Owned(plain)
}

fn is_unicode_space(c: char) -> bool {
    matches!(c, '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}' | '\u{3000}')
}

fn is_invisible(c: char) -> bool {
    matches!(c, '\u{200b}'..='\u{200d}' | '\u{2060}' | '\u{feff}' | '\u{ad}')
}

/// Returns the byte length of the string literal or comment at the start of `rest`, or 0.
fn literal_or_comment_len(rest: &str, before: &str) -> usize {
    let until = |from: usize, end: &str| {
        rest[from..].find(end).map_or(rest.len(), |offset| from + offset + end.len())
    };
    match rest.as_bytes() {
        [b'"', ..] => {
            let hashes = before.len() - before.trim_end_matches('#').len();
            if before[..before.len() - hashes].ends_with('r') {
                return until(1, &format!("\"{}", "#".repeat(hashes)));
            }
            let mut escaped = false;
            let end = rest[1..].find(|c| {
                let ends = c == '"' && !escaped;
                escaped = c == '\\' && !escaped;
                ends
            });
            end.map_or(rest.len(), |end| end + 2)
        }
        [b'\'', b'"', b'\'', ..] => 3,
        [b'\'', b'\\', b'"', b'\'', ..] => 4,
        [b'/', b'/', ..] => until(2, "\n"),
        [b'/', b'*', ..] => until(2, "*/"),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const TEXT: &str = "Scenario(\n    title: \"für 中 🦀\", // ✓\n)\n";

    #[test]
    fn all_encodings_decode_to_the_same_text() {
        let wide =
            |unit: fn(u16) -> [u8; 2]| TEXT.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        let forms: [Vec<u8>; 6] = [
            TEXT.into(),
            format!("\u{feff}{TEXT}").into(),
            TEXT.replace('\n', "\r\n").into(),
            TEXT.replace('\n', "\r").into(),
            [&[0xFF, 0xFE][..], &wide(u16::to_le_bytes)].concat(),
            [&[0xFE, 0xFF][..], &wide(u16::to_be_bytes)].concat(),
        ];
        for (index, form) in forms.into_iter().enumerate() {
            assert_eq!(decode_bytes(form).as_deref(), Ok(TEXT), "form {index}");
        }
    }

    #[test]
    fn invalid_bytes_are_reported_with_their_position() {
        let message = |bytes: &[u8]| {
            decode_bytes(bytes.to_vec()).expect_err("the bytes are rejected").to_string()
        };
        assert!(message(b"a\nf\xFCr").starts_with("line 2, column 2: this is not UTF-8"));
        assert!(message(b"\xEF\xBF\xBD\nf\xFCr").starts_with("line 2, column 2:"));
        assert!(message(b"\xFF\xFEa\0\n\0b").starts_with("line 2, column 1: this is not UTF-16"));
        assert!(
            message(b"\xFF\xFEa\0\x00\xD8b\0").starts_with("line 1, column 2: this is not UTF-16")
        );
    }

    #[test]
    fn only_spaces_between_tokens_are_normalized() {
        let text = "(\u{a0}a:\u{3000}\"x\u{a0}\\\"\u{a0}\", b\u{200b}: r#\"\"\u{a0}\"#, '\"',\u{a0}1) // \u{a0}";
        let plain = "( a: \"x\u{a0}\\\"\u{a0}\", b: r#\"\"\u{a0}\"#, '\"', 1) // \u{a0}";
        assert_eq!(normalize_spaces(text), plain);
        assert!(matches!(normalize_spaces("für \"\u{2019}\""), Cow::Borrowed(_)));
    }

    proptest! {
        #![proptest_config(crate::base::property_tests::seeded(256))]
        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes: Vec<u8>, text: String, odd in "[\"'#r/*\\\\ \u{a0}\u{200b}\na]{0,40}") {
            _ = decode_bytes(bytes);
            for text in [text, odd] {
                prop_assert!(normalize_spaces(&text).len() <= text.len());
            }
        }
    }
}
