//! Runs changed scenarios on worker threads, within a budget of events.
//!
//! ```text
//!   overrides ──▶ edited text ──▶ Plan ──seed──▶ Observation ──in job order──▶ charge the budget
//! ```
//!
//! The budget is charged while results are folded in order, and results beyond it are discarded, so
//! thread timing cannot change which experiments count. No run starts once the budget is spent.

use super::{
    Change, CounterfactualOutcome, Experiment, Override, SEARCH_SHARE, fault_path,
    variations::Variation,
};
use crate::{
    base::digest::hash_text,
    checkers::{CheckResult, services::cluster::proves_nothing},
    engine::{
        faults::RuleCounts,
        observe::counters::Counters,
        sim::{cancel::has_stopped, runner::StopReason, setup::RunSetup},
    },
    scenario::{
        guard,
        load::{edit, load},
        plan::{Runner, is_unexercised},
    },
    search::{
        block::PanicCatcher,
        fingerprint::PANIC,
        prelude::*,
        shrink::CapturedRun,
        sweep::{JobExecutor, JobFn, SequentialExecutor},
    },
};
use std::ops::{ControlFlow, RangeInclusive};

/// The number of events that count as one run against the budget. Shorter runs count as one too.
const EVENTS_PER_RUN: u64 = 2_000;
/// The cost of an event of a `System`, in events of the other protocols.
const SYSTEM_EVENT_COST: u64 = 5;
/// The number of seeds in one job of a sweep.
const SEEDS_PER_JOB: u64 = 4;

/// The run to explain.
#[derive(Clone, Copy)]
pub(crate) struct FailingRun<'a> {
    pub(crate) registry: &'a Registry,
    pub(crate) catch: &'a PanicCatcher,
    pub(crate) plan: &'a Plan,
    pub(crate) captured: &'a CapturedRun,
    pub(crate) target: &'a Fingerprint,
    /// Whether the scenario is still available under its name, so that a sweep can be repeated.
    pub(crate) can_sweep: bool,
}

/// The part of a run's result that experiments compare.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a run")]
pub(crate) struct Observation {
    pub(crate) failures: Vec<Fingerprint>,
    /// The verdict on the investigated property, if it is neither violated nor `holds`.
    pub(crate) undecided: Option<Verdict>,
    /// Whether the run reached its event limit.
    pub(super) is_cut_off: bool,
    /// The number of client operations, and of those that succeeded.
    pub(super) requests: u64,
    pub(super) completed: u64,
    pub(super) events: u64,
    /// The charge to the budget, in events.
    pub(super) cost: u64,
    /// The number of occasions on which the investigated property could have been violated.
    pub(super) occasions: u64,
    /// The properties that were not exercised.
    pub(super) unexercised: Vec<&'static str>,
    /// Whether a verdict is unknown.
    pub(super) has_unknown: bool,
    /// Whether faults have kept real servers from any write. A sweep discards such a seed.
    pub(super) is_discarded: bool,
    /// Whether no property was exercised.
    pub(super) is_vacuous: bool,
    /// The index and id of each scripted fault rule that did not fire.
    pub(super) unfired: Vec<(usize, String)>,
    /// The id of each written fault rule that had no effect.
    pub(super) idle_faults: Vec<String>,
    /// A digest of the protocol settings, omitted steps and client policy; zero in a sweep.
    pub(super) design: u64,
}

impl Observation {
    pub(crate) fn violates(&self, property: &str) -> bool {
        self.failures.iter().any(|failure| failure.property == property)
    }

    /// Whether the verdict on the investigated property is unknown.
    pub(super) fn is_unknown(&self) -> bool {
        matches!(self.undecided, Some(Verdict::Unknown(_)))
    }

    /// Returns the overrides that remove the scripted faults that did not fire, which `run` rejects.
    fn removals(&self) -> impl Iterator<Item = Override> {
        self.unfired.iter().rev().map(|(index, id)| (fault_path(*index, id), "None".to_owned()))
    }

