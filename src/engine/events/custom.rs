//! Custom types: protocol-specific requests, responses and facts with named fields.
//!
//! ```text
//!   words! { pub struct Appended { stream: u32, amount: i64, by: NodeId } }
//!      ├─ encode ──▶ CustomValue { kind, numbers } ──facts()──▶ Fact::Own, Fact::Own, …
//!      └─ decode ◀── FactDecoder ◀───────────────────────────── consecutive facts form one value
//!   displayed:  Appended stream 7 amount -40 by n2        in a scenario:  Appended(stream: 7, …)
//! ```
//!
//! A custom value is transported as `Fact::Own` facts of two numbers each, so checkers and
//! exporters that match on `Operation`, `Answer` and `Fact` need not be generic. Its type tag is
//! the hash of its name with the top bit set, which manually assigned tags leave clear. No tag
//! registry is needed; a collision within a protocol is detected when it is configured.
//!
//! Limits: a value has at most 65,535 numbers. Protocols without custom types run none of this
//! code.

pub use super::decoder::{DecodedValue, FactDecoder};
use super::{
    facts::{Fact, Facts},
    format::DynamicValue,
    operations::Operation,
    signal::{Signal, SignalKind},
};
use crate::base::{
    ids::{ClientId, NodeId, OpId, TxnId},
    list::List,
};
use serde::Serialize;

/// A custom request, response or fact type, declared with [`words!`](crate::words).
pub trait CustomType: Sized {
    /// The type's name and fields.
    const INFO: &'static CustomTypeInfo;

    /// Appends the encoded fields to `numbers`.
    fn put(&self, numbers: &mut Vec<i64>);

    /// Decodes a value from `numbers`. Returns `None` if they do not fit this type.
    fn take(numbers: &mut NumberCursor<'_>) -> Option<Self>;

    /// Encodes the value with its type tag.
    #[doc(alias = "encode")]
    fn say(&self) -> CustomValue {
        let mut numbers = List::new();
        self.put(&mut numbers);
        CustomValue { kind: Self::INFO.kind, numbers }
    }

    /// Encodes the value as the operation of a [`ClientRequest`](crate::engine::clients::ClientRequest). If
    /// it has more than two numbers, or the first exceeds 32 bits,
    /// [`Workload::word`](crate::engine::clients::Workload::word) must also return it.
    fn operation(&self) -> Operation {
        self.say().operation()
    }
}

/// Static metadata of a custom type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CustomTypeInfo {
    /// The type tag in facts and operations.
    pub kind: u32,
    /// The type's name.
    pub name: &'static str,
    /// The type's doc comment.
    pub doc: &'static str,
    /// The name and type of each field.
    pub fields: &'static [(&'static str, FieldType)],
}

