//! Finds the earlier changes that a violation needed, in a rerun.
//!
//! ```text
//!   violation: n1 and n3 both lead term 1
//!   n1 over time, beside the others as they were then:   holds · holds · fails · fails
//!                                                                        └─ its origin at n1
//! ```
//!
//! An invariant does not say which nodes it is about. So each state of a node is tried in place of
//! its state at the violation, and the last change from holding to failing is cited. The rerun knows
//! the violation in advance, so it keeps no history. Of several nodes that would each do for the
//! violation, all but one are first replaced by their initial states.
//!
//! An invariant with a memory is tried with a copy of the memory as it was at the violation. The last
//! change that altered the memory is cited too.

use super::visibility::{NodeVisibility, VisibleNode};
use crate::{
    base::order::Order as _,
    engine::{
        api::{
            client_history::ClientOperation,
            invariants::{Cluster, Invariant},
        },
        events::invariants::{Change, InvariantKind},
        observe::watch::Surroundings,
        prelude::*,
    },
};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The cluster that violated an invariant.
#[derive(Clone)]
pub(super) struct Counterexample<P: Protocol> {
    index: usize,
    /// With its memory as the failed check has left it.
    invariant: Invariant<P>,
    nodes: Vec<VisibleNode<P>>,
    clocks: Vec<Time>,
    history: Vec<ClientOperation>,
    omitted: NodeSet,
}

impl<P: Protocol> Counterexample<P> {
    pub(super) fn of(
        (index, invariant): (usize, &Invariant<P>),
        omitted: NodeSet,
        nodes: &[NodeVisibility<P>],
        history: &[ClientOperation],
        run: &Surroundings<'_>,
    ) -> Self {
        let clocks = (0..nodes.len() as u16).map(|node| run.clock(NodeId(node))).collect();
        let nodes = nodes.iter().map(|node| node.visible.clone()).collect();
        Self {
            index,
            invariant: invariant.clone(),
            nodes,
            clocks,
            history: history.to_vec(),
            omitted,
        }
    }
}

#[derive(Clone)]
pub(super) struct OriginSearch<P: Protocol> {
    counterexample: Counterexample<P>,
    /// For each node, whether the invariant holds with its current state in the counterexample.
    holds: Vec<bool>,
    origins: Vec<Option<Change>>,
    memory_digest: u128,
    /// The last two changes that altered the memory. The violation itself may be the last.
    memory_changes: [Option<Change>; 2],
}

impl<P: Protocol> OriginSearch<P> {
    pub(super) fn new(counterexample: Counterexample<P>) -> Self {
        let origins = vec![None; counterexample.nodes.len()];
        let memory_changes = [None; 2];
        Self { counterexample, holds: Vec::new(), origins, memory_digest: 0, memory_changes }
    }

    pub(super) fn invariant(&self) -> usize {
        self.counterexample.index
    }

    pub(super) fn start(
        &mut self,
        invariant: &Invariant<P>,
        config: &P::Config,
        nodes: &[NodeVisibility<P>],
        run: &Surroundings<'_>,
    ) {
        if invariant.info.has_memory {
            self.memory_digest = invariant.condition.memory_digest();
            // A check that has overwritten what it compared with does not fail a second time.
            if self.check_with(None, config, nodes, run).is_ok() {
                return;
            }
        }
        let ids = (0..nodes.len() as u16).map(NodeId);
        if invariant.info.kind == InvariantKind::Always {
            let message = self.check_with(None, config, nodes, run);
            for node in ids.clone().rev() {
                if self.check_with(Some(node), config, nodes, run) == message {
                    let index = usize::from(node.0);
                    self.counterexample.nodes[index] = nodes[index].visible.clone();
                }
            }
        }
        for node in ids {
            let holds = self.check_with(Some(node), config, nodes, run).is_ok();
            self.holds.push(holds);
        }
    }

    /// Takes a change after which the invariant has been checked.
    pub(super) fn on_change(
        &mut self,
        change: Change,
        invariant: &Invariant<P>,
        config: &P::Config,
        nodes: &[NodeVisibility<P>],
        run: &Surroundings<'_>,
    ) {
        if invariant.info.has_memory {
            let digest = invariant.condition.memory_digest();
            if std::mem::replace(&mut self.memory_digest, digest) != digest {
                self.memory_changes = [self.memory_changes[1], Some(change)];
            }
        }
        if self.holds.is_empty() {
            return;
        }
        let index = usize::from(change.node.0);
        let holds = self.check_with(Some(change.node), config, nodes, run).is_ok();
        if std::mem::replace(&mut self.holds[index], holds) && !holds {
            self.origins[index] = Some(change);
        }
    }

    /// Checks the counterexample with the current state of one node. No run need reach this mixture,
    /// so the invariant may panic on it, which counts as holding.
    fn check_with(
        &self,
        replaced: Option<NodeId>,
        config: &P::Config,
        nodes: &[NodeVisibility<P>],
        run: &Surroundings<'_>,
    ) -> Result<(), String> {
        let Counterexample { invariant, nodes: violating, clocks, history, omitted, .. } =
            &self.counterexample;
        let cluster = Cluster {
            config,
            names: &run.catalog.nodes,
            visible: &|node| match Some(node) == replaced {
                true => &nodes[usize::from(node.0)].visible,
                false => &violating[usize::from(node.0)],
            },
            clock: &|node| clocks[usize::from(node.0)],
            history,
            omitted: *omitted,
            has_read_states: false.into(),
        };
        let check = AssertUnwindSafe(|| invariant.clone().check(&cluster));
        catch_unwind(check).unwrap_or(Ok(()))
    }

    pub(super) fn add_origins_to(self, changes: &mut Vec<Change>) {
        for origin in self.origins.into_iter().chain(self.memory_changes).flatten() {
            if changes.iter().all(|known| known.event != origin.event) {
                changes.push(origin);
            }
        }
        changes.order_by_key(|change| (change.at, change.event));
    }
}
