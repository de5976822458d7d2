//! Describes the requests of an application's driver, for traces and stories.
//!
//! ```text
//!   Parse, Bind(7), Execute ──▶ SELECT id, … FROM stock WHERE id = 7
//! ```
//!
//! Mappers quote and qualify every name and list every column, so the text is shortened for a reader.

use super::{
    binary,
    values::{BOOL, FLOAT4, FLOAT8, INT2, INT4, INT8, NUMERIC},
    wire::{Column, Message, request, response, take_frame},
};
use crate::{
    base::{fields::Fields, playground_module::not_in_playground},
    sql::{
        Schema,
        lexer::{Kind, Lexeme, Lexer},
        prelude::*,
    },
};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

const LINE_CHARS_MAX: usize = 400;
const REQUEST_CHARS_MAX: usize = 200;
const VALUE_CHARS_MAX: usize = 40;
/// The most columns that a `SELECT` or an `UPDATE` is shown with. A longer list is left out.
const COLUMNS_MAX: usize = 4;

/// What a request runs.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientRequest {
    /// Each statement, with its parameters.
    statements: Vec<(String, Vec<String>)>,
    /// The columns of its only statement, if an earlier answer has described them.
    pub(super) columns: Vec<Column>,
}

impl ClientRequest {
    /// Returns whether it only connects, prepares or closes.
    pub(crate) fn is_empty(&self) -> bool {
        self.statements.is_empty()
    }

    fn starts_with(&self, words: &[&str]) -> bool {
        let first = self.statements.last().and_then(|(sql, _)| Lexer::new(sql).next());
        first.is_some_and(|first| first.is_any(words))
    }

    pub(crate) fn is_commit(&self) -> bool {
        self.starts_with(&["COMMIT", "END"])
    }

    pub(crate) fn is_ending(&self) -> bool {
        self.is_commit() || self.starts_with(&["ROLLBACK", "ABORT"])
    }

    /// Returns whether it neither uses a table nor ends a transaction.
    pub(crate) fn is_bookkeeping(&self) -> bool {
        self.is_empty()
            || self.starts_with(&[
                "BEGIN",
                "START",
                "SAVEPOINT",
                "RELEASE",
                "SET",
                "SHOW",
                "DEALLOCATE",
            ])
    }

    /// Returns the tables that it may use, and whether it may write one.
    pub(crate) fn tables(&self, schema: &Schema) -> (Vec<Symbol>, bool) {
        let mut tables = Vec::new();
        let mut is_write = false;
        for (sql, _) in &self.statements {
            let Some(usage) = schema.server().map(|server| server.names.usage(sql)) else {
                continue;
            };
            is_write |= !usage.writes.is_empty();
            tables.extend(usage.writes.iter().map(|(table, _)| *table).chain(usage.reads));
        }
        tables.sort_unstable();
        tables.dedup();
        (tables.into_iter().map(|table| schema.tables()[table].name).collect(), is_write)
    }

    pub(crate) fn equalities(&self, schema: &Schema) -> Fields {
        let [(sql, values)] = &self.statements[..] else { return Fields::default() };
        equalities(&with_values(sql, values), schema)
    }

    pub(crate) fn whole_text(&self) -> String {
        let texts: Vec<String> =
            self.statements.iter().map(|(sql, values)| with_values(sql, values)).collect();
        texts.join("; ")
    }

    pub(crate) fn text(&self) -> String {
        not_in_playground();
        let texts: Vec<String> =
            self.statements.iter().map(|(sql, values)| shortened(sql, values)).collect();
        clipped(&texts.join("; "), REQUEST_CHARS_MAX)
    }
}

#[derive(Clone, Default)]
struct Prepared {
    sql: String,
    parameter_types: Vec<u32>,
    columns: Vec<Column>,
}

/// Follows the bytes that one connection sends, and the descriptions that it gets.
#[derive(Clone, Default)]
pub(crate) struct RequestReader {
    has_started: bool,
    unread: Vec<u8>,
    prepared: BTreeMap<Vec<u8>, Prepared>,
    /// The names of the statements that the latest request wants described.
    described: VecDeque<Vec<u8>>,
}

