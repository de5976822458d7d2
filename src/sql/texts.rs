//! The texts that SQL can store and the texts that it tests for, by the names of columns and fields.
//!
//! ```text
//!   UPDATE rides SET status = 'taken', driver = $user WHERE status = 'open' RETURNING driver AS winner
//!   flows: status ← 'taken' · driver ← user · winner ← driver          tests: status = 'open'
//! ```
//!
//! Columns and fields of one name count as one, so the flows overestimate what a column can hold.

use super::{
    Expression, Query, Schema, Statement, Table, Value,
    plan::{Assignments, CHECKED_SLOT, Change, NewRows, Plan, Source, Write},
    prelude::*,
    types::with_offset_colon,
};
use std::{cmp::Ordering, collections::BTreeSet, ops::Range};

/// Where the text in a column or a field can come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TextSource {
    Literal(Symbol),
    /// The column or field of this name.
    Name(Symbol),
    Unknown,
}

/// What a statement requires of a parameter.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ParameterUse {
    Converted(Conversion),
    /// It looks for rows in which this column equals the parameter.
    Matched(Symbol),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Conversion(pub(super) Type);

impl Conversion {
    /// Returns the message of the error that the text causes.
    pub(crate) fn error(self, text: Symbol) -> Option<String> {
        let bound = with_offset_colon(text.as_str()).filter(|_| self.0 == Type::Timestamp);
        let value = Value::text(bound.as_deref().unwrap_or(text.as_str()));
        self.0.coerce(value).err().map(|error| error.message)
    }
}

/// What one piece of SQL does with texts, NULL and the clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Texts {
    /// Each column or field that it sets, with a source of the value.
    pub(crate) flows: Vec<(Symbol, TextSource)>,
    /// The flows into columns of tables.
    pub(crate) stored: Vec<(Symbol, TextSource)>,
    pub(crate) parameters: Vec<(Symbol, ParameterUse)>,
    /// Each column or field that it tests for equality with a literal text, and that text.
    pub(crate) tests: Vec<(Symbol, Symbol)>,
    /// Each field that it orders against a literal text or another field.
    pub(crate) orderings: Vec<(Symbol, TextSource)>,
    /// Whether it has a comparison such as `= NULL`, which is never true.
    pub(crate) compares_with_null: bool,
    pub(crate) reads_clock: bool,
}

impl Statement {
    pub(crate) fn texts(&self, schema: &Schema) -> Texts {
        let mut walk = Walk::new(&self.plan, self.parameters(), schema.tables(), &[]);
        let outputs = walk.command(&self.command);
        for cascade in self.cascades.iter().filter(|cascade| !cascade.assigned.is_empty()) {
            let name =
                |table: usize, column: &usize| schema.tables()[table].column_names()[*column];
            let (source, columns) = &cascade.source;
            for (own, other) in cascade.columns.iter().zip(columns) {
                let flow = (name(cascade.table, own), TextSource::Name(name(*source, other)));
                walk.texts.flows.push(flow);
            }
        }
        for stored in self.stored_parameters() {
            let kind = schema.tables()[stored.table].columns[stored.column].declared.base();
            let name = self.parameters()[stored.parameter].0;
            walk.texts.parameters.push((name, ParameterUse::Converted(Conversion(kind))));
        }
        walk.texts.stored = walk.texts.flows.clone();
        self.columns().iter().zip(outputs).for_each(|(name, value)| walk.flow(*name, value));
        walk.texts
    }
}

impl Expression {
    /// `target` is the field that gets its value.
    pub(crate) fn texts(&self, target: Option<Symbol>) -> Texts {
        let plan = Plan::default();
        let mut walk = Walk::new(&plan, self.parameters(), &[], &[]);
        walk.visit(&self.value);
        target.into_iter().for_each(|name| walk.flow(name, &self.value));
        walk.texts
    }
}

impl Query {
    pub(crate) fn texts(&self) -> Texts {
        let mut walk = Walk::new(&self.plan, &[], &[], self.inputs());
        self.plan.selects.iter().for_each(|select| walk.select(select));
        walk.texts
    }
}

impl Schema {
    /// Returns what the conditions of its partial unique indexes do with texts and NULL.
    pub(crate) fn index_texts(&self) -> Texts {
        let plan = Plan { last_slot: CHECKED_SLOT, ..Plan::default() };
        let mut walk = Walk::new(&plan, &[], self.tables(), &[]);
        for table in self.tables() {
            walk.slots[CHECKED_SLOT] = table.column_names();
            let conditions = table.unique.iter().flat_map(|index| &index.predicate);
            conditions.for_each(|condition| walk.visit(condition));
        }
        walk.texts
    }
}

