//! Takes the real clock out of SQL before the server sees it.
//!
//! ```text
//!   CURRENT_TIMESTAMP ──▶ pg_catalog."current_timestamp"()     a function that reads virtual time
//!   SET lock_timeout ───▶ SET splitbrain.lock_timeout          a variable that the proxy simulates
//! ```
//!
//! The bodies of routines are rewritten too, and the strings from which they may build SQL.

use super::timeouts::shown_duration;
use crate::{
    base::model_version::{Correction, ModelVersion},
    sql::lexer::{Kind, Lexeme, Lexer},
};
use std::ops::Range;

const CLOCK_KEYWORDS: [&str; 5] =
    ["current_timestamp", "current_date", "current_time", "localtimestamp", "localtime"];
/// The settings with which the server would start a real timer.
pub(super) const TIMEOUTS: [&str; 5] = [
    "lock_timeout",
    "statement_timeout",
    "idle_in_transaction_session_timeout",
    "idle_session_timeout",
    "transaction_timeout",
];
pub(super) const PREFIX: &str = "splitbrain.";
/// The strings that the server converts to a time by its own clock.
const CLOCK_LITERALS: [&str; 4] = ["now", "today", "tomorrow", "yesterday"];
const TIME_TYPES: [&str; 6] = ["timestamp", "timestamptz", "date", "time", "timetz", "zone"];
/// Follows each statement of a routine that sets a timeout.
const REPORT_TIMEOUT: &str = " CALL splitbrain.report_lock_timeout();";
/// The depth to which routines within routines are rewritten.
const NESTING_MAX: usize = 8;

/// The replacement of a range of a text.
pub(super) type Edit = (Range<usize>, String);

#[derive(Clone, Debug, Default)]
pub(super) struct Rewritten {
    pub(super) text: String,
    edits: Vec<Edit>,
    version: ModelVersion,
    /// The first string that is cast to a time by the real clock.
    pub(super) clock_literal: Option<Range<usize>>,
}

impl Rewritten {
    /// `edits` are the caller's own, and concern other lexemes.
    pub(super) fn new(text: &str, edits: Vec<Edit>, version: ModelVersion) -> Self {
        let mut rewritten = Self { edits, version, ..Self::default() };
        rewritten.scan(text, 0, 0);
        rewritten.edits.sort_unstable_by_key(|(range, _)| range.start);
        let mut copied = 0;
        for (range, replacement) in &rewritten.edits {
            rewritten.text.extend([&text[copied..range.start], replacement]);
            copied = range.end;
        }
        rewritten.text += &text[copied..];
        rewritten
    }

