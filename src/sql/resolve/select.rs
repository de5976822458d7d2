//! Resolves a SELECT: its outputs, grouping, order, limit and locks.
//!
//! ```text
//!   FROM, WHERE ──▶ select list ──▶ HAVING ──▶ ORDER BY ──▶ GROUP BY ──▶ LIMIT, FOR UPDATE
//!                   └──────── aggregates are allowed ───┘
//! ```

use super::{Scope, Typed, access::conjuncts, folded, unknown, written_type};
use crate::sql::{
    Problem, Value,
    plan::{Grouping, LockMode, Place, SortKey, Source, WhenLocked},
    prelude::*,
    tokens::{marks_weaker_lock, range_of},
};
use sqlparser::ast::{self, Expr as Tree, SelectItem};

/// The most columns of a table or a result.
pub(in crate::sql) const COLUMNS_MAX: usize = 200;

pub(in crate::sql) struct Output {
    pub(in crate::sql) name: Symbol,
    pub(super) typed: Typed,
}

impl Output {
    /// Its name and type as the column of a source.
    pub(super) fn column(&self) -> (Symbol, Type) {
        (self.name, if self.typed.kind == Type::Unknown { Type::Text } else { self.typed.kind })
    }
}

impl Resolver<'_, '_> {
    pub(super) fn subquery(&mut self, query: &ast::Query) -> Resolved<(usize, Vec<Output>)> {
        if matches!(self.catalog, Catalog::Fields) {
            return Err(self.refuse("SELECT in an expression", "run the query with `Sql` first"));
        }
        if let Some(part) = self.schema_part.filter(|part| *part != "INSERT") {
            return Err(self.refuse(&format!("SELECT in {part}"), "use only the row's own columns"));
        }
        self.query(query)
    }

    /// Returns the index of the select in the plan.
    pub(in crate::sql) fn query(&mut self, query: &ast::Query) -> Resolved<(usize, Vec<Output>)> {
        self.refuse_query_clauses(query)?;
        let count = self.named.len();
        self.define(query, false)?;
        let select = self.body(&query.body, Some(query));
        self.named.truncate(count);
        select
    }

    /// `query` has the clauses that follow the body. A side of a `UNION` has none.
    pub(super) fn body(
        &mut self,
        body: &ast::SetExpr,
        query: Option<&ast::Query>,
    ) -> Resolved<(usize, Vec<Output>)> {
        let is_bare = |query: &ast::Query| {
            query.order_by.is_none() && query.limit_clause.is_none() && query.locks.is_empty()
        };
        let what = match body {
            ast::SetExpr::Select(body) => return self.select(body, query),
            ast::SetExpr::Query(inner) if query.is_none_or(is_bare) => return self.query(inner),
            ast::SetExpr::SetOperation {
                left,
                op: ast::SetOperator::Union,
                set_quantifier,
                right,
            } => {
                return self.union([left, right], *set_quantifier, query);
            }
            ast::SetExpr::Values(_) => "VALUES outside INSERT",
            _ => "SELECT in this form",
        };
        Err(self.refuse(what, "write a plain SELECT, without parentheses around it"))
    }

    fn select(
        &mut self,
        body: &ast::Select,
        query: Option<&ast::Query>,
    ) -> Resolved<(usize, Vec<Output>)> {
        let start = std::mem::replace(&mut self.start, range_of(body.select_token.0.span));
        self.refuse_select_clauses(body)?;
        let first_slot = self.plan.last_slot + 1;
        let mut select = Select::default();
        self.scopes.push(Scope::default());
        let mut conditions = Vec::new();
        select.sources = self.sources(&body.from, &mut conditions)?;
        self.filter(&mut select, conditions, body.selection.as_ref())?;
        let rewritten = self.series_in_outputs(&mut select, body)?;
        let body = rewritten.as_ref().unwrap_or(body);
        let outputs =
            self.shape(&mut select, query.and_then(|query| query.order_by.as_ref()), body)?;
        let is_grouped = rewritten.is_some() && select.grouping.is_some();
        self.refuse_any(&[(is_grouped, "generate_series beside an aggregate")])?;
        select.locking = self.locking(&mut select, query.map_or(&[], |query| &query.locks))?;
        self.scopes.pop();
        select.limit = self.limit(query.and_then(|query| query.limit_clause.as_ref()))?;
        if select.reads_locking_query && select.limit.is_some() {
            return Err(
                self.refuse("LIMIT over a subquery that locks", "move it into the subquery")
            );
        }
        self.start = start;
        Ok((self.add_select(select, first_slot), outputs))
    }

