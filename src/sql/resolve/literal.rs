//! Converts a quoted literal to the type of its place.
//!
//! ```text
//!   interval '1 day'      a value
//!   interval '1 month'    unsupported: PostgreSQL reads it, so a schema with it still loads
//!   interval '1 mnth'     a mistake
//! ```

use crate::{
    base::fields::spelling::{parse_interval, parse_timestamp, parse_uuid},
    sql::{Problem, Value, prelude::*, types::with_offset_colon},
};
use std::ops::Range;

/// The spellings of each unit of an interval that has no fixed length.
const CALENDAR_UNITS: [&str; 5] = [
    "mon mons month months",
    "y yr yrs year years",
    "dec decs decade decades",
    "c cent century centuries",
    "mil mils millennium millenniums millennia",
];
const RELATIVE_DAYS: &str = "today tomorrow yesterday";
const MONTHS: &str = "january february march april may june july august september october \
                      november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";

pub(super) fn convert(value: &Value, kind: Type, range: &Range<usize>) -> Resolved<Value> {
    let converted = kind.convert(value.clone()).or_else(|error| {
        let text = with_offset_colon(&value.to_string()).filter(|_| kind == Type::Timestamp);
        kind.convert(Value::text(&text.ok_or(error)?))
    });
    converted.map_err(|error| {
        let text = value.to_string();
        if is_postgresql_form(text.trim(), kind) {
            Problem::unsupported(range.clone(), &format!("the {kind} '{text}'"), kind.spelling())
        } else {
            Problem::new(range.clone(), error.message, kind.spelling())
        }
    })
}

/// Returns whether a text has a form that PostgreSQL reads and this engine does not.
fn is_postgresql_form(written: &str, kind: Type) -> bool {
    let text = &*written.to_ascii_lowercase();
    // PostgreSQL 15 reads neither `+infinity` nor an infinite interval, but later versions do.
    let is_infinite = unsigned(text) == "infinity";
    match kind {
        Type::Interval => {
            is_infinite
                || is_interval(text)
                || written.strip_prefix('P').is_some_and(is_iso_duration)
        }
        Type::Timestamp | Type::Date => is_infinite || is_time(text),
        Type::Numeric => text.parse::<f64>().is_ok() && !matches!(text, "+nan" | "-nan"),
        Type::Bool => {
            text.len() > 1
                && ["true", "false", "yes", "off"].iter().any(|word| word.starts_with(text))
        }
        Type::Uuid => {
            text.strip_prefix('{').and_then(|rest| parse_uuid(rest.strip_suffix('}')?)).is_some()
        }
        _ => false,
    }
}

