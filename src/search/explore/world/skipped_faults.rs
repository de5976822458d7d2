//! Finds a written crash that takes part in no path which the search judges.
//!
//! ```text
//!   every path on which its nodes crash breaks an assumption ──┐
//!   it wipes a disk, and the scenario's budget allows none ────┴─▶ the search proves nothing about it
//! ```
//!
//! A search without a budget of crashes is exempt, because its verdict says that it has none.

use super::{WorldModel, WorldState};
use crate::{base::ids::NodeId, search::explore::scope::WrittenCrash};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A crash on some path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct SeenCrash {
    node: u16,
    is_wipe: bool,
    /// Whether the state after it breaks an assumption.
    is_discarded: bool,
}

impl WorldModel {
    /// Notes the crash of `node`, if the step from `before` to `after` has one.
    pub(super) fn note_crash(&self, node: NodeId, before: &WorldState, after: &WorldState) {
        // No assumption is checked without invariants, or until every node has booted.
        if before.budgets_left.crashes == after.budgets_left.crashes || before.invariants.is_none()
        {
            return;
        }
        let cache = &mut *self.cache.borrow_mut();
        let is_wipe = after.wipes_left < before.wipes_left;
        let is_discarded = after.is_discarded(cache);
        cache.seen_crashes.insert(SeenCrash { node: node.0, is_wipe, is_discarded });
    }

    /// Describes the first written crash that was skipped, and that no judged path so far has.
    pub(crate) fn skipped_fault(&self) -> Option<String> {
        if self.options.budgets.crashes == 0 {
            return None;
        }
        let seen = self.exploration_coverage().seen_crashes;
        for crash @ WrittenCrash { id, is_wipe, .. } in &self.scope.written_crashes {
            if *is_wipe && self.scope.wipes_max == 0 {
                return Some(format!(
                    "the `budget` allows no wiped node, so no path has the fault `{id}`"
                ));
            }
            if is_seen(crash, &seen, true) && !is_seen(crash, &seen, false) {
                return Some(format!(
                    "the protocol's assumptions discard every path with the fault `{id}`"
                ));
            }
        }
        None
    }
}

fn is_seen(crash: &WrittenCrash, seen: &BTreeSet<SeenCrash>, is_discarded: bool) -> bool {
    let is_wipe = crash.is_wipe;
    crash.nodes.iter().any(|node| seen.contains(&SeenCrash { node: node.0, is_wipe, is_discarded }))
}
