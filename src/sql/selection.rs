//! The rows that a statement uses, cheaply enough for every statement of a sweep.
//!
//! ```text
//!   UPDATE seats SET … WHERE id = $id AND free   ──▶   seats, Write, id = 7
//! ```
//!
//! Only equalities narrow the rows. For a real server, they are read from the text.

use super::{
    Schema, Statement, Table,
    footprint::equalities,
    lexer::{Kind, Lexeme, Lexer},
    plan::{Access, Change, NewRows, Source},
};
use crate::{
    base::{
        digest::hash_text,
        fields::Fields,
        items::{ItemUse, Items},
    },
    sql::prelude::*,
};

/// Takes a table, its use, and a function that finds the rows.
type Visit<'a> = dyn FnMut(Symbol, ItemUse, &dyn Fn() -> Items) + 'a;

impl Statement {
    /// Visits each use of a table, the reads first.
    pub(crate) fn visit_selections(&self, schema: &Schema, fields: &Fields, visit: &mut Visit<'_>) {
        let tables = schema.tables();
        if self.for_server().is_some() {
            let writes = self.writes();
            let reads =
                self.reads().into_iter().filter(|table| writes.iter().all(|own| own.0 != *table));
            let (kind, items) = written_selection(&self.with_values(fields));
            reads.for_each(|table| visit(tables[table].name, ItemUse::Read, &|| items));
            return writes
                .iter()
                .for_each(|(table, _)| visit(tables[*table].name, kind, &|| items));
        }

        let mut visit_source = |source: &Source, kind| {
            if let Origin::Table(table) = source.origin {
                visit(tables[table].name, kind, &|| self.rows_of(source, &tables[table], fields));
            }
        };
        for source in self.plan.selects.iter().flat_map(|select| &select.sources) {
            visit_source(source, ItemUse::Read);
        }
        let Command::Write(write) = &self.command else { return };
        match &write.change {
            Change::Update(select, _) | Change::Delete(select) => {
                for source in &select.sources {
                    visit_source(
                        source,
                        if source.slot == write.slot { ItemUse::Write } else { ItemUse::Read },
                    );
                }
            }
            Change::Insert(rows, conflict) => {
                let table = &tables[write.table];
                let values = match rows {
                    NewRows::Values(rows) if rows.len() == 1 => &rows[0][..],
                    _ => &[],
                };
                // The row that it conflicts with shares only a key with the new one.
                let arbiter = conflict.as_ref().and_then(|conflict| conflict.arbiters.last());
                let key = arbiter.map(|index| &table.lookups[table.unique[*index].lookup]);
                let kind = if key.is_some() { ItemUse::Write } else { ItemUse::Insert };
                visit(table.name, kind, &|| {
                    let kept = values
                        .iter()
                        .filter(|(column, _)| key.is_none_or(|key| key.contains(column)));
                    self.rows_with(kept.map(|(column, value)| (*column, value)), table, fields)
                });
            }
        }
    }

    /// Beside a unique key, further conditions test the row and do not name it.
    fn rows_of(&self, source: &Source, table: &Table, fields: &Fields) -> Items {
        match &source.access {
            Access::Index(lookup, values)
                if table.unique.iter().any(|index| index.lookup == *lookup) =>
            {
                self.rows_with(table.lookups[*lookup].iter().copied().zip(values), table, fields)
            }
            _ => self.rows_with(equalities(source), table, fields),
        }
    }

    fn rows_with<'a>(
        &self,
        values: impl Iterator<Item = (usize, &'a Expr)>,
        table: &Table,
        fields: &Fields,
    ) -> Items {
        let mut items = Items::default();
        values.for_each(|(column, value)| {
            items.require(table.column_names()[column], self.value_of(value, fields));
        });
        items
    }
}

