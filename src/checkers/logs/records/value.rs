//! A combined parser for EDN and JSON.
//!
//! ```text
//!   {:f :read, :value nil}         ┐
//!   {"f": "read", "value": null}   ┴──▶ Map [(f, read), (value, null)]
//! ```
//!
//! The formats differ little: a colon starts a keyword in EDN and separates key from value in JSON,
//! and commas are treated as whitespace. JSON libraries round integers from 2^64 up to floats,
//! which merges distinct values, and libraries for neither format report line numbers across
//! multiple records. Strings are borrowed, so gigabyte logs are parsed without copying.
//!
//! Limits: 64 levels of nesting. Tags such as `#inst` are dropped and the tagged value is kept.

use super::numbers::{Number, parse_number};
use crate::base::table::Table;
use std::{borrow::Cow, fmt::Display};

/// A JSON or EDN value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RawValue<'t> {
    /// EDN `nil` or JSON `null`.
    Null,
    /// A Boolean: `true` or `false`.
    Bool(bool),
    /// An arbitrary-precision number.
    Number(Number),
    /// A string, keyword or symbol: `"read"`, `:read`.
    Text(Cow<'t, str>),
    /// A vector, list or set.
    List(Vec<RawValue<'t>>),
    /// Key-value pairs.
    Map(Vec<(RawValue<'t>, RawValue<'t>)>),
}

impl RawValue<'_> {
    /// Returns the text of a string, keyword or symbol.
    pub(crate) fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Returns the items of a list.
    pub(crate) fn as_list(&self) -> Option<&[Self]> {
        if let Self::List(parts) = self { Some(parts) } else { None }
    }

    /// Fails if an object gives a key two values.
    pub(super) fn check_keys(&self) -> Result<(), String> {
        match self {
            Self::List(parts) => parts.iter().try_for_each(Self::check_keys),
            Self::Map(fields) => {
                let mut seen = Table::new();
                for (key, value) in fields {
                    value.check_keys()?;
                    let first = (fields.len() > 1).then(|| seen.insert(key.to_string(), value));
                    if let Some(first) = first.flatten().filter(|first| *first != value) {
                        return Err(repeated_key_message(&key.to_string(), first, value));
                    }
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Sorts the fields of all objects, so that equal values have the same text.
    pub(crate) fn sort_fields(&mut self) {
        match self {
            Self::List(parts) => parts.iter_mut().for_each(Self::sort_fields),
            Self::Map(fields) => {
                fields.iter_mut().for_each(|(_, value)| value.sort_fields());
                fields.sort_by_cached_key(|(name, _)| name.to_string());
            }
            _ => {}
        }
    }
}

pub(super) fn repeated_key_message(key: &str, first: &dyn Display, other: &dyn Display) -> String {
    let [key, first, other] =
        [key.trim_matches('"').to_owned(), first.to_string(), other.to_string()];
    format!("`{key}` occurs twice, as {first:.60} and as {other:.60}: rename or remove one")
}

/// Formats the value as JSON.
impl Display for RawValue<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Null => write!(f, "null"),
            Self::Bool(bit) => write!(f, "{bit}"),
            Self::Number(number) => write!(f, "{number}"),
            Self::Text(text) => write!(f, "{}", serde_json::Value::from(&**text)),
            Self::List(parts) => {
                write!(f, "[")?;
                for (index, part) in parts.iter().enumerate() {
                    write!(f, "{}{part}", if index > 0 { "," } else { "" })?;
                }
                write!(f, "]")
            }
            Self::Map(fields) => {
                write!(f, "{{")?;
                for (index, (name, value)) in fields.iter().enumerate() {
                    write!(f, "{}{name}:{value}", if index > 0 { "," } else { "" })?;
                }
                write!(f, "}}")
            }
        }
    }
}

/// The syntax of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// Clojure's EDN, such as `{:f :read}`.
    Edn,
    /// JSON, such as `{"f": "read"}`.
    Json,
    /// A string without quotes, such as a cell of CSV.
    Plain,
}

/// A parser cursor over JSON or EDN text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ValueParser<'t> {
    pub(crate) text: &'t str,
    pub(crate) offset: usize,
    /// The 1-based line number.
    pub(crate) line: usize,
    pub(crate) syntax: Syntax,
}

const DEPTH_MAX: usize = 64;

impl<'t> ValueParser<'t> {
    pub(crate) const fn new(text: &'t str, syntax: Syntax) -> Self {
        Self { text, offset: 0, line: 1, syntax }
    }

