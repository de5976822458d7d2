//! The values of event fields, and exact decimal arithmetic on them.
//!
//! ```text
//!   7 · 7.0 · "7" ──▶ Int 7        19.90 ──▶ Text "19.9"        "19.90" ──▶ Text "19.90"
//!                                                  └──── number() ────┴──▶ FixedPoint 19.9
//! ```
//!
//! Services often disagree on whether an id is a number or a text, so a text that spells an integer
//! exactly is that integer. Other texts keep their spelling: `"007"` and `"7"` are different ids.
//!
//! Limits: arithmetic rounds fields to 18 decimal places, and has magnitudes up to 1.7 × 10^20.

use crate::{base::digest::StableHasher, engine::events::named::EventValue};
use std::{borrow::Cow, fmt};

/// The value of an event's field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    Int(i64),
    Bool(bool),
    Text(Cow<'a, str>),
}

impl From<&Value<'_>> for EventValue {
    fn from(value: &Value<'_>) -> Self {
        match value {
            Value::Int(number) => Self::Int(*number),
            Value::Bool(truth) => Self::Bool(*truth),
            Value::Text(text) => text.to_string().into(),
        }
    }
}

impl<'a> Value<'a> {
    /// Converts a text, which may spell an integer or a boolean.
    pub(super) fn from_text(text: impl Into<Cow<'a, str>>) -> Self {
        let text = text.into();
        match text.as_bytes() {
            b"true" => Self::Bool(true),
            b"false" => Self::Bool(false),
            [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..] => {
                text.parse().map_or(Self::Text(text), Self::Int)
            }
            _ => Self::Text(text),
        }
    }

    /// Converts the spelling of a number, so that equal numbers give equal values.
    pub(super) fn from_number(spelling: &'a str) -> Self {
        if let Ok(number) = spelling.parse() {
            return Self::Int(number);
        }
        let number = FixedPoint::parse(spelling);
        number.map_or(Self::Text(spelling.into()), |number| Self::from_text(number.to_string()))
    }

    pub(super) fn number(&self) -> Option<FixedPoint> {
        match self {
            Self::Int(number) => Some(FixedPoint(i128::from(*number).wrapping_mul(ONE))),
            Self::Bool(_) => None,
            Self::Text(text) => FixedPoint::parse_rounded(text),
        }
    }

    /// Returns the number, unless it is spelt like an id, such as `007`, `+7` or `7e0`.
    pub(super) fn plain_number(&self) -> Option<FixedPoint> {
        let Self::Text(text) = self else { return self.number() };
        let digits = text.strip_prefix('-').unwrap_or(text);
        let is_plain = matches!(digits.as_bytes(), [b'0', b'.', ..] | [b'1'..=b'9', ..]);
        (is_plain && !digits.contains(['e', 'E'])).then(|| self.number())?
    }

    pub(crate) fn hash(&self, hasher: &mut StableHasher) {
        match self {
            Self::Int(number) => hasher.words([0, *number as u64]),
            Self::Bool(truth) => hasher.words([1, u64::from(*truth)]),
            Self::Text(text) => {
                hasher.word(2);
                hasher.bytes(text.as_bytes());
            }
        }
    }
}

impl From<EventValue> for Value<'_> {
    fn from(value: EventValue) -> Self {
        match value {
            EventValue::Int(number) => Self::Int(number),
            EventValue::Bool(truth) => Self::Bool(truth),
            EventValue::Text(text) => Self::from_text(text),
        }
    }
}

/// Formats text without quotes.
impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(number) => write!(f, "{number}"),
            Self::Bool(truth) => write!(f, "{truth}"),
            Self::Text(text) => f.write_str(text),
        }
    }
}

const PLACES: u32 = 18;
const ONE: i128 = 10_i128.pow(PLACES);

/// A fixed-point number, in units of 10^-18.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FixedPoint(i128);