    /// Returns the evidence that repeats this run, which had these overrides beside its change.
    pub(crate) fn evidence(&self, seed: Seed, varied: &[Override]) -> Evidence {
        let is_inconclusive = self.has_unknown || self.is_vacuous;
        let result = match self.failures.is_empty() {
            _ if self.is_cut_off => CommandResult::Inconclusive,
            false => CommandResult::Violated,
            true if is_inconclusive => CommandResult::Inconclusive,
            true => CommandResult::Holds,
        };
        let sets = varied.iter().cloned().chain(self.removals()).collect();
        Evidence { scope: Scope::Given, seeds: Seeds::One(seed), sets, result }
    }
}

/// The run or sweep that supports a claim about a change.
#[derive(Clone, Debug)]
pub(crate) struct Evidence {
    pub(crate) scope: Scope,
    pub(crate) seeds: Seeds,
    /// The overrides that follow those of the change.
    pub(crate) sets: Vec<Override>,
    pub(crate) result: CommandResult,
}

/// The scenario in which evidence was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// That of the failing run.
    Given,
    /// The near runs of its guard.
    Near,
    /// The original of the guard to which the failing run belongs.
    Original,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Seeds {
    One(Seed),
    /// The seeds from 1 to this number.
    UpTo(u64),
}

/// The result of `run` or `sweep` under `expect: Holds`, as its exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommandResult {
    Holds = 0,
    Violated = 1,
    Inconclusive = 3,
}

impl FailingRun<'_> {
    /// Loads the scenario with overrides. Returns `None` if they are invalid for it.
    pub(crate) fn plan_with(&self, sets: &[Override]) -> Option<Plan> {
        let mut plan = self.load_with(&self.plan.text, sets)?;
        let RunSetup { end, heal_at, .. } = *self.plan.setup;
        if !self.can_sweep && end < plan.setup.end {
            // The original is a recording that `--until` cut short.
            plan.setup = RunSetup { heal_at, end, ..(*plan.setup).clone() }.into();
        }
        Some(plan)
    }

    /// The same for the original of a guard. Returns `None` for any other scenario.
    pub(super) fn original_with(&self, sets: &[Override]) -> Option<Plan> {
        let flag = [(guard::FLAG.to_owned(), String::new())];
        self.plan.is_minimal_run().then(|| self.plan_with(&[&flag, sets].concat()))?
    }

    /// The same for the text of another scenario.
    pub(super) fn load_with(&self, text: &str, sets: &[Override]) -> Option<Plan> {
        let edited = edit(text, sets).ok()?;
        let mut plan = None;
        (self.catch)(&mut || plan = load(self.registry, &self.plan.name, &edited).ok()).ok()?;
        plan
    }

    pub(super) fn is_system(&self) -> bool {
        self.plan.catalog.is_system()
    }

    fn event_cost(&self) -> u64 {
        if self.is_system() { SYSTEM_EVENT_COST } else { 1 }
    }

    pub(super) fn has_hosts(&self) -> bool {
        self.plan.catalog.has_hosts()
    }

    /// Returns the charge for a run with this many events. The budget of real servers counts whole runs.
    pub(super) fn cost_of(&self, events: u64) -> u64 {
        if self.has_hosts() {
            return EVENTS_PER_RUN;
        }
        (events * self.event_cost()).max(EVENTS_PER_RUN)
    }

    fn summarize(
        &self,
        plan: &Plan,
        results: &[CheckResult],
        counters: &Counters,
        rules: impl Iterator<Item = RuleCounts>,
    ) -> Observation {
        let property = self.target.property.as_str();
        let result = results.iter().find(|one| one.property == property);
        let verdict = result.map(|one| &one.verdict);
        let counts: Vec<RuleCounts> = rules.collect();
        let unfired = WrittenRule::all(plan.setup.written_rules())
            .filter(|rule| !rule.first().when.is_random() && rule.total(&counts).fired == 0);
        let idle =
            WrittenRule::all(plan.setup.written_rules()).filter(|rule| is_idle(rule, &counts));
        let is_discarded = self.has_hosts() && proves_nothing(results);
        let unexercised =
            results.iter().filter(|one| is_discarded || one.verdict == Verdict::NotExercised);
        Observation {
            failures: results
                .iter()
                .filter_map(|one| Fingerprint::of(one, &plan.catalog))
                .collect(),
            undecided: verdict
                .filter(|verdict| matches!(verdict, Verdict::NotExercised | Verdict::Unknown(_)))
                .cloned(),
            requests: counters.operations.invoked,
            completed: counters.operations.ok,
            events: counters.events,
            cost: self.cost_of(counters.events),
            occasions: result.map_or(0, |one| one.exercised),
            unexercised: unexercised.map(|one| one.property).collect(),
            has_unknown: results.iter().any(|one| matches!(one.verdict, Verdict::Unknown(_))),
            is_discarded,
            is_vacuous: is_unexercised(results),
            unfired: unfired.map(|rule| (rule.position, rule.first().id.clone())).collect(),
            idle_faults: idle.map(|rule| rule.first().id.clone()).collect(),
            ..Observation::default()
        }
    }

    /// Runs one seed. Returns `None` after a stop request.
    fn observe(&self, plan: &Plan, runner: &mut Runner<'_>, seed: Seed) -> Option<Observation> {
        let mut checked = None;
        let ended = (self.catch)(&mut || checked = Some(runner.judged(seed)));
        let simulation = runner.simulation();
        let results = checked.as_ref().map_or(&[][..], |checked| &checked.judgements);
        let mut observation =
            self.summarize(plan, results, simulation.counters(), simulation.rules().into_iter());
        observation
            .failures
            .extend(ended.err().map(|it| Fingerprint::of_panic(&it, &plan.catalog)));
        observation.is_cut_off =
            checked.is_some_and(|it| it.end.outcome == StopReason::LimitReached);
        Some(observation).filter(|_| !has_stopped())
    }

    /// Runs the failing seed with overrides, as the command of its evidence does. That command
    /// removes the faults that do not fire, which lengthens the fault-free period that checks see.
    fn observe_change(&self, sets: &[Override], events_max: u64) -> Option<Observation> {
        let observe = |plan: &Plan| {
            self.observe(plan, &mut limited_runner(plan, events_max), self.captured.run.seed)
        };
        let plan = self.plan_with(sets)?;
        let observed = Observation { design: design_digest(&plan), ..observe(&plan)? };
        if observed.unfired.is_empty() || observed.is_cut_off {
            return Some(observed);
        }
        let sets: Vec<Override> = sets.iter().cloned().chain(observed.removals()).collect();
        let Some(plan) = self.plan_with(&sets) else { return Some(observed) };
        let Observation { unfired, design, cost, .. } = observed;
        let again = observe(&plan)?;
        Some(Observation { unfired, design, cost: cost + again.cost, ..again })
    }
}

