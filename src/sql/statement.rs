//! The three kinds of SQL text outside a schema.
//!
//! ```text
//!   Statement     a handler's command, over the tables of an Engine
//!   Expression    a value, over fields
//!   Query         a rule's SELECT, over rows that the caller supplies
//! ```

use super::{
    Error, Interrupt, Isolation, Problem, Row, SavepointVerb, Schema, Table, Value,
    cascades::Cascade,
    deviations::Deviations,
    hazards,
    plan::{Change, Plan, Write},
    run::{Context, WORK_MAX},
    server::ServerStatement,
    tokens::Tokens,
};
use crate::{
    base::{
        fields::{Fields, Scalar},
        model_version::ModelVersion,
    },
    sql::prelude::*,
};
use sqlparser::ast;
use std::{ops::Range, sync::OnceLock};

/// The steps that a query may take for each row of its inputs, beyond `WORK_MAX`.
const WORK_PER_INPUT_ROW: u64 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) enum Verb {
    Insert,
    Update,
    Delete,
}

/// A resolved statement of a handler.
#[derive(Debug)]
pub(crate) struct Statement {
    pub(super) plan: Plan,
    pub(super) command: Command,
    parameters: Vec<(Symbol, Range<usize>)>,
    columns: Vec<Symbol>,
    takes_locks: bool,
    pub(super) cascades: Vec<Cascade>,
    pub(super) deviations: Deviations,
    /// The text on one line, as pieces that are each followed by a parameter or by the end.
    pub(super) pieces: Vec<(String, Option<Symbol>)>,
    pub(super) is_idempotent: OnceLock<bool>,
    /// The caller's number for it.
    pub(crate) tag: Option<usize>,
}

impl Statement {
    fn new(command: Command, pieces: Vec<(String, Option<Symbol>)>) -> Self {
        let (plan, parameters, columns, cascades, deviations) = Default::default();
        Self {
            plan,
            command,
            parameters,
            columns,
            takes_locks: false,
            cascades,
            deviations,
            pieces,
            is_idempotent: OnceLock::new(),
            tag: None,
        }
    }

    pub(crate) fn parse(text: &str, schema: &Schema) -> Result<Self, Problem> {
        Self::resolve(text, schema, false)
    }

    /// Parses a program's statement, in which `$1` is the parameter called `1`.
    pub(crate) fn parse_positional(text: &str, schema: &Schema) -> Result<Self, Problem> {
        let built_in = || Self::resolve(text, schema, true).map_err(Problem::naming_the_server);
        schema.server().map_or_else(built_in, |server| server.prepare(text))
    }

    pub(super) fn on_server(
        remote: ServerStatement,
        parameters: Vec<(Symbol, Range<usize>)>,
        columns: Vec<Symbol>,
        pieces: Vec<(String, Option<Symbol>)>,
    ) -> Self {
        let takes_locks = remote.usage.has_effects;
        let command = Command::OnServer(Box::new(remote));
        Self { parameters, columns, takes_locks, ..Self::new(command, pieces) }
    }

    /// Returns `None` for a statement of the built-in engine.
    pub(crate) fn for_server(&self) -> Option<&ServerStatement> {
        if let Command::OnServer(remote) = &self.command { Some(remote) } else { None }
    }

    fn resolve(text: &str, schema: &Schema, is_positional: bool) -> Result<Self, Problem> {
        Tokens::read(text, |mut tokens| match tokens.control(schema)? {
            Some(command) => {
                let takes_locks = matches!(command, Command::SetConstraints { .. });
                Ok(Self { takes_locks, ..Self::new(command, tokens.pieces(text)) })
            }
            None => {
                if schema.version.has(Correction::NullTestOperators) {
                    tokens.expand_null_tests();
                }
                Self::resolve_tree(text, &tokens, schema, is_positional)
            }
        })
    }

