//! Evaluates a protocol's [`Invariant`]s.
//!
//! ```text
//!   handlers, effects, crashes ──`visibility`──▶ changes of what invariants see
//!        ├─▶ `timed`      checks each change of a run; in a rerun, `origins` finds those to cite
//!        └─▶ `untimed::invariant_world`   gives the changes of each transition to the model checker
//! ```
//!
//! This code is generic over the protocol, and is reached only through [`Hooks`]. An invariant's
//! constructor creates those, so the code is not compiled for protocols without invariants.

pub(crate) mod monitor;
mod origins;
pub(crate) mod replayed;
pub(crate) mod timed;
pub(crate) mod visibility;

use super::{
    api::invariants::Invariant,
    observe::watch::Surroundings,
    prelude::*,
    sim::payloads::Slab,
    untimed::{
        erased_world::{ErasedWorld, TypedWorld},
        invariant_world::InvariantWorld,
    },
};
use monitor::{Monitor, Notice};
use replayed::{Replayed, ReplayedInvariant};
use std::sync::Arc;

type Notify<P> =
    fn(&mut Monitor<P>, Notice<'_, P>, &Slab<<P as Protocol>::Record>, &Surroundings<'_>);

type Replay<P> = fn(
    &Arc<<P as Protocol>::Config>,
    Vec<Invariant<P>>,
    &str,
) -> Option<Box<dyn ReplayedInvariant>>;

/// The entry points of the code that only protocols with invariants need.
pub(crate) struct Hooks<P: Protocol> {
    pub(crate) notify: Notify<P>,
    pub(crate) explore: fn(TypedWorld<P>) -> Box<dyn ErasedWorld>,
    pub(crate) replay: Replay<P>,
}

impl<P: Protocol> Hooks<P> {
    pub(crate) fn new() -> Self {
        Self { notify: Monitor::on_notice, explore: InvariantWorld::wrap, replay: Replayed::boxed }
    }
}

#[expect(clippy::expl_impl_clone_on_copy, reason = "deriving both would require `P: Copy`")]
impl<P: Protocol> Clone for Hooks<P> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<P: Protocol> Copy for Hooks<P> {}
