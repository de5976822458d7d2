//! The tables of a database and their seed rows.
//!
//! ```text
//!   CREATE, ALTER TABLE ──▶ tables ──▶ INSERT and COPY run, in order ──▶ seed rows
//! ```
//!
//! All constraints hold for all seed rows, wherever the text defines them. What is not modelled
//! still loads, and `objects` remembers it, so that the statements that it affects are refused.

mod alter;
mod cursor;
mod editor;
mod keys;
pub(super) mod objects;
mod reader;
mod references;
mod rows;
mod seed;
mod statements;

pub(crate) use self::references::{ColumnReference, Deferral, ForeignKey, ReferentialAction};
use self::{
    objects::{Objects, Obstacle, Use, path},
    reader::{Reader, Skipped},
};
use super::{
    Problem, Row, TextSource, Value,
    references::ReferencePlans,
    resolve::{folded, unknown},
    server::ServerSchema,
    store::ROW_IDS,
    texts::seed_flows,
    tokens::{STATEMENT_LENGTH_MAX, Tokens},
    types::labels,
};
use crate::{
    base::{digest::hash_text, fields::Fields, model_version::ModelVersion, order::Order as _},
    sql::prelude::*,
};
use sqlparser::ast;
use std::{collections::BTreeMap, ops::Range};

/// In bytes.
const SCRIPT_LENGTH_MAX: usize = 64 << 20;
/// The most errors that are reported for one schema.
const ERRORS_MAX: usize = 50;

/// The tables of one database with their seed rows.
#[derive(Debug, Default)]
pub(crate) struct Schema {
    tables: Vec<Table>,
    foreign_keys: Vec<ForeignKey>,
    /// One for each of `foreign_keys`.
    pub(super) reference_plans: Vec<ReferencePlans>,
    /// Decides the corrections that its statements get.
    pub(crate) version: ModelVersion,
    pub(super) objects: Objects,
    pub(super) seed: Store,
    skipped: Skipped,
    /// The texts of its defaults and seed rows.
    pub(crate) flows: Vec<(Symbol, TextSource)>,
    /// Set if a real server holds the tables.
    server: Option<ServerSchema>,
}

#[derive(Clone, Debug)]
pub(crate) struct Table {
    /// Without its schema, unless two tables share that name.
    pub(crate) name: Symbol,
    /// The name by which statements find it.
    pub(crate) path: String,
    /// Where the schema's text names it.
    pub(crate) range: Range<usize>,
    column_names: Vec<Symbol>,
    pub(super) columns: Vec<Column>,
    pub(super) primary_key: Vec<usize>,
    /// The lists of columns by which rows can be found: every prefix of every index.
    pub(super) lookups: Vec<Vec<usize>>,
    pub(super) unique: Vec<UniqueIndex>,
    /// The names of all its indexes, which share a namespace with tables.
    index_names: Vec<String>,
    /// The name and the condition of each CHECK.
    pub(super) checks: Vec<(String, Expr)>,
    pub(super) obstacles: Vec<Obstacle>,
    /// Whether one of its unique keys is only an obstacle.
    has_unmodelled_key: bool,
    /// Whether `pg_dump` wrote its definition.
    is_dumped: bool,
    /// Whether a part of its dump is left out.
    is_abandoned: bool,
    /// The positions of its own foreign keys in the schema.
    pub(crate) foreign_keys: Vec<usize>,
    /// The positions of the foreign keys whose parent it is.
    pub(crate) referenced_by: Vec<usize>,
}

#[derive(Clone, Debug)]
pub(super) struct Column {
    pub(super) declared: Declared,
    pub(super) is_required: bool,
    pub(super) default: Expr,
    /// Whether it is `GENERATED ALWAYS AS IDENTITY`.
    pub(super) rejects_values: bool,
    /// Whether it is a `varchar`, which otherwise equals `text` if it has no length.
    pub(super) is_varchar: bool,
}

impl Column {
    fn new(declared: Declared) -> Self {
        let default = Expr::Constant(Value::Null);
        Self { declared, is_required: false, default, rejects_values: false, is_varchar: false }
    }
}

#[derive(Clone, Debug)]
pub(super) struct UniqueIndex {
    pub(super) name: String,
    pub(super) lookup: usize,
    pub(super) predicate: Option<Expr>,
    /// Whether it is `NULLS NOT DISTINCT`.
    pub(super) nulls_are_equal: bool,
    /// Whether it belongs to a constraint, as opposed to `CREATE INDEX`.
    pub(super) is_constraint: bool,
}

