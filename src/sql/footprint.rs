//! The rows and columns that a statement depends on, for the story of a failure.
//!
//! ```text
//!   SELECT n FROM seats WHERE team = $team AND n > 0  ──▶  seats: team = 3, columns n and team
//! ```
//!
//! Limits: only equalities with a literal or a parameter narrow the rows, so a footprint may include
//! rows that the statement does not match.

use super::{
    Schema, Statement,
    cascades::Cascade,
    plan::{Change, NewRows, Place, Source},
};
use crate::{
    base::fields::{Fields, Scalar},
    sql::prelude::*,
};

/// A statement's use of one table.
#[derive(Clone, Debug)]
pub(crate) struct Footprint {
    pub(crate) table: Symbol,
    /// The values that each of its rows has.
    pub(crate) fixed: Fields,
    /// The columns that it reads.
    pub(crate) columns: Vec<Symbol>,
    /// Whether a further row can change the result although the statement has found some.
    pub(crate) counts_rows: bool,
    /// For the written table, the columns that an update of a row assigns.
    pub(crate) assigned: Option<Vec<Symbol>>,
}

impl Statement {
    /// Returns one footprint for each use of a table. The written table follows those that are read,
    /// and precedes those that its foreign keys lead to.
    pub(crate) fn footprints(&self, schema: &Schema, fields: &Fields) -> Vec<Footprint> {
        let mut all = self.own_footprints(schema, fields);
        let mut written = all.last().map(|write| write.fixed.clone()).unwrap_or_default();
        // An update's condition fixes only the old value of a column that it assigns.
        if let Command::Write(write) = &self.command {
            let names = schema.tables()[write.table].column_names();
            self.assigned().for_each(|column| written.remove(names[column]));
        }
        all.extend(self.cascades.iter().map(|cascade| cascade.footprint(schema, &written)));
        all
    }

    fn own_footprints(&self, schema: &Schema, fields: &Fields) -> Vec<Footprint> {
        let places = self.read_places();
        let footprint = |table: usize, slot: usize, fixed: Vec<(usize, &Expr)>, is_write: bool| {
            let names = schema.tables()[table].column_names();
            let value = |(column, expr): (usize, &Expr)| {
                Some((names[column], self.value_of(expr, fields)?))
            };
            let read = (0..names.len()).filter(|column| places.contains(&(slot, *column)));
            Footprint {
                table: schema.tables()[table].name,
                fixed: fixed.into_iter().filter_map(value).collect(),
                columns: read.map(|column| names[column]).collect(),
                counts_rows: false,
                assigned: is_write.then(|| self.assigned().map(|column| names[column]).collect()),
            }
        };
        let of_source = |source: &Source, is_write| {
            let Origin::Table(table) = source.origin else { return None };
            Some(footprint(table, source.slot, equalities(source).collect(), is_write))
        };
        let mut all = Vec::new();
        for (index, select) in self.plan.selects.iter().enumerate() {
            let is_result = matches!(self.command, Command::Select(own) if own == index);
            let counts_rows = select.grouping.is_some() || !is_result;
            let own = select.sources.iter().filter_map(|source| of_source(source, false));
            all.extend(own.map(|footprint| Footprint { counts_rows, ..footprint }));
        }
        let Command::Write(write) = &self.command else { return all };
        match &write.change {
            Change::Insert(rows, conflict) => {
                let mut fixed = match rows {
                    NewRows::Values(rows) if rows.len() == 1 => {
                        rows[0].iter().map(|(column, value)| (*column, value)).collect()
                    }
                    _ => Vec::new(),
                };
                // The row that an upsert finds shares only its key with the new one.
                let key = schema.tables()[write.table].primary_key();
                fixed.retain(|(column, _)| conflict.is_none() || key.contains(column));
                all.push(footprint(write.table, write.slot, fixed, true));
            }
            Change::Update(select, _) | Change::Delete(select) => {
                for source in &select.sources {
                    let counts_rows = source.slot != write.slot;
                    let own = of_source(source, !counts_rows);
                    all.extend(own.map(|footprint| Footprint { counts_rows, ..footprint }));
                }
            }
        }
        all
    }

    fn assigned(&self) -> impl Iterator<Item = usize> {
        let values = if let Command::Write(write) = &self.command {
            write.change.assignments()
        } else {
            &[]
        };
        values.iter().map(|(column, _)| *column)
    }

    fn read_places(&self) -> Vec<Place> {
        let mut selects: Vec<&Select> = self.plan.selects.iter().collect();
        let mut expressions: Vec<&Expr> = Vec::new();
        if let Command::Write(write) = &self.command {
            expressions.extend(&write.returning);
            match &write.change {
                Change::Update(select, values) => {
                    selects.push(select);
                    expressions.extend(values.iter().map(|(_, value)| value));
                }
                Change::Delete(select) => selects.push(select),
                Change::Insert(_, conflict) => {
                    for upsert in conflict.iter().flat_map(|conflict| &conflict.update) {
                        let values = upsert.assignments.iter().map(|(_, value)| value);
                        expressions.extend(values.chain(&upsert.condition));
                    }
                }
            }
        }
        for select in selects {
            expressions
                .extend(select.sources.iter().flat_map(Source::conditions).chain(&select.outputs));
            expressions.extend(select.order.iter().map(|key| &key.value));
            if let Some(grouping) = &select.grouping {
                let arguments = grouping.aggregates.iter().map(|aggregate| &aggregate.argument);
                expressions.extend(arguments.chain(&grouping.keys).chain(&grouping.having));
            }
        }
        let mut places = Vec::new();
        for expression in expressions {
            expression.places(&self.plan.selects, &mut places);
        }
        places
    }

    /// Returns the value of a literal or a parameter.
    pub(super) fn value_of(&self, expression: &Expr, fields: &Fields) -> Option<Scalar> {
        match without_coercion(expression) {
            Expr::Constant(value) => value.to_scalar(),
            Expr::Parameter(index) => fields.get(self.parameters()[*index].0),
            _ => None,
        }
    }
}

impl Cascade {
    /// `written` are the values that the statement's own rows have.
    fn footprint(&self, schema: &Schema, written: &Fields) -> Footprint {
        let names = |table: usize, columns: &[usize]| -> Vec<Symbol> {
            columns.iter().map(|column| schema.tables()[table].column_names()[*column]).collect()
        };
        let columns = names(self.table, &self.columns);
        let pairs =
            columns.iter().zip(names(self.source.0, &self.source.1)).filter(|_| self.is_direct);
        Footprint {
            table: schema.tables()[self.table].name,
            fixed: pairs.filter_map(|(own, source)| Some((*own, written.get(source)?))).collect(),
            columns,
            counts_rows: true,
            assigned: self.verb.map(|_| names(self.table, &self.assigned)),
        }
    }
}

/// Returns each column of a source that a condition equates with an expression.
pub(super) fn equalities(source: &Source) -> impl Iterator<Item = (usize, &Expr)> {
    let sides = source.conditions().filter_map(|condition| {
        let Expr::Call(Function::EQUAL, operands) = condition else { return None };
        Some([(&operands[0], &operands[1]), (&operands[1], &operands[0])])
    });
    sides.flatten().filter_map(|(own, other)| match *without_coercion(own) {
        Expr::Column((slot, column)) if slot == source.slot => Some((column, other)),
        _ => None,
    })
}

fn without_coercion(expression: &Expr) -> &Expr {
    match expression {
        Expr::Call(Function::Coerce(_) | Function::Cast(_), operands) => {
            without_coercion(&operands[0])
        }
        other => other,
    }
}
