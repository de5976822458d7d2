//! Parallel, resumable breadth-first search of a `WorldModel`. It stores paths instead of states.
//!
//! ```text
//!   Frontier { key, parent, ordinal of each state } ──deal──▶ Batch: paths to the next 1,024 states
//!        ▲                                                      │ any thread
//!        └──take, in dispatch order── BatchResult: keys ◀── Expander, with its own model
//! ```
//!
//! States are numbered in (parent, ordinal) order, so consecutive states share most of their paths
//! and rebuilding the next one takes a step or two. States are never stored or sent between
//! threads, so protocols need not be `Send`, and a checkpoint needs only the visited set. Results
//! are merged in dispatch order, so counts and counterexample equal those of
//! [`breadth_first`](super::breadth_first::breadth_first) for any number of threads. A concurrent
//! visited set would make the numbering nondeterministic.
//!
//! Limits: merging is serial, which bounds the speedup. The search stops at the first violation.

mod checkpoint;
mod expander;
mod identity;

pub use checkpoint::ResumeError;
pub use expander::{BatchResult, Expander};

use super::{
    breadth_first::{
        Counterexample, ExploreResult, Progress, SearchBound, SearchEnd, SearchOptions,
        SearchReport,
    },
    model::{Model, Path, replay},
    visited::{InsertOutcome, StateId, VisitedSet},
    world::{ExplorationCoverage, ModelMode},
};
use crate::{
    base::{model_version::ModelVersion, table::Table},
    search::explore::prelude::*,
};
use expander::Successor;

/// The maximum number of states that a worker expands in one batch.
const BATCH_SIZE: u32 = 1 << 10;
/// The maximum number of states dispatched but not yet merged.
const IN_FLIGHT_MAX: u32 = 256 * BATCH_SIZE;
/// The number of keys whose hash slots are prefetched together.
const PREFETCH_COUNT: usize = 32;

/// An exploration in progress.
#[derive(Debug)]
pub struct Frontier {
    visited: VisitedSet,
    depth_max: u32,
    mode: ModelMode,
    /// The cumulative number of states at the end of each complete level.
    level_ends: Vec<u32>,
    /// The id of the next state to dispatch.
    dispatched: u32,
    /// The counts over all fully merged batches. `coverage` covers the same batches.
    merged: SearchTotals,
    /// The totals at the point where the search stopped, if it stopped partway through a batch.
    partial: Option<SearchTotals>,
    coverage: ExplorationCoverage,
    /// Results that arrived out of order, keyed by their first state.
    out_of_order: Table<u32, BatchResult>,
    end: Option<Result<SearchEnd, ReplayDiverged>>,
    resumed_version: Option<ModelVersion>,
}

/// Running totals over the states expanded so far.
#[derive(Clone, Copy, Debug, Default)]
struct SearchTotals {
    expanded: u32,
    generated: u64,
    terminal: u32,
}

/// The error that replaying a path led to a different state, because a node or checker depends on
/// state that its digest omits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a node or a checker depends on state that it does not serialize or hash (`fold`)")]
pub struct ReplayDiverged;

/// A unit of work: consecutive states of one level, encoded as a preorder traversal of their paths.
#[derive(Debug)]
pub struct Batch {
    first: u32,
    /// The number of steps from an initial state to each state of the batch.
    depth: u32,
    edges: Vec<Edge>,
    /// The size of the visited set when the batch was dispatched.
    distinct: u32,
    mode: ModelMode,
}

/// A transition from the most recent state at `depth - 1`. At depth 0, it selects an initial state.
#[derive(Clone, Copy, Debug)]
struct Edge {
    depth: u32,
    ordinal: Ordinal,
    /// The low 64 bits of the target state's key, to verify the replay.
    key_low: u64,
}

