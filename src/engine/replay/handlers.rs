//! The part of a replay that needs the protocol's types.
//!
//! ```text
//!   state + input ──handle──▶ state, and the effects in the node's list of deferred ones
//! ```
//!
//! It is small, because it is compiled for every protocol. A state is shared with the snapshots until a
//! handler changes it.

use super::{LoggedRecord, inputs::Input};
use crate::engine::{
    api::{context::Ctx, protocol::Logged},
    invariants::replayed::ReplayedInvariant,
    observe::trace::Recording,
    prelude::*,
    sim::{payloads::SlotPolicy, world::SignalSink},
};
use std::{any::Any, fmt::Debug, mem::ManuallyDrop, rc::Rc, sync::Arc};

pub(crate) trait Memory: Any + Debug {}

impl<P: Protocol> Memory for P {}

/// The state of a node, of any protocol.
pub(crate) type State = Rc<dyn Memory>;

pub(super) trait Handlers {
    fn core(&mut self) -> &mut Core;
    /// Runs a seed as usual, up to a time.
    fn run(&mut self, seed: Seed, until: Time, sink: &mut dyn SignalSink);
    /// Returns the state that a log restores.
    fn recover(&self, node: NodeId, log: &[LoggedRecord]) -> State;
    fn handle(&mut self, node: NodeId, state: State, input: Input) -> State;
    fn invariant(&self, name: &str) -> Option<Box<dyn ReplayedInvariant>>;
}

type NewHandlers = dyn Fn() -> Box<dyn Handlers> + Send + Sync;

/// Creates the worlds in which the runs of one simulation are replayed.
#[doc(hidden)]
#[derive(Clone, Default)]
pub struct ReplaySource(Option<Arc<NewHandlers>>);

impl ReplaySource {
    pub(crate) fn of<P: Protocol>(world: &World<P>) -> Self {
        if P::NEEDS_PROGRAM || cfg!(playground_module) {
            return Self(None);
        }
        let config = Arc::clone(&world.config);
        let setup = Arc::clone(&world.core.original_setup);
        let catalog = Arc::clone(&world.core.catalog);
        Self(Some(Arc::new(move || {
            let config = config.clone();
            let setup = setup.clone();
            let catalog = catalog.clone();
            let mut world = World::<P>::with_slots(config, setup, catalog, SlotPolicy::Retained);
            // Only experiments evaluate the invariants.
            world.core.payloads.monitor = None;
            Box::new(world)
        })))
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(super) fn handlers(&self) -> Option<Box<dyn Handlers>> {
        self.0.as_ref().map(|new| new())
    }
}

impl<P: Protocol> Handlers for World<P> {
    fn core(&mut self) -> &mut Core {
        &mut self.core
    }

    fn run(&mut self, seed: Seed, until: Time, sink: &mut dyn SignalSink) {
        self.reset(seed, Recording::HashOnly);
        self.run_until(until, sink);
    }

    fn recover(&self, node: NodeId, log: &[LoggedRecord]) -> State {
        let mut state = P::new(&self.config, node);
        for record in log {
            state.apply(Logged::new(self.core.payloads.records.cloned(record.slot.0)));
        }
        Rc::new(state)
    }

    fn handle(&mut self, node: NodeId, state: State, input: Input) -> State {
        let state: Rc<dyn Any> = state;
        let state = state.downcast::<P>().expect("a state has the type of its protocol");
        // A state whose handler panics is never dropped, since its destructor may panic too.
        let mut state = ManuallyDrop::new(state);
        let own = Rc::make_mut(&mut state);
        let ctx = &mut Ctx::for_bench(node, self.config.as_ref(), &mut self.core);
        match input {
            Input::Boot => own.on_boot(ctx),
            Input::Message { from, message, .. } => {
                own.on_message(from, ctx.payloads().messages.cloned(message.0), ctx);
            }
            Input::Timer(timer) => own.on_timer(ctx.payloads().timers.cloned(timer.0), ctx),
            Input::Request(op) => own.on_request(op, ctx.core().clients.entry(op).operation, ctx),
            Input::Crash => unreachable!("a crash has no handler"),
        }
        ctx.end_session();
        ManuallyDrop::<Rc<P>>::into_inner(state)
    }

    fn invariant(&self, name: &str) -> Option<Box<dyn ReplayedInvariant>> {
        let invariants = P::invariants();
        let replay = invariants.first()?.hooks.replay;
        replay(&self.config, invariants, name)
    }
}
