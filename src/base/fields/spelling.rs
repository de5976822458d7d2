//! Decimals, timestamps, intervals and uuids as PostgreSQL reads and writes them, in UTC.
//!
//! ```text
//!   12.50    2026-01-01 00:00:01.5+00    1 day 02:00:00    0e1f…-4…-8…
//! ```
//!
//! Limits: a decimal has 33 digits, a timestamp lies in the years 1 to 9999, and an interval has no
//! months or years.

use crate::base::digest::StableHasher;
use chrono::{DateTime, Datelike, NaiveDate};
use serde::Serialize;
use std::{fmt, ops::Range};

const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
/// In microseconds.
pub(crate) const DAY: i64 = 24 * HOUR;
/// The years 1 to 9999, in microseconds since the Unix epoch.
pub(crate) const TIMESTAMPS: Range<i64> = -719_162 * DAY..2_932_897 * DAY;

/// The number `digits / 10^scale`. Its order and equality are those of the representation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Decimal {
    /// Big-endian, in two's complement.
    digits: [u8; 14],
    scale: u8,
}

impl Decimal {
    pub(crate) const DIGITS_MAX: u32 = 33;
    const SCALE_MAX: u32 = 66;

    pub(crate) fn new(digits: i128, scale: u32) -> Option<Self> {
        let fits = digits.unsigned_abs() < 10_u128.pow(Self::DIGITS_MAX);
        let [_, _, digits @ ..] = digits.to_be_bytes();
        (fits && scale <= Self::SCALE_MAX).then_some(Self { digits, scale: scale as u8 })
    }

    pub(crate) fn digits(self) -> i128 {
        let mut bytes = [0; 16];
        bytes[..14].copy_from_slice(&self.digits);
        i128::from_be_bytes(bytes) >> 16
    }

    pub(crate) fn scale(self) -> u32 {
        self.scale.into()
    }

    /// Reads `-12.50`, `.5` or `1e3`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
        let scale = fraction.len() as i64 - i64::from(exponent.parse::<i16>().ok()?);
        let factor = 10_i128.checked_pow((-scale).max(0) as u32)?;
        Self::new(digits.checked_mul(factor)?, scale.max(0) as u32)
    }
}

impl From<i64> for Decimal {
    fn from(number: i64) -> Self {
        Self::new(number.into(), 0).expect("an i64 has 19 digits")
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scale = usize::from(self.scale);
        let digits = format!("{:01$}", self.digits().unsigned_abs(), scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let sign = if self.digits() < 0 { "-" } else { "" };
        write!(f, "{sign}{whole}{}{fraction}", if scale == 0 { "" } else { "." })
    }
}

impl fmt::Debug for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Divides, and rounds halves away from zero. The divisor is positive.
pub(crate) fn divide_rounding(dividend: i128, divisor: i128) -> i128 {
    let rest = (dividend % divisor).abs();
    dividend / divisor + if rest >= divisor - rest { dividend.signum() } else { 0 }
}

fn write_clock(f: &mut fmt::Formatter<'_>, micros: u64) -> fmt::Result {
    let seconds = micros / SECOND as u64;
    let fraction = micros % SECOND as u64;
    write!(f, "{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)?;
    f.write_str(format!(".{fraction:06}").trim_end_matches('0').trim_end_matches('.'))
}

fn unsigned(text: &str) -> Option<u32> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}

/// Reads `02:03` or `02:03:04.5` as microseconds.
fn parse_clock(text: &str) -> Option<i64> {
    let (hours, rest) = text.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':').unwrap_or((rest, "0"));
    let minutes = i64::from(unsigned(minutes).filter(|minutes| *minutes < 60)?);
    let seconds = times(seconds, SECOND).filter(|micros| (0..=MINUTE).contains(micros))?;
    i64::from(unsigned(hours)?).checked_mul(HOUR)?.checked_add(minutes * MINUTE + seconds)
}

fn times(number: &str, unit: i64) -> Option<i64> {
    let number = Decimal::parse(number)?;
    let product = number.digits().checked_mul(unit.into())?;
    divide_rounding(product, 10_i128.checked_pow(number.scale())?).try_into().ok()
}

pub(crate) fn write_timestamp(f: &mut fmt::Formatter<'_>, micros: i64) -> fmt::Result {
    let Some(date) = DateTime::from_timestamp_micros(micros) else {
        return f.write_str(if micros < 0 { "-infinity" } else { "infinity" });
    };
    write!(f, "{:04}-{:02}-{:02} ", date.year(), date.month(), date.day())?;
    write_clock(f, micros.rem_euclid(DAY) as u64)?;
    f.write_str("+00")
}

