//! Parses the timestamps of logs, exactly to the nanosecond.
//!
//! ```text
//!   2026-03-01T12:00:00.5+01:00 · 2026-03-01 11:00:00,500 · Sun, 01 Mar 2026 11:00:00 GMT
//!   1772362800.5 · 1772362800500 · "1.5s" · 1500 with a unit ──▶ Time
//! ```
//!
//! The unit of a bare number follows from its size only if it is a Unix time from 2001 to 2286.
//! Dates such as `01/03/2026` are refused, because the order of day and month is ambiguous.
//!
//! Limits: times lie between 1970 and 2262. A time without a zone is UTC.

use super::numbers::parse_number;
use crate::base::time::{Duration, Time};
use chrono::{DateTime, NaiveDate, NaiveDateTime};

const SECOND: u64 = 1_000_000_000;
/// Times from here on (1973) are shown as dates, and earlier ones as offsets.
const DATES_FROM: u64 = 100_000_000 * SECOND;

/// The units of numeric timestamps, with their lengths in nanoseconds.
pub(crate) const UNITS: [(&str, u64); 4] =
    [("s", SECOND), ("ms", 1_000_000), ("us", 1_000), ("ns", 1)];

/// Splits the unit off a field's name, as in `time_ms` or `startMs`.
pub(super) fn split_unit(field: &str) -> Option<(&str, u64)> {
    let at = field.rfind(|it: char| it == '_' || it.is_ascii_uppercase())?;
    let suffix = field[at..].trim_start_matches('_');
    let (_, nanos) = UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(suffix))?;
    // The last letter of `TS` is no unit.
    let is_word = field[at..].starts_with('_') || suffix.ends_with('s');
    is_word.then_some((&field[..at], *nanos))
}

/// Returns the unit that a field's name states.
pub(crate) fn unit_of_field(field: &str) -> Option<u64> {
    split_unit(field).map(|(_, nanos)| nanos)
}

/// A parsed timestamp.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reading {
    Exact(Time),
    /// The whole part and the billionths of a number without a unit.
    Bare(u64, u32),
}

const OUT_OF_RANGE: &str = "is not between 1970 and 2262: check its unit";

fn in_range(nanos: i128) -> Result<Time, &'static str> {
    let nanos = i64::try_from(nanos).ok().and_then(|nanos| u64::try_from(nanos).ok());
    nanos.map(Time::from_nanos).ok_or(OUT_OF_RANGE)
}

/// Applies a unit, given in nanoseconds, to a bare number.
pub(super) fn scale(whole: u64, billionths: u32, unit: u64) -> Result<Time, &'static str> {
    let fraction = u64::from(billionths) * unit / SECOND;
    in_range(i128::from(whole) * i128::from(unit) + i128::from(fraction))
}

/// Splits a decimal number into its whole part and its billionths.
fn split_decimal(text: &str) -> Option<(u64, u32)> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    fraction.bytes().all(|byte| byte.is_ascii_digit()).then_some(())?;
    let places = fraction.len().min(9);
    let billionths = number(&fraction.as_bytes()[..places])? as u32 * 10_u32.pow(9 - places as u32);
    Some((whole.parse().ok()?, billionths))
}

#[derive(Debug, Default)]
pub(crate) struct TimeParser {
    /// The last date, and its distance from 1970 in seconds.
    cached: Option<([i64; 3], i64)>,
    /// Whether dates without, and with, a zone have occurred.
    zones: [bool; 2],
}

impl TimeParser {
    /// Parses a timestamp. `unit` is the length of a numeric one's unit in nanoseconds.
    ///
    /// # Errors
    /// Returns the problem and its fix, to follow the timestamp in a message.
    pub(crate) fn parse(&mut self, text: &str, unit: Option<u64>) -> Result<Time, &'static str> {
        match self.read(text)? {
            Reading::Exact(time) => Ok(time),
            Reading::Bare(whole, billionths) => {
                scale(whole, billionths, unit_for(whole.into(), unit)?)
            }
        }
    }

    /// Parses a timestamp, and leaves the unit of a number open.
    pub(super) fn read(&mut self, text: &str) -> Result<Reading, &'static str> {
        if let Ok(whole) = text.parse() {
            return Ok(Reading::Bare(whole, 0));
        }
        let text = text.trim();
        let nanos = if let Some(nanos) = self.iso_8601(text.as_bytes()) {
            nanos
        } else if let Some((whole, billionths)) = split_decimal(text) {
            return Ok(Reading::Bare(whole, billionths));
        } else if let Some(number) = parse_number(text) {
            let (whole, billionths) = split_decimal(&number.to_string()).ok_or(OUT_OF_RANGE)?;
            return Ok(Reading::Bare(whole, billionths));
        } else if let Ok(offset) = text.parse::<Duration>() {
            offset.as_nanos().into()
        } else {
            self.other_date(text).ok_or(
                "is not in a known format: write it like 2026-03-01T12:00:00.5Z or as a Unix time, \
                 or name another field with --time-field",
            )?
        };
        in_range(nanos).map(Reading::Exact)
    }

    /// Returns a warning if some dates had a zone and others had none.
    pub(crate) fn warning(&self) -> Option<String> {
        (self.zones == [true; 2]).then(|| "some times have no zone, and are read as UTC".to_owned())
    }

    fn iso_8601(&mut self, text: &[u8]) -> Option<i128> {
        let [
            _,
            _,
            _,
            _,
            b'-' | b'/',
            _,
            _,
            b'-' | b'/',
            _,
            _,
            b'T' | b't' | b' ',
            _,
            _,
            b':',
            _,
            _,
            rest @ ..,
        ] = text
        else {
            return None;
        };
        let mut rest = rest;
        let mut second = 0;
        let mut nanos = 0;
        if let [b':', tens, ones, after @ ..] = rest {
            (second, rest) = (number(&[*tens, *ones])?, after);
        }
        if let [b'.' | b',', after @ ..] = rest {
            let length = after.iter().take_while(|byte| byte.is_ascii_digit()).count();
            let places = length.min(9);
            (nanos, rest) =
                (number(&after[..places])? * 10_i64.pow(9 - places as u32), &after[length..]);
        }
        let hour = number(&text[11..13])?;
        let minute = number(&text[14..16])?;
        (hour < 24 && minute < 60 && second <= 60).then_some(())?;
        let offset = if rest.is_empty() { 0 } else { zone_offset(rest.trim_ascii_start())? };
        let midnight =
            self.midnight([number(&text[..4])?, number(&text[5..7])?, number(&text[8..10])?])?;
        self.zones[usize::from(!rest.is_empty())] = true;
        let seconds = midnight + hour * 3600 + minute * 60 + second - offset;
        Some(i128::from(seconds) * i128::from(SECOND) + i128::from(nanos))
    }

    fn midnight(&mut self, date: [i64; 3]) -> Option<i64> {
        if self.cached.is_none_or(|(cached, _)| cached != date) {
            let day = NaiveDate::from_ymd_opt(date[0] as i32, date[1] as u32, date[2] as u32)?;
            self.cached = Some((date, day.and_hms_opt(0, 0, 0)?.and_utc().timestamp()));
        }
        self.cached.map(|(_, seconds)| seconds)
    }

    /// Parses the dates of mail and HTTP headers, of web server logs, and of compact ISO 8601.
    fn other_date(&mut self, text: &str) -> Option<i128> {
        let zoned = DateTime::parse_from_rfc2822(text)
            .or_else(|_| DateTime::parse_from_str(text, "%d/%b/%Y:%H:%M:%S%.f %z"));
        let date = match zoned {
            Ok(date) => date.to_utc(),
            Err(_) => NaiveDateTime::parse_from_str(text, "%Y%m%dT%H%M%S%.fZ").ok()?.and_utc(),
        };
        self.zones[1] = true;
        date.timestamp_nanos_opt().map(i128::from)
    }
}

