//! Parses a system's SQL: schemas, statements and expressions.
//!
//! ```text
//!   schema: "CREATE TABLE …" ──▶ Schema, and its tables by name
//!   Sql("…") ──▶ the service's database, or else the one that has its tables ──▶ Statement
//! ```
//!
//! An error points into the scenario's string.

use super::{Compiler, handlers::Scope};
use crate::{
    base::symbol::Symbol,
    sql::{Expression, Problem, Schema, Statement},
    system::{
        model::{SchemaTable, values::Shared},
        settings::{DatabaseSettings, place::Place},
    },
};
use std::sync::Arc;

impl Compiler<'_> {
    fn report(&mut self, problem: &Problem, place: Place<'_>) {
        self.errors.push(problem.to_error(place.text(), place.extent()));
    }

    /// Adds a database's schema. One with concurrent transactions has at least an empty schema.
    pub(super) fn add_schema(
        &mut self,
        database: usize,
        settings: &DatabaseSettings,
        place: Place<'_>,
    ) {
        let place = place.field("schema");
        if !settings.has_sessions() {
            return self.model.schemas.push(None);
        }
        let (schema, warnings, errors) =
            Schema::read(settings.schema.as_deref().unwrap_or_default());
        let (text, span) = (place.text(), place.extent());
        self.warnings.extend(warnings.iter().map(|problem| problem.to_warning(text, span)));
        self.schema_errors.extend(errors.iter().map(|problem| problem.to_error(text, span)));
        for table in schema.tables() {
            let (name, settings) = (table.name, self.settings);
            let is_keyed = settings
                .databases
                .iter()
                .any(|(_, it)| it.tables.get(name).is_some() || it.streams.get(name).is_some());
            if is_keyed
                || self.model.schema_tables.contains_key(&name)
                || settings.views.get(name).is_some()
            {
                let message = format!("the name `{name}` is already in use");
                let help = "events are named after the table, so choose a name that is unique in the system".to_owned();
                self.report(&Problem { range: table.range.clone(), message, help }, place);
            }
            self.model.schema_tables.insert(name, SchemaTable { database, captures: Vec::new() });
        }
        self.model.schemas.push(Some(Arc::new(schema)));
    }

    /// `target` is the field that gets the value.
    pub(super) fn expression(
        &mut self,
        text: &str,
        target: Option<Symbol>,
        place: Place<'_>,
    ) -> Option<Shared<Expression>> {
        let parsed = Expression::parse(text).map_err(|problem| self.report(&problem, place));
        let mut expression = parsed.ok()?;
        expression.tag = self.outline.add_expression(text, &expression, target, place.extent());
        Some(Shared::parsed(text, expression))
    }

    /// Resolves a statement in the first database that accepts it, starting with the open
    /// transaction's and the service's. The error is that of the first, and `None` without any.
    pub(super) fn resolve(
        &self,
        text: &str,
        scope: &Scope<'_>,
    ) -> Result<(usize, Statement), Option<Problem>> {
        let preferred =
            scope.transaction.as_ref().map(|open| open.database).into_iter().chain(scope.database);
        let mut first = None;
        for database in preferred.chain(0..self.model.schemas.len()) {
            let Some(schema) = &self.model.schemas[database] else { continue };
            match Statement::parse(text, schema) {
                Ok(statement) => return Ok((database, statement)),
                Err(problem) => _ = first.get_or_insert(problem),
            }
        }
        Err(first)
    }

    pub(super) fn statement(
        &mut self,
        text: &str,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) -> Option<(usize, Shared<Statement>)> {
        match self.resolve(text, scope) {
            Ok((database, mut statement)) => {
                let schema =
                    self.model.schemas[database].as_deref().expect("it has resolved there");
                statement.tag =
                    self.outline.add_statement(text, &statement, schema, place.extent());
                return Some((database, Shared::parsed(text, statement)));
            }
            Err(Some(problem)) => {
                let mut schemas = self.model.schemas.iter().flatten();
                match schemas.any(|schema| schema.explains(text, &problem)) {
                    // The action fails for a reason that is already reported.
                    true => self.errors.extend(self.schema_errors.first().cloned()),
                    false => self.report(&problem, place),
                }
            }
            Err(None) => self.error(
                place.span(),
                "SQL needs a database with a `schema`",
                "give a database `schema: \"CREATE TABLE …\"`",
            ),
        }
        None
    }

    /// Reports a keyed action on a table of a schema. Returns whether the table is one.
    pub(super) fn rejects_schema_table(&mut self, table: Symbol, place: Place<'_>) -> bool {
        let is_schema_table = self.model.schema_tables.contains_key(&table);
        if is_schema_table {
            let message = format!(
                "`{table}` is a table of a `schema`, and `{}` needs one of `tables`",
                place.name()
            );
            let help = match place.name() {
                "ReadStandby" => {
                    "SQL cannot read a standby, and on the primary no read is stale: declare this \
                     table under `tables`, and write it with keyed actions such as `Insert`"
                }
                _ => "write the statement with `Sql(\"…\")`",
            };
            self.error(place.literal(table), message, help);
        }
        is_schema_table
    }
}
