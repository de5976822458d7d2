//! Converts values from the server's binary format to its text format, so that stories can show them.
//!
//! The application still receives the binary value, so a missing conversion changes no run.

use super::values::{
    BOOL, FLOAT4, FLOAT8, INT2, INT4, INT8, INTERVAL, JSON, JSONB, NUMERIC, TEXT, TIMESTAMP,
    TIMESTAMPTZ, UUID,
};
use crate::base::fields::Scalar;
use std::fmt::Write as _;

const NAME: u32 = 19;
const CHAR: u32 = 1042;
const VARCHAR: u32 = 1043;
const DATE: u32 = 1082;
/// The first id of the types that a user defines. Enums are sent as their text.
const USER_TYPES: u32 = 16_384;
/// The server's epoch, 2000-01-01, in microseconds since the Unix epoch.
const EPOCH: i64 = 946_684_800_000_000;
const MICROS_PER_DAY: i64 = 86_400_000_000;

/// Returns `None` for an unusual type, such as an array, and for bytes that do not fit the type.
pub(super) fn text(oid: u32, bytes: &[u8]) -> Option<String> {
    let string =
        |bytes| str::from_utf8(bytes).ok().filter(|it| !it.contains('\0')).map(str::to_owned);
    let timestamp = |micros: i64| Some(Scalar::Timestamp(micros.checked_add(EPOCH)?).to_string());
    match (oid, bytes.len()) {
        (BOOL, 1) => Some((bytes[0] != 0).to_string()),
        (INT2, 2) | (INT4, 4) | (INT8, 8) => Some(integer(bytes).to_string()),
        (FLOAT4, _) => Some(f32::from_be_bytes(bytes.try_into().ok()?).to_string()),
        (FLOAT8, _) => Some(f64::from_be_bytes(bytes.try_into().ok()?).to_string()),
        (NUMERIC, 8..) => numeric(bytes),
        (TIMESTAMP | TIMESTAMPTZ, 8) if integer(bytes) != i64::MIN => timestamp(integer(bytes)),
        (DATE, 4) => {
            let midnight = timestamp(integer(bytes).checked_mul(MICROS_PER_DAY)?)?;
            midnight.split([' ', 'T']).next().map(str::to_owned)
        }
        (INTERVAL, 16) if integer(&bytes[12..]) == 0 => {
            let days = integer(&bytes[8..12]).try_into().ok()?;
            Some(Scalar::Interval { days, micros: integer(&bytes[..8]) }.to_string())
        }
        (UUID, 16) => {
            let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
            Some([0..8, 8..12, 12..16, 16..20, 20..32].map(|group| &hex[group]).join("-"))
        }
        // Its first byte is the version of its format.
        (JSONB, 1..) => string(&bytes[1..]),
        (TEXT | VARCHAR | CHAR | NAME | JSON | USER_TYPES.., _) => string(bytes),
        _ => None,
    }
}

/// Reads a signed number of up to eight bytes.
fn integer(bytes: &[u8]) -> i64 {
    let sign = if bytes.first().is_some_and(|first| first.cast_signed() < 0) { -1 } else { 0 };
    bytes.iter().fold(sign, |number, byte| number << 8 | i64::from(*byte))
}

/// Reads the count of digits, the weight of the first, the sign, the scale, and digits of base 10,000.
fn numeric(bytes: &[u8]) -> Option<String> {
    const NEGATIVE: i64 = 0x4000;
    let words: Vec<i64> = bytes.chunks_exact(2).map(integer).collect();
    let &[_, weight, sign @ (0 | NEGATIVE), scale, ref digits @ ..] = &words[..] else {
        return None;
    };
    let digit = |power: i64| {
        *usize::try_from(weight - power).ok().and_then(|at| digits.get(at)).unwrap_or(&0)
    };

    let mut text = if sign == NEGATIVE { "-" } else { "" }.to_owned();
    text += &digit(weight.max(0)).to_string();
    (0..weight).rev().for_each(|power| _ = write!(text, "{:04}", digit(power)));
    if scale > 0 {
        text.push('.');
        let length = text.len() + scale as usize;
        (1..=scale / 4 + 1).for_each(|place| _ = write!(text, "{:04}", digit(-place)));
        text.truncate(length);
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_the_text_that_the_server_prints() {
        let numeric = |words: &[i16]| {
            text(NUMERIC, &words.iter().flat_map(|word| word.to_be_bytes()).collect::<Vec<u8>>())
        };
        assert_eq!(numeric(&[3, 1, 0x4000, 2, 1, 20, 5000]).unwrap(), "-10020.50");
        assert_eq!(numeric(&[1, -2, 0, 5, 1000]).unwrap(), "0.00001");
        assert_eq!(numeric(&[1, 1, 0, 0, 7]).unwrap(), "70000");
        assert_eq!(numeric(&[0, 0, 0xC000_u16.cast_signed(), 0]), None);
        assert_eq!(text(INT2, &[0xFF, 0xFE]).unwrap(), "-2");
        assert_eq!(text(DATE, &[0, 0, 0, 31]).unwrap(), "2000-02-01");
    }
}