impl Table {
    fn new(name: Symbol, range: Range<usize>) -> Self {
        Self {
            name,
            path: name.to_string(),
            range,
            column_names: Vec::new(),
            columns: Vec::new(),
            primary_key: Vec::new(),
            lookups: Vec::new(),
            unique: Vec::new(),
            index_names: Vec::new(),
            checks: Vec::new(),
            obstacles: Vec::new(),
            has_unmodelled_key: false,
            is_dumped: false,
            is_abandoned: false,
            foreign_keys: Vec::new(),
            referenced_by: Vec::new(),
        }
    }

    /// Describes a table of a real server by its columns, each with whether it is `NOT NULL`, and its
    /// unique keys, each with whether it is the primary one.
    pub(super) fn on_server(
        name: Symbol,
        columns: Vec<(Symbol, bool)>,
        keys: Vec<(bool, Vec<usize>)>,
    ) -> Self {
        let column = |&(_, is_required): &(Symbol, bool)| Column {
            is_required,
            ..Column::new(Declared::Plain(Type::Dynamic))
        };
        let index = |lookup| UniqueIndex {
            name: String::new(),
            lookup,
            predicate: None,
            nulls_are_equal: false,
            is_constraint: true,
        };
        let primary_key =
            keys.iter().find(|(is_primary, _)| *is_primary).map(|(_, key)| key.clone());
        Self {
            column_names: columns.iter().map(|(name, _)| *name).collect(),
            columns: columns.iter().map(column).collect(),
            primary_key: primary_key.unwrap_or_default(),
            unique: (0..keys.len()).map(index).collect(),
            lookups: keys.into_iter().map(|(_, key)| key).collect(),
            ..Self::new(name, 0..0)
        }
    }

    pub(crate) fn column_names(&self) -> &[Symbol] {
        &self.column_names
    }

    /// The columns that have their values in events. A generated column is not computed.
    pub(crate) fn known_columns(&self) -> impl Iterator<Item = Symbol> {
        let known = (0..self.columns.len()).filter(|column| !self.is_generated(*column));
        known.map(|column| self.column_names[column])
    }

    fn draws_from(&self, sequence: usize) -> bool {
        let is_next = |function: Function| function == Function::NextValue(sequence);
        self.columns.iter().any(|column| column.default.calls(&is_next))
    }

    fn is_generated(&self, column: usize) -> bool {
        self.obstacles.iter().any(|obstacle| obstacle.affects(Use::Read, column))
    }

    /// Returns the type that a rule's SQL gives to a column. Other types follow from the values.
    pub(super) fn type_in_rules(&self, name: Symbol) -> Type {
        let column = self.column_names.iter().position(|own| *own == name);
        let kind = column.map(|column| self.columns[column].declared.base());
        kind.filter(|kind| matches!(kind, Type::Date | Type::Enum(_) | Type::Opaque(_)))
            .unwrap_or(Type::Dynamic)
    }

