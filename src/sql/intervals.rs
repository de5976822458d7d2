//! Finds the lengths of time that SQL text mentions, such as the expiry of a claim.
//!
//! It reads lexemes, so it also covers SQL that only a server understands. A length that comes from
//! a column or a parameter is not found.

use super::lexer::{Kind, Lexeme, Lexer};
use crate::base::{
    fields::spelling::{DAY, parse_interval},
    time::Duration,
};

/// The parameters of `make_interval` that have a fixed length.
const NAMED_UNITS: [&str; 5] = ["weeks", "days", "hours", "mins", "secs"];

/// Returns each interval in the text that is not zero, without its sign.
pub(crate) fn intervals(text: &str) -> Vec<Duration> {
    let lexemes: Vec<Lexeme<'_>> = Lexer::new(text).collect();
    let length = |index| micros_at(&lexemes, index)?.unsigned_abs().checked_mul(1_000);
    let nanos = (0..lexemes.len()).filter_map(length).filter(|nanos| *nanos > 0);
    nanos.map(Duration::from_nanos).collect()
}

fn micros(text: &str) -> Option<i64> {
    let (days, micros) = parse_interval(text)?;
    i64::from(days).checked_mul(DAY)?.checked_add(micros)
}

/// Reads the interval whose amount is the lexeme at `index`.
fn micros_at(lexemes: &[Lexeme<'_>], index: usize) -> Option<i64> {
    let before = &lexemes[..index];
    let own = lexemes[index];
    let after = &lexemes[index + 1..];
    if let (Kind::Number, [.., unit, equals, arrow]) = (own.kind, before) {
        let is_named = unit.is_any(&NAMED_UNITS) && equals.is("=") && arrow.is(">");
        return micros(&format!("{} {}", own.text, unit.text)).filter(|_| is_named);
    }
    if own.kind != Kind::String {
        return None;
    }
    let amount = own.inside().1;
    let (before, after, is_typed) = match (before, after) {
        ([before @ .., keyword], _) if keyword.is("interval") => (before, after, true),
        (_, [cast, name, after @ ..]) if cast.is_any(&["::", "AS"]) && name.is("interval") => {
            (before, after, true)
        }
        _ => (before, after, false),
    };
    let unit = after.first().filter(|unit| is_typed && unit.kind == Kind::Word);
    let length = unit.and_then(|unit| micros(&format!("{amount} {}", unit.text)));
    let has_unit = amount.ends_with(|letter: char| letter.is_ascii_alphabetic());
    let length = length.or_else(|| micros(amount).filter(|_| is_typed || has_unit))?;
    let factor = match (before, after) {
        ([.., factor, times], _) if times.is("*") => factor.text.parse().ok(),
        (_, [times, factor, ..]) if times.is("*") => factor.text.parse().ok(),
        _ => None,
    };
    length.checked_mul(factor.unwrap_or(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_an_interval_gives_its_length() {
        for text in [
            "claimed_at < now() - interval '30 seconds' LIMIT 1",
            "now() + INTERVAL '30' SECOND",
            "now() + '00:00:30'::interval",
            "now() + CAST('0.5 minutes' AS interval)",
            "now() - claimed_at > '30s'",
            "now() + interval '-30 s'",
            "now() + 30 * interval '1 second'",
            "now() + '10 seconds'::interval * 3",
            "now() + make_interval(secs => 30)",
        ] {
            assert_eq!(intervals(text), [Duration::from_secs(30)], "{text}");
        }
    }

    #[test]
    fn other_strings_and_comments_give_no_length() {
        let text = "a = '30' AND b = '12:30' AND secs >= 5 AND c = 'days' -- interval '1 hour'";
        assert_eq!(intervals(text), []);
    }
}
