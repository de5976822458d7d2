//! Converts names, values and reasons between a system and a program's JSON.
//!
//! ```text
//!   {"numeric":"1.50"} ◀──▶ a Scalar, or a value of a SQL row
//!   {"order":7,"status":"placed"} ◀──▶ Fields          "stok" ──▶ unknown table; did you mean …?
//! ```
//!
//! Text values are interned and never freed, so their length is limited.

use crate::{
    base::{
        fields::spelling::{DAY, Decimal, TIMESTAMPS},
        run_limit::{count_text, text_steps},
    },
    protocols::{
        blocks::program::{
            fail_seed,
            json::{self, Object, quote, unknown},
        },
        system::{model::values::Reason, prelude::*},
    },
    sql,
};
use serde_json::Value;

const TEXT_BYTES_MAX: usize = 256;
/// The maximum length of a SQL parameter, which is that of a literal.
const PARAMETER_BYTES_MAX: usize = 4_096;

const UUID_BYTES: usize = 36;

const REASONS: [Reason; 14] = {
    use Reason::*;
    [
        Refused,
        NotFound,
        AlreadyExists,
        OutOfRange,
        Requirement,
        BadField,
        Undone,
        Conflict,
        Fenced,
        LeaseHeld,
        Overloaded,
        Unavailable,
        CircuitOpen,
        Timeout,
    ]
};

pub(super) fn reason_named(name: &str) -> Result<Reason, String> {
    let found = REASONS.into_iter().find(|&reason| reason.as_str() == name);
    found.ok_or_else(|| unknown("reason", name, REASONS.into_iter().map(Reason::as_str)))
}

/// Takes the name in `member` and returns its entry. `list` says where such names are declared.
pub(super) fn find<T>(
    effect: &mut Object<'_>,
    member: &'static str,
    kind: &str,
    known: impl Iterator<Item = (Symbol, T)>,
    list: &str,
) -> Result<T, String> {
    let name: String = effect.required(member)?;
    let mut others = Vec::new();
    for (known, entry) in known {
        if known.as_str() == name {
            return Ok(entry);
        }
        others.push(known.as_str());
    }
    Err(undeclared(kind, &name, others, list))
}

pub(super) fn undeclared(kind: &str, name: &str, mut known: Vec<&str>, list: &str) -> String {
    known.sort_unstable();
    known.dedup();
    let message = unknown(kind, name, known.into_iter());
    let stop = if message.ends_with('?') { "" } else { "." };
    format!("{message}{stop} A new one belongs in {list}")
}

pub(crate) fn intern(text: &str) -> Result<Symbol, String> {
    intern_up_to(text, TEXT_BYTES_MAX)
}

fn intern_up_to(text: &str, bytes_max: usize) -> Result<Symbol, String> {
    if text.len() > bytes_max {
        return Err(format!("a text of {} bytes exceeds the limit of {bytes_max}", text.len()));
    }
    count_text(text_steps(text.len()));
    Ok(Symbol::new(text))
}

/// Decodes the value of the field or member `name`.
pub(super) fn scalar(name: &str, text: &str) -> Result<Scalar, String> {
    decode_scalar(name, text, TEXT_BYTES_MAX)
}

/// Decodes the SQL parameter `name`. NULL is `None`.
pub(super) fn parameter(name: &str, text: &str) -> Result<Option<Scalar>, String> {
    (text != "null").then(|| decode_scalar(name, text, PARAMETER_BYTES_MAX)).transpose()
}

fn decode_scalar(name: &str, text: &str, bytes_max: usize) -> Result<Scalar, String> {
    let from_text = |text: &str| {
        // A uuid that SQL has generated must stay equal to the field of its row's events.
        let spelled = (text.len() == UUID_BYTES).then(|| Scalar::from_spelling(text)).flatten();
        if let Some(uuid @ Scalar::Uuid(_)) = spelled {
            return Ok(uuid);
        }
        let text = intern_up_to(text, bytes_max).map_err(|reason| format!("`{name}`: {reason}"))?;
        Ok(Scalar::Text(text))
    };
    let invalid =
        || format!("`{name}` must be a 64-bit integer, a boolean, a string or a typed value");
    let members = match json::decode(name, text)? {
        Value::Bool(truth) => return Ok(Scalar::Bool(truth)),
        Value::String(text) => return from_text(&text),
        Value::Object(members) if members.len() == 1 => members,
        other => return other.as_i64().map(Scalar::Int).ok_or_else(invalid),
    };
    let (tag, content) = members.iter().next().expect("the object has one member");
    let (value, range) = match (tag.as_str(), content) {
        ("uuid", Value::String(text)) => return from_text(text),
        ("numeric", Value::String(text)) => {
            (Decimal::parse(text).map(Scalar::Decimal), "a finite number of at most 33 digits")
        }
        ("timestamp", Value::Number(micros)) => {
            let micros = micros.as_i64().filter(|micros| TIMESTAMPS.contains(micros));
            (micros.map(Scalar::Timestamp), "in the years 1 to 9999")
        }
        ("interval", Value::Number(micros)) => {
            let split = |micros: i64| {
                Some(Scalar::Interval {
                    days: (micros / DAY).try_into().ok()?,
                    micros: micros % DAY,
                })
            };
            (micros.as_i64().and_then(split), "a 64-bit number of microseconds")
        }
        _ => return Err(invalid()),
    };
    Ok(value.unwrap_or_else(|| {
        fail_seed(&format!(
            "the {tag} `{name}` is out of range\nit is {content}, and must be {range}"
        ))
    }))
}

/// Encodes a value of a SQL row.
pub(super) fn value_json(value: &sql::Value) -> String {
    match value {
        sql::Value::Null => "null".to_owned(),
        sql::Value::Int(number) => number.to_string(),
        sql::Value::Bool(truth) => truth.to_string(),
        sql::Value::Text(text) | sql::Value::Json(text) => quote(text),
        sql::Value::Numeric(number) => format!(r#"{{"numeric":"{number}"}}"#),
        sql::Value::Timestamp(micros) => format!(r#"{{"timestamp":{micros}}}"#),
        sql::Value::Interval { days, micros } => {
            let micros = i128::from(*days) * i128::from(DAY) + i128::from(*micros);
            format!(r#"{{"interval":{micros}}}"#)
        }
        sql::Value::Uuid(..) => format!(r#"{{"uuid":"{value}"}}"#),
    }
}

/// Encodes fields. Every uuid is a string, because fields keep the type of generated ones only.
pub(super) fn fields_json(fields: &Fields) -> String {
    let member = |(name, value): (Symbol, Scalar)| {
        let value = match value {
            Scalar::Uuid(_) => quote(&value.to_string()),
            other => value_json(&sql::Value::from_scalar(other)),
        };
        format!("{}:{value}", quote(name.as_str()))
    };
    format!("{{{}}}", fields.iter().map(member).collect::<Vec<_>>().join(","))
}
