//! The typed fields of a message, record or timer, as a full recording keeps them.
//!
//! ```text
//!   Rows(o7, 3, [(0, Row { balance: 90 })]) ──Serialize──▶ op o7 · token 3 · key 0 · balance 90
//! ```
//!
//! The fields are the leaves of the value, in order. Each has the innermost name around it: that of
//! a struct's field, a user's field, or a position that `debug_text!` binds. Readers search by name,
//! so the nesting is not kept.
//!
//! Limits: strings and the leaves after the first [`FIELDS_MAX`] are left out.

use super::{
    debug_text::PositionNames,
    ids::{NodeId, OpId, TxnId},
    symbol::Symbol,
};
use serde::{Serialize, ser};
use std::{fmt, sync::Arc};

/// Bounds the memory of a payload that carries a growing state.
const FIELDS_MAX: usize = 96;

/// The value of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FieldValue {
    /// A number. A `u64` keeps its bits, and a time is in nanoseconds.
    Int(i64),
    Bool(bool),
    Text(Symbol),
    Op(OpId),
    Txn(TxnId),
    Node(NodeId),
}

/// A field's name, which may be empty, and its value.
type Field = (&'static str, FieldValue);

/// The fields of one payload. A message's send and deliveries share them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PayloadFields(Arc<[Field]>);

impl PayloadFields {
    /// Collects the fields of a value. `positions` names those of its tuple variants.
    #[cold]
    pub(crate) fn of<T: Serialize>(value: &T, positions: &[PositionNames]) -> Self {
        let mut fields = Vec::new();
        // The only error is that the list is full.
        _ = value.serialize(Collector { fields: &mut fields, positions, name: "", owner: "" });
        Self(fields.into())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Field> {
        self.0.iter().copied()
    }

    /// Returns whether the payload may have further fields.
    pub(crate) fn is_full(&self) -> bool {
        self.0.len() == FIELDS_MAX
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = FieldValue> + Clone {
        self.0.iter().map(|(_, value)| *value)
    }

    /// Returns the numbers with this name, including the ids of operations and transactions.
    pub(crate) fn numbers(&self, name: &str) -> impl Iterator<Item = i64> {
        let named = self.0.iter().filter(move |(own, _)| own.eq_ignore_ascii_case(name));
        named.filter_map(|(_, value)| match *value {
            FieldValue::Int(number) => Some(number),
            FieldValue::Op(OpId(id)) | FieldValue::Txn(TxnId(id)) => Some(id.into()),
            _ => None,
        })
    }

    /// Returns the first operation that the payload names, itself or by its transaction.
    pub(crate) fn operation(&self) -> Option<OpId> {
        self.values().find_map(|value| match value {
            FieldValue::Op(op) => Some(op),
            FieldValue::Txn(txn) => Some(txn.into()),
            _ => None,
        })
    }
}

/// Ends the serialization after [`FIELDS_MAX`] fields.
#[derive(Debug)]
struct Full;

impl fmt::Display for Full {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the payload has too many fields")
    }
}

impl std::error::Error for Full {}

impl ser::Error for Full {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self
    }
}

type Outcome = Result<(), Full>;

/// Appends the leaves of one value.
struct Collector<'a> {
    fields: &'a mut Vec<Field>,
    positions: &'a [PositionNames],
    name: &'static str,
    /// The struct directly around the value, if any.
    owner: &'static str,
}

impl<'a> Collector<'a> {
    fn push(self, value: FieldValue) -> Outcome {
        self.fields.push((if self.name.is_empty() { self.owner } else { self.name }, value));
        if self.fields.len() < FIELDS_MAX { Ok(()) } else { Err(Full) }
    }

    fn number(self, number: i64) -> Outcome {
        let value = match self.owner {
            "OpId" => FieldValue::Op(OpId(number as u32)),
            "TxnId" => FieldValue::Txn(TxnId(number as u32)),
            "NodeId" => FieldValue::Node(NodeId(number as u16)),
            "Symbol" => FieldValue::Text(Symbol::from_bits(number as u64)),
            _ => FieldValue::Int(number),
        };
        self.push(value)
    }