impl FixedPoint {
    /// Parses a number such as `-19.90` or `1e3`. Returns `None` unless it fits exactly.
    pub(super) fn parse(text: &str) -> Option<Self> {
        Self::read(text).and_then(|(number, is_exact)| is_exact.then_some(number))
    }

    /// Parses a number, and rounds it to 18 places with halves away from zero.
    pub(super) fn parse_rounded(text: &str) -> Option<Self> {
        Self::read(text).map(|(number, _)| number)
    }

    /// Returns the rounded number, and whether it is exact.
    fn read(text: &str) -> Option<(Self, bool)> {
        let (digits, exponent) = match text.bytes().position(|byte| matches!(byte, b'e' | b'E')) {
            Some(at) => (&text[..at], text[at + 1..].parse::<i32>().ok()?),
            None => (text, 0),
        };
        let unsigned = digits.strip_prefix(['-', '+']).unwrap_or(digits);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        if whole.is_empty() && fraction.is_empty() {
            return None;
        }
        // The number of digits that remain before the rounding position.
        let mut left = whole.len() as i64 + i64::from(exponent) + i64::from(PLACES);
        let mut units = 0_i128;
        let mut is_exact = true;
        for digit in whole.chars().chain(fraction.chars()) {
            let digit = digit.to_digit(10)?;
            units = match left {
                1.. => units.checked_mul(10)?.checked_add(digit.into())?,
                0 => units.checked_add((digit >= 5).into())?,
                _ => units,
            };
            is_exact &= left > 0 || digit == 0;
            left -= 1;
        }
        let units = units.checked_mul(10_i128.checked_pow(left.max(0).try_into().ok()?)?)?;
        Some((Self(if digits.starts_with('-') { -units } else { units }), is_exact))
    }

    pub(super) fn checked_add(self, other: Self) -> Option<Self> {
        self.0.checked_add(other.0).map(Self)
    }

    pub(super) fn hash(self, hasher: &mut StableHasher) {
        hasher.words([self.0 as u64, (self.0 >> 64) as u64]);
    }
}

impl fmt::Display for FixedPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = self.0.unsigned_abs();
        let one = ONE.unsigned_abs();
        write!(f, "{}{}", if self.0 < 0 { "-" } else { "" }, units / one)?;
        let mut fraction = (units % one) as u64;
        let mut places = PLACES as usize;
        if fraction == 0 {
            return Ok(());
        }
        while fraction.is_multiple_of(10) {
            (fraction, places) = (fraction / 10, places - 1);
        }
        write!(f, ".{fraction:0places$}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_add_exactly() {
        let number = |text| FixedPoint::parse(text).unwrap();
        assert_eq!(number("0.1").checked_add(number("0.2")), Some(number("3e-1")));
        assert_eq!(number("-0.050").to_string(), "-0.05");
        assert_eq!(number("1.5E+3").to_string(), "1500");
        for text in ["", "-", ".", "1,5", "1.2.3", "1e", "1e-19", "1e21", "NaN", "--1"] {
            assert_eq!(FixedPoint::parse(text), None, "{text}");
        }
    }

    #[test]
    fn fields_are_rounded_to_18_places() {
        for (text, rounded) in [
            ("0.00012345678901234567", "0.000123456789012346"),
            ("-5e-19", "-0.000000000000000001"),
            ("4.9e-19", "0"),
            ("5e-324", "0"),
        ] {
            assert_eq!(Value::from_number(text).number().unwrap().to_string(), rounded);
        }
    }

    #[test]
    fn only_the_exact_spelling_of_an_integer_is_that_integer() {
        assert_eq!(Value::from_text("-7"), Value::from_number("-7.0"));
        assert_eq!(Value::from_number("19.90"), Value::from_number("1.99e1"));
        for text in ["007", "+7", "7.0", "-0", "7 "] {
            assert_eq!(Value::from_text(text), Value::Text(text.into()));
        }
    }
}
