//! `--deepen`: searches with growing budgets, until one fails or those of the scenario are exhausted.
//!
//! ```text
//!   short sweep ──▶ `schedule` ──budgets, network──▶ one search for each sequence of requests
//!                       ▲                                  │
//!                       └──────────── its states ──────────┘
//! ```
//!
//! A pass under the network `set` covers `multiset`, and can be much cheaper. So `set` is also tried
//! for a scenario without duplicates, but a failure that needs one is discarded.

use super::{
    Arguments, NetworkMode,
    budgets::Round,
    output, requests,
    resumable::{self, SearchError, SearchResult},
    schedule::{Attempt, Ending, Outgrown, Schedule},
    short_sweep::{self, SweepFindings},
};
use crate::{
    cli::{Format, prelude::*, support::panics::catch_panic},
    search::explore::{
        breadth_first::{SearchBound, SearchEnd},
        scope::ScenarioScope,
        visited::VisitedSet,
        world::Network,
    },
};
use std::collections::BTreeMap;

/// Once the sweep has decided the verdict, searches look for a short path only up to this size.
const STATES_MAX_AFTER_VIOLATION: u32 = 50_000;

/// One search, with the arguments that repeat it.
pub(super) struct Search {
    pub(super) arguments: Arguments,
    pub(super) result: Result<SearchResult, SearchError>,
}

impl Search {
    /// Frees the visited states, which only a counterexample needs.
    fn without_states(mut self) -> Self {
        if let Ok(result) = &mut self.result {
            result.explored.seen = VisitedSet::new(1);
        }
        self
    }
}

/// What `--deepen` has found besides the search that it reports.
#[derive(Debug, Default)]
pub(super) struct Deepening {
    pub(super) sweep: SweepFindings,
    /// The seeds whose requests were searched with the budgets of the reported search.
    pub(super) seeds: Vec<Seed>,
    pub(super) largest_exhausted: Vec<Round>,
    /// Whether those include the largest budgets of the scenario.
    pub(super) is_complete: bool,
    /// The bound that has replaced `--max-states`, because the sweep has decided the verdict.
    pub(super) lowered_states_max: Option<u32>,
}

/// Returns the first search that fails, or else the last that has reached the bound, or else the last
/// that was exhausted.
pub(super) fn deepen(
    environment: &Environment<'_>,
    arguments: &Arguments,
    plan: &Plan,
    last: Round,
) -> (Search, Deepening) {
    let mut deepening = Deepening::default();
    if !arguments.no_checks {
        // A panic in building a simulation recurs in the first search, which reports it.
        deepening.sweep = catch_panic(|| short_sweep::sweep(plan)).unwrap_or_default();
    }
    let is_lowered = deepening.sweep.is_decisive(&plan.expect)
        && STATES_MAX_AFTER_VIOLATION < arguments.max_states;
    deepening.lowered_states_max = is_lowered.then_some(STATES_MAX_AFTER_VIOLATION);
    let states_max = deepening.lowered_states_max.unwrap_or(arguments.max_states);
    let scope = ScenarioScope::of(plan);
    let networks: &[Network] = match arguments.network {
        Some(NetworkMode::Multiset) => &[Network::Multiset],
        None if !scope.may_duplicate => &[Network::Multiset, Network::Set],
        Some(NetworkMode::Set) | None => &[Network::Set],
    };
    let deepener =
        Deepener { environment, arguments, plan, last, scope, is_set_optional: networks.len() > 1 };

    let mut schedule = Schedule::new(networks, last, states_max);
    let mut seeds_by_length = BTreeMap::new();
    let mut latest_exhausted: Option<Search> = None;
    // The searches that have reached the bound, with budgets that no other has exhausted.
    let mut at_bound: Vec<(Round, Search)> = Vec::new();
    let mut decisive: Option<Search> = None;
    while let Some(attempt) = schedule.next() {
        let length = attempt.round.operations;
        let seeds = seeds_by_length
            .entry(length)
            .or_insert_with(|| requests::distinct_seeds(plan, Seed(arguments.seed), length));
        let (search, ending) = deepener.search_all(attempt, seeds);
        let Some(ending) = ending else {
            decisive = Some(search);
            break;
        };
        if let Some(outgrown) = schedule.record(attempt, ending) {
            deepener.print_outgrown(outgrown);
        }
        if attempt.is_repetition {
            continue;
        }

        match ending {
            Ending::Exhausted { states } => {
                if !schedule.is_complete() {
                    deepener.print_round(attempt, &search, states);
                }
                deepening.seeds.clone_from(seeds);
                latest_exhausted = Some(search.without_states());
                at_bound.retain(|(round, _)| !schedule.has_exhausted(*round));
            }
            Ending::Stopped { .. } if attempt.states_max == states_max => {
                at_bound.push((attempt.round, search.without_states()));
            }
            Ending::Stopped { .. } | Ending::Discarded => {}
        }
    }

    deepening.largest_exhausted = schedule.largest_exhausted();
    deepening.is_complete = schedule.is_complete();
    let reported = decisive.or(at_bound.pop().map(|(_, search)| search)).or(latest_exhausted);
    let mut search = reported.expect("the first network's first search ends or reaches the bound");
    search.arguments.max_states = arguments.max_states;
    (search, deepening)
}

