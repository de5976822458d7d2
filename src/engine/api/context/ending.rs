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
    /// Returns whether the handler has to wait, or its node is watched or has a pending crash.
    #[inline(always)]
    pub(crate) fn has_epilogue(&mut self) -> bool {
        self.mode != EffectMode::Live || self.core.runtime(self.me).has_epilogue()
    }

    /// Shows the state that the handler has left, if the nodes are watched.
    #[inline(always)]
    pub(crate) fn show_state(&mut self, states: &[P]) {
        if self.core.is_watched {
            self.report_end(states);
        }
    }

    #[cold]
    #[inline(never)]
    fn report_end(&mut self, states: &[P]) {
        let end = HandlerEnd {
            has_crashed: self.mode == EffectMode::Crashed,
            is_waiting: self.force.is_some(),
            deferred_count: self.deferred_count,
        };
        self.core.watch_handler(self.me, &states[usize::from(self.me.0)], end);
    }

    /// Suspends the handler if it has to wait, or carries out its pending crash.
    #[inline(never)]
    pub(crate) fn park_or_crash(&mut self) {
        let Self {
            me, ref mut core, mode, effects_left, deferred_count, force, wait_scope, ..
        } = *self;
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
                    // A session has only collected the effects, so nothing else resumes them.
                    let is_next = job == AsyncJob::Resume && runtime.parked.len() == 1;
                    if self.has_session && is_next && !core.is_paused(me) {
                        core.resume_parked(me, job);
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
