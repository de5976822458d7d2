//! SQL that the built-in database accepts, but that PostgreSQL rejects or reads differently.
//!
//! ```text
//!   SET order = 1 ──in a scenario──▶ a warning      ──in a program──▶ the server's error
//!   n + $1 with '0.6' ──▶ a step of the binding ──▶ 22P02
//! ```
//!
//! Such SQL must still load. The errors and the binding need `Correction::ParametersCheckedAtBind`.

use super::{
    Error, ParameterUse, Problem, Schema, Statement, Value,
    clauses::is_reserved,
    plan::{Change, NewRows, Write},
    prelude::*,
    tokens::range_of,
    types::with_offset_colon,
};
use crate::base::order::Order as _;
use sqlparser::ast::Ident;
use std::ops::Range;

/// When PostgreSQL rejects a statement. The numbers are positions of parameters.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rejected {
    Always,
    /// A driver sends a text or NULL without a type.
    IfUntyped(usize),
    IfText(usize),
    IfNumber(usize),
}

/// What the server does with the values of a statement's parameters before it runs it.
#[derive(Clone, Debug)]
pub(super) enum BindStep {
    Reject(Rejected, Error),
    /// A text must spell a value of this integer type.
    Integer(usize, Type),
    /// A text may have an offset such as `+0530`.
    Timestamp(usize),
    /// These are alternatives, so all are `numeric` if one is.
    Unify(Vec<usize>),
}

/// The deviations of one piece of SQL.
#[derive(Debug, Default)]
pub(super) struct Deviations {
    pub(super) warnings: Vec<Problem>,
    pub(super) steps: Vec<BindStep>,
}

/// Returns the warning for a name that needs quotes.
pub(super) fn reserved_name(name: &Ident) -> Option<Problem> {
    let word = name.value.to_ascii_lowercase();
    (name.quote_style.is_none() && is_reserved(&word)).then(|| {
        let message = match word.as_str() {
            "user" => "without quotes, PostgreSQL reads `user` as the name of the role".to_owned(),
            _ => format!("PostgreSQL rejects the reserved word `{word}` as a name"),
        };
        Problem::new(
            range_of(name.span),
            message,
            &format!("write it in double quotes: \"{word}\""),
        )
    })
}

impl Resolver<'_, '_> {
    /// Notes SQL that PostgreSQL rejects with the SQLSTATE `code`.
    pub(super) fn deviate(&self, problem: Problem, rejected: Rejected, code: &'static str) {
        if self.is_positional {
            let error = Error::new(code, format!("{}; {}", problem.message, problem.help));
            self.add_bind_step(BindStep::Reject(rejected, error));
        }
        self.deviations.borrow_mut().warnings.push(problem);
    }

    pub(super) fn add_bind_step(&self, step: BindStep) {
        if self.version.has(Correction::ParametersCheckedAtBind) {
            self.deviations.borrow_mut().steps.push(step);
        }
    }

    pub(super) fn check_reserved(&self, name: &Ident) {
        if let Some(problem) = reserved_name(name) {
            self.deviate(problem, Rejected::Always, "42601");
        }
    }

    /// Returns the deviations, with those of the tokens, in the order of the text.
    pub(super) fn take_deviations(&self) -> Deviations {
        let mut deviations = self.deviations.take();
        if !self.is_dump {
            deviations.warnings.extend(self.tokens.pasted());
            deviations.warnings.extend(self.tokens.misread_null_test());
        }
        deviations.warnings.order_by_key(|warning| warning.range.start);
        deviations.warnings.dedup_by_key(|warning| warning.range.start);
        deviations
    }

