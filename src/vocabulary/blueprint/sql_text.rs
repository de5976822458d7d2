//! A string of SQL in a scenario, and edits that leave the rest of it as it is written.
//!
//! ```text
//!   offsets in the SQL ──through the string's escapes──▶ the literal, with the new text escaped
//! ```

pub(crate) use crate::sql::{Clauses, TableName, Verb, WhereClause};

use crate::{
    base::{
        symbol::Symbol,
        text::{decode::decode, source::Span},
    },
    sql::{Schema, end_of_schema, written_offset},
};
use std::ops::Range;

/// One statement.
#[derive(Clone, Debug)]
pub(crate) struct SqlText {
    /// The position of its string, with the quotes.
    pub(crate) literal: Span,
    pub(crate) clauses: Clauses,
    /// The statement on one line. Only for display.
    pub(crate) line: String,
}

/// A range of the SQL, and its replacement.
pub(crate) type Edit = (Range<usize>, String);

impl SqlText {
    /// Reads the statement in a string of the scenario.
    pub(crate) fn at(scenario: &str, literal: Span) -> Option<Self> {
        Some(Self::new(&decode::<String>(scenario, literal).ok()?, literal))
    }

    /// A statement that only a real server can parse has no clauses.
    pub(crate) fn new(sql: &str, literal: Span) -> Self {
        let line = sql.split_whitespace().collect::<Vec<_>>().join(" ");
        Self { literal, clauses: Clauses::parse(sql).unwrap_or_default(), line }
    }

    pub(crate) fn is_by_key(&self, schema: &Schema) -> bool {
        let (Some(table), Some(condition)) = (&self.clauses.table, &self.clauses.condition) else {
            return false;
        };
        let is_fixed = |name: Symbol| {
            condition.fixed_columns.iter().any(|sql| sql.trim_matches('"') == name.as_str())
        };
        schema
            .tables()
            .iter()
            .any(|own| own.path == table.name.as_str() && own.has_unique_key(is_fixed))
    }

    /// Returns the literal after some edits, which are in ascending order.
    pub(crate) fn edited(&self, scenario: &str, edits: &[Edit]) -> String {
        edited(self.literal.of(scenario), edits)
    }

    /// Returns the literal with SQL inserted at an offset.
    pub(crate) fn with_insertion(&self, scenario: &str, at: usize, sql: String) -> String {
        self.edited(scenario, &[(at..at, sql)])
    }
}

/// Returns the literal of a schema with one more statement, on a line of its own if the last one is.
pub(crate) fn with_statement(scenario: &str, schema: Span, statement: &str) -> Option<String> {
    let sql = decode::<String>(scenario, schema).ok()?;
    let (end, is_terminated) = end_of_schema(&sql)?;
    let separator = sql[..end].rsplit_once('\n').map_or(" ".to_owned(), |(_, line)| {
        format!("\n{}", &line[..line.len() - line.trim_start().len()])
    });
    let semicolon = if is_terminated { "" } else { ";" };
    Some(edited(schema.of(scenario), &[(end..end, format!("{semicolon}{separator}{statement}"))]))
}

/// Returns SQL as a string of a scenario.
pub(crate) fn quoted(sql: &str) -> String {
    format!("\"{}\"", escaped(sql))
}

fn escaped(sql: &str) -> String {
    sql.replace('\\', "\\\\").replace('"', "\\\"")
}

fn edited(literal: &str, edits: &[Edit]) -> String {
    let is_raw = literal.starts_with('r');
    let offset = |offset| written_offset(literal, offset).expect("an edit lies within the string");
    let mut result = literal.to_owned();
    for (range, sql) in edits.iter().rev() {
        let written = if is_raw { sql.clone() } else { escaped(sql) };
        result.replace_range(offset(range.start)..offset(range.end), &written);
    }
    // A raw string without `#` would end at an inserted quote.
    match result.strip_prefix("r\"") {
        Some(rest) if edits.iter().any(|(_, sql)| sql.contains('"')) => format!("r#\"{rest}#"),
        _ => result,
    }
}
