//! Pairs each `Publish` of a handler with the write that it belongs to.
//!
//! ```text
//!   [Insert, Call, Publish]   the last write before it   the transaction records an owed event
//!   [Publish, Insert]         else the first one after   the event announces that write
//! ```
//!
//! Whether a redelivery or a retry repairs an interrupted pair depends on the data, so the run
//! decides that (`service/dual_writes.rs`).
//!
//! Limits: a pair lies within one list of actions, and the writes of a `Program` are not seen.

use crate::{
    base::symbol::Symbol,
    system::model::{
        DualWrite, Instruction, InstructionKind, Model, StatementModel, op::Op, values::Shared,
    },
};

/// Returns the table or handler that lets a transaction commit once per value of a field, and that
/// field.
pub(super) fn unique_field(ops: &[Op], model: &Model) -> Option<(Symbol, Symbol)> {
    match *ops {
        [Op::Insert(table, _), ..] | [Op::Once { .. }, Op::Insert(table, _), ..] => {
            Some((table, model.table(table).key))
        }
        [Op::Once { handler, field, .. }, ..] => Some((handler, field)),
        _ => None,
    }
}

/// Pairs the actions at these indexes of a list. The others are nested in them.
pub(super) fn pair(list: &mut [Instruction], indexes: &[usize], model: &Model) {
    let mut transactions = indexes.iter().map(|&index| list[index].kind.committed_ops());
    let first_write = transactions.find(|ops| ops.iter().any(Op::is_write));
    let before = first_write.map(|ops| DualWrite::Before(unique_field(ops, model)));
    // The last transaction that stores anything, and whether another has run since.
    let (mut last_write, mut is_last_transaction) = (None, false);
    for &index in indexes {
        let (earlier, [Instruction { step, kind, .. }, ..]) = list.split_at_mut(index) else {
            unreachable!("the indexes are within the list")
        };
        match kind {
            InstructionKind::Transaction { .. } | InstructionKind::Statement(_) => {
                // A `once_per` key counts, because it stops a repetition before the `Publish`.
                is_last_transaction = kind
                    .committed_ops()
                    .iter()
                    .any(|op| op.is_write() || matches!(op, Op::Once { .. }));
                last_write = is_last_transaction.then_some(index).or(last_write);
            }
            &mut InstructionKind::Publish {
                topic,
                name,
                follows_commit,
                ref mut dual_write,
                ..
            } => {
                let Some(write) = last_write.map(|index| &mut earlier[index]) else {
                    *dual_write = before;
                    continue;
                };
                *dual_write = Some(DualWrite::After(write.step));
                let is_exact = follows_commit && is_last_transaction;
                if let InstructionKind::Transaction { ops, .. }
                | InstructionKind::Statement(StatementModel { ops, .. }) = &mut write.kind
                {
                    let owe = Op::Owe { topic, name, step: *step, is_exact };
                    *ops = Shared::new(ops.iter().cloned().chain([owe]).collect());
                }
            }
            _ => {}
        }
    }
}
