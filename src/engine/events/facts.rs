//! Facts: the meaning of log records, in a vocabulary shared by all checkers.
//!
//! ```text
//!   Record ──Protocol::facts──▶ Fact ──▶ checkers consume them one by one
//! ```
//!
//! A checker that read records would work for only one protocol, and one that scanned all logs
//! would cost more than the run. Instead, a protocol translates each record when it takes effect: a
//! forced record once it is durable, and an unforced one when it is written, since the protocol
//! acts on it immediately. After a crash the surviving log is translated again, so a checker sees
//! both what a node emitted and what it recovered.
//!
//! Limits: only facts from records are replayed after a crash. Those from `Ctx::emit`,
//! `Ctx::emit_event` and `Protocol::final_facts` are reported once.

use super::{
    custom::CustomType as _,
    signal::{Signal, SignalKind},
};
use crate::base::ids::{NodeId, NodeSet, TxnId};
use crate::base::list::List;

/// The outcome of a transaction.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum Decision {
    /// All of its changes take effect.
    Commit,
    /// None of its changes take effect.
    Abort,
}

/// A participant's vote in an atomic commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Vote {
    /// The participant is prepared and will not abort unilaterally.
    Yes,
    /// The participant has aborted.
    No,
}

/// A protocol-independent event that checkers consume, usually derived from a log record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub enum Fact {
    /// A participant voted on a transaction. A Yes leaves it in doubt until it has decided.
    Voted(TxnId, Vote),
    /// A participant voted No without an fsync. If a crash loses the vote, it may still vote Yes.
    Declined(TxnId),
    /// A node reached a decision.
    Decided(TxnId, Decision),
    /// The decision was caused by a timeout.
    TimedOut(TxnId),
    /// The commit depends on the Yes votes of exactly these nodes.
    #[doc(alias = "depends_on")]
    RestsOn(TxnId, NodeSet),
    /// A node retains the state of a decided transaction.
    Remembers(TxnId),
    /// A node has discarded the state of a transaction.
    Forgot(TxnId),
    /// A node staged a write that applies if the transaction commits. The key is locked until then.
    Stages {
        /// The transaction.
        txn: TxnId,
        /// The key written.
        key: u32,
        /// The current value.
        before: i64,
        /// The value after the commit.
        after: i64,
    },
    /// An item was accepted for delivery.
    Accepted(u64),
    /// An item took effect at its receiver.
    TookEffect(u64),
    /// A replica stores a value in a register. With `beside == 0` it replaces all previous values;
    /// otherwise it is a sibling of the values that the same record emitted before it.
    #[doc(alias = "stores")]
    Holds {
        /// The register's key.
        key: u32,
        /// The stored value.
        value: i64,
        /// The value's index among its siblings.
        #[doc(alias = "sibling")]
        beside: u16,
    },
    /// A node appended a change to its write-ahead log, so far only in the page cache.
    Logged {
        /// The log sequence number, consecutive from 1.
        lsn: u64,
        /// The key written.
        key: u32,
        /// The new value.
        value: i64,
    },
    /// All changes up to this position are synced, as far as the node can know.
    Synced(u64),
    /// The replicated change at this position is visible to readers on this node.
    Applied(u64),
    /// A node recovered all changes up to this position, from its own log or its predecessor's, and
    /// starts serving. A `Holds` event follows for each key.
    Recovered(u64),
    /// A node found corruption at this position and refuses to serve.
    Refuses(u64),
    /// Declares one step of a saga when the saga starts.
    Planned {
        /// The saga's id.
        saga: u64,
        /// The step's index, from 0.
        step: u16,
        /// A bit mask of the steps that this one depends on.
        after: u32,
        /// Whether the step can be compensated or retried.
        kind: StepKind,
    },
    /// A step took effect at its resource.
    DidStep(u64, u16),
    /// A step's compensation took effect at its resource.
    UndidStep(u64, u16),
    /// A compensation arrived before its step, so the resource will reject the step.
    Tombstoned(u64, u16),
    /// A step or compensation changed a balance.
    Moves {
        /// The saga's id.
        saga: u64,
        /// The account whose balance changed.
        account: u32,
        /// The signed amount.
        by: i64,
    },
    /// A saga finished.
    SagaEnded(u64, SagaOutcome),
    /// A node deleted the value of a register.
    #[doc(alias = "deleted")]
    Lacks {
        /// The register's key.
        key: u32,
    },
    /// A database committed a change that must be published.
    Commits {
        /// The position in commit order, from 1.
        number: u64,
        /// The changed key. Events for one key must be delivered in commit order.
        key: u32,
        /// The id of the event that announces the change.
        event: u64,
    },
    /// A broker appended an event to its log, visible to consumers. Emitted again for each
    /// duplicate.
    Publishes {
        /// The changed key.
        key: u32,
        /// The event's id.
        event: u64,
    },
    /// A resource was charged.
    Charges {
        /// The idempotency key.
        key: u64,
        /// The amount charged.
        amount: i64,
    },
    /// A custom fact, interpreted only by its protocol and that protocol's checkers.
    #[doc(alias = "custom")]
    Own {
        /// A protocol-defined type tag.
        kind: u32,
        /// A protocol-defined key.
        key: u64,
        /// A protocol-defined value.
        value: i64,
    },
}

