//! Finds the commit that a fact about a key belongs to, by scanning backwards.
//!
//! ```text
//!   ◀── scan ── holds a=7      the node's last `Commits` or `Applied` since its restart
//! ```
//!
//! Rechecks use this scan; checkers track the scope incrementally (`trackers/commit_scope.rs`).

use super::evidence::emitted_facts;
use crate::{
    base::{ids::NodeSet, order::CollectTree as _},
    checkers::prelude::*,
};
use std::collections::BTreeSet;

pub(crate) use crate::checkers::trackers::commit_scope::{CommitScope, CommitScopes};

/// Returns the commit to which the node's report at `position` belongs, ignoring reports from
/// before its last restart.
pub(crate) fn commit_scope_at(
    signals: &[Signal],
    node: NodeId,
    position: usize,
) -> Option<CommitScope> {
    let before = signals[..position].iter().rev();
    let mut before = before.take_while(|signal| signal.what != SignalKind::Booted(node));
    before.find_map(|signal| match signal.what {
        SignalKind::Stated(at, fact) | SignalKind::Replayed(at, fact) if at == node => {
            CommitScope::of(fact)
        }
        _ => None,
    })
}

/// Returns the replicas that must hold `key`: those in `full`, and every replica that has shared
/// any key with a holder of `key`.
pub(crate) fn responsible_copies(signals: &[Signal], key: u32, full: NodeSet) -> Vec<NodeId> {
    let held = emitted_facts(signals).filter_map(|(at, node, fact)| {
        let Fact::Holds { key, .. } = fact else { return None };
        matches!(commit_scope_at(signals, node, at)?, CommitScope::Copy(_)).then_some((node, key))
    });
    let held: BTreeSet<(NodeId, u32)> = held.collect_tree();
    let of_holders = held.iter().filter(|(copy, _)| held.contains(&(*copy, key)));
    let shared: BTreeSet<u32> = of_holders.map(|(_, other)| *other).collect_tree();
    let peers = held.iter().filter(|(_, other)| shared.contains(other)).map(|(copy, _)| *copy);
    peers.chain(full.iter()).collect_tree::<BTreeSet<_>>().into_iter().collect()
}
