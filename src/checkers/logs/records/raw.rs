//! The source text of a value, which is parsed only on demand.
//!
//! ```text
//!   {"ts":5,"order":{"id":"a7"}} ──▶ ts `5` · order `{"id":"a7"}` ──path "order.id"──▶ `"a7"`
//! ```
//!
//! Arrays and objects on one line are delimited by their brackets alone, without allocating. A
//! mistake inside them is reported when they are parsed.

use super::value::{RawValue, Syntax, ValueParser};
use std::{borrow::Cow, fmt};

/// An unparsed value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Raw<'t> {
    pub(crate) text: &'t str,
    pub(crate) syntax: Syntax,
}

impl<'t> Raw<'t> {
    pub(crate) const fn new(text: &'t str, syntax: Syntax) -> Self {
        Self { text, syntax }
    }

    /// Returns whether the value is `null`, `nil` or absent.
    #[inline]
    pub(crate) fn is_null(self) -> bool {
        matches!(self.text.as_bytes(), b"" | b"null" | b"nil")
    }

    /// Returns whether another value of the same key says something else.
    pub(crate) fn contradicts(self, other: Self) -> bool {
        !other.is_null() && self.unquoted() != other.unquoted()
    }

    pub(crate) fn is_number(self) -> bool {
        self.syntax != Syntax::Plain
            && matches!(self.text.as_bytes().first(), Some(b'0'..=b'9' | b'-' | b'+' | b'.'))
    }

    /// Returns whether the value is an array or an object.
    pub(crate) fn is_compound(self) -> bool {
        self.syntax != Syntax::Plain
            && matches!(self.text.as_bytes(), [b'[' | b'(' | b'{', ..] | [b'#', b'{', ..])
    }

    fn is_object(self) -> bool {
        self.syntax != Syntax::Plain && self.text.starts_with('{')
    }

    /// Parses the value.
    ///
    /// # Errors
    /// Returns a message if an array or object is malformed inside, or gives a key two values.
    pub(crate) fn parse(self) -> Result<RawValue<'t>, String> {
        match self.syntax {
            _ if self.is_null() => Ok(RawValue::Null),
            Syntax::Plain => Ok(RawValue::Text(self.text.into())),
            syntax => {
                let value = ValueParser::new(self.text, syntax).value();
                let value = value.map_err(|problem| format!("this cannot be read: {problem}"))?;
                value.check_keys().map(|()| value)
            }
        }
    }

    /// Converts the value for serde. Fractions, and integers beyond 64 bits, are rounded.
    pub(crate) fn to_json(self) -> Result<serde_json::Value, String> {
        serde_json::from_str(&self.parse()?.to_string()).map_err(|error| error.to_string())
    }

    /// Returns the text of a string, keyword or symbol.
    #[inline]
    pub(crate) fn as_text(self) -> Option<Cow<'t, str>> {
        match (self.syntax, self.text.as_bytes()) {
            (Syntax::Plain, [_, ..]) => Some(self.text.into()),
            (_, [b'"', inside @ .., b'"']) if inside.iter().all(|byte| *byte != b'\\') => {
                Some(self.text[1..=inside.len()].into())
            }
            (Syntax::Edn, [b':', _, ..]) => Some(self.text[1..].into()),
            (_, [b'0'..=b'9' | b'[' | b'{', ..]) => None,
            _ => match self.parse() {
                Ok(RawValue::Text(text)) => Some(text),
                _ => None,
            },
        }
    }

    /// Returns the text of a string, or the source text of any other value.
    pub(crate) fn unquoted(self) -> Cow<'t, str> {
        self.as_text().unwrap_or(self.text.into())
    }

    /// Returns the fields of an object. Any other value has none.
    pub(super) fn members(self) -> Result<Vec<(Cow<'t, str>, Self)>, String> {
        let mut members = Vec::new();
        if self.is_object() {
            let mut parser = ValueParser::new(self.text, self.syntax);
            parser.raw_fields(|name, value| members.push((name, value)))?;
        }
        Ok(members)
    }

    /// Returns the items of an array. Any other value has none.
    pub(super) fn items(self) -> Result<Vec<Self>, String> {
        let mut parser = ValueParser::new(self.text, self.syntax);
        let mut items = Vec::new();
        let Some(end) = parser.enter_list() else { return Ok(items) };
        while !parser.eat(end) {
            items.push(parser.raw()?);
        }
        Ok(items)
    }

    /// Follows `path` into this value, which is that of the field `name`.
    pub(super) fn at_path(self, name: &str, path: &str) -> Option<Self> {
        let rest = path.strip_prefix(name)?;
        if rest.is_empty() {
            return Some(self);
        }
        let rest = rest.strip_prefix('.').filter(|_| self.is_object())?;
        let mut found = None;
        let search = |name: Cow<'t, str>, value: Self| found = found.or(value.at_path(&name, rest));
        ValueParser::new(self.text, self.syntax).raw_fields(search).ok()?;
        found
    }

    /// Visits the scalars of the field `name`. `path` is empty or ends with a dot.
    pub(super) fn visit_scalars(
        self,
        name: &str,
        path: &mut String,
        visit: &mut impl FnMut(&str, Self),
    ) -> Result<(), String> {
        let outer = path.len();
        let mut result = Ok(());
        if self.is_object() {
            path.extend([name, "."]);
            ValueParser::new(self.text, self.syntax).raw_fields(|name, value| {
                if result.is_ok() {
                    result = value.visit_scalars(&name, path, visit);
                }
            })?;
        } else if self.is_compound() {
            return Ok(());
        } else if outer == 0 {
            visit(name, self);
        } else {
            path.push_str(name);
            visit(path, self);
        }
        path.truncate(outer);
        result
    }
}