    pub(super) fn rest(&self) -> &'t str {
        &self.text[self.offset..]
    }

    /// Enters the list at the cursor, if there is one, and returns its closing bracket.
    #[inline]
    pub(crate) fn enter_list(&mut self) -> Option<u8> {
        let end = match self.peek()? {
            b'[' => b']',
            b'(' if self.syntax == Syntax::Edn => b')',
            _ => return None,
        };
        self.offset += 1;
        Some(end)
    }

    /// Skips `byte` if it is next.
    #[inline]
    pub(crate) fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.offset += usize::from(is_next);
        is_next
    }

    /// Skips an EDN tag before a record, such as `#jepsen.history.Op`, or a record after `#_`.
    pub(super) fn skip_record_tag(&mut self) -> bool {
        let mut after = *self;
        let tag = after.token();
        let is_tag = tag.len() > 1 && tag.starts_with('#');
        let is_skipped = is_tag
            && after.rest().trim_start_matches(' ').starts_with('{')
            && after.peek().is_some()
            && (tag != "#_" || after.value().is_ok());
        if is_skipped {
            *self = after;
        }
        is_skipped
    }

    /// Skips whitespace and comments, and returns the next byte.
    #[inline(always)]
    pub(crate) fn peek(&mut self) -> Option<u8> {
        let bytes = self.text.as_bytes();
        while self.offset < bytes.len() {
            match bytes[self.offset] {
                b',' | b' ' => self.offset += 1,
                b'\n' | b'\t' | b'\r' | b';' => return self.peek_across_lines(),
                byte => return Some(byte),
            }
        }
        None
    }

    fn peek_across_lines(&mut self) -> Option<u8> {
        let bytes = self.text.as_bytes();
        while let Some(&byte) = bytes.get(self.offset) {
            match byte {
                b'\n' => self.line += 1,
                b' ' | b'\t' | b'\r' | b',' => {}
                b';' if self.syntax == Syntax::Edn => {
                    let rest = &bytes[self.offset..];
                    self.offset += rest.iter().position(|&b| b == b'\n').unwrap_or(rest.len());
                    continue;
                }
                _ => return Some(byte),
            }
            self.offset += 1;
        }
        None
    }

    /// Parses the next value.
    pub(crate) fn value(&mut self) -> Result<RawValue<'t>, String> {
        self.value_with_depth(DEPTH_MAX)
    }

    /// Parses the next value if it is a plain integer of up to 18 digits, as most values are.
    #[inline]
    pub(crate) fn small_integer(&mut self) -> Option<i64> {
        self.peek()?.is_ascii_digit().then_some(())?;
        let bytes = self.text.as_bytes();
        let mut at = self.offset;
        let mut number = 0;
        loop {
            match bytes.get(at) {
                Some(digit @ b'0'..=b'9') if at - self.offset < 18 => {
                    number = number * 10 + i64::from(digit - b'0');
                }
                None | Some(b',' | b' ' | b']' | b'}') => break,
                Some(_) => return None,
            }
            at += 1;
        }
        self.offset = at;
        Some(number)
    }

    fn value_with_depth(&mut self, depth_left: usize) -> Result<RawValue<'t>, String> {
        let Some(depth_left) = depth_left.checked_sub(1) else {
            return Err(format!("more than {DEPTH_MAX} brackets are open"));
        };
        if let Some(number) = self.small_integer() {
            return Ok(RawValue::Number(Number::Small(number)));
        }
        match self.peek() {
            None => Err("the input ends where a value is expected".to_owned()),
            Some(b'"') => self.quoted().map(RawValue::Text),
            Some(b'[') => self.list(b']', depth_left),
            Some(b'(') if self.syntax == Syntax::Edn => self.list(b')', depth_left),
            Some(b'{') => self.map(depth_left),
            Some(b'#') if self.syntax == Syntax::Edn => self.tagged(depth_left),
            Some(b']' | b')' | b'}') => {
                Err("a bracket closes where a value is expected".to_owned())
            }
            Some(_) => self.atom(),
        }
    }

    /// Parses an EDN `#` form: a set, a discard, a symbolic value or a tagged value.
    fn tagged(&mut self, depth_left: usize) -> Result<RawValue<'t>, String> {
        self.offset += 1;
        match self.text.as_bytes().get(self.offset) {
            Some(b'{') => self.list(b'}', depth_left),
            Some(b'_') => {
                self.offset += 1;
                self.value_with_depth(depth_left)?;
                self.value_with_depth(depth_left)
            }
            Some(b'#') => {
                self.offset += 1;
                self.atom()
            }
            _ => {
                self.token();
                self.value_with_depth(depth_left)
            }
        }
    }

    fn list(&mut self, end: u8, depth_left: usize) -> Result<RawValue<'t>, String> {
        self.offset += 1;
        let mut parts = Vec::new();
        loop {
            match self.peek() {
                Some(byte) if byte == end => {
                    self.offset += 1;
                    return Ok(RawValue::List(parts));
                }
                None => return Err(format!("`{}` is missing", char::from(end))),
                Some(_) => parts.push(self.value_with_depth(depth_left)?),
            }
        }
    }

    fn map(&mut self, depth_left: usize) -> Result<RawValue<'t>, String> {
        self.offset += 1;
        let mut fields = Vec::new();
        loop {
            match self.peek() {
                Some(b'}') => {
                    self.offset += 1;
                    return Ok(RawValue::Map(fields));
                }
                // Maps are never keys, so `{` must start the next record.
                None | Some(b'{') => return Err("`}` is missing".to_owned()),
                Some(_) => {}
            }
            let name = self.value_with_depth(depth_left)?;
            if self.syntax == Syntax::Json {
                if self.peek() != Some(b':') {
                    return Err(format!("`:` is missing after {name}"));
                }
                self.offset += 1;
            }
            fields.push((name, self.value_with_depth(depth_left)?));
        }
    }

    /// Parses the string at the cursor if it has no escapes and no line breaks.
    #[inline(always)]
    pub(crate) fn plain_string(&mut self) -> Option<&'t str> {
        (self.peek()? == b'"').then_some(())?;
        let bytes = self.text.as_bytes();
        let from = self.offset + 1;
        let mut at = from;
        while at < bytes.len() {
            match bytes[at] {
                b'"' => {
                    self.offset = at + 1;
                    return Some(&self.text[from..at]);
                }
                b'\\' | b'\n' => break,
                _ => at += 1,
            }
        }
        None
    }

    fn quoted(&mut self) -> Result<Cow<'t, str>, String> {
        let from = self.offset + 1;
        let bytes = self.text.as_bytes();
        let mut at = from;
        let mut is_plain = true;
        loop {
            match bytes.get(at) {
                None => return Err("a quoted string is not closed".to_owned()),
                Some(b'"') => break,
                Some(b'\\') => (at, is_plain) = (at + 1, false),
                Some(b'\n') if self.syntax == Syntax::Json => {
                    return Err("a quoted string is not closed on its line".to_owned());
                }
                Some(b'\n') => self.line += 1,
                Some(_) => {}
            }
            at += 1;
        }
        self.offset = at + 1;
        let inner = &self.text[from..at];
        if is_plain { Ok(Cow::Borrowed(inner)) } else { unescape(inner).map(Cow::Owned) }
    }

    /// Consumes input up to the next whitespace or delimiter.
    fn token(&mut self) -> &'t str {
        let rest = &self.text[self.offset..];
        let ends = |byte: u8| match byte {
            b':' => self.syntax == Syntax::Json,
            b',' | b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b';' => true,
            _ => byte.is_ascii_whitespace(),
        };
        let length = rest.bytes().position(ends).unwrap_or(rest.len());
        self.offset += length;
        &rest[..length]
    }

    fn atom(&mut self) -> Result<RawValue<'t>, String> {
        let start = self.offset;
        let token = self.token();
        let text = |word| Ok(RawValue::Text(Cow::Borrowed(word)));
        match (token, self.syntax) {
            ("nil", Syntax::Edn) | ("null", _) => Ok(RawValue::Null),
            ("true", _) => Ok(RawValue::Bool(true)),
            ("false", _) => Ok(RawValue::Bool(false)),
            // Python writes these for floats.
            ("NaN" | "Infinity" | "-Infinity", _) => text(token),
            _ if token.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c))
                && let Some(number) = parse_number(token) =>
            {
                Ok(RawValue::Number(number))
            }
            (_, Syntax::Edn) if token.len() > 1 && token.starts_with(':') => text(&token[1..]),
            (_, Syntax::Edn) if !token.is_empty() && !token.starts_with(':') => text(token),
            _ => {
                let rest = &self.text[start..];
                let word = if token.is_empty() { &rest[..first_char_len(rest)] } else { token };
                self.offset = self.offset.max(start + word.len());
                Err(format!("`{word}` is not a value"))
            }
        }
    }
}