    /// Returns whether the last statement sets a timeout.
    fn scan(&mut self, text: &str, base: usize, depth: usize) -> bool {
        let lexemes: Vec<Lexeme<'_>> = Lexer::new(text).collect();
        let mut is_update = false;
        let mut is_routine = false;
        let mut sets_timeout = false;
        let mut verb = "";
        for (index, lexeme) in lexemes.iter().enumerate() {
            let before = &lexemes[..index];
            let after = &lexemes[index + 1..];
            let follows = |words: &[&str]| before.last().is_some_and(|last| last.is_any(words));
            let start = base + lexeme.start;
            let end = base + lexeme.range().end;
            if lexeme.is_any(&["EXECUTE", "RAISE", ";"]) {
                verb = lexeme.text;
            }
            is_update = lexeme.is("UPDATE") || is_update && !lexeme.is(";");
            is_routine =
                lexeme.is_any(&["FUNCTION", "PROCEDURE", "DO"]) || is_routine && !lexeme.is(";");
            if lexeme.is_any(&CLOCK_KEYWORDS) && !follows(&["AS", "."]) {
                let call = if after.first().is_some_and(|next| next.is("(")) { "" } else { "()" };
                let name = lexeme.text.to_ascii_lowercase();
                self.edits.push((start..end, format!("pg_catalog.\"{name}\"{call}")));
            } else if lexeme.is_any(&TIMEOUTS)
                || lexeme.kind == Kind::QuotedName
                    && is_timeout(lexeme.inside().1)
                    && self.version.has(Correction::TimeoutSettingsAsOnServer)
            {
                let is_set =
                    follows(&["LOCAL", "SESSION", "RESET"]) || follows(&["SET"]) && !is_update;
                // Under its own name, an invalid value gets the server's error.
                let is_invalid = depth == 0
                    && self.version.has(Correction::TimeoutSettingsAsOnServer)
                    && assigns_no_duration(after);
                if is_set && !is_invalid || follows(&["SHOW"]) {
                    self.edits.push((start..start, PREFIX.to_owned()));
                }
                sets_timeout |= is_set;
                // Within a string, new quotes could end that string.
                if let [_, value, rest @ ..] = after
                    && is_set
                    && depth == 0
                    && rest.first().is_none_or(|next| next.is(";"))
                    && let Some(shown) = shown_duration(value.text.trim_matches('\''), self.version)
                {
                    self.edits.push((value.range(), format!("'{shown}'")));
                }
            } else if lexeme.is(";") {
                if std::mem::take(&mut sets_timeout)
                    && 0 < depth
                    && self.version.has(Correction::TimeoutsSetWhileRunning)
                {
                    self.edits.push((start..end, format!(";{REPORT_TIMEOUT}")));
                }
            } else if lexeme.kind == Kind::String {
                let (offset, inside) = lexeme.inside();
                let names_setting = matches!(before, [.., function, parenthesis]
                    if function.is("current_setting") && parenthesis.is("("));
                if names_setting && is_timeout(inside) {
                    self.edits.push((base + offset..base + offset, PREFIX.to_owned()));
                } else if is_clock_literal(lexeme)
                    && (follows(&TIME_TYPES) || is_cast_to_time(after))
                {
                    self.clock_literal.get_or_insert(start..end);
                } else if depth < NESTING_MAX
                    && (is_routine && follows(&["AS", "DO", "plpgsql"])
                        || 0 < depth && may_be_sql(inside, verb))
                {
                    sets_timeout |= self.scan(inside, base + offset, depth + 1);
                }
            }
        }
        // The last statement of a body in SQL needs no semicolon.
        if let Some(last) = lexemes.last().filter(|_| {
            sets_timeout && depth == 1 && self.version.has(Correction::TimeoutsSetWhileRunning)
        }) {
            let end = base + last.range().end;
            self.edits.push((end..end, format!(";{REPORT_TIMEOUT}")));
            return false;
        }
        sets_timeout
    }

    /// Converts the position in a server's error, which counts characters from 1, to an offset in the
    /// original text.
    pub(super) fn original_offset(&self, position: usize) -> usize {
        let offset = self.text.char_indices().nth(position.saturating_sub(1));
        let mut offset = offset.map_or(self.text.len(), |(offset, _)| offset);
        for (range, replacement) in &self.edits {
            if offset < range.start + replacement.len() {
                return offset.min(range.start);
            }
            offset = offset - replacement.len() + range.len();
        }
        offset
    }
}

/// Returns whether a routine's string may become SQL. `verb` is the latest `EXECUTE`, `RAISE` or `;`.
fn may_be_sql(text: &str, verb: &str) -> bool {
    let is_operator = |lexeme: Lexeme<'_>| {
        lexeme.is_any(&["SELECT", "VALUES", "DEFAULT", "BETWEEN", "=", "<", ">", "+", "-"])
    };
    verb.eq_ignore_ascii_case("EXECUTE")
        || !verb.eq_ignore_ascii_case("RAISE") && Lexer::new(text).any(is_operator)
}

