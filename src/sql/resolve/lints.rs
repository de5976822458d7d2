//! Finds the expressions that PostgreSQL rejects or reads differently, although they resolve here.
//!
//! ```text
//!   1 < 2 = true        $a IS NULL OR s = $a        at < now() - $age        $code < '9'
//! ```

use super::Typed;
use crate::sql::{
    Value,
    arithmetic::Operator,
    deviations::{BindStep, Rejected},
    prelude::*,
    types::with_offset_colon,
};
use sqlparser::ast::{BinaryOperator, Expr as Tree};

impl Resolver<'_, '_> {
    /// `tree` is that of the left operand.
    pub(super) fn check_comparison(&self, tree: &Tree, operands: [&Typed; 2], is_ordered: bool) {
        use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
        let [left, right] = operands;
        let is_chained =
            matches!(tree, Tree::BinaryOp { op: Eq | NotEq | Lt | LtEq | Gt | GtEq, .. });
        if is_chained && !matches!(self.catalog, Catalog::Fields) {
            let message = "PostgreSQL rejects a chain of comparisons";
            self.deviate(
                left.problem(message, "put this one in parentheses"),
                Rejected::Always,
                "42601",
            );
        }
        for (own, other) in [(left, right), (right, left)] {
            match (&own.value, &other.value) {
                (Expr::Call(Function::Arithmetic(Operator::Subtract, _), terms), _)
                    if other.kind == Type::Timestamp && !self.is_dynamic() =>
                {
                    if let [
                        Expr::Call(Function::Now, _) | Expr::Column(_),
                        Expr::Parameter(index),
                    ] = terms[..]
                    {
                        let name = self.parameters[index].0;
                        let message = format!(
                            "if `${name}` is a text, PostgreSQL takes it for a timestamp, and rejects this comparison"
                        );
                        let problem = own.problem(message, &format!("write `${name}::interval`"));
                        self.deviate(problem, Rejected::IfText(index), "42883");
                    }
                }
                (&Expr::Parameter(index), Expr::Constant(Value::Text(text)))
                    if is_ordered
                        && !self.version.has(Correction::NumbersInTextStayText)
                        && (own.kind, other.kind) == (Type::Dynamic, Type::Unknown)
                        && Value::numeric(text).is_some() =>
                {
                    let name = self.parameters[index].0;
                    let message = format!(
                        "`${name}` is compared as a number if a field has stored one in a text column"
                    );
                    let help = format!("write `${name}::text`, or the number without quotes");
                    self.deviations.borrow_mut().warnings.push(own.problem(message, &help));
                }
                _ => {}
            }
        }
    }

    /// The first use of a parameter must give it a type.
    pub(super) fn check_null_test(&self, operand: &Typed) {
        if let Expr::Parameter(index) = operand.value
            && let (name, first_use) = &self.parameters[index]
            && *first_use == operand.range
            && !self.is_dynamic()
        {
            let message =
                format!("PostgreSQL finds no type for `${name}` here if it is a text or NULL");
            let problem = operand.problem(message, &format!("cast it, as in `${name}::text`"));
            self.deviate(problem, Rejected::IfUntyped(index), "42P08");
        }
    }

    /// Notes the alternative results of `CASE` or of a function such as `coalesce`.
    pub(super) fn check_alternatives(&self, results: &[Typed]) {
        let parameter = |result: &Typed| match result.value {
            Expr::Parameter(index) => Some(index),
            _ => None,
        };
        let indexes: Vec<usize> = results.iter().filter_map(parameter).collect();
        if indexes.len() > 1 {
            self.add_bind_step(BindStep::Unify(indexes));
        }
    }

    /// Warns of an offset such as `+0015`, whose minutes are read as hours.
    pub(super) fn check_offset(&self, literal: &Typed) {
        let Expr::Constant(value @ Value::Text(text)) = &literal.value else { return };
        if let Some(meant) = with_offset_colon(text)
            && let Ok(read) = Type::Timestamp.convert(value.clone())
            && Type::Timestamp.convert(Value::text(&meant)) != Ok(read)
        {
            let message = "as a timestamp, this text has an offset in hours here, and in minutes in PostgreSQL";
            let problem = literal.problem(message, &format!("write '{meant}'"));
            self.deviations.borrow_mut().warnings.push(problem);
        }
    }
}
