//! The operations of a program's transactions, which name their rows and values themselves.
//!
//! ```text
//!   Get ──▶ the row and its version      … the program computes …
//!   [Expect(version), Update(columns), …] ──the row has changed──▶ conflict
//! ```
//!
//! A transaction that spans several awaits is optimistic: it holds no locks, and its commit checks
//! every row that it has read. That makes committed transactions serializable.

use super::Execution;
use crate::protocols::system::{
    model::{
        op::RowOp,
        values::{Reason, VERSION},
    },
    prelude::*,
};

impl Execution<'_> {
    /// Replaces the fields, except for the version of the last written row.
    pub(super) fn replace_fields(&mut self, fields: &Fields) {
        let version = self.result.row_change.and(self.result.context.fields.get(*VERSION));
        self.result.context.fields =
            version.into_iter().fold(fields.clone(), |fields, it| fields.with(*VERSION, it));
    }

    pub(super) fn perform_on_row(&mut self, table: Symbol, op: &RowOp) -> Result<(), Reason> {
        let (mut row, columns, verb) = match (op, self.find(table)?) {
            (RowOp::Get, row) => {
                self.inherit_basis(table)?;
                self.result.context.fields = row.unwrap_or_default();
                return Ok(());
            }
            (RowOp::Expect(expected), row) => {
                let version = row.and_then(|row| row.get(*VERSION));
                let is_unchanged = version == expected.map(Scalar::Int);
                return if is_unchanged { Ok(()) } else { Err(Reason::Conflict) };
            }
            (RowOp::Insert(_), Some(_)) => return Err(Reason::AlreadyExists),
            (RowOp::Update(_) | RowOp::Delete, None) => return Err(Reason::NotFound),
            (RowOp::Insert(columns) | RowOp::Upsert(columns), None) => {
                let row = Fields::default().with(self.model.table(table).key, self.key(table)?.1);
                (row, Some(columns), "inserted")
            }
            (RowOp::Update(columns) | RowOp::Upsert(columns), Some(row)) => {
                (row, Some(columns), "updated")
            }
            (RowOp::Delete, Some(row)) => (row, None, "deleted"),
        };
        if let Some(columns) = columns {
            row.overlay(columns);
            self.result.context.fields.overlay(columns);
        }
        self.write(table, row, verb)
    }
}
