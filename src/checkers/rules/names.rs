//! Parses the SQL in rules, and resolves its names to tables, events and fields.
//!
//! ```text
//!   FROM orders ──▶ a table, or else an event        FROM psp.charge ──▶ an event
//!   FROM "Order" ──▶ a declared event, or else a table
//! ```
//!
//! Each event of a query becomes a selector of its rule, so it is recorded, counted and checked for
//! misspellings like the events of other rules.

use super::{
    commits::WatchedTable,
    condition::{AT, Condition, Input},
    event_types::{EventType, EventTypes, NODE},
    model::{Field, Kind, RuleSet, Selector},
    query::{Relation, RuleQuery, Source, mentions},
    validate::LISTING,
};
use crate::{
    base::{
        model_version::ModelVersion,
        symbol::Symbol,
        text::{diagnostic::suggest, source::Span},
    },
    engine::sim::runner::Catalog,
    sql::{self, Problem, server::ServerQuery},
    vocabulary::blueprint::{
        server::ServerAnswer,
        tables::{DeclaredTables, UNDECLARED},
    },
};
use std::sync::Arc;

/// What the names in rules refer to.
#[derive(Clone, Copy)]
pub(super) enum Scope<'a> {
    Protocol(&'a EventTypes),
    /// A log, which has any event and no table.
    Log,
    /// A scenario that is not loaded, of which at most some tables are known.
    Unknown(&'a [Arc<sql::Schema>]),
}

/// A message and its fix.
type Refusal = (String, String);

/// A table of a system, with the schema that has its seed rows.
struct Table<'a> {
    watched: WatchedTable,
    is_open: bool,
    schema: Option<(&'a sql::Schema, usize)>,
}

impl<'a> Table<'a> {
    fn definition(&self) -> Option<&'a sql::Table> {
        self.schema.map(|(schema, index)| &schema.tables()[index])
    }
}

/// What a name in a query stands for.
enum Target<'a> {
    Table(&'a Table<'a>),
    Event(String),
}

impl Target<'_> {
    fn is(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Table(a), Self::Table(b)) => a.watched.name == b.watched.name,
            (Self::Event(a), Self::Event(b)) => a == b,
            _ => false,
        }
    }
}

fn tables_of(catalog: &Catalog) -> Vec<Table<'_>> {
    let mut tables = Vec::new();
    for declared in catalog.tables() {
        let watched = |name, key, columns: &[Symbol]| WatchedTable {
            database: declared.database,
            name,
            key,
            columns: columns.to_vec(),
            declared_count: columns.len(),
        };
        if let Some(schema) = declared.schema.as_deref() {
            tables.extend(schema.tables().iter().enumerate().map(|(index, table)| Table {
                watched: watched(table.name, None, table.column_names()),
                is_open: false,
                schema: Some((schema, index)),
            }));
        }
        tables.extend(declared.keyed.iter().map(|table| Table {
            watched: watched(table.name, Some(table.key), &table.columns),
            is_open: table.is_open,
            schema: None,
        }));
    }
    tables
}

pub(super) fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the index of an item, which is appended if it is new.
fn position_or_push<T>(items: &mut Vec<T>, item: T, is_same: impl Fn(&T, &T) -> bool) -> usize {
    items.iter().position(|known| is_same(known, &item)).unwrap_or_else(|| {
        items.push(item);
        items.len() - 1
    })
}