/// A fault of a node counts once it is injected: a design that ignores a wrong clock has passed that test.
fn is_idle(rule: &WrittenRule<'_>, counts: &[RuleCounts]) -> bool {
    let total = rule.total(counts);
    total.fired == 0 || total.effects == 0 && rule.first().what.nodes().is_empty()
}

fn design_digest(plan: &Plan) -> u64 {
    let RunSetup { ablated, patience, manners, .. } = &*plan.setup;
    hash_text(&format!("{} {ablated} {patience} {manners:?}", plan.configured.settings()))
}

/// Returns the event limit for changed runs. A change may make a protocol poll without end.
/// The factor leaves room for retries, and the constant for a run that its failure has cut short.
pub(super) fn event_limit(events: u64) -> u64 {
    5 * events + 50_000
}

fn limited_runner(plan: &Plan, events_max: u64) -> Runner<'_> {
    let mut runner = plan.runner();
    runner.set_event_limit(events_max);
    runner
}

/// Runs experiments on a failing run and accounts for their cost.
pub(crate) struct Experimenter<'a> {
    pub(crate) failing: FailingRun<'a>,
    pub(super) original: Observation,
    pub(super) untried: usize,
    workers: &'a dyn JobExecutor<Vec<Observation>>,
    /// Receives the used share of the budget, in percent.
    on_progress: &'a dyn Fn(u64),
    /// The total budget, the part of it that is available so far, and the part spent, in events.
    budget: u64,
    allowed: u64,
    spent: u64,
}

impl<'a> Experimenter<'a> {
    pub(crate) fn new(
        failing: FailingRun<'a>,
        runs_max: u32,
        workers: &'a dyn JobExecutor<Vec<Observation>>,
        on_progress: &'a dyn Fn(u64),
    ) -> Self {
        let run = &failing.captured.run;
        let rules = run.rules.iter().map(|rule| rule.counts);
        let original = Observation {
            failures: failing.captured.fingerprints(),
            design: design_digest(failing.plan),
            ..failing.summarize(failing.plan, &run.judgements, &run.counters, rules)
        };
        let budget = u64::from(runs_max) * EVENTS_PER_RUN;
        Self { failing, original, untried: 0, workers, on_progress, budget, allowed: 0, spent: 0 }
    }