/// Returns the flows of a schema's defaults and of the `INSERT` statements of its seed rows.
pub(super) fn seed_flows<'p>(
    tables: &[Table],
    inserts: impl Iterator<Item = (&'p Plan, &'p Write)>,
) -> Vec<(Symbol, TextSource)> {
    let empty = Plan::default();
    let mut defaults = Walk::new(&empty, &[], tables, &[]);
    for table in tables {
        let columns = table.column_names().iter().zip(&table.columns);
        columns.for_each(|(name, column)| defaults.flow(*name, &column.default));
    }
    let mut flows = defaults.texts.flows;
    let mut known = BTreeSet::new();
    for (plan, write) in inserts {
        let mut walk = Walk::new(plan, &[], tables, &[]);
        walk.write(write);
        flows.extend(walk.texts.flows.into_iter().filter(|flow| known.insert(*flow)));
    }
    flows
}

struct Walk<'a> {
    selects: &'a [Select],
    result: Option<usize>,
    parameters: &'a [(Symbol, Range<usize>)],
    tables: &'a [Table],
    inputs: &'a [(usize, Vec<Symbol>)],
    /// The names of the columns in each slot. Those of aggregates, series and subqueries have none.
    slots: Vec<&'a [Symbol]>,
    texts: Texts,
}

impl<'a> Walk<'a> {
    fn new(
        plan: &'a Plan,
        parameters: &'a [(Symbol, Range<usize>)],
        tables: &'a [Table],
        inputs: &'a [(usize, Vec<Symbol>)],
    ) -> Self {
        let selects = &plan.selects[..];
        let slots = vec![&[][..]; plan.last_slot + 1];
        let mut walk = Self {
            selects,
            result: plan.result,
            parameters,
            tables,
            inputs,
            slots,
            texts: Texts::default(),
        };
        selects.iter().for_each(|select| walk.name_slots(select));
        walk
    }

    fn name_slots(&mut self, select: &Select) {
        for source in &select.sources {
            self.slots[source.slot] = match source.origin {
                Origin::Table(table) => self.tables[table].column_names(),
                Origin::Input(input) => &self.inputs[input].1,
                Origin::Series(_) | Origin::Selects(_) | Origin::Written => &[],
            };
        }
    }