    fn resolve_tree(
        text: &str,
        tokens: &Tokens,
        schema: &Schema,
        is_positional: bool,
    ) -> Result<Self, Problem> {
        let (tree, start) = tokens.statement()?;
        let mut resolver = Resolver::new(tokens, Catalog::Tables(schema.tables()), start.clone());
        (resolver.is_positional, resolver.objects) = (is_positional, &schema.objects);
        resolver.version = schema.version;
        let (command, columns) = resolver.command(&tree)?;
        let mut statement = Self {
            plan: std::mem::take(&mut resolver.plan),
            parameters: resolver.parameters.clone(),
            columns,
            takes_locks: resolver.takes_locks,
            ..Self::new(command, tokens.pieces(text))
        };
        if let Command::Write(write) = &statement.command {
            statement.cascades = schema.cascades(write);
            statement.cascades.iter().try_for_each(|cascade| cascade.check(schema, &start))?;
        }
        resolver.check_parameters(&statement, schema);
        statement.deviations = resolver.take_deviations();
        let Self { plan, command, deviations, .. } = &mut statement;
        deviations.warnings.extend(hazards::warnings(plan, command, schema.tables(), tokens));
        if schema.version.has(Correction::LocksInIndexOrder) {
            hazards::lock_in_index_order(plan, schema.tables());
        }
        Ok(statement)
    }

    /// Where PostgreSQL may do something else, or where its outcome depends on the plan.
    pub(crate) fn warnings(&self) -> &[Problem] {
        &self.deviations.warnings
    }

    pub(crate) fn savepoint_verb(&self) -> Option<SavepointVerb> {
        if let Command::Savepoint(verb, _) = self.command { Some(verb) } else { None }
    }

    /// The `$name` and `:name` parameters, each once, with the range of its first use.
    pub(crate) fn parameters(&self) -> &[(Symbol, Range<usize>)] {
        &self.parameters
    }

    /// The names of the result's columns, as PostgreSQL names them (`?column?` without a name).
    pub(crate) fn columns(&self) -> &[Symbol] {
        &self.columns
    }

    /// The tables that it may write, with each way in which it may (an upsert has two). Those that
    /// foreign keys change come last.
    pub(crate) fn writes(&self) -> Vec<(usize, Verb)> {
        let Command::Write(write) = &self.command else {
            return self.for_server().map(|remote| remote.usage.writes.clone()).unwrap_or_default();
        };
        let verbs: &[Verb] = match &write.change {
            Change::Insert(_, Some(on)) if on.update.is_some() => &[Verb::Insert, Verb::Update],
            Change::Insert(..) => &[Verb::Insert],
            Change::Update(..) => &[Verb::Update],
            Change::Delete(_) => &[Verb::Delete],
        };
        let mut writes: Vec<_> = verbs.iter().map(|verb| (write.table, *verb)).collect();
        for cascade in &self.cascades {
            let write = cascade.verb.map(|verb| (cascade.table, verb));
            writes.extend(write.filter(|write| !writes.contains(write)));
        }
        writes
    }

    /// Whether its count of rows is that of its write, as opposed to that of a query after it.
    pub(crate) fn counts_written_rows(&self) -> bool {
        self.plan.result.is_none()
    }

    pub(crate) fn sets_isolation(&self) -> bool {
        matches!(self.command, Command::SetIsolation(_))
            || self.for_server().is_some_and(|remote| remote.sets_isolation)
    }

    pub(crate) fn sets_serializable(&self) -> bool {
        matches!(self.command, Command::SetIsolation(Isolation::Serializable))
            || self.for_server().is_some_and(|remote| remote.sets_serializable)
    }

