//! The search worker: rebuilds the states of a batch and lists the keys of their successors.
//!
//! ```text
//!   edges ──▶ path [ initial, …, parent, state ] ──successors──▶ keys not recently listed
//!                     └ the model's tables are a cache, dropped when they exceed their budget
//! ```
//!
//! A model memoizes every local state of a node and its transition for each event, which takes
//! kilobytes per entry if nodes have long logs. Entries cannot be evicted individually because
//! states refer to them by index. A new model needs only a few dozen steps to replay the current
//! path.

use super::{Batch, Edge, ReplayDiverged};
use crate::{
    scenario::plan::Plan,
    search::explore::{
        model::Model,
        prelude::*,
        world::{ExplorationCoverage, ModelMode, WorldOptions},
    },
};

/// The cache budget shared by all expanders.
const CACHE_BYTES: u64 = 96 << 20;
/// The minimum cache budget of one expander.
const CACHE_BYTES_MIN: u64 = 8 << 20;
/// The cache budget grows by its initial size each time this many states have been visited.
const STATES_PER_CACHE_INCREMENT: u32 = 3_000_000;
/// The size of the direct-mapped cache that filters out recently listed keys.
const RECENT_KEYS: usize = 1 << 12;

/// A worker that expands batches of one exploration, in dispatch order.
pub struct Expander<'p> {
    plan: &'p Plan,
    options: WorldOptions,
    model: WorldModel,
    cache_bytes_min: u64,
    initial: Vec<WorldState>,
    /// The edges to the current state. `path` has the state after each edge, followed by scratch
    /// states.
    edges: Vec<Edge>,
    path: Vec<WorldState>,
    recent: Vec<u128>,
}

/// The result of a batch.
#[derive(Debug)]
pub struct BatchResult {
    pub(super) first: u32,
    pub(super) states: Vec<ExpansionCounts>,
    pub(super) successors: Vec<Successor>,
    pub(super) coverage: ExplorationCoverage,
    pub(super) replay_result: Result<(), ReplayDiverged>,
}

/// The counts from expanding one state.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExpansionCounts {
    pub(super) generated: u32,
    pub(super) successors_end: u32,
    pub(super) is_terminal: bool,
}

/// A state that may be new.
#[derive(Clone, Copy, Debug)]
pub(super) struct Successor {
    pub(super) key: u128,
    pub(super) ordinal: Ordinal,
    /// This state's index among the successors of its parent.
    pub(super) nth: u32,
    pub(super) violates: bool,
}

impl Successor {
    pub(super) fn of(model: &WorldModel, state: &WorldState, ordinal: Ordinal, nth: u32) -> Self {
        Self { key: model.key(state), ordinal, nth, violates: model.violated(state).is_some() }
    }
}

impl<'p> Expander<'p> {
    /// Creates an expander with its own model.
    pub fn new(plan: &'p Plan, options: WorldOptions) -> Self {
        Self {
            model: WorldModel::new(plan, options.clone()),
            plan,
            options,
            cache_bytes_min: CACHE_BYTES,
            initial: Vec::new(),
            edges: Vec::new(),
            path: Vec::new(),
            recent: vec![0; RECENT_KEYS],
        }
    }

    /// Sets the cache budget to an equal share among `expanders` workers.
    pub fn one_of(self, expanders: usize) -> Self {
        self.with_room((CACHE_BYTES / expanders.max(1) as u64).max(CACHE_BYTES_MIN))
    }

    /// Sets the approximate cache budget. A larger cache reruns fewer handlers.
    pub fn with_room(self, bytes: u64) -> Self {
        Self { cache_bytes_min: bytes, ..self }
    }

    /// Expands every state of a batch.
    pub fn expand(&mut self, batch: &Batch) -> BatchResult {
        let mut result = BatchResult {
            first: batch.first,
            states: Vec::with_capacity(super::BATCH_SIZE as usize),
            successors: Vec::with_capacity(batch.edges.len()),
            coverage: ExplorationCoverage::default(),
            replay_result: Ok(()),
        };
        result.replay_result = self.expand_into(batch, &mut result);
        result.coverage.merge(self.model.exploration_coverage());
        result
    }

    fn expand_into(
        &mut self,
        batch: &Batch,
        result: &mut BatchResult,
    ) -> Result<(), ReplayDiverged> {
        if batch.mode != self.model.mode() {
            self.replace_model(batch.mode)?;
        }
        let cache_bytes = self
            .cache_bytes_min
            .saturating_mul((1 + batch.distinct / STATES_PER_CACHE_INCREMENT).into());
        for &edge in &batch.edges {
            self.follow(edge)?;
            if edge.depth == batch.depth {
                self.list_successors(result);
                if self.model.bytes() > cache_bytes {
                    result.coverage.merge(self.model.exploration_coverage());
                    self.replace_model(batch.mode)?;
                }
            }
        }
        Ok(())
    }

    fn follow(&mut self, edge: Edge) -> Result<(), ReplayDiverged> {
        if self.initial.is_empty() {
            self.model.initial(&mut |state| self.initial.push(state.clone()));
        }
        let depth = edge.depth as usize;
        while self.path.len() < depth + 2 {
            self.path.push(self.initial.first().ok_or(ReplayDiverged)?.clone());
        }
        self.edges.truncate(depth);
        self.edges.push(edge);
        let (next, before) = self.path[..=depth].split_last_mut().expect("the path was extended");
        match before.last() {
            Some(parent) => self.model.step_into(parent, edge.ordinal, next),
            None => {
                next.clone_from(self.initial.get(edge.ordinal.0 as usize).ok_or(ReplayDiverged)?);
            }
        }
        if self.model.key(next) as u64 == edge.key_low { Ok(()) } else { Err(ReplayDiverged) }
    }

    fn list_successors(&mut self, result: &mut BatchResult) {
        let Self { model, path, recent, edges, .. } = self;
        let [state, scratch, ..] = &mut path[edges.len() - 1..] else {
            unreachable!("a path ends with a scratch state")
        };
        let own_key = model.key(state);
        let mut generated = 0;
        let mut is_terminal = true;
        model.successors_in(state, scratch, |ordinal, next| {
            let key = model.key(next);
            is_terminal &= key == own_key;
            if key != own_key
                && std::mem::replace(&mut recent[key as usize % RECENT_KEYS], key) != key
            {
                result.successors.push(Successor::of(model, next, ordinal, generated));
            }
            generated += 1;
        });
        let successors_end = result.successors.len() as u32;
        result.states.push(ExpansionCounts { generated, successors_end, is_terminal });
    }

    #[cold]
    fn replace_model(&mut self, mode: ModelMode) -> Result<(), ReplayDiverged> {
        self.model = WorldModel::build(self.plan, self.options.clone(), mode);
        self.initial.clear();
        std::mem::take(&mut self.edges).into_iter().try_for_each(|edge| self.follow(edge))
    }
}
