//! Primary keys, unique constraints and indexes.
//!
//! ```text
//!   plain columns of ordered types ──▶ lookups      anything else ──▶ an obstacle if it is unique
//! ```
//!
//! A constraint without a name is named as PostgreSQL names it, such as `orders_pkey`.

use super::{Table, UniqueIndex, cursor::Cursor, editor::Editor};
use crate::sql::{Problem, prelude::*, resolve::folded};
use sqlparser::{ast::Ident, tokenizer::Token};

/// The most lookups of one table. A further index is not used.
const LOOKUPS_MAX: usize = 32;
/// The same for a unique key, which is an obstacle without its lookup.
const UNIQUE_LOOKUPS_MAX: usize = 128;
const UNIQUE_KEYS_MAX: usize = 1_000;

/// A primary key, a unique constraint or an index.
pub(super) struct Key<'t> {
    pub(super) name: Option<Ident>,
    /// The end of its default name: `pkey`, `key` or `idx`.
    pub(super) suffix: &'static str,
    pub(super) columns: Cursor<'t>,
    pub(super) predicate: Option<Cursor<'t>>,
    pub(super) is_unique: bool,
    pub(super) nulls_are_equal: bool,
    /// Whether it is a B-tree that is checked at once.
    pub(super) is_plain: bool,
}

impl Editor<'_> {
    /// Returns the columns that a key depends on, and whether it only lists them.
    fn key_columns(&self, key: &Key<'_>) -> Resolved<(Vec<usize>, bool)> {
        let mut columns = Vec::new();
        let mut is_plain = true;
        for item in key.columns.items() {
            let mut rest = item;
            let name = rest.name();
            while rest.eat("ASC|DESC|NULLS FIRST|NULLS LAST") {}
            if rest.rest.is_empty() || key.suffix != "idx" && !self.reader.is_dump {
                let name = name?;
                let column = self.table.column(&name)?;
                rest.end()?;
                if columns.contains(&column) && key.suffix != "idx" {
                    let message = format!("the column `{name}` is listed twice");
                    return Err(Problem::new(item.range(), message, "remove one"));
                }
                is_plain &= !columns.contains(&column);
                columns.push(column);
            } else {
                self.check_words(item)?;
                columns.extend(self.mentioned(item));
                is_plain = false;
            }
        }
        Ok((columns, is_plain))
    }

    /// Adds a key of the table, or of the column `inline`.
    pub(super) fn add_key(&mut self, key: Key<'_>, inline: Option<usize>) -> Resolved<()> {
        let (mut columns, lists_columns) =
            inline.map_or_else(|| self.key_columns(&key), |column| Ok((vec![column], true)))?;
        let is_primary = key.suffix == "pkey";
        let named = if is_primary { &[] } else { &columns[..] };
        let name = self.table.constraint_name(key.name.as_ref(), named, key.suffix);
        let predicate = key.predicate.map(|tokens| self.resolve(tokens, None)).transpose()?;
        if predicate.iter().flatten().any(|condition| !is_immutable(condition)) {
            let range = key.predicate.unwrap_or(key.columns).range();
            let message = "the condition of an index cannot call now() or gen_random_uuid()";
            return Err(Problem::new(range, message, "use only columns and constants"));
        }
        self.table.index_names.push(name.clone());
        let is_modelled = key.is_plain
            && lists_columns
            && columns.iter().all(|own| self.table.columns[*own].declared.base().has_order())
            && predicate.iter().all(Option::is_some)
            && self.table.unique.len() < UNIQUE_KEYS_MAX;
        let count_max = if key.is_unique { UNIQUE_LOOKUPS_MAX } else { LOOKUPS_MAX };
        let lookup = is_modelled.then(|| self.table.add_lookups(&columns, count_max)).flatten();
        if is_primary {
            columns.iter().for_each(|column| self.table.columns[*column].is_required = true);
            self.table.primary_key.extend(columns.iter().filter(|_| lookup.is_some()));
        }
        match lookup {
            _ if !key.is_unique => {}
            Some(lookup) => {
                let predicate = predicate.flatten();
                let nulls_are_equal = key.nulls_are_equal;
                let is_constraint = key.suffix != "idx";
                let index = UniqueIndex { name, lookup, predicate, nulls_are_equal, is_constraint };
                // CREATE TABLE builds the primary key first, so that is checked first.
                let is_first = is_primary && self.index == self.reader.tables.len();
                let position = if is_first { 0 } else { self.table.unique.len() };
                self.table.unique.insert(position, index);
            }
            None => {
                self.table.has_unmodelled_key = true;
                columns.extend(key.predicate.iter().flat_map(|tokens| self.mentioned(*tokens)));
                let has_expression = !lists_columns
                    && key.columns.rest.iter().any(|own| matches!(own.token, Token::LParen));
                let part = if has_expression { "the expression in " } else { "" };
                self.remember_constraint(&format!("{part}the unique key `{name}`"), &columns);
            }
        }
        Ok(())
    }
}

impl Table {
    /// Returns the lookup for all of the columns, unless there would be more than `count_max`.
    fn add_lookups(&mut self, columns: &[usize], count_max: usize) -> Option<usize> {
        let mut last = None;
        for prefix in (1..=columns.len()).map(|length| &columns[..length]) {
            last = self.lookups.iter().position(|known| known == prefix);
            if last.is_none() {
                last = Some((self.lookups.len() < count_max).then_some(self.lookups.len())?);
                self.lookups.push(prefix.to_vec());
            }
        }
        last
    }

    pub(super) fn constraint_name(
        &self,
        given: Option<&Ident>,
        columns: &[usize],
        suffix: &str,
    ) -> String {
        let default = || {
            let names = columns.iter().map(|column| self.column_names[*column].as_str());
            [self.name.as_str()]
                .into_iter()
                .chain(names)
                .chain([suffix])
                .collect::<Vec<_>>()
                .join("_")
        };
        given.map_or_else(default, folded)
    }
}

fn is_immutable(value: &Expr) -> bool {
    match value {
        Expr::Call(Function::Now | Function::RandomUuid, _) => false,
        Expr::Call(_, arguments) => arguments.iter().all(is_immutable),
        _ => true,
    }
}
