//! The rows of `COPY`, and the values of sequences.
//!
//! ```text
//!   COPY t (a, b) FROM stdin;  1 ⇥ \N   ──▶ INSERT INTO t (a, b) VALUES (1, NULL)
//!   START WITH 5, setval('s', 4)        ──▶ the sequence's last value, from that INSERT on
//! ```
//!
//! A dump may have a value that no `Value` holds, such as `infinity`. Its table is then not used.

use super::{
    cursor::Cursor,
    objects::{Kind, Use},
    reader::Reader,
};
use crate::sql::{
    Problem, Value,
    plan::{Change, NewRows, Plan, Write},
    prelude::*,
    tokens::{Tokens, range_of},
};
use sqlparser::ast::Ident;
use std::ops::Range;

/// The most rows from dumps, and the most from other statements.
pub(super) const SEED_ROWS_MAX: usize = 100_000;

/// Leaves room for all values that a run can draw.
const SEQUENCE_VALUES: Range<i64> = 1..i64::MAX - (1 << 40);

/// An `INSERT` or a `COPY`.
pub(super) struct Insert {
    pub(super) plan: Plan,
    pub(super) write: Write,
    pub(super) start: Range<usize>,
    pub(super) is_dumped: bool,
}

/// A sequence's last value, which is set after this many of the schema's inserts.
pub(super) struct Restart {
    pub(super) insert_count: usize,
    pub(super) sequence: usize,
    pub(super) last: i64,
}

impl Reader {
    /// Returns `None` for a sequence that is not modelled.
    pub(super) fn create_sequence(
        &mut self,
        mut path: String,
        mut options: Cursor<'_>,
    ) -> Resolved<Option<usize>> {
        let mut first = 1;
        let mut start = None;
        let mut is_plain = true;
        while !options.rest.is_empty() {
            if options.eat("START WITH|START") {
                start = Some(options.integer()?);
            } else if options.eat("MINVALUE") {
                first = options.integer()?;
            } else if options.eat("INCREMENT BY|INCREMENT|CACHE") {
                is_plain &= options.integer()? == 1;
            } else if options.eat("MAXVALUE") {
                is_plain &= options.integer()? >= i32::MAX.into();
            } else if options.eat("SEQUENCE NAME") {
                path = options.path()?.0;
            } else if options.eat("AS|OWNED BY") {
                options.path()?;
            } else if options.eat("CYCLE") {
                is_plain = false;
            } else if !options.eat("NO MINVALUE|NO MAXVALUE|NO CYCLE|LOGGED|UNLOGGED") {
                return Err(options.expected("an option of a sequence"));
            }
        }
        let first = start.unwrap_or(first);
        let sequence = (is_plain && SEQUENCE_VALUES.contains(&first)).then(|| {
            self.last_sequence += 1;
            if first > 1 {
                self.restart(self.last_sequence, first - 1);
            }
            self.last_sequence
        });
        self.objects.add(path, Kind::Sequence(sequence));
        Ok(sequence)
    }

    fn restart(&mut self, sequence: usize, last: i64) {
        self.restarts.push(Restart { insert_count: self.inserts.len(), sequence, last });
    }

    /// Finds a sequence, also that of a serial column. Returns `None` if it is not modelled.
    pub(super) fn sequence(&self, path: &str, range: Range<usize>) -> Resolved<Option<usize>> {
        for kind in self.objects.kinds(path) {
            if let Kind::Sequence(sequence) = kind {
                return Ok(*sequence);
            }
        }
        let problem =
            Problem::new(range, format!("there is no sequence `{path}`"), "create it first");
        if self.is_dump { Ok(None) } else { Err(problem) }
    }

    /// Takes the arguments of `setval`.
    pub(super) fn set_value(&mut self, mut cursor: Cursor<'_>) -> Resolved<()> {
        let mut arguments = cursor.group()?;
        let range = arguments.range();
        let path = arguments.quoted_path()?;
        arguments.expect(",")?;
        let value = arguments.integer()?;
        let is_used = !arguments.eat(", false");
        arguments.eat(", true");
        arguments.end().and(cursor.end())?;
        let Some(sequence) = self.sequence(&path, range.clone())? else { return Ok(()) };
        if (0..SEQUENCE_VALUES.end).contains(&value) {
            self.restart(sequence, value - i64::from(!is_used));
        } else if self.is_dump {
            for table in self.tables.iter_mut().filter(|table| table.draws_from(sequence)) {
                table.remember(&format!("the sequence `{path}`"), &[Use::Insert], &[], true);
            }
        } else {
            return Err(Problem::unsupported(range, "this value of a sequence", "start it at 1"));
        }
        Ok(())
    }

    /// Returns the table that gets some rows, or `None` if they are left out.
    fn table_for_rows(&mut self, path: &str, name: &Ident) -> Resolved<Option<usize>> {
        let found = self.table(path, name)?;
        if self.objects.kinds(path).is_empty() {
            // An extension's table has rows in a dump, but no definition.
            let message = "the schema does not create it";
            self.warnings.push(Problem::new(range_of(name.span), message, "").leaving_out(path));
            self.objects.add(path.to_owned(), Kind::Relation("unloaded table"));
        }
        Ok(found.filter(|index| !self.tables[*index].is_abandoned))
    }

