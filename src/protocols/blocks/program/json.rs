//! Splits a JSON object or array one level deep, leaving its values as text.
//!
//! ```text
//!   {"do":"send","body":{"x":0.1}} ──▶ do ─▶ "send"     body ─▶ {"x":0.1}
//! ```
//!
//! The bodies of messages and records must return to the program unchanged. Parsing them would
//! round large integers and reorder keys.

use crate::base::text::diagnostic::suggest;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::fmt;

/// Formats text as a JSON string.
pub(crate) fn quote(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The members of an object that have not been taken yet.
#[derive(Debug)]
pub(crate) struct Object<'a> {
    members: Vec<(&'a str, &'a str)>,
    /// The names that were asked for, to suggest one for an unknown member.
    known: Vec<&'static str>,
}

impl<'a> Object<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, String> {
        serde_json::from_str(text).map_err(|error| describe(&error, "an object"))
    }

    /// Returns the name and the text of each member.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.members.iter().copied()
    }

    /// Takes a member's text. `null` counts as absent.
    pub(crate) fn raw(&mut self, name: &'static str) -> Option<&'a str> {
        self.known.push(name);
        let index = self.members.iter().position(|(known, _)| *known == name)?;
        Some(self.members.remove(index).1).filter(|text| *text != "null")
    }

    pub(crate) fn optional<T: DeserializeOwned>(
        &mut self,
        name: &'static str,
    ) -> Result<Option<T>, String> {
        self.raw(name).map(|text| decode(name, text)).transpose()
    }

    pub(crate) fn required<T: DeserializeOwned>(
        &mut self,
        name: &'static str,
    ) -> Result<T, String> {
        self.optional(name)?.ok_or_else(|| format!("`{name}` is missing"))
    }

    /// Fails if a member is left, because an ignored misspelling would go unnoticed.
    pub(crate) fn finish(&self) -> Result<(), String> {
        match self.members.first() {
            None => Ok(()),
            Some((name, _)) if self.known.contains(name) => Err(format!("`{name}` is given twice")),
            Some((name, _)) => Err(unknown("member", name, self.known.iter().copied())),
        }
    }
}

/// A map would lose the order of the members, and one that is repeated.
impl<'a> Deserialize<'a> for Object<'a> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self { members: Vec::new(), known: Vec::new() })
    }
}

impl<'a> Visitor<'a> for Object<'a> {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(mut self, mut map: M) -> Result<Self, M::Error> {
        while let Some((name, value)) = map.next_entry::<&RawValue, &RawValue>()? {
            let quoted = name.get();
            self.members.push((&quoted[1..quoted.len() - 1], value.get()));
        }
        Ok(self)
    }
}

/// Decodes the value of the member `name`.
pub(crate) fn decode<T: DeserializeOwned>(name: &str, text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| {
        let error = error.to_string();
        format!("`{name}`: {}", error.rsplit_once(" at line ").map_or(&*error, |(text, _)| text))
    })
}

/// Describes an unknown name, with a similar one or else all known ones.
pub(crate) fn unknown<'k>(kind: &str, name: &str, known: impl Iterator<Item = &'k str>) -> String {
    let known: Vec<&str> = known.collect();
    match suggest(name, known.iter().copied()) {
        Some(near) => format!("unknown {kind} `{name}`; did you mean `{near}`?"),
        None if known.is_empty() => format!("unknown {kind} `{name}`; none is declared"),
        None => format!("unknown {kind} `{name}`; expected one of `{}`", known.join("`, `")),
    }
}

/// Returns the text of each item of an array.
pub(crate) fn items(text: &str) -> Result<Vec<&str>, String> {
    let items: Vec<&RawValue> =
        serde_json::from_str(text).map_err(|error| describe(&error, "an array"))?;
    Ok(items.into_iter().map(RawValue::get).collect())
}

fn describe(error: &serde_json::Error, expected: &str) -> String {
    if error.is_data() { format!("expected {expected}") } else { format!("not JSON: {error}") }
}

/// Formats bytes as the text of a member `data`.
pub(crate) fn to_hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)])).collect()
}

/// Takes the member `data`.
pub(crate) fn from_hex(object: &mut Object<'_>) -> Result<Vec<u8>, String> {
    let text: String = object.required("data")?;
    let byte = |pair: &[u8]| {
        u8::from_str_radix(str::from_utf8(pair).ok().filter(|it| it.len() == 2)?, 16).ok()
    };
    text.as_bytes()
        .chunks(2)
        .map(byte)
        .collect::<Option<_>>()
        .ok_or_else(|| "`data` is not hexadecimal".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_text() {
        let body = r#"{"z": 0.10, "a": [340282366920938463463374607431768211455, "],\"}"]}"#;
        let line = format!(r#" [ {{"n" : -1,"body":{body},"none":null}} , true,7] "#);
        let parts = items(&line).unwrap();
        assert_eq!(parts[1..], ["true", "7"]);
        let mut object = Object::parse(parts[0]).unwrap();
        assert_eq!((object.raw("body"), object.raw("none")), (Some(body), None));
        assert_eq!((object.required("n"), object.finish()), (Ok(-1), Ok(())));
        assert_eq!(items("[]"), Ok(Vec::new()));
    }

    #[test]
    fn errors_name_the_member() {
        let mut object = Object::parse(r#"{"op": "7", "valeu": 1}"#).unwrap();
        let error = object.required::<u32>("op").unwrap_err();
        assert_eq!(error, "`op`: invalid type: string \"7\", expected u32");
        assert_eq!(object.required::<u32>("value").unwrap_err(), "`value` is missing");
        assert_eq!(object.finish().unwrap_err(), "unknown member `valeu`; did you mean `value`?");
        assert_eq!(items("{}").unwrap_err(), "expected an array");
        assert!(items("[1,]").unwrap_err().starts_with("not JSON"));
    }
}