fn is_one_of(word: &str, list: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn unsigned(number: &str) -> &str {
    number.strip_prefix(['+', '-']).unwrap_or(number)
}

/// Recognizes what follows the `P` of an ISO 8601 duration, which is in upper case.
fn is_iso_duration(text: &str) -> bool {
    let has_units = |part: &str, units: &str| {
        part.split_inclusive(char::is_alphabetic).all(|field| {
            let number = field.strip_suffix(|c: char| units.contains(c)).unwrap_or(field);
            number.contains(|c: char| c.is_ascii_digit())
                && number.chars().all(|c| c.is_ascii_digit() || ".:-".contains(c))
        })
    };
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    !text.is_empty() && has_units(date, "YMWD") && has_units(time, "HMS")
}

/// Recognizes calendar units, `@ 1 day, 2 hours ago`, `1-6` and `3 04:05`.
fn is_interval(text: &str) -> bool {
    let mut spaced = String::new();
    for c in text.trim_end_matches(" ago").replace([',', '@'], " ").replace("- ", "-").chars() {
        if c.is_alphabetic() != spaced.ends_with(char::is_alphabetic) {
            spaced.push(' ');
        }
        spaced.push(c);
    }
    // `rest` is the text without its calendar units.
    let mut units = Vec::new();
    let mut rest = String::new();
    let mut words = spaced.split_whitespace().peekable();
    while let Some(word) = words.next() {
        let next = words.peek().copied().unwrap_or("");
        let unit = CALENDAR_UNITS.iter().position(|names| is_one_of(next, names));
        let is_count = word.parse::<f64>().is_ok_and(|count| count.abs() <= f64::from(i32::MAX));
        let is_years_and_months = unsigned(word).split_once('-').is_some_and(|(years, months)| {
            is_digits(years) && months.parse::<u8>().is_ok_and(|months| months < 12)
        });
        if let Some(unit) = unit.filter(|_| is_count) {
            units.push(unit);
            words.next();
        } else if is_years_and_months {
            units.push(0);
        } else if is_digits(unsigned(word)) && next.contains(':') {
            rest.extend([word, " days "]);
        } else if is_one_of(word, "msecond mseconds millisecon") {
            rest.push_str("ms ");
        } else if is_one_of(word, "usecond useconds microsecon") {
            rest.push_str("us ");
        } else {
            rest.extend([word, " "]);
        }
    }
    let is_repeated = (0..units.len()).any(|index| units[..index].contains(&units[index]));
    !is_repeated && (parse_interval(&rest).is_some() || rest.is_empty() && !units.is_empty())
}

/// Returns the number of the month that a word names.
fn month_number(word: &str) -> Option<usize> {
    let is_named = |name: &str| word == name || word == &name[..3];
    MONTHS.split(' ').position(is_named).map(|index| index + 1).or((word == "sept").then_some(9))
}

/// Recognizes a weekday, and what may be a zone, an era, `am` or `pm`. Zones are not looked up.
fn is_qualifier(word: &str) -> bool {
    let may_be_zone = word.len() <= 5 || word.contains(|c: char| c == '/' || c.is_ascii_digit());
    let letters = word.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or("");
    let is_date = month_number(letters).is_some()
        || word == "today"
        || word.strip_prefix('j').is_some_and(is_digits);
    is_one_of(word, WEEKDAYS) || !letters.is_empty() && may_be_zone && !is_date
}

/// Rewrites the fields of a date in ISO 8601, with a year that has the same calendar.
fn iso_date(fields: &[&str]) -> Option<String> {
    let named = fields.iter().position(|field| month_number(field).is_some());
    let (year, month, day) = match (fields, named) {
        (&[day], _)
            if is_one_of(day, RELATIVE_DAYS) || day.strip_prefix('j').is_some_and(is_digits) =>
        {
            ("1", "1", "1")
        }
        (&[digits], _) if is_digits(digits) && matches!(digits.len(), 6 | 8) => {
            let (year, rest) = digits.split_at(digits.len() - 4);
            (year, &rest[..2], &rest[2..])
        }
        (&[year, day], None) if year.len() == 4 && day.len() == 3 => {
            day.parse::<u16>().ok().filter(|day| (1..=366).contains(day))?;
            (year, "1", "1")
        }
        (&[year, month, day], _) if is_digits(year) && year.len() > 2 => (year, month, day),
        (&[day, month, year], Some(1)) | (&[month, day, year], _) => (year, month, day),
        _ => return None,
    };
    let month = month_number(month).or_else(|| month.parse().ok())?;
    let year = year.parse::<u32>().ok().filter(|number| *number > 0 || year.len() == 2)?;
    Some(format!("{}-{month}-{day}", 2_000 + year % 400))
}

/// Recognizes special values, and other spellings of a valid date and time.
fn is_time(text: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    let text = match text.split_once('t') {
        Some((date, time)) if date.ends_with(is_digit) && time.starts_with(is_digit) => {
            format!("{date} {time}")
        }
        _ => text.replace(',', " "),
    };
    let mut fields: Vec<&str> = Vec::new();
    let mut clock = String::new();
    for word in text.split_whitespace().filter(|word| !is_qualifier(word)) {
        let is_compact = !fields.is_empty() && word.get(..6).is_some_and(is_digits);
        if is_compact {
            clock.extend([&word[..2], ":", &word[2..4], ":", &word[4..]]);
        } else if word.contains(':') || word.starts_with(['+', '-']) {
            clock.push_str(word);
        } else {
            fields.extend(word.split(['-', '/', '.']));
        }
    }
    let is_valid = |date: String| {
        let time = format!("{date} {}", clock.to_ascii_uppercase());
        parse_timestamp(time.trim()).is_some() || with_offset_colon(&time).is_some()
    };
    is_one_of(&text, "epoch now") || iso_date(&fields).is_some_and(is_valid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::Schema;

    #[test]
    fn a_default_that_postgresql_reads_loads_and_a_mistake_does_not() {
        let loads = |column: &str| Schema::parse(&format!("CREATE TABLE t (a {column})")).is_ok();
        assert!(loads("timestamptz DEFAULT now() + interval '1 month'"));
        assert!(!loads("timestamptz DEFAULT now() + interval '1 mnth'"));
    }

    #[test]
    fn only_forms_of_postgresql_are_unsupported() {
        for (kind, valid, invalid) in [
            (
                Type::Interval,
                "1 Month|1 year 2 days|@ 1 day ago|P1Y2M|PT1H|1-6|-1-6|1-6 3 4:05:06|1 day, 2 hours|\
                 1 msecond",
                "month|1 year 2 dys|P|p1d|P1H|PT1D|1-13|1 year 1 yr|",
            ),
            (
                Type::Timestamp,
                "infinity|epoch|Jan 8 2026|20260131|2026-01-01 12:00 Europe/Paris|\
                 today 12:00|1/31/2026|2026/01/31|20260131T120000Z|Thu Jan 8 12:00:00 2026 PST",
                "never|2026-13-01|20261301|2026-02-30 12:00 CET|Feb 30 2026|Janu 8 2026|Jan 8|\
                 31/01/2026|Jan 8 2026 25:00",
            ),
            (Type::Numeric, "NaN|-Infinity", "one|1.2.3|-nan"),
            (Type::Bool, "tru|of", "o|maybe"),
            (Type::Uuid, "{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}", "{a0}"),
        ] {
            for (texts, expected) in [(valid, true), (invalid, false)] {
                for text in texts.split('|') {
                    let problem = convert(&Value::text(text), kind, &(0..1)).unwrap_err();
                    assert_eq!(problem.is_unsupported(), expected, "{kind} '{text}'");
                }
            }
        }
    }
}
