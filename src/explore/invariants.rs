//! A protocol's own invariants, checked along the paths of an exploration.
//!
//! ```text
//!   (memories, one view per node) ──check, cached──▶ InvariantsId { memories, violations }
//! ```
//!
//! The memories of invariants and their violations are part of the explored state, like the states
//! of checkers in `monitors`. `always` invariants can be violated, and `sometimes` invariants reached.
//!
//! Limits: an invariant that reads a clock is not judged, because the model has no clock readings
//! between handlers.

use crate::{
    base::{digest::digest, ids::NodeId, table::StableHashMap},
    engine::{
        events::invariants::InvariantKind,
        untimed::{InvariantCheck, LocalStateId, TransitionId, UntimedDriver, ViewId},
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// The estimated size of a cached check, in bytes.
const CHECK_BYTES: usize = 96;

/// The index of a combination of memories and violations, in order of discovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct InvariantsId(u32);

struct Entry {
    key: u128,
    memory: u32,
    /// The name and the message of each violated invariant.
    violations: Vec<(&'static str, String)>,
}

#[derive(Clone, Copy)]
struct Checked {
    result: InvariantsId,
    reads_states: bool,
}

pub(super) struct Invariants {
    /// Whether any invariant has a memory, so that the order of views matters.
    pub(super) has_memory: bool,
    entries: Vec<Entry>,
    ids: BTreeMap<u128, InvariantsId>,
    /// The results of checks, by the memories' id followed by the id of each node's view.
    checked: StableHashMap<Vec<u32>, Checked>,
    /// Whether a check since [`Self::sees_states`] has read the state of a node.
    pub(super) has_read_states: bool,
    /// The key of the next lookup in `checked`.
    scratch: Vec<u32>,
    /// The `always` invariants that saw a change, and the `sometimes` invariants that were reached.
    pub(super) exercised: BTreeSet<&'static str>,
    pub(super) reading_clocks: BTreeSet<&'static str>,
    /// The `always` invariants, until a node changes.
    awaiting_change: Vec<&'static str>,
}

impl Invariants {
    /// Selects these invariants in the driver. Returns `None` if there are none.
    pub(super) fn select(untimed: &mut dyn UntimedDriver, names: &[&'static str]) -> Option<Self> {
        let mut selected = untimed.catalog().invariants.clone();
        selected.retain(|invariant| names.contains(&invariant.name));
        if selected.is_empty() {
            return None;
        }
        untimed.select_invariants(names);
        let always = selected.iter().filter(|it| it.kind == InvariantKind::Always);
        Some(Self {
            has_memory: selected.iter().any(|invariant| invariant.has_memory),
            entries: Vec::new(),
            ids: BTreeMap::new(),
            checked: StableHashMap::default(),
            has_read_states: false,
            scratch: Vec::new(),
            exercised: BTreeSet::new(),
            reading_clocks: BTreeSet::new(),
            awaiting_change: always.map(|invariant| invariant.name).collect(),
        })
    }

    /// Checks an initial state, in which every node has booted.
    pub(super) fn start(
        &mut self,
        untimed: &mut dyn UntimedDriver,
        nodes: &[LocalStateId],
    ) -> InvariantsId {
        self.load_views(untimed, nodes);
        self.check(untimed, 0)
    }

    /// Returns whether a change of a node's state alone can matter to an invariant here.
    pub(super) fn sees_states(
        &mut self,
        untimed: &mut dyn UntimedDriver,
        nodes: &[LocalStateId],
    ) -> bool {
        if self.has_memory {
            return true;
        }
        self.has_read_states = false;
        self.load_views(untimed, nodes);
        self.check(untimed, 0);
        self.has_read_states
    }

    /// Checks each view of a node's transition, up to the first violation. `nodes` are the states
    /// before it.
    pub(super) fn advance(
        &mut self,
        untimed: &mut dyn UntimedDriver,
        mut current: InvariantsId,
        nodes: &[LocalStateId],
        node: NodeId,
        transition: TransitionId,
    ) -> InvariantsId {
        for index in 0..untimed.views(transition).len() {
            if !self.violations(current).is_empty() {
                break;
            }
            if index == 0 {
                self.exercised.extend(self.awaiting_change.drain(..));
                self.load_views(untimed, nodes);
            }
            self.scratch[1 + usize::from(node.0)] = untimed.views(transition)[index].0;
            current = self.check(untimed, self.entries[current.0 as usize].memory);
        }
        current
    }

    fn load_views(&mut self, untimed: &dyn UntimedDriver, nodes: &[LocalStateId]) {
        self.scratch.clear();
        self.scratch.push(0);
        self.scratch.extend(nodes.iter().map(|at| untimed.view(*at).0));
    }

    /// Checks the views in `scratch`.
    fn check(&mut self, untimed: &mut dyn UntimedDriver, memory: u32) -> InvariantsId {
        self.scratch[0] = memory;
        let checked = self.checked.get(&self.scratch).copied().unwrap_or_else(|| {
            let views: Vec<ViewId> = self.scratch[1..].iter().map(|id| ViewId(*id)).collect();
            let check = untimed.check_invariants(memory, &views);
            let checked = Checked { reads_states: check.reads_states, result: self.intern(check) };
            self.checked.insert(self.scratch.clone(), checked);
            checked
        });
        self.has_read_states |= checked.reads_states;
        checked.result
    }

    fn intern(&mut self, check: InvariantCheck) -> InvariantsId {
        let mut violations = Vec::new();
        for (invariant, result) in check.results {
            match (invariant.kind, result) {
                (_, None) => _ = self.reading_clocks.insert(invariant.name),
                (InvariantKind::Always, Some(Err(message))) => {
                    violations.push((invariant.name, message));
                }
                (InvariantKind::Sometimes, Some(Ok(()))) => {
                    self.exercised.insert(invariant.name);
                }
                _ => {}
            }
        }
        self.exercised.extend(violations.iter().map(|(name, _)| name));

        let memories = [check.memory_key as u64, (check.memory_key >> 64) as u64];
        let key = digest(&(memories, &violations)).fold.end();
        *self.ids.entry(key).or_insert_with(|| {
            self.entries.push(Entry { key, memory: check.memory, violations });
            InvariantsId(self.entries.len() as u32 - 1)
        })
    }

    pub(super) fn key(&self, id: InvariantsId) -> u128 {
        self.entries[id.0 as usize].key
    }

    pub(super) fn violations(&self, id: InvariantsId) -> &[(&'static str, String)] {
        &self.entries[id.0 as usize].violations
    }

    /// Estimates the memory use, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        ((self.checked.entries().len() + 2 * self.entries.len()) * CHECK_BYTES) as u64
    }
}
