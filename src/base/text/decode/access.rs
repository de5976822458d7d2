//! Serde access types for sequences, structs, maps and enum variants.
//!
//! ```text
//! [a, b]         SeqReader       `groups[0]`, `groups[1]`
//! (x: a, y: b)   StructReader    `x`, `y`, then placeholders for missing fields
//! {k: a}         MapReader       `k`
//! Name …         VariantReader   the name selects the variant; the payload is one of the above
//! ```
//!
//! These types also build the path that error messages use for each value. Logic that does not
//! depend on the value's type is kept in non-generic functions, which are compiled once.
//!
//! Limits: the paths are for display and are not always valid for `--set`.

use std::cell::Cell;

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::{
    super::source::{Field, Span, SyntaxNode},
    error::{DecodeError, ErrorLocation, Names},
    placeholder::Placeholder,
    reader::Reader,
};

/// Reads the items of a list or tuple, or placeholders for a tuple's items.
pub(super) struct SeqReader<'t> {
    reader: Reader<'t>,
    /// The length of a tuple, or zero for a list.
    count: usize,
    /// The number of items read so far.
    consumed: &'t Cell<usize>,
    path: String,
    field: String,
}

impl<'t> SeqReader<'t> {
    pub(super) fn new(reader: Reader<'t>, count: usize, consumed: &'t Cell<usize>) -> Self {
        SeqReader { reader, count, consumed, path: String::new(), field: String::new() }
    }

    #[inline(never)]
    fn next(&mut self) -> Option<Reader<'_>> {
        let at = self.consumed.get();
        if self.reader.placeholder.is_some() || self.reader.is_one_number_for_pair(self.count) {
            self.consumed.set(at + 1);
            return (at < self.count).then_some(self.reader);
        }
        let item = self.reader.node.items().get(at)?;
        self.path = format!("{}[{at}]", self.reader.path);
        self.field = match (self.reader.own_name(), self.reader.field) {
            (Some(name), _) => name.to_owned(),
            (None, "") => String::new(),
            (None, field) => format!("{field}[{at}]"),
        };
        self.consumed.set(at + 1);
        Some(self.reader.child(item, &self.path, &self.field))
    }
}

/// Implemented on a reference, like the other access traits, so that serde visitors need no drop
/// code at each exit.
impl<'de> SeqAccess<'de> for &mut SeqReader<'_> {
    type Error = DecodeError;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, DecodeError> {
        let Some(item) = self.next() else { return Ok(None) };
        item.read(seed).map(Some)
    }
}

/// Reads a struct's fields, omitting skipped ones and adding placeholders for missing ones.
pub(super) struct StructReader<'t> {
    reader: Reader<'t>,
    fields: std::slice::Iter<'t, Field>,
    /// The field whose name was read last, or `None` for a placeholder.
    value: Option<&'t Field>,
    /// A stack of placeholder fields still to be read.
    placeholders: Vec<(&'static str, Placeholder)>,
    path: String,
}

impl<'t> StructReader<'t> {
    pub(super) fn new(reader: Reader<'t>, names: Names) -> Self {
        let (fields, placeholders) = match reader.placeholder {
            Some(placeholder) => {
                (&[][..], names.iter().rev().map(|&name| (name, placeholder)).collect())
            }
            None => {
                (reader.node.fields(), reader.repairs.placeholder_fields(reader.node.span.start))
            }
        };
        StructReader {
            reader,
            fields: fields.iter(),
            value: None,
            placeholders,
            path: String::new(),
        }
    }

    /// Returns the next field name and its span.
    #[inline(never)]
    fn name(&mut self) -> Option<(NameReader<'t>, Span)> {
        let skipped = &self.reader.repairs.skipped;
        self.value = self.fields.find(|field| !skipped.contains(&field.name.start));
        match (self.value, self.placeholders.last()) {
            (Some(field), _) => Some((NameReader(field.name(self.reader.text)), field.name)),
            (None, Some((name, _))) => Some((NameReader(name), self.reader.node.anchor())),
            (None, None) => None,
        }
    }

    #[inline(never)]
    fn locate_error(&self, span: Span, error: DecodeError) -> DecodeError {
        error.or_location(|| ErrorLocation { start: span.start, ..self.reader.location_at(span) })
    }