/// Returns whether the lexemes after a setting's name give it a negative number or a word.
fn assigns_no_duration(after: &[Lexeme<'_>]) -> bool {
    let [sign, value, ..] = after else { return false };
    let text = if value.kind == Kind::String { value.inside().1 } else { value.text };
    sign.is_any(&["=", "TO"])
        && !value.is("DEFAULT")
        && text.trim_start().starts_with(|letter: char| letter == '-' || letter.is_alphabetic())
}

/// Returns whether SQL may define a custom setting, or change the settings of later connections.
pub(super) fn has_lasting_setting(sql: &str) -> bool {
    let lexemes: Vec<Lexeme<'_>> = Lexer::new(sql).collect();
    let is_lasting = |rest: &[Lexeme<'_>]| match rest {
        [call, _, name, comma, ..] if call.is("set_config") => {
            name.kind != Kind::String || !comma.is(",") || name.text.contains('.')
        }
        [update, view, ..] if update.is("UPDATE") && view.is("pg_settings") => true,
        [alter, object, ..] if alter.is("ALTER") => object.is_any(&["ROLE", "USER", "DATABASE"]),
        [set, name, after @ ..] if set.is_any(&["SET", "RESET", "LOCAL", "SESSION"]) => {
            after.first().is_some_and(|dot| dot.is(".")) && !name.is(PREFIX.trim_end_matches('.'))
                || name.kind == Kind::QuotedName && name.text.contains('.')
        }
        [verb, after @ ..] if verb.is_any(&["DO", "EXECUTE"]) => {
            let mut statement = after.iter().take_while(|lexeme| !lexeme.is(";"));
            statement.any(|it| it.kind == Kind::String && may_set(it.text))
        }
        _ => false,
    };
    (0..lexemes.len()).any(|start| is_lasting(&lexemes[start..]))
}

/// Returns whether the source of a block or of a statement may change a setting.
fn may_set(source: &str) -> bool {
    source.to_ascii_lowercase().contains("set")
}

pub(super) fn is_timeout(name: &str) -> bool {
    TIMEOUTS.iter().any(|timeout| timeout.eq_ignore_ascii_case(name))
}

pub(super) fn is_clock_literal(lexeme: &Lexeme<'_>) -> bool {
    lexeme.kind == Kind::String
        && CLOCK_LITERALS.iter().any(|word| word.eq_ignore_ascii_case(lexeme.inside().1.trim()))
}

fn is_cast_to_time(after: &[Lexeme<'_>]) -> bool {
    match after {
        [cast, kind, ..] if cast.is_any(&["::", "AS"]) && kind.is_any(&TIME_TYPES) => true,
        // Dumps of old servers write `('now'::text)::date`.
        [cast, kind, close, rest @ ..] if cast.is("::") && kind.is("text") && close.is(")") => {
            is_cast_to_time(rest)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(text: &str) -> String {
        Rewritten::new(text, Vec::new(), ModelVersion::CURRENT).text
    }

    #[test]
    fn clock_keywords_become_calls_also_in_routines_but_not_in_data() {
        assert_eq!(
            rewritten("DO $$ SELECT Current_Date, 'current_date', localtime(3) $$"),
            r#"DO $$ SELECT pg_catalog."current_date"(), 'current_date', pg_catalog."localtime"(3) $$"#
        );
        assert_eq!(
            rewritten("DO $$ q := 'WHERE a < localtime'; RAISE 'a < localtime'; $$"),
            r#"DO $$ q := 'WHERE a < pg_catalog."localtime"()'; RAISE 'a < localtime'; $$"#
        );
        let data = "SELECT $$current_date$$, 1 AS current_date, t.localtime";
        assert_eq!(rewritten(data), data);
    }

    #[test]
    fn timeouts_are_renamed_as_settings_but_not_as_columns() {
        assert_eq!(
            rewritten(
                "UPDATE t SET lock_timeout = 1; SET lock_timeout = 1; SELECT current_setting('lock_timeout')"
            ),
            "UPDATE t SET lock_timeout = 1; SET splitbrain.lock_timeout = '1ms'; \
             SELECT current_setting('splitbrain.lock_timeout')"
        );
    }

    #[test]
    fn a_routine_reports_the_timeouts_that_it_sets() {
        assert_eq!(
            rewritten(r#"DO $$ BEGIN EXECUTE 'SET "lock_timeout" = ' || n; LOCK t; END $$"#),
            r#"DO $$ BEGIN EXECUTE 'SET splitbrain."lock_timeout" = ' || n; CALL splitbrain.report_lock_timeout(); LOCK t; END $$"#
        );
    }

    #[test]
    fn a_position_after_an_edit_maps_back_to_the_original_text() {
        let text = "SELECT 'é', current_date, oops";
        let rewritten = Rewritten::new(text, Vec::new(), ModelVersion::CURRENT);
        let position = rewritten.text.chars().count() - 3;
        assert_eq!(&text[rewritten.original_offset(position)..], "oops");
    }

    #[test]
    fn only_a_literal_that_is_cast_to_a_time_reads_the_real_clock() {
        let reads =
            |text| Rewritten::new(text, Vec::new(), ModelVersion::CURRENT).clock_literal.is_some();
        assert!(reads("SELECT 'now'::timestamptz") && reads("SELECT date 'Today'"));
        assert!(!reads("SELECT 'now'") && !reads("SELECT 'now'::text"));
    }
}
