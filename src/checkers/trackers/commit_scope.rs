//! Associates each reported key value with the commit that it belongs to.
//!
//! ```text
//!   source   commits 5 ──▶ holds a=7        the value of a after commit 5
//!   replica  applied 5 ──▶ holds a=7        the value of a at a replica that has applied commit 5
//!            booted    ──▶ holds a=7        commit unknown
//! ```
//!
//! Facts about keys carry no commit number, because most nodes with registers have none. Consumers
//! recover the number by feeding the run's signals to [`CommitScopes`].
//!
//! Limits: a node that is the source of some keys and a replica of others must set the scope before
//! each fact.

use super::transactions::ByNode;
use crate::checkers::trackers::prelude::*;

/// Identifies the commit that produced the row values which a node reports next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitScope {
    /// The node is the source and made this commit.
    Commit(u64),
    /// The node is a replica and has applied this commit of the source.
    Copy(u64),
}

impl CommitScope {
    /// Returns the commit that `fact` announces, at the source or at a replica, if any.
    pub fn of(fact: Fact) -> Option<Self> {
        match fact {
            Fact::Commits { number, .. } => Some(Self::Commit(number)),
            Fact::Applied(number) => Some(Self::Copy(number)),
            _ => None,
        }
    }
}

/// Tracks the current [`CommitScope`] of each node.
#[derive(Clone, Debug, Default)]
pub struct CommitScopes(ByNode<Option<CommitScope>>);

impl CommitScopes {
    /// Processes the next checker event. A restart clears the node's current commit.
    pub fn on_signal(&mut self, signal: &Signal) {
        match signal.what {
            SignalKind::Booted(node) => *self.0.of(node) = None,
            SignalKind::Stated(node, fact) | SignalKind::Replayed(node, fact) => {
                let scope = self.0.of(node);
                *scope = CommitScope::of(fact).or(*scope);
            }
            _ => {}
        }
    }

    /// Returns the commit to which the node's next reported row values belong.
    pub fn of(&self, node: NodeId) -> Option<CommitScope> {
        self.0.get(node).copied().flatten()
    }
}
