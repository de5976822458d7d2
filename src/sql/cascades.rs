//! The tables that a write reads and changes through foreign keys.
//!
//! ```text
//!   DELETE FROM orders ──CASCADE──▶ deletes lines ──NO ACTION──▶ reads refunds
//!   INSERT INTO lines ──▶ reads orders
//! ```
//!
//! These are the possible consequences. The executor finds those that the rows really have.

use super::{
    Problem, ReferentialAction, Schema, Table, Value, Verb,
    plan::{Change, NewRows, Write},
    prelude::*,
    schema::objects::Use,
};
use std::{collections::BTreeSet, ops::Range};

/// What one foreign key makes a write do to a table.
#[derive(Clone, Debug)]
pub(super) struct Cascade {
    pub(super) table: usize,
    /// `None` if it only looks for rows.
    pub(super) verb: Option<Verb>,
    /// The table's columns in the key.
    pub(super) columns: Vec<usize>,
    /// The other table, and its columns in the key.
    pub(super) source: (usize, Vec<usize>),
    /// Whether the source's rows are those that the statement itself writes.
    pub(super) is_direct: bool,
    /// The columns that an update assigns.
    pub(super) assigned: Vec<usize>,
    sets_default: bool,
}

impl Write {
    /// Returns each way in which it changes its table, with the columns that get a value.
    fn changes(&self, table: &Table) -> Vec<(Verb, Vec<usize>)> {
        let columns = |values: &[(usize, Expr)]| values.iter().map(|(column, _)| *column).collect();
        match &self.change {
            Change::Insert(rows, conflict) => {
                let is_given = |column: usize| match rows {
                    NewRows::Values(rows) => rows.iter().flatten().any(|(own, _)| *own == column),
                    NewRows::Select(_, targets) => targets.contains(&column),
                };
                let has_value = |column: &usize| {
                    is_given(*column)
                        || table.columns[*column].default != Expr::Constant(Value::Null)
                };
                let upsert = conflict.iter().flat_map(|conflict| &conflict.update);
                let updates = upsert.map(|upsert| (Verb::Update, columns(&upsert.assignments)));
                let inserted = (0..table.columns.len()).filter(has_value).collect();
                [(Verb::Insert, inserted)].into_iter().chain(updates).collect()
            }
            Change::Update(_, values) => vec![(Verb::Update, columns(values))],
            Change::Delete(_) => vec![(Verb::Delete, Vec::new())],
        }
    }
}

impl Schema {
    /// Returns the consequences of a write, the direct ones first.
    pub(super) fn cascades(&self, write: &Write) -> Vec<Cascade> {
        use ReferentialAction::{NoAction, Restrict, SetDefault};
        let own = write.changes(&self.tables()[write.table]).into_iter();
        let mut pending: Vec<_> = own.map(|(verb, columns)| (write.table, verb, columns)).collect();
        let own_count = pending.len();
        let mut cascades = Vec::new();
        let mut next = 0;
        let mut checked = BTreeSet::new();
        let mut followed = BTreeSet::new();
        while let Some((table, verb, columns)) = pending.get(next).cloned() {
            let is_direct = next < own_count;
            next += 1;
            let touches = |key: &[usize]| key.iter().any(|column| columns.contains(column));
            let reading = |target: usize, columns: &[usize], own: &[usize]| Cascade {
                table: target,
                verb: None,
                columns: columns.to_vec(),
                source: (table, own.to_vec()),
                is_direct,
                assigned: Vec::new(),
                sets_default: false,
            };
            for &index in &self.tables()[table].foreign_keys {
                let key = &self.foreign_keys()[index];
                if touches(&key.columns) && checked.insert(index) {
                    cascades.push(reading(key.parent, &key.parent_columns, &key.columns));
                }
            }
            for &index in &self.tables()[table].referenced_by {
                let key = &self.foreign_keys()[index];
                let is_delete = verb == Verb::Delete;
                let applies = is_delete || verb == Verb::Update && touches(&key.parent_columns);
                // A key that is reached again, as in a tree, covers other rows.
                if !applies || !followed.insert((index, is_delete, is_direct)) {
                    continue;
                }
                let action = if is_delete { key.on_delete } else { key.on_update };
                let (verb, assigned) = match action {
                    NoAction | Restrict => (None, Vec::new()),
                    ReferentialAction::Cascade if is_delete => (Some(Verb::Delete), Vec::new()),
                    _ if is_delete => (Some(Verb::Update), key.cleared_columns.clone()),
                    _ => (Some(Verb::Update), key.columns.clone()),
                };
                pending.extend(verb.map(|verb| (key.table, verb, assigned.clone())));
                let found = reading(key.table, &key.columns, &key.parent_columns);
                cascades.push(Cascade {
                    verb,
                    assigned,
                    sets_default: action == SetDefault,
                    ..found
                });
            }
        }
        cascades
    }
}

impl Cascade {
    /// Refuses it if a part of the schema that is not modelled would affect it.
    pub(super) fn check(&self, schema: &Schema, range: &Range<usize>) -> Result<(), Problem> {
        let mut obstacles = schema.tables()[self.table].obstacles.iter();
        let found = obstacles.find(|obstacle| match obstacle.affected {
            Use::Any => true,
            Use::Read | Use::Insert => false,
            Use::Delete => self.verb == Some(Verb::Delete),
            Use::Default if !self.sets_default => false,
            used => self.assigned.iter().any(|column| obstacle.affects(used, *column)),
        });
        found.map_or(Ok(()), |obstacle| {
            let mut problem = obstacle.problem(range.clone());
            problem.message += "; a foreign key leads to that table";
            Err(problem)
        })
    }
}
