//! Writes and reads the `types` of an export's header, which declare the protocol's own facts.
//!
//! ```text
//!   "types":{"Saw":{"key":"int","txn":"transaction","by":{"optional":"transaction"}}}
//! ```
//!
//! With them, an export opens in a program that does not have its protocol.
//!
//! Limits: declarations are interned and never freed.

use crate::{
    base::symbol::{intern, intern_list},
    checkers::logs::records::RawValue,
    engine::events::custom::{CustomTypeInfo, FieldType, kind},
};

const SCALARS: [(&str, FieldType); 8] = [
    ("int", FieldType::Number),
    ("uint", FieldType::Natural),
    ("node", FieldType::Node),
    ("client", FieldType::Client),
    ("operation", FieldType::Operation),
    ("transaction", FieldType::Transaction),
    ("text", FieldType::Name),
    ("map", FieldType::Map),
];

/// Formats a JSON object from values that are already JSON. The fields keep their order.
pub(crate) fn json_object<'a>(fields: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let field = |(name, value)| format!("{}:{value}", serde_json::Value::from(name));
    format!("{{{}}}", fields.into_iter().map(field).collect::<Vec<_>>().join(","))
}

/// Formats the declarations of `types` as JSON.
pub(crate) fn write_types(types: &[&CustomTypeInfo]) -> String {
    json_object(types.iter().map(|info| {
        let fields = info.fields.iter().map(|(name, field)| (*name, write_field(*field)));
        (info.name, json_object(fields))
    }))
}

fn write_field(field: FieldType) -> String {
    match field {
        FieldType::List(item) => json_object([("list", write_field(*item))]),
        FieldType::Maybe(item) => json_object([("optional", write_field(*item))]),
        FieldType::Word(info) => write_types(&[info]),
        _ => {
            let scalar = SCALARS.iter().find(|(_, scalar)| *scalar == field);
            format!("\"{}\"", scalar.expect("every other field type is a scalar").0)
        }
    }
}

/// Parses the output of [`write_types`].
pub(crate) fn read_types(types: &RawValue<'_>) -> Result<Vec<&'static CustomTypeInfo>, String> {
    entries(types)?.into_iter().map(|(name, fields)| read_type(name, fields)).collect()
}

fn read_type(name: &str, fields: &RawValue<'_>) -> Result<&'static CustomTypeInfo, String> {
    let fields = entries(fields)?.into_iter();
    let fields = fields.map(|(name, field)| Ok((intern(name), read_field(field)?)));
    let fields = intern_list(fields.collect::<Result<_, String>>()?);
    let info = CustomTypeInfo { kind: kind(name), name: intern(name), doc: "", fields };
    Ok(&intern_list(vec![info])[0])
}

fn read_field(field: &RawValue<'_>) -> Result<FieldType, String> {
    if let Some((_, scalar)) = SCALARS.iter().find(|(name, _)| field.as_text() == Some(name)) {
        return Ok(*scalar);
    }
    let item = |item| read_field(item).map(|item| &intern_list(vec![item])[0]);
    match entries(field).unwrap_or_default()[..] {
        [("list", of)] => item(of).map(FieldType::List),
        [("optional", of)] => item(of).map(FieldType::Maybe),
        [(name, fields)] => read_type(name, fields).map(FieldType::Word),
        _ => Err(format!("{field} is not a field type; export the run again")),
    }
}

/// Returns the fields of an object, in order.
pub(super) fn entries<'v, 't>(
    object: &'v RawValue<'t>,
) -> Result<Vec<(&'v str, &'v RawValue<'t>)>, String> {
    let error = || format!("expected an object, found {object}");
    let RawValue::Map(fields) = object else { return Err(error()) };
    fields.iter().map(|(name, value)| Ok((name.as_text().ok_or_else(error)?, value))).collect()
}
