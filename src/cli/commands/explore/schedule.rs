//! The order in which `--deepen` tries combinations of budgets: the cheapest first.
//!
//! ```text
//!   crashes ▲  2   900 ── ?        a search is due once each with one smaller budget is exhausted
//!           │  1   100 ── 700      estimate for `?`: 900 × 700 / 100 states
//!           └──────1───────2──▶ operations
//! ```
//!
//! Each network has its own grid, because either can be much the smaller one. Budgets that one has
//! exhausted are searched under the other only while that is cheap, to keep its estimates current. A
//! search that far exceeds its estimate is stopped, and waits until it is the cheapest again. A
//! network that is far larger at equal budgets is given up, unless the other leaves the scenario.

use super::budgets::{Budget, Round};
use crate::search::explore::world::Network;
use std::collections::BTreeMap;

/// The growth of the states with a budget that no search has raised yet.
const UNKNOWN_GROWTH: u64 = 4;
/// A search is stopped at this many times the cost of its cheapest rival, or of its own estimate.
const OVERRUN_MAX: u64 = 8;
/// No search is stopped below this many states.
const LIMIT_MIN: u64 = 2_000;
/// A search of budgets that are already exhausted counts as this many times its estimate.
const REPETITION_WEIGHT: u64 = 8;
/// A network is given up if it has this many times the states of the other, and at least `LIMIT_MIN`.
const OUTGROWN_RATIO: u64 = 32;

/// A search to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Attempt {
    pub(super) network: Network,
    pub(super) round: Round,
    pub(super) states_max: u32,
    /// Whether the other network has exhausted these budgets.
    pub(super) is_repetition: bool,
}

/// How a search has ended, if it has found no violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Exhausted {
        states: u64,
    },
    /// It has more states than this.
    Stopped {
        states: u64,
    },
    /// It has left the scenario, and so would every larger search of its network.
    Discarded,
}

/// A network that is far larger than the other at some budgets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outgrown {
    pub(super) network: Network,
    /// A lower bound, if its search was stopped.
    pub(super) states: u64,
    pub(super) rival_states: u64,
}

pub(super) struct Schedule {
    last: Round,
    /// The user's bound on the states of one search.
    states_max: u32,
    grids: Vec<Grid>,
    /// The budgets at which a search has reached that bound.
    at_bound: Vec<Round>,
    given_up: Option<Network>,
}

/// The searches of one network.
struct Grid {
    network: Network,
    endings: BTreeMap<Round, Ending>,
    /// The searches that are due, each with its estimated states.
    due: BTreeMap<Round, u64>,
}

impl Schedule {
    pub(super) fn new(networks: &[Network], last: Round, states_max: u32) -> Self {
        let grid_of = |network: &Network| Grid {
            network: *network,
            endings: BTreeMap::new(),
            due: BTreeMap::from([(Round::FIRST, 1)]),
        };
        let grids = networks.iter().map(grid_of).collect();
        Self { last, states_max, grids, at_bound: Vec::new(), given_up: None }
    }

    /// Returns whether the largest budgets are exhausted.
    pub(super) fn is_complete(&self) -> bool {
        self.has_exhausted(self.last)
    }

    /// Returns whether either network has exhausted at least these budgets.
    pub(super) fn has_exhausted(&self, budgets: Round) -> bool {
        self.exhausted().any(|round| round.covers(budgets))
    }

    /// Returns the cheapest search that is due. While some budgets are beyond the user's bound under
    /// every network tried, it must also be expected to stay below that.
    pub(super) fn next(&self) -> Option<Attempt> {
        if self.is_complete() {
            return None;
        }
        let bound = u64::from(self.states_max);
        let (cost, mut attempt) = self.candidates().min_by_key(|(cost, _)| *cost)?;
        if self.at_bound.iter().any(|round| !self.has_exhausted(*round)) && cost > bound {
            return None;
        }

        let limit = if attempt.is_repetition {
            cost
        } else {
            let rivals = self.candidates().filter(|(_, other)| *other != attempt);
            let cheapest = rivals.map(|(cost, _)| cost).min().unwrap_or(u64::MAX);
            cheapest.max(cost).saturating_mul(OVERRUN_MAX)
        };
        attempt.states_max = limit.max(LIMIT_MIN).min(bound) as u32;
        Some(attempt)
    }

    /// Lists the searches that are due, each with its weighted cost.
    fn candidates(&self) -> impl Iterator<Item = (u64, Attempt)> {
        let grids = self.grids.iter().filter(|grid| Some(grid.network) != self.given_up);
        grids.flat_map(move |grid| {
            grid.due.iter().map(move |(&round, &states)| {
                let is_repetition = self.grids.iter().any(|other| other.states(round).is_some());
                let weight = if is_repetition { REPETITION_WEIGHT } else { 1 };
                let Self { states_max, .. } = *self;
                let attempt = Attempt { network: grid.network, round, states_max, is_repetition };
                (states.saturating_mul(weight), attempt)
            })
        })
    }

    /// Records the ending of a search. Returns the network that is given up because of it.
    pub(super) fn record(&mut self, attempt: Attempt, ending: Ending) -> Option<Outgrown> {
        let grid = self.grids.iter_mut().find(|grid| grid.network == attempt.network);
        let grid = grid.expect("the schedule has dealt the attempt");
        grid.due.remove(&attempt.round);
        grid.endings.insert(attempt.round, ending);
        match ending {
            Ending::Exhausted { .. } => {
                let raised = Budget::ALL.map(|budget| attempt.round.raised(budget, self.last));
                for round in raised.into_iter().flatten() {
                    if let Some(states) = grid.estimate(round) {
                        grid.due.insert(round, states);
                    }
                }
            }
            Ending::Stopped { states } if attempt.states_max < self.states_max => {
                grid.due.insert(attempt.round, states.saturating_mul(UNKNOWN_GROWTH));
            }
            Ending::Stopped { .. } => self.at_bound.push(attempt.round),
            Ending::Discarded => self.given_up = None,
        }
        if self.given_up.is_some() || self.is_complete() {
            return None;
        }
        let outgrown = self.outgrown_at(attempt.round)?;
        self.given_up = Some(outgrown.network);
        Some(outgrown)
    }