    /// Makes this share of the total budget available, including the part already spent.
    pub(super) fn allow_percent(&mut self, percent: u64) {
        assert!(percent <= 100, "the budget is a maximum");
        self.allowed = self.budget * percent / 100;
    }

    /// Makes half of what is left for the search for fixes available.
    pub(super) fn allow_half_of_the_rest(&mut self) {
        self.allowed =
            self.spent + self.percent_of_budget(SEARCH_SHARE).saturating_sub(self.spent) / 2;
    }

    /// Returns a share of the total budget, in events.
    pub(super) fn percent_of_budget(&self, percent: u64) -> u64 {
        self.budget * percent / 100
    }

    pub(super) fn has_spent_percent(&self, percent: u64) -> bool {
        self.spent >= self.percent_of_budget(percent)
    }

    /// Returns the total budget in runs.
    pub(super) fn runs_max(&self) -> u64 {
        self.budget / EVENTS_PER_RUN
    }

    /// Returns the available budget in events; zero after a stop request.
    pub(super) fn remaining(&self) -> u64 {
        if has_stopped() { 0 } else { self.allowed.saturating_sub(self.spent) }
    }

    /// Returns the length of a run that would use up the available budget.
    pub(super) fn remaining_events(&self) -> u64 {
        self.remaining().div_ceil(self.failing.event_cost())
    }

    /// Returns the rest of the total budget, including the part that is not available yet.
    pub(super) fn unspent(&self) -> u64 {
        self.budget.saturating_sub(self.spent)
    }

    pub(super) fn runs_spent(&self) -> u64 {
        self.spent.div_ceil(EVENTS_PER_RUN)
    }

