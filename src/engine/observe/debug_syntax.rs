//! Splits `Debug` text at its outermost level, outside brackets and literals.
//!
//! ```text
//!   Lead { term: 2, peers: {n0, n2} } ──▶ Lead · { · "term: 2", "peers: {n0, n2}" ──▶ term · 2
//! ```

use crate::base::debug_text::VERBATIM_MARK;

/// Returns the length of the literal or the user's text that `text` starts with, if it does.
pub(super) fn literal_length(text: &str) -> Option<usize> {
    let mut chars = text.char_indices();
    let quote = chars.next()?.1;
    if quote == '\'' {
        return matches!(text.as_bytes(), [_, _, b'\'', ..]).then_some(3);
    }
    if quote != '"' && quote != VERBATIM_MARK {
        return None;
    }
    while let Some((at, char)) = chars.next() {
        if char == quote {
            return Some(at + char.len_utf8());
        }
        if char == '\\' && quote == '"' {
            chars.next();
        }
    }
    Some(text.len())
}

/// Iterates over the characters outside brackets and literals, and over the outermost brackets.
fn top_level(text: &str) -> impl Iterator<Item = (usize, char)> {
    let mut at = 0;
    let mut depth = 0_u32;
    std::iter::from_fn(move || {
        loop {
            let start = at;
            let letter = text[start..].chars().next()?;
            at += literal_length(&text[start..]).unwrap_or(letter.len_utf8());
            depth = depth.saturating_sub(u32::from(matches!(letter, ')' | ']' | '}')));
            let is_outside = depth == 0;
            depth += u32::from(matches!(letter, '(' | '[' | '{'));
            if is_outside {
                return Some((start, letter));
            }
        }
    })
}

/// Splits a text that ends in a closing bracket into its head, the opening bracket and the body.
pub(crate) fn last_group(text: &str) -> Option<(&str, char, &str)> {
    let mut opening = None;
    let mut closing = None;
    for (at, letter) in top_level(text) {
        match letter {
            '(' | '[' | '{' => opening = Some((at, letter)),
            ')' | ']' | '}' => closing = Some(at),
            _ => {}
        }
    }
    let (start, bracket) = opening?;
    let end = closing.filter(|end| end + 1 == text.len())?;
    Some((&text[..start], bracket, text.get(start + 1..end)?))
}

/// Splits the body of a group at its commas.
pub(crate) fn split_items(body: &str) -> Vec<&str> {
    let mut items = Vec::new();
    let mut from = 0;
    for (at, _) in top_level(body).filter(|(_, letter)| *letter == ',') {
        items.push(body[from..at].trim());
        from = at + 1;
    }
    items.push(body[from..].trim());
    items
}

/// Splits `key: value` at its first colon.
pub(crate) fn split_entry(entry: &str) -> Option<(&str, &str)> {
    let (at, _) = top_level(entry).find(|(at, _)| entry[*at..].starts_with(": "))?;
    Some((&entry[..at], &entry[at + 2..]))
}
