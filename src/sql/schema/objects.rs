//! What a schema defines besides its tables, and which statements that prevents.
//!
//! ```text
//!   CREATE VIEW v …                           ──▶ an object: a statement that names `v` is refused
//!   CREATE TRIGGER … AFTER UPDATE OF a ON t   ──▶ an Obstacle of `t`: so is one that assigns `a`
//! ```

use crate::sql::{Problem, ProblemKind, Table, prelude::*};
use std::{collections::BTreeMap, ops::Range};

/// Stands for a default that cannot be evaluated. It is NULL, and no SQL text resolves to it.
pub(in crate::sql) const UNKNOWN_DEFAULT: Expr = Expr::Call(Function::Coalesce, Vec::new());

#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::sql) enum Kind {
    /// Its position in the schema.
    Table(usize),
    Namespace,
    Function,
    Type(Type),
    Domain,
    /// Its index in the store, or `None` if it does not count in steps of one.
    Sequence(Option<usize>),
    /// A view or a table that is not modelled, with its description.
    Relation(&'static str),
}

/// The kinds of a schema's objects by their [`path`], the oldest first.
#[derive(Debug, Default)]
pub(in crate::sql) struct Objects(BTreeMap<String, Vec<Kind>>);

pub(in crate::sql) static NO_OBJECTS: Objects = Objects(BTreeMap::new());

impl Objects {
    pub(super) fn add(&mut self, path: String, kind: Kind) {
        let kinds = self.0.entry(path).or_default();
        kinds.retain(|known| std::mem::discriminant(known) != std::mem::discriminant(&kind));
        kinds.push(kind);
    }

    pub(in crate::sql) fn kinds(&self, path: &str) -> &[Kind] {
        self.0.get(path).map_or(&[], Vec::as_slice)
    }

    pub(in crate::sql) fn table(&self, path: &str) -> Option<usize> {
        let index = |kind: &Kind| if let Kind::Table(index) = kind { Some(*index) } else { None };
        self.kinds(path).iter().find_map(index)
    }

    /// Describes a relation that is only remembered.
    pub(super) fn relation(&self, path: &str) -> Option<&'static str> {
        let what = |kind: &Kind| if let Kind::Relation(what) = kind { Some(*what) } else { None };
        self.kinds(path).iter().find_map(what)
    }

    /// Returns the problem of a statement that names such a relation.
    pub(in crate::sql) fn refusal(&self, path: &str, range: Range<usize>) -> Option<Problem> {
        let what = format!("the {} `{path}`", self.relation(path)?);
        Some(Problem::unsupported(range, &what, "use a plain table"))
    }
}

/// Joins the folded parts of a name. `public` and `pg_catalog` are on the search path.
pub(in crate::sql) fn path(parts: &[String]) -> String {
    match parts {
        [namespace, name] if namespace == "public" || namespace == "pg_catalog" => name.clone(),
        _ => parts.join("."),
    }
}

/// A use of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sql) enum Use {
    Any,
    /// The reading of a column.
    Read,
    Insert,
    Update,
    Delete,
    /// The evaluation of a column's default.
    Default,
}

/// A part of the schema that is not modelled, and that would affect one use of a table.
#[derive(Clone, Debug)]
pub(in crate::sql) struct Obstacle {
    /// Such as "the trigger `audit`".
    pub(super) what: String,
    pub(in crate::sql) affected: Use,
    /// Empty for all of them.
    pub(super) columns: Vec<usize>,
    /// Whether it leaves the rows of a dump as they are.
    pub(in crate::sql) is_constraint: bool,
}

impl Obstacle {
    pub(in crate::sql) fn affects(&self, used: Use, column: usize) -> bool {
        self.affected == used && (self.columns.is_empty() || self.columns.contains(&column))
    }

    pub(in crate::sql) fn problem(&self, range: Range<usize>) -> Problem {
        let message = format!("{} affects this statement, and is not supported", self.what);
        Problem::new(range, message, "remove it from the schema")
            .with_kind(ProblemKind::Unsupported)
    }
}

impl Table {
    /// Adds an obstacle to each use, unless the table's obstacles already prevent it.
    pub(super) fn remember(
        &mut self,
        what: &str,
        uses: &[Use],
        columns: &[usize],
        is_constraint: bool,
    ) {
        for &affected in uses {
            let is_same_kind =
                |own: &&Obstacle| own.affected == affected && own.is_constraint <= is_constraint;
            let existing = || self.obstacles.iter().filter(is_same_kind);
            let is_prevented =
                |column: &usize| existing().any(|own| own.affects(affected, *column));
            if existing().any(|own| own.columns.is_empty())
                || !columns.is_empty() && columns.iter().all(is_prevented)
            {
                continue;
            }
            let what = format!("{what} of `{}`", self.path);
            let columns = columns.to_vec();
            self.obstacles.push(Obstacle { what, affected, columns, is_constraint });
        }
    }

    /// Refuses every use of a table, because of a problem in its dump. Warns of the first problem.
    pub(super) fn abandon(&mut self, problem: &Problem) -> Option<Problem> {
        self.remember("the unloaded part", &[Use::Any], &[], true);
        let is_first = !std::mem::replace(&mut self.is_abandoned, true);
        is_first.then(|| problem.leaving_out(&self.path))
    }
}
