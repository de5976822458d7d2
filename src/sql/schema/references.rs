//! Foreign keys.
//!
//! ```text
//!   REFERENCES ──▶ a Reference ──all tables are known──▶ a ForeignKey, an obstacle or a warning
//! ```
//!
//! Without `Correction::ForeignKeys`, a foreign key has only a warning.

use super::{Schema, Table, cursor::Cursor, editor::Editor, objects::Use, reader::Reader};
use crate::sql::{
    Problem, Value, prelude::*, references::ReferencePlans, tokens::range_of, value::hash_key,
};
use sqlparser::ast::Ident;
use std::{cmp::Ordering, ops::Range};

/// What happens to the referencing rows when their parent is deleted or changes its key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReferentialAction {
    #[default]
    NoAction,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

/// When a constraint is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Deferral {
    #[default]
    NotDeferrable,
    /// `DEFERRABLE INITIALLY IMMEDIATE`.
    Immediate,
    /// `INITIALLY DEFERRED`: at the commit.
    Deferred,
}

/// A foreign key from `table` to `parent`. Tables and columns are given by their positions.
#[derive(Clone, Debug, Default)]
pub(crate) struct ForeignKey {
    pub(crate) name: String,
    pub(crate) table: usize,
    /// Each refers to the parent's column at the same position.
    pub(crate) columns: Vec<usize>,
    pub(crate) parent: usize,
    /// In the order of `parent_lookup`.
    pub(crate) parent_columns: Vec<usize>,
    pub(crate) on_delete: ReferentialAction,
    pub(crate) on_update: ReferentialAction,
    pub(crate) deferral: Deferral,
    pub(crate) match_full: bool,
    /// The columns that `ON DELETE SET NULL` or `SET DEFAULT` assigns.
    pub(crate) cleared_columns: Vec<usize>,
    /// The lookup of the parent's unique index.
    pub(crate) parent_lookup: usize,
    /// The table's lookup by `columns`, if it has one.
    pub(crate) lookup: Option<usize>,
}

/// A foreign key of one column, by its names.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ColumnReference {
    pub(crate) table: Symbol,
    pub(crate) column: Symbol,
    pub(crate) parent: Symbol,
    pub(crate) parent_column: Symbol,
}

/// A foreign key as it is written.
pub(super) struct Reference {
    key: ForeignKey,
    /// Whether the parent is a table, as opposed to a relation that is only remembered.
    has_parent: bool,
    parent_name: Ident,
    /// Whether it is `NOT VALID`, so that the seed rows may violate it.
    skips_old_rows: bool,
}

fn action(cursor: &mut Cursor<'_>) -> Resolved<ReferentialAction> {
    let actions = [
        ("NO ACTION", ReferentialAction::NoAction),
        ("RESTRICT", ReferentialAction::Restrict),
        ("CASCADE", ReferentialAction::Cascade),
        ("SET NULL", ReferentialAction::SetNull),
        ("SET DEFAULT", ReferentialAction::SetDefault),
    ];
    let found = actions.into_iter().find(|(words, _)| cursor.eat(words));
    let expected = "NO ACTION, RESTRICT, CASCADE, SET NULL or SET DEFAULT";
    found.map(|(_, action)| action).ok_or_else(|| cursor.expected(expected))
}

