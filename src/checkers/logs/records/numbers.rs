//! Exact, canonical numbers: `1`, `1.0`, `1N` and `10e-1` are equal, and nothing is rounded.
//!
//! ```text
//!   -120.50e3 ──▶ digits 1205, exponent 2 ──▶ -120500     fits in an i64
//!   0.5       ──▶ digits 5,    exponent -1 ──▶ 0.5        otherwise: canonical text
//! ```
//!
//! Floats would merge distinct integers above 2^53.

use std::fmt;

/// A number of any size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Number {
    /// An integer that fits in an `i64`.
    Small(i64),
    /// Any other number, as canonical text.
    Other(Box<str>),
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Small(number) => write!(f, "{number}"),
            Self::Other(text) => write!(f, "{text}"),
        }
    }
}

/// Parses a token as a number.
pub(crate) fn parse_number(token: &str) -> Option<Number> {
    if let Ok(small) = token.parse() {
        return Some(Number::Small(small));
    }
    let plain = token.strip_suffix(['N', 'M']).unwrap_or(token);
    let (is_negative, plain) = match plain.as_bytes().first()? {
        b'-' => (true, &plain[1..]),
        b'+' => (false, &plain[1..]),
        _ => (false, plain),
    };
    let (mantissa, exponent) = match plain.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
        None => (plain, 0),
    };
    let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if integer.is_empty() || !all_digits(integer) || !all_digits(fraction) {
        return None;
    }
    let digits = [integer, fraction].concat();
    let significant = digits.trim_end_matches('0');
    let dropped = (digits.len() - significant.len()) as i64;
    let significant = significant.trim_start_matches('0');
    let exponent = i64::from(exponent) - fraction.len() as i64 + dropped;
    if significant.is_empty() {
        return Some(Number::Small(0));
    }
    let text = canonical_text(significant, exponent);
    let text = if is_negative { format!("-{text}") } else { text };
    Some(text.parse().map_or_else(|_| Number::Other(text.into()), Number::Small))
}

/// Maximum number of padding zeros before switching to exponent notation.
const ZEROS_MAX: i64 = 40;

fn canonical_text(digits: &str, exponent: i64) -> String {
    let point = digits.len() as i64 + exponent;
    if (0..=ZEROS_MAX).contains(&exponent) {
        format!("{digits}{}", "0".repeat(exponent as usize))
    } else if exponent < 0 && point > 0 {
        let (integer, fraction) = digits.split_at(point as usize);
        format!("{integer}.{fraction}")
    } else if exponent < 0 && point > -ZEROS_MAX {
        format!("0.{}{digits}", "0".repeat(-point as usize))
    } else {
        format!("{digits}e{exponent}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_canonical_and_exact() {
        for (written, expected) in [
            ("1.0", "1"),
            ("1N", "1"),
            ("10e-1", "1"),
            ("+7", "7"),
            ("-0.0", "0"),
            ("0.50M", "0.5"),
            ("-120.50e3", "-120500"),
            ("18446744073709551617", "18446744073709551617"),
            ("18446744073709551618.00", "18446744073709551618"),
            ("1e3", "1000"),
            ("0.001", "0.001"),
            ("1e100", "1e100"),
            ("10e99", "1e100"),
            ("1.5e-100", "15e-101"),
        ] {
            assert_eq!(
                parse_number(written).expect("the text is a valid number").to_string(),
                expected,
                "{written}"
            );
        }
        for other in ["", "-", ".", "1.2.3", "1x", "1/2", "2026-01-01", "1e", "e5", "1e99999999999"]
        {
            assert_eq!(parse_number(other), None, "{other}");
        }
    }
}
