//! Finds the actions that run after a failure.
//!
//! ```text
//!   failure ──▶ ROLLBACK, if it leaves a transaction ──▶ another attempt of a `Try`
//!               │ ROLLBACK TO, if only a savepoint       │ its `on_failure` │ the handler's
//! ```

use super::{Flow, Phase, Task};
use crate::protocols::system::{
    components::{
        Ctx,
        service::{Service, dual_writes::Failure, execution_counts},
    },
    model::{
        InstructionKind, StatementModel, StatementRole,
        control::{Caught, Control},
        values::Reason,
    },
};

impl Service {
    /// Rolls back the transaction that a failure leaves, and continues in the `Try` around it.
    pub(super) fn unwind(
        &mut self,
        id: u64,
        task: &mut Task,
        reason: Reason,
        ctx: &mut Ctx<'_>,
    ) -> Flow {
        let handler = &self.model(ctx).handlers[task.handler];
        let failed = task.next;
        let is_rolling_back = if task.frames.would_leave_transaction() {
            self.roll_back(task, ctx)
        } else {
            self.roll_back_to_savepoint(id, task, ctx)
        };
        if is_rolling_back {
            task.unwinding = Some(reason);
            return Flow::Suspended;
        }
        let list = task.list(handler);
        let frames = task.frames.clone();
        if reason == Reason::BadField {
            execution_counts::count_bad_field(&list[failed], ctx);
        }
        let caught = task.frames.catch(reason, &mut task.next, &mut task.context);
        let (end, on_failure) = match caught {
            Caught::Retrying => return Flow::Jumped,
            Caught::Handling => {
                let InstructionKind::Control(Control::EndTry(length)) = list[task.next - 1].kind
                else {
                    unreachable!("`on_failure` follows the end of its body")
                };
                execution_counts::count_branch(&list[task.next - 1], ctx);
                (task.next, &list[task.next..][..length])
            }
            Caught::No if task.phase == Phase::Actions => (list.len(), &handler.on_failure[..]),
            Caught::No => (list.len(), &[][..]),
        };
        let is_caught = caught == Caught::Handling;
        let failure = Failure { reason, frames, skipped: failed..end, on_failure, is_caught };
        task.interrupt_dual_writes(list, &failure, ctx);
        if is_caught { Flow::Jumped } else { Flow::Failed(reason) }
    }

    /// Undoes the savepoints that a failure leaves. Returns whether the handler must wait for that.
    fn roll_back_to_savepoint(&mut self, id: u64, task: &mut Task, ctx: &mut Ctx<'_>) -> bool {
        let Some(start) = task.frames.roll_back_savepoint() else { return false };
        let list = task.list(&self.model(ctx).handlers[task.handler]);
        let (InstructionKind::Statement(define), InstructionKind::Control(Control::Savepoint(ops))) =
            (&list[start - 1].kind, &list[start].kind)
        else {
            unreachable!("a savepoint follows the statement that defines it")
        };
        let sent =
            StatementModel { ops: ops.clone(), role: StatementRole::InTransaction, ..*define };
        self.send_in_session(id, &mut task.session, task.context.clone(), None, &sent, ctx).is_ok()
    }
}
