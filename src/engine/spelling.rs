//! Spelling: a word of a pattern as people read it, as a scenario writes it, and back.
//!
//! ```text
//!   WordInfo + numbers ──▶ Value ──words()───▶ Append stream 7 writes [key 3 value 4]
//!                            ▲    └─written()─▶ Append(stream: 7, writes: [(key: 3, value: 4)])
//!                            └────── read() ──────┘
//! ```
//!
//! Whoever prints, exports or writes knows no type of a protocol, only what its words are made of.
//! So one value stands between the numbers and every form of them, and exporters walk through it.
//! Formatting by `serde` was rejected: a checker that only says a number would need a serializer.

use super::words::{Numbers, Said, Shape, WordInfo};
use crate::base::{
    ids::{ClientId, NodeId},
    list::List,
    text::source::Node,
};

/// What a word or a field of it holds.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Value {
    /// A number.
    Number(i64),
    /// A number without a sign.
    Natural(u64),
    /// A node.
    Node(NodeId),
    /// A client, an operation or a transaction: its letter and its number.
    Id(char, u32),
    /// Any number of these.
    List(Vec<Self>),
    /// Nothing, where there could be something.
    Nothing,
    /// A word, by the names of its fields.
    Word(&'static str, Vec<(&'static str, Self)>),
}

impl Value {
    /// What was said; `None` where the numbers are not those of this word.
    pub fn of(info: &'static WordInfo, said: &Said) -> Option<Self> {
        let mut numbers = Numbers(&said.numbers);
        let value = Self::take(Shape::Word(info), &mut numbers)?;
        // A request has two numbers where its word has fewer.
        numbers.0.iter().all(|rest| *rest == 0).then_some(value)
    }

    /// The name of a word; nothing for a part of one.
    pub fn name(&self) -> &'static str {
        if let Self::Word(name, _) = self { name } else { "" }
    }

    fn take(shape: Shape, numbers: &mut Numbers<'_>) -> Option<Self> {
        let mut id = |letter| Some(Self::Id(letter, numbers.number()?.try_into().ok()?));
        Some(match shape {
            Shape::Client => id('k')?,
            Shape::Operation => id('o')?,
            Shape::Transaction => id('t')?,
            Shape::Number => Self::Number(numbers.number()?),
            Shape::Natural => Self::Natural(numbers.number()? as u64),
            Shape::Node => Self::Node(NodeId(numbers.number()?.try_into().ok()?)),
            Shape::List(item) => {
                let all = 0..numbers.number()?;
                Self::List(all.map(|_| Self::take(*item, numbers)).collect::<Option<_>>()?)
            }
            Shape::Maybe(_) if numbers.number()? == 0 => Self::Nothing,
            Shape::Maybe(item) => Self::take(*item, numbers)?,
            Shape::Word(info) => {
                let fields = info.fields.iter();
                let fields =
                    fields.map(|(name, shape)| Some((*name, Self::take(*shape, numbers)?)));
                Self::Word(info.name, fields.collect::<Option<_>>()?)
            }
        })
    }

    /// For people, with the names of nodes: `Append stream 7 by n2`.
    pub fn words(&self, node: &dyn Fn(NodeId) -> String) -> String {
        match self {
            Self::Word(name, fields) => {
                fields.iter().fold((*name).to_owned(), |text, (name, value)| {
                    format!("{text} {name} {}", value.part(node))
                })
            }
            other => other.part(node),
        }
    }

    /// The same inside of a word, where names of words would only be in the way.
    fn part(&self, node: &dyn Fn(NodeId) -> String) -> String {
        let listed = |parts: Vec<String>| parts.join(", ");
        match self {
            Self::Number(number) => number.to_string(),
            Self::Natural(number) => number.to_string(),
            Self::Node(id) => node(*id),
            // Clients have one name on all screens.
            Self::Id('k', number) => ClientId(*number as u16).to_string(),
            Self::Id(letter, number) => format!("{letter}{number}"),
            Self::Nothing => "none".to_owned(),
            Self::List(items) => {
                format!("[{}]", listed(items.iter().map(|item| item.part(node)).collect()))
            }
            Self::Word(_, fields) => {
                let field = |(name, value): &(&str, Self)| format!("{name} {}", value.part(node));
                format!("({})", listed(fields.iter().map(field).collect()))
            }
        }
    }

    /// As a scenario writes it: `Append(stream: 7, by: 2)`.
    pub fn written(&self) -> String {
        match self {
            Self::Word(name, _) => format!("{name}{}", self.written_part()),
            other => other.written_part(),
        }
    }

    fn written_part(&self) -> String {
        match self {
            Self::Number(number) => number.to_string(),
            Self::Natural(number) => number.to_string(),
            Self::Node(NodeId(number)) => number.to_string(),
            Self::Id(_, number) => number.to_string(),
            Self::Nothing => "None".to_owned(),
            Self::List(items) => {
                let items: Vec<String> = items.iter().map(Self::written_part).collect();
                format!("[{}]", items.join(", "))
            }
            Self::Word(_, fields) => {
                let field =
                    |(name, value): &(&str, Self)| format!("{name}: {}", value.written_part());
                format!("({})", fields.iter().map(field).collect::<Vec<_>>().join(", "))
            }
        }
    }
}

