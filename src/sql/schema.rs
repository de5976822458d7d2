//! The tables of a database and their seed rows.
//!
//! ```text
//!   CREATE TABLE, CREATE INDEX ──▶ tables ──▶ the INSERTs run, in order ──▶ seed rows
//! ```
//!
//! All constraints hold for all seed rows, wherever the text defines them.

mod definition;

use self::definition::Definition;
use super::{
    Isolation, Problem, Row, Value,
    plan::Plan,
    resolve::{folded, unknown},
    run::Context,
    statement::failure,
    store::ROW_IDS,
    tokens::{SCHEMA_LENGTH_MAX, Tokens},
};
use crate::{
    base::{digest::hash_text, fields::Fields},
    sql::prelude::*,
};
use sqlparser::ast;
use std::ops::Range;

const SEED_ROWS_MAX: i64 = 100_000;

/// The tables of one database with their seed rows.
#[derive(Debug, Default)]
pub(crate) struct Schema {
    tables: Vec<Table>,
    pub(super) seed: Store,
}

#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) name: Symbol,
    /// Where the schema's text names it.
    pub(crate) range: Range<usize>,
    column_names: Vec<Symbol>,
    pub(super) columns: Vec<Column>,
    primary_key: Vec<usize>,
    /// The lists of columns by which rows can be found: every prefix of every index.
    pub(super) lookups: Vec<Vec<usize>>,
    pub(super) unique: Vec<UniqueIndex>,
    /// The name and the condition of each CHECK.
    pub(super) checks: Vec<(String, Expr)>,
}

#[derive(Clone, Debug)]
pub(super) struct Column {
    pub(super) declared: Declared,
    pub(super) is_required: bool,
    pub(super) default: Expr,
}

#[derive(Clone, Debug)]
pub(super) struct UniqueIndex {
    pub(super) name: String,
    pub(super) lookup: usize,
    pub(super) predicate: Option<Expr>,
}

impl Table {
    pub(crate) fn column_names(&self) -> &[Symbol] {
        &self.column_names
    }

    /// Indexes of columns; empty without a primary key.
    pub(crate) fn primary_key(&self) -> &[usize] {
        &self.primary_key
    }

    /// Describes each unique index by its columns. Only for display.
    pub(crate) fn unique_keys(&self) -> Vec<String> {
        let describe = |index: &UniqueIndex| {
            let columns = &self.lookups[index.lookup];
            let names: Vec<_> = columns.iter().map(|it| self.column_names[*it].as_str()).collect();
            let scope = match columns.iter().all(|it| self.columns[*it].is_required) {
                _ if index.predicate.is_some() => " in some rows",
                true => "",
                false => " unless a value is NULL",
            };
            format!("({}){scope}", names.join(", "))
        };
        self.unique.iter().map(describe).collect()
    }

    /// The column that names a row for users: the first of the primary key, or else of the table.
    pub(crate) fn key_column(&self) -> usize {
        self.primary_key.first().copied().unwrap_or(0)
    }

    /// The row's columns that are not NULL.
    pub(crate) fn fields(&self, row: &[Value]) -> Fields {
        let columns = self.column_names.iter().zip(row);
        columns.filter_map(|(name, value)| Some((*name, value.to_scalar()?))).collect()
    }

    pub(super) fn column(&self, name: &ast::Ident) -> Resolved<usize> {
        let (wanted, names) = (folded(name), self.column_names.iter().map(|name| name.as_str()));
        let position = names.clone().position(|known| known == wanted);
        position.ok_or_else(|| unknown("column", name, names))
    }
}

impl Schema {
    /// Runs CREATE TABLE, CREATE INDEX and INSERT statements. Also returns warnings.
    pub(crate) fn parse(text: &str) -> Result<(Self, Vec<Problem>), Problem> {
        let tokens = Tokens::new(text, SCHEMA_LENGTH_MAX)?;
        let (mut tables, mut inserts, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
        let mut last_sequence = ROW_IDS;
        for (tree, start) in tokens.statements()? {
            let mut resolver = Resolver::new(&tokens, Catalog::Tables(&tables), start.clone());
            let (warnings, last_sequence) = (&mut warnings, &mut last_sequence);
            match tree {
                ast::Statement::CreateTable(create) => {
                    let table = Definition::create(resolver, create, last_sequence, warnings)?;
                    tables.push(table);
                }
                ast::Statement::CreateIndex(create) => {
                    let (index, table) = Definition::create_index(resolver, &create)?;
                    tables[index] = table;
                }
                ast::Statement::Insert(_) => {
                    resolver.schema_part = Some("INSERT");
                    let (command, _) = resolver.command(&tree)?;
                    inserts.push((resolver.plan, command, start));
                }
                _ => {
                    let help = "a schema has CREATE TABLE, CREATE INDEX and INSERT statements";
                    return Err(resolver.refuse_statement(help));
                }
            }
        }
        let seed = Store::new(&tables, last_sequence + 1);
        let mut schema = Self { tables, seed };
        schema.insert_seed_rows(inserts, hash_text(text))?;
        Ok((schema, warnings))
    }

    /// All the statements share one limit on work.
    fn insert_seed_rows(
        &mut self,
        inserts: Vec<(Plan, Command, Range<usize>)>,
        salt: u64,
    ) -> Resolved<()> {
        let (txn, mut work) = (self.seed.begin(Isolation::ReadCommitted), 0);
        for (plan, command, start) in inserts {
            self.seed.begin_statement(txn);
            let (tables, entropy) = (&self.tables[..], salt ^ start.start as u64);
            let context = Context { tables, txn, entropy, ..Context::new(Value::run_time(0)) };
            let mut run = Run::new(&plan, context, &mut self.seed);
            run.work = work;
            if let Err(interrupt) = run.command(&command) {
                let message = format!("this INSERT fails with {}", failure(interrupt));
                return Err(Problem::new(start, message, "change its rows"));
            }
            work = run.work;
            if self.seed.sequences[ROW_IDS] > SEED_ROWS_MAX {
                let message = format!("the schema inserts more than {SEED_ROWS_MAX} rows");
                return Err(Problem::new(start, message, "insert fewer rows"));
            }
        }
        self.seed.commit(txn, 0);
        Ok(())
    }

    pub(crate) fn tables(&self) -> &[Table] {
        &self.tables
    }

    /// The seed rows of a table, with their hidden ids.
    pub(crate) fn seed_rows(&self, table: usize) -> Vec<(u64, Row)> {
        let chains = self.seed.tables[table].chains();
        chains.filter_map(|(id, chain)| Some((id, chain.last()?.row.clone()?))).collect()
    }
}
