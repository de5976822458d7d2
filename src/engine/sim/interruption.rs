//! An effect whose trigger paused the node, from the pause until the effect is performed.
//!
//! ```text
//!   pause:   stash ──▶ take ──▶ the node's deferred effects
//!   resume:  begin_retry ──▶ the effect skips the triggers that it had passed ──▶ end_retry
//! ```
//!
//! Invariant: between two events, no effect is stashed and no trigger is left to skip.

use super::deferred_effect::Effect;
use crate::engine::faults::injection::MessageFaults;
use serde::Serialize;
use std::fmt::Debug;

/// An effect that a pause interrupted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct InterruptedEffect {
    effect: Effect,
    /// The number of fault-trigger points that the effect had already passed.
    triggers_passed: u8,
    /// The message faults (loss, delay, duplication) injected before the pause.
    #[serde(skip)]
    faults: MessageFaults,
}

impl InterruptedEffect {
    pub(super) fn modifies_storage(&self) -> bool {
        self.effect.modifies_storage()
    }

    pub(crate) fn effect(&self) -> &Effect {
        &self.effect
    }

    pub(super) fn triggers_passed(&self) -> u8 {
        self.triggers_passed
    }
}

/// The effect that is being interrupted or retried, if any.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interruption {
    stashed: Option<Box<InterruptedEffect>>,
    /// The number of fault-trigger points to skip on retry because they ran before the pause.
    triggers_to_skip: u8,
    /// The message faults (loss, delay, duplication) injected before the pause.
    faults: MessageFaults,
}

impl Interruption {
    pub(crate) fn reset(&mut self) {
        *self = Self::default();
    }

    pub(super) fn stash(&mut self, effect: Effect, triggers_passed: u8, faults: MessageFaults) {
        self.stashed = Some(Box::new(InterruptedEffect { effect, triggers_passed, faults }));
    }

    pub(crate) fn has_stashed(&self) -> bool {
        self.stashed.is_some()
    }

    /// Takes the interrupted effect, for the caller to queue.
    pub(crate) fn take(&mut self) -> Option<Effect> {
        self.stashed.take().map(Effect::Interrupted)
    }

    /// Returns the interrupted effect to retry, and arranges to skip the fault triggers that
    /// already ran for it.
    pub(super) fn begin_retry(&mut self, interrupted: InterruptedEffect) -> Effect {
        (self.triggers_to_skip, self.faults) = (interrupted.triggers_passed, interrupted.faults);
        interrupted.effect
    }

    pub(super) fn end_retry(&mut self) {
        self.triggers_to_skip = 0;
    }

    #[inline]
    pub(super) fn has_triggers_to_skip(&self) -> bool {
        self.triggers_to_skip > 0
    }

    /// Returns whether the next fault-trigger point already ran before the pause. If so, decrements
    /// the number left to skip.
    #[inline]
    pub(crate) fn skip_triggers(&mut self) -> bool {
        let skips = self.has_triggers_to_skip();
        self.triggers_to_skip -= u8::from(skips);
        skips
    }

    /// Returns the message faults (loss, delay, duplication) injected before the pause.
    pub(crate) fn message_faults(&self) -> MessageFaults {
        self.faults
    }

    pub(crate) fn assert_invariants(&self) {
        assert!(self.stashed.is_none(), "an interrupted effect is queued at once");
        assert!(!self.has_triggers_to_skip(), "a retry ends within its event");
    }
}