/// The type of a field in a custom type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum FieldType {
    /// A signed integer.
    Number,
    /// An unsigned 64-bit integer.
    Natural,
    /// A node id.
    Node,
    /// A client id.
    Client,
    /// An operation id.
    Operation,
    /// A transaction id.
    Transaction,
    /// A list of values.
    List(&'static FieldType),
    /// An optional value.
    Maybe(&'static FieldType),
    /// A nested custom type.
    Word(&'static CustomTypeInfo),
    /// A name that a user chose.
    Name,
    /// Named values whose names are part of the encoding.
    Map,
}

/// The bit that is set in the tag of every custom type.
const CUSTOM_BIT: u32 = 1 << 31;
/// The type tag of continuation events, which carry the rest of a custom value that does not fit in
/// one checker event.
const CONTINUATION: u32 = CUSTOM_BIT;

/// The tag of a request that calls an operation by name.
pub(crate) const CALL_KIND: u32 = kind("Call");

/// Computes a custom type's tag: the FNV-1a hash of its name, with the top bit set.
pub const fn kind(name: &str) -> u32 {
    let bytes = name.as_bytes();
    let mut hash = 0x811C_9DC5_u32;
    let mut index = 0;
    while index < bytes.len() {
        hash = (hash ^ bytes[index] as u32).wrapping_mul(0x0100_0193);
        index += 1;
    }
    if hash | CUSTOM_BIT == CONTINUATION { CUSTOM_BIT | 1 } else { hash | CUSTOM_BIT }
}

/// Returns whether a tag belongs to a custom type.
#[inline]
pub(crate) const fn is_custom(kind: u32) -> bool {
    kind & CUSTOM_BIT != 0
}

/// Returns whether a tag marks the rest of a custom value.
#[inline]
pub(crate) const fn is_continuation(kind: u32) -> bool {
    kind == CONTINUATION
}

/// An encoded value of a custom type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CustomValue {
    /// The type tag.
    pub kind: u32,
    /// The encoded fields, in order.
    pub numbers: List<i64>,
}

impl CustomValue {
    /// Decodes the value, if it has type `W`.
    #[inline]
    pub fn decode<W: CustomType>(&self) -> Option<W> {
        if self.kind != W::INFO.kind {
            return None;
        }
        let mut numbers = NumberCursor(&self.numbers);
        // Operations are zero-padded to two numbers.
        W::take(&mut numbers).filter(|_| numbers.0.iter().all(|rest| *rest == 0))
    }

    /// Extracts the custom request from an operation, which holds only its first two encoded
    /// integers.
    pub fn from_operation(operation: Operation) -> Option<Self> {
        match operation {
            Operation::Own { kind, key, value } if is_custom(kind) => {
                Some(Self { kind, numbers: List::from([i64::from(key), value]) })
            }
            _ => None,
        }
    }

    /// Returns an operation with the value's type tag and first two encoded integers.
    pub fn operation(&self) -> Operation {
        let number = |index: usize| self.numbers.get(index).copied().unwrap_or(0);
        Operation::Own { kind: self.kind, key: number(0) as u32, value: number(1) }
    }

    /// Splits the value into the `Fact::Own` events that transport it.
    pub fn facts(&self, role: ValueRole) -> impl Iterator<Item = Fact> + '_ {
        let (head, pairs, last) = split_into_facts(self.kind, role, &self.numbers);
        std::iter::once(head).chain(pairs).chain(last)
    }
}

/// Returns the first fact of a value, its continuations with two numbers, and one with a last number.
#[inline(always)]
fn split_into_facts(
    kind: u32,
    role: ValueRole,
    numbers: &[i64],
) -> (Fact, impl Iterator<Item = Fact> + '_, Option<Fact>) {
    let length = u16::try_from(numbers.len()).expect("a custom value has at most 65535 numbers");
    let (first, rest) = numbers.split_first().map_or((0, &[][..]), |(one, all)| (*one, all));
    let head = Fact::Own { kind, key: role.to_key() | u64::from(length), value: first };
    let continuation = |key: i64, value| Fact::Own { kind: CONTINUATION, key: key as u64, value };
    let pairs = rest.chunks_exact(2);
    let last = pairs.remainder().first().map(|&number| continuation(number, 0));
    (head, pairs.map(move |pair| continuation(pair[0], pair[1])), last)
}

/// Whether a custom value is a checker event, a client request or a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ValueRole {
    /// An event that a log record reports to the checkers.
    States,
    /// The request of this operation.
    Asks(OpId),
    /// A response to this operation.
    Answers(OpId),
}

impl ValueRole {
    #[inline]
    fn to_key(self) -> u64 {
        let of = |role: u64, op: OpId| u64::from(op.0) << 32 | role << 16;
        match self {
            Self::States => 0,
            Self::Asks(op) => of(1, op),
            Self::Answers(op) => of(2, op),
        }
    }

    #[inline]
    pub(super) fn from_key(key: u64) -> Self {
        let op = OpId((key >> 32) as u32);
        match key >> 16 & 0xFFFF {
            0 => Self::States,
            1 => Self::Asks(op),
            _ => Self::Answers(op),
        }
    }
}

