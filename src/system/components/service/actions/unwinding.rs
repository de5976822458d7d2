//! Finds the actions that run after a failure.
//!
//! ```text
//!   failure ──▶ ROLLBACK, if it leaves a transaction ──▶ another attempt of a `Try`
//!                                                        │ its `on_failure` │ the handler's
//! ```

use super::{Flow, Phase, Task};
use crate::system::{
    components::{
        Ctx,
        service::{Service, coverage, dual_writes::Failure},
    },
    model::{
        InstructionKind,
        control::{Caught, Control},
        values::Reason,
    },
};

impl Service {
    /// Rolls back the transaction that a failure leaves, and continues in the `Try` around it.
    pub(super) fn unwind(&mut self, task: &mut Task, reason: Reason, ctx: &mut Ctx<'_>) -> Flow {
        let (handler, failed) = (&self.model(ctx).handlers[task.handler], task.next);
        if task.frames.would_leave_transaction() && self.roll_back(task, ctx) {
            task.unwinding = Some(reason);
            return Flow::Suspended;
        }
        let (list, frames) = (task.list(handler), task.frames.clone());
        if reason == Reason::BadField {
            coverage::count_bad_field(&list[failed], ctx);
        }
        let caught = task.frames.catch(reason, &mut task.next, &mut task.context);
        let (end, on_failure) = match caught {
            Caught::Retrying => return Flow::Jumped,
            Caught::Handling => {
                let InstructionKind::Control(Control::EndTry(length)) = list[task.next - 1].kind
                else {
                    unreachable!("`on_failure` follows the end of its body")
                };
                coverage::count_branch(&list[task.next - 1], ctx);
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
}
