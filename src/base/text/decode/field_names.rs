//! Finds the fields that a struct would ignore, because it lacks `deny_unknown_fields`.
//!
//! A derived `Deserialize` passes the names of its fields, with their aliases, to the deserializer.
//! This one only keeps them.

use super::NamedValue;
use crate::base::text::{
    diagnostic::{Code, Diagnostic},
    source::SyntaxKind,
};
use serde::{
    Deserializer,
    de::{DeserializeOwned, Error as _, Visitor, value::Error},
};

impl NamedValue<'_> {
    /// Returns an error for each argument that is no field of `T`, if `T` is a plain struct.
    pub(crate) fn unknown_fields<T: DeserializeOwned>(&self, text: &str) -> Vec<Diagnostic> {
        let mut names = None;
        _ = T::deserialize(FieldNames(&mut names));
        let (Some(names), Ok(root)) = (names, self.root(text)) else { return Vec::new() };
        let SyntaxKind::Fields(fields) = root.kind else { return Vec::new() };

        let mut errors = Vec::new();
        for field in fields.iter().filter(|field| !names.contains(&field.name.of(text))) {
            let name = field.name.of(text);
            let message = format!("unknown field `{name}` in `{}`", self.name);
            let error = Diagnostic::error(Code::UnknownField, field.name, message);
            errors.push(error.label("not a field").suggest(name, "fields", names.iter().copied()));
        }
        errors
    }
}

struct FieldNames<'a>(&'a mut Option<&'static [&'static str]>);

impl<'de> Deserializer<'de> for FieldNames<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("there is no value"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        *self.0 = Some(names);
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option
        unit unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