    /// The tables that it reads, also in joins and subqueries, to find the rows that it changes,
    /// or through foreign keys.
    pub(crate) fn reads(&self) -> Vec<usize> {
        let own = match &self.command {
            Command::Write(Write {
                change: Change::Update(select, _) | Change::Delete(select),
                ..
            }) => Some(&**select),
            Command::OnServer(remote) => return remote.usage.reads.clone(),
            _ => None,
        };
        let mut tables = Vec::new();
        for source in self.plan.selects.iter().chain(own).flat_map(|select| &select.sources) {
            match source.origin {
                Origin::Table(table) if !tables.contains(&table) => tables.push(table),
                _ => {}
            }
        }
        for Cascade { table, .. } in &self.cascades {
            tables.extend((!tables.contains(table)).then_some(*table));
        }
        tables
    }

    /// Whether it takes no lock and writes nothing.
    pub(crate) fn is_plain_read(&self) -> bool {
        !self.takes_locks && self.writes().is_empty()
    }

    /// The text on one line, with the parameters replaced by quoted SQL literals. Only for display.
    pub(crate) fn with_values(&self, fields: &Fields) -> String {
        let literal = |name: Symbol| match fields.get(name) {
            None => "NULL".to_owned(),
            Some(value @ (Scalar::Int(_) | Scalar::Bool(_) | Scalar::Decimal(_))) => {
                value.to_string()
            }
            Some(value) => format!("'{}'", value.to_string().replace('\'', "''")),
        };
        let mut line = String::new();
        for (text, parameter) in &self.pieces {
            line.push_str(text);
            line.extend(parameter.map(literal));
        }
        line
    }
}

/// An expression without tables, for `If`, `Let` and an event selector's `when`. A field is written
/// `$name`, `:name` or `name`. Its types are known only at run time.
#[derive(Debug)]
pub(crate) struct Expression {
    pub(super) value: Expr,
    parameters: Vec<(Symbol, Range<usize>)>,
    pub(crate) warnings: Vec<Problem>,
    /// The caller's number for it.
    pub(crate) tag: Option<usize>,
}

impl Expression {
    pub(crate) fn parse(text: &str, version: ModelVersion) -> Result<Self, Problem> {
        Self::parse_for_row(text, None, version)
    }

    /// Parses an expression whose fields may be the columns of a table, so that enums have their order.
    pub(crate) fn parse_for_row(
        text: &str,
        table: Option<&Table>,
        version: ModelVersion,
    ) -> Result<Self, Problem> {
        Tokens::read(text, |mut tokens| {
            tokens.expand_null_tests();
            let mut resolver = Resolver::new(&tokens, Catalog::Fields, 0..text.len());
            (resolver.row, resolver.version) = (table, version);
            let value = resolver.expression(&tokens.expression()?)?.value;
            let warnings = resolver.take_deviations().warnings;
            Ok(Self { value, parameters: resolver.parameters, warnings, tag: None })
        })
    }

    pub(crate) fn parameters(&self) -> &[(Symbol, Range<usize>)] {
        &self.parameters
    }

    /// Returns whether it calls `now()`.
    pub(crate) fn reads_clock(&self) -> bool {
        self.value.reads_clock()
    }

    /// Returns whether its value can differ for equal parameters.
    pub(crate) fn is_volatile(&self) -> bool {
        self.reads_clock() || self.value.is_volatile(&[])
    }

    /// `values` has one value for each of `parameters`.
    pub(crate) fn evaluate(
        &self,
        values: &[Value],
        now: i64,
        entropy: u64,
    ) -> Result<Value, Error> {
        assert_eq!(values.len(), self.parameters.len());
        let plan = Plan::default();
        let context = Context { parameters: values, entropy, ..Context::new(Value::run_time(now)) };
        Run::new(&plan, context, &mut Store::default()).evaluate(&self.value).map_err(failure)
    }
}

/// The error of something that takes no locks.
pub(super) fn failure(interrupt: Interrupt) -> Error {
    match interrupt {
        Interrupt::Failed(error) => error,
        Interrupt::Waiting(_) | Interrupt::Yielded => {
            unreachable!("there is no other transaction to wait for")
        }
    }
}