struct Deepener<'a> {
    environment: &'a Environment<'a>,
    arguments: &'a Arguments,
    plan: &'a Plan,
    last: Round,
    scope: ScenarioScope,
    /// Whether the network `set` has duplicates that the scenario forbids.
    is_set_optional: bool,
}

impl Deepener<'_> {
    /// Searches the requests of each seed. Returns the latest search, which has the coverage of all,
    /// and their ending unless that search ends the command.
    fn search_all(&self, attempt: Attempt, seeds: &[Seed]) -> (Search, Option<Ending>) {
        let mut states = 0;
        let mut latest: Option<Search> = None;
        // The user's seed comes last, so that a pass prints its requests.
        for &seed in seeds.iter().rev() {
            let earlier = latest.take().and_then(|search| search.result.ok());
            let earlier = earlier.map(|result| result.model.exploration_coverage());
            let search = self.search(attempt, seed);
            let Ok(result) = &search.result else {
                return (search, self.allows_duplicates(attempt).then_some(Ending::Discarded));
            };
            result.model.import_coverage(earlier.unwrap_or_default());

            let report = &result.explored.report;
            states += u64::from(report.distinct);
            let needs_duplicate = self.allows_duplicates(attempt)
                && (result.model.refused().is_some()
                    || report.violations.iter().any(|it| result.model.needs_duplicate(&it.path)));
            match report.end {
                _ if needs_duplicate => return (search, Some(Ending::Discarded)),
                SearchEnd::Exhausted => latest = Some(search),
                SearchEnd::Cut(SearchBound::States) => {
                    return (search, Some(Ending::Stopped { states }));
                }
                SearchEnd::Cut(SearchBound::Depth)
                | SearchEnd::Violated
                | SearchEnd::Interrupted => {
                    return (search, None);
                }
            }
        }
        (latest.expect("the user's seed is searched"), Some(Ending::Exhausted { states }))
    }

    /// Returns whether a search has duplicates that the scenario forbids. A panic or a refusal in it is
    /// left for the other network to find.
    fn allows_duplicates(&self, attempt: Attempt) -> bool {
        self.is_set_optional && attempt.network == Network::Set
    }

    fn search(&self, attempt: Attempt, seed: Seed) -> Search {
        let arguments = Arguments {
            seed: seed.0,
            max_states: attempt.states_max,
            network: Some(match attempt.network {
                Network::Set => NetworkMode::Set,
                Network::Multiset => NetworkMode::Multiset,
            }),
            scenario_crashes: attempt.round.crashes > 0 && !self.scope.may_crash_any_node(),
            ..self.arguments.in_round(attempt.round, self.last)
        };
        let result = resumable::explore_scenario(self.environment, &arguments, self.plan);
        Search { arguments, result }
    }

    fn print_outgrown(&self, Outgrown { network, states, rival_states }: Outgrown) {
        if self.environment.format == Format::Human {
            let name = if network == Network::Set { "set" } else { "multiset" };
            self.environment.print(&format!(
                "gave up    --network {name}: at least {} states where the other network has {}\n",
                output::with_separators(states),
                output::with_separators(rival_states)
            ));
        }
    }

    fn print_round(&self, attempt: Attempt, search: &Search, states: u64) {
        if let Ok(result) = &search.result
            && self.environment.format == Format::Human
        {
            let budgets = attempt.round.describe(self.last);
            let mut line = output::round_line(&budgets, &result.model, states);
            if self.allows_duplicates(attempt) {
                line += ", with --network set";
            }
            self.environment.print(&format!("{line}\n"));
        }
    }
}
