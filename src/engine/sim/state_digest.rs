//! The state digest of a world, equal for worlds that will behave identically.
//!
//! ```text
//!   states ‖ logs ‖ deferred effects, in order     +     pending events, as an unordered sum
//! ```
//!
//! Event numbers, times, slots and draws are excluded. Otherwise equal states reached by different
//! paths would never merge, and exhaustive search would not terminate. Scenario inputs (fault rules
//! and future requests) are excluded too.

use crate::{
    base::digest::{StableHasher, digest, digest_after},
    engine::prelude::*,
};

impl<P: Protocol> World<P> {
    /// Hashes the node states, logs, deferred effects and the multiset of pending events. Event
    /// ids, times, storage slots and random draws are excluded.
    pub fn digest(&self) -> u128 {
        self.core.digest(&|node| digest(&self.states[node]).fold.short())
    }
}

impl Core {
    /// Hashes a deferred effect, using its payload's content instead of its storage index. The
    /// constants are enum variant indices.
    pub(crate) fn hash_effect(&self, before: StableHasher, effect: &Effect) -> StableHasher {
        let head = match effect {
            Effect::Send(to, _) => digest_after(before, &(0, to)),
            Effect::SetTimer(delay, _) => digest_after(before, &(1, delay)),
            Effect::CancelTimer(_) => digest_after(before, &2),
            Effect::Force(step, ..) => digest_after(before, &(3, step)),
            Effect::Write(_) => digest_after(before, &4),
            Effect::Checkpoint(_) => digest_after(before, &5),
            Effect::Remember(_) => digest_after(before, &17),
            Effect::Interrupted(interrupted) => {
                let inner = self.hash_effect(digest_after(before, &13).fold, interrupted.effect());
                return digest_after(inner, &interrupted.triggers_passed()).fold;
            }
            _ => digest_after(before, effect),
        };
        let Some(payload) = effect.payload() else { return head.fold };
        let fold = self.payloads.digest_after(head.fold, payload).fold;
        if let Effect::Force(.., scope) = effect { digest_after(fold, scope).fold } else { fold }
    }

    fn digest(&self, state: &dyn Fn(usize) -> u64) -> u128 {
        let mut fold = StableHasher::NEW;
        for (node, runtime) in self.runtimes.iter().enumerate() {
            fold.word(u64::from(runtime.status));
            if !runtime.is_down() {
                fold.word(state(node));
            }
            fold.word(u64::from(runtime.storage.log().durable().0));
            runtime.storage.log().entries().for_each(|(_, entry)| {
                fold.word(self.payloads.digest(Payload::Record(entry.record)).fold.short());
            });
            if !runtime.storage.disk().is_unused() {
                fold.word(digest(runtime.storage.disk()).fold.short());
            }
            if runtime.storage.wipes() > 0 {
                fold.word(u64::from(runtime.storage.wipes()));
            }
            runtime.parked.iter().for_each(|parked| fold.word(digest(parked).fold.short()));
            runtime
                .deferred
                .iter()
                .for_each(|effect| fold.word(self.hash_effect(StableHasher::NEW, effect).short()));
        }
        let pending = self.scheduler.pending().map(|event| pending_digest(self, event));
        let sum = pending.fold(0_u128, u128::wrapping_add);
        fold.word(sum as u64);
        fold.word((sum >> 64) as u64);
        fold.end()
    }
}

/// Hashes a pending event, excluding its time and any ids that depend on the order of earlier
/// events.
fn pending_digest(core: &Core, event: &Event) -> u128 {
    let mut fold = StableHasher::NEW;
    match event {
        Event::Deliver(envelope) => {
            fold.word(1 << 32 | u64::from(envelope.from.0) << 16 | u64::from(envelope.to.0));
            fold.word(envelope.digest);
        }
        Event::Timer { node, timer } => {
            fold.word(2 << 32 | u64::from(node.0));
            fold.word(core.payloads.digest(Payload::Timer(*timer)).fold.short());
        }
        Event::DiskDone { node, job, .. } => {
            fold.word(3 << 32 | u64::from(node.0));
            fold.word(digest(job).fold.short());
        }
        Event::Request { op, node } => {
            fold.word(4 << 32 | u64::from(node.0));
            fold.word(u64::from(op.0));
        }
        Event::Response { op, answer, .. } => {
            fold.word(5 << 32 | u64::from(op.0));
            fold.word(digest(answer).fold.short());
        }
        Event::Boot { node, .. } => fold.word(6 << 32 | u64::from(node.0)),
        Event::ServiceDone { node, .. } => fold.word(7 << 32 | u64::from(node.0)),
        _ => return 0, // Scenario inputs are not part of the state.
    }
    fold.end()
}