/// The nodes that must report each register: a ring of the first `nodes` nodes.
/// Key `k` belongs on `copies` consecutive nodes, starting at node `k mod nodes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Placement {
    pub(crate) nodes: u16,
    pub(crate) copies: u16,
}

impl Placement {
    /// Places every register on each of the first `nodes` nodes.
    pub(crate) fn full(nodes: u16) -> Self {
        Self { nodes, copies: nodes }
    }

    /// Returns the nodes that must store the register.
    pub(crate) fn homes(self, key: u32) -> NodeSet {
        (0..self.nodes).map(NodeId).filter(|node| self.is_home(*node, key)).collect()
    }

    /// Returns whether `node` must store the register.
    pub(crate) fn is_home(self, node: NodeId, key: u32) -> bool {
        let node = u32::from(node.0);
        let nodes = u32::from(self.nodes);
        node < nodes && (node + nodes - key % nodes) % nodes < self.copies.into()
    }
}

impl MovedKeys {
    /// Returns the homes of a register after this move.
    pub(crate) fn applied_to(&self, homes: NodeSet) -> NodeSet {
        if homes.contains(self.from) && !homes.contains(self.to) {
            homes.minus(NodeSet::of(self.from)).with(self.to)
        } else {
            homes
        }
    }
}

impl LeftFaulty {
    /// Returns the node that a checker event reports as left faulty, if any.
    #[inline]
    pub(crate) fn node(signal: &Signal) -> Option<NodeId> {
        match signal.what {
            SignalKind::Stated(node, Fact::Own { kind, .. }) if kind == Self::INFO.kind => {
                Some(node)
            }
            _ => None,
        }
    }
}

crate::words! {
    /// Identifies, in `changes`, the exact set of updates that produced the register value in the
    /// preceding checker event.
    pub struct ComesOf { changes: u64 }

    /// The quiet tail did not repair this node: it is up, but partitioned, paused, slow or stalled.
    pub(crate) struct LeftFaulty {}

    /// The node `to` has replaced `from` as a home of each register of which it was no home.
    pub(crate) struct MovedKeys { from: NodeId, to: NodeId }

    /// A row has a foreign key to another row, which must exist as long as it does.
    pub struct RefersTo { row: u32, to: u32 }

    /// A deleted row was permanently removed and cannot be restored.
    pub struct Purged { row: u32 }

    /// A full table scan, with its counts of rows, live rows and bytes.
    pub struct Scanned { rows: u32, live: u32, bytes: u64 }

    /// A client requests that a deleted row be restored.
    pub struct Restore { row: u32 }
}

crate::settings! {
    /// The recovery behaviour of a saga step.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
    pub enum StepKind {
        /// The step can be compensated.
        Compensable,
        /// The step can be compensated, but partial recovery keeps it.
        Kept,
        /// The point of no return: after this step the saga only moves forward.
        Pivot,
        /// The step follows the pivot and eventually succeeds if retried.
        Retriable,
    }
}

/// The outcome of a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename = "SagaEnd")]
pub enum SagaOutcome {
    /// All steps are done.
    Done,
    /// All completed steps were compensated.
    Compensated,
    /// All completed steps were compensated, except those marked `Kept`.
    Partial,
    /// The saga awaits manual intervention.
    Parked,
}

/// The events that one log record reports to the checkers, in order.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    pub(super) emitted: Vec<Fact>,
    /// A reusable buffer for encoding protocol-defined checker events.
    pub(crate) encode_buffer: List<i64>,
}

impl Facts {
    /// Reports an event to the checkers.
    #[inline]
    pub fn emit(&mut self, fact: Fact) {
        self.emitted.push(fact);
    }

    /// Removes and returns the checker events, keeping the allocation.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = Fact> {
        self.emitted.drain(..)
    }

    /// Returns the checker events emitted so far.
    pub fn as_slice(&self) -> &[Fact] {
        &self.emitted
    }
}