    /// Returns the labels of a column's enum, in order.
    pub(crate) fn enum_labels(&self, column: Symbol) -> Option<Vec<&'static str>> {
        let Type::Enum(name) = self.type_in_rules(column) else { return None };
        Some(labels(name).collect())
    }

    /// Indexes of columns; empty without a primary key.
    pub(crate) fn primary_key(&self) -> &[usize] {
        &self.primary_key
    }

    /// Returns whether some of these columns identify a row.
    pub(crate) fn has_unique_key(&self, includes: impl Fn(Symbol) -> bool) -> bool {
        self.unique.iter().filter(|index| index.predicate.is_none()).any(|index| {
            self.lookups[index.lookup].iter().all(|column| includes(self.column_names[*column]))
        })
    }

    /// Returns whether one of these columns is part of a unique key, even of a partial one.
    pub(crate) fn has_column_of_unique_key(&self, includes: impl Fn(Symbol) -> bool) -> bool {
        let mut columns = self.unique.iter().flat_map(|index| &self.lookups[index.lookup]);
        columns.any(|column| includes(self.column_names[*column]))
    }

    pub(crate) fn has_checks(&self) -> bool {
        !self.checks.is_empty()
    }

    /// Describes each unique index by its columns. Only for display.
    pub(crate) fn unique_keys(&self) -> Vec<String> {
        let describe = |index: &UniqueIndex| {
            let columns = &self.lookups[index.lookup];
            let names: Vec<_> = columns.iter().map(|it| self.column_names[*it].as_str()).collect();
            let scope = match columns.iter().all(|it| self.columns[*it].is_required) {
                _ if index.predicate.is_some() => " in some rows",
                false if !index.nulls_are_equal => " unless a value is NULL",
                _ => "",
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
        let wanted = folded(name);
        let names = self.column_names.iter().map(|name| name.as_str());
        let position = names.clone().position(|known| known == wanted);
        position.ok_or_else(|| unknown("column", name, names))
    }
}

impl Schema {
    pub(super) fn on_server(tables: Vec<Table>, server: ServerSchema) -> Self {
        Self { tables, seed: Store::new(&[], ROW_IDS + 1), server: Some(server), ..Self::default() }
    }

    pub(crate) fn server(&self) -> Option<&ServerSchema> {
        self.server.as_ref()
    }

    /// Like [`Self::read`], but fails with the first error.
    pub(crate) fn parse(text: &str) -> Result<(Self, Vec<Problem>), Problem> {
        let (schema, warnings, errors) = Self::read(text, ModelVersion::CURRENT);
        errors.into_iter().next().map_or(Ok((schema, warnings)), Err)
    }

    /// Runs the statements of a schema or a dump. Also returns the warnings, and the errors
    /// in the order of the text. A schema with errors serves only to check other statements.
    pub(crate) fn read(text: &str, version: ModelVersion) -> (Self, Vec<Problem>, Vec<Problem>) {
        let mut reader = Reader::new(version);
        match Tokens::check_length(text, SCRIPT_LENGTH_MAX) {
            Ok(()) => reader.read_script(text),
            Err(problem) => reader.stop(Some(problem)),
        }
        let Reader { mut tables, inserts, objects, mut warnings, mut errors, skipped, .. } = reader;
        let mut counts = BTreeMap::new();
        tables.iter().for_each(|table| *counts.entry(table.name).or_insert(0) += 1);
        for table in tables.iter_mut().filter(|table| counts[&table.name] > 1) {
            table.name = Symbol::new(&table.path);
        }
        let mut seed = Store::new(&tables, reader.last_sequence + 1);
        seed.version = version;
        let flows = seed_flows(&tables, inserts.iter().map(|insert| (&insert.plan, &insert.write)));
        let mut schema = Self { tables, version, objects, seed, skipped, flows, ..Self::default() };
        if schema.skipped.is_empty() {
            match schema.insert_seed_rows(inserts, &reader.restarts, hash_text(text)) {
                Ok(mut more) => warnings.append(&mut more),
                Err(problem) => errors.push(problem),
            }
        }
        let of_keys = schema.add_foreign_keys(reader.references);
        // After an error, a key's parent may lack its rows or its index.
        warnings.extend(of_keys.into_iter().filter(|_| errors.is_empty()));
        let disabled = reader.disabled_triggers.into_iter();
        warnings.extend(disabled.filter_map(|(table, range)| schema.disabled_keys(table, range)));
        warnings.order_by_key(|warning| warning.range.start);
        warnings.dedup_by_key(|warning| warning.range.start);
        errors.order_by_key(|error| error.range.start);
        errors.truncate(ERRORS_MAX);
        (schema, warnings, errors)
    }

    /// Prefixes the database to the name of each dumped table for which `is_taken` holds. Statements
    /// still find it by its own name. Returns the warnings.
    pub(crate) fn qualify_dumped_tables(
        &mut self,
        database: &str,
        is_taken: &dyn Fn(Symbol) -> bool,
    ) -> Vec<Problem> {
        let taken = self.tables.iter_mut().filter(|table| table.is_dumped && is_taken(table.name));
        let qualify = |table: &mut Table| {
            let message = format!("the name `{}` is already in use", table.name);
            table.name = Symbol::new(&format!("{database}.{}", table.name));
            let help = format!("in events and rules, this table is `{}`", table.name);
            Problem::new(table.range.clone(), message, &help)
        };
        taken.map(qualify).collect()
    }

    /// Finds a table by a name such as `public.orders`. The error is that of a relation that is only
    /// remembered, such as a view.
    pub(crate) fn find_table(&self, name: &str) -> Option<Result<usize, Problem>> {
        let path = path(&name.split('.').map(str::to_owned).collect::<Vec<_>>());
        self.objects.table(&path).map(Ok).or_else(|| self.objects.refusal(&path, 0..0).map(Err))
    }

    /// Returns whether the error of a statement may only follow from an error of the schema.
    pub(crate) fn explains(&self, text: &str, problem: &Problem) -> bool {
        !self.skipped.is_empty()
            && Tokens::new(text, STATEMENT_LENGTH_MAX).is_ok_and(|tokens| {
                tokens.statement().is_ok() && self.skipped.explains(&tokens, problem)
            })
    }

    pub(crate) fn tables(&self) -> &[Table] {
        &self.tables
    }

    /// The seed rows of a table, with their hidden ids.
    pub(crate) fn seed_rows(&self, table: usize) -> Vec<(u64, Row)> {
        if let Some(server) = &self.server {
            return server.seed_rows[table].clone();
        }
        let chains = self.seed.tables[table].chains();
        chains.filter_map(|(id, chain)| Some((id, chain.last()?.row.clone()?))).collect()
    }
}
