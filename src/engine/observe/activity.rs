//! Records which nodes had work before, during and after the faults of each rule.
//!
//! ```text
//!   work    ███ ██ ████            ██
//!   fault               ├── down ──┤       before: the node   during: none   after: the node
//! ```
//!
//! The protocol says what work is, so that heartbeats and polls do not count.

use crate::base::{
    ids::{NodeId, NodeSet},
    table::Table,
    time::Time,
};

#[derive(Clone, Debug, Default)]
pub(crate) struct Activity {
    /// The nodes that have had work so far.
    worked: NodeSet,
    busy: NodeSet,
    /// The number of unfinished inputs that each group of nodes has been sent.
    backlogs: Table<NodeSet, u64>,
    /// By the index of the fault rule.
    outages: Table<u16, Outage>,
    pub(crate) crashed: NodeSet,
}

/// The nodes with work, relative to the faults of one rule.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Outage {
    until: Time,
    pub(crate) before: NodeSet,
    pub(crate) during: NodeSet,
    pub(crate) after: NodeSet,
}

impl Activity {
    pub(super) fn clear(&mut self) {
        (self.worked, self.busy, self.crashed) = Default::default();
        self.backlogs.clear();
        self.outages.clear();
    }

    pub(crate) fn outage(&self, rule: u16) -> Option<Outage> {
        self.outages.get(&rule).copied()
    }

    /// Records that work is sent to these nodes, or done by them.
    pub(crate) fn add_work(&mut self, nodes: NodeSet, now: Time) {
        self.worked = self.worked.union(nodes);
        for outage in self.outages.values_mut() {
            let period = if now <= outage.until { &mut outage.during } else { &mut outage.after };
            *period = period.union(nodes);
        }
    }

    #[inline]
    pub(crate) fn set_busy(&mut self, node: NodeId, is_busy: bool, now: Time) {
        if !is_busy {
            self.busy.remove(node);
        } else if !self.busy.contains(node) {
            self.busy.insert(node);
            self.add_work(NodeSet::of(node), now);
        }
    }

    pub(crate) fn add_input(&mut self, nodes: NodeSet, now: Time) {
        *self.backlogs.entry_or_default(nodes) += 1;
        self.add_work(nodes, now);
    }

    /// An input that is delivered twice also ends twice.
    pub(crate) fn end_input(&mut self, nodes: NodeSet) {
        let backlog = self.backlogs.entry_or_default(nodes);
        *backlog = backlog.saturating_sub(1);
    }

    /// `actor` is the node whose event has triggered the fault.
    pub(crate) fn begin_outage(&mut self, rule: u16, until: Time, actor: Option<NodeId>) {
        let waiting =
            self.backlogs.iter().filter(|(_, count)| **count > 0).map(|(nodes, _)| *nodes);
        let active = waiting.chain(actor.map(NodeSet::of)).fold(self.busy, NodeSet::union);
        let outage = self.outages.entry_or_default(rule);
        outage.until = outage.until.max(until);
        outage.before = self.worked;
        outage.during = outage.during.union(active);
    }

    pub(crate) fn add_crash(&mut self, node: NodeId) {
        self.crashed.insert(node);
        self.busy.remove(node);
    }

    /// Adds the outages of other runs.
    pub(super) fn add(&mut self, other: &Self) {
        self.crashed = self.crashed.union(other.crashed);
        for (rule, theirs) in &other.outages {
            let own = self.outages.entry_or_default(*rule);
            own.before = own.before.union(theirs.before);
            own.during = own.during.union(theirs.during);
            own.after = own.after.union(theirs.after);
        }
    }
}
