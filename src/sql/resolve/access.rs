//! Places each condition at a source, and chooses how the source finds its rows.
//!
//! ```text
//!   column = value, for all columns of a lookup    the index
//!   column IN (…), for a lookup of that column     the index, once for each value
//!   column = value                                 a hash table
//!   anything else                                  a scan
//! ```

use crate::sql::{
    plan::{Access, Source},
    prelude::*,
};

/// Splits a condition at its ANDs.
pub(super) fn conjuncts(condition: Expr, parts: &mut Vec<Expr>) {
    match condition {
        Expr::Call(Function::And, all) => all.into_iter().for_each(|one| conjuncts(one, parts)),
        other => parts.push(other),
    }
}

impl Resolver<'_, '_> {
    /// The position of the last of these sources that the expression reads.
    fn last_source(&self, value: &Expr, sources: &[Source]) -> Option<usize> {
        let mut places = Vec::new();
        value.places(&self.plan.selects, &mut places);
        sources.iter().rposition(|source| places.iter().any(|(slot, _)| *slot == source.slot))
    }

    /// Tests each condition as early as possible, but a volatile one last.
    pub(super) fn place_conditions(&self, select: &mut Select, conditions: Vec<Expr>) {
        let is_volatile = |condition: &Expr| condition.is_volatile(&self.plan.selects);
        let (volatile, stable): (Vec<_>, Vec<_>) = conditions.into_iter().partition(is_volatile);
        for condition in stable {
            match self.last_source(&condition, &select.sources) {
                Some(index) => select.sources[index].filters.push(condition),
                None => select.filters.push(condition),
            }
        }
        let last = select.sources.last_mut().map(|source| &mut source.filters);
        last.unwrap_or(&mut select.filters).extend(volatile);
        for index in 0..select.sources.len() {
            select.sources[index].access = self.access(&select.sources[index..]);
        }
    }

    /// Chooses for the first of these sources; the others are joined after it.
    fn access(&self, sources: &[Source]) -> Access {
        let source = &sources[0];
        let table = match source.origin {
            Origin::Series(_) => return Access::Scan,
            Origin::Table(table) => Some(&self.tables()[table]),
            Origin::Input(_) | Origin::Selects(_) | Origin::Written => None,
        };
        let lookups = table.map_or(&[][..], |table| &table.lookups);
        let is_fixed = |value: &Expr| {
            self.last_source(value, sources).is_none() && !value.is_volatile(&self.plan.selects)
        };
        let column = |value: &Expr| value.column_of(source.slot);
        let mut columns = Vec::new();
        let mut values = Vec::new();
        let mut list = None;
        for condition in source.left_join.as_ref().unwrap_or(&source.filters) {
            let Expr::Call(function, operands) = condition else { continue };
            let first = operands.first().and_then(column);
            let lookup = lookups.iter().position(|lookup| lookup == first.as_slice());
            match (*function, &operands[..], lookup) {
                (Function::EQUAL, [a, b], _) => {
                    for (own, value) in [(a, b), (b, a)] {
                        if let Some(own) = column(own).filter(|_| is_fixed(value)) {
                            columns.push(own);
                            values.push(value.clone());
                        }
                    }
                }
                (Function::In, [_, items @ ..], Some(lookup)) if items.iter().all(is_fixed) => {
                    list = Some(Access::IndexList(lookup, items.to_vec()));
                }
                (Function::InSelect(select), _, Some(lookup))
                    if is_fixed(&Expr::Call(*function, Vec::new())) =>
                {
                    list = Some(Access::IndexSelect(lookup, select));
                }
                _ => {}
            }
        }
        let value = |wanted| Some(values[columns.iter().position(|c| c == wanted)?].clone());
        let key = |lookup: usize| lookups[lookup].iter().map(value).collect::<Option<Vec<_>>>();
        let is_unique = |lookup| {
            let indexes = table.map_or(&[][..], |table| &table.unique);
            indexes.iter().any(|index| index.lookup == lookup && index.predicate.is_none())
        };
        // A join or a correlated subquery must not read the same rows again for each outer row.
        let is_joined = |key: &[Expr]| {
            let mut places = Vec::new();
            key.iter().for_each(|value| value.places(&self.plan.selects, &mut places));
            !places.is_empty()
        };
        let usable = (0..lookups.len()).rev().filter_map(|lookup| Some((lookup, key(lookup)?)));
        let rank = |(lookup, key): &(_, Vec<_>)| (is_unique(*lookup), is_joined(key), key.len());
        match (usable.max_by_key(rank), list) {
            (Some((lookup, key)), _) if is_unique(lookup) || is_joined(&key) => {
                Access::Index(lookup, key)
            }
            _ if is_joined(&values) => Access::Hash(columns, values),
            (_, Some(list)) => list,
            (Some((lookup, key)), _) => Access::Index(lookup, key),
            _ if columns.is_empty() => Access::Scan,
            _ => Access::Hash(columns, values),
        }
    }
}
