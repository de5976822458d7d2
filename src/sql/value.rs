//! SQL values: their order, their hash and their conversion to and from fields.
//!
//! ```text
//!   Scalar ──from_scalar──▶ Value ──to_scalar──▶ Scalar, or no field for NULL
//! ```
//!
//! A text from the scenario is interned. A generated text is not: it becomes a field as the value
//! that it spells, if there is one. A number that must stay a text is therefore interned at once.

use super::{Error, arithmetic};
use crate::{
    base::{
        digest::{StableHasher, digest},
        fields::{
            Scalar,
            spelling::{self, DAY, Decimal, TIMESTAMPS},
        },
        run_limit::{TEXT_BYTES_PER_STEP, count_text, text_steps},
        symbol::intern,
    },
    sql::prelude::*,
};
use serde::{Serialize, Serializer};
use std::{cmp::Ordering, fmt, ops::Deref, sync::Arc};

/// 2026-01-01 00:00:00 UTC, in nanoseconds since the Unix epoch.
pub(crate) const RUN_START: i128 = 1_767_225_600_000_000_000;

pub(crate) type Row = Arc<[Value]>;

/// A SQL value. `Display` gives PostgreSQL's text output in UTC, and `NULL`. `==` compares
/// representations, so `1.0` differs from `1.00`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Value {
    Null,
    Int(i64),
    Bool(bool),
    Numeric(Decimal),
    Text(Text),
    /// Microseconds since the Unix epoch.
    Timestamp(i64),
    Interval {
        days: i32,
        micros: i64,
    },
    /// The high and the low half.
    Uuid(u64, u64),
    Json(Text),
}

#[derive(Clone, Debug, Eq)]
pub(crate) enum Text {
    Interned(&'static str),
    Generated(Arc<str>),
}

impl Deref for Text {
    type Target = str;

    fn deref(&self) -> &str {
        match self {
            Self::Interned(text) => text,
            Self::Generated(text) => text,
        }
    }
}

impl PartialEq for Text {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Int(number) => write!(f, "{number}"),
            Self::Bool(truth) => f.write_str(if *truth { "t" } else { "f" }),
            Self::Numeric(number) => write!(f, "{number}"),
            Self::Text(text) | Self::Json(text) => f.write_str(text),
            Self::Timestamp(micros) => spelling::write_timestamp(f, *micros),
            Self::Interval { days, micros } => spelling::write_interval(f, *days, *micros),
            Self::Uuid(high, low) => spelling::write_uuid(f, join_halves(*high, *low)),
        }
    }
}

fn join_halves(high: u64, low: u64) -> u128 {
    u128::from(high) << 64 | u128::from(low)
}

impl Value {
    /// A text that is not interned.
    pub(crate) fn text(text: &str) -> Self {
        Self::Text(Text::Generated(text.into()))
    }

    pub(super) fn interned(text: &str) -> Self {
        count_text(text_steps(text.len()));
        Self::Text(Text::Interned(intern(text)))
    }

    /// A text that a run has computed. It stays a text as a field, even if it spells a number.
    pub(super) fn computed(text: Arc<str>) -> Self {
        let is_number =
            text.ends_with(|last: char| last.is_ascii_digit()) && Decimal::parse(&text).is_some();
        if is_number { Self::interned(&text) } else { Self::Text(Text::Generated(text)) }
    }

    /// Parses a decimal number.
    pub(crate) fn numeric(text: &str) -> Option<Self> {
        Decimal::parse(text).map(Self::Numeric)
    }

    pub(super) fn uuid(bits: u128) -> Self {
        Self::Uuid((bits >> 64) as u64, bits as u64)
    }

    /// The timestamp `nanos` after 2026-01-01 00:00:00 UTC, the start of a run.
    pub(crate) fn run_time(nanos: i64) -> Self {
        Self::unix_time(RUN_START + i128::from(nanos))
    }

    /// The timestamp `nanos` after the Unix epoch, rounded down to microseconds.
    pub(crate) fn unix_time(nanos: i128) -> Self {
        let first = TIMESTAMPS.start.into();
        let last = (TIMESTAMPS.end - 1).into();
        Self::Timestamp(nanos.div_euclid(1_000).clamp(first, last) as i64)
    }