    /// Finds the deviations that depend on every use of a parameter.
    pub(super) fn check_parameters(&self, statement: &Statement, schema: &Schema) {
        let uses = statement.texts(schema).parameters;
        let stored = statement.stored_parameters();
        for (index, (name, range)) in statement.parameters().iter().enumerate() {
            let uses = || uses.iter().filter(|(own, _)| own == name).map(|(_, used)| *used);
            let converted = |used| match used {
                ParameterUse::Converted(conversion) => Some(conversion.0),
                ParameterUse::Matched(_) => None,
            };
            let targets = || stored.iter().filter(|own| own.parameter == index);
            let column = |own: &Stored| &schema.tables()[own.table].columns[own.column];
            let kinds: Vec<Type> = uses().filter_map(converted).collect();
            match kinds.first() {
                Some(&kind) if kinds.iter().all(|own| own.is_integer()) => {
                    self.add_bind_step(BindStep::Integer(index, kind));
                }
                Some(_) if kinds.iter().all(|own| *own == Type::Timestamp) => {
                    self.add_bind_step(BindStep::Timestamp(index));
                }
                _ => {}
            }
            if uses().any(|used| matches!(used, ParameterUse::Matched(_))) {
                if self.is_positional {
                    let mut error = Type::no_operator(Type::Text, "=", Type::Int4);
                    error.message = format!("{}; pass `${name}` as a text", error.message);
                    self.add_bind_step(BindStep::Reject(Rejected::IfNumber(index), error));
                }
                if targets().any(|own| own.is_selected && column(own).is_varchar) {
                    self.deviate(two_types(*name, range), Rejected::IfUntyped(index), "42P08");
                }
            }
        }
        let is_used_once =
            |index: &usize| self.tokens.count_uses(statement.parameters()[*index].0) == 1;
        for step in &mut self.deviations.borrow_mut().steps {
            if let BindStep::Unify(indexes) = step
                && !indexes.iter().all(is_used_once)
            {
                indexes.clear();
            }
        }
    }
}

fn two_types(name: Symbol, range: &Range<usize>) -> Problem {
    let message =
        format!("PostgreSQL deduces both text and varchar for `${name}`, and rejects that");
    Problem::new(range.clone(), message, &format!("write `${name}::text`"))
}

/// A parameter that is written to a column as it is.
pub(super) struct Stored {
    pub(super) parameter: usize,
    pub(super) table: usize,
    pub(super) column: usize,
    /// Whether it is an output of `INSERT … SELECT`.
    is_selected: bool,
}

impl Statement {
    pub(super) fn stored_parameters(&self) -> Vec<Stored> {
        let Command::Write(Write { table, change, .. }) = &self.command else { return Vec::new() };
        let mut stored = Vec::new();
        let mut add = |column: usize, value: &Expr, is_selected| {
            if let Expr::Parameter(parameter) = *value {
                stored.push(Stored { parameter, table: *table, column, is_selected });
            }
        };
        match change {
            Change::Insert(NewRows::Values(rows), _) => {
                rows.iter().flatten().for_each(|(column, value)| add(*column, value, false));
            }
            Change::Insert(NewRows::Select(index, columns), _) => {
                let values = columns.iter().zip(&self.plan.selects[*index].outputs);
                values.for_each(|(column, value)| add(*column, value, true));
            }
            Change::Update(..) | Change::Delete(_) => {}
        }
        change.assignments().iter().for_each(|(column, value)| add(*column, value, false));
        stored
    }

    /// Prepares the values of the parameters as the server does.
    pub(super) fn bind(&self, values: &mut [Value]) -> Result<(), Error> {
        for step in &self.deviations.steps {
            match *step {
                BindStep::Reject(rejected, ref error) if rejected.applies(values) => {
                    return Err(error.clone());
                }
                BindStep::Reject(..) => {}
                BindStep::Integer(index, kind) => {
                    if let Value::Text(text) = &values[index]
                        && matches!(Value::guess(text), Some(Value::Numeric(_)))
                    {
                        kind.convert(values[index].clone())?;
                    }
                }
                BindStep::Timestamp(index) => {
                    if let Value::Text(text) = &values[index]
                        && let Some(text) = with_offset_colon(text)
                    {
                        values[index] = Value::text(&text);
                    }
                }
                BindStep::Unify(ref indexes) => {
                    let is_numeric = indexes.iter().any(|own| values[*own].kind() == Type::Numeric);
                    for &index in indexes.iter().filter(|_| is_numeric) {
                        values[index] = Type::Numeric.convert(values[index].clone())?;
                    }
                }
            }
        }
        Ok(())
    }
}

impl Rejected {
    fn applies(self, values: &[Value]) -> bool {
        match self {
            Self::Always => true,
            Self::IfUntyped(index) => matches!(values[index], Value::Text(_) | Value::Null),
            Self::IfText(index) => matches!(values[index], Value::Text(_)),
            Self::IfNumber(index) => values[index].kind().is_number(),
        }
    }
}