/// Reads SQL that has its values. Returns the use that it makes of a table that it writes, and its rows.
pub(crate) fn written_selection(text: &str) -> (ItemUse, Items) {
    let lexemes: Vec<Lexeme<'_>> = Lexer::new(text).collect();
    let count = |words: &[&str]| lexemes.iter().filter(|lexeme| lexeme.is_any(words)).count();
    let after = |word: &str| {
        &lexemes[lexemes.iter().position(|it| it.is(word)).map_or(lexemes.len(), |at| at + 1)..]
    };
    let mut items = Items::default();
    let mut require = |column: &Lexeme<'_>, value: &[Lexeme<'_>]| {
        if let (Some(column), Some(value)) = (column.name(), literal(value)) {
            items.require_hashed(hash_text(&column), value);
        }
    };

    let is_insert =
        count(&["INSERT"]) == 1 && count(&["SELECT", "UPDATE", "DELETE", "CONFLICT"]) == 0;
    if is_insert {
        let (columns, _) = first_list(after("INSERT"));
        let (values, rest) = first_list(after("VALUES"));
        if !rest.first().is_some_and(|next| next.is(",")) {
            columns
                .iter()
                .zip(values)
                .filter_map(|(column, value)| Some((column.first()?, value)))
                .for_each(|(column, value)| require(column, value));
        }
    } else if count(&["WHERE"]) == 1 && count(&["OR", "CASE", "JOIN", "INSERT"]) == 0 {
        let is_word = |lexeme: &&Lexeme<'_>| !lexeme.is_any(&["(", ")"]);
        let condition: Vec<Lexeme<'_>> = after("WHERE").iter().filter(is_word).copied().collect();
        for term in condition
            .split(|it| it.is_any(&["AND", "ORDER", "LIMIT", "FOR", "RETURNING", "GROUP", ";"]))
        {
            let term = if term.get(1).is_some_and(|dot| dot.is(".")) { &term[2..] } else { term };
            if let [column, equals, value @ ..] = term
                && equals.is("=")
            {
                require(column, value);
            }
        }
    }
    (if is_insert { ItemUse::Insert } else { ItemUse::Write }, items)
}

/// Returns the hash of a number or a string, which may have a cast.
fn literal(lexemes: &[Lexeme<'_>]) -> Option<u64> {
    let (value, rest) = lexemes.split_first()?;
    let is_alone = rest.is_empty() || matches!(rest, [cast, _] if cast.is("::"));
    match value.kind {
        Kind::Number if is_alone => Some(hash_text(value.text)),
        Kind::String if is_alone => Some(hash_text(value.inside().1)),
        _ => None,
    }
}

/// Returns the items of the first list in parentheses, and what follows it.
fn first_list<'l, 't>(lexemes: &'l [Lexeme<'t>]) -> (Vec<&'l [Lexeme<'t>]>, &'l [Lexeme<'t>]) {
    let mut items = Vec::new();
    let mut depth = 0;
    let mut start = 0;
    for (index, lexeme) in lexemes.iter().enumerate() {
        depth += i32::from(lexeme.is("("));
        if depth == 1 && lexeme.is_any(&["(", ",", ")"]) {
            items.extend((!lexeme.is("(")).then(|| &lexemes[start..index]));
            start = index + 1;
            if lexeme.is(")") {
                break;
            }
        }
        depth -= i32::from(lexeme.is(")"));
    }
    (items, &lexemes[start..])
}

#[cfg(test)]
mod tests {
    use super::written_selection;
    use crate::base::items::Identity::{Different, Same, Unknown};

    #[test]
    fn the_text_of_a_statement_names_its_rows_only_by_plain_equalities() {
        let read =
            written_selection(r#"SELECT 1 FROM "t" WHERE ("t"."mail" = 'a' AND n > 1) LIMIT 1"#).1;
        for (text, expected) in [
            ("INSERT INTO t (at, mail) VALUES (now(), 'a'::text) RETURNING id", Same),
            ("INSERT INTO t (at, mail) VALUES (f(1, 2), 'b')", Different),
            ("INSERT INTO t (mail) VALUES ('b'), ('a')", Unknown),
            ("INSERT INTO t VALUES ('b')", Unknown),
            ("UPDATE t SET mail = 'b' WHERE mail = 'a'", Same),
            ("DELETE FROM t WHERE mail = 'b'", Different),
            ("DELETE FROM t WHERE mail = 'b' OR n = 1", Unknown),
            ("DELETE FROM t WHERE NOT (mail = 'b')", Unknown),
            ("DELETE FROM t WHERE mail = 'b' || 'c'", Unknown),
        ] {
            assert_eq!(written_selection(text).1.compare(&read), expected, "{text}");
        }
    }
}