/// A cursor over the numbers of an encoded value.
#[derive(Clone, Copy, Debug)]
pub struct NumberCursor<'a>(pub(crate) &'a [i64]);

impl NumberCursor<'_> {
    /// Reads the next number.
    #[inline]
    pub fn number(&mut self) -> Option<i64> {
        let (first, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*first)
    }
}

impl Facts {
    /// Reports a value of a custom type to the checkers.
    pub fn emit_custom(&mut self, value: &impl CustomType) {
        fn kind_of<W: CustomType>(_: &W) -> u32 {
            W::INFO.kind
        }
        value.put(&mut self.encode_buffer);
        self.emit_encoded(kind_of(value));
    }

    pub(super) fn emit_encoded(&mut self, kind: u32) {
        let (head, pairs, last) = split_into_facts(kind, ValueRole::States, &self.encode_buffer);
        self.emitted.push(head);
        self.emitted.extend(pairs);
        if let Some(last) = last {
            self.emitted.push(last);
        }
        self.encode_buffer.clear();
    }
}

/// A type that can be a field of a custom type.
pub trait CustomField: Sized {
    /// The field's type descriptor.
    const SHAPE: FieldType;
    /// Appends the encoded field to `numbers`.
    fn put(&self, numbers: &mut Vec<i64>);
    /// Decodes the field from `numbers`.
    fn take(numbers: &mut NumberCursor<'_>) -> Option<Self>;
}

macro_rules! fields {
    ($($type:ty, $shape:ident, $put:expr, $take:expr;)*) => {$(
        impl CustomField for $type {
            const SHAPE: FieldType = FieldType::$shape;
            #[inline]
            fn put(&self, numbers: &mut Vec<i64>) {
                let put: fn($type) -> i64 = $put;
                numbers.push(put(*self));
            }
            #[inline]
            fn take(numbers: &mut NumberCursor<'_>) -> Option<Self> {
                let take: fn(i64) -> Option<$type> = $take;
                take(numbers.number()?)
            }
        }
    )*};
}

fields! {
    u16, Number, i64::from, |number| number.try_into().ok();
    u32, Number, i64::from, |number| number.try_into().ok();
    i64, Number, |number| number, Some;
    u64, Natural, |number| number as i64, |number| Some(number as u64);
    NodeId, Node, |node| node.0.into(), |number| number.try_into().ok().map(NodeId);
    ClientId, Client, |client| client.0.into(), |number| number.try_into().ok().map(ClientId);
    OpId, Operation, |op| op.0.into(), |number| number.try_into().ok().map(OpId);
    TxnId, Transaction, |txn| txn.0.into(), |number| number.try_into().ok().map(TxnId);
}

macro_rules! lists {
    ($($list:ident),*) => {$(
        impl<T: CustomField> CustomField for $list<T> {
            const SHAPE: FieldType = FieldType::List(&T::SHAPE);
            fn put(&self, numbers: &mut Vec<i64>) {
                numbers.push(self.len() as i64);
                self.iter().for_each(|item| item.put(numbers));
            }
            fn take(numbers: &mut NumberCursor<'_>) -> Option<Self> {
                (0..numbers.number()?).map(|_| T::take(numbers)).collect()
            }
        }
    )*};
}

lists!(Vec, List);

impl<T: CustomField> CustomField for Option<T> {
    const SHAPE: FieldType = FieldType::Maybe(&T::SHAPE);
    fn put(&self, numbers: &mut Vec<i64>) {
        numbers.push(self.is_some().into());
        self.iter().for_each(|item| item.put(numbers));
    }
    fn take(numbers: &mut NumberCursor<'_>) -> Option<Self> {
        if numbers.number()? == 0 { Some(None) } else { T::take(numbers).map(Some) }
    }
}

/// Declares custom types: plain structs whose fields are integers, ids, other custom types, or
/// lists and options of these.
///
/// ```
/// splitbrain::words! {
///     /// An event was appended to a stream.
///     pub struct Appended { stream: u32, amount: i64, seen: Vec<u32> }
/// }
/// use splitbrain::prelude::CustomType as _;
///
/// let appended = Appended { stream: 7, amount: -40, seen: vec![1, 2] };
/// assert_eq!(appended.to_string(), "Appended stream 7 amount -40 seen [1, 2]");
/// assert_eq!(appended.say().decode::<Appended>(), Some(appended));
/// ```
#[macro_export]
macro_rules! words {
    ($(
        $(#[doc = $doc:literal])+
        $visible:vis struct $name:ident { $($field:ident: $type:ty),* $(,)? }
    )+) => {$(
        $(#[doc = $doc])+
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(missing_docs, reason = "the type's doc describes its fields")]
        $visible struct $name { $(pub $field: $type),* }

        impl $crate::engine::events::custom::CustomType for $name {
            const INFO: &'static $crate::engine::events::custom::CustomTypeInfo = &$crate::engine::events::custom::CustomTypeInfo {
                kind: $crate::engine::events::custom::kind(stringify!($name)),
                name: stringify!($name),
                doc: concat!($($doc),+),
                fields: &[$(
                    (stringify!($field), <$type as $crate::engine::events::custom::CustomField>::SHAPE)
                ),*],
            };

            #[allow(unused_variables, reason = "a type may have no fields")]
            fn put(&self, numbers: &mut Vec<i64>) {
                $($crate::engine::events::custom::CustomField::put(&self.$field, numbers);)*
            }

            #[allow(unused_variables, reason = "a type may have no fields")]
            fn take(numbers: &mut $crate::engine::events::custom::NumberCursor<'_>) -> Option<Self> {
                Some(Self { $($field: $crate::engine::events::custom::CustomField::take(numbers)?),* })
            }
        }

        impl $crate::engine::events::custom::CustomField for $name {
            const SHAPE: $crate::engine::events::custom::FieldType =
                $crate::engine::events::custom::FieldType::Word(<Self as $crate::engine::events::custom::CustomType>::INFO);

            fn put(&self, numbers: &mut Vec<i64>) {
                $crate::engine::events::custom::CustomType::put(self, numbers);
            }

            fn take(numbers: &mut $crate::engine::events::custom::NumberCursor<'_>) -> Option<Self> {
                $crate::engine::events::custom::CustomType::take(numbers)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let info = <Self as $crate::engine::events::custom::CustomType>::INFO;
                f.write_str(&info.spell(&$crate::engine::events::custom::CustomType::say(self)))
            }
        }
    )+};
}

impl CustomTypeInfo {
    /// Encodes a value of this single-field type as a checker event, without allocating.
    pub(crate) fn encode_single(&self, number: u32) -> Fact {
        debug_assert_eq!(self.fields.len(), 1, "{} has a single number", self.name);
        Fact::Own { kind: self.kind, key: 1, value: number.into() }
    }

    /// Returns the field of this single-field type, if the `Signal` reports or replays such a
    /// value.
    pub(crate) fn decode_single(&self, signal: &Signal) -> Option<u32> {
        let (SignalKind::Stated(_, fact) | SignalKind::Replayed(_, fact)) = signal.what else {
            return None;
        };
        match fact {
            Fact::Own { kind, key: 1, value } if kind == self.kind => value.try_into().ok(),
            _ => None,
        }
    }

    /// Returns whether the `Signal` reports or replays a value of this single-field type.
    pub(crate) fn matches(&self, signal: &Signal) -> bool {
        self.decode_single(signal).is_some()
    }

    /// Formats a value of this type for display.
    pub fn spell(&'static self, custom: &CustomValue) -> String {
        DynamicValue::of(self, custom)
            .map_or_else(|| format!("{custom:?}"), |value| value.words(&|node| node.to_string()))
    }
}
