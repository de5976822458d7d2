//! Names the characters that word processors and web pages put into copied SQL.
//!
//! ```text
//!   status<U+00A0>FROM ──▶ a no-break space        ‘new’ ──▶ a curly quote
//! ```
//!
//! PostgreSQL reads them as part of a name, so its error would be about a column that looks right.
//! SQL that is valid with such a name gets a warning.

use super::range_of;
use crate::sql::Problem;
use sqlparser::tokenizer::Span;

/// Returns what a character is, and the fix.
const fn describe(letter: char) -> Option<(&'static str, &'static str)> {
    Some(match letter {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", "write an ordinary space"),
        '\u{2000}'..='\u{200a}' | '\u{2028}' | '\u{2029}' | '\u{205f}' | '\u{3000}' => {
            ("a typographic space", "write an ordinary space")
        }
        '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2060}' | '\u{feff}' => {
            ("an invisible character", "delete it")
        }
        '‘'..='‛' | '´' | '′' => ("a curly quote", "write a straight quote: '"),
        '“'..='‟' | '«' | '»' | '″' => {
            ("a curly quote", "write straight quotes: ' around text, and \" around a name")
        }
        '\u{2010}'..='\u{2015}' | '−' => {
            ("a typographic dash", "write -, or -- before a comment")
        }
        '≠' | '≤' | '≥' | '×' | '÷' => {
            ("a mathematical symbol", "write <>, <=, >=, * or /")
        }
        '\u{ff01}'..='\u{ff0f}' | '\u{ff1a}'..='\u{ff20}' => {
            ("full-width punctuation", "write its ASCII form")
        }
        _ => return None,
    })
}

fn problem(start: usize, letter: char) -> Option<Problem> {
    let (what, help) = describe(letter)?;
    let message = format!("the SQL has {what} (U+{:04X}) here", u32::from(letter));
    Some(Problem::new(start..start + letter.len_utf8(), message, help))
}

/// Finds such a character in the text of a token outside quotes.
pub(super) fn find(token: &str, span: Span) -> Option<Problem> {
    let mut letters = token
        .char_indices()
        .filter(|(offset, letter)| !letter.is_ascii() && !belongs_to_name(token, *offset));
    letters.find_map(|(offset, letter)| problem(range_of(span).start + offset, letter))
}

/// Returns whether a character is an apostrophe between letters, or a full-width parenthesis after
/// a letter of another script. Names in other languages have them.
fn belongs_to_name(token: &str, offset: usize) -> bool {
    let before = token[..offset].chars().next_back();
    let mut after = token[offset..].chars();
    match after.next() {
        Some('’') => {
            [before, after.next()].iter().all(|own| own.is_some_and(char::is_alphabetic))
        }
        Some('（' | '）') => before.is_some_and(|own| own.is_alphabetic() && !own.is_ascii()),
        _ => false,
    }
}

/// Finds a curly quote, which may be the missing half of a pair of quotes.
pub(super) fn find_quote(text: &str) -> Option<Problem> {
    let (start, letter) = text.char_indices().find(|(_, letter)| ('‘'..='‟').contains(letter))?;
    problem(start, letter)
}
