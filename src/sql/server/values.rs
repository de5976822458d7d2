//! Converts between the server's text format and values.
//!
//! A value of a type that fields lack, such as an array or an enum, is its text.

use crate::{
    base::fields::Scalar,
    sql::{Row, Value, types::Type},
};

pub(super) const UNSPECIFIED: u32 = 0;
pub(super) const BOOL: u32 = 16;
pub(super) const INT8: u32 = 20;
pub(super) const INT2: u32 = 21;
pub(super) const INT4: u32 = 23;
pub(super) const TEXT: u32 = 25;
pub(super) const JSON: u32 = 114;
pub(super) const FLOAT4: u32 = 700;
pub(super) const FLOAT8: u32 = 701;
pub(super) const TIMESTAMP: u32 = 1114;
pub(super) const TIMESTAMPTZ: u32 = 1184;
pub(super) const INTERVAL: u32 = 1186;
pub(super) const NUMERIC: u32 = 1700;
pub(super) const UUID: u32 = 2950;
pub(super) const JSONB: u32 = 3802;

pub(super) fn decode(oid: u32, text: Option<&str>) -> Value {
    let Some(text) = text else { return Value::Null };
    let kind = match oid {
        BOOL => Type::Bool,
        INT2 | INT4 | INT8 => Type::Int8,
        NUMERIC | FLOAT4 | FLOAT8 => Type::Numeric,
        TIMESTAMP | TIMESTAMPTZ => Type::Timestamp,
        INTERVAL => Type::Interval,
        UUID => Type::Uuid,
        JSON | JSONB => {
            return Type::Json.convert(Value::interned(text)).unwrap_or(Value::interned(text));
        }
        _ => return Value::interned(text),
    };
    kind.convert(Value::text(text)).unwrap_or_else(|_| Value::interned(text))
}

/// Returns the type and the text of a parameter. A number has the type of such a literal. A text or
/// NULL takes the type of its place, unless that needs the type `needed`.
pub(super) fn bind(value: Option<Scalar>, needed: u32) -> (u32, Option<String>) {
    let oid = match value {
        None => needed,
        Some(Scalar::Text(_)) if needed == UNSPECIFIED => UNSPECIFIED,
        Some(Scalar::Text(_)) => TEXT,
        Some(Scalar::Int(number)) if i32::try_from(number).is_ok() => INT4,
        Some(Scalar::Int(_)) => INT8,
        Some(Scalar::Bool(_)) => BOOL,
        Some(Scalar::Decimal(_)) => NUMERIC,
        Some(Scalar::Timestamp(_)) => TIMESTAMPTZ,
        Some(Scalar::Interval { .. }) => INTERVAL,
        // A text that spells a uuid also arrives as one from a program.
        Some(Scalar::Uuid(_)) => UNSPECIFIED,
    };
    (oid, value.map(|value| value.to_string()))
}

/// Decodes a row in the syntax `(1,"a ""b""",)`. It gets one value for each type.
pub(super) fn decode_record(text: &str, types: &[u32]) -> Row {
    let mut letters =
        text.get(1..text.len().saturating_sub(1)).unwrap_or_default().chars().peekable();
    let value = |oid: &u32| {
        let mut field = None::<String>;
        let mut is_quoted = false;
        while let Some(letter) = letters.next().filter(|letter| is_quoted || *letter != ',') {
            let field = field.get_or_insert_default();
            match letter {
                '"' if is_quoted && letters.next_if_eq(&'"').is_some() => field.push('"'),
                '"' => is_quoted = !is_quoted,
                '\\' => field.extend(letters.next()),
                _ => field.push(letter),
            }
        }
        decode(*oid, field.as_deref())
    };
    types.iter().map(value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_distinguishes_null_from_an_empty_text() {
        let row = decode_record(r#"(7,"a,""b""\\",,"",t)"#, &[INT4, TEXT, TEXT, TEXT, BOOL]);
        let texts = [Value::text(r#"a,"b"\"#), Value::Null, Value::text("")];
        assert_eq!(row[..], [&[Value::Int(7)], &texts[..], &[Value::Bool(true)]].concat());
    }
}