    fn inner(&mut self, name: &'static str) -> Collector<'_> {
        Collector { fields: self.fields, positions: self.positions, name, owner: "" }
    }

    /// Returns the collector of a named field. The `id` of an `Item` is called `Item`.
    fn field(&mut self, name: &'static str) -> Collector<'_> {
        self.inner(if name == "id" && !self.owner.is_empty() { self.owner } else { name })
    }

    fn names_of(&self, variant: &str, length: usize) -> &'static [&'static str] {
        let fits = |it: &&PositionNames| it.variant == variant && it.names.len() == length;
        self.positions.iter().find(fits).map_or(&[], |it| it.names)
    }

    fn items(self, layout: Layout) -> Items<'a> {
        Items { start: self.fields.len(), outer: self, layout, index: 0 }
    }
}

/// How the items of a compound value get their names.
#[derive(Clone, Copy)]
enum Layout {
    /// Each has the name of the whole.
    List,
    /// A user's field name, which names the second item, or a key and its row.
    Pair,
    Positions(&'static [&'static str]),
}

struct Items<'a> {
    outer: Collector<'a>,
    layout: Layout,
    index: usize,
    /// The number of fields before the first item.
    start: usize,
}

impl Items<'_> {
    fn next(&mut self) -> Collector<'_> {
        let name = match (self.layout, &mut self.outer.fields[self.start..]) {
            (Layout::Positions(names), _) => names.get(self.index).copied().unwrap_or_default(),
            (Layout::Pair, [(_, FieldValue::Text(name))]) => {
                let name = name.as_str();
                self.outer.fields.pop();
                name
            }
            (Layout::Pair, [(name @ "rows", FieldValue::Int(_))]) => {
                *name = "key";
                self.outer.name
            }
            _ => self.outer.name,
        };
        self.index += 1;
        self.outer.inner(name)
    }
}

macro_rules! numbers {
    ($($method:ident $number:ty),*) => {
        $(fn $method(self, value: $number) -> Outcome {
            self.number(value as i64)
        })*
    };
}

macro_rules! left_out {
    ($($method:ident($($argument:ty),*)),*) => {
        $(fn $method(self $(, _: $argument)*) -> Outcome {
            Ok(())
        })*
    };
}

#[expect(clippy::cast_lossless, reason = "one macro for all widths")]
impl<'a> ser::Serializer for Collector<'a> {
    type Ok = ();
    type Error = Full;
    type SerializeSeq = Items<'a>;
    type SerializeTuple = Items<'a>;
    type SerializeTupleStruct = Items<'a>;
    type SerializeTupleVariant = Items<'a>;
    type SerializeMap = Items<'a>;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    numbers!(
        serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_u8 u8,
        serialize_u16 u16, serialize_u32 u32, serialize_u64 u64
    );
    left_out!(
        serialize_char(char),
        serialize_str(&str),
        serialize_bytes(&[u8]),
        serialize_i128(i128),
        serialize_u128(u128),
        serialize_none(),
        serialize_unit(),
        serialize_unit_struct(&'static str)
    );

    fn serialize_i64(self, value: i64) -> Outcome {
        self.number(value)
    }
    fn serialize_bool(self, value: bool) -> Outcome {
        self.push(FieldValue::Bool(value))
    }
    fn serialize_f32(self, _: f32) -> Outcome {
        Ok(())
    }
    fn serialize_f64(self, _: f64) -> Outcome {
        Ok(())
    }
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Outcome {
        value.serialize(self)
    }
    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Outcome {
        self.push(FieldValue::Text(Symbol::new(variant)))
    }
    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        owner: &'static str,
        value: &T,
    ) -> Outcome {
        value.serialize(Self { owner, ..self })
    }
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        mut self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Outcome {
        let name = self.names_of(variant, 1).first().copied().unwrap_or(self.name);
        value.serialize(self.inner(name))
    }
    fn serialize_seq(self, _: Option<usize>) -> Result<Items<'a>, Full> {
        Ok(self.items(Layout::List))
    }
    fn serialize_map(self, _: Option<usize>) -> Result<Items<'a>, Full> {
        Ok(self.items(Layout::Pair))
    }
    fn serialize_tuple(self, length: usize) -> Result<Items<'a>, Full> {
        Ok(self.items(if length == 2 { Layout::Pair } else { Layout::List }))
    }
    fn serialize_tuple_struct(self, name: &'static str, length: usize) -> Result<Items<'a>, Full> {
        let names = self.names_of(name, length);
        Ok(self.items(Layout::Positions(names)))
    }
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        length: usize,
    ) -> Result<Items<'a>, Full> {
        self.serialize_tuple_struct(variant, length)
    }
    fn serialize_struct(self, owner: &'static str, _: usize) -> Result<Self, Full> {
        Ok(Self { owner, ..self })
    }
    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self, Full> {
        Ok(Self { owner: "", ..self })
    }
}