    #[inline(never)]
    fn value(&mut self) -> Reader<'_> {
        let Some(field) = self.value else {
            let made_up = self.placeholders.pop().map(|(_, placeholder)| placeholder);
            return Reader { placeholder: made_up, ..self.reader };
        };
        let name = field.name(self.reader.text);
        let separator = if self.reader.path.is_empty() { "" } else { "." };
        self.path.clear();
        self.path.extend([self.reader.path, separator, name]);
        self.reader.child(&field.value, &self.path, name)
    }
}

impl<'de> MapAccess<'de> for &mut StructReader<'_> {
    type Error = DecodeError;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, DecodeError> {
        let Some((name, span)) = self.name() else { return Ok(None) };
        match seed.deserialize(name) {
            Ok(key) => Ok(Some(key)),
            Err(error) => Err(self.locate_error(span, error)),
        }
    }

    #[inline(never)]
    fn next_value_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<S::Value, DecodeError> {
        self.value().read(seed)
    }
}

/// Reads the entries of a map.
pub(super) struct MapReader<'t> {
    reader: Reader<'t>,
    entries: &'t [(SyntaxNode, SyntaxNode)],
    path: String,
}

impl<'t> MapReader<'t> {
    pub(super) fn new(reader: Reader<'t>, entries: &'t [(SyntaxNode, SyntaxNode)]) -> Self {
        MapReader { reader, entries, path: String::new() }
    }

    #[inline(never)]
    fn value(&mut self) -> Reader<'_> {
        let [(key, value), rest @ ..] = self.entries else {
            unreachable!("a value is read after its key")
        };
        self.entries = rest;
        let field = key.string(self.reader.text).unwrap_or(key.text(self.reader.text));
        self.path = format!("{}.{field}", self.reader.path);
        self.reader.child(value, &self.path, field)
    }
}

impl<'de> MapAccess<'de> for &mut MapReader<'_> {
    type Error = DecodeError;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, DecodeError> {
        let Some((key, _)) = self.entries.first() else { return Ok(None) };
        self.reader.child(key, self.reader.path, self.reader.field).read(seed).map(Some)
    }

    #[inline(never)]
    fn next_value_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<S::Value, DecodeError> {
        self.value().read(seed)
    }
}

/// A deserializer for a field or variant name.
#[derive(Clone, Copy)]
pub(super) struct NameReader<'t>(&'t str);

impl<'de> Deserializer<'de> for NameReader<'_> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_str(self.0)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_str(self.0)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct enum ignored_any
    }
}

/// Reads an enum variant: `name` selects it and `reader` reads its payload.
pub(super) struct VariantReader<'t> {
    pub(super) name: &'t str,
    pub(super) reader: Reader<'t>,
}

impl VariantReader<'_> {
    #[inline(never)]
    fn locate_error(&self, error: DecodeError) -> DecodeError {
        error.or_location(|| self.reader.location_at(self.reader.node.anchor()))
    }
}

impl<'de, 't> EnumAccess<'de> for VariantReader<'t> {
    type Error = DecodeError;
    type Variant = Reader<'t>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Reader<'t>), DecodeError> {
        match seed.deserialize(NameReader(self.name)) {
            Ok(variant) => Ok((variant, self.reader)),
            Err(error) => Err(self.locate_error(error)),
        }
    }
}

impl<'de> VariantAccess<'de> for Reader<'_> {
    type Error = DecodeError;

    #[inline(never)]
    fn unit_variant(self) -> Result<(), DecodeError> {
        if self.placeholder.is_some() || self.is_bare() {
            return Ok(());
        }
        let name = self.own_name().unwrap_or_default();
        Err(self.type_error(format!("the bare name `{name}`")))
    }

    #[inline(never)]
    fn newtype_variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<S::Value, DecodeError> {
        // A short form such as `3` for `Exactly(3)` has no name, and is its own payload.
        let payload = if self.own_name().is_some() { self.newtype_payload()? } else { self };
        payload.read(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(
        self,
        count: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_tuple_struct("", count, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        names: Names,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_struct("", names, visitor)
    }
}
