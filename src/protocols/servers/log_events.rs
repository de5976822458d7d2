//! The patterns that turn a line of a program's output into a named event.
//!
//! ```text
//!   "became leader at term {term}"  +  "raft: 8e9e became leader at term 2"  ──▶  leader(term: 2)
//!   {"msg": "charged"}              +  {"msg":"charged","order":7}          ──▶  charged(msg, order: 7)
//! ```
//!
//! A pattern is literal text, so a message can be pasted from a log. A field takes one word, which ends
//! at white space or where the pattern's text goes on, or else a text in double quotes. `{{` and `}}` stand
//! for braces. An item, a value or a key of a client becomes the number that its request has.

use super::{
    calls::{to_event_value, to_json},
    lines::{parse_item, parse_key},
    processes::quoted,
    settings::is_identifier,
};
use crate::{
    base::{fields::NameMap, settings::Described, symbol::intern},
    engine::{
        api::protocol::StepInfo,
        events::named::{EventSchema, EventValue, FIELDS_MAX},
        observe::trace::host_notes::HostActivity,
    },
    protocols::prelude::*,
};
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};
use std::{cell::OnceCell, fmt};

/// A field at the end of a pattern omits these, which close a sentence or a quotation.
const PUNCTUATION: [char; 7] = ['.', ',', ';', ':', ')', ']', '}'];

type EventFields = Vec<(&'static str, EventValue)>;

/// An entry of `events`.
#[derive(Clone)]
pub(super) enum EventText {
    Text(String),
    /// The fields that a line of JSON must have.
    Json(NameMap<Scalar>),
}

impl Described for EventText {
    fn form() -> SettingsSchema {
        String::form()
    }
}

impl fmt::Debug for EventText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => text.fmt(f),
            Self::Json(fields) => fields.fmt(f),
        }
    }
}

impl<'de> Deserialize<'de> for EventText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(EventTextVisitor)
    }
}

struct EventTextVisitor;

impl<'de> de::Visitor<'de> for EventTextVisitor {
    type Value = EventText;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"a quoted text, or a map such as {"msg": "card charged"}"#)
    }

    fn visit_str<E>(self, text: &str) -> Result<EventText, E> {
        Ok(EventText::Text(text.to_owned()))
    }

    fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<EventText, A::Error> {
        NameMap::deserialize(de::value::MapAccessDeserializer::new(map)).map(EventText::Json)
    }
}

/// A line of output, which is parsed as JSON at most once.
pub(super) struct LogLine<'a> {
    text: &'a str,
    object: OnceCell<Option<Map<String, Value>>>,
    /// Whether the clients send items, values and keys.
    has_items: bool,
}

impl<'a> LogLine<'a> {
    pub(super) fn new(text: &'a str, has_items: bool) -> Self {
        Self { text, object: OnceCell::new(), has_items }
    }

    /// Returns all its fields, if it is a JSON object that has these.
    fn json_fields(&self, wanted: &NameMap<Scalar>) -> Option<EventFields> {
        let object = self.object.get_or_init(|| serde_json::from_str(self.text).ok()).as_ref()?;
        if wanted.iter().any(|(name, it)| object.get(name.as_str()) != Some(&to_json(*it))) {
            return None;
        }
        let fields = object.iter().filter(|(_, value)| !value.is_null()).take(FIELDS_MAX);
        Some(fields.map(|(name, value)| (intern(name), to_event_value(value))).collect())
    }
}

#[derive(Clone, Debug)]
pub(super) struct Pattern {
    pub(super) name: Symbol,
    start: String,
    /// Each field with the text after it. Only the last text can be empty.
    fields: Vec<(Symbol, String)>,
    /// If it is set, the pattern has no text.
    json: Option<NameMap<Scalar>>,
}

/// Returns the length of a quoted text up to its closing quote, which no backslash precedes.
fn quoted_length(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    text.bytes().position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    })
}

