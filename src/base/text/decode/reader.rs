//! A serde deserializer over the syntax tree.
//!
//! ```text
//! type ──requests a number──▶ Reader { node } ──▶ the node's text, parsed as a number
//!      ──requests a struct──▶                 ──▶ access: a Reader for each child
//! ```
//!
//! Each reader knows its node, so error positions are exact. The same reader also supplies
//! placeholders during error recovery, so each type is compiled for only one deserializer.
//! Type-independent logic is non-generic for the same reason. A differential test checks that the
//! reader accepts the same input as `ron`, apart from the natural spellings.
//!
//! Limits: ranges (`1..5`) are not supported.

use std::{cell::Cell, fmt::Display};

use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, Visitor};

use crate::base::table::Set;

use super::{
    super::{
        diagnostic::Code,
        source::{Span, SyntaxKind, SyntaxNode},
        spellings::{implied_variant, is_whole_number, synonym},
        suggestion::{Fix, Offer},
    },
    access::{MapReader, SeqReader, StructReader, VariantReader},
    error::{Cause, DecodeError, ErrorLocation, Names},
    placeholder::Placeholder,
    recovery::RecoveryActions,
};

/// The special newtype name with which `ron`'s `RawValue` requests source text.
const RAW_VALUE: &str = "$ron::private::RawValue";

/// The deserializer for one syntax node.
#[derive(Clone, Copy)]
pub(super) struct Reader<'t> {
    pub(super) text: &'t str,
    pub(super) node: &'t SyntaxNode,
    /// The path from the root to this value.
    pub(super) path: &'t str,
    /// The innermost field or variant that holds the value.
    pub(super) field: &'t str,
    pub(super) repairs: &'t RecoveryActions,
    /// The placeholder that error recovery has substituted for this value, if any.
    pub(super) placeholder: Option<Placeholder>,
}

impl<'t> Reader<'t> {
    pub(super) fn new(text: &'t str, root: &'t SyntaxNode, repairs: &'t RecoveryActions) -> Self {
        Reader { text, node: root, path: "", field: "", repairs, placeholder: None }
    }

