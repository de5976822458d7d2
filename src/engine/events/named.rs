//! Named events: a name and named fields, which a user's rules can refer to.
//!
//! ```text
//!   emit_event("psp.charge", order 7) ──▶ [name · count · field|tag · value · …] ──▶ Fact::Own …
//!                                                                NamedEvent::decode ◀──┘
//! ```
//!
//! An event travels as a custom value, so witnesses, rechecks, the explorer and reports need no
//! second channel, and it stays outside the trace hash. It carries its own field names, because a
//! program in another language does not declare their order.
//!
//! Limits: names are interned and must not grow with the data. Text values are copied, and cut off
//! after [`TEXT_BYTES_MAX`] bytes. An event keeps its first [`FIELDS_MAX`] fields.

use super::{
    custom::{CustomField, CustomTypeInfo, CustomValue, FieldType, NumberCursor, kind},
    facts::Facts,
};
use crate::base::{
    fields::{Fields, Scalar},
    symbol::{Symbol, TAG_MASK},
};
use std::{borrow::Cow, fmt};

/// The longest text value of an event, in bytes.
pub const TEXT_BYTES_MAX: usize = 1024;
/// The maximum number of fields of an event.
pub const FIELDS_MAX: usize = 256;

/// The name of the event that carries a line that a user's program printed, in its field `text`.
pub(crate) const PRINT_EVENT: &str = "print";

/// The custom type that transports named events. Its name is no Rust identifier, so no type
/// declared with `words!` has it.
pub(crate) const EVENT: &CustomTypeInfo = &CustomTypeInfo {
    kind: kind("named event"),
    name: "named event",
    doc: "An event with a name and named fields.",
    fields: &[("name", FieldType::Name), ("fields", FieldType::Map)],
};

// The type of a value, in the low bits of its field's name.
const INT: u64 = 0;
const BOOL: u64 = 1;
const SYMBOL: u64 = 2;
const TEXT: u64 = 3;

/// The value of an event's field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[non_exhaustive]
pub enum EventValue {
    /// An integer.
    Int(i64),
    /// A boolean.
    Bool(bool),
    /// A text.
    Text(Cow<'static, str>),
}

macro_rules! event_values {
    ($($variant:ident: $($type:ty),*;)*) => {$($(
        impl From<$type> for EventValue {
            fn from(value: $type) -> Self {
                Self::$variant(value.into())
            }
        }
    )*)*};
}

event_values! {
    Int: u8, u16, u32, i32, i64;
    Bool: bool;
    Text: &'static str, String;
}

impl From<Scalar> for EventValue {
    fn from(value: Scalar) -> Self {
        match value {
            Scalar::Int(number) => Self::Int(number),
            Scalar::Bool(truth) => Self::Bool(truth),
            Scalar::Text(text) => Self::Text(text.as_str().into()),
            other => Self::Text(other.to_string().into()),
        }
    }
}

/// Formats text without quotes.
impl fmt::Display for EventValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(number) => write!(f, "{number}"),
            Self::Bool(truth) => write!(f, "{truth}"),
            Self::Text(text) => f.write_str(text),
        }
    }
}

/// The declaration of an event that a protocol may emit. Rules are checked against it at load time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EventSchema {
    /// The event's name.
    pub name: String,
    /// A sentence that says when the event is emitted.
    pub doc: String,
    /// The names of its fields.
    pub fields: Vec<String>,
    /// Whether it may have fields that are not known at load time.
    pub has_other_fields: bool,
}

impl EventSchema {
    /// Declares an event with exactly these fields.
    pub fn new(name: impl Into<String>, doc: impl Into<String>, fields: &[&str]) -> Self {
        let fields = fields.iter().map(|&field| field.to_owned()).collect();
        Self { name: name.into(), doc: doc.into(), fields, has_other_fields: false }
    }
}

/// A decoded event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NamedEvent {
    pub(crate) name: Symbol,
    pub(crate) fields: Vec<(Symbol, EventValue)>,
}

impl NamedEvent {
    pub(crate) fn encode(&self) -> CustomValue {
        let mut numbers = vec![self.name.bits() as i64, self.fields.len() as i64];
        self.fields.iter().for_each(|(name, value)| put_value(*name, value, &mut numbers));
        CustomValue { kind: EVENT.kind, numbers: numbers.into() }
    }

    /// Decodes a custom value, if it is a named event.
    pub(crate) fn decode(custom: &CustomValue) -> Option<Self> {
        if custom.kind != EVENT.kind {
            return None;
        }
        let numbers = &mut NumberCursor(&custom.numbers);
        Some(Self { name: Symbol::take(numbers)?, fields: take_map(numbers)? })
    }
}

