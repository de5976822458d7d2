//! Finds the races of a system without a rule, by comparing schedules with their serial orders.
//!
//! ```text
//!   workload ──▶ a few requests per handler ──each alone──▶ its accesses and hold points
//!            ──▶ pairs that conflict ──▶ one schedule per hold ──judge──▶ one finding per cause
//! ```
//!
//! The stages run in the order of [`Stage`] until the budget is spent. Every run counts towards it,
//! and the number of threads changes no result.
//!
//! Limits: at most three actors overlap, and at most two executions are held, or one twice.

mod attempt;
mod case;
mod doubts;
mod findings;
mod groups;
mod later_states;
mod profile;
mod requests;
mod runs;
mod serial_runs;
mod trial;
mod variations;
mod waves;

pub(crate) use case::{Case, Participant};
pub(crate) use requests::Sample;
pub(crate) use trial::{Bench, Cause};

use crate::{
    base::symbol::Symbol,
    checkers::serial::{Caveats, Detour},
    search::sweep::JobExecutor,
    vocabulary::blueprint::{actions::TriggerKind, schedule::CrashFindings},
};
use case::State;
use findings::Findings;
use groups::{Group, Profiles};
use later_states::Precedents;
use profile::Ending;
use runs::Runs;
use serial_runs::{SerialResult, SerialRuns};
use std::collections::{BTreeMap, BTreeSet};
use trial::{LoneRun, Trial};

pub(crate) struct Options<'a> {
    /// The most runs, including the one that has made the bench's sample.
    pub(crate) budget: u64,
    pub(crate) stops_at_failure: bool,
    /// Whether it skips the schedules that are equivalent to others.
    pub(crate) is_reduced: bool,
    /// It receives the number of runs so far.
    pub(crate) on_progress: &'a dyn Fn(u64),
    /// It receives each new finding that is no warning. A shorter schedule may replace it later.
    pub(crate) on_failure: &'a dyn Fn(&Case, &Cause),
}

/// A kind of schedule, in the order of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// One or two actors, from the initial state.
    Holds,
    Crashes,
    /// Both of these, after other requests or with a provider that refuses.
    LaterStates,
    Triples,
}

/// The result of a search.
#[derive(Default)]
pub(crate) struct RaceResult {
    /// One for each cause, with its shortest schedule.
    pub(crate) findings: Vec<(Case, Cause)>,
    /// The number of requests and timers that have taken part.
    pub(crate) participants: usize,
    /// The numbers of schedules that were judged, and that the budget left untried.
    pub(crate) tried: BTreeMap<Stage, u64>,
    pub(crate) untried: BTreeMap<Stage, u64>,
    /// The number of schedules that were skipped, because others have the same result.
    pub(crate) equivalent: u64,
    /// Whether a failure or an interrupt has ended it, rather than its budget.
    pub(crate) is_stopped: bool,
    /// The number of later states that the budget left unexamined.
    pub(crate) unexamined_states: usize,
    /// All runs, including the serial ones.
    pub(crate) runs: u64,
    pub(crate) caveats: Caveats,
    /// The scenario's properties that need more than a few requests to hold.
    pub(crate) inapplicable: BTreeSet<&'static str>,
    /// The scenario's properties that have missed a deadline which a hold alone can exceed.
    pub(crate) rushed: BTreeSet<&'static str>,
    /// The exceptions that a program raises one request at a time, each after its handler.
    pub(crate) raised: BTreeSet<String>,
    /// The reasons for which a pass would mean little.
    pub(crate) doubts: Vec<String>,
    /// Sentences about the schedules that have no verdict, although the search has one.
    pub(crate) remarks: Vec<String>,
}

pub(crate) fn race(
    bench: &Bench<'_>,
    options: &Options<'_>,
    workers: &dyn JobExecutor<()>,
) -> RaceResult {
    let mut search = Search {
        bench,
        options,
        runs: Runs::new(options.budget, workers, options.on_progress),
        serial_runs: SerialRuns::default(),
        precedents: Precedents::default(),
        has_repeated_state: false,
        result: RaceResult::default(),
        findings: Findings::default(),
        working: BTreeSet::new(),
        racing: BTreeSet::new(),
        endings: BTreeMap::new(),
        detours: Vec::new(),
    };
    search.try_all_stages();
    RaceResult {
        findings: search.findings.into_list(),
        runs: search.runs.spent(),
        is_stopped: search.runs.is_stopped(),
        ..search.result
    }
}

/// Tries one case, without a budget.
pub(crate) fn repeat(bench: &Bench<'_>, case: &Case) -> RaceResult {
    let (trial, runs) = bench.try_case(case, &mut SerialRuns::default());
    let stage = if case.interference.crash.is_some() { Stage::Crashes } else { Stage::Holds };
    let missed = "no execution was held or interrupted, because this code has no such place; run \
                  `race` without `--schedule`";
    let is_missed = trial.is_undisturbed && trial.causes.is_empty();
    let doubt = trial.undecided.or(is_missed.then(|| missed.to_owned()));
    RaceResult {
        findings: trial.causes.into_iter().map(|cause| (case.clone(), cause)).collect(),
        participants: case.participants().count(),
        tried: [(stage, 1)].into(),
        // The sample has taken one more.
        runs: runs + 1,
        caveats: trial.caveats,
        doubts: Vec::from_iter(doubt),
        ..RaceResult::default()
    }
}

