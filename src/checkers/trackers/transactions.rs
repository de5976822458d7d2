//! Tracks each node's view of each transaction, and whether faults have ended.
//!
//! ```text
//!   Stated, Replayed ──▶ update        Booted ──▶ the view is cleared, then rebuilt by replay
//!   Crashed ──▶ down: the view is retained until the restart
//! ```
//!
//! Several checkers share this tracker for the *current* state; each keeps its own record of past
//! facts. The state is a vector by node of maps by transaction, because it grows with the run and
//! concurrent transactions arrive out of order. In a single table keyed by (node, transaction),
//! every insertion would shift the entries of all later nodes.
//!
//! Limits: only facts about transactions are tracked. If a node decides twice, the later decision
//! wins.

use crate::{
    base::{
        digest::StableHasher,
        ids::{NodeSet, TxnId},
        table::DenseMap,
    },
    checkers::trackers::prelude::*,
    engine::events::facts::{Decision, LeftFaulty, Vote},
};

/// One node's view of one transaction.
#[derive(Clone, Copy, Debug, Default)]
pub struct TxnView {
    /// The node's first Yes vote, if any.
    pub yes: Option<Signal>,
    /// The node's decision, if any.
    pub decided: Option<Decision>,
    /// The `Remembers` event, present while the node retains the decided transaction's state.
    pub remembers: Option<Signal>,
}

/// Every node's current view of every transaction.
#[derive(Clone, Debug, Default)]
pub struct TxnTracker {
    nodes: ByNode<NodeTxns>,
}

#[derive(Clone, Debug, Default)]
struct NodeTxns {
    down: bool,
    txns: DenseMap<TxnId, TxnView>,
}

impl TxnTracker {
    /// Clears all transactions and marks every node as up.
    pub fn reset(&mut self) {
        for state in self.nodes.iter_mut() {
            state.down = false;
            state.txns.clear();
        }
    }

    /// Updates the tracker with the run's next event.
    pub fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact) => {
                self.apply_fact(node, fact, signal);
            }
            SignalKind::Crashed(node) => self.nodes.of(node).down = true,
            SignalKind::Booted(node) => {
                let state = self.nodes.of(node);
                state.down = false;
                state.txns.clear();
            }
            SignalKind::Invoked(..)
            | SignalKind::Ended(..)
            | SignalKind::Disturbed
            | SignalKind::Healed => {}
        }
    }

    fn apply_fact(&mut self, node: NodeId, fact: Fact, signal: &Signal) {
        let txns = &mut self.nodes.of(node).txns;
        match fact {
            // A repeated vote keeps the time of the first.
            Fact::Voted(txn, Vote::Yes) => {
                txns.entry_or_default(txn).yes.get_or_insert(*signal);
            }
            Fact::Decided(txn, decision) => txns.entry_or_default(txn).decided = Some(decision),
            Fact::Remembers(txn) => txns.entry_or_default(txn).remembers = Some(*signal),
            Fact::Forgot(txn) => txns.entry_or_default(txn).remembers = None,
            // No other fact changes the view of a transaction.
            _ => {}
        }
    }

    /// Iterates over the transaction views of the nodes that are up.
    pub fn live_views(&self) -> impl Iterator<Item = (NodeId, TxnId, &TxnView)> {
        let live = self.nodes.iter().filter(|(_, state)| !state.down);
        live.flat_map(|(node, state)| state.txns.iter().map(move |(&txn, view)| (node, txn, view)))
    }

    /// Hashes every node's up/down status and the views of live nodes. A crashed node's view is
    /// omitted because its restart rebuilds it.
    pub fn fold(&self, fold: &mut StableHasher) {
        for (node, state) in self.nodes.iter() {
            fold.words([u64::from(node.0), u64::from(state.down)]);
        }
        for (node, txn, view) in self.live_views() {
            let decided = match view.decided {
                None => 0,
                Some(Decision::Commit) => 1,
                Some(Decision::Abort) => 2,
            };
            fold.words([u64::from(node.0), u64::from(txn.0)]);
            fold.words([decided, u64::from(view.yes.is_some())]);
        }
    }

    /// Returns whether the node is down.
    pub fn is_down(&self, node: NodeId) -> bool {
        self.nodes.get(node).is_some_and(|state| state.down)
    }

    /// Returns whether any node is down.
    pub fn is_any_down(&self) -> bool {
        self.nodes.iter().any(|(_, state)| state.down)
    }

    /// Returns a node's view of a transaction.
    pub fn get(&self, node: NodeId, txn: TxnId) -> TxnView {
        let state = self.nodes.get(node);
        state.and_then(|state| state.txns.get(&txn)).copied().unwrap_or_default()
    }
}

/// One value per node, created on first mutable access.
#[derive(Clone, Debug, Default)]
pub struct ByNode<T>(Vec<T>);

impl<T: Default> ByNode<T> {
    /// Returns the node's value, inserting the default if necessary.
    pub fn of(&mut self, node: NodeId) -> &mut T {
        let index = usize::from(node.0);
        if index >= self.0.len() {
            self.0.resize_with(index + 1, T::default);
        }
        &mut self.0[index]
    }

    /// Returns the node's value, if it has been created.
    pub fn get(&self, node: NodeId) -> Option<&T> {
        self.0.get(usize::from(node.0))
    }

    /// Iterates over the nodes and their values.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &T)> {
        self.0.iter().enumerate().map(|(index, value)| (NodeId(index as u16), value))
    }

    /// Iterates mutably over the values.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut()
    }
}

/// Tracks whether any fault has taken effect and whether faults have ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct FaultStatus {
    disturbed: bool,
    healed: Option<Signal>,
    /// Whether healing skipped a node whose crash is temporary, which a repeated `Healed` signals.
    has_unhealed_crash: bool,
    left_faulty: NodeSet,
}

impl FaultStatus {
    /// Updates the tracker with the run's next event.
    #[inline]
    pub fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Disturbed | SignalKind::Crashed(_) => self.disturbed = true,
            SignalKind::Healed => {
                let previous = self.healed.replace(*signal);
                self.has_unhealed_crash |= signal.leaves_node_down(previous.map(|it| it.at));
            }
            _ => {
                // A log may have more nodes than a set holds.
                if let Some(node) = LeftFaulty::node(signal).filter(|node| node.0 < 64) {
                    self.left_faulty.insert(node);
                }
            }
        }
    }

    /// Returns whether any fault has taken effect. A crash always counts.
    pub fn is_disturbed(&self) -> bool {
        self.disturbed
    }

    /// Returns the event that marked the end of fault injection, if any.
    pub fn healed(&self) -> Option<Signal> {
        self.healed
    }

    /// Returns whether a node that is down now will never restart, so that its data counts as lost.
    pub(crate) fn are_crashes_final(&self) -> bool {
        self.healed.is_some() && !self.has_unhealed_crash
    }

    /// Returns the nodes that are up but stayed faulty when fault injection ended. They cannot be
    /// expected to catch up.
    pub(crate) fn left_faulty(&self) -> NodeSet {
        self.left_faulty
    }

    /// Returns whether the node is among [`Self::left_faulty`].
    pub(crate) fn is_left_faulty(&self, node: NodeId) -> bool {
        self.left_faulty.iter().any(|faulty| faulty == node)
    }

    /// Returns whether faults have ended or never occurred, so that liveness can be checked.
    pub fn is_settled(&self) -> bool {
        self.healed.is_some() || !self.disturbed
    }
}
