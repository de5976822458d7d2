//! Saves the bounds of a search that has found a bug, and repeats that search for the bug's guard.
//!
//! ```text
//!   WorldModel + the states until the violation ──▶ SearchBounds ──▶ the same model of the repaired design
//! ```
//!
//! Limits: a repaired design may have too many states to exhaust, so the search ends some way past the
//! size at which it found the bug. It runs on one thread.

use crate::{
    base::{playground_module::not_in_playground, text::plural::plural},
    engine::{sim::cancel::has_stopped, untimed::TimerOrder},
    scenario::search_bounds::{MessageBudgets, Omission, SearchBounds},
    search::{
        block::PanicCatcher,
        explore::{
            breadth_first::{SearchEnd, SearchOptions, breadth_first},
            world::{Budgets, Checks, ModelMode, Network, WorldModel, WorldOptions},
        },
        fingerprint::PANIC,
        prelude::*,
    },
};
use std::{fmt::Write as _, ops::ControlFlow};

/// A changed design may need more states to reach the same bug.
const STATES_FACTOR: u32 = 3;
const STATES_MIN: u32 = 100_000;

/// The result of a repeated search.
pub(super) enum Exploration {
    Violated {
        property: String,
    },
    /// The clause says how far the search got.
    Passed(String),
    /// The clause says why the search tests nothing.
    Unfinished(String),
}

impl SearchBounds {
    /// Returns the bounds of a search that has found a violation within `states`.
    pub(crate) fn of(options: &WorldOptions, mode: ModelMode, states: u32) -> Self {
        let Budgets { crashes, losses, duplicates, firings } = options.budgets;
        let messages = MessageBudgets { loss: losses, duplicate: duplicates };
        Self {
            operations: options.operations.try_into().expect("`--operations` has 16 bits"),
            crashes,
            firings,
            retries: mode.retries_max,
            seed: options.seed.0,
            max_states: states.saturating_mul(STATES_FACTOR).max(STATES_MIN),
            multiset: (options.network == Network::Multiset).then_some(messages),
            ordered_timers: options.timers == TimerOrder::Ordered,
            scenario_crashes: mode.has_scenario_crashes,
            leave_out: Omission::ALL.into_iter().filter(|it| mode.omitted.contains(*it)).collect(),
            receivers_in_turn: mode.spreads_receivers,
        }
    }

    fn model(&self, plan: &Plan) -> WorldModel {
        let messages = self.multiset.unwrap_or(MessageBudgets { loss: 0, duplicate: 0 });
        let options = WorldOptions {
            network: if self.multiset.is_some() { Network::Multiset } else { Network::Set },
            timers: if self.ordered_timers { TimerOrder::Ordered } else { TimerOrder::Async },
            budgets: Budgets {
                crashes: self.crashes,
                losses: messages.loss,
                duplicates: messages.duplicate,
                firings: self.firings,
            },
            operations: self.operations.into(),
            seed: Seed(self.seed),
            checks: Checks::Explorable,
        };
        let mode = ModelMode {
            is_reduced: true,
            omitted: self.leave_out.iter().copied().collect(),
            spreads_receivers: self.receivers_in_turn,
            retries_max: self.retries,
            has_scenario_crashes: self.scenario_crashes,
            ..ModelMode::default()
        };
        WorldModel::build(plan, options, mode)
    }

    /// Returns the flags with which `explore` searches at least these states.
    pub(super) fn flags(&self) -> String {
        let mut flags = format!(" --operations {} --crashes {}", self.operations, self.crashes);
        if let Some(firings) = self.firings {
            _ = write!(flags, " --firings {firings}");
        }
        if let Some(retries) = self.retries {
            _ = write!(flags, " --retries {retries}");
        }
        if self.seed != 1 {
            _ = write!(flags, " --seed {}", self.seed);
        }
        if let Some(MessageBudgets { loss, duplicate }) = self.multiset {
            _ = write!(flags, " --network multiset --loss {loss} --duplicate {duplicate}");
        }
        if self.ordered_timers {
            flags += " --timers ordered";
        }
        if self.scenario_crashes {
            flags += " --scenario-crashes";
        }
        // `explore` tries the receivers in turn only as a part of trying them all.
        let is_flag = |part: &&Omission| **part != Omission::Receivers || !self.receivers_in_turn;
        for part in self.leave_out.iter().filter(is_flag) {
            _ = write!(flags, " --leave-out {}", part.name());
        }
        flags
    }

    pub(super) fn repeat(&self, plan: &Plan, catch: &PanicCatcher) -> Exploration {
        not_in_playground();
        if plan.catalog.has_hosts() || plan.catalog.runs_program || plan.catalog.is_system() {
            return Exploration::Unfinished("`explore` cannot search this protocol".to_owned());
        }
        let options = SearchOptions { states_max: self.max_states, ..SearchOptions::default() };
        let mut exploration = Exploration::Violated { property: PANIC.to_owned() };
        _ = catch(&mut || {
            let model = self.model(plan);
            let explored = breadth_first(&model, &options, &mut |_| {
                let must_end = has_stopped() || model.refused().is_some();
                if must_end { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
            let report = explored.report;
            let states = plural(report.distinct, "state");
            exploration = match (report.violations.first(), model.refused(), report.end) {
                (Some(found), ..) => {
                    Exploration::Violated { property: found.violation.property.to_string() }
                }
                (_, Some(refused), _) => Exploration::Unfinished(refused.to_string()),
                (.., SearchEnd::Exhausted) => Exploration::Passed(format!("all {states}")),
                (.., SearchEnd::Cut(_)) => Exploration::Passed(format!("the first {states}")),
                _ => Exploration::Unfinished("it was interrupted".to_owned()),
            };
        });
        exploration
    }
}