    pub(super) fn refuse_query_clauses(&self, query: &ast::Query) -> Resolved<()> {
        self.refuse_any(&[
            (query.fetch.is_some(), "FETCH"),
            (query.for_clause.is_some(), "FOR in this form"),
            (query.settings.is_some(), "SETTINGS"),
            (query.format_clause.is_some(), "FORMAT"),
            (!query.pipe_operators.is_empty(), "|>"),
        ])
    }

    fn refuse_select_clauses(&self, body: &ast::Select) -> Resolved<()> {
        if let Some(ast::Distinct::On(_)) = body.distinct {
            return Err(self.refuse("DISTINCT ON", "use a subquery with ORDER BY and LIMIT 1"));
        }
        self.refuse_any(&[
            (!body.optimizer_hints.is_empty(), "an optimizer hint"),
            (body.select_modifiers.is_some(), "SELECT with modifiers"),
            (body.top.is_some(), "TOP"),
            (body.projection.is_empty(), "SELECT without columns"),
            (body.exclude.is_some(), "EXCLUDE"),
            (body.into.is_some(), "INTO"),
            (!body.lateral_views.is_empty(), "LATERAL"),
            (body.prewhere.is_some(), "PREWHERE"),
            (!body.connect_by.is_empty(), "CONNECT BY"),
            (!body.cluster_by.is_empty(), "CLUSTER BY"),
            (!body.distribute_by.is_empty(), "DISTRIBUTE BY"),
            (!body.sort_by.is_empty(), "SORT BY"),
            (!body.named_window.is_empty(), "WINDOW"),
            (body.qualify.is_some(), "QUALIFY"),
            (body.value_table_mode.is_some(), "SELECT AS"),
            (body.flavor != ast::SelectFlavor::Standard, "FROM before SELECT"),
        ])
    }

    /// Resolves WHERE in the current scope, and places it with the `conditions` of the joins.
    pub(super) fn filter(
        &mut self,
        select: &mut Select,
        mut conditions: Vec<Expr>,
        condition: Option<&Tree>,
    ) -> Resolved<()> {
        if let Some(condition) = condition {
            conjuncts(self.condition(condition)?.value, &mut conditions);
        }
        self.check_locking_queries(select, &conditions)?;
        self.place_conditions(select, conditions);
        Ok(())
    }

    /// Resolves the clauses that may hold aggregates, and GROUP BY.
    fn shape(
        &mut self,
        select: &mut Select,
        order: Option<&ast::OrderBy>,
        body: &ast::Select,
    ) -> Resolved<Vec<Output>> {
        let slot = self.new_slot();
        self.scope().aggregate_slot = Some(slot);
        let outputs = self.outputs(&body.projection)?;
        let having = body.having.as_ref().map(|having| self.condition(having)).transpose()?;
        let sorted = self.order(select, order, &outputs)?;
        self.scope().aggregate_slot = None;
        select.outputs = outputs.iter().map(|output| output.typed.value.clone()).collect();
        select.is_distinct = body.distinct == Some(ast::Distinct::Distinct);
        if select.is_distinct {
            outputs.iter().try_for_each(|output| output.typed.clone().comparable().map(drop))?;
            if let Some(key) = sorted.iter().find(|key| !select.outputs.contains(&key.value)) {
                return Err(key.problem("with DISTINCT, a sort key must be selected", "select it"));
            }
        }
        let keys = self.group_keys(&body.group_by, &outputs, slot)?;
        let aggregates = std::mem::take(&mut self.scope().aggregates);
        if keys.is_empty() && aggregates.is_empty() && having.is_none() {
            return Ok(outputs);
        }
        for typed in outputs.iter().map(|output| &output.typed).chain(&having).chain(&sorted) {
            if let Some(name) = self.ungrouped(&typed.value, &keys) {
                let message = format!("the column `{name}` is neither grouped nor aggregated");
                return Err(typed.problem(message, "add it to GROUP BY, or use min or max"));
            }
        }
        let having = having.map(|having| having.value);
        select.grouping = Some(Grouping { keys, aggregates, slot, having });
        Ok(outputs)
    }

