//! Notices when two executions that run at the same time use one item of a store, and one writes it.
//!
//! ```text
//!   A ── reads seat 5 ─────────── inserts ── ends       the write turns A's read into a claim
//!   B ──────── reads seat 5 ───────────────────── ends  so the store is contended
//! ```
//!
//! Where it cannot tell two items apart, it takes them for one. So "never contended" can be trusted.
//! An execution that crashes never ends, so its repetition contends with it.
//! A contended store is not watched for the rest of the run.

use crate::base::{
    ids::NodeId,
    items::{Identity, ItemUse, Items},
    symbol::Symbol,
};

/// The number of open uses of a store beyond which it counts as contended, to bound the cost.
const USES_MAX: usize = 256;

/// A node, and its number for one of its executions.
pub(crate) type ExecutionId = (NodeId, u64);

#[derive(Clone, Debug, Default)]
pub(crate) struct Contention {
    stores: Vec<(Symbol, StoreHistory, Vec<OpenUse>)>,
}

/// What has happened at a store.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about the store")]
pub(crate) struct StoreHistory {
    /// Whether an action has looked for items that its own execution has not inserted.
    pub(crate) is_searched: bool,
    pub(crate) is_written: bool,
    /// Whether an execution has read it and written it later, which another could come between.
    pub(crate) has_check_then_act: bool,
    pub(crate) is_contended: bool,
}

/// A use by an execution that has not ended.
#[derive(Clone, Copy, Debug)]
struct OpenUse {
    execution: ExecutionId,
    kind: ItemUse,
    items: Items,
    /// Whether an earlier read of its execution stands for it, as for an update by the id just read.
    follows_read: bool,
}

impl OpenUse {
    fn conflicts_with(&self, other: &Self) -> bool {
        (self.kind != other.kind || self.kind == ItemUse::Write)
            && self.execution != other.execution
            && match self.items.compare(&other.items) {
                Identity::Same => true,
                Identity::Different => false,
                Identity::Unknown => !self.follows_read && !other.follows_read,
            }
    }
}

impl Contention {
    pub(super) fn clear(&mut self) {
        for (_, history, open) in &mut self.stores {
            *history = StoreHistory::default();
            open.clear();
        }
    }

    /// Returns the stores that have been used.
    pub(crate) fn stores(&self) -> impl Iterator<Item = (Symbol, StoreHistory)> {
        let all = self.stores.iter().map(|(store, history, _)| (*store, *history));
        all.filter(|(_, history)| history.is_searched || history.is_written)
    }

    fn store(&mut self, store: Symbol) -> (&mut StoreHistory, &mut Vec<OpenUse>) {
        let index = self.stores.iter().position(|known| known.0 == store).unwrap_or_else(|| {
            self.stores.push((store, StoreHistory::default(), Vec::new()));
            self.stores.len() - 1
        });
        let (_, history, open) = &mut self.stores[index];
        (history, open)
    }

    pub(crate) fn add_use(
        &mut self,
        execution: ExecutionId,
        store: Symbol,
        kind: ItemUse,
        items: &dyn Fn() -> Items,
    ) {
        let (history, open) = self.store(store);
        if history.is_contended {
            return;
        }
        history.is_written |= kind != ItemUse::Read;

        let mut new = OpenUse { execution, kind, items: items(), follows_read: false };
        let is_own_insert = |own: &OpenUse| {
            own.execution == execution
                && own.kind == ItemUse::Insert
                && own.items.compare(&new.items) == Identity::Same
        };
        history.is_searched =
            history.is_searched || kind != ItemUse::Insert && !open.iter().any(is_own_insert);
        for index in 0..open.len() {
            let own = &mut open[index];
            if kind == ItemUse::Read
                || own.execution != execution
                || own.items.compare(&new.items) == Identity::Different
            {
                continue;
            }
            new.follows_read |= own.follows_read || own.kind == ItemUse::Read;
            if own.kind == ItemUse::Read {
                own.kind = ItemUse::Write;
                history.has_check_then_act = true;
                history.is_contended |= open.iter().any(|other| other.conflicts_with(&open[index]));
            }
        }

        history.is_contended |=
            USES_MAX <= open.len() || open.iter().any(|other| other.conflicts_with(&new));
        if history.is_contended { open.clear() } else { open.push(new) }
    }

    pub(crate) fn end_execution(&mut self, execution: ExecutionId) {
        for (.., open) in &mut self.stores {
            open.retain(|own| own.execution != execution);
        }
    }

    /// Adds the histories of other runs.
    pub(super) fn add(&mut self, other: &Self) {
        for (store, theirs) in other.stores() {
            let own = self.store(store).0;
            own.is_searched |= theirs.is_searched;
            own.is_written |= theirs.is_written;
            own.has_check_then_act |= theirs.has_check_then_act;
            own.is_contended |= theirs.is_contended;
        }
    }
}
