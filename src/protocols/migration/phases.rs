//! The phases of a migration, and how each routes reads and writes.
//!
//! ```text
//!                    old only · dual write · backfill · verify · switch reads · stop old writes · take down
//!   reads            old                                         new
//!   writes           old        old, then new                                   new
//!   rollback                    old only, immediately                           migrate from new to old
//! ```
//!
//! During dual writes the old store is written first, so it has everything that the new store
//! returns and a rollback is immediate. Switching to the new store must wait for backfill and
//! verification.

use super::settings::Approach;
use crate::{base::debug_text::debug_text, base::ids::NodeId, vocabulary::patterns::Moves};
use serde::{Deserialize, Serialize};

/// The shared store that initially holds all tables.
const OLD_STORE: NodeId = NodeId(2);

crate::settings! {
    /// A phase of a table's migration.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub enum Phase {
        /// Only the old store is read and written.
        OldOnly,
        /// Both stores get each change.
        DualWrite,
        /// Existing rows are copied to the new store.
        Backfill,
        /// The stores are compared and reconciled.
        Verify,
        /// Reads go to the new store.
        SwitchReads,
        /// The old store gets no more changes.
        StopOldWrites,
        /// The old table is removed.
        TakeDown,
    }
}

/// The direction in which a table is migrating.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Heading")]
pub enum Direction {
    /// From the old store to the new one.
    Forth,
    /// From the new store to the old one, for a rollback after writes to the old store have
    /// stopped.
    Back,
}

/// The progress of the whole migration. Tables before `table` have migrated; later ones have not
/// started.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Stage")]
pub struct MigrationStage {
    /// The number of phase changes so far, including rollbacks.
    pub(super) number: u32,
    pub(super) table: u16,
    pub(super) tables: u16,
    pub(super) phase: Phase,
    heading: Direction,
    /// Whether the planned rollback has already happened.
    has_turned: bool,
}

debug_text!(MigrationStage {
    Self { number, table, tables, phase, heading, has_turned } =>
        "({phase:?}, table {table:?} of {tables:?}, phase number {number:?}, direction \
         {heading:?}, rolled back {has_turned:?})";
});

/// The stores that serve reads and writes of a row.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoreRouting {
    pub(super) reads: NodeId,
    /// The stores that the application writes to, in order.
    pub(super) writes: [Option<NodeId>; 2],
    /// The second store, to which the first forwards each write, if forwarding is in use.
    pub(super) forward_to: Option<NodeId>,
}

impl MigrationStage {
    pub(super) fn is_rolling_back(&self) -> bool {
        self.heading == Direction::Back
    }

    pub(super) fn first(tables: u16) -> Self {
        let phase = Phase::OldOnly;
        let heading = Direction::Forth;
        Self { number: 0, table: 0, tables, phase, heading, has_turned: false }
    }

    /// Whether all tables have moved.
    pub(super) fn is_complete(&self) -> bool {
        self.table == self.tables
    }

    /// Whether `key` belongs to the table being migrated.
    pub(super) fn is_migrating(&self, key: u32) -> bool {
        key % u32::from(self.tables) == u32::from(self.table)
    }

    /// Returns the source and destination stores of the migrating table.
    pub(super) fn stores(&self) -> (NodeId, NodeId) {
        match self.heading {
            Direction::Forth => (OLD_STORE, new_store(self.table)),
            Direction::Back => (new_store(self.table), OLD_STORE),
        }
    }

    /// Builds the checker event for this stage. Its phase is 0 once all tables have migrated.
    pub(super) fn to_fact(self) -> Moves {
        let last = Self { table: self.table.min(self.tables - 1), ..self };
        let (from, to) = last.stores();
        let phase = if self.is_complete() { 0 } else { self.phase as u32 + 1 };
        Moves { table: last.table.into(), of: self.tables.into(), phase, from, to }
    }

    /// Whether reads can fall back to the source store immediately.
    pub(super) fn can_fall_back(&self) -> bool {
        (Phase::DualWrite..=Phase::SwitchReads).contains(&self.phase)
    }