    pub(super) fn outputs(&mut self, items: &[SelectItem]) -> Resolved<Vec<Output>> {
        use ast::SelectItemQualifiedWildcardKind::ObjectName;
        let mut outputs = Vec::new();
        for item in items {
            let (tree, name) = match item {
                SelectItem::UnnamedExpr(tree) => (tree, default_name(tree).0),
                SelectItem::ExprWithAlias { expr, alias } if alias.quote_style != Some('\'') => {
                    (expr, folded(alias))
                }
                SelectItem::Wildcard(options) => {
                    self.wildcard(None, options, &mut outputs)?;
                    continue;
                }
                SelectItem::QualifiedWildcard(ObjectName(table), options) => {
                    self.wildcard(Some(self.simple_name(table)?), options, &mut outputs)?;
                    continue;
                }
                _ => return Err(self.refuse("this kind of output", "write `value AS name`")),
            };
            outputs.push(Output { name: Symbol::new(&name), typed: self.expression(tree)? });
        }
        match outputs.get(COLUMNS_MAX) {
            Some(Output { typed, .. }) => {
                Err(typed
                    .problem(format!("there are more than {COLUMNS_MAX} columns"), "select fewer"))
            }
            None => Ok(outputs),
        }
    }

    fn wildcard(
        &mut self,
        table: Option<&ast::Ident>,
        options: &ast::WildcardAdditionalOptions,
        outputs: &mut Vec<Output>,
    ) -> Resolved<()> {
        let range = range_of(options.wildcard_token.0.span);
        let bindings = match table.map(|table| self.binding(table)).transpose()? {
            Some((level, index)) => &self.scopes[level].bindings[index..=index],
            None => &self.scope().bindings[..],
        };
        if bindings.is_empty() || *options != ast::WildcardAdditionalOptions::default() {
            return Err(Problem::unsupported(range, "`*` in this form", "name the columns"));
        }
        for binding in bindings {
            for (index, &(name, kind)) in binding.columns.iter().enumerate() {
                binding.check_read(index, &range)?;
                let value = Expr::Column((binding.slot, index));
                outputs.push(Output { name, typed: Typed { value, kind, range: range.clone() } });
            }
        }
        Ok(())
    }

    /// Resolves a key of ORDER BY or GROUP BY, which may be an output's position or name.
    fn key(&mut self, tree: &Tree, outputs: &[Output], prefers_output: bool) -> Resolved<Typed> {
        if let Tree::Identifier(name) = tree {
            let bindings = &self.scopes[self.scopes.len() - 1].bindings;
            let is_input = bindings.iter().any(|binding| self.column_of(binding, name).is_some());
            let mut named = outputs.iter().filter(|output| output.name.as_str() == folded(name));
            if let Some(first) = named.next().filter(|_| prefers_output || !is_input) {
                let typed = Typed { range: range_of(name.span), ..first.typed.clone() };
                if named.any(|other| other.typed.value != typed.value) {
                    return Err(typed.problem(format!("`{name}` is ambiguous"), "rename an output"));
                }
                return typed.comparable();
            }
        }
        let typed = self.expression(tree)?;
        let output = match (&typed.value, tree) {
            (Expr::Constant(Value::Int(position @ 1..)), Tree::Value(_) | Tree::Nested(_)) => {
                usize::try_from(*position - 1).ok().and_then(|index| outputs.get(index))
            }
            (Expr::Constant(_), Tree::Value(_) | Tree::UnaryOp { .. }) => None,
            _ => return typed.comparable(),
        };
        let help = "write a column, or an output's position from 1";
        let output =
            output.ok_or_else(|| typed.problem("there is no output at this position", help))?;
        Typed { range: typed.range, ..output.typed.clone() }.comparable()
    }

    pub(super) fn order(
        &mut self,
        select: &mut Select,
        order: Option<&ast::OrderBy>,
        outputs: &[Output],
    ) -> Resolved<Vec<Typed>> {
        let items = match order {
            None => return Ok(Vec::new()),
            Some(ast::OrderBy {
                kind: ast::OrderByKind::Expressions(items),
                interpolate: None,
            }) => items,
            Some(_) => return Err(self.refuse("ORDER BY in this form", "list the sort keys")),
        };
        let mut keys = Vec::new();
        for ast::OrderByExpr { expr, options, with_fill } in items {
            let has_operator = matches!(options.sort, Some(ast::OrderBySort::Using(_)));
            self.refuse_any(&[(has_operator, "USING"), (with_fill.is_some(), "WITH FILL")])?;
            let key = self.key(expr, outputs, true)?;
            let is_descending = matches!(options.sort, Some(ast::OrderBySort::Desc));
            let nulls_first = options.nulls_first.unwrap_or(is_descending);
            let value = key.clone().ranked().value;
            select.order.push(SortKey { value, is_descending, nulls_first });
            keys.push(key);
        }
        Ok(keys)
    }