    #[inline(never)]
    pub(super) fn read<'de, S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<S::Value, DecodeError> {
        let reader = self.with_repairs()?;
        match seed.deserialize(reader) {
            Ok(value) => Ok(value),
            Err(error) => Err(reader.locate_error(error)),
        }
    }

    /// Returns this reader, with a placeholder if error recovery has replaced its value.
    #[inline(never)]
    fn with_repairs(self) -> Result<Self, DecodeError> {
        let made_up = match self.placeholder {
            Some(placeholder) => {
                Some(placeholder.nested().map_err(|error| self.locate_error(error))?)
            }
            None => self.repairs.placeholder((self.node.span.start, "")),
        };
        Ok(Reader { placeholder: made_up, ..self })
    }

    /// Attaches this node's location to an error that has none yet.
    #[inline(never)]
    pub(super) fn locate_error(&self, error: DecodeError) -> DecodeError {
        let error = match self.placeholder {
            Some(placeholder) => placeholder.rejection(),
            None => error,
        };
        error.or_location(|| self.location())
    }

    /// Like `locate_error`, for a wrapped value. The error points at `inner`, but error recovery
    /// replaces the wrapper.
    fn locate_wrapped_error(&self, inner: &Reader<'_>, error: DecodeError) -> DecodeError {
        if self.placeholder.is_some() {
            return self.locate_error(error);
        }
        error.or_location(|| ErrorLocation { start: self.node.span.start, ..inner.location() })
    }

    pub(super) fn location(&self) -> ErrorLocation {
        let span = self.node.span;
        let is_single_line = !span.is_empty() && !span.of(self.text).contains('\n');
        let anchor = self.node.anchor();
        ErrorLocation {
            span: if is_single_line { span } else { anchor },
            anchor,
            start: span.start,
            name: self.node.name(self.text).unwrap_or(self.path).to_owned(),
            field: self.field.to_owned(),
        }
    }

    /// Returns the location of one token of this value.
    pub(super) fn location_at(&self, span: Span) -> ErrorLocation {
        ErrorLocation { span, ..self.location() }
    }

    /// Returns a reader for a child node.
    pub(super) fn child<'i>(
        &self,
        node: &'i SyntaxNode,
        path: &'i str,
        field: &'i str,
    ) -> Reader<'i>
    where
        't: 'i,
    {
        Reader { node, path, field, ..*self }
    }

    /// Returns the node's name, unless the caller has already split it off.
    pub(super) fn own_name(&self) -> Option<&'t str> {
        let inside = self.node.name.filter(|name| self.node.span.start <= name.start);
        inside.and_then(|_| self.node.name(self.text))
    }

    pub(super) fn is_bare(&self) -> bool {
        matches!(self.node.kind, SyntaxKind::Unit) && self.node.body.is_none()
    }

    fn is_empty_parens(&self) -> bool {
        matches!(self.node.kind, SyntaxKind::Unit) && self.node.body.is_some()
    }

    #[inline(never)]
    fn check_name(&self, expected: &str) -> Result<(), DecodeError> {
        if self.placeholder.is_some() || expected.is_empty() {
            return Ok(());
        }
        match (self.own_name(), self.node.name) {
            (Some(name), Some(span)) if name != expected => {
                let error = self.type_error(format!("`{expected}` or no name"));
                Err(error.or_location(|| self.location_at(span)))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn type_error<S: Into<String>>(&self, expected: S) -> DecodeError {
        let found = self.describe();
        DecodeError::new(Cause::WrongType { expected: expected.into(), found, offer: None })
    }

    /// `replacement` has the words of the help, and the text to write in place of this value.
    fn type_error_with_fix(
        &self,
        expected: String,
        replacement: Option<(&str, String)>,
    ) -> DecodeError {
        let offer =
            replacement.map(|(lead, text)| Offer::new(lead, [Fix::write(self.node.span, text)]));
        DecodeError::new(Cause::WrongType { expected, found: self.describe(), offer })
    }

    fn describe(&self) -> String {
        let text = self.node.text(self.text);
        let description = match &self.node.kind {
            SyntaxKind::Scalar if text.contains('"') => "text",
            SyntaxKind::Scalar if text.contains('\'') => "a character",
            SyntaxKind::Scalar if matches!(text, "true" | "false") => return format!("`{text}`"),
            SyntaxKind::Scalar => return format!("the number `{text}`"),
            SyntaxKind::Unit if self.own_name().is_none() => "`()`",
            SyntaxKind::Unit => return format!("the name `{text}`"),
            SyntaxKind::Fields(_) => "named fields",
            SyntaxKind::Tuple(_) => "values without names",
            SyntaxKind::List(_) => "a list",
            SyntaxKind::Map(_) => "a map in braces",
        };
        match self.own_name() {
            Some(name) => format!("`{name}` with {description}"),
            None => description.to_owned(),
        }
    }

    fn scalar<T: DeserializeOwned>(&self, expected: &str, fallback: T) -> Result<T, DecodeError> {
        if self.placeholder.is_some() {
            return Ok(fallback);
        }
        if !matches!(self.node.kind, SyntaxKind::Scalar) {
            return Err(self.type_error(expected));
        }
        ron::from_str(self.node.text(self.text)).map_err(|error| match error.code {
            ron::Error::IntegerOutOfBounds => {
                DecodeError::new(Cause::OutOfRange { expected: expected.to_owned() })
            }
            _ => self.type_error(expected),
        })
    }

    #[inline(never)]
    fn integer<T: DeserializeOwned + Display + From<bool> + std::str::FromStr>(
        &self,
        min: T,
        max: T,
    ) -> Result<T, DecodeError> {
        let text = self.node.text(self.text);
        if self.placeholder.is_none()
            && text.bytes().all(|byte| byte.is_ascii_digit())
            && let Ok(plain) = text.parse()
        {
            return Ok(plain);
        }
        self.scalar(&format!("a whole number from {min} to {max}"), T::from(true))
    }

    fn bytes(&self) -> Result<Vec<u8>, DecodeError> {
        if self.placeholder.is_some() {
            return Ok(Vec::new());
        }
        match ron::from_str(self.node.text(self.text)) {
            Ok(ron::Value::Bytes(bytes)) => Ok(bytes),
            _ => ron::from_str(self.node.text(self.text)).map_err(|_| self.type_error("bytes")),
        }
    }

    fn string(&self) -> Result<String, DecodeError> {
        if let Some(placeholder) = self.placeholder {
            return Ok(placeholder.text().to_owned());
        }
        let text = self.node.text(self.text);
        let is_text = self.node.string(self.text).is_some();
        let inside = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        if let Some(plain) = inside.filter(|inside| is_text && !inside.contains('\\')) {
            return Ok(plain.to_owned());
        }
        match ron::from_str::<String>(text) {
            Ok(content) if is_text => Ok(content),
            Err(error) if is_text => {
                let message = format!("this text cannot be read: {}", error.code);
                Err(DecodeError::new(Cause::Custom { code: Code::Syntax, message }))
            }
            _ => {
                let is_token = matches!(self.node.kind, SyntaxKind::Scalar) || self.is_bare();
                let is_number = text.starts_with(|c: char| c.is_ascii_digit() || c == '.');
                let quoted = is_token.then(|| match is_number {
                    true => (
                        "write it in quotes, with its unit if it has one: ",
                        format!("\"{text}s\""),
                    ),
                    false => ("write ", format!("\"{text}\"")),
                });
                Err(self.type_error_with_fix("text in quotes".to_owned(), quoted))
            }
        }
    }

    /// Starts reading named fields. `()` counts as a struct without fields.
    #[inline(never)]
    pub(super) fn fields(self, names: Names) -> Result<StructReader<'t>, DecodeError> {
        if self.placeholder.is_none() {
            if !matches!(self.node.kind, SyntaxKind::Fields(_) | SyntaxKind::Unit) {
                return Err(self.type_error("named fields in parentheses"));
            }
            self.check_duplicates()?;
        }
        Ok(StructReader::new(self, names))
    }

    /// Rejects a struct name without parentheses, even if all fields are optional.
    #[inline(never)]
    pub(super) fn end_of_fields(&self) -> Result<(), DecodeError> {
        let complete = || self.repairs.placeholder_fields(self.node.span.start).is_empty();
        if self.placeholder.is_none() && self.is_bare() && complete() {
            return Err(self.type_error(format!("parentheses, `{}()`", self.node.text(self.text))));
        }
        Ok(())
    }

    fn check_duplicates(&self) -> Result<(), DecodeError> {
        let mut seen = Set::new();
        for field in self.node.fields() {
            let name = field.name(self.text);
            let skipped = self.repairs.skipped.contains(&field.name.start);
            if !skipped && !seen.insert(name) {
                let error = DecodeError::new(Cause::DuplicateField { field: name.to_owned() });
                let location =
                    ErrorLocation { start: field.name.start, ..self.location_at(field.name) };
                return Err(error.or_location(|| location));
            }
        }
        Ok(())
    }

    /// Starts reading a tuple.
    #[inline(never)]
    pub(super) fn values(
        self,
        count: usize,
        consumed: &'t Cell<usize>,
    ) -> Result<SeqReader<'t>, DecodeError> {
        if self.placeholder.is_none()
            && !matches!(self.node.kind, SyntaxKind::Tuple(_))
            && !self.is_empty_parens()
            && !self.is_one_number_for_pair(count)
        {
            return Err(self.type_error(describe_arity(count)));
        }
        Ok(SeqReader::new(self, count, consumed))
    }

    /// Returns whether a tuple of `count` values is written as one number: `3` for `(3, 3)`.
    pub(super) fn is_one_number_for_pair(&self, count: usize) -> bool {
        count == 2 && is_whole_number(self.text, self.node)
    }

    /// Checks that the tuple has no unread items.
    pub(super) fn end_of_values(&self, count: usize, consumed: usize) -> Result<(), DecodeError> {
        let items = self.node.items();
        let Some(extra) = items.get(consumed).filter(|_| self.placeholder.is_none()) else {
            return Ok(());
        };
        let expected = describe_arity(count);
        let error = DecodeError::new(Cause::WrongLength { expected, found: items.len() });
        Err(error.or_location(|| self.location_at(extra.span)))
    }

    /// Returns a reader for the payload of a newtype.
    #[inline(never)]
    pub(super) fn newtype_payload(&self) -> Result<Reader<'t>, DecodeError> {
        if self.placeholder.is_some() {
            return Ok(*self);
        }
        match (&self.node.kind, self.node.items()) {
            (SyntaxKind::Tuple(_), [only]) => {
                Ok(self.child(only, self.path, self.own_name().unwrap_or(self.field)))
            }
            _ => Err(self.type_error("one value in parentheses")),
        }
    }

    #[inline(never)]
    fn list(self, consumed: &'t Cell<usize>) -> Result<SeqReader<'t>, DecodeError> {
        match self.node.kind {
            SyntaxKind::List(_) => Ok(SeqReader::new(self, 0, consumed)),
            _ if self.placeholder.is_some() => Ok(SeqReader::new(self, 0, consumed)),
            _ => Err(self.type_error("a list in square brackets")),
        }
    }

    fn map(self) -> Result<MapReader<'t>, DecodeError> {
        match &self.node.kind {
            _ if self.placeholder.is_some() => Ok(MapReader::new(self, &[])),
            SyntaxKind::Map(entries) => Ok(MapReader::new(self, entries)),
            _ => Err(self.type_error("a map in braces")),
        }
    }

    /// Returns the name unless it is a raw identifier, since `r#Some` is not the keyword `Some`.
    fn keyword(&self) -> Option<&'t str> {
        let is_raw = |name: Span| name.of(self.text).starts_with("r#");
        self.own_name().filter(|_| !self.node.name.is_some_and(is_raw))
    }

    /// Returns a reader for an option's value, if there is one.
    fn optional(self) -> Result<Option<Reader<'t>>, DecodeError> {
        Ok(match self.keyword() {
            _ if self.placeholder.is_some() => None,
            Some("None") if self.is_bare() => None,
            Some("Some") if !self.is_bare() => {
                Some(self.child(self.newtype_payload()?.node, self.path, self.field))
            }
            _ => Some(self),
        })
    }

    /// Rejects a name in front of a plain tuple.
    fn reject_name(&self, count: usize) -> Result<(), DecodeError> {
        match self.own_name() {
            Some(_) if self.placeholder.is_none() => Err(self.type_error(describe_arity(count))),
            _ => Ok(()),
        }
    }

    fn unit(&self) -> Result<(), DecodeError> {
        let accepted = self.placeholder.is_some() || self.is_empty_parens();
        if accepted { Ok(()) } else { Err(self.type_error("`()`")) }
    }

    fn named_unit(&self, name: &str) -> Result<(), DecodeError> {
        self.check_name(name)?;
        if self.is_bare() { Ok(()) } else { self.unit() }
    }

    #[inline(never)]
    fn variant(self, names: Names) -> Result<VariantReader<'t>, DecodeError> {
        if self.placeholder.is_some() {
            return Ok(VariantReader {
                name: names.first().copied().unwrap_or_default(),
                reader: self,
            });
        }
        if let Some(written) = self.own_name() {
            let meant =
                synonym(written).filter(|it| names.contains(it) && !names.contains(&written));
            return Ok(VariantReader { name: meant.unwrap_or(written), reader: self });
        }
        if let Some(name) = implied_variant(self.text, self.node, names) {
            return Ok(VariantReader { name, reader: self });
        }
        let choice = self.node.string(self.text).filter(|content| names.contains(content));
        let unquoted = choice.map(|content| ("write it without quotes: ", content.to_owned()));
        Err(self.type_error_with_fix(format!("one of {}", names.join(", ")), unquoted))
    }
}

