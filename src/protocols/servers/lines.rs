//! The lines of a client's driver, in format 1.
//!
//! ```text
//!   SERVER setup · admin NAME · set KEY VALUE · cas KEY OLD NEW · add ITEM   ──▶ ok
//!   SERVER get KEY ──▶ ok VALUE     `-` if the key has none
//!   SERVER list    ──▶ ok ITEM…
//!   SERVER call NAME {…} · check […] · txn […]     see `calls`, `invariants` and `transactions`
//!   any of them    ──▶ fail TEXT    certainly no effect        err TEXT    unknown
//! ```

use crate::protocols::prelude::*;

/// The value of a register that was never written.
const ABSENT: i64 = 0;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// With the rest of the line.
    Ok(String),
    Failed(String),
    Unknown(String),
    /// The driver has not answered within the clients' patience.
    Silence,
}

impl Reply {
    /// Returns `None` for a line that is no answer.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        let rest = rest.trim().to_owned();
        match word {
            "ok" => Some(Self::Ok(rest)),
            "fail" => Some(Self::Failed(rest)),
            "err" => Some(Self::Unknown(rest)),
            _ => None,
        }
    }

    /// Completes "the driver …".
    pub(super) fn describe(&self) -> String {
        let (word, rest) = match self {
            Self::Ok(rest) => ("ok", rest),
            Self::Failed(rest) => ("fail", rest),
            Self::Unknown(rest) => ("err", rest),
            Self::Silence => return "did not answer within `patience`".to_owned(),
        };
        format!("answered `{}`", super::processes::quoted(&format!("{word} {rest}")))
    }
}

pub(super) fn key_text(key: u32) -> String {
    format!("key{key}")
}

/// A letter and seven digits are easy to find in a log or a file.
pub(super) fn item_text(item: i64) -> String {
    format!("v{item:07}")
}

fn value_text(value: i64) -> String {
    if value == ABSENT { "-".to_owned() } else { item_text(value) }
}

/// Returns `None` for a text that no client sends.
pub(super) fn parse_item(text: &str) -> Option<i64> {
    text.strip_prefix('v')?.parse().ok().filter(|item| item_text(*item) == text)
}

pub(super) fn parse_key(text: &str) -> Option<u32> {
    text.strip_prefix("key")?.parse().ok().filter(|key| key_text(*key) == text)
}

/// Finds the items and values in the bytes of a file or a segment.
pub(super) fn items_in(bytes: &[u8]) -> impl Iterator<Item = i64> {
    let words = bytes.windows(item_text(0).len()).filter(|word| word[0] == b'v');
    words.filter_map(|word| parse_item(str::from_utf8(word).ok()?))
}

pub(super) fn parse_value(text: &str) -> Option<i64> {
    if text == "-" { Some(ABSENT) } else { parse_item(text) }
}

/// Returns the line of an operation, without the name of its server.
pub(super) fn request(operation: Operation) -> String {
    match operation {
        Operation::Read { key } => format!("get {}", key_text(key)),
        Operation::Write { key, value } => format!("set {} {}", key_text(key), value_text(value)),
        Operation::Cas { key, expected, value } => {
            format!("cas {} {} {}", key_text(key), value_text(expected), value_text(value))
        }
        Operation::Append { value, .. } => format!("add {}", item_text(value)),
        _ => unreachable!("the loader rejects other requests"),
    }
}
