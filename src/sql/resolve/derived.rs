//! Resolves the queries that are sources of other queries.
//!
//! ```text
//!   a UNION b ORDER BY x ──▶ SELECT DISTINCT * FROM (the rows of a, then those of b) ORDER BY x
//!   WITH w AS (UPDATE …) SELECT … FROM w ──▶ the write, then a select over the rows that it returns
//! ```
//!
//! Such a source is computed in full when it is first read. PostgreSQL may compute less of it, and
//! so take fewer locks; `LIMIT`, `EXISTS` and narrowing conditions over a locking query are
//! refused, and `hazards` warns of joins and `IN`. A statement has at most one write.

use super::{
    Binding, Scope, Typed, expression::unify_results, folded, select::Output, write::Named,
};
use crate::sql::{
    Problem,
    plan::{Access, Source, Write},
    prelude::*,
    tokens::range_of,
};
use sqlparser::ast::{
    self,
    SelectItem::{ExprWithAlias, UnnamedExpr},
    SetExpr, SetQuantifier,
};

/// Which rows a source locks by itself.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Locks {
    #[default]
    None,
    Own,
    /// PostgreSQL moves the conditions of the outer query into it.
    Narrowable,
}

/// A query in `FROM` or `WITH`.
#[derive(Clone)]
pub(super) struct Derived {
    /// `None` for a write.
    select: Option<usize>,
    columns: Vec<(Symbol, Type)>,
    locks: Locks,
}

impl Derived {
    fn rename(&mut self, alias: &ast::TableAlias) -> Resolved<()> {
        for (index, ast::TableAliasColumnDef { name, data_type }) in
            alias.columns.iter().enumerate()
        {
            let Some(column) = self.columns.get_mut(index).filter(|_| data_type.is_none()) else {
                let message = format!("`{}` has no column for the name `{name}`", alias.name);
                return Err(Problem::new(
                    range_of(name.span),
                    message,
                    "list one name for each column",
                ));
            };
            column.0 = Symbol::new(&folded(name));
        }
        Ok(())
    }
}

fn written(query: &ast::Query) -> Option<&ast::Statement> {
    match &*query.body {
        SetExpr::Insert(tree) | SetExpr::Update(tree) | SetExpr::Delete(tree) => Some(tree),
        _ => None,
    }
}

impl Resolver<'_, '_> {
    /// Resolves a statement that starts with `SELECT` or `WITH`.
    pub(super) fn top_query(&mut self, query: &ast::Query) -> Resolved<(Command, Vec<Symbol>)> {
        if let Some(tree) = written(query) {
            let (write, columns) = self.write_with(query, tree)?;
            return Ok((Command::Write(write), columns.iter().map(|column| column.0).collect()));
        }
        self.refuse_query_clauses(query)?;
        let write = self.define(query, true)?;
        let (index, outputs) = self.body(&query.body, Some(query))?;
        let names = outputs.iter().map(|output| output.name).collect();
        let Some(write) = write else { return Ok((Command::Select(index), names)) };
        if self.takes_locks {
            return Err(self.refuse("WITH with a write before a lock", "write separate statements"));
        }
        self.plan.result = Some(index);
        Ok((Command::Write(write), names))
    }

    /// Resolves a write with its own `WITH`. `tree` is the body of `query`.
    fn write_with(&mut self, query: &ast::Query, tree: &ast::Statement) -> Resolved<Named> {
        self.refuse_query_clauses(query)?;
        self.refuse_any(&[
            (query.order_by.is_some(), "ORDER BY after a write"),
            (query.limit_clause.is_some(), "LIMIT after a write"),
            (!query.locks.is_empty(), "FOR after a write"),
        ])?;
        let count = self.named.len();
        self.define(query, false)?;
        let write = self.write(tree);
        self.scope().bindings.clear();
        self.named.truncate(count);
        write
    }