    fn group_keys(
        &mut self,
        clause: &ast::GroupByExpr,
        outputs: &[Output],
        slot: usize,
    ) -> Resolved<Vec<Expr>> {
        let trees = match clause {
            ast::GroupByExpr::Expressions(trees, modifiers) if modifiers.is_empty() => trees,
            _ => return Err(self.refuse("GROUP BY in this form", "list the keys")),
        };
        let mut keys = Vec::new();
        for tree in trees {
            let key = self.key(tree, outputs, false)?;
            let mut places = Vec::new();
            key.value.places(&self.plan.selects, &mut places);
            if places.iter().any(|place| place.0 == slot) {
                return Err(key.problem("an aggregate is not allowed in GROUP BY", "remove it"));
            }
            keys.push(key.value);
        }
        Ok(keys)
    }

    /// Finds a column of this query that may differ within a group.
    fn ungrouped(&self, value: &Expr, keys: &[Expr]) -> Option<Symbol> {
        let column = |&(slot, column): &Place| {
            let binding =
                self.scopes.last()?.bindings.iter().find(|binding| binding.slot == slot)?;
            let is_key = |column: &usize| keys.contains(&Expr::Column((slot, *column)));
            let key = &binding.primary_key;
            let is_determined = is_key(&column) || !key.is_empty() && key.iter().all(is_key);
            (!is_determined).then(|| match binding.open_input {
                Some(input) => self.inputs[input].1[column],
                None => binding.columns[column].0,
            })
        };
        match value {
            _ if keys.contains(value) => None,
            Expr::Column(place) => column(place),
            Expr::Call(function, arguments) => (function.subquery())
                .and_then(|index| self.plan.selects[index].outer.iter().find_map(column))
                .or_else(|| arguments.iter().find_map(|argument| self.ungrouped(argument, keys))),
            Expr::Constant(_) | Expr::Parameter(_) => None,
        }
    }

    pub(super) fn limit(&mut self, clause: Option<&ast::LimitClause>) -> Resolved<Option<Expr>> {
        let limit = match clause {
            None => return Ok(None),
            Some(ast::LimitClause::LimitOffset { limit, offset: None, limit_by })
                if limit_by.is_empty() =>
            {
                limit
            }
            Some(_) => return Err(self.refuse("LIMIT in this form", "write LIMIT and a count")),
        };
        let Some(limit) = limit else { return Ok(None) };
        self.scopes.push(Scope::default());
        let count = self.expression(limit)?.of_type(Type::Int8)?;
        self.scopes.pop();
        Ok(Some(count.wrap(Function::Cast(Declared::Plain(Type::Int8)), Type::Int8).value))
    }

    fn locking(
        &mut self,
        select: &mut Select,
        locks: &[ast::LockClause],
    ) -> Resolved<Option<Locking>> {
        let is_weak = locks.first().is_some_and(marks_weaker_lock);
        let locks = &locks[usize::from(is_weak)..];
        let Some(lock) = locks.first() else { return Ok(None) };
        let range = self.tokens.find(self.start.start, "FOR").unwrap_or(self.start.clone());
        let (mode, name) = match (lock.lock_type == ast::LockType::Update, is_weak) {
            (true, false) => (LockMode::Update, "FOR UPDATE"),
            (true, true) => (LockMode::NoKeyUpdate, "FOR NO KEY UPDATE"),
            (false, false) => (LockMode::Share, "FOR SHARE"),
            (false, true) => (LockMode::KeyShare, "FOR KEY SHARE"),
        };
        self.allow_lock(name, &range)?;
        if let Some(table) = &lock.of {
            let table = self.simple_name(table)?;
            let bindings = &self.scope().bindings;
            let found = bindings.iter().find(|binding| binding.name == folded(table));
            let names = bindings.iter().map(|binding| binding.name.as_str());
            select.locked_slot = Some(found.ok_or_else(|| unknown("table", table, names))?.slot);
        }
        let is_locked =
            |source: &&Source| select.locked_slot.is_none_or(|slot| slot == source.slot);
        let locked = || select.sources.iter().filter(is_locked);
        let is_nullable = locked().any(|source| source.left_join.is_some());
        let is_derived =
            locked().any(|source| matches!(source.origin, Origin::Selects(_) | Origin::Written));
        let obstacles = [
            (locks.len() > 1, "twice"),
            (is_derived, "of a subquery"),
            (select.is_distinct, "with DISTINCT"),
            (select.grouping.is_some(), "with GROUP BY or an aggregate"),
            (is_nullable, "with LEFT JOIN"),
        ];
        if let Some((_, obstacle)) = obstacles.iter().find(|(is_present, _)| *is_present) {
            let help = "lock the rows with a plain SELECT of their table";
            return Err(Problem::unsupported(range, &format!("{name} {obstacle}"), help));
        }
        let when_locked = match lock.nonblock {
            None => WhenLocked::Wait,
            Some(ast::NonBlock::SkipLocked) => WhenLocked::Skip,
            Some(ast::NonBlock::Nowait) => WhenLocked::Fail,
        };
        Ok(Some(Locking { when_locked, ..Locking::waiting(mode) }))
    }

