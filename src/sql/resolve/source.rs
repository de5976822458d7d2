//! Resolves a FROM clause: tables, a rule's relations, subqueries, `generate_series` and joins.
//!
//! ```text
//!   FROM a JOIN b ON p LEFT JOIN c ON q ──▶ sources a, b, c (left, q)    conditions: p
//! ```

use super::{Binding, access::conjuncts, folded, function::integer};
use crate::sql::{
    Problem,
    plan::{Access, Source},
    prelude::*,
    schema::objects::Use,
    tokens::range_of,
};
use sqlparser::ast::{self, JoinConstraint, JoinOperator, TableFactor};
use std::ops::Range;

/// The most sources of one statement, with those of its subqueries.
const SOURCES_MAX: usize = 32;

impl Resolver<'_, '_> {
    /// Adds the conditions of inner joins to `conditions`.
    pub(super) fn sources(
        &mut self,
        from: &[ast::TableWithJoins],
        conditions: &mut Vec<Expr>,
    ) -> Resolved<Vec<Source>> {
        use JoinOperator::{CrossJoin, Inner, Join, Left, LeftOuter};
        let mut sources = Vec::new();
        for item in from {
            let first = self.scope().bindings.len();
            sources.push(self.source(&item.relation)?);
            for join in &item.joins {
                self.refuse_any(&[(join.global, "GLOBAL")])?;
                let mut source = self.source(&join.relation)?;
                // ON does not see the tables before a comma.
                let hidden: Vec<Binding> = self.scope().bindings.drain(..first).collect();
                match &join.join_operator {
                    CrossJoin(JoinConstraint::None) => {}
                    Join(JoinConstraint::On(on)) | Inner(JoinConstraint::On(on)) => {
                        conjuncts(self.condition(on)?.value, conditions);
                    }
                    Left(JoinConstraint::On(on)) | LeftOuter(JoinConstraint::On(on)) => {
                        conjuncts(self.condition(on)?.value, source.left_join.insert(Vec::new()));
                    }
                    _ => {
                        let is_using = self.tokens.find(self.start.start, "USING").is_some();
                        let what = if is_using { "USING" } else { "JOIN in this form" };
                        return Err(self.refuse(what, "write JOIN or LEFT JOIN with ON"));
                    }
                }
                self.scope().bindings.splice(..0, hidden);
                sources.push(source);
            }
        }
        Ok(sources)
    }

    pub(super) fn count_source(&mut self, range: Range<usize>) -> Resolved<()> {
        self.source_count += 1;
        if self.source_count > SOURCES_MAX {
            let message = format!("the statement reads more than {SOURCES_MAX} tables");
            return Err(Problem::new(range, message, "split it into simpler parts"));
        }
        Ok(())
    }

    /// Counts a source, and returns its name in the query.
    pub(super) fn new_label(&mut self, label: &ast::Ident) -> Resolved<String> {
        let range = range_of(label.span);
        let label = folded(label);
        if self.scope().bindings.iter().any(|binding| binding.name == label) {
            let message = format!("`{label}` names two tables of this query");
            return Err(Problem::new(range, message, "give each its own alias"));
        }
        self.count_source(range).map(|()| label)
    }

    fn source(&mut self, factor: &TableFactor) -> Resolved<Source> {
        if let TableFactor::Derived { lateral: false, subquery, alias, sample: None } = factor {
            return self.subquery_source(subquery, alias.as_ref());
        }
        let (name, alias, arguments) = self.table_factor(factor)?;
        let parts: Vec<&ast::Ident> = name.0.iter().filter_map(|part| part.as_ident()).collect();
        let Some(&last) = parts.last().filter(|_| parts.len() == name.0.len()) else {
            return Err(self.refuse("FROM with a computed name", "name a table"));
        };
        let label = alias.map_or(last, |alias| &alias.name);
        let named = self.named.iter().rfind(|(name, _)| *name == folded(last));
        if let Some((_, derived)) = named.filter(|_| parts.len() == 1 && arguments.is_none()) {
            return self.bind_derived(derived.clone(), label, alias);
        }
        let range = range_of(label.span);
        let label = self.new_label(label)?;
        let column = match alias.map_or(&[][..], |alias| &alias.columns) {
            [] => label.clone(),
            [only] if arguments.is_some() && only.data_type.is_none() => folded(&only.name),
            _ => return Err(Problem::unsupported(range, "an alias with columns", "remove them")),
        };
        let slot = self.new_slot();
        let mut binding = Binding { name: label, slot, ..Binding::default() };
        let origin = if let Some(arguments) = arguments {
            let (arguments, kind) = self.series(name, arguments)?;
            binding.columns.push((Symbol::new(&column), kind));
            self.scope().bindings.push(binding);
            Origin::Series(arguments)
        } else if let Catalog::Relations(_) = self.catalog {
            self.relation(&parts, binding)?
        } else {
            let (index, table) = self.table(name)?;
            self.refuse_obstacle(table, &|obstacle| obstacle.affected == Use::Any)?;
            self.bind_table(table, binding.name, slot);
            Origin::Table(index)
        };
        Ok(Source { slot, origin, access: Access::Scan, left_join: None, filters: Vec::new() })
    }

