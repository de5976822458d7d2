//! Formats custom values for display, and converts them to and from scenario syntax.
//!
//! ```text
//!   type info + numbers ──▶ DynamicValue ──words()───▶ Append stream 7 writes [key 3 value 4]
//!                            ▲           └─written()─▶ Append(stream: 7, writes: [(key: 3, value: 4)])
//!                            └──── parse_custom() ───────┘
//! ```
//!
//! Printers and exporters know only the schema of a custom type, so they all traverse one dynamic
//! value. Formatting through `serde` would require a serializer even in a checker that only reports
//! a number.

use super::{
    custom::{CustomField as _, CustomTypeInfo, CustomValue, FieldType, NumberCursor},
    named::{EVENT, EventValue, take_map},
};
use crate::base::{
    fields::{Fields, NameMap, Scalar},
    ids::{ClientId, NodeId},
    list::List,
    symbol::Symbol,
    text::{decode::decode, source::SyntaxNode},
};

/// A decoded custom value, or one of its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DynamicValue {
    /// A signed integer.
    Number(i64),
    /// An unsigned integer.
    Natural(u64),
    /// A node id.
    Node(NodeId),
    /// A client, operation or transaction id, as a prefix letter and a number.
    Id(char, u32),
    /// A list of values.
    List(Vec<Self>),
    /// An absent optional value.
    Nothing,
    /// A struct: its type name and named fields.
    Word(&'static str, Vec<(&'static str, Self)>),
    /// A text.
    Text(String),
    /// A boolean.
    Bool(bool),
    /// Values under names that a user chose.
    Map(Vec<(&'static str, Self)>),
}

impl From<EventValue> for DynamicValue {
    fn from(value: EventValue) -> Self {
        match value {
            EventValue::Int(number) => Self::Number(number),
            EventValue::Bool(truth) => Self::Bool(truth),
            EventValue::Text(text) => Self::Text(text.into_owned()),
        }
    }
}

impl DynamicValue {
    /// Decodes a custom value. Returns `None` if it does not match the type.
    pub fn of(info: &'static CustomTypeInfo, custom: &CustomValue) -> Option<Self> {
        let mut numbers = NumberCursor(&custom.numbers);
        let value = Self::decode(FieldType::Word(info), &mut numbers)?;
        // Requests are zero-padded to two numbers.
        numbers.0.iter().all(|rest| *rest == 0).then_some(value)
    }

    /// Returns the type name of a struct, or an empty string for other values.
    pub fn name(&self) -> &'static str {
        if let Self::Word(name, _) = self { name } else { "" }
    }

    fn decode(shape: FieldType, numbers: &mut NumberCursor<'_>) -> Option<Self> {
        let mut id = |letter| Some(Self::Id(letter, numbers.number()?.try_into().ok()?));
        Some(match shape {
            FieldType::Client => id('k')?,
            FieldType::Operation => id('o')?,
            FieldType::Transaction => id('t')?,
            FieldType::Number => Self::Number(numbers.number()?),
            FieldType::Natural => Self::Natural(numbers.number()? as u64),
            FieldType::Node => Self::Node(NodeId(numbers.number()?.try_into().ok()?)),
            FieldType::List(item) => {
                let all = 0..numbers.number()?;
                Self::List(all.map(|_| Self::decode(*item, numbers)).collect::<Option<_>>()?)
            }
            FieldType::Maybe(_) if numbers.number()? == 0 => Self::Nothing,
            FieldType::Maybe(item) => Self::decode(*item, numbers)?,
            FieldType::Name => Self::Text(Symbol::take(numbers)?.as_str().to_owned()),
            FieldType::Map => Self::Map(Self::decode_map(numbers)?),
            FieldType::Word(info) if info.kind == EVENT.kind => {
                Self::Word(Symbol::take(numbers)?.as_str(), Self::decode_map(numbers)?)
            }
            FieldType::Word(info) => {
                let fields = info.fields.iter();
                let fields =
                    fields.map(|(name, shape)| Some((*name, Self::decode(*shape, numbers)?)));
                Self::Word(info.name, fields.collect::<Option<_>>()?)
            }
        })
    }

    fn decode_map(numbers: &mut NumberCursor<'_>) -> Option<Vec<(&'static str, Self)>> {
        let fields = take_map(numbers)?.into_iter();
        Some(fields.map(|(name, value)| (name.as_str(), value.into())).collect())
    }

    /// Formats the value for display, with node names: `Append stream 7 by n2`.
    pub fn words(&self, node: &dyn Fn(NodeId) -> String) -> String {
        let Some((name, fields)) = self.parts() else { return self.format_nested(node) };
        fields.iter().fold(name.to_owned(), |text, (name, value)| {
            format!("{text} {name} {}", value.format_nested(node))
        })
    }

    /// Formats a named event or call: `shop.checkout (order 7, item 2)`.
    pub(crate) fn as_call(&self, node: &dyn Fn(NodeId) -> String) -> String {
        match self.parts() {
            Some((name, fields @ [_, ..])) => {
                format!("{name} {}", Self::Map(fields.to_vec()).format_nested(node))
            }
            _ => self.words(node),
        }
    }

    /// Returns a struct's name and fields. A call by name has those of its operation.
    fn parts(&self) -> Option<(&str, &[(&'static str, Self)])> {
        let Self::Word(name, fields) = self else { return None };
        Some(match &fields[..] {
            [("to", Self::Text(operation)), ("fields", Self::Map(fields))] => (operation, fields),
            _ => (name, fields),
        })
    }

    /// Formats a nested value, omitting type names.
    fn format_nested(&self, node: &dyn Fn(NodeId) -> String) -> String {
        let join = |parts: Vec<String>| parts.join(", ");
        match self {
            Self::Number(number) => number.to_string(),
            Self::Natural(number) => number.to_string(),
            Self::Node(id) => node(*id),
            // Use the same client names as all other output.
            Self::Id('k', number) => ClientId(*number as u16).to_string(),
            Self::Id(letter, number) => format!("{letter}{number}"),
            Self::Nothing => "none".to_owned(),
            Self::List(items) => {
                format!("[{}]", join(items.iter().map(|item| item.format_nested(node)).collect()))
            }
            Self::Text(text) => text.clone(),
            Self::Bool(truth) => truth.to_string(),
            Self::Word(_, fields) | Self::Map(fields) => {
                let field =
                    |(name, value): &(&str, Self)| format!("{name} {}", value.format_nested(node));
                format!("({})", join(fields.iter().map(field).collect()))
            }
        }
    }

    /// Formats the value in scenario syntax: `Append(stream: 7, by: 2)`.
    pub fn written(&self) -> String {
        match self {
            Self::Word(name, _) => format!("{name}{}", self.format_nested_syntax()),
            other => other.format_nested_syntax(),
        }
    }

    fn format_nested_syntax(&self) -> String {
        match self {
            Self::Number(number) => number.to_string(),
            Self::Natural(number) => number.to_string(),
            Self::Node(NodeId(number)) => number.to_string(),
            Self::Id(_, number) => number.to_string(),
            Self::Nothing => "None".to_owned(),
            Self::Text(text) => format!("{text:?}"),
            Self::Bool(truth) => truth.to_string(),
            Self::Map(fields) => {
                let field = |(name, value): &(&str, Self)| {
                    format!("{name:?}: {}", value.format_nested_syntax())
                };
                format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(", "))
            }
            Self::List(items) => {
                let items: Vec<String> = items.iter().map(Self::format_nested_syntax).collect();
                format!("[{}]", items.join(", "))
            }
            Self::Word(_, fields) => {
                let field = |(name, value): &(&str, Self)| {
                    format!("{name}: {}", value.format_nested_syntax())
                };
                format!("({})", fields.iter().map(field).collect::<Vec<_>>().join(", "))
            }
        }
    }
}

/// Parses a custom value from scenario syntax.
///
/// # Errors
/// Returns the offending syntax node and a message.
pub fn parse_custom(
    info: &'static CustomTypeInfo,
    text: &str,
    node: &SyntaxNode,
) -> Result<CustomValue, (SyntaxNode, String)> {
    let mut numbers = List::new();
    encode_field(FieldType::Word(info), text, node, &mut numbers)?;
    Ok(CustomValue { kind: info.kind, numbers })
}

fn encode_field(
    shape: FieldType,
    text: &str,
    node: &SyntaxNode,
    numbers: &mut Vec<i64>,
) -> Result<(), (SyntaxNode, String)> {
    let error = |message: String| Err((node.clone(), message));
    let token = node.text(text);
    match shape {
        FieldType::Number => match token.parse() {
            Ok(number) => numbers.push(number),
            Err(_) => return error(format!("`{token}` is no number")),
        },
        FieldType::Natural => match token.parse::<u64>() {
            Ok(number) => numbers.push(number as i64),
            Err(_) => return error(format!("`{token}` is no number without a sign")),
        },
        FieldType::Node => match token.parse::<u16>().map(NodeId) {
            Ok(NodeId(number)) => numbers.push(number.into()),
            Err(_) => return error(format!("`{token}` is not the place of a node, from 0")),
        },
        FieldType::Client | FieldType::Operation | FieldType::Transaction => {
            match token.parse::<u32>() {
                Ok(number) => numbers.push(number.into()),
                Err(_) => return error(format!("`{token}` is no number of an id")),
            }
        }
        FieldType::Name => match decode::<Symbol>(text, node.span) {
            Ok(name) => name.put(numbers),
            Err(invalid) => return error(invalid.message),
        },
        FieldType::Map => match decode::<NameMap<Scalar>>(text, node.span) {
            Ok(map) => Fields::from_iter(map.0).put(numbers),
            Err(invalid) => return error(invalid.message),
        },
        FieldType::Maybe(_) if token == "None" => numbers.push(0),
        FieldType::Maybe(item) => {
            numbers.push(1);
            encode_field(*item, text, node, numbers)?;
        }
        FieldType::List(item) => {
            if !token.starts_with('[') {
                return error("a list stands in square brackets".to_owned());
            }
            numbers.push(node.items().len() as i64);
            node.items().iter().try_for_each(|one| encode_field(*item, text, one, numbers))?;
        }
        FieldType::Word(info) => {
            let names: Vec<&str> = info.fields.iter().map(|(name, _)| *name).collect();
            let unknown = node.fields().iter().find(|field| !names.contains(&field.name(text)));
            if let Some(field) = unknown {
                let name = field.name(text);
                let known = names.join("`, `");
                return Err((
                    field.value.clone(),
                    format!("{} has no field `{name}`, but `{known}`", info.name),
                ));
            }
            for (name, shape) in info.fields {
                match node.field(text, name) {
                    Some(value) => encode_field(*shape, text, value, numbers)?,
                    None => return error(format!("{} needs the field `{name}`", info.name)),
                }
            }
        }
    }
    Ok(())
}