fn number(digits: &[u8]) -> Option<i64> {
    let add =
        |sum: i64, digit: &u8| digit.is_ascii_digit().then(|| sum * 10 + i64::from(digit - b'0'));
    digits.iter().try_fold(0, add).filter(|_| !digits.is_empty())
}

/// Parses a zone into seconds east of UTC. A name may follow an offset, as Go and Java write it.
fn zone_offset(zone: &[u8]) -> Option<i64> {
    let zone = zone.split(|byte| matches!(byte, b' ' | b'[')).next()?;
    let (sign, hours, minutes) = match zone {
        b"Z" | b"z" | b"UTC" | b"GMT" => return Some(0),
        [sign, a, b] => (sign, [*a, *b], *b"00"),
        [sign, a, b, c, d] | [sign, a, b, b':', c, d] => (sign, [*a, *b], [*c, *d]),
        _ => return None,
    };
    let seconds = number(&hours)? * 3600 + number(&minutes)? * 60;
    match sign {
        b'+' => Some(seconds),
        b'-' => Some(-seconds),
        _ => None,
    }
}

fn unit_for(whole: i128, stated: Option<u64>) -> Result<u64, &'static str> {
    let is_recent =
        |unit: &u64| (10_i128.pow(18)..10_i128.pow(19)).contains(&(whole * i128::from(*unit)));
    let unit = stated.or_else(|| UNITS.iter().map(|(_, nanos)| *nanos).find(is_recent));
    unit.ok_or(
        "has no unit: add --time-unit s, ms, us or ns, or name another field with --time-field",
    )
}

/// Formats a time as a date in UTC, or as an offset if it is small.
pub(crate) fn format_time(time: Time) -> String {
    match i64::try_from(time.as_nanos()) {
        Ok(nanos) if DATES_FROM <= time.as_nanos() => {
            format!("{:?}Z", DateTime::from_timestamp_nanos(nanos).naive_utc())
        }
        _ => time.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<String, &'static str> {
        TimeParser::default().parse(text, None).map(format_time)
    }

    #[test]
    fn the_usual_spellings_give_the_same_instant() {
        for text in [
            "2026-03-01T11:00:00.5Z",
            "2026-03-01T12:30:00.500+01:30",
            "2026-02-28T23:00:00.5000000009-12",
            "2026-03-01 11:00:00,500",
            "2026/03/01 12:00:00.5 +0100 CET",
            "2026-03-01T12:00:00.5+01:00[Europe/Paris]",
            "20260301T110000.5Z",
            "01/Mar/2026:04:00:00.5 -0700",
            "1772362800.5",
            "1.7723628005e9",
            "1772362800500",
            "1772362800500000",
            "1772362800500000000",
        ] {
            assert_eq!(parse(text).as_deref(), Ok("2026-03-01T11:00:00.500Z"), "{text}");
        }
        assert_eq!(parse("Sun, 01 Mar 2026 11:00:00 GMT"), parse("2026-03-01 11:00"));
        assert_eq!(parse("1772362800.123456789").unwrap(), "2026-03-01T11:00:00.123456789Z");
    }

    #[test]
    fn ambiguous_and_impossible_times_are_rejected() {
        for text in
            ["01/03/2026 11:00:00", "2026-02-30T11:00:00Z", "2026-03-01 11:00:00 PM", "1500", "-1"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
        let with_unit = TimeParser::default().parse("1500", unit_of_field("elapsed_ms"));
        assert_eq!(with_unit, TimeParser::default().parse("1.5s", None));
    }
}
