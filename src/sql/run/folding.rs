//! Evaluates the values of a write as early as PostgreSQL does, which decides when an error arises.
//!
//! ```text
//!   plan: constants ──▶ scan: a row of VALUES ──▶ write: defaults, locks, constraints
//! ```
//!
//! The planner folds an expression without columns, unless it depends on the session's settings.
//! The text of a time does, and so does arithmetic on a timestamp, through the time zone.
//!
//! Limits: only the whole value of a column is folded, not a part of it. Every timestamp counts as
//! one with a time zone, and a date as a text.

use super::Step;
use crate::sql::{
    plan::{Assignments, Change, NewRows, Write},
    prelude::*,
};

/// The kind of value to which the planner has folded an expression.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Folded {
    /// A timestamp or an interval.
    Time,
    Other,
}

impl Folded {
    /// Returns the result of a conversion to `target`, unless that is the text of a time.
    fn converted_to(self, target: Type) -> Option<Self> {
        match (self, target) {
            (_, Type::Timestamp | Type::Interval) => Some(Self::Time),
            (Self::Time, _) => None,
            (Self::Other, _) => Some(Self::Other),
        }
    }
}

/// Returns what an expression folds to, or `None` if the planner leaves it to the executor.
fn fold(value: &Expr) -> Option<Folded> {
    use Function::{
        Arithmetic, Between, Cast, Coerce, Compare, Concatenate, In, IsDistinct, IsNull,
    };
    let (function, arguments) = match value {
        Expr::Constant(value) if value.is_time() => return Some(Folded::Time),
        Expr::Constant(_) | Expr::Parameter(_) => return Some(Folded::Other),
        Expr::Call(function, arguments) if function.is_pure() => (function, arguments),
        Expr::Call(..) | Expr::Column(_) => return None,
    };
    let mut operands = Folded::Other;
    for argument in arguments {
        if fold(argument)? == Folded::Time {
            operands = Folded::Time;
        }
    }
    match *function {
        Between | Compare(..) | In | IsDistinct | IsNull => Some(Folded::Other),
        Arithmetic(_, Type::Timestamp) => None,
        Cast(declared) => operands.converted_to(declared.base()),
        Coerce(target) => operands.converted_to(target),
        Concatenate => operands.converted_to(Type::Text),
        _ => Some(operands),
    }
}

impl Run<'_> {
    /// PostgreSQL converts constants and parameters when it plans a statement. One that does not fit
    /// its column therefore fails before any wait or sequence value, even if no row is written.
    pub(super) fn check_constants(&mut self, write: &Write) -> Step<()> {
        let plan = self.plan;
        let columns = &self.context.tables[write.table].columns;
        let mut check = |column: usize, value: &Expr| -> Step<()> {
            if self.is_folded(value, columns[column].declared) {
                columns[column].declared.assign(self.evaluate(value)?)?;
            }
            Ok(())
        };
        let updated = match &write.change {
            Change::Insert(rows, on_conflict) => {
                match rows {
                    NewRows::Values(rows) => rows
                        .iter()
                        .flatten()
                        .try_for_each(|(column, value)| check(*column, value))?,
                    NewRows::Select(index, targets) => {
                        // A select with further stages is planned apart from its INSERT.
                        let select = &plan.selects[*index];
                        let is_merged = select.order.is_empty()
                            && select.limit.is_none()
                            && select.grouping.is_none()
                            && select.locking.is_none()
                            && !select.is_distinct;
                        let mut pairs = targets.iter().zip(&select.outputs).filter(|_| is_merged);
                        pairs.try_for_each(|(column, value)| check(*column, value))?;
                    }
                }
                on_conflict.as_ref().and_then(|on| Some(&on.update.as_ref()?.assignments))
            }
            Change::Update(_, assignments) => Some(assignments),
            Change::Delete(_) => None,
        };
        updated.into_iter().flatten().try_for_each(|(column, value)| check(*column, value))
    }

    /// PostgreSQL runs a `VALUES` of several rows as a scan below the insert. A value that fails
    /// therefore does so before the defaults of its row take a sequence value. Returns the row as
    /// constants, or `None` if `check_constants` has covered all of it.
    pub(super) fn scan_values(
        &mut self,
        write: &Write,
        row: &Assignments,
    ) -> Step<Option<Assignments>> {
        let columns = &self.context.tables[write.table].columns;
        if row.iter().all(|(column, value)| self.is_folded(value, columns[*column].declared)) {
            return Ok(None);
        }
        let mut constants = Vec::with_capacity(row.len());
        for (column, value) in row {
            let value = self.evaluate(value)?;
            columns[*column].declared.assign(value.clone())?;
            constants.push((*column, Expr::Constant(value)));
        }
        Ok(Some(constants))
    }

    /// Whether PostgreSQL evaluates a value for a column of this type when it plans the statement.
    fn is_folded(&self, value: &Expr, column: Declared) -> bool {
        if !self.store.version.has(Correction::TimesFolded) {
            return value.is_constant();
        }
        fold(value).and_then(|folded| folded.converted_to(column.base())).is_some()
    }
}
