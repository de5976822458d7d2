//! Proves that a rule's query returns no rows, or that its condition is never true.
//!
//! ```text
//!   conditions ──each way through their ORs──▶ facts ──with keys and NOT NULL──▶ a contradiction?
//!   JOIN p ON p.id = o.id WHERE p.id IS NULL   p.id has a value, and has none
//! ```
//!
//! It is sound and incomplete: an expression that it does not understand is an unknown value.

mod facts;
#[cfg(test)]
mod tests;

use super::{
    Expression, Query, Table, Value,
    plan::{Fold, Grouping, Source},
};
use crate::sql::prelude::*;
use facts::{Facts, RowSource, plain};
use std::cmp::Ordering;

/// The most conditions that one proof looks at.
const STEPS_MAX: u32 = 400;

/// What the schema guarantees about the rows of a table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Constraints {
    /// The columns that are never NULL.
    pub(crate) required: Vec<Symbol>,
    pub(crate) keys: Vec<Vec<Symbol>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Contradiction {
    /// It needs a NULL in a value that a join or a comparison uses. With the column, if it is one.
    ComparedNull(Option<Symbol>),
    /// It needs a NULL in a column that is `NOT NULL`.
    RequiredNull(Symbol),
    /// It needs two rows with the same unique key.
    Key,
    /// It needs a group without rows.
    EmptyGroup,
    /// It needs a row to be missing from its own table.
    OwnRow,
    Conditions,
}

impl Table {
    pub(crate) fn constraints(&self) -> Constraints {
        let names = self.column_names();
        let required = self.columns.iter().zip(names).filter(|(column, _)| column.is_required);
        let keys = self.unique.iter().filter(|index| index.predicate.is_none());
        Constraints {
            required: required.map(|(_, name)| *name).collect(),
            keys: keys
                .map(|index| self.lookups[index.lookup].iter().map(|it| names[*it]).collect())
                .collect(),
        }
    }
}

impl Query {
    /// Returns why it has no rows for any inputs. `constraints` has one entry for each input.
    pub(crate) fn contradiction(&self, constraints: &[Constraints]) -> Option<Contradiction> {
        assert_eq!(constraints.len(), self.inputs().len());
        let selects = &self.plan.selects;
        Prover { selects, inputs: self.inputs(), constraints, steps: 0 }.refute_select(self.select?)
    }
}

impl Expression {
    /// Returns why it is never true.
    pub(crate) fn contradiction(&self) -> Option<Contradiction> {
        let mut prover = Prover { selects: &[], inputs: &[], constraints: &[], steps: 0 };
        prover.refute(vec![(self.value.clone(), true)], Facts::default())
    }
}

/// A condition, and whether it is true or false. It is not NULL.
type Claim = (Expr, bool);

fn comparison(left: &Expr, order: Ordering, holds: bool, right: &Expr) -> Expr {
    Expr::Call(Function::Compare(order, holds), vec![left.clone(), right.clone()])
}

/// Writes `BETWEEN` and `IN` as comparisons.
fn expanded(condition: Expr) -> Expr {
    let Expr::Call(function, operands) = &condition else { return condition };
    match (function, &operands[..]) {
        (Function::Between, [value, low, high]) => Expr::Call(
            Function::And,
            vec![
                comparison(value, Ordering::Less, false, low),
                comparison(value, Ordering::Greater, false, high),
            ],
        ),
        (Function::In, [value, items @ ..]) => Expr::Call(
            Function::Or,
            items.iter().map(|item| comparison(value, Ordering::Equal, true, item)).collect(),
        ),
        _ => condition,
    }
}

struct Prover<'a> {
    selects: &'a [Select],
    inputs: &'a [(usize, Vec<Symbol>)],
    constraints: &'a [Constraints],
    steps: u32,
}

