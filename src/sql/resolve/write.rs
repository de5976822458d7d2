//! Resolves INSERT, UPDATE and DELETE.
//!
//! ```text
//!   UPDATE t SET … WHERE p ──▶ SELECT FROM t WHERE p FOR UPDATE, then a change of each row
//! ```

use super::{folded, implication::implies};
use crate::sql::{
    Problem, Table,
    deviations::Rejected,
    plan::{Assignments, CHECKED_SLOT, Change, NewRows, OnConflict, Upsert, Write},
    prelude::*,
    tokens::range_of,
};
use sqlparser::ast::{self, Expr as Tree};

/// A write, and the columns that it returns.
pub(super) type Named = (Write, Vec<(Symbol, Type)>);

impl<'a> Resolver<'a, '_> {
    pub(super) fn write(&mut self, tree: &ast::Statement) -> Resolved<Named> {
        match tree {
            ast::Statement::Insert(insert) => self.insert(insert),
            ast::Statement::Update(update) => self.update(update),
            ast::Statement::Delete(delete) => self.delete(delete),
            _ => Err(self.refuse_statement("write SELECT, INSERT, UPDATE or DELETE")),
        }
    }

    fn insert(&mut self, insert: &ast::Insert) -> Resolved<Named> {
        self.refuse_insert_clauses(insert)?;
        let ast::TableObject::TableName(name) = &insert.table else {
            return Err(self.refuse("INSERT into something other than a table", "name a table"));
        };
        let (index, table) = self.table(name)?;
        let mut columns = Vec::new();
        for name in &insert.columns {
            columns.push(self.target_column(table, name, &columns)?);
        }
        let rows = match &insert.source {
            Some(query) => self.new_rows(table, columns, query)?,
            None => NewRows::Values(vec![Vec::new()]),
        };
        let alias = insert.table_alias.as_ref().map(|alias| folded(&alias.alias));
        let label = alias.unwrap_or(folded(self.qualified_name(name)?.1));
        let slot = self.new_slot();
        // An upsert may name a key that is not modelled, so the obstacles come first.
        let mut change = Change::Insert(rows, None);
        self.check_obstacles(table, &change)?;
        let on_conflict = match &insert.on {
            None => None,
            Some(ast::OnInsert::OnConflict(on)) => Some(self.on_conflict(table, &label, slot, on)?),
            Some(_) => return Err(self.refuse("ON DUPLICATE KEY", "write ON CONFLICT")),
        };
        self.bind_table(table, label, slot);
        if let Change::Insert(_, own) = &mut change {
            *own = on_conflict;
        }
        self.check_identities(table, &change, insert.overriding.is_some())?;
        self.finish(index, slot, change, insert.returning.as_deref())
    }

    fn refuse_insert_clauses(&self, insert: &ast::Insert) -> Resolved<()> {
        let is_multiple = insert.multi_table_insert_type.is_some()
            || !insert.multi_table_into_clauses.is_empty()
            || !insert.multi_table_when_clauses.is_empty()
            || insert.multi_table_else_clause.is_some();
        self.refuse_any(&[
            (!insert.optimizer_hints.is_empty(), "an optimizer hint"),
            (insert.or.is_some(), "INSERT OR"),
            (insert.ignore, "IGNORE"),
            (insert.by_name, "BY NAME"),
            (insert.overwrite, "OVERWRITE"),
            (!insert.assignments.is_empty(), "SET in INSERT"),
            (insert.partitioned.is_some() || !insert.after_columns.is_empty(), "PARTITION"),
            (insert.overriding == Some(ast::InsertOverriding::User), "OVERRIDING USER VALUE"),
            (insert.has_table_keyword, "TABLE in INSERT"),
            (insert.output.is_some(), "OUTPUT"),
            (insert.replace_into, "REPLACE"),
            (insert.priority.is_some(), "INSERT with a priority"),
            (insert.insert_alias.is_some(), "AS after VALUES"),
            (insert.settings.is_some(), "SETTINGS"),
            (insert.format_clause.is_some(), "FORMAT"),
            (is_multiple, "INSERT into several tables"),
        ])?;
        if insert.into { Ok(()) } else { Err(self.refuse("INSERT without INTO", "add INTO")) }
    }

    fn target_column(
        &self,
        table: &Table,
        name: &ast::ObjectName,
        taken: &[usize],
    ) -> Resolved<usize> {
        let name = self.simple_name(name)?;
        let column = table.column(name)?;
        self.check_reserved(name);
        if taken.contains(&column) {
            let message = format!("the column `{name}` is given twice");
            return Err(Problem::new(range_of(name.span), message, "remove one"));
        }
        Ok(column)
    }

    fn new_rows(
        &mut self,
        table: &Table,
        named: Vec<usize>,
        query: &ast::Query,
    ) -> Resolved<NewRows> {
        let columns = |count: usize, range| {
            let expected = if named.is_empty() { table.columns.len() } else { named.len() };
            if count > expected || count < named.len() {
                let message = format!("INSERT has {count} values for {expected} columns");
                return Err(Problem::new(range, message, "give one value for each column"));
            }
            Ok(if named.is_empty() { (0..count).collect() } else { named.clone() })
        };
        let ast::SetExpr::Values(values) = &*query.body else {
            let (index, outputs) = self.query(query)?;
            let columns = columns(outputs.len(), self.start.clone())?;
            for (output, column) in outputs.into_iter().zip(&columns) {
                output.typed.assigned_to(table.columns[*column].declared)?;
            }
            return Ok(NewRows::Select(index, columns));
        };
        self.refuse_query_clauses(query)?;
        self.refuse_any(&[
            (query.with.is_some(), "WITH before VALUES"),
            (query.order_by.is_some(), "ORDER BY after VALUES"),
            (query.limit_clause.is_some(), "LIMIT after VALUES"),
            (!query.locks.is_empty(), "FOR after VALUES"),
            (values.explicit_row, "ROW"),
            (values.value_keyword, "VALUE"),
        ])?;
        let mut rows = Vec::new();
        for row in &values.rows {
            let range = range_of(row.opening_token.0.span);
            if row.content.len() != values.rows[0].content.len() {
                let message = "this row differs in length from the first";
                return Err(Problem::new(range, message, "give one value for each column"));
            }
            let pairs = columns(row.content.len(), range)?.into_iter().zip(&row.content);
            let assignments = pairs.map(|(column, tree)| self.assignment(table, column, tree));
            rows.push(assignments.collect::<Resolved<_>>()?);
        }
        Ok(NewRows::Values(rows))
    }

    fn assignment(&mut self, table: &Table, index: usize, tree: &Tree) -> Resolved<(usize, Expr)> {
        let column = &table.columns[index];
        let value = match tree {
            Tree::Identifier(word) if word.quote_style.is_none() && folded(word) == "default" => {
                column.default.clone()
            }
            _ => self.expression(tree)?.assigned_to(column.declared)?,
        };
        Ok((index, value))
    }

    fn assignments(&mut self, table: &Table, list: &[ast::Assignment]) -> Resolved<Assignments> {
        let mut taken = Vec::new();
        let mut assignments = Vec::new();
        for ast::Assignment { target, value } in list {
            let ast::AssignmentTarget::ColumnName(name) = target else {
                return Err(self.refuse("SET with a list of columns", "set each column by itself"));
            };
            let column = self.target_column(table, name, &taken)?;
            taken.push(column);
            assignments.push(self.assignment(table, column, value)?);
        }
        Ok(assignments)
    }

    fn on_conflict(
        &mut self,
        table: &Table,
        label: &str,
        slot: usize,
        on: &ast::OnConflict,
    ) -> Resolved<OnConflict> {
        let arbiters = self.arbiters(table, label, on.conflict_target.as_ref())?;
        let ast::OnConflictAction::DoUpdate(update) = &on.action else {
            return Ok(OnConflict { arbiters, update: None });
        };
        if on.conflict_target.is_none() {
            return Err(self.refuse("DO UPDATE without a key", "write ON CONFLICT (column)"));
        }
        let excluded_slot = self.new_slot();
        self.bind_table(table, label.to_owned(), slot);
        self.bind_table(table, "excluded".to_owned(), excluded_slot);
        let assignments = self.assignments(table, &update.assignments)?;
        let condition = update.selection.as_ref().map(|tree| self.condition(tree)).transpose()?;
        self.scope().bindings.clear();
        let condition = condition.map(|condition| condition.value);
        Ok(OnConflict { arbiters, update: Some(Upsert { excluded_slot, assignments, condition }) })
    }

    fn arbiters(
        &mut self,
        table: &Table,
        label: &str,
        target: Option<&ast::ConflictTarget>,
    ) -> Resolved<Vec<usize>> {
        let mut arbiters: Vec<usize> = (0..table.unique.len()).collect();
        match target {
            None => return Ok(arbiters),
            Some(ast::ConflictTarget::OnConstraint(name)) => {
                let name = self.simple_name(name)?;
                arbiters.retain(|index| table.unique[*index].name == folded(name));
                if arbiters.iter().any(|index| !table.unique[*index].is_constraint) {
                    let message = format!(
                        "PostgreSQL rejects `{name}` here, because it is an index and no constraint"
                    );
                    let problem = Problem::new(
                        range_of(name.span),
                        message,
                        "list its columns, and repeat its WHERE",
                    );
                    self.deviate(problem, Rejected::Always, "42704");
                }
            }
            Some(ast::ConflictTarget::Columns { columns, predicate }) => {
                columns.iter().for_each(|name| self.check_reserved(name));
                let columns = columns.iter().map(|name| table.column(name));
                let columns = columns.collect::<Resolved<Vec<usize>>>()?;
                self.bind_table(table, label.to_owned(), CHECKED_SLOT);
                let predicate = predicate.as_ref().map(|tree| self.condition(tree)).transpose()?;
                self.scope().bindings.clear();
                let predicate = predicate.map(|predicate| predicate.value);
                let selects = |own: &Expr| {
                    predicate.as_ref().is_some_and(|given| {
                        given == own
                            || self.version.has(Correction::ImpliedIndexPredicate)
                                && implies(given, own, table)
                    })
                };
                arbiters.retain(|index| {
                    let index = &table.unique[*index];
                    let key = &table.lookups[index.lookup];
                    key.iter().all(|column| columns.contains(column))
                        && columns.iter().all(|column| key.contains(column))
                        && index.predicate.as_ref().is_none_or(selects)
                });
            }
        }
        if arbiters.is_empty() {
            let range =
                self.tokens.find(self.start.start, "CONFLICT").unwrap_or(self.start.clone());
            let message = format!("no unique key of `{}` matches ON CONFLICT", table.name);
            let help = "list the columns of a unique key, and repeat the WHERE of a partial index";
            return Err(Problem::new(range, message, help));
        }
        Ok(arbiters)
    }

    fn update(&mut self, update: &ast::Update) -> Resolved<Named> {
        let others = match &update.from {
            None => &[][..],
            Some(ast::UpdateTableFromKind::AfterSet(others)) => others,
            Some(_) => return Err(self.refuse("FROM before SET", "move it after the assignments")),
        };
        self.refuse_any(&[
            (!update.optimizer_hints.is_empty(), "an optimizer hint"),
            (update.on_cluster.is_some(), "ON CLUSTER"),
            (update.output.is_some(), "OUTPUT"),
            (update.or.is_some(), "UPDATE OR"),
            (!update.order_by.is_empty(), "ORDER BY in UPDATE"),
            (update.limit.is_some(), "LIMIT in UPDATE"),
            (update.settings.is_some(), "SETTINGS"),
        ])?;
        let from = std::slice::from_ref(&update.table);
        let (index, table, select) = self.targets(from, others, update.selection.as_ref())?;
        let slot = self.scope().bindings[0].slot;
        let change = Change::Update(select, self.assignments(table, &update.assignments)?);
        self.check_identities(table, &change, false)?;
        self.finish(index, slot, change, update.returning.as_deref())
    }

    fn delete(&mut self, delete: &ast::Delete) -> Resolved<Named> {
        let ast::FromTable::WithFromKeyword(from) = &delete.from else {
            return Err(self.refuse("DELETE without FROM", "add FROM"));
        };
        self.refuse_any(&[
            (!delete.optimizer_hints.is_empty(), "an optimizer hint"),
            (!delete.tables.is_empty(), "DELETE with a table before FROM"),
            (delete.on_cluster.is_some(), "ON CLUSTER"),
            (delete.output.is_some(), "OUTPUT"),
            (!delete.order_by.is_empty(), "ORDER BY in DELETE"),
            (delete.limit.is_some(), "LIMIT in DELETE"),
            (delete.settings.is_some(), "SETTINGS"),
        ])?;
        let others = delete.using.as_deref().unwrap_or_default();
        let (index, _, select) = self.targets(from, others, delete.selection.as_ref())?;
        let slot = self.scope().bindings[0].slot;
        self.finish(index, slot, Change::Delete(select), delete.returning.as_deref())
    }

    /// Returns the table to change, and the select that locks its rows. The table is joined last, so
    /// that an index can find its rows, but its binding is the first.
    fn targets(
        &mut self,
        from: &[ast::TableWithJoins],
        others: &[ast::TableWithJoins],
        condition: Option<&Tree>,
    ) -> Resolved<(usize, &'a Table, Box<Select>)> {
        let mut select = Select { locking: Some(Locking::WRITE), ..Select::default() };
        let mut conditions = Vec::new();
        select.sources = self.sources(others, &mut conditions)?;
        let count = select.sources.len();
        // A query of `WITH` does not hide the table to change.
        let named = std::mem::take(&mut self.named);
        let target = self.sources(from, &mut conditions);
        self.named = named;
        select.sources.extend(target?);
        self.scope().bindings.rotate_left(count);
        self.filter(&mut select, conditions, condition)?;
        if let [only] = &select.sources[count..]
            && let Origin::Table(index) = only.origin
        {
            select.locked_slot = (count > 0).then_some(only.slot);
            return Ok((index, &self.tables()[index], Box::new(select)));
        }
        let message = "a statement can change only one table";
        Err(Problem::new(self.start.clone(), message, "read the others in a subquery"))
    }

    fn finish(
        &mut self,
        table: usize,
        slot: usize,
        change: Change,
        returning: Option<&[ast::SelectItem]>,
    ) -> Resolved<Named> {
        self.check_obstacles(&self.tables()[table], &change)?;
        let outputs = self.outputs(returning.unwrap_or_default())?;
        let (columns, returning) = outputs.into_iter().map(|o| (o.column(), o.typed.value)).unzip();
        Ok((Write { table, slot, change, returning }, columns))
    }
}