impl Editor<'_> {
    /// Takes a foreign key of the table, or of the column `inline`.
    pub(super) fn add_reference(
        &mut self,
        cursor: &mut Cursor<'_>,
        name: Option<&Ident>,
        inline: Option<usize>,
    ) -> Resolved<()> {
        let mut key = ForeignKey { table: self.index, ..ForeignKey::default() };
        key.columns.extend(inline);
        if cursor.eat("FOREIGN KEY") {
            // Released scenarios may name an index here, as MySQL allows.
            _ = cursor.name();
            key.columns = self.table.columns_of(cursor.group()?)?;
        }
        key.name = self.table.constraint_name(name, &key.columns, "fkey");
        key.cleared_columns.clone_from(&key.columns);
        cursor.expect("REFERENCES")?;
        let (path, parent_name) = cursor.path()?;
        let is_own = path == self.table.path;
        let parent =
            if is_own { Some(self.index) } else { self.reader.table(&path, &parent_name)? };
        let listed = cursor.starts_with("(").then(|| cursor.group()).transpose()?;
        if let (Some(parent), Some(listed)) = (parent, listed) {
            let table = if is_own { &self.table } else { &self.reader.tables[parent] };
            key.parent_columns = table.columns_of(listed)?;
        }
        key.parent = parent.unwrap_or_default();
        let mut is_enforced = true;
        let mut skips_old_rows = false;
        loop {
            if cursor.eat("MATCH FULL") {
                key.match_full = true;
            } else if cursor.eat("ON UPDATE") {
                key.on_update = action(cursor)?;
            } else if cursor.eat("ON DELETE") {
                key.on_delete = action(cursor)?;
                if cursor.starts_with("(") {
                    key.cleared_columns = self.table.columns_of(cursor.group()?)?;
                }
            } else if cursor.eat("INITIALLY DEFERRED") {
                key.deferral = Deferral::Deferred;
            } else if cursor.eat("DEFERRABLE") {
                if key.deferral == Deferral::NotDeferrable {
                    key.deferral = Deferral::Immediate;
                }
            } else if cursor.eat("NOT ENFORCED") {
                is_enforced = false;
            } else if cursor.eat("NOT VALID") {
                skips_old_rows = true;
            } else if !cursor
                .eat("MATCH SIMPLE|MATCH PARTIAL|NOT DEFERRABLE|INITIALLY IMMEDIATE|ENFORCED")
            {
                break;
            }
        }
        let reference =
            Reference { key, has_parent: parent.is_some(), parent_name, skips_old_rows };
        self.reader.references.extend(is_enforced.then_some(reference));
        Ok(())
    }
}

impl Reader {
    /// Protects the parents of the foreign keys in a statement that is not modelled.
    pub(super) fn remember_references(&mut self, mut cursor: Cursor<'_>) {
        while let Some(rest) = cursor.find("REFERENCES") {
            cursor = rest;
            cursor.take(1);
            let parent = cursor.path().ok().and_then(|(path, _)| self.objects.table(&path));
            let Some(parent) = parent.map(|index| &mut self.tables[index]) else { continue };
            let listed = { cursor }.group().and_then(|list| parent.columns_of(list));
            let columns = listed.unwrap_or_else(|_| parent.primary_key.clone());
            let what = "a foreign key from an unsupported table to the rows";
            parent.remember(what, &[Use::Delete], &[], true);
            parent.remember(what, &[Use::Update], &columns, true);
        }
    }
}

/// Why a foreign key is left out.
enum Omission {
    NotModelled,
    /// PostgreSQL rejects it, for this reason.
    Invalid(&'static str),
}

impl ForeignKey {
    /// Finds the parent's unique index, and puts the columns into its order.
    fn connect(&mut self, table: &Table, parent: &Table) -> Result<(), Omission> {
        if self.parent_columns.is_empty() {
            self.parent_columns.clone_from(&parent.primary_key);
        }
        let wanted = &self.parent_columns;
        let full = parent.unique.iter().filter(|index| index.predicate.is_none());
        let found = full.map(|index| index.lookup).find(|lookup| {
            let own = &parent.lookups[*lookup];
            own.len() == wanted.len() && own.iter().all(|column| wanted.contains(column))
        });
        let Some(lookup) = found else {
            return Err(match parent.has_unmodelled_key || parent.is_abandoned {
                true => Omission::NotModelled,
                false => Omission::Invalid("it does not refer to a primary key or a unique key"),
            });
        };
        if self.columns.len() != wanted.len() {
            return Err(Omission::Invalid("its two lists of columns differ in length"));
        }
        let mut columns = Vec::new();
        for &referenced in &parent.lookups[lookup] {
            let position = wanted.iter().position(|column| *column == referenced);
            let column = self.columns[position.expect("the index has the wanted columns")];
            let kind = table.columns[column].declared.base();
            if matches!(kind, Type::Opaque(_))
                || table.is_generated(column)
                || parent.is_generated(referenced)
            {
                return Err(Omission::NotModelled);
            }
            if kind.common(parent.columns[referenced].declared.base()).is_none() {
                return Err(Omission::Invalid("the types of its columns do not match"));
            }
            columns.push(column);
        }
        self.lookup = table.lookups.iter().position(|own| *own == columns);
        (self.columns, self.parent_lookup) = (columns, lookup);
        self.parent_columns.clone_from(&parent.lookups[lookup]);
        Ok(())
    }
}

impl Schema {
    pub(crate) fn column_references(&self) -> Vec<ColumnReference> {
        if let Some(server) = self.server() {
            return server.references.clone();
        }
        let named = |key: &ForeignKey| {
            let (&[column], &[parent_column]) = (&key.columns[..], &key.parent_columns[..]) else {
                return None;
            };
            let table = &self.tables()[key.table];
            let parent = &self.tables()[key.parent];
            Some(ColumnReference {
                table: table.name,
                column: table.column_names()[column],
                parent: parent.name,
                parent_column: parent.column_names()[parent_column],
            })
        };
        self.foreign_keys.iter().filter_map(named).collect()
    }