/// Formats the value as JSON, or as it was written if it is malformed.
impl fmt::Display for Raw<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.parse() {
            Ok(value) => f.pad(&value.to_string()),
            Err(_) => f.pad(self.text),
        }
    }
}

impl<'t> ValueParser<'t> {
    /// Passes the fields of the object at the cursor to `visit`.
    pub(super) fn raw_fields(
        &mut self,
        mut visit: impl FnMut(Cow<'t, str>, Raw<'t>),
    ) -> Result<(), String> {
        self.offset += 1;
        loop {
            let name = match self.peek() {
                Some(b'}') => {
                    self.offset += 1;
                    return Ok(());
                }
                // Objects are never names, so `{` must start the next record.
                None | Some(b'{') => return Err("`}` is missing".to_owned()),
                Some(_) => match self.plain_string() {
                    Some(name) => name.into(),
                    None => self.raw()?.unquoted(),
                },
            };
            if self.syntax == Syntax::Json {
                if self.peek() != Some(b':') {
                    return Err(format!("`:` is missing after \"{name}\""));
                }
                self.offset += 1;
            }
            visit(name, self.raw()?);
        }
    }

    /// Skips the next value and returns its source text.
    #[inline]
    pub(crate) fn raw(&mut self) -> Result<Raw<'t>, String> {
        let next = self.peek();
        let start = self.offset;
        let rest = &self.text.as_bytes()[self.offset..];
        let length = match next {
            Some(b'"') => string_length(rest),
            Some(b'[' | b'{') => brackets_length(rest),
            Some(b'0'..=b'9') => {
                let mut digits = 1;
                while digits < rest.len() && rest[digits].is_ascii_digit() {
                    digits += 1;
                }
                matches!(rest.get(digits), None | Some(b',' | b'}' | b' ')).then_some(digits)
            }
            _ => None,
        };
        match length {
            Some(length) => self.offset += length,
            None => drop(self.value()?),
        }
        Ok(Raw::new(&self.text[start..self.offset], self.syntax))
    }
}

/// Measures the string at the start of `bytes`, if it ends on its line.
#[inline]
pub(super) fn string_length(bytes: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        match bytes.get(at)? {
            b'"' => return Some(at + 1),
            b'\n' => return None,
            b'\\' if bytes.get(at + 1) != Some(&b'\n') => at += 2,
            _ => at += 1,
        }
    }
}

/// The bytes at which [`brackets_length`] must stop.
static IS_STRUCTURAL: [bool; 256] = {
    let mut table = [false; 256];
    let bytes = b"\"[]{}();\\\n";
    let mut index = 0;
    while index < bytes.len() {
        table[bytes[index] as usize] = true;
        index += 1;
    }
    table
};

/// Measures the array or object at the start of `bytes`, if it is balanced on its line and has no
/// EDN lists, comments or characters.
fn brackets_length(bytes: &[u8]) -> Option<usize> {
    // One bit per open bracket, set for a brace, below a leading 1.
    let mut open = 1_u64;
    let mut at = 0;
    loop {
        while at < bytes.len() && !IS_STRUCTURAL[usize::from(bytes[at])] {
            at += 1;
        }
        match *bytes.get(at)? {
            b'"' => at += string_length(&bytes[at..])? - 1,
            byte @ (b'[' | b'{') => open = open.checked_mul(2)? | u64::from(byte == b'{'),
            byte @ (b']' | b'}') => {
                ((open & 1 == 1) == (byte == b'}')).then_some(())?;
                open >>= 1;
                if open == 1 {
                    return Some(at + 1);
                }
            }
            _ => return None,
        }
        at += 1;
    }
}