impl RequestReader {
    pub(crate) fn read(&mut self, bytes: &[u8]) -> ClientRequest {
        let unread = [&self.unread[..], bytes].concat();
        let mut statements = Vec::new();
        let mut columns = Vec::new();
        let mut rest = &unread[..];
        while !self.has_started
            && let Some(frame) = take_frame(&mut rest)
        {
            // A shorter frame asks for encryption.
            self.has_started = frame.len() > 4;
        }
        while let Some(message) = self.has_started.then(|| Message::take(&mut rest)).flatten() {
            let mut reader = message.reader();
            match message.kind {
                request::QUERY => statements.push((reader.text(), Vec::new())),
                request::PARSE => {
                    let name = reader.terminated().to_vec();
                    let sql = reader.text();
                    let parameter_types =
                        (0..reader.short()).map(|_| reader.int().cast_unsigned()).collect();
                    self.prepared
                        .insert(name, Prepared { sql, parameter_types, columns: Vec::new() });
                }
                request::DESCRIBE if reader.take(1) == b"S" => {
                    self.described.push_back(reader.terminated().to_vec());
                }
                request::BIND => {
                    reader.terminated();
                    let Some(prepared) = self.prepared.get(reader.terminated()) else {
                        continue;
                    };
                    let formats = reader.formats();
                    let values = reader.values().into_iter().enumerate().map(|(index, value)| {
                        literal(
                            value,
                            formats.is_binary(index),
                            prepared.parameter_types.get(index).copied(),
                        )
                        .unwrap_or(format!("${}", index + 1))
                    });
                    statements.push((prepared.sql.clone(), values.collect()));

                    let formats = reader.formats();
                    columns.clone_from(&prepared.columns);
                    for (index, column) in columns.iter_mut().enumerate() {
                        column.is_binary = formats.is_binary(index);
                    }
                }
                _ => {}
            }
        }
        self.unread = rest.to_vec();
        columns.retain(|_| statements.len() == 1);
        ClientRequest { statements, columns }
    }

    /// Returns the length of the next request in these bytes. A `Sync` ends one, because the server
    /// sends its answers there, even if a later statement waits.
    pub(crate) fn request_length(&self, bytes: &[u8]) -> usize {
        let all = [&self.unread[..], bytes].concat();
        let mut rest = &all[..];
        while self.has_started
            && let Some(message) = Message::take(&mut rest)
        {
            if message.kind == request::SYNC {
                return bytes.len() - rest.len();
            }
        }
        bytes.len()
    }

    /// Learns the types of parameters and columns from the answer to the latest request.
    pub(crate) fn read_answer(&mut self, mut bytes: &[u8]) {
        let mut names = std::mem::take(&mut self.described);
        while !names.is_empty()
            && let Some(message) = Message::take(&mut bytes)
        {
            if message.kind != response::PARAMETER_DESCRIPTION {
                continue;
            }
            let Some(prepared) = names.pop_front().and_then(|name| self.prepared.get_mut(&name))
            else {
                continue;
            };
            let mut reader = message.reader();
            prepared.parameter_types =
                (0..reader.short()).map(|_| reader.int().cast_unsigned()).collect();
            let rows =
                Message::take(&mut bytes).filter(|next| next.kind == response::ROW_DESCRIPTION);
            prepared.columns = rows.map(|description| description.columns()).unwrap_or_default();
        }
    }
}

/// Returns a parameter as SQL, unless it is binary and its type is unusual or unknown.
fn literal(value: Option<&[u8]>, is_binary: bool, oid: Option<u32>) -> Option<String> {
    let Some(bytes) = value else { return Some("NULL".to_owned()) };
    let text = if is_binary {
        binary::text(oid?, bytes)?
    } else {
        String::from_utf8_lossy(bytes).into_owned()
    };
    Some(match oid {
        Some(BOOL | INT2 | INT4 | INT8 | FLOAT4 | FLOAT8 | NUMERIC) if is_binary => text,
        _ => format!("'{}'", text.replace('\'', "''")),
    })
}

/// Returns the values that each row of a statement has, as far as its text shows them.
pub(crate) fn equalities(sql: &str, schema: &Schema) -> Fields {
    schema.server().map(|server| server.names.equalities(sql)).unwrap_or_default()
}

