//! Searches for a commit order when version orders are unknown, by propagation and backtracking.
//!
//! ```text
//!   T1 wrote x 1, T3 read it, T2 wrote x 2      either T1 ─▶ T2 and T3 ─▶ T2, or T2 ─▶ T1
//!   T2 precedes T3 for another reason           only T2 ─▶ T1 remains; the new edge may
//!                                               decide further pairs
//! ```
//!
//! Sources: Biswas & Enea 2019, On the complexity of checking transactional consistency (inferred
//! edges); Huang et al. 2023, PolySI, and Zhang et al. 2023, Viper (two points per transaction, and
//! writer pairs as constraints that are pruned before the search). An external solver is
//! unnecessary: few pairs survive pruning, and real-time order predicts almost all of them.
//!
//! Writes from outside the set are ignored, so if a set has no valid order, neither does the full
//! history.
//!
//! Limits: the numbers of points and pairs are bounded because they are stored in tables. The
//! search also has a work budget.

use super::{
    Isolation,
    closure::TransitiveClosure,
    log::TransactionLog,
    polygraph::{CommitOrderPrefix, Polygraph, WriterPair, build_polygraph},
};

/// The steps (edges or words of a bit matrix visited) that count as one state of `--states`. They
/// take about as long as one state of a linearizability search.
pub(super) const STEPS_PER_STATE: u64 = 1_000;

/// The steps that building the polygraph costs per transaction.
const SETUP_STEPS: u64 = 200;

/// The limits of one search, in steps.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    /// The search stops as soon as this reaches zero.
    pub(super) remaining: u64,
    /// The search stops guessing after this many steps.
    pub(super) guessing: u64,
}

/// The outcome of a search for a commit order.
pub(super) enum OrderOutcome {
    /// A valid commit order.
    Order(Vec<u32>),
    /// No valid order exists.
    NoOrder,
    /// A size or work limit was reached.
    GaveUp,
}

impl OrderOutcome {
    /// The order, if one was found.
    pub(super) fn into_order(self) -> Option<Vec<u32>> {
        if let Self::Order(order) = self { Some(order) } else { None }
    }
}

/// How strictly an order must respect real time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RealTimeMode {
    Enforced,
    /// Enforced only between transactions more than this many events apart.
    Within(u32),
    Ignored,
}

/// Searches for a commit order of `set` that the isolation level allows.
pub(super) fn find_order(
    log: &TransactionLog,
    set: &[u32],
    mode: (Isolation, RealTimeMode),
    budget: &mut Budget,
) -> OrderOutcome {
    find_order_after(log, set, CommitOrderPrefix::EMPTY, mode, budget)
}

/// Like [`find_order`], but the versions of transactions with a fixed position come first.
pub(super) fn find_order_after(
    log: &TransactionLog,
    set: &[u32],
    fixed: CommitOrderPrefix<'_>,
    mode: (Isolation, RealTimeMode),
    budget: &mut Budget,
) -> OrderOutcome {
    budget.remaining = budget.remaining.saturating_sub(SETUP_STEPS * set.len() as u64);
    if budget.remaining == 0 {
        return OrderOutcome::GaveUp;
    }
    let Some((polygraph, edges)) = build_polygraph(log, set, fixed, mode) else {
        return OrderOutcome::GaveUp;
    };
    let mut search = Search { polygraph: &polygraph, work: budget.remaining };
    let outcome = search.run(set, edges, budget.remaining.saturating_sub(budget.guessing));
    budget.remaining = search.work;
    outcome
}

/// A backtracking point: the saved constraints and the next guess to try.
struct ChoicePoint {
    edges: Vec<(u32, u32)>,
    undecided: Vec<WriterPair>,
    next: NextGuess,
}

enum NextGuess {
    /// Guess the order of all these writer pairs at once, and of half of them if that fails.
    Together(Vec<WriterPair>),
    /// Try the opposite order of a writer pair whose first order failed.
    Last(WriterPair),
}

/// The known ordering constraints, and the writer pairs whose order is still undecided.
struct SearchState {
    closure: TransitiveClosure,
    undecided: Vec<WriterPair>,
}

struct Search<'p> {
    polygraph: &'p Polygraph,
    /// The remaining steps. Once they are used up, a failed propagation proves nothing.
    work: u64,
}