impl<'a> Prover<'a> {
    fn row_source(&self, source: &Source) -> Option<RowSource<'a>> {
        let Origin::Input(input) = source.origin else { return None };
        Some(RowSource {
            slot: source.slot,
            input,
            columns: &self.inputs[input].1,
            constraints: &self.constraints[input],
            is_optional: source.left_join.is_some(),
        })
    }

    fn refute_select(&mut self, index: usize) -> Option<Contradiction> {
        let select = &self.selects[index];
        let of_rows = self.refute_rows(select);
        let Some(grouping) = &select.grouping else { return of_rows };
        let has_groups = !grouping.keys.is_empty();
        match of_rows {
            Some(_) if has_groups => of_rows,
            Some(_) => self.refute_groups(grouping, 0, Some(0)).and(of_rows),
            None => {
                let rows_max = self.groups_by_key(select, grouping).then_some(1);
                (self.refute_groups(grouping, 0, None))
                    .or_else(|| {
                        self.refute_groups(grouping, has_groups.into(), None)
                            .and(Some(Contradiction::EmptyGroup))
                    })
                    .or_else(|| {
                        self.refute_groups(grouping, has_groups.into(), rows_max)
                            .and(Some(Contradiction::Key))
                    })
            }
        }
    }

    /// Refutes that any rows of the sources meet the conditions.
    fn refute_rows(&mut self, select: &Select) -> Option<Contradiction> {
        for source in select.sources.iter().filter(|source| source.left_join.is_none()) {
            let parts: Option<Vec<_>> =
                source.selects().iter().map(|part| self.refute_select(*part)).collect();
            if let Some(&[first, ..]) = parts.as_deref() {
                return Some(first);
            }
        }
        let filters =
            select.sources.iter().flat_map(|source| &source.filters).chain(&select.filters);
        let sources = select.sources.iter().filter_map(|source| self.row_source(source)).collect();
        self.refute(filters.map(|filter| (filter.clone(), true)).collect(), Facts::about(sources))
    }

    fn groups_by_key(&self, select: &Select, grouping: &Grouping) -> bool {
        let [source] = &select.sources[..] else { return false };
        let Some(source) = self.row_source(source) else { return false };
        let is_grouped = |name: &Symbol| {
            source.constraints.required.contains(name)
                && source.column(*name).is_some_and(|column| grouping.keys.contains(&column))
        };
        source.constraints.keys.iter().any(|key| key.iter().all(is_grouped))
    }

    /// Refutes `HAVING` for groups with these bounds on their rows.
    fn refute_groups(
        &mut self,
        grouping: &Grouping,
        rows_min: i64,
        rows_max: Option<i64>,
    ) -> Option<Contradiction> {
        let mut claims = vec![(grouping.having.clone()?, true)];
        for (index, aggregate) in
            grouping.aggregates.iter().enumerate().filter(|(_, it)| it.fold == Fold::Count)
        {
            let count = Expr::Column((grouping.slot, index));
            let bound = |order, limit| {
                (comparison(&count, order, false, &Expr::Constant(Value::Int(limit))), true)
            };
            let counts_rows =
                matches!(&aggregate.argument, Expr::Constant(value) if !value.is_null());
            let is_grouped = aggregate.is_distinct && grouping.keys.contains(&aggregate.argument);
            claims.push(bound(Ordering::Less, if counts_rows { rows_min } else { 0 }));
            claims.extend(
                rows_max.or(is_grouped.then_some(1)).map(|limit| bound(Ordering::Greater, limit)),
            );
        }
        self.refute(claims, Facts::default())
    }

    /// Refutes that all claims and facts hold together.
    fn refute(&mut self, mut claims: Vec<Claim>, mut facts: Facts<'a>) -> Option<Contradiction> {
        while let Some((condition, truth)) = claims.pop() {
            self.steps += 1;
            if STEPS_MAX < self.steps || condition.is_volatile(self.selects) {
                return None;
            }
            match (expanded(plain(&condition).clone()), truth) {
                (Expr::Call(Function::And, parts), true)
                | (Expr::Call(Function::Or, parts), false) => {
                    claims.extend(parts.into_iter().map(|part| (part, truth)));
                }
                (Expr::Call(Function::And | Function::Or, parts), _) => {
                    let mut found = None;
                    for part in parts {
                        let case = claims.iter().cloned().chain([(part, truth)]).collect();
                        found = Some(self.refute(case, facts.clone())?);
                    }
                    return found;
                }
                (Expr::Call(Function::Not, mut operand), _) => {
                    claims.push((operand.remove(0), !truth));
                }
                (Expr::Call(Function::IsNull, operand), _) => {
                    facts.add_null_test(&operand[0], truth);
                }
                (Expr::Call(Function::Compare(order, holds), sides), _) => {
                    facts.add_comparison(&sides[0], order, holds == truth, &sides[1]);
                }
                (Expr::Call(Function::Exists(select) | Function::InSelect(select), _), true) => {
                    if let Some(found) = self.refute_select(select) {
                        return Some(found);
                    }
                }
                (Expr::Call(Function::Exists(select), _), false)
                    if self.finds_outer_row(select, &facts) =>
                {
                    return Some(Contradiction::OwnRow);
                }
                (other, _) => facts.add_comparison(
                    &other,
                    Ordering::Equal,
                    true,
                    &Expr::Constant(Value::Bool(truth)),
                ),
            }
        }
        facts.contradiction()
    }

    /// Returns whether a subquery always finds the current row of an enclosing source.
    fn finds_outer_row(&self, select: usize, facts: &Facts<'_>) -> bool {
        let Select { sources, filters, grouping: None, limit: None, .. } = &self.selects[select]
        else {
            return false;
        };
        let ([source], []) = (&sources[..], &filters[..]) else { return false };
        let Some(inner) = self.row_source(source) else { return false };
        facts.sources().iter().filter(|outer| outer.input == inner.input && !outer.is_optional).any(|outer| {
            let name = |side: &Expr| inner.name_of(plain(side)).or(outer.name_of(plain(side)));
            source.filters.iter().all(|filter| {
                matches!(filter, Expr::Call(Function::EQUAL, sides) if name(&sides[0]) == name(&sides[1])
                    && name(&sides[0]).is_some_and(|name| inner.constraints.required.contains(&name)))
            })
        })
    }
}