/// Reads one word that `next` follows. Returns it, and what comes after `next`.
fn read_word<'t>(rest: &'t str, next: &str) -> Option<(&'t str, &'t str)> {
    let word = rest.split(char::is_whitespace).next()?;
    let value = if next.is_empty() {
        word.split(['"', '\'']).next()?.trim_end_matches(PUNCTUATION)
    } else {
        let mut ends = (1..=word.len()).filter(|end| rest.is_char_boundary(*end));
        &word[..ends.find(|end| rest[*end..].starts_with(next))?]
    };
    (!value.is_empty()).then(|| (value, &rest[value.len() + next.len()..]))
}

/// Like `read_word`, for a text whose quotes are in the line alone, or also in the pattern.
fn read_quoted<'t>(previous: &str, rest: &'t str, next: &str) -> Option<(&'t str, &'t str)> {
    let is_opened = previous.ends_with('"');
    let inner = if is_opened { rest } else { rest.strip_prefix('"')? };
    let (value, end) = inner.split_at(quoted_length(inner)?);
    Some((value, end[usize::from(!is_opened)..].strip_prefix(next)?))
}

impl Pattern {
    /// The error completes "the text of the event …".
    pub(super) fn of(name: Symbol, text: &EventText) -> Result<Self, String> {
        match text {
            EventText::Text(text) => Self::parse(name, text),
            EventText::Json(fields) if fields.0.is_empty() => {
                Err("would match every line of JSON: add a field with its value".to_owned())
            }
            EventText::Json(fields) => Ok(Self { json: Some(fields.clone()), ..Self::empty(name) }),
        }
    }

    fn empty(name: Symbol) -> Self {
        Self { name, start: String::new(), fields: Vec::new(), json: None }
    }

    fn parse(name: Symbol, text: &str) -> Result<Self, String> {
        let mut pattern = Self::empty(name);
        let mut rest = text;
        while let Some(next) = rest.chars().next() {
            let is_doubled = rest.starts_with("{{") || rest.starts_with("}}");
            if next == '{' && !is_doubled {
                rest = pattern.add_field(&rest[1..])?;
                continue;
            }
            pattern.fields.last_mut().map_or(&mut pattern.start, |(_, text)| text).push(next);
            rest = &rest[next.len_utf8() + usize::from(is_doubled)..];
        }
        if pattern.start.is_empty() && pattern.fields.iter().all(|(_, text)| text.is_empty()) {
            return Err("would match every line: add some words of the message".to_owned());
        }
        if text.contains('\n') {
            return Err(
                "has several lines, but each line is matched by itself: keep one".to_owned()
            );
        }
        Ok(pattern)
    }

