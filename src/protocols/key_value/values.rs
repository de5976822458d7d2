//! The bytes that stand for a workload's keys and values.
//!
//! ```text
//!   key 3 ──▶ "key3"      value 7 ──▶ 7 as 8 bytes, little-endian │ a filling derived from key and value
//! ```
//!
//! The filling lets a read tell a torn or misplaced value from any that was written. A driver gets the
//! same as letters and digits, so that it needs no decoding.

use crate::base::draws::fold_product;
use serde::Serialize;
use std::fmt;

/// The value of a key that is not stored, as in a register that was never written.
pub(super) const ABSENT: i64 = 0;
pub(super) const VALUE_BYTES_MIN: u32 = size_of::<i64>() as u32;
/// The number of hexadecimal digits of a value.
pub(super) const TEXT_BYTES_MIN: u32 = 2 * VALUE_BYTES_MIN;

/// What an engine has returned for a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Found {
    Value(i64),
    /// Bytes that nothing has written to this key.
    Garbage,
}

impl Found {
    pub(super) fn of(key: u32, bytes: Option<&[u8]>, length: u32) -> Self {
        let Some(bytes) = bytes else { return Self::Value(ABSENT) };
        match bytes.first_chunk().map(|first| i64::from_le_bytes(*first)) {
            Some(value) if value != ABSENT && bytes == encode(key, value, length) => {
                Self::Value(value)
            }
            _ => Self::Garbage,
        }
    }

    pub(super) fn of_text(key: u32, text: &str, length: u32) -> Self {
        let digits = text.get(..TEXT_BYTES_MIN as usize).unwrap_or_default();
        match u64::from_str_radix(digits, 16).map(|bits| bits as i64) {
            Ok(value) if value != ABSENT && text == encode_text(key, value, length) => {
                Self::Value(value)
            }
            _ => Self::Garbage,
        }
    }
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(ABSENT) => f.write_str("none"),
            Self::Value(value) => write!(f, "{value}"),
            Self::Garbage => f.write_str("damaged"),
        }
    }
}

pub(super) fn key_text(key: u32) -> String {
    format!("key{key}")
}

/// Returns the value in hexadecimal, and then its filling as letters.
pub(super) fn encode_text(key: u32, value: i64, length: u32) -> String {
    let bytes = encode(key, value, length);
    let letters = bytes[TEXT_BYTES_MIN as usize..].iter().map(|byte| char::from(b'a' + byte % 26));
    let mut text = format!("{value:016x}");
    text.extend(letters);
    text
}

pub(super) fn encode(key: u32, value: i64, length: u32) -> Vec<u8> {
    const ODD: u64 = 0x9E37_79B9_7F4A_7C15;
    // A block of a prime length puts different bytes into each sector, and repeats at the speed of a copy.
    const BLOCK_BYTES: usize = 251;

    let length = length as usize;
    let mut word = (value as u64).wrapping_mul(ODD) ^ u64::from(key);
    let mut block = Vec::new();
    while block.len() < BLOCK_BYTES.min(length) {
        word = fold_product(word.wrapping_add(ODD), ODD);
        block.extend(word.to_le_bytes());
    }
    block.truncate(BLOCK_BYTES);

    let mut bytes =
        [&value.to_le_bytes()[..], &block.repeat(length.div_ceil(BLOCK_BYTES))].concat();
    bytes.truncate(length);
    bytes
}
