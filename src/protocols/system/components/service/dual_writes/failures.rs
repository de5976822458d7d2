//! Tells the pairs that a failure breaks from those that the handler gives up on purpose.
//!
//! ```text
//!   a refusal between the halves, or an `on_failure` with effects ──▶ abandoned
//!   any other failure ──▶ the pair stays open for a repetition
//!   the write fails or rolls back, and the handler succeeds ──▶ a success without its write
//! ```

use super::{Obligations, Promise, PromiseKind, committing_action};
use crate::{
    protocols::system::{
        components::{
            Ctx,
            service::{Origin, actions::Task},
        },
        model::{
            DualWrite, Handler, Instruction, InstructionKind,
            control::{Control, Frames},
            forecast::intent_of,
            op::Op,
            values::{Reason, id_of, qualified},
        },
        prelude::*,
    },
    vocabulary::system::{IntentAbandoned, WriteAcknowledged},
};
use std::ops::Range;

/// A failure that no further attempt follows.
pub(in super::super) struct Failure<'a> {
    pub(in super::super) reason: Reason,
    /// The open constructs at the failed action.
    pub(in super::super) frames: Frames,
    /// The failed action, and those that do not run because of it.
    pub(in super::super) skipped: Range<usize>,
    /// The actions that run instead.
    pub(in super::super) on_failure: &'a [Instruction],
    /// Whether the list continues after them.
    pub(in super::super) is_caught: bool,
}

/// The reason that a success lacks its write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    EarlyReply,
    /// The handler took the `COMMIT` of an aborted transaction for a success.
    RolledBack,
    IgnoredFailure,
    /// An ignored failure, which the handler may have meant to ignore.
    DoubtfulFailure,
}

#[derive(Clone, Copy)]
pub(super) struct MissingWrite {
    pub(super) intent: u64,
    /// The step of the action that would have committed it.
    pub(super) step: u16,
    pub(super) cause: Cause,
}

/// Returns whether a handler can succeed after an action of this list has failed.
pub(super) fn may_ignore_failure(list: &[Instruction], handler: &Handler) -> bool {
    list.iter().any(|action| matches!(action.kind, InstructionKind::Control(Control::Try { .. })))
        || handler.on_failure.iter().any(|action| matches!(action.kind, InstructionKind::Reply))
}

fn has_write(action: &Instruction) -> bool {
    action.kind.is_write()
        || matches!(&action.kind, InstructionKind::Statement(statement)
            if statement.ops.iter().any(Op::is_write))
}

fn has_effect(action: &Instruction) -> bool {
    use InstructionKind::{Call, Program, Publish};
    action.kind.is_write() || matches!(action.kind, Publish { .. } | Call(_) | Program(_))
}

fn sets_fields(action: &Instruction) -> bool {
    use InstructionKind::{Control as Flow, Local};
    matches!(action.kind, Local(Op::Set(_) | Op::Add { .. }) | Flow(Control::Let(_)))
}

impl Obligations {
    /// Forgets the writes of a savepoint that has rolled back. The transaction's commit does not
    /// fulfil the events that have announced them.
    fn leave_savepoint(
        &mut self,
        list: &[Instruction],
        start: usize,
        compensates: bool,
        ctx: &mut Ctx<'_>,
    ) {
        self.has_uncommitted &= !self.clean_savepoints.contains(&start);
        let mut depth = 0;
        let mut body = list[start..].iter().take_while(|action| {
            match action.kind {
                InstructionKind::Control(Control::Savepoint(_)) => depth += 1,
                InstructionKind::Control(Control::EndSavepoint) => depth -= 1,
                _ => {}
            }
            0 < depth
        });
        if body.any(has_write) {
            let is_broken =
                |promise: &mut Promise| start < promise.index && promise.kind != PromiseKind::Reply;
            for promise in self.promises.extract_if(.., is_broken) {
                self.has_undone_promise = true;
                if compensates {
                    promise.abandon(ctx);
                }
            }
        }
    }

    /// Returns the intent of a failed or rolled-back write that an event would take for committed.
    pub(super) fn missing_write_of_event(&mut self, pair: Option<DualWrite>) -> Option<u64> {
        let has_other_work = self.has_committed || self.has_result;
        let missing = self.missing.as_mut()?;
        match missing.cause {
            Cause::RolledBack => Some(missing.intent),
            Cause::IgnoredFailure if pair == Some(DualWrite::After(missing.step)) => {
                (!has_other_work).then_some(missing.intent)
            }
            // The event may report the failure.
            Cause::IgnoredFailure => {
                missing.cause = Cause::DoubtfulFailure;
                None
            }
            Cause::EarlyReply | Cause::DoubtfulFailure => None,
        }
    }
}