    fn outgrown_at(&self, round: Round) -> Option<Outgrown> {
        let [one, other] = &self.grids[..] else { return None };
        [(one, other), (other, one)].into_iter().find_map(|(grid, rival)| {
            if rival.endings.values().any(|ending| *ending == Ending::Discarded) {
                return None;
            }
            let rival_states = rival.states(round)?;
            let (Ending::Exhausted { states } | Ending::Stopped { states }) =
                *grid.endings.get(&round)?
            else {
                return None;
            };
            let is_outgrown = states >= LIMIT_MIN.max(rival_states.saturating_mul(OUTGROWN_RATIO));
            is_outgrown.then_some(Outgrown { network: grid.network, states, rival_states })
        })
    }

    fn exhausted(&self) -> impl Iterator<Item = Round> {
        let endings = self.grids.iter().flat_map(|grid| &grid.endings);
        endings.filter(|(_, it)| matches!(it, Ending::Exhausted { .. })).map(|(round, _)| *round)
    }

    /// Returns the exhausted budgets that no others cover.
    pub(super) fn largest_exhausted(&self) -> Vec<Round> {
        let mut largest: Vec<Round> = Vec::new();
        for round in self.exhausted() {
            if !largest.iter().any(|other| other.covers(round)) {
                largest.retain(|other| !round.covers(*other));
                largest.push(round);
            }
        }
        largest
    }
}

impl Grid {
    fn states(&self, round: Round) -> Option<u64> {
        match self.endings.get(&round)? {
            Ending::Exhausted { states } => Some((*states).max(1)),
            Ending::Stopped { .. } | Ending::Discarded => None,
        }
    }

    /// Estimates the states of a search, or returns `None` if it is not due yet. A budget is taken to
    /// multiply them as it did in the nearest searches.
    fn estimate(&self, round: Round) -> Option<u64> {
        let mut estimate = 0;
        for budget in Budget::ALL {
            let Some(before) = round.lowered(budget) else { continue };
            let states = self.states(before)?;
            let beside = Budget::ALL.into_iter().filter(|other| *other != budget);
            let mut nearest: Vec<Round> = beside.filter_map(|other| round.lowered(other)).collect();
            if nearest.is_empty() && before.lowered(budget).is_some() {
                nearest.push(before);
            }
            if nearest.is_empty() {
                estimate = states * UNKNOWN_GROWTH;
            }
            for raised in nearest {
                let lowered = self.states(raised.lowered(budget)?)?;
                let grown = states.saturating_mul(self.states(raised)?) / lowered;
                estimate = estimate.max(grown).max(states);
            }
        }
        Some(estimate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAST: Round = Round { operations: 9, crashes: 2, firings: Some(0), retries: 0 };

    /// Runs a schedule on searches of these sizes, and returns it with the sum of their states.
    fn run(states_max: u32, states_of: impl Fn(Network, Round) -> u64) -> (Schedule, u64) {
        let mut schedule = Schedule::new(&[Network::Multiset, Network::Set], LAST, states_max);
        let mut total = 0;
        while let Some(attempt) = schedule.next() {
            let states = states_of(attempt.network, attempt.round);
            let limit = u64::from(attempt.states_max);
            total += states.min(limit);
            let ending = match states <= limit {
                true => Ending::Exhausted { states },
                false => Ending::Stopped { states: limit },
            };
            schedule.record(attempt, ending);
        }
        (schedule, total)
    }

    #[test]
    fn a_costly_budget_does_not_keep_a_cheap_one_from_rising() {
        let (schedule, _) = run(100_000, |_, round| {
            20_u64.pow(round.operations.into()) * 5_u64.pow(round.crashes.into())
        });
        let largest = schedule.largest_exhausted();
        let largest: Vec<_> = largest.iter().map(|it| (it.operations, it.crashes)).collect();
        assert_eq!(largest, [(2, 2), (3, 1)]);
        assert!(!schedule.is_complete());
    }

    #[test]
    fn an_endless_network_is_given_up_after_one_short_search() {
        let finite = |round: Round| 3_u64.pow((round.operations + round.crashes).into());
        let states_of =
            |network, round| if network == Network::Set { u64::MAX } else { finite(round) };
        let (schedule, total) = run(u32::MAX, states_of);
        let of_multiset = schedule.grids[0].endings.keys().map(|round| finite(*round)).sum::<u64>();
        assert_eq!(schedule.given_up, Some(Network::Set));
        assert_eq!(total, of_multiset + LIMIT_MIN);
    }

    #[test]
    fn a_network_without_an_end_costs_less_than_the_searches_of_the_other() {
        let finite = |round: Round| 3_u64.pow((round.operations + round.crashes).into());
        let (_, both_finite) = run(u32::MAX, |_, round| finite(round));
        for endless in [Network::Set, Network::Multiset] {
            let (schedule, total) =
                run(
                    u32::MAX,
                    |network, round| if network == endless { u64::MAX } else { finite(round) },
                );
            assert!(schedule.is_complete() && total < 2 * both_finite, "{endless:?}: {total}");
        }
    }
}
