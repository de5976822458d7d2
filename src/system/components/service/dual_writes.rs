//! A handler's direct publications, and what `EndToEnd` needs to pair them with its writes.
//!
//! ```text
//!   write ●──owes──▶ Publish        lost, unless this run or a repetition publishes it
//!   Publish ──announces──▶ write ●  an orphan, unless this run or a repetition writes
//!   a refusal between the two, or a compensation ──▶ the handler has abandoned the pair
//! ```
//!
//! A repetition is a run of the handler for the same input. Its event has another id, but the same
//! intent. `compile/dual_writes.rs` finds the pairs.

use super::actions::{Phase, Task};
use crate::{
    base::list::List,
    system::{
        components::Ctx,
        model::{
            DualWrite, Instruction, InstructionKind, StatementRole,
            control::Control,
            messages::broker::Produce,
            values::{Event, EventKind, Reason, Shared, VERSION, id_of},
        },
    },
    vocabulary::system::IntentAbandoned,
};
use std::sync::Arc;

impl Task {
    /// Builds the request of a `Publish`. `serial` is unique on this node.
    pub(super) fn publish(
        &mut self,
        &Instruction { step, ref kind, .. }: &Instruction,
        serial: u64,
        ctx: &mut Ctx<'_>,
    ) -> Produce {
        let InstructionKind::Publish { topic, name, follows_commit, dual_write, delay, .. } = *kind
        else {
            unreachable!("the action is a `Publish`")
        };
        let mut event = match self.committed.as_ref().filter(|_| follows_commit) {
            Some(committed) => committed.owed_event(topic, name, step),
            None => {
                let mut context = self.context.clone();
                context.intent = self.context.intent_at(step);
                if self.phase != Phase::DeadLetter {
                    context.fields.remove(*VERSION);
                }
                let (id, at) = (id_of(&(ctx.me(), serial)), ctx.now());
                Event { id, topic, name, context, at, kind: EventKind::Change }
            }
        };
        if let Some(DualWrite::Before(key)) = dual_write {
            // Whichever run makes a unique write, it is the one that all of them announce.
            if let Some((scope, field)) = key
                && let Some(value) = self.context.fields.get(field)
            {
                event.context.intent = id_of(&(scope, value, topic, name));
            }
            Arc::make_mut(self.announced.get_or_insert_default()).push(event.context.intent);
        }
        let precedes_write = matches!(dual_write, Some(DualWrite::Before(_)));
        Produce { events: List::from([Shared::new(event)]), is_direct: true, precedes_write, delay }
    }

    /// Reports that the transaction which events have announced has found nothing to write.
    pub(super) fn abandon_announced(&mut self, ctx: &mut Ctx<'_>) {
        for &intent in self.announced.take().iter().flat_map(|intents| intents.iter()) {
            ctx.emit_facts(None, |facts| facts.emit_custom(&IntentAbandoned { intent }));
        }
    }

    /// Reports the dual writes that the handler gives up on purpose. The first of the `skipped`
    /// actions has failed, and `on_failure` runs instead of the others.
    pub(super) fn interrupt_dual_writes(
        &mut self,
        skipped: &[Instruction],
        on_failure: &[Instruction],
        reason: Reason,
        ctx: &mut Ctx<'_>,
    ) {
        use InstructionKind::{Call, Program, Publish};
        let [failed, rest @ ..] = skipped else { unreachable!("the failed action is skipped") };
        let announced = self.announced.take_if(|_| skipped.iter().any(|it| it.kind.is_write()));
        let has_effect = |it: &Instruction| {
            it.kind.is_write() || matches!(it.kind, Publish { .. } | Call(_) | Program(_))
        };
        let compensates = on_failure.iter().any(has_effect);
        // Inside a transaction, the next one to begin or end is the one that rolls back.
        let boundary = skipped.iter().map(|it| &it.kind).find(|kind| match kind {
            InstructionKind::Statement(it) => matches!(it.role, StatementRole::Commit(_)),
            kind => matches!(kind, InstructionKind::Control(Control::Begin(_))),
        });
        let is_inner_write = boundary.is_some_and(InstructionKind::is_write);
        let is_condition = !reason.is_transient() && !failed.kind.is_write() && !is_inner_write;
        if !compensates && !is_condition {
            return;
        }
        let unpublished = rest.iter().filter_map(|it| match it.kind {
            Publish {
                dual_write: Some(DualWrite::After(write)), follows_commit: false, ..
            } => (write < failed.step).then(|| self.context.intent_at(it.step)),
            _ => None,
        });
        let unwritten = announced.iter().flat_map(|intents| intents.iter().copied());
        for intent in unpublished.chain(unwritten) {
            ctx.emit_facts(None, |facts| facts.emit_custom(&IntentAbandoned { intent }));
        }
    }
}