    /// Adds the queries of a `WITH` to `named`, and returns the one that writes. After a write,
    /// `takes_locks` covers only what follows it.
    pub(super) fn define(
        &mut self,
        query: &ast::Query,
        may_write: bool,
    ) -> Resolved<Option<Write>> {
        let Some(with) = &query.with else { return Ok(None) };
        self.refuse_any(&[(with.recursive, "RECURSIVE")])?;
        let first = self.named.len();
        let mut write = None;
        for ast::Cte { alias, query, from, .. } in &with.cte_tables {
            let name = folded(&alias.name);
            let range = range_of(alias.name.span);
            self.refuse_any(&[(from.is_some(), "FROM after a query of WITH")])?;
            self.count_source(range.clone())?;
            if self.named[first..].iter().any(|(known, _)| *known == name) {
                return Err(Problem::new(
                    range,
                    format!("`{name}` is defined twice"),
                    "rename one",
                ));
            }
            let mut derived = match written(query) {
                None => self.derive(query)?,
                Some(tree) if may_write && write.is_none() => {
                    let (own, columns) = self.write_with(query, tree)?;
                    (write, self.takes_locks) = (Some(own), false);
                    Derived { select: None, columns, locks: Locks::None }
                }
                Some(_) => {
                    let what = "a second write, or a write in a subquery or a rule,";
                    return Err(Problem::unsupported(range, what, "write separate statements"));
                }
            };
            if derived.select.is_some_and(|index| !self.plan.selects[index].is_cached) {
                let what = "a correlated WITH that locks or draws values";
                return Err(Problem::unsupported(range, what, "move the query into FROM"));
            }
            derived.rename(alias)?;
            self.named.push((name, derived));
        }
        Ok(write)
    }

    fn derive(&mut self, query: &ast::Query) -> Resolved<Derived> {
        let took_locks = std::mem::take(&mut self.takes_locks);
        let (index, outputs) = self.query(query)?;
        let locks = if self.takes_locks { Locks::Own } else { Locks::None };
        self.takes_locks |= took_locks;
        Ok(Derived {
            select: Some(index),
            columns: outputs.iter().map(Output::column).collect(),
            locks,
        })
    }

    pub(super) fn subquery_source(
        &mut self,
        query: &ast::Query,
        alias: Option<&ast::TableAlias>,
    ) -> Resolved<Source> {
        let Some(alias) = alias else {
            return Err(self.refuse("FROM with a subquery without an alias", "add `AS name`"));
        };
        // It does not see the other sources of its query.
        let hidden = std::mem::take(&mut self.scope().bindings);
        let mut derived = self.derive(query)?;
        self.scope().bindings = hidden;
        let select = &mut self.plan.selects[derived.select.expect("a subquery does not write")];
        select.is_in_from = true;
        if derived.locks == Locks::Own && select.limit.is_none() {
            derived.locks = Locks::Narrowable;
        }
        self.bind_derived(derived, &alias.name, Some(alias))
    }

    /// In a select without `FROM`, turns an output that calls `generate_series` into its source.
    /// Returns the select that reads that source instead.
    pub(super) fn series_in_outputs(
        &mut self,
        select: &mut Select,
        body: &ast::Select,
    ) -> Resolved<Option<ast::Select>> {
        if !body.from.is_empty() {
            return Ok(None);
        }
        let mut body = body.clone();
        let found = body.projection.iter_mut().find_map(|item| {
            let (UnnamedExpr(tree) | ExprWithAlias { expr: tree, .. }) = item else { return None };
            let ast::Expr::Function(call) = tree else { return None };
            let name = call.name.0.last()?.as_ident()?.clone();
            (folded(&name) == "generate_series" && call.filter.is_none()).then_some(())?;
            let call = call.clone();
            *tree = ast::Expr::Identifier(name.clone());
            Some((call, name))
        });
        let Some((call, name)) = found else { return Ok(None) };
        let (arguments, is_distinct) =
            self.call_arguments(&call, &name.value, &range_of(name.span))?;
        self.refuse_any(&[(is_distinct, "DISTINCT outside an aggregate")])?;
        let (arguments, kind) = self.series(&call.name, arguments)?;
        let name = self.new_label(&name)?;
        let slot = self.new_slot();
        let columns = vec![(Symbol::new(&name), kind)];
        self.scope().bindings.push(Binding { name, slot, columns, ..Binding::default() });
        let origin = Origin::Series(arguments);
        let access = Access::Scan;
        select.sources.push(Source { slot, origin, access, left_join: None, filters: Vec::new() });
        Ok(Some(body))
    }

    pub(super) fn bind_derived(
        &mut self,
        mut derived: Derived,
        label: &ast::Ident,
        alias: Option<&ast::TableAlias>,
    ) -> Resolved<Source> {
        if derived.columns.is_empty() {
            let message = format!("the write `{label}` returns no rows");
            return Err(Problem::new(range_of(label.span), message, "add RETURNING"));
        }
        alias.map_or(Ok(()), |alias| derived.rename(alias))?;
        let Derived { select, columns, locks } = derived;
        let name = self.new_label(label)?;
        let slot = self.new_slot();
        self.takes_locks |= locks != Locks::None;
        let binding =
            Binding { name, slot, columns, is_derived: true, locks, ..Binding::default() };
        self.scope().bindings.push(binding);
        let origin = select.map_or(Origin::Written, |index| Origin::Selects(vec![index]));
        Ok(Source { slot, origin, access: Access::Scan, left_join: None, filters: Vec::new() })
    }