/// Reads an ISO 8601 date with an optional time and offset.
pub(crate) fn parse_timestamp(text: &str) -> Option<i64> {
    let (date, time) = text.split_once([' ', 'T']).unwrap_or((text, "0:0"));
    let (year, rest) = date.split_once('-').filter(|(year, _)| year.len() == 4)?;
    let (month, day) = rest.split_once('-')?;
    let date = NaiveDate::from_ymd_opt(unsigned(year)? as i32, unsigned(month)?, unsigned(day)?)?;
    let (clock, zone) = time.split_at(time.find(['+', '-', 'Z', 'U']).unwrap_or(time.len()));
    let offset = match zone {
        "" | "Z" | "UTC" => 0,
        _ if zone.starts_with(['Z', 'U']) => return None,
        _ if zone.contains(':') => parse_clock(&zone[1..])?,
        _ => i64::from(unsigned(&zone[1..])?).checked_mul(HOUR)?,
    };
    let clock = parse_clock(clock.trim()).filter(|clock| *clock <= DAY && offset < 16 * HOUR)?;
    let midnight = date.and_hms_opt(0, 0, 0)?.and_utc().timestamp_micros();
    let micros = midnight + clock + if zone.starts_with('-') { offset } else { -offset };
    TIMESTAMPS.contains(&micros).then_some(micros)
}

pub(crate) fn write_interval(f: &mut fmt::Formatter<'_>, days: i32, micros: i64) -> fmt::Result {
    if days != 0 {
        write!(f, "{days} day{}", if days == 1 { "" } else { "s" })?;
        if micros == 0 {
            return Ok(());
        }
        f.write_str(if days < 0 && micros > 0 { " +" } else { " " })?;
    }
    f.write_str(if micros < 0 { "-" } else { "" })?;
    write_clock(f, micros.unsigned_abs())
}

/// Reads `1 day 02:00:00`, `90s` or `1.5 hours` as days and microseconds.
pub(crate) fn parse_interval(text: &str) -> Option<(i32, i64)> {
    let text = text.to_ascii_lowercase();
    let mut rest = text.trim();
    let mut days = 0_i64;
    let mut micros = 0_i64;
    let mut seen = Vec::new();
    while !rest.is_empty() {
        let is_numeric = |c: char| c.is_ascii_digit() || "+-.:".contains(c);
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c)).unwrap_or(rest.len()));
        let tail = tail.trim_start();
        let length = tail.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(tail.len());
        rest = tail[length..].trim_start();
        let unit = match &tail[..length] {
            "" if number.contains(':') => {
                let clock = parse_clock(number.strip_prefix(['+', '-']).unwrap_or(number))?;
                micros =
                    micros.checked_add(if number.starts_with('-') { -clock } else { clock })?;
                seen.extend([HOUR, MINUTE, SECOND]);
                continue;
            }
            "" if rest.is_empty() => SECOND,
            "us" | "usec" | "usecs" | "microsecond" | "microseconds" => 1,
            "ms" | "msec" | "msecs" | "millisecond" | "milliseconds" => 1_000,
            "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
            "m" | "min" | "mins" | "minute" | "minutes" => MINUTE,
            "h" | "hr" | "hrs" | "hour" | "hours" => HOUR,
            "d" | "day" | "days" => DAY,
            "w" | "week" | "weeks" => 7 * DAY,
            _ => return None,
        };
        seen.push(unit);
        let amount = times(number, unit)?;
        let whole_days = if unit >= DAY { amount / DAY } else { 0 };
        days += whole_days;
        micros = micros.checked_add(amount - whole_days * DAY)?;
    }
    let is_repeated = (0..seen.len()).any(|index| seen[..index].contains(&seen[index]));
    (!seen.is_empty() && !is_repeated).then_some((days.try_into().ok()?, micros))
}

/// Returns a version 4 uuid whose first 48 and last 16 bits are `bits`.
pub(crate) fn expand_uuid(bits: u64) -> u128 {
    let mut hasher = StableHasher::default();
    hasher.word(bits);
    let middle = hasher.short() & 0x0fff_3fff_ffff_ffff | 0x4000_8000_0000_0000;
    u128::from(bits >> 16) << 80 | u128::from(middle) << 16 | u128::from(bits & 0xffff)
}

/// Inverts [`expand_uuid`].
pub(crate) fn shrink_uuid(uuid: u128) -> Option<u64> {
    let bits = ((uuid >> 80) << 16 | uuid & 0xffff) as u64;
    (expand_uuid(bits) == uuid).then_some(bits)
}

pub(crate) fn write_uuid(f: &mut fmt::Formatter<'_>, uuid: u128) -> fmt::Result {
    let hex = format!("{uuid:032x}");
    write!(f, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

pub(crate) fn parse_uuid(text: &str) -> Option<u128> {
    let hex = (32..40).contains(&text.len()).then(|| text.replace('-', ""))?;
    u128::from_str_radix(&hex, 16).ok().filter(|_| hex.len() == 32 && !hex.starts_with('+'))
}