impl<'a> Scope<'a> {
    pub(super) fn types(self) -> Option<&'a EventTypes> {
        if let Self::Protocol(types) = self { Some(types) } else { None }
    }

    /// Only a `System` has versions that differ.
    fn version(self) -> ModelVersion {
        let system = self.types().and_then(|types| types.catalog.blueprint());
        system.map_or(ModelVersion::CURRENT, |system| system.version)
    }

    fn event(self, name: &str) -> Option<&'a EventType> {
        self.types()?.find(name)
    }

    fn input(self, event: &str, field: Symbol, span: Span) -> Input {
        let field = Field::new(field.as_str(), span);
        let has_field = |event: &EventType| event.fields.iter().any(|known| known == field.name);
        Input { field, is_declared: self.event(event).is_some_and(has_field) }
    }

    /// Returns the table of a schema whose rows an event such as `orders.updated` has.
    fn table_of_event(self, event: &str) -> Option<&'a sql::Table> {
        let (name, verb) = event.rsplit_once('.')?;
        let schemas = self.types()?.catalog.tables().iter().filter_map(|own| own.schema.as_deref());
        let mut tables = schemas.flat_map(sql::Schema::tables);
        let is_change = ["inserted", "updated", "deleted"].contains(&verb);
        is_change.then(|| tables.find(|table| table.name.as_str() == name))?
    }

    /// Parses the `when` of a selector.
    pub(super) fn add_condition(
        self,
        selector: &mut Selector,
        text: &str,
        span: Span,
    ) -> Result<(), Problem> {
        let table = self.table_of_event(selector.name);
        let expression = sql::Expression::parse_for_row(text, table, self.version())?;
        for (name, range) in expression.parameters() {
            let input = self.input(selector.name, *name, span);
            let closed = self.event(selector.name).filter(|event| !event.has_other_fields);
            if let Some(event) = closed.filter(|_| !input.is_declared) {
                let help = match suggest(name.as_str(), event.fields.iter().map(String::as_str)) {
                    Some(near) => format!("did you mean `{near}`?"),
                    None => format!("fields: {}", event.fields.join(", ")),
                };
                let message = format!("the event `{}` has no field `{name}`", event.name);
                // A warning within the name is that of a pasted character.
                let mut warnings = expression.warnings.iter();
                let pasted =
                    warnings.find(|own| range.contains(&own.range.start) && own.range != *range);
                return Err(pasted
                    .cloned()
                    .unwrap_or_else(|| Problem::new(range.clone(), message, &help)));
            }
            selector.inputs.push(input);
        }
        selector.condition = Some(Condition::new(expression, one_line(text), span));
        Ok(())
    }

    /// Parses the query of a rule, and returns it with a selector for each of its events.
    pub(super) fn query(
        self,
        set: &mut RuleSet,
        kind: Kind,
        text: &str,
        span: Span,
    ) -> Result<(RuleQuery, Vec<Selector>), Problem> {
        let catalog = self.types().map(|types| &*types.catalog);
        let mut rules = catalog
            .and_then(Catalog::blueprint)
            .into_iter()
            .flat_map(|system| &system.server_rules);
        let built_in = self.built_in_query(set, kind, text, span);
        match (rules.find(|rule| rule.text.sql == text).map(|rule| &rule.answer), catalog) {
            (Some(ServerAnswer::Accepted(database, accepted)), Some(catalog)) => {
                let query = match built_in {
                    Ok((query, selectors))
                        if selectors.is_empty()
                            && query.sources.len() == accepted.reads().len() =>
                    {
                        query
                    }
                    _ => opaque_query(set, (catalog, *database), accepted, text, span),
                };
                Ok((RuleQuery { on_server: Some(accepted.clone()), ..query }, Vec::new()))
            }
            (Some(ServerAnswer::Rejected(problem)), _) => Err(problem.clone()),
            (Some(_), _) => built_in.map_err(|mut problem| {
                problem.help +=
                    "; the server runs a rule only if one database has all of its tables";
                problem
            }),
            (None, _) => built_in.map_err(Problem::naming_the_server),
        }
    }

    fn built_in_query(
        self,
        set: &mut RuleSet,
        kind: Kind,
        text: &str,
        span: Span,
    ) -> Result<(RuleQuery, Vec<Selector>), Problem> {
        let tables = self.types().map(|types| tables_of(&types.catalog)).unwrap_or_default();
        let mut targets = Vec::new();
        let query = sql::Query::parse(text, self.version(), &mut |name, is_event| {
            let target = self.resolve(&tables, name, is_event)?;
            if kind == Kind::Always {
                check_one_database(&target, targets.first())?;
            }
            let (columns, is_open) = self.columns(&target);
            let table = match &target {
                Target::Table(table) => table.definition(),
                Target::Event(name) => self.table_of_event(name),
            };
            let id = position_or_push(&mut targets, target, Target::is);
            Ok(sql::Relation { id, columns, is_open, table: table.cloned() })
        })?;
        if query.inputs().is_empty() {
            let message = "the query reads no table and no event";
            return Err(Problem::new(0..text.len(), message, "name one after FROM"));
        }
        let mut sources = Vec::new();
        let mut selectors = Vec::new();
        for (id, columns) in query.inputs() {
            sources.push(match &targets[*id] {
                Target::Table(table) => table_source(set, table, columns),
                Target::Event(name) => {
                    let mut selector = set.selector(name, span, 0);
                    selector.inputs.extend(columns.iter().map(|column| {
                        let input = self.input(name, *column, span);
                        let is_implicit = match input.field.name {
                            NODE => !mentions(text, NODE),
                            other => other == AT,
                        };
                        Input { is_declared: input.is_declared || is_implicit, ..input }
                    }));
                    selectors.push(selector);
                    Source::Event(selectors.len() - 1)
                }
            });
        }
        Ok((RuleQuery { query, text: one_line(text), span, sources, on_server: None }, selectors))
    }

    fn resolve<'t>(
        self,
        tables: &'t [Table<'t>],
        name: &str,
        is_event: bool,
    ) -> Result<Target<'t>, Refusal> {
        let named = |name: &str| tables.iter().find(|it| it.watched.name.as_str() == name);
        let table = named(name).or_else(|| named(&name.to_lowercase()));
        let is_table = !is_event || named(name).is_some() && self.event(name).is_none();
        let qualified =
            |table: &Table<'_>| format!("{}.{}", table.watched.database, table.watched.name);
        if let Some(table) = table.filter(|_| is_table) {
            let is_namesake = |other: &Table<'_>| {
                other.watched.database != table.watched.database
                    && other.schema.is_some_and(|(schema, _)| schema.server().is_some())
                    && other.watched.name.as_str()
                        == format!("{}.{}", other.watched.database, table.watched.name)
            };
            if tables.iter().any(is_namesake) {
                let help = format!("name the database, as in `{}`", qualified(table));
                return Err((format!("several databases have a table `{name}`"), help));
            }
            return Ok(Target::Table(table));
        }
        if let Some(found) = self.find_in_schemas(tables, name) {
            return found.map(Target::Table);
        }
        let Some(types) = self.types().filter(|it| !it.is_open && it.find(name).is_none()) else {
            return Ok(Target::Event(name.to_owned()));
        };
        if let Some(table) = tables.iter().find(|table| qualified(table) == name) {
            return Ok(Target::Table(table));
        }
        let table_names = || tables.iter().map(|it| it.watched.name.as_str());
        let events = types.all.iter().map(|event| event.name.as_str());
        let help = match suggest(name, table_names().chain(events)) {
            _ if table.is_some() => "a quoted name keeps its case: remove the quotes".to_owned(),
            Some(near) => format!("did you mean `{near}`?"),
            None if !is_event && types.catalog.tables().iter().any(DeclaredTables::is_empty) => {
                UNDECLARED.to_owned()
            }
            None if is_event || tables.is_empty() => LISTING.to_owned(),
            None => format!("tables: {}", table_names().collect::<Vec<_>>().join(", ")),
        };
        let noun = if is_event { "event" } else { "table or event" };
        Err((format!("this protocol has no {noun} `{name}`"), help))
    }

    /// Finds a table by a qualified name, or refuses a relation such as a view. An event comes first.
    fn find_in_schemas<'t>(
        self,
        tables: &'t [Table<'t>],
        name: &str,
    ) -> Option<Result<&'t Table<'t>, Refusal>> {
        let types = self.types().filter(|types| types.find(name).is_none())?;
        types.catalog.tables().iter().find_map(|declared| {
            let schema = declared.schema.as_deref()?;
            let folded = || schema.find_table(&name.to_lowercase());
            match schema.find_table(name).or_else(folded)? {
                Ok(index) if name.contains('.') => {
                    let wanted = schema.tables()[index].name;
                    tables.iter().find(|table| table.watched.name == wanted).map(Ok)
                }
                Ok(_) => None,
                Err(problem) => {
                    let Problem { message, help, .. } = problem.naming_the_server();
                    Some(Err((message, help)))
                }
            }
        })
    }

    /// Returns the known columns of a relation, and whether it may have others.
    fn columns(self, target: &Target<'_>) -> (Vec<Symbol>, bool) {
        let event = match target {
            Target::Table(table) => return (table.watched.columns.clone(), table.is_open),
            Target::Event(name) => self.event(name),
        };
        let mut columns = Vec::new();
        for name in event.iter().flat_map(|it| &it.fields).map(String::as_str).chain([NODE, AT]) {
            position_or_push(&mut columns, Symbol::new(name), Symbol::eq);
        }
        (columns, event.is_none_or(|event| event.has_other_fields))
    }
}