    /// Charges for one run. Breaks if no other may follow.
    pub(super) fn charge(&mut self, cost: u64) -> ControlFlow<()> {
        assert!(self.spent < self.budget, "a run started after the budget was spent");
        self.spent += cost;
        (self.on_progress)((self.spent * 100 / self.budget.max(1)).min(100));
        if self.remaining() == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Records the failing seed of a changed scenario in full, if the budget allows.
    pub(super) fn capture(&mut self, plan: &Plan) -> Option<Run> {
        self.capture_seed(plan, self.failing.captured.run.seed)
    }

    pub(super) fn capture_seed(&mut self, plan: &Plan, seed: Seed) -> Option<Run> {
        let catch = self.failing.catch;
        let run = (self.remaining() > 0).then(|| CapturedRun::of(plan, seed, catch).run)?;
        _ = self.charge(self.failing.cost_of(run.counters.events));
        Some(run)
    }

    /// Runs a changed scenario with its signals. Returns `None` if it is invalid or does not finish.
    pub(super) fn record(&mut self, sets: &[Override], seed: Seed, events_max: u64) -> Option<Run> {
        self.record_plan(&self.failing.plan_with(sets)?, seed, events_max)
    }

    pub(super) fn record_plan(&mut self, plan: &Plan, seed: Seed, events_max: u64) -> Option<Run> {
        if self.remaining() == 0 {
            return None;
        }
        let mut run = None;
        (self.failing.catch)(&mut || {
            run = Some(limited_runner(plan, events_max).run_with_signals(seed));
        })
        .ok()?;
        let run = run?;
        _ = self.charge(self.failing.cost_of(run.counters.events));
        (run.end.outcome != StopReason::LimitReached && !has_stopped()).then_some(run)
    }

    /// Runs the failing seed with each change. Changes that are invalid for the scenario, or that
    /// reach the event limit, are omitted.
    pub(super) fn try_all(&mut self, changes: Vec<Change>) -> Vec<Experiment> {
        let failing = self.failing;
        let events_max = event_limit(self.original.events);
        let make_worker = || -> JobFn<'_, Vec<Observation>> {
            Box::new(|job| {
                Vec::from_iter(failing.observe_change(&changes[job as usize].sets, events_max))
            })
        };
        let workers = if changes.len() == 1 { &SequentialExecutor } else { self.workers };
        let jobs = if self.remaining() == 0 { 0 } else { changes.len() as u64 };
        let mut experiments = Vec::new();
        self.untried += changes.len();
        workers.run(jobs, &make_worker, &mut |job, mut observed| {
            self.untried -= 1;
            if let Some(observation) = observed.pop() {
                _ = self.charge(observation.cost);
                if !observation.is_cut_off {
                    experiments.push(self.evaluate(&changes[job as usize], observation));
                }
            }
            if self.remaining() == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        experiments
    }

    fn evaluate(&self, change: &Change, observation: Observation) -> Experiment {
        let outcome = match &observation.failures[..] {
            [] => CounterfactualOutcome::Holds,
            found if found.contains(self.failing.target) => CounterfactualOutcome::StillViolated,
            found => CounterfactualOutcome::Otherwise(found.to_vec()),
        };
        Experiment { change: change.clone(), outcome, observation, confirmation: None, rates: None }
    }

    /// Whether the experiment's run reaches its end without violating the target's property.
    pub(super) fn helps(&self, experiment: &Experiment) -> bool {
        let observed = &experiment.observation;
        !observed.violates(&self.failing.target.property) && !observed.violates(PANIC)
    }

    /// Whether the experiment helps, but its run violates a property that the original keeps.
    pub(super) fn exposes_other(&self, experiment: &Experiment) -> bool {
        let mut failures = experiment.observation.failures.iter();
        self.helps(experiment) && failures.any(|it| !self.original.violates(&it.property))
    }

    /// Runs a change with each variation, and passes the results to `visit`, in order, until that
    /// breaks or the budget is spent. Invalid variations are omitted.
    pub(super) fn vary(
        &mut self,
        change: &[Override],
        variations: &[Variation],
        events_max: u64,
        visit: &mut dyn FnMut(&Variation, Observation) -> ControlFlow<()>,
    ) {
        let failing = self.failing;
        let make_worker = || -> JobFn<'_, Vec<Observation>> {
            Box::new(|job| {
                let Variation { sets, seed, .. } = &variations[job as usize];
                let Some(plan) = failing.plan_with(&[change, &sets[..]].concat()) else {
                    return Vec::new();
                };
                let mut runner = limited_runner(&plan, events_max);
                failing.observe(&plan, &mut runner, *seed).into_iter().collect()
            })
        };
        let workers = self.workers;
        let jobs = if self.remaining() == 0 { 0 } else { variations.len() as u64 };
        workers.run(jobs, &make_worker, &mut |job, observed| {
            observed.into_iter().try_for_each(|observation| {
                let budget = self.charge(observation.cost);
                visit(&variations[job as usize], observation)?;
                budget
            })
        });
    }

    /// Passes the result of each seed to `visit`, in order, until that breaks or the budget is spent.
    pub(super) fn sweep(
        &mut self,
        plan: &Plan,
        seeds: RangeInclusive<u64>,
        events_max: u64,
        visit: &mut dyn FnMut(Seed, Observation) -> ControlFlow<()>,
    ) {
        if self.remaining() == 0 {
            return;
        }
        let failing = self.failing;
        let first = *seeds.start();
        let last = *seeds.end();
        let seeds_of = move |job: u64| {
            (first + job * SEEDS_PER_JOB..=last).take(SEEDS_PER_JOB as usize).map(Seed)
        };
        let make_worker = || -> JobFn<'_, Vec<Observation>> {
            let mut runner = limited_runner(plan, events_max);
            Box::new(move |job| {
                let observe = |seed| {
                    let observation = failing.observe(plan, &mut runner, seed)?;
                    if observation.violates(PANIC) {
                        runner = limited_runner(plan, events_max); // A panic corrupts its state.
                    }
                    Some(observation)
                };
                seeds_of(job).map_while(observe).collect()
            })
        };
        let workers = self.workers;
        let jobs = (last + 1 - first).div_ceil(SEEDS_PER_JOB);
        workers.run(jobs, &make_worker, &mut |job, observed| {
            seeds_of(job).zip(observed).try_for_each(|(seed, observation)| {
                let budget = self.charge(observation.cost);
                visit(seed, observation)?;
                budget
            })
        });
    }
}