    /// The foreign keys that are enforced, in the order of their creation.
    pub(crate) fn foreign_keys(&self) -> &[ForeignKey] {
        &self.foreign_keys
    }

    /// Returns the values in the key of a seed row that has no parent.
    fn dangling_row(&self, key: &ForeignKey) -> Option<String> {
        if [key.table, key.parent].iter().any(|table| self.tables[*table].is_abandoned) {
            return None;
        }
        self.seed_rows(key.table).into_iter().find_map(|(_, row)| {
            let values: Vec<&Value> = key.columns.iter().map(|column| &row[*column]).collect();
            let hash = hash_key(values.iter().copied())?;
            let candidates = self.seed.tables[key.parent].candidates(key.parent_lookup, hash);
            let mut parents = candidates.filter_map(|(_, chain)| chain.last()?.row.as_ref());
            let has_parent = parents.any(|parent| {
                let mut pairs = values.iter().zip(&key.parent_columns);
                pairs.all(|(value, column)| {
                    value.compare(&parent[*column]) == Ok(Some(Ordering::Equal))
                })
            });
            let spelled = || values.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            (!has_parent).then(spelled)
        })
    }

    /// Warns of a `DISABLE TRIGGER ALL` at `range`, if it stops the checks of a foreign key.
    pub(super) fn disabled_keys(&self, table: usize, range: Range<usize>) -> Option<Problem> {
        let Table { path, foreign_keys, referenced_by, .. } = &self.tables[table];
        let message = format!(
            "this stops PostgreSQL's foreign key checks on `{path}`, but the simulated database \
             still runs them"
        );
        let help = "add ENABLE TRIGGER ALL after the rows, or remove the foreign keys";
        let has_keys = !foreign_keys.is_empty() || !referenced_by.is_empty();
        has_keys.then(|| Problem::new(range, message, help))
    }

    /// Returns the warnings.
    pub(super) fn add_foreign_keys(&mut self, references: Vec<Reference>) -> Vec<Problem> {
        let mut warnings = Vec::new();
        for Reference { mut key, has_parent, parent_name, skips_old_rows } in references {
            let range = range_of(parent_name.span);
            let unenforced =
                format!("the foreign key to `{parent_name}` is not enforced and takes no locks");
            if !self.version.has(Correction::ForeignKeys) {
                let help = "`version: 3` enforces it; or check the reference with a rule";
                warnings.push(Problem::new(range, unenforced, help));
                continue;
            }
            let connected = match has_parent {
                true => key.connect(&self.tables[key.table], &self.tables[key.parent]),
                false => Err(Omission::NotModelled),
            };
            match connected {
                Ok(()) => {
                    if !skips_old_rows && let Some(values) = self.dangling_row(&key) {
                        let message = format!(
                            "a seed row with ({values}) violates the foreign key `{}`",
                            key.name
                        );
                        let help =
                            format!("PostgreSQL rejects it: insert that row of `{parent_name}`");
                        warnings.push(Problem::new(range, message, &help));
                    }
                    self.tables[key.table].foreign_keys.push(self.foreign_keys.len());
                    self.tables[key.parent].referenced_by.push(self.foreign_keys.len());
                    self.reference_plans.push(ReferencePlans::new(&key, &self.tables[key.table]));
                    self.foreign_keys.push(key);
                }
                Err(Omission::Invalid(reason)) => {
                    let help = format!("correct it: PostgreSQL rejects it, because {reason}");
                    warnings.push(Problem::new(range, unenforced, &help));
                }
                Err(Omission::NotModelled) => {
                    let what = format!("the foreign key `{}`", key.name);
                    self.tables[key.table].remember(&what, &[Use::Insert], &[], true);
                    self.tables[key.table].remember(&what, &[Use::Update], &key.columns, true);
                    if has_parent {
                        let what = format!("{what} to the rows");
                        let parent = &mut self.tables[key.parent];
                        parent.remember(&what, &[Use::Delete], &[], true);
                        parent.remember(&what, &[Use::Update], &key.parent_columns, true);
                    }
                }
            }
        }
        warnings
    }
}