    /// Refuses a condition that would make PostgreSQL lock fewer rows of a subquery in `FROM`: one
    /// on the subquery alone, or an equality with a value, which spreads through joins.
    pub(super) fn check_locking_queries(
        &self,
        select: &mut Select,
        conditions: &[Expr],
    ) -> Resolved<()> {
        for binding in self.scopes.last().iter().flat_map(|scope| &scope.bindings) {
            select.reads_locking_query |= binding.locks != Locks::None;
            let narrows = |condition: &Expr| {
                let mut places = Vec::new();
                condition.places(&self.plan.selects, &mut places);
                places.iter().all(|place| place.0 == binding.slot)
                    || places.len() == 1 && matches!(condition, Expr::Call(Function::EQUAL, _))
            };
            let joins = select.sources.iter().flat_map(|source| source.left_join.iter().flatten());
            if binding.locks == Locks::Narrowable && conditions.iter().chain(joins).any(narrows) {
                let what = "FROM with a subquery that locks, and a condition outside it,";
                return Err(self.refuse(what, "move the condition into the subquery"));
            }
        }
        Ok(())
    }

    /// `query` is the one whose `ORDER BY` and `LIMIT` apply, if there is one.
    pub(super) fn union(
        &mut self,
        sides: [&SetExpr; 2],
        quantifier: SetQuantifier,
        query: Option<&ast::Query>,
    ) -> Resolved<(usize, Vec<Output>)> {
        use SetQuantifier::{All, Distinct};
        let is_plain = matches!(quantifier, All | Distinct | SetQuantifier::None);
        self.refuse_any(&[(!is_plain, "UNION BY NAME")])?;
        self.count_source(self.start.clone())?;
        let first_slot = self.plan.last_slot + 1;
        let took_locks = std::mem::take(&mut self.takes_locks);
        let left = self.body(sides[0], None)?;
        let right = self.body(sides[1], None)?;
        let is_locking = self.takes_locks || query.is_some_and(|query| !query.locks.is_empty());
        self.refuse_any(&[(is_locking, "UNION with a lock")])?;
        self.takes_locks = took_locks;
        if left.1.len() != right.1.len() {
            let message = "the queries of this UNION differ in their number of columns";
            return Err(right.1[0].typed.problem(message, "select the same columns in both"));
        }
        let slot = self.new_slot();
        let is_distinct = quantifier != All;
        let mut outputs = Vec::new();
        for (column, (a, b)) in left.1.into_iter().zip(right.1).enumerate() {
            let range = a.typed.range.clone();
            let (values, kind) = unify_results(vec![a.typed, b.typed])?;
            for (index, typed) in [left.0, right.0].into_iter().zip(values) {
                self.plan.selects[index].outputs[column] = typed.value;
            }
            let typed = Typed { value: Expr::Column((slot, column)), kind, range };
            let typed = if is_distinct { typed.comparable()? } else { typed };
            outputs.push(Output { name: a.name, typed });
        }
        let origin = Origin::Selects(vec![left.0, right.0]);
        let source =
            Source { slot, origin, access: Access::Scan, left_join: None, filters: Vec::new() };
        let mut select = Select { sources: vec![source], is_distinct, ..Select::default() };
        select.outputs = outputs.iter().map(|output| output.typed.value.clone()).collect();
        if let Some(query) = query {
            let columns = outputs.iter().map(|output| (output.name, output.typed.kind)).collect();
            let bindings = vec![Binding { slot, columns, ..Binding::default() }];
            self.scopes.push(Scope { bindings, ..Scope::default() });
            let keys = self.order(&mut select, query.order_by.as_ref(), &outputs)?;
            self.scopes.pop();
            if let Some(key) = keys.iter().find(|key| !select.outputs.contains(&key.value)) {
                let message = "a UNION can be sorted only by its columns";
                return Err(Problem::new(key.range.clone(), message, "select the sort key"));
            }
            select.limit = self.limit(query.limit_clause.as_ref())?;
        }
        Ok((self.add_select(select, first_slot), outputs))
    }
}