fn value_of<'a>(lexeme: &Lexeme<'a>, values: &'a [String]) -> &'a str {
    let value = || values.get(lexeme.text[1..].parse::<usize>().ok()?.checked_sub(1)?);
    (lexeme.kind == Kind::Parameter).then(value).flatten().map_or(lexeme.text, String::as_str)
}

fn with_values(sql: &str, values: &[String]) -> String {
    Lexer::new(sql).map(|lexeme| value_of(&lexeme, values)).collect::<Vec<_>>().join(" ")
}

/// Returns SQL on one line, with its values, and without needless quotes, qualifiers and columns.
fn shortened(sql: &str, values: &[String]) -> String {
    let lexemes: Vec<Lexeme<'_>> = Lexer::new(sql).collect();
    let qualifiers =
        || lexemes.windows(2).filter(|pair| pair[1].is(".") && pair[0].kind == Kind::QuotedName);
    let is_one_table = qualifiers()
        .all(|pair| Some(pair[0].text) == qualifiers().next().map(|first| first[0].text));
    let mut line = String::new();
    let mut end = usize::MAX;
    let omitted = long_list(&lexemes).unwrap_or_default();
    for (index, lexeme) in lexemes.iter().enumerate() {
        let is_spaced = std::mem::replace(&mut end, lexeme.range().end) < lexeme.start;
        if omitted.contains(&index) {
            line += if index == omitted.start { " …" } else { "" };
            continue;
        }
        line += if is_spaced { " " } else { "" };
        let is_qualifier = |index: usize| {
            is_one_table
                && matches!(&lexemes[index..], [name, dot, ..] if name.kind == Kind::QuotedName && dot.is("."))
        };
        if is_qualifier(index) || index > 0 && is_qualifier(index - 1) {
            continue;
        }
        let inside = lexeme.inside().1;
        line += &match lexeme.kind {
            Kind::Parameter | Kind::String => clipped(value_of(lexeme, values), VALUE_CHARS_MAX),
            Kind::QuotedName
                if inside.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_')) =>
            {
                inside.to_owned()
            }
            _ => lexeme.text.to_owned(),
        };
    }
    line
}

/// Returns the lexemes of a `SELECT`'s columns or of an `UPDATE`'s assignments, if they are many.
fn long_list(lexemes: &[Lexeme<'_>]) -> Option<Range<usize>> {
    let start = match lexemes.first()? {
        first if first.is("SELECT") => 1,
        first if first.is("UPDATE") => lexemes.iter().position(|lexeme| lexeme.is("SET"))? + 1,
        _ => return None,
    };
    let mut depth = 0_usize;
    let mut items = 1;
    let length = lexemes[start..].iter().position(|lexeme| {
        depth = (depth + usize::from(lexeme.is("("))).saturating_sub(lexeme.is(")").into());
        items += usize::from(depth == 0 && lexeme.is(","));
        depth == 0 && lexeme.is_any(&["FROM", "WHERE"])
    })?;
    (COLUMNS_MAX < items).then_some(start..start + length)
}

fn clipped(text: &str, chars_max: usize) -> String {
    let more = if text.chars().count() > chars_max { "…" } else { "" };
    format!("{text:.chars_max$}{more}").replace(['\n', '\r'], " ")
}

pub(crate) fn one_line(sql: &str) -> String {
    clipped(&sql.split_whitespace().collect::<Vec<_>>().join(" "), LINE_CHARS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mappers_query_is_shortened_and_shows_its_values() {
        let sql = r#"SELECT "t"."a", f("t"."b", 1), "t"."c", "t"."D", "t"."e" FROM "t" WHERE "t"."id" = $1"#;
        assert_eq!(shortened(sql, &["7".to_owned()]), "SELECT … FROM t WHERE id = 7");
        let sql = r#"SELECT "t"."a", f("t"."b", 1), "t"."c", "t"."D" FROM "t""#;
        assert_eq!(shortened(sql, &[]), r#"SELECT a, f(b, 1), c, "D" FROM t"#);
        let sql = "UPDATE t SET a = 1, b = 2, c = 3, d = 4, e = 5 WHERE id = 7";
        assert_eq!(shortened(sql, &[]), "UPDATE t SET … WHERE id = 7");
    }
}