    /// Returns the name, the alias and the arguments of a table or function.
    fn table_factor<'t>(&self, factor: &'t TableFactor) -> Resolved<Factor<'t>> {
        let TableFactor::Table {
            name,
            alias,
            args,
            with_hints,
            version,
            with_ordinality,
            partitions,
            json_path,
            sample,
            index_directives,
            inheritance,
        } = factor
        else {
            let what = match factor {
                TableFactor::NestedJoin { .. } => "FROM with a join in parentheses",
                _ => "FROM in this form",
            };
            return Err(self.refuse(what, "name tables or subqueries here"));
        };
        let has_options = !with_hints.is_empty()
            || version.is_some()
            || *with_ordinality
            || !partitions.is_empty()
            || json_path.is_some()
            || sample.is_some()
            || !index_directives.is_empty()
            || inheritance.is_some()
            || alias.as_ref().is_some_and(|alias| alias.at.is_some())
            || args.as_ref().is_some_and(|arguments| arguments.settings.is_some());
        self.refuse_any(&[(has_options, "FROM with options for a table")])?;
        Ok((name, alias.as_ref(), args.as_ref().map(|arguments| &arguments.args[..])))
    }

    pub(super) fn series(
        &mut self,
        name: &ast::ObjectName,
        arguments: &[ast::FunctionArg],
    ) -> Resolved<(Vec<Expr>, Type)> {
        let name = self.simple_name(name)?;
        let range = range_of(name.span);
        if folded(name) != "generate_series" || !(2..=3).contains(&arguments.len()) {
            let help = "the only function in FROM is generate_series(first, last [, step])";
            return Err(Problem::unsupported(range, &format!("this call of `{name}`"), help));
        }
        let arguments = self.arguments(arguments, &range)?;
        let kind = arguments.iter().fold(Type::Int4, |kind, argument| kind.max(argument.kind));
        let bound = |argument| Ok(integer(argument, Type::Int8)?.value);
        Ok((arguments.into_iter().map(bound).collect::<Resolved<_>>()?, kind))
    }

    fn relation(&mut self, parts: &[&ast::Ident], mut binding: Binding) -> Resolved<Origin> {
        let Catalog::Relations(find) = &mut self.catalog else {
            unreachable!("only a rule reads relations")
        };
        let name = parts.iter().map(|part| part.value.as_str()).collect::<Vec<_>>().join(".");
        let range = range_of(parts[0].span).start..range_of(parts[parts.len() - 1].span).end;
        let relation = find(&name, parts.len() > 1 || parts[0].quote_style.is_some())
            .map_err(|(message, help)| Problem::new(range.clone(), message, &help))?;
        let table = relation.table.as_ref();
        let kind = |name: Symbol| table.map_or(Type::Dynamic, |table| table.type_in_rules(name));
        binding.columns = relation.columns.iter().map(|name| (*name, kind(*name))).collect();
        // The events of a table have further columns.
        if let Some(table) = table.filter(|table| table.column_names() == relation.columns) {
            if let Some(obstacle) = table.obstacles.iter().find(|own| own.affected == Use::Any) {
                return Err(obstacle.problem(range));
            }
            (binding.obstacles, binding.has_schema) = (table.obstacles.clone(), true);
        }
        let known = self.inputs.iter().position(|(id, _)| *id == relation.id);
        let input = known.unwrap_or(self.inputs.len());
        self.inputs.extend(known.is_none().then_some((relation.id, relation.columns)));
        binding.open_input = relation.is_open.then_some(input);
        self.scope().bindings.push(binding);
        Ok(Origin::Input(input))
    }
}

type Factor<'t> =
    (&'t ast::ObjectName, Option<&'t ast::TableAlias>, Option<&'t [ast::FunctionArg]>);