    /// Sets `outer` and `is_cached`, and returns its index. Its own slots begin at `first_slot`.
    pub(super) fn add_select(&mut self, mut select: Select, first_slot: usize) -> usize {
        let inner = select.sources.iter().flat_map(Source::selects);
        let inner: Vec<_> =
            inner.map(|own| Expr::Call(Function::Exists(*own), Vec::new())).collect();
        let mut all: Vec<&Expr> = select.filters.iter().chain(&select.outputs).collect();
        all.extend(select.order.iter().map(|key| &key.value).chain(&select.limit).chain(&inner));
        for source in &select.sources {
            all.extend(source.conditions());
            if let Origin::Series(arguments) = &source.origin {
                all.extend(arguments);
            }
        }
        if let Some(Grouping { keys, aggregates, having, .. }) = &select.grouping {
            all.extend(keys.iter().chain(having).chain(aggregates.iter().map(|a| &a.argument)));
        }
        let mut places = Vec::new();
        all.iter().for_each(|value| value.places(&self.plan.selects, &mut places));
        let is_volatile = all.iter().any(|value| value.is_volatile(&self.plan.selects));
        for place in places {
            if place.0 < first_slot && !select.outer.contains(&place) {
                select.outer.push(place);
            }
        }
        select.is_cached = select.outer.is_empty() || !is_volatile && select.locking.is_none();
        self.plan.selects.push(select);
        self.plan.selects.len() - 1
    }
}

/// The name of an output without an alias, and whether it outranks that of a cast around it.
fn default_name(tree: &Tree) -> (String, bool) {
    let weak = |name: &str| (name.to_owned(), false);
    let strong = |name: Option<&ast::Ident>| (name.map(folded).unwrap_or_default(), true);
    match tree {
        Tree::Identifier(name) => strong(Some(name)),
        Tree::CompoundIdentifier(parts) => strong(parts.last()),
        Tree::Function(call) => strong(call.name.0.last().and_then(|part| part.as_ident())),
        Tree::Nested(inner) => default_name(inner),
        Tree::Exists { negated: false, .. } => ("exists".to_owned(), true),
        Tree::Cast { expr, data_type, .. } => match default_name(expr) {
            (name, true) => (name, true),
            _ => weak(&type_name(data_type)),
        },
        Tree::TypedString(literal) => weak(&type_name(&literal.data_type)),
        Tree::Interval(_) => weak("interval"),
        Tree::Case { else_result, .. } => {
            else_result.as_deref().map(default_name).filter(|name| name.1).unwrap_or(weak("case"))
        }
        Tree::Subquery(query) => match query.body.as_select().and_then(|s| s.projection.first()) {
            Some(SelectItem::UnnamedExpr(inner)) => (default_name(inner).0, true),
            Some(SelectItem::ExprWithAlias { alias, .. }) => strong(Some(alias)),
            _ => weak("?column?"),
        },
        _ => weak("?column?"),
    }
}

/// The name of a type in PostgreSQL's catalog.
fn type_name(data_type: &ast::DataType) -> String {
    let written = written_type(data_type);
    let name = match written.split(['(', ' ']).next().unwrap_or_default() {
        "smallint" => "int2",
        "int" | "integer" => "int4",
        "bigint" => "int8",
        "decimal" | "dec" => "numeric",
        "boolean" => "bool",
        "character" => "varchar",
        "timestamp" if written.contains("with ") => "timestamptz",
        other => other,
    };
    name.to_owned()
}