fn first_char_len(text: &str) -> usize {
    text.chars().next().map_or(0, char::len_utf8)
}

/// Decodes backslash escapes.
fn unescape(text: &str) -> Result<String, String> {
    let mut plain = String::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(character) = rest.next() {
        if character != '\\' {
            plain.push(character);
            continue;
        }
        match rest.next() {
            Some('n') => plain.push('\n'),
            Some('t') => plain.push('\t'),
            Some('r') => plain.push('\r'),
            Some('b') => plain.push('\u{8}'),
            Some('f') => plain.push('\u{c}'),
            Some('u') => {
                let first = parse_code_unit(&mut rest)?;
                let is_high_surrogate = (0xd800..0xdc00).contains(&first);
                let second = if is_high_surrogate && rest.as_str().starts_with("\\u") {
                    rest.by_ref().take(2).for_each(drop);
                    Some(parse_code_unit(&mut rest)?)
                } else {
                    None
                };
                let units = std::iter::once(first).chain(second);
                plain.extend(char::decode_utf16(units).map(|c| c.unwrap_or('\u{fffd}')));
            }
            Some(other @ ('"' | '\\' | '/')) => plain.push(other),
            Some(other) => return Err(format!("`\\{other}` is not a valid escape in a string")),
            None => return Err("a string ends with a backslash".to_owned()),
        }
    }
    Ok(plain)
}

fn parse_code_unit(rest: &mut std::str::Chars<'_>) -> Result<u16, String> {
    let digits: String = rest.by_ref().take(4).collect();
    let unit = u16::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 4);
    unit.ok_or_else(|| "`\\u` must be followed by four hexadecimal digits".to_owned())
}