impl Search<'_> {
    /// Searches until only `reserve` steps remain.
    fn run(&mut self, set: &[u32], edges: Vec<(u32, u32)>, reserve: u64) -> OrderOutcome {
        let mut next = self.initial_state(edges);
        let mut choices = Vec::new();
        loop {
            if let Some(state) = next {
                let violated = self.violated_pairs(&state);
                let SearchState { closure, undecided } = state;
                if violated.is_empty() {
                    let commits = closure.order.iter().filter(|at| self.polygraph.is_commit(**at));
                    return OrderOutcome::Order(commits.map(|at| set[*at as usize]).collect());
                }
                let next = NextGuess::Together(violated);
                choices.push(ChoicePoint { edges: closure.edges, undecided, next });
            }
            next = match choices.pop() {
                None if self.work > 0 => return OrderOutcome::NoOrder,
                Some(choice) if self.work > reserve => self.apply_choice(choice, &mut choices),
                _ => return OrderOutcome::GaveUp,
            };
        }
    }

    /// Propagates the edges known from the log. Returns `None` on a contradiction.
    fn initial_state(&mut self, edges: Vec<(u32, u32)>) -> Option<SearchState> {
        let mut state =
            SearchState { closure: TransitiveClosure::new(edges), undecided: Vec::new() };
        if !state.closure.compute(&self.polygraph.ranks, &mut self.work) {
            return None;
        }
        let mut new = Vec::new();
        for pair in self.polygraph.pairs() {
            if !self.decide_pair(&state.closure, pair, &mut new)? {
                state.undecided.push(pair);
            }
        }
        self.propagate(state, new)
    }

    /// Adds ordering edges and all edges that they imply. Returns `None` on a contradiction.
    fn propagate(
        &mut self,
        mut state: SearchState,
        mut new: Vec<(u32, u32)>,
    ) -> Option<SearchState> {
        while !new.is_empty() {
            state.closure.edges.append(&mut new);
            if !state.closure.compute(&self.polygraph.ranks, &mut self.work) {
                return None;
            }
            let mut undecided = Vec::with_capacity(state.undecided.len());
            for &pair in &state.undecided {
                if !self.decide_pair(&state.closure, pair, &mut new)? {
                    undecided.push(pair);
                }
            }
            state.undecided = undecided;
        }
        Some(state)
    }

    /// Returns whether only one order of two writers is still possible, and adds that order's edges
    /// to `new`. Returns `None` if neither order is possible or no steps remain.
    fn decide_pair(
        &mut self,
        closure: &TransitiveClosure,
        (one, other): WriterPair,
        new: &mut Vec<(u32, u32)>,
    ) -> Option<bool> {
        let polygraph = self.polygraph;
        self.work = self.work.saturating_sub(polygraph.cost((one, other)));
        if self.work == 0 {
            return None;
        }
        let reaches = |from, to| closure.reaches(from, to);
        let pair = match (
            polygraph.must_precede(reaches, (one, other)),
            polygraph.must_precede(reaches, (other, one)),
        ) {
            (true, true) => return None,
            (false, false) => return Some(false),
            (true, false) => (one, other),
            (false, true) => (other, one),
        };
        new.extend(polygraph.edges(pair).filter(|(from, to)| !closure.reaches(*from, *to)));
        Some(true)
    }

    /// Returns the pairs whose implied edges the current topological order violates.
    fn violated_pairs(&mut self, state: &SearchState) -> Vec<WriterPair> {
        self.work = self.work.saturating_sub(state.undecided.len() as u64);
        let position = |point: u32| state.closure.position(point);
        let ordered = state.undecided.iter().map(|&(one, other)| {
            let is_first =
                position(self.polygraph.commit(one)) < position(self.polygraph.commit(other));
            if is_first { (one, other) } else { (other, one) }
        });
        let is_violated = |pair: &WriterPair| {
            self.polygraph.edges(*pair).any(|(from, to)| position(from) > position(to))
        };
        ordered.filter(is_violated).collect()
    }

    /// Applies a guess, and pushes the alternative to try if it fails.
    fn apply_choice(
        &mut self,
        choice: ChoicePoint,
        choices: &mut Vec<ChoicePoint>,
    ) -> Option<SearchState> {
        let ChoicePoint { edges, undecided, next } = choice;
        let (pairs, other) = match next {
            NextGuess::Last(pair) => (vec![pair], None),
            NextGuess::Together(pairs) => match pairs[..] {
                [(one, other)] => (pairs, Some(NextGuess::Last((other, one)))),
                _ => {
                    let fewer = pairs[..pairs.len() / 2].to_vec();
                    (pairs, Some(NextGuess::Together(fewer)))
                }
            },
        };
        if let Some(next) = other {
            choices.push(ChoicePoint { edges: edges.clone(), undecided: undecided.clone(), next });
        }
        let implied = pairs.iter().flat_map(|pair| self.polygraph.edges(*pair)).collect();
        self.propagate(SearchState { closure: TransitiveClosure::new(edges), undecided }, implied)
    }
}
