//! The operators and functions on texts, in the C locale.
//!
//! ```text
//!   'a' || 1 ──▶ 'a1'        'a1' LIKE '_%' ──▶ true        upper('aé') ──▶ 'Aé'
//! ```

use super::{Error, Text, Value};
use crate::sql::prelude::*;

/// In bytes. It bounds the cost of comparing or hashing a literal or a concatenation.
pub(super) const TEXT_MAX: usize = 4_096;

/// Returns `None` for NULL.
fn text_of(value: &Value) -> Result<Option<Text>, Error> {
    if let Value::Json(_) = value {
        return Err(Error::new("0A000", "computing with jsonb is not supported"));
    }
    Ok(if let Value::Text(text) = Type::Text.convert(value.clone())? { Some(text) } else { None })
}

/// Returns the steps that a function takes for long texts.
pub(super) fn cost(function: Function, values: &[Value]) -> usize {
    let length = |value: &Value| if let Value::Text(text) = value { text.len() } else { 0 };
    match function {
        Function::Like { .. } => length(&values[0]).saturating_mul(length(&values[1])) / 1_024,
        _ => length(&values[0]) / 1_024,
    }
}

/// Applies `Concatenate`, `Lower`, `Upper` or `Like`.
pub(super) fn apply(function: Function, values: &[Value]) -> Result<Value, Error> {
    let (Some(first), Some(last)) = (text_of(&values[0])?, text_of(&values[values.len() - 1])?)
    else {
        return Ok(Value::Null);
    };
    let text = match function {
        Function::Like { ignores_case: false } => return is_like(&first, &last).map(Value::Bool),
        Function::Like { .. } => {
            return is_like(&first.to_ascii_lowercase(), &last.to_ascii_lowercase())
                .map(Value::Bool);
        }
        Function::Lower => first.to_ascii_lowercase(),
        Function::Upper => first.to_ascii_uppercase(),
        _ if first.len() + last.len() > TEXT_MAX => {
            return Err(Error::new("54000", format!("a text has more than {TEXT_MAX} bytes")));
        }
        _ => [&*first, &*last].concat(),
    };
    Ok(Value::computed(text.into()))
}

/// Only the last `%` needs to be tried at further positions.
fn is_like(text: &str, pattern: &str) -> Result<bool, Error> {
    let mut text = text.chars();
    let mut pattern = pattern.chars();
    let mut retry = None;
    loop {
        let is_match = match pattern.next() {
            None if text.as_str().is_empty() => return Ok(true),
            None => false,
            Some('%') => {
                retry = Some((text.clone(), pattern.clone()));
                true
            }
            Some(_) if text.as_str().is_empty() => return Ok(false),
            Some('_') => text.next().is_some(),
            Some('\\') if pattern.as_str().is_empty() => {
                return Err(Error::new("22025", "LIKE pattern must not end with escape character"));
            }
            Some('\\') => pattern.next() == text.next(),
            letter => letter == text.next(),
        };
        if !is_match {
            let Some((start, rest)) = &mut retry else { return Ok(false) };
            start.next();
            (text, pattern) = (start.clone(), rest.clone());
        }
    }
}