    fn count_rows(&mut self, count: usize, start: &Range<usize>) -> Resolved<()> {
        if self.dumped_row_count + count > SEED_ROWS_MAX {
            let message = format!("the schema has more than {SEED_ROWS_MAX} rows");
            return Err(Problem::new(start.clone(), message, "keep fewer rows"));
        }
        self.dumped_row_count += if self.is_dump { count } else { 0 };
        Ok(())
    }

    fn add_insert(&mut self, plan: Plan, write: Write, start: Range<usize>) {
        self.filled.insert(write.table);
        self.inserts.push(Insert { plan, write, start, is_dumped: self.is_dump });
    }

    pub(super) fn insert(&mut self, statement: &Tokens) -> Resolved<()> {
        let mut cursor = Cursor::new(statement);
        if self.is_dump && cursor.eat("INSERT INTO") {
            let (path, name) = cursor.path()?;
            if self.table_for_rows(&path, &name)?.is_none() {
                return Ok(());
            }
        }
        let tokens = statement.clone().checked()?;
        let (tree, start) = tokens.statement()?;
        let mut resolver = self.resolver(&tokens, start.clone());
        resolver.schema_part = Some("INSERT");
        let Command::Write(write) = resolver.command(&tree)?.0 else {
            unreachable!("an INSERT writes");
        };
        let mut warnings = resolver.take_deviations().warnings;
        let plan = resolver.plan;
        self.warnings.append(&mut warnings);
        match &write.change {
            Change::Insert(NewRows::Values(rows), _) if self.is_dump => {
                self.count_rows(rows.len(), &start)?;
            }
            // `pg_dump` does not write it, so it follows a dump without an end.
            _ => self.is_dump = false,
        }
        self.add_insert(plan, write, start);
        Ok(())
    }

    /// `rows` are the lines after a `COPY … FROM stdin`.
    pub(super) fn copy(&mut self, tokens: &Tokens, text: &str, rows: Range<usize>) -> Resolved<()> {
        let mut cursor = Cursor::new(tokens);
        let start = cursor.take(1).range();
        let (path, name) = cursor.path()?;
        if rows.is_empty() && self.is_dump {
            return Ok(());
        }
        let Some(index) = self.table_for_rows(&path, &name)? else { return Ok(()) };
        self.count_rows(text[rows.clone()].lines().count(), &start)?;
        let table = &self.tables[index];
        let columns = match cursor.starts_with("(") {
            true => table.columns_of(cursor.group()?)?,
            false => (0..table.columns.len()).collect(),
        };
        cursor.expect("FROM stdin")?;
        if !cursor.rest.is_empty() {
            let help = "separate the values by tabs, as pg_dump does";
            return Err(Problem::unsupported(cursor.range(), "COPY with options", help));
        }
        let mut all = Vec::new();
        let mut offset = rows.start;
        for line in text[rows].split_inclusive('\n') {
            let written = line.trim_end_matches(['\n', '\r']);
            let range = offset..offset + written.len();
            offset += line.len();
            if written.split('\t').count() != columns.len() {
                let message = format!("this row does not have {} values", columns.len());
                return Err(Problem::new(range, message, "separate the values by tabs"));
            }
            let mut row = Vec::new();
            for (&column, field) in columns.iter().zip(written.split('\t')) {
                let kind = table.columns[column].declared.base();
                row.push((column, Expr::Constant(field_value(field, kind, &range)?)));
            }
            all.push(row);
        }
        if all.is_empty() {
            return Ok(());
        }
        let change = Change::Insert(NewRows::Values(all), None);
        self.resolver(tokens, start.clone()).check_obstacles(table, &change)?;
        let write = Write { table: index, slot: 1, change, returning: Vec::new() };
        self.add_insert(Plan { last_slot: 1, ..Plan::default() }, write, start);
        Ok(())
    }
}

fn field_value(field: &str, kind: Type, row: &Range<usize>) -> Resolved<Value> {
    if field == "\\N" {
        return Ok(Value::Null);
    }
    let text = unescaped(field)
        .ok_or_else(|| Problem::unsupported(row.clone(), "a numeric escape", kind.spelling()))?;
    let is_kept = matches!(kind, Type::Text | Type::Json | Type::Opaque(_));
    let text = if is_kept { Value::interned(&text) } else { Value::text(&text) };
    kind.convert(text).map_err(|error| Problem::new(row.clone(), error.message, kind.spelling()))
}

/// Decodes a field of `COPY`. `pg_dump` writes no numeric escapes.
fn unescaped(field: &str) -> Option<String> {
    let mut text = String::new();
    let mut letters = field.chars();
    while let Some(letter) = letters.next() {
        text.push(match (letter == '\\').then(|| letters.next()).flatten() {
            None => letter,
            Some('b') => '\u{8}',
            Some('f') => '\u{c}',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            Some('v') => '\u{b}',
            Some('0'..='7' | 'x') => return None,
            Some(other) => other,
        });
    }
    Some(text)
}
