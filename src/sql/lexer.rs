//! Divides any PostgreSQL text into lexemes, without white space and comments.
//!
//! Unlike the parser's tokenizer it never fails and works lazily, so it can read a dump up to the rows
//! of a `COPY`, and SQL that only a server understands. An unclosed quote or comment runs to the end.

use std::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A keyword or a name without quotes.
    Word,
    QuotedName,
    /// A string in single quotes or in dollar quotes.
    String,
    /// `$1` or `$name`.
    Parameter,
    Number,
    /// `::`, or any other single character.
    Symbol,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Lexeme<'a> {
    pub(super) kind: Kind,
    pub(super) text: &'a str,
    pub(super) start: usize,
}

impl Lexeme<'_> {
    pub(super) fn range(&self) -> Range<usize> {
        self.start..self.start + self.text.len()
    }

    /// Returns whether it is this keyword or symbol.
    pub(super) fn is(&self, expected: &str) -> bool {
        matches!(self.kind, Kind::Word | Kind::Symbol) && self.text.eq_ignore_ascii_case(expected)
    }

    pub(super) fn is_any(&self, expected: &[&str]) -> bool {
        expected.iter().any(|word| self.is(word))
    }

    /// Returns the name that it spells, as the server folds it.
    pub(super) fn name(&self) -> Option<String> {
        match self.kind {
            Kind::Word => Some(self.text.to_ascii_lowercase()),
            Kind::QuotedName => Some(self.inside().1.replace("\"\"", "\"")),
            _ => None,
        }
    }

    /// Returns the offset in the whole text and the text between its quotes, with escapes intact.
    pub(super) fn inside(&self) -> (usize, &str) {
        let (opening, closing) = match dollar_tag(self.text) {
            Some(tag) => (tag.len(), tag),
            None if self.kind == Kind::QuotedName => (1, "\""),
            None => (self.text.find('\'').map_or(0, |quote| quote + 1), "'"),
        };
        let rest = &self.text[opening..];
        (self.start + opening, rest.strip_suffix(closing).unwrap_or(rest))
    }
}

#[derive(Clone)]
pub(super) struct Lexer<'a> {
    text: &'a str,
    pub(super) offset: usize,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, offset: 0 }
    }

    /// Moves past the next line break.
    pub(super) fn skip_line(&mut self) {
        let rest = &self.text[self.offset..];
        self.offset += rest.find('\n').map_or(rest.len(), |end| end + 1);
    }

    fn skip_blanks(&mut self) {
        loop {
            let rest = self.text[self.offset..].trim_ascii_start();
            self.offset = self.text.len() - rest.len();
            if rest.starts_with("--") {
                self.offset += rest.find(['\n', '\r']).unwrap_or(rest.len());
            } else if rest.starts_with("/*") {
                self.offset += comment_length(rest.as_bytes());
            } else {
                return;
            }
        }
    }
}

impl<'a> Iterator for Lexer<'a> {
    type Item = Lexeme<'a>;

    fn next(&mut self) -> Option<Lexeme<'a>> {
        self.skip_blanks();
        let rest = &self.text[self.offset..];
        let (kind, length) = match rest.as_bytes() {
            [] => return None,
            [b'e' | b'E', b'\'', ..] => (Kind::String, 1 + quoted_length(&rest[1..], true)),
            [b'\'', ..] => (Kind::String, quoted_length(rest, false)),
            [b'"', ..] => (Kind::QuotedName, quoted_length(rest, false)),
            [b'$', next, ..] => match dollar_tag(rest) {
                Some(tag) => {
                    let end = rest[tag.len()..].find(tag);
                    (Kind::String, end.map_or(rest.len(), |end| end + 2 * tag.len()))
                }
                None if is_name_byte(*next) => (Kind::Parameter, 1 + name_length(&rest[1..])),
                None => (Kind::Symbol, 1),
            },
            [b':', b':', ..] => (Kind::Symbol, 2),
            [b'0'..=b'9', ..] => (Kind::Number, name_length(rest)),
            [first, ..] if is_name_byte(*first) => {
                let is_inside = |byte: &u8| is_name_byte(*byte) || *byte == b'$';
                (Kind::Word, rest.bytes().take_while(is_inside).count())
            }
            _ => (Kind::Symbol, 1),
        };
        let start = self.offset;
        self.offset += length;
        Some(Lexeme { kind, text: &rest[..length], start })
    }
}

fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

fn name_length(text: &str) -> usize {
    text.bytes().take_while(|byte| is_name_byte(*byte)).count()
}

/// Returns the `$tag$` at the start of a text.
fn dollar_tag(text: &str) -> Option<&str> {
    let name =
        text.strip_prefix('$').filter(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()))?;
    let length = name_length(name);
    name[length..].starts_with('$').then(|| &text[..length + 2])
}

/// The text starts with its quote, which it can contain doubled.
fn quoted_length(text: &str, has_escapes: bool) -> usize {
    let bytes = text.as_bytes();
    let mut index = 1;
    while let Some(&byte) = bytes.get(index) {
        match byte {
            b'\\' if has_escapes => index += 2,
            _ if byte != bytes[0] => index += 1,
            _ if bytes.get(index + 1) == Some(&byte) => index += 2,
            _ => return index + 1,
        }
    }
    text.len()
}

/// Block comments nest.
fn comment_length(bytes: &[u8]) -> usize {
    let mut depth = 1_usize;
    let mut index = 2;
    while depth > 0 && index < bytes.len() {
        (depth, index) = match &bytes[index..] {
            [b'/', b'*', ..] => (depth + 1, index + 2),
            [b'*', b'/', ..] => (depth - 1, index + 2),
            _ => (depth, index + 1),
        };
    }
    index
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_comments_hide_their_contents() {
        let text = r#"a/* /* ; */ */'b'';'E'\';'"c"";"$x$ $$; $x$ -- ;
            $1 $name::é$"#;
        let expected =
            ["a", "'b'';'", r"E'\';'", r#""c"";""#, "$x$ $$; $x$", "$1", "$name", "::", "é$"];
        assert_eq!(Lexer::new(text).map(|lexeme| lexeme.text).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn every_prefix_of_a_text_is_read_without_a_panic() {
        let text = "é E'\\é' \"é\" $é$é$é$ /*é*/ $é 1é";
        for (end, _) in text.char_indices() {
            for lexeme in Lexer::new(&text[..end]) {
                assert_eq!(&text[lexeme.range()], lexeme.text);
                assert!(lexeme.inside().1.len() <= lexeme.text.len());
            }
        }
    }
}