    /// Returns the following stage, or the rollback if one is planned after this phase.
    pub(super) fn next(&self, turn_back: Option<Phase>) -> Self {
        if turn_back == Some(self.phase) && !self.has_turned {
            return Self { has_turned: true, ..self.roll_back() };
        }
        let next = Self { number: self.number + 1, ..*self };
        match (self.phase, self.heading) {
            (Phase::OldOnly, _) => Self { phase: Phase::DualWrite, ..next },
            (Phase::DualWrite, _) => Self { phase: Phase::Backfill, ..next },
            (Phase::Backfill, _) => Self { phase: Phase::Verify, ..next },
            (Phase::Verify, _) => Self { phase: Phase::SwitchReads, ..next },
            (Phase::SwitchReads, _) => Self { phase: Phase::StopOldWrites, ..next },
            (Phase::StopOldWrites, _) => Self { phase: Phase::TakeDown, ..next },
            (Phase::TakeDown, Direction::Forth) => {
                Self { phase: Phase::OldOnly, table: self.table + 1, ..next }
            }
            (Phase::TakeDown, Direction::Back) => {
                Self { phase: Phase::OldOnly, heading: Direction::Forth, ..next }
            }
        }
    }

    /// Returns the stage after a rollback. Once the old store is stale, a rollback is a full
    /// migration in reverse.
    pub(super) fn roll_back(&self) -> Self {
        let next = Self { number: self.number + 1, ..*self };
        match (self.phase, self.heading) {
            (Phase::StopOldWrites | Phase::TakeDown, Direction::Forth) => {
                Self { phase: Phase::DualWrite, heading: Direction::Back, ..next }
            }
            (Phase::StopOldWrites | Phase::TakeDown, Direction::Back) => {
                Self { phase: Phase::DualWrite, heading: Direction::Forth, ..next }
            }
            _ => Self { phase: Phase::OldOnly, ..next },
        }
    }

    /// Returns the routing for `key` in this stage.
    pub(super) fn routes(&self, key: u32, approach: Approach) -> StoreRouting {
        let only =
            |store| StoreRouting { reads: store, writes: [Some(store), None], forward_to: None };
        if !self.is_migrating(key) {
            let table = (key % u32::from(self.tables)) as u16;
            return only(if table < self.table { new_store(table) } else { OLD_STORE });
        }
        let (from, to) = self.stores();
        let reads = if self.phase < Phase::SwitchReads { from } else { to };
        match (self.phase, approach) {
            (Phase::OldOnly, _) => only(from),
            (Phase::StopOldWrites | Phase::TakeDown, _) => only(to),
            (_, Approach::DualWrites) => {
                StoreRouting { reads, writes: [Some(from), Some(to)], forward_to: None }
            }
            (_, Approach::Events) => {
                let forward_to = if reads == from { to } else { from };
                StoreRouting { reads, writes: [Some(reads), None], forward_to: Some(forward_to) }
            }
        }
    }
}

fn new_store(table: u16) -> NodeId {
    NodeId(OLD_STORE.0 + 1 + table)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the phases that a migration goes through, each with its source store.
    /// If `turn_back` is set, the migration rolls back once after that phase.
    fn phases(turn_back: Option<Phase>) -> Vec<(Phase, NodeId)> {
        let stages = std::iter::successors(Some(MigrationStage::first(1)), |stage| {
            Some(stage.next(turn_back)).filter(|next| !next.is_complete())
        });
        stages.map(|stage| (stage.phase, stage.stores().0)).collect()
    }

    #[test]
    fn migration_completes_after_rollback_from_any_phase() {
        let without_rollback = phases(None);
        assert_eq!(without_rollback.len(), 7);
        for (index, (phase, _)) in (0..).zip(&without_rollback) {
            let with_rollback = phases(Some(*phase));
            assert_eq!(with_rollback[..=index], without_rollback[..=index]);
            assert_eq!(with_rollback[with_rollback.len() - 7..], without_rollback);
            let back = if index < 5 { Phase::OldOnly } else { Phase::DualWrite };
            assert_eq!(
                with_rollback[index + 1].0,
                back,
                "a rollback after {phase:?} must return to {back:?}"
            );
        }
    }

    #[test]
    fn dual_writes_go_to_fallback_store_first() {
        let mut stage = MigrationStage::first(1);
        while !stage.is_complete() {
            let routes = stage.routes(0, Approach::DualWrites);
            assert!(
                !stage.can_fall_back() || routes.writes == [Some(OLD_STORE), Some(new_store(0))]
            );
            stage = stage.next(None);
        }
    }
}