impl Task {
    /// Updates the pairs that a failure interrupts.
    pub(in super::super) fn interrupt_dual_writes(
        &mut self,
        list: &[Instruction],
        failure: &Failure<'_>,
        ctx: &mut Ctx<'_>,
    ) {
        let Failure { reason, ref skipped, on_failure, is_caught, .. } = *failure;
        let commit = committing_action(list, skipped.start);
        let has_write_failed = skipped.contains(&commit) && list[commit].kind.is_write();
        let compensates = on_failure.iter().any(has_effect);
        let is_deliberate = compensates || !reason.is_transient() && !has_write_failed;
        if is_deliberate {
            self.abandon_paired_sends(list, failure, ctx);
        } else if self.origin.is_some() && !on_failure.iter().any(sets_fields) {
            self.note_ignored_failure(list, failure);
        }
        let obligations = &mut self.obligations;
        if let Some(start) = failure.frames.left_savepoint().filter(|_| !skipped.contains(&commit))
        {
            obligations.leave_savepoint(list, start, compensates, ctx);
        }
        if list[skipped.clone()].iter().any(|action| action.kind.is_write()) {
            let is_tolerated = is_caught && (obligations.has_committed || !reason.is_transient());
            for promise in obligations.promises.drain(..) {
                if is_deliberate || is_tolerated && promise.kind == PromiseKind::Reply {
                    promise.abandon(ctx);
                }
            }
        }
        if let Some(debt) = &mut obligations.debt {
            debt.is_final = false;
            if !is_deliberate {
                debt.sends.retain(|_, (index, _)| is_caught && !skipped.contains(index));
            }
        }
        if !is_caught {
            obligations.promises.clear();
            obligations.abandon_debt(ctx);
        }
    }

    /// Abandons the skipped sends that `Op::Owe` has recorded.
    fn abandon_paired_sends(&self, list: &[Instruction], failure: &Failure<'_>, ctx: &mut Ctx<'_>) {
        for index in failure.skipped.clone().skip(1) {
            if let InstructionKind::Publish {
                dual_write: Some(DualWrite::After(write)),
                follows_commit: false,
                ..
            } = list[index].kind
                && write < list[failure.skipped.start].step
            {
                let intent = self.intent_of_action(list, &failure.frames, index);
                // A repetition that has changed nothing does not cancel what an earlier run owes.
                ctx.emit_facts(None, |facts| {
                    if self.has_effects {
                        facts.emit_custom(&IntentAbandoned { intent });
                    }
                });
            }
        }
    }

    fn intent_of_action(&self, list: &[Instruction], frames: &Frames, index: usize) -> u64 {
        id_of(&(intent_of(list, frames, self.obligations.input, index), list[index].step))
    }

    /// Remembers a write that has not taken place, in case the handler succeeds all the same. After
    /// an earlier commit, the handler is taken to attempt its further writes as a best effort.
    fn note_ignored_failure(&mut self, list: &[Instruction], failure: &Failure<'_>) {
        let failed = &list[failure.skipped.start];
        let obligations = &self.obligations;
        let Some(write) = failure.skipped.clone().find(|&index| has_write(&list[index])) else {
            return;
        };
        let commit = committing_action(list, write);
        let is_own = commit == committing_action(list, failure.skipped.start);
        let is_tested = |action: &Instruction| {
            matches!(action.kind, InstructionKind::Control(_) | InstructionKind::Local(_))
        };
        // A missing field is a mistake of the handler, not an answer of the database.
        let is_error = failure.reason.is_transient() || matches!(failure.reason, Reason::BadField);
        let cause = match (is_error, is_own) {
            _ if obligations.has_committed || obligations.missing.is_some() => return,
            (true, true) => Cause::IgnoredFailure,
            (true, false) => Cause::DoubtfulFailure,
            // A refused statement has taken the earlier writes of its transaction with it.
            (false, true)
                if has_write(failed)
                    && commit != failure.skipped.start
                    && obligations.has_uncommitted
                    && !failure.on_failure.iter().any(is_tested) =>
            {
                Cause::DoubtfulFailure
            }
            _ => return,
        };
        let intent = self.intent_of_action(list, &failure.frames, commit);
        self.obligations.missing = Some(MissingWrite { intent, step: list[commit].step, cause });
    }

    /// Notes that the current action, a `COMMIT`, has rolled back without an error.
    pub(super) fn lose_transaction(&mut self, list: &[Instruction]) {
        let obligations = &mut self.obligations;
        let step = list[self.next].step;
        if list[self.next].kind.is_write() {
            obligations.promises.clear();
        }
        if obligations.has_uncommitted {
            let intent = self.context.intent_at(step);
            obligations.missing = Some(MissingWrite { intent, step, cause: Cause::RolledBack });
        }
    }

    /// Reports a success that `origin` gets without the handler's write.
    pub(in super::super) fn report_success(
        &self,
        handler: Symbol,
        origin: Origin,
        facts: &mut Facts,
    ) {
        let Obligations { missing, has_committed, has_result, .. } = self.obligations;
        let Some(MissingWrite { intent, cause, .. }) = missing else { return };
        // The caller may have asked only for the result or for the other commit.
        let has_other_purpose = has_committed || has_result && matches!(origin, Origin::Request(_));
        let (occasion, is_optional) = match cause {
            _ if matches!(origin, Origin::Timer) => return,
            Cause::EarlyReply => ("before its write", has_other_purpose),
            Cause::RolledBack => ("after its COMMIT had rolled back an aborted transaction", false),
            Cause::IgnoredFailure => ("after its write had failed", has_other_purpose),
            Cause::DoubtfulFailure => ("after a failure had prevented its write", true),
        };
        facts.emit_custom(&WriteAcknowledged {
            intent,
            handler,
            event: qualified(handler, "succeeded"),
            fields: self.context.fields.clone(),
            occasion: occasion.into(),
            optional: is_optional.into(),
        });
    }
}
