//! Parses a system's statements and expressions.
//!
//! ```text
//!   Sql("…") ──▶ the service's database, or else the one that has its tables ──▶ Statement
//! ```
//!
//! An error points into the scenario's string.

use super::{Compiler, handlers::Scope};
use crate::{
    base::symbol::Symbol,
    protocols::system::{model::values::Shared, settings::place::Place},
    sql::{Expression, Problem, Schema, Statement},
};

/// Returns whether `other` also has one of the tables that a statement uses in `schema`.
fn shares_table(other: &Schema, statement: &Statement, schema: &Schema) -> bool {
    let written = statement.writes().into_iter().map(|(table, _)| table);
    let mut tables = written.chain(statement.reads());
    tables.any(|table| other.find_table(&schema.tables()[table].path).is_some())
}

impl Compiler<'_> {
    fn report(&mut self, problem: &Problem, place: Place<'_>) {
        self.errors.push(problem.to_error(place.text(), place.extent()));
    }

    fn warn_of(&mut self, problems: &[Problem], place: Place<'_>) {
        let warning = |problem: &Problem| problem.to_warning(place.text(), place.extent());
        self.warnings.extend(problems.iter().map(warning));
    }

    /// `target` is the field that gets the value.
    pub(super) fn expression(
        &mut self,
        text: &str,
        target: Option<Symbol>,
        place: Place<'_>,
    ) -> Option<Shared<Expression>> {
        let parsed = Expression::parse(text, self.model.version)
            .map_err(|problem| self.report(&problem, place));
        let mut expression = parsed.ok()?;
        self.warn_of(&expression.warnings, place);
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
        let mut first: Option<(&Schema, Problem)> = None;
        for database in preferred.chain(0..self.model.schemas.len()) {
            let Some(schema) = &self.model.schemas[database] else { continue };
            let parsed = match schema.server() {
                Some(server) => self.describers[database].borrow_mut().statement(text, server),
                None => Statement::parse(text, schema).map_err(Problem::naming_the_server),
            };
            match parsed {
                // Two dumps may share a name, which then means the table of the first database.
                Ok(statement)
                    if first
                        .as_ref()
                        .is_some_and(|(own, _)| shares_table(own, &statement, schema)) =>
                {
                    break;
                }
                Ok(statement) => return Ok((database, statement)),
                Err(problem) => _ = first.get_or_insert((&**schema, problem)),
            }
        }
        Err(first.map(|(_, problem)| problem))
    }

    pub(super) fn statement(
        &mut self,
        text: &str,
        scope: &Scope<'_>,
        place: Place<'_>,
    ) -> Option<(usize, Shared<Statement>)> {
        match self.resolve(text, scope) {
            Ok((database, mut statement)) => {
                self.warn_of(statement.warnings(), place);
                let schema =
                    self.model.schemas[database].as_deref().expect("the database has a schema");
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
                "ReadStandby" => "write the query with `OnStandby([Sql(\"SELECT …\")])`",
                _ => "write the statement with `Sql(\"…\")`",
            };
            self.error(place.literal(table), message, help);
        }
        is_schema_table
    }
}
