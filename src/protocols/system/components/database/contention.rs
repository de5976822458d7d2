//! Notices when the outcome of a run may depend on `isolation: Serial`.
//!
//! A serial transaction is one request, so it never overlaps another. Statement by statement it could
//! have, if it has several steps and one of their rows was written shortly before.

use super::Database;
use crate::protocols::system::{
    components::{Ctx, counting::reach, model},
    model::{messages::database::Transaction, op::Op},
    prelude::*,
};

/// The time for which a slow or paused client may keep a transaction open.
const OVERLAP_WINDOW: Duration = Duration::from_secs(1);

/// Returns the table whose row an operation reads or writes.
fn table_of(op: &Op) -> Option<Symbol> {
    op.keyed_use().map(|(table, _)| table)
}

impl Database {
    /// Records the situations of a serial transaction that is about to run.
    pub(super) fn note_contention(&mut self, transaction: &Transaction, ctx: &mut Ctx<'_>) {
        let name = self.model(ctx).name;
        let ops = &transaction.ops;
        if ops.iter().any(|op| matches!(op, Op::Delete(_))) {
            reach(name, Situation::Deleted, ctx);
        }
        if ops.iter().filter_map(table_of).nth(1).is_none() {
            return;
        }
        let model = model(ctx);
        let mut fields = &transaction.context.fields;
        let rows = &self.data.state(ctx).rows;
        let mut latest = 0;
        for op in ops.iter() {
            if let Op::Fields(own) = op {
                fields = own;
            }
            let key =
                table_of(op).and_then(|table| Some((table, fields.get(model.table(table).key)?)));
            latest =
                key.and_then(|key| rows.get(&key)).map_or(0, |row| row.position.index).max(latest);
        }
        let log = self.data.replica.log();
        let written = latest.checked_sub(1).and_then(|before| log.after(before).next());
        if written.is_some_and(|(_, entry)| ctx.now().saturating_since(entry.at) < OVERLAP_WINDOW) {
            reach(name, Situation::Contended, ctx);
        }
    }
}