    /// Visits a command with its subqueries, and returns the expressions of its result.
    fn command<'c>(&mut self, command: &'c Command) -> &'c [Expr]
    where
        'a: 'c,
    {
        let selects = self.selects;
        let outputs = match command {
            Command::Select(index) => &selects[*index].outputs[..],
            Command::Write(write) => {
                self.write(write);
                self.result.map_or(&write.returning, |index| &selects[index].outputs)
            }
            _ => &[],
        };
        selects.iter().for_each(|select| self.select(select));
        outputs
    }

    fn write(&mut self, write: &Write) {
        let columns = self.tables[write.table].column_names();
        let selects = self.selects;
        self.slots[write.slot] = columns;
        match &write.change {
            Change::Insert(rows, on_conflict) => {
                match rows {
                    NewRows::Values(rows) => rows.iter().for_each(|row| self.assign(columns, row)),
                    NewRows::Select(index, targets) => {
                        let values = targets.iter().zip(&selects[*index].outputs);
                        values.for_each(|(column, value)| self.flow(columns[*column], value));
                    }
                }
                if let Some(upsert) = on_conflict.as_ref().and_then(|on| on.update.as_ref()) {
                    self.slots[upsert.excluded_slot] = columns;
                    self.assign(columns, &upsert.assignments);
                    upsert.condition.iter().for_each(|condition| self.visit(condition));
                }
            }
            Change::Update(select, assignments) => {
                self.name_slots(select);
                self.select(select);
                self.assign(columns, assignments);
            }
            Change::Delete(select) => {
                self.name_slots(select);
                self.select(select);
            }
        }
        write.returning.iter().for_each(|value| self.visit(value));
    }

    fn assign(&mut self, columns: &[Symbol], assignments: &Assignments) {
        for (column, value) in assignments {
            self.visit(value);
            self.flow(columns[*column], value);
        }
    }

    fn select(&mut self, select: &Select) {
        let conditions = select.sources.iter().flat_map(Source::conditions);
        let grouping = select.grouping.iter().flat_map(|grouping| {
            let arguments = grouping.aggregates.iter().map(|aggregate| &aggregate.argument);
            arguments.chain(&grouping.having)
        });
        let all = conditions.chain(&select.filters).chain(grouping).chain(&select.outputs);
        all.for_each(|value| self.visit(value));
    }

    /// Returns the column or field that an expression only reads.
    fn name(&self, value: &Expr) -> Option<Symbol> {
        match value {
            Expr::Parameter(index) => Some(self.parameters[*index].0),
            Expr::Column((slot, column)) => self.slots[*slot].get(*column).copied(),
            Expr::Call(Function::Coerce(_), operands) => self.name(&operands[0]),
            _ => None,
        }
    }

    /// Records the texts that `target` gets from a value.
    fn flow(&mut self, target: Symbol, value: &Expr) {
        let source = match value {
            Expr::Constant(Value::Text(text)) => TextSource::Literal(Symbol::new(text)),
            Expr::Constant(_) => return,
            Expr::Parameter(_) | Expr::Column(_) => {
                self.name(value).map_or(TextSource::Unknown, TextSource::Name)
            }
            Expr::Call(function, operands) => {
                let selects = self.selects;
                let results: Vec<&Expr> = match *function {
                    Function::Cast(Declared::Plain(Type::Date))
                    | Function::Concatenate
                    | Function::Lower
                    | Function::Upper => {
                        return self.texts.flows.push((target, TextSource::Unknown));
                    }
                    Function::Coerce(_)
                    | Function::Cast(_)
                    | Function::Coalesce
                    | Function::NullIf
                    | Function::Extreme(_) => operands.iter().collect(),
                    Function::Case => {
                        operands.iter().skip(1).step_by(2).chain(operands.last()).collect()
                    }
                    Function::CaseOf => {
                        operands.iter().skip(2).step_by(2).chain(operands.last()).collect()
                    }
                    Function::Scalar(index) => selects[index].outputs.iter().collect(),
                    Function::And
                    | Function::Or
                    | Function::Not
                    | Function::IsNull
                    | Function::IsDistinct
                    | Function::Compare(..)
                    | Function::Between
                    | Function::In
                    | Function::Arithmetic(..)
                    | Function::Negate(_)
                    | Function::Like { .. }
                    | Function::Rank(_)
                    | Function::Now
                    | Function::RandomUuid
                    | Function::IsolationLevel { .. }
                    | Function::NextValue(_)
                    | Function::AdvisoryLock { .. }
                    | Function::Exists(_)
                    | Function::InSelect(_) => Vec::new(),
                };
                return results.into_iter().for_each(|result| self.flow(target, result));
            }
        };
        self.texts.flows.push((target, source));
    }

    /// Records the tests within an expression, apart from those of its subqueries.
    fn visit(&mut self, value: &Expr) {
        let Expr::Call(function, operands) = value else { return };
        let has_null = operands.contains(&Expr::Constant(Value::Null));
        self.texts.reads_clock |= *function == Function::Now;
        self.texts.compares_with_null |= has_null
            && matches!(function, Function::Compare(..) | Function::Between | Function::In);
        match (function, &operands[..]) {
            (Function::Compare(Ordering::Equal, _) | Function::IsDistinct, [left, right]) => {
                self.test(left, right);
                self.test(right, left);
            }
            (
                Function::Compare(..) | Function::Between | Function::Extreme(_),
                [first, others @ ..],
            ) => {
                for other in others {
                    self.order(first, other);
                    self.order(other, first);
                }
            }
            (&Function::Coerce(kind), &[Expr::Parameter(index)]) => {
                let conversion = ParameterUse::Converted(Conversion(kind));
                self.texts.parameters.push((self.parameters[index].0, conversion));
            }
            (Function::In, [subject, items @ ..]) => {
                items.iter().for_each(|item| self.test(subject, item));
            }
            (Function::CaseOf, [subject, arms @ .., _]) => {
                arms.iter().step_by(2).for_each(|arm| self.test(subject, arm));
            }
            _ => {}
        }
        operands.iter().for_each(|operand| self.visit(operand));
    }

    fn order(&mut self, subject: &Expr, other: &Expr) {
        let Expr::Parameter(index) = *subject else { return };
        let other = match other {
            Expr::Constant(Value::Text(text)) => TextSource::Literal(Symbol::new(text)),
            Expr::Parameter(other) => TextSource::Name(self.parameters[*other].0),
            _ => return,
        };
        self.texts.orderings.push((self.parameters[index].0, other));
    }

    fn test(&mut self, subject: &Expr, other: &Expr) {
        if let (Some(name), Expr::Constant(Value::Text(text))) = (self.name(subject), other) {
            self.texts.tests.push((name, Symbol::new(text)));
        }
        if let (Expr::Column(_), Expr::Call(Function::Coerce(Type::Text), operands)) =
            (subject, other)
            && let (Some(column), &[Expr::Parameter(index)]) = (self.name(subject), &operands[..])
        {
            self.texts.parameters.push((self.parameters[index].0, ParameterUse::Matched(column)));
        }
    }
}
