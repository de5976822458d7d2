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
//! These pairs lie within one list of actions, and shape the run's messages. The pairs that span a
//! branch or a loop depend on the data too, and `model/forecast.rs` finds them.
//!
//! Limits: the writes of a `Program` are not seen.

use crate::protocols::system::model::{
    DualWrite, Instruction, InstructionKind, StatementModel, op::Op, values::Shared,
};

/// Pairs the actions at these indexes of a list. The others are nested in them.
pub(super) fn pair(list: &mut [Instruction], indexes: &[usize]) {
    let has_write = indexes.iter().any(|&index| list[index].kind.is_write());
    let before = has_write.then_some(DualWrite::Before);
    // The last transaction that stores anything, and whether another has run since.
    let mut last_write = None;
    let mut is_last_transaction = false;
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
