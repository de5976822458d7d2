//! Compares the old and the new store when a migration cuts reads over.
//!
//! ```text
//!   old   5: 7   6: 3          Moves { phase: 5, from: old, to: new }          new   5: 7   6: –
//!                                       └──▶ 2 rows compared, 6 differs
//! ```
//!
//! The stores are compared at the instant the cutover becomes durable: later reads must find all
//! earlier data. A store that is down at that instant is compared by its on-disk contents.

use super::registers::RegisterTracker;
use crate::{
    base::digest::StableHasher,
    checkers::trackers::prelude::*,
    engine::events::custom::{FactDecoder, ValueRole},
    vocabulary::patterns::Moves,
};

/// The migration phase in which reads move to the new store.
const READ_CUTOVER_PHASE: u32 = 5;

/// A cutover of reads from one store to another, with the comparison of their rows.
#[derive(Clone, Debug)]
pub struct Cutover {
    /// The checker event that announced the cutover.
    pub signal: Signal,
    /// The old store.
    pub from: NodeId,
    /// The new store.
    pub to: NodeId,
    /// The number of rows present in either store.
    pub compared: u64,
    /// The keys whose values differ between the stores.
    pub differing: Vec<u32>,
}

/// Tracks the contents of all stores and detects read cutovers.
#[derive(Clone, Debug, Default)]
pub struct CutoverTracker {
    held: RegisterTracker,
    decoder: FactDecoder,
}

impl CutoverTracker {
    /// Clears all state for a new run.
    pub fn reset(&mut self) {
        *self = Self::default();
    }

    /// Processes a checker event. Returns the cutover that it announces, if any.
    pub fn on_signal(&mut self, signal: &Signal) -> Option<Cutover> {
        self.held.on_signal(signal);
        let decoded = self.decoder.feed(signal)?;
        let migration: Moves = decoded.said.decode()?;
        let is_new = decoded.role == ValueRole::States
            && !decoded.replayed
            && migration.phase == READ_CUTOVER_PHASE;
        is_new.then(|| self.compare(decoded.signal, &migration))
    }

    /// Returns a store's value for `key`, with the checker event that reported it.
    pub fn held(&self, store: NodeId, key: u32) -> Option<&(i64, Signal)> {
        self.held.of(store, key).first()
    }

    fn compare(&self, signal: Signal, migration: &Moves) -> Cutover {
        let Moves { table, of, from, to, .. } = *migration;
        let value = |store, key| self.held(store, key).map(|(value, _)| *value);
        let mut keys: Vec<u32> =
            [from, to].into_iter().flat_map(|store| self.held.known_to(store)).collect();
        keys.sort_unstable();
        keys.dedup();
        keys.retain(|key| key % of.max(1) == table);
        keys.retain(|key| value(from, *key).or(value(to, *key)).is_some());
        let compared = keys.len() as u64;
        keys.retain(|key| value(from, *key) != value(to, *key));
        Cutover { signal, from, to, compared, differing: keys }
    }

    /// Hashes the contents of all stores.
    pub fn fold(&self, fold: &mut StableHasher) {
        self.held.fold(fold);
    }
}