/// Reads a word as a scenario writes it.
///
/// # Errors
/// What is wrong, and where.
pub fn read(info: &'static WordInfo, text: &str, node: &Node) -> Result<Said, (Node, String)> {
    let mut numbers = List::new();
    put(Shape::Word(info), text, node, &mut numbers)?;
    Ok(Said { kind: info.kind, numbers })
}

fn put(
    shape: Shape,
    text: &str,
    node: &Node,
    numbers: &mut Vec<i64>,
) -> Result<(), (Node, String)> {
    let wrong = |what: String| Err((node.clone(), what));
    let word = node.text(text);
    match shape {
        Shape::Number => match word.parse() {
            Ok(number) => numbers.push(number),
            Err(_) => return wrong(format!("`{word}` is no number")),
        },
        Shape::Natural => match word.parse::<u64>() {
            Ok(number) => numbers.push(number as i64),
            Err(_) => return wrong(format!("`{word}` is no number without a sign")),
        },
        Shape::Node => match word.parse::<u16>().map(NodeId) {
            Ok(NodeId(number)) => numbers.push(number.into()),
            Err(_) => return wrong(format!("`{word}` is not the place of a node, from 0")),
        },
        Shape::Client | Shape::Operation | Shape::Transaction => match word.parse::<u32>() {
            Ok(number) => numbers.push(number.into()),
            Err(_) => return wrong(format!("`{word}` is no number of an id")),
        },
        Shape::Maybe(_) if word == "None" => numbers.push(0),
        Shape::Maybe(item) => {
            numbers.push(1);
            put(*item, text, node, numbers)?;
        }
        Shape::List(item) => {
            if !word.starts_with('[') {
                return wrong("a list stands in square brackets".to_owned());
            }
            numbers.push(node.items().len() as i64);
            node.items().iter().try_for_each(|one| put(*item, text, one, numbers))?;
        }
        Shape::Word(info) => {
            let names: Vec<&str> = info.fields.iter().map(|(name, _)| *name).collect();
            let strange = node.fields().iter().find(|field| !names.contains(&field.name(text)));
            if let Some(field) = strange {
                let (name, known) = (field.name(text), names.join("`, `"));
                return Err((
                    field.value.clone(),
                    format!("{} has no field `{name}`, but `{known}`", info.name),
                ));
            }
            for (name, shape) in info.fields {
                match node.field(text, name) {
                    Some(value) => put(*shape, text, value, numbers)?,
                    None => return wrong(format!("{} needs the field `{name}`", info.name)),
                }
            }
        }
    }
    Ok(())
}
