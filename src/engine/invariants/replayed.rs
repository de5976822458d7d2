//! Evaluates one invariant, and the protocol's assumptions, in a [replay](crate::engine::replay).
//!
//! ```text
//!   turn ──show──▶ the visible nodes ──check──▶ holds │ broken │ an assumption is false
//! ```

use super::visibility::VisibleNode;
use crate::{
    base::ids::Lsn,
    engine::{
        api::{
            client_history::ClientOperation,
            invariants::{Cluster, Invariant},
        },
        events::invariants::InvariantKind,
        prelude::*,
        replay::{LoggedRecord, handlers::State},
        sim::payloads::RecordSlot,
    },
};
use std::{any::Any, rc::Rc, sync::Arc};

pub(crate) trait ReplayedInvariant {
    fn fork(&self) -> Box<dyn ReplayedInvariant>;
    fn reads_history(&self) -> bool;
    /// Changes what the invariant sees of a node. One that is down has no state.
    fn show(&mut self, node: NodeId, state: Option<&State>, durable: &[LoggedRecord], core: &Core);
    fn has_false_assumption(&mut self, core: &Core) -> bool;
    /// Returns the invariant's message if it is false.
    fn violation(&mut self, history: &[ClientOperation], core: &Core) -> Option<String>;
}

#[derive(Clone)]
pub(super) struct Replayed<P: Protocol> {
    config: Arc<P::Config>,
    invariant: Invariant<P>,
    assumptions: Vec<Invariant<P>>,
    /// Each with the slot of its last record.
    nodes: Vec<(Rc<VisibleNode<P>>, Option<RecordSlot>)>,
}

impl<P: Protocol> Replayed<P> {
    pub(super) fn boxed(
        config: &Arc<P::Config>,
        mut all: Vec<Invariant<P>>,
        name: &str,
    ) -> Option<Box<dyn ReplayedInvariant>> {
        let invariant = all.iter().find(|invariant| invariant.info.name == name)?.clone();
        all.retain(|invariant| invariant.info.kind == InvariantKind::Assumption);
        let down = Rc::new(VisibleNode { state: None, records: Vec::new(), base: Lsn(0) });
        let nodes = vec![(down, None); P::topology(config).len()];
        Some(Box::new(Self { config: Arc::clone(config), invariant, assumptions: all, nodes }))
    }
}

fn check<P: Protocol>(
    invariant: &mut Invariant<P>,
    config: &P::Config,
    nodes: &[(Rc<VisibleNode<P>>, Option<RecordSlot>)],
    history: &[ClientOperation],
    core: &Core,
) -> Result<(), String> {
    invariant.check(&Cluster {
        config,
        names: &core.catalog.nodes,
        visible: &|node| &nodes[usize::from(node.0)].0,
        clock: &|node| core.runtimes[usize::from(node.0)].clock.read(core.now(), core.clock_origin),
        history,
        omitted: NodeSet::default(),
        has_read_states: false.into(),
    })
}

impl<P: Protocol> ReplayedInvariant for Replayed<P> {
    fn fork(&self) -> Box<dyn ReplayedInvariant> {
        Box::new(self.clone())
    }

    fn reads_history(&self) -> bool {
        self.invariant.info.reads_history
    }

    fn show(&mut self, node: NodeId, state: Option<&State>, durable: &[LoggedRecord], core: &Core) {
        let (visible, last) = &mut self.nodes[usize::from(node.0)];
        let visible = Rc::make_mut(visible);
        visible.state = state.map(|state| {
            let state: &dyn Any = state.as_ref();
            state.downcast_ref::<P>().expect("a state has the type of its protocol").clone()
        });

        let last_known = visible.records.len().checked_sub(1).and_then(|index| durable.get(index));
        if last_known.map(|record| record.slot) != *last {
            visible.records.clear();
        }
        for record in &durable[visible.records.len()..] {
            let record = core.payloads.as_any(Payload::Record(record.slot));
            let record = record.downcast_ref::<P::Record>().expect("a slot has a record");
            visible.records.push(record.clone());
        }
        *last = durable.last().map(|record| record.slot);
    }

    fn has_false_assumption(&mut self, core: &Core) -> bool {
        let mut assumptions = self.assumptions.iter_mut();
        assumptions.any(|it| check(it, &self.config, &self.nodes, &[], core).is_err())
    }

    fn violation(&mut self, history: &[ClientOperation], core: &Core) -> Option<String> {
        check(&mut self.invariant, &self.config, &self.nodes, history, core).err()
    }
}