/// Finds an error in a query that does not depend on the rest of its scenario.
pub(super) fn check_query(schemas: &[Arc<sql::Schema>], text: &str) -> Result<(), Problem> {
    let mut is_decided = true;
    let version = schemas.first().map_or(ModelVersion::CURRENT, |schema| schema.version);
    let parsed = sql::Query::parse(text, version, &mut |name, _| {
        let mut tables = schemas.iter().flat_map(|schema| schema.tables()).enumerate();
        let found = tables.find(|(_, table)| table.name.as_str() == name);
        is_decided &= found.is_some();
        let (id, table) = found.ok_or_else(Refusal::default)?;
        Ok(sql::Relation {
            id,
            columns: table.column_names().to_vec(),
            is_open: false,
            table: Some(table.clone()),
        })
    });
    match parsed {
        Err(problem)
            if is_decided && !schemas.iter().any(|schema| schema.explains(text, &problem)) =>
        {
            Err(problem)
        }
        _ => Ok(()),
    }
}

/// Commits are ordered only within one database.
fn check_one_database(target: &Target<'_>, first: Option<&Target<'_>>) -> Result<(), Refusal> {
    let message = match (target, first) {
        (Target::Event(name), _) => {
            format!("`Always` reads only the tables of a system, and `{name}` is not one")
        }
        (Target::Table(Table { watched: this, .. }), Some(Target::Table(first)))
            if this.database != first.watched.database =>
        {
            format!(
                "`Always` reads one database, but `{}` is in {} and `{}` is in {}",
                first.watched.name, first.watched.database, this.name, this.database
            )
        }
        (Target::Table(_), _) => return Ok(()),
    };
    Err((message, "use `Finally`, which reads all tables and events at the end".to_owned()))
}