    pub(crate) fn from_scalar(value: Scalar) -> Self {
        match value {
            Scalar::Int(number) => Self::Int(number),
            Scalar::Bool(truth) => Self::Bool(truth),
            Scalar::Text(text) => Self::Text(Text::Interned(text.as_str())),
            Scalar::Decimal(number) => Self::Numeric(number),
            Scalar::Timestamp(micros) => Self::Timestamp(micros),
            Scalar::Interval { days, micros } => Self::Interval { days, micros },
            Scalar::Uuid(bits) => Self::uuid(spelling::expand_uuid(bits)),
        }
    }

    /// `None` for NULL. Interns a generated text unless it spells another value.
    pub(crate) fn to_scalar(&self) -> Option<Scalar> {
        let symbol = |text: &str| {
            count_text(text_steps(text.len()));
            Scalar::Text(Symbol::new(text))
        };
        Some(match *self {
            Self::Null => return None,
            Self::Int(number) => Scalar::Int(number),
            Self::Bool(truth) => Scalar::Bool(truth),
            Self::Numeric(number) => Scalar::Decimal(number),
            Self::Text(ref text) | Self::Json(ref text) => match text {
                Text::Interned(text) => {
                    // It takes no more memory, but it is hashed.
                    count_text(text.len() as u64 / TEXT_BYTES_PER_STEP);
                    Scalar::Text(Symbol::new(text))
                }
                Text::Generated(text) => {
                    Scalar::from_spelling(text).unwrap_or_else(|| symbol(text))
                }
            },
            Self::Timestamp(micros) => Scalar::Timestamp(micros),
            Self::Interval { days, micros } => Scalar::Interval { days, micros },
            Self::Uuid(high, low) => spelling::shrink_uuid(join_halves(high, low))
                .map_or_else(|| symbol(&self.to_string()), Scalar::Uuid),
        })
    }

    /// A lossless encoding, for facts.
    pub(crate) fn encode(&self, numbers: &mut Vec<i64>) {
        match *self {
            Self::Null => numbers.push(0),
            Self::Int(number) => numbers.extend([1, number]),
            Self::Bool(truth) => numbers.extend([2, truth.into()]),
            Self::Numeric(number) => {
                let digits = number.digits();
                numbers.extend([3, (digits >> 64) as i64, digits as i64, number.scale().into()]);
            }
            Self::Timestamp(micros) => numbers.extend([4, micros]),
            Self::Interval { days, micros } => numbers.extend([5, days.into(), micros]),
            Self::Uuid(high, low) => numbers.extend([6, high as i64, low as i64]),
            Self::Text(ref text) | Self::Json(ref text) => {
                numbers.push(if matches!(self, Self::Text(_)) { 7 } else { 8 });
                if let Text::Interned(text) = text {
                    return numbers.extend([-1, Symbol::new(text).bits() as i64]);
                }
                numbers.push(text.len() as i64);
                for chunk in text.as_bytes().chunks(8) {
                    let mut bytes = [0; 8];
                    bytes[..chunk.len()].copy_from_slice(chunk);
                    numbers.push(i64::from_le_bytes(bytes));
                }
            }
        }
    }