macro_rules! compounds {
    ($($kind:ident for $type:ident: $method:ident($($name:ident)?) => $collector:ident;)*) => {
        $(impl ser::$kind for $type<'_> {
            type Ok = ();
            type Error = Full;

            fn $method<T: Serialize + ?Sized>(
                &mut self,
                $($name: &'static str,)?
                value: &T,
            ) -> Outcome {
                value.serialize(self.$collector($($name)?))
            }
            fn end(self) -> Outcome {
                Ok(())
            }
        })*
    };
}

compounds! {
    SerializeSeq for Items: serialize_element() => next;
    SerializeTuple for Items: serialize_element() => next;
    SerializeTupleStruct for Items: serialize_field() => next;
    SerializeTupleVariant for Items: serialize_field() => next;
    SerializeStruct for Collector: serialize_field(name) => field;
    SerializeStructVariant for Collector: serialize_field(name) => field;
}

impl ser::SerializeMap for Items<'_> {
    type Ok = ();
    type Error = Full;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Outcome {
        self.start = self.outer.fields.len();
        key.serialize(self.next())
    }
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Outcome {
        value.serialize(self.next())
    }
    fn end(self) -> Outcome {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{FieldValue::*, *};
    use crate::base::{
        debug_text::{debug_text, marked, take_position_names},
        fields::{Fields, Scalar},
    };

    #[derive(Serialize)]
    enum Message {
        Rows(OpId, u64, Vec<(u32, bool)>),
        Call { to: Option<NodeId>, fields: Fields },
    }

    debug_text!(Message {
        Self::Rows(op, token, rows) => "Rows({op}, {token}, {rows:?})";
        Self::Call { to, fields } => "Call({to:?}, {fields:?})";
    });

    /// Returns the fields extracted from a message, after formatting it to collect their names.
    fn fields_of(message: &Message) -> Vec<Field> {
        marked(message);
        PayloadFields::of(message, &take_position_names()).0.to_vec()
    }

    #[test]
    fn positions_are_named_by_their_bindings() {
        let fields = fields_of(&Message::Rows(OpId(7), 3, vec![(5, true)]));
        let expected =
            [("op", Op(OpId(7))), ("token", Int(3)), ("key", Int(5)), ("rows", Bool(true))];
        assert_eq!(fields, expected);
    }

    #[test]
    fn user_defined_fields_keep_their_names() {
        let fields = [("order", Scalar::Int(8)), ("status", Scalar::Text("paid".into()))];
        let fields = fields.into_iter().map(|(name, value)| (name.into(), value)).collect();
        assert_eq!(
            fields_of(&Message::Call { to: Some(NodeId(2)), fields }),
            [("to", Node(NodeId(2))), ("order", Int(8)), ("status", Text("paid".into()))]
        );
    }

    #[test]
    fn a_large_payload_keeps_its_first_fields() {
        assert_eq!(fields_of(&Message::Rows(OpId(1), 0, vec![(0, true); 1000])).len(), FIELDS_MAX);
    }
}