/// Describes a query that only the server of a database can run, by the tables that it may read.
fn opaque_query(
    set: &mut RuleSet,
    (catalog, database): (&Catalog, usize),
    accepted: &ServerQuery,
    text: &str,
    span: Span,
) -> RuleQuery {
    let is_read = |table: &Table<'_>| {
        table.watched.database == catalog.tables()[database].database
            && table.schema.is_some_and(|(_, index)| accepted.reads().contains(&index))
    };
    let tables: Vec<Table<'_>> = tables_of(catalog).into_iter().filter(is_read).collect();
    let sources =
        tables.iter().map(|table| table_source(set, table, &table.watched.columns)).collect();
    let inputs = tables.into_iter().map(|table| table.watched.columns).enumerate().collect();
    let query = sql::Query::opaque(inputs, accepted.columns.clone());
    RuleQuery { query, text: one_line(text), span, sources, on_server: None }
}

fn table_source(set: &mut RuleSet, table: &Table<'_>, columns: &[Symbol]) -> Source {
    let index = position_or_push(&mut set.tables, table.watched.clone(), |a, b| a.name == b.name);
    let stored = &mut set.tables[index].columns;
    let positions: Vec<usize> =
        columns.iter().map(|column| position_or_push(stored, *column, Symbol::eq)).collect();
    let rows = table.schema.map(|(schema, index)| schema.seed_rows(index)).unwrap_or_default();
    Source::Table { index, seed: Relation::seeded(&rows, &positions), positions }
}