    pub(crate) fn decode(numbers: &mut &[i64]) -> Option<Self> {
        let mut next = || numbers.split_off_first().copied();
        Some(match next()? {
            0 => Self::Null,
            1 => Self::Int(next()?),
            2 => Self::Bool(next()? != 0),
            3 => {
                let digits = join_halves(next()? as u64, next()? as u64) as i128;
                Self::Numeric(Decimal::new(digits, next()?.try_into().ok()?)?)
            }
            4 => Self::Timestamp(next()?),
            5 => Self::Interval { days: next()?.try_into().ok()?, micros: next()? },
            6 => Self::Uuid(next()? as u64, next()? as u64),
            tag @ (7 | 8) => {
                let text = if let Ok(length) = usize::try_from(next()?) {
                    let mut bytes = Vec::new();
                    while bytes.len() < length {
                        bytes.extend(next()?.to_le_bytes());
                    }
                    Text::Generated(str::from_utf8(&bytes[..length]).ok()?.into())
                } else {
                    Text::Interned(Symbol::from_bits(next()? as u64).as_str())
                };
                if tag == 7 { Self::Text(text) } else { Self::Json(text) }
            }
            _ => return None,
        })
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    pub(super) fn is_time(&self) -> bool {
        matches!(self, Self::Timestamp(_) | Self::Interval { .. })
    }

    pub(super) fn kind(&self) -> Type {
        match self {
            Self::Null => Type::Unknown,
            Self::Int(_) => Type::Int8,
            Self::Bool(_) => Type::Bool,
            Self::Numeric(_) => Type::Numeric,
            Self::Text(_) => Type::Text,
            Self::Timestamp(_) => Type::Timestamp,
            Self::Interval { .. } => Type::Interval,
            Self::Uuid(..) => Type::Uuid,
            Self::Json(_) => Type::Json,
        }
    }

    pub(super) fn as_decimal(&self) -> Option<Decimal> {
        match *self {
            Self::Int(number) => Some(number.into()),
            Self::Numeric(number) => Some(number),
            _ => None,
        }
    }

    /// Compares as SQL does: `None` if either is NULL. A text is converted to the other's type.
    pub(super) fn compare(&self, other: &Self) -> Result<Option<Ordering>, Error> {
        use Value::*;
        Ok(Some(match (self, other) {
            (Null, _) | (_, Null) => return Ok(None),
            (Int(a), Int(b)) | (Timestamp(a), Timestamp(b)) => a.cmp(b),
            (Bool(a), Bool(b)) => a.cmp(b),
            (Text(a) | Json(a), Text(b) | Json(b)) => (**a).cmp(&**b),
            (Uuid(a, b), Uuid(c, d)) => (a, b).cmp(&(c, d)),
            (&Interval { days: a, micros: b }, &Interval { days: c, micros: d }) => {
                total_micros(a, b).cmp(&total_micros(c, d))
            }
            (Text(_), _) => return other.kind().coerce(self.clone())?.compare(other),
            (_, Text(_)) => return self.compare(&self.kind().coerce(other.clone())?),
            _ => match (self.as_decimal(), other.as_decimal()) {
                (Some(a), Some(b)) => arithmetic::compare(a, b),
                _ => return Err(Type::no_operator(self.kind(), "=", other.kind())),
            },
        }))
    }

    /// Returns the one representation that all equal values of the type share.
    pub(super) fn normalized(&self) -> Self {
        match *self {
            Self::Numeric(number) => {
                let mut digits = number.digits();
                let mut scale = number.scale();
                while scale > 0 && digits % 10 == 0 {
                    (digits, scale) = (digits / 10, scale - 1);
                }
                match i64::try_from(digits) {
                    Ok(whole) if scale == 0 => Self::Int(whole),
                    _ => Self::Numeric(Decimal::new(digits, scale).unwrap_or(number)),
                }
            }
            Self::Interval { days, micros } => {
                let total = total_micros(days, micros);
                let days = (total / i128::from(DAY)).clamp(i32::MIN.into(), i32::MAX.into());
                Self::Interval {
                    days: days as i32,
                    micros: (total - days * i128::from(DAY)) as i64,
                }
            }
            _ => self.clone(),
        }
    }

    /// Reads a text as the number, time or uuid that it spells.
    pub(super) fn guess(text: &str) -> Option<Self> {
        let text = text.trim();
        if let Some(uuid) = spelling::parse_uuid(text).filter(|_| text.contains('-')) {
            return Some(Self::uuid(uuid));
        }
        if !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) {
            return None;
        }
        let interval = |(days, micros)| Self::Interval { days, micros };
        (text.parse().ok().map(Self::Int))
            .or_else(|| Self::numeric(text))
            .or_else(|| spelling::parse_timestamp(text).map(Self::Timestamp))
            .or_else(|| spelling::parse_interval(text).map(interval))
    }
}

fn total_micros(days: i32, micros: i64) -> i128 {
    i128::from(days) * i128::from(DAY) + i128::from(micros)
}

/// Hashes a key so that equal keys collide, also a text and the value that it spells. A match must
/// be compared again. A key with a NULL equals nothing and has no hash.
pub(super) fn hash_key<'a>(values: impl IntoIterator<Item = &'a Value>) -> Option<u64> {
    let mut hasher = StableHasher::default();
    for value in values {
        hasher.word(hash_value(value)?);
    }
    Some(hasher.short())
}

fn hash_value(value: &Value) -> Option<u64> {
    let spelled = match value {
        Value::Null => return None,
        Value::Text(text) | Value::Json(text) => match &**text {
            "true" | "t" => Value::Bool(true),
            "false" | "f" => Value::Bool(false),
            _ => Value::guess(text).unwrap_or_else(|| Value::Text(text.clone())),
        },
        _ => value.clone(),
    };
    Some(match spelled.normalized() {
        Value::Int(number) => number as u64,
        other => digest(&other).fold.short(),
    })
}