struct Search<'a> {
    bench: &'a Bench<'a>,
    options: &'a Options<'a>,
    runs: Runs<'a>,
    serial_runs: SerialRuns,
    precedents: Precedents,
    /// Whether a later state has proved to be equivalent to one that was tried.
    has_repeated_state: bool,
    result: RaceResult,
    findings: Findings,
    /// The handlers of the participants that have succeeded or written in some state.
    working: BTreeSet<Symbol>,
    /// The participants of the schedules with a hold.
    racing: BTreeSet<Participant>,
    /// The distinct endings of each handler in serial runs.
    endings: BTreeMap<Symbol, Vec<Ending>>,
    /// The accesses that only schedules have had, each with the case that led to it.
    detours: Vec<(Case, Detour)>,
}

impl Search<'_> {
    fn try_all_stages(&mut self) {
        let participants = self.bench.sample.participants(self.bench.system());
        self.result.participants = participants.len();
        let can_profile_all = participants.len() as u64 <= self.runs.remaining();

        let initial = State::default();
        let alone: Vec<_> = participants.iter().map(|it| (initial.clone(), *it)).collect();
        let profiles = self.profile(&alone).remove(&initial).unwrap_or_default();
        let holds = groups::holds(self.bench, &initial, &profiles, &|_| true);
        let mut has_conflicts = !holds.is_empty();
        let crashes = groups::crashes(&initial, &profiles, &|_| true);
        for (stage, groups) in [(Stage::Holds, holds), (Stage::Crashes, crashes)] {
            self.precedents.add_initial(&groups);
            self.try_groups(stage, groups);
        }

        let working_at_first = self.working.len();
        let later = self.later_groups(&participants, &profiles);
        let needs_later_states = !has_conflicts || working_at_first < self.working.len();
        has_conflicts |= later.has_holds();
        self.try_later_groups(later.changed);
        let lacks_paths = needs_later_states && self.has_left_later_states();
        self.try_later_groups(later.unchanged);
        let has_tried_none =
            !self.has_repeated_state && !self.result.tried.contains_key(&Stage::LaterStates);
        let lacks_later_states = lacks_paths || has_tried_none && self.has_left_later_states();

        self.try_groups(Stage::Triples, groups::retries(&self.detours, &profiles));
        self.try_triples(&profiles);

        if self.runs.is_stopped() {
            return;
        }
        if !can_profile_all {
            self.result.doubts.push("the budget does not even run each request alone".to_owned());
        }
        if lacks_later_states {
            self.result.doubts.push("the budget ended too early for the later states".to_owned());
        }
        self.add_doubts(&participants, has_conflicts);
    }

    fn has_left_later_states(&self) -> bool {
        self.result.untried.contains_key(&Stage::LaterStates) || 0 < self.result.unexamined_states
    }

    fn do_crashes_fail(&self) -> bool {
        self.bench.system().race.settings.crashes == CrashFindings::Fail
    }

    /// Runs each participant alone from its state.
    fn profile(&mut self, jobs: &[(State, Participant)]) -> BTreeMap<State, Profiles> {
        let bench = self.bench;
        let results = self.runs.execute(jobs, &|(state, actor)| bench.run_alone(state, *actor));

        let mut profiles = BTreeMap::<State, Profiles>::new();
        for ((state, actor), result) in jobs.iter().zip(results) {
            let handler = bench.sample.handler(*actor);
            match result {
                Ok(LoneRun { profile, run, outcome }) => {
                    if profile.has_worked {
                        self.working.insert(handler);
                    }
                    self.add_endings(&profile.endings);
                    self.serial_runs.insert(&run, SerialResult::Outcome(Ok(outcome)));
                    profiles.entry(state.clone()).or_default().insert(*actor, profile);
                }
                Err(reason) => {
                    let is_doubt = *state == State::default();
                    self.note_undecided(format!("when {handler} runs alone, {reason}"), is_doubt);
                }
            }
        }
        profiles
    }

    fn try_triples(&mut self, profiles: &Profiles) {
        // A group takes at least one run, and there can be millions.
        let bench = self.bench;
        let mut triples = groups::triples(profiles).filter(|group| group.is_possible(bench));
        let affordable: Vec<Group> =
            triples.by_ref().take(self.runs.remaining() as usize).collect();
        let beyond = triples.map(|group| group.interferences.len() as u64).sum();
        self.try_groups(Stage::Triples, affordable);
        self.add_untried(Stage::Triples, beyond);
    }

    fn add(&mut self, stage: Stage, case: &Case, trial: Trial) {
        *self.result.tried.entry(stage).or_default() += 1;
        self.result.caveats.add(trial.caveats);
        self.precedents.add_reads(case, trial.reads);
        self.detours.extend(trial.detours.into_iter().map(|detour| (case.clone(), detour)));
        self.result.inapplicable.extend(trial.inapplicable);
        self.result.rushed.extend(trial.rushed);
        if let Some(reason) = trial.undecided {
            let actors = self.bench.sample.describe_handlers(&case.together);
            let is_doubt =
                stage == Stage::Holds || stage == Stage::Crashes && self.do_crashes_fail();
            self.note_undecided(format!("for {actors}, {reason}"), is_doubt);
        }

        for cause in trial.causes {
            let case = if cause.is_serial { case.undisturbed() } else { case.clone() };
            let is_new = self.findings.add(case.clone(), cause.clone(), &self.bench.sample);
            if is_new && !cause.is_warning(self.bench.system()) {
                (self.options.on_failure)(&case, &cause);
                if self.options.stops_at_failure {
                    self.runs.stop();
                }
            }
        }
    }
}

impl Bench<'_> {
    /// Lists the request handlers that neither a client nor any other code calls in the sample run.
    pub(crate) fn uncalled_handlers(&self) -> Vec<Symbol> {
        let handlers =
            self.system().code.handlers.iter().filter(|it| it.trigger == TriggerKind::Request);
        let mut uncalled: Vec<Symbol> =
            handlers.map(|it| it.name).filter(|it| !self.sample.has_run(*it)).collect();
        uncalled.dedup();
        uncalled
    }
}
