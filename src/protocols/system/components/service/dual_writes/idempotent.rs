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
    protocols::system::{
        components::{Ctx, model},
        model::{
            Instruction, InstructionKind, Model, StatementModel, control::Control, op::Op,
            values::id_of,
        },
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
        if !model.version.has(Correction::IdempotentWrites) {
            return None;
        }
        let ops = list[committing_action(list, index)].kind.committed_ops();
        let mut id = None;
        for op in ops.iter().filter(|op| op.is_write()) {
            let values = inputs(op, model)?.into_iter().map(|name| self.context.fields.get(name));
            let values: Option<Vec<Scalar>> = values.collect();
            id = Some(id_of(&(id, op, values?)));
        }
        id
    }

    /// Returns whether the current fields decide the write at `index`. A stored value must be an input
    /// of the handler: one that it has read is equal in a later execution because this write is lost.
    fn knows_write(&self, list: &[Instruction], index: usize, model: &Model) -> bool {
        let commit = committing_action(list, index);
        let is_set_from = |first: usize, field: Symbol| {
            list[first.min(commit)..=commit].iter().any(|it| may_set(&it.kind, field))
        };
        list[commit].kind.committed_ops().iter().filter(|op| op.is_write()).all(|op| {
            !stored_fields(op).into_iter().any(|field| is_set_from(0, field))
                && !inputs(op, model)
                    .into_iter()
                    .flatten()
                    .any(|field| is_set_from(self.next, field))
        })
    }

    /// Reports that any execution can fulfil an intent, if its write at `index` is idempotent.
    pub(super) fn share_intent(
        &self,
        intent: u64,
        list: &[Instruction],
        index: usize,
        ctx: &mut Ctx<'_>,
    ) {
        if let Some(write) = self.idempotent_write(list, index, model(ctx))
            && self.knows_write(list, index, model(ctx))
        {
            let since = self.obligations.started_at.as_nanos();
            ctx.annotate(|facts| facts.emit_custom(&IntentShared { intent, write, since }));
        }
    }
}

/// Returns the fields that a write uses, or `None` unless it is idempotent.
fn inputs(op: &Op, model: &Model) -> Option<Vec<Symbol>> {
    match op {
        Op::Sql(sql) if sql.is_idempotent() => {
            Some(sql.parameters().iter().map(|(name, _)| *name).collect())
        }
        Op::Update(table, _) | Op::Upsert(table, _) | Op::Delete(table) => {
            Some(stored_fields(op).into_iter().chain([model.table(*table).key]).collect())
        }
        _ => None,
    }
}

fn stored_fields(op: &Op) -> Vec<Symbol> {
    match op {
        Op::Sql(sql) => sql.parameters_before_condition().collect(),
        Op::Update(_, values) | Op::Upsert(_, values) => {
            values.iter().filter_map(|(_, value)| value.field()).collect()
        }
        _ => Vec::new(),
    }
}

fn may_set(instruction: &InstructionKind, field: Symbol) -> bool {
    use InstructionKind as Kind;
    match instruction {
        Kind::Transaction { ops, .. } | Kind::Statement(StatementModel { ops, .. }) => {
            ops.iter().any(|op| match op {
                Op::Sql(sql) | Op::Query(sql) => sql.columns().contains(&field),
                Op::Update(..) | Op::Upsert(..) | Op::Delete(_) | Op::Begin => false,
                _ => true,
            })
        }
        Kind::Control(Control::Let(values)) => values.iter().any(|(name, _)| *name == field),
        Kind::Control(_)
        | Kind::Publish { .. }
        | Kind::Compute(_)
        | Kind::Emit(_)
        | Kind::Reply => false,
        _ => true,
    }
}
