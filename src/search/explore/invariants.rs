//! A protocol's own invariants, checked along the paths of an exploration.
//!
//! ```text
//!   (memories, history, one view per node) ──check, cached──▶ InvariantsId { memories, history, violations }
//! ```
//!
//! The memories of invariants and their violations are part of the explored state, like the states
//! of checkers in `monitors`. `always` invariants can be violated, and `sometimes` invariants reached.
//! So is the clients' history, if an invariant reads it. A state that breaks an assumption is dropped.
//!
//! Limits: an invariant that reads a clock is not judged, because the model has no clock readings
//! between handlers.

use crate::{
    base::{digest::digest, ids::NodeId, table::StableHashMap},
    engine::{
        api::client_history::{ClientOperation, ClientStep},
        events::invariants::{InvariantInfo, InvariantKind},
        untimed::{CheckScope, InvariantCheck, LocalStateId, NodeStepper, TransitionId, ViewId},
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// The estimated size of a cached check, in bytes.
const CHECK_BYTES: usize = 96;

/// The position of the first view in the key of a check.
const FIRST_VIEW: usize = 2;
/// Ends the key of a check after a client's step, which other invariants must not see.
const CLIENT_STEP: u32 = u32::MAX;

/// The index of a combination of memories and violations, in order of discovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct InvariantsId(u32);

struct Entry {
    key: u128,
    memory: u32,
    history: u32,
    /// Whether an assumption is false.
    is_discarded: bool,
    /// The name and the message of each violated invariant.
    violations: Vec<(&'static str, String)>,
}

#[derive(Clone, Copy)]
struct Checked {
    result: InvariantsId,
    reads_states: bool,
}

pub(super) struct Invariants {
    /// Whether any invariant has a memory or is an assumption, so that the order of views matters.
    pub(super) depends_on_path: bool,
    pub(super) reads_history: bool,
    /// Each history so far, with its digest. The first is empty.
    histories: Vec<(Vec<ClientOperation>, u128)>,
    history_ids: BTreeMap<u128, u32>,
    entries: Vec<Entry>,
    ids: BTreeMap<u128, InvariantsId>,
    /// The results of checks, by the ids of the memories, the history and each node's view.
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
    pub(super) fn select(untimed: &mut NodeStepper, names: &[&'static str]) -> Option<Self> {
        let mut selected = untimed.catalog().invariants.clone();
        selected.retain(|invariant| names.contains(&invariant.name));
        if selected.is_empty() {
            return None;
        }
        untimed.select_invariants(names);
        let always = selected.iter().filter(|it| it.kind == InvariantKind::Always);
        Some(Self {
            depends_on_path: selected.iter().any(InvariantInfo::depends_on_path),
            reads_history: selected.iter().any(|invariant| invariant.reads_history),
            histories: vec![(Vec::new(), 0)],
            history_ids: BTreeMap::new(),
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
        untimed: &mut NodeStepper,
        nodes: &[LocalStateId],
    ) -> InvariantsId {
        self.load_views(untimed, nodes);
        self.check(untimed, 0, 0)
    }

    /// Returns whether a change of a node's state alone can matter to an invariant here.
    pub(super) fn sees_states(
        &mut self,
        untimed: &mut NodeStepper,
        current: InvariantsId,
        nodes: &[LocalStateId],
    ) -> bool {
        if self.depends_on_path {
            return true;
        }
        self.has_read_states = false;
        self.load_views(untimed, nodes);
        self.check(untimed, 0, self.entries[current.0 as usize].history);
        self.has_read_states
    }

    /// Checks each view of a node's transition, up to the first that ends its path. `nodes` are the states
    /// before it.
    pub(super) fn advance(
        &mut self,
        untimed: &mut NodeStepper,
        mut current: InvariantsId,
        nodes: &[LocalStateId],
        node: NodeId,
        transition: TransitionId,
    ) -> InvariantsId {
        for index in 0..untimed.outcome(transition).views.len() {
            if !self.violations(current).is_empty() || self.is_discarded(current) {
                break;
            }
            if index == 0 {
                self.load_views(untimed, nodes);
            }
            self.scratch[FIRST_VIEW + usize::from(node.0)] =
                untimed.outcome(transition).views[index].0;
            let Entry { memory, history, .. } = self.entries[current.0 as usize];
            current = self.check(untimed, memory, history);
            if !self.is_discarded(current) {
                self.exercised.extend(self.awaiting_change.drain(..));
            }
        }
        current
    }

    /// Checks the history after a client's step, if an invariant reads it.
    pub(super) fn advance_history(
        &mut self,
        untimed: &mut NodeStepper,
        current: InvariantsId,
        nodes: &[LocalStateId],
        step: ClientStep,
    ) -> InvariantsId {
        if !self.reads_history || !self.violations(current).is_empty() {
            return current;
        }
        let Entry { memory, history, .. } = self.entries[current.0 as usize];
        let mut operations = self.histories[history as usize].0.clone();
        step.apply(&mut operations);
        let key = digest(&operations).fold.end();
        let history = *self.history_ids.entry(key).or_insert_with(|| {
            self.histories.push((operations, key));
            self.histories.len() as u32 - 1
        });
        self.exercised.extend(self.awaiting_change.drain(..));
        self.load_views(untimed, nodes);
        self.scratch.push(CLIENT_STEP);
        self.check(untimed, memory, history)
    }

    fn load_views(&mut self, untimed: &NodeStepper, nodes: &[LocalStateId]) {
        self.scratch.clear();
        self.scratch.resize(FIRST_VIEW, 0);
        self.scratch.extend(nodes.iter().map(|at| untimed.view(*at).0));
    }

    /// Checks the views in `scratch`.
    fn check(&mut self, untimed: &mut NodeStepper, memory: u32, history: u32) -> InvariantsId {
        self.scratch[..FIRST_VIEW].copy_from_slice(&[memory, history]);
        let checked = self.checked.get(&self.scratch).copied().unwrap_or_else(|| {
            let ids = &self.scratch[FIRST_VIEW..];
            let views = ids.strip_suffix(&[CLIENT_STEP]);
            let scope = if views.is_some() { CheckScope::History } else { CheckScope::All };
            let views: Vec<ViewId> = views.unwrap_or(ids).iter().map(|id| ViewId(*id)).collect();
            let operations = &self.histories[history as usize].0;
            let check = untimed.check_invariants(memory, &views, operations, scope);
            let reads_states = check.reads_states;
            let checked = Checked { reads_states, result: self.intern(check, history) };
            self.checked.insert(self.scratch.clone(), checked);
            checked
        });
        self.has_read_states |= checked.reads_states;
        checked.result
    }

    fn intern(&mut self, check: InvariantCheck, history: u32) -> InvariantsId {
        let mut is_discarded = false;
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
                (InvariantKind::Assumption, Some(Err(_))) => is_discarded = true,
                _ => {}
            }
        }
        self.exercised.extend(violations.iter().map(|(name, _)| name));

        let memories = [check.memory_key as u64, (check.memory_key >> 64) as u64];
        let mut fold = digest(&(memories, &violations)).fold;
        if history != 0 || is_discarded {
            let history_key = self.histories[history as usize].1;
            fold.word(history_key as u64);
            fold.word((history_key >> 64) as u64);
            fold.word(is_discarded.into());
        }
        let key = fold.end();
        *self.ids.entry(key).or_insert_with(|| {
            self.entries.push(Entry {
                key,
                memory: check.memory,
                history,
                is_discarded,
                violations,
            });
            InvariantsId(self.entries.len() as u32 - 1)
        })
    }

    pub(super) fn key(&self, id: InvariantsId) -> u128 {
        self.entries[id.0 as usize].key
    }

    pub(super) fn is_discarded(&self, id: InvariantsId) -> bool {
        self.entries[id.0 as usize].is_discarded
    }

    pub(super) fn violations(&self, id: InvariantsId) -> &[(&'static str, String)] {
        &self.entries[id.0 as usize].violations
    }

    /// Estimates the memory use, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        ((self.checked.entries().len() + 2 * self.entries.len() + 3 * self.histories.len())
            * CHECK_BYTES) as u64
    }
}
