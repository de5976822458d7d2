//! The part of the handler API that lets a protocol enforce an order of work.
//!
//! The engine does not interpret a schedule. It carries it, and a state that the nodes share.

use super::Ctx;
use crate::{
    base::time::Duration,
    engine::api::{declarations::Attachment, protocol::Protocol},
};
use std::{any::Any, panic::RefUnwindSafe};

impl<P: Protocol> Ctx<'_, P> {
    /// Returns the order of work that the run must follow, in the protocol's own terms.
    pub(crate) fn schedule(&self) -> &Attachment {
        &self.core.setup.schedule
    }

    #[inline]
    pub(crate) fn is_scheduled(&self) -> bool {
        !self.schedule().is_empty()
    }

    /// Returns a value that all nodes of one run share. It is no part of the state that the model
    /// checker compares, so only a run with a schedule may use it.
    pub(crate) fn run_state<T: Any + Clone + Default + Send + Sync + RefUnwindSafe>(
        &mut self,
    ) -> &mut T {
        debug_assert!(self.is_scheduled(), "only a schedule needs shared state");
        self.core.run_state.get_mut()
    }

    /// Moves the wall clock of every node forward. True time and the timers are not affected.
    pub(crate) fn advance_wall_clocks(&mut self, time: Duration) {
        self.core.runtimes.iter_mut().for_each(|runtime| runtime.clock.advance(time));
    }

    /// Ends the run after this time, unless it ends sooner.
    pub(crate) fn end_run_after(&mut self, time: Duration) {
        self.core.end = self.core.end.min(self.core.now() + time);
    }
}