impl Facts {
    /// Reports a named event to the checkers. Declare it in
    /// [`Protocol::declarations`](crate::engine::api::protocol::Protocol::declarations).
    pub fn emit_event(&mut self, name: &str, fields: &[(&str, EventValue)]) {
        let numbers = &mut self.encode_buffer;
        let fields = &fields[..fields.len().min(FIELDS_MAX)];
        Symbol::new(name).put(numbers);
        numbers.push(fields.len() as i64);
        fields.iter().for_each(|(name, value)| put_value(Symbol::new(name), value, numbers));
        self.emit_encoded(EVENT.kind);
    }

    /// Like [`Self::emit_event`], for names and values that are already interned.
    pub(crate) fn emit_fields(&mut self, name: Symbol, fields: &Fields) {
        name.put(&mut self.encode_buffer);
        fields.put(&mut self.encode_buffer);
        self.emit_encoded(EVENT.kind);
    }
}

#[inline(always)]
fn put_scalar(name: Symbol, value: Scalar, numbers: &mut Vec<i64>) {
    let (tag, number) = match value {
        Scalar::Int(number) => (INT, number),
        Scalar::Bool(truth) => (BOOL, truth.into()),
        Scalar::Text(text) => (SYMBOL, text.bits() as i64),
        other => return put_spelling(name, other, numbers),
    };
    // Unlike `extend`, this calls no `memcpy`.
    numbers.push((name.bits() | tag) as i64);
    numbers.push(number);
}

/// Encodes a decimal, time or uuid as a text.
#[inline(never)]
fn put_spelling(name: Symbol, value: Scalar, numbers: &mut Vec<i64>) {
    put_value(name, &value.into(), numbers);
}

fn put_value(name: Symbol, value: &EventValue, numbers: &mut Vec<i64>) {
    let text = match value {
        EventValue::Int(number) => return put_scalar(name, Scalar::Int(*number), numbers),
        EventValue::Bool(truth) => return put_scalar(name, Scalar::Bool(*truth), numbers),
        EventValue::Text(text) => text,
    };
    let length = (0..=text.len().min(TEXT_BYTES_MAX)).rfind(|&end| text.is_char_boundary(end));
    let bytes = &text.as_bytes()[..length.unwrap_or(0)];
    numbers.extend([(name.bits() | TEXT) as i64, bytes.len() as i64]);
    numbers.extend(bytes.chunks(8).map(|chunk| {
        let mut word = [0; 8];
        word[..chunk.len()].copy_from_slice(chunk);
        i64::from_le_bytes(word)
    }));
}

fn scalar(tag: u64, number: i64) -> Option<Scalar> {
    match tag {
        INT => Some(Scalar::Int(number)),
        BOOL => Some(Scalar::Bool(number != 0)),
        SYMBOL => Some(Scalar::Text(Symbol::from_bits(number as u64))),
        _ => None,
    }
}

/// Decodes a value of [`FieldType::Map`].
pub(crate) fn take_map(numbers: &mut NumberCursor<'_>) -> Option<Vec<(Symbol, EventValue)>> {
    let count = numbers.number()?;
    let field = |_| {
        let tagged = numbers.number()? as u64;
        let number = numbers.number()?;
        let value = match scalar(tagged & TAG_MASK, number) {
            Some(value) => value.into(),
            None => take_text(usize::try_from(number).ok()?, numbers)?.into(),
        };
        Some((Symbol::from_bits(tagged), value))
    };
    (0..count).map(field).collect()
}

/// Decodes one field of a value of [`FieldType::Map`], and skips the others.
pub(crate) fn find_in_map(map: &[i64], name: Symbol) -> Option<EventValue> {
    let numbers = &mut NumberCursor(map);
    for _ in 0..numbers.number()? {
        let tagged = numbers.number()? as u64;
        let number = numbers.number()?;
        match (Symbol::from_bits(tagged) == name, scalar(tagged & TAG_MASK, number)) {
            (true, Some(value)) => return Some(value.into()),
            (true, None) => {
                return take_text(usize::try_from(number).ok()?, numbers).map(Into::into);
            }
            (false, Some(_)) => {}
            (false, None) => numbers.0 = numbers.0.get((number as usize).div_ceil(8)..)?,
        }
    }
    None
}

/// Skips a value of [`FieldType::Map`], and returns its numbers.
pub(crate) fn skip_map<'n>(numbers: &mut NumberCursor<'n>) -> Option<&'n [i64]> {
    let start = numbers.0;
    for _ in 0..numbers.number()? {
        let tagged = numbers.number()? as u64;
        let number = numbers.number()?;
        if tagged & TAG_MASK == TEXT {
            numbers.0 = numbers.0.get((number as usize).div_ceil(8)..)?;
        }
    }
    Some(&start[..start.len() - numbers.0.len()])
}