fn describe_arity(count: usize) -> String {
    format!("{count} {} in parentheses", if count == 1 { "value" } else { "values" })
}

macro_rules! numbers {
    ($($method:ident $visit:ident $number:ty)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
            visitor.$visit(self.integer::<$number>(<$number>::MIN, <$number>::MAX)?)
        })*
    };
}

macro_rules! scalars {
    ($($method:ident $visit:ident $expected:literal $otherwise:expr;)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
            visitor.$visit(self.scalar($expected, $otherwise)?)
        })*
    };
}

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = DecodeError;

    numbers! {
        deserialize_i8 visit_i8 i8
        deserialize_i16 visit_i16 i16
        deserialize_i32 visit_i32 i32
        deserialize_i64 visit_i64 i64
        deserialize_u8 visit_u8 u8
        deserialize_u16 visit_u16 u16
        deserialize_u32 visit_u32 u32
        deserialize_u64 visit_u64 u64
    }

    scalars! {
        deserialize_bool visit_bool "`true` or `false`" false;
        deserialize_f32 visit_f32 "a number" 1.0;
        deserialize_f64 visit_f64 "a number" 1.0;
        deserialize_char visit_char "a character in single quotes" 'a';
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_string(self.string()?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_string(self.string()?)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.own_name() {
            Some(name) if self.is_bare() => visitor.visit_str(name),
            _ => visitor.visit_string(self.string()?),
        }
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        if let Some(placeholder) = self.placeholder {
            return visitor.visit_str(placeholder.text());
        }
        let text = self.node.text(self.text);
        match &self.node.kind {
            SyntaxKind::Unit if self.is_bare() && self.keyword() == Some("None") => {
                visitor.visit_none()
            }
            SyntaxKind::Unit => visitor.visit_unit(),
            SyntaxKind::Tuple(_) if self.keyword() == Some("Some") => {
                self.deserialize_option(visitor)
            }
            SyntaxKind::Fields(_) => self.deserialize_struct("", &[], visitor),
            SyntaxKind::Tuple(items) => self.deserialize_tuple_struct("", items.len(), visitor),
            SyntaxKind::List(_) => self.deserialize_seq(visitor),
            SyntaxKind::Map(_) => self.deserialize_map(visitor),
            SyntaxKind::Scalar if matches!(text, "true" | "false") => {
                self.deserialize_bool(visitor)
            }
            SyntaxKind::Scalar if text.trim_end_matches('#').ends_with('"') => {
                self.deserialize_str(visitor)
            }
            SyntaxKind::Scalar if text.ends_with('\'') => self.deserialize_char(visitor),
            SyntaxKind::Scalar => match (self.scalar("a number", 1), self.scalar("a number", 1)) {
                (Ok(whole), _) => visitor.visit_u64(whole),
                (_, Ok(whole)) => visitor.visit_i64(whole),
                _ => self.deserialize_f64(visitor),
            },
        }
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.deserialize_byte_buf(visitor)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_byte_buf(self.bytes()?)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_unit()
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let Some(inner) = self.optional()? else { return visitor.visit_none() };
        match visitor.visit_some(inner) {
            Ok(value) => Ok(value),
            Err(error) => Err(self.locate_wrapped_error(&inner, error)),
        }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        if self.placeholder.is_none() && self.own_name().is_some() {
            return Err(self.type_error("`()`"));
        }
        self.unit()?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.named_unit(name)?;
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        if name == RAW_VALUE {
            return visitor.visit_str(self.node.text(self.text));
        }
        self.check_name(name)?;
        let inner = self.newtype_payload()?;
        match visitor.visit_newtype_struct(inner) {
            Ok(value) => Ok(value),
            Err(error) => Err(self.locate_wrapped_error(&inner, error)),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_seq(&mut self.list(&Cell::new(0))?)
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        count: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.reject_name(count)?;
        self.deserialize_tuple_struct("", count, visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        count: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.check_name(name)?;
        let consumed = Cell::new(0);
        let value = visitor.visit_seq(&mut self.values(count, &consumed)?)?;
        self.end_of_values(count, consumed.get())?;
        Ok(value)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_map(&mut self.map()?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        names: Names,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.check_name(name)?;
        let value = visitor.visit_map(&mut self.fields(names)?)?;
        self.end_of_fields()?;
        Ok(value)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: Names,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_enum(self.variant(names)?)
    }
}