impl Frontier {
    /// Starts an exploration from the initial states. Only the bounds in `options` are used.
    pub fn new(model: &WorldModel, options: &SearchOptions) -> Self {
        let mut frontier = Self::empty(options, model.mode());
        model.initial(&mut |state| {
            if frontier.end.is_none() {
                let nth = frontier.merged.generated as u32;
                frontier.merged.generated += 1;
                frontier.visit(None, &Successor::of(model, state, Ordinal(nth), nth));
            }
        });
        frontier.end_level();
        frontier
    }

    fn empty(options: &SearchOptions, mode: ModelMode) -> Self {
        Self {
            visited: VisitedSet::new(options.states_max),
            depth_max: options.depth_max,
            mode,
            level_ends: Vec::new(),
            dispatched: 0,
            merged: SearchTotals::default(),
            partial: None,
            coverage: ExplorationCoverage::default(),
            out_of_order: Table::new(),
            end: None,
            resumed_version: None,
        }
    }

    pub(crate) fn mode(&self) -> ModelMode {
        self.mode
    }

    /// Whether the search has ended.
    pub fn is_over(&self) -> bool {
        self.end.is_some()
    }

    /// Ends the search with the results merged so far.
    pub fn interrupt(&mut self) {
        self.end.get_or_insert(Ok(SearchEnd::Interrupted));
    }

    /// Returns the current progress counters.
    pub fn progress(&self) -> Progress {
        let begin = self.level_ends.iter().rev().nth(1).copied().unwrap_or_default();
        Progress {
            distinct: self.visited.len(),
            generated: self.merged.generated,
            depth: self.level_ends.len() as u32,
            frontier: self.level_end() - begin,
            seen_bytes: self.visited.bytes(),
        }
    }

    fn level_end(&self) -> u32 {
        self.level_ends.last().copied().unwrap_or_default()
    }

    /// Dispatches the next batch. Returns `None` if the search is over or must wait for outstanding
    /// batches.
    #[doc(alias = "dispatch")]
    pub fn deal(&mut self) -> Option<Batch> {
        let states =
            self.dispatched..self.level_end().min(self.dispatched.saturating_add(BATCH_SIZE));
        if self.is_over()
            || states.is_empty()
            || self.dispatched - self.merged.expanded >= IN_FLIGHT_MAX
        {
            return None;
        }
        self.dispatched = states.end;
        let mut path = vec![None; self.level_ends.len()];
        let mut edges = Vec::with_capacity(3 * states.len());
        for state in states.clone() {
            let mut at = Some(StateId(state));
            let shared = edges.len();
            for (depth, latest) in path.iter_mut().enumerate().rev() {
                let Some(id) = at.filter(|_| at != *latest) else { break };
                let (parent, ordinal) = self.visited.origin(id);
                edges.push(Edge {
                    depth: depth as u32,
                    ordinal,
                    key_low: self.visited.key(id) as u64,
                });
                (*latest, at) = (at, parent);
            }
            edges[shared..].reverse();
        }
        let depth = path.len() as u32 - 1;
        Some(Batch {
            first: states.start,
            depth,
            edges,
            distinct: self.visited.len(),
            mode: self.mode,
        })
    }

    /// Accepts the result of a batch, and merges it once all earlier batches have been merged.
    pub fn take(&mut self, result: BatchResult) {
        self.out_of_order.insert(result.first, result);
        while !self.is_over()
            && let Some(next) = self.out_of_order.remove(&self.merged.expanded)
        {
            self.merge_batch(next);
        }
    }

