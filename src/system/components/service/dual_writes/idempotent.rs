//! Recognizes an announced write that another execution can make instead.
//!
//! ```text
//!   job 1   Enqueue ──▶ ✖
//!   job 2   Enqueue ──▶ UPDATE notices SET sent = true WHERE notice = 1     the write of both events
//! ```
//!
//! Making such a write twice leaves the same rows as making it once. An equal write from before the
//! execution began does not count, because the row may have changed since.

use super::{Task, committing_action};
use crate::{
    system::{
        components::{Ctx, model},
        model::{Instruction, Model, op::Op, values::id_of},
        prelude::*,
    },
    vocabulary::system::IntentShared,
};

impl Task {
    /// Identifies the commit of the action at `index` by its operations and their values, if each of
    /// its writes is idempotent.
    pub(super) fn idempotent_write(
        &self,
        list: &[Instruction],
        index: usize,
        model: &Model,
    ) -> Option<u64> {
        if model.version < ModelVersion::V4 {
            return None;
        }
        let ops = list[committing_action(list, index)].kind.committed_ops();
        let mut id = None;
        for op in ops.iter().filter(|op| op.is_write()) {
            let inputs: Vec<Symbol> = match op {
                Op::Sql(sql) if sql.is_idempotent() => {
                    sql.parameters().iter().map(|(name, _)| *name).collect()
                }
                Op::Update(table, values) | Op::Upsert(table, values) => {
                    let assigned = values.iter().filter_map(|(_, value)| value.field());
                    assigned.chain([model.table(*table).key]).collect()
                }
                Op::Delete(table) => vec![model.table(*table).key],
                _ => return None,
            };
            let values: Option<Vec<Scalar>> =
                inputs.iter().map(|name| self.context.fields.get(*name)).collect();
            id = Some(id_of(&(id, op, values?)));
        }
        id
    }

    /// Reports that any execution can fulfil an intent, if its write at `index` is idempotent.
    pub(super) fn share_intent(
        &self,
        intent: u64,
        list: &[Instruction],
        index: usize,
        ctx: &mut Ctx<'_>,
    ) {
        if let Some(write) = self.idempotent_write(list, index, model(ctx)) {
            let since = self.obligations.started_at.as_nanos();
            ctx.annotate(|facts| facts.emit_custom(&IntentShared { intent, write, since }));
        }
    }
}