/// A relation that a rule's query names. Its values have their types only at run time: a text is
/// converted when it meets a number, a time or a uuid, as an untyped literal is.
pub(crate) struct Relation {
    /// The caller's number for it.
    pub(crate) id: usize,
    pub(crate) columns: Vec<Symbol>,
    /// Whether any other column name resolves too, if no closed relation in scope has it.
    pub(crate) is_open: bool,
    /// The table of a schema whose rows or events it has.
    pub(crate) table: Option<Table>,
}

pub(super) type FindRelation<'a> = dyn FnMut(&str, bool) -> Result<Relation, (String, String)> + 'a;

/// A read-only SELECT of a rule, over relations that the caller supplies.
#[derive(Debug)]
pub(crate) struct Query {
    pub(super) plan: Plan,
    /// `None` if only a server can run it.
    pub(super) select: Option<usize>,
    inputs: Vec<(usize, Vec<Symbol>)>,
    columns: Vec<Symbol>,
    pub(crate) warnings: Vec<Problem>,
}

impl Query {
    /// `find` gets the name (dotted parts joined by `.`, case preserved) and whether it was dotted or
    /// quoted; its error is a message and a fix. Column names match as written, or else folded.
    pub(crate) fn parse(
        text: &str,
        version: ModelVersion,
        find: &mut FindRelation<'_>,
    ) -> Result<Self, Problem> {
        Tokens::read(text, |mut tokens| {
            if version.has(Correction::NullTestOperators) {
                tokens.expand_null_tests();
            }
            let (tree, start) = tokens.statement()?;
            let ast::Statement::Query(query) = tree else {
                return Err(Problem::new(start, "a rule can only read", "write a SELECT"));
            };
            let mut resolver = Resolver::new(&tokens, Catalog::Relations(find), start);
            let (select, outputs) = resolver.query(&query)?;
            let columns = outputs.iter().map(|output| output.name).collect();
            let warnings = resolver.take_deviations().warnings;
            Ok(Self {
                plan: resolver.plan,
                select: Some(select),
                inputs: resolver.inputs,
                columns,
                warnings,
            })
        })
    }

    /// Describes a query that only a server can run. Here it returns no rows.
    pub(crate) fn opaque(inputs: Vec<(usize, Vec<Symbol>)>, columns: Vec<Symbol>) -> Self {
        Self { plan: Plan::default(), select: None, inputs, columns, warnings: Vec::new() }
    }

    /// Each relation that it reads, once: its id, and the columns that the supplied rows must have,
    /// in order.
    pub(crate) fn inputs(&self) -> &[(usize, Vec<Symbol>)] {
        &self.inputs
    }

    pub(crate) fn columns(&self) -> &[Symbol] {
        &self.columns
    }

    /// `rows` has one list for each of `inputs`. Equality joins and correlated subqueries use hash
    /// indexes.
    pub(crate) fn run(&self, rows: &[&[Row]], now: &Value) -> Result<Vec<Row>, Error> {
        self.run_counting(rows, now, &mut 0)
    }

    /// The most steps of one evaluation over this many rows.
    pub(super) fn work_max(row_count: usize) -> u64 {
        WORK_MAX + WORK_PER_INPUT_ROW * row_count as u64
    }

    /// Like `run`, and adds its steps to `work`.
    pub(crate) fn run_counting(
        &self,
        rows: &[&[Row]],
        now: &Value,
        work: &mut u64,
    ) -> Result<Vec<Row>, Error> {
        assert_eq!(rows.len(), self.inputs.len());
        let Some(select) = self.select else { return Ok(Vec::new()) };
        let work_max = Self::work_max(rows.iter().map(|rows| rows.len()).sum());
        let context = Context { inputs: rows, work_max, ..Context::new(now.clone()) };
        let mut store = Store::default();
        let select = &self.plan.selects[select];
        let result =
            Run::new(&self.plan, context, &mut store).rows(select, usize::MAX).map_err(failure);
        *work += store.work;
        result
    }
}