    fn merge_batch(
        &mut self,
        BatchResult { states, successors, coverage, replay_result, .. }: BatchResult,
    ) {
        let mut totals = self.merged;
        let mut index = 0;
        for state in states {
            let parent = StateId(totals.expanded);
            totals.expanded += 1;
            while index < state.successors_end as usize {
                if index % PREFETCH_COUNT == 0 {
                    self.visited.prefetch(
                        successors[index..].iter().take(PREFETCH_COUNT).map(|next| next.key),
                    );
                }
                self.visit(Some(parent), &successors[index]);
                if self.is_over() {
                    totals.generated += u64::from(successors[index].nth + 1);
                    self.partial = Some(totals);
                    return;
                }
                index += 1;
            }
            totals.generated += u64::from(state.generated);
            totals.terminal += u32::from(state.is_terminal);
        }
        self.merged = totals;
        self.coverage.merge(coverage);
        match replay_result {
            _ if self.coverage.has_error() => self.interrupt(),
            Ok(()) => self.end_level(),
            Err(error) => self.end = Some(Err(error)),
        }
    }

    #[inline]
    fn visit(&mut self, parent: Option<StateId>, next: &Successor) {
        let end = if self.level_ends.len() as u64 >= u64::from(self.depth_max) {
            (!self.visited.contains(next.key)).then_some(SearchEnd::Cut(SearchBound::Depth))
        } else {
            match self.visited.insert(next.key, parent, next.ordinal) {
                InsertOutcome::New(_) if next.violates => Some(SearchEnd::Violated),
                InsertOutcome::New(_) | InsertOutcome::Known(_) => None,
                InsertOutcome::Full => Some(SearchEnd::Cut(SearchBound::States)),
            }
        };
        self.end = end.map(Ok);
    }

    /// Advances to the next breadth-first depth if all states at this one are expanded.
    fn end_level(&mut self) {
        if self.is_over() || self.merged.expanded < self.level_end() {
            return;
        }
        match self.merged.expanded == self.visited.len() {
            true => self.end = Some(Ok(SearchEnd::Exhausted)),
            false => self.level_ends.push(self.visited.len()),
        }
    }

    /// Returns the search result, and merges the expanders' coverage into `model`.
    pub fn finish(mut self, model: &WorldModel) -> Result<ExploreResult, ReplayDiverged> {
        let end = self.end.unwrap_or(Ok(SearchEnd::Interrupted))?;
        let totals = self.partial.unwrap_or(self.merged);
        // The expander processed the entire last batch, but coverage counts only the states up to
        // the stop.
        for id in self.merged.expanded..totals.expanded {
            model.expand_at(&self.path_to(StateId(id)));
        }
        let end = if model.refused().is_some() { SearchEnd::Interrupted } else { end };
        let violation =
            (end == SearchEnd::Violated).then(|| self.counterexample(model)).transpose()?;
        if self.level_end() < self.visited.len() {
            self.level_ends.push(self.visited.len());
        }
        model.import_coverage(self.coverage);
        let begins = std::iter::once(&0).chain(&self.level_ends);
        let report = SearchReport {
            distinct: self.visited.len(),
            generated: totals.generated,
            levels: self.level_ends.iter().zip(begins).map(|(end, begin)| end - begin).collect(),
            end,
            terminal: totals.terminal,
            violations: violation.into_iter().collect(),
            taken: Vec::new(),
            seen_bytes: self.visited.bytes(),
        };
        Ok(ExploreResult { report, seen: self.visited })
    }

    fn path_to(&self, id: StateId) -> Path {
        let ancestry = self.visited.ancestry(id);
        let mut steps: Vec<Ordinal> =
            ancestry.iter().map(|id| self.visited.origin(*id).1).collect();
        Path { start: steps.remove(0), steps }
    }

    /// Replays the path to the newest state and checks that state again.
    fn counterexample(&self, model: &WorldModel) -> Result<Counterexample, ReplayDiverged> {
        let path = self.path_to(StateId(self.visited.len() - 1));
        let states = replay(model, &path).ok_or(ReplayDiverged)?;
        let violation =
            states.last().and_then(|last| model.violated(last)).ok_or(ReplayDiverged)?;
        let steps = states.iter().zip(&path.steps);
        let descriptions = steps.map(|(state, ordinal)| model.describe(state, *ordinal)).collect();
        Ok(Counterexample { violation, path, story: descriptions })
    }
}
