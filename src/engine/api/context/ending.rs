//! The end of a handler, when it does more than return.
//!
//! ```text
//!   handler returns ──▶ watched? show its state ──▶ crash │ park its deferred effects
//! ```

use super::{AwaitedJob, Ctx, EffectMode};
use crate::engine::{
    observe::watch::HandlerEnd,
    prelude::*,
    sim::{
        deferred_effect::{ParkedHandler, WaitScope},
        node::FORCING,
    },
};

impl<P: Protocol> Ctx<'_, P> {
    /// Ends the handler, which has left its node in `state`: suspends it if it has to wait, or
    /// carries out its pending crash.
    #[inline(always)]
    pub(crate) fn finish(&mut self, state: &P) {
        if self.mode != EffectMode::Live || self.core.runtime(self.me).has_epilogue() {
            self.park_or_crash(state);
        }
    }

    #[inline(never)]
    fn park_or_crash(&mut self, state: &P) {
        let Self {
            me, ref mut core, mode, effects_left, deferred_count, force, wait_scope, ..
        } = *self;
        if core.runtime(me).is_watched() {
            let has_crashed = mode == EffectMode::Crashed;
            let end = HandlerEnd { has_crashed, is_waiting: force.is_some(), deferred_count };
            core.watch_handler(me, state, end);
        }

        let runtime = core.runtime(me);
        if let Some(crash) = runtime.pending_crash() {
            crash.effects_left = effects_left;
        }
        match mode {
            EffectMode::Crashed => core.crash_in_handler(me),
            EffectMode::Live => core.end_handler(me),
            // A pending crash may belong to the handler that is still parked.
            EffectMode::BehindForce | EffectMode::Overtaking => {}
            EffectMode::Parked => {
                if let Some(AwaitedJob { job, step, label }) = force {
                    runtime.parked.push_back(ParkedHandler {
                        waits_for: job,
                        effect_count: deferred_count,
                        step,
                        label,
                    });
                    if wait_scope == WaitScope::Node {
                        runtime.status |= FORCING;
                    }
                } else {
                    let last = runtime.parked.back_mut();
                    last.expect("effects wait only for an unfinished force").effect_count +=
                        deferred_count;
                }
            }
        }
    }
}