/// Decodes a field whose decimal, time or uuid is encoded as its spelling.
fn take_field(numbers: &mut NumberCursor<'_>) -> Option<(Symbol, Scalar)> {
    let tagged = numbers.number()? as u64;
    let number = numbers.number()?;
    let value = match scalar(tagged & TAG_MASK, number) {
        Some(value) => value,
        None => Scalar::from_spelling(&take_text(usize::try_from(number).ok()?, numbers)?)?,
    };
    Some((Symbol::from_bits(tagged), value))
}

fn take_text(length: usize, numbers: &mut NumberCursor<'_>) -> Option<String> {
    let mut bytes = Vec::new();
    while bytes.len() < length {
        bytes.extend(numbers.number()?.to_le_bytes());
    }
    bytes.truncate(length);
    String::from_utf8(bytes).ok()
}

impl CustomField for Symbol {
    const SHAPE: FieldType = FieldType::Name;

    #[inline]
    fn put(&self, numbers: &mut Vec<i64>) {
        numbers.push(self.bits() as i64);
    }

    #[inline]
    fn take(numbers: &mut NumberCursor<'_>) -> Option<Self> {
        Some(Self::from_bits(numbers.number()? as u64))
    }
}

impl CustomField for Fields {
    const SHAPE: FieldType = FieldType::Map;

    fn put(&self, numbers: &mut Vec<i64>) {
        numbers.push(self.iter().len() as i64);
        self.iter().for_each(|(name, value)| put_scalar(name, value, numbers));
    }

    fn take(numbers: &mut NumberCursor<'_>) -> Option<Self> {
        let count = usize::try_from(numbers.number()?).ok()?;
        let pairs = numbers.0.get(..count.checked_mul(2)?)?;
        if pairs.chunks_exact(2).any(|pair| pair[0] as u64 & TAG_MASK == TEXT) {
            return (0..count).map(|_| take_field(numbers)).collect();
        }
        // Without texts, the fields are collected at their exact size.
        let field = |pair: &[i64]| {
            let value = scalar(pair[0] as u64 & TAG_MASK, pair[1]).expect("no field is a text");
            (Symbol::from_bits(pair[0] as u64), value)
        };
        numbers.0 = &numbers.0[pairs.len()..];
        Some(pairs.chunks_exact(2).map(field).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        base::{
            ids::{EventId, NodeId},
            time::Time,
        },
        engine::events::{
            custom::FactDecoder,
            format::DynamicValue,
            signal::{Signal, SignalKind},
        },
    };

    /// Decodes the first custom value from its encoded form in `facts`.
    fn round_trip(facts: &Facts) -> CustomValue {
        let signal = |fact: &_| Signal {
            at: Time::ZERO,
            event: EventId(1),
            what: SignalKind::Stated(NodeId(0), *fact),
        };
        let signals: Vec<Signal> = facts.as_slice().iter().map(signal).collect();
        FactDecoder::all(&signals).next().unwrap().said
    }

    #[test]
    fn an_event_keeps_its_name_and_fields_through_the_signals() {
        let fields =
            [("order", (-7).into()), ("note", "über neun Bytes".into()), ("gift", true.into())];
        let mut facts = Facts::default();
        facts.emit_event("psp.charge", &fields);
        let custom = round_trip(&facts);
        let expected = fields.map(|(name, value)| (Symbol::new(name), value)).to_vec();
        assert_eq!(NamedEvent::decode(&custom).unwrap().fields, expected);
        let shown = DynamicValue::of(EVENT, &custom).unwrap().words(&|node| node.to_string());
        assert_eq!(shown, "psp.charge order -7 note über neun Bytes gift true");
    }

    #[test]
    fn skipping_a_map_passes_over_its_texts() {
        let fields = [("note", "more than eight bytes".into()), ("order", 7.into())];
        let mut facts = Facts::default();
        facts.emit_event("log", &fields);
        let map = round_trip(&facts).numbers[1..].to_vec();
        let followed = [map.as_slice(), &[42]].concat();
        let mut numbers = NumberCursor(&followed);
        assert_eq!(skip_map(&mut numbers), Some(map.as_slice()));
        assert_eq!(numbers.number(), Some(42));
    }

    #[test]
    fn a_long_text_is_truncated_at_a_character_boundary() {
        let mut facts = Facts::default();
        facts.emit_event("log", &[("text", format!("x{}", "é".repeat(2000)).into())]);
        let event = NamedEvent::decode(&round_trip(&facts)).unwrap();
        assert_eq!(event.fields[0].1.to_string().len(), TEXT_BYTES_MAX - 1);
    }
}