    /// Reads a field after its `{`, and returns the text after its `}`.
    fn add_field<'t>(&mut self, text: &'t str) -> Result<&'t str, String> {
        let Some((field, rest)) = text.split_once('}').filter(|(field, _)| is_identifier(field))
        else {
            return Err(
                "has a `{` that starts no field such as `{term}`: write `{{` for the brace itself"
                    .to_owned(),
            );
        };
        if self.fields.iter().any(|(other, _)| other.as_str() == field) {
            return Err(format!("has the field `{field}` twice: rename one"));
        }
        if self.fields.last().is_some_and(|(_, text)| text.is_empty()) {
            return Err(format!(
                "has no text before the field `{field}`: add what separates the two fields"
            ));
        }
        self.fields.push((Symbol::new(field), String::new()));
        Ok(rest)
    }

    pub(super) fn schema(&self) -> EventSchema {
        let fields: Vec<&str> = self.fields.iter().map(|(field, _)| field.as_str()).collect();
        let doc = "A program prints a line with this event's text.";
        let schema = EventSchema::new(self.name.as_str(), doc, &fields);
        EventSchema { has_other_fields: self.json.is_some(), ..schema }
    }

    pub(super) fn step(&self) -> StepInfo {
        StepInfo { name: self.name.as_str(), guards: "", doc: "A server has printed this event." }
    }

    pub(super) fn describe(
        &self,
        fields: &[(&'static str, EventValue)],
        values: Vec<i64>,
    ) -> HostActivity {
        let fields: Vec<_> = fields.iter().map(|(name, value)| format!("{name} {value}")).collect();
        HostActivity::Logged {
            name: self.name.as_str(),
            fields: quoted(&fields.join(", ")),
            values,
        }
    }

    /// Returns the fields of the first match in a line.
    pub(super) fn find(&self, line: &LogLine<'_>) -> Option<EventFields> {
        let mut fields = match &self.json {
            Some(wanted) => line.json_fields(wanted)?,
            None => self.find_in_text(line.text)?,
        };
        for (_, value) in fields.iter_mut().filter(|_| line.has_items) {
            if let EventValue::Text(text) = value
                && let Some(number) = parse_item(text).or_else(|| parse_key(text).map(i64::from))
            {
                *value = number.into();
            }
        }
        Some(fields)
    }

    fn find_in_text(&self, line: &str) -> Option<EventFields> {
        if !self.start.is_empty() {
            let mut starts = line.match_indices(&self.start);
            return starts
                .find_map(|(index, start)| self.read_fields(&line[index + start.len()..]));
        }
        let spaces =
            line.match_indices(char::is_whitespace).map(|(index, space)| index + space.len());
        [0].into_iter().chain(spaces).find_map(|index| self.read_fields(&line[index..]))
    }

    fn read_fields(&self, mut rest: &str) -> Option<EventFields> {
        let mut fields = Vec::new();
        let mut previous = &self.start;
        for (field, text) in &self.fields {
            let value;
            (value, rest) = read_word(rest, text).or_else(|| read_quoted(previous, rest, text))?;
            previous = text;
            let number = value.parse().ok().filter(|number: &i64| number.to_string() == value);
            fields.push((
                field.as_str(),
                number.map_or_else(|| value.to_owned().into(), EventValue::Int),
            ));
        }
        Some(fields)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(pattern: &str, line: &str) -> Option<String> {
        let fields = Pattern::parse(Symbol::new("event"), pattern)
            .expect("it is valid")
            .find(&LogLine::new(line, true))?;
        Some(
            fields
                .iter()
                .map(|(name, value)| format!("{name}={value:?}"))
                .collect::<Vec<_>>()
                .join(" "),
        )
    }

    #[test]
    fn a_field_takes_one_word_of_a_line() {
        for (pattern, line, expected) in [
            ("leader at term {term}", "a became leader at term 12", Some("term=Int(12)")),
            ("leader at term {term}", r#"{"msg":"leader at term 3","x":1}"#, Some("term=Int(3)")),
            ("term {term}", "in term 4.", Some("term=Int(4)")),
            ("{id} won {votes}/3", "raft: 007 won 2/3", Some(r#"id=Text("007") votes=Int(2)"#)),
            ("from {a} to {b}", "from x and from é to z", Some(r#"a=Text("é") b=Text("z")"#)),
            ("{{ready}}", "is {ready}", Some("")),
            ("from {a} to", "from x y to", None),
            ("term {term}", "term ", None),
            ("stored {item} in {key}", "stored v0000007 in key2", Some("item=Int(7) key=Int(2)")),
            (r#""m": "{m}""#, r#"{"m": "is lost", "n": "x"}"#, Some(r#"m=Text("is lost")"#)),
            ("m={m} n={n}", r#"m="a \" b" n=1"#, Some(r#"m=Text("a \\\" b") n=Int(1)"#)),
            ("m={m}", r#"m="a b"#, None),
        ] {
            assert_eq!(find(pattern, line).as_deref(), expected, "{pattern} in {line}");
        }
    }

    #[test]
    fn a_pattern_without_text_or_with_a_broken_field_is_refused() {
        for pattern in ["", "{all}", "a {b", "a {B}", "a {b}{c}", "a {b} {b}", "a\nb"] {
            assert!(Pattern::parse(Symbol::new("event"), pattern).is_err(), "{pattern}");
        }
    }
}
